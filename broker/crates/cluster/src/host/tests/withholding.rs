//! The leader of a shard and suspended subscriptions (K21).

use std::time::Duration;

use mqtt_shard::{dropped_withheld_messages, missed_messages, sessions_with_suspensions};
use tokio::time::sleep;

use super::world::{GRACE, World, node, simulate};

/// A client that subscribes to `a` and `b`.
async fn reader(world: &World) -> u32 {
    let client = world.open("c", node(1)).await;
    for filter in ["a", "b"] {
        world.subscribe(client, filter).await;
    }
    client
}

async fn until_received(world: &World, client: u32, count: usize) -> Vec<String> {
    world.within(30, || Some(world.received(client)).filter(|received| received.len() >= count)).await
}

#[test]
fn k21_a_client_gets_each_message_once_and_in_order_while_its_right_comes_and_goes() {
    for seed in 0..3 {
        simulate(seed, async |world: &World| {
            let client = reader(world).await;
            world.publish(node(2), "a", "0");
            until_received(world, client, 1).await;
            for number in 1..120_u64 {
                world.publish(node(2), "a", &number.to_string());
                match number % 20 {
                    3 | 11 => world.deny(client, &["a"]),
                    4 | 19 => world.deny(client, &[]),
                    15 => world.move_leader().await,
                    _ => {}
                }
                sleep(Duration::from_millis(seed * 2 + 1)).await;
            }
            assert_eq!(
                until_received(world, client, 120).await,
                Vec::from_iter((0..120).map(|number| number.to_string()))
            );
            assert_eq!(world.read(sessions_with_suspensions), Some(0));
        });
    }
}

#[test]
fn k21_a_connection_is_asked_whether_the_right_has_returned_meanwhile() {
    simulate(1, async |world: &World| {
        let client = reader(world).await;
        world.deny(client, &["a"]);
        world.publish(node(2), "a", "withheld");
        world.all_are_stored().await;
        world.close(client);
        sleep(2 * GRACE).await;
        let client = world.open("c", node(3)).await;
        assert_eq!(until_received(world, client, 1).await, ["withheld"]);
    });
}

#[test]
fn k21_a_readable_message_passes_a_long_queue_of_withheld_ones() {
    // More than the head of a queue takes, and enough for queue segments.
    const WITHHELD: u64 = 3_000;
    simulate(1, async |world: &World| {
        let client = reader(world).await;
        world.close(client);
        for _ in 0..WITHHELD / 100 {
            (0..100).for_each(|_| world.publish(node(2), "a", &"x".repeat(2_000)));
            world.all_are_stored().await;
        }
        assert!(world.read(|shard| !mqtt_model::state_machine::StateMachine::segments(shard).is_empty()).unwrap());
        for (topic, payload) in [("b", "readable"), ("a", "last")] {
            world.publish(node(2), topic, payload);
        }
        world.all_are_stored().await;
        let client = world.open("c", node(3)).await;
        world.deny(client, &["a"]);
        world.within(30, || world.received(client).contains(&"readable".to_owned()).then_some(())).await;
        assert!(world.received(client).len() < WITHHELD as usize);
        sleep(2 * GRACE).await;
        world.deny(client, &[]);
        assert_eq!(until_received(world, client, WITHHELD as usize + 2).await.last().unwrap(), "last");
        assert_eq!(world.read(dropped_withheld_messages), Some(0));
    });
}

#[test]
fn k21_after_the_grace_period_a_denied_subscription_collects_no_more_but_stays() {
    simulate(1, async |world: &World| {
        let client = reader(world).await;
        world.deny(client, &["a"]);
        sleep(GRACE - Duration::from_secs(1)).await;
        world.publish(node(2), "a", "kept");
        sleep(Duration::from_secs(3)).await;
        world.publish(node(2), "a", "missed");
        world.within(3, || world.read(missed_messages).filter(|missed| *missed == 1)).await;
        world.deny(client, &[]);
        assert_eq!(until_received(world, client, 1).await, ["kept"]);
        world.publish(node(2), "a", "new");
        assert_eq!((until_received(world, client, 2).await[1].as_str(), world.is_evicted(client)), ("new", false));
    });
}
