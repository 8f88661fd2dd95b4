//! Messages that wait for the client of an ephemeral session, limited in number and bytes.
//!
//! At the limit, QoS 0 drops its oldest message, unless it can borrow bytes from the worker's reserve.
//! Messages above QoS 0 are never dropped while the client is connected:
//! from half of the limit on, the publishers that fill the backlog wait for their acknowledgements ([`Held`]), unless the
//! client [lags](lag) behind other receivers. A client that takes
//! nothing from a full backlog for long is disconnected, so that it notices the loss. Messages leave in order (K5),
//! except that QoS 0 passes those that wait for the Receive Maximum: a client that acknowledges slowly still gets its QoS 0 messages.

mod lag;
mod pacing;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::shared_subscription::MessageLease;
use mqtt_shard::bus::AwaitsTaking;
use smallvec::SmallVec;

use self::lag::Lag;
use self::pacing::Pacing;

/// Subscription identifiers of the matching subscriptions.
pub(crate) type Identifiers = SmallVec<[u32; 2]>;

/// Delays the acknowledgement of a message while it waits for clients; dropping the last reference releases it.
#[derive(Debug)]
pub(crate) struct Held {
    waits: AwaitsTaking,
    taken: TakenList,
}

/// Acknowledgements that were released and not reported yet.
pub(crate) type TakenList = Rc<RefCell<Vec<AwaitsTaking>>>;

impl Held {
    /// Delays an acknowledgement; its release is added to `taken`.
    pub(crate) fn new(waits: AwaitsTaking, taken: TakenList) -> Rc<Held> {
        Rc::new(Held { waits, taken })
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.taken.borrow_mut().push(self.waits);
    }
}

/// A message that waits for a client.
#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    /// The message, shared by all receivers.
    pub message: Message,
    /// The QoS at which to send it.
    pub qos: QoS,
    /// The RETAIN flag to send.
    pub retain: bool,
    /// The subscription identifiers to send.
    pub identifiers: Identifiers,
    /// The lease under which the client gets the message.
    pub lease: Option<MessageLease>,
}

impl Waiting {
    fn bytes(&self) -> usize {
        waiting_bytes(&self.message)
    }
}

fn waiting_bytes(message: &Message) -> usize {
    let MessageFields { topic, payload, properties, .. } = &**message;
    topic.len() + payload.len() + properties.len() + size_of::<Waiting>() + size_of::<MessageFields>()
}

/// The limits of a [`Backlog`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BacklogBounds {
    /// Greatest number of messages.
    pub items_max: usize,
    /// Greatest size of topics, payloads, properties and bookkeeping.
    pub bytes_max: usize,
}

impl BacklogBounds {
    /// Messages above QoS 0 may exceed the limits by this factor, since publishers may have unacknowledged messages
    /// in transit, and some senders cannot be delayed. Beyond that, they need room in the worker's reserve.
    pub(crate) const STRETCH: usize = 16;

    /// The room of a client that has paused for a part of the stall timeout. It grows to half of the stretched bounds, so a publisher
    /// that sends less than that in this time never waits.
    pub(crate) fn after_pause(&self, paused_ticks: u32, stall_ticks: u32) -> BacklogBounds {
        let (paused, stall) = (paused_ticks.min(stall_ticks) as usize, stall_ticks.max(1) as usize);
        let grown = |limit: usize| limit.saturating_add(limit.saturating_mul((Self::STRETCH / 2 - 1) * paused) / stall);
        BacklogBounds { items_max: grown(self.items_max), bytes_max: grown(self.bytes_max) }
    }

    fn hold(&self, items: usize, bytes: usize) -> bool {
        items <= self.items_max && bytes <= self.bytes_max
    }

    fn stretched(&self) -> BacklogBounds {
        BacklogBounds {
            items_max: self.items_max.saturating_mul(Self::STRETCH),
            bytes_max: self.bytes_max.saturating_mul(Self::STRETCH),
        }
    }
}

