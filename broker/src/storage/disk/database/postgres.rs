//! PostgreSQL: a table of nodes, and a table with the pieces of their files, in a schema of the cluster's own.
//!
//! A write is one statement and therefore one transaction: it locks the row of its node, finds that it may write, and inserts a piece.

use std::error::Error as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use bytes::{Bytes, BytesMut};
use rustls::{ClientConfig, RootCertStore};
use tokio::task::AbortHandle;
use tokio_postgres::config::{Config, SslMode, TargetSessionAttrs};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Statement, Transaction};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::super::{Extent, FileName};
use super::{
    Claimant, Claimed, Database, Failure, Purpose, Request, Server, Session, fenced, in_use, replaced, taken, unknown,
};
use crate::identity::{Incarnation, NodeId, NodeIncarnation};
use crate::limits;
use crate::pem;

/// The steps by which the tables came to be, oldest first. Never change one that was released: add another.
const MIGRATIONS: &[&str] = &["
    CREATE TABLE nodes (
        number integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        name text NOT NULL UNIQUE,
        id bigint NOT NULL,
        starts bigint NOT NULL,
        -- The process that may write, and for each purpose its latest connection.
        process bigint NOT NULL,
        log integer NOT NULL DEFAULT 0,
        bulk integer NOT NULL DEFAULT 0,
        read integer NOT NULL DEFAULT 0
    ) WITH (fillfactor = 50);
    CREATE TABLE pieces (
        node integer NOT NULL,
        file text COLLATE \"C\" NOT NULL,
        start bigint NOT NULL,
        bytes bytea NOT NULL,
        PRIMARY KEY (node, file, start)
    );
    -- Not compressed: a part of a piece can be read without the rest.
    ALTER TABLE pieces ALTER COLUMN bytes SET STORAGE EXTERNAL;
"];
/// Held while the tables are made or changed, since the nodes of a cluster start together.
const MIGRATION_LOCK: i64 = 0x6d71_7474_6272_6f6b;

/// A schema in a PostgreSQL database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PostgresPlace {
    server: Config,
    schema: String,
    ca_file: Option<PathBuf>,
    accept_weaker: bool,
}

impl PostgresPlace {
    /// The place that a `postgres://` URL names. The server must have a certificate of an authority in `ca_file`, or of one that the
    /// system trusts. `schema` is a plain name. `accept_weaker` permits servers that do not keep what they confirmed.
    ///
    /// # Errors
    /// What is wrong with the URL; it does not repeat it, since it may have a password.
    pub fn new(
        url: &str,
        schema: String,
        ca_file: Option<PathBuf>,
        accept_weaker: bool,
    ) -> Result<PostgresPlace, String> {
        // The certificate is always verified, whatever stricter mode other clients know.
        let url = url.replace("sslmode=verify-full", "sslmode=require").replace("sslmode=verify-ca", "sslmode=require");
        let mut server: Config = url.parse().map_err(|error| words(&error))?;
        if server.get_hosts().is_empty() && server.get_hostaddrs().is_empty() {
            return Err("it names no host".to_owned());
        }
        if server.get_connect_timeout().is_none() {
            server.connect_timeout(limits::DATABASE_CONNECT_PATIENCE);
        }
        server.tcp_user_timeout(limits::DATABASE_ANSWER_PATIENCE);
        server.keepalives_idle(limits::DATABASE_CONNECT_PATIENCE);
        server.keepalives_interval(limits::DATABASE_LOOK);
        server.target_session_attrs(TargetSessionAttrs::ReadWrite);
        Ok(PostgresPlace { server, schema, ca_file, accept_weaker })
    }

    /// Becomes the node called `node`; see [`Database::open`].
    #[expect(
        clippy::disallowed_methods,
        reason = "two processes must never have the same number, and simulations have no databases"
    )]
    pub(in crate::storage) async fn open(
        &self,
        node: &str,
        claimant: Claimant,
    ) -> io::Result<(Database, NodeIncarnation)> {
        let tls = tls(self.ca_file.as_deref(), self.server.get_ssl_mode())
            .map_err(|error| io::Error::other(format!("{error:#}")))?;
        // Zero is the process of a node that nobody has been yet.
        let process = i64::from_ne_bytes(rand::random::<[u8; 8]>()) | 1;
        let mut place = self.clone();
        place.server.application_name(application(process));
        Database::open(Postgres { place, tls, node: node.to_owned(), process, number: 0 }, claimant).await
    }
}

/// By this name a process recognizes the connections of another one.
fn application(process: i64) -> String {
    format!("mqtt-broker {process:016x}")
}

