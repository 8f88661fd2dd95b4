//! Watches the resource and all objects that belong to it, fills the caches, and starts a reconcile after a change.
//! Only the Jobs of `backups` are polled for. Deliberately absent: the reconcile itself.

mod context;

use std::{fmt::Debug, sync::Arc, time::Duration};

use futures_util::{
    FutureExt, Stream, StreamExt,
    future::{BoxFuture, Shared, join_all},
    stream,
};
use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    runtime::{
        Controller, WatchStreamExt,
        controller::{self, Action},
        predicates,
        reflector::{ObjectRef, Store, store::Writer},
        watcher,
    },
};
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, watch};

pub(crate) use self::context::Context;
use crate::{
    backups, bridges,
    broker::{
        apply::{AppliedVersions, OwnerRefusals},
        names::{Names, WATCH_SELECTOR, broker_of},
        observe::{Caches, Memory},
        reconcile::{Error, reconcile, tell_unreadable},
        stored::Stored,
        zones,
    },
    broker_client::BrokerClient,
    kubernetes::{
        certificate::Certificate,
        event::Recorder,
        kind::{self, Kind},
        pod_monitor::PodMonitor,
        schedule::Schedule,
        watched::{self, Watched},
    },
    queues,
    recent::RecentMap,
    settings::Settings,
    telemetry::Metrics,
    users::{self, Connections, Hashes},
};

/// Number of resources that are reconciled at the same time.
const CONCURRENCY: u16 = 8;
/// Changes within this time cause a single reconcile.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Wait after the first failure.
const BACKOFF_FIRST: Duration = Duration::from_secs(1);
/// Longest wait after repeated failures.
const BACKOFF_MAX: Duration = Duration::from_secs(60);

/// The namespaces that the operator watches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All namespaces.
    All,
    /// Only these namespaces.
    Namespaces(Vec<String>),
}

/// Everything that the operator depends on.
#[derive(Clone)]
pub struct Dependencies {
    /// The client of the API server.
    pub client: Client,
    /// The client of the brokers.
    pub brokers: BrokerClient,
    /// The settings of the operator.
    pub settings: Settings,
    /// The name of this instance of the operator, which signs its Events.
    pub instance: String,
    /// The metrics of the operator.
    pub metrics: Metrics,
    /// The clock.
    pub now: fn() -> Timestamp,
}

/// Runs until `stop` is true, then completes the current reconciles.
pub async fn run(dependencies: Dependencies, scope: Scope, stop: watch::Receiver<bool>) {
    let namespaces: Vec<Option<String>> = match scope {
        Scope::All => vec![None],
        Scope::Namespaces(namespaces) => namespaces.into_iter().map(Some).collect(),
    };
    let recorder = Arc::new(Recorder::new(dependencies.client.clone(), dependencies.instance.clone()));
    let controllers = namespaces
        .iter()
        .map(|namespace| run_one(dependencies.clone(), namespace.clone(), &namespaces, recorder.clone(), stop.clone()));
    join_all(controllers).await;
}

