//! Measures what other clients notice while many devices wait for room in a full store, and continue when the store grows.
//!
//! An absent session on the devices' topics has filled the store. At the end it must get each of their messages, once and in order.

use std::convert::Infallible;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use clap::{Args, value_parser};
use mqtt_bench::wire;
use tokio::sync::Semaphore;

use super::bystanders::{self, report};
use super::connection::{Connection, Failure, back_off, number_in, payload, within};
use super::folder::Folder;
use super::nodes::{Nodes, USUAL, find_program};
use super::options::{DEVICES_MAX, NodeOptions};
use super::thread::{Shared, Thread};

const STORE_BYTES: u64 = 128 << 20;
const MESSAGES_EACH: u32 = 3;
const PAYLOAD_BYTES: usize = 200;
const FILLING_BYTES: usize = 64 << 10;
/// A second absent session gets so many messages after the first is full, so that the first has no room for small ones either.
const BALLAST_MESSAGES: u32 = 32;
const CONNECTING_MAX: usize = 500;
/// A publisher that has no PUBACK for so long waits for room. The shards also get this time to answer the devices' messages.
const REST: Duration = Duration::from_secs(3);

/// What to measure.
#[derive(Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) nodes: NodeOptions,
    /// Number of devices; it must be a thousand below `ulimit -Hn`
    #[arg(long, value_parser = value_parser!(u32).range(1..=50_000), default_value_t = 10_000)]
    devices: u32,
    /// Seconds of calm, and of waiting
    #[arg(long, value_parser = value_parser!(u64).range(1..), default_value_t = 10)]
    seconds: u64,
    /// The longest that a bystander may wait
    #[arg(long, default_value_t = 1000)]
    wait_ms_max: u64,
}

/// How many devices have reached each step.
#[derive(Default)]
struct Tally {
    connected: u32,
    pinged: u32,
    acknowledged: u32,
    disconnected: u32,
    pubacks: u32,
}

/// What the devices share.
struct Fleet {
    door: Semaphore,
    /// The devices publish when it is closed.
    start: Semaphore,
    tally: Shared<Tally>,
}

/// Measures the broker `program`, and prints a line for each step. Fails if a bystander waits too long, or a device is disconnected.
pub(crate) fn run(program: &Path, options: &Options) -> Result<()> {
    let (program, folder) = (find_program(program)?, Folder::open(options.nodes.data.as_deref())?);
    folder.clear()?;
    let mut nodes = Nodes::prepare(&program, &folder, &options.nodes)?;
    let size_file = folder.running().join("storage-size");
    fs::write(&size_file, STORE_BYTES.to_string())?;
    nodes.start(USUAL)?;
    nodes.until_failover_ready()?;
    let (devices, addresses) = (options.devices, nodes.addresses(USUAL));
    let tally = Shared::<Tally>::default();
    let fleet =
        Arc::new(Fleet { door: Semaphore::new(CONNECTING_MAX), start: Semaphore::new(0), tally: tally.clone() });
    let device = |number| run_device(number, addresses[number as usize % addresses.len()], fleet.clone());
    let _devices = Thread::spawn("devices", (0..devices).map(device))?;
    nodes.until("all devices are connected", |_| Ok(tally.lock().connected == devices))?;
    block_on(nodes.patience, fill(addresses[0]))?;

    let (others, spawned) = (Shared::default(), Instant::now());
    let _bystanders = bystanders::spawn(&others, &addresses, None)?;
    nodes.until("the bystanders are served", |_| Ok(others.lock().are_served(spawned)))?;
    others.lock().disturbed.clear();
    let (wait_max, watched) = (Duration::from_millis(options.wait_ms_max), Duration::from_secs(options.seconds));
    let watch = |nodes: &mut Nodes<'_>, step: &str| {
        let (begun, before) = (Instant::now(), nodes.cpu_time()?);
        nodes.wait(watched)?;
        let percent = 100.0 * nodes.cpu_time()?.saturating_sub(before).div_duration_f64(begun.elapsed());
        anyhow::Ok(report(&format!("{step}: the brokers have used {percent:.1} % of a core"), begun, &others, wait_max))
    };
    let until_all = |nodes: &mut Nodes<'_>, what: &str, count: fn(&Tally) -> u32| {
        nodes.until(what, |_| {
            let tally = tally.lock();
            ensure!(tally.disconnected == 0, "{} devices were disconnected", tally.disconnected);
            Ok(count(&tally) == devices)
        })
    };
    let mut was_calm = watch(&mut nodes, "calm")?;

    let begun = Instant::now();
    fleet.start.close();
    until_all(&mut nodes, "all pings are answered", |tally| tally.pinged)?;
    nodes.wait(REST)?;
    was_calm &= report(&format!("begin: {devices} wait"), begun, &others, wait_max);
    was_calm &= watch(&mut nodes, "wait")?;
    let early = tally.lock().pubacks;
    ensure!(early == 0, "{early} messages were acknowledged although the store was full");

    let begun = Instant::now();
    fs::write(&size_file, (4 * STORE_BYTES).to_string())?;
    until_all(&mut nodes, "all messages are acknowledged", |tally| tally.acknowledged)?;
    was_calm &= report(&format!("resume: {devices} are acknowledged"), begun, &others, wait_max);

    block_on(nodes.patience, read_archive(addresses[0], devices))?;
    println!(
        "{} messages have arrived once and in order | RSS peak {} MiB",
        devices * MESSAGES_EACH,
        nodes.take_peak_mib()
    );
    ensure!(was_calm, "a bystander was refused or disconnected, or waited for longer than --wait-ms-max");
    Ok(())
}

