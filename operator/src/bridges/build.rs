//! The objects of a bridge as they should be, without their names, labels and owner. Pure.

use serde_json::{Value, json};

use super::{
    brokers_pod::{self, BrokersPod},
    config::{BROKER_CA_FILE, Config, FOLDER, SecretFile},
    names::BridgeNames,
    rights,
};
use crate::{
    broker::names::RESTART_HASH_ANNOTATION,
    kubernetes::content_hash,
    resources::{
        Access, BRIDGE_CONTAINER, MqttBridgeSpec, MqttUser, Permission, Resources, Side, literal_variable, loads_code,
    },
    users::is_filter,
};

const PROGRAM: &str = "/usr/local/bin/mqtt-bridge";
const CONFIG_FILE: &str = "config.yaml";
pub(super) const METRICS_PORT: i32 = 9090;

/// What a bridge's own queue keeps of written messages, to replay what a database has lost in a failover.
const KEEP_SECONDS: i64 = 3600;
const KEEP_BYTES: i64 = 64 << 20;
/// The most rules of an `MqttUser`.
const RULES_MAX: usize = 64;

const REQUESTS: [(&str, &str); 2] = [("cpu", "50m"), ("memory", "48Mi")];
const MEMORY_LIMIT: &str = "128Mi";
/// librdkafka has threads and buffers of its own for each of Kafka's brokers.
const KAFKA_MEMORY_LIMIT: &str = "256Mi";

/// Kubernetes gives a dead node these taints after at most 50 seconds, and would leave the pod there for five more minutes.
const DEAD_NODE_TAINTS: [&str; 2] = ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
const DEAD_NODE_SECONDS: i64 = 5;

/// What the program of a bridge is given.
pub(super) struct Program<'a> {
    pub spec: &'a MqttBridgeSpec,
    pub names: &'a BridgeNames,
    pub config: Config,
    /// The authority of the listener's certificate, if it is known.
    pub broker_ca: Option<String>,
}

/// The queue of a bridge with `from.filters`. Without a `dead_letter_queue`, it has the brokers' default one.
pub(super) fn queue(spec: &MqttBridgeSpec, names: &BridgeNames, dead_letter_queue: Option<&str>) -> Value {
    let mut group = json!({ "name": names.group });
    if let Some(name) = dead_letter_queue {
        group["deadLetterQueue"] = json!(name);
    }
    json!({ "spec": {
        "brokerRef": spec.broker_ref,
        "filters": spec.from.filters,
        "keep": { "seconds": KEEP_SECONDS, "bytes": KEEP_BYTES },
        "groups": [group],
    } })
}

/// The queue for the messages that such a bridge can't write.
pub(super) fn dead_letter_queue(spec: &MqttBridgeSpec) -> Value {
    json!({ "spec": { "brokerRef": spec.broker_ref, "deadLetters": true } })
}

/// The user that may read these filters, publish inbound messages and their dead letters, and report the bridge's status. It keeps the filters that it had
/// `before`: the queue may still hold messages of those, and a reader gets no further than the first that it may not read.
pub(super) fn user(spec: &MqttBridgeSpec, names: &BridgeNames, filters: &[String], before: Option<&MqttUser>) -> Value {
    let inbound = spec.side().map(rights::published).unwrap_or_default();
    let rejected = (!inbound.is_empty()).then(|| format!("{}/rejected", names.status_topic()));
    // A bridge between brokers lists the retained messages of its inbound topics, up to its status, so that it replaces no newer one.
    let access =
        if matches!(spec.side(), Some(Side::ToMqtt(_) | Side::FromMqtt(_))) { Access::All } else { Access::Publish };
    let mut allow = vec![Permission { topic: names.status_topic(), access }];
    allow.extend(rejected.map(|topic| Permission { topic, access: Access::Publish }));
    allow.extend(inbound.into_iter().map(|topic| Permission { topic, access }));
    allow.extend(filters.iter().map(|filter| Permission { topic: filter.clone(), access: Access::Subscribe }));
    let earlier = before.into_iter().flat_map(|user| &user.spec.allow);
    // A filter that the brokers refuse has stored nothing, and would keep the user invalid after it was corrected.
    let earlier = earlier.filter(|rule| rule.access == Access::Subscribe && is_filter(&rule.topic));
    allow.extend(earlier.filter(|rule| !filters.contains(&rule.topic)).cloned());
    allow.truncate(RULES_MAX);
    json!({ "spec": { "brokerRef": spec.broker_ref, "username": names.user(), "allow": allow } })
}

