//! With the default settings, a job is lost neither to a rejection, nor to a reader that joins by accident, nor to a planned stop.

use std::fs;

use mqtt_test_support::cluster::Cluster;
use serde_json::json;

use super::presence::ctl;
use super::scene::*;
use super::*;

const SHARED: &str = "$share/workers/jobs/#";

fn declare_jobs(broker: &Broker) {
    declare(broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]}));
}

fn publish(address: SocketAddr, payloads: &[&str]) {
    let (mut publisher, _) = connected(address, &Connect::clean(V5, "publisher"));
    payloads.iter().for_each(|payload| publisher.publishes(2, "jobs/a", &[], payload));
}

fn reject(worker: &mut Client) {
    let job = worker.message();
    worker.send(&answer_with(PUBACK, job.id, 0x80));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_rejected_job_is_a_dead_letter_that_survives_a_restore_and_is_redriven() {
    let old = Cluster::start(1, "");
    declare_jobs(&old.brokers[0]);
    publish(old.addresses[0], &["job"]);
    reject(&mut member(old.addresses[0], &Connect::clean(V5, "worker"), "workers"));
    until_figure(&old.brokers[0], "jobs:dead", "/messages", 1);
    let (status, answer) = call(&old.brokers[0], "DELETE", "jobs", "");
    assert!(status == 409 && answer.to_string().contains("jobs:dead holds 1"), "{answer}");
    let file = old.pki.path().join("backup");
    ctl(&old.brokers[0], &format!("backup {}", file.display()));

    let new = Cluster::start(1, &format!("restore_from: {}", file.display()));
    let broker = &new.brokers[0];
    until_figure(broker, "jobs:dead", "/messages", 1);
    ctl(broker, "queue redrive jobs:dead");
    gets_only(&mut member(new.addresses[0], &Connect::clean(V5, "worker"), "workers"), &["job"]);
    until_figure(broker, "jobs", "/messages", 0);
    succeeds(broker, "DELETE", "jobs", "");
    assert_eq!(call(broker, "GET", "jobs:dead", "").0, 404);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_reader_that_may_not_join_learns_the_rule_and_takes_no_job() {
    let folder = tempfile::tempdir().unwrap();
    let rules = folder.path().join("acl");
    fs::write(&rules, format!("topic readwrite jobs/#\nclient worker\ntopic read {SHARED}\n")).unwrap();
    let scene = Scene::configured(&format!("auth: {{ acl_file: {}, client_id: any }}", rules.display()));
    declare_jobs(&scene.broker);
    scene.store(&["job"]);
    for (client_id, qos, code, words) in
        [("viewer", 1, 0x87, "`topic read $share/workers/jobs/#`"), ("worker", 0, 0x80, "QoS 1")]
    {
        let mut client = scene.connect(&Connect::clean(V5, client_id));
        assert_eq!(client.subscribe(SHARED, qos), code);
        scene.broker.until(words, || scene.ctl(&format!("why {client_id}")).contains(words));
    }
    gets_only(&mut scene.member("workers", "worker"), &["job"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_stopping_node_keeps_shared_jobs_until_their_only_member_has_joined_elsewhere() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let connect = Connect::clean(V5, "worker");
    let mut worker = member(cluster.addresses[2], &connect, "workers");
    publish(cluster.addresses[0], &["1", "2", "3"]);
    let stopping = cluster.brokers.remove(2);
    stopping.signal(libc::SIGTERM);
    worker.time_to_end();
    let jobs = take(&mut member(cluster.addresses[1], &connect, "workers"), 3);
    assert_eq!(Vec::from_iter(jobs.iter().map(text_of)), ["1", "2", "3"]);
    assert!(stopping.wait().0.success());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_persistent_member_on_a_stopping_node_loses_its_turns() {
    let cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let mut busy = member(cluster.addresses[2], &Connect::kept(V5, "busy"), "workers");
    publish(cluster.addresses[0], &["long"]);
    let long = busy.message();
    let mut idle = member(cluster.addresses[1], &Connect::clean(V5, "idle"), "workers");
    let (mut bystander, _) = connected(cluster.addresses[2], &Connect::clean(V5, "bystander"));
    cluster.brokers[2].signal(libc::SIGTERM);
    bystander.time_to_end();
    // The mark is announced at the tick at which the bystander goes, and has one link to pass.
    idle.nothing();
    let began = Instant::now();
    publish(cluster.addresses[0], &["1", "2", "3", "4"]);
    assert_eq!(Vec::from_iter(take(&mut idle, 4).iter().map(text_of)), ["1", "2", "3", "4"]);
    assert!(began.elapsed().as_secs() < 9, "they have waited for the drain");
    busy.send(&answer(PUBACK, long.id));
}
