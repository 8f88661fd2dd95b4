//! The findings about members that the control leader has found unfit. Every node with a lease tells the same ones, since the member itself
//! may be out of reach.

use mqtt_admin_api::monitoring::Severity;
use mqtt_admin_api::node::Fault;
use mqtt_cluster::control::fitness::Defect;
use mqtt_cluster::node::network::UnfitMember;

pub(super) const NODE_UNSTABLE: &str = "node_unstable";

pub(super) fn fault(member: &UnfitMember) -> Fault {
    let (name, peers) = (&member.name, member.peers.join(", "));
    let (kind, next_step) = match member.defect {
        Defect::Cut if member.is_withdrawn => (
            "link_down",
            format!(
                "Repair the network between {name} and {peers}: check firewalls, network policies and the MTU. Stop no other node; \
                 {name} returns by itself."
            ),
        ),
        Defect::Cut => (
            "link_down",
            format!(
                "Repair the network between {name} and {peers}: check firewalls, network policies and the MTU. The others cannot do \
                 without {name}, so requests may be refused meanwhile."
            ),
        ),
        Defect::Slow => (
            "link_slow",
            format!(
                "Check the network between {name} and {peers}, or move {name} nearer; `mqtt_broker_peer_round_trip_seconds` has the \
                 round trips. Its shards return by themselves."
            ),
        ),
        Defect::Unstable => (
            NODE_UNSTABLE,
            format!(
                "Check the network of {name}, its MTU, and whether its process is paused or starved. It returns by itself."
            ),
        ),
    };
    Fault {
        kind: kind.to_owned(),
        severity: Severity::Warning,
        what: format!("{name} {}.", member.describe()),
        next_step,
    }
}
