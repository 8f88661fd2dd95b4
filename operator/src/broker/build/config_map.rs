//! The configuration file of the brokers. It is the same for all pods of a template; settings that differ between them are in
//! environment variables.
//!
//! Brokers of the previous release read it until they are upgraded and after a rollback, and refuse keys that they do not know. So a new key is
//! written only if the resource asks for it.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use mqtt_settings::render::variant;
use serde_json::{Map, Value, json};

use super::{
    BuildInput, auth_section,
    auth_section::{path, set, value},
    devices, metadata,
};
use crate::backups::restore::Stage;
use crate::broker::cluster_record::ClusterRecord;
use crate::broker::config_files;
use crate::broker::listeners::Served;
use crate::broker::names::{ADMIN_PORT, ADMIN_TLS_PORT, Names, PEER_PORT, PROBE_PORT, READ_TOKEN_KEY};
use crate::broker::peer_pki::CERTIFICATE_SUFFIX;
use crate::broker::plan::storage;
use crate::confinement::Confinement;
use crate::kubernetes::quantity;
use crate::resources::{
    CA_KEY, Database, Listener, MqttBrokerSpec, Presence, TlsVersion, UserFrom, move_into_sections,
};
use crate::settings::ListenOn;

/// Name of the configuration file.
pub(crate) const CONFIG_FILE: &str = "config.yaml";
/// Name of the file with the names of the brokers whose state is in the database. Pods read it that are made while brokers move.
pub(super) const NODES_FILE: &str = "in-database";
/// Name of the file with the size of a store, which a directory or PostgreSQL can't tell. Brokers look for it beside their
/// configuration and follow it while they run.
pub(crate) const SIZE_FILE: &str = "storage-size";
/// Name of the file with the number of brokers for which a new cluster waits. The name of the peers has only those that run already.
const CLUSTER_SIZE_FILE: &str = "cluster-size";
/// Mount path of the ConfigMap.
pub(crate) const CONFIG_DIR: &str = "/etc/mqtt-broker/config";
/// Mount path of the admin token.
pub(super) const ADMIN_DIR: &str = "/etc/mqtt-broker/admin";
/// Mount path of the certificates for connections between brokers.
pub(super) const PEER_TLS_DIR: &str = "/etc/mqtt-broker/peer-tls";
/// Mount path of a broker's own key for these connections.
pub(super) const PEER_KEY_FILE: &str = "/etc/mqtt-broker/peer.key";
/// Mount path of the Secrets with certificates for clients, each in a folder with its name.
pub(super) const TLS_DIR: &str = "/etc/mqtt-broker/tls";
/// Mount path of the password file.
pub(super) const PASSWORDS_DIR: &str = "/etc/mqtt-broker/passwords";
/// Mount path of the users that the operator makes.
pub(crate) const USERS_DIR: &str = "/etc/mqtt-broker/users";
/// Mount path of the access control list.
pub(super) const ACLS_DIR: &str = "/etc/mqtt-broker/acls";
/// Mount path of the Secrets for logins and databases, each in a folder with its name.
pub(super) const SECRETS_DIR: &str = "/etc/mqtt-broker/secrets";
/// Mount path of the volume.
pub(super) const DATA_DIR: &str = "/var/lib/mqtt-broker";

/// One part in so many of a pod's memory is for queued messages.
const QUEUES_SHARE_OF_MEMORY: i128 = 4;
/// The most that brokers accept.
const QUEUE_MEMORY_BYTES_MAX: i128 = 1 << 40;

pub(super) fn build(input: &BuildInput<'_>) -> ConfigMap {
    let file = serde_yaml::to_string(&content(input)).expect("JSON can always be written as YAML");
    let record = &input.plan.record;
    let nodes = record.database.as_ref().map(|_| names_in_database(record, &input.broker.names));
    let nodes = nodes.map(|names| (NODES_FILE.to_owned(), names));
    let size = store_bytes(input).map(|bytes| (SIZE_FILE.to_owned(), format!("{bytes}\n")));
    let spec = &input.broker.spec;
    let factor = spec.replication.factor.unwrap_or(3);
    let awaited = if spec.replicas == 0 { factor } else { factor.min(spec.replicas) };
    let awaited = [(CLUSTER_SIZE_FILE.to_owned(), format!("{awaited}\n"))];
    let files = config_files::all(file, input.plan, input.observed).into_iter();
    ConfigMap {
        metadata: metadata(input.broker, input.broker.names.config_map()),
        data: Some(files.chain(nodes).chain(size).chain(awaited).collect()),
        ..ConfigMap::default()
    }
}

