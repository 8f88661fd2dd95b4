//! Publishers that wait for room. A queue with a limit of its own stands for the full store.

use std::time::Duration;

use mqtt_model::identity::NodeId;
use mqtt_shard::bus::Patience;
use mqtt_shard::{Outcome, Refusal};
use tokio::time::sleep;

use super::world::{World, simulate};
use crate::host::TICK;

/// Leaves the session `full` with room for three messages. Returns a reader of the same topics, and a node that does not lead.
async fn beside_absent_session(world: &World, patience: Patience) -> (u32, NodeId) {
    world.limit_queues(3).await;
    world.set_patience(patience);
    let (at, other) = world.others(world.leader().await);
    let (full, reader) = (world.open("full", other).await, world.open("reader", other).await);
    world.subscribe(full, "#").await;
    world.subscribe(reader, "#").await;
    world.close(full);
    (reader, at)
}

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|number| number.to_string()).collect()
}

#[test]
fn k14_held_messages_arrive_once_and_in_order_over_changes_of_leader() {
    for (seed, is_exactly_once) in (0..6).zip([false, true].into_iter().cycle()) {
        simulate(seed, async |world: &World| {
            let (reader, at) = beside_absent_session(world, Patience::Always).await;
            let publisher = world.open("publisher", at).await;
            for (packet_id, payload) in (1..).zip(numbers(40)) {
                match is_exactly_once {
                    true => world.publish_once(publisher, packet_id, "t", &payload),
                    false => world.publish(at, "t", &payload),
                }
                if packet_id == 20 {
                    world.within(10, || (world.held() == 17).then_some(())).await;
                    world.move_leader().await;
                }
            }
            world.within(10, || (world.held() == 37 && world.waiting(at).publishers == 1).then_some(())).await;
            assert_eq!(world.received(reader), numbers(3));

            let full = world.open("full", at).await;
            world.move_leader().await;
            world.within(60, || (world.all_are_answered() && world.received(full).len() >= 40).then_some(())).await;
            world.within(10, || (world.waiting(at) == Default::default()).then_some(())).await;
            assert_eq!([world.received(full), world.received(reader)], [numbers(40), numbers(40)]);
            assert_eq!(world.last_answer().await, Outcome::Done);
        });
    }
}

#[test]
fn k5_held_messages_of_a_persistent_session_keep_their_order_across_qos() {
    simulate(1, async |world: &World| {
        let (reader, at) = beside_absent_session(world, Patience::Always).await;
        let publisher = world.open("publisher", at).await;
        for (number, payload) in (0..).zip(numbers(30)) {
            match number % 5 < 2 {
                true => world.publish_once(publisher, number + 1, "t", &payload),
                false => world.publish_from(publisher, "t", &payload),
            }
            // A worker changes the way only when the earlier messages are stored or held.
            world.within(10, || (world.all_are_answered() || world.held() + 2 == number as usize).then_some(())).await;
        }
        world.limit_queues(100).await;
        world.within(2, || (world.all_are_answered() && world.received(reader).len() >= 30).then_some(())).await;
        assert_eq!(world.received(reader), numbers(30));
    });
}

#[test]
fn k14_a_thousand_held_messages_cost_one_try_in_a_tick_and_continue_within_two() {
    simulate(1, async |world: &World| {
        let (_, at) = beside_absent_session(world, Patience::Always).await;
        numbers(1_003).iter().for_each(|number| world.publish(at, number, number));
        world.within(10, || (world.held() >= 1_000).then_some(())).await;
        sleep(TICK).await;
        let before = world.commands_from(at);
        sleep(10 * TICK).await;
        // Each try is followed by the confirmation of its refusal.
        assert!((18..=22).contains(&(world.commands_from(at) - before)));

        world.limit_queues(2_000).await;
        world.within(1, || world.all_are_answered().then_some(())).await;
    });
}

#[test]
fn k14_a_publisher_of_mqtt_5_is_refused_at_the_limit_of_a_queue_whatever_its_neighbours_do() {
    simulate(1, async |world: &World| {
        let (reader, at) = beside_absent_session(world, Patience::AtStore).await;
        numbers(5).iter().for_each(|number| world.publish(at, "t", number));
        assert_eq!(world.last_answer().await, Outcome::Refused(Refusal::Quota));
        sleep(Duration::from_secs(2)).await;
        assert_eq!((world.held(), world.received(reader)), (0, numbers(3)));
    });
}

#[test]
fn k9_the_held_messages_of_a_connection_end_with_it() {
    simulate(1, async |world: &World| {
        let (reader, at) = beside_absent_session(world, Patience::Always).await;
        numbers(10).iter().for_each(|number| world.publish(at, "t", number));
        world.within(10, || (world.waiting(at).bytes > 0).then_some(())).await;
        world.end_publisher(at);
        world.limit_queues(100).await;
        sleep(4 * TICK).await;
        assert_eq!((world.waiting(at), world.received(reader)), (Default::default(), numbers(3)));
    });
}
