//! Where the volumes are not what the resource says, although the operator has nothing left to do about it.

use kube::ResourceExt;
use mqtt_admin_api::node::StorageState;

use super::diagnosis::Diagnosis;
use crate::{
    broker::{
        names::Names,
        observe::Observed,
        plan::{
            growth,
            storage::{self, bytes},
        },
    },
    resources::MqttBroker,
};

/// Claims of another class, or else volumes that are larger than the resource asks for.
pub(super) fn difference(broker: &MqttBroker, observed: &Observed) -> Option<Diagnosis> {
    other_class(broker, observed).or_else(|| larger(broker, observed))
}

/// Without a class in the resource, any will do.
pub(super) fn other_class(broker: &MqttBroker, observed: &Observed) -> Option<Diagnosis> {
    let wanted = broker.spec.persistence.storage_class_name.as_deref()?;
    let others = observed.claims.iter().filter(|(_, claim)| storage::class(claim) != Some(wanted));
    let others: Vec<String> = others
        .map(|(_, claim)| format!("{} ({})", claim.name_any(), storage::class(claim).unwrap_or("no class")))
        .collect();
    let Names { broker, namespace } = Names::of(broker);
    (!others.is_empty()).then(|| Diagnosis {
        reason: "OtherStorageClass",
        message: format!(
            "not of the storage class {wanted}: {}; to replace them one by one, run `kubectl mqtt replace-volumes -n {namespace} -b {broker}`",
            others.join(", ")
        ),
    })
}

/// Up to `maxSize`, that is as asked for.
fn larger(broker: &MqttBroker, observed: &Observed) -> Option<Diagnosis> {
    let persistence = &broker.spec.persistence;
    let (field, allowed) = persistence.max_size.as_ref().map_or(("size", &persistence.size), |max| ("maxSize", max));
    let size = storage::largest_granted(observed).filter(|_| broker.spec.storage.is_none())?;
    (bytes(size)? > bytes(allowed)?).then(|| Diagnosis {
        reason: "VolumesLarger",
        message: format!(
            "persistence.{field} is {allowed}, but volumes can't shrink: they keep {size}, and new ones get as much"
        ),
    })
}

/// What gives a volume that fills more space.
pub(super) fn remedy(broker: &MqttBroker, observed: &Observed) -> String {
    let fullest =
        observed.nodes.values().max_by_key(|node| node.shortages.space.as_ref().map(|space| space.fill_percent));
    match (&broker.spec.persistence.max_size, growth::reached_max(&broker.spec, observed)) {
        (Some(_), None) if fullest.is_some_and(growth::is_crowded_out) => {
            "remove the other files, for which no volume grows by itself".to_owned()
        }
        (_, Some(max)) => format!("raise persistence.maxSize, whose {max} the volumes have reached"),
        (Some(max), None) => format!("wait while the volumes grow by themselves (up to {max})"),
        (None, None) => "raise persistence.size".to_owned(),
    }
}

/// Why a full volume does not grow by itself.
pub(super) fn full_at_max(broker: &MqttBroker, observed: &Observed) -> Option<Diagnosis> {
    let is_full = observed.nodes.values().any(|node| node.storage.state == StorageState::Full);
    (is_full && growth::reached_max(&broker.spec, observed).is_some())
        .then(|| Diagnosis { reason: "VolumeFull", message: remedy(broker, observed) })
}
