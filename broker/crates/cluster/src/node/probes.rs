//! Measures this node's links to the other members: whether each is steady, and its round trip.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use mqtt_model::identity::{NodeId, NodeIncarnation};
use tokio::time::Instant;

use crate::control::fitness::{LinkReport, LinkReports, LinkState};
use crate::control::rpc::{ControlRequest, ControlResponse, ProbeAnswer};
use crate::node::ClusterNode;

/// A link is probed at every so many beats.
const PROBE_BEATS: u64 = 5;
/// The same for one that nobody suspects and whose last round trip was below [`CALM_ROUND_TRIP`].
const CALM_PROBE_BEATS: u64 = 20;
const CALM_ROUND_TRIP: Duration = Duration::from_millis(25);
/// The round trip of a link is the shortest of this time. A probe also times out after it.
const WINDOW: Duration = Duration::from_secs(3);
/// A link is steady when its peer has been heard for this long.
const STEADY_AFTER: Duration = Duration::from_secs(1);
/// Without an answer for this long, a link may have lost a large packet.
const OVERDUE_AFTER: Duration = Duration::from_millis(600);
/// A link that closed while its peer was heard counts as down for this long, however soon it is up again.
const BROKEN_FOR: Duration = Duration::from_secs(1);
/// A link lags if a probe takes this long while that of another link takes less than [`CALM_ROUND_TRIP`].
const LAGGING_ROUND_TRIP: Duration = Duration::from_millis(200);
/// A link that drops large packets seems good until one is sent. So suspect links get a probe that fills a jumbo frame.
static PADDING: [u8; 9_000] = [0; _];
const PADDING_INTERVAL: Duration = Duration::from_secs(2);
/// A probe may wait for so many turns of each end's cluster thread, which say nothing about the link.
const TURNS_PER_PROBE: u32 = 8;
/// If either thread lags more, the round trip of the link is unknown.
const LAG_MAX: Duration = Duration::from_millis(25);
/// Fewer slow answers within [`WINDOW`] may be due to one pause.
const LASTING_SAMPLES: usize = 4;
/// The lag is an average over about so many beats.
const LAG_BEATS: u32 = 8;

#[derive(Default)]
pub(super) struct Probes {
    links: BTreeMap<NodeId, ProbedLink>,
    /// When each link has last closed while its peer was heard, and its two ends.
    breaks: BTreeMap<NodeId, (Instant, [NodeIncarnation; 2])>,
    /// How late the beats of this node are.
    lag: Duration,
}

#[derive(Default)]
struct ProbedLink {
    heard_since: Option<Instant>,
    /// The peer was heard on this link, and is no longer.
    is_silent: bool,
    /// When each recent answer came, and its round trip.
    samples: VecDeque<(Instant, Duration)>,
    /// When the first probe after the last answer was sent.
    unanswered_since: Option<Instant>,
    padded_at: Option<Instant>,
    last_answer: ProbeAnswer,
}

impl Probes {
    pub(super) fn link_down(&mut self, me: NodeIncarnation, peer: NodeIncarnation) {
        self.breaks.retain(|_, (at, _)| at.elapsed() < BROKEN_FOR);
        if self.links.remove(&peer.node).is_some_and(|link| link.heard_since.is_some()) {
            self.breaks.insert(peer.node, (Instant::now(), [me, peer]));
        }
    }

    /// This node closes all its links to begin a new incarnation, so none of them counts as broken.
    pub(super) fn begin_incarnation(&mut self) {
        self.links.clear();
    }

    /// Whether the link has just closed although both ends run on. A peer that hears nothing does that, and cannot report it.
    fn has_broken(&self, me: NodeIncarnation, peer: NodeIncarnation) -> bool {
        self.breaks.get(&peer.node).is_some_and(|(at, ends)| at.elapsed() < BROKEN_FOR && *ends == [me, peer])
    }

    /// Whether a node answers much more slowly than another has just done.
    pub(super) fn lags(&self, node: NodeId) -> bool {
        let is_prompt = |link: &ProbedLink| {
            link.samples
                .back()
                .is_some_and(|(at, round_trip)| at.elapsed() < OVERDUE_AFTER && *round_trip < CALM_ROUND_TRIP)
        };
        let is_late = |link: &ProbedLink| {
            let last = link.samples.back().map(|(_, round_trip)| *round_trip);
            link.unanswered_since.map(|since| since.elapsed()).max(last) >= Some(LAGGING_ROUND_TRIP)
        };
        self.links.get(&node).is_some_and(is_late)
            && self.links.iter().any(|(other, link)| *other != node && is_prompt(link))
    }

