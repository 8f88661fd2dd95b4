//! The queue segments of replicas: stored, read, repaired, transferred and removed.

mod fixture;

use std::time::Duration;

use mqtt_model::encoding::encoded;
use mqtt_model::faults::{self, Bug};
use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};
use mqtt_storage::{Crash, Disk as _};
use tokio::time::sleep;

use self::fixture::{Backlog, Cluster, Command, Node, SEGMENT_BYTES, content, file, id};
use super::{GROUP, simulate, within};
use crate::limits::{SEGMENT_PIECE_BYTES, SEGMENT_REPAIR_TIMEOUT, UNKNOWN_SEGMENTS_KEPT_FOR};
use crate::network::{Answer, Request};
use crate::raft::{SnapshotMeta, Vote};
use crate::wire::{decode, encode};
use crate::{Compaction, StateMachine as _, foresee, hand_over};

/// Three replicas with these segments in their snapshots, whose first scrub is over.
async fn three_with(segments: u64) -> (Cluster, Node) {
    let (cluster, leader) = Cluster::of(3).await;
    leader.push(segments as usize).await;
    for node in [1, 2, 3].map(|node| cluster.node(node)) {
        node.until_files(5, 1..=segments).await;
        node.compact().await;
    }
    sleep(Duration::from_secs(2 * segments + 5)).await;
    (cluster, leader)
}

async fn until_intact(node: &Node, seconds: u64, number: u64) {
    let intact = async {
        while !node.is_intact(number).await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(seconds), intact).await.expect("repaired in time");
}

fn pop_in_background(node: &Node) {
    let group = node.group.clone();
    tokio::task::spawn_local(async move { group.propose(encoded(&Command::Pop)).await });
}

#[test]
fn k14_segments_of_the_snapshot_and_of_the_log_outlast_a_shutdown_and_are_not_written_again() {
    simulate(1, async |_| {
        let (cluster, node) = Cluster::of(1).await;
        node.push(2).await;
        node.compact().await;
        node.push(2).await;
        node.until_files(5, 1..=4).await;
        node.group.shutdown().await;
        sleep(2 * UNKNOWN_SEGMENTS_KEPT_FOR).await;
        cluster.crash(1, Crash::PowerCut);
        // No further segment would fit.
        cluster.disk(1).set_capacity_bytes(cluster.disk(1).used_bytes() + 50_000);
        let node = cluster.start(1).await;
        node.until_counts(5, 4, 0).await;
        node.until_files(5, 1..=4).await;
        sleep(2 * UNKNOWN_SEGMENTS_KEPT_FOR).await;
        node.propose(Command::Pop, 4).await;
    });
}

/// Cuts the power after so many operations of the disk. Returns whether all that was acknowledged can be read afterwards.
fn survives_power_cut(operations: u64) -> bool {
    simulate(operations, async |_| {
        let (cluster, node) = Cluster::of(1).await;
        node.disk.halt_after(operations);
        let mut acknowledged = 0;
        let work = async {
            for _ in 0..4 {
                node.push(1).await;
                acknowledged += 1;
                node.group.compact(Compaction::Snapshot);
            }
            std::future::pending::<()>().await;
        };
        tokio::time::timeout(Duration::from_secs(1), work).await.unwrap_err();
        cluster.crash(1, Crash::PowerCut);
        let node = cluster.start(1).await;
        cluster.until_led().await;
        let pushed = node.group.with(|state| state.pushed);
        assert!(pushed >= acknowledged);
        for _ in 0..pushed {
            if node.group.propose(encoded(&Command::Pop)).await.is_err() {
                return false;
            }
        }
        true
    })
}

#[test]
fn k14_whenever_the_power_fails_the_snapshot_names_only_durable_segments() {
    for operations in 1..30 {
        assert!(survives_power_cut(operations), "after {operations} operations");
    }
    faults::plant(Some(Bug::SkipSegmentSync));
    assert!(!survives_power_cut(100));
}

