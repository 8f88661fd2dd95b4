//! PostgreSQL: a table of nodes, and a table with the pieces of their files, in a schema of the cluster's own.
//!
//! A change is one transaction: it locks the row of its node, finds that it may write, and writes. A heartbeat only locks the row,
//! which changes the row's `xmax` as every lock does.
//!
//! Connections for reading need no number, so the column `read` has the id of a server process that serves the node. Behind a pooler,
//! nothing else shows that the node may be connected.

mod connection;
mod session;

use std::io;
use std::path::PathBuf;

use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};
use mqtt_postgres::Url;
use tokio_postgres::types::Type;

use self::connection::{Connection, Connector};
use self::session::PostgresSession;
use super::super::FileName;
use super::Database;
use super::claim::{Claimant, Holder, Presence, taken, unknown};
use super::server::{Claimed, Failure, KEYS, Purpose, Server, WeakServers, Weakness};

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

/// The last process of a node, its start, its heartbeat, and from where it may be connected. A process with an odd number is of a
/// release that sends no heartbeats.
const HOLDER: &str = "
    SELECT process, starts, CASE WHEN process % 2 = 0 THEN nodes.xmin::text || ' ' || nodes.xmax::text END, pid, host(client_addr)
    FROM nodes LEFT JOIN pg_stat_activity
        ON application_name = 'mqtt-broker ' || lpad(to_hex(process), 16, '0') OR process % 2 = 0 AND pid = read
    WHERE name = $1 AND id = coalesce($2, id) LIMIT 1";

/// The bytes of dead rows in the table of pieces and in its TOAST table, each taken for a row of average size. No row is larger than a
/// quarter of a page, however much free space the table has.
const DEAD_BYTES: &str = "
    SELECT coalesce(sum(dead * least(pg_relation_size(part) / greatest(dead + pg_stat_get_live_tuples(part), 1), 2048)), 0)::bigint
    FROM pg_class, unnest(ARRAY[oid, reltoastrelid]) AS part, pg_stat_get_dead_tuples(part) AS dead
    WHERE oid = 'pieces'::regclass";

/// The standbys, if a commit waits for none. A logical subscriber is connected to a database, and a backup or an archive replays nothing.
/// Only privileged users see the latter, so others go by the names that such programs give themselves.
const WEAK_STANDBYS: &str = "
    SELECT count(*) FROM pg_stat_replication AS sender JOIN pg_stat_activity AS activity USING (pid)
    WHERE current_setting('synchronous_standby_names') = '' AND activity.datid IS NULL
        AND (sender.state IS NULL OR sender.replay_lsn IS NOT NULL)
        AND sender.application_name !~ '^(pg_basebackup|pg_receivewal|barman_)'";

/// A schema in a PostgreSQL database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PostgresPlace {
    url: Url,
    schema: String,
    accept_weaker: bool,
}

impl PostgresPlace {
    /// The place that a `postgres://` URL names, which means what it means to libpq. `ca_file` replaces its `sslrootcert`. `schema` is
    /// a plain name. `accept_weaker` permits servers that do not keep what they confirmed.
    ///
    /// # Errors
    /// What is wrong with the URL; it does not repeat it, since it may have a password.
    pub fn new(
        url: &str,
        schema: String,
        ca_file: Option<PathBuf>,
        accept_weaker: bool,
    ) -> Result<PostgresPlace, String> {
        Ok(PostgresPlace { url: Url::parse(url, ca_file, KEYS)?, schema, accept_weaker })
    }

    /// Becomes the node called `node`; see [`Database::open`].
    #[expect(
        clippy::disallowed_methods,
        reason = "two processes must never have the same number, and simulations have no databases"
    )]
    pub(crate) async fn open(&self, node: &str, claimant: Claimant) -> io::Result<(Database, NodeIncarnation)> {
        // Even, because it sends heartbeats, and not zero, which is the process of a node that nobody has been yet.
        let process = (i64::from_ne_bytes(rand::random::<[u8; 8]>()) & !1) | 2;
        let mut place = self.clone();
        // By this name a process recognizes the connections of another one.
        place.url.startup.application_name(format!("mqtt-broker {process:016x}"));
        let connector = Connector::new(place, rand::random::<u16>().into());
        let server = Postgres { connector, schema: self.schema.clone(), node: node.to_owned(), process, number: 0 };
        Database::open(server, claimant).await
    }
}

/// This process as a node in the database.
struct Postgres {
    connector: Connector,
    schema: String,
    node: String,
    process: i64,
    /// The number of the node, once it is claimed.
    number: i32,
}

