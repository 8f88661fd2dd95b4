//! A connection to the host of a URL that takes writes.
//!
//! Behind a pooler, each transaction may run in another session, which other applications use too. So nothing outlives a transaction:
//! its settings are local and its statements have no name. It is sent whole, so a machine that dies leaves none open.
//!
//! That costs the server several times the work of a prepared statement. So a connection that certainly ends at the server itself keeps
//! its settings and statements.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::error::Error as _;
use std::net::SocketAddr;
use std::path::PathBuf;

use futures_util::future::{join_all, join3};
use tokio::net::UnixStream;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row, SimpleQueryMessage, Statement};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::super::server::{Failure, WeakServers, within};
use super::super::socket::{self, Driver, Stream};
use super::super::tls::{Tls, with_remedy};
use super::PostgresPlace;
use super::url::{Encryption, Host};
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
    place: PostgresPlace,
    tls: Tls,
    weak_servers: WeakServers,
    /// The host that is tried first: the one that answered last.
    first: Cell<usize>,
}

enum Address {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

/// A connection that has logged in.
struct Login {
    client: Client,
    driver: Driver,
    /// The local address and port, and the remote port.
    ends: Option<String>,
}

impl Connector {
    /// `random` chooses the first host, if the URL asks for that.
    pub(super) fn new(place: PostgresPlace, random: usize) -> Connector {
        Connector {
            tls: Tls::new(place.url.tls.clone()),
            weak_servers: WeakServers::new(place.accept_weaker),
            first: Cell::new(if place.url.balances_load { random } else { 0 }),
            place,
        }
    }

    /// Tries each host once. It fails for good only if all of them refuse.
    pub(super) async fn connect(&self) -> Result<Connection, Failure> {
        let (hosts, first) = (&self.place.url.hosts, self.first.get());
        let (mut reasons, mut all_refuse) = (Vec::new(), true);
        for index in (first..first + hosts.len()).map(|index| index % hosts.len()) {
            match self.connect_host(&hosts[index]).await {
                Ok(connection) => {
                    self.first.set(index);
                    return Ok(connection);
                }
                Err(failure @ Failure::Misconfigured(_)) => return Err(failure),
                Err(failure) => {
                    all_refuse &= matches!(failure, Failure::Refused(_));
                    reasons.push(format!("{}: {}", hosts[index], failure.reason()));
                }
            }
        }
        let reason = reasons.join("; ");
        Err(if all_refuse { Failure::Refused(reason) } else { Failure::Away(reason) })
    }

    /// Each address has the whole timeout, for everything up to the first answer: a hung server accepts connections, too.
    async fn connect_host(&self, host: &Host) -> Result<Connection, Failure> {
        let timeout = self.place.url.connect_timeout;
        let addresses = match host.address {
            Some(address) => vec![Address::Tcp(SocketAddr::new(address, host.port))],
            None if host.name.starts_with('/') => {
                vec![Address::Unix(format!("{}/.s.PGSQL.{}", host.name, host.port).into())]
            }
            None => {
                within(timeout, socket::resolve(&host.name, host.port)).await?.into_iter().map(Address::Tcp).collect()
            }
        };
        let mut reasons = Vec::new();
        for address in &addresses {
            match within(timeout, async { self.examine(self.log_in(host, address).await?).await }).await {
                Err(Failure::Away(reason) | Failure::Full(reason)) => reasons.push(reason),
                outcome => return outcome,
            }
        }
        reasons.dedup();
        Err(Failure::Away(reasons.join(", and at its next address: ")))
    }

    /// With `allow` and `prefer`, the server's rules for access decide about TLS. A certificate that fails never leads to plain text.
    async fn log_in(&self, host: &Host, address: &Address) -> Result<Login, Failure> {
        let (first, second) = match (address, self.place.url.encryption) {
            (Address::Unix(_), _) | (_, Encryption::Disable) => (SslMode::Disable, None),
            (_, Encryption::Allow) => (SslMode::Disable, Some(SslMode::Require)),
            (_, Encryption::Prefer) => (SslMode::Prefer, Some(SslMode::Disable)),
            (_, Encryption::Require) => (SslMode::Require, None),
        };
        let error = match self.handshake(host, address, first).await? {
            Ok(login) => return Ok(login),
            Err(error) => error,
        };
        // Poolers demand TLS with codes of their own.
        let is_rejected = error
            .code()
            .is_some_and(|code| first == SslMode::Disable || *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION);
        let Some(second) = second.filter(|_| is_rejected) else { return Err(login_failure(error)) };
        self.handshake(host, address, second).await?.map_err(|again| match second {
            SslMode::Require if again.code().is_some() => login_failure(again),
            SslMode::Require => Failure::Away(format!("{}; with TLS: {}", words(&error), words(&again))),
            _ => login_failure(error),
        })
    }

