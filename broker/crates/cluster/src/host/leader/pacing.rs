//! Decides for how long the publishers of one shard wait: for its slow readers, and for its pending broadcasts.

use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_model::flow::Amount;
use mqtt_model::identity::{ClientId, Map, NodeIncarnation, keyed_hash};
use mqtt_runtime::pacing::PacingAccount;
use mqtt_shard::{Ack, LongQueue};

use crate::host::ticks_of;
use crate::limits::{
    OVERFLOW_LOG_MS, SLOW_READER_QUESTIONS_MAX, SLOW_READER_SHARES_MAX, SLOW_READER_WAIT_MAX, SLOW_READERS_MAX,
};

/// Publishers that do not wait may together add one of so many parts of the room that a queue has left.
const BUDGET_PARTS: u64 = 4;
/// The messages that they may add even if the queue is full.
const BUDGET_MIN: u64 = 16;
/// A publisher waits if it has added one of so many parts of the unused budget.
const SHARE_PARTS: u64 = 8;
/// A reader pauses if it has acknowledged nothing for so many calls of [`Pacer::tick`].
const PAUSE_TICKS: u32 = 2;

/// A node, and the number of its question.
pub(super) type Asker = (NodeIncarnation, u64);

/// The slow readers of one shard, and the questions that wait for them or for broadcasts.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    readers: BTreeMap<ClientId, Reader>,
    /// Set while the shard has too many pending broadcasts: the questions about further ones.
    broadcasts: Option<Vec<Asker>>,
    /// Number of questions, including those in `answers`.
    questions: usize,
    answers: Vec<Asker>,
    /// Calls of [`Pacer::tick`] until a reader may be named in the log again.
    unlogged_ticks: u32,
    /// Number of calls of [`Pacer::tick`].
    ticks: u32,
    /// The nodes were told about slow readers at the last tick, or since.
    is_announced: bool,
}

#[derive(Debug)]
pub(super) struct Reader {
    queue: LongQueue,
    /// Counts messages, and no bytes, from the time when it became slow.
    account: PacingAccount<Waiting>,
    /// Calls of [`Pacer::tick`] since it last acknowledged one.
    quiet_ticks: u32,
    /// It has taken nothing for too long, so nobody waits for it.
    has_stopped: bool,
    shares: Shares,
}

/// The messages that publishers have recently added for a reader. The leader does not know whose messages are in the queue, so it halves
/// these numbers whenever the reader has taken as many as the budget.
#[derive(Debug, Default)]
struct Shares {
    /// By the hash of the publisher's client id.
    added: Map<u64, u64>,
    /// Those for which nobody has waited.
    undelayed: u64,
    /// The messages that the reader had taken when the numbers were last halved.
    halved_at: u64,
}

#[derive(Debug)]
struct Waiting {
    asker: Asker,
    /// [`Pacer::ticks`] when the question came.
    since: u32,
}

impl Reader {
    fn budget(&self) -> u64 {
        (self.queue.room / BUDGET_PARTS).max(BUDGET_MIN)
    }

    /// Counts a message that is as large as so many of the queue. True if its publisher adds too little to wait. While the reader
    /// pauses, the budget limits each publisher but not their sum: all would wait for the whole stall timeout.
    fn count(&mut self, publisher: u64, messages: u64, shares_max: usize) -> bool {
        let (budget, pauses) = (self.budget(), self.quiet_ticks >= PAUSE_TICKS);
        let Shares { added, undelayed, .. } = &mut self.shares;
        let unused = if pauses { budget } else { budget.saturating_sub(*undelayed) };
        if added.len() >= shares_max && !added.contains_key(&publisher) {
            return pauses;
        }
        let share = added.entry(publisher).or_default();
        let is_small = *share * SHARE_PARTS < unused && messages <= unused;
        *share += messages;
        *undelayed += if is_small { messages } else { 0 };
        is_small
    }

    fn age_shares(&mut self) {
        let taken = self.account.taken().items as u64;
        if taken >= self.shares.halved_at + self.budget() {
            self.shares.halved_at = taken;
            self.shares.undelayed /= 2;
            self.shares.added.retain(|_, share| {
                *share /= 2;
                *share > 0
            });
        }
    }

    fn release_all(&mut self, answers: &mut Vec<Asker>) {
        answers.extend(self.account.release_all().map(|waiting| waiting.asker));
    }
}

impl Pacer {
    pub(super) fn readers(&self) -> &BTreeMap<ClientId, Reader> {
        &self.readers
    }

