//! The kernel's send buffer of a TCP connection. It grows to megabytes for a client that does not read.

use std::os::fd::AsFd as _;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::TcpStream;

use super::path::takes_more;

/// The send buffer of a socket. Each method costs a system call.
pub struct SendBuffer<'s>(pub(super) &'s TcpStream);

impl SendBuffer<'_> {
    /// Bytes that are not sent yet, or not acknowledged by the peer.
    pub fn bytes(&self) -> usize {
        mqtt_platform::send_queue_bytes(self.0.as_fd()).unwrap_or_else(|| self.estimated_bytes())
    }

    /// For a kernel that does not tell, such as gVisor. The buffers that matter are those of clients that do not read, which are full.
    fn estimated_bytes(&self) -> usize {
        if takes_more(self.0) { 0 } else { SockRef::from(self.0).send_buffer_size().unwrap_or(0) }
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

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_buffer_of_unknown_length_counts_in_full_once_it_takes_no_more() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        SockRef::from(&socket).set_send_buffer_size(1 << 16).unwrap();
        assert_eq!(SendBuffer(&socket).estimated_bytes(), 0);
        let mut written = 0;
        while SendBuffer(&socket).estimated_bytes() < 1 << 16 {
            written += SockRef::from(&socket).send(&[0; 1 << 12]).unwrap_or(1);
            assert!(written < 64 << 20, "a socket that nobody reads never counts");
        }
    }
}
