//! Leaves a cluster alone that is too old, except that it stops it on request.

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use serde_json::json;

use super::Error;
use crate::{
    broker::{apply::ApplyError, observe::Observed, status::Outcome, too_old::TooOld, validate::Invalid},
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
    let running =
        observed.stateful_set.as_deref().filter(|set| set.spec.as_ref().and_then(|spec| spec.replicas) > Some(0));
    if let Some(set) = running.filter(|_| broker.spec.replicas == 0) {
        let stopped = context.merge(set, json!({ "spec": { "replicas": 0 } })).await;
        stopped.map_err(|source| ApplyError::api::<StatefulSet>(&set.name_any(), source))?;
        context.record(broker, Event::normal("Stopping", "all brokers end, and their data is kept")).await;
    }
    let invalid = invalid.map(|invalid| format!(". Correct the resource first: {invalid}"));
    Ok(Outcome::TooOld(old.advice(broker, observed, &context.settings) + &invalid.unwrap_or_default()))
}
