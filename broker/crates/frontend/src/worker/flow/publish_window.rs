//! Bounds the publishes in flight from this worker to the cluster thread. When it does not keep up, or too many of them have not
//! reached their receivers, those who have published much are not read. Others are, so that a burst holds up nobody else.
//!
//! A thousand clients may each have a large message ready. So these wait before they are processed, and are admitted one at a time; so
//! are large pages of retained messages for the queues of persistent sessions.

use mqtt_model::flow::{Amount, FairShare, Window};
use mqtt_model::message::QoS;
use mqtt_model::protocol::{Packet, decode};
use mqtt_shard::bus::{Flow, RouteOwner};

use crate::connection::{ConnectionKey, Pause};
use crate::limits::{LARGE_PUBLISH_BYTES_MIN, PUBLISH_WINDOW_BYTES, SMALL_PUBLISHER_BYTES, SMALL_PUBLISHERS_BYTES_MAX};
use crate::worker::Core;
use crate::worker::publish::fanout::Routed;

/// The approximate memory of a publish beside its bytes.
const OVERHEAD_BYTES: usize = 64;
/// The same for each of its copies.
const COPY_OVERHEAD_BYTES: usize = 64;

/// The publishes of one [`Flow`] in flight.
#[derive(Debug, Default)]
pub(crate) struct PublishWindow {
    /// Their bytes, and the large messages that wait for room.
    window: Window<PUBLISH_WINDOW_BYTES, (ConnectionKey, Large)>,
    /// Bytes in flight for which no credit is requested yet.
    unrequested_bytes: usize,
    /// The bytes that each small publisher has added since the window became full.
    since_full: FairShare<ConnectionKey>,
    /// Publishers that are not read until half of the window is free.
    paused: Vec<ConnectionKey>,
}

/// The item of a connection that waits for room.
#[derive(Clone, Copy, Debug)]
enum Large {
    /// Its next packet.
    Publish,
    /// Retained messages for its queue.
    Page,
}

impl PublishWindow {
    fn is_crowded(&self) -> bool {
        self.window.is_full() || !self.window.waiting.is_empty()
    }

    /// Counts bytes that are sent to the cluster thread.
    pub(crate) fn count(&mut self, bytes: usize) {
        self.window.acquire(bytes);
        self.unrequested_bytes += bytes;
    }

    /// Counts a publish. True if its publisher must wait.
    fn add(&mut self, publisher: ConnectionKey, bytes: usize) -> bool {
        self.count(bytes);
        if !self.window.is_full() {
            return false;
        }
        let is_small = self.since_full.of(&publisher).bytes + bytes <= SMALL_PUBLISHER_BYTES
            && self.since_full.total().bytes + bytes <= SMALL_PUBLISHERS_BYTES_MAX;
        if is_small {
            self.since_full.add(publisher, Amount::item(bytes));
        }
        !is_small
    }

    /// The bytes to request credit for, if they are enough.
    pub(crate) fn request_credit(&mut self) -> Option<usize> {
        (self.unrequested_bytes >= PUBLISH_WINDOW_BYTES / 4).then(|| std::mem::take(&mut self.unrequested_bytes))
    }

    /// Releases bytes, and returns the publishers to resume.
    fn credit(&mut self, bytes: usize) -> Vec<ConnectionKey> {
        self.window.release(bytes);
        if self.window.in_flight() >= PUBLISH_WINDOW_BYTES / 2 {
            return Vec::new();
        }
        self.since_full = FairShare::default();
        std::mem::take(&mut self.paused)
    }
}

impl Core {
    /// Whether `input` begins with a large PUBLISH that has to wait before it is processed. If so, its client is paused
    /// until it is admitted.
    #[inline(never)]
    pub(crate) fn waits_for_room(&mut self, key: ConnectionKey, input: &[u8], packet_bytes_max: usize) -> bool {
        let Some(connection) = self.connections.get(key) else { return false };
        let is_admitted = connection.extras.if_any().is_some_and(|extras| std::mem::take(&mut extras.is_admitted));
        if is_admitted || !Flow::BOTH.into_iter().any(|flow| self.cluster.window(flow).is_crowded()) {
            return false;
        }
        let Some(session) = connection.session() else { return false };
        let Ok(Some((Packet::Publish(publish), bytes))) = decode(input, session.params.version, packet_bytes_max)
        else {
            return false;
        };
        let flow = if publish.qos == QoS::AtMostOnce { Flow::Unacknowledged } else { Flow::Acknowledged };
        let window = self.cluster.window(flow);
        if bytes < LARGE_PUBLISH_BYTES_MIN || !window.is_crowded() {
            return false;
        }
        let is_logged = publish.retain || (publish.qos == QoS::ExactlyOnce && session.params.persistent);
        let aliased = session.aliased_topic(&publish);
        let found = self.router.find(aliased.as_deref().unwrap_or(publish.topic));
        let beyond = found.targets(publish.qos).iter().filter(|owner| !matches!(owner, RouteOwner::Worker(_)));
        let recipients = found.shared().count() + found.partitions(publish.qos).count();
        let copies = beyond.count() + recipients + usize::from(is_logged);
        if bytes * copies <= SMALL_PUBLISHER_BYTES {
            return false;
        }
        window.window.waiting.push_back((key, Large::Publish));
        self.connections.pause_publisher(key, Pause::Cluster);
        self.connections.turn.ask();
        true
    }

