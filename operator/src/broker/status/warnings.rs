//! Warning Events about a resource that is accepted and applied, but has an effect that the user may not expect.

use super::placement;
use crate::{
    broker::{observe::Observed, plan::Plan},
    kubernetes::event::Event,
    resources::{MqttBroker, REPLICAS_MAX},
    settings::Settings,
};

/// The warnings that apply now. The recorder writes each of them once.
pub(crate) fn warnings(broker: &MqttBroker, observed: &Observed, plan: &Plan, settings: &Settings) -> Vec<Event> {
    let spec = &broker.spec;
    let mut events = Vec::new();
    let mut warn = |reason, note: &str| events.push(Event::warning(reason, note));
    if spec.replicas > REPLICAS_MAX {
        let note = format!("replicas is {}, but a cluster has at most {REPLICAS_MAX} brokers: lower it", spec.replicas);
        warn("ReplicasLimited", &note);
    }
    let spare = ((spec.replication.factor.unwrap_or(3) - 1) / 2).max(1);
    if let Some(asked) = spec.pod_disruption_budget.max_unavailable.filter(|asked| *asked > spare) {
        let note = format!(
            "podDisruptionBudget.maxUnavailable is {asked}, but a shard keeps its majority only up to {spare}, which applies: lower it"
        );
        warn("BudgetLimited", &note);
    }
    if spec.replicas == 1 && plan.replicas > 1 && spec.replication.factor.is_none() {
        warn(
            "SingleCopy",
            "a single broker keeps one copy of everything, and the loss of its volume loses data: raise replicas, or set \
             replication.factor to 1 if you want that",
        );
    }
    if let Some(note) = placement::majority(spec, observed) {
        warn("MajorityOnOneNode", &note);
    }
    let is_closed = spec.network_policy.enabled && settings.namespace.is_some() && settings.metrics_from.is_empty();
    if observed.pod_monitor.is_some() && is_closed {
        warn(
            "MetricsBlocked",
            "the NetworkPolicy lets no Prometheus read the brokers' metrics: name its namespace, or * for all, in the chart's \
             metricsFrom (--metrics-from)",
        );
    }
    if !spec.auth.confined_namespaces.is_empty() && spec.listeners.iter().any(|listener| spec.is_anonymous(listener)) {
        warn(
            "ConfinementOpen",
            "a listener admits anonymous clients, whom nothing confines: remove its allowAnonymous, or keep the pods of confined \
             namespaces away with its `from`",
        );
    }
    let has_memory =
        [&spec.resources.requests, &spec.resources.limits].iter().any(|amounts| amounts.contains_key("memory"));
    if plan.record.default_resources && !spec.resources.is_empty() && !has_memory {
        warn(
            "NoMemoryLimit",
            "resources replaces all defaults and names no memory, so a broker takes that of its whole node for its own: set \
             resources.limits.memory",
        );
    }
    events
}
