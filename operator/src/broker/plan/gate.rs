//! The three rules that keep an edit, and its rollback, from costing clients their service. Readiness does not tell, because a broker that
//! lets nobody in is ready.
//!
//! 1. A pod that serves is replaced only if its successor can start, and the successors so far serve as well. While clients could not
//!    get in again, no pod that has any is replaced. This holds in both directions ([`Gate`]).
//! 2. The last good template is kept until every pod has a good one. If new pods keep failing and going back would help, the StatefulSet
//!    gets it back ([`run_clock`]).
//! 3. The resource is not `Ready` while a client with the right credentials cannot connect and publish ([`keeps_clients_out`]).
//!
//! The modules below collect the facts. Deliberately absent: the order of pods (`rollout`), and pods that are not ready (`unready`).

mod reach;
mod refusals;
pub(crate) mod secrets;
pub(crate) mod trial;

use std::collections::BTreeSet;

use jiff::SignedDuration;
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::Time};
use kube::ResourceExt;
use mqtt_admin_api::node::Fault;

use self::{
    reach::Reach,
    refusals::{Baseline, Comparison, Counted},
    trial::{Trial, restart_hash_of},
};
use super::surplus;
use crate::{
    broker::{
        cluster_record::ClusterRecord,
        names::RESTART_HASH_ANNOTATION,
        observe::{Observed, is_ready},
        pod_life::{Life, cannot_start, has_been_ready, has_restarted, has_template, is_ready_for, ready_since},
        status::whole_seconds,
        validate::ValidBroker,
    },
    resources::{MqttBrokerStatus, condition},
};

/// The reason of conditions while [`Gate::stopped`] says why.
pub(crate) const ROLL_STOPPED: &str = "RollStopped";
/// How long a broker may need to find out that a source of logins does not answer, and clients to come back to it.
pub(crate) const SETTLING_TIME: SignedDuration = SignedDuration::from_secs(15);
/// The default of `upgrade.rollbackSeconds`.
const ROLLBACK_SECONDS_DEFAULT: i64 = 600;
/// It takes the place of that time while nobody is served, so that a single failed attempt decides nothing.
const OUTAGE_PATIENCE: SignedDuration = SignedDuration::from_secs(10);
/// A trial ends when all pods have served for so long. Some clients meet a new pod only after the last old one has gone.
const PROBATION: SignedDuration = SignedDuration::from_secs(60);
/// A pod that is not ready for so long blocks the roll. Unless the template may be the cause, a scale-in is allowed as the remedy.
const POD_LOST: SignedDuration = SignedDuration::from_mins(5);

/// The kind of fault of a broker whose source of logins or rights does not answer.
pub(crate) const SOURCE_UNAVAILABLE: &str = "auth_source_unavailable";
const REFUSED: &str = "connections_refused";

/// The input for the decisions.
pub(super) struct GateView<'a> {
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

/// Which pods may be replaced now.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Gate {
    /// The restart hash that pods are to have: that of the resource, or after a rollback that of the fallback.
    pub target: String,
    /// How the pods that have it serve.
    pub service: Service,
    /// The target is the last good template, by a rollback or a revert.
    goes_back: bool,
    /// The predecessors keep clients out, or did when they were last heard.
    is_locked: bool,
    /// Why a pod of the target would not start.
    obstacle: Option<String>,
    /// Why the clients of an outdated pod could not get in again.
    outage: Option<String>,
    /// Why a rollback that is due would not help.
    no_way_back: Option<String>,
}

/// How the successors serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    /// Nothing speaks against their template.
    Good,
    /// It is too early to say, for this reason.
    Unknown(String),
    /// Their template fails clients that the old pods serve, for this reason.
    Worse(String),
}

impl Gate {
    /// Why no pod that runs may go.
    pub(super) fn holds_all(&self) -> Option<&str> {
        self.obstacle.as_deref().or(self.doubt().filter(|_| !self.goes_back))
    }

