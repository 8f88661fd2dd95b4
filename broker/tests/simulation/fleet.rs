//! A large fleet, at a small size: each step of a snapshot or a long entry, and each page of routes, takes as long as hundreds would.
//! Bystanders notice none of it.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::future::try_join_all;
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::QoS;
use mqtt_shard::bus::ToWorker;
use mqtt_shard::limits::{ANSWER_WITHIN, ROUTE_CHANGES_MAX};
use mqtt_storage::Crash;
use mqtt_test_support::ledger::pauses::Device;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep};

use crate::brokers::{Brokers, HOSTS};
use crate::seeds::seeds;
use crate::spoilt;
use crate::world::{World, simulate};

const DEVICES: usize = 100;
const FILTERS_PER_DEVICE: usize = 300;
/// Each device has 32 filters that match it.
const BROADCAST_TOPIC: &str = "all/a/a/a/a/a";
const SLOW: Duration = Duration::from_millis(600);
/// The longest that a bystander may take to connect, subscribe, and get a message through.
const VISIT_MAX: Duration = Duration::from_millis(500);

/// How long work takes, which otherwise takes no simulated time.
#[derive(Clone, Copy, Default)]
pub(crate) struct Slowness {
    pub step: Duration,
    pub page_of_routes: Duration,
}

impl Slowness {
    /// The way to a worker that takes its time for routes.
    pub(crate) fn delay_routes(self, worker: UnboundedSender<Vec<ToWorker>>) -> UnboundedSender<Vec<ToWorker>> {
        if self.page_of_routes.is_zero() {
            return worker;
        }
        let (sender, mut batches) = unbounded_channel::<Vec<ToWorker>>();
        spawn_local(async move {
            while let Some(batch) = batches.recv().await {
                let changes =
                    |command: &ToWorker| if let ToWorker::Routes { changes, .. } = command { changes.len() } else { 0 };
                sleep(self.page_of_routes * batch.iter().map(changes).sum::<usize>() as u32 / ROUTE_CHANGES_MAX as u32)
                    .await;
                let _ = worker.send(batch);
            }
        });
        sender
    }
}

async fn start_with_fleet(world: &Rc<World>, shards: u16) -> Result<Rc<Brokers>> {
    let brokers = Brokers::prepare(world, spoilt::honest, false);
    brokers.shards.set(shards);
    brokers.snapshot_entries.set(20);
    HOSTS.iter().for_each(|host| brokers.boot(host));
    brokers.until_whole().await;
    for number in 0..DEVICES {
        add_device(&brokers, number).await?;
    }
    Ok(brokers)
}

async fn add_device(brokers: &Rc<Brokers>, number: usize) -> Result<()> {
    let common =
        (0..32).map(|bits| (0..5).fold("all".to_owned(), |filter, bit| filter + ["/a", "/+"][bits >> bit & 1]));
    let filters: Vec<String> = (0..FILTERS_PER_DEVICE).map(|own| format!("cfg/{number}/{own}")).chain(common).collect();
    let mut device = Device::connect(&brokers.dial(HOSTS[0]), &format!("device-{number}"), true).await?;
    device.subscribe(&filters.iter().map(String::as_str).collect::<Vec<_>>()).await
}

fn slow_down_all(brokers: &Brokers, step: Duration) {
    let members = brokers.status(HOSTS[0]).expect("it runs").members;
    members.iter().for_each(|member| mqtt_replication::slow_down(member.origin.node, step));
}

/// A new client subscribes on `host`, and gets a message from one that stays connected.
async fn visit(world: &World, brokers: &Rc<Brokers>, host: &'static str, resident: &mut Device) -> Result<()> {
    let (begun, name) = (Instant::now(), format!("visitor-{}", world.draw(0..u64::MAX)));
    let mut visitor = Device::connect(&brokers.dial(host), &name, world.draw(0..4) > 0).await?;
    visitor.subscribe(&[&name]).await?;
    resident.publish(QoS::AtLeastOnce, &name).await?;
    visitor.expect_messages(&name, 1).await?;
    resident.expect_receipt().await?;
    ensure!(begun.elapsed() < VISIT_MAX, "a visit took {:?}", begun.elapsed());
    Ok(())
}

