//! Looks for the Secrets of the lists of a fleet. They may have tens of megabytes together, so one is read only until a pod has mounted it.

use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;

use super::{Observed, lacks_key, missing};
use crate::broker::validate::ValidBroker;

pub(super) async fn look_for(
    observed: &mut Observed,
    broker: &ValidBroker,
    api: &Api<Secret>,
) -> Result<(), kube::Error> {
    for folder in broker.spec.secret_folders() {
        for name in folder.secrets {
            let has_key = if observed.pods.iter().any(|(_, pod)| has_mounted(pod, name, folder.key)) {
                api.get_metadata_opt(name).await?.map(|_| true)
            } else {
                api.get_opt(name).await?.map(|secret| secret.data.is_some_and(|data| data.contains_key(folder.key)))
            };
            match has_key {
                Some(true) => {}
                Some(false) => observed.missing_secrets.push(lacks_key(name, folder.key)),
                None => observed.missing_secrets.push(missing(broker, name, observed.knows_certificates)),
            }
        }
    }
    Ok(())
}

fn has_mounted(pod: &Pod, secret: &str, key: &str) -> bool {
    let volumes = pod.spec.iter().filter_map(|spec| spec.volumes.as_ref()).flatten();
    let sources = volumes.filter_map(|volume| volume.projected.as_ref()?.sources.as_ref()).flatten();
    let named = sources.filter_map(|source| source.secret.as_ref()).filter(|source| source.name == secret);
    pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
        && named.filter_map(|source| source.items.as_ref()).flatten().any(|item| item.key == key)
}
