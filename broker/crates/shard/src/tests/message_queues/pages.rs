//! Groups that are read in pages.

mod restores;

use mqtt_pages::{Entry, Page, Rejection, Resume};

use super::version_5::{REFUSED, expiring, with_dead_letters};
use super::*;
use crate::message_queue::pages::*;

/// What a test keeps of a page.
#[derive(Debug)]
struct Read {
    span: Span,
    numbers: Vec<usize>,
    sought_at_ms: u64,
}

fn keeping(keep_seconds: Option<u64>) -> Queues {
    Queues::of(&[Declaration { keep_seconds, ..jobs(&[group("a")]) }]).upgraded()
}

fn having(sought_at_ms: u64, histories: &[(u64, u64)]) -> Option<Resume> {
    Some(Resume::After { sought_at_ms, histories: histories.to_vec() })
}

/// A target in the queue's first history.
fn after(next: u64) -> Option<Resume> {
    having(0, &[(7, next)])
}

fn at(offset: u64) -> Outcome {
    Outcome::Reading(Opened::At(offset))
}

fn gap(from: u64, kept_from: u64) -> Outcome {
    Outcome::Reading(Opened::Gap { from, kept_from })
}

fn rejected(offsets: impl IntoIterator<Item = u64>) -> Vec<Rejection> {
    vec![Rejection { offsets: Vec::from_iter(offsets), reason: "no number".into() }]
}

fn reject_by_hand(group: &str, offset: u64) -> Change {
    Change::Reject { group: group.into(), offset, is_deferred: false }
}

fn defer_rejection(group: &str, offset: u64) -> Change {
    Change::Reject { group: group.into(), offset, is_deferred: true }
}

impl Queues {
    fn reader(&self, number: u64) -> Reader {
        Reader { partition: self.partition("jobs"), group: "a".into(), membership: Membership { worker: 0, number } }
    }

    fn open(&mut self, reader: u64, terms: impl Into<Terms>) -> Outcome {
        self.command(QueueCommand::Reader(Box::new((self.reader(reader), ReaderCommand::Open(terms.into())))))
    }

    fn commit(&mut self, reader: u64, span: Span, rejections: Vec<Rejection>) -> Outcome {
        self.command(QueueCommand::Reader(Box::new((self.reader(reader), ReaderCommand::Commit(span, rejections)))))
    }

    fn ask(&self, reader: u64, from: u64, bytes_max: u32) -> Option<PageAnswer> {
        self.answer(PageQuery { reader: self.reader(reader), from, bytes_max, peeks: false })
    }

    fn answer(&self, query: PageQuery) -> Option<PageAnswer> {
        let leader = &self.replicas.leader;
        let page = match leader.next_page(NODE_A, &query) {
            NextPage::NotYet => return None,
            NextPage::Never(answer) => return Some(answer),
            NextPage::Ready => leader.read_page(query, self.replicas.now_ms).unwrap(),
        };
        let parts = page.needs().map(|read| read.in_memory().unwrap()).unwrap_or_default();
        Some(page.finish(&parts).unwrap())
    }

    fn page(&self, reader: u64, from: u64) -> Option<Read> {
        let PageAnswer::Page(span, payload) = self.ask(reader, from, u32::MAX)? else { panic!("it was fenced") };
        let Page { entries, sought_at_ms, next, history, .. } = Page::decode(&payload).unwrap();
        assert_eq!((next, history, entries.len() as u64), (span.next, span.history, span.entries));
        assert!(entries.len() <= limits::PAGE_ENTRIES_MAX && payload.len() <= limits::PAGE_BYTES_MAX);
        Some(Read { span, numbers: entries.iter().map(|entry| number_of(entry.payload)).collect(), sought_at_ms })
    }

    /// Reads and commits everything from an offset on.
    fn read_all(&mut self, reader: u64, mut from: u64) -> Vec<usize> {
        let mut all = Vec::new();
        while let Some(Read { span, numbers, .. }) = self.page(reader, from) {
            assert_eq!(self.commit(reader, span, Vec::new()), Outcome::Done);
            all.extend(numbers);
            from = span.next;
        }
        all
    }

    /// The group's waiting, acknowledged, dead-lettered and discarded messages.
    fn counts(&self) -> [u64; 4] {
        let group = &self.status("jobs").groups[0];
        [group.waiting, group.acknowledged, group.dead_lettered, group.discarded]
    }

