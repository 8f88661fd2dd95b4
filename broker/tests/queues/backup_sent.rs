//! K16: a new cluster with `awaits_restore`, and `ctl backup restore`.

use std::fs;
use std::path::Path;
use std::process::Command;

use mqtt_model::encoding::encoded;
use mqtt_model::identity::ShardId;
use mqtt_shard::backup::{Record, RestoreBatch, RestoreRequest, SessionRecord};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::http::Request;
use serde_json::Value;

use super::backup_ctl::{Ctl, awaiting, fails_with, lines, until_ready};
use super::relay::Relay;
use super::scene::Scene;
use super::*;

/// Packs the [`lines`] of a backup, and returns the name of the file.
fn packed(folder: &Path, messages: usize, payload_bytes: usize) -> String {
    let file = folder.join(format!("backup of {messages}")).display().to_string();
    Ctl::start(free_address(), &["pack", &file], &[], &lines(messages, payload_bytes)).wait().unwrap();
    file
}

fn restore(admin: SocketAddr, file: &str) -> Ctl {
    Ctl::start(admin, &["restore", file], &[], "")
}

/// The session must get the messages of such a backup, in order, and no more.
fn receive(address: SocketAddr, messages: usize, payload_bytes: usize) {
    let (mut client, is_present) = connected(address, &Connect::kept(V5, "back-end"));
    assert!(is_present);
    for number in 0..messages {
        let message = client.message();
        assert_eq!((message.topic, message.payload.len()), (number.to_string(), payload_bytes));
        client.send(&answer(PUBACK, message.id));
    }
    client.nothing();
    client.disconnect();
}

/// The status of the answer to a request that `ctl` would not send.
fn post(broker: &Broker, request: &RestoreRequest) -> u16 {
    Request::new("POST /api/v1/restore").body(encoded(request)).send(broker.admin).unwrap().status
}

