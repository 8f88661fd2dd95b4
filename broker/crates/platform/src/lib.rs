//! The system calls that differ between Linux and macOS. Both modules have the same items. Linux is the platform for production; on macOS,
//! what only tunes or observes does nothing.
//!
//! A sandbox or an emulator, such as gVisor or QEMU, may let a call succeed and leave its answer out. That is `None` here, and never zero.
//!
//! Deliberately absent: what POSIX has, and the files of `/proc`, whose readers cope with their absence.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;

use std::time::Duration;

#[cfg(target_os = "linux")]
pub use self::linux::*;
#[cfg(target_os = "macos")]
pub use self::macos::*;

/// What the kernel knows of a TCP connection.
#[derive(Clone, Copy, Debug)]
pub struct TcpInfo {
    /// Neither side has closed the connection.
    pub is_established: bool,
    /// The congestion window.
    pub window_bytes: u64,
    /// The smoothed round-trip time.
    pub round_trip_us: u64,
    /// Since data last arrived.
    pub since_received: Duration,
    /// Since data last left.
    pub since_sent: Duration,
    /// Since the peer last acknowledged something.
    pub since_acknowledged: Duration,
    /// Retransmissions in a row.
    pub retransmissions: u8,
    /// Unanswered probes in a row.
    pub probes: u8,
}

/// The name of this machine.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