/// The waiting messages of a client.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    /// Each with the number of messages above QoS 0 that were added before it.
    at_most_once: VecDeque<(usize, Waiting)>,
    /// Number of messages above QoS 0 that have left.
    left: usize,
    acknowledged: VecDeque<Waiting>,
    /// The account of these, from the first [`Backlog::charge`] until none is left.
    pacing: Option<Box<Pacing>>,
    lag: Lag,
    bytes: usize,
    /// By so many bytes the backlog may exceed its limit before messages of QoS 0 are dropped.
    borrowed_bytes: usize,
    /// Size of the last message that alone exceeds the limit, while it may still be waiting.
    oversize_bytes: usize,
}

impl Backlog {
    /// A backlog without messages.
    pub(super) const EMPTY: &Backlog = &Backlog {
        at_most_once: VecDeque::new(),
        left: 0,
        acknowledged: VecDeque::new(),
        pacing: None,
        lag: Lag::NONE,
        bytes: 0,
        borrowed_bytes: 0,
        oversize_bytes: 0,
    };

    /// Whether so many messages wait that the publishers who add most must wait.
    pub(crate) fn is_congested(&self, bounds: BacklogBounds) -> bool {
        self.bytes > bounds.bytes_max / 2 || self.len() >= bounds.items_max / 2
    }

    /// Whether as many messages wait as `bounds` allow.
    pub(crate) fn is_full(&self, bounds: BacklogBounds) -> bool {
        self.bytes >= bounds.bytes_max || self.len() >= bounds.items_max
    }

    /// Whether the client takes too long for its messages, as of the last [`Backlog::check_lag`].
    pub(crate) fn is_lagging(&self) -> bool {
        self.lag.is_lagging()
    }

    /// Called at every tick while the client does not keep up. It lags if a message waits for `ticks_max`.
    pub(crate) fn check_lag(&mut self, now: u32, ticks_max: u32, bounds: BacklogBounds) {
        let (waiting, is_congested) = (self.len(), self.is_congested(bounds));
        self.lag.check(now, ticks_max, waiting, is_congested);
    }

    /// The waiting messages.
    pub(crate) fn messages(&self) -> impl Iterator<Item = &Message> {
        let at_most_once = self.at_most_once.iter().map(|(_, waiting)| waiting);
        self.acknowledged.iter().chain(at_most_once).map(|waiting| &waiting.message)
    }

    /// The waiting messages above QoS 0, the newest first.
    pub(crate) fn newest_acknowledged(&self) -> impl Iterator<Item = &Message> {
        self.acknowledged.iter().rev().map(|waiting| &waiting.message)
    }

    /// Number of waiting messages.
    pub(crate) fn len(&self) -> usize {
        self.at_most_once.len() + self.acknowledged.len()
    }

    /// Number of waiting messages above QoS 0.
    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Bytes of the messages that are beyond the stretched `bounds`, about.
    pub(crate) fn reserved_bytes(&self, bounds: BacklogBounds) -> usize {
        let BacklogBounds { items_max, bytes_max } = bounds.stretched();
        let of_further_items = self.len().saturating_sub(items_max) * (self.bytes / self.len().max(1));
        self.bytes.saturating_sub(bytes_max).max(of_further_items)
    }

    /// Whether no messages wait.
    pub(crate) fn is_empty(&self) -> bool {
        self.at_most_once.is_empty() && self.acknowledged.is_empty()
    }

    /// The bytes to borrow so that adding `waiting` drops no message of QoS 0 for its size, as far as the stretched `bounds` allow.
    pub(crate) fn bytes_to_borrow(&self, waiting: &Waiting, bounds: BacklogBounds) -> usize {
        if waiting.lease.is_some() || (waiting.qos > QoS::AtMostOnce && self.at_most_once.is_empty()) {
            return 0;
        }
        let needed = (self.bytes + waiting.bytes()).min(bounds.stretched().bytes_max);
        needed.saturating_sub(bounds.bytes_max).saturating_sub(self.borrowed_bytes)
    }

    /// Whether only one message, which alone exceeds the limit, would take the backlog beyond it with `waiting`.
    pub(crate) fn overflows_by_one_message(&self, waiting: &Waiting, bounds: BacklogBounds) -> bool {
        let largest = self.oversize_bytes.max(waiting.bytes());
        largest > bounds.bytes_max && self.bytes + waiting.bytes() <= bounds.bytes_max + largest
    }

    /// Raises the limit of QoS 0.
    pub(super) fn borrow(&mut self, bytes: usize) {
        self.borrowed_bytes += bytes;
    }