async fn run_one(
    dependencies: Dependencies,
    namespace: Option<String>,
    watched: &[Option<String>],
    recorder: Arc<Recorder>,
    mut stop: watch::Receiver<bool>,
) {
    let Dependencies { client, brokers, settings, instance: _, metrics, now } = dependencies;
    let watches = Watches { client: client.clone(), namespace: namespace.clone() };
    let (resources, resource_changes) =
        reflect(watcher(watches.api::<Stored>(), watcher::Config::default()).default_backoff());
    metrics.export(resources.clone());
    let (stateful_sets, stateful_set_changes) = watches.start::<StatefulSet>();
    let (services, service_changes) = watches.start::<Service>();
    let (config_maps, config_map_changes) = watches.start::<ConfigMap>();
    let (secrets, secret_changes) = watches.start::<Secret>();
    let (disruption_budgets, disruption_budget_changes) = watches.start::<PodDisruptionBudget>();
    let (network_policies, network_policy_changes) = watches.start::<NetworkPolicy>();
    let (service_accounts, service_account_changes) = watches.start::<ServiceAccount>();
    let pod_monitor_kind = Kind::optional("PodMonitor");
    let (pod_monitors, pod_monitor_changes) =
        reflect(pod_monitor_kind.clone().watch(watches.api::<PodMonitor>(), labelled()));
    let certificate_kind = Kind::optional("Certificate");
    let (certificates, certificate_changes) =
        reflect(certificate_kind.clone().watch(watches.api::<Certificate>(), labelled()));
    let (mqtt_users, mqtt_user_changes) = Watched::watch(&client, watched);
    let (mqtt_queues, mqtt_queue_changes) = Watched::watch(&client, watched);
    let mqtt_queue_changes = stream::select(mqtt_queue_changes, queues::reminders(mqtt_queues.clone()).map(Ok));
    let (mqtt_bridges, mqtt_bridge_changes) = Watched::watch(&client, watched);
    let (pods, pod_changes) = watches.start::<Pod>();
    let pods_changed = Arc::new(Notify::new());
    let pod_changes = pod_changes.inspect({
        let pods_changed = pods_changed.clone();
        move |_| pods_changed.notify_one()
    });
    // Nodes belong to no namespace, so only an operator of all namespaces has a right to them.
    let may_read_nodes = namespace.is_none();
    let (claims, claim_changes) = watches.start::<PersistentVolumeClaim>();

    let caches = Caches {
        stateful_sets,
        services,
        config_maps,
        secrets,
        disruption_budgets,
        network_policies,
        service_accounts,
        pod_monitors,
        pod_monitor_kind: pod_monitor_kind.clone(),
        certificates,
        certificate_kind: certificate_kind.clone(),
        mqtt_users,
        mqtt_queues,
        mqtt_bridges,
        pods,
        claims,
    };
    let context = Arc::new(Context {
        client,
        caches,
        brokers,
        settings,
        recorder,
        memory: Memory::default(),
        applied_versions: AppliedVersions::default(),
        owner_refusals: OwnerRefusals::default(),
        hashes: Hashes::default(),
        connections: Connections::default(),
        queue_schedule: Schedule::default(),
        bridge_schedule: Schedule::default(),
        metrics,
        now,
    });
    let failures = Arc::new(Failures::default());
    let told_context = context.clone();
    let told_context = &told_context;
    // A cache wakes only the last of those who wait for it to be filled, so all reconciles wait for one future.
    let filled = {
        let caches = context.caches.clone();
        async move { caches_filled(&caches).await }.boxed().shared()
    };

    let backups = Box::pin(backups::run(&watches, watched, filled.clone(), context.clone()));

    let controller = Controller::for_stream(resource_changes, resources)
        .with_config(controller::Config::default().concurrency(CONCURRENCY).debounce(DEBOUNCE))
        .owns_stream(stateful_set_changes)
        .owns_stream(service_changes)
        .owns_stream(config_map_changes)
        .owns_stream(disruption_budget_changes)
        .owns_stream(network_policy_changes)
        .owns_stream(service_account_changes)
        .owns_stream(pod_monitor_changes)
        .reconcile_all_on(pod_monitor_kind.installed())
        .watches_stream(certificate_changes, of_instance)
        .reconcile_all_on(certificate_kind.installed())
        // The StatefulSet owns pods, and claims and a Secret may outlive the resource: their label says whose they are.
        .watches_stream(secret_changes, of_instance)
        .watches_stream(mqtt_user_changes, {
            let (namespace, watched) = (namespace.clone(), watched.to_vec());
            move |user| watched::broker_of(&user, namespace.as_deref(), &watched)
        })
        .watches_stream(mqtt_bridge_changes, {
            let (namespace, watched) = (namespace.clone(), watched.to_vec());
            move |bridge| watched::broker_of(&bridge, namespace.as_deref(), &watched)
        })
        .watches_stream(mqtt_queue_changes, {
            let watched = watched.to_vec();
            move |queue| watched::broker_of(&queue, namespace.as_deref(), &watched)
        })
        .reconcile_on(context.hashes.changes())
        .watches_stream(pod_changes, of_instance)
        .watches_stream(claim_changes, of_instance)
        .graceful_shutdown_on(async move {
            // An error means that the sender was dropped, which is a reason to stop too.
            let _ = stop.wait_for(|stop| *stop).await;
        })
        .run(
            {
                let failures = failures.clone();
                move |stored, context| reconcile_once_cached(stored, context, filled.clone(), failures.clone())
            },
            move |broker, error, context| error_policy(&broker, error, &context, &failures),
            context,
        )
        .for_each(|result| async move {
            match result {
                Ok((broker, _)) => tracing::debug!(%broker, "reconciled"),
                // Failed reconciles are logged where they are counted.
                Err(controller::Error::ReconcilerFailed(..)) => {}
                // The resource was deleted before the reconcile, or a user, a queue or a bridge names one that was never there.
                Err(controller::Error::ObjectNotFound(broker)) => {
                    let namespace = broker.namespace.clone().unwrap_or_default();
                    let names = Names { broker: broker.name.clone(), namespace };
                    told_context.hashes.forget(&names);
                    users::tell_orphans(&names, told_context).await;
                    queues::tell_orphans(&names, told_context).await;
                    bridges::tell_orphans(&names, told_context).await;
                }
                Err(error) => tracing::warn!(%error, "a reconcile could not start"),
            }
        });
    tokio::select! {
        // `biased` makes the order deterministic, for the simulation.
        biased;
        () = controller => {}
        () = backups => {}
        () = users::write_connections(told_context) => {}
        () = zones::follow(&pods_changed, may_read_nodes, told_context) => {}
    }
}

