//! What the reconciles of all resources share.

use std::sync::Arc;

use jiff::Timestamp;
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::Serialize;
use serde_json::Value;

use super::Child;
use crate::{
    broker::{
        apply::{AppliedVersions, OwnerRefusals},
        observe::{Caches, Memory},
    },
    broker_client::BrokerClient,
    kubernetes::{
        api_error,
        event::{Event, Recorder},
        schedule::Schedule,
        status,
    },
    queues::Findings,
    settings::Settings,
    telemetry::Metrics,
    users::{Connections, Hashes},
};

/// Everything that a reconcile depends on.
pub(crate) struct Context {
    /// The client of the API server.
    pub client: Client,
    /// The caches, filled by the watches.
    pub caches: Caches,
    /// The client of the brokers.
    pub brokers: BrokerClient,
    /// The settings of the operator.
    pub settings: Settings,
    /// Writes Events.
    pub recorder: Arc<Recorder>,
    /// What earlier reconciles have observed.
    pub memory: Memory,
    /// The versions that were applied before.
    pub applied_versions: AppliedVersions,
    /// The changes of owners that the API server has refused.
    pub owner_refusals: OwnerRefusals,
    /// The passwords of users, and their hashes.
    pub hashes: Hashes,
    /// The connections of users that their statuses are still to say.
    pub connections: Connections,
    /// When the message queues of each broker are looked after next.
    pub queue_schedule: Schedule<Findings>,
    /// The same for its bridges.
    pub bridge_schedule: Schedule<()>,
    /// The metrics of the operator.
    pub metrics: Metrics,
    /// The clock.
    pub now: fn() -> Timestamp,
}

impl Context {
    /// The objects of a kind in a namespace.
    pub(crate) fn api<K: Child>(&self, namespace: &str) -> Api<K> {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// The objects of a kind in the namespace of another.
    pub(crate) fn beside<K: Child>(&self, resource: &impl ResourceExt) -> Api<K> {
        self.api(&resource.namespace().unwrap_or_default())
    }

    /// Sends a merge patch for an object, and counts the write.
    pub(crate) async fn merge<K: Child>(&self, object: &K, patch: Value) -> kube::Result<K> {
        let api = self.beside::<K>(object);
        let merged = api.patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(patch)).await?;
        self.metrics.wrote(&K::kind(&()));
        Ok(merged)
    }

    /// Writes the status of a user, a queue or a bridge, and says whether it could. A failure is only logged: the next round tries again.
    pub(crate) async fn write_status<K: Child>(&self, resource: &K, status: &impl Serialize) -> bool {
        let (kind, name, namespace) = (K::kind(&()), resource.name_any(), resource.namespace().unwrap_or_default());
        let written = status::apply(&self.api::<K>(&namespace), &name, None, status).await;
        match &written {
            Ok(_) => self.metrics.wrote(&kind),
            // It was deleted meanwhile.
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            Err(error) => {
                tracing::warn!(%kind, name, namespace, error = api_error::in_words(error), "a status can't be written")
            }
        }
        written.is_ok()
    }

    /// Writes an Event about a resource, unless it repeats the last one of its subject.
    pub(crate) async fn record<K: Child>(&self, resource: &K, event: Event) {
        self.recorder.tell(&resource.object_ref(&()), event, &self.metrics, (self.now)()).await;
    }
}