    /// Gives back the borrowed bytes that are no longer needed, and returns the rest.
    pub(crate) fn repay_unused(&mut self, bounds: BacklogBounds) -> usize {
        self.borrowed_bytes = self.borrowed_bytes.min(self.bytes.saturating_sub(bounds.bytes_max));
        self.borrowed_bytes
    }

    /// Gives back all borrowed bytes. Returns how many messages of QoS 0 were dropped for that.
    pub(crate) fn repay_all(&mut self, bounds: BacklogBounds) -> u64 {
        let (had_borrowed, mut dropped) = (std::mem::take(&mut self.borrowed_bytes) > 0, 0);
        while had_borrowed
            && self.bytes > bounds.bytes_max
            && let Some((_, oldest)) = self.at_most_once.pop_front()
        {
            self.bytes -= oldest.bytes();
            dropped += 1;
        }
        dropped
    }

    /// Adds a message. Returns how many older messages of QoS 0 were dropped to stay within `bounds`, and the message itself if there
    /// is no room for it. Beyond the stretched bounds, a message above QoS 0 is subtracted from `reserve_bytes`.
    pub(crate) fn push(
        &mut self,
        waiting: Waiting,
        bounds: BacklogBounds,
        reserve_bytes: &mut usize,
    ) -> (u64, Option<Waiting>) {
        let bytes = waiting.bytes();
        // If there is no room for a leased message, its shard gives it to another member.
        let must_fit = waiting.qos == QoS::AtMostOnce || waiting.lease.is_some();
        let borrowed_bytes = if waiting.lease.is_some() { 0 } else { self.borrowed_bytes };
        let room = BacklogBounds { bytes_max: bounds.bytes_max.saturating_add(borrowed_bytes), ..bounds };
        if must_fit && bytes > room.bytes_max {
            return (0, Some(waiting));
        }
        let mut dropped = 0;
        while !room.hold(self.len() + 1, self.bytes + bytes) {
            let Some((_, oldest)) = self.at_most_once.pop_front() else {
                let reserved = if bounds.stretched().hold(self.len() + 1, self.bytes + bytes) { 0 } else { bytes };
                if must_fit || reserved > *reserve_bytes {
                    return (dropped, Some(waiting));
                }
                *reserve_bytes -= reserved;
                break;
            };
            self.bytes -= oldest.bytes();
            dropped += 1;
        }
        if bytes > bounds.bytes_max {
            self.oversize_bytes = bytes;
        } else if self.bytes < self.oversize_bytes {
            self.oversize_bytes = 0;
        }
        self.bytes += bytes;
        if let Some(pacing) = self.pacing.as_mut().filter(|_| waiting.qos > QoS::AtMostOnce) {
            pacing.add(&waiting);
        }
        match waiting.qos {
            QoS::AtMostOnce => self.at_most_once.push_back((self.left + self.acknowledged.len(), waiting)),
            QoS::AtLeastOnce | QoS::ExactlyOnce => self.acknowledged.push_back(waiting),
        }
        (dropped, None)
    }

    /// Decides whether the publisher of a message above QoS 0, or of a placeholder, waits for the client; if so, keeps `held` for that
    /// time. Called before the message is added. With `may_grow`, publishers with a small share do not wait however many they are.
    pub(crate) fn charge(
        &mut self,
        message: &Message,
        bounds: BacklogBounds,
        may_grow: bool,
        held: impl FnOnce() -> Rc<Held>,
    ) {
        let pacing = self.pacing.get_or_insert_with(|| Box::new(Pacing::of(self.acknowledged.iter())));
        pacing.charge(message, bounds, may_grow, held);
    }

    /// Size of a publisher's waiting messages above QoS 0; 0 before the first [`Backlog::charge`].
    pub(crate) fn share_bytes(&self, publisher: &str) -> usize {
        self.pacing.as_ref().map_or(0, |pacing| pacing.share_bytes(publisher))
    }

    /// The messages and placeholders whose acknowledgements wait for the client, oldest first.
    pub(crate) fn delayed(&self) -> impl Iterator<Item = &Message> {
        self.pacing.iter().flat_map(|pacing| pacing.delayed())
    }

