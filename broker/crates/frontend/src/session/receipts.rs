//! The client's QoS 1 and 2 publishes that the broker has not acknowledged with PUBACK or PUBREC.
//!
//! Acknowledgements are sent in the order of the PUBLISH packets ([MQTT-4.6.0-2], [MQTT-4.6.0-3]): a publish that is
//! complete waits for those before it.

use std::collections::{BTreeMap, VecDeque};

use mqtt_model::identity::keyed_hash;
use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use mqtt_model::sparse::{EmptyValue, Sparse};

use crate::limits::{
    RECEIPTS_BYTES_MAX, SLOW_READER_RECEIPTS_BYTES_MAX, STORING_EARNED_MAX, STORING_MATCHES_MAX, STORING_MIN,
};

/// The pending receipts, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    /// The token of the first receipt.
    first: u64,
    /// The receipts; usually there are none. What a client's messages match is remembered if it is much.
    pending: Sparse<Pending>,
}

#[derive(Debug, Default)]
struct Pending {
    receipts: VecDeque<Receipt>,
    /// Size of their messages.
    bytes: usize,
    /// How many of them wait for shards.
    storing: u32,
    /// How many of those are relayed.
    relaying: u32,
    /// How many shards have answered since this began.
    stored: u32,
    /// Subscriptions of persistent sessions that such a message matches, by the answers so far.
    matches: u32,
    /// The shards of some of them have slow readers.
    awaits_readers: bool,
    /// How many of them wait for room in a store, a quota or a queue.
    held: u32,
    /// The node held more than its budget when the last of those began to wait.
    is_over_budget: bool,
    /// The Reason Strings of refused messages, by token.
    reason_strings: BTreeMap<u64, String>,
}

impl EmptyValue for Pending {
    const EMPTY: &'static Self = &Pending {
        receipts: VecDeque::new(),
        bytes: 0,
        storing: 0,
        relaying: 0,
        stored: 0,
        matches: 0,
        awaits_readers: false,
        held: 0,
        is_over_budget: false,
        reason_strings: BTreeMap::new(),
    };
}

#[derive(Debug, Default)]
struct Receipt {
    packet_id: u16,
    qos: QoS,
    /// When the PUBLISH was read, by the worker's clock.
    read_us: u32,
    /// Size of the message.
    bytes: u32,
    /// Number of receivers that have not confirmed the message yet.
    outstanding: u16,
    /// The reason code to send, which is an error if any receiver has reported one.
    reason: u8,
    /// Set while shards are storing the message.
    storing: Option<Storing>,
    /// The cluster thread has held some of the message, and the receipt is not complete yet.
    is_held: bool,
    /// The message has no receiver unless a shard stores it.
    may_match_nothing: bool,
}

/// The way of a message through shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storing {
    /// Directly to the shards of persistent sessions, with this hash of its topic. Other subscribers do not wait for that.
    Direct(u32),
    /// To the publisher's shard, which relays it to all subscribers: QoS 2 of a persistent session.
    Relayed,
}

impl Storing {
    /// The direct way of a message with this topic.
    pub(crate) fn direct(topic: &str) -> Storing {
        Storing::Direct(topic_hash(topic))
    }
}

/// Stands for a topic in what a session remembers of its messages.
pub(super) fn topic_hash(topic: &str) -> u32 {
    keyed_hash(topic.as_bytes()) as u32
}

/// A receipt that can be sent.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Settled {
    pub packet_id: u16,
    /// The QoS of the PUBLISH.
    pub qos: QoS,
    /// The reason code.
    pub reason: u8,
    /// When the PUBLISH was read, by the worker's clock.
    pub read_us: u32,
}

impl Receipts {
    /// Number of pending receipts.
    pub(crate) fn len(&self) -> usize {
        self.pending.receipts.len()
    }

    /// Whether there are none, so that the next one can be sent at once.
    pub(crate) fn is_empty(&self) -> bool {
        self.pending.receipts.is_empty()
    }

    /// The token that the next [`Receipts::push_pending`] returns.
    pub(crate) fn next_token(&self) -> u64 {
        self.first + self.pending.receipts.len() as u64
    }

    /// Adds a receipt that is complete when `outstanding` receivers (at least one) have confirmed its message of `bytes` bytes.
    /// `storing` is set if shards are among them. Returns its token.
    pub(crate) fn push_pending(
        &mut self,
        packet_id: u16,
        qos: QoS,
        outstanding: u16,
        read_us: u32,
        bytes: usize,
        storing: Option<Storing>,
    ) -> u64 {
        let token = self.next_token();
        let pending = &mut *self.pending;
        pending.bytes += bytes;
        pending.storing += u32::from(storing.is_some());
        pending.relaying += u32::from(storing == Some(Storing::Relayed));
        let (bytes, outstanding) = (bytes as u32, outstanding.max(1));
        let receipt = Receipt { packet_id, qos, read_us, bytes, outstanding, storing, ..Receipt::default() };
        pending.receipts.push_back(receipt);
        token
    }