    /// Why this pod stays, for the sake of its clients.
    pub(super) fn holds(&self, pod: &Pod, observed: &Observed) -> Option<&str> {
        self.outage.as_deref().or(self.doubt()).filter(|_| has_clients(pod, observed))
    }

    /// The connections that end for good if the successor of this pod does not mend an outage.
    pub(super) fn at_stake(&self, pod: &Pod, observed: &Observed) -> u32 {
        if self.is_locked { connections(pod, observed) } else { 0 }
    }

    /// Why the roll does not go on by itself.
    pub(crate) fn stopped(&self) -> Option<&str> {
        let worse = self.doubt().filter(|_| matches!(self.service, Service::Worse(_)));
        self.no_way_back.as_deref().or(worse).or(self.outage.as_deref())
    }

    /// Whether an eviction would cost clients their service, like a step of the roll.
    pub(crate) fn holds_evictions(&self) -> bool {
        matches!(self.service, Service::Worse(_)) || self.outage.is_some()
    }

    fn doubt(&self) -> Option<&str> {
        match &self.service {
            Service::Good => None,
            Service::Unknown(why) | Service::Worse(why) => Some(why),
        }
    }
}

/// The two sides of a roll, in the direction in which it runs.
struct Sides<'a> {
    /// The ready pods that have the target.
    successors: Vec<&'a Pod>,
    /// The ready pods that they are compared with.
    predecessors: Vec<&'a Pod>,
    /// The pods that are to be replaced.
    outdated: Vec<&'a Pod>,
    target: &'a str,
    goes_back: bool,
    trial: Option<&'a Trial>,
}

impl<'a> Sides<'a> {
    fn of(view: &GateView<'a>, trial: Option<&'a Trial>) -> Self {
        let fallback = trial.map(Trial::restart_hash);
        let target = trial.filter(|trial| trial.failure.is_some()).map_or(view.restart_hash, Trial::restart_hash);
        let goes_back = fallback == Some(target);
        let (mut successors, outdated): (Vec<&Pod>, Vec<&Pod>) =
            pods(view.observed).partition(|pod| is_current(pod, target, trial));
        successors.retain(|pod| is_ready(pod));
        let counts = |pod: &&Pod| is_ready(pod) && (goes_back || is_proven(pod, trial, view.record));
        let predecessors = outdated.iter().copied().filter(counts).collect();
        Self { successors, predecessors, outdated, target, goes_back, trial }
    }

    fn reach(&self) -> Reach {
        self.trial.map_or(Reach::Sources, |trial| trial.reach)
    }
}

/// The trial as it is to be stored, and the gate.
pub(super) fn decide(view: &GateView<'_>) -> (Option<Trial>, Gate) {
    let mut trial = trial::begin_or_continue(view);
    let mut gate = judge(view, &Sides::of(view, trial.as_ref()));
    if let Some(mut tried) = trial.take_if(|_| !gate.goes_back) {
        remember(&mut tried, view, &gate);
        gate.no_way_back = run_clock(&mut tried, view, &gate.service);
        if tried.failure.is_some() {
            gate = judge(view, &Sides::of(view, Some(&tried)));
        }
        let has_passed = !gate.goes_back && gate.service == Service::Good && all_have_served(view, &tried, PROBATION);
        trial = (!has_passed).then_some(tried);
    }
    (trial, gate)
}

