//! The messages that partitions of message queues have leased to a client, beside the session's own messages.
//!
//! Both kinds share the packet ids and the Receive Maximum. The ids of the session's own follow from their numbers and cannot be chosen,
//! so a lease takes one that is far from those. If an own message needs it all the same, or leases have used up the Receive Maximum, that
//! message waits: in the backlog of an ephemeral session, and here if it comes from a persistent queue. While both kinds wait they take
//! turns, so that neither starves.
//!
//! The messages of a persistent queue also wait here for an edge, whose window is narrower than the one that its shard was told.

mod handover;
mod pace;

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;
use mqtt_model::identity::ShardId;
use mqtt_model::message::{Message, QoS, SubscriptionOptions};
use mqtt_shard::Delivery;
use mqtt_shard::limits::GROUP_CREDIT_FIRST;
use mqtt_shard::message_queue::LeaseKind;

use self::handover::Handover;
pub(crate) use self::handover::HandoverQuestion;
use self::pace::{Departure, Pace};
use super::Session;
use crate::limits::{LEASE_IDS, LEASE_IDS_DISTANCE, TICK_MS};

/// [`LEASE_IDS`] divided by the golden ratio, which keeps the first ids of nearby epochs far apart.
const EPOCH_STRIDE: u64 = 20_251;

/// The lease of a message to a member of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupLease {
    /// The number of the membership.
    pub member: u64,
    /// The shard of the partition.
    pub shard: ShardId,
    /// The shard's number of the lease.
    pub number: u64,
    /// For how long it may be the oldest of its connection.
    pub ack_timeout_seconds: u32,
    pub kind: LeaseKind,
}

/// The result of a check of a connection's oldest lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseCheck {
    InTime,
    /// The client has stalled with a full window, behind which leases of this member wait.
    Stalled(u64),
    /// The client may be waiting for a full batch, so its window is wide now.
    Widened,
    /// It has missed this timeout, in seconds.
    Overdue(u32),
}

/// A lease whose message was not sent yet.
#[derive(Debug)]
pub(crate) struct WaitingLease {
    pub lease: GroupLease,
    pub message: Message,
    /// Those of the member's subscription.
    pub options: SubscriptionOptions,
}

/// The leases of a connection. The shards bound their number.
#[derive(Debug, Default)]
pub(super) struct GroupLeases {
    /// In the order of their arrival.
    waiting: VecDeque<WaitingLease>,
    /// Those that wait for PUBACK, with their packet ids. They are older than the waiting ones.
    sent: VecDeque<(u16, GroupLease, Departure)>,
    packet_ids: HashSet<u16>,
    /// Position of the next packet id among the [`LEASE_IDS`].
    position: u64,
    /// The oldest lease at the last check, and the tick at which it was first found to be that.
    oldest: Option<(GroupLease, u32)>,
    /// No lease was sent since the last of the session's own messages.
    has_turn: bool,
    /// A member has been suspended, and waits for the next acknowledgement.
    has_suspended: bool,
    pace: Pace,
    handover: Handover,
    /// Messages of the persistent queue that wait because of leases or the window of an edge, in order.
    displaced: VecDeque<Delivery>,
}

impl GroupLease {
    fn timeout_ms(self) -> u64 {
        u64::from(self.ack_timeout_seconds) * 1000
    }
}

impl GroupLeases {
    /// Whether the session may send one of its own messages with this packet id, if it has `in_flight` of them.
    pub(super) fn allows(&self, packet_id: u16, in_flight: u32, receive_maximum: u16) -> bool {
        let has_next = self.next(in_flight).is_some();
        let (in_flight, receive_maximum) = (in_flight as usize, usize::from(receive_maximum));
        let is_full = !self.sent.is_empty() && in_flight + self.sent.len() >= receive_maximum;
        let must_yield = self.has_turn && has_next && in_flight >= receive_maximum / 2;
        !(is_full || must_yield || self.holds(packet_id))
    }

    /// The first waiting lease, if pace and handover let it go while the session has `in_flight` messages of its own.
    fn next(&self, in_flight: u32) -> Option<&WaitingLease> {
        let next = self.waiting.front().filter(|_| !self.handover.holds_leases(in_flight))?;
        let is_paced = next.lease.kind != LeaseKind::Fixed && next.options.qos > QoS::AtMostOnce;
        (!is_paced || self.sent.len() < self.pace.window() as usize).then_some(next)
    }

