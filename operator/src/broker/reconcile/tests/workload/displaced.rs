//! A reverted scale-out whose pod has taken the node of a member.

use super::*;

const LAST: &str = "/api/v1/namespaces/ns/pods/mqtt-3";

fn ago(stage: &Stage, seconds: i64) -> Value {
    json!(((stage.context.now)() - SignedDuration::from_secs(seconds)).to_string())
}

fn unschedule(stage: &Stage, why: &str, seconds: i64) {
    let condition =
        json!({"type": "PodScheduled", "status": "False", "message": why, "lastTransitionTime": ago(stage, seconds)});
    let status = json!({"phase": "Pending", "conditions": [condition]});
    stage.server.change(&format!("{PODS}/mqtt-1"), |pod| pod["status"] = status.clone());
}

fn set_age(stage: &Stage, seconds: i64) {
    stage.server.change(LAST, |pod| pod["metadata"]["creationTimestamp"] = ago(stage, seconds));
}

/// `mqtt-3` is leaving, and has had the node of `mqtt-1` for 100 seconds.
async fn deadlocked() -> Stage {
    let stage = running("{spread: {nodes: Required}}").await;
    stage.server.change(SET, |set| set["spec"]["replicas"] = json!(4));
    let mut last = json!(*pod(3, true, ""));
    last["metadata"]["annotations"] = set(&stage)["template"]["metadata"]["annotations"].take();
    last["spec"]["nodeName"] = json!("b");
    stage.server.insert(LAST, last);
    set_age(&stage, 200);
    unschedule(&stage, "1 node(s) didn't match pod anti-affinity rules", 100);
    let mut four = cluster(4);
    four["members"][1]["state"] = json!("unreachable");
    four["members"][3] = json!({"name": "mqtt-3", "state": "leaving", "may_stop": true});
    *stage.cluster.lock().unwrap() = four;
    stage
}

#[tokio::test]
async fn a_leaving_pod_gives_up_its_node_unless_that_is_unsafe_or_useless() {
    type Case = (&'static str, fn(&Stage), bool);
    let cases: [Case; 9] = [
        ("without replicas", |_| (), true),
        ("with replicas", |stage| stage.cluster.lock().unwrap()["members"][3]["replicas"] = json!(16), true),
        ("a majority needs it", |stage| stage.cluster.lock().unwrap()["members"][3]["may_stop"] = json!(false), false),
        ("no majority answers", |stage| stage.cluster.lock().unwrap()["by_majority"] = json!(false), false),
        ("another has just failed", |stage| stage.server.remove(&format!("{PODS}/mqtt-2")), false),
        ("the node is lost", |stage| unschedule(stage, "1 node(s) had untolerated taint", 100), false),
        ("the scheduler has just begun", |stage| unschedule(stage, "1 Insufficient cpu", 5), false),
        ("it has taken the node again", |stage| set_age(stage, 40), false),
        ("and the backoff is over", |stage| set_age(stage, 60), true),
    ];
    for (what, prepare, is_deleted) in cases {
        let mut stage = deadlocked().await;
        prepare(&stage);
        settle(&mut stage).await;
        assert_eq!(stage.server.get(LAST).is_none(), is_deleted, "{what}");
        assert_eq!(set(&stage)["replicas"], 4, "{what}: it is still a member");
    }
}

#[tokio::test]
async fn the_status_names_the_pod_that_holds_the_node() {
    let mut stage = deadlocked().await;
    stage.cluster.lock().unwrap()["members"][3] =
        json!({"name": "mqtt-3", "state": "leaving", "why_not_stop": "no majority"});
    settle(&mut stage).await;
    let (progressing, degraded) = (message(&stage, "Progressing"), message(&stage, "Degraded"));
    assert!(progressing.contains("mqtt-3 can't give up its own: no majority"), "{progressing}");
    assert!(degraded.starts_with("mqtt-3 is beyond replicas") && !degraded.contains("exceeds"), "{degraded}");
}
