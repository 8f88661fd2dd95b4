//! An `MqttBackupSchedule`: makes an `MqttBackup` when one is due, and deletes old ones with their files.
//!
//! Its backups carry a label instead of an owner, so they stay listed without it, and one that is made again finds them.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams, PostParams, Preconditions},
    runtime::controller::Action,
};

use super::{
    JOB_INTERVAL, RETRY_INTERVAL, Verdict,
    backup::{self, phase},
    beside, count_write,
    cron::Times,
    job::{self, State},
    pod::{Task, Verb},
    write_status,
};
use crate::{
    api::{
        BackupPhase, MqttBackup, MqttBackupSchedule, MqttBackupScheduleStatus, MqttBackupSpec, SCHEDULE_LABEL,
        condition,
    },
    api_error,
    reconcile::Context,
};

/// How many failed backups stay, for their errors.
const FAILED_MAX: usize = 3;
/// How many old backups are deleted at the same time.
const DELETIONS_MAX: usize = 4;
/// The clock is read again after this time, since it may be set.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// By so much the brokers' clocks may be behind, so that a backup seems older than its scheduled time.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_secs(30);

pub(crate) async fn reconcile(schedule: &MqttBackupSchedule, context: &Context) -> Result<Action, kube::Error> {
    if schedule.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let (spec, now) = (&schedule.spec, (context.now)());
    let mut status = schedule.status.clone().unwrap_or_default();
    let times = Times::parse(&spec.schedule, spec.time_zone.as_deref(), now);
    let backups = backups(schedule, context).await?;

    let mut trouble = times.as_ref().err().map(|message| Verdict::no("Invalid", message.clone()));
    let is_busy = backups.iter().any(|backup| !phase(backup).is_final());
    let since = status.last_schedule_time.clone().or(schedule.creation_timestamp()).map(|time| time.0);
    let running = times.as_ref().ok().filter(|_| !spec.suspend);
    if let Some(time) = running.and_then(|times| times.up_to(now)).filter(|time| Some(*time) > since && !is_busy) {
        match make(schedule, time, context).await {
            Ok(()) => status.last_schedule_time = Some(Time(time)),
            Err(error) => {
                let message = format!("an MqttBackup can't be made: {}", api_error::in_words(&error));
                trouble = Some(Verdict::no("BackupRefused", message));
            }
        }
    }
    let next = running.and_then(|times| Duration::try_from(times.after(now)?.duration_since(now)).ok());
    let mut wait = next.unwrap_or(WAIT_MAX).min(WAIT_MAX);

    for (backup, with_file) in surplus(&backups, spec.keep).into_iter().take(DELETIONS_MAX) {
        match prune(backup, with_file, context).await? {
            Ok(()) => wait = wait.min(JOB_INTERVAL),
            Err(why) => {
                let message = format!("the file of {} can't be deleted: {why}", backup.name_any());
                trouble = trouble.or(Some(Verdict::no("PruningFailed", message)));
            }
        }
    }
    if trouble.is_some() && times.is_ok() {
        wait = wait.min(RETRY_INTERVAL);
    }

    let good =
        backups.iter().filter(|backup| is_good(backup)).filter_map(|backup| backup.status.as_ref()?.time.clone());
    let last_backup_time = good.chain(status.last_backup_time.clone()).max_by_key(|time| time.0);
    let verdict = trouble.unwrap_or_else(|| verdict(schedule, &backups));
    let status = MqttBackupScheduleStatus {
        conditions: vec![verdict.condition(condition::READY, &status.conditions, schedule.metadata.generation, now)],
        observed_generation: schedule.metadata.generation,
        due_time: due(schedule, times.as_ref().ok(), last_backup_time.as_ref()).map(Time),
        last_backup_time,
        ..status
    };
    if schedule.status.as_ref() != Some(&status) {
        write_status(schedule, &status, context).await?;
    }
    Ok(Action::requeue(wait))
}

/// The backups of a schedule, the newest first. They are read past the cache, since what follows can't be taken back. One that waits
/// with settings that the schedule has no more is deleted: it might wait for ever.
async fn backups(schedule: &MqttBackupSchedule, context: &Context) -> Result<Vec<MqttBackup>, kube::Error> {
    let selector = ListParams::default().labels(&format!("{SCHEDULE_LABEL}={}", schedule.name_any()));
    let mut backups = Vec::new();
    for backup in beside::<MqttBackup>(schedule, context).list(&selector).await? {
        if backup.spec.broker_ref != schedule.spec.broker_ref || backup.metadata.deletion_timestamp.is_some() {
            continue;
        }
        let waits = backup.status.as_ref().is_some_and(|status| !status.conditions.is_empty());
        if waits && phase(&backup) == BackupPhase::Pending && backup.spec != backup_spec(schedule) {
            delete(&backup, context).await?;
        }
        backups.push(backup);
    }
    backups.sort_by_cached_key(|backup| (backup.creation_timestamp().map(|time| time.0), backup.name_any()));
    backups.reverse();
    Ok(backups)
}

