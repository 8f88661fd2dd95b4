//! The commands in a shard's log.

use std::sync::Arc;

use mqtt_shard as inner;
use mqtt_shard::wire::WireForm as _;
use serde::{Deserialize, Serialize};

use crate::cluster_version::ClusterVersion;
use crate::identity::{ClientId, NodeIncarnation, ShardId};
use crate::message::{EncodedMessage, Message, Subscription};
use crate::released::convert::{fields, variants};
#[cfg(doc)]
use crate::shard::Outcome;
use crate::shard::backup::RestoreBatch;
use crate::shard::message_queue::QueueCommand;
use crate::shard::presence::PresenceCommand;
use crate::shard::space::SpaceCommand;
use crate::shard::{
    Ack, Close, Fanout, Open, Owner, PublishOnce, QueuePolicy, Redistribute, Relayed, Removal, RetainedPosition,
    Sender, policy_record,
};

/// One entry of a shard's log: a batch of commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's clock when it proposed the batch, in milliseconds since the Unix epoch. The state machine's clock
    /// never goes back.
    pub now_ms: u64,
    /// The commands, in the order in which they are applied.
    pub commands: Vec<Numbered>,
}

/// A command with its position in the stream of its origin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Numbered {
    /// The node that sent it.
    pub origin: NodeIncarnation,
    /// Position in the stream: from 1, without gaps.
    pub seq: u64,
    /// The command.
    pub command: Command,
}

