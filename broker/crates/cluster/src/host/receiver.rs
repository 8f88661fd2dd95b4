//! This node as the receiver of messages: it accepts those from the outboxes of shards for its subscribers, runs their barriers,
//! and reads retained messages.

mod copies;
mod leases;
mod retained_reads;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{ClientId, ConnectionId, NodeIncarnation, ShardId};
use mqtt_model::message::Message;
use mqtt_model::shared_subscription::MessageLease;
use mqtt_shard::bus::{LeaseEnd, ToWorker};
use mqtt_shard::{Page, RetainedPosition};

use self::copies::Copies;
use self::leases::EndedLeases;
pub(super) use self::retained_reads::{PageRequest, Reader};
use self::retained_reads::{ReadStep, Reads};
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
    /// The last number of a message lease that was accepted from each shard.
    leased: BTreeMap<ShardId, u64>,
    ended_leases: EndedLeases,
    barriers: Barriers,
    reads: Reads,
    copies: Copies,
}

impl Receiver {
    pub(super) fn new(io: Rc<Io>, origin: OriginPort) -> Receiver {
        let (barriers, reads) = (Barriers::new(io.keys.clone()), Reads::new(io.keys.clone()));
        let (relayed, leased, ended_leases, copies) = Default::default();
        Receiver { io, origin, relayed, leased, ended_leases, barriers, reads, copies }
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
            self.io.send(leader.node, ShardFrame::Relayed { shard, to: self.io.me().incarnation, number });
        }
    }

    /// Handles a message that is leased to a member of a shared subscription on this incarnation.
    pub(super) fn lease(&mut self, leader: NodeIncarnation, shard: ShardId, number: u64, message: Message) {
        let to = self.io.me().incarnation;
        let lease_out = || self.io.deps.workers.lease_out(MessageLease { shard, run: to, number }, message);
        if let Some(number) = accept_once(self.leased.entry(shard).or_default(), number, lease_out) {
            self.io.send(leader.node, ShardFrame::Leased { shard, to, number });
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
        let step = self.barriers.await_arrivals(connection, token, || everybody(&self.io));
        self.take_step(step);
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
        self.reads.drop_earlier(connection).into_iter().for_each(|earlier| self.barriers.leave(earlier));
    }

    fn begin_read(&mut self, reader: Reader, filter: Arc<str>, place: RetainedPosition) {
        let is_first = matches!(reader, Reader::Subscriber { .. }) && place == RetainedPosition::default();
        // Without a cluster the reader is dropped, which tells an administrator that there is no answer.
        let Some(request) = self.reads.begin(reader, filter, place, self.io.deps.directory.shards()) else { return };
        if !is_first || faults::has(Bug::RetainLateMessages) {
            return self.ask(request);
        }
        self.reads.hold(request.read);
        let scope = (!request.filter.contains(['+', '#'])).then_some(request.shard);
        let step = self.barriers.join(scope, request.read, || everybody(&self.io));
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

    fn take_step(&mut self, Step { requests, reads, arrived }: Step) {
        for (to, frame) in requests {
            match to {
                Target::Node(node) => self.io.send(node, frame),
                Target::Shard(shard) => self.origin.send_to_leader(shard, frame),
            }
        }
        for read in reads {
            self.reads.release(read).into_iter().for_each(|request| self.ask(request));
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
        match self.reads.answered(read, page) {
            None => {}
            Some(ReadStep::Ask(request)) => self.ask(request),
            Some(ReadStep::Answer { reader: Reader::Subscriber { connection, token }, messages, next, .. }) => {
                self.io.to_worker(connection, ToWorker::Retained { connection, token, messages, next });
            }
            Some(ReadStep::Answer { reader: Reader::Administrator(listing), filter, messages, next }) => {
                if let Some((listing, place)) = listing.add(messages, next) {
                    self.read_retained(Reader::Administrator(listing), filter, place);
                }
            }
        }
    }

    pub(super) fn end_turn(&mut self) {
        self.ended_leases.report(|shard, command, reply_to| self.origin.submit(shard, command, reply_to));
    }

    /// Repeats unanswered requests: they are lost without a leader or a link.
    pub(super) fn tick(&mut self) {
        self.ended_leases.tick();
        self.copies.sweep();
        debug_assert_eq!(self.barriers.waiting(), self.reads.held(), "barriers are for reads that somebody wants (K9)");
        let step = self.barriers.tick(|| everybody(&self.io));
        self.take_step(step);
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
