//! This node's links and the members that are unfit, for administrators.

use std::time::Duration;

use mqtt_model::identity::NodeId;

use crate::control::fitness::{Defect, Standing};
use crate::control::state::{Control, Member};
use crate::node::ClusterNode;

/// The links of a node, and the members that are unfit.
#[derive(Clone, Debug, Default)]
pub struct NetworkStatus {
    /// One for each other member.
    pub links: Vec<LinkStatus>,
    /// The members that the control leader has found unfit; none without contact to it.
    pub unfit: Vec<UnfitMember>,
    /// For how long each member has to be well until it gets shards to lead; none without contact to the control leader.
    pub probations: Vec<(String, Duration)>,
    /// How late the timers of the cluster thread are, on average.
    pub lag: Duration,
}

/// The link to another member.
#[derive(Clone, Debug, Default)]
pub struct LinkStatus {
    /// The name of the member.
    pub peer: String,
    /// It is linked and not silent.
    pub is_up: bool,
    /// The shortest of the last seconds, if it is known.
    pub round_trip: Option<Duration>,
    /// The same, unless it is slow and may not stay so.
    pub lasting_round_trip: Option<Duration>,
    /// Since the link came up, without the overhead of TLS and TCP.
    pub sent_bytes: u64,
    /// The same for the other direction.
    pub received_bytes: u64,
}

/// A member that leads nothing if others can.
#[derive(Clone, Debug)]
pub struct UnfitMember {
    /// Its name.
    pub name: String,
    /// Why it is unfit.
    pub defect: Defect,
    /// The names at the other ends of its bad links.
    pub peers: Vec<String>,
    /// It serves no clients either.
    pub is_withdrawn: bool,
}

impl UnfitMember {
    pub(super) fn of(control: &Control, node: NodeId, standing: &Standing) -> Option<UnfitMember> {
        let name = |node: &NodeId| Some(control.members.get(node)?.name.clone());
        let mut peers: Vec<String> = standing.peers.iter().filter_map(name).collect();
        peers.sort();
        Some(UnfitMember { name: name(&node)?, defect: standing.defect?, peers, is_withdrawn: standing.is_withdrawn })
    }

    /// The rest of a sentence that begins with the member.
    pub fn describe(&self) -> String {
        let peers = self.peers.join(", ");
        let consequence = if self.is_withdrawn { "has withdrawn and serves no clients" } else { "gives up its shards" };
        match self.defect {
            Defect::Cut => format!("{consequence}, because its link to {peers} is down or has lately failed"),
            Defect::Slow => {
                format!("{consequence}, because its link to {peers} is much slower than those of the others")
            }
            Defect::Unstable => format!("{consequence}, because it has fallen silent again and again"),
        }
    }
}

impl ClusterNode {
    pub(super) fn network_status(&self) -> NetworkStatus {
        let (control, standings) = (self.control().unwrap_or_default(), self.fresh_standings());
        let link = |member: &Member| {
            let node = member.origin.node;
            let (is_up, traffic) = (self.links.hears(node), self.links.traffic(node).unwrap_or_default());
            LinkStatus {
                peer: member.name.clone(),
                is_up,
                round_trip: self.probes.borrow().round_trip(node).filter(|_| is_up),
                lasting_round_trip: self.probes.borrow().lasting_round_trip(node).filter(|_| is_up),
                sent_bytes: traffic.sent_bytes,
                received_bytes: traffic.received_bytes,
            }
        };
        let probation = |(node, member): (&NodeId, &Member)| {
            let left_ms = standings.get(node).map_or(0, |standing| standing.leading.left_ms());
            (member.name.clone(), Duration::from_millis(left_ms.into()))
        };
        let has_contact = self.has_lease() || self.are_standings_fresh();
        NetworkStatus {
            links: control
                .members
                .values()
                .filter(|member| member.origin.node != self.myself().node)
                .map(link)
                .collect(),
            unfit: standings.iter().filter_map(|(node, standing)| UnfitMember::of(&control, *node, standing)).collect(),
            probations: control.members.iter().filter(|_| has_contact).map(probation).collect(),
            lag: self.probes.borrow().lag(),
        }
    }

    /// Why this node is withdrawn, if it is.
    pub(super) fn describe_withdrawal(&self) -> Option<String> {
        let (me, standings) = (self.myself().node, self.fresh_standings());
        let standing = standings.get(&me).filter(|standing| standing.is_withdrawn)?;
        Some(UnfitMember::of(&*self.control()?, me, standing)?.describe())
    }
}
