//! The commands in a shard's log, and their results.
//!
//! Every node numbers its commands to a shard (1, 2, 3, …, per [`NodeIncarnation`]) and sends them again, in order,
//! until they are answered. The state machine remembers the last applied number of each origin, so a command takes
//! effect once.

use std::sync::Arc;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::{ClientId, ConnectionId, NodeIncarnation, Principal, ShardId};
use mqtt_model::message::{EncodedMessage, Message, QoS, Subscription};
use mqtt_model::read_rules::{ReadRules, RuleList};
use serde::{Deserialize, Serialize};

use crate::backup::{RestoreBatch, Restored};
use crate::legacy::forgotten::DropSettings;
use crate::legacy::other_receivers::OtherReceiver;
use crate::legacy::payers::Collect;
use crate::message_queue::QueueCommand;
use crate::policy_record;
use crate::presence::{PresenceCommand, WithEvents};
use crate::queue::removal::Removal;
use crate::queue_policy::QueuePolicy;
use crate::refusal_cause::FullHolder;
use crate::refusals::Flow;
use crate::restrictions::RightsCommand;
pub use crate::session::owner::Owner;
use crate::space::SpaceCommand;
use crate::space::holders::{HolderLimits, Scope};
use crate::space::reserve::Reserves;
use crate::users::UserCommand;

/// One entry of a shard's log: a batch of commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's clock when it proposed the batch, in milliseconds since the Unix epoch. The state machine's clock
    /// never goes back.
    pub now_ms: u64,
    /// The commands, in the order in which they are applied.
    pub commands: Vec<Numbered>,
}

/// A client id, and the epoch of one of its connections.
pub type ClientEpoch = (ClientId, u64);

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

/// A node's command to a shard. Logs and frames hold the index of a variant, so new ones go to the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(remote = "Self")]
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
    /// another owner by now. Only releases up to 0.7 send it.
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
    DeleteAbsent {
        /// The client id.
        client_id: ClientId,
        /// The epoch of its last connection.
        epoch: u64,
    },
    /// Limits the queues, or takes space back. From version 5 on.
    Space(SpaceCommand),
    /// [`Command::Enqueue`] with the messages of an earlier one, which the leader writes in its place. If the shard has forgotten them,
    /// it answers as if the queue were too full. From version 5 on.
    EnqueueAgain {
        /// The session.
        client_id: ClientId,
        /// The epoch of its connection.
        epoch: u64,
        /// The filter of the subscription.
        filter: Arc<str>,
        /// The origin and the number of that command.
        page: (NodeIncarnation, u64),
        /// Where the next page begins; `None` after the last.
        next: Option<RetainedPosition>,
    },
    /// A command for the presence of clients. From version 5 on.
    Presence(Box<PresenceCommand>),
    /// Sets the rules that keep unreadable messages out of the queue of a session, until its next CONNECT. Of versions 6 and 7.
    SetReadRules {
        /// The session.
        client_id: ClientId,
        /// The epoch from [`Outcome::Opened`].
        epoch: u64,
        /// `None` removes them.
        rules: Option<ReadRules>,
    },
    /// Sets the limits for new messages. Stored ones stay. [Unnumbered](Command::is_unnumbered), from version 6 on.
    SetHolderLimits(Scope, Box<HolderLimits>),
    /// Drops the presence states of offline clients, first those that would expire first. Unnumbered, from version 6 on.
    DropOfflineStates {
        /// The size of those that are kept.
        bytes: u64,
    },
    /// Replaces the read rules that a session has from the access control list. Unnumbered, and only in the logs of release 0.6.
    SetAclRules {
        /// The session.
        client_id: ClientId,
        /// The epoch of its last connection.
        epoch: u64,
        /// `None` removes all its read rules.
        rules: Option<RuleList>,
    },
    /// Sets what sessions that may drop lose when space is short. From version 7 on, as are the next.
    SetDropSettings(DropSettings),
    /// Sets the reserves of the store or of a quota.
    SetReserves(Scope, Box<Reserves>),
    /// Takes space back from forgotten sessions, or from those that owe to the reserve of readers. Only in the logs of releases 0.6 and 0.7.
    Collect(Box<Collect>),
    /// [`Command::Publish`] of a message that another receiver takes, so that no queue which may drop has it refused. Only nodes of
    /// release 0.6 send this and the next.
    PublishBeside(EncodedMessage, Box<OtherReceiver>),
    /// [`Command::PublishOnce`] of such a message.
    PublishOnceBeside(Box<(PublishOnce, OtherReceiver)>),
    /// [`Command::Relay`] of a message that is moved, or for which a publisher waits.
    RelayAs {
        /// The shard with the outbox.
        from: ShardId,
        /// Number of the message in the outbox.
        number: u64,
        /// The message.
        message: Message,
        /// Why it is relayed.
        kind: RelayKind,
    },
    /// The origin has the answer to its command with this number, and stops the later messages of that flow itself (K5).
    HeardRefusal(Flow, u64),
    /// [`Command::Presence`] for a connection that has client events.
    PresenceWithEvents(Box<WithEvents>),
    /// A command for stored users and roles.
    Users(Box<UserCommand>),
    /// A command about the rights of a session. From version 8 on.
    Rights(Box<RightsCommand>),
    /// [`Command::Retain`] of an administrator's message, unless its topic has one: that is answered with [`Outcome::Done`]. From
    /// version 9 on.
    RetainIfAbsent(Message),
}

