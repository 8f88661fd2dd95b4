//! When the operator begins and stops a rebalance of connections.

use axum::http::Method;

use super::*;

/// What the brokers say of their connections, and the changes that they were asked for.
#[derive(Default)]
pub(super) struct Balance {
    /// `None` for brokers that refuse.
    answer: Option<Value>,
    requests: Vec<String>,
}

pub(super) fn admin_api(balance: Arc<Mutex<Balance>>) -> Router {
    let serve = move |method: Method, body: String| {
        let mut balance = balance.lock().unwrap();
        if method != Method::GET {
            balance.requests.push(format!("{method} {body}"));
        }
        std::future::ready(balance.answer.clone().map(Json).ok_or(StatusCode::NOT_FOUND))
    };
    Router::new().route("/api/v1/rebalance", axum::routing::any(serve))
}

/// A settled cluster with these connections and this last rebalance, whose `spec.rebalance` is then edited.
async fn edited(rebalance: &str, counts: [i64; 3], run: Value) -> Stage {
    let mut stage = Stage::settled().await;
    let nodes = counts.map(|count| json!({"connections": count, "share": counts.iter().sum::<i64>() / 3}));
    stage.balance.lock().unwrap().answer = Some(json!({"nodes": nodes, "obstacle": null, "run": run}));
    let broker = Arc::make_mut(&mut stage.broker);
    broker.spec.rebalance = serde_yaml::from_str(rebalance).unwrap();
    broker.metadata.generation = Some(2);
    stage
}

fn run(state: &str, minutes_ago: i64, automatic: bool) -> Value {
    json!({
        "state": state, "message": "", "disconnects": 1, "before": {"mqtt-0": 9, "mqtt-1": 0, "mqtt-2": 0},
        "settings": {"rate": 100, "return_seconds": 30, "persistent_only": false, "automatic": automatic},
        "ended_at_ms": (state != "running").then(|| now().as_millisecond() - minutes_ago * 60_000),
    })
}

/// The methods of the changes that one reconcile asks for.
async fn asked(stage: &mut Stage) -> String {
    stage.reconcile().await.unwrap();
    let requests = std::mem::take(&mut stage.balance.lock().unwrap().requests);
    requests.iter().filter_map(|request| request.split(' ').next()).collect()
}

const ON: &str = "{enabled: true}";
const UNEVEN: [i64; 3] = [150, 150, 0];

#[tokio::test]
async fn turning_it_on_begins_a_rebalance_and_touches_no_pod() {
    let mut stage = edited("{enabled: true, rate: 7, persistentOnly: true}", UNEVEN, Value::Null).await;
    assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(RECOVERING_INTERVAL));
    assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
    let settings = r#"{"rate":7,"return_seconds":30,"persistent_only":true,"automatic":true}"#;
    assert_eq!(stage.balance.lock().unwrap().requests, [format!("POST {settings}")]);
}

#[tokio::test]
async fn the_threshold_and_the_last_rebalance_decide() {
    let rows = [
        ("{}", UNEVEN, Value::Null, ""),
        (ON, [120, 100, 80], Value::Null, ""),
        (ON, [111, 110, 79], Value::Null, "POST"),
        (ON, [3, 0, 0], Value::Null, ""),
        ("{enabled: true, thresholdPercent: 10}", [120, 100, 80], Value::Null, "POST"),
        (ON, UNEVEN, run("balanced", 9, true), ""),
        (ON, UNEVEN, run("balanced", 10, true), "POST"),
        (ON, UNEVEN, run("failed", 1000, true), ""),
        ("{enabled: true, returnSeconds: 90}", UNEVEN, run("failed", 1, true), "POST"),
        (ON, UNEVEN, run("running", 0, true), ""),
        ("{enabled: true, rate: 5}", UNEVEN, run("running", 0, true), "DELETE"),
        ("{}", UNEVEN, run("running", 0, true), "DELETE"),
        ("{}", UNEVEN, run("running", 0, false), ""),
    ];
    for (rebalance, counts, last, expected) in rows {
        let mut stage = edited(rebalance, counts, last.clone()).await;
        assert_eq!(asked(&mut stage).await, expected, "{rebalance}, {counts:?}, {last}");
    }
}

#[tokio::test]
async fn a_new_pod_allows_another_attempt_once_the_service_knows_it() {
    // In the last row, the readiness of an old pod has flapped.
    for (age_seconds, ready_seconds, expected) in [(9, 4, ""), (9, 5, "POST"), (70, 61, ""), (3600, 5, "")] {
        let mut stage = edited(ON, UNEVEN, run("failed", 1, true)).await;
        let mut pod = json!(*stage.context.caches.pods.state()[0]);
        pod["metadata"]["creationTimestamp"] =
            json!((now() - jiff::SignedDuration::from_secs(age_seconds)).to_string());
        let since = now() - jiff::SignedDuration::from_secs(ready_seconds);
        pod["status"]["conditions"][0]["lastTransitionTime"] = json!(since.to_string());
        put(&mut stage.writers.pods, &Arc::new(serde_json::from_value::<Pod>(pod).unwrap()));
        assert_eq!(asked(&mut stage).await, expected, "{ready_seconds} s");
    }
}

#[tokio::test]
async fn nothing_moves_in_a_cluster_that_changes_or_is_degraded() {
    type Change = (&'static str, fn(&mut Stage));
    let changes: [Change; 4] = [
        ("a roll", |stage| put(&mut stage.writers.pods, &pod(1, true, "outdated"))),
        ("scaling", |stage| Arc::make_mut(&mut stage.broker).spec.replicas = 5),
        ("a missing replica", |stage| stage.cluster.lock().unwrap()["shards"]["under_replicated"] = json!(1)),
        ("a full volume", |stage| *stage.node.lock().unwrap() = storage("full")),
    ];
    for (name, change) in changes {
        for (last, expected) in [(Value::Null, ""), (run("running", 0, true), "DELETE")] {
            let mut stage = edited(ON, UNEVEN, last).await;
            change(&mut stage);
            assert_eq!(asked(&mut stage).await, expected, "{name}");
        }
    }
}

#[tokio::test]
async fn brokers_that_refuse_cause_one_event_and_stay_healthy() {
    let mut stage = edited(ON, UNEVEN, Value::Null).await;
    stage.balance.lock().unwrap().answer = None;
    for _ in 0..2 {
        assert_eq!(stage.reconcile().await.unwrap(), Action::requeue(REST_INTERVAL));
    }
    assert_eq!(stage.condition("Degraded").0, "False");
    assert_eq!(stage.server.take_requests().iter().filter(|(_, path)| path.ends_with("/events")).count(), 1);
}
