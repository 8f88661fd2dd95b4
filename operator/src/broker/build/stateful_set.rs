//! The StatefulSet and its pods. The operator itself replaces pods (`OnDelete`), so a change of the template restarts
//! nothing.

use k8s_openapi::{
    api::{
        apps::v1::{
            StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec, StatefulSetUpdateStrategy,
        },
        core::v1::{
            Capabilities, Container, ContainerPort, EnvVar, EnvVarSource, HTTPGetAction, LifecycleHandler,
            ObjectFieldSelector, PodSecurityContext, PodSpec, PodTemplateSpec, Probe, SeccompProfile,
            SecretKeySelector, SecurityContext, SleepAction,
        },
    },
    apimachinery::pkg::{apis::meta::v1::ObjectMeta, util::intstr::IntOrString},
};

use super::{
    BuildInput, annotation,
    config_map::{CONFIG_DIR, CONFIG_FILE, NODES_FILE},
    metadata, pod_patch, resources, selector, spread, volumes, word,
};
use crate::{
    broker::{
        image,
        names::{
            ADMIN_PORT, BROKER_CONTAINER, CLAIM_CLASS_ANNOTATION, CLAIM_SIZE_ANNOTATION, IMAGE_ANNOTATION,
            OPERATOR_ANNOTATION, PEER_PORT, PROBE_PORT, RESTART_HASH_ANNOTATION, RESTORE_ANNOTATION,
            STORAGE_NODES_VARIABLE, ZONE_LABEL,
        },
        pod_ids::PodIds,
    },
    resources::URL_KEY,
};

/// User and group id in the image.
const BROKER_USER: i64 = 65532;
/// How long a broker may drain before it is killed.
const TERMINATION_GRACE_SECONDS: i64 = 60;
/// The longest that a drain takes.
const DRAIN_SECONDS: i64 = 25;
/// Kubernetes' grace period for a pod that names none.
const KUBERNETES_GRACE_SECONDS: i64 = 30;

pub(super) fn build(input: &BuildInput<'_>) -> StatefulSet {
    let broker = input.broker;
    let names = &broker.names;
    let release = input.observed.other_release.as_ref().unwrap_or(&input.settings.release);
    // A selector can't be changed. That of release 0.1 has other labels, which pods still get.
    let present = input.observed.stateful_set.as_ref().and_then(|set| Some(set.spec.as_ref()?.selector.clone()));
    let claim_size = input.plan.volumes.then_some((CLAIM_SIZE_ANNOTATION, &input.plan.claim_size));
    let claim_class = claim_size.and(input.plan.claim_class.as_ref()).map(|class| (CLAIM_CLASS_ANNOTATION, class));
    let annotations = [(OPERATOR_ANNOTATION, release)].into_iter().chain(claim_size).chain(claim_class);
    StatefulSet {
        metadata: ObjectMeta {
            annotations: Some(annotations.map(|(key, value)| (key.to_owned(), value.clone())).collect()),
            ..metadata(input.broker, names.stateful_set())
        },
        spec: Some(StatefulSetSpec {
            replicas: Some(input.plan.replicas),
            min_ready_seconds: Some(broker.spec.seconds_until_available()).filter(|seconds| *seconds > 0),
            service_name: Some(names.peers_service()),
            selector: present.unwrap_or_else(|| selector(broker)),
            // The brokers need a majority to become ready, so they must start at the same time.
            pod_management_policy: Some("Parallel".to_owned()),
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("OnDelete".to_owned()),
                ..StatefulSetUpdateStrategy::default()
            }),
            persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
                // If someone scales the StatefulSet directly, members that have not left must keep their volumes. The
                // operator deletes the claim of a member that has left.
                when_scaled: Some("Retain".to_owned()),
                // Nor whoever deletes the set: volumes that are to go belong to the MqttBroker (`plan::claims`).
                when_deleted: Some("Retain".to_owned()),
            }),
            template: input.plan.rolled_back().map_or_else(|| template(input), |trial| trial.fallback.clone()),
            volume_claim_templates: input.plan.volumes.then(|| vec![volumes::claim(input)]),
            ..StatefulSetSpec::default()
        }),
        ..StatefulSet::default()
    }
}

/// The address of a pod for its peers.
pub(super) fn pod_address(input: &BuildInput<'_>, pod: &str) -> String {
    let names = &input.broker.names;
    let domain = &input.settings.cluster_domain;
    format!("{pod}.{}.{}.svc.{domain}:{PEER_PORT}", names.peers_service(), names.namespace)
}

