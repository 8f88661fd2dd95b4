//! `mqtt-broker ctl status`: whether the cluster is healthy, its nodes, and whether one may fail.

use anyhow::{Result, bail};
use mqtt_admin_api::Verbatim;
use mqtt_admin_api::cluster::{CLUSTER_VERSION_MIN, Cluster, Member, get_cluster};
use mqtt_admin_api::monitoring::{Finding, Health, HealthStatus, NodeState, get_health};
use mqtt_admin_api::node::{Figures, Space, list_nodes};
use mqtt_runtime::progress::size;
use mqtt_runtime::terminal::printable;
use serde_json::{Value, json};

use crate::admin_client::AdminClient;
use crate::flags::CtlArguments;
use crate::output::{answer, say};
use crate::queue_limits;

/// What one broker says about the cluster.
#[derive(Default)]
struct Status {
    cluster: Cluster,
    health: Health,
    /// Those that have answered.
    nodes: Vec<Figures>,
}

pub(super) fn show(asked: &CtlArguments, broker: &AdminClient) -> Result<()> {
    let Verbatim { answer: cluster, json } = broker.verbatim(get_cluster())?;
    // Both wait for silent members.
    let (health, nodes) = std::thread::scope(|scope| {
        let nodes = scope.spawn(|| broker.ask(list_nodes()).map(|page| page.nodes).unwrap_or_default());
        (broker.verbatim(get_health()), nodes.join().unwrap_or_default())
    });
    let Verbatim { answer: health, json: health_json } = health?;
    let status = Status { cluster, health, nodes };
    let said = say(&answer(asked, &status.added_to(json, health_json), || {
        let limits = status.cluster.by_majority.then(|| queue_limits::describe(broker));
        status.findings() + &status.describe(&limits.unwrap_or_default())
    }));
    status.judge().and(said)
}

/// Each finding with its next step.
pub(crate) fn findings<'f>(findings: impl IntoIterator<Item = &'f Finding>) -> String {
    let lines = |Finding { severity, what, next_step, .. }: &Finding| {
        format!("{}: {}\n  next step: {}\n", severity.name(), printable(what), printable(next_step))
    };
    findings.into_iter().map(lines).collect()
}

impl Status {
    /// Fails without a majority, or if something is critical.
    fn judge(&self) -> Result<()> {
        let health = &self.health;
        match health.status {
            HealthStatus::Ok | HealthStatus::Warning => Ok(()),
            HealthStatus::Critical => bail!("the cluster is in a critical state"),
            HealthStatus::Unknown if health.by_majority => {
                bail!("the state of the cluster is unknown: {}", printable(&health.summary))
            }
            HealthStatus::Unknown => bail!("the state of the cluster is unknown: no node that answers is ready"),
        }
    }

    /// The JSON of the cluster, with its health and what that and the nodes' figures say about its members.
    fn added_to(&self, mut cluster: Value, health: Value) -> Value {
        let members = cluster["members"].as_array_mut().into_iter().flatten();
        for (json, member) in members.zip(&self.cluster.members) {
            if self.state(member) != member.state.name() {
                json["state"] = self.state(member).into();
            }
            let why_not_stop = self.why_not_stop(member);
            if why_not_stop != member.why_not_stop {
                (json["may_stop"], json["why_not_stop"]) = (false.into(), why_not_stop.into());
            }
            if let Some(space) = self.space(member) {
                json["space"] = json!(space);
            }
        }
        if self.doubt(None).is_some() {
            cluster["failover_ready"] = false.into();
        }
        cluster["failover_reason"] = self.failover_reason().into();
        cluster["health"] = health;
        cluster
    }

    /// The verdict, or each finding with its next step.
    fn findings(&self) -> String {
        match self.health.findings.is_empty() {
            true => format!("{}\n\n", printable(&self.health.summary)),
            false => findings(&self.health.findings) + "\n",
        }
    }

