//! Resources of all kinds, their namespaces and the operator are made and deleted in random orders, while messages arrive.
//!
//! After every step: no message is discarded unless a person has asked for it, and every finalizer says how to remove it. With an operator
//! and without faults: every namespace ends, every deletion is carried out or says what it waits for, and the broker names each queue
//! without a resource.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Result, ensure};
use rand::Rng;
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    Repeatable,
    by_watches::{in_a_runtime, start_controller},
    seeds,
    world::{RESOURCE, World},
};
use crate::{controller::Scope, kubernetes::lease::Candidate, queues::release_queues};

const STEP: Duration = Duration::from_secs(2);
/// Several times the longest wait after failed reconciles.
const SETTLE_DEADLINE: Duration = Duration::from_secs(300);
/// How often everything is made, partly deleted, and left to settle.
const EPISODES: u32 = 4;
const ACTIONS_OF_AN_EPISODE: u32 = 10;
const NAMESPACES: [&str; 2] = ["ns", "team"];
const POLICIES: [&str; 3] = ["WhenEmpty", "Discard", "Retain"];

/// Its kind, namespace and name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Resource(&'static str, &'static str, &'static str);

const BROKER: Resource = Resource("MqttBroker", "ns", "mqtt");
const QUEUES: [Resource; 4] = [
    Resource("MqttQueue", "ns", "orders"),
    Resource("MqttQueue", "ns", "alarms"),
    Resource("MqttQueue", "team", "orders"),
    Resource("MqttQueue", "team", "jobs"),
];
const OTHERS: [Resource; 4] = [
    Resource("MqttUser", "ns", "ann"),
    Resource("MqttUser", "team", "bob"),
    Resource("MqttBackup", "ns", "once"),
    Resource("MqttBackupSchedule", "ns", "nightly"),
];

impl Resource {
    fn all() -> Vec<Self> {
        [BROKER].into_iter().chain(QUEUES).chain(OTHERS).collect()
    }

    fn path(self) -> String {
        let Self(kind, namespace, name) = self;
        format!("/apis/mqttbroker.dev/v1alpha1/namespaces/{namespace}/{}s/{name}", kind.to_lowercase())
    }

    fn queue_name(self) -> String {
        let Self(_, namespace, name) = self;
        if namespace == "ns" { name.to_owned() } else { format!("{namespace}.{name}") }
    }
}

#[test]
#[ignore = "e2e/test reconciles"]
fn deleting_in_any_order_ends() {
    for seed in seeds(0..2) {
        let _repeatable = Repeatable { test: "deleting_in_any_order_ends", seed };
        in_a_runtime(seed, async {
            let mut run = Run::new(seed);
            for _ in 0..EPISODES {
                Resource::all().into_iter().for_each(|resource| run.make(resource));
                run.settle().await;
                run.world.start_failing();
                for _ in 0..ACTIONS_OF_AN_EPISODE {
                    run.a_person_acts().await;
                    for _ in 0..run.world.random.random_range(0..3) {
                        run.step().await;
                    }
                }
                run.settle().await;
                run.make(BROKER);
                run.settle().await;
            }
            NAMESPACES.into_iter().for_each(|namespace| run.delete_namespace(namespace));
            run.settle().await;
        });
    }
}

