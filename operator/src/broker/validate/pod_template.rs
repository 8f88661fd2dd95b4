//! What `podTemplate` may change. Whoever may write an `MqttBroker` need not be one who may make pods, so he gets no identity, no
//! right on a node and no Secret by it. A field that is not listed here is refused.

use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde_json::{Map, Value};

use super::ValidationError;
use crate::broker::build::drop_deletions;

/// What may stand in a place.
enum Rule {
    /// Anything; `null` removes it.
    Any,
    /// These fields.
    Fields(&'static [(&'static str, Rule)]),
    /// A list of such elements.
    Each(&'static Rule),
    /// What this accepts.
    If(fn(&Value) -> bool),
}

use Rule::{Any, Each, Fields, If};

const TEMPLATE: Rule =
    Fields(&[("metadata", Fields(&[("labels", Any), ("annotations", If(weakens_no_profile))])), ("spec", SPEC)]);

const SPEC: Rule = Fields(&[
    ("affinity", Any),
    ("containers", Each(&CONTAINER)),
    ("dnsConfig", Any),
    ("dnsPolicy", Any),
    ("enableServiceLinks", Any),
    ("hostAliases", Any),
    ("imagePullSecrets", Any),
    ("initContainers", Each(&CONTAINER)),
    ("nodeSelector", Any),
    ("priorityClassName", If(is_no_system_class)),
    ("readinessGates", Any),
    ("schedulerName", Any),
    ("securityContext", POD_SECURITY),
    ("terminationGracePeriodSeconds", Any),
    ("tolerations", Any),
    ("topologySpreadConstraints", Any),
    ("volumes", Each(&VOLUME)),
]);

const CONTAINER: Rule = Fields(&[
    ("args", Any),
    ("command", Any),
    ("env", Each(&VARIABLE)),
    ("envFrom", Each(&Fields(&[("prefix", Any), ("configMapRef", Any)]))),
    ("image", Any),
    ("imagePullPolicy", Any),
    ("lifecycle", Fields(&[("postStart", HANDLER), ("preStop", HANDLER), ("stopSignal", Any)])),
    ("livenessProbe", PROBE),
    ("name", Any),
    ("ports", Each(&Fields(&[("containerPort", Any), ("name", Any), ("protocol", Any)]))),
    ("readinessProbe", PROBE),
    ("resizePolicy", Any),
    ("resources", Any),
    ("restartPolicy", Any),
    ("securityContext", CONTAINER_SECURITY),
    ("startupProbe", PROBE),
    ("terminationMessagePath", Any),
    ("terminationMessagePolicy", Any),
    ("volumeMounts", Each(&MOUNT)),
    ("workingDir", Any),
]);

const VARIABLE: Rule = Fields(&[
    ("name", Any),
    ("value", Any),
    ("valueFrom", Fields(&[("configMapKeyRef", Any), ("fieldRef", Any), ("resourceFieldRef", Any)])),
]);

const MOUNT: Rule =
    Fields(&[("mountPath", Any), ("name", Any), ("readOnly", Any), ("subPath", Any), ("subPathExpr", Any)]);

const VOLUME: Rule =
    Fields(&[("configMap", Any), ("downwardAPI", Any), ("emptyDir", Any), ("ephemeral", EPHEMERAL), ("name", Any)]);

/// Without a data source or a volume's name, by which a claim gets what others have stored.
const EPHEMERAL: Rule = Fields(&[(
    "volumeClaimTemplate",
    Fields(&[
        ("metadata", Fields(&[("labels", Any)])),
        ("spec", Fields(&[("accessModes", Any), ("resources", Any), ("storageClassName", Any), ("volumeMode", Any)])),
    ]),
)]);

/// Without `host`: the node would ask any address on behalf of the pod.
const HTTP: Rule = Fields(&[("httpHeaders", Any), ("path", Any), ("port", Any), ("scheme", Any)]);

const HANDLER: Rule = Fields(&[("exec", Any), ("httpGet", HTTP), ("sleep", Any)]);

const PROBE: Rule = Fields(&[
    ("exec", Any),
    ("failureThreshold", Any),
    ("grpc", Any),
    ("httpGet", HTTP),
    ("initialDelaySeconds", Any),
    ("periodSeconds", Any),
    ("successThreshold", Any),
    ("tcpSocket", Fields(&[("port", Any)])),
    ("terminationGracePeriodSeconds", Any),
    ("timeoutSeconds", Any),
]);

const POD_SECURITY: Rule = Fields(&[
    ("fsGroup", Any),
    ("fsGroupChangePolicy", Any),
    ("runAsGroup", Any),
    ("runAsNonRoot", If(is_true)),
    ("runAsUser", If(is_not_root)),
    ("seccompProfile", SECCOMP),
    ("supplementalGroups", Any),
    ("sysctls", Each(&Fields(&[("name", If(is_safe_sysctl)), ("value", Any)]))),
]);

/// Those that the Pod Security Standards allow: they affect nothing outside of the pod.
const SAFE_SYSCTLS: [&str; 10] = [
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_syncookies",
];

