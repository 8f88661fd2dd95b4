//! The barrier: a wait until messages that were published before it have arrived. It has two uses.
//!
//! *Arrivals.* While a subscription of a persistent session moves between its worker and its shard, everything published until now
//! must arrive, in the shards that store it and at the workers that deliver it. The barrier asks every member (`questions`). The
//! connections of one turn share it.
//!
//! *Retained messages.* A message that was published with RETAIN before all nodes knew a new subscriber was not forwarded to it, so
//! it must be stored before the subscriber reads (K8). The barrier asks every member, and then the leader of every shard, which
//! answers once the messages in the shard's outboxes that are to be retained have arrived. The order matters, since a completed
//! command may have put its message into an outbox. Mostly the leaders need not be asked (`outboxes`). All reads that arrive while such a barrier is in flight share the next one.
//!
//! As with routes (K6), members that were declared unreachable are not waited for: their pending publishes were never
//! acknowledged. Deliberately absent: time and the network; `receiver` sends.

mod outboxes;
mod questions;

use std::collections::{BTreeMap, BTreeSet};

use mqtt_model::identity::{ConnectionId, NodeId, ShardId};

use self::outboxes::Outboxes;
pub(super) use self::questions::{Mark, Question, Questions, Subject};
use crate::host::frames::ShardFrame;
use crate::host::io::Keys;

/// Ticks until the wait for arrivals is given up (5 s). An older message is not delivered twice, but the moved subscription may
/// miss it.
const ARRIVALS_TIMEOUT_TICKS: u32 = 10;
/// After this many ticks (10 s), a barrier for one shard no longer waits for the others: a shard without a majority
/// must not block the retained messages of all other shards.
const RETAINED_TIMEOUT_TICKS: u32 = 20;

/// The retained messages that a barrier covers: those of one shard, or all.
pub(super) type Scope = Option<ShardId>;

/// Everyone that a barrier asks: the members that may accept publishes, including this node, and the number of shards.
pub(super) type Everybody = (BTreeSet<NodeId>, u16);

/// The receiver of a barrier's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Node(NodeId),
    /// The leader of a shard.
    Shard(ShardId),
}

/// The barriers of this node.
#[derive(Debug, Default)]
pub(super) struct Barriers {
    keys: Keys,
    /// By the number that the answers repeat.
    in_flight: BTreeMap<u64, Barrier>,
    /// For each scope with a barrier in flight: the reads that wait for it, and those that wait for the next.
    reads: BTreeMap<Scope, [BTreeSet<u64>; 2]>,
    /// The connections that wait for arrivals, with their tokens, by the number of their barrier.
    connections: BTreeMap<u64, Vec<(ConnectionId, u32)>>,
    pub outboxes: Outboxes,
}

#[derive(Debug)]
struct Barrier {
    stage: Stage,
    /// Targets that have not answered in this stage.
    outstanding: BTreeSet<Target>,
    ticks: u32,
    /// That of [`Outboxes`] when this stage began.
    generation: u64,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Members are asked about all publishes.
    Arrivals,
    /// Members are asked about retained messages.
    Commands(Scope),
    /// Leaders are asked about retained messages.
    Outboxes(Scope),
}

/// The next actions.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Step {
    pub requests: Vec<(Target, ShardFrame)>,
    /// Reads that may start.
    pub reads: Vec<u64>,
    /// Connections whose wait for arrivals is over, with their tokens.
    pub arrived: Vec<(ConnectionId, u32)>,
}

impl Barriers {
    pub(super) fn new(keys: Keys) -> Barriers {
        Barriers { keys, ..Barriers::default() }
    }

    /// Starts a wait for arrivals.
    pub(super) fn await_arrivals(
        &mut self,
        connections: Vec<(ConnectionId, u32)>,
        all: impl Fn() -> Everybody,
    ) -> Step {
        let (mut step, number) = (Step::default(), self.keys.next());
        self.connections.insert(number, connections);
        self.enter(number, Stage::Arrivals, &all, &mut step);
        step
    }

    /// Makes a read wait for a barrier that starts after this call.
    pub(super) fn join(&mut self, scope: Scope, read: u64, all: impl Fn() -> Everybody) -> Step {
        let mut step = Step::default();
        match self.reads.get_mut(&scope) {
            Some([_, next]) => next.extend([read]),
            None => self.begin(scope, [read].into(), &all, &mut step),
        }
        step
    }

    /// Number of waiting reads.
    pub(super) fn waiting(&self) -> usize {
        self.reads.values().flatten().map(BTreeSet::len).sum()
    }

    /// The read is no longer wanted.
    pub(super) fn leave(&mut self, read: u64) {
        for reads in self.reads.values_mut().flatten() {
            reads.remove(&read);
        }
    }

