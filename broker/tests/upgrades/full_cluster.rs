//! A cluster whose stores are full keeps every message through its upgrade, and then makes publishers wait and drops nothing (K14).

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use mqtt_test_support::broker::{Broker, program};
use mqtt_test_support::numbered::{Numbered, connected};
use mqtt_test_support::releases::{CLUSTER_VERSION, Release};
use mqtt_test_support::wire::{Connect, PUBACK, V5, answer};
use serde_json::Value;
use tempfile::{TempDir, tempdir};

use crate::upgrades::nodes::{Nodes, json};
use crate::upgrades::releases;

const NODES: usize = 3;
const STORE_BYTES: usize = 48 << 20;
const PAYLOAD_BYTES: usize = 32 << 10;
/// More than any queue can hold.
const STORE_MESSAGES: usize = STORE_BYTES / PAYLOAD_BYTES;
const DEVICES: usize = 12;
/// What each device is sent before the upgrade, and again after it.
const COMMANDS: usize = 4;
const FORGOTTEN: &str = "forgotten";
const QUEUE: &str = "/api/v1/message-queues/jobs";
/// Queues that have not changed for so long have felt all that was published.
const CALM: Duration = Duration::from_secs(3);

#[test]
#[ignore = "e2e/test upgrade"]
fn a_full_cluster_is_upgraded_without_a_loss_and_then_drops_nothing() {
    if let Some(previous) = releases::broker(Release::last().name) {
        is_upgraded(Release::last(), &previous);
    }
}

#[test]
#[ignore = "e2e/soak upgrades"]
fn full_clusters_of_older_releases_are_upgraded_without_a_loss() {
    for release in Release::older().filter(|release| release.has_long_queues()) {
        if let Some(previous) = releases::broker(release.name) {
            is_upgraded(release, &previous);
        }
    }
}

/// This build has filled the stores, by the rules of the last release.
#[test]
#[ignore = "e2e/soak upgrades"]
fn a_cluster_that_fills_before_it_is_finalized_loses_nothing_by_that() {
    is_upgraded(Release::last(), &program());
}

fn is_upgraded(release: Release, previous: &Path) {
    let mut cluster = Cluster { release, nodes: Nodes::new(NODES), brokers: Vec::new() };
    cluster.brokers = (0..NODES).map(|number| cluster.spawn(number, previous, tempdir().unwrap())).collect();
    cluster.until_whole();
    cluster.brokers[0].until_version(release.cluster_version);
    let address = cluster.nodes.clients[0];
    let declaration = r#"{"filters": ["jobs/#"], "groups": [{"name": "workers"}]}"#;
    assert_eq!(cluster.brokers[0].call(&format!("PUT {QUEUE}"), declaration).1["ready"], true);
    let mut forgotten = Numbered::subscribe(address, FORGOTTEN, PAYLOAD_BYTES);
    let mut devices: Vec<_> = (0..DEVICES).map(|n| Numbered::subscribe(address, &format!("device-{n}"), 64)).collect();
    // The session outgrows the budget of its shard. Under the rule for space, it stays below an equal share and is spared.
    let sent = STORE_MESSAGES / if release.has_space_rule() { 8 } else { 4 };
    forgotten.publish(address, 0..sent);
    let offered = 0..STORE_MESSAGES * 3 / 4;
    let jobs = if release.has_lossless_space() {
        cluster.offer_jobs(offered.clone())
    } else {
        cluster.publish_jobs(offered.clone())
    };
    cluster.calm_lengths();
    devices.iter_mut().for_each(|device| device.publish(address, 0..COMMANDS));
    let before = cluster.calm_lengths();
    println!("{} jobs, and sessions with {before:?} messages", jobs.len());
    assert!(jobs.len() < offered.len(), "the stores are not full");
    assert_eq!(before[DEVICES] == sent, release.has_space_rule(), "whether the session has all {sent} messages");
    assert_eq!(before[..DEVICES], [COMMANDS; DEVICES]);

    if release == Release::last() {
        (0..NODES).for_each(|number| cluster.restart(number));
    } else {
        cluster.restart_all();
    }
    assert_eq!(cluster.calm_lengths(), before, "before finalizing");
    cluster.finalize();
    assert_eq!(cluster.calm_lengths(), before, "after finalizing");
    assert_eq!(cluster.queue()["backlog"], jobs.len());

    let more = STORE_MESSAGES..STORE_MESSAGES + 16;
    assert_eq!(cluster.offer_jobs(more), BTreeSet::new(), "the largest queue has no room");
    cluster.serves_a_reader();
    // Cluster version 4 can fill a store beyond the reserve for small queues. Those then have room once the jobs are finished.
    let mut command_devices = || devices.iter_mut().for_each(|device| device.publish(address, COMMANDS..2 * COMMANDS));
    if release.has_space_rule() {
        command_devices();
    }
    forgotten.receive(address, sent - before[DEVICES]..sent);
    let stored = sent + jobs.len();
    cluster.finish_jobs(jobs);
    if !release.has_space_rule() {
        command_devices();
    }

    // The space of the jobs is free again. The session that outgrows it loses nothing, and its publisher goes on when it is read.
    forgotten.publish(address, sent..stored);
    let has_no_room = |number: &usize| !cluster.brokers[0].offer(FORGOTTEN, &job(*number), false);
    let end = (stored..sent + STORE_MESSAGES).find(has_no_room).expect("the stores do not fill");
    assert_eq!(cluster.calm_lengths()[DEVICES], end - sent);
    let (mut publisher, _) = connected(address, &Connect::clean(V5, "waits"));
    let id = publisher.publish(1, FORGOTTEN, &job(end));
    forgotten.receive(address, sent..end + 1);
    assert_eq!(publisher.answered(PUBACK, id), 0);
    devices.iter().for_each(|device| device.receive(address, 0..2 * COMMANDS));
}

