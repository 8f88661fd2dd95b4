//! K18 on an administrator's day: each message is one row or one dead letter, or the bridge has stopped and says why.

mod ledger;

use mqtt_test_support::numbered::connected;
use mqtt_test_support::servers::Server as _;
use mqtt_test_support::wire::{Connect, V5};

use crate::commands::run;
use crate::scene::{Bridge, COLUMNS, Scene, TABLE, until};

const SAVE: &str =
    "CREATE TABLE saved_rows AS TABLE readings; CREATE TABLE saved_positions AS TABLE mqtt_bridge_positions";
const REPLAY: &str = "onMissingPosition: replay";

fn with_a_hundred_rows(bug: &str) -> (Scene, Bridge) {
    let scene = Scene::new("--partitions 2 --keep-seconds 3600");
    scene.database.ask(TABLE);
    let bridge = Bridge::start(&scene.config(COLUMNS, ""), bug);
    scene.publish_numbers(0..100);
    scene.until_numbers(100);
    scene.until_drained();
    (scene, bridge)
}

#[test]
#[ignore = "e2e/test databases"]
fn a_bridge_writes_nothing_while_a_dump_is_loaded_beside_it() {
    let (scene, bridge) = with_a_hundred_rows("");
    scene.database.ask(SAVE);
    scene.publish_numbers(100..200);
    scene.until_numbers(200);
    scene.database.ask("DROP TABLE mqtt_bridge_positions; TRUNCATE readings");
    scene.publish_numbers(200..300);
    bridge.until_logged("the target has no position for partition");
    scene
        .database
        .ask("CREATE TABLE mqtt_bridge_positions AS TABLE saved_positions; INSERT INTO readings TABLE saved_rows");
    bridge.until_logged("has no primary key");
    assert_eq!(scene.database.ask("SELECT count(*) FROM readings"), "100");
    scene
        .database
        .ask("ALTER TABLE mqtt_bridge_positions ADD PRIMARY KEY (table_name, queue, group_name, partition, bridge)");
    scene.until_numbers(300);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_lost_position_stops_the_bridge_until_a_seek_unless_it_is_set_to_replay() {
    let (scene, bridge) = with_a_hundred_rows("");
    bridge.stop();
    scene.database.ask("TRUNCATE mqtt_bridge_positions");
    scene.publish_numbers(100..200);
    let (is_valid, said) = run("--check", &scene.config(COLUMNS, ""));
    assert!(!is_valid && said.contains("the target has no position for partition"), "{said}");
    let bridge = scene.bridge(COLUMNS);
    assert!(
        scene.until_state("gap")["error"].as_str().unwrap().contains("queue seek readings --group sql --to current")
    );
    scene.ctl("queue seek readings --group sql --to current");
    scene.until_numbers(200);
    scene.until_drained();
    bridge.stop();

    scene.database.ask("TRUNCATE mqtt_bridge_positions");
    let _replaying = Bridge::start(&scene.config(COLUMNS, REPLAY), "");
    scene.until_answer("SELECT count(*), count(DISTINCT n) FROM readings", "300|200");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_bridge_that_is_set_to_replay_fills_a_new_table_once_and_keeps_its_position_under_another_name() {
    let (scene, bridge) = with_a_hundred_rows("");
    bridge.stop();
    scene.database.ask("CREATE TABLE another (topic text, n integer)");
    let keys = format!("table: another, {COLUMNS}");
    assert!(!run("--check", &scene.config(&keys, "")).0);
    for (name, end) in [("readings.sql", 200), ("readings.sql", 300), ("renamed", 400)] {
        let config = scene.config(&keys, &format!("{REPLAY}\nname: {name}"));
        let (is_valid, said) = run("--check", &config);
        assert!(is_valid, "{said}");
        scene.publish_numbers(end - 100..end);
        let bridge = Bridge::start(&config, "");
        scene.until_answer("SELECT count(*), count(DISTINCT n) FROM another", &format!("{end}|{end}"));
        scene.until_drained();
        bridge.stop();
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn a_position_outlives_other_names_of_the_bridge_and_the_table_without_kept_messages() {
    let scene = Scene::new("--partitions 2");
    scene.database.ask(TABLE);
    let mut table = "readings";
    for (end, name, new_table) in
        [(0, "a", "readings"), (100, "b", "readings"), (200, "a", "renamed"), (300, "b", "readings")]
    {
        if table != new_table {
            scene
                .database
                .ask(&format!("ALTER TABLE {} RENAME TO {new_table}", std::mem::replace(&mut table, new_table)));
        }
        scene.publish_numbers(end.max(100) - 100..end);
        // The first address of the broker is not served.
        let config = scene.config(&format!("table: {table}, {COLUMNS}"), &format!("name: {name}"));
        let (is_valid, said) = run("--check", &config);
        assert!(is_valid, "{said}");
        let (served, away) = (format!("\"mqtt://{}\"", scene.address), mqtt_test_support::broker::free_address());
        let bridge = Bridge::start(&config.replace(&served, &format!("[\"mqtt://{away}\", {served}]")), "");
        bridge.until_metric("running 1");
        scene.until_answer(&format!("SELECT count(*), count(DISTINCT n) FROM {table}"), &format!("{end}|{end}"));
        scene.until_drained();
        bridge.stop();
    }
    assert_eq!(scene.database.ask("SELECT count(*) FROM mqtt_bridge_positions"), "2");

    // Beside the first table, another has no position.
    let (is_valid, said) = run("--check", &scene.config("table: another", "name: b"));
    assert!(!is_valid && said.contains("queue seek readings --group sql"), "{said}");
    // The queue has kept nothing for a replay.
    let _bridge = Bridge::start(&scene.config("table: another", REPLAY), "");
    scene.until_state("gap");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_replay_makes_one_row_of_a_redriven_message_and_no_second_dead_letter() {
    let mut scene = Scene::new("--partitions 2 --keep-seconds 3600");
    scene.database.ask(&format!("{TABLE}; ALTER TABLE readings ADD CONSTRAINT small CHECK (n < 50)"));
    let bridge = scene.bridge(COLUMNS);
    bridge.until_metric("running 1");
    scene.database.ask(SAVE);
    let restore = "DELETE FROM readings; DELETE FROM mqtt_bridge_positions; INSERT INTO mqtt_bridge_positions TABLE saved_positions";
    scene.publish_numbers(0..100);
    scene.dead_letters(50);
    scene.until_drained();
    scene.database.ask(&format!("{restore}; ALTER TABLE readings DROP CONSTRAINT small"));
    scene.until_numbers(50);
    scene.ctl("queue redrive failed");
    scene.until_numbers(100);
    scene.until_drained();

    scene.back_up_broker();
    scene.restore_broker();
    scene.database.ask(restore);
    scene.publish_numbers(100..120);
    scene.until_numbers(120);
}

#[test]
#[ignore = "e2e/test databases"]
fn skipping_to_a_message_repeats_nothing_in_other_partitions() {
    let (scene, bridge) = with_a_hundred_rows("");
    scene.database.ask(
        "CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN IF NEW.n = -1 THEN RAISE 'held' USING ERRCODE = '55000'; END IF; RETURN NEW; END $$;
         CREATE TRIGGER hold BEFORE INSERT ON readings FOR EACH ROW EXECUTE FUNCTION hold()",
    );
    scene.publish([("plant/4", "{\"n\":-1}")]);
    scene.publish_numbers(100..200);
    bridge.until_logged("held");
    // The other partition is through once all that waits is in this one.
    let waiting = || scene.ctl("queue peek readings --group sql --limit 200");
    until(waiting, |said| !(said.contains("-0-") && said.contains("-1-")));
    let peeked: serde_json::Value =
        serde_json::from_str(&scene.ctl("queue peek readings --group sql --limit 200 -o json")).unwrap();
    let next =
        peeked["messages"].as_array().unwrap().iter().find(|message| message["payload"] == "{\"n\":100}").unwrap();
    scene.ctl(&format!("queue seek readings --group sql --to {} --discard", next["id"].as_str().unwrap()));
    scene.until_drained();
    scene.until_numbers(200);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_group_is_reserved_by_its_declaration_and_by_a_bridge_whose_target_is_away_but_not_by_a_stray_reader() {
    let mut scene = Scene::new("--partitions 1");
    let (address, declared) =
        (scene.address, r#"{"filters": ["other/#"], "groups": [{"name": "reserved", "prefetch": 0}]}"#);
    let subscribe = |filter: &str| connected(address, &Connect::clean(V5, "stray")).0.subscribe(filter, 1);
    assert_eq!(scene.broker().call("PUT /api/v1/message-queues/other", declared).0, 200);
    until(|| subscribe("$share/reserved/other/#"), |code| *code == 0x80);

    assert_eq!(["$pages/readings/sql/0", "$share/sql/plant/#"].map(subscribe), [1, 1]);
    scene.database.kill();
    let _bridge = scene.bridge(COLUMNS);
    until(|| subscribe("$share/sql/plant/#"), |code| *code == 0x80);
}
