//! Whether the cluster is healthy, as a pure function of the facts. Each finding says what is wrong and what to do next.

mod of_links;
mod of_node;
mod of_quota;
mod of_store;

use std::collections::BTreeSet;

use mqtt_admin_api::monitoring::Severity::{Critical, Warning};
use mqtt_admin_api::monitoring::{Finding, Health, HealthStatus, NodeHealth, NodeState, Totals};
use mqtt_cluster::control::status::LACKS_ROOM;

use super::consumers::subject;
use super::facts::{ClusterFacts, Facts, MemberFacts, NodeFacts, Store};
use super::limits::{CLIENTS_WAITING_MIN, LEADERLESS_CRITICAL_MS};
use super::suspensions;
use super::trends::recent_growth;
use super::unfit::NODE_UNSTABLE;

pub(super) fn judge(facts: &Facts) -> Health {
    // A node that drains or starts has an old view, but may reach one that has not.
    let cluster = own_first(facts).find_map(|node| node.cluster.as_ref());
    let totals = cluster.map(|cluster| totals(facts, cluster)).unwrap_or_default();
    let (nodes, mut findings) = match cluster {
        Some(cluster) => with_majority(facts, cluster),
        None => without_majority(facts),
    };
    findings.extend(of_store::waiting_publishers(facts));
    findings.extend(cluster.and_then(|cluster| of_links::finding(facts, cluster)));
    findings.extend(suspensions::findings(facts));
    findings.extend(of_consumers(facts));
    findings.extend(facts.nodes.iter().flat_map(|(name, node)| of_node::findings(name, node)));
    of_store::escalate(&mut findings, nodes.len());
    findings.extend(cluster.iter().flat_map(|cluster| &cluster.quotas).filter_map(of_quota::finding));
    findings.extend(growing_backlog(facts, &totals));
    findings.extend(waiting_clients(facts));
    // Several nodes may name the same queue or client id.
    let mut told = BTreeSet::new();
    findings.retain(|finding| told.insert(finding.what.clone()));
    findings.sort_by_key(|finding| finding.severity != Critical);
    let status = match (cluster, findings.first().map(|finding| finding.severity)) {
        (None, _) => HealthStatus::Unknown,
        (_, None) => HealthStatus::Ok,
        (_, Some(Critical)) => HealthStatus::Critical,
        (_, Some(_)) => HealthStatus::Warning,
    };
    let summary = match &findings[..] {
        [] => format!("All is well. {}", cluster.map(failover).unwrap_or_default()),
        [only] => only.what.clone(),
        [worst, others @ ..] => format!("{} (and {} more)", worst.what, others.len()),
    };
    let (node, missing) = (facts.node.clone(), facts.missing.clone());
    Health { status, summary, node, by_majority: cluster.is_some(), totals, nodes, findings, missing }
}

fn own_first(facts: &Facts) -> impl Iterator<Item = &NodeFacts> {
    facts.nodes.get(&facts.node).into_iter().chain(facts.nodes.values())
}

/// A node that has just started has not seen a stall yet, so the findings of all count.
fn of_consumers(facts: &Facts) -> impl Iterator<Item = Finding> {
    let mut told = BTreeSet::new();
    own_first(facts).flat_map(|node| &node.consumers).filter(move |finding| told.insert(subject(finding))).cloned()
}

fn waiting_clients(facts: &Facts) -> Option<Finding> {
    let clients: u64 = facts.nodes.values().map(|node| node.clients_waiting).sum();
    let what = format!("{clients} clients wait to connect.");
    let next_step = "They are admitted as fast as the cluster can serve them, so restart nothing. If the number does not fall, \
                     give the nodes more CPU, or look for clients that reconnect in a loop.";
    (clients >= CLIENTS_WAITING_MIN).then(|| Finding::new("clients_waiting", Warning, what, next_step))
}

fn failover(cluster: &ClusterFacts) -> String {
    match (cluster.members.len(), cluster.survives) {
        (1, _) => "Single node: no failover".to_owned(),
        (_, 0) => format!("No failover: {}", cluster.failover_reason),
        (_, 1) => "Survives the loss of one node".to_owned(),
        (_, nodes) => format!("Survives the loss of {nodes} nodes"),
    }
}

