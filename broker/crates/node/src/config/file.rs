//! The configuration file as it is written: only its form is checked here. Numbers are wide, so that one that is too
//! large is refused with its bounds.
//!
//! The doc comments are the text of the configuration reference in docs/. Below a key's meaning stand, each on a line of its
//! own, its `Default:`, `Range:` and whether a change takes effect without a restart (`Reload: yes.`).

mod auth;
mod emptied_lists;

use std::collections::BTreeMap;
use std::path::PathBuf;

use mqtt_frontend::listener::settings::CertificateFiles;
use mqtt_shard::space::quota::Quota;
use mqtt_shard::{Overflow, QueueClass, ShardLimits};
use serde::Deserialize;

pub use self::auth::{Auth, Devices};
use super::error::ConfigError;
use crate::limits::{ClientLimits, LARGEST_PACKET_BYTES};
use crate::log_format::LogFormat;

/// Parses a file.
///
/// # Errors
/// If it is not valid YAML with the expected keys.
pub fn parse(text: &str) -> Result<File, serde_yaml::Error> {
    // A file that is empty or has only comments uses all defaults.
    let mut file = serde_yaml::from_str::<Option<File>>(text)?.unwrap_or_default();
    emptied_lists::keep_empty(&mut file, text);
    Ok(file)
}

/// The whole file. Every key is optional.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct File {
    /// The node itself.
    pub node: Option<Node>,
    /// Directory for durable state.
    /// Default: without `storage.url`, `mqtt-data` in the working directory, or `/var/lib/mqtt-broker` in the image.
    pub data_dir: Option<PathBuf>,
    /// Where durable state is stored, if not in `data_dir`.
    pub storage: Option<Storage>,
    /// A backup that this node restores if it bootstraps the cluster, which serves nobody until then. A cluster that exists ignores it.
    /// If it is encrypted, the variable `MQTT_BACKUP_IDENTITY_FILE` names the file with its key.
    /// Default: none.
    pub restore_from: Option<PathBuf>,
    /// A cluster that this node bootstraps serves nobody until `mqtt-broker ctl backup restore` has sent it a backup. A cluster that
    /// exists ignores it.
    /// Default: `false`.
    pub awaits_restore: Option<bool>,
    /// Addresses at which clients connect.
    /// Default: one listener, `mqtt://127.0.0.1:1883`.
    pub listeners: Option<Vec<Listener>>,
    /// The default of `listeners[].trusted_proxies`, for all `ws` and `wss` listeners. An MqttBroker has `listeners[].trustedProxies`.
    /// Default: none.
    pub trusted_proxies: Option<Vec<String>>,
    /// Authentication and authorization of clients.
    pub auth: Option<Auth>,
    /// What the node logs.
    pub log: Option<Logging>,
    /// Interval of the node's reports on `$SYS/broker/…` topics; a new subscriber receives the latest one at once. 0 turns
    /// them off.
    /// Default: `10`.
    /// Range: 0 to 86400.
    pub sys_interval_seconds: Option<u64>,
    /// Whether to publish on `$SYS/broker/clients/ID/connected` and `…/disconnected` when a client comes and goes, at QoS 0 and to the
    /// subscribers of all nodes. In the topic, `/`, `+`, `#`, `%` and control characters of the client id are percent-encoded: `%2F`.
    /// Default: `false`.
    pub sys_client_events: Option<bool>,
    /// Accept control characters and Unicode non-characters in client ids, topics, filters and the text properties of messages. Subscribers
    /// that use libmosquitto disconnect at each such message.
    /// Default: `false`.
    /// Reload: yes.
    pub allow_control_characters: Option<bool>,
    /// Deliver retained messages and wills even if their publisher has been removed or has lost the right to publish to their topic.
    /// Default: `false`.
    /// Reload: yes.
    pub allow_revoked_publishers: Option<bool>,
    /// Send a message once for each Subscription Identifier of a client's matching subscriptions, instead of once with all of them. Node-RED
    /// needs that in MQTT 5.0 if its filters overlap. From the queue of a persistent session, the further copies have QoS 0; they precede the
    /// acknowledged copy, and are sent again with it.
    /// Default: `false`.
    /// Reload: yes.
    pub copy_per_subscription_identifier: Option<bool>,
    /// How often this node publishes a message through every shard, and looks whether the one before is still there. It counts in
    /// `mqtt_broker_probe_seconds` and `mqtt_broker_probe_lost_total`. 0 turns the probe off.
    /// Default: `60`.
    /// Range: 0 to 86400.
    pub probe_interval_seconds: Option<u64>,
    /// Spans for OpenTelemetry.
    pub telemetry: Option<Telemetry>,
    /// HTTP server for health, metrics and the admin API. Absent: no such server.
    pub admin: Option<Admin>,
    /// The cluster that this node belongs to. Absent: this node is a cluster of its own.
    pub cluster: Option<Cluster>,
    /// Replication of sessions, queues and retained messages.
    pub replication: Option<Replication>,
    /// Persistent sessions.
    pub sessions: Option<Sessions>,
    /// The retained state of each client on `$SYS/presence/CLIENT_ID`. It needs the same settings on every node.
    pub presence: Option<Presence>,
    /// Queues of persistent sessions. Only `consumer_stall_seconds` is a setting of each node. The other keys belong to the whole cluster,
    /// which has the value of the last edit: in the file of any node, at its reload or start, or by `PUT /api/v1/queues`. A key that you
    /// delete returns to its default. See [Limits of queues](../operating/changes.md#limits-of-queues).
    pub queues: Option<Queues>,
    /// Limits on what teams store: at most 256, with 4096 prefixes in all. The prefixes of two quotas must not overlap. A full quota
    /// drops nothing: a publisher of MQTT 5.0 gets 0x97, and one of 3.1.1 waits. Give all nodes the same list; see [Quotas](../sizing.md#quotas).
    pub quotas: Option<Vec<Quota>>,
    /// Limits of each client and connection. A `packet_bytes_max` above its range, up to 268435455, is lowered with a warning.
    pub limits: Option<Limits>,
    /// Shared subscriptions (`$share/NAME/FILTER`).
    pub shared_subscriptions: Option<SharedSubscriptions>,
}

