//! The steps of `e2e/releases/record`, which fill the folder `data`.

use std::net::SocketAddr;
use std::process::Command;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::releases::Release;
use mqtt_test_support::wire::{Connect, V5};

use crate::upgrades::nodes::{Alone, FILES};
use crate::upgrades::state::{QOS_1, RETAIN};
use crate::upgrades::{long_queues, releases, reopening, state};

/// In a small store, a broker soon makes snapshots.
const SMALL_STORE: &str = "storage: { size_bytes: 67108864 }";

pub(crate) fn release() -> Release {
    Release::named(&std::env::var("UPDATE_RELEASE").expect("a release in UPDATE_RELEASE"))
}

#[test]
#[ignore = "e2e/releases/record"]
fn record_a_data_directory() {
    let release = release();
    let program = releases::broker(release.name).unwrap();
    let store = if release.has_long_queues() { SMALL_STORE } else { "" };
    let alone = Alone::new(&format!("{FILES}\n{store}\n{}", reopening::settings(release)));
    let broker = alone.start(&program, tempfile::tempdir().unwrap());
    let store_named = |name| reopening::store_named(release, &broker, alone.address, name);
    let _online = store_named("snapshot");
    if release.has_long_queues() {
        long_queues::store_history(&broker, alone.address);
        write_until_snapshots(&broker, alone.address);
        broker.until("it has queue segments", || broker.queue_segments().len() >= 2);
        long_queues::store_backlog(&broker, alone.address);
    }
    state::store(&broker, alone.address);
    let _online = store_named("log");
    if release.has_long_queues() {
        let mut backup = Command::new(program);
        backup.args(["ctl", "--admin", &broker.admin.to_string(), "backup"]).arg(releases::kept(release.name, "zst"));
        assert!(backup.status().unwrap().success(), "{backup:?}");
    }
    releases::pack(release.name, broker.kill().path());
}

#[test]
#[ignore = "e2e/releases/record"]
fn record_the_hashes_of_states() {
    let record = releases::kept(release().name, "txt");
    assert!(!record.exists(), "the hashes of a release are recorded once");
    std::fs::write(record, reopening::hashes_of_kept_states(release())).unwrap();
}

/// Without a snapshot of each shard, a later broker would make the queue segments again from the log instead of reading them.
fn write_until_snapshots(broker: &Broker, address: SocketAddr) {
    let snapshots = || {
        let names = std::fs::read_dir(broker.path("data")).unwrap().map(|entry| entry.unwrap().file_name());
        names.map(|name| name.into_string().unwrap()).filter(|name| name.starts_with("snapshot-")).collect::<Vec<_>>()
    };
    let (before, large) = (snapshots(), "x".repeat(32 << 10));
    let mut client = state::connect(address, &Connect::clean(V5, "filler"), false);
    broker.until("both shards have a new snapshot", || {
        (0..8).for_each(|topic| client.publishes(QOS_1 | RETAIN, &format!("filler-{topic}"), &[], &large));
        let is_new = |prefix| snapshots().iter().any(|name| name.starts_with(prefix) && !before.contains(name));
        is_new("snapshot-0001-") && is_new("snapshot-0002-")
    });
    client.disconnect();
}
