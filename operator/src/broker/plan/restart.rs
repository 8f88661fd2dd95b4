//! What a broker must be restarted for, as one hash that its pod carries.
//!
//! It is made from what a person wrote, never from the objects the operator builds: so a new operator that builds them a little
//! differently restarts nobody. Deliberately absent: what brokers read again while they run (limits, the log's filter, the
//! contents of Secrets but for keys and the URL of a database), what they are told while they run (the number of copies), and their
//! address (`addresses`).

use std::collections::BTreeSet;

use serde_json::json;

use crate::{
    kubernetes::content_hash,
    resources::{Auth, Listener, ListenerTls, MqttBrokerSpec, Storage},
};

/// Computes the hash; `asked_at` is when a person asked for a restart. `peer_keys` stands for the keys of the brokers and `database` for
/// the URL of the database: a broker gets both when it starts.
pub(crate) fn hash(
    spec: &MqttBrokerSpec,
    image: &str,
    peer_keys: &str,
    asked_at: Option<&str>,
    database: Option<&str>,
) -> String {
    // Empty values are omitted, so that a setting that a later version adds does not change existing hashes.
    let mut content = json!({ "image": image, "peerKeys": peer_keys });
    let listeners = json!(spec.listeners.iter().map(|one| seen_by_broker(spec, one)).collect::<Vec<_>>());
    // The only limit that brokers read at their start.
    let fixed_limit = spec.limits.peer_batches_max;
    let queue_memory = spec.queues.memory_bytes;
    let repair_after = spec.replication.repair_after_seconds;
    let commit_delay = spec.replication.commit_delay_ms;
    let allow_anonymous = spec.auth.anonymous().then_some(true);
    let auth = Auth {
        allow_anonymous,
        passwords: spec.auth.passwords.clone(),
        acls: spec.auth.acls.clone(),
        ..Auth::default()
    };
    // Brokers read the settings of these again, but pods can't mount another Secret, and a broker without a password file asks at its
    // start only whether there are users.
    let mounted: BTreeSet<String> = spec.mounted_secrets().into_iter().map(|(name, _)| name).collect();
    let folders: Vec<_> = spec.secret_folders().collect();
    let only_login = spec.auth.has_other_logins() && !spec.auth.makes_users() && spec.auth.passwords.is_none();
    // Brokers follow the size while they run.
    let storage = spec.storage.clone().map(|storage| Storage { size: None, ..storage });
    let optional = [
        ("listeners", listeners.clone(), listeners == json!([{ "name": "mqtt", "type": "mqtt" }])),
        ("auth", json!(auth), auth.is_empty()),
        ("users", json!("made"), !auth.makes_users()),
        ("podTemplate", json!(spec.pod_template), spec.pod_template.is_empty()),
        ("resources", json!(spec.resources), spec.resources.is_empty()),
        ("limits", json!(fixed_limit), fixed_limit.is_none()),
        ("queueMemory", json!(queue_memory), queue_memory.is_none()),
        ("askedAt", json!(asked_at), asked_at.is_none()),
        ("repairAfter", json!(repair_after), repair_after.is_none()),
        ("commitDelay", json!(commit_delay), commit_delay.is_none()),
        ("pauseMax", json!(spec.replication.pause_max_ms), spec.replication.pause_max_ms.is_none()),
        ("config", json!(spec.config), spec.config.is_empty()),
        ("storage", json!([storage, database]), spec.storage.is_none()),
        ("secrets", json!(mounted), mounted.is_empty()),
        ("secretFolders", json!(folders), folders.is_empty()),
        ("onlyLogin", json!(only_login), !only_login),
        ("storedUsers", json!(true), !spec.auth.stores_users()),
        ("adminTls", json!(true), spec.auth.provisioning.is_none()),
        ("readToken", json!(true), !spec.monitoring.has_api_readers()),
    ];
    for (key, value, absent) in optional {
        if !absent {
            content[key] = value;
        }
    }
    content_hash::of(&content)
}

