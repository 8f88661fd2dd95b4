//! What the reconciles of all resources share.

use std::sync::Arc;

use jiff::Timestamp;
use kube::{Client, Resource};

use crate::{
    api::MqttBroker,
    broker::{
        apply::{AppliedVersions, OwnerRefusals},
        observe::{Caches, Memory},
    },
    broker_client::BrokerClient,
    kubernetes::event::{Event, Recorder},
    queues::Schedule,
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
    pub queue_schedule: Schedule,
    /// The metrics of the operator.
    pub metrics: Metrics,
    /// The clock.
    pub now: fn() -> Timestamp,
}

impl Context {
    /// Writes an Event about a broker, unless it repeats the last one of its subject.
    pub(crate) async fn record(&self, broker: &MqttBroker, event: Event) {
        self.recorder.tell(&broker.object_ref(&()), event, &self.metrics, (self.now)()).await;
    }
}
