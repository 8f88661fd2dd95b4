//! Message leases: messages leased to members of shared subscriptions whose sessions end with their connections.
//!
//! Such a member is connected to a node and has no queue. If other members of its subscription are persistent, an
//! acknowledged message for it must survive the failure of its node (K1). So the shard stores the message as a *message lease*
//! until the node reports the result or its incarnation ends. The lease goes to the node through its own outbox
//! ([`Destination::LeaseHolder`]), and so arrives once, even if the leader changes. If the member does not deliver the
//! message, it goes to the *fallback*, a persistent member with a session in this shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::flow::{Amount, FairShare};
use mqtt_model::identity::NodeIncarnation;
use mqtt_model::message::{EncodedMessage, Message};
use serde::{Deserialize, Serialize};

use crate::command::{Destination, Effect, Outcome, Refusal};
use crate::legacy::Capabilities;
use crate::limits;
use crate::outbox::{OnBehalfOf, OutboxEntry, Requester};
use crate::queue::stored::Stored;
use crate::refusals::{Flow, Target};
use crate::space::Assurance;
use crate::state_machine::Shard;

/// All message leases of a shard.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct MessageLeases {
    /// By incarnation of the holder's node, and number in the outbox.
    leased: BTreeMap<(NodeIncarnation, u64), MessageLease>,
    /// The leases of each member.
    holders: FairShare<Arc<str>>,
}

#[derive(Debug, PartialEq)]
struct MessageLease {
    /// The message, which names the holder.
    message: Stored,
    holder: Arc<str>,
    fallback: Option<Arc<str>>,
}

/// Whether a member has more than half of the leases that redistribution may give it. When it falls below that again, the leader
/// searches for more messages.
fn is_much(held: Amount) -> bool {
    held.items > limits::MEMBER_REDISTRIBUTED_ITEMS_MAX / 2 || held.bytes > limits::MEMBER_REDISTRIBUTED_BYTES_MAX / 2
}

/// A lease in a snapshot; `message` is an index into the snapshot's messages.
#[derive(Serialize, Deserialize)]
pub(crate) struct LeaseRecord {
    node: NodeIncarnation,
    number: u64,
    pub message: usize,
    holder: Arc<str>,
    fallback: Option<Arc<str>>,
}

impl MessageLeases {
    pub(crate) fn bytes(&self) -> usize {
        self.holders.total().bytes
    }

    /// Whether this member may get one more lease, within these limits.
    fn may_have(&self, holder: &str, items_max: usize, bytes_max: usize) -> bool {
        let held = self.holders.of(holder);
        self.bytes() < limits::SHARD_LEASES_BYTES_MAX && held.items < items_max && held.bytes < bytes_max
    }

    fn put(&mut self, node: NodeIncarnation, number: u64, mut lease: MessageLease) {
        if let Some((known, _)) = self.holders.by_key().get_key_value(&lease.holder) {
            lease.holder = known.clone();
        }
        self.holders.add(lease.holder.clone(), Amount::item(lease.message.size()));
        self.leased.insert((node, number), lease);
    }

    /// Ends a lease. Also tells whether its holder can take redistributed messages again.
    fn take(&mut self, node: NodeIncarnation, number: u64) -> Option<(MessageLease, bool)> {
        let lease = self.leased.remove(&(node, number))?;
        let had_much = is_much(self.holders.of(&lease.holder));
        self.holders.subtract(&lease.holder, Amount::item(lease.message.size()));
        let eased = had_much && !is_much(self.holders.of(&lease.holder));
        Some((lease, eased))
    }

    /// The incarnations of a node up to this one have ended: removes and returns their leases, in the order granted.
    fn forget(&mut self, gone: NodeIncarnation) -> Vec<MessageLease> {
        let (first, last) = (NodeIncarnation { incarnation: Default::default(), ..gone }, (gone, u64::MAX));
        let over: Vec<(NodeIncarnation, u64)> = self.leased.range((first, 0)..=last).map(|(key, _)| *key).collect();
        over.into_iter().filter_map(|(node, number)| Some(self.take(node, number)?.0)).collect()
    }

    /// The leases for a snapshot; `place` returns the index of a message.
    pub(crate) fn records(&self, mut place: impl FnMut(&Stored) -> usize) -> Vec<LeaseRecord> {
        let record = |((node, number), lease): (&(NodeIncarnation, u64), &MessageLease)| LeaseRecord {
            node: *node,
            number: *number,
            message: place(&lease.message),
            holder: lease.holder.clone(),
            fallback: lease.fallback.clone(),
        };
        self.leased.iter().map(record).collect()
    }

    /// Restores the leases of a snapshot; `None` if a message is missing.
    pub(crate) fn restored(records: Vec<LeaseRecord>, messages: &[Stored]) -> Option<MessageLeases> {
        let mut leases = MessageLeases::default();
        for LeaseRecord { node, number, message, holder, fallback } in records {
            leases.put(node, number, MessageLease { message: messages.get(message)?.clone(), holder, fallback });
        }
        Some(leases)
    }
}

