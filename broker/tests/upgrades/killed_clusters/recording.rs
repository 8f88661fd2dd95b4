//! The step of `e2e/releases/record` that runs the clusters of a release, and kills them.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, V5};
use serde_json::Value;
use tempfile::{TempDir, tempdir};

use super::{
    BACKLOG, BACKLOG_KEPT, EARLY, FULL_STORE_BYTES, Kind, LATE, LISTENERS, NUMBERS, Recording, UNCOMMITTED, directory,
    full_pair, until_whole,
};
use crate::upgrades::nodes::{Nodes, json};
use crate::upgrades::state::{self, QOS_1, connect, session};
use crate::upgrades::{long_queues, recording, releases, reopening};

/// The data has the addresses of the members, and every test that opens it dials them. No other test listens on this host.
const PEER_HOST: [u8; 4] = [127, 0, 78, 1];
const FIRST_PEER_PORT: u16 = 7800;
/// A store that has refused all messages for so long is full, and not just waiting for a compaction.
const FULL_FOR: Duration = Duration::from_secs(5);

/// Whether the logs get what they are recorded for depends on timing. If the check fails, delete that archive and run this again.
#[test]
#[ignore = "e2e/releases/record"]
fn record_killed_clusters() {
    for cluster in Recording::all().filter(|cluster| cluster.release == recording::release()) {
        let hashes = releases::kept(&cluster.name(), "txt");
        if !releases::kept(&cluster.name(), "tar.gz").exists() {
            releases::pack(&cluster.name(), cluster.record().path());
        }
        cluster.check_logs();
        if !hashes.exists() {
            std::fs::write(hashes, cluster.hashes_of_states()).unwrap();
        }
    }
    full_pair::record_if_missing(recording::release());
}

impl Recording {
    /// Returns the content of its archive.
    fn record(self) -> TempDir {
        let (nodes, archive) = (recorded_nodes(self.nodes()), tempdir().unwrap());
        std::fs::create_dir(archive.path().join("data")).unwrap();
        let (mut brokers, address) = (self.start(&nodes), nodes.clients[0]);
        state::store(&brokers[0], address);
        LISTENERS.into_iter().for_each(|client_id| subscribe(address, client_id, NUMBERS));
        publish(address, EARLY);

        let lagging = kill_the_last(&mut brokers);
        if self.has_long_queues() {
            long_queues::store(&brokers[0], address);
        }
        let online =
            self.has_named_state().then(|| reopening::store_named(self.founder(), &brokers[0], address, "log"));
        publish(address, LATE);

        let leader = busiest_leader(&brokers);
        let mut publisher = connect(nodes.clients[leader], &Connect::clean(V5, "counter"), false);
        let backlog = match self.kind {
            Kind::Full if self.founder().has_lossless_space() => {
                Some(0..fill_without_a_loss(&brokers[0], address, &[BACKLOG])[0])
            }
            Kind::Full => Some(fill(&brokers[0], address)),
            _ => None,
        };
        leave_an_uncommitted_tail(&brokers, leader, &mut publisher);
        if let Some(Range { start, end }) = backlog {
            std::fs::write(archive.path().join(BACKLOG_KEPT), format!("{start}..{end}")).unwrap();
        }
        for (number, folder) in brokers.into_iter().map(Broker::kill).chain([lagging]).enumerate() {
            std::fs::rename(folder.path().join("data"), directory(&archive, number)).unwrap();
        }
        drop((online, publisher));
        archive
    }

    fn start(self, nodes: &Nodes) -> Vec<Broker> {
        let (program, version) = (releases::broker(self.release.name).unwrap(), self.founder().cluster_version);
        let spawn =
            |number| Broker::spawn_at_version(&program, tempdir().unwrap(), &self.config(nodes, number, None), version);
        let brokers = Vec::from_iter((0..self.nodes()).map(spawn));
        until_whole(&brokers);
        brokers[0].until_version(version);
        brokers[0].until("the replicas are spread", || {
            let replicas = Vec::from_iter(members(&brokers[0]).iter().map(|member| member["replicas"].as_u64()));
            let is_settled = json(&brokers[0], "GET /api/v1/cluster")["replication_progress"].as_str() <= Some("");
            is_settled && replicas.len() == self.nodes() && replicas.iter().all(|count| *count >= Some(2))
        });
        brokers
    }
}

