//! All nodes of a recorded cluster are killed at each stage of its migration, one after the other. Then it opens whole.

use std::path::Path;
use std::time::{Duration, Instant};

use mqtt_model::identity::NodeId;
use mqtt_storage::disk::Durability;
use mqtt_storage::{Place, PostgresPlace, RedisPlace, Store};
use mqtt_test_support::broker::{Broker, PATIENCE};
use mqtt_test_support::servers::{Postgres, Redis, Server};
use tempfile::TempDir;

use super::{RAISED, Recording, take_folders};
use crate::upgrades::nodes::{Nodes, json, log};
use crate::upgrades::releases;

/// The default name of the schema, and the default prefix of keys.
const NAMESPACE: &str = "mqtt_broker";
const SHARD_IS_RAISED: &str = "became leader of the shard";

#[test]
#[ignore = "e2e/soak upgrades"]
fn each_kept_cluster_opens_after_a_kill_at_each_stage_of_its_migration() {
    Recording::all().for_each(|recording| recording.opens_after_kills(None));
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn each_kept_cluster_opens_after_such_kills_in_postgres() {
    for recording in Recording::all() {
        let server = Postgres::start();
        let place = PostgresPlace::new(&server.own_url(), NAMESPACE.into(), None, false).unwrap();
        recording.opens_after_kills(Some((&server.own_url(), &Place::Postgres(place.into()))));
    }
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn each_kept_cluster_opens_after_such_kills_in_redis() {
    for recording in Recording::all() {
        let server = Redis::start();
        let url = Redis::url(server.address());
        let place = RedisPlace::new(&url, NAMESPACE.into(), None, false).unwrap();
        recording.opens_after_kills(Some((&url, &Place::Redis(place.into()))));
    }
}

impl Recording {
    fn opens_after_kills(self, database: Option<(&str, &Place)>) {
        println!("interrupting the migration of {}", self.name());
        let (archive, nodes) = (releases::unpack(&self.name()), Nodes::new(self.nodes()));
        let mut folders = take_folders(&archive, self.nodes());
        if let Some((_, place)) = database {
            (0..).zip(&folders).for_each(|(number, folder)| move_to(place, number, &folder.path().join("data")));
        }
        let spawn = |folders: Vec<TempDir>| {
            let config = |number| self.config(&nodes, number, database.map(|(url, _)| url));
            Vec::from_iter((0..).zip(folders).map(|(number, folder)| Broker::spawn(folder, &config(number))))
        };

        if self.needs_migration() {
            let absent = folders.pop().unwrap();
            let brokers = spawn(folders);
            self.waits_for_the_last(&brokers);
            folders = kill_all(brokers);
            folders.push(absent);
        }
        let stages = [
            "raising the cluster version",
            &format!("using this cluster version cluster_version={RAISED}"),
            SHARD_IS_RAISED,
            "accepting clients",
        ];
        for stage in 0..stages.len() {
            let brokers = spawn(folders);
            // The previous kill may have come after this stage.
            until_one_logs(&brokers, &stages[stage..]);
            folders = kill_all(brokers);
        }
        self.check(&archive, &nodes, &spawn(folders));
    }

    /// The others are a majority of every group.
    fn waits_for_the_last(self, brokers: &[Broker]) {
        let missing = format!("missing: node-{}.", brokers.len());
        for broker in brokers {
            broker.until("it logs who is missing", || log(broker.folder.path()).contains(&missing));
        }
        for broker in brokers {
            let answer = broker.ask("GET /readyz");
            assert!(answer.contains(" 503 ") && answer.contains(&missing), "{answer}");
            assert_eq!(json(broker, "GET /api/v1/cluster")["cluster_version"], self.founder().cluster_version);
            assert!(!log(broker.folder.path()).contains(SHARD_IS_RAISED));
        }
    }
}

/// Looks much more often than [`Broker::until`], so that the kill comes before the next stage.
fn until_one_logs(brokers: &[Broker], lines: &[&str]) {
    let deadline = Instant::now() + PATIENCE;
    let logs = || brokers.iter().map(|broker| log(broker.folder.path()));
    while !logs().any(|log| lines.iter().any(|line| log.contains(line))) {
        assert!(Instant::now() < deadline, "no node has logged one of {lines:?}");
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn kill_all(brokers: Vec<Broker>) -> Vec<TempDir> {
    brokers.iter().for_each(|broker| broker.signal(libc::SIGKILL));
    brokers.into_iter().map(Broker::kill).collect()
}

/// A database holds the same files as a directory, and the node's id and the count of its starts.
fn move_to(place: &Place, number: usize, directory: &Path) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let name = format!("node-{number}");
        let old = Store::open(&Place::Directory(directory.to_owned()), &name, NodeId(1)).await.unwrap();
        let new = Store::open(place, &name, old.origin.node).await.unwrap();
        new.raise_start(old.origin.incarnation.0).unwrap();
        let (from, to) = (old.disk().unwrap(), new.disk().unwrap());
        for (file, _) in from.list().await.unwrap() {
            let bytes = std::fs::read(directory.join(file.to_file_name())).unwrap();
            to.write(file, 0, vec![bytes.into()], Durability::DataAndName).await.unwrap();
        }
    });
    std::fs::remove_dir_all(directory).unwrap();
}
