//! Which pods serve the admin API with TLS: all but those that were made for an image that is too old. Their cluster still needs its
//! backups, its status, and a disruption budget that follows its health.
//!
//! A variable of the pod turns it on, which no edit changes while the pod lives. So the operator knows how to ask a broker before it
//! connects, and nobody on the network can make it fall back to plain HTTP. Deliberately absent: the certificates (`peer_pki`).

use k8s_openapi::api::core::v1::{EnvVar, PodSpec};

use crate::broker::names::BROKER_CONTAINER;

const VARIABLE: &str = "MQTT_BROKER_ADMIN_CLUSTER_TLS";

/// The variable that turns it on.
pub(crate) fn variable() -> EnvVar {
    EnvVar { name: VARIABLE.to_owned(), value: Some("true".to_owned()), ..EnvVar::default() }
}

/// Whether a pod, or the pods of a template, have it.
pub(crate) fn is_on(pod: &PodSpec) -> bool {
    let broker = pod.containers.iter().filter(|container| container.name == BROKER_CONTAINER);
    broker.flat_map(|broker| broker.env.iter().flatten()).any(|one| one.name == VARIABLE)
}
