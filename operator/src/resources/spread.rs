//! How the pods are spread over nodes and zones.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Spreading of the brokers over nodes and zones.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Spread {
    /// With `Required`, a broker waits for a node without another one, which also makes an autoscaler add a node.
    #[serde(default)]
    pub nodes: Spreading,

    /// With `Required`, brokers are divided evenly among at least three zones, and one that would upset this waits.
    #[serde(default)]
    pub zones: Spreading,
}

/// How strictly pods are kept apart.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Spreading {
    /// Where that is possible.
    #[default]
    Preferred,
    /// Always.
    Required,
}
