//! A pod with its kubelet: what becomes of its broker follows from its template and its configuration file.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Container, Pod, PodTemplateSpec};
use mqtt_admin_api::node::Fault;
use serde_json::json;

use super::{
    fields::Effect,
    fleet::Clients,
    spec::{CRASHES, CRASHES_LATER, HANGS, HANGS_LATER, MISSING, NEXT},
};
use crate::{
    broker::names::RESTART_HASH_ANNOTATION, broker_client::Node, fixtures::healthy_node, kubernetes::content_hash,
    references,
};

/// The cluster version that every image supports. That of [`NEXT`] also supports the one after it.
pub(super) const CLUSTER_VERSION: u32 = 9;
/// A repository that no node can reach.
pub(super) const UNREACHABLE: &str = "unreachable/broker";
/// For so long after its pod was made, a version that fails later works.
const GOOD_TIME: SignedDuration = SignedDuration::from_secs(60);
/// How long a broker that keeps crashing waits for its next start.
const BACK_OFF: SignedDuration = SignedDuration::from_secs(15);

/// What a broker must have or support to stay up.
#[derive(Clone, Copy, Debug)]
pub(super) struct Needs {
    pub(super) memory_gib: u32,
    pub(super) cluster_version: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Process {
    NeverStarted,
    RunsSince(Timestamp),
    BacksOffSince(Timestamp),
}

#[derive(Clone, Debug)]
pub(super) struct ModelPod {
    pub(super) name: String,
    pub(super) template: Arc<Template>,
    /// What the mistaken values in its settings do.
    pub(super) effects: Vec<Effect>,
    pub(super) clients: Clients,
    /// The source refuses its key, which it can tell only by a login that was accepted before.
    pub(super) has_wrong_key: bool,
    /// It has had a reason to repeat that login.
    pub(super) doubts_key: bool,
    pub(super) made: Timestamp,
    pub(super) process: Process,
    restarts: i32,
    pub(super) is_ready: bool,
    /// When it last became ready or ceased to be; none if it never was.
    pub(super) readiness_changed: Option<Timestamp>,
    pub(super) is_terminating: bool,
}

/// A pod template with the StatefulSet's name for it.
#[derive(Debug)]
pub(super) struct Template {
    pub(super) content: PodTemplateSpec,
    pub(super) revision: String,
}

impl Template {
    pub(super) fn new(content: PodTemplateSpec) -> Self {
        Self { revision: content_hash::of(&json!(content)), content }
    }

    pub(super) fn restart_hash(&self) -> &String {
        &self.content.metadata.as_ref().unwrap().annotations.as_ref().unwrap()[RESTART_HASH_ANNOTATION]
    }

    pub(super) fn version(&self) -> &str {
        self.container().image.as_ref().unwrap().rsplit_once(':').unwrap().1
    }

    pub(super) fn cluster_version_max(&self) -> u32 {
        CLUSTER_VERSION + u32::from(self.version() == NEXT)
    }

    pub(super) fn container(&self) -> &Container {
        &self.content.spec.as_ref().unwrap().containers[0]
    }

    pub(super) fn names_secret(&self, name: &str) -> bool {
        references::of_pod(&self.content).contains(&references::secret(name))
    }

    pub(super) fn memory_gib(&self) -> u32 {
        let limits = self.container().resources.as_ref().unwrap().limits.as_ref().unwrap();
        limits["memory"].0.trim_end_matches("Gi").parse().unwrap()
    }

    fn can_start(&self) -> bool {
        let mut constraints = self.content.spec.as_ref().unwrap().topology_spread_constraints.iter().flatten();
        constraints.all(|constraint| constraint.min_domains.is_none())
            && self.container().image_pull_policy.as_deref() != Some("Always")
            && self.version() != MISSING
            && !self.container().image.as_ref().unwrap().starts_with(UNREACHABLE)
    }
}

impl ModelPod {
    pub(super) fn new(name: String, template: Arc<Template>, made: Timestamp) -> Self {
        let process = Process::NeverStarted;
        Self {
            name,
            template,
            effects: Vec::new(),
            clients: Clients::default(),
            has_wrong_key: false,
            doubts_key: false,
            made,
            process,
            restarts: 0,
            is_ready: false,
            readiness_changed: None,
            is_terminating: false,
        }
    }

    /// The kubelet's turn, for a pod that has a node.
    pub(super) fn run(&mut self, needs: Needs, now: Timestamp) {
        match self.process {
            Process::NeverStarted if self.template.can_start() && !self.effects.contains(&Effect::NeverStarts) => {
                self.process = Process::RunsSince(now)
            }
            Process::RunsSince(_) if self.crashes(needs, now) => self.process = Process::BacksOffSince(now),
            Process::BacksOffSince(since) if now.duration_since(since) >= BACK_OFF => self.restart(now),
            _ => {}
        }
    }

    pub(super) fn restart(&mut self, now: Timestamp) {
        (self.process, self.restarts) = (Process::RunsSince(now), self.restarts + 1);
        self.clients = Clients::default();
    }

