//! The leader of one shard in one term: combines commands into entries, and carries out the effects of applied entries.
//!
//! It reads only its own shard. It reaches other shards and nodes with frames and with commands, and is dropped, with all that it
//! knows, when the leadership ends.

mod deliveries;
mod gathering;
mod large_sessions;
mod outbox_cursors;
mod outboxes;
mod pacing;
mod pages;
mod partitions;
mod presence;
pub(super) mod proposals;
mod queries;
mod redistribution;
pub(super) mod schedule;
mod search_throttle;
mod session_reader;
mod sessions;
mod settlements;
mod slow_readers;
mod space;
pub(super) mod wills;
mod withholding;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{NodeId, NodeIncarnation, ShardId};
use mqtt_model::queue_segment::SegmentRead;
use mqtt_replication::{Group, Position};
use mqtt_runtime::latency::Latencies;
use mqtt_shard::limits::UNFINISHED_PAGE_ITEMS;
use mqtt_shard::wire::encode_entry;
use mqtt_shard::{ClientEpoch, Command, Effect, Entry, Outcome, Refusal, SessionPlace, Shard};
use tokio::time::Instant;

pub(super) use self::deliveries::Deliveries;
use self::gathering::{Gathering, Load};
use self::large_sessions::{LargeAnswer, LargeAnswers, is_large};
use self::outbox_cursors::Relays;
use self::pacing::Pacer;
use self::pages::PageQueries;
use self::partitions::Partitions;
use self::proposals::{Accepted, Proposals};
use self::queries::Queries;
use self::redistribution::Redistribution;
use self::schedule::Schedule;
use self::search_throttle::SearchThrottle;
pub(super) use self::session_reader::SessionReader;
use self::sessions::{OverflowLog, Postponed};
use self::space::Reporting;
use self::wills::Wills;
use self::withholding::Withholding;
use crate::control::status::Overflows;
use crate::host::frames::ShardFrame;
use crate::host::io::Io;
use crate::host::origin::{LeaderRequest, OriginPort, ReplyTo};
use crate::host::space::Stores;
use crate::limits::{ACK_BATCH_DELAY, ROUTE_PAGES_PER_TURN};

pub(super) struct Leader {
    io: Rc<Io>,
    origin: OriginPort,
    shared: Rc<RefCell<Shared>>,
    me: Handle,
    shard: ShardId,
    term: u64,
    group: Group<Shard>,
    proposals: Proposals,
    deliveries: Deliveries,
    postponed: BTreeMap<NodeId, Postponed>,
    /// Set while the shard has slow readers or many pending broadcasts, or just had.
    pacer: Option<Pacer>,
    overflows: OverflowLog,
    relays: Relays,
    wills: Wills,
    presence: presence::Batch,
    redistribution: Redistribution,
    queries: Queries,
    partitions: Partitions,
    page_queries: PageQueries,
    space: Reporting,
    withholding: Withholding,
    next_settlement_notice: Instant,
}

/// The counters of the leaders on one thread, and their shares of its time and of the links.
#[derive(Default)]
pub(super) struct Shared {
    pub commits: Latencies,
    pub overflows: Overflows,
    pub large_answers: LargeAnswers,
    pub stores: Stores,
    /// The shards that are doing what has fallen due.
    pub expiring: BTreeSet<ShardId>,
    schedule: Schedule,
    gathering: Gathering,
    searches: SearchThrottle,
}

impl Shared {
    pub(super) fn new(commit_delay: Option<Duration>) -> Shared {
        Shared { schedule: Schedule::new(commit_delay), gathering: Gathering::new(commit_delay), ..Shared::default() }
    }
}

/// The outcomes of commands with their numbers, by origin.
type Replies = BTreeMap<NodeIncarnation, Vec<(u64, Outcome)>>;

/// A task's hold on its leader. After the end of the leadership it does nothing.
#[derive(Clone)]
struct Handle(Weak<RefCell<Leader>>);

impl Handle {
    fn with<T>(&self, act: impl FnOnce(&mut Leader) -> T) -> Option<T> {
        Some(act(&mut self.0.upgrade()?.borrow_mut()))
    }

    /// Does long work in steps, one in each turn. A step returns the place of the next, or `None` at the end.
    async fn in_steps<P>(&self, mut place: P, mut step: impl FnMut(&mut Leader, P) -> Option<P>) {
        while let Some(next) = self.with(|leader| step(leader, place)).flatten() {
            place = next;
            tokio::task::yield_now().await;
        }
    }
}

