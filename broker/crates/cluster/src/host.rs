//! The shard host of a node. This file only dispatches; the parts own the state, in the order that a message passes them:
//!
//! 1. The `origin` is the node whose client publishes. It numbers a command in the stream of its shard, sends it to the
//!    leader on this or another node, and answers the client.
//! 2. The shard's `leader` combines commands into an entry and proposes it. When the entry is applied, it carries out the effects.
//! 3. The `receiver` is the node of a subscriber. It hands messages to the workers, and reads retained messages.
//!
//! They speak in `frames`, also within one node. What to send is decided at once, but sent at the end of the turn, in batches.

mod admin;
mod barrier;
mod captures;
mod fanout;
mod frames;
mod io;
mod leader;
mod leaders;
mod losses;
mod origin;
pub(super) mod ports;
mod readers;
mod receiver;
mod replicas;
mod requests;
pub(super) mod session_queues;
mod space;
pub(crate) mod suspensions;

use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::fence::is_fence;
use mqtt_model::identity::{ClientId, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::{Message, QoS};
use mqtt_replication::Stepping;
use mqtt_shard::bus::{ToCluster, ToWorker};
use mqtt_shard::message_queue::QueueCommand;
use mqtt_shard::message_queue::pages::ReaderAnswer;
use mqtt_shard::presence::PresenceCommand;
use mqtt_shard::space::holders::HolderUsage;
use mqtt_shard::{Command, Destination, Fanout, Page, PublishOnce, RightsCommand, Totals};
use tokio::time::Instant;

use self::admin::PartitionQueries;
use self::barrier::{Question, Subject, Target};
use self::captures::Captures;
use self::frames::ShardFrame;
use self::io::{Io, Mail};
use self::leaders::Leaders;
use self::origin::{Origin, OriginPort, Publisher, Receivers, ReplyTo};
use self::ports::{LocalFuture, ShardHostDeps};
use self::receiver::{PageRequest, Reader, Receiver};
use self::replicas::Replicas;
pub use self::space::rule::{Contents, Holder};
use crate::control::replica::Replica;
use crate::control::status::{Status, Waiting};

/// Interval at which expired items are removed and unanswered requests are repeated.
const TICK: Duration = Duration::from_millis(500);

/// Number of ticks that last at least `span`.
const fn ticks_of(span: Duration) -> u32 {
    span.as_millis().div_ceil(TICK.as_millis()) as u32 + 1
}

/// The shard host. It reaches the rest of the node through [`ports`].
pub(super) struct ShardHost {
    io: Rc<Io>,
    replicas: Rc<Replicas>,
    /// Never borrowed during a call of another part: they reach it through an [`OriginPort`].
    origin: Rc<RefCell<Origin>>,
    leaders: Rc<Leaders>,
    receiver: RefCell<Receiver>,
    partition_queries: RefCell<PartitionQueries>,
    captures: RefCell<Captures>,
}

impl ShardHost {
    /// Creates the shard host and starts its tasks.
    pub(super) fn build(deps: ShardHostDeps) -> Rc<ShardHost> {
        let (io, replicas) = (Rc::new(Io::new(deps)), Rc::<Replicas>::default());
        let origin = Rc::new(RefCell::new(Origin::new(io.clone(), replicas.clone())));
        let leaders = Rc::new(Leaders::new(io.clone(), OriginPort::new(&origin), replicas.clone()));
        let receiver = RefCell::new(Receiver::new(io.clone(), OriginPort::new(&origin)));
        let (partition_queries, captures) = Default::default();
        let host = Rc::new(ShardHost { io, replicas, origin, leaders, receiver, partition_queries, captures });
        let (turns, ticks) = (host.clone(), host.clone());
        host.io.deps.tasks.spawn(async move {
            let mut next_turn = None;
            loop {
                turns.io.end_of_turn.reached_by(next_turn).await;
                next_turn = turns.end_turn();
            }
        });
        host.io.deps.tasks.spawn(async move {
            loop {
                tokio::time::sleep(TICK).await;
                ticks.tick();
            }
        });
        host
    }

    fn origin(&self) -> RefMut<'_, Origin> {
        self.origin.borrow_mut()
    }

    fn receiver(&self) -> RefMut<'_, Receiver> {
        self.receiver.borrow_mut()
    }

    /// Sends everything that the turn has produced. Returns when the next log entry or the next try of held messages is due.
    fn end_turn(&self) -> Option<Instant> {
        let me = self.io.me();
        while let Some(mail) = self.io.next_mail() {
            match mail {
                Mail::Frame(frame) => self.handle(me, frame),
                Mail::Answer(shard, request, outcome) => self.leaders.answered(shard, request, &outcome),
            }
        }
        let next_try = self.origin().try_lines_early();
        self.origin().end_turn();
        self.receiver().end_turn();
        self.send_commands();
        self.leaders.end_turn().into_iter().chain(next_try).min()
    }

    fn send_commands(&self) {
        let me = self.io.me();
        let unsent = self.origin().shards_with_unsent();
        for shard in unsent {
            for (leader, commands) in std::iter::from_fn(|| self.origin().next_commands(shard)) {
                let may_piggyback = self.origin().may_piggyback(shard, &commands);
                let frame = ShardFrame::Commands { shard, commands };
                if leader == me.node {
                    self.handle(me, frame);
                } else if may_piggyback {
                    self.io.piggyback(leader, frame);
                } else {
                    self.io.send(leader, frame);
                }
            }
        }
    }

    fn tick(&self) {
        self.origin().tick();
        if self.leaders.shared().stores.is_full_alone() {
            self.origin().refuse_all_held();
        }
        self.partition_queries.borrow_mut().tick(&self.io);
        self.captures.borrow_mut().tick();
        self.leaders.measure();
        self.receiver().tick();
        self.leaders.tick();
        self.io.end_of_turn.ask();
    }

    /// Hands a frame to the part that it is for.
    fn handle(&self, from: NodeIncarnation, frame: ShardFrame) {
        let ShardHost { io, leaders, .. } = self;
        let sender = |incarnation| NodeIncarnation { node: from.node, incarnation };
        match frame {
            // To a leader.
            ShardFrame::Commands { shard, commands } => leaders.serve(from, shard, |led| led.accept(from, commands)),
            ShardFrame::Attached { shard, client_id, epoch, sent_to } => {
                leaders.attached(from, shard, &client_id, epoch, sent_to);
            }
            // Without an answer the other node asks again.
            ShardFrame::AskWills { shard, question } => {
                if let Some(answer) = leaders.with(shard, |led| led.read(|state| question.answer(state))) {
                    io.send_to(from, ShardFrame::Wills { shard, answer });
                }
            }
            ShardFrame::AskReaders(question) => leaders.asked_readers(from, question),
            ShardFrame::AskOutboxes { shard, number, scope } => {
                leaders.serve(from, shard, |led| led.asked_outboxes(from, number, scope));
            }
            ShardFrame::ReadRetained { shard, read, filter, after } => {
                leaders.serve(from, shard, |led| led.asked_page(from, PageRequest { shard, read, filter, after }));
            }
            ShardFrame::Survey { shard, number, filters } => {
                leaders.serve(from, shard, |led| led.asked_survey(from, number, filters));
            }
            ShardFrame::AskPartition { shard, read, partition, query } => {
                leaders.with(shard, |led| led.asked_partition(from, read, partition, query));
            }
            ShardFrame::AskNextPage { shard, connection, query } => {
                leaders.serve(from, shard, |led| led.asked_next_page(from, connection, query));
            }
            ShardFrame::Capacity(capacity) => {
                leaders.shared().stores.announced(from.node, capacity);
                io.end_of_turn.ask();
            }
            ShardFrame::PayerUsage { shard, report, holders, payers } => {
                leaders.reported(from, shard, report.with_holders(HolderUsage { payers: Some(*payers), ..holders }))
            }
            // No node sends these. They stay so that the later variants keep their numbers.
            ShardFrame::LeaseOut { .. }
            | ShardFrame::ReadSessions { .. }
            | ShardFrame::Sessions { .. }
            | ShardFrame::QueueLevel { .. }
            | ShardFrame::Usage { .. }
            | ShardFrame::QuotaUsage { .. }
            | ShardFrame::HolderUsage { .. }
            | ShardFrame::NominalRoom { .. } => {}
            // Without an answer the other leader asks again.
            ShardFrame::AskMembers { shard, asker, token, client_ids } => {
                if let Some(busy) = leaders.with(shard, |led| led.busy_members(client_ids)) {
                    io.send_to(from, ShardFrame::BusyMembers { shard: asker, of: shard, token, client_ids: busy });
                }
            }
            ShardFrame::BusyMembers { shard, of, token, client_ids } => {
                leaders.with(shard, |led| led.members_answered(of, token, &client_ids));
            }

            // To an origin.
            ShardFrame::Replies { shard, replies } => {
                let mut origin = self.origin();
                replies.into_iter().for_each(|(seq, outcome)| origin.answered(from.node, shard, seq, outcome));
            }
            ShardFrame::OpenedPart { shard, seq, part } => self.origin().opened_part(from.node, shard, seq, part),
            ShardFrame::Expects { shard, seq } => self.origin().expected(shard, seq),
            ShardFrame::Progress { shard, next } => self.origin().progressed(shard, next),
            ShardFrame::NotLeader { shard, leader } => self.origin().not_leader(shard, from.node, leader),
            ShardFrame::Relayed { shard, to, number } => {
                self.origin().arrived(shard, Destination::Node(sender(to)), number, None);
            }
            ShardFrame::Leased { shard, to, number } => {
                self.origin().arrived(shard, Destination::LeaseHolder(sender(to)), number, None);
            }
            ShardFrame::AwaitsSettlements { shard } => self.origin().hurry_settlements(shard, from.node),
            ShardFrame::HasSlowReaders { shard } => self.origin().resume(|slow| slow.announced(shard, from.node)),
            ShardFrame::ReadersTook { shard, numbers } => self.origin().resume(|slow| slow.answered(shard, &numbers)),
            ShardFrame::Wills { shard, answer } => self.origin().will_barrier.answered(shard, &answer),
            ShardFrame::Fence { origin, key, via } => self.origin().pass_fence(origin, key, via),
            ShardFrame::AskCloses { shard, number } => self.origin().asked_closes(from, shard, number),
            ShardFrame::ClosesStored { shard, number } => self.origin().will_barrier.confirmed(from, shard, number),
            ShardFrame::AskArrivals { number } => {
                self.origin().asked(Question { from, number, subject: Subject::Arrivals });
            }
            ShardFrame::AskUnderWay { number, scope } => {
                self.origin().asked(Question { from, number, subject: Subject::Retained(scope) });
            }

            // To a receiver.
            ShardFrame::Deliver { connection, epoch, deliveries } => {
                io.to_worker(connection, ToWorker::Deliver { connection, epoch, deliveries });
            }
            ShardFrame::Evict { client_id, epoch, .. } if faults::has(Bug::KeepOlderConnection) => {
                self.worker(ToCluster::Released { client_id, epoch });
            }
            ShardFrame::Evict { connection, client_id, epoch, why } => {
                io.to_worker(connection, ToWorker::Evict { connection, client_id, epoch, why });
            }
            ShardFrame::Attach { shard, term, connection, client_id, epoch } => {
                // The answer goes to the known leader.
                self.origin().leader_known(shard, from.node, term);
                io.to_worker(connection, ToWorker::Attach { connection, client_id, epoch });
            }
            ShardFrame::Unsubscribed { connection, epoch, filter } => {
                io.to_worker(connection, ToWorker::Unsubscribed { connection, epoch, filter })
            }
            ShardFrame::RoutesKnown { connection, epoch } => {
                io.to_worker(connection, ToWorker::RoutesKnown { connection, epoch })
            }
            ShardFrame::AskRights { connection, epoch } => {
                io.to_worker(connection, ToWorker::AskRights { connection, epoch })
            }
            ShardFrame::Relay { to, .. } | ShardFrame::LeasesOut { to, .. } if to != io.me().incarnation => {}
            ShardFrame::Relay { shard, number, message, .. } => self.receiver().relay(from, shard, number, message),
            ShardFrame::LeasesOut { shard, first, messages, .. } => {
                let mut receiver = self.receiver();
                (first..)
                    .zip(messages)
                    .for_each(|(number, message)| receiver.lease(from, shard, number, message.decode()));
            }
            ShardFrame::Arrivals { number } => self.receiver().barrier_answered(number, Target::Node(from.node)),
            ShardFrame::UnderWayKept { number } => self.receiver().under_way_kept(number, from.node, None),
            ShardFrame::UnderWayCounted { number, count } => {
                self.receiver().under_way_kept(number, from.node, Some(count));
            }
            ShardFrame::OutboxesKept { shard, number } => self.receiver().outboxes_kept(number, shard, from.node),
            ShardFrame::Surveyed { shard, number, may_match } => self.receiver().surveyed(number, shard, &may_match),
            ShardFrame::Retained { read, messages, next } => self.receiver().page(read, Page { messages, next }),
            ShardFrame::Partition { read, answer } => self.partition_queries.borrow_mut().answered(read, answer),
            ShardFrame::NextPage { connection, number, answer } => {
                io.to_reader(connection, number, ReaderAnswer::Page(answer))
            }
        }
    }
}

