//! Connects to the hosts of a URL in turn, and logs in.

use std::cell::Cell;
use std::net::SocketAddr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::UnixStream;
use tokio::time::timeout;
use tokio_postgres::Client;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::error::{Error, words};
use crate::guard::{self, Guarded};
use crate::socket::{self, Driver, Stream};
use crate::tls::Tls;
use crate::url::{Encryption, Host, Url};

/// Makes the connections of one process. It needs a runtime that runs local tasks.
pub struct Connector {
    url: Url,
    tls: Tls,
    /// The host that is tried first: the one that answered last.
    first: Cell<usize>,
}

/// A connection that has logged in.
pub struct Login {
    /// Sends the requests.
    pub client: Client,
    /// The connection lasts as long as this.
    pub driver: Driver,
    /// The local address and port, and the remote port.
    pub ends: Option<String>,
    /// A second descriptor of a TCP socket. It keeps the connection open, so it must not outlive the driver.
    pub socket: Option<OwnedFd>,
}

enum Address {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

/// A `SELECT` after which a commit waits for the disk and for synchronous standbys, in this transaction (`is_local`) or session.
pub fn commit_durably(is_local: bool) -> String {
    format!(
        "SELECT CASE WHEN current_setting('synchronous_commit') NOT IN ('on', 'remote_apply')
             THEN set_config('synchronous_commit', 'on', {is_local}) END"
    )
}

impl Connector {
    /// `random` chooses the first host, if the URL asks for that.
    pub fn new(url: Url, random: usize) -> Connector {
        Connector { tls: Tls::new(url.tls.clone()), first: Cell::new(if url.balances_load { random } else { 0 }), url }
    }

    /// Where it connects.
    pub fn url(&self) -> &Url {
        &self.url
    }

    /// Tries each host once. It fails for good only if all of them refuse.
    ///
    /// `examine` makes the caller's connection of a login, or refuses the server, as it must one that takes no writes.
    pub async fn connect<T>(&self, examine: impl AsyncFn(Login) -> Result<T, Error>) -> Result<T, Error> {
        let (hosts, first) = (&self.url.hosts, self.first.get());
        let (mut reasons, mut all_refuse) = (Vec::new(), true);
        for index in (first..first + hosts.len()).map(|index| index % hosts.len()) {
            match self.connect_host(&hosts[index], &examine).await {
                Ok(connection) => {
                    self.first.set(index);
                    return Ok(connection);
                }
                Err(failure @ Error::Misconfigured(_)) => return Err(failure),
                Err(failure) => {
                    all_refuse &= matches!(failure, Error::Refused(_));
                    reasons.push(format!("{}: {failure}", hosts[index]));
                }
            }
        }
        let reason = reasons.join("; ");
        Err(if all_refuse { Error::Refused(reason) } else { Error::Away(reason) })
    }

    /// Each address has the whole timeout, for everything up to the first answer: a hung server accepts connections, too.
    async fn connect_host<T>(
        &self,
        host: &Host,
        examine: &impl AsyncFn(Login) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let timeout = self.url.connect_timeout;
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
            let attempt =
                async { examine(self.log_in(host, address).await.map_err(|error| self.tls.with_remedy(error))?).await };
            match within(timeout, attempt).await {
                Err(Error::Away(reason) | Error::Full(reason)) => reasons.push(reason),
                outcome => return outcome,
            }
        }
        reasons.dedup();
        Err(Error::Away(reasons.join(", and at its next address: ")))
    }

    /// With `allow` and `prefer`, the server's rules for access decide about TLS. A certificate that fails never leads to plain text.
    async fn log_in(&self, host: &Host, address: &Address) -> Result<Login, Error> {
        let (first, second) = match (address, self.url.encryption) {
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
        let Some(second) = second.filter(|_| is_rejected) else { return Err(Error::of_login(error)) };
        self.handshake(host, address, second).await?.map_err(|again| match second {
            SslMode::Require if again.code().is_some() => Error::of_login(again),
            SslMode::Require => Error::Away(format!("{}; with TLS: {}", words(&error), words(&again))),
            _ => Error::of_login(error),
        })
    }

    /// The inner error is that of the protocol.
    async fn handshake(
        &self,
        host: &Host,
        address: &Address,
        mode: SslMode,
    ) -> Result<Result<Login, tokio_postgres::Error>, Error> {
        let mut startup = self.url.startup.clone();
        let is_remote = matches!(address, Address::Tcp(address) if !address.ip().to_canonical().is_loopback());
        // TLS sets it too, for a verified server.
        let takes_passwords = Arc::new(AtomicBool::new(!is_remote || self.url.encryption == Encryption::Disable));
        let mut config = self.tls.config(host.to_string(), takes_passwords.clone())?;
        if startup.ssl_mode(mode).get_ssl_negotiation() == SslNegotiation::Direct {
            config.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        let Ok(tls) =
            MakeTlsConnect::<Box<dyn Stream>>::make_tls_connect(&mut MakeRustlsConnect::new(config), &host.name);
        let (ends, socket, stream): (_, _, Box<dyn Stream>) = match address {
            Address::Tcp(address) => {
                let stream = socket::connect(*address).await?;
                let local = stream.local_addr()?;
                let ends = format!("{} {} {}", local.ip(), local.port(), address.port());
                (Some(ends), stream.as_fd().try_clone_to_owned().ok(), Box::new(stream))
            }
            Address::Unix(path) => (None, None, Box::new(UnixStream::connect(path).await?)),
        };
        let (stream, tls) = (Guarded::new(stream, &takes_passwords), Guarded::new(tls, &takes_passwords));
        let connected = startup.connect_raw(stream, tls).await;
        // After the login, there is nothing left to guard.
        if !takes_passwords.swap(true, Ordering::Relaxed) && self.url.has_passwords_in_queries && connected.is_ok() {
            let why = "the server is not verified, so it gets no query with the password of a client";
            return Err(Error::Away(format!("{why}; {}", guard::REMEDY)));
        }
        Ok(connected.map(|(client, task)| Login { client, driver: Driver::spawn(task), ends, socket }))
    }
}

async fn within<T>(limit: Duration, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(limit, work).await.unwrap_or_else(|_| Err(Error::late(limit)))
}