/// Reconciles only with complete caches: an object that is missing in an incomplete cache would be created again.
async fn reconcile_once_cached(
    stored: Arc<Stored>,
    context: Arc<Context>,
    filled: Shared<BoxFuture<'static, bool>>,
    failures: Arc<Failures>,
) -> Result<Action, Error> {
    if !filled.await {
        return Ok(Action::requeue(BACKOFF_FIRST));
    }
    let started = tokio::time::Instant::now();
    let key = stored.uid().unwrap_or_default();
    let result = match &*stored {
        Stored::Readable(broker) => reconcile(broker.clone(), context.clone()).await,
        Stored::Unreadable(unreadable) => tell_unreadable(unreadable, &context).await,
    };
    context.metrics.reconciled(started.elapsed());
    if result.is_ok() {
        failures.forget(&key);
    }
    result
}

async fn caches_filled(caches: &Caches) -> bool {
    // No `..`: forgetting a cache here does not compile.
    let Caches {
        stateful_sets,
        services,
        config_maps,
        secrets,
        disruption_budgets,
        network_policies,
        service_accounts,
        pod_monitors: _,
        pod_monitor_kind,
        certificates: _,
        certificate_kind,
        mqtt_users,
        mqtt_queues,
        mqtt_bridges,
        pods,
        claims,
    } = caches;
    // Their caches are filled when the kinds are known to be there.
    pod_monitor_kind.looked_for().await;
    certificate_kind.looked_for().await;
    mqtt_users.filled().await;
    mqtt_queues.filled().await;
    mqtt_bridges.filled().await;
    stateful_sets.wait_until_ready().await.is_ok()
        && services.wait_until_ready().await.is_ok()
        && config_maps.wait_until_ready().await.is_ok()
        && secrets.wait_until_ready().await.is_ok()
        && disruption_budgets.wait_until_ready().await.is_ok()
        && network_policies.wait_until_ready().await.is_ok()
        && service_accounts.wait_until_ready().await.is_ok()
        && pods.wait_until_ready().await.is_ok()
        && claims.wait_until_ready().await.is_ok()
}

fn error_policy(broker: &Stored, error: &Error, context: &Context, failures: &Failures) -> Action {
    let (name, namespace) = (broker.name_any(), broker.namespace());
    if error.is_conflict() {
        tracing::debug!(name, namespace, "an object was outdated; reconciling again");
        return Action::requeue(BACKOFF_FIRST);
    }
    let wait = failures.next_wait(&broker.uid().unwrap_or_default());
    context.metrics.failed(error.reason());
    tracing::warn!(name, namespace, %error, again_in = ?wait, "reconcile failed");
    Action::requeue(wait)
}

/// Number of consecutive failures of each resource.
#[derive(Debug, Default)]
struct Failures(RecentMap<u32>);

impl Failures {
    /// Doubles the wait after each failure.
    fn next_wait(&self, key: &str) -> Duration {
        let failed = self.0.get(key).unwrap_or_default();
        self.0.insert(key.to_owned(), failed.saturating_add(1));
        BACKOFF_FIRST.saturating_mul(1 << failed.min(16)).min(BACKOFF_MAX)
    }

    fn forget(&self, key: &str) {
        self.0.remove(key);
    }
}

/// The watches in one scope.
pub(crate) struct Watches {
    pub client: Client,
    pub namespace: Option<String>,
}

