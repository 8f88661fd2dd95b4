//! Which volume claims are to ask for more: up to `persistence.size`, and by themselves up to `persistence.maxSize`. A request that was
//! not granted is taken back with the edit that made it.
//!
//! It needs neither a valid resource nor settled pods, since a full volume may be what everything else waits for. The claims are its only
//! memory, so the resource is never written. Pure. Deliberately absent: what becomes of a request (`resize`).

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use mqtt_admin_api::node::{FillCause, Space, StorageState};

use super::storage::{self, asked, bytes, granted};
use crate::{
    broker::{names::Names, observe::Observed, resize, status::FILL_WARNING_PERCENT},
    broker_client::Node,
    resources::MqttBrokerSpec,
};

/// A volume that fills becomes so many times as large. A cloud may allow the next change of a disk only after hours.
const STEP_FACTOR: i128 = 2;
/// A broker that sees less of its claim than this has yet to get the last step, and its figures are about the size before. A file system
/// keeps far less than the rest for itself.
const SEEN_PERCENT_MIN: i128 = 60;
const _: () = assert!(SEEN_PERCENT_MIN > 100 / STEP_FACTOR);

/// A broker's data may take three quarters of its store. With this share of it, the data would cause the warning without any other files.
const OWN_PERCENT_MIN: i128 = FILL_WARNING_PERCENT as i128 * 3 / 4;
/// A store of so many times a broker's data is not full, even if all data is in one snapshot, which needs room for the next.
const ROOM_FACTOR: u64 = 3;

/// Kubernetes accepts a lower request only if it is still above what the volume has.
const ABOVE_GRANTED_BYTES: i128 = 1 << 20;

/// A claim that is to ask for another size.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Growth {
    pub claim: String,
    pub size: String,
}

/// The claims that ask for less than they are to have, or for more than they need. Kubernetes resizes no claim that has no volume yet.
pub(crate) fn decide(spec: &MqttBrokerSpec, names: &Names, observed: &Observed) -> Vec<Growth> {
    let written = Some(spec.persistence.size.clone()).filter(|size| bytes(size).is_some());
    let wanted = written.into_iter().chain(by_itself(spec, names, observed)).max_by_key(|size| bytes(size));
    let Some(size) = wanted.filter(|_| spec.storage.is_none()) else { return Vec::new() };
    let change = |(ordinal, claim): (i32, &PersistentVolumeClaim)| {
        let size = match bytes(asked(claim)?) < bytes(&size) {
            true => size.clone(),
            false => lowered(claim, &size, observed.nodes.get(&names.pod(ordinal))?)?,
        };
        claim.metadata.deletion_timestamp.is_none().then(|| Growth { claim: claim.name_any(), size })
    };
    storage::with_volumes(observed).filter_map(change).collect()
}

/// The request that replaces one above `wanted`, if no driver has granted that and the broker does not need the room. Where volumes are
/// directories, a broker uses all that its claim asks for.
fn lowered(claim: &PersistentVolumeClaim, wanted: &str, node: &Node) -> Option<String> {
    let size = bytes(wanted)?.max(bytes(granted(claim)?)? + ABOVE_GRANTED_BYTES);
    let needed =
        node.shortages.space.as_ref().map(|space| space.size_bytes.min(space.live_bytes.saturating_mul(ROOM_FACTOR)));
    let fits = needed.is_none_or(|needed| i128::from(needed) <= size);
    let words = || if bytes(wanted) == Some(size) { wanted.to_owned() } else { in_binary_units(size) };
    (size < bytes(asked(claim)?)? && fits && !resize::waits_for_node(claim)).then(words)
}

/// `persistence.maxSize`, if the volumes have reached it.
pub(crate) fn reached_max<'a>(spec: &'a MqttBrokerSpec, observed: &Observed) -> Option<&'a str> {
    let max = spec.persistence.max_size.as_deref()?;
    (storage::with_volumes(observed).filter_map(|(_, claim)| size(claim)).max()? >= bytes(max)?).then_some(max)
}

/// The size that volumes grow to by themselves. All follow the largest, since any broker may have to take over the shards of another.
fn by_itself(spec: &MqttBrokerSpec, names: &Names, observed: &Observed) -> Option<String> {
    let max = spec.persistence.max_size.as_ref()?;
    let needed = |(ordinal, claim): (i32, &PersistentVolumeClaim)| {
        let size = size(claim)?;
        let fills = observed.nodes.get(&names.pod(ordinal)).is_some_and(|node| fills(node, size));
        if fills { Some(size.saturating_mul(STEP_FACTOR)) } else { bytes(asked(claim)?) }
    };
    let needed = storage::with_volumes(observed).filter_map(needed).max()?;
    Some(if needed < bytes(max)? { in_binary_units(needed) } else { max.clone() })
}

/// A storage driver may grant more than a claim asks for.
fn size(claim: &PersistentVolumeClaim) -> Option<i128> {
    asked(claim).into_iter().chain(granted(claim)).filter_map(bytes).max()
}

/// Whether a broker lacks room because of other files. On a disk that it shares with them, a larger claim would give it none.
pub(crate) fn is_crowded_out(node: &Node) -> bool {
    let is_own = |space: &Space| i128::from(space.live_bytes) * 100 >= i128::from(space.size_bytes) * OWN_PERCENT_MIN;
    node.shortages.outlook.as_ref().is_some_and(|outlook| outlook.cause == FillCause::ForeignData)
        && !node.shortages.space.as_ref().is_some_and(is_own)
}

/// Whether a broker warns of a volume of this size, because of its own data.
fn fills(node: &Node, size: i128) -> bool {
    node.shortages.space.as_ref().is_some_and(|space| {
        let warns =
            space.fill_percent.cast_signed() >= FILL_WARNING_PERCENT || node.storage.state == StorageState::Full;
        warns && !is_crowded_out(node) && i128::from(space.size_bytes) * 100 >= size.saturating_mul(SEEN_PERCENT_MIN)
    })
}

fn in_binary_units(bytes: i128) -> String {
    let units = [(40, "Ti"), (30, "Gi"), (20, "Mi"), (10, "Ki")];
    let exact = units.into_iter().find(|(shift, _)| bytes.trailing_zeros() >= *shift);
    exact.map_or_else(|| bytes.to_string(), |(shift, unit)| format!("{}{unit}", bytes >> shift))
}
