//! `spec.restoreFrom`: a cluster is founded to await a backup, and a Job sends it.
//!
//! The brokers refuse a restore unless they await one, so nothing here can write over data. How far a restore is stays in the cluster's
//! record, which lives as long as the volumes.

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{ResourceExt, api::ListParams};
use serde::{Deserialize, Serialize};

use super::{
    advice::{Advice, starting_over},
    job::{self, State},
    pod::{Task, Verb, location, template_in},
};
use crate::{
    broker::{
        cluster_record::ClusterRecord,
        names::Names,
        observe::Observed,
        plan::{Plan, VOLUMES_LOST, founding::FoundingStep},
    },
    controller::Context,
    kubernetes::{api_error, event::Event, verdict::Verdict},
    resources::{CONSENT_LABEL, MqttBroker, RestoreFrom},
};

/// The reason while a restore goes on.
pub(crate) const RESTORING: &str = "RestoringBackup";
/// The reason while it needs a person.
pub(crate) const FAILED: &str = "RestoreFailed";
/// How long a Job may wait for its pod, a node or its volume before that needs a person.
const START_TIMEOUT: SignedDuration = SignedDuration::from_secs(20);

/// How far the restore of a cluster is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// The cluster is to be founded for one.
    Wanted,
    /// A broker has said that the cluster awaits one.
    Begun,
    /// The cluster has served since.
    Done,
}

/// The stage that the record is to have now; none for a cluster that has begun empty.
pub(crate) fn stage(
    is_asked_for: bool,
    record: &ClusterRecord,
    founding: &FoundingStep,
    observed: &Observed,
) -> Option<Stage> {
    let is_founded = record.founder.is_some() || record.cluster_id.is_some();
    let serves = observed.known_cluster().is_ok();
    match record.restore {
        Some(Stage::Done) => Some(Stage::Done),
        _ if is_awaited(observed) => Some(Stage::Begun),
        Some(Stage::Begun) if serves => Some(Stage::Done),
        Some(Stage::Begun) => Some(Stage::Begun),
        // Without a founder, the brokers have come back with data. With one, a backup that is missing must not be forgotten.
        before if serves => before.filter(|_| is_asked_for && record.founder.is_some()),
        before if is_founded && !matches!(founding, FoundingStep::Found { .. }) => before,
        _ => is_asked_for.then_some(Stage::Wanted),
    }
}

/// Whether the status may have to name a backup: nobody is served, and brokers have no data or await some.
pub(crate) fn may_be_needed(observed: &Observed) -> bool {
    observed.known_cluster().is_err() && observed.nodes.values().any(|node| node.empty == Some(true) || node.restoring)
}

fn is_awaited(observed: &Observed) -> bool {
    observed.nodes.values().any(|node| node.restoring)
}

/// Has a Job restore the backup if the cluster awaits it. Returns the condition `Restored`, where there is something to say.
pub(crate) async fn reconcile(
    broker: &MqttBroker,
    plan: &Plan,
    observed: &Observed,
    context: &Context,
) -> Option<Verdict> {
    let (stage, named) = (plan.record.restore, broker.spec.restore_from.as_ref());
    let lost = plan.waiting.as_ref().filter(|waiting| waiting.reason == VOLUMES_LOST);
    if (lost.is_some() || stage == Some(Stage::Wanted))
        && let Err(error) = end_earlier_job(broker, context).await
    {
        tracing::warn!(error = api_error::in_words(&error), "the Job of an earlier restore can't be deleted");
    }
    if let Some(lost) = lost {
        return named.map(|_| Verdict::no(VOLUMES_LOST, &lost.message));
    }
    let start_over = starting_over(!plan.record.in_database.is_empty());
    let Some(from) = named else {
        let message = format!("the cluster awaits a backup: set spec.restoreFrom; to begin empty, {start_over}");
        return (stage == Some(Stage::Begun)).then(|| Verdict::no(FAILED, message));
    };
    let file = location(&from.source, &from.file);
    let mut verdict = match stage {
        None => {
            let why = "spec.restoreFrom is ignored, since the cluster was founded without it";
            let message =
                format!("{why}: restore into a new MqttBroker; or, to give up all that this one has, {start_over}");
            return Some(Verdict::no("ClusterExists", message));
        }
        Some(Stage::Done) => {
            let message = "the cluster has begun with a backup, and spec.restoreFrom has no further effect";
            return Some(Verdict::yes("Restored", message));
        }
        Some(Stage::Wanted) if observed.known_cluster().is_ok() => Verdict::no(
            FAILED,
            format!(
                "the cluster was founded without {file}: remove spec.restoreFrom to go on with it, or {start_over}"
            ),
        ),
        Some(Stage::Wanted) => Verdict::no(RESTORING, "the restore begins when the cluster is founded"),
        Some(Stage::Begun) => match send(broker, from, observed, context).await {
            Ok(how) => Verdict::no(RESTORING, format!("restoring {file}: {how}")),
            Err(why) => Verdict::no(FAILED, format!("{file} is not restored: {why}")),
        },
    };
    let advice = Advice { named, newest: &observed.newest_backup };
    if let Some(words) = advice.passed_over() {
        verdict.message = format!("{}; {words}", verdict.message);
        let event = Event::warning("NotNewestBackup", words);
        context.record(broker, event).await;
    }
    Some(verdict)
}