struct Cluster {
    /// The release whose cluster version it begins with.
    release: Release,
    nodes: Nodes,
    brokers: Vec<Broker>,
}

impl Cluster {
    fn spawn(&self, number: usize, program: &Path, folder: TempDir) -> Broker {
        let settings = format!("replication: {{ shards: 4 }}\nstorage: {{ size_bytes: {STORE_BYTES} }}");
        let config = self.nodes.config(number, NODES, &settings);
        Broker::spawn_at_version(program, folder, &config, self.release.cluster_version)
    }

    fn restart(&mut self, number: usize) {
        let (_, folder) = self.brokers.remove(number).terminate();
        self.brokers.insert(number, self.spawn(number, &program(), folder));
        self.until_whole();
    }

    fn restart_all(&mut self) {
        let folders = Vec::from_iter(self.brokers.drain(..).map(Broker::kill));
        self.brokers = (0..).zip(folders).map(|(number, folder)| self.spawn(number, &program(), folder)).collect();
        self.until_whole();
    }

    fn until_whole(&self) {
        self.brokers.iter().for_each(Broker::until_ready);
        for broker in &self.brokers {
            broker.until("any node may fail", || json(broker, "GET /api/v1/cluster")["failover_ready"] == true);
        }
    }

    fn finalize(&self) {
        for broker in &self.brokers {
            broker.until("it is finalized", || {
                json(broker, "POST /api/v1/cluster/finalize")["cluster_version"] == CLUSTER_VERSION
            });
        }
    }

    fn queue(&self) -> Value {
        json(&self.brokers[0], &format!("GET {QUEUE}"))
    }

    /// The queued messages of the devices and then of the forgotten session, once they stay as they are.
    fn calm_lengths(&self) -> Vec<usize> {
        let (broker, mut lengths, mut changed) = (&self.brokers[0], Vec::new(), Instant::now());
        broker.until("the queues are calm", || {
            let list = json(broker, "GET /api/v1/sessions");
            let sessions = list["sessions"].as_array().into_iter().flatten();
            let now: Vec<_> = sessions.map(|session| session["queued_messages"].as_u64().unwrap() as usize).collect();
            if now != lengths {
                (lengths, changed) = (now, Instant::now());
            }
            lengths.len() == DEVICES + 1 && changed.elapsed() > CALM
        });
        lengths
    }

    /// Returns the jobs that had room.
    fn offer_jobs(&self, numbers: Range<usize>) -> BTreeSet<usize> {
        numbers.filter(|number| self.brokers[1].offer(&format!("jobs/{number}"), &job(*number), false)).collect()
    }

    /// The same for a release before 0.8, which refuses a publisher where this build makes it wait.
    fn publish_jobs(&self, numbers: Range<usize>) -> BTreeSet<usize> {
        let (mut client, _) = connected(self.nodes.clients[1], &Connect::clean(V5, "shop"));
        let is_accepted = |number: &usize| {
            let id = client.publish(1, &format!("jobs/{number}"), &job(*number));
            client.answered(PUBACK, id) == 0
        };
        numbers.filter(is_accepted).collect()
    }

    /// A connected client with a persistent session gets its messages. The session ends afterwards.
    fn serves_a_reader(&self) {
        let address = self.nodes.clients[0];
        let mut commands = Numbered::subscribe(address, "reader", 64);
        let (reader, _) = connected(address, &Connect::kept(V5, "reader"));
        commands.publish(address, 0..COMMANDS);
        drop(reader);
        commands.receive(address, 0..COMMANDS);
        assert_eq!(self.brokers[0].call("DELETE /api/v1/sessions/reader", "").0, 204);
    }

    /// A member must get exactly these jobs.
    fn finish_jobs(&self, mut jobs: BTreeSet<usize>) {
        let (mut member, _) = connected(self.nodes.clients[2], &Connect::clean(V5, "worker"));
        assert_eq!(member.subscribe("$share/workers/jobs/#", 1), 1);
        while !jobs.is_empty() {
            let message = member.message();
            let number = String::from_utf8_lossy(&message.payload[..8]).parse().unwrap();
            assert!(jobs.remove(&number) && message.payload == job(number).as_bytes(), "job {number}");
            member.send(&answer(PUBACK, message.id));
        }
        self.brokers[0].until("all jobs are finished", || self.queue()["backlog"] == 0);
        member.disconnect();
    }
}

fn job(number: usize) -> String {
    format!("{number:08}").repeat(PAYLOAD_BYTES / 8)
}
