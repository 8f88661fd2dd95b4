//! Writes the status of an `MqttBroker`, and the Events about what a reconcile has changed.

use std::sync::Arc;

use kube::{ResourceExt, runtime::controller::Action};

use super::{Error, budget};
use crate::{
    bridges,
    broker::{
        names::Names,
        observe::Observed,
        plan::Plan,
        status,
        stored::{Stored, Unreadable},
        validate::ValidBroker,
    },
    controller::Context,
    kubernetes::event::Event,
    queues,
    resources::{MqttBroker, MqttBrokerStatus},
};

/// Writes the status if it has changed, and an Event for each change that matters.
pub(super) async fn publish(
    broker: &MqttBroker,
    status: &MqttBrokerStatus,
    course: status::Course,
    context: &Context,
) -> Result<(), Error> {
    let changed = status::publish(&context.client, broker, status)
        .await
        .map_err(|source| Error::Status { name: broker.name_any(), source: Box::new(source) })?;
    if changed {
        context.metrics.wrote("MqttBroker");
        for event in status::news(broker.status.as_ref(), status, course) {
            context.record(broker, event).await;
        }
    }
    Ok(())
}

/// Says in the status and by an Event why a resource can't be read. What belongs to it stays as it is, except for its budget.
pub(crate) async fn tell_unreadable(unreadable: &Unreadable, context: &Context) -> Result<Action, Error> {
    let stored = Stored::Unreadable(Arc::new(unreadable.clone()));
    if unreadable.metadata.deletion_timestamp.is_some() {
        queues::tell_orphans(&Names::of(&stored), context).await;
        bridges::tell_orphans(&Names::of(&stored), context).await;
        return Ok(Action::await_change());
    }
    queues::tell_unknown(&Names::of(&stored), &unreadable.why, context).await;
    bridges::tell_unknown(&Names::of(&stored), &unreadable.why, context).await;
    let now = (context.now)();
    let changed = status::unreadable::publish(&context.client, unreadable, now)
        .await
        .map_err(|source| Error::Status { name: stored.name_any(), source: Box::new(source) })?;
    if changed {
        context.metrics.wrote("MqttBroker");
        let event = Event::warning(status::unreadable::UNREADABLE, unreadable.why.clone());
        context.record(&stored, event).await;
    }
    Box::pin(budget::follow_health_of_unreadable(unreadable, context)).await
}

/// Writes the Events about the objects that were just applied, and the warnings about the resource.
pub(super) async fn record_changes(
    broker: &MqttBroker,
    valid: &ValidBroker,
    plan: &Plan,
    renews_certificates: bool,
    observed: &Observed,
    context: &Context,
) {
    let refused_owners = context.owner_refusals.warning(&valid.uid);
    let renewal = renews_certificates
        .then(|| Event::normal("CertificateRenewed", "the brokers get new certificates for each other"));
    let scaling = scaling_event(broker, observed, plan);
    let warnings = status::warnings(broker, observed, plan, &context.settings);
    let events: Vec<Event> = [refused_owners, renewal, scaling].into_iter().flatten().chain(warnings).collect();
    for event in events {
        context.record(broker, event).await;
    }
}

/// The Event for a change in the number of pods.
fn scaling_event(broker: &MqttBroker, observed: &Observed, plan: &Plan) -> Option<Event> {
    let before = observed.stateful_set.as_ref().and_then(|set| set.spec.as_ref()).and_then(|spec| spec.replicas);
    let event = match before {
        // The cluster is stopped, or a new StatefulSet waits for the pods of its predecessor.
        None | Some(0) if plan.replicas == 0 => return None,
        // A new StatefulSet adopts the pods of its predecessor.
        None if !observed.pods.is_empty() => return None,
        Some(_) if broker.spec.replicas == 0 => Event::normal("Stopping", "all brokers end, and their data is kept"),
        Some(0) if broker.status.as_ref().is_some_and(|status| status.initialised) => {
            Event::normal("Resuming", format!("{} brokers start with the data that was kept", plan.replicas))
        }
        None | Some(0) => Event::normal("Created", format!("{} brokers are made", plan.replicas)),
        Some(before) if before < plan.replicas => {
            Event::normal("ScalingOut", format!("from {before} to {} pods", plan.replicas))
        }
        Some(before) if before > plan.replicas => {
            Event::normal("ScalingIn", format!("from {before} to {} pods", plan.replicas))
        }
        Some(_) => return None,
    };
    Some(event)
}
