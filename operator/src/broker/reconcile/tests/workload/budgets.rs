//! The budgets of a resource that is invalid, can't be read, or has a surplus pod.

use super::*;
use crate::broker::stored::Stored;

const INVALID: &str = "config: {cluster: {}}";

fn max_unavailable(stage: &Stage) -> Option<i64> {
    stage.server.get(BUDGET)?["spec"]["maxUnavailable"].as_i64()
}

async fn reconcile_unreadable(stage: &mut Stage, is_in_sync: bool) -> Action {
    stage.cluster.lock().unwrap()["shards"]["under_replicated"] = json!(u8::from(!is_in_sync));
    stage.cluster.lock().unwrap()["failover_ready"] = json!(is_in_sync);
    let mut resource = json!(*stage.broker);
    resource["spec"]["imagePullPolicy"] = json!("Sometimes");
    let Ok(Stored::Unreadable(unreadable)) = serde_json::from_str(&resource.to_string()) else { panic!("it was read") };
    stage.writers.sync(&stage.server);
    tell_unreadable(&unreadable, &stage.context).await.unwrap()
}

#[tokio::test]
async fn the_budget_of_an_unreadable_resource_follows_the_brokers_unless_it_is_paused() {
    let mut stage = running("{}").await;
    assert_eq!(reconcile_unreadable(&mut stage, false).await, Action::requeue(RECOVERING_INTERVAL));
    assert_eq!(max_unavailable(&stage), Some(0));
    assert_eq!(reconcile_unreadable(&mut stage, true).await, Action::requeue(REST_INTERVAL));
    assert_eq!(max_unavailable(&stage), Some(1));
    assert_eq!(written(&stage), [""; 0]);

    Arc::make_mut(&mut stage.broker).annotations_mut().insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
    reconcile_unreadable(&mut stage, false).await;
    assert_eq!(max_unavailable(&stage), Some(1));
}

#[tokio::test]
async fn a_deleted_budget_is_made_again_without_a_valid_resource_unless_it_is_turned_off() {
    for enabled in [true, false] {
        let fields = format!("podDisruptionBudget: {{enabled: {enabled}}}, inheritedMetadata: {{labels: {{team: a}}}}");
        let mut stage = running(&format!("{{{fields}}}")).await;
        let delete = |stage: &Stage| {
            let budget = stage.server.get(BUDGET)?;
            stage.server.remove(BUDGET);
            Some(json!([budget["spec"], budget["metadata"]["labels"], budget["metadata"]["ownerReferences"]]))
        };
        let before = delete(&stage);
        assert_eq!(before.is_some(), enabled);
        change(&mut stage, &format!("{{{fields}, {INVALID}}}")).await;
        assert_eq!(delete(&stage), before);
        reconcile_unreadable(&mut stage, true).await;
        assert_eq!(delete(&stage), before);
    }
}

/// The evictions that Kubernetes allows when four pods of four are ready. Each pod must have exactly one budget.
fn evictions_of_four_ready(stage: &Stage) -> i64 {
    let budgets = stage.server.paths().into_iter().filter(|path| path.starts_with(BUDGET));
    let (mut covered, mut evictions) = (Vec::new(), 0);
    for spec in budgets.map(|path| stage.server.get(&path).unwrap()["spec"].take()) {
        let by_name = &spec["selector"]["matchExpressions"][0];
        let is_named = |ordinal: &i32| by_name["values"].to_string().contains(&format!("mqtt-{ordinal}"));
        let pods: Vec<i32> = (0..4).filter(|ordinal| is_named(ordinal) == (by_name["operator"] == "In")).collect();
        evictions += (i64::try_from(pods.len()).unwrap() - (4 - spec["maxUnavailable"].as_i64().unwrap())).max(0);
        covered.extend(pods);
    }
    assert_eq!(covered, [0, 1, 2, 3]);
    evictions
}

#[tokio::test]
async fn a_surplus_pod_that_turns_ready_lets_no_further_eviction_pass() {
    for rest in ["", INVALID] {
        let mut stage = running("{}").await;
        change(&mut stage, "{replicas: 4}").await;
        let (path, mut surplus) = (format!("{PODS}/mqtt-3"), json!(*pod(3, true, "")));
        surplus["metadata"]["annotations"] = set(&stage)["template"]["metadata"]["annotations"].take();
        stage.server.insert(&path, surplus.clone());
        stage.server.change(&path, |pod| pod["status"] = json!({"phase": "Pending"}));
        change(&mut stage, &format!("{{replicas: 4, {rest}}}")).await;
        assert_eq!((max_unavailable(&stage), evictions_of_four_ready(&stage)), (Some(2), 1), "{rest}");

        stage.server.insert(&path, surplus);
        *stage.cluster.lock().unwrap() = cluster(4);
        settle(&mut stage).await;
        assert_eq!((max_unavailable(&stage), evictions_of_four_ready(&stage)), (Some(1), 1), "{rest}");
    }
}
