//! QoS 2 exchanges of persistent sessions, and the messages in transit from this shard to other shards and nodes.
//!
//! The publisher's shard records packet id and message in one command. From then on it alone delivers the message,
//! once, to each receiver: the message stays in an *outbox* for each destination, numbered from 1 without gaps, until
//! it has arrived. The destination remembers the last number that it accepted. If the client sends the PUBLISH again,
//! over any connection, the shard finds the packet id and does not deliver the message again, except to receivers that have refused it.

pub(crate) mod leases;
mod outgoing;
pub(crate) mod relay;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mqtt_model::identity::{ClientId, NodeIncarnation, ShardId};
use mqtt_model::message::{EncodedMessage, Message};
use mqtt_model::shared_subscription::Member;
use serde::{Deserialize, Serialize};

pub(crate) use self::outgoing::Outgoing;
use crate::command::{Destination, Fanout, Outcome, Refusal};
use crate::legacy::other_receivers::OtherReceiver;
use crate::message_queue::PartitionAddress;
use crate::recovery::before_first;
use crate::streams::Stream;

/// The source of messages for this shard: a shard, and whether the outbox holds messages to be retained.
pub(crate) type Source = (ShardId, bool);

/// The sender of a command that is answered later, and the command's number.
pub(crate) type Requester = (NodeIncarnation, u64);

/// The exchanges of a session, by packet id.
pub(crate) type OpenExchanges = BTreeMap<u16, Exchange>;

/// One exchange of a session, from PUBLISH to PUBREL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Exchange {
    /// Unique in the shard: a packet id may be used again while its last message is still in transit.
    pub number: u64,
    /// The commands to answer when the message has reached all receivers; `None` once it has.
    pub pending: Option<Pending>,
    /// Of the message; `None` if the exchange began before version 3. Snapshots hold it in a section of its own.
    #[serde(skip)]
    pub digest: Option<Digest>,
    /// The receivers that have refused the message, from version 6 on. Snapshots hold them in a section of their own.
    #[serde(skip)]
    pub refused: Option<Box<Fanout>>,
    /// A receiver that takes the message while space is short, from version 7 on. Snapshots hold it in a section of its own.
    #[serde(skip)]
    pub other_receiver: Option<Box<OtherReceiver>>,
}

/// A copy of a message that its receiver has refused.
pub(crate) struct RefusedCopy {
    pub why: Refusal,
    /// `None` for this shard.
    pub to: Option<Destination>,
    /// `None` for all sessions there.
    pub recipient: Option<Arc<str>>,
}

/// A checksum of a message's topic and payload. Shards store it, so it is computed in this way for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest(pub u32);

impl Digest {
    pub(crate) fn of(message: &Message) -> Digest {
        // No topic has a null character.
        Digest([message.topic.as_bytes(), &[0], &message.payload[..]].into_iter().fold(0, crc32c::crc32c_append))
    }
}

impl Exchange {
    /// Whether a PUBLISH with the packet id of this exchange is a retransmission. A client that has lost its state uses the packet id
    /// for another message. DUP does not tell the two apart: many libraries never set it.
    pub(crate) fn is_repeated_by(&self, message: &Message) -> bool {
        self.digest.is_none_or(|digest| digest == Digest::of(message))
    }

    /// Whether it has ended in a refusal, and waits for the client to send its message again.
    pub(crate) fn is_refused(&self) -> bool {
        self.pending.is_none() && self.refused.is_some()
    }

    fn note_refused(&mut self, RefusedCopy { to, recipient, .. }: RefusedCopy) {
        let refused = self.refused.get_or_insert_default();
        match (to, recipient) {
            (to, Some(recipient)) => refused.recipients.push((to, recipient)),
            (Some(to), None) => refused.destinations.push(to),
            (None, None) => refused.here = true,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pending {
    pub requester: Requester,
    pub outstanding: u32,
    pub stored: u32,
    pub refused: Option<Refusal>,
}

impl Pending {
    pub(crate) fn outcome(&self) -> Outcome {
        self.refused.map_or(Outcome::Stored(self.stored), Outcome::Refused)
    }
}

/// A message in transit, and its sender.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OutboxEntry {
    pub message: Outgoing,
    pub behalf: OnBehalfOf,
}

/// The sender of a message in transit.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum OnBehalfOf {
    /// No client waits for it: a member of a shared subscription has left it to another.
    Nobody,
    /// An exchange of a session, which may have ended since.
    Exchange { client_id: ClientId, packet_id: u16, number: u64 },
    /// The connection of this epoch, whose will it is. The next connection of its client waits until the will has
    /// arrived.
    Over { client_id: ClientId, epoch: u64 },
}

/// The messages in transit to one destination.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Outbox {
    /// The number of the first message in `leaving`, or the next number.
    pub first: u64,
    pub leaving: VecDeque<OutboxEntry>,
}

