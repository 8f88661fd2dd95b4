//! Whether the volume that a backup was written to is still behind the name of its claim. A backup counts only while it is.
//!
//! The verdict is kept in `status.verified`, which schedules, pruning and the plugin read, and turns back when the volume returns.
//! Deliberately absent: buckets, of which Kubernetes knows nothing, and files that somebody deletes from a volume.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, Client, ResourceExt, api::ListParams};
use serde_json::json;

use super::{
    backup::{self, is_verified, phase},
    prune,
};
use crate::{
    controller::Context,
    kubernetes::verdict::Verdict,
    resources::{BackupPhase, MqttBackup},
};

/// The reason of a backup whose volume is gone.
pub(super) const STORAGE_LOST: &str = "StorageLost";

/// On an `MqttBackup`: the uid of the claim that it was written to. Not in the status, which an outdated definition would refuse.
const CLAIM_UID_ANNOTATION: &str = "mqttbroker.dev/claim-uid";
/// On an `MqttBackup`: the PersistentVolume of that claim.
const VOLUME_ANNOTATION: &str = "mqttbroker.dev/volume";
/// Kubernetes puts this on a claim that did not name its volume.
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";

/// The claims that backups of one namespace name, each read once.
#[derive(Default)]
pub(super) struct Claims(BTreeMap<String, Option<PersistentVolumeClaim>>);

impl Claims {
    /// Whether the file of a completed backup is where its destination leads, as far as Kubernetes can tell.
    pub(super) async fn is_available(&mut self, backup: &MqttBackup, client: &Client) -> Result<bool, kube::Error> {
        let claim = self.of(backup, client).await?;
        Ok(backup.spec.destination.volume.is_none() || claim.is_some_and(|claim| is_backup_volume(claim, backup)))
    }

    /// The claim of a backup's destination, unless that is missing or being deleted.
    async fn of(
        &mut self,
        backup: &MqttBackup,
        client: &Client,
    ) -> Result<Option<&PersistentVolumeClaim>, kube::Error> {
        let Some(name) = backup.spec.destination.volume.as_ref().map(|volume| &volume.claim_name) else {
            return Ok(None);
        };
        if !self.0.contains_key(name) {
            // The operator may list claims, but not get one.
            let api: Api<PersistentVolumeClaim> =
                Api::namespaced(client.clone(), &backup.namespace().unwrap_or_default());
            let named = api.list(&ListParams::default().fields(&format!("metadata.name={name}"))).await?;
            let stays = |claim: &PersistentVolumeClaim| claim.metadata.deletion_timestamp.is_none();
            self.0.insert(name.clone(), named.into_iter().find(|claim| claim.name_any() == *name).filter(stays));
        }
        Ok(self.0[name].as_ref())
    }
}

pub(super) fn is_lost(backup: &MqttBackup) -> bool {
    backup::ready(backup).is_some_and(|ready| ready.reason == STORAGE_LOST)
}

/// Records the volume of a backup whose Job has ended at this time. A claim that was made later is another.
pub(super) async fn record(
    backup: &mut MqttBackup,
    ended: Option<Timestamp>,
    context: &Context,
) -> Result<(), kube::Error> {
    let mut claims = Claims::default();
    let claim = claims.of(backup, &context.client).await?;
    match claim.filter(|claim| ended.is_none_or(|ended| existed_at(claim, ended))) {
        Some(claim) => annotate(backup, claim, context).await,
        None => Ok(()),
    }
}

/// Brings the status of a completed backup into line with its claim.
pub(super) async fn check(backup: &mut MqttBackup, claims: &mut Claims, context: &Context) -> Result<(), kube::Error> {
    let Some(volume) = backup.spec.destination.volume.clone().filter(|_| phase(backup) == BackupPhase::Completed)
    else {
        return Ok(());
    };
    let claim = claims.of(backup, &context.client).await?.filter(|claim| is_backup_volume(claim, backup));
    let verdict = match claim {
        // Nothing is left for its deletion to do.
        None if prune::has_begun(backup) => return backup::delete(backup, context).await,
        None if is_verified(backup) => {
            let name = backup.annotations().get(VOLUME_ANNOTATION);
            let way_back =
                name.map(|name| format!("; if volume {name} was retained, make the claim with that volumeName"));
            let (claim, way_back) = (&volume.claim_name, way_back.unwrap_or_default());
            Verdict::no(STORAGE_LOST, format!("the claim {claim} that it was written to has been deleted{way_back}"))
        }
        Some(_) if is_lost(backup) => Verdict::yes("Verified", "the volume that it was written to is back"),
        // Release 0.5 has recorded no volume.
        Some(claim) => return annotate(backup, claim, context).await,
        None => return Ok(()),
    };
    *backup = backup::write_verdict(backup, &verdict, context).await?;
    Ok(())
}

fn is_backup_volume(claim: &PersistentVolumeClaim, backup: &MqttBackup) -> bool {
    let Some(uid) = backup.annotations().get(CLAIM_UID_ANNOTATION) else {
        let written = backup.status.as_ref().and_then(|status| status.time.clone());
        let latest = written.into_iter().chain(backup.creation_timestamp()).map(|time| time.0).max();
        return latest.is_some_and(|latest| existed_at(claim, latest));
    };
    // A provisioner names a volume after its first claim. Any other name may return for a disk that was wiped, so it must be asked for.
    let is_the_same = |volume: &&String| volume.contains(uid) || !claim.annotations().contains_key(BOUND_BY_CONTROLLER);
    let is_bound = claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Bound");
    let recorded = backup.annotations().get(VOLUME_ANNOTATION).filter(is_the_same);
    claim.metadata.uid.as_ref() == Some(uid) || is_bound && recorded.is_some() && recorded == volume(claim)
}

fn existed_at(claim: &PersistentVolumeClaim, time: Timestamp) -> bool {
    claim.creation_timestamp().is_none_or(|made| made.0 <= time)
}

fn volume(claim: &PersistentVolumeClaim) -> Option<&String> {
    claim.spec.as_ref()?.volume_name.as_ref()
}

/// The first record stays, since the name of the volume may have been made from its uid.
async fn annotate(
    backup: &mut MqttBackup,
    claim: &PersistentVolumeClaim,
    context: &Context,
) -> Result<(), kube::Error> {
    if backup.annotations().contains_key(CLAIM_UID_ANNOTATION) {
        return Ok(());
    }
    let annotations = json!({ CLAIM_UID_ANNOTATION: claim.uid(), VOLUME_ANNOTATION: volume(claim) });
    let patch = json!({ "metadata": { "resourceVersion": backup.resource_version(), "annotations": annotations } });
    *backup = context.merge(&*backup, patch).await?;
    Ok(())
}
