//! The sources that two rules of a NetworkPolicy both admit. Kubernetes itself only adds rules up. Pure.

use std::net::IpAddr;

use k8s_openapi::{
    api::networking::v1::{IPBlock, NetworkPolicyPeer},
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};

use super::named_namespace;

/// The most peers of an intersection. Leaving further ones out admits fewer.
const PEERS_MAX: usize = 256;

/// The `from` of a rule; `None` stands for everybody.
pub(super) type Sources = Option<Vec<NetworkPolicyPeer>>;

/// Who is among both, for a policy in this namespace; an empty list stands for nobody. Repeating it with `new` changes nothing.
pub(super) fn intersection(old: &Sources, new: &Sources, namespace: &str) -> Sources {
    let (Some(old), Some(new)) = (old, new) else { return old.clone().or_else(|| new.clone()) };
    let mut peers = Vec::new();
    for one in old {
        let common: Vec<_> = new.iter().filter_map(|other| common_peer(one, other, namespace)).collect();
        for peer in if common.contains(one) { vec![one.clone()] } else { common } {
            if peers.len() < PEERS_MAX && !peers.contains(&peer) {
                peers.push(peer);
            }
        }
    }
    Some(peers)
}

/// A network and a selector have nothing in common, since nothing says which addresses pods have.
fn common_peer(one: &NetworkPolicyPeer, other: &NetworkPolicyPeer, namespace: &str) -> Option<NetworkPolicyPeer> {
    match (&one.ip_block, &other.ip_block) {
        (Some(one), Some(other)) => {
            Some(NetworkPolicyPeer { ip_block: Some(common_block(one, other)?), ..NetworkPolicyPeer::default() })
        }
        (None, None) => {
            // A peer without a selector of namespaces is in the policy's own.
            let own = named_namespace(namespace);
            let namespace_selector = match (&one.namespace_selector, &other.namespace_selector) {
                (None, None) => None,
                (one, other) => Some(common_selector(one.as_ref().unwrap_or(&own), other.as_ref().unwrap_or(&own))?),
            };
            let pod_selector = match (&one.pod_selector, &other.pod_selector) {
                (Some(one), Some(other)) => Some(common_selector(one, other)?),
                (one, other) => one.clone().or_else(|| other.clone()),
            };
            Some(NetworkPolicyPeer { ip_block: None, namespace_selector, pod_selector })
        }
        _ => None,
    }
}

fn common_selector(one: &LabelSelector, other: &LabelSelector) -> Option<LabelSelector> {
    let mut common = one.clone();
    for (key, value) in other.match_labels.iter().flatten() {
        if common.match_labels.get_or_insert_default().entry(key.clone()).or_insert_with(|| value.clone()) != value {
            return None;
        }
    }
    for expression in other.match_expressions.iter().flatten() {
        let expressions = common.match_expressions.get_or_insert_default();
        if !expressions.contains(expression) {
            expressions.push(expression.clone());
        }
    }
    Some(common)
}

/// Two networks are either apart, or one is inside the other.
fn common_block(one: &IPBlock, other: &IPBlock) -> Option<IPBlock> {
    let cidr = match contains(&other.cidr, &one.cidr) {
        true => &one.cidr,
        false => Some(&other.cidr).filter(|inner| contains(&one.cidr, inner))?,
    };
    let mut except: Vec<String> = Vec::new();
    for hole in one.except.iter().chain(&other.except).flatten() {
        if contains(hole, cidr) {
            return None;
        }
        if contains(cidr, hole) && !except.contains(hole) {
            except.push(hole.clone());
        }
    }
    Some(IPBlock { cidr: cidr.clone(), except: Some(except).filter(|except| !except.is_empty()) })
}

fn contains(outer: &str, inner: &str) -> bool {
    prefix(outer).zip(prefix(inner)).is_some_and(|(outer, inner)| inner.starts_with(&outer))
}

/// The family of a network and the bits that all its addresses begin with.
fn prefix(cidr: &str) -> Option<String> {
    let (address, length) = cidr.split_once('/')?;
    let (family, bits) = match address.parse().ok()? {
        IpAddr::V4(address) => (4, format!("{:032b}", address.to_bits())),
        IpAddr::V6(address) => (6, format!("{:0128b}", address.to_bits())),
    };
    Some(format!("{family}:{}", bits.get(..length.parse::<usize>().ok()?)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_those_whom_both_admit_are_left() {
        let (a, b) = ("{podSelector: {matchLabels: {app: a}}}", "{podSelector: {matchLabels: {app: b}}}");
        let rows = [
            ["null", "null", "null"],
            ["null", "[APP_A]", "[APP_A]"],
            ["[APP_A]", "null", "[APP_A]"],
            ["[APP_A]", "[APP_B]", "[]"],
            ["[APP_A, APP_B]", "[APP_B]", "[APP_B]"],
            ["[APP_A]", "[APP_A, APP_B]", "[APP_A]"],
            ["[{podSelector: {}}]", "[APP_A, APP_B]", "[APP_A, APP_B]"],
            [
                "[APP_A]",
                "[{namespaceSelector: {}}]",
                "[{podSelector: {matchLabels: {app: a}}, namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ns}}}]",
            ],
            ["[APP_A]", "[{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: other}}}]", "[]"],
            [
                "[APP_A]",
                "[{podSelector: {matchExpressions: [{key: k, operator: Exists}]}}]",
                "[{podSelector: {matchLabels: {app: a}, matchExpressions: [{key: k, operator: Exists}]}}]",
            ],
            ["[APP_A]", "[{ipBlock: {cidr: 0.0.0.0/0}}]", "[]"],
            ["[{ipBlock: {cidr: '::/0'}}]", "[{ipBlock: {cidr: 0.0.0.0/0}}]", "[]"],
            ["[{ipBlock: {cidr: 10.0.0.0/16}}]", "[{ipBlock: {cidr: 10.1.0.0/16}}]", "[]"],
            ["[{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}]", "[{ipBlock: {cidr: 10.1.2.0/24}}]", "[]"],
            [
                "[{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.2.0/24, 10.2.0.0/16]}}]",
                "[{ipBlock: {cidr: 10.1.0.0/16}}]",
                "[{ipBlock: {cidr: 10.1.0.0/16, except: [10.1.2.0/24]}}]",
            ],
        ];
        for row in rows {
            let [old, new, both] =
                row.map(|text| serde_yaml::from_str::<Sources>(&text.replace("APP_A", a).replace("APP_B", b)).unwrap());
            assert_eq!(intersection(&old, &new, "ns"), both, "{row:?}");
            assert_eq!(intersection(&both, &new, "ns"), both, "again: {row:?}");
        }
    }
}
