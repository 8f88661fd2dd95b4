//! An `MqttBackupSchedule`: makes an `MqttBackup` when one is due, has old ones pruned, and says whether that works.
//!
//! Only a verified backup shows that it works. So the first is taken at once, and whoever waits for `Ready` learns of a wrong key in
//! minutes instead of the next morning. Its backups carry a label instead of an owner, so they stay listed without it, and one that is
//! made again finds them.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{
    ResourceExt,
    api::{ListParams, PostParams},
    runtime::controller::Action,
};

use super::{
    JOB_INTERVAL, RETRY_INTERVAL,
    backup::{self, is_hindered, is_verified, phase},
    count_write,
    cron::Times,
    encryption, job,
    presence::{self, Claims, STORAGE_LOST, is_lost},
    prune::{self, Pruning},
    write_status,
};
use crate::{
    broker::{names::Names, status::whole_seconds},
    controller::Context,
    kubernetes::{api_error, verdict::Verdict},
    references,
    resources::{
        BackupPhase, JobSettings, MqttBackup, MqttBackupSchedule, MqttBackupScheduleStatus, MqttBackupSpec,
        SCHEDULE_LABEL, condition,
    },
};

/// After this time a schedule looks again at the clock, and at what its next Job will need. No watch reports on either.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// By so much the brokers' clocks may be behind, so that a backup seems older than its scheduled time.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_secs(30);
/// The least time from the beginning of a failed backup to that of its repetition.
const REPEAT_PAUSE_MIN: SignedDuration = SignedDuration::from_mins(1);
/// A backup is overdue when the one after it is due, but no sooner than this after its own time.
const GRACE_MIN: SignedDuration = SignedDuration::from_mins(5);
/// A backup is overdue at the latest so long after its time, as for the alert `MqttBackupTooOld`.
const GRACE_MAX: SignedDuration = SignedDuration::from_hours(2);
/// How many kept backups the status lists.
const KEPT_LISTED_MAX: usize = 100;

/// A backup that is to begin.
enum Occasion {
    /// The first attempt for this time.
    New(Timestamp),
    /// Another attempt after a failure.
    Repetition,
}

/// `watched` are the operator's namespaces, where `None` stands for all.
pub(crate) async fn reconcile(
    schedule: &MqttBackupSchedule,
    watched: &[Option<String>],
    context: &Context,
) -> Result<Action, kube::Error> {
    if schedule.metadata.deletion_timestamp.is_some() {
        return Ok(Action::await_change());
    }
    let (spec, now) = (&schedule.spec, (context.now)());
    let mut status = schedule.status.clone().unwrap_or_default();
    let times = Times::parse(&spec.schedule, spec.time_zone.as_deref(), now);
    let running = times.as_ref().ok().filter(|_| !spec.suspend);
    let backups = backups(schedule, now, context).await?;

    let mut trouble = times.as_ref().err().map(|message| Verdict::no("Invalid", message.clone()));
    if let Some(why) = running.and_then(|_| encryption::refusal(spec.encryption.as_ref(), Some(schedule))) {
        trouble = Some(Verdict::no("BackupWaits", why));
    } else if let Some(occasion) = running.and_then(|times| occasion(schedule, times, &backups, now)) {
        trouble = make(schedule, occasion, &mut status, context).await.err();
    }
    let pruning = prune::advance(schedule, &backups, watched, context).await;
    let Pruning { mut kept, is_busy, trouble: of_pruning } = match pruning {
        Err(error) if !super::is_outdated(&error) => {
            let message = format!("old backups can't be deleted: {}", api_error::in_words(&error));
            Pruning { kept: status.kept.clone(), is_busy: false, trouble: Some(Verdict::no("PruningFailed", message)) }
        }
        other => other?,
    };

    status.last_backup_time = last_backup_time(&backups, status.last_backup_time.take());
    let due = due(schedule, times.as_ref().ok(), status.last_backup_time.as_ref());
    trouble = trouble.or_else(|| failure(&backups));
    if trouble.is_none() && running.is_some() {
        trouble = lack(schedule, context).await;
    }
    let trouble = trouble.or_else(|| loss(&backups)).or_else(|| overdue(due?, running?, now)).or(of_pruning);
    let interval = match (is_busy, &trouble) {
        (true, _) => JOB_INTERVAL,
        (false, Some(_)) if times.is_ok() => RETRY_INTERVAL,
        (false, _) => WAIT_MAX,
    };
    let verdict = trouble.unwrap_or_else(|| proof(schedule, &backups, kept.len()));
    kept.truncate(KEPT_LISTED_MAX);
    let spec = &schedule.spec;
    let status = MqttBackupScheduleStatus {
        conditions: vec![verdict.condition(condition::READY, &status.conditions, schedule.metadata.generation, now)],
        observed_generation: schedule.metadata.generation,
        due_time: due.map(Time),
        kept,
        references: references::of_backup(&spec.destination, spec.encryption.as_ref(), spec.job.as_ref()),
        ..status
    };
    if schedule.status.as_ref() != Some(&status) {
        write_status(schedule, &status, context).await?;
    }
    let next = running.and_then(|times| Duration::try_from(times.after(now)?.duration_since(now)).ok());
    Ok(Action::requeue(next.unwrap_or(interval).min(interval)))
}

