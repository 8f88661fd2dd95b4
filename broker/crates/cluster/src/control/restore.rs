//! The restore of a backup in the control state: a cluster that is bootstrapped for one serves nobody until it is complete.

use serde::{Deserialize, Serialize};

use crate::control::capabilities::Capabilities;
use crate::control::state::{Control, ControlAnswer};

/// The restore that a cluster was bootstrapped for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// Name of the node that has the backup; empty if it is sent through the admin API.
    pub restorer: String,
    /// The fingerprint of the backup, from before its first record is stored.
    pub backup: Option<u64>,
    /// All shards have all of it.
    pub is_complete: bool,
}

/// A change of the restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// The cluster will be restored by this [`Restore::restorer`], or not at all. Only before it is bootstrapped, so never over data.
    Expect(Option<String>),
    /// The backup with this fingerprint is restored, and no other.
    Begin(u64),
    /// All shards have all of it.
    Complete(u64),
}

impl Restore {
    /// Whether the backup is sent through the admin API.
    pub(crate) fn is_sent(&self) -> bool {
        self.restorer.is_empty()
    }
}

impl Control {
    /// The restore that the cluster waits for.
    pub(crate) fn open_restore(&self) -> Option<&Restore> {
        self.restore.as_ref().filter(|restore| !restore.is_complete)
    }

    pub(super) fn step_restore(&mut self, step: &RestoreStep) -> Result<bool, ControlAnswer> {
        let before = self.restore.clone();
        match (step, &mut self.restore) {
            (RestoreStep::Expect(restorer), restore) if self.cluster == 0 && self.cluster_version.has_restores() => {
                *restore = restorer.clone().map(|restorer| Restore { restorer, backup: None, is_complete: false });
            }
            (RestoreStep::Begin(backup), Some(restore))
                if !restore.is_complete && restore.backup.is_none_or(|begun| begun == *backup) =>
            {
                restore.backup = Some(*backup);
            }
            (RestoreStep::Complete(backup), Some(restore)) if restore.backup == Some(*backup) => {
                restore.is_complete = true;
            }
            _ => return Err(ControlAnswer::Refused),
        }
        Ok(self.restore != before)
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::cluster_version::ClusterVersion;

    use super::RestoreStep::{Begin, Complete, Expect};
    use super::*;

    #[test]
    fn one_backup_is_restored_once_and_only_into_a_new_cluster() {
        let mut control = Control { cluster_version: ClusterVersion::V4, ..Control::default() };
        assert_eq!(control.step_restore(&Expect(Some("a".into()))), Ok(true));
        control.cluster = 7;
        let refused = Err(ControlAnswer::Refused);
        for (step, answer) in [
            (Expect(None), refused),
            (Complete(1), refused),
            (Begin(1), Ok(true)),
            (Begin(1), Ok(false)),
            (Begin(2), refused),
            (Complete(2), refused),
            (Complete(1), Ok(true)),
            (Complete(1), Ok(false)),
            (Complete(2), refused),
            (Begin(1), refused),
            (Expect(Some("a".into())), refused),
        ] {
            assert_eq!(control.step_restore(&step), answer, "{step:?}");
        }
    }
}
