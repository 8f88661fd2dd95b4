//! `mqtt-broker ctl import mqtt://HOST:PORT --retained`, and the request with which it stores.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Message;
use mqtt_test_support::wire::*;
use serde_json::json;

use crate::deployment::limited_broker::{Limit, serve};
use crate::deployment::old_broker::{Mosquitto, Way, connected, mosquitto_passwd};

/// QoS, properties and payload by topic.
type Messages = BTreeMap<String, (u8, Vec<u8>, Vec<u8>)>;

fn start(more: &str) -> (Broker, SocketAddr) {
    let address = free_address();
    (
        Broker::start(tempfile::tempdir().unwrap(), &format!("listeners: [{{ url: \"mqtt://{address}\" }}]\n{more}")),
        address,
    )
}

/// Whether the import has succeeded, and its output.
fn import(broker: &Broker, words: &str) -> (bool, String) {
    let mut command = broker.ctl(["import", "--retained"].into_iter().chain(words.split(' ')));
    let done = command.current_dir(broker.folder.path()).env_remove("MQTT_PASSWORD").output().unwrap();
    (done.status.success(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}

#[track_caller]
fn copies(broker: &Broker, words: &str, count: usize) -> String {
    let (is_done, said) = import(broker, words);
    assert!(is_done && said.starts_with(&format!("copied {count} retained messages")), "{said}");
    said
}

#[track_caller]
fn fails(broker: &Broker, words: &str, why: &str) {
    let (is_done, said) = import(broker, words);
    assert!(!is_done && said.contains(why) && !said.contains("secret"), "{words}: {said}");
}

/// Messages of every QoS whose payloads are no text.
fn numbered(count: usize, bytes: usize) -> Messages {
    let payload = |number: usize| [&[0, 0xff][..], &number.to_be_bytes(), &vec![0xc3; bytes]].concat();
    (0..count)
        .map(|number| (format!("dev/{number}/state"), ((number % 3) as u8, Vec::new(), payload(number))))
        .collect()
}

fn retain(address: SocketAddr, messages: &Messages) {
    let mut client = connected(address, "filler");
    for (topic, (qos, properties, payload)) in messages {
        client.send(&publish(V5, 0x31 | qos << 1, topic, 1, properties, payload));
        if *qos > 0 {
            assert!(client.answered(if *qos == 1 { PUBACK } else { PUBREC }, 1) < 0x80);
        }
        if *qos == 2 {
            client.send(&answer(PUBREL, 1));
            client.answered(PUBCOMP, 1);
        }
    }
    client.send(PINGREQ);
    client.expect(PINGRESP);
}

/// What a new subscriber gets.
fn read(address: SocketAddr, filter: &str, count: usize) -> Messages {
    let (mut client, mut messages) = (connected(address, "reader"), Messages::new());
    client.subscribe(filter, 2);
    while messages.len() < count {
        let got = client.next();
        if got.first == PUBREL {
            client.send(&packet(PUBCOMP, &got.body[..2]));
            continue;
        }
        let message = got.message(V5);
        let (qos, Message { first, topic, id, properties, payload }) = (message.qos(), message);
        assert_eq!(first & 1, 1, "{topic} is retained");
        if qos > 0 {
            client.send(&answer(if qos == 1 { PUBACK } else { PUBREC }, id));
        }
        messages.insert(topic, (qos, properties, payload));
    }
    messages
}

fn has_none(broker: &Broker, filter: &str) -> bool {
    broker.call(&format!("GET /api/v1/retained?filter={filter}"), "").1["retained"] == json!([])
}

#[test]
#[ignore = "e2e/test processes"]
fn thousands_of_messages_come_from_mosquitto_as_they_are_and_no_live_one_does() {
    let (broker, address) = start("");
    let old = Mosquitto::start(broker.folder.path(), "");
    let mut messages = numbered(4000, 0);
    let properties = [
        string(CONTENT_TYPE, "a/b"),
        string(RESPONSE_TOPIC, "re"),
        string(CORRELATION, [0, 0xff]),
        user("k", "2"),
        user("k", "1"),
    ];
    messages.insert("dev/ü \"x\"/".to_owned(), (1, properties.concat(), b"described".to_vec()));
    messages.insert("dev/large".to_owned(), (2, Vec::new(), (0..=255).cycle().take(1_500_000).collect()));
    retain(old.address, &messages);
    retain(old.address, &[("expires".to_owned(), (1, four(MESSAGE_EXPIRY, 5000), b"x".to_vec()))].into());
    let mut present = connected(address, "present");
    present.subscribe("#", 1);

    let is_done = AtomicBool::new(false);
    let (is_copied, said) = std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut live = connected(old.address, "live");
            for number in (0..4000).cycle().take_while(|_| !is_done.load(Ordering::Relaxed)) {
                live.publishes(0, "chatter", &[], "live");
                live.publishes(2, &format!("dev/{number}/state"), &[], "live");
                std::thread::sleep(std::time::Duration::from_millis(2));
            }
        });
        let result = import(&broker, &format!("mqtt://{}", old.address));
        is_done.store(true, Ordering::Relaxed);
        result
    });
    assert!(is_copied && said.starts_with("copied 4003 retained messages") && said.contains("MQTT 5.0"), "{said}");

    connected(address, "afterwards").publishes(2, "end", &[], "the first that it gets");
    present.gets("the first that it gets");
    assert!(read(address, "dev/#", messages.len()) == messages);
    let (_, expiry, _) = &read(address, "expires", 1)["expires"];
    assert!(
        expiry[0] == MESSAGE_EXPIRY && (4000..=5000).contains(&u32::from_be_bytes(expiry[1..].try_into().unwrap()))
    );
    assert!(has_none(&broker, "chatter") && has_none(&broker, "%24SYS/broker/version"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_repeated_import_keeps_newer_messages_unless_it_is_told_to_replace_them() {
    let (broker, address) = start("");
    let old = Mosquitto::start(broker.folder.path(), "");
    let state = |address, topic, payload| connected(address, "device").publishes(3, topic, &[], payload);
    let door = || String::from_utf8(read(address, "door", 1).remove("door").unwrap().2).unwrap();
    let source = format!("mqtt://{} --wait 1", old.address);
    state(old.address, "door", "open");
    copies(&broker, &format!("{source} --expect 1"), 1);
    state(address, "door", "locked");
    state(old.address, "light", "on");
    assert!(copies(&broker, &format!("{source} --expect 2"), 1).contains("1 more topics keep"));
    assert!(door() == "locked" && !has_none(&broker, "light"));
    copies(&broker, &format!("{source} --expect 2 --replace"), 2);
    assert_eq!(door(), "open");
}

#[test]
#[ignore = "e2e/test processes"]
fn an_older_broker_with_a_short_queue_gives_all_its_messages_with_their_qos() {
    let (broker, address) = start("");
    let old = Mosquitto::start(broker.folder.path(), "max_queued_messages 30");
    let messages = numbered(150, 0);
    retain(old.address, &messages);
    let refusing = old.behind(Way::Before5(&[0x20, 2, 0, 1]));
    assert!(copies(&broker, &format!("mqtt://{refusing} --wait 1"), 150).contains("MQTT 3.1.1"));
    assert!(read(address, "#", 150) == messages);
    copies(&broker, &format!("mqtt://{} --wait 1 --replace --filter dev/7/#", old.behind(Way::Before5(&[]))), 1);
}

#[test]
#[ignore = "e2e/test processes"]
fn messages_that_mosquitto_drops_for_a_slow_reader_are_missed_and_the_remedy_helps() {
    let (broker, _) = start("");
    let (folder, messages) = (broker.folder.path(), numbered(400, 40_000));
    let old = Mosquitto::start(folder, "max_queued_messages 10");
    retain(old.address, &messages);
    fails(&broker, &format!("mqtt://{} --wait 1", old.behind(Way::Slow)), "max_queued_messages 0");
    assert!(has_none(&broker, "%23"));
    let old = Mosquitto::start(folder, "max_queued_messages 0");
    retain(old.address, &messages);
    copies(&broker, &format!("mqtt://{} --wait 1", old.behind(Way::Slow)), 400);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_message_that_is_deleted_meanwhile_is_named_and_stops_nothing() {
    let (broker, _) = start("");
    let old = Mosquitto::start(broker.folder.path(), "");
    retain(old.address, &numbered(4, 0));
    // Three connections list the topics, the first of which finds the marker; the fourth fetches them.
    let said = copies(&broker, &format!("mqtt://{} --wait 1", old.behind(Way::Deletes("dev/2/state", 3))), 3);
    assert!(said.contains("1 were listed but not sent again, such as \"dev/2/state\""), "{said}");
    copies(&broker, &format!("mqtt://{} --wait 1 --replace", old.behind(Way::Deletes("dev/0/state", 2))), 2);
}

#[test]
#[ignore = "e2e/test processes"]
fn tls_a_password_and_filters_are_used_and_each_mistake_is_named() {
    let (broker, address) = start("");
    let (folder, port) = (broker.folder.path(), free_address().port());
    Authority::new(folder, "ca").sign("old", &["127.0.0.1"]);
    Authority::new(folder, "other");
    mosquitto_passwd(&folder.join("users"), "ann", "secret", &[]);
    std::fs::write(folder.join("password"), "secret\r\n").unwrap();
    let at = folder.display();
    let tls =
        format!("listener {port} 127.0.0.1\ncertfile {at}/old.crt\nkeyfile {at}/old.key\npassword_file {at}/users");
    let old = Mosquitto::start(folder, &tls);
    let messages = numbered(10, 0);
    retain(old.address, &messages);

    let url = format!("mqtts://127.0.0.1:{port}");
    fails(&broker, &url, "--ca-file");
    fails(&broker, &format!("{url} --ca-file other.crt"), "certificate");
    fails(&broker, &format!("{url} --ca-file ca.crt --user ann --password wrong"), "check --user");
    fails(&broker, &format!("mqtt://127.0.0.1:{port}"), "mqtts://");
    fails(&broker, &format!("mqtt://ann:secret@{}", old.address), "--password-file");
    fails(&broker, &format!("mqtt://{}", free_address()), "refused");
    for filter in ["$SYS/#", "$share/g/a", "a/#/b"] {
        fails(&broker, &format!("mqtt://{} --filter {filter}", old.address), "give a topic filter");
    }
    let filters = "--wait 1 --filter dev/1/# --filter +/1/state --filter dev/2/+ --filter none";
    copies(&broker, &format!("{url} --ca-file ca.crt --user ann --password-file password {filters}"), 2);
    assert!(read(address, "dev/2/state", 1).iter().all(|(topic, message)| messages[topic] == *message));
    assert!(has_none(&broker, "dev/3/state"));
}

#[test]
#[ignore = "e2e/test processes"]
fn what_no_broker_here_could_hold_is_named_and_the_rest_is_copied() {
    let (broker, _) = start("");
    let old = Mosquitto::start(broker.folder.path(), "");
    let mut messages = numbered(3, 0);
    messages.insert("a/huge".to_owned(), (1, Vec::new(), vec![1; 17 << 20]));
    messages.insert("deep/".repeat(150), (1, Vec::new(), vec![1]));
    retain(old.address, &messages);
    let (is_done, said) = import(&broker, &format!("mqtt://{} --wait 1", old.address));
    let parts =
        ["copied 3 retained", "\"a/huge\" is not copied", "too many levels", "2 retained messages are not copied"];
    assert!(!is_done && parts.iter().all(|part| said.contains(part)), "{said}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_broker_of_this_kind_is_a_source_too_and_a_full_cluster_says_so() {
    let ((_old, from), (broker, address)) = (start(""), start(""));
    let messages = numbered(300, 0);
    retain(from, &messages);
    copies(&broker, &format!("mqtt://{from} --wait 5"), 300);
    assert!(read(address, "#", 300) == messages);

    let (small, _) = start("queues: { per_shard: { retained_bytes_max: 1048576 } }");
    retain(from, &[("large".to_owned(), (1, Vec::new(), vec![1; 900_000]))].into());
    fails(&small, &format!("mqtt://{from} --wait 5 --filter large"), "retained_bytes_max");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_request_with_one_invalid_message_stores_none() {
    let (broker, _) = start("");
    let store = |messages: Vec<serde_json::Value>| {
        broker.call("POST /api/v1/retained", &json!({ "retained": messages }).to_string())
    };
    let valid = json!({ "topic": "a", "payload": "eA==" });
    // Of the properties, one is cut short and one is a topic alias.
    let texts = [
        ("topic", "a/#"),
        ("topic", "$SYS/a"),
        ("topic", "a\0"),
        ("payload", ""),
        ("payload", "!"),
        ("properties", "AwAF"),
        ("properties", "IwAB"),
    ];
    for (key, value) in
        texts.map(|(key, text)| (key, json!(text))).into_iter().chain([("qos", json!(3)), ("other", json!(1))])
    {
        let mut invalid = valid.clone();
        invalid[key] = value;
        assert_eq!(store(vec![valid.clone(), invalid.clone()]).0, 422, "{invalid}");
    }
    assert_eq!(store(vec![valid.clone(); 1001]).0, 422);
    assert!(has_none(&broker, "a"));
    assert_eq!(store(vec![valid]).0, 204);
    assert!(!has_none(&broker, "a"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_source_that_holds_messages_back_fails_the_import_and_one_with_a_rate_is_waited_for() {
    let (broker, _) = start("");
    let flat = |count: usize| (0..count).map(|number| format!("plant/{number}"));
    let nested = (0..60).map(|number| format!("plant/{}/{}", number / 3, number % 3));
    let counted = || flat(60).chain(["$SYS/brokers/a/stats/retained/count".to_owned()]);
    let cases = [
        (serve(flat(1100), Limit::PerFilter(1000)), "", false, "exactly 1000"),
        (serve(flat(1000), Limit::PerFilter(1000)), " --expect 1000", true, "copied 1000"),
        (serve(flat(60), Limit::PerFilter(30)), " --expect 60", false, "only 30 of the 60 expected"),
        (serve(counted(), Limit::PerFilter(9)), "", false, "only 9 of the 60 retained messages that the broker counts"),
        (serve(nested, Limit::PerFilter(30)), "", false, "retainer.delivery_rate"),
        (serve(flat(5), Limit::NotByName("plant/3")), "", false, "does not send by name"),
        (serve(flat(60), Limit::Rate), "", true, "cannot verify"),
        (serve(counted(), Limit::Rate), " -o json", true, "\"verified\": true"),
    ];
    // They mostly wait.
    std::thread::scope(|scope| {
        for (address, flags, succeeds, words) in cases {
            let broker = &broker;
            scope.spawn(move || {
                let (is_done, said) = import(broker, &format!("mqtt://{address} --wait 1 --replace{flags}"));
                assert!(is_done == succeeds && said.contains(words), "{words}: {said}");
            });
        }
    });
}
