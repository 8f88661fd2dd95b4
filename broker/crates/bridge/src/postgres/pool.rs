//! The connections that the partitions share. There are only as many as are needed at the same time.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use mqtt_postgres::{Connector, Keys, Url};
use tokio::sync::{Mutex, Notify, Semaphore};
use tokio::time::{Instant, timeout};

use super::connection::Connection;
use crate::config::Credential;
use crate::limits::{BACKOFF, DATABASE_CONNECT_TIMEOUT_MAX, DATABASE_CONNECTIONS_MAX, DATABASE_GROWTH_PAUSE};
use crate::target::Failure;

const KEYS: Keys = Keys { url: "to.postgres.url", ca_file: "to.postgres.caFile", schema: "to.postgres.table" };

/// The way into the database.
pub(crate) struct Login {
    pub url: Credential,
    pub password: Option<Credential>,
    pub ca_file: Option<PathBuf>,
}

pub(super) struct Pool {
    login: Login,
    seats: Semaphore,
    idle: RefCell<Vec<Connection>>,
    /// Connections that somebody uses.
    lent: Cell<usize>,
    returned: Notify,
    /// One connection is made at a time. The connector is kept while the URL stays, since it remembers which servers were verified.
    connector: Mutex<Option<Connector>>,
    /// When the database has last refused a connection while it served another.
    refused_at: Cell<Option<Instant>>,
    is_link_slow: Rc<Cell<bool>>,
    /// How long the last failed attempt to connect has taken, or a faster one since. The next may take twice as long, if the URL allows less.
    connecting_took: Cell<Duration>,
}

/// Counts a connection as lent, also until the future that uses it is dropped.
struct Loan<'a>(&'a Pool);

impl Login {
    pub(crate) fn url_without_password_file(&self) -> Result<Url> {
        let text = self.url.read()?;
        let has_scheme = ["postgres://", "postgresql://"].iter().any(|scheme| text.trim().starts_with(scheme));
        ensure!(has_scheme, "{}: write postgres://USER:PASSWORD@HOST:PORT/DATABASE", KEYS.url);
        Url::parse(text.trim(), self.ca_file.clone(), KEYS).map_err(|error| anyhow!("{}: {error}", KEYS.url))
    }

    fn url(&self) -> Result<Url> {
        let mut url = self.url_without_password_file()?;
        if let Some(password) = &self.password {
            url.startup.password(password.read()?);
        }
        url.startup.application_name("mqtt-bridge");
        Ok(url)
    }
}

impl Pool {
    pub(super) fn new(login: Login) -> Pool {
        let (idle, lent, returned, connector, refused_at, is_link_slow, connecting_took) = Default::default();
        let seats = Semaphore::new(DATABASE_CONNECTIONS_MAX);
        Pool { login, seats, idle, lent, returned, connector, refused_at, is_link_slow, connecting_took }
    }

    /// `HOST/DATABASE` and a space; empty while the URL cannot be read.
    pub(super) fn description(&self) -> String {
        let Ok(Url { hosts, startup, .. }) = self.login.url_without_password_file() else { return String::new() };
        let hosts: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
        format!("{}/{} ", hosts.join(","), startup.get_dbname().or(startup.get_user()).unwrap_or_default())
    }

    /// Lends a connection to `work`. After a failure it is closed, which also ends its transaction.
    pub(super) async fn with<R>(
        &self,
        work: impl AsyncFnOnce(&Connection) -> Result<R, Failure>,
    ) -> Result<R, Failure> {
        let _seat = self.seats.acquire().await;
        let connection = self.take().await?;
        self.lent.set(self.lent.get() + 1);
        let _loan = Loan(self);
        let result = work(&connection).await;
        match &result {
            Ok(_) if connection.is_reusable() => self.idle.borrow_mut().push(connection),
            // The others lead to the same server, and each would take a timeout to find that out.
            Err(Failure::Unavailable(_)) => self.idle.borrow_mut().clear(),
            Ok(_) | Err(Failure::Changed(_) | Failure::Refused(_)) => {}
        }
        result
    }

    async fn take(&self) -> Result<Connection, Failure> {
        let mut connector = self.connector.lock().await;
        loop {
            let idle = self.idle.borrow_mut().pop();
            let has_others = || self.lent.get() > 0 || !self.idle.borrow().is_empty();
            match idle {
                Some(connection) if connection.is_reusable() => return Ok(connection),
                Some(_) => {}
                None if has_others()
                    && self.refused_at.get().is_some_and(|at| at.elapsed() < DATABASE_GROWTH_PAUSE) =>
                {
                    let _ = timeout(BACKOFF.max, self.returned.notified()).await;
                }
                None => match self.connect(&mut connector).await {
                    // A role may have a limit of connections.
                    Err(_) if has_others() => self.refused_at.set(Some(Instant::now())),
                    outcome => return outcome,
                },
            }
        }
    }

    async fn connect(&self, connector: &mut Option<Connector>) -> Result<Connection, Failure> {
        let mut url = self.login.url().map_err(|error| Failure::Unavailable(format!("{error:#}")))?;
        let begun_at = Instant::now();
        url.connect_timeout = url.connect_timeout.max(DATABASE_CONNECT_TIMEOUT_MAX.min(2 * self.connecting_took.get()));
        connector.take_if(|connector| *connector.url() != url);
        let connector = connector.get_or_insert_with(|| Connector::new(url, fastrand::u16(..).into()));
        let examine = async |login| Connection::examine(login, self.is_link_slow.clone()).await;
        let connected = connector.connect(examine).await;
        let took = begun_at.elapsed();
        self.connecting_took.update(|before| if connected.is_ok() { before.min(took) } else { took });
        connected.map_err(|error| Failure::Unavailable(error.to_string()))
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        self.0.lent.set(self.0.lent.get() - 1);
        self.0.returned.notify_waiters();
    }
}
