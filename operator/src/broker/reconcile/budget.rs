//! Keeps the disruption budgets in step with the members' health while the resource is not carried out.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams},
    runtime::controller::Action,
};
use serde_json::json;

use super::{
    Error, renewal,
    requeue::{RECOVERING_INTERVAL, REST_INTERVAL},
    revocations,
};
use crate::{
    broker::{
        apply::ApplyError,
        build::{Budgets, budgets_without_plan},
        names::{APPLIED_HASH_ANNOTATION, Names, OPERATOR},
        observe::{Observed, observe},
        rival::Rival,
        stored::Unreadable,
        validate::is_paused,
    },
    controller::Context,
    kubernetes::event::Event,
    resources::MqttBroker,
};

const KIND: &str = "PodDisruptionBudget";

/// Updates the budgets, and makes those that are missing. The status is about the resource, so a failure becomes an Event.
pub(super) async fn follow_health(broker: &MqttBroker, observed: &Observed, context: &Context) {
    let Some(Budgets { members, surplus }) = budgets_without_plan(broker, observed) else { return };
    let names = Names::of(broker);
    let api = Api::namespaced(context.client.clone(), &names.namespace);
    let is_foreign = |budget: &PodDisruptionBudget| {
        budget.owner_references().iter().all(|owner| Some(&owner.uid) != broker.metadata.uid.as_ref())
    };
    for (name, wanted, present) in [
        (names.disruption_budget(), members, observed.disruption_budget.as_deref()),
        (names.surplus_budget(), surplus, observed.surplus_budget.as_deref()),
    ] {
        if present.is_some_and(is_foreign) {
            return;
        }
        match write(&api, &name, wanted, present).await {
            Ok(true) => context.metrics.wrote(KIND),
            Ok(false) => {}
            // Its watch brings the next reconcile.
            Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => return,
            Err(source) => {
                let error = ApplyError::api::<PodDisruptionBudget>(&name, source);
                return context.record(broker, Event::warning(error.reason(), error.to_string())).await;
            }
        }
    }
}

/// The same for a resource that can't be read, with the `podDisruptionBudget` that was last applied. Its users and certificates are
/// followed too.
pub(super) async fn follow_health_of_unreadable(unreadable: &Unreadable, context: &Context) -> Result<Action, Error> {
    let spec = serde_json::from_value(json!({})).expect("every field of a spec has a default");
    let mut broker = MqttBroker { metadata: unreadable.metadata.clone(), spec, status: None };
    if is_paused(&broker) || matches!(super::rival(&broker, context).await?, Rival::Runs(_)) {
        return Ok(Action::requeue(REST_INTERVAL));
    }
    let mut observed = observe(&broker, &context.caches, &context.brokers).await;
    observed.at = (context.now)();
    observed.since = context.memory.compare(&broker.uid().unwrap_or_default(), &observed, observed.at);
    broker.spec.pod_disruption_budget = observed.record().unwrap_or_default().disruption_budget;
    follow_health(&broker, &observed, context).await;
    Box::pin(renewal::follow_time(&broker, &observed, context)).await;
    Box::pin(revocations::follow_users(&broker, None, &mut observed, context)).await;
    // No watch reports that a broker has caught up, or has read of a user.
    let recovers = observed.users_wait
        || observed.pods.len() > 1 && !observed.known_cluster().is_ok_and(|cluster| cluster.failover_ready);
    Ok(Action::requeue(if recovers { RECOVERING_INTERVAL } else { REST_INTERVAL }))
}

/// Returns whether anything was written. A budget that exists keeps its metadata.
async fn write(
    api: &Api<PodDisruptionBudget>,
    name: &str,
    wanted: Option<PodDisruptionBudget>,
    present: Option<&PodDisruptionBudget>,
) -> Result<bool, kube::Error> {
    match (wanted, present) {
        (Some(wanted), Some(present)) => {
            let [spec, before] = [&wanted, present].map(|budget| {
                let spec = json!(budget.spec);
                let selector = json!({ "matchExpressions": spec["selector"]["matchExpressions"] });
                json!({ "maxUnavailable": spec["maxUnavailable"], "selector": selector })
            });
            if spec == before {
                return Ok(false);
            }
            // Without its hash, the budget is applied in full when the resource is valid again.
            let metadata = json!({ "resourceVersion": present.resource_version(), "annotations": { APPLIED_HASH_ANNOTATION: null } });
            api.patch(name, &PatchParams::default(), &Patch::Merge(json!({ "metadata": metadata, "spec": spec })))
                .await?;
        }
        // The cache lacks a budget of somebody else.
        (Some(wanted), None) if api.get_metadata_opt(name).await?.is_none() => {
            api.patch(name, &PatchParams::apply(OPERATOR), &Patch::Apply(wanted)).await?;
        }
        (None, Some(_)) => drop(api.delete(name, &DeleteParams::default()).await?),
        (_, None) => return Ok(false),
    }
    Ok(true)
}
