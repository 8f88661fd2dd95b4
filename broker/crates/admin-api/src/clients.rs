//! The connected clients, and what clients were refused.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::sessions::SessionOfNode;

schemas! {
    ClientId: { "type": "string", "minLength": 1 }
    IpAddress: { "anyOf": [{ "type": "string", "format": "ipv4" }, { "type": "string", "format": "ipv6" }] }
}

operations! {
    /// The connected clients with their traffic, by client id or with the largest value of `sort` first.
    list_clients: GET "/clients" {
        query: ClientQuery,
        answer: 200 ClientPage,
    }

    /// What is known of a client id: its connection, its persistent session, its last disconnect and its refusals.
    describe_client: GET "/client" {
        query: OfClient,
        answer: 200 KnownClient,
    }

    /// Disconnects a client (0x98); its session continues.
    disconnect_client: DELETE "/client" {
        query: ScopedClient,
        answer: 204 (),
    }

    /// The same as `GET /client`.
    describe_client_by_path: GET "/clients/{client_id}" {
        path: [client_id: ClientId],
        answer: 200 KnownClient,
    }

    /// The same as `DELETE /client`.
    disconnect_client_by_path: DELETE "/clients/{client_id}" {
        path: [client_id: ClientId],
        query: Scoped,
        answer: 204 (),
    }

    /// What clients were refused last on any node, newest first, one for each client, address and reason.
    list_refusals: GET "/refusals" {
        query: RefusalQuery,
        answer: 200 RefusalPage,
    }
}

/// The query that names a client or its session.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OfClient {
    /// The client id.
    pub client_id: String,
}

/// The query that says which nodes are asked.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Scoped {
    /// With `node`, only the clients of this node count.
    #[schemars(extend("default" = "cluster"))]
    pub scope: Option<Scope>,
}

/// The query that names a client, and says which nodes are asked.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScopedClient {
    /// The client id.
    pub client_id: String,
    /// With `node`, only the clients of this node count.
    #[schemars(extend("default" = "cluster"))]
    pub scope: Option<Scope>,
}

/// The nodes that a request is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    /// All nodes.
    #[default]
    Cluster,
    /// Only the node that is asked.
    Node,
}

paged_query! {
    /// The clients that are asked for.
    ClientQuery {
        /// A part of the client id or user, or the address.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub search: String,
        /// A client whose value changes between two pages may be on both, or on neither.
        #[schemars(extend("default" = "client_id"))]
        pub sort: Option<ClientSort>,
        /// With `node`, only the clients of this node count.
        #[schemars(extend("default" = "cluster"))]
        pub scope: Option<Scope>,
    }
}

/// The order of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each is a field of a client")]
pub enum ClientSort {
    ClientId,
    ReceivedPerSecond,
    BytesReceivedPerSecond,
    SentPerSecond,
    BytesSentPerSecond,
    Waiting,
    Subscriptions,
    ConnectedAtMs,
}

page! {
    /// A page of clients.
    ClientPage { clients: ConnectedClient }
}

/// A connected client. Counts are of this connection, and rates of its last five to ten seconds. "Received" is by the broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Client")]
pub struct ConnectedClient {
    /// Where it is connected.
    pub node: String,
    /// Its client id.
    pub client_id: String,
    /// Null for an anonymous client.
    pub user: Option<String>,
    /// Its address and port.
    pub address: Option<String>,
    /// The URL of the listener.
    pub listener: String,
    /// 3: MQTT 3.1, 4: 3.1.1, 5: 5.0.
    pub protocol: u8,
    /// Its session outlives the connection.
    pub persistent: bool,
    /// For how long.
    pub session_expiry_seconds: u32,
    /// The number of its subscriptions.
    pub subscriptions: usize,
    /// Messages that wait for it on its node.
    pub waiting: usize,
    /// To a tenth of a second.
    pub connected_at_ms: Option<u64>,
    /// The Keep Alive in force; 0 for none.
    pub keep_alive_seconds: Option<u64>,
    /// Its first 1,024 bytes; null without a will.
    pub will_topic: Option<String>,
    /// PUBLISH packets of the client, also denied and dropped ones.
    pub messages_received: Option<u64>,
    /// Of all its MQTT packets.
    pub bytes_received: Option<u64>,
    /// PUBLISH packets to the client.
    pub messages_sent: Option<u64>,
    /// Of all MQTT packets to it.
    pub bytes_sent: Option<u64>,
    /// The rate of `messages_received`.
    pub received_per_second: Option<f64>,
    /// The rate of `bytes_received`.
    pub bytes_received_per_second: Option<f64>,
    /// The rate of `messages_sent`.
    pub sent_per_second: Option<f64>,
    /// The rate of `bytes_sent`.
    pub bytes_sent_per_second: Option<f64>,
}

/// What is known of a client id.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct KnownClient {
    /// The client id.
    pub client_id: String,
    /// Null if it is connected to no node that has answered.
    pub client: Option<ConnectedClient>,
    /// Null if there is no persistent session, or if `missing` names its shard.
    pub session: Option<SessionOfNode>,
    /// Null if no node remembers one.
    pub last_disconnect: Option<LastDisconnect>,
    /// The newest first.
    pub refusals: Vec<ClientRefusal>,
    /// The members or shards that did not answer in time, and are missing here.
    pub missing: Vec<String>,
}

/// How the last connection of a client id has ended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LastDisconnect {
    /// Where it was connected.
    pub node: String,
    /// When it ended.
    pub at_ms: u64,
    /// Who has ended it.
    #[schemars(extend("enum" = ["left", "taken_over", "disconnected"]))]
    pub event: String,
    /// The reason code of MQTT 5.0.
    pub reason_code: u8,
    /// The reason in words.
    pub why: String,
    /// The address of the client.
    pub address: Option<String>,
    /// Null for an anonymous client.
    pub user: Option<String>,
}

paged_query! {
    /// The refusals that are asked for.
    RefusalQuery {
        /// Only those of this client id.
        pub client_id: Option<String>,
        /// Only those of this address.
        #[schemars(with = "Option<IpAddress>")]
        pub address: Option<IpAddr>,
        /// A part of the client id, user, topic or reason, or the address.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub search: String,
    }
}

page! {
    /// A page of refusals, which may be short although another follows.
    RefusalPage { refusals: ClientRefusal }
}

/// Something that a client was refused.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Refusal")]
pub struct ClientRefusal {
    /// Where it happened last.
    pub node: String,
    /// Where it has happened.
    pub nodes: Vec<String>,
    /// When it happened last.
    pub at_ms: u64,
    /// What has happened.
    #[schemars(extend("enum" = ["refused", "taken_over", "disconnected", "publish_denied", "subscribe_denied", "limit_reached"]))]
    pub event: String,
    /// Empty if it is unknown.
    pub client_id: String,
    /// The user name, even if it is not proven; empty if there is none.
    pub user: String,
    /// The IP address of the client.
    pub address: Option<String>,
    /// The URL of the listener.
    pub listener: String,
    /// The version of MQTT: `3.1`, `3.1.1` or `5.0`.
    pub version: Option<String>,
    /// The reason code of MQTT 5.0.
    pub reason_code: u8,
    /// The reason in words.
    pub why: String,
    /// The topic or filter that was denied; empty if there is none.
    pub topic: String,
    /// On all nodes. Denied packets of one connection count once a second.
    pub times: u64,
}
