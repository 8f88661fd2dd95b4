//! A node whose clock jumps ends no session: what was acknowledged waits for its client all the same (K1).

use std::time::Duration;

use mqtt_model::message::QoS;
use tokio::time::{sleep, timeout};

use crate::brokers::{self, Brokers};
use crate::client::{self, Event};
use crate::seeds::seeds;
use crate::world::simulate;
use crate::{SETTLE_TIMEOUT, identity, spoilt};

/// More than a session of these clients lasts without a connection.
const JUMP_MS: i64 = 2 * 60 * 60 * 1000;
/// Messages that are published while a clock is wrong.
const MESSAGES: u16 = 10;

/// The clock of one node after the other jumps ahead for a while, when a persistent session has no connection.
pub(crate) fn jumps_of_clocks(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let subscriber = identity("subscriber", true);
        let dial = brokers.dial(brokers::HOSTS[0]);
        let (mut gives, mut hears, _) = client::connect(&dial, &subscriber).await.expect("a subscriber");
        gives.subscribe(1, QoS::AtLeastOnce, &["t"]).await.expect("asked");
        assert!(hears.next().await.expect("a SUBACK").grants());
        gives.disconnect().await.expect("the connection lasts");
        let (mut gives, mut hears, _) =
            client::connect(&dial, &identity("publisher", false)).await.expect("a publisher");
        let mut published = 0;
        for host in brokers::HOSTS {
            world.set_clocks(host, 0, JUMP_MS);
            for _ in 0..MESSAGES {
                published += 1;
                gives.publish(QoS::AtLeastOnce, false, published, "t", b"x").await.expect("published");
                let answer = hears.next().await.expect("an answer");
                assert!(matches!(answer, Event::PubAck { reason, .. } if !reason.is_error()), "{answer:?}");
                sleep(Duration::from_millis(200)).await;
            }
            world.set_clocks(host, 0, 0);
        }
        let (_gives, mut hears, present) = client::connect(&dial, &subscriber).await.expect("the subscriber again");
        assert!(present, "the session has ended");
        for number in 1..=published {
            let event = timeout(SETTLE_TIMEOUT, hears.next()).await.expect("in time").expect("the connection lasts");
            assert!(matches!(event, Event::Publish { .. }), "instead of message {number}: {event:?}");
        }
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn k1_a_clock_that_jumps_ends_no_session() {
    seeds(2).for_each(jumps_of_clocks);
}
