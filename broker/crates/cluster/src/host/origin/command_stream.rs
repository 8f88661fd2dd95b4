//! This node's stream of commands to one shard: numbered, answered, and sent again to a new leader.
//!
//! Deliberately absent: time and the network. `origin` decides when to send and where.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use mqtt_model::encoding::encoded_bytes;
use mqtt_model::flow::Window;
use mqtt_model::identity::{ClientId, ConnectionId, NodeId, ShardId};
use mqtt_model::message::Message;
use mqtt_shard::limits::ANSWER_WITHIN;
use mqtt_shard::presence::PresenceCommand;
use mqtt_shard::space::holders;
use mqtt_shard::{ClientEpoch, Command, Destination, Fanout, Outcome, Refusal};

use super::publishes::Receipt;
use super::waiting::Repetition;
use crate::host::barrier::Scope;
use crate::host::ticks_of;
use crate::limits;

/// The receiver of a command's answer.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ReplyTo {
    /// No one waits.
    Nobody,
    /// The connection that opens a session.
    Open(ConnectionId),
    /// A connection that opened a session and was refused meanwhile.
    Withdrawn,
    /// The reports of broken connections that wait behind this one.
    Close,
    /// A SUBSCRIBE or UNSUBSCRIBE.
    Subscribe { connection: ConnectionId, token: u32 },
    /// A publish, by its key.
    Publish(u64),
    /// A PUBLISH of QoS 2 in a persistent session.
    PublishOnce(Receipt),
    /// Either of them, after it has waited for room.
    Repetition(Box<Repetition>),
    /// A PUBREL of a persistent session.
    EndExchange { connection: ConnectionId, packet_id: u16 },
    /// Acknowledgements with PUBRECs among them.
    Acknowledge(ConnectionId),
    /// The leader of this shard on this node.
    Leader(ShardId, LeaderRequest),
    /// The request of an administrator, by its key.
    Administrator(u64),
    /// Members that deliver these messages at QoS 2, once no other member can get them.
    Begun(Vec<Message>),
    /// A connection that puts retained messages into its session's queue.
    Enqueue { connection: ConnectionId, token: u32 },
    /// A connection whose leases wait for the older messages of its session.
    CountOlder(ConnectionId),
    /// A connection that has reported its rights.
    Rights(ConnectionId),
    /// The reader of pages with this number.
    Reader { connection: ConnectionId, number: u64 },
}

/// A command of a leader whose outcome it needs.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum LeaderRequest {
    /// The shard does some of what has fallen due.
    Expiry,
    /// A message from its outbox goes to another shard.
    Relay { to: Destination, number: u64 },
    /// This will is published.
    Will(ClientEpoch),
    /// The delivery to this session has stopped at a message that its client may not read.
    Stop(ClientId),
    /// Events of presence are published.
    Presence { term: u64 },
    /// Messages of shared subscriptions go to other members.
    Redistribution { term: u64 },
    /// The last of some commands for a store or a quota, and whether they take space back.
    Space { scope: holders::Scope, has_orders: bool },
}

impl ReplyTo {
    /// Whether a client waits for the command to be stored and can be told that it failed.
    fn is_a_client(&self) -> bool {
        matches!(
            self,
            ReplyTo::Open(_)
                | ReplyTo::Subscribe { .. }
                | ReplyTo::Publish(_)
                | ReplyTo::PublishOnce(_)
                | ReplyTo::Repetition(_)
                | ReplyTo::Reader { .. }
        )
    }
}

/// The fate of an unanswered command.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum CommandFate {
    /// It is or may be stored.
    Undecided,
    /// Its request is stored, so it can be answered.
    Settled(Outcome),
    /// It is stored nowhere.
    Lost(Refusal),
}

#[derive(Debug)]
struct Waiting {
    command: Command,
    /// [`command_bytes`] of it.
    bytes: usize,
    reply_to: ReplyTo,
    /// [`CommandStream::ticks`] when the command was added.
    since: u32,
    counted: Counted,
}

/// Which bound a pending command counts for.
#[derive(Clone, Copy, Debug)]
enum Counted {
    /// [`limits::STREAM_MESSAGES_MAX`], and with its bytes for [`limits::STREAMS_MESSAGE_BYTES_MAX`].
    Message,
    /// Only [`limits::STREAM_BYTES_MAX`]. A QoS 2 message stays pending, long after it was applied, while another shard is unavailable; so it
    /// counts as a message only until the second tick.
    OldExchange,
    /// [`limits::STREAM_COMMANDS_MAX`].
    Other,
}

