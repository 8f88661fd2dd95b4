//! The commands that a leader has accepted and not yet applied: combines them into entries, and limits the entries in flight.
//!
//! Deliberately absent: the Raft group and the network. `leader` proposes and sends.

use std::collections::{BTreeMap, VecDeque};

use mqtt_model::faults::{self, Bug};
use mqtt_model::flow::Window;
use mqtt_model::identity::NodeIncarnation;
use mqtt_model::state_machine::StateMachine as _;
use mqtt_shard::{Command, Entry, Expected, Numbered, ProposedPages, Shard};
use tokio::time::Instant;

use super::deliveries::Deliveries;
use super::schedule::is_settlement;
use crate::host::origin::command_stream::command_bytes;
use crate::limits::{COMMAND_BYTES_MAX, ENTRY_BYTES_MAX};

/// Entries proposed and not yet applied.
const IN_FLIGHT_MAX: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Proposals {
    /// The last number accepted from each origin, which may be ahead of the applied state.
    accepted: BTreeMap<NodeIncarnation, u64>,
    /// Commands for the next entries, and [`command_bytes`] of each.
    gathered: VecDeque<(Numbered, usize)>,
    gathered_bytes: usize,
    pages: ProposedPages,
    /// The earliest deadline of those commands.
    deadline: Option<Instant>,
    /// The end of the [pause](super::gathering) after the last entry.
    pause_end: Option<Instant>,
    /// One of them is a [settlement](is_settlement) that no message waits for yet.
    has_settlements: bool,
    entries: Window<IN_FLIGHT_MAX>,
    /// Some of an entry was applied since the last [`Proposals::take_waiting_origins`].
    has_progress: bool,
}

/// The result of accepting commands.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Accepted {
    /// All are accepted, or were before.
    All,
    /// Commands before this one are missing: send again from this number.
    Expects(u64),
    /// The origin's incarnation has ended: the commands with these numbers are refused.
    Refused(Vec<u64>),
}

impl Proposals {
    /// Accepts commands of an origin, in order. A command that was already applied is proposed again to produce its
    /// answer. `deliveries` learns of acknowledgements and closed connections at once, and `deadline` tells when a command is due.
    pub(crate) fn accept(
        &mut self,
        shard: &Shard,
        origin: NodeIncarnation,
        commands: Vec<(u64, Command)>,
        deliveries: &mut Deliveries,
        mut deadline: impl FnMut(&Command) -> Instant,
    ) -> Accepted {
        let Expected::Next(applied_next) = shard.expected(origin) else {
            return Accepted::Refused(commands.into_iter().map(|(seq, _)| seq).collect());
        };
        for (seq, mut command) in commands {
            let last = self.accepted.get(&origin).copied().unwrap_or(0).max(applied_next - 1);
            if seq > last + 1 && !faults::has(Bug::ApplyAcrossGaps) {
                return Accepted::Expects(last + 1);
            }
            if seq > last {
                self.accepted.insert(origin, seq);
                match &command {
                    Command::Acknowledge { client_id, epoch, acks } => deliveries.acknowledge(client_id, *epoch, acks),
                    _ if let Some(close) = command.as_close() => deliveries.ended(&close.client_id, close.epoch),
                    _ => {}
                }
            } else if seq >= applied_next {
                continue;
            }
            shard.keep_rejected(origin, &mut command);
            let (command, bytes) = carried(self.pages.shorten(shard, (origin, seq), command));
            self.propose_by(deadline(&command));
            self.has_settlements |= is_settlement(&command);
            self.gathered_bytes += bytes;
            self.gathered.push_back((Numbered { origin, seq, command }, bytes));
        }
        Accepted::All
    }

    fn propose_by(&mut self, deadline: Instant) {
        self.deadline = Some(self.deadline.map_or(deadline, |earlier| earlier.min(deadline)));
    }

    pub(crate) fn has_settlements(&self) -> bool {
        self.has_settlements
    }

    /// Brings the gathered settlements forward to `deadline`, if there are any.
    pub(crate) fn hurry_settlements(&mut self, deadline: impl FnOnce() -> Instant) {
        if std::mem::take(&mut self.has_settlements) {
            self.propose_by(deadline());
        }
    }

