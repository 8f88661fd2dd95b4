//! A reconcile with its five steps: observe, validate, plan and build, apply, status.
//!
//! This file has their order. Its modules make the requests around the pure steps.

mod budget;
mod inherited;
mod inputs;
mod objects;
mod old_cluster;
mod outdated_config;
mod renewal;
mod revocations;
mod rollback;
mod step;
mod volumes;

mod report;
pub(crate) mod requeue;

mod error;

use std::{sync::Arc, time::Duration};

use kube::{
    ResourceExt,
    runtime::{controller::Action, reflector::ObjectRef},
};
use tokio::time::sleep;
use tracing::Instrument as _;

use self::{error::Abort, inputs::Inputs};
pub(crate) use self::{error::Error, report::tell_unreadable};
use crate::{
    backups, bridges,
    broker::{
        access,
        build::{BuildInput, build, users_sha256},
        config_files,
        names::Names,
        observe::{Caches, Observed, has_ready_pod, observe},
        plan::{Step, plan},
        rebalance,
        rival::{self, Rival},
        status::{self, Outcome},
        too_old::TooOld,
        validate::{ValidBroker, is_paused, permit, validate},
    },
    controller::Context,
    kubernetes::event::Event,
    queues,
    resources::MqttBroker,
    users::{self, Account},
};

/// After this time, a reconcile begins anew if the last ready pod has gone meanwhile.
const PATIENCE: Duration = Duration::from_secs(5);

/// Reconciles one resource.
pub(crate) async fn reconcile(broker: Arc<MqttBroker>, context: Arc<Context>) -> Result<Action, Error> {
    let span = tracing::info_span!("reconcile", name = broker.metadata.name, namespace = broker.metadata.namespace);
    let names = Names::of(&*broker);
    // On the heap, because the steps together need much of a thread's stack.
    let steps = Box::pin(take_steps(broker, context.clone())).instrument(span);
    // Each request to brokers that hang takes its whole timeout, and `Ready` would stay true for their sum.
    tokio::select! {
        biased;
        () = last_ready_pod_gone(&names, &context.caches) => Ok(Action::requeue(Duration::ZERO)),
        result = steps => result,
    }
}

/// It never ends if no pod is ready to begin with, so the reconcile that says so is not interrupted.
async fn last_ready_pod_gone(names: &Names, caches: &Caches) {
    if !has_ready_pod(names, caches) {
        std::future::pending::<()>().await;
    }
    sleep(PATIENCE).await;
    while has_ready_pod(names, caches) {
        sleep(requeue::WAITING_INTERVAL).await;
    }
}

async fn take_steps(broker: Arc<MqttBroker>, context: Arc<Context>) -> Result<Action, Error> {
    if broker.metadata.deletion_timestamp.is_some() {
        // The garbage collector deletes all objects by their owner references, so no finalizer is needed.
        queues::tell_orphans(&Names::of(&*broker), &context).await;
        bridges::tell_orphans(&Names::of(&*broker), &context).await;
        return Ok(Action::await_change());
    }
    let rival = rival(&broker, &context).await?;
    if let Rival::Runs(other) = &rival {
        let own = &context.settings.release;
        let note = format!(
            "the operator {other} looks after this resource, so {own} leaves it alone: uninstall one of them, or give them different namespaces"
        );
        let event = Event::warning("OtherOperator", note);
        context.record(&*broker, event).await;
        return Ok(Action::requeue(requeue::REST_INTERVAL));
    }
    let mut observed = observe(&broker, &context.caches, &context.brokers).await;
    observed.at = (context.now)();
    if let Rival::Unknown(other) = rival {
        observed.other_release = Some(other);
    }
    observed.since = context.memory.compare(&broker.uid().unwrap_or_default(), &observed, (context.now)());

    let valid = validate(&broker).and_then(|valid| permit(&valid, &context.settings).map(|()| valid));
    let old = TooOld::find(&broker, &observed).filter(|_| !is_paused(&broker));
    let left_alone = old.filter(|old| valid.is_err() || !old.can_be_raised(&broker, &observed, &context.settings));
    let result = match (left_alone, valid) {
        (Some(old), valid) => {
            old_cluster::leave_or_stop(old, &broker, valid.err(), &observed, &context).await.map_err(Abort::from)
        }
        (None, Err(invalid)) => Err(invalid.into()),
        (None, Ok(valid)) if valid.paused => Ok(Outcome::Paused),
        (None, Ok(valid)) => carry_out(valid, &broker, Steps::All, &mut observed, &context).await,
    };
    let (mut outcome, failure) = match result {
        Ok(outcome) => (outcome, None),
        Err(Abort::Invalid(invalid)) => (Outcome::Invalid(invalid), None),
        // Someone else has changed an object: not worth an Event, only another reconcile.
        Err(Abort::Failed(error)) if error.is_conflict() => return Err(error),
        Err(Abort::Failed(error)) => {
            (Outcome::Failed { reason: error.reason(), message: error.to_string() }, Some(error))
        }
    };

    if is_paused(&broker) {
        users::tell_frozen(&Names::of(&*broker), status::Frozen::Paused, &context).await;
    } else if !matches!(outcome, Outcome::Applied { .. })
        && (old.is_some() || !Box::pin(rollback::follow_trial(&broker, &outcome, &mut observed, &context)).await)
    {
        Box::pin(budget::follow_health(&broker, &observed, &context)).await;
        Box::pin(renewal::follow_time(&broker, &observed, &context)).await;
        // The other failures are about the very Secrets that the files are made from.
        if matches!(failure, None | Some(Error::Apply(_))) {
            Box::pin(revocations::follow_users(&broker, Some(&broker.spec), &mut observed, &context)).await;
        }
    }
    if left_alone.is_none() {
        volumes::reconcile(&broker, &mut observed, &mut outcome, &context).await;
    }

    let now = (context.now)();
    let mut status = status::status_of(&broker, &observed, &outcome, &context.settings, now);
    status.conditions.extend(queues::condition(&broker, &context));
    report::publish(&broker, &status, status::course(&broker, &observed, now), &context).await?;
    if let Some(event) = status::overflow(&observed) {
        context.record(&*broker, event).await;
    }
    let queues_due = queues::reconcile(&broker, &observed, &outcome, &status, &context).await;
    let bridges_due = bridges::reconcile(&broker, &observed, &outcome, &context).await;
    let is_rebalancing = rebalance::reconcile(&broker, &observed, &outcome, &status, &context).await;
    if let Some(error) = failure {
        return Err(error);
    }
    let wait = requeue::wait(&broker, &observed, &outcome, &status, is_rebalancing);
    Ok(Action::requeue(queues_due.into_iter().chain(bridges_due).fold(wait, Ord::min)))
}

