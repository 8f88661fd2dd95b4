//! Which bridges a broker takes. Pure: everybody who may write an `MqttBridge` anywhere can name any broker.

use std::{collections::BTreeMap, sync::Arc};

use kube::ResourceExt;

use super::names::BridgeNames;
use crate::{
    api::{BridgeResource, MqttBroker},
    broker::names::Names,
    kubernetes::readiness::Verdict,
    settings::Settings,
    users::{self, Refusal},
};

/// The most bridges of one broker. Each round makes some requests for each.
const BRIDGES_MAX: usize = 128;

/// Decides about each bridge. They come oldest first, and of two that name one group, the older one reads it.
pub(super) fn judge(
    broker: &MqttBroker,
    bridges: &[Arc<BridgeResource>],
    settings: &Settings,
) -> Vec<(Arc<BridgeResource>, Result<(), Verdict>)> {
    let host = Names::of(broker);
    let (mut readers, mut count) = (BTreeMap::new(), 0);
    let mut verdict = |bridge: &BridgeResource| {
        let namespace = bridge.namespace().unwrap_or_default();
        admit(broker, &namespace, settings)?;
        let BridgeNames { resource, queue, group, .. } = BridgeNames::of(bridge, &host, None);
        let source = (!bridge.spec.is_inbound()).then_some((namespace, queue, group));
        if let Some(other) = source.as_ref().and_then(|source| readers.get(source)) {
            let message = format!("MqttBridge {other} reads this group: give the queue a group for each bridge");
            return Err(Verdict::no("GroupTaken", message));
        }
        if count >= BRIDGES_MAX {
            let message = format!("{} has {BRIDGES_MAX} bridges already: delete one", host.broker);
            return Err(Verdict::no("TooManyBridges", message));
        }
        readers.extend(source.map(|source| (source, resource)));
        count += 1;
        Ok(())
    };
    bridges.iter().map(|bridge| (bridge.clone(), verdict(bridge))).collect()
}

/// Another namespace may read and publish by a bridge exactly when it may by a user.
fn admit(broker: &MqttBroker, namespace: &str, settings: &Settings) -> Result<(), Verdict> {
    if settings.namespace.as_deref() == Some(namespace) && !settings.serve_own_namespace {
        let message = format!(
            "namespace {namespace} is the operator's own, where a pod could come near its rights: make the resource in another \
             namespace, or set the chart's serveOwnNamespace"
        );
        return Err(Verdict::no("NamespaceNotAllowed", message));
    }
    let host = Names::of(broker);
    if namespace == host.namespace {
        return Ok(());
    }
    users::admit(&host, &broker.spec.auth, namespace).map_err(|Refusal { reason, message }| {
        Verdict::no(reason, format!("a bridge may do what users of its namespace may: {message}"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{broker, settings};

    fn bridge(namespace: &str, name: &str) -> Arc<BridgeResource> {
        let spec = json!({"brokerRef": {"name": "mqtt"}, "from": {"filters": ["a"]}, "to": {}});
        let metadata = json!({"name": name, "namespace": namespace});
        Arc::new(serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap())
    }

    fn refusals(bridges: &[Arc<BridgeResource>], settings: &Settings) -> Vec<&'static str> {
        let judged = judge(&broker("{auth: {allowedNamespaces: [operator]}}"), bridges, settings);
        judged.into_iter().filter_map(|(_, verdict)| Some(verdict.err()?.reason)).collect()
    }

    #[test]
    fn strangers_take_no_room_and_one_too_many_is_told_so() {
        let own = (0..=BRIDGES_MAX).map(|number| bridge("ns", &format!("b{number}")));
        let bridges: Vec<_> = std::iter::once(bridge("stranger", "a")).chain(own).collect();
        assert_eq!(refusals(&bridges, &settings()), ["NamespaceNotAllowed", "TooManyBridges"]);
    }

    #[test]
    fn no_pod_runs_beside_the_operator_unless_that_is_allowed() {
        for (serve_own_namespace, refused) in [(false, 1), (true, 0)] {
            let settings = Settings { namespace: Some("operator".to_owned()), serve_own_namespace, ..settings() };
            assert_eq!(refusals(&[bridge("operator", "a")], &settings).len(), refused);
        }
    }
}
