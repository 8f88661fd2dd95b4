//! The queues of sessions under the space rule.

use mqtt_model::cluster_version::ClusterVersion;

use super::replicas::{Replicas, numbered};
use super::*;
use crate::space::{Limits, SessionSizes, SpaceCommand};

const MIB: u64 = 1 << 20;

fn roomy() -> Limits {
    Limits {
        store_bytes: 1024 * MIB,
        is_filling: true,
        share_bytes: None,
        protected_bytes_max: 768 * MIB,
        droppable_bytes_max: None,
        full_queues: Default::default(),
    }
}

fn limit(replicas: &mut Replicas, limits: Limits) {
    replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
    replicas.say(NODE_A, Command::Space(SpaceCommand::SetLimits(limits.into())));
}

fn replicas() -> Replicas {
    let mut replicas = Replicas::new();
    limit(&mut replicas, roomy());
    replicas
}

fn compact(replicas: &mut Replicas) {
    for _ in 0..20 {
        replicas.say(NODE_A, Command::Space(SpaceCommand::Compact));
    }
    assert_eq!(replicas.leader.garbage_bytes(), 0);
    replicas.restart();
}

#[test]
fn k14_readers_of_a_broadcast_share_one_copy_and_add_no_live_bytes() {
    let (mut replicas, clients) = (replicas(), Vec::from_iter((0..20).map(|client| format!("c{client}"))));
    clients.iter().for_each(|client| replicas.leave_subscribed(client, "t"));
    replicas.publish("t", 0..500);
    let live_bytes = replicas.leader.live_bytes();
    assert!((2_000_000..2_200_000).contains(&live_bytes) && replicas.leader.segment_bytes() > MIB, "{live_bytes}");
    for client in &clients {
        let epoch = replicas.connect(client);
        assert!(replicas.leader.live_bytes() <= live_bytes);
        replicas.say(NODE_A, close(client, epoch, CloseCause::Normal));
    }
    assert!(replicas.restart() < 2_200_000);
    clients.iter().for_each(|client| assert_eq!(replicas.drain(client), Vec::from_iter(0..500)));
    assert_eq!(
        (replicas.leader.usage(0).session_live_bytes, replicas.leader.queues.totals().interned().bytes()),
        (0, 0)
    );
}

#[test]
fn k14_forgotten_sessions_keep_only_their_own_messages_also_in_segments_of_version_4() {
    for mut replicas in [Replicas::new(), replicas()] {
        (0..20).for_each(|client| replicas.leave_subscribed(&format!("c{client}"), &format!("t{client}")));
        replicas.publish_with(0..2_000, |number| numbered(&format!("t{}", number % 20), number));
        limit(&mut replicas, roomy());
        for forgotten in [3, 1, 0] {
            for client in
                (forgotten..20).filter(|client| replicas.queued(&format!("c{client}")) > 0).collect::<Vec<_>>()
            {
                assert_eq!(replicas.drain(&format!("c{client}")), Vec::from_iter((client..2_000).step_by(20)));
            }
            compact(&mut replicas);
            assert!(replicas.leader.segment_bytes() <= forgotten as u64 * 410_000);
        }
    }
}

#[test]
fn k14_a_broadcast_between_private_messages_outlives_their_compaction() {
    let mut replicas = replicas();
    for client in ["a", "b", "c"] {
        replicas.leave_subscribed(client, "all");
        replicas.leave_subscribed(client, client);
    }
    replicas.publish_with(0..1_200, |number| numbered(["all", "a", "b", "c"][number % 4], number));
    replicas.drain("a");
    replicas.drain("b");
    compact(&mut replicas);
    assert!((MIB..600 * 4_100).contains(&replicas.leader.segment_bytes()));
    assert_eq!(replicas.drain("c"), Vec::from_iter((0..1_200).filter(|number| matches!(number % 4, 0 | 3))));
}

#[test]
fn k14_expired_messages_leave_from_among_and_behind_others() {
    expire_among_others(replicas());
}

#[test]
fn k14_they_do_so_too_when_each_queue_has_its_own_sweep() {
    let mut replicas = replicas();
    replicas.upgrade();
    expire_among_others(replicas);
}

fn expire_among_others(mut replicas: Replicas) {
    let stays = |number: &usize| number.is_multiple_of(10) && *number < 700;
    replicas.leave_subscribed("c", "t");
    replicas.publish_with(0..1_200, |number| {
        let mut message = numbered("t", number);
        message.fields_mut().expires_at_ms = (!stays(&number)).then_some(5_000);
        message
    });
    replicas.now_ms = 5_000;
    assert!(replicas.leader.usage(replicas.now_ms).has_expired);
    replicas.say(NODE_A, Command::Tick);
    assert_eq!((replicas.queued("c"), replicas.leader.totals().dropped_queue_expired), (70, 1_130));
    compact(&mut replicas);
    assert!(replicas.leader.segment_bytes() < 70 * 4_200);
    for _ in 0..3 {
        replicas.say(NODE_A, Command::DropQueued { client_id: "c".into(), removal: crate::Removal::First(None) });
    }
    replicas.publish("t", 1_200..1_201);
    replicas.restart();
    assert_eq!(replicas.drain("c"), Vec::from_iter((30..1_200).filter(stays).chain([1_200])));
}

