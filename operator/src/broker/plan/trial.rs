//! An edit that replaces pods is on trial until they have all served for a while. If none of them does, the StatefulSet gets the last
//! pod template back that has worked, and the roll runs in reverse.
//!
//! Only the template goes back. Everything else follows the resource as in any stopped roll, so what the edit has closed stays closed.
//! The trial is a part of the cluster's record. Deliberately absent: how pods are compared (`serving`).

use jiff::SignedDuration;
use k8s_openapi::{
    api::core::v1::{Pod, PodTemplateSpec},
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    RESTARTED_AT_ANNOTATION,
    serving::{self, Faults, Service},
};
use crate::{
    broker::{
        cluster_record::ClusterRecord,
        image,
        names::{DATA_VOLUME, RESTART_HASH_ANNOTATION, STORAGE_NODES_VARIABLE},
        observe::{Observed, is_ready},
        pod_life::{has_been_ready, has_restarted, has_template, is_ready_for, ready_since},
        status::whole_seconds,
        validate::ValidBroker,
    },
    kubernetes::content_hash,
    resources::{MqttBrokerSpec, MqttBrokerStatus, condition},
};

/// The default of `upgrade.rollbackSeconds`.
const ROLLBACK_SECONDS_DEFAULT: i64 = 600;
/// A trial ends when all pods have served for so long. Some clients meet a new pod only after the last old one has gone.
const PROBATION: SignedDuration = SignedDuration::from_secs(60);
/// A pod that is not ready for so long blocks the roll. Unless the template may be the cause, a scale-in is allowed as the remedy.
const POD_LOST: SignedDuration = SignedDuration::from_mins(5);

/// The trial of an edit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Trial {
    /// The last template that all brokers have served with.
    pub fallback: PodTemplateSpec,
    /// The faults that its pods had when they were last seen ready.
    known_faults: Option<Faults>,
    /// A hash of the edit.
    edit: String,
    /// Since when no new pod serves or reports progress.
    failing_since: Option<Time>,
    /// Why the edit has failed, once it is rolled back.
    pub failure: Option<String>,
    /// The spec that was last applied, with which the trial goes on while the resource is invalid.
    pub spec: Option<Value>,
}

/// The input for the decisions.
pub(super) struct TrialView<'a> {
    pub broker: &'a ValidBroker,
    pub observed: &'a Observed,
    pub status: Option<&'a MqttBrokerStatus>,
    pub record: &'a ClusterRecord,
    /// The restart hash that the resource leads to.
    pub restart_hash: &'a str,
    /// The StatefulSet is to give its pods volumes.
    pub volumes: bool,
    /// A broker has its state at another place than before the edit, or is to leave a database.
    pub has_moved: bool,
}

/// The trial as it is to be stored, and how the new pods serve.
pub(super) fn decide(view: &TrialView<'_>) -> (Option<Trial>, Service) {
    let TrialView { broker, observed, restart_hash, .. } = *view;
    let mut trial = begin_or_continue(view).filter(|trial| trial.can_go_back(view));
    let is_old = |pod: &&Pod| match &trial {
        Some(trial) => has_template(pod, trial.restart_hash()),
        None => {
            let hash = pod.annotations().get(RESTART_HASH_ANNOTATION);
            hash.is_some_and(|hash| hash != restart_hash && view.record.history.has_worked(hash))
        }
    };
    let mut known = serving::faults_of(pods(observed).filter(is_old), observed);
    let timeout = SignedDuration::from_secs(broker.spec.upgrade.rollback_seconds.unwrap_or(ROLLBACK_SECONDS_DEFAULT));
    if let Some(trial) = trial.as_mut().filter(|_| !timeout.is_zero()) {
        known = known.or(trial.known_faults.take());
        trial.known_faults.clone_from(&known);
    }
    let service =
        known.map_or(Service::Good, |known| serving::judge(&broker.spec.auth, observed, restart_hash, &known));

    let has_served = |pod: &Pod| has_template(pod, restart_hash) && is_ready_for(pod, PROBATION, observed.at);
    let are_all_there = !observed.pods.is_empty() && observed.missing_pods().is_empty();
    trial.take_if(|trial| {
        trial.failure.is_none() && service == Service::Good && are_all_there && pods(observed).all(has_served)
    });
    if let Some(trial) = trial.as_mut().filter(|trial| trial.failure.is_none() && !timeout.is_zero()) {
        trial.watch_the_time(view, &service, timeout);
    }
    (trial, service)
}

/// Whether members and Services that the edit removes have to stay, because the new template has yet to work on all pods.
pub(super) fn holds_removals(trial: &Trial, service: &Service, restart_hash: &str, observed: &Observed) -> bool {
    let (new, old): (Vec<&Pod>, Vec<&Pod>) = pods(observed).partition(|pod| has_template(pod, restart_hash));
    let is_lost = |pod: &&Pod| {
        let since = ready_since(pod).or_else(|| Some(pod.creation_timestamp()?.0));
        !is_ready(pod)
            && pod.metadata.deletion_timestamp.as_ref().is_none_or(|deadline| deadline.0 < observed.at)
            && since.is_some_and(|since| observed.at.duration_since(since) >= POD_LOST)
    };
    let works = trial.failure.is_none() && *service == Service::Good && new.iter().any(|pod| is_ready(pod));
    let is_over = old.is_empty() && observed.missing_pods().is_empty() && new.iter().all(|pod| is_ready(pod));
    !(old.iter().any(is_lost) || works && (is_over || new.iter().any(is_lost)))
}

impl Trial {
    /// The restart hash of the fallback.
    pub(crate) fn restart_hash(&self) -> &str {
        restart_hash_of(&self.fallback)
    }

