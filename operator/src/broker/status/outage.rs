//! Outages that the pods do not show: a majority that cannot write, and a majority that has lost its data.

use kube::ResourceExt;

use super::diagnosis::{Diagnosis, is_in_database, one_line};
use crate::{
    backups::advice::Advice,
    broker::{
        build::{CONFIG_DIR, CONFIG_FILE},
        observe::Observed,
    },
    resources::MqttBroker,
};

/// The brokers whose writes wait, if there are more of them than `spare`.
pub(super) fn of_blocked(broker: &MqttBroker, observed: &Observed, spare: usize) -> Option<Diagnosis> {
    let (names, nodes): (Vec<&str>, Vec<_>) =
        observed.blocked_brokers().map(|(name, node)| (name.as_str(), node)).unzip();
    let first = nodes.first().filter(|_| nodes.len() > spare)?;
    let reason = match is_in_database(broker, first) {
        true => "DatabaseAway",
        false => "VolumeUnusable",
    };
    let message = format!("{} can store nothing: {}", names.join(", "), one_line(&first.storage.reason));
    Some(Diagnosis { reason, message })
}

/// How many brokers each shard does without.
pub(super) fn spare_copies(observed: &Observed) -> usize {
    let factor = observed.cluster.as_ref().ok().and_then(|cluster| cluster.replication_factor);
    usize::try_from(factor.unwrap_or(1).saturating_sub(1) / 2).unwrap_or(0)
}

/// Says how to go on with the data that is left when most members have lost theirs.
pub(super) fn of_lost_majority(broker: &MqttBroker, observed: &Observed) -> Option<Diagnosis> {
    let empty = observed.lost_majority()?.join(", ");
    let (survivor, node) = observed.nodes.iter().find(|(_, node)| node.empty == Some(false) && !node.left)?;
    let namespace = broker.namespace().unwrap_or_default();
    let advice = Advice { named: broker.spec.restore_from.as_ref(), newest: &observed.newest_backup };
    let backup = advice.after_partial_loss(is_in_database(broker, node));
    let backup = backup.map(|words| format!("; {words}")).unwrap_or_default();
    let message = format!(
        "{empty} have lost their data, and with them the majority is gone: put their data back, or go on with that of {survivor}: \
         `kubectl exec -n {namespace} {survivor} -- mqtt-broker recover --config {CONFIG_DIR}/{CONFIG_FILE}` says what is lost, and \
         which members to name in --give-up{backup}"
    );
    Some(Diagnosis { reason: "MajorityLost", message })
}
