//! Edits that nobody takes back, as in a pipeline, in clusters of any size and with connected devices. The operator restarts at random,
//! and strangers may knock. Each situation has an outcome that the gate owes, beside the rules that hold after each step.

use std::sync::LazyLock;

use rand::Rng;
use serde_json::{Value, json};

use super::{
    Run,
    fields::{Effect, FIELDS},
    kubernetes::{Outage, STEP},
    spec::{CRASHES, MISSING},
};
use crate::{
    broker::observe::Memory,
    resources::condition,
    simulation::{Repeatable, seeds},
};

/// Steps in which a roll of five pods ends, and in which the default time of a rollback does not.
const STEPS_OF_A_ROLL: u32 = 50;

static SOURCE: LazyLock<Value> = LazyLock::new(|| source("right"));
static OTHER_KEY: LazyLock<Value> = LazyLock::new(|| source("other"));

const SITUATIONS: [fn(&mut Run); 11] = [
    Run::rights_are_wrong,
    Run::a_certificate_is_wrong,
    Run::a_revert_is_overruled,
    Run::an_edit_meets_an_outage,
    Run::an_outage_follows_an_edit,
    Run::an_edit_mends_an_outage,
    Run::the_previous_secret_is_pruned,
    Run::a_key_is_refused,
    Run::only_one_new_pod_fits,
    Run::nobody_is_served,
    Run::a_good_edit_meets_distractions,
];

#[test]
#[ignore = "e2e/test reconciles"]
fn ready_can_be_trusted_and_a_rollback_makes_nothing_worse() {
    for seed in seeds(0..2 * SITUATIONS.len() as u64) {
        let _repeatable = Repeatable { test: "ready_can_be_trusted", seed };
        let (situation, round) = (seed as usize % SITUATIONS.len(), seed as usize / SITUATIONS.len());
        SITUATIONS[situation](&mut Run::with_source(seed, [3, 1, 2, 5][round % 4]));
    }
}

/// After a roll or a failure, one pod may have all devices. It is the one that is next by its ordinal.
#[test]
#[ignore = "e2e/test reconciles"]
fn an_outage_meets_an_uneven_fleet() {
    for seed in seeds(0..2) {
        let _repeatable = Repeatable { test: "an_outage_meets_an_uneven_fleet", seed };
        let mut run = Run::with_source(seed, [3, 5][seed as usize / 2 % 2]);
        let (last, size) = (run.kubernetes.members - 1, run.kubernetes.fleet.size);
        for (ordinal, pod) in &mut run.kubernetes.pods {
            pod.clients.connected = (0..size).filter(|_| *ordinal == last).collect();
        }
        if seed % 2 == 0 { run.an_edit_fails_to_mend_an_outage() } else { run.an_edit_meets_a_revoked_key() }
    }
}

fn source(secret: &str) -> Value {
    let headers = json!({"Key": {"secretName": secret, "key": "key"}});
    let http = json!({"format": "Status", "secretHeaders": headers, "login": {"url": "https://backend/"}});
    json!({"auth": {"noMatch": "Allow", "sources": [{"name": "backend", "http": http}]}})
}

impl Run {
    fn with_source(seed: u64, members: i32) -> Self {
        let mut run = Run::new(seed, members, Some("one"));
        run.spec.patches.push(&SOURCE);
        run.kubernetes.fleet.has_strangers = run.random.random();
        run.kubernetes.fleet.turn = run.random.random_range(0..60);
        run.come_to_rest(false);
        run
    }

    fn rights_are_wrong(&mut self) {
        let effect = if self.random.random() { Effect::DeniesPublishes } else { Effect::TopicChecksFail };
        self.fails_and_goes_back(effect);
    }

    fn a_certificate_is_wrong(&mut self) {
        self.fails_and_goes_back(Effect::FailsHandshakes);
    }

