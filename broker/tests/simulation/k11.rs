//! K11: one cluster, founded once, whatever volumes come back and whoever is late.

use mqtt_storage::Crash;

use crate::brokers::{Brokers, HOSTS};
use crate::seeds::seeds;
use crate::spoilt;
use crate::world::simulate;

/// The founder, which may found whenever its peers have no data, loses its volume and comes back first.
fn a_founder_without_its_volume(seed: u64) {
    let _ = simulate(seed, async |world| {
        let brokers = Brokers::prepare(&world, spoilt::honest, true);
        for host in HOSTS {
            world.wait_ms(0..4_000).await;
            brokers.boot(host);
        }
        brokers.until_whole().await;
        let cluster = brokers.cluster();
        HOSTS.iter().for_each(|host| brokers.kill(host, Crash::PowerCut));
        world.replace_volume(HOSTS[0], None);
        for host in HOSTS {
            brokers.boot(host);
            world.wait_ms(0..8_000).await;
        }
        brokers.until_whole().await;
        assert_eq!(brokers.cluster(), cluster, "a second cluster was founded");
    });
}

#[test]
#[ignore = "e2e/test simulation"]
fn k11_a_founder_that_lost_its_volume_joins_its_cluster() {
    seeds(3).for_each(a_founder_without_its_volume);
}
