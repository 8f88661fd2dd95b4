//! K19 as a fleet's owner sees it: on the topics, in a message queue, in the API and in `ctl`.

use std::collections::BTreeMap;

use mqtt_test_support::cluster::Cluster;
use serde_json::{Value, json};

use super::scene::{declare, succeeds, take};
use super::*;

const PRESENCE: &str = "presence: { client_ids: [device-*] }";
const FILTER: &str = "$SYS/presence/#";
/// The subscription option Retain Handling 2.
const NO_RETAINED: u8 = 0x20;

pub(super) fn device(address: SocketAddr, number: usize) -> Client {
    connected(address, &Connect::clean(V3, &format!("device-{number:02}"))).0
}

pub(super) fn subscriber(address: SocketAddr, connect: &Connect, filter: &str) -> Client {
    let (mut client, _) = connected(address, connect);
    assert_eq!(client.subscribe(filter, 1), 1);
    client
}

/// The next events, and then none.
fn events(subscriber: &mut Client, count: usize) -> Vec<Value> {
    let events =
        take(subscriber, count).iter().map(|message| serde_json::from_slice(&message.payload).unwrap()).collect();
    subscriber.nothing();
    events
}

/// The reasons of each client, in order.
fn reasons(events: &[Value]) -> BTreeMap<&str, Vec<&str>> {
    let mut reasons = BTreeMap::<_, Vec<_>>::new();
    for event in events {
        reasons.entry(event["client_id"].as_str().unwrap()).or_default().push(event["reason"].as_str().unwrap());
    }
    reasons
}

pub(super) fn until_count(broker: &Broker, online: usize, offline: usize) {
    let count = (200, json!({ "online": online, "offline": offline }));
    broker.until(&format!("it counts {count:?}"), || broker.call("GET /api/v1/presence-count", "") == count);
}

pub(super) fn ctl(broker: &Broker, arguments: &str) -> String {
    let done = broker.ctl(arguments.split(' ')).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).unwrap()
}

