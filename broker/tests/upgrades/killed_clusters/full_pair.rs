//! Two nodes of release 0.8 at cluster version 8, which keeps one copy of each shard there. Both stores are full.
//!
//! Version 9 keeps two copies, for which neither store has room until the sessions are read.

use std::path::Path;

use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::releases::Release;
use tempfile::{TempDir, tempdir};

use super::recording::{fill_without_a_loss, recorded_nodes};
use super::{FULL_STORE_BYTES, RAISED, check_backlog, directory, take_folders};
use crate::upgrades::nodes::{Nodes, json};
use crate::upgrades::{releases, state};

const NAME: &str = "0.8-full-pair";
const NODES: usize = 2;
const SHARDS: usize = 4;
/// Sessions on all shards. Each has its client id as its topic.
const SESSIONS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
/// The file in the archive with the number of acknowledged messages of each session, as JSON.
const ACKNOWLEDGED: &str = "data/acknowledged";

#[test]
#[ignore = "e2e/test upgrade"]
fn a_full_cluster_of_two_nodes_opens_whole_and_gets_its_second_copies_when_it_has_room() {
    let (archive, nodes) = (releases::unpack(NAME), Nodes::new(NODES));
    let acknowledged: Vec<usize> =
        serde_json::from_slice(&std::fs::read(archive.path().join(ACKNOWLEDGED)).unwrap()).unwrap();
    let mut folders = take_folders(&archive, NODES);
    let stored = Vec::from_iter(folders.iter().map(|folder| data_bytes(folder.path())));
    assert!(stored.iter().sum::<u64>() > FULL_STORE_BYTES as u64 * 7 / 8, "one node could hold all: {stored:?}");

    // The second start finds whatever the first has begun to copy.
    folders = start(&nodes, &program(), folders).into_iter().map(Broker::kill).collect();
    let brokers = start(&nodes, &program(), folders);
    brokers.iter().for_each(|broker| broker.until_version(RAISED));
    brokers[0].until("its health names the lack of room, and the remedy", || {
        let findings = json(&brokers[0], "GET /api/v1/health").to_string();
        findings.contains("some shards have a single copy") && findings.contains("enlarge the store of")
    });
    for (number, (client_id, count)) in SESSIONS.into_iter().zip(acknowledged).enumerate() {
        for broker in &brokers {
            assert!(data_bytes(broker.folder.path()) <= FULL_STORE_BYTES as u64, "a store has outgrown its size");
        }
        check_backlog(nodes.clients[number % NODES], client_id, 0..count);
    }
    state::check(nodes.clients[1]);
    brokers[0].until("both nodes have every shard", || replicas(&brokers[0]) == NODES * SHARDS);
    brokers[0].until_cluster("no shard lacks a replica", |cluster| cluster.shards.under_replicated == 0);
}

/// A step of `e2e/releases/record`.
pub(super) fn record_if_missing(release: Release) {
    if !NAME.starts_with(release.name) || releases::kept(NAME, "tar.gz").exists() {
        return;
    }
    let (nodes, archive) = (recorded_nodes(NODES), tempdir().unwrap());
    let brokers = start(&nodes, &releases::broker(release.name).unwrap(), vec![tempdir().unwrap(), tempdir().unwrap()]);
    brokers[0].until_version(8);
    brokers[0].until_cluster("each node leads half of the shards", |cluster| {
        cluster.members.iter().map(|member| member.shards_led as usize).eq([SHARDS / NODES; NODES])
    });
    brokers[0].until("each shard has one copy", || replicas(&brokers[0]) == SHARDS);
    state::store(&brokers[0], nodes.clients[0]);
    let acknowledged = fill_without_a_loss(&brokers[0], nodes.clients[0], &SESSIONS);

    std::fs::create_dir(archive.path().join("data")).unwrap();
    std::fs::write(archive.path().join(ACKNOWLEDGED), serde_json::to_vec(&acknowledged).unwrap()).unwrap();
    for (number, folder) in brokers.into_iter().map(Broker::kill).enumerate() {
        std::fs::rename(folder.path().join("data"), directory(&archive, number)).unwrap();
    }
    releases::pack(NAME, archive.path());
}

/// On empty folders, release 0.8 founds its cluster at version 8.
fn start(nodes: &Nodes, program: &Path, folders: Vec<TempDir>) -> Vec<Broker> {
    let settings = format!("replication: {{ shards: {SHARDS} }}\nstorage: {{ size_bytes: {FULL_STORE_BYTES} }}");
    let spawn = |(number, folder): (usize, TempDir)| {
        let config = nodes.config(number, NODES, &settings);
        if folder.path().join("data").exists() {
            Broker::spawn_program(program, folder, &config)
        } else {
            Broker::spawn_at_version(program, folder, &config, 8)
        }
    };
    let brokers = Vec::from_iter(folders.into_iter().enumerate().map(spawn));
    brokers.iter().for_each(Broker::until_ready);
    brokers
}

/// The replicas of all shards that vote.
fn replicas(broker: &Broker) -> usize {
    let shards = json(broker, "GET /api/v1/shards");
    let replicas = shards["shards"].as_array().into_iter().flatten().flat_map(|shard| shard["replicas"].as_array());
    replicas.flatten().filter(|replica| replica["votes"] == true).count()
}

fn data_bytes(folder: &Path) -> u64 {
    // A running broker deletes files at any time.
    let files = std::fs::read_dir(folder.join("data")).unwrap().flatten();
    files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
}
