//! The file descriptors of the process. It raises its limit as far as allowed, and keeps a reserve from clients: half of it for the
//! log, snapshots and links, and half for strangers at the admin port, the probe port and the port between nodes.

use std::io;

use crate::limits::{ADMIN_CONNECTIONS_MAX, PEER_HANDSHAKES_MAX, RESERVED_DESCRIPTORS_MAX, RESERVED_DESCRIPTORS_MIN};

const _: () = assert!(2 * ADMIN_CONNECTIONS_MAX + PEER_HANDSHAKES_MAX <= RESERVED_DESCRIPTORS_MAX as usize / 2);

/// Raises the soft limit to the hard one; returns the new limit.
pub fn raise_limit() -> io::Result<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call only writes to `limit`, which lives long enough.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let raised = libc::rlimit {
        rlim_cur: mqtt_platform::DESCRIPTORS_MAX.map_or(limit.rlim_max, |max| max.min(limit.rlim_max)),
        ..limit
    };
    // SAFETY: the call only reads `raised`, which lives long enough.
    if limit.rlim_cur < raised.rlim_cur && unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const raised) } == 0 {
        return Ok(raised.rlim_cur);
    }
    Ok(limit.rlim_cur)
}

/// How many of so many descriptors clients never get.
pub fn reserve(descriptors: u64) -> u64 {
    (descriptors / 4).clamp(RESERVED_DESCRIPTORS_MIN, RESERVED_DESCRIPTORS_MAX).min(descriptors / 2)
}

/// A bound on connections that take from the reserve, lowered in proportion if this process has a smaller reserve than usual.
pub fn within_reserve(connections_max: usize) -> usize {
    let reserve = raise_limit().map_or(RESERVED_DESCRIPTORS_MAX, reserve);
    (connections_max * reserve as usize / RESERVED_DESCRIPTORS_MAX as usize).max(2)
}
