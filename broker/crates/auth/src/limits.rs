//! Limits of clients, which change with the policy, and of password checks, tokens and the login server.

use std::num::NonZeroU32;
use std::time::Duration;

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
    /// Silence after which the broker sends TCP keepalive probes to a client that has a Keep Alive of 0. If the client's system answers
    /// nothing for half as long again, and at least 5 seconds, the connection ends and its will is published. Clients with a Keep Alive get
    /// no probes. 0 turns the probes off. A change applies to new connections.
    /// Default: `limits.keep_alive_seconds_max` if that is set, otherwise 300.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp_keepalive_seconds: Option<u16>,
    /// Time for which the console and the admin API list a single-use topic, such as `replies/7f3a`: no topic with its first level has had
    /// a second message. It applies when a worker has over 1,000 topics. With 0, topics stay until the worker has 50,000.
    pub single_use_topic_seconds: u32,
    /// Slow QoS 1 and 2 publishers down for every subscriber that lags, even while other receivers of their messages keep up, and leave a
    /// member of a shared subscription its turns. One slow subscriber then holds up all others.
    // Clients of the admin API read the limits as a map of numbers.
    #[serde(skip)]
    pub wait_for_slow_subscribers: bool,
}

impl Default for ClientLimits {
    fn default() -> Self {
        ClientLimits {
            packet_bytes_max: 4 * 1024 * 1024,
            connect_bytes_max: 256 * 1024,
            receive_maximum: 1024,
            in_flight_max: 1024,
            waiting_items_max: WAITING_ITEMS_DEFAULT,
            waiting_bytes_max: 1024 * 1024,
            output_bytes_max: 128 * 1024,
            subscriptions_max: 10_000,
            overlapping_max: 64,
            subscription_bytes_max: 4 * 1024 * 1024,
            awaited_max: 16,
            topic_aliases_max: 16,
            persistent_topic_aliases_max: 0,
            keep_alive_seconds_max: 0,
            connections_max: 500_000,
            connect_ms: 10_000,
            linger_ms: 2_000,
            congestion_ms: 500,
            stall_ms: 30_000,
            peer_batches_max: 64,
            memory_bytes: 0,
            tcp_keepalive_seconds: None,
            single_use_topic_seconds: 600,
            wait_for_slow_subscribers: false,
        }
    }
}

/// How long the oldest message of a consumer may stay unfinished before health calls that a stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerStall {
    /// 0 reports no stalls.
    pub seconds: u32,
}

impl Default for ConsumerStall {
    fn default() -> Self {
        ConsumerStall { seconds: 60 }
    }
}

impl ConsumerStall {
    /// `None` if no stalls are reported.
    pub fn timeout(self) -> Option<Duration> {
        (self.seconds > 0).then(|| Duration::from_secs(self.seconds.into()))
    }
}

/// Default of [`ClientLimits::waiting_items_max`].
pub const WAITING_ITEMS_DEFAULT: usize = 1000;

