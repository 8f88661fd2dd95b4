//! The `MqttBridge`s of a broker. Like its queues they are looked after in *rounds*, as part of its reconciles: one list of what the
//! bridges report to the brokers, the objects of each bridge, and the statuses.
//!
//! A bridge gets its queues and its user as `MqttQueue`s and an `MqttUser`. Deliberately absent: a finalizer. The garbage collector
//! deletes what a bridge owns, `queues` keeps the messages of a queue that goes in this way, and [`leftovers`] deletes its status.

mod brokers_pod;
mod build;
mod children;
mod config;
mod connection;
mod judge;
mod leftovers;
mod names;
mod rights;
mod round;
mod state;
mod tell;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use http::StatusCode;
use kube::ResourceExt;
use mqtt_admin_api::bridges::{Bridge, BridgeList, get_bridge, list_bridges};

pub(crate) use self::config::named_secrets;
pub(crate) use self::names::is_of_bridge;
use self::{
    names::BridgeNames,
    round::Round,
    tell::{BridgeState, tell},
};
use crate::{
    broker::{listeners::Listeners, names::Names, observe::Observed, status::Outcome},
    broker_client::BrokerError,
    controller::Context,
    kubernetes::{verdict::Verdict, watched::fingerprint},
    resources::{MqttBridge, MqttBroker},
};

/// Time between two rounds while no resource changes.
const INTERVAL: Duration = Duration::from_secs(10);
/// The same while a bridge waits for something that passes by itself.
const WAITING_INTERVAL: Duration = Duration::from_secs(2);
/// The same for a broker that has no bridges, and has not had any of late.
const IDLE_INTERVAL: Duration = Duration::from_secs(3600);
/// How many bridges are looked after at the same time.
const CONCURRENCY: usize = 16;

/// Makes a round if one is due. Returns the time until the next, if the broker has bridges.
pub(crate) async fn reconcile(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    context: &Context,
) -> Option<Duration> {
    let names = Names::of(broker);
    let bridges = resources(&names, context);
    let frozen = outcome.frozen().map(|frozen| frozen.verdict("bridge", &names));
    let queues = context.caches.mqtt_queues.naming(&names).map(|queue| fingerprint(&*queue));
    let mut fingerprints: Vec<u64> = bridges.iter().map(|bridge| fingerprint(&**bridge)).chain(queues).collect();
    fingerprints.sort_unstable();
    let cluster = observed.known_cluster().ok();
    let is_complete = context.caches.mqtt_bridges.is_complete();
    let inputs = (broker.metadata.generation, cluster.is_some(), frozen.is_some(), is_complete, fingerprints);
    let uid = broker.uid().unwrap_or_default();
    if let Some(wait) = context.bridge_schedule.wait(&uid, &inputs) {
        return (!bridges.is_empty()).then_some(wait);
    }
    let judged = judge::judge(broker, &bridges, &context.settings);
    let may_sweep = frozen.is_none() && cluster.is_some();
    let is_swept = !may_sweep || sweep(&judged, is_complete, &names, observed, context).await;
    if bridges.is_empty() {
        // The broker's own reconciles are frequent enough.
        context.bridge_schedule.note(uid, &inputs, if is_swept { IDLE_INTERVAL } else { INTERVAL }, ());
        return None;
    }
    let reports = list(observed, context).await;
    let cluster_id = cluster.map(|cluster| cluster.cluster_id.as_str());
    let listeners = Listeners::find(&names, &broker.spec, observed);
    let round = &Round { broker, observed, listeners, cluster_id, frozen, context };
    let (names, reports) = (&names, &reports);
    let states = stream::iter(judged).map(|(bridge, admitted)| async move {
        let name = BridgeNames::of(&bridge, names, cluster_id).in_broker;
        let report = match admitted.and_then(|()| reports.as_ref().map_err(Verdict::clone)) {
            Ok(reports) => Box::pin(report_of(&name, reports, observed, context)).await,
            Err(verdict) => Err(verdict),
        };
        let (verdict, report) = match report {
            Err(verdict) => (verdict, None),
            // On the heap, because a reconcile needs much of a thread's stack.
            Ok(report) => {
                (Box::pin(round.reconcile(&bridge, report.as_ref())).await.unwrap_or_else(|verdict| verdict), report)
            }
        };
        BridgeState { bridge, verdict, report }
    });
    let states: Vec<BridgeState> = states.buffered(CONCURRENCY).collect().await;
    let wait = if states.iter().any(|state| state.verdict.passes) { WAITING_INTERVAL } else { INTERVAL };
    tell(states, names, cluster_id, context).await;
    context.bridge_schedule.note(uid, &inputs, wait, ());
    Some(wait)
}

