//! The shard hosts of three nodes with a real Raft group on disks in memory, over links that fail and recover, in one
//! thread on paused time.

mod carried;
mod golden;
mod waiting;
mod withholding;
mod world;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_shard::bus::LeaseEnd;
use mqtt_shard::limits::{MEMBER_LEASES_ITEMS_MAX, MEMBER_REDISTRIBUTED_ITEMS_MAX};
use mqtt_shard::{Outcome, Refusal};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use self::world::{SHARED, World, node, simulate, simulate_with};

#[test]
fn a_client_that_stays_connected_gets_each_message_once_over_changes_of_leader() {
    simulate(1, async |world: &World| {
        let client = world.open("c", node(1)).await;
        world.subscribe(client, "t").await;
        for number in 0..90_u32 {
            world.publish(node(2), "t", &number.to_string());
            if number % 30 == 10 {
                world.move_leader().await;
            }
            tokio::time::sleep(Duration::from_millis(3)).await;
        }
        world.all_are_stored().await;
        let expected: Vec<String> = (0..90_u32).map(|number| number.to_string()).collect();
        world.within(10, || (world.received(client).len() >= 90).then_some(())).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(world.received(client), expected);
        assert!(world.leaders() >= 4, "leadership moved");
    });
}

#[test]
fn a_publish_waits_for_the_commit_delay_and_without_one_for_nothing() {
    for (delay_ms, expected_ms) in [(None, 0..15), (Some(30), 30..45)] {
        simulate_with(1, delay_ms.map(Duration::from_millis), async |world: &World| {
            let client = world.open("c", node(1)).await;
            world.subscribe(client, "t").await;
            let begun = tokio::time::Instant::now();
            world.publish(node(2), "t", "message");
            world.all_are_stored().await;
            assert!(expected_ms.contains(&begun.elapsed().as_millis()), "{delay_ms:?}: {:?}", begun.elapsed());
        });
    }
}

#[test]
fn a_command_takes_effect_once_whatever_links_are_lost() {
    for seed in 0..6 {
        simulate(seed, async |world: &World| {
            let mut random = SmallRng::seed_from_u64(seed);
            let client = world.open("c", node(1)).await;
            world.subscribe(client, "t").await;
            let mut numbers: BTreeMap<u64, u32> = BTreeMap::new();
            for _ in 0..300 {
                let from = random.random_range(1..=3_u64);
                let number = numbers.entry(from).or_default();
                world.publish(node(from), "t", &format!("{from}:{number:04}"));
                *number += 1;
                let (one, other) = (random.random_range(1..=3_u64), random.random_range(1..=3_u64));
                if one != other && random.random_bool(0.15) {
                    world.cut(node(one), node(other));
                } else if one != other {
                    world.heal(node(one), node(other));
                }
                tokio::time::sleep(Duration::from_millis(random.random_range(0..40))).await;
            }
            world.heal_all();
            world.all_are_stored().await;
            world.within(30, || (world.received(client).len() >= 300).then_some(())).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            let received = world.received(client);
            assert_eq!(received.len(), 300, "seed {seed}");
            for (from, count) in numbers {
                let of_node = received.iter().filter(|payload| payload.starts_with(&format!("{from}:"))).cloned();
                let expected = (0..count).map(|number| format!("{from}:{number:04}"));
                assert!(of_node.eq(expected), "seed {seed}: in the order of node {from}");
            }
        });
    }
}

#[test]
fn a_newer_connection_is_let_in_when_the_older_has_heard_that_it_was_taken_over() {
    simulate(3, async |world: &World| {
        let leader = world.leader().await;
        let (cut_off, other) = world.others(leader);
        let older = world.open("c", cut_off).await;
        world.cut(cut_off, leader);
        let newer = world.connect("c", other);
        world.within(3, || world.opened(newer)).await;
        let refused = Some(Outcome::Refused(Refusal::Unavailable));
        assert_eq!(world.opened(newer), refused, "two would hold the client id, and nobody waits for longer");
        assert!(!world.is_evicted(older), "nobody could tell it");
        world.heal(cut_off, leader);
        let again = world.connect("c", other);
        world.within(5, || world.opened(again)).await;
        assert!(matches!(world.opened(again), Some(Outcome::Opened { .. })));
        assert!(world.is_evicted(older));
    });
}