fn totals(facts: &Facts, cluster: &ClusterFacts) -> Totals {
    let sum = |figure: fn(&NodeFacts) -> u64| facts.nodes.values().map(figure).sum::<u64>();
    let silent = || cluster.members.iter().filter(|member| !facts.nodes.contains_key(&member.name));
    let has_all_shards = cluster.without_leader == 0 && silent().all(|member| member.shards_led == 0);
    Totals {
        // The majority knows how many a silent member has reported last, and counts none for an unreachable one.
        clients: Some(sum(|node| node.clients) + silent().map(|member| member.connections).sum::<u64>()),
        sessions: has_all_shards.then(|| sum(|node| node.sessions)),
        queued_messages: has_all_shards.then(|| sum(|node| node.queued_messages)),
        retained_messages: has_all_shards.then(|| sum(|node| node.retained_messages)),
        system_retained_messages: has_all_shards.then(|| sum(|node| node.system_retained_messages)),
        message_queue_backlog: own_first(facts).find_map(|node| node.message_queue_backlog),
    }
}

fn without_majority(facts: &Facts) -> (Vec<NodeHealth>, Vec<Finding>) {
    let answering = facts
        .nodes
        .iter()
        .map(|(name, node)| (name, if node.draining { NodeState::Draining } else { NodeState::NotReady }));
    let all = answering.chain(facts.missing.iter().map(|name| (name, NodeState::Unknown)));
    let mut nodes: Vec<NodeHealth> = all.map(|(name, state)| NodeHealth { name: name.clone(), state }).collect();
    nodes.sort_by(|left, right| left.name.cmp(&right.name));
    let (name, own) = (&facts.node, facts.nodes.get(&facts.node));
    let finding = if facts.awaits_migration {
        // The silent members may be serving under their release, and a recovery is refused.
        let what = format!("{name} is not ready: {}.", own.map_or("", |own| &own.not_ready));
        let next_step =
            "Start all members with this release. To take a roll back, start the earlier release on this node again.";
        Finding::new("not_ready", Critical, what, next_step).on(name)
    } else if facts.missing.len() * 2 >= nodes.len() {
        let silent = facts.missing.join(", ");
        let what = format!(
            "No majority: {name} gets no answer from {silent}. It refuses clients; sessions, queues and retained messages are unknown."
        );
        let next_step = format!(
            "Start {silent}, or mend the network; the cluster then goes on by itself. Only if their disks are gone for good, \
             `mqtt-broker recover` says what would be lost without them."
        );
        Finding::new("no_majority", Critical, what, next_step)
    } else if own.is_some_and(|own| own.restoring) {
        let what = "The cluster awaits or receives a restore, and serves nobody until it is complete.".to_owned();
        Finding::new(
            "restoring",
            Critical,
            what,
            "Wait for it, or send the backup with `mqtt-broker ctl backup restore`.",
        )
    } else {
        let why = own.map_or("", |own| &own.not_ready);
        let next_step = match facts.nodes.values().any(|node| node.draining) {
            true => "Restart the nodes that drain; nothing else ends a drain.",
            false => {
                "Ask again in a few seconds. If it lasts, `GET /readyz` and the log of each node say what it waits for."
            }
        };
        Finding::new("not_ready", Critical, format!("No node is ready: {name} {why}."), next_step).on(name)
    };
    (nodes, vec![finding])
}

