//! The order in which waiting newcomers are admitted.
//!
//! Clients have timeouts that the broker does not know. In a long FIFO queue each would be admitted just as it gives up, and all work
//! would be wasted. So only recent arrivals are served in order, round robin by address; the others follow, newest first.

use std::collections::VecDeque;
use std::net::IpAddr;

use mqtt_model::flow::{Queue as _, RoundRobin};

use crate::limits::NEWCOMER_RECENT_MS;

/// Items, each with the time of its arrival.
pub(super) struct WaitQueue<T> {
    recent: RoundRobin<Option<IpAddr>, VecDeque<(T, u64)>>,
    late: VecDeque<(T, u64)>,
}

impl<T> Default for WaitQueue<T> {
    fn default() -> Self {
        WaitQueue { recent: RoundRobin::default(), late: VecDeque::new() }
    }
}

impl<T> WaitQueue<T> {
    pub(super) fn push(&mut self, address: Option<IpAddr>, item: T, now_ms: u64) {
        self.recent.queue(address).push_back((item, now_ms));
    }

    pub(super) fn pop(&mut self, now_ms: u64) -> Option<T> {
        while let Some((item, since_ms)) = self.recent.pop() {
            if now_ms < since_ms + NEWCOMER_RECENT_MS {
                return Some(item);
            }
            self.late.push_back((item, since_ms));
        }
        self.late.pop_back().map(|(item, _)| item)
    }

    /// Removes the oldest items as long as they are abandoned: under lasting overload, `pop` never reaches them.
    pub(super) fn trim(&mut self, is_abandoned: impl Fn(&T) -> bool) {
        while self.late.pop_front_if(|(item, _)| is_abandoned(item)).is_some() {}
    }

    pub(super) fn is_empty(&self) -> bool {
        self.recent.is_empty() && self.late.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order_at(now_ms: u64, arrivals: &[(u8, char, u64)]) -> String {
        let mut queue = WaitQueue::default();
        for &(address, item, at_ms) in arrivals {
            queue.push(Some(IpAddr::from([192, 0, 2, address])), item, at_ms);
        }
        std::iter::from_fn(|| queue.pop(now_ms)).collect()
    }

    #[test]
    fn k13_a_flood_from_one_address_delays_another_by_one_client() {
        assert_eq!(order_at(10, &[(1, 'a', 0), (1, 'b', 1), (1, 'c', 2), (2, 'x', 3)]), "axbc");
    }

    #[test]
    fn k17_clients_that_are_closest_to_their_timeouts_come_last() {
        assert_eq!(order_at(9_000, &[(1, 'a', 0), (2, 'b', 4_000), (3, 'c', 8_900), (4, 'd', 8_950)]), "cdba");
    }
}