impl Waiting {
    /// Asks for nothing any more, but keeps its number: the shard goes by that. Subtracts what this saves from the stream's totals.
    fn empty(&mut self, bytes: &mut Window<{ limits::STREAM_BYTES_MAX }>, message_bytes: &mut usize) {
        self.command = Command::Tick;
        let saved = self.bytes.saturating_sub(command_bytes(&Command::Tick));
        self.bytes -= saved;
        bytes.release(saved);
        if let Counted::Message = self.counted {
            *message_bytes -= saved;
        }
    }
}

/// The client that has published the message of a command.
fn publisher_of(command: &Command) -> Option<ClientId> {
    let of_exchange = || command.as_publish_once().map(|publish| publish.client_id.clone());
    command.as_publish().map(|message| message.view().publisher.into()).or_else(of_exchange)
}

/// About so many small messages fill a frame.
const FRAME_COMMANDS: usize = limits::COMMANDS_FRAME_BYTES_MAX / 128;
/// Calls of [`CommandStream::tick`] until a client's command is overdue.
const ANSWER_TICKS: u32 = ticks_of(ANSWER_WITHIN);
/// Calls of [`CommandStream::tick`] for which a shard counts as only slow after it has made progress. A leader reports that up to a tick
/// late, and a failure must still be known in time (K3).
const PROGRESS_TICKS: u32 = ANSWER_TICKS - 1;

/// Calls of [`CommandStream::tick`] until a shard without a leader counts as unserved.
const UNSERVED_TICKS: u32 = ticks_of(limits::UNSERVED_AFTER);
/// Calls of [`CommandStream::tick`] for which a node is remembered not to lead. Without a limit, a shard could stay
/// without a known leader if no one announces one.
const DENIAL_TICKS: u32 = 20;

/// Calls of [`CommandStream::tick`] for which settlements count as awaited. A leader repeats that at its own ticks.
const AWAITED_TICKS: u32 = 3;

/// The stream of commands to one shard.
#[derive(Debug, Default)]
pub(crate) struct CommandStream {
    /// The number before that of the first command in `queue`.
    answered: u64,
    /// The commands in order; `None` if a command was answered before an earlier one.
    queue: VecDeque<Option<Waiting>>,
    /// The [`command_bytes`] of the commands in `queue`.
    bytes: Window<{ limits::STREAM_BYTES_MAX }>,
    /// Number and bytes of those that count as messages.
    messages: Window<{ limits::STREAM_MESSAGES_MAX }>,
    message_bytes: usize,
    /// Number of those that count as others.
    others: Window<{ limits::STREAM_COMMANDS_MAX }>,
    /// How many commands from the front of `queue` were sent to the current leader.
    sent: usize,
    /// The highest number that was ever sent to any leader.
    sent_to: u64,
    /// Number of calls of [`CommandStream::tick`].
    ticks: u32,
    /// Number of consecutive ticks without a reachable leader.
    unserved: u32,
    /// The tick at which the supposed leader last answered that it does not lead.
    denied: Option<u32>,
    /// No command was answered since the last [`CommandStream::tick`].
    quiet: bool,
    /// The first number that the shard had not reached when it last made progress, and the tick of that.
    progress: Option<(u64, u32)>,
    /// Numbers in `queue` of commands that create retained messages, and the shard that will retain each.
    retaining: BTreeMap<u64, ShardId>,
    /// The number of those that were answered, and have put their messages into an outbox.
    retained_by_outbox: u64,
    /// The node to send to, and its term.
    leader: Option<(NodeId, u64)>,
    /// The tick at which the leader last said that it waits for settlements.
    settlements_awaited_at: Option<u32>,
}

impl CommandStream {
    /// Puts a command of so many [`command_bytes`] at the end of the stream.
    pub(crate) fn push(&mut self, shard: ShardId, command: Command, bytes: usize, reply_to: ReplyTo) {
        self.bytes.acquire(bytes);
        if let Some(retained_shard) = retained_shard(shard, &command) {
            self.retaining.insert(self.answered + 1 + self.queue.len() as u64, retained_shard);
        }
        let counted = match command {
            Command::Publish(_)
            | Command::PublishBeside(..)
            | Command::PublishOnce(_)
            | Command::PublishOnceBeside(_)
            | Command::Retain { .. }
            | Command::RetainIfAbsent(_)
            | Command::LeaseOut { .. }
            | Command::Enqueue { .. } => {
                self.messages.acquire(1);
                self.message_bytes += bytes;
                Counted::Message
            }
            _ => {
                self.others.acquire(1);
                Counted::Other
            }
        };
        self.queue.push_back(Some(Waiting { command, bytes, reply_to, since: self.ticks, counted }));
    }

    /// A command has left the queue.
    fn subtract(&mut self, waiting: &Waiting) {
        self.bytes.release(waiting.bytes);
        match waiting.counted {
            Counted::Message => {
                self.messages.release(1);
                self.message_bytes -= waiting.bytes;
            }
            Counted::OldExchange => {}
            Counted::Other => self.others.release(1),
        }
    }

