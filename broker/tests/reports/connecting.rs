//! Bug reports about clients that could not connect, got no answer, or were disconnected.

use std::net::SocketAddr;

use mqtt_test_support::timing::bound;

use crate::reports::broker::{Broker, free_address};
use crate::reports::client::{Client, connected};
use crate::reports::wire::*;

/// A node with two workers and these additional lines of configuration; also returns its address.
pub(crate) fn start(more: &str) -> (Broker, SocketAddr) {
    start_in(tempfile::tempdir().unwrap(), more)
}

/// The same with a folder that already contains files.
pub(crate) fn start_in(folder: tempfile::TempDir, more: &str) -> (Broker, SocketAddr) {
    let address = free_address();
    let listeners = format!("listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]");
    let config = format!("node: {{ workers: 2 }}\n{listeners}\n{more}");
    (Broker::start(folder, &config), address)
}

/// eclipse-mosquitto/mosquitto#1088, iegomez/mosquitto-go-auth#154: a denied publish leaves its client hanging.
#[test]
#[ignore = "e2e/test processes"]
fn a_denied_publish_is_answered_at_once() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("acl"), "topic readwrite ok/#\n").unwrap();
    // A message in `$SYS` would wake the worker and flush an answer that is stuck.
    let (_broker, address) =
        start_in(folder, "auth: { acl_file: FOLDER/acl, disconnect_on_denial: false }\nsys_interval_seconds: 3600");
    for version in [V3, V5] {
        let mut client = connected(address, &Connect::clean(version, "device"));
        for topic in ["no/x", "$SYS/x", "$SYS"] {
            for (qos, answer) in [(1, PUBACK), (2, PUBREC)] {
                let start = std::time::Instant::now();
                let id = client.publish(qos, topic, "x");
                let reason = client.answered(answer, id);
                assert_eq!(reason, if version == V5 { 0x87 } else { 0 }, "{topic}");
                assert!(start.elapsed() < bound(700, 10_000), "{topic} at QoS {qos}: {:?}", start.elapsed());
            }
        }
    }
}

/// eclipse-mosquitto/mosquitto#2394, hsaturn/TinyMqtt#27, dotnet/MQTTnet#1166: Mosquitto's bridges with default settings
/// cannot connect. They say what they are by the highest bit of the protocol level. emqx/emqx#2288, mosquitto#2697: and they
/// report in `$SYS` whether they are connected, by their will too.
#[test]
#[ignore = "e2e/test processes"]
fn a_bridge_connects_hears_no_echo_and_gets_retained_as_published() {
    let (_broker, address) = start("");
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    watcher.subscribe("$SYS/broker/connection/+/state", 1);
    for (name, level) in [("MQTT", 0x84), ("MQIsdp", 0x83)] {
        let topic = format!("bridged/{level}");
        let mut bridge = Client::dial(address, V3);
        let client_id = format!("bridge-{level}");
        let state = format!("$SYS/broker/connection/{client_id}/state");
        let connect = Connect { keep_alive: 60, ..Connect::clean(V3, &client_id) }.will(&state, "0");
        let body = [&text(name)[..], &[level, connect.flags(), 0, 60], &connect.payload()].concat();
        bridge.send(&packet(0x10, &body));
        assert!(!bridge.accepted());
        bridge.publishes(3, &state, &[], "1");
        watcher.gets("1");
        assert_eq!(bridge.subscribe(&topic, 1), 1);
        bridge.publishes(2, &topic, &[], "its own");
        bridge.nothing();
        let mut other = connected(address, &Connect::clean(V3, "other"));
        other.publishes(3, &topic, &[], "of another");
        assert!(bridge.gets("of another").retain(), "as published");
        // Its own state alone.
        other.publish(1, &state, "forged");
        other.end();
        drop(bridge);
        watcher.gets("0");
    }
    for level in [6, 0x7f, 0x82, 0x85, 0xff] {
        let mut client = Client::dial(address, V3);
        client.send(&packet(0x10, &[&text("MQTT")[..], &[level, 2, 0, 60], &text("a")].concat()));
        client.expect(&[0x20, 2, 0, 1]);
        client.end();
    }
}