#[test]
fn a_replay_mends_the_file_of_an_only_replica() {
    simulate(1, async |_| {
        let (cluster, node) = Cluster::of(1).await;
        node.push(1).await;
        node.until_files(5, [1]).await;
        cluster.crash(1, Crash::Kill);
        cluster.disk(1).flip(file(1), 99, 1);
        until_intact(&cluster.start(1).await, 5, 1).await;
    });
}

#[test]
fn k10_a_read_repairs_from_copies_that_are_damaged_elsewhere() {
    simulate(1, async |_| {
        let (cluster, leader) = three_with(3).await;
        leader.disk.flip(file(1), 99, 1);
        let read = leader.group.with(Backlog::oldest).unwrap();
        assert!(leader.group.read_segment(&read).await.unwrap().concat() == content(1, SEGMENT_BYTES));
        assert!(leader.is_intact(1).await);
        assert_eq!(cluster.fetched_bytes.get() / 1_000, SEGMENT_PIECE_BYTES as usize / 1_000, "only the damaged piece");

        leader.disk.remove(file(1)).await.unwrap();
        cluster.disk(2).flip(file(1), 99, 1);
        cluster.disk(3).flip(file(1), 290_000, 1);
        leader.propose(Command::Pop, 1).await;
        for node in [1, 2, 3].map(|node| cluster.node(node)) {
            node.until_counts(5, 3, 1).await;
            assert!(!node.is_damaged());
        }
    });
}

#[test]
fn k10_a_missing_file_is_fetched_at_the_start_and_a_damaged_one_in_the_background() {
    simulate(1, async |_| {
        let (cluster, _) = three_with(3).await;
        cluster.crash(2, Crash::Kill);
        cluster.disk(2).remove(file(2)).await.unwrap();
        cluster.disk(2).flip(file(3), 5, 1);
        let node = cluster.start(2).await;
        until_intact(&node, 1, 2).await;
        assert!(!node.is_intact(3).await, "a start reads no segment");
        until_intact(&node, 10, 3).await;
        assert!(cluster.paced_bytes.get() >= (SEGMENT_BYTES + SEGMENT_PIECE_BYTES) as usize);
    });
}

#[test]
fn k10_a_replica_is_damaged_only_when_it_needs_a_segment_that_nobody_has() {
    simulate(1, async |_| {
        let (cluster, leader) = three_with(1).await;
        for node in 1..=3 {
            cluster.disk(node).flip(file(1), 5, 1);
        }
        let read = leader.group.with(Backlog::oldest).unwrap();
        let error = leader.group.read_segment(&read).await.unwrap_err().to_string();
        assert!(error.contains("is damaged at byte 0, and no other member has a copy"), "{error}");
        sleep(Duration::from_secs(30)).await;
        assert!((1..=3).all(|node| !cluster.node(node).is_damaged()));
        assert!((1..=3).all(|node| cluster.node(node).group.has_lost_segments()));
        pop_in_background(&leader);
        within(10, || (leader.is_damaged() && leader.group.has_failed()).then_some(())).await;
    });
}

#[test]
fn k10_an_only_voter_waits_for_the_copy_of_a_learner_and_does_not_keep_a_half_applied_state() {
    simulate(1, async |_| {
        let (cluster, leader) = Cluster::of(1).await;
        let learner = cluster.start(2).await;
        leader.group.add_learner(NodeId(2)).await.unwrap();
        leader.push(2).await;
        learner.until_files(5, [1, 2]).await;
        leader.compact().await;
        cluster.cut.borrow_mut().insert(2);
        leader.disk.flip(file(1), 5, 1);
        pop_in_background(&leader);
        within(SEGMENT_REPAIR_TIMEOUT.as_secs() + 5, || leader.group.has_failed().then_some(())).await;
        sleep(Duration::from_secs(5)).await;
        assert!(!leader.is_damaged());
        cluster.cut.borrow_mut().clear();
        leader.until_counts(30, 2, 1).await;
    });
}