    fn dead_letters(&self) -> Vec<(usize, Option<String>)> {
        let read = self.replicas.leader.read_partition(self.partition("failed"), Start::Offset(0), None, 99).unwrap();
        let letters = read.finish(&[]).unwrap().messages.into_iter();
        letters.map(|letter| (number_of(&letter.message.payload), letter.reason().map(str::to_owned))).collect()
    }
}

#[test]
fn a_reader_gets_everything_in_order_and_its_commits_free_the_space() {
    let mut queues = keeping(None);
    queues.publish(0..1_500, 7);
    queues.send((1_500..6_000).map(|number| message("jobs/a", &number.to_string())));
    assert_eq!(queues.open(1, Some(Resume::Empty)), at(0));
    assert_eq!(queues.read_all(1, 0), Vec::from_iter(0..6_000));
    assert_eq!((queues.counts(), queues.replicas.leader.stored_bytes()), ([0, 6_000, 0, 0], 0));
}

#[test]
fn a_page_has_the_times_of_wall_clocks_that_were_set() {
    let mut queues = keeping(None);
    queues.publish(0..1, 1);
    let stored_at_ms = |offset_ms| {
        let query = PageQuery { reader: queues.reader(1), from: 0, bytes_max: u32::MAX, peeks: true };
        let page = with_wall_offset(queues.replicas.leader.read_page(query, 0).unwrap(), offset_ms);
        let Some(PageAnswer::Page(_, payload)) = page.finish(&[]) else { panic!("there is no page") };
        Page::decode(&payload).unwrap().entries[0].stored_at_ms
    };
    assert_eq!([9_000, 3_600_000].map(|offset_ms| stored_at_ms(offset_ms) - stored_at_ms(0)), [0, 3_600_000]);
}

#[test]
fn a_page_fits_its_client_and_a_large_message_has_its_own() {
    let mut queues = keeping(None);
    queues.send([numbered("jobs/a", 0), message("jobs/a", &"1".repeat(1 << 20)), numbered("jobs/a", 2)]);
    queues.open(1, None);
    let next = |from, bytes_max| match queues.ask(1, from, bytes_max).unwrap() {
        PageAnswer::Page(span, _) => Some(span.next),
        other => matches!(other, PageAnswer::TooLarge(bytes) if bytes > bytes_max.into()).then_some(0),
    };
    assert_eq!([next(0, u32::MAX), next(1, u32::MAX), next(0, 5_000), next(1, 5_000)], [1, 2, 1, 0].map(Some));
}

#[test]
fn rejected_messages_become_dead_letters_once_and_keep_their_reason_until_a_redrive() {
    let mut queues = Queues::of(&with_dead_letters(GroupDeclaration { metadata: true, ..group("a") })).upgraded();
    queues.publish(0..600, 1);
    queues.open(1, None);
    let first = queues.page(1, 0).unwrap().span;
    let second = queues.page(1, first.next).unwrap().span;
    assert_eq!(queues.commit(1, second, Vec::new()), Outcome::NotFound, "it would skip a page");
    assert_eq!(queues.commit(1, Span { history: 8, ..first }, Vec::new()), Outcome::NotFound);
    for _ in 0..2 {
        assert_eq!(queues.commit(1, first.and(second), rejected([3, first.next])), Outcome::Done);
        queues.relay();
        queues.replicas.restart();
    }
    assert_eq!((queues.counts(), queues.replicas.reads), ([600 - second.next, second.next - 2, 2, 0], 2));

    let mut queues = queues.restored(0);
    assert_eq!(queues.dead_letters(), [3, first.next as usize].map(|number| (number, Some("no number".to_owned()))));
    queues.join(2, "$share/d/$dead/#", 1);
    let (_, letter) = queues.arrive(Destination::LeaseHolder(NODE_A)).remove(0);
    assert!(letter.properties.ends_with(b"queue-reason\0\x09no number"), "{:?}", letter.properties);
    queues.change("failed", Change::Redrive(2));
    queues.relay();
    let redriven = queues.read(Start::Offset(600), None);
    assert_eq!(Vec::from_iter(redriven.iter().map(QueuedMessage::reason)), [None, None]);
}

