//! The `MqttQueue`s of a broker. They are looked after in *rounds*, as part of its reconciles: one list of what the brokers have, the
//! changes that follow from it, and the statuses.
//!
//! A queue never fails the reconcile of its broker: what goes wrong is in its own status, and the next round tries again. Deliberately
//! absent: deleting a queue only because it has no resource. It may be retained, or wait for a restore.

mod changes;
mod confined;
mod deletions;
mod finalizer;
mod judge;
mod namespaces;
mod orphans;
mod tell;
mod uninstall;
mod workers;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use futures_util::{Stream, StreamExt, stream};
use kube::ResourceExt;
use mqtt_admin_api::message_queues::{MessageQueue, list_message_queues};
use tokio::time::sleep;

pub(crate) use self::orphans::condition;
pub use self::uninstall::release_queues;
use self::{
    changes::Round,
    judge::Host,
    namespaces::Namespaces,
    tell::{QueueState, tell},
};
use crate::{
    bridges::{self, is_of_bridge},
    broker::{
        names::{ADMIN_PORT, Names},
        observe::Observed,
        status::Outcome,
    },
    broker_client::AdminAccess,
    controller::Context,
    kubernetes::{
        event::Event,
        verdict::Verdict,
        watched::{Watched, fingerprint},
    },
    resources::{MqttBroker, MqttBrokerStatus, MqttQueue, QueueDeletionPolicy, condition::AVAILABLE},
};

/// Time between two rounds while no resource changes.
const INTERVAL: Duration = Duration::from_secs(10);
/// The same while a queue waits for something that passes by itself.
const WAITING_INTERVAL: Duration = Duration::from_secs(2);
/// Time between two reminders.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// The queues that the brokers have, by name.
type Held = BTreeMap<String, MessageQueue>;

/// What a round leaves for the broker's status and for the next round.
#[derive(Clone, Default)]
pub(crate) struct Findings {
    /// The queues without a resource, in words, once they are known.
    orphans: Option<Vec<String>>,
    /// How many messages each queue has refused.
    refused: BTreeMap<String, u64>,
}

/// Makes a round if one is due. Returns the time until the next, if the broker has resources that need one, or its
/// status has news of queues without a resource.
pub(crate) async fn reconcile(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    status: &MqttBrokerStatus,
    context: &Context,
) -> Option<Duration> {
    let names = Names::of(broker);
    let host = Host { groups_of_bridges: bridges::groups(&names, context), names, auth: &broker.spec.auth };
    let queues = resources(&host.names, context);
    let frozen = outcome.frozen().map(|frozen| frozen.verdict("queue", &host.names));
    let fingerprints: Vec<u64> = queues.iter().map(|queue| fingerprint(&**queue)).collect();
    let outage = outage(&host.names, observed, status);
    let recorded = observed.cluster_record.as_deref().map(|secret| deletions::of(secret).len());
    let is_known = observed.known_cluster().is_ok();
    let inputs = (broker.metadata.generation, is_known, frozen.is_some(), outage.is_some(), recorded, fingerprints);
    let uid = broker.uid().unwrap_or_default();
    if let Some(wait) = context.queue_schedule.wait(&uid, &inputs) {
        return (!queues.is_empty()).then_some(wait);
    }
    let mut findings = context.queue_schedule.findings(&uid);
    let mut states = round(&host, &queues, observed, frozen, &mut findings, context).await;
    if let Some(outage) = outage {
        states
            .iter_mut()
            .filter(|state| state.verdict.holds == Some(true))
            .for_each(|state| state.verdict = outage.clone());
    }
    workers::advise(&mut states, &host.names, context);
    let wait = if states.iter().any(|state| state.verdict.passes) { WAITING_INTERVAL } else { INTERVAL };
    let hanging = states.iter().find_map(hanging_deletion);
    tell(states, admin_url(broker, &host.names, context).as_deref(), context).await;
    context.queue_schedule.note(uid, &inputs, wait, findings);

    let report = condition(broker, context).map(|condition| condition.message);
    let is_news = report.as_ref() != status.condition(orphans::ORPHANED).map(|condition| &condition.message);
    let orphaned = report.filter(|_| is_news).map(|report| Event::warning(orphans::ORPHANED, report));
    for event in hanging.into_iter().chain(orphaned) {
        context.record(broker, event).await;
    }
    if is_news { Some(Duration::ZERO) } else { (!queues.is_empty()).then_some(wait) }
}