/// A listener without what concerns only its Service or the NetworkPolicy, and without what `auth` says already.
fn seen_by_broker(spec: &MqttBrokerSpec, listener: &Listener) -> Listener {
    let allow_anonymous = listener.allow_anonymous.filter(|allowed| *allowed != spec.auth.anonymous());
    // Nor who makes its certificate, nor the order of its revocation lists.
    let tls = listener.tls.clone().map(|tls| ListenerTls {
        issuer_ref: None,
        dns_names: Vec::new(),
        revocation_lists: None,
        ..tls
    });
    Listener { port: None, node_port: None, from: None, service: None, allow_anonymous, tls, ..listener.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hash of a resource in YAML.
    fn of(yaml: &str) -> String {
        let spec: MqttBrokerSpec = serde_yaml::from_str(yaml).unwrap();
        hash(&spec, spec.image.as_deref().unwrap_or("default"), "k", None, None)
    }

    #[test]
    fn the_hash_of_a_resource_never_changes_with_the_operator() {
        assert_eq!(of("{image: i, replicas: 3}"), "f798e9f57b03d41a");
    }

    #[test]
    fn who_asks_for_a_restart_gets_one() {
        let spec: MqttBrokerSpec = serde_yaml::from_str("{image: i}").unwrap();
        assert_ne!(hash(&spec, "i", "k", Some("2026-12-19T22:00:00Z"), None), hash(&spec, "i", "k", None, None));
    }

    #[test]
    fn other_proxies_need_a_restart() {
        assert_ne!(of("listeners: [{name: a, type: ws, trustedProxies: []}]"), of("listeners: [{name: a, type: ws}]"));
    }

    #[test]
    fn new_keys_need_a_restart() {
        let spec: MqttBrokerSpec = serde_yaml::from_str("{image: i}").unwrap();
        assert_ne!(hash(&spec, "i", "new", None, None), hash(&spec, "i", "old", None, None));
    }

    #[test]
    fn only_what_needs_a_restart_changes_it() {
        let base = of("{image: i, replicas: 3}");
        for same in [
            "{image: i, replicas: 5}",
            "{image: i, listeners: [{name: mqtt, type: mqtt, port: 2000, nodePort: 30000, allowAnonymous: false}]}",
            "{image: i, listeners: [{name: mqtt, type: mqtt, service: {type: NodePort}}]}",
            "{image: i, service: {type: NodePort}}",
            "{image: i, persistence: {size: 2Gi}}",
            "{image: i, replication: {factor: 1}}",
            "{image: i, imagePullPolicy: Always}",
            "{image: i, limits: {}, resources: {requests: {}}, auth: {}, podTemplate: {}}",
            "{image: i, auth: {allowAnonymous: false, allowedNamespaces: [a], serviceAccounts: {}}}",
            "{image: i, auth: {jwt: [{issuer: a, audience: [b], jwksUrl: c}], http: {url: d}}}",
            "{image: i, queues: {classes: [{name: a, user: u}], perShard: {sessionsMax: 100}}}",
            "{image: i, limits: {connectionsMax: 1}, log: {filter: debug}, queues: {messagesMax: 1}, sharedSubscriptions: {strategy: Random}}",
            "{image: i, limits: {tcpKeepaliveSeconds: 0, waitForSlowSubscribers: true}}",
            "{image: i, queues: {consumerStallSeconds: 0}}",
            "{image: i, presence: {enabled: true}}",
            "{image: i, podDisruptionBudget: {enabled: false}, monitoring: {enabled: false}}",
        ] {
            assert_eq!(of(same), base, "{same}");
        }
        for other in [
            "{image: j}",
            "{image: i, resources: {requests: {cpu: 1}}}",
            "{image: i, limits: {peerBatchesMax: 1}}",
            "{image: i, queues: {memoryBytes: 1}}",
            "{image: i, replication: {repairAfterSeconds: 1}}",
            "{image: i, replication: {commitDelayMs: 2}}",
            "{image: i, replication: {commitDelayMs: 0}}",
            "{image: i, replication: {pauseMaxMs: 5000}}",
            "{image: i, config: {sys_interval_seconds: 1}}",
            "{image: i, listeners: [{name: mqtt, type: ws}]}",
            "{image: i, listeners: [{name: mqtt, type: mqtt}, {name: b, type: mqtt}]}",
            "{image: i, listeners: [{name: mqtt, type: mqtt, allowAnonymous: true}]}",
            "{image: i, listeners: [{name: mqtt, type: mqtt, connectionsMax: 1}]}",
            "{image: i, auth: {passwords: {secretName: users}}}",
            "{image: i, auth: {allowAnonymous: true}}",
            "{image: i, auth: {jwt: [{issuer: a, audience: [b], jwksSecret: {name: c}}]}}",
            "{image: i, storage: {postgres: {urlSecret: {name: a}}}}",
            "{image: i, podTemplate: {spec: {priorityClassName: high}}}",
        ] {
            assert_ne!(of(other), base, "{other}");
        }
    }
}