async fn slow_restarts(world: Rc<World>) -> Result<()> {
    let brokers = start_with_fleet(&world, 3).await?;
    let (slow_snapshots, slow_routes) =
        (Slowness { step: SLOW, ..Slowness::default() }, Slowness { page_of_routes: SLOW / 2, ..Slowness::default() });
    for (at, slowness, is_emptied) in [(0, slow_routes, false), (1, slow_snapshots, false), (2, slow_snapshots, true)] {
        let [host, second, third] = [0, 1, 2].map(|next| HOSTS[(at + next) % 3]);
        let mut resident = Device::connect(&brokers.dial(second), &format!("resident-{at}"), true).await?;
        brokers.kill(host, Crash::Kill);
        if is_emptied {
            world.replace_volume(host, None);
        }
        world.wait_ms(3_000..4_000).await;
        brokers.slowness.set(slowness);
        brokers.boot(host);
        let booted = Instant::now();
        let (mut ready_after, mut leads_after) = (None, None);
        while ready_after.is_none() || leads_after.is_none() {
            ensure!(booted.elapsed() < Duration::from_secs(90), "{host} does not become ready and lead");
            visit(&world, &brokers, third, &mut resident).await?;
            let status = brokers.status(second).expect("it runs");
            let leads = status.members.iter().any(|member| member.name == host && member.shards_led > 0);
            leads_after = leads_after.or(leads.then(|| booted.elapsed()));
            ready_after = ready_after.or(status.not_failover_ready.is_empty().then(|| booted.elapsed()));
            let serves = brokers.status(host).is_some_and(|status| status.serving);
            ensure!(serves || (ready_after, leads_after) == (None, None), "{host} counts as ready before it serves");
            sleep(Duration::from_millis(50)).await;
        }
        ensure!(
            ready_after.min(leads_after) > Some(3 * SLOW),
            "{host} is ready after {ready_after:?}, and leads after {leads_after:?}"
        );
    }
    Ok(())
}

async fn slow_snapshots(world: Rc<World>) -> Result<()> {
    let brokers = start_with_fleet(&world, 1).await?;
    slow_down_all(&brokers, SLOW);
    let mut resident = Device::connect(&brokers.dial(HOSTS[1]), "resident", true).await?;
    // A snapshot is due at the latest when the state has doubled.
    for number in DEVICES..2 * DEVICES + 20 {
        let (added, visited) =
            tokio::join!(add_device(&brokers, number), visit(&world, &brokers, HOSTS[2], &mut resident));
        added.and(visited)?;
    }
    Ok(())
}

async fn slow_entries(world: Rc<World>) -> Result<()> {
    let brokers = start_with_fleet(&world, 1).await?;
    slow_down_all(&brokers, SLOW);
    let mut publisher = Device::connect(&brokers.dial(HOSTS[0]), "publisher", false).await?;
    for host in HOSTS {
        let mut resident = Device::connect(&brokers.dial(host), host, true).await?;
        publisher.publish(QoS::AtLeastOnce, BROADCAST_TOPIC).await?;
        publisher.expect_receipt().await?;
        let begun = Instant::now();
        publisher.publish(QoS::AtLeastOnce, "cfg/0/0").await?;
        resident.subscribe(&[host]).await?;
        publisher.expect_receipt().await?;
        ensure!(begun.elapsed() > ANSWER_WITHIN * 3 / 2, "the shard was busy for only {:?}", begun.elapsed());
    }
    Ok(())
}

/// Publishers send commands to the whole fleet faster than the shard can queue them.
async fn many_broadcasts(world: Rc<World>) -> Result<()> {
    const PUBLISHERS: usize = 50;
    const ROUNDS: usize = 3;
    let brokers = start_with_fleet(&world, 1).await?;
    // Only with these does a command match enough subscriptions to be pending.
    for number in DEVICES..DEVICES * 3 / 2 {
        add_device(&brokers, number).await?;
    }
    let mut resident = Device::connect(&brokers.dial(HOSTS[1]), "resident", true).await?;
    let mut publishers = Vec::new();
    for number in 0..PUBLISHERS {
        publishers
            .push(Device::connect(&brokers.dial(HOSTS[number % 3]), &format!("publisher-{number}"), false).await?);
    }
    slow_down_all(&brokers, SLOW / 120);
    let publish = async |publisher: &mut Device| {
        for _ in 0..ROUNDS {
            publisher.publish(QoS::AtLeastOnce, BROADCAST_TOPIC).await?;
            publisher.expect_receipt().await?;
        }
        anyhow::Ok(())
    };
    let visits = async {
        loop {
            if let Err(error) = visit(&world, &brokers, HOSTS[2], &mut resident).await {
                return error;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        published = try_join_all(publishers.iter_mut().map(publish)) => published?,
        error = visits => return Err(error),
    };
    let mut queued = None;
    for host in HOSTS {
        // This one is the last in the order of client ids.
        let ask = |answer| ClusterRequest::StoredSession { client_id: "device-99".into(), answer };
        queued = queued.or(brokers.ask_host(host, ask).await.flatten().map(|session| session.queued_messages));
    }
    // Each publisher has one command in flight, and four more may be pending.
    ensure!(
        queued >= Some(PUBLISHERS * (ROUNDS - 1) - 4),
        "publishers were not paced: a device has {queued:?} commands"
    );
    Ok(())
}

fn run(scenario: impl AsyncFn(Rc<World>) -> Result<()>) {
    for seed in seeds(1) {
        println!("SIMULATION_SEED={seed}");
        let _ = simulate(seed, async |world| scenario(world).await.expect("bystanders are served"));
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_node_that_starts_slowly_delays_nobody_and_leads_only_when_it_is_ready() {
    run(slow_restarts);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_shard_answers_while_its_snapshot_is_taken() {
    run(slow_snapshots);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_request_to_a_slow_shard_waits_and_ends_no_connection() {
    run(slow_entries);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_burst_of_broadcasts_delays_only_its_publishers() {
    run(many_broadcasts);
}
