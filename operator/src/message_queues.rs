//! The `MqttQueue`s of a broker. They are looked after in *rounds*, as part of its reconciles: one list of what the brokers have, the
//! changes that follow from it, and the statuses.
//!
//! A queue never fails the reconcile of its broker: what goes wrong is in its own status, and the next round tries again. Deliberately
//! absent: deleting a queue that has no resource, which may be retained, or wait for a restore.

mod changes;
mod judge;
mod schedule;
mod tell;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use futures_util::{Stream, StreamExt, stream};
use kube::ResourceExt;
use tokio::time::sleep;

pub(crate) use self::schedule::Schedule;
use self::{
    changes::{Round, has_finalizer, release},
    judge::{Host, Verdict},
    tell::{Told, tell},
};
use crate::{
    api::{MqttBroker, MqttQueue, QueueDeletionPolicy},
    broker_client::{Cluster, HeldQueue, LONG_QUEUES_VERSION},
    names::{ADMIN_PORT, Names},
    observe::Observed,
    reconcile::Context,
    status::Outcome,
    watched::{Watched, fingerprint},
};

/// Time between two rounds while no resource changes.
const INTERVAL: Duration = Duration::from_secs(10);
/// The same while a queue waits for something that passes by itself.
const WAITING_INTERVAL: Duration = Duration::from_secs(2);
/// Time between two reminders.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// The queues that the brokers have, by name.
type Held = BTreeMap<String, HeldQueue>;

/// Makes a round if one is due. Returns the time until the next, if the broker has resources that need one.
pub(crate) async fn look_after(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    context: &Context,
) -> Option<Duration> {
    let version = observed.known_cluster().ok().map(|cluster| cluster.cluster_version);
    let host = Host { names: Names::of(broker), auth: &broker.spec.auth, cluster_version: version };
    let queues = resources(&host.names, context);
    let frozen = frozen(&host.names, outcome);
    let fingerprints: Vec<u64> = queues.iter().map(|queue| fingerprint(&**queue)).collect();
    let inputs = (broker.metadata.generation, version, frozen.is_some(), fingerprints);
    let uid = broker.uid().unwrap_or_default();
    let wait = match context.queue_schedule.wait(&uid, &inputs) {
        Some(wait) => wait,
        None => {
            let told = round(&host, &queues, observed, frozen, context).await;
            let wait = if told.iter().any(|told| told.verdict.passes) { WAITING_INTERVAL } else { INTERVAL };
            tell(told, admin_url(broker, &host.names, context).as_deref(), context).await;
            context.queue_schedule.note(uid, &inputs, wait);
            wait
        }
    };
    (!queues.is_empty()).then_some(wait)
}

/// Says to the queues of a broker that does not exist, or is being deleted, that it doesn't. Nothing holds up their own deletion.
pub(crate) async fn tell_orphans(broker: &Names, context: &Context) {
    let message = format!("there is no MqttBroker {} in namespace {}: make it", broker.broker, broker.namespace);
    let told = without_brokers(&resources(broker, context), Verdict::no("BrokerMissing", message), context).await;
    tell(told, None, context).await;
}

/// Says to the queues of a broker that nobody can ask it.
pub(crate) async fn tell_unknown(broker: &Names, why: &str, context: &Context) {
    let told = without_brokers(&resources(broker, context), Verdict::unknown(why), context).await;
    tell(told, None, context).await;
}