/// Says to the queues of a broker that does not exist, or is being deleted, that it doesn't. Nothing holds up their own deletion.
pub(crate) async fn tell_orphans(broker: &Names, context: &Context) {
    let message = format!("there is no MqttBroker {} in namespace {}: make it", broker.broker, broker.namespace);
    let states =
        without_brokers(broker, &resources(broker, context), Verdict::no("BrokerMissing", message), context).await;
    tell(states, None, context).await;
}

/// Says to the queues of a broker that nobody can ask it.
pub(crate) async fn tell_unknown(broker: &Names, why: &str, context: &Context) {
    let states = without_brokers(broker, &resources(broker, context), Verdict::unasked(why), context).await;
    tell(states, None, context).await;
}

/// The queues whose deletion waits, again and again. A broker that is gone has no reconciles that would repeat a failed release.
pub(crate) fn reminders(queues: Watched<MqttQueue>) -> impl Stream<Item = MqttQueue> + Send {
    let batches = stream::unfold(queues, |queues| async {
        sleep(REMINDER_INTERVAL).await;
        let waiting = queues.all().filter(|queue| is_deleted(queue) && finalizer::is_on(queue));
        let waiting: Vec<MqttQueue> = waiting.map(Arc::unwrap_or_clone).collect();
        Some((stream::iter(waiting), queues))
    });
    batches.flatten()
}

async fn round(
    host: &Host<'_>,
    queues: &[Arc<MqttQueue>],
    observed: &Observed,
    frozen: Option<Verdict>,
    findings: &mut Findings,
    context: &Context,
) -> Vec<QueueState> {
    let (address, access, mut held) = match list(observed, context).await {
        Ok(listed) => listed,
        Err(verdict) => return without_brokers(&host.names, queues, verdict, context).await,
    };
    mark_those_that_refuse(&mut held, &findings.refused);
    let mut round = Round::new(host, address, access, held, frozen, context);
    round.suspend_those_without_right().await;
    if let Some(orphans) = round.reconcile_orphans(queues, observed).await {
        findings.orphans = Some(orphans);
    }
    let mut states: Vec<QueueState> = Vec::new();
    for queue in queues {
        states.extend(round.reconcile(queue).await);
    }
    let managed = states.iter().filter_map(|state| state.held.as_ref());
    findings.refused = managed.filter_map(|held| Some((held.name.clone(), held.refused?))).collect();
    states
}

/// A queue that has refused messages since the last round is full for its publishers, even if smaller messages would fit.
fn mark_those_that_refuse(held: &mut Held, refused: &BTreeMap<String, u64>) {
    for queue in held.values_mut() {
        if refused.get(&queue.name).is_some_and(|before| queue.refused > Some(*before)) {
            queue.full = Some(true);
        }
    }
}

/// Why no queue stores every message although its partitions answer, if that is so.
fn outage(broker: &Names, observed: &Observed, status: &MqttBrokerStatus) -> Option<Verdict> {
    let unavailable = status.condition(AVAILABLE).filter(|available| available.status == "False");
    let scarce = observed.nodes.values().any(|node| node.shortages.memory_scarce).then_some("MemoryScarce");
    // The message of the condition is not for the readers of other namespaces.
    let cause = unavailable.map(|available| available.reason.as_str()).or(scarce)?;
    let message = format!("MqttBroker {} can't store every message ({cause}): see its status", broker.broker);
    Some(Verdict::no("BrokerNotStoring", message))
}

