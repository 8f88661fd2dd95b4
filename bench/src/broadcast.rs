//! Measures what absent devices cost a cluster of three with default volumes: the memory for a broadcast, and the disk space that a few
//! forgotten sessions hold among many that are read.

mod devices;

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};

use crate::backlog::usage::Memory;
use crate::broker::ensure_on_disk;
use crate::cluster;
use crate::publisher::Publisher;
use crate::running::Running;
use crate::wire;

use devices::{BROADCAST_TOPIC, Devices, own_topic, payload};

const MIB: u64 = 1 << 20;
/// The operator's default volume.
const STORE_BYTES: u64 = 1 << 30;
/// The target for the growth of a node's memory.
const GROWTH_BYTES_MAX: u64 = 256 * MIB;
/// The target for segments is twice their live bytes, and so much for each shard.
const SHARD_SLACK_BYTES: u64 = 4 * MIB;
/// One device in so many is forgotten.
const FORGOTTEN_EVERY: usize = 32;
/// So many devices get messages of their own, at most.
const ADDRESSED_MAX: usize = 640;
/// What each of them gets in a round.
const ROUND_MESSAGES: u32 = 8;
const SAMPLE: Duration = Duration::from_millis(50);
/// Compaction is over when the segments have not changed for so long.
const CALM: Duration = Duration::from_secs(15);
const COMPACTION_MAX: Duration = Duration::from_secs(300);

/// What to measure.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Plan {
    /// Absent devices; more than the limit of descriptors needs `ulimit -n`
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    devices: u32,
    /// Messages of the broadcast
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..))]
    messages: u32,
    /// Size of each payload
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(8..=1_000_000))]
    payload_bytes: u32,
    /// Milliseconds that a device takes for each message of the broadcast
    #[arg(long, default_value_t = 1_000)]
    handling_ms: u64,
    /// Rounds in which devices get messages of their own, and all but the forgotten ones read them
    #[arg(long, default_value_t = 10)]
    rounds: u32,
}

/// Prints the results of both measurements, each from a new cluster. Fails if a message is lost.
pub fn run(program: &Path, plan: Plan) -> Result<()> {
    println!("| | target | measured |\n| --- | ---: | ---: |");
    let mut lost = 0;
    for measure in [measure_broadcast, measure_segments] {
        let cluster = start(program)?;
        lost += measure(&cluster, plan).with_context(|| format!("the nodes' last line: {}", cluster.last_words()))?;
    }
    ensure!(lost == 0, "{lost} acknowledged messages were lost");
    Ok(())
}

fn start(program: &Path) -> Result<Running> {
    let folder = tempfile::tempdir()?;
    ensure_on_disk(folder.path())?;
    let (commands, nodes) = cluster::ours(program, folder.path(), || Command::new("env"))?;
    cluster::configure(folder.path(), cluster::NODES, &format!("storage: {{ size_bytes: {STORE_BYTES} }}"))?;
    let running = Running::start("mqtt-broker", commands, nodes, folder)?;
    cluster::wait_until_all_lead(&running.nodes)?;
    Ok(running)
}

/// Returns the number of lost messages.
fn measure_broadcast(cluster: &Running, plan: Plan) -> Result<usize> {
    let (nodes, all) = (&cluster.nodes, Vec::from_iter(0..plan.devices as usize));
    let devices = Devices::subscribe(nodes, &all, plan.payload_bytes, |_| BROADCAST_TOPIC.to_owned())?;
    let before = memory(cluster)?;
    let ((), absent) = with_peak_memory(cluster, || {
        let publish = |number| wire::publish(BROADCAST_TOPIC, 1, &payload(BROADCAST_TOPIC, number, plan.payload_bytes));
        Publisher::connect(nodes[0])?.store(&Vec::from_iter((0..plan.messages).map(publish)))
    })?;
    let (begun, handling) = (Instant::now(), Duration::from_millis(plan.handling_ms));
    let (tally, reading) = with_peak_memory(cluster, || devices.read(&all, 0..plan.messages, handling))?;

    println!("| lost of {} broadcast messages | 0 | {} |", all.len() * plan.messages as usize, tally.lost);
    for (phase, peaks) in [("are away", absent), ("read", reading)] {
        let growth = in_mib(peaks.iter().zip(&before).map(|(peak, before)| peak.saturating_sub(*before)));
        let target = GROWTH_BYTES_MAX / MIB;
        println!("| peak growth of each node's memory while the devices {phase}, MiB | {target} | {growth} |");
    }
    println!("| until all devices have read, s | | {:.0} |", begun.elapsed().as_secs_f64());
    println!("| connections that were refused or ended | | {} |", tally.retries);
    Ok(tally.lost)
}

