//! Validates the configuration, once: [`file`] has the settings as written, [`Config`] the settings that the modules
//! use.
//!
//! Flags take precedence over the environment, which takes precedence over the file. Every error names the place, the
//! value and the remedy. Deliberately absent: whether a named host, certificate or directory exists; that shows when it
//! is used.

mod admin_access;
mod auth_sources;
mod credentials;
mod devices;
mod error;
pub mod file;
pub(crate) mod flags;
mod listen;
mod login;
mod otel_variables;
mod presence;
mod proxies;
mod rights;
pub(crate) mod source;
mod storage;
mod telemetry;
mod warnings;

use std::path::{Path, PathBuf};

pub use auth_sources::AuthSources;
pub use devices::Devices;
pub use error::ConfigError;
use mqtt_auth::limits::ConsumerStall;
use mqtt_auth::{AclMode, ClientIdRule, IssuerSettings, LoginServerSettings, Policy};
use mqtt_cluster::control::queue_file::WrittenKeys;
use mqtt_cluster::links::net::tls::TlsFiles;
pub use mqtt_frontend::listener::settings::{
    CertificateFiles, ClientCertificates, Listen, ListenTls, Network, TlsVersion, UserFrom,
};
use mqtt_model::shared_subscription::Strategy;
use mqtt_runtime::credential_variables::{ADMIN_TOKEN, Secret};
use mqtt_runtime::{spans, yaml_limits};
use mqtt_shard::QueuePolicy;
use mqtt_shard::space::quota::Quotas;
use mqtt_storage::Place;
use rustls_pki_types::ServerName;
pub use storage::StorageSize;
pub(crate) use storage::password_is_protected;

pub use self::credentials::{Credentials, PASSWORD_VERBATIM, User};
use self::error::within;
use self::otel_variables::Variables;
pub use self::source::{Source, Stamp};
use crate::config::flags::Run;
use crate::limits::{self, ANY_PEER_NAME, ClientLimits};
use crate::log_format::LogFormat;
use crate::upgrade_steps::CHANGES;

/// What errors call a configuration that has no file.
const UNNAMED: &str = "configuration";
/// Number of shards of a new cluster.
const SHARDS_DEFAULT: u16 = 16;
/// How long a replica may be missing before its shard gets another one.
const REPAIR_AFTER_SECONDS_DEFAULT: u16 = 300;
/// How long a node may be missing before another one takes over what only it had.
const TAKE_OVER_AFTER_SECONDS_DEFAULT: u16 = 10;
/// Half a day.
const REPAIR_AFTER_SECONDS_MAX: u16 = 43_200;
const COMMIT_DELAY_MS_MAX: u16 = 100;
const PAUSE_MS_MIN: u64 = mqtt_cluster::limits::PAUSE_MAX_DEFAULT.as_millis() as u64;
const PAUSE_MS_MAX: u64 = 30_000;
/// More shards would cost more than they gain.
const SHARDS_MAX: u16 = 256;
/// More workers have no use.
const WORKERS_MAX: u16 = 256;
/// A terabyte.
const QUEUE_MEMORY_BYTES_MAX: usize = 1 << 40;
/// The name of a node whose host has none.
const NODE_NAME_DEFAULT: &str = "mqtt-broker";
/// Greatest length of a DNS name.
const NODE_NAME_BYTES_MAX: usize = 253;
/// Default of `sys_interval_seconds`, as in Mosquitto.
const SYS_SECONDS_DEFAULT: u64 = 10;
/// A day.
const INTERVAL_SECONDS_MAX: u64 = 86_400;
/// Default of `probe_interval_seconds`.
const PROBE_INTERVAL_SECONDS_DEFAULT: u64 = 60;
/// The name of [`Peers::size_file`], beside the configuration file. Unlike a key, it does not disturb a broker that does not know it.
const CLUSTER_SIZE_FILE: &str = "cluster-size";
/// The listener if none is configured.
const LISTEN_DEFAULT: &str = "mqtt://127.0.0.1:1883";

