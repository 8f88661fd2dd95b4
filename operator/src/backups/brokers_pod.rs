//! The pod of the brokers, from which a Job takes its image, its ids and its kind of node.

use k8s_openapi::api::{
    batch::v1::Job,
    core::v1::{Pod, PodSpec},
};
use kube::{ResourceExt, runtime::reflector::ObjectRef};
use serde_json::json;

use super::pod::{BROKER_LABEL, CONTAINER};
use crate::{
    broker::{
        image,
        names::{BROKER_CONTAINER, Names, broker_of},
    },
    controller::Context,
    kubernetes::content_hash,
};

/// On a Job: the [`hash`] of the brokers' pod that it was made from.
pub(super) const ANNOTATION: &str = "mqttbroker.dev/brokers-pod";

/// The brokers' template, with the image that is in service: a wrong image stops the roll, but no backup.
pub(super) fn find(broker: &Names, context: &Context) -> Option<PodSpec> {
    let set = context.caches.stateful_sets.get(&ObjectRef::new(&broker.stateful_set()).within(&broker.namespace))?;
    let mut spec = set.spec.as_ref()?.template.spec.clone()?;
    let pods = context.caches.pods.state();
    let is_own = |pod: &&Pod| {
        pod.metadata.namespace.as_ref() == Some(&broker.namespace)
            && broker_of(pod.labels()) == Some(&broker.broker)
            && broker.ordinal(&pod.name_any()).is_some()
    };
    if let Some(serving) = image::pod_in_service(pods.iter().map(|pod| &**pod).filter(is_own), (context.now)()) {
        let container = spec.containers.iter_mut().find(|one| one.name == BROKER_CONTAINER)?;
        container.image = Some(image::of_pod(serving, Some(&*set))?.clone());
    }
    Some(spec)
}

pub(super) fn hash(pod: &PodSpec) -> String {
    content_hash::of(&json!(pod))
}

/// Whether the brokers' pod is another than the one that a Job was made from. Of a Job of an earlier operator, only the image tells.
pub(super) fn has_changed(job: &Job, context: &Context) -> bool {
    let broker = job.labels().get(BROKER_LABEL).cloned().zip(job.namespace());
    let Some(present) = broker.and_then(|(broker, namespace)| find(&Names { broker, namespace }, context)) else {
        return false;
    };
    if let Some(made_from) = job.annotations().get(ANNOTATION) {
        return *made_from != hash(&present);
    }
    let pod = job.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let container = pod.and_then(|pod| pod.containers.iter().find(|one| one.name == CONTAINER));
    container.is_some_and(|container| container.image.as_ref() != image::of_spec(&present))
}