/// mqttjs/MQTT.js#1493, knolleary/pubsubclient: a large PUBLISH over a slow line is cut off by keep alive.
#[test]
#[ignore = "e2e/test processes"]
fn a_large_packet_that_comes_slowly_is_no_silence_and_all_its_bytes_are_counted() {
    let (broker, address) = start("");
    for size in [2_000, 60_000] {
        let mut client = connected(address, &Connect { keep_alive: 1, ..Connect::clean(V5, "slow line") });
        let before = counted(&broker, "mqtt_broker_bytes_received_total");
        let packet = publish(V5, 0x32, "large", 1, &[], vec![b'x'; size]);
        let start = std::time::Instant::now();
        // Twice the time for which a client may be silent.
        for piece in packet.chunks(packet.len().div_ceil(12)) {
            client.send(piece);
            std::thread::sleep(std::time::Duration::from_millis(260));
        }
        assert!(start.elapsed().as_millis() > 3000);
        assert_eq!(client.answered(PUBACK, 1), 0x10);
        let all = before + packet.len() as u64;
        broker.until("every byte is counted", || counted(&broker, "mqtt_broker_bytes_received_total") >= all);
        client.disconnect();
    }
}

/// The sum of a counter over its labels.
pub(crate) fn counted(broker: &Broker, name: &str) -> u64 {
    let metrics = broker.ask("GET /metrics");
    let lines = metrics.lines().filter(|line| line.starts_with(name));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>() as u64
}

/// LabOverWire/mqtt-lib#129, eclipse-mosquitto/mosquitto#3503: packets above the client's Maximum Packet Size.
#[test]
#[ignore = "e2e/test processes"]
fn connack_is_no_larger_than_the_client_takes() {
    let (_broker, address) = start("");
    for (id, maximum, fits) in
        [("", 4, false), ("", 10, false), ("", 40, false), ("", 200, true), ("named", 15, false), ("named", 40, true)]
    {
        let mut client = Client::dial(address, V5);
        client.send(&Connect::clean(V5, id).with(&four(PACKET_MAXIMUM, maximum)).bytes());
        match client.receive() {
            None => assert!(maximum < 5, "{maximum}: the refusal fits"),
            Some(connack) => {
                assert!(connack.bytes().len() <= maximum as usize, "{maximum}: {connack:?}");
                assert_eq!(connack.body[1], if fits { 0 } else { 0x95 }, "{maximum}: {connack:?}");
            }
        }
    }
}

/// eclipse-mosquitto/mosquitto#424, mqtt/mqtt.org#23: statistics in $SYS are wrong, since clients publish there.
#[test]
#[ignore = "e2e/test processes"]
fn nobody_writes_to_sys_by_publish_or_will() {
    let (_broker, address) = start("");
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    watcher.subscribe("$SYS", 0);
    watcher.subscribe("$SYS/mine/#", 0);
    for topic in ["$SYS", "$SYS/mine", "$SYS/mine/x"] {
        let mut client = Client::dial(address, V5);
        client.send(&Connect::clean(V5, "forger").will(topic, "forged").bytes());
        client.refused(0x87, 5);
        let mut client = connected(address, &Connect::clean(V5, "forger"));
        let id = client.publish(1, topic, "forged");
        assert_eq!(client.answered(PUBACK, id), 0x87, "{topic}");
        // The same with a topic alias.
        let id = client.publish_with(2, topic, &two(ALIAS, 1), "forged");
        assert_eq!(client.answered(PUBACK, id), 0x87, "{topic}");
        let id = client.publish_with(2, "", &two(ALIAS, 1), "forged");
        assert_eq!(client.answered(PUBACK, id), 0x87, "{topic}");
    }
    let mut client = connected(address, &Connect::clean(V5, "other"));
    client.publishes(2, "$SYSTEM/mine", &[], "is not a report");
    watcher.nothing();
}