/// Rule 1.
fn judge(view: &GateView<'_>, sides: &Sides<'_>) -> Gate {
    let observed = view.observed;
    let comparison = Comparison::of(sides, observed);
    let is_unheard = sides.predecessors.is_empty() || is_silent(observed);
    let is_locked = faults(&sides.predecessors, observed).any(is_lockout)
        || comparison.refuse_displaced(&sides.predecessors)
        || is_unheard && sides.trial.is_some_and(|trial| trial.was_locked);
    // Pods are blamed only for what their template can cause, and the last good one is never on trial.
    let is_compared = !sides.predecessors.is_empty() || sides.trial.is_some_and(|trial| trial.known_faults.is_some());
    let is_on_trial = is_compared && !sides.goes_back && sides.reach() > Reach::Nothing;
    // In one outage, two pods refuse other clients first, and only one that has accepted logins can tell why.
    let blame = if is_locked { Counted::AllButLogins } else { Counted::All };
    let failure = is_on_trial
        .then(|| new_fault(sides, &comparison, is_locked, observed).or_else(|| comparison.only_at_successors(blame)));
    let service = match failure.flatten() {
        Some(why) => Service::Worse(format!("new pods keep out clients that the old ones serve: {why}")),
        None => awaited(view, sides, is_compared).map_or(Service::Good, Service::Unknown),
    };

    // A fault that all pods have stops no edit that may mend it before its first pod has shown whether it does.
    let are_serving = sides.successors.iter().any(|pod| connections(pod, observed) > 0);
    let have_failed = comparison.refuse_displaced(&sides.successors);
    let counts = |fault: &&Fault| have_failed || !are_serving && sides.reach() < Reach::to_mend(fault);
    let of_predecessors = faults(&sides.predecessors, observed).filter(counts);
    let lockout = faults(&sides.successors, observed).chain(of_predecessors).find(|fault| is_lockout(fault));
    let outage = (lockout.map(|fault| fault.what.clone()))
        .or_else(|| comparison.only_at_successors(Counted::Fresh))
        .or_else(|| comparison.locked_out())
        .filter(|_| sides.outdated.iter().any(|pod| has_clients(pod, observed)))
        .map(|why| format!("no pod that has clients is replaced, since they could not get in again: {why}"));

    let obstacle = match sides.trial.filter(|trial| trial.failure.is_some()) {
        Some(trial) => secrets::of_fallback(trial, view).filter(|_| !sides.outdated.is_empty()),
        None => secrets::of_resource(view, !sides.outdated.is_empty()),
    };
    let (target, goes_back) = (sides.target.to_owned(), sides.goes_back);
    Gate { target, service, goes_back, is_locked, obstacle, outage, no_way_back: None }
}

/// A fault that successors have, and their predecessors do not, or did not when they were last seen. Causes come before their effects.
fn new_fault(sides: &Sides<'_>, comparison: &Comparison<'_>, is_locked: bool, observed: &Observed) -> Option<String> {
    let known = match sides.trial.filter(|_| sides.predecessors.is_empty()) {
        // What fails after all pods have served is an outage, and would have hit the old ones too.
        Some(trial) if trial.has_served => return None,
        Some(trial) => trial.known_faults.clone()?,
        None => subjects(&sides.predecessors, observed),
    };
    let counts = |fault: &&Fault| match fault.kind.as_str() {
        SOURCE_UNAVAILABLE | "certificate_expired" | "certificate_not_yet_valid" => true,
        REFUSED => !is_locked && comparison.is_one_sided(fault),
        _ => false,
    };
    let new = faults(&sides.successors, observed).filter(counts).filter(|fault| !known.contains(subject(fault)));
    new.min_by_key(|fault| fault.kind == REFUSED).map(|fault| fault.what.clone())
}