/// What the node calls: from the cluster thread, and never while another of these methods runs.
impl ShardHost {
    /// Handles a worker's message about sessions or publishes.
    pub(crate) fn worker(&self, message: ToCluster) {
        let shard_of = |client_id: &str| self.io.shard_of_client(client_id);
        let request = |shard, command, reply_to| self.origin().request(shard, command, reply_to);
        match message {
            ToCluster::Publish { connection, token, message, targets, .. } if is_fence(&message) => {
                self.origin().fence(Publisher { connection, token }, &message, &targets);
            }
            ToCluster::Publish { connection, token, patience, epoch, message, targets, recipients } => {
                let publisher = (message.qos > QoS::AtMostOnce).then_some(Publisher { connection, token });
                let receivers = Receivers { targets, members: recipients };
                self.origin().publish(publisher, patience, epoch, message, receivers);
            }
            ToCluster::PublishOnce {
                connection,
                token,
                patience,
                client_id,
                epoch,
                packet_id,
                message,
                targets,
                recipients,
            } => {
                let publish = PublishOnce { client_id, epoch, packet_id, message, fanout: Fanout::default() };
                let receivers = Receivers { targets, members: recipients };
                self.origin().publish_once(Publisher { connection, token }, patience, publish, receivers);
            }
            ToCluster::HeardRefusal { connection, token } => {
                self.origin().heard_refusal(Publisher { connection, token })
            }
            ToCluster::StopWaiting { connection } => self.origin().stop_waiting(connection),
            ToCluster::Echoed { token } => {
                self.origin().echoed(token);
                self.receiver().echoed(token);
            }
            ToCluster::Open(open) => {
                let reply_to = ReplyTo::Open(open.connection);
                request(shard_of(&open.client_id), Command::Open(open), reply_to);
            }
            ToCluster::Close(close) => self.origin().close(Command::Close(close)),
            ToCluster::Presence(command) => match begun_connection(&command) {
                Some((client_id, reply_to)) => request(shard_of(&client_id), Command::Presence(command), reply_to),
                None => self.origin().close(Command::Presence(command)),
            },
            ToCluster::PresenceWithEvents(with) => {
                if let Some((client_id, reply_to)) = begun_connection(&with.command) {
                    request(shard_of(&client_id), Command::PresenceWithEvents(with), reply_to);
                }
            }
            ToCluster::FoundReceivers { token, receivers } => {
                if let Some(leader) = self.leaders.awaiting(token) {
                    leader.borrow_mut().presence_routed(receivers);
                }
            }
            ToCluster::ReportRights { connection, report } => {
                let shard = shard_of(&report.client_id);
                request(shard, RightsCommand::Report(*report).into(), ReplyTo::Rights(connection));
            }
            ToCluster::Subscribe { connection, token, client_id, epoch, subscriptions } => {
                let reply_to = ReplyTo::Subscribe { connection, token };
                request(shard_of(&client_id), Command::Subscribe { client_id, epoch, subscriptions }, reply_to);
            }
            ToCluster::Unsubscribe { connection, token, client_id, epoch, filters } => {
                let reply_to = ReplyTo::Subscribe { connection, token };
                request(shard_of(&client_id), Command::Unsubscribe { client_id, epoch, filters }, reply_to);
            }
            ToCluster::EndExchange { connection, client_id, epoch, packet_id } => {
                let reply_to = ReplyTo::EndExchange { connection, packet_id };
                request(shard_of(&client_id), Command::EndExchange { client_id, epoch, packet_id }, reply_to);
            }
            ToCluster::Acknowledge { connection, client_id, epoch, acks } => {
                let received = acks.iter().any(|ack| ack.received().is_some());
                let reply_to = if received { ReplyTo::Acknowledge(connection) } else { ReplyTo::Nobody };
                request(shard_of(&client_id), Command::Acknowledge { client_id, epoch, acks }, reply_to);
            }
            ToCluster::Released { client_id, epoch } => {
                request(shard_of(&client_id), Command::Released { client_id, epoch }, ReplyTo::Nobody);
            }
            ToCluster::Enqueue { connection, token, client_id, epoch, filter, messages, next } => {
                let reply_to = ReplyTo::Enqueue { connection, token };
                request(shard_of(&client_id), Command::Enqueue { client_id, epoch, filter, messages, next }, reply_to);
            }
            ToCluster::GroupMember { shard, membership, command } => {
                request(
                    Some(shard),
                    Command::MessageQueues(QueueCommand::Member(membership, command)),
                    ReplyTo::Nobody,
                );
            }
            ToCluster::CountOlder { connection, client_id } => {
                let shard = shard_of(&client_id);
                request(
                    shard,
                    Command::MessageQueues(QueueCommand::CountOlder(client_id)),
                    ReplyTo::CountOlder(connection),
                );
            }
            ToCluster::Reader { connection, number, request } => self.serve_reader(connection, number, *request),
            ToCluster::Chosen { token, chosen } => match self.leaders.awaiting(token) {
                Some(leader) => leader.borrow_mut().chosen(chosen),
                None => self.origin().chosen(token, chosen),
            },
            ToCluster::Originated { token, permitted, receivers } => {
                if let Some(leader) = self.leaders.awaiting(token) {
                    leader.borrow_mut().fire_will(token, permitted, receivers);
                }
            }
            ToCluster::Attached { client_id, epoch, sent_to } => self.receiver().attached(client_id, epoch, sent_to),
            ToCluster::MessageLeases(ended) => self.receiver().leases_ended(ended),
            ToCluster::AwaitArrivals { connection, token } => self.receiver().await_arrivals(connection, token),
            ToCluster::ReadRetained { connection, token, filter, place } => {
                self.receiver().read_retained(Reader::Subscriber { connection, token }, filter, place);
            }
            ToCluster::ReadRetainedTopics { connection, topics } => self.receiver().read_topics(connection, topics),
            ToCluster::Route { .. }
            | ToCluster::Settle { .. }
            | ToCluster::RoutesApplied { .. }
            | ToCluster::BansApplied { .. }
            | ToCluster::Took { .. }
            | ToCluster::Taken(_)
            | ToCluster::RequestCredit { .. }
            | ToCluster::Connections { .. } => debug_assert!(false, "routes and figures are the cluster's"),
        }
    }