const CONTAINER_SECURITY: Rule = Fields(&[
    ("allowPrivilegeEscalation", If(is_false)),
    ("capabilities", Fields(&[("drop", If(drops_all))])),
    ("privileged", If(is_false)),
    ("readOnlyRootFilesystem", Any),
    ("runAsGroup", Any),
    ("runAsNonRoot", If(is_true)),
    ("runAsUser", If(is_not_root)),
    ("seccompProfile", SECCOMP),
]);

const SECCOMP: Rule =
    Fields(&[("localhostProfile", Any), ("type", If(|value| value != "Unconfined" && !value.is_null()))]);

fn is_true(value: &Value) -> bool {
    *value == true
}

fn is_false(value: &Value) -> bool {
    *value == false
}

fn is_not_root(value: &Value) -> bool {
    *value != 0
}

/// Pods of the classes `system-…` push all others off their nodes.
fn is_no_system_class(value: &Value) -> bool {
    !value.as_str().is_some_and(|name| name.starts_with("system-"))
}

fn is_safe_sysctl(name: &Value) -> bool {
    name.as_str().is_some_and(|name| SAFE_SYSCTLS.contains(&name))
}

fn drops_all(value: &Value) -> bool {
    value.as_array().is_some_and(|dropped| dropped.iter().any(|one| one == "ALL"))
}

fn weakens_no_profile(annotations: &Value) -> bool {
    annotations.as_object().into_iter().flatten().all(|(key, _)| !key.contains("apparmor.security"))
}

/// Fields that Kubernetes does not know: it would drop them without a word.
pub(super) fn unknown(patch: &Map<String, Value>) -> Vec<ValidationError> {
    let mut patch = Value::Object(patch.clone());
    drop_deletions(&mut patch);
    let known = serde_json::from_value::<PodTemplateSpec>(patch.clone()).and_then(serde_json::to_value);
    let mut errors = Vec::new();
    match known {
        Ok(known) => compare(&patch, &known, PATH, &mut errors),
        Err(error) => errors.push(ValidationError {
            field: PATH.to_owned(),
            message: format!("is not a patch of a pod template: {error}"),
        }),
    }
    errors
}

/// Fields that only an operator without this restriction lets a resource change.
pub(super) fn refused(patch: &Map<String, Value>) -> Vec<ValidationError> {
    let mut errors = Vec::new();
    judge(&Value::Object(patch.clone()), &TEMPLATE, PATH, &mut errors);
    errors
}

const PATH: &str = "spec.podTemplate";

/// What was written and is gone after it was read.
fn compare(written: &Value, read: &Value, path: &str, errors: &mut Vec<ValidationError>) {
    match (written, read) {
        (Value::Object(written), Value::Object(read)) => {
            for (key, value) in written.iter().filter(|(_, value)| !value.is_null()) {
                let path = format!("{path}.{key}");
                if key == "$patch" && (value == "delete" || value == "replace") {
                    continue;
                }
                match read.get(key) {
                    Some(read) => compare(value, read, &path, errors),
                    None => errors.push(ValidationError {
                        field: path,
                        message: "is a field that Kubernetes does not know: correct its name or place".to_owned(),
                    }),
                }
            }
        }
        (Value::Array(written), Value::Array(read)) => {
            for (at, (written, read)) in written.iter().zip(read).enumerate() {
                compare(written, read, &format!("{path}[{at}]"), errors);
            }
        }
        _ => {}
    }
}

