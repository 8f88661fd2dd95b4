//! Which backups of a schedule stay, and which go. Pure. Deliberately absent: the deleting (`prune`).
//!
//! Only a verified backup of the same cluster displaces another: a cluster that has begun anew may be empty, and a restored one may
//! have come from the wrong file.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;

use super::{
    backup::{self, is_verified, phase},
    presence::is_lost,
};
use crate::resources::{BackupPhase, KeptBackup, MqttBackup, PRUNE_ANNOTATION};

/// The cluster of a backup whose file did not tell.
pub(super) const UNKNOWN_CLUSTER: &str = "unknown";
/// How many failed backups stay, for their errors.
const FAILED_MAX: usize = 3;

/// For each name of a file in a `restoreFrom`, the broker that has it. The name alone counts: no two backups share one, while a place has
/// many spellings, and a volume another claim in each namespace.
pub(super) type RestoreSources = BTreeMap<String, String>;

/// What becomes of the backups beyond the last `keep` of the latest cluster. Each list has the newest first.
#[derive(Default)]
pub(super) struct Retention<'a> {
    /// Those that go, each with whether its file goes too. No file goes before a newer one is verified.
    pub surplus: Vec<(&'a MqttBackup, bool)>,
    /// Those that would go if no `restoreFrom` named them.
    pub spared: Vec<&'a MqttBackup>,
    /// Those whose cluster is to be read from their files, since their status lacks it.
    pub unidentified: Vec<&'a MqttBackup>,
    /// All that stay, for the status.
    pub kept: Vec<KeptBackup>,
}

impl<'a> Retention<'a> {
    pub(super) fn of(newest_first: &'a [MqttBackup], keep: i32, sources: &RestoreSources) -> Self {
        let keep = usize::try_from(keep).unwrap_or(0).max(1);
        let mut retention = Self::default();
        // The cluster of each verified backup that is newer than the one at hand.
        let (mut newer, mut failed) = (Vec::new(), 0);
        for one in newest_first {
            let goes = match phase(one) {
                BackupPhase::Pending | BackupPhase::Running => false,
                BackupPhase::Copied => {
                    retention.keep(one, "Copied", "it is a saved copy, whose file is yours to delete".to_owned());
                    false
                }
                BackupPhase::Failed => {
                    failed += 1;
                    failed > FAILED_MAX || newer.len() >= keep
                }
                BackupPhase::Completed if is_verified(one) => retention.is_displaced(one, &newer, keep),
                // Its volume may return while it is of use.
                BackupPhase::Completed if is_lost(one) => newer.len() >= keep,
                // Its deletion has begun.
                BackupPhase::Completed => !newer.is_empty(),
            };
            match sources.get(&backup::file(one)) {
                _ if !goes => {}
                Some(broker) => {
                    retention.spared.push(one);
                    retention.keep(one, "RestoreSource", format!("spec.restoreFrom of MqttBroker {broker} names it"));
                }
                None => retention.surplus.push((one, !newer.is_empty() && !is_lost(one))),
            }
            newer.extend(is_verified(one).then(|| cluster(one).filter(|id| *id != UNKNOWN_CLUSTER)));
        }
        if newer.len() > keep {
            let going: BTreeSet<String> = retention.surplus.iter().map(|(one, _)| one.name_any()).collect();
            let unidentified = newest_first.iter().filter(|one| is_verified(one) && cluster(one).is_none());
            retention.unidentified = unidentified.filter(|one| !going.contains(&one.name_any())).collect();
        }
        retention
    }

    /// Whether a verified backup goes. Notes why one stays that is not among the last of the latest cluster.
    fn is_displaced(&mut self, one: &MqttBackup, newer: &[Option<&str>], keep: usize) -> bool {
        let own = cluster(one).filter(|id| *id != UNKNOWN_CLUSTER);
        let latest = newer.iter().find_map(|id| *id);
        let (reason, why) = match own {
            Some(_) if newer.iter().filter(|id| **id == own).count() >= keep => return true,
            Some(id) if latest.is_some_and(|latest| latest != id) => {
                ("EarlierCluster", format!("it is one of the last backups of the earlier cluster {id}"))
            }
            None if newer.len() >= keep => {
                ("ClusterUnknown", "its file has not told whether it is of an earlier cluster".to_owned())
            }
            _ => return false,
        };
        let is_released = one.annotations().get(PRUNE_ANNOTATION).is_some_and(|value| value == "true");
        if !is_released {
            let (namespace, name) = (one.namespace().unwrap_or_default(), one.name_any());
            let command = format!("kubectl annotate -n {namespace} mqttbackup {name} {PRUNE_ANNOTATION}=true");
            self.keep(one, reason, format!("{why}; to have it deleted, run `{command}`"));
        }
        is_released
    }

    fn keep(&mut self, one: &MqttBackup, reason: &str, message: String) {
        self.kept.push(KeptBackup { name: one.name_any(), reason: reason.to_owned(), message });
    }
}

fn cluster(backup: &MqttBackup) -> Option<&str> {
    backup.status.as_ref()?.cluster.as_deref()
}
