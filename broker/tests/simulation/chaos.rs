//! Everything at once, drawn from a seed: how the cluster is founded, who uses it, and what befalls it.
//!
//! A run is short, so that thousands of seeds can be tried. In each, the clients' ledger judges K1, K2, K4, K5 and K6, and
//! `replicas` what Raft promises; K7, K8 and shared subscriptions have judges of their own, one of them in each run. Every run
//! has a hostile client.

use std::rc::Rc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::brokers::{Brokers, HOSTS};
use crate::client::Dial;
use crate::fault::{Fault, inflict};
use crate::history::History;
use crate::hostile::Hostile;
use crate::load::{Load, Shape};
use crate::retained::Keepers;
use crate::seeds::try_all;
use crate::sharing::{Members, Sharing};
use crate::wills::Wills;
use crate::world::{World, simulate};
use crate::{SETTLE_TIMEOUT, assert_kept_among, assert_same, spoilt};

/// Faults of one run.
const FAULTS: u64 = 3;
const SHAPE: Shape = Shape { publishers: 2, persistent: 3, passing: 1, contended: 1, pace: Duration::from_millis(60) };
/// Messages that are acknowledged even in the shortest run.
const ACKNOWLEDGED_MIN: usize = 20;
/// The same for a shared subscription, which begins later.
const SHARED_MIN: usize = 5;

/// The founders start together, or one is late, or one comes when the cluster is already used.
async fn found(world: &Rc<World>) -> (Rc<Brokers>, Option<&'static str>) {
    let late = HOSTS[world.draw(0..3) as usize];
    let (is_late, is_lost) = match world.draw(0..6) {
        0 => (true, false),
        1 => (false, late != HOSTS[0]),
        _ => (false, false),
    };
    // Where a peer is missing for long, only a right that holds once lets the founder begin without it.
    let brokers = Brokers::prepare(world, spoilt::honest, !is_lost && world.draw(0..2) == 0);
    for host in HOSTS.into_iter().filter(|host| *host != late) {
        brokers.boot(host);
    }
    if is_late {
        world.wait_ms(0..8_000).await;
    }
    if is_lost {
        brokers.until_factor(2).await;
        return (brokers, Some(late));
    }
    brokers.boot(late);
    brokers.until_whole().await;
    (brokers, None)
}

/// Who else uses the cluster.
enum Others {
    Retained(Keepers),
    Wills(Wills),
    Sharing(Sharing),
}

impl Others {
    async fn start(world: &World, dials: &[Dial], seed: u64) -> Others {
        let mut rng = StdRng::seed_from_u64(seed);
        let fork = || StdRng::from_rng(&mut rng);
        match world.draw(0..3) {
            0 => Others::Retained(Keepers::start(dials.to_vec(), 1, fork)),
            1 => {
                let wills = Wills::start(dials, 3, fork);
                wills.until_watched().await.expect("somebody watches the wills");
                Others::Wills(wills)
            }
            _ => {
                let sharing = Sharing::start(dials, Members::Mixed, 1, 3, fork);
                sharing.until_subscribed().await.expect("members of a shared subscription");
                Others::Sharing(sharing)
            }
        }
    }

    async fn check(self) {
        match self {
            Others::Retained(keepers) => keepers.check().await.expect("K8"),
            Others::Wills(wills) => wills.check(1).await.expect("K7"),
            Others::Sharing(sharing) => sharing.check(SHARED_MIN).await.expect("K1"),
        }
    }
}

/// One run. Gives the clients' ledger when all is well again, and what happened.
pub(crate) fn run(seed: u64) -> (History, Vec<String>) {
    simulate(seed, async |world| {
        // In every third world, the nodes are far from each other: much is under way when something happens.
        if world.draw(0..3) == 0 {
            world.set_latency_us(world.draw(1_000..30_000));
        }
        let (brokers, lost) = found(&world).await;
        let dials = HOSTS.map(|host| brokers.dial(host)).to_vec();
        let load = Load::start(dials.clone(), SHAPE, seed);
        load.until_subscribed(SHAPE.persistent + SHAPE.passing, SETTLE_TIMEOUT).await.expect("subscribers");
        let others = Others::start(&world, &dials, seed).await;
        let hostile = Hostile::start(&dials, StdRng::seed_from_u64(!seed));
        if let Some(lost) = lost {
            brokers.boot(lost);
            brokers.until_whole().await;
        }
        for _ in 0..FAULTS {
            inflict(&world, &brokers, Fault::draw(&world)).await;
            world.wait_ms(0..1_000).await;
        }
        brokers.until_whole().await;
        hostile.end().await;
        others.check().await;
        for (from, to) in world.stood_still.take() {
            load.stood_still(from, to);
        }
        let ledger = load.finish(SETTLE_TIMEOUT).await.expect("every message is acknowledged in the end");
        assert_eq!(brokers.damaged.get(), 0, "an honest disk loses nothing");
        world.note(format_args!("{ledger:?}"));
        ledger
    })
}

#[test]
#[ignore = "e2e/test simulation"]
fn brokers_keep_the_contract_under_faults_of_every_kind() {
    try_all("chaos::brokers_keep_the_contract_under_faults_of_every_kind", 20, |seed| {
        assert_kept_among(&run(seed).0, ACKNOWLEDGED_MIN);
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn the_same_seed_gives_brokers_the_same_history_twice() {
    assert_same(&run(11).1, &run(11).1);
}
