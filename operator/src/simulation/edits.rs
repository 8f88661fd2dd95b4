//! A mistaken edit is harmless, and reverting it undoes it: the real planner and builders against a model of pods.
//!
//! One test edits each field of the schema by itself (`fields`). In the other, an episode begins at rest. Good and bad edits, reverts, network faults, crashes, evictions and restarts of the operator follow at
//! random, and `rules` are asserted after each step. Then the faults end, the resource is reverted or mended, and the brokers must
//! come to run it. A third has edits that nobody takes back (`situations`). Devices are connected in all (`fleet`). Deliberately absent: the API server and its faults (`manual`), and the rule for the network, which has its own
//! random edits in `broker::listeners`.

mod fields;
mod fleet;
mod kubernetes;
mod pod;
mod rules;
mod situations;
mod spec;

use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};

use rand::{Rng, SeedableRng, rngs::SmallRng};

use self::{
    fields::{Effect, FIELDS, Field},
    kubernetes::{Kubernetes, Outage, STEP},
    pod::UNREACHABLE,
    spec::{NEXT, Spec},
};
use super::{Repeatable, seeds};
use crate::{
    broker::{
        access,
        build::{BuildInput, UsersInput, budgets_without_plan, build, config_text, user_files},
        cluster_record::ClusterRecord,
        names::Names,
        observe::{Memory, Observed},
        plan::{Plan, finalization, founding::FoundingStep, growth, places, plan},
        status::{Outcome, status_of},
        validate::validate,
    },
    fixtures::{Draft, credentials, record, settings},
    references,
    resources::{MqttBroker, MqttBrokerStatus},
    settings::Settings,
    users::Account,
};

const EPISODES: u32 = 2;
/// Steps of an episode with edits and faults.
const STEPS: u32 = 50;
/// Steps without them after which the brokers must run what the resource says.
const STEPS_TO_REST: u32 = 120;
/// Steps in which a roll gets as far as it can.
const STEPS_TO_STOP: u32 = 16;

#[test]
#[ignore = "e2e/test reconciles"]
fn each_field_can_be_edited_and_reverted() {
    let mut start = Run::new(0, 3, Some("one"));
    start.come_to_rest(false);
    let fails = |field: &&'static Field| {
        let mut run = Run { kubernetes: start.kubernetes.clone(), ..Run::new(0, 3, Some("one")) };
        let result = catch_unwind(AssertUnwindSafe(|| run.edit_alone(field)));
        result.inspect_err(|_| eprintln!("that was the field {}\n", field.path)).is_err()
    };
    let failed: Vec<&String> = FIELDS.iter().filter(fails).map(|field| &field.path).collect();
    assert!(
        failed.is_empty(),
        "the edits of these fields break a rule, or their values in fields.txt are wrong: {failed:?}"
    );
}