/// The section `node`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// Name of this node, unique within the cluster.
    /// Default: the host name.
    pub name: Option<String>,
    /// Zone (failure domain) that this node runs in, in Kubernetes the label `topology.kubernetes.io/zone` of its node. The replicas
    /// of a shard are in different zones, as far as there are enough.
    /// Default: unknown.
    pub zone: Option<String>,
    /// Number of worker threads. Each owns a share of the connections.
    /// Default: one per core.
    /// Range: 1 to 256.
    pub workers: Option<u64>,
    /// Memory for queued messages, in all shards of the node together. Beyond it the oldest are in files of the data
    /// directory.
    /// Default: `67108864`.
    /// Range: 0 to 1099511627776.
    pub queue_memory_bytes: Option<u64>,
}

/// The section `storage`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Storage {
    /// `postgres://USER:PASSWORD@HOST/DATABASE` for a PostgreSQL database, `rediss://:PASSWORD@HOST` for Redis or Valkey (`redis://`
    /// without TLS), `file:DIR` for a directory, which is the same as `data_dir: DIR`, or `memory:` for no durable state. The environment variable `MQTT_BROKER_STORAGE_URL` keeps a password out of
    /// this file.
    /// Default: none; `data_dir` decides.
    pub url: Option<String>,
    /// The schema of the database that has the tables of this cluster; in Redis, the beginning of its keys. Clusters that share a database need different ones.
    /// Default: `mqtt_broker`.
    pub schema: Option<String>,
    /// Certificate authority of the database (PEM).
    /// Default: those that the system trusts; for PostgreSQL, only with `sslmode=verify-ca` or `verify-full`.
    pub ca_file: Option<PathBuf>,
    /// Use a database that loses what it has confirmed if its machine fails, or if a standby takes over.
    /// Default: `false`.
    pub accept_weaker: Option<bool>,
    /// The most that this node may store, where the file system or Redis has more or the size is unknown, as in PostgreSQL.
    /// Default: the number in the file `storage-size` beside this one, which may change while the broker runs; without it, no limit.
    /// Range: 16777216 to 18446744073709551615.
    pub size_bytes: Option<u64>,
}

