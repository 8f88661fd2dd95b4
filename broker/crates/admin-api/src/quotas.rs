//! Quotas, which limit what some sessions, message queues and retained messages store together.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// The quotas, each with what it stores in the whole cluster. 503 without a majority.
    list_quotas: GET "/quotas" {
        answer: 200 QuotaList,
    }
}

/// All quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct QuotaList {
    /// In the order of the configuration.
    pub quotas: Vec<Quota>,
}

/// A quota and its use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Quota {
    /// Its name.
    pub name: String,
    /// What it may store, counted for one replica.
    pub bytes_max: u64,
    /// What it stores, with history.
    pub used_bytes: u64,
    /// At 100, publishers of MQTT 5.0 are refused, and those of 3.1.1 wait. History gives way, and does not count here.
    pub fill_percent: u64,
    /// Messages that queues have lost to it under releases before 0.8.
    pub dropped_messages: u64,
    /// Messages that it has refused.
    pub refused_messages: u64,
    /// It has refused messages within the last minute.
    pub losing: bool,
}
