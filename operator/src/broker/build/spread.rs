//! The rules that keep the pods on different nodes and in different zones.

use k8s_openapi::{
    api::core::v1::{Affinity, PodAffinityTerm, PodAntiAffinity, TopologySpreadConstraint, WeightedPodAffinityTerm},
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};

use super::BuildInput;
use crate::{broker::names::ZONE_LABEL, resources::Spreading};

const NODE_LABEL: &str = "kubernetes.io/hostname";
/// With fewer zones, one of them has a majority. The scheduler counts only zones that have a node, so without this number it would be
/// content with one.
pub(crate) const ZONES_MIN: i32 = 3;

pub(super) fn affinity(input: &BuildInput<'_>) -> Affinity {
    let term = PodAffinityTerm {
        topology_key: NODE_LABEL.to_owned(),
        label_selector: Some(brokers(input)),
        ..PodAffinityTerm::default()
    };
    let apart = match input.broker.spec.spread.nodes {
        Spreading::Preferred => PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![WeightedPodAffinityTerm {
                weight: 100,
                pod_affinity_term: term,
            }]),
            ..PodAntiAffinity::default()
        },
        Spreading::Required => PodAntiAffinity {
            required_during_scheduling_ignored_during_execution: Some(vec![term]),
            ..PodAntiAffinity::default()
        },
    };
    Affinity { pod_anti_affinity: Some(apart), ..Affinity::default() }
}

pub(super) fn constraints(input: &BuildInput<'_>) -> Vec<TopologySpreadConstraint> {
    let preferred = |topology_key: &str| TopologySpreadConstraint {
        topology_key: topology_key.to_owned(),
        max_skew: 1,
        when_unsatisfiable: "ScheduleAnyway".to_owned(),
        label_selector: Some(brokers(input)),
        ..TopologySpreadConstraint::default()
    };
    let zones = match input.broker.spec.spread.zones {
        Spreading::Preferred => preferred(ZONE_LABEL),
        Spreading::Required => TopologySpreadConstraint {
            when_unsatisfiable: "DoNotSchedule".to_owned(),
            min_domains: Some(ZONES_MIN),
            ..preferred(ZONE_LABEL)
        },
    };
    vec![preferred(NODE_LABEL), zones]
}

fn brokers(input: &BuildInput<'_>) -> LabelSelector {
    LabelSelector { match_labels: Some(input.broker.names.selector_labels()), ..LabelSelector::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fixtures::Draft;

    #[test]
    fn nodes_and_zones_are_each_required_on_request() {
        for (spread, nodes, zones) in [
            ("{}", false, json!(["ScheduleAnyway", null])),
            ("{nodes: Required}", true, json!(["ScheduleAnyway", null])),
            ("{zones: Required}", false, json!(["DoNotSchedule", 3])),
        ] {
            let set = json!(Draft::of(&format!("{{spread: {spread}}}")).build().stateful_set);
            let pod = &set["spec"]["template"]["spec"];
            let required = &pod["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
            assert_eq!(required[0]["topologyKey"] == "kubernetes.io/hostname", nodes, "{spread}");
            let zone = &pod["topologySpreadConstraints"][1];
            assert_eq!(json!([zone["whenUnsatisfiable"], zone["minDomains"]]), zones, "{spread}");
        }
    }
}
