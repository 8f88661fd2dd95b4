//! TCP connections up to the point where the peer has shown a certificate of the cluster.
//!
//! This happens on a thread of its own, which gives way to all others: who has no certificate can keep it busy, and nothing else.
//! A new connection takes the place of the oldest that is not finished, so that silent ones keep nobody out. Each address
//! may begin only so many in a second.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use mqtt_runtime::descriptors::within_reserve;
use mqtt_runtime::limits::{ACCEPT_RETRY_MS, PEER_HANDSHAKES_MAX};
use mqtt_runtime::log_rate::LogRate;
use mqtt_runtime::mutex::lock;
use rustls_pki_types::ServerName;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::socket::Socket;
use super::{Tls, TlsFiles};
use crate::limits::{
    PEER_HANDSHAKE_MS, PEER_HANDSHAKES_PER_ADDRESS_MAX, PEER_HANDSHAKES_PER_SECOND_MAX, PEER_HANDSHAKES_READY_MAX,
};

/// How long files that were read stay in use, so that a renewed certificate is used without a restart.
const FILES_MS: u64 = 1_000;
/// The priority of the thread, as of `nice`.
const NICENESS: i32 = 10;

/// Streams of peers with a certificate of the cluster.
pub(super) type Incoming = mpsc::Receiver<TlsStream<Socket>>;

/// The thread.
pub(super) struct Handshakes {
    runtime: Handle,
    identity: Arc<Identity>,
    /// Dropped, it ends the thread.
    _end: oneshot::Sender<()>,
}

impl Handshakes {
    pub(super) fn start(files: TlsFiles) -> anyhow::Result<Handshakes> {
        let identity = Arc::new(Identity::read(files)?);
        let runtime = Builder::new_current_thread().enable_all().build().context("the runtime for peers")?;
        let (end, ended) = oneshot::channel();
        let handle = runtime.handle().clone();
        std::thread::Builder::new()
            .name("peer-tls".into())
            .spawn(move || {
                mqtt_platform::set_thread_niceness(NICENESS);
                // An error says that the sender was dropped.
                let _ = runtime.block_on(ended);
            })
            .context("the thread for peers")?;
        Ok(Handshakes { runtime: handle, identity, _end: end })
    }

    /// Listens on an address for as long as the result exists.
    pub(super) async fn listen(&self, address: String) -> io::Result<Incoming> {
        let listener = self.runtime.spawn(async move { TcpListener::bind(&address).await }).await??;
        let (ready, incoming) = mpsc::channel(PEER_HANDSHAKES_READY_MAX);
        self.runtime.spawn(accept(listener, self.identity.clone(), ready));
        Ok(incoming)
    }

    pub(super) async fn connect(&self, address: String) -> io::Result<TlsStream<Socket>> {
        let identity = self.identity.clone();
        let connect = async move {
            let stream = TcpStream::connect(&address).await?;
            limit_delays(&stream)?;
            let name = ServerName::IpAddress(stream.peer_addr()?.ip().into());
            let stream = TlsConnector::from(identity.current().client).connect(name, Socket::new(stream)).await?;
            leaving(stream.into())
        };
        self.runtime.spawn(in_time(connect)).await?
    }
}

/// Keeps the kernel from holding back what is written, and from taking more than it can send soon.
fn limit_delays(stream: &TcpStream) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_notsent_lowat(crate::limits::LINK_UNSENT_BYTES_MAX)?;
    stream.set_nodelay(true)
}

/// A stream that is ready for another thread.
fn leaving(mut stream: TlsStream<Socket>) -> io::Result<TlsStream<Socket>> {
    stream.get_mut().0.leave()?;
    Ok(stream)
}

async fn in_time<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let done = timeout(Duration::from_millis(PEER_HANDSHAKE_MS), handshake).await;
    done.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

