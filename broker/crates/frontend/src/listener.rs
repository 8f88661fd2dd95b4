//! Accepts client connections and distributes them to the workers, which perform the handshakes.
//!
//! There is one socket per address and one task that accepts. So a second process on the same address fails at its
//! start, and connections are spread evenly. The worker that will own a connection also performs the steps before MQTT
//! (PROXY, TLS, WebSocket upgrade), each within a time limit. Deliberately absent: MQTT.

mod capacity;
mod forwarded;
mod handshake;
pub mod proxy;
pub mod requests;
pub mod settings;
mod steps;
pub mod tls;
pub mod upgrade;

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fmt, io};

use arc_swap::ArcSwap;
pub use capacity::ClientCapacity;
pub use handshake::HandshakeError;
use mqtt_model::flow::RateLimiter;
use mqtt_runtime::limits::ACCEPT_RETRY_MS;
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::rate::{SendRate, Sent};
use mqtt_runtime::x509::validity::Validity;
use socket2::{Domain, Protocol, Socket, Type};
pub use steps::StepScheduler;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use crate::client_log::{Cause, ClientLog};
use crate::limits::LISTEN_BACKLOG;
use crate::listener::settings::{Listen, ListenTls, Network, UserFrom};
use crate::transport::{ClientAddress, Duplex, Stream};

/// The settings and counters of a listener.
#[derive(Debug, Default)]
pub struct ListenerState {
    /// URL from the configuration; empty if there is none.
    pub url: String,
    /// Clients may connect without credentials.
    pub anonymous: bool,
    /// Each connection starts with a PROXY header.
    pub proxy_protocol: bool,
    /// The addresses whose PROXY headers are accepted; `None`: none.
    pub proxy_protocol_from: Option<Vec<Network>>,
    /// The addresses whose `X-Forwarded-For` headers are accepted.
    pub trusted_proxies: Vec<Network>,
    /// TLS settings, with certificates that may be replaced at any time.
    pub tls: Option<Certificates>,
    /// The part of a client's certificate that is its user name.
    pub user_from: UserFrom,
    /// The path for WebSocket requests; `None` without WebSocket.
    pub web_path: Option<String>,
    /// Web origins that may connect; `None`: all.
    pub origins: Option<Vec<String>>,
    /// The number of connections that the process can handle, shared by all listeners.
    pub capacity: Arc<ClientCapacity>,
    /// Greatest number of connections; further ones are closed.
    pub connections_max: Option<u64>,
    /// Connections that are accepted per second; further ones wait in the system's backlog.
    pub connections_per_second: Option<u32>,
    /// What all clients may send in a second.
    pub rate: SendRate,
    /// What they have sent lately.
    pub sent: Sent,
    /// Number of open connections.
    pub connections: AtomicU64,
    /// Number of accepted connections.
    pub accepted: AtomicU64,
    /// Number of connections closed because of [`ListenerState::connections_max`].
    pub refused_full: AtomicU64,
    /// Number of connections that ended before MQTT started.
    pub handshakes_failed: AtomicU64,
    /// Number of TLS handshakes that have lasted longer than `connect_ms`, and go on.
    pub slow_handshakes: AtomicU64,
}

/// The certificates in force.
pub struct Certificates {
    loaded: ArcSwap<tls::Loaded>,
}

impl Certificates {
    fn new(loaded: tls::Loaded) -> Certificates {
        Certificates { loaded: ArcSwap::from_pointee(loaded) }
    }

    /// Reads the files again, for new connections.
    ///
    /// # Errors
    /// Names the first file that cannot be used. What it had stays in use, and the other files are in force all the same.
    pub fn reload(&self, files: &ListenTls) -> anyhow::Result<()> {
        let mut errors = Vec::new();
        self.loaded.store(Arc::new(tls::reload(files, &self.loaded.load(), &mut errors)?));
        errors.into_iter().next().map_or(Ok(()), Err)
    }

    /// When the first of them expires, in seconds since 1970.
    pub fn expires_at(&self) -> i64 {
        self.loaded.load().expires_at
    }

