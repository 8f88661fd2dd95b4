//! The links between all members, from their reports: which are cut and which are slow, and for how long.

use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_model::identity::NodeId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// Older reports are ignored.
const REPORT_FRESH: Duration = Duration::from_millis(600);
/// The time for which a link was cut fades so many times more slowly than it grows. So the outages of a flapping link add up, and a
/// relapse is confirmed before requests time out.
const CUT_FADING: u32 = 30;
/// A link is slow from this round trip on, if that is also [`SLOW_FACTOR`] times what a majority needs. It stays so down to half of that.
pub const SLOW_MS: u32 = 50;
/// See [`SLOW_MS`].
pub const SLOW_FACTOR: u32 = 4;
/// A link has to be slow for this long, since the members do not notice at the same time that all links are.
const SLOW_CONFIRMED_AFTER: Duration = Duration::from_millis(1_500);
/// Behind a slow link with this round trip, a lease would end before the next is granted.
const TOO_SLOW_MS: u32 = 700;

/// A member's links to the other members.
pub(crate) type LinkReports = BTreeMap<NodeId, LinkReport>;

/// One link, as one of its ends sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkReport {
    pub state: LinkState,
    /// `None` if it is unknown, as while either end is busy.
    pub round_trip_ms: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LinkState {
    /// The peer is heard now, and has been for a while.
    Steady,
    /// It has just come back, or its next sign of life is late.
    Unsteady,
    /// It is silent or not linked.
    Down,
    /// It is heard again, on a new link: the last one has just closed although both ends run.
    Broken,
}

/// The two ends of a link, the lower id first.
pub(super) type Ends = [NodeId; 2];

/// A link that is cut or slow at the moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct BadLink {
    pub ends: Ends,
    /// It has been so for long enough to act.
    pub is_confirmed: bool,
    /// Not both ends can serve clients.
    pub is_unusable: bool,
}

#[derive(Default)]
pub(super) struct LinkMap {
    reports: BTreeMap<NodeId, (Instant, LinkReports)>,
    cut_for: BTreeMap<Ends, Duration>,
    slow_for: BTreeMap<Ends, Duration>,
}

impl LinkMap {
    pub(super) fn report(&mut self, node: NodeId, links: LinkReports, now: Instant) {
        self.reports.insert(node, (now, links));
    }

    /// Forgets old reports, and what they say of nodes that are not members.
    pub(super) fn retain_fresh(&mut self, is_member: impl Fn(&NodeId) -> bool, now: Instant) {
        self.reports.retain(|node, (at, _)| is_member(node) && now.duration_since(*at) <= REPORT_FRESH);
        self.reports.values_mut().for_each(|(_, links)| links.retain(|node, _| is_member(node)));
    }

    /// What the members say about their links to `node`.
    pub(super) fn states_of(&self, node: NodeId) -> impl Iterator<Item = LinkState> {
        self.reports.values().filter_map(move |(_, links)| Some(links.get(&node)?.state))
    }

    pub(super) fn hears(&self, node: NodeId, peer: NodeId) -> bool {
        let link = self.reports.get(&node).and_then(|(_, links)| links.get(&peer));
        node == peer || link.is_some_and(|link| link.state != LinkState::Down)
    }

    /// The links that are down although both ends run. A member that nobody hears has failed or stands still, which its lease settles.
    pub(super) fn cut_links(&mut self, elapsed: Duration, confirmed_after: Duration) -> Vec<BadLink> {
        let is_cut = |peer: NodeId, link: &LinkReport| {
            link.state == LinkState::Broken
                || (link.state == LinkState::Down && self.states_of(peer).any(|state| state == LinkState::Steady))
        };
        let mut cut: Vec<Ends> = self.all().filter(|(_, peer, link)| is_cut(*peer, link)).map(ends).collect();
        cut.sort_unstable();
        cut.dedup();
        self.cut_for.retain(|ends, time| {
            *time = time.saturating_sub(if cut.contains(ends) { Duration::ZERO } else { elapsed / CUT_FADING });
            !time.is_zero()
        });
        let confirm = |ends| {
            let time = self.cut_for.entry(ends).or_default();
            *time = confirmed_after.min(*time + elapsed);
            BadLink { ends, is_confirmed: *time == confirmed_after, is_unusable: true }
        };
        cut.into_iter().map(confirm).collect()
    }

    /// The links that are much slower than those within the fastest majority.
    pub(super) fn slow_links(&mut self, elapsed: Duration) -> Vec<BadLink> {
        let mut round_trips = BTreeMap::<Ends, Option<u32>>::new();
        for reported in self.all() {
            // It is unknown if either end says so.
            let ms = reported.2.round_trip_ms.filter(|_| reported.2.state != LinkState::Down);
            round_trips.entry(ends(reported)).and_modify(|known| *known = ms.min(*known)).or_insert(ms);
        }
        let slow_ms = self.majority_round_trip_ms().map(|ms| ms.saturating_mul(SLOW_FACTOR).max(SLOW_MS));
        let before = std::mem::take(&mut self.slow_for);
        let judge = |(ends, ms): (Ends, Option<u32>)| {
            let (ms, slow_for) = (ms?, before.get(&ends).copied().unwrap_or_default() + elapsed);
            let is_confirmed = slow_for >= SLOW_CONFIRMED_AFTER;
            (ms >= if is_confirmed { slow_ms? / 2 } else { slow_ms? }).then(|| {
                self.slow_for.insert(ends, slow_for);
                BadLink { ends, is_confirmed, is_unusable: ms >= TOO_SLOW_MS }
            })
        };
        round_trips.into_iter().filter_map(judge).collect()
    }

    /// The shortest time in which some member has answers from a majority.
    fn majority_round_trip_ms(&self) -> Option<u32> {
        let of_member = |(_, links): &(Instant, LinkReports)| {
            let heard = links.values().filter(|link| link.state != LinkState::Down);
            let mut round_trips: Vec<u32> = heard.filter_map(|link| link.round_trip_ms).collect();
            round_trips.sort_unstable();
            round_trips.get(links.len().checked_sub(1)? / 2).copied()
        };
        self.reports.values().filter_map(of_member).min()
    }

    fn all(&self) -> impl Iterator<Item = (NodeId, NodeId, &LinkReport)> {
        self.reports.iter().flat_map(|(node, (_, links))| links.iter().map(|(peer, link)| (*node, *peer, link)))
    }
}

fn ends((node, peer, _): (NodeId, NodeId, &LinkReport)) -> Ends {
    [node.min(peer), node.max(peer)]
}
