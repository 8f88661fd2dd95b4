//! Deletes the backups that `retention` gives up: first the word "verified", then the file, then the resource. So wherever that stops,
//! no resource promises a file that is gone.

use std::time::Duration;

use kube::{Resource, ResourceExt, api::ListParams, core::Request, runtime::controller::Action};
use serde::Deserialize;

use super::{
    JOB_INTERVAL, RETRY_INTERVAL,
    backup::{self, Summary, is_verified, phase},
    job::{self, State},
    pod::{Task, Verb},
    presence::is_lost,
    retention::{RestoreSources, Retention, UNKNOWN_CLUSTER},
    write_status,
};
use crate::{
    controller::Context,
    kubernetes::verdict::Verdict,
    resources::{BackupPhase, KeptBackup, MqttBackup, MqttBackupSchedule, MqttBroker},
};

/// How many old backups are deleted at the same time.
const DELETIONS_MAX: usize = 4;
/// How many files are read at the same time for their cluster.
const INSPECTIONS_MAX: usize = 2;
/// Time between two looks at a deletion that does not get on. A finished Job stays longer.
const STALLED_INTERVAL: Duration = Duration::from_secs(300);

/// How pruning stands.
pub(super) struct Pruning {
    pub kept: Vec<KeptBackup>,
    /// Whether a next step will soon be due.
    pub is_busy: bool,
    pub trouble: Option<Verdict>,
}

/// So little of the `MqttBroker`s that one which this operator can't read protects its file too.
#[derive(Deserialize)]
struct Brokers {
    items: Vec<Broker>,
}

#[derive(Deserialize)]
struct Broker {
    metadata: Metadata,
    spec: Option<Spec>,
}

#[derive(Deserialize)]
struct Metadata {
    namespace: String,
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    restore_from: Option<Source>,
}

#[derive(Deserialize)]
struct Source {
    #[serde(default)]
    file: String,
}

/// Takes the next steps for a schedule. `watched` are the operator's namespaces, where `None` stands for all.
pub(super) async fn advance(
    schedule: &MqttBackupSchedule,
    newest_first: &[MqttBackup],
    watched: &[Option<String>],
    context: &Context,
) -> Result<Pruning, kube::Error> {
    let mut retention = Retention::of(newest_first, schedule.spec.keep, &RestoreSources::new());
    if !retention.surplus.is_empty() {
        retention = Retention::of(newest_first, schedule.spec.keep, &restore_sources(watched, context).await?);
    }
    let Retention { mut surplus, spared, unidentified, kept } = retention;
    let mut pruning = Pruning { kept, is_busy: false, trouble: None };
    for old in spared {
        stop_deleting(old, context).await?;
    }
    // Completed ones whose files can't be deleted must not hold up the others.
    surplus.sort_by_key(|(old, _)| phase(old) == BackupPhase::Completed);
    for (old, with_file) in surplus.into_iter().take(DELETIONS_MAX) {
        let state = match with_file {
            true => run(Verb::Delete, old, schedule, context).await?,
            false => Ok(State::Succeeded(String::new())),
        };
        match state.unwrap_or_else(State::Failed) {
            State::Failed(why) | State::Hindered(why) if phase(old) == BackupPhase::Completed => {
                let message = format!("the file of {} can't be deleted: {why}", old.name_any());
                pruning.trouble.get_or_insert(Verdict::no("PruningFailed", message));
            }
            State::Running(_) | State::Hindered(_) => pruning.is_busy = true,
            State::Failed(_) | State::Succeeded(_) => backup::delete(old, context).await?,
        }
    }
    for old in unidentified.into_iter().take(INSPECTIONS_MAX) {
        match run(Verb::Inspect, old, schedule, context).await? {
            Err(_) => {}
            Ok(State::Running(_) | State::Hindered(_)) => pruning.is_busy = true,
            Ok(State::Succeeded(said) | State::Failed(said)) => note_cluster(old, &said, context).await?,
        }
    }
    Ok(pruning)
}

/// Whether the deletion of its file has begun.
pub(super) fn has_begun(backup: &MqttBackup) -> bool {
    phase(backup) == BackupPhase::Completed && !is_verified(backup) && !is_lost(backup)
}