fn block_on(patience: Duration, work: impl Future<Output = Result<(), Failure>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime
        .block_on(within(patience, work))
        .map_err(|failure| anyhow!("the absent session or its publisher: {failure}"))
}

/// Leaves two sessions, and publishes to the archive until a message waits.
async fn fill(node: SocketAddr) -> Result<(), Failure> {
    for (id, filter) in [("archive", "telemetry/#"), ("ballast", "ballast")] {
        let mut connection = Connection::open(DEVICES_MAX, node, id, true).await?;
        connection.subscribe(&[filter]);
        connection.wait_for(wire::SUBACK).await?;
        connection.leave().await;
    }
    for (topic, messages_max) in
        [("telemetry/old", (STORE_BYTES / FILLING_BYTES as u64) as u32), ("ballast", BALLAST_MESSAGES)]
    {
        let mut connection = Connection::open(DEVICES_MAX, node, "filler", false).await?;
        for number in 0..messages_max {
            connection.publish(topic, &payload(number, 0, FILLING_BYTES), 0);
            let Ok(answered) = tokio::time::timeout(REST, connection.wait_for(wire::PUBACK)).await else { break };
            answered?;
        }
    }
    Ok(())
}

async fn read_archive(node: SocketAddr, devices: u32) -> Result<(), Failure> {
    let mut connection = Connection::open(DEVICES_MAX, node, "archive", true).await?;
    let (mut counts, mut missing) = (vec![0; devices as usize], devices * MESSAGES_EACH);
    while missing > 0 {
        let packet = connection.receive().await?;
        let is_of_device = wire::kind(&packet) == wire::PUBLISH && wire::payload(&packet).len() == PAYLOAD_BYTES;
        if let Some(number) = is_of_device.then(|| number_in(wire::payload(&packet))).flatten() {
            let count = counts.get_mut((number / MESSAGES_EACH) as usize).ok_or("a message of no device")?;
            if *count != number % MESSAGES_EACH {
                return Err("a message came twice, or out of order");
            }
            (*count, missing) = (*count + 1, missing - 1);
        }
    }
    Ok(())
}

async fn run_device(number: u32, node: SocketAddr, fleet: Arc<Fleet>) {
    let connection = loop {
        let permit = fleet.door.acquire().await;
        if let Ok(connection) = Connection::open(number, node, &format!("device-{number}"), true).await {
            break connection;
        }
        drop(permit);
        back_off().await;
    };
    fleet.tally.lock().connected += 1;
    let _ = fleet.start.acquire().await;
    let _ = publish(number, connection, &fleet.tally).await;
    fleet.tally.lock().disconnected += 1;
}

async fn publish(device: u32, mut connection: Connection, tally: &Shared<Tally>) -> Result<Infallible, Failure> {
    for number in device * MESSAGES_EACH..(device + 1) * MESSAGES_EACH {
        connection.publish(&format!("telemetry/{device}"), &payload(number, 0, PAYLOAD_BYTES), 0);
    }
    connection.ping();
    let mut pubacks = 0;
    loop {
        let kind = wire::kind(&connection.receive().await?);
        let mut tally = tally.lock();
        tally.pinged += u32::from(kind == wire::PINGRESP);
        if kind == wire::PUBACK {
            pubacks += 1;
            tally.pubacks += 1;
            tally.acknowledged += u32::from(pubacks == MESSAGES_EACH);
        }
    }
}