/// The validated configuration of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// The file that was read; `None`: there is none.
    pub source: Option<Source>,
    /// Unique within the cluster.
    pub node_name: String,
    /// Where it runs; empty: nobody knows.
    pub zone: String,
    /// Number of worker threads, at least one.
    pub workers: u16,
    /// Bytes of queued messages that stay in memory, if there is a data directory.
    pub queue_memory_bytes: usize,
    /// Where durable state is stored.
    pub storage: Place,
    /// The most that this node may store there.
    pub storage_size: StorageSize,
    /// The backup to restore, if this node founds the cluster.
    pub restore_from: Option<PathBuf>,
    /// A cluster that this node founds waits for a backup from the admin API.
    pub awaits_restore: bool,
    /// The listeners for clients, at least one.
    pub listeners: Vec<Listen>,
    /// The trusted proxies of the listeners that have no list of their own.
    pub trusted_proxies: Vec<Network>,
    /// The certificate of the flags serves no listener, so clients get plaintext where TLS was meant.
    pub has_unused_certificate: bool,
    /// The user of the environment variables, in place of a password file.
    pub user: Option<User>,
    /// The password file.
    pub password_file: Option<PathBuf>,
    /// The access control list.
    pub acl_file: Option<PathBuf>,
    /// How access rules are interpreted.
    pub acl_mode: AclMode,
    /// The rules and passwords of devices.
    pub devices: Option<Devices>,
    /// Which client ids a user may have.
    pub client_id: ClientIdRule,
    /// `auth.client_id` is no default, so rules may allow by the client id.
    pub is_client_id_written: bool,
    /// Whose signed tokens are accepted as passwords.
    pub jwt: Vec<IssuerSettings>,
    /// The server that decides about logins that neither a password nor a token decides.
    pub login_server: Option<LoginServerSettings>,
    /// The further sources of logins and rights.
    pub auth_sources: AuthSources,
    /// The log filter; `None`: the default.
    pub log_filter: Option<String>,
    /// The format of the log.
    pub log_format: LogFormat,
    /// Interval of the `$SYS` reports in seconds; `None`: no reports.
    pub sys_interval_seconds: Option<u64>,
    /// Tell on `$SYS` topics which clients come and go.
    pub sys_client_events: bool,
    /// Client ids, topics and properties may have control characters.
    pub allow_control_characters: bool,
    /// Retained messages and wills are delivered without a new check of their publisher's rights.
    pub allow_revoked_publishers: bool,
    /// A client gets a message once for each Subscription Identifier, instead of once with all of them.
    pub copy_per_subscription_identifier: bool,
    /// How often the probe goes through all shards, in seconds; `None`: never.
    pub probe_interval_seconds: Option<u64>,
    /// Where spans are sent; `None`: there are none.
    pub telemetry: Option<spans::Settings>,
    /// The admin HTTP server; `None`: there is none.
    pub admin: Option<Admin>,
    /// The connections to other nodes; `None`: a cluster of one.
    pub cluster: Option<Peers>,
    /// Number of replicas of each shard: 1, 3 or 5; `None`: automatic.
    pub replication_factor: Option<u8>,
    /// Number of shards, if this node founds the cluster.
    pub shards: u16,
    /// Limits of the session queues.
    pub queues: QueuePolicy,
    /// Those of them that the file has.
    pub queue_keys: WrittenKeys,
    /// When a consumer counts as stalled.
    pub consumer_stall: ConsumerStall,
    /// Limits on what teams store.
    pub quotas: Quotas,
    /// Seconds for which a replica may be missing before its shard gets another one.
    pub repair_after_seconds: u16,
    /// Seconds for which a node may be missing before another one takes over the shards that only it had.
    pub take_over_after_seconds: u16,
    /// Milliseconds for which the leader of a shard waits for more commands; `None` if that follows the load.
    pub commit_delay_ms: Option<u16>,
    /// Milliseconds for which a node may stand still without losing its connections.
    pub pause_max_ms: u64,
    /// Limits of clients.
    pub limits: ClientLimits,
    /// `limits.packet_bytes_max` as written, if it had to be lowered.
    pub excessive_packet_bytes_max: Option<u64>,
    /// The largest packet of another broker's bridge.
    pub edge_packet_bytes_max: u32,
    /// How to choose a member of a shared subscription.
    pub shared_subscriptions: Strategy,
    /// Seconds after which the session of an absent client ends; 0: only its own expiry counts.
    pub absence_seconds_max: u32,
    /// Which clients have presence; `None`: none.
    pub presence: Option<mqtt_model::presence::Settings>,
}

