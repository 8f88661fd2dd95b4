//! Metrics, `$SYS` topics and the routes beside the API, from running brokers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::wire::{Connect, V5};
use serde_json::{Map, Value};

use super::Interface;
use crate::compatibility::connected;

pub(super) fn add(interface: &mut Interface) {
    let (folder, plain) = (tempfile::tempdir().unwrap(), free_address());
    Authority::new(folder.path(), "ca").sign("own", &["localhost"]);
    let config = format!(
        "node: {{ workers: 1 }}\nreplication: {{ shards: 1 }}\nsys_client_events: true\nprobe_interval_seconds: 0\n\
         listeners:\n- url: 'mqtt://{plain}'\n- url: 'mqtts://{}'\n  \
         tls: {{ certificates: [{{ cert_file: FOLDER/own.crt, key_file: FOLDER/own.key }}] }}",
        free_address()
    );
    let alone = Broker::start(folder, &config);
    for path in ["/", "/healthz", "/readyz", "/metrics"] {
        alone.until(&format!("{path} is served"), || alone.ask(&format!("GET {path}")).starts_with("HTTP/1.1 200 "));
        interface.add(format!("route GET {path} 200"));
    }
    // The metrics of message queues have samples, and so labels, only where there is one.
    let queue = r#"{"filters": ["jobs/#"], "groups": [{"name": "workers"}]}"#;
    alone.until("a queue is ready", || {
        alone.ask_with("PUT /api/v1/message-queues/jobs", queue).contains(r#""ready":true"#)
    });
    add_metrics(interface, &alone.ask("GET /metrics"));
    add_sys_topics(interface, plain);

    // Some metrics have samples only where a shard has followers.
    let cluster = Cluster::start(3, "");
    cluster.brokers[0].until("a leader reports its followers", || {
        let mut scrapes = cluster.brokers.iter().map(|broker| broker.ask("GET /metrics"));
        let with_followers = scrapes.find(|scrape| scrape.contains("\nmqtt_broker_replication_lag_entries{"));
        with_followers.map(|scrape| add_metrics(interface, &scrape)).is_some()
    });
}

fn add_metrics(interface: &mut Interface, scrape: &str) {
    for family in scrape.split("\n# TYPE ").skip(1) {
        let mut lines = family.lines();
        let (name, kind) = lines.next().unwrap().split_once(' ').unwrap();
        interface.add(format!("metric {name} {kind}"));
        let samples = lines.filter(|line| !line.starts_with('#'));
        let label_sets = samples.filter_map(|sample| Some(sample.split_once('{')?.1.rsplit_once('}')?.0));
        for (label, value) in label_sets.flat_map(|set| set.split(',')).filter_map(|pair| pair.split_once('=')) {
            interface.add(format!("label {name} {label}"));
            // The values of other labels depend on the installation.
            if label == "reason" {
                interface.add(format!("label {name} {label}={}", value.trim_matches('"')));
            }
        }
    }
}

fn add_sys_topics(interface: &mut Interface, address: SocketAddr) {
    let mut subscriber = connected(address, &Connect::clean(V5, "subscriber"));
    assert_eq!(subscriber.subscribe("$SYS/#", 0), 0);
    connected(address, &Connect::clean(V5, "ID")).disconnect();
    // Until the client has come and gone, and a whole report lies between two messages of one topic. Reports come every second.
    let (mut topics, mut has_repeated) = (BTreeSet::new(), false);
    for _ in 0..1000 {
        let message = subscriber.message();
        if message.topic.contains("/subscriber/") {
            continue;
        }
        interface.add(format!("topic {}", message.topic));
        for field in serde_json::from_slice::<Map<String, Value>>(&message.payload).unwrap_or_default().keys() {
            interface.add(format!("topic {} {field}", message.topic));
        }
        has_repeated |= !topics.insert(message.topic);
        if has_repeated && topics.contains("$SYS/broker/clients/ID/disconnected") {
            return;
        }
    }
    panic!("no event of a client that has left, among {topics:?}");
}