#[test]
#[ignore = "e2e/test reconciles"]
fn a_mistaken_edit_is_harmless_and_a_revert_undoes_it() {
    for seed in seeds(0..32) {
        let _repeatable = Repeatable { test: "a_mistaken_edit_is_harmless", seed };
        let (members, version) = ([1, 3, 3, 3, 5][seed as usize % 5], (seed % 2 == 0).then_some("one"));
        let mut run = Run::new(seed, members, version);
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
    settings: Settings,
    /// There is one `MqttUser`, with this number. The one before it was deleted.
    user: u32,
    /// All that the operator forgets when it restarts.
    memory: Memory,
    /// Steps until the operator is back.
    operator_away: u32,
    /// Of the last reconcile, if the resource was valid.
    last: Option<(Plan, MqttBrokerStatus)>,
}

impl Run {
    fn new(seed: u64, members: i32, version: Option<&'static str>) -> Self {
        Self {
            random: SmallRng::seed_from_u64(seed),
            spec: Spec::first(members, version),
            kubernetes: Kubernetes::new(members),
            settings: settings(),
            user: 1,
            memory: Memory::default(),
            operator_away: 0,
            last: None,
        }
    }

    /// Sets the good value, then the bad one for longer than a rollback takes, and reverts the last edit.
    fn edit_alone(&mut self, field: &'static Field) {
        let (first, good) = (self.spec.clone(), self.spec.with(&field.good));
        refers_to_all_its_secrets(&good);
        let mut before = (first.clone(), rules::Before::of(&self.kubernetes));
        if field.can_run_good() {
            self.spec = good;
            self.come_to_rest(false);
        }
        if let Some((_, effect)) = &field.bad {
            before = (self.spec.clone(), rules::Before::of(&self.kubernetes));
            self.make_the_mistake(field);
            self.user += 1;
            (0..STEPS_TO_STOP).for_each(|_| self.step());
            if *effect != Effect::Invalid {
                let stopped = self.kubernetes.clone();
                self.kubernetes.now += STEP * 120;
                (0..STEPS_TO_STOP).for_each(|_| self.step());
                let (plan, status) = self.last.as_ref().unwrap();
                rules::a_stopped_roll_goes_back(&before.1, &self.kubernetes, plan, status);
                // A revert before the rollback has more to undo.
                if *effect == Effect::DatabaseFails {
                    self.kubernetes = stopped;
                }
            }
        }
        self.spec = before.0;
        let status = self.come_to_rest(false);
        rules::a_revert_is_complete(&before.1, &self.kubernetes, &status);
    }

    /// Sets the bad value of a field, or the good one if it has none. Pods get its effect by the settings in which the two differ.
    fn make_the_mistake(&mut self, field: &'static Field) {
        let Some((bad, effect)) = &field.bad else { return self.spec.patches.push(&field.good) };
        self.spec.patches.push(bad);
        let first = Spec::first(3, Some("one"));
        match effect {
            Effect::Invalid => assert!(validate(&first.with(bad).resource()).is_err(), "its bad value is valid"),
            Effect::Ungranted => {}
            _ => {
                let works = &settings_of(&first) | &settings_of(&first.with(&field.good));
                let marks = &settings_of(&first.with(bad)) - &works;
                assert!(!marks.is_empty(), "its bad value reaches no pod");
                self.kubernetes.mistakes.push((marks, *effect));
            }
        }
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
        self.settings = settings();
    }

    /// The brokers may also begin to crash without any edit, for want of memory.
    fn edit_and_mend(&mut self) {
        let before = self.spec.clone();
        if self.random.random() {
            self.kubernetes.needs.memory_gib = before.memory_gib + 1;
        }
        self.go_through_trouble();
        self.settings = settings();
        self.spec = Spec { version: Some(NEXT), memory_gib: before.memory_gib + 2, ..before };
        self.come_to_rest(true);
    }

    fn go_through_trouble(&mut self) {
        self.spec.rollback_seconds = self.random.random::<bool>().then_some(30);
        let first = self.spec.clone();
        for _ in 0..STEPS {
            match self.random.random_range(0..44) {
                0..5 => self.spec.edit(self.kubernetes.members, &mut self.random),
                5 => self.spec = first.clone(),
                6..9 => self.kubernetes.part_the_network(&mut self.random),
                9 => self.kubernetes.kill_a_broker(&mut self.random),
                10..13 => self.kubernetes.try_an_eviction(&mut self.random),
                13 => (self.memory, self.operator_away) = (Memory::default(), self.random.random_range(0..4)),
                14 => self.settings.broker_image = format!("{UNREACHABLE}:dev"),
                15 => self.user += 1,
                16..19 => match (&FIELDS[self.random.random_range(0..FIELDS.len())], self.random.random()) {
                    (field, true) if field.can_run_good() => self.spec.patches.push(&field.good),
                    (field, _) if field.can_run_good() || self.kubernetes.members >= 3 => self.make_the_mistake(field),
                    _ => {}
                },
                19 => self.kubernetes.outage = self.kubernetes.outage.xor(Some(Outage::Server)),
                20 => self.kubernetes.fleet.has_strangers ^= true,
                _ => {}
            }
            self.step();
        }
        self.kubernetes.outage = None;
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
        let (broker, settings, kubernetes) = (self.spec.resource(), &self.settings, &mut self.kubernetes);
        let mut observed = kubernetes.observe();
        observed.since = self.memory.compare("", &observed, observed.at);
        for growth in growth::decide(&broker.spec, &Names::of(&*broker), &observed) {
            kubernetes.grow(&growth);
        }
        rules::volumes_grow_regardless(kubernetes, &broker.spec);
        let accounts = &[Account { name: format!("user-{}", self.user), ..Account::default() }];
        let deleted = &format!("user-{}", self.user - 1);
        let stored = observed.cluster_record.as_deref().and_then(ClusterRecord::read);
        let valid = validate(&broker)
            .and_then(|valid| Ok(places::with_the_one_they_leave(&valid, &observed, stored.as_ref())?.into_owned()));
        let Ok(valid) = valid else {
            follow_users(&broker, &observed, accounts, kubernetes);
            rules::revocations_do_not_wait(kubernetes, deleted);
            if let Some(budgets) = budgets_without_plan(&broker, &observed) {
                kubernetes.objects.disruption_budget = budgets.members.map(Into::into);
            }
            return rules::the_budget_follows_the_members(kubernetes);
        };
        let record = stored.unwrap_or_else(|| ClusterRecord { cluster_id: Some("c1".to_owned()), ..record() });
        let plan = plan(&valid, &observed, None, (record, FoundingStep::None), "keys", settings);
        let credentials = &credentials();
        let built =
            build(&BuildInput { broker: &valid, plan: &plan, credentials, observed: &observed, settings, accounts });

        rules::what_runs_stays(kubernetes, &plan);
        rules::what_never_started_is_replaced(kubernetes, &plan, &built.stateful_set);
        kubernetes.apply(&built);
        kubernetes.apply_users(built.users.clone());
        if access::outlives_users(&valid.spec, &observed) {
            follow_users(&broker, &observed, accounts, kubernetes);
        }
        rules::revocations_do_not_wait(kubernetes, deleted);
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

/// The pure steps of `reconcile::revocations`.
fn follow_users(broker: &MqttBroker, observed: &Observed, accounts: &[Account], kubernetes: &mut Kubernetes) {
    let Some(record) = observed.cluster_record.as_deref().and_then(ClusterRecord::read) else { return };
    let Some(broker) = &access::last_applied(broker, Some(&broker.spec), &record) else { return };
    let input = UsersInput { broker, listeners: &record.listeners, observed, password: None, accounts };
    kubernetes.apply_users(user_files::build(&input));
}

fn draft(spec: &Spec) -> Draft {
    Draft::of(&serde_json::to_string(&spec.resource().spec).unwrap())
}

fn settings_of(spec: &Spec) -> BTreeSet<String> {
    let built = draft(spec).build();
    fields::settings(&built.stateful_set.spec.unwrap().template, config_text(&built.config_map).unwrap())
}

/// `status.references` has each Secret that pods need, unless the operator makes it.
fn refers_to_all_its_secrets(spec: &Spec) {
    let broker = draft(spec).broker;
    let listed = references::of_broker(&broker.names, &broker.spec);
    for setting in settings_of(spec) {
        let (path, name) = setting.split_once('=').unwrap();
        let (name, ends) = (name.trim_matches('"'), [".secretName", ".secret.name", ".secretKeyRef.name"]);
        if ends.iter().any(|end| path.ends_with(end)) && !name.starts_with("mqtt-") {
            assert!(listed.contains(&references::secret(name)), "Secret {name} is not among {listed:?}");
        }
    }
}