/// The section `sessions`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sessions {
    /// A session ends, with its subscriptions and its queue, when its client has been away for this long, whatever expiry the client has
    /// asked for and also in MQTT 3.1.1. 0 is no limit. It needs the same value on every node.
    /// Default: `0`.
    /// Range: 0 to 4294967295.
    /// Reload: yes.
    pub absence_seconds_max: Option<u64>,
}

/// The section `presence`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Presence {
    /// Publish and retain whether each client is online. A client whose id the broker has assigned has no presence.
    /// Default: `true` if `users` or `client_ids` is set or `emqx_events` is on, otherwise `false`.
    /// Reload: yes.
    pub enabled: Option<bool>,
    /// Only the clients of these users have presence. In each of at most 256 patterns, `*` stands for any text.
    /// Default: all clients, also anonymous ones.
    /// Reload: yes.
    pub users: Option<Vec<String>>,
    /// Only clients with these ids have presence. The patterns are like those of `users`.
    /// Default: all client ids.
    /// Reload: yes.
    pub client_ids: Option<Vec<String>>,
    /// A client that reconnects within this time stays online, so `offline` is published only after it.
    /// Default: `0`.
    /// Range: 0 to 86400.
    /// Reload: yes.
    pub offline_delay_seconds: Option<u64>,
    /// For how long the state of an offline client is retained. With 0, it stays until the client returns or the state is deleted.
    /// Default: `2592000`.
    /// Range: 0 to 4294967295.
    /// Reload: yes.
    pub offline_expiry_seconds: Option<u64>,
    /// Also publish the start and the end of each connection as EMQX does, on `$SYS/brokers/NODE/clients/ID/connected` and
    /// `…/disconnected`.
    /// Default: `false`.
    /// Reload: yes.
    pub emqx_events: Option<bool>,
}

/// An element of `listeners`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listener {
    /// `mqtt://HOST:PORT`, `mqtts://HOST:PORT`, `ws://HOST:PORT/PATH` or `wss://HOST:PORT/PATH`. A WebSocket listener
    /// serves every path if the URL has none, and `/` beside the path `/mqtt`.
    /// Default: required.
    pub url: String,
    /// Accept clients without credentials.
    /// Default: true on loopback addresses while there are no users, otherwise false.
    pub allow_anonymous: Option<bool>,
    /// Expect a PROXY protocol header (version 1 or 2) from a load balancer at the start of each connection. A connection
    /// without one is closed.
    /// Default: `false`.
    pub proxy_protocol: Option<bool>,
    /// Load balancers whose PROXY protocol headers are believed: addresses, or networks such as `10.0.0.0/8`. A client with
    /// another address keeps it, whatever its header says. `::/0` includes all addresses, also those of IPv4.
    /// Default: none, with a warning at the start.
    pub proxy_protocol_from: Option<Vec<String>>,
    /// [HTTP proxies](../operating/proxies.md) whose header `X-Forwarded-For` is believed by `ws` and `wss`: addresses, or networks such as
    /// `10.0.0.0/8`. The client's address is the last one in the header that is not in this list.
    /// Default: `trusted_proxies` at the top of the file, or none.
    pub trusted_proxies: Option<Vec<String>>,
    /// Origins (`https://HOST[:PORT]`) whose web pages may connect to `ws` and `wss`. A client that is not a browser may connect if it
    /// sends no origin or, like Paho, the address in its `Host` header. `localhost` stands for all pages that this machine serves on
    /// loopback, and `*` for all pages.
    /// Default: `localhost` on a loopback address that accepts anonymous clients, otherwise all.
    pub origins: Option<Vec<String>>,
    /// Number of connections at the same time. Further ones are closed.
    /// Default: no limit.
    pub connections_max: Option<u64>,
    /// Number of connections accepted per second. Further ones wait in the backlog of the operating system.
    /// Default: no limit.
    /// Range: 1 to 1000000.
    pub connections_per_second: Option<u64>,
    /// Messages per second that all clients of this listener together may publish. Clients that send more are read more slowly.
    /// Default: no limit.
    pub messages_per_second: Option<u64>,
    /// The same in bytes of all packets.
    /// Default: no limit.
    pub bytes_per_second: Option<u64>,
    /// TLS settings of `mqtts` and `wss`.
    pub tls: Option<ListenerTls>,
}

