//! Seeded sequences of edits, reverts and replaced pods, with the rules checked after each step.

use rand::{Rng, SeedableRng, rngs::SmallRng, seq::SliceRandom};

use super::*;

const SEEDS: u64 = 30;
const STEPS: usize = 25;

/// A listener as its owner thinks of it.
#[derive(Clone, Debug, PartialEq)]
struct Intent {
    /// Its port at the Service, which no edit changes and no other listener has.
    id: i32,
    name: String,
    type_: &'static str,
    is_anonymous: bool,
    has_own_service: bool,
    /// The labels of the pods that may connect; none for everybody.
    from: &'static [&'static str],
}

struct Model {
    brokers: Brokers,
    random: SmallRng,
    /// Each list of listeners that the resource has had, the present one last.
    history: Vec<Vec<Intent>>,
    /// The listeners that each pod serves.
    pods: BTreeMap<i32, Vec<Intent>>,
    last_number: i32,
}

impl Model {
    fn new(seed: u64) -> Self {
        let (brokers, random) = (Brokers { draft: Draft::of("{}") }, SmallRng::seed_from_u64(seed));
        let mut model = Self { brokers, random, history: Vec::new(), pods: BTreeMap::new(), last_number: 2000 };
        let first = vec![model.new_listener(), model.new_listener()];
        model.apply(first);
        (0..3).for_each(|ordinal| model.replace(ordinal, true));
        model
    }

    fn wanted(&self) -> Vec<Intent> {
        self.history.last().unwrap().clone()
    }

    fn number(&mut self) -> i32 {
        self.last_number += 1;
        self.last_number
    }

