//! Evening out the connections of the nodes.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits::{
    REBALANCE_RATE_DEFAULT, REBALANCE_RATE_MAX, REBALANCE_RETURN_SECONDS_DEFAULT, REBALANCE_RETURN_SECONDS_MAX,
};

operations! {
    /// The connections and the share of each node, and the running or last rebalance.
    get_rebalance: GET "/rebalance" {
        answer: 200 Balance,
    }

    /// Disconnects clients of nodes above their share, without wills, until all are within 5 % of it.
    ///
    /// 409 if one runs or a node is not ready.
    begin_rebalance: POST "/rebalance" {
        body: RebalanceSettings,
        answer: 202 Balance,
        openapi: { "requestBody": { "required": false } },
    }

    /// Stops the rebalance, if one runs.
    stop_rebalance: DELETE "/rebalance" {
        answer: 200 Balance,
    }
}

/// How the connections are spread.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Balance {
    /// The nodes that have answered, ordered by name.
    pub nodes: Vec<NodeShare>,
    /// Each node has answered, and is within 5 % of its share, or within one connection.
    #[serde(default)]
    pub balanced: bool,
    /// The connections above the shares.
    #[serde(default)]
    pub surplus: u64,
    /// Why no client may be moved now.
    pub obstacle: Option<String>,
    /// The running or last rebalance.
    pub run: Option<RebalanceRun>,
    /// The members that did not answer in time, and are missing here.
    #[serde(default)]
    pub missing: Vec<String>,
}

/// The connections of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeShare {
    /// Its name.
    #[serde(default)]
    pub node: String,
    /// Those that it has.
    pub connections: u64,
    /// Those that it should have.
    pub share: u64,
}

/// A rebalance.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RebalanceRun {
    /// The node that runs it, and remembers it until its restart.
    #[serde(default)]
    pub node: String,
    /// Its state.
    pub state: RunState,
    /// Why it has ended.
    pub message: String,
    /// What was asked for.
    pub settings: RebalanceSettings,
    /// When it began.
    #[serde(default)]
    pub started_at_ms: u64,
    /// Null while it runs.
    pub ended_at_ms: Option<u64>,
    /// The connections of each node at its start.
    pub before: BTreeMap<String, u64>,
    /// The clients that it has disconnected.
    pub disconnects: u64,
}

enumeration! {
    /// The state of a rebalance.
    RunState {
        /// It disconnects clients, or waits for them.
        Running = "running",
        /// It has reached its goal.
        Balanced = "balanced",
        /// A request or a change of the cluster has ended it.
        Stopped = "stopped",
        /// The clients do not spread, so another attempt would fail too.
        Failed = "failed",
    }
}

/// How a rebalance works.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RebalanceSettings {
    /// Disconnects per second in the whole cluster.
    #[schemars(range(min = 1, max = REBALANCE_RATE_MAX))]
    pub rate: u32,
    /// It fails if the clients of a round are not back after so long.
    #[schemars(range(min = 1, max = REBALANCE_RETURN_SECONDS_MAX))]
    pub return_seconds: u32,
    /// Only clients whose sessions last a minute or longer are moved.
    pub persistent_only: bool,
    /// Marks the rebalances of the operator, which stops no others.
    pub automatic: bool,
}

impl Default for RebalanceSettings {
    fn default() -> RebalanceSettings {
        let (rate, return_seconds) = (REBALANCE_RATE_DEFAULT, REBALANCE_RETURN_SECONDS_DEFAULT);
        RebalanceSettings { rate, return_seconds, persistent_only: false, automatic: false }
    }
}