    fn describe(&self, queue_limits: &str) -> String {
        let (cluster, version, stores) = (&self.cluster, self.cluster_version(), self.stores());
        let ready = match self.failover_reason().as_str() {
            "" => "a node may fail: yes".to_owned(),
            why if cluster.failover_reason.is_empty() => format!("a node may fail: {why}"),
            why => format!("a node may fail: no ({why})"),
        };
        let last_known = table!(&cluster.members, |member| [
            ("LAST KNOWN MEMBER", member.name),
            ("ZONE", member.zone),
            ("VERSION", member.version),
        ]);
        match &self.health {
            _ if cluster.restoring => format!(
                "the cluster awaits or receives a restore, and serves nobody until it is complete: `GET /readyz` says more\n{version}\n{last_known}{stores}"
            ),
            health if !cluster.by_majority && health.by_majority => {
                let nodes = table!(&health.nodes, |node| [("NODE", node.name), ("STATE", node.state.name())]);
                format!("this node is not ready; another one says more\n\n{nodes}{stores}")
            }
            _ if !cluster.by_majority => format!(
                "this node is not ready, so the state of members and shards is unknown: `GET /readyz` says why\n{ready}\n{version}\n{last_known}{stores}"
            ),
            _ => format!("{}\n{ready}\n{version}{queue_limits}{}{stores}", self.totals(), self.members()),
        }
    }

    fn totals(&self) -> String {
        let Cluster { connections, sessions, shards, .. } = &self.cluster;
        format!(
            "connections {connections}, sessions {sessions}, shards {} ({} without a leader, {} with too few replicas)",
            shards.total, shards.without_leader, shards.under_replicated
        )
    }

    /// A line for each member that catches up, and a table of all.
    fn members(&self) -> String {
        let behind = self.cluster.members.iter().filter(|member| !member.catching_up.is_empty());
        let behind: String = behind.map(|member| format!("{} {}\n", member.name, member.catching_up)).collect();
        let all = table!(&self.cluster.members, |member| [
            ("NODE", member.name),
            ("STATE", self.state(member)),
            ("CONNECTIONS", (!self.is_in(NodeState::Unknown, member)).then_some(member.connections)),
            ("SHARDS LED", (!self.is_in(NodeState::Unknown, member)).then_some(member.shards_led)),
            ("REPLICAS", member.replicas),
            ("ZONE", member.zone),
            ("VERSION", member.version),
            ("WHY IT MUST NOT STOP", self.why_not_stop(member)),
        ]);
        format!("{behind}\n{all}")
    }

    /// A table of the members' stores; empty if none has one.
    fn stores(&self) -> String {
        let stores: Vec<_> =
            self.cluster.members.iter().filter_map(|member| Some((member, self.space(member)?))).collect();
        let shown = table!(&stores, |(member, space)| [
            ("STORE OF", member.name),
            ("USED", size(space.used_bytes)),
            ("FREE", (space.size_bytes != 0).then(|| size(space.free_bytes))),
            ("LIVE DATA", size(space.live_bytes)),
            ("FULL", (space.size_bytes != 0 || space.fill_percent != 0).then(|| format!("{} %", space.fill_percent))),
        ]);
        if stores.is_empty() { String::new() } else { format!("\n{shown}") }
    }

    fn cluster_version(&self) -> String {
        match self.cluster {
            Cluster { initialised: false, .. } => String::new(),
            Cluster { cluster_version: version @ ..CLUSTER_VERSION_MIN, cluster_version_max: max, .. }
                if max > CLUSTER_VERSION_MIN =>
            {
                format!(
                    "cluster version: {version}; it rises to {CLUSTER_VERSION_MIN} by itself when all members run this release, and this node \
                 serves nobody until then\n"
                )
            }
            Cluster { cluster_version: version, cluster_version_max: max, .. } if version < max => format!(
                "cluster version: {version}; once all nodes are upgraded, `mqtt-broker ctl finalize` raises it to {max}\n"
            ),
            Cluster { cluster_version: version, .. } => format!("cluster version: {version}\n"),
        }
    }

    /// The cluster takes a drained member for an unreachable one; its health tells them apart.
    fn failover_reason(&self) -> String {
        if self.cluster.failover_reason.is_empty() {
            return self.doubt(None).unwrap_or_default();
        }
        let (draining, unreachable) = (self.nodes_in(NodeState::Draining), self.nodes_in(NodeState::Unreachable));
        if draining.is_empty() || !self.cluster.failover_reason.starts_with("unreachable: ") {
            return self.cluster.failover_reason.clone();
        }
        let others =
            if unreachable.is_empty() { String::new() } else { format!("; unreachable: {}", unreachable.join(", ")) };
        format!("draining: {}{others}", draining.join(", "))
    }

