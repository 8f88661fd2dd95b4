//! Some of everything that clients can leave with a broker. None of it expires, since releases have left it in this repository.

use std::net::SocketAddr;

use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::*;

pub(crate) const QOS_1: u8 = 2;
pub(crate) const QOS_2: u8 = 4;
pub(crate) const RETAIN: u8 = 1;
const DUP: u8 = 8;
/// Of the message whose PUBREL is missing.
const PACKET_ID: u16 = 77;

pub(crate) fn session(version: Version, client_id: &str) -> Connect {
    Connect { clean: false, ..Connect::clean(version, client_id) }.with(&four(SESSION_EXPIRY, u32::MAX))
}

#[track_caller]
pub(crate) fn connect(address: SocketAddr, connect: &Connect, is_present: bool) -> Client {
    let mut client = Client::dial(address, connect.version);
    client.send(&connect.bytes());
    assert_eq!(client.accepted(), is_present, "whether the session of {} is present", connect.client_id);
    client
}

pub(crate) fn properties() -> Vec<u8> {
    [string(CONTENT_TYPE, "text/plain"), user("name", "value")].concat()
}

/// Leaves sessions, queues at QoS 1 and 2, open exchanges, a shared subscription, a retained message and a delayed will.
pub(crate) fn store(broker: &Broker, address: SocketAddr) {
    let subscriptions = [
        (V5, "at-least-once", "kept/queue/#", 1),
        (V3, "exactly-once", "kept/queue/+", 2),
        (V5, "member", "$share/group/kept/shared", 1),
        (V5, "watcher", "kept/will", 1),
    ];
    for (version, client_id, filter, qos) in subscriptions {
        let mut client = connect(address, &session(version, client_id), false);
        assert_eq!(client.subscribe_with(&byte(SUBSCRIPTION_ID, 5), filter, qos), qos);
        client.disconnect();
    }
    let mut receiver = connect(address, &session(V5, "receiver"), false);
    receiver.subscribe("kept/open", 2);

    let mut sender = connect(address, &session(V5, "sender"), false);
    sender.publishes(QOS_1, "kept/queue/a", &properties(), "first");
    sender.publishes(QOS_2, "kept/queue/a", &[], "second");
    sender.publishes(QOS_1, "kept/shared", &[], "shared");
    sender.publishes(QOS_1 | RETAIN, "kept/retained", &properties(), "retained");
    sender.publishes(QOS_2, "kept/open", &[], "received");
    let received = receiver.message();
    receiver.send(&answer(PUBREC, received.id));
    receiver.answered(PUBREL, received.id);
    sender.publishes(QOS_2, "kept/open", &[], "unacknowledged");
    receiver.message();
    receiver.disconnect();
    sender.send(&publish(V5, 0x30 | QOS_2, "kept/queue/a", PACKET_ID, &[], "third"));
    assert_eq!(sender.answered(PUBREC, PACKET_ID), 0);
    sender.disconnect();

    let properties = four(WILL_DELAY, u32::MAX - 1);
    let will = Will { topic: "kept/will".into(), payload: "will".into(), qos: 1, retain: false, properties };
    drop(connect(address, &Connect { will: Some(will), ..session(V5, "author") }, false));
    broker.until("the connection with the will has ended", || !broker.ask("GET /api/v1/clients").contains("author\""));
}

/// Takes all of that: each message once, and in order.
pub(crate) fn check(address: SocketAddr) {
    let mut sender = connect(address, &session(V5, "sender"), true);
    sender.send(&publish(V5, 0x30 | QOS_2 | DUP, "kept/queue/a", PACKET_ID, &[], "third"));
    assert_eq!(sender.answered(PUBREC, PACKET_ID), 0);
    sender.send(&answer(PUBREL, PACKET_ID));
    assert_eq!(sender.answered(PUBCOMP, PACKET_ID), 0, "the exchange was open");
    check_messages(address, &mut sender);

    sender.publishes(QOS_1, "kept/will", &[], "before the will");
    let mut watcher = connect(address, &session(V5, "watcher"), true);
    watcher.gets("before the will");
    // The end of its session makes a delayed will due.
    let _author = connect(address, &Connect::clean(V5, "author"), false);
    watcher.gets("will");
}

/// Takes what a backup from before cluster version 9 has of it: all but the will and the open exchange of `sender`.
pub(crate) fn check_messages(address: SocketAddr, sender: &mut Client) {
    sender.publishes(QOS_2, "kept/queue/a", &[], "new");
    sender.publishes(QOS_1, "kept/shared", &[], "new");

    let mut client = connect(address, &session(V5, "at-least-once"), true);
    let first = client.gets("first");
    assert_eq!(
        (first.property(CONTENT_TYPE), first.property(SUBSCRIPTION_ID)),
        (Some(text("text/plain")), Some(vec![5]))
    );
    assert_eq!(["second", "third", "new"].map(|payload| client.gets(payload).qos()), [1, 1, 1]);
    let mut client = connect(address, &session(V3, "exactly-once"), true);
    assert_eq!(["first", "second", "third", "new"].map(|payload| client.gets(payload).qos()), [1, 2, 2, 2]);
    let mut member = connect(address, &session(V5, "member"), true);
    // A shared subscription promises no order.
    let mut shared = [member.message().payload, member.message().payload];
    shared.sort();
    assert_eq!(shared, [&b"new"[..], b"shared"]);

    let mut receiver = connect(address, &session(V5, "receiver"), true);
    assert_eq!(receiver.next().first, PUBREL);
    assert!(receiver.gets("unacknowledged").dup());

    let mut client = connect(address, &Connect::clean(V5, "reader"), false);
    client.subscribe("kept/retained", 1);
    let retained = client.gets("retained");
    assert_eq!((retained.retain(), retained.property(USER)), (true, Some([text("name"), text("value")].concat())));
}

/// Leaves a session with a message. The result is a connected client whose retained will is for that session.
pub(crate) fn connect_with_a_will(address: SocketAddr) -> Client {
    let mut mourner = connect(address, &session(V5, "mourner"), false);
    // Without retained messages: it leaves at once, and its session might get the one below as retained, too.
    assert_eq!(mourner.subscribe("kept/state", 0x21), 1);
    mourner.disconnect();
    let properties = [four(MESSAGE_EXPIRY, 3600), properties()].concat();
    let will = Will { topic: "kept/state".into(), payload: "offline".into(), qos: 1, retain: true, properties };
    let mut device = connect(address, &Connect { will: Some(will), ..Connect::clean(V5, "device") }, false);
    device.publishes(QOS_1 | RETAIN, "kept/state", &[], "online");
    device
}

/// That connection has ended with its broker, so its will follows its message, once.
pub(crate) fn check_will_of_connected(address: SocketAddr) {
    let mut mourner = connect(address, &session(V5, "mourner"), true);
    mourner.gets("online");
    let will = mourner.gets("offline");
    assert_eq!(will.property(CONTENT_TYPE), Some(text("text/plain")));
    let expiry = u32::from_be_bytes(will.property(MESSAGE_EXPIRY).unwrap().try_into().unwrap());
    assert!((3000..=3600).contains(&expiry), "{expiry}");
    // The CONNECT of its author is answered when the will has arrived everywhere (K7).
    let mut device = connect(address, &Connect::clean(V5, "device"), false);
    device.subscribe("kept/state", 1);
    assert!(device.gets("offline").retain());
    mourner.nothing();
}
