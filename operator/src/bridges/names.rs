//! What a bridge and its objects are called, in Kubernetes and in the broker.

use std::collections::BTreeMap;

use kube::{Resource, ResourceExt};
use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use serde_json::json;

use crate::{
    broker::names::Names,
    confinement::BRIDGE_PREFIX,
    kubernetes::content_hash,
    resources::{MqttBridge, Side},
};

/// Label with the name of an object's `MqttBridge`.
pub(super) const BRIDGE_LABEL: &str = "mqttbroker.dev/bridge";
/// The longest name of a group.
const GROUP_BYTES_MAX: usize = 64;
/// The digits of the hash that is the default of `idSuffix`.
const SUFFIX_DIGITS: usize = 8;

/// The names of one `MqttBridge`.
pub(super) struct BridgeNames {
    /// That of the resource.
    pub resource: String,
    /// The same with its namespace, if that is not the broker's. Neither a namespace nor a bridge has a dot, so no two of a broker are the
    /// same. It stays when a restore moves bridge and broker to another namespace.
    qualified: String,
    /// The `name` of its configuration: the qualified name, with the suffix where the other side knows the bridge by this name.
    pub in_broker: String,
    /// What the bridge is called at the other side, if it needs a name there and that is known.
    pub remote_id: Option<String>,
    /// The `MqttQueue` that it reads, unless it is inbound.
    pub queue: String,
    /// Its group in that queue.
    pub group: String,
}

impl BridgeNames {
    /// `cluster_id` is that of the broker's cluster, if it is known.
    pub(super) fn of(bridge: &MqttBridge, broker: &Names, cluster_id: Option<&str>) -> Self {
        let (resource, namespace, spec) = (bridge.name_any(), bridge.namespace().unwrap_or_default(), &bridge.spec);
        let qualified =
            if namespace == broker.namespace { resource.clone() } else { format!("{namespace}.{resource}") };
        // No qualified name has an underscore, so no suffix gives a bridge the name of another.
        let suffixed = suffix(bridge, cluster_id).map(|suffix| format!("{qualified}_{suffix}"));
        // The program makes its transactional ids and the keys of its positions of its name.
        let is_known_by_name = spec.id_suffix.is_some() || matches!(spec.side(), Some(Side::ToKafka(_)));
        Self {
            remote_id: suffixed.as_ref().map(|name| format!("bridge-{name}")),
            in_broker: suffixed.filter(|_| is_known_by_name).unwrap_or_else(|| qualified.clone()),
            queue: spec.from.queue.clone().unwrap_or_else(|| resource.clone()),
            group: spec.from.group.clone().unwrap_or_else(|| own_group(&qualified)),
            resource,
            qualified,
        }
    }

    /// Its Deployment, its ConfigMap, its `MqttUser` and the Secret of that.
    pub(super) fn child(&self) -> String {
        format!("{}-bridge", self.resource)
    }

    /// The `MqttQueue` for the dead letters of its own queue, if it was made before the brokers had default ones.
    pub(super) fn dead_letter_queue(&self) -> String {
        format!("{}-dead", self.resource)
    }

    /// The user name of its `MqttUser`.
    pub(super) fn user(&self) -> String {
        format!("{BRIDGE_PREFIX}{}", self.qualified)
    }

    pub(super) fn status_topic(&self) -> String {
        format!("{STATUS_TOPIC_PREFIX}{}", self.in_broker)
    }

    /// The labels of its objects and pods. None is that of a broker, so no Service or cache takes a pod for one.
    pub(super) fn labels(&self) -> BTreeMap<&str, &str> {
        [("app.kubernetes.io/name", "mqtt-bridge"), (BRIDGE_LABEL, &self.resource)].into()
    }
}

/// Whether an object belongs to a bridge, which may be gone.
pub(crate) fn is_of_bridge(object: &impl Resource) -> bool {
    object.owner_references().iter().any(|owner| owner.kind == MqttBridge::kind(&()))
}

/// What tells a bridge from those of the same name that other brokers have, also in other Kubernetes clusters. The status keeps it, so that
/// sessions, offsets and positions at the other side outlast a broker that is restored or founded anew.
fn suffix(bridge: &MqttBridge, cluster_id: Option<&str>) -> Option<String> {
    let kept = || bridge.status.as_ref()?.default_id_suffix.clone().or_else(|| last_suffix(bridge));
    let needs_one = !matches!(bridge.spec.side(), None | Some(Side::ToPostgres(_) | Side::ToHttp(_)));
    let hashed = || Some(format!("{:.SUFFIX_DIGITS$}", content_hash::of(&json!(cluster_id.filter(|_| needs_one)?))));
    bridge.spec.id_suffix.clone().or_else(kept).or_else(hashed)
}

/// The generated suffix that `idSuffix` replaces. The status keeps it meanwhile, so that removing the field goes back to it.
pub(super) fn replaced_suffix(bridge: &MqttBridge) -> Option<String> {
    let chosen = bridge.spec.id_suffix.as_ref()?;
    let is_generated = |suffix: &String| {
        suffix != chosen && suffix.len() == SUFFIX_DIGITS && suffix.bytes().all(|digit| digit.is_ascii_hexdigit())
    };
    bridge.status.as_ref()?.default_id_suffix.clone().or_else(|| last_suffix(bridge).filter(is_generated))
}

fn last_suffix(bridge: &MqttBridge) -> Option<String> {
    Some(bridge.status.as_ref()?.remote_id.as_ref()?.rsplit_once('_')?.1.to_owned())
}

/// A member gets the messages of every queue with its group's name, so the group has one that no worker would choose.
fn own_group(bridge: &str) -> String {
    let whole = format!("{BRIDGE_PREFIX}{bridge}");
    if whole.len() <= GROUP_BYTES_MAX {
        return whole;
    }
    let hash = content_hash::of(&json!(bridge));
    whole.chars().take(GROUP_BYTES_MAX - hash.len()).chain(hash.chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_have_different_groups_that_fit() {
        let [one, other] = ["a", "b"].map(|name| own_group(&format!("{}.{name}", "n".repeat(63))));
        assert!(one != other && one.len() == GROUP_BYTES_MAX, "{one} {other}");
    }
}