/// The section `listeners[].tls`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenerTls {
    /// At least one certificate. Each is presented for the names it is valid for, the first one for all other names. Of an
    /// ECDSA and an RSA certificate for one name, a client gets the first that it can verify.
    /// Default: required.
    pub certificates: Vec<CertificateFiles>,
    /// Oldest TLS version to accept: `1.2` or `1.3`.
    /// Default: `"1.2"`.
    pub min_version: Option<String>,
    /// Certificate authorities of client certificates, and optionally their revocation lists (PEM or DER, at most 16 MiB).
    /// Default: none; clients are not asked for certificates.
    /// Reload: yes.
    pub client_ca_file: Option<PathBuf>,
    /// Further revocation lists of those authorities (PEM or DER, at most 16 MiB), or a folder with up to 64 such files.
    /// Default: none.
    /// Reload: yes.
    pub crl_file: Option<PathBuf>,
    /// Whether a client must present a certificate: `required` or `optional`.
    /// Default: `required`.
    pub client_certificates: Option<String>,
    /// The part of a client's certificate that becomes its user name: `cn` (common name), `san` (first alternative name) or
    /// `none`.
    /// Default: `none`.
    pub user_from: Option<String>,
}

/// The section `log`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Logging {
    /// `text` for people, or `json`: one object a line with `time`, `level`, `target`, `message` and the values of the line.
    /// Default: text.
    /// Reload: yes.
    #[serde(default)]
    pub format: LogFormat,
    /// Level (`error`, `warn`, `info`, `debug`, `trace`, `off`), or `TARGET=LEVEL` separated by commas. The levels of Mosquitto
    /// and EMQX, such as `warning` and `notice`, work too. The environment variable `MQTT_BROKER_LOG` takes precedence.
    /// Default: info, with warnings of the Raft library off.
    /// Reload: yes.
    pub filter: Option<String>,
}

/// The section `telemetry`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Telemetry {
    /// `http://HOST:PORT` or `https://HOST:PORT` of a collector that takes OTLP over HTTP, usually at port 4318. It gets the spans of
    /// messages whose user property `traceparent` asks for them; `/v1/traces` is added to the address.
    /// Default: the environment variable `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT` or `OTEL_EXPORTER_OTLP_ENDPOINT`; without them, there are no spans.
    pub otlp_endpoint: Option<String>,
    /// The attribute `service.name` of the spans.
    /// Default: the environment variable `OTEL_SERVICE_NAME`, or `mqtt-broker`.
    pub service_name: Option<String>,
    /// Headers that the collector asks for, such as `{ Authorization: Bearer TOKEN }`. The environment variable
    /// `OTEL_EXPORTER_OTLP_HEADERS` (`NAME=VALUE,…`) keeps a token out of this file.
    /// Default: none.
    pub headers: Option<BTreeMap<String, String>>,
    /// Certificate authority of the collector (PEM).
    /// Default: the environment variable `OTEL_EXPORTER_OTLP_CERTIFICATE`, or those that the system trusts.
    pub ca_file: Option<PathBuf>,
}

