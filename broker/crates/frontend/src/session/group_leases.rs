//! The messages that partitions of message queues have leased to a client, beside the session's own messages.
//!
//! Both kinds share the packet ids and the Receive Maximum. The ids of the session's own follow from their numbers and cannot be chosen,
//! so a lease takes one that is far from those. If an own message needs it all the same, or leases have used up the Receive Maximum, that
//! message waits: in the backlog of an ephemeral session, and here if it comes from a persistent queue. While both kinds wait they take
//! turns, so that neither starves.

use std::collections::{HashSet, VecDeque};

use mqtt_model::identity::ShardId;
use mqtt_model::message::{Message, QoS, SubscriptionOptions};
use mqtt_shard::Delivery;

use super::Session;
use crate::limits::{LEASE_IDS, LEASE_IDS_DISTANCE};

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
    sent: VecDeque<(u16, GroupLease)>,
    packet_ids: HashSet<u16>,
    /// Position of the next packet id among the [`LEASE_IDS`].
    position: u64,
    /// The oldest lease at the last check, and the tick at which it was first found to be that.
    oldest: Option<(GroupLease, u32)>,
    /// No lease was sent since the last of the session's own messages.
    has_turn: bool,
    /// The client has acknowledged a lease.
    has_acknowledged: bool,
    /// Messages of the persistent queue that wait because of leases, in order.
    displaced: VecDeque<Delivery>,
}

impl GroupLeases {
    /// Whether the session may send one of its own messages with this packet id, if it has `in_flight` of them.
    pub(super) fn allows(&self, packet_id: u16, in_flight: u32, receive_maximum: u16) -> bool {
        let (in_flight, receive_maximum) = (in_flight as usize, usize::from(receive_maximum));
        let is_full = !self.sent.is_empty() && in_flight + self.sent.len() >= receive_maximum;
        let must_yield = self.has_turn && !self.waiting.is_empty() && in_flight >= receive_maximum / 2;
        !(is_full || must_yield || self.holds(packet_id))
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
    /// Whether the connection has ever had a lease.
    #[inline]
    pub(crate) fn has_had_leases(&self) -> bool {
        self.extras.group_leases.is_some()
    }

    /// Adds a lease behind the others.
    pub(crate) fn add_lease(&mut self, waiting: WaitingLease) {
        // A client may acknowledge a lease of its last connection on this one.
        let position = self.params.epoch.wrapping_mul(EPOCH_STRIDE) % LEASE_IDS;
        let new = || Box::new(GroupLeases { position, has_turn: true, ..GroupLeases::default() });
        self.extras.group_leases.get_or_insert_with(new).waiting.push_back(waiting);
    }

    /// Whether the next lease can be sent as soon as the connection's output has room.
    pub(crate) fn may_send_lease(&self) -> bool {
        let Some(next) = self.extras.group_leases.as_ref().and_then(|leases| leases.waiting.front()) else {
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

    /// The lease from [`Session::next_lease`] is sent. Returns its packet id above QoS 0.
    pub(crate) fn send_lease(&mut self, lease: GroupLease, qos: QoS) -> Option<u16> {
        let leases = self.extras.if_any()?.group_leases.as_mut()?;
        leases.has_turn = false;
        if qos == QoS::AtMostOnce {
            return None;
        }
        let first = self.window.sent_to() + 1 + LEASE_IDS_DISTANCE;
        // Fewer than `LEASE_IDS` messages are in flight, so one of these ids is free.
        let packet_id = loop {
            let packet_id = Delivery::packet_id(first + leases.position);
            leases.position = (leases.position + 1) % LEASE_IDS;
            if self.window.qos_of(packet_id).is_none() && leases.packet_ids.insert(packet_id) {
                break packet_id;
            }
        };
        leases.sent.push_back((packet_id, lease));
        Some(packet_id)
    }

    /// Handles PUBACK. `None` if no lease has this packet id.
    #[inline]
    pub(crate) fn acknowledge_lease(&mut self, packet_id: u16) -> Option<GroupLease> {
        let leases = self.group_leases()?;
        leases.packet_ids.take(&packet_id)?;
        leases.has_acknowledged = true;
        // Usually it is the first.
        let at = leases.sent.iter().position(|(sent_as, _)| *sent_as == packet_id)?;
        leases.sent.remove(at).map(|(_, lease)| lease)
    }

    /// Whether the client has acknowledged a lease on this connection.
    pub(crate) fn has_acknowledged_a_lease(&self) -> bool {
        self.extras.group_leases.as_ref().is_some_and(|leases| leases.has_acknowledged)
    }

    /// Removes and returns the oldest lease that was sent.
    pub(crate) fn take_oldest_sent_lease(&mut self) -> Option<GroupLease> {
        let leases = self.group_leases()?;
        let (packet_id, lease) = leases.sent.pop_front()?;
        leases.packet_ids.remove(&packet_id);
        Some(lease)
    }

    /// The oldest lease, sent or not, and the tick of the first call that has returned it.
    pub(crate) fn oldest_lease(&mut self, now: u32) -> Option<(GroupLease, u32)> {
        let leases = self.group_leases()?;
        let sent = leases.sent.front().map(|(_, lease)| *lease);
        let oldest = sent.or(leases.waiting.front().map(|waiting| waiting.lease));
        if leases.oldest.map(|(lease, _)| lease) != oldest {
            leases.oldest = oldest.map(|lease| (lease, now));
        }
        leases.oldest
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
    /// leases, and a later call returns them.
    pub(crate) fn admit_deliveries(&mut self, mut deliveries: Vec<Delivery>) -> Vec<Delivery> {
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

    /// Whether a message of the persistent queue has waited for leases and can be sent now.
    pub(crate) fn may_send_displaced(&self) -> bool {
        let Some(leases) = &self.extras.group_leases else { return false };
        leases.displaced.front().is_some_and(|next| {
            leases.allows(Delivery::packet_id(next.seq), self.window.in_flight(), self.params.receive_maximum)
        })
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
