//! A connection to the host of a URL that takes writes.
//!
//! Behind a pooler, each transaction may run in another session, which other applications use too. So nothing outlives a transaction:
//! its settings are local and its statements have no name. It is sent whole, so a machine that dies leaves none open.
//!
//! That costs the server several times the work of a prepared statement. So a connection that certainly ends at the server itself keeps
//! its settings and statements.

use std::cell::RefCell;
use std::collections::BTreeMap;

use futures_util::future::{join_all, join3};
use mqtt_postgres::limits::{KEEPALIVE_IDLE, KEEPALIVE_INTERVAL};
use mqtt_postgres::socket::Driver;
use mqtt_postgres::{Error, Login, commit_durably};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row, SimpleQueryMessage, Statement};

use super::super::server::{Failure, WeakServers};
use super::PostgresPlace;
use crate::limits;

/// Tells one start of one server from all others.
const SERVER_START: &str = "(extract(epoch FROM pg_postmaster_start_time()) * 1000)::bigint";

/// A parameter of a statement.
pub(super) type Value<'a> = (&'a (dyn ToSql + Sync), Type);

pub(super) struct Connection {
    client: Client,
    /// Begins a transaction, with the settings that every statement relies on.
    begin: String,
    /// The statements that were prepared, by their text, if the session is this connection's own.
    prepared: Option<RefCell<BTreeMap<String, Statement>>>,
    _driver: Driver,
}

