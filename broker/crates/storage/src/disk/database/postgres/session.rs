//! The requests of one connection to PostgreSQL.

use bytes::{Bytes, BytesMut};
use tokio_postgres::types::Type;

use super::super::server::{Failure, Purpose, Request, Session};
use super::connection::{Connection, Value};
use crate::disk::{Extent, FileName};

// The changes. They find the node's number in `owned`, which is empty if this connection may not write.

const WRITE: &str = "
    INSERT INTO pieces (node, file, start, bytes) SELECT number, $1, $2, $3 FROM owned
    ON CONFLICT (node, file, start) DO UPDATE SET bytes = excluded.bytes";
const REMOVE_FROM: &str = "DELETE FROM pieces WHERE node = (TABLE owned) AND file = $1 AND start >= $2";
const SHORTEN_LAST: &str = "
    UPDATE pieces SET bytes = substring(bytes FROM 1 FOR ($2 - start)::integer)
    WHERE node = (TABLE owned) AND file = $1 AND start + octet_length(bytes) > $2
        AND start = (SELECT max(start) FROM pieces WHERE node = (TABLE owned) AND file = $1)";
/// If the file has its new name already, an earlier attempt was carried out.
const REMOVE_REPLACED: &str = "
    DELETE FROM pieces WHERE node = (TABLE owned) AND file = $2
        AND EXISTS (SELECT FROM pieces WHERE node = (TABLE owned) AND file = $1)";
const RENAME: &str = "UPDATE pieces SET file = $2 WHERE node = (TABLE owned) AND file = $1";
const RAISE_START: &str = "UPDATE nodes SET starts = greatest(starts, $1) WHERE number = (TABLE owned)";

/// The piece in which the wanted bytes begin, and those after it.
const READ: &str = "
    SELECT greatest(start, $3), substring(bytes FROM (greatest($3 - start, 0) + 1)::integer FOR ($4 - greatest(start, $3))::integer)
    FROM pieces WHERE node = $1 AND file = $2 AND start < $4
        AND start >= coalesce((SELECT max(start) FROM pieces WHERE node = $1 AND file = $2 AND start <= $3), 0)";
const LENGTH: &str =
    "SELECT start + octet_length(bytes) FROM pieces WHERE node = $1 AND file = $2 ORDER BY start DESC LIMIT 1";

pub(super) struct PostgresSession {
    connection: Connection,
    number: i32,
    /// The condition that the node's row meets while this connection may write.
    is_owned: String,
}

impl PostgresSession {
    /// Makes `connection` the latest for its purpose, unless another process has become the node.
    pub(super) async fn begin(
        connection: Connection,
        number: i32,
        process: i64,
        purpose: Purpose,
    ) -> Result<Option<PostgresSession>, Failure> {
        let (column, is_own) = (purpose.name(), format!("number = {number} AND process = {process}"));
        let take = match purpose {
            Purpose::Read => format!("SELECT read FROM nodes WHERE {is_own}"),
            Purpose::Log | Purpose::Bulk => {
                format!(
                    "UPDATE nodes SET {column} = {column} + 1, read = pg_backend_pid() WHERE {is_own} RETURNING {column}"
                )
            }
        };
        let generation: Option<i32> =
            connection.query(&take, &[]).await?.first().map(|row| row.try_get(0)).transpose()?;
        Ok(generation.map(|generation| PostgresSession {
            connection,
            number,
            is_owned: format!("{is_own} AND {column} = {generation}"),
        }))
    }

    /// Locks the node's row if this connection may write.
    fn lock(&self) -> String {
        format!("SELECT number FROM nodes WHERE {} FOR SHARE", self.is_owned)
    }

    /// Runs statements, of which the last returns a row if this connection may write.
    async fn run(&self, statements: &[String], values: &[Value<'_>]) -> Result<(), Failure> {
        match self.connection.transaction(statements, values).await?.is_empty() {
            true => Err(Failure::replaced()),
            false => Ok(()),
        }
    }

    async fn change(&self, changes: &[&str], values: &[Value<'_>]) -> Result<(), Failure> {
        let fence = |change| format!("WITH owned AS ({}), changed AS ({change}) TABLE owned", self.lock());
        self.run(&changes.iter().map(fence).collect::<Vec<_>>(), values).await
    }

    async fn send_heartbeat(&self) -> Result<(), Failure> {
        // A pooler ends server processes from time to time.
        let renew = format!(
            "UPDATE nodes SET read = pg_backend_pid() WHERE {} AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = read)",
            self.is_owned
        );
        self.run(&["SET LOCAL synchronous_commit TO off".to_owned(), renew, self.lock()], &[]).await
    }

    async fn read(&self, extent: Extent) -> Result<Bytes, Failure> {
        let (from, to) = (extent.offset as i64, extent.offset as i64 + extent.length as i64);
        let file = extent.file.to_file_name();
        let values: [Value<'_>; 4] =
            [(&self.number, Type::INT4), (&file, Type::TEXT), (&from, Type::INT8), (&to, Type::INT8)];
        let mut bytes = BytesMut::zeroed(extent.length);
        for row in self.connection.query(READ, &values).await? {
            let (start, piece): (i64, &[u8]) = (row.try_get(0)?, row.try_get(1)?);
            let at = (start - from) as usize;
            if let Some(room) = bytes.get_mut(at..at + piece.len()) {
                room.copy_from_slice(piece);
            }
        }
        Ok(bytes.freeze())
    }
}

impl Session for PostgresSession {
    type Connection = Connection;

    fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    async fn carry_out(&mut self, request: &Request) -> Result<Bytes, Failure> {
        match request {
            Request::Heartbeat => self.send_heartbeat().await?,
            Request::Measure => {}
            Request::Write { file, offset, bytes } => {
                let (file, start) = (file.to_file_name(), *offset as i64);
                self.change(&[WRITE], &[(&file, Type::TEXT), (&start, Type::INT8), (&&bytes[..], Type::BYTEA)]).await?;
            }
            Request::Truncate { file, length } => {
                let (file, length) = (file.to_file_name(), *length as i64);
                self.change(&[REMOVE_FROM, SHORTEN_LAST], &[(&file, Type::TEXT), (&length, Type::INT8)]).await?;
            }
            Request::Rename { from, to } => {
                let (from, to) = (from.to_file_name(), to.to_file_name());
                self.change(&[REMOVE_REPLACED, RENAME], &[(&from, Type::TEXT), (&to, Type::TEXT)]).await?;
            }
            Request::Read(extent) => return self.read(*extent).await,
            Request::RaiseStart(start) => self.change(&[RAISE_START], &[(&(*start as i64), Type::INT8)]).await?,
        }
        Ok(Bytes::new())
    }

    async fn length(&mut self, file: FileName) -> Result<u64, Failure> {
        let found =
            self.connection.query(LENGTH, &[(&self.number, Type::INT4), (&file.to_file_name(), Type::TEXT)]).await?;
        Ok(found.first().map(|row| row.try_get::<_, i64>(0)).transpose()?.unwrap_or(0) as u64)
    }
}
