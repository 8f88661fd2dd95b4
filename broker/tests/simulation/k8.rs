//! K8: the retained message of a topic is the last that was acknowledged, whatever arrives late.

use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::brokers::{self, Brokers};
use crate::retained::Keepers;
use crate::seeds::seeds;
use crate::spoilt;
use crate::world::simulate;

/// Publishers of retained messages.
const KEEPERS: u32 = 3;

/// So many times two brokers don't reach each other.
const PARTINGS: u32 = 2;

/// Brokers that don't reach each other, one pair after another, for longer than publishers of retained messages wait for an
/// acknowledgement before they go on elsewhere.
fn partings_of_brokers(seed: u64) {
    println!("SIMULATION_SEED={seed}");
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::start(&world, spoilt::honest);
        brokers.until_whole().await;
        let mut rng = StdRng::seed_from_u64(seed);
        let dials = brokers::HOSTS.map(|host| brokers.dial(host)).to_vec();
        let keepers = Keepers::start(dials, KEEPERS, || StdRng::from_rng(&mut rng));
        for _ in 0..PARTINGS {
            let at = world.draw(0..3) as usize;
            let [host, other] = [0, 1].map(|step| brokers::HOSTS[(at + step) % 3]);
            world.part(host, other, true);
            world.wait_ms(5_500..7_000).await;
            world.part(host, other, false);
            world.wait_ms(0..1_000).await;
        }
        brokers.until_whole().await;
        keepers.check().await.expect("K8");
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn k8_what_is_late_because_brokers_do_not_reach_each_other_takes_no_newer_place() {
    seeds(1).for_each(partings_of_brokers);
}