fn store(shard: u16, first_number: u64) -> RestoreRequest {
    let session = SessionRecord { client_id: "x".into(), expiry_seconds: 1, owner: None, user: None, first_number };
    RestoreRequest::Store(
        ShardId(shard),
        RestoreBatch { records: vec![Record::Session(session)], ..Default::default() },
    )
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_any_node_of_a_cluster_that_awaits_a_backup_takes_it_and_only_once() {
    let cluster = Cluster::spawn_all(3, 4, "awaits_restore: true\nqueues: { messages_max: 777 }");
    for broker in &cluster.brokers {
        broker.until("it waits", || broker.ask("GET /readyz").contains("not ready: the cluster awaits a restore"));
        assert!(broker.ask("GET /healthz").contains(" 200 "));
        assert_eq!(
            ["node", "cluster"].map(|what| broker.call(&format!("GET /api/v1/{what}"), "").1["restoring"].take()),
            [true; 2]
        );
    }
    let broker = &cluster.brokers[2];
    let status = Command::new(broker::program()).args(["ctl", "--admin", &broker.admin.to_string(), "status"]).output();
    assert!(String::from_utf8(status.unwrap().stdout).unwrap().contains("awaits or receives a restore"));

    let file = packed(cluster.pki.path(), 100, 20_000);
    assert_eq!(restore(broker.admin, &file).wait().unwrap()["restored"], true);
    cluster.brokers.iter().for_each(until_ready);
    assert_eq!(broker.call("GET /api/v1/node", "").1["restoring"], Value::Null);
    assert_eq!(broker.call("GET /api/v1/queues", "").1["messages_max"], 777);
    let log = fs::read_to_string(broker.path("log")).unwrap();
    assert_eq!(
        log.lines().filter(|line| line.contains("/api/v1/restore") && line.contains("status=200")).count(),
        1,
        "{log}"
    );
    receive(cluster.addresses[0], 100, 20_000);

    let again = restore(cluster.brokers[1].admin, &file).wait().unwrap();
    assert!(again["restored_before"] == true && again["restored"].is_null(), "{again}");
    fails_with(restore(broker.admin, &packed(cluster.pki.path(), 1, 10)).wait(), &["restored from another backup"]);
    assert_eq!(post(broker, &store(0, 1)), 409);
    receive(cluster.addresses[1], 0, 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn k16_a_restore_waits_for_its_broker_and_resumes_after_ctl_or_the_node_was_killed() {
    const MESSAGES: usize = 40;
    const BYTES: usize = 100_000;
    let (folder, relay) = (tempfile::tempdir().unwrap(), Relay::start());
    let file = packed(folder.path(), MESSAGES, BYTES);
    let first = restore(relay.address, &file);
    relay.until_refused();
    let (broker, _) = awaiting(tempfile::tempdir().unwrap(), "");
    relay.pass(broker.admin, MESSAGES * BYTES / 3);
    relay.until_refused();
    drop(first);
    broker.until("it says so", || broker.ask("GET /readyz").contains("not ready: the cluster receives a restore"));
    fails_with(restore(broker.admin, &packed(folder.path(), 1, 10)).wait(), &["begun to restore another backup"]);

    relay.pass(broker.admin, MESSAGES * BYTES / 3);
    let second = restore(relay.address, &file);
    relay.until_refused();
    let (broker, address) = awaiting(broker.kill(), "");
    // Too little for the whole backup.
    relay.pass(broker.admin, MESSAGES * BYTES * 3 / 4);
    assert_eq!(second.wait().unwrap()["restored"], true);
    until_ready(&broker);
    assert_eq!(broker.call("GET /api/v1/queues", "").1["messages_max"], 4321);
    receive(address, MESSAGES, BYTES);

    let (broker, _) = awaiting(broker.terminate().1, "");
    until_ready(&broker);
    assert_eq!(restore(broker.admin, &file).wait().unwrap()["restored_before"], true);
}

#[test]
#[ignore = "e2e/test processes"]
fn the_largest_message_is_restored() {
    const BYTES: usize = (16 << 20) - 100;
    let (broker, address) = awaiting(tempfile::tempdir().unwrap(), "limits: { packet_bytes_max: 16777216 }");
    restore(broker.admin, &packed(broker.folder.path(), 1, BYTES)).wait().unwrap();
    until_ready(&broker);
    receive(address, 1, BYTES);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_cluster_that_awaits_no_restore_takes_none() {
    let scene = Scene::start();
    let file = packed(scene.broker.folder.path(), 1, 10);
    fails_with(restore(scene.broker.admin, &file).wait(), &["awaits no restore", "awaits_restore: true"]);
    assert_eq!(post(&scene.broker, &store(0, 1)), 409);
    assert!(!connected(scene.address, &Connect::kept(V5, "back-end")).1);

    let (broker, _) = awaiting(scene.broker.kill(), "");
    until_ready(&broker);
    fails_with(restore(broker.admin, &file).wait(), &["awaits no restore"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn requests_out_of_turn_and_invalid_records_are_refused() {
    let (broker, _) = awaiting(tempfile::tempdir().unwrap(), "");
    let begin = RestoreRequest::Begin { backup: 1, queues: None, message_queues: Vec::new() };
    for (request, status) in [
        (store(0, 1), 409),
        (RestoreRequest::Complete(1), 409),
        (begin, 200),
        (store(2, 1), 409),
        (store(0, u64::MAX), 400),
        (store(0, 1), 200),
        (RestoreRequest::Complete(2), 409),
    ] {
        broker.until(&format!("{request:?} gets {status}"), || post(&broker, &request) == status);
    }
    assert_eq!(broker.call("POST /api/v1/restore", "{}").0, 400);
    assert!(broker.ask("GET /healthz").contains(" 200 "));
}

#[test]
#[ignore = "e2e/test processes"]
fn k9_large_bodies_take_little_memory_even_if_many_come_at_once() {
    let (scene, (awaiting, _)) = (Scene::start(), awaiting(tempfile::tempdir().unwrap(), ""));
    awaiting.until("it takes requests", || post(&awaiting, &RestoreRequest::Restored) == 200);
    // Records of one byte each, and a text that an error would quote at six times its size.
    let records = [vec![1, 0, 0, 0, 0x80, 0x80, 0x80, 4], vec![7; 1 << 23]].concat();
    let text = |bytes| format!("\"{}\"", "\x7f".repeat(bytes)).into_bytes();
    for (broker, route, body, count, status, mib_max) in [
        (&scene.broker, "restore", records.clone(), 1, 409, 6),
        (&scene.broker, "publish", text(6 << 20), 1, 400, 40),
        (&scene.broker, "retained", text(20 << 20), 1, 422, 100),
        (&awaiting, "restore", records, 1, 400, 60),
        (&awaiting, "restore", vec![0xff; 12 << 20], 20, 400, 150),
    ] {
        let peak_mib = || {
            let status = fs::read_to_string(format!("/proc/{}/status", broker.process_id())).unwrap();
            status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10
        };
        let (before, admin) = (peak_mib(), broker.admin);
        let send = || Request::new(&format!("POST /api/v1/{route}")).body(&body).send(admin).unwrap().status;
        let statuses: Vec<u16> = std::thread::scope(|scope| {
            let senders: Vec<_> = (0..count).map(|_| scope.spawn(send)).collect();
            senders.into_iter().map(|sender| sender.join().unwrap()).collect()
        });
        // On a slow machine, the last ones wait too long for their turn.
        assert!(statuses.contains(&status) && statuses.iter().all(|one| [status, 503].contains(one)), "{statuses:?}");
        assert!(peak_mib() <= before + mib_max, "{route}: from {before} to {} MiB", peak_mib());
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_configuration_names_one_way_to_restore() {
    for (config, words) in [
        ("restore_from: s3://bucket/key", "awaits_restore: true"),
        ("restore_from: file\nawaits_restore: true", "either"),
    ] {
        let (status, folder) = Broker::spawn(tempfile::tempdir().unwrap(), config).wait();
        let log = fs::read_to_string(folder.path().join("log")).unwrap();
        assert!(!status.success() && log.contains(words), "{log}");
    }
}
