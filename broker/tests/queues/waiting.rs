//! K14: a publisher whose message has no room waits for its acknowledgement, and nothing that was acknowledged is lost.

use std::ops::Range;
use std::time::Duration;

use mqtt_admin_api::cluster::list_shards;
use mqtt_model::identity::ShardId;
use mqtt_test_support::client::Message;
use mqtt_test_support::cluster::Cluster;
use serde_json::json;

use super::full_store::SMALL_STORE;
use super::quotas::{flood, numbers, retain};
use super::scene::{declare, gets_only, member, succeeds, take};
use super::*;

/// More messages than a small store holds.
const TOO_MANY: usize = 1_500;
/// A client that gets nothing for so long is taken to wait.
const WAIT: Duration = Duration::from_secs(2);
/// The session that fills the store of [`Full`]. It subscribes to `full/#`.
const ABSENT: &str = "absent";
const SHARDS: u16 = 4;

/// A cluster in which messages for `full/#` have no room.
pub(crate) struct Full {
    pub cluster: Cluster,
    /// The numbers of the messages that [`ABSENT`] has.
    stored: Vec<usize>,
}

impl Full {
    pub(crate) fn start(nodes: usize, shards: u16, more: &str) -> Full {
        Full::of(start(nodes, shards, more))
    }

    fn of(cluster: Cluster) -> Full {
        leave(cluster.addresses[0], ABSENT, "full/#");
        Full::filled(cluster)
    }

    /// The same for a cluster in which [`ABSENT`] has subscribed.
    fn filled(cluster: Cluster) -> Full {
        let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
        leave(address, "ballast", "ballast");
        // A flood and large messages come near the limit sooner.
        let mut stored = flood(address, "full/old", 0..TOO_MANY / 3);
        let had_room = |number: &usize| broker.offer("full/old", &payload(0, *number).repeat(8), false);
        stored.extend((0..TOO_MANY / 8).take_while(had_room));
        stored.extend(fill(broker, &["full/old".to_owned()]));
        // What a smaller holder adds now lowers the limit of the largest, which then has no room for a small message either.
        assert_eq!(flood(address, "ballast", 0..WINDOW).len(), WINDOW);
        broker.until("a small message has no room", || {
            let had_room = broker.offer("full/old", "0", false);
            if had_room {
                // The limit can rise again, and small messages alone would take too long to reach it.
                stored.push(0);
                stored.extend(fill(broker, &["full/old".to_owned()]));
                broker.offer("ballast", &payload(0, 0), false);
            }
            !had_room
        });
        Full { cluster, stored }
    }

    /// The absent session returns, and reads what has filled the store.
    pub(crate) fn drain(&self) -> Client {
        let (mut absent, _) = connected(self.cluster.addresses[0], &Connect::kept(V5, ABSENT));
        assert_eq!(numbers(&mut absent, self.stored.len()), self.stored);
        absent
    }

    fn delete_absent(&self) {
        assert_eq!(self.cluster.brokers[0].call(&format!("DELETE /api/v1/sessions/{ABSENT}"), "").0, 204);
    }
}

fn start(nodes: usize, shards: u16, more: &str) -> Cluster {
    let cluster = Cluster::start_with_shards(nodes, shards, &format!("{SMALL_STORE}\n{more}"));
    if nodes > 1 {
        cluster.until_replicated();
    }
    cluster
}

pub(super) fn leave(address: SocketAddr, client_id: &str, filter: &str) {
    subscribed(address, &Connect::kept(V5, client_id), filter, 1).disconnect();
}

pub(crate) fn subscribed(address: SocketAddr, connect: &Connect, filter: &str, qos: u8) -> Client {
    let (mut client, _) = connected(address, connect);
    assert_eq!(client.subscribe(filter, qos), qos);
    client
}

/// Publishes to these topics in turn until a whole round has no room, and returns the acknowledged numbers.
pub(super) fn fill(broker: &Broker, topics: &[String]) -> Vec<usize> {
    let (mut stored, round) = (Vec::new(), topics.len().max(WINDOW));
    for first in (0..2 * TOO_MANY).step_by(round) {
        let before = stored.len();
        let had_room = |number: &usize| broker.offer(&topics[number % topics.len()], &payload(0, *number), false);
        stored.extend((first..first + round).filter(had_room));
        if stored.len() == before {
            return stored;
        }
    }
    panic!("{} messages were acknowledged, and there is still room", stored.len());
}