    /// Records how long the queue of a client is now; with `None`, the client is not slow any more. True if the nodes must be told
    /// that there is a slow reader.
    pub(super) fn watch(&mut self, client_id: &ClientId, queue: Option<LongQueue>) -> bool {
        let Some(queue) = queue else {
            if let Some(mut reader) = self.readers.remove(client_id) {
                reader.release_all(&mut self.answers);
            }
            return false;
        };
        if !self.readers.contains_key(client_id) && self.readers.len() < SLOW_READERS_MAX {
            let (account, shares) = Default::default();
            let reader = Reader { queue, account, quiet_ticks: 0, has_stopped: false, shares };
            self.readers.insert(client_id.clone(), reader);
        }
        let Some(reader) = self.readers.get_mut(client_id) else { return false };
        reader.queue = queue;
        !reader.has_stopped && !std::mem::replace(&mut self.is_announced, true)
    }

    /// Records whether the shard has too many pending broadcasts. True if the nodes must be told.
    pub(super) fn watch_broadcasts(&mut self, is_behind: bool) -> bool {
        if !is_behind {
            self.answers.extend(self.broadcasts.take().into_iter().flatten());
            return false;
        }
        self.broadcasts.get_or_insert_default();
        !std::mem::replace(&mut self.is_announced, true)
    }

    pub(super) fn paces_broadcasts(&self) -> bool {
        self.broadcasts.is_some()
    }

    /// Has the question about a broadcast wait until few are pending. Each of these is a broadcast, so their limit bounds the questions.
    pub(super) fn hold_broadcast(&mut self, asker: Asker) {
        self.questions += 1;
        self.broadcasts.as_mut().unwrap_or(&mut self.answers).push(asker);
    }

    /// Charges a message of so many bytes to the slow ones of its receivers. Its question waits for the one that owes most,
    /// of those in whose queues the publisher has a real share.
    pub(super) fn charge(&mut self, asker: Asker, publisher: &str, receivers: &[ClientId], bytes: usize) {
        self.questions += 1;
        if self.questions - self.answers.len() > SLOW_READER_QUESTIONS_MAX
            && let Some(reader) = self.readers.values_mut().max_by_key(|reader| reader.account.delayed().len())
        {
            reader.release_all(&mut self.answers);
        }
        let publisher = keyed_hash(publisher.as_bytes());
        let shares_max = SLOW_READER_SHARES_MAX / self.readers.len().max(1);
        let (mut slowest, mut most) = (None, 0);
        for client_id in receivers {
            let Some(reader) = self.readers.get_mut(client_id).filter(|reader| !reader.has_stopped) else { continue };
            let is_small = reader.count(publisher, reader.queue.messages_like(bytes), shares_max);
            // A debt that nobody waits for would pile up for the next publisher that does. Only credit is used up then.
            if !is_small || reader.account.is_delaying() || reader.account.has_credit() {
                reader.account.owe(Amount { items: reader.queue.messages_to_take(bytes) as usize, bytes: 0 });
            }
            if !is_small && reader.account.debt().items > most {
                (slowest, most) = (Some(client_id), reader.account.debt().items);
            }
        }
        match slowest.and_then(|client_id| self.readers.get_mut(client_id)) {
            Some(reader) => reader.account.delay(Waiting { asker, since: self.ticks }),
            None => self.answers.push(asker),
        }
    }

    /// Records the acknowledgements of a client.
    pub(super) fn acknowledge(&mut self, client_id: &ClientId, acks: &[Ack]) {
        let Some(reader) = self.readers.get_mut(client_id) else { return };
        let items = acks.iter().filter(|ack| ack.ended().is_some()).count();
        reader.account.take(Amount { items, bytes: 0 });
        (reader.quiet_ticks, reader.has_stopped) = (0, false);
        reader.age_shares();
        while let Some(waiting) = reader.account.next_due() {
            self.answers.push(waiting.asker);
        }
    }

