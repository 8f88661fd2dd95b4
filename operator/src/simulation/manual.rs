//! Calls one reconcile per step, with caches whose age the seed decides, so that every order of reads and changes can
//! occur.

use std::sync::Arc;

use kube::runtime::controller::Action;
use rand::Rng;
use serde_json::json;

use super::{
    Repeatable, STEPS, seeds,
    world::{CLAIMS, CONFIG_MAP, STATEFUL_SET, World},
};
use crate::{
    broker::{
        apply::{AppliedVersions, OwnerRefusals},
        observe::Memory,
        reconcile::{
            reconcile,
            requeue::{RECOVERING_INTERVAL, REST_INTERVAL},
        },
    },
    controller::Context,
    fixtures::{CacheWriters, now, settings},
    kubernetes::event::Recorder,
    resources::MqttBroker,
    telemetry::Metrics,
    users::{Connections, Hashes},
};

/// Steps without faults after which the operator must be at rest.
const STEPS_TO_REST: u32 = 400;

#[tokio::test]
#[ignore = "e2e/test reconciles"]
async fn it_is_safe_while_everything_fails_and_comes_to_rest_afterwards() {
    for seed in seeds(0..4) {
        let _repeatable = Repeatable { test: "it_is_safe_while_everything_fails", seed };
        let mut operator = Operator::new(seed);
        operator.world.start_failing();
        for _ in 0..STEPS {
            operator.world.a_person_changes_something();
            operator.world.something_breaks();
            operator.step().await;
        }
        operator.world.stop_failing();
        operator.come_to_rest(seed).await;
        operator.world.server.take_requests();
        for _ in 0..20 {
            operator.step().await;
        }
        assert_eq!(operator.world.server.take_writes(), Vec::<String>::new(), "seed {seed}: writes at rest");
    }
}

/// The seed also chooses how far the move has come.
#[tokio::test]
#[ignore = "e2e/test reconciles"]
async fn a_scale_out_does_not_stop_the_move_to_volumes() {
    for seed in seeds(0..4) {
        let _repeatable = Repeatable { test: "a_scale_out_does_not_stop_the_move_to_volumes", seed };
        let mut operator = Operator::new(seed);
        operator.world.move_the_state();
        operator.come_to_rest(seed).await;
        operator.world.move_the_state();
        for _ in 0..seed * 7 % 30 {
            operator.step().await;
        }
        operator.world.edit("replicas", json!(5));
        operator.come_to_rest(seed).await;
    }
}

#[tokio::test]
#[ignore = "e2e/test reconciles"]
async fn a_stopped_cluster_resumes_from_claims_that_the_cache_lacks() {
    let mut operator = Operator::new(0);
    operator.world.edit("replicas", json!(5));
    operator.come_to_rest(0).await;
    operator.world.stop();
    for _ in 0..20 {
        operator.step().await;
    }
    let server = &operator.world.server;
    assert_eq!(server.get(STATEFUL_SET).unwrap()["spec"]["replicas"], 0);
    let paths = [1, 3, 4].map(|ordinal| format!("{CLAIMS}/data-mqtt-{ordinal}"));
    let claims = paths.each_ref().map(|path| server.get(path).unwrap());
    for path in &paths {
        server.remove(path);
    }
    operator.writers.sync_pods(server);
    for (path, claim) in paths.iter().zip(claims) {
        server.insert(path, claim);
    }

    operator.world.edit("replicas", json!(4));
    operator.world.move_the_state();
    reconcile(Arc::new(operator.world.resource()), operator.context.clone()).await.unwrap();
    let server = &operator.world.server;
    assert_eq!(server.get(STATEFUL_SET).unwrap()["spec"]["replicas"], 5);
    assert_eq!(server.get(CONFIG_MAP).unwrap()["data"]["in-database"], "");
}

struct Operator {
    world: World,
    writers: CacheWriters,
    context: Arc<Context>,
    resource: Arc<MqttBroker>,
    last_action: Option<Action>,
}

impl Operator {
    fn new(seed: u64) -> Self {
        let world = World::new(seed);
        let (mut writers, caches) = CacheWriters::new();
        writers.sync(&world.server);
        let context = Arc::new(Context {
            recorder: Arc::new(Recorder::new(world.client.clone(), "test".to_owned())),
            client: world.client.clone(),
            caches,
            brokers: world.door.clone(),
            settings: settings(),
            memory: Memory::default(),
            applied_versions: AppliedVersions::default(),
            owner_refusals: OwnerRefusals::default(),
            hashes: Hashes::default(),
            connections: Connections::default(),
            queue_schedule: crate::kubernetes::schedule::Schedule::default(),
            bridge_schedule: crate::kubernetes::schedule::Schedule::default(),
            metrics: Metrics::default(),
            now,
        });
        let resource = Arc::new(world.resource());
        Self { world, writers, context, resource, last_action: None }
    }

    /// Runs one reconcile, then the other participants.
    async fn step(&mut self) {
        self.refresh_caches();
        let before = self.world.before();
        self.last_action = reconcile(self.resource.clone(), self.context.clone()).await.ok();
        self.world.assert_that_it_was_safe(&before);
        self.world.everybody_elses_turn();
    }

    /// Panics unless the cluster becomes what its resource asks for.
    async fn come_to_rest(&mut self, seed: u64) {
        for _ in 0..STEPS_TO_REST {
            self.step().await;
            if self.is_at_rest() {
                return assert!(self.world.is_as_asked_for(), "seed {seed}: {}", self.world.describe());
            }
        }
        panic!("seed {seed} does not come to rest: {}", self.world.describe());
    }

    /// An outdated cache shows the state of some steps ago.
    fn refresh_caches(&mut self) {
        let lags = |world: &mut World| world.failing && world.random.random_range(0..3) == 0;
        if !lags(&mut self.world) {
            self.writers.sync(&self.world.server);
        }
        if !lags(&mut self.world) {
            self.writers.sync_pods(&self.world.server);
        }
        if !lags(&mut self.world) {
            self.resource = Arc::new(self.world.resource());
        }
    }

    fn is_at_rest(&self) -> bool {
        // With fewer than three brokers, the cluster is never ready for a failover, so the operator keeps asking the
        // brokers.
        let rest = if self.resource.spec.replicas < 3 { RECOVERING_INTERVAL } else { REST_INTERVAL };
        self.last_action == Some(Action::requeue(rest))
            && self.world.is_calm()
            && self.world.server.take_writes().is_empty()
    }
}
