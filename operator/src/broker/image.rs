//! Which image the broker of a pod was made to run. Admission webhooks put containers before it and rewrite its image, so neither its
//! position nor the text of a pod's image tells.

use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Pod, PodSpec},
};
use kube::ResourceExt;

use crate::broker::{
    names::{BROKER_CONTAINER, IMAGE_ANNOTATION, RESTART_HASH_ANNOTATION},
    pod_life::has_been_ready,
};

/// The image of the broker's container.
pub(crate) fn of_spec(pod: &PodSpec) -> Option<&String> {
    pod.containers.iter().find(|container| container.name == BROKER_CONTAINER)?.image.as_ref()
}

/// The image in the pod template.
pub(crate) fn of_stateful_set(set: &StatefulSet) -> Option<&String> {
    of_spec(set.spec.as_ref()?.template.spec.as_ref()?)
}

/// The image that the template of a pod had. A pod of an earlier operator has no annotation, but may be of the present template.
pub(crate) fn of_pod<'a>(pod: &'a Pod, set: Option<&'a StatefulSet>) -> Option<&'a String> {
    let is_of = |set: &&StatefulSet| {
        let template = set.spec.as_ref().and_then(|spec| spec.template.metadata.as_ref()?.annotations.as_ref());
        template.is_some_and(|template| {
            template.get(RESTART_HASH_ANNOTATION) == pod.annotations().get(RESTART_HASH_ANNOTATION)
        })
    };
    let annotated = pod.annotations().get(IMAGE_ANNOTATION);
    annotated.or_else(|| of_stateful_set(set.filter(is_of)?)).or_else(|| of_spec(pod.spec.as_ref()?))
}

/// The oldest pod that has been ready. During a roll it has the previous template, until the last pod is replaced.
pub(crate) fn pod_in_service<'a>(pods: impl Iterator<Item = &'a Pod>, now: Timestamp) -> Option<&'a Pod> {
    pods.filter(|pod| has_been_ready(pod, now)).min_by_key(|pod| pod.creation_timestamp().map(|made| made.0))
}

/// The image of that pod.
pub(crate) fn in_service<'a>(
    pods: impl Iterator<Item = &'a Pod>,
    set: Option<&'a StatefulSet>,
    now: Timestamp,
) -> Option<&'a String> {
    of_pod(pod_in_service(pods, now)?, set)
}