/// The admin HTTP server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admin {
    /// Its address.
    pub listen: std::net::SocketAddr,
    /// A second address that serves only the health checks.
    pub probe_listen: Option<std::net::SocketAddr>,
    /// File with the token for all requests to `/api`.
    pub token_file: Option<PathBuf>,
    /// No setting names `token_file`: the broker makes it.
    pub generates_token: bool,
    /// The token of the environment variable, which is valid beside that of `token_file`.
    pub token: Option<Secret>,
    /// File with the token for requests that only read.
    pub read_token_file: Option<PathBuf>,
    /// `/metrics` needs no token.
    pub open_metrics: bool,
    /// `/api` needs no token, from any address and by any host name.
    pub allow_anonymous: bool,
    /// A further address with TLS, and its certificate.
    pub tls: Option<(std::net::SocketAddr, ListenTls)>,
    /// The certificate with which `listen` has TLS, and then serves only health and metrics without.
    pub cluster_tls: Option<ListenTls>,
    /// The tokens that only manage stored users.
    pub provisioners: Vec<file::Provisioner>,
}

/// The connections between this node and the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers {
    /// The address on which this node listens for peers.
    pub listen: String,
    /// The address at which peers reach this node.
    pub advertise: String,
    /// The addresses of peers: `host:port`, or `dns://host:port` for all addresses of a name.
    pub peers: Vec<String>,
    /// The node that may found the cluster if none exists.
    pub bootstrap: Option<String>,
    /// The node may found the cluster only while this file exists.
    pub bootstrap_marker: Option<PathBuf>,
    /// The file that may hold the number of nodes for which a new cluster waits.
    pub size_file: Option<PathBuf>,
    /// The certificates of the peers' CA, and the certificate and key of this node.
    pub tls: TlsFiles,
    /// A peer's certificate must be valid for one of these names, in which `%n` stands for the name of its node. `*` accepts
    /// every certificate.
    pub names: Vec<String>,
}

impl Peers {
    /// The host of [`Peers::advertise`].
    pub(crate) fn advertised_host(&self) -> String {
        host(&self.advertise)
    }

    /// A name that the certificate of this node is valid for.
    pub(crate) fn certified_name(&self, node: &str) -> String {
        let named = self.accepted_names(node).into_iter().find(|name| name != ANY_PEER_NAME);
        named.unwrap_or_else(|| self.advertised_host())
    }

    /// Whether every certificate of the authority is accepted, whatever its names.
    pub(crate) fn accepts_any_name(&self) -> bool {
        self.names.iter().any(|name| name == ANY_PEER_NAME)
    }

    /// Whether [`Peers::names`] are the hosts of the listed peers, as they are by default.
    pub(crate) fn demands_hosts(&self) -> bool {
        self.names == names_of(&self.peers) && !self.peers.iter().any(|peer| peer.starts_with("dns://"))
    }

    /// The names for one of which the certificate of this node must be valid, if the other nodes are configured like it.
    pub(crate) fn accepted_names(&self, node: &str) -> Vec<String> {
        let mut names: Vec<String> = self.names.iter().map(|name| name.replace("%n", node)).collect();
        // The others list this node, also if it does not list itself.
        if self.demands_hosts() && !names.contains(&self.advertised_host()) {
            names.insert(0, self.advertised_host());
        }
        names
    }
}

impl Config {
    /// Loads the configuration from the command line, the environment (both in `run`) and the file.
    ///
    /// # Errors
    /// All steps that a configuration of the previous release needs, or else the first error, each with its place and remedy.
    pub fn load(run: &Run) -> Result<Config, ConfigError> {
        let Some(path) = &run.config else {
            CHANGES.check(Path::new(UNNAMED), "", run).map_err(ConfigError::Outdated)?;
            return Config::validate(file::File::default(), run);
        };
        let (source, text) = Source::read(path)?;
        Ok(Config { source: Some(source), ..Config::read(path, &text, run)? })
    }

    /// Loads the configuration as if the file had this text.
    ///
    /// # Errors
    /// Like [`Config::load`].
    pub fn check(run: &Run, text: &str) -> Result<Config, ConfigError> {
        Config::read(run.config.as_deref().unwrap_or(Path::new(UNNAMED)), text, run)
    }

