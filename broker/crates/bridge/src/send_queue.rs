//! The bytes that a socket has not got rid of. On a slow line, only they show that a large message is on its way.

use std::os::fd::{AsFd as _, OwnedFd};
use std::time::Duration;

use mqtt_platform::send_queue_bytes;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};

use crate::limits::FLOW_CHECK_INTERVAL;

/// A send queue is looked at so often within a timeout, at least.
const CHECKS_PER_TIMEOUT: u32 = 4;

/// It keeps the socket open.
pub(crate) struct SendQueue {
    socket: OwnedFd,
    bytes: usize,
}

impl SendQueue {
    pub(crate) fn of(socket: &TcpStream) -> Option<SendQueue> {
        Some(SendQueue { socket: socket.as_fd().try_clone_to_owned().ok()?, bytes: 0 })
    }

    /// Whether the other side's system has acknowledged bytes since the last call.
    pub(crate) fn has_shrunk(&mut self) -> bool {
        let before = self.bytes;
        self.bytes = send_queue_bytes(self.socket.as_fd()).unwrap_or(before);
        self.bytes < before
    }
}

/// The timeout of a request: it ends when the `length` of the send queue has not changed for so long. `on_flow` learns of each change.
pub(crate) async fn until_stalled(
    timeout: Duration,
    length: impl Fn() -> Option<usize>,
    mut on_flow: impl FnMut(),
) -> Duration {
    let (interval, mut bytes) = (FLOW_CHECK_INTERVAL.min(timeout / CHECKS_PER_TIMEOUT), 0);
    let mut deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        sleep_until(deadline.min(Instant::now() + interval)).await;
        if length().is_some_and(|now| std::mem::replace(&mut bytes, now) != now) {
            deadline = Instant::now() + timeout;
            on_flow();
        }
    }
    timeout
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_timeout_runs_from_the_last_change_of_the_send_queue() {
        for (flow_seconds, expected) in [(0, 30), (100, 130)] {
            let begun_at = Instant::now();
            let length = || Some(flow_seconds - (begun_at.elapsed().as_secs() as usize).min(flow_seconds));
            until_stalled(Duration::from_secs(30), length, || {}).await;
            assert_eq!(begun_at.elapsed().as_secs(), expected);
        }
    }

    #[tokio::test]
    async fn it_shrinks_only_when_the_other_side_takes_bytes() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let sender = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut receiver, mut queue, mut bytes) =
            (listener.accept().await.unwrap().0, SendQueue::of(&sender).unwrap(), 0);
        sender.writable().await.unwrap();
        while let Ok(count) = sender.try_write(&[0; 1 << 16]) {
            bytes += count;
        }
        assert!(!queue.has_shrunk());
        receiver.read_exact(&mut vec![0; bytes]).await.unwrap();
        assert!(queue.has_shrunk());
    }
}
