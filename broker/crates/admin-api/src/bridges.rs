//! Bridges. Each reports its status in a retained message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the topic of a bridge's status begins with; its name follows.
pub const STATUS_TOPIC_PREFIX: &str = "$bridges/";

operations! {
    /// The bridges that have reported their status, with the backlog of each.
    ///
    /// One that has stopped is listed for as long as its group exists.
    list_bridges: GET "/bridges" {
        answer: 200 BridgeList,
    }
}

/// All bridges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BridgeList {
    /// Ordered by name.
    pub bridges: Vec<Bridge>,
}

/// A bridge, and the figures of its group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Bridge {
    /// The `name` of its configuration.
    pub name: String,
    /// What it has last reported.
    #[serde(flatten)]
    pub status: Status,
    /// The messages that it has yet to write; null if its group is missing, or a partition does not answer.
    pub backlog: Option<u64>,
    /// The age of the oldest of these; also null without a backlog.
    pub oldest_age_seconds: Option<u64>,
}

/// What a bridge says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "BridgeStatus")]
pub struct Status {
    /// The message queue that it reads.
    pub queue: String,
    /// Its group in that queue.
    pub group: String,
    /// Where it writes, for people and without credentials.
    pub target: String,
    /// Whether messages flow.
    pub state: State,
    /// Why they do not.
    pub error: Option<String>,
    /// The last error, which may have passed.
    pub last_error: Option<String>,
    /// When that occurred.
    pub last_error_at_ms: Option<u64>,
}

/// Whether messages flow through a bridge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "BridgeState")]
pub enum State {
    /// It connects.
    Starting,
    /// It reads all partitions, and its target answers.
    Running,
    /// Its target or its queue is unavailable. The messages wait in the queue.
    Waiting,
    /// Its target has lost messages that the queue no longer keeps. A seek of its group accepts the loss.
    Gap,
    /// Its process has ended, or has lost the broker.
    Stopped,
    /// A state of a newer bridge.
    #[default]
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}
