//! The backups that this build takes: whole, and readable by the previous release until the cluster is finalized.

use std::net::SocketAddr;
use std::path::Path;

use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::releases::{CLUSTER_VERSION, Release};
use tempfile::tempdir;

use crate::upgrades::nodes::{Alone, FILES};
use crate::upgrades::{releases, state};

#[test]
fn k16_a_restored_broker_has_the_wills_and_the_open_exchanges() {
    let alone = Alone::new(FILES);
    let broker = alone.start(&program(), tempdir().unwrap());
    state::store(&broker, alone.address);
    let _connected = state::connect_with_a_will(alone.address);

    let (_restored, address) = restore(&broker, &program());
    state::check(address);
    state::check_will_of_connected(address);
}

#[test]
fn a_backup_is_whole_although_nothing_was_written_since_the_cluster_was_finalized() {
    let alone = Alone::new(FILES);
    let broker = Broker::start_at_version(tempdir().unwrap(), &alone.config, Release::last().cluster_version);
    state::store(&broker, alone.address);
    let _connected = state::connect_with_a_will(alone.address);
    assert!(broker.ctl(["finalize"]).output().unwrap().status.success());
    broker.until_version(CLUSTER_VERSION);

    let (_restored, address) = restore(&broker, &program());
    state::check(address);
    state::check_will_of_connected(address);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_cluster_that_is_not_finalized_takes_the_backup_of_one_that_is() {
    let (old, new) = (Alone::new(FILES), Alone::new(&format!("{FILES}\nawaits_restore: true")));
    let source = old.start(&program(), tempdir().unwrap());
    state::store(&source, old.address);
    let _connected = state::connect_with_a_will(old.address);
    assert!(source.ctl(["backup"]).arg(source.path("backup")).output().unwrap().status.success());

    let broker = Broker::spawn_at_version(&program(), tempdir().unwrap(), &new.config, Release::last().cluster_version);
    broker.until("it awaits a restore", || broker.ask("GET /readyz").contains("restore"));
    let output = broker.ctl(["backup", "restore"]).arg(source.path("backup")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    broker.until_ready();
    broker.until_version(Release::last().cluster_version);
    state::check(new.address);
    state::check_will_of_connected(new.address);
}

#[test]
#[ignore = "e2e/test upgrade"]
fn the_previous_release_restores_the_backup_of_a_cluster_that_is_not_finalized() {
    let Some(previous) = releases::broker(Release::last().name) else { return };
    let alone = Alone::new(FILES);
    let broker = alone.start(&program(), alone.start(&previous, tempdir().unwrap()).kill());
    state::store(&broker, alone.address);
    let _connected = state::connect_with_a_will(alone.address);

    let (_restored, address) = restore(&broker, &previous);
    state::check(address);
    state::check_will_of_connected(address);
}

/// A new broker of this program that has restored a backup of `broker`.
fn restore(broker: &Broker, program: &Path) -> (Broker, SocketAddr) {
    let folder = tempdir().unwrap();
    let output = broker.ctl(["backup"]).arg(folder.path().join("backup")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let alone = Alone::new(&format!("{FILES}\nrestore_from: FOLDER/backup"));
    (alone.start(program, folder), alone.address)
}
