//! What a release has stored opens in this build.

use std::fmt::Write as _;
use std::rc::Rc;

use aws_lc_rs::digest::{SHA256, digest};
use mqtt_broker::cluster::control::state::Control;
use mqtt_broker::identity::NodeId;
use mqtt_broker::replication::{StateMachine, foresee};
use mqtt_broker::shard::Shard;
use mqtt_broker::storage::{Disk, GroupLog, Log, Options, Place, Store};
use mqtt_test_support::broker::program;
use mqtt_test_support::golden::hexadecimal;

use crate::storage::servers::{Postgres, Redis, Server};
use crate::upgrades::nodes::{Alone, FILES};
use crate::upgrades::releases::{self, PREVIOUS};
use crate::upgrades::state;

/// The releases whose data directory is kept, and opens.
const READABLE: [&str; 1] = ["507781e"];

#[test]
#[ignore = "e2e/test upgrade"]
fn the_previous_release_is_killed_and_its_files_open() {
    is_killed_and_reopened(FILES);
}

#[test]
#[ignore = "e2e/test upgrade"]
fn the_previous_release_is_killed_and_its_postgres_opens() {
    let server = Postgres::start();
    is_killed_and_reopened(&format!("storage: {{ url: \"{}\" }}", server.own_url()));
}

#[test]
#[ignore = "e2e/test upgrade"]
fn the_previous_release_is_killed_and_its_redis_opens() {
    let server = Redis::start();
    is_killed_and_reopened(&format!("storage: {{ url: \"{}\" }}", Redis::url(server.address())));
}

/// Nothing is finalized, so the data also goes back once.
fn is_killed_and_reopened(place: &str) {
    let Some(previous) = releases::broker(PREVIOUS) else { return };
    let alone = Alone::new(place);
    let mut broker = alone.start(&previous, tempfile::tempdir().unwrap());
    state::store(&broker, alone.address);
    for program in [program(), previous, program()] {
        broker = alone.start(&program, broker.kill());
    }
    state::check(alone.address);
}

/// The previous release sends no heartbeats, and looks for none.
#[test]
#[ignore = "e2e/test upgrade"]
fn a_running_broker_keeps_its_node_in_a_database_from_one_of_the_other_release() {
    let Some(previous) = releases::broker(PREVIOUS) else { return };
    let (postgres, redis) = (Postgres::start(), Redis::start());
    for url in [postgres.own_url(), Redis::url(redis.address())] {
        let place = format!("storage: {{ url: \"{url}\" }}");
        for (first, second) in [(&previous, &program()), (&program(), &previous)] {
            let _running = Alone::new(&place).start(first, tempfile::tempdir().unwrap());
            let second = Alone::new(&place).spawn(second, tempfile::tempdir().unwrap());
            let log = || std::fs::read_to_string(second.path("log")).unwrap();
            second.until("it is refused", || log().contains("node node is in use by another process"));
        }
    }
}

#[test]
fn the_kept_data_directory_of_each_release_opens() {
    for release in READABLE {
        let alone = Alone::new(FILES);
        let _broker = alone.start(&program(), releases::unpack(release));
        state::check(alone.address);
    }
}

/// If this fails, a rule or a constant of a state machine has changed, and the replicas of a mixed cluster would differ.
#[test]
fn the_log_of_each_release_gives_the_recorded_state() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for release in READABLE {
        let folder = releases::unpack(release);
        let place = Place::Directory(folder.path().join("data"));
        let hashes = tokio::task::LocalSet::new().block_on(&runtime, hashes_of_states(&place));
        let record = releases::kept(release, "txt");
        if !record.exists() && std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&record, &hashes).unwrap();
        }
        assert_eq!(hashes, std::fs::read_to_string(record).unwrap(), "the log of {release}");
    }
}

/// A line for each group: its number, and the SHA-256 of the snapshot of the state that its log gives.
async fn hashes_of_states(place: &Place) -> String {
    let store = Store::open(place, "node", NodeId(1)).await.unwrap();
    let disk: Rc<dyn Disk> = store.disk().unwrap();
    let (log, recovered) =
        Log::open(disk, Options { identity: store.origin.node.0, limits: store.limits() }).await.unwrap();
    let mut lines = String::new();
    for group in recovered.groups {
        let hash = match group.shard() {
            None => hash_of_state::<Control>(&log.group(group)).await,
            Some(_) => hash_of_state::<Shard>(&log.group(group)).await,
        };
        writeln!(lines, "{} {hash}", group.0).unwrap();
    }
    lines
}

async fn hash_of_state<S: StateMachine + Default>(log: &GroupLog) -> String {
    let mut state = S::default();
    foresee(log, &mut state).await.unwrap();
    hexadecimal(digest(&SHA256, &state.snapshot().to_bytes()).as_ref())
}
