//! Decides, for all targets, whether a message that was refused is rejected or waits.
//!
//! No list of error codes is complete, and a wrong set-up looks like a wrong message. So the evidence against a message is that the target
//! refuses it while it takes a later one. Until then the message is *doubted*.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_pages::Id;
use tokio::time::Instant;

use crate::batch::Ticket;
use crate::config::OnUnknownError;
use crate::limits::{
    CONFIRMATION_TIME_MIN, CONFIRMATIONS_MIN, EVIDENCE_AGE_MAX, REJECTIONS_IN_A_ROW_MAX, STRAY_EVIDENCE_AGE_MAX,
    STRAY_WAIT,
};

/// A target's answer to one message that it has not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub cause: Cause,
    /// For people: the reason of the dead letter.
    pub words: String,
}

/// What the code of a refusal tells.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The content is at fault.
    Content,
    /// The content is at fault, unless the target gives this answer to every message.
    LikelyContent,
    /// The target has no place for the message, such as a partition of a table. That is often repaired soon.
    LikelySetUp,
    /// This code names neither the content nor an outage.
    Unknown(String),
    /// The target wants the message to wait.
    Wait,
}

/// What the broker does with the messages that a group rejects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Rejections {
    /// They become dead letters.
    Kept,
    /// The group has declared that they are discarded.
    Discarded,
    /// The broker would discard them although nobody has asked for that, so the bridge rejects nothing.
    #[default]
    Lost,
}

/// What all partitions have learnt about the target.
#[derive(Default)]
pub(crate) struct Evidence {
    pub rejections: Cell<Rejections>,
    on_unknown_error: OnUnknownError,
    /// By partition, offset and history.
    doubts: RefCell<BTreeMap<(u16, u64, u64), Doubt>>,
    /// When the message was stored that the target has taken last, and when it took it.
    last_accepted: Cell<Option<(u64, Instant)>>,
    rejections_in_a_row: Cell<usize>,
    /// The code that has last turned out to be about a message, and until when that counts.
    confirmed: RefCell<Option<(String, Instant)>>,
}

struct Doubt {
    stored_at_ms: u64,
    witness: Witness,
    /// The refusals since this time, at which the doubt began or the target took a later message.
    refusals: u32,
    since: Instant,
    /// It is rejected, and only waits for the other messages of its batch.
    is_confirmed: bool,
}

/// Whether the target has taken a message that was stored after a doubted one.
#[derive(Clone, Copy, PartialEq)]
enum Witness {
    None,
    /// Shortly before the doubt began. That counts only while no other message is refused.
    Earlier,
    Since,
}

impl Refusal {
    pub(crate) fn of_content(words: impl Into<String>) -> Refusal {
        Refusal { cause: Cause::Content, words: words.into() }
    }
}

impl Evidence {
    pub(crate) fn new(on_unknown_error: OnUnknownError) -> Evidence {
        Evidence { on_unknown_error, ..Evidence::default() }
    }

    /// The target has taken messages, of which the newest was stored at this time.
    pub(crate) fn accepted(&self, stored_at_ms: u64) {
        let now = Instant::now();
        self.last_accepted.set(Some((stored_at_ms, now)));
        self.rejections_in_a_row.set(0);
        let mut doubts = self.doubts.borrow_mut();
        for doubt in
            doubts.values_mut().filter(|doubt| doubt.witness != Witness::Since && doubt.stored_at_ms <= stored_at_ms)
        {
            (doubt.witness, doubt.refusals, doubt.since) = (Witness::Since, 0, now);
        }
    }

