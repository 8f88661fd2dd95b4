//! Clusters of brokers that store their state in a database, or move to one.

use std::rc::Rc;
use std::time::{Duration, Instant};

use mqtt_admin_api::cluster::MemberState;
use mqtt_test_support::broker::{Broker, PATIENCE};
use mqtt_test_support::cluster::Plan;
use mqtt_test_support::ledger::load::{Load, Shape};
use mqtt_test_support::servers::{Postgres, Redis, Server};
use tokio::time::sleep;

use crate::storage::brokers::{beside, dial};

const NODES: usize = 3;
const SHAPE: Shape = Shape { publishers: 3, persistent: 4, passing: 0, contended: 0, pace: Duration::from_millis(10) };

/// What the brokers of a cluster have in common, and where each is.
pub(crate) struct Cluster {
    pub plan: Plan,
    factor: u8,
}

impl Cluster {
    pub(crate) fn new(factor: u8) -> Cluster {
        Cluster { plan: Plan::new(NODES), factor }
    }

    /// Starts a broker that stores its state at `place`, a line of the configuration.
    pub(crate) fn spawn(&self, number: usize, place: &str) -> Broker {
        let replication = format!("{{ factor: {}, shards: 6, take_over_after_seconds: 3 }}", self.factor);
        let config = format!("{}{place}\nreplication: {replication}", self.plan.config(number, 1));
        Broker::spawn(tempfile::tempdir().expect("a folder"), &config)
    }

    fn start(&self, place: &str) -> Vec<Broker> {
        let brokers: Vec<Broker> = (0..NODES).map(|number| self.spawn(number, place)).collect();
        until_whole(&brokers, self.factor);
        brokers
    }

    fn load(&self) -> Load {
        Load::start(self.plan.addresses.iter().map(|address| dial(*address)).collect(), SHAPE, 7)
    }
}

/// Waits until each broker has its part of the shards, and each shard all of its replicas.
pub(crate) fn until_whole(brokers: &[Broker], factor: u8) {
    for broker in brokers {
        broker.until_cluster("the cluster is whole", |cluster| {
            cluster.by_majority
                && cluster.replication_factor == Some(factor.into())
                && cluster.shards.without_leader == 0
                && cluster.shards.under_replicated == 0
                && cluster.members.len() == NODES
                && cluster.members.iter().all(|member| member.state == MemberState::Active && member.shards_led == 2)
        });
    }
}

pub(crate) fn until_led(broker: &Broker) {
    broker
        .until_cluster("every shard has a leader", |cluster| cluster.by_majority && cluster.shards.without_leader == 0);
}

/// Runs a test on the thread of its clients.
fn run(test: impl Future<Output = mqtt_test_support::ledger::history::History>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let violations = tokio::task::LocalSet::new().block_on(&runtime, test).violations();
    assert!(violations.is_empty(), "{} violations: {:?}", violations.len(), &violations[..violations.len().min(20)]);
}

async fn until_more_is_acknowledged(load: &Load, when: &str) {
    let (before, deadline) = (load.acknowledged(), Instant::now() + PATIENCE);
    while load.acknowledged() < before + 100 {
        assert!(Instant::now() < deadline, "{when}: nothing is acknowledged any more");
        sleep(Duration::from_millis(10)).await;
    }
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_the_only_replicas_of_a_broker_in_postgres_are_taken_over_when_it_is_killed_or_stands_still() {
    the_only_replicas_are_taken_over::<Postgres>();
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_the_only_replicas_of_a_broker_in_redis_are_taken_over_when_it_is_killed_or_stands_still() {
    the_only_replicas_are_taken_over::<Redis>();
}

fn the_only_replicas_are_taken_over<S: Server>() {
    run(async {
        let server = S::start();
        let place = format!("storage: {{ url: \"{}\" }}", S::url(server.address()));
        let cluster = Rc::new(Cluster::new(1));
        let mut brokers = cluster.start(&place);
        let load = cluster.load();
        load.until_subscribed(SHAPE.persistent, PATIENCE).await.expect("subscribed");
        until_more_is_acknowledged(&load, "at first").await;

        let killed = brokers.remove(1);
        drop(killed.kill());
        brokers = beside(move || {
            until_led(&brokers[0]);
            brokers
        })
        .await;
        until_more_is_acknowledged(&load, "after one was killed").await;
        brokers.insert(1, cluster.spawn(1, &place));
        brokers = beside(move || {
            until_whole(&brokers, 1);
            brokers
        })
        .await;

        let from = Instant::now();
        brokers[2].signal(libc::SIGSTOP);
        brokers = beside(move || {
            brokers[0].until_cluster("its shards are missed", |cluster| cluster.shards.without_leader != 0);
            until_led(&brokers[0]);
            brokers
        })
        .await;
        until_more_is_acknowledged(&load, "while one stands still").await;
        brokers[2].signal(libc::SIGCONT);
        load.stood_still(from.into(), Instant::now().into());
        brokers = beside(move || {
            brokers[2]
                .until("it says that it must be started again", || brokers[2].ask("GET /healthz").contains(" 503 "));
            brokers
        })
        .await;
        until_more_is_acknowledged(&load, "after that").await;
        drop(brokers.remove(2).kill());
        brokers.push(cluster.spawn(2, &place));
        let brokers = beside(move || {
            until_whole(&brokers, 1);
            brokers
        })
        .await;
        let history = load.finish(2 * PATIENCE).await.expect("all is acknowledged");
        drop((brokers, server));
        history
    });
}

#[test]
#[ignore = "e2e/test databases"]
fn k1_a_cluster_moves_from_files_to_a_database_and_back_one_broker_at_a_time() {
    run(async {
        let server = Postgres::start();
        let (files, database) = ("data_dir: FOLDER/data", format!("storage: {{ url: \"{}\" }}", server.own_url()));
        let cluster = Rc::new(Cluster::new(3));
        let mut brokers = cluster.start(files);
        let load = cluster.load();
        load.until_subscribed(SHAPE.persistent, PATIENCE).await.expect("subscribed");
        // The second time, each finds what it had left in the database.
        for place in [database.as_str(), files, &database] {
            for number in 0..NODES {
                until_more_is_acknowledged(&load, &format!("before node {number} moves")).await;
                drop(brokers.remove(number).kill());
                brokers.insert(number, cluster.spawn(number, place));
                brokers = beside(move || {
                    until_whole(&brokers, 3);
                    brokers
                })
                .await;
            }
            let stored = server.ask("SELECT count(DISTINCT node) FROM mqtt_broker.pieces");
            assert_eq!(stored, NODES.to_string());
        }
        let history = load.finish(2 * PATIENCE).await.expect("all is acknowledged");
        drop((brokers, server));
        history
    });
}