    /// Whether the brokers could run the fallback with the data that they have now. A revert ends the trial too.
    fn can_go_back(&self, view: &TrialView<'_>) -> bool {
        let Some(pod) = &self.fallback.spec else { return false };
        let history = &view.record.history;
        let supported = image::of_spec(pod).and_then(|image| history.cluster_version_max(image));
        let mut mounts = pod.containers.iter().flat_map(|container| container.volume_mounts.iter().flatten());
        let mut variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
        self.restart_hash() != view.restart_hash
            && history.has_worked(self.restart_hash())
            && supported.is_none_or(|supported| supported >= history.cluster_version)
            && !view.has_moved
            && mounts.any(|mount| mount.name == DATA_VOLUME) == view.volumes
            && variables.all(|variable| variable.name != STORAGE_NODES_VARIABLE)
    }

    fn watch_the_time(&mut self, view: &TrialView<'_>, service: &Service, timeout: SignedDuration) {
        let (observed, now) = (view.observed, view.observed.at);
        let new: Vec<&Pod> = pods(observed).filter(|pod| has_template(pod, view.restart_hash)).collect();
        let is_failing = match service {
            Service::Worse(_) => true,
            Service::Unknown(_) => return,
            Service::Good if new.is_empty() => !observed.missing_pods().is_empty(),
            Service::Good => !new.iter().any(|pod| is_ready(pod)),
        };
        let Some(Time(since)) = self.failing_since.take().filter(|_| is_failing) else {
            self.failing_since = is_failing.then(|| Time(whole_seconds(now)));
            return;
        };
        let lasts = now.duration_since(since);
        // The time is renewed only now and then, since each renewal is a write.
        let is_renewed = lasts >= timeout / 4 && new.iter().any(|pod| reports_progress(pod, observed));
        self.failing_since = Some(Time(if is_renewed { whole_seconds(now) } else { since }));
        if lasts >= timeout && !is_renewed {
            self.failure = Some(format!(
                "the edit is rolled back, since no new pod has worked for {} seconds ({}); correct the resource, or try again with \
                 `kubectl rollout restart statefulset/{} -n {}`",
                timeout.as_secs(),
                cause(service, view.status),
                view.broker.names.stateful_set(),
                view.broker.names.namespace
            ));
        }
    }
}

/// A trial begins when the resource leads away from a template that all pods have, or that a stopped cluster would resume with. A further
/// edit keeps the fallback, and gets a new try.
fn begin_or_continue(view: &TrialView<'_>) -> Option<Trial> {
    let (observed, stored) = (view.observed, view.record.trial.clone());
    // An autoscaler changes the number of replicas, and means no new try by that.
    let spec = MqttBrokerSpec { replicas: 0, ..view.broker.spec.clone() };
    let edit = content_hash::of(&json!([view.restart_hash, spec]));
    let present = observed.stateful_set.as_ref().and_then(|set| Some(&set.spec.as_ref()?.template));
    let proven = present.filter(|template| {
        let hash = restart_hash_of(template);
        hash != view.restart_hash
            && view.record.history.has_worked(hash)
            && stored.as_ref().is_none_or(|trial| trial.failing_since.is_none() && trial.restart_hash() != hash)
            && pods(observed).all(|pod| has_template(pod, hash))
            && (observed.pods.is_empty() || pods(observed).any(|pod| has_been_ready(pod, observed.at)))
    });
    let Some(mut fallback) = proven.cloned() else {
        let trial = stored?;
        return Some(if trial.edit == edit {
            trial
        } else {
            Trial { edit, failing_since: None, failure: None, ..trial }
        });
    };
    // It is a part of the restart hash, so writing an earlier value back would count as a new edit.
    fallback.metadata.as_mut()?.annotations.as_mut()?.remove(RESTARTED_AT_ANNOTATION);
    Some(Trial { fallback, known_faults: None, edit, failing_since: None, failure: None, spec: None })
}

/// Whether a broker says that it reads its log, replays its shards or receives them. After a crash it would say so for ever.
fn reports_progress(pod: &Pod, observed: &Observed) -> bool {
    let name = pod.name_any();
    let node = observed.nodes.get(&name);
    let is_loading = node.is_some_and(|node| node.restoring || node.not_ready.starts_with("starts, and "));
    let members = observed.cluster.iter().flat_map(|cluster| &cluster.members);
    let mut lacks = members.filter(|member| member.name == name).map(|member| member.catching_up.as_str());
    let catches_up =
        lacks.any(|lack| lack.contains(|letter: char| letter.is_ascii_digit()) && !lack.starts_with("cannot"));
    !is_ready(pod) && !has_restarted(pod) && (is_loading || catches_up)
}

/// Why the new pods do not work. The pods that show it are about to be deleted, so it is kept in the record.
fn cause(service: &Service, status: Option<&MqttBrokerStatus>) -> String {
    if let Service::Worse(why) = service {
        return why.clone();
    }
    let conditions =
        [condition::DEGRADED, condition::PROGRESSING].into_iter().filter_map(|type_| status?.condition(type_));
    let said = conditions.into_iter().find(|condition| condition.status == "True");
    said.map_or_else(|| "none is ready".to_owned(), |said| format!("{}: {}", said.reason, said.message))
}

fn restart_hash_of(template: &PodTemplateSpec) -> &str {
    let annotations = template.metadata.as_ref().and_then(|metadata| metadata.annotations.as_ref());
    annotations.and_then(|annotations| annotations.get(RESTART_HASH_ANNOTATION)).map_or("", String::as_str)
}

fn pods(observed: &Observed) -> impl Iterator<Item = &Pod> {
    observed.pods.iter().map(|(_, pod)| &**pod)
}
