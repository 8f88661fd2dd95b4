//! The world around the operator: a person, a StatefulSet controller, garbage collection and kubelets, each a few lines, and the
//! invariants that they watch over while they act.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kube::Client;
use rand::{Rng, SeedableRng, rngs::SmallRng};
use serde_json::{Value, json};

use super::brokers::{Shared, address, admin_api, is_part, part};
use crate::{
    broker::{
        names::{OPERATOR, RESTART_HASH_ANNOTATION},
        plan::VOLUMES_LOST,
    },
    broker_client::BrokerClient,
    fixtures::{ApiServer, End, Fate, Fault, broker, serve_brokers},
    resources::{BEGIN_ANEW_ANNOTATION, MqttBroker},
};

const PODS: &str = "/api/v1/namespaces/ns/pods";
pub(super) const CLAIMS: &str = "/api/v1/namespaces/ns/persistentvolumeclaims";
pub(super) const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/ns/statefulsets/mqtt";
pub(super) const CONFIG_MAP: &str = "/api/v1/namespaces/ns/configmaps/mqtt-config";
const RECORD: &str = "/api/v1/namespaces/ns/secrets/mqtt-cluster";
const SECRETS: [&str; 5] = [
    "/api/v1/namespaces/ns/secrets/mqtt-peer-ca",
    "/api/v1/namespaces/ns/secrets/mqtt-peer-keys",
    "/api/v1/namespaces/ns/secrets/mqtt-peer-tls",
    "/api/v1/namespaces/ns/secrets/mqtt-admin-token",
    "/api/v1/namespaces/ns/secrets/mqtt-user",
];
/// The URL of a database.
const DATABASE: &str = "/api/v1/namespaces/ns/secrets/db";
pub(super) const RESOURCE: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttbrokers/mqtt";

/// An image that never becomes ready.
const BAD_IMAGE: &str = "bad";
/// When every pod has started, and when its readiness has changed if it has.
const STARTED: &str = "2026-03-01T11:59:50Z";
const CHANGED: &str = "2026-03-01T11:59:55Z";

pub(super) struct World {
    pub(super) random: SmallRng,
    pub(super) server: ApiServer,
    /// The operator's client of the API server.
    pub(super) client: Client,
    /// The operator's client of the brokers.
    pub(super) door: BrokerClient,
    pub(super) brokers: Shared,
    pub(super) failing: bool,
    secrets: Option<Vec<Value>>,
    /// How often the resource was deleted and made again.
    lives: u32,
    /// Steps until the process of a pod starts, or ends.
    late: BTreeMap<String, u32>,
    /// Claims that were there when the resource was made again: one may be of a member that had left.
    kept_claims: BTreeSet<String>,
    /// Claims whose pods went because the StatefulSet shrank.
    abandoned: BTreeSet<String>,
    /// Whether the state has moved between volumes and a database: from then on, there are three brokers at least.
    moves: bool,
    /// From a request to stop until the StatefulSet has pods again for a later one.
    stops: bool,
}

