//! What a bridge and its objects are called, in Kubernetes and in the broker.

use std::collections::BTreeMap;

use kube::{Resource, ResourceExt};
use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use serde_json::json;

use crate::{api::MqttBridge, broker::names::Names, kubernetes::content_hash};

/// Label with the name of an object's `MqttBridge`.
pub(super) const BRIDGE_LABEL: &str = "mqttbroker.dev/bridge";
/// The longest name of a group.
const GROUP_BYTES_MAX: usize = 64;

/// The names of one `MqttBridge`.
pub(super) struct BridgeNames {
    /// That of the resource.
    pub resource: String,
    /// The bridge's name among all of its broker. Neither a namespace nor a bridge has a dot, so no two are the same. It stays when a
    /// restore moves bridge and broker to another namespace.
    pub in_broker: String,
    /// The `MqttQueue` that it reads.
    pub queue: String,
    /// Its group in that queue.
    pub group: String,
}

impl BridgeNames {
    pub(super) fn of(bridge: &MqttBridge, broker: &Names) -> Self {
        let (resource, namespace) = (bridge.name_any(), bridge.namespace().unwrap_or_default());
        let in_broker =
            if namespace == broker.namespace { resource.clone() } else { format!("{namespace}.{resource}") };
        let from = &bridge.spec.from;
        let queue = from.queue.clone().unwrap_or_else(|| resource.clone());
        Self { queue, group: from.group.clone().unwrap_or_else(|| own_group(&in_broker)), resource, in_broker }
    }

    /// Its Deployment, its ConfigMap, its `MqttUser` and the Secret of that.
    pub(super) fn child(&self) -> String {
        format!("{}-bridge", self.resource)
    }

    /// The `MqttQueue` for the dead letters of its own queue.
    pub(super) fn dead_letter_queue(&self) -> String {
        format!("{}-dead", self.resource)
    }

    /// The user name of its `MqttUser`.
    pub(super) fn user(&self) -> String {
        format!("bridge-{}", self.in_broker)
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

/// A member gets the messages of every queue with its group's name, so the group has one that no worker would choose.
fn own_group(bridge: &str) -> String {
    let whole = format!("bridge-{bridge}");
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