/// Deletes the resource once its file is gone, also if the schedule that began that is gone itself.
pub(super) async fn finish(old: &MqttBackup, context: &Context) -> Result<Action, kube::Error> {
    let Some(job) = job::find(old, Verb::Delete, context).await? else {
        // The Job comes a moment after the status.
        let since = backup::ready(old).map(|ready| (context.now)().duration_since(ready.last_transition_time.0));
        let is_new = since.is_some_and(|since| since.unsigned_abs() < RETRY_INTERVAL);
        return Ok(Action::requeue(if is_new { JOB_INTERVAL } else { STALLED_INTERVAL }));
    };
    match job::state(&job, context).await? {
        State::Succeeded(_) => backup::delete(old, context).await.map(|()| Action::await_change()),
        State::Running(_) | State::Hindered(_) => Ok(Action::requeue(JOB_INTERVAL)),
        State::Failed(_) => Ok(Action::requeue(STALLED_INTERVAL)),
    }
}

/// They are read past the cache, since a deletion can't be taken back.
async fn restore_sources(watched: &[Option<String>], context: &Context) -> Result<RestoreSources, kube::Error> {
    let mut sources = RestoreSources::new();
    for namespace in watched {
        let request = Request::new(MqttBroker::url_path(&(), namespace.as_deref())).list(&ListParams::default());
        let brokers: Brokers = context.client.request(request.map_err(kube::Error::BuildRequest)?).await?;
        for Broker { metadata: Metadata { namespace, name }, spec } in brokers.items {
            // Some file systems ignore case, and the operator's names have no capitals.
            let file = spec.and_then(|spec| spec.restore_from).map(|source| source.file.to_lowercase());
            sources.extend(file.map(|file| (file, format!("{namespace}/{name}"))));
        }
    }
    Ok(sources)
}

/// The state of the Job for the file of a backup, which is made if there is none. The inner error says why it can't be.
async fn run(
    verb: Verb,
    old: &MqttBackup,
    schedule: &MqttBackupSchedule,
    context: &Context,
) -> Result<Result<State, String>, kube::Error> {
    if let Some(job) = job::find(old, verb, context).await? {
        return job::state(&job, context).await.map(Ok);
    }
    let (broker, file, storage) = (backup::broker(old), backup::file(old), &old.spec.destination);
    // The way to a place, such as a proxy, may have changed since the backup was taken.
    let settings = if *storage == schedule.spec.destination { &schedule.spec.job } else { &old.spec.job };
    let pod_template = backup::pod_template(&old.spec, Some(schedule));
    let task = Task {
        verb,
        broker: &broker,
        storage,
        file: &file,
        recipients: &[],
        identity: None,
        job: settings.as_ref(),
        pod_template,
    };
    let job = match job::prepare(old, task, None, context).await {
        Ok(job) => job,
        Err(why) => return Ok(Err(why)),
    };
    if verb == Verb::Delete && is_verified(old) {
        let verdict = Verdict::no("Pruning", "its schedule has begun to delete the file, which may be gone");
        backup::write_verdict(old, &verdict, context).await?;
    }
    Ok(job::start(&job, &broker, context).await.map(|()| State::Running(String::new())))
}

/// A Job that has waited, as for its volume, must not delete a file that a `restoreFrom` has come to name meanwhile.
async fn stop_deleting(old: &MqttBackup, context: &Context) -> Result<(), kube::Error> {
    let Some(job) = job::find(old, Verb::Delete, context).await? else { return Ok(()) };
    match job::state(&job, context).await? {
        State::Succeeded(_) => backup::delete(old, context).await,
        _ => job::delete(&job, context).await,
    }
}

async fn note_cluster(old: &MqttBackup, said: &str, context: &Context) -> Result<(), kube::Error> {
    let cluster = serde_json::from_str::<Summary>(said).ok().and_then(|summary| summary.cluster);
    let mut status = old.status.clone().unwrap_or_default();
    status.cluster = Some(cluster.unwrap_or_else(|| UNKNOWN_CLUSTER.to_owned()));
    write_status(old, &status, context).await.map(drop)
}
