//! Settings of the brokers themselves, with the names and bounds of their configuration file, in camelCase. A test compares both.

use kube::KubeSchema;
use mqtt_settings_macro::api_fields;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The greatest limit of a queue. To brokers it means that the disk is the limit.
pub(crate) const UNLIMITED: i64 = 1_000_000_000_000_000;

macro_rules! limits {
    ($($(#[doc = $doc:literal])+ $name:ident: $min:literal..=$max:literal;)*) => {
        /// Limits of each client and connection.
        #[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
        #[serde(rename_all = "camelCase")]
        pub(crate) struct Limits {
            $($(#[doc = $doc])+
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schemars(range(min = $min, max = $max))]
            pub $name: Option<i64>,)*

            /// Slow QoS 1 and 2 publishers down for every subscriber that lags, even while other receivers of their messages keep up, and
            /// leave a member of a shared subscription its turns. One slow subscriber then holds up all others. Defaults to `false`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub wait_for_slow_subscribers: Option<bool>,
        }

        impl Limits {
            /// The numbers that are set, with their names in the configuration file.
            pub(crate) fn set(&self) -> impl Iterator<Item = (&'static str, i64)> {
                [$((stringify!($name), self.$name)),*].into_iter().filter_map(|(name, value)| Some((name, value?)))
            }
        }
    };
}

limits! {
    /// Largest packet a client may send. A 5.0 client is told this as Maximum Packet Size. A larger packet ends the connection
    /// (0x95). Unless this is set, the bridge of another broker may send 16 MiB. Defaults to 4194304.
    packet_bytes_max: 128..=16_777_216;
    /// Largest CONNECT packet, with its will, properties and password; `packetBytesMax` limits it too. A larger one ends the
    /// connection (0x95). Defaults to 262144.
    connect_bytes_max: 128..=16_777_216;
    /// Unacknowledged QoS 1 and 2 publishes that a client may have at a time. A 5.0 client is told this as Receive Maximum and
    /// disconnected (0x93) if it exceeds it by more than 1/32; the broker reads no more from an older client or the bridge of another
    /// broker until it has acknowledged. A QoS 2 exchange counts until its PUBCOMP. Defaults to 1024.
    receive_maximum: 1..=65_535;
    /// Unacknowledged QoS 1 and 2 messages that the broker sends to a client at a time, unless the client's Receive Maximum is
    /// lower. Defaults to 1024.
    in_flight_max: 1..=65_000;
    /// Messages that wait for the client of a session that ends with its connection. At the limit, QoS 0 drops the oldest message.
    /// From half of the limit on, QoS 1 and 2 publishers that have about a quarter of the limit waiting are acknowledged at the client's
    /// pace; from 8 times the limit on, all are. They do not wait for a client that lags while another receiver keeps up. Beyond 16 times
    /// the limit, the clients of a worker share a reserve of 128 MiB; when that is used up, the client is disconnected (0x97). Defaults to 1000.
    waiting_items_max: 1..=10_000_000;
    /// Size of those messages together. While memory is free and the client reads, QoS 0 may take 16 times as much, from a reserve of
    /// 32 MiB that the clients of a worker share. Defaults to 1048576.
    waiting_bytes_max: 1024..=1_073_741_824;
    /// Output that a client's socket has not taken yet. At the limit, further messages wait in the queue. Defaults to 131072.
    output_bytes_max: 1024..=1_073_741_824;
    /// Subscriptions of one session; a persistent session has at most 10000, whatever is set. Further ones are refused (0x97). Defaults to 10000.
    subscriptions_max: 1..=1_000_000;
    /// Subscriptions of one session that could match the same message. Filters do not count together if they have their wildcards at
    /// the same levels and differ elsewhere, or if they differ before a first wildcard at the same level. A filter counts once for each
    /// group that shares it, and once for every 16 levels if it has wildcards. Further ones are refused (0x97). Defaults to 64.
    overlapping_max: 1..=10_000;
    /// Size of the topic filters of one session together. Further ones are refused (0x97). Defaults to 4194304.
    subscription_bytes_max: 1024..=1_073_741_824;
    /// Unanswered SUBSCRIBE and UNSUBSCRIBE packets of one client. At the limit, the broker stops reading from the client. Defaults
    /// to 16.
    awaited_max: 1..=65_535;
    /// Topic aliases of one connection in each direction. A 5.0 client is told this as Topic Alias Maximum; a higher alias ends the
    /// connection (0x94). 0 turns topic aliases off. Defaults to 16.
    topic_aliases_max: 0..=65_535;
    /// Topic aliases that the client of a persistent session, or one that connects without Clean Start, may use. Some libraries repeat
    /// a PUBLISH after a reconnect with the alias of the old connection, and are disconnected for it again and again. If
    /// `topicAliasesMax` is set, that is the default. Defaults to 0.
    persistent_topic_aliases_max: 0..=65_535;
    /// Longest keep-alive. A 5.0 client that asks for more, or for none, is told this as Server Keep Alive. 0 means no limit.
    /// Defaults to 0.
    keep_alive_seconds_max: 0..=65_535;
    /// Silence after which the broker sends TCP keepalive probes to a client that has a Keep Alive of 0. If the client's system answers
    /// nothing for half as long again, and at least 5 seconds, the connection ends and its will is published. Clients with a Keep Alive get
    /// no probes. 0 turns the probes off. A change applies to new connections. Defaults to `keepAliveSecondsMax` if that is set, otherwise
    /// to 300.
    tcp_keepalive_seconds: 0..=32_767;
    /// Time for which the console and the admin API list a single-use topic, such as `replies/7f3a`: no topic with its first level has had
    /// a second message. It applies when a worker has over 1,000 topics. With 0, topics stay until the worker has 50,000. Defaults to 600.
    single_use_topic_seconds: 0..=31_536_000;
    /// Connections of one worker. Further ones are closed at once. Defaults to 500000.
    connections_max: 1..=10_000_000;
    /// Time from accepting a connection to its CONNACK: PROXY header, WebSocket, CONNECT and AUTH together. Later than that, the
    /// connection is closed. A TLS client has this time for its ClientHello, six times as long for the whole handshake while the broker
    /// has room for more connections, and then once to twice this time for the rest. Defaults to 10000.
    connect_ms: 100..=600_000;
    /// Time that a client has to take the last packet and close the connection. Defaults to 2000.
    linger_ms: 100..=600_000;
    /// Time that QoS 0 publishers wait for a slow receiver before messages for it are dropped. If a receiver takes nothing for so
    /// long, QoS 1 and 2 publishers go on until its backlog is full. If set, it is also the default of the stall timeout. Defaults to 500.
    congestion_ms: 1..=600_000;
    /// Stall timeout. A receiver of QoS 1 and 2 that takes nothing for so long while its backlog is full is disconnected (0x97); half
    /// full is enough if this is no longer than `congestionMs`. With a persistent session it stays connected, and its publishers no
    /// longer wait for it. Defaults to 30000.
    stall_ms: 1..=600_000;
    /// Batches of messages on their way from one worker to another. At the limit, publishers wait. Defaults to 64.
    peer_batches_max: 1..=65_536;
    /// Memory of the whole broker process, with its socket buffers. From 70 % on, a user who has more than half of the persistent sessions gets no new
    /// ones and no further subscriptions in them (0x97). From 75 % on, SUBSCRIBE, publishes of 16 KiB and more, wills of 4 KiB and more, and publishes that would be
    /// queued or retained end the connection (0x89), and if unfinished packets and unread messages take more than 10 %, the clients that hold most
    /// are disconnected (0x97). From 90 % on, every CONNECT and PUBLISH is refused. 0 means the limit of the process's control
    /// group, as Kubernetes sets it, or else the memory of the machine. Defaults to 0.
    memory_bytes: 0..=1_125_899_906_842_624i64;
}

/// Queues of persistent sessions. A change reaches the brokers while they run.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Queues {
    /// What happens at a queue's own `messagesMax` or `bytesMax`: `DropOldest`, `DropNewest` or `Refuse`. With `Refuse`, a publisher of
    /// MQTT 5.0 gets 0x97 and one of 3.1.1 waits, whatever other queues do. A full store or quota drops nothing.
    #[serde(default)]
    pub overflow: Overflow,

    /// Messages in one queue. With `DropOldest`, messages that may be in flight to a connected client do not count. Unset: no limit,
    /// and publishers wait when the store is full.
    #[schemars(range(min = 1, max = UNLIMITED))]
    pub messages_max: Option<i64>,

    /// Size of those messages together, with topics, properties and 64 bytes for each. Unset: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::size::read")]
    #[schemars(schema_with = "super::size::positive")]
    pub bytes_max: Option<i64>,

    /// Memory of each broker for queued messages; beyond it, the oldest are in files of its volume. Defaults to a quarter of
    /// `resources.limits.memory`, or to 64 MiB without that.
    #[schemars(range(min = 0, max = 1_099_511_627_776i64))]
    pub memory_bytes: Option<i64>,

    /// Up to 32 classes of sessions with other limits, by user or client id. The first class that matches a session applies.
    #[schemars(length(max = 32))]
    #[x_kube(
        validation = Rule::new("self.all(a, self.exists_one(b, b.name == a.name))")
            .message("queues.classes: two of them have the same name, give each a name of its own")
    )]
    pub classes: Vec<QueueClass>,

    /// Limits of each shard, which drop nothing. One user gets about half of the sessions and of the retained messages.
    #[serde(default)]
    pub per_shard: ShardLimits,

    /// How long the oldest message of a group, a bridge or a connected client may stay unfinished before health reports a stall. Raise it
    /// for groups whose workers run only now and then. 0 reports no stalls. Defaults to 60.
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub consumer_stall_seconds: Option<i64>,
}

