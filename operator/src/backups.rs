//! Backups and restores. Jobs with the brokers' image do the work, so that brokers hold no credentials of the storage.
//!
//! `MqttBackup`s and `MqttBackupSchedule`s have controllers of their own, which hold up no broker where their kinds or rights are missing.
//! A restore is part of its broker's reconcile. Jobs have no cache: one is asked for while somebody waits for it. Deliberately absent:
//! finalizers, so that deleting a resource or a namespace never deletes a file.

pub(crate) mod advice;
mod backup;
mod brokers_pod;
mod cron;
mod encryption;
mod job;
mod job_state;
mod needs;
mod pod;
mod presence;
mod prune;
pub(crate) mod restore;
mod retention;
mod schedule;

use std::{sync::Arc, time::Duration};

use futures_util::{
    StreamExt,
    future::{BoxFuture, Shared, join, ready},
};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{
    ResourceExt,
    runtime::{
        Controller, WatchStreamExt,
        controller::{self, Action},
        reflector::{ObjectRef, Store},
        watcher,
    },
};
use serde::Serialize;

#[cfg(test)]
pub(crate) use self::{backup::reconcile as reconcile_backup, schedule::reconcile as reconcile_schedule};
use crate::{
    controller::{Child, Context, Watches, changes_in_cache, reflect},
    kubernetes::{api_error, kind::Kind, status},
    resources::{BackupStorage, CONSENT_LABEL, MqttBackup, MqttBackupSchedule, SCHEDULE_LABEL},
};

/// Time between two looks at a Job that runs.
const JOB_INTERVAL: Duration = Duration::from_secs(2);
/// Wait for something that a person may have to mend, and after a failed request.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Number of resources of each kind that are reconciled at the same time.
const CONCURRENCY: u16 = 4;

/// Runs both controllers for ever. `watched` are all namespaces of the operator. `filled` ends when the caches of `context` are complete.
pub(crate) async fn run(
    watches: &Watches,
    watched: &[Option<String>],
    filled: Shared<BoxFuture<'static, bool>>,
    context: Arc<Context>,
) {
    let watch_backups = |config| Kind::optional("MqttBackup").watch(watches.api::<MqttBackup>(), config);
    let (backups, backup_changes) = reflect(watch_backups(watcher::Config::default()));
    let schedule_kind = Kind::optional("MqttBackupSchedule");
    let (schedules, schedule_changes) =
        reflect(schedule_kind.clone().watch(watches.api::<MqttBackupSchedule>(), watcher::Config::default()));
    context.metrics.export_schedules(schedules.clone());
    filled.await;

    let config = controller::Config::default().concurrency(CONCURRENCY);
    let cached_schedules = schedules.clone();
    let take = move |one: Arc<MqttBackup>, context: Arc<Context>| {
        let (kind, schedules) = (schedule_kind.clone(), cached_schedules.clone());
        async move {
            // Until then, the cache has no schedule.
            kind.looked_for().await;
            let schedule = schedule_of(&one).and_then(|schedule| schedules.get(&schedule));
            backup::reconcile(&one, schedule.as_deref(), &context).await
        }
    };
    let claim_changes = || {
        let consenting = watcher::Config::default().labels(&format!("{CONSENT_LABEL}=true"));
        changes_in_cache(watcher(watches.api::<PersistentVolumeClaim>(), consenting).default_backoff())
    };
    let of_backups = Controller::for_stream(backup_changes, backups.clone())
        .with_config(config.clone())
        .watches_stream(claim_changes(), move |claim| writing_to(&claim, &backups, |one| &one.spec.destination))
        .run(take, error_policy, context.clone())
        .for_each(|_| ready(()));
    let watched = watched.to_vec();
    let reconcile_schedule = move |one: Arc<MqttBackupSchedule>, context: Arc<Context>| {
        let watched = watched.clone();
        async move { schedule::reconcile(&one, &watched, &context).await }
    };
    let of_schedules = Controller::for_stream(schedule_changes, schedules.clone())
        .with_config(config)
        .watches_stream(claim_changes(), move |claim| writing_to(&claim, &schedules, |one| &one.spec.destination))
        .watches_stream(changes_in_cache(watch_backups(watcher::Config::default())), |backup| schedule_of(&backup))
        .run(reconcile_schedule, error_policy, context)
        .for_each(|_| ready(()));
    join(of_backups, of_schedules).await;
}

/// The schedule that has made a backup.
fn schedule_of(backup: &MqttBackup) -> Option<ObjectRef<MqttBackupSchedule>> {
    Some(ObjectRef::new(backup.labels().get(SCHEDULE_LABEL)?).within(&backup.namespace()?))
}

/// The resources whose destination is on a claim.
fn writing_to<K: Child>(
    claim: &PersistentVolumeClaim,
    cache: &Store<K>,
    destination: fn(&K) -> &BackupStorage,
) -> Vec<ObjectRef<K>> {
    let names_it = |one: &&Arc<K>| {
        let volume = destination(one).volume.as_ref();
        one.namespace() == claim.namespace() && volume.is_some_and(|volume| volume.claim_name == claim.name_any())
    };
    cache.state().iter().filter(names_it).map(|one| ObjectRef::from_obj(&**one)).collect()
}

fn error_policy<K: Child>(resource: Arc<K>, error: &kube::Error, context: Arc<Context>) -> Action {
    if is_outdated(error) {
        return Action::requeue(JOB_INTERVAL);
    }
    context.metrics.failed("BackupRequestFailed");
    let (kind, name, namespace) = (K::kind(&()), resource.name_any(), resource.namespace());
    tracing::warn!(%kind, name, namespace, error = api_error::in_words(error), "reconcile failed");
    Action::requeue(RETRY_INTERVAL)
}

/// Whether the object of a request has come, gone or changed meanwhile.
fn is_outdated(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if [404, 409].contains(&status.code))
}

/// Counts a write. One that somebody else has made needless is no error.
fn count_write<T>(kind: &str, result: Result<T, kube::Error>, context: &Context) -> Result<(), kube::Error> {
    match result {
        Ok(_) => context.metrics.wrote(kind),
        Err(error) if is_outdated(&error) => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Writes a status, unless the resource has changed since it was read.
async fn write_status<K: Child>(resource: &K, status: &impl Serialize, context: &Context) -> Result<K, kube::Error> {
    let api = context.beside::<K>(resource);
    let written = status::apply(&api, &resource.name_any(), resource.resource_version(), status).await?;
    context.metrics.wrote(&K::kind(&()));
    Ok(written)
}
