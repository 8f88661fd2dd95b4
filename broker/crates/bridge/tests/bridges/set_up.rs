//! A table that is not set up for some messages, although it takes others.

use std::ops::Range;

use crate::scene::{Bridge, COLUMNS, Scene, TABLE, until};

/// Waits until the bridge has failed so often that it would have rejected what it is going to reject.
fn until_attempts(bridge: &Bridge, count: u32) {
    let failures = || {
        let metrics = bridge.get("/metrics");
        metrics.lines().find_map(|line| line.strip_prefix("mqtt_bridge_failures_total ")?.parse::<u32>().ok())
    };
    let before = until(failures, Option::is_some).unwrap();
    until(failures, |now| *now >= Some(before + count));
    bridge.until_metric("rejected_total 0");
}

fn a_missing_partition_waits(scene: &Scene, missing: Range<u32>, attempts: u32) {
    scene.database.ask(&format!(
        "{TABLE} PARTITION BY RANGE (n); CREATE TABLE early PARTITION OF readings FOR VALUES FROM (0) TO ({})",
        missing.start
    ));
    scene.publish_numbers(0..1);
    scene.publish_numbers(missing.clone());
    scene.publish_numbers(1..missing.start);
    let bridge = scene.bridge(COLUMNS);
    let words =
        "no partition of relation \"readings\" found for row: Partition key of the failing row contains (n) = (";
    assert!(scene.until_state("waiting")["error"].as_str().unwrap().contains(words));
    for command in ["bridges", "status"] {
        let said = || String::from_utf8(scene.broker().ctl([command]).output().unwrap().stdout).unwrap();
        until(said, |said| said.contains("no partition of relation"));
    }
    until_attempts(&bridge, attempts);
    scene.database.ask("CREATE TABLE rest PARTITION OF readings DEFAULT");
    scene.until_numbers(missing.end);
    scene.until_state("running");
    bridge.until_metric("rejected_total 0");
}

#[test]
#[ignore = "e2e/test databases"]
fn a_late_row_rejects_nothing_that_waits_for_a_partition() {
    a_missing_partition_waits(&Scene::new("--partitions 4"), 2..1000, 8);
}

#[test]
#[ignore = "e2e/test databases"]
fn a_single_row_waits_for_its_partition() {
    a_missing_partition_waits(&Scene::new("--partitions 1"), 100..101, 4);
}
