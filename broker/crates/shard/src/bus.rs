//! The bus: the messages between the workers (connections) and the cluster thread (shards, links, routes).
//!
//! Both sides send batches: one `Vec` per turn of their loop. A request carries a connection and a token, which its answer repeats, so
//! no sender blocks. The limits of each connection also bound its pending requests.

use std::sync::Arc;

use mqtt_model::identity::{ClientId, ConnectionId, NodeId, Principal, ShardId};
use mqtt_model::message::{Message, QoS, Subscription};
use mqtt_model::shared_subscription::MessageLease;
use smallvec::SmallVec;

use crate::ban::Bans;
use crate::message_queue::pages::{ReaderAnswer, ReaderRequest};
use crate::message_queue::{MemberCommand, Membership};
use crate::presence::{PresenceCommand, WithEvents};
use crate::{Ack, Close, Delivery, Evicted, Open, Outcome, RetainedPosition, RightsReport};

/// The receivers of a message besides the publisher's own worker.
pub type Targets = SmallVec<[RouteOwner; 2]>;

/// The members of shared subscriptions that get a message; mostly empty.
pub type Recipients = Vec<Recipient>;

/// The two kinds of publishes. Each has its own windows towards other nodes, so that neither waits for a flood of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    /// QoS 0.
    Unacknowledged = 0,
    /// QoS 1 and 2.
    Acknowledged = 1,
}

impl Flow {
    /// Both flows, in the order of their indices.
    pub const BOTH: [Flow; 2] = [Flow::Acknowledged, Flow::Unacknowledged];

    /// The flow that a message belongs to.
    pub fn of(message: &Message) -> Flow {
        if message.qos == QoS::AtMostOnce { Flow::Unacknowledged } else { Flow::Acknowledged }
    }
}

/// A member of a shared subscription that gets a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient {
    /// The node, worker or shard of the member.
    pub owner: RouteOwner,
    /// Describes the member, as [`shared_subscription`](mqtt_model::shared_subscription) encodes it.
    pub text: Arc<str>,
    /// Set if the member's session ends with its connection while others of the subscription are persistent: the member
    /// gets the message on lease, and if it fails, this fallback gets it (K1).
    pub fallback: Option<Fallback>,
}

/// A member with a persistent session and a QoS above 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fallback {
    /// The shard of its session.
    pub shard: ShardId,
    /// Describes the member, as in [`Recipient`].
    pub text: Arc<str>,
}

/// The result of a message lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseEnd {
    /// The client has acknowledged the message, or need not get it: it has expired, is too large, or is sent at QoS 0.
    Done,
    /// The client wants the message at QoS 2. Once this is stored, no other member can get the message
    /// ([MQTT-4.8.2-5]), and it returns as [`ToWorker::Forward`] to be sent.
    Begun(Message),
    /// The member has gone: another member gets the message.
    Returned,
    /// The member does not keep up: another member gets the message, after a pause.
    Unwanted,
}

/// The owner of a route: a receiver of the messages that match its filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RouteOwner {
    /// Another worker of this node: it has connected subscribers.
    Worker(u16),
    /// Another node: it has connected subscribers.
    Node(NodeId),
    /// A shard: it has persistent sessions.
    Shard(ShardId),
}

/// The QoS levels that a route covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interest {
    /// Every message that matches the filter.
    All,
    /// Only messages of QoS 0: the subscribers are persistent sessions, which get the others from their shards.
    Qos0Only,
}

impl Interest {
    /// Ends the routes of [`Interest::Qos0Only`]. No topic filter contains it ([MQTT-4.7.3-2]).
    const MARK: char = '\0';

    /// The string under which the route for `filter` is announced.
    pub fn route(self, filter: &Arc<str>) -> Arc<str> {
        match self {
            Interest::All => filter.clone(),
            Interest::Qos0Only => format!("{filter}{}", Interest::MARK).into(),
        }
    }

