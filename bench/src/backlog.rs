//! Measures a cluster of three whose back end is away while a fleet of devices goes on reporting.
//!
//! The cluster is measured *empty*, with the back end connected, and *full*, with all messages queued; both under the same load. In between
//! one node is killed and another gets a new disk. The third is never disturbed: its writes are counted, and the back end connects to it.

pub(crate) mod back_end;
pub mod drain;
pub(crate) mod fleet;
mod outcome;
mod tally;
pub(crate) mod usage;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::cluster;
use crate::figure::percentile;
use crate::running::Running;

use back_end::BackEnd;
use fleet::Fleet;
pub use outcome::Outcome;
use outcome::{Drain, State};
use usage::{Memory, Written};

const UNDISTURBED: usize = 0;
const RESTARTED: usize = 1;
const REPLACED: usize = 2;
/// How often a condition is checked, and how often memory and disks are read.
const POLL: Duration = Duration::from_millis(20);
const SAMPLE: Duration = Duration::from_secs(1);
/// How long a count may stand still before the wait for it ends.
const STALL_MAX: Duration = Duration::from_secs(60);
/// How long a node may take to catch up.
const CATCH_UP_MAX: Duration = Duration::from_secs(1800);

/// What to measure.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Devices, each with one message a second.
    pub devices: u32,
    /// Messages that are queued when the cluster is full.
    pub messages: u64,
    /// Messages a second of all devices while the queue fills, if that is more than their own pace.
    pub fill_rate: Option<u32>,
    /// The back end is a member of a message queue's group with this prefetch, not a session with its own queue.
    pub prefetch: Option<u16>,
    /// Load before each measured window.
    pub warm_up: Duration,
    /// Length of a measured window.
    pub window: Duration,
    /// Restarts after each window; the median counts.
    pub restarts: usize,
}

/// A measurement under way.
struct Bench<'c> {
    plan: Plan,
    cluster: &'c mut Running,
    fleet: Fleet,
    back_end: BackEnd,
    /// The highest values of each node since they were last taken.
    memory: Vec<Memory>,
    disk_bytes_max: u64,
    sampled: Instant,
    phases: Vec<(&'static str, Duration)>,
}

/// Runs all phases on a new cluster, and tells of each on the standard error.
pub fn run(cluster: &mut Running, plan: Plan) -> Result<Outcome> {
    ensure!(plan.devices > 0 && plan.restarts > 0, "no devices or no restarts, no result");
    let back_end = BackEnd::start(cluster.nodes[UNDISTURBED], plan.devices, plan.prefetch)?;
    let fleet = Fleet::start(&cluster.nodes, plan.devices)?;
    let (memory, sampled) = (vec![Memory::default(); cluster.nodes.len()], Instant::now());
    let mut bench = Bench { plan, cluster, fleet, back_end, memory, disk_bytes_max: 0, sampled, phases: Vec::new() };

    let empty = bench.phase("empty: window and restarts", Bench::measure)?;
    bench.back_end.set_away(true);
    let (written_before, acknowledged_before) = (bench.written()?, bench.fleet.acknowledged());
    bench.phase("filling the first third", |bench| bench.fill(plan.messages / 3))?;
    bench.phase("a node killed, until whole", |bench| bench.restart().map(drop))?;
    bench.phase("filling the second third", |bench| bench.fill(plan.messages / 3 * 2))?;
    bench.phase("a disk replaced, until whole", Bench::replace_disk)?;
    bench.phase("filling the rest", |bench| bench.fill(plan.messages))?;
    let filling = bench.take_memory()?;
    let full = bench.phase("full: window and restarts", Bench::measure)?;
    let written_away = (bench.written()?.since(written_before), bench.fleet.acknowledged() - acknowledged_before);
    let drain = bench.phase("draining", Bench::drain)?;
    let written_all = (bench.written()?.since(written_before), bench.fleet.acknowledged() - acknowledged_before);
    bench.phase("the last messages", Bench::finish)?;
    let disk_bytes_after = bench.phase("rest", |bench| bench.pause(plan.warm_up).and_then(|()| bench.disk_bytes()))?;
    Ok(Outcome {
        plan,
        counts: bench.back_end.counts(&bench.fleet.acknowledged_by_device()),
        disconnects: bench.fleet.disconnects(),
        empty,
        filling,
        full,
        drain,
        written_away,
        written_all,
        disk_bytes_max: bench.disk_bytes_max,
        disk_bytes_after,
        phases: bench.phases,
    })
}