fn tls(ca_file: Option<&Path>, mode: SslMode) -> anyhow::Result<MakeRustlsConnect> {
    let mut roots = RootCertStore::empty();
    match ca_file {
        Some(path) => roots = pem::authorities(path).context("storage.ca_file")?,
        // Where the system has none, the server's certificate is refused.
        None if mode != SslMode::Disable => {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        None => {}
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(MakeRustlsConnect::new(config.with_root_certificates(roots).with_no_client_auth()))
}

/// An error with its causes.
fn words(error: &tokio_postgres::Error) -> String {
    let mut words = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        words = format!("{words}: {error}");
        cause = error.source();
    }
    if words.contains("certificate") {
        words.push_str("; storage.ca_file names the authority of the server's certificate");
    }
    words
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Failure {
        let reason = words(&error);
        let Some(state) = error.code() else { return Failure::Away(reason) };
        match (state.code(), state.code().get(..2)) {
            ("53100", _) => Failure::Full(reason),
            // A server that only reads is a standby: another one takes over, or it does itself.
            ("25006", _) => Failure::Away(reason),
            // The connection, a conflict, resources, locks, an administrator, the system of the server.
            (_, Some("08" | "40" | "53" | "55" | "57" | "58")) => Failure::Away(reason),
            _ => Failure::Refused(reason),
        }
    }
}

/// This process as a node in the database.
struct Postgres {
    place: PostgresPlace,
    tls: MakeRustlsConnect,
    node: String,
    process: i64,
    /// The number of the node, once it is claimed.
    number: i32,
}

impl Postgres {
    /// A connection with the settings that every statement relies on.
    async fn client(&self) -> Result<(Client, Closing), Failure> {
        let (client, connection) = self.place.server.connect(self.tls.clone()).await?;
        let closing = Closing(
            tokio::task::spawn_local(async move {
                // Whoever waits for an answer gets the error.
                let _ = connection.await;
            })
            .abort_handle(),
        );
        let schema = &self.place.schema;
        let patience_ms = 6 * limits::DATABASE_ANSWER_PATIENCE.as_millis();
        let (idle, interval) = (limits::DATABASE_CONNECT_PATIENCE.as_secs(), limits::DATABASE_LOOK.as_secs());
        // With these, a server also notices soon that this machine is gone, and lets another process be the node.
        let settings = format!(
            "SET search_path TO \"{schema}\"; SET default_transaction_isolation TO 'read committed';
             SET statement_timeout TO {patience_ms}; SET idle_in_transaction_session_timeout TO {patience_ms};
             SET tcp_keepalives_idle TO {idle}; SET tcp_keepalives_interval TO {interval}; SET tcp_keepalives_count TO 3;
             SELECT set_config(name, '2s', false) FROM pg_settings WHERE name = 'client_connection_check_interval';
             SELECT set_config('synchronous_commit', 'on', false)
                 WHERE current_setting('synchronous_commit') NOT IN ('on', 'remote_apply')"
        );
        client.batch_execute(&settings).await?;
        Ok((client, closing))
    }

    /// A server without `fsync` forgets what it confirmed when its machine fails.
    async fn check_promises(&self, client: &Client) -> Result<(), Failure> {
        let fsync: String = client.query_one("SELECT current_setting('fsync')", &[]).await?.try_get(0)?;
        if fsync == "on" {
            return Ok(());
        }
        if self.place.accept_weaker {
            tracing::warn!("the database runs with fsync = off: acknowledged messages are lost if its machine fails");
            return Ok(());
        }
        Err(Failure::Refused(
            "the server runs with fsync = off and would lose acknowledged messages if its machine failed: turn fsync on, or accept \
             that by storage.accept_weaker"
                .to_owned(),
        ))
    }

    /// Makes the tables, or changes those of an earlier version.
    async fn migrate(&self, client: &mut Client) -> Result<(), Failure> {
        let schema = &self.place.schema;
        let transaction = client.transaction().await?;
        transaction.execute("SELECT pg_advisory_xact_lock($1)", &[&MIGRATION_LOCK]).await?;
        // Who may use a schema need not have the right to make one.
        let exists = "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1)";
        if !transaction.query_one(exists, &[schema]).await?.try_get::<_, bool>(0)? {
            transaction.batch_execute(&format!("CREATE SCHEMA \"{schema}\"")).await?;
        }
        let tables = "SELECT EXISTS (SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'migrations')";
        if !transaction.query_one(tables, &[schema]).await?.try_get::<_, bool>(0)? {
            transaction.batch_execute("CREATE TABLE migrations (number integer PRIMARY KEY)").await?;
        }
        let done = transaction.query_one("SELECT count(*) FROM migrations", &[]).await?.try_get::<_, i64>(0)? as usize;
        let Some(missing) = MIGRATIONS.get(done..) else {
            return Err(Failure::Refused(format!(
                "the schema {schema} was written by a newer version (it has {done} migrations, and this version knows {}): start that version",
                MIGRATIONS.len()
            )));
        };
        for (number, migration) in (done as i32..).zip(missing) {
            transaction.batch_execute(migration).await?;
            transaction.execute("INSERT INTO migrations VALUES ($1)", &[&number]).await?;
        }
        transaction.commit().await?;
        Ok(())
    }

    /// Fails while the process that was this node last is connected.
    async fn check_alone(&self, client: &Client, process: i64, claimant: Claimant) -> Result<(), Failure> {
        if process == 0 || process == self.process {
            return Ok(());
        }
        let connected = "SELECT coalesce(host(client_addr), 'the machine of the database') FROM pg_stat_activity WHERE application_name = $1";
        match client.query(connected, &[&application(process)]).await?.first() {
            None => Ok(()),
            Some(row) => Err(claimant.in_use(in_use(&self.node, row.try_get(0)?))),
        }
    }
}

impl Server for Postgres {
    type Session = PostgresSession;

    async fn claim(&mut self, claimant: Claimant) -> Result<Claimed, Failure> {
        let (mut client, _closing) = self.client().await?;
        self.check_promises(&client).await?;
        self.migrate(&mut client).await?;
        let id = match claimant {
            Claimant::Itself(fresh) => {
                let add = "INSERT INTO nodes (name, id, starts, process) VALUES ($1, $2, 0, 0) ON CONFLICT DO NOTHING";
                client.execute(add, &[&self.node, &(fresh.0 as i64)]).await?;
                None
            }
            Claimant::InPlaceOf(gone) => Some(gone.node.0 as i64),
        };
        let node = "SELECT number, process, starts FROM nodes WHERE name = $1 AND id = coalesce($2, id)";
        let Some(found) = client.query_opt(node, &[&self.node, &id]).await? else { return Err(unknown(&self.node)) };
        let (number, before, starts): (i32, i64, i64) = (found.try_get(0)?, found.try_get(1)?, found.try_get(2)?);
        if !claimant.deposes(starts as u64) {
            self.check_alone(&client, before, claimant).await?;
        }
        // This waits for what a connection of that process may still be writing.
        let take = "UPDATE nodes SET process = $1, starts = starts + 1 WHERE number = $2 AND process = $3 RETURNING id, starts";
        let Some(taken) = client.query_opt(take, &[&self.process, &number, &before]).await? else {
            return Err(Failure::Away(taken(&self.node)));
        };
        let (id, starts): (i64, i64) = (taken.try_get(0)?, taken.try_get(1)?);
        self.number = number;
        let files = "SELECT file, max(start + octet_length(bytes)) FROM pieces WHERE node = $1 GROUP BY file";
        let mut claimed = Claimed {
            origin: NodeIncarnation { node: NodeId(id as u64), incarnation: Incarnation(starts as u64) },
            files: Default::default(),
        };
        for row in client.query(files, &[&number]).await? {
            let (file, length): (String, i64) = (row.try_get(0)?, row.try_get(1)?);
            claimed.files.extend(FileName::parse(&file).map(|file| (file, length as u64)));
        }
        Ok(claimed)
    }

    async fn connect(&self, purpose: Purpose) -> Result<PostgresSession, Failure> {
        let (client, closing) = self.client().await?;
        let column = purpose.name();
        let take =
            format!("UPDATE nodes SET {column} = {column} + 1 WHERE number = $1 AND process = $2 RETURNING {column}");
        let Some(taken) = client.query_opt(&take, &[&self.number, &self.process]).await? else {
            return Err(Failure::Refused(fenced(&self.node)));
        };
        let owned = format!("SELECT number FROM nodes WHERE number = $1 AND process = $2 AND {column} = $3 FOR SHARE");
        let write = format!(
            "WITH owned AS ({owned}) INSERT INTO pieces (node, file, start, bytes)
             SELECT number, $4::text, $5::bigint, $6::bytea FROM owned
             ON CONFLICT (node, file, start) DO UPDATE SET bytes = excluded.bytes"
        );
        // The piece in which the wanted bytes begin, and those after it.
        let read = "SELECT greatest(start, $3), substring(bytes FROM (greatest($3 - start, 0) + 1)::integer
                                                              FOR ($4 - greatest(start, $3))::integer)
             FROM pieces WHERE node = $1 AND file = $2 AND start < $4 AND start >= coalesce(
                 (SELECT max(start) FROM pieces WHERE node = $1 AND file = $2 AND start <= $3), 0)";
        Ok(PostgresSession {
            number: self.number,
            process: self.process,
            turn: taken.try_get(0)?,
            write: client.prepare(&write).await?,
            read: client.prepare(read).await?,
            owned,
            client,
            _closing: closing,
        })
    }
}