    pub(super) fn holds(&self, packet_id: u16) -> bool {
        self.packet_ids.contains(&packet_id)
    }

    pub(super) fn in_flight(&self) -> usize {
        self.sent.len()
    }

    /// The highest queue number among the displaced messages; 0 for none.
    pub(super) fn displaced_to(&self) -> u64 {
        self.displaced.back().map_or(0, |delivery| delivery.seq)
    }
}

impl Session {
    /// Whether the connection has ever had a lease, a handover or displaced messages.
    #[inline]
    pub(crate) fn has_had_leases(&self) -> bool {
        self.extras.group_leases.is_some()
    }

    /// Adds a lease behind the others.
    pub(crate) fn add_lease(&mut self, waiting: WaitingLease) {
        let leases = self.ensure_group_leases();
        // The messages of a group with a `prefetch` would fill a narrow window.
        if waiting.lease.kind == LeaseKind::Fixed {
            leases.pace.widen();
        }
        leases.waiting.push_back(waiting);
    }

    /// Has the client acknowledge its first paced lease before it gets a second.
    pub(crate) fn begin_with_one_lease(&mut self) {
        self.ensure_group_leases().pace.begins_with_one = true;
    }

    fn ensure_group_leases(&mut self) -> &mut GroupLeases {
        // A client may acknowledge a lease of its last connection on this one.
        let position = self.params.epoch.wrapping_mul(EPOCH_STRIDE) % LEASE_IDS;
        let new = || Box::new(GroupLeases { position, has_turn: true, ..GroupLeases::default() });
        self.extras.group_leases.get_or_insert_with(new)
    }

    /// Whether the next lease can be sent as soon as the connection's output has room.
    pub(crate) fn may_send_lease(&self) -> bool {
        let Some(next) = self.extras.group_leases.as_ref().and_then(|leases| leases.next(self.window.in_flight()))
        else {
            return false;
        };
        let in_flight_max = u64::from(self.params.receive_maximum).min(LEASE_IDS);
        !self.is_held() && (next.options.qos == QoS::AtMostOnce || (self.in_flight() as u64) < in_flight_max)
    }

    /// Whether leases are sent before the session's own messages.
    pub(crate) fn leases_have_turn(&self) -> bool {
        self.extras.group_leases.as_ref().is_some_and(|leases| leases.has_turn)
    }

    /// Removes and returns the next lease, if it can be sent now.
    pub(crate) fn next_lease(&mut self) -> Option<WaitingLease> {
        if self.may_send_lease() { self.group_leases()?.waiting.pop_front() } else { None }
    }

    /// The lease from [`Session::next_lease`] is sent. Returns its packet id.
    pub(crate) fn send_lease(&mut self, lease: GroupLease, now: u32) -> Option<u16> {
        let leases = self.extras.if_any()?.group_leases.as_mut()?;
        leases.has_turn = false;
        let first = self.window.sent_to() + 1 + LEASE_IDS_DISTANCE;
        // Fewer than `LEASE_IDS` messages are in flight, so one of these ids is free.
        let packet_id = loop {
            let packet_id = Delivery::packet_id(first + leases.position);
            leases.position = (leases.position + 1) % LEASE_IDS;
            if self.window.qos_of(packet_id).is_none() && leases.packet_ids.insert(packet_id) {
                break packet_id;
            }
        };
        leases.sent.push_back((packet_id, lease, leases.pace.departure(now)));
        Some(packet_id)
    }

    /// Handles PUBACK. `None` if no lease has this packet id.
    #[inline]
    pub(crate) fn acknowledge_lease(&mut self, packet_id: u16, now: u32) -> Option<GroupLease> {
        let leases = self.group_leases()?;
        leases.packet_ids.take(&packet_id)?;
        // Usually it is the first.
        let at = leases.sent.iter().position(|(sent_as, ..)| *sent_as == packet_id)?;
        let (_, lease, departure) = leases.sent.remove(at)?;
        leases.pace.acknowledge(departure, now, lease.timeout_ms());
        // Only a client that works concurrently acknowledges out of order.
        if at > 0 {
            leases.pace.widen();
        }
        Some(lease)
    }

