//! Grows volume claims, and has those made again that never got a volume. Neither waits for a valid resource or for a step of the plan.

use std::sync::Arc;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use serde_json::json;

use super::step::delete;
use crate::{
    broker::{
        build::SIZE_FILE,
        names::Names,
        observe::Observed,
        plan::{
            growth::{self, Growth},
            storage::{self, bytes},
        },
        resize::Resize,
        status::Outcome,
        validate::is_paused,
    },
    controller::Context,
    kubernetes::{api_error, event::Event},
    resources::MqttBroker,
};

/// Notes in `observed` what became of each request for more space. What fails is reported, and tried again by the next reconcile.
pub(super) async fn reconcile(broker: &MqttBroker, observed: &mut Observed, outcome: &mut Outcome, context: &Context) {
    // The outcome of an invalid resource does not tell.
    if is_paused(broker) {
        return;
    }
    let names = Names::of(broker);
    for growth in growth::decide(&broker.spec, &names, observed) {
        let resize = grow(broker, &growth, observed, context).await;
        observed.resizes.extend(resize);
    }
    if let Outcome::Applied { step_failure, .. } = outcome {
        if let Err(failure) = replace_outdated(broker, &names, observed, context).await {
            let failure = format!("a claim without a volume is not made again: {failure}");
            context.record(broker, Event::warning("StepFailed", failure.clone())).await;
            step_failure.get_or_insert(failure);
        }
    } else if let Err(failure) = publish_size(observed, context).await {
        // The status names what is wrong with the resource.
        context.record(broker, Event::warning("VolumeNotGrowing", failure)).await;
    }
}

/// Asks for the size, unless the claim has changed meanwhile: a size that is decided from an outdated claim might shrink it.
async fn grow(
    broker: &MqttBroker,
    Growth { claim, size }: &Growth,
    observed: &mut Observed,
    context: &Context,
) -> Option<Resize> {
    let (_, seen) = observed.claims.iter_mut().find(|(_, seen)| seen.name_any() == *claim)?;
    let patch = json!({
        "metadata": { "resourceVersion": seen.resource_version() },
        "spec": { "resources": { "requests": { "storage": size } } },
    });
    let persistence = &broker.spec.persistence;
    let is_lowered = storage::asked(seen).and_then(bytes) > bytes(size);
    let is_by_itself = *size != persistence.size;
    match context.merge(&**seen, patch).await {
        Ok(grown) => {
            *seen = Arc::new(grown);
            let note = format!("{claim} asks for {size}");
            let event = match is_by_itself && persistence.max_size.as_ref() == Some(size) {
                true => Event::warning(
                    "VolumeAtMaxSize",
                    format!("{note}, and grows no further: raise persistence.maxSize"),
                ),
                false => Event::normal("VolumeGrowing", note),
            };
            context.record(broker, event).await;
        }
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {}
        Err(error) if is_lowered => {
            let why = api_error::in_words(&error);
            return Some(Resize::Unanswered(format!("{claim} can't lower its request to {size}: {why}")));
        }
        Err(error) => {
            let why = api_error::in_words(&error);
            let undo = if is_by_itself { "remove persistence.maxSize" } else { "lower persistence.size again" };
            return Some(Resize::Failed(format!(
                "{claim} can't grow to {size}: {why}; have its storage class allow it (allowVolumeExpansion), change to a class \
                 that does, or {undo}"
            )));
        }
    }
    Some(Resize::Running(format!("resizing {claim} to {size}")))
}

/// Brokers use no more of a volume than their ConfigMap says, which is not applied while the resource is invalid.
async fn publish_size(observed: &Observed, context: &Context) -> Result<(), String> {
    let Some(map) = observed.config_map.as_deref() else { return Ok(()) };
    let published = map.data.as_ref().and_then(|files| bytes(files.get(SIZE_FILE)?.trim()));
    let size = storage::largest_volume(observed).and_then(bytes);
    let Some(size) = size.filter(|size| published.is_some_and(|published| published < *size)) else { return Ok(()) };
    let patch = json!({
        "metadata": { "resourceVersion": map.resource_version() }, "data": { SIZE_FILE: format!("{size}\n") },
    });
    match context.merge(map, patch).await {
        Ok(_) => {}
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {}
        Err(error) => {
            let (name, why) = (map.name_any(), api_error::in_words(&error));
            return Err(format!(
                "the brokers do not use their grown volumes, since ConfigMap {name} can't be written: {why}"
            ));
        }
    }
    Ok(())
}

/// The StatefulSet makes a claim together with its pod, so the pod that waits for it goes too.
async fn replace_outdated(
    broker: &MqttBroker,
    names: &Names,
    observed: &Observed,
    context: &Context,
) -> Result<(), String> {
    for (ordinal, claim) in storage::outdated(observed) {
        let (name, version) = (claim.name_any(), claim.resource_version().unwrap_or_default());
        if !delete::<PersistentVolumeClaim>(context, names, &name, &version).await? {
            continue;
        }
        let note = format!("{name} is made again: it never had a volume, and asked for another class or size");
        context.record(broker, Event::normal("ClaimDeleted", note)).await;
        let has_no_node = |pod: &Pod| pod.spec.as_ref().is_none_or(|spec| spec.node_name.is_none());
        if let Some((_, pod)) = observed.pods.iter().find(|(of, pod)| *of == ordinal && has_no_node(pod)) {
            delete::<Pod>(context, names, &pod.name_any(), &pod.resource_version().unwrap_or_default()).await?;
        }
    }
    Ok(())
}
