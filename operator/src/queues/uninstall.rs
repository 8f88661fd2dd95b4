//! The chart's hook before `helm uninstall`. Helm deletes the operator before the resources of its release, so nobody would remove their
//! finalizers. An operator that runs later adds them again, and carries out the deletions that are recorded here.

use std::time::Duration;

use kube::{Api, Client, ResourceExt, api::ListParams};
use tokio::time::{sleep, timeout};

use super::{deletions, finalizer, is_deleted};
use crate::{
    bridges::is_of_bridge,
    controller::Scope,
    kubernetes::{api_error, lease::Candidate, verdict::Verdict},
    resources::{MqttBridge, MqttQueue},
};

/// After this time the uninstall goes on anyway: a resource that still has its finalizer says how to remove it.
const DEADLINE: Duration = Duration::from_secs(45);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Removes the finalizers of all queues in the scope. `helm_release` is the `NAMESPACE/NAME` of what is uninstalled.
pub async fn release_queues(client: &Client, candidate: &Candidate, scope: &Scope, helm_release: &str) {
    let released = async {
        loop {
            match release_some(client, candidate, scope, helm_release).await {
                Ok(0) => return,
                Ok(queues) => tracing::info!(queues, "finalizers removed"),
                Err(error) => tracing::warn!(error, "cannot remove all finalizers; trying again"),
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    if timeout(DEADLINE, released).await.is_err() {
        tracing::error!("some MqttQueues keep their finalizer; their annotations say how to remove it");
    }
}

/// Returns how many had a finalizer.
async fn release_some(
    client: &Client,
    candidate: &Candidate,
    scope: &Scope,
    helm_release: &str,
) -> Result<usize, String> {
    // The leader would add the finalizers again.
    candidate.seize().await?;
    let apis: Vec<Api<MqttQueue>> = match scope {
        Scope::All => vec![Api::all(client.clone())],
        Scope::Namespaces(namespaces) => namespaces.iter().map(|one| Api::namespaced(client.clone(), one)).collect(),
    };
    let (mut count, mut failure) = (0, None);
    for api in apis {
        let queues = match api.list(&ListParams::default()).await {
            // The namespace or the definition was deleted first.
            Err(kube::Error::Api(status)) if status.code == 403 || status.code == 404 => continue,
            answer => answer.map_err(|error| api_error::in_words(&error))?.items,
        };
        for queue in queues.into_iter().filter(finalizer::is_on) {
            let released = async {
                if is_deleted(&queue)
                    || goes_with(&queue, helm_release)
                    || goes_with_bridge(&queue, client, helm_release).await?
                {
                    deletions::record(&queue, client).await?;
                }
                finalizer::remove(&queue, client).await
            };
            failure = released.await.err().or(failure);
            count += 1;
        }
    }
    failure.map_or(Ok(count), |verdict| Err(verdict.message))
}

/// Whether the garbage collector will delete a queue, because Helm deletes its bridge.
async fn goes_with_bridge(queue: &MqttQueue, client: &Client, helm_release: &str) -> Result<bool, Verdict> {
    if !is_of_bridge(queue) {
        return Ok(false);
    }
    let api = Api::<MqttBridge>::namespaced(client.clone(), &queue.namespace().unwrap_or_default());
    let bridges = api.list(&ListParams::default()).await;
    let bridges = bridges.map_err(|error| Verdict::not_yet("Pending", api_error::in_words(&error)))?;
    let owns = |bridge: &&MqttBridge| {
        queue.owner_references().iter().any(|owner| Some(&owner.uid) == bridge.metadata.uid.as_ref())
    };
    Ok(bridges.iter().find(owns).is_none_or(|bridge| goes_with(bridge, helm_release)))
}

/// Whether Helm is about to delete a resource.
fn goes_with(resource: &impl ResourceExt, helm_release: &str) -> bool {
    let annotation = |key: &str| resource.annotations().get(key).map(String::as_str);
    let release = annotation("meta.helm.sh/release-namespace").zip(annotation("meta.helm.sh/release-name"));
    release.is_some() && release == helm_release.split_once('/') && annotation("helm.sh/resource-policy").is_none()
}
