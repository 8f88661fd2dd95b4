//! The rules that keep the pods on different nodes and in different zones.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{
    Affinity, Pod, PodAffinityTerm, PodAntiAffinity, TopologySpreadConstraint, WeightedPodAffinityTerm,
};

use super::{BuildInput, selector};
use crate::{
    broker::{
        names::ZONE_LABEL,
        plan::storage,
        pod_life::{Life, unscheduled},
    },
    resources::{NodeSpreading, Spreading},
};

const NODE_LABEL: &str = "kubernetes.io/hostname";
const REQUIRED: &str = "DoNotSchedule";
/// With fewer zones, one of them has a majority. The scheduler counts only zones that have a node, so without this number it would be
/// content with one.
pub(crate) const ZONES_MIN: i32 = 3;

pub(super) fn affinity(input: &BuildInput<'_>) -> Affinity {
    let term = PodAffinityTerm {
        topology_key: NODE_LABEL.to_owned(),
        label_selector: Some(selector(input.broker)),
        ..PodAffinityTerm::default()
    };
    let apart = match input.broker.spec.spread.nodes {
        NodeSpreading::Even | NodeSpreading::Preferred => PodAntiAffinity {
            preferred_during_scheduling_ignored_during_execution: Some(vec![WeightedPodAffinityTerm {
                weight: 100,
                pod_affinity_term: term,
            }]),
            ..PodAntiAffinity::default()
        },
        NodeSpreading::Required => PodAntiAffinity {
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
        label_selector: Some(selector(input.broker)),
        ..TopologySpreadConstraint::default()
    };
    let zones = match input.broker.spec.spread.zones {
        Spreading::Preferred => preferred(ZONE_LABEL),
        Spreading::Required => TopologySpreadConstraint {
            when_unsatisfiable: REQUIRED.to_owned(),
            min_domains: Some(ZONES_MIN),
            ..preferred(ZONE_LABEL)
        },
    };
    let mut nodes = preferred(NODE_LABEL);
    if input.broker.spec.spread.nodes == NodeSpreading::Even && may_require_evenness(input) {
        REQUIRED.clone_into(&mut nodes.when_unsatisfiable);
        // Otherwise a node of the control plane, a cordoned one or a lost one would count as the one with the fewest brokers.
        nodes.node_taints_policy = Some("Honor".to_owned());
    }
    vec![nodes, zones]
}

/// The scheduler does not ask where a volume is when it counts brokers. Of two whose volumes tie them to one node, it would let only one
/// return once there is a further node. So the rule holds for new brokers, and for all while each has a node of its own.
///
/// A pod that has not started is replaced when the template changes, so the answer stays as it is while one with a volume is on its way.
fn may_require_evenness(input: &BuildInput<'_>) -> bool {
    let observed = input.observed;
    let pod = |ordinal: i32| observed.pods.iter().find(|(of, _)| *of == ordinal).map(|(_, pod)| &**pod);
    let has_started = |ordinal: &i32| pod(*ordinal).is_some_and(|pod| Life::of(pod, observed.at) != Life::NeverStarted);
    let with_volumes: BTreeSet<i32> = storage::with_volumes(observed).map(|(ordinal, _)| ordinal).collect();
    let (returning, new): (Vec<i32>, Vec<i32>) =
        (0..input.plan.replicas).filter(|one| !has_started(one)).partition(|one| with_volumes.contains(one));
    if returning.iter().filter_map(|ordinal| pod(*ordinal)).any(is_kept_out) {
        return false;
    }
    if !returning.is_empty() || input.plan.replicas == 0 {
        let template = observed.stateful_set.as_ref().and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
        let is_required =
            |rule: &TopologySpreadConstraint| rule.topology_key == NODE_LABEL && rule.when_unsatisfiable == REQUIRED;
        return template.is_none_or(|pod| pod.topology_spread_constraints.iter().flatten().any(is_required));
    }
    let mut nodes = BTreeSet::new();
    let mut places = with_volumes.iter().filter_map(|ordinal| pod(*ordinal)?.spec.as_ref()?.node_name.as_ref());
    !new.is_empty() || places.all(|node| nodes.insert(node))
}

/// Whether the scheduler blames such a rule for finding no node.
fn is_kept_out(pod: &Pod) -> bool {
    unscheduled(pod).and_then(|one| one.message.as_ref()).is_some_and(|why| why.contains("topology spread"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use crate::fixtures::{Draft, pod};

    /// The rule about nodes for brokers at these places: a digit is the node of one that runs. Of the others, `n` is new, `?` has a volume
    /// and no pod yet, and `!` has a volume and is kept out by the rule.
    fn rule(draft: &mut Draft, places: &str) -> Value {
        (draft.observed.pods, draft.observed.claims) = Default::default();
        draft.plan.replicas = places.len().try_into().unwrap();
        for (ordinal, place) in (0..).zip(places.chars()).filter(|(_, place)| *place != 'n') {
            draft.observed.claims.push((ordinal, Arc::default()));
            let mut pod = json!(*pod(ordinal, true, ""));
            let why = "0/3 nodes are available: 1 node(s) didn't match pod topology spread constraints";
            match place {
                '?' => continue,
                '!' => {
                    pod["status"] = json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": why}]})
                }
                node => pod["spec"]["nodeName"] = json!(node),
            }
            draft.observed.pods.push((ordinal, serde_json::from_value::<super::Pod>(pod).unwrap().into()));
        }
        let set = draft.build().stateful_set;
        let rule = json!(set.spec)["template"]["spec"]["topologySpreadConstraints"][0].take();
        draft.observed.stateful_set = Some(Arc::new(set));
        json!([rule["whenUnsatisfiable"], rule["nodeTaintsPolicy"], rule["minDomains"]])
    }

    #[test]
    fn evenness_is_required_unless_that_would_keep_a_broker_from_its_volume() {
        for (story, steps) in [
            ("a roll on three nodes", &[("nnn", true), ("1?n", true), ("123", true), ("12?", true), ("", true)][..]),
            ("one node", &[("nnn", true), ("11?", true), ("111", false), ("11?", false), ("", false), ("???", false)]),
            ("five on three", &[("123", true), ("123nn", true), ("1231?", true), ("12312", false), ("?2312", false)]),
            ("a new broker beside a pair", &[("112", false), ("112n", true), ("!12n", false), ("?12n", false)]),
            ("a zone without a free node", &[("123", true), ("12!", false), ("12?", false), ("122", false)]),
            ("volumes that move", &[("111", false), ("11?", false), ("112", false), ("132", true)]),
        ] {
            let mut draft = Draft::of("{}");
            for (places, is_required) in steps {
                let wanted = if *is_required {
                    json!(["DoNotSchedule", "Honor", null])
                } else {
                    json!(["ScheduleAnyway", null, null])
                };
                assert_eq!(rule(&mut draft, places), wanted, "{story}: {places}");
            }
        }
    }

    #[test]
    fn a_resource_that_was_stored_with_the_earlier_default_keeps_it() {
        let mut draft = Draft::of("{spread: {nodes: Preferred, zones: Preferred}}");
        assert_eq!(rule(&mut draft, "nnn"), json!(["ScheduleAnyway", null, null]));
        assert_eq!(draft.plan.restart_hash, Draft::of("{}").plan.restart_hash);
    }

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