    /// Starts this node's replica of `shard` from what the log has of it, empty or not. Called once, until
    /// [`ShardHost::stopped`].
    pub(crate) fn start(&self, shard: ShardId) -> LocalFuture<std::io::Result<Rc<dyn Replica>>> {
        Box::pin(self.leaders.clone().start_replica(shard))
    }

    /// The replica was shut down: this node no longer leads it, and its log may be erased after this call.
    pub(crate) fn stopped(&self, shard: ShardId) {
        self.leaders.resign(shard);
        if let Some(group) = self.replicas.remove(shard) {
            self.io.deps.tasks.spawn(Stepping::free(group));
        }
    }

    /// A link is up. A link to an earlier incarnation of the node was reported down before.
    pub(crate) fn link_up(&self, peer: NodeIncarnation) {
        self.io.link_up(peer);
        self.origin().link_up(peer.node);
        self.receiver().link_up();
        self.leaders.shared().stores.link_up(&self.io, peer.node);
        self.leaders.each(|leader| leader.link_up(peer));
        self.io.end_of_turn.ask();
    }

    /// The link is gone, with all frames in transit.
    pub(crate) fn link_down(&self, peer: NodeIncarnation) {
        self.io.losses.borrow_mut().add(peer.node);
        self.origin().link_down(peer.node);
        self.leaders.link_down(peer);
    }

