//! Published vulnerabilities of other brokers whose input no other test sends. `docs/internals/threats.md` lists them all.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, Instant};

use crate::reports::broker::{Broker, free_address};
use crate::reports::client::{Client, connected};
use crate::reports::connecting::{start, start_in};
use crate::reports::sockets::{connected_websocket, frame};
use crate::reports::wire::*;

/// The broker's resident memory, without mapped files.
fn memory_bytes(broker: &Broker) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.process_id())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<u64>().unwrap() * 1024
}

/// CVE-2017-7654, CVE-2021-34431, CVE-2023-3592 (Mosquitto): what was read of an invalid CONNECT is never freed.
#[test]
#[ignore = "e2e/test processes"]
fn an_invalid_connect_leaves_neither_memory_nor_a_will_behind() {
    let (broker, address) = start("");
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("will", 0), 0);
    let large = "x".repeat(60_000);
    let with_will = |topic: &str, property: &[u8]| {
        let mut connect = Connect::kept(V5, "invalid").will(topic, &large);
        connect.will.as_mut().unwrap().properties = [&user("large", &large)[..], property].concat();
        connect
    };
    let valid = with_will("will", &[]);
    let invalid = [
        // A delayed will without a topic, a property that no will may have, and a byte after the last field.
        (with_will("", &four(WILL_DELAY, 3)).bytes(), 0x90),
        (with_will("will", &four(SESSION_EXPIRY, 1)).bytes(), 0x82),
        (valid.bytes_with(valid.flags(), &[valid.payload(), vec![0]].concat()), 0x81),
    ];
    let before = memory_bytes(&broker);
    // The properties of each kind alone have 36 MB.
    for _ in 0..600 {
        for (bytes, reason) in &invalid {
            let mut client = Client::dial(address, V5);
            client.send(bytes);
            client.refused(*reason, 0);
        }
    }
    broker.until("the memory is free again", || memory_bytes(&broker) < before + (24 << 20));
    watcher.nothing();
    let mut client = Client::dial(address, V5);
    client.send(&valid.bytes());
    assert!(!client.accepted(), "no session was made");
}

/// CVE-2025-56352 (tinyMQTT): a CONNECT without a client id is refused, and its socket stays open.
#[test]
#[ignore = "e2e/test processes"]
fn a_refused_client_that_never_closes_loses_its_socket() {
    let (broker, address) = start("limits: { linger_ms: 200 }");
    let mut client = Client::dial(address, V3);
    client.send(&Connect::kept(V3, "").bytes());
    client.refused(0x85, 2);
    // The end that the client has read may be that of one direction only. A closed socket answers with a reset.
    broker.until("the socket is closed", || !client.try_send(PINGREQ));
}

/// CVE-2017-9868 (Mosquitto): every user of the machine can read the stored messages.
#[test]
#[ignore = "e2e/test processes"]
fn only_the_brokers_user_can_read_what_is_stored() {
    let (broker, address) = start("data_dir: FOLDER/data");
    connected(address, &Connect::kept(V5, "publisher")).publishes(3, "secret", &[], "1234");
    let folder = broker.kill();
    assert_eq!(std::fs::metadata(folder.path().join("data")).unwrap().permissions().mode() & 0o077, 0);
    let mut logs = 0;
    for entry in std::fs::read_dir(folder.path().join("data")).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        // These have only the node's id and the number of its starts.
        if name != "node" && name != "node-copy" {
            assert_eq!(entry.metadata().unwrap().permissions().mode() & 0o077, 0, "{name}");
        }
        logs += usize::from(name.starts_with("log-"));
    }
    assert!(logs > 0, "nothing was stored");
}

