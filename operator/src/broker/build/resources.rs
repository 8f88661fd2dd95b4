//! CPU and memory of a broker's container, and the number of its workers.

use std::collections::BTreeMap;

use k8s_openapi::{api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity};
use serde_json::json;

use super::BuildInput;
use crate::{kubernetes::quantity, resources::Amount};

/// What a cluster gets whose resource says nothing. Without requests its pods would be the first to be evicted, and without a limit
/// a broker would take the memory of the whole node for its own.
const DEFAULT_REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "256Mi")];
const DEFAULT_LIMITS: [(&str, &str); 1] = [("memory", "1Gi")];
/// A small request still gets so many workers, since a pod may use idle cores beyond it.
const WORKERS_MIN: i128 = 2;
/// The most that brokers accept.
const WORKERS_MAX: i128 = 256;

pub(super) fn requirements(input: &BuildInput<'_>) -> Option<ResourceRequirements> {
    let written = &input.broker.spec.resources;
    let (requests, limits) = match has_defaults(input) {
        true => (quantities(DEFAULT_REQUESTS), quantities(DEFAULT_LIMITS)),
        false => (amounts(&written.requests), amounts(&written.limits)),
    };
    (requests.is_some() || limits.is_some()).then_some(ResourceRequirements { requests, limits, claims: None })
}

/// The workers for the CPU request. A broker sees a CPU limit by itself, but without one it would start a worker for each core of the
/// node, each with all routes.
pub(super) fn workers(input: &BuildInput<'_>) -> Option<i128> {
    let ResourceRequirements { requests, limits, .. } = requirements(input).filter(|_| !is_patched(input))?;
    if limits.is_some_and(|limits| limits.contains_key("cpu")) {
        return None;
    }
    let milli = quantity::milli(&requests?.get("cpu")?.0)?;
    Some((milli.saturating_add(999) / 1000).clamp(WORKERS_MIN, WORKERS_MAX))
}

fn has_defaults(input: &BuildInput<'_>) -> bool {
    input.plan.record.default_resources && input.broker.spec.resources.is_empty() && !is_patched(input)
}

/// Whether `podTemplate` sets resources of the pod or of the broker, which defaults might contradict.
fn is_patched(input: &BuildInput<'_>) -> bool {
    let pod = &json!(input.broker.spec.pod_template)["spec"];
    let broker = pod["containers"].as_array().into_iter().flatten().filter(|one| one["name"] == "mqtt-broker");
    broker.chain([pod]).any(|part| part.get("resources").is_some())
}

fn amounts(amounts: &BTreeMap<String, Amount>) -> Option<BTreeMap<String, Quantity>> {
    quantities(amounts.iter().map(|(name, amount)| (name.as_str(), amount)))
}

fn quantities<'a>(all: impl IntoIterator<Item = (&'a str, impl ToString)>) -> Option<BTreeMap<String, Quantity>> {
    let all: BTreeMap<_, _> =
        all.into_iter().map(|(name, amount)| (name.to_owned(), Quantity(amount.to_string()))).collect();
    (!all.is_empty()).then_some(all)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::fixtures::Draft;

    /// The resources and the workers of a broker.
    fn built(spec: &str, is_new: bool) -> (Value, Option<String>) {
        let mut draft = Draft::of(spec);
        draft.plan.record.default_resources = is_new;
        let container = draft.build().stateful_set.spec.unwrap().template.spec.unwrap().containers.remove(0);
        let workers = container.env.unwrap().into_iter().find(|one| one.name == "MQTT_BROKER_WORKERS");
        (json!(container.resources), workers.and_then(|one| one.value))
    }

    #[test]
    fn only_a_new_cluster_that_says_nothing_gets_defaults() {
        let defaults = json!({"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "1Gi"}});
        assert_eq!(built("{image: i}", true), (defaults, Some("2".to_owned())));
        assert_eq!(built("{image: i}", false), (Value::Null, None));
        let large = (json!({"requests": {"memory": "4Gi"}}), None);
        assert_eq!(built("{image: i, resources: {requests: {memory: 4Gi}}}", true), large);
        let patch = "{containers: [{name: mqtt-broker, resources: {requests: {memory: 4Gi}}}]}";
        assert_eq!(built(&format!("{{image: i, podTemplate: {{spec: {patch}}}}}"), true), large);
    }

    #[test]
    fn workers_follow_the_cpu_request_unless_there_is_a_limit() {
        let workers = |resources: &str| built(&format!("{{image: i, resources: {resources}}}"), false).1;
        assert_eq!(workers("{requests: {cpu: 3500m}}").as_deref(), Some("4"));
        assert_eq!(workers("{requests: {cpu: 1}, limits: {cpu: 8}}"), None);
    }
}