/// The queues whose deletion waits, again and again. A broker that is gone has no reconciles that would repeat a failed release.
pub(crate) fn reminders(queues: Watched<MqttQueue>) -> impl Stream<Item = MqttQueue> + Send {
    let batches = stream::unfold(queues, |queues| async {
        sleep(REMINDER_INTERVAL).await;
        let waiting = queues.all().filter(|queue| is_deleted(queue) && has_finalizer(queue));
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
    context: &Context,
) -> Vec<Told> {
    let (address, token, held) = match list(&host.names, observed, context).await {
        Ok(listed) => listed,
        Err(verdict) => return without_brokers(queues, verdict, context).await,
    };
    let mut round = Round::new(host, address, token, held, frozen, context);
    round.suspend_those_without_right().await;
    let mut told = Vec::new();
    for queue in queues {
        told.extend(round.look_after(queue).await);
    }
    told
}

/// Asks one ready broker that has just answered, so that a dead one delays nothing.
async fn list(broker: &Names, observed: &Observed, context: &Context) -> Result<(IpAddr, String, Held), Verdict> {
    let cluster = observed.known_cluster().map_err(Verdict::unknown)?;
    if cluster.cluster_version < LONG_QUEUES_VERSION {
        return Err(too_old(broker, cluster));
    }
    let serves = |pod: &String| observed.nodes.get(pod).is_some_and(|node| node.not_ready.is_empty());
    let address = observed.ready_brokers().into_iter().find_map(|(pod, address)| serves(&pod).then_some(address));
    let (address, token) = address.zip(observed.token()).ok_or_else(|| Verdict::unknown("no broker is ready"))?;
    let held = context.brokers.message_queues(address, &token).await;
    let held = held.map_err(|error| Verdict::unknown(&error.words()))?;
    Ok((address, token, held.into_iter().map(|queue| (queue.name.clone(), queue)).collect()))
}

fn too_old(broker: &Names, cluster: &Cluster) -> Verdict {
    let remedy = match cluster.cluster_version_max >= LONG_QUEUES_VERSION {
        true => "wait until its upgrade is finalized, or run `kubectl mqtt finalize`",
        false => "upgrade its brokers",
    };
    let (name, version) = (&broker.broker, cluster.cluster_version);
    let message =
        format!("{name} has cluster version {version}, and message queues need {LONG_QUEUES_VERSION}: {remedy}");
    Verdict::no("ClusterVersionTooOld", message)
}

/// Why nothing may change in the brokers, if that is so.
fn frozen(broker: &Names, outcome: &Outcome) -> Option<Verdict> {
    let (reason, state) = match outcome {
        Outcome::Paused => ("BrokerPaused", "paused: resume it"),
        Outcome::Invalid(_) => ("BrokerInvalid", "invalid: correct what its status names"),
        Outcome::Failed { .. } | Outcome::Applied { .. } => return None,
    };
    Some(Verdict::no(reason, format!("no queue changes while MqttBroker {} is {state}", broker.broker)))
}

/// Gives all queues the same verdict. If it is known, no broker has them, and those that are being deleted may go.
async fn without_brokers(queues: &[Arc<MqttQueue>], verdict: Verdict, context: &Context) -> Vec<Told> {
    let mut told = Vec::new();
    for queue in queues {
        let verdict = match is_deleted(queue) {
            false => Some(verdict.clone()),
            true if verdict.ready.is_some() || queue.spec.deletion_policy == QueueDeletionPolicy::Retain => {
                release(queue, context).await.err()
            }
            true => {
                let message = format!("{}; to delete only the resource, set deletionPolicy to Retain", verdict.message);
                Some(Verdict { reason: "DeletionWaits", message, ..verdict.clone() })
            }
        };
        told.extend(verdict.map(|verdict| Told { queue: queue.clone(), verdict, held: None }));
    }
    told
}

/// The resources of a broker in the order of a round: a dead-letter queue is declared before the queues that name it, and deleted after
/// them. Among equals, the older one is first.
fn resources(broker: &Names, context: &Context) -> Vec<Arc<MqttQueue>> {
    let queues = context.caches.mqtt_queues.naming(broker);
    let mut queues: Vec<_> = queues.filter(|queue| !is_deleted(queue) || has_finalizer(queue)).collect();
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

fn is_deleted(queue: &MqttQueue) -> bool {
    queue.metadata.deletion_timestamp.is_some()
}

fn admin_url(broker: &MqttBroker, names: &Names, context: &Context) -> Option<String> {
    let (service, namespace, domain) = (names.admin_service(), &names.namespace, &context.settings.cluster_domain);
    broker.spec.monitoring.has_api_readers().then(|| format!("http://{service}.{namespace}.svc.{domain}:{ADMIN_PORT}"))
}
