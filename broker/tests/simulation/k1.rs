//! K1 for shared subscriptions: what was acknowledged reaches a member, whoever of them dies.

use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_storage::Crash;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::time::sleep;

use crate::brokers::{self, Brokers};
use crate::client::{self, Event};
use crate::seeds::seeds;
use crate::sharing::{Members, Sharing};
use crate::world::simulate;
use crate::{SETTLE_TIMEOUT, identity, spoilt};

/// Faults of one run.
const FAULTS: u32 = 8;

/// The payloads of the next PUBLISHes, in order, with their packet ids.
async fn published(receiver: &mut client::Receiver, count: usize) -> Vec<(u16, String)> {
    let mut published = Vec::new();
    while published.len() < count {
        let event = tokio::time::timeout(SETTLE_TIMEOUT, receiver.next()).await.expect("in time").expect("an event");
        if let Event::Publish { packet_id, payload, .. } = event {
            published.push((packet_id, String::from_utf8(payload).expect("text")));
        }
    }
    published
}

/// So many messages are shared out.
const SHARED: usize = 10;

/// A shared subscription has a persistent member, connected or away, and one whose session ends with its connection, on a node
/// that is killed when it has acknowledged the first message of those that it was sent.
fn death_of_a_borrower(seed: u64, qos: QoS, heir_stays: bool) {
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let [one, two, three] = brokers::HOSTS;
        let fallback = identity("fallback", true);
        let (mut sender, mut receiver, _) = client::connect(&brokers.dial(one), &fallback).await.expect("the fallback");
        sender.subscribe(1, qos, &["$share/g/t"]).await.expect("subscribed");
        assert!(matches!(receiver.next().await, Ok(Event::SubAck { .. })));
        let mut heir_now = heir_stays.then_some((sender, receiver));
        let holder = identity("holder", false);
        let (mut sender, mut receiver, _) = client::connect(&brokers.dial(two), &holder).await.expect("the holder");
        sender.subscribe(1, QoS::AtLeastOnce, &["$share/g/t"]).await.expect("subscribed");
        assert!(matches!(receiver.next().await, Ok(Event::SubAck { .. })));
        let publisher = identity("publisher", qos == QoS::ExactlyOnce);
        let (mut gives, mut hears, _) = client::connect(&brokers.dial(three), &publisher).await.expect("a publisher");
        for number in 1..=SHARED {
            gives.publish(qos, false, number as u16, "t", number.to_string().as_bytes()).await.expect("published");
            let answer = hears.next().await.expect("an answer");
            assert!(
                matches!(answer, Event::PubAck { reason, .. } | Event::PubRec { reason, .. } if !reason.is_error())
            );
        }
        // The heir has none, or those that were not lent.
        let mut direct = Vec::new();
        if let Some((_, receiver)) = &mut heir_now {
            direct = published(receiver, SHARED / 2).await;
        }
        let leased = published(&mut receiver, SHARED - direct.len()).await;
        sender.acknowledge(leased[0].0).await.expect("acknowledged");
        // Until it is stored that it has.
        sleep(Duration::from_secs(1)).await;
        brokers.kill(two, Crash::Kill);
        let (_sender, mut receiver) = match heir_now {
            Some(heir_now) => heir_now,
            None => {
                let (sender, receiver, present) =
                    client::connect(&brokers.dial(three), &fallback).await.expect("the fallback again");
                assert!(present);
                (sender, receiver)
            }
        };
        let inherited = published(&mut receiver, leased.len() - 1).await;
        let payloads =
            |messages: &[(u16, String)]| messages.iter().map(|(_, payload)| payload.clone()).collect::<Vec<_>>();
        assert_eq!(payloads(&inherited), payloads(&leased[1..]));
        let more = tokio::time::timeout(Duration::from_secs(5), receiver.next()).await;
        assert!(more.is_err(), "one came twice: {more:?}");
    });
}

pub(crate) fn deaths_of_borrowers(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
        for heir_stays in [false, true] {
            println!("at {qos:?}, the fallback stays: {heir_stays}");
            death_of_a_borrower(seed, qos, heir_stays);
        }
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn k1_what_an_ephemeral_member_has_not_acknowledged_a_persistent_one_gets_when_its_node_dies() {
    seeds(1).for_each(deaths_of_borrowers);
}

/// A shared subscription with one persistent member, while it and others and brokers come and go.
fn sharing_with_borrowers(seed: u64) -> anyhow::Result<()> {
    let (checked, _) = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let mut rng = StdRng::seed_from_u64(seed);
        let dials = brokers::HOSTS.map(|host| brokers.dial(host)).to_vec();
        let sharing = Sharing::start(&dials, Members::Mixed, 2, 4, || StdRng::from_rng(&mut rng));
        sharing.until_subscribed().await?;
        for _ in 0..FAULTS {
            let at = world.draw(0..3) as usize;
            let [host, other] = [0, 1].map(|step| brokers::HOSTS[(at + step) % 3]);
            match world.draw(0..4) {
                0 => {
                    world.isolate(host, true);
                    world.wait_ms(50..6_000).await;
                    world.isolate(host, false);
                }
                1 => {
                    world.part(host, other, true);
                    world.wait_ms(50..6_000).await;
                    world.part(host, other, false);
                }
                kind => {
                    brokers.kill(host, if kind == 2 { Crash::Kill } else { Crash::PowerCut });
                    world.wait_ms(0..3_000).await;
                    brokers.boot(host);
                }
            }
            world.wait_ms(0..3_000).await;
        }
        brokers.until_whole().await;
        sharing.check(100).await
    });
    checked
}

#[test]
#[ignore = "e2e/test simulation"]
fn k1_what_is_shared_with_sessions_that_end_with_their_connections_reaches_a_member_under_faults() {
    for seed in seeds(3) {
        println!("SIMULATION_SEED={seed}");
        sharing_with_borrowers(seed).unwrap_or_else(|error| panic!("{error:?}"));
    }
}
