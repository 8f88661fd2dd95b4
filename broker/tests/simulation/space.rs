//! K14: a full store refuses new data, only forgotten sessions and its largest holder lose messages, and live clients go on.
//!
//! A run is a list of [`Step`]s on three nodes with small stores. The `driver` takes them with the `clients` of the `queues`, and shows
//! the `judge` what every queue has after each burst of messages. In the end all queues are read.

mod clients;
mod driver;
mod judge;
mod nodes;
mod queues;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

use self::driver::Driver;
use self::judge::Judge;
use self::nodes::Nodes;
use self::queues::{ARCHIVE, BACK_END, JOBS, LASTING, ORDERS, PERISHABLE, Queue};
use crate::seeds::try_all;
use crate::world::simulate;

/// Steps of a random run.
const STEPS: usize = 12;
/// Those that follow once its store is full.
const STEPS_WHEN_FULL: usize = 3;

/// The sizes of a run.
#[derive(Clone, Copy, Debug)]
struct Shape {
    store_bytes: usize,
    shards: u16,
    partitions: u16,
    devices: usize,
    /// All messages but the commands of sensors are of one size.
    payload_bytes: usize,
    /// Publishers leave the nodes time to show their fill level. Otherwise they send as fast as they can.
    is_paced: bool,
}

/// Amounts are in percent of a store.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Messages for a queue whose reader is away.
    Fill(Queue, usize),
    /// The same for two queues in turn, so that they share segments.
    FillBoth([Queue; 2], usize),
    /// Messages of which most expire, and the time for that.
    Expire(Queue, usize),
    /// The same messages for all devices.
    Broadcast(usize),
    /// A device of MQTT 3.1.1 publishes to all devices, and to a reader that is connected, with a persistent session or not.
    Telemetry(usize, bool),
    /// Apps with ever new ids each leave a message unacknowledged, a retained one that is then deleted or not. In the end they are pruned.
    Vanish(usize, bool),
    /// From now on, a session is forgotten as soon as its client has left.
    Forget,
    /// Messages for each device in turn.
    Firmware(usize),
    /// Jobs for a worker that is connected, and rejects them all.
    Reject(usize),
    /// Clients with ever new ids come and go, and leave their presence states.
    Visitors(usize),
    /// One message for each device.
    Commands,
    /// A reader returns and takes everything.
    Read(Queue),
    /// All devices but a few forgotten ones return together, and are slow.
    FleetReturns,
    /// All sessions connect, and leave without acknowledging anything.
    Reconnect,
    /// Another program takes so many percent of the free space of one node, until the next step that concerns nodes.
    ForeignFile(u64),
    /// The same on all nodes, for a while in which nothing is published.
    ForeignFiles(u64),
    /// The power of a node fails.
    Restart,
    /// A node gets an empty volume, to which all shards are copied.
    ReplaceVolume,
    /// The run goes on in a new cluster of the same size, from a backup.
    Restore,
}

impl Shape {
    fn draw(rng: &mut StdRng) -> Shape {
        Shape {
            store_bytes: rng.random_range(32..=48) << 20,
            shards: rng.random_range(1..=4),
            partitions: rng.random_range(1..=3),
            devices: rng.random_range(12..=20),
            payload_bytes: rng.random_range(8_000..24_000),
            is_paced: rng.random(),
        }
    }

    /// So many percent of a store, in messages.
    fn messages(&self, percent: usize) -> usize {
        self.store_bytes / 100 * percent / self.payload_bytes
    }
}

fn draw_steps(rng: &mut StdRng) -> Vec<Step> {
    let mut steps = Vec::new();
    while steps.len() < STEPS {
        let [one, other] = [(); 2].map(|()| LASTING[rng.random_range(0..LASTING.len())]);
        let percent = rng.random_range(10..50);
        match rng.random_range(0..25) {
            0..4 => steps.push(Step::Fill(one, percent + 15)),
            4 => steps.push(Step::FillBoth([one, other], percent)),
            5 => steps.extend([Step::FillBoth([one, other], percent), Step::Read(one)]),
            6 => steps.extend([Step::Fill(ARCHIVE, percent), Step::Read(ARCHIVE)]),
            7 => steps.extend([Step::Fill(ORDERS, percent), Step::Read(ORDERS)]),
            8 => steps.push(Step::Expire(PERISHABLE[rng.random_range(0..PERISHABLE.len())], percent)),
            9 | 10 => steps.push(Step::Broadcast(rng.random_range(1..5))),
            11 => steps.push(Step::Commands),
            12 => steps.push(Step::Read(one)),
            13 => steps.push(Step::FleetReturns),
            14 => steps.push(Step::Reconnect),
            15 => steps.push(Step::ForeignFile(rng.random_range(50..=100))),
            16 => steps.push(Step::ForeignFiles(rng.random_range(50..90))),
            17 => steps.push(Step::Restart),
            18 => steps.push(Step::ReplaceVolume),
            19 => steps.push(Step::Firmware(percent + 15)),
            20 => steps.push(Step::Reject(percent + 15)),
            21 => steps.push(Step::Visitors(percent / 2)),
            22 => steps.push(Step::Fill(Queue::Retained, percent + 15)),
            23 => steps.push(Step::Read([Queue::Retained, Queue::Rejected][rng.random_range(0..2)])),
            _ => steps.push(Step::Restore),
        }
    }
    // Whatever has been counted wrongly shows once the store is full.
    steps.extend([Step::Fill(BACK_END, 65), Step::Commands]);
    for _ in 0..STEPS_WHEN_FULL {
        let percent = rng.random_range(2..12);
        steps.push(match rng.random_range(0..7) {
            0 => Step::Firmware(4 * percent),
            1 => Step::Vanish(percent, false),
            2 => Step::Read(LASTING[rng.random_range(0..LASTING.len())]),
            3 => Step::FleetReturns,
            4 => Step::Forget,
            _ => Step::Telemetry(percent, rng.random()),
        });
    }
    steps.push(Step::Telemetry(2, rng.random()));
    steps
}

