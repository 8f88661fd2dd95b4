//! How fast the network path to a client is, as the kernel's congestion control sees it, and waiting until little lies unsent on it.

use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::task::{Context, Poll, ready};

use tokio::io::Interest;
use tokio::net::TcpStream;

/// The path to a client. A client that does not read does not change it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Path {
    /// The congestion window.
    pub window_bytes: u64,
    /// The window divided by the round-trip time.
    pub bytes_per_second: u64,
}

impl Path {
    /// `None` if the system does not tell. Costs a system call.
    pub(crate) fn of(socket: &TcpStream) -> Option<Path> {
        let info = mqtt_platform::tcp_info(socket.as_fd())?;
        let bytes_per_second = info.window_bytes.saturating_mul(1_000_000).checked_div(info.round_trip_us)?;
        Some(Path { window_bytes: info.window_bytes, bytes_per_second })
    }
}

/// Ready when less than half of the socket's limit of unsent bytes is used. A write would not show that: it fills the last segment
/// whatever the limit is, and with segmentation offload that has up to 64 KiB.
pub(crate) fn poll_little_unsent(socket: &TcpStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
    let ask = || if takes_more(socket) { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) };
    while socket.try_io(Interest::WRITABLE, ask).is_err() {
        ready!(socket.poll_write_ready(context))?;
    }
    Poll::Ready(Ok(()))
}

/// Whether the kernel calls the socket writable. A failed `poll` counts as that: the next write reports what is wrong with the socket.
pub(super) fn takes_more(socket: &TcpStream) -> bool {
    let mut asked = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLOUT, revents: 0 };
    // SAFETY: the socket is open, and the call writes to one structure without waiting.
    unsafe { libc::poll(&raw mut asked, 1, 0) != 0 }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::transport::SendBuffer;

    #[tokio::test]
    async fn a_socket_that_sends_nothing_takes_no_further_step_until_it_sends_again() {
        const STEP: usize = 2048;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.set_nodelay(true).unwrap();
        SendBuffer(&socket).limit_unsent(STEP as u32);
        socket.writable().await.unwrap();
        let mut written = 0;
        while poll_little_unsent(&socket, &mut Context::from_waker(std::task::Waker::noop())).is_ready() {
            socket.write_all(&[0; STEP]).await.unwrap();
            written += STEP;
        }
        let mut unsent: libc::c_int = 0;
        // SAFETY: the socket is open, and the call writes one integer.
        unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCOUTQNSD as _, &raw mut unsent) };
        assert!(unsent as usize <= STEP + STEP / 2, "{unsent} of {written} bytes are unsent");
        client.read_exact(&mut vec![0; written]).await.unwrap();
        let woken =
            tokio::time::timeout(Duration::from_secs(60), poll_fn(|context| poll_little_unsent(&socket, context)));
        woken.await.unwrap().unwrap();
    }
}
