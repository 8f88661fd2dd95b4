//! K14 and K15: what is queued in segments, for sessions and for the groups of a message queue, arrives once and in order.

use std::rc::Rc;
use std::time::Duration;

use mqtt_shard::message_queue::{Declaration, GroupDeclaration};
use mqtt_storage::Crash;
use mqtt_storage::disk::FileName;

use crate::brokers::{Brokers, HOSTS};
use crate::fault::{Fault, inflict};
use crate::k10::until;
use crate::load::Load;
use crate::load::backlog::{Backlog, FILTER, GROUPS, PREFETCH};
use crate::seeds::{seeds, try_all};
use crate::world::{World, simulate};
use crate::{SETTLE_TIMEOUT, assert_kept_among, spoilt};

pub(crate) const BACKLOG: Backlog = Backlog { payload_bytes: 24 << 10, pace: Duration::from_millis(60), absence: 250 };
const FAULTS: u32 = 4;
/// A shard makes a snapshot after so many entries, where a scenario needs one soon.
pub(crate) const SNAPSHOT_ENTRIES: u64 = 40;

/// Declares the queue, starts the load, and waits until every host has a queue segment.
async fn fill(world: &World, brokers: &Rc<Brokers>, backlog: Backlog, seed: u64) -> Load {
    HOSTS.iter().for_each(|host| brokers.boot(host));
    brokers.until_whole().await;
    let groups = GROUPS
        .map(|name| GroupDeclaration { prefetch: PREFETCH, deliveries_max: 1_000, ..GroupDeclaration::named(name) })
        .into();
    let partitions = world.draw(1..3) as u16;
    brokers
        .declare(Declaration { filters: vec![FILTER.into()], partitions, groups, ..Declaration::named("long") })
        .await;
    let dials = HOSTS.map(|host| brokers.dial(host)).to_vec();
    let load = Load::start_backlog(dials, backlog, seed, SETTLE_TIMEOUT).await.expect("subscribers");
    until(SETTLE_TIMEOUT, "queue segments", || HOSTS.iter().all(|host| !segments(world, host).is_empty())).await;
    load
}

/// The queue segments of a host, and their sizes.
pub(crate) fn segments(world: &World, host: &str) -> Vec<(FileName, usize)> {
    let files = world.disk(host).expect("a host of the world").files().into_iter();
    files
        .filter(|(file, _)| matches!(file, FileName::QueueSegment(..)))
        .map(|(file, data)| (file, data.len()))
        .collect()
}

/// Lets the readers return and take everything.
async fn check(world: &World, brokers: &Brokers, load: Load) {
    brokers.until_whole().await;
    for (from, to) in world.stood_still.take() {
        load.stood_still(from, to);
    }
    assert_kept_among(&load.finish(SETTLE_TIMEOUT).await.expect("every message is acknowledged in the end"), 60);
}

#[test]
#[ignore = "e2e/test simulation"]
fn backlogs_arrive_under_faults_of_every_kind() {
    try_all("k14::backlogs_arrive_under_faults_of_every_kind", 1, |seed| {
        simulate(seed, async |world| {
            let brokers = Brokers::prepare(&world, spoilt::honest, false);
            let load = fill(&world, &brokers, BACKLOG, seed).await;
            for _ in 0..FAULTS {
                inflict(&world, &brokers, Fault::draw(&world)).await;
                world.wait_ms(0..1_000).await;
            }
            check(&world, &brokers, load).await;
            assert_eq!(brokers.damaged.get(), 0, "an honest disk loses nothing");
        });
    });
}

/// The readers are away when snapshots name segments and the power of all hosts fails.
pub(crate) fn blackout_with_a_backlog(seed: u64) {
    simulate(seed, async |world| {
        let brokers = Brokers::prepare(&world, spoilt::honest, false);
        brokers.snapshot_entries.set(SNAPSHOT_ENTRIES);
        let load = fill(&world, &brokers, Backlog { absence: usize::MAX, ..BACKLOG }, seed).await;
        until_snapshots(&load).await;
        inflict(&world, &brokers, Fault::Blackout).await;
        check(&world, &brokers, load).await;
    });
}

async fn until_snapshots(load: &Load) {
    let wanted = load.acknowledged() + 2 * SNAPSHOT_ENTRIES as usize;
    until(SETTLE_TIMEOUT, "load", || load.acknowledged() >= wanted).await;
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_backlog_survives_a_blackout() {
    seeds(1).for_each(blackout_with_a_backlog);
}

/// One host gets an empty volume and fetches all segments. Then each host has another segment damaged, so any one of them needs another.
#[test]
#[ignore = "e2e/test simulation"]
fn damaged_and_missing_segments_come_from_other_replicas() {
    for seed in seeds(1) {
        println!("SIMULATION_SEED={seed}");
        simulate(seed, async |world| {
            let brokers = Brokers::prepare(&world, spoilt::honest, false);
            brokers.snapshot_entries.set(SNAPSHOT_ENTRIES);
            let load = fill(&world, &brokers, Backlog { absence: usize::MAX, ..BACKLOG }, seed).await;
            until(SETTLE_TIMEOUT, "more segments", || segments(&world, HOSTS[0]).len() >= HOSTS.len()).await;
            let sealed = segments(&world, HOSTS[0]);
            until_snapshots(&load).await;
            inflict(&world, &brokers, Fault::WipedVolume).await;
            for (host, (file, bytes)) in HOSTS.into_iter().zip(sealed) {
                brokers.kill(host, Crash::Kill);
                world.disk(host).expect("a host of the world").flip(file, world.draw(0..bytes as u64) as usize, 1);
                world.note(format_args!("{host} is damaged in {}", file.to_file_name()));
                brokers.boot(host);
                brokers.until_whole().await;
            }
            check(&world, &brokers, load).await;
        });
    }
}
