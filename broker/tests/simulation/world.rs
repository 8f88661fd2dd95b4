//! The world of a simulated cluster: hosts with disks, a network, one thread and one clock, all from a seed.
//!
//! A process is a `LocalSet` of its own inside the world's: killing it drops all of its tasks at once, wherever they are.
//! What happens is written into a history, which the same seed must repeat word for word.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::{Future, poll_fn};
use std::rc::Rc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Once};
use std::task::{Poll, Waker};
use std::time::Duration;

use mqtt_cluster::links::net::Net;
use mqtt_cluster::links::net::memory::MemoryNet;
use mqtt_cluster::links::net::memory::Shape;
use mqtt_replication as replication;
use mqtt_storage::disk::FileName;
use mqtt_storage::{Crash, Faults, SimulatedDisk};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::runtime::Runtime;
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::{Instant, sleep};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

use crate::replicas::Replicas;

/// Every operation of a disk takes up to this long.
const DISK_DELAY_MAX: Duration = Duration::from_millis(3);

/// How long a message takes in a data center, one way, in microseconds: at least and at most.
const LATENCY_US_MIN: u64 = 50;
const LATENCY_US_MAX: u64 = 300;

/// Lines of history that a failure shows.
const HISTORY_SHOWN: usize = 60;

/// Hosts by name, and what is between them.
pub(crate) struct World {
    net: MemoryNet,
    hosts: RefCell<BTreeMap<String, Host>>,
    /// How long a message usually takes at most, one way.
    latency_us_max: Cell<u64>,
    /// Nodes that there have been.
    nodes: Cell<u64>,
    rng: RefCell<StdRng>,
    start: Instant,
    history: RefCell<Vec<String>>,
    /// From when to when a process stood still.
    pub stood_still: RefCell<Vec<(Instant, Instant)>>,
}

struct Host {
    volume: Volume,
    process: Option<JoinHandle<()>>,
    clocks: Clocks,
    pause: Rc<Pause>,
}

/// The data of a node: what a process finds when it starts.
struct Volume {
    disk: SimulatedDisk,
    /// The node that was first started on it.
    node: u64,
    /// How often a process was started on it.
    starts: Rc<Cell<u64>>,
}

/// A copy of a volume, as a backup has it.
pub(crate) struct VolumeCopy {
    files: Vec<(FileName, Vec<u8>)>,
    node: u64,
    starts: u64,
}

/// What the wall clocks show when the world begins.
const EPOCH_MS: u64 = 1_800_000_000_000;

/// The clocks of a host: those of the world, set otherwise by so many milliseconds.
#[derive(Clone)]
pub(crate) struct Clocks {
    start: Instant,
    steady_ahead_ms: Arc<AtomicI64>,
    wall_ahead_ms: Arc<AtomicI64>,
}

impl Clocks {
    /// For a process on the host.
    pub(crate) fn clock(&self) -> mqtt_runtime::clock::Clock {
        let shows = |from_ms: u64, ahead_ms: &Arc<AtomicI64>| {
            let (start, ahead_ms) = (self.start, ahead_ms.clone());
            Box::new(move || {
                let world_ms = from_ms + start.elapsed().as_millis() as u64;
                world_ms.saturating_add_signed(ahead_ms.load(Ordering::Relaxed))
            })
        };
        mqtt_runtime::clock::Clock::of(shows(10_000_000, &self.steady_ahead_ms), shows(EPOCH_MS, &self.wall_ahead_ms))
    }
}

/// Whether a process stands still, as after SIGSTOP.
#[derive(Default)]
struct Pause {
    stands_still: Cell<bool>,
    goes_on: RefCell<Option<Waker>>,
}

impl Pause {
    fn set(&self, stands_still: bool) {
        self.stands_still.set(stands_still);
        if let Some(waker) = self.goes_on.take() {
            waker.wake();
        }
    }
}

