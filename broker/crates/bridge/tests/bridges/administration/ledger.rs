//! The acts of an administrator in any order, after which each message is one row or one dead letter.

use std::process::Command;

use mqtt_test_support::servers::programs;
use serde_json::Value;

use crate::scene::{Bridge, COLUMNS, Scene, TABLE, until, variable};

#[derive(Clone, Copy, Debug)]
enum Act {
    /// Takes a dump and a copy of the files.
    BackUp,
    /// The table refuses some messages for a while.
    Constrain,
    Reject,
    Redrive,
    /// Loads the dump beside the running bridge.
    Load,
    /// To a standby that is as far as the copy.
    FailOver,
    RenameBridge,
    RenameTable,
}

use Act::{BackUp, Constrain, FailOver, Load, Redrive, Reject, RenameBridge, RenameTable};

const ACTS: [Act; 8] = [BackUp, Constrain, Reject, Redrive, RenameBridge, Load, RenameTable, FailOver];

struct Day {
    scene: Scene,
    bridge: Option<Bridge>,
    renames: u32,
    published: u32,
}

impl Day {
    fn begin(scene: Scene) -> Day {
        scene.database.ask(TABLE);
        let mut day = Day { scene, bridge: None, renames: 0, published: 0 };
        day.start_bridge("readings");
        day
    }

    fn start_bridge(&mut self, table: &str) {
        let config = self.scene.config(&format!("table: {table}, {COLUMNS}"), &format!("name: b{}", self.renames));
        self.bridge.insert(Bridge::start(&config, "")).until_metric("running 1");
    }

    fn stop_bridge(&mut self) {
        self.scene.until_drained();
        self.bridge.take().unwrap().stop();
    }

    fn publish(&mut self) {
        self.scene.publish_numbers(self.published..self.published + 32);
        self.published += 32;
    }

    /// Runs a program of PostgreSQL with the dump as its last argument.
    fn with_dump(&self, program: &str, flags: &[&str]) {
        let (mut command, database) = (Command::new(programs().join(program)), &self.scene.database);
        let ran = command
            .args(["--dbname", &database.own_url()])
            .args(flags)
            .arg(database.folder().join("dump"))
            .output()
            .unwrap();
        assert!(ran.status.success(), "{program}: {}", String::from_utf8_lossy(&ran.stderr));
    }

    fn peek(&self, what: &str) -> Vec<Value> {
        let peeked: Value =
            serde_json::from_str(&self.scene.ctl(&format!("queue peek {what} --limit 1000 -o json"))).unwrap();
        peeked["messages"].as_array().unwrap().clone()
    }

    fn act(&mut self, act: Act) {
        match act {
            BackUp => {
                self.with_dump("pg_dump", &["--format=custom", "--file"]);
                _ = std::fs::remove_dir_all(self.scene.database.folder().join("backup"));
                self.scene.database.back_up();
            }
            Constrain => {
                self.scene.database.ask("ALTER TABLE readings ADD CONSTRAINT odd CHECK (n % 7 <> 0) NOT VALID");
                self.publish();
                self.scene.until_drained();
                self.scene.database.ask("ALTER TABLE readings DROP CONSTRAINT odd");
            }
            Reject => {
                self.stop_bridge();
                self.publish();
                let id = self.peek("readings --group sql").pop().unwrap()["id"].take();
                self.scene.ctl(&format!("queue reject readings --group sql --id {}", id.as_str().unwrap()));
                self.start_bridge("readings");
            }
            Redrive => _ = self.scene.ctl("queue redrive failed"),
            Load => self.with_dump("pg_restore", &["--clean", "--if-exists"]),
            FailOver => {
                self.scene.database.restore();
                self.scene.database.back_up();
            }
            RenameBridge => {
                self.stop_bridge();
                self.renames += 1;
                self.start_bridge("readings");
            }
            RenameTable => {
                for (old, new) in [("readings", "renamed"), ("renamed", "readings")] {
                    self.stop_bridge();
                    self.scene.database.ask(&format!("ALTER TABLE {old} RENAME TO {new}"));
                    self.start_bridge(new);
                    self.publish();
                }
            }
        }
    }

    /// The numbers of all rows and dead letters, in order.
    fn ends(&self) -> Vec<u32> {
        let rows = self.scene.database.ask("SELECT n FROM readings");
        let letters = self.peek("failed").into_iter().map(|letter| {
            serde_json::from_str::<Value>(letter["payload"].as_str().unwrap()).unwrap()["n"].as_u64().unwrap() as u32
        });
        let mut ends = Vec::from_iter(rows.lines().map(|n| n.parse().unwrap()).chain(letters));
        ends.sort_unstable();
        ends
    }
}

/// Returns how many messages have ended more than once.
fn run(scene: Scene, acts: &[Act]) -> usize {
    let mut day = Day::begin(scene);
    // A backup without any message proves nothing to a bridge of another name, which the next test shows.
    day.publish();
    day.scene.until_drained();
    for act in [BackUp].iter().chain(acts) {
        println!("{act:?}");
        day.act(*act);
        day.publish();
    }
    let missing = |ends: Vec<u32>| Vec::from_iter((0..day.published).filter(|n| ends.binary_search(n).is_err()));
    until(|| missing(day.ends()), Vec::is_empty);
    day.scene.until_drained();
    day.ends().len() - day.published as usize
}

#[test]
#[ignore = "e2e/test databases"]
fn the_dead_letters_of_a_restored_broker_are_not_written_by_a_second_redrive() {
    let mut day = Day::begin(Scene::new("--partitions 2 --keep-seconds 3600"));
    day.act(Constrain);
    until(|| day.peek("failed").len(), |count| *count == 5);
    day.scene.back_up_broker();
    day.act(Redrive);
    day.scene.until_numbers(day.published);
    day.scene.restore_broker();
    day.act(Redrive);
    day.publish();
    day.scene.until_drained();
    day.scene.until_numbers(day.published);
}

/// The position of an empty table may be that of another broker's queue.
#[test]
#[ignore = "e2e/test databases"]
fn a_renamed_bridge_stops_at_a_backup_without_messages_and_replays_on_request() {
    let mut day = Day::begin(Scene::new("--partitions 2 --keep-seconds 3600"));
    day.act(BackUp);
    day.publish();
    day.act(RenameBridge);
    day.act(Load);
    day.publish();
    day.bridge.as_ref().unwrap().until_logged("the target has no position");
    assert_eq!(day.ends(), [0; 0]);
    day.scene.ctl("queue seek readings --group sql --to earliest");
    day.scene.until_numbers(day.published);
}

#[test]
#[ignore = "e2e/test databases"]
fn each_message_ends_once_through_one_act_of_each_kind() {
    assert_eq!(run(Scene::new("--partitions 2 --keep-seconds 3600"), &ACTS), 0);
}

#[test]
#[ignore = "e2e/soak bridges"]
fn each_message_ends_once_through_random_acts() {
    let mut random = fastrand::Rng::with_seed(variable("LEDGER_SEED", 1));
    let acts = Vec::from_iter((0..variable("LEDGER_KILLS", 50)).map(|_| random.choice(ACTS).unwrap()));
    assert_eq!(run(Scene::new("--partitions 2 --keep-seconds 3600"), &acts), 0);
}