fn backup_spec(schedule: &MqttBackupSchedule) -> MqttBackupSpec {
    let spec = &schedule.spec;
    MqttBackupSpec {
        broker_ref: spec.broker_ref.clone(),
        destination: spec.destination.clone(),
        timeout_seconds: spec.timeout_seconds,
    }
}

/// The name follows from the scheduled time, so that trying again makes no second one.
async fn make(schedule: &MqttBackupSchedule, time: Timestamp, context: &Context) -> Result<(), kube::Error> {
    let name = format!("{}-{}", schedule.name_any(), time.strftime("%Y%m%d-%H%M%S"));
    let mut backup = MqttBackup::new(&name, backup_spec(schedule));
    backup.metadata.namespace = schedule.namespace();
    backup.labels_mut().insert(SCHEDULE_LABEL.to_owned(), schedule.name_any());
    let made = beside::<MqttBackup>(schedule, context).create(&PostParams::default(), &backup).await;
    count_write("MqttBackup", made, context)
}

fn is_good(backup: &MqttBackup) -> bool {
    phase(backup) == BackupPhase::Completed
}

/// Those that are to go, each with whether its file goes too. No file goes before a newer one is verified.
fn surplus(newest_first: &[MqttBackup], keep: i32) -> Vec<(&MqttBackup, bool)> {
    let keep = usize::try_from(keep).unwrap_or(0).max(1);
    let (mut good, mut failed, mut surplus) = (0, 0, Vec::new());
    for backup in newest_first {
        if is_good(backup) {
            good += 1;
            surplus.extend((good > keep).then_some((backup, true)));
        } else if phase(backup) == BackupPhase::Failed {
            failed += 1;
            surplus.extend((failed > FAILED_MAX).then_some((backup, good > 0)));
        }
    }
    // Good ones whose files can't be deleted must not hold up the others.
    surplus.sort_by_key(|(backup, _)| is_good(backup));
    surplus
}

/// Takes the next step of deleting a backup. A good one stays listed as long as its file can't be deleted, and the inner error says why.
async fn prune(old: &MqttBackup, with_file: bool, context: &Context) -> Result<Result<(), String>, kube::Error> {
    let (broker, file) = (backup::broker(old), backup::file(old));
    let task = Task { verb: Verb::Delete, broker: &broker, storage: &old.spec.destination, file: &file };
    let state = match job::find(old, Verb::Delete, context).await? {
        Some(job) => job::state(&job, context).await?,
        None if with_file => {
            let started = match job::prepare(old, task, None, context).await {
                Ok(job) => job::start(&job, &broker, context).await,
                Err(why) => Err(why),
            };
            started.map_or_else(State::Failed, |()| State::Running(String::new()))
        }
        None => State::Succeeded(String::new()),
    };
    match state {
        State::Running(_) => {}
        State::Failed(why) if is_good(old) => return Ok(Err(why)),
        State::Failed(_) | State::Succeeded(_) => delete(old, context).await?,
    }
    Ok(Ok(()))
}

/// Deletes the resource, and with it its Jobs, if it is as it was read.
async fn delete(backup: &MqttBackup, context: &Context) -> Result<(), kube::Error> {
    let same = Preconditions { uid: backup.uid(), resource_version: backup.resource_version() };
    let parameters = DeleteParams::background().preconditions(same);
    count_write(
        "MqttBackup",
        beside::<MqttBackup>(backup, context).delete(&backup.name_any(), &parameters).await,
        context,
    )
}

/// What the last backup that has something to say means for the schedule.
fn verdict(schedule: &MqttBackupSchedule, newest_first: &[MqttBackup]) -> Verdict {
    let said = newest_first.iter().find_map(|backup| {
        let message = &backup.status.as_ref()?.conditions.first()?.message;
        let message = format!("{}: {message}", backup.name_any());
        match phase(backup) {
            BackupPhase::Pending => Some(Some(Verdict::no("BackupWaits", message))),
            BackupPhase::Failed => Some(Some(Verdict::no("BackupFailed", message))),
            BackupPhase::Completed => Some(None),
            BackupPhase::Running | BackupPhase::Copied => None,
        }
    });
    said.flatten().unwrap_or_else(|| match schedule.spec.suspend {
        true => Verdict::yes("Suspended", "no backup begins while spec.suspend is true"),
        false => Verdict::yes("Scheduled", "backups are taken as scheduled"),
    })
}

/// When the first backup after the last good one is due. With a wrong schedule, it is at once.
fn due(schedule: &MqttBackupSchedule, times: Option<&Times>, last_good: Option<&Time>) -> Option<Timestamp> {
    let after_last = last_good.and_then(|time| time.0.checked_add(CLOCK_TOLERANCE).ok());
    let since = after_last.or(schedule.creation_timestamp().map(|time| time.0)).filter(|_| !schedule.spec.suspend)?;
    times.map_or(Some(since), |times| times.after(since))
}