#[test]
fn k9_rejections_wait_while_the_outboxes_are_half_full() {
    let mut queues = Queues::of(&with_dead_letters(group("a"))).upgraded();
    queues.open(1, None);
    let mut reject = |offset: u64| {
        queues.send([message("jobs/a", &"x".repeat(limits::SHARD_OUTBOX_BYTES_MAX / 4))]);
        let span = Span { from: offset, next: offset + 1, history: 7, entries: 1, expired: 0 };
        (queues.commit(1, span, rejected([offset])), span)
    };
    let [(first, _), (second, _), (third, span)] = [0, 1, 2].map(&mut reject);
    assert_eq!(([first, second, third], queues.counts()), ([Outcome::Done, Outcome::Done, REFUSED], [1, 0, 2, 0]));
    queues.arrive(Destination::Shard(ShardId(0)));
    assert_eq!((queues.commit(1, span, rejected([2])), queues.counts()), (Outcome::Done, [0, 0, 3, 0]));
}

#[test]
fn expired_and_discarded_messages_are_counted() {
    let mut queues = keeping(None);
    queues.send([numbered("jobs/a", 0), expiring(numbered("jobs/a", 1), 50), numbered("jobs/a", 2)]);
    queues.open(1, None);
    queues.replicas.now_ms = 50;
    let Read { span, numbers, .. } = queues.page(1, 0).unwrap();
    assert_eq!((numbers, queues.commit(1, span, rejected([2]))), (vec![0, 2], Outcome::Done));
    queues.wait(5_000);
    assert_eq!((queues.counts(), queues.status("jobs").expired), ([0, 1, 0, 1], 1));
}

#[test]
fn a_newer_reader_and_a_seek_fence_the_pages_in_flight() {
    let mut queues = keeping(Some(60));
    queues.publish(0..5, 1);
    queues.open(1, None);
    let span = queues.page(1, 0).unwrap().span;
    queues.open(2, None);
    assert_eq!(
        (queues.commit(1, span, Vec::new()), queues.ask(1, 5, 99)),
        (Outcome::Stale, Some(PageAnswer::Superseded))
    );
    for sought_at_ms in [1, 2] {
        queues.change("jobs", Change::Seek("a".into(), Start::Offset(2)));
        assert_eq!(
            (queues.commit(2, span, Vec::new()), queues.ask(2, 5, 99)),
            (Outcome::NotFound, Some(PageAnswer::Reset))
        );
        assert_eq!(queues.open(2, having(sought_at_ms - 1, &[(7, 5)])), at(2));
        assert_eq!(queues.page(2, 2).unwrap().sought_at_ms, sought_at_ms);
        assert_eq!(queues.read_all(2, 2), [2, 3, 4]);
    }
    assert_eq!(queues.open(3, after(5)), at(2), "its target has lost the pages since the seek");
    queues.change("jobs", Change::Purge(None));
    assert_eq!((queues.ask(3, 2, 99), queues.open(3, Some(Resume::Empty))), (Some(PageAnswer::Reset), at(5)));
}

#[test]
fn a_target_that_has_lost_messages_gets_them_again_while_they_are_kept() {
    let mut queues = keeping(Some(60));
    queues.publish(0..10, 1);
    queues.open(1, None);
    queues.read_all(1, 0);
    assert_eq!(
        [after(10), None, after(4), after(9)].map(|resume| queues.open(1, resume)),
        [at(10), at(10), at(4), at(4)]
    );
    assert_eq!(queues.open(1, Some(Resume::Empty)), at(0));
    assert_eq!((queues.page(1, 0).unwrap().sought_at_ms, queues.read_all(1, 0)), (0, Vec::from_iter(0..10)));
    queues.wait(1_000);
    queues.wait(70_000);
    queues.replicas.restart();
    assert_eq!(
        [after(4), Some(Resume::Empty), after(10)].map(|resume| queues.open(2, resume)),
        [gap(4, 10), gap(0, 10), at(10)]
    );
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(0)));
    assert_eq!(queues.open(2, after(4)), at(10));
}

#[test]
fn a_reader_that_peeks_gets_what_is_unfinished_beside_members_and_beside_the_reader() {
    let mut queues = keeping(Some(60));
    let peek = |queues: &Queues| {
        let query = PageQuery { reader: queues.reader(9), from: 0, bytes_max: u32::MAX, peeks: true };
        let PageAnswer::Page(_, payload) = queues.answer(query)? else { panic!("it was fenced") };
        Some(Vec::from_iter(Page::decode(&payload).unwrap().entries.iter().map(|entry| number_of(entry.payload))))
    };
    queues.publish(0..4, 1);
    queues.join(1, "$share/a/#", 4);
    let got = queues.leases();
    queues.settle(&got[..1], Verdict::Done);
    queues.settle(&got[2..3], Verdict::Done);
    assert_eq!(peek(&queues), Some(vec![1, 3]));
    queues.settle(&got, Verdict::Done);
    queues.member(1, MemberCommand::Leave);
    queues.publish(4..6, 1);
    assert_eq!((queues.open(2, None), peek(&queues)), (at(4), Some(vec![4, 5])));
    assert_eq!((queues.read_all(2, 4), peek(&queues)), (vec![4, 5], None));
}

