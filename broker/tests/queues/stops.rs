//! Planned stops of brokers.

use std::fs;

use mqtt_test_support::cluster::Cluster;
use serde_json::json;

use super::scene::{Scene, declare, gets_only, member, until_figure};
use super::*;

const USE_ANOTHER_SERVER: u8 = 0x9c;

#[test]
#[ignore = "e2e/test processes"]
fn a_broker_that_stops_lets_members_finish_their_jobs() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    declare(&cluster.brokers[0], "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "queued"}]}));
    let (stopping, staying) = (cluster.addresses[2], cluster.addresses[0]);
    let kinds = [
        ("queued", Connect::clean(V5, "of-queue")),
        ("ephemeral", Connect::clean(V5, "ephemeral")),
        ("persistent", Connect::kept(V5, "persistent")),
    ];
    let mut members = kinds.each_ref().map(|(group, connect)| member(stopping, connect, group));
    let (mut publisher, _) = connected(staying, &Connect::clean(V5, "publisher"));
    publisher.publishes(2, "jobs/a", &[], "running");
    let running = members.each_mut().map(|member| member.message());
    let mut others = kinds.map(|(group, _)| member(staying, &Connect::clean(V5, &format!("other-{group}")), group));

    let (mut bystander, _) = connected(stopping, &Connect::clean(V5, "bystander"));
    let broker = cluster.brokers.remove(2);
    broker.signal(libc::SIGTERM);
    bystander.ended(USE_ANOTHER_SERVER);
    for (member, job) in members.iter_mut().zip(running) {
        member.nothing();
        member.send(&answer(PUBACK, job.id));
        member.ended(USE_ANOTHER_SERVER);
    }
    assert!(broker.wait().0.success());
    until_figure(&cluster.brokers[0], "jobs", "/backlog", 0);
    publisher.publishes(2, "jobs/a", &[], "next");
    others.iter_mut().for_each(|other| gets_only(other, &["next"]));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_broker_that_stops_keeps_old_and_new_jobs_until_its_only_member_has_joined_elsewhere() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let (stopping, staying, worker) = (cluster.addresses[2], cluster.addresses[0], Connect::clean(V5, "worker"));
    let (mut publisher, _) = connected(staying, &Connect::clean(V5, "publisher"));
    let mut before = member(stopping, &worker, "plain");
    publisher.publishes(2, "jobs/a", &[], "old");
    before.message();

    let broker = cluster.brokers.remove(2);
    broker.signal(libc::SIGTERM);
    before.ended(USE_ANOTHER_SERVER);
    publisher.publishes(2, "jobs/a", &[], "new");
    gets_only(&mut member(staying, &worker, "plain"), &["old", "new"]);
    assert!(broker.wait().0.success());
}

#[test]
#[ignore = "e2e/test processes"]
fn an_orderly_stop_of_all_nodes_logs_no_error() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let mut stop = |count| {
        let brokers = Vec::from_iter(cluster.brokers.drain(..count));
        brokers.iter().for_each(|broker| broker.signal(libc::SIGTERM));
        for (status, folder) in brokers.into_iter().map(Broker::wait) {
            let log = fs::read_to_string(folder.path().join("log")).unwrap();
            assert!(status.success() && !log.contains("ERROR") && !log.contains("the next start"), "{status}: {log}");
        }
    };
    // The last one may have got the leadership of groups that have no majority any more.
    stop(2);
    stop(1);
}

#[test]
#[ignore = "e2e/test processes"]
fn nodes_that_stop_at_once_do_not_report_their_closed_logs_as_a_fault() {
    // Whether a peer writes after a log is closed is a race.
    for _ in 0..4 {
        let mut cluster = Cluster::start(3, "");
        cluster.until_replicated();
        let brokers = std::mem::take(&mut cluster.brokers);
        brokers.iter().for_each(|broker| broker.signal(libc::SIGTERM));
        for (status, folder) in brokers.into_iter().map(Broker::wait) {
            let log = fs::read_to_string(folder.path().join("log")).unwrap();
            assert!(status.success() && !log.contains("ERROR") && !log.contains("log is closed"), "{status}: {log}");
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k10_zeros_at_the_end_of_the_log_are_damage_after_an_orderly_stop() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]}));
    scene.store(&["first", "the last job"]);
    let config = fs::read_to_string(scene.broker.path("broker.yaml")).unwrap();
    let (_, folder) = scene.broker.terminate();
    let segment = folder.path().join("data/log-0000000000000001");
    let mut bytes = fs::read(&segment).unwrap();
    let last = bytes.windows(12).position(|window| window == b"the last job").unwrap();
    bytes[last..].fill(0);
    fs::write(segment, bytes).unwrap();

    let broker = Broker::spawn(folder, config.split_once("\nadmin:").unwrap().0);
    let log = || fs::read_to_string(broker.path("log")).unwrap();
    broker.until("it names the damage", || log().contains("the replica is damaged"));
}