    /// Begins to doubt a message, unless the cause leaves no doubt. Returns whether it needs evidence.
    pub(crate) fn doubt(&self, ticket: &Ticket<'_>, cause: &Cause) -> bool {
        let needs_evidence = match (cause, self.rejections.get()) {
            (Cause::LikelyContent, Rejections::Kept | Rejections::Discarded)
            | (Cause::LikelySetUp, Rejections::Kept) => true,
            (Cause::Unknown(_), Rejections::Kept) => self.on_unknown_error == OnUnknownError::Reject,
            _ => false,
        };
        if needs_evidence {
            let is_recent = |(stored_at_ms, at): (u64, Instant)| {
                stored_at_ms >= ticket.stored_at_ms && at.elapsed() < EVIDENCE_AGE_MAX
            };
            let witness =
                if self.last_accepted.get().is_some_and(is_recent) { Witness::Earlier } else { Witness::None };
            let doubt = Doubt {
                stored_at_ms: ticket.stored_at_ms,
                witness,
                refusals: 0,
                since: Instant::now(),
                is_confirmed: false,
            };
            self.doubts.borrow_mut().entry(key(ticket.place)).or_insert(doubt);
        }
        needs_evidence
    }

    /// Whether a refusal rejects its message without any evidence.
    pub(crate) fn rejects_at_once(&self, cause: &Cause) -> bool {
        *cause == Cause::Content && self.rejections.get() != Rejections::Lost
    }

    /// Counts a refusal, and returns whether the message is rejected now.
    pub(crate) fn rejects(&self, ticket: &Ticket<'_>, cause: &Cause) -> bool {
        let is_rejected = match cause {
            _ if !self.doubt(ticket, cause) => self.rejects_at_once(cause),
            Cause::Unknown(code) => self.confirms(ticket, code, CONFIRMATION_TIME_MIN, EVIDENCE_AGE_MAX),
            Cause::LikelySetUp => self.confirms(ticket, "no place", STRAY_WAIT, STRAY_EVIDENCE_AGE_MAX),
            Cause::LikelyContent if self.last_accepted.get().is_some() && self.allows_rejections(1) => true,
            _ => self.has_witness(ticket),
        };
        self.rejections_in_a_row.update(|count| count + usize::from(is_rejected));
        is_rejected
    }

    /// Whether so many more messages that are likely at fault may be rejected without evidence. If so, the caller may count them.
    pub(crate) fn allows_rejections(&self, count: usize) -> bool {
        self.rejections_in_a_row.get() + count <= REJECTIONS_IN_A_ROW_MAX
    }

    pub(crate) fn count_rejections(&self, count: usize) {
        self.rejections_in_a_row.update(|before| before + count);
    }

    /// Whether the target has taken a later message since this one is doubted.
    fn has_witness(&self, ticket: &Ticket<'_>) -> bool {
        self.doubts.borrow().get(&key(ticket.place)).is_some_and(|doubt| doubt.witness == Witness::Since)
    }

    /// Whether a message waits for the target to take a later one.
    pub(crate) fn lacks_witness(&self, ticket: &Ticket<'_>) -> bool {
        self.doubts.borrow().get(&key(ticket.place)).is_some_and(|doubt| doubt.witness != Witness::Since)
    }

    /// Whether this code has lately been about a message.
    pub(crate) fn is_confirmed(&self, code: &str) -> bool {
        self.confirmed.borrow().as_ref().is_some_and(|(known, until)| known == code && Instant::now() < *until)
    }

    pub(crate) fn has_doubts(&self, partition: u16) -> bool {
        self.doubts.borrow().range(keys_below(partition, u64::MAX)).next().is_some()
    }

    /// Whether a message of the partition has a witness, so that further refusals soon reject it.
    pub(crate) fn awaits_confirmation(&self, partition: u16) -> bool {
        let doubts = self.doubts.borrow();
        let is_alone = is_alone(&doubts);
        doubts.range(keys_below(partition, u64::MAX)).any(|(_, doubt)| doubt.has_witness(is_alone))
    }

    /// The messages of a partition below an offset are settled.
    pub(crate) fn forget(&self, partition: u16, below: u64) {
        self.doubts.borrow_mut().extract_if(keys_below(partition, below), |_, _| true).for_each(drop);
    }

