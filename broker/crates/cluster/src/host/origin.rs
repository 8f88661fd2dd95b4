//! This node as the origin of commands: it numbers them in a stream for each shard, sends them to the leaders, and passes the
//! answers on. `publish` has the way of a PUBLISH into these streams.

mod absent_members;
mod closes;
pub(super) mod command_stream;
mod early_tries;
mod fences;
mod held;
mod publish;
mod publishes;
mod refusal_cause;
mod refusals;
mod sequence_map;
mod shortage;
pub(super) mod slow_shards;
mod waiting;
pub(super) mod will_barrier;

use std::cell::{LazyCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::encoding::pieces;
use mqtt_model::identity::{ConnectionId, NodeId, ShardId};
use mqtt_model::message::Message;
use mqtt_runtime::spans::What;
use mqtt_shard::bus::ToWorker;
use mqtt_shard::message_queue::pages::ReaderAnswer;
use mqtt_shard::{Ack, Close, CloseCause, Command, Destination, Open, Outcome, Owner, Refusal, Relayed, RightsCommand};
use tokio::sync::oneshot;

use self::closes::Closes;
use self::command_stream::{CommandStream, command_bytes};
pub(super) use self::command_stream::{LeaderRequest, ReplyTo};
pub(super) use self::publish::Receivers;
pub(super) use self::publishes::Publisher;
use self::publishes::Publishes;
use self::refusals::Refusals;
use self::slow_shards::SlowShards;
use self::waiting::Waits;
use self::will_barrier::WillBarrier;
use crate::host::barrier::{Mark, Question, Questions, Subject, waits_for_shard};
use crate::host::frames::{SessionPart, ShardFrame};
use crate::host::io::{Io, Mail};
use crate::host::leader::schedule::{defers_settlements, is_settlement};
use crate::host::replicas::Replicas;
use crate::limits::{COMMAND_BYTES_MAX, LIST_BYTES_MAX, STREAMS_MESSAGE_BYTES_MAX};

/// The unanswered commands and publishes of this incarnation.
pub(super) struct Origin {
    io: Rc<Io>,
    replicas: Rc<Replicas>,
    streams: BTreeMap<ShardId, CommandStream>,
    publishes: Publishes,
    refusals: Refusals,
    waits: Waits,
    slow_shards: SlowShards,
    closes: BTreeMap<ShardId, Closes>,
    pub will_barrier: WillBarrier,
    /// Messages whose member has gone with its node, and the keys of their publishes, while a worker chooses another.
    selections: BTreeMap<u64, (u64, Message)>,
    /// The barriers of all nodes that wait for this one.
    questions: Questions,
    /// Messages from the outboxes of shards that arrived in this turn.
    arrived: BTreeMap<ShardId, Vec<Relayed>>,
    /// The parts of sessions that precede the results of their CONNECTs: by leader, shard and number.
    opened_parts: BTreeMap<(NodeId, ShardId, u64), SessionPart>,
    /// Administrators that wait for the outcome of a command.
    administrators: BTreeMap<u64, Box<dyn FnOnce(Outcome)>>,
}

/// All that a leader or a receiver may ask of the origin. The origin never calls them: it answers with [`Mail`].
#[derive(Clone)]
pub(super) struct OriginPort(Rc<RefCell<Origin>>);

impl OriginPort {
    pub(super) fn new(origin: &Rc<RefCell<Origin>>) -> OriginPort {
        OriginPort(origin.clone())
    }

    /// Adds a command to this node's stream to a shard.
    pub(super) fn submit(&self, shard: ShardId, command: Command, reply_to: ReplyTo) {
        self.0.borrow_mut().push(shard, command, reply_to);
    }

    /// Whether that stream has no room for messages.
    pub(super) fn is_full(&self, shard: ShardId) -> bool {
        self.0.borrow().is_full(shard)
    }

    /// Sends a frame to the last known leader of a shard. Without a leader or a link it is lost.
    pub(super) fn send_to_leader(&self, shard: ShardId, frame: ShardFrame) {
        let origin = self.0.borrow();
        if let Some(leader) = origin.known_leader(shard) {
            origin.io.send(leader, frame);
        }
    }
}

impl Origin {
    pub(super) fn new(io: Rc<Io>, replicas: Rc<Replicas>) -> Origin {
        Origin {
            will_barrier: WillBarrier::new(io.clone()),
            io,
            replicas,
            streams: BTreeMap::new(),
            publishes: Publishes::default(),
            refusals: Refusals::default(),
            waits: Waits::default(),
            slow_shards: SlowShards::default(),
            closes: BTreeMap::new(),
            selections: BTreeMap::new(),
            questions: Questions::default(),
            arrived: BTreeMap::new(),
            opened_parts: BTreeMap::new(),
            administrators: BTreeMap::new(),
        }
    }

    /// Replaces the whole state. Only the known leaders pass to the new one, and the publishes that workers wait for.
    pub(super) fn begin_incarnation(&mut self) {
        self.resume(|slow| slow.lost(|_| true));
        self.will_barrier.release_after(Duration::ZERO);
        self.refuse_all_held();
        let ended = std::mem::replace(self, Origin::new(self.io.clone(), self.replicas.clone()));
        self.streams = ended.streams;
        (self.publishes, self.refusals, self.selections) = (ended.publishes, ended.refusals, ended.selections);
        self.waits = ended.waits;
        // All connections have ended, and with them their requests. A will that was not published is found again.
        self.refuse_all(CommandStream::reset);
    }

    /// Submits a client's command to the shard of its session, if there is one and it takes the command.
    pub(super) fn request(&mut self, shard: Option<ShardId>, command: Command, reply_to: ReplyTo) {
        let Some(shard) = shard else { return self.refuse(reply_to, Refusal::Unavailable) };
        match self.refusal_of(shard, &command) {
            Some(refusal) => self.refuse(reply_to, refusal),
            None => self.push(shard, command, reply_to),
        }
    }

    /// Submits an administrator's command. The requester gets what `answer` makes of the outcome, and nothing after a refusal.
    pub(super) fn administer<T: 'static>(
        &mut self,
        shard: Option<ShardId>,
        command: Command,
        to: oneshot::Sender<T>,
        answer: fn(Outcome) -> T,
    ) {
        let key = self.io.keys.next();
        // The requester may have gone.
        self.administrators.insert(key, Box::new(move |outcome| _ = to.send(answer(outcome))));
        self.request(shard, command, ReplyTo::Administrator(key));
    }

    /// Numbers a command in the stream of its shard, unless it is too large for the log.
    fn push(&mut self, shard: ShardId, command: Command, reply_to: ReplyTo) {
        let bytes = command_bytes(&command);
        if bytes > COMMAND_BYTES_MAX {
            tracing::error!(shard = shard.0, bytes, most = COMMAND_BYTES_MAX, "refused a command: it is too large");
            return self.refuse(reply_to, Refusal::Quota);
        }
        let stream = self.streams.entry(shard).or_default();
        stream.assume_leader(|| self.io.deps.directory.leader(shard));
        stream.push(shard, command, bytes, reply_to);
        self.io.end_of_turn.ask();
    }

    /// Records, at the end of the turn, that a destination has received the messages of a shard's outbox up to a number.
    pub(super) fn arrived(&mut self, shard: ShardId, to: Destination, number: u64, refused: Option<Refusal>) {
        let arrived = self.arrived.entry(shard).or_default();
        match arrived.iter_mut().rfind(|earlier| earlier.to == to) {
            // A number stands for all before it.
            Some(earlier) if earlier.refused.is_none() && earlier.number < number => {
                *earlier = Relayed { to, number, refused }
            }
            _ => arrived.push(Relayed { to, number, refused }),
        }
        self.io.end_of_turn.ask();
    }

    pub(super) fn end_turn(&mut self) {
        for (shard, relayed) in std::mem::take(&mut self.arrived) {
            for relayed in pieces(relayed, LIST_BYTES_MAX) {
                self.push(shard, Command::Relayed(relayed), ReplyTo::Nobody);
            }
        }
        self.answer_questions();
        self.will_barrier.ask(|shard| self.streams.get(&shard)?.leader());
    }

    pub(super) fn shards_with_unsent(&self) -> Vec<ShardId> {
        self.streams.iter().filter_map(|(shard, stream)| stream.has_unsent().then_some(*shard)).collect()
    }

    /// The leader of a shard and the next commands for it, as many as go into one frame.
    pub(super) fn next_commands(&mut self, shard: ShardId) -> Option<(NodeId, Vec<(u64, Command)>)> {
        let stream = self.streams.get_mut(&shard).filter(|stream| stream.has_unsent())?;
        // Without a link nothing is sent: the link's return rewinds the stream. While the link is crowded, commands wait here.
        let leader =
            stream.leader().filter(|to| self.io.linked(*to).is_some() && !self.io.deps.mesh.is_crowded(*to))?;
        let commands = stream.take_unsent();
        (!commands.is_empty()).then_some((leader, commands))
    }

    /// Whether commands to a shard may wait for the next frame on their link.
    pub(super) fn may_piggyback(&self, shard: ShardId, commands: &[(u64, Command)]) -> bool {
        commands.iter().all(|(_, command)| is_settlement(command))
            && defers_settlements(self.io.deps.commit_delay)
            && !self.streams.get(&shard).is_some_and(CommandStream::are_settlements_awaited)
    }

    /// The leader of a shard waits for settlements, of which some may wait for a frame.
    pub(super) fn hurry_settlements(&mut self, shard: ShardId, leader: NodeId) {
        self.streams.entry(shard).or_default().hurry_settlements();
        self.io.deps.mesh.flush(leader);
    }

    pub(super) fn opened_part(&mut self, leader: NodeId, shard: ShardId, seq: u64, part: SessionPart) {
        self.opened_parts.entry((leader, shard, seq)).or_default().append(part);
    }

    /// A leader has answered a command.
    pub(super) fn answered(&mut self, leader: NodeId, shard: ShardId, seq: u64, mut outcome: Outcome) {
        if let Outcome::Opened { subscriptions, retained_backlog, .. } = &mut outcome
            && let Some(mut part) = self.opened_parts.remove(&(leader, shard, seq))
        {
            subscriptions.append(&mut part.subscriptions);
            retained_backlog.append(&mut part.retained_backlog);
        }
        let Some((command, reply_to)) = self.streams.get_mut(&shard).and_then(|to| to.answer(seq)) else { return };
        self.check_questions();
        if let ReplyTo::Publish(key) = reply_to {
            self.end_span(key, What::Store { shard, stored: matches!(outcome, Outcome::Stored(_)) });
        }
        refusal_cause::mark(&mut outcome, &reply_to, shard, &self.replicas);
        match outcome {
            Outcome::Refused(refusal) if refusal.is_for_room() => {
                self.confirm_refusal(shard, seq, &command);
                return self.found_no_room(shard, command, reply_to, refusal);
            }
            Outcome::Stale => self.confirm_refusal(shard, seq, &command),
            _ => {}
        }
        match (reply_to, &command, outcome) {
            (ReplyTo::Open(connection), _, outcome @ Outcome::Opened { epoch, session_present, .. }) => {
                if let Some(open) = command.as_open() {
                    self.will_barrier.add(shard, open, epoch, session_present);
                }
                self.submit_close(shard);
                self.reply(ReplyTo::Open(connection), outcome);
            }
            (ReplyTo::Close, ..) => self.close_stored(shard),
            (ReplyTo::Open(_), _, Outcome::OwnedBy(owner)) => self.open_owned(shard, command, owner),
            // The client was already refused, so the session that it opened is closed again.
            (ReplyTo::Withdrawn, _, Outcome::Opened { epoch, .. }) => {
                let Some(Open { client_id, .. }) = command.as_open() else { return };
                let (client_id, cause) = (client_id.clone(), CloseCause::Normal);
                let close = Close { client_id, epoch, cause, session_expiry_seconds: None, sent_to: 0 };
                self.push(shard, Command::Close(close), ReplyTo::Nobody);
            }
            (ReplyTo::Acknowledge(connection), &Command::Acknowledge { epoch, ref acks, .. }, Outcome::Done) => {
                let received = acks.iter().filter_map(Ack::received).collect();
                self.io.to_worker(connection, ToWorker::Acknowledged { connection, epoch, received });
            }
            (reply_to, _, outcome) => self.reply(reply_to, outcome),
        }
    }

    /// The session of another owner holds the client id of a CONNECT. Asks again if that is the same user under the name which release 0.5
    /// gave it.
    fn open_owned(&mut self, shard: ShardId, command: Command, owner: Owner) {
        let Some(open) = command.as_open() else { return };
        let (reply_to, client_id) = (ReplyTo::Open(open.connection), open.client_id.clone());
        let asking = open.owner.as_ref().and_then(Owner::user).or(open.user.as_deref());
        let of_token = owner.user().and_then(|name| self.io.deps.directory.user_of_token(name, &client_id));
        let is_of_source = owner.source().is_none() || owner.source() == open.owner.as_ref().and_then(Owner::source);
        match of_token.filter(|user| is_of_source && asking == Some(&**user)) {
            Some(user) => {
                let to = Owner::new(owner.source().unwrap_or_default(), &user);
                let rename = RightsCommand::RenameOwner { client_id, from: owner, to };
                self.push(shard, rename.into(), ReplyTo::Nobody);
                self.push(shard, command, reply_to);
            }
            None => self.reply(reply_to, Outcome::OwnedBy(owner)),
        }
    }

    /// Passes the outcome of a command to its waiter.
    fn reply(&mut self, reply_to: ReplyTo, outcome: Outcome) {
        let to_worker = |connection: ConnectionId, message| self.io.to_worker(connection, message);
        match (reply_to, outcome) {
            (ReplyTo::Publish(key), Outcome::Stored(count)) => self.end_part(key, Ok(count)),
            (ReplyTo::Publish(key), Outcome::Refused(refusal)) => self.end_part(key, Err(refusal)),
            (ReplyTo::Publish(key), _) => self.end_part(key, Err(Refusal::Unavailable)),
            (ReplyTo::PublishOnce(receipt), outcome) => self.answer_publisher(receipt, outcome),
            (ReplyTo::Repetition(repetition), outcome) => self.repeated(*repetition, outcome),
            (ReplyTo::Open(connection), outcome) => to_worker(connection, ToWorker::Opened { connection, outcome }),
            (ReplyTo::Subscribe { connection, token }, outcome) => {
                to_worker(connection, ToWorker::Subscribed { connection, token, outcome });
            }
            (ReplyTo::EndExchange { connection, packet_id }, outcome) => {
                to_worker(connection, ToWorker::ExchangeEnded { connection, packet_id, outcome });
            }
            (ReplyTo::Rights(connection), _) => to_worker(connection, ToWorker::RightsReported { connection }),
            (ReplyTo::CountOlder(connection), outcome) => {
                let count = if let Outcome::Stored(count) = outcome { Some(count) } else { None };
                to_worker(connection, ToWorker::CountedOlder { connection, count });
            }
            (ReplyTo::Reader { connection, number }, outcome) => {
                self.io.to_reader(connection, number, ReaderAnswer::Outcome(outcome));
            }
            (ReplyTo::Enqueue { connection, token }, outcome) => {
                to_worker(connection, ToWorker::Enqueued { connection, token, outcome });
            }
            (ReplyTo::Begun(messages), Outcome::Done) => {
                messages.into_iter().for_each(|message| self.io.deps.workers.deliver_locally(message));
            }
            (ReplyTo::Leader(shard, LeaderRequest::Relay { to, number }), Outcome::Stored(_)) => {
                self.arrived(shard, to, number, None);
            }
            (ReplyTo::Leader(shard, LeaderRequest::Relay { to, number }), Outcome::Refused(refusal))
                if refusal.is_for_room() =>
            {
                self.arrived(shard, to, number, Some(refusal));
            }
            (ReplyTo::Leader(shard, request), outcome) => self.io.post(Mail::Answer(shard, request, outcome)),
            (ReplyTo::Administrator(key), outcome) => {
                // Dropping the sender tells the requester that there is no answer.
                if let Some(answer) = self.administrators.remove(&key)
                    && matches!(
                        outcome,
                        Outcome::Done
                            | Outcome::Stored(_)
                            | Outcome::NotFound
                            | Outcome::Restored(_)
                            | Outcome::Dropped(_)
                            | Outcome::DroppedUnsent(_)
                    )
                {
                    answer(outcome);
                }
            }
            (
                ReplyTo::Nobody | ReplyTo::Close | ReplyTo::Acknowledge(_) | ReplyTo::Withdrawn | ReplyTo::Begun(_),
                _,
            ) => {}
        }
    }

    fn refuse(&mut self, reply_to: ReplyTo, refusal: Refusal) {
        self.reply(reply_to, Outcome::Refused(refusal));
    }

    /// Refuses the waiters that `take` detaches from each stream.
    fn refuse_all(&mut self, take: fn(&mut CommandStream) -> Vec<ReplyTo>) {
        let waiters: Vec<ReplyTo> = self.streams.values_mut().flat_map(take).collect();
        waiters.into_iter().for_each(|reply_to| self.refuse(reply_to, Refusal::Unavailable));
    }

    pub(super) fn withdraw_opens(&mut self) {
        self.refuse_all(CommandStream::withdraw_opens);
    }

    /// A leader misses the commands from this number on.
    pub(super) fn expected(&mut self, shard: ShardId, seq: u64) {
        self.streams.entry(shard).and_modify(|stream| stream.rewind_to(seq));
        self.io.end_of_turn.ask();
    }

    /// A shard is applying entries, behind which the commands from this number on wait.
    pub(super) fn progressed(&mut self, shard: ShardId, next: u64) {
        self.streams.entry(shard).and_modify(|stream| stream.progressed(next));
    }

    /// A node has answered that it does not lead a shard, and may have named another.
    pub(super) fn not_leader(&mut self, shard: ShardId, from: NodeId, named: Option<NodeId>) {
        let Some(stream) = self.streams.get_mut(&shard).filter(|stream| stream.leader() == Some(from)) else { return };
        stream.denied(named);
        if let Some((leader, term)) = self.io.deps.directory.leader(shard) {
            stream.leader_known(leader, term);
        }
    }

    pub(super) fn leader_known(&mut self, shard: ShardId, leader: NodeId, term: u64) {
        self.streams.entry(shard).or_default().leader_known(leader, term);
        self.will_barrier.ask_again(shard);
        self.io.end_of_turn.ask();
    }

    pub(super) fn link_up(&mut self, node: NodeId) {
        self.resume(|slow| slow.lost(|leader| leader == node));
        self.streams.values_mut().filter(|stream| stream.leader() == Some(node)).for_each(CommandStream::rewind);
    }

    pub(super) fn link_down(&mut self, node: NodeId) {
        self.opened_parts.retain(|(leader, ..), _| *leader != node);
        self.resume(|slow| slow.lost(|leader| leader == node));
    }

    /// Repeats unanswered commands, and refuses requests that have waited too long (K3).
    pub(super) fn tick(&mut self) {
        for stream in self.streams.values_mut() {
            stream.tick(stream.leader().is_some_and(|leader| self.io.linked(leader).is_some()));
        }
        self.publishes.tick();
        if !self.io.holds_deadlines.get() {
            self.refuse_overdue();
        }
        self.withdraw_unwritable();
        self.tick_waits();
        self.will_barrier.tick();
        self.questions.tick(|from| self.io.is_linked(from));
        self.resume(SlowShards::tick);
    }

    pub(super) fn refuse_overdue(&mut self) {
        self.refuse_overdue_publishes();
        self.refuse_all(CommandStream::take_overdue);
    }

    pub(super) fn unanswered_bytes(&self) -> usize {
        self.streams.values().map(CommandStream::unanswered_bytes).sum()
    }

    pub(super) fn is_behind(&self) -> bool {
        self.streams.values().any(CommandStream::is_behind) || self.message_bytes() >= STREAMS_MESSAGE_BYTES_MAX
    }

    /// Bytes of the messages in flight to all shards.
    pub(super) fn message_bytes(&self) -> usize {
        self.streams.values().map(CommandStream::message_bytes).sum()
    }
}

