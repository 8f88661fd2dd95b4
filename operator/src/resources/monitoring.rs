//! The collection of metrics, and readers of the admin API.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// Collection of the brokers' metrics.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Monitoring {
    /// Create a PodMonitor, if its CRD is installed.
    #[serde(default = "yes")]
    pub enabled: bool,

    /// Interval at which metrics are collected, such as `30s`. Defaults to the setting of Prometheus.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 2, max = 32))]
    #[x_kube(
        validation = Rule::new("self.matches('^([0-9]+(ms|s|m|h))+$')")
            .message("monitoring.interval must be a duration such as 30s")
    )]
    pub interval: Option<String>,

    /// Labels of the PodMonitor, by which Prometheus selects it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Namespaces whose pods may reach the admin API, such as that of KEDA. With any, the Service `NAME-admin` leads to it, and it
    /// accepts the key `read-token` of the Secret `NAME-admin-token`. That token changes nothing, but reads everything, messages too.
    /// Adding the first namespace or removing the last one restarts the brokers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 63), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")))]
    pub api_readers: Vec<String>,
}

impl Monitoring {
    /// Whether the brokers accept a token for reading.
    pub(crate) fn has_api_readers(&self) -> bool {
        !self.api_readers.is_empty()
    }
}

impl Default for Monitoring {
    fn default() -> Self {
        Self { enabled: true, interval: None, labels: BTreeMap::new(), api_readers: Vec::new() }
    }
}

fn yes() -> bool {
    true
}