    /// The number of the last command.
    pub(crate) fn last_number(&self) -> u64 {
        self.answered + self.queue.len() as u64
    }

    /// Whether a QoS 2 PUBLISH of a persistent session is pending up to this number.
    pub(crate) fn publishes(&self, last: u64) -> bool {
        let count = usize::try_from(last.saturating_sub(self.answered)).unwrap_or(usize::MAX);
        let mut waiting = self.queue.iter().take(count).flatten();
        waiting.any(|waiting| matches!(waiting.reply_to, ReplyTo::PublishOnce(_)))
    }

    /// Whether a message up to this number is pending that may be of this connection, and may yet be refused.
    pub(crate) fn may_return(&self, connection: ConnectionId, last: u64) -> bool {
        let count = usize::try_from(last.saturating_sub(self.answered)).unwrap_or(usize::MAX);
        self.queue.iter().take(count).flatten().any(|waiting| match &waiting.reply_to {
            ReplyTo::Publish(_) => true,
            ReplyTo::PublishOnce(receipt) => receipt.publisher.connection == connection,
            ReplyTo::Repetition(repetition) => repetition.receipt.publisher.connection == connection,
            _ => false,
        })
    }

    /// Whether a command up to this number is pending that creates a retained message of `scope`.
    pub(crate) fn retains(&self, scope: Scope, last: u64) -> bool {
        let within = |retained_shard: &ShardId| scope.is_none_or(|scope| scope == *retained_shard);
        self.retaining.range(..=last).any(|(_, retained_shard)| within(retained_shard))
    }

    /// How many answered commands have put a message that is to be retained into an outbox of the shard.
    pub(crate) fn retained_by_outbox(&self) -> u64 {
        self.retained_by_outbox
    }

    /// Bytes of the unanswered commands. A shard that nobody serves holds nobody else up: it counts for nothing.
    pub(crate) fn unanswered_bytes(&self) -> usize {
        if self.is_unserved() { 0 } else { self.bytes.in_flight() }
    }