struct Run {
    world: World,
    operator: Option<(watch::Sender<bool>, JoinHandle<()>)>,
    /// The queues that were deleted with `Discard`, and that no resource has taken over since.
    may_discard: BTreeSet<String>,
    /// The policies of the resources that the operator has let go, and that were not made again.
    released: BTreeMap<Resource, Value>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let world = World::new(seed);
        world.server.clear();
        Self { world, operator: None, may_discard: BTreeSet::new(), released: BTreeMap::new() }
    }

    fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        among[self.world.random.random_range(0..among.len())]
    }

    async fn a_person_acts(&mut self) {
        let (any, queue, policy) = (self.pick(&Resource::all()), self.pick(&QUEUES), self.pick(&POLICIES));
        let server = self.world.server.clone();
        let delete = |resource: Resource| drop(server.delete(&resource.path(), &Value::Null));
        match self.world.random.random_range(0..26) {
            0..4 => self.make(any),
            4..7 => delete(any),
            7..11 => delete(queue),
            11..14 => delete(BROKER),
            // As when their definition is deleted.
            14 => Resource::all().into_iter().filter(|one| one.0 == any.0).for_each(delete),
            15 => self.delete_namespace("ns"),
            16..18 => self.delete_namespace("team"),
            18..20 => server.change(&queue.path(), |queue| queue["spec"]["deletionPolicy"] = json!(policy)),
            20 => self.stop_operator(),
            21 => self.uninstall().await,
            22 => self.start_operator(),
            // The finalizer is removed by hand.
            23 if self.world.is_ending(&queue.path()) => server.remove(&queue.path()),
            _ => self.world.something_breaks(),
        }
        self.follow_wishes();
    }

    fn make(&mut self, resource: Resource) {
        let (Resource(kind, namespace, name), server) = (resource, self.world.server.clone());
        if server.get(&namespace_path(namespace)).is_none() {
            let metadata = json!({"name": namespace, "finalizers": ["kubernetes"]});
            let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata});
            server.insert(&namespace_path(namespace), object);
        }
        if self.world.is_ending(&namespace_path(namespace)) || server.get(&resource.path()).is_some() {
            return;
        }
        let (broker, bucket) = (json!({"name": "mqtt", "namespace": "ns"}), json!({"s3": {"bucket": "b"}}));
        let spec = match kind {
            "MqttBroker" => json!({"image": "one", "replicas": 1, "auth": {"allowedNamespaces": ["team"]}}),
            "MqttQueue" => json!({"brokerRef": broker, "filters": [name], "deletionPolicy": self.pick(&POLICIES)}),
            "MqttUser" => json!({"brokerRef": broker}),
            "MqttBackup" => json!({"brokerRef": {"name": "mqtt"}, "destination": bucket}),
            _ => json!({"brokerRef": {"name": "mqtt"}, "destination": bucket, "schedule": "0 3 * * *"}),
        };
        let metadata =
            json!({"name": name, "namespace": namespace, "generation": 1, "creationTimestamp": "2026-03-01T00:00:00Z"});
        let object = json!({"apiVersion": "mqttbroker.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        server.insert(&resource.path(), object);
        self.released.remove(&resource);
    }

    fn delete_namespace(&self, namespace: &str) {
        self.world.server.delete(&namespace_path(namespace), &Value::Null);
    }

    fn start_operator(&mut self) {
        self.operator.get_or_insert_with(|| start_controller(&self.world));
    }

    fn stop_operator(&mut self) {
        if let Some((_, running)) = self.operator.take() {
            running.abort();
        }
    }

    /// With the chart's hook.
    async fn uninstall(&mut self) {
        self.stop_operator();
        let candidate = Candidate::new(self.world.client.clone(), "operator", "lease".to_owned(), "hook".to_owned());
        release_queues(&self.world.client, &candidate, &Scope::All, "operator/all").await;
        for queue in QUEUES.iter().filter_map(|queue| self.world.server.get(&queue.path())) {
            assert!(!has_finalizer(&queue), "a finalizer outlives the operator: {queue}");
        }
        self.released_queues_go();
    }

    async fn step(&mut self) {
        sleep(STEP).await;
        self.assert_that_it_was_safe();
        self.released_queues_go();
        self.namespace_controller();
        self.follow_wishes();
        self.world.kubernetes_and_brokers_act();
        for queue in self.world.brokers.lock().unwrap().catalog.queues.values_mut() {
            match self.world.random.random_range(0..40) {
                0 => queue.messages = 0,
                1..10 if queue.stores() => queue.messages += 1,
                _ => {}
            }
        }
    }

    fn follow_wishes(&mut self) {
        for queue in QUEUES {
            let Some(object) = self.world.server.get(&queue.path()).filter(has_finalizer) else { continue };
            if !self.world.is_ending(&queue.path()) {
                self.may_discard.remove(&queue.queue_name());
            } else if object["spec"]["deletionPolicy"] == "Discard" {
                self.may_discard.insert(queue.queue_name());
            }
        }
    }

    fn released_queues_go(&mut self) {
        for queue in QUEUES.into_iter().filter(|queue| self.world.is_ending(&queue.path())) {
            if let Some(object) = self.world.server.get(&queue.path()).filter(|object| !has_finalizer(object)) {
                self.released.insert(queue, object["spec"]["deletionPolicy"].clone());
                self.world.server.remove(&queue.path());
            }
        }
    }

    /// Deletes the content of a namespace in any order. The StatefulSet is first, since the simulated one could still make pods.
    fn namespace_controller(&mut self) {
        for namespace in NAMESPACES {
            if !self.world.is_ending(&namespace_path(namespace)) {
                continue;
            }
            let mut content = self.world.server.paths();
            content.retain(|path| path.contains(&format!("/namespaces/{namespace}/")));
            if content.is_empty() {
                self.world.server.remove(&namespace_path(namespace));
            }
            for path in content {
                if path.contains("/statefulsets/") || self.world.random.random() {
                    self.world.server.delete(&path, &Value::Null);
                }
            }
        }
    }

    fn assert_that_it_was_safe(&self) {
        for name in std::mem::take(&mut self.world.brokers.lock().unwrap().catalog.discarded) {
            assert!(self.may_discard.contains(&name), "nobody has asked to discard the messages of {name}");
        }
        for object in Resource::all().iter().filter_map(|resource| self.world.server.get(&resource.path())) {
            let is_explained = object["metadata"]["annotations"].to_string().contains("kubectl patch");
            assert!(is_explained || !has_finalizer(&object), "nothing says how to remove the finalizer of {object}");
        }
    }

    async fn settle(&mut self) {
        self.world.server.heal();
        self.world.brokers.lock().unwrap().silent = false;
        self.start_operator();
        let end = Instant::now() + SETTLE_DEADLINE;
        while let Err(why) = self.is_settled() {
            assert!(Instant::now() < end, "{why}; the broker: {}", self.world.server.get(RESOURCE).unwrap_or_default());
            self.step().await;
        }
    }

    fn is_settled(&self) -> Result<()> {
        for namespace in NAMESPACES {
            ensure!(!self.world.is_ending(&namespace_path(namespace)), "namespace {namespace} hangs");
        }
        let Some(broker) = self.world.server.get(RESOURCE) else {
            ensure!(QUEUES.iter().all(|queue| !self.world.is_ending(&queue.path())), "a queue waits for no broker");
            return Ok(());
        };
        ensure!(condition(&broker, "Available").contains("BrokersReady"), "the broker is not available");
        QUEUES.into_iter().try_for_each(|queue| self.is_queue_settled(queue, &condition(&broker, "OrphanedQueues")))
    }

    fn is_queue_settled(&self, queue: Resource, report: &str) -> Result<()> {
        let (name, object) = (queue.queue_name(), self.world.server.get(&queue.path()));
        let held = self.world.brokers.lock().unwrap().catalog.queues.get(&name).cloned();
        let is_orphan = object.is_none() && held.is_some();
        ensure!(report.contains(&format!(" {name} (")) == is_orphan, "the report is wrong about {name}: {report}");
        let policy = self.released.get(&queue).and_then(Value::as_str);
        let is_right = match (&object, &held) {
            (None, None) => true,
            (Some(_), None) => false,
            (Some(object), Some(held)) if self.world.is_ending(&queue.path()) => {
                let says_how = condition(object, "Ready").contains("set deletionPolicy to Discard");
                says_how && held.messages > 0 && object["spec"]["deletionPolicy"] == "WhenEmpty"
            }
            (Some(object), Some(held)) => {
                held.stores() && has_finalizer(object) && condition(object, "Ready").contains("\"Storing\"")
            }
            (None, Some(held)) => match policy {
                Some("Discard") => false,
                Some("WhenEmpty") => !held.stores() && held.messages > 0,
                Some(_) => !held.stores() || self.world.server.get(&namespace_path(queue.1)).is_some(),
                None => true,
            },
        };
        ensure!(is_right, "{name} is {held:?}, released with {policy:?}, and its resource is {}", json!(object));
        Ok(())
    }
}

fn namespace_path(namespace: &str) -> String {
    format!("/api/v1/namespaces/{namespace}")
}

fn has_finalizer(object: &Value) -> bool {
    !object["metadata"]["finalizers"][0].is_null()
}

/// As JSON; empty if the object has none of this type.
fn condition(object: &Value, type_: &str) -> String {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|one| one["type"] == type_).map(Value::to_string).unwrap_or_default()
}