/// An operator whose Role was deleted with a namespace can write nothing there, so it warns at the broker.
fn hanging_deletion(QueueState { queue, verdict, .. }: &QueueState) -> Option<Event> {
    let note = || format!("{}; {}", verdict.message, finalizer::by_hand(queue));
    (is_deleted(queue) && verdict.reason == finalizer::NOT_WRITTEN)
        .then(|| Event::warning("QueueDeletionHangs", note()))
}

async fn list(observed: &Observed, context: &Context) -> Result<(IpAddr, AdminAccess, Held), Verdict> {
    observed.known_cluster().map_err(Verdict::unasked)?;
    let (address, access) = observed.serving_broker().ok_or_else(|| Verdict::unasked("no broker is ready"))?;
    let list = context.brokers.patient().ask(address, &access, &list_message_queues()).await;
    let held = list.map_err(|error| Verdict::unasked(&error.words()))?.queues;
    let declared = held.into_iter().filter(|queue| !judge::is_default_dead_letters(&queue.name));
    Ok((address, access, declared.map(|queue| (queue.name.clone(), judge::as_written(queue))).collect()))
}

/// Gives all queues the same verdict. A deletion waits only for brokers that should answer, and never holds up a namespace.
async fn without_brokers(
    broker: &Names,
    queues: &[Arc<MqttQueue>],
    verdict: Verdict,
    context: &Context,
) -> Vec<QueueState> {
    let (mut states, mut namespaces) = (Vec::new(), Namespaces::new(broker, &context.client));
    for queue in queues {
        let is_retained = queue.spec.deletion_policy == QueueDeletionPolicy::Retain;
        let waits = verdict.holds.is_none() && !is_retained && !is_of_bridge(&**queue);
        let verdict = match is_deleted(queue) {
            false => Some(verdict.clone()),
            true if !waits || namespaces.phase(&queue.namespace().unwrap_or_default()).await.is_deleted() => {
                leave_queue(queue, context).await.err()
            }
            true => {
                let message = format!("{}; to delete only the resource, set deletionPolicy to Retain", verdict.message);
                Some(Verdict { reason: "DeletionWaits", message, ..verdict.clone() })
            }
        };
        states.extend(verdict.map(|verdict| QueueState { queue: queue.clone(), verdict, held: None }));
    }
    states
}

/// Lets a resource go before its queue, to which later rounds apply its policy.
async fn leave_queue(queue: &MqttQueue, context: &Context) -> Result<(), Verdict> {
    deletions::record(queue, &context.client).await?;
    finalizer::release(queue, context).await
}

/// The resources of a broker in the order of a round: a dead-letter queue is declared before the queues that name it, and deleted after
/// them. Among equals, the older one is first.
fn resources(broker: &Names, context: &Context) -> Vec<Arc<MqttQueue>> {
    let queues = context.caches.mqtt_queues.naming(broker);
    let mut queues: Vec<_> = queues.filter(|queue| is_managed(queue)).collect();
    queues.sort_by_cached_key(|queue| {
        let rank = match (queue.spec.dead_letters, is_deleted(queue)) {
            (true, false) => 0,
            (false, _) => 1,
            (true, true) => 2,
        };
        (rank, queue.creation_timestamp().map(|time| time.0), queue.uid())
    });
    queues
}

/// The finalizers of others may keep a resource that the operator has let go.
fn is_managed(queue: &MqttQueue) -> bool {
    !is_deleted(queue) || finalizer::is_on(queue)
}

fn is_deleted(queue: &MqttQueue) -> bool {
    queue.metadata.deletion_timestamp.is_some()
}

fn admin_url(broker: &MqttBroker, names: &Names, context: &Context) -> Option<String> {
    let (service, namespace, domain) = (names.admin_service(), &names.namespace, &context.settings.cluster_domain);
    broker.spec.monitoring.has_api_readers().then(|| format!("https://{service}.{namespace}.svc.{domain}:{ADMIN_PORT}"))
}