/// The steps on the running cluster that a reconcile may take.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Steps {
    All,
    /// It only replaces the pods of an edit that is rolled back.
    OnlyBack,
}

/// Builds and applies the objects of a valid resource, and takes the step of the plan.
async fn carry_out(
    valid: ValidBroker,
    broker: &MqttBroker,
    steps: Steps,
    observed: &mut Observed,
    context: &Context,
) -> Result<Outcome, Abort> {
    let Inputs { valid, credentials, renews_certificates, foundation, users } =
        inputs::gather(valid, broker, observed, context).await?;
    let (valid, credentials, settings) = (&valid, &credentials, &context.settings);

    let mut plan = plan(valid, observed, broker.status.as_ref(), foundation, &credentials.peer_keys_hash(), settings);
    if let Some(trial) = &mut plan.record.trial {
        trial.spec = serde_json::to_value(&broker.spec).ok();
    }
    let accounts: Vec<Account> = users.iter().filter_map(|(_, verdict)| verdict.clone().ok()).collect();
    let input = BuildInput { broker: valid, plan: &plan, credentials, observed, settings, accounts: &accounts };
    let mut prepared = build(&input);
    let config_sha256 = config_files::sha256(config_files::of_template(&prepared.config_map, &plan.restart_hash));
    let users_sha256 = users_sha256(&prepared.users).unwrap_or_default();
    objects::check_config(&prepared, &input, &context.brokers).await?;
    Box::pin(outdated_config::update(&mut prepared.config_map, &input, &context.brokers)).await;

    let (resources, mut failures) = objects::apply(prepared, &plan, valid, observed, context).await?;
    if let Some(failure) = failures.iter().find(|failure| failure.is_about_service_of(&plan.record.listeners)) {
        plan.hold_roll(&failure.to_string(), observed);
    }
    // The files are up to date before the first pod of a rollback starts with them.
    if access::outlives_users(&valid.spec, observed) || plan.rolled_back().is_some() && !valid.spec.auth.makes_users() {
        Box::pin(revocations::follow_users(broker, Some(&broker.spec), observed, context)).await;
    } else {
        observed.users_wait = users::tell(&users, broker, observed, &users_sha256, context).await;
        users::count(&users, valid, observed, context).await;
    }
    objects::patch_claims(&plan, valid, context).await?;
    failures
        .extend(Box::pin(inherited::patch_pods_and_claims(&resources.stateful_set, valid, observed, context)).await);
    report::record_changes(broker, valid, &plan, renews_certificates, observed, context).await;

    observed.restore = backups::restore::reconcile(broker, &plan, observed, context).await;
    let goes_back = plan.rolled_back().is_some() && matches!(plan.step, Step::ReplacePod { .. });
    let step_failure = match steps == Steps::All || goes_back {
        true => step::advance_cluster(&plan, valid, broker, observed, credentials, context).await,
        false => None,
    };
    Ok(Outcome::Applied { plan: Box::new(plan), resources: Box::new(resources), config_sha256, failures, step_failure })
}

/// Whether another operator looks after the resource.
async fn rival(broker: &MqttBroker, context: &Context) -> Result<Rival, Error> {
    let names = Names::of(broker);
    let set = context.caches.stateful_sets.get(&ObjectRef::new(&names.stateful_set()).within(&names.namespace));
    let rival = rival::of(set.as_deref(), &context.settings.release, &context.client, (context.now)());
    rival.await.map_err(Error::observe)
}

#[cfg(test)]
mod tests;
