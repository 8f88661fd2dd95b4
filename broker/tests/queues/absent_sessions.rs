//! What live clients see of a store that absent sessions have filled, and what those sessions lose (K5, K7, K14).

use std::ops::Range;
use std::path::Path;

use mqtt_test_support::cluster::Cluster;

use super::full_store::SMALL_STORE;
use super::quotas::{flood, numbers, retain};
use super::scene::{take, text_of};
use super::*;

/// The backlog of the bystander, which is below the floor.
const ORDERS: Range<usize> = 0..15;
/// More messages than a store holds.
const TOO_MANY: usize = 1_500;
const HIGHEST_FLOOR: &str = "queues: { drop_floor_percent: 12.5 }";

fn leave(address: SocketAddr, client_id: &str, filter: &str) {
    subscribed(address, &Connect::kept(V5, client_id), filter, 1).disconnect();
}

fn subscribed(address: SocketAddr, connect: &Connect, filter: &str, qos: u8) -> Client {
    let (mut client, _) = connected(address, connect);
    assert_eq!(client.subscribe(filter, qos), qos);
    client
}

/// A cluster with a bystander that is away.
fn start(nodes: usize, shards: u16, more: &str) -> Cluster {
    // Each shard stores its own copy of a message, and snapshots of many copies can fill the smallest store for a moment.
    let store = if shards > 4 { "storage: { size_bytes: 100663296 }" } else { SMALL_STORE };
    let cluster = Cluster::start_with_shards(nodes, shards, &format!("{store}\n{more}"));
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

/// Publishes to these topics in turn until a whole round is refused, and returns the acknowledged numbers.
fn fill(address: SocketAddr, topics: &[String]) -> Vec<usize> {
    let (mut publisher, mut stored) = (connected(address, &Connect::clean(V5, "filler")).0, Vec::new());
    let round = topics.len().max(WINDOW);
    for first in (0..4 * TOO_MANY).step_by(round) {
        let before = stored.len();
        for (number, topic) in (first..first + round).zip(topics.iter().cycle()) {
            let id = publisher.publish(1, topic, &payload(0, number));
            stored.extend((publisher.answered(PUBACK, id) == 0).then_some(number));
        }
        if stored.len() == before {
            return stored;
        }
    }
    panic!("{} messages were acknowledged, and there is still room", stored.len());
}

/// Commands for devices that never return fill the store.
fn fill_with_commands(address: SocketAddr) {
    let devices = Vec::from_iter((0..100).map(|number| format!("scrapped-{number}")));
    devices.iter().for_each(|device| leave(address, device, device));
    fill(address, &devices);
}

/// The sum of the series of a metric.
fn metric(broker: &Broker, name: &str) -> u64 {
    let (metrics, name) = (broker.ask("GET /metrics"), format!("mqtt_broker_{name}"));
    let values = metrics.lines().filter(|line| line.starts_with(&name)).filter_map(|line| line.rsplit(' ').next());
    values.map(|value| value.parse::<u64>().unwrap()).sum()
}

/// The messages that the sessions with this prefix have lost.
fn dropped(broker: &Broker, prefix: &str) -> u64 {
    let sessions = broker.call("GET /api/v1/sessions", "").1;
    let sessions = sessions["sessions"].as_array().unwrap().iter();
    let named = Vec::from_iter(sessions.filter(|session| session["client_id"].as_str().unwrap().starts_with(prefix)));
    assert!(!named.is_empty(), "no session begins with {prefix}");
    named.iter().map(|session| session["dropped_messages"].as_u64().unwrap()).sum()
}

/// The size of the files of a folder whose names have this prefix.
fn file_bytes(folder: &Path, prefix: &str) -> u64 {
    let files = std::fs::read_dir(folder).unwrap().flatten();
    let named = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    named.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// Old pods have left sessions on the telemetry. Once that has filled the store, each holds about 7 % of the room.
fn start_with_old_pods(nodes: usize, more: &str) -> Cluster {
    let cluster = start(nodes, 12, more);
    (0..60).for_each(|number| leave(cluster.addresses[0], &format!("old-pod-{number}"), "telemetry/#"));
    cluster
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_leftover_sessions_over_the_floor_drop_and_stop_no_live_client() {
    let cluster = start_with_old_pods(3, "");
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    let (mut filler, _) = connected(address, &Connect::clean(V5, "filler"));
    for first in (0..TOO_MANY).step_by(WINDOW).take_while(|_| dropped(broker, "old-pod-") == 0) {
        (first..first + WINDOW).for_each(|number| filler.publishes(2, "telemetry/old", &[], &payload(0, number)));
    }
    for (node, connect) in
        [(0, Connect::clean(V5, "live")), (1, Connect::clean(V5, "live")), (2, Connect::kept(V5, "live"))]
    {
        for (publisher, qos) in [(Connect::clean(V3, "device"), 1), (Connect::kept(V3, "device"), 2)] {
            let mut live = subscribed(cluster.addresses[node], &connect, "telemetry/#", 1);
            let (mut device, _) = connected(address, &publisher);
            for number in 0..20 {
                device.publishes(qos << 1, "telemetry/device", &[], &payload(0, number));
                assert_eq!(numbers(&mut live, 1), [number], "node {node}, QoS {qos}");
            }
            live.disconnect();
        }
    }
    assert!(dropped(broker, "old-pod-") > 0);
    assert_bystander_has_all(&cluster);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_sessions_below_the_floor_lose_nothing_for_a_live_receiver() {
    let cluster = start_with_old_pods(1, HIGHEST_FLOOR);
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    fill(address, &["telemetry/old".to_owned()]);
    let _live = subscribed(address, &Connect::kept(V5, "live"), "telemetry/#", 1);
    assert!(flood(address, "telemetry/old", 0..WINDOW).len() < WINDOW);
    assert_eq!(dropped(broker, "old-pod-"), 0);
    let health = broker.ask("GET /api/v1/health");
    assert!(health.contains("Publishers are refused for session"), "{health}");
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_status_shows_the_floor_and_warns_before_short_queues_have_publishers_refused() {
    let cluster = start(1, 4, "");
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    let devices = Vec::from_iter((0..100).map(|number| format!("parked-{number}")));
    devices.iter().for_each(|device| leave(address, device, device));
    for device in &devices {
        assert_eq!(flood(address, device, 0..8).len(), 8);
    }
    let status = || String::from_utf8(broker.ctl(["status"]).output().unwrap().stdout).unwrap();
    broker.until("the warning comes", || status().contains("Queues below the drop floor of 367 kB hold "));
    let status = status();
    for words in ["messages are refused at 100 %", "publishers will be refused", "lower `queues.drop_floor_percent`"] {
        assert!(status.contains(words), "{status}");
    }
    assert!(status.contains("DROP FLOOR") && status.trim_end().ends_with("367 kB"), "{status}");
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_the_repetitions_of_a_refused_message_cost_an_absent_session_nothing() {
    let cluster = start(1, 16, "queues: { classes: [{ name: kept, client_id: ledger, overflow: refuse }] }");
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    ["ledger", "historian"].into_iter().for_each(|client_id| leave(address, client_id, "events"));
    fill(address, &["events".to_owned()]);
    let (before, acknowledged) = (dropped(broker, "historian"), flood(address, "events", 0..TOO_MANY).len() as u64);
    // Space is taken back in steps, of which one may have been due.
    let lost = dropped(broker, "historian") - before;
    assert!(acknowledged < 100 && lost < 2 * acknowledged + 100, "{lost} were lost for {acknowledged} new ones");
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_forgotten_sessions_are_named_and_pay_first_the_longest_absent_before_the_others() {
    const DEVICES: usize = 16;
    let cluster = Cluster::start(1, &format!("{SMALL_STORE}\nsessions: {{ forgotten_after_seconds: 1 }}"));
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    let names = Vec::from_iter((0..DEVICES).map(|number| format!("device-{number:02}")));
    for name in &names {
        leave(address, name, name);
        assert_eq!(flood(address, name, 0..48).len(), 48);
    }
    let are_forgotten =
        || broker.ask("GET /api/v1/node").contains(&format!("\"forgotten_sessions\":{{\"count\":{DEVICES},"));
    broker.until("all are forgotten", are_forgotten);

    let mut is_named = false;
    for first in (0..TOO_MANY).step_by(WINDOW).take_while(|_| dropped(broker, "device-03") == 0) {
        assert_eq!(flood(address, &names[DEVICES - 1], first..first + WINDOW).len(), WINDOW);
        is_named |= broker.ask("GET /api/v1/health").contains("Forgotten sessions lose their messages first (");
    }
    assert!(is_named, "{}", broker.ask("GET /api/v1/health"));
    assert_eq!(["device-00", "device-14", "device-15"].map(|name| dropped(broker, name)), [48, 0, 0]);

    let (mut device, has_session) = connected(address, &Connect::kept(V5, "device-00"));
    assert!(has_session);
    assert_eq!((flood(address, "device-00", 99..100), numbers(&mut device, 1)), (vec![99], vec![99]));
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_a_worker_that_returns_to_a_full_store_gets_every_job() {
    let cluster = start(3, 4, HIGHEST_FLOOR);
    let address = cluster.addresses[0];
    (0..12).for_each(|number| leave(address, &format!("worker-{number}"), "$share/g/jobs"));
    let jobs = fill(address, &["jobs".to_owned()]);
    let (mut worker, _) = connected(cluster.addresses[1], &Connect::kept(V5, "worker-0"));
    let mut taken = numbers(&mut worker, jobs.len());
    taken.sort_unstable();
    assert_eq!(taken, jobs);
    assert_bystander_has_all(&cluster);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_the_only_copy_of_a_retained_message_has_a_holder() {
    let cluster = start(1, 4, "");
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
#[ignore = "e2e/test processes"]
fn k7_wills_have_their_reserve_beside_many_small_holders() {
    const DEVICES: usize = 500;
    let cluster = start(1, 4, "");
    let address = cluster.addresses[0];
    leave(address, "away", "state");
    let connect = |number| {
        let mut connect = Connect::clean(V5, &format!("device-{number}")).will("state", &format!("{number:<200}"));
        connect.will.iter_mut().for_each(|will| will.qos = 1);
        connect
    };
    let devices = Vec::from_iter((0..DEVICES).map(|number| connected(address, &connect(number)).0));
    fill_with_commands(address);
    let monitor = subscribed(address, &Connect::kept(V5, "monitor"), "state", 1);
    drop(devices);
    let wills = |mut client: Client| BTreeSet::from_iter(take(&mut client, DEVICES).iter().map(text_of)).len();
    assert_eq!(wills(monitor), DEVICES);
    assert_eq!(wills(connected(address, &Connect::kept(V5, "away")).0), DEVICES);
    assert_bystander_has_all(&cluster);
}

#[test]
#[ignore = "e2e/test processes"]
fn k5_no_message_overtakes_a_refused_one() {
    let cluster = start(1, 4, "");
    let address = cluster.addresses[0];
    (1..=2).for_each(|qos| leave(address, &format!("ledger-{qos}"), &format!("ledger/{qos}")));
    fill_with_commands(address);
    for (qos, answer) in [(1, PUBACK), (2, PUBREC)] {
        let (mut device, _) = connected(address, &Connect::kept(V5, &format!("device-{qos}")));
        let packet = |(id, bytes)| publish(V5, 0x30 | qos << 1, format!("ledger/{qos}"), id, &[], "x".repeat(bytes));
        device.send(&(1..).zip([10, 200_000, 10, 10]).flat_map(packet).collect::<Vec<u8>>());
        assert_eq!([1, 2, 3, 4].map(|id| device.answered(answer, id)), [0, 0x97, 0x97, 0x97], "QoS {qos}");
        let id = device.publish(qos, &format!("ledger/{qos}"), "once the device knows");
        assert_eq!(device.answered(answer, id), 0);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_vanished_clients_keep_what_they_got_from_the_reserve_and_a_reader_gets_the_rest() {
    let cluster = start(1, 4, "");
    let address = cluster.addresses[0];
    fill_with_commands(address);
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
