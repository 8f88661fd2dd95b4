//! The PodDisruptionBudget: allows as many evictions as each shard can lose without losing its majority, and one in a cluster without
//! replication. A single broker has none, since that would block draining its node forever.
//!
//! Kubernetes counts ready pods, and a broker is ready before it has caught up. So the budget is lowered as soon as a broker is away,
//! and raised only when the brokers say that it is in sync: it is already closed when the pod becomes ready, however late the operator
//! sees that.

use k8s_openapi::{
    api::{
        core::v1::Pod,
        policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    },
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};
use kube::ResourceExt;

use super::{BuildInput, metadata};
use crate::broker::{
    observe::{Observed, is_ready},
    plan::{Step, rollout::unfit_to_lose_one},
};

/// `maxUnavailable` of the budget that exists.
fn present(observed: &Observed) -> Option<i32> {
    match observed.disruption_budget.as_ref()?.spec.as_ref()?.max_unavailable.as_ref()? {
        IntOrString::Int(evictable) => Some(*evictable),
        IntOrString::String(_) => None,
    }
}

/// Copies that every shard can lose and keep its majority. The brokers may not have as many yet as the resource asks for; while
/// nobody can say, what was said last holds.
fn spare_copies(input: &BuildInput<'_>) -> i32 {
    let observed = input.observed;
    let copies = observed.cluster.as_ref().ok().filter(|cluster| cluster.initialised);
    let copies = copies.and_then(|cluster| i32::try_from(cluster.replication_factor?).ok());
    let wanted = input.broker.spec.replication.factor.unwrap_or(3);
    let spare = copies.map(|copies| (copies - 1) / 2).or_else(|| present(observed)).unwrap_or(1);
    spare.min((wanted - 1) / 2)
}

/// How many pods may be unavailable now, counting those that already are.
fn max_unavailable(input: &BuildInput<'_>) -> i32 {
    let (observed, plan) = (input.observed, input.plan);
    let spare = spare_copies(input).max(1);
    // Without a cluster there is nothing to protect, and an operator that can't reach the brokers must not block drains for ever.
    if plan.record.cluster_id.is_none() || observed.since.is_long_silent {
        return spare;
    }
    // The operator's own deletion does not ask the budget, so an eviction at the same moment would take a second broker.
    if matches!(plan.step, Step::ReplacePod { .. }) {
        return 0;
    }
    let lacking = |counts: &dyn Fn(&Pod) -> bool| {
        let counted = observed.pods.iter().filter(|(ordinal, pod)| *ordinal < plan.replicas && counts(pod));
        plan.replicas - i32::try_from(counted.count()).unwrap_or(plan.replicas)
    };
    let is_blocked = |pod: &Pod| observed.blocked_brokers().any(|(name, _)| *name == pod.name_any());
    let unsound = lacking(&|pod| is_ready(pod) && !is_blocked(pod));
    let by_brokers = match observed.known_cluster() {
        Ok(cluster) if unfit_to_lose_one(cluster, plan.replicas).is_none() => spare,
        Ok(cluster) => {
            cluster.survives.as_ref().and_then(|one| i32::try_from(one.nodes).ok()).unwrap_or(0).min(spare - 1)
        }
        // A lost answer changes nothing.
        Err(_) if unsound == 0 => present(observed).unwrap_or(0),
        Err(_) => 0,
    };
    match by_brokers.min(spare - unsound) {
        ..=0 => 0,
        // Kubernetes subtracts all pods that are not ready. Those that run may be ready before the next reconcile.
        may_fail => (may_fail + lacking(&is_running)).min(spare),
    }
}

fn is_running(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
        && pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
}

pub(super) fn build(input: &BuildInput<'_>) -> Option<PodDisruptionBudget> {
    let broker = input.broker;
    let wanted = &broker.spec.pod_disruption_budget;
    if broker.spec.replicas == 1 || !wanted.enabled {
        return None;
    }
    let evictable = wanted.max_unavailable.unwrap_or(i32::MAX).max(1).min(max_unavailable(input));
    Some(PodDisruptionBudget {
        metadata: metadata(input, broker.names.disruption_budget()),
        spec: Some(PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(evictable)),
            selector: Some(LabelSelector {
                match_labels: Some(broker.names.selector_labels()),
                ..LabelSelector::default()
            }),
            // A pod that is not ready protects nothing, so it must not block draining its node.
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        }),
        ..PodDisruptionBudget::default()
    })
}

#[cfg(test)]
mod tests;