/// The origin's side of a barrier.
impl Origin {
    /// The workers are asked first: one may have handed a message to the subscribers of another before this thread hears of it.
    pub(super) fn asked(&mut self, question: Question) {
        let (token, workers) = (self.io.keys.next(), &self.io.deps.workers);
        if self.questions.add(question, token, workers.count()) {
            (0..workers.count()).for_each(|worker| workers.send(worker, ToWorker::Echo { token }));
        }
    }

    /// A worker has answered, and with that sent everything that it had read before.
    pub(super) fn echoed(&mut self, token: u64) {
        let commands = self.streams.iter().map(|(shard, stream)| (*shard, stream.last_number()));
        self.questions.echoed(token, || Mark { key: self.io.keys.next(), commands: commands.collect() });
        self.check_questions();
    }

    /// Has the waiting questions checked at the end of the turn.
    fn check_questions(&self) {
        if self.questions.are_waiting() {
            self.io.end_of_turn.ask();
        }
    }

    fn answer_questions(&mut self) {
        let oldest = LazyCell::new(|| self.publishes.oldest_in_flight());
        let answered = self.questions.take_answered(|subject, mark, ticks| {
            let mut marked =
                mark.commands.iter().filter_map(|(shard, seq)| Some((shard, self.streams.get(shard)?, seq)));
            match subject {
                Subject::Arrivals => *oldest >= mark.key && !marked.any(|(_, stream, seq)| stream.publishes(*seq)),
                Subject::Retained(scope) => !marked
                    .any(|(shard, stream, seq)| waits_for_shard(scope, *shard, ticks) && stream.retains(scope, *seq)),
            }
        });
        for Question { from, number, subject } in answered {
            match subject {
                Subject::Arrivals => self.io.send_to(from, ShardFrame::Arrivals { number }),
                Subject::Retained(_) => {
                    let count = self.streams.values().map(CommandStream::retained_by_outbox).sum();
                    self.io.send_to(from, ShardFrame::UnderWayCounted { number, count });
                }
            }
        }
    }
}
