//! Runs the whole controller with its watches, on a clock that stands still while anything is running. The seed decides
//! when watches are delayed, closed, interrupted, told that their version is too old (410), or become silent.

use std::{fmt::Debug, time::Duration};

use rand::Rng;
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    Repeatable, STEPS, seeds,
    world::{RESOURCE, World},
};
use crate::{
    controller::{Dependencies, Scope, run},
    fixtures::{now, settings},
    resources::PAUSED_ANNOTATION,
    telemetry::Metrics,
};

/// Simulated time between the actions of the other participants.
const STEP: Duration = Duration::from_secs(1);
/// The same when there is little left to do.
const LONG_STEP: Duration = Duration::from_secs(10);
/// Without a write for this long, there is little left to do.
const LULL: Duration = Duration::from_secs(10);
/// Without a write for this long, the operator is at rest. A watch that starts just before the faults end may become
/// silent a minute later, and its client closes it 295 seconds after that; only then do missed changes show.
const REST: Duration = Duration::from_secs(360);
/// Without faults, the operator must be at rest within this time.
const REST_DEADLINE: Duration = Duration::from_secs(1_200);
/// A change that a watch reports must be handled within this time; without the watch, the next reconcile would come
/// half a minute later.
const ANSWER_DEADLINE: Duration = Duration::from_secs(2);

const UNREADABLE: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttbrokers/odd";

const CHILDREN: [&str; 15] = [
    "/api/v1/namespaces/ns/serviceaccounts/mqtt",
    "/api/v1/namespaces/ns/secrets/mqtt-peer-ca",
    "/api/v1/namespaces/ns/secrets/mqtt-peer-keys",
    "/api/v1/namespaces/ns/secrets/mqtt-peer-tls",
    "/api/v1/namespaces/ns/secrets/mqtt-admin-token",
    "/api/v1/namespaces/ns/secrets/mqtt-cluster",
    "/api/v1/namespaces/ns/secrets/mqtt-user",
    "/api/v1/namespaces/ns/secrets/mqtt-users",
    "/api/v1/namespaces/ns/configmaps/mqtt-config",
    "/api/v1/namespaces/ns/services/mqtt-peers",
    "/api/v1/namespaces/ns/services/mqtt",
    "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/mqtt",
    "/apis/networking.k8s.io/v1/namespaces/ns/networkpolicies/mqtt",
    "/apis/monitoring.coreos.com/v1/namespaces/ns/podmonitors/mqtt",
    "/apis/apps/v1/namespaces/ns/statefulsets/mqtt",
];

#[test]
#[ignore = "e2e/test reconciles"]
fn it_comes_to_rest_whatever_becomes_of_its_watches() {
    for seed in seeds(0..2) {
        let _repeatable = Repeatable { test: "it_comes_to_rest_whatever", seed };
        course(seed);
    }
}

#[test]
#[ignore = "e2e/test reconciles"]
fn the_same_seed_has_the_same_course() {
    let (first, second) = (course(0), course(0));
    let differ = first.iter().zip(&second).position(|(first, second)| first != second);
    assert_eq!(differ.map(|at| (at, &first[at], &second[at])), None);
    assert_eq!(first.len(), second.len());
}

/// Nor does one whose reconcile waits for the caches at the same time, as with this seed.
#[test]
#[ignore = "e2e/test reconciles"]
fn a_resource_that_cannot_be_read_stops_no_other() {
    for seed in seeds(2..3) {
        let _repeatable = Repeatable { test: "a_resource_that_cannot_be_read_stops_no_other", seed };
        in_a_runtime(seed, async {
            let mut operator = Operator::start(seed);
            let mut unreadable = operator.world.server.get(RESOURCE).unwrap();
            unreadable["metadata"] = json!({"name": "odd", "namespace": "ns", "generation": 1});
            unreadable["spec"]["imagePullPolicy"] = json!("Sometimes");
            operator.world.server.insert(UNREADABLE, unreadable);
            operator.live_through_faults().await;
            operator.come_to_rest().await;
            let said = operator.world.server.get(UNREADABLE).unwrap()["status"]["conditions"].to_string();
            assert!(said.contains("spec.imagePullPolicy can't be read"), "seed {seed}: {said}");
        });
    }
}

/// All that was asked and told in a world of this seed.
fn course(seed: u64) -> Vec<String> {
    in_a_runtime(seed, async {
        let mut operator = Operator::start(seed);
        operator.live_through_faults().await;
        operator.come_to_rest().await;
        operator.answer_each_watch().await;
        operator.stop().await
    })
}

/// Runs a world in a runtime of its own, so that nothing is left of another.
pub(super) fn in_a_runtime<T>(seed: u64, world: impl Future<Output = T>) -> T {
    fastrand::seed(seed);
    let mut builder = tokio::runtime::Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
    builder.enable_time().start_paused(true).build().unwrap().block_on(world)
}