    /// The message of the newest receipt has no receiver unless a shard stores it.
    pub(crate) fn doubt_last(&mut self) {
        self.pending.receipts.back_mut().into_iter().for_each(|receipt| receipt.may_match_nothing = true);
    }

    /// Adds a receipt that is complete but has to wait for earlier ones.
    pub(crate) fn push_complete(&mut self, packet_id: u16, qos: QoS, reason: u8, read_us: u32) {
        self.pending.receipts.push_back(Receipt { packet_id, qos, read_us, reason, ..Receipt::default() });
    }

    /// Whether more of these messages could be too much for a subscriber that is slower than their publisher. A client that waits for
    /// room keeps its whole window, since it must be read.
    pub(crate) fn are_large(&self) -> bool {
        let is_paced = self.pending.awaits_readers && !self.awaits_room();
        self.pending.bytes >= if is_paced { SLOW_READER_RECEIPTS_BYTES_MAX } else { RECEIPTS_BYTES_MAX }
    }

    /// Whether shards are storing any message.
    pub(crate) fn is_storing(&self) -> bool {
        self.pending.storing > 0
    }

    /// Whether any message is being [relayed](Storing::Relayed).
    pub(crate) fn is_relaying(&self) -> bool {
        self.pending.relaying > 0
    }

    /// Whether any message is on its [direct](Storing::Direct) way to shards.
    pub(crate) fn is_storing_directly(&self) -> bool {
        self.pending.storing > self.pending.relaying
    }

    /// Whether a message with this topic is on that way; rarely, one with another topic.
    pub(crate) fn is_storing_topic(&self, topic: &str) -> bool {
        let wanted = topic_hash(topic);
        self.storing_topics().any(|hash| hash == wanted)
    }

    /// The hash of the topic of each message on that way.
    pub(super) fn storing_topics(&self) -> impl Iterator<Item = u32> {
        self.pending.receipts.iter().filter_map(|receipt| match receipt.storing? {
            Storing::Direct(hash) => Some(hash),
            Storing::Relayed => None,
        })
    }

    /// The receipt of `token`, which is not complete, also waits for the slow readers of a shard.
    pub(crate) fn await_readers(&mut self, token: u64) {
        let (Some(at), Some(pending)) = (token.checked_sub(self.first), self.pending.if_any()) else { return };
        if let Some(receipt) = pending.receipts.get_mut(at as usize) {
            receipt.outstanding += 1;
            pending.awaits_readers = true;
        }
    }

    /// The receipt of `token`, which is not complete, also waits for room.
    pub(crate) fn await_room(&mut self, token: u64, is_over_budget: bool) {
        let (Some(at), Some(pending)) = (token.checked_sub(self.first), self.pending.if_any()) else { return };
        if let Some(receipt) = pending.receipts.get_mut(at as usize) {
            receipt.outstanding += 1;
            pending.held += u32::from(!std::mem::replace(&mut receipt.is_held, true));
            pending.is_over_budget = is_over_budget;
        }
    }

    /// Whether any receipt waits for room.
    pub(crate) fn awaits_room(&self) -> bool {
        self.pending.held > 0
    }

    /// Whether the node may hold no further messages of this client.
    pub(crate) fn is_over_budget(&self) -> bool {
        self.awaits_room() && self.pending.is_over_budget
    }

    /// The shards have answered for the receipt of `token`: the message matched so many subscriptions.
    pub(crate) fn stored(&mut self, token: u64, matches: u32) {
        let (Some(at), Some(pending)) = (token.checked_sub(self.first), self.pending.if_any()) else { return };
        let Some(receipt) = pending.receipts.get_mut(at as usize) else { return };
        // The parts of a held message are answered later.
        if receipt.may_match_nothing && matches == 0 && !receipt.is_held {
            receipt.reason = receipt.reason.max(ReasonCode::NO_MATCHING_SUBSCRIBERS.0);
        }
        if let Some(storing) = receipt.storing.take() {
            pending.relaying -= u32::from(storing == Storing::Relayed);
            pending.storing -= 1;
            pending.stored += 1;
            // What a client publishes next costs about as much; it may cost less after a while.
            pending.matches = matches.max(pending.matches - pending.matches.div_ceil(64));
        }
    }

    /// Whether so much is being stored that others would wait for it. It begins with few messages, since nobody knows how many
    /// subscriptions they match; a client that has published before begins with more.
    pub(crate) fn is_storing_much(&self) -> bool {
        let Pending { storing, stored, matches, .. } = *self.pending;
        let earned = stored.max(self.first.min(STORING_EARNED_MAX.into()) as u32);
        storing >= STORING_MIN + earned || storing.saturating_mul(matches) >= STORING_MATCHES_MAX
    }

    /// A receiver has confirmed or refused the message, as `reason` says. True if this completes the receipt of
    /// `token`.
    pub(crate) fn complete(&mut self, token: u64, reason: u8) -> bool {
        let (Some(at), Some(pending)) = (token.checked_sub(self.first), self.pending.if_any()) else { return false };
        let Some(receipt) = pending.receipts.get_mut(at as usize).filter(|receipt| receipt.outstanding > 0) else {
            return false;
        };
        receipt.outstanding -= 1;
        receipt.reason = receipt.reason.max(reason);
        pending.held -= u32::from(receipt.is_held && receipt.outstanding == 0);
        receipt.outstanding == 0
    }