/// The pod template with the resource's patch. The labels by which the operator finds the pods cannot be changed.
fn template(input: &BuildInput<'_>) -> PodTemplateSpec {
    let template = PodTemplateSpec { metadata: None, spec: Some(pod(input)) };
    let mut template = pod_patch::patched(template, &input.broker.spec.pod_template);
    if let Some(pod) = &mut template.spec {
        delay_drain(pod, input.broker.spec.seconds_before_drain().into());
        let image = image::of_spec(pod).map(|image| (IMAGE_ANNOTATION.to_owned(), image.clone()));
        template.metadata.get_or_insert_default().annotations.get_or_insert_default().extend(image);
    }
    let metadata = template.metadata.get_or_insert_default();
    metadata.labels.get_or_insert_default().extend(input.broker.names.labels());
    let restart_hash = annotation(RESTART_HASH_ANNOTATION, input.plan.restart_hash.clone());
    metadata.annotations.get_or_insert_default().extend(restart_hash.unwrap_or_default());
    let restore = input.plan.record.restore_mark().map(|mark| (RESTORE_ANNOTATION.to_owned(), mark.clone()));
    metadata.annotations.get_or_insert_default().extend(restore);
    input.broker.spec.inherited_metadata.add_to(metadata);
    template
}

/// Lets the kubelet wait before it sends SIGTERM; the image has no shell to do so. It comes after the patch, which may have a hook of its
/// own or a shorter grace period.
fn delay_drain(pod: &mut PodSpec, seconds: i64) {
    let grace = pod.termination_grace_period_seconds.unwrap_or(KUBERNETES_GRACE_SECONDS);
    let seconds = seconds.min(grace.saturating_sub(DRAIN_SECONDS));
    let broker = pod.containers.iter_mut().find(|container| container.name == BROKER_CONTAINER);
    if let Some(broker) = broker.filter(|_| seconds > 0) {
        let sleep = LifecycleHandler { sleep: Some(SleepAction { seconds }), ..LifecycleHandler::default() };
        broker.lifecycle.get_or_insert_default().pre_stop.get_or_insert(sleep);
    }
}

fn pod(input: &BuildInput<'_>) -> PodSpec {
    let names = &input.broker.names;
    let (run_as_user, run_as_group, fs_group) = match input.plan.record.pod_ids {
        PodIds::Image => (Some(BROKER_USER), Some(BROKER_USER), Some(BROKER_USER)),
        PodIds::Range { user, group } => (Some(user), None, Some(group)),
        PodIds::Assigned => (None, None, None),
    };
    PodSpec {
        service_account_name: Some(names.service_account()),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(
            TERMINATION_GRACE_SECONDS + i64::from(input.broker.spec.seconds_before_drain()),
        ),
        security_context: Some(PodSecurityContext {
            run_as_non_root: Some(true),
            run_as_user,
            run_as_group,
            fs_group,
            fs_group_change_policy: Some("OnRootMismatch".to_owned()),
            seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), ..SeccompProfile::default() }),
            ..PodSecurityContext::default()
        }),
        affinity: Some(spread::affinity(input)),
        topology_spread_constraints: Some(spread::constraints(input)),
        containers: vec![container(input)],
        volumes: Some(volumes::build(input)),
        ..PodSpec::default()
    }
}

fn container(input: &BuildInput<'_>) -> Container {
    let spec = &input.broker.spec;
    let of_listeners = input.listeners().wanted().map(|one| port(&one.listener.name, one.pod_port));
    let own = [port("peers", PEER_PORT), port("admin", ADMIN_PORT), port("probes", PROBE_PORT)];
    Container {
        name: BROKER_CONTAINER.to_owned(),
        image: Some(input.plan.image.clone()),
        image_pull_policy: word(&spec.image_pull_policy),
        args: Some(vec!["--config".to_owned(), format!("{CONFIG_DIR}/{CONFIG_FILE}")]),
        env: Some(environment(input)),
        ports: Some(of_listeners.chain(own).collect()),
        // The status shows the last log lines of a failed broker.
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        resources: resources::requirements(input),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            read_only_root_filesystem: Some(true),
            run_as_non_root: Some(true),
            capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), ..Capabilities::default() }),
            ..SecurityContext::default()
        }),
        // Recovering a large log takes time; the liveness probe starts after that.
        startup_probe: Some(probe("/healthz", 1, 300)),
        liveness_probe: Some(probe("/healthz", 10, 6)),
        readiness_probe: Some(probe("/readyz", 2, 2)),
        volume_mounts: Some(volumes::mounts(input)),
        ..Container::default()
    }
}

