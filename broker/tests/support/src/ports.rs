//! Loopback ports that belong to this process until it ends.
//!
//! A block of TCP ports is reserved by binding the UDP port with its first number. That needs no privilege, and the kernel frees it with
//! the process.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

/// Below the ephemeral range, from which the kernel serves outgoing connections and listeners on port 0.
const PORTS: Range<u16> = 12_000..32_000;
const BLOCK: u16 = 20;

/// Distance of the admin ports of `mqtt-broker local` from its MQTT ports.
pub const ADMIN_OFFSET: u16 = 1000;
/// Distance of the peer ports of `mqtt-broker local` from its MQTT ports.
pub const PEER_OFFSET: u16 = 2000;

/// An address that no other call returns, in this process or in another that runs meanwhile.
pub fn free_address() -> SocketAddr {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().unwrap();
    if unused.start == unused.end {
        let first = reserve(&[0]);
        *unused = first..first + BLOCK;
    }
    loopback(unused.next().unwrap())
}

/// A `--port` for `mqtt-broker local`: the first of 20 consecutive ports, reserved with their admin and peer ports.
pub fn free_local_port() -> u16 {
    reserve(&[0, ADMIN_OFFSET, PEER_OFFSET])
}

pub fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

/// Reserves a block at each of these distances from the returned port.
fn reserve(offsets: &[u16]) -> u16 {
    for first in PORTS.step_by(BLOCK.into()) {
        if let Some(locks) = offsets.iter().map(|offset| lock(first + offset)).collect::<Option<Vec<_>>>() {
            locks.leak();
            return first;
        }
    }
    panic!("no free ports in {PORTS:?}");
}

fn lock(first: u16) -> Option<UdpSocket> {
    let lock = match UdpSocket::bind(loopback(first)) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => return None,
        bound => bound.unwrap(),
    };
    (PORTS.contains(&first) && (first..first + BLOCK).all(is_unused)).then_some(lock)
}

/// Whether no unrelated server has the port. The probe does not listen, so its copy in a child that another thread has just forked
/// does not block the port.
fn is_unused(port: u16) -> bool {
    let probe = tokio::net::TcpSocket::new_v4().unwrap();
    probe.set_reuseaddr(true).unwrap();
    probe.bind(loopback(port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_port_is_given_twice() {
        let take = || {
            let first = free_local_port();
            let local = [0, ADMIN_OFFSET, PEER_OFFSET].into_iter().flat_map(|at| first + at..first + at + BLOCK);
            local.chain((0..500).map(|_| free_address().port())).collect::<Vec<_>>()
        };
        let threads = [(); 4].map(|()| std::thread::spawn(take));
        let ports: Vec<u16> = threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect();
        assert_eq!(ports.iter().collect::<std::collections::BTreeSet<_>>().len(), ports.len());
    }
}