    /// When the next entry is due; `None` without commands, and while they wait for the entry in flight.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let deadline = self.deadline.filter(|_| self.entries.in_flight() == 0)?;
        Some(self.pause_end.map_or(deadline, |end| end.max(deadline)))
    }

    /// The next entry to propose: at its deadline if no other is in flight, and at any time when it is full.
    pub(crate) fn next_entry(&mut self, now: Instant, now_ms: u64) -> Option<Entry> {
        let is_due = self.deadline().is_some_and(|deadline| deadline <= now);
        if !(is_due || self.gathered_bytes >= ENTRY_BYTES_MAX) || self.entries.is_full() {
            return None;
        }
        let expected = self.gathered.len().div_ceil(self.gathered_bytes.div_ceil(ENTRY_BYTES_MAX));
        let (mut commands, mut entry_bytes) = (Vec::with_capacity(expected), 0);
        while let Some((numbered, bytes)) =
            self.gathered.pop_front_if(|(_, bytes)| commands.is_empty() || entry_bytes + *bytes <= ENTRY_BYTES_MAX)
        {
            entry_bytes += bytes;
            commands.push(numbered);
        }
        self.gathered_bytes -= entry_bytes;
        (self.deadline, self.has_settlements) = ((!self.gathered.is_empty()).then_some(now), false);
        self.entries.acquire(1);
        Some(Entry { now_ms, commands })
    }

    /// An entry, or a step of one, was applied.
    pub(crate) fn note_progress(&mut self) {
        self.has_progress = true;
    }

    /// If the shard has made progress since the last call: the origins with commands that are not applied to their end, each with the
    /// number of the first.
    pub(crate) fn take_waiting_origins(&mut self, shard: &Shard) -> Vec<(NodeIncarnation, u64)> {
        let first_waiting = |(&origin, &accepted): (&NodeIncarnation, &u64)| {
            let Expected::Next(next) = shard.expected(origin) else { return None };
            let first = next - u64::from(shard.is_applying());
            (first <= accepted).then_some((origin, first))
        };
        if std::mem::take(&mut self.has_progress) {
            self.accepted.iter().filter_map(first_waiting).collect()
        } else {
            Vec::new()
        }
    }

    /// An entry was applied, and the next one gathers until `pause_end`.
    pub(crate) fn applied(&mut self, pause_end: Instant) {
        self.pause_end = Some(pause_end);
        self.entries.release(1);
    }

    /// An entry was lost: its origin will send the commands again.
    pub(crate) fn lost(&mut self) {
        self.entries.release(1);
        self.accepted.clear();
        self.gathered.clear();
        self.pages = ProposedPages::default();
        self.gathered_bytes = 0;
        (self.deadline, self.has_settlements) = (None, false);
    }
}