/// Sessions whose queues have limits of their own.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.user) || has(self.clientId)")
        .message("queues.classes: a class needs a pattern, set user, clientId or both")
)]
pub(crate) struct QueueClass {
    /// Name of the class in the sessions API and in the log.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(
        validation = Rule::new("self.matches('^[A-Za-z0-9_-]+$')")
            .message("queues.classes: a name must hold only letters, digits, '-' and '_'")
    )]
    pub name: String,

    /// Pattern for the user of the session's latest connection, with `*` for any text. Anonymous clients never match.
    #[schemars(length(min = 1, max = 128))]
    pub user: Option<String>,

    /// Pattern for the client id, in the same form. A class needs at least one pattern; with two, both must match.
    #[schemars(length(min = 1, max = 128))]
    pub client_id: Option<String>,

    /// What happens at the `messagesMax` or `bytesMax` of its queues. Defaults to `queues.overflow`.
    pub overflow: Option<Overflow>,

    /// Messages in one queue. Defaults to `queues.messagesMax`.
    #[schemars(range(min = 1, max = UNLIMITED))]
    pub messages_max: Option<i64>,

    /// Size of those messages together. Defaults to `queues.bytesMax`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "super::size::read")]
    #[schemars(schema_with = "super::size::positive")]
    pub bytes_max: Option<i64>,
}

