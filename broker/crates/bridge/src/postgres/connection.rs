//! One connection: transactions with the bridge's settings, a timeout on every answer, and the meaning of errors.

use std::cell::Cell;
use std::os::fd::{AsFd as _, OwnedFd};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::future::{join3, maybe_done};
use futures_util::{FutureExt as _, TryFutureExt as _};
use mqtt_postgres::socket::Driver;
use mqtt_postgres::{Login, commit_durably, words};
use tokio::time::Instant;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};

use crate::evidence::{Cause, Refusal};
use crate::limits::{
    ANSWER_TIMEOUT, DATABASE_BUFFER_BYTES_MAX, DATABASE_BYTES_PER_SECOND_MIN, LOCK_TIMEOUT, SLOW_STATEMENT_TRANSFER,
    STATEMENT_TIMEOUT, TRANSACTION_IDLE_TIMEOUT,
};
use crate::send_queue::until_stalled;
use crate::target::Failure;

/// Held while a table is created, since readers and bridges start together.
const CREATION_LOCK: i64 = 0x6d71_7474_6272_6467;

/// The commands that begin a transaction, with the server's timeout for statements and without.
static BEGIN: LazyLock<[String; 2]> = LazyLock::new(|| [STATEMENT_TIMEOUT, Duration::ZERO].map(begin));

/// A parameter of a statement.
pub(super) type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

pub(super) struct Connection {
    client: Client,
    /// Bytes of the parameters of the statement that is sent next, if they are many.
    next_bytes: Cell<usize>,
    has_large_buffers: Cell<bool>,
    /// Shared by all connections. The server's timeout includes the time in which a statement arrives, so on a slow link only that of
    /// the bridge applies.
    is_link_slow: Rc<Cell<bool>>,
    socket: Option<OwnedFd>,
    _driver: Driver,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("{}", words(.0))]
    Database(#[from] tokio_postgres::Error),
    #[error("no answer within {} seconds", .0.as_secs())]
    Late(Duration),
}

impl Connection {
    /// Refuses a server that takes no writes, so that the next host of the URL is tried.
    pub(super) async fn examine(
        Login { client, driver, socket, .. }: Login,
        is_link_slow: Rc<Cell<bool>>,
    ) -> Result<Connection, mqtt_postgres::Error> {
        let answer = client.query_typed_one("SELECT current_setting('transaction_read_only') = 'off'", &[]).await;
        if !answer.and_then(|row| row.try_get(0)).map_err(mqtt_postgres::Error::of_login)? {
            return Err(mqtt_postgres::Error::Away("the server does not allow writes".to_owned()));
        }
        let (next_bytes, has_large_buffers) = Default::default();
        Ok(Connection { client, next_bytes, has_large_buffers, is_link_slow, socket, _driver: driver })
    }

