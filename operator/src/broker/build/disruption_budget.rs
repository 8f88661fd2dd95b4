//! The PodDisruptionBudget: allows as many evictions as each shard can lose without losing its majority, and one in a cluster without
//! replication. A single broker has none, since that would block draining its node forever.
//!
//! Kubernetes counts ready pods, and a broker is ready before it has caught up. So the budget is lowered as soon as a broker is away,
//! and raised only when the brokers say that it is in sync: it is already closed when the pod becomes ready, however late the operator
//! sees that. It follows the members, so it needs neither a valid resource nor the pods of a scale-out that do not start.
//!
//! Those surplus pods have a closed budget of their own. If one turns ready before the operator sees it, no further eviction passes.

use k8s_openapi::{
    api::{
        core::v1::Pod,
        policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    },
    apimachinery::pkg::{
        apis::meta::v1::{LabelSelector, LabelSelectorRequirement, ObjectMeta},
        util::intstr::IntOrString,
    },
};
use kube::ResourceExt;

use super::{BuildInput, metadata};
use crate::{
    broker::{
        names::Names,
        observe::{Observed, is_ready},
        plan::{Step, gate::secrets::refused_secrets, rollout::unfit_to_lose_one, surplus},
    },
    resources::{MqttBroker, MqttBrokerSpec},
};

/// The StatefulSet labels each pod with its name.
const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// What the budget follows from.
struct BudgetView<'a> {
    names: &'a Names,
    /// It need not be valid.
    spec: &'a MqttBrokerSpec,
    observed: &'a Observed,
    /// The pods that Kubernetes expects.
    replicas: i32,
    is_founded: bool,
    /// The operator is about to delete a pod, or displaced clients would not get in again.
    needs_all_pods: bool,
}

/// The budgets of a resource.
#[derive(Default)]
pub(crate) struct Budgets {
    pub members: Option<PodDisruptionBudget>,
    pub surplus: Option<PodDisruptionBudget>,
}

/// The budgets of a resource that is not carried out, if it has any or should have. Their metadata is that of its StatefulSet, since
/// `inheritedMetadata` may be what is wrong.
pub(crate) fn without_plan(broker: &MqttBroker, observed: &Observed) -> Option<Budgets> {
    let set = observed.stateful_set.as_deref()?;
    let owner = set.owner_references().iter().find(|owner| Some(&owner.uid) == broker.metadata.uid.as_ref())?;
    let replicas = expected_pods(observed)?;
    if observed.disruption_budget.is_none() && (replicas == 1 || !broker.spec.pod_disruption_budget.enabled) {
        return None;
    }
    let mut annotations = set.annotations().clone();
    annotations.retain(|key, _| !key.starts_with("mqttbroker.dev/"));
    let metadata = ObjectMeta {
        namespace: set.namespace(),
        labels: set.metadata.labels.clone(),
        annotations: Some(annotations),
        owner_references: Some(vec![owner.clone()]),
        ..ObjectMeta::default()
    };
    let record = observed.record();
    let view = BudgetView {
        names: &Names::of(broker),
        spec: &broker.spec,
        observed,
        replicas,
        is_founded: record.is_some_and(|record| record.cluster_id.is_some()) || observed.known_cluster().is_ok(),
        needs_all_pods: false,
    };
    Some(budgets(&view, &metadata))
}

fn expected_pods(observed: &Observed) -> Option<i32> {
    observed.stateful_set.as_ref()?.spec.as_ref()?.replicas
}

/// How many members the budget that exists lets be unavailable.
fn present(observed: &Observed) -> Option<i32> {
    let spec = observed.disruption_budget.as_ref()?.spec.as_ref()?;
    let requirements = spec.selector.iter().flat_map(|selector| selector.match_expressions.iter().flatten());
    let surplus = i32::try_from(requirements.flat_map(|one| one.values.iter().flatten()).count()).ok()?;
    match spec.max_unavailable.as_ref()? {
        IntOrString::Int(evictable) => Some((evictable - surplus).max(0)),
        IntOrString::String(_) => None,
    }
}

/// Copies that every shard can lose and keep its majority. The brokers may not have as many yet as the resource asks for; while
/// nobody can say, what was said last holds.
fn spare_copies(view: &BudgetView<'_>, said_last: Option<i32>) -> i32 {
    let copies = view.observed.cluster.as_ref().ok().filter(|cluster| cluster.initialised);
    let copies = copies.and_then(|cluster| i32::try_from(cluster.replication_factor?).ok());
    let wanted = view.spec.replication.factor.unwrap_or(3);
    let spare = copies.map(|copies| (copies - 1) / 2).or(said_last).unwrap_or(1);
    spare.min(wanted.saturating_sub(1) / 2)
}

