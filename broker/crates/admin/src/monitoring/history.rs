//! `GET /api/v1/history`: rates and levels of the last day. Each node samples its own at the same moments of wall time, and the
//! node that is asked adds them up. For a node that is gone or has restarted, it has copies.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use axum::response::{IntoResponse as _, Response};
use mqtt_admin_api::monitoring::{History, HistoryPoint, HistoryQuery};
use serde::{Deserialize, Serialize};

use super::limits::{COPIED_SAMPLES_MAX, HISTORY_NODES_MAX, HISTORY_POINTS_MAX, SAMPLE_DELAY_MS, SAMPLE_MS};
use super::{MemberQuestion, ask_all};
use crate::limits::{HISTORY_SECONDS_DEFAULT, HISTORY_SECONDS_MAX};
use crate::{Parameters, Shared, SharedState, bad_request};

/// Messages received, sent and dropped, CONNECT packets refused, bytes received and sent.
pub(super) type Counts = [u64; 6];

/// What a node has at a moment.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Levels {
    pub clients: u64,
    /// In the shards that it leads.
    pub queued_messages: u64,
    pub shards_led: u16,
    pub shards: u16,
    pub members: u16,
}

/// What a node has counted in a time that ends at `at_ms`, and what it had at the end.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Share {
    at_ms: u64,
    /// The length of that time, in samples.
    samples: u32,
    /// The node has run and counted for all of it.
    is_whole: bool,
    counts: Counts,
    levels: Levels,
}

/// The samples of this node, and copies of those of the others.
pub(super) struct Samples {
    name: String,
    /// By node, oldest first.
    rings: BTreeMap<String, VecDeque<Share>>,
    /// The time of the last sample of this process, and what it had counted by then.
    last: Option<(u64, Counts)>,
}

/// Which samples a node has.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Held {
    /// By its clock. It takes only samples of the day before.
    now_ms: u64,
    /// The times of the first and the last, by node.
    spans: BTreeMap<String, (u64, u64)>,
}

/// Samples by node, each next to those that the receiver has by then.
pub(super) type Copies = BTreeMap<String, Vec<Share>>;

/// The steps between two moments. Steps end at multiples of their length, and the last one at `to_ms`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Period {
    from_ms: u64,
    to_ms: u64,
    step_ms: u64,
}

pub(super) async fn list(State(shared): SharedState, asked: Parameters<HistoryQuery>) -> Response {
    let seconds = asked.ok().map(|Query(asked)| asked.seconds.unwrap_or(HISTORY_SECONDS_DEFAULT));
    let Some(seconds) = seconds.filter(|seconds| (1..=HISTORY_SECONDS_MAX).contains(seconds)) else {
        return bad_request(&format!("write ?seconds=N, from 1 to {HISTORY_SECONDS_MAX}"));
    };
    let period = Period::last(seconds, shared.node.clock.wall_ms());
    let (points, missing) = of_all_nodes(&shared, period).await;
    Json(History { step_seconds: period.step_ms / 1_000, points, missing }).into_response()
}

/// The points of a period, and the nodes that have not answered.
pub(super) async fn of_all_nodes(shared: &Arc<Shared>, period: Period) -> (Vec<HistoryPoint>, Vec<String>) {
    let answers = ask_all::<Vec<Share>>(shared, MemberQuestion::History(period)).await;
    let points = shared.node.monitor.memory().samples.points(period, answers.given);
    (points, answers.missing)
}

impl Samples {
    pub(super) fn new(name: &str) -> Samples {
        Samples { name: name.to_owned(), rings: BTreeMap::new(), last: None }
    }

    /// Notes what was `counted` since the start, at a multiple of [`SAMPLE_MS`].
    pub(super) fn add(&mut self, at_ms: u64, counted: Counts, levels: Levels) {
        self.rings.retain(|name, ring| {
            // The wall clock may have been set back.
            while ring.pop_back_if(|last| last.at_ms > at_ms || (last.at_ms == at_ms && *name == self.name)).is_some() {
            }
            while ring.pop_front_if(|first| first.at_ms <= day_before(at_ms)).is_some() {}
            !ring.is_empty()
        });
        let (last_ms, before) = self.last.replace((at_ms, counted)).unwrap_or((at_ms, Counts::default()));
        let samples = (at_ms.saturating_sub(last_ms) / SAMPLE_MS) as u32;
        let counts = std::array::from_fn(|at| counted[at].saturating_sub(before[at]));
        let sample = Share { at_ms, samples: samples.max(1), is_whole: samples > 0, counts, levels };
        self.rings.entry(self.name.clone()).or_default().push_back(sample);
    }

