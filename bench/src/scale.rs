//! Measures how brokers grow: with persistent sessions, with queued messages, with what a node has missed, and with connections.
//! Each is measured, and printed, at a hundredth, a tenth and all of its size.

mod growth;
mod picture;

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};

use crate::client::{self, Client};
use crate::figure::percentile;
use crate::publisher::{self, Publisher};
use crate::running::Running;
use crate::{cluster, wire};

use growth::Cell;
pub use growth::Growth;
pub use picture::picture;

/// Explains the headings of the results.
pub const LEGEND: &str = "A wait is that of another client for the PUBACK of a stored message; p99: 99 of 100 within. A snapshot of 0 ms: none reached 1 MiB.";

/// Clients that a thread connects before it closes their connections.
const BATCH: usize = 1000;
/// Threads that connect clients.
const THREADS: usize = 4;
/// Memory is read after so long without load.
const SETTLE: Duration = Duration::from_secs(2);
/// Publishes that are sent before their PUBACKs are read.
const WINDOW: usize = 64;
/// Persistent sessions that share the queued messages.
const QUEUES: usize = 100;
/// The topic of all of them, and the payload of its messages.
const QUEUED_TOPIC: &str = "scale/all";
const QUEUED_BYTES: usize = 64;
/// Payload of the messages that a node misses.
const MISSED_BYTES: usize = 16 << 10;
/// Topics of the probe, enough to reach every shard.
const PROBED_TOPICS: usize = 64;
const PROBE_PAUSE: Duration = Duration::from_millis(5);
/// How long the probe runs before a node returns, for waits to compare with.
const PROBE_BEFORE: Duration = Duration::from_secs(10);
/// How long a node may take to catch up, which the others slow down on purpose.
const CATCH_UP_MAX: Duration = Duration::from_secs(600);

/// Makes so many persistent sessions with a subscription each, whose clients are away.
pub fn sessions(cluster: &mut Running, count: usize) -> Result<Growth> {
    fill(cluster, "persistent sessions", steps(count), |nodes, numbers| make(nodes, numbers, own_topic))
}

/// Queues so many messages for [`QUEUES`] persistent sessions whose clients are away.
pub fn queued(cluster: &mut Running, count: usize) -> Result<Growth> {
    make(&cluster.nodes, 0..QUEUES, |_| QUEUED_TOPIC.into())?;
    let sizes = steps(count.div_ceil(QUEUES)).into_iter().map(|publishes| publishes * QUEUES).collect();
    fill(cluster, "queued messages", sizes, |nodes, numbers| {
        store(nodes[0], numbers.len() / QUEUES, |_| QUEUED_TOPIC.into(), QUEUED_BYTES)
    })
}

/// Stops a node, stores so many megabytes of queued messages without it, starts it again, and measures how long it takes to catch up
/// and how long others wait meanwhile.
pub fn missed(cluster: &mut Running, megabytes: usize) -> Result<Growth> {
    make(&cluster.nodes, 0..QUEUES, own_topic)?;
    let (node, away) = (cluster.nodes[0], cluster.nodes.len() - 1);
    let to_all_shards = publisher::one_for_each_shard(node)?;
    Growth::measure("MB that a node missed", steps(megabytes), |step| {
        let publisher = Publisher::connect(node)?;
        cluster.stop(away)?;
        publisher.insist(&to_all_shards)?;
        store(node, (step.end << 20) / MISSED_BYTES, |number| own_topic(number % QUEUES), MISSED_BYTES)?;
        // What the nodes still do for those messages would flatter the comparison.
        std::thread::sleep(SETTLE);
        let before = probing(node, || {
            std::thread::sleep(PROBE_BEFORE);
            Ok(())
        })?;
        cluster.start_again(away)?;
        let during = probing(node, || cluster::wait_until_whole(&cluster.nodes, CATCH_UP_MAX))?;
        Ok(vec![
            ("p99 wait before, ms", before.p99_ms),
            ("p99 wait in catch-up, ms", during.p99_ms),
            ("times the p99 before", during.p99_ms / before.p99_ms),
            ("longest before, ms", before.longest_ms),
            ("longest in catch-up, ms", during.longest_ms),
            ("whole after, s", during.took.as_secs_f64()),
        ])
    })
}

