//! Resources that Velero restores before the objects that belong to them.
//!
//! Velero skips an object that exists. A password or a volume that the operator made meanwhile would take the place of the restored
//! one, so the operator waits for a moment. Deliberately absent: the adoption of what was restored (`apply`, `users`).

use jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt};

use crate::{
    broker::{observe::Observed, validate::ValidBroker},
    resources::MqttBroker,
};

/// Velero puts this label on every object that it restores.
const RESTORE_LABEL: &str = "velero.io/restore-name";
/// What has not come so long after its resource is not in the backup.
const TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Whether the objects of a resource may still be on their way.
pub(crate) fn is_in_progress(resource: &impl Resource, now: Timestamp) -> bool {
    let is_new = resource.creation_timestamp().is_some_and(|created| now.duration_since(created.0) < TIMEOUT);
    is_new && resource.labels().contains_key(RESTORE_LABEL)
}

/// The kind and name of an object that a restored broker waits for.
pub(crate) fn awaited(broker: &MqttBroker, valid: &ValidBroker, observed: &Observed, now: Timestamp) -> Option<String> {
    if !is_in_progress(broker, now) {
        return None;
    }
    let names = &valid.names;
    let Some(record) = observed.record() else {
        return Some(format!("Secret {}", names.cluster_secret()));
    };
    if record.resource == valid.uid {
        // The operator has taken over already.
        return None;
    }
    let makes_users = valid.spec.auth.makes_users();
    let secrets = [
        (observed.peer_ca.is_none(), names.peer_ca_secret()),
        (observed.peer_keys.is_none(), names.peer_keys_secret()),
        (observed.peer_tls.is_none(), names.peer_tls_secret()),
        (observed.admin_token.is_none(), names.admin_token_secret()),
        (makes_users && observed.user.is_none(), names.user_secret()),
        (makes_users && observed.users.is_empty(), names.users_secret(0)),
    ];
    let secret = secrets.into_iter().find_map(|(is_missing, name)| is_missing.then(|| format!("Secret {name}")));
    let lacks_claim = |ordinal: &i32| {
        let had_volume = record.cluster_id.is_some() && !record.in_database.contains(ordinal);
        had_volume && observed.claims.iter().all(|(of, _)| of != ordinal)
    };
    secret.or_else(|| Some(format!("claim {}", names.claim((0..valid.spec.replicas).find(lacks_claim)?))))
}
