//! `GET /metrics`: the text format of Prometheus. Names are stable; each is prefixed `mqtt_broker_`, but for those that every process
//! has and those of threads and message queues.

mod families;
mod findings;
mod message_queues;
mod outlook;
mod process;
mod suspensions;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Extension;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use mqtt_auth::sources::SourceStatus;
use mqtt_cluster::control::status::{Lag, Status};
use mqtt_cluster::node::network::NetworkStatus;
use mqtt_frontend::listener::ListenerState;
use mqtt_model::identity::NodeId;
use mqtt_runtime::latency::Latencies;
use mqtt_runtime::steps;
use mqtt_shard::space::quota::QuotaOutlook;
use mqtt_storage::Health;
use prometheus_client::encoding::text;

use self::families::Families;
use super::authorization::Caller;
use super::cluster::{cluster_of, has_contact};
use super::{AdminState, Shared, SharedState, health};

const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Worker counters that can also decrease.
const GAUGES: [&str; 2] = ["connections", "sessions"];

pub(super) async fn scrape(State(shared): SharedState, caller: Option<Extension<Caller>>) -> Response {
    match write(&shared, caller.is_some()).await {
        Ok(out) => ([(header::CONTENT_TYPE, CONTENT_TYPE)], out).into_response(),
        Err(fmt::Error) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

async fn write(shared: &Shared, names_clients: bool) -> Result<String, fmt::Error> {
    let (of_queues, mut out) = (message_queues::metrics(shared).await, String::new());
    of_broker(shared, names_clients).write("mqtt_broker", &mut out)?;
    of_queues.write("mqtt_message_queue", &mut out)?;
    of_threads().write("mqtt_thread", &mut out)?;
    process::metrics().write("process", &mut out)?;
    text::encode_eof(&mut out)?;
    Ok(out)
}

fn of_broker(shared: &Shared, names_clients: bool) -> Families {
    let (node, mut metrics) = (&shared.node, Families::default());
    let status = node.cluster.status.borrow().clone();
    add_counters(&mut metrics, node, &status);
    add_listeners(&mut metrics, node);
    add_latencies(&mut metrics, node, &status);
    add_replication(&mut metrics, &status);
    add_levels(&mut metrics, shared, &status);
    outlook::add(&mut metrics, node, &status, names_clients);
    add_quotas(&mut metrics, &status);
    findings::add_faults(&mut metrics, shared);
    add_auth_sources(&mut metrics, node);
    findings::add_consumers(&mut metrics, node);
    suspensions::add(&mut metrics, node, names_clients);
    add_network(&mut metrics, &node.cluster.network.borrow());
    metrics
}

fn of_threads() -> Families {
    let mut metrics = Families::default();
    let longest = steps::longest().into_iter().map(|(thread, step)| (thread, step.as_secs_f64()));
    let help = "The longest time for which an event loop was held up within about the last minute, by thread";
    metrics.gauge("step_max_seconds", help).set_by("thread", longest);
    metrics
}

fn add_counters(metrics: &mut Families, node: &AdminState, status: &Status) {
    let mut of_workers = BTreeMap::<&'static str, (&'static str, u64)>::new();
    for (name, help, value) in node.workers.iter().flat_map(|worker| worker.counters.named()) {
        of_workers.entry(name).or_insert((help.trim().trim_end_matches('.'), 0)).1 += value;
    }
    let mut dropped = BTreeMap::from([
        ("node_not_reached", status.forwards_dropped),
        ("queue_full", status.totals.dropped_queue_full),
        ("queue_expired", status.totals.dropped_queue_expired),
        ("retained_full", status.totals.refused_retained_full),
        ("retained_share", status.totals.refused_retained_share),
        ("without_member", status.totals.dropped_without_member),
    ]);
    let mut refused = Vec::new();
    for (name, (help, value)) in of_workers {
        match name.split_once('_') {
            Some(("dropped", reason)) => *dropped.entry(reason).or_default() += value,
            Some(("refused", reason)) => refused.push((reason, value)),
            _ if GAUGES.contains(&name) => metrics.gauge(name, help).set(value),
            _ => metrics.counter(name, help).set(value),
        }
    }
    let (probe, checker, spans) = (node.probe.findings(), node.auth.checker(), &node.spans);
    metrics.counter("replicas_rebuilt", "Damaged replicas of this node that were rebuilt").set(status.rebuilt);
    let help = "Messages that sessions lost to their full queues while this node led their shards";
    metrics.counter("queue_overflows", help).set(status.overflows.messages);
    let help = "Messages of the probe that were acknowledged and not there later: this must stay 0";
    metrics.counter("probe_lost", help).set(probe.lost);
    let help = "Messages of the probe that were not acknowledged within 5 seconds";
    metrics.counter("probe_unanswered", help).set(probe.unanswered);
    let help = "Passwords that this node has checked with a slow hash";
    metrics.counter("password_hashes", help).set(checker.slow_hashes());
    let help = "Logins with the password that a user had before a rotation";
    metrics.counter("previous_password_logins", help).set(checker.previous_logins());
    let help = "Spans that the collector of telemetry.otlp_endpoint has accepted";
    metrics.counter("spans_sent", help).set(read(&spans.sent));
    metrics.counter("messages_dropped", "Messages that were not delivered, by reason").set_by("reason", dropped);
    metrics.counter("refused", "Requests of clients that a limit refused, by reason").set_by("reason", refused);
    let unsent = [("queue_full", read(&spans.dropped_queue_full)), ("not_sent", read(&spans.dropped_not_sent))];
    let help = "Spans that were dropped because too many waited (queue_full), or because the collector did not accept them \
                (not_sent)";
    metrics.counter("spans_dropped", help).set_by("reason", unsent);
}

fn add_listeners(metrics: &mut Families, node: &AdminState) {
    let listeners = &node.listener_states;
    let each = |count: fn(&ListenerState) -> &AtomicU64| listeners.iter().map(move |one| (&one.url, read(count(one))));
    let help = "Open connections, by listener";
    metrics.gauge("listener_connections", help).set_by("listener", each(|one| &one.connections));
    let expiries = listeners.iter().filter_map(|one| Some((&one.url, one.tls.as_ref()?.expires_at().max(0) as u64)));
    let help = "When the first certificate of the listener expires, in seconds since 1970";
    metrics.gauge("certificate_expiry_timestamp_seconds", help).set_by("listener", expiries);
    let help = "1, with the version of the broker";
    metrics.gauge("build_info", help).set_for(&[("version", env!("CARGO_PKG_VERSION"))], 1_u64);
    let help = "Connections accepted, by listener";
    metrics.counter("listener_accepted", help).set_by("listener", each(|one| &one.accepted));
    let help = "Connections closed because the listener had connections_max, by listener";
    metrics.counter("listener_refused_full", help).set_by("listener", each(|one| &one.refused_full));
    let help = "Connections that ended before MQTT began, by listener";
    metrics.counter("listener_handshakes_failed", help).set_by("listener", each(|one| &one.handshakes_failed));
}

fn add_latencies(metrics: &mut Families, node: &AdminState, status: &Status) {
    let mut acknowledged = Latencies::default();
    node.workers.iter().for_each(|worker| acknowledged.add(&worker.counters.acknowledged.read()));
    let help = "Time from reading a PUBLISH of QoS 1 or 2 to its PUBACK or PUBREC";
    metrics.histogram("publish_acknowledge_seconds", help, acknowledged);
    metrics.histogram("log_sync_seconds", "Time that writes of the log took until they were synced", status.syncs);
    let help = "Time that entries took until a majority had stored them, in the shards that this node leads";
    metrics.histogram("commit_seconds", help, status.commits);
    let help = "Time that messages of the probe took, one through each shard in turn, until they were acknowledged";
    metrics.histogram("probe_seconds", help, node.probe.findings().acknowledged);
}

/// How far each other member is behind in the shards that this node leads, and the terms of those.
fn add_replication(metrics: &mut Families, status: &Status) {
    let names = BTreeMap::from_iter(status.members.iter().map(|member| (member.origin.node, member.name.as_str())));
    let own = |leader: &NodeId| names.get(leader) == Some(&status.name.as_str());
    let led = status.leaders.iter().filter(|(_, (leader, _))| own(leader));
    let (mut lags, mut terms) = (BTreeMap::<String, Lag>::new(), Vec::new());
    for (shard, (leader, report)) in led {
        terms.push((shard.0, report.term));
        for node in report.voters.union(&report.learners).filter(|node| *node != leader) {
            let lag = report.lag.get(node).copied().unwrap_or_default();
            let name = names.get(node).map_or_else(|| node.to_string(), ToString::to_string);
            let known = lags.entry(name).or_default();
            known.entries += lag.entries;
            known.bytes += lag.bytes;
        }
    }
    let each = |figure: fn(&Lag) -> u64| lags.iter().map(move |(member, lag)| (member, figure(lag)));
    let help = "Log entries that a member lacks of the shards that this node leads";
    metrics.gauge("replication_lag_entries", help).set_by("member", each(|lag| lag.entries));
    let help = "Size of those log entries in bytes, about";
    metrics.gauge("replication_lag_bytes", help).set_by("member", each(|lag| lag.bytes));
    metrics.gauge("shard_leader_term", "Raft terms of the shards that this node leads").set_by("shard", terms);
}

fn add_levels(metrics: &mut Families, shared: &Shared, status: &Status) {
    let (node, Status { fill, totals, .. }) = (&shared.node, status);
    let cluster = cluster_of(status, health::why_not_ready(shared).as_deref());
    metrics.gauge("members", "Nodes of the cluster").set(status.members.len());
    if has_contact(status) {
        let help = "Client connections of all nodes; absent without a majority";
        metrics.gauge("cluster_connections", help).set(cluster.connections);
        let help = "Persistent sessions of the cluster; absent without a majority";
        metrics.gauge("cluster_sessions", help).set(cluster.sessions);
    }
    metrics.gauge("clients_waiting", "Clients that wait to connect to this node").set(shared.clients_waiting());
    metrics.gauge("peers_linked", "Other nodes that this node has a link to").set(status.linked);
    metrics.gauge("shards", "Shards of the cluster").set(u64::from(status.shards));
    let help = "Shards with a replica missing or behind";
    metrics.gauge("shards_under_replicated", help).set(u64::from(cluster.shards.under_replicated));
    let help = "Shards without a leader; all while this node has no contact with a majority";
    metrics.gauge("shards_without_leader", help).set(u64::from(cluster.shards.without_leader));
    let help = "Replicas of this node whose log or snapshot is damaged and that are not rebuilt yet";
    metrics.gauge("replicas_damaged", help).set(status.damaged.len());
    metrics.gauge("replication_factor", "Replicas of each shard").set(status.factor);
    let help =
        "1 while this node cannot write to its data directory or database, because it is full, away or has failed";
    metrics.gauge("storage_refuses", help).set(status.storage != Health::Healthy);
    let help = "Size of this node's store: its file system, maxmemory of Redis or the configured size; 0 if unknown";
    metrics.gauge("storage_size_bytes", help).set(fill.size_bytes);
    metrics.gauge("storage_used_bytes", "Bytes of the store that are in use").set(fill.used_bytes);
    metrics.gauge("storage_free_bytes", "Bytes of the store that are free").set(fill.free_bytes);
    let help = "Sessions, queued messages and retained messages in the store";
    metrics.gauge("storage_live_bytes", help).set(fill.live_bytes);
    let help = "How full the store is; at 100, the publishers of the largest holder wait";
    metrics.gauge("storage_fill_percent", help).set(fill.percent);
    let help = "1 while this node has contact to a majority and accepts CONNECT and PUBLISH";
    metrics.gauge("serving", help).set(status.serving);
    let help = "1 while the loss of any one node would lose nothing and stop no shard";
    metrics.gauge("failover_ready", help).set(cluster.failover_ready);
    let help = "Messages in the session queues of the shards that this node leads";
    metrics.gauge("queued_messages", help).set(totals.queued_items);
    metrics.gauge("queued_bytes", "Size of those messages in bytes").set(totals.queued_bytes);
    let help = "Retained messages of the shards that this node leads, without those whose topics begin with $";
    metrics.gauge("retained_messages", help).set(totals.retained_items);
    let help =
        "Retained messages there whose topics begin with $, such as the states of presence, without those of the probe";
    metrics.gauge("system_retained_messages", help).set(totals.system_retained_items);
    metrics.gauge("retained_bytes", "Size of both kinds of retained messages in bytes").set(totals.retained_bytes);
    let help = "Memory of the process that no file backs, and its socket buffers";
    metrics.gauge("memory_bytes", help).set(node.memory.used_bytes());
    let help = "What limits.memory_bytes or the control group allows, or else what the machine has";
    metrics.gauge("memory_limit_bytes", help).set(node.memory.limit_bytes());
    let help = "1 while memory is scarce and what would be stored is refused, 2 while every CONNECT and PUBLISH is";
    metrics.gauge("memory_pressure", help).set(node.memory.pressure() as u64);
    let help = "Users whose verified password this node recognizes without its slow hash";
    metrics.gauge("password_proofs", help).set(node.auth.checker().verified().count());
    metrics.gauge("subscribes_unsettled", "SUBSCRIBE packets whose answer waits for other nodes").set(status.unsettled);
}

/// The values are those of the whole cluster, and the same on every node that has a majority.
fn add_quotas(metrics: &mut Families, status: &Status) {
    let quotas: &[QuotaOutlook] = if has_contact(status) { &status.quotas } else { &[] };
    let each = |figure: fn(&QuotaOutlook) -> u64| quotas.iter().map(move |quota| (&quota.name, figure(quota)));
    let help = "What a quota stores in the whole cluster, for one replica, by quota";
    metrics.gauge("quota_used_bytes", help).set_by("quota", each(|quota| quota.used_bytes));
    let help = "The bytes_max that is in force, by quota";
    metrics.gauge("quota_limit_bytes", help).set_by("quota", each(|quota| quota.bytes_max));
    let help =
        "How far a quota is used up, by quota; at 100, publishers of MQTT 5.0 are refused, and those of 3.1.1 wait";
    metrics.gauge("quota_fill_percent", help).set_by("quota", each(|quota| quota.percent));
    let help =
        "Messages that a quota has refused in the whole cluster, once for each queue or retained topic, by quota";
    metrics.counter("quota_messages_refused", help).set_by("quota", each(|quota| quota.refused_messages));
}

/// Only the sources of logins and rights that ask a server.
fn add_auth_sources(metrics: &mut Families, node: &AdminState) {
    let entries = node.auth.sources().entries;
    let remote = entries.iter().filter(|entry| entry.role().is_remote);
    let all = Vec::from_iter(remote.map(|entry| (entry.settings.name.replace(['"', '\\', '\n'], "_"), entry.status())));
    let each = |figure: fn(&SourceStatus) -> u64| all.iter().map(move |(name, status)| (name, figure(status)));
    let help = "Requests to a source of logins or rights that have ended";
    metrics.counter("auth_source_requests", help).set_by("source", each(|one| one.requests));
    let help = "Requests to a source that have ended without an answer";
    metrics.counter("auth_source_failures", help).set_by("source", each(|one| one.failures));
    let help = "Requests to a source that wait because of its requests_max";
    metrics.gauge("auth_source_waiting", help).set_by("source", each(|one| one.waiting as u64));
    let help = "1 while a source answers";
    metrics.gauge("auth_source_up", help).set_by("source", each(|one| one.outage.is_none().into()));
}

/// This node's links to the other members, and the members that are unfit.
fn add_network(metrics: &mut Families, NetworkStatus { links, probations, .. }: &NetworkStatus) {
    let help = "1 while this node hears the other member";
    metrics.gauge("peer_up", help).set_by("peer", links.iter().map(|link| (&link.peer, link.is_up)));
    let round_trips = links.iter().filter_map(|link| Some((&link.peer, link.round_trip?.as_secs_f64())));
    let help = "The shortest round trip to the other member within the last three seconds";
    metrics.gauge("peer_round_trip_seconds", help).set_by("peer", round_trips);
    let help = "Bytes sent to the other member on the present link, without TLS and TCP";
    metrics.counter("peer_sent_bytes", help).set_by("peer", links.iter().map(|link| (&link.peer, link.sent_bytes)));
    let received = links.iter().map(|link| (&link.peer, link.received_bytes));
    let help = "Bytes received from the other member on the present link, without TLS and TCP";
    metrics.counter("peer_received_bytes", help).set_by("peer", received);
    let left = probations.iter().map(|(member, left)| (member, left.as_secs_f64()));
    let help = "For how long a member that has failed must still be well before it gets shards to lead";
    metrics.gauge("member_probation_seconds", help).set_by("member", left);
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// Clients choose their names, and a series that is malformed or repeated would fail the whole scrape.
fn label_value(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() || matches!(letter, '"' | '\\'), "?")
}
