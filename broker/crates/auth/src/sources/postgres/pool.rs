//! The connections to a database. They keep no state between queries, so a pooler or a restart loses nothing, and one that has failed
//! or timed out is never used again.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use arc_swap::ArcSwapOption;
use bytes::BytesMut;
use futures_util::TryStreamExt as _;
use mqtt_postgres::{Connector, Login, Url};
use mqtt_runtime::mutex::lock;
use tokio::time::timeout;
use tokio_postgres::error::{DbError, Severity};
use tokio_postgres::types::{Format, IsNull, ToSql, Type, to_sql_checked};

use super::query::Query;
use super::rows::Row;
use crate::limits::SOURCE_ROWS_BYTES_MAX;
use crate::sources::Options;
use crate::sources::gate::Failure;

/// How long a probe may take, in timeouts. It has the time to get past a host of the address that hangs.
const PROBE_TIMEOUTS: u32 = 3;

pub(super) struct Pool {
    timeout: Duration,
    idle_max: usize,
    connector: ArcSwapOption<tokio::sync::Mutex<Connector>>,
    idle: Mutex<Vec<Login>>,
}

impl Pool {
    pub(super) fn new(options: &Options) -> Pool {
        Pool {
            timeout: options.timeout,
            idle_max: options.requests_max,
            connector: ArcSwapOption::empty(),
            idle: Mutex::default(),
        }
    }

    /// Further queries use this address.
    pub(super) fn set_url(&self, url: Url) {
        self.connector.store(Some(Arc::new(Connector::new(url, 0).into())));
        lock(&self.idle).clear();
    }

    /// The rows of a query; `None` if a parameter is no value of its type, such as a user name for a UUID.
    pub(super) async fn run(&self, query: &Query, parameters: &[Option<String>]) -> Result<Option<Vec<Row>>, Failure> {
        if parameters.iter().flatten().any(|value| value.contains('\0')) {
            return Ok(None);
        }
        let error = match self.within(self.timeout, &query.statement, parameters).await {
            Ok(rows) => return Ok(Some(rows)),
            Err(error) => error,
        };
        let Some(refusal) = refusal_in(&error) else { return Err(Failure::Outage(error.context(query.key))) };
        let code = refusal.code().code();
        if code.starts_with("22") && refusal.where_().is_some_and(|place| place.contains('$')) {
            return Ok(None);
        }
        // Errors about data, and those of functions, quote values. These may be passwords or tokens.
        let message =
            if code.starts_with("22") || code.starts_with('P') { "see the database's log" } else { refusal.message() };
        Err(Failure::Outage(anyhow!("{}: error {code}: {message}", query.key)))
    }

    pub(super) async fn probe(&self) -> Result<()> {
        self.within(PROBE_TIMEOUTS * self.timeout, "SELECT WHERE false", &[]).await.map(drop)
    }

    async fn within(&self, limit: Duration, statement: &str, parameters: &[Option<String>]) -> Result<Vec<Row>> {
        let attempts = async {
            let idle = lock(&self.idle).pop();
            if let Some(connection) = idle {
                match self.query(connection, statement, parameters).await {
                    // The server has gone since, and with it the other connections.
                    Err(error) if refusal_in(&error).is_none() => lock(&self.idle).clear(),
                    result => return result,
                }
            }
            let connector = self.connector.load_full().context("its files cannot be read")?;
            let connection = connector.lock().await.connect(async |login| Ok(login)).await?;
            self.query(connection, statement, parameters).await
        };
        timeout(limit, attempts).await.unwrap_or_else(|_| {
            lock(&self.idle).clear();
            Err(anyhow!("no answer within {limit:?}"))
        })
    }

    /// The three requests take one round trip. Without a timeout of its own, the server would go on with queries that were given up.
    async fn query(&self, connection: Login, statement: &str, parameters: &[Option<String>]) -> Result<Vec<Row>> {
        let (client, begin) =
            (&connection.client, format!("BEGIN; SET LOCAL statement_timeout = {}", self.timeout.as_millis()));
        let rows = async {
            let parameters = parameters.iter().map(|value| (value.as_deref().map(Untyped), Type::UNKNOWN));
            let mut stream = std::pin::pin!(client.query_typed_raw(statement, parameters).await?);
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while let Some(row) = stream.try_next().await? {
                let (columns, first): (&str, Option<&str>) = (row.try_get(0)?, row.try_get(1)?);
                bytes += columns.len();
                ensure!(
                    bytes <= SOURCE_ROWS_BYTES_MAX,
                    "the rows have more than {SOURCE_ROWS_BYTES_MAX} bytes; select fewer"
                );
                rows.push(Row {
                    columns: serde_json::from_str(columns)?,
                    first: serde_json::from_str(first.unwrap_or("null"))?,
                });
            }
            Ok(rows)
        };
        let (begun, rows, ended) =
            futures_util::future::join3(client.batch_execute(&begin), rows, client.batch_execute("COMMIT")).await;
        begun?;
        let mut idle = lock(&self.idle);
        if ended.is_ok() && idle.len() < self.idle_max {
            idle.push(connection);
        }
        rows
    }
}

/// The server's error about a statement, as opposed to one about the connection.
fn refusal_in(error: &anyhow::Error) -> Option<&DbError> {
    let refusal = error.downcast_ref::<tokio_postgres::Error>()?.as_db_error()?;
    (refusal.parsed_severity() == Some(Severity::Error)).then_some(refusal)
}

/// A parameter in text form, whose type the server infers as it does for a quoted literal.
///
/// The client logs parameters at the level `debug`, so this hides its text.
#[derive(derive_more::Debug)]
#[debug("Untyped")]
struct Untyped<'a>(&'a str);

impl ToSql for Untyped<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn std::error::Error + Send + Sync>> {
        out.extend_from_slice(self.0.as_bytes());
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    fn encode_format(&self, _: &Type) -> Format {
        Format::Text
    }

    to_sql_checked!();
}