    /// Whether the broker has passwords of its own.
    pub(crate) fn has_passwords(&self) -> bool {
        self.password_file.is_some() || self.user.is_some()
    }

    /// The settings of the workers, without the users and rules that other files have.
    pub(crate) fn policy(&self) -> Policy {
        Policy {
            passwords: None,
            sources: Default::default(),
            acl: None,
            limits: self.limits.clone(),
            consumer_stall: self.consumer_stall,
            edge_packet_bytes_max: self.edge_packet_bytes_max,
            strategy: self.shared_subscriptions,
            client_id: self.client_id.clone(),
            moved_users: self.auth_sources.moved_users.clone(),
            allow_control_characters: self.allow_control_characters,
            allow_revoked_publishers: self.allow_revoked_publishers,
            copy_per_subscription_identifier: self.copy_per_subscription_identifier,
            presence: self.presence.clone(),
        }
    }

    fn read(path: &Path, text: &str, run: &Run) -> Result<Config, ConfigError> {
        CHANGES.check(path, text, run).map_err(ConfigError::Outdated)?;
        let config = Config::validate(parse(path, text)?, run).map_err(|error| error.at(path, text))?;
        let file: serde_yaml::Value = serde_yaml::from_str(text).unwrap_or_default();
        let is_written = |key: &str| !key.split('.').fold(&file["queues"], |above, name| &above[name]).is_null();
        Ok(Config { queue_keys: WrittenKeys::new(&config.queues, is_written), ..config })
    }