/// Passwords that wait to be checked. One address (for IPv6, one /64 network) may have no more than it leaves to others. At the limit,
/// CONNECT is refused: 0x89 Server busy.
pub const CHECK_QUEUE_MAX: usize = 4096;
/// Bytes of the waiting CONNECTs; same policy.
pub const CHECK_QUEUE_BYTES_MAX: usize = 32 << 20;
/// Different passwords that wait for one user name from one address; same policy.
pub const CHECK_PENDING_PER_USER_MAX: usize = 64;
/// Clients that wait with the same user name and password from one address; same policy.
pub const CHECK_COPIES_MAX: usize = 1024;
/// Bytes of a user name by which its waiting and wrong passwords are counted.
pub const CHECK_NAME_BYTES_MAX: usize = 256;
/// Wrong passwords of one user from one address before further checks are delayed.
pub const CHECK_FAILURES_FREE: u32 = 5;
/// The first delay. It doubles with each wrong password.
pub const CHECK_DELAY_MIN: Duration = Duration::from_millis(100);
/// The longest delay.
pub const CHECK_DELAY_MAX: Duration = Duration::from_secs(2);
/// How long a wrong password is remembered.
pub const CHECK_FAILURES_REMEMBERED: Duration = Duration::from_secs(60);
/// Pairs of user and address whose wrong passwords are remembered. At the limit, the older half is forgotten.
pub const CHECK_FAILURES_KNOWN_MAX: usize = 32_768;
/// How long a wrong password is refused without a new hash, and a correct one is accepted at once from an address that also guesses.
pub const CHECKED_REMEMBERED: Duration = Duration::from_secs(600);
/// The newest so many passwords of each kind are remembered for that time. Up to as many older ones may still be in memory.
pub const CHECKED_REMEMBERED_MAX: usize = 65_536;
/// Iterations of PBKDF2 up to which a worker checks a password itself. Generated passwords have so many.
pub(crate) const FAST_ITERATIONS_MAX: NonZeroU32 = NonZeroU32::new(101).unwrap();
/// Cost of a bcrypt hash; each step doubles the time of a check. With more, the password file is refused.
pub(crate) const BCRYPT_COST_MAX: u32 = 14;
/// Iterations of a `$pbkdf2-…$` hash; same policy.
pub(crate) const IMPORTED_ITERATIONS_MAX: NonZeroU32 = NonZeroU32::new(1_000_000).unwrap();
/// Bytes of the salt of such a hash, or of a `$sha…$` one; same policy.
pub(crate) const IMPORTED_SALT_BYTES_MAX: usize = 256;
/// Proofs of verified passwords that are looked at for one answer to another node; the next page has the rest.
pub(crate) const PROOFS_PAGE_MAX: usize = 2048;
/// Their bytes, not counting the last one.
pub(crate) const PROOFS_PAGE_BYTES_MAX: usize = 256 << 10;

/// A shorter secret of an issuer of tokens causes a warning (RFC 7518, section 3.2).
pub const TOKEN_SECRET_BYTES_MIN: usize = 32;
/// Bytes of an issuer's key set. A larger one is refused, and the previous one stays in force.
pub const TOKEN_KEYS_BYTES_MAX: usize = 256 << 10;
/// Rules in a token. With more, the token is refused.
pub const TOKEN_RULES_MAX: usize = 64;
/// Bytes of a user name in a token. With more, the token is refused.
pub const TOKEN_USER_BYTES_MAX: usize = 256;
/// Requests to the server of `auth.http` at the same time. Further logins wait.
pub const LOGIN_QUESTIONS_MAX: usize = 256;
/// Bytes of an answer of the login server. Beyond it, CONNECT is refused: 0x88 Server unavailable.
pub const LOGIN_ANSWER_BYTES_MAX: usize = 16 << 10;
/// Bytes of the cached answers of one source. At the limit, the oldest are forgotten.
pub const LOGIN_ANSWERS_BYTES_MAX: usize = 32 << 20;
/// The pause after a request for the keys of an issuer that a token has caused or that has failed, whatever tokens clients send.
pub const TOKEN_KEYS_PAUSE: Duration = Duration::from_secs(5);
/// Bytes of the logins that wait for the keys of an issuer. One address may have no more than it leaves to others. Beyond it, CONNECT
/// is refused: 0x88 Server unavailable.
pub const TOKEN_WAITING_BYTES_MAX: usize = 32 << 20;
/// Each of these logins counts for at least so many bytes.
pub const TOKEN_WAITING_BYTES_MIN: usize = 8 << 10;

