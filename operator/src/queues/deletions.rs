//! The deletions of resources that have gone before their queues. They are recorded in an annotation of the Secret with the cluster's
//! record, which lives as long as the volumes do.

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{finalizer, judge::Identity};
use crate::{
    broker::{
        cluster_record::ClusterRecord,
        names::{Names, OPERATOR},
    },
    kubernetes::{api_error, verdict::Verdict, watched::named_broker},
    resources::{MqttQueue, QueueDeletionPolicy},
};

const ANNOTATION: &str = "mqttbroker.dev/deleted-queues";
/// Twice as many as a cluster has queues. Anybody may delete resources that name a broker; the queue of a further one is only reported.
const DELETIONS_MAX: usize = 256;

/// The deletion of a resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Deletion {
    pub resource: Identity,
    pub policy: QueueDeletionPolicy,
    /// A saved copy of the Secret must not discard what was restored into another cluster.
    pub cluster_id: String,
}

/// Those that a Secret records.
pub(super) fn of(secret: &Secret) -> Vec<Deletion> {
    secret.annotations().get(ANNOTATION).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Records the deletion of a resource, if the data of its broker may still exist.
pub(super) async fn record(queue: &MqttQueue, client: &Client) -> Result<(), Verdict> {
    let broker = named_broker(queue);
    let (resource, policy) = (Identity::of(queue, &broker), queue.spec.deletion_policy);
    let recorded = change(&broker, client, |deletions, cluster_id| {
        let is_same = |one: &Identity| one.namespace == resource.namespace && one.name == resource.name;
        let position = deletions.iter().position(|one| is_same(&one.resource));
        let deletion = Deletion { resource, policy, cluster_id };
        match position {
            Some(position) => deletions[position] = deletion,
            None => deletions.push(deletion),
        }
        deletions.truncate(DELETIONS_MAX);
    });
    recorded.await.map(drop).map_err(|verdict| {
        let message = format!("{}; wait, or {}", verdict.message, finalizer::by_hand(queue));
        Verdict { reason: "DeletionWaits", message, ..verdict }
    })
}

/// Forgets all that are not pending, and returns the others.
pub(super) async fn retain(
    broker: &Names,
    client: &Client,
    is_pending: impl Fn(&Deletion) -> bool,
) -> Result<Vec<Deletion>, Verdict> {
    change(broker, client, |deletions, _| deletions.retain(is_pending)).await
}

/// Reads past the cache, which may still show a `Discard` that was taken back. `edit` also gets the id of the cluster.
async fn change(
    broker: &Names,
    client: &Client,
    edit: impl FnOnce(&mut Vec<Deletion>, String),
) -> Result<Vec<Deletion>, Verdict> {
    let (api, name) = (Api::<Secret>::namespaced(client.clone(), &broker.namespace), broker.cluster_secret());
    let failed = |error: kube::Error| {
        let why = api_error::in_words(&error);
        Verdict::not_yet("Pending", format!("the record of deleted queues in Secret {name} can't be updated: {why}"))
    };
    let secret = match api.get(&name).await {
        // A resource may name a broker in a namespace that the operator does not manage.
        Err(kube::Error::Api(status)) if status.code == 403 || status.code == 404 => return Ok(Vec::new()),
        answer => answer.map_err(failed)?,
    };
    let Some(cluster_id) = ClusterRecord::read(&secret).and_then(|record| record.cluster_id) else {
        return Ok(Vec::new());
    };
    let mut deletions = of(&secret);
    edit(&mut deletions, cluster_id);
    if deletions != of(&secret) {
        let text = (!deletions.is_empty()).then(|| json!(deletions).to_string());
        let metadata = json!({ "resourceVersion": secret.resource_version(), "annotations": { ANNOTATION: text } });
        let parameters = PatchParams { field_manager: Some(OPERATOR.to_owned()), ..PatchParams::default() };
        api.patch(&name, &parameters, &Patch::Merge(json!({ "metadata": metadata }))).await.map_err(failed)?;
    }
    Ok(deletions)
}