/// The section `admin`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Admin {
    /// Address of the HTTP server: `HOST:PORT`.
    /// Default: required.
    pub listen: String,
    /// Another address, `HOST:PORT`, that serves /healthz and /readyz and nothing else.
    /// Default: none.
    pub probe_listen: Option<String>,
    /// File with the token that `/api` asks for.
    /// Default: where clients log in, the broker generates `admin-token-PORT` in its data directory. Otherwise the API answers to this machine alone.
    /// Reload: yes.
    pub token_file: Option<PathBuf>,
    /// File with a token that may read from `/api` but change nothing.
    /// Default: none.
    /// Reload: yes.
    pub read_token_file: Option<PathBuf>,
    /// Whether `/metrics` answers without a token. It then names no client, user or rule.
    /// Default: `true`.
    pub open_metrics: Option<bool>,
    /// Serve `/api` and the console without a token to every machine, under any host name. Excludes the token files.
    /// Default: `false`.
    pub allow_anonymous: Option<bool>,
    /// Another address that serves the same as `listen`, with TLS.
    pub tls: Option<AdminTls>,
    /// Up to 32 tokens that may only manage [stored users](../devices.md#a-provisioning-service). They need `token_file`.
    /// Default: none.
    /// Reload: yes.
    pub provisioners: Option<Vec<Provisioner>>,
}

/// The section `admin.tls`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdminTls {
    /// Address of the HTTPS server: `HOST:PORT`.
    /// Default: required.
    pub listen: String,
    /// The certificate and its intermediates (PEM or DER).
    /// Default: required.
    /// Reload: yes.
    pub cert_file: PathBuf,
    /// Its private key (PEM or DER).
    /// Default: required.
    /// Reload: yes.
    pub key_file: PathBuf,
}

/// An element of `admin.provisioners`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Provisioner {
    /// The name under which its changes are logged.
    /// Default: required.
    /// Reload: yes.
    pub name: String,
    /// File with its token.
    /// Default: required.
    /// Reload: yes.
    pub token_file: PathBuf,
    /// It sees and manages the users that have at least one role, and only these. `pump-*` stands for all roles with that beginning.
    /// Default: required.
    /// Reload: yes.
    pub roles: Vec<String>,
    /// It sees and manages only users whose names begin with one of these texts. Choose texts that no user of another source begins
    /// with. `*` is any name.
    /// Default: none; it may create users only if no login server, token or client certificate names users.
    /// Reload: yes.
    pub name_prefixes: Option<Vec<String>>,
}

/// The section `queues`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Queues {
    /// What happens at a queue's own `messages_max` or `bytes_max`: `drop_oldest`, `drop_newest` or `refuse`. With `refuse`, a publisher of
    /// MQTT 5.0 gets 0x97 and one of 3.1.1 waits, whatever other queues do. A full store or quota drops nothing.
    /// Default: `drop_oldest`.
    /// Reload: yes.
    pub overflow: Option<Overflow>,
    /// Messages in one queue. With `drop_oldest`, messages that may be in flight to a connected client do not count.
    /// Default: no limit; publishers wait when the store is full.
    /// Range: 1 to 1000000000000000.
    /// Reload: yes.
    pub messages_max: Option<u64>,
    /// Size of those messages together, with topics, properties and 64 bytes for each.
    /// Default: no limit.
    /// Range: 1 to 1000000000000000.
    /// Reload: yes.
    pub bytes_max: Option<u64>,
    /// Up to 32 classes of sessions with other limits, by user or client id. The first class that matches a session applies.
    /// Default: none.
    /// Reload: yes.
    pub classes: Option<Vec<QueueClass>>,
    /// Limits of each shard, which drop nothing. One user gets about half of the sessions and of the retained messages.
    pub per_shard: Option<ShardLimits>,
    /// How long the oldest message of a group, a bridge or a connected client may stay unfinished before health reports
    /// [a stall](../operating/monitoring.md#consumers). Raise it for groups whose workers run only now and then. 0 reports no stalls.
    /// Default: `60`.
    /// Reload: yes.
    pub consumer_stall_seconds: Option<u32>,
}