/// The messages that all sessions have lost.
pub(super) fn dropped(broker: &Broker) -> u64 {
    let sessions = broker.call("GET /api/v1/sessions", "").1;
    sessions["sessions"].as_array().unwrap().iter().map(|session| session["dropped_messages"].as_u64().unwrap()).sum()
}

fn with_will(connect: Connect) -> Connect {
    let client_id = connect.client_id.clone();
    connect.will("wills", &client_id)
}

fn receipt(qos: u8) -> u8 {
    if qos == 1 { PUBACK } else { PUBREC }
}

/// A client publishes more than there is room for, and has to wait. Then the consumer comes, and must get all of it once and in order.
fn outlasts(broker: &Broker, address: SocketAddr, topic: &str, consumer: impl FnOnce() -> Client + Send) {
    let (mut publisher, _) = connected(address, &Connect::clean(V5, "publisher"));
    let mut consumer = Some(consumer);
    std::thread::scope(|scope| {
        for some in Vec::from_iter(0..TOO_MANY).chunks(WINDOW) {
            for id in Vec::from_iter(some.iter().map(|number| publisher.publish(1, topic, &payload(0, *number)))) {
                if let Some(consumer) = consumer.take_if(|_| publisher.is_silent_for(WAIT)) {
                    scope.spawn(|| {
                        let mut consumer = consumer();
                        (0..TOO_MANY).for_each(|number| assert_eq!(numbers(&mut consumer, 1), [number], "{topic}"));
                        consumer.nothing();
                    });
                }
                assert_eq!(publisher.answered(PUBACK, id), 0, "{topic}");
            }
        }
    });
    assert!(consumer.is_none(), "the publisher of {topic} has never waited");
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    assert!(!log.contains("cannot write") && !log.contains("replica stopped"), "{log}");
}

fn a_session_outlasts(broker: &Broker, address: SocketAddr) {
    leave(address, ABSENT, "orders");
    outlasts(broker, address, "orders", || connected(address, &Connect::kept(V5, ABSENT)).0);
    assert_eq!(dropped(broker), 0);
}

fn a_message_queue_outlasts(broker: &Broker, address: SocketAddr, overflow: &str) {
    let queue = json!({ "filters": ["jobs/#"], "partitions": 1, "overflow": overflow, "groups": [{ "name": "g" }] });
    declare(broker, "jobs", queue);
    outlasts(broker, address, "jobs/a", || member(address, &Connect::clean(V5, "worker"), "g"));
}

