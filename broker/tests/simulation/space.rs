//! K14: without an explicit limit or expiry, every acknowledged message arrives. On a full store, publishers wait, and continue by themselves.
//!
//! A run is a list of [`Step`]s on `nodes` with small stores. The `driver` takes them with `clients` that stay and `visits` that do not.
//! These show the `judge` all `messages` that are sent, acknowledged and received. In the end all `queues` are read.

mod clients;
mod driver;
mod judge;
mod messages;
mod nodes;
mod queues;
mod visits;

use std::cell::RefCell;
use std::rc::Rc;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

use self::driver::Driver;
use self::judge::Judge;
use self::nodes::Nodes;
use self::queues::{
    ARCHIVE, BACK_END, BILLING, DASHBOARD, FEED, JOBS, LASTING, ORDERS, PERISHABLE, Queue, RECORDER, SAMPLES,
};
use crate::seeds::try_all;
use crate::world::simulate;

/// Steps of a random run.
const STEPS: usize = 10;
/// Those that follow once its store is full.
const STEPS_WHEN_FULL: usize = 6;
/// The room is two thirds of a store, less this.
const ROOM_DEDUCTION_BYTES: usize = 4 << 20;
/// No store has room for so many percent of its size.
const TOO_MUCH: usize = 70;

/// The sizes of a run.
#[derive(Clone, Copy, Debug)]
struct Shape {
    store_bytes: usize,
    shards: u16,
    partitions: u16,
    devices: usize,
    /// All messages but wills are of one size.
    payload_bytes: usize,
    nodes: usize,
}

/// Amounts are in percent of a store. Each publisher draws its protocol version, its QoS, its kind of session and its window.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Messages for a queue whose reader is away.
    Fill(Queue, usize),
    /// The same for two queues in turn, so that they share segments.
    FillBoth([Queue; 2], usize),
    /// The same messages for all devices.
    Broadcast(usize),
    /// Messages for each device in turn.
    Firmware(usize),
    /// One message for each device.
    Commands,
    /// Messages of which most expire, and the time for that.
    Expire(Queue, usize),
    /// Jobs for a worker that is connected, and rejects them all.
    Reject(usize),
    /// Apps with ever new ids each leave a message unacknowledged, a retained one that is then deleted or not. In the end they are pruned.
    Vanish(usize, bool),
    /// Clients with ever new ids come and go, and leave their presence states.
    Visitors(usize),
    /// Messages for a connected reader that acknowledges nothing for a while, and then reads them.
    Stall(usize),
    /// A reader returns and takes everything.
    Read(Queue),
    /// All devices but a few return together.
    FleetReturns,
    /// A reader returns, and publishes to another queue or to all devices while it takes everything.
    Consume(Queue, Option<Queue>),
    /// All sessions connect, and leave without acknowledging anything.
    Reconnect,
    /// A session is ended, and made again.
    Delete(Queue),
    /// The connections of waiting publishers break for good.
    GiveUp,
    /// Exactly so many publishers must be waiting.
    Waiting(usize),
    /// Another program takes so many percent of the free space of all nodes for a while, in which a device publishes. Writes may fail.
    ForeignFiles(u64),
    /// The same on empty stores, which are then all full and can still write. That is no reason to disconnect anybody.
    FullDisks,
    /// Another program takes so many percent of the free space of one node, until the next step that concerns nodes.
    ForeignFile(u64),
    /// The power of a node fails.
    Restart,
    /// A node gets an empty volume, to which all shards are copied.
    ReplaceVolume,
    /// The power of a node fails during [`Step::Fill`].
    KillWhileFilling(Queue, usize),
    /// The same during [`Step::Read`], while held messages are repeated.
    KillWhileReading(Queue),
    /// The nodes are restarted one by one as planned.
    Roll,
    /// The run goes on in a new cluster of the same size, from a backup.
    Restore,
}