    /// The dates of the chains, of the authorities of clients and of the revocation lists.
    pub fn validities(&self) -> Vec<Validity> {
        self.loaded.load().validities.clone()
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Certificates")
    }
}

impl ListenerState {
    /// Creates a listener from its configuration.
    ///
    /// # Errors
    /// If a certificate cannot be read or used; the error names the file.
    pub fn new(listen: &Listen, capacity: &Arc<ClientCapacity>) -> anyhow::Result<ListenerState> {
        let listen = listen.clone();
        let tls = listen.tls.as_ref().map(|tls| tls::load(tls).map(Certificates::new));
        Ok(ListenerState {
            url: listen.url,
            anonymous: listen.anonymous,
            proxy_protocol: listen.proxy_protocol,
            proxy_protocol_from: listen.proxy_protocol_from,
            trusted_proxies: listen.trusted_proxies,
            origins: listen.origins,
            capacity: capacity.clone(),
            tls: tls.transpose()?,
            user_from: listen.tls.as_ref().map(|tls| tls.user_from).unwrap_or_default(),
            web_path: listen.web_path,
            connections_max: listen.connections_max,
            connections_per_second: listen.connections_per_second,
            rate: listen.rate,
            ..ListenerState::default()
        })
    }

    /// A plain TCP listener without limits of its own.
    pub fn plain(anonymous: bool) -> Arc<ListenerState> {
        Arc::new(ListenerState { anonymous, ..ListenerState::default() })
    }

    /// Why the files that are now in force refuse the certificate that a client has presented on `stream`; `None` if it still holds,
    /// or if there is none. Cheap enough to ask for every connection.
    pub fn certificate_fault(&self, stream: &Stream) -> Option<tls::CertificateFault> {
        let (proof, chain) = stream.certificate_proof().zip(stream.peer_certificates())?;
        self.tls.as_ref()?.loaded.load().fault(proof, chain)
    }

    /// Whether a PROXY header from this address is accepted.
    fn believes(&self, balancer: Option<IpAddr>) -> bool {
        balancer
            .is_some_and(|balancer| self.proxy_protocol_from.iter().flatten().any(|network| network.contains(balancer)))
    }

    /// Whether MQTT starts with the first byte.
    pub(crate) fn is_plain(&self) -> bool {
        !self.proxy_protocol && self.tls.is_none() && self.web_path.is_none()
    }

    fn enter(self: &Arc<ListenerState>) -> Option<ConnectionPermit> {
        if !self.capacity.enter() {
            return None;
        }
        let before = self.connections.fetch_add(1, Ordering::Relaxed);
        let permit = ConnectionPermit(self.clone());
        if self.connections_max.is_some_and(|max| before >= max) {
            self.refused_full.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        self.accepted.fetch_add(1, Ordering::Relaxed);
        Some(permit)
    }
}

/// Counts a connection of its listener until it is dropped.
#[derive(Debug)]
pub struct ConnectionPermit(Arc<ListenerState>);

impl ConnectionPermit {
    /// The listener, without counting another connection.
    pub fn share(&self) -> Arc<ListenerState> {
        self.0.clone()
    }
}

impl std::ops::Deref for ConnectionPermit {
    type Target = ListenerState;

    fn deref(&self) -> &ListenerState {
        &self.0
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
        self.0.capacity.leave();
    }
}

/// An accepted connection that is not with its worker yet.
pub struct Accepted {
    permit: ConnectionPermit,
    peer: Option<SocketAddr>,
    since: Instant,
    stream: AcceptedStream,
}

enum AcceptedStream {
    /// Registered with no runtime yet.
    Tcp(std::net::TcpStream),
    Other(Stream),
}

impl Accepted {
    /// A TCP connection; `None` if the listener has too many.
    ///
    /// # Errors
    /// If the options of the socket cannot be set.
    pub fn tcp(
        stream: std::net::TcpStream,
        peer: SocketAddr,
        listener_state: &Arc<ListenerState>,
    ) -> io::Result<Option<Accepted>> {
        let Some(permit) = listener_state.enter() else { return Ok(None) };
        stream.set_nonblocking(true)?;
        // The broker batches packets itself, so the system must not delay them.
        stream.set_nodelay(true)?;
        let stream = AcceptedStream::Tcp(stream);
        Ok(Some(Accepted { permit, peer: Some(peer), since: Instant::now(), stream }))
    }

