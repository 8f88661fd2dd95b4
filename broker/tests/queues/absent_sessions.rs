//! What live clients see of a store that absent sessions have filled (K5, K7, K14).

use std::ops::Range;
use std::path::Path;

use mqtt_test_support::cluster::Cluster;

use super::full_store::SMALL_STORE;
use super::quotas::{flood, numbers, retain};
use super::scene::{take, text_of};
use super::waiting::{dropped, fill, leave, subscribed};
use super::*;

/// The backlog of the bystander.
const ORDERS: Range<usize> = 0..15;

/// A cluster with a bystander that is away.
fn start(nodes: usize, shards: u16) -> Cluster {
    // Each shard stores its own copy of a message, and snapshots of many copies can fill the smallest store for a moment.
    let store = if shards > 4 { "storage: { size_bytes: 100663296 }" } else { SMALL_STORE };
    let cluster = Cluster::start_with_shards(nodes, shards, store);
    if nodes > 1 {
        cluster.until_replicated();
    }
    leave(cluster.addresses[0], "billing", "orders");
    assert_eq!(flood(cluster.addresses[0], "orders", ORDERS).len(), ORDERS.len());
    cluster
}

fn assert_bystander_has_all(cluster: &Cluster) {
    let (mut billing, _) = connected(cluster.addresses[0], &Connect::kept(V5, "billing"));
    assert_eq!(numbers(&mut billing, ORDERS.len()), Vec::from_iter(ORDERS));
}

/// Commands for devices that never return fill the store.
fn fill_with_commands(cluster: &Cluster) {
    let devices = Vec::from_iter((0..100).map(|number| format!("scrapped-{number}")));
    devices.iter().for_each(|device| leave(cluster.addresses[0], device, device));
    fill(&cluster.brokers[0], &devices);
}

/// The sum of the series of a metric.
fn metric(broker: &Broker, name: &str) -> u64 {
    let (metrics, name) = (broker.ask("GET /metrics"), format!("mqtt_broker_{name}"));
    let values = metrics.lines().filter(|line| line.starts_with(&name)).filter_map(|line| line.rsplit(' ').next());
    values.map(|value| value.parse::<u64>().unwrap()).sum()
}

