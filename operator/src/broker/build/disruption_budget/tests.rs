//! The budget through the states of a broker that goes and returns.

use std::sync::Arc;

use jiff::SignedDuration;
use mqtt_admin_api::cluster::{Cluster, Survives};
use mqtt_admin_api::node::{Storage, StorageState};

use super::*;
use crate::{
    broker::observe::Memory,
    broker_client::Node,
    fixtures::{Draft, healthy_cluster, now, pod},
};

const THREE: &str = "{image: i, replicas: 3}";
const FIVE_COPIES: &str = "{image: i, replicas: 5, replication: {factor: 5}}";

/// A founded cluster with a letter for each pod: ready, unready, or missing (`-`).
fn draft(spec: &str, pods: &str, cluster: Option<Cluster>) -> Draft {
    let mut draft = Draft::of(spec);
    draft.plan.record.cluster_id = Some("c1".to_owned());
    let pods = (0..).zip(pods.chars()).filter(|(_, letter)| *letter != '-');
    draft.observed.pods = pods.map(|(ordinal, letter)| (ordinal, pod(ordinal, letter == 'r', ""))).collect();
    draft.observed.cluster = cluster.ok_or_else(|| "they are silent".to_owned());
    draft
}

/// Builds the budget, which exists from then on, and returns its `maxUnavailable`.
fn apply(draft: &mut Draft) -> i32 {
    draft.observed.disruption_budget = draft.build().disruption_budget.map(Arc::new);
    present(&draft.observed).unwrap()
}

/// A cluster with a copy on each member, of which so many are not in sync.
fn cluster(members: u32, behind: u32) -> Option<Cluster> {
    let mut cluster = healthy_cluster(i32::try_from(members).unwrap());
    cluster.replication_factor = Some(members);
    cluster.failover_ready = behind == 0;
    cluster.shards.under_replicated = if behind == 0 { 0 } else { 16 };
    cluster.survives = Some(Survives { nodes: members / 2 - behind, zones: None });
    Some(cluster)
}

#[test]
fn the_budget_is_closed_from_the_moment_a_broker_is_away_until_it_is_in_sync() {
    let limited = "{image: i, replicas: 5, replication: {factor: 5}, podDisruptionBudget: {maxUnavailable: 1}}";
    let rows = [
        ("at rest", THREE, "rrr", cluster(3, 0), 1),
        ("gone, and the brokers have not noticed", THREE, "rr-", cluster(3, 0), 0),
        ("it starts", THREE, "rru", cluster(3, 1), 0),
        ("ready, but behind", THREE, "rrr", cluster(3, 1), 0),
        ("all start", THREE, "uuu", None, 0),
        ("two without replication", "{image: i, replicas: 2}", "rr", Some(healthy_cluster(2)), 1),
        ("five copies", FIVE_COPIES, "rrrrr", cluster(5, 0), 2),
        ("one of five is gone, and another may go", FIVE_COPIES, "rrrr-", cluster(5, 1), 2),
        ("one of five may be ready any moment", FIVE_COPIES, "rrrru", cluster(5, 1), 1),
        ("one of five is behind", FIVE_COPIES, "rrrrr", cluster(5, 1), 1),
        ("one of five is gone and one behind", FIVE_COPIES, "rrrr-", cluster(5, 2), 0),
        ("the user's limit", limited, "rrrrr", cluster(5, 0), 1),
        ("the user's limit opens nothing", limited, "rrrrr", cluster(5, 2), 0),
    ];
    for (what, spec, pods, cluster, max_unavailable) in rows {
        assert_eq!(apply(&mut draft(spec, pods, cluster)), max_unavailable, "{what}");
    }
}

#[test]
fn nothing_is_evicted_beside_a_replaced_pod_or_a_broker_that_cannot_write() {
    let mut rolling = draft(THREE, "rrr", cluster(3, 0));
    rolling.plan.step = Step::ReplacePod { pod: "mqtt-2".to_owned(), version: "1".to_owned(), moves: false };
    assert_eq!(apply(&mut rolling), 0);

    let mut blocked = draft(THREE, "rrr", cluster(3, 0));
    let storage = Storage { state: StorageState::Short, reason: String::new() };
    blocked.observed.nodes.insert("mqtt-1".to_owned(), Node { storage, ..Node::default() });
    assert_eq!(apply(&mut blocked), 0);
}

#[test]
fn silent_brokers_keep_their_budget_and_block_drains_for_ten_minutes_at_most() {
    for (behind, before) in [(0, 1), (1, 0)] {
        let mut draft = draft(THREE, "rrr", cluster(3, behind));
        assert_eq!(apply(&mut draft), before);
        draft.observed.cluster = Err("they are silent".to_owned());
        let memory = Memory::default();
        for (seconds, max_unavailable) in [(0, before), (599, before), (600, 1)] {
            draft.observed.since = memory.compare("", &draft.observed, now() + SignedDuration::from_secs(seconds));
            assert_eq!(apply(&mut draft), max_unavailable, "{behind} behind, silent for {seconds} s");
        }
    }
}
