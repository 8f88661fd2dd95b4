//! A large fleet, at a small size: each step of a snapshot or a long entry, and each page of routes, takes as long as hundreds would.
//! Bystanders notice none of it.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_broker::message::QoS;
use mqtt_broker::shard::bus::ToWorker;
use mqtt_broker::shard::limits::{ANSWER_WITHIN, ROUTE_CHANGES_MAX};
use mqtt_broker::storage::Crash;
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

fn slow_down_all(brokers: &Brokers) {
    let members = brokers.status(HOSTS[0]).expect("it runs").members;
    members.iter().for_each(|member| mqtt_replication::slow_down(member.origin.node, SLOW));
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
    slow_down_all(&brokers);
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
    slow_down_all(&brokers);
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
