//! Automatic rebalancing of connections.

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};

/// Whether and how the operator evens out the connections of the brokers. A change restarts no pod.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Rebalance {
    /// Brokers with more than their share disconnect clients, without their wills, until the Service has spread them evenly. Nothing
    /// moves during a roll, during scaling, or while the cluster is degraded. Defaults to false.
    pub enabled: Option<bool>,

    /// A rebalance begins when a broker differs from its share by more than this, and by more than two connections. Defaults to 20.
    #[schemars(range(min = 10, max = 99))]
    pub threshold_percent: Option<i64>,

    /// The most disconnects per second, of all brokers together. Defaults to 100.
    #[schemars(range(min = 1, max = 10_000))]
    pub rate: Option<i64>,

    /// A rebalance fails if disconnected clients are not back after so long. Defaults to 30.
    #[schemars(range(min = 1, max = 3600))]
    pub return_seconds: Option<i64>,

    /// Only clients with persistent sessions are moved. Defaults to false, with which they go first.
    pub persistent_only: Option<bool>,
}
