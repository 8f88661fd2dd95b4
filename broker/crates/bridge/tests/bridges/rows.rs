//! What messages become: rows, or dead letters with their reasons.

use mqtt_test_support::pooler::Pooler;
use mqtt_test_support::servers::psql;

use crate::scene::{Bridge, COLUMNS, Scene, TABLE};

#[test]
#[ignore = "e2e/test databases"]
fn the_table_that_the_bridge_creates_takes_any_message() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask("CREATE SCHEMA \"Plant 7\"");
    let bridge = scene.bridge("table: '\"Plant 7\".\"All; messages\"'");
    let payloads: [&[u8]; 5] = [b"'); DROP TABLE x; --", b"", b"a\0b", b"\xff\x00\x80", b"\xef\xbb\xbf21.5\0"];
    scene.publish(payloads.map(|payload| ("plant/o'\"{,}\\", payload)));
    scene.until_answer(
        "SELECT string_agg(concat_ws(' ', payload, payload_bytes), '|' ORDER BY id), min(topic), min(client_id), min(qos),
             bool_and(time > now() - interval '1 hour') FROM \"Plant 7\".\"All; messages\"",
        "'); DROP TABLE x; --||\\x610062|\\xff0080|21.5 \\xefbbbf32312e3500|plant/o'\"{,}\\|oven|1|t",
    );
    assert_eq!(scene.until_state("running")["target"], "postgres 127.0.0.1/postgres \"Plant 7\".\"All; messages\"");
    bridge.stop();
    scene.until_state("stopped");
    scene.until_drained();
}