    /// The way to a node of which `Mesh::is_crowded` was true takes more again.
    pub(crate) fn link_has_room(&self, peer: NodeIncarnation) {
        // Deliveries come last, since those of a broadcast fill the link again.
        self.send_commands();
        self.leaders.each(|leader| leader.relay_to_node(peer));
        self.leaders.each(|leader| leader.answer_page_queries());
        self.leaders.resume_deliveries(peer.node);
        self.io.end_of_turn.ask();
    }

    /// A frame that the peer sent with `Mesh::send_shard`.
    pub(crate) fn frame(&self, from: NodeIncarnation, frame: Bytes) {
        match ShardFrame::decode(&frame) {
            Some(mut frame) => {
                self.receiver().share_messages(&mut frame);
                self.handle(from, frame);
            }
            None => tracing::warn!(node = %from.node, "ignored a frame of an unknown version"),
        }
    }

    /// A node (perhaps this one) has announced that it leads `shard` since this term.
    pub(crate) fn leader_known(&self, shard: ShardId, leader: NodeId, term: u64) {
        self.origin().leader_known(shard, leader, term);
        self.receiver().ask_again(shard);
    }

    /// These incarnations have ended (declared unreachable, restarted, or left): leaders propose `NodeGone` for each.
    /// Called whenever there are new ones; `Directory::ended` has the full list.
    pub(crate) fn ended(&self, origins: &[NodeIncarnation]) {
        self.leaders.each(|leader| leader.propose_ends(origins));
    }