    /// Lets the publishers of some of these have their acknowledgements.
    pub(crate) fn release_publishers_of(&mut self, is_released: impl Fn(&Message) -> bool) {
        if let Some(pacing) = &mut self.pacing {
            pacing.release(is_released);
        }
    }

    /// Lets the publishers of all that waits have their acknowledgements.
    pub(crate) fn release_publishers(&mut self) {
        if let Some(pacing) = &mut self.pacing {
            pacing.release_all();
        }
    }

    /// Removes and returns the messages that other members of their shared subscriptions can get.
    pub(crate) fn take_shared(&mut self) -> Vec<(Message, Option<MessageLease>)> {
        let (shared, rest) = std::mem::take(&mut self.acknowledged)
            .into_iter()
            .partition::<VecDeque<_>, _>(|Waiting { message, .. }| message.recipient.is_some());
        self.acknowledged = rest;
        self.pacing = None;
        self.bytes -= shared.iter().map(Waiting::bytes).sum::<usize>();
        shared.into_iter().map(|waiting| (waiting.message, waiting.lease)).collect()
    }

    /// Whether [`Backlog::pop`] returns a message.
    pub(crate) fn has_next(&self, window_has_room: bool) -> bool {
        !self.at_most_once.is_empty() || (window_has_room && !self.acknowledged.is_empty())
    }

