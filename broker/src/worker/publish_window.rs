//! Publishes on their way from this worker to the cluster thread: when it does not keep up, or too much of what it was given is not
//! where it must be, those who have published much are not read. Others go on, so that a burst holds up nobody else.

use std::collections::BTreeMap;

use super::core::Core;
use super::wheel::ConnectionKey;
use crate::cluster_messages::{Flow, ToCluster};
use crate::connection::Pauses;
use crate::limits::{PUBLISH_WINDOW_BYTES, SMALL_PUBLISHER_BYTES, SMALL_PUBLISHERS_BYTES_MAX};
use crate::message::Message;

/// What a publish takes beside its bytes, about.
const OVERHEAD_BYTES: usize = 128;

/// What the cluster thread was given and has not taken.
#[derive(Debug, Default)]
pub(super) struct PublishWindow {
    /// Bytes since it was last asked to say so.
    unasked_bytes: usize,
    /// Bytes that it was asked about.
    asked_bytes: usize,
    /// What publishers have added since there was no room.
    since_full: BTreeMap<ConnectionKey, usize>,
    /// The sum of these.
    since_full_bytes: usize,
    /// Publishers that are not read until it has taken enough.
    paused: Vec<ConnectionKey>,
}

impl PublishWindow {
    /// Counts a publish. True if its publisher must wait.
    fn add(&mut self, publisher: ConnectionKey, bytes: usize) -> bool {
        self.unasked_bytes += bytes;
        if self.unasked_bytes + self.asked_bytes < PUBLISH_WINDOW_BYTES {
            return false;
        }
        let his = self.since_full.get(&publisher).copied().unwrap_or(0) + bytes;
        let is_small = his <= SMALL_PUBLISHER_BYTES && self.since_full_bytes + bytes <= SMALL_PUBLISHERS_BYTES_MAX;
        if is_small {
            self.since_full.insert(publisher, his);
            self.since_full_bytes += bytes;
        }
        !is_small
    }

    /// The bytes to ask about now, if it is time.
    fn ask(&mut self) -> Option<usize> {
        let bytes =
            (self.unasked_bytes >= PUBLISH_WINDOW_BYTES / 4).then(|| std::mem::take(&mut self.unasked_bytes))?;
        self.asked_bytes += bytes;
        Some(bytes)
    }

    /// So many were taken: gives the publishers that may go on.
    fn taken(&mut self, bytes: usize) -> Vec<ConnectionKey> {
        self.asked_bytes = self.asked_bytes.saturating_sub(bytes);
        if self.unasked_bytes + self.asked_bytes < PUBLISH_WINDOW_BYTES / 2 {
            self.since_full.clear();
            self.since_full_bytes = 0;
            std::mem::take(&mut self.paused)
        } else {
            Vec::new()
        }
    }
}

impl Core {
    /// Counts a publish that the cluster thread is told of.
    pub(super) fn count_publish(&mut self, publisher: ConnectionKey, message: &Message, members: usize) {
        // Each member of a shared subscription gets a copy of its own.
        let bytes = (OVERHEAD_BYTES + message.size()) * members.max(1);
        let window = &mut self.publish_windows[Flow::of(message) as usize];
        if window.add(publisher, bytes)
            && let Some(connection) = self.connections.get(publisher)
            && !connection.pauses.has(Pauses::CLUSTER)
        {
            connection.pauses.set(Pauses::CLUSTER);
            self.connections.counters.publishers_slowed += 1;
            window.paused.push(publisher);
        }
    }

    /// Asks the cluster thread to say when it has taken what it is told in this turn.
    pub(super) fn ask_for_room(&mut self) {
        for flow in Flow::BOTH {
            if let Some(bytes) = self.publish_windows[flow as usize].ask() {
                self.tell(ToCluster::Published { worker: self.index, flow, bytes });
            }
        }
    }

    /// The cluster thread has taken so much.
    pub(super) fn took_publishes(&mut self, flow: Flow, bytes: usize) {
        for publisher in self.publish_windows[flow as usize].taken(bytes) {
            self.connections.lift(publisher, Pauses::CLUSTER);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishers_wait_at_the_bound_until_half_of_it_is_taken() {
        let mut window = PublishWindow::default();
        let quarter = PUBLISH_WINDOW_BYTES / 4;
        let mut add = |bytes| window.add((1, 1), bytes);
        assert!(!add(quarter) && !add(quarter) && !add(quarter - 1));
        assert_eq!(window.ask(), Some(quarter * 3 - 1));
        assert!(!window.add((1, 1), 1) && window.add((1, 1), quarter));
        window.paused.push((1, 1));
        assert_eq!(window.ask(), Some(quarter + 1));
        assert_eq!(window.ask(), None);
        assert!(window.taken(quarter + 1).is_empty());
        assert_eq!(window.taken(quarter * 3 - 1), [(1, 1)]);
        assert!(window.add((1, 1), PUBLISH_WINDOW_BYTES), "one of any size is taken, and then its publisher waits");
    }

    #[test]
    fn k13_who_publishes_little_is_read_while_those_who_publish_much_wait() {
        let mut window = PublishWindow::default();
        assert!(window.add((1, 1), PUBLISH_WINDOW_BYTES));
        for _ in 0..SMALL_PUBLISHER_BYTES / 1024 {
            assert!(!window.add((2, 1), 1024));
        }
        assert!(window.add((2, 1), 1024), "that was not little");
        let others = (3..).take_while(|number| !window.add((*number, 1), SMALL_PUBLISHER_BYTES)).count();
        assert_eq!(others, SMALL_PUBLISHERS_BYTES_MAX / SMALL_PUBLISHER_BYTES - 1, "together they have a bound");
        let bytes = window.ask().unwrap();
        window.taken(bytes);
        assert!(!window.add((2, 1), 1024));
    }
}
