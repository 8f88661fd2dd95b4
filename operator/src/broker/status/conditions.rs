//! The conditions, each computed by one function, and the Events for their changes.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::ResourceExt;
use mqtt_admin_api::cluster::{Cluster, MemberState};
use mqtt_admin_api::settings::Report;

use super::{
    Outcome,
    diagnosis::{self, Diagnosis},
    faults, load_balancers, outage, placement, refusal, space, survival, volumes,
};
use crate::{
    backups::restore::{self, Stage},
    broker::{
        names::Names,
        observe::{Observed, is_ready},
        plan::{
            VOLUMES_LOST,
            gate::{ROLL_STOPPED, Service},
            places::has_volume,
            version::names_image,
        },
        pod_life::has_template,
        resize::{self, Resize},
        too_old::BROKERS_TOO_OLD,
        validate::is_paused,
    },
    broker_client::Node,
    kubernetes::{event::Event, verdict::Verdict},
    resources::{Listener, MqttBroker, MqttBrokerStatus, PAUSED_ANNOTATION, REPLICAS_MAX, ServiceType, condition},
};

/// The reason while brokers have not read their new configuration file yet, although no pod has to be replaced.
const RELOADING: &str = "Reloading";

/// The reason while the brokers keep their image, since the cluster version is too new for the one that the resource leads to.
const DOWNGRADE_REFUSED: &str = "DowngradeRefused";
/// The reason while the brokers have their previous template back, since pods have failed with that of the resource.
const ROLLED_BACK: &str = "RolledBack";
/// The reason while the brokers run what the resource says, but not where it says.
const NOT_SPREAD: &str = "NotSpread";

/// Why the resource is available.
const SERVED: &str = "BrokersReady";
/// Why it is ready for a failover.
const IN_SYNC: &str = "InSync";
/// Why it is not, although no replica is behind: brokers have yet to join or leave.
const SCALING: &str = "Scaling";
/// How long shards may be without a leader, or all brokers silent, before a condition turns: elections and a lost answer pass.
const PASSING: SignedDuration = SignedDuration::from_secs(5);

/// Computes all conditions.
pub(super) fn conditions(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    now: Timestamp,
) -> Vec<Condition> {
    let before = |type_: &str| broker.status.as_ref().and_then(|status| status.condition(type_));
    let degraded = degraded(broker, observed, outcome, now);
    let mut states = vec![
        (condition::AVAILABLE, available(broker, observed, before(condition::AVAILABLE), now)),
        (condition::PROGRESSING, progressing(broker, observed, outcome, &degraded)),
        (condition::DEGRADED, degraded),
        (condition::FAILOVER_READY, failover_ready(broker, observed, outcome, before(condition::FAILOVER_READY), now)),
        (condition::CONFIG_APPLIED, config_applied(broker, observed, outcome, before(condition::CONFIG_APPLIED), now)),
        (condition::PAUSED, paused(broker)),
    ];
    say_stopped(&mut states, broker, observed);
    states.insert(0, (condition::READY, ready(&states, faults::critical(observed, now), outcome)));
    states.extend(exposed(broker).map(|state| (condition::EXPOSED, state)));
    say_volumes_differ(&mut states, broker, observed);
    let majority = placement::majority(&broker.spec, observed).map(|words| Verdict::yes("SharedNode", words));
    states.extend(majority.map(|state| (condition::MAJORITY_ON_ONE_NODE, state)));
    let suspended = faults::suspensions(observed).map(|words| Verdict::yes("RightLost", words));
    states.extend(suspended.map(|state| (condition::SUBSCRIPTIONS_SUSPENDED, state)));
    let waiting = space::waiting(broker, observed).map(|found| Verdict::yes(found.reason, found.message));
    states.extend(waiting.map(|state| (condition::PUBLISHERS_WAITING, state)));
    states.extend(for_kstatus(&states));
    let (all_before, generation) =
        (broker.status.as_ref().map_or(&[][..], |status| &status.conditions), broker.metadata.generation);
    let conditions = states.iter().map(|(type_, state)| state.condition(type_, all_before, generation, now));
    conditions.chain(restored(broker, observed, outcome, now)).collect()
}

