//! The limits of queues that a cluster got by default before cluster version 4 are lifted, unless somebody has chosen them.

use mqtt_admin_api::settings::get_queue_limits;
use mqtt_shard::limits::UNLIMITED;
use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::releases::Release;
use serde_json::json;
use tempfile::tempdir;

use crate::upgrades::nodes::{Alone, FILES, json, log};
use crate::upgrades::{releases, state};

const FORMER: [u64; 3] = [100_000, 64 << 20, 256 << 20];

#[test]
fn the_kept_data_of_an_old_cluster_loses_the_defaults_that_its_file_lacks() {
    for release in Release::upgradable().filter(|release| !release.has_long_queues()) {
        let alone = Alone::new(&format!("{FILES}\nqueues: {{ messages_max: 100000 }}"));
        let broker = alone.start(&program(), releases::unpack(release.name));
        until_limits(&broker, [FORMER[0], UNLIMITED, UNLIMITED]);
        state::check(alone.address);
    }
}

#[test]
#[ignore = "e2e/test upgrade"]
fn former_defaults_stay_if_they_were_chosen() {
    let alone = Alone::new(FILES);
    let broker = alone.start(&program(), releases::unpack(releases::SECOND));
    until_limits(&broker, [UNLIMITED; 3]);

    set_former_limits(&broker);
    // An edit shows when the broker has dealt with its file, before and after the restart.
    let text = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
    std::fs::write(broker.path("broker.yaml"), text + "queues: { overflow: refuse }").unwrap();
    broker.until("the edit is in force", || json(&broker, "GET /api/v1/queues")["overflow"] == "refuse");
    let broker = alone.start(&program(), broker.kill());
    broker.until("the key is deleted", || json(&broker, "GET /api/v1/queues")["overflow"] == "drop_oldest");
    until_limits(&broker, FORMER);
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_backup_with_former_defaults_is_restored_without_them() {
    let broker = Alone::new(FILES).start(&program(), tempdir().unwrap());
    set_former_limits(&broker);
    let backup = broker.path("backup.zst");
    let taken = broker.ctl(["backup", backup.to_str().unwrap()]).output().unwrap();
    assert!(taken.status.success(), "{taken:?}");
    let alone = Alone::new(&format!("{FILES}\nrestore_from: {}", backup.display()));
    let restored = alone.start(&program(), tempdir().unwrap());
    until_limits(&restored, [UNLIMITED; 3]);
    let log = log(restored.kill().path());
    assert!(!log.contains("changed the limits of queues"), "they were in force during the restore: {log}");
}

/// Waits for these values of `messages_max`, `bytes_max` and `per_shard.queue_bytes_max`.
fn until_limits(broker: &Broker, wanted: [u64; 3]) {
    broker.until(&format!("queues have the limits {wanted:?}"), || {
        let limits = broker.answer(get_queue_limits());
        limits.is_some_and(|has| [has.messages_max, has.bytes_max, has.per_shard.queue_bytes_max] == wanted)
    });
}

/// Gives a cluster the policy of one that release 0.2 has founded.
fn set_former_limits(broker: &Broker) {
    let policy =
        json!({"messages_max": FORMER[0], "bytes_max": FORMER[1], "per_shard": {"queue_bytes_max": FORMER[2]}});
    assert_eq!(broker.call("PUT /api/v1/queues", &policy.to_string()).0, 200);
    until_limits(broker, FORMER);
}