    /// Called at intervals. Forgets the readers that have no long queue any more, or no connection, and stops waiting for those that
    /// have acknowledged nothing for `stall_ticks` calls. True if publishers should still wait for one.
    pub(super) fn tick(&mut self, stall_ticks: u32, long_queue: impl Fn(&str) -> Option<LongQueue>) -> bool {
        self.ticks = self.ticks.wrapping_add(1);
        self.unlogged_ticks = self.unlogged_ticks.saturating_sub(1);
        self.readers.retain(|client_id, reader| {
            reader.quiet_ticks = reader.quiet_ticks.saturating_add(1);
            reader.has_stopped = reader.quiet_ticks >= stall_ticks;
            let is_slow = long_queue(client_id).is_some();
            let is_overdue = |oldest: &Waiting| self.ticks.wrapping_sub(oldest.since) >= ticks_of(SLOW_READER_WAIT_MAX);
            if reader.has_stopped || !is_slow || reader.account.delayed().next().is_some_and(is_overdue) {
                reader.release_all(&mut self.answers);
            }
            is_slow
        });
        self.is_announced = self.paces_broadcasts() || self.readers.values().any(|reader| !reader.has_stopped);
        self.is_announced
    }

    /// The reader for which most questions wait; at most once a minute.
    pub(super) fn take_slowest(&mut self) -> Option<ClientId> {
        let (client_id, reader) = self.readers.iter().max_by_key(|(_, reader)| reader.account.delayed().len())?;
        if self.unlogged_ticks > 0 || !reader.account.is_delaying() {
            return None;
        }
        self.unlogged_ticks = ticks_of(Duration::from_millis(OVERFLOW_LOG_MS));
        Some(client_id.clone())
    }

    /// The questions that need not wait any longer.
    pub(super) fn take_answers(&mut self) -> Vec<Asker> {
        self.questions -= self.answers.len();
        std::mem::take(&mut self.answers)
    }

    /// All questions, whether they wait or not.
    pub(super) fn into_askers(mut self) -> Vec<Asker> {
        self.watch_broadcasts(false);
        for reader in self.readers.values_mut() {
            reader.release_all(&mut self.answers);
        }
        self.answers
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::{Incarnation, NodeId};

    use super::*;

    const NODE: NodeIncarnation = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };
    const LONG: LongQueue = LongQueue { message_bytes: None, is_nearly_full: false, room: 0 };

    fn with(readers: &[(&str, LongQueue)]) -> Pacer {
        let mut slow = Pacer::default();
        for (at, (name, queue)) in readers.iter().enumerate() {
            assert_eq!(slow.watch(&(*name).into(), Some(*queue)), at == 0, "the first one is announced");
            slow.readers.get_mut(*name).unwrap().shares.added.insert(keyed_hash(b"bulk"), 1 << 40);
        }
        slow
    }

    fn ask(slow: &mut Pacer, number: u64, receivers: &[&str], bytes: usize) {
        let receivers: Vec<ClientId> = receivers.iter().map(|name| (*name).into()).collect();
        slow.charge((NODE, number), "bulk", &receivers, bytes);
    }

    fn take(slow: &mut Pacer, name: &str, count: usize) -> Vec<u64> {
        slow.acknowledge(&name.into(), &vec![Ack::Done(1); count]);
        answers(slow)
    }

    fn answers(slow: &mut Pacer) -> Vec<u64> {
        slow.take_answers().into_iter().map(|(_, number)| number).collect()
    }

    #[test]
    fn broadcasts_wait_until_few_are_pending_and_other_messages_do_not() {
        let mut slow = Pacer::default();
        assert_eq!([slow.watch_broadcasts(true), slow.watch_broadcasts(true)], [true, false], "it is announced once");
        slow.hold_broadcast((NODE, 1));
        ask(&mut slow, 2, &[], 10);
        assert!(slow.tick(1, |_| None), "and repeated");
        assert_eq!(answers(&mut slow), [2]);
        slow.watch_broadcasts(false);
        assert_eq!((answers(&mut slow), slow.tick(1, |_| None)), (vec![1], false));
        slow.watch_broadcasts(true);
        slow.hold_broadcast((NODE, 3));
        assert_eq!(slow.into_askers(), [(NODE, 3)], "a leader that resigns answers it");
    }

    #[test]
    fn publishers_continue_at_the_pace_of_the_reader_and_those_of_other_topics_at_once() {
        let mut slow = with(&[("slow", LONG)]);
        (1..=3).for_each(|number| ask(&mut slow, number, &["slow"], 10));
        ask(&mut slow, 4, &["quick"], 10);
        assert_eq!(answers(&mut slow), [4]);
        assert_eq!(take(&mut slow, "slow", 2), [1, 2]);
        assert_eq!(take(&mut slow, "slow", 2), [3]);
        (5..=6).for_each(|number| ask(&mut slow, number, &["slow"], 10));
        assert_eq!(answers(&mut slow), [5], "the reader was one ahead");
        slow.watch(&"slow".into(), None);
        assert_eq!(answers(&mut slow), [6]);
    }

