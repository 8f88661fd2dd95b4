//! The events that follow from two looks at a node. Pure: `watch` looks.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::replace;

use mqtt_admin_api::monitoring::EventKind;
use mqtt_admin_api::monitoring::Severity::{Critical, Info, Warning};
use mqtt_cluster::control::state::MemberState;
use mqtt_cluster::control::status::Status;
use mqtt_model::cluster_version::ClusterVersion;
use mqtt_storage::Health;

use super::journal::Happening;
use super::limits::{FILL_WARNING_PERCENT, MAJORITY_AWAITED_MS, MAJORITY_LOST_MS};
use crate::cluster::has_contact;

/// The reason of the drops that [`Status::overflows`] counts.
pub(super) const QUEUE_FULL: &str = "Session queues are full";

/// A node at one moment.
#[derive(Default)]
pub(super) struct Look {
    pub steady_ms: u64,
    pub status: Status,
    /// The members that were asked and gave no answer.
    pub silent: Vec<String>,
    /// Those that answered that they drain.
    pub draining: Vec<String>,
    pub is_memory_scarce: bool,
    /// Messages dropped since the start, by the reason in words.
    pub drops: BTreeMap<&'static str, u64>,
    pub probe_lost: u64,
}

/// What earlier looks have shown.
#[derive(Default)]
pub(super) struct Changes {
    before: Look,
    /// The members and the cluster version when the node last served.
    cluster: Option<(BTreeSet<String>, ClusterVersion)>,
    lost: BTreeSet<String>,
    cut_off_since_ms: Option<u64>,
    is_majority_lost: bool,
}

impl Changes {
    /// Whether the status alone cannot tell who is there: it calls a drained member unreachable, and without a majority it is old.
    pub(super) fn needs_answers(&self, status: &Status) -> bool {
        let is_in_doubt = !has_contact(status) || status.members.iter().any(|one| one.state != MemberState::Active);
        status.members.len() > 1 && !status.draining && (is_in_doubt || !self.lost.is_empty())
    }

    pub(super) fn look(&mut self, look: Look) -> Vec<Happening> {
        let mut happened = of_node(&self.before, &look);
        happened.extend(of_counters(&self.before, &look));
        if !look.status.draining && !look.status.left {
            happened.extend(self.of_majority(&look));
            happened.extend(self.of_presence(&look));
            happened.extend(self.of_cluster(&look));
        }
        self.before = look;
        happened
    }

    fn of_majority(&mut self, Look { steady_ms, status, silent, .. }: &Look) -> Option<Happening> {
        let name = &status.name;
        if has_contact(status) || status.members.len() < 2 {
            self.cut_off_since_ms = None;
            let what = format!("{name} has contact with a majority again");
            return replace(&mut self.is_majority_lost, false)
                .then(|| Happening::new(EventKind::MajorityBack, Info, what));
        }
        let patience_ms = if self.cluster.is_some() { MAJORITY_LOST_MS } else { MAJORITY_AWAITED_MS };
        if *steady_ms < *self.cut_off_since_ms.get_or_insert(*steady_ms) + patience_ms
            || replace(&mut self.is_majority_lost, true)
        {
            return None;
        }
        let silent = if silent.is_empty() { String::new() } else { format!("; no answer from {}", silent.join(", ")) };
        let what = format!("{name} has no contact with a majority and refuses clients{silent}");
        Some(Happening::new(EventKind::MajorityLost, Critical, what))
    }

