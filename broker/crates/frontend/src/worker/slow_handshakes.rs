//! The TLS handshakes that go on after `connect_ms`.
//!
//! Anybody can send a ClientHello and stop. So of each limit on connections, these handshakes hold no more places than are still free, and
//! they give up their places as others come.

use std::cell::RefCell;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use mqtt_model::flow::{Amount, FairShare};
use mqtt_runtime::memory::Pressure;

use super::Core;
use crate::limits::SLOW_HANDSHAKES_MAX;
use crate::listener::ListenerState;

/// The slow handshakes of a worker, by address.
#[derive(Default)]
pub(super) struct SlowHandshakes(RefCell<FairShare<Option<IpAddr>>>);

/// Counts a slow handshake for its worker, its listener and the process until it is dropped.
pub(super) struct SlowHandshake<'h> {
    all: &'h SlowHandshakes,
    address: Option<IpAddr>,
    listener: &'h ListenerState,
}

impl SlowHandshakes {
    /// `None` if the worker or the address has too many.
    pub(super) fn enter<'h>(
        &'h self,
        address: Option<IpAddr>,
        listener: &'h ListenerState,
    ) -> Option<SlowHandshake<'h>> {
        let mut by_address = self.0.borrow_mut();
        if !by_address.has_room(&address, Amount::item(0), Amount { items: SLOW_HANDSHAKES_MAX, bytes: 0 }) {
            return None;
        }
        by_address.add(address, Amount::item(0));
        listener.slow_handshakes.fetch_add(1, Ordering::Relaxed);
        listener.capacity.slow_handshakes.fetch_add(1, Ordering::Relaxed);
        Some(SlowHandshake { all: self, address, listener })
    }
}

impl SlowHandshake<'_> {
    /// What others need more than this handshake does, if anything.
    pub(super) fn shortage(&self, core: &Core) -> Option<&'static str> {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let (listener, connections) = (self.listener, &core.connections);
        let of_listener = listener.connections_max.unwrap_or(u64::MAX).saturating_sub(read(&listener.connections));
        let of_worker =
            connections.limits.connections_max.saturating_sub(connections.slab.len() + connections.handshakes);
        if read(&listener.slow_handshakes) > of_listener {
            Some("the listener is near its connections_max")
        } else if self.all.0.borrow().total().items > of_worker {
            Some("the worker is near limits.connections_max")
        } else if read(&listener.capacity.slow_handshakes) > listener.capacity.free() {
            Some("the process is short of file descriptors")
        } else {
            (core.memory.pressure() >= Pressure::Soft).then_some("memory is scarce")
        }
    }
}

impl Drop for SlowHandshake<'_> {
    fn drop(&mut self) {
        self.all.0.borrow_mut().subtract(&self.address, Amount::item(0));
        self.listener.slow_handshakes.fetch_sub(1, Ordering::Relaxed);
        self.listener.capacity.slow_handshakes.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k13_one_address_gets_half_of_the_slow_handshakes() {
        let (all, listener) = (SlowHandshakes::default(), ListenerState::default());
        let enter = |last: u8| all.enter(Some(IpAddr::from([192, 0, 2, last])), &listener);
        let held: Vec<_> = (0..SLOW_HANDSHAKES_MAX).map_while(|_| enter(1)).collect();
        assert_eq!(held.len(), SLOW_HANDSHAKES_MAX / 2);
        assert!(enter(2).is_some());
        drop(held);
        assert_eq!(all.0.borrow().total().items, 0);
        assert_eq!(listener.slow_handshakes.load(Ordering::Relaxed), 0);
        assert_eq!(listener.capacity.slow_handshakes.load(Ordering::Relaxed), 0);
    }
}