    /// How many leases of groups without `prefetch` the client may have in flight.
    pub(crate) fn lease_window(&self) -> u32 {
        let window = self.extras.group_leases.as_ref().map_or(0, |leases| leases.pace.window());
        window.min(self.params.receive_maximum.into())
    }

    /// Whether the client has acknowledged a lease on this connection.
    pub(crate) fn has_acknowledged_a_lease(&self) -> bool {
        self.extras.group_leases.as_ref().is_some_and(|leases| leases.pace.has_acknowledged())
    }

    /// Removes and returns the oldest lease that was sent.
    pub(crate) fn take_oldest_sent_lease(&mut self) -> Option<GroupLease> {
        let leases = self.group_leases()?;
        let (packet_id, lease, _) = leases.sent.pop_front()?;
        leases.packet_ids.remove(&packet_id);
        Some(lease)
    }

    /// Checks the oldest lease, sent or not, whose time runs from the first check that finds it. `None` if there is none.
    pub(crate) fn check_oldest_lease(&mut self, now: u32) -> Option<LeaseCheck> {
        let window = self.lease_window() as usize;
        let leases = self.group_leases()?;
        let sent = leases.sent.front().map(|(_, lease, _)| *lease);
        let oldest = sent.or(leases.waiting.front().map(|waiting| waiting.lease));
        if leases.oldest.map(|(lease, _)| lease) != oldest || (sent.is_none() && leases.handover.is_uncounted()) {
            leases.oldest = oldest.map(|lease| (lease, now));
        }
        let (lease, since) = leases.oldest?;
        let (waited_ms, timeout_ms) = (u64::from(now - since) * TICK_MS, lease.timeout_ms());
        // Until late, a client that waits for a batch cannot be told from one with a slow job, which more messages would harm.
        if waited_ms >= timeout_ms / 4 * 3 && sent.is_some() && !leases.pace.has_acknowledged() && leases.pace.widen() {
            // The rest of the timeout may have been too short for the batch before.
            let is_retry = leases.sent.iter().any(|(_, lease, _)| lease.kind == LeaseKind::PacedRetry);
            if is_retry && (leases.has_suspended || leases.sent.len() >= GROUP_CREDIT_FIRST.into()) {
                leases.oldest = Some((lease, now));
            }
            return Some(LeaseCheck::Widened);
        }
        if waited_ms > timeout_ms + leases.pace.grace_ms(leases.sent.len(), timeout_ms) {
            return Some(LeaseCheck::Overdue(lease.ack_timeout_seconds));
        }
        let has_stalled = leases.sent.len() >= window && leases.pace.has_stalled(since, now);
        let next = leases.waiting.front().filter(|next| has_stalled && next.lease.kind != LeaseKind::Fixed);
        Some(next.map_or(LeaseCheck::InTime, |next| LeaseCheck::Stalled(next.lease.member)))
    }

    /// Forgets the leases of a member that were not sent. The others pass to its successor, and are returned.
    pub(crate) fn suspend_member(&mut self, member: u64, successor: u64) -> Vec<GroupLease> {
        self.drop_waiting_leases(member);
        let GroupLeases { sent, oldest, has_suspended, .. } = self.ensure_group_leases();
        *has_suspended = true;
        let leases = sent.iter_mut().map(|(_, lease, _)| lease).chain(oldest.as_mut().map(|(lease, _)| lease));
        leases.filter(|lease| lease.member == member).for_each(|lease| lease.member = successor);
        sent.iter().map(|(_, lease, _)| *lease).filter(|lease| lease.member == successor).collect()
    }

    /// Whether a member has been suspended since the last call.
    pub(crate) fn take_suspension(&mut self) -> bool {
        self.group_leases().is_some_and(|leases| std::mem::take(&mut leases.has_suspended))
    }

    /// The session may have messages of a shared subscription that are older than its next leases.
    pub(crate) fn begin_handover(&mut self, first: HandoverQuestion) {
        self.ensure_group_leases().handover.begin(first);
    }

