//! K10: what a disk has lost is found out and rebuilt, never replayed and never hidden.

use std::time::Duration;

use mqtt_storage::Crash;
use mqtt_storage::disk::FileName;
use tokio::time::sleep;

use crate::brokers::{self, Brokers};
use crate::history::{History, Violation};
use crate::load::{Load, Shape};
use crate::seeds::seeds;
use crate::world::simulate;
use crate::{SETTLE_TIMEOUT, assert_kept, spoilt};

const SHAPE: Shape = Shape { publishers: 2, persistent: 3, passing: 1, contended: 1, pace: Duration::from_millis(50) };
/// Until there is something worth damaging.
const DAMAGE_TIMEOUT: Duration = Duration::from_secs(600);

/// Which file of a damaged disk has a byte flipped.
#[derive(Clone, Copy, Debug)]
enum Spoilt {
    Log,
    Snapshot,
}

/// Under load, a byte in the middle of what a broker has is flipped while it is down: it is rebuilt. Then another dies, and
/// everything is still there. Gives the clients' ledger.
fn damage_to_a_broker(seed: u64, what: Spoilt) -> History {
    let (ledger, _) = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let load = Load::start(brokers::HOSTS.map(|host| brokers.dial(host)).to_vec(), SHAPE, seed);
        load.until_subscribed(SHAPE.persistent + SHAPE.passing, SETTLE_TIMEOUT).await.expect("subscribers");
        let victim = world.draw(0..3) as usize;
        let [host, other] = [0, 1].map(|step| brokers::HOSTS[(victim + step) % 3]);
        // The newest file of the kind: what is older may have been replaced.
        let find = |files: Vec<(FileName, Vec<u8>)>| {
            let wanted = |(file, _): &(FileName, Vec<u8>)| match what {
                Spoilt::Log => matches!(file, FileName::Segment(_)),
                Spoilt::Snapshot => matches!(file, FileName::Snapshot(..)),
            };
            files.into_iter().rfind(wanted)
        };
        let files = || world.disk(host).expect("a host of the world").files();
        for _ in 0..2 {
            until(DAMAGE_TIMEOUT, "a snapshot", || find(files()).is_some()).await;
            let before = load.acknowledged();
            until(DAMAGE_TIMEOUT, "load", || load.acknowledged() >= before + 200).await;
            brokers.kill(host, Crash::Kill);
            let (file, data) = find(files()).expect("a file of this kind");
            world.disk(host).expect("a host of the world").flip(file, data.len() / 2, 1);
            world.note(format_args!("{host} is damaged in {}", file.to_file_name()));
            world.wait_ms(0..3_000).await;
            brokers.boot(host);
            until(SETTLE_TIMEOUT, "the damaged replica is rebuilt", || brokers.rebuilt(host) > 0).await;
            brokers.until_whole().await;
            // What was rebuilt is needed for a majority from now on.
            brokers.kill(other, Crash::PowerCut);
            let before = load.acknowledged();
            until(SETTLE_TIMEOUT, "it counts", || load.acknowledged() >= before + 100).await;
            brokers.boot(other);
            brokers.until_whole().await;
        }
        load.finish(SETTLE_TIMEOUT).await.expect("every message is acknowledged in the end")
    });
    ledger
}

pub(crate) async fn until(limit: Duration, what: &str, condition: impl Fn() -> bool) {
    let waits = async {
        while !condition() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(limit, waits).await.unwrap_or_else(|_| panic!("not within {limit:?}: {what}"));
}

pub(crate) fn damage_to_a_log(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    assert_kept(&damage_to_a_broker(seed, Spoilt::Log));
}

#[test]
#[ignore = "e2e/test simulation"]
fn k10_a_broker_with_a_damaged_log_is_rebuilt_and_nothing_acknowledged_is_lost() {
    seeds(1).for_each(damage_to_a_log);
}

#[test]
#[ignore = "e2e/test simulation"]
fn k10_a_broker_with_a_damaged_snapshot_is_rebuilt_and_nothing_acknowledged_is_lost() {
    for seed in seeds(1) {
        println!("SIMULATION_SEED={seed}");
        assert_kept(&damage_to_a_broker(seed, Spoilt::Snapshot));
    }
}

#[test]
#[ignore = "e2e/test simulation"]
fn disks_that_lie_about_their_syncs_are_found_out() {
    let lost = |seed| {
        let ((ledger, damaged), _) = simulate(seed, async |world| {
            let brokers = Brokers::start(&world, spoilt::lying);
            brokers.until_whole().await;
            let load = Load::start(brokers::HOSTS.map(|host| brokers.dial(host)).to_vec(), SHAPE, seed);
            load.until_subscribed(SHAPE.persistent, SETTLE_TIMEOUT).await.expect("subscribers");
            world.wait_ms(1_000..3_000).await;
            brokers::HOSTS.iter().for_each(|host| brokers.kill(host, Crash::PowerCut));
            brokers::HOSTS.iter().for_each(|host| brokers.boot(host));
            (load.finish(SETTLE_TIMEOUT).await, brokers.damaged.get())
        });
        // A log that knows that it lost something, and a cluster that has lost too much to go on, are found out, too.
        damaged > 0
            || ledger.map_or(true, |ledger| {
                let violations = ledger.violations();
                violations.iter().any(|found| matches!(found, Violation::Lost { .. } | Violation::SessionLost { .. }))
            })
    };
    // If all of them have lost an entry that was applied, the comparison of the replicas is the first to notice.
    let is_noticed = |seed| match std::panic::catch_unwind(|| lost(seed)) {
        Ok(is_lost) => is_lost,
        Err(panic) if panic.downcast_ref::<String>().is_some_and(|why| why.starts_with("replicas disagree")) => true,
        Err(panic) => std::panic::resume_unwind(panic),
    };
    assert!((1..6).any(is_noticed), "nobody noticed");
}
