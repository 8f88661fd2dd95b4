//! How many nodes and zones of Kubernetes may fail. The brokers know how many of them may, but not which of them share a node.
//!
//! The result is a lower bound: the brokers of the fullest nodes are assumed to hold replicas of one shard, unless zones keep those apart.

use std::collections::BTreeMap;

use kube::ResourceExt;
use mqtt_admin_api::cluster::{Cluster, Member};

use crate::{broker::observe::Observed, broker_client::Survives};

/// What may fail now, if the brokers tell.
pub(super) fn survives(observed: &Observed) -> Option<Survives> {
    let cluster = observed.known_cluster().ok()?;
    let reported = cluster.survives.as_ref()?;
    let blocked = u32::try_from(observed.blocked_brokers().count()).unwrap_or(u32::MAX);
    let brokers = reported.nodes.saturating_sub(blocked);
    let shared = shared_nodes(cluster, observed);

    let mut sizes: Vec<usize> = shared.values().map(Vec::len).collect();
    sizes.sort_unstable_by(|one, other| other.cmp(one));
    let (mut left, mut nodes) = (usize::try_from(brokers).unwrap_or(0), 0);
    for size in sizes.into_iter().chain(std::iter::repeat(1)).take(cluster.members.len()) {
        let Some(rest) = left.checked_sub(size) else { break };
        (left, nodes) = (rest, nodes + 1);
    }

    // A member that does not know its zone may be in any other member's.
    let zoned = cluster.members.iter().filter(|member| !member.zone.is_empty()).count();
    let zones = reported.zones.filter(|_| zoned == 0 || zoned == cluster.members.len());
    let zones = zones.map(|zones| zones.saturating_sub(blocked));
    let is_in_one_zone = |members: &Vec<&Member>| members.windows(2).all(|pair| pair[0].zone == pair[1].zone);
    if zoned > 0 && shared.values().all(is_in_one_zone) {
        nodes = nodes.max(zones.unwrap_or(0));
    }
    Some(Survives { nodes, zones: zones.map(|zones| zones.min(nodes)) })
}

/// The same for people, with the nodes that cost redundancy.
pub(super) fn describe(observed: &Observed) -> Option<String> {
    let (cluster, survives) = (observed.known_cluster().ok()?, survives(observed)?);
    let mut words = survives.to_string();
    if survives.nodes < cluster.survives.as_ref()?.nodes {
        for (node, members) in shared_nodes(cluster, observed) {
            let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
            words.push_str(&format!("; {} share node {node}", names.join(", ")));
        }
    }
    Some(words)
}

/// The nodes with more than one member.
fn shared_nodes<'a>(cluster: &'a Cluster, observed: &'a Observed) -> BTreeMap<&'a str, Vec<&'a Member>> {
    let mut nodes: BTreeMap<&str, Vec<&Member>> = BTreeMap::new();
    for member in &cluster.members {
        let pod = observed.pods.iter().find(|(_, pod)| pod.name_any() == member.name);
        if let Some(node) = pod.and_then(|(_, pod)| pod.spec.as_ref()?.node_name.as_deref()) {
            nodes.entry(node).or_default().push(member);
        }
    }
    nodes.retain(|_, members| members.len() > 1);
    nodes
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fixtures::{healthy_cluster, nothing, pod};

    /// A letter for the node and one for the zone of each member; `-` is an unknown zone.
    fn placed(nodes: &str, zones: &str, reported: Survives) -> Observed {
        let mut observed = nothing();
        let mut cluster = Cluster {
            survives: Some(mqtt_admin_api::cluster::Survives { nodes: reported.nodes, zones: reported.zones }),
            ..healthy_cluster(i32::try_from(nodes.len()).unwrap())
        };
        for (((ordinal, node), zone), member) in (0..).zip(nodes.chars()).zip(zones.chars()).zip(&mut cluster.members) {
            let mut pod = pod(ordinal, true, "");
            Arc::make_mut(&mut pod).spec.as_mut().unwrap().node_name = Some(node.to_string());
            observed.pods.push((ordinal, pod));
            member.zone = zone.to_string().replace('-', "");
        }
        observed.cluster = Ok(cluster);
        observed
    }

    #[test]
    fn a_node_fails_with_all_its_brokers() {
        let rows = [
            ("123", "---", (1, None), "1 node"),
            ("111", "---", (1, None), "0 nodes; mqtt-0, mqtt-1, mqtt-2 share node 1"),
            ("122", "abb", (1, Some(0)), "0 nodes, 0 zones; mqtt-1, mqtt-2 share node 2"),
            ("123", "aaa", (1, Some(0)), "1 node, 0 zones"),
            ("123", "abc", (0, Some(0)), "0 nodes, 0 zones"),
            ("123", "ab-", (1, Some(1)), "1 node"),
            // Zones that the user has set, whatever the node.
            ("111", "abc", (1, Some(1)), "0 nodes, 0 zones; mqtt-0, mqtt-1, mqtt-2 share node 1"),
            // Three copies, one in each zone.
            ("12312", "abcab", (1, Some(1)), "1 node, 1 zone"),
            ("12341", "-----", (1, None), "0 nodes; mqtt-0, mqtt-4 share node 1"),
            // Five copies.
            ("12345", "-----", (2, None), "2 nodes"),
            ("12341", "-----", (2, None), "1 node; mqtt-0, mqtt-4 share node 1"),
        ];
        for (nodes, zones, (brokers, spare_zones), words) in rows {
            let observed = placed(nodes, zones, Survives { nodes: brokers, zones: spare_zones });
            assert_eq!(describe(&observed).as_deref(), Some(words), "nodes {nodes}, zones {zones}");
        }
    }
}
