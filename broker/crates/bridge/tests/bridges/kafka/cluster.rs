//! Three nodes of Kafka, of which one loses its disk.

use mqtt_test_support::ports::free_local_port;

use super::Kafka;
use crate::scene::{Scene, until};

const POSITIONS: &str = "mqtt-bridge-positions";

/// The nodes with the ids 1 to 3. A topic gets one replica unless it asks for more, as by default.
fn three_nodes() -> [Kafka; 3] {
    let ports = [(); 3].map(|()| free_local_port());
    let voters = Vec::from_iter((1..).zip(ports).map(|(id, port)| format!("{id}@127.0.0.1:{}", port + 1))).join(",");
    std::array::from_fn(|index| {
        let mut settings = vec![format!("node.id={}", index + 1), format!("controller.quorum.voters={voters}")];
        let kinds = ["offsets.topic", "transaction.state.log"];
        settings.extend(kinds.map(|kind| format!("{kind}.replication.factor=3")));
        let mut node = Kafka::stopped(tempfile::tempdir().unwrap(), ports[index], &settings);
        node.process.start().unwrap();
        node
    })
}

/// Waits until a topic has three replicas in sync in every partition, and returns the leader of the first.
fn until_in_sync(kafka: &Kafka, topic: &str) -> String {
    let partitions = || {
        let said = kafka.kcat(&format!("-L -t {topic}"), b"").unwrap_or_default();
        Vec::from_iter(said.lines().filter(|line| line.contains("isrs: ")).map(str::to_owned))
    };
    let has_three = |line: &String| line.split_once("isrs: ").unwrap().1.split(',').count() == 3;
    let lines = until(partitions, |lines| !lines.is_empty() && lines.iter().all(has_three));
    lines[0].split_once("leader ").unwrap().1.split(',').next().unwrap().to_owned()
}

#[test]
#[ignore = "e2e/soak kafka"]
fn no_record_is_written_twice_when_the_leader_of_the_positions_loses_its_disk() {
    let [first, mut second, mut third] = three_nodes();
    until(|| first.kcat("-L", b"").unwrap_or_default(), |said| said.contains(" 3 brokers"));
    first.tool("TopicCommand", "--create --topic readings --partitions 3 --replication-factor 3");
    until_in_sync(&first, "readings");
    let mut scene = Scene::with(first, "--partitions 2 --keep-seconds 3600");
    let bridge = scene.outbound("");
    scene.publish_numbers(0..200);
    scene.until_drained();

    let leader = until_in_sync(&scene.database, POSITIONS);
    if leader == "1" {
        std::mem::swap(&mut scene.database, &mut second);
    }
    let lost = if leader == "3" { &mut third } else { &mut second };
    lost.process.kill().unwrap();
    std::fs::remove_dir_all(lost.path("data")).unwrap();
    scene.publish_numbers(200..400);
    scene.until_drained();

    lost.process.start().unwrap();
    until_in_sync(&scene.database, POSITIONS);
    bridge.stop();
    let _bridge = scene.outbound("");
    scene.publish_numbers(400..500);
    scene.until_drained();
    scene.database.until_numbers("readings", 500);
}