/// It stays as it was while the operator does not get as far as the restore.
fn restored(broker: &MqttBroker, observed: &Observed, outcome: &Outcome, now: Timestamp) -> Option<Condition> {
    let before = broker.status.as_ref();
    if !matches!(outcome, Outcome::Applied { .. }) {
        return before?.condition(condition::RESTORED).cloned();
    }
    let before = before.map_or(&[][..], |status| &status.conditions);
    Some(observed.restore.as_ref()?.condition(condition::RESTORED, before, broker.metadata.generation, now))
}

/// Tells a cluster that was stopped on purpose from one whose brokers have failed.
fn say_stopped(states: &mut [(&str, Verdict)], broker: &MqttBroker, observed: &Observed) {
    if broker.spec.replicas > 0 || observed.pods.iter().any(|(_, pod)| is_ready(pod)) {
        return;
    }
    for (type_, state) in states {
        if [condition::AVAILABLE, condition::FAILOVER_READY].contains(type_) || state.reason == "Settled" {
            let message = "replicas is 0: the brokers are stopped and their data is kept, raise replicas to resume";
            *state = Verdict::no("Stopped", message);
        }
    }
}

/// `Ready` stays true, so that no sync waits for a person, but does not call another class what was asked for.
fn say_volumes_differ(states: &mut Vec<(&str, Verdict)>, broker: &MqttBroker, observed: &Observed) {
    let state = |Diagnosis { reason, message }| Verdict::yes(reason, message);
    let ready = states.iter_mut().find(|(type_, state)| *type_ == condition::READY && state.holds == Some(true));
    if let Some(((_, ready), other)) = ready.zip(volumes::other_class(broker, observed)) {
        *ready = state(other);
    }
    states.extend(volumes::difference(broker, observed).map(|found| (condition::VOLUMES_DIFFER, state(found))));
}