/// Panics if the rule is broken, or if the store never became short.
fn run(seed: u64, steps: &[Step]) {
    let shape = Shape::draw(&mut StdRng::seed_from_u64(seed));
    println!("seed {seed}: {shape:?} {steps:?}");
    let (mut judge, mut backup) = (Judge::new(shape), None);
    for (restores, steps) in (0..).zip(steps.split_inclusive(|step| matches!(step, Step::Restore))) {
        let (judge, restored) = (&mut judge, backup.take());
        (backup, _) = simulate(seed.wrapping_add(restores << 32), async move |world| {
            let nodes = Nodes::boot(&world, shape, restores);
            let mut driver = Driver::start(&world, nodes, judge, restored).await;
            for step in steps {
                driver.take(*step).await;
            }
            driver.finish().await
        });
    }
    println!("seed {seed}: {} drops and {} refusals were judged", judge.drops, judge.refusals);
    assert!(judge.losses() > 0, "the store never became short");
}

#[test]
#[ignore = "e2e/test simulation"]
fn every_drop_and_refusal_follows_the_rule() {
    try_all("space::every_drop_and_refusal_follows_the_rule", 3, |seed| {
        run(seed, &draw_steps(&mut StdRng::seed_from_u64(!seed)));
    });
}

/// Each part of the rule matters in this run, whatever the seed.
pub(crate) fn everything_in_one_store(seed: u64) {
    let steps = [
        Step::Broadcast(3),
        Step::Fill(ARCHIVE, 25),
        Step::Read(ARCHIVE),
        Step::Fill(BACK_END, 15),
        Step::ForeignFile(90),
        Step::Fill(BACK_END, 10),
        Step::Restart,
        Step::Fill(BACK_END, 40),
        Step::Restore,
        Step::FleetReturns,
        Step::Fill(JOBS, 35),
        Step::Commands,
    ];
    run(seed, &steps);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_broadcast_history_a_foreign_file_and_a_restore_cost_nobody_a_message() {
    let test = "space::a_broadcast_history_a_foreign_file_and_a_restore_cost_nobody_a_message";
    try_all(test, 1, everything_in_one_store);
}

/// Dead letters, retained messages, firmware and presence states each fill the store in turn.
pub(crate) fn holders_that_cannot_shrink(seed: u64) {
    let steps = [
        Step::Fill(BACK_END, 10),
        Step::Reject(70),
        Step::Firmware(30),
        Step::Read(Queue::Rejected),
        Step::FleetReturns,
        Step::Visitors(20),
        Step::Fill(Queue::Retained, 50),
        Step::Firmware(30),
        Step::Restore,
        Step::Commands,
    ];
    run(seed, &steps);
}

#[test]
#[ignore = "e2e/test simulation"]
fn what_cannot_be_dropped_is_refused_and_costs_nobody_a_message() {
    let test = "space::what_cannot_be_dropped_is_refused_and_costs_nobody_a_message";
    try_all(test, 1, holders_that_cannot_shrink);
}

/// Devices that are away fill the store, and then become forgotten.
pub(crate) fn live_clients_beside_absent_ones(seed: u64) {
    let steps = [
        Step::Vanish(10, true),
        Step::Firmware(65),
        Step::Vanish(18, false),
        Step::Telemetry(1, false),
        // A device that drops its own message for a shared one frees space.
        Step::Firmware(20),
        Step::Telemetry(1, true),
        Step::Firmware(20),
        Step::Forget,
        Step::Fill(JOBS, 30),
    ];
    run(seed, &steps);
}

#[test]
#[ignore = "e2e/test simulation"]
fn absent_sessions_stop_no_live_client() {
    try_all("space::absent_sessions_stop_no_live_client", 1, live_clients_beside_absent_ones);
}

/// A worker rejects more than a store can hold.
pub(crate) fn dead_letters_beyond_the_store(seed: u64) {
    run(seed, &[Step::Fill(BACK_END, 10), Step::Reject(130), Step::Commands]);
}

/// A queue that may drop grows beyond the floor, beside a far larger one that cannot shrink.
pub(crate) fn a_small_queue_beside_a_large_holder(seed: u64) {
    run(seed, &[Step::Fill(JOBS, 50), Step::Fill(BACK_END, 30)]);
}

#[test]
#[ignore = "e2e/test simulation"]
fn no_queue_drops_for_a_far_larger_holder() {
    try_all("space::no_queue_drops_for_a_far_larger_holder", 1, a_small_queue_beside_a_large_holder);
}
