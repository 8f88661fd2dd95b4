//! An `MqttBackup`: one Job at a time, to a file of its own, and none once the result is known.
//!
//! The name of the file follows from the resource's uid, so no resource writes or deletes that of another. It is put into an annotation
//! before the Job is made, by which a saved copy of the resource is known.

use jiff::Timestamp;
use k8s_openapi::{
    api::batch::v1::Job,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{
    ResourceExt,
    api::{DeleteParams, Preconditions},
    runtime::controller::Action,
};
use serde::Deserialize;
use serde_json::json;

use super::{
    JOB_INTERVAL, RETRY_INTERVAL, count_write, encryption,
    job::{self, State},
    pod::{Task, Verb, location, template_in},
    presence::{self, Claims},
    prune, write_status,
};
use crate::{
    broker::{names::Names, status::whole_seconds},
    controller::Context,
    kubernetes::{content_hash, event::Event, verdict::Verdict},
    references,
    resources::{
        BackupPhase, FILE_ANNOTATION, MqttBackup, MqttBackupSchedule, MqttBackupSpec, MqttBackupStatus, PodTemplate,
        condition,
    },
};

/// So much of a resource's name is in that of its file, which file systems limit.
const NAME_CHARS_MAX: usize = 128;
/// How many Jobs are made for one backup, if something keeps deleting them or their pods.
const JOBS_MAX: i32 = 5;
/// The reason of an unfinished backup with which nothing is wrong.
const RUNNING: &str = "Running";

/// What `ctl backup --summary` writes.
#[derive(Deserialize)]
pub(super) struct Summary {
    pub cluster: Option<String>,
    time: Timestamp,
    bytes: i64,
    #[serde(default)]
    verified: bool,
}

/// How far a backup is now.
struct Progress {
    phase: BackupPhase,
    verdict: Verdict,
    summary: Option<Summary>,
}

impl Progress {
    fn new(phase: BackupPhase, reason: &'static str, message: impl Into<String>) -> Self {
        Self { phase, verdict: Verdict::no(reason, message), summary: None }
    }
}

/// `schedule` is the one that has made the backup, if it still exists.
pub(crate) async fn reconcile(
    cached: &MqttBackup,
    schedule: Option<&MqttBackupSchedule>,
    context: &Context,
) -> Result<Action, kube::Error> {
    let is_over = |backup: &MqttBackup| phase(backup).is_final() || backup.metadata.deletion_timestamp.is_some();
    if prune::has_begun(cached) {
        return prune::finish(cached, context).await;
    }
    if is_over(cached) {
        presence::check(&mut cached.clone(), &mut Claims::default(), context).await?;
        return Ok(Action::await_change());
    }
    // A cache that lags may show the time before a Job that is gone again.
    let present = context.beside::<MqttBackup>(cached).get_opt(&cached.name_any()).await?;
    let Some(mut backup) = present.filter(|backup| !is_over(backup)) else { return Ok(Action::await_change()) };
    let job = job::find(&backup, Verb::Backup, context).await?;
    let progress = advance(&mut backup, schedule, job.as_ref(), context).await?;
    if progress.phase == BackupPhase::Completed {
        let ended = job.as_ref().and_then(|job| job.status.as_ref()?.completion_time.as_ref());
        presence::record(&mut backup, ended.map(|time| time.0), context).await?;
    }
    let has_new_job = job.is_none() && progress.phase == BackupPhase::Running;
    let status = status(&backup, &progress, jobs(&backup) + i32::from(has_new_job), (context.now)());
    if backup.status.as_ref() != Some(&status) {
        write_status(&backup, &status, context).await?;
    }
    let event = match progress.phase {
        BackupPhase::Pending => return Ok(Action::requeue(RETRY_INTERVAL)),
        BackupPhase::Running => return Ok(Action::requeue(JOB_INTERVAL)),
        BackupPhase::Copied => return Ok(Action::await_change()),
        BackupPhase::Completed => Event::normal("BackupCompleted", progress.verdict.message),
        BackupPhase::Failed => Event::warning("BackupFailed", progress.verdict.message),
    };
    context.record(&backup, event).await;
    // That of a failed one stays for its log.
    if let Some(job) = job.filter(|_| progress.phase == BackupPhase::Completed) {
        job::delete(&job, context).await?;
    }
    Ok(Action::await_change())
}

pub(super) fn phase(backup: &MqttBackup) -> BackupPhase {
    backup.status.as_ref().map(|status| status.phase).unwrap_or_default()
}

/// Its only condition.
pub(super) fn ready(backup: &MqttBackup) -> Option<&Condition> {
    backup.status.as_ref()?.conditions.first()
}

pub(super) fn is_verified(backup: &MqttBackup) -> bool {
    backup.status.as_ref().is_some_and(|status| status.verified)
}

/// Whether it is unfinished, and waits for something or has had an error.
pub(super) fn is_hindered(backup: &MqttBackup) -> bool {
    !phase(backup).is_final() && ready(backup).is_some_and(|ready| ready.reason != RUNNING)
}

/// The name of the file that this resource writes.
pub(super) fn file(backup: &MqttBackup) -> String {
    let name: String = backup.name_any().chars().take(NAME_CHARS_MAX).collect();
    format!("{name}-{}.backup", content_hash::of(&json!(backup.uid())))
}

pub(super) fn broker(backup: &MqttBackup) -> Names {
    Names { broker: backup.spec.broker_ref.name.clone(), namespace: backup.namespace().unwrap_or_default() }
}

pub(super) fn task<'a>(
    spec: &'a MqttBackupSpec,
    schedule: Option<&'a MqttBackupSchedule>,
    broker: &'a Names,
    file: &'a str,
) -> Task<'a> {
    let encryption = spec.encryption.as_ref();
    Task {
        verb: Verb::Backup,
        broker,
        storage: &spec.destination,
        file,
        recipients: encryption.map(|encryption| encryption.recipients.as_slice()).unwrap_or_default(),
        identity: encryption.and_then(|encryption| encryption.identity.as_ref()),
        job: spec.job.as_ref(),
        pod_template: pod_template(spec, schedule),
    }
}