    /// `Ready` is never true, the devices keep an old pod, and the edit goes back if it may.
    fn fails_and_goes_back(&mut self, effect: Effect) {
        let old = self.restart_hash();
        let field = FIELDS.iter().find(|field| field.bad.as_ref().is_some_and(|(_, of)| *of == effect)).unwrap();
        self.make_the_mistake(field);
        let has_spare = self.kubernetes.members > 1;
        self.spec.rollback_seconds = (has_spare && self.random.random()).then_some(0);
        self.pass(STEPS_OF_A_ROLL, |run| {
            assert!(!run.is_ready(), "rule 3: Ready is true: {}", run.kubernetes);
            let has_old = run.kubernetes.pods.values().any(|pod| *pod.template.restart_hash() == old);
            assert!(has_old || !has_spare, "rule 1: no old pod is left: {}", run.kubernetes);
        });
        self.ends_with(if has_spare { "RollStopped" } else { "RolledBack" });
        self.wait_for_the_rollback();
        self.ends_with(if self.spec.rollback_seconds.is_some() { "RollStopped" } else { "RolledBack" });
    }

    fn a_revert_is_overruled(&mut self) {
        self.spec.version = Some(MISSING);
        while self.kubernetes.pods.values().all(|pod| pod.template.version() != MISSING) {
            self.step();
        }
        self.spec.version = Some("one");
        // After one step, the failed pod is still there.
        let steps = if self.kubernetes.members == 3 { 1 } else { self.random.random_range(1..4) };
        (0..steps).for_each(|_| self.step());
        self.spec.version = Some(MISSING);
        self.pass(STEPS_OF_A_ROLL / 2, |_| {});
        self.wait_for_the_rollback();
        self.ends_with("RolledBack");
    }

    fn an_edit_meets_an_outage(&mut self) {
        self.kubernetes.outage = Some(Outage::Server);
        self.spec.memory_gib += 1;
        self.spec.rollback_seconds = Some(30);
        self.pass(STEPS_OF_A_ROLL, Self::has_all_devices);
        self.ends_with("RollStopped");
        self.kubernetes.outage = None;
        self.pass(STEPS_OF_A_ROLL, |_| {});
        self.ends_with("AsAskedFor");
    }

    fn an_outage_follows_an_edit(&mut self) {
        if self.random.random() {
            self.spec.memory_gib += 1
        } else {
            self.spec.patches.push(&OTHER_KEY)
        }
        self.spec.rollback_seconds = Some(30);
        self.come_to_rest(false);
        self.kubernetes.outage = Some(Outage::Server);
        self.pass(STEPS_OF_A_ROLL / 2, Self::has_all_devices);
        self.ends_with("AuthSourceUnavailable");
    }

    fn an_edit_mends_an_outage(&mut self) {
        self.kubernetes.outage = Some(Outage::Key("right"));
        self.pass(2, |_| {});
        self.spec.patches.push(&OTHER_KEY);
        self.pass(STEPS_OF_A_ROLL, |_| {});
        self.ends_with("AsAskedFor");
    }

    fn an_edit_fails_to_mend_an_outage(&mut self) {
        self.kubernetes.outage = Some(Outage::Server);
        self.pass(2, |_| {});
        self.spec.patches.push(&OTHER_KEY);
        self.pass(STEPS_OF_A_ROLL, Self::has_all_devices);
        self.ends_with("RollStopped");
    }

    /// Only the devices of the first pod show the outage, and the old pods that refuse them too are replaced.
    fn an_edit_meets_a_revoked_key(&mut self) {
        self.kubernetes.outage = Some(Outage::Revoked("right"));
        (self.spec.version, self.spec.rollback_seconds) = (Some("two"), Some(30));
        self.pass(STEPS_OF_A_ROLL, |run| {
            assert_ne!(run.reason(), "RolledBack", "rule 2: a good edit goes back: {}", run.kubernetes);
        });
        self.kubernetes.outage = None;
        self.pass(STEPS_OF_A_ROLL / 2, |_| {});
        self.ends_with("AsAskedFor");
    }

    fn the_previous_secret_is_pruned(&mut self) {
        self.spec.patches.push(&OTHER_KEY);
        (self.kubernetes.outage, self.kubernetes.pruned) = (Some(Outage::Key("other")), Some("right"));
        self.pass(STEPS_OF_A_ROLL, |_| {});
        self.wait_for_the_rollback();
        assert_eq!(self.reason(), "RollStopped", "rule 1: {}", self.kubernetes);
        self.kubernetes.pruned = None;
        self.pass(STEPS_OF_A_ROLL, |_| {});
        self.ends_with("RolledBack");
    }

