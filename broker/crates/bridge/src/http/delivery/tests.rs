use std::cell::RefCell;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A partition whose messages are their offsets.
struct Partition {
    trust: Trust,
    progress: Progress,
    batch_size: usize,
    is_followed: bool,
    requests: RefCell<Vec<Range<u64>>>,
    accepted: RefCell<Vec<u64>>,
}

impl Partition {
    fn new(batch_size: usize) -> Partition {
        let (trust, progress, is_followed, requests, accepted) = Default::default();
        Partition { trust, progress, batch_size, is_followed, requests, accepted }
    }

    /// One attempt. Returns the rejected offsets.
    async fn deliver(
        &mut self,
        offsets: Range<u64>,
        server: impl Fn(Range<u64>) -> Answer,
    ) -> Result<Vec<u64>, String> {
        let Partition { trust, progress, batch_size, is_followed, requests, accepted } = self;
        let record = |offset| Record { place: (offset, 1), body: vec![0; 100].into(), ..Record::default() };
        let records: Vec<Record> = offsets.clone().map(record).collect();
        let (batch_size, is_followed) = (*batch_size, *is_followed);
        let delivery = Delivery { records: &records, is_followed, batch_size, timeout: TIMEOUT, trust, progress };
        let send = async |records: &[Record]| {
            let request = records[0].place.0..records[0].place.0 + records.len() as u64;
            requests.borrow_mut().push(request.clone());
            let answer = server(request.clone());
            accepted.borrow_mut().extend(request.filter(|_| answer == Answer::Accepted));
            Ok(answer)
        };
        let rejections = delivery.run(send).await?;
        progress.finish(&Position { next: offsets.end, ..Position::default() });
        Ok(rejections.into_iter().map(|(index, _)| offsets.start + index as u64).collect())
    }
}

fn refusing(is_bad: impl Fn(u64) -> bool) -> impl Fn(Range<u64>) -> Answer {
    move |mut request| if request.any(&is_bad) { Answer::Refused("400".to_owned()) } else { Answer::Accepted }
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
        3 => Answer::Refused("400".to_owned()),
        7 => Answer::Unavailable("503".to_owned()),
        _ => Answer::Accepted,
    };
    assert_eq!(partition.deliver(0..10, failing).await.unwrap_err(), "503");
    partition.requests.take();
    // The next batch may have fewer pages.
    assert_eq!(partition.deliver(0..5, refusing(|_| false)).await.unwrap(), [3]);
    assert!(partition.deliver(5..10, failing).await.is_err());
    partition.progress.follow_seek(1);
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
            assert!(partition.deliver(0..count, refusing(|_| true)).await.unwrap_err().contains("every message"));
            assert!(partition.requests.take().len() <= HTTP_DOUBTS_MAX + 10);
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
    assert_eq!(partition.deliver(1..101, refusing(|_| true)).await.unwrap().len(), HTTP_REJECTIONS_IN_A_ROW_MAX);
    assert!(partition.deliver(101..102, refusing(|_| true)).await.is_err());
    for _ in 0..6 {
        assert!(partition.deliver(101..402, refusing(|offset| offset < 401)).await.is_err());
    }
    assert_eq!(partition.deliver(101..402, refusing(|offset| offset < 401)).await.unwrap().len(), 300);
    assert_eq!(partition.accepted.take(), [0, 401]);
}

#[tokio::test(start_paused = true)]
async fn a_first_message_that_is_too_large_or_in_the_way_is_rejected() {
    let mut partition = Partition::new(1);
    assert_eq!(partition.deliver(0..1, |_| Answer::TooLarge("413".to_owned())).await.unwrap(), [0]);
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
