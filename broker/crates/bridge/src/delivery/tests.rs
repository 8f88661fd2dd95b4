use std::cell::Cell;
use std::ops::Range;

use bytes::Bytes;
use mqtt_pages::{Entry, Id, Page};

use super::*;
use crate::config::OnUnknownError;
use crate::evidence::Rejections;
use crate::limits::REJECTIONS_IN_A_ROW_MAX;
use crate::mapping::Selection;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A partition whose messages are their offsets.
#[derive(Default)]
struct Partition {
    evidence: Evidence,
    deliveries: Deliveries,
    batch_size: usize,
    is_followed: bool,
    sought_at_ms: u64,
    /// From this offset on, the messages have another topic.
    other_topic_from: Option<u64>,
    requests: RefCell<Vec<Range<u64>>>,
    accepted: RefCell<Vec<u64>>,
}

impl Partition {
    fn new(batch_size: usize) -> Partition {
        let partition = Partition { batch_size, ..Partition::default() };
        partition.evidence.rejections.set(Rejections::Kept);
        partition
    }

    /// One attempt. Returns the rejected offsets.
    async fn deliver(
        &mut self,
        offsets: Range<u64>,
        server: impl Fn(Range<u64>) -> Answer,
    ) -> Result<Vec<u64>, String> {
        let topic = |offset| if self.other_topic_from.is_some_and(|from| offset >= from) { "b" } else { "a" };
        let entry = |offset| Entry {
            place: Id { history: 1, partition: 0, offset },
            stored_at_ms: offset,
            topic: topic(offset),
            ..Entry::default()
        };
        let (next, end) = (offsets.end, offsets.end + u64::from(self.is_followed));
        let page = Page {
            sought_at_ms: self.sought_at_ms,
            next,
            history: 1,
            end,
            entries: offsets.clone().map(entry).collect(),
            ..Page::default()
        };
        let (pages, selection) = ([Bytes::from(page.encode())], Selection::default());
        let mut batch = Batch::new(0, None, &pages, &selection, &self.evidence);
        let tickets = batch.map(|_| Ok(())).unwrap();
        let send = async |indexes: &[usize]| {
            let sent = Vec::from_iter(indexes.iter().map(|index| offsets.start + *index as u64));
            let request = sent[0]..sent[sent.len() - 1] + 1;
            self.requests.borrow_mut().push(request.clone());
            let answer = server(request);
            self.accepted.borrow_mut().extend(sent.into_iter().filter(|_| answer == Answer::Accepted));
            Ok(answer)
        };
        let bounds =
            Bounds { messages_max: self.batch_size, bytes_max: 1_000_000, bytes_of: &|_| 100, timeout: TIMEOUT };
        let delivered = self.deliveries.deliver(&mut batch, &tickets, bounds, send).await;
        delivered.map_err(|failure| failure.to_string())?;
        batch.close();
        Ok(batch.tally.rejected.iter().map(|(id, _)| id.offset).collect())
    }

    /// Attempts, a second apart, until one succeeds. `None` if none does within a minute.
    async fn persist(&mut self, offsets: Range<u64>, server: impl Fn(Range<u64>) -> Answer) -> Option<Vec<u64>> {
        for _ in 0..60 {
            if let Ok(rejected) = self.deliver(offsets.clone(), &server).await {
                return Some(rejected);
            }
            sleep(Duration::from_secs(1)).await;
        }
        None
    }
}

fn refused(cause: Cause) -> Answer {
    Answer::Refused(Refusal { cause, words: "no".to_owned() })
}

fn refusing_as(cause: Cause, is_bad: impl Fn(u64) -> bool) -> impl Fn(Range<u64>) -> Answer {
    move |mut request| if request.any(&is_bad) { refused(cause.clone()) } else { Answer::Accepted }
}

fn refusing(is_bad: impl Fn(u64) -> bool) -> impl Fn(Range<u64>) -> Answer {
    refusing_as(Cause::LikelyContent, is_bad)
}

fn unknown() -> Cause {
    Cause::Unknown("599".to_owned())
}