    /// The key in a Secret is replaced, and only brokers that have accepted a login can tell that it is wrong.
    fn a_key_is_refused(&mut self) {
        self.kubernetes.fleet.size = 2;
        self.kubernetes.pods.values_mut().for_each(|pod| pod.clients.connected.clear());
        self.step();
        self.kubernetes.outage = Some(Outage::Key("right"));
        self.pass(STEPS_OF_A_ROLL / 5, Self::has_all_devices);
        self.ends_with("AuthSourceUnavailable");
    }

    fn only_one_new_pod_fits(&mut self) {
        let members = self.kubernetes.members.cast_unsigned();
        self.kubernetes.quota_gib = members + u32::from(members > 1);
        self.spec.memory_gib += 1;
        self.pass(STEPS_OF_A_ROLL / 2, |_| {});
        self.wait_for_the_rollback();
        self.ends_with("RolledBack");
    }

    /// Below three brokers, one that crashes is enough. Otherwise somebody deletes the old pods.
    fn nobody_is_served(&mut self) {
        self.spec.version = Some(CRASHES);
        self.pass(8, |_| {});
        if self.kubernetes.members > 2 {
            (0..self.kubernetes.members - 1).for_each(|ordinal| self.kubernetes.delete_pod(&format!("mqtt-{ordinal}")));
        }
        self.pass(STEPS_OF_A_ROLL, |_| {});
        self.ends_with("RolledBack");
    }

    /// Strangers knock, there may be no device at all, and a scale-out finds no node before the trial has ended.
    fn a_good_edit_meets_distractions(&mut self) {
        if self.random.random() {
            self.kubernetes.fleet.size = 0;
            self.kubernetes.pods.values_mut().for_each(|pod| pod.clients.connected.clear());
        }
        self.kubernetes.fleet.has_strangers = true;
        (self.spec.version, self.spec.rollback_seconds) = (Some("two"), Some(30));
        let goes_on =
            |run: &Self| assert!(!run.reason().starts_with("Roll"), "rule 1: a good edit stops: {}", run.kubernetes);
        self.step();
        for _ in 0..STEPS_OF_A_ROLL {
            if !self.is_ready() {
                self.pass(1, goes_on);
            }
        }
        self.ends_with("AsAskedFor");
        self.spec.replicas += 1;
        self.pass(STEPS_OF_A_ROLL / 2, goes_on);
    }

    /// Takes steps, and asserts something after each.
    fn pass(&mut self, steps: u32, check: impl Fn(&Self)) {
        for _ in 0..steps {
            if self.random.random_ratio(1, 8) {
                self.memory = Memory::default();
            }
            self.step();
            check(self);
        }
    }

    fn wait_for_the_rollback(&mut self) {
        self.kubernetes.now += STEP * 120;
        self.pass(STEPS_OF_A_ROLL, |_| {});
    }

    /// `Ready` has this reason, and all brokers and devices are there.
    #[track_caller]
    fn ends_with(&self, reason: &str) {
        let (plan, status) = self.last.as_ref().unwrap();
        assert_eq!(self.reason(), reason, "{:?}, {:?}: {}", status.conditions[0], plan.waiting, self.kubernetes);
        assert!(self.kubernetes.pods.values().all(|pod| pod.is_ready), "rule 2: a broker lacks: {}", self.kubernetes);
        self.has_all_devices();
    }

    fn has_all_devices(&self) {
        let connected: usize = self.kubernetes.pods.values().map(|pod| pod.clients.connected.len()).sum();
        assert_eq!(connected, self.kubernetes.fleet.size, "rule 1: devices are locked out: {}", self.kubernetes);
    }

    fn reason(&self) -> &str {
        &self.last.as_ref().unwrap().1.condition(condition::READY).unwrap().reason
    }

    fn is_ready(&self) -> bool {
        self.last.as_ref().unwrap().1.is_true(condition::READY)
    }

    fn restart_hash(&self) -> String {
        self.last.as_ref().unwrap().0.restart_hash.clone()
    }
}
