//! The `MqttUser`s, `MqttQueue`s and `MqttBridge`s of all namespaces that the operator watches. A broker may have some of others than its
//! own.

use std::{
    collections::BTreeMap,
    future::ready,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use futures_util::{
    Stream, StreamExt,
    future::{BoxFuture, join_all},
    stream,
};
use kube::{
    Api, Client, ResourceExt,
    runtime::{
        WatchStreamExt,
        reflector::{ObjectRef, Store, store::Writer},
        watcher,
    },
};
use serde::Serialize;

use crate::{
    broker::{names::Names, stored::Stored},
    controller::{Child, changes_in_cache},
    kubernetes::kind::Kind,
    resources::{BrokerRef, MqttBridge, MqttQueue, MqttUser},
};

/// A resource that names a broker, and is looked after together with it.
pub(crate) trait Dependent: Child + Serialize {
    /// Its kind, which the API server may not know.
    fn watched_kind() -> Kind;
    fn broker_ref(&self) -> &BrokerRef;
    /// Removes what changes all the time and asks for no reconcile.
    fn forget_figures(&mut self);
}

impl Dependent for MqttUser {
    fn watched_kind() -> Kind {
        Kind::wanted("MqttUser")
    }

    fn broker_ref(&self) -> &BrokerRef {
        &self.spec.broker_ref
    }

    fn forget_figures(&mut self) {
        if let Some(status) = &mut self.status {
            status.connections = None;
        }
    }
}

impl Dependent for MqttQueue {
    /// Brokers keep a queue whose resource is not seen, so nothing has to wait for a missing permission.
    fn watched_kind() -> Kind {
        Kind::optional("MqttQueue")
    }

    fn broker_ref(&self) -> &BrokerRef {
        &self.spec.broker_ref
    }

    fn forget_figures(&mut self) {
        self.status = None;
    }
}

impl Dependent for MqttBridge {
    /// `helm upgrade` installs no new definition.
    fn watched_kind() -> Kind {
        Kind::optional("MqttBridge")
    }

    fn broker_ref(&self) -> &BrokerRef {
        &self.spec.broker_ref
    }

    fn forget_figures(&mut self) {
        self.status = None;
    }
}

/// The resources of a kind, in a cache for each namespace.
#[derive(Clone)]
pub(crate) struct Watched<K: Dependent>(Vec<(Kind, Store<K>)>);

impl<K: Dependent> Watched<K> {
    /// Watches those in these namespaces; `None` stands for all. Returns their caches and their changes.
    pub(crate) fn watch(
        client: &Client,
        namespaces: &[Option<String>],
    ) -> (Self, impl Stream<Item = Result<K, watcher::Error>> + Send + use<K>) {
        let watches = namespaces.iter().map(|namespace| {
            let api: Api<K> = match namespace {
                Some(namespace) => Api::namespaced(client.clone(), namespace),
                None => Api::all(client.clone()),
            };
            let kind = K::watched_kind();
            let writer = Writer::<K>::new(());
            let store = writer.as_reader();
            let mut seen = Seen::default();
            let events = kind
                .clone()
                .watch(api, watcher::Config::default())
                .modify(|one| one.managed_fields_mut().clear())
                .reflect(writer)
                .filter(move |event| ready(event.as_ref().map_or(true, |event| seen.is_news(event))));
            ((kind, store), changes_in_cache(events).boxed())
        });
        let (caches, changes): (Vec<_>, Vec<_>) = watches.unzip();
        (Self(caches), stream::select_all(changes))
    }

    /// A single cache, which somebody else fills.
    #[cfg(test)]
    pub(crate) fn of(store: Store<K>) -> Self {
        let kind = K::watched_kind();
        kind.note(true);
        Self(vec![(kind, store)])
    }

    /// Says what its watches would have found out.
    #[cfg(test)]
    pub(crate) fn note_listed(&self, has_listed: bool) {
        self.0.iter().for_each(|(kind, _)| kind.note(has_listed));
    }

    /// Waits until the caches are filled, or the kind is known to be missing.
    pub(crate) fn filled(&self) -> BoxFuture<'static, ()> {
        let caches = self.0.clone();
        Box::pin(async move {
            join_all(caches.iter().map(|(kind, _)| kind.looked_for())).await;
        })
    }

    /// Whether a resource that is in no cache does not exist. That is not so while a watch has not listed them.
    pub(crate) fn is_complete(&self) -> bool {
        self.0.iter().all(|(kind, _)| kind.is_known())
    }

    /// All of them, also those that are being deleted.
    pub(crate) fn all(&self) -> impl Iterator<Item = Arc<K>> {
        self.0.iter().flat_map(|(_, store)| store.state())
    }

    /// The one with this name in the namespace of another resource.
    pub(crate) fn beside(&self, other: &impl ResourceExt, name: &str) -> Option<K> {
        let wanted = ObjectRef::new(name).within(&other.namespace()?);
        self.0.iter().find_map(|(_, store)| store.get(&wanted)).map(Arc::unwrap_or_clone)
    }

    /// Those that name a broker, also those that are being deleted.
    pub(crate) fn naming(&self, broker: &Names) -> impl Iterator<Item = Arc<K>> {
        self.all().filter(move |one| named_broker(&**one) == *broker)
    }

    /// Those that name a broker and are not being deleted.
    pub(crate) fn of_broker(&self, broker: &Names) -> Vec<Arc<K>> {
        self.naming(broker).filter(|one| one.meta().deletion_timestamp.is_none()).collect()
    }
}