    /// The filter and the interest of an announced route.
    pub fn parse(route: &str) -> (&str, Interest) {
        route.strip_suffix(Interest::MARK).map_or((route, Interest::All), |filter| (filter, Interest::Qos0Only))
    }
}

/// A message of a shared subscription that needs another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectionRequest {
    /// The shared subscription.
    pub subscription: Arc<str>,
    /// Topic name of the message.
    pub topic: Arc<str>,
    /// Client id of the publisher.
    pub publisher: Arc<str>,
    /// QoS of the message.
    pub qos: QoS,
    /// Choose only connected members.
    pub connected_only: bool,
    /// Choose nobody if the persistent member with this client id is connected.
    pub unless_connected: Option<ClientId>,
}

/// The addition or removal of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteChange {
    /// The worker, node or shard.
    pub owner: RouteOwner,
    /// The route, as a worker announces it.
    pub filter: Arc<str>,
    /// False for a removal.
    pub wanted: bool,
}

/// The holder of an acknowledgement that is delayed until slow subscribers have taken the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitsTaking {
    /// The worker of the publisher.
    Worker {
        /// The publisher's connection.
        connection: ConnectionId,
        /// The token of the publisher's receipt.
        token: u64,
    },
    /// The cluster thread, for a publisher on another node.
    Cluster(ForwardedAs),
}

/// The identity of a message that another node has forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForwardedAs {
    /// This node's number of the batch.
    pub batch: u64,
    /// Position in the batch, from 0.
    pub place: u32,
}

/// A message from another worker.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerMessage {
    /// The message itself.
    pub message: Message,
    /// The publisher's connection on that worker, and the token of its receipt; `None` if it does not wait.
    pub publisher: Option<(ConnectionId, u64)>,
}

/// Where a publisher waits for room, instead of being refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Patience {
    /// Nowhere: it is a request of the admin API, or the broker itself.
    #[default]
    None,
    /// At a full store. MQTT 5.0 has a reason code for the other limits.
    AtStore,
    /// At every limit.
    Always,
    /// At every limit, and for a slow node: a drain passes on a message that no client could send again.
    Drain,
}

