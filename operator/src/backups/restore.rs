//! `spec.restoreFrom`: a cluster is founded to await a backup, and a Job sends it.
//!
//! The brokers refuse a restore unless they await one, so nothing here can write over data. How far a restore is stays in the cluster's
//! record, which lives as long as the volumes.

use serde::{Deserialize, Serialize};

use super::{
    Verdict,
    job::{self, State},
    pod::{Task, Verb, location},
};
use crate::{
    api::{MqttBroker, RestoreFrom},
    api_error,
    cluster_record::ClusterRecord,
    names::Names,
    observe::Observed,
    reconcile::Context,
};

/// The reason while a restore goes on.
pub(crate) const RESTORING: &str = "RestoringBackup";
/// The reason while it needs a person.
pub(crate) const FAILED: &str = "RestoreFailed";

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
pub(crate) fn stage(is_asked_for: bool, record: &ClusterRecord, observed: &Observed) -> Option<Stage> {
    let is_founded = record.founder.is_some() || record.cluster_id.is_some();
    match record.restore {
        Some(Stage::Done) => Some(Stage::Done),
        _ if is_awaited(observed) => Some(Stage::Begun),
        Some(Stage::Begun) if observed.known_cluster().is_ok() => Some(Stage::Done),
        Some(Stage::Begun) => Some(Stage::Begun),
        // The founder had started before the resource asked.
        _ if observed.known_cluster().is_ok() => None,
        before if is_founded => before,
        _ => is_asked_for.then_some(Stage::Wanted),
    }
}

fn is_awaited(observed: &Observed) -> bool {
    observed.nodes.values().any(|node| node.restoring)
}

/// Has a Job restore the backup if the cluster awaits it. Returns the condition `Restored`, where there is something to say.
pub(crate) async fn look_after(
    broker: &MqttBroker,
    stage: Option<Stage>,
    observed: &Observed,
    context: &Context,
) -> Option<Verdict> {
    Some(match (stage, &broker.spec.restore_from) {
        (Some(Stage::Begun), None) => Verdict::no(
            FAILED,
            "the cluster awaits a backup: set spec.restoreFrom, or delete the MqttBroker and its volumes to begin empty",
        ),
        (_, None) => return None,
        (None, Some(_)) => Verdict::no(
            "ClusterExists",
            "spec.restoreFrom is ignored, since the cluster was founded without it: restore into a new MqttBroker with new volumes",
        ),
        (Some(Stage::Wanted), Some(_)) => Verdict::no(RESTORING, "the restore begins when the cluster is founded"),
        (Some(Stage::Begun), Some(from)) => match send(broker, from, observed, context).await {
            Ok(how) => Verdict::no(RESTORING, format!("restoring {}: {how}", location(&from.source, &from.file))),
            Err(why) => Verdict::no(FAILED, format!("{} is not restored: {why}", location(&from.source, &from.file))),
        },
        (Some(Stage::Done), Some(_)) => {
            Verdict::yes("Restored", "the cluster has begun with a backup, and spec.restoreFrom has no further effect")
        }
    })
}

/// Says how the Job is doing, or what is wrong.
async fn send(
    broker: &MqttBroker,
    from: &RestoreFrom,
    observed: &Observed,
    context: &Context,
) -> Result<String, String> {
    let names = Names::of(broker);
    let task = Task { verb: Verb::Restore, broker: &names, storage: &from.source, file: &from.file };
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
    match job::state(&job, context).await.map_err(in_words)? {
        State::Running(how) => Ok(how),
        State::Succeeded(_) => Ok("all is sent, waiting for the brokers".to_owned()),
        State::Failed(why) => Err(format!("{why}; correct spec.restoreFrom, or delete the Job to try again at once")),
    }
}