/// Opens so many connections with a subscription each to one node.
pub fn connections(node: &mut Running, count: usize) -> Result<Growth> {
    let (empty, mut open) = (memory(node)?, Vec::with_capacity(count));
    let subscriber = |number| Client::subscriber(own_id(number), own_topic(number), 0);
    let connect = |numbers: Range<usize>| client::open(&node.nodes, &numbers.map(subscriber).collect::<Vec<_>>());
    Growth::measure("connections", steps(count), |step| {
        cost(node, empty, step, |numbers| in_parallel(numbers, connect).map(|more| open.extend(more)))
    })
}

/// Lets `add` fill a cluster to each of the sizes, and kills a node at each.
fn fill(
    cluster: &mut Running,
    what: &'static str,
    sizes: Vec<usize>,
    add: impl Fn(&[SocketAddr], Range<usize>) -> Result<()>,
) -> Result<Growth> {
    let empty = memory(cluster)?;
    Growth::measure(what, sizes, |step| {
        let mut cells = cost(cluster, empty, step, |numbers| add(&cluster.nodes, numbers))?;
        let log = cluster.log();
        cells.push(("snapshot, ms", longest_snapshot(&log, "took_ms=")));
        cells.push(("its pause, ms", longest_snapshot(&log, "paused_ms=")));
        cells.push(("whole after SIGKILL, s", killed_and_whole(cluster)?.as_secs_f64()));
        Ok(cells)
    })
}

/// The highest value of a field in the log lines about snapshots; 0 if none was large enough to be logged.
fn longest_snapshot(log: &str, field: &str) -> f64 {
    let words = log.lines().filter(|line| line.contains("made a snapshot")).flat_map(str::split_whitespace);
    words.filter_map(|word| word.strip_prefix(field)?.parse().ok()).fold(0.0, f64::max)
}

/// What it costs to `add` the things with these numbers to brokers that took `empty` bytes without any.
fn cost(
    brokers: &Running,
    empty: u64,
    numbers: Range<usize>,
    add: impl FnOnce(Range<usize>) -> Result<()>,
) -> Result<Vec<Cell>> {
    let probed = probing(brokers.nodes[0], || add(numbers.clone()))?;
    Ok(vec![
        ("bytes each, all nodes", memory(brokers)?.saturating_sub(empty) as f64 / numbers.end as f64),
        ("added a second", numbers.len() as f64 / probed.took.as_secs_f64()),
        ("p99 wait, ms", probed.p99_ms),
        ("longest wait, ms", probed.longest_ms),
    ])
}

/// A hundredth, a tenth, and all, without zeros and repetitions.
fn steps(count: usize) -> Vec<usize> {
    let mut steps: Vec<usize> = [count / 100, count / 10, count].into_iter().filter(|step| *step > 0).collect();
    steps.dedup();
    steps
}

fn memory(brokers: &Running) -> Result<u64> {
    std::thread::sleep(SETTLE);
    brokers.memory()
}

fn killed_and_whole(cluster: &mut Running) -> Result<Duration> {
    cluster.restart(cluster.nodes.len() - 1)?;
    let begun = Instant::now();
    cluster::wait_until_whole(&cluster.nodes, CATCH_UP_MAX)?;
    Ok(begun.elapsed())
}

pub(crate) fn own_id(number: usize) -> String {
    format!("scale-{number}")
}

pub(crate) fn own_topic(number: usize) -> String {
    format!("scale/{number}")
}

/// Persistent sessions whose clients are away, each subscribed to the `topic` of its number.
pub(crate) fn make(nodes: &[SocketAddr], numbers: Range<usize>, topic: fn(usize) -> String) -> Result<()> {
    let client = |number| Client { persistent: true, ..Client::subscriber(own_id(number), topic(number), 1) };
    in_parallel(numbers, |numbers| {
        let mut streams = client::open(nodes, &numbers.map(client).collect::<Vec<_>>())?;
        for stream in &mut streams {
            stream.write_all(&wire::DISCONNECT)?;
        }
        // The end that closes first stays in TIME_WAIT. If that is the broker's, the client's port is free again at once.
        for stream in &mut streams {
            stream.read_to_end(&mut Vec::new()).context("waiting for the broker to close a connection")?;
        }
        Ok(Vec::<()>::new())
    })?;
    Ok(())
}

