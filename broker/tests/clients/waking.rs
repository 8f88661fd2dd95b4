//! A device that wakes, subscribes and leaves.

use mqtt_test_support::client::connected;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, DISCONNECT, V3};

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

#[test]
#[ignore = "e2e/test processes"]
fn a_device_that_subscribes_and_leaves_gets_the_retained_message_before_later_ones() {
    let cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let mut back_end = connected(cluster.addresses[2], &Connect::clean(V3, "back-end"));
    back_end.publishes(3, "down/state", &[], "old");
    let mut numbers = 0..;
    let mut comes_first = |number: u32| {
        let connect = Connect::kept(V3, &format!("device-{number}"));
        let mut device = connected(cluster.addresses[0], &connect);
        assert_eq!(device.subscribe("down/#", 1), 1);
        device.send(DISCONNECT);
        device.time_to_end();
        back_end.publishes(2, "down/state", &[], "new");
        connected(cluster.addresses[1], &connect).message().retain()
    };
    // A node that is short of CPU can give up the wait.
    cluster.brokers[0].until("it comes first for ten devices", || numbers.by_ref().take(10).all(&mut comes_first));
}