/// Why a message is relayed to another shard.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum RelayKind {
    /// It goes to another member of a shared subscription. That is no new data, so no lack of space refuses it.
    Move,
    /// Its publisher waits for the end of a QoS 2 exchange.
    Exchange {
        /// It is refused if an earlier message of its flow was, whose number is not below this.
        unconfirmed_from: u64,
        /// See [`Command::PublishBeside`].
        other_receiver: Option<Box<OtherReceiver>>,
    },
}

impl Command {
    /// The message of [`Command::Publish`] or [`Command::PublishBeside`].
    pub fn as_publish(&self) -> Option<&EncodedMessage> {
        if let Command::Publish(message) | Command::PublishBeside(message, _) = self { Some(message) } else { None }
    }

    /// The PUBLISH of [`Command::PublishOnce`] or [`Command::PublishOnceBeside`].
    pub fn as_publish_once(&self) -> Option<&PublishOnce> {
        match self {
            Command::PublishOnce(publish) => Some(publish),
            Command::PublishOnceBeside(beside) => Some(&beside.0),
            _ => None,
        }
    }

    /// The CONNECT of a command, with or without presence.
    pub fn as_open(&self) -> Option<&Open> {
        match self {
            Command::Open(open) => Some(open),
            Command::Presence(command) => command.as_open(),
            Command::PresenceWithEvents(with) => with.command.as_open(),
            _ => None,
        }
    }

    /// The end of a connection that a command reports, with or without presence.
    pub fn as_close(&self) -> Option<&Close> {
        match self {
            Command::Close(close) => Some(close),
            Command::Presence(command) => command.as_close(),
            _ => None,
        }
    }
}

/// The connection that published a message from an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sender {
    /// Unknown.
    Unknown,
    /// A session that waits for the answer, with the epoch that holds it or held it last.
    Waits(u64),
    /// A connection that has ended. Its message does not replace one that a newer connection of the client has
    /// published. 0 if the epoch is unknown.
    Over(u64),
    /// A connection that was lost with its node. Its will does not replace what another client has retained since, either. From
    /// version 5 on.
    Lost {
        /// The epoch of the connection.
        epoch: u64,
        /// When it was lost.
        at_ms: u64,
    },
    /// Like `Waits`, but its message does not pass an earlier one that has no room. From version 9 on.
    WaitsInOrder {
        /// The epoch of the session.
        epoch: u64,
        /// As in [`RelayKind::Exchange`].
        unconfirmed_from: u64,
    },
}

/// Moves a message of a shared subscription to another member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Redistribute {
    /// The session whose queue has the message; `None` if it has no member.
    pub from: Option<ClientId>,
    /// Number of the message in the outbox.
    pub number: u64,
    /// The new destination.
    pub to: NewOwner,
}

/// The new destination of a message of a shared subscription.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum NewOwner {
    /// A member elsewhere, through an outbox.
    To(Destination, Arc<str>),
    /// A member with a session in this shard.
    Here(Arc<str>),
    /// No destination: the subscription has no members.
    Nowhere,
}