/// From a worker to the cluster thread.
#[derive(Debug)]
#[expect(missing_docs, reason = "fields such as `connection` and `token` mean the same in every variant")]
pub enum ToCluster {
    /// A CONNECT that was authenticated. Answered by [`ToWorker::Opened`].
    Open(Open),
    /// The end of a connection that was opened. Not answered.
    Close(Close),
    /// SUBSCRIBE of a persistent session. Answered by [`ToWorker::Subscribed`] once stored *and* routed everywhere (K6).
    Subscribe {
        connection: ConnectionId,
        /// The packet id.
        token: u32,
        client_id: ClientId,
        epoch: u64,
        subscriptions: Vec<Subscription>,
    },
    /// What the client of a persistent session may read. The shard applies it in the order of the
    /// connection's commands. Answered by [`ToWorker::RightsReported`].
    ReportRights { connection: ConnectionId, report: Box<RightsReport> },
    /// UNSUBSCRIBE of a persistent session. Answered by [`ToWorker::Subscribed`].
    Unsubscribe {
        connection: ConnectionId,
        /// The packet id.
        token: u32,
        client_id: ClientId,
        epoch: u64,
        filters: Vec<Arc<str>>,
    },
    /// A message for shards and other nodes (`targets` contains no workers). Above QoS 0, answered by
    /// [`ToWorker::Published`] when every shard has stored it and every node has received it (K1). With RETAIN it also
    /// goes to the shard of its topic.
    Publish {
        connection: ConnectionId,
        token: u64,
        patience: Patience,
        /// The epoch of the publisher's connection; 0 if it has none.
        epoch: u64,
        message: Message,
        targets: Targets,
        /// Members of shared subscriptions, each of which gets its own copy.
        recipients: Recipients,
    },
    /// A QoS 2 message of a persistent session. `targets` includes this node's workers (as [`RouteOwner::Node`]).
    /// Answered by [`ToWorker::Published`] when the session's shard has stored the packet id and all receivers have the
    /// message.
    PublishOnce {
        connection: ConnectionId,
        token: u64,
        patience: Patience,
        client_id: ClientId,
        epoch: u64,
        packet_id: u16,
        message: Message,
        targets: Targets,
        /// Members of shared subscriptions, each of which gets its own copy.
        recipients: Recipients,
    },
    /// The worker has handled a [`ToWorker::Published`] with a refusal.
    HeardRefusal { connection: ConnectionId, token: u64 },
    /// A connection has ended while messages of it were held: [`ToWorker::AwaitRoom`]. They are discarded.
    StopWaiting { connection: ConnectionId },
    /// PUBREL of a persistent session. Answered by [`ToWorker::ExchangeEnded`].
    EndExchange { connection: ConnectionId, client_id: ClientId, epoch: u64, packet_id: u16 },
    /// Acknowledgements of a persistent session's client. Answered by [`ToWorker::Acknowledged`] if they include
    /// PUBRECs.
    Acknowledge { connection: ConnectionId, client_id: ClientId, epoch: u64, acks: Vec<Ack> },
    /// The first subscriber with a filter and an [`Interest`] on this worker has subscribed, or the last has gone.
    Route { worker: u16, filter: Arc<str>, wanted: bool },
    /// Answered by [`ToWorker::Settled`] when every worker of every member that may accept publishes has applied all
    /// earlier [`ToCluster::Route`]s of this worker.
    Settle {
        connection: ConnectionId,
        /// The packet id.
        token: u32,
    },
    /// Answered by [`ToWorker::Arrived`] when every publish that any worker of any member has read until now has
    /// arrived, in the shards that store it and at the workers that deliver it.
    AwaitArrivals { connection: ConnectionId, token: u32 },
    /// The answer to [`ToWorker::Echo`].
    Echoed { token: u64 },
    /// This worker has applied [`ToWorker::Routes`] up to this number.
    RoutesApplied { worker: u16, number: u64 },
    /// This worker refuses whom the [`ToWorker::Bans`] with this number names, and has disconnected them.
    BansApplied { worker: u16, number: u64 },
    /// The answer to [`ToWorker::Attach`].
    Attached {
        client_id: ClientId,
        /// The epoch that the connection holds; 0 if it has ended.
        epoch: u64,
        /// The highest queue number sent on this connection; 0 for none.
        sent_to: u64,
    },
    /// Answers [`ToWorker::Evict`]: no connection of this worker holds the client id in this epoch, now or later.
    Released { client_id: ClientId, epoch: u64 },
    /// The answer to [`ToWorker::Originate`].
    Originated {
        token: u64,
        /// The author may publish the message; otherwise it is dropped.
        permitted: bool,
        /// The receivers, with this node's workers as [`RouteOwner::Node`], and the members of shared subscriptions.
        /// `None` while this node does not serve, since it may not know all routes.
        receivers: Option<(Targets, Recipients)>,
    },
    /// The answer to [`ToWorker::Choose`].
    Chosen {
        token: u64,
        /// The member for each message, in order (this node's workers as [`RouteOwner::Node`]). Empty while this node
        /// does not serve, since it may not know all members.
        chosen: Vec<Option<Recipient>>,
    },
    /// The results of message leases from [`ToWorker::LeaseOut`], each reported once.
    MessageLeases(Vec<(MessageLease, LeaseEnd)>),
    /// A report about a member of a declared group, for a shard with a partition of its queue. Not answered; the shard applies the
    /// reports of a worker in order.
    GroupMember { shard: ShardId, membership: Membership, command: MemberCommand },
    /// Reads the retained messages that match a subscriber's filter. Answered by [`ToWorker::Retained`], a few messages
    /// at a time.
    ReadRetained {
        connection: ConnectionId,
        token: u32,
        filter: Arc<str>,
        /// Where to start.
        place: RetainedPosition,
    },
    /// The same for several filters without wildcards, each with its token and its answer.
    ReadRetainedTopics { connection: ConnectionId, topics: Vec<(u32, Arc<str>)> },
    /// Adds retained messages to the queue of a persistent session. Answered by [`ToWorker::Enqueued`].
    Enqueue {
        connection: ConnectionId,
        token: u32,
        client_id: ClientId,
        epoch: u64,
        /// The filter of the subscription.
        filter: Arc<str>,
        /// Messages above QoS 0.
        messages: Vec<Message>,
        /// Where to continue; `None` after the last message.
        next: Option<RetainedPosition>,
    },
    /// Answers [`ToWorker::ForwardBatch`]: the worker has processed the batch, and its subscribers have taken all
    /// messages except these.
    Took {
        batch: u64,
        /// Positions of messages that wait for a slow subscriber: [`ToCluster::Taken`] follows.
        held: Vec<u32>,
    },
    /// Slow subscribers have taken these messages, or no longer need them.
    Taken(Vec<ForwardedAs>),
    /// Flow control for the publishes that were sent before it. Answered by [`ToWorker::Credit`] when there is room for as many more.
    RequestCredit {
        worker: u16,
        flow: Flow,
        /// Bytes of publishes since the last request.
        bytes: usize,
    },
    /// What a drain has to wait for on this worker has changed.
    Connections {
        worker: u16,
        /// Connections that have passed CONNECT.
        connections: u32,
        /// It has messages of shared subscriptions that no other member has taken yet.
        is_passing_on: bool,
    },
    /// Asks how many messages of a persistent session go before its leases. Answered by [`ToWorker::CountedOlder`].
    CountOlder { connection: ConnectionId, client_id: ClientId },
    /// A request of the reader of pages with this number. Answered by [`ToWorker::Reader`].
    Reader { connection: ConnectionId, number: u64, request: Box<ReaderRequest> },
    /// A command about a connection with presence. A CONNECT is answered by [`ToWorker::Opened`].
    Presence(Box<PresenceCommand>),
    /// The same for a connection that has client events.
    PresenceWithEvents(Box<WithEvents>),
    /// The answer to [`ToWorker::FindReceivers`], in its order and as in [`ToCluster::Originated`]. Empty while this node does not serve.
    FoundReceivers { token: u64, receivers: Vec<(Targets, Recipients)> },
}