    /// Whether too many bytes are pending to accept a publish.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes.is_full()
    }

    /// Bytes of the pending messages; none if nobody serves the shard.
    pub(crate) fn message_bytes(&self) -> usize {
        if self.is_unserved() { 0 } else { self.message_bytes }
    }

    /// Whether so many messages are pending, however small, that other commands wait long behind them.
    pub(crate) fn is_behind(&self) -> bool {
        self.messages.is_full() && !self.is_unserved()
    }

    /// Why the stream takes no commands now but those that end something. Messages do not count: their publishers wait.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let is_crowded = self.is_full() || self.others.is_full();
        self.is_unserved().then_some(Refusal::Unavailable).or(is_crowded.then_some(Refusal::Shortage))
    }

    /// Whether the shard has been without a leader for too long to wait for one.
    pub(crate) fn is_unserved(&self) -> bool {
        self.unserved >= UNSERVED_TICKS
    }

    /// The supposed leader has answered that it does not lead. A new leader announces itself. Until then the stream tries the node
    /// that the answer names, or the same one, at the next tick: sending at once could go round in circles while the shard has no leader.
    pub(crate) fn denied(&mut self, named: Option<NodeId>) {
        self.leader = self.leader.map(|(leader, term)| (named.unwrap_or(leader), term));
        self.quiet = true;
        self.denied = Some(self.ticks);
    }

    /// The next commands that were not sent to the present leader, as many as go into one frame; empty when all were.
    pub(crate) fn take_unsent(&mut self) -> Vec<(u64, Command)> {
        let mut bytes = 0;
        let mut commands = Vec::with_capacity(self.queue.len().saturating_sub(self.sent).min(FRAME_COMMANDS));
        while let Some(place) = self.queue.get(self.sent) {
            // An answered command was applied, so leaving it out creates no gap.
            if let Some(waiting) = place {
                bytes += waiting.bytes;
                if bytes > limits::COMMANDS_FRAME_BYTES_MAX && !commands.is_empty() {
                    break;
                }
                let seq = self.answered + 1 + self.sent as u64;
                self.sent_to = self.sent_to.max(seq);
                commands.push((seq, waiting.command.clone()));
            }
            self.sent += 1;
        }
        commands
    }

    /// Removes an answered command; `None` if it was answered before.
    pub(crate) fn answer(&mut self, seq: u64) -> Option<(Command, ReplyTo)> {
        let place = usize::try_from(seq.checked_sub(self.answered + 1)?).ok()?;
        let waiting = self.queue.get_mut(place)?.take()?;
        self.subtract(&waiting);
        if self.retaining.remove(&seq).is_some() && fanout_of(&waiting.command).is_some() {
            self.retained_by_outbox += 1;
        }
        self.quiet = false;
        self.served();
        self.progressed(seq + 1);
        while let Some(None) = self.queue.front() {
            self.queue.pop_front();
            self.answered += 1;
            self.sent = self.sent.saturating_sub(1);
        }
        Some((waiting.command, waiting.reply_to))
    }

    /// The shard has made progress, and has not reached the commands from this number on.
    pub(crate) fn progressed(&mut self, next: u64) {
        // A late answer to an earlier command says nothing about those behind it.
        if self.progress.is_none_or(|(known, _)| known <= next + 1) {
            self.progress = Some((self.progress.map_or(next, |(known, _)| known.max(next)), self.ticks));
        }
    }

    /// The number from which on commands only wait in line at a shard that makes progress, and so are never overdue.
    fn first_in_line(&self) -> u64 {
        self.progress.filter(|(_, at)| self.ticks.wrapping_sub(*at) < PROGRESS_TICKS).map_or(u64::MAX, |(next, _)| next)
    }

    /// The keys of the publishes of those commands.
    pub(crate) fn publishes_in_line(&self) -> impl Iterator<Item = u64> {
        let before = usize::try_from(self.first_in_line().saturating_sub(self.answered + 1)).unwrap_or(usize::MAX);
        self.queue.iter().skip(before).flatten().filter_map(|waiting| match waiting.reply_to {
            ReplyTo::Publish(key) => Some(key),
            _ => None,
        })
    }

    /// Detaches the CONNECTs that are not answered, and returns their connections.
    pub(crate) fn withdraw_opens(&mut self) -> Vec<ReplyTo> {
        let opens = self.queue.iter_mut().flatten().filter(|waiting| matches!(waiting.reply_to, ReplyTo::Open(_)));
        opens.map(|waiting| std::mem::replace(&mut waiting.reply_to, ReplyTo::Withdrawn)).collect()
    }

    /// Detaches the publishes that are not answered, and returns their publishers.
    pub(crate) fn withdraw_publishes(&mut self) -> Vec<ReplyTo> {
        let publishes =
            self.queue.iter_mut().flatten().filter(|waiting| matches!(waiting.reply_to, ReplyTo::Publish(_)));
        publishes.map(|waiting| std::mem::replace(&mut waiting.reply_to, ReplyTo::Nobody)).collect()
    }

    /// Answers commands by their fate: returns the receivers and their answers. Lost commands leave the stream.
    pub(crate) fn settle(&mut self, command_fate: impl Fn(u64, &Command) -> CommandFate) -> Vec<(ReplyTo, Outcome)> {
        let mut settled = Vec::new();
        for (seq, place) in (self.answered + 1..).zip(&mut self.queue) {
            let Some(waiting) = place.as_mut().filter(|waiting| waiting.reply_to.is_a_client()) else { continue };
            let outcome = match command_fate(seq, &waiting.command) {
                CommandFate::Undecided => continue,
                CommandFate::Settled(outcome) => outcome,
                CommandFate::Lost(refusal) => {
                    waiting.empty(&mut self.bytes, &mut self.message_bytes);
                    self.retaining.remove(&seq);
                    Outcome::Refused(refusal)
                }
            };
            settled.push((std::mem::replace(&mut waiting.reply_to, ReplyTo::Nobody), outcome));
        }
        settled
    }

    /// Returns the clients that have waited too long. A command that was never sent leaves the stream; one that was
    /// sent may still be stored, and stays.
    pub(crate) fn take_overdue(&mut self) -> Vec<ReplyTo> {
        let (mut overdue, first_in_line) = (Vec::new(), self.first_in_line());
        // A publisher sends a refused message again: what it has published since would overtake that (K5), and leaves the stream, too.
        let mut refused: BTreeSet<ClientId> = BTreeSet::new();
        for (seq, place) in (self.answered + 1..).zip(&mut self.queue) {
            let Some(waiting) = place else { continue };
            let may_be_stored = seq <= self.sent_to;
            let publisher = || publisher_of(&waiting.command).filter(|_| !may_be_stored);
            if self.ticks.wrapping_sub(waiting.since) < ANSWER_TICKS || seq >= first_in_line {
                if refused.is_empty() {
                    break;
                }
                if publisher().is_none_or(|publisher| !refused.contains(&publisher)) {
                    continue;
                }
            }
            if !waiting.reply_to.is_a_client() {
                continue;
            }
            refused.extend(publisher());
            let mut left = ReplyTo::Nobody;
            if !may_be_stored {
                waiting.empty(&mut self.bytes, &mut self.message_bytes);
                self.retaining.remove(&seq);
            } else if waiting.command.as_open().is_some() {
                left = ReplyTo::Withdrawn;
            }
            overdue.push(std::mem::replace(&mut waiting.reply_to, left));
        }
        self.forget_unsent_end();
        overdue
    }

    /// Reuses the last numbers if their commands were never sent and were withdrawn.
    fn forget_unsent_end(&mut self) {
        let asks_nothing =
            |waiting: &Waiting| matches!((&waiting.command, &waiting.reply_to), (Command::Tick, ReplyTo::Nobody));
        while self.answered + self.queue.len() as u64 > self.sent_to
            && self.queue.back().is_some_and(|place| place.as_ref().is_some_and(asks_nothing))
            && let Some(waiting) = self.queue.pop_back().flatten()
        {
            self.subtract(&waiting);
        }
        self.sent = self.sent.min(self.queue.len());
    }

    /// Sends all unanswered commands again.
    pub(crate) fn rewind(&mut self) {
        self.sent = 0;
    }

    /// The leader has nothing from `seq` on: sends the stream again from there.
    pub(crate) fn rewind_to(&mut self, seq: u64) {
        if seq <= self.answered {
            // That command is gone. Sending the others before the next tick would get the same answer at once, without end.
            self.quiet = true;
            return;
        }
        let place = usize::try_from(seq.saturating_sub(self.answered + 1)).unwrap_or(usize::MAX);
        self.sent = self.sent.min(place);
    }

    /// The leader waits for settlements.
    pub(crate) fn hurry_settlements(&mut self) {
        self.settlements_awaited_at = Some(self.ticks);
    }

    /// Whether it has said so lately.
    pub(crate) fn are_settlements_awaited(&self) -> bool {
        self.settlements_awaited_at.is_some_and(|at| self.ticks.wrapping_sub(at) < AWAITED_TICKS)
    }

    /// The node to send to.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leader.map(|(leader, _)| leader)
    }

    /// Takes a guess at the leader and its term, unless one is known.
    pub(crate) fn assume_leader(&mut self, guess: impl FnOnce() -> Option<(NodeId, u64)>) {
        self.leader = self.leader.or_else(guess);
    }

    /// Records a leader, which gets all unanswered commands.
    pub(crate) fn leader_known(&mut self, leader: NodeId, term: u64) {
        if self.leader.is_none_or(|(_, known)| known < term) {
            self.leader = Some((leader, term));
            self.served();
            self.rewind();
        }
    }

    /// A leader serves the shard.
    fn served(&mut self) {
        self.unserved = 0;
        self.denied = None;
    }

    /// Called at intervals; `reachable` tells whether there is a link to the leader. Sends the stream again if commands
    /// are pending and none was answered since the last call; frees memory if none is pending.
    pub(crate) fn tick(&mut self, reachable: bool) {
        self.discount_old_exchanges();
        self.ticks = self.ticks.wrapping_add(1);
        if self.denied.is_some_and(|at| self.ticks.wrapping_sub(at) > DENIAL_TICKS) {
            self.denied = None;
        }
        let served = reachable && self.denied.is_none();
        self.unserved = if served { 0 } else { self.unserved.saturating_add(1) };
        if self.queue.is_empty() {
            self.quiet = false;
            self.queue.shrink_to_fit();
        } else if std::mem::replace(&mut self.quiet, true) {
            self.rewind();
        }
    }

    /// The QoS 2 messages that came before the last tick no longer count as messages.
    fn discount_old_exchanges(&mut self) {
        for waiting in self.queue.iter_mut().flatten().take_while(|waiting| waiting.since != self.ticks) {
            if let (Some(_), Counted::Message) = (waiting.command.as_publish_once(), waiting.counted) {
                waiting.counted = Counted::OldExchange;
                self.messages.release(1);
                self.message_bytes -= waiting.bytes;
            }
        }
    }

    /// Ends the stream, which starts again at 1. Returns the receivers of the unanswered commands.
    pub(crate) fn reset(&mut self) -> Vec<ReplyTo> {
        let ended = std::mem::replace(self, CommandStream { leader: self.leader, ..CommandStream::default() });
        ended.queue.into_iter().flatten().map(|waiting| waiting.reply_to).collect()
    }

    /// Whether there are commands to send and a leader to send them to.
    pub(crate) fn has_unsent(&self) -> bool {
        self.sent < self.queue.len() && self.leader.is_some()
    }
}