    /// The majority takes some seconds to give up a member. Health knows at once that one, other than this, has not answered.
    fn doubt(&self, except: Option<&Member>) -> Option<String> {
        let mut silent = self.nodes_in(NodeState::Unknown);
        silent.retain(|name| except.is_none_or(|member| member.name != *name));
        (!silent.is_empty()).then(|| format!("unknown: no answer from {}", silent.join(", ")))
    }

    fn why_not_stop(&self, member: &Member) -> String {
        self.doubt(Some(member)).filter(|_| member.may_stop).unwrap_or_else(|| member.why_not_stop.clone())
    }

    fn state(&self, member: &Member) -> &'static str {
        let by_health = [NodeState::Draining, NodeState::Unknown].into_iter().find(|state| self.is_in(*state, member));
        by_health.map_or(member.state.name(), NodeState::name)
    }

    fn is_in(&self, state: NodeState, member: &Member) -> bool {
        self.nodes_in(state).contains(&member.name.as_str())
    }

    fn nodes_in(&self, state: NodeState) -> Vec<&str> {
        self.health.nodes.iter().filter(|node| node.state == state).map(|node| node.name.as_str()).collect()
    }

    fn space(&self, member: &Member) -> Option<&Space> {
        self.nodes.iter().find(|node| node.node == member.name)?.shortages.space.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use mqtt_admin_api::cluster::MemberState;
    use mqtt_admin_api::monitoring::NodeHealth;

    use super::*;

    fn status(by_majority: bool, status: HealthStatus) -> Status {
        let member = Member { name: "mqtt-2".into(), state: MemberState::Active, shards_led: 8, ..Member::default() };
        let cluster = Cluster { by_majority, members: vec![member], ..Cluster::default() };
        Status { cluster, health: Health { status, ..Health::default() }, ..Status::default() }
    }

    #[test]
    fn a_node_without_a_majority_calls_no_member_active() {
        let [connected, cut_off] = [true, false].map(|by_majority| status(by_majority, HealthStatus::Ok).describe(""));
        assert!(connected.contains("active") && connected.contains('8'), "{connected}");
        assert!(cut_off.contains("unknown") && cut_off.contains("mqtt-2"), "{cut_off}");
        assert!(!cut_off.contains("active") && !cut_off.contains('8'), "{cut_off}");
    }

    #[test]
    fn no_node_is_said_to_be_dispensable_while_another_has_not_answered() {
        let mut status = status(true, HealthStatus::Warning);
        status.cluster.failover_ready = true;
        status.cluster.members.push(Member { name: "mqtt-1".into(), may_stop: true, ..Member::default() });
        status.health.nodes = vec![NodeHealth { name: "mqtt-2".into(), state: NodeState::Unknown }];
        let said = status.describe("");
        assert!(said.contains("a node may fail: unknown") && !said.contains("active"), "{said}");
        assert_eq!(said.matches("no answer from mqtt-2").count(), 2, "{said}");
        let json = status.added_to(json!(status.cluster), Value::Null);
        assert!(json["failover_ready"] == false && json["members"][1]["may_stop"] == false, "{json}");
        assert_eq!(json["members"][0]["state"], "unknown");
    }

    #[test]
    fn it_fails_without_a_majority_or_if_something_is_critical() {
        let verdicts = [HealthStatus::Ok, HealthStatus::Warning, HealthStatus::Critical, HealthStatus::Unknown];
        assert_eq!(verdicts.map(|health| status(true, health).judge().is_ok()), [true, true, false, false]);
    }

    #[test]
    fn a_cluster_that_is_being_raised_is_not_told_to_finalize() {
        for (version, words) in [(8, "rises to 9 by itself"), (9, "ctl finalize")] {
            let mut status = status(false, HealthStatus::Unknown);
            status.cluster =
                Cluster { initialised: true, cluster_version: version, cluster_version_max: 10, ..status.cluster };
            let said = status.describe("");
            assert!(said.contains(words) && said.contains("finalize") == (version == 9), "{said}");
        }
    }
}
