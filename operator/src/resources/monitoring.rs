//! The collection of metrics, and readers of the admin API.

use std::collections::BTreeMap;

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use serde::{Deserialize, Serialize};

/// Collection of the brokers' metrics.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
pub(crate) struct Monitoring {
    /// Create a PodMonitor, if its CRD is installed.
    #[serde(default = "super::yes")]
    pub enabled: bool,

    /// Interval at which metrics are collected, such as `30s`. Defaults to the setting of Prometheus.
    #[schemars(length(min = 2, max = 32))]
    #[x_kube(
        validation = Rule::new("self.matches('^([0-9]+(ms|s|m|h))+$')")
            .message("monitoring.interval must be a duration such as 30s")
    )]
    pub interval: Option<String>,

    /// Labels of the PodMonitor, by which Prometheus selects it.
    pub labels: BTreeMap<String, String>,

    /// Namespaces whose pods may reach the admin API, such as that of KEDA. With any, the Service `NAME-admin` leads to it, and it
    /// accepts the key `read-token` of the Secret `NAME-admin-token`. That token changes nothing, but reads everything, messages too.
    /// Adding the first namespace or removing the last one restarts the brokers.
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