/// The state before a reconcile, for the invariants.
pub(super) struct Before {
    ready: Vec<String>,
    fit: bool,
    replicas: i64,
    /// If the operator knows that it is to stop: what it must not touch.
    kept: Option<Vec<String>>,
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        let (server, client) = ApiServer::start();
        server.insert(RESOURCE, serde_json::to_value(&*broker("{image: one, replicas: 3}")).unwrap());
        server.insert(
            DATABASE,
            json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db", "namespace": "ns"},
                "data": {"uri": "cG9zdGdyZXM6Ly9kYi94"},
            }),
        );
        let brokers = Shared::default();
        Self {
            random: SmallRng::seed_from_u64(seed),
            server,
            client,
            door: serve_brokers(admin_api(brokers.clone())),
            brokers,
            failing: false,
            secrets: None,
            lives: 1,
            late: BTreeMap::new(),
            kept_claims: BTreeSet::new(),
            abandoned: BTreeSet::new(),
            moves: false,
            stops: false,
        }
    }

    pub(super) fn start_failing(&mut self) {
        self.failing = true;
        let mut random = SmallRng::seed_from_u64(self.random.random());
        self.server.fail_when(move || match random.random_range(0..20) {
            0 => Some(Fault::Refused),
            1 => Some(Fault::AnswerLost),
            _ => None,
        });
    }

    /// From now on, few watches last longer than a minute.
    pub(super) fn start_dropping_watches(&mut self) {
        let mut random = SmallRng::seed_from_u64(self.random.random());
        self.server.end_watches(move || Fate {
            lag: Duration::from_millis(random.random_range(0..2_000)),
            after: Duration::from_millis(random.random_range(0..60_000)),
            end: match random.random_range(0..10) {
                0..3 => End::Closed,
                3..5 => End::Torn,
                5..7 => End::Reset,
                7..9 => End::Gone,
                _ => End::Silent,
            },
        });
    }

    pub(super) fn stop_failing(&mut self) {
        self.failing = false;
        self.server.heal();
        self.brokers.lock().unwrap().silent = false;
        if self.resource().spec.image.as_deref() == Some(BAD_IMAGE) {
            self.edit("image", json!("mended"));
        }
        if self.resource().spec.replicas == 0 {
            self.scale();
        }
    }

    /// The current resource.
    pub(super) fn resource(&self) -> MqttBroker {
        serde_json::from_value(self.server.get(RESOURCE).unwrap()).unwrap()
    }

    pub(super) fn edit(&self, field: &str, value: Value) {
        self.server.change(RESOURCE, |resource| {
            resource["spec"][field] = value;
            let generation = resource["metadata"]["generation"].as_i64().unwrap();
            resource["metadata"]["generation"] = json!(generation + 1);
        });
    }

    pub(super) fn a_person_changes_something(&mut self) {
        match self.random.random_range(0..40) {
            0 => self.scale(),
            1 => {
                let image = ["one", "two", "three", BAD_IMAGE][self.random.random_range(0..4)];
                self.edit("image", json!(image));
            }
            2 => self.delete_one_child(),
            3 => self.server.change(STATEFUL_SET, |set| set["spec"]["podManagementPolicy"] = json!("OrderedReady")),
            4 => self.lose_a_volume(),
            5 if self.server.get(STATEFUL_SET).is_some() => self.delete_and_make_again(),
            6 | 7 => self.move_the_state(),
            8 => self.stop(),
            9..13 if self.resource().spec.replicas == 0 => self.scale(),
            _ => {}
        }
    }

    pub(super) fn stop(&mut self) {
        self.stops = true;
        self.edit("replicas", json!(0));
    }

    fn scale(&mut self) {
        let replicas = self.random.random_range(self.fewest()..=5);
        self.edit("replicas", json!(replicas));
    }

    /// The replicas of the resource, if the operator has seen them.
    fn replicas_seen(&self) -> Option<i32> {
        let MqttBroker { metadata, spec, status } = self.resource();
        (status?.observed_generation == metadata.generation).then_some(spec.replicas)
    }

    /// The members that stay and the claims that are not being deleted.
    fn members_and_claims(&self) -> Vec<String> {
        let claims = self.names_under(CLAIMS).into_iter().filter(|claim| !self.is_ending(&format!("{CLAIMS}/{claim}")));
        let members = self.brokers.lock().unwrap().members.clone();
        members.into_iter().filter(|member| member.leaving.is_none()).map(|member| member.name).chain(claims).collect()
    }

    /// A stopped cluster resumes like a resource that is made again: with every claim, also that of a member which has just left.
    fn follow_the_stop(&mut self) {
        if self.stops {
            self.keep_all_claims();
            self.stops = self.replicas() == 0 || self.replicas_seen().is_none_or(|replicas| replicas == 0);
        }
    }

    fn keep_all_claims(&mut self) {
        self.abandoned.clear();
        self.kept_claims =
            self.names_under(CLAIMS).iter().map(|claim| self.uid(&format!("{CLAIMS}/{claim}"))).collect();
    }

    fn fewest(&self) -> i32 {
        if self.moves { 3 } else { 1 }
    }

    /// From volumes to a database or back, whether or not all have arrived there. The schema refuses it for fewer than three brokers.
    pub(super) fn move_the_state(&mut self) {
        let spec = self.resource().spec;
        if spec.replicas < 3 {
            return;
        }
        self.moves = true;
        self.edit(
            "storage",
            match spec.storage {
                None => json!({"postgres": {"urlSecret": {"name": "db"}}}),
                Some(_) => Value::Null,
            },
        );
    }

    /// One volume at most while everything else is well: the data of a majority is only lost if there is one broker.
    fn lose_a_volume(&mut self) {
        let mut brokers = self.brokers.lock().unwrap();
        let names: Vec<String> = brokers.members.iter().map(|member| member.name.clone()).collect();
        let calm = brokers.members.iter().all(|member| member.leaving.is_none()) && brokers.out_of_sync == 0;
        let ready = self.pods_that_are_ready();
        // The volume of one that has left may still be there; it would be what a person has to decide about.
        let alone = names.len() == 1 && self.names_under(CLAIMS).len() > 1;
        if !calm || alone || names.is_empty() || names.len() == 2 || !names.iter().all(|name| ready.contains(name)) {
            return;
        }
        let name = &names[self.random.random_range(0..names.len())];
        if let Some(volume) = brokers.processes.remove(name) {
            brokers.volumes.remove(&volume);
        }
        brokers.out_of_sync = 3;
        self.server.remove(&format!("{CLAIMS}/data-{name}"));
        self.server.remove(&format!("{PODS}/{name}"));
    }

    /// The volumes are kept; one may be lost, and nodes attach the others when they like.
    fn delete_and_make_again(&mut self) {
        if self.random.random() {
            self.lose_a_volume();
        }
        self.lives += 1;
        let mut resource = self.server.get(RESOURCE).unwrap();
        resource["metadata"] = json!({
            "name": "mqtt", "namespace": "ns", "uid": format!("uid-mqtt-{}", self.lives), "generation": 1,
        });
        resource.as_object_mut().unwrap().remove("status");
        resource["spec"]["replicas"] = json!(self.random.random_range(self.fewest()..=5));
        self.server.remove(RESOURCE);
        self.server.insert(RESOURCE, resource);
        self.secrets = None;
        self.keep_all_claims();
        for ordinal in 0..5 {
            self.late.insert(format!("mqtt-{ordinal}"), self.random.random_range(0..20));
        }
    }

    /// A person who reads that all volumes are lost gives the cluster up, as the words say.
    fn a_person_reads_the_status(&mut self) {
        let status = self.resource().status.unwrap_or_default();
        let lost = status.conditions.iter().find(|condition| condition.reason == VOLUMES_LOST);
        let token =
            lost.and_then(|lost| lost.message.rsplit_once(&format!("{BEGIN_ANEW_ANNOTATION}="))).map(|words| words.1);
        if let Some(token) = token {
            self.server.change(RESOURCE, |resource| {
                resource["metadata"]["annotations"] = json!({ BEGIN_ANEW_ANNOTATION: token });
            });
        }
    }

    fn delete_one_child(&mut self) {
        let children = [
            "/api/v1/namespaces/ns/services/mqtt",
            "/api/v1/namespaces/ns/services/mqtt-peers",
            "/apis/policy/v1/namespaces/ns/poddisruptionbudgets/mqtt",
            CONFIG_MAP,
        ];
        let child = children[self.random.random_range(0..children.len())];
        self.server.remove(child);
    }

    pub(super) fn something_breaks(&mut self) {
        self.brokers.lock().unwrap().silent = self.random.random_range(0..8) == 0;
        if self.random.random_range(0..30) == 0 {
            let pods = self.pods();
            if let Some(name) = pods.get(self.random.random_range(0..pods.len().max(1))) {
                // The process has died and starts again on the same node.
                self.server.change(&format!("{PODS}/{name}"), |pod| set_ready(pod, false));
                let mut brokers = self.brokers.lock().unwrap();
                brokers.processes.remove(name);
                brokers.out_of_sync = 3;
            }
        }
    }

    /// The state before the operator acts.
    pub(super) fn before(&self) -> Before {
        let kept = (self.replicas_seen() == Some(0)).then(|| self.members_and_claims());
        Before {
            kept,
            ready: self.pods_that_are_ready(),
            fit: self.brokers.lock().unwrap().out_of_sync == 0,
            replicas: self.replicas(),
        }
    }

    /// Checks the invariants after the operator has acted.
    pub(super) fn assert_that_it_was_safe(&mut self, before: &Before) {
        self.assert_that_a_ready_pod_went_only_if_it_could(&before.ready, before.fit);
        self.assert_that_a_shrink_came_after_a_leave(before.replicas);
        self.assert_that_secrets_stay();
        if let Some(kept) = &before.kept {
            assert_eq!(*kept, self.members_and_claims(), "a stop has cost a member or a volume");
        }
    }

    /// Lets all other participants act.
    pub(super) fn everybody_elses_turn(&mut self) {
        self.a_person_reads_the_status();
        self.kubernetes_and_brokers_act();
    }

    pub(super) fn kubernetes_and_brokers_act(&mut self) {
        self.garbage_is_collected();
        self.what_was_deleted_ends();
        self.follow_the_stop();
        self.stateful_set_controller();
        self.kubelets();
        self.brokers_go_on();
    }

    /// Checks that the members of removed pods have left the cluster or never joined.
    fn assert_that_a_shrink_came_after_a_leave(&self, before: i64) {
        if self.server.get(STATEFUL_SET).is_none() {
            // It is made anew, and its pods stay.
            return;
        }
        if self.stops {
            return;
        }
        let brokers = self.brokers.lock().unwrap();
        for ordinal in self.replicas()..before {
            let name = format!("mqtt-{ordinal}");
            assert!(!brokers.members.iter().any(|member| member.name == name), "{name} is cut off while a member");
        }
    }

    fn assert_that_a_ready_pod_went_only_if_it_could(&self, before: &[String], fit: bool) {
        let after: Vec<String> =
            self.pods().into_iter().filter(|name| !self.is_ending(&format!("{PODS}/{name}"))).collect();
        let gone: Vec<&String> = before.iter().filter(|pod| !after.contains(pod)).collect();
        assert!(gone.len() <= 1, "more than one went at once: {gone:?}");
        assert!(gone.is_empty() || fit, "{gone:?} went while the cluster could not do without it");
    }

    fn assert_that_secrets_stay(&mut self) {
        let secrets: Option<Vec<Value>> =
            SECRETS.iter().map(|path| self.server.get(path).map(|secret| secret["data"].clone())).collect();
        // While Secrets are being created, a lost answer may create them twice; once all exist, they must stay.
        if let (Some(known), Some(secrets)) = (&self.secrets, &secrets)
            && self.brokers.lock().unwrap().cluster != 0
        {
            assert_eq!(known, secrets, "Secrets were made anew");
        }
        self.secrets = secrets;
    }

    /// What belongs to nobody any more goes.
    fn garbage_is_collected(&mut self) {
        let objects: Vec<(String, Value)> =
            self.server.paths().into_iter().filter_map(|path| Some((path.clone(), self.server.get(&path)?))).collect();
        let uids: BTreeSet<String> = objects.iter().map(|(path, _)| self.uid(path)).collect();
        for (path, object) in objects {
            let owners = object["metadata"]["ownerReferences"].as_array().cloned().unwrap_or_default();
            let is_orphan = |owner: &Value| !uids.contains(owner["uid"].as_str().unwrap());
            if !owners.is_empty() && owners.iter().all(is_orphan) {
                if SECRETS.contains(&path.as_str()) {
                    self.secrets = None;
                }
                self.server.delete(&path, &Value::Null);
            }
        }
    }

    /// Pods end slowly, and a claim that is deleted stays until no pod has it.
    fn what_was_deleted_ends(&mut self) {
        for name in self.pods() {
            let path = format!("{PODS}/{name}");
            if !self.is_ending(&path) {
                continue;
            }
            self.brokers.lock().unwrap().processes.remove(&name);
            let steps = self.late.entry(name.clone()).or_default();
            *steps = steps.saturating_sub(1);
            if *steps == 0 {
                self.server.remove(&path);
                // As long as this, its claim may outlive it.
                self.late.insert(format!("data-{name}"), self.random.random_range(0..3));
            }
        }
        for claim in self.names_under(CLAIMS) {
            let (path, pod) = (format!("{CLAIMS}/{claim}"), claim.trim_start_matches("data-"));
            let has_it = |pod: Value| pod["spec"]["volumes"] != json!([]);
            if !self.is_ending(&path) || self.server.get(&format!("{PODS}/{pod}")).is_some_and(has_it) {
                continue;
            }
            let steps = self.late.entry(claim.clone()).or_default();
            *steps = steps.saturating_sub(1);
            if *steps == 0 {
                self.brokers.lock().unwrap().volumes.remove(&self.uid(&path));
                self.server.remove(&path);
            }
        }
    }

    fn stateful_set_controller(&mut self) {
        let Some(set) = self.server.get(STATEFUL_SET) else { return };
        let replicas = set["spec"]["replicas"].as_i64().unwrap();
        let template = &set["spec"]["template"];
        let gives_volumes = set["spec"]["volumeClaimTemplates"].as_array().is_some_and(|claims| !claims.is_empty());
        let owner = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "mqtt", "uid": self.uid(STATEFUL_SET), "controller": true,
        });
        for name in self.pods() {
            let path = format!("{PODS}/{name}");
            if self.server.get(&path).is_some_and(|pod| pod["metadata"]["ownerReferences"] == json!([])) {
                self.server.change(&path, |pod| pod["metadata"]["ownerReferences"] = json!([owner]));
            }
            if ordinal(&name) >= replicas && !self.is_ending(&path) {
                self.late.insert(name.clone(), self.random.random_range(0..10));
                self.abandoned.insert(self.uid(&format!("{CLAIMS}/data-{name}")));
                self.server.delete(&path, &Value::Null);
            }
        }
        for ordinal in 0..replicas {
            let name = format!("mqtt-{ordinal}");
            let pod = format!("{PODS}/{name}");
            if self.server.get(&pod).is_some() {
                continue;
            }
            // It looks at pods in groups of 1, 2, 4 and so on, and stops after one with a pod that lacks its volume.
            let first_of_group = (1 << (ordinal + 1).ilog2()) - 1;
            let lacks_volume = |before: i64| {
                let pod = self.server.get(&format!("{PODS}/mqtt-{before}"));
                pod.is_some_and(|pod| pod["spec"]["volumes"] == json!([]))
            };
            if gives_volumes && (0..first_of_group).any(lacks_volume) {
                break;
            }
            let labels = json!({"mqttbroker.dev/broker": "mqtt", "app.kubernetes.io/managed-by": OPERATOR});
            let claim = format!("{CLAIMS}/data-{name}");
            if gives_volumes && self.server.get(&claim).is_none() {
                let object = json!({
                    "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                    "metadata": {
                        "name": format!("data-{name}"), "namespace": "ns", "labels": labels,
                        "annotations": set["spec"]["volumeClaimTemplates"][0]["metadata"]["annotations"],
                        "finalizers": ["kubernetes.io/pvc-protection"],
                    },
                    "spec": {"resources": {"requests": {"storage": "1Gi"}}},
                });
                self.server.insert(&claim, object);
            }
            if gives_volumes && self.is_ending(&claim) {
                let excused = self.moves || self.kept_claims.contains(&self.uid(&claim));
                assert!(excused, "{name} is made while its ordinal's old claim is being deleted");
                continue;
            }
            let hash = &template["metadata"]["annotations"][RESTART_HASH_ANNOTATION];
            let container = &template["spec"]["containers"][0];
            let volumes = match gives_volumes {
                true => json!([{"name": "data", "persistentVolumeClaim": {"claimName": format!("data-{name}")}}]),
                false => json!([]),
            };
            let object = json!({
                "apiVersion": "v1", "kind": "Pod",
                "metadata": {
                    "name": name, "namespace": "ns", "labels": labels, "annotations": {RESTART_HASH_ANNOTATION: hash},
                    // In the place of a grace period.
                    "ownerReferences": [owner], "finalizers": ["simulation/grace"],
                },
                "spec": {
                    "containers": [{"name": "mqtt-broker", "image": container["image"], "env": container["env"]}], "volumes": volumes,
                },
                "status": {
                    "phase": if container["image"] == BAD_IMAGE { "Pending" } else { "Running" },
                    "podIP": address(ordinal), "startTime": STARTED,
                    "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": STARTED}],
                },
            });
            let volume = self.place(&name, &object).unwrap_or_default();
            assert!(
                !(self.abandoned.contains(&volume) && self.brokers.lock().unwrap().has_left(&volume)),
                "{name} has left the cluster and comes back with its old volume"
            );
            self.server.insert(&pod, object);
            self.brokers.lock().unwrap().out_of_sync = 3;
        }
    }

    fn kubelets(&mut self) {
        for name in self.pods() {
            let path = format!("{PODS}/{name}");
            let Some(pod) = self.server.get(&path).filter(|_| !self.is_ending(&path)) else { continue };
            let steps = self.late.entry(name.clone()).or_default();
            *steps = steps.saturating_sub(1);
            if *steps > 0 || pod["spec"]["containers"][0]["image"] == BAD_IMAGE || self.random.random() {
                continue;
            }
            let running = self.brokers.lock().unwrap().processes.get(&name).cloned();
            // A process stays where it began.
            let Some(volume) = running.or_else(|| self.place(&name, &pod)) else { continue };
            let mut brokers = self.brokers.lock().unwrap();
            let serves = brokers.start(&name, &volume);
            drop(brokers);
            if is_ready_json(&pod) != serves {
                self.server.change(&path, |pod| set_ready(pod, serves));
            }
        }
    }

    /// Where a broker that starts has its state, as its pod and its configuration say. None: it can't start.
    fn place(&self, name: &str, pod: &Value) -> Option<String> {
        let variables = pod["spec"]["containers"][0]["env"].as_array().cloned().unwrap_or_default();
        let has = |variable: &str| variables.iter().any(|one| one["name"] == variable);
        let config = self.server.get(CONFIG_MAP)?;
        let is_listed = match has("MQTT_BROKER_STORAGE_NODES") {
            true => config["data"]["in-database"].as_str()?.lines().any(|one| one == name),
            false => has("MQTT_BROKER_STORAGE_URL"),
        };
        if is_listed {
            return Some(part(name));
        }
        let has_volume = pod["spec"]["volumes"] != json!([]);
        has_volume.then(|| self.uid(&format!("{CLAIMS}/data-{name}"))).filter(|uid| !uid.is_empty())
    }

    fn brokers_go_on(&mut self) {
        let all_ready = self.pods_that_are_ready().len() == self.pods().len();
        let mut brokers = self.brokers.lock().unwrap();
        if all_ready {
            brokers.out_of_sync = brokers.out_of_sync.saturating_sub(1);
        }
        brokers.hand_over();
    }

    /// Whether every shard has its full set, and nothing is on its way out.
    pub(super) fn is_calm(&self) -> bool {
        let ends = self.server.paths().iter().any(|path| self.is_ending(path));
        !ends && self.brokers.lock().unwrap().out_of_sync == 0
    }

    /// Whether the ready pods, the members and the volumes are those that the resource asks for.
    pub(super) fn is_as_asked_for(&self) -> bool {
        let spec = self.resource().spec;
        let wanted: Vec<String> = (0..spec.replicas).map(|ordinal| format!("mqtt-{ordinal}")).collect();
        let mut members: Vec<String> =
            self.brokers.lock().unwrap().members.iter().map(|member| member.name.clone()).collect();
        members.sort();
        let in_database = spec.storage.is_some();
        let claims: Vec<String> = wanted.iter().filter(|_| !in_database).map(|pod| format!("data-{pod}")).collect();
        let are_in_place = self.brokers.lock().unwrap().members.iter().all(|one| is_part(&one.volume) == in_database);
        let runs_the_image = |name: &String| {
            let pod = self.server.get(&format!("{PODS}/{name}")).unwrap();
            pod["spec"]["containers"][0]["image"] == json!(spec.image)
        };
        self.pods() == wanted
            && self.pods_that_are_ready() == wanted
            && members == wanted
            && are_in_place
            && self.names_under(CLAIMS) == claims
            && wanted.iter().all(runs_the_image)
    }

    pub(super) fn describe(&self) -> String {
        let MqttBroker { spec, status, .. } = self.resource();
        let conditions = status.map(|status| status.conditions);
        let claims = self.names_under(CLAIMS).into_iter().map(|claim| format!("{CLAIMS}/{claim}"));
        let paths = [STATEFUL_SET, CONFIG_MAP, RECORD].map(str::to_owned).into_iter().chain(claims);
        let objects: Vec<String> = paths.map(|path| self.server.get(&path).unwrap_or_default().to_string()).collect();
        format!("{objects:?} spec {spec:?}, {:?}, pods {:?}, {conditions:?}", self.brokers.lock().unwrap(), self.pods())
    }

    fn replicas(&self) -> i64 {
        self.server.get(STATEFUL_SET).and_then(|set| set["spec"]["replicas"].as_i64()).unwrap_or(0)
    }

    fn pods(&self) -> Vec<String> {
        self.names_under(PODS)
    }

    fn pods_that_are_ready(&self) -> Vec<String> {
        let ready = |name: &String| {
            let path = format!("{PODS}/{name}");
            self.server.get(&path).is_some_and(|pod| is_ready_json(&pod)) && !self.is_ending(&path)
        };
        self.pods().into_iter().filter(ready).collect()
    }

    pub(super) fn is_ending(&self, path: &str) -> bool {
        self.server.get(path).is_some_and(|object| !object["metadata"]["deletionTimestamp"].is_null())
    }

    fn uid(&self, path: &str) -> String {
        let object = self.server.get(path).unwrap_or_default();
        object["metadata"]["uid"].as_str().unwrap_or_default().to_owned()
    }

    fn names_under(&self, folder: &str) -> Vec<String> {
        let paths = self.server.paths();
        paths.iter().filter_map(|path| path.strip_prefix(folder)?.strip_prefix('/').map(str::to_owned)).collect()
    }
}

fn ordinal(pod: &str) -> i64 {
    pod.strip_prefix("mqtt-").unwrap().parse().unwrap()
}

fn is_ready_json(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True"
}

fn set_ready(pod: &mut Value, ready: bool) {
    pod["status"]["conditions"][0]["status"] = json!(if ready { "True" } else { "False" });
    pod["status"]["conditions"][0]["lastTransitionTime"] = json!(CHANGED);
}
