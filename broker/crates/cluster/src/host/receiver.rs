//! This node as the receiver of messages: it accepts those from the outboxes of shards for its subscribers, runs their barriers,
//! and reads retained messages.

mod copies;
mod leases;
mod relay_receipts;
mod retained_reads;
mod surveys;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, ConnectionId, NodeId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_model::shared_subscription::MessageLease;
use mqtt_shard::bus::{LeaseEnd, ToWorker};
use mqtt_shard::{Page, RetainedPosition};

use self::copies::Copies;
use self::leases::EndedLeases;
use self::relay_receipts::RelayReceipts;
use self::retained_reads::{Answer, Reads};
pub(super) use self::retained_reads::{PageRequest, Reader};
use self::surveys::Surveys;
use crate::host::admin::Listing;
use crate::host::barrier::{Barriers, Everybody, Step, Target};
use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::host::origin::OriginPort;

/// The state of one incarnation; the next gets a new one.
pub(super) struct Receiver {
    io: Rc<Io>,
    origin: OriginPort,
    /// The last number that was accepted from the outbox of each shard.
    relayed: BTreeMap<ShardId, u64>,
    receipts: RelayReceipts,
    /// The last number of a message lease that was accepted from each shard.
    leased: BTreeMap<ShardId, u64>,
    /// Those that are confirmed at the end of the turn, with the leader of each shard.
    lease_receipts: BTreeMap<ShardId, (NodeId, u64)>,
    ended_leases: EndedLeases,
    barriers: Barriers,
    /// The connections that have asked to wait for arrivals in this turn, with their tokens.
    awaiting: Vec<(ConnectionId, u32)>,
    surveys: Surveys,
    reads: Reads,
    copies: Copies,
}

impl Receiver {
    pub(super) fn new(io: Rc<Io>, origin: OriginPort) -> Receiver {
        let (barriers, reads) = (Barriers::new(io.keys.clone()), Reads::new(io.keys.clone()));
        let (relayed, receipts, leased, lease_receipts, ended_leases, awaiting, surveys, copies) = Default::default();
        Receiver {
            io,
            origin,
            relayed,
            receipts,
            leased,
            lease_receipts,
            ended_leases,
            barriers,
            awaiting,
            surveys,
            reads,
            copies,
        }
    }

    /// Replaces the messages in a frame from another node by the equal ones that clients here are getting already.
    pub(super) fn share_messages(&mut self, frame: &mut ShardFrame) {
        match frame {
            ShardFrame::Deliver { deliveries, .. } => self.copies.share_deliveries(deliveries),
            ShardFrame::Retained { messages, .. } => self.copies.share_payloads(messages),
            _ => {}
        }
    }

    /// Handles a message for the connected subscribers of this incarnation.
    pub(super) fn relay(&mut self, leader: NodeIncarnation, shard: ShardId, number: u64, message: Message) {
        let deliver = || self.io.deps.workers.deliver_locally(message);
        if let Some(number) = accept_once(self.relayed.entry(shard).or_default(), number, deliver) {
            self.receipts.add(&self.io, leader.node, shard, number);
        }
    }

    pub(super) fn echoed(&mut self, token: u64) {
        self.receipts.echoed(&self.io, token);
    }

    /// Handles a message that is leased to a member of a shared subscription on this incarnation.
    pub(super) fn lease(&mut self, leader: NodeIncarnation, shard: ShardId, number: u64, message: Message) {
        let to = self.io.me().incarnation;
        let lease_out = || self.io.deps.workers.lease_out(MessageLease { shard, run: to, number }, message);
        if let Some(number) = accept_once(self.leased.entry(shard).or_default(), number, lease_out) {
            self.lease_receipts.insert(shard, (leader.node, number));
            self.io.end_of_turn.ask();
        }
    }

    pub(super) fn leases_ended(&mut self, ended: Vec<(MessageLease, LeaseEnd)>) {
        let incarnation = self.io.me().incarnation;
        // Leases to an earlier incarnation of this node have passed to other members.
        for (lease, end) in ended.into_iter().filter(|(lease, _)| lease.run == incarnation) {
            self.ended_leases.add(lease, end);
        }
        self.io.end_of_turn.ask();
    }

