//! The released types of the client, and the methods that take or return them. Each is made from its type of `mqtt_admin_api`, which
//! this crate does not export.

pub(crate) mod cluster;

use std::net::IpAddr;

use mqtt_admin_api::message_queues;
use serde::{Deserialize, Serialize};

use self::cluster::Cluster;
use super::resources::{Queues, Released};
use crate::broker_client::{BrokerClient, BrokerError, QueueLimits, backlog_path};

/// A queue as it is declared. The fields mean what those of [`crate::api::MqttQueueSpec`] do.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(transparent)]
pub struct Declaration(message_queues::Declaration);

/// A [`crate::api::Keep`].
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(transparent)]
pub struct KeepDeclaration(message_queues::Keep);

/// A [`crate::api::Group`].
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq)]
#[serde(transparent)]
pub struct GroupDeclaration(message_queues::GroupDeclaration);

/// A queue that the brokers have. Its figures are missing while a partition does not answer.
#[derive(Clone, Debug, Deserialize, PartialEq)]
#[serde(transparent)]
pub struct HeldQueue(message_queues::MessageQueue);

/// The figures of a group.
#[derive(Clone, Debug, Deserialize, PartialEq)]
#[serde(transparent)]
pub struct GroupFigures(message_queues::GroupFigures);

impl Eq for Declaration {}
impl Eq for KeepDeclaration {}
impl Eq for GroupDeclaration {}
impl Eq for GroupFigures {}

impl HeldQueue {
    /// The path at which the admin API serves its backlog.
    pub fn backlog_path(&self) -> String {
        backlog_path(&self.0.name)
    }
}

impl BrokerClient {
    /// Asks all of them how the cluster is. The first that knows decides, then one that belongs to a founded cluster.
    pub async fn cluster(&self, brokers: &[IpAddr], token: &str) -> Result<Cluster, BrokerError> {
        self.get_cluster(brokers, token).await.map(Cluster::from)
    }

    /// All message queues of the cluster.
    pub async fn message_queues(&self, broker: IpAddr, token: &str) -> Result<Vec<HeldQueue>, BrokerError> {
        Ok(self.list_queues(broker, token).await?.into_iter().map(HeldQueue).collect())
    }

    /// Creates or changes a queue. With `discard`, a group may be removed although it has a backlog.
    pub async fn declare_queue(
        &self,
        broker: IpAddr,
        token: &str,
        name: &str,
        declaration: &Declaration,
        discard: bool,
    ) -> Result<HeldQueue, BrokerError> {
        self.declare(broker, token, name, &declaration.0, discard).await.map(HeldQueue)
    }
}

impl QueueLimits {
    /// The limits of a resource. Those that are unset stand for the disk, or else get their former defaults.
    pub fn of(queues: &Queues, unset_is_unlimited: bool) -> Self {
        Self::new(&queues.to_working(), unset_is_unlimited)
    }
}

impl From<&Queues> for QueueLimits {
    fn from(queues: &Queues) -> Self {
        Self::from(&queues.to_working())
    }
}