#[test]
fn k14_an_order_shrinks_only_queues_above_its_level_and_only_once() {
    let mut replicas = replicas();
    replicas.leave_subscribed("forgotten", "f");
    replicas.leave_subscribed("other", "o");
    assert_eq!(replicas.publish("f", 0..1_500) + replicas.publish("o", 0..500), 0);
    for (live_bytes, kept) in [(6 * MIB, 990..1_070), (6 * MIB, 990..1_070), (0, 700..775)] {
        replicas.say(NODE_A, Command::Space(SpaceCommand::ShrinkSessions { level_bytes: 3 * MIB, live_bytes }));
        assert!(kept.contains(&replicas.queued("forgotten")), "{}", replicas.queued("forgotten"));
    }
    let dropped = replicas.leader.totals().dropped_queue_full as usize;
    assert_eq!(replicas.drain("forgotten"), Vec::from_iter(dropped..1_500));
    assert_eq!(replicas.drain("other"), Vec::from_iter(0..500));
}

#[test]
fn k14_a_short_queue_loses_no_whole_run() {
    let mut replicas = replicas();
    (0..10).for_each(|client| replicas.leave_subscribed(&format!("c{client}"), &format!("t{client}")));
    replicas.publish_with(0..600, |number| numbered(&format!("t{}", number % 10), number / 10));
    replicas.say(NODE_A, Command::Space(SpaceCommand::ShrinkSessions { level_bytes: 50 * 4_100, live_bytes: 0 }));
    assert!(replicas.reads > 0 && replicas.leader.live_bytes() < 500 * 4_100);
    (0..10).for_each(|client| assert_eq!(replicas.drain(&format!("c{client}")), Vec::from_iter(10..60)));
}

#[test]
fn k14_no_message_is_acknowledged_that_a_queue_below_its_share_lacks() {
    let mut replicas = replicas();
    replicas.leave_subscribed("long", "t");
    replicas.publish("t", 0..300);
    replicas.leave_subscribed("a short one", "#");
    limit(&mut replicas, Limits { share_bytes: Some(2 * MIB), droppable_bytes_max: Some(MIB), ..roomy() });
    assert_eq!((replicas.publish("t", 300..310), replicas.publish("u", 0..10)), (10, 0));
    assert_eq!(replicas.drain("long"), Vec::from_iter(0..300));
}

#[test]
fn k14_without_any_room_only_a_connected_client_gets_a_message() {
    let mut replicas = replicas();
    replicas.leave_subscribed("absent", "a");
    replicas.leave_subscribed("connected", "c");
    replicas.connect("connected");
    limit(&mut replicas, Limits { share_bytes: Some(MIB), droppable_bytes_max: Some(0), ..roomy() });
    assert_eq!((replicas.publish("a", 0..1), replicas.publish("c", 0..1)), (1, 0));
}

#[test]
fn k14_a_broadcast_is_sealed_once_behind_private_messages_and_for_tails_of_any_size() {
    // The first fills a segment by itself. With the second, one tail is more than four times as long as the others.
    for (broadcast_bytes, busy_messages) in [(5 << 20, 0), (200_000, 250)] {
        let (mut replicas, clients) = (replicas(), Vec::from_iter((0..8).map(|client| format!("c{client}"))));
        for client in &clients {
            replicas.leave_subscribed(client, "all");
            replicas.leave_subscribed(client, client);
            replicas.publish(client, 0..6);
        }
        replicas.publish("c0", 6..6 + busy_messages);
        let before = replicas.leader.live_bytes();
        replicas.publish_with(0..1, |_| message("all", &("6".to_owned() + &" ".repeat(broadcast_bytes))));
        assert!(replicas.leader.segment_bytes() > MIB);
        assert_eq!((replicas.leader.live_bytes() - before) / broadcast_bytes as u64, 1);
        replicas.restart();
        assert_eq!(replicas.drain("c7"), Vec::from_iter(0..7));
    }
}

#[test]
fn k14_the_probe_is_no_new_data() {
    let mut replicas = replicas();
    for (topic, publishes) in [("$SYS/broker/probe/1/0", 0), ("t", 1)] {
        replicas.say(NODE_A, Command::Retain { message: message(topic, "1"), publisher_epoch: 0 });
        assert_eq!(replicas.leader.usage(0).publishes, publishes);
    }
}

#[test]
fn k14_no_queue_is_measured_twice_when_new_sessions_restart_the_walk() {
    let (mut replicas, mut sizes) = (replicas(), SessionSizes::default());
    replicas.leave_subscribed("c", "t");
    replicas.publish("t", 0..1);
    let open = |replicas: &mut Replicas, slots: std::ops::Range<u32>| {
        replicas.say_all(NODE_A, slots.map(|slot| Command::Open(durable(&slot.to_string(), slot))).collect());
    };
    open(&mut replicas, 10..300);
    let (_, place) = replicas.leader.sessions.some(Default::default());
    replicas.leader.measure_sessions(Default::default(), &mut sizes, |_| {});
    open(&mut replicas, 300..600);
    assert!(replicas.leader.measure_sessions(place.unwrap(), &mut sizes, |_| {}).is_none());
    assert_eq!(sizes.protected.count(), 1);
}