/// The backups of a schedule, the newest first. They are read past the cache, since what follows can't be taken back.
async fn backups(
    schedule: &MqttBackupSchedule,
    now: Timestamp,
    context: &Context,
) -> Result<Vec<MqttBackup>, kube::Error> {
    let selector = ListParams::default().labels(&format!("{SCHEDULE_LABEL}={}", schedule.name_any()));
    let mut backups = context.beside::<MqttBackup>(schedule).list(&selector).await?.items;
    backups.retain(|one| one.spec.broker_ref == schedule.spec.broker_ref && one.metadata.deletion_timestamp.is_none());
    backups.sort_by_cached_key(|one| (one.creation_timestamp().map_or(now, |time| time.0), one.name_any()));
    backups.reverse();
    let mut claims = Claims::default();
    for one in &mut backups {
        presence::check(one, &mut claims, context).await?;
        // With settings that the schedule has no more, it might wait for ever.
        if is_hindered(one) && one.spec != backup_spec(schedule) {
            backup::delete(one, context).await?;
        }
    }
    Ok(backups)
}

fn backup_spec(schedule: &MqttBackupSchedule) -> MqttBackupSpec {
    let spec = &schedule.spec;
    MqttBackupSpec {
        broker_ref: spec.broker_ref.clone(),
        destination: spec.destination.clone(),
        timeout_seconds: spec.timeout_seconds,
        encryption: spec.encryption.clone(),
        // Each Job gets the template that the schedule has by then.
        job: spec.job.as_ref().map(JobSettings::without_pod_template),
    }
}

/// Whether a backup shows that the schedule works as it is now. Other resources or another timeout are not worth a backup of their own,
/// which would displace an older one.
fn proves(backup: &MqttBackup, schedule: &MqttBackupSchedule) -> bool {
    let variables = |job: &Option<JobSettings>| job.clone().map(|job| (job.env, job.env_from)).unwrap_or_default();
    is_verified(backup)
        && backup.spec.destination == schedule.spec.destination
        && backup.spec.encryption == schedule.spec.encryption
        && variables(&backup.spec.job) == variables(&schedule.spec.job)
}

fn last_finished(newest_first: &[MqttBackup]) -> Option<&MqttBackup> {
    newest_first.iter().find(|one| matches!(phase(one), BackupPhase::Completed | BackupPhase::Failed))
}

fn occasion(
    schedule: &MqttBackupSchedule,
    times: &Times,
    newest_first: &[MqttBackup],
    now: Timestamp,
) -> Option<Occasion> {
    if newest_first.iter().any(|one| !phase(one).is_final()) {
        return None;
    }
    let last_time = schedule.status.as_ref().and_then(|status| status.last_schedule_time.clone());
    let since = last_time.clone().or(schedule.creation_timestamp()).map(|time| time.0);
    if let Some(time) = times.up_to(now).filter(|time| Some(*time) > since) {
        return Some(Occasion::New(time));
    }
    let at_once = Occasion::New(whole_seconds(now));
    let Some(last) = last_finished(newest_first) else { return Some(at_once) };
    let began = last.creation_timestamp().map_or(now, |time| time.0);
    if phase(last) == BackupPhase::Failed && last.spec == backup_spec(schedule) {
        // The pauses grow with the time since the first attempt, so a lasting fault costs few Jobs.
        let pause = began.duration_since(since.unwrap_or(began)).saturating_mul(2).max(REPEAT_PAUSE_MIN);
        return (now.duration_since(began) >= pause).then_some(Occasion::Repetition);
    }
    // The backup for the last time may have been deleted unfinished, as when it gave way to a correction.
    let verified = schedule.status.as_ref().and_then(|status| status.last_backup_time.as_ref());
    let is_missing = last_time.is_some_and(|time| {
        last.name_any() < name(schedule, time.0) && verified.is_none_or(|verified| verified.0 < time.0)
    });
    if proves(last, schedule) { is_missing.then_some(Occasion::Repetition) } else { Some(at_once) }
}

/// The name follows from the scheduled time, so that trying again makes no second one.
fn name(schedule: &MqttBackupSchedule, time: Timestamp) -> String {
    format!("{}-{}", schedule.name_any(), time.strftime("%Y%m%d-%H%M%S"))
}