#[test]
fn a_member_that_catches_up_fetches_only_what_it_lacks() {
    simulate(1, async |_| {
        let (cluster, leader) = three_with(4).await;
        cluster.crash(3, Crash::Kill);
        leader.propose(Command::Pop, 1).await;
        leader.push(2).await;
        leader.compact().await;
        cluster.pace.set(Duration::from_secs(1));
        let member = cluster.start(3).await;
        let arriving = within(10, || Some(member.group.arriving()).filter(|arriving| arriving.received > 0)).await;
        assert_eq!([arriving.received, arriving.total], [1, 2].map(|count| count * u64::from(SEGMENT_BYTES)));
        member.until_counts(10, 6, 1).await;
        assert!(member.is_intact(5).await && member.is_intact(6).await, "they come before the snapshot");
        member.until_files(5, 2..=6).await;
        leader.propose(Command::Pop, 5).await;
        member.until_counts(5, 6, 6).await;
        for bytes in [&cluster.fetched_bytes, &cluster.paced_bytes] {
            assert_eq!(bytes.get() / 10_000, 2 * SEGMENT_BYTES as usize / 10_000);
        }
    });
}

#[test]
fn what_was_fetched_serves_after_a_restart_and_for_a_newer_snapshot() {
    simulate(1, async |_| {
        let (cluster, leader) = Cluster::of(1).await;
        leader.push(20).await;
        leader.compact().await;
        cluster.pace.set(Duration::from_secs(4));
        let member = cluster.start(2).await;
        leader.group.add_learner(NodeId(2)).await.unwrap();
        within(30, || (member.files().len() == 3).then_some(())).await;
        cluster.crash(2, Crash::PowerCut);
        let member = cluster.start(2).await;
        sleep(Duration::from_secs(1)).await;
        assert!(member.files().ends_with(&[19, 20]));
        within(30, || (member.files().len() == 4).then_some(())).await;
        leader.propose(Command::Pop, 5).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(leader.files().len(), 20, "the snapshot that is being sent keeps its segments");
        leader.until_files(15, 6..=20).await;
        member.until_counts(60, 20, 5).await;
        member.until_files(60, 6..=20).await;
        let fetched = cluster.fetched_bytes.get() / SEGMENT_BYTES as usize;
        assert!((15..=18).contains(&fetched), "{fetched} segments, with those that were interrupted");
    });
}

#[test]
fn the_same_seed_repeats_a_repair_and_a_catch_up() {
    let run = |seed| {
        simulate(seed, async |_| {
            let begun = tokio::time::Instant::now();
            let (cluster, leader) = three_with(2).await;
            cluster.crash(3, Crash::PowerCut);
            leader.disk.flip(file(1), 5, 1);
            leader.propose(Command::Pop, 1).await;
            leader.push(3).await;
            leader.compact().await;
            cluster.start(3).await.until_files(30, 2..=5).await;
            (begun.elapsed(), [1, 2, 3].map(|node| cluster.disk(node).operations()))
        })
    };
    assert_eq!(run(1), run(1));
    assert!((2..=4).any(|seed| run(seed) != run(1)), "the seed has no effect");
}

#[test]
fn a_snapshot_whose_segments_are_not_staged_is_refused() {
    simulate(1, async |_| {
        let (_cluster, node) = Cluster::of(1).await;
        let (vote, meta, chunk) = (Vote::new_committed(9, 2), SnapshotMeta::default(), content(1, 5));
        let request = Request::Snapshot { vote, meta, offset: 0, total: 10, chunk, has_segments: true };
        let answer = decode("answer", &node.group.receive(encode(&request)).await).unwrap();
        assert!(matches!(answer, Answer::Failed(why) if why.contains("not staged")));
    });
}