/// The Job of a cluster that is lost would send its file to the next one, or be taken for having done so.
async fn end_earlier_job(broker: &MqttBroker, context: &Context) -> Result<(), kube::Error> {
    match job::find(broker, Verb::Restore, context).await? {
        Some(job) if job.metadata.deletion_timestamp.is_none() => job::delete(&job, context).await,
        _ => Ok(()),
    }
}

/// Says how the Job is doing, or what is wrong.
async fn send(
    broker: &MqttBroker,
    from: &RestoreFrom,
    observed: &Observed,
    context: &Context,
) -> Result<String, String> {
    let names = Names::of(broker);
    let RestoreFrom { source, file, identity, job } = from;
    let (identity, job) = (identity.as_ref(), job.as_ref());
    let task = Task {
        verb: Verb::Restore,
        broker: &names,
        storage: source,
        file,
        recipients: &[],
        identity,
        job,
        pod_template: template_in(job),
    };
    let in_words = |error| api_error::in_words(&error);
    let Some(job) = job::find(broker, Verb::Restore, context).await.map_err(in_words)? else {
        if !is_awaited(observed) {
            return Ok("waiting for the brokers".to_owned());
        }
        job::start(&job::prepare(broker, task, None, context).await?, &names, context).await?;
        return Ok("its Job starts".to_owned());
    };
    if !job::is_for(&job, task) {
        if job.metadata.deletion_timestamp.is_none() {
            job::delete(&job, context).await.map_err(in_words)?;
        }
        return Ok("the Job for the previous spec.restoreFrom ends".to_owned());
    }
    let is_new = job.creation_timestamp().is_some_and(|made| observed.at.duration_since(made.0) < START_TIMEOUT);
    match job::state(&job, context).await.map_err(in_words)? {
        State::Running(how) => Ok(how),
        State::Hindered(how) if is_new => Ok(how),
        State::Succeeded(_) => Ok("all is sent, waiting for the brokers".to_owned()),
        State::Hindered(why) | State::Failed(why) => {
            let remedy = unbound_claim(broker, from, context).await.unwrap_or_else(|| {
                format!(
                    "correct spec.restoreFrom (its file is one that `kubectl mqtt backup list` shows, and its identity the key of an \
                     encrypted one), or mend the cause and try again at once: `kubectl delete -n {} job/{}`",
                    names.namespace,
                    job.name_any()
                )
            });
            Err(format!("{why}; {remedy}"))
        }
    }
}

/// The remedy if the claim with the backup has no volume. A volume that has outlived its claim binds to no other by itself.
async fn unbound_claim(broker: &MqttBroker, from: &RestoreFrom, context: &Context) -> Option<String> {
    let name = &from.source.volume.as_ref()?.claim_name;
    let consenting = ListParams::default().labels(&format!("{CONSENT_LABEL}=true"));
    let claims = context.beside::<PersistentVolumeClaim>(broker).list(&consenting).await.ok()?;
    let claim = claims.into_iter().find(|claim| claim.name_any() == *name)?;
    if claim.status?.phase? == "Bound" {
        return None;
    }
    let volume = claim.spec?.volume_name.unwrap_or_else(|| "VOLUME".to_owned());
    let release = r#"--type=merge -p '{"spec":{"claimRef":null}}'"#;
    Some(format!(
        "claim {name} is not bound: it needs the volumeName and storageClassName of the volume with the backups, and if that is \
         Released, run `kubectl patch pv {volume} {release}`"
    ))
}