fn judge(value: &Value, rule: &Rule, path: &str, errors: &mut Vec<ValidationError>) {
    let refuse = |path: String| ValidationError {
        field: path,
        message: "may not be changed so by a resource: leave it out, or set the chart's unrestrictedPodTemplate \
             (--unrestricted-pod-template)"
            .to_owned(),
    };
    match (rule, value) {
        (Any, _) => {}
        (If(accepts), value) if accepts(value) => {}
        (Fields(fields), Value::Object(written)) => {
            for (key, value) in written {
                let path = format!("{path}.{key}");
                match fields.iter().find(|(name, _)| name == key) {
                    Some((_, rule)) => judge(value, rule, &path, errors),
                    None => errors.push(refuse(path)),
                }
            }
        }
        (Each(rule), Value::Array(elements)) => {
            for (at, element) in elements.iter().enumerate() {
                judge(element, rule, &format!("{path}[{at}]"), errors);
            }
        }
        _ => errors.push(refuse(path.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(errors: Vec<ValidationError>) -> Vec<String> {
        errors.into_iter().map(|error| error.field.replace("spec.podTemplate.", "")).collect()
    }

    fn patch(yaml: &str) -> Map<String, Value> {
        serde_yaml::from_str(yaml).unwrap()
    }

    #[test]
    fn a_field_that_kubernetes_does_not_know_is_named() {
        let rows = [
            ("{spec: {priorityClas: high}}", "spec.priorityClas"),
            ("{speck: {}}", "speck"),
            ("{spec: {containers: [{name: a}, {name: b, imag: c}]}}", "spec.containers[1].imag"),
            ("{spec: {volumes: [{name: a, emptyDir: {size: 1}}]}}", "spec.volumes[0].emptyDir.size"),
        ];
        for (yaml, field) in rows {
            assert_eq!(fields(unknown(&patch(yaml))), [field], "{yaml}");
        }
        let known = "{metadata: {labels: {a: b}}, spec: {affinity: {$patch: delete}, nodeSelector: {c: d}, topologySpreadConstraints: [{$patch: replace}], containers: [{name: mqtt-broker, resources: {limits: {cpu: '1'}}, env: [{name: A, value: ''}], ports: []}]}}";
        assert_eq!(unknown(&patch(known)), []);
    }

    #[test]
    fn what_gives_identity_secrets_or_the_node_is_refused() {
        let rows = [
            ("{spec: {serviceAccountName: admin}}", "spec.serviceAccountName"),
            ("{spec: {serviceAccount: admin}}", "spec.serviceAccount"),
            ("{spec: {automountServiceAccountToken: true}}", "spec.automountServiceAccountToken"),
            ("{spec: {automountServiceAccountToken: null}}", "spec.automountServiceAccountToken"),
            ("{spec: {hostNetwork: true}}", "spec.hostNetwork"),
            ("{spec: {hostPID: true}}", "spec.hostPID"),
            ("{spec: {nodeName: control}}", "spec.nodeName"),
            ("{spec: {priorityClassName: system-node-critical}}", "spec.priorityClassName"),
            (
                "{spec: {volumes: [{name: a, ephemeral: {volumeClaimTemplate: {spec: {dataSource: {name: b}}}}}]}}",
                "spec.volumes[0].ephemeral.volumeClaimTemplate.spec.dataSource",
            ),
            ("{spec: {securityContext: null}}", "spec.securityContext"),
            ("{spec: {securityContext: {$patch: delete}}}", "spec.securityContext.$patch"),
            ("{spec: {securityContext: {runAsUser: 0}}}", "spec.securityContext.runAsUser"),
            ("{spec: {securityContext: {runAsNonRoot: null}}}", "spec.securityContext.runAsNonRoot"),
            ("{spec: {volumes: [{name: a, hostPath: {path: /}}]}}", "spec.volumes[0].hostPath"),
            ("{spec: {volumes: [{name: a, secret: {secretName: b}}]}}", "spec.volumes[0].secret"),
            ("{spec: {volumes: [{name: a, projected: {sources: []}}]}}", "spec.volumes[0].projected"),
            (
                "{spec: {volumes: [{name: a, persistentVolumeClaim: {claimName: b}}]}}",
                "spec.volumes[0].persistentVolumeClaim",
            ),
            (
                "{spec: {containers: [{name: a, securityContext: {privileged: true}}]}}",
                "spec.containers[0].securityContext.privileged",
            ),
            (
                "{spec: {containers: [{name: a, securityContext: {capabilities: {add: [X]}}}]}}",
                "spec.containers[0].securityContext.capabilities.add",
            ),
            (
                "{spec: {containers: [{name: a, ports: [{containerPort: 1, hostPort: 1}]}]}}",
                "spec.containers[0].ports[0].hostPort",
            ),
            (
                "{spec: {initContainers: [{name: a, env: [{name: A, valueFrom: {secretKeyRef: {}}}]}]}}",
                "spec.initContainers[0].env[0].valueFrom.secretKeyRef",
            ),
            (
                "{spec: {containers: [{name: a, livenessProbe: {httpGet: {host: b}}}]}}",
                "spec.containers[0].livenessProbe.httpGet.host",
            ),
            (
                "{metadata: {annotations: {container.apparmor.security.beta.kubernetes.io/a: unconfined}}}",
                "metadata.annotations",
            ),
            ("{spec: {securityContext: {sysctls: [{name: kernel.msgmax}]}}}", "spec.securityContext.sysctls[0].name"),
            ("{metadata: {ownerReferences: []}}", "metadata.ownerReferences"),
        ];
        for (yaml, field) in rows {
            assert_eq!(fields(refused(&patch(yaml))), [field], "{yaml}");
        }
    }

    #[test]
    fn what_places_and_completes_a_pod_is_allowed() {
        let allowed = "
metadata: {labels: {team: a}, annotations: {restarted: now}}
spec:
  priorityClassName: high
  affinity: null
  tolerations: [{key: dedicated, operator: Exists}]
  securityContext: {runAsUser: null, runAsGroup: {$patch: delete}, fsGroup: 1000, sysctls: [{name: net.ipv4.tcp_keepalive_time, value: '60'}]}
  readinessGates: [{conditionType: example.com/in-load-balancer}]
  volumes: [{name: spare, emptyDir: {medium: Memory}}]
  initContainers: [{name: prepare, image: tool, command: [prepare]}]
  containers:
  - name: mqtt-broker
    env: [{name: A, value: b}]
    readinessProbe: {timeoutSeconds: 5}
    resizePolicy: [{resourceName: memory, restartPolicy: NotRequired}]
    volumeMounts: [{name: spare, mountPath: /spare}]
";
        assert_eq!(refused(&patch(allowed)), []);
        assert_eq!(unknown(&patch(allowed)), []);
    }
}
