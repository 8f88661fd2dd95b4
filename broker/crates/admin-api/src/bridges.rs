//! Bridges. Each reports its status in a retained message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::monitoring::Finding;

/// What the topic of a bridge's status begins with; its name follows.
pub const STATUS_TOPIC_PREFIX: &str = "$bridges/";

schemas! {
    BridgeName: { "type": "string", "pattern": "^[^/+#]+$", "examples": ["readings.sql"] }
}

operations! {
    /// The bridges that have reported their status, with the backlog of each.
    ///
    /// One that has stopped is listed for as long as its group exists. An inbound bridge has no group, and is listed until the retained
    /// message `$bridges/NAME` is deleted.
    list_bridges: GET "/bridges" {
        answer: 200 BridgeList,
    }

    /// One bridge, also if the list has omitted it.
    get_bridge: GET "/bridges/{name}" {
        path: [name: BridgeName],
        answer: 200 Bridge,
    }
}

/// All bridges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BridgeList {
    /// Ordered by name.
    pub bridges: Vec<Bridge>,
    /// Prefixes of names, such as `lab.`, under which too many messages are retained to read them all. The empty one stands for all names.
    #[serde(default)]
    pub omitted: Vec<String>,
}

/// A bridge, and the figures of its group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Bridge {
    /// The `name` of its configuration.
    pub name: String,
    /// What it has last reported.
    #[serde(flatten)]
    pub status: Status,
    /// The messages that it has yet to write; null if it is inbound, its group is missing, or a partition does not answer.
    pub backlog: Option<u64>,
    /// The age of the oldest of these; also null without a backlog.
    pub oldest_age_seconds: Option<u64>,
    /// What health has found about it.
    pub finding: Option<Finding>,
}

/// What a bridge says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "BridgeStatus")]
pub struct Status {
    /// The message queue that it reads; empty if it is inbound, which means that it publishes what it reads elsewhere.
    pub queue: String,
    /// Its group in that queue, or empty.
    pub group: String,
    /// The other side, for people and without credentials. That of an inbound bridge begins with `from`.
    pub target: String,
    /// Whether messages flow.
    pub state: State,
    /// Why they do not.
    pub error: Option<String>,
    /// The last error, which may have passed.
    pub last_error: Option<String>,
    /// When that occurred.
    pub last_error_at_ms: Option<u64>,
    /// The messages that it has written since its start. The three counts are null after it has lost the broker.
    pub written: Option<u64>,
    /// Those that it has filtered out.
    pub filtered: Option<u64>,
    /// Those that it has rejected.
    pub rejected: Option<u64>,
}

impl Status {
    /// Whether the bridge reads from the other side, and so has no queue.
    pub fn is_inbound(&self) -> bool {
        self.queue.is_empty()
    }
}

enumeration! {
    /// Whether messages flow through a bridge.
    #[schemars(rename = "BridgeState")]
    State {
        /// It connects.
        Starting = "starting",
        /// It reads all that it should, and the other side answers.
        Running = "running",
        /// The other side or its queue is unavailable. The messages wait where they come from.
        Waiting = "waiting",
        /// Its target has lost messages that the queue no longer keeps. A seek of its group accepts the loss.
        Gap = "gap",
        /// Its process has ended, or has lost the broker.
        Stopped = "stopped",
    }
}
