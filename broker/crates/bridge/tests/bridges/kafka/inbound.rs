//! From Kafka into the broker.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_test_support::client::Client;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer};

use super::{Kafka, trial};
use crate::scene::{Bridge, Scene, until};

fn config(scene: &Scene<Kafka>, keys: &str) -> String {
    format!(
        "name: back\nbroker: {{ url: \"mqtt://{}\" }}\nfrom: {{ kafka: {{ brokers: [\"{}\"], group: bridge-back, topicFromKey: true, {keys} }} }}\n",
        scene.address,
        scene.database.address()
    )
}

fn produce(kafka: &Kafka, flags: &str, numbers: std::ops::Range<u32>) {
    let lines: String = numbers.map(|n| format!("plant/{}|{n:>100}\n", n % 16)).collect();
    kafka.kcat(&format!("-P -t orders -K | -X enable.idempotence=true {flags}"), lines.as_bytes()).unwrap();
}

fn subscriber(scene: &Scene<Kafka>, filter: &str) -> Client {
    let mut client = connected(scene.address, &Connect::clean(V5, filter)).0;
    assert_eq!(client.subscribe(filter, 1), 1);
    client
}

/// The payload and the properties of the next message.
fn next(client: &mut Client) -> (String, String) {
    let message = client.message();
    client.send(&answer(PUBACK, message.id));
    let text = |bytes| String::from_utf8_lossy(bytes).trim().to_owned();
    (text(&message.payload), text(&message.properties))
}

#[test]
#[ignore = "e2e/soak kafka"]
fn every_record_arrives_in_order_through_kills_in_every_compression() {
    let mut scene = Scene::with(Kafka::start(), "");
    scene.database.create("orders");
    for (round, codec) in (0..).zip(["none", "gzip", "snappy", "lz4", "zstd"]) {
        produce(&scene.database, &format!("-z {codec}"), round * 2000..(round + 1) * 2000);
    }
    let dry_run = || trial("--dry-run", &config(&scene, "topics: [orders]")).1;
    until(dry_run, |said| said.contains("0 -> plant/") && said.contains("100 messages were shown"));
    let mut bridge = Bridge::start(&config(&scene, "topics: [orders], rate: 1000"), "");
    let flows = |scene: &Scene<Kafka>| {
        let backlog = || scene.backlog().parse::<u32>().unwrap_or(0);
        let before = until(backlog, |_| true);
        until(backlog, |now| *now > before + 300);
    };
    for _ in 0..2 {
        flows(&scene);
        bridge.process.kill().unwrap();
        bridge.process.start().unwrap();
        flows(&scene);
        scene.kill_and_start_broker();
    }
    scene.database.kill_and_start();
    produce(&scene.database, "", 10_000..10_100);
    until(|| scene.backlog().parse::<u32>().unwrap_or(0), |backlog| *backlog >= 10_100);

    // The queue has all that the bridge has published. The wait for a lost record would time out.
    let (mut member, mut count) = (subscriber(&scene, "$share/sql/plant/#"), 0);
    let (mut seen, mut last) = (BTreeSet::new(), BTreeMap::new());
    while seen.len() < 10_100 {
        let n: u32 = next(&mut member).0.parse().unwrap();
        assert!(!seen.insert(n) || last.insert(n % 16, n).is_none_or(|before| before < n), "{n} is out of order");
        count += 1;
    }
    println!("all {} records have arrived, and {} twice", seen.len(), count - seen.len());
    bridge.stop();
}

#[test]
#[ignore = "e2e/soak kafka"]
fn a_record_without_a_topic_waits_through_a_restart_until_something_stores_it() {
    let scene = Scene::with(Kafka::start(), "--partitions 1");
    scene.database.create("orders");
    scene.database.kcat("-P -t orders -p 0 -K |", b"plant/#|wild\nplant/oven|tame\n").unwrap();
    let config = config(&scene, "topics: [orders]");
    let waiting = || {
        let bridge = Bridge::start(&config, "");
        bridge.until_logged("nothing stores a rejected message");
        bridge
    };
    waiting().stop();
    let bridge = waiting();
    let mut rejected = subscriber(&scene, "$bridges/back/rejected");
    assert_eq!(next(&mut rejected).0, "wild");
    bridge.until_metric("written_total 1");
    assert_eq!(next(&mut subscriber(&scene, "$share/sql/plant/#")).0, "tame");
}

#[test]
#[ignore = "e2e/soak kafka"]
fn nothing_is_skipped_silently_and_nothing_circles() {
    let scene = Scene::with(Kafka::start(), "--partitions 1");
    let kafka = &scene.database;
    kafka.create("orders");
    produce(kafka, "-p 0", 0..1);
    let (mut device, mut rejected) = (subscriber(&scene, "plant/#"), subscriber(&scene, "$bridges/back/rejected"));
    let config = config(&scene, "topics: [orders], start: latest");
    let (inbound, outbound) = (Bridge::start(&config, ""), scene.outbound("topic: orders"));
    inbound.until_metric("running 1");
    kafka.kcat("-P -t orders -p 0 -K | -H unit=C", b"plant/#|wild\nplant/oven|tame\n").unwrap();
    let (payload, properties) = next(&mut device);
    assert!(payload == "tame" && properties.contains("unit") && properties.contains("0/2"), "{payload} {properties}");
    let (payload, properties) = next(&mut rejected);
    assert!(
        payload == "wild" && properties.contains("orders/0/1") && properties.contains("is not a topic name"),
        "{properties}"
    );
    outbound.until_metric("filtered_total 1");
    // A message of a device goes out, and comes back once.
    scene.publish([("plant/oven", "echo")]);
    outbound.until_metric("filtered_total 2");
    outbound.until_metric("written_total 1");
    assert_eq!([next(&mut device).0, next(&mut device).0], ["echo", "echo"]);
    inbound.stop();
    outbound.stop();

    produce(kafka, "-p 0", 1..3);
    let last: u32 =
        kafka.read("orders", "%p:%o").iter().filter_map(|at| at.strip_prefix("0:")?.parse().ok()).max().unwrap();
    let file = kafka.path("deletion.json");
    std::fs::write(
        &file,
        format!(r#"{{"partitions":[{{"topic":"orders","partition":0,"offset":{last}}}],"version":1}}"#),
    )
    .unwrap();
    kafka.tool("DeleteRecordsCommand", &format!("--offset-json-file {}", file.display()));
    let inbound = Bridge::start(&config, "");
    inbound.until_metric("gap 1");
    inbound.until_logged(&format!("the partition 0 of orders has deleted the offsets {0} to {0}", last - 1));
    let reset = "--group bridge-back --topic orders:0 --reset-offsets --to-earliest --execute";
    inbound.until_logged(reset);
    kafka.tool("consumer.group.ConsumerGroupCommand", reset);
    inbound.until_metric("written_total 1");
    assert_eq!(next(&mut device).0, "2");
}