/// 3.1.1 and 5.0, [MQTT-4.3.2-3] and [MQTT-4.3.3-3]: an answer of the wrong kind was ignored, and its message never over.
#[test]
#[ignore = "e2e/test processes"]
fn an_acknowledgement_of_the_wrong_kind_ends_the_connection() {
    let (_broker, address) = start("");
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    for version in [V3, V5] {
        for (qos, wrong) in [(1, PUBREC), (1, PUBCOMP), (2, PUBACK), (2, PUBCOMP)] {
            let mut client = connected(address, &Connect::clean(version, "wrong"));
            assert_eq!(client.subscribe("wrong", 2), 2);
            publisher.publishes(qos << 1, "wrong", &[], "x");
            let message = client.message();
            client.send(&answer(wrong, message.id));
            client.ended(0x82);
        }
    }
    let mut client = connected(address, &Connect::clean(V3, "unsubscribes"));
    client.send(&unsubscribe(V3, 1, &["a/#/b"]));
    client.end();
}

/// eclipse-mosquitto/mosquitto#3553, emqx/emqx#3340, moquette-io/moquette#689: another user takes a client id and reads
/// what was queued for it.
#[test]
#[ignore = "e2e/test processes"]
fn a_session_belongs_to_its_user() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["alice", "bob"]);
    std::fs::write(folder.path().join("acl"), "pattern readwrite %u/#\n").unwrap();
    let (broker, address) = start_in(folder, "auth: { acl_file: FOLDER/acl, password_file: FOLDER/users }");
    for version in [V3, V5] {
        let client_id = format!("thermo {version:?}");
        let connect = |user: &str, clean: bool| Connect { clean, ..as_user(Connect::kept(version, &client_id), user) };
        let mut alice = connected(address, &connect("alice", false));
        assert_eq!(alice.subscribe("alice/#", 1), 1);
        alice.disconnect();
        let mut other = connected(address, &as_user(Connect::clean(version, "other"), "alice"));
        other.publishes(2, "alice/secret", &[], "1234");
        for clean in [false, true] {
            let mut bob = Client::dial(address, version);
            bob.send(&connect("bob", clean).bytes());
            bob.refused(0x87, 5);
        }
        let mut alice = Client::dial(address, version);
        alice.send(&connect("alice", false).bytes());
        assert!(alice.accepted(), "her session is there");
        alice.gets("1234");
        // Nor can he disconnect her.
        let mut bob = Client::dial(address, version);
        bob.send(&connect("bob", true).bytes());
        bob.refused(0x87, 5);
        alice.nothing();
        alice.disconnect();
        let mut alice = connected(address, &Connect { properties: Vec::new(), ..connect("alice", true) });
        alice.nothing();
        alice.disconnect();
    }
    assert!(counted(&broker, "mqtt_broker_refused_total{reason=\"client_id\"}") >= 6, "{}", broker.ask("GET /metrics"));
}

/// A password file that has lost a user by mistake must not cost that user its messages.
#[test]
#[ignore = "e2e/test processes"]
fn the_session_of_a_removed_user_waits_for_that_user_or_an_administrator() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::quick_passwords(folder.path(), 2);
    std::fs::write(folder.path().join("acl"), "topic readwrite #\npattern readwrite #\n").unwrap();
    let (broker, address) = start_in(folder, "auth: { password_file: FOLDER/users, acl_file: FOLDER/acl }");
    let (removed, other) = ("device-1", "device-0");
    let attempt = |user, client_id, clean| {
        let mut client = Client::dial(address, V5);
        client.send(&as_user(Connect { clean, ..Connect::kept(V5, client_id) }, user).bytes());
        client
    };
    let keep_users = |count| {
        crate::reports::quick_passwords(&broker.path(""), count);
        assert!(broker.ask("POST /api/v1/reload").contains(" 200 "));
    };
    for client_id in ["kept", "deleted"] {
        let mut client = connected(address, &as_user(Connect::kept(V5, client_id), removed));
        assert_eq!(client.subscribe("secret", 1), 1);
        client.disconnect();
    }
    connected(address, &Connect::clean(V5, "publisher")).publishes(2, "secret", &[], "1234");

    keep_users(1);
    [false, true].into_iter().for_each(|clean| attempt(other, "kept", clean).refused(0x87, 5));
    assert!(broker.ctl(["session", "end", "deleted", "--yes"]).status().unwrap().success());
    assert!(!attempt(other, "deleted", false).accepted());
    keep_users(2);
    let mut owner = attempt(removed, "kept", false);
    assert!(owner.accepted());
    owner.gets("1234");
}