/// A command as it goes into the log, and its [`command_bytes`]. Its node has refused one that is too large; here it keeps its
/// number and asks for nothing, so that neither the log nor the stream behind it stops.
fn carried(command: Command) -> (Command, usize) {
    let bytes = command_bytes(&command);
    if bytes <= COMMAND_BYTES_MAX {
        return (command, bytes);
    }
    tracing::error!(bytes, most = COMMAND_BYTES_MAX, "a command is too large for the log and is passed over");
    (Command::Tick, command_bytes(&Command::Tick))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use mqtt_model::identity::{ClientId, ConnectionId, Incarnation, NodeId};
    use mqtt_model::message::{Message, MessageFields};
    use mqtt_shard::{Attached, Close, CloseCause, Holder};

    use super::*;

    const ORIGIN: NodeIncarnation = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };

    fn accept(proposals: &mut Proposals, shard: &Shard, commands: Vec<(u64, Command)>) -> Accepted {
        proposals.accept(shard, ORIGIN, commands, &mut Deliveries::default(), |_| Instant::now())
    }

    fn ticks(seqs: impl IntoIterator<Item = u64>) -> Vec<(u64, Command)> {
        seqs.into_iter().map(|seq| (seq, Command::Tick)).collect()
    }

    #[test]
    fn commands_are_taken_once_in_order_and_gaps_are_named() {
        let (mut proposals, mut shard) = (Proposals::default(), Shard::default());
        assert_eq!(accept(&mut proposals, &shard, ticks([2])), Accepted::Expects(1));
        assert_eq!(accept(&mut proposals, &shard, ticks([1, 2])), Accepted::All);
        assert_eq!(accept(&mut proposals, &shard, ticks([1, 2, 3])), Accepted::All);
        let entry = proposals.next_entry(Instant::now(), 5).unwrap();
        assert_eq!(entry.commands.iter().map(|numbered| numbered.seq).collect::<Vec<_>>(), [1, 2, 3]);
        shard.apply_entry(entry, &mut Vec::new());
        proposals.applied(Instant::now());
        assert_eq!(accept(&mut proposals, &shard, ticks([3])), Accepted::All);
        assert!(proposals.next_entry(Instant::now(), 6).is_some(), "what was applied is answered through the log");
        shard.apply_entry(
            Entry {
                now_ms: 7,
                commands: vec![Numbered { origin: ORIGIN, seq: 4, command: Command::NodeGone(ORIGIN) }],
            },
            &mut Vec::new(),
        );
        assert_eq!(accept(&mut proposals, &shard, ticks([5])), Accepted::Refused(vec![5]));
    }

    #[test]
    fn entries_grow_while_one_is_in_flight_and_few_are() {
        let (mut proposals, shard) = (Proposals::default(), Shard::default());
        let publish = Command::Publish(
            Message::new(MessageFields { payload: vec![0; ENTRY_BYTES_MAX / 16].into(), ..Default::default() }).into(),
        );
        accept(&mut proposals, &shard, vec![(1, publish.clone())]);
        assert_eq!(proposals.next_entry(Instant::now(), 0).unwrap().commands.len(), 1);
        accept(&mut proposals, &shard, vec![(2, publish.clone())]);
        assert!(proposals.next_entry(Instant::now(), 0).is_none(), "gathers while the first is written");
        accept(&mut proposals, &shard, (3..200).map(|seq| (seq, publish.clone())).collect());
        let sizes: Vec<usize> =
            std::iter::from_fn(|| proposals.next_entry(Instant::now(), 0)).map(|entry| entry.commands.len()).collect();
        assert_eq!(sizes, [15, 15, 15]);
    }

    #[test]
    fn commands_wait_for_the_earliest_of_their_deadlines_unless_the_entry_is_full() {
        let (mut proposals, shard, now) = (Proposals::default(), Shard::default(), Instant::now());
        let [soon, late] = [1, 2].map(|seconds| now + Duration::from_secs(seconds));
        for (seq, deadline) in [(1, late), (2, soon), (3, late)] {
            proposals.accept(&shard, ORIGIN, ticks([seq]), &mut Deliveries::default(), |_| deadline);
        }
        assert!(proposals.next_entry(now, 0).is_none() && proposals.deadline() == Some(soon));
        assert_eq!(proposals.next_entry(soon, 0).unwrap().commands.len(), 3);
        proposals.applied(soon);
        assert_eq!(proposals.deadline(), None);
        let large = Message::new(MessageFields { payload: vec![0; ENTRY_BYTES_MAX].into(), ..Default::default() });
        proposals
            .accept(&shard, ORIGIN, vec![(4, Command::Publish(large.into()))], &mut Deliveries::default(), |_| late);
        assert!(proposals.next_entry(now, 0).is_some());
    }

    #[test]
    fn a_pause_holds_back_every_entry_but_a_full_one() {
        let (mut proposals, shard, now) = (Proposals::default(), Shard::default(), Instant::now());
        let pause_end = now + Duration::from_secs(1);
        let large = Message::new(MessageFields { payload: vec![0; ENTRY_BYTES_MAX].into(), ..Default::default() });
        for seq in 1..=2 * IN_FLIGHT_MAX as u64 {
            accept(&mut proposals, &shard, vec![(seq, Command::Publish(large.clone().into()))]);
            assert!(proposals.next_entry(now, 0).is_some(), "entry {seq}");
            proposals.applied(pause_end);
        }
        proposals.accept(&shard, ORIGIN, ticks([2 * IN_FLIGHT_MAX as u64 + 1]), &mut Deliveries::default(), |_| now);
        assert!(proposals.next_entry(now, 0).is_none() && proposals.deadline() == Some(pause_end));
        assert!(proposals.next_entry(pause_end, 0).is_some());
    }

    #[test]
    fn only_settlements_are_hurried() {
        let (mut proposals, shard, now) = (Proposals::default(), Shard::default(), Instant::now());
        let late = now + Duration::from_secs(1);
        for (seq, command, deadline) in [(1, Command::Tick, late), (2, Command::Relayed(Vec::new()), now)] {
            proposals.accept(&shard, ORIGIN, vec![(seq, command)], &mut Deliveries::default(), |_| late);
            assert_eq!(proposals.deadline(), Some(late));
            proposals.hurry_settlements(|| now);
            assert_eq!(proposals.deadline(), Some(deadline));
        }
    }

    #[test]
    fn after_a_loss_the_stream_resumes_from_what_is_applied() {
        let (mut proposals, shard) = (Proposals::default(), Shard::default());
        accept(&mut proposals, &shard, ticks([1, 2]));
        proposals.next_entry(Instant::now(), 0).unwrap();
        proposals.lost();
        assert_eq!(accept(&mut proposals, &shard, ticks([3])), Accepted::Expects(1));
        assert_eq!(accept(&mut proposals, &shard, ticks([1, 2, 3])), Accepted::All);
    }

    #[test]
    fn k9_a_leader_keeps_nothing_of_a_connection_that_has_closed() {
        let (mut proposals, shard, client_id) = (Proposals::default(), Shard::default(), ClientId::from("c"));
        let holder = Holder { origin: ORIGIN, connection: ConnectionId { worker: 0, slot: 0, generation: 0 } };
        let mut deliveries = Deliveries::default();
        deliveries.opened(&Attached {
            client_id: client_id.clone(),
            holder,
            epoch: 2,
            receive_maximum: 1,
            first: 1,
            next: 1,
            send_bound: 2,
        });
        for (epoch, node) in [(1, Some(ORIGIN.node)), (2, None)] {
            let close = Close {
                client_id: client_id.clone(),
                epoch,
                cause: CloseCause::Normal,
                session_expiry_seconds: None,
                sent_to: 0,
            };
            proposals.accept(&shard, ORIGIN, vec![(epoch, Command::Close(close))], &mut deliveries, |_| Instant::now());
            assert_eq!(deliveries.node_of(&client_id), node, "after the end of epoch {epoch}");
        }
    }
}