/// Elements of `auth.sources`.
pub const SOURCES_MAX: usize = 16;
/// Logins that go through the sources at the same time, within [`CHECK_QUEUE_BYTES_MAX`]. One address may have no more than it leaves
/// to others. Beyond it, CONNECT is refused: 0x89 Server busy.
pub(crate) const SOURCE_LOGINS_MAX: usize = 65_536;
/// Logins, and checks of topics, that a node sends to a source at once before it knows how quickly the server answers.
pub(crate) const SOURCE_REQUESTS_AT_FIRST: usize = 4;
/// Many clients wait no longer for their CONNACK. A longer timeout of a source therefore lets no more requests queue up at its server.
pub(crate) const CLIENT_PATIENCE: Duration = Duration::from_secs(5);
/// Bytes of the answer of an HTTP source. A larger one is no answer.
pub(crate) const SOURCE_ANSWER_BYTES_MAX: usize = 64 << 10;
/// Bytes of the rows of a query; same policy.
pub(crate) const SOURCE_ROWS_BYTES_MAX: usize = 2 << 20;
/// Rules in one list; same policy.
pub(crate) const SOURCE_RULES_MAX: usize = 10_000;
/// Bytes of a compiled regular expression in a rule; same policy.
pub(crate) const RULE_REGEX_BYTES_MAX: usize = 4 << 20;
/// How long a login waits for a source that is failing, before later sources are asked too.
pub(crate) const SOURCE_GRACE: Duration = Duration::from_millis(250);
/// For how long credentials that a source has denied stay denied during its outage.
pub(crate) const SOURCE_DENIAL_AGE_MAX: Duration = Duration::from_secs(86_400);
/// How often the server of a source is probed while it gets no request.
pub(crate) const SOURCE_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// The same during its outage.
pub(crate) const SOURCE_PROBE_INTERVAL_IN_OUTAGE: Duration = Duration::from_secs(2);
/// After a server has answered a login, or has failed a repeated one, none is repeated for so long.
pub(crate) const SOURCE_REPETITION_PAUSE: Duration = Duration::from_secs(1);
/// How long a failed request counts as an outage if no other follows, and the server can be reached.
pub(crate) const SOURCE_FAILURE_SHOWN: Duration = Duration::from_secs(60);
/// A source that has answered 401 to so many users, and has accepted none since, may refuse the broker's own credential.
pub(crate) const SOURCE_DOUBT_USERS: usize = 3;
/// For how long the 401 to a password that the source has accepted before counts towards that.
pub(crate) const SOURCE_DOUBT_AGE_MAX: Duration = Duration::from_secs(600);
/// Places for the hashes of such passwords. A further user takes the place of another.
pub(crate) const SOURCE_KNOWN_USERS_MAX: u64 = 4_096;
/// Bytes of the error of a source that are shown.
pub(crate) const SOURCE_ERROR_BYTES_MAX: usize = 400;
/// For how long the check of a topic is repeated while its source fails. Then the client is disconnected: 0x89 Server busy.
pub(crate) const TOPIC_CHECK_RETRY_TIME: Duration = Duration::from_secs(5);
/// The pause before the first repetition. It doubles with each.
pub(crate) const TOPIC_CHECK_RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Filters of one client that are checked at the same time.
pub(crate) const TOPIC_CHECKS_PER_CLIENT_MAX: usize = 8;
/// Bytes of the decisions about topics that one connection keeps. At the limit, it forgets them.
pub(crate) const CONNECTION_DECISIONS_BYTES_MAX: usize = 128 << 10;
/// How long it keeps one at most.
pub(crate) const CONNECTION_DECISION_AGE_MAX: Duration = Duration::from_secs(300);
/// For how long a denial is cached that rests on an HTTP status alone. It may be the mistake of a gateway.
pub(crate) const STATUS_DENIAL_AGE_MAX: Duration = Duration::from_secs(2);
/// Logins in a row that must time out before a source counts as hanging.
pub(crate) const SOURCE_TIMEOUTS_MAX: u32 = 2;
/// Ended subscriptions whose queued messages a connection may still read, beside one for each that it has.
pub(crate) const ENDED_SUBSCRIPTIONS_KEPT: usize = 16;

// Limits that depend on each other.
const _: () = {
    assert!(CHECK_COPIES_MAX <= CHECK_QUEUE_MAX / 2, "the copies must fit into the share of their address");
    assert!(CHECK_DELAY_MAX.as_millis() < CHECK_FAILURES_REMEMBERED.as_millis(), "a delay must not clear failures");
};
