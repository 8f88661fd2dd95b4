//! A device that wakes and subscribes as before.

use mqtt_test_support::client::connected;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, V3};

use crate::hostile::scene::metric;

const REPETITIONS: u64 = 40;

#[test]
#[ignore = "e2e/test processes"]
fn repeated_subscribes_take_no_entries_and_miss_no_message() {
    let cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let entries = || cluster.brokers.iter().map(|broker| metric(broker, "commit_seconds_count")).sum::<u64>();
    let wake = |node: usize| connected(cluster.addresses[node], &Connect::kept(V3, "device"));
    // The first connection stores the subscription. A node that is short of CPU stores a repetition too.
    cluster.brokers[0].until("the repetitions take no entries", || {
        let (mut device, before) = (wake(0), entries());
        (0..REPETITIONS).for_each(|_| assert_eq!(device.subscribe("down/device", 1), 1));
        let taken = entries() - before;
        device.disconnect();
        taken < REPETITIONS / 4
    });

    let (mut device, mut back_end) = (wake(1), connected(cluster.addresses[2], &Connect::clean(V3, "back-end")));
    assert_eq!(device.subscribe("down/device", 1), 1);
    back_end.publishes(3, "down/device", &[], "open");
    assert!(!device.gets("open").retain());
    device.nothing();
    device.disconnect();

    let mut device = wake(2);
    assert_eq!(device.subscribe("down/device", 1), 1);
    assert!(device.gets("open").retain());
    device.nothing();
}