impl Leader {
    /// This node has become leader of `shard` and has applied everything committed before.
    pub(super) fn begin(
        io: Rc<Io>,
        origin: OriginPort,
        shared: Rc<RefCell<Shared>>,
        shard: ShardId,
        term: u64,
        group: Group<Shard>,
    ) -> Rc<RefCell<Leader>> {
        let totals = group.with(Shard::totals);
        tracing::info!(shard = shard.0, term, sessions = totals.persistent_sessions, "became leader of the shard");
        let leader = Rc::new_cyclic(|me| {
            RefCell::new(Leader {
                proposals: Proposals::default(),
                io,
                origin,
                shared,
                me: Handle(me.clone()),
                shard,
                term,
                group,
                deliveries: Deliveries::default(),
                postponed: BTreeMap::new(),
                pacer: None,
                overflows: OverflowLog::after(totals.dropped_queue_full),
                relays: Relays::default(),
                wills: Wills::default(),
                presence: presence::Batch::default(),
                redistribution: Redistribution::default(),
                queries: Queries::default(),
                partitions: Partitions::default(),
                page_queries: PageQueries::default(),
                space: Reporting::default(),
                withholding: Withholding::default(),
                next_settlement_notice: Instant::now(),
            })
        });
        leader.borrow_mut().start_term();
        leader
    }

    fn start_term(&mut self) {
        self.propose_settings();
        if self.io.deps.announcer.lead(self.shard, self.term, self.read(mqtt_shard::routes_digest)) {
            self.announce_routes();
        }
        self.resume_unfinished(None);
        self.read(Shard::destinations).into_iter().for_each(|to| self.relay(to));
        self.propose_ends(&self.io.deps.directory.ended());
    }

    /// Hands all filters of the shard to the node. There may be hundreds of thousands.
    fn announce_routes(&self) {
        let step = |leader: &mut Leader, after: Option<Arc<str>>| {
            (0..ROUTE_PAGES_PER_TURN).try_fold(after, |after, _| {
                let (filters, ends) = leader.read(|state| state.routes(after.as_deref()));
                leader.io.deps.announcer.list(leader.shard, leader.term, &filters, ends);
                (!ends).then(|| filters.last().cloned())
            })
        };
        self.spawn(async move |leader| leader.in_steps(None, step).await);
    }

    /// Resumes what the last leader, or the last link to a node, has left unfinished: connections that have to close, wills, and
    /// messages for connected clients. With `only`, just what concerns that node.
    fn resume_unfinished(&self, only: Option<NodeIncarnation>) {
        let concerns = move |holder| only.is_none_or(|only| only == holder);
        self.spawn(async move |leader| {
            for unfinished in [Shard::evictions, Shard::due_wills] {
                let step = |leader: &mut Leader, after: Option<ClientEpoch>| {
                    let page = leader.read(|state| unfinished(state, after.as_ref()));
                    let next = after_page(&page);
                    for effect in page {
                        match &effect {
                            Effect::Evict { holder, .. } if concerns(holder.origin) => leader.carry_out(effect),
                            _ if only.is_none() => leader.carry_out(effect),
                            _ => {}
                        }
                    }
                    next.map(Some)
                };
                leader.in_steps(None, step).await;
            }
            let ask = |leader: &mut Leader, place| {
                let (awaited, next) = leader.read(|state| state.awaited(place));
                for attached in awaited.iter().filter(|attached| concerns(attached.holder.origin)) {
                    leader.deliveries.ask_first(attached).into_iter().for_each(|ask| leader.act(ask));
                }
                next
            };
            leader.in_steps(SessionPlace::default(), ask).await;
        });
    }

    /// Accepts the commands of an origin for the next entries.
    pub(super) fn accept(&mut self, from: NodeIncarnation, commands: Vec<(u64, Command)>) {
        let mut acknowledged = BTreeSet::new();
        for (_, command) in &commands {
            if let Command::Acknowledge { client_id, acks, .. } = command {
                acknowledged.insert(client_id.clone());
                if let Some(pacer) = &mut self.pacer {
                    pacer.acknowledge(client_id, acks);
                }
            }
        }
        let (shard, now, clock) = (self.shard, Instant::now(), &self.io.deps.clock);
        let deadline = |command: &Command| match command {
            Command::Close(close) if self.group.with(|state| state.is_unawaited(close)) => now + ACK_BATCH_DELAY,
            _ => self.shared.borrow_mut().schedule.deadline(command, now, || clock.cluster_ms()),
        };
        match self.group.with(|state| self.proposals.accept(state, from, commands, &mut self.deliveries, deadline)) {
            Accepted::All => {}
            Accepted::Expects(seq) => self.io.send(from.node, ShardFrame::Expects { shard, seq }),
            Accepted::Refused(numbers) => {
                let replies = numbers.into_iter().map(|seq| (seq, Outcome::Refused(Refusal::Unavailable))).collect();
                ShardFrame::replies(shard, replies).into_iter().for_each(|frame| self.io.send(from.node, frame));
            }
        }
        acknowledged.iter().for_each(|client_id| self.deliver(client_id));
        if self.proposals.has_settlements() {
            self.check_settlements();
        }
        self.io.end_of_turn.ask();
    }

