//! `mqtt-broker ctl status`: whether the cluster is healthy, its nodes, and whether one may fail.

use anyhow::{Result, bail};
use mqtt_runtime::progress::size;
use serde_json::{Value, json};

use super::table::{Columns, printable, table};
use super::{answer, queue_limits, say};
use crate::admin_client::AdminClient;
use crate::admin_client::Refusal;
use crate::flags::CtlArguments;

pub(super) fn show(asked: &CtlArguments, broker: &AdminClient) -> Result<()> {
    let get = |path: &str| broker.ask("GET", &format!("/api/v1/{path}"), &Value::Null);
    let cluster = get("cluster")?;
    // Both wait for silent members. An older release has no `health`.
    let (health, nodes) = std::thread::scope(|scope| {
        let nodes = scope.spawn(|| get("nodes").unwrap_or_default());
        (get("health"), nodes.join().unwrap_or_default())
    });
    let health = match health {
        Err(error) if error.downcast_ref::<Refusal>().is_some_and(|refusal| !refusal.is_temporary) => Value::Null,
        health => health?,
    };
    let cluster = with_health(with_space(cluster, &nodes), health);
    let said = say(&answer(asked, &cluster, |cluster| {
        let limits =
            (cluster["by_majority"] == true).then(|| queue_limits::describe(broker, &cluster["cluster_version"]));
        findings(&cluster["health"]) + &status(cluster, &limits.unwrap_or_default())
    }));
    judge(&cluster).and(said)
}

/// Fails without a majority, or if something is critical.
fn judge(cluster: &Value) -> Result<()> {
    match cluster["health"]["status"].as_str() {
        Some("critical") => bail!("the cluster is in a critical state"),
        Some("unknown") => bail!("the state of the cluster is unknown: no node that answers is ready"),
        None if cluster["by_majority"] == false => bail!("the state of the cluster is unknown: this node is not ready"),
        None if cluster["shards"]["without_leader"].as_u64() > Some(0) => bail!("some shards have no leader"),
        None | Some("ok" | "warning") => Ok(()),
        Some(other) => bail!("the state of the cluster is {other:?}, which this release does not know"),
    }
}

/// The cluster with its health, which tells a drained member from an unreachable one.
fn with_health(mut cluster: Value, health: Value) -> Value {
    let nodes = || health["nodes"].as_array().into_iter().flatten();
    let named = |state: &str| -> Vec<&str> {
        nodes().filter(|node| node["state"] == state).filter_map(|node| node["name"].as_str()).collect()
    };
    let (draining, unreachable) = (named("draining"), named("unreachable"));
    for member in cluster["members"].as_array_mut().into_iter().flatten() {
        if draining.iter().any(|name| member["name"] == *name) {
            member["state"] = "draining".into();
        }
    }
    let blames_members = cluster["failover_reason"].as_str().is_some_and(|why| why.starts_with("unreachable: "));
    if blames_members && !draining.is_empty() {
        let others =
            if unreachable.is_empty() { String::new() } else { format!("; unreachable: {}", unreachable.join(", ")) };
        cluster["failover_reason"] = format!("draining: {}{others}", draining.join(", ")).into();
    }
    cluster["health"] = health;
    cluster
}

/// The verdict, or each finding with its next step; empty without a health.
fn findings(health: &Value) -> String {
    let text = |of: &Value, key: &str| printable(of[key].as_str().unwrap_or_default());
    let finding = |finding: &Value| {
        format!(
            "{}: {}\n  next step: {}\n",
            text(finding, "severity"),
            text(finding, "what"),
            text(finding, "next_step")
        )
    };
    match health["findings"].as_array() {
        None => String::new(),
        Some(findings) if findings.is_empty() => format!("{}\n\n", text(health, "summary")),
        Some(findings) => findings.iter().map(finding).collect::<String>() + "\n",
    }
}

/// The cluster with the figures of the store of each member that has answered.
fn with_space(mut cluster: Value, nodes: &Value) -> Value {
    for member in cluster["members"].as_array_mut().into_iter().flatten() {
        let node = nodes["nodes"].as_array().into_iter().flatten().find(|node| node["node"] == member["name"]);
        if let Some(space) = node.and_then(|node| node.get("space")) {
            member["space"] = space.clone();
        }
    }
    cluster
}

/// A table of the members' stores; empty if none has one.
fn stores(members: &Value) -> String {
    let row = |member: &Value| {
        let space = member.get("space")?;
        let is_sized = space["size_bytes"] != 0;
        let bytes = |name: &str| space[name].as_u64().map(size);
        Some(json!({
            "name": member["name"],
            "used": bytes("used_bytes"),
            "free": bytes("free_bytes").filter(|_| is_sized),
            "live": bytes("live_bytes"),
            "fill": (is_sized || space["fill_percent"] != 0).then(|| format!("{} %", space["fill_percent"])),
        }))
    };
    let rows: Vec<Value> = members.as_array().into_iter().flatten().filter_map(row).collect();
    if rows.is_empty() { String::new() } else { format!("\n{}", table(STORE, &rows.into())) }
}