    /// Why a partition waits at this message, for people.
    pub(crate) fn explain(&self, ticket: &Ticket<'_>, Refusal { cause, words }: &Refusal) -> String {
        let way_out = match self.rejections.get() {
            Rejections::Kept => "`mqtt-broker ctl queue reject` sets it aside",
            Rejections::Discarded => "to get past it, exclude it with `where`",
            Rejections::Lost => {
                "the group has no dead letters; finalize the cluster's upgrade, or give it a dead-letter queue"
            }
        };
        let outlook = match cause {
            Cause::LikelySetUp => &format!("it waits until the target has a place for it; {way_out}"),
            Cause::Unknown(_) if self.on_unknown_error == OnUnknownError::Wait => {
                &format!("it waits because of `onUnknownError: wait`; {way_out}")
            }
            _ if self.lacks_witness(ticket) => {
                "the target has accepted no later message, so this one waits; check the target and the mapping"
            }
            _ if self.has_witness(ticket) => "it becomes a dead letter if that lasts",
            _ => &format!("it waits; {way_out}"),
        };
        format!("{words} ({ticket}; {outlook})")
    }

    /// A passing error may hit one message and spare another, so the refusal has to last.
    fn confirms(&self, ticket: &Ticket<'_>, code: &str, time_min: Duration, age_max: Duration) -> bool {
        let mut doubts = self.doubts.borrow_mut();
        let is_alone = is_alone(&doubts);
        let Some(doubt) = doubts.get_mut(&key(ticket.place)) else { return false };
        doubt.refusals = doubt.refusals.saturating_add(1);
        let has_lasted = doubt.refusals >= CONFIRMATIONS_MIN && doubt.since.elapsed() >= time_min;
        if doubt.is_confirmed || (has_lasted && doubt.has_witness(is_alone)) {
            doubt.is_confirmed = true;
            self.confirmed.replace(Some((code.to_owned(), Instant::now() + age_max)));
            return true;
        }
        doubt.witness == Witness::Since && self.is_confirmed(code)
    }
}

impl Doubt {
    fn has_witness(&self, is_alone: bool) -> bool {
        self.witness == Witness::Since || (self.witness == Witness::Earlier && is_alone)
    }
}

/// Whether at most one doubt is open.
fn is_alone(doubts: &BTreeMap<(u16, u64, u64), Doubt>) -> bool {
    doubts.values().filter(|doubt| !doubt.is_confirmed).nth(1).is_none()
}

fn key(Id { history, partition, offset }: Id) -> (u16, u64, u64) {
    (partition, offset, history)
}

