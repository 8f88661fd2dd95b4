//! Batches for the follower that the majority does not need, and what must not suffer from them.

use tokio::time::{Instant, sleep};

use super::*;
use crate::limits::{BATCH_BYTES_MAX, BATCH_INTERVAL, SLOW_COMMIT};

/// A leader, a near follower, and a far one that has been redundant for a while. All disks are fast.
async fn near_and_far(nodes: &Nodes, far: u64) -> (Group<History>, NodeId, NodeId) {
    nodes.disks.borrow_mut().extend([1, 2, 3].map(|node| (NodeId(node), SimulatedDisk::new(node, Faults::default()))));
    nodes.watch(|_, _| true);
    let leader = three(nodes).await;
    assert_eq!(leader.inner_node(), NodeId(1));
    nodes.delays.borrow_mut().insert(NodeId(far), Duration::from_millis(1));
    write(&leader, 20).await;
    (leader, NodeId(5 - far), NodeId(far))
}

/// Commits entries one after the other, and returns how long each took.
async fn write(leader: &Group<History>, count: usize) -> Vec<Duration> {
    let mut times = Vec::new();
    for _ in 0..count {
        let begun = Instant::now();
        leader.propose("entry".into()).await.unwrap();
        times.push(begun.elapsed());
    }
    times
}

#[test]
fn a_redundant_follower_gets_all_entries_in_few_requests() {
    simulate(1, async |nodes| {
        let (leader, near, far) = near_and_far(&nodes, 3).await;
        nodes.appends.take();
        write(&leader, 100).await;
        let appends = nodes.appends.take();
        assert!(appends[&near] == 100 && appends[&far] < 10, "{appends:?}");
        let follower = nodes.groups.borrow()[&far].clone();
        within(1, || (history(&follower).len() == 120).then_some(())).await;
    });
}

#[test]
fn with_short_delays_a_redundant_follower_has_an_entry_within_a_few_milliseconds() {
    for (is_short, expected) in [(false, 20..=110), (true, 0..=15)] {
        simulate(1, async |nodes| {
            let (leader, _, far) = near_and_far(&nodes, 3).await;
            if is_short {
                leader.shorten_delays();
            }
            sleep(4 * BATCH_INTERVAL).await;
            write(&leader, 20).await;
            let begun = Instant::now();
            while !leader.replication_status().in_sync(far, 0) && begun.elapsed() < 2 * BATCH_INTERVAL {
                sleep(Duration::from_millis(1)).await;
            }
            assert!(expected.contains(&begun.elapsed().as_millis()), "{is_short}: {:?}", begun.elapsed());
        });
    }
}

#[test]
fn a_redundant_follower_gets_a_full_batch_early() {
    simulate(1, async |nodes| {
        let (leader, _, far) = near_and_far(&nodes, 3).await;
        for _ in 0..30 {
            leader.propose(vec![b'x'; BATCH_BYTES_MAX / 4].into()).await.unwrap();
        }
        assert!(leader.replication_status().in_sync(far, 8));
    });
}

#[test]
fn when_the_near_follower_stalls_one_commit_waits_for_a_batch() {
    simulate(1, async |nodes| {
        let (leader, near, _) = near_and_far(&nodes, 3).await;
        nodes.delays.borrow_mut().insert(near, Duration::from_millis(500));
        let times = write(&leader, 20).await;
        assert!(times[0] <= SLOW_COMMIT + SLOW_COMMIT / 2, "{times:?}");
        assert!(times[1..].iter().all(|time| *time <= SLOW_COMMIT / 2), "{times:?}");
    });
}

#[test]
fn a_follower_applies_small_entries_together_and_the_last_one_too() {
    simulate(1, async |nodes| {
        let (leader, near, _) = near_and_far(&nodes, 3).await;
        let follower = nodes.groups.borrow()[&near].clone();
        let mut positions = BTreeSet::new();
        for _ in 0..100 {
            write(&leader, 1).await;
            positions.insert(follower.next_to_apply());
        }
        assert!((3..30).contains(&positions.len()), "{positions:?}");
        sleep(2 * crate::limits::COMMIT_INDEX_DELAY).await;
        assert_eq!(history(&follower).len(), 120);
    });
}

#[test]
fn the_survivor_with_the_latest_log_leads_at_once_whichever_it_is() {
    for far in [2, 3] {
        simulate(1, async |nodes| {
            let (leader, near, far) = near_and_far(&nodes, far).await;
            let deadline = Instant::now() + 10 * BATCH_INTERVAL;
            while leader.replication_status().in_sync(far, 2) {
                assert!(Instant::now() < deadline, "the far follower never lags");
                write(&leader, 1).await;
            }
            nodes.cut.borrow_mut().insert(NodeId(1));
            let begun = Instant::now();
            let [one, other] = [near, far].map(|node| nodes.groups.borrow()[&node].clone());
            tokio::join!(one.peer_closed(NodeId(1)), other.peer_closed(NodeId(1)));
            assert_eq!(nodes.leader().await.inner_node(), near);
            assert!(begun.elapsed() < Duration::from_millis(40), "{:?}", begun.elapsed());
        });
    }
}

#[test]
fn a_redundant_follower_can_be_given_the_leadership_under_load() {
    simulate(1, async |nodes| {
        let (leader, _, far) = near_and_far(&nodes, 3).await;
        let writer = leader.clone();
        tokio::task::spawn_local(async move { while writer.propose("entry".into()).await.is_ok() {} });
        within(1, || (!leader.replication_status().in_sync(far, 1)).then_some(())).await;
        let begun = Instant::now();
        leader.transfer_leader(far).await.unwrap();
        let successor = nodes.groups.borrow()[&far].clone();
        within(1, || successor.leadership().borrow().ready.then_some(())).await;
        assert!(begun.elapsed() < BATCH_INTERVAL / 2, "it has waited for a batch: {:?}", begun.elapsed());
    });
}

#[test]
fn a_follower_that_does_not_keep_up_is_not_given_the_leadership() {
    simulate(1, async |nodes| {
        let (leader, _, far) = near_and_far(&nodes, 3).await;
        nodes.cut.borrow_mut().insert(far);
        write(&leader, 1).await;
        assert!(leader.transfer_leader(far).await.is_err());
        write(&leader, 1).await;
    });
}