    /// The `Directory` may have another cluster version, other limits, other message queues or denied members: leaders follow it.
    pub(crate) fn settings_changed(&self) {
        // Until the next tick, publishers could fill the small store of a new cluster.
        self.leaders.measure();
        self.leaders.each(|leader| leader.propose_settings());
        for node in self.io.deps.directory.denied() {
            self.leaders.each(|leader| leader.relay_to_node(node));
        }
    }

    /// The nodes that are linked and silent now, each with the time by which it had stopped.
    pub(crate) fn set_silent(&self, silent: Vec<(NodeId, Instant)>) {
        self.io.losses.borrow_mut().set_silent(silent);
    }

    /// While a node may only have paused, no request is refused for being late. Afterwards the late ones are, at once (K3).
    pub(crate) fn hold_deadlines(&self, holds: bool) {
        if self.io.holds_deadlines.replace(holds) && !holds {
            self.origin().refuse_overdue();
            self.io.end_of_turn.ask();
        }
    }

    /// This node must stop serving: refuses unanswered CONNECTs, and undoes them if they are stored later (K3).
    pub(crate) fn withdraw_opens(&self) {
        self.origin().withdraw_opens();
    }

    /// The cluster ended this incarnation while the process was running. From now on `Mesh::me` returns the new one,
    /// numbering starts again, and the workers close every connection ([`mqtt_shard::bus::ToWorker::Fenced`]).
    pub(crate) fn begin_incarnation(&self) {
        self.io.losses.borrow_mut().add(self.io.me().node);
        self.receiver.replace(Receiver::new(self.io.clone(), OriginPort::new(&self.origin)));
        self.origin().begin_incarnation();
        self.leaders.begin_incarnation();
    }