impl Shape {
    /// That of a run on three nodes.
    fn of(seed: u64) -> Shape {
        let mut rng = StdRng::seed_from_u64(seed);
        Shape {
            store_bytes: rng.random_range(32..=48) << 20,
            shards: rng.random_range(1..=4),
            partitions: rng.random_range(1..=3),
            devices: rng.random_range(12..=20),
            payload_bytes: rng.random_range(8_000..24_000),
            nodes: 3,
        }
    }

    /// Whether every node has a replica of every shard.
    fn has_equal_stores(&self) -> bool {
        self.nodes == 3
    }

    fn room_bytes(&self) -> usize {
        self.store_bytes / 3 * 2 - ROOM_DEDUCTION_BYTES
    }

    /// So many percent of a store, in messages.
    fn messages(&self, percent: usize) -> usize {
        self.store_bytes / 100 * percent / self.payload_bytes
    }
}

fn draw_queue(rng: &mut StdRng) -> Queue {
    LASTING[rng.random_range(0..LASTING.len())]
}

/// Steps that may or may not fill the store.
fn draw_history(rng: &mut StdRng, shape: Shape) -> Vec<Step> {
    let mut steps = Vec::new();
    while steps.len() < STEPS {
        let ([one, other], percent) = ([(); 2].map(|()| draw_queue(rng)), rng.random_range(10..50));
        match rng.random_range(0..26) {
            0..4 => steps.push(Step::Fill(one, percent + 15)),
            4 => steps.push(Step::FillBoth([one, other], percent)),
            5 => steps.extend([Step::FillBoth([one, other], percent), Step::Read(one)]),
            6 => steps.extend([Step::Fill(ARCHIVE, percent), Step::Read(ARCHIVE)]),
            7 => steps.extend([Step::Fill(ORDERS, percent), Step::Read(ORDERS)]),
            8 => steps.push(Step::Expire(PERISHABLE[rng.random_range(0..PERISHABLE.len())], percent)),
            9 | 10 => steps.push(Step::Broadcast(percent / 2)),
            11 => steps.push(Step::KillWhileFilling(one, percent)),
            12 => steps.push(Step::Read(one)),
            13 => steps.push(Step::FleetReturns),
            14 => steps.push(Step::Reconnect),
            // These move replicas between stores, of which the judge knows nothing.
            15 | 18 | 24 if !shape.has_equal_stores() => steps.push(Step::Restart),
            15 => steps.push(Step::ForeignFile(rng.random_range(50..=100))),
            16 => steps.push(Step::ForeignFiles(rng.random_range(50..=100))),
            17 => steps.push(Step::Restart),
            18 => steps.push(Step::ReplaceVolume),
            19 => steps.push(Step::Firmware(percent + 15)),
            20 => steps.push(Step::Reject(percent + 15)),
            21 => steps.push(Step::Visitors(percent / 2)),
            22 => steps.push(Step::Fill(Queue::Retained, percent + 15)),
            23 => steps.push(Step::Read([Queue::Retained, Queue::Rejected][rng.random_range(0..2)])),
            24 => steps.push(Step::Restore),
            _ => steps.push(Step::Commands),
        }
    }
    steps
}

/// Steps that fill the store, and follow while publishers wait.
fn draw_shortage(rng: &mut StdRng, shape: Shape) -> Vec<Step> {
    let full = draw_queue(rng);
    // On five nodes, only the queue of one session is certain to be in one store.
    let mut steps = match rng.random_range(0..3) {
        _ if !shape.has_equal_stores() => vec![Step::Fill(BACK_END, TOO_MUCH)],
        0 => vec![Step::Firmware(TOO_MUCH)],
        _ => vec![Step::Fill(full, TOO_MUCH)],
    };
    for _ in 0..STEPS_WHEN_FULL {
        let (any, percent) = (draw_queue(rng), rng.random_range(2..5));
        let session = [BILLING, RECORDER, DASHBOARD][rng.random_range(0..3)];
        steps.push(match rng.random_range(0..14) {
            0 => Step::Firmware(10 * percent),
            1 | 2 => Step::Fill([full, any, BACK_END][rng.random_range(0..3)], 10 * percent),
            3 | 4 => Step::Broadcast(percent),
            // Connected readers are promised a twenty-fifth of the room, which is little more than this.
            5 => Step::Vanish(2, false),
            6 => Step::Stall(percent),
            7 => Step::Read(any),
            8 => Step::Consume(any, [None, Some(BACK_END), Some(full)][rng.random_range(0..3)]),
            9 => Step::Delete(session),
            10 => Step::GiveUp,
            11 => Step::KillWhileReading(full),
            12 => Step::Restart,
            _ => Step::Roll,
        });
    }
    steps
}

