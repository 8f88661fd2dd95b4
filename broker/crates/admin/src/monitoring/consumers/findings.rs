//! The words of the findings about consumers. All are warnings: the cluster serves, and their messages are still there.

use std::collections::BTreeMap;

use mqtt_admin_api::bridges::{Bridge, State};
use mqtt_admin_api::monitoring::Severity::Warning;
use mqtt_admin_api::monitoring::{BRIDGE_DOWN, BRIDGES_OMITTED, CONSUMER_REJECTING, CONSUMER_STALLED, Finding};
use mqtt_frontend::client_log::StalledClients;

use super::judge::GroupLook;
use super::progress::{Outcomes, PartitionLook};
use crate::monitoring::journal::shortened;
use crate::monitoring::limits::NAMED_MAX;
use crate::monitoring::wording::{counted, duration};

/// A group, a bridge, or a group with its bridge.
#[derive(Clone, Copy)]
pub(super) struct Consumer<'l> {
    pub group: Option<&'l GroupLook>,
    pub bridge: Option<&'l Bridge>,
}

impl Consumer<'_> {
    pub(super) fn stalled(self, group: &GroupLook, idle_ms: u64, failures: u64) -> Finding {
        let (idle, queue) = (duration(idle_ms / 1000), &group.queue);
        let peek = format!("`mqtt-broker ctl queue peek {queue} --group GROUP` shows the message");
        let (state, next_step) = match (self.bridge, group.members()) {
            (None, 0) if failures > 0 => (
                format!("has finished nothing for {idle}, and its members leave with their messages unacknowledged"),
                format!("{peek}. Read the members' logs: they may crash on it."),
            ),
            (None, 0) => (
                format!("has no members, and has finished nothing for {idle}"),
                "Start its consumers, or remove the group. If they run only now and then, raise `queues.consumer_stall_seconds`."
                    .to_owned(),
            ),
            (None, members) => (
                format!("has {}, but its oldest message has not moved for {idle}", counted(members, "member")),
                format!("{peek}. Read the members' logs, and check that a member subscribes to its topic."),
            ),
            (Some(_), _) => (
                format!("has not written its oldest message for {idle}"),
                format!("Read its log, and check that its process runs. {peek}."),
            ),
        };
        self.finding(CONSUMER_STALLED, &format!("{state}.{}", self.backlog()), next_step)
    }

    pub(super) fn rejecting(self, Outcomes { finished, given_up }: Outcomes) -> Finding {
        let dead_letter_queue = self.group.and_then(|group| group.declaration.dead_letter_queue.as_ref());
        let (fate, next_step) = match dead_letter_queue {
            Some(queue) => (
                "made dead letters of",
                format!(
                    "`mqtt-broker ctl queue peek {queue}` shows them. Mend the cause, then run `mqtt-broker ctl queue redrive {queue}`."
                ),
            ),
            None if self.group.is_none() => ("rejected", "Its log has the reasons.".to_owned()),
            None => (
                "discarded",
                "Its log has the reasons. To keep such messages, remove discard_rejected, or give the group a dead-letter queue.".to_owned(),
            ),
        };
        self.finding(CONSUMER_REJECTING, &format!("has {fate} {given_up} of its last {finished} messages."), next_step)
    }

    pub(super) fn down(self, Bridge { status, .. }: &Bridge) -> Finding {
        let (state, next_step) = match status.state {
            State::Stopped => (
                "has stopped",
                "Start it. If it is gone for good, delete its retained status on `$bridges/NAME`, and its group.",
            ),
            State::Gap => {
                ("has stopped at a gap", "`mqtt-broker ctl bridges` has its whole error, with the commands to go on.")
            }
            State::Waiting => ("waits", "Correct the cause of its error; it then goes on by itself."),
            State::Starting | State::Running | State::Unknown => ("does not run yet", "Read its log."),
        };
        let error =
            status.error.as_deref().map(|error| format!(" Its error: {}", shortened(error))).unwrap_or_default();
        self.finding(BRIDGE_DOWN, &format!("{state}.{}{error}", self.backlog()), next_step.to_owned())
    }

    fn backlog(self) -> String {
        let parts = self.group.iter().flat_map(|group| &group.partitions);
        let (backlog, age_ms) = (parts.clone().map(PartitionLook::backlog).sum(), parts.map(|part| part.age_ms).max());
        match age_ms.filter(|_| backlog > 0) {
            Some(age_ms) => {
                format!(" Backlog: {}, the oldest {} old.", counted(backlog, "message"), duration(age_ms / 1000))
            }
            None => String::new(),
        }
    }

    fn finding(self, kind: &str, predicate: &str, next_step: String) -> Finding {
        let mut finding = Finding {
            queue: self.group.map(|group| group.queue.to_string()),
            group: self.group.map(|group| group.declaration.name.to_string()),
            bridge: self.bridge.map(|bridge| shortened(&bridge.name)),
            ..Finding::new(kind, Warning, String::new(), next_step)
        };
        finding.what = format!("{} {predicate}", name(&finding));
        finding
    }
}

