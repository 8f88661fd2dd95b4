//! How fast the network path to a client is, as the kernel's congestion control sees it, and waiting until little lies unsent on it.

use std::io;
use std::os::fd::AsRawFd as _;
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
    #[cfg(target_os = "linux")]
    pub(crate) fn of(socket: &TcpStream) -> Option<Path> {
        let info = super::activity::tcp_info(socket)?;
        let window_bytes = u64::from(info.tcpi_snd_cwnd) * u64::from(info.tcpi_snd_mss);
        let bytes_per_second = window_bytes.saturating_mul(1_000_000).checked_div(info.tcpi_rtt.into())?;
        Some(Path { window_bytes, bytes_per_second })
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn of(_socket: &TcpStream) -> Option<Path> {
        None
    }
}

/// Ready when less than half of the socket's limit of unsent bytes is used. A write would not show that: it fills the last segment
/// whatever the limit is, and with segmentation offload that has up to 64 KiB.
pub(crate) fn poll_little_unsent(socket: &TcpStream, context: &mut Context<'_>) -> Poll<io::Result<()>> {
    let ask = || {
        let mut asked = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLOUT, revents: 0 };
        // SAFETY: the socket is open, and the call writes to one structure without waiting.
        let ready = unsafe { libc::poll(&raw mut asked, 1, 0) };
        // After an error, the write tells more.
        if ready == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
    };
    while socket.try_io(Interest::WRITABLE, ask).is_err() {
        ready!(socket.poll_write_ready(context))?;
    }
    Poll::Ready(Ok(()))
}
