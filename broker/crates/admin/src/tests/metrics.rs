//! `/metrics`, and the page of the manual that lists them.

use mqtt_cluster::control::status::Waiting;
use mqtt_frontend::worker::PublishedCounters;

use super::*;

/// The reasons that are not counted by workers.
const CLUSTER_REASONS: [(&str, &str); 5] = [
    ("node_not_reached", "The link to the node of a connected subscriber was down or full"),
    ("queue_expired", "The message has expired in the queue of a persistent session, or in a message queue"),
    ("queue_full", "The queue of a persistent session was at its own limit"),
    ("retained_full", "The shard had no capacity for another retained message"),
    (
        "retained_share",
        "The publisher's user would have had more retained messages in the shard than were left for others",
    ),
];

#[tokio::test]
async fn metrics_add_the_workers_up_and_tell_drops_by_reason() {
    let totals = Totals { refused_retained_full: 9, queued_items: 8, ..Totals::default() };
    let address = start(Status { forwards_dropped: 5, totals, ..healthy() }, None).await;
    let (_, body) = ask(address, "GET /metrics", "").await;
    for line in [
        "mqtt_broker_messages_received_total 14",
        "mqtt_broker_messages_dropped_total{reason=\"too_large\"} 6",
        "mqtt_broker_messages_dropped_total{reason=\"node_not_reached\"} 5",
        "mqtt_broker_messages_dropped_total{reason=\"retained_full\"} 9",
        "mqtt_broker_queued_messages 8",
        "mqtt_broker_members 1",
        "mqtt_broker_cluster_connections 4",
        "mqtt_broker_cluster_sessions 2",
        "mqtt_broker_shards 16",
        "mqtt_broker_serving 1",
    ] {
        assert!(body.contains(line), "no {line:?} in\n{body}");
    }
}

#[tokio::test]
async fn publishers_that_wait_are_shown_and_leave_the_node_alive_and_ready() {
    let waiting = Waiting { publishers: 3, publishers_for_store: 2, bytes: 700, since_ms: Some(0) };
    let address = start(Status { waiting, ..healthy() }, None).await;
    let (_, metrics) = ask(address, "GET /metrics", "").await;
    for line in ["{cause=\"store\"} 2", "{cause=\"limit\"} 1", "_bytes 700"] {
        assert!(metrics.contains(&format!("\nmqtt_broker_publishers_waiting{line}\n")), "no {line} in\n{metrics}");
    }
    assert!(ask(address, "GET /api/v1/node", "").await.1.contains(r#""waiting":{"publishers":3,"#));
    for probe in ["GET /healthz", "GET /readyz"] {
        assert_eq!(ask(address, probe, "").await.0, 200, "{probe}");
    }
}

#[tokio::test]
async fn metrics_are_well_formed_and_each_is_explained_once() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /metrics", "").await;
    assert_eq!(code, 200);
    let body = body.strip_suffix("# EOF\n").expect("the end is marked");
    let mut explained = std::collections::BTreeMap::new();
    let mut samples = std::collections::BTreeSet::new();
    for line in body.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, words) = help.split_once(' ').unwrap();
            assert!(words.len() > 1 && !words.ends_with(".."), "{line}");
            assert_eq!(explained.insert(name.to_owned(), None), None, "{name} is explained twice");
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            let (name, kind) = kind.split_once(' ').unwrap();
            explained.get_mut(name).unwrap().replace(kind.to_owned());
        } else {
            let (sample, value) = line.rsplit_once(' ').unwrap();
            assert!(value.parse::<f64>().is_ok(), "{line}");
            assert!(samples.insert(sample), "{sample} is there twice");
            let name = sample.split('{').next().unwrap();
            let (family, kind) = match name.rsplit_once('_') {
                Some((family, "total")) => (family, "counter"),
                Some((family, "bucket" | "sum" | "count")) => (family, "histogram"),
                _ => (name, "gauge"),
            };
            assert_eq!(explained.get(family).and_then(Option::as_deref), Some(kind), "{line}");
            // Those of the process have the names that Prometheus gives them everywhere.
            assert!(["mqtt_broker_", "mqtt_thread_", "process_"].iter().any(|start| name.starts_with(start)), "{line}");
        }
    }
    let counters = PublishedCounters::default().named();
    let drops = counters.iter().filter(|(name, ..)| name.starts_with("dropped_")).count();
    let told = samples.iter().filter(|sample| sample.starts_with("mqtt_broker_messages_dropped_total{")).count();
    // The reasons that are not counted by workers: other nodes' links, queues, and retained messages.
    assert_eq!(told, drops + CLUSTER_REASONS.len());
    let refusals = counters.iter().filter(|(name, ..)| name.starts_with("refused_")).count();
    let told = samples.iter().filter(|sample| sample.starts_with("mqtt_broker_refused_total{")).count();
    assert_eq!(told, refusals);
}

/// To update the page: `UPDATE_DOCS=1 cargo test --lib the_list_of_metrics`.
#[tokio::test]
async fn the_list_of_metrics_in_the_documentation_is_made_of_what_is_served() {
    let address = start(healthy(), None).await;
    let (_, body) = ask(address, "GET /metrics", "").await;
    let mut page = String::from(
        "# Metrics of a broker\n\n\
         <!-- Generated from what `/metrics` serves, by `UPDATE_DOCS=1 cargo test --lib the_list_of_metrics`. -->\n\n\
         `GET /metrics` of the admin address answers in the text format of OpenMetrics. It needs no token unless\n\
         `admin.open_metrics` is false, but names clients, users and rules only to a request that may also read the admin API.\n\
         Each broker reports about itself, or about the cluster as it sees it. The names are stable.\n\n\
         | metric | type | meaning |\n| --- | --- | --- |\n",
    );
    let mut help = "";
    for line in body.lines() {
        if let Some(line) = line.strip_prefix("# HELP ") {
            help = line.split_once(' ').unwrap().1;
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|line| line.split_once(' ')) {
            let total = if kind == "counter" { "_total" } else { "" };
            page.push_str(&format!("| `{name}{total}` | {kind} | {help} |\n"));
        }
    }
    let counters = PublishedCounters::default().named();
    for family in ["messages_dropped", "refused"] {
        page.push_str(&format!(
            "\n## `mqtt_broker_{family}_total`, by `reason`\n\n| reason | meaning |\n| --- | --- |\n"
        ));
        for sample in body.lines() {
            let reason = sample.strip_prefix(&format!("mqtt_broker_{family}_total{{reason=\""));
            let Some(reason) = reason.and_then(|rest| rest.split('"').next()) else { continue };
            let counter = format!("{}_{reason}", family.trim_start_matches("messages_"));
            let by_workers = counters.iter().find(|(name, ..)| *name == counter).map(|(_, help, _)| help.trim());
            let by_cluster = CLUSTER_REASONS.iter().find(|(name, _)| *name == reason).map(|(_, help)| *help);
            let meaning = by_workers.or(by_cluster).unwrap_or_else(|| panic!("{reason} is not in CLUSTER_REASONS"));
            page.push_str(&format!("| `{reason}` | {} |\n", meaning.trim_end_matches('.')));
        }
    }
    page.push_str("\nThe metrics of the operator are listed in [Monitoring](../operating/monitoring.md).\n");
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/src/reference/metrics.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap_or_default();
    assert!(stored == page, "docs/src/reference/metrics.md is stale: run this test with UPDATE_DOCS=1");
}