fn keys_below(partition: u16, offset: u64) -> std::ops::Range<(u16, u64, u64)> {
    (partition, 0, 0)..(partition, offset, 0)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn ticket(offset: u64) -> Ticket<'static> {
        Ticket { place: Id { offset, ..Id::default() }, stored_at_ms: offset, ..Ticket::default() }
    }

    /// Whether message 5 is rejected within a minute of refusals, after each of which the target takes the message `accepted`.
    async fn is_rejected(rejections: Rejections, cause: Cause, accepted: Option<u64>) -> bool {
        let evidence = Evidence { rejections: rejections.into(), ..Evidence::default() };
        for _ in 0..60 {
            if evidence.rejects(&ticket(5), &cause) {
                return true;
            }
            accepted.inspect(|stored_at_ms| evidence.accepted(*stored_at_ms));
            sleep(Duration::from_secs(1)).await;
        }
        false
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_is_rejected_by_its_cause_its_dead_letter_queue_and_what_else_the_target_takes() {
        let unknown = || Cause::Unknown("XY123".to_owned());
        // The columns: the target takes nothing, an earlier message, a later one.
        for (rejections, cause, expected) in [
            (Rejections::Kept, Cause::Content, [true, true, true]),
            (Rejections::Kept, Cause::LikelyContent, [false, true, true]),
            (Rejections::Kept, unknown(), [false, false, true]),
            (Rejections::Kept, Cause::LikelySetUp, [false; 3]),
            (Rejections::Kept, Cause::Wait, [false; 3]),
            (Rejections::Discarded, Cause::Content, [true; 3]),
            (Rejections::Discarded, Cause::LikelyContent, [false, true, true]),
            (Rejections::Discarded, unknown(), [false; 3]),
            (Rejections::Lost, Cause::Content, [false; 3]),
            (Rejections::Lost, Cause::LikelyContent, [false; 3]),
            (Rejections::Lost, unknown(), [false; 3]),
        ] {
            for (accepted, expected) in [None, Some(4), Some(6)].into_iter().zip(expected) {
                let found = is_rejected(rejections, cause.clone(), accepted).await;
                assert_eq!(found, expected, "{rejections:?} {cause:?} {accepted:?}");
            }
        }
    }

    #[test]
    fn only_a_group_with_dead_letters_is_told_to_reject_at_once() {
        for cause in [Cause::Wait, Cause::LikelySetUp, Cause::Unknown("500".to_owned())] {
            for rejections in [Rejections::Kept, Rejections::Discarded, Rejections::Lost] {
                let evidence = Evidence { rejections: rejections.into(), ..Evidence::new(OnUnknownError::Wait) };
                let said = evidence.explain(&ticket(1), &Refusal { cause: cause.clone(), words: String::new() });
                assert_eq!(said.contains("ctl queue reject"), rejections == Rejections::Kept, "{said}");
                assert_eq!(said.contains("has no dead letters"), rejections == Rejections::Lost, "{said}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_row_without_a_place_becomes_a_dead_letter_only_after_a_wait_and_beside_accepted_ones() {
        let evidence = Evidence { rejections: Rejections::Kept.into(), ..Evidence::default() };
        let refuse = |offset| (0..CONFIRMATIONS_MIN).any(|_| evidence.rejects(&ticket(offset), &Cause::LikelySetUp));
        assert!(!refuse(1));
        sleep(2 * STRAY_WAIT).await;
        assert!(!refuse(1));
        evidence.accepted(2);
        assert!(!refuse(1));
        sleep(STRAY_WAIT).await;
        assert!(refuse(1) && !refuse(3));
        sleep(STRAY_WAIT / 2).await;
        evidence.accepted(4);
        assert!(refuse(3), "the next one does not wait again");
    }

    #[tokio::test(start_paused = true)]
    async fn one_witness_serves_for_two_messages_that_are_refused_one_after_the_other() {
        let (evidence, cause) =
            (Evidence { rejections: Rejections::Kept.into(), ..Evidence::default() }, Cause::Unknown("500".to_owned()));
        let refuse = |offset| (0..CONFIRMATIONS_MIN).any(|_| evidence.rejects(&ticket(offset), &cause));
        assert!(!refuse(1));
        evidence.accepted(3);
        for offset in [1, 2] {
            assert!(!refuse(offset));
            sleep(CONFIRMATION_TIME_MIN).await;
            assert!(refuse(offset), "{offset}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unknown_code_has_to_last_once_and_a_witness_from_before_counts_only_for_a_single_message() {
        let (evidence, cause) =
            (Evidence { rejections: Rejections::Kept.into(), ..Evidence::default() }, Cause::Unknown("500".to_owned()));
        let refuse = |offset| (0..CONFIRMATIONS_MIN).any(|_| evidence.rejects(&ticket(offset), &cause));
        evidence.accepted(9);
        assert!(!refuse(1) && !refuse(2));
        sleep(CONFIRMATION_TIME_MIN).await;
        assert!(!refuse(2), "two are refused, which may be an outage");
        evidence.forget(0, 2);
        assert!(refuse(2));
        assert!(!refuse(10));
        evidence.accepted(11);
        assert!(evidence.rejects(&ticket(10), &cause));
    }
}
