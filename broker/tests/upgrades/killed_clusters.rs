//! The data directories of killed clusters, as releases have left them, open in this build with everything that was acknowledged.
//!
//! The last node of each was killed early, so it lags. Later, one node has logged a message while the others were stopped, so its log
//! has an uncommitted tail. An archive has a folder `data/NUMBER` for each node. [`recording`] makes them.

mod full_pair;
mod interrupted;
mod mistaken_roll;
mod recording;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::ShardId;
use mqtt_shard::Command;
use mqtt_shard::space::SpaceCommand;
use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::releases::Release;
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer};
use tempfile::{TempDir, tempdir};

use crate::upgrades::logs::{self, ShardLog};
use crate::upgrades::nodes::{FILES, Nodes, json};
use crate::upgrades::reopening::{self, Origin};
use crate::upgrades::state::{self, QOS_1, connect, session};
use crate::upgrades::{long_queues, releases};

/// Sessions on all shards, which subscribe to [`NUMBERS`].
const LISTENERS: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];
const NUMBERS: &str = "numbers";
/// The messages on that topic that all nodes have, those that the lagging one lacks, and the one in the uncommitted tail.
const EARLY: [&str; 2] = ["number 1", "number 2"];
const LATE: [&str; 2] = ["number 3", "number 4"];
const UNCOMMITTED: &str = "number 5";

const FULL_STORE_BYTES: usize = 16 << 20;
/// The client id and the topic of the session that has filled a store.
const BACKLOG: &str = "backlog";
/// The file in the archive with the numbers of the messages that the release has kept of it, as `FIRST..END`.
const BACKLOG_KEPT: &str = "data/backlog";

/// The version that older data is raised to.
const RAISED: u8 = ClusterVersion::OLDEST_SERVING.number();

/// A recorded cluster.
#[derive(Clone, Copy)]
struct Recording {
    /// The release that has run when it was killed.
    release: Release,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    ThreeNodes,
    /// Each shard is on three of them.
    FiveNodes,
    /// A session has filled the stores. Before cluster version 9, a log has an order to drop its oldest messages.
    Full,
    /// It has the cluster version of this earlier release, as after a roll that is not finalized.
    AtVersionOf(Release),
}

#[test]
#[ignore = "e2e/test upgrade"]
fn the_kept_cluster_of_each_release_opens() {
    Recording::all().filter(|recording| recording.kind == Kind::ThreeNodes).for_each(Recording::opens);
}

#[test]
#[ignore = "e2e/test upgrade"]
fn the_kept_clusters_that_are_larger_full_or_not_finalized_open() {
    Recording::all().filter(|recording| recording.kind != Kind::ThreeNodes).for_each(Recording::opens);
}

/// If this fails, a rule or a constant of a state machine has changed, and replicas that have applied different parts of a log would differ.
#[test]
#[ignore = "e2e/test upgrade"]
fn the_logs_of_each_kept_cluster_give_the_recorded_states() {
    for recording in Recording::all() {
        let record = std::fs::read_to_string(releases::kept(&recording.name(), "txt")).unwrap();
        assert_eq!(recording.hashes_of_states(), record, "the logs of {}", recording.name());
    }
}

#[test]
#[ignore = "e2e/test upgrade"]
fn each_kept_cluster_has_a_lagging_follower_and_an_uncommitted_tail() {
    Recording::all().for_each(Recording::check_logs);
}

impl Recording {
    fn all() -> impl Iterator<Item = Recording> {
        let special = [
            ("0.6", Kind::FiveNodes),
            ("0.6", Kind::Full),
            ("0.7", Kind::Full),
            ("0.7", Kind::AtVersionOf(Release::named("0.6"))),
            ("0.8", Kind::Full),
            ("0.8", Kind::AtVersionOf(Release::named("0.7"))),
        ];
        let special = special.map(|(name, kind)| Recording { release: Release::named(name), kind });
        Release::upgradable().map(|release| Recording { release, kind: Kind::ThreeNodes }).chain(special)
    }