/// The size of the files of a folder whose names have this prefix.
fn file_bytes(folder: &Path, prefix: &str) -> u64 {
    let files = std::fs::read_dir(folder).unwrap().flatten();
    let named = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    named.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// Old pods have left sessions on the telemetry. Once that has filled the store, each holds about 7 % of the room.
#[test]
#[ignore = "e2e/test processes"]
fn k14_leftover_sessions_lose_nothing_for_a_live_receiver() {
    let cluster = start(1, 12);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    (0..60).for_each(|number| leave(address, &format!("old-pod-{number}"), "telemetry/#"));
    fill(broker, &["telemetry/old".to_owned()]);
    let _live = subscribed(address, &Connect::kept(V5, "live"), "telemetry/#", 1);
    assert!(!(0..WINDOW).all(|number| broker.offer("telemetry/old", &payload(0, number), false)));
    assert_eq!(dropped(broker), 0);
    let health = broker.ask("GET /api/v1/health");
    assert!(health.contains("session old-pod-"), "{health}");
    assert_bystander_has_all(&cluster);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_status_warns_before_many_short_queues_stop_their_publishers() {
    let cluster = start(1, 4);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    let devices = Vec::from_iter((0..100).map(|number| format!("parked-{number}")));
    devices.iter().for_each(|device| leave(address, device, device));
    for device in &devices {
        assert_eq!(flood(address, device, 0..8).len(), 8);
    }
    let status = || String::from_utf8(broker.ctl(["status"]).output().unwrap().stdout).unwrap();
    broker.until("the warning names the sessions", || status().contains("session parked-"));
}

#[test]
#[ignore = "e2e/soak full-stores"]
fn k14_a_worker_that_returns_to_a_full_store_gets_every_job() {
    let cluster = start(3, 4);
    let address = cluster.addresses[0];
    (0..12).for_each(|number| leave(address, &format!("worker-{number}"), "$share/g/jobs"));
    let jobs = fill(&cluster.brokers[0], &["jobs".to_owned()]);
    let (mut worker, _) = connected(cluster.addresses[1], &Connect::kept(V5, "worker-0"));
    let mut taken = numbers(&mut worker, jobs.len());
    taken.sort_unstable();
    assert_eq!(taken, jobs);
    assert_bystander_has_all(&cluster);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_the_only_copy_of_a_retained_message_has_a_holder() {
    let cluster = start(1, 4);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    let (picture, copies) = ("x".repeat(100_000), 100);
    for number in 0..copies {
        let (topic, client_id) = (format!("config/{number}"), format!("device-{number}"));
        assert!(retain(address, &topic, &picture) < 0x80);
        assert!(subscribed(address, &Connect::kept(V5, &client_id), &topic, 1).message().retain());
        assert!(retain(address, &topic, "") < 0x80);
    }
    // What is in no snapshot and no segment yet is in the log.
    broker.until("the holders have what the files have", || {
        let (held, data) = (metric(broker, "storage_held_bytes"), broker.path("data"));
        let (state, log) = (file_bytes(&data, "snapshot-") + file_bytes(&data, "queue-"), file_bytes(&data, "log-"));
        held >= copies * picture.len() as u64 && (state - state / 10..state + log).contains(&held)
    });
    let mut reader = subscribed(address, &Connect::kept(V5, "reader"), "alarm", 1);
    assert_eq!((flood(address, "alarm", 0..1), numbers(&mut reader, 1)), (vec![0], vec![0]));
    assert_bystander_has_all(&cluster);
}

#[test]
#[ignore = "e2e/soak full-stores"]
fn k7_wills_have_their_reserve_beside_many_small_holders() {
    const DEVICES: usize = 500;
    let cluster = start(1, 4);
    let address = cluster.addresses[0];
    leave(address, "away", "state");
    let connect = |number| {
        let mut connect = Connect::clean(V5, &format!("device-{number}")).will("state", &format!("{number:<200}"));
        connect.will.iter_mut().for_each(|will| will.qos = 1);
        connect
    };
    let devices = Vec::from_iter((0..DEVICES).map(|number| connected(address, &connect(number)).0));
    fill_with_commands(&cluster);
    let monitor = subscribed(address, &Connect::kept(V5, "monitor"), "state", 1);
    drop(devices);
    let wills = |mut client: Client| BTreeSet::from_iter(take(&mut client, DEVICES).iter().map(text_of)).len();
    assert_eq!(wills(monitor), DEVICES);
    assert_eq!(wills(connected(address, &Connect::kept(V5, "away")).0), DEVICES);
    assert_bystander_has_all(&cluster);
}

/// A persistent session that has sent four messages at once, of which the second is large.
fn device_of_ledger(address: SocketAddr, qos: u8) -> Client {
    let (mut device, _) = connected(address, &Connect::kept(V5, &format!("device-{qos}")));
    let packet = |(id, bytes)| {
        publish(V5, 0x30 | qos << 1, format!("ledger/{qos}"), id, &[], format!("{id} {}", "x".repeat(bytes)))
    };
    device.send(&(1..).zip([10, 200_000, 10, 10]).flat_map(packet).collect::<Vec<u8>>());
    device
}

#[test]
#[ignore = "e2e/test processes"]
fn k5_no_message_overtakes_a_refused_one() {
    let cluster = Cluster::start(1, "queues: { bytes_max: 100000, overflow: refuse }");
    let address = cluster.addresses[0];
    for (qos, answer) in [(1, PUBACK), (2, PUBREC)] {
        leave(address, &format!("ledger-{qos}"), &format!("ledger/{qos}"));
        let mut device = device_of_ledger(address, qos);
        assert_eq!([1, 2, 3, 4].map(|id| device.answered(answer, id)), [0, 0x97, 0x97, 0x97], "QoS {qos}");
        device.send(&publish(V5, 0x30 | qos << 1, format!("ledger/{qos}"), 5, &[], "once the device knows"));
        assert_eq!(device.answered(answer, 5), 0);
    }
}

#[test]
#[ignore = "e2e/soak full-stores"]
fn k5_no_message_overtakes_one_that_waits() {
    let cluster = start(1, 4);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    (1..=2).for_each(|qos| leave(address, &format!("ledger-{qos}"), &format!("ledger/{qos}")));
    fill_with_commands(&cluster);
    let devices = [(1, PUBACK), (2, PUBREC)].map(|(qos, answer)| {
        let mut device = device_of_ledger(address, qos);
        assert_eq!(device.answered(answer, 1), 0);
        assert!(!broker.offer(&format!("ledger/{qos}"), &"x".repeat(200_000), false));
        device.nothing();
        // A later message would fit.
        device.send(&publish(V5, 0x30 | qos << 1, format!("ledger/{qos}"), 5, &[], "5"));
        device.nothing();
        (qos, answer, device)
    });
    for number in 0..100 {
        assert_eq!(broker.call(&format!("DELETE /api/v1/sessions/scrapped-{number}"), "").0, 204);
    }
    for (qos, answer, mut device) in devices {
        assert_eq!([2, 3, 4, 5].map(|id| device.answered(answer, id)), [0; 4], "QoS {qos}");
        let (mut ledger, _) = connected(address, &Connect::kept(V5, &format!("ledger-{qos}")));
        assert_eq!(numbers(&mut ledger, 5), [1, 2, 3, 4, 5], "QoS {qos}");
        ledger.nothing();
    }
}

#[test]
#[ignore = "e2e/soak full-stores"]
fn k14_vanished_clients_keep_what_they_got_from_the_reserve_and_a_reader_gets_the_rest() {
    let cluster = start(1, 4);
    let address = cluster.addresses[0];
    fill_with_commands(&cluster);
    let apps = Vec::from_iter((0..60).map(|number| format!("app-{number}")));
    for app in &apps {
        let _vanishes = subscribed(address, &Connect::kept(V5, app), app, 1);
        assert_eq!(flood(address, app, 0..1), [0], "{app}");
    }
    let mut reader = subscribed(address, &Connect::kept(V5, "reader"), "stream", 1);
    let reading = std::thread::spawn(move || numbers(&mut reader, 300));
    assert_eq!(flood(address, "stream", 0..300).len(), 300);
    assert_eq!(reading.join().unwrap(), Vec::from_iter(0..300));
    for app in &apps {
        assert_eq!(numbers(&mut connected(address, &Connect::kept(V5, app)).0, 1), [0], "{app}");
    }
    assert_bystander_has_all(&cluster);
}
