//! The objects of a bridge as they should be, without their metadata. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Value, json};

use super::{
    connection::{Connection, Login},
    names::BridgeNames,
};
use crate::{
    api::{
        Access, Amount, CA_KEY, MqttBridgeSpec, MqttUser, Permission, PostgresTarget, Resources, SecretKey, URL_KEY,
    },
    broker::names::{BROKER_CONTAINER, RESTART_HASH_ANNOTATION},
    kubernetes::{content_hash, quantity},
    settings::ListenOn,
};

pub(super) const CONTAINER: &str = "mqtt-bridge";
const PROGRAM: &str = "/usr/local/bin/mqtt-bridge";
/// Where the configuration and the credentials are mounted.
const FOLDER: &str = "/etc/mqtt-bridge";
const CONFIG_FILE: &str = "config.yaml";
const BROKER_CA_FILE: &str = "broker-ca.crt";
const PASSWORD_KEY: &str = "password";
const METRICS_PORT: i32 = 9090;

/// What a bridge's own queue keeps of written messages, to replay what a database has lost in a failover.
const KEEP_SECONDS: i64 = 3600;
const KEEP_BYTES: i64 = 64 << 20;
/// The most rules of an `MqttUser`.
const RULES_MAX: usize = 64;

const REQUESTS: [(&str, &str); 2] = [("cpu", "50m"), ("memory", "48Mi")];
const MEMORY_LIMIT: &str = "128Mi";

/// What the program of a bridge is given.
pub(super) struct Program<'a> {
    pub spec: &'a MqttBridgeSpec,
    pub names: &'a BridgeNames,
    pub postgres: &'a PostgresTarget,
    pub connection: &'a Connection,
    /// What the brokers call its queue.
    pub queue: &'a str,
    /// The authority of the listener's certificate, if it is known.
    pub broker_ca: Option<String>,
    pub listen_on: ListenOn,
}

/// A key of a Secret that is mounted as a file.
pub(super) struct SecretFile {
    pub secret: String,
    pub key: String,
    file: &'static str,
    /// The place in the configuration that names the file.
    setting: (&'static str, &'static str),
}

/// The queue of a bridge with `from.filters`.
pub(super) fn queue(spec: &MqttBridgeSpec, names: &BridgeNames) -> Value {
    json!({ "spec": {
        "brokerRef": spec.broker_ref,
        "filters": spec.from.filters,
        "keep": { "seconds": KEEP_SECONDS, "bytes": KEEP_BYTES },
        "groups": [{ "name": names.group, "deadLetterQueue": names.dead_letter_queue() }],
    } })
}

/// The queue for the messages that such a bridge can't write.
pub(super) fn dead_letter_queue(spec: &MqttBridgeSpec) -> Value {
    json!({ "spec": { "brokerRef": spec.broker_ref, "deadLetters": true } })
}

/// The user that may read these filters and report the bridge's status. It keeps the filters that it had `before`: the queue may still
/// hold messages of those, and a reader gets no further than the first that it may not read.
pub(super) fn user(spec: &MqttBridgeSpec, names: &BridgeNames, filters: &[String], before: Option<&MqttUser>) -> Value {
    let mut allow = vec![Permission { topic: names.status_topic(), access: Access::Publish }];
    allow.extend(filters.iter().map(|filter| Permission { topic: filter.clone(), access: Access::Subscribe }));
    let earlier = before.into_iter().flat_map(|user| &user.spec.allow);
    allow.extend(earlier.filter(|rule| rule.access == Access::Subscribe && !filters.contains(&rule.topic)).cloned());
    allow.truncate(RULES_MAX);
    json!({ "spec": { "brokerRef": spec.broker_ref, "username": names.user(), "allow": allow } })
}