    /// Tells the leader of a session what its connection has sent to the client.
    pub(super) fn attached(&self, client_id: ClientId, epoch: u64, sent_to: u64) {
        if let Some(shard) = self.io.shard_of_client(&client_id) {
            self.origin.send_to_leader(shard, ShardFrame::Attached { shard, client_id, epoch, sent_to });
        }
    }

    pub(super) fn await_arrivals(&mut self, connection: ConnectionId, token: u32) {
        self.awaiting.push((connection, token));
        self.io.end_of_turn.ask();
    }

    /// Reads a page of retained messages. A subscriber's first page waits for a barrier.
    pub(super) fn read_retained(&mut self, reader: Reader, filter: Arc<str>, place: RetainedPosition) {
        if let Reader::Subscriber { connection, .. } = reader {
            self.drop_reads(connection);
        }
        self.begin_read(reader, filter, place);
    }

    /// Reads the retained messages of several topics of a subscriber at once.
    pub(super) fn read_topics(&mut self, connection: ConnectionId, topics: Vec<(u32, Arc<str>)>) {
        self.drop_reads(connection);
        for (token, topic) in topics {
            self.begin_read(Reader::Subscriber { connection, token }, topic, RetainedPosition::default());
        }
    }

    fn drop_reads(&mut self, connection: ConnectionId) {
        for earlier in self.reads.drop_earlier(connection) {
            self.barriers.leave(earlier);
            self.surveys.leave(earlier);
        }
        self.io.end_of_turn.ask();
    }

    fn begin_read(&mut self, reader: Reader, filter: Arc<str>, place: RetainedPosition) {
        let is_first = matches!(reader, Reader::Subscriber { .. }) && place == RetainedPosition::default();
        let scope = self.io.shard_of_topic(&filter).filter(|_| !filter.contains(['+', '#']));
        // Without a cluster the reader is dropped, which tells an administrator that there is no answer.
        let Some(read) = self.reads.begin(reader, filter, place, self.io.deps.directory.shards()) else { return };
        if !is_first || faults::has(Bug::RetainLateMessages) {
            self.reads.queue(read);
            return self.io.end_of_turn.ask();
        }
        self.reads.hold(read);
        let step = self.barriers.join(scope, read, || everybody(&self.io));
        self.take_step(step);
    }

    /// Reads retained messages for an administrator: shard by shard, starting with the shard of `after`.
    pub(super) fn list_retained(&mut self, listing: Listing, filter: Arc<str>, after: Option<Arc<str>>) {
        let shard = after.as_deref().and_then(|topic| self.io.shard_of_topic(topic)).unwrap_or_default();
        self.read_retained(Reader::Administrator(listing), filter, RetainedPosition { shard, after });
    }

    pub(super) fn barrier_answered(&mut self, number: u64, by: Target) {
        let step = self.barriers.answered(number, by, || everybody(&self.io));
        self.take_step(step);
    }

    /// A member has stored its pending retained messages, and has put `count` into outboxes.
    pub(super) fn under_way_kept(&mut self, number: u64, member: NodeId, count: Option<u64>) {
        self.barriers.outboxes.counted(member, count);
        self.barrier_answered(number, Target::Node(member));
    }

    pub(super) fn outboxes_kept(&mut self, number: u64, shard: ShardId, leader: NodeId) {
        self.barriers.outboxes.answered_by(leader);
        self.barrier_answered(number, Target::Shard(shard));
    }

    /// The peer may be a new incarnation, which counts from 0.
    pub(super) fn link_up(&mut self) {
        self.barriers.outboxes.forget();
    }

