//! Subscriptions that change at random while numbered messages flow, in simulated clusters.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::message::QoS;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout_at};

use crate::brokers::{self, Brokers};
use crate::changes::{Change, Changes, TOPICS, faults};
use crate::client::{self, Event};
use crate::seeds::seeds;
use crate::world::simulate;
use crate::{identity, spoilt};

/// Moments at which subscriptions change.
const MOMENTS: usize = 60;
/// Until the last message has arrived.
const ARRIVING: Duration = Duration::from_secs(30);

/// A persistent session adds, replaces and ends subscriptions, while others of its subscriptions match what is published at
/// every node: each message comes once, and once more for a shared subscription.
fn random_changes(seed: u64) {
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let subscriber = identity("subscriber", true);
        let (mut gives, mut hears, _) =
            client::connect(&brokers.dial(brokers::HOSTS[0]), &subscriber).await.expect("a subscriber");
        let (mut changes, first) = Changes::new(seed);
        let (received, answered) = (RefCell::new(BTreeMap::new()), Cell::new(0));
        let mut asked = 0;
        let mut next = first.to_vec();
        let (end, published) = (Rc::new(Cell::new(false)), Rc::new(RefCell::new(Vec::new())));
        let mut publishers = Vec::new();
        for moment in 0..=MOMENTS {
            world.note(format_args!("{next:?}"));
            for change in next {
                asked += 1;
                match change {
                    Change::Subscribe { filter, qos } => {
                        let qos = QoS::from_bits(qos).expect("a QoS");
                        gives.subscribe(asked, qos, &[filter]).await.expect("asked");
                    }
                    Change::Unsubscribe { filter } => gives.unsubscribe(asked, filter).await.expect("asked"),
                }
            }
            while answered.get() < asked {
                take(hears.next().await, &mut gives, &received, &answered).await;
            }
            if moment == 0 {
                for (number, host) in brokers::HOSTS.into_iter().enumerate() {
                    let dial = brokers.dial(host);
                    let (end, published) = (end.clone(), published.clone());
                    publishers.push(spawn_local(publish_until(dial, number, end, published)));
                }
            }
            let until = Instant::now() + Duration::from_millis(world.draw(0..20));
            while let Ok(event) = timeout_at(until, hears.next()).await {
                take(event, &mut gives, &received, &answered).await;
            }
            next = changes.next();
        }
        end.set(true);
        for publisher in publishers {
            publisher.await.expect("a publisher");
        }
        let published = published.take();
        let deadline = Instant::now() + ARRIVING;
        while !faults(&published, &received.borrow(), 2..=u32::MAX).is_empty() && Instant::now() < deadline {
            if let Ok(event) = timeout_at(deadline, hears.next()).await {
                take(event, &mut gives, &received, &answered).await;
            }
        }
        let wrong = faults(&published, &received.borrow(), 2..=2);
        assert!(wrong.is_empty(), "of {} messages {wrong:?}", published.len());
        assert!(published.len() > 100, "hardly any load: {}", published.len());
    });
}

/// Counts what the subscriber was sent, and acknowledges it.
async fn take(
    event: anyhow::Result<Event>,
    gives: &mut client::Sender,
    received: &RefCell<BTreeMap<String, u32>>,
    answered: &Cell<u16>,
) {
    match event.expect("the connection lasts") {
        Event::Publish { qos, packet_id, payload, .. } => {
            *received.borrow_mut().entry(String::from_utf8(payload).expect("text")).or_default() += 1;
            match qos {
                QoS::AtMostOnce => {}
                QoS::AtLeastOnce => gives.acknowledge(packet_id).await.expect("acknowledged"),
                QoS::ExactlyOnce => gives.receive(packet_id).await.expect("received"),
            }
        }
        Event::PubRel { packet_id } => gives.complete(packet_id).await.expect("completed"),
        Event::SubAck { codes } | Event::UnsubAck { codes } => {
            assert!(codes.iter().all(|code| *code < 0x80), "{codes:?}");
            answered.set(answered.get() + 1);
        }
        other => panic!("{other:?}"),
    }
}

/// Publishes numbered messages to the topics in turn, at QoS 1 and 2, until it is told to end.
async fn publish_until(dial: client::Dial, number: usize, end: Rc<Cell<bool>>, published: Rc<RefCell<Vec<String>>>) {
    let publisher = identity(&format!("publisher {number}"), number == 0);
    let (mut gives, mut hears, _) = client::connect(&dial, &publisher).await.expect("a publisher");
    let mut count = 0;
    while !end.get() {
        count += 1;
        let payload = format!("{number} {count}");
        let qos = if number == 1 { QoS::AtLeastOnce } else { QoS::ExactlyOnce };
        let topic = TOPICS[count % 2];
        gives.publish(qos, false, 1, topic, payload.as_bytes()).await.expect("published");
        loop {
            match hears.next().await.expect("the connection lasts") {
                Event::PubRec { packet_id, reason } if !reason.is_error() => {
                    gives.release(packet_id).await.expect("released");
                }
                Event::PubAck { reason, .. } if !reason.is_error() => break,
                Event::PubComp { .. } => break,
                other => panic!("{other:?}"),
            }
        }
        published.borrow_mut().push(payload);
        sleep(Duration::from_millis(1)).await;
    }
}

/// [MQTT-3.8.4-4]
#[test]
#[ignore = "e2e/test simulation"]
fn k1_random_changes_of_subscriptions_lose_and_double_nothing() {
    for seed in seeds(2) {
        println!("SIMULATION_SEED={seed}");
        random_changes(seed);
    }
}
