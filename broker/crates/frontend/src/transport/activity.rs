//! When data last moved on a TCP connection, as the kernel knows it. Reads and writes show that much later: TLS returns nothing until a
//! record of 16 KiB is whole, and a full socket takes more only after a third of its megabytes have left.

use std::time::Duration;

use tokio::net::TcpStream;

/// For how long no data has moved in each direction.
#[derive(Clone, Copy, Debug)]
pub struct Quiet {
    /// Since data last arrived.
    pub receiving: Duration,
    /// Since data last left.
    pub sending: Duration,
}

/// What the peer's system has left unanswered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unanswered {
    /// Since its last acknowledgement.
    pub silence: Duration,
    /// Retransmissions or probes in a row.
    pub attempts: u8,
}

#[cfg(target_os = "linux")]
pub(super) fn tcp_info(socket: &TcpStream) -> Option<libc::tcp_info> {
    use std::os::fd::AsRawFd as _;

    // SAFETY: the structure has only integers, for which zero is a value.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut bytes = size_of_val(&info) as libc::socklen_t;
    let (socket, place) = (socket.as_raw_fd(), (&raw mut info).cast());
    // SAFETY: the socket is open, and the call writes at most `bytes` to `info`.
    let result = unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, place, &raw mut bytes) };
    (result == 0).then_some(info)
}

#[cfg(target_os = "linux")]
pub(super) fn quiet(socket: &TcpStream) -> Option<Quiet> {
    let info = tcp_info(socket)?;
    let [receiving, sending] =
        [info.tcpi_last_data_recv, info.tcpi_last_data_sent].map(|ms| Duration::from_millis(ms.into()));
    // What is sent again has not arrived.
    let sending = if info.tcpi_retransmits > 0 { Duration::MAX } else { sending };
    Some(Quiet { receiving, sending })
}

#[cfg(target_os = "linux")]
pub(crate) fn unanswered(socket: &TcpStream) -> Option<Unanswered> {
    let info = tcp_info(socket)?;
    let silence = Duration::from_millis(info.tcpi_last_ack_recv.into());
    Some(Unanswered { silence, attempts: info.tcpi_retransmits.max(info.tcpi_probes) })
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn unanswered(_socket: &TcpStream) -> Option<Unanswered> {
    None
}

#[cfg(not(target_os = "linux"))]
pub(super) fn quiet(_socket: &TcpStream) -> Option<Quiet> {
    None
}
