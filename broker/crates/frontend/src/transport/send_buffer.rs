//! The kernel's send buffer of a TCP connection. It grows to megabytes for a client that does not read.

use std::os::fd::AsFd as _;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

/// The send buffer of a socket. Each method costs a system call; where the system lacks it, the buffer seems empty.
pub struct SendBuffer<'s>(pub(super) &'s TcpStream);

impl SendBuffer<'_> {
    /// Bytes that are not sent yet, or not acknowledged by the peer.
    pub fn bytes(&self) -> usize {
        mqtt_platform::send_queue_bytes(self.0.as_fd()).unwrap_or(0)
    }

    /// The socket takes no more while so many bytes are unsent; 0 restores the system's default. Bytes in flight do not count, so
    /// this slows down no client that reads.
    pub fn limit_unsent(&self, bytes: u32) {
        mqtt_platform::limit_unsent(self.0.as_fd(), bytes);
    }

    /// Makes closing the socket discard the buffer. Otherwise the kernel keeps it for minutes, for a peer that may read again.
    pub fn discard_at_close(&self) {
        let _ = SockRef::from(self.0).set_linger(Some(Duration::ZERO));
    }
}