/// The connected clients of a node that acknowledge nothing.
pub(super) fn of_clients(node: &str, of_workers: &[StalledClients]) -> Vec<Finding> {
    let next_step = "Check that the application behind it still handles its messages. `mqtt-broker ctl why CLIENT_ID` shows its queue.";
    // A client that reconnects may be known to several workers.
    let clients = BTreeMap::from_iter(of_workers.iter().flat_map(|found| &found.named).map(|(id, time)| (id, time)));
    let repeated = of_workers.iter().map(|found| found.named.len()).sum::<usize>() - clients.len();
    let named = clients.into_iter().take(NAMED_MAX).map(|(client_id, seconds)| {
        let what = format!(
            "Client {client_id} is connected or keeps reconnecting, but has not acknowledged its oldest message for {}.",
            duration(*seconds)
        );
        Finding { client_id: Some(client_id.clone()), ..Finding::new(CONSUMER_STALLED, Warning, what, next_step) }
    });
    let others = of_workers.iter().map(|found| found.count).sum::<u64>().saturating_sub((NAMED_MAX + repeated) as u64);
    let what = format!("On {node}, the oldest message of {} is not acknowledged.", counted(others, "further client"));
    let rest = (others > 0).then(|| Finding::new(CONSUMER_STALLED, Warning, what, next_step));
    named.chain(rest).map(|finding| finding.on(node)).collect()
}

/// The finding about the prefixes that [`mqtt_admin_api::bridges::BridgeList::omitted`] has.
pub(super) fn omitted(prefixes: &[String]) -> Option<Finding> {
    let topics = Vec::from_iter(prefixes.iter().map(|prefix| format!("$bridges/{prefix}"))).join(", ");
    let what = format!(
        "Too many retained topics begin with {}, so some of those bridges are not watched.",
        shortened(&topics)
    );
    let next_step = "`mqtt-broker ctl retained '$bridges/+'` lists them: delete those that belong to no bridge.";
    (!prefixes.is_empty()).then(|| Finding::new(BRIDGES_OMITTED, Warning, what, next_step))
}

/// The event for the end of a finding.
pub(super) fn ended(finding: &Finding) -> String {
    let state = match finding.kind.as_str() {
        BRIDGES_OMITTED => return "All bridges are watched again".to_owned(),
        BRIDGE_DOWN => "down",
        CONSUMER_REJECTING => "giving up many messages",
        _ => "stalled",
    };
    format!("{} is no longer {state}", name(finding))
}

fn name(finding: &Finding) -> String {
    match finding {
        Finding { bridge: Some(bridge), .. } => format!("Bridge {bridge}"),
        Finding { queue: Some(queue), group: Some(group), .. } => format!("Group {group} of queue {queue}"),
        Finding { client_id: Some(client_id), .. } => format!("Client {client_id}"),
        _ => "A further client".to_owned(),
    }
}