#[test]
fn what_a_limit_has_dropped_unread_or_has_expired_is_no_gap() {
    let limited = Declaration { messages_max: Some(4), overflow: Overflow::DropOldest, ..jobs(&[group("a")]) };
    let mut queues = Queues::of(&[Declaration { keep_seconds: Some(60), ..limited }]).upgraded();
    queues.open(1, Some(Resume::Empty));
    queues.publish(0..8, 1);
    queues.send([expiring(numbered("jobs/a", 8), 50), numbered("jobs/a", 9)]);
    assert_eq!(queues.read_all(1, 0), [6, 7, 8, 9]);
    queues.wait(2_000);
    assert_eq!((queues.open(1, Some(Resume::Empty)), queues.read_all(1, 6)), (at(6), vec![6, 7, 9]));
}

#[test]
fn a_restore_is_no_seek_and_keeps_the_progress() {
    let mut queues = keeping(Some(60));
    queues.publish(0..10, 1);
    queues.replicas.now_ms = 900;
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(2)));
    queues.open(1, None);
    queues.read_all(1, 2);
    let mut queues = queues.restored(100);
    assert_eq!(queues.open(1, having(900, &[(7, 6)])), at(6));
    assert_eq!((queues.page(1, 6).unwrap().sought_at_ms, queues.open(1, Some(Resume::Empty))), (900, at(2)));
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(0)));
    queues.open(1, None);
    assert_eq!(queues.page(1, 0).unwrap().sought_at_ms, 901);
}

#[test]
fn a_group_has_members_or_a_reader_until_it_is_declared_anew() {
    let mut queues = keeping(None);
    queues.publish(0..3, 1);
    queues.join(1, "$share/a/#", 1);
    let got = queues.leases();
    assert_eq!(queues.open(2, None), Outcome::Reading(Opened::HasMembers));
    queues.settle(&got, Verdict::Done);
    queues.member(1, MemberCommand::Leave);
    queues.leases();
    assert_eq!([after(0), Some(Resume::Empty)].map(|resume| queues.open(2, resume)), [gap(0, 1), at(1)]);
    queues.join(3, "$share/a/#", 9);
    queues.replicas.restart();
    assert!(queues.leases().is_empty());
    queues.declare(jobs(&[]));
    queues.declare(jobs(&[group("a")]));
    assert_eq!(numbers(&queues.work()), [1, 2]);
}

#[test]
fn version_4_has_no_readers_and_remembers_no_seek() {
    let mut queues = Queues::of(&[jobs(&[group("a")])]);
    queues.publish(0..2, 1);
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(1)));
    assert_eq!(queues.open(1, None), Outcome::Refused(Refusal::Unavailable));
    let mut queues = queues.upgraded();
    assert_eq!((queues.open(1, Some(Resume::Empty)), queues.page(1, 1).unwrap().sought_at_ms), (at(1), 0));
}

fn at_version_6(declarations: &[Declaration]) -> Queues {
    let mut queues = Queues::of(declarations).upgraded();
    queues.replicas.upgrade();
    queues
}

fn keeping_with_dead_letters() -> Queues {
    at_version_6(&with_dead_letters(group("a")).map(|queue| Declaration { keep_seconds: Some(60), ..queue }))
}

#[test]
fn a_replay_has_a_dead_letter_only_where_it_was_redriven_also_after_a_restore() {
    let mut queues = keeping_with_dead_letters();
    queues.publish(0..4, 1);
    queues.open(1, None);
    let span = queues.page(1, 0).unwrap().span;
    queues.commit(1, span, rejected([1, 2]));
    queues.relay();
    queues.replicas.restart();
    assert_eq!((queues.open(1, after(0)), queues.read_all(1, 0)), (at(0), vec![0, 3]));
    queues.change("failed", Change::Redrive(2));
    queues.relay();
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(0)));
    assert_eq!((queues.open(1, None), queues.read_all(1, 0)), (at(0), vec![0, 3, 1, 2]));
    let mut queues = queues.restored(0);
    assert_eq!((queues.open(1, Some(Resume::Empty)), queues.read_all(1, 0)), (at(0), vec![0, 3, 1, 2]));
}