/// What has yet to show before the successors can be judged.
fn awaited(view: &GateView<'_>, sides: &Sides<'_>, is_compared: bool) -> Option<String> {
    let (observed, asks_servers) = (view.observed, view.broker.spec.auth.asks_servers());
    // The same edit may have changed a source that old pods reload.
    let is_reloading = observed.since.reloaded.is_some() && observed.reloads.values().all(|one| one.failed.is_empty());
    if asks_servers && is_reloading && !sides.goes_back && !sides.predecessors.is_empty() {
        return Some("waiting for the brokers to try their sources of logins with the new settings".to_owned());
    }
    let mut names = sides.successors.iter().filter(|_| is_compared).map(|pod| pod.name_any());
    if let Some((error, name)) =
        names.find_map(|name| Some((observed.unanswered.get(&name).or(observed.traffic.as_ref().err())?, name)))
    {
        return Some(format!("waiting to hear whether {name} admits clients, but {error}"));
    }
    let young = sides.successors.iter().find(|pod| is_compared && !is_ready_for(pod, SETTLING_TIME, observed.at))?;
    let had_clients = sides.trial.and_then(|trial| trial.baseline.as_ref()).is_some_and(Baseline::has_clients);
    match young.name_any() {
        name if asks_servers => Some(format!("waiting for {name} to try its sources of logins")),
        // Only the clients of the next pod try the certificate, and they must be able to get there.
        name if had_clients
            && !sides.outdated.is_empty()
            && !sides.goes_back
            && sides.reach() >= Reach::Certificates =>
        {
            Some(format!("waiting for the Service to lead clients to {name}"))
        }
        name => (had_clients && sides.outdated.is_empty() && sides.reach() > Reach::Nothing)
            .then(|| format!("waiting for clients to return to {name}")),
    }
}

/// Notes what the successors are compared with when no old pod is left.
fn remember(trial: &mut Trial, view: &GateView<'_>, gate: &Gate) {
    let observed = view.observed;
    let old: Vec<&Pod> =
        pods(observed).filter(|pod| has_template(pod, trial.restart_hash()) && is_ready(pod)).collect();
    if !old.is_empty() {
        trial.known_faults = Some(subjects(&old, observed));
        trial.baseline = trial.baseline.take().or_else(|| Baseline::of(observed));
    }
    trial.was_locked = gate.is_locked;
    trial.has_served |= gate.service == Service::Good && all_have_served(view, trial, SignedDuration::ZERO);
}

/// Rule 2: rolls the edit back when that is due. Returns why that would not help.
fn run_clock(trial: &mut Trial, view: &GateView<'_>, service: &Service) -> Option<String> {
    let (observed, now) = (view.observed, view.observed.at);
    let timeout = view.broker.spec.upgrade.rollback_seconds.unwrap_or(ROLLBACK_SECONDS_DEFAULT);
    let timeout = SignedDuration::from_secs(timeout);
    let (new, old): (Vec<&Pod>, Vec<&Pod>) =
        pods(observed).partition(|pod| is_current(pod, view.restart_hash, Some(trial)));
    let is_failing = match service {
        Service::Worse(_) => true,
        Service::Good | Service::Unknown(_) => lacks_new_pods(view, trial, &new, old.is_empty()),
    };
    let since = trial.failing_since.take();
    if !is_failing {
        // A lost answer does not set the clock back.
        trial.failing_since = since.filter(|_| matches!(service, Service::Unknown(_)) && is_silent(observed));
        return None;
    }
    let Time(since) = trial.failing_since.insert(since.unwrap_or(Time(whole_seconds(now))));
    let lasts = now.duration_since(*since);
    let serves_nobody = match service {
        Service::Worse(_) => {
            !old.iter().any(|pod| has_template(pod, restart_hash_of(&trial.fallback)) && is_ready(pod))
        }
        _ => !pods(observed).any(is_ready) && observed.blocked_brokers().next().is_none() && is_stuck(view, &new),
    };
    let why = if timeout.is_zero() {
        return None;
    } else if serves_nobody && lasts >= OUTAGE_PATIENCE {
        "no pod serves the clients".to_owned()
    } else if lasts >= timeout / 4 && new.iter().any(|pod| reports_progress(pod, observed)) {
        // The time is renewed only now and then, since each renewal is a write.
        *since = whole_seconds(now);
        return None;
    } else if lasts >= timeout {
        format!("a new pod has not worked for {} seconds", timeout.as_secs())
    } else {
        return None;
    };
    if let Some(obstacle) = secrets::of_fallback(trial, view) {
        let why = if let Service::Worse(worse) = service { worse } else { &why };
        return Some(format!(
            "the edit is not rolled back, since the previous template would fail too ({obstacle}); {why}"
        ));
    }
    let names = &view.broker.names;
    trial.failure = Some(format!(
        "the edit is rolled back, since {why} ({}); correct the resource, or try again with `kubectl rollout restart statefulset/{} -n {}`",
        cause(service, view.status),
        names.stateful_set(),
        names.namespace
    ));
    None
}