#[test]
fn an_outdated_member_gives_up_its_segments_if_the_new_ones_do_not_fit_beside_them() {
    simulate(1, async |_| {
        let (cluster, leader) = three_with(4).await;
        cluster.cut.borrow_mut().insert(3);
        cluster.limit(3, 6 * u64::from(SEGMENT_BYTES)).await;
        leader.propose(Command::Pop, 4).await;
        leader.push(4).await;
        leader.compact().await;
        cluster.cut.borrow_mut().clear();
        cluster.node(3).until_counts(30, 8, 4).await;
        cluster.node(3).until_files(5, 5..=8).await;
    });
}

#[test]
fn consumed_segments_go_at_once_or_with_an_early_snapshot_of_an_idle_group() {
    simulate(1, async |_| {
        let (_cluster, node) = Cluster::of(1).await;
        node.push(2).await;
        node.compact().await;
        node.push(2).await;
        node.until_files(5, 1..=4).await;
        sleep(Duration::from_secs(1)).await;
        node.propose(Command::Pop, 3).await;
        node.until_files(1, [1, 2, 4]).await;
        sleep(Duration::from_secs(8)).await;
        assert_eq!(node.files(), [1, 2, 4], "the snapshot names the first two");
        node.until_files(5, [4]).await;
        let log = node.log.group(GROUP);
        assert_eq!(log.next_index() - log.first_index(), 5, "the log stays");
    });
}

#[test]
fn a_segment_that_is_consumed_while_it_is_written_is_no_failure() {
    simulate(1, async |_| {
        let (_cluster, node) = Cluster::of(1).await;
        node.disk.set_delay_max(Duration::from_millis(200));
        let segments = node.group.queue_segments();
        let failure = tokio::task::spawn_local(async move {
            while segments.unwritten_bytes().is_some() {
                sleep(Duration::from_millis(100)).await;
            }
        });
        for _ in 0..40 {
            node.push(1).await;
            node.propose(Command::Pop, 1).await;
        }
        assert!(!failure.is_finished());
    });
}

#[test]
fn a_store_that_is_nearly_full_frees_consumed_segments_without_delay() {
    simulate(1, async |_| {
        let (cluster, node) = Cluster::of(1).await;
        cluster.limit(1, 7 * u64::from(SEGMENT_BYTES)).await;
        node.push(4).await;
        node.compact().await;
        sleep(Duration::from_secs(1)).await;
        node.propose(Command::Pop, 1).await;
        node.until_files(2, 2..=4).await;
    });
}

#[test]
fn a_file_that_the_log_does_not_make_again_goes_after_a_while() {
    simulate(1, async |_| {
        let cluster = Cluster::default();
        cluster.disk(1).put(file(7), vec![0; 9]);
        let node = cluster.start(1).await;
        sleep(UNKNOWN_SEGMENTS_KEPT_FOR / 2).await;
        assert_eq!(node.files(), [7]);
        node.until_files(UNKNOWN_SEGMENTS_KEPT_FOR.as_secs(), []).await;
    });
}

#[test]
fn on_a_full_disk_segments_stay_in_memory_up_to_a_limit_and_no_snapshot_names_them() {
    simulate(1, async |_| {
        let (cluster, node) = Cluster::of(1).await;
        cluster.limit(1, 1 << 20).await;
        node.propose(Command::Push(17 << 20), 1).await;
        sleep(Duration::from_secs(1)).await;
        node.group.compact(Compaction::Snapshot);
        // It is read from memory, and then need not be written.
        node.propose(Command::Pop, 1).await;
        node.propose(Command::Push(17 << 20), 2).await;
        sleep(Duration::from_secs(1)).await;
        let error = node.group.propose(encoded(&Command::Push(SEGMENT_BYTES))).await.unwrap_err().to_string();
        assert!(error.contains("a queue segment cannot be written"), "{error}");
        assert_eq!((node.group.with(|state| state.pushed), node.group.state_size().snapshot_bytes), (3, 0));
        node.disk.set_capacity_bytes(1 << 30);
        node.until_counts(30, 4, 1).await;
        node.until_files(5, 2..=4).await;
    });
}