/// Does `work` for parts of `numbers`, in [`THREADS`] threads.
fn in_parallel<T: Send>(numbers: Range<usize>, work: impl Fn(Range<usize>) -> Result<Vec<T>> + Sync) -> Result<Vec<T>> {
    std::thread::scope(|threads| {
        let part = |thread: usize| {
            let (work, numbers) = (&work, numbers.clone());
            threads.spawn(move || {
                let mut done = Vec::new();
                for first in numbers.clone().step_by(BATCH).skip(thread).step_by(THREADS) {
                    done.append(&mut work(first..numbers.end.min(first + BATCH))?);
                }
                anyhow::Ok(done)
            })
        };
        let parts: Vec<_> = (0..THREADS).map(part).collect();
        let mut all = Vec::new();
        for part in parts {
            all.append(&mut part.join().map_err(|_| anyhow::anyhow!("a thread panicked"))??);
        }
        Ok(all)
    })
}

/// Publishes so many messages of `bytes` bytes at QoS 1.
fn store(node: SocketAddr, count: usize, topic: impl Fn(usize) -> String, bytes: usize) -> Result<()> {
    let mut publisher = Publisher::connect(node)?;
    let payload = vec![b'x'; bytes];
    for first in (0..count).step_by(WINDOW) {
        let window = first..count.min(first + WINDOW);
        publisher.store(&window.map(|number| wire::publish(&topic(number), 1, &payload)).collect::<Vec<_>>())?;
    }
    Ok(())
}

/// How long some work took, and how long the stored messages of another client waited for their PUBACKs meanwhile.
struct Probed {
    took: Duration,
    p99_ms: f64,
    longest_ms: f64,
}

/// What another client of `node` experiences during `work`.
fn probing(node: SocketAddr, work: impl FnOnce() -> Result<()>) -> Result<Probed> {
    let (begun, publisher, done) = (Instant::now(), Publisher::connect(node)?, AtomicBool::new(false));
    std::thread::scope(|threads| {
        let probe = threads.spawn(|| probe(publisher, &done));
        let worked = work().map(|()| begun.elapsed());
        done.store(true, Ordering::Relaxed);
        let took = worked?;
        let waits_ns = probe.join().map_err(|_| anyhow::anyhow!("the probe panicked"))??;
        let [p99_ms, longest_ms] = [0.99, 1.0].map(|share| percentile(&waits_ns, share) as f64 / 1e6);
        Ok(Probed { took, p99_ms, longest_ms })
    })
}

/// Stores retained messages one by one until `done`, and returns their waits in nanoseconds, sorted.
fn probe(mut publisher: Publisher, done: &AtomicBool) -> Result<Vec<u64>> {
    let mut waits_ns = Vec::new();
    for topic in (0..PROBED_TOPICS).cycle() {
        let publish = publisher::retained(&format!("scale-probe/{topic}"));
        let begun = Instant::now();
        publisher.store(&[publish])?;
        waits_ns.push(begun.elapsed().as_nanos() as u64);
        if done.load(Ordering::Relaxed) {
            break;
        }
        std::thread::sleep(PROBE_PAUSE);
    }
    waits_ns.sort_unstable();
    Ok(waits_ns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_a_line_for_each_size_that_is_one() {
        assert_eq!(steps(100_000), [1000, 10_000, 100_000]);
        assert_eq!(steps(50), [5, 50]);
        assert_eq!(steps(1), [1]);
    }

    #[test]
    fn the_longest_snapshot_is_read_from_the_log() {
        let log =
            "made a snapshot took_ms=30 paused_ms=7\nsomething else took_ms=99\nmade a snapshot took_ms=12 paused_ms=9";
        assert_eq!(["took_ms=", "paused_ms="].map(|field| longest_snapshot(log, field)), [30.0, 9.0]);
    }

    #[test]
    fn every_number_is_worked_on_once() -> Result<()> {
        let mut done = in_parallel(3..12_345, |numbers| Ok(numbers.collect()))?;
        done.sort_unstable();
        assert_eq!(done, (3..12_345).collect::<Vec<_>>());
        Ok(())
    }
}