fn with_majority(facts: &Facts, cluster: &ClusterFacts) -> (Vec<NodeHealth>, Vec<Finding>) {
    let (mut nodes, mut findings) = (Vec::new(), Vec::new());
    // Such a store has a finding of its own, and explains why its node is behind. Waiting would not help.
    let is_blocked = |node: &NodeFacts| matches!(node.store, Store::Short(_));
    for member in &cluster.members {
        let answer = facts.nodes.get(&member.name);
        let state = state(member, answer);
        findings.extend(member.unfit.iter().map(|fault| of_node::finding(fault).on(&member.name)));
        // A bad link explains the state of the member, and has another remedy. One that is unstable may have gone down for good.
        let has_bad_link = member.unfit.as_ref().is_some_and(|fault| fault.kind != NODE_UNSTABLE);
        let is_explained = has_bad_link || (state == NodeState::CatchingUp && answer.is_some_and(is_blocked));
        if !is_explained {
            findings.extend(of_member(cluster, member, state, answer.map_or("", |answer| &answer.not_ready)));
        }
        nodes.push(NodeHealth { name: member.name.clone(), state });
    }
    let ClusterFacts { shards, without_leader, under_replicated, .. } = *cluster;
    if without_leader > 0 {
        let severity = if cluster.leaderless_ms < LEADERLESS_CRITICAL_MS { Warning } else { Critical };
        let what = format!(
            "{without_leader} of {shards} shards have no leader: sessions and retained messages there are refused."
        );
        let next_step =
            "An election takes seconds. If it lasts, start the nodes that are down; `mqtt-broker recover` says why.";
        findings.push(Finding::new("shards_without_leader", severity, what, next_step));
    } else if under_replicated > 0 && findings.is_empty() && !facts.nodes.values().any(is_blocked) {
        let what = format!("{under_replicated} of {shards} shards lack replicas that are in sync.");
        let next_step =
            "Stop no node until they catch up. If it lasts, `GET /api/v1/shards` shows which replica is behind.";
        findings.push(Finding::new("under_replicated", Warning, what, next_step));
    }
    (nodes, findings)
}

fn state(member: &MemberFacts, answer: Option<&NodeFacts>) -> NodeState {
    match (member.state.as_str(), answer) {
        // The majority cannot tell a drained node from a dead one.
        (_, Some(answer)) if answer.draining => NodeState::Draining,
        ("unreachable", None) => NodeState::Unreachable,
        (_, None) => NodeState::Unknown,
        ("leaving", _) => NodeState::Leaving,
        ("joining", _) => NodeState::Joining,
        (_, Some(answer)) if answer.cluster.is_none() => NodeState::NotReady,
        _ if !member.catching_up.is_empty() => NodeState::CatchingUp,
        _ => NodeState::Active,
    }
}

fn of_member(cluster: &ClusterFacts, member: &MemberFacts, state: NodeState, not_ready: &str) -> Option<Finding> {
    let name = &member.name;
    let others = match (cluster.without_leader, cluster.survives) {
        (0, 0) => " The others serve the clients; none of them may fail now.",
        (0, _) => " The others serve the clients.",
        _ => "",
    };
    let (kind, what, next_step) = match state {
        NodeState::Active | NodeState::Leaving => return None,
        NodeState::Unreachable => (
            "node_unreachable",
            format!("{name} does not answer.{others}"),
            format!(
                "Start {name}, or mend its network. If its disk is gone, start it with an empty one: it is rebuilt."
            ),
        ),
        NodeState::Unknown => (
            "node_silent",
            format!("{name} has not answered, so its health is unknown."),
            format!("Ask again in a few seconds: it may just have failed. Else read the log of {name}."),
        ),
        NodeState::Draining => (
            "node_draining",
            format!("{name} drains and takes no clients.{others}"),
            format!("Stop {name} for its maintenance, or restart it to have it serve again."),
        ),
        NodeState::CatchingUp if member.catching_up == LACKS_ROOM => (
            "node_catching_up",
            format!("{name} has no room for its replicas, so some shards have a single copy."),
            format!(
                "Consume queued messages, or enlarge the store of {name} and restart it. With two or three nodes, each store needs room \
                 for the data of all."
            ),
        ),
        NodeState::CatchingUp => (
            "node_catching_up",
            format!("{name} is catching up: it {}.", member.catching_up),
            "Wait, and stop no other node meanwhile.".to_owned(),
        ),
        NodeState::Joining | NodeState::NotReady => (
            "node_not_ready",
            format!("{name} is not ready: it {}.", if not_ready.is_empty() { "joins" } else { not_ready }),
            format!("Wait if it has just started; else read the log of {name}."),
        ),
    };
    Some(Finding::new(kind, Warning, what, next_step).on(name))
}

fn growing_backlog(facts: &Facts, totals: &Totals) -> Option<Finding> {
    let now = totals.queued_messages?;
    let grown = recent_growth(&[&facts.backlogs[..], &[now]].concat())?;
    let what =
        format!("The backlog grows: {now} messages wait in session queues, {grown} more than a short while ago.");
    let next_step =
        "`mqtt-broker ctl sessions --sort queued_messages` shows whose: bring that client back, or purge its queue.";
    Some(Finding::new("backlog_growing", Warning, what, next_step))
}

#[cfg(test)]
mod tests;