/// What was seen of each resource, by uid.
#[derive(Default)]
struct Seen(BTreeMap<String, u64>);

impl Seen {
    fn is_news<K: Dependent>(&mut self, event: &watcher::Event<K>) -> bool {
        match event {
            watcher::Event::Apply(one) | watcher::Event::InitApply(one) => {
                let fingerprint = fingerprint(one);
                self.0.insert(one.uid().unwrap_or_default(), fingerprint) != Some(fingerprint)
            }
            watcher::Event::Delete(one) => {
                self.0.remove(&one.uid().unwrap_or_default());
                true
            }
            // Those that were deleted while nobody watched are not told of.
            watcher::Event::Init => {
                self.0.clear();
                true
            }
            watcher::Event::InitDone => true,
        }
    }
}

/// Two versions of a resource that differ in nothing but their figures have the same.
pub(crate) fn fingerprint<K: Dependent>(resource: &K) -> u64 {
    let mut resource = resource.clone();
    resource.meta_mut().resource_version = None;
    resource.forget_figures();
    let mut hasher = DefaultHasher::new();
    // Plain data can always be JSON.
    serde_json::to_vec(&resource).unwrap_or_default().hash(&mut hasher);
    hasher.finish()
}

/// The broker that a resource names, if it is up to the controller of the namespace `own` to look after the resource. One that names a
/// broker which no controller sees is told so by that of its own namespace.
pub(crate) fn broker_of(
    resource: &impl Dependent,
    own: Option<&str>,
    watched: &[Option<String>],
) -> Option<ObjectRef<Stored>> {
    let Names { broker, namespace } = named_broker(resource);
    let is_seen = watched.iter().flatten().any(|watched| *watched == namespace);
    let responsible = if is_seen { Some(namespace.clone()) } else { resource.namespace() };
    let is_ours = own.is_none() || responsible.as_deref() == own;
    is_ours.then(|| ObjectRef::new(&broker).within(&namespace))
}

pub(crate) fn named_broker(resource: &impl Dependent) -> Names {
    let named = resource.broker_ref();
    Names {
        broker: named.name.clone(),
        namespace: named.namespace.clone().or(resource.namespace()).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixtures::user, resources::MqttUserStatus};

    #[test]
    fn a_number_of_connections_is_no_news() {
        let mut seen = Seen::default();
        let mut user = (*user("ann", "{}")).clone();
        assert!(seen.is_news(&watcher::Event::Apply(user.clone())));
        user.status = Some(MqttUserStatus { observed_generation: Some(1), ..MqttUserStatus::default() });
        assert!(seen.is_news(&watcher::Event::Apply(user.clone())));
        user.status.as_mut().unwrap().connections = Some(7);
        user.metadata.resource_version = Some("8".to_owned());
        assert!(!seen.is_news(&watcher::Event::Apply(user.clone())));
        user.spec.deny.push("a".to_owned());
        assert!(seen.is_news(&watcher::Event::Apply(user.clone())));
        assert!(seen.is_news(&watcher::Event::Delete(user.clone())));
        assert!(seen.is_news(&watcher::Event::Apply(user)), "it was made again");
    }

    #[test]
    fn one_controller_looks_after_each_user() {
        let watched = ["ns", "other"].map(|name| Some(name.to_owned()));
        let mut user = (*user("ann", "{}")).clone();
        user.metadata.namespace = Some("other".to_owned());
        for (broker, responsible) in [("ns", "ns"), ("other", "other"), ("unseen", "other")] {
            user.spec.broker_ref.namespace = Some(broker.to_owned());
            for own in ["ns", "other"] {
                let found = broker_of(&user, Some(own), &watched);
                assert_eq!(found.is_some(), own == responsible, "{own} for a broker in {broker}");
                assert!(found.is_none_or(|found| found.namespace.as_deref() == Some(broker)));
            }
            assert!(broker_of(&user, None, &[None]).is_some());
        }
    }
}