fn environment(input: &BuildInput<'_>) -> Vec<EnvVar> {
    let mut variables = vec![
        from_pod("MQTT_BROKER_NODE_NAME", "metadata.name"),
        // Kubernetes copies this label from the node to its pods since 1.35. Without it, the variable is empty, and the broker
        // waits for the operator to put the zone into the file.
        from_pod("MQTT_BROKER_ZONE", &format!("metadata.labels['{ZONE_LABEL}']")),
        variable("MQTT_BROKER_ZONE_FILE", format!("{}/{}", volumes::ZONE_DIR, volumes::ZONE_FILE)),
        variable("MQTT_BROKER_ADVERTISE", pod_address(input, "$(MQTT_BROKER_NODE_NAME)")),
        variable("MQTT_BROKER_ADMIN_CLUSTER_TLS", "true".to_owned()),
    ];
    variables.extend(resources::workers(input).map(|workers| variable("MQTT_BROKER_WORKERS", workers.to_string())));
    // The URL has a password, which does not belong into the configuration file.
    if let Some((database, _)) = input.broker.spec.database() {
        let (name, key) = database.url_secret.or(URL_KEY);
        // Brokers that have not moved yet must start without it, too.
        let optional = input.plan.moving.then_some(true);
        let secret = SecretKeySelector { name: name.to_owned(), key: key.to_owned(), optional };
        variables.push(EnvVar {
            name: "MQTT_BROKER_STORAGE_URL".to_owned(),
            value_from: Some(EnvVarSource { secret_key_ref: Some(secret), ..EnvVarSource::default() }),
            ..EnvVar::default()
        });
    }
    if input.plan.moving {
        variables.push(variable(STORAGE_NODES_VARIABLE, format!("{CONFIG_DIR}/{NODES_FILE}")));
    }
    variables
}

fn variable(name: &str, value: String) -> EnvVar {
    EnvVar { name: name.to_owned(), value: Some(value), value_from: None }
}

/// An environment variable with what Kubernetes knows of the pod.
fn from_pod(name: &str, field_path: &str) -> EnvVar {
    let field = ObjectFieldSelector { field_path: field_path.to_owned(), ..ObjectFieldSelector::default() };
    EnvVar {
        name: name.to_owned(),
        value_from: Some(EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() }),
        ..EnvVar::default()
    }
}

fn port(name: &str, container_port: i32) -> ContainerPort {
    ContainerPort { name: Some(name.to_owned()), container_port, ..ContainerPort::default() }
}

fn probe(path: &str, period_seconds: i32, failure_threshold: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::String("probes".to_owned()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_seconds),
        failure_threshold: Some(failure_threshold),
        timeout_seconds: Some(2),
        ..Probe::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::Draft;

    #[test]
    fn pods_wait_for_load_balancers_only_where_there_is_one_or_on_request() {
        let sleep = |seconds: i64| json!({"sleep": {"seconds": seconds}});
        let own_hook = "containers: [{name: mqtt-broker, lifecycle: {preStop: {exec: {command: [a]}}}}]";
        // (fields, then minReadySeconds, preStop and the grace period)
        let rows = [
            ("", json!([null, null, 60])),
            ("BALANCED", json!([30, sleep(10), 70])),
            ("listeners: [{name: a, type: mqtt, BALANCED}]", json!([30, sleep(10), 70])),
            ("BALANCED, listeners: [{name: a, type: mqtt, service: {}}]", json!([null, null, 60])),
            ("BALANCED, minReadySeconds: 0, preStopSeconds: 0", json!([null, null, 60])),
            ("minReadySeconds: 5, preStopSeconds: 100", json!([5, sleep(100), 160])),
            ("BALANCED, podTemplate: {spec: {terminationGracePeriodSeconds: 30}}", json!([30, sleep(5), 30])),
            ("BALANCED, podTemplate: {spec: {terminationGracePeriodSeconds: 5}}", json!([30, null, 5])),
            ("BALANCED, podTemplate: {spec: {HOOK}}", json!([30, {"exec": {"command": ["a"]}}, 70])),
        ];
        for (fields, wanted) in rows {
            let spec = fields.replace("BALANCED", "service: {type: LoadBalancer}").replace("HOOK", own_hook);
            let set = json!(Draft::of(&format!("{{{spec}}}")).build().stateful_set.spec);
            let pod = &set["template"]["spec"];
            let hook = &pod["containers"][0]["lifecycle"]["preStop"];
            assert_eq!(json!([set["minReadySeconds"], hook, pod["terminationGracePeriodSeconds"]]), wanted, "{spec}");
        }
    }

    #[test]
    fn pods_have_the_ids_of_the_record_unless_the_patch_removes_them() {
        let ids = |spec: &str, pod_ids| -> Value {
            let mut draft = Draft::of(spec);
            draft.plan.record.pod_ids = pod_ids;
            let set = json!(draft.build().stateful_set);
            let security = &set["spec"]["template"]["spec"]["securityContext"];
            json!([security["runAsUser"], security["runAsGroup"], security["fsGroup"], security["runAsNonRoot"]])
        };
        assert_eq!(ids("{}", PodIds::Image), json!([65532, 65532, 65532, true]));
        assert_eq!(ids("{}", PodIds::Range { user: 1, group: 2 }), json!([1, null, 2, true]));
        assert_eq!(ids("{}", PodIds::Assigned), json!([null, null, null, true]));
        let patch = "{podTemplate: {spec: {securityContext: {fsGroup: {$patch: delete}}}}}";
        assert_eq!(ids(patch, PodIds::Image), json!([65532, 65532, null, true]));
    }
}
