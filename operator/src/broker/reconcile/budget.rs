//! Keeps the disruption budget in step with the members' health while the resource is not carried out.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::{
    Api, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    broker::{apply::ApplyError, build::budget_without_plan, observe::Observed},
    controller::Context,
    kubernetes::event::Event,
    resources::MqttBroker,
};

/// Changes `maxUnavailable` of the budget that exists. The status is about the resource, so a failure becomes an Event.
pub(super) async fn follow_health(broker: &MqttBroker, observed: &Observed, context: &Context) {
    let Some((budget, max_unavailable)) = budget_without_plan(broker, observed) else { return };
    let (kind, name) = ("PodDisruptionBudget", budget.name_any());
    let api: Api<PodDisruptionBudget> =
        Api::namespaced(context.client.clone(), &broker.namespace().unwrap_or_default());
    let patch = json!({
        "metadata": { "resourceVersion": budget.resource_version() }, "spec": { "maxUnavailable": max_unavailable },
    });
    match api.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
        Ok(_) => context.metrics.wrote(kind),
        // Its watch brings the next reconcile.
        Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {}
        Err(source) => {
            let error = ApplyError::Api { kind: kind.to_owned(), name, source: Box::new(source) };
            context.record(broker, Event::warning(error.reason(), error.to_string())).await;
        }
    }
}
