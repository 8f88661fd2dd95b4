//! Clusters in which a release and this build run side by side.

use std::net::SocketAddr;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, Instant};

use mqtt_admin_api::cluster::finalize_cluster;
use mqtt_test_support::broker::{Broker, PATIENCE, program};
use mqtt_test_support::client::Client;
use mqtt_test_support::ledger::client::{Dial, Wire};
use mqtt_test_support::ledger::load::{Load, Shape};
use mqtt_test_support::numbered::Numbered;
use mqtt_test_support::releases::{CLUSTER_VERSION, Release};
use mqtt_test_support::wire::{Connect, V5};
use tempfile::tempdir;
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::upgrades::nodes::{Alone, FILES, Nodes, files, log, ready};
use crate::upgrades::{
    default_dead_letters, long_queues, read_rules, receipts, rejections_and_terms, releases, state, stored_users,
    suspensions,
};

const NODES: usize = 3;
const SHAPE: Shape = Shape { publishers: 2, persistent: 4, passing: 0, contended: 0, pace: Duration::from_millis(20) };
/// The limit that the previous release has for one queue, which is long enough for queue segments.
const QUEUE_LIMIT: usize = 100;
const DECLARE: &str = "PUT /api/v1/message-queues/jobs";
const DECLARATION: &str = r#"{"filters": ["jobs/#"]}"#;

type Step = fn(&Broker, SocketAddr, &str);
/// What the previous release stores under a name, and what takes it after the upgrade.
const STORES: [(Step, Step); 7] = [
    (read_rules::store, read_rules::check),
    (rejections_and_terms::store, rejections_and_terms::check),
    (stored_users::store, stored_users::check),
    (suspensions::store, suspensions::check),
    (suspensions::store_set_aside, suspensions::check_set_aside),
    (receipts::store, receipts::check),
    (default_dead_letters::store, default_dead_letters::check),
];

