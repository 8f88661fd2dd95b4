//! `/api/v1/rebalance` of the brokers.

use std::{collections::BTreeMap, net::IpAddr};

use hyper::{Method, body::Bytes};
use serde::{Deserialize, Serialize};

use super::{BrokerClient, BrokerError};

const PATH: &str = "/api/v1/rebalance";

/// How the connections are spread.
#[derive(Debug, Deserialize)]
pub(crate) struct Balance {
    pub nodes: Vec<NodeShare>,
    /// Why no client may be moved now.
    pub obstacle: Option<String>,
    /// The running or last rebalance.
    pub run: Option<Run>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct NodeShare {
    pub connections: i64,
    pub share: i64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Run {
    pub state: RunState,
    pub message: String,
    pub settings: RunSettings,
    pub ended_at_ms: Option<i64>,
    /// The connections of each broker at its start.
    pub before: BTreeMap<String, i64>,
    pub disconnects: i64,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RunState {
    Running,
    Balanced,
    Stopped,
    #[serde(other)]
    Failed,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub(crate) struct RunSettings {
    pub rate: i64,
    pub return_seconds: i64,
    pub persistent_only: bool,
    /// The operator has begun it.
    pub automatic: bool,
}

impl BrokerClient {
    pub(crate) async fn balance(&self, broker: IpAddr, token: &str) -> Result<Balance, BrokerError> {
        self.read(broker, token, PATH).await
    }

    pub(crate) async fn begin_rebalance(
        &self,
        broker: IpAddr,
        token: &str,
        settings: RunSettings,
    ) -> Result<(), BrokerError> {
        let body = Bytes::from(serde_json::json!(settings).to_string());
        self.request(broker, token, Method::POST, PATH, body).await.map(drop)
    }

    pub(crate) async fn stop_rebalance(&self, broker: IpAddr, token: &str) -> Result<(), BrokerError> {
        self.request(broker, token, Method::DELETE, PATH, Bytes::new()).await.map(drop)
    }
}
