//! The syncs that a message costs, and that saving them delays nobody who waits.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_shard::message_queue::{Declaration, GroupDeclaration};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::brokers::{Brokers, HOSTS};
use crate::client::{self, Event, Receiver, Sender};
use crate::world::{World, simulate};
use crate::{identity, spoilt};

const MESSAGES: usize = 1_000;

/// A cluster with fast disks and links, and a queue of one partition whose group has this prefetch.
async fn start(world: &Rc<World>, prefetch: u16, queue: Declaration) -> Rc<Brokers> {
    let brokers = Brokers::prepare(world, spoilt::honest, false);
    brokers.snapshot_entries.set(1_000_000);
    HOSTS.iter().for_each(|host| brokers.boot(host));
    HOSTS.iter().for_each(|host| world.slow_disk(host, Duration::ZERO));
    world.set_latency_us(0);
    brokers.until_whole().await;
    let group = GroupDeclaration { prefetch, adaptive_prefetch: false, ..GroupDeclaration::named("workers") };
    let filters = vec!["jobs/#".into()];
    brokers.declare(Declaration { filters, partitions: 1, groups: vec![group], ..queue }).await;
    brokers
}

async fn connect(brokers: &Rc<Brokers>, number: usize) -> (Sender, Receiver) {
    let (dial, identity) = (brokers.dial(HOSTS[number % HOSTS.len()]), identity(&format!("client-{number}"), false));
    let (sender, receiver, _) = client::connect(&dial, &identity).await.expect("a client");
    (sender, receiver)
}

/// Starts a member that acknowledges at once, and returns the count of its messages.
async fn join(brokers: &Rc<Brokers>, host: usize) -> Rc<Cell<usize>> {
    let ((mut sender, mut receiver), count) = (connect(brokers, MESSAGES + host).await, Rc::<Cell<usize>>::default());
    sender.subscribe(1, QoS::AtLeastOnce, &["$share/workers/jobs/#"]).await.expect("asked");
    let counted = count.clone();
    spawn_local(async move {
        while let Ok(event) = receiver.next().await {
            if let Event::Publish { packet_id, .. } = event {
                counted.set(counted.get() + 1);
                sender.acknowledge(packet_id).await.expect("acknowledged");
            }
        }
    });
    count
}

/// Publishes from these clients in turn, one message every `pause`. Returns when all are acknowledged.
async fn publish(clients: &mut [(Sender, Receiver)], pause: Duration) {
    let start = Instant::now();
    for number in 0..MESSAGES {
        tokio::time::sleep_until(start + pause * number as u32).await;
        let (sender, topic) = (&mut clients[number % clients.len()].0, format!("jobs/{number}"));
        sender.publish(QoS::AtLeastOnce, false, number as u16 + 1, &topic, &[0; 200]).await.expect("published");
    }
    for number in 0..MESSAGES {
        let event = clients[number % clients.len()].1.next().await;
        assert!(matches!(event, Ok(Event::PubAck { reason, .. }) if !reason.is_error()), "{event:?}");
    }
}

async fn until_received(count: &Cell<usize>, timeout: Duration) {
    let deadline = Instant::now() + timeout;
    while count.get() < MESSAGES {
        assert!(Instant::now() < deadline, "{} of {MESSAGES} messages came within {timeout:?}", count.get());
        sleep(Duration::from_millis(10)).await;
    }
}

/// The syncs of all nodes for each message of 200 publishers into a queue.
fn syncs_per_message(queue: Declaration, pause: Duration) -> f64 {
    let (syncs, _) = simulate(1, async |world| {
        let brokers = start(&world, 256, queue).await;
        let (count, mut clients) = (join(&brokers, 0).await, Vec::new());
        for number in 0..200 {
            clients.push(connect(&brokers, number).await);
        }
        let syncs = || HOSTS.iter().filter_map(|host| world.disk(host)).map(|disk| disk.syncs()).sum::<u64>();
        let before = syncs();
        publish(&mut clients, pause).await;
        until_received(&count, Duration::from_secs(1)).await;
        syncs() - before
    });
    syncs as f64 / MESSAGES as f64
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_rare_message_of_a_queue_costs_the_syncs_of_one_majority() {
    let with_history =
        Declaration { messages_max: Some(10_000), keep_seconds: Some(3_600), ..Declaration::named("jobs") };
    for queue in [Declaration::named("jobs"), with_history] {
        let syncs = syncs_per_message(queue, Duration::from_millis(20));
        assert!((2.0..2.4).contains(&syncs), "{syncs} syncs for each message");
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn the_messages_of_a_fleet_share_their_syncs() {
    let syncs = syncs_per_message(Declaration::named("jobs"), Duration::from_millis(1));
    assert!((0.4..0.6).contains(&syncs), "{syncs} syncs for each message");
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_member_with_a_prefetch_of_one_gets_a_backlog_without_delays() {
    let _ = simulate(1, async |world| {
        let brokers = start(&world, 1, Declaration::named("jobs")).await;
        publish(&mut [connect(&brokers, 0).await], Duration::from_millis(1)).await;
        until_received(&*join(&brokers, 0).await, Duration::from_millis(10) * MESSAGES as u32).await;
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn acknowledged_messages_do_not_fill_a_small_queue() {
    for host in 0..HOSTS.len() {
        for (messages_max, bytes_max) in [(Some(1), None), (None, Some(600))] {
            let _ = simulate(1, async |world| {
                let queue = Declaration { messages_max, bytes_max, ..Declaration::named("jobs") };
                let brokers = start(&world, 256, queue).await;
                let count = join(&brokers, host).await;
                sleep(Duration::from_secs(1)).await;
                publish(&mut [connect(&brokers, MESSAGES + host + 1).await], Duration::from_millis(30)).await;
                until_received(&count, Duration::from_secs(1)).await;
            });
        }
    }
}
