//! A target that is away, wrong or restored, and a queue that is moved or replaced.

use mqtt_test_support::servers::{Server as _, psql};

use crate::scene::{Bridge, COLUMNS, Scene, TABLE};
use crate::slow_link::slow_link;

#[test]
#[ignore = "e2e/test databases"]
fn a_target_that_is_away_or_wrong_is_waited_for_without_dead_letters() {
    let mut scene = Scene::new("");
    scene.database.ask("CREATE ROLE app LOGIN CONNECTION LIMIT 1; GRANT CREATE ON SCHEMA public TO app");
    scene.url = scene.url.replace("mqtt@", "app:secret@");
    let bridge = scene.bridge(COLUMNS);
    scene.publish_numbers(0..100);
    bridge.until_logged("the table readings does not exist");
    scene.database.ask(TABLE);
    bridge.until_logged("permission denied");
    scene.database.ask("GRANT ALL ON readings, readings_row_seq TO app");
    scene.until_numbers(100);
    scene.until_state("running");

    scene.database.kill();
    let status = scene.until_state("waiting");
    scene.publish_numbers(100..200);
    bridge.until_metric("target_up 0");
    assert_eq!(bridge.get("/healthz"), "ok\n");
    scene.database.run();
    scene.until_numbers(200);
    assert!(scene.until_state("running")["last_error"].is_string());
    bridge.until_metric("rejected_total 0");
    assert!(!format!("{status}{}", bridge.log()).contains("secret"));
    drop(bridge);
    scene.until_state("stopped");
}

#[test]
#[ignore = "e2e/soak bridges"]
fn a_lock_and_a_slow_trigger_only_delay_the_rows() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(TABLE);
    let bridge = scene.bridge(COLUMNS);
    scene.publish_numbers(0..1);
    scene.until_numbers(1);
    std::thread::scope(|scope| {
        let url = &scene.url;
        scope.spawn(|| psql(url, "BEGIN; SELECT FROM mqtt_bridge_positions FOR UPDATE; SELECT pg_sleep(15); COMMIT"));
        scene.until_answer("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1");
        scene.publish_numbers(1..2);
        bridge.until_logged("lock timeout");
    });
    scene.until_numbers(2);

    bridge.stop();
    scene.database.ask(
        "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(0.05); RETURN NEW; END $$;
         CREATE TRIGGER slow BEFORE INSERT ON readings FOR EACH ROW EXECUTE FUNCTION slow()",
    );
    scene.publish_numbers(2..300);
    let bridge = scene.bridge(COLUMNS);
    bridge.until_logged("statement timeout");
    scene.until_numbers(300);
    bridge.until_metric("rejected_total 0");
}

/// Each message travels for longer than the server's timeout, and than that of the bridge.
#[test]
#[ignore = "e2e/soak bridges"]
fn large_messages_pass_a_slow_link_with_one_timeout_at_most() {
    let mut scene = Scene::new("--partitions 1");
    let server = scene.database.address();
    scene.url = scene.url.replace(&server.to_string(), &slow_link(server, 10_000).to_string());
    let bridge = scene.bridge("");
    for count in ["1", "2"] {
        scene.publish([("plant/camera", "x".repeat(220_000))]);
        bridge.until_metric(&format!("written_total {count}"));
    }
    assert_eq!(scene.database.ask("SELECT count(*) FROM readings"), "2");
    assert!(!bridge.log().contains("no answer"), "{}", bridge.log());
}

/// Gives both tables the content that they had at `SAVE`, while the bridge stays connected.
const SAVE: &str =
    "CREATE TABLE saved_rows AS TABLE readings; CREATE TABLE saved_positions AS TABLE mqtt_bridge_positions";
const RESTORE: &str = "DELETE FROM readings; INSERT INTO readings TABLE saved_rows;
    DELETE FROM mqtt_bridge_positions; INSERT INTO mqtt_bridge_positions TABLE saved_positions";

fn restored_after_a_hundred_more(scene: &Scene) -> Bridge {
    scene.database.ask(TABLE);
    let bridge = scene.bridge(COLUMNS);
    for (numbers, then) in [(0..100, SAVE), (100..200, RESTORE)] {
        scene.publish_numbers(numbers.clone());
        scene.until_numbers(numbers.end);
        scene.until_drained();
        scene.database.ask(then);
    }
    bridge
}

