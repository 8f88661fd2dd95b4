//! K14: the queue of a persistent session is as long as the disk allows, unless somebody has set a limit.

use std::fs;
use std::os::unix::fs::FileExt as _;

use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::numbered::Numbered;

use super::*;

const LARGE_BYTES: usize = 32 << 10;

fn start_with(folder: tempfile::TempDir, more: &str) -> (Broker, SocketAddr) {
    let address = free_address();
    let config = format!("data_dir: FOLDER/data\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n{more}");
    (Broker::start(folder, &config), address)
}

#[test]
#[ignore = "e2e/test processes"]
fn with_default_settings_an_absent_session_gets_all_of_a_long_queue_after_a_kill() {
    const COUNT: usize = 130_000;
    let (broker, address) = start_with(tempfile::tempdir().unwrap(), "");
    let mut queue = Numbered::subscribe(address, "back-end", 16);
    queue.publish(address, 0..COUNT);
    broker.until("it has queue segments", || broker.queue_segments().len() > 1);

    let (broker, address) = start_with(broker.kill(), "");
    queue.receive(address, 0..COUNT);
    broker.until("consumed segments are deleted", || broker.queue_segments().is_empty());
}

/// Each node, and so also the leader, has one segment with a flipped byte and lacks another.
#[test]
#[ignore = "e2e/test processes"]
fn a_replaced_disk_and_damaged_or_deleted_segments_are_mended_from_other_nodes() {
    const COUNT: usize = 420;
    // In a small store the log is soon purged, so a new replica needs a snapshot and its segments.
    let mut cluster = Cluster::start(3, "storage: { size_bytes: 100000000 }");
    cluster.until_replicated();
    let mut queue = Numbered::subscribe(cluster.addresses[0], "back-end", LARGE_BYTES);
    queue.publish(cluster.addresses[1], 0..COUNT);
    cluster.brokers[0].until("it has six segments", || cluster.brokers[0].queue_segments().len() >= 6);
    let sealed = cluster.brokers[0].queue_segments();

    drop(cluster.brokers.remove(2).kill());
    cluster.brokers.push(cluster.spawn(2, tempfile::tempdir().unwrap()));
    for broker in &cluster.brokers {
        broker.until("it has all segments", || broker.queue_segments().starts_with(&sealed));
    }
    cluster.until_replicated();
    cluster.restart(1);
    cluster.until_replicated();

    for (broker, names) in cluster.brokers.iter().zip(sealed.chunks(2)) {
        let file = fs::File::options().read(true).write(true).open(broker.path("data").join(&names[0])).unwrap();
        let (middle, mut byte) = (file.metadata().unwrap().len() / 2, [0]);
        file.read_exact_at(&mut byte, middle).unwrap();
        file.write_all_at(&[!byte[0]], middle).unwrap();
        fs::remove_file(broker.path("data").join(&names[1])).unwrap();
    }
    queue.receive(cluster.addresses[2], 0..COUNT);
    for broker in &cluster.brokers {
        broker.until("consumed segments are deleted", || broker.queue_segments().is_empty());
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn limits_that_are_set_hold_for_queues_in_segments() {
    const LIMIT: usize = 100;
    let settings = format!(
        "queues: {{ messages_max: {LIMIT}, classes: [{{ name: newest, client_id: newest, overflow: drop_newest }}, \
         {{ name: refuse, client_id: refuse, overflow: refuse }}] }}"
    );
    let (broker, address) = start_with(tempfile::tempdir().unwrap(), &settings);
    let [mut oldest, mut newest, mut refuse] =
        ["oldest", "newest", "refuse"].map(|name| Numbered::subscribe(address, name, LARGE_BYTES));
    oldest.publish(address, 0..LIMIT + 37);
    refuse.publish(address, 0..LIMIT);
    newest.publish(address, 0..LIMIT);
    let (mut client, _) = connected(address, &Connect::clean(V5, "publisher"));
    let answers = ["newest", "refuse"].map(|topic| {
        let id = client.publish(1, topic, "one too many");
        client.answered(PUBACK, id)
    });
    assert!(answers[0] < 0x80 && answers[1] == 0x97, "{answers:x?}");
    broker.until("it has queue segments", || !broker.queue_segments().is_empty());

    let (_broker, address) = start_with(broker.kill(), &settings);
    oldest.receive(address, 37..LIMIT + 37);
    newest.receive(address, 0..LIMIT);
    refuse.receive(address, 0..LIMIT);
}