#[test]
fn a_snapshot_waits_for_its_segments() {
    simulate(1, async |_| {
        let (_cluster, node) = Cluster::of(1).await;
        node.disk.set_capacity_bytes(100_000);
        node.disk.set_delay_max(Duration::ZERO);
        node.push(1).await;
        assert!(node.group.compact(Compaction::Snapshot));
        node.disk.set_capacity_bytes(200_000);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(node.group.state_size().snapshot_bytes, 0);
        node.disk.set_capacity_bytes(1 << 30);
        within(2, || (node.group.state_size().snapshot_bytes > 0).then_some(())).await;
        assert!(node.is_intact(1).await);
    });
}

#[test]
fn k14_a_group_is_foreseen_and_handed_over_with_its_segments() {
    simulate(1, async |_| {
        let (cluster, node) = Cluster::of(1).await;
        node.push(2).await;
        node.compact().await;
        node.push(1).await;
        node.propose(Command::Pop, 1).await;
        cluster.crash(1, Crash::Kill);
        let (old, new) = (cluster.open(1).await.group(GROUP), cluster.open(2).await.group(GROUP));
        let mut foreseen = Backlog::default();
        foresee(&old, &mut foreseen).await.unwrap();
        assert_eq!((foreseen.pushed, foreseen.segments().len()), (3, 2));

        let from = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };
        hand_over(&old, &new, NodeId(2), from, "old").await.unwrap();
        assert_eq!(old.queue_segments().list(), []);
        drop(new);
        let heir = cluster.start(2).await;
        within(10, || heir.group.leadership().borrow().ready.then_some(())).await;
        heir.propose(Command::Pop, 2).await;
    });
}

/// An only replica with 40 segments in its snapshot, which is about what the queues of its store may have.
async fn at_the_limit() -> (Cluster, Node) {
    let (cluster, node) = Cluster::of(1).await;
    node.push(40).await;
    node.compact().await;
    cluster.limit(1, 62 * u64::from(SEGMENT_BYTES)).await;
    (cluster, node)
}

/// Drops the oldest segments for as many new ones, which the store must take.
async fn turn_over(node: &Node, segments: usize) {
    for _ in 0..segments {
        node.propose(Command::Pop, 1).await;
        node.push(1).await;
        sleep(Duration::from_millis(300)).await;
        assert!(!node.log.is_full(), "{:?}", node.files());
    }
}

#[test]
fn k14_a_backup_that_keeps_ahead_of_the_drops_gets_all_segments_and_fills_no_store() {
    simulate(1, async |_| {
        let (_cluster, node) = at_the_limit().await;
        let capture = node.group.capture();
        turn_over(&node, 6).await;
        for number in 1..=20 {
            let parts = capture.segment(id(number), vec![0..1, 1..SEGMENT_BYTES]).await.unwrap();
            assert!(parts.concat() == content(number, SEGMENT_BYTES));
            turn_over(&node, 1).await;
        }
    });
}

#[test]
fn k14_a_backup_that_stands_still_fails_before_the_store_is_full() {
    simulate(1, async |_| {
        let (_cluster, node) = at_the_limit().await;
        let capture = node.group.capture();
        turn_over(&node, 20).await;
        let error = capture.segment(id(1), vec![0..1, 1..2]).await.unwrap_err().to_string();
        assert!(error.contains("queue segment 1 has made room for new messages"), "{error}");
        assert!(!node.is_damaged());
    });
}

#[test]
fn k14_a_slow_member_fills_no_store_and_catches_up_from_a_newer_snapshot() {
    simulate(1, async |_| {
        let (cluster, leader) = at_the_limit().await;
        cluster.pace.set(Duration::from_secs(4));
        let member = cluster.start(2).await;
        leader.group.add_learner(NodeId(2)).await.unwrap();
        within(10, || (member.group.arriving().total > 0).then_some(())).await;
        turn_over(&leader, 20).await;
        cluster.pace.set(Duration::ZERO);
        member.until_counts(60, 60, 20).await;
    });
}