    /// Any other byte stream.
    pub fn other(stream: impl Duplex + 'static, anonymous: bool) -> Accepted {
        let permit = ConnectionPermit(ListenerState::plain(anonymous));
        permit.connections.fetch_add(1, Ordering::Relaxed);
        permit.capacity.enter();
        let stream = AcceptedStream::Other(Stream::other(stream));
        Accepted { permit, peer: None, since: Instant::now(), stream }
    }

    /// Registers the stream with this thread's runtime. The handshakes come next, unless MQTT can start at once.
    ///
    /// # Errors
    /// If the runtime refuses the stream.
    pub fn arrive(self) -> io::Result<PendingConnection> {
        let stream = match self.stream {
            AcceptedStream::Tcp(stream) => Stream::Tcp(TcpStream::from_std(stream)?),
            AcceptedStream::Other(stream) => stream,
        };
        let origin =
            ConnectionInfo { listener_state: self.permit, peer: self.peer.map(ClientAddress::from), user: None };
        Ok(PendingConnection { stream, since: self.since, origin })
    }
}

/// Where a connection comes from.
#[derive(Debug)]
pub struct ConnectionInfo {
    /// The listener that has accepted it.
    pub listener_state: ConnectionPermit,
    /// The client's address, possibly from a PROXY header or `X-Forwarded-For`.
    pub peer: Option<ClientAddress>,
    /// The user name: from a certificate at first, later from CONNECT. `None`: anonymous.
    pub user: Option<Arc<str>>,
}

/// A connection that has reached its worker and has not started MQTT.
pub struct PendingConnection {
    /// The byte stream.
    pub stream: Stream,
    /// From when the time limit for CONNACK counts: from accept, or from some time after a TLS handshake.
    pub since: Instant,
    /// Where it comes from.
    pub origin: ConnectionInfo,
}

/// A listening socket. That of tokio would register each connection with this thread, from which it then has to be removed.
pub type ListenSocket = AsyncFd<TcpListener>;

/// Listens on every address of a host. An address that this machine does not have (such as an IPv6 address without
/// IPv6) is skipped if another one works.
///
/// # Errors
/// The first other error; or, if no address works, the last one.
pub fn bind_all(addresses: &[SocketAddr]) -> io::Result<Vec<ListenSocket>> {
    let mut all = Vec::new();
    let mut missing = None;
    for address in addresses {
        match bind(*address) {
            Ok(bound) => all.push(bound),
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => missing = Some(error),
            Err(error) => return Err(error),
        }
    }
    match missing {
        Some(error) if all.is_empty() => Err(error),
        Some(error) => {
            tracing::warn!("{error}; listening on the other addresses of the host");
            Ok(all)
        }
        None => Ok(all),
    }
}

/// Creates a listening socket. Must be called within a runtime.
///
/// # Errors
/// The system's error, with the address.
pub fn bind(address: SocketAddr) -> io::Result<ListenSocket> {
    let bind = || -> io::Result<ListenSocket> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        // Allows a restarted broker to use the address while old connections are still closing.
        socket.set_reuse_address(true)?;
        if address.is_ipv6() {
            // `[::]` should accept both address families, as users expect.
            socket.set_only_v6(false)?;
        }
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(LISTEN_BACKLOG)?;
        // SAFETY: a `TcpListener` owns its descriptor, and keeps it open until it is dropped.
        let registered = unsafe { AsyncFd::register_with_interest(TcpListener::from(socket), Interest::READABLE) };
        Ok(registered?)
    };
    bind().map_err(|error| {
        let remedy = match error.kind() {
            io::ErrorKind::AddrInUse => "another process listens there: stop it, or choose another port",
            io::ErrorKind::PermissionDenied => "ports below 1024 need a privilege: choose a higher one",
            io::ErrorKind::AddrNotAvailable => "this machine has no such address: choose one of its own, or 0.0.0.0",
            _ => "choose another address",
        };
        io::Error::new(error.kind(), format!("cannot listen on {address}: {error}; {remedy}"))
    })
}