    fn of_presence(&mut self, Look { status, silent, draining, .. }: &Look) -> Vec<Happening> {
        let (mut happened, before) = (Vec::new(), std::mem::take(&mut self.lost));
        for member in status.members.iter().filter(|member| member.name != status.name) {
            let (name, was_lost) = (&member.name, before.contains(&member.name));
            let is_evicted = has_contact(status) && member.state == MemberState::Unreachable;
            let is_lost = match silent.contains(name) {
                true => is_evicted || was_lost || self.is_majority_lost,
                false => !draining.contains(name) && (is_evicted || (was_lost && !has_contact(status))),
            };
            self.lost.extend(is_lost.then(|| name.clone()));
            // Who is away when this node starts was lost before.
            let is_news = self.cluster.is_some() || self.is_majority_lost;
            let happening = match (was_lost, is_lost) {
                (false, true) if is_news => {
                    Happening::new(EventKind::NodeLost, Warning, format!("{name} does not answer"))
                }
                (true, false) => Happening::new(EventKind::NodeBack, Info, format!("{name} is back")),
                _ => continue,
            };
            happened.push(happening.about(name));
        }
        happened
    }

    fn of_cluster(&mut self, Look { status, .. }: &Look) -> Vec<Happening> {
        let cluster_version = status.cluster_version;
        // Until it serves, a node may still apply what happened long ago.
        if !status.serving {
            return Vec::new();
        }
        let members: BTreeSet<String> = status.members.iter().map(|member| member.name.clone()).collect();
        let Some((before, version)) = self.cluster.replace((members.clone(), cluster_version)) else {
            return Vec::new();
        };
        let tell = |kind, name: &String, verb| {
            Happening::new(kind, Info, format!("{name} has {verb} the cluster")).about(name)
        };
        let joined = members.difference(&before).map(|name| tell(EventKind::MemberJoined, name, "joined"));
        let left = before.difference(&members).map(|name| tell(EventKind::MemberLeft, name, "left"));
        let raised = (cluster_version > version).then(|| {
            let what = format!("The cluster version was raised to {cluster_version}");
            Happening::new(EventKind::VersionRaised, Info, what)
        });
        joined.chain(left).chain(raised).collect()
    }
}

fn of_node(before: &Look, now: &Look) -> Vec<Happening> {
    let (mut happened, name) = (Vec::new(), &now.status.name);
    let mut tell = |kind, severity, what: String| happened.push(Happening::new(kind, severity, what));
    if now.status.draining && !before.status.draining {
        tell(EventKind::Drain, Info, format!("{name} drains: it hands over its shards and asks its clients to go"));
    }
    if now.status.storage != before.status.storage {
        let (severity, state) = match &now.status.storage {
            Health::Healthy => (Info, "accepts writes again".to_owned()),
            Health::Full => (Critical, "is full".to_owned()),
            Health::Short(reason) => (Warning, format!("accepts no writes for now: {reason}")),
            Health::Failed(reason) => (Critical, format!("has failed: {reason}")),
        };
        tell(EventKind::Storage, severity, format!("The store of {name} {state}"));
    }
    if before.status.fill.percent < FILL_WARNING_PERCENT && now.status.fill.percent >= FILL_WARNING_PERCENT {
        tell(EventKind::Storage, Warning, format!("The store of {name} is {FILL_WARNING_PERCENT} % full or more"));
    }
    match (before.status.waiting.publishers_for_store, now.status.waiting.publishers_for_store) {
        (0, 1..) => tell(EventKind::Storage, Critical, format!("Publishers on {name} wait for room in a store")),
        (1.., 0) => tell(EventKind::Storage, Info, format!("No publisher on {name} waits for a store any more")),
        _ => {}
    }
    for (group, replica) in now.status.damaged.iter().filter(|(group, _)| !before.status.damaged.contains_key(group)) {
        tell(EventKind::Storage, Warning, format!("The replica of {group} on {name} is damaged: {}", replica.reason));
    }
    match (before.is_memory_scarce, now.is_memory_scarce) {
        (false, true) => tell(EventKind::Memory, Warning, format!("{name} is short of memory and refuses work")),
        (true, false) => tell(EventKind::Memory, Info, format!("{name} has had enough memory for a minute")),
        _ => {}
    }
    happened
}