/// Says to the bridges of a broker that does not exist, or is being deleted, that it doesn't.
pub(crate) async fn tell_orphans(broker: &Names, context: &Context) {
    let message = format!("there is no MqttBroker {} in namespace {}: make it", broker.broker, broker.namespace);
    tell_all(broker, &Verdict::no("BrokerMissing", message), context).await;
}

/// Says to the bridges of a broker that nobody can ask it.
pub(crate) async fn tell_unknown(broker: &Names, why: &str, context: &Context) {
    tell_all(broker, &Verdict::unasked(why), context).await;
}

async fn tell_all(broker: &Names, verdict: &Verdict, context: &Context) {
    let state = |bridge| BridgeState { bridge, verdict: verdict.clone(), report: None };
    tell(resources(broker, context).into_iter().map(state).collect(), broker, None, context).await;
}

/// The namespace, the `MqttQueue` and the group that each outbound bridge of a broker reads.
pub(crate) fn groups(broker: &Names, context: &Context) -> BTreeSet<[String; 3]> {
    let outbound = context.caches.mqtt_bridges.naming(broker).filter(|bridge| !bridge.spec.is_inbound());
    let group = |bridge: Arc<MqttBridge>| {
        let BridgeNames { queue, group, .. } = BridgeNames::of(&bridge, broker, None);
        [bridge.namespace().unwrap_or_default(), queue, group]
    };
    outbound.map(group).collect()
}

/// The resources of a broker, the oldest first.
fn resources(broker: &Names, context: &Context) -> Vec<Arc<MqttBridge>> {
    let mut bridges = context.caches.mqtt_bridges.of_broker(broker);
    bridges.sort_by_cached_key(|bridge| (bridge.creation_timestamp().map(|time| time.0), bridge.uid()));
    bridges
}

/// Returns whether nothing is left of deleted bridges. A failure is only logged: the next round tries again.
async fn sweep(
    judged: &[(Arc<MqttBridge>, Result<(), Verdict>)],
    is_complete: bool,
    broker: &Names,
    observed: &Observed,
    context: &Context,
) -> bool {
    let (Some((address, access)), Ok(cluster)) = (observed.serving_broker(), observed.known_cluster()) else {
        return false;
    };
    let name = |bridge: &MqttBridge| BridgeNames::of(bridge, broker, Some(&cluster.cluster_id)).in_broker;
    let resources = leftovers::Resources {
        admitted: judged.iter().filter(|(_, verdict)| verdict.is_ok()).map(|(bridge, _)| name(bridge)).collect(),
        existing: is_complete.then(|| context.caches.mqtt_bridges.naming(broker).map(|bridge| name(&bridge)).collect()),
    };
    let swept = leftovers::sweep(resources, &context.brokers, (address, &access)).await;
    if let Err(error) = &swept {
        tracing::info!(error = error.words(), "the statuses of deleted bridges can't be looked for");
    }
    swept.is_ok_and(|has_leftovers| !has_leftovers)
}

/// What the bridges have reported.
async fn list(observed: &Observed, context: &Context) -> Result<BridgeList, Verdict> {
    observed.known_cluster().map_err(Verdict::unasked)?;
    let (address, access) = observed.serving_broker().ok_or_else(|| Verdict::unasked("no broker is ready"))?;
    let list = context.brokers.patient().ask(address, &access, &list_bridges()).await;
    list.map_err(|error| Verdict::unasked(&error.words()))
}

/// What one bridge has reported. It is read by its name if the list may have omitted it.
async fn report_of(
    name: &str,
    list: &BridgeList,
    observed: &Observed,
    context: &Context,
) -> Result<Option<Bridge>, Verdict> {
    let listed = list.bridges.iter().find(|report| report.name == name);
    if listed.is_some() || !list.omitted.iter().any(|prefix| name.starts_with(prefix)) {
        return Ok(listed.cloned());
    }
    let (address, access) = observed.serving_broker().ok_or_else(|| Verdict::unasked("no broker is ready"))?;
    match context.brokers.patient().ask(address, &access, &get_bridge(name)).await {
        Err(BrokerError::Refused(_, StatusCode::NOT_FOUND, _)) => Ok(None),
        answer => answer.map(Some).map_err(|error| Verdict::unasked(&error.words())),
    }
}