/// The size that the resource asks for, or more if the volumes have more. None while brokers move, since they share the file.
fn store_bytes(input: &BuildInput<'_>) -> Option<i128> {
    if input.plan.moving {
        return None;
    }
    if input.broker.wants_database() {
        // Those that stay need the room of those that leave, whose shards they take over first.
        return input.broker.spec.storage.as_ref()?.bytes_per_broker(input.broker.spec.replicas);
    }
    let granted = input.observed.claims.iter().filter_map(|(_, claim)| storage::granted(claim));
    let asked =
        storage::largest_volume(input.observed).into_iter().chain([input.broker.spec.persistence.size.as_str()]);
    granted.chain(asked).filter_map(storage::bytes).max()
}

/// The brokers whose state is in the database, one a line.
pub(crate) fn names_in_database(record: &ClusterRecord, names: &Names) -> String {
    record.in_database.iter().map(|ordinal| format!("{}\n", names.pod(*ordinal))).collect()
}

fn content(input: &BuildInput<'_>) -> BTreeMap<String, Value> {
    let names = &input.broker.names;
    let spec = &input.broker.spec;
    let domain = &input.settings.cluster_domain;
    let listen_on = input.settings.listen_on;

    // No right to found a cluster: the operator tells one broker to, once.
    let cluster = json!({
        "listen": listen_on.at(PEER_PORT),
        "peers": [format!("dns://{}.{}.svc.{domain}:{PEER_PORT}", names.peers_service(), names.namespace)],
        "tls": {
            "ca_file": format!("{PEER_TLS_DIR}/ca.crt"),
            "cert_file": format!("{PEER_TLS_DIR}/%n{CERTIFICATE_SUFFIX}"),
            "key_file": PEER_KEY_FILE,
        },
    });
    let replication = set([
        ("shards", value(&spec.replication.shards)),
        ("factor", value(&spec.replication.factor)),
        ("repair_after_seconds", value(&spec.replication.repair_after_seconds)),
        ("pause_max_ms", value(&spec.replication.pause_max_ms)),
        ("commit_delay_ms", value(&spec.replication.commit_delay_ms)),
    ]);

    let mut content: BTreeMap<String, Value> = spec.config.clone().into_iter().collect();
    move_into_sections(&mut content);
    if let Some((database, _)) = spec.database() {
        content.insert("storage".to_owned(), storage(database, &names.schema()));
    }
    if !input.broker.wants_database() || input.plan.moving {
        content.insert("data_dir".to_owned(), json!(DATA_DIR));
    }
    let listeners = input.listeners().wanted().map(|served| listener(spec, served, listen_on));
    content.insert("listeners".to_owned(), listeners.collect());
    if let Some(auth) = auth_section::build(input) {
        content.insert("auth".to_owned(), auth);
    }
    let quotas = quotas(input);
    if !quotas.is_empty() {
        content.insert("quotas".to_owned(), Value::Array(quotas));
    }
    let mut admin = json!({
        "listen": listen_on.at(ADMIN_PORT),
        "probe_listen": listen_on.at(PROBE_PORT),
        "token_file": format!("{ADMIN_DIR}/token"),
    });
    if spec.monitoring.has_api_readers() {
        admin["read_token_file"] = json!(format!("{ADMIN_DIR}/{READ_TOKEN_KEY}"));
    }
    if let Some(provisioning) = &spec.auth.provisioning {
        let [cert_file, key_file] =
            ["crt", "key"].map(|end| format!("{SECRETS_DIR}/{}/tls.{end}", provisioning.tls_secret_name));
        admin["tls"] = json!({ "listen": listen_on.at(ADMIN_TLS_PORT), "cert_file": cert_file, "key_file": key_file });
        let provisioners = provisioning.provisioners.iter().map(|one| {
            let mut entry =
                json!({ "name": one.name, "token_file": auth_section::render(&one.token), "roles": one.roles });
            if let Some(prefixes) = &one.name_prefixes {
                entry["name_prefixes"] = json!(prefixes);
            }
            entry
        });
        admin["provisioners"] = provisioners.collect();
    }
    if matches!(input.plan.record.restore, Some(Stage::Wanted | Stage::Begun)) {
        content.insert("awaits_restore".to_owned(), json!(true));
    }
    content.insert("admin".to_owned(), admin);
    content.insert("cluster".to_owned(), cluster);
    content.insert("replication".to_owned(), Value::Object(replication));
    for (section, settings) in behaviour(spec) {
        if !settings.is_empty() {
            let mut merged = content.get(section).and_then(Value::as_object).cloned().unwrap_or_default();
            merged.extend(settings);
            content.insert(section.to_owned(), Value::Object(merged));
        }
    }
    content
}

/// The quotas in `spec.config`, and those of the confined namespaces.
fn quotas(input: &BuildInput<'_>) -> Vec<Value> {
    let spec = &input.broker.spec;
    let mut quotas = spec.config.get("quotas").and_then(Value::as_array).cloned().unwrap_or_default();
    if spec.auth.makes_users() {
        quotas.extend(Confinement::all(&spec.auth).iter().filter_map(Confinement::quota));
    }
    quotas
}

