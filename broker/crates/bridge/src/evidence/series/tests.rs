use std::ops::Range;

use bytes::Bytes;
use mqtt_pages::{Entry, Id, Page};
use tokio::time::sleep;

use super::*;
use crate::batch::Batch;
use crate::mapping::{Expression, Selection};

/// A target that tries all messages in a transaction.
struct Table {
    evidence: Evidence,
    cause: Cause,
}

impl Table {
    fn new(has_dead_letters: bool, cause: Cause) -> Table {
        Table { evidence: Evidence { has_dead_letters: Some(has_dead_letters).into(), ..Evidence::default() }, cause }
    }

    /// One attempt. Returns how many messages it rejects, or `None` if the partition waits.
    fn write(&self, partition: u16, offsets: Range<u64>, is_refused: impl Fn(u64) -> bool) -> Option<usize> {
        let entry =
            |offset| Entry { place: Id { history: 1, partition, offset }, stored_at_ms: offset, ..Entry::default() };
        let (next, entries) = (offsets.end, offsets.map(entry).collect());
        let page = Page { next, history: 1, end: next, entries, ..Page::default() };
        let (pages, selection) = ([Bytes::from(page.encode())], Selection::default());
        let mut batch = Batch::new(partition, None, &pages, &selection, &self.evidence);
        let (refused, accepted): (Vec<_>, Vec<_>) =
            batch.map(|_| Ok(())).unwrap().into_iter().partition(|ticket| is_refused(ticket.place.offset));
        for ticket in refused {
            let words = format!("column temp: {} is too warm", ticket.place.offset);
            batch.refuse(ticket, Refusal { cause: self.cause.clone(), words });
        }
        let written = batch.conclude(accepted.iter());
        batch.close(&written);
        written.ok().map(|()| batch.tally.rejected.len())
    }

    /// Attempts, a second apart, for so many seconds.
    async fn persist(&self, seconds: u64, offsets: Range<u64>, is_refused: impl Fn(u64) -> bool) -> Option<usize> {
        for _ in 0..seconds {
            if let Some(rejected) = self.write(0, offsets.clone(), &is_refused) {
                return Some(rejected);
            }
            sleep(Duration::from_secs(1)).await;
        }
        None
    }
}