async fn make(
    schedule: &MqttBackupSchedule,
    occasion: Occasion,
    status: &mut MqttBackupScheduleStatus,
    context: &Context,
) -> Result<(), Verdict> {
    let (time, last_schedule_time) = match occasion {
        Occasion::New(time) => (time, Some(Time(time))),
        Occasion::Repetition => ((context.now)(), status.last_schedule_time.clone()),
    };
    let mut backup = MqttBackup::new(&name(schedule, time), backup_spec(schedule));
    backup.metadata.namespace = schedule.namespace();
    backup.labels_mut().insert(SCHEDULE_LABEL.to_owned(), schedule.name_any());
    let broker =
        Names { broker: schedule.spec.broker_ref.name.clone(), namespace: schedule.namespace().unwrap_or_default() };
    job::inherited_from(&broker, context).add_to(&mut backup.metadata);
    let made = context.beside::<MqttBackup>(schedule).create(&PostParams::default(), &backup).await;
    count_write("MqttBackup", made, context).map_err(|error| {
        Verdict::no("BackupRefused", format!("an MqttBackup can't be made: {}", api_error::in_words(&error)))
    })?;
    status.last_schedule_time = last_schedule_time;
    Ok(())
}

/// What hinders the backup that is being taken, or else why the last one has failed.
fn failure(newest_first: &[MqttBackup]) -> Option<Verdict> {
    let hindered = newest_first.iter().find(|one| is_hindered(one)).map(|one| ("BackupWaits", one));
    let failed = last_finished(newest_first).filter(|one| phase(one) == BackupPhase::Failed);
    let (reason, one) = hindered.or(failed.map(|one| ("BackupFailed", one)))?;
    Some(Verdict::no(reason, format!("{}: {}", one.name_any(), backup::ready(one)?.message)))
}

/// Says so if the last backup has gone with its volume.
fn loss(newest_first: &[MqttBackup]) -> Option<Verdict> {
    let last = last_finished(newest_first).filter(|one| is_lost(one))?;
    Some(Verdict::no(STORAGE_LOST, format!("{} does not count: {}", last.name_any(), backup::ready(last)?.message)))
}

/// The time of the last backup that counts. It is remembered beyond its resource, but not beyond its volume.
fn last_backup_time(backups: &[MqttBackup], remembered: Option<Time>) -> Option<Time> {
    let time = |one: &MqttBackup| one.status.as_ref()?.time.clone();
    let last_lost = backups.iter().filter(|one| is_lost(one)).filter_map(time).map(|time| time.0).max();
    let remembered = remembered.filter(|time| Some(time.0) > last_lost);
    backups.iter().filter(|one| is_verified(one)).filter_map(time).chain(remembered).max_by_key(|time| time.0)
}

/// What the next backup would wait for, such as a Secret that was deleted since the last.
async fn lack(schedule: &MqttBackupSchedule, context: &Context) -> Option<Verdict> {
    let spec = backup_spec(schedule);
    let broker = Names { broker: spec.broker_ref.name.clone(), namespace: schedule.namespace().unwrap_or_default() };
    let why = job::prepare(schedule, backup::task(&spec, Some(schedule), &broker, ""), None, context).await.err()?;
    Some(Verdict::no("BackupWaits", format!("the next backup can't begin: {why}")))
}

fn overdue(due: Timestamp, times: &Times, now: Timestamp) -> Option<Verdict> {
    let grace = times.after(due).map_or(GRACE_MAX, |next| next.duration_since(due).clamp(GRACE_MIN, GRACE_MAX));
    let message =
        format!("the backup that was due at {due} is not verified yet: see `kubectl get mqttbackups -o wide`");
    (now.duration_since(due) > grace).then(|| Verdict::no("BackupOverdue", message))
}

/// The verdict where nothing is known to be wrong.
fn proof(schedule: &MqttBackupSchedule, newest_first: &[MqttBackup], kept: usize) -> Verdict {
    let last = last_finished(newest_first).filter(|one| proves(one, schedule));
    let mut message = match last {
        Some(last) => format!("the last verified backup is {}", last.name_any()),
        None => "no backup with these settings is verified yet".to_owned(),
    };
    if kept > 0 {
        message += &format!("; {kept} kept beyond spec.keep, and status.kept says why");
    }
    if encryption::has_run_without(schedule) {
        message += &format!("; its backups are not encrypted: {}", encryption::REMEDY);
    }
    let (reason, message) = match (schedule.spec.suspend, last) {
        (true, _) => ("Suspended", format!("no backup begins while spec.suspend is true; {message}")),
        (false, Some(_)) => ("Scheduled", message),
        (false, None) => ("FirstBackup", format!("a backup is being taken; {message}")),
    };
    Verdict { holds: Some(last.is_some()), ..Verdict::no(reason, message) }
}

/// When the first backup after the last good one is due. With a wrong schedule, it is at once.
fn due(schedule: &MqttBackupSchedule, times: Option<&Times>, last_good: Option<&Time>) -> Option<Timestamp> {
    let after_last = last_good.and_then(|time| time.0.checked_add(CLOCK_TOLERANCE).ok());
    let since = after_last.or(schedule.creation_timestamp().map(|time| time.0)).filter(|_| !schedule.spec.suspend)?;
    times.map_or(Some(since), |times| times.after(since))
}
