//! The rollback of a roll that fails, and the finalization of an upgrade, after which brokers of the previous release can't run any more.

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a roll that fails is rolled back, and how an upgrade of the brokers is finalized. Until then, the previous image can be set again.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Upgrade {
    /// Who raises the cluster version. Defaults to `Automatic`.
    pub finalize: Option<Finalize>,

    /// Time for which all brokers must have run the new image and been healthy before the operator finalizes. Defaults to 300.
    #[schemars(range(min = 0, max = 2_592_000))]
    pub settle_seconds: Option<i64>,

    /// Time after which the brokers get their previous pod template back, if a new pod is missing or serves worse, and reports no
    /// progress. While no client is served, they get it back at once. It applies to every edit that replaces pods. Defaults to 600, and 0 turns the rollback off.
    #[schemars(range(min = 0, max = 2_592_000))]
    pub rollback_seconds: Option<i64>,
}

/// Who raises the cluster version: the operator (`Automatic`, the default), or the user with `mqtt-broker ctl finalize` (`Manual`).
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finalize {
    /// The operator.
    Automatic,
    /// The user.
    Manual,
}