    /// The inner error is that of the protocol.
    async fn handshake(
        &self,
        host: &Host,
        address: &Address,
        mode: SslMode,
    ) -> Result<Result<Login, tokio_postgres::Error>, Failure> {
        let mut startup = self.place.url.startup.clone();
        let mut config = self.tls.config(host.to_string())?;
        if startup.ssl_mode(mode).get_ssl_negotiation() == SslNegotiation::Direct {
            config.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        let Ok(tls) =
            MakeTlsConnect::<Box<dyn Stream>>::make_tls_connect(&mut MakeRustlsConnect::new(config), &host.name);
        let (ends, stream): (_, Box<dyn Stream>) = match address {
            Address::Tcp(address) => {
                let stream = socket::connect(*address).await?;
                let local = stream.local_addr()?;
                (Some(format!("{} {} {}", local.ip(), local.port(), address.port())), Box::new(stream))
            }
            Address::Unix(path) => (None, Box::new(UnixStream::connect(path).await?)),
        };
        let connected = startup.connect_raw(stream, tls).await;
        Ok(connected.map(|(client, task)| Login { client, driver: Driver::spawn(task), ends }))
    }

    /// Checks that the server takes writes and keeps them.
    async fn examine(&self, Login { client, driver, ends }: Login) -> Result<Connection, Failure> {
        let questions = format!(
            "BEGIN;
             SELECT current_setting('transaction_read_only'), current_setting('fsync'), current_setting('synchronous_standby_names'),
                 current_setting('client_connection_check_interval', true), {SERVER_START},
                 concat_ws(' ', host(inet_client_addr()), inet_client_port(), inet_server_port());
             COMMIT"
        );
        let answers = client.simple_query(&questions).await.map_err(login_failure)?;
        let row =
            answers.iter().find_map(|answer| if let SimpleQueryMessage::Row(row) = answer { Some(row) } else { None });
        let [read_only, fsync, standbys, check_interval, start, seen_ends] =
            [0, 1, 2, 3, 4, 5].map(|column| row?.try_get(column).ok()?);
        let Some(start) = start.and_then(|start| start.parse::<i64>().ok()).filter(|_| read_only == Some("off")) else {
            return Err(Failure::Away("the server does not allow writes".to_owned()));
        };
        // Neon syncs nothing locally: a commit waits for its storage nodes, which it knows as this standby.
        if fsync != Some("on") && standbys != Some("walproposer") {
            self.weak_servers.admit("the server runs with fsync = off", "turn fsync on")?;
        }
        let settings = |is_local| settings(&self.place.schema, check_interval.is_some(), is_local);
        let is_direct = ends.is_some() && ends.as_deref() == seen_ends;
        if is_direct {
            let (idle, interval) =
                (limits::DATABASE_CONNECT_TIMEOUT.as_secs(), limits::DATABASE_HEARTBEAT_INTERVAL.as_secs());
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
         {check_client}
         SELECT CASE WHEN current_setting('synchronous_commit') NOT IN ('on', 'remote_apply')
             THEN set_config('synchronous_commit', 'on', {is_local}) END",
        6 * timeout_ms
    )
}

/// An error with its causes.
fn words(error: &tokio_postgres::Error) -> String {
    let mut words = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        words = format!("{words}: {error}");
        cause = error.source();
    }
    with_remedy(words)
}

/// The proxies of providers report an internal error while their server starts or their pool is full.
fn login_failure(error: tokio_postgres::Error) -> Failure {
    match error.code() == Some(&SqlState::INTERNAL_ERROR) {
        true => Failure::Away(words(&error)),
        false => error.into(),
    }
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Failure {
        let reason = words(&error);
        let Some(state) = error.code() else { return Failure::Away(reason) };
        match (state.code(), state.code().get(..2)) {
            ("53100", _) => Failure::Full(reason),
            // The connection, a standby or a transaction's timeout, a conflict, resources, locks, an administrator, the server's system.
            (_, Some("08" | "25" | "40" | "53" | "55" | "57" | "58")) => Failure::Away(reason),
            _ => Failure::Refused(reason),
        }
    }
}