    /// The name of its files in the folder `data`.
    fn name(self) -> String {
        let kind = match self.kind {
            Kind::ThreeNodes => "cluster".to_owned(),
            Kind::FiveNodes => "five-nodes".to_owned(),
            Kind::Full => "full".to_owned(),
            Kind::AtVersionOf(founder) => format!("at-version-{}", founder.cluster_version),
        };
        format!("{}-{kind}", self.release.name)
    }

    /// The release whose cluster version it has.
    fn founder(self) -> Release {
        if let Kind::AtVersionOf(founder) = self.kind { founder } else { self.release }
    }

    fn nodes(self) -> usize {
        if self.kind == Kind::FiveNodes { 5 } else { 3 }
    }

    /// Whether it has what [`reopening::store_named`] stores. A full store of an earlier version might have dropped some of that.
    fn has_named_state(self) -> bool {
        self.kind != Kind::Full || self.founder().has_lossless_space()
    }

    fn has_long_queues(self) -> bool {
        self.kind != Kind::Full && self.founder().has_long_queues()
    }

    fn needs_migration(self) -> bool {
        self.founder().cluster_version < RAISED
    }

    /// `url` is that of a database, which then has the data in place of the folder.
    fn config(self, nodes: &Nodes, number: usize, url: Option<&str>) -> String {
        let store_bytes = if self.kind == Kind::Full { FULL_STORE_BYTES } else { 64 << 20 };
        let store = match url {
            Some(url) => format!("storage: {{ url: \"{url}\", size_bytes: {store_bytes} }}"),
            None if self.founder().has_long_queues() => format!("storage: {{ size_bytes: {store_bytes} }}"),
            None => String::new(),
        };
        let settings =
            format!("replication: {{ shards: 4, factor: 3 }}\n{store}\n{}", reopening::settings(self.founder()));
        let config = nodes.config(number, self.nodes(), &settings);
        if url.is_some() { config.replace(FILES, "") } else { config }
    }

    fn spawn(self, nodes: &Nodes, number: usize, program: &Path, folder: TempDir) -> Broker {
        Broker::spawn_program(program, folder, &self.config(nodes, number, None))
    }

    fn spawn_all(self, nodes: &Nodes, program: &Path, folders: Vec<TempDir>) -> Vec<Broker> {
        (0..).zip(folders).map(|(number, folder)| self.spawn(nodes, number, program, folder)).collect()
    }

    fn opens(self) {
        println!("opening {}", self.name());
        let (archive, nodes) = (releases::unpack(&self.name()), Nodes::new(self.nodes()));
        self.check(&archive, &nodes, &self.spawn_all(&nodes, &program(), take_folders(&archive, self.nodes())));
    }

    /// The brokers have the oldest version that serves, or a later one of the recording, and everything that was acknowledged.
    fn check(self, archive: &TempDir, nodes: &Nodes, brokers: &[Broker]) {
        until_whole(brokers);
        let (broker, address, founder) = (&brokers[self.nodes() - 1], nodes.clients[self.nodes() - 1], self.founder());
        assert_eq!(json(broker, "GET /api/v1/cluster")["cluster_version"], founder.cluster_version.max(RAISED));

        if self.kind == Kind::Full {
            let kept = std::fs::read_to_string(archive.path().join(BACKLOG_KEPT)).unwrap();
            let (first, end) = kept.split_once("..").unwrap();
            check_backlog(address, BACKLOG, first.parse().unwrap()..end.parse().unwrap());
        }
        if self.has_long_queues() {
            long_queues::check(broker, address);
        }
        if self.has_named_state() {
            reopening::check_named(founder, broker, address, "log", Origin::Store);
        }
        state::check(address);
        check_numbers(address);
    }