impl Postgres {
    /// Makes the tables, or changes those of an earlier version.
    async fn migrate(&self, connection: &Connection) -> Result<(), Failure> {
        let schema = &self.schema;
        let client = connection.begin().await?;
        client.batch_execute(&format!("SELECT pg_advisory_xact_lock({MIGRATION_LOCK})")).await?;
        let existing = "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1),
             EXISTS (SELECT FROM pg_tables WHERE schemaname = $1 AND tablename = 'migrations')";
        let existing = client.query_typed_one(existing, &[(schema, Type::TEXT)]).await?;
        // Who may use a schema need not have the right to make one.
        if !existing.try_get::<_, bool>(0)? {
            client.batch_execute(&format!("CREATE SCHEMA \"{schema}\"")).await?;
        }
        if !existing.try_get::<_, bool>(1)? {
            client.batch_execute("CREATE TABLE migrations (number integer PRIMARY KEY)").await?;
        }
        let done = client.query_typed_one("SELECT count(*) FROM migrations", &[]).await?.try_get::<_, i64>(0)? as usize;
        let Some(missing) = MIGRATIONS.get(done..) else {
            return Err(Failure::Refused(format!(
                "the schema {schema} was written by a newer version (it has {done} migrations, and this version knows {}): start that version",
                MIGRATIONS.len()
            )));
        };
        for (number, migration) in (done..).zip(missing) {
            client.batch_execute(migration).await?;
            client.batch_execute(&format!("INSERT INTO migrations VALUES ({number})")).await?;
        }
        Ok(client.batch_execute("COMMIT").await?)
    }
}

impl Server for Postgres {
    type Connection = Connection;
    type Session = PostgresSession;
    type Process = i64;

    const NEEDS_VACUUM: bool = true;

    fn node(&self) -> &str {
        &self.node
    }

    fn weak_servers(&self) -> &WeakServers {
        &self.connector.weak_servers
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        self.connector.connect().await
    }

    async fn weak_standbys(connection: &mut Connection) -> Result<Option<Weakness>, Failure> {
        let found = connection.query(WEAK_STANDBYS, &[]).await?;
        let standbys = found.first().map(|row| row.try_get::<_, i64>(0)).transpose()?.filter(|count| *count > 0);
        Ok(standbys.map(|count| Weakness {
            what: format!("the server has {count} asynchronous standby(s) and no synchronous one"),
            remedy: "set synchronous_standby_names",
        }))
    }

    async fn prepare(&self, connection: &mut Connection, claimant: Claimant) -> Result<(), Failure> {
        self.migrate(connection).await?;
        if let Claimant::Itself(fresh) = claimant {
            let add = "INSERT INTO nodes (name, id, starts, process) VALUES ($1, $2, 0, 0) ON CONFLICT DO NOTHING";
            connection.query(add, &[(&self.node, Type::TEXT), (&(fresh.0 as i64), Type::INT8)]).await?;
        }
        Ok(())
    }

    async fn holder(&self, connection: &mut Connection, claimant: Claimant) -> Result<Holder<i64>, Failure> {
        let id = match claimant {
            Claimant::Itself(_) => None,
            Claimant::InPlaceOf(gone) => Some(gone.node.0 as i64),
        };
        let found = connection.query(HOLDER, &[(&self.node, Type::TEXT), (&id, Type::INT8)]).await?;
        let found = found.first().ok_or_else(|| unknown(&self.node))?;
        let (process, starts, backend): (i64, i64, Option<i32>) =
            (found.try_get(0)?, found.try_get(1)?, found.try_get(3)?);
        let presence = match backend.is_none() || process == 0 || process == self.process {
            true => Presence::Gone,
            false => Presence::Connected { address: found.try_get(4)?, heartbeat: found.try_get(2)? },
        };
        Ok(Holder { process, starts: starts as u64, presence })
    }

    async fn claim(&mut self, connection: &mut Connection, _: Claimant, holder: i64) -> Result<Claimed, Failure> {
        // This waits for what a connection of that process may still be writing.
        let take = "UPDATE nodes SET process = $1, starts = starts + 1, read = pg_backend_pid() WHERE name = $2 AND process = $3
             RETURNING number, id, starts";
        let node = connection
            .query(take, &[(&self.process, Type::INT8), (&self.node, Type::TEXT), (&holder, Type::INT8)])
            .await?;
        let node = node.first().ok_or_else(|| taken(&self.node))?;
        let (id, starts): (i64, i64) = (node.try_get(1)?, node.try_get(2)?);
        self.number = node.try_get(0)?;
        let files = "SELECT file, max(start + octet_length(bytes)) FROM pieces WHERE node = $1 GROUP BY file";
        let mut claimed = Claimed {
            origin: NodeIncarnation { node: NodeId(id as u64), incarnation: Incarnation(starts as u64) },
            files: Default::default(),
        };
        for row in connection.query(files, &[(&self.number, Type::INT4)]).await? {
            let (file, length): (String, i64) = (row.try_get(0)?, row.try_get(1)?);
            claimed.files.extend(FileName::parse(&file).map(|file| (file, length as u64)));
        }
        Ok(claimed)
    }

    async fn session(&self, connection: Connection, purpose: Purpose) -> Result<PostgresSession, Failure> {
        let session = PostgresSession::begin(connection, self.number, self.process, purpose).await?;
        session.ok_or_else(|| Failure::fenced(&self.node))
    }

    async fn vacuum(&self) -> Result<u64, Failure> {
        let connection = self.connect().await?;
        // To shorten the table's files would lock out the writers, which need that space again anyway.
        connection.maintain(&format!("VACUUM (TRUNCATE false, INDEX_CLEANUP true) \"{}\".pieces", self.schema)).await?;
        let found = connection.query(DEAD_BYTES, &[]).await?;
        Ok(found.first().map(|row| row.try_get::<_, i64>(0)).transpose()?.unwrap_or(0) as u64)
    }
}
