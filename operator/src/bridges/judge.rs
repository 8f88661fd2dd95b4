//! Which bridges a broker takes. Pure: everybody who may write an `MqttBridge` anywhere can name any broker.

use std::{collections::BTreeMap, sync::Arc};

use kube::ResourceExt;

use super::names::BridgeNames;
use crate::{
    broker::names::Names,
    confinement::shares::{Shares, Shortage, used_up},
    kubernetes::verdict::Verdict,
    resources::{MqttBridge, MqttBroker},
    settings::Settings,
    users::{self, Refusal},
};

/// The most bridges of one broker. Each round makes some requests for each.
const BRIDGES_MAX: usize = 128;

/// Decides about each bridge. They come oldest first, and of two that name one group, the older one reads it.
pub(super) fn judge(
    broker: &MqttBroker,
    bridges: &[Arc<MqttBridge>],
    settings: &Settings,
) -> Vec<(Arc<MqttBridge>, Result<(), Verdict>)> {
    let host = Names::of(broker);
    let (mut readers, mut shares) = (BTreeMap::new(), Shares::new(BRIDGES_MAX, &broker.spec.auth));
    // One that has reported keeps its place, whatever the shares are now.
    let has_run = |bridge: &MqttBridge| bridge.status.as_ref().is_some_and(|status| status.target.is_some());
    for bridge in bridges.iter().filter(|bridge| has_run(bridge)) {
        shares.add(&bridge.namespace().unwrap_or_default(), 1);
    }
    let mut verdict = |bridge: &MqttBridge| {
        let namespace = bridge.namespace().unwrap_or_default();
        admit(broker, &namespace, settings)?;
        let BridgeNames { resource, queue, group, .. } = BridgeNames::of(bridge, &host, None);
        let source = (!bridge.spec.is_inbound()).then_some((namespace.clone(), queue, group));
        if let Some(other) = source.as_ref().and_then(|source| readers.get(source)) {
            let message = format!("MqttBridge {other} reads this group: give the queue a group for each bridge");
            return Err(Verdict::no("GroupTaken", message));
        }
        if !has_run(bridge) {
            shares.admit(&namespace, 1).map_err(|shortage| {
                let lack = match shortage {
                    Shortage::Bound => format!("{} has {BRIDGES_MAX} bridges already", host.broker),
                    Shortage::Share => used_up(&namespace, "bridges", &host.broker),
                };
                Verdict::no("TooManyBridges", format!("{lack}: delete one"))
            })?;
            shares.add(&namespace, 1);
        }
        readers.extend(source.map(|source| (source, resource)));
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

    fn bridge(namespace: &str, name: &str) -> Arc<MqttBridge> {
        let spec = json!({"brokerRef": {"name": "mqtt"}, "from": {"filters": ["a"]}, "to": {}});
        let metadata = json!({"name": name, "namespace": namespace});
        Arc::new(serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap())
    }

    fn refusals(bridges: &[Arc<MqttBridge>], settings: &Settings) -> Vec<&'static str> {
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
    fn a_confined_namespace_gets_its_share_and_keeps_the_bridges_that_have_run() {
        let broker = broker("{auth: {confinedNamespaces: [{name: lab, topicPrefixes: [lab/]}]}}");
        for (has_run, expected) in [(0, 4), (98, 2)] {
            let of_lab = (0..100).map(|number| {
                let mut bridge = Arc::unwrap_or_clone(bridge("lab", &format!("b{number}")));
                bridge.status = (number < has_run).then(|| serde_json::from_value(json!({"target": "db"})).unwrap());
                Arc::new(bridge)
            });
            let judged = judge(&broker, &Vec::from_iter(of_lab.chain([bridge("ns", "own")])), &settings());
            assert_eq!(
                (judged.iter().filter(|(_, verdict)| verdict.is_err()).count(), judged[100].1.is_ok()),
                (expected, true)
            );
        }
    }

    #[test]
    fn no_pod_runs_beside_the_operator_unless_that_is_allowed() {
        for (serve_own_namespace, refused) in [(false, 1), (true, 0)] {
            let settings = Settings { namespace: Some("operator".to_owned()), serve_own_namespace, ..settings() };
            assert_eq!(refusals(&[bridge("operator", "a")], &settings).len(), refused);
        }
    }
}