/// A position while reading the retained messages of a filter: shard by shard, ordered by topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedPosition {
    /// The shard to read.
    pub shard: ShardId,
    /// The last topic that was read there.
    pub after: Option<Arc<str>>,
}

/// A PUBLISH of QoS 2 in a persistent session.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PublishOnce {
    /// The session.
    pub client_id: ClientId,
    /// The epoch from [`Outcome::Opened`].
    pub epoch: u64,
    /// Packet id of the PUBLISH.
    pub packet_id: u16,
    /// The message.
    pub message: Message,
    /// The receivers.
    pub fanout: Fanout,
}

/// The receivers of a message that leaves through the outboxes of a shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Fanout {
    /// Sessions of this shard want the message.
    pub here: bool,
    /// Other destinations; each at most once.
    pub destinations: Vec<Destination>,
    /// Members of shared subscriptions, each of which gets its own copy, with their destination; `None` for a session
    /// of this shard.
    pub recipients: Vec<(Option<Destination>, Arc<str>)>,
}

/// The destination of an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Destination {
    /// Another shard.
    Shard(ShardId),
    /// The connected subscribers of an incarnation of a node.
    Node(NodeIncarnation),
    /// The shard that retains the message for its topic, possibly this one.
    RetainedShard(ShardId),
    /// Members of shared subscriptions that are connected to an incarnation of a node and get messages on lease.
    LeaseHolder(NodeIncarnation),
}

impl Destination {
    /// The incarnation at this destination, if it is a node.
    pub fn run(&self) -> Option<NodeIncarnation> {
        match self {
            Destination::Node(node) | Destination::LeaseHolder(node) => Some(*node),
            Destination::Shard(_) | Destination::RetainedShard(_) => None,
        }
    }
}

/// The arrival of messages from an outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relayed {
    /// The destination, which now has this message and all before it.
    pub to: Destination,
    /// Number of the message in the outbox.
    pub number: u64,
    /// Why the destination did not store the message.
    pub refused: Option<Refusal>,
}

/// The parts of a CONNECT that the shard needs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Open {
    /// The client id, never empty: the server assigns one if necessary.
    pub client_id: ClientId,
    /// The connection of the client.
    pub connection: ConnectionId,
    /// Clean Start: delete an existing session ([MQTT-3.1.2-4]).
    pub clean_start: bool,
    /// Seconds that the session outlives its connection. 0: the session ends with the connection (an ephemeral
    /// session); `u32::MAX`: it never expires.
    pub session_expiry_seconds: u32,
    /// The client's Receive Maximum, 1 to 65,535.
    pub receive_maximum: u16,
    /// The will.
    /// Boxed, because every [`Command`] is as large as the largest.
    pub will: Option<Box<Will>>,
    /// Who the client is, and whose sessions it may take. `None` leaves the session without an owner. From version 9 on, that stands for
    /// an anonymous client; before, for one that may take any session.
    pub owner: Option<Owner>,
    /// Set if the session is to have no owner although the client has a name. It only selects the class of the queue.
    pub user: Option<Arc<str>>,
}

/// A will, stored with the session.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Will {
    /// The message to publish.
    pub message: Message,
    /// Seconds between the end of the connection and the will (Will Delay Interval).
    pub delay_seconds: u32,
    /// Seconds after which the published message expires.
    pub expiry_seconds: Option<u32>,
    /// The client that the will belongs to. Its permission to publish is checked when the will is due.
    pub author: Principal,
}

/// The end of a connection.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Close {
    /// The session.
    pub client_id: ClientId,
    /// The epoch from [`Outcome::Opened`].
    pub epoch: u64,
    /// How the connection ended.
    pub cause: CloseCause,
    /// A new Session Expiry Interval from DISCONNECT, in seconds.
    pub session_expiry_seconds: Option<u32>,
    /// The highest queue number that was sent to the client; 0 for none. Messages up to it are sent again with DUP set.
    pub sent_to: u64,
}

/// Why a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CloseCause {
    /// DISCONNECT with 0x00: the will is discarded ([MQTT-3.1.2-10]).
    Normal,
    /// Any other end: the will is due after its delay.
    WithWill,
}

