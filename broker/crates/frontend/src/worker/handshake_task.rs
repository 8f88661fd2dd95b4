//! The task of a connection before MQTT: waits for admission, and runs the handshakes.
//!
//! A client has `connect_ms` from accept to its CONNACK. With TLS it has that time for its ClientHello, longer for the rest of the
//! handshake, and for what follows `connect_ms` again, or up to twice that after a slow handshake.

use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mqtt_model::protocol::ReasonCode;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Worker, connection_task};
use crate::client_log::Cause;
use crate::limits::{ADMISSION_TIMEOUT_MS, HANDSHAKE_CLOSE_POLL, SLOW_HANDSHAKE_FACTOR, SLOW_HANDSHAKE_POLL};
use crate::listener::{HandshakeError, ListenerState, PendingConnection};
use crate::transport::Stream;

pub(super) async fn run(worker: Rc<Worker>, mut pending: PendingConnection, connect_timeout: Duration) {
    let done = match await_admission(&worker, &mut pending, connect_timeout).await {
        // Boxed, so that a waiting connection does not hold the kilobytes of a handshake.
        Ok(()) => Box::pin(shake_hands(&worker, &mut pending, connect_timeout)).await,
        Err(error) => Err(error),
    };
    worker.core.borrow_mut().connections.handshakes -= 1;
    match done {
        Ok(()) => connection_task::begin(&worker, pending),
        Err(error) => {
            let (peer, listener_state) = (pending.origin.peer, &pending.origin.listener_state);
            listener_state.handshakes_failed.fetch_add(1, Ordering::Relaxed);
            if !error.is_silence() {
                let observers = &worker.core.borrow().observers;
                observers.log_stranger(listener_state, peer, ReasonCode::UNSPECIFIED_ERROR, format_args!("{error}"));
                // An HTTP request that is no upgrade is how load balancers check a WebSocket listener.
                if !matches!(error, HandshakeError::Upgrade(_)) {
                    observers.client_log.count_stranger(&listener_state.url, peer, Cause::Client, error.to_string());
                }
            }
        }
    }
}

async fn shake_hands(
    worker: &Worker,
    pending: &mut PendingConnection,
    connect_timeout: Duration,
) -> Result<(), HandshakeError> {
    let (scheduler, since, sender) = (&worker.handshakes, pending.since, pending.origin.peer.map(|peer| peer.ip()));
    let first_steps = scheduler.step_by_step(sender, async {
        pending.read_proxy_header().await?;
        pending.read_client_hello().await
    });
    let hello = timeout_at(since + connect_timeout, first_steps).await.map_err(|_| HandshakeError::TooLong)??;
    if let Some(hello) = hello {
        let (address, listener) = (pending.origin.peer.map(|peer| peer.ip()), pending.origin.listener_state.share());
        let handshake = TlsHandshake { worker, listener: &listener, address, since, connect_timeout };
        handshake.await_end(scheduler.step_by_step(sender, pending.finish_tls(hello))).await?;
        // On a link that makes the handshake slow, one retransmission of the CONNECT can take most of `connect_timeout`.
        pending.since = Instant::now() + since.elapsed().min(connect_timeout);
    }
    if pending.origin.listener_state.web_path.is_none() {
        return Ok(());
    }
    let deadline = pending.since + connect_timeout;
    let upgrade = scheduler.step_by_step(sender, pending.upgrade());
    timeout_at(deadline, upgrade).await.map_err(|_| HandshakeError::TooLong)?
}

/// A TLS handshake whose ClientHello has arrived. Its client is no port scan, so a timeout is a refusal.
struct TlsHandshake<'h> {
    worker: &'h Worker,
    listener: &'h ListenerState,
    address: Option<IpAddr>,
    since: Instant,
    connect_timeout: Duration,
}

impl TlsHandshake<'_> {
    async fn await_end(&self, steps: impl Future<Output = Result<(), HandshakeError>>) -> Result<(), HandshakeError> {
        let mut steps = pin!(steps);
        if let Ok(done) = timeout_at(self.since + self.connect_timeout, &mut steps).await {
            return done;
        }
        let Some(slow) = self.worker.slow_handshakes.enter(self.address, self.listener) else {
            return Err(self.cut_short("too many handshakes are as slow"));
        };
        let time_max = self.connect_timeout * SLOW_HANDSHAKE_FACTOR;
        let deadline = self.since + time_max;
        while Instant::now() < deadline {
            let shortage = slow.shortage(&self.worker.core.borrow());
            if let Some(shortage) = shortage {
                return Err(self.cut_short(shortage));
            }
            if let Ok(done) = timeout_at(deadline.min(Instant::now() + SLOW_HANDSHAKE_POLL), &mut steps).await {
                return done;
            }
        }
        Err(self.timed_out(format!(
            "the handshake timed out after {time_max:?}, {SLOW_HANDSHAKE_FACTOR} times limits.connect_ms; raise that for slow devices"
        )))
    }

    fn cut_short(&self, why: &str) -> HandshakeError {
        self.timed_out(format!("the handshake took longer than limits.connect_ms while {why}; raise either limit"))
    }

    fn timed_out(&self, words: String) -> HandshakeError {
        self.worker.core.borrow_mut().connections.counters.refused_connect_ms += 1;
        HandshakeError::Tls(io::Error::new(io::ErrorKind::TimedOut, words))
    }
}

/// Delays a TLS handshake until its CONNECT can be served. The delay does not count for the client's timeout.
async fn await_admission(
    worker: &Worker,
    pending: &mut PendingConnection,
    connect_timeout: Duration,
) -> Result<(), HandshakeError> {
    let (Stream::Tcp(socket), Some(_)) = (&pending.stream, &pending.origin.listener_state.tls) else { return Ok(()) };
    timeout_at(pending.since + connect_timeout, socket.readable()).await.map_err(|_| HandshakeError::TooLong)??;
    let (address, queued_at) = (pending.origin.peer.map(|peer| peer.ip()), Instant::now());
    let mut admitted = worker.core.borrow_mut().queue_handshake(address);
    while timeout(HANDSHAKE_CLOSE_POLL, &mut admitted).await.is_err() {
        let is_overdue = queued_at.elapsed() >= connect_timeout.max(Duration::from_millis(ADMISSION_TIMEOUT_MS));
        if is_overdue || is_closed(socket).await {
            worker.core.borrow_mut().dequeue_handshake(admitted.try_recv().is_ok());
            return Err(HandshakeError::TooLong);
        }
    }
    // The handshakes in progress take a step each before another starts, so they cannot pile up.
    worker.handshakes.step_by_step(address, async {}).await;
    worker.core.borrow_mut().dequeue_handshake(true);
    let delay = queued_at.elapsed();
    if delay >= HANDSHAKE_CLOSE_POLL && is_closed(socket).await {
        return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
    }
    pending.since += delay;
    Ok(())
}

/// Whether the client has closed a socket that has unread data.
async fn is_closed(socket: &TcpStream) -> bool {
    socket.ready(Interest::READABLE).await.ok().is_none_or(|ready| ready.is_read_closed())
}