#[test]
#[ignore = "e2e/test databases"]
fn an_idle_bridge_replays_what_a_restored_database_has_lost_and_follows_a_seek() {
    let scene = Scene::new("--keep-seconds 3600");
    let bridge = restored_after_a_hundred_more(&scene);
    scene.until_numbers(200);
    scene.ctl("queue seek readings --group sql --to earliest");
    scene.until_answer("SELECT count(*), count(DISTINCT n) FROM readings", "400|200");

    // Under another name it is the same bridge.
    bridge.stop();
    scene.publish_numbers(200..300);
    let _renamed = Bridge::start(&scene.config(COLUMNS, "name: other"), "");
    scene.until_answer("SELECT count(*), count(DISTINCT n) FROM readings", "500|300");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_gap_stops_the_bridge_until_a_seek_accepts_it() {
    let scene = Scene::new("");
    let bridge = restored_after_a_hundred_more(&scene);
    assert!(scene.until_state("gap")["error"].as_str().unwrap().contains("the target lacks offsets"));
    bridge.stop();
    scene.publish_numbers(200..300);
    let bridge = scene.bridge(COLUMNS);
    bridge.until_logged("partition=3");
    assert_eq!(scene.database.ask("SELECT count(*) FROM readings"), "100");
    scene.ctl("queue seek readings --group sql --to earliest");
    scene.until_answer("SELECT count(*), count(DISTINCT n), max(n) FROM readings", "200|200|299");
    scene.until_state("running");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_database_that_is_restored_to_before_the_restore_of_the_broker_gets_a_replay_or_a_gap() {
    let mut scene = Scene::new("--partitions 1 --keep-seconds 3600");
    let early = |statements: &str| statements.replace("saved_", "early_");
    scene.database.ask(TABLE);
    let _bridge = scene.bridge(COLUMNS);
    scene.publish_numbers(0..100);
    scene.back_up_broker();
    for (numbers, save) in [(100..150, early(SAVE)), (150..200, SAVE.to_owned())] {
        scene.publish_numbers(numbers.clone());
        scene.until_numbers(numbers.end);
        scene.database.ask(&save);
    }
    // The offsets from 100 on are used again.
    scene.restore_broker();
    scene.publish_numbers(200..400);
    scene.until_numbers(400);
    scene.until_drained();
    scene.database.ask(RESTORE);
    scene.until_numbers(400);

    scene.until_drained();
    scene.database.ask(&early(RESTORE));
    let status = scene.until_state("gap");
    assert!(status["error"].as_str().unwrap().contains("lacks offsets 150 to 199 of history"), "{status}");
    assert_eq!(scene.database.ask("SELECT count(*) FROM readings"), "150");
    scene.ctl("queue seek readings --group sql --to earliest");
    scene.until_answer("SELECT count(DISTINCT n), max(n) FROM readings", "350|399");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_queue_that_is_declared_anew_is_read_with_its_new_partitions() {
    let scene = Scene::new("--partitions 2");
    scene.database.ask(TABLE);
    let bridge = scene.bridge(COLUMNS);
    for (numbers, flags) in [(0..100, "--partitions 5"), (100..200, "--partitions 1")] {
        scene.publish_numbers(numbers.clone());
        scene.until_numbers(numbers.end);
        scene.ctl("queue delete readings --yes --discard");
        scene.until_state("waiting");
        scene.declare(flags);
    }
    scene.publish_numbers(200..300);
    scene.until_numbers(300);
    bridge.until_metric("running 1");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_rejection_outlives_a_crash_before_its_acknowledgement() {
    let mut scene = Scene::new("--partitions 1");
    scene.database.ask(&format!("{TABLE}; ALTER TABLE readings ADD CHECK (n < 9)"));
    scene.publish_numbers(0..10);
    // To the bridge, a broker that has lost the commit looks the same.
    scene.back_up_broker();
    let bridge = scene.bridge(COLUMNS);
    scene.dead_letters(1);
    scene.restore_broker();
    bridge.until_metric("skipped_total 10");
    assert!(scene.dead_letters(1).contains("violates check constraint"));
    scene.until_numbers(9);
}
