//! What the pod of a bridge takes from the brokers' pods. It follows a change only when all brokers have it, so that an edit which stops
//! their roll stops no bridge. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{LocalObjectReference, Pod, Toleration},
};
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

use crate::{
    broker::{
        image,
        names::{BROKER_CONTAINER, RESTART_HASH_ANNOTATION},
        observe::{Observed, is_ready},
    },
    resources::BRIDGE_CONTAINER,
};

/// On a Deployment: the [`BrokersPod`] that it was made from.
pub(super) const ANNOTATION: &str = "mqttbroker.dev/brokers-pod";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokersPod {
    pub image: String,
    pub image_pull_policy: Option<String>,
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,
    pub node_selector: Option<BTreeMap<String, String>>,
    pub tolerations: Vec<Toleration>,
}

impl BrokersPod {
    /// For a bridge with the `present` Deployment. `None` if the brokers have no StatefulSet.
    pub(super) fn find(observed: &Observed, present: Option<&Deployment>) -> Option<Self> {
        let set = observed.stateful_set.as_deref()?;
        let template = &set.spec.as_ref()?.template;
        let pod = template.spec.as_ref()?;
        let container = pod.containers.iter().find(|container| container.name == BROKER_CONTAINER)?;
        let wanted = Self {
            image: container.image.clone()?,
            image_pull_policy: container.image_pull_policy.clone(),
            image_pull_secrets: pod.image_pull_secrets.clone(),
            node_selector: pod.node_selector.clone(),
            tolerations: pod.tolerations.clone().unwrap_or_default(),
        };
        let hash =
            template.metadata.as_ref().and_then(|metadata| metadata.annotations.as_ref()?.get(RESTART_HASH_ANNOTATION));
        let pods = observed.pods.iter().map(|(_, pod)| &**pod);
        let outdated: Vec<&Pod> = pods.filter(|pod| pod.annotations().get(RESTART_HASH_ANNOTATION) != hash).collect();
        if outdated.is_empty() {
            return Some(wanted);
        }
        let before = present.and_then(|present| serde_json::from_str(present.annotations().get(ANNOTATION)?).ok());
        // Of a new bridge and one of an earlier operator, only an image that works is known.
        let serving = || outdated.iter().find(|pod| is_ready(pod)).and_then(|pod| image::of_pod(pod, Some(set)));
        let image = present.and_then(own_image).or_else(serving).unwrap_or(&wanted.image).clone();
        Some(before.unwrap_or(Self { image, ..wanted }))
    }
}

/// The image that a bridge has.
fn own_image(deployment: &Deployment) -> Option<&String> {
    let containers = &deployment.spec.as_ref()?.template.spec.as_ref()?.containers;
    containers.iter().find(|container| container.name == BRIDGE_CONTAINER)?.image.as_ref()
}