fn of_counters(before: &Look, now: &Look) -> Vec<Happening> {
    let dropped = now.drops.iter().filter_map(|(reason, count)| {
        let times = count.checked_sub(before.drops.get(reason).copied().unwrap_or(0)).filter(|times| *times > 0)?;
        let last = now.status.overflows.last.as_ref().filter(|_| *reason == QUEUE_FULL);
        let session = last.map(|last| format!(", among them that of {}", last.client_id)).unwrap_or_default();
        // A session that has its publisher refused counts that message too.
        let fate = if *reason == QUEUE_FULL { "dropped or refused" } else { "dropped" };
        let what = format!("Messages were {fate}. {reason}{session}");
        Some(Happening::new(EventKind::MessagesDropped, Warning, what).times(times))
    });
    let lost = (now.probe_lost > before.probe_lost).then(|| {
        let what = "A message of the probe was acknowledged and is gone".to_owned();
        Happening::new(EventKind::ProbeLost, Critical, what).times(now.probe_lost - before.probe_lost)
    });
    dropped.chain(lost).collect()
}

#[cfg(test)]
mod tests {
    use mqtt_cluster::control::status::MemberStatus;

    use super::*;

    /// A look of `a` at members that each have a letter: a capital one is unreachable.
    fn look(seconds: u64, serving: bool, members: &str, silent: &str) -> Look {
        let member = |letter: char| MemberStatus {
            origin: Default::default(),
            name: letter.to_lowercase().collect(),
            address: String::new(),
            state: if letter.is_uppercase() { MemberState::Unreachable } else { MemberState::Active },
            shards_led: 0,
            replicas: 0,
            connections: 0,
            sessions: 0,
            version: String::new(),
            zone: String::new(),
            why_keep: String::new(),
            catching_up: String::new(),
        };
        let members = members.chars().map(member).collect();
        let status = Status { name: "a".into(), serving, members, ..Status::default() };
        Look {
            steady_ms: seconds * 1_000,
            status,
            silent: silent.chars().map(String::from).collect(),
            ..Look::default()
        }
    }

    fn told(changes: &mut Changes, look: Look) -> String {
        changes.look(look).into_iter().map(|happening| happening.what).collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn an_outage_is_told_once_and_an_election_or_a_drain_is_none() {
        let mut changes = Changes::default();
        let outage = "a has no contact with a majority and refuses clients; no answer from b, c | b does not answer";
        for (look, expected) in [
            (look(0, true, "abc", ""), ""),
            (look(1, false, "abc", ""), ""),
            (Look { draining: vec!["c".into()], ..look(2, true, "abC", "") }, ""),
            (look(3, true, "abC", "c"), "c does not answer"),
            (look(4, false, "abC", "bc"), ""),
            (look(7, false, "abC", "bc"), outage),
            (look(8, false, "abC", "c"), ""),
            (look(9, true, "abc", "c"), "a has contact with a majority again | b is back"),
            (look(10, true, "abd", ""), "d has joined the cluster | c has left the cluster"),
            (
                {
                    let mut look = look(11, true, "abd", "");
                    look.status.cluster_version = ClusterVersion::V6;
                    look
                },
                "The cluster version was raised to 6",
            ),
        ] {
            assert_eq!(told(&mut changes, look), expected);
        }
    }

    #[test]
    fn the_store_and_drops_are_told_when_they_change() {
        let mut changes = Changes::default();
        let troubled = |dropped| {
            let mut look = Look { drops: [("Slow", dropped), ("Never", 0)].into(), ..look(0, true, "a", "") };
            look.status.storage = Health::Full;
            look
        };
        assert_eq!(told(&mut changes, troubled(2)), "The store of a is full | Messages were dropped. Slow");
        assert_eq!(told(&mut changes, troubled(2)), "");
        assert_eq!(changes.look(troubled(9))[0].times, 7);
        assert_eq!(told(&mut changes, look(0, true, "a", "")), "The store of a accepts writes again");
        for (publishers, expected) in [
            (2, "Publishers on a wait for room in a store"),
            (3, ""),
            (0, "No publisher on a waits for a store any more"),
        ] {
            let mut look = look(0, true, "a", "");
            look.status.waiting.publishers_for_store = publishers;
            assert_eq!(told(&mut changes, look), expected);
        }
    }
}
