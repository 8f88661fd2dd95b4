//! `spec.rebalance`: when the brokers are told to even out their connections, and when to stop.
//!
//! Deliberately absent: the moving itself, and any memory. The brokers run a rebalance and remember the last one.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use mqtt_admin_api::rebalance::{self, Balance, RebalanceRun, RebalanceSettings, RunState};

use crate::{
    broker::{observe::Observed, plan::Step, pod_life::ready_since, status::Outcome},
    broker_client::BrokerError,
    controller::Context,
    kubernetes::event::Event,
    resources::{MqttBroker, MqttBrokerSpec, MqttBrokerStatus, Rebalance, condition},
};

const THRESHOLD_PERCENT_DEFAULT: i64 = 20;
/// A broker may always differ from its share by so many connections.
const DIFFERENCE_IGNORED: u64 = 2;
/// Time for a Service to learn of a ready pod.
const READY_SECONDS_MIN: i32 = 5;
/// Pause between two rebalances of the same brokers.
const PAUSE: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    Rest,
    Wait,
    Begin,
    Stop,
}

/// When the last pod has started, and when the last has become ready. One that is short of CPU becomes ready again and again.
#[derive(Clone, Copy)]
struct NewestPods {
    started: Option<Timestamp>,
    ready: Option<Timestamp>,
}

/// Begins or stops a rebalance, and returns whether to look again soon. A failure leaves the cluster healthy, so it is only an Event.
pub(crate) async fn reconcile(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    status: &MqttBrokerStatus,
    context: &Context,
) -> bool {
    let is_enabled = broker.spec.rebalance.enabled == Some(true);
    // The edit may have turned it off while a rebalance runs.
    let is_edited = broker.status.as_ref().is_some_and(|last| last.observed_generation != broker.metadata.generation);
    if !(is_enabled || is_edited) || observed.known_cluster().is_err() {
        return false;
    }
    let may_move = is_enabled && is_settled(observed, outcome, status);
    let (decision, event) = match act(&broker.spec, may_move, observed, context).await {
        Ok(done) => done,
        Err(error) => (Decision::Rest, may_move.then(|| failure(&error))),
    };
    if let Some(event) = event {
        context.record(broker, event).await;
    }
    decision != Decision::Rest
}

async fn act(
    spec: &MqttBrokerSpec,
    may_move: bool,
    observed: &Observed,
    context: &Context,
) -> Result<(Decision, Option<Event>), BrokerError> {
    let (address, access) =
        observed.brokers().first().copied().zip(observed.access()).ok_or(BrokerError::NobodyToAsk)?;
    let balance = context.brokers.ask(address, &access, &rebalance::get_rebalance()).await?;
    let newest = |time: fn(&Pod) -> Option<Timestamp>| observed.pods.iter().filter_map(|(_, pod)| time(pod)).max();
    let pods = NewestPods { started: newest(started_at), ready: newest(ready_since) };
    let decision = decide(spec, may_move, &balance, pods, observed.at);
    let event = match decision {
        Decision::Begin => {
            context.brokers.send(address, &access, &rebalance::begin_rebalance(&settings(&spec.rebalance))).await?;
            let counts: Vec<String> = balance.nodes.iter().map(|node| node.connections.to_string()).collect();
            let note = format!("the brokers have {} connections, and move the surplus", counts.join("/"));
            Some(Event::normal("Rebalancing", note))
        }
        Decision::Stop => {
            context.brokers.send(address, &access, &rebalance::stop_rebalance()).await?;
            None
        }
        Decision::Rest | Decision::Wait => balance.run.as_ref().filter(|run| run.settings.automatic).and_then(result),
    };
    Ok((decision, event))
}

fn is_settled(observed: &Observed, outcome: &Outcome, status: &MqttBrokerStatus) -> bool {
    let shards = observed.known_cluster().map(|cluster| &cluster.shards);
    matches!(outcome, Outcome::Applied { plan, .. } if plan.step == Step::None && plan.waiting.is_none())
        && status.is_true(condition::AVAILABLE)
        && !status.is_true(condition::PROGRESSING)
        && !status.is_true(condition::DEGRADED)
        && shards.is_ok_and(|shards| shards.under_replicated == 0 && shards.without_leader == 0)
}

/// When the broker of a pod has last started.
fn started_at(pod: &Pod) -> Option<Timestamp> {
    let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let started = containers.filter_map(|container| container.state.as_ref()?.running.as_ref()?.started_at.as_ref());
    started.chain(&pod.metadata.creation_timestamp).map(|time| time.0).max()
}

fn decide(spec: &MqttBrokerSpec, may_move: bool, balance: &Balance, pods: NewestPods, now: Timestamp) -> Decision {
    let wanted = settings(&spec.rebalance);
    if let Some(run) = &balance.run {
        let is_outdated = run.settings.automatic && run.settings != wanted;
        let Some(ended) = run.ended_at_ms.and_then(|at_ms| Timestamp::from_millisecond(at_ms.cast_signed()).ok())
        else {
            return match run.settings.automatic {
                true if is_outdated || !may_move => Decision::Stop,
                true => Decision::Wait,
                false => Decision::Rest,
            };
        };
        let has_changed = is_outdated || pods.started > Some(ended) || run.before.len() != balance.nodes.len();
        if !has_changed
            && (matches!(run.state, RunState::Failed | RunState::Unknown) || now.duration_since(ended) < PAUSE)
        {
            return Decision::Rest;
        }
    }
    let percent = spec.rebalance.threshold_percent.unwrap_or(THRESHOLD_PERCENT_DEFAULT).unsigned_abs();
    let allowed = |share: u64| (share.saturating_mul(percent) / 100).max(DIFFERENCE_IGNORED);
    let is_even = balance.nodes.iter().all(|node| node.connections.abs_diff(node.share) <= allowed(node.share));
    if is_even || !may_move || balance.obstacle.is_some() {
        return Decision::Rest;
    }
    // A load balancer that does not know the new pods yet would look like a sticky one.
    let wait = SignedDuration::from_secs(spec.seconds_until_available().max(READY_SECONDS_MIN).into());
    if pods.ready.is_some_and(|since| now.duration_since(since) < wait) { Decision::Wait } else { Decision::Begin }
}

fn settings(rebalance: &Rebalance) -> RebalanceSettings {
    let (unset, narrow) = (RebalanceSettings::default(), |number: i64| u32::try_from(number).unwrap_or(u32::MAX));
    RebalanceSettings {
        rate: rebalance.rate.map_or(unset.rate, narrow),
        return_seconds: rebalance.return_seconds.map_or(unset.return_seconds, narrow),
        persistent_only: rebalance.persistent_only == Some(true),
        automatic: true,
    }
}

fn result(run: &RebalanceRun) -> Option<Event> {
    let note = format!("after {} disconnects, {}", run.disconnects, run.message);
    match run.state {
        RunState::Running => None,
        RunState::Balanced => Some(Event::normal("Rebalanced", note)),
        RunState::Stopped => Some(Event::normal("RebalanceStopped", note)),
        RunState::Failed | RunState::Unknown => {
            Some(Event::warning("RebalanceFailed", format!("{note}; then run `kubectl mqtt rebalance`")))
        }
    }
}

fn failure(error: &BrokerError) -> Event {
    Event::warning("RebalanceFailed", format!("the brokers can't be told to rebalance: {}", error.words()))
}
