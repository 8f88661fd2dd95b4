//! What becomes of messages, of topics that are missing or strict, and of a backlog.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::{Kafka, trial};
use crate::scene::{Bridge, Scene, until};

#[test]
#[ignore = "e2e/soak kafka"]
fn a_missing_topic_is_waited_for_and_a_replaced_one_is_filled_again() {
    let scene = Scene::with(Kafka::start(), "--keep-seconds 3600");
    let kafka = &scene.database;
    kafka.create("plain");
    let (is_valid, said) = trial("--check", &scene.to_kafka("topic: plain, positionsTopic: readings.at"));
    assert!(is_valid && said.contains("will create the topic readings.at"), "{said}");
    let (is_valid, said) = trial("--check", &scene.to_kafka("topicFrom: topic, positionsTopic: plain"));
    assert!(!is_valid && said.contains("has cleanup.policy=delete"), "{said}");
    assert!(!kafka.topics().contains("readings"), "{}", kafka.topics());

    scene.publish_numbers(0..100);
    let bridge = scene.outbound("");
    bridge.until_logged("the topic readings does not exist; create it");
    kafka.create("readings");
    kafka.until_numbers("readings", 100);
    let first = kafka.read("readings", "%k|%s|%h").into_iter().find(|line| line.contains(":0}")).unwrap();
    assert!(first.starts_with("plant/0|{\"n\":0}|mqtt-id="), "{first}");

    // An idle bridge fences nobody, which would add to the log of the transactions.
    let transactions = || kafka.kcat("-Q -t __transaction_state:0:-1", b"").unwrap();
    scene.until_drained();
    let before = transactions();
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(transactions(), before);

    kafka.tool("TopicCommand", "--delete --topic readings");
    scene.until_state("waiting");
    kafka.create("readings");
    kafka.until_numbers("readings", 100);
    bridge.until_metric("rejected_total 0");
    bridge.stop();
}

#[test]
#[ignore = "e2e/soak kafka"]
fn a_position_outlives_the_name_of_its_bridge_and_a_list_becomes_records() {
    let scene = Scene::with(Kafka::start(), "--partitions 2");
    scene.database.create("readings");
    for (round, name) in (0..).zip(["a", "b", "a"]) {
        scene.publish(
            (10 * round..10 * round + 10).map(|n| (format!("plant/{n}"), format!("[{}, {}]", 2 * n, 2 * n + 1))),
        );
        let config = format!("{}name: {name}\neach: json\n", scene.to_kafka(""));
        let (is_valid, said) = trial("--check", &config);
        assert!(is_valid, "{said}");
        let bridge = Bridge::start(&config, "");
        scene.database.until_numbers("readings", 20 * round + 20);
        scene.until_drained();
        bridge.stop();
    }
    let (is_valid, said) = trial("--check", &scene.to_kafka("positionsTopic: elsewhere"));
    assert!(!is_valid && said.contains("the target has no position"), "{said}");
}

#[test]
#[ignore = "e2e/soak kafka"]
fn a_record_with_an_unknown_error_is_a_dead_letter_while_others_are_taken() {
    let mut kafka = Kafka::start();
    // It takes no record that has lingered in the producer.
    kafka.tool("TopicCommand", "--create --topic odd --partitions 1 --config message.timestamp.before.max.ms=300");
    for delivery in ["exactlyOnce", "atLeastOnce"] {
        kafka.create(delivery);
        let scene = Scene::with(kafka, "--partitions 1");
        scene.publish([("plant/odd", "{}")]);
        scene.publish_numbers(0..50);
        let topic = format!("\"has(json.n) ? '{delivery}' : 'odd'\"");
        let bridge =
            scene.outbound(&format!("topicFrom: {topic}, delivery: {delivery}, options: {{ linger.ms: '500' }}"));
        assert!(scene.dead_letters(1).contains("refuses the record"));
        until(|| BTreeSet::from_iter(scene.database.numbers(delivery)).len(), |count| *count == 50);
        assert!(delivery == "atLeastOnce" || scene.database.numbers(delivery).len() == 50);
        bridge.stop();
        kafka = scene.database;
    }
}

#[test]
#[ignore = "e2e/soak kafka"]
fn only_a_record_that_the_topic_refuses_by_itself_is_a_dead_letter() {
    let mut kafka = Kafka::start();
    for delivery in ["exactlyOnce", "atLeastOnce"] {
        let strict = "--partitions 1 --config max.message.bytes=5000 --config cleanup.policy=compact";
        kafka.tool("TopicCommand", &format!("--create --topic {delivery} {strict}"));
        let scene = Scene::with(kafka, "--partitions 1");
        let payload = |n| match n {
            100 => format!("{{\"n\":0,\"long\":\"{}\"}}", "a".repeat(6000)),
            101 => "{}".to_owned(),
            102 => "no JSON".to_owned(),
            _ => format!("{{\"n\":{}}}", if n < 100 { n } else { n - 3 }),
        };
        scene.publish((0..303).map(|n| ("plant/oven", payload(n))));
        let bridge = scene.outbound(&format!("topic: {delivery}, key: json.n, delivery: {delivery}"));
        let reasons = scene.dead_letters(3);
        for reason in ["exceeds max.message.bytes of the topic", "without a key", "key: the payload is not JSON"] {
            assert!(reasons.contains(reason), "{reason} is not in {reasons}");
        }
        assert_eq!(until(|| scene.database.numbers(delivery), |all| all.contains(&299)), Vec::from_iter(0..300));
        bridge.stop();
        kafka = scene.database;
    }
}

#[test]
#[ignore = "e2e/soak kafka"]
fn a_backlog_in_many_partitions_drains_in_little_memory() {
    let count = std::env::var("BACKLOG_MESSAGES").map_or(500_000, |text| text.parse().unwrap());
    let scene = Scene::with(Kafka::start(), "--partitions 16");
    scene.database.create("readings");
    scene.publish((0..count).map(|n| (format!("plant/{}", n % 1000), format!("{n:>200}"))));
    let (bridge, began) = (scene.outbound(""), Instant::now());
    bridge.until_metric(&format!("written_total {count}"));
    let status = std::fs::read_to_string(format!("/proc/{}/status", bridge.process.process_id().unwrap())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    let peak_kib: u32 = peak.trim_end_matches("kB").trim().parse().unwrap();
    println!("{count} messages in {:?} with {peak_kib} KiB", began.elapsed());
    assert!(peak_kib < 128 << 10, "{peak_kib} KiB");
    scene.database.until_numbers("readings", count);
}