    /// The round trip to a node, with the time that both ends take.
    pub(super) fn round_trip(&self, node: NodeId) -> Option<Duration> {
        let link = self.links.get(&node)?;
        let shortest = link.samples.iter().map(|(_, round_trip)| *round_trip).min();
        shortest.or_else(|| link.overdue_for().map(|time| time.min(WINDOW)))
    }

    /// The same, unless it is slow and may not stay so.
    pub(super) fn lasting_round_trip(&self, node: NodeId) -> Option<Duration> {
        let samples = self.links.get(&node)?.samples.len();
        self.round_trip(node)
            .filter(|time| *time < CALM_ROUND_TRIP || *time >= OVERDUE_AFTER || samples >= LASTING_SAMPLES)
    }

    pub(super) fn lag(&self) -> Duration {
        self.lag
    }

    /// Whether a node has lately answered that it would take over shards.
    pub(super) fn is_fit(&self, node: NodeId) -> bool {
        self.links.get(&node).is_some_and(|link| link.last_answer.is_fit && !link.samples.is_empty())
    }

    /// The part of the round trip that is certainly due to the network.
    fn network_delay(&self, node: NodeId) -> Option<Duration> {
        let peer_lag = Duration::from_millis(self.links.get(&node)?.last_answer.lag_ms.into());
        let round_trip = self.round_trip(node).filter(|_| self.lag.max(peer_lag) <= LAG_MAX)?;
        Some(round_trip.saturating_sub((self.lag + peer_lag) * TURNS_PER_PROBE))
    }

    /// The padding of the probe that is to be sent at this beat, if one is.
    fn due(&mut self, node: NodeId, beat: u64, is_suspect: bool, now: Instant) -> Option<Bytes> {
        // Then the other links tell whether that link is at fault, or all links of one of its ends.
        let is_suspect = is_suspect || self.links.values().any(ProbedLink::has_stalled);
        let link = self.links.entry(node).or_default();
        let is_calm = !is_suspect
            && link.unanswered_since.is_none()
            && link.samples.back().is_some_and(|(_, last)| *last < CALM_ROUND_TRIP);
        if !beat.is_multiple_of(if is_calm { CALM_PROBE_BEATS } else { PROBE_BEATS }) {
            return None;
        }
        link.unanswered_since.get_or_insert(now);
        if !is_suspect || link.padded_at.is_some_and(|at| now < at + PADDING_INTERVAL) {
            return Some(Bytes::new());
        }
        link.padded_at = Some(now);
        Some(Bytes::from_static(&PADDING))
    }

    fn answered(&mut self, node: NodeId, sent: Instant, answer: ProbeAnswer) {
        let Some(link) = self.links.get_mut(&node) else { return };
        link.samples.push_back((Instant::now(), sent.elapsed()));
        link.unanswered_since = None;
        link.last_answer = ProbeAnswer { padding: Bytes::new(), ..answer };
    }
}

impl ProbedLink {
    fn has_stalled(&self) -> bool {
        self.is_silent || self.overdue_for().is_some()
    }

    fn overdue_for(&self) -> Option<Duration> {
        Some(self.unanswered_since?.elapsed()).filter(|time| *time >= OVERDUE_AFTER)
    }
}

impl ClusterNode {
    /// Called at each beat, which was due at `due`.
    pub(super) fn probe_links(&self, beat: u64, due: Instant) {
        let (mut probes, now) = (self.probes.borrow_mut(), Instant::now());
        probes.lag = (probes.lag * (LAG_BEATS - 1) + now.duration_since(due)) / LAG_BEATS;
        for node in self.links.nodes() {
            let link = probes.links.entry(node).or_default();
            let hears = self.links.hears(node);
            link.is_silent = !hears && (link.is_silent || link.heard_since.is_some());
            link.heard_since = hears.then(|| link.heard_since.unwrap_or(now));
            link.samples.retain(|(at, _)| now < *at + WINDOW);
        }
        if !beat.is_multiple_of(PROBE_BEATS) {
            return;
        }
        let is_own_suspect = !self.has_lease() || self.is_suspect(self.myself().node);
        for node in self.links.nodes() {
            let Some(padding) = probes.due(node, beat, is_own_suspect || self.is_suspect(node), now) else { continue };
            self.spawn(|this| async move {
                let sent = Instant::now();
                let reply = this.ask_node(node, &ControlRequest::Probe { padding }, WINDOW).await;
                if let Some(ControlResponse::Probed(answer)) = reply {
                    this.probes.borrow_mut().answered(node, sent, answer);
                }
            });
        }
    }

