//! Long queues of sessions under the disk budget of cluster version 4.

use super::replicas::{Replicas, numbered};
use super::*;

const MIB: u64 = 1 << 20;

#[test]
fn at_the_budget_the_largest_queue_gives_way() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueueBudget(16 * MIB));
    replicas.leave_subscribed("forgotten", "f");
    replicas.leave_subscribed("other", "o");
    assert_eq!(replicas.publish("f", 0..5_000) + replicas.publish("o", 0..500), 0);
    assert!((10 * MIB..=16 * MIB).contains(&(replicas.leader.stored_bytes() as u64)));
    replicas.say(NODE_A, Command::SetQueueBudget(12 * MIB));
    assert!(replicas.leader.stored_bytes() as u64 <= 12 * MIB);
    assert_eq!(replicas.drain("other"), Vec::from_iter(0..500));
    let dropped = replicas.leader.totals().dropped_queue_full as usize;
    assert_eq!(replicas.drain("forgotten"), Vec::from_iter(dropped..5_000));
}

#[test]
fn making_room_drops_little_more_than_it_frees() {
    for (sessions, weights) in [(2, [4, 1]), (2, [1, 1]), (20, [1, 1])] {
        let mut replicas = Replicas::new();
        replicas.say(NODE_A, Command::SetQueueBudget(24 * MIB));
        let topics: Vec<String> =
            (0..sessions).flat_map(|session| vec![session.to_string(); weights[session % 2]]).collect();
        topics.iter().for_each(|topic| replicas.leave_subscribed(topic, topic));
        let mut lowest = usize::MAX;
        for round in 0..40 {
            replicas.publish_with(round * 200..(round + 1) * 200, |number| {
                numbered(&topics[number % topics.len()], number)
            });
            let totals = replicas.leader.totals();
            lowest = if totals.dropped_queue_full > 0 { lowest.min(totals.queued_bytes) } else { lowest };
        }
        assert!((18 << 20..26 << 20).contains(&lowest), "{sessions} sessions, {weights:?}: {lowest} bytes were left");
    }
}

#[test]
fn a_broadcast_to_queues_of_one_user_that_may_not_drop_counts_once() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow: Overflow::Refuse, ..QueuePolicy::unlimited() }));
    replicas.say(NODE_A, Command::SetQueueBudget(8 * MIB));
    for device in (0..50).map(|device| format!("device {device}")) {
        let owner = Some(Owner::of(Some(&"fleet".into())));
        replicas.leave_subscribed(&device, "t");
        replicas.say(NODE_A, Command::Open(Open { owner, session_expiry_seconds: u32::MAX, ..durable(&device, 1) }));
    }
    assert_eq!((replicas.publish("t", 0..200), replicas.leader.totals().dropped_queue_full), (0, 0));
}

#[test]
fn a_queue_that_may_not_drop_gets_most_of_the_budget_and_leaves_room_for_others() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueues(QueuePolicy { overflow: Overflow::Refuse, ..QueuePolicy::unlimited() }));
    replicas.say(NODE_A, Command::SetQueueBudget(16 * MIB));
    replicas.leave_subscribed("large", "l");
    replicas.leave_subscribed("small", "s");
    let stored = 5_000 - replicas.publish("l", 0..5_000);
    assert!((3_400..3_700).contains(&stored), "{stored}");
    replicas.say(NODE_A, Command::SetQueueBudget(8 * MIB));
    assert_eq!(replicas.publish("s", 0..10), 0);
    assert_eq!(replicas.queued("large"), stored);
}

#[test]
fn a_client_that_returns_to_a_small_disk_gets_a_small_head() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueueBudget(16 * MIB));
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..2_700);
    let epoch = replicas.connect("c");
    let resident_bytes = (replicas.leader.stored_bytes() - replicas.leader.sealed_bytes()) as u64;
    assert!(resident_bytes < 3 * MIB, "{resident_bytes}");
    replicas.say(NODE_A, close("c", epoch, CloseCause::Normal));
    assert_eq!(replicas.drain("c"), Vec::from_iter(0..2_700));
}

#[test]
fn publishers_wait_for_a_connected_reader_only_when_the_disk_is_short() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueueBudget(16 * MIB));
    replicas.leave_subscribed("c", "t");
    replicas.connect("c");
    replicas.publish("t", 0..2_700);
    assert_eq!(replicas.leader.long_queue("c"), None);
    replicas.publish("t", 0..600);
    assert!(replicas.leader.long_queue("c").is_some());
}

#[test]
fn expired_runs_leave_a_filling_shard_while_their_client_is_away() {
    let mut replicas = Replicas::new();
    replicas.say(NODE_A, Command::SetQueueBudget(16 * MIB));
    replicas.leave_subscribed("c", "t");
    replicas.publish_with(0..1_500, |number| {
        Message::new(MessageFields { expires_at_ms: Some(5), ..numbered("t", number).into_fields() })
    });
    assert_eq!(replicas.queued("c"), 1_500);
    replicas.now_ms = 60_000;
    replicas.say(NODE_A, Command::Tick);
    assert_eq!((replicas.queued("c"), replicas.leader.stored_bytes()), (0, 0));
}