#[test]
fn k5_what_follows_a_refused_message_is_refused_until_its_publisher_can_know() {
    simulate(6, async |world: &World| {
        let leader = world.leader().await;
        let (cut_off, other) = world.others(leader);
        let reader = world.open("c", other).await;
        world.subscribe(reader, "t").await;
        let publisher = world.open("p", cut_off).await;
        let packet_ids = Cell::new(0);
        let refused = Outcome::Refused(Refusal::Unavailable);
        for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            let publish = |topic, payload| {
                packet_ids.set(packet_ids.get() + 1);
                match qos {
                    QoS::ExactlyOnce => world.publish_once(publisher, packet_ids.get(), topic, payload),
                    _ => world.publish(cut_off, topic, payload),
                }
            };
            world.slow_down_workers();
            world.cut(cut_off, leader);
            world.cut(cut_off, other);
            publish("t", "first");
            assert_eq!(world.last_answer().await, refused);
            world.heal_all();
            // Until then the shard counts as unserved.
            tokio::time::sleep(Duration::from_secs(2)).await;
            publish("t", "second");
            assert_eq!(world.last_answer().await, refused, "it would overtake the first, which is sent again");
            publish("u", "elsewhere");
            assert!(matches!(world.last_answer().await, Outcome::Stored(_)), "order is a matter of one topic");
            world.hear_refusals();
            publish("t", "third");
            assert!(matches!(world.last_answer().await, Outcome::Stored(_)));
        }
        world.within(5, || (world.received(reader).len() == 2).then_some(())).await;
        assert_eq!(world.received(reader), ["third", "third"]);
    });
}

#[test]
fn a_new_leader_lets_the_newer_connection_in_if_the_old_one_could_not() {
    simulate(4, async |world: &World| {
        let leader = world.leader().await;
        let (cut_off, other) = world.others(leader);
        let older = world.open("c", cut_off).await;
        world.cut(cut_off, leader);
        let newer = world.connect("c", other);
        // Enough for a commit. The CONNECT needs the rest of its timeout for the election.
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(world.opened(newer), None);
        // From now on the old leader reaches no other node.
        world.cut(other, leader);
        let outcome = world.within(10, || world.opened(newer)).await;
        assert!(matches!(outcome, Outcome::Opened { .. }), "{outcome:?}");
        assert!(world.is_evicted(older));
        assert!(!world.is_evicted(newer));
    });
}

#[test]
fn a_session_resumes_where_its_client_connects_next() {
    simulate(5, async |world: &World| {
        let first = world.open("c", node(1)).await;
        world.subscribe(first, "t").await;
        world.stop_acknowledging(first);
        for number in 0..5_u32 {
            world.publish(node(3), "t", &number.to_string());
        }
        world.all_are_stored().await;
        world.within(5, || (world.received(first).len() == 5).then_some(())).await;
        world.close(first);
        world.move_leader().await;
        let second = world.open("c", node(2)).await;
        assert!(matches!(world.opened(second), Some(Outcome::Opened { session_present: true, .. })));
        world.within(5, || (world.received(second).len() == 5).then_some(())).await;
        assert_eq!(world.received(second), ["0", "1", "2", "3", "4"]);
        assert!(world.all_marked_dup(second), "they were sent before");
    });
}

/// May interrupt a link for a moment, and may move the leadership.
async fn disturb(world: &World, random: &mut SmallRng) {
    let (one, other) = (random.random_range(1..=3_u64), random.random_range(1..=3_u64));
    if one != other && random.random_bool(0.3) {
        world.cut(node(one), node(other));
    }
    tokio::time::sleep(Duration::from_millis(random.random_range(0..20))).await;
    world.heal_all();
    if random.random_bool(0.1) {
        world.move_leader().await;
    }
}

#[test]
fn a_message_of_qos_2_is_everywhere_once_over_lost_links_changes_of_leader_and_repetitions() {
    for seed in 0..6 {
        simulate(seed, async |world: &World| {
            let mut random = SmallRng::seed_from_u64(seed);
            let reader = world.open("c", node(1)).await;
            world.subscribe(reader, "t").await;
            let mut publisher = world.open("p", node(2)).await;
            for number in 1..=100_u16 {
                world.publish_once(publisher, number, "t", &number.to_string());
                disturb(world, &mut random).await;
                if random.random_bool(0.1) {
                    // Reconnects on another node, and repeats what was not answered.
                    world.close(publisher);
                    publisher = world.open("p", node(random.random_range(1..=3))).await;
                    for again in number.saturating_sub(3).max(1)..=number {
                        world.publish_once(publisher, again, "t", &again.to_string());
                    }
                }
            }
            world.within(30, || (world.received(reader).len() >= 100).then_some(())).await;
            for at in [1, 2, 3].map(node) {
                world.within(30, || (world.forwarded(at).len() >= 100).then_some(())).await;
            }
            world.within(30, || world.all_are_answered().then_some(())).await;
            tokio::time::sleep(Duration::from_secs(3)).await;
            let expected: Vec<String> = (1..=100_u16).map(|number| number.to_string()).collect();
            assert_eq!(world.received(reader), expected, "seed {seed}");
            for at in [1, 2, 3].map(node) {
                assert_eq!(world.forwarded(at), expected, "seed {seed}: node {at}");
            }
        });
    }
}