/// A node's command to a shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// A CONNECT: takes the client id, if necessary from another connection.
    Open(Open),
    /// The end of a connection. Answered with [`Outcome::Stale`] if a newer epoch holds the client id.
    Close(Close),
    /// Adds or replaces subscriptions of a persistent session.
    Subscribe {
        /// The session.
        client_id: ClientId,
        /// The epoch from [`Outcome::Opened`].
        epoch: u64,
        /// The subscriptions, limited in number by `limits`.
        subscriptions: Vec<Subscription>,
    },
    /// Removes subscriptions of a persistent session.
    Unsubscribe {
        /// The session.
        client_id: ClientId,
        /// The epoch from [`Outcome::Opened`].
        epoch: u64,
        /// The filters of the subscriptions.
        filters: Vec<Arc<str>>,
    },
    /// A message of QoS 1 or 2: goes into the queue of each persistent session with a matching subscription above QoS
    /// 0.
    Publish(EncodedMessage),
    /// Acknowledgements of a session's client.
    Acknowledge {
        /// The session.
        client_id: ClientId,
        /// The epoch from [`Outcome::Opened`].
        epoch: u64,
        /// The acknowledgements, in order.
        acks: Vec<Ack>,
    },
    /// An incarnation of a node has ended: its connections end, their wills become due, and its stream of commands is
    /// forgotten.
    NodeGone(NodeIncarnation),
    /// Publishes a due will to all its receivers, once (K7). Answered with [`Outcome::NotFound`] if there is no such
    /// will.
    FireWill {
        /// Client id of the will's author.
        client_id: ClientId,
        /// The epoch that stored the will.
        epoch: u64,
        /// The receivers.
        fanout: Fanout,
    },
    /// Lets time pass: expires items and makes wills due.
    Tick,
    /// The evicted connection that held the client id in this epoch has closed (K4).
    Released {
        /// The client id.
        client_id: ClientId,
        /// The epoch of that connection.
        epoch: u64,
    },
    /// A QoS 2 message of a persistent session. The shard records the packet id and delivers the message to every
    /// receiver once, then answers. The same packet id again gets the same answer, and the message is not delivered
    /// again.
    PublishOnce(PublishOnce),
    /// PUBREL of a persistent session: frees the packet id. Answered with [`Outcome::NotFound`] if it was free.
    EndExchange {
        /// The session.
        client_id: ClientId,
        /// The epoch from [`Outcome::Opened`].
        epoch: u64,
        /// The packet id of the exchange.
        packet_id: u16,
    },
    /// A message from the outbox of another shard. Answered like [`Command::Publish`] each time it arrives, but applied
    /// once.
    Relay {
        /// The shard with the outbox.
        from: ShardId,
        /// Number of the message in the outbox.
        number: u64,
        /// The message.
        message: Message,
    },
    /// Destinations have received messages from outboxes.
    Relayed(Vec<Relayed>),
    /// A message published with RETAIN: becomes the retained message of its topic, or deletes it if the payload is
    /// empty. Subscribers get the message through [`Command::Publish`]. Refused if a newer connection of the publisher
    /// has published a retained message here (K8).
    Retain {
        /// The message.
        message: Message,
        /// The epoch of the publisher's connection, from [`Outcome::Opened`]; 0 for none. The topic remembers it.
        publisher_epoch: u64,
    },
    /// Adds retained messages, which a persistent session has subscribed to, to its queue. Answered with
    /// [`Outcome::Pending`].
    Enqueue {
        /// The session.
        client_id: ClientId,
        /// The epoch from [`Outcome::Opened`].
        epoch: u64,
        /// The filter of the subscription.
        filter: Arc<str>,
        /// The messages, read from the session's position on.
        messages: Vec<Message>,
        /// Where to continue; `None` after the last message.
        next: Option<RetainedPosition>,
    },
    /// Moves messages of shared subscriptions to other members. Answered with [`Outcome::Stored`] and their number.
    Redistribute(Vec<Redistribute>),
    /// An administrator deletes a session and closes the connection that holds it. Answered with [`Outcome::NotFound`]
    /// if there is none.
    DeleteSession {
        /// The client id.
        client_id: ClientId,
    },
    /// A message from the outbox of another shard becomes the retained message of its topic. Answered like
    /// [`Command::Relay`].
    RetainRelayed {
        /// The shard with the outbox.
        from: ShardId,
        /// Number of the message in the outbox.
        number: u64,
        /// The message.
        message: Message,
        /// The connection that published it.
        sender: Sender,
    },
    /// A message above QoS 0 for a member of a shared subscription whose session ends with its connection, while other
    /// members are persistent. The shard keeps the message until the member's node reports its fate or the node's
    /// incarnation ends. Answered like [`Command::Publish`].
    LeaseOut {
        /// The message, which names the member.
        message: Message,
        /// The node that the member is connected to.
        to: NodeIncarnation,
        /// A persistent member of this shard, which gets the message if the member fails.
        fallback: Arc<str>,
    },
    /// Sets the limits of the session queues and of the shard. Queued messages stay.
    SetQueues(#[serde(with = "policy_record")] QueuePolicy),
    /// The results of message leases to an incarnation of a node, by lease number.
    EndLoans {
        /// Delivered, or no longer needed.
        done: Vec<u64>,
        /// Not delivered: other members must get these.
        returned: Vec<u64>,
    },
    /// Whether the leader's memory is scarce. While it is, no user may grow beyond half of all persistent sessions.
    SetMemoryScarce(bool),
    /// The number of the cluster's recoveries. After each, shards may have lost their last entries, and number everything anew.
    Recovered(u32),
    /// Later entries are applied by the rules of this version. The version never goes back.
    SetVersion(ClusterVersion),
    /// Deletes the session of a user who no longer exists. Answered with [`Outcome::NotFound`] if the session is connected or has
    /// another owner by now. From version 3 on.
    DeleteSessionOf {
        /// The client id.
        client_id: ClientId,
        /// The owner from [`Outcome::OwnedBy`].
        owner: Owner,
    },
    /// Sets the bytes that the disks of the replicas have for the shard's queues. Queues that may drop shrink to that. From version 4 on.
    SetQueueBudget(u64),
    /// A command for the shard's message queues. From version 4 on.
    MessageQueues(QueueCommand),
    /// Records of a backup. Answered with [`Outcome::Restored`]. From version 4 on.
    Restore(RestoreBatch),
    /// An administrator drops messages from a session's queue. Answered with [`Outcome::Dropped`], or with [`Outcome::NotFound`] if
    /// there is no such session. From version 4 on.
    DropQueued {
        /// The session.
        client_id: ClientId,
        /// The messages.
        removal: Removal,
    },
    /// Deletes a session whose client is away. Answered with [`Outcome::NotFound`] if the client has connected since. From version 5 on.
    #[doc(hidden)]
    DeleteAbsent {
        /// The client id.
        client_id: ClientId,
        /// The epoch of its last connection.
        epoch: u64,
    },
    /// Limits the queues, or takes space back. From version 5 on.
    #[doc(hidden)]
    Space(SpaceCommand),
    /// [`Command::Enqueue`] with the messages of an earlier one, which the leader writes in its place. If the shard has forgotten them,
    /// it answers as if the queue were too full. From version 5 on.
    #[doc(hidden)]
    EnqueueAgain {
        client_id: ClientId,
        epoch: u64,
        filter: Arc<str>,
        /// The origin and the number of that command.
        page: (NodeIncarnation, u64),
        next: Option<RetainedPosition>,
    },
    /// A command for the presence of clients. From version 5 on.
    #[doc(hidden)]
    Presence(Box<PresenceCommand>),
}