    /// Removes and returns the next message; one above QoS 0 only if the window has room.
    pub(crate) fn pop(&mut self, window_has_room: bool) -> Option<Waiting> {
        let is_first = self.at_most_once.front().is_none_or(|(before, _)| *before > self.left);
        let next = match self.acknowledged.pop_front_if(|_| window_has_room && is_first) {
            Some(next) => next,
            None => self.at_most_once.pop_front()?.1,
        };
        self.lag.take();
        self.left += usize::from(next.qos > QoS::AtMostOnce);
        self.bytes -= next.bytes();
        if let Some(pacing) = self.pacing.as_mut().filter(|_| next.qos > QoS::AtMostOnce) {
            pacing.take(&next);
            if self.acknowledged.is_empty() {
                self.pacing = None;
            }
        }
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting(payload: &str, qos: QoS) -> Waiting {
        Waiting {
            message: Message::new(MessageFields {
                topic: "t".into(),
                payload: payload.to_owned().into(),
                qos,
                ..Default::default()
            }),
            qos,
            retain: false,
            identifiers: Identifiers::new(),
            lease: None,
        }
    }

    fn drain(backlog: &mut Backlog) -> Vec<String> {
        std::iter::from_fn(|| backlog.pop(true))
            .map(|waiting| String::from_utf8_lossy(&waiting.message.payload).into_owned())
            .collect()
    }

    #[test]
    fn at_the_bound_qos_0_drops_its_oldest_and_qos_1_goes_on_to_the_stretched_bound() {
        let bounds = BacklogBounds { items_max: 3, bytes_max: usize::MAX };
        let mut backlog = Backlog::default();
        assert_eq!(backlog.push(waiting("a", QoS::AtMostOnce), bounds, &mut 0).0, 0);
        assert_eq!(backlog.push(waiting("b", QoS::AtMostOnce), bounds, &mut 0).0, 0);
        assert_eq!(backlog.push(waiting("1", QoS::AtLeastOnce), bounds, &mut 0).0, 0);
        assert_eq!(backlog.push(waiting("c", QoS::AtMostOnce), bounds, &mut 0).0, 1, "a");
        assert_eq!(backlog.push(waiting("2", QoS::AtLeastOnce), bounds, &mut 0).0, 1, "b");
        assert_eq!(backlog.push(waiting("3", QoS::AtLeastOnce), bounds, &mut 0).0, 1, "c");
        assert_eq!(
            backlog.push(waiting("d", QoS::AtMostOnce), bounds, &mut 0).1.map(|refused| refused.qos),
            Some(QoS::AtMostOnce)
        );
        for number in 4..=3 * BacklogBounds::STRETCH {
            assert_eq!(backlog.push(waiting(&number.to_string(), QoS::ExactlyOnce), bounds, &mut 0).0, 0);
        }
        let (dropped, refused) = backlog.push(waiting("too many", QoS::AtLeastOnce), bounds, &mut 0);
        assert_eq!((dropped, refused.is_some()), (0, true));
        let numbers = (1..=3 * BacklogBounds::STRETCH).map(|number| number.to_string());
        assert_eq!(drain(&mut backlog), numbers.collect::<Vec<_>>());
        assert_eq!(backlog.bytes, 0);
    }

    #[test]
    fn what_is_held_is_let_go_when_the_last_copy_has_left_whichever_way() {
        let (bounds, taken) = (BacklogBounds { items_max: 9, bytes_max: 9_999 }, TakenList::default());
        let waits = AwaitsTaking::Worker { connection: mqtt_model::identity::ConnectionId::default(), token: 7 };
        let held = Held::new(waits, taken.clone());
        let copy = waiting("1", QoS::AtLeastOnce);
        let (mut one, mut other) = (Backlog::default(), Backlog::default());
        for backlog in [&mut one, &mut other] {
            (0..3).for_each(|_| drop(backlog.push(copy.clone(), bounds, &mut 0)));
            backlog.charge(&copy.message, bounds, false, || held.clone());
            backlog.push(copy.clone(), bounds, &mut 0);
        }
        drop(held);
        drain(&mut one);
        assert!(taken.borrow().is_empty());
        drop(other);
        assert_eq!(*taken.borrow(), [waits]);
    }

    #[test]
    fn the_bound_in_bytes_holds_for_many_and_for_one() {
        let one = waiting("0123456789", QoS::AtMostOnce).bytes();
        let bounds = BacklogBounds { items_max: usize::MAX, bytes_max: 2 * one };
        let mut backlog = Backlog::default();
        for payload in ["0123456789", "1123456789", "2123456789"] {
            backlog.push(waiting(payload, QoS::AtMostOnce), bounds, &mut 0);
            assert!(backlog.bytes <= bounds.bytes_max);
        }
        assert_eq!(drain(&mut backlog), ["1123456789", "2123456789"]);
        let large = "x".repeat(2 * one);
        backlog.push(waiting("kept", QoS::AtMostOnce), bounds, &mut 0);
        assert!(backlog.push(waiting(&large, QoS::AtMostOnce), bounds, &mut 0).1.is_some());
        assert_eq!(drain(&mut backlog), ["kept"]);
    }

    #[test]
    fn k5_messages_leave_in_order_whatever_their_qos() {
        let bounds = BacklogBounds { items_max: 9, bytes_max: 9_999 };
        let mut backlog = Backlog::default();
        for _ in 0..2 {
            for (payload, qos) in [("a", 0), ("b", 1), ("c", 2), ("d", 0), ("e", 0), ("f", 1)] {
                backlog.push(waiting(payload, QoS::from_bits(qos).unwrap()), bounds, &mut 0);
            }
            assert_eq!(drain(&mut backlog).concat(), "abcdef");
        }
    }

    #[test]
    fn qos_0_does_not_wait_for_acknowledgements() {
        let bounds = BacklogBounds { items_max: 9, bytes_max: 9_999 };
        let mut backlog = Backlog::default();
        backlog.push(waiting("1", QoS::AtLeastOnce), bounds, &mut 0);
        assert_eq!((backlog.len(), backlog.acknowledged()), (1, 1));
        backlog.push(waiting("a", QoS::AtMostOnce), bounds, &mut 0);
        let next = backlog.pop(false).map(|waiting| waiting.qos);
        assert_eq!(next, Some(QoS::AtMostOnce));
        assert!(backlog.pop(false).is_none());
    }

    #[test]
    fn beyond_the_stretched_bound_messages_take_from_the_reserve_while_it_lasts() {
        let one = waiting("1", QoS::AtLeastOnce).bytes();
        let by_items = BacklogBounds { items_max: 1, bytes_max: usize::MAX };
        for bounds in [by_items, BacklogBounds { items_max: usize::MAX, bytes_max: one }] {
            let (mut backlog, mut reserve_bytes) = (Backlog::default(), 5 * one + 1);
            while backlog.push(waiting("1", QoS::AtLeastOnce), bounds, &mut reserve_bytes).1.is_none() {}
            assert_eq!((backlog.len(), reserve_bytes), (BacklogBounds::STRETCH + 5, 1));
            assert_eq!(backlog.reserved_bytes(bounds), 5 * one);
            backlog.pop(true);
            assert_eq!(backlog.reserved_bytes(bounds), 4 * one);
        }
    }
}