    fn hashes_of_states(self) -> String {
        let archive = releases::unpack(&self.name());
        let of_node = |number| format!("node-{number}\n{}", logs::hashes_of_states(&directory(&archive, number)));
        (0..self.nodes()).map(of_node).collect()
    }

    /// The logs have what the recording is there for.
    fn check_logs(self) {
        let (name, archive) = (self.name(), releases::unpack(&self.name()));
        let nodes = Vec::from_iter((0..self.nodes()).map(|number| logs::shard_logs(&directory(&archive, number))));
        let (lagging, others) = nodes.split_last().unwrap();

        assert!(lagging.values().any(|log| has_published(log, EARLY[1])), "{name}: the last node was no follower");
        for (shard, log) in lagging {
            let replicas = others.iter().filter_map(|logs| logs.get(shard));
            let ahead = replicas.filter(|other| other.next_index > log.next_index);
            assert!(ahead.count() == 2 && !has_published(log, LATE[0]), "{name}: {shard:?} does not lag");
        }

        let with_tail = nodes.iter().filter(|logs| logs.values().any(|log| has_published(log, UNCOMMITTED)));
        assert_eq!(with_tail.count(), 1, "{name}: the nodes that have logged the last message");

        let has_order = others.iter().any(has_order_to_drop);
        let has_dropped = self.kind == Kind::Full && !self.founder().has_lossless_space();
        assert_eq!(has_order, has_dropped, "{name}: whether a log has an order to drop");
    }
}

/// Moves the data directory of each node out of the archive, into a folder for its broker.
fn take_folders(archive: &TempDir, nodes: usize) -> Vec<TempDir> {
    let take = |number| {
        let folder = tempdir().unwrap();
        std::fs::rename(directory(archive, number), folder.path().join("data")).unwrap();
        folder
    };
    (0..nodes).map(take).collect()
}

/// The data directory of a node in an unpacked archive.
fn directory(archive: &TempDir, number: usize) -> PathBuf {
    archive.path().join(format!("data/{number}"))
}

fn has_published(log: &ShardLog, payload: &str) -> bool {
    let mut messages = log.commands.iter().filter_map(Command::as_publish);
    messages.any(|message| message.view().payload == payload.as_bytes())
}

fn has_order_to_drop(logs: &BTreeMap<ShardId, ShardLog>) -> bool {
    let mut commands = logs.values().flat_map(|log| &log.commands);
    commands.any(|command| matches!(command, Command::Space(SpaceCommand::ShrinkSessions { .. })))
}

fn until_whole(brokers: &[Broker]) {
    brokers.iter().for_each(Broker::until_ready);
    for broker in brokers {
        broker.until("any node may fail", || json(broker, "GET /api/v1/cluster")["failover_ready"] == true);
    }
}

/// The election decides whether the uncommitted message stays. It comes at most once, and in its place.
fn check_numbers(address: SocketAddr) {
    connect(address, &Connect::clean(V5, "counter"), false).publishes(QOS_1, NUMBERS, &[], "new");
    for client_id in LISTENERS {
        let mut client = connect(address, &session(V5, client_id), true);
        for payload in EARLY.into_iter().chain(LATE) {
            client.gets(payload);
        }
        let next = client.message().payload;
        let last = if next == UNCOMMITTED.as_bytes() { client.message().payload } else { next };
        assert_eq!(String::from_utf8_lossy(&last), "new", "for {client_id}");
    }
}

/// The session has what the release has kept, and nothing that it has dropped.
fn check_backlog(address: SocketAddr, client_id: &str, kept: Range<usize>) {
    let mut client = connect(address, &session(V5, client_id), true);
    for number in kept {
        let message = client.message();
        let start = message.payload[..8].escape_ascii();
        assert!(message.payload == long_queues::payload(number).as_bytes(), "{start}… is not message {number}");
        client.send(&answer(PUBACK, message.id));
    }
    client.nothing();
}