    fn validate(file: file::File, run: &Run) -> Result<Config, ConfigError> {
        let credentials = Credentials::of_process();
        let queues = file.queues.unwrap_or_default();
        let sessions = file.sessions.unwrap_or_default();
        let node = file.node.unwrap_or_default();
        let replication = file.replication.unwrap_or_default();
        let limits = file.limits.unwrap_or_default();
        let mut auth = file.auth.unwrap_or_default();
        auth.no_match = run.no_match.clone().or(auth.no_match);
        auth.client_id = run.client_ids.clone().or(auth.client_id);
        let password_file = run.password_file.clone().or(auth.password_file.clone());
        let user = credentials.user(password_file.as_deref())?;
        let has_passwords = password_file.is_some() || user.is_some();
        let auth_sources = AuthSources::new(&auth, has_passwords)?;
        let jwt = login::issuers(auth.jwt.unwrap_or_default())?;
        let login_server =
            auth.http.map(|http| login::server(http, auth.ignored_rule_fields.unwrap_or_default())).transpose()?;
        let has_users = has_passwords || !jwt.is_empty() || login_server.is_some() || auth_sources.has_users();
        let trusted_proxies = proxies::networks("trusted_proxies", &file.trusted_proxies.unwrap_or_default())?;
        let urls =
            if run.listen.is_empty() && file.listeners.is_none() { run.default_listen.as_slice() } else { &run.listen };
        let listeners =
            listeners(run, urls, file.listeners, listen::Shared { has_users, trusted_proxies: &trusted_proxies })?;
        let uses_certificate = !urls.is_empty() && listeners.iter().any(|listen| listen.tls.is_some());
        let unwritten_client_id = default_client_id(has_users, &listeners);
        let node_name = node_name(run.node_name.as_deref(), node.name)?;
        let wait = |key: &str, seconds: Option<u64>| within(key, seconds, 1..=REPAIR_AFTER_SECONDS_MAX);
        let mut config = Config {
            source: None,
            zone: zone(run.zone.as_deref(), node.zone)?,
            workers: workers(run.workers, node.workers)?,
            queue_memory_bytes: within("node.queue_memory_bytes", node.queue_memory_bytes, 0..=QUEUE_MEMORY_BYTES_MAX)?
                .unwrap_or(limits::QUEUE_MEMORY_BYTES_MAX),
            storage_size: storage::size(run, file.storage.as_ref())?,
            storage: storage::place(run, &node_name, file.data_dir, file.storage.unwrap_or_default())?,
            cluster: file.cluster.map(|cluster| peers(run, &node_name, cluster)).transpose()?,
            restore_from: file.restore_from,
            awaits_restore: file.awaits_restore.unwrap_or(false),
            presence: presence::settings(file.presence.unwrap_or_default(), &node_name)?,
            node_name,
            listeners,
            trusted_proxies,
            has_unused_certificate: (run.tls_cert.is_some() || run.tls_key.is_some()) && !uses_certificate,
            user,
            devices: auth.devices.map(|typed| Devices::new(typed, has_passwords)).transpose()?,
            password_file,
            is_client_id_written: auth.client_id.is_some(),
            client_id: auth.client_id.as_deref().map_or(Ok(unwritten_client_id), client_id_rule)?,
            jwt,
            login_server,
            auth_sources,
            acl_file: run.acl_file.clone().or(auth.acl_file),
            acl_mode: auth.acl_mode.unwrap_or_default(),
            log_format: file.log.as_ref().map(|log| log.format).unwrap_or_default(),
            log_filter: log_filter(file.log.and_then(|log| log.filter))?,
            sys_interval_seconds: interval("sys_interval_seconds", file.sys_interval_seconds, SYS_SECONDS_DEFAULT)?,
            sys_client_events: file.sys_client_events.unwrap_or(false),
            allow_control_characters: file.allow_control_characters.unwrap_or(false),
            allow_revoked_publishers: file.allow_revoked_publishers.unwrap_or(false),
            copy_per_subscription_identifier: file.copy_per_subscription_identifier.unwrap_or(false),
            probe_interval_seconds: interval(
                "probe_interval_seconds",
                file.probe_interval_seconds,
                PROBE_INTERVAL_SECONDS_DEFAULT,
            )?,
            telemetry: telemetry::spans(file.telemetry.unwrap_or_default(), &Variables::of_process())?,
            admin: admin(run, file.admin, &credentials)?,
            replication_factor: match replication.factor {
                None => None,
                Some(factor @ (1 | 3 | 5)) => Some(factor as u8),
                Some(factor) => {
                    let remedy = "choose 1, 3 or 5, or leave it out";
                    return Err(ConfigError::value("replication.factor", factor, remedy));
                }
            },
            shards: within("replication.shards", replication.shards, 1..=SHARDS_MAX)?.unwrap_or(SHARDS_DEFAULT),
            consumer_stall: queues.consumer_stall_seconds.map(|seconds| ConsumerStall { seconds }).unwrap_or_default(),
            queues: queue_policy(queues)?,
            queue_keys: WrittenKeys::default(),
            quotas: Quotas::new(file.quotas.unwrap_or_default())
                .map_err(|error| ConfigError::value(&error.key, &error.value, &error.remedy))?,
            repair_after_seconds: wait("replication.repair_after_seconds", replication.repair_after_seconds)?
                .unwrap_or(REPAIR_AFTER_SECONDS_DEFAULT),
            take_over_after_seconds: wait("replication.take_over_after_seconds", replication.take_over_after_seconds)?
                .unwrap_or(TAKE_OVER_AFTER_SECONDS_DEFAULT),
            commit_delay_ms: within(
                "replication.commit_delay_ms",
                replication.commit_delay_ms,
                0..=COMMIT_DELAY_MS_MAX,
            )?,
            pause_max_ms: within("replication.pause_max_ms", replication.pause_max_ms, PAUSE_MS_MIN..=PAUSE_MS_MAX)?
                .unwrap_or(PAUSE_MS_MIN),
            excessive_packet_bytes_max: limits.excessive_packet_bytes_max(),
            edge_packet_bytes_max: limits.edge_packet_bytes_max(),
            limits: limits.resolve()?,
            absence_seconds_max: absence_seconds_max(&sessions)?,
            shared_subscriptions: strategy(file.shared_subscriptions.and_then(|shared| shared.strategy))?,
        };
        config.check_restore()?;
        config.protect_admin(run);
        config.certify_admin(run)?;
        Ok(config)
    }

    fn check_restore(&self) -> Result<(), ConfigError> {
        match self.restore_from.as_ref().map(|file| file.to_string_lossy()) {
            Some(file) if file.contains("://") => {
                let remedy =
                    "name a file, or set `awaits_restore: true` instead and run `mqtt-broker ctl backup restore`";
                Err(ConfigError::value("restore_from", file, remedy))
            }
            Some(_) if self.awaits_restore => {
                Err(ConfigError::value("awaits_restore", true, "set either this or restore_from"))
            }
            _ => Ok(()),
        }
    }
}

