//! Positions in PostgreSQL as releases have stored them. The tests of `kafka/stored.rs` have those in Kafka.

use mqtt_pages::Page;
use mqtt_test_support::wire::{V5, subscribe, user};

use crate::scene::{COLUMNS, Scene, TABLE};

const POSITIONS: &str = "CREATE TABLE mqtt_bridge_positions (
    table_name text, queue text, group_name text, partition integer, bridge text,
    sought_at_ms bigint NOT NULL, next_offset bigint NOT NULL, histories text[] NOT NULL, offsets bigint[] NOT NULL,
    rejected bytea NOT NULL, PRIMARY KEY (table_name, queue, group_name, partition, bridge))";

/// The bridge of that release has passed five messages, rejected one of them, and was killed before its PUBACK.
#[test]
#[ignore = "e2e/test databases"]
fn a_position_of_release_0_4_is_resumed_and_keeps_its_format() {
    let scene = Scene::new("--partitions 1");
    scene.publish_numbers(0..10);
    let page = first_page(&scene);
    let Page { sought_at_ms, history, entries, .. } = Page::decode(&page).unwrap();
    let row = |passed: usize| {
        let (last, rejected) = (entries[passed - 1].place.offset, entries[2].place.offset);
        format!(
            r#"('readings', 'readings', 'sql', 0, 'readings.sql', {sought_at_ms}, {last} + 1, '{{{history:016x}}}', '{{{last}}}',
                '{{"unlucky":[[{rejected},{history}]]}}')"#
        )
    };
    scene.database.ask(&format!("{TABLE}; {POSITIONS}; INSERT INTO mqtt_bridge_positions VALUES {}", row(5)));

    let _bridge = scene.bridge(COLUMNS);
    scene.until_drained();
    scene.until_answer("SELECT string_agg(n::text, ' ' ORDER BY row) FROM readings", "5 6 7 8 9");
    assert!(scene.dead_letters(1).contains("unlucky"));
    scene.until_answer(&format!("SELECT ROW(p.*) = {} FROM mqtt_bridge_positions p", row(10)), "t");
}

/// Release 0.5 gives an empty reason to a dead letter that the target has got through a redrive. A restored broker has that dead letter
/// again, and its second redrive must make no second row.
#[test]
#[ignore = "e2e/test databases"]
fn a_position_of_release_0_5_remembers_a_redriven_message() {
    let scene = Scene::new("--partitions 1");
    scene.publish_numbers(0..3);
    let page = first_page(&scene);
    let Page { sought_at_ms, history, entries, .. } = Page::decode(&page).unwrap();
    let last = entries[2].place.offset;
    scene.database.ask(&format!("{TABLE}; {POSITIONS}; ALTER TABLE readings ADD CONSTRAINT small CHECK (n < 1)"));
    let bridge = scene.bridge(COLUMNS);
    scene.dead_letters(2);
    scene.until_drained();
    bridge.stop();
    let row = |last: u64, rejected: &str| {
        format!(
            "('readings', 'readings', 'sql', 0, 'readings.sql', {sought_at_ms}, {last} + 1, '{{{history:016x}}}', '{{{last}}}', '{{{rejected}}}')"
        )
    };
    let [one, two] = [1, 2].map(|number| format!("[{},{history}]", entries[number].place.offset));
    scene.database.ask(&format!(
        "ALTER TABLE readings DROP CONSTRAINT small; INSERT INTO readings (n) VALUES (1);
         DELETE FROM mqtt_bridge_positions; INSERT INTO mqtt_bridge_positions VALUES {}",
        row(last, &format!(r#""":[{one}],"unlucky":[{two}]"#))
    ));

    let _bridge = scene.bridge(COLUMNS);
    scene.ctl("queue redrive failed");
    let redriven = row(last + 2, &format!(r#""":[{one},{two}]"#));
    scene.until_answer(&format!("SELECT ROW(p.*) = {redriven} FROM mqtt_bridge_positions p"), "t");
    scene.until_numbers(3);
}

fn first_page(scene: &Scene) -> Vec<u8> {
    let mut reader = scene.client();
    reader.send(&subscribe(V5, 1, &user("peek", "true"), &[("$pages/readings/sql/0", 1)]));
    assert_eq!(reader.next().body.last(), Some(&1));
    reader.message().payload
}
