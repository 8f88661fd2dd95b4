//! Who may reach the pods: clients the ports of the listeners, the brokers' own pods the peer port, the operator and whoever collects
//! metrics the admin port. Probes come from the node and need no rule.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::networking::v1::{
        NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
    },
    apimachinery::pkg::{apis::meta::v1::LabelSelector, util::intstr::IntOrString},
};

use super::{BuildInput, metadata};
use crate::{
    names::{ADMIN_PORT, OPERATOR, PEER_PORT},
    settings::{ALL_NAMESPACES, Settings},
};

pub(super) fn build(input: &BuildInput<'_>) -> NetworkPolicy {
    let names = &input.broker.names;
    let own_pods = LabelSelector { match_labels: Some(names.selector_labels()), ..LabelSelector::default() };
    let from_own_pods = NetworkPolicyPeer { pod_selector: Some(own_pods.clone()), ..NetworkPolicyPeer::default() };
    NetworkPolicy {
        metadata: metadata(input, names.network_policy()),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(own_pods),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(
                input
                    .broker
                    .spec
                    .served()
                    .map(|one| rule(one.pod_port, None))
                    .chain([
                        rule(PEER_PORT, Some(vec![from_own_pods])),
                        rule(ADMIN_PORT, administrators(input.settings)),
                    ])
                    .collect(),
            ),
            ..NetworkPolicySpec::default()
        }),
    }
}

/// The operator's pods, and all pods of the namespaces that may read metrics. An operator outside of the Kubernetes cluster could come
/// from anywhere.
fn administrators(settings: &Settings) -> Option<Vec<NetworkPolicyPeer>> {
    let labelled = |key: &str, value: &str| LabelSelector {
        match_labels: Some(BTreeMap::from([(key.to_owned(), value.to_owned())])),
        ..LabelSelector::default()
    };
    let namespace = |name: &str| NetworkPolicyPeer {
        namespace_selector: Some(match name {
            ALL_NAMESPACES => LabelSelector::default(),
            name => labelled("kubernetes.io/metadata.name", name),
        }),
        ..NetworkPolicyPeer::default()
    };
    let operator = NetworkPolicyPeer {
        pod_selector: Some(labelled("app.kubernetes.io/name", OPERATOR)),
        ..namespace(settings.namespace.as_deref()?)
    };
    Some(std::iter::once(operator).chain(settings.metrics_from.iter().map(|name| namespace(name))).collect())
}

fn rule(port: i32, from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    NetworkPolicyIngressRule {
        from,
        ports: Some(vec![NetworkPolicyPort {
            port: Some(IntOrString::Int(port)),
            protocol: Some("TCP".to_owned()),
            ..NetworkPolicyPort::default()
        }]),
    }
}