/// Panics if the rule is broken, or if no publisher ever had to wait.
fn run(seed: u64, shape: Shape, steps: &[Step]) {
    println!("seed {seed}: {shape:?} {steps:?}");
    let (judge, mut backup, mut steps_left) = (Rc::new(RefCell::new(Judge::new(shape))), None, steps.len());
    for (restores, steps) in (0..).zip(steps.split_inclusive(|step| matches!(step, Step::Restore))) {
        let (judge, restored) = (judge.clone(), backup.take());
        (backup, _) = simulate(seed.wrapping_add(restores << 32), async move |world| {
            let nodes = Nodes::boot(&world, shape, restores);
            let driver = Driver::start(world, nodes, judge, restored, steps_left).await;
            for step in steps {
                driver.take(*step).await;
            }
            driver.finish().await
        });
        steps_left -= steps.len();
    }
    let waits = judge.borrow().waits;
    println!("seed {seed}: {waits} waits were judged");
    assert!(waits > 0, "the store never became full");
}

#[test]
#[ignore = "e2e/test simulation"]
fn every_acknowledged_message_arrives() {
    try_all("space::every_acknowledged_message_arrives", 3, |seed| {
        let mut rng = StdRng::seed_from_u64(!seed);
        let shape = Shape { nodes: if rng.random_ratio(1, 3) { 5 } else { 3 }, ..Shape::of(seed) };
        run(seed, shape, &[draw_history(&mut rng, shape), draw_shortage(&mut rng, shape)].concat());
    });
}