impl Connection {
    /// Begins a transaction that the caller commits. If it does not, it must drop the connection.
    pub(super) async fn begin(&self) -> Result<&Client, Failure> {
        match self.client.batch_execute(&self.begin).await {
            Ok(()) => Ok(&self.client),
            Err(error) if error.code() == Some(&SqlState::DIVISION_BY_ZERO) => {
                Err(Failure::Away("the server behind the pooler has changed".to_owned()))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Runs statements that have the same parameters in one transaction and one round trip. Returns the rows of the last.
    pub(super) async fn transaction(
        &self,
        statements: &[impl AsRef<str>],
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, Failure> {
        if let (Some(prepared), [text]) = (&self.prepared, statements) {
            return self.run_prepared(prepared, text.as_ref(), values).await;
        }
        // Requests are sent in the order in which they are first polled. After an error, COMMIT rolls back.
        let run = join_all(statements.iter().map(|statement| self.client.query_typed(statement.as_ref(), values)));
        let (begun, results, committed) = join3(self.begin(), run, self.client.batch_execute("COMMIT")).await;
        begun?;
        let rows = results.into_iter().try_fold(Vec::new(), |_, rows| rows)?;
        committed?;
        Ok(rows)
    }

    /// The same for one statement.
    pub(super) async fn query(&self, statement: &str, values: &[Value<'_>]) -> Result<Vec<Row>, Failure> {
        self.transaction(&[statement], values).await
    }

    /// Runs a long statement that cannot be part of a transaction, and so must name its schema.
    pub(super) async fn maintain(&self, statement: &str) -> Result<(), Failure> {
        if self.prepared.is_some() {
            self.client.batch_execute("SET statement_timeout TO 0").await?;
        }
        Ok(self.client.batch_execute(statement).await?)
    }

    async fn run_prepared(
        &self,
        prepared: &RefCell<BTreeMap<String, Statement>>,
        text: &str,
        values: &[Value<'_>],
    ) -> Result<Vec<Row>, Failure> {
        let (values, types): (Vec<_>, Vec<_>) = values.iter().cloned().unzip();
        let known = prepared.borrow().get(text).cloned();
        let statement = match known {
            Some(statement) => statement,
            None => {
                let statement = self.client.prepare_typed(text, &types).await?;
                prepared.borrow_mut().insert(text.to_owned(), statement.clone());
                statement
            }
        };
        Ok(self.client.query(&statement, &values).await?)
    }
}

/// Makes the connections of one process.
pub(super) struct Connector {
    hosts: mqtt_postgres::Connector,
    schema: String,
    pub weak_servers: WeakServers,
}

impl Connector {
    /// `random` chooses the first host, if the URL asks for that.
    pub(super) fn new(place: PostgresPlace, random: usize) -> Connector {
        Connector {
            hosts: mqtt_postgres::Connector::new(place.url, random),
            schema: place.schema,
            weak_servers: WeakServers::new(place.accept_weaker),
        }
    }

    pub(super) async fn connect(&self) -> Result<Connection, Failure> {
        Ok(self.hosts.connect(async |login| self.examine(login).await).await?)
    }

    /// Checks that the server takes writes and keeps them.
    async fn examine(&self, Login { client, driver, ends, .. }: Login) -> Result<Connection, Error> {
        let questions = format!(
            "BEGIN;
             SELECT current_setting('transaction_read_only'), current_setting('fsync'), current_setting('synchronous_standby_names'),
                 current_setting('client_connection_check_interval', true), {SERVER_START},
                 concat_ws(' ', host(inet_client_addr()), inet_client_port(), inet_server_port());
             COMMIT"
        );
        let answers = client.simple_query(&questions).await.map_err(Error::of_login)?;
        let row =
            answers.iter().find_map(|answer| if let SimpleQueryMessage::Row(row) = answer { Some(row) } else { None });
        let [read_only, fsync, standbys, check_interval, start, seen_ends] =
            [0, 1, 2, 3, 4, 5].map(|column| row?.try_get(column).ok()?);
        let Some(start) = start.and_then(|start| start.parse::<i64>().ok()).filter(|_| read_only == Some("off")) else {
            return Err(Error::Away("the server does not allow writes".to_owned()));
        };
        // Neon syncs nothing locally: a commit waits for its storage nodes, which it knows as this standby.
        if fsync != Some("on") && standbys != Some("walproposer") {
            let admitted = self.weak_servers.admit("the server runs with fsync = off", "turn fsync on");
            admitted.map_err(|failure| Error::Misconfigured(failure.reason().to_owned()))?;
        }
        let settings = |is_local| settings(&self.schema, check_interval.is_some(), is_local);
        let is_direct = ends.is_some() && ends.as_deref() == seen_ends;
        if is_direct {
            let (idle, interval) = (KEEPALIVE_IDLE.as_secs(), KEEPALIVE_INTERVAL.as_secs());
            // With the keepalives, the server soon frees the connections of a dead machine.
            let session = format!(
                "{}; SET default_transaction_isolation TO 'read committed';
                 SET tcp_keepalives_idle TO {idle}; SET tcp_keepalives_interval TO {interval}; SET tcp_keepalives_count TO 3",
                settings(false)
            );
            client.batch_execute(&session).await?;
        }
        // A pooler keeps its clients during a failover. The division then fails, and a new connection checks that server.
        let begin = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; {}, 1 / ({SERVER_START} = {start})::integer",
            settings(true)
        );
        Ok(Connection { client, begin, prepared: is_direct.then(RefCell::default), _driver: driver })
    }
}

/// The settings that every statement relies on, for a transaction or for the session. They end with a `SELECT`.
fn settings(schema: &str, can_check_client: bool, is_local: bool) -> String {
    let set = if is_local { "SET LOCAL" } else { "SET" };
    let timeout_ms = limits::DATABASE_REQUEST_TIMEOUT.as_millis();
    let check_client =
        if can_check_client { format!("{set} client_connection_check_interval TO '2s';") } else { String::new() };
    format!(
        "{set} search_path TO \"{schema}\"; {set} statement_timeout TO {}; {set} idle_in_transaction_session_timeout TO {timeout_ms};
         {check_client} {}",
        6 * timeout_ms,
        commit_durably(is_local)
    )
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Failure {
        Error::from(error).into()
    }
}