impl Program<'_> {
    /// The credentials. The program reads them again for each connection, so a change needs no restart.
    pub(super) fn secret_files(&self) -> Vec<SecretFile> {
        let (broker, postgres) = (&self.spec.broker, self.postgres);
        let whole = |name: String| SecretKey { name, key: None };
        let made = (self.connection.login == Login::Made).then(|| whole(self.names.child()));
        let certificate = broker.certificate_secret.as_ref().map(|secret| whole(secret.name.clone()));
        let files = [
            (
                made.as_ref().or(broker.password_secret.as_ref()),
                PASSWORD_KEY,
                "broker-password",
                ("/broker", "passwordFile"),
            ),
            (broker.ca_secret.as_ref(), CA_KEY, BROKER_CA_FILE, ("/broker", "caFile")),
            (certificate.as_ref(), "tls.crt", "tls.crt", ("/broker", "certFile")),
            (certificate.as_ref(), "tls.key", "tls.key", ("/broker", "keyFile")),
            (postgres.url_secret.as_ref(), URL_KEY, "postgres-url", ("/to/postgres", "urlFile")),
            (postgres.password_secret.as_ref(), PASSWORD_KEY, "postgres-password", ("/to/postgres", "passwordFile")),
            (postgres.ca_secret.as_ref(), CA_KEY, "postgres-ca.crt", ("/to/postgres", "caFile")),
        ];
        let files = files.into_iter().filter_map(|(secret, default_key, file, setting)| {
            let (secret, key) = secret?.or(default_key);
            Some(SecretFile { secret: secret.to_owned(), key: key.to_owned(), file, setting })
        });
        files.collect()
    }

    /// The configuration and the broker's authority, none of which is secret.
    pub(super) fn config_map(&self) -> Value {
        // Plain data can always be YAML.
        let config = serde_yaml::to_string(&self.config()).unwrap_or_default();
        without_nulls(json!({ "data": { CONFIG_FILE: config, BROKER_CA_FILE: self.broker_ca } }))
    }

    /// One pod with this image. It runs on the nodes of the `brokers` if it is in their namespace.
    pub(super) fn deployment(&self, image: &str, brokers: &PodSpec, is_beside_brokers: bool) -> Value {
        let secrets = self.secret_files().into_iter().map(|SecretFile { secret, key, file, .. }| {
            json!({ "secret": { "name": secret, "items": [{ "key": key, "path": file }] } })
        });
        let sources: Vec<Value> =
            std::iter::once(json!({ "configMap": { "name": self.names.child() } })).chain(secrets).collect();
        let broker = brokers.containers.iter().find(|container| container.name == BROKER_CONTAINER);
        let placed = is_beside_brokers.then_some(brokers);
        let container = json!({
            "name": CONTAINER,
            "image": image,
            "imagePullPolicy": broker.and_then(|broker| broker.image_pull_policy.as_ref()),
            "command": [PROGRAM, "--config", format!("{FOLDER}/{CONFIG_FILE}")],
            "ports": [{ "name": "metrics", "containerPort": METRICS_PORT }],
            "livenessProbe": {
                "httpGet": { "path": "/healthz", "port": "metrics" }, "periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 6,
            },
            "resources": resources(&self.spec.resources),
            "securityContext": { "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] } },
            // The status shows the last log lines of a program that has failed.
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{ "name": "config", "mountPath": FOLDER, "readOnly": true }],
        });
        let pod = json!({
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            // The image names its user, and OpenShift assigns one.
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "imagePullSecrets": brokers.image_pull_secrets,
            "nodeSelector": placed.and_then(|pod| pod.node_selector.as_ref()),
            "tolerations": placed.and_then(|pod| pod.tolerations.as_ref()),
            "containers": [container],
            "volumes": [{ "name": "config", "projected": { "sources": sources } }],
        });
        let annotations = json!({ RESTART_HASH_ANNOTATION: content_hash::of(&self.config()) });
        json!({ "spec": {
            "replicas": 1,
            // Two pods would take each other's client ids.
            "strategy": { "type": "Recreate" },
            "selector": { "matchLabels": self.names.labels() },
            "template": { "metadata": { "labels": self.names.labels(), "annotations": annotations }, "spec": pod },
        } })
    }

    fn config(&self) -> Value {
        let (names, postgres, path) = (self.names, self.postgres, |file: &str| format!("{FOLDER}/{file}"));
        let user =
            (self.connection.login == Login::Made).then(|| names.user()).or_else(|| self.spec.broker.user.clone());
        let mut config = json!({
            "name": names.in_broker,
            "broker": { "url": self.connection.url, "user": user, "caFile": self.broker_ca.as_ref().map(|_| path(BROKER_CA_FILE)) },
            "from": { "queue": self.queue, "group": names.group },
            "where": self.spec.condition,
            "to": { "postgres": {
                "url": postgres.url,
                // The program's own default would have the namespace in it.
                "table": postgres.table.clone().unwrap_or_else(|| format!("\"{}\"", names.queue)),
                "columns": (!postgres.columns.is_empty()).then_some(&postgres.columns),
            } },
            "metrics": { "listen": self.listen_on.at(METRICS_PORT) },
        });
        for SecretFile { file, setting: (section, key), .. } in self.secret_files() {
            if let Some(section) = config.pointer_mut(section) {
                section[key] = json!(path(file));
            }
        }
        without_nulls(config)
    }
}

/// What is written, over the defaults. Where a request would exceed its limit, the default gives way.
fn resources(written: &Resources) -> Value {
    let texts = |amounts: &BTreeMap<String, Amount>| -> BTreeMap<String, String> {
        amounts.iter().map(|(name, amount)| (name.clone(), amount.to_string())).collect()
    };
    let (mut requests, mut limits) = (texts(&written.requests), texts(&written.limits));
    let larger = requests.get("memory").filter(|request| quantity::milli(request) > quantity::milli(MEMORY_LIMIT));
    limits.entry("memory".to_owned()).or_insert_with(|| larger.map_or(MEMORY_LIMIT, String::as_str).to_owned());
    for (name, request) in REQUESTS {
        let smaller = limits.get(name).filter(|limit| quantity::milli(limit) < quantity::milli(request));
        requests.entry(name.to_owned()).or_insert_with(|| smaller.map_or(request, String::as_str).to_owned());
    }
    json!({ "requests": requests, "limits": limits })
}

fn without_nulls(value: Value) -> Value {
    let Value::Object(fields) = value else { return value };
    fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(key, value)| (key, without_nulls(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_default_contradicts_what_is_written() {
        for (written, cpu, memory, limit) in [
            ("{}", "50m", "48Mi", "128Mi"),
            ("{requests: {memory: 1Gi}}", "50m", "1Gi", "1Gi"),
            ("{limits: {cpu: 10m, memory: 32Mi}}", "10m", "32Mi", "32Mi"),
        ] {
            let built = resources(&serde_yaml::from_str(written).unwrap());
            assert_eq!(built["requests"], json!({"cpu": cpu, "memory": memory}), "{written}");
            assert_eq!(built["limits"]["memory"], limit, "{written}");
        }
    }
}