    /// True if the question is answered at once.
    fn passes(slow: &mut Pacer, publisher: &str) -> bool {
        slow.charge((NODE, 0), publisher, &["slow".into()], 10);
        answers(slow) == [0]
    }

    #[test]
    fn k13_a_publisher_that_adds_little_does_not_wait_and_the_others_make_room_for_it() {
        for room in [0, 50_000] {
            let mut slow = with(&[("slow", LongQueue { room, ..LONG })]);
            ask(&mut slow, 1, &["slow"], 10);
            assert!(passes(&mut slow, "door"));
            ask(&mut slow, 2, &["slow"], 10);
            assert_eq!(take(&mut slow, "slow", 2), [1]);
            assert_eq!(take(&mut slow, "slow", 1), [2]);
            for number in 3..20_000 {
                ask(&mut slow, number, &["slow"], 10);
                assert!(number % 50 > 0 || passes(&mut slow, "door"), "{number} with room for {room}");
                take(&mut slow, "slow", 1);
            }
        }
    }

    #[test]
    fn k9_publishers_that_do_not_wait_add_no_more_than_a_part_of_the_room() {
        let queue = LongQueue { room: 4_000, ..LONG };
        let mut slow = with(&[("slow", queue)]);
        assert_eq!((0..).take_while(|_| passes(&mut slow, "one")).count(), 112);
        assert_eq!((0..).take_while(|number| passes(&mut slow, &number.to_string())).count(), 1_000 - 112);
        (0..PAUSE_TICKS).for_each(|_| assert!(slow.tick(60, |_| Some(queue))));
        assert!(passes(&mut slow, "door") && !passes(&mut slow, "bulk"), "the reader pauses");
    }

    #[test]
    fn a_message_waits_for_the_receiver_that_owes_most() {
        let large = LongQueue { message_bytes: Some(100), is_nearly_full: true, room: 0 };
        let mut slow = with(&[("long", LONG), ("large", large)]);
        ask(&mut slow, 1, &["long", "large"], 300);
        assert!(take(&mut slow, "long", 1).is_empty() && take(&mut slow, "large", 5).is_empty());
        assert_eq!(take(&mut slow, "large", 1), [1], "three of its messages, and twice that");
    }

    #[test]
    fn k13_nobody_waits_for_a_reader_that_has_stopped_or_gone() {
        let mut slow = with(&[("stops", LONG), ("goes", LONG)]);
        ask(&mut slow, 1, &["stops"], 10);
        ask(&mut slow, 2, &["goes"], 10);
        let stays = |client_id: &str| (client_id == "stops").then_some(LONG);
        assert!(slow.tick(2, stays));
        assert_eq!(answers(&mut slow), [2]);
        assert!(!slow.tick(2, stays) && !slow.watch(&"stops".into(), Some(LONG)));
        ask(&mut slow, 3, &["stops"], 10);
        assert_eq!(answers(&mut slow), [1, 3]);
        take(&mut slow, "stops", 1);
        assert!(slow.watch(&"stops".into(), Some(LONG)));
        (4..=5).for_each(|number| ask(&mut slow, number, &["stops"], 10));
        assert_eq!(answers(&mut slow), [4], "it reads again, and owes nothing from before");
    }

    #[test]
    fn k9_the_questions_that_wait_are_bounded_at_the_cost_of_the_reader_with_most() {
        let mut slow = with(&[("hostile", LONG), ("honest", LONG)]);
        (1..=SLOW_READER_QUESTIONS_MAX as u64).for_each(|number| ask(&mut slow, number, &["hostile"], 10));
        ask(&mut slow, 0, &["honest"], 10);
        assert_eq!(answers(&mut slow).len(), SLOW_READER_QUESTIONS_MAX);
        assert_eq!(slow.into_askers(), [(NODE, 0)]);
    }

    #[test]
    fn k13_a_reader_of_small_messages_does_not_hold_a_large_one_for_ever() {
        let small = LongQueue { message_bytes: Some(100), is_nearly_full: false, room: 0 };
        let mut slow = with(&[("slow", small)]);
        ask(&mut slow, 1, &["slow"], 1 << 20);
        for _ in 0..ticks_of(SLOW_READER_WAIT_MAX) {
            assert!(take(&mut slow, "slow", 1).is_empty());
            slow.tick(2, |_| Some(small));
        }
        assert_eq!(answers(&mut slow), [1]);
    }
}
