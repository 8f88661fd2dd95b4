//! One message that a table refuses, and a table that refuses all.

use mqtt_test_support::servers::psql;
use serde_json::Value;

use crate::commands::run;
use crate::scene::{Bridge, COLUMNS, Scene, TABLE, until};

/// In the table of `ctl queue show`.
const DEAD_LETTERS_COLUMN: usize = 7;

/// Has the table refuse the rows that meet a condition, with this code.
fn refuse(scene: &Scene, condition: &str, code: &str) {
    scene.database.ask(&format!(
        "CREATE OR REPLACE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN IF {condition} THEN RAISE 'not today' USING ERRCODE = '{code}'; END IF; RETURN NEW; END $$;
         CREATE OR REPLACE TRIGGER refuse BEFORE INSERT ON readings FOR EACH ROW EXECUTE FUNCTION refuse()"
    ));
}

const ROWS: &str = "SELECT string_agg(n::text, ' ' ORDER BY row) FROM readings";

#[test]
#[ignore = "e2e/test databases"]
fn an_unknown_error_rejects_its_message_and_one_that_waits_is_rejected_by_hand() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(TABLE);
    refuse(&scene, "NEW.n = 1", "ZZ123");
    scene.publish_numbers(0..3);
    let bridge = scene.bridge(COLUMNS);
    assert!(scene.dead_letters(1).contains("PostgreSQL: not today"));
    scene.until_answer(ROWS, "0 2");

    refuse(&scene, "NEW.n = 4", "55000");
    scene.publish_numbers(3..6);
    bridge.until_logged("on plant/4; it waits");
    scene.until_answer(ROWS, "0 2 3");
    let error = scene.until_state("waiting")["error"].as_str().unwrap().to_owned();
    let id = error.split_once("(message ").unwrap().1.split(' ').next().unwrap();
    scene.ctl(&format!("queue reject readings --group sql --id {id}"));
    scene.until_answer(ROWS, "0 2 3 5");

    // A corrected mapping is tried on the dead letters, which then become one row each.
    let letters = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &letters,
        until(|| scene.ctl("queue peek failed -o json"), |said| said.contains("by an administrator")),
    )
    .unwrap();
    let (has_run, shown) =
        run(&format!("--dry-run --dead-letters {}", letters.path().display()), &scene.config(COLUMNS, ""));
    assert!(has_run && shown.contains(&format!("{id} plant/4 -> {{\"topic\":\"plant/4\",\"n\":4}}")), "{shown}");
    refuse(&scene, "false", "55000");
    scene.ctl("queue redrive failed");
    scene.until_numbers(6);
}

#[test]
#[ignore = "e2e/test databases"]
fn an_unknown_error_rejects_nothing_if_the_bridge_is_set_to_wait() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(&format!("{TABLE}; CREATE SEQUENCE refusals"));
    // A rollback does not undo `nextval`.
    refuse(&scene, "(CASE WHEN NEW.n = 1 THEN nextval('refusals') > 0 END)", "ZZ123");
    scene.publish_numbers(0..3);
    let bridge = Bridge::start(&scene.config(COLUMNS, "onUnknownError: wait"), "");
    bridge.until_logged("on plant/1; it waits because of `onUnknownError: wait`");
    // The default rejects the message after three attempts and two seconds, which is well before so many refusals.
    scene.until_answer("SELECT last_value > 20 FROM refusals", "t");
    assert_eq!([scene.database.ask(ROWS), scene.of_group(DEAD_LETTERS_COLUMN)], ["0", "0"]);
    refuse(&scene, "false", "ZZ123");
    scene.until_answer(ROWS, "0 1 2");
}

