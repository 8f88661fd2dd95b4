//! The rules of the NetworkPolicy. Kubernetes would refuse a policy with such a peer, and the previous one would stay in force.

use k8s_openapi::api::networking::v1::NetworkPolicyPeer;

use crate::resources::MqttBrokerSpec;

pub(super) fn check(spec: &MqttBrokerSpec, report: &mut impl FnMut(&str, String)) {
    for (index, listener) in spec.listeners.iter().enumerate() {
        let field = format!("spec.listeners[{index}].from");
        if listener.from.as_ref().is_some_and(Vec::is_empty) {
            report(&field, "is empty: name a source, or leave it out to admit all".to_owned());
        }
        check_peers(&field, listener.from.as_deref(), report);
    }
    let policy = &spec.network_policy;
    for (index, rule) in policy.extra_ingress.iter().enumerate() {
        check_peers(&format!("spec.networkPolicy.extraIngress[{index}].from"), rule.from.as_deref(), report);
    }
    for (index, rule) in policy.extra_egress.iter().flatten().enumerate() {
        check_peers(&format!("spec.networkPolicy.extraEgress[{index}].to"), rule.to.as_deref(), report);
    }
}

fn check_peers(field: &str, peers: Option<&[NetworkPolicyPeer]>, report: &mut impl FnMut(&str, String)) {
    for (index, peer) in peers.unwrap_or_default().iter().enumerate() {
        let has_selector = peer.pod_selector.is_some() || peer.namespace_selector.is_some();
        if has_selector == peer.ip_block.is_some() {
            let message = "must have either ipBlock, or podSelector, namespaceSelector or both";
            report(&format!("{field}[{index}]"), message.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{broker::validate::validate, fixtures::broker};

    #[test]
    fn a_peer_that_kubernetes_would_refuse_is_named() {
        let both = "{ipBlock: {cidr: 10.0.0.0/8}, podSelector: {}}";
        for (spec, field) in [
            ("{listeners: [{name: a, type: mqtt, from: []}]}", "spec.listeners[0].from"),
            ("{listeners: [{name: a, type: mqtt, from: [{podSelector: {}}, {}]}]}", "spec.listeners[0].from[1]"),
            ("{networkPolicy: {extraIngress: [{from: [BOTH]}]}}", "spec.networkPolicy.extraIngress[0].from[0]"),
            ("{networkPolicy: {extraEgress: [{}, {to: [{}]}]}}", "spec.networkPolicy.extraEgress[1].to[0]"),
        ] {
            let errors = validate(&broker(&spec.replace("BOTH", both))).unwrap_err().0;
            assert_eq!(errors.iter().map(|error| error.field.as_str()).collect::<Vec<_>>(), [field]);
        }
    }
}