/// The Jobs of a backup have the template of its schedule, unless the backup has its own.
pub(super) fn pod_template<'a>(
    spec: &'a MqttBackupSpec,
    schedule: Option<&'a MqttBackupSchedule>,
) -> Option<&'a PodTemplate> {
    template_in(spec.job.as_ref()).or_else(|| template_in(schedule?.spec.job.as_ref()))
}

/// Writes whether a completed backup still counts.
pub(super) async fn write_verdict(
    backup: &MqttBackup,
    verdict: &Verdict,
    context: &Context,
) -> kube::Result<MqttBackup> {
    let mut status = backup.status.clone().unwrap_or_default();
    status.verified = verdict.holds == Some(true);
    status.conditions = vec![verdict.condition(condition::READY, &[], backup.metadata.generation, (context.now)())];
    write_status(backup, &status, context).await
}

/// Deletes the resource, and with it its Jobs, if it is as it was read.
pub(super) async fn delete(backup: &MqttBackup, context: &Context) -> Result<(), kube::Error> {
    let same = Preconditions { uid: backup.uid(), resource_version: backup.resource_version() };
    let parameters = DeleteParams::background().preconditions(same);
    let deleted = context.beside::<MqttBackup>(backup).delete(&backup.name_any(), &parameters).await;
    count_write("MqttBackup", deleted, context)
}

fn jobs(backup: &MqttBackup) -> i32 {
    backup.status.as_ref().and_then(|status| status.jobs).unwrap_or(0)
}