/// A line about the cluster version; empty if the broker is of a release that does not tell it.
fn cluster_version(cluster: &Value) -> String {
    match (cluster["cluster_version"].as_u64(), cluster["cluster_version_max"].as_u64()) {
        (Some(version), Some(max)) if version < max && cluster["initialised"] == true => {
            format!(
                "cluster version: {version}; once all nodes are upgraded, `mqtt-broker ctl finalize` raises it to {max}\n"
            )
        }
        (Some(version), _) if cluster["initialised"] == true => format!("cluster version: {version}\n"),
        _ => String::new(),
    }
}

fn status(cluster: &Value, queue_limits: &str) -> String {
    let ready = match cluster["failover_reason"].as_str().unwrap_or_default() {
        "" => "a node may fail: yes".to_owned(),
        why => format!("a node may fail: no ({why})"),
    };
    if cluster["restoring"] == true {
        return format!(
            "the cluster awaits or receives a restore, and serves nobody until it is complete: `GET /readyz` says more\n{}\n{}{}",
            cluster_version(cluster),
            table(LAST_KNOWN_MEMBER, &cluster["members"]),
            stores(&cluster["members"])
        );
    }
    if cluster["by_majority"] == false && cluster["health"]["by_majority"] == true {
        let nodes = table(&[("NODE", "name"), ("STATE", "state")], &cluster["health"]["nodes"]);
        return format!("this node is not ready; another one says more\n\n{nodes}{}", stores(&cluster["members"]));
    }
    if cluster["by_majority"] == false {
        return format!(
            "this node is not ready, so the state of members and shards is unknown: `GET /readyz` says why\n{ready}\n{}\n{}{}",
            cluster_version(cluster),
            table(LAST_KNOWN_MEMBER, &cluster["members"]),
            stores(&cluster["members"])
        );
    }
    let shards = &cluster["shards"];
    let members = cluster["members"].as_array().into_iter().flatten();
    let catching_up: String = members
        .filter_map(|member| {
            Some((member["name"].as_str()?, member["catching_up"].as_str().filter(|words| !words.is_empty())?))
        })
        .map(|(name, words)| format!("{name} {words}\n"))
        .collect();
    format!(
        "connections {}, sessions {}, shards {} ({} without a leader, {} with too few replicas)\n{ready}\n{}{queue_limits}{catching_up}\n{}{}",
        cluster["connections"],
        cluster["sessions"],
        shards["total"],
        shards["without_leader"],
        shards["under_replicated"],
        cluster_version(cluster),
        table(MEMBER, &cluster["members"]),
        stores(&cluster["members"])
    )
}

const MEMBER: Columns = &[
    ("NODE", "name"),
    ("STATE", "state"),
    ("CONNECTIONS", "connections"),
    ("SHARDS LED", "shards_led"),
    ("REPLICAS", "replicas"),
    ("ZONE", "zone"),
    ("VERSION", "version"),
    ("WHY IT MUST NOT STOP", "why_not_stop"),
];
const LAST_KNOWN_MEMBER: Columns = &[("LAST KNOWN MEMBER", "name"), ("ZONE", "zone"), ("VERSION", "version")];
const STORE: Columns =
    &[("STORE OF", "name"), ("USED", "used"), ("FREE", "free"), ("LIVE DATA", "live"), ("FULL", "fill")];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_majority_calls_no_member_active() {
        let members = json!([{"name": "mqtt-2", "state": "active", "shards_led": 8}]);
        let said = |by_majority: bool| status(&json!({"by_majority": by_majority, "members": members}), "");
        assert!(said(true).contains("active") && said(true).contains('8'), "{}", said(true));
        let cut_off = said(false);
        assert!(cut_off.contains("unknown") && cut_off.contains("mqtt-2"), "{cut_off}");
        assert!(!cut_off.contains("active") && !cut_off.contains('8'), "{cut_off}");
    }

    #[test]
    fn it_fails_without_a_majority_or_if_something_is_critical_also_with_an_older_broker() {
        let passes =
            |by_majority: bool, health| judge(&with_health(json!({"by_majority": by_majority}), health)).is_ok();
        assert_eq!([true, false].map(|by_majority| passes(by_majority, Value::Null)), [true, false]);
        let verdicts = ["ok", "warning", "critical", "unknown"].map(|status| passes(true, json!({"status": status})));
        assert_eq!(verdicts, [true, true, false, false]);
        assert!(judge(&json!({"by_majority": true, "shards": {"without_leader": 1}})).is_err());
        assert_eq!(findings(&Value::Null), "");
    }
}