pub(super) fn recorded_nodes(count: usize) -> Nodes {
    Nodes::with_peers((FIRST_PEER_PORT..).take(count).map(|port| SocketAddr::from((PEER_HOST, port))).collect())
}

fn members(broker: &Broker) -> Vec<Value> {
    json(broker, "GET /api/v1/cluster")["members"].as_array().cloned().unwrap_or_default()
}

fn subscribe(address: SocketAddr, client_id: &str, topic: &str) {
    let mut client = connect(address, &session(V5, client_id), false);
    assert_eq!(client.subscribe(topic, 1), 1);
    client.disconnect();
}

fn publish(address: SocketAddr, payloads: [&str; 2]) {
    let mut client = connect(address, &Connect::clean(V5, "counter"), false);
    payloads.into_iter().for_each(|payload| client.publishes(QOS_1, NUMBERS, &[], payload));
    client.disconnect();
}

/// Returns its folder once the others lead all shards.
fn kill_the_last(brokers: &mut Vec<Broker>) -> TempDir {
    let last = brokers.pop().unwrap();
    last.until("it has logged the early messages", || has_logged(&last, EARLY[1]));
    let folder = last.kill();
    for broker in &*brokers {
        broker.until("the others lead", || {
            let active = members(broker).into_iter().filter(|member| member["state"] == "active");
            let led = Vec::from_iter(active.map(|member| member["shards_led"].as_u64().unwrap()));
            led.len() == brokers.len() && led.iter().sum::<u64>() == 4
        });
        broker.until_ready();
    }
    folder
}

/// Publishes until the session loses messages, and returns those that it keeps. A snapshot soon covers that order, so nothing may follow
/// but the end of the cluster.
fn fill(broker: &Broker, address: SocketAddr) -> Range<usize> {
    let dropped = || {
        let list = json(broker, "GET /api/v1/sessions");
        let backlog = list["sessions"].as_array().unwrap().iter().find(|session| session["client_id"] == BACKLOG);
        backlog.unwrap()["dropped_messages"].as_u64().unwrap() as usize
    };
    subscribe(address, BACKLOG, BACKLOG);
    let (mut client, mut sent) = (connect(address, &Connect::clean(V5, "filler"), false), 0);
    while dropped() == 0 {
        assert!(sent < 2 * FULL_STORE_BYTES / long_queues::payload(0).len(), "the session loses no messages");
        client.publishes(QOS_1, BACKLOG, &[], &long_queues::payload(sent));
        sent += 1;
    }
    dropped()..sent
}

/// Publishes to these sessions in turn until none has had room for a while, and returns how many messages each has.
pub(super) fn fill_without_a_loss(broker: &Broker, address: SocketAddr, client_ids: &[&str]) -> Vec<usize> {
    client_ids.iter().for_each(|client_id| subscribe(address, client_id, client_id));
    let (mut counts, mut stored_at) = (vec![0; client_ids.len()], Instant::now());
    broker.until("no session has room", || {
        for (client_id, count) in client_ids.iter().zip(&mut counts) {
            if broker.offer(client_id, &long_queues::payload(*count), false) {
                (*count, stored_at) = (*count + 1, Instant::now());
            }
        }
        stored_at.elapsed() > FULL_FOR
    });
    counts
}

/// The number of the node that leads most shards.
fn busiest_leader(brokers: &[Broker]) -> usize {
    let leader = members(&brokers[0]).into_iter().max_by_key(|member| member["shards_led"].as_u64()).unwrap();
    (0..brokers.len()).find(|number| leader["name"] == format!("node-{number}")).unwrap()
}

/// A leader logs the message of its client while all other nodes are stopped.
fn leave_an_uncommitted_tail(brokers: &[Broker], leader: usize, client: &mut Client) {
    for (_, other) in brokers.iter().enumerate().filter(|(number, _)| *number != leader) {
        other.signal(libc::SIGSTOP);
    }
    client.publish(1, NUMBERS, UNCOMMITTED);
    brokers[leader].until("it has logged the message", || has_logged(&brokers[leader], UNCOMMITTED));
}

fn has_logged(broker: &Broker, payload: &str) -> bool {
    let files = std::fs::read_dir(broker.path("data")).unwrap().map(Result::unwrap);
    let segments = files.filter(|file| file.file_name().to_string_lossy().starts_with("log-"));
    let mut contents = segments.map(|file| std::fs::read(file.path()).unwrap_or_default());
    contents.any(|bytes| bytes.windows(payload.len()).any(|window| window == payload.as_bytes()))
}