/// Limits of each shard.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ShardLimits {
    /// Client ids in one shard: persistent sessions and connected clients. Further ones are refused (0x97).
    #[schemars(range(min = 100, max = 8_000_000))]
    pub sessions_max: i64,

    /// Size of the persistent sessions of one shard: client ids and topic filters, with 1024 bytes for each.
    #[schemars(range(min = 1_048_576, max = 8_589_934_592i64))]
    pub sessions_bytes_max: i64,

    /// Retained messages in one shard. For a further one, a publisher of MQTT 5.0 gets 0x97, and one of 3.1.1 waits.
    #[schemars(range(min = 100, max = 5_000_000))]
    pub retained_messages_max: i64,

    /// Size of the retained messages of one shard, with topics and properties.
    #[schemars(range(min = 1_048_576, max = 1_073_741_824))]
    pub retained_bytes_max: i64,

    /// Size of all queues of one shard; a message in several queues counts once. At this limit publishers wait, as on a full store.
    /// Unset: the disk is the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 16_777_216, max = UNLIMITED))]
    pub queue_bytes_max: Option<i64>,
}

impl Default for ShardLimits {
    fn default() -> Self {
        Self {
            sessions_max: 2_000_000,
            sessions_bytes_max: 4 << 30,
            retained_messages_max: 500_000,
            retained_bytes_max: 128 << 20,
            queue_bytes_max: None,
        }
    }
}

