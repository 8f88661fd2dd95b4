//! What a broker says of itself.

use mqtt_admin_api::{node, settings::Report};
use serde::Deserialize;

use super::convert::{conversions, variants};

/// The result of a broker's last reload.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "Report")]
pub struct Reload {
    /// SHA-256 of the configuration file that was read.
    pub config_sha256: Option<String>,
    /// SHA-256 of the password file that was read; an older version doesn't say.
    pub users_sha256: Option<String>,
    /// Errors; the previous settings stay in force.
    pub failed: Vec<String>,
}

/// The state of a single broker.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(from = "node::Node")]
pub struct Node {
    /// Whether its volume holds nothing of any cluster; an older version can't say.
    pub empty: Option<bool>,
    /// Whether it has left its cluster for good: it serves nobody any more.
    pub left: bool,
    /// Why it is not ready, in its own words; empty when it is.
    pub not_ready: String,
    /// Whether its cluster awaits or receives a backup, and serves nobody until it has it.
    pub restoring: bool,
    /// Where it has its state; an older version doesn't say.
    pub engine: Engine,
    /// Whether its volume accepts writes.
    pub storage: Storage,
    /// How full its store is; an older version doesn't say.
    pub space: Option<Space>,
    /// What happens when its store is full; an older version doesn't say.
    #[doc(hidden)]
    pub outlook: Option<node::Outlook>,
    /// Whether it has lately refused work for lack of memory.
    pub memory_scarce: bool,
    /// The session that has last lost a message to its full queue, if that was lately.
    pub last_overflow: Option<Overflow>,
    /// What it has found about its certificates, refused connections and its probe; an older version doesn't say.
    #[doc(hidden)]
    pub faults: Vec<node::Fault>,
}

/// How full a broker's store is.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "node::Space")]
pub struct Space {
    /// Its size; 0 if that is unknown.
    pub size_bytes: i64,
    /// Bytes in use.
    pub used_bytes: i64,
    /// Free bytes.
    pub free_bytes: i64,
    /// At 100, the first message is dropped or refused.
    pub fill_percent: i64,
}

/// A session that has lost messages to its full queue.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "node::Overflow")]
pub struct Overflow {
    /// Its client id.
    pub client_id: String,
    /// All that it has lost.
    pub dropped_messages: u64,
    /// When it lost the last one (Unix time).
    pub at_ms: u64,
}

/// Where a broker has its state.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "String")]
pub enum Engine {
    /// On a volume.
    Files,
    /// In a PostgreSQL database.
    Postgres,
    /// In Redis or Valkey.
    Redis,
    /// Nobody says.
    #[default]
    Unknown,
}

/// Whether a broker's volume accepts writes.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "node::Storage")]
pub struct Storage {
    /// The state of the volume.
    pub state: StorageState,
    /// Details of a failure.
    pub reason: String,
}

/// The state of a broker's volume.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(from = "node::StorageState")]
pub enum StorageState {
    /// It accepts writes.
    #[default]
    Healthy,
    /// It is full; the broker tries again by itself.
    Full,
    /// It can't be written to for now, for another reason; the broker tries again by itself.
    Short,
    /// It has failed; the broker needs a restart.
    Failed,
    /// A state that this version of the operator does not know.
    Unknown,
}

impl Eq for Node {}

conversions! {
    Reload from Report as answer { config_sha256, users_sha256, failed; }
    Node from node::Node as answer {
        empty, left, not_ready, restoring, engine, storage, faults;
        space: answer.shortages.space.map(Space::from),
        outlook: answer.shortages.outlook,
        memory_scarce: answer.shortages.memory_scarce,
        last_overflow: answer.shortages.last_overflow.map(Overflow::from),
    }
    Space from node::Space as answer {
        ;
        size_bytes: answer.size_bytes.cast_signed(),
        used_bytes: answer.used_bytes.cast_signed(),
        free_bytes: answer.free_bytes.cast_signed(),
        fill_percent: answer.fill_percent.cast_signed(),
    }
    Overflow from node::Overflow as answer { client_id, dropped_messages, at_ms; }
    Storage from node::Storage as answer { state, reason; }
}

variants!(StorageState from node::StorageState { Healthy, Full, Short, Failed, Unknown });

#[doc(hidden)]
impl From<String> for Engine {
    fn from(name: String) -> Self {
        match name.as_str() {
            "files" => Self::Files,
            "postgres" => Self::Postgres,
            "redis" => Self::Redis,
            _ => Self::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_node_says_of_itself_is_read() {
        let node: Node = serde_json::from_str(
            r#"{"name":"mqtt-0","version":"0.1.0","ready":false,"not_ready":"drains","storage":{"state":"failed","reason":"sync failed"}}"#,
        )
        .unwrap();
        assert_eq!(node.storage, Storage { state: StorageState::Failed, reason: "sync failed".to_owned() });
        assert_eq!(node.not_ready, "drains");
        let newer: Node = serde_json::from_str(r#"{"storage":{"state":"tired"}}"#).unwrap();
        assert_eq!(newer.storage.state, StorageState::Unknown);
    }
}
