//! K3: a broker that cannot promise says so, and every request is answered in three seconds.

use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_model::protocol::ReasonCode;
use tokio::time::{Instant, sleep};

use crate::brokers::{self, Brokers};
use crate::client::{self, Event, Identity};
use crate::seeds::seeds;
use crate::world::simulate;
use crate::{SETTLE_TIMEOUT, identity, spoilt};

/// A broker stands still for longer than its lease. Meanwhile others subscribe elsewhere, and clients of the broker that stands
/// still publish to them: what is acknowledged, when it goes on, reaches them.
fn a_broker_that_stood_still(seed: u64, persistent: bool) {
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        for (round, stands_still) in brokers::HOSTS.into_iter().enumerate() {
            let elsewhere = brokers::HOSTS[(round + 1) % 3];
            let topic = format!("late/{round}");
            let mut publishers = Vec::new();
            for number in 0..6 {
                let publisher = identity(&format!("publisher-{round}-{number}"), false);
                publishers.push(client::connect(&brokers.dial(stands_still), &publisher).await.expect("a publisher"));
            }
            world.pause(stands_still, true);
            world.wait_ms(2_500..5_000).await;
            let subscriber = identity(&format!("subscriber-{round}"), persistent);
            let (mut sender, mut receiver) = subscribed(&brokers.dial(elsewhere), &subscriber, &topic).await;
            for (number, (gives, _, _)) in publishers.iter_mut().enumerate() {
                let payload = number.to_string();
                gives.publish(QoS::AtLeastOnce, false, 1, &topic, payload.as_bytes()).await.expect("the wire takes it");
            }
            world.wait_ms(1..300).await;
            world.pause(stands_still, false);
            let mut acknowledged = 0;
            for (_, hears, _) in &mut publishers {
                let answer =
                    tokio::time::timeout(Duration::from_secs(3), hears.next()).await.expect("an answer in 3 s");
                acknowledged += usize::from(matches!(answer, Ok(Event::PubAck { reason, .. }) if !reason.is_error()));
            }
            let mut reached = 0;
            while let Ok(Ok(event)) = tokio::time::timeout(Duration::from_secs(3), receiver.next()).await {
                if let Event::Publish { packet_id, .. } = event {
                    reached += 1;
                    sender.acknowledge(packet_id).await.expect("acknowledged");
                }
            }
            assert!(reached >= acknowledged, "{} of {acknowledged} acknowledged are lost", acknowledged - reached);
            brokers.until_whole().await;
        }
    });
}

/// Connects and subscribes, again until it is let in: the others may still be learning that one stands still.
async fn subscribed(dial: &client::Dial, who: &Identity, topic: &str) -> (client::Sender, client::Receiver) {
    let again = async {
        loop {
            if let Ok((mut sender, mut receiver, _)) = client::connect(dial, who).await
                && sender.subscribe(1, QoS::AtLeastOnce, &[topic]).await.is_ok()
                && let Ok(Event::SubAck { codes }) = receiver.next().await
                && codes.iter().all(|code| *code < 0x80)
            {
                return (sender, receiver);
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(SETTLE_TIMEOUT, again).await.expect("subscribed in time")
}

pub(crate) fn brokers_that_stood_still(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    a_broker_that_stood_still(seed, false);
    a_broker_that_stood_still(seed, true);
}

#[test]
#[ignore = "e2e/test simulation"]
fn k3_a_broker_that_stood_still_acknowledges_nothing_by_old_routes() {
    seeds(2).for_each(brokers_that_stood_still);
}

/// Two brokers do not reach each other, and both reach the third: whatever a client asks of either is granted in
/// three seconds, or the connection ends.
fn every_request_is_answered(seed: u64) {
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        for (round, host) in brokers::HOSTS.into_iter().enumerate() {
            let other = brokers::HOSTS[(round + 1) % 3];
            let mut connected = Vec::new();
            for number in 0..8 {
                let who = identity(&format!("before-{round}-{number}"), number % 2 == 0);
                let at = if number < 4 { host } else { other };
                connected.push(client::connect(&brokers.dial(at), &who).await.expect("before the cut"));
            }
            world.part(host, other, true);
            for (number, (sender, receiver, _)) in connected.iter_mut().enumerate() {
                // The order alternates, since the first request may end the connection.
                if number % 4 < 2 || publishes(sender, receiver, &format!("{round}/{number}")).await {
                    asks_for_everything(sender, receiver, &format!("{round}/{number}")).await;
                }
            }
            for number in 0..8 {
                let who = identity(&format!("during-{round}-{number}"), number % 2 == 0);
                let dial = brokers.dial(if number < 4 { host } else { other });
                let asked = Instant::now();
                let connected = client::connect(&dial, &who).await;
                assert!(asked.elapsed() < K3, "CONNECT was answered after {:?}", asked.elapsed());
                if let Ok((mut sender, mut receiver, _)) = connected {
                    asks_for_everything(&mut sender, &mut receiver, &format!("{round}/{number}")).await;
                }
            }
            world.part(host, other, false);
            brokers.until_whole().await;
        }
    });
}

/// The longest that a client waits for an answer.
const K3: Duration = Duration::from_secs(3);

/// SUBSCRIBE, and PUBLISH to all who have subscribed; none may wait.
async fn asks_for_everything(sender: &mut client::Sender, receiver: &mut client::Receiver, topic: &str) {
    let asked = Instant::now();
    let _ = sender.subscribe(1, QoS::AtLeastOnce, &["#"]).await;
    if answered(receiver, "SUBSCRIBE", asked, |event| matches!(event, Event::SubAck { .. })).await {
        publishes(sender, receiver, topic).await;
    }
}

/// False if the connection ends in place of the PUBACK.
async fn publishes(sender: &mut client::Sender, receiver: &mut client::Receiver, topic: &str) -> bool {
    let asked = Instant::now();
    let _ = sender.publish(QoS::AtLeastOnce, false, 2, topic, b"x").await;
    answered(receiver, "PUBLISH", asked, |event| matches!(event, Event::PubAck { .. })).await
}

/// Waits for an answer, which must be no refusal. False if the connection ends instead.
async fn answered(
    receiver: &mut client::Receiver,
    what: &str,
    asked: Instant,
    is_answer: impl Fn(&Event) -> bool,
) -> bool {
    loop {
        let left = K3.saturating_sub(asked.elapsed());
        match tokio::time::timeout(left, receiver.next()).await {
            Err(_) => panic!("{what} was not answered in {K3:?}"),
            Ok(Ok(Event::Disconnect { reason })) => assert_eq!(reason, ReasonCode::USE_ANOTHER_SERVER),
            Ok(Ok(event)) if !is_answer(&event) => {}
            Ok(Ok(answer)) => {
                let is_acknowledged = matches!(answer, Event::PubAck { reason, .. } if !reason.is_error());
                assert!(is_acknowledged || answer.grants(), "{what} got a final answer: {answer:?}");
                return true;
            }
            Ok(Err(_)) => return false,
        }
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn k3_every_request_is_answered_in_time_in_a_network_that_is_cut_in_part() {
    for seed in seeds(1) {
        println!("SIMULATION_SEED={seed}");
        every_request_is_answered(seed);
    }
}
