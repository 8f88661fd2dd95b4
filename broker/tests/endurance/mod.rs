//! Memory levels off while client ids, reply topics and temporary queues come and go, with presence, a quota and backups.
//!
//! Bounded tables look like leaks until they are full. They fill in the first half of the run, and only the second is judged. Long names
//! fill them sooner, and make a name that is never forgotten stand out.

use std::thread;
use std::time::{Duration, Instant};

use mqtt_broker::limits::SEEN_TOPICS_MAX;
use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::connected;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, PUBACK, SESSION_EXPIRY, V5, answer, four};

const CONFIG: &str = "presence: { enabled: true, offline_expiry_seconds: 10 }\n\
    quotas: [{ name: a, bytes_max: 1073741824, client_id_prefixes: [a-], queue_prefixes: [a-], topic_prefixes: [a/] }]";
const NODES: usize = 3;
/// Few, so that each makes snapshots.
const SHARDS: u16 = 2;
const CLIENT_ID_BYTES: usize = 1_000;
/// Between two visitors of one node.
const VISIT_INTERVAL: Duration = Duration::from_millis(80);
/// Between two temporary queues, and two measurements.
const ROUND: Duration = Duration::from_secs(2);
const ROUNDS_PER_BACKUP: usize = 20;
const GROWTH_MIB_PER_MINUTE_MAX: f64 = 0.5;

#[test]
#[ignore = "e2e/soak memory"]
fn memory_levels_off_under_a_churn_of_ids_topics_and_queues() {
    let minutes: u64 = std::env::var("MEMORY_MINUTES").map_or(14, |minutes| minutes.parse().unwrap());
    let cluster = &Cluster::start_with_shards(NODES, SHARDS, CONFIG);
    cluster.until_replicated();
    (0..NODES).for_each(|node| fill_topic_tables(cluster, node));
    let end = Instant::now() + Duration::from_secs(60 * minutes);
    let mut samples: [Vec<f64>; NODES] = Default::default();
    thread::scope(|scope| {
        for node in 0..NODES {
            scope.spawn(move || receive_visitors(cluster, node, end));
        }
        repeat(ROUND, end, |round| {
            let mib = [0, 1, 2].map(|node| cluster.brokers[node].memory_bytes() as f64 / f64::from(1 << 20));
            samples.iter_mut().zip(mib).for_each(|(samples, mib)| samples.push(mib));
            use_temporary_queue(cluster, round);
            if round % ROUNDS_PER_BACKUP == 0 {
                println!("round {round}: {mib:.1?} MiB");
                back_up(&cluster.brokers[round % NODES]);
            }
        });
    });
    let growth = samples.map(|samples| growth_per_minute(&samples[samples.len() / 2..], minutes as f64 / 2.0));
    println!("growth in the second half: {growth:.2?} MiB a minute");
    assert!(growth.iter().all(|growth| *growth <= GROWTH_MIB_PER_MINUTE_MAX), "memory does not level off");
}

/// Compares the medians of two halves, which the peaks of snapshots and backups do not move.
fn growth_per_minute(samples: &[f64], minutes: f64) -> f64 {
    let median = |samples: &[f64]| {
        let mut sorted = samples.to_vec();
        sorted.sort_by(f64::total_cmp);
        sorted[sorted.len() / 2]
    };
    let (earlier, later) = samples.split_at(samples.len() / 2);
    (median(later) - median(earlier)) / (minutes / 2.0)
}

/// Catches up after a delay, so that a busy machine does the same work.
fn repeat(interval: Duration, end: Instant, mut work: impl FnMut(usize)) {
    let mut next = Instant::now();
    for number in (0..).take_while(|_| Instant::now() < end) {
        work(number);
        next += interval;
        thread::sleep(next.saturating_duration_since(Instant::now()));
    }
}

fn reply_topic(node: usize, number: usize) -> String {
    format!("a/reply/{node}/{number:0200}")
}

fn fill_topic_tables(cluster: &Cluster, node: usize) {
    let mut service = connected(cluster.addresses[node], &Connect::clean(V5, &format!("a-service-{node}")));
    // A hash table grows once more after many of its keys were replaced.
    for number in 0..3 * SEEN_TOPICS_MAX {
        service.publish(0, &reply_topic(NODES + node, number), "reply");
    }
    service.publishes(2, "a/filled", &[], "");
}

/// Each visitor has a new client id, and gets a reply from another node on a new topic. Every other one leaves a session to expire.
fn receive_visitors(cluster: &Cluster, node: usize, end: Instant) {
    let service = Connect::clean(V5, &format!("a-service-{node}"));
    let mut service = connected(cluster.addresses[(node + 1) % NODES], &service);
    repeat(VISIT_INTERVAL, end, |number| {
        let connect = Connect::clean(V5, &format!("a-{node}-{number:0CLIENT_ID_BYTES$}")).will("a/gone", "gone");
        let connect = connect.with(&four(SESSION_EXPIRY, if number % 2 == 0 { 0 } else { 5 }));
        let (mut visitor, topic) = (connected(cluster.addresses[node], &connect), reply_topic(node, number));
        assert_eq!(visitor.subscribe(&topic, 1), 1);
        service.publishes(2, &topic, &[], "reply");
        let reply = visitor.gets("reply");
        visitor.send(&answer(PUBACK, reply.id));
        visitor.disconnect();
    });
}

fn use_temporary_queue(cluster: &Cluster, round: usize) {
    let (broker, path) = (&cluster.brokers[round % NODES], format!("/api/v1/message-queues/a-{round}"));
    let queue = format!(r#"{{"filters": ["a/jobs/{round}"], "groups": [{{"name": "workers"}}]}}"#);
    broker.until("the queue is ready", || broker.call(&format!("PUT {path}"), &queue).1["ready"] == true);
    let mut producer = connected(cluster.addresses[round % NODES], &Connect::clean(V5, "a-producer"));
    producer.publishes(2, &format!("a/jobs/{round}"), &[], &"job".repeat(1_000));
    producer.disconnect();
    broker.ask("GET /metrics");
    broker.ask("GET /api/v1/health");
    let deleted = broker.ask(&format!("DELETE {path}?discard=true"));
    assert!(deleted.starts_with("HTTP/1.1 204"), "{deleted}");
}

fn back_up(broker: &Broker) {
    let folder = tempfile::tempdir().unwrap();
    let taken = broker.ctl(["backup"]).arg(folder.path().join("backup")).output().unwrap();
    assert!(taken.status.success(), "{taken:?}");
}
