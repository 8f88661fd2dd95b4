//! Control characters and non-characters, at which libmosquitto closes its connection.

use std::net::SocketAddr;

use crate::access::broker::{Broker, free_address};
use crate::access::client::{connected, dial};
use crate::access::mosquitto::{end, mosquitto};
use crate::access::wire::*;

fn start(folder: tempfile::TempDir, more: &str) -> (Broker, SocketAddr) {
    let address = free_address();
    (Broker::start(folder, &format!("{more}\nlisteners: [{{ url: \"mqtt://{address}\" }}]")), address)
}

#[test]
#[ignore = "e2e/test processes"]
fn they_are_refused_wherever_a_subscriber_would_get_them() {
    let (broker, address) = start(tempfile::tempdir().unwrap(), "");
    let is_explained = |client_id: &str| {
        let request = format!("GET /api/v1/refusals?client_id={client_id}");
        broker.until("the reason is known", || broker.ask(&request).contains("allow_control_characters"));
    };
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("#", 1), 1);

    let mut client = connected(address, &Connect::kept(V5, "publisher"));
    for (topic, raw, reason) in [
        ("a\r", Vec::new(), 0x90),
        ("a\u{85}", Vec::new(), 0x90),
        ("a\u{ffff}", Vec::new(), 0x90),
        ("a", string(RESPONSE_TOPIC, "b\n"), 0x83),
        ("a", string(CONTENT_TYPE, "text\t"), 0x83),
        ("a", [four(MESSAGE_EXPIRY, 9), user("k", "v"), user("k", "v\n")].concat(), 0x83),
        ("a", user("k\u{7f}", "v"), 0x83),
    ] {
        for (flags, answer) in [(3, PUBACK), (4, PUBREC)] {
            let id = client.publish_with(flags, topic, &raw, "refused");
            assert_eq!(client.answered(answer, id), reason, "{topic:?} {raw:?}");
        }
    }
    is_explained("publisher");
    client.publishes(2, "é/\u{a0}", &string(CORRELATION, b"\x00\r"), "\r\n");
    watcher.gets("\r\n");

    for (version, qos, client_id) in [(V5, 0, "new"), (V3, 0, "old"), (V3, 1, "older")] {
        let mut client = connected(address, &Connect::clean(version, client_id));
        assert_eq!(client.subscribe("a\r", 0), if version == V5 { 0x8f } else { 0x80 });
        client.publish(qos, "a\r", "refused");
        client.ended(0x90);
        is_explained(client_id);
    }
    for version in [V3, V5] {
        dial(address, &Connect::clean(version, "id\n")).refused(0x85, 2);
        dial(address, &Connect::clean(version, "will").will("a\r", "refused")).refused(0x90, 5);
    }
    is_explained("id%0A");
    is_explained("will");
    watcher.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn messages_that_were_stored_while_they_were_allowed_trap_no_subscriber() {
    let (broker, address) =
        start(tempfile::tempdir().unwrap(), "data_dir: FOLDER/data\nallow_control_characters: true");
    for (client_id, filter) in [("queue", "p/#"), ("member", "$share/g/p/#")] {
        let mut reader = connected(address, &Connect::kept(V5, client_id));
        assert_eq!(reader.subscribe(filter, 1), 1);
        reader.disconnect();
    }
    let mut client = connected(address, &Connect::clean(V5, "id\n"));
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("p/a\r", 1), 1);
    client.publishes(3, "p/a\r", &[], "bad");
    watcher.gets("bad");
    client.publishes(3, "p/b", &[user("bad", "\n"), user("good", "x")].concat(), "good");

    let (broker, address) = start(broker.kill(), "data_dir: FOLDER/data");
    let (good, both) = ("p/b,good:x,good\n", "p/a\u{fffd},,bad\np/b,good:x,good\n");
    for (how, gets) in [("-i queue -c -x 60 -t none -C 2", both), ("-t p/# -C 1", good), ("-t $share/g/p/# -C 2", both)]
    {
        let said = end(mosquitto("sub", &broker, address, &format!("-V mqttv5 -q 1 {how} -F %t,%P,%p -W 20")));
        assert_eq!(said, (true, gets.to_owned()), "{how}");
    }
    // This reader stays until all shards have given their retained messages.
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    assert_eq!(reader.subscribe("p/#", 1), 1);
    let log = || std::fs::read_to_string(broker.path("log")).unwrap();
    broker.until("the retained message is logged", || log().contains("a stored message is not delivered"));
}