    /// Whether a page of retained messages of so many bytes has to wait. If so, [`Core::enqueue_page`] is called when it is admitted,
    /// once for all pages of the connection that have waited since; `is_listed` says that one does already.
    pub(crate) fn page_waits_for_room(&mut self, key: ConnectionKey, bytes: usize, is_listed: bool) -> bool {
        let window = self.cluster.window(Flow::Acknowledged);
        let waits = bytes >= LARGE_PUBLISH_BYTES_MIN && window.is_crowded();
        if waits && !is_listed {
            window.window.waiting.push_back((key, Large::Page));
            self.connections.turn.ask();
        }
        waits
    }

    /// Admits the next large message of each window that has room. True if another turn should follow.
    pub(crate) fn admit_large(&mut self) -> bool {
        let mut admitted = false;
        for flow in Flow::BOTH {
            let Some((key, large)) = self.cluster.window(flow).window.admit() else { continue };
            admitted = true;
            match large {
                Large::Publish => {
                    if let Some(connection) = self.connections.get(key) {
                        connection.extras.is_admitted = true;
                    }
                    // At once, so that its message is counted before the next one is admitted.
                    self.connections.resume(key, Pause::Cluster);
                    self.resume_scheduled(key);
                }
                Large::Page => self.enqueue_page(key),
            }
        }
        admitted
    }

    /// Counts a publish that is sent to the cluster thread, and pauses its publisher if that has sent too much.
    pub(crate) fn count_publish(&mut self, publisher: ConnectionKey, routed: &Routed) {
        let (message, copies) = (&routed.message, routed.targets.len() + routed.recipients.len());
        let bytes = OVERHEAD_BYTES + (COPY_OVERHEAD_BYTES + message.size()) * copies.max(1);
        let window = self.cluster.window(Flow::of(message));
        if window.add(publisher, bytes)
            && let Some(connection) = self.connections.get(publisher)
            && !connection.pauses.has(Pause::Cluster)
        {
            connection.pauses.set(Pause::Cluster);
            self.connections.counters.publishers_slowed += 1;
            window.paused.push(publisher);
        }
    }

    /// The cluster thread has passed on this many bytes.
    pub(crate) fn credited(&mut self, flow: Flow, bytes: usize) {
        let publishers = self.cluster.window(flow).credit(bytes);
        // First, or those who publish small messages would fill the window again.
        if self.admit_large() {
            self.connections.turn.ask();
        }
        self.connections.resume_all(publishers, Pause::Cluster);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(slot: u32) -> ConnectionKey {
        ConnectionKey { slot, generation: 1 }
    }

    #[test]
    fn publishers_wait_at_the_bound_until_half_of_it_is_taken() {
        let mut window = PublishWindow::default();
        let quarter = PUBLISH_WINDOW_BYTES / 4;
        let mut add = |bytes| window.add(client(1), bytes);
        assert!(!add(quarter) && !add(quarter) && !add(quarter - 1));
        assert_eq!(window.request_credit(), Some(quarter * 3 - 1));
        assert!(!window.add(client(1), 1) && window.add(client(1), quarter));
        window.paused.push(client(1));
        assert_eq!(window.request_credit(), Some(quarter + 1));
        assert_eq!(window.request_credit(), None);
        assert!(window.credit(quarter + 1).is_empty());
        assert_eq!(window.credit(quarter * 3 - 1), [client(1)]);
        assert!(window.add(client(1), PUBLISH_WINDOW_BYTES), "one of any size is taken, and then its publisher waits");
    }

    #[test]
    fn k13_who_publishes_little_is_read_while_those_who_publish_much_wait() {
        let mut window = PublishWindow::default();
        assert!(window.add(client(1), PUBLISH_WINDOW_BYTES));
        for _ in 0..SMALL_PUBLISHER_BYTES / 1024 {
            assert!(!window.add(client(2), 1024));
        }
        assert!(window.add(client(2), 1024), "that was not little");
        let others = (3..).take_while(|number| !window.add(client(*number), SMALL_PUBLISHER_BYTES)).count();
        assert_eq!(others, SMALL_PUBLISHERS_BYTES_MAX / SMALL_PUBLISHER_BYTES - 1, "together they have a bound");
        let bytes = window.request_credit().unwrap();
        window.credit(bytes);
        assert!(!window.add(client(2), 1024));
    }
}