    /// The question that is to be asked now. None is asked before a lease waits, as the messages before that may still be coming.
    pub(crate) fn ask_for_handover(&mut self, now: u32) -> Option<HandoverQuestion> {
        let in_flight = self.window.in_flight();
        self.group_leases().filter(|leases| !leases.waiting.is_empty())?.handover.ask(in_flight, now)
    }

    /// That question is answered; with a count if it has asked for one and has not failed.
    pub(crate) fn answer_handover(&mut self, count: Option<u32>) {
        if let Some(leases) = self.group_leases() {
            leases.handover.answer(count);
        }
    }

    /// An ephemeral session's answer to [`HandoverQuestion::Count`].
    pub(crate) fn count_older(&self) -> u32 {
        let has_shared = self.held_messages().any(|message| message.recipient.is_some());
        if has_shared { self.window.in_flight() + self.backlog().len() as u32 } else { 0 }
    }

    /// The client has finished one of the session's own messages. A lease does not time out while it works through older ones.
    #[inline]
    pub(super) fn finish_own(&mut self) {
        if let Some(leases) = self.group_leases()
            && leases.handover.finish()
        {
            leases.oldest = None;
        }
    }

    /// Forgets the leases of a member that were not sent.
    pub(crate) fn drop_waiting_leases(&mut self, member: u64) {
        if let Some(leases) = self.group_leases() {
            leases.waiting.retain(|waiting| waiting.lease.member != member);
        }
    }

    /// The messages of the leases that were not sent.
    pub(crate) fn leased_messages(&self) -> impl Iterator<Item = &Message> {
        self.extras.group_leases.iter().flat_map(|leases| &leases.waiting).map(|waiting| &waiting.message)
    }

    /// Takes the next messages of the persistent queue. Returns those to be sent now, which count as in flight; the others wait for
    /// leases or for the window of an edge, and a later call returns them.
    pub(crate) fn admit_deliveries(&mut self, mut deliveries: Vec<Delivery>) -> Vec<Delivery> {
        if self.extras.is_queue_stopped {
            return Vec::new();
        }
        if self.has_unannounced_window() && deliveries.iter().any(|delivery| delivery.qos == QoS::ExactlyOnce) {
            self.narrow_window();
            self.ensure_group_leases();
        }
        let Some(leases) = self.group_leases() else {
            deliveries.retain(|delivery| self.deliver(delivery).is_some());
            return deliveries;
        };
        for delivery in deliveries.drain(..) {
            if delivery.seq > leases.displaced_to() {
                leases.displaced.push_back(delivery);
            }
        }
        while self.may_send_displaced()
            && let Some(delivery) = self.group_leases().and_then(|leases| leases.displaced.pop_front())
        {
            if self.deliver(&delivery).is_some() {
                self.give_leases_turn();
                deliveries.push(delivery);
            }
        }
        deliveries
    }

    /// Whether a message of the persistent queue has waited and can be sent now.
    pub(crate) fn may_send_displaced(&self) -> bool {
        let Some(leases) = &self.extras.group_leases else { return false };
        leases.displaced.front().is_some_and(|next| {
            leases.allows(Delivery::packet_id(next.seq), self.window.in_flight(), self.params.receive_maximum)
                && (!self.has_unannounced_window() || self.window.has_room(self.params.receive_maximum))
        })
    }

    /// Forgets the messages of the persistent queue that wait. The shard still has them.
    pub(super) fn drop_displaced(&mut self) {
        if let Some(leases) = self.group_leases() {
            leases.displaced.clear();
        }
    }

    /// The encoded messages of the persistent queue that wait.
    pub(crate) fn displaced(&self) -> impl Iterator<Item = &Bytes> {
        self.extras.group_leases.iter().flat_map(|leases| &leases.displaced).map(|delivery| delivery.message.bytes())
    }

    /// One of the session's own messages is sent.
    #[inline]
    pub(super) fn give_leases_turn(&mut self) {
        if let Some(leases) = self.group_leases() {
            leases.has_turn = true;
        }
    }

    #[inline]
    fn group_leases(&mut self) -> Option<&mut GroupLeases> {
        self.extras.if_any()?.group_leases.as_deref_mut()
    }
}
