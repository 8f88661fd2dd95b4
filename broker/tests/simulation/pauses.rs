//! A short pause of brokers costs no connection, and holds up no takeover (K2, K3, K4, K6).

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_model::message::QoS;
use mqtt_storage::Crash;
use mqtt_test_support::ledger::pauses::{Device, Fleet, PAUSE};
use tokio::time::{Instant, sleep, sleep_until};

use crate::brokers::{Brokers, HOSTS};
use crate::seeds::seeds;
use crate::spoilt;
use crate::world::{World, simulate};

fn short_pauses(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        let dials = HOSTS.map(|host| brokers.dial(host));
        for (round, hosts) in [&HOSTS[..1], &HOSTS[1..2], &HOSTS[2..], &HOSTS[..2], &HOSTS[..]].into_iter().enumerate()
        {
            brokers.until_whole().await;
            let mut fleet = Fleet::connect(&dials, &format!("fleet-{round}")).await.expect("clients");
            world.wait_ms(0..1_000).await;
            let pause_ms = world.draw(500..4_000).min(PAUSE.as_millis() as u64);
            hosts.iter().for_each(|host| world.pause(host, true));
            let end = Instant::now() + Duration::from_millis(pause_ms);
            // Requests at the very beginning wait longest.
            sleep(Duration::from_millis(world.draw(0..2) * world.draw(0..pause_ms))).await;
            fleet.ask().await.expect("the wires take it");
            sleep_until(end).await;
            hosts.iter().for_each(|host| world.pause(host, false));
            fleet.check().await.expect("nobody notices more than a delay");
        }
    });
}

/// A client moves away from a broker that stands still, and subscribes. True if it was done before the broker went on.
async fn takeover(world: &World, brokers: &Rc<Brokers>, host: &'static str, other: &'static str) -> Result<bool> {
    let name = world.draw(0..u64::MAX);
    let (client_id, topic) = (format!("moves-{name}"), format!("late/{name}"));
    let mut old = Device::connect(&brokers.dial(host), &client_id, true).await?;
    old.subscribe(&[&client_id]).await?;
    let mut neighbour = Device::connect(&brokers.dial(host), &format!("stays-{name}"), true).await?;
    world.wait_ms(0..1_000).await;
    world.pause(host, true);
    let end = Instant::now() + PAUSE;
    old.publish(QoS::AtLeastOnce, "unwanted").await?;
    let moves = async {
        let mut new = Device::connect(&brokers.dial(other), &client_id, true).await?;
        new.subscribe(&[&topic]).await?;
        neighbour.publish(QoS::AtLeastOnce, &topic).await?;
        anyhow::Ok((new, Instant::now()))
    };
    let resumes = async {
        sleep_until(end).await;
        world.pause(host, false);
    };
    let (mut new, moved_at) = tokio::join!(moves, resumes).0?;
    ensure!(moved_at < end + PAUSE / 4, "the takeover ended {:?} after the pause", moved_at - end);
    old.expect_takeover().await?;
    neighbour.expect_receipt().await?;
    new.expect_messages(&topic, 1).await?;
    Ok(moved_at < end)
}

pub(crate) fn takeovers_during_pauses(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        for (at, host) in HOSTS.into_iter().enumerate() {
            let mut was_early = false;
            // The leader of the control group is suspended only after an election. It no longer leads in its second pause.
            for _ in 0..2 {
                brokers.until_whole().await;
                was_early |= takeover(&world, &brokers, host, HOSTS[(at + 1) % 3]).await.expect("K4 and K6");
            }
            assert!(was_early, "each takeover has waited for {host}");
        }
    });
}

/// Each broker is killed once, so one of them is the control leader. The clock is simulated, so the bound is exact.
fn publishers_during_kills(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        for (at, host) in HOSTS.into_iter().enumerate() {
            brokers.until_whole().await;
            let connect = async |host, role: &str, persistent| {
                Device::connect(&brokers.dial(host), &format!("{role}-{at}"), persistent).await.expect("a client")
            };
            let (other, topic) = (HOSTS[(at + 1) % 3], format!("news/{at}"));
            let mut subscriber = connect(host, "subscriber", false).await;
            subscriber.subscribe(&[&topic]).await.expect("a SUBACK");
            let mut publishers = [
                (connect(other, "qos1", false).await, QoS::AtLeastOnce),
                (connect(other, "qos2", true).await, QoS::ExactlyOnce),
            ];
            world.wait_ms(0..1_000).await;

            brokers.kill(host, Crash::Kill);
            let killed_at = Instant::now();
            for (publisher, qos) in &mut publishers {
                publisher.publish(*qos, &topic).await.expect("the wire takes it");
            }
            for (publisher, qos) in &mut publishers {
                publisher.expect_receipt().await.expect("an acknowledgement");
                let waited = killed_at.elapsed();
                assert!(
                    waited < Duration::from_millis(600),
                    "{qos:?} has waited {waited:?} for the eviction of {host}"
                );
            }
            brokers.boot(host);
        }
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_publisher_does_not_wait_for_the_lease_of_a_killed_subscribers_node() {
    seeds(2).for_each(publishers_during_kills);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_short_pause_costs_no_connection_and_no_will() {
    seeds(2).for_each(short_pauses);
}

#[test]
#[ignore = "e2e/test simulation"]
fn k4_a_broker_that_stood_still_serves_all_but_the_client_ids_that_it_has_lost() {
    seeds(2).for_each(takeovers_during_pauses);
}