/// Whether a new pod is missing, or has never served, or none of them is ready.
fn lacks_new_pods(view: &GateView<'_>, trial: &Trial, new: &[&Pod], is_complete: bool) -> bool {
    let (observed, names) = (view.observed, &view.broker.names);
    let (missing, has_ready) = (observed.missing_pods(), new.iter().any(|pod| is_ready(pod)));
    if !has_ready || trial.has_served {
        return !has_ready && (!new.is_empty() || !missing.is_empty());
    }
    let fails = |pod: &&&Pod| !has_been_ready(pod, observed.at) || Life::of(pod, observed.at) == Life::CrashLoop;
    let mut lacking = new.iter().filter(fails).filter_map(|pod| names.ordinal(&pod.name_any())).chain(missing);
    // When all members run the template, a scale-out that does not fit says nothing against it.
    lacking.any(|ordinal| !is_complete || !surplus::ordinals(names, observed, ordinal + 1).contains(&ordinal))
}

fn is_silent(observed: &Observed) -> bool {
    observed.traffic.is_err() || observed.silent_brokers().next().is_some()
}

/// Whether waiting will not bring a new pod up.
fn is_stuck(view: &GateView<'_>, new: &[&Pod]) -> bool {
    let is_refused = |ordinal: &i32| view.observed.warnings.contains_key(&view.broker.names.pod(*ordinal));
    new.iter().any(|pod| cannot_start(pod, view.observed.at)) || view.observed.missing_pods().iter().any(is_refused)
}

fn all_have_served(view: &GateView<'_>, trial: &Trial, time: SignedDuration) -> bool {
    let observed = view.observed;
    let has_served = |pod| is_current(pod, view.restart_hash, Some(trial)) && is_ready_for(pod, time, observed.at);
    !observed.pods.is_empty() && observed.missing_pods().is_empty() && pods(observed).all(has_served)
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
    let said = conditions.into_iter().find(|condition| condition.status == "True" && condition.reason != ROLL_STOPPED);
    said.map_or_else(|| "none is ready".to_owned(), |said| format!("{}: {}", said.reason, said.message))
}

/// Whether members and Services that the edit removes have to stay, because the new template has yet to work on all pods.
pub(super) fn holds_removals(trial: &Trial, gate: &Gate, restart_hash: &str, observed: &Observed) -> bool {
    let (new, old): (Vec<&Pod>, Vec<&Pod>) = pods(observed).partition(|pod| has_template(pod, restart_hash));
    let is_lost = |pod: &&Pod| {
        let since = ready_since(pod).or_else(|| Some(pod.creation_timestamp()?.0));
        !is_ready(pod)
            && pod.metadata.deletion_timestamp.as_ref().is_none_or(|deadline| deadline.0 < observed.at)
            && since.is_some_and(|since| observed.at.duration_since(since) >= POD_LOST)
    };
    let works = trial.failure.is_none() && gate.service == Service::Good && new.iter().any(|pod| is_ready(pod));
    let is_over = old.is_empty() && observed.missing_pods().is_empty() && new.iter().all(|pod| is_ready(pod));
    let is_revert = trial.restart_hash() == restart_hash;
    !(is_revert || old.iter().any(is_lost) || works && (is_over || new.iter().any(is_lost)))
}