/// Nobody waits for space that a broadcast, history or the foreign file of one node only seems to take.
pub(crate) fn everything_in_one_store(seed: u64) {
    let steps = [
        Step::Broadcast(5),
        Step::Fill(BACK_END, 10),
        Step::Waiting(0),
        Step::FleetReturns,
        Step::Fill(ARCHIVE, 30),
        Step::Read(ARCHIVE),
        Step::ForeignFile(90),
        Step::Fill(BACK_END, 10),
        Step::Waiting(0),
        Step::Restart,
        Step::Fill(BACK_END, 40),
        Step::Restore,
        Step::Fill(JOBS, 35),
        Step::Commands,
    ];
    run(seed, Shape::of(seed), &steps);
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_broadcast_history_and_a_foreign_file_make_nobody_wait() {
    try_all("space::a_broadcast_history_and_a_foreign_file_make_nobody_wait", 1, everything_in_one_store);
}

/// Dead letters, firmware, presence states and retained messages each fill the store in turn.
pub(crate) fn holders_of_every_kind(seed: u64) {
    let steps = [
        Step::Reject(TOO_MUCH),
        Step::Firmware(30),
        Step::Read(Queue::Rejected),
        Step::FleetReturns,
        Step::Visitors(20),
        Step::Fill(Queue::Retained, 50),
        Step::Firmware(30),
        Step::Restore,
        Step::Commands,
    ];
    run(seed, Shape::of(seed), &steps);
}

#[test]
#[ignore = "e2e/test simulation"]
fn dead_letters_and_retained_messages_make_publishers_wait() {
    try_all("space::dead_letters_and_retained_messages_make_publishers_wait", 1, holders_of_every_kind);
}

/// Queues that would drop at a limit of their own fill the store in turn, while the commands of small queues pass.
pub(crate) fn queues_that_overflow_by_dropping(seed: u64) {
    let steps = [DASHBOARD, RECORDER, FEED, SAMPLES, Queue::Shared]
        .map(|queue| [Step::Fill(queue, TOO_MUCH), Step::Commands, Step::Waiting(1), Step::Read(queue)]);
    run(seed, Shape::of(seed), steps.as_flattened());
}

#[test]
#[ignore = "e2e/test simulation"]
fn no_value_of_overflow_drops_without_a_limit() {
    try_all("space::no_value_of_overflow_drops_without_a_limit", 1, queues_that_overflow_by_dropping);
}

/// Devices that are away fill the store with short queues. Apps vanish with what they got from the reserve, and a reader stalls.
pub(crate) fn live_clients_beside_absent_ones(seed: u64) {
    let steps = [Step::Vanish(10, true), Step::Firmware(TOO_MUCH), Step::Vanish(4, false), Step::Stall(4)];
    run(seed, Shape::of(seed), &steps);
}

#[test]
#[ignore = "e2e/test simulation"]
fn connected_readers_keep_their_reserve() {
    try_all("space::connected_readers_keep_their_reserve", 1, live_clients_beside_absent_ones);
}

/// Others keep the store full, so the member of a shared subscription that stays away never has room again.
#[test]
#[ignore = "e2e/test simulation"]
fn held_messages_go_to_the_member_that_connects() {
    try_all("space::held_messages_go_to_the_member_that_connects", 2, |seed| {
        let fill = Step::Fill(Queue::Shared, 5);
        let steps = [Step::Firmware(TOO_MUCH), fill, fill, fill, fill, Step::Read(Queue::Shared), Step::Waiting(1)];
        run(seed, Shape::of(seed), &steps);
    });
}

/// Two sessions fill the store. One returns, and publishes to the other while it reads. That one is then deleted.
#[test]
#[ignore = "e2e/test simulation"]
fn a_consumer_that_publishes_reads_its_backlog() {
    try_all("space::a_consumer_that_publishes_reads_its_backlog", 1, |seed| {
        let steps = [
            Step::Fill(BACK_END, 5),
            Step::Fill(BILLING, TOO_MUCH),
            Step::Consume(BACK_END, Some(BILLING)),
            Step::Fill(BILLING, TOO_MUCH),
            Step::Delete(BILLING),
            Step::Waiting(0),
        ];
        run(seed, Shape::of(seed), &steps);
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn publishers_wait_through_a_roll_a_kill_and_full_disks() {
    try_all("space::publishers_wait_through_a_roll_a_kill_and_full_disks", 1, |seed| {
        let steps = [
            Step::FullDisks,
            Step::Fill(BACK_END, TOO_MUCH),
            Step::Fill(BACK_END, 5),
            Step::Roll,
            Step::Waiting(2),
            Step::KillWhileReading(BACK_END),
        ];
        run(seed, Shape::of(seed), &steps);
    });
}

/// A message queue fills the stores, and then the devices have no room. No node has a replica of every shard.
#[test]
#[ignore = "e2e/test simulation"]
fn publishers_wait_for_stores_of_other_nodes() {
    try_all("space::publishers_wait_for_stores_of_other_nodes", 1, |seed| {
        let shape = Shape { nodes: 5, shards: 4, partitions: 4, ..Shape::of(seed) };
        let broadcast = Step::Broadcast(4);
        run(seed, shape, &[Step::Fill(JOBS, 2 * TOO_MUCH), broadcast, broadcast, broadcast, Step::Read(JOBS)]);
    });
}

/// A worker rejects more than a store can hold.
pub(crate) fn dead_letters_beyond_the_store(seed: u64) {
    run(seed, Shape::of(seed), &[Step::Fill(BACK_END, 10), Step::Reject(130), Step::Commands]);
}