fn number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect(variable))
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_cluster_is_upgraded_rolled_back_and_finalized_under_load_and_loses_nothing() {
    let (release, seed) = (Release::last(), number("UPGRADE_SEED", 1) as u64);
    println!("from release {}, with UPGRADE_SEED={seed}", release.name);
    let Some(previous) = releases::broker(release.name) else { return };
    let (report, acknowledged) = watch::channel(0);
    let mut cluster = Cluster { release, nodes: Nodes::new(NODES), brokers: Vec::new(), acknowledged, restarts: 0 };
    cluster.brokers = (0..NODES).map(|number| cluster.spawn(number, &previous, tempdir().unwrap())).collect();
    cluster.until_whole();
    let clients = cluster.nodes.clients.clone();
    state::store(&cluster.brokers[0], clients[0]);
    long_queues::store(&cluster.brokers[0], clients[0]);
    STORES.iter().for_each(|(store, _)| store(&cluster.brokers[0], clients[0], "log"));
    let mut long = Numbered::subscribe(clients[0], "long", 32 << 10);
    long.publish(clients[1], 0..QUEUE_LIMIT + 10);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (history, cluster) = tokio::task::LocalSet::new().block_on(&runtime, async {
        let load = Load::start(clients.iter().copied().map(dial).collect(), SHAPE, seed);
        load.until_subscribed(SHAPE.persistent, PATIENCE).await.unwrap();
        let upgrade = tokio::task::spawn_blocking(move || cluster.upgrade(&previous));
        while !upgrade.is_finished() {
            report.send_replace(load.acknowledged());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let cluster = upgrade.await.unwrap();
        (load.finish(2 * PATIENCE).await.unwrap(), cluster)
    });
    println!("{} published, {} delivered", history.published.len(), history.delivered.len());
    let violations = history.violations();
    assert!(violations.is_empty(), "{} violations: {:?}", violations.len(), &violations[..violations.len().min(20)]);
    state::check(clients[1]);
    long_queues::check(&cluster.brokers[1], clients[1]);
    STORES.iter().for_each(|(_, check)| check(&cluster.brokers[1], clients[1], "log"));
    cluster.outgrows_its_limits(long);
}

struct Cluster {
    /// The release that has founded it.
    release: Release,
    nodes: Nodes,
    brokers: Vec<Broker>,
    /// How many messages of the load are acknowledged.
    acknowledged: watch::Receiver<usize>,
    restarts: usize,
}

impl Cluster {
    fn upgrade(mut self, previous: &Path) -> Cluster {
        let raises_version = self.release.cluster_version < CLUSTER_VERSION;
        for _ in 0..number("UPGRADE_ROLLBACKS", 1) {
            (0..NODES).for_each(|number| self.restart(number, &program()));
            self.until_version(self.release.cluster_version);
            (0..NODES).for_each(|number| self.restart(number, previous));
        }
        (1..NODES).for_each(|number| self.restart(number, &program()));
        if raises_version {
            let refused = self.brokers[1].ask("POST /api/v1/cluster/finalize");
            assert!(refused.contains(" 409 "), "a member is older: {refused}");
            assert!(refused.contains(&format!("without cluster version {CLUSTER_VERSION}")), "{refused}");
        }
        self.restart(0, &program());
        self.until_version(self.release.cluster_version);
        let broker = &self.brokers[1];
        broker.until("it is finalized", || {
            broker.answer(finalize_cluster()).is_some_and(|done| done.cluster_version == u32::from(CLUSTER_VERSION))
        });
        self.until_version(CLUSTER_VERSION);
        self.until_more_is_acknowledged();
        if raises_version {
            self.refuses(2, previous);
        } else {
            // Finalizing has changed nothing, so the way back is still open.
            self.restart(2, previous);
            self.restart(2, &program());
        }
        self
    }

    /// The finalized cluster keeps its class until that is deleted.
    fn outgrows_its_limits(&self, mut long: Numbered) {
        let (broker, address) = (&self.brokers[0], self.nodes.clients[0]);
        let earlier_segments = broker.queue_segments();
        long.publish(address, QUEUE_LIMIT + 10..QUEUE_LIMIT + 20);
        assert_eq!(broker.call("PUT /api/v1/queues", "{}").0, 200);
        broker.until("the shards know it", || !broker.ask("GET /api/v1/sessions").contains(r#""queue_class":"long""#));
        long.publish(address, QUEUE_LIMIT + 20..3 * QUEUE_LIMIT);
        broker.until("it has new queue segments", || {
            broker.queue_segments().iter().any(|name| !earlier_segments.contains(name))
        });
        long.receive(self.nodes.clients[2], 20..3 * QUEUE_LIMIT);
        assert_eq!(broker.call(DECLARE, DECLARATION).1["ready"], true);
    }

    /// The previous release does not start on the data of a finalized cluster, and the node comes back with this build.
    fn refuses(&mut self, number: usize, previous: &Path) {
        let broker = self.brokers.remove(number);
        let recorded = || std::fs::read(broker.path("data/identity")).is_ok_and(|file| file[20] == CLUSTER_VERSION);
        broker.until("its identity record begins with the new version", recorded);
        let (_, folder) = broker.terminate();
        let before = files(folder.path());
        let (status, folder) = self.spawn(number, previous, folder).wait();
        assert_eq!(status.code(), Some(1), "{}", log(folder.path()));
        // It counts a start and begins a segment before it reads the format.
        let after = files(folder.path());
        let changed = before.iter().filter(|(name, checksum)| after.get(*name) != Some(checksum));
        let changed: Vec<&String> = changed.map(|(name, _)| name).filter(|name| !name.starts_with("node")).collect();
        assert!(changed.is_empty(), "{changed:?}");
        self.brokers.insert(number, self.spawn(number, &program(), folder));
        self.until_whole();
        let log = log(self.brokers[number].folder.path());
        assert!(!log.contains("damaged") && !log.contains("older copy"), "{log}");
        self.until_more_is_acknowledged();
    }

    /// Nodes are stopped and killed in turn.
    fn restart(&mut self, number: usize, program: &Path) {
        self.restarts += 1;
        let broker = self.brokers.remove(number);
        let folder = if self.restarts.is_multiple_of(2) { broker.kill() } else { broker.terminate().1 };
        self.brokers.insert(number, self.spawn(number, program, folder));
        self.until_whole();
        self.until_more_is_acknowledged();
    }

    fn spawn(&self, number: usize, program: &Path, folder: tempfile::TempDir) -> Broker {
        let class = format!("{{ name: long, client_id: long, messages_max: {QUEUE_LIMIT} }}");
        let settings = format!(
            "replication: {{ shards: 4 }}\nqueues: {{ classes: [{class}] }}\n{}",
            read_rules::settings(self.release)
        );
        self.nodes.spawn(number, program, folder, NODES, &settings)
    }

    fn until_whole(&self) {
        for broker in &self.brokers {
            broker.until("it is ready", || broker.ask("GET /readyz").contains(" 200 "));
        }
        for broker in &self.brokers {
            broker.until_cluster("any node may fail", |cluster| cluster.failover_ready);
        }
    }

    fn until_version(&self, version: u8) {
        for broker in &self.brokers {
            let what = format!("the cluster version is {version}");
            broker.until_cluster(&what, |cluster| cluster.cluster_version == u32::from(version));
        }
    }

    fn until_more_is_acknowledged(&self) {
        let wanted = *self.acknowledged.borrow() + number("UPGRADE_MESSAGES", 30);
        self.brokers[0].until("more messages are acknowledged", || *self.acknowledged.borrow() >= wanted);
    }
}

fn dial(address: SocketAddr) -> Dial {
    Rc::new(move || {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let wire: Wire = Box::new(stream);
            Ok(wire)
        })
    })
}

#[test]
#[ignore = "e2e/test upgrade"]
fn a_new_cluster_has_the_newest_version() {
    let (alone, nodes) = (Alone::new(FILES), Nodes::new(1));
    for broker in [alone.spawn(&program(), tempdir().unwrap()), nodes.spawn(0, &program(), tempdir().unwrap(), 1, "")] {
        broker.until_cluster("it has the newest version", |cluster| {
            cluster.cluster_version == u32::from(CLUSTER_VERSION)
        });
    }
}

/// The only replica of a shard moves from this build to the release, and on to this build.
#[test]
#[ignore = "e2e/test upgrade"]
fn snapshots_travel_in_both_directions() {
    const ONE_REPLICA: &str = "replication: { shards: 1, factor: 1 }";
    let release = Release::last();
    let Some(previous) = releases::broker(release.name) else { return };
    let nodes = Nodes::new(NODES);
    let start =
        |number, program: &Path, more: &str| ready(nodes.spawn(number, program, tempdir().unwrap(), number + 1, more));

    // In a small store, this build soon makes snapshots, and purges what they cover.
    let founder = nodes.config(0, 1, &format!("{ONE_REPLICA}\nstorage: {{ size_bytes: 16777216 }}"));
    let first = Broker::start_at_version(tempdir().unwrap(), &founder, release.cluster_version);
    state::store(&first, nodes.clients[0]);
    (0..2).for_each(|_| write_until_snapshot(&first, nodes.clients[0]));

    let second = start(1, &previous, ONE_REPLICA);
    hand_over(first, 0, &second);
    // The previous release makes a snapshot of its own after 64 MiB. Until then it sends the one that it got.
    if number("UPGRADE_SNAPSHOT", 0) == 1 {
        write_until_snapshot(&second, nodes.clients[1]);
    }

    let third = start(2, &program(), ONE_REPLICA);
    hand_over(second, 1, &third);
    state::check(nodes.clients[2]);
}

/// The names of a broker's snapshot files of the first shard.
fn snapshots(broker: &Broker) -> Vec<String> {
    let names =
        std::fs::read_dir(broker.path("data")).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with("snapshot-0001-")).collect()
}

/// Replaces a large retained message until the broker has a new snapshot.
fn write_until_snapshot(broker: &Broker, address: SocketAddr) {
    const RETAINED_AT_QOS_1: u8 = 3;
    let before = snapshots(broker);
    let mut client = Client::dial(address, V5);
    client.send(&Connect::clean(V5, "writer").bytes());
    client.accepted();
    let (large, deadline) = ("x".repeat(128 << 10), Instant::now() + 4 * PATIENCE);
    while snapshots(broker).iter().all(|name| before.contains(name)) {
        assert!(Instant::now() < deadline, "no new snapshot");
        client.publishes(RETAINED_AT_QOS_1, "filler", &[], &large);
    }
}

/// A node leaves the cluster, and the other one takes its shard.
fn hand_over(from: Broker, number: usize, to: &Broker) {
    to.until("it may leave", || to.ask(&format!("POST /api/v1/cluster/members/node-{number}/leave")).contains(" 202 "));
    to.until_cluster("the other one has left", |cluster| {
        cluster.members.len() == 1 && cluster.shards.without_leader == 0
    });
    assert!(!snapshots(to).is_empty(), "it got a snapshot: its log is too short to make one");
    drop(from);
}