    /// Proposes the entries that are due, and returns when the next one is.
    pub(super) fn end_turn(&mut self, now: Instant) -> Option<Instant> {
        if let Some(askers) = self.pacer.as_mut().map(Pacer::take_answers) {
            self.answer_askers(askers);
        }
        let clock = &self.io.deps.clock;
        let now_ms = if faults::has(Bug::TrustWallClock) { clock.wall_ms() } else { clock.cluster_ms() };
        while let Some(entry) = self.proposals.next_entry(now, now_ms) {
            self.propose(&entry);
        }
        self.proposals.deadline()
    }

    fn propose(&mut self, entry: &Entry) {
        let (io, shared, me, group) = (self.io.clone(), self.shared.clone(), self.me.clone(), self.group.clone());
        let (version, unnumbered) = (io.deps.directory.cluster_version(), self.space.take_unnumbered());
        let bytes = self.read(|state| encode_entry(state, entry, version, unnumbered));
        let (shard, commands) = (self.shard, entry.commands.len());
        self.io.deps.tasks.spawn(async move {
            let (begun, entry_bytes) = (Instant::now(), bytes.len());
            let result = group.propose(bytes).await;
            match &result {
                Ok(()) => shared.borrow_mut().commits.note(begun.elapsed()),
                Err(error) => tracing::debug!(shard = shard.0, %error, "the entry was not committed"),
            }
            let (now, times) = (Instant::now(), || io.deps.directory.thread_times());
            let load = Load { commands, entry_bytes, publishers: shared.borrow().schedule.recent_publishers(now) };
            let pause_end = now + shared.borrow_mut().gathering.pause_after(load, now, times);
            shared.borrow_mut().schedule.saturation.committed(shard, now, times);
            me.with(|leader| match result {
                Ok(()) => leader.proposals.applied(pause_end),
                Err(_) => leader.proposals.lost(),
            });
            io.end_of_turn.ask();
        });
    }

    /// Carries out the effects of an applied entry, if it was proposed in this term.
    pub(super) fn applied(&mut self, position: Position, effects: Vec<Effect>) {
        let (shard, term) = (self.shard, self.term);
        if position.term != term {
            return;
        }
        self.proposals.note_progress();
        let _span = tracing::debug_span!("shard", shard = shard.0, term).entered();
        let (mut replies, mut unsettled, mut enqueued) = (Replies::new(), Replies::new(), Replies::new());
        let (mut deliverable, mut relayable, mut has_unassigned) = (Vec::new(), BTreeSet::new(), false);
        let (mut opened, mut large, mut unreported, mut resumed) = (None, Vec::new(), Vec::new(), Vec::new());
        for effect in effects {
            match effect {
                Effect::Reply {
                    origin,
                    seq,
                    outcome: outcome @ (Outcome::Codes(_) | Outcome::Restored(_) | Outcome::Reading(_)),
                } if !faults::has(Bug::SubackBeforeRoutes) => {
                    unsettled.entry(origin).or_default().push((seq, outcome));
                }
                // `Effect::Opened` precedes this reply: a session with subscriptions has a queue.
                Effect::Reply { origin, seq, outcome }
                    if is_large(&outcome)
                        && let Some(client_id) = opened.take() =>
                {
                    large.push(LargeAnswer { to: origin, shard, client_id, seq, outcome });
                }
                Effect::Reply { origin, seq, outcome: outcome @ Outcome::Pending(_) } => {
                    enqueued.entry(origin).or_default().push((seq, outcome));
                }
                Effect::Reply { origin, seq, outcome } => replies.entry(origin).or_default().push((seq, outcome)),
                Effect::Deliverable(client_id) if deliverable.last() == Some(&client_id) => {}
                Effect::Deliverable(client_id) => deliverable.push(client_id),
                Effect::Opened(client_id) => {
                    if let Some(attached) = self.read(|state| state.attached(&client_id)) {
                        self.deliveries.opened(&attached);
                        resumed.push(attached);
                    }
                    unreported.extend(self.read(|state| mqtt_shard::withholding::unreported(state, &client_id)));
                    opened = Some(client_id);
                }
                Effect::Withdrawn { client_id, epoch, number } => {
                    self.deliveries.withdrawn(client_id, epoch, number).into_iter().for_each(|action| self.act(action))
                }
                Effect::Relayable(to) => relayable.extend([to]),
                Effect::Overflowed(client_id) => self.report_overflow(&client_id),
                Effect::Unassigned => has_unassigned = true,
                Effect::RouteAdded(filter) => self.io.deps.announcer.change(shard, term, filter, true),
                Effect::RouteRemoved(filter) => self.io.deps.announcer.change(shard, term, filter, false),
                Effect::Unsubscribed { holder, epoch, filters } => self.tell_unsubscribed(holder, epoch, filters),
                Effect::Evict { .. } | Effect::Will { .. } => self.carry_out(effect),
            }
        }
        if !unsettled.is_empty() {
            self.reply_when_settled(unsettled);
        }
        // Answers come first, so that a client gets CONNACK before its queued messages.
        replies.into_iter().for_each(|(origin, replies)| self.reply(origin, replies));
        large.into_iter().for_each(|answer| self.send_large_answer(answer));
        unreported.iter().for_each(|attached| self.ask_rights(attached));
        self.tell_routes_known(&resumed);
        deliverable.sort_unstable();
        deliverable.dedup();
        deliverable.iter().for_each(|client_id| self.deliver(client_id));
        // With this answer a worker stops postponing QoS 0, which must not pass what the shard has postponed (K5).
        enqueued.into_iter().for_each(|(origin, replies)| self.reply(origin, replies));
        relayable.into_iter().for_each(|to| self.relay(to));
        self.check_settlements();
        if has_unassigned {
            self.redistribute();
        }
        self.publish_presence();
        self.answer_barriers();
        self.answer_page_queries();
        self.report_if_changed();
    }