impl Bench<'_> {
    fn phase<T>(&mut self, name: &'static str, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let begun = Instant::now();
        let result =
            work(self).with_context(|| format!("{name}; the nodes' last line: {}", self.cluster.last_words()))?;
        self.phases.push((name, begun.elapsed()));
        eprintln!("{name}: {:.1?}, {} messages queued", begun.elapsed(), self.backlog());
        Ok(result)
    }

    /// Measures a window at the devices' own pace, and then the restarts.
    fn measure(&mut self) -> Result<State> {
        self.fleet.set_rate(self.plan.devices);
        self.until_all_connected()?;
        self.pause(self.plan.warm_up)?;
        self.take_memory()?;
        let before = self.fleet.acknowledged();
        self.fleet.begin_timing();
        self.pause(self.plan.window)?;
        let waits_ns = self.fleet.end_timing();
        ensure!(!waits_ns.is_empty(), "no message was acknowledged within {:?}", self.plan.window);
        let rate = (self.fleet.acknowledged() - before) as f64 / self.plan.window.as_secs_f64();
        let memory = self.take_memory()?;
        let mut restarts = (0..self.plan.restarts).map(|_| self.restart()).collect::<Result<Vec<_>>>()?;
        restarts.sort_unstable();
        let [median, p99] = [0.5, 0.99].map(|share| Duration::from_nanos(percentile(&waits_ns, share)));
        eprintln!("{rate:.0} a second, PUBACK p99 {p99:.1?}, ready after {restarts:.1?}, {memory:?}");
        Ok(State { memory, rate, median, p99, restart: restarts[restarts.len() / 2] })
    }

    fn fill(&mut self, messages: u64) -> Result<()> {
        self.fleet.set_rate(self.plan.fill_rate.unwrap_or(0).max(self.plan.devices));
        let filled = self.until_zero(|bench| messages.saturating_sub(bench.backlog()))?;
        self.fleet.set_rate(self.plan.devices);
        ensure!(filled, "no message was acknowledged for {STALL_MAX:?}, with {} queued", self.backlog());
        Ok(())
    }

    /// Kills a node and waits until all is as before. Returns the time from its start until it is ready.
    fn restart(&mut self) -> Result<Duration> {
        self.cluster.restart(RESTARTED)?;
        let begun = Instant::now();
        cluster::wait_until_ready(self.cluster.nodes[RESTARTED], CATCH_UP_MAX)?;
        let ready = begun.elapsed();
        self.until_whole()?;
        Ok(ready)
    }

    fn replace_disk(&mut self) -> Result<()> {
        self.cluster.stop(REPLACED)?;
        std::fs::remove_dir_all(cluster::data_dir(self.cluster.folder(), REPLACED))?;
        self.cluster.start_again(REPLACED)?;
        cluster::wait_until_ready(self.cluster.nodes[REPLACED], CATCH_UP_MAX)?;
        self.until_whole()
    }

    /// Lets the back end return, and waits until it is less than a second behind the devices, or gains on them no more.
    fn drain(&mut self) -> Result<Drain> {
        self.take_memory()?;
        let (queued, acknowledged, arrived) = (self.backlog(), self.fleet.acknowledged(), self.back_end.arrived());
        let begun = Instant::now();
        self.back_end.set_away(false);
        let caught_up = self.until_zero(|bench| bench.backlog().saturating_sub(bench.plan.devices.into()))?;
        let per_second = |count: u64| count as f64 / begun.elapsed().as_secs_f64();
        Ok(Drain {
            queued,
            caught_up,
            rate: per_second(self.back_end.arrived() - arrived),
            publish_rate: per_second(self.fleet.acknowledged() - acknowledged),
            memory: self.take_memory()?,
        })
    }

    /// Stops the devices, and waits for what is under way. What does not come is counted as lost.
    fn finish(&mut self) -> Result<()> {
        self.fleet.set_rate(0);
        self.until_zero(|bench| bench.fleet.unacknowledged())?;
        self.until_zero(|bench| bench.fleet.acknowledged().saturating_sub(bench.back_end.arrived())).map(drop)
    }

    /// Acknowledged messages that are newer than what the back end has from their devices.
    fn backlog(&self) -> u64 {
        self.fleet.acknowledged().saturating_sub(self.back_end.passed())
    }

    fn until_whole(&mut self) -> Result<()> {
        let begun = Instant::now();
        // The others may say what was true before the fault, so the devices of the node come first.
        self.pause(SAMPLE)?;
        self.until_all_connected()?;
        while let Err(error) = cluster::wait_until_whole(&self.cluster.nodes, Duration::ZERO) {
            ensure!(begun.elapsed() < CATCH_UP_MAX, "after {CATCH_UP_MAX:?}: {error:#}");
            self.pause(SAMPLE / 4)?;
        }
        Ok(())
    }

    fn until_all_connected(&mut self) -> Result<()> {
        let absent = |bench: &Self| u64::from(bench.plan.devices).saturating_sub(bench.fleet.connected());
        ensure!(self.until_zero(absent)?, "{} devices cannot connect; see `ulimit -n`", absent(self));
        Ok(())
    }

    /// Waits until `rest` is zero; false if it has not fallen for [`STALL_MAX`].
    fn until_zero(&mut self, rest: impl Fn(&Self) -> u64) -> Result<bool> {
        let (mut lowest, mut fell) = (rest(self), Instant::now());
        while lowest > 0 && fell.elapsed() < STALL_MAX {
            self.pause(POLL)?;
            let now = rest(self);
            if now < lowest {
                (lowest, fell) = (now, Instant::now());
            }
        }
        Ok(lowest == 0)
    }

    fn pause(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        while let Some(rest) = end.checked_duration_since(Instant::now()) {
            std::thread::sleep(rest.min(SAMPLE));
            if self.sampled.elapsed() >= SAMPLE {
                self.sample()?;
            }
        }
        Ok(())
    }

    fn sample(&mut self) -> Result<()> {
        self.back_end.check()?;
        for (node, highest) in self.memory.iter_mut().enumerate() {
            let memory = Memory::of(self.cluster.process_id(node)).with_context(|| format!("node {node} has ended"))?;
            *highest = highest.max(memory);
        }
        self.disk_bytes_max = self.disk_bytes_max.max(self.disk_bytes()?);
        self.sampled = Instant::now();
        Ok(())
    }

    fn take_memory(&mut self) -> Result<Vec<Memory>> {
        self.sample()?;
        Ok(std::mem::replace(&mut self.memory, vec![Memory::default(); self.cluster.nodes.len()]))
    }

    fn disk_bytes(&self) -> Result<u64> {
        Ok(usage::disk_bytes(&cluster::data_dir(self.cluster.folder(), UNDISTURBED))?)
    }

    fn written(&self) -> Result<Written> {
        Written::of(self.cluster.process_id(UNDISTURBED))
    }
}