impl Shard {
    /// Leases the message of a publisher. From cluster version 9 on, the fallback needs room for it like any member.
    pub(crate) fn lease_published(
        &mut self,
        requester: Requester,
        node: NodeIncarnation,
        message: Message,
        fallback: Arc<str>,
    ) -> Outcome {
        let is_lossless = self.step.version.has_lossless_space();
        let target = Target::Queues(message.recipient.as_deref());
        let sent = (&*message.publisher, &*message.topic, message.qos);
        if is_lossless && self.refusals.precede(self.step.version, requester.0, sent, target) {
            return Outcome::Refused(Refusal::Quota);
        }
        let has_room = self.has_room_for(message.size());
        let has_space = || has_room && self.has_room_for_lease(Some(&fallback), message.size());
        if is_lossless && !(has_space() && self.may_lease(node, &message)) {
            let encoded = EncodedMessage::from(message.clone().with_recipient(fallback.clone()));
            let outcome = self.store_for(&fallback, &encoded, &encoded.view(), Assurance::None);
            self.refusals.note_outcome(requester, &outcome, &self.step, || Flow::of_copy(&message));
            return outcome;
        }
        if has_room { self.lease_out(node, message, Some(fallback)) } else { Outcome::Refused(Refusal::Quota) }
    }

    /// Leases a message to the member that it names, which is connected to `node`. If the member has too many leases or
    /// its node's incarnation has ended, the fallback gets the message at once; without a fallback, another member is
    /// found.
    pub(crate) fn lease_out(&mut self, node: NodeIncarnation, message: Message, fallback: Option<Arc<str>>) -> Outcome {
        if !self.may_lease(node, &message) {
            return self.return_to_fallback(message, fallback);
        }
        let holder = message.recipient.clone().unwrap_or_default();
        let (to, message) = (Destination::LeaseHolder(node), self.step.store(&message));
        let entry = OutboxEntry { message: message.clone().into(), behalf: OnBehalfOf::Nobody };
        let number = self.traffic.put(to, entry, self.recoveries());
        self.leases.put(node, number, MessageLease { message, holder, fallback });
        self.step.effects.push(Effect::Relayable(to));
        Outcome::Stored(1)
    }

    /// An incarnation reports the end of leases: the first were delivered, the others go to other members.
    pub(crate) fn end_leases(&mut self, node: NodeIncarnation, done: &[u64], returned: &[u64]) {
        let mut eased = false;
        for number in done {
            eased |= self.leases.take(node, *number).is_some_and(|(_, eased)| eased);
        }
        if eased {
            self.step.effects.push(Effect::Unassigned);
        }
        let returned = returned.iter().filter_map(|number| Some(self.leases.take(node, *number)?.0)).collect();
        self.reassign(returned);
    }

    /// The incarnations of a node up to this one have ended: their leased messages go to other members.
    pub(crate) fn end_leases_of(&mut self, gone: NodeIncarnation) {
        self.message_queues.forget_node(gone);
        let returned = self.leases.forget(gone);
        if faults::has(Bug::ForgetLeases) {
            return;
        }
        self.reassign(returned);
    }

    fn reassign(&mut self, returned: Vec<MessageLease>) {
        for MessageLease { message, fallback, .. } in returned {
            let message = message.message();
            if let Outcome::Refused(_) = self.return_to_fallback(message.clone(), fallback) {
                // The fallback's queue is full.
                self.unassigned.put(message);
            }
            // Another member may be connected while the fallback is not.
            self.step.effects.push(Effect::Unassigned);
        }
    }

    fn return_to_fallback(&mut self, message: Message, fallback: Option<Arc<str>>) -> Outcome {
        match fallback {
            Some(fallback) => self.dispatch(message.with_recipient(fallback)),
            None => {
                self.unassigned.put(message);
                self.step.effects.push(Effect::Unassigned);
                Outcome::Stored(1)
            }
        }
    }

    fn may_lease(&self, node: NodeIncarnation, message: &Message) -> bool {
        let (items_max, bytes_max) = (limits::MEMBER_LEASES_ITEMS_MAX, limits::MEMBER_LEASES_BYTES_MAX);
        let holder = message.recipient.as_deref().unwrap_or_default();
        self.has_room_to_lease(node) && self.leases.may_have(holder, items_max, bytes_max)
    }

    fn has_room_to_lease(&self, node: NodeIncarnation) -> bool {
        self.may_act(node) && self.traffic.bytes() < limits::SHARD_OUTBOX_BYTES_MAX
    }
}

/// Queries of the shard's leader.
impl Shard {
    /// Whether a member connected to `node` may get a lease for one more redistributed message.
    pub fn may_redistribute(&self, node: NodeIncarnation, holder: &str) -> bool {
        let (items_max, bytes_max) = (limits::MEMBER_REDISTRIBUTED_ITEMS_MAX, limits::MEMBER_REDISTRIBUTED_BYTES_MAX);
        self.has_room_to_lease(node) && self.leases.may_have(holder, items_max, bytes_max)
    }
}
