//! A cluster that needs a stop is rolled to this build. The roll stops at its first node, changes nothing, and is taken back.

use std::path::Path;
use std::process::Command;

use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::releases::Release;
use mqtt_test_support::wire::{Connect, V5};
use tempfile::tempdir;

use super::{Kind, Recording, take_folders, until_whole};
use crate::upgrades::nodes::{Nodes, json, log};
use crate::upgrades::state::{QOS_1, RETAIN, connect};
use crate::upgrades::{logs, releases};

const WAYS: [&str; 2] = ["stop all nodes and start them with this release", "roll to release 0.8"];
const MEANWHILE: &str = "meanwhile";

/// The last release has a link protocol in common with this build, whatever its cluster version.
#[test]
#[ignore = "e2e/test upgrade"]
fn a_roll_from_the_last_release_at_an_older_version_stops_and_is_taken_back() {
    let mut of_last = Recording::all().filter(|recording| recording.release == Release::last());
    of_last.find(|recording| recording.needs_migration()).unwrap().is_rolled_by_mistake(1);
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn a_roll_from_release_0_6_stops_and_is_taken_back() {
    let release = Release::named("0.6");
    Recording { release, kind: Kind::ThreeNodes }.is_rolled_by_mistake(1);
}

/// Two nodes of five can be a majority of a shard.
#[test]
#[ignore = "e2e/soak upgrades"]
fn two_of_five_nodes_of_release_0_6_are_rolled_and_taken_back() {
    let release = Release::named("0.6");
    Recording { release, kind: Kind::FiveNodes }.is_rolled_by_mistake(2);
}

impl Recording {
    /// So many of its nodes get this build, and go back. Then all are stopped for the upgrade, whose result the last release opens.
    fn is_rolled_by_mistake(self, count: usize) {
        let Some((old, last)) = releases::broker(self.release.name).zip(releases::broker(Release::last().name)) else {
            return;
        };
        let (archive, nodes) = (releases::unpack(&self.name()), Nodes::new(self.nodes() + 1));
        let mut brokers = self.spawn_all(&nodes, &old, take_folders(&archive, self.nodes()));
        until_whole(&brokers);
        let kept = self.nodes() - count;

        let folders = Vec::from_iter(brokers.drain(kept..).map(Broker::kill));
        let states = Vec::from_iter(folders.iter().map(|folder| stored_state(folder.path())));
        let rolled = (kept..).zip(folders).map(|(number, folder)| self.spawn(&nodes, number, &program(), folder));
        let rolled = Vec::from_iter(rolled);
        rolled.iter().for_each(|broker| self.waits_for_the_others(broker, kept));
        self.admits_no_new_node(&nodes);
        brokers[0]
            .until("no other node may stop", || json(&brokers[0], "GET /api/v1/cluster")["failover_ready"] == false);
        // Without two nodes, a shard may have no majority.
        if count == 1 {
            let mut client = connect(nodes.clients[0], &Connect::clean(V5, MEANWHILE), false);
            client.publishes(QOS_1 | RETAIN, MEANWHILE, &[], MEANWHILE);
        }

        for (broker, state) in rolled.into_iter().zip(states) {
            let (_, folder) = broker.terminate();
            assert_eq!(stored_state(folder.path()), state);
            brokers.push(self.spawn(&nodes, brokers.len(), &old, folder));
        }
        until_whole(&brokers);
        assert_eq!(json(&brokers[kept], "GET /api/v1/cluster")["cluster_version"], self.founder().cluster_version);

        for program in [program(), last, program()] {
            brokers = self.spawn_all(&nodes, &program, brokers.into_iter().map(Broker::kill).collect());
            until_whole(&brokers);
        }
        if count == 1 {
            let mut client = connect(nodes.clients[kept], &Connect::clean(V5, MEANWHILE), false);
            client.subscribe(MEANWHILE, 1);
            client.gets(MEANWHILE);
        }
        self.check(&archive, &nodes, &brokers);
    }

    /// A rolled node names the first `kept` nodes and both ways forward, and cannot be made to go on without them.
    fn waits_for_the_others(self, broker: &Broker, kept: usize) {
        let missing = Vec::from_iter((0..kept).map(|number| format!("node-{number}")));
        let missing = format!("missing: {}.", missing.join(", "));
        let says_all = |text: &str| text.contains(&missing) && WAYS.iter().all(|way| text.contains(way));
        broker.until("it logs the ways forward", || log(broker.folder.path()).lines().any(says_all));
        let answer = broker.ask("GET /readyz");
        assert!(answer.contains(" 503 ") && says_all(&answer), "{answer}");
        let refused = broker.ask_with("POST /api/v1/recovery", r#"{"give_up": ["node-0", "node-1"]}"#);
        assert!(refused.contains(" 409 ") && says_all(&refused), "{refused}");
        assert!(!log(broker.folder.path()).contains("became leader of the shard"));
    }

    fn admits_no_new_node(self, nodes: &Nodes) {
        let new = self.spawn(nodes, self.nodes(), &program(), tempdir().unwrap());
        new.until("it names the ways forward", || {
            let answer = new.ask("GET /readyz");
            answer.contains(" 503 ") && WAYS.iter().all(|way| answer.contains(way))
        });
    }
}

/// The cluster version in the identity record of a broker's folder, and the hash of the state that each log gives.
fn stored_state(folder: &Path) -> (u8, String) {
    let copy = tempdir().unwrap();
    assert!(Command::new("cp").arg("-R").arg(folder.join("data")).arg(copy.path()).status().unwrap().success());
    (std::fs::read(folder.join("data/identity")).unwrap()[20], logs::hashes_of_states(&copy.path().join("data")))
}