    /// A `Forwarder::forward` is complete. `reached`: the node that has the message; without one, the node was declared
    /// unreachable, and its subscribers are disconnected.
    pub(crate) fn forwarded(&self, key: u64, reached: Option<NodeId>) {
        self.origin().forwarded(key, reached);
    }

    /// The node has received a message of `Forwarder::forward`, but a slow subscriber has not taken it yet.
    pub(crate) fn forward_arrived(&self, key: u64) {
        self.origin().set_held(key, true);
        self.io.end_of_turn.ask();
    }

    /// That is not known any more, since the link to the node was lost.
    pub(crate) fn forward_unconfirmed(&self, key: u64) {
        self.origin().set_held(key, false);
    }

    /// The subscriber on `node` has taken the message, which completes the forward.
    pub(crate) fn forward_taken(&self, key: u64, node: NodeId) {
        self.origin().set_held(key, false);
        self.origin().forwarded(key, Some(node));
    }

    /// The node was declared unreachable, and the message was for a member of a shared subscription there: another
    /// member must get it. The forward is complete when that member has it.
    pub(crate) fn member_lost(&self, key: u64, message: Message) {
        self.origin().member_lost(key, message);
    }

    /// The latest time in the entries that the replicas here have applied, in milliseconds of cluster time.
    pub(crate) fn applied_ms(&self) -> u64 {
        self.replicas.applied_ms()
    }