/// Returns what stops it, and its task.
pub(super) fn start_controller(world: &World) -> (watch::Sender<bool>, JoinHandle<()>) {
    let (stop, stopping) = watch::channel(false);
    let dependencies = Dependencies {
        client: world.client.clone(),
        brokers: world.door.clone(),
        settings: settings(),
        instance: "test".to_owned(),
        metrics: Metrics::default(),
        now,
    };
    (stop, tokio::spawn(run(dependencies, Scope::All, stopping)))
}

struct Operator {
    seed: u64,
    world: World,
    stop: watch::Sender<bool>,
    running: JoinHandle<()>,
}

impl Operator {
    fn start(seed: u64) -> Self {
        let mut world = World::new(seed);
        world.start_failing();
        world.start_dropping_watches();
        let (stop, running) = start_controller(&world);
        Self { seed, world, stop, running }
    }

    async fn step(&mut self, length: Duration) {
        let before = self.world.before();
        sleep(length).await;
        self.world.assert_that_it_was_safe(&before);
        self.world.everybody_elses_turn();
    }

    async fn live_through_faults(&mut self) {
        for _ in 0..STEPS {
            self.world.a_person_changes_something();
            self.world.something_breaks();
            if self.world.random.random_range(0..20) == 0 {
                self.world.server.forget_changes();
            }
            self.step(STEP).await;
        }
    }

    async fn come_to_rest(&mut self) {
        self.world.stop_failing();
        self.world.server.take_requests();
        let end = Instant::now() + REST_DEADLINE;
        let mut since = Instant::now();
        while since.elapsed() < REST {
            self.step(if since.elapsed() < LULL { STEP } else { LONG_STEP }).await;
            if !(self.world.server.take_writes().is_empty() && self.world.is_as_asked_for()) {
                since = Instant::now();
            }
            let course = self.world.server.course();
            let last = &course[course.len().saturating_sub(20)..];
            let state = || format!("{}, last requests {last:#?}", self.world.describe());
            assert!(Instant::now() < end, "seed {} does not come to rest: {}", self.seed, state());
        }
    }

    /// Checks that there is an open watch for every kind, and that its changes are handled at once.
    async fn answer_each_watch(&mut self) {
        for child in CHILDREN {
            let Some(present) = self.world.server.get(child) else {
                assert!(child.contains("poddisruptionbudgets"), "seed {}: {child} is missing", self.seed);
                continue;
            };
            let label = |child: &Value| child["metadata"]["labels"]["app.kubernetes.io/name"].clone();
            let right = label(&present);
            self.world.server.change(child, |child| child["metadata"]["labels"]["app.kubernetes.io/name"] = json!("x"));
            self.until(child, label, right).await;
        }
        let ready = |resource: &Value| resource["status"]["readyReplicas"].clone();
        let replicas = self.world.resource().spec.replicas;
        self.world.server.change("/api/v1/namespaces/ns/pods/mqtt-0", |pod| {
            pod["status"]["conditions"][0]["status"] = json!("False");
        });
        self.until(RESOURCE, ready, json!(replicas - 1)).await;
        self.world.server.change("/api/v1/namespaces/ns/pods/mqtt-0", |pod| {
            pod["status"]["conditions"][0]["status"] = json!("True");
        });
        self.until(RESOURCE, ready, json!(replicas)).await;

        if self.world.resource().spec.storage.is_none() {
            let claim = "/api/v1/namespaces/ns/persistentvolumeclaims/data-mqtt-0";
            let size = |claim: &Value| claim["spec"]["resources"]["requests"]["storage"].clone();
            self.world.server.change(claim, |claim| claim["spec"]["resources"]["requests"]["storage"] = json!("1Mi"));
            self.until(claim, size, json!("1Gi")).await;
        }

        let paused = |resource: &Value| {
            let conditions = resource["status"]["conditions"].as_array().unwrap();
            conditions.iter().find(|one| one["type"] == "Paused").unwrap()["status"].clone()
        };
        self.world.server.change(RESOURCE, |resource| {
            resource["metadata"]["annotations"] = json!({ PAUSED_ANNOTATION: "true" });
        });
        self.until(RESOURCE, paused, json!("True")).await;
    }

    async fn until<T: PartialEq + Debug>(&self, path: &str, look: impl Fn(&Value) -> T, wanted: T) {
        let end = Instant::now() + ANSWER_DEADLINE;
        loop {
            sleep(STEP / 20).await;
            let now = self.world.server.get(path).map(|object| look(&object));
            if now.as_ref() == Some(&wanted) {
                return;
            }
            assert!(Instant::now() < end, "seed {}: {path} is {now:?} and not {wanted:?}", self.seed);
        }
    }

    /// Stops the controller like a signal does; returns all requests and watch events.
    async fn stop(self) -> Vec<String> {
        self.stop.send_replace(true);
        let ended = tokio::time::timeout(STEP, self.running).await;
        assert!(matches!(ended, Ok(Ok(()))), "seed {}: it does not end: {ended:?}", self.seed);
        self.world.server.course()
    }
}