#[test]
fn a_message_that_is_rejected_by_hand_is_one_dead_letter_and_in_no_further_page() {
    let mut queues = keeping_with_dead_letters();
    queues.publish(0..600, 1);
    queues.open(1, None);
    let span = queues.page(1, 0).unwrap().span;
    let answers = [1, 1, 600].map(|offset| queues.change("jobs", reject_by_hand("a", offset)));
    assert_eq!(answers, [1, 0, 0].map(Outcome::Stored));
    assert_eq!(queues.commit(1, span, rejected([1])), Outcome::NotFound, "the reader is fenced");
    queues.relay();
    assert_eq!(queues.dead_letters(), [(1, Some("rejected by an administrator".to_owned()))]);
    queues.open(1, None);
    assert_eq!(queues.read_all(1, 0), Vec::from_iter((0..600).filter(|number| *number != 1)));
    assert_eq!(queues.counts(), [0, 599, 1, 0]);
}

#[test]
fn a_deferred_rejection_makes_a_dead_letter_only_of_a_message_that_the_target_lacks() {
    let mut queues = keeping_with_dead_letters();
    queues.publish(0..600, 1);
    queues.open(1, Some(Resume::Empty));
    let span = queues.page(1, 0).unwrap().span;
    let answers = [1, 1, 2, 600].map(|offset| queues.change("jobs", defer_rejection("a", offset)));
    assert_eq!(answers, [1, 0, 1, 0].map(Outcome::Stored));
    assert_eq!(queues.commit(1, span, Vec::new()), Outcome::NotFound, "the reader is fenced");
    queues.replicas.restart();
    queues.open(1, after(2));
    queues.relay();
    assert_eq!(queues.dead_letters(), [(2, Some("rejected by an administrator".to_owned()))]);
    assert_eq!(queues.read_all(1, 0), Vec::from_iter((0..600).filter(|number| *number != 2)));
}

#[test]
fn a_strict_reader_is_refused_unless_its_position_is_proven_or_nothing_is_committed() {
    let strict = |resume| Terms { resume, is_strict: true, ..Terms::default() };
    let mut queues = keeping_with_dead_letters();
    queues.publish(0..4, 1);
    assert_eq!((queues.open(1, strict(Some(Resume::Empty))), queues.read_all(1, 0).len()), (at(0), 4));
    let opened =
        [Some(Resume::Empty), having(0, &[(8, 2)]), after(4), after(2)].map(|resume| queues.open(2, strict(resume)));
    assert_eq!(opened, [gap(0, 4), gap(0, 4), at(4), at(2)]);
    queues.change("jobs", Change::Seek("a".into(), Start::Offset(3)));
    assert_eq!(queues.open(1, strict(Some(Resume::Empty))), at(3));
}

#[test]
fn a_check_gets_the_answer_of_an_opening_and_leaves_the_group_to_its_reader() {
    let check = |resume| Terms { resume, is_strict: true, is_check: true, ..Terms::default() };
    let mut queues = keeping_with_dead_letters();
    queues.publish(0..4, 1);
    assert_eq!((queues.open(1, None), queues.read_all(1, 0).len()), (at(0), 4));
    assert_eq!([Some(Resume::Empty), after(2)].map(|resume| queues.open(2, check(resume))), [gap(0, 4), at(2)]);
    queues.publish(4..5, 1);
    assert_eq!(queues.read_all(1, 4), [4]);
}

#[test]
fn a_declaration_reserves_a_group_and_a_transient_reader_does_not() {
    let mut queues = at_version_6(&[jobs(&[GroupDeclaration { prefetch: 0, ..group("a") }])]);
    queues.join(1, "$share/a/#", 9);
    queues.publish(0..3, 1);
    assert_eq!((queues.leases().len(), queues.open(2, None)), (0, at(0)));

    let mut queues = at_version_6(&[jobs(&[group("a")])]);
    queues.publish(0..3, 1);
    assert_eq!(queues.open(2, Terms { is_transient: true, ..Terms::default() }), at(0));
    assert_eq!(queues.read_all(2, 0), [0, 1, 2]);
    queues.publish(3..5, 1);
    queues.join(1, "$share/a/#", 9);
    assert_eq!(numbers(&queues.work()), [3, 4]);
    assert_eq!(queues.ask(2, 3, 99), Some(PageAnswer::Reset));
}