/// Moves the leadership away from node 2, which will be stopped.
async fn lead_elsewhere(world: &World) {
    while world.leader().await == node(2) {
        world.move_leader().await;
    }
}

#[test]
fn k1_a_leased_message_arrives_once_and_falls_back_if_its_node_goes() {
    for seed in 0..4 {
        simulate(seed, async |world: &World| {
            let mut random = SmallRng::seed_from_u64(seed);
            let fallback = world.open("c", node(1)).await;
            world.subscribe(fallback, SHARED).await;
            for number in 1..=100_u32 {
                world.publish_leased(node(3), &number.to_string(), node(2), "c");
                disturb(world, &mut random).await;
            }
            world.all_are_stored().await;
            let expected: Vec<String> = (1..=100_u32).map(|number| number.to_string()).collect();
            world.within(30, || (world.leased(node(2)).len() >= 100).then_some(())).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(world.leased(node(2)), expected, "seed {seed}");
            let (done, left): (Vec<_>, Vec<_>) = expected.into_iter().partition(|_| random.random_bool(0.5));
            for payload in &done {
                world.end_lease(node(2), payload, |_| LeaseEnd::Done);
                if random.random_bool(0.05) {
                    world.move_leader().await;
                }
            }
            lead_elsewhere(world).await;
            // Node 2 sends this after what it said about its leases.
            world.publish_shared(node(2), "last", "c");
            world.all_are_stored().await;
            world.end_incarnation(node(2));
            world.within(30, || (world.received(fallback).len() > left.len()).then_some(())).await;
            tokio::time::sleep(Duration::from_secs(2)).await;
            assert_eq!(world.received(fallback)[0], "last");
            assert_eq!(world.received(fallback)[1..], left, "seed {seed}");
        });
    }
}

#[test]
fn a_returned_message_falls_back_and_a_begun_one_stays_with_its_member_once_that_is_stored() {
    simulate(7, async |world: &World| {
        let fallback = world.open("c", node(1)).await;
        world.subscribe(fallback, SHARED).await;
        for payload in ["returned", "unwanted", "begun"] {
            world.publish_leased(node(3), payload, node(2), "c");
        }
        world.within(5, || (world.leased(node(2)).len() == 3).then_some(())).await;
        world.end_lease(node(2), "unwanted", |_| LeaseEnd::Unwanted);
        world.end_lease(node(2), "returned", |_| LeaseEnd::Returned);
        world.within(5, || (world.received(fallback).len() == 2).then_some(())).await;
        assert_eq!(world.received(fallback), ["returned", "unwanted"], "the latter not at once");
        let leader = world.leader().await;
        let (one, other) = world.others(leader);
        world.cut(leader, one);
        world.cut(leader, other);
        world.end_lease(node(2), "begun", LeaseEnd::Begun);
        tokio::time::sleep(Duration::from_millis(5)).await;
        assert!(world.forwarded(node(2)).is_empty(), "nobody has stored it");
        world.heal_all();
        world.within(10, || (world.forwarded(node(2)) == ["begun"]).then_some(())).await;
        lead_elsewhere(world).await;
        world.end_incarnation(node(2));
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(world.received(fallback).len(), 2);
    });
}

#[test]
fn an_unassigned_message_is_leased_to_the_chosen_member_and_falls_back_when_its_leases_are_full() {
    simulate(8, async |world: &World| {
        let fallback = world.open("c", node(1)).await;
        world.subscribe(fallback, SHARED).await;
        world.choose(node(2), "c");
        world.publish_shared(node(3), "unassigned", "nobody");
        world.within(5, || (world.leased(node(2)) == ["unassigned"]).then_some(())).await;
        let mut leased = 1;
        for (max, more) in
            [(MEMBER_REDISTRIBUTED_ITEMS_MAX, "unassigned again"), (MEMBER_LEASES_ITEMS_MAX, "leased again")]
        {
            while leased < max {
                world.publish_leased(node(3), &leased.to_string(), node(2), "c");
                leased += 1;
            }
            world.within(5, || (world.leased(node(2)).len() == max).then_some(())).await;
            if more.starts_with("unassigned") {
                world.publish_shared(node(3), more, "nobody");
            } else {
                world.publish_leased(node(3), more, node(2), "c");
            }
            world.within(5, || world.received(fallback).contains(&more.to_owned()).then_some(())).await;
        }
        world.all_are_stored().await;
    });
}

#[test]
fn k13_retained_messages_wait_while_the_way_to_their_reader_is_crowded() {
    simulate(9, async |world: &World| {
        let (crowded, other) = world.others(world.leader().await);
        world.crowd(Some(crowded));
        world.read_retained(crowded);
        world.read_retained(other);
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        assert_eq!(world.pages(), 1);
        world.crowd(None);
        world.within(1, || (world.pages() == 2).then_some(())).await;
    });
}