/// The section `cluster`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Address to listen on for the other nodes: `HOST:PORT`.
    /// Default: required.
    pub listen: String,
    /// Address at which the other nodes reach this one: `HOST:PORT`.
    /// Default: `cluster.listen`.
    pub advertise: Option<String>,
    /// Addresses of other nodes: `HOST:PORT`, or `dns://HOST:PORT` for every address of a DNS name. One that answers is
    /// enough.
    /// Default: none.
    #[serde(default)]
    pub peers: Vec<String>,
    /// Name of the one node that may bootstrap the cluster.
    /// Default: none; this node joins a cluster and never bootstraps one.
    pub bootstrap: Option<String>,
    /// File whose existence permits the bootstrap; the node removes it afterwards.
    /// Default: none.
    pub bootstrap_marker: Option<PathBuf>,
    /// Certificates of the connections between nodes.
    pub tls: PeerTls,
}

/// The section `cluster.tls`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerTls {
    /// Certificate authority of the nodes (PEM).
    /// Default: required.
    pub ca_file: PathBuf,
    /// Certificate of this node (PEM). `%n` stands for the name of this node, so that all nodes can have the same configuration.
    /// Default: required.
    pub cert_file: PathBuf,
    /// Its private key (PEM), with `%n` as above.
    /// Default: required.
    pub key_file: PathBuf,
    /// DNS names or IP addresses. The certificate of another node must be valid for one of them; `%n` stands for the name of that
    /// node. `"*"` accepts every certificate of the authority.
    /// Default: `%n.HOST` for a peer `dns://HOST:PORT` and `HOST` for a peer `HOST:PORT`; `%n` without peers.
    #[serde(default)]
    pub names: Vec<String>,
}

/// The section `replication`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replication {
    /// Number of replicas of each shard: 1, 3 or 5, in a cluster that this node bootstraps. `PUT /api/v1/replication` of the admin
    /// API changes it later. A new cluster [serves when these replicas exist](../sizing.md#a-new-cluster).
    /// Default: one on each node, up to 3.
    pub factor: Option<u64>,
    /// Number of shards. Fixed when the cluster is bootstrapped.
    /// Default: `16`.
    /// Range: 1 to 256.
    pub shards: Option<u64>,
    /// Time after which a shard that has lost a replica gets another one on a node that has none of it.
    /// Default: `300`.
    /// Range: 1 to 43200.
    pub repair_after_seconds: Option<u64>,
    /// Time after which another node takes over from one that can't be reached, where shards have one replica and nodes store their state
    /// in the same database.
    /// Default: `10`.
    /// Range: 1 to 43200.
    pub take_over_after_seconds: Option<u64>,
    /// Time for which the leader of a shard waits for more messages, to store them together. A fleet that sends many small messages then
    /// takes less CPU and fewer syncs, and each commit takes up to that much longer. A PUBACK waits for one commit; QoS 2 may take several.
    /// With 0 it never waits.
    /// Default: up to 4 ms, and only while many clients each publish little.
    /// Range: 0 to 100.
    pub commit_delay_ms: Option<u64>,
    /// The longest time for which a node may stand still without losing its connections. Beyond the default, the wills of a machine that
    /// has failed, and the requests that wait for it, are later by as much. Give all nodes the same value.
    /// Default: `2000`.
    /// Range: 2000 to 30000.
    pub pause_max_ms: Option<u64>,
}

/// The section `shared_subscriptions`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SharedSubscriptions {
    /// How the broker chooses the connected member that receives a message: `round_robin` (per worker), `random`, `sticky`,
    /// `hash_client` or `hash_topic`.
    /// Default: `round_robin`.
    /// Reload: yes.
    pub strategy: Option<String>,
}