/// What a process finds on its host.
pub(crate) struct Place {
    pub host: String,
    pub net: Rc<dyn Net>,
    pub disk: SimulatedDisk,
    pub clocks: Clocks,
    /// Different in every run.
    pub seed: u64,
    /// The node whose volume this is, from 1.
    pub node: u64,
    /// Counts the processes that were started on this volume, from 1.
    pub run: u64,
    /// The same count, for a process that learns that it should be higher.
    pub starts: Rc<Cell<u64>>,
}

#[cfg(tokio_unstable)]
fn seeded_runtime(seed: u64) -> Runtime {
    let seed = tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes());
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(seed)
        .build()
        .expect("a runtime")
}

#[cfg(not(tokio_unstable))]
fn seeded_runtime(_seed: u64) -> Runtime {
    panic!("a seed repeats its history only with `--cfg tokio_unstable`; run this test with `e2e/test simulation`")
}

/// Runs a scenario in the world of `seed`, with time that passes only when nobody has anything to do. Gives what the scenario
/// gives, and the history.
pub(crate) fn simulate<T, F: Future<Output = T>>(seed: u64, scenario: impl FnOnce(Rc<World>) -> F) -> (T, Vec<String>) {
    replication::seed(seed);
    let replicas = Replicas::observe();
    notice_panics();
    let runtime = seeded_runtime(seed);
    let outcome = LocalSet::new().block_on(&runtime, async {
        let _log = std::env::var("SIMULATION_LOG").ok().map(|filter| log(&filter));
        let mut rng = StdRng::seed_from_u64(seed);
        let world = Rc::new(World {
            net: MemoryNet::new(rng.random()),
            hosts: RefCell::default(),
            latency_us_max: Cell::new(LATENCY_US_MAX),
            nodes: Cell::new(0),
            rng: RefCell::new(rng),
            start: Instant::now(),
            history: RefCell::default(),
            stood_still: RefCell::default(),
        });
        let result = scenario(world.clone()).await;
        (result, world.history.take())
    });
    replicas.check();
    let panics = PANICS.take();
    assert!(panics.is_empty(), "something panicked in a broker: {panics:#?}");
    outcome
}

thread_local! {
    /// Panics of this thread since the last world: those of a task end the task alone, and nobody would hear of them.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

fn notice_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
            print(panic);
        }));
    });
    PANICS.take();
}

/// The log of the brokers, by the world's clock.
fn log(filter: &str) -> tracing::subscriber::DefaultGuard {
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter).with_timer(Clock(Instant::now()));
    tracing::subscriber::set_default(subscriber.with_writer(std::io::stderr).with_ansi(false).finish())
}

struct Clock(Instant);

impl FormatTime for Clock {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:?}", self.0.elapsed())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let history = self.history.borrow();
            for line in &history[history.len().saturating_sub(HISTORY_SHOWN)..] {
                eprintln!("{line}");
            }
        }
    }
}

