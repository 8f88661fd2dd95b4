//! Going on without members that are gone for good.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// What is lost if the cluster goes on without the members that cannot be reached.
    ///
    /// It has `needed`, `description`, `survivors`, `give_up` and `shards`.
    plan_recovery: GET "/recovery" {
        answer: 200 RecoveryPlan,
    }

    /// Goes on without the members that cannot be reached.
    ///
    /// Send `{"give_up": ["mqtt-1", "mqtt-2"]}`, all of them by name, or none if only volumes are lost; or, if nothing is left of the
    /// cluster, `{"begin_anew": true}`.
    begin_recovery: POST "/recovery" {
        body: RecoveryOrder,
        answer: 202 (),
    }
}

/// What a recovery would do.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RecoveryPlan {
    /// There is something to recover.
    pub needed: bool,
    /// What would be lost, or why nothing is to be recovered here.
    #[serde(default)]
    pub description: String,
    /// The members that would go on.
    #[serde(default)]
    pub survivors: Vec<String>,
    /// The members that would be given up.
    #[serde(default)]
    pub give_up: Vec<String>,
    /// What would become of the shards.
    #[serde(default)]
    pub shards: ShardLosses,
}

/// The number of shards by what a recovery would lose of them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ShardLosses {
    /// All shards.
    pub total: usize,
    /// Those that keep everything.
    pub whole: usize,
    /// Those that may lack the last messages.
    pub incomplete: usize,
    /// Those of which no replica is left.
    pub lost: usize,
}

/// The order to recover, with one of its two keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("oneOf" = [
    { "required": ["give_up"], "properties": { "give_up": { "type": "array" }, "begin_anew": { "const": false } } },
    { "required": ["begin_anew"], "properties": { "give_up": { "type": "null" }, "begin_anew": { "const": true } } },
]))]
pub struct RecoveryOrder {
    /// All members that cannot be reached, by name; none if only volumes are lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub give_up: Option<Vec<String>>,
    /// Nothing is left of the cluster, and this node shall bootstrap an empty one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub begin_anew: bool,
}