fn parse(path: &Path, text: &str) -> Result<file::File, ConfigError> {
    yaml_limits::check(text).map_err(|excess| ConfigError::excessive(path, excess))?;
    file::parse(text).map_err(|error| ConfigError::malformed(path, text, &error))
}

fn queue_policy(file: file::Queues) -> Result<QueuePolicy, ConfigError> {
    let file::Queues { overflow, messages_max, bytes_max, classes, per_shard, consumer_stall_seconds: _ } = file;
    let default = QueuePolicy::unlimited();
    let policy = QueuePolicy {
        overflow: overflow.unwrap_or_default(),
        messages_max: messages_max.unwrap_or(default.messages_max),
        bytes_max: bytes_max.unwrap_or(default.bytes_max),
        classes: classes.unwrap_or_default().into(),
        per_shard: per_shard.unwrap_or(default.per_shard),
    };
    policy.check().map_err(|error| ConfigError::value(&error.key, &error.value, &error.remedy))?;
    Ok(policy)
}

fn absence_seconds_max(file: &file::Sessions) -> Result<u32, ConfigError> {
    let seconds = file.absence_seconds_max.unwrap_or(0);
    u32::try_from(seconds).map_err(|_| {
        let remedy = format!("choose from 1 to {}, or 0 for no limit", u32::MAX);
        ConfigError::value("sessions.absence_seconds_max", seconds, &remedy)
    })
}

/// An interval in seconds; `None` for 0, which means never.
fn interval(key: &str, value: Option<u64>, default: u64) -> Result<Option<u64>, ConfigError> {
    match value.unwrap_or(default) {
        0 => Ok(None),
        seconds @ 1..=INTERVAL_SECONDS_MAX => Ok(Some(seconds)),
        seconds => {
            let remedy = format!("choose from 1 to {INTERVAL_SECONDS_MAX}, or 0 for none");
            Err(ConfigError::value(key, seconds, &remedy))
        }
    }
}

fn node_name(flag: Option<&str>, file: Option<String>) -> Result<String, ConfigError> {
    let (key, name) = match (flag, file) {
        (Some(name), _) => ("--node-name (or MQTT_BROKER_NODE_NAME)", name.to_owned()),
        (None, Some(name)) => ("node.name", name),
        (None, None) => ("--node-name", host_name()),
    };
    plain(key, name)
}

/// A name as DNS and the labels of Kubernetes have them.
fn plain(key: &str, name: String) -> Result<String, ConfigError> {
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
    if name.is_empty() || name.len() > NODE_NAME_BYTES_MAX || !is_plain {
        let remedy = format!("choose from 1 to {NODE_NAME_BYTES_MAX} letters, digits, dots, dashes and underscores");
        return Err(ConfigError::value(key, format!("{name:?}"), &remedy));
    }
    Ok(name)
}

fn zone(flag: Option<&str>, file: Option<String>) -> Result<String, ConfigError> {
    match (flag, file) {
        // What Kubernetes gives to the pods of a node without the label.
        (Some(""), _) => Ok(String::new()),
        (Some(zone), _) => plain("--zone (or MQTT_BROKER_ZONE)", zone.to_owned()),
        (None, Some(zone)) => plain("node.zone", zone),
        (None, None) => Ok(String::new()),
    }
}

fn workers(flag: Option<u16>, file: Option<u64>) -> Result<u16, ConfigError> {
    let key = if flag.is_some() { "--workers" } else { "node.workers" };
    let one_per_core = || std::thread::available_parallelism().map_or(1, usize::from).min(WORKERS_MAX.into()) as u16;
    Ok(within(key, flag.map(u64::from).or(file), 1..=WORKERS_MAX)?.unwrap_or_else(one_per_core))
}