    /// One share for each step in which this node has a sample.
    pub(super) fn shares(&self, period: Period) -> Vec<Share> {
        self.rings.get(&self.name).map(|ring| period.shares(ring)).unwrap_or_default()
    }

    /// Whether a node should have taken another sample since the last one that was copied.
    pub(super) fn is_due(&self, name: &str, now_ms: u64) -> bool {
        let to_ms = now_ms / SAMPLE_MS * SAMPLE_MS;
        let from_ms = self.rings.get(name).and_then(VecDeque::back).map_or(day_before(to_ms), |last| last.at_ms);
        from_ms < to_ms && self.has_room_for(name)
    }

    pub(super) fn held(&self, now_ms: u64) -> Held {
        let spans = self
            .rings
            .iter()
            .filter_map(|(name, ring)| Some((name.clone(), (ring.front()?.at_ms, ring.back()?.at_ms))));
        Held { now_ms, spans: spans.collect() }
    }

    /// Some of the samples that another node lacks.
    pub(super) fn beyond(&self, Held { now_ms, spans }: &Held) -> Copies {
        let (mut copies, mut room) = (Copies::new(), COPIED_SAMPLES_MAX);
        for (name, ring) in &self.rings {
            let (first_ms, last_ms) = match spans.get(name) {
                Some(span) => *span,
                None if spans.len() < HISTORY_NODES_MAX => (0, 0),
                None => continue,
            };
            let later = ring.range(ring.partition_point(|sample| sample.at_ms <= last_ms)..);
            let earlier = ring.range(..ring.partition_point(|sample| sample.at_ms < first_ms)).rev();
            let is_wanted = |sample: &&Share| day_before(*now_ms) < sample.at_ms && sample.at_ms <= *now_ms;
            let samples: Vec<Share> = later.chain(earlier).filter(is_wanted).take(room).copied().collect();
            room -= samples.len();
            copies.insert(name.clone(), samples);
        }
        copies
    }

    /// Returns how many of the samples were new.
    pub(super) fn keep(&mut self, copies: Copies) -> usize {
        let mut kept = 0;
        for (name, samples) in copies {
            if samples.is_empty() || !self.has_room_for(&name) {
                continue;
            }
            let ring = self.rings.entry(name).or_default();
            for sample in samples {
                if let Err(place) = ring.binary_search_by_key(&sample.at_ms, |known| known.at_ms) {
                    ring.insert(place, sample);
                    kept += 1;
                }
            }
        }
        kept
    }

    fn has_room_for(&self, name: &str) -> bool {
        self.rings.len() < HISTORY_NODES_MAX || self.rings.contains_key(name)
    }

    /// Adds up what the nodes have `answered`, and the copies where those cover more of a step.
    fn points(&self, period: Period, mut answered: Vec<(String, Vec<Share>)>) -> Vec<HistoryPoint> {
        // This node's own answer has no name until its log is read.
        answered.retain(|(name, _)| !name.is_empty());
        answered.extend(self.rings.iter().map(|(name, ring)| (name.clone(), period.shares(ring))));
        let mut fullest = BTreeMap::new();
        for (name, shares) in &answered {
            for share in shares {
                let known = fullest.entry((name, share.at_ms)).or_insert(*share);
                if share.samples > known.samples {
                    *known = *share;
                }
            }
        }
        period.points(fullest.into_values())
    }
}

fn day_before(at_ms: u64) -> u64 {
    at_ms.saturating_sub(HISTORY_SECONDS_MAX * 1_000)
}

impl Period {
    /// The last `seconds` for which every node has its samples.
    pub(super) fn last(seconds: u64, now_ms: u64) -> Period {
        let step_ms = (seconds * 1_000).div_ceil(HISTORY_POINTS_MAX).next_multiple_of(SAMPLE_MS);
        let to_ms = now_ms.saturating_sub(SAMPLE_DELAY_MS) / SAMPLE_MS * SAMPLE_MS;
        let length_ms = (seconds * 1_000).next_multiple_of(step_ms);
        Period { from_ms: to_ms.next_multiple_of(step_ms).saturating_sub(length_ms), to_ms, step_ms }
    }

    /// The end of the step that a moment is in.
    fn end_of(self, at_ms: u64) -> u64 {
        at_ms.checked_next_multiple_of(self.step_ms).unwrap_or(at_ms).min(self.to_ms)
    }

