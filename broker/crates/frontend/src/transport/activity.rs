//! When data last moved on a TCP connection, as the kernel knows it. Reads and writes show that much later: TLS returns nothing until a
//! record of 16 KiB is whole, and a full socket takes more only after a third of its megabytes have left.

use std::os::fd::AsFd as _;
use std::sync::Once;
use std::time::Duration;

use mqtt_platform::{TcpInfo, tcp_info};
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

pub(super) fn quiet(socket: &TcpStream) -> Option<Quiet> {
    let info = ask_kernel(socket)?;
    // What is sent again has not arrived.
    let sending = if info.retransmissions > 0 { Duration::MAX } else { info.since_sent };
    Some(Quiet { receiving: info.since_received, sending })
}

pub(crate) fn unanswered(socket: &TcpStream) -> Option<Unanswered> {
    let info = ask_kernel(socket)?;
    Some(Unanswered { silence: info.since_acknowledged, attempts: info.retransmissions.max(info.probes) })
}

/// Whether the peer has closed or reset the connection, or has answered no probes, whatever is left to read.
pub(crate) fn is_closed_by_peer(socket: &TcpStream) -> bool {
    ask_kernel(socket).is_some_and(|info| !info.is_established)
}

fn ask_kernel(socket: &TcpStream) -> Option<TcpInfo> {
    static TOLD: Once = Once::new();
    let info = tcp_info(socket.as_fd());
    if info.is_none() {
        TOLD.call_once(|| {
            tracing::info!(
                "this system does not tell when data last moved on a connection: timeouts go by reads and writes"
            );
        });
    }
    info
}