/// The listeners at the `urls` of flags, or else those of the file.
fn listeners(
    run: &Run,
    urls: &[String],
    file: Option<Vec<file::Listener>>,
    shared: listen::Shared<'_>,
) -> Result<Vec<Listen>, ConfigError> {
    if !urls.is_empty() {
        let tls = match (&run.tls_cert, &run.tls_key) {
            (Some(cert_file), Some(key_file)) => Some(CertificateFiles {
                cert_file: cert_file.clone(),
                key_file: key_file.clone(),
                key_password_file: None,
            }),
            (None, None) => None,
            _ => return Err(ConfigError::value("--tls-cert", "and --tls-key", "give both, or neither")),
        };
        // A list may have spaces and line breaks around its commas, and a comma at its end.
        let is_listed = |(index, url): &(usize, &str)| *index == 0 || !url.is_empty();
        let urls = urls.iter().map(|url| url.trim()).enumerate().filter(is_listed);
        return urls.map(|(_, url)| listen::from_flag(url, tls.clone(), run.allow_anonymous, shared)).collect();
    }
    match file {
        None => Ok(vec![listen::from_flag(LISTEN_DEFAULT, None, run.allow_anonymous, shared)?]),
        Some(asked) if asked.is_empty() => {
            Err(ConfigError::value("listeners", "[]", "give at least one, or leave the key out"))
        }
        Some(asked) => {
            let each = asked.into_iter().enumerate();
            let each = each.map(|(index, mut one)| {
                one.allow_anonymous = one.allow_anonymous.or(run.allow_anonymous.then_some(true));
                listen::from_file(&format!("listeners[{index}]"), one, shared)
            });
            distinct(each.collect::<Result<_, _>>()?)
        }
    }
}

fn admin(run: &Run, file: Option<file::Admin>, credentials: &Credentials) -> Result<Option<Admin>, ConfigError> {
    let flag = run.admin.as_deref();
    let key = if flag.is_some() { "--admin" } else { "admin.listen" };
    let Some(listen) = flag.or(file.as_ref().map(|file| file.listen.as_str())) else { return Ok(None) };
    let listen = listen::socket_address(key, listen)?;
    let probe_listen = file.as_ref().and_then(|file| file.probe_listen.as_deref());
    let allow_anonymous =
        run.admin_allow_anonymous || file.as_ref().is_some_and(|file| file.allow_anonymous == Some(true));
    let token = credentials.admin_token()?;
    let (token, token_file) = match file.as_ref().and_then(|file| file.token_file.clone()) {
        // In the place of `admin.token_file`, it is reloaded.
        None if credentials.admin_token_file().is_some() => (None, credentials.admin_token_file()),
        token_file => (token, token_file),
    };
    let read_token_file = file.as_ref().and_then(|file| file.read_token_file.clone());
    if allow_anonymous && (token.is_some() || token_file.is_some() || read_token_file.is_some()) {
        let key = if run.admin_allow_anonymous { "--admin-allow-anonymous" } else { "admin.allow_anonymous" };
        let remedy =
            format!("it contradicts admin.token_file and admin.read_token_file, and {ADMIN_TOKEN}; remove it, or them");
        return Err(ConfigError::value(key, true, &remedy));
    }
    let provisioners = file.as_ref().and_then(|file| file.provisioners.clone()).unwrap_or_default();
    admin_access::check_provisioners(&provisioners, token.is_some() || token_file.is_some())?;
    Ok(Some(Admin {
        provisioners,
        tls: file.as_ref().and_then(|file| file.tls.clone()).map(admin_access::tls).transpose()?,
        cluster_tls: None,
        listen,
        allow_anonymous,
        probe_listen: probe_listen.map(|text| listen::socket_address("admin.probe_listen", text)).transpose()?,
        open_metrics: file.as_ref().and_then(|file| file.open_metrics).unwrap_or(true),
        read_token_file,
        token_file,
        generates_token: false,
        token,
    }))
}

fn peers(run: &Run, node_name: &str, file: file::Cluster) -> Result<Peers, ConfigError> {
    let flag = run.advertise.clone();
    listen::socket_address("cluster.listen", &file.listen)?;
    let key = if flag.is_some() { "--advertise (or MQTT_BROKER_ADVERTISE)" } else { "cluster.advertise" };
    let advertise = flag.or(file.advertise).unwrap_or_else(|| file.listen.clone());
    listen::reachable(key, &advertise)?;
    for (index, peer) in file.peers.iter().enumerate() {
        let address = peer.strip_prefix("dns://").unwrap_or(peer);
        listen::reachable(&format!("cluster.peers[{index}]"), address)?;
    }
    let names = match file.tls.names {
        names if names.is_empty() => names_of(&file.peers),
        names => names,
    };
    for name in names.iter().filter(|name| *name != ANY_PEER_NAME) {
        if ServerName::try_from(name.replace("%n", "node").as_str()).is_err() {
            let remedy = "write a DNS name or an IP address, with %n for the name of the node";
            return Err(ConfigError::value("cluster.tls.names", format!("{name:?}"), remedy));
        }
    }
    let own = |path: PathBuf| path.to_str().map(|text| text.replace("%n", node_name).into()).unwrap_or(path);
    Ok(Peers {
        names,
        listen: file.listen,
        advertise,
        peers: file.peers,
        bootstrap: file.bootstrap,
        bootstrap_marker: file.bootstrap_marker,
        size_file: run.config.as_ref().map(|config| config.with_file_name(CLUSTER_SIZE_FILE)),
        tls: TlsFiles {
            ca_file: file.tls.ca_file,
            cert_file: own(file.tls.cert_file),
            key_file: own(file.tls.key_file),
        },
    })
}