impl ToCluster {
    /// The CONNECT of a message, with or without presence.
    pub fn as_open(&self) -> Option<&Open> {
        match self {
            ToCluster::Open(open) => Some(open),
            ToCluster::Presence(command) => command.as_open(),
            ToCluster::PresenceWithEvents(with) => with.command.as_open(),
            _ => None,
        }
    }

    /// The end of a connection that a message reports, with or without presence.
    pub fn as_close(&self) -> Option<&Close> {
        match self {
            ToCluster::Close(close) => Some(close),
            ToCluster::Presence(command) => command.as_close(),
            _ => None,
        }
    }
}

/// A message to a worker, from the cluster thread or, for [`ToWorker::FromPeer`] and [`ToWorker::PeerTook`], from
/// another worker. Both share one channel, so that a message for subscribers arrives before the messages that it has caused.
/// The worker lets all other variants overtake the messages for subscribers.
#[derive(Debug)]
#[expect(missing_docs, reason = "fields such as `connection` and `token` mean the same in every variant")]
pub enum ToWorker {
    /// The answer to [`ToCluster::Open`]: [`Outcome::Opened`] or [`Outcome::Refused`].
    Opened { connection: ConnectionId, outcome: Outcome },
    /// The answer to [`ToCluster::Subscribe`] and [`ToCluster::Unsubscribe`]: [`Outcome::Codes`], `Stale` or `Refused`.
    Subscribed { connection: ConnectionId, token: u32, outcome: Outcome },
    /// The answer to [`ToCluster::Publish`].
    Published {
        connection: ConnectionId,
        token: u64,
        /// [`Outcome::Stored`] with the number of queues and nodes that have the message, or [`Outcome::Refused`];
        /// [`Outcome::Done`] for a placeholder, and after [`ToWorker::AwaitReaders`] or [`ToWorker::AwaitRoom`].
        outcome: Outcome,
    },
    /// Before the answer to a publish: one more [`ToWorker::Published`] comes when slow readers with persistent sessions have made
    /// room for the message.
    AwaitReaders { connection: ConnectionId, token: u64 },
    /// Before the answer to a publish: some of it has no room, and is held. One more [`ToWorker::Published`] comes when that has ended.
    AwaitRoom {
        connection: ConnectionId,
        token: u64,
        /// The memory of all messages that the node holds.
        held_bytes: usize,
    },
    /// Before [`ToWorker::Opened`]: the connection's first PUBLISH waits for [`ToWorker::WillsArrived`].
    AwaitWills { connection: ConnectionId },
    /// No earlier will on the topic of the connection's own can follow its messages any more.
    WillsArrived { connection: ConnectionId },
    /// The answer to [`ToCluster::EndExchange`]: [`Outcome::Done`], `NotFound`, `Stale` or `Refused`.
    ExchangeEnded { connection: ConnectionId, packet_id: u16, outcome: Outcome },
    /// Answers [`ToCluster::Acknowledge`]: it is stored that the client has received these messages.
    Acknowledged {
        connection: ConnectionId,
        /// The worker ignores this if the connection holds another epoch.
        epoch: u64,
        /// Queue numbers of the messages.
        received: Vec<u64>,
    },
    /// The answer to [`ToCluster::Settle`].
    Settled { connection: ConnectionId, token: u32 },
    /// Answers [`ToCluster::Settle`] if not every member has applied the routes in time.
    Unsettled { connection: ConnectionId, token: u32 },
    /// The answer to [`ToCluster::AwaitArrivals`].
    Arrived { connection: ConnectionId, token: u32 },
    /// Answered by [`ToCluster::Echoed`], after everything that this worker has for the cluster thread and for other
    /// workers.
    Echo { token: u64 },
    /// Messages from a persistent session's queue, in order, within the client's Receive Maximum.
    Deliver {
        connection: ConnectionId,
        /// The worker ignores this if the connection holds another epoch.
        epoch: u64,
        deliveries: Vec<Delivery>,
    },
    /// The shard has a new leader, which asks what this connection has sent to its client. Answered by
    /// [`ToCluster::Attached`].
    Attach {
        connection: ConnectionId,
        client_id: ClientId,
        /// The epoch that the connection should hold.
        epoch: u64,
    },
    /// The answer to [`ToCluster::ReportRights`].
    RightsReported { connection: ConnectionId },
    /// The shard has restrictions from an earlier connection. Answered by a whole [`ToCluster::ReportRights`], once the subscriptions of
    /// the session are restored.
    AskRights {
        connection: ConnectionId,
        /// The worker ignores this if the connection holds another epoch.
        epoch: u64,
    },
    /// Every member knows the routes of the subscriptions with which this epoch of a session began (K6). It may never come.
    RoutesKnown { connection: ConnectionId, epoch: u64 },
    /// The answer to [`ToCluster::ReadRetained`].
    Retained {
        connection: ConnectionId,
        token: u32,
        /// The messages in order; few enough to be sent at once.
        messages: Vec<Message>,
        /// Where to continue; `None` after the last message.
        next: Option<RetainedPosition>,
    },
    /// Answers [`ToCluster::Enqueue`]: [`Outcome::Pending`], `Stale` or `Refused`.
    Enqueued { connection: ConnectionId, token: u32, outcome: Outcome },
    /// Messages for this worker's connected subscribers, without confirmation.
    Forward(Vec<Message>),
    /// Messages from another node for this worker's connected subscribers. Answered by [`ToCluster::Took`].
    ForwardBatch {
        batch: u64,
        /// The messages in the order in which they were published, each with its position in the batch.
        messages: Vec<(u32, Message)>,
    },
    /// The answer to [`ToCluster::RequestCredit`].
    Credit { flow: Flow, bytes: usize },
    /// Messages from another worker for this worker's connected subscribers. Answered by [`ToWorker::PeerTook`].
    FromPeer {
        /// Number of the other worker.
        peer: u16,
        /// The messages in the order in which they were published.
        messages: Vec<PeerMessage>,
    },
    /// Answers [`ToWorker::FromPeer`].
    PeerTook {
        /// Number of the other worker.
        peer: u16,
        /// Number of batches processed since the last answer.
        batches: u32,
        /// Messages that subscribers have taken: the publisher's connection and the token of its receipt.
        taken: Vec<(ConnectionId, u64)>,
    },
    /// A message that a shard has leased to a member of a shared subscription on this worker. The member may have gone.
    LeaseOut {
        /// Reported back in [`ToCluster::MessageLeases`].
        lease: MessageLease,
        /// The message, which names the member.
        message: Message,
    },
    /// Asks for the receivers of a message that the broker itself publishes (a will). Answered by
    /// [`ToCluster::Originated`].
    Originate {
        token: u64,
        message: Message,
        /// The client that the will belongs to.
        author: Principal,
    },
    /// Asks for members of shared subscriptions for messages whose members have gone. Answered by
    /// [`ToCluster::Chosen`].
    Choose { token: u64, wanted: Vec<SelectionRequest> },
    /// Route changes to apply in order. Answered by [`ToCluster::RoutesApplied`].
    Routes {
        /// Incremented by each batch.
        number: u64,
        changes: Vec<RouteChange>,
    },
    /// An administrator has removed this suspended subscription from the session.
    Unsubscribed { connection: ConnectionId, epoch: u64, filter: Arc<str> },
    /// The connection has lost its client id. Answered by [`ToCluster::Released`].
    Evict {
        connection: ConnectionId,
        client_id: ClientId,
        /// The epoch that the connection held.
        epoch: u64,
        why: Evicted,
    },
    /// All bans, after each change and before the node serves. Answered by [`ToCluster::BansApplied`], unless newer ones come first.
    Bans {
        /// Incremented by each change.
        number: u64,
        bans: Bans,
    },
    /// Stored users or roles have changed. The worker drops the receipt once it has applied that to all its connections (K20).
    ReviewUsers(Arc<()>),
    /// Whether this node may accept CONNECT and PUBLISH now (K3). Starts as `false`.
    Serving(bool),
    /// The cluster declared this node unreachable while it was running: every connection has lost its client id, which
    /// other nodes may hold now. The worker closes them all (0x9C; 0x88 is for CONNACK only) without reporting their
    /// end.
    Fenced,
    /// Disconnects clients, at most this many per second, and ignores them from then on (DISCONNECT 0x9D or 0x9C;
    /// before 5.0: close). `has_peers`: the cluster has other nodes, to which they can go.
    Drain { rate: u32, has_peers: bool },
    /// The answer to [`ToCluster::CountOlder`]; without a count if the shard could not be asked.
    CountedOlder { connection: ConnectionId, count: Option<u32> },
    /// The cluster suspended this node, and these connections have lost their client ids meanwhile. Counts as a fence of the clock, as
    /// [`ToWorker::Fenced`] does.
    Revoked(Vec<(ConnectionId, Evicted)>),
    /// For how long clients stay connected while this node may not serve (K3).
    CutOffAfter { ms: u64 },
    /// The answer to [`ToCluster::Reader`].
    Reader { connection: ConnectionId, number: u64, answer: Box<ReaderAnswer> },
    /// Asks for the receivers of the broker's own messages. Answered by [`ToCluster::FoundReceivers`].
    FindReceivers { token: u64, messages: Vec<Message> },
}
