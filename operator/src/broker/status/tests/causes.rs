//! The message names the real cause first.

use kube::core::Status;

use super::*;
use crate::broker::names::ZONE_ANNOTATION;

/// `Degraded` with a fourth pod that has had neither a node nor a volume for an hour.
fn with_pending_pod(spread: &str, scheduler: &str) -> (String, String) {
    let mut situation = Situation::at_rest();
    situation.broker = (*broker(&format!("{{replicas: 4, spread: {spread}}}"))).clone();
    let unscheduled = json!({"type": "PodScheduled", "status": "False", "message": scheduler});
    let pod = json!({"metadata": {"name": "mqtt-3"}, "status": {"phase": "Pending", "conditions": [unscheduled]}});
    let metadata = json!({"name": "data-mqtt-3", "creationTimestamp": "2026-03-01T11:00:00Z"});
    let claim = json!({"metadata": metadata, "status": {"phase": "Pending"}});
    situation.observed.pods.push((3, Arc::new(serde_json::from_value(pod).unwrap())));
    situation.observed.claims.push((3, Arc::new(serde_json::from_value(claim).unwrap())));
    situation.condition(condition::DEGRADED)
}

#[test]
fn a_volume_is_blamed_only_if_the_scheduler_blames_it() {
    let (nodes, zones) = ("{nodes: Required}", "{zones: Required}");
    for (spread, scheduler, reason, beginning) in [
        (nodes, "didn't match pod anti-affinity rules", "Unschedulable", "replicas is 4, which exceeds the nodes"),
        (zones, "didn't match pod topology spread constraints", "Unschedulable", "replicas is 4, which exceeds what"),
        (nodes, "Insufficient cpu", "Unschedulable", "mqtt-3 can't be placed"),
        (nodes, "pod has unbound immediate PersistentVolumeClaims", "VolumeUnbound", "data-mqtt-3 has no volume"),
    ] {
        let (state, message) = with_pending_pod(spread, scheduler);
        assert_eq!(state, format!("True {reason}"), "{scheduler}");
        assert!(message.starts_with(beginning) && message.contains(scheduler), "{message}");
    }
}

#[test]
fn a_spread_that_running_pods_do_not_follow_is_told_and_holds_up_nobody() {
    for (spread, places, words) in [
        ("{nodes: Required, zones: Required}", ["a", "b", "c"], None),
        ("{}", ["a", "a", "a"], None),
        ("{nodes: Required}", ["a", "b", "a"], Some("mqtt-0 and mqtt-2 share node a")),
        ("{zones: Required}", ["-", "-", "-"], Some("in 0 of 3 zones")),
    ] {
        let mut situation = Situation::at_rest();
        situation.broker = (*broker(&format!("{{replicas: 3, spread: {spread}}}"))).clone();
        for ((_, pod), place) in situation.observed.pods.iter_mut().zip(places) {
            let pod = Arc::make_mut(pod);
            pod.annotations_mut().insert(ZONE_ANNOTATION.to_owned(), place.to_owned());
            pod.spec.as_mut().unwrap().node_name = Some(place.to_owned());
        }
        assert_eq!(situation.letters(), "RApdFCh", "{spread}");
        for type_ in [condition::READY, condition::CONFIG_APPLIED] {
            let (state, message) = situation.condition(type_);
            assert_eq!(state == "True NotSpread", words.is_some(), "{spread}");
            assert!(words.is_none_or(|words| message.contains(words)), "{message}");
        }
    }
}

#[test]
fn a_budget_that_a_policy_refuses_names_the_exemption() {
    for (refusal, names_it) in [("admission webhook denied the request: 0 is not allowed", true), ("timeout", false)] {
        let mut situation = Situation::at_rest();
        let Outcome::Applied { failures, .. } = &mut situation.outcome else { unreachable!() };
        let source = Box::new(kube::Error::Api(Status::failure(refusal, "Forbidden").boxed()));
        failures.push(ApplyError::Api { kind: "PodDisruptionBudget".to_owned(), name: "mqtt".to_owned(), source });
        let (_, message) = situation.condition(condition::DEGRADED);
        assert_eq!(message.ends_with("the label app.kubernetes.io/managed-by=mqtt-operator"), names_it, "{message}");
    }
}

#[test]
fn crashing_brokers_are_not_ready_for_their_own_error() {
    let mut situation = Situation::at_rest();
    let container = json!({
        "name": "mqtt-broker", "image": "i", "imageID": "", "ready": false, "restartCount": 3,
        "state": {"terminated": {"exitCode": 1, "message": "unknown key"}},
    });
    situation.observed.nodes.clear();
    for (_, pod) in &mut situation.observed.pods {
        Arc::make_mut(pod).status = serde_json::from_value(json!({"containerStatuses": [container]})).unwrap();
        situation.observed.unanswered.insert(pod.name_any(), "Connection refused".to_owned());
    }
    let (_, message) = situation.condition(condition::READY);
    assert!(message.ends_with("exit code 1: unknown key") && !message.contains("refused"), "{message}");
}