/// The names that certificates must have if none are set: those under which the peers are to be found.
fn names_of(peers: &[String]) -> Vec<String> {
    let mut names: Vec<String> = peers
        .iter()
        .map(|peer| match peer.strip_prefix("dns://") {
            Some(name) => format!("%n.{}", host(name)),
            None => host(peer),
        })
        .collect();
    names.sort();
    names.dedup();
    if names.is_empty() { vec!["%n".to_owned()] } else { names }
}

/// The host of `HOST:PORT`.
fn host(address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']').to_owned()
}

fn log_filter(file: Option<String>) -> Result<Option<String>, ConfigError> {
    if let Some(bytes) = file.as_ref().map(String::len).filter(|bytes| *bytes > limits::LOG_FILTER_BYTES_MAX) {
        let remedy = format!("shorten it to the limit of {} bytes", limits::LOG_FILTER_BYTES_MAX);
        return Err(ConfigError::value("log.filter", format!("{bytes} bytes"), &remedy));
    }
    if let Some(filter) = &file
        && mqtt_log::Filter::parse(filter).valid().is_err()
    {
        return Err(ConfigError::value("log.filter", format!("{filter:?}"), mqtt_log::REMEDY));
    }
    Ok(file)
}

/// Checks that no two listeners use the same port of the same address. Ports that the system chooses cannot collide.
fn distinct(listeners: Vec<Listen>) -> Result<Vec<Listen>, ConfigError> {
    for (index, listen) in listeners.iter().enumerate() {
        let same = |other: &Listen| {
            listen.addresses.iter().any(|address| address.port() > 0 && other.addresses.contains(address))
        };
        if let Some(first) = listeners[..index].iter().position(same) {
            let remedy = format!("listeners[{first}] already has this address; choose another port");
            return Err(ConfigError::value(&format!("listeners[{index}].url"), &listen.url, &remedy));
        }
    }
    Ok(listeners)
}

/// Sessions have owners wherever clients have names.
pub(crate) fn default_client_id(has_users: bool, listeners: &[Listen]) -> ClientIdRule {
    if has_users || listeners.iter().any(Listen::has_certified_users) { ClientIdRule::User } else { ClientIdRule::Any }
}

fn client_id_rule(written: &str) -> Result<ClientIdRule, ConfigError> {
    Ok(match written {
        "any" => ClientIdRule::Any,
        "user" => ClientIdRule::User,
        "prefix" => ClientIdRule::Prefix("%u".into()),
        prefix if prefix.contains("%u") => ClientIdRule::Prefix(prefix.into()),
        other => {
            let remedy = "choose any, user or prefix, or write what client ids begin with, with %u for the user";
            return Err(ConfigError::value("auth.client_id", format!("{other:?}"), remedy));
        }
    })
}

fn strategy(file: Option<String>) -> Result<Strategy, ConfigError> {
    let Some(name) = file else { return Ok(Strategy::default()) };
    let known = Strategy::ALL.into_iter().find(|strategy| strategy.to_string() == name);
    known.ok_or_else(|| {
        let names = Strategy::ALL.map(|strategy| strategy.to_string()).join(", ");
        ConfigError::value("shared_subscriptions.strategy", format!("{name:?}"), &format!("choose one of {names}"))
    })
}

fn host_name() -> String {
    Some(mqtt_platform::host_name()).filter(|name| !name.is_empty()).unwrap_or_else(|| NODE_NAME_DEFAULT.to_owned())
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