/// With the password from [`crate::reports::passwords`].
pub(crate) fn as_user(connect: Connect, user: &str) -> Connect {
    Connect { user: Some(user.into()), password: Some(b"right".to_vec()), ..connect }
}

/// moquette-io/moquette#689, CVE-2021-34434: what was allowed once is still delivered and published after it was revoked.
#[test]
#[ignore = "e2e/test processes"]
fn what_is_revoked_is_neither_delivered_nor_published() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["alice", "bob"]);
    let rules = "user alice\ntopic readwrite #\nuser bob\ntopic readwrite bob/#\n";
    std::fs::write(folder.path().join("acl"), rules).unwrap();
    let (broker, address) = start_in(folder, "auth: { acl_file: FOLDER/acl, password_file: FOLDER/users }");
    // The user has a subscription in a disconnected session, and a connected one with two wills, one of them delayed.
    let mut away = connected(address, &as_user(Connect::kept(V5, "away"), "bob"));
    assert_eq!(away.subscribe("bob/#", 1), 1);
    away.disconnect();
    let mut waiting = as_user(Connect::kept(V5, "waiting").will("bob/late", "late"), "bob");
    waiting.will.as_mut().unwrap().properties = four(WILL_DELAY, 3);
    drop(connected(address, &waiting));
    let mut here = connected(address, &as_user(Connect::clean(V5, "here").will("bob/will", "will"), "bob"));
    assert_eq!(here.subscribe("bob/live", 1), 1);
    let mut alice = connected(address, &as_user(Connect::clean(V5, "alice"), "alice"));
    assert_eq!(alice.subscribe("bob/#", 1), 1);
    let mut publisher = connected(address, &as_user(Connect::clean(V5, "publisher"), "alice"));
    publisher.publishes(2, "bob/queued", &[], "queued before");
    alice.gets("queued before");

    std::fs::write(broker.path("acl"), "user alice\ntopic readwrite #\nuser bob\ntopic readwrite new/#\n").unwrap();
    assert!(broker.ask("POST /api/v1/reload").contains(" 200 "));
    here.ended(0x87);
    publisher.publishes(2, "bob/queued", &[], "queued after");
    alice.gets("queued after");
    std::thread::sleep(std::time::Duration::from_millis(3200));
    alice.nothing();
    let mut away = Client::dial(address, V5);
    away.send(&as_user(Connect::kept(V5, "away"), "bob").bytes());
    assert!(away.accepted());
    away.nothing();
}