#[tokio::test(start_paused = true)]
async fn many_equal_refusals_wait_and_scattered_ones_are_discarded() {
    type IsRefused = fn(u64) -> bool;
    let cases: [(u64, IsRefused, Option<usize>); 10] = [
        (1000, |offset| offset < 999, None),
        (1000, |offset: u64| offset.is_multiple_of(3), None),
        (1000, |offset| (100..120).contains(&offset), None),
        (1000, |offset| (994..999).contains(&offset), None),
        (1000, |offset| (100..119).contains(&offset), Some(19)),
        (1000, |offset: u64| offset.is_multiple_of(4), None),
        (1000, |offset: u64| offset.is_multiple_of(10), None),
        (1000, |offset: u64| offset.is_multiple_of(11), Some(91)),
        (5, |offset| offset < 4, Some(4)),
        (2, |offset| offset == 0, Some(1)),
    ];
    for (index, (count, is_refused, expected)) in cases.into_iter().enumerate() {
        assert_eq!(Table::new(false, Cause::Content).persist(60, 0..count, is_refused).await, expected, "{index}");
        let refused = (0..count).filter(|offset| is_refused(*offset)).count();
        assert_eq!(Table::new(true, Cause::Content).write(0, 0..count, is_refused), Some(refused), "{index}");
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_repair_a_message_that_is_still_refused_is_discarded() {
    let table = Table::new(false, Cause::Content);
    assert_eq!(table.persist(60, 0..100, |offset| offset < 99).await, None);
    assert_eq!(table.write(0, 0..100, |offset| offset == 0), Some(1));
}

#[tokio::test(start_paused = true)]
async fn the_first_refusal_waits_for_more_and_those_that_trickle_in_add_up() {
    let table = Table::new(false, Cause::Content);
    let is_even = |offset: u64| offset.is_multiple_of(2);
    assert_eq!(table.persist(2, 0..2, is_even).await, None);
    let discarded: usize = (0..100).map_while(|pair| table.write(0, 2 * pair..2 * pair + 2, is_even)).sum();
    assert_eq!(discarded, DENSE_REFUSALS - 1);
}

#[tokio::test(start_paused = true)]
async fn the_refusals_of_all_partitions_count_together() {
    // The columns: the messages of each of 16 partitions, whose first two are refused; whether they are discarded.
    for (count, expected) in [(19, None), (20, Some(2))] {
        let table = Table::new(false, Cause::Content);
        let round = || Vec::from_iter((0..16).map(|partition| table.write(partition, 0..count, |offset| offset < 2)));
        assert_eq!(round(), [None; 16]);
        sleep(CONFIRMATION_TIME_MIN).await;
        assert_eq!(round(), [expected; 16]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_row_without_a_place_waits_unless_it_stays_alone_and_can_become_a_dead_letter() {
    let (wait, is_first) = (STRAY_WAIT.as_secs(), |offset: u64| offset.is_multiple_of(100));
    assert_eq!(Table::new(false, Cause::LikelySetUp).persist(2 * wait, 0..100, is_first).await, None);
    let table = Table::new(true, Cause::LikelySetUp);
    assert_eq!(table.persist(wait, 0..100, is_first).await, None);
    assert_eq!(table.write(0, 0..100, is_first), Some(1));
    sleep(STRAY_WAIT).await;
    assert_eq!(table.write(0, 100..200, is_first), Some(1));
    assert_eq!(table.persist(2 * wait, 200..300, |offset| offset < 299).await, None);
}

/// How many messages are discarded within a minute, if the mapping fails for each list that has a zero.
async fn discarded_lists(lists: &[&'static str]) -> Option<usize> {
    let Table { evidence, .. } = Table::new(false, Cause::Content);
    let entries = Vec::from_iter(lists.iter().zip(0..).map(|(list, offset)| Entry {
        place: Id { history: 1, partition: 0, offset },
        stored_at_ms: offset,
        payload: list.as_bytes(),
        ..Entry::default()
    }));
    let next = entries.len() as u64;
    let pages = [Bytes::from(Page { next, history: 1, end: next, entries, ..Page::default() }.encode())];
    let selection = Selection { condition: None, each: Expression::compile("json").ok() };
    for _ in 0..60 {
        let mut batch = Batch::new(0, None, &pages, &selection, &evidence);
        let tickets = batch.map(|message| if message.text()?.contains('0') { Err("zero".to_owned()) } else { Ok(()) });
        let written = batch.conclude(tickets.unwrap().iter());
        batch.close(&written);
        if written.is_ok() {
            return Some(batch.tally.rejected.len());
        }
        sleep(Duration::from_secs(1)).await;
    }
    None
}

#[tokio::test(start_paused = true)]
async fn an_empty_list_is_no_evidence_and_dilutes_nothing() {
    assert_eq!(discarded_lists(&["[0]", "[0]", "[]", "[ ]"]).await, None);
    assert_eq!(discarded_lists(&["[0]", "[0]", "[]", "[1]"]).await, Some(2));
    assert_eq!(discarded_lists(&["[0]", "[]", "[]", "[1]"].repeat(50)).await, None);
    assert_eq!(discarded_lists(&["[0]", "[1]", "[1]", "[1]"].repeat(50)).await, Some(50));
}

#[test]
fn refusals_are_equal_whatever_values_they_quote() {
    for (one, other, are_equal) in [
        ("column temp: \"warm\" is not a number", "column temp: \"cold\" is not a number", true),
        ("Kafka: a record of 6001 bytes exceeds", "Kafka: a record of 7002 bytes exceeds", true),
        ("the payload has 11 bytes", "the payload has 222 bytes", true),
        ("column temp: \"warm\" is not a number", "column rpm: \"warm\" is not a number", false),
        ("PostgreSQL: value too long", "PostgreSQL: duplicate key value", false),
    ] {
        assert_eq!(Kind::of(one) == Kind::of(other), are_equal, "{one} and {other}");
    }
}
