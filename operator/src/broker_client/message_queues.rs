//! Message queues in the brokers' admin API.

use std::{net::IpAddr, time::Duration};

use hyper::{Method, StatusCode, body::Bytes};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::{BrokerClient, BrokerError};

const PATH: &str = "/api/v1/message-queues";
/// A broker waits up to eight seconds for the partitions of a queue.
const TIMEOUT: Duration = Duration::from_secs(10);
/// All but the characters of a queue's name.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A queue as it is declared. The fields mean what those of [`crate::api::MqttQueueSpec`] do.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct Declaration {
    pub(crate) owner: Option<String>,
    pub(crate) filters: Vec<String>,
    pub(crate) dead_letters: bool,
    pub(crate) partitions: i32,
    pub(crate) store_qos0: bool,
    pub(crate) messages_max: Option<i64>,
    pub(crate) bytes_max: Option<i64>,
    pub(crate) overflow: String,
    pub(crate) keep: KeepDeclaration,
    pub(crate) groups: Vec<GroupDeclaration>,
}

/// A [`crate::api::Keep`].
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct KeepDeclaration {
    pub(crate) seconds: Option<i64>,
    pub(crate) bytes: Option<i64>,
}

/// A [`crate::api::Group`].
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct GroupDeclaration {
    pub(crate) name: String,
    pub(crate) order: String,
    pub(crate) ack_timeout_seconds: i32,
    pub(crate) prefetch: i32,
    pub(crate) deliveries_max: i32,
    pub(crate) dead_letter_queue: Option<String>,
    // Older brokers refuse these two keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) metadata: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) adaptive_prefetch: bool,
}

/// A queue that the brokers have. Its figures are missing while a partition does not answer.
#[derive(Clone, Debug, Deserialize, PartialEq)]
pub struct HeldQueue {
    pub(crate) name: String,
    pub(crate) declaration: Declaration,
    pub(crate) ready: bool,
    /// Why it is not ready.
    pub(crate) reason: Option<String>,
    /// Some partition has no room; an older version doesn't say.
    pub(crate) full: Option<bool>,
    pub(crate) refused: Option<u64>,
    pub(crate) backlog: Option<i64>,
    pub(crate) oldest_age_seconds: Option<f64>,
    pub(crate) members: Option<i64>,
    pub(crate) groups: Option<Vec<GroupFigures>>,
}

/// The figures of a group.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
pub struct GroupFigures {
    pub(crate) name: String,
    pub(crate) backlog: Option<i64>,
    pub(crate) members: Option<i64>,
}

#[derive(Deserialize)]
struct List {
    queues: Vec<HeldQueue>,
}

impl HeldQueue {
    /// The path at which the admin API serves its backlog.
    pub fn backlog_path(&self) -> String {
        format!("{}/backlog", path(&self.name, false))
    }
}

impl BrokerClient {
    /// All message queues of the cluster.
    pub async fn message_queues(&self, broker: IpAddr, token: &str) -> Result<Vec<HeldQueue>, BrokerError> {
        self.patient().read::<List>(broker, token, PATH).await.map(|list| list.queues)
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
        let body = Bytes::from(serde_json::json!(declaration).to_string());
        let answer = self.patient().request(broker, token, Method::PUT, &path(name, discard), body).await?;
        serde_json::from_slice(&answer).map_err(|error| BrokerError::Unreadable((broker, self.port).into(), error))
    }

    /// Deletes a queue; without `discard`, only an empty one. Can be repeated.
    pub async fn delete_queue(
        &self,
        broker: IpAddr,
        token: &str,
        name: &str,
        discard: bool,
    ) -> Result<(), BrokerError> {
        match self.patient().request(broker, token, Method::DELETE, &path(name, discard), Bytes::new()).await {
            Ok(_) | Err(BrokerError::Refused(_, StatusCode::NOT_FOUND, _)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn patient(&self) -> Self {
        Self { timeout: TIMEOUT, ..self.clone() }
    }
}

fn path(name: &str, discard: bool) -> String {
    format!("{PATH}/{}{}", utf8_percent_encode(name, ESCAPED), if discard { "?discard=true" } else { "" })
}