    fn take_step(&mut self, Step { requests, reads, arrived }: Step) {
        for (to, frame) in requests {
            match to {
                Target::Node(node) => self.io.send(node, frame),
                Target::Shard(shard) => self.origin.send_to_leader(shard, frame),
            }
        }
        for read in reads {
            match self.reads.release(read) {
                Some(filter) => self.surveys.join(read, filter),
                None => self.reads.queue(read),
            }
            self.io.end_of_turn.ask();
        }
        for (connection, token) in arrived {
            self.io.to_worker(connection, ToWorker::Arrived { connection, token });
        }
    }

    fn ask(&self, PageRequest { shard, read, filter, after }: PageRequest) {
        self.origin.send_to_leader(shard, ShardFrame::ReadRetained { shard, read, filter, after });
    }

    /// A leader has sent a page of retained messages.
    pub(super) fn page(&mut self, read: u64, page: Page) {
        self.reads.answered(read, page).into_iter().for_each(|answer| self.pass_on(answer));
        self.io.end_of_turn.ask();
    }

    /// A leader has answered a survey.
    pub(super) fn surveyed(&mut self, number: u64, shard: ShardId, may_match: &[bool]) {
        for (read, shards) in self.surveys.answered(number, shard, may_match) {
            self.reads.narrow(read, shards).into_iter().for_each(|answer| self.pass_on(answer));
        }
        self.io.end_of_turn.ask();
    }

    fn pass_on(&mut self, Answer { reader, filter, messages, next }: Answer) {
        match reader {
            Reader::Subscriber { connection, token } => {
                self.io.to_worker(connection, ToWorker::Retained { connection, token, messages, next });
            }
            Reader::Administrator(listing) => {
                if let Some((listing, place)) = listing.add(messages, next) {
                    self.read_retained(Reader::Administrator(listing), filter, place);
                }
            }
        }
    }

    pub(super) fn end_turn(&mut self) {
        self.receipts.end_turn(&self.io);
        while let Some((shard, (leader, number))) = self.lease_receipts.pop_first() {
            let receipt = ShardFrame::Leased { shard, to: self.io.me().incarnation, number };
            self.io.piggyback(leader, receipt);
        }
        self.ended_leases.report(|shard, command, reply_to| self.origin.submit(shard, command, reply_to));
        if !self.awaiting.is_empty() {
            let step = self.barriers.await_arrivals(std::mem::take(&mut self.awaiting), || everybody(&self.io));
            self.take_step(step);
        }
        for (shard, frame) in self.surveys.begin(&self.io.keys, || self.io.deps.directory.shards()) {
            self.origin.send_to_leader(shard, frame);
        }
        self.reads.next_requests().into_iter().for_each(|request| self.ask(request));
    }

    /// A shard has a new leader, which gets the requests that the last one has not answered.
    pub(super) fn ask_again(&mut self, shard: ShardId) {
        self.barriers.outboxes.forget();
        for frame in self.barriers.unanswered_by(shard).chain(self.surveys.unanswered_by(shard)) {
            self.origin.send_to_leader(shard, frame);
        }
        self.reads.unanswered_by(shard).for_each(|request| self.ask(request));
    }

    /// Repeats unanswered requests: they are lost without a leader or a link.
    pub(super) fn tick(&mut self) {
        self.ended_leases.tick();
        self.copies.sweep();
        debug_assert_eq!(self.barriers.waiting(), self.reads.held(), "barriers are for reads that somebody wants (K9)");
        let step = self.barriers.tick(|| everybody(&self.io));
        self.take_step(step);
        self.surveys.tick().into_iter().for_each(|(shard, frame)| self.origin.send_to_leader(shard, frame));
        self.reads.tick().into_iter().for_each(|request| self.ask(request));
    }
}

fn everybody(io: &Io) -> Everybody {
    let mut members = io.deps.directory.members();
    members.insert(io.me().node);
    (members, io.deps.directory.shards())
}

/// Calls `accept` if `number` follows `last`, so each number is accepted once even if the leader changes. Returns the last accepted
/// number, unless numbers before `number` are missing.
fn accept_once(last: &mut u64, number: u64, accept: impl FnOnce()) -> Option<u64> {
    if number == *last + 1 {
        *last = number;
        accept();
    }
    (number <= *last).then_some(*last)
}