    /// One share for each step in which a node has a sample.
    fn shares(self, ring: &VecDeque<Share>) -> Vec<Share> {
        let mut shares: Vec<Share> = Vec::new();
        for sample in ring.iter().filter(|sample| self.from_ms < sample.at_ms && sample.at_ms <= self.to_ms) {
            let at_ms = self.end_of(sample.at_ms);
            // If the node has ended within the step, others have its clients and shards by the end.
            let levels = match sample.at_ms == at_ms {
                true => sample.levels,
                false => Levels { clients: 0, queued_messages: 0, shards_led: 0, ..sample.levels },
            };
            match shares.last_mut().filter(|share| share.at_ms == at_ms) {
                None => shares.push(Share { at_ms, levels, ..*sample }),
                Some(share) => {
                    share.counts = std::array::from_fn(|at| share.counts[at] + sample.counts[at]);
                    share.samples += sample.samples;
                    share.is_whole &= sample.is_whole;
                    share.levels = levels;
                }
            }
        }
        shares
    }

    /// A point for each step from the first that any node knows.
    fn points(self, shares: impl Iterator<Item = Share>) -> Vec<HistoryPoint> {
        let mut by_step = BTreeMap::<u64, Vec<Share>>::new();
        shares.for_each(|share| by_step.entry(share.at_ms).or_default().push(share));
        let first_ms = by_step.keys().next().copied().unwrap_or(u64::MAX);
        let begins = (self.from_ms..self.to_ms).step_by(self.step_ms as usize);
        let steps = begins.map(|begin_ms| (begin_ms, self.end_of(begin_ms + 1))).filter(|(_, end)| *end >= first_ms);
        // The number of nodes in the step before; `None` if that was incomplete.
        let mut nodes_before = Some(0);
        let point = |(begin_ms, at_ms): (u64, u64)| {
            let shares = by_step.get(&at_ms).map_or(&[][..], Vec::as_slice);
            let point = match shares {
                [] => HistoryPoint { at_ms, ..HistoryPoint::default() },
                _ => point_of(at_ms, (at_ms - begin_ms) / SAMPLE_MS, shares, nodes_before),
            };
            nodes_before = point.complete.then_some(shares.len());
            point
        };
        steps.map(point).collect()
    }
}