/// The configuration of a single broker with one shard.
fn single(address: SocketAddr, more: &str) -> String {
    format!("replication: {{ shards: 1 }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n{more}")
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_a_session_loses_nothing_by_default_or_with_any_overflow() {
    for setting in ["", "queues: { overflow: drop_newest }", "queues: { overflow: refuse }"] {
        let cluster = start(1, SHARDS, setting);
        a_session_outlasts(&cluster.brokers[0], cluster.addresses[0]);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_a_message_queue_loses_nothing_with_any_overflow() {
    for overflow in ["drop_oldest", "drop_newest", "refuse"] {
        let cluster = start(1, SHARDS, "");
        a_message_queue_outlasts(&cluster.brokers[0], cluster.addresses[0], overflow);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_the_limit_of_a_shard_is_a_full_store_in_memory_and_on_a_disk() {
    for place in ["", "data_dir: FOLDER/data"] {
        let (address, limit) = (free_address(), "queues: { per_shard: { queue_bytes_max: 16777216 } }");
        let broker = Broker::start(tempfile::tempdir().unwrap(), &single(address, &format!("{limit}\n{place}")));
        a_session_outlasts(&broker, address);
        a_message_queue_outlasts(&broker, address, "drop_oldest");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_a_cluster_that_is_not_finalized_drops_nothing_either() {
    let address = free_address();
    let config = single(address, &format!("data_dir: FOLDER/data\n{SMALL_STORE}"));
    let broker = Broker::start_at_version(tempfile::tempdir().unwrap(), &config, 9);
    a_session_outlasts(&broker, address);
    a_message_queue_outlasts(&broker, address, "drop_oldest");
}

/// A client with a will that has published numbered messages to a topic of its own below `full/`.
struct Device {
    client: Client,
    topic: String,
    qos: u8,
    ids: Vec<u16>,
    /// So many of its messages must reach the receivers that have room at once. A persistent session hands those of QoS 2 to its
    /// shard in order, so the later ones may wait as a whole.
    at_once: usize,
}

impl Device {
    const NUMBERS: Range<usize> = 0..3;

    fn publish(address: SocketAddr, connect: Connect, qos: u8) -> Device {
        let topic = format!("full/{}", connect.client_id);
        let at_once = if qos == 2 && !connect.clean { 1 } else { Device::NUMBERS.len() };
        let (mut client, _) = connected(address, &with_will(connect));
        let ids = Vec::from_iter(Device::NUMBERS.map(|number| client.publish(qos, &topic, &number.to_string())));
        Device { client, topic, qos, ids, at_once }
    }

    /// One for each protocol version, QoS and kind of session, at these nodes in turn.
    fn of_each_kind(addresses: &[SocketAddr]) -> Vec<Device> {
        let connects = [Connect::clean, Connect::kept];
        let kinds = [V3, V5].into_iter().flat_map(|version| connects.map(|connect| (version, connect)));
        let kinds = kinds.flat_map(|kind| [(kind, 1), (kind, 2)]).zip(addresses.iter().cycle()).enumerate();
        Vec::from_iter(kinds.map(|(number, (((version, connect), qos), address))| {
            Device::publish(*address, connect(version, &format!("{number}-{version:?}-qos-{qos}")), qos)
        }))
    }

    fn continues(&mut self) {
        for id in &self.ids {
            assert!(self.client.answered(receipt(self.qos), *id) < 0x80, "{}", self.topic);
        }
        for id in self.ids.iter().filter(|_| self.qos == 2) {
            self.client.send(&answer(PUBREL, *id));
            assert_eq!(self.client.answered(PUBCOMP, *id), 0, "{}", self.topic);
        }
    }

    fn numbers_in(&self, messages: &[Message]) -> Vec<usize> {
        let own = messages.iter().filter(|message| message.topic == self.topic);
        Vec::from_iter(own.map(|message| String::from_utf8_lossy(&message.payload).parse().unwrap()))
    }
}

/// What a subscriber that has room gets while the devices wait. Meanwhile, the nodes look for room several times.
fn take_early(subscriber: &mut Client, devices: &[Device]) -> Vec<Message> {
    let mut messages = Vec::new();
    while devices.iter().any(|device| device.numbers_in(&messages).len() < device.at_once)
        || !subscriber.is_silent_for(WAIT)
    {
        messages.extend(take(subscriber, 1));
    }
    messages
}

/// With the messages that it has already, the subscriber must get those of all devices, once and in order.
#[track_caller]
fn gets_all(subscriber: &mut Client, mut messages: Vec<Message>, devices: &[Device]) {
    messages.extend(take(subscriber, (devices.len() * Device::NUMBERS.len()).saturating_sub(messages.len())));
    for device in devices {
        assert_eq!(device.numbers_in(&messages), Vec::from_iter(Device::NUMBERS), "{}", device.topic);
    }
    subscriber.nothing();
}

/// A persistent subscriber of `full/#` in the shard of [`ABSENT`] or in another one; `None` if there is no other.
fn neighbour(address: SocketAddr, shards: u16, shares_shard: bool) -> Option<Client> {
    let is_placed =
        |id: &String| (ShardId::of_client(id, shards) == ShardId::of_client(ABSENT, shards)) == shares_shard;
    let client_id = (0..100).map(|number| format!("neighbour-{number}")).find(is_placed)?;
    Some(subscribed(address, &Connect::kept(V5, &client_id), "full/#", 1))
}

fn all_kinds_of_publishers_wait_and_continue(nodes: usize, shards: u16) {
    let full = Full::start(nodes, shards, "");
    let (addresses, last) = (&full.cluster.addresses, full.cluster.addresses[nodes - 1]);
    let mut wills = subscribed(last, &Connect::clean(V5, "wills"), "wills", 1);
    let mut live = subscribed(last, &Connect::clean(V5, "live"), "full/#", 1);
    let (mut beside, mut apart) = (neighbour(last, shards, true).unwrap(), neighbour(last, shards, false));
    let mut devices = Device::of_each_kind(addresses);
    let early = Vec::from_iter([&mut live].into_iter().chain(&mut apart).map(|one| take_early(one, &devices)));
    beside.nothing();

    let (mut office, _) = connected(last, &Connect::clean(V5, "office"));
    for Device { client, topic, .. } in &mut devices {
        client.nothing();
        // The PUBREL shows that its PUBREC was read.
        let commands = format!("commands/{topic}");
        assert_eq!(client.subscribe(&commands, 2), 2);
        office.publishes(4, &commands, &[], "command");
        client.gets("command");
        client.publish(0, topic, "alarm");
        for subscriber in [&mut live, &mut beside].into_iter().chain(&mut apart) {
            subscriber.gets("alarm");
        }
    }

    let mut absent = full.drain();
    devices.iter_mut().for_each(Device::continues);
    gets_all(&mut absent, Vec::new(), &devices);
    gets_all(&mut beside, Vec::new(), &devices);
    for (subscriber, early) in [&mut live].into_iter().chain(&mut apart).zip(early) {
        gets_all(subscriber, early, &devices);
    }
    wills.nothing();
    assert_eq!(dropped(&full.cluster.brokers[0]), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_all_kinds_of_publishers_wait_and_continue_in_one_shard() {
    all_kinds_of_publishers_wait_and_continue(1, 1);
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_all_kinds_of_publishers_wait_and_continue_on_three_nodes() {
    all_kinds_of_publishers_wait_and_continue(3, SHARDS);
}

/// The session that never returns has the same messages, so reading them frees nothing.
#[test]
#[ignore = "e2e/test processes"]
fn k14_a_consumer_that_publishes_reads_its_backlog_while_its_own_messages_wait() {
    let cluster = start(1, 1, "");
    let (address, apps) = (cluster.addresses[0], [(V3, "older"), (V5, "newer")]);
    apps.iter().for_each(|(_, client_id)| leave(address, client_id, "full/old"));
    let full = Full::of(cluster);
    let apps = apps.map(|(version, client_id)| {
        let (mut app, _) = connected(address, &Connect::kept(version, client_id));
        let mut ids = vec![app.publish_with(2 | 1, "full/status", &[], "online")];
        for (place, number) in full.stored.iter().enumerate() {
            assert_eq!(numbers(&mut app, 1), [*number], "{client_id}");
            ids.extend((place % 4 == 0).then(|| app.publish(1, "full/replies", "done")));
        }
        app.nothing();
        (app, ids)
    });
    full.delete_absent();
    for (mut app, ids) in apps {
        ids.into_iter().for_each(|id| assert!(app.answered(PUBACK, id) < 0x80));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_a_client_is_read_up_to_its_window_and_its_messages_end_with_its_connection() {
    const RECEIVE_MAXIMUM: usize = WINDOW;
    let full = Full::start(1, SHARDS, &format!("limits: {{ receive_maximum: {RECEIVE_MAXIMUM} }}"));
    let address = full.cluster.addresses[0];
    let mut wills = subscribed(address, &Connect::clean(V5, "wills"), "wills", 1);
    let mut live = subscribed(address, &Connect::clean(V5, "live"), "full/#", 1);
    let mut publish = |connect: Connect, count: usize| {
        let (mut client, _) = connected(address, &with_will(connect));
        let ids = Vec::from_iter((0..count).map(|number| client.publish(1, "full/new", &number.to_string())));
        let read = count.min(RECEIVE_MAXIMUM);
        assert_eq!(numbers(&mut live, read), Vec::from_iter(0..read));
        (client, ids)
    };
    let (mut at_window, _) = publish(Connect::clean(V3, "read"), RECEIVE_MAXIMUM);
    at_window.nothing();
    let (beyond, _) = publish(Connect::clean(V3, "not read"), 2 * RECEIVE_MAXIMUM);
    let (mut patient, ids) = publish(Connect::clean(V3, "patient"), 2 * RECEIVE_MAXIMUM);
    let _silent = publish(Connect { keep_alive: 1, ..Connect::clean(V5, "silent") }, 1);
    assert!(live.is_silent_for(WAIT), "a client was read beyond its window");
    wills.gets("silent");
    for (client, client_id) in [(at_window, "read"), (beyond, "not read")] {
        drop(client);
        wills.gets(client_id);
    }

    let mut absent = full.drain();
    ids.iter().for_each(|id| assert_eq!(patient.answered(PUBACK, *id), 0));
    assert_eq!(numbers(&mut absent, ids.len()), Vec::from_iter(0..ids.len()));
    absent.nothing();
    wills.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_held_messages_are_bounded_for_a_connection_and_for_a_node() {
    const LARGE_BYTES: usize = 256 << 10;
    const WINDOW_MESSAGES: usize = (8 << 20) / LARGE_BYTES;
    const BUDGET_BYTES: usize = 40 << 20;
    const BUDGET_MESSAGES: usize = BUDGET_BYTES / LARGE_BYTES;
    let full = Full::start(1, SHARDS, &format!("limits: {{ memory_bytes: {} }}", 8 * BUDGET_BYTES));
    let (address, broker, large) = (full.cluster.addresses[0], &full.cluster.brokers[0], "x".repeat(LARGE_BYTES));
    let mut wills = subscribed(address, &Connect::clean(V5, "wills"), "wills", 1);
    let mut live = subscribed(address, &Connect::clean(V5, "live"), "full/#", 1);
    let mut client_ids = (0..).map(|number| format!("device-{number}"));
    // A new client publishes up to so many messages, and counts those that the broker has read.
    let mut publish = |count: usize| {
        let (mut client, _) = connected(address, &with_will(Connect::clean(V5, &client_ids.next().unwrap())));
        let is_read = |_: &usize| {
            client.publish(1, "full/large", &large);
            !live.is_silent_for(WAIT) && take(&mut live, 1).len() == 1
        };
        let read = (0..count).take_while(is_read).count();
        (client, read)
    };
    let (mut first, mut held) = publish(2 * WINDOW_MESSAGES);
    assert!((WINDOW_MESSAGES - 2..=WINDOW_MESSAGES + 1).contains(&held), "{held} messages of one connection");
    let (in_window, mut others) = (held, Vec::new());
    while held < 2 * BUDGET_MESSAGES {
        let (client, read) = publish(WINDOW_MESSAGES / 2);
        others.push(client);
        held += read;
        if read < WINDOW_MESSAGES / 2 {
            break;
        }
    }
    assert!((BUDGET_MESSAGES / 4 * 3..BUDGET_MESSAGES / 4 * 5).contains(&held), "{held} messages of the node");

    // Each further client adds one message, until one is sent away.
    let mut refused = loop {
        assert!(held < BUDGET_MESSAGES / 4 * 9, "{held} messages of the node");
        held += 1;
        let (mut client, _) = publish(1);
        if !client.is_silent_for(Duration::from_millis(20)) {
            break client;
        }
        others.push(client);
    };
    refused.ended(0x89);
    assert!(held > BUDGET_MESSAGES / 2 * 3, "{held} messages of the node");
    assert_eq!(flood(address, "ballast", 0..8).len(), 8, "a publisher whose messages have room");
    wills.nothing();

    // Those that leave give their part of the budget back.
    let left = others.len();
    drop(others);
    assert!(!take(&mut wills, left / 2).is_empty());
    broker.until("the budget is free", || publish(WINDOW_MESSAGES / 2).1 == WINDOW_MESSAGES / 2);
    full.delete_absent();
    // The last message of the first client is read only now, and waits for `live`.
    take(&mut live, 1);
    (1..=in_window as u16 + 1).for_each(|id| assert_eq!(first.answered(PUBACK, id), 0));
}

#[test]
#[ignore = "e2e/test processes"]
fn k14_a_queue_that_refuses_at_its_limit_is_not_outvoted_by_a_neighbour() {
    let classes = "queues: { classes: [{ name: kept, client_id: ledger, messages_max: 2, overflow: refuse }] }";
    let cluster = Cluster::start_with_shards(1, 1, classes);
    let address = cluster.addresses[0];
    ["ledger", "neighbour"].into_iter().for_each(|client_id| leave(address, client_id, "full/#"));
    let mut wills = subscribed(address, &Connect::clean(V5, "wills"), "wills", 1);
    assert_eq!(flood(address, "full/new", 0..2), [0, 1]);
    let mut older = [1, 2].map(|qos| Device::publish(address, Connect::kept(V3, &format!("older-{qos}")), qos));
    let (mut newer, _) = connected(address, &Connect::kept(V5, "newer"));
    for qos in [1, 2] {
        let id = newer.publish(qos, "full/new", "refused");
        assert_eq!(newer.answered(receipt(qos), id), 0x97, "QoS {qos}");
    }
    assert!(older[0].client.is_silent_for(WAIT));
    older[1].client.nothing();

    for client_id in ["ledger", "neighbour"] {
        let (mut reader, _) = connected(address, &Connect::kept(V5, client_id));
        assert_eq!(numbers(&mut reader, 2), [0, 1]);
        gets_all(&mut reader, Vec::new(), &older);
    }
    older.iter_mut().for_each(Device::continues);
    wills.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn k7_k19_wills_presence_and_deleting_work_on_a_full_store() {
    let cluster = start(1, SHARDS, "presence: { client_ids: [pump] }");
    let (address, broker) = (cluster.addresses[0], &cluster.brokers[0]);
    assert!(retain(address, "full/state", "open") < 0x80);
    declare(broker, "jobs", json!({ "filters": ["jobs/#"], "groups": [{ "name": "g" }] }));
    leave(address, "scrapped", "jobs/#");
    assert_eq!(flood(address, "jobs/a", 0..1), [0]);
    // Without the retained message.
    let (mut absent, _) = connected(address, &Connect::kept(V5, ABSENT));
    assert_eq!(["full/#", "$SYS/presence/#"].map(|filter| absent.subscribe(filter, 1 | 0x20)), [1, 1]);
    absent.disconnect();
    let full = Full::filled(cluster);
    let broker = &full.cluster.brokers[0];

    let mut connect = Connect::clean(V3, "pump").will("full/gone", "gone");
    connect.will.as_mut().unwrap().qos = 1;
    let (mut pump, _) = connected(address, &connect);
    pump.publishes(2 | 1, "full/state", &[], "");
    assert_eq!(broker.call("GET /api/v1/retained/full%2Fstate", "").0, 404);
    let mut live = subscribed(address, &Connect::clean(V5, "live"), "full/gone", 1);
    drop(pump);
    gets_only(&mut live, &["gone"]);
    super::presence::until_count(broker, 0, 1);
    assert_eq!(broker.call("DELETE /api/v1/sessions/scrapped", "").0, 204);
    succeeds(broker, "DELETE", "jobs?discard=true", "");
    assert!(!broker.offer("full/old", &payload(0, 0), false), "the store was full all the time");

    let mut topics = Vec::from_iter(take(&mut full.drain(), 4).into_iter().map(|message| message.topic));
    topics.sort();
    assert_eq!(topics, ["$SYS/presence/pump", "$SYS/presence/pump", "full/gone", "full/state"]);
}

/// The killed node leads the shard of the full session, and holds the messages of half of the devices.
#[test]
#[ignore = "e2e/test processes"]
fn k14_publishers_go_on_waiting_when_a_node_is_killed() {
    let mut full = Full::start(3, SHARDS, "");
    let shards = full.cluster.brokers[0].answer(list_shards()).unwrap().shards;
    let leader = shards[usize::from(ShardId::of_client(ABSENT, SHARDS).0)].leader.clone().unwrap();
    let killed: usize = leader.strip_prefix("node-").unwrap().parse().unwrap();
    let (doomed, spared) = (full.cluster.addresses[killed], full.cluster.addresses[(killed + 1) % 3]);
    let mut live = subscribed(spared, &Connect::clean(V5, "live"), "full/#", 1);
    let publish = |address, name: &str| {
        [(V3, 1), (V5, 2)]
            .map(|(version, qos)| Device::publish(address, Connect::kept(version, &format!("{name}-{qos}")), qos))
    };
    let mut devices = Vec::from_iter(publish(spared, "stays").into_iter().chain(publish(doomed, "moves")));
    take_early(&mut live, &devices);
    drop(live);

    full.cluster.restart(killed);
    full.cluster.until_replicated();
    // The same packet ids make these the same messages.
    devices.splice(2.., publish(spared, "moves"));
    assert!(devices[0].client.is_silent_for(WAIT));
    devices.iter_mut().for_each(|device| device.client.nothing());
    let mut absent = full.drain();
    devices.iter_mut().for_each(Device::continues);
    gets_all(&mut absent, Vec::new(), &devices);
}
