//! `onConflict: update` with the keys of real tables, and with messages that have only some fields.

use serde_json::{Value, json};

use crate::commands::run;
use crate::scene::{Bridge, Scene};

#[test]
#[ignore = "e2e/test databases"]
fn keys_are_equal_if_the_table_says_so() {
    let scene = Scene::new("--partitions 1 --keep-seconds 3600");
    scene.database.ask(
        "CREATE EXTENSION citext; CREATE DOMAIN price AS numeric(6, 1);
         CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
         CREATE FUNCTION lower_key() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.key := lower(NEW.key); RETURN NEW; END $$",
    );
    // The type and the constraint of the key, and its field in the elements.
    let keys = [
        ("timestamptz(0) PRIMARY KEY", "at"),
        ("numeric(6, 1) PRIMARY KEY", "rounded"),
        ("price PRIMARY KEY", "rounded"),
        ("numeric PRIMARY KEY", "scaled"),
        ("char(4) PRIMARY KEY", "padded"),
        ("citext PRIMARY KEY", "name"),
        ("text COLLATE caseless PRIMARY KEY", "name"),
        ("text UNIQUE NULLS NOT DISTINCT", "absent"),
        ("text PRIMARY KEY", "name"),
    ];
    let element = |n: usize| {
        let (at, rounded) = (format!("2026-01-02T12:00:00.{n}Z"), format!("1.0{n}"));
        let (scaled, padded) = (format!("1.0{}", "0".repeat(n)), format!("a{}", " ".repeat(n)));
        let name = ["oven", "Oven", "OVEN", "oVen", "ovEn"][n];
        json!({"n": n, "at": at, "rounded": rounded, "scaled": scaled, "padded": padded, "name": name})
    };
    scene.publish([0..1, 1..2, 2..5].map(|numbers| ("plant/a", Value::from_iter(numbers.map(element)).to_string())));
    for (index, (key, field)) in keys.iter().enumerate() {
        scene.database.ask(&format!("CREATE TABLE t{index} (key {key}, n integer)"));
        if index == keys.len() - 1 {
            scene.database.ask(&format!(
                "CREATE TRIGGER lower BEFORE INSERT ON t{index} FOR EACH ROW EXECUTE FUNCTION lower_key()"
            ));
        }
        let keys = format!("table: t{index}, onConflict: update, columns: {{ key: item.{field}, n: item.n }}");
        let bridge = Bridge::start(&scene.config(&keys, "each: json\nonMissingPosition: replay"), "");
        bridge.until_metric("written_total 3");
        assert_eq!(scene.database.ask(&format!("SELECT n FROM t{index}")), "4", "{key}");
        bridge.stop();
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn an_omitted_field_keeps_its_value_and_a_null_clears_it() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(
        "CREATE TABLE readings (device text PRIMARY KEY, at integer, model text NOT NULL, relay boolean NOT NULL DEFAULT false,
             power real, temp real)",
    );
    let keys = "onConflict: update, latestBy: at, columns: { device: item.id, at: item.at, model: item.model, \
                relay: item.relay, power: item.power, temp: 'has(item.c) ? item.c + 273 : null' }";
    let config = scene.config(keys, "each: json");
    let publish = |lists: &[Value]| scene.publish(lists.iter().map(|list| ("plant/a", list.to_string())));
    let until_rows = |rows| {
        let row = "format('%s %s %s %s %s %s', device, at, model, relay, power, temp)";
        scene.until_answer(&format!("SELECT string_agg({row}, '|' ORDER BY device) FROM readings"), rows);
    };
    publish(&[
        json!([{"id": "a", "at": 1, "model": "plug", "relay": true, "c": 20}, {"id": "b", "at": 1, "model": "lamp"}]),
        json!([{"id": "a", "at": 2, "power": 5}, {"id": "a", "at": 3, "power": 6}, {"id": "b", "at": 2, "power": 9}]),
        json!([{"id": "c", "at": 1, "power": 1}]),
        json!([{"id": "b", "at": 3, "c": 1}]),
    ]);
    let (has_run, shown) = run("--dry-run", &config);
    assert!(has_run && shown.contains(r#"{"device":"c","at":1,"power":1}"#), "{shown}");
    let (is_valid, said) = run("--check", &config);
    assert!(is_valid, "{said}");
    let _bridge = Bridge::start(&config, "");
    until_rows("a 3 plug t 6 293|b 3 lamp f 9 274");
    assert!(scene.dead_letters(1).contains("null value in column \"model\""));

    // An old message changes nothing, not even a field that the newer ones omit.
    publish(&[
        json!([{"id": "a", "at": 2, "relay": false}, {"id": "a", "at": 4, "power": null}, {"id": "b", "at": 4}]),
    ]);
    until_rows("a 4 plug t  293|b 4 lamp f 9 274");

    // More changes of the fields than statements are in flight.
    let changes = (5..305).map(|at| {
        if at % 2 == 0 { json!({"id": "b", "at": at, "power": at}) } else { json!({"id": "b", "at": at, "c": at}) }
    });
    publish(&[Value::from_iter(changes)]);
    until_rows("a 4 plug t  293|b 304 lamp f 304 576");
}

#[test]
#[ignore = "e2e/test databases"]
fn constraints_see_the_stored_values_of_omitted_fields() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask(
        "CREATE DOMAIN label AS varchar(4) DEFAULT 'none';
         CREATE TABLE readings (k integer PRIMARY KEY, low integer DEFAULT 0, high integer DEFAULT 10, v integer, name label,
             twice integer GENERATED ALWAYS AS (v * 2) STORED NOT NULL, n integer GENERATED BY DEFAULT AS IDENTITY, CHECK (low <= high))",
    );
    let messages = [
        json!({"k": 1, "high": 100, "v": 1, "name": null}),
        json!({"k": 1, "low": 50}),
        json!({"k": 2, "v": 2}),
        json!({"k": 2, "low": 50}),
        json!({"k": 2, "high": null}),
        json!({"k": 2, "low": 60}),
    ];
    scene.publish(messages.map(|message| ("plant/a", message.to_string())));
    let columns = ["k", "low", "high", "v", "name", "n"].map(|name| format!("{name}: json.{name}")).join(", ");
    let bridge = scene.bridge(&format!("onConflict: update, columns: {{ {columns} }}"));
    let row = "format('%s %s %s %s %s', k, low, high, twice, name)";
    scene.until_answer(&format!("SELECT string_agg({row}, '|' ORDER BY k) FROM readings"), "1 50 100 2 |2 60  4 none");
    bridge.until_metric("rejected_total 1");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_message_without_the_value_of_latest_by_is_rejected() {
    let scene = Scene::new("--partitions 1");
    scene.database.ask("CREATE TABLE readings (k text PRIMARY KEY, v integer, at integer)");
    scene.publish([json!({"v": 1, "at": 1}), json!({"v": 2, "time": 2})].map(|one| ("plant/a", one.to_string())));
    let _bridge = scene.bridge("onConflict: update, latestBy: at, columns: { k: topic, v: json.v, at: json.at }");
    assert!(scene.dead_letters(1).contains("column at: the value is missing or null, and latestBy needs it"));
    scene.until_answer("SELECT v FROM readings", "1");
}
