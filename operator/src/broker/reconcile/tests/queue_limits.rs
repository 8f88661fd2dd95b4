//! The limits of the queues of sessions, in new clusters and in those of earlier releases.

use super::*;
use crate::{broker::build::config_text, resources::UNLIMITED};

const FORMER_DEFAULTS: &str = "{messagesMax: 100000, bytesMax: 67108864, perShard: {queueBytesMax: 268435456}}";
const FORMER: [i64; 3] = [100_000, 64 << 20, 256 << 20];

/// The limits that the brokers hold once the resource has these. The pods stay, and the brokers are not told twice.
async fn limits(stage: &mut Stage, queues: &str) -> [i64; 3] {
    Arc::make_mut(&mut stage.broker).spec.queues = serde_yaml::from_str(queues).unwrap();
    stage.reconcile().await.unwrap();
    let writes = stage.server.take_writes();
    assert!(!writes.iter().any(|path| path.starts_with("statefulsets/") || path.starts_with("pods/")), "{writes:?}");
    stage.reconcile().await.unwrap();
    assert!(stage.server.take_requests().iter().all(|(_, path)| path.ends_with("/status")), "{queues}");
    let held = stage.limits.lock().unwrap().clone();
    [&held["messages_max"], &held["bytes_max"], &held["per_shard"]["queue_bytes_max"]].map(|one| one.as_i64().unwrap())
}

/// A cluster whose record an earlier operator has written.
async fn existing() -> Stage {
    let mut stage = Stage::settled().await;
    stage.server.change("/api/v1/namespaces/ns/secrets/mqtt-cluster", |secret| {
        secret["data"].as_object_mut().unwrap().remove("stored-defaults").unwrap();
    });
    stage.writers.sync(&stage.server);
    stage
}

#[tokio::test]
async fn unset_limits_stand_for_the_disk() {
    let mut stage = Stage::settled().await;
    assert_eq!(limits(&mut stage, "{}").await, [UNLIMITED; 3]);
    assert_eq!(limits(&mut stage, "{messagesMax: 7}").await, [7, UNLIMITED, UNLIMITED]);
}

#[tokio::test]
async fn no_limit_is_in_the_file_of_the_brokers() {
    let mut stage = Stage::settled().await;
    let queues = "{messagesMax: 20000001, classes: [{name: a, user: u, bytesMax: 20000001000}]}";
    assert_eq!(limits(&mut stage, queues).await, [20_000_001, UNLIMITED, UNLIMITED]);
    let file = config_text(&stage.context.caches.config_maps.state()[0]).unwrap().clone();
    assert!(!file.contains("queues"), "{file}");
}

#[tokio::test]
async fn stored_defaults_are_lifted_until_somebody_chooses_them() {
    let mut stage = existing().await;
    assert_eq!(limits(&mut stage, FORMER_DEFAULTS).await, [UNLIMITED; 3]);
    assert_eq!(limits(&mut stage, &FORMER_DEFAULTS.replace("100000", "7")).await, [7, UNLIMITED, UNLIMITED]);
    assert_eq!(limits(&mut stage, FORMER_DEFAULTS).await, [FORMER[0], UNLIMITED, UNLIMITED]);
}

#[tokio::test]
async fn a_limit_that_is_known_to_be_chosen_stays() {
    let only_messages = [FORMER[0], UNLIMITED, UNLIMITED];
    assert_eq!(limits(&mut Stage::settled().await, FORMER_DEFAULTS).await, FORMER);
    assert_eq!(limits(&mut existing().await, "{messagesMax: 100000}").await, only_messages);

    let mut stage = existing().await;
    let manifest = json!({"spec": {"queues": {"messagesMax": 100_000}}}).to_string();
    let annotations = Arc::make_mut(&mut stage.broker).metadata.annotations.get_or_insert_default();
    annotations.insert("kubectl.kubernetes.io/last-applied-configuration".to_owned(), manifest);
    assert_eq!(limits(&mut stage, FORMER_DEFAULTS).await, only_messages);
}

#[tokio::test]
async fn an_existing_cluster_whose_resource_has_no_limits_gets_the_disk() {
    assert_eq!(limits(&mut existing().await, "{}").await, [UNLIMITED; 3]);
}