    /// Bytes of this node's commands that no shard has answered.
    pub(crate) fn unanswered_bytes(&self) -> usize {
        self.origin().unanswered_bytes()
    }

    /// Whether shards have so much of this node's messages still to store that other commands wait long, or a store could overflow.
    pub(crate) fn is_behind(&self) -> bool {
        let origin = self.origin();
        origin.is_behind() || self.leaders.shared().stores.pauses_publishers(&self.io, origin.message_bytes())
    }

    /// Whether a node has announced that its store is full.
    pub(crate) fn is_store_full(&self, node: NodeId) -> bool {
        self.leaders.shared().stores.is_full(node)
    }

    /// Whether the store of a node can hold all of these shards; `None` while the size of one is unknown.
    pub(crate) fn can_store_hold(&self, node: NodeId, shards: impl Iterator<Item = ShardId>) -> Option<bool> {
        self.leaders.shared().stores.can_hold(self.io.me().node, node, shards)
    }

    /// Whether a copy of this node's replica of a shard, one of so many, takes next to nothing from the store of another node.
    pub(crate) fn is_negligible_for(&self, node: NodeId, shard: ShardId, shards: u16) -> bool {
        let live_bytes = self.replicas.group(shard).map(|group| group.with(|state| state.live_bytes()));
        live_bytes.is_some_and(|bytes| self.leaders.shared().stores.is_negligible(node, bytes, shards))
    }

    /// What takes the space of this node's store; `None` without a plan.
    pub(crate) fn contents(&self) -> Option<Contents> {
        self.leaders.shared().stores.contents(self.io.me().node)
    }

    /// The publishers of this node that wait for room.
    pub(crate) fn waiting(&self) -> Waiting {
        self.origin().waiting()
    }

    /// Figures of the shards that this node leads.
    pub(crate) fn totals(&self) -> Totals {
        let mut totals = Totals::default();
        self.leaders.each(|leader| totals += leader.read(|state| state.totals_of_clients()));
        totals
    }

    /// Fills in what a node's status says about its shards, its store and its publishers.
    pub(crate) fn add_figures(&self, status: &mut Status) {
        status.totals = self.totals();
        status.waiting = self.waiting();
        let (shared, directory) = (self.leaders.shared(), &self.io.deps.directory);
        status.commits = shared.commits;
        status.overflows = shared.overflows.clone();
        status.outlook = shared.stores.outlook(self.io.me().node);
        status.quotas = shared.stores.quotas.outlooks(&directory.quotas(), directory.shards());
    }
}

/// The client whose presence a command begins, and who waits for the answer.
fn begun_connection(command: &PresenceCommand) -> Option<(ClientId, ReplyTo)> {
    match command {
        PresenceCommand::Open(open, _) => Some((open.client_id.clone(), ReplyTo::Open(open.connection))),
        PresenceCommand::Track(client_id, ..) => Some((client_id.clone(), ReplyTo::Nobody)),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