    /// Carries out an effect that an earlier leader may already have carried out, or tried to over a link that was lost.
    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Evict { client_id, holder, epoch, why } => {
                self.deliveries.ended(&client_id, epoch);
                self.io
                    .send_to(holder.origin, ShardFrame::Evict { connection: holder.connection, client_id, epoch, why });
            }
            Effect::Will { client_id, epoch, message, author } => self.originate((client_id, epoch), message, author),
            _ => {}
        }
    }

    fn reply(&self, to: NodeIncarnation, replies: Vec<(u64, Outcome)>) {
        ShardFrame::replies(self.shard, replies).into_iter().for_each(|frame| self.io.send_to(to, frame));
    }

    /// Delays SUBACK until every member that may accept publishes knows the routes (K6). If the leadership ends before, the next
    /// leader answers, once it has announced the routes.
    fn reply_when_settled(&self, mut replies: Replies) {
        let (settled, io) = (self.io.deps.announcer.settled(self.shard, self.term), self.io.clone());
        self.spawn(async move |leader| {
            // Two nodes may reach the control leader but not each other, and then the routes never settle.
            let is_overdue = tokio::select! {
                biased;
                () = settled => false,
                () = io.until_overdue() => true,
            };
            if is_overdue {
                replies
                    .values_mut()
                    .flatten()
                    .for_each(|(_, outcome)| *outcome = Outcome::Refused(Refusal::Unavailable));
            }
            leader.with(|leader| replies.into_iter().for_each(|(to, replies)| leader.reply(to, replies)));
        });
    }

    /// A command of this or an earlier leader of the shard is complete.
    pub(super) fn answered(&mut self, request: LeaderRequest, outcome: &Outcome) {
        match request {
            // The other shard may not have the message: the next tick sends it again.
            LeaderRequest::Relay { to, .. } => self.relays.rewind(to),
            LeaderRequest::Stop(client_id) => self.stop_answered(client_id, outcome),
            LeaderRequest::Will(will) => self.will_fired(&will),
            LeaderRequest::Redistribution { term } if term == self.term => self.redistributed(outcome),
            LeaderRequest::Space { scope, has_orders } => self.space_commands_answered(&scope, has_orders),
            LeaderRequest::Presence { term } if term == self.term => self.presence_answered(outcome),
            LeaderRequest::Redistribution { .. } | LeaderRequest::Presence { .. } | LeaderRequest::Expiry => {}
        }
    }

    /// Whether this leader waits for a worker's answer with this token.
    pub(super) fn awaits(&self, token: u64) -> bool {
        self.wills.awaits(token) || self.presence.awaits(token) || self.redistribution.awaits(token)
    }

    /// Tells the origins whose commands wait behind others that the shard is slow, and has not failed.
    fn report_progress(&mut self) {
        let waiting = self.group.with(|state| self.proposals.take_waiting_origins(state));
        for (origin, next) in waiting {
            self.io.send_to(origin, ShardFrame::Progress { shard: self.shard, next });
        }
    }

    pub(super) fn tick(&mut self) {
        self.report_progress();
        self.queries.tick(|from| self.io.is_linked(from));
        self.tick_pacer();
        self.propose_settings();
        self.sample_partitions();
        self.tick_redistribution();
        self.deliveries.ask_again().into_iter().for_each(|ask| self.act(ask));
        self.retry_wills();
        self.retry_presence();
        self.tick_withholding();
        self.check_settlements();
        self.group.with(|state| self.relays.tick(state)).into_iter().for_each(|to| self.relay(to));
    }

    /// Proposes every setting in which the shard differs from the cluster. Shards are not ordered against the control log, so an
    /// entry of their own tells all replicas from where on a setting holds.
    pub(super) fn propose_settings(&mut self) {
        self.propose_version();
        let directory = &self.io.deps.directory;
        let (queues, scarce, recoveries) = (directory.queues(), directory.is_memory_scarce(), directory.recoveries());
        let differences = self.read(|state| {
            [
                queues.filter(|queues| *queues != state.queue_policy()).map(Command::SetQueues),
                (scarce != state.is_memory_scarce()).then_some(Command::SetMemoryScarce(scarce)),
                (recoveries > state.recoveries()).then_some(Command::Recovered(recoveries)),
            ]
        });
        differences.into_iter().flatten().for_each(|command| self.submit(command));
        self.propose_catalog();
        self.tick_space();
    }

    /// Every entry sets the cluster version if the shard has an older one. This gives an idle shard an entry.
    fn propose_version(&self) {
        if self.read(Shard::version) < self.io.deps.directory.cluster_version() {
            self.submit(Command::Tick);
        }
    }

    /// Proposes the end of those incarnations that the shard does not know to have ended.
    pub(super) fn propose_ends(&self, ended: &[NodeIncarnation]) {
        for origin in ended.iter().filter(|origin| self.read(|state| state.may_act(**origin))) {
            self.submit(Command::NodeGone(*origin));
        }
    }

    pub(super) fn link_up(&mut self, peer: NodeIncarnation) {
        self.deliveries.forget_node(peer);
        self.relays.rewind_node(peer.node);
        self.resume_unfinished(Some(peer));
        self.relay_to_node(peer);
        self.repeat_reports();
    }

    pub(super) fn link_down(&mut self, peer: NodeIncarnation) {
        // Over the next link every session is asked what it has received.
        self.postponed.remove(&peer.node);
        self.deliveries.forget_node(peer);
    }

    pub(super) fn begin_incarnation(&mut self) {
        // Reports of arrived messages, and the catalog, may have been dropped with the origin's commands.
        self.relays = Relays::default();
        self.partitions = Partitions::default();
        self.space = Reporting::default();
        self.propose_ends(&self.io.deps.directory.ended());
    }

    /// The last call before the leader is dropped.
    pub(super) fn resign(&mut self) {
        tracing::info!(shard = self.shard.0, term = self.term, "is no longer leader of the shard");
        self.shared.borrow_mut().large_answers.resign(self.shard);
        self.end_pacing();
        self.io.deps.announcer.resign(self.shard, self.term);
    }

    pub(super) fn term(&self) -> u64 {
        self.term
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Shard) -> T) -> T {
        self.group.with(read)
    }

    /// Submits a command to this shard. It goes through the node's stream, which repeats it to the next leader if need be.
    fn submit(&self, command: Command) {
        self.origin.submit(self.shard, command, ReplyTo::Nobody);
    }

    fn spawn(&self, task: impl AsyncFnOnce(Handle) + 'static) {
        let me = self.me.clone();
        self.io.deps.tasks.spawn(async move { task(me).await });
    }
}

/// The place after which the next page of unfinished effects begins; `None` after the last page.
fn after_page(page: &[Effect]) -> Option<ClientEpoch> {
    page.last().filter(|_| page.len() >= UNFINISHED_PAGE_ITEMS).and_then(Effect::about)
}

/// Reads the parts of a queue segment that a page needs, if it needs any; `None` if that fails.
async fn read_parts(replica: &Group<Shard>, shard: u16, needed: Option<&SegmentRead>) -> Option<Vec<Bytes>> {
    let Some(needed) = needed else { return Some(Vec::new()) };
    let parts = replica.read_segment(needed).await;
    parts.inspect_err(|error| tracing::debug!(shard, %error, "cannot read a queue segment")).ok()
}
