//! The finalizer, which a resource has from before its queue is declared until its deletion is carried out or recorded.

use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};

use crate::{
    broker::names::OPERATOR,
    controller::Context,
    kubernetes::{api_error, verdict::Verdict},
    resources::MqttQueue,
};

const FINALIZER: &str = "mqttbroker.dev/queue";
/// Says how to remove the finalizer. It is written beforehand, since it is needed when there is no operator to write a status.
const REMEDY_ANNOTATION: &str = "mqttbroker.dev/if-deletion-hangs";

/// The reason while the API server refuses to change the finalizer.
pub(super) const NOT_WRITTEN: &str = "FinalizerNotWritten";

pub(super) fn is_on(queue: &MqttQueue) -> bool {
    queue.finalizers().iter().any(|one| one == FINALIZER)
}

pub(super) fn is_explained(queue: &MqttQueue) -> bool {
    queue.annotations().get(REMEDY_ANNOTATION) == Some(&remedy(queue))
}

pub(super) async fn add(queue: &MqttQueue, context: &Context) -> Result<(), Verdict> {
    let finalizers: Vec<&str> = others(queue).chain([FINALIZER]).collect();
    let metadata = json!({ "finalizers": finalizers, "annotations": { REMEDY_ANNOTATION: remedy(queue) } });
    write(queue, metadata, &context.client).await.inspect(|()| context.metrics.wrote("MqttQueue"))
}

/// Lets a resource go.
pub(super) async fn release(queue: &MqttQueue, context: &Context) -> Result<(), Verdict> {
    remove(queue, &context.client).await.inspect(|()| context.metrics.wrote("MqttQueue"))
}

pub(super) async fn remove(queue: &MqttQueue, client: &Client) -> Result<(), Verdict> {
    write(queue, json!({ "finalizers": others(queue).collect::<Vec<_>>() }), client).await
}

/// How a person ends the deletion of a resource without the operator.
pub(super) fn by_hand(queue: &MqttQueue) -> String {
    let (name, namespace) = (queue.name_any(), queue.namespace().unwrap_or_default());
    let patch = json!({ "metadata": { "finalizers": null } });
    format!(
        "leave the queue and its messages in the broker: kubectl patch mqq/{name} -n {namespace} --type=merge -p '{patch}'"
    )
}

fn remedy(queue: &MqttQueue) -> String {
    format!("The operator removes the finalizer {FINALIZER}. If it is gone, install it again, or {}", by_hand(queue))
}

fn others(queue: &MqttQueue) -> impl Iterator<Item = &str> {
    queue.finalizers().iter().map(String::as_str).filter(|one| *one != FINALIZER)
}

/// Fails if the resource has changed since it was read.
async fn write(queue: &MqttQueue, mut metadata: Value, client: &Client) -> Result<(), Verdict> {
    let api: Api<MqttQueue> = Api::namespaced(client.clone(), &queue.namespace().unwrap_or_default());
    metadata["resourceVersion"] = json!(queue.resource_version());
    let parameters = PatchParams { field_manager: Some(OPERATOR.to_owned()), ..PatchParams::default() };
    match api.patch(&queue.name_any(), &parameters, &Patch::Merge(json!({ "metadata": metadata }))).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {
            Err(Verdict::not_yet("Pending", "the resource has changed meanwhile, and is read again"))
        }
        Err(error) => {
            let message = format!("the finalizer {FINALIZER} can't be written: {}", api_error::in_words(&error));
            Err(Verdict::no(NOT_WRITTEN, message))
        }
    }
}