/// Closes a connection when it is dropped, even if the other end does not answer.
struct Closing(AbortHandle);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct PostgresSession {
    client: Client,
    _closing: Closing,
    number: i32,
    process: i64,
    /// Which of the connections for its purpose this is.
    turn: i32,
    /// Finds the node's row if this connection may write.
    owned: String,
    write: Statement,
    read: Statement,
}

impl PostgresSession {
    /// A transaction in which this connection may write.
    async fn change(&mut self) -> Result<Transaction<'_>, Failure> {
        let transaction = self.client.transaction().await?;
        match transaction.query_opt(&self.owned, &[&self.number, &self.process, &self.turn]).await? {
            Some(_) => Ok(transaction),
            None => Err(replaced()),
        }
    }

    async fn write(&self, file: FileName, offset: u64, bytes: &[u8]) -> Result<(), Failure> {
        let (file, start) = (file.to_file_name(), offset as i64);
        let values: [&(dyn ToSql + Sync); 6] = [&self.number, &self.process, &self.turn, &file, &start, &bytes];
        match self.client.execute(&self.write, &values).await? {
            0 => Err(replaced()),
            _ => Ok(()),
        }
    }

    async fn truncate(&mut self, file: FileName, length: u64) -> Result<(), Failure> {
        let (number, file, length) = (self.number, file.to_file_name(), length as i64);
        let transaction = self.change().await?;
        let after = "DELETE FROM pieces WHERE node = $1 AND file = $2 AND start >= $3";
        transaction.execute(after, &[&number, &file, &length]).await?;
        if length > 0 {
            let last = "UPDATE pieces SET bytes = substring(bytes FROM 1 FOR ($3 - start)::integer)
                 WHERE node = $1 AND file = $2 AND start + octet_length(bytes) > $3
                     AND start = (SELECT max(start) FROM pieces WHERE node = $1 AND file = $2)";
            transaction.execute(last, &[&number, &file, &length]).await?;
        }
        transaction.commit().await?;
        Ok(())
    }

    async fn rename(&mut self, from: FileName, to: FileName) -> Result<(), Failure> {
        let (number, from, to) = (self.number, from.to_file_name(), to.to_file_name());
        let transaction = self.change().await?;
        // If the file has its new name already, an earlier attempt was carried out.
        let replaced = "DELETE FROM pieces WHERE node = $1 AND file = $3
             AND EXISTS (SELECT FROM pieces WHERE node = $1 AND file = $2)";
        transaction.execute(replaced, &[&number, &from, &to]).await?;
        transaction
            .execute("UPDATE pieces SET file = $3 WHERE node = $1 AND file = $2", &[&number, &from, &to])
            .await?;
        transaction.commit().await?;
        Ok(())
    }

    async fn read(&self, extent: Extent) -> Result<Bytes, Failure> {
        let (from, to) = (extent.offset as i64, extent.offset as i64 + extent.length as i64);
        let file = extent.file.to_file_name();
        let mut bytes = BytesMut::zeroed(extent.length);
        for row in self.client.query(&self.read, &[&self.number, &file, &from, &to]).await? {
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
    async fn carry_out(&mut self, request: &Request) -> Result<Bytes, Failure> {
        match request {
            Request::Connect if self.client.is_closed() => {
                return Err(Failure::Away("the connection was closed".to_owned()));
            }
            Request::Connect | Request::Measure => {}
            Request::Write { file, offset, bytes } => self.write(*file, *offset, bytes).await?,
            Request::Truncate { file, length } => self.truncate(*file, *length).await?,
            Request::Rename { from, to } => self.rename(*from, *to).await?,
            Request::Read(extent) => return self.read(*extent).await,
            Request::RaiseStart(start) => {
                let (number, start) = (self.number, *start as i64);
                let transaction = self.change().await?;
                let raise = "UPDATE nodes SET starts = greatest(starts, $2) WHERE number = $1";
                transaction.execute(raise, &[&number, &start]).await?;
                transaction.commit().await?;
            }
        }
        Ok(Bytes::new())
    }

    async fn length(&mut self, file: FileName) -> Result<u64, Failure> {
        let last =
            "SELECT start + octet_length(bytes) FROM pieces WHERE node = $1 AND file = $2 ORDER BY start DESC LIMIT 1";
        let found = self.client.query_opt(last, &[&self.number, &file.to_file_name()]).await?;
        Ok(found.map(|row| row.try_get::<_, i64>(0)).transpose()?.unwrap_or(0) as u64)
    }
}