async fn accept(listener: TcpListener, identity: Arc<Identity>, ready: mpsc::Sender<TlsStream<Socket>>) {
    let mut places = Places::default();
    let mut rate = HandshakeRate::default();
    let mut log_rate = LogRate::new(1, Duration::from_secs(60));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = ready.closed() => return,
        };
        let (stream, address) = match accepted {
            Ok((stream, peer)) => (stream, peer.ip().to_canonical()),
            Err(error) => {
                tracing::debug!("cannot accept a connection from a peer: {error}");
                sleep(Duration::from_millis(ACCEPT_RETRY_MS)).await;
                continue;
            }
        };
        let now = Instant::now();
        if !rate.admit(address, now) {
            if log_rate.admit(now).is_some() {
                let most = PEER_HANDSHAKES_PER_SECOND_MAX;
                tracing::warn!(%address, most, "closing connections to the peer port: this address opens too many in a second");
            }
            continue;
        }
        places.make_room(address);
        let (identity, ready) = (identity.clone(), ready.clone());
        let handshake = async move {
            limit_delays(&stream)?;
            let stream = TlsAcceptor::from(identity.current().server).accept(Socket::new(stream)).await?;
            leaving(stream.into())
        };
        let task = tokio::spawn(async move {
            match in_time(handshake).await {
                // An error says that this node listens no more.
                Ok(stream) => drop(ready.send(stream).await),
                Err(error) => tracing::debug!(%address, "incoming peer: {error}"),
            }
        });
        places.taken.push_back((address, task.abort_handle()));
    }
}

/// The handshakes that each address has begun in the current second.
#[derive(Default)]
struct HandshakeRate {
    second_ends: Option<Instant>,
    begun: BTreeMap<IpAddr, u32>,
}

impl HandshakeRate {
    /// Counts a connection; false if its address has had too many.
    fn admit(&mut self, address: IpAddr, now: Instant) -> bool {
        if self.second_ends.is_none_or(|ends| ends <= now) {
            *self = HandshakeRate { second_ends: Some(now + Duration::from_secs(1)), begun: BTreeMap::new() };
        }
        let begun = self.begun.entry(address).or_default();
        *begun += 1;
        *begun <= PEER_HANDSHAKES_PER_SECOND_MAX
    }
}

/// The unfinished handshakes, oldest first.
struct Places {
    taken: VecDeque<(IpAddr, AbortHandle)>,
    per_address_max: usize,
    total_max: usize,
}

impl Default for Places {
    fn default() -> Self {
        let [per_address_max, total_max] = [PEER_HANDSHAKES_PER_ADDRESS_MAX, PEER_HANDSHAKES_MAX].map(within_reserve);
        Places { taken: VecDeque::new(), per_address_max, total_max }
    }
}

impl Places {
    /// Ends the oldest handshake of this address, or of all, if there are too many.
    fn make_room(&mut self, address: IpAddr) {
        self.taken.retain(|(_, task)| !task.is_finished());
        let of_address = self.taken.iter().filter(|(other, _)| *other == address).count();
        let oldest = match of_address >= self.per_address_max {
            true => self.taken.iter().position(|(other, _)| *other == address),
            false => (self.taken.len() >= self.total_max).then_some(0),
        };
        if let Some((_, task)) = oldest.and_then(|oldest| self.taken.remove(oldest)) {
            task.abort();
        }
    }
}

/// The certificates and keys of this node.
pub(super) struct Identity {
    files: TlsFiles,
    /// As last read, and when they are to be read again.
    last: Mutex<(Tls, Instant)>,
}

impl Identity {
    pub(super) fn read(files: TlsFiles) -> anyhow::Result<Identity> {
        let tls = files.load()?;
        Ok(Identity { files, last: Mutex::new((tls, Instant::now() + Duration::from_millis(FILES_MS))) })
    }

    pub(super) fn current(&self) -> Tls {
        let mut last = lock(&self.last);
        let now = Instant::now();
        if now >= last.1 {
            match self.files.reload(&last.0) {
                Ok(tls) => last.0 = tls,
                Err(error) => {
                    tracing::warn!("cannot reload the peer certificates, the previous ones stay in use: {error:#}");
                }
            }
            last.1 = now + Duration::from_millis(FILES_MS);
        }
        last.0.clone()
    }
}