    fn sources(&mut self) -> &'static [&'static str] {
        [&[][..], &["a"], &["b"], &["a", "b"]][self.random.random_range(0..4)]
    }

    fn new_listener(&mut self) -> Intent {
        let (id, from) = (self.number(), self.sources());
        let (is_anonymous, has_own_service) = self.random.random();
        Intent { id, name: format!("l{id}"), type_: "mqtt", is_anonymous, has_own_service, from }
    }

    fn step(&mut self) {
        match self.random.random_range(0..8) {
            0..=2 => self.edit(),
            3 => {
                let earlier = self.history[self.random.random_range(0..self.history.len())].clone();
                self.apply(earlier);
            }
            _ => {
                let (ordinal, is_ready) = (self.random.random_range(0..3), self.random.random_bool(0.7));
                self.replace(ordinal, is_ready);
            }
        }
    }

    /// Changes up to three things at once.
    fn edit(&mut self) {
        let (before, mut after) = (self.wanted(), self.wanted());
        for _ in 0..self.random.random_range(1..=3) {
            let index = self.random.random_range(0..after.len());
            match self.random.random_range(0..7) {
                0 if after.len() < 5 => after.insert(index, self.new_listener()),
                1 if after.len() > 1 => drop(after.remove(index)),
                2 => after.shuffle(&mut self.random),
                3 => after[index].is_anonymous ^= true,
                4 => after[index].from = self.sources(),
                5 => after[index].type_ = if after[index].type_ == "ws" { "mqtt" } else { "ws" },
                _ => after[index].name = format!("l{}", self.number()),
            }
        }
        let (ports, services) = (self.brokers.pod_ports(), self.brokers.service_ports());
        self.apply(after.clone());
        for (old, new) in before.iter().filter_map(|old| Some((old, after.iter().find(|new| new.id == old.id)?))) {
            let service = |ports: &[(String, ServicePort)]| {
                ports.iter().find(|(_, port)| port.port == old.id).map(|(service, _)| service.clone())
            };
            if old.type_ == new.type_ && (old.name == new.name || old.is_anonymous == new.is_anonymous) {
                let is_back = self.pods.values().any(|pod| names_and_types(pod) == names_and_types(&after));
                let has_kept = self.brokers.pod_ports()[&new.name] == ports[&old.name];
                assert!(has_kept || is_back, "{new:?} has another pod port");
            }
            if let Some(name) = service(&services) {
                assert!(
                    self.brokers.draft.observed.client_services.contains_key(&name),
                    "{new:?} has lost Service {name}"
                );
            }
        }
    }

    fn apply(&mut self, listeners: Vec<Intent>) {
        let written = listeners.iter().map(|one| {
            json!({
                "name": one.name, "type": one.type_, "port": one.id, "connectionsMax": one.id, "from": peers(one.from),
                "allowAnonymous": one.is_anonymous, "service": one.has_own_service.then(|| json!({"type": "LoadBalancer"})),
            })
        });
        let published = self.brokers.service_ports();
        self.brokers.edit(&Value::from_iter(written).to_string());
        // A change of `from` alone replaces no pod, and holds for those that are there.
        for (ordinal, pod) in &self.brokers.draft.observed.pods {
            if self.brokers.is_current(pod) {
                self.pods.insert(*ordinal, listeners.clone());
            }
        }
        self.history.push(listeners);
        self.check(&published);
    }

    fn replace(&mut self, ordinal: i32, is_ready: bool) {
        let published = self.brokers.service_ports();
        self.pods.insert(ordinal, self.wanted());
        self.brokers.replace(ordinal, is_ready);
        self.check(&published);
    }

    fn check(&self, published_before: &[(String, ServicePort)]) {
        let (brokers, template) = (&self.brokers, self.brokers.pod_ports());
        let pods =
            || brokers.draft.observed.pods.iter().map(|(ordinal, pod)| (&self.pods[ordinal], pod, PodPorts::of(pod)));
        for (listeners, pod, ports) in pods() {
            assert!(
                !brokers.is_current(pod) || BTreeMap::from_iter(ports.ports.clone()) == template,
                "ports of a pod that stays"
            );
            for one in listeners.iter().filter(|one| !one.from.is_empty()) {
                let (admitted, allowed) = (brokers.admitted(ports.port_of(&one.name).unwrap()), peers(one.from));
                let is_allowed = |peer| allowed.as_array().unwrap().contains(peer);
                assert!(admitted.as_array().is_some_and(|all| all.iter().all(is_allowed)), "{admitted} reach {one:?}");
            }
        }
        for (_, port) in brokers.service_ports() {
            let reached = |ports: &PodPorts| match port.target_port.as_ref().unwrap() {
                IntOrString::Int(number) => ports.name_of(*number).cloned(),
                IntOrString::String(name) => ports.port_of(name).map(|_| name.clone()),
            };
            for (listeners, _, ports) in pods() {
                let one = listeners.iter().find(|one| Some(&one.name) == reached(&ports).as_ref());
                let is_meant =
                    |one: &Intent| one.id == port.port && port.app_protocol.as_ref().unwrap().ends_with(one.type_);
                assert!(one.is_none_or(is_meant), "{port:?} leads to {one:?}");
            }
            let serving: Vec<PodPorts> = pods().map(|(_, _, ports)| ports).filter(|ports| ports.is_serving).collect();
            if published_before.iter().all(|(_, before)| before.port != port.port) {
                assert!(
                    serving.is_empty() || serving.iter().any(|ports| reached(ports).is_some()),
                    "no pod has {port:?}"
                );
            }
            let number = self.wanted().iter().find(|one| one.id == port.port).map(|one| template[&one.name]);
            for ports in serving.iter().filter(|ports| number.is_some_and(|number| ports.has(number))) {
                assert!(reached(ports).is_some(), "{port:?} misses a pod that serves it");
            }
        }
    }

    /// After a whole roll, nothing is left of earlier listeners.
    fn finish(mut self) {
        (0..3).for_each(|ordinal| self.replace(ordinal, true));
        let targets = self.brokers.service_ports().into_iter().map(|(_, port)| (port.port, json!(port.target_port)));
        let wanted = self.wanted();
        assert_eq!(BTreeMap::from_iter(targets), wanted.iter().map(|one| (one.id, json!(one.name))).collect());
        for one in &wanted {
            assert_eq!(self.brokers.admitted(self.brokers.pod_ports()[&one.name]), peers(one.from), "{one:?}");
        }
        assert_eq!(self.brokers.draft.plan.record.listeners.0.len(), wanted.len());
    }
}

fn names_and_types(listeners: &[Intent]) -> BTreeSet<(&str, &str)> {
    listeners.iter().map(|one| (one.name.as_str(), one.type_)).collect()
}

fn peers(labels: &[&str]) -> Value {
    let peers = labels.iter().map(|label| json!({"podSelector": {"matchLabels": {"app": label}}}));
    if labels.is_empty() { Value::Null } else { peers.collect() }
}

#[test]
fn the_network_follows_the_pods_through_random_edits() {
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut model = Model::new(seed);
        (0..STEPS).for_each(|_| model.step());
        model.finish();
    }
}
