//! The bytes that a socket has not got rid of. On a slow line, only they show that a large message is on its way.

use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};

use tokio::net::TcpStream;

/// It keeps the socket open.
pub(super) struct SendQueue {
    socket: OwnedFd,
    bytes: libc::c_int,
}

impl SendQueue {
    pub(super) fn of(socket: &TcpStream) -> Option<SendQueue> {
        Some(SendQueue { socket: socket.as_fd().try_clone_to_owned().ok()?, bytes: 0 })
    }

    /// Whether the other side's system has acknowledged bytes since the last call.
    pub(super) fn has_shrunk(&mut self) -> bool {
        let before = self.bytes;
        // SAFETY: the socket is open, and the call writes one integer.
        let result = unsafe { libc::ioctl(self.socket.as_raw_fd(), libc::TIOCOUTQ as _, &raw mut self.bytes) };
        result == 0 && self.bytes < before
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    use super::*;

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