    pub(super) fn answer_probe(&self, padding: Bytes) -> ProbeAnswer {
        ProbeAnswer { lag_ms: self.probes.borrow().lag.as_millis() as u32, is_fit: self.is_fit(), padding }
    }

    /// Whether this node hears that incarnation of a member, on a link that has not just broken.
    pub(super) fn has_working_link(&self, peer: NodeIncarnation) -> bool {
        self.links.peer(peer.node) == Some(peer.incarnation)
            && self.links.hears(peer.node)
            && !self.probes.borrow().has_broken(self.myself(), peer)
    }

    /// This node's links to all other members.
    pub(super) fn link_reports(&self) -> LinkReports {
        let (probes, me, control) = (self.probes.borrow(), self.myself().node, self.control().unwrap_or_default());
        let report = |node: NodeId| {
            let heard_since = probes.links.get(&node).and_then(|link| link.heard_since);
            let is_prompt = self.links.silence(node).is_some_and(|silence| silence.observed_ms == 0);
            let peer = self.links.peer(node).map(|incarnation| NodeIncarnation { node, incarnation });
            let state = match heard_since {
                _ if !self.links.hears(node) => LinkState::Down,
                _ if peer.is_some_and(|peer| probes.has_broken(self.myself(), peer)) => LinkState::Broken,
                Some(since) if is_prompt && since.elapsed() >= STEADY_AFTER => LinkState::Steady,
                _ => LinkState::Unsteady,
            };
            (
                node,
                LinkReport { state, round_trip_ms: probes.network_delay(node).map(|delay| delay.as_millis() as u32) },
            )
        };
        control.members.keys().copied().filter(|node| *node != me).map(report).collect()
    }
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::Incarnation;
    use tokio::time::advance;

    use super::*;

    const PEER: NodeId = NodeId(2);

    #[test]
    fn a_link_that_closes_for_a_new_incarnation_has_not_broken() {
        for is_new in [false, true] {
            let [me, peer] = [NodeId(1), PEER].map(|node| NodeIncarnation { node, incarnation: Incarnation(2) });
            let mut probes = Probes::default();
            probes.links.entry(PEER).or_default().heard_since = Some(Instant::now());
            if is_new {
                probes.begin_incarnation();
            }
            probes.link_down(me, peer);
            assert_eq!(probes.has_broken(me, peer), !is_new);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_lag_of_either_end_is_not_taken_for_a_slow_link() {
        for (own_lag_ms, lag_ms, delay_ms) in [(0, 0, Some(300)), (5, 10, Some(180)), (0, 26, None), (26, 0, None)] {
            let (mut probes, sent) =
                (Probes { lag: Duration::from_millis(own_lag_ms), ..Probes::default() }, Instant::now());
            probes.due(PEER, 0, false, sent);
            advance(Duration::from_millis(300)).await;
            probes.answered(PEER, sent, ProbeAnswer { lag_ms, ..ProbeAnswer::default() });
            assert_eq!(probes.network_delay(PEER), delay_ms.map(Duration::from_millis));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_round_trip_lasts_once_several_answers_have_had_it() {
        let (mut probes, slow) = (Probes::default(), Duration::from_millis(200));
        for answers in 1..=LASTING_SAMPLES {
            let sent = Instant::now();
            probes.due(PEER, 0, false, sent);
            advance(slow).await;
            probes.answered(PEER, sent, ProbeAnswer::default());
            assert_eq!(probes.lasting_round_trip(PEER), (answers == LASTING_SAMPLES).then_some(slow));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_link_lags_only_beside_one_that_has_just_answered_promptly() {
        let (mut probes, other, sent) = (Probes::default(), NodeId(3), Instant::now());
        [PEER, other].into_iter().for_each(|node| _ = probes.due(node, 0, false, sent));
        probes.answered(other, sent, ProbeAnswer::default());
        for lags in [false, true, true, false] {
            assert_eq!([probes.lags(PEER), probes.lags(other)], [lags, false]);
            advance(LAGGING_ROUND_TRIP).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_unanswered_probe_has_all_links_tried_with_large_packets_at_intervals() {
        let (mut probes, other) = (Probes::default(), NodeId(3));
        assert_eq!(probes.due(PEER, 0, false, Instant::now()), Some(Bytes::new()));
        advance(OVERDUE_AFTER).await;
        assert_eq!(probes.round_trip(PEER), Some(OVERDUE_AFTER));
        assert_eq!(
            [(); 2].map(|()| probes.due(other, PROBE_BEATS, false, Instant::now()).unwrap().len()),
            [PADDING.len(), 0]
        );
    }
}
