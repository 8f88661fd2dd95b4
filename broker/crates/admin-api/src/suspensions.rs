//! The stored subscriptions whose messages are held back, because their clients have lost a right.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// The suspended subscriptions, with the user, the rule and the end of the grace period.
    list_suspensions: GET "/suspensions" {
        query: SuspensionQuery,
        answer: 200 SuspensionPage,
    }

    /// Ends the suspended subscriptions of a session or of a user at once, and deletes the messages that their clients may not read; repeat it while `more` is true.
    end_suspensions: DELETE "/suspensions" {
        query: SuspensionsOf,
        answer: 200 SuspensionsEnded,
        openapi: { "x-at-least-one-of": ["client_id", "user"] },
    }
}

paged_query! {
    /// The suspended subscriptions that are asked for.
    SuspensionQuery {
        /// Only those of this session.
        pub client_id: Option<String>,
        /// Only those of this user's sessions.
        pub user: Option<String>,
    }
}

page! {
    /// A page of suspended subscriptions, ordered by client id and filter. `missing` names shards.
    SuspensionPage { suspensions: Suspension }
}

/// A suspended subscription, as it was when its client was last connected.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Suspension {
    /// The client id of its session.
    pub client_id: String,
    /// The user of the session; null for an anonymous client.
    pub user: Option<String>,
    /// Its topic filter.
    pub filter: String,
    /// The source and the rule that deny it.
    pub why: String,
    /// The client may still read some of its topics.
    pub partial: bool,
    /// The client is connected. Otherwise its rights are checked again when it connects.
    pub connected: bool,
    /// When the suspension began: milliseconds since 1970.
    pub since_ms: u64,
    /// When the grace period of its last narrowing is over. It then stops collecting, and keeps what it has.
    pub ends_at_ms: u64,
    /// All messages in the queue of the session.
    pub queued_messages: u64,
    /// Those of them that are set aside until a right returns. The queue of an absent client may have more that it may not read.
    pub withheld_messages: u64,
    /// It collects no further messages of the topics that it has lost: the grace period is over, or the store is half full.
    pub stopped: bool,
}

/// The sessions whose suspended subscriptions are to end. At least one parameter is required, and a misspelt one is refused.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SuspensionsOf {
    /// The session with this client id.
    pub client_id: Option<String>,
    /// The sessions of this user.
    pub user: Option<String>,
}

/// One batch of sessions whose suspended subscriptions have ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SuspensionsEnded {
    /// The number of sessions.
    pub sessions: usize,
    /// The messages that have left their queues. Those of a shared subscription go to its other members, and the rest is deleted.
    #[serde(default)]
    pub messages: u64,
    /// More may be left.
    pub more: bool,
}
