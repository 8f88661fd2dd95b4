//! The findings that follow from what one node says of itself, with or without a majority.

use mqtt_admin_api::monitoring::Finding;
use mqtt_admin_api::monitoring::Severity::{Critical, Warning};
use mqtt_admin_api::node::Fault;
use mqtt_frontend::client_log::SlowSubscriber;

use super::of_store;
use crate::monitoring::facts::NodeFacts;
use crate::monitoring::journal::shortened;

pub(super) fn findings(name: &str, node: &NodeFacts) -> Vec<Finding> {
    let own = [of_store::state(name, node), damage(name, node), probe(name, node), memory(name, node)];
    let faults = node.reload_errors.iter().map(|error| reload(name, error)).chain(node.faults.iter().map(finding));
    let slow = node.slow_subscriber.as_ref().map(slow_subscriber);
    let own = own.into_iter().flatten().chain(faults).chain(slow).map(|finding| finding.on(name));
    own.chain(queues(node)).chain(fights(node)).chain(emqx_topics(node)).chain(of_store::unknown_size(node)).collect()
}

pub(super) fn finding(fault: &Fault) -> Finding {
    Finding::new(&fault.kind, fault.severity, fault.what.clone(), &fault.next_step)
}

fn damage(name: &str, node: &NodeFacts) -> Option<Finding> {
    let (severity, next_step) = match node.damage_is_stuck {
        true => (Critical, "Start the nodes that have the other replicas, or restore a backup."),
        false => (Warning, "Check its disk, and stop no other node until the replicas are rebuilt."),
    };
    let what = format!("{name} has damaged replicas: {}.", node.damaged.join("; "));
    (!node.damaged.is_empty()).then(|| Finding::new("replica_damaged", severity, what, next_step))
}

fn probe(name: &str, node: &NodeFacts) -> Option<Finding> {
    let what = format!("A message that the probe of {name} had acknowledged was gone within the last hour.");
    let next_step = "Unless somebody deleted it or recovered the cluster, messages of clients may be lost too: keep the logs and \
                     `mqtt-broker ctl support-bundle FILE`, and report it.";
    node.probe_lost.then(|| Finding::new("probe_lost", Critical, what, next_step))
}

/// A node names only its first errors.
fn reload(name: &str, error: &str) -> Finding {
    let what = format!("The last reload of {name} has failed, so an edit is not in force: {error}");
    let next_step = "Correct the file; it is read again when it changes. The node cannot restart until then. \
                     `GET /api/v1/reload` of that node lists all errors in full.";
    Finding::new("reload_failed", Warning, what, next_step)
}

fn memory(name: &str, node: &NodeFacts) -> Option<Finding> {
    let what = format!("{name} is short of memory, and has refused work within the last minute.");
    let next_step = "Give it more memory, or look for the cause with `mqtt-broker ctl top`.";
    node.memory_scarce.then(|| Finding::new("memory_scarce", Warning, what, next_step))
}

/// Names a subscriber for which publishers wait.
fn slow_subscriber(SlowSubscriber { client_id, publisher }: &SlowSubscriber) -> Finding {
    let what = format!("Subscriber {client_id} does not keep up, and slows down its publishers, such as {publisher}.");
    let next_step = "Let it read faster, share its subscription among more clients, or subscribe at QoS 0 if it may lose messages. \
                     With a persistent session, its messages wait on disk instead.";
    Finding { client_id: Some(client_id.clone()), ..Finding::new("slow_subscriber", Warning, what, next_step) }
}

fn queues(node: &NodeFacts) -> impl Iterator<Item = Finding> {
    let session = node.full_session.iter().map(|client_id| {
        let what = format!(
            "The queue of session {} is full and has lately refused or dropped messages.",
            shortened(client_id)
        );
        let next_step = "Bring its client back, purge or end the session, or raise the limits of `queues`.";
        Finding { client_id: Some(client_id.clone()), ..Finding::new("queue_full", Warning, what, next_step) }
    });
    let of_queue = |kind, queue: &String, what| {
        let next_step =
            format!("`mqtt-broker ctl queue show {queue}` shows which group is behind: start or add consumers.");
        Finding { queue: Some(queue.clone()), ..Finding::new(kind, Warning, what, next_step) }
    };
    let full = node.full_queues.iter().map(move |queue| {
        of_queue(
            "queue_full",
            queue,
            format!("Message queue {queue} is full and has lately refused or dropped messages, or used its reserve."),
        )
    });
    let growing = node
        .growing_queues
        .iter()
        .map(move |queue| of_queue("backlog_growing", queue, format!("The backlog of message queue {queue} grows.")));
    session.chain(full).chain(growing)
}

fn fights(node: &NodeFacts) -> impl Iterator<Item = Finding> {
    node.fights.iter().map(|client_id| {
        let what = format!("Clients fight over the client id {client_id}: each one disconnects the previous one.");
        let next_step = "`mqtt-broker ctl why CLIENT_ID` shows their addresses; give each device an id of its own.";
        Finding { client_id: Some(client_id.clone()), ..Finding::new("client_id_fight", Warning, what, next_step) }
    })
}

fn emqx_topics(node: &NodeFacts) -> impl Iterator<Item = Finding> {
    let queue = (
        &node.emqx_subscriber,
        "has subscribed to `$queue/…`, which is a shared subscription in EMQX and an ordinary topic here",
        "Subscribe to `$share/GROUP/FILTER` instead. To keep messages while no member is connected, declare a message queue.",
    );
    let delayed = (
        &node.emqx_publisher,
        "has published to `$delayed/…`, which is a delayed message in EMQX and an ordinary topic here",
        "Publish to the topic itself when the message is due, or run a client that subscribes to `$delayed/#` and does so.",
    );
    [queue, delayed].into_iter().filter_map(|(client_id, what, next_step)| {
        let what = format!("Client {} {what}.", client_id.as_ref()?);
        Some(Finding { client_id: client_id.clone(), ..Finding::new("emqx_topic", Warning, what, next_step) })
    })
}
