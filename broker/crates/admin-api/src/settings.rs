//! The settings of a node and of the cluster.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::limits::UNLIMITED;

operations! {
    /// The limits of clients that are in force on this node, as the [configuration](configuration.md#limits) names them.
    get_limits: GET "/limits" {
        answer: 200 BTreeMap<String, u64>,
    }

    /// The limits of the queues of persistent sessions in the whole cluster, and what happens at them.
    ///
    /// They are `overflow` (`drop_oldest`, `drop_newest` or `refuse`), `messages_max`, `bytes_max`; the `classes` of sessions with other
    /// limits; and the limits `per_shard`. 1000000000000000 stands for what the disk holds.
    get_queue_limits: GET "/queues" {
        answer: 200 Queues,
    }

    /// Sets them at run time; the body has the same form, and what is left out is as by default.
    ///
    /// 409 for a value that needs a later cluster version.
    set_queue_limits: PUT "/queues" {
        body: QueuesWanted,
        answer: 200 Queues,
    }

    /// Reads configuration and files again: `reloaded`, `restart_needed`, `failed`.
    ///
    /// 422 if something failed.
    reload: POST "/reload" {
        answer: 200 Report,
        openapi: { "responses": { "422": {
            "description": "Something could not be read, and is as it was.",
            "content": { "application/json": { "schema": { "$ref": "#/components/schemas/Reload" } } },
        } } },
    }

    /// The result of the last reload, with `config_sha256` and `users_sha256`, the SHA-256 of the configuration and of the password file
    /// that were read.
    get_last_reload: GET "/reload" {
        answer: 200 Report,
    }

    /// 204 if the body would do as a configuration file, 422 and the error if not.
    check_config: POST "/config/check" {
        answer: 204 (),
        openapi: { "requestBody": {
            "description": "No body is an empty file.",
            "content": { "application/yaml": { "example": "limits: { receive_maximum: 100 }" } },
        } },
    }

    /// This API in the form of OpenAPI.
    get_open_api: GET "/openapi.json" {
        answer: 200 Map<String, Value>,
    }
}

/// The result of a reload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Reload")]
pub struct Report {
    /// SHA-256 of the configuration file that was read, by which the operator knows whether its latest version has arrived.
    pub config_sha256: Option<String>,
    /// SHA-256 of the password file that was read, or of its parts together, by which the operator knows whether a new user can
    /// connect.
    pub users_sha256: Option<String>,
    /// Settings that were read and are in force.
    #[serde(default)]
    pub reloaded: Vec<String>,
    /// Keys whose new values need a restart.
    #[serde(default)]
    pub restart_needed: Vec<String>,
    /// Keys whose values in the file are not in force and that no restart applies, each with the remedy. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
    /// Errors; the previous settings stay in force.
    pub failed: Vec<String>,
}

/// The limits of the queues of persistent sessions, and of shards.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Queues {
    /// What happens to a message for a queue at `messages_max` or `bytes_max`.
    pub overflow: OverflowPolicy,
    /// Messages in one queue.
    pub messages_max: u64,
    /// Size of those messages together.
    pub bytes_max: u64,
    /// Sessions with other limits. The first class that matches a session applies.
    pub classes: Vec<QueueClass>,
    /// The limits of each shard.
    pub per_shard: ShardLimits,
}

/// The limits of each shard.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ShardLimits {
    /// Client ids: persistent sessions and connected clients.
    pub sessions_max: u64,
    /// Size of the persistent sessions.
    pub sessions_bytes_max: u64,
    /// Retained messages.
    pub retained_messages_max: u64,
    /// Size of the retained messages.
    pub retained_bytes_max: u64,
    /// Size of all queues.
    pub queue_bytes_max: u64,
}

/// The limits that are asked for. What is left out is as by default. An empty list counts as an empty object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("type" = ["object", "array"], "maxItems" = 0))]
pub struct QueuesWanted {
    /// What happens to a message for a queue at `messages_max` or `bytes_max`.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "OverflowPolicy", extend("default" = "drop_oldest"))]
    pub overflow: Option<OverflowPolicy>,
    /// Messages in one queue.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 1, max = UNLIMITED))]
    pub messages_max: Option<u64>,
    /// Size of those messages together.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 1, max = UNLIMITED))]
    pub bytes_max: Option<u64>,
    /// Sessions with other limits. Each class has a name of its own, and the first that matches a session applies.
    #[schemars(length(max = 32), extend("uniqueItems" = true))]
    pub classes: Vec<QueueClass>,
    /// The limits of each shard.
    pub per_shard: ShardLimitsWanted,
}

/// The limits of each shard that are asked for. What is left out is as by default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(extend("type" = ["object", "array"], "maxItems" = 0))]
pub struct ShardLimitsWanted {
    /// Client ids: persistent sessions and connected clients.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 100, max = 8_000_000))]
    pub sessions_max: Option<u64>,
    /// Size of the persistent sessions.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 1_048_576, max = 8_589_934_592_u64))]
    pub sessions_bytes_max: Option<u64>,
    /// Retained messages.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 100, max = 5_000_000))]
    pub retained_messages_max: Option<u64>,
    /// Size of the retained messages.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 1_048_576, max = 1_073_741_824))]
    pub retained_bytes_max: Option<u64>,
    /// Size of all queues.
    #[serde(deserialize_with = "not_null", skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u64", range(min = 16_777_216, max = UNLIMITED))]
    pub queue_bytes_max: Option<u64>,
}

/// Sessions with limits of their own. A missing limit is that of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(extend("not" = { "properties": { "user": { "type": "null" }, "client_id": { "type": "null" } } }))]
pub struct QueueClass {
    /// Its name in the list of sessions and in the log.
    #[schemars(regex(pattern = "^[A-Za-z0-9_-]{1,63}$"))]
    pub name: String,
    /// A pattern, with `*` for any text. A class needs this, `client_id` or both.
    #[schemars(length(min = 1, max = 128))]
    pub user: Option<String>,
    /// A pattern, with `*` for any text.
    #[schemars(length(min = 1, max = 128))]
    pub client_id: Option<String>,
    /// What happens to a message for a full queue.
    pub overflow: Option<OverflowPolicy>,
    /// Messages in one queue.
    #[schemars(range(min = 1, max = UNLIMITED))]
    pub messages_max: Option<u64>,
    /// Size of those messages together.
    #[schemars(range(min = 1, max = UNLIMITED))]
    pub bytes_max: Option<u64>,
}

enumeration! {
    /// What happens to a message for a full queue.
    OverflowPolicy {
        /// The oldest messages make room for it.
        DropOldest = "drop_oldest",
        /// It is dropped, and its publisher gets a success.
        DropNewest = "drop_newest",
        /// It is not stored. If no queue takes it, its publisher gets an error.
        Refuse = "refuse",
    }
}

/// Reads a key that may be left out, but may not be null.
fn not_null<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}