/// A client's acknowledgement of a message, by queue number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ack {
    /// PUBACK: the message leaves the queue. Before version 9, this also stands for [`Ack::Skipped`].
    Done(u64),
    /// PUBREC: from now on PUBREL is sent instead of the message.
    Received(u64),
    /// PUBCOMP.
    Completed(u64),
    /// The message leaves the queue without a successful delivery. From version 9 on, as is the next.
    Skipped(u64, Skip),
    /// A message of QoS 2 has expired, and nobody knows whether it was sent. The client gets only its PUBREL.
    Lapsed(u64),
}

/// Why a queued message is not delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Skip {
    /// Its expiry has passed.
    Expired,
    /// The client has answered with an error.
    Refused,
    /// It is too large for the client.
    Unsendable,
    /// The client may not read it, and the shard does not withhold it: its subscription has ended.
    Denied,
    /// The same, but another member of its shared subscription gets it.
    PassedOn,
    /// The client has got it by a subscription at QoS 0.
    Duplicate,
    /// It has expired or is a stub, and an earlier leader may have sent it.
    Doubtful,
}

impl Ack {
    /// The number, if this is a PUBREC.
    pub fn received(&self) -> Option<u64> {
        match self {
            Ack::Received(number) => Some(*number),
            _ => None,
        }
    }

    /// The number, if this ends a delivery.
    pub fn ended(&self) -> Option<u64> {
        match self {
            Ack::Done(number) | Ack::Completed(number) | Ack::Skipped(number, _) => Some(*number),
            Ack::Received(_) | Ack::Lapsed(_) => None,
        }
    }
}

/// The connection that holds a client id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The node of the connection, and its incarnation.
    pub origin: NodeIncarnation,
    /// The connection there.
    pub connection: ConnectionId,
}

/// An effect of applying an entry. Every replica computes the same effects; only the leader carries them out.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// The answer to a command. Computed again if the command was already applied.
    Reply {
        /// The node that sent the command.
        origin: NodeIncarnation,
        /// Number of the command.
        seq: u64,
        /// Its result.
        outcome: Outcome,
    },
    /// A connection now holds the client id and was sent nothing yet. Not reported for ephemeral sessions, which have
    /// no queue.
    Opened(ClientId),
    /// The queue of a connected session has new messages to send.
    Deliverable(ClientId),
    /// A command has ended in the queue of a connected session. The leader says so if it has not sent it.
    Withdrawn {
        /// The session.
        client_id: ClientId,
        /// The epoch of its connection.
        epoch: u64,
        /// The queue number of the command.
        number: u64,
    },
    /// The queue of a session is full, and has dropped or refused a message.
    Overflowed(ClientId),
    /// A connection has lost its client id and must close. Its node answers with [`Command::Released`].
    Evict {
        /// The session.
        client_id: ClientId,
        /// The connection to close.
        holder: Holder,
        /// The epoch of that connection.
        epoch: u64,
        /// How the connection ended.
        why: Evicted,
    },
    /// An administrator has removed suspended subscriptions of a connected client, whose worker must forget them.
    Unsubscribed {
        /// The connection.
        holder: Holder,
        /// Its epoch.
        epoch: u64,
        /// The filters of the subscriptions.
        filters: Vec<Arc<str>>,
    },
    /// The first persistent subscription above QoS 0 to this filter: the shard now wants its messages.
    RouteAdded(Arc<str>),
    /// The last such subscription has ended.
    RouteRemoved(Arc<str>),
    /// Another member could get a message of a shared subscription.
    Unassigned,
    /// The outbox for a destination has a new message.
    Relayable(Destination),
    /// A will is due: the leader finds its receivers and sends [`Command::FireWill`].
    Will {
        /// Client id of the will's author.
        client_id: ClientId,
        /// The epoch that stored the will.
        epoch: u64,
        /// The message to publish.
        message: Message,
        /// The client that the will belongs to.
        author: Principal,
    },
}

impl Effect {
    /// The connection that an eviction or a will belongs to.
    pub fn about(&self) -> Option<ClientEpoch> {
        match self {
            Effect::Evict { client_id, epoch, .. } | Effect::Will { client_id, epoch, .. } => {
                Some((client_id.clone(), *epoch))
            }
            _ => None,
        }
    }
}