/// CVE-2021-41039 (Mosquitto): very many user properties take excessive time.
#[test]
#[ignore = "e2e/test processes"]
fn as_many_user_properties_as_fit_into_a_packet_take_little_time() {
    let (_broker, address) = start("");
    // Five bytes each: almost `limits.connect_bytes_max`, and almost `limits.packet_bytes_max`.
    let (many, more) = (user("", "").repeat(50_000), user("", "").repeat(200_000));
    let begun = Instant::now();
    let mut subscriber = connected(address, &Connect::clean(V5, "subscriber"));
    assert_eq!(subscriber.subscribe_with(&more, "many", 1), 1);
    let mut publisher = connected(address, &Connect::clean(V5, "publisher").with(&many));
    publisher.publishes(2, "many", &more, "x");
    let got = subscriber.gets("x").properties;
    assert!(got == more, "{} bytes of properties instead of {}", got.len(), more.len());
    // Going through all earlier ones for each would take 20,000 million steps.
    assert!(begun.elapsed() < Duration::from_secs(15), "{:?}", begun.elapsed());
}

/// CVE-2024-8376 (Mosquitto): UNSUBSCRIBE confuses a shared subscription with an ordinary one of the same filter, and the
/// next PUBLISH meets freed memory.
#[test]
#[ignore = "e2e/test processes"]
fn a_shared_and_an_ordinary_subscription_of_one_filter_end_separately() {
    let (_broker, address) = start("");
    let mut publisher = connected(address, &Connect::clean(V5, "publisher"));
    let unsubscribes = |client: &mut Client, filter: &str| {
        let id = client.fresh();
        client.send(&unsubscribe(V5, id, &[filter]));
        client.suback(id)
    };
    for (kept, shared_stays) in [(false, false), (false, true), (true, false), (true, true)] {
        let topic = format!("{kept}-{shared_stays}");
        let shared = format!("$share/group/{topic}");
        let (stays, goes) = if shared_stays { (&shared, &topic) } else { (&topic, &shared) };
        let connect = if kept { Connect::kept(V5, &topic) } else { Connect::clean(V5, &topic) };
        let mut client = connected(address, &connect);
        assert_eq!(client.subscribe(stays, 1), 1);
        assert_eq!(unsubscribes(&mut client, goes), [0x11], "{topic}");
        assert_eq!(client.subscribe(goes, 1), 1);
        assert_eq!(unsubscribes(&mut client, goes), [0], "{topic}");
        publisher.publishes(2, &topic, &[], "once");
        client.gets("once");
        assert_eq!(unsubscribes(&mut client, stays), [0], "{topic}");
        publisher.publishes(2, &topic, &[], "for nobody");
        client.nothing();
        client.disconnect();
    }
}

/// CVE-2026-25627 (NanoMQ): a packet announces more bytes than its WebSocket frame has, and they are read from beyond it.
#[test]
#[ignore = "e2e/test processes"]
fn a_packet_that_is_longer_than_its_websocket_frame_is_not_published() {
    let (address, web) = (free_address(), free_address());
    let config = format!("listeners: [{{ url: \"mqtt://{address}\" }}, {{ url: \"ws://{web}\" }}]");
    let _broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let mut watcher = connected(address, &Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("a", 0), 0);
    let mut stream = connected_websocket(web, &Connect::clean(V3, "short").will("a", "will"));
    stream.write_all(&frame(&[&[0x30][..], &variable(4096), &text("a")].concat())).unwrap();
    drop(stream);
    // The will follows whatever its client has published.
    watcher.gets("will");
    watcher.nothing();
}

/// CVE-2017-7650 (Mosquitto): a client id with a wildcard gets the rights of all clients under a `pattern` rule.
#[test]
#[ignore = "e2e/test processes"]
fn a_wildcard_as_client_id_fills_in_no_pattern() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("acl"), "pattern readwrite dev/%c/#\n").unwrap();
    let (_broker, address) = start_in(folder, "auth: { acl_file: FOLDER/acl, client_id: any }");
    let mut owner = connected(address, &Connect::clean(V5, "lamp"));
    assert_eq!(owner.subscribe("dev/lamp/#", 1), 1);
    for client_id in ["+", "#"] {
        let mut client = connected(address, &Connect::clean(V5, client_id));
        assert_eq!(client.subscribe("dev/lamp/state", 1), 0x87, "{client_id}");
        let id = client.publish(1, "dev/lamp/state", "forged");
        assert_eq!(client.answered(PUBACK, id), 0x87, "{client_id}");
    }
    owner.nothing();
}