/// Returns the number of lost messages.
fn measure_segments(cluster: &Running, plan: Plan) -> Result<usize> {
    let all = Vec::from_iter(0..ADDRESSED_MAX.min(plan.devices as usize));
    let devices = Devices::subscribe(&cluster.nodes, &all, plan.payload_bytes, own_topic)?;
    let (forgotten, others): (Vec<usize>, Vec<usize>) = all.iter().partition(|device| *device % FORGOTTEN_EVERY == 0);
    let (messages, mut lost) = (plan.rounds * ROUND_MESSAGES, 0);
    for round in 0..plan.rounds {
        let numbers = round * ROUND_MESSAGES..(round + 1) * ROUND_MESSAGES;
        publish_to_each(cluster, &all, numbers.clone(), plan.payload_bytes)?;
        lost += devices.read(&others, numbers, Duration::ZERO)?.lost;
    }
    let segments = in_mib(compacted_bytes(cluster)?);
    lost += devices.read(&forgotten, 0..messages, Duration::ZERO)?.lost;

    let live = forgotten.len() as u64 * u64::from(messages) * u64::from(plan.payload_bytes);
    let target = 2 * live + u64::from(cluster::shards(cluster.nodes[0])?) * SHARD_SLACK_BYTES;
    println!("| lost of {} messages to single devices | 0 | {lost} |", all.len() * messages as usize);
    println!("| live payloads of {} forgotten sessions, MiB | | {} |", forgotten.len(), in_mib([live]));
    println!("| segment files of each node after compaction, MiB | {} | {segments} |", in_mib([target]));
    Ok(lost)
}

fn publish_to_each(cluster: &Running, devices: &[usize], numbers: Range<u32>, payload_bytes: u32) -> Result<()> {
    for number in numbers {
        let publish = |topic: String| wire::publish(&topic, 1, &payload(&topic, number, payload_bytes));
        let publishes = Vec::from_iter(devices.iter().copied().map(own_topic).map(publish));
        Publisher::connect(cluster.nodes[0])?.insist(&publishes)?;
    }
    Ok(())
}

/// The anonymous memory of each node.
fn memory(cluster: &Running) -> Result<Vec<u64>> {
    cluster.process_ids().map(|process| Ok(Memory::of(process).context("a node has ended")?.anonymous)).collect()
}

/// Also returns the highest [`memory`] during the work.
fn with_peak_memory<T: Send>(cluster: &Running, work: impl FnOnce() -> Result<T> + Send) -> Result<(T, Vec<u64>)> {
    std::thread::scope(|scope| {
        let (mut peaks, work) = (memory(cluster)?, scope.spawn(work));
        while !work.is_finished() {
            std::thread::sleep(SAMPLE);
            peaks.iter_mut().zip(memory(cluster)?).for_each(|(peak, now)| *peak = now.max(*peak));
        }
        Ok((work.join().map_err(|_| anyhow!("the clients have panicked"))??, peaks))
    })
}

/// The size of each node's segment files, once it stays as it is.
fn compacted_bytes(cluster: &Running) -> Result<Vec<u64>> {
    let (begun, mut changed, mut sizes) = (Instant::now(), Instant::now(), Vec::new());
    while changed.elapsed() < CALM {
        ensure!(begun.elapsed() < COMPACTION_MAX, "the segments still change after {COMPACTION_MAX:?}");
        let folders = (0..cluster.nodes.len()).map(|node| cluster::data_dir(cluster.folder(), node));
        let now = folders.map(|folder| segment_bytes(&folder)).collect::<Result<Vec<_>>>()?;
        if now != sizes {
            (sizes, changed) = (now, Instant::now());
        }
        std::thread::sleep(SAMPLE);
    }
    Ok(sizes)
}

fn segment_bytes(folder: &Path) -> Result<u64> {
    let files = fs::read_dir(folder)?.flatten().filter(|file| file.file_name().to_string_lossy().starts_with("queue-"));
    // A file may have been removed since it was listed.
    Ok(files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum())
}

fn in_mib(sizes: impl IntoIterator<Item = u64>) -> String {
    Vec::from_iter(sizes.into_iter().map(|bytes| format!("{:.1}", bytes as f64 / MIB as f64))).join(", ")
}
