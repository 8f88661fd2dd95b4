//! The PodDisruptionBudget of the brokers.

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};

/// Limit of brokers that may be evicted at the same time, for example when nodes are drained.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct DisruptionBudget {
    /// Create a PodDisruptionBudget. A single broker never has one.
    #[serde(default = "super::yes")]
    pub enabled: bool,

    /// The most brokers that may be evicted at once. It is never more than every shard can lose and keep its majority, but one at
    /// least; that is also the default. While a broker is away or catches up, the operator lowers it, down to zero.
    #[schemars(range(min = 1, max = 49))]
    pub max_unavailable: Option<i32>,
}

impl Default for DisruptionBudget {
    fn default() -> Self {
        Self { enabled: true, max_unavailable: None }
    }
}