/// CVE-2018-12546: a retained message outlives its publisher's right to publish it.
#[test]
#[ignore = "e2e/test processes"]
fn a_retained_message_is_delivered_while_its_publisher_may_publish_it() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["alice", "bob"]);
    let rules = |of_bob: &str| format!("user alice\ntopic readwrite #\nuser bob\ntopic readwrite {of_bob}/#\n");
    std::fs::write(folder.path().join("acl"), rules("home")).unwrap();
    let (broker, address) = start_in(folder, "auth: { acl_file: FOLDER/acl, password_file: FOLDER/users }");
    let set = |rules: String| {
        std::fs::write(broker.path("acl"), rules).unwrap();
        assert!(broker.ask("POST /api/v1/reload").contains(" 200 "));
    };
    let mut alice = connected(address, &as_user(Connect::clean(V5, "alice"), "alice"));
    let mut bob = connected(address, &as_user(Connect::kept(V5, "bob"), "bob"));
    // By each way into the store: directly, out of an exchange of a stored session, and as a will.
    for qos in 0..3 {
        bob.publishes(qos << 1 | 1, &format!("home/{qos}"), &[], "x");
    }
    let mut will = as_user(Connect::clean(V5, "will").will("home/will", "x"), "bob");
    will.will.as_mut().unwrap().retain = true;
    drop(connected(address, &will));
    alice.publishes(3, "home/alice", &[], "x");
    let mut readers = 0..;
    // A worker follows new rules a moment after the reload.
    let mut reads = |kept: bool, topics: &[&str]| {
        broker.until(&format!("{topics:?} are read"), || {
            let client_id = format!("reader-{}", readers.next().unwrap());
            let connect = if kept { Connect::kept(V5, &client_id) } else { Connect::clean(V5, &client_id) };
            let mut reader = connected(address, &as_user(connect, "alice"));
            assert_eq!(reader.subscribe("home/#", 1), 1);
            let mut read: Vec<String> = reader.all().iter().map(|got| got.message(V5).topic).collect();
            read.sort();
            read == topics
        });
    };
    let all = ["home/0", "home/1", "home/2", "home/alice", "home/will"];
    broker.until("all are retained", || {
        let retained = broker.ask("GET /api/v1/retained");
        all.iter().all(|topic| retained.contains(topic))
    });
    reads(false, &all);
    set(rules("elsewhere"));
    reads(false, &["home/alice"]);
    reads(true, &["home/alice"]);
    // Nothing is deleted by it.
    set(rules("home"));
    reads(true, &all);
}

/// eclipse-mosquitto/mosquitto#1566 and users of containers: the descriptors of clients and their first bytes. A socket on
/// which something else is spoken is closed at once, and the log says what it was.
#[test]
#[ignore = "e2e/test processes"]
fn what_is_no_connect_is_closed_at_once_and_named_in_the_log() {
    let (broker, address) = start("limits: { connect_ms: 60000 }");
    let tls = [&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3][..], &[7; 100]].concat();
    for (bytes, words) in
        [(&tls[..], "TLS where MQTT"), (b"GET / HTTP/1.1\r\n", "HTTP where MQTT"), (PINGREQ, "no CONNECT")]
    {
        let mut client = Client::dial(address, V5);
        client.send(bytes);
        assert!(client.time_to_end() < bound(5_000, 25_000), "closed at once");
        broker.until(words, || std::fs::read_to_string(broker.path("log")).unwrap().contains(words));
    }
}

/// SlowITe (CVE-2020-13849): a connection that goes on with what comes before CONNACK is never over.
#[test]
#[ignore = "e2e/test processes"]
fn one_deadline_counts_from_accept_to_connack() {
    let folder = tempfile::tempdir().unwrap();
    crate::reports::passwords(folder.path(), &["alice"]);
    let more =
        "auth: { password_file: FOLDER/users, no_match: allow }\nlimits: { connect_ms: 5000, connect_bytes_max: 2000 }";
    let (_broker, address) = start_in(folder, more);
    // Byte by byte: no byte extends the deadline.
    let mut client = Client::dial(address, V5);
    let start = std::time::Instant::now();
    let bytes = Connect::clean(V5, &"slow".repeat(100)).bytes();
    for byte in bytes.iter().take(300) {
        if !client.try_send(&[*byte]) {
            break;
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    client.time_to_end();
    assert!(start.elapsed() < bound(8_000, 25_000), "{:?}", start.elapsed());
    // A second CONNECT during authentication.
    let scram = Connect::clean(V5, "scram").with(&string(AUTH_METHOD, "SCRAM-SHA-256"));
    let mut client = Client::dial(address, V5);
    client.send(&scram.bytes());
    assert_eq!(client.next().first, 0xf0);
    client.send(&scram.bytes());
    client.refused(0x82, 0);
    // The broker does not wait for the rest of a CONNECT that is too large.
    let mut client = Client::dial(address, V5);
    client.send(&[&[0x10][..], &variable(2500), &text("MQTT"), &[5, 2, 0, 0, 0]].concat());
    let start = std::time::Instant::now();
    client.refused(0x95, 0);
    assert!(start.elapsed() < bound(1_000, 4_500));
}