    /// Notes why the message of a pending receipt is refused.
    pub(crate) fn explain(&mut self, token: u64, reason_string: String) {
        if (self.first..self.next_token()).contains(&token) {
            self.pending.reason_strings.insert(token, reason_string);
        }
    }

    /// Whether there is such a note.
    pub(crate) fn is_explained(&self, token: u64) -> bool {
        self.pending.reason_strings.contains_key(&token)
    }

    /// Takes the note of the next receipt, if that can be sent.
    pub(crate) fn take_reason_string(&mut self) -> Option<String> {
        let pending = self.pending.if_any().filter(|pending| !pending.reason_strings.is_empty())?;
        pending.receipts.front().filter(|receipt| receipt.outstanding == 0)?;
        pending.reason_strings.remove(&self.first)
    }

    /// Removes and returns the next receipt that can be sent.
    pub(crate) fn next_complete(&mut self) -> Option<Settled> {
        let pending = self.pending.if_any()?;
        let receipt = pending.receipts.front().filter(|receipt| receipt.outstanding == 0)?;
        let Receipt { packet_id, qos, reason, read_us, bytes, .. } = *receipt;
        pending.bytes -= bytes as usize;
        pending.receipts.pop_front();
        pending.awaits_readers &= !pending.receipts.is_empty();
        self.first += 1;
        if pending.receipts.is_empty() && pending.matches < STORING_MATCHES_MAX / STORING_MIN {
            self.pending = Sparse::NONE;
        }
        Some(Settled { packet_id, qos, reason, read_us })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k13_a_client_whose_messages_match_much_has_few_of_them_on_the_way() {
        let mut receipts = Receipts::default();
        // How many messages are on the way when the client is no longer read, and then shards answer for one.
        let mut fill = |matches: u32| {
            while !receipts.is_storing_much() {
                receipts.push_pending(1, QoS::AtLeastOnce, 1, 0, 0, Some(Storing::direct("t")));
            }
            let pending = receipts.len() as u32;
            receipts.stored(receipts.first, matches);
            assert!(receipts.complete(receipts.first, 0) && receipts.next_complete().is_some());
            pending
        };
        assert_eq!(fill(1), STORING_MIN);
        let quick: Vec<u32> = (0..500).map(|_| fill(1)).collect();
        assert_eq!(quick.last(), Some(&(STORING_MIN + 500)), "then as many as it likes");
        fill(STORING_MATCHES_MAX / 4);
        let slow: Vec<u32> = (0..2000).map(|_| fill(STORING_MATCHES_MAX / 4)).collect();
        assert_eq!(slow.last(), Some(&4));
        assert_eq!((0..5).map(|_| fill(2 * STORING_MATCHES_MAX)).last(), Some(1), "and then one at a time");
    }

    #[test]
    fn a_client_that_publishes_in_bursts_does_not_begin_with_few_each_time() {
        let mut receipts = Receipts::default();
        let burst = |_| {
            while !receipts.is_storing_much() {
                receipts.push_pending(1, QoS::AtLeastOnce, 1, 0, 0, Some(Storing::direct("t")));
            }
            let count = receipts.len() as u32;
            for token in receipts.first..receipts.next_token() {
                receipts.stored(token, 1);
                assert!(receipts.complete(token, 0) && receipts.next_complete().is_some());
            }
            count
        };
        let most = STORING_MIN + STORING_EARNED_MAX;
        assert_eq!([(); 4].map(burst), [STORING_MIN, 2 * STORING_MIN, most, most]);
    }

    #[test]
    fn receipts_leave_in_the_order_of_their_publishes() {
        let mut receipts = Receipts::default();
        let (q1, q2) = (QoS::AtLeastOnce, QoS::ExactlyOnce);
        let first = receipts.push_pending(10, q1, 1, 100, 0, None);
        let second = receipts.push_pending(11, q2, 2, 110, 0, None);
        receipts.push_complete(12, q1, 0x10, 120);
        assert_eq!(receipts.next_complete(), None);
        assert!(!receipts.complete(second, 0), "one of two has it");
        assert!(receipts.complete(second, 0));
        assert_eq!(receipts.next_complete(), None);
        assert!(receipts.complete(first, 0x97));
        assert!(!receipts.complete(first, 0));
        let settled = |packet_id, qos, reason, read_us| Some(Settled { packet_id, qos, reason, read_us });
        assert_eq!(receipts.next_complete(), settled(10, q1, 0x97, 100));
        assert_eq!(receipts.next_complete(), settled(11, q2, 0, 110));
        assert_eq!(receipts.next_complete(), settled(12, q1, 0x10, 120));
        assert!(receipts.is_empty());
        assert!(!receipts.complete(second, 0));
        assert_eq!(receipts.push_pending(13, q1, 1, 130, 0, None), second + 2);
    }
}
