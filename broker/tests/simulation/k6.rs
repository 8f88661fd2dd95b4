//! K6: who has subscribed is sent what is acknowledged, though the way there is cut.

use std::time::Duration;

use mqtt_model::message::QoS;
use tokio::time::{sleep, timeout};

use crate::brokers::{Brokers, HOSTS};
use crate::client::{Event, connect};
use crate::fault::{Fault, inflict};
use crate::load::{Load, Shape};
use crate::seeds::seeds;
use crate::world::simulate;
use crate::{SETTLE_TIMEOUT, assert_kept, identity, spoilt};

/// Most subscribers have no queue that a message could wait in.
const SHAPE: Shape = Shape { publishers: 3, persistent: 1, passing: 6, contended: 0, pace: Duration::from_millis(20) };
/// So many times two brokers do not reach each other.
const PARTINGS: u32 = 6;

pub(crate) fn messages_for_brokers_out_of_reach(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let (ledger, _) = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let load = Load::start(HOSTS.map(|host| brokers.dial(host)).to_vec(), SHAPE, seed);
        load.until_subscribed(SHAPE.persistent + SHAPE.passing, SETTLE_TIMEOUT).await.expect("subscribers");
        for _ in 0..PARTINGS {
            inflict(&world, &brokers, Fault::Part).await;
            brokers.until_whole().await;
        }
        load.finish(SETTLE_TIMEOUT).await.expect("every message is acknowledged in the end")
    });
    assert_kept(&ledger);
}

#[test]
#[ignore = "e2e/test simulation"]
fn k6_messages_for_subscribers_that_cannot_be_reached_are_not_acknowledged() {
    seeds(2).for_each(messages_for_brokers_out_of_reach);
}

/// Sessions that subscribe, one after the other: their shards have different leaders.
const SUBSCRIBERS: u16 = 8;
/// Too short for an election.
const BRIEFLY: Duration = Duration::from_millis(300);

/// A client subscribes while two other brokers do not reach each other. Right after its SUBACK, one of the two gets a message for it.
pub(crate) fn messages_right_after_a_suback(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        for number in 1..=SUBSCRIBERS {
            brokers.until_whole().await;
            let topic = format!("topic {number}");
            let (subscriber, publisher) =
                (identity(&format!("subscriber {number}"), true), identity("publisher", false));
            let (mut asks, mut hears, _) = connect(&brokers.dial(HOSTS[0]), &subscriber).await.expect("a subscriber");
            let (mut gives, mut answers, _) = connect(&brokers.dial(HOSTS[2]), &publisher).await.expect("a publisher");
            world.part(HOSTS[1], HOSTS[2], true);
            let healing = async {
                sleep(BRIEFLY).await;
                world.part(HOSTS[1], HOSTS[2], false);
            };
            let is_promised = async {
                asks.subscribe(1, QoS::AtLeastOnce, &[&topic]).await.expect("asked");
                if !matches!(hears.next().await, Ok(Event::SubAck { codes }) if codes == [1]) {
                    return false;
                }
                gives.publish(QoS::AtLeastOnce, false, 1, &topic, b"first").await.expect("published");
                matches!(answers.next().await, Ok(Event::PubAck { reason, .. }) if !reason.is_error())
            };
            let (is_promised, ()) = tokio::join!(is_promised, healing);
            assert!(is_promised, "a short cut refuses nothing");
            let delivered = timeout(SETTLE_TIMEOUT, hears.next()).await;
            assert!(matches!(delivered, Ok(Ok(Event::Publish { .. }))), "{topic}: {delivered:?}");
        }
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn k6_a_suback_waits_until_every_broker_knows_the_filter() {
    seeds(2).for_each(messages_right_after_a_suback);
}
