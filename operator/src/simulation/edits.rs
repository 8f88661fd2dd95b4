//! A mistaken edit is harmless, and reverting it undoes it: the real planner and builders against a model of pods.
//!
//! An episode begins at rest. Good and bad edits, reverts, network faults, crashes, evictions and restarts of the operator follow at
//! random, and `rules` are asserted after each step. Then the faults end, the resource is reverted or mended, and the brokers must
//! come to run it. Deliberately absent: the API server and its faults (`manual`), and the rule for the network, which has its own
//! random edits in `broker::listeners`.

mod kubernetes;
mod pod;
mod rules;
mod spec;

use rand::{Rng, SeedableRng, rngs::SmallRng};

use self::{
    kubernetes::Kubernetes,
    spec::{NEXT, Spec},
};
use super::{Repeatable, seeds};
use crate::{
    broker::{
        build::{BuildInput, budgets_without_plan, build},
        cluster_record::ClusterRecord,
        names::Names,
        observe::Memory,
        plan::{Plan, finalization, founding::FoundingStep, growth, plan},
        status::{Outcome, status_of},
        validate::validate,
    },
    fixtures::{credentials, record, settings},
    resources::MqttBrokerStatus,
};

const EPISODES: u32 = 2;
/// Steps of an episode with edits and faults.
const STEPS: u32 = 50;
/// Steps without them after which the brokers must run what the resource says.
const STEPS_TO_REST: u32 = 120;

#[test]
fn a_mistaken_edit_is_harmless_and_a_revert_undoes_it() {
    for seed in seeds(0..32) {
        let _repeatable = Repeatable { test: "a_mistaken_edit_is_harmless", seed };
        let mut run = Run::new(seed);
        run.come_to_rest(false);
        for _ in 0..EPISODES {
            if run.random.random_ratio(2, 3) { run.edit_and_revert() } else { run.edit_and_mend() }
        }
    }
}

struct Run {
    random: SmallRng,
    spec: Spec,
    kubernetes: Kubernetes,
    /// All that the operator forgets when it restarts.
    memory: Memory,
    /// Steps until the operator is back.
    operator_away: u32,
    /// Of the last reconcile, if the resource was valid.
    last: Option<(Plan, MqttBrokerStatus)>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let members = [1, 3, 3, 3, 5][random.random_range(0..5)];
        let (spec, kubernetes) = (Spec::first(members, &mut random), Kubernetes::new(members));
        Self { random, spec, kubernetes, memory: Memory::default(), operator_away: 0, last: None }
    }

    fn edit_and_revert(&mut self) {
        let (spec, before) = (self.spec.clone(), rules::Before::of(&self.kubernetes));
        // Amid faults, few rolls get to their end.
        if self.random.random_ratio(1, 3) {
            self.spec.version = Some(NEXT);
            self.come_to_rest(false);
        }
        self.go_through_trouble();
        self.spec = spec;
        let status = self.come_to_rest(false);
        rules::a_revert_is_complete(&before, &self.kubernetes, &status);
    }

    /// The brokers may also begin to crash without any edit, for want of memory.
    fn edit_and_mend(&mut self) {
        let before = self.spec.clone();
        if self.random.random() {
            self.kubernetes.needs.memory_gib = before.memory_gib + 1;
        }
        self.go_through_trouble();
        self.spec = Spec { version: Some(NEXT), memory_gib: before.memory_gib + 2, ..before };
        self.come_to_rest(true);
    }

    fn go_through_trouble(&mut self) {
        let first = self.spec.clone();
        for _ in 0..STEPS {
            match self.random.random_range(0..40) {
                0..5 => self.spec.edit(self.kubernetes.members, &mut self.random),
                5 => self.spec = first.clone(),
                6..9 => self.kubernetes.part_the_network(&mut self.random),
                9 => self.kubernetes.kill_a_broker(&mut self.random),
                10..13 => self.kubernetes.try_an_eviction(&mut self.random),
                13 => (self.memory, self.operator_away) = (Memory::default(), self.random.random_range(0..4)),
                _ => {}
            }
            self.step();
        }
    }

    /// Returns the status at rest. An edit that is no revert may need a person who does what the status says.
    fn come_to_rest(&mut self, follows_advice: bool) -> MqttBrokerStatus {
        self.last = None;
        for _ in 0..STEPS_TO_REST {
            self.step();
            let Some((plan, status)) = &self.last else { continue };
            match &plan.waiting {
                None if self.kubernetes.is_calm() => return status.clone(),
                Some(waiting) if follows_advice && waiting.message.ends_with("delete the pod") => {
                    self.kubernetes.delete_a_pod_that_has_given_up();
                }
                _ => {}
            }
        }
        let waiting = self.last.as_ref().map(|(plan, _)| &plan.waiting);
        panic!("rules 1 and 2: {:?} does not reach the brokers, {waiting:?}: {}", self.spec, self.kubernetes);
    }

    fn step(&mut self) {
        self.kubernetes.act();
        match self.operator_away.checked_sub(1) {
            Some(steps) => self.operator_away = steps,
            None => self.reconcile(),
        }
    }

    /// The pure steps of a reconcile, with the model in place of the requests between them.
    fn reconcile(&mut self) {
        let (broker, settings, kubernetes) = (self.spec.resource(), &settings(), &mut self.kubernetes);
        let mut observed = kubernetes.observe();
        observed.since = self.memory.compare("", &observed, observed.at);
        for growth in growth::decide(&broker.spec, &Names::of(&*broker), &observed) {
            kubernetes.grow(&growth);
        }
        rules::volumes_grow_regardless(kubernetes, &self.spec);
        let Ok(valid) = validate(&broker) else {
            if let Some(budgets) = budgets_without_plan(&broker, &observed) {
                kubernetes.objects.disruption_budget = budgets.members.map(Into::into);
            }
            return rules::the_budget_follows_the_members(kubernetes);
        };
        let stored = observed.cluster_record.as_deref().and_then(ClusterRecord::read);
        let record = stored.unwrap_or_else(|| ClusterRecord { cluster_id: Some("c1".to_owned()), ..record() });
        let plan = plan(&valid, &observed, None, (record, FoundingStep::None), "keys", settings);
        let credentials = &credentials();
        let built = build(&BuildInput {
            broker: &valid,
            plan: &plan,
            credentials,
            observed: &observed,
            settings,
            accounts: &[],
        });

        rules::what_runs_stays(kubernetes, &plan);
        rules::what_never_started_is_replaced(kubernetes, &plan, &built.stateful_set);
        kubernetes.apply(&built);
        kubernetes.take_step(&plan);
        if finalization::is_due(&valid.spec.upgrade, &plan, &observed, observed.at) {
            kubernetes.finalize();
        }
        rules::the_budget_follows_the_members(kubernetes);

        let outcome = Outcome::Applied {
            plan: Box::new(plan.clone()),
            resources: Box::new(built.into_state()),
            config_sha256: String::new(),
            failures: Vec::new(),
            step_failure: None,
        };
        self.last = Some((plan, status_of(&broker, &observed, &outcome, settings, observed.at)));
    }
}
