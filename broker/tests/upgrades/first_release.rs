//! `e2e/releases/export-0.1` turns the data directories of that release into a backup, which this build restores.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::*;
use tempfile::{TempDir, tempdir};

use crate::upgrades::nodes::{Alone, FILES, Nodes, files, json, ready};
use crate::upgrades::releases::{self, FIRST, SECOND, unpack};
use crate::upgrades::state::{self, QOS_1, QOS_2, RETAIN, connect, session};

/// Has the folders of three nodes, `data/0` to `data/2`. Node 2 was killed before any client came, and the others during a flood,
/// which has left messages in outboxes.
const CLUSTER: &str = "0.1-cluster";
/// The authors of the retained messages and of the wills may not write them, and they must be delivered all the same.
const ACL: &str = "topic read #\ntopic write kept/queue/#\ntopic write kept/shared\ntopic write kept/options\ntopic write flood\n\
                   client sender\ntopic write kept/will\n";
const EXPIRY_SECONDS: u32 = 4_000_000_000;
/// Enough to be on several shards.
const FLOODED: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const FLOOD_ACKNOWLEDGED: u16 = 100;
const FLOOD_WINDOW: u16 = 30;

#[test]
#[ignore = "e2e/soak upgrades"]
fn a_node_with_a_snapshot_is_stopped_exported_and_restored() {
    let Some(first) = releases::broker(FIRST) else { return };
    let alone = Alone::new(FILES);
    let broker = alone.start(&first, tempdir().unwrap());
    state::store(&broker, alone.address);
    // A shard makes a snapshot after 64 MiB, and then purges all but 2,000 entries.
    let (mut client, ballast) = (connect(alone.address, &Connect::clean(V5, "ballast"), false), "x".repeat(30 << 10));
    (0..2300).for_each(|_| client.publishes(QOS_1 | RETAIN, "ballast", &[], &ballast));
    let snapshot = || {
        let mut paths = std::fs::read_dir(broker.path("data")).unwrap().map(|entry| entry.unwrap().path());
        paths.find(|path| path.file_name().unwrap().to_string_lossy().starts_with("snapshot-"))
    };
    broker.until("it has a snapshot", || snapshot().is_some());
    client.publishes(QOS_1 | RETAIN, "ballast", &[], "after the snapshot");
    let _connected = store_more(alone.address);
    let (snapshot, data) = (snapshot().unwrap(), [broker.path("data")]);
    is_refused(&data, &["is in use by a running broker"]);
    let (_, folder) = broker.terminate();

    let before = files(folder.path());
    let (_broker, address) = restore(&data);
    assert_eq!(files(folder.path()), before);
    check(address);
    let mut client = connect(address, &Connect::clean(V5, "ballast"), false);
    client.subscribe("ballast", 1);
    client.gets("after the snapshot");

    flip_a_bit(&snapshot);
    is_refused(&data, &["is damaged in the log of shard", "snapshot-"]);
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn the_will_of_a_client_of_a_killed_node_is_published_after_the_restore() {
    let Some(first) = releases::broker(FIRST) else { return };
    let alone = Alone::new(FILES);
    let broker = alone.start(&first, tempdir().unwrap());
    let _connected = state::connect_with_a_will(alone.address);
    let folder = broker.kill();
    let (_broker, address) = restore(&[folder.path().join("data")]);
    state::check_will_of_connected(address);
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn any_majority_of_a_killed_cluster_has_every_acknowledged_message_once() {
    let Some(_) = releases::broker(FIRST) else { return };
    let cluster = unpack(CLUSTER);
    for nodes in [&[0, 1, 2][..], &[2, 0], &[1, 2]] {
        let (_broker, address) = restore(&directories(&cluster, nodes));
        check(address);
        check_flood(address);
    }
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn directories_that_may_lack_something_are_refused() {
    let Some(_) = releases::broker(FIRST) else { return };
    let (cluster, other, later) = (unpack(CLUSTER), unpack(FIRST), unpack(SECOND));
    let [one, two] = directories(&cluster, &[0, 1]).try_into().unwrap();
    is_refused(&[&one], &["from 1 of its 3 voters", "node-1", "node-2"]);
    is_refused(&[&one, &one], &["are of the same node"]);
    is_refused(&[&one, &two, &other.path().join("data")], &["belong to different clusters"]);
    is_refused(&[later.path().join("data")], &["has log format 2 of a later release"]);
    is_refused(&[cluster.path()], &["is not a data directory"]);
    flip_a_bit(&two.join("log-0000000000000001"));
    is_refused(&directories(&cluster, &[0, 1, 2]), &["1/data is damaged", "leave it out"]);
}

#[test]
#[ignore = "e2e/releases/record"]
fn record_a_cluster() {
    let (first, nodes) = (releases::broker(FIRST).unwrap(), Nodes::new(3));
    let spawn = |number| nodes.spawn(number, &first, tempdir().unwrap(), 3, "replication: { shards: 4 }");
    let [one, two, late] = [0, 1, 2].map(spawn).map(ready);
    one.until("any node may fail", || json(&one, "GET /api/v1/cluster")["failover_ready"] == true);
    let late = late.kill();
    one.until("the others lead", || {
        let cluster = json(&one, "GET /api/v1/cluster");
        let members = cluster["members"].as_array().unwrap().iter();
        let led: Vec<u64> = members
            .filter(|member| member["state"] == "active")
            .map(|member| member["shards_led"].as_u64().unwrap())
            .collect();
        led.len() == 2 && led.iter().sum::<u64>() == 4
    });
    let [one, two] = [one, two].map(ready);
    state::store(&one, nodes.clients[0]);
    let _connected = (store_more(nodes.clients[1]), flood(nodes.clients[0]));

    let all = tempdir().unwrap();
    for (number, folder) in [one.kill(), two.kill(), late].iter().enumerate() {
        let to = all.path().join(format!("data/{number}"));
        std::fs::create_dir_all(&to).unwrap();
        std::fs::rename(folder.path().join("data"), to.join("data")).unwrap();
    }
    releases::pack(CLUSTER, all.path());
}

fn directories(cluster: &TempDir, nodes: &[usize]) -> Vec<PathBuf> {
    nodes.iter().map(|number| cluster.path().join(format!("data/{number}/data"))).collect()
}

fn flip_a_bit(file: &Path) {
    let mut bytes = std::fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

/// Writes `backup` in this folder.
fn export(folder: &Path, directories: &[impl AsRef<Path>]) -> Output {
    let mut script = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../e2e/releases/export-0.1"));
    script.env("BROKER", program()).arg(folder.join("backup")).args(directories.iter().map(AsRef::as_ref));
    script.output().unwrap()
}

/// The export fails with one line that has all of these words, and leaves nothing.
#[track_caller]
fn is_refused(directories: &[impl AsRef<Path>], words: &[&str]) {
    let folder = tempdir().unwrap();
    let output = export(folder.path(), directories);
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!((output.status.code(), said.lines().count()), (Some(1), 1), "{said}");
    assert!(words.iter().all(|word| said.contains(word)), "{words:?} are not in: {said}");
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

/// A node of this build, with an access list, that has restored the export of these directories.
fn restore(directories: &[PathBuf]) -> (Broker, SocketAddr) {
    let folder = tempdir().unwrap();
    let output = export(folder.path(), directories);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    std::fs::write(folder.path().join("acl"), ACL).unwrap();
    let alone =
        Alone::new(&format!("{FILES}\nrestore_from: FOLDER/backup\nauth: {{ acl_file: FOLDER/acl, client_id: any }}"));
    (alone.start(&program(), folder), alone.address)
}

/// Adds subscription options, a retained message that expires, and messages that the clients, which stay connected, do not acknowledge.
fn store_more(address: SocketAddr) -> [Client; 2] {
    const NO_LOCAL_AND_RETAIN_AS_PUBLISHED: u8 = 0b1100;
    let mut heir = connect(address, &session(V5, "heir"), false);
    heir.subscribe("$share/group/kept/lent", 1);
    heir.disconnect();
    let mut borrower = connect(address, &Connect::clean(V5, "borrower"), false);
    borrower.subscribe("$share/group/kept/lent", 1);
    let mut options = connect(address, &session(V5, "options"), false);
    options.subscribe_with(&byte(SUBSCRIPTION_ID, 9), "kept/options", 1 | NO_LOCAL_AND_RETAIN_AS_PUBLISHED);

    let mut sender = connect(address, &session(V5, "lender"), false);
    // The first loan returns to the heir's queue, and the second to no queue.
    for (flags, payload) in [(QOS_1, "lent at QoS 1"), (QOS_2, "lent at QoS 2")] {
        sender.publishes(flags, "kept/lent", &[], payload);
        assert_eq!(borrower.message().payload, payload.as_bytes());
    }
    for payload in ["before", "acknowledged", "behind"] {
        sender.publishes(QOS_1, "kept/options", &[], payload);
    }
    let ids = [(); 3].map(|()| options.message().id);
    assert_eq!(ids, [2, 3, 4]);
    options.send(&answer(PUBACK, ids[1]));
    // Its answer follows the acknowledgement through the shard's log.
    options.subscribe("kept/nothing", 1);
    let properties = [four(MESSAGE_EXPIRY, EXPIRY_SECONDS), state::properties()].concat();
    sender.publishes(QOS_1 | RETAIN, "kept/expiring", &properties, "expiring");
    [borrower, options]
}

/// Takes what [`state::store`] and [`store_more`] have left.
fn check(address: SocketAddr) {
    state::check(address);
    let mut sender = connect(address, &session(V5, "sender"), true);

    let mut options = connect(address, &session(V5, "options"), true);
    let again = ["before", "behind"].map(|payload| options.gets(payload)).map(|message| (message.id, message.dup()));
    assert_eq!(again, [(2, true), (4, true)]);
    options.publishes(QOS_1, "kept/options", &[], "its own");
    sender.publishes(QOS_1 | RETAIN, "kept/options", &[], "another's");
    let message = options.gets("another's");
    assert_eq!((message.retain(), message.property(SUBSCRIPTION_ID)), (true, Some(vec![9])));

    let mut heir = connect(address, &session(V5, "heir"), true);
    let mut lent = [heir.message().payload, heir.message().payload];
    lent.sort();
    assert_eq!(lent, [b"lent at QoS 1", b"lent at QoS 2"]);
    heir.nothing();

    let mut client = connect(address, &session(V5, "borrower"), false);
    client.subscribe("kept/expiring", 1);
    let retained = client.gets("expiring");
    assert_eq!(retained.property(CONTENT_TYPE), Some(text("text/plain")));
    let expiry = u32::from_be_bytes(retained.property(MESSAGE_EXPIRY).unwrap().try_into().unwrap());
    assert!((EXPIRY_SECONDS / 2..=EXPIRY_SECONDS).contains(&expiry), "{expiry}");
}

/// Publishes at QoS 2 from a persistent session, so by way of outboxes, and returns while a window of messages is under way.
fn flood(address: SocketAddr) -> Client {
    const NO_RETAINED_MESSAGES: u8 = 2 << 4;
    for client_id in FLOODED {
        let mut client = connect(address, &session(V5, client_id), false);
        client.subscribe("flood", 1 | NO_RETAINED_MESSAGES);
        client.disconnect();
    }
    let mut sender = connect(address, &session(V5, "flooder"), false);
    let (mut sent, mut acknowledged) = (0, 0);
    while acknowledged < FLOOD_ACKNOWLEDGED {
        if sent < acknowledged + FLOOD_WINDOW {
            sender.publish_with(QOS_2 | RETAIN, "flood", &[], &sent.to_string());
            sent += 1;
            // The messages are to be in different stages.
            std::thread::sleep(std::time::Duration::from_millis(1));
        } else if sender.next().first == PUBREC {
            acknowledged += 1;
            sender.send(&answer(PUBREL, acknowledged));
        }
    }
    sender
}

/// What the publisher's shard has logged is in every queue, once and in order, and the last of it is retained.
fn check_flood(address: SocketAddr) {
    connect(address, &session(V5, "flooder"), true).publishes(QOS_1, "flood", &[], "end");
    let counts = FLOODED.map(|client_id| {
        let mut client = connect(address, &session(V5, client_id), true);
        let mut count = 0;
        loop {
            let message = client.message();
            client.send(&answer(PUBACK, message.id));
            if message.payload == b"end" {
                return count;
            }
            assert_eq!(String::from_utf8(message.payload).unwrap(), format!("{count}"), "for {client_id}");
            count += 1;
        }
    });
    assert!(counts[0] >= FLOOD_ACKNOWLEDGED && counts == [counts[0]; FLOODED.len()], "{counts:?}");
    let mut client = connect(address, &Connect::clean(V5, "reader"), false);
    client.subscribe("flood", 1);
    client.gets(&(counts[0] - 1).to_string());
}