#[test]
#[ignore = "e2e/test databases"]
fn an_internal_error_of_an_extension_rejects_its_message() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(TABLE);
    refuse(&scene, "NEW.n = 1", "XX000");
    scene.publish_numbers(0..3);
    let _bridge = scene.bridge(COLUMNS);
    assert!(scene.dead_letters(1).contains("PostgreSQL: not today"));
    scene.until_answer(ROWS, "0 2");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_message_that_is_rejected_by_hand_while_it_is_written_is_no_dead_letter() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(TABLE);
    let _bridge = scene.bridge(COLUMNS);
    scene.until_state("running");
    let sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    std::thread::scope(|scope| {
        let url = &scene.url;
        scope.spawn(|| psql(url, "BEGIN; LOCK readings IN SHARE MODE; SELECT pg_sleep(90); COMMIT"));
        scene.until_answer(&format!("SELECT count(*) {sleeping}"), "1");
        scene.publish_numbers(0..1);
        scene.until_answer("SELECT count(*) FROM pg_locks WHERE NOT granted", "1");
        let peeked: Value = serde_json::from_str(&scene.ctl("queue peek readings -o json")).unwrap();
        scene.ctl(&format!("queue reject readings --group sql --id {}", peeked["messages"][0]["id"].as_str().unwrap()));
        scene.database.ask(&format!("SELECT pg_cancel_backend(pid) {sleeping}"));
    });
    scene.publish_numbers(1..2);
    scene.until_drained();
    // On a busy machine, the statement may have given up its wait for the lock.
    let (rows, letters) = (scene.database.ask(ROWS), scene.of_group(DEAD_LETTERS_COLUMN));
    assert!(matches!((&*rows, &*letters), ("0 1", "0") | ("1", "1")), "rows {rows} and {letters} dead letters");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_group_keeps_what_is_rejected_unless_it_declares_discarding() {
    let scene = Scene::new("--partitions 1");
    scene.ctl("queue declare readings --filter plant/# --group sql --partitions 1");
    scene.database.ask(TABLE);
    refuse(&scene, "NEW.n % 2 = 1", "23514");
    let letters = || scene.ctl("queue peek readings:dead --limit 1000 --output json").matches("\"topic\"").count();
    scene.publish_numbers(0..100);
    let bridge = scene.bridge(COLUMNS);
    until(letters, |count| *count == 50);

    bridge.stop();
    scene.ctl("queue declare readings --filter plant/# --group sql --partitions 1 --discard-rejected");
    scene.publish_numbers(100..200);
    scene.bridge(COLUMNS).until_metric("rejected_total 50");
    assert_eq!(scene.database.ask("SELECT count(*) FROM readings"), "100");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_check_finds_what_only_a_write_would_meet() {
    let mut scene = Scene::new("--partitions 1");
    scene.database.ask(&format!(
        "{TABLE}; CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app;
         CREATE TABLE ruled (topic text, n integer); CREATE RULE twice AS ON INSERT TO ruled DO ALSO NOTIFY changes;
         CREATE TABLE parted (topic text, n integer, site text NOT NULL) PARTITION BY RANGE (n);
         CREATE TABLE rest PARTITION OF parted DEFAULT; CREATE TABLE secured (topic text, n integer);
         ALTER TABLE secured ENABLE ROW LEVEL SECURITY; GRANT INSERT ON readings, ruled, parted, secured TO app"
    ));
    scene.url = scene.url.replace("mqtt@", "app:secret@");
    for (table, words) in [
        ("readings", "sequence readings_row_seq"),
        ("ruled", "rules"),
        ("parted", "`site` is NOT NULL"),
        ("secured", "row-level"),
    ] {
        let (is_valid, said) = run("--check", &scene.config(&format!("table: {table}, {COLUMNS}"), ""));
        assert!(!is_valid && said.contains(words), "{said}");
    }
    scene.database.ask("CREATE POLICY writers ON secured FOR INSERT TO app WITH CHECK (true)");
    let (is_valid, said) = run("--check", &scene.config(&format!("table: secured, {COLUMNS}"), ""));
    assert!(is_valid, "{said}");
}
