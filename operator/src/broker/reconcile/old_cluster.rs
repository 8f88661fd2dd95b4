//! Leaves a cluster alone that is too old, except that it stops it on request.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::Error;
use crate::{
    broker::{apply::ApplyError, names::Names, observe::Observed, status::Outcome, too_old::TooOld, validate::Invalid},
    controller::Context,
    kubernetes::event::Event,
    resources::MqttBroker,
};

/// The advice includes why the resource is `invalid`, so that a person can correct that before the stop.
pub(super) async fn leave_or_stop(
    old: TooOld,
    broker: &MqttBroker,
    invalid: Option<Invalid>,
    observed: &Observed,
    context: &Context,
) -> Result<Outcome, Error> {
    let replicas = observed.stateful_set.as_ref().and_then(|set| set.spec.as_ref()?.replicas);
    if broker.spec.replicas == 0 && replicas > Some(0) {
        stop(&Names::of(broker), context).await?;
        context.record(broker, Event::normal("Stopping", "all brokers end, and their data is kept")).await;
    }
    let invalid = invalid.map(|invalid| format!(". Correct the resource first: {invalid}"));
    Ok(Outcome::TooOld(old.advice(broker, observed, &context.settings) + &invalid.unwrap_or_default()))
}

async fn stop(names: &Names, context: &Context) -> Result<(), ApplyError> {
    let (kind, name) = ("StatefulSet", names.stateful_set());
    let api: Api<StatefulSet> = Api::namespaced(context.client.clone(), &names.namespace);
    let patched = api.patch(&name, &PatchParams::default(), &Patch::Merge(json!({ "spec": { "replicas": 0 } }))).await;
    patched.map_err(|source| ApplyError::Api { kind: kind.to_owned(), name, source: Box::new(source) })?;
    context.metrics.wrote(kind);
    Ok(())
}