/// The outboxes of this shard, and its positions in those of other shards.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Outboxes {
    /// The number of the last exchange.
    pub exchanges: u64,
    /// Empty outboxes stay, since their numbers continue.
    pub outboxes: BTreeMap<Destination, Outbox>,
    /// The last number accepted from each other shard's outboxes: one for its sessions, one for messages to be
    /// retained.
    pub taken: BTreeMap<Source, Stream>,
    bytes: usize,
}

impl Outboxes {
    pub(crate) fn restored(
        exchanges: u64,
        outboxes: BTreeMap<Destination, Outbox>,
        taken: BTreeMap<Source, Stream>,
    ) -> Outboxes {
        let bytes = outboxes.values().flat_map(|outbox| &outbox.leaving).map(|leaving| leaving.message.size()).sum();
        Outboxes { exchanges, outboxes, taken, bytes }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn next_exchange(&mut self) -> u64 {
        self.exchanges += 1;
        self.exchanges
    }

    /// Appends a message, and returns its number in the outbox. `recoveries` counts those of the cluster.
    pub(crate) fn put(&mut self, to: Destination, leaving: OutboxEntry, recoveries: u32) -> u64 {
        self.bytes += leaving.message.size();
        let before = if to.run().is_none() { before_first(recoveries) } else { 0 };
        let outbox = self.outboxes.entry(to).or_insert_with(|| Outbox { first: before + 1, leaving: VecDeque::new() });
        outbox.leaving.push_back(leaving);
        outbox.first + outbox.leaving.len() as u64 - 1
    }

    /// Renumbers the messages in flight to other shards.
    pub(crate) fn renumber(&mut self, recoveries: u32) {
        for (_, outbox) in self.outboxes.iter_mut().filter(|(to, _)| to.run().is_none()) {
            outbox.first = outbox.first.max(before_first(recoveries) + 1);
        }
    }

    /// Everything up to `number` has arrived at `to`: removes and returns those messages with their numbers.
    pub(crate) fn take(&mut self, to: Destination, number: u64) -> Vec<(u64, OutboxEntry)> {
        let Some(outbox) = self.outboxes.get_mut(&to) else { return Vec::new() };
        let mut taken = Vec::new();
        while outbox.first <= number {
            let Some(leaving) = outbox.leaving.pop_front() else { break };
            self.bytes -= leaving.message.size();
            taken.push((outbox.first, leaving));
            outbox.first += 1;
        }
        taken
    }

    /// The incarnations of a node up to this one have ended: removes the messages to their subscribers. Leased messages
    /// are kept elsewhere.
    pub(crate) fn forget(&mut self, gone: NodeIncarnation) -> Vec<OutboxEntry> {
        let ended = |to: NodeIncarnation| to.node == gone.node && to.incarnation <= gone.incarnation;
        let is_over = |to: &Destination| to.run().is_some_and(ended);
        let over: Vec<Destination> = self.outboxes.keys().copied().filter(is_over).collect();
        let mut lost = Vec::new();
        for to in over {
            let leaving = self.outboxes.remove(&to).map(|outbox| outbox.leaving).unwrap_or_default();
            self.bytes -= leaving.iter().map(|leaving| leaving.message.size()).sum::<usize>();
            if matches!(to, Destination::Node(_)) {
                lost.extend(leaving);
            }
        }
        lost
    }

    /// The messages to `to` from `number` on, up to about `bytes_max`.
    pub(crate) fn leaving(&self, to: Destination, number: u64, bytes_max: usize) -> Vec<(u64, EncodedMessage)> {
        let Some(outbox) = self.outboxes.get(&to) else { return Vec::new() };
        let skip = usize::try_from(number.saturating_sub(outbox.first)).unwrap_or(usize::MAX);
        let mut bytes = 0;
        let numbered = outbox.leaving.iter().enumerate().skip(skip);
        let fitting = numbered.take_while(|(_, leaving)| {
            let before = bytes;
            bytes += leaving.message.size();
            before < bytes_max
        });
        fitting.map(|(place, leaving)| (outbox.first + place as u64, leaving.message.encoded())).collect()
    }
}

/// The member of a shared subscription that a recipient names, unless it is a partition of a message queue.
pub fn member_of(recipient: &str) -> Option<Member<'_>> {
    Member::parse(recipient).filter(|_| PartitionAddress::parse(recipient).is_none())
}