    /// A target has answered the barrier of this number.
    pub(super) fn answered(&mut self, number: u64, by: Target, all: impl Fn() -> Everybody) -> Step {
        let mut step = Step::default();
        if let Some(mut barrier) = self.in_flight.remove(&number) {
            barrier.outstanding.remove(&by);
            self.advance(number, barrier, &all, &mut step);
        }
        step
    }

    /// The requests in flight to the leader of a shard.
    pub(super) fn unanswered_by(&self, shard: ShardId) -> impl Iterator<Item = ShardFrame> {
        let to = Target::Shard(shard);
        let waiting = self.in_flight.iter().filter(move |(_, barrier)| barrier.outstanding.contains(&to));
        waiting.map(move |(number, barrier)| barrier.request(*number, to))
    }

    /// Called at intervals: repeats unanswered requests, and stops waiting for targets that have gone or timed out.
    pub(super) fn tick(&mut self, all: impl Fn() -> Everybody) -> Step {
        let (mut step, (members, _)) = (Step::default(), all());
        self.outboxes.ask(&members);
        for (number, mut barrier) in std::mem::take(&mut self.in_flight) {
            barrier.ticks = if barrier.lacks_own_shard() { 0 } else { barrier.ticks + 1 };
            barrier.outstanding.retain(|to| match (*to, barrier.stage) {
                (_, Stage::Arrivals) if barrier.ticks >= ARRIVALS_TIMEOUT_TICKS => false,
                (Target::Shard(shard), Stage::Outboxes(scope)) => waits_for_shard(scope, shard, barrier.ticks),
                (to, _) => matches!(to, Target::Node(node) if members.contains(&node)),
            });
            barrier.ask(number, &mut step);
            self.advance(number, barrier, &all, &mut step);
        }
        step
    }

    fn begin(&mut self, scope: Scope, reads: BTreeSet<u64>, all: &impl Fn() -> Everybody, step: &mut Step) {
        self.reads.insert(scope, [reads, BTreeSet::new()]);
        self.enter(self.keys.next(), Stage::Commands(scope), all, step);
    }

    /// Asks all targets of a stage.
    fn enter(&mut self, number: u64, stage: Stage, all: &impl Fn() -> Everybody, step: &mut Step) {
        let outstanding = match (stage, all()) {
            (Stage::Outboxes(_), (_, shards)) => (0..shards).map(ShardId).map(Target::Shard).collect(),
            (_, (members, _)) => {
                self.outboxes.ask(&members);
                members.into_iter().map(Target::Node).collect()
            }
        };
        let barrier = Barrier { stage, outstanding, ticks: 0, generation: self.outboxes.generation() };
        barrier.ask(number, step);
        self.advance(number, barrier, all, step);
    }

    /// Keeps a barrier in flight, or ends its stage if all targets have answered.
    fn advance(&mut self, number: u64, barrier: Barrier, all: &impl Fn() -> Everybody, step: &mut Step) {
        match barrier.stage {
            _ if !barrier.outstanding.is_empty() => self.in_flight.extend([(number, barrier)]),
            Stage::Arrivals => step.arrived.extend(self.connections.remove(&number).unwrap_or_default()),
            Stage::Commands(scope) if self.outboxes.are_empty(scope) => self.release(scope, all, step),
            Stage::Commands(scope) => self.enter(number, Stage::Outboxes(scope), all, step),
            Stage::Outboxes(scope) => {
                // Later, some leaders were no longer waited for.
                if barrier.ticks <= RETAINED_TIMEOUT_TICKS {
                    self.outboxes.found_empty(scope, barrier.generation);
                }
                self.release(scope, all, step);
            }
        }
    }

    /// Lets the reads of a barrier start, and begins the next barrier if others wait.
    fn release(&mut self, scope: Scope, all: &impl Fn() -> Everybody, step: &mut Step) {
        let [reads, next] = self.reads.remove(&scope).unwrap_or_default();
        step.reads.extend(reads);
        if !next.is_empty() {
            self.begin(scope, next, all, step);
        }
    }
}

impl Barrier {
    /// Whether the shard that is to be read has not answered. After an outage, the others get their full time once it is back.
    fn lacks_own_shard(&self) -> bool {
        matches!(self.stage, Stage::Outboxes(Some(shard)) if self.outstanding.contains(&Target::Shard(shard)))
    }

    fn ask(&self, number: u64, step: &mut Step) {
        step.requests.extend(self.outstanding.iter().map(|to| (*to, self.request(number, *to))));
    }