#[test]
#[ignore = "e2e/test databases"]
fn what_cannot_be_mapped_or_stored_is_a_dead_letter_and_the_rest_flows() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(
        "CREATE DOMAIN short AS varchar(4);
         CREATE TABLE devices (name text PRIMARY KEY); INSERT INTO devices VALUES ('oven');
         CREATE TABLE readings (row serial, device short REFERENCES devices DEFERRABLE INITIALLY DEFERRED, at timestamptz,
             \"Temp\" real NOT NULL CHECK (\"Temp\" < 500), tags text[]);
         CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
             $$ BEGIN IF NEW.\"Temp\" = 13 THEN RAISE 'unlucky'; END IF; RETURN NEW; END $$;
         CREATE TRIGGER refuse BEFORE INSERT ON readings FOR EACH ROW EXECUTE FUNCTION refuse()",
    );
    let messages = [
        ("oven", r#"{"temp":21,"ts":1767355200,"tags":["a,b"]}"#, ""),
        ("oven", "warm", ""),
        ("oven", r#"{"temp":"warm"}"#, "column Temp: "),
        ("oven", r#"{"other":1}"#, ""),
        ("oven", r#"{"temp":900}"#, "violates check constraint"),
        ("oven", "\u{feff}{\"temp\":\"22.5\",\"ts\":1767355200000}\0", ""),
        ("oven2", r#"{"temp":1}"#, "too long"),
        ("kiln", r#"{"temp":1}"#, "violates foreign key"),
        ("oven", r#"{"temp":13}"#, "unlucky"),
        ("oven", r#"{"temp":23,"ts":"2026-01-02T13:00:00+01:00"}"#, ""),
        ("oven", r#"{"temp":null}"#, "not-null"),
    ];
    scene.publish(messages.map(|(device, payload, _)| (format!("plant/{device}"), payload)));
    let columns = "columns: { device: 'levels[1]', at: json.ts, Temp: json.temp, tags: json.tags }";
    let bridge = Bridge::start(&scene.config(columns, "where: has(json.temp)"), "");
    scene.until_answer(
        "SELECT string_agg(concat_ws(' ', \"Temp\", extract(epoch FROM at)::bigint, tags[1]), '|' ORDER BY row) FROM readings",
        "21 1767355200 a,b|22.5 1767355200|23 1767355200",
    );
    let letters = scene.dead_letters(6);
    for (.., reason) in messages {
        bridge.until_logged(reason);
        assert!(letters.contains(reason), "{reason}: {letters}");
    }
    ["written_total 3", "filtered_total 2", "rejected_total 6"].into_iter().for_each(|line| bridge.until_metric(line));

    scene.database.ask("INSERT INTO devices VALUES ('kiln')");
    scene.ctl("queue redrive failed");
    scene.until_answer("SELECT count(*) FROM readings", "4");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_row_for_which_no_path_finds_anything_is_a_dead_letter() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask("CREATE TABLE readings (row serial, topic text, temp real, hot real)");
    let payloads = [r#"{"temp":1}"#, r#"{"temperature":2}"#, r#"{"temp":null}"#, r#"{"t":4}"#, r#"{"t":500}"#];
    scene.publish(payloads.map(|payload| ("plant/a", payload)));
    let _bridge =
        scene.bridge("columns: { topic: topic, temp: json.temp, hot: 'has(json.t) && json.t > 99 ? json.t : null' }");
    scene.until_answer("SELECT string_agg(format('%s,%s', temp, hot), ' ' ORDER BY row) FROM readings", "1, , , ,500");
    assert!(scene.dead_letters(1).contains("no path finds anything"));
}

#[test]
#[ignore = "e2e/test databases"]
fn behind_a_pooler_commits_are_durable_and_the_session_stays_as_it_was() {
    let mut scene = Scene::new("");
    scene.database.set("synchronous_commit", "off");
    scene.database.ask(&format!(
        "{TABLE}; ALTER TABLE readings ADD mode text DEFAULT current_setting('synchronous_commit'), ADD CHECK (n < 500)"
    ));
    let pooler = Pooler::start(&scene.database, "transaction", 1);
    let all = "SELECT pg_backend_pid(), (SELECT count(*) FROM pg_prepared_statements), string_agg(name || setting, ' ') FROM pg_settings";
    let before = psql(&pooler.url(), all).unwrap();
    scene.url = pooler.url();
    scene.publish_numbers(0..700);
    let _bridge = scene.bridge(COLUMNS);
    scene.until_numbers(500);
    scene.dead_letters(200);
    assert_eq!(scene.database.ask("SELECT DISTINCT mode FROM readings"), "on");
    assert_eq!(psql(&pooler.url(), all).unwrap(), before);
}

#[test]
#[ignore = "e2e/test databases"]
fn each_element_is_a_row_and_a_conflict_updates_or_is_ignored() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask("CREATE TABLE readings (device text PRIMARY KEY, at integer, temp real CHECK (temp < 100))");
    let start = |keys: &str| {
        let columns = "columns: { device: item.device, at: item.at, temp: item.temp }";
        Bridge::start(&scene.config(&format!("{columns}, {keys}"), "each: json"), "")
    };
    let publish = |lists: &[&[(&str, u32, u32)]]| {
        let element =
            |(device, at, temp): &(&str, u32, u32)| serde_json::json!({"device": device, "at": at, "temp": temp});
        scene.publish(
            lists.iter().map(|list| ("plant/a", serde_json::Value::from_iter(list.iter().map(element)).to_string())),
        );
    };
    let until_rows = |rows| {
        scene.until_answer(
            "SELECT string_agg(concat_ws(' ', device, at, temp), '|' ORDER BY device) FROM readings",
            rows,
        )
    };
    publish(&[
        &[("a", 2, 20), ("b", 1, 10), ("a", 1, 19)],
        &[],
        &[("c", 1, 30), ("e", 2, 500)],
        &[("b", 3, 11)],
        &[("b", 2, 12)],
    ]);
    let bridge = start("onConflict: update, latestBy: at");
    until_rows("a 2 20|b 3 11");
    assert!(scene.dead_letters(1).contains("violates check constraint"));
    bridge.stop();

    publish(&[&[("a", 1, 1)], &[("a", 0, 2)]]);
    let bridge = start("onConflict: update");
    until_rows("a 0 2|b 3 11");
    bridge.stop();

    publish(&[&[("a", 9, 9), ("d", 1, 1), ("d", 2, 2)]]);
    let _bridge = start("onConflict: ignore");
    until_rows("a 0 2|b 3 11|d 1 1");
}
