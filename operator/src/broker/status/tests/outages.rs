//! Outages that the pods do not show, and the advice that is given for them.

use super::*;

/// What a broker of release 0.2 says while it has no data.
const WITHOUT_DATA: &str = "has not joined a cluster yet: it has no data; if its volume was lost, it joins when its peers are back; if \
                            nothing is left of the cluster, `mqtt-broker recover --begin-anew` founds an empty one";

fn blocked(engine: &str, brokers: i32, factor: u32) -> Situation {
    let mut situation = Situation::at_rest().cluster(|cluster| cluster.replication_factor = Some(factor));
    for ordinal in 0..brokers {
        let storage = Storage { state: StorageState::Short, reason: "refused".to_owned() };
        situation
            .observed
            .nodes
            .insert(format!("mqtt-{ordinal}"), Node { engine: engine.to_owned(), storage, ..healthy_node() });
    }
    situation
}

#[test]
fn nothing_is_ready_while_a_majority_cannot_write() {
    for (engine, brokers, factor, letters, reason) in [
        ("postgres", 3, 3, "rapDfCh", "False DatabaseAway"),
        ("redis", 2, 3, "rapDfCh", "False DatabaseAway"),
        ("postgres", 1, 1, "rapDfCh", "False DatabaseAway"),
        ("files", 2, 3, "rapDfCh", "False VolumeUnusable"),
        ("postgres", 1, 3, "RApDfCh", "True AsAskedFor"),
    ] {
        let situation = blocked(engine, brokers, factor);
        let what = format!("{brokers} brokers with {engine:?}, factor {factor}");
        assert_eq!(situation.letters(), letters, "{what}");
        assert_eq!(situation.condition(condition::READY).0, reason, "{what}");
        assert_eq!(situation.status().survives.as_deref(), Some("0 nodes"), "{what}");
        assert!(situation.condition(condition::PROGRESSING).1.contains("degraded"), "{what}");
    }
}

#[test]
fn the_error_of_an_unreachable_admin_port_is_told_before_a_cluster_is_founded() {
    const ERROR: &str = "broker at 10.0.0.1:8080 cannot be reached: Connection refused";
    let mut situation = Situation::at_rest().waiting("Starting").ready([false; 3]).silent();
    situation.observed.unanswered.insert("mqtt-0".to_owned(), ERROR.to_owned());
    let (state, message) = situation.condition(condition::DEGRADED);
    assert!(state == "True BrokersSilent" && message.contains(ERROR) && message.contains("mesh"), "{message}");

    // A broker that has just started may not listen yet.
    let status = Arc::make_mut(&mut situation.observed.pods[0].1).status.as_mut().unwrap();
    status.conditions.as_mut().unwrap()[0].last_transition_time = Some(Time(now()));
    assert_eq!(situation.condition(condition::DEGRADED).0, "False AsExpected");
    assert!(situation.condition(condition::READY).1.contains(ERROR));
}

/// No broker is ready, and these have no data.
fn with_empty(empty: [bool; 3]) -> Situation {
    let situation = Situation::at_rest().waiting("Starting").ready([false; 3]);
    let mut situation = situation.cluster(|cluster| cluster.by_majority = false);
    for (ordinal, empty) in empty.into_iter().enumerate() {
        let not_ready = if empty { WITHOUT_DATA } else { "has no contact with a majority" }.to_owned();
        let node = Node { empty: Some(empty), not_ready, ..healthy_node() };
        situation.observed.nodes.insert(format!("mqtt-{ordinal}"), node);
    }
    situation
}

#[test]
fn a_lost_majority_is_told_to_go_on_with_the_data_that_is_left() {
    let lost = || with_empty([true, false, true]);
    let (state, message) = lost().lasting().condition(condition::DEGRADED);
    assert_eq!(state, "True MajorityLost");
    for words in ["mqtt-0, mqtt-2 have lost", "kubectl exec -n ns mqtt-1 -- mqtt-broker recover --config", "--give-up"]
    {
        assert!(message.contains(words), "{words} is not in {message}");
    }
    for passing in [lost().at_first(), with_empty([true, false, false]).lasting()] {
        assert_eq!(passing.condition(condition::DEGRADED).0, "True NotReady");
    }
}

#[test]
fn a_brokers_advice_to_begin_anew_is_not_repeated() {
    for situation in [with_empty([true; 3]).silent(), with_empty([true, false, true]).lasting()] {
        let status = serde_json::to_string(&situation.status()).unwrap();
        assert!(status.contains("it joins when its peers are back") && !status.contains("begin-anew"), "{status}");
    }
}

#[test]
fn an_outage_is_a_warning_unless_the_cluster_has_no_redundancy() {
    for (spec, is_warning) in [(SPEC, true), ("{image: i, replicas: 1}", false)] {
        let mut situation = Situation::at_rest().ready([false; 3]);
        situation.broker = (*broker(spec)).clone();
        for (_, pod) in &mut situation.observed.pods {
            Arc::make_mut(pod).status.as_mut().unwrap().phase = Some("Pending".to_owned());
        }
        let course = course(&situation.broker, &situation.observed, now());
        assert!(course.planned, "the pods are on their way");
        let events = news(Some(&Situation::at_rest().status()), &situation.status(), course);
        assert_eq!((events[0].reason, events[0].warning), ("Unavailable", is_warning), "{spec}");
    }
}

#[test]
fn a_factor_of_one_is_named_as_the_reason_against_a_failover() {
    let mut situation = Situation::at_rest().cluster(|cluster| cluster.failover_ready = false);
    situation.broker.spec.replication.factor = Some(1);
    assert!(situation.condition(condition::FAILOVER_READY).1.starts_with("replication.factor is 1"));
}