/// The shard that will retain the message of a command to `shard`, if it is to be retained. For relayed messages, the
/// leader of the outbox's shard is responsible.
fn retained_shard(shard: ShardId, command: &Command) -> Option<ShardId> {
    let elsewhere = |to: &Destination| match to {
        Destination::RetainedShard(retained_shard) => Some(*retained_shard),
        Destination::Shard(_) | Destination::Node(_) | Destination::LeaseHolder(_) => None,
    };
    match command {
        Command::Retain { .. } | Command::RetainIfAbsent(_) => Some(shard),
        Command::Presence(command) if matches!(**command, PresenceCommand::Publish(_)) => Some(shard),
        _ => fanout_of(command)?.destinations.iter().find_map(elsewhere),
    }
}

/// The receivers of a message that its shard passes on through outboxes.
fn fanout_of(command: &Command) -> Option<&Fanout> {
    match command {
        Command::FireWill { fanout, .. } => Some(fanout),
        _ => Some(&command.as_publish_once()?.fanout),
    }
}

/// The most that the origin and the number of a command take in an entry: three numbers of 64 bits.
const NUMBER_BYTES_MAX: usize = 30;

/// The most bytes that a command takes in a frame or an entry, with its origin and its number.
pub(crate) fn command_bytes(command: &Command) -> usize {
    NUMBER_BYTES_MAX + encoded_bytes(command)
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::MessageFields;
    use mqtt_shard::Fanout;

    use super::*;

    const SHARD: ShardId = ShardId(0);

    fn push(stream: &mut CommandStream, command: Command, reply_to: ReplyTo) {
        let bytes = command_bytes(&command);
        stream.push(SHARD, command, bytes, reply_to);
    }

    #[test]
    fn a_command_that_retains_is_in_flight_until_it_is_answered() {
        let mut stream = CommandStream::default();
        push(&mut stream, Command::Tick, ReplyTo::Nobody);
        push(&mut stream, Command::Retain { message: Message::default(), publisher_epoch: 0 }, ReplyTo::Nobody);
        let destinations = vec![Destination::Shard(ShardId(2)), Destination::RetainedShard(ShardId(3))];
        let fanout = Fanout { destinations, ..Fanout::default() };
        push(&mut stream, Command::FireWill { client_id: "c".into(), epoch: 1, fanout }, ReplyTo::Nobody);
        let scopes = [None, Some(SHARD), Some(ShardId(3)), Some(ShardId(2))];
        assert_eq!(
            scopes.map(|scope| (1..=3).find(|seq| stream.retains(scope, *seq))),
            [Some(2), Some(2), Some(3), None]
        );
        assert!(stream.retains(None, 2) && !stream.retains(None, 1) && !stream.retains(Some(ShardId(3)), 2));
        stream.answer(2);
        push(&mut stream, Command::Retain { message: Message::default(), publisher_epoch: 1 }, ReplyTo::Nobody);
        assert!(!stream.retains(Some(SHARD), 3), "it came later");
        assert!(stream.retains(None, 3) && stream.retains(Some(SHARD), 4));
        stream.reset();
        assert!(!stream.retains(None, u64::MAX));
    }

    fn numbers(commands: &[(u64, Command)]) -> Vec<u64> {
        commands.iter().map(|(seq, _)| *seq).collect()
    }

    #[test]
    fn what_is_unanswered_is_sent_again_in_order_to_a_new_leader() {
        let mut stream = CommandStream::default();
        for key in 1..=4 {
            push(&mut stream, Command::Tick, ReplyTo::Publish(key));
        }
        assert!(!stream.has_unsent(), "nobody leads");
        stream.leader_known(NodeId(1), 1);
        assert_eq!(numbers(&stream.take_unsent()), [1, 2, 3, 4]);
        assert!(stream.take_unsent().is_empty());
        assert_eq!(stream.answer(1).unwrap().1, ReplyTo::Publish(1));
        assert_eq!(stream.answer(3).unwrap().1, ReplyTo::Publish(3));
        assert!(stream.answer(3).is_none(), "answered once");
        stream.leader_known(NodeId(2), 2);
        assert_eq!(numbers(&stream.take_unsent()), [2, 4]);
        push(&mut stream, Command::Tick, ReplyTo::Nobody);
        assert_eq!(numbers(&stream.take_unsent()), [5]);
        stream.leader_known(NodeId(1), 1);
        assert_eq!(stream.leader, Some((NodeId(2), 2)), "an older term is not believed");
    }

    #[test]
    fn a_gap_is_sent_from_where_the_leader_misses_it() {
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        for _ in 0..5 {
            push(&mut stream, Command::Tick, ReplyTo::Nobody);
        }
        stream.take_unsent();
        stream.answer(1);
        stream.rewind_to(1);
        assert!(!stream.has_unsent(), "an answered command cannot be sent again");
        stream.rewind_to(3);
        assert_eq!(numbers(&stream.take_unsent()), [3, 4, 5]);
    }

    #[test]
    fn a_stream_without_answers_is_sent_again_at_the_second_tick() {
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        push(&mut stream, Command::Tick, ReplyTo::Nobody);
        stream.take_unsent();
        stream.tick(true);
        assert!(!stream.has_unsent());
        stream.tick(true);
        assert!(stream.has_unsent());
    }

    #[test]
    fn a_stream_is_full_until_what_it_holds_is_answered() {
        let mut stream = CommandStream::default();
        let payload = vec![0; limits::STREAM_BYTES_MAX / 2];
        let publish = Command::Publish(
            Message::new(mqtt_model::message::MessageFields { payload: payload.into(), ..Default::default() }).into(),
        );
        push(&mut stream, publish.clone(), ReplyTo::Nobody);
        assert!(!stream.is_full());
        push(&mut stream, publish, ReplyTo::Nobody);
        assert!(stream.is_full());
        stream.answer(2);
        assert!(!stream.is_full());
    }

    #[test]
    fn what_is_lost_leaves_the_stream_and_its_number_stays() {
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        let publish = |bytes| {
            Command::Publish(
                Message::new(MessageFields { payload: vec![0; bytes].into(), ..Default::default() }).into(),
            )
        };
        push(&mut stream, publish(100), ReplyTo::Publish(1));
        push(&mut stream, publish(200), ReplyTo::Publish(2));
        push(&mut stream, Command::Retain { message: Message::default(), publisher_epoch: 0 }, ReplyTo::Publish(3));
        push(&mut stream, publish(300), ReplyTo::Nobody);
        let settled = stream.settle(|seq, command| match (seq, command) {
            (1, Command::Publish(_)) => CommandFate::Settled(Outcome::Stored(1)),
            (2, Command::Publish(_)) => CommandFate::Undecided,
            _ => CommandFate::Lost(Refusal::Quota),
        });
        let refused = Outcome::Refused(Refusal::Quota);
        assert_eq!(settled, [(ReplyTo::Publish(1), Outcome::Stored(1)), (ReplyTo::Publish(3), refused)]);
        assert!(!stream.retains(None, u64::MAX), "it is not in flight any more");
        let commands = stream.take_unsent();
        assert_eq!(numbers(&commands), [1, 2, 3, 4]);
        assert_eq!(commands[2].1, Command::Tick);
        assert_eq!(stream.bytes.in_flight(), commands.iter().map(|(_, command)| command_bytes(command)).sum::<usize>());
        assert_eq!(stream.answer(1), Some((publish(100), ReplyTo::Nobody)));
        assert_eq!(stream.answer(2), Some((publish(200), ReplyTo::Publish(2))));
    }

    #[test]
    fn a_new_incarnation_begins_at_one_and_lets_everybody_go() {
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        push(&mut stream, Command::Tick, ReplyTo::Publish(7));
        push(&mut stream, Command::Tick, ReplyTo::Nobody);
        stream.answer(2);
        assert_eq!(stream.reset(), [ReplyTo::Publish(7)]);
        push(&mut stream, Command::Tick, ReplyTo::Nobody);
        assert_eq!(numbers(&stream.take_unsent()), [1]);
    }

    fn open() -> Command {
        Command::Open(mqtt_shard::Open {
            owner: None,
            user: None,
            client_id: "c".into(),
            connection: ConnectionId { worker: 0, slot: 1, generation: 1 },
            clean_start: true,
            session_expiry_seconds: 0,
            receive_maximum: 1,
            will: None,
        })
    }

    const OPEN: ReplyTo = ReplyTo::Open(ConnectionId { worker: 0, slot: 1, generation: 1 });

    /// The commands that are overdue after the longest wait.
    fn overdue(stream: &mut CommandStream, reachable: bool) -> Vec<ReplyTo> {
        for _ in 1..ANSWER_TICKS {
            stream.tick(reachable);
            assert_eq!(stream.take_overdue(), []);
        }
        stream.tick(reachable);
        stream.take_overdue()
    }

    #[test]
    fn what_was_never_sent_is_refused_in_time_and_leaves_nothing() {
        let mut stream = CommandStream::default();
        for _ in 0..100 {
            push(&mut stream, open(), OPEN);
        }
        let refused = overdue(&mut stream, false);
        assert_eq!(refused.len(), 100);
        assert!(refused.iter().all(|refused| *refused == OPEN));
        assert_eq!((stream.queue.len(), stream.bytes.in_flight()), (0, 0));
        assert!(stream.is_unserved(), "nobody leads");
        push(&mut stream, Command::Tick, ReplyTo::Publish(1));
        stream.leader_known(NodeId(1), 1);
        assert!(!stream.is_unserved());
        assert_eq!(numbers(&stream.take_unsent()), [1], "the numbers were never used");
    }

    #[test]
    fn k5_what_follows_a_refused_message_of_the_same_publisher_is_refused_with_it() {
        let mut stream = CommandStream::default();
        let publish = |publisher: &str| {
            Command::Publish(Message::new(MessageFields { publisher: publisher.into(), ..Default::default() }).into())
        };
        push(&mut stream, publish("one"), ReplyTo::Publish(1));
        stream.tick(false);
        for (key, publisher) in [(2, "one"), (3, "other"), (4, "one")] {
            push(&mut stream, publish(publisher), ReplyTo::Publish(key));
        }
        let refused: Vec<ReplyTo> = std::iter::repeat_with(|| {
            stream.tick(false);
            stream.take_overdue()
        })
        .find(|overdue| !overdue.is_empty())
        .unwrap();
        assert_eq!(refused, [1, 2, 4].map(ReplyTo::Publish));
        stream.leader_known(NodeId(1), 1);
        let left = stream.take_unsent();
        assert!(left.iter().any(|(seq, command)| *seq == 3 && *command == publish("other")), "{left:?}");
    }

    #[test]
    fn a_command_that_was_sent_is_refused_in_time_and_only_a_connect_is_taken_back() {
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        push(&mut stream, open(), OPEN);
        let connection = ConnectionId { worker: 0, slot: 2, generation: 1 };
        let subscription = mqtt_model::message::Subscription { filter: "a".into(), options: Default::default() };
        let subscribe = Command::Subscribe { client_id: "c".into(), epoch: 3, subscriptions: vec![subscription] };
        let asks = ReplyTo::Subscribe { connection, token: 4 };
        push(&mut stream, subscribe, asks.clone());
        assert_eq!(numbers(&stream.take_unsent()), [1, 2]);
        assert_eq!(overdue(&mut stream, true), [OPEN, asks]);
        assert!(!stream.is_unserved(), "whoever leads can be reached");
        assert_eq!(stream.answer(1).unwrap().1, ReplyTo::Withdrawn);
        assert_eq!(stream.answer(2).unwrap().1, ReplyTo::Nobody);
    }

    #[test]
    fn a_shard_whose_leader_denies_it_is_unserved_until_somebody_answers() {
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        push(&mut stream, open(), OPEN);
        stream.take_unsent();
        stream.denied(None);
        overdue(&mut stream, true);
        assert!(stream.is_unserved());
        stream.answer(1);
        assert!(!stream.is_unserved());
        stream.denied(None);
        for _ in 0..=DENIAL_TICKS {
            stream.tick(true);
        }
        assert!(!stream.is_unserved(), "it is asked again from time to time");
    }

    #[test]
    fn a_stream_takes_only_so_many_commands() {
        let mut stream = CommandStream::default();
        for _ in 0..limits::STREAM_COMMANDS_MAX {
            assert_eq!(stream.refusal(), None);
            push(&mut stream, open(), OPEN);
        }
        assert!(stream.refusal() == Some(Refusal::Shortage) && !stream.is_full());
    }

    #[test]
    fn k13_a_flood_of_small_messages_makes_its_publishers_wait_and_keeps_no_connect_out() {
        let mut stream = CommandStream::default();
        for count in 0..2 * limits::STREAM_COMMANDS_MAX {
            assert_eq!(stream.is_behind(), count >= limits::STREAM_MESSAGES_MAX);
            push(&mut stream, Command::Retain { message: Default::default(), publisher_epoch: 1 }, ReplyTo::Nobody);
        }
        assert_eq!(stream.refusal(), None);
        for seq in 2..=stream.last_number() {
            stream.answer(seq);
        }
        assert!(!stream.is_behind() && stream.refusal().is_none(), "what is answered counts for nothing");
    }

    #[test]
    fn k13_a_flood_of_qos_2_makes_its_publishers_wait_but_not_for_as_long_as_another_shard_is_away() {
        let mut stream = CommandStream::default();
        let (message, fanout) = (Message::default(), Fanout::default());
        let publish = mqtt_shard::PublishOnce { client_id: "c".into(), epoch: 1, packet_id: 1, message, fanout };
        for _ in 0..limits::STREAM_MESSAGES_MAX {
            push(&mut stream, Command::PublishOnce(publish.clone()), ReplyTo::Nobody);
        }
        stream.tick(true);
        assert!(stream.is_behind());
        stream.tick(true);
        assert!(!stream.is_behind() && stream.message_bytes() == 0);
        (1..=stream.last_number()).for_each(|seq| assert!(stream.answer(seq).is_some()));
        assert_eq!((stream.unanswered_bytes(), stream.message_bytes()), (0, 0));
    }

    #[test]
    fn k3_a_request_waits_while_its_shard_makes_progress_towards_it() {
        let mut stream = CommandStream::default();
        (1..=3).for_each(|key| stream.push(ShardId(0), Command::Tick, 1, ReplyTo::Publish(key)));
        stream.take_unsent();
        stream.answer(2);
        for _ in 0..3 * ANSWER_TICKS {
            stream.tick(true);
            stream.progressed(3);
        }
        assert_eq!(
            stream.take_overdue(),
            [ReplyTo::Publish(1)],
            "the shard has passed it, so it waits for something else"
        );
        assert!(stream.publishes_in_line().eq([3]));
        (0..PROGRESS_TICKS).for_each(|_| stream.tick(true));
        assert_eq!(stream.take_overdue(), [ReplyTo::Publish(3)]);
    }
}
