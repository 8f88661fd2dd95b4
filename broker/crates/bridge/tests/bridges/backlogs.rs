//! The memory of a bridge that drains a backlog of 16 partitions.

use std::time::Instant;

use crate::mqtt::{inbound, outbound};
use crate::scene::{Bridge, Scene};

const MEMORY_KIB_MAX: u64 = 128 << 10;

fn drain(count: usize, payload_bytes: usize) {
    let (scene, hub) = (Scene::new("--partitions 16"), Scene::with((), ""));
    let payload = format!("{{\"text\":\"{}\"}}", "x".repeat(payload_bytes - 11));
    let measure = |what: &str, config: &str| {
        let (bridge, start) = (Bridge::start(config, ""), Instant::now());
        bridge.until_metric(&format!("written_total {count}"));
        let status = std::fs::read_to_string(format!("/proc/{}/status", bridge.process.process_id().unwrap())).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        let peak_kib: u64 = peak.trim_end_matches("kB").trim().parse().unwrap();
        println!("{count} of {payload_bytes} bytes {what}: {:?}, at most {} MiB", start.elapsed(), peak_kib >> 10);
        assert!(peak_kib <= MEMORY_KIB_MAX);
        bridge.stop();
    };
    let fill = || scene.publish((0..count).map(|n| (format!("plant/{}", n % 256), &payload)));
    fill();
    measure("into a table", &scene.config("", ""));
    assert_eq!(
        scene.database.ask("SELECT count(*), min(length(payload)) FROM readings"),
        format!("{count}|{payload_bytes}")
    );

    let pull = inbound(hub.address, scene.address, "filters: ['plant/#'], addPrefix: pulled/");
    let subscriber = Bridge::start(&pull, "");
    subscriber.until_metric("running 1");
    subscriber.stop();
    fill();
    measure("to another broker", &outbound(scene.address, hub.address, "addPrefix: pushed/"));
    measure("from another broker", &pull);
}

#[test]
#[ignore = "e2e/soak bridges"]
fn many_small_messages_need_little_memory() {
    drain(200_000, 200);
}

#[test]
#[ignore = "e2e/soak bridges"]
fn large_messages_need_little_memory() {
    drain(256, 1_000_000);
    drain(24, 16_000_000);
}