impl Command {
    /// The CONNECT of a command, with or without presence.
    #[doc(hidden)]
    pub fn as_open(&self) -> Option<&Open> {
        match self {
            Command::Open(open) => Some(open),
            Command::Presence(command) if let PresenceCommand::Open(open, _) = &**command => Some(open),
            _ => None,
        }
    }

    /// The end of a connection that a command reports, with or without presence.
    #[doc(hidden)]
    pub fn as_close(&self) -> Option<&Close> {
        match self {
            Command::Close(close) => Some(close),
            Command::Presence(command) if let PresenceCommand::Close(close, _) = &**command => Some(close),
            _ => None,
        }
    }

    /// A command that a shard has made for a backup, or of a page of retained messages. Any other keeps its number as a tick.
    pub(super) fn made_by_shard(command: inner::Command) -> Command {
        variants!(command: inner::Command => Command {
            Relay { from, number, message }, RetainRelayed { from, number, message, sender }, NodeGone(a), SetQueues(a),
            Presence(a), Enqueue { client_id, epoch, filter, messages, next },
            EnqueueAgain { client_id, epoch, filter, page, next };
            _ => Command::Tick,
        })
    }
}

impl From<PresenceCommand> for Command {
    fn from(command: PresenceCommand) -> Command {
        Command::Presence(Box::new(command))
    }
}

impl From<Entry> for inner::Entry {
    fn from(entry: Entry) -> Self {
        let convert = |numbered: Numbered| fields!(numbered => inner::Numbered { origin, seq, command });
        inner::Entry { now_ms: entry.now_ms, commands: entry.commands.into_iter().map(convert).collect() }
    }
}

impl From<Command> for inner::Command {
    fn from(command: Command) -> Self {
        variants!(command: Command => inner::Command {
            Open(a), Close(a), Subscribe { client_id, epoch, subscriptions },
            Unsubscribe { client_id, epoch, filters }, Publish(a), Acknowledge { client_id, epoch, acks },
            NodeGone(a), FireWill { client_id, epoch, fanout }, Tick, Released { client_id, epoch }, PublishOnce(a),
            EndExchange { client_id, epoch, packet_id }, Relay { from, number, message }, Relayed(a),
            Retain { message, publisher_epoch }, Enqueue { client_id, epoch, filter, messages, next },
            Redistribute(a), DeleteSession { client_id }, RetainRelayed { from, number, message, sender },
            LeaseOut { message, to, fallback }, SetQueues(a), EndLoans { done, returned }, SetMemoryScarce(a),
            Recovered(a), SetVersion(a), DeleteSessionOf { client_id, owner }, SetQueueBudget(a), MessageQueues(a),
            Restore(a), DropQueued { client_id, removal }, DeleteAbsent { client_id, epoch }, Space(a),
            EnqueueAgain { client_id, epoch, filter, page, next }, Presence(a),
        })
        .into_meaning()
    }
}