    /// The commands that begin a transaction.
    pub(super) fn begin(&self) -> &'static str {
        &BEGIN[usize::from(self.is_link_slow.get())]
    }

    /// Whether a statement has failed because it took too long.
    pub(super) fn is_statement_timeout(&self, error: &Error) -> bool {
        match error {
            Error::Database(error) => error.code() == Some(&SqlState::QUERY_CANCELED),
            Error::Late(_) => self.is_link_slow.get(),
        }
    }

    pub(super) fn note_slow_link(&self) {
        self.is_link_slow.set(true);
    }

    pub(super) fn is_reusable(&self) -> bool {
        !self.client.is_closed() && !self.has_large_buffers.get()
    }

    /// The next statement has parameters of this size, and gets the time to send them.
    pub(super) fn expect_bytes(&self, bytes: usize) {
        self.next_bytes.set(bytes);
        self.has_large_buffers.set(self.has_large_buffers.get() || bytes > DATABASE_BUFFER_BYTES_MAX);
    }

    /// Runs a statement in a transaction of its own, in one round trip.
    pub(super) async fn transaction(&self, statement: &str, parameters: &[Parameter<'_>]) -> Result<Vec<Row>, Error> {
        // Requests are sent in the order in which they are first polled. After an error, COMMIT rolls back.
        let Connection { client, .. } = self;
        let all = join3(
            client.batch_execute(self.begin()),
            client.query_typed(statement, parameters),
            client.batch_execute("COMMIT"),
        );
        let (begun, rows, committed) = self.within(all).await?;
        Ok(begun.and(rows).and_then(|rows| committed.map(|()| rows))?)
    }

    /// Runs commands, and then statements, in one round trip. Each has its own timeout. Counts the rows that they return.
    pub(super) async fn execute_all(
        &self,
        commands: &str,
        statements: &[(String, Vec<Parameter<'_>>)],
    ) -> Result<usize, Error> {
        let (Connection { client, .. }, bytes) = (self, self.next_bytes.get());
        let mut requests = vec![maybe_done(client.batch_execute(commands).map_ok(|()| 0).boxed_local())];
        for (statement, parameters) in statements {
            requests
                .push(maybe_done(client.query_typed(statement, parameters).map_ok(|rows| rows.len()).boxed_local()));
        }
        // A request is sent when it is first polled.
        for request in &mut requests {
            _ = request.now_or_never();
        }
        let mut count = 0;
        for request in &mut requests {
            self.next_bytes.set(bytes);
            self.within(&mut *request).await?;
            count += Pin::new(request).take_output().transpose()?.unwrap_or_default();
        }
        Ok(count)
    }

    pub(super) async fn execute(&self, commands: &str) -> Result<(), Error> {
        Ok(self.within(self.client.batch_execute(commands)).await??)
    }

    /// Runs a `CREATE TABLE IF NOT EXISTS`.
    pub(super) async fn create(&self, statement: &str) -> Result<(), Failure> {
        let created = self
            .execute(&format!("{}; SELECT pg_advisory_xact_lock({CREATION_LOCK}); {statement}; COMMIT", self.begin()))
            .await;
        let statement = statement.split_whitespace().collect::<Vec<_>>().join(" ");
        created
            .map_err(|error| Failure::Unavailable(format!("{error}; let the user create tables, or run: {statement}")))
    }

    async fn within<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        let limit =
            ANSWER_TIMEOUT + Duration::from_secs((self.next_bytes.take() / DATABASE_BYTES_PER_SECOND_MIN) as u64);
        let slow_from = Instant::now() + SLOW_STATEMENT_TRANSFER;
        let length = || mqtt_platform::send_queue_bytes(self.socket.as_ref()?.as_fd());
        let on_flow = || self.is_link_slow.update(|is_slow| is_slow || Instant::now() > slow_from);
        tokio::select! {
            biased;
            result = work => Ok(result),
            limit = until_stalled(limit, length, on_flow) => Err(Error::Late(limit)),
        }
    }
}

/// A deferred constraint would fail at the commit, where nothing tells which row has broken it.
fn begin(statement_timeout: Duration) -> String {
    let [idle_ms, lock_ms, statement_ms] =
        [TRANSACTION_IDLE_TIMEOUT, LOCK_TIMEOUT, statement_timeout].map(|limit| limit.as_millis());
    format!(
        "BEGIN ISOLATION LEVEL READ COMMITTED; SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL idle_in_transaction_session_timeout TO {idle_ms};
         SET LOCAL lock_timeout TO {lock_ms}; SET LOCAL statement_timeout TO {statement_ms}; {}",
        commit_durably(true)
    )
}

impl Error {
    /// `None` if the server or the way to it is in trouble, whatever the rows.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        let Error::Database(error) = self else { return None };
        let error = error.as_db_error()?;
        let code = error.code().code();
        // A missing partition has the code of a CHECK, and the message is in the server's language.
        if matches!(error.routine(), Some("ExecFindPartition" | "ExecPartitionCheckEmitError")) && code == "23514" {
            let key = error.detail().map(|detail| format!(": {}", detail.trim_end_matches('.'))).unwrap_or_default();
            return Some(Refusal { cause: Cause::LikelySetUp, words: format!("PostgreSQL: {}{key}", error.message()) });
        }
        let cause = match (code.get(..2)?, code) {
            // Extensions such as PostGIS raise this for a value that they cannot parse.
            (_, "XX000") => Cause::Unknown(code.to_owned()),
            // A sequence has run out; connections, transactions, logins, resources, operators, the system, foreign servers, corruption.
            (_, "2200H" | "55P03")
            | ("08" | "25" | "28" | "40" | "53" | "57" | "58" | "72" | "F0" | "HV" | "XX", _) => return None,
            ("55", _) => Cause::Wait,
            // Data exceptions and integrity constraints.
            ("22" | "23", _) => Cause::Content,
            // A value is too large for an index or nested too deeply; a view's check; RAISE and ASSERT in a trigger.
            (_, "54000" | "54001" | "44000" | "P0001" | "P0002" | "P0003" | "P0004") => Cause::Content,
            _ => Cause::Unknown(code.to_owned()),
        };
        Some(Refusal { cause, words: format!("PostgreSQL: {}", error.message()) })
    }

    /// Whether a statement has met one row twice.
    pub(super) fn is_repeated_key(&self) -> bool {
        matches!(self, Error::Database(error) if error.code() == Some(&SqlState::CARDINALITY_VIOLATION))
    }

    pub(super) fn is_deadlock(&self) -> bool {
        matches!(self, Error::Database(error) if error.code() == Some(&SqlState::T_R_DEADLOCK_DETECTED))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Unavailable(error.to_string())
    }
}

impl From<tokio_postgres::Error> for Failure {
    fn from(error: tokio_postgres::Error) -> Failure {
        Error::from(error).into()
    }
}