macro_rules! limits {
    (numbers { $($name:ident: $type:ty, $min:literal..=$max:literal;)* } switches { $($switch:ident;)* }) => {
        /// `limits`; see [`ClientLimits`] for what each bounds, and its default.
        #[derive(Clone, Debug, Default, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[expect(missing_docs, reason = "told at ClientLimits")]
        pub struct Limits { $(pub $name: Option<u64>,)* $(pub $switch: Option<bool>,)* }

        impl Limits {
            /// Name, minimum and maximum of each limit.
            #[cfg(test)]
            pub(super) const BOUNDS: &'static [(&'static str, u64, u64)] = &[$((stringify!($name), $min, $max),)*];

            fn over(&self, defaults: ClientLimits) -> Result<ClientLimits, ConfigError> {
                // Every limit is named here, so that a new one does not compile without a range.
                Ok(ClientLimits { $($name: match self.$name {
                    None => defaults.$name,
                    Some(value @ $min..=$max) => (value as $type).into(),
                    Some(value) => {
                        let remedy = format!("choose from {} to {}", $min, $max);
                        return Err(ConfigError::value(concat!("limits.", stringify!($name)), value, &remedy));
                    }
                },)* $($switch: self.$switch.unwrap_or(defaults.$switch),)* })
            }
        }
    };
}

/// The largest Remaining Length of MQTT, which users write to mean "no limit".
const MQTT_PACKET_BYTES_MAX: u64 = 268_435_455;

impl Limits {
    /// `packet_bytes_max`, if MQTT allows it but the broker cannot replicate such packets.
    pub(super) fn excessive_packet_bytes_max(&self) -> Option<u64> {
        self.packet_bytes_max.filter(|bytes| (LARGEST_PACKET_BYTES as u64 + 1..=MQTT_PACKET_BYTES_MAX).contains(bytes))
    }

    /// The largest packet of another broker's bridge. It repeats a refused message after each reconnect and sends nothing behind it, so
    /// by default it may send all that the broker can replicate.
    pub(super) fn edge_packet_bytes_max(&self) -> u32 {
        self.packet_bytes_max.unwrap_or(u64::MAX).min(LARGEST_PACKET_BYTES as u64) as u32
    }

    /// The limits that are set, and the defaults of the others. Some defaults follow another limit if that is set.
    pub(super) fn resolve(mut self) -> Result<ClientLimits, ConfigError> {
        if self.excessive_packet_bytes_max().is_some() {
            self.packet_bytes_max = Some(LARGEST_PACKET_BYTES as u64);
        }
        self.stall_ms = self.stall_ms.or(self.congestion_ms);
        self.persistent_topic_aliases_max = self.persistent_topic_aliases_max.or(self.topic_aliases_max);
        self.over(ClientLimits::default())
    }
}

limits! {
    numbers {
        packet_bytes_max: u32, 128..=16_777_216;
        connect_bytes_max: u32, 128..=16_777_216;
        receive_maximum: u16, 1..=65_535;
        in_flight_max: u16, 1..=65_000;
        waiting_items_max: usize, 1..=10_000_000;
        waiting_bytes_max: usize, 1_024..=1_073_741_824;
        output_bytes_max: usize, 1_024..=1_073_741_824;
        subscriptions_max: usize, 1..=1_000_000;
        overlapping_max: usize, 1..=10_000;
        subscription_bytes_max: usize, 1_024..=1_073_741_824;
        awaited_max: usize, 1..=65_535;
        topic_aliases_max: u16, 0..=65_535;
        persistent_topic_aliases_max: u16, 0..=65_535;
        keep_alive_seconds_max: u16, 0..=65_535;
        connections_max: usize, 1..=10_000_000;
        connect_ms: u64, 100..=600_000;
        linger_ms: u64, 100..=600_000;
        congestion_ms: u64, 1..=600_000;
        stall_ms: u64, 1..=600_000;
        peer_batches_max: usize, 1..=65_536;
        memory_bytes: u64, 0..=1_125_899_906_842_624_u64;
        tcp_keepalive_seconds: u16, 0..=32_767;
        single_use_topic_seconds: u32, 0..=31_536_000;
    }
    switches {
        wait_for_slow_subscribers;
    }
}