/// What was true stays true while something lasts that usually passes within seconds, such as the election of a leader.
fn unless_it_passes(
    since: Option<Timestamp>,
    (before, reason): (Option<&Condition>, &'static str),
    now: Timestamp,
    state: Verdict,
) -> Verdict {
    let passes = since.is_some_and(|since| now.duration_since(since) < PASSING);
    match before {
        Some(before) if passes && before.status == "True" => Verdict::yes(reason, before.message.clone()),
        _ => state,
    }
}

/// For tools that know no other condition.
fn ready(states: &[(&str, Verdict)], fault: Option<Diagnosis>, outcome: &Outcome) -> Verdict {
    if let Some((_, failed)) = states.iter().find(|(_, state)| state.reason == restore::FAILED) {
        return Verdict::no(failed.reason, failed.message.clone());
    }
    let needed = [condition::AVAILABLE, condition::CONFIG_APPLIED];
    let needed = || states.iter().filter(|(type_, _)| needed.contains(type_)).map(|(_, state)| state);
    let with = |holds: Option<bool>| needed().find(|state| state.holds == holds);
    let fault = fault.map(|Diagnosis { reason, message }| Verdict::no(reason, message));
    let not_spread = || needed().find(|state| state.reason == NOT_SPREAD);
    match with(Some(false)).or(fault.as_ref()).or_else(|| with(None)).or_else(not_spread) {
        Some(state) => state.clone(),
        // It stays true, since a wait for it would never end where Kubernetes has no load balancers.
        None => match pending_load_balancers(outcome) {
            Some(message) => Verdict::yes("LoadBalancerPending", message),
            None => Verdict::yes("AsAskedFor", "clients are served, and every broker runs what the resource says"),
        },
    }
}

fn pending_load_balancers(outcome: &Outcome) -> Option<String> {
    let Outcome::Applied { resources, .. } = outcome else { return None };
    load_balancers::pending(&resources.client_services)
}

/// Helm and Flux wait while `Reconciling` is true, also where `Ready` stays true during a change, and give up at `Stalled`.
fn for_kstatus(states: &[(&str, Verdict)]) -> Option<(&'static str, Verdict)> {
    let if_true = |wanted: &str| {
        states
            .iter()
            .find(|(type_, state)| *type_ == wanted && state.holds == Some(true))
            .map(|(_, state)| state.clone())
    };
    let rolled_back = states.iter().find(|(_, state)| state.reason == ROLLED_BACK);
    let rolled_back = rolled_back.map(|(_, state)| Verdict::yes(ROLLED_BACK, state.message.clone()));
    match if_true(condition::DEGRADED)
        .filter(|state| ["Invalid", BROKERS_TOO_OLD, VOLUMES_LOST].contains(&state.reason))
        .or(rolled_back)
    {
        Some(state) => Some((condition::STALLED, state)),
        None => if_true(condition::PROGRESSING).map(|state| (condition::RECONCILING, state)),
    }
}

/// A broker is ready only with a majority behind it, so one ready broker serves its clients; those of a shard without a leader wait.
fn available(broker: &MqttBroker, observed: &Observed, before: Option<&Condition>, now: Timestamp) -> Verdict {
    if let Some(Diagnosis { reason, message }) = outage::of_blocked(broker, observed, outage::spare_copies(observed)) {
        return Verdict::no(reason, message);
    }
    if !observed.pods.iter().any(|(_, pod)| is_ready(pod)) {
        return Verdict::no("NoBrokerReady", with_words("no broker is ready", observed));
    }
    match observed.known_cluster() {
        Err(reason) => {
            let state = Verdict::unknown("BrokersSilent", format!("brokers are ready, but {reason}"));
            unless_it_passes(observed.since.silent, (before, SERVED), now, state)
        }
        Ok(cluster) if cluster.shards.without_leader > 0 => {
            let (missing, total) = (cluster.shards.without_leader, cluster.shards.total);
            let message = format!("{missing} of {total} shards have no leader: clients of these are not served");
            let state = Verdict::no("ShardsWithoutLeader", message);
            unless_it_passes(observed.since.leaderless, (before, SERVED), now, state)
        }
        Ok(_) => Verdict::yes(SERVED, "brokers are ready, and every shard has a leader"),
    }
}

/// A sentence with what the brokers that are not ready say of themselves, each thing once, or why they can't be asked.
fn with_words(sentence: &str, observed: &Observed) -> String {
    let unready = observed.pods.iter().filter(|(_, pod)| !is_ready(pod));
    let words = unready.filter_map(|(_, pod)| {
        let (cause, pod) = (diagnosis::why_down(pod), pod.name_any());
        let error = || observed.unanswered.get(&pod).map(|error| cause.unwrap_or_else(|| diagnosis::one_line(error)));
        let said = observed.nodes.get(&pod).and_then(diagnosis::why_not_ready).or_else(error)?;
        Some((pod, said))
    });
    let mut brokers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (pod, said) in words {
        brokers.entry(said).or_default().push(pod);
    }
    let words = brokers.iter().map(|(said, pods)| format!("; {}: {said}", pods.join(", ")));
    std::iter::once(sentence.to_owned()).chain(words).collect()
}

fn progressing(broker: &MqttBroker, observed: &Observed, outcome: &Outcome, degraded: &Verdict) -> Verdict {
    match outcome {
        Outcome::Invalid(_) => Verdict::no("Invalid", "the resource is wrong, nothing is being done"),
        Outcome::Paused => Verdict::no("Paused", "the resource is paused, nothing is being done"),
        Outcome::TooOld(_) => Verdict::no(BROKERS_TOO_OLD, "the cluster is too old, nothing is being done"),
        Outcome::Failed { reason, message } => Verdict::yes(reason, message.clone()),
        Outcome::Applied { step_failure: Some(failure), .. } => Verdict::yes("Retrying", failure.clone()),
        Outcome::Applied { plan, .. } => match (&observed.restore, &plan.waiting) {
            (Some(restore), _) if plan.record.restore == Some(Stage::Begun) && plan.replicas > 0 => {
                Verdict::yes(restore.reason, restore.message.clone())
            }
            (_, Some(waiting)) => Verdict::yes(waiting.reason, with_words(&waiting.message, observed)),
            (_, None) => settled_unless_resizing(broker, observed, outcome, degraded),
        },
    }
}

/// The operator has nothing left to do, but a storage driver may.
fn settled_unless_resizing(broker: &MqttBroker, observed: &Observed, outcome: &Outcome, degraded: &Verdict) -> Verdict {
    let mut unanswered = None;
    for resize in resize::all(observed, observed.at) {
        match resize {
            Resize::Running(message) | Resize::Failed(message) => return Verdict::yes("Growing", message),
            Resize::Unanswered(message) => unanswered = unanswered.or(Some(message)),
        }
    }
    // `kubectl get -o wide` shows this message.
    let fault = (degraded.holds == Some(true)).then(|| format!("nothing to change, but degraded: {}", degraded.reason));
    let difference = volumes::difference(broker, observed).map(|difference| difference.message);
    let lack = fault.or(difference).or(unanswered).or_else(|| pending_load_balancers(outcome));
    Verdict::no("Settled", lack.unwrap_or_else(|| "everything is as asked for".to_owned()))
}

fn degraded(broker: &MqttBroker, observed: &Observed, outcome: &Outcome, now: Timestamp) -> Verdict {
    match outcome {
        Outcome::Invalid(invalid) => {
            let earlier = earlier_edit(broker, observed, now).map(|words| format!("; of the last valid edit: {words}"));
            return Verdict::yes("Invalid", format!("{invalid}{}", earlier.unwrap_or_default()));
        }
        Outcome::TooOld(advice) => return Verdict::yes(BROKERS_TOO_OLD, advice),
        Outcome::Failed { reason, message } => return Verdict::yes(reason, message.clone()),
        Outcome::Applied { step_failure: Some(failure), .. } => {
            return Verdict::yes("StepFailed", failure.clone());
        }
        Outcome::Applied { plan, .. } => {
            if let Some(lost) = plan.waiting.as_ref().filter(|waiting| waiting.reason == VOLUMES_LOST) {
                return Verdict::yes(VOLUMES_LOST, lost.message.clone());
            }
        }
        Outcome::Paused => {}
    }
    if let Some(failed) = observed.restore.as_ref().filter(|verdict| verdict.reason == restore::FAILED) {
        return Verdict::yes(failed.reason, failed.message.clone());
    }
    if !observed.missing_secrets.is_empty() {
        return Verdict::yes("SecretMissing", observed.missing_secrets.join("; "));
    }
    let diagnoses = faults::with_unfit_member(observed, diagnoses(broker, observed, now));
    if let Some(first) = diagnoses.first() {
        let messages: Vec<&str> = diagnoses.iter().map(|diagnosis| diagnosis.message.as_str()).collect();
        return Verdict::yes(first.reason, messages.join("; "));
    }
    if let Some(Diagnosis { reason, message }) = faults::critical(observed, now) {
        return Verdict::yes(reason, message);
    }
    if let Some(Diagnosis { reason, message }) = failed_edit(outcome) {
        return Verdict::yes(reason, message);
    }
    if let Outcome::Applied { failures, .. } = outcome
        && let Some(first) = failures.first()
    {
        let messages: Vec<String> = failures.iter().map(ToString::to_string).collect();
        return Verdict::yes(first.reason(), messages.join("; "));
    }
    if let Some(words) = not_reloaded(observed) {
        return Verdict::yes("ReloadFailed", words);
    }
    let names = Names { broker: broker.name_any(), namespace: broker.namespace().unwrap_or_default() };
    let lasts = observed.since.unanswered.is_some_and(|since| now.duration_since(since) >= PASSING);
    let silent =
        faults::unknown(observed).filter(|_| lasts).map(|message| Diagnosis { reason: "BrokersSilent", message });
    let downgrade = match outcome {
        Outcome::Applied { plan, .. } => plan.refused_downgrade.clone(),
        _ => None,
    };
    let downgrade = downgrade.map(|message| Diagnosis { reason: DOWNGRADE_REFUSED, message });
    let fault =
        space::shortage(broker, observed, &names).or_else(|| faults::present(observed)).or(silent).or(downgrade);
    let otherwise = match (fault, faults::expiring(observed)) {
        (Some(Diagnosis { reason, message }), _) => Verdict::yes(reason, message),
        (None, Some(Diagnosis { reason, message })) => Verdict::no(reason, message),
        (None, None) => Verdict::no("AsExpected", space::unknown_size(broker, observed)),
    };
    match observed.known_cluster() {
        Err(reason) if observed.since.silent.is_some_and(|since| now.duration_since(since) >= PASSING) => {
            let reason =
                if observed.cluster.is_err() { diagnosis::with_access_remedy(reason) } else { reason.to_owned() };
            Verdict::yes("BrokersSilent", format!("brokers are ready, but {reason}"))
        }
        Err(_) => otherwise,
        Ok(cluster) => match unreachable(cluster, observed, now) {
            Some(message) => Verdict::yes("MembersUnreachable", message),
            None => otherwise,
        },
    }
}

/// Why the edit is rolled back, or why the gate has stopped its roll.
fn failed_edit(outcome: &Outcome) -> Option<Diagnosis> {
    let Outcome::Applied { plan, .. } = outcome else { return None };
    let stopped = plan.gate.stopped().map(diagnosis::one_line);
    match plan.rolled_back().and_then(|trial| trial.failure.clone()) {
        Some(failure) => {
            let rest = stopped.map(|why| format!("; some new pods stay: {why}")).unwrap_or_default();
            Some(Diagnosis { reason: ROLLED_BACK, message: failure + &rest })
        }
        None => stopped.map(|message| Diagnosis { reason: ROLL_STOPPED, message }),
    }
}

/// Why the edit that is on trial while the resource is invalid is rolled back, or what is wrong with its pods.
fn earlier_edit(broker: &MqttBroker, observed: &Observed, now: Timestamp) -> Option<String> {
    let trial = observed.record()?.trial?;
    let first = || diagnoses(broker, observed, now).into_iter().next();
    trial.failure.or_else(|| first().map(|Diagnosis { reason, message }| format!("{reason}: {message}")))
}

/// What is wrong with volumes and pods.
fn diagnoses(broker: &MqttBroker, observed: &Observed, now: Timestamp) -> Vec<Diagnosis> {
    let names = Names { broker: broker.name_any(), namespace: broker.namespace().unwrap_or_default() };
    let is_in_database = |node: &Node| diagnosis::is_in_database(broker, node);
    // Before a broker moves to a volume, its claim may wait for the pod that will have it.
    let waits_for_pod = |ordinal: i32| {
        let pod = observed.pods.iter().find(|(of, _)| *of == ordinal);
        let node = observed.nodes.get(&names.pod(ordinal));
        pod.is_some_and(|(_, pod)| !has_volume(pod)) && node.is_some_and(is_in_database)
    };
    let warning = |pod: &str| observed.warnings.get(pod).map(String::as_str);
    // Most classes bind a claim only when its pod has a node.
    let waits_for_node =
        |ordinal: i32| observed.pods.iter().any(|(of, pod)| *of == ordinal && diagnosis::fits_no_node(pod));
    let claims = observed.claims.iter().filter(|(ordinal, _)| !waits_for_pod(*ordinal) && !waits_for_node(*ordinal));
    let claims = claims.filter_map(|(_, claim)| diagnosis::of_claim(claim, now));
    let refused = observed.missing_pods().into_iter().filter_map(|ordinal| {
        let pod = names.pod(ordinal);
        warning(&pod).map(|said| refusal::of(&pod, said))
    });
    let pods = observed.pods.iter().filter_map(|(ordinal, pod)| {
        let name = pod.name_any();
        let node = observed.nodes.get(&name);
        let claim = names.claim(*ordinal);
        diagnosis::of(pod, &claim, warning(&name), now)
            .map(|found| placement::with_cause(&broker.spec, observed, found))
            .or_else(|| diagnosis::of_storage(&name, (!node.is_some_and(is_in_database)).then_some(&*claim), node?))
            .or_else(|| diagnosis::of_unready(pod, observed, now))
    });
    let lasts = observed.since.majority_lost.is_some_and(|since| now.duration_since(since) >= PASSING);
    let lost = outage::of_lost_majority(broker, observed).filter(|_| lasts);
    let resizes = resize::all(observed, now).filter_map(|resize| match resize {
        Resize::Failed(message) => {
            Some(Diagnosis { reason: "VolumeNotGrowing", message: diagnosis::one_line(&message) })
        }
        Resize::Running(_) | Resize::Unanswered(_) => None,
    });
    lost.into_iter()
        .chain(refused)
        .chain(claims)
        .chain(pods)
        .chain(resizes)
        .chain(volumes::full_at_max(broker, observed))
        .collect()
}

/// The members that the others do not hear from, although their pods have had the time to start.
fn unreachable(cluster: &Cluster, observed: &Observed, now: Timestamp) -> Option<String> {
    let lost = cluster.members.iter().filter(|member| member.state == MemberState::Unreachable).filter_map(|member| {
        let pod = observed.pods.iter().map(|(_, pod)| pod).find(|pod| pod.name_any() == member.name);
        match pod {
            Some(pod) if diagnosis::is_on_its_way(pod, now) => None,
            Some(pod) => {
                let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or("no node");
                Some(format!("{} on {node}", member.name))
            }
            // It is being made, or what hinders that is told.
            None if !observed.missing_pods().is_empty() => None,
            None => Some(member.name.clone()),
        }
    });
    let lost: Vec<String> = lost.collect();
    (!lost.is_empty()).then(|| {
        format!("the cluster does not hear from {}: see whether the node runs and its network works", lost.join(", "))
    })
}

/// Errors of the brokers' last reload, each once, with the brokers that report it.
fn not_reloaded(observed: &Observed) -> Option<String> {
    let mut brokers: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (pod, reload) in &observed.reloads {
        for what in &reload.failed {
            brokers.entry(what).or_default().push(pod);
        }
    }
    let words: Vec<String> = brokers
        .iter()
        .map(|(what, pods)| format!("what was before stays in force on {}: {what}", pods.join(", ")))
        .collect();
    (!words.is_empty()).then(|| words.join("; "))
}

/// True only if brokers that are ready say so, the pod of every member is ready, and no member is to join or leave.
fn failover_ready(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    before: Option<&Condition>,
    now: Timestamp,
) -> Verdict {
    if let Some(Diagnosis { reason, message }) = outage::of_blocked(broker, observed, 0) {
        return Verdict::no(reason, message);
    }
    if !observed.pods.iter().any(|(_, pod)| is_ready(pod)) {
        return Verdict::unknown("NoBrokerReady", with_words("no broker is ready to tell", observed));
    }
    let cluster = match observed.known_cluster() {
        Ok(cluster) => cluster,
        Err(reason) => {
            let state = Verdict::unknown("BrokersSilent", reason);
            return unless_it_passes(observed.since.silent, (before, IN_SYNC), now, state);
        }
    };
    if !cluster.failover_ready && broker.spec.replication.factor == Some(1) {
        let message = "replication.factor is 1, so each shard has a single replica: remove it or set it to 3, with three or more replicas";
        return Verdict::no("NotInSync", message);
    }
    if !cluster.failover_ready {
        let reason = Some(cluster.failover_reason.as_str()).filter(|reason| !reason.is_empty());
        return Verdict::no("NotInSync", reason.unwrap_or("the brokers give no reason"));
    }
    let is_ready = |name: &str| observed.pods.iter().any(|(_, pod)| pod.name_any() == name && is_ready(pod));
    let unready: Vec<&str> =
        cluster.members.iter().map(|member| member.name.as_str()).filter(|name| !is_ready(name)).collect();
    if cluster.shards.total == 0 || cluster.members.is_empty() {
        return Verdict::unknown("BrokersSilent", "the brokers name no shards or no members");
    }
    if !unready.is_empty() {
        return Verdict::no("NotInSync", format!("not ready: {}", unready.join(", ")));
    }
    let (members, wanted) = (cluster.members.len(), wanted_brokers(broker));
    if members != wanted && matches!(outcome, Outcome::Applied { .. }) {
        return Verdict::no(SCALING, format!("the cluster has {members} members and is to have {wanted}"));
    }
    let survives = survival::describe(observed).map(|words| format!("; what may fail at once: {words}"));
    let survives = survives.unwrap_or_default();
    let total = cluster.shards.total;
    Verdict::yes(IN_SYNC, format!("all {total} shards have their full set of in-sync replicas{survives}"))
}

fn wanted_brokers(broker: &MqttBroker) -> usize {
    usize::try_from(broker.spec.replicas.min(REPLICAS_MAX)).unwrap_or(0)
}

fn config_applied(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    before: Option<&Condition>,
    now: Timestamp,
) -> Verdict {
    let (plan, config_sha256, failures) = match outcome {
        Outcome::Applied { plan, config_sha256, failures, .. } => (plan, config_sha256, failures),
        Outcome::Paused => return Verdict::unknown("Paused", "not looked at while paused"),
        Outcome::Invalid(_) => {
            return Verdict::no("Invalid", "the resource is wrong and was not applied");
        }
        Outcome::TooOld(advice) => return Verdict::no(BROKERS_TOO_OLD, advice),
        Outcome::Failed { reason, message } => return Verdict::no(reason, message.clone()),
    };
    let current = observed
        .pods
        .iter()
        .filter(|(_, pod)| has_template(pod, &plan.restart_hash))
        .filter(|(_, pod)| is_ready(pod))
        .count();
    let wanted = wanted_brokers(broker);
    // Brokers that cannot report their configuration are not waited for.
    let behind = |reload: &&Report| reload.config_sha256.as_ref().is_some_and(|read| read != config_sha256);
    let behind = observed.reloads.values().filter(behind).count();
    if let Some(why) = plan.refused_downgrade.as_ref().filter(|_| names_image(&broker.spec)) {
        return Verdict::no(DOWNGRADE_REFUSED, why);
    }
    if let Some(Diagnosis { reason, message }) = failed_edit(outcome) {
        return Verdict::no(reason, message);
    }
    if let Some(failure) = failures.iter().find(|failure| failure.is_about_service_of(&plan.record.listeners)) {
        return Verdict::no(failure.reason(), failure.to_string());
    }
    if plan.moving {
        return Verdict::no("Outstanding", "not all brokers have their state where the resource says");
    }
    if observed.pods.len() > wanted {
        let message = format!("there are {} pods, and the resource asks for {wanted}", observed.pods.len());
        return Verdict::no("Outstanding", message);
    }
    if current >= wanted && behind > 0 {
        let message = format!(
            "{behind} of {wanted} brokers have not read their new settings yet, nodes bring them within minutes"
        );
        return Verdict::no(RELOADING, message);
    }
    if current < wanted {
        return Verdict::no("Outstanding", format!("{current} of {wanted} brokers run what the resource says"));
    }
    if let Some(words) = not_reloaded(observed) {
        return Verdict::no("ReloadFailed", words);
    }
    if let Service::Unknown(why) = &plan.gate.service {
        return Verdict::no("Outstanding", why);
    }
    if observed.since.reloaded.is_some() && broker.spec.auth.asks_servers() {
        return Verdict::no(RELOADING, "the brokers have read their new settings, and try their sources of logins");
    }
    match faults::unknown(observed) {
        Some(words) => {
            let state = Verdict::unknown("BrokersSilent", words);
            unless_it_passes(observed.since.unanswered, (before, "AllCurrent"), now, state)
        }
        None => match placement::not_followed(&broker.spec, observed) {
            // Nothing is outstanding, so whoever waits for the resource must not wait for this.
            Some(words) => Verdict::yes(NOT_SPREAD, words),
            None => Verdict::yes("AllCurrent", "all brokers run what the resource says"),
        },
    }
}

fn paused(broker: &MqttBroker) -> Verdict {
    if is_paused(broker) {
        return Verdict::yes("Annotated", format!("remove the annotation {PAUSED_ANNOTATION} to go on"));
    }
    Verdict::no("NotAnnotated", "")
}

/// Whether everybody who reaches a load balancer may connect.
fn exposed(broker: &MqttBroker) -> Option<Verdict> {
    let spec = &broker.spec;
    let is_open = |listener: &&Listener| {
        let service = listener.service.as_ref().unwrap_or(&spec.service);
        spec.is_anonymous(listener) && service.type_ == ServiceType::LoadBalancer
    };
    let open: Vec<&str> = spec.listeners.iter().filter(is_open).map(|listener| listener.name.as_str()).collect();
    (!open.is_empty()).then(|| {
        let message = format!(
            "everybody who reaches the load balancer may connect without a password (listeners {}): remove allowAnonymous",
            open.join(", ")
        );
        Verdict::yes("AnonymousLoadBalancer", message)
    })
}

/// What to tell of a changed status. What a planned end or start of a pod brings with it calls for nobody's attention.
pub(crate) fn news(before: Option<&MqttBrokerStatus>, after: &MqttBrokerStatus, course: Course) -> Vec<Event> {
    let mut events = Vec::new();
    if after.initialised && !before.is_some_and(|status| status.initialised) {
        events.push(match course.resumed {
            true => Event::normal("Resumed", "the cluster goes on with the volumes that were there"),
            false => Event::normal("Founded", "the cluster is founded"),
        });
    }
    let setback = |reason, message: &str, is_expected| match is_expected {
        true => Event::normal(reason, message),
        false => Event::warning(reason, message),
    };
    for type_ in [condition::AVAILABLE, condition::DEGRADED, condition::FAILOVER_READY, condition::EXPOSED] {
        let was = before.and_then(|status| status.condition(type_));
        let Some(is) = after.condition(type_) else {
            continue;
        };
        // A different diagnosis is worth an Event too.
        let same_diagnosis = type_ != condition::DEGRADED || was.map(|was| &was.reason) == Some(&is.reason);
        if was.map(|was| was.status.as_str()) == Some(is.status.as_str()) && same_diagnosis {
            continue;
        }
        let was_true = was.is_some_and(|was| was.status == "True");
        let event = match (type_, is.status.as_str()) {
            (condition::AVAILABLE, "True") => Event::normal("Available", is.message.clone()),
            (condition::AVAILABLE, "False") if was_true => {
                setback("Unavailable", &is.message, course.planned && !course.redundant)
            }
            (condition::DEGRADED, "True") => Event::warning("Degraded", is.message.clone()),
            (condition::DEGRADED, "False") if was_true => Event::normal("Recovered", "nothing is wrong any more"),
            (condition::EXPOSED, _) => Event::warning("Exposed", is.message.clone()),
            (condition::FAILOVER_READY, "True") => Event::normal("FailoverReady", is.message.clone()),
            (condition::FAILOVER_READY, "False") if was_true => {
                setback("FailoverNotReady", &is.message, course.planned || is.reason == SCALING)
            }
            _ => continue,
        };
        events.push(event);
    }
    events
}

/// What a change of the status is part of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Course {
    /// The cluster was there before the resource.
    pub resumed: bool,
    /// A pod ends or starts, and nothing is wrong with it.
    pub planned: bool,
    /// The cluster is to serve its clients even then.
    pub redundant: bool,
}

/// What is going on with a resource.
pub(crate) fn course(broker: &MqttBroker, observed: &Observed, now: Timestamp) -> Course {
    let made = broker.metadata.creation_timestamp.as_ref().map(|time| time.0);
    let is_older = |metadata: &ObjectMeta| {
        metadata.creation_timestamp.as_ref().zip(made).is_some_and(|(object, broker)| object.0 < broker)
    };
    // Of what is in a database only the record tells.
    let record = observed.cluster_record.as_ref().filter(|_| broker.spec.database().is_some());
    let changes = broker.spec.replicas == 0 || observed.pods.iter().any(|(_, pod)| diagnosis::is_on_its_way(pod, now));
    Course {
        resumed: observed.claims.iter().any(|(_, claim)| is_older(&claim.metadata))
            || record.is_some_and(|record| is_older(&record.metadata)),
        planned: (changes || !observed.missing_pods().is_empty()) && diagnoses(broker, observed, now).is_empty(),
        redundant: broker.spec.replicas >= 3 && broker.spec.replication.factor != Some(1),
    }
}

/// The time as the API server stores it.
pub(crate) fn whole_seconds(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}