impl Watches {
    /// Watches all objects of a kind with the operator's label; returns their cache and their changes.
    fn start<K: Child>(&self) -> (Store<K>, impl Stream<Item = Result<K, watcher::Error>> + Send + use<K>) {
        reflect(watcher(self.api::<K>(), labelled()).default_backoff())
    }

    pub(crate) fn api<K: Child>(&self) -> Api<K> {
        match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }
}

/// What a child of an `MqttBroker` is to the watches.
pub(crate) trait Child:
    Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
}

impl<K> Child for K where
    K: Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static
{
}

/// Only what carries our label.
fn labelled() -> watcher::Config {
    watcher::Config::default().labels(WATCH_SELECTOR)
}

/// A cache that a watch fills, and the changes that the watch tells of.
pub(crate) fn reflect<K: Child>(
    watch: impl Stream<Item = watcher::Result<watcher::Event<K>>> + Send,
) -> (Store<K>, impl Stream<Item = Result<K, watcher::Error>> + Send) {
    let writer = Writer::<K>::new(());
    let store = writer.as_reader();
    let changes = watch.modify(|object| object.managed_fields_mut().clear()).reflect(writer);
    (store, changes_in_cache(changes).predicate_filter(predicates::resource_version, Default::default()))
}

/// The changes that a watch tells of, each when its cache has it. A list is in the cache only when all of it was read: a reconcile before
/// that would not find a new resource, and nothing would start another.
///
/// Errors end here, since the controller stops listening to all watches for a while after an error of one. Each watch waits by itself.
pub(crate) fn changes_in_cache<K: Child>(
    events: impl Stream<Item = watcher::Result<watcher::Event<K>>> + Send,
) -> impl Stream<Item = Result<K, watcher::Error>> + Send {
    let mut listed = Vec::new();
    events.flat_map(move |event| {
        let changed = match event {
            Ok(watcher::Event::Init) => {
                listed.clear();
                Vec::new()
            }
            Ok(watcher::Event::InitApply(object)) => {
                listed.push(object);
                Vec::new()
            }
            Ok(watcher::Event::InitDone) => std::mem::take(&mut listed),
            Ok(watcher::Event::Apply(object) | watcher::Event::Delete(object)) => vec![object],
            Err(error) => {
                if !kind::is_missing(&error) {
                    tracing::warn!(%error, "a watch failed; restarting it");
                }
                Vec::new()
            }
        };
        stream::iter(changed.into_iter().map(Ok))
    })
}

fn of_instance(object: impl Resource) -> Option<ObjectRef<Stored>> {
    let instance = broker_of(object.labels())?.clone();
    let namespace = object.namespace()?;
    Some(ObjectRef::new(&instance).within(&namespace))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use watcher::Event::{Apply, Delete, Init, InitApply, InitDone};

    use super::*;

    #[tokio::test]
    async fn a_change_is_told_when_the_cache_has_it_and_an_error_is_not() {
        let pod = |name: &str, version: &str| -> Pod {
            serde_json::from_value(json!({"metadata": {"name": name, "namespace": "ns", "resourceVersion": version}}))
                .unwrap()
        };
        let events = [
            Ok(Init),
            Ok(InitApply(pod("a", "1"))),
            Err(watcher::Error::NoResourceVersion),
            Ok(Init),
            Ok(InitApply(pod("a", "1"))),
            Ok(InitApply(pod("b", "2"))),
            Ok(InitDone),
            Ok(Apply(pod("c", "3"))),
            Ok(Delete(pod("c", "4"))),
        ];
        let (cache, changes) = reflect(stream::iter(events));
        let told = changes.map(|pod| {
            let pod = pod.unwrap();
            (pod.name_any(), cache.get(&ObjectRef::from_obj(&pod)).is_some())
        });
        let told: Vec<(String, bool)> = told.collect().await;
        let expected = [("a", true), ("b", true), ("c", true), ("c", false)];
        assert_eq!(told, expected.map(|(name, is_cached)| (name.to_owned(), is_cached)));
    }

    #[test]
    fn tries_come_further_and_further_apart_until_one_succeeds() {
        let failures = Failures::default();
        let seconds: Vec<u64> = (0..9).map(|_| failures.next_wait("a").as_secs()).collect();
        assert_eq!(seconds, [1, 2, 4, 8, 16, 32, 60, 60, 60]);
        failures.forget("a");
        assert_eq!(failures.next_wait("a"), BACKOFF_FIRST);
    }
}