impl World {
    /// Starts a process on a host, which is made if there is none of this name.
    pub(crate) fn boot<F: Future<Output = ()> + 'static>(&self, host: &str, program: impl FnOnce(Place) -> F) {
        let seed = self.draw(0..u64::MAX);
        let mut hosts = self.hosts.borrow_mut();
        let found = hosts.entry(host.to_string()).or_insert_with(|| {
            let faults = Faults { delay_max: DISK_DELAY_MAX, ..Faults::default() };
            let clocks = Clocks { start: self.start, steady_ahead_ms: Arc::default(), wall_ahead_ms: Arc::default() };
            let volume =
                Volume { disk: SimulatedDisk::new(seed, faults), node: self.new_node(), starts: Rc::default() };
            Host { volume, process: None, clocks, pause: Rc::default() }
        });
        assert!(found.process.is_none(), "{host} runs already");
        let Volume { disk, node, starts } = &found.volume;
        starts.set(starts.get() + 1);
        let place = Place {
            host: host.to_string(),
            net: self.net.host(host),
            disk: disk.clone(),
            clocks: found.clocks.clone(),
            seed,
            node: *node,
            run: starts.get(),
            starts: starts.clone(),
        };
        let tasks = LocalSet::new();
        tasks.spawn_local(program(place));
        found.pause.set(false);
        let (pause, mut tasks) = (found.pause.clone(), Box::pin(tasks));
        found.process = Some(spawn_local(poll_fn(move |context| {
            if pause.stands_still.get() {
                *pause.goes_on.borrow_mut() = Some(context.waker().clone());
                return Poll::Pending;
            }
            tasks.as_mut().poll(context)
        })));
        drop(hosts);
        self.note(format_args!("{host} starts"));
    }

    /// Ends the process on a host in the middle of whatever it does.
    pub(crate) fn kill(&self, host: &str, crash: Crash) {
        self.net.kill(host);
        if let Some(found) = self.hosts.borrow_mut().get_mut(host)
            && let Some(process) = found.process.take()
        {
            process.abort();
            found.volume.disk = found.volume.disk.crash(crash);
        }
        self.note(format_args!("{host} ends: {crash:?}"));
    }

    /// Lets the process on a host stand still, or go on. Time passes, and what it is sent waits for it.
    pub(crate) fn pause(&self, host: &str, stands_still: bool) {
        if let Some(found) = self.hosts.borrow().get(host) {
            found.pause.set(stands_still);
        }
        let (mut pauses, now) = (self.stood_still.borrow_mut(), Instant::now());
        match pauses.last_mut().filter(|_| !stands_still) {
            Some((_, until)) => *until = now,
            None => pauses.push((now, now)),
        }
        self.note(format_args!("{host} {}", if stands_still { "stands still" } else { "goes on" }));
    }

    /// Sets the clocks of a host ahead of the world's by so many milliseconds: the steady one and that on the wall.
    pub(crate) fn set_clocks(&self, host: &str, steady_ahead_ms: i64, wall_ahead_ms: i64) {
        if let Some(found) = self.hosts.borrow().get(host) {
            found.clocks.steady_ahead_ms.store(steady_ahead_ms, Ordering::Relaxed);
            found.clocks.wall_ahead_ms.store(wall_ahead_ms, Ordering::Relaxed);
        }
        self.note(format_args!("{host} has its clocks {steady_ahead_ms} and {wall_ahead_ms} ms ahead"));
    }

    /// What a host has kept.
    pub(crate) fn disk(&self, host: &str) -> Option<SimulatedDisk> {
        self.hosts.borrow().get(host).map(|found| found.volume.disk.clone())
    }

    fn new_node(&self) -> u64 {
        self.nodes.set(self.nodes.get() + 1);
        self.nodes.get()
    }

    /// Copies the volume of a host.
    pub(crate) fn copy_volume(&self, host: &str) -> VolumeCopy {
        let hosts = self.hosts.borrow();
        let volume = &hosts[host].volume;
        VolumeCopy { files: volume.disk.files(), node: volume.node, starts: volume.starts.get() }
    }

    /// Gives a host, which must not run, another volume: an older copy, or an empty one.
    pub(crate) fn replace_volume(&self, host: &str, copy: Option<VolumeCopy>) {
        let what = if copy.is_some() { "an older copy" } else { "an empty one" };
        let seed = self.draw(0..u64::MAX);
        let disk = SimulatedDisk::new(seed, Faults { delay_max: DISK_DELAY_MAX, ..Faults::default() });
        let copy = copy.unwrap_or_else(|| VolumeCopy { files: Vec::new(), node: self.new_node(), starts: 0 });
        for (file, data) in copy.files {
            disk.put(file, data);
        }
        let mut hosts = self.hosts.borrow_mut();
        let found = hosts.get_mut(host).expect("a host of the world");
        assert!(found.process.is_none(), "{host} runs");
        found.volume = Volume { disk, node: copy.node, starts: Rc::new(Cell::new(copy.starts)) };
        drop(hosts);
        self.note(format_args!("the volume of {host} is {what} now"));
    }

    /// Sets how long an operation of a host's disk takes at most.
    pub(crate) fn slow_disk(&self, host: &str, delay_max: Duration) {
        if let Some(found) = self.hosts.borrow().get(host) {
            found.volume.disk.set_delay_max(delay_max);
        }
        self.note(format_args!("an operation of the disk of {host} takes up to {delay_max:?}"));
    }

    /// Takes all free space of a host's disk, or gives it back.
    pub(crate) fn fill_disk(&self, host: &str, full: bool) {
        if let Some(disk) = self.disk(host) {
            disk.set_capacity_bytes(if full { 0 } else { u64::MAX });
        }
        self.note(format_args!("the disk of {host} {}", if full { "is full" } else { "has space" }));
    }

    /// Sets the disk of a host back to what it was by default.
    pub(crate) fn repair_disk(&self, host: &str) {
        self.slow_disk(host, DISK_DELAY_MAX);
    }

    /// Sets how long a message takes at most, one way, as long as nobody [slows](World::slow_network) the network down.
    pub(crate) fn set_latency_us(&self, greatest: u64) {
        self.latency_us_max.set(greatest);
        self.repair_network();
    }

    /// Sets how long a message takes at most, one way.
    pub(crate) fn slow_network(&self, latency_us_max: u64) {
        self.net.set_latency_us(LATENCY_US_MIN, latency_us_max);
        self.note(format_args!("messages take up to {latency_us_max} us"));
    }

    /// Makes the network as fast as it usually is.
    pub(crate) fn repair_network(&self) {
        self.slow_network(self.latency_us_max.get());
    }

    /// So many percent of what is sent is lost, and sent again by TCP.
    pub(crate) fn set_loss_percent(&self, percent: u8) {
        self.net.set_loss_percent(percent);
        self.note(format_args!("{percent} % of the packets are lost"));
    }

    /// Sets what is wrong with the link between two hosts, in both directions.
    pub(crate) fn shape(&self, one: &str, other: &str, shape: Shape) {
        shape.apply(&self.net, one, other);
        shape.apply(&self.net, other, one);
        self.note(format_args!("between {one} and {other}: {shape:?}"));
    }

    /// The same for one direction.
    pub(crate) fn shape_one_way(&self, from: &str, to: &str, shape: Shape) {
        shape.apply(&self.net, from, to);
        self.note(format_args!("from {from} to {to}: {shape:?}"));
    }

    /// Nothing passes from one host to another, though it does the other way, or all passes again.
    pub(crate) fn part_one_way(&self, from: &str, to: &str, cut: bool) {
        if cut {
            self.net.cut_one_way(from, to);
        } else {
            self.net.heal(from, to);
        }
        self.note(format_args!("{from} {} {to}", if cut { "does not reach" } else { "reaches" }));
    }

    /// Cuts a host off from all others, or undoes it.
    pub(crate) fn isolate(&self, host: &str, cut: bool) {
        let others: Vec<String> = self.hosts.borrow().keys().filter(|other| *other != host).cloned().collect();
        for other in others {
            if cut {
                self.net.cut(host, &other);
            } else {
                self.net.heal(host, &other);
            }
        }
        self.note(format_args!("{host} is {}", if cut { "cut off" } else { "back" }));
    }

    /// Cuts two hosts off from each other alone, or undoes it.
    pub(crate) fn part(&self, one: &str, other: &str, cut: bool) {
        if cut {
            self.net.cut(one, other)
        } else {
            self.net.heal(one, other)
        }
        self.note(format_args!("{one} and {other} are {}", if cut { "parted" } else { "linked" }));
    }

    /// A random number of this world.
    pub(crate) fn draw(&self, range: std::ops::Range<u64>) -> u64 {
        self.rng.borrow_mut().random_range(range)
    }

    /// Lets some time pass, at random.
    pub(crate) async fn wait_ms(&self, range: std::ops::Range<u64>) {
        let ms = self.draw(range);
        sleep(Duration::from_millis(ms)).await;
    }

    /// Writes a line of history.
    pub(crate) fn note(&self, what: impl Display) {
        tracing::info!("{what}");
        let at = self.start.elapsed();
        self.history.borrow_mut().push(format!("{at:?} {what}"));
    }
}