    fn request(&self, number: u64, to: Target) -> ShardFrame {
        match (to, self.stage) {
            (_, Stage::Arrivals) => ShardFrame::AskArrivals { number },
            (Target::Shard(shard), Stage::Outboxes(scope)) => ShardFrame::AskOutboxes { shard, number, scope },
            (_, Stage::Commands(scope) | Stage::Outboxes(scope)) => ShardFrame::AskUnderWay { number, scope },
        }
    }
}

/// Whether a barrier for the retained messages of `scope` still waits for a shard after so many ticks.
pub(super) fn waits_for_shard(scope: Scope, shard: ShardId, ticks: u32) -> bool {
    ticks <= RETAINED_TIMEOUT_TICKS || scope.is_none_or(|scope| scope == shard)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(of: &[u64]) -> BTreeSet<NodeId> {
        of.iter().copied().map(NodeId).collect()
    }

    fn asked(step: &Step) -> Vec<Target> {
        step.requests.iter().map(|(to, _)| *to).collect()
    }

    fn number_of(step: &Step) -> u64 {
        match step.requests[0].1 {
            ShardFrame::AskUnderWay { number, .. } | ShardFrame::AskArrivals { number } => number,
            ref other => panic!("{other:?} does not begin a barrier"),
        }
    }

    const NODES: [Target; 2] = [Target::Node(NodeId(1)), Target::Node(NodeId(2))];
    const SHARDS: [Target; 2] = [Target::Shard(ShardId(0)), Target::Shard(ShardId(1))];

    #[test]
    fn all_members_are_asked_and_then_all_shards() {
        let (mut barriers, everybody) = (Barriers::default(), || (members(&[1, 2]), 2));
        let step = barriers.join(None, 7, everybody);
        assert_eq!((asked(&step), step.reads.len()), (NODES.to_vec(), 0));
        let number = number_of(&step);
        assert_eq!(barriers.answered(number, NODES[0], everybody), Step::default());
        assert_eq!(barriers.answered(number, NODES[0], everybody), Step::default(), "it has answered already");
        assert_eq!(asked(&barriers.answered(number, NODES[1], everybody)), SHARDS);
        assert_eq!(barriers.answered(number + 1, SHARDS[1], everybody), Step::default(), "of another barrier");
        assert_eq!(barriers.answered(number, SHARDS[1], everybody), Step::default());
        let again = ShardFrame::AskOutboxes { shard: ShardId(0), number, scope: None };
        assert_eq!([0, 1].map(|shard| barriers.unanswered_by(ShardId(shard)).next()), [Some(again), None]);
        assert_eq!(barriers.answered(number, SHARDS[0], everybody).reads, [7]);
        assert_eq!(barriers.tick(everybody), Step::default());
    }

    /// Runs a barrier in which the only member tells this count, and returns whether the leader was asked. `meanwhile` runs before it answers.
    fn asks_leader(barriers: &mut Barriers, count: Option<u64>, meanwhile: fn(&mut Outboxes)) -> bool {
        let everybody = || (members(&[1]), 1);
        let number = number_of(&barriers.join(None, 7, everybody));
        barriers.outboxes.counted(NodeId(1), count);
        let step = barriers.answered(number, NODES[0], everybody);
        meanwhile(&mut barriers.outboxes);
        let later = barriers.answered(number, SHARDS[0], everybody);
        assert_eq!([step.reads, later.reads].concat(), [7]);
        !step.requests.is_empty()
    }

    #[test]
    fn k8_the_leaders_are_asked_again_only_if_a_message_may_have_entered_an_outbox() {
        let mut barriers = Barriers::default();
        let counts = [Some(0), Some(0), Some(1), Some(1), None, None, Some(1)];
        let asked = counts.map(|count| asks_leader(&mut barriers, count, |_| ()));
        assert_eq!(asked, [true, false, true, false, true, true, true]);

        let doubts: [fn(&mut Outboxes); 3] =
            [Outboxes::forget, |outboxes| outboxes.answered_by(NodeId(2)), |outboxes| outboxes.ask(&members(&[2]))];
        for doubt in doubts {
            let mut barriers = Barriers::default();
            assert!(asks_leader(&mut barriers, Some(0), doubt) && asks_leader(&mut barriers, Some(0), |_| ()));
        }
    }

    #[test]
    fn a_read_that_comes_during_a_barrier_waits_for_the_next_and_scopes_do_not_wait_for_each_other() {
        let (mut barriers, everybody) = (Barriers::default(), || (members(&[1]), 0));
        let first = number_of(&barriers.join(None, 1, everybody));
        assert_eq!(barriers.join(None, 2, everybody), Step::default());
        assert_eq!(barriers.join(None, 3, everybody), Step::default());
        let other = number_of(&barriers.join(Some(ShardId(0)), 4, everybody));
        assert_eq!(barriers.answered(other, NODES[0], everybody).reads, [4]);
        let step = barriers.answered(first, NODES[0], everybody);
        assert_eq!((&step.reads, step.requests.len()), (&vec![1], 1));
        assert_eq!(barriers.answered(number_of(&step), NODES[0], everybody).reads, [2, 3]);
    }

    #[test]
    fn k9_nobody_waits_for_a_read_that_is_not_wanted_any_more() {
        let (mut barriers, everybody) = (Barriers::default(), || (members(&[1]), 0));
        let number = number_of(&barriers.join(None, 1, everybody));
        (2..=4).for_each(|read| drop(barriers.join(None, read, everybody)));
        [1, 3].into_iter().for_each(|read| barriers.leave(read));
        let step = barriers.answered(number, NODES[0], everybody);
        assert_eq!(step.reads, [0; 0]);
        assert_eq!(barriers.answered(number_of(&step), NODES[0], everybody).reads, [2, 4]);
    }

    #[test]
    fn a_node_that_does_not_answer_is_asked_again_until_it_is_no_member() {
        let mut barriers = Barriers::default();
        let number = number_of(&barriers.join(None, 1, || (members(&[1, 2]), 0)));
        barriers.answered(number, NODES[0], || (members(&[1, 2]), 0));
        assert_eq!(
            asked(&barriers.tick(|| (members(&[1, 2, 3]), 0))),
            [NODES[1]],
            "a node that joins later knows the routes"
        );
        assert_eq!(barriers.tick(|| (members(&[1]), 0)).reads, [1]);
    }

    #[test]
    fn a_shard_that_does_not_answer_holds_up_only_its_own_messages_for_long() {
        let everybody = || (members(&[1]), 2);
        for (scope, given_up) in [(None, false), (Some(ShardId(1)), false), (Some(ShardId(0)), true)] {
            let mut barriers = Barriers::default();
            let number = number_of(&barriers.join(scope, 1, everybody));
            barriers.answered(number, NODES[0], everybody);
            barriers.answered(number, SHARDS[0], everybody);
            for _ in 0..RETAINED_TIMEOUT_TICKS {
                assert_eq!(asked(&barriers.tick(everybody)), [SHARDS[1]]);
            }
            assert_eq!(barriers.tick(everybody).reads.is_empty(), !given_up, "{scope:?}");
        }
    }

    #[test]
    fn k8_after_an_outage_of_all_shards_a_read_waits_for_the_last_one() {
        let (mut barriers, everybody) = (Barriers::default(), || (members(&[1]), 2));
        let number = number_of(&barriers.join(Some(ShardId(0)), 1, everybody));
        barriers.answered(number, NODES[0], everybody);
        (0..3 * RETAINED_TIMEOUT_TICKS).for_each(|_| drop(barriers.tick(everybody)));
        assert_eq!(barriers.answered(number, SHARDS[0], everybody), Step::default());
        assert_eq!(asked(&barriers.tick(everybody)), [SHARDS[1]]);
        assert_eq!(barriers.answered(number, SHARDS[1], everybody).reads, [1]);
    }

    #[test]
    fn answers_to_an_ended_incarnation_do_not_count_for_the_next() {
        let (keys, everybody) = (Keys::default(), || (members(&[1]), 0));
        let ended = number_of(&Barriers::new(keys.clone()).join(None, 1, everybody));
        let mut barriers = Barriers::new(keys);
        let number = number_of(&barriers.join(None, 2, everybody));
        assert_eq!(barriers.answered(ended, NODES[0], everybody), Step::default());
        assert_eq!(barriers.answered(number, NODES[0], everybody).reads, [2]);
        assert_eq!(barriers.waiting(), 0);
    }

    #[test]
    fn a_wait_for_arrivals_asks_only_members_and_times_out() {
        let (mut barriers, everybody, connection) =
            (Barriers::default(), || (members(&[1, 2]), 2), ConnectionId::default());
        let [first, second] =
            [7, 8].map(|token| number_of(&barriers.await_arrivals(vec![(connection, token)], everybody)));
        assert_eq!(barriers.answered(first, NODES[0], everybody), Step::default());
        let arrived = vec![(connection, 7)];
        assert_eq!(barriers.answered(first, NODES[1], everybody), Step { arrived, ..Step::default() });
        barriers.answered(second, NODES[0], everybody);
        for _ in 1..ARRIVALS_TIMEOUT_TICKS {
            assert_eq!(barriers.tick(everybody).requests, [(NODES[1], ShardFrame::AskArrivals { number: second })]);
        }
        assert_eq!(barriers.tick(everybody), Step { arrived: vec![(connection, 8)], ..Step::default() });
    }
}