#[tokio::test(start_paused = true)]
async fn an_unknown_refusal_of_some_messages_rejects_them_and_the_rest_arrives_once_and_in_order() {
    for batch_size in [1, 1000] {
        let (mut partition, guilty) = (Partition::new(batch_size), [0, 1, 57]);
        assert_eq!(
            partition.persist(0..100, refusing_as(unknown(), |offset| guilty.contains(&offset))).await.unwrap(),
            guilty
        );
        assert_eq!(partition.accepted.take(), Vec::from_iter((0..100).filter(|offset| !guilty.contains(offset))));
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_refusal_waits_if_it_is_of_all_messages_or_the_group_discards() {
    for (rejections, bad_to) in [(Rejections::Kept, 100), (Rejections::Discarded, 1)] {
        let mut partition = Partition::new(1000);
        partition.evidence.rejections.set(rejections);
        assert_eq!(partition.persist(0..100, refusing_as(unknown(), |offset| offset < bad_to)).await, None);
        assert_eq!(partition.persist(0..100, refusing(|_| false)).await.unwrap(), [0; 0]);
        assert_eq!(partition.accepted.take(), Vec::from_iter(0..100));
    }
}

#[tokio::test(start_paused = true)]
async fn a_bridge_that_waits_at_unknown_errors_sends_nothing_later_and_still_rejects_for_the_content() {
    for batch_size in [1, 1000] {
        let mut partition = Partition { evidence: Evidence::new(OnUnknownError::Wait), ..Partition::new(batch_size) };
        partition.evidence.rejections.set(Rejections::Kept);
        assert_eq!(partition.persist(0..6, refusing_as(unknown(), |offset| offset == 2)).await, None);
        assert_eq!(partition.accepted.take(), [0, 1]);
        assert_eq!(partition.persist(0..6, refusing(|offset| offset == 4)).await.unwrap(), [4]);
        assert_eq!(partition.accepted.take(), [2, 3, 5]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_witness_of_another_topic_keeps_the_order_when_the_refusal_ends() {
    let (mut partition, count) = (Partition { other_topic_from: Some(3), ..Partition::new(1) }, Cell::new(0));
    let passing = refusing_as(unknown(), |offset| offset == 0 && count.replace(count.get() + 1) < 3);
    assert_eq!(partition.persist(0..5, passing).await.unwrap(), [0; 0]);
    assert_eq!(partition.accepted.take(), [3, 0, 1, 2, 4]);
}

#[tokio::test(start_paused = true)]
async fn halving_finds_the_guilty_and_the_rest_arrives_in_order() {
    let (mut partition, guilty) = (Partition::new(1000), [0, 1, 617, 999, 1999]);
    assert_eq!(partition.deliver(0..2000, refusing(|offset| guilty.contains(&offset))).await.unwrap(), guilty);
    assert_eq!(partition.accepted.take(), (0..2000).filter(|offset| !guilty.contains(offset)).collect::<Vec<_>>());
    assert!(partition.requests.take().len() < 150);
}

#[tokio::test(start_paused = true)]
async fn a_request_is_bounded_in_bytes() {
    let mut partition = Partition::new(usize::MAX);
    partition.deliver(0..10_001, refusing(|_| false)).await.unwrap();
    assert_eq!(partition.requests.take(), [0..10_000, 10_000..10_001]);
}

#[tokio::test(start_paused = true)]
async fn an_attempt_goes_on_where_the_last_has_failed_unless_the_group_was_sought() {
    let mut partition = Partition::new(1);
    let failing = |request: Range<u64>| match request.start {
        3 => refused(Cause::LikelyContent),
        7 => Answer::Unavailable("503".to_owned()),
        _ => Answer::Accepted,
    };
    assert_eq!(partition.deliver(0..10, failing).await.unwrap_err(), "503 (next is message 0000000000000001-0-7 on a)");
    partition.requests.take();
    // The next batch may have fewer pages.
    assert_eq!(partition.deliver(0..5, refusing(|_| false)).await.unwrap(), [3]);
    assert!(partition.deliver(5..10, failing).await.is_err());
    partition.sought_at_ms = 1;
    partition.deliver(5..7, failing).await.unwrap();
    assert_eq!(partition.requests.take(), [7..8, 5..6, 6..7]);
}

#[tokio::test(start_paused = true)]
async fn a_request_without_an_answer_is_repeated_as_it_was_and_then_halved() {
    let mut partition = Partition::new(8);
    let slow =
        |request: Range<u64>| if request.count() > 4 { Answer::Missing("late".to_owned()) } else { Answer::Accepted };
    assert!(partition.deliver(0..8, slow).await.is_err());
    partition.deliver(0..8, slow).await.unwrap();
    assert_eq!(partition.requests.take(), [0..8, 0..8, 0..4, 4..8]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_refuses_everything_rejects_nothing() {
    for (batch_size, count) in [(1, 1), (1, 300), (1000, 3), (1000, 300)] {
        let mut partition = Partition::new(batch_size);
        partition.is_followed = count > 100;
        for _ in 0..20 {
            assert!(
                partition
                    .deliver(0..count, refusing(|_| true))
                    .await
                    .unwrap_err()
                    .contains("accepted no later message")
            );
            assert!(partition.requests.take().len() <= DOUBTS_MAX + 10);
        }
        assert!(partition.deliver(0..count, refusing(|_| false)).await.unwrap().is_empty());
        assert_eq!(partition.accepted.take(), (0..count).collect::<Vec<_>>());
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_repaired_between_two_requests_ends_with_the_right_order() {
    let (mut partition, count) = (Partition::new(1), Cell::new(0));
    let repaired = refusing(|_| count.replace(count.get() + 1) < 2);
    assert!(partition.deliver(0..4, repaired).await.unwrap().is_empty());
    assert_eq!(partition.accepted.take(), [2, 0, 1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn a_long_run_of_refusals_waits_for_an_acceptance_and_is_rejected_then() {
    let mut partition = Partition::new(1000);
    partition.deliver(0..1, refusing(|_| false)).await.unwrap();
    assert_eq!(partition.deliver(1..101, refusing(|_| true)).await.unwrap().len(), REJECTIONS_IN_A_ROW_MAX);
    assert!(partition.deliver(101..102, refusing(|_| true)).await.is_err());
    for _ in 0..6 {
        assert!(partition.deliver(101..402, refusing(|offset| offset < 401)).await.is_err());
    }
    assert_eq!(partition.deliver(101..402, refusing(|offset| offset < 401)).await.unwrap().len(), 300);
    assert_eq!(partition.accepted.take(), [0, 401]);
}

#[tokio::test(start_paused = true)]
async fn a_message_that_would_be_lost_waits_until_its_group_keeps_or_discards_rejections() {
    for (batch_size, cause) in [(1, Cause::Content), (1, Cause::LikelyContent), (1000, Cause::LikelyContent)] {
        let mut partition = Partition::new(batch_size);
        partition.evidence.rejections.set(Rejections::Lost);
        let server = refusing_as(cause, |offset| offset == 150);
        assert_eq!(partition.persist(0..200, &server).await, None);
        assert_eq!(partition.accepted.take(), Vec::from_iter(0..150));
        partition.evidence.rejections.set(Rejections::Discarded);
        assert_eq!(partition.persist(0..200, &server).await.unwrap(), [150]);
        assert_eq!(partition.accepted.take(), Vec::from_iter(151..200));
    }
}

#[tokio::test(start_paused = true)]
async fn a_first_message_that_is_too_large_or_in_the_way_is_rejected() {
    let mut partition = Partition::new(1);
    assert_eq!(partition.deliver(0..1, |_| refused(Cause::Content)).await.unwrap(), [0]);
    partition.is_followed = true;
    assert_eq!(partition.deliver(1..2, refusing(|_| true)).await.unwrap(), [1]);
}

#[tokio::test(start_paused = true)]
async fn a_conflict_only_rejects_when_no_earlier_attempt_can_be_running() {
    let (mut partition, conflict) = (Partition::new(1), |_| Answer::Conflict("409".to_owned()));
    partition.deliver(0..1, refusing(|_| false)).await.unwrap();
    sleep(2 * TIMEOUT).await;
    assert_eq!(partition.deliver(1..2, conflict).await.unwrap(), [1]);
    assert!(partition.deliver(2..3, |_| Answer::Missing("late".to_owned())).await.is_err());
    assert!(partition.deliver(2..3, conflict).await.unwrap_err().contains("earlier attempt"));
    sleep(2 * TIMEOUT).await;
    assert_eq!(partition.deliver(2..3, conflict).await.unwrap(), [2]);
}
