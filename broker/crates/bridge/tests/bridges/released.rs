//! A position in PostgreSQL as release 0.4 has stored it. The tests of `kafka/stored.rs` have that in Kafka.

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
    let mut reader = scene.client();
    reader.send(&subscribe(V5, 1, &user("peek", "true"), &[("$pages/readings/sql/0", 1)]));
    assert_eq!(reader.next().body.last(), Some(&1));
    let page = reader.message();
    let Page { sought_at_ms, history, entries, .. } = Page::decode(&page.payload).unwrap();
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