/// The URL is in an environment variable, which has precedence.
fn storage(database: &Database, schema: &str) -> Value {
    Value::Object(set([
        ("schema", Some(json!(database.schema.as_deref().unwrap_or(schema)))),
        ("ca_file", path(database.ca_secret.as_ref(), CA_KEY)),
        ("accept_weaker", database.accept_weaker.map(|accepts| json!(accepts))),
    ]))
}

/// The sections that say how brokers treat clients, without what nobody has set.
fn behaviour(spec: &MqttBrokerSpec) -> [(&'static str, Map<String, Value>); 7] {
    // Brokers are told the limits of queues. They would also apply them from a file, which reaches each pod late.
    let queues = [("consumer_stall_seconds", spec.queues.consumer_stall_seconds.map(Value::from))];
    let mut limits = set([("wait_for_slow_subscribers", spec.limits.wait_for_slow_subscribers.map(Value::from))]);
    limits.extend(spec.limits.set().map(|(name, value)| (name.to_owned(), json!(value))));
    [
        ("node", set([("queue_memory_bytes", queue_memory(spec).map(|bytes| json!(bytes)))])),
        ("limits", limits),
        ("queues", set(queues)),
        ("sessions", set([("absence_seconds_max", value(&spec.sessions.absence_seconds_max))])),
        ("presence", presence(&spec.presence)),
        ("log", set([("format", variant(&spec.log.format)), ("filter", value(&spec.log.filter))])),
        ("shared_subscriptions", set([("strategy", variant(&spec.shared_subscriptions.strategy))])),
    ]
}

fn presence(presence: &Presence) -> Map<String, Value> {
    set([
        ("enabled", presence.enabled.map(Value::from)),
        ("users", presence.users.clone().map(Value::from)),
        ("client_ids", presence.client_ids.clone().map(Value::from)),
        ("offline_delay_seconds", presence.offline_delay_seconds.map(Value::from)),
        ("emqx_events", presence.emqx_events.map(Value::from)),
        ("offline_expiry_seconds", presence.offline_expiry_seconds.map(Value::from)),
    ])
}

/// Memory for queued messages: a share of what the pod may use, unless the resource says how much.
fn queue_memory(spec: &MqttBrokerSpec) -> Option<i128> {
    let of_pod = || Some(quantity::milli(&spec.resources.limits.get("memory")?.to_string())? / 1000);
    let share = || of_pod().map(|bytes| (bytes / QUEUES_SHARE_OF_MEMORY).min(QUEUE_MEMORY_BYTES_MAX));
    spec.queues.memory_bytes.map(i128::from).or_else(share)
}

fn listener(spec: &MqttBrokerSpec, Served { listener, pod_port, .. }: &Served, listen_on: ListenOn) -> Value {
    let (scheme, path) = (listener.type_.scheme(), listener.type_.path());
    let proxy = listener.proxy_protocol.as_ref();
    Value::Object(set([
        ("url", Some(json!(format!("{scheme}://{}{path}", listen_on.at(*pod_port))))),
        ("allow_anonymous", value(&spec.is_anonymous(listener))),
        ("tls", tls(listener)),
        ("proxy_protocol", proxy.map(|_| json!(true))),
        ("proxy_protocol_from", proxy.map(|proxy| json!(proxy.from))),
        ("origins", value(&listener.origins)),
        ("trusted_proxies", value(&listener.trusted_proxies)),
        ("connections_max", value(&listener.connections_max)),
        ("connections_per_second", value(&listener.connections_per_second)),
        ("messages_per_second", value(&listener.messages_per_second)),
        ("bytes_per_second", value(&listener.bytes_per_second)),
    ]))
}

fn tls(listener: &Listener) -> Option<Value> {
    let tls = listener.tls.as_ref()?;
    let file = |secret: &str, key: &str| format!("{TLS_DIR}/{secret}/{key}");
    let certificate =
        |secret: &String| json!({ "cert_file": file(secret, "tls.crt"), "key_file": file(secret, "tls.key") });
    let user_from = tls.user_from.map(|part| match part {
        UserFrom::CommonName => "cn",
        UserFrom::SubjectAltName => "san",
        UserFrom::None => "none",
    });
    let min_version = tls.min_version.map(|version| match version {
        TlsVersion::V1_2 => "1.2",
        TlsVersion::V1_3 => "1.3",
    });
    Some(Value::Object(set([
        ("certificates", Some(tls.secret_names().map(certificate).collect())),
        ("client_ca_file", tls.client_ca.as_ref().map(|ca| json!(file(&ca.secret_name, &ca.key)))),
        ("client_certificates", variant(&tls.client_certificates)),
        ("user_from", value(&user_from)),
        ("min_version", value(&min_version)),
        ("crl_file", listener.revocation_folder().map(|folder| json!(devices::path(&folder)))),
    ])))
}