/// What happens at a queue's own limit. A full store or quota drops nothing.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Overflow {
    /// The oldest message is dropped.
    #[default]
    DropOldest,
    /// The new message is dropped.
    DropNewest,
    /// The new message is not acknowledged: a publisher of MQTT 5.0 gets 0x97, and one of 3.1.1 waits.
    Refuse,
}

impl Overflow {
    /// Its name in the brokers' configuration.
    pub(crate) fn of_broker(self) -> &'static str {
        match self {
            Self::DropOldest => "drop_oldest",
            Self::DropNewest => "drop_newest",
            Self::Refuse => "refuse",
        }
    }
}

/// What the brokers log. A change reaches them while they run.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Log {
    /// `Text` for people, or `Json`: one object a line. Defaults to `Text`.
    pub format: Option<LogFormat>,

    /// Level (`error`, `warn`, `info`, `debug`, `trace`, `off`), or `TARGET=LEVEL` separated by commas. Defaults to `info`.
    #[schemars(length(min = 1, max = 1024))]
    pub filter: Option<String>,
}

/// Format of log lines: `Text` for people, or `Json`, one object a line. Defaults to `Text`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogFormat {
    /// For people.
    Text,
    /// For programs.
    Json,
}

/// Persistent sessions. A change reaches the brokers while they run.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Sessions {
    /// A session ends, with its subscriptions and its queue, when its client has been away for this long, whatever expiry the client has
    /// asked for and also in MQTT 3.1.1. Unset or 0: no limit.
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub absence_seconds_max: Option<i64>,
}

/// The retained state of each client on `$SYS/presence/CLIENT_ID`. A change reaches the brokers while they run.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct Presence {
    /// Publish and retain whether each client is online. Defaults to `true` if `users` or `clientIds` is set, and otherwise to `false`.
    pub enabled: Option<bool>,

    /// Only the clients of these users have presence. In each pattern, `*` stands for any text. Unset: all clients.
    #[schemars(length(min = 1, max = 256))]
    pub users: Option<Vec<String>>,

    /// Only clients with these ids have presence. The patterns are like those of `users`. Unset: all client ids.
    #[schemars(length(min = 1, max = 256))]
    pub client_ids: Option<Vec<String>>,

    /// A client that reconnects within this time stays online, so `offline` is published only after it. Defaults to 0.
    #[schemars(range(min = 0, max = 86_400))]
    pub offline_delay_seconds: Option<i64>,

    /// For how long the state of an offline client is retained; 0 is for ever. Defaults to 2592000, which is 30 days.
    #[schemars(range(min = 0, max = 4_294_967_295_i64))]
    pub offline_expiry_seconds: Option<i64>,

    /// Also publish connects and disconnects on the `$SYS` topics of EMQX, and in its shape. Defaults to false.
    pub emqx_events: Option<bool>,
}

/// Shared subscriptions (`$share/NAME/FILTER`). A change reaches the brokers while they run.
#[api_fields]
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, Default, PartialEq)]
pub(crate) struct SharedSubscriptions {
    /// How a broker chooses the connected member that receives a message: in turn (`RoundRobin`), by chance (`Random`), always the
    /// same while it is there (`Sticky`), or by the client id of the publisher (`HashClient`) or the topic (`HashTopic`). Defaults to
    /// `RoundRobin`.
    pub strategy: Option<Strategy>,
}

/// How a broker chooses the connected member that receives a message: in turn (`RoundRobin`), by chance (`Random`), always the same
/// while it is there (`Sticky`), or by the client id of the publisher (`HashClient`) or the topic (`HashTopic`). Defaults to `RoundRobin`.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Strategy {
    /// In turn.
    RoundRobin,
    /// By chance.
    Random,
    /// The same while it is there.
    Sticky,
    /// By the client id of the publisher.
    HashClient,
    /// By the topic.
    HashTopic,
}