fn point_of(at_ms: u64, samples: u64, shares: &[Share], nodes_before: Option<usize>) -> HistoryPoint {
    let sum = |level: fn(&Levels) -> u64| shares.iter().map(|share| level(&share.levels)).sum::<u64>();
    let most = |level: fn(&Levels) -> u16| shares.iter().map(|share| u64::from(level(&share.levels))).max();
    let rate = |at: usize| {
        let seconds = |share: &Share| (u64::from(share.samples.max(1)) * SAMPLE_MS / 1_000) as f64;
        let rate: f64 = shares.iter().map(|share| share.counts[at] as f64 / seconds(share)).sum();
        Some((rate * 1_000.0).round() / 1_000.0)
    };
    let whole = shares.iter().filter(|share| share.is_whole && u64::from(share.samples) >= samples).count();
    // A node that starts for the first time has missed nothing, and the first nodes need not wait for the others.
    let has_all_of_each = whole == shares.len() || nodes_before == Some(whole);
    let has_all_nodes =
        Some(shares.len() as u64) >= most(|levels| levels.members) || (nodes_before, whole) == (Some(0), 0);
    let led = sum(|levels| levels.shards_led.into());
    HistoryPoint {
        at_ms,
        complete: has_all_of_each && has_all_nodes,
        clients: Some(sum(|levels| levels.clients)),
        received_per_second: rate(0),
        sent_per_second: rate(1),
        dropped_per_second: rate(2),
        refused_per_second: rate(3),
        bytes_received_per_second: rate(4),
        bytes_sent_per_second: rate(5),
        queued_messages: (led > 0 && Some(led) == most(|levels| levels.shards))
            .then(|| sum(|levels| levels.queued_messages)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One of two nodes, which receives five messages a second from one sample to another.
    fn node(samples: std::ops::RangeInclusive<u64>) -> Samples {
        named("a", samples)
    }

    fn named(name: &str, samples: std::ops::RangeInclusive<u64>) -> Samples {
        let (mut node, first) = (Samples::new(name), *samples.start());
        let levels = Levels { clients: 3, queued_messages: 7, shards_led: 2, shards: 4, members: 2 };
        samples.for_each(|sample| node.add(sample * SAMPLE_MS, [50 * (sample - first + 1), 0, 0, 0, 0, 0], levels));
        node
    }

    fn points(seconds: u64, last_sample: u64, nodes: &[Samples]) -> Vec<HistoryPoint> {
        let period = Period::last(seconds, last_sample * SAMPLE_MS + SAMPLE_DELAY_MS);
        period.points(nodes.iter().flat_map(|node| node.shares(period)))
    }

    fn copy(from: &Samples, to: &mut Samples, sample: u64) {
        while to.keep(from.beyond(&to.held(sample * SAMPLE_MS))) == COPIED_SAMPLES_MAX {}
    }

    #[test]
    fn the_past_stays_the_same_when_a_node_dies_and_when_each_has_restarted() {
        let (mut a, b) = (named("a", 1..=5_000), named("b", 1..=5_000));
        let period = Period::last(86_400, 5_000 * SAMPLE_MS + SAMPLE_DELAY_MS);
        let answer = || vec![("b".to_owned(), b.shares(period))];
        let before = a.points(period, answer());
        assert_eq!(before.last().unwrap().clients, Some(6));
        copy(&b, &mut a, 5_000);
        assert_eq!(a.points(period, answer()), before, "nothing counts twice");
        assert_eq!(a.points(period, Vec::new()), before);

        let (mut new_b, mut new_a) = (named("b", 5_003..=5_004), Samples::new("a"));
        copy(&a, &mut new_b, 5_004);
        copy(&new_b, &mut new_a, 5_004);
        assert_eq!(new_a.points(period, Vec::new()), before);
        assert_eq!(["a", "b"].map(|name| new_a.is_due(name, 5_004 * SAMPLE_MS)), [true, false]);
    }

    #[test]
    fn copies_are_bounded_in_nodes_and_age() {
        let mut a = node(1..=2);
        (0..2 * HISTORY_NODES_MAX).for_each(|other| copy(&named(&other.to_string(), 1..=2), &mut a, 2));
        assert_eq!(a.rings.len(), HISTORY_NODES_MAX);
        a.add(2 * SAMPLE_MS + HISTORY_SECONDS_MAX * 1_000, Counts::default(), Levels::default());
        assert_eq!(a.rings.len(), 1);
    }

    #[test]
    fn the_shares_of_nodes_add_up_and_a_point_that_lacks_one_says_so() {
        let points = points(3_600, 1_005, &[node(1_001..=1_004), node(1_003..=1_004)]);
        let seen: Vec<_> =
            points.iter().map(|point| (point.complete, point.received_per_second, point.queued_messages)).collect();
        let (alone, both) = ((false, Some(5.0), None), (true, Some(10.0), Some(14)));
        assert_eq!(seen, [(true, Some(5.0), None), alone, (false, Some(10.0), Some(14)), both, (false, None, None)]);
        assert_eq!((points[3].at_ms, points[3].clients), (1_004 * SAMPLE_MS, Some(6)));
    }

    #[test]
    fn the_start_of_a_cluster_lacks_nothing_and_the_restart_of_a_node_does() {
        let complete = |seconds, nodes: &[Samples]| {
            Vec::from_iter(points(seconds, 1_004, nodes).iter().map(|point| point.complete))
        };
        assert_eq!(complete(3_600, &[node(1_001..=1_004), node(1_001..=1_004)]), [true; 4]);
        assert_eq!(complete(3_600, &[node(1_001..=1_004), node(1_002..=1_004)]), [true; 4]);
        assert_eq!(complete(86_400, &[node(1_001..=1_004), node(1_002..=1_004)]), [true]);
        let restarted = [node(1_001..=1_004), node(1_001..=1_002), node(1_003..=1_004)];
        assert_eq!(complete(3_600, &restarted), [true, true, false, true]);
    }

    #[test]
    fn a_day_is_kept_and_any_time_has_a_bounded_number_of_points_with_the_same_rate() {
        let nodes = [node(1..=20_005), node(1..=20_005)];
        assert_eq!(nodes[0].rings["a"].len() as u64, HISTORY_SECONDS_MAX * 1_000 / SAMPLE_MS);
        for (seconds, count) in [(1, 1), (3_600, 360), (3_601, 181), (86_400, 360)] {
            let points = points(seconds, 20_005, &nodes);
            assert_eq!((points.len(), points[count - 1].at_ms), (count, 20_005 * SAMPLE_MS), "{seconds}");
            assert!(points.iter().all(|point| point.complete && point.received_per_second == Some(10.0)), "{seconds}");
        }
    }

    #[test]
    fn a_late_sample_is_no_peak_and_a_clock_that_is_set_back_leaves_the_order() {
        let mut late = node(1..=2);
        late.add(5 * SAMPLE_MS, [250, 0, 0, 0, 0, 0], Levels::default());
        assert_eq!(points(10, 5, std::slice::from_ref(&late))[0].received_per_second, Some(5.0));
        late.add(2 * SAMPLE_MS, [300, 0, 0, 0, 0, 0], Levels::default());
        assert_eq!(late.rings["a"].iter().map(|sample| sample.at_ms / SAMPLE_MS).collect::<Vec<_>>(), [1, 2]);
    }
}