/// Why a connection lost its client id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Evicted {
    /// A newer connection took it: 0x8E Session taken over ([MQTT-3.1.4-3]).
    TakenOver,
    /// An administrator ended it: 0x98 Administrative action.
    Administrative,
}

/// The answer to a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// The connection holds the client id.
    Opened {
        /// Marks everything that this connection sends from now on. Each new holder gets a higher epoch.
        epoch: u64,
        /// Session Present: an existing session continues ([MQTT-3.2.2-2]).
        session_present: bool,
        /// The subscriptions of the session; empty for a new one.
        subscriptions: Vec<Subscription>,
        /// Subscriptions whose retained messages are not all in the queue yet, and where to continue reading.
        retained_backlog: Vec<(Arc<str>, RetainedPosition)>,
    },
    /// The command was carried out.
    Done,
    /// One reason code per subscription or filter, in order, for SUBACK or UNSUBACK.
    Codes(Vec<u8>),
    /// Number of subscriptions that match a message which at least one queue has stored; 0 if none has.
    Stored(u32),
    /// The epoch is out of date: a newer connection holds the client id.
    Stale,
    /// The shard refused the command.
    Refused(Refusal),
    /// There is no open exchange with this packet id, no such due will, or no such session.
    NotFound,
    /// Where to continue reading retained messages for a session; `None` after the last one. The same position as
    /// before if the queue is too full for them now.
    Pending(Option<RetainedPosition>),
    /// The client id has a session of this other user, and no connection. From version 3 on; before, [`Refusal::NotOwner`].
    OwnedBy(Owner),
    /// How far the shard is restored.
    Restored(Restored),
    /// So many messages were dropped from a queue.
    Dropped(u64),
    /// Whether a reader of pages has its group. From cluster version 5 on.
    Reading(crate::message_queue::pages::Opened),
    /// Like [`Outcome::Dropped`], and none of them can have reached the client. From cluster version 9 on.
    DroppedUnsent(u64),
}

/// Why a shard refuses a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Refusal {
    /// A limit of the shard is reached: 0x97 Quota exceeded.
    Quota,
    /// The user would have more persistent sessions than remain for others: 0x97 Quota exceeded.
    Share,
    /// No majority can store the command now: CONNACK 0x88 Server unavailable, or DISCONNECT 0x9C Use another server.
    Unavailable,
    /// The session belongs to another user: 0x87 Not authorized.
    NotOwner,
    /// A holder has no room for a message. From version 9 on; before, [`Refusal::Quota`]. A worker is never told this.
    Full(FullHolder),
    /// The node's disk or memory has no room for the command now: CONNACK or DISCONNECT 0x89 Server busy. A node tells this to its
    /// own workers only; it is in no frame and no log entry.
    #[serde(skip)]
    Shortage,
}

impl Refusal {
    /// Whether a message that is refused in this way may be stored once there is more room.
    pub fn is_for_room(self) -> bool {
        matches!(self, Refusal::Quota | Refusal::Full(_))
    }
}

/// A message from a persistent session's queue to its client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Delivery {
    /// Queue number: from 1, without gaps, for each session. [`Delivery::packet_id`] derives the packet id from it.
    pub seq: u64,
    /// The message as it was published. Without payload once the client has received it.
    pub message: EncodedMessage,
    /// The QoS to send it at.
    pub qos: QoS,
    /// The RETAIN flag to send.
    pub retain: bool,
    /// The message may have been sent before: DUP is set ([MQTT-3.3.1-1]).
    pub dup: bool,
    /// PUBREC has arrived: send PUBREL instead of the message.
    pub received: bool,
    /// Subscription identifiers of the matching subscriptions ([MQTT-3.3.4-3]).
    pub identifiers: Vec<u32>,
}

impl Delivery {
    /// The packet id for a queue number, 1 to 65,535. It depends on nothing else, so any node resends a message under
    /// the same id ([MQTT-4.4.0-1]), and sending needs no log entry.
    pub fn packet_id(seq: u64) -> u16 {
        ((seq % 65_535) + 1) as u16
    }
}
