//! The task of a connection before MQTT: waits for admission, and runs the handshakes.

use std::io;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mqtt_model::protocol::ReasonCode;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Worker, connection_task};
use crate::client_log::Cause;
use crate::limits::{ADMISSION_TIMEOUT_MS, HANDSHAKE_CLOSE_POLL};
use crate::listener::{HandshakeError, PendingConnection};
use crate::transport::Stream;

pub(super) async fn run(worker: Rc<Worker>, mut pending: PendingConnection, connect_timeout: Duration) {
    let (peer, listener_state) = (pending.origin.peer, pending.origin.listener_state.share());
    let done = match await_admission(&worker, &mut pending, connect_timeout).await {
        // Boxed, so that a waiting connection does not hold the kilobytes of a handshake.
        Ok(()) => Box::pin(pending.shake_hands(&worker.handshakes, connect_timeout)).await,
        Err(error) => Err(error),
    };
    worker.core.borrow_mut().connections.handshakes -= 1;
    match done {
        Ok(pending) => connection_task::begin(&worker, pending),
        Err(error) => {
            listener_state.handshakes_failed.fetch_add(1, Ordering::Relaxed);
            if !error.is_silence() {
                let observers = &worker.core.borrow().observers;
                observers.log_stranger(&listener_state, peer, ReasonCode::UNSPECIFIED_ERROR, format_args!("{error}"));
                // An HTTP request that is no upgrade is how load balancers check a WebSocket listener.
                if !matches!(error, HandshakeError::Upgrade(_)) {
                    observers.client_log.count_stranger(&listener_state.url, peer, Cause::Client, error.to_string());
                }
            }
        }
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