/// How many of the members may be unavailable now, counting those that already are.
fn max_unavailable(view: &BudgetView<'_>, members: i32) -> i32 {
    let observed = view.observed;
    let said_last = present(observed);
    let spare = spare_copies(view, said_last).max(1);
    let limit = view.spec.pod_disruption_budget.max_unavailable.unwrap_or(spare).clamp(1, spare);
    // Without a cluster there is nothing to protect, and an operator that can't reach the brokers must not block drains for ever.
    if !view.is_founded || observed.since.is_long_silent {
        return limit;
    }
    // The operator's own deletion does not ask the budget, so an eviction at the same moment would take a second broker. And a pod
    // that is evicted does not start again with a Secret that brokers refuse.
    if view.needs_all_pods || refused_secrets(observed).next().is_some() {
        return 0;
    }
    let lacking = |counts: &dyn Fn(&Pod) -> bool| {
        let counted = observed.pods.iter().filter(|(ordinal, pod)| *ordinal < view.replicas && counts(pod));
        (members - i32::try_from(counted.count()).unwrap_or(members)).max(0)
    };
    let is_blocked = |pod: &Pod| observed.blocked_brokers().any(|(name, _)| *name == pod.name_any());
    let unsound = lacking(&|pod| is_ready(pod) && !is_blocked(pod));
    let by_brokers = match observed.known_cluster() {
        Ok(cluster) if unfit_to_lose_one(cluster, members).is_none() => spare,
        Ok(cluster) => {
            cluster.survives.as_ref().and_then(|one| i32::try_from(one.nodes).ok()).unwrap_or(0).min(spare - 1)
        }
        // A lost answer changes nothing.
        Err(_) if unsound == 0 => said_last.unwrap_or(0),
        Err(_) => 0,
    };
    match by_brokers.min(spare - unsound) {
        ..=0 => 0,
        // Kubernetes subtracts all pods that are not ready. Those that run may be ready before the next reconcile.
        may_fail => (may_fail + lacking(&is_running)).min(limit),
    }
}

fn is_running(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
        && pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
}

pub(super) fn build(input: &BuildInput<'_>) -> Budgets {
    let broker = input.broker;
    let (observed, plan) = (input.observed, input.plan);
    if broker.spec.replicas == 1 || !broker.spec.pod_disruption_budget.enabled {
        return Budgets::default();
    }
    let view = BudgetView {
        names: &broker.names,
        spec: &broker.spec,
        observed,
        // The StatefulSet is written after the budget, and may be refused.
        replicas: expected_pods(observed).map_or(plan.replicas, |expected| expected.min(plan.replicas)),
        is_founded: plan.record.cluster_id.is_some(),
        needs_all_pods: matches!(plan.step, Step::ReplacePod { .. } | Step::FreeNode { .. })
            || plan.gate.holds_evictions(),
    };
    budgets(&view, &metadata(broker, String::new()))
}

fn budgets(view: &BudgetView<'_>, metadata: &ObjectMeta) -> Budgets {
    let names = view.names;
    let surplus = surplus::ordinals(names, view.observed, view.replicas).into_iter().filter(|_| view.is_founded);
    let surplus: Vec<String> = surplus.map(|ordinal| names.pod(ordinal)).collect();
    let count = i32::try_from(surplus.len()).unwrap_or(0);
    let budget = |name: String, operator: &str, max_unavailable: i32| {
        let by_name = LabelSelectorRequirement {
            key: POD_NAME_LABEL.to_owned(),
            operator: operator.to_owned(),
            values: Some(surplus.clone()),
        };
        let spec = PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(max_unavailable)),
            selector: Some(LabelSelector {
                match_labels: Some(names.selector_labels()),
                match_expressions: (count > 0).then(|| vec![by_name]),
            }),
            // A pod that is not ready protects nothing, so it must not block draining its node.
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".to_owned()),
            ..PodDisruptionBudgetSpec::default()
        };
        PodDisruptionBudget {
            metadata: ObjectMeta { name: Some(name), ..metadata.clone() },
            spec: Some(spec),
            status: None,
        }
    };
    let evictable = match max_unavailable(view, view.replicas - count) {
        0 => 0,
        // Kubernetes expects all replicas of the StatefulSet, and takes those that are not selected for unavailable.
        members => members + count,
    };
    Budgets {
        members: Some(budget(names.disruption_budget(), "NotIn", evictable)),
        surplus: (count > 0).then(|| budget(names.surplus_budget(), "In", 0)),
    }
}

#[cfg(test)]
mod tests;