impl Program<'_> {
    /// The configuration and the broker's authority, none of which is secret.
    pub(super) fn config_map(&self) -> Value {
        // Plain data can always be YAML.
        let mut data = json!({ CONFIG_FILE: serde_yaml::to_string(&self.config.content).unwrap_or_default() });
        if let Some(authority) = &self.broker_ca {
            data[BROKER_CA_FILE] = json!(authority);
        }
        json!({ "data": data })
    }

    /// One pod with the image of the `brokers`. It runs on their nodes if it is in their namespace. The error is about `podTemplate`.
    pub(super) fn deployment(&self, brokers: &BrokersPod, is_beside_brokers: bool) -> Result<Value, String> {
        let variables = Vec::from_iter(self.spec.pod_template.variables());
        if let Some(variable) =
            variables.iter().find(|variable| loads_code(&variable.name) || variable.name.starts_with("OPENSSL_"))
        {
            return Err(format!("podTemplate: the variable {} could load other code: remove it", variable.name));
        }
        let secrets = self.config.secret_files.iter().map(|SecretFile { secret, key, file }| {
            json!({ "secret": { "name": secret, "items": [{ "key": key, "path": file }] } })
        });
        let sources: Vec<Value> =
            std::iter::once(json!({ "configMap": { "name": self.names.child() } })).chain(secrets).collect();
        let placed = is_beside_brokers.then_some(brokers);
        let memory_limit = if self.spec.side().is_some_and(Side::is_kafka) { KAFKA_MEMORY_LIMIT } else { MEMORY_LIMIT };
        let container = json!({
            "name": BRIDGE_CONTAINER,
            "image": brokers.image,
            "imagePullPolicy": brokers.image_pull_policy,
            "command": [PROGRAM, "--config", format!("{FOLDER}/{CONFIG_FILE}")],
            "env": (!variables.is_empty()).then(|| Value::from_iter(variables.into_iter().map(literal_variable))),
            "ports": [{ "name": "metrics", "containerPort": METRICS_PORT }],
            "livenessProbe": {
                "httpGet": { "path": "/healthz", "port": "metrics" }, "periodSeconds": 10, "timeoutSeconds": 5, "failureThreshold": 6,
            },
            "resources": resources(&self.spec.resources, memory_limit),
            "securityContext": { "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] } },
            // The status shows the last log lines of a program that has failed.
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{ "name": "config", "mountPath": FOLDER, "readOnly": true }],
        });
        let leaves_dead_node = DEAD_NODE_TAINTS.map(|key| {
            json!({ "key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": DEAD_NODE_SECONDS })
        });
        let of_brokers = placed.into_iter().flat_map(|pod| &pod.tolerations).map(|one| json!(one));
        let pod = json!({
            "automountServiceAccountToken": false,
            "enableServiceLinks": false,
            // The image names its user, and OpenShift assigns one.
            "securityContext": { "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" } },
            "imagePullSecrets": brokers.image_pull_secrets,
            "nodeSelector": placed.and_then(|pod| pod.node_selector.as_ref()),
            "tolerations": Value::from_iter(leaves_dead_node.into_iter().chain(of_brokers)),
            "containers": [container],
            "volumes": [{ "name": "config", "projected": { "sources": sources } }],
        });
        let annotations = json!({ RESTART_HASH_ANNOTATION: content_hash::of(&self.config.content) });
        let mut template =
            json!({ "metadata": { "labels": self.names.labels(), "annotations": annotations }, "spec": pod });
        self.spec.pod_template.apply(&mut template)?;
        let spec = json!({
            "replicas": 1,
            // Two pods would take each other's client ids.
            "strategy": { "type": "Recreate" },
            "selector": { "matchLabels": self.names.labels() },
            "template": template,
        });
        Ok(
            json!({ "metadata": { "annotations": { brokers_pod::ANNOTATION: json!(brokers).to_string() } }, "spec": spec }),
        )
    }
}

fn resources(written: &Resources, memory_limit: &str) -> Value {
    written.over(&REQUESTS, &[("memory", memory_limit)])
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
            let built = resources(&serde_yaml::from_str(written).unwrap(), MEMORY_LIMIT);
            assert_eq!(built["requests"], json!({"cpu": cpu, "memory": memory}), "{written}");
            assert_eq!(built["limits"]["memory"], limit, "{written}");
        }
    }
}