/// Rule 3: whether a fault of one broker means that clients with the right credentials are not served.
pub(crate) fn keeps_clients_out(fault: &Fault, observed: &Observed) -> bool {
    let has_it = |name: &String| {
        observed.nodes.get(name).is_some_and(|node| node.faults.iter().any(|own| own.kind == fault.kind))
    };
    let mut ready = observed.nodes.iter().filter(|(_, node)| node.not_ready.is_empty());
    let is_everywhere = ready.all(|(name, _)| has_it(name));
    let members = observed.cluster.iter().flat_map(|cluster| &cluster.members);
    let busy = Vec::from_iter(members.filter(|member| member.connections > 0));
    match fault.kind.as_str() {
        _ if fault.is_critical() => true,
        // A broker without clients may not have met the failure.
        SOURCE_UNAVAILABLE => is_everywhere || !busy.is_empty() && busy.iter().all(|member| has_it(&member.name)),
        // Where nobody is connected, one stranger is enough for this warning.
        REFUSED => is_everywhere && !busy.is_empty(),
        _ => false,
    }
}

/// Whether a pod has the target, and was made after the last correction of the edit.
pub(super) fn is_current(pod: &Pod, target: &str, trial: Option<&Trial>) -> bool {
    let corrected = trial.filter(|trial| trial.restart_hash() != target).and_then(|trial| trial.corrected_at.as_ref());
    let is_later = |(made, corrected): (Time, &Time)| made.0 >= corrected.0;
    has_template(pod, target) && pod.creation_timestamp().zip(corrected).is_none_or(is_later)
}

/// Whether a pod has the last good template, or without one any that all brokers have served with.
pub(super) fn is_proven(pod: &Pod, trial: Option<&Trial>, record: &ClusterRecord) -> bool {
    let hash = pod.annotations().get(RESTART_HASH_ANNOTATION).map_or("", String::as_str);
    trial.map_or_else(|| record.history.has_worked(hash), |trial| trial.restart_hash() == hash)
}

/// Whether clients lose their connection with this pod. With a single copy of each shard, those of the other pods do too.
fn has_clients(pod: &Pod, observed: &Observed) -> bool {
    let has_copies = observed.cluster.as_ref().is_ok_and(|cluster| cluster.replication_factor > Some(2));
    is_ready(pod) && if has_copies { connections(pod, observed) > 0 } else { all_connections(observed) > 0 }
}

fn connections(pod: &Pod, observed: &Observed) -> u32 {
    let mut members = observed.cluster.iter().flat_map(|cluster| &cluster.members);
    members.find(|member| member.name == pod.name_any()).map_or(0, |member| member.connections)
}

fn all_connections(observed: &Observed) -> u32 {
    pods(observed).map(|pod| connections(pod, observed)).sum()
}

/// Whether clients that lose their connection cannot get in again where this fault is.
fn is_lockout(fault: &Fault) -> bool {
    fault.kind == SOURCE_UNAVAILABLE || fault.kind.starts_with("certificate_") && fault.is_critical()
}

fn faults<'a>(pods: &[&Pod], observed: &'a Observed) -> impl Iterator<Item = &'a Fault> {
    pods.iter().filter_map(|pod| observed.nodes.get(&pod.name_any())).flat_map(|node| &node.faults)
}

fn subjects(pods: &[&Pod], observed: &Observed) -> BTreeSet<String> {
    faults(pods, observed).map(|fault| subject(fault).to_owned()).collect()
}

/// Words that are the same for all pods with the same problem: the kind of a fault, or for a source the beginning of the sentence.
fn subject(fault: &Fault) -> &str {
    let source = fault.what.split_once(" does not answer ").filter(|_| fault.kind == SOURCE_UNAVAILABLE);
    source.map_or(&fault.kind, |(source, _)| source)
}

fn pods(observed: &Observed) -> impl Iterator<Item = &Pod> {
    observed.pods.iter().map(|(_, pod)| &**pod)
}
