//! Which clients are online, and since when the others are offline.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

operations! {
    /// The state of each client that has presence, by client id. It is empty unless the setting `presence` is on.
    list_presence: GET "/presence" {
        query: PresenceQuery,
        answer: 200 PresencePage,
    }

    /// The number of clients with presence that are online and offline.
    count_presence: GET "/presence-count" {
        answer: 200 PresenceCount,
    }
}

enumeration! {
    /// Whether a client is connected.
    PresenceState {
        /// It is connected, or has left less than `presence.offline_delay_seconds` ago.
        Online = "online",
        /// It is not connected.
        Offline = "offline",
    }
}

paged_query! {
    /// The states that are asked for.
    PresenceQuery {
        /// Only clients in this state.
        pub state: Option<PresenceState>,
        /// Only those whose client id contains this text.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub search: String,
    }
}

page! {
    /// A page of states.
    PresencePage { clients: Presence }
}

/// The state of a client.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Presence {
    /// Its client id.
    pub client_id: String,
    /// Its state.
    pub state: PresenceState,
    /// Since when it is in this state.
    pub since_ms: u64,
    /// Why: `connected`, `client_disconnect`, `connection_lost`, `keep_alive_timeout`, `taken_over`, `server_disconnect`,
    /// `session_deleted`, `node_lost` or `restored`.
    pub reason: String,
    /// With `server_disconnect`, why the broker has ended the connection.
    pub detail: Option<String>,
    /// The user of its last connection; null for an anonymous client.
    pub user: Option<String>,
    /// The address of that connection.
    pub address: Option<String>,
}

/// Numbers of clients, for which every shard has answered.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PresenceCount {
    /// Those that are online.
    pub online: u64,
    /// Those that are offline, and whose state has not expired.
    pub offline: u64,
}
