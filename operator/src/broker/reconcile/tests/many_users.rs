//! More users than one Secret holds.

use super::*;
use crate::broker::names::USER_FILES_MAX;

const USERS: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers";
const COUNT: usize = 250;

/// Adds a user with many rules.
fn add(stage: &Stage, name: &str) {
    let rules: Vec<Value> = (0..60).map(|number| json!({"topic": format!("{number}/{}", "x".repeat(70))})).collect();
    let user = user(name, &json!({ "allow": rules }).to_string());
    stage.server.insert(&format!("{USERS}/{name}"), serde_json::to_value(&*user).unwrap());
}

/// Reconciles until the brokers have read of all users; returns what was written, but for what nodes were asked for.
async fn settle(stage: &mut Stage) -> Vec<String> {
    stage.server.take_requests();
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    let names = Names { broker: "mqtt".to_owned(), namespace: "ns".to_owned() };
    let paths = (0..USER_FILES_MAX).map(|index| format!("/api/v1/namespaces/ns/secrets/{}", names.users_secret(index)));
    let files = paths.filter_map(|path| serde_json::from_value(stage.server.get(&path)?).ok());
    let files: Vec<Secret> = files.collect();
    assert!(files.len() > 1, "all users fit into one Secret");
    *stage.reload.lock().unwrap() = json!({"users_sha256": users_sha256(&files), "failed": []});
    stage.reconcile().await.unwrap();
    stage.server.take_writes().into_iter().filter(|path| !path.starts_with("pods/")).collect()
}

#[tokio::test]
async fn one_of_many_users_comes_and_goes_with_few_writes() {
    let mut stage = Stage::settled().await;
    for number in 0..COUNT {
        add(&stage, &format!("device-{number}"));
    }
    settle(&mut stage).await;
    let last = stage.server.get(&format!("{USERS}/device-{}", COUNT - 1)).unwrap();
    assert_eq!(last["status"]["conditions"][0]["status"], "True", "{last}");

    add(&stage, "one-more");
    let written = settle(&mut stage).await;
    // It is said twice: that the user is on its way, and that it can connect.
    let status = "mqttusers/one-more/status";
    let [secret, files, first, second] = &written[..] else { panic!("{written:?}") };
    assert_eq!([secret.as_str(), first, second], ["secrets/one-more", status, status]);
    assert!(files.starts_with("secrets/mqtt-users"), "{files}");

    stage.server.remove(&format!("{USERS}/device-17"));
    assert_eq!(settle(&mut stage).await, ["secrets/mqtt-users"]);
}
