//! What the admin API and the metrics say about bridges.

use mqtt_admin_api::bridges::{State, list_bridges};

use super::*;

#[test]
#[ignore = "e2e/test processes"]
fn a_bridge_is_listed_with_its_backlog_until_it_has_stopped_and_its_group_is_gone() {
    let scene = scene::Scene::start();
    let declare = |groups: &str| {
        let declaration = format!(r#"{{"filters": ["jobs/#"], "groups": [{groups}]}}"#);
        assert_eq!(scene.broker.call("PUT /api/v1/message-queues/jobs?discard=true", &declaration).0, 200);
    };
    let report = |name: &str, payload: &str| {
        let message = serde_json::json!({ "topic": format!("$bridges/{name}"), "payload": payload, "retain": true });
        assert_eq!(scene.broker.call("POST /api/v1/publish", &message.to_string()).0, 200);
    };
    declare(r#"{"name": "sql"}"#);
    scene.store(&["1", "2"]);
    report(
        "plant",
        r#"{"queue": "jobs", "group": "sql", "target": "a \"b\"\n", "state": "stopped", "last_error": "away"}"#,
    );
    report("early", r#"{"queue": "later", "group": "sql", "state": "waiting"}"#);
    report("noise", "no status");

    let listed = || scene.broker.answer(list_bridges()).unwrap().bridges;
    let [early, plant] = &listed()[..] else { panic!("{:?}", listed()) };
    assert_eq!((&*early.name, early.status.state, early.backlog), ("early", State::Waiting, None));
    assert_eq!((&*plant.name, plant.status.last_error.as_deref(), plant.backlog), ("plant", Some("away"), Some(2)));
    let metrics = scene.broker.ask("GET /metrics");
    let sample = r#"mqtt_message_queue_bridge_running{bridge="plant",queue="jobs",group="sql",target="a \"b\"\n"} 0"#;
    assert!(metrics.lines().any(|line| line == sample), "{metrics}");

    declare("");
    assert_eq!(listed().iter().map(|bridge| &*bridge.name).collect::<Vec<_>>(), ["early"]);

    ('a'..='h').for_each(|name| report(&name.to_string(), r#"{"state": "running"}"#));
    assert!(listed().is_sorted_by_key(|bridge| &bridge.name), "the statuses are in different shards: {:?}", listed());
}

#[test]
#[ignore = "e2e/test processes"]
fn an_inbound_bridge_is_listed_and_measured_until_its_status_is_deleted() {
    let scene = scene::Scene::start();
    for (state, running) in [("running", 1), ("stopped", 0)] {
        let payload = format!(r#"{{"queue": "", "group": "", "target": "from mqtt://old:1883", "state": "{state}"}}"#);
        let message = serde_json::json!({ "topic": "$bridges/old", "payload": payload, "retain": true });
        assert_eq!(scene.broker.call("POST /api/v1/publish", &message.to_string()).0, 200);
        let listed = scene.broker.answer(list_bridges()).unwrap().bridges;
        assert_eq!(listed.iter().map(|bridge| (&*bridge.name, bridge.backlog)).collect::<Vec<_>>(), [("old", None)]);
        let labels = r#"{bridge="old",queue="",group="",target="from mqtt://old:1883"}"#;
        let sample = format!("mqtt_message_queue_bridge_running{labels} {running}");
        scene.broker.until(&sample, || scene.broker.ask("GET /metrics").lines().any(|line| line == sample));
    }
    assert_eq!(scene.broker.call("DELETE /api/v1/retained/%24bridges%2Fold", "").0, 204);
    assert_eq!(scene.broker.answer(list_bridges()).unwrap().bridges, []);
}