    pub(super) fn runs(&self) -> bool {
        matches!(self.process, Process::RunsSince(_)) && !self.is_terminating
    }

    /// Whether its broker takes part in the cluster if it reaches the others.
    pub(super) fn works(&self, now: Timestamp) -> bool {
        let hangs = self.template.version() == HANGS || self.has_given_up(now);
        self.runs() && self.process != Process::RunsSince(now) && !hangs
    }

    /// Why it serves no device that comes now, ready or not.
    pub(super) fn lockout(&self) -> Option<Effect> {
        use Effect::*;
        let has = |effect: &Effect| self.effects.contains(effect) || *effect == RefusesLogins && self.has_wrong_key;
        [FailsHandshakes, SourceFails, RefusesLogins, TopicChecksFail, DeniesPublishes].into_iter().find(has)
    }

    pub(super) fn locks_out(&self) -> bool {
        self.lockout().is_some()
    }

    /// Whether that has shown. A probe or the clients that come and go reveal some causes, and only a device the others.
    pub(super) fn is_known_to_lock_out(&self) -> bool {
        let is_evident =
            self.effects.iter().any(|effect| [Effect::RefusesLogins, Effect::SourceFails].contains(effect));
        is_evident || self.locks_out() && !self.clients.refused.is_empty()
    }

    /// What its broker says of itself.
    pub(super) fn node(&self, now: Timestamp) -> Node {
        let has_probed = self.readiness_changed.is_some_and(|since| since < now);
        let kinds = self.effects.iter().filter(|_| self.is_ready).filter_map(|effect| match effect {
            Effect::RefusesLogins => Some("connections_refused"),
            Effect::SourceFails if has_probed => Some("auth_source_unavailable"),
            Effect::TopicChecksFail if self.clients.has_lately_refused(*effect, now) => Some("auth_source_unavailable"),
            _ => None,
        });
        let has_witness = self.has_wrong_key && self.doubts_key && !self.clients.connected.is_empty();
        let kinds = kinds.chain(has_witness.then_some("auth_source_unavailable"));
        let faults = kinds.map(|kind| Fault { kind: kind.to_owned(), ..Fault::default() }).collect();
        let engine = if self.effects.contains(&Effect::DatabaseFails) { "postgres" } else { "files" };
        let not_ready = if self.is_ready { "" } else { "starts" }.to_owned();
        Node { faults, engine: engine.to_owned(), not_ready, ..healthy_node() }
    }

    pub(super) fn has_given_up(&self, now: Timestamp) -> bool {
        self.template.version() == HANGS_LATER && now.duration_since(self.made) > GOOD_TIME
    }

    pub(super) fn set_ready(&mut self, is_ready: bool, now: Timestamp) {
        if is_ready != self.is_ready {
            (self.is_ready, self.readiness_changed) = (is_ready, Some(now));
        }
    }

    fn crashes(&self, needs: Needs, now: Timestamp) -> bool {
        let template = &self.template;
        template.version() == CRASHES
            || self.effects.iter().any(|effect| [Effect::Crashes, Effect::DatabaseFails].contains(effect))
            || template.version() == CRASHES_LATER && now.duration_since(self.made) > GOOD_TIME
            || template.memory_gib() < needs.memory_gib
            || template.cluster_version_max() < needs.cluster_version
    }

    /// The pod as the API server has it.
    pub(super) fn object(&self) -> Pod {
        let (phase, state) = match self.process {
            Process::NeverStarted => ("Pending", json!({"waiting": {"reason": "ContainerCreating"}})),
            Process::RunsSince(since) => ("Running", json!({"running": {"startedAt": since}})),
            Process::BacksOffSince(_) => ("Running", json!({"waiting": {"reason": "CrashLoopBackOff"}})),
        };
        let (ready, changed) =
            (if self.is_ready { "True" } else { "False" }, self.readiness_changed.unwrap_or(self.made));
        let pod = json!({
            "metadata": {
                "name": self.name, "resourceVersion": "1", "labels": {"controller-revision-hash": self.template.revision},
                "creationTimestamp": self.made, "deletionTimestamp": self.is_terminating.then_some(self.made),
            },
            "status": {
                "phase": phase, "podIP": "127.0.0.1", "startTime": self.made,
                "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": changed}],
                "containerStatuses": [{"name": "mqtt-broker", "restartCount": self.restarts, "state": state}],
            },
        });
        let mut pod: Pod = serde_json::from_value(pod).unwrap();
        let PodTemplateSpec { metadata, spec } = self.template.content.clone();
        (pod.metadata.annotations, pod.spec) = (metadata.unwrap().annotations, spec);
        let data = json!({"name": "data", "persistentVolumeClaim": {"claimName": format!("data-{}", self.name)}});
        pod.spec.as_mut().unwrap().volumes.get_or_insert_default().push(serde_json::from_value(data).unwrap());
        pod
    }
}