async fn advance(
    backup: &mut MqttBackup,
    schedule: Option<&MqttBackupSchedule>,
    job: Option<&Job>,
    context: &Context,
) -> Result<Progress, kube::Error> {
    if backup.annotations().get(FILE_ANNOTATION).is_some_and(|named| *named != file(backup)) {
        let message = format!(
            "this is a copy of a resource that had begun, so it takes no backup, and no schedule deletes its file: to take one, make it \
             without the annotation {FILE_ANNOTATION}"
        );
        return Ok(Progress::new(BackupPhase::Copied, "Copied", message));
    }
    let Some(job) = job else {
        if jobs(backup) >= JOBS_MAX {
            let message = format!(
                "{JOBS_MAX} Jobs or their pods were deleted before the result was known: stop what deletes them, and make a new MqttBackup"
            );
            return Ok(Progress::new(BackupPhase::Failed, "JobLost", message));
        }
        return begin(backup, schedule, context).await;
    };
    let failures = job.status.as_ref().and_then(|status| status.failed).unwrap_or(0);
    Ok(match job::state(job, context).await? {
        State::Running(how) if failures > 0 => {
            let message = format!("{how}, after {failures} of its pods failed; their logs say why");
            Progress::new(BackupPhase::Running, "Retrying", message)
        }
        State::Running(message) => Progress::new(BackupPhase::Running, RUNNING, message),
        State::Hindered(message) => Progress::new(BackupPhase::Running, "JobHindered", message),
        State::Succeeded(said) if said.is_empty() => {
            job::delete(job, context).await?;
            Progress::new(BackupPhase::Running, "Retrying", "the result is gone with its pod, so it is taken again")
        }
        State::Failed(message) => Progress::new(BackupPhase::Failed, "JobFailed", message),
        State::Succeeded(said) => match serde_json::from_str::<Summary>(&said) {
            Ok(summary) if summary.verified => {
                let verdict = Verdict::yes("Verified", "the backup is written and verified");
                Progress { phase: BackupPhase::Completed, verdict, summary: Some(summary) }
            }
            _ => {
                let message = format!(
                    "Job {} has ended without word of a verified backup ({said:?}): check the file with `mqtt-broker ctl backup verify`",
                    job.name_any()
                );
                Progress::new(BackupPhase::Failed, "NotVerified", message)
            }
        },
    })
}

async fn begin(
    backup: &mut MqttBackup,
    schedule: Option<&MqttBackupSchedule>,
    context: &Context,
) -> Result<Progress, kube::Error> {
    let waiting = |message: String| Progress::new(BackupPhase::Pending, "Waiting", message);
    let (broker, file) = (broker(backup), file(backup));
    let task = task(&backup.spec, schedule, &broker, &file);
    let has_begun = backup.annotations().contains_key(FILE_ANNOTATION);
    if let Some(why) = encryption::refusal(backup.spec.encryption.as_ref(), schedule).filter(|_| !has_begun) {
        return Ok(waiting(format!("{why}, in a new MqttBackup")));
    }
    let job = match job::prepare(&*backup, task, Some(backup.spec.timeout_seconds), context).await {
        Ok(job) => job,
        Err(message) => return Ok(waiting(message)),
    };
    if !has_begun {
        let metadata =
            json!({ "resourceVersion": backup.resource_version(), "annotations": { FILE_ANNOTATION: file } });
        *backup = context.merge(&*backup, json!({ "metadata": metadata })).await?;
    }
    Ok(match job::start(&job, &broker, context).await {
        Ok(()) => Progress::new(BackupPhase::Running, RUNNING, format!("Job {} starts", job.name_any())),
        Err(message) => waiting(message),
    })
}

fn status(
    backup: &MqttBackup,
    Progress { phase, verdict, summary }: &Progress,
    jobs: i32,
    now: Timestamp,
) -> MqttBackupStatus {
    let before = backup.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let (spec, file) = (&backup.spec, backup.annotations().get(FILE_ANNOTATION).cloned());
    MqttBackupStatus {
        conditions: vec![verdict.condition(condition::READY, before, backup.metadata.generation, now)],
        observed_generation: backup.metadata.generation,
        phase: *phase,
        location: file.as_ref().map(|file| location(&backup.spec.destination, file)),
        file,
        time: summary.as_ref().map(|summary| Time(whole_seconds(summary.time))),
        bytes: summary.as_ref().map(|summary| summary.bytes),
        size: summary.as_ref().map(|summary| size(summary.bytes)),
        verified: summary.is_some(),
        cluster: summary.as_ref().and_then(|summary| summary.cluster.clone()),
        jobs: (jobs > 0).then_some(jobs),
        references: references::of_backup(&spec.destination, spec.encryption.as_ref(), spec.job.as_ref()),
    }
}

/// As Kubernetes writes quantities.
fn size(bytes: i64) -> String {
    let units = [(40, "Ti"), (30, "Gi"), (20, "Mi"), (10, "Ki")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => format!("{:.1}{unit}", bytes as f64 / (1_i64 << shift) as f64),
        None => bytes.to_string(),
    }
}
