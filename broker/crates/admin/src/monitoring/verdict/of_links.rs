//! Slow round trips that the control leader cannot judge: it acts only on delays that are certainly the network's, and a node that is short
//! of CPU answers late too.

use std::collections::BTreeMap;

use mqtt_admin_api::monitoring::Finding;
use mqtt_admin_api::monitoring::Severity::Warning;
use mqtt_cluster::control::fitness::{SLOW_FACTOR, SLOW_MS};

use crate::monitoring::facts::{ClusterFacts, Facts, NodeFacts};
use crate::monitoring::limits::{LAG_HIDING_MS, LAG_NOTICEABLE_MS};

const NEXT_STEP: &str = "Give the nodes more CPU, or less load. If `mqtt_broker_peer_round_trip_seconds` stays high then, check the network \
                         between them.";

/// The finding about the slowest link, unless a member is known to be unfit.
pub(super) fn finding(facts: &Facts, cluster: &ClusterFacts) -> Option<Finding> {
    let (busiest, lag_ms) = facts.nodes.iter().map(|(name, node)| (name, node.lag_ms)).max_by_key(|(_, ms)| *ms)?;
    if lag_ms < LAG_NOTICEABLE_MS || cluster.members.iter().any(|member| member.unfit.is_some()) {
        return None;
    }
    let ([one, other], ms) =
        round_trips(facts).into_iter().max_by_key(|(_, ms)| *ms).filter(|(_, ms)| *ms >= SLOW_MS)?;
    let majority_ms = facts.nodes.values().filter_map(|node| majority_round_trip_ms(node, cluster)).min();
    if majority_ms.is_some_and(|majority_ms| ms >= majority_ms.saturating_mul(SLOW_FACTOR)) {
        let what = format!(
            "A round trip between {one} and {other} takes {ms} ms, much longer than those of the others. {busiest} is short of CPU, \
             so it is unknown whether the network is to blame."
        );
        return Some(Finding::new("link_slow", Warning, what, NEXT_STEP));
    }
    let what = format!(
        "{busiest} is short of CPU, and a round trip between {one} and {other} takes {ms} ms. A slow link would go unnoticed."
    );
    (lag_ms >= LAG_HIDING_MS).then(|| Finding::new("cpu_scarce", Warning, what, NEXT_STEP).on(busiest))
}

/// For each link, the shorter of the round trips that its ends report.
fn round_trips(facts: &Facts) -> BTreeMap<[&str; 2], u32> {
    let mut links = BTreeMap::<_, u32>::new();
    for (name, node) in &facts.nodes {
        for (peer, &ms) in &node.round_trips_ms {
            let ends = [name.min(peer).as_str(), name.max(peer).as_str()];
            links.entry(ends).and_modify(|known| *known = ms.min(*known)).or_insert(ms);
        }
    }
    links
}

/// The time in which a node has answers from a majority.
fn majority_round_trip_ms(node: &NodeFacts, cluster: &ClusterFacts) -> Option<u32> {
    let mut round_trips: Vec<u32> = node.round_trips_ms.values().copied().collect();
    round_trips.sort_unstable();
    round_trips.get((cluster.members.len() / 2).checked_sub(1)?).copied()
}