#[test]
#[ignore = "e2e/test processes"]
fn k19_the_clients_of_a_killed_node_are_listed_as_offline() {
    let mut cluster = Cluster::start(3, PRESENCE);
    cluster.until_replicated();
    let _devices: Vec<_> = (0..60).map(|number| device(cluster.addresses[usize::from(number < 50)], number)).collect();
    until_count(&cluster.brokers[0], 60, 0);
    drop(cluster.brokers.remove(1).kill());
    let broker = &cluster.brokers[1];
    until_count(broker, 10, 50);

    let states = events(&mut subscriber(cluster.addresses[2], &Connect::clean(V5, "late"), FILTER), 60);
    assert_eq!(states.iter().filter(|state| state["reason"] == "node_lost" && state["state"] == "offline").count(), 50);
    let (_, page) = broker.call("GET /api/v1/presence?state=offline&limit=2&after=device-46", "");
    assert_eq!([&page["clients"][0]["client_id"], &page["next"]], ["device-47", "device-48"], "{page}");
    assert!(page["clients"][0]["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{page}");
    assert_eq!(broker.call("GET /api/v1/presence?state=gone", "").0, 400);
    let table = ctl(broker, "presence --offline");
    assert_eq!((table.lines().count(), table.matches(" node_lost\n").count()), (51, 50), "{table}");
    assert_eq!(ctl(broker, "presence --online device-5").lines().count(), 11);
    assert_eq!(ctl(broker, "presence --count"), "10 online, 50 offline\n");
}

#[test]
#[ignore = "e2e/test processes"]
fn k19_takeovers_between_nodes_are_in_order_for_every_kind_of_subscriber() {
    let cluster = Cluster::start(3, PRESENCE);
    cluster.until_replicated();
    declare(&cluster.brokers[0], "presence", json!({"filters": [FILTER], "groups": [{"name": "db"}]}));
    let mut subscribers = [
        (Connect::clean(V5, "live"), FILTER),
        (Connect::kept(V3, "kept"), FILTER),
        (Connect::clean(V5, "job"), "$share/db/$SYS/presence/#"),
    ]
    .map(|(connect, filter)| subscriber(cluster.addresses[2], &connect, filter));
    let mut devices = Vec::new();
    for round in 0..3 {
        devices.extend((0..100).map(|turn| device(cluster.addresses[turn / 10 % 3], turn % 10)));
        let expected = &["taken_over", "connected"].repeat(10)[usize::from(round == 0)..];
        for subscriber in &mut subscribers {
            let events = events(subscriber, 10 * expected.len());
            assert!(reasons(&events).values().all(|reasons| reasons == expected), "{:?}", reasons(&events));
        }
    }
    until_count(&cluster.brokers[0], 10, 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn each_end_of_a_connection_has_its_reason_and_a_reload_finds_the_connected_clients() {
    let cluster = Cluster::start(1, "");
    let (broker, address) = (&cluster.brokers[0], cluster.addresses[0]);
    let mut watcher = subscriber(address, &Connect::clean(V5, ""), FILTER);
    let [polite, lost, _thrown_out, _ended] = [0, 1, 2, 3].map(|number| device(address, number));
    let config = broker.path("broker.yaml");
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + "\npresence: { enabled: true }\n").unwrap();
    broker.hang_up();
    until_count(broker, 4, 0);
    polite.disconnect();
    drop(lost);
    ctl(broker, "disconnect device-02 --yes");
    assert_eq!(broker.call("DELETE /api/v1/session?client_id=device-03", "").0, 204);
    let _silent = connected(address, &Connect { keep_alive: 1, ..Connect::clean(V5, "device-04") });
    let events = events(&mut watcher, 10);
    let ends = ["client_disconnect", "connection_lost", "server_disconnect", "session_deleted", "keep_alive_timeout"];
    assert_eq!(Vec::from_iter(reasons(&events).into_values()), ends.map(|end| ["connected", end]));
    assert!(ctl(broker, "presence device-02").contains("server_disconnect: "), "{events:?}");

    assert_eq!(broker.call("DELETE /api/v1/retained/%24SYS%2Fpresence%2Fdevice-04", "").0, 204);
    until_count(broker, 0, 4);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_old_client_that_meets_a_full_queue_stays_online() {
    let cluster = Cluster::start(1, PRESENCE);
    let broker = &cluster.brokers[0];
    declare(
        broker,
        "jobs",
        json!({"filters": ["jobs/#"], "partitions": 1, "messages_max": 1, "groups": [{"name": "g"}]}),
    );
    let mut publisher = device(cluster.addresses[0], 0);
    publisher.publishes(0x02, "jobs/a", &[], "stored");
    let id = publisher.publish(1, "jobs/a", "held");
    assert!(!broker.offer("jobs/a", "refused", false));
    publisher.nothing();
    until_count(broker, 1, 0);
    succeeds(broker, "POST", "jobs/purge", "");
    publisher.answered(PUBACK, id);
}

#[test]
#[ignore = "e2e/test processes"]
fn k19_after_a_restore_those_that_were_online_are_offline_also_in_queues() {
    let old = Cluster::start(1, PRESENCE);
    declare(&old.brokers[0], "presence", json!({"filters": [FILTER], "groups": [{"name": "db"}]}));
    // Without retained messages: a session that leaves before it has them all gets them when it returns.
    let (mut kept, _) = connected(old.addresses[0], &Connect::kept(V5, "kept"));
    assert_eq!(kept.subscribe(FILTER, 1 | NO_RETAINED), 1);
    kept.disconnect();
    let _devices: Vec<_> = (0..20).map(|number| device(old.addresses[0], number)).collect();
    device(old.addresses[0], 20).disconnect();
    until_count(&old.brokers[0], 20, 1);
    let file = old.pki.path().join("backup");
    ctl(&old.brokers[0], &format!("backup {}", file.display()));

    let new = Cluster::start_with_shards(3, 7, &format!("{PRESENCE}\nrestore_from: {}", file.display()));
    until_count(&new.brokers[1], 0, 21);
    let member = subscriber(new.addresses[1], &Connect::clean(V5, "job"), "$share/db/$SYS/presence/#");
    for mut reader in [member, connected(new.addresses[2], &Connect::kept(V5, "kept")).0] {
        let events = events(&mut reader, 42);
        let mut reasons = reasons(&events);
        assert_eq!(reasons.remove("device-20").unwrap(), ["connected", "client_disconnect"]);
        assert!(reasons.values().all(|reasons| reasons == &["connected", "restored"]), "{reasons:?}");
    }
    let _returned = device(new.addresses[0], 3);
    until_count(&new.brokers[1], 1, 20);
}