/// Accepts connections until all workers have ended. A failed accept does not stop it.
/// `client_log` counts the connections that are closed at a limit.
pub async fn run(
    socket: ListenSocket,
    listener_state: Arc<ListenerState>,
    workers: Vec<mpsc::Sender<Accepted>>,
    client_log: Arc<ClientLog>,
) {
    let mut next = 0;
    let mut pace = Pace::new(listener_state.connections_per_second);
    let mut log_rate = LogRate::default();
    loop {
        pace.wait().await;
        let (stream, peer) = match socket.async_io(Interest::READABLE, TcpListener::accept).await {
            Ok(accepted) => accepted,
            Err(error) => {
                // Either the client has gone already, or no descriptors are left: wait a moment.
                if let Some(left_out) = log_rate.admit(Instant::now()) {
                    tracing::warn!(listener = listener_state.url, %error, left_out, "cannot accept a connection");
                }
                sleep(Duration::from_millis(ACCEPT_RETRY_MS)).await;
                continue;
            }
        };
        let accepted = match Accepted::tcp(stream, peer, &listener_state) {
            Ok(Some(accepted)) => accepted,
            Ok(None) => {
                let why = "there are as many connections as the listener, or the descriptors of this process, allow";
                client_log.count_stranger(&listener_state.url, Some(peer.into()), Cause::Limit, why.to_owned());
                if let Some(left_out) = log_rate.admit(Instant::now()) {
                    tracing::warn!(listener = listener_state.url, %peer, left_out, "refused a connection: {why}");
                }
                continue;
            }
            Err(_) => continue,
        };
        if workers.is_empty() {
            return;
        }
        next = (next + 1) % workers.len();
        if workers[next].send(accepted).await.is_err() {
            return;
        }
    }
}

/// Limits accepts to a number per second, with as many at once after a silence.
struct Pace {
    interval: Option<Duration>,
    limiter: RateLimiter<Instant>,
}

impl Pace {
    fn new(per_second: Option<u32>) -> Pace {
        let interval = per_second.map(|rate| Duration::from_secs(1) / rate.max(1));
        Pace { interval, limiter: RateLimiter { reserved_until: Some(Instant::now()) } }
    }

    async fn wait(&mut self) {
        let Some(interval) = self.interval else { return };
        let now = Instant::now();
        let next = self.limiter.reserve(now.checked_sub(Duration::from_secs(1)).unwrap_or(now), interval);
        if next > now {
            sleep_until(next).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_rate_lets_a_burst_in_and_then_so_many_a_second() {
        let mut pace = Pace::new(Some(10));
        let start = Instant::now();
        for _ in 0..10 {
            pace.wait().await;
        }
        tokio::time::sleep(Duration::from_secs(30)).await;
        let later = Instant::now();
        for _ in 0..10 {
            pace.wait().await;
        }
        assert_eq!(later.elapsed(), Duration::ZERO, "what was not used, up to a second's worth, may come at once");
        for _ in 0..20 {
            pace.wait().await;
        }
        assert!(later.elapsed() >= Duration::from_millis(1900), "{:?}", later.elapsed());
        assert!(start.elapsed() < Duration::from_secs(40));
    }

    #[tokio::test]
    async fn an_address_in_use_is_named_with_a_remedy() {
        let taken = bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = taken.get_ref().local_addr().unwrap();
        let error = bind(address).unwrap_err().to_string();
        assert!(error.contains(&address.to_string()) && error.contains("choose another port"), "{error}");
    }

    #[test]
    fn an_entrance_counts_who_is_there_and_closes_at_its_bound() {
        let listener_state = Arc::new(ListenerState { connections_max: Some(1), ..ListenerState::default() });
        let first = listener_state.enter().unwrap();
        assert!(listener_state.enter().is_none());
        assert_eq!(listener_state.refused_full.load(Ordering::Relaxed), 1);
        drop(first);
        assert!(listener_state.enter().is_some());
        assert_eq!(listener_state.connections.load(Ordering::Relaxed), 0);
    }
}
