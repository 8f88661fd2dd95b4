//! Finalization of an upgrade.

use jiff::SignedDuration;

use super::*;
use crate::{
    broker::plan::{Plan, Step, finalization},
    fixtures::{Draft, healthy_cluster, healthy_node},
};

/// Three brokers of this release that have just been rolled to, with the cluster version of the previous one.
async fn rolled(upgrade: &str) -> Stage {
    let mut stage = Stage::new(&format!("{{image: i, replicas: 3, upgrade: {upgrade}}}")).await;
    stage.reconcile().await.unwrap();
    stage.start_brokers(3);
    stage.cluster.lock().unwrap()["cluster_version_max"] = json!(10);
    stage
}

/// The cluster version in the status once the operator has done what it would.
async fn cluster_version(stage: &mut Stage) -> Option<i64> {
    for _ in 0..3 {
        stage.reconcile().await.unwrap();
    }
    stage.broker.status.as_ref().unwrap().cluster_version
}

#[tokio::test]
async fn a_settled_roll_is_finalized_unless_the_user_does_that() {
    for (upgrade, version) in [("{settleSeconds: 0}", 10), ("{}", 9), ("{settleSeconds: 0, finalize: Manual}", 9)] {
        let mut stage = rolled(upgrade).await;
        assert_eq!(cluster_version(&mut stage).await, Some(version), "{upgrade}");
        assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(REST_INTERVAL), "{upgrade}");
    }
}

#[tokio::test]
async fn a_roll_that_is_incomplete_or_unhealthy_is_not_finalized() {
    type Fault = (&'static str, fn(&mut Stage));
    let faults: [Fault; 6] = [
        ("an outdated pod", |stage| put(&mut stage.writers.pods, &pod(1, true, "outdated"))),
        ("a shard lacks a replica", |stage| stage.cluster.lock().unwrap()["shards"]["under_replicated"] = json!(1)),
        ("a member is unreachable", |stage| {
            stage.cluster.lock().unwrap()["members"][2]["state"] = json!("unreachable")
        }),
        ("a volume is full", |stage| *stage.node.lock().unwrap() = storage("full")),
        ("brokers of 0.8", |stage| *stage.cluster.lock().unwrap() = cluster(3)),
        ("the user goes back", |stage| Arc::make_mut(&mut stage.broker).spec.image = Some("previous".to_owned())),
    ];
    for (fault, cause) in faults {
        let mut stage = rolled("{settleSeconds: 0}").await;
        cause(&mut stage);
        assert_eq!(cluster_version(&mut stage).await, Some(9), "{fault}");
    }
}

/// Three healthy brokers, each with a claim.
fn running() -> Draft {
    let mut draft = Draft::of("{image: i, replicas: 3}");
    draft.observed.stateful_set = Some(Arc::new(draft.build().stateful_set));
    draft.observed.cluster = Ok(healthy_cluster(3));
    for ordinal in 0..3 {
        let claim = serde_json::from_value(json!({"metadata": {"name": format!("data-mqtt-{ordinal}")}})).unwrap();
        draft.observed.claims.push((ordinal, Arc::new(claim)));
        draft.observed.pods.push((ordinal, pod(ordinal, true, &draft.plan.restart_hash)));
        draft.observed.nodes.insert(format!("mqtt-{ordinal}"), healthy_node());
    }
    draft
}

#[test]
fn the_settling_time_begins_again_after_a_fault() {
    let mut draft = running();
    draft.observed.cluster.as_mut().unwrap().cluster_version_max = 10;
    let settled = Plan { step: Step::None, waiting: None, ..draft.plan.clone() };
    let memory = Memory::default();
    for (second, ready, is_due) in [
        (0, true, false),
        (299, true, false),
        (300, false, false),
        (301, true, false),
        (600, true, false),
        (601, true, true),
    ] {
        let now = now() + SignedDuration::from_secs(second);
        draft.observed.pods[0].1 = pod(0, ready, "");
        draft.observed.since = memory.compare("uid", &draft.observed, now);
        assert_eq!(
            finalization::is_due(&draft.broker.spec.upgrade, &settled, &draft.observed, now),
            is_due,
            "{second}"
        );
    }
}
