//! The limits of clients.

use mqtt_auth::limits as inner;

use crate::released::convert::fields;

/// Limits of each client and connection, which the configuration may set (`limits`). The doc comments are the text of the
/// configuration reference in docs/.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ClientLimits {
    /// Largest packet a client may send. A 5.0 client is told this as Maximum Packet Size. A larger packet ends the connection
    /// (0x95). Unless this is set, the bridge of another broker may send 16 MiB.
    pub packet_bytes_max: u32,
    /// Largest CONNECT packet, with its will, properties and password; `packet_bytes_max` limits it too. A larger one ends the
    /// connection (0x95).
    pub connect_bytes_max: u32,
    /// Unacknowledged QoS 1 and 2 publishes that a client may have at a time. A 5.0 client is told this as Receive Maximum and
    /// disconnected (0x93) if it exceeds it by more than 1/32; the broker reads no more from an older client or the bridge of another
    /// broker until it has acknowledged. A QoS 2 exchange counts until its PUBCOMP.
    pub receive_maximum: u16,
    /// Unacknowledged QoS 1 and 2 messages that the broker sends to a client at a time, unless the client's Receive Maximum is
    /// lower.
    pub in_flight_max: u16,
    /// Messages that wait for the client of a session that ends with its connection. At the limit, QoS 0 drops the oldest message.
    /// From half of the limit on, QoS 1 and 2 publishers that have about a quarter of the limit waiting are acknowledged at the client's
    /// pace; from 8 times the limit on, all are. They do not wait for a client that lags while another receiver keeps up. Beyond 16 times
    /// the limit, the clients of a worker share a reserve of 128 MiB; when that is used up, the client is disconnected (0x97).
    pub waiting_items_max: usize,
    /// Size of those messages together. While memory is free and the client reads, QoS 0 may take 16 times as much, from a reserve of
    /// 32 MiB that the clients of a worker share.
    pub waiting_bytes_max: usize,
    /// Output that a client's socket has not taken yet. At the limit, further messages wait in the queue.
    pub output_bytes_max: usize,
    /// Subscriptions of one session; a persistent session has at most 10000, whatever is set. Further ones are refused (0x97).
    pub subscriptions_max: usize,
    /// Subscriptions of one session that could match the same message. Filters do not count together if they have their wildcards at
    /// the same levels and differ elsewhere, or if they differ before a first wildcard at the same level. A filter counts once for each
    /// group that shares it, and once for every 16 levels if it has wildcards. Further ones are refused (0x97).
    pub overlapping_max: usize,
    /// Size of the topic filters of one session together. Further ones are refused (0x97).
    pub subscription_bytes_max: usize,
    /// Unanswered SUBSCRIBE and UNSUBSCRIBE packets of one client. At the limit, the broker stops reading from the client.
    pub awaited_max: usize,
    /// Topic aliases of one connection in each direction. A 5.0 client is told this as Topic Alias Maximum; a higher alias
    /// ends the connection (0x94). 0 turns topic aliases off.
    pub topic_aliases_max: u16,
    /// Topic aliases that the client of a persistent session, or one that connects without Clean Start, may use. Some libraries repeat
    /// a PUBLISH after a reconnect with the alias of the old connection, and are disconnected for it again and again. If
    /// `topic_aliases_max` is set, that is the default.
    pub persistent_topic_aliases_max: u16,
    /// Longest keep-alive. A 5.0 client that asks for more, or for none, is told this as Server Keep Alive. 0 means no limit.
    pub keep_alive_seconds_max: u16,
    /// Connections of one worker. Further ones are closed at once.
    pub connections_max: usize,
    /// Time from accepting a connection to its CONNACK: PROXY header, WebSocket, CONNECT and AUTH together. Later than that, the
    /// connection is closed. A TLS client has this time for its ClientHello, six times as long for the whole handshake while the broker
    /// has room for more connections, and then once to twice this time for the rest.
    pub connect_ms: u64,
    /// Time that a client has to take the last packet and close the connection.
    pub linger_ms: u64,
    /// Time that QoS 0 publishers wait for a slow receiver before messages for it are dropped. If a receiver takes nothing for so
    /// long, QoS 1 and 2 publishers go on until its backlog is full. If set, it is also the default of the stall timeout.
    pub congestion_ms: u64,
    /// Stall timeout. A receiver of QoS 1 and 2 that takes nothing for so long while its backlog is full is disconnected (0x97); half
    /// full is enough if this is no longer than `congestion_ms`. With a persistent session it stays connected, and its publishers no
    /// longer wait for it.
    pub stall_ms: u64,
    /// Batches of messages on their way from one worker to another. At the limit, publishers wait.
    pub peer_batches_max: usize,
    /// Memory of the whole broker process, with its socket buffers. From 70 % on, a user who has more than half of the persistent sessions gets no new ones and no
    /// further subscriptions in them (0x97). From 75 % on, SUBSCRIBE, publishes of 16 KiB and more, wills of 4 KiB and more, and publishes that would be
    /// queued or retained end the connection (0x89), and if unfinished packets and unread messages take more than 10 %, the clients that hold most
    /// are disconnected (0x97). From 90 % on, every CONNECT and PUBLISH is refused. 0 means the limit of the process's control
    /// group, as Kubernetes sets it, or else the memory of the machine.
    pub memory_bytes: u64,
}

impl Default for ClientLimits {
    fn default() -> Self {
        inner::ClientLimits::default().into()
    }
}

impl ClientLimits {
    /// The inner value, with what this type cannot express from `base`.
    pub(crate) fn over(self, base: inner::ClientLimits) -> inner::ClientLimits {
        fields!(self => inner::ClientLimits {
            packet_bytes_max, connect_bytes_max, receive_maximum, in_flight_max, waiting_items_max, waiting_bytes_max,
            output_bytes_max, subscriptions_max, overlapping_max, subscription_bytes_max, awaited_max,
            topic_aliases_max, persistent_topic_aliases_max, keep_alive_seconds_max, connections_max, connect_ms,
            linger_ms, congestion_ms, stall_ms, peer_batches_max, memory_bytes;
            ..base
        })
    }
}

impl From<inner::ClientLimits> for ClientLimits {
    fn from(limits: inner::ClientLimits) -> Self {
        fields!(limits => Self {
            packet_bytes_max, connect_bytes_max, receive_maximum, in_flight_max, waiting_items_max, waiting_bytes_max,
            output_bytes_max, subscriptions_max, overlapping_max, subscription_bytes_max, awaited_max,
            topic_aliases_max, persistent_topic_aliases_max, keep_alive_seconds_max, connections_max, connect_ms,
            linger_ms, congestion_ms, stall_ms, peer_batches_max, memory_bytes,
        })
    }
}
