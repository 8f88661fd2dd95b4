//! A survey asks all shards at once which of many wildcard filters they have retained messages for. Most filters match in few shards
//! or none, and their reads leave the others out.
//!
//! A survey follows the barrier, and a confirmed leader answers it, so "none" is as good as an empty page (K8). One is in flight at a
//! time, so a crowd of subscribers advances as fast as the shards answer. Deliberately absent: time and the network; `receiver` sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::identity::ShardId;

use crate::host::frames::ShardFrame;
use crate::host::io::Keys;
use crate::limits::{SURVEY_BYTES_MAX, SURVEY_FILTERS_MAX};

/// A read, and the shards that may have messages for it.
type Surveyed = (u64, BTreeSet<ShardId>);

#[derive(Debug, Default)]
pub(super) struct Surveys {
    /// The filters for the next surveys, by the numbers of their reads.
    queued: BTreeMap<u64, Arc<str>>,
    in_flight: Option<Survey>,
}

#[derive(Debug, Default)]
struct Survey {
    number: u64,
    filters: Vec<Arc<str>>,
    /// One for each filter.
    reads: Vec<Surveyed>,
    outstanding: BTreeSet<ShardId>,
    /// No shard has answered since before the last [`Surveys::tick`].
    quiet: bool,
}

impl Surveys {
    pub(super) fn join(&mut self, read: u64, filter: Arc<str>) {
        self.queued.insert(read, filter);
    }

    /// The read is no longer wanted.
    pub(super) fn leave(&mut self, read: u64) {
        self.queued.remove(&read);
    }

    /// Begins the next survey if it is due, and returns its requests.
    pub(super) fn begin(&mut self, keys: &Keys, shards: impl FnOnce() -> u16) -> Vec<(ShardId, ShardFrame)> {
        if self.in_flight.is_some() || self.queued.is_empty() {
            return Vec::new();
        }
        let outstanding = (0..shards()).map(ShardId).collect();
        let (mut survey, mut bytes) = (Survey { number: keys.next(), outstanding, ..Survey::default() }, 0);
        while survey.filters.len() < SURVEY_FILTERS_MAX
            && bytes < SURVEY_BYTES_MAX
            && let Some((read, filter)) = self.queued.pop_first()
        {
            bytes += filter.len();
            survey.filters.push(filter);
            survey.reads.push((read, BTreeSet::new()));
        }
        self.in_flight.insert(survey).requests()
    }

    /// A shard has answered. After the last one, returns the result.
    pub(super) fn answered(&mut self, number: u64, shard: ShardId, may_match: &[bool]) -> Vec<Surveyed> {
        if let Some(survey) = self.in_flight.as_mut().filter(|survey| survey.number == number)
            && survey.outstanding.remove(&shard)
        {
            survey.quiet = false;
            for ((_, shards), may_match) in survey.reads.iter_mut().zip(may_match) {
                shards.extend(may_match.then_some(shard));
            }
        }
        self.in_flight.take_if(|survey| survey.outstanding.is_empty()).map_or_else(Vec::new, |survey| survey.reads)
    }

    /// The request in flight to the leader of a shard.
    pub(super) fn unanswered_by(&self, shard: ShardId) -> Option<ShardFrame> {
        self.in_flight.as_ref().filter(|survey| survey.outstanding.contains(&shard)).map(|survey| survey.request(shard))
    }

    /// Called at intervals: returns the requests to repeat.
    pub(super) fn tick(&mut self) -> Vec<(ShardId, ShardFrame)> {
        let Some(survey) = &mut self.in_flight else { return Vec::new() };
        if std::mem::replace(&mut survey.quiet, true) { survey.requests() } else { Vec::new() }
    }
}

impl Survey {
    fn requests(&self) -> Vec<(ShardId, ShardFrame)> {
        self.outstanding.iter().map(|shard| (*shard, self.request(*shard))).collect()
    }

    fn request(&self, shard: ShardId) -> ShardFrame {
        ShardFrame::Survey { shard, number: self.number, filters: self.filters.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_survey_ends_when_all_shards_have_answered_and_is_repeated_only_without_progress() {
        let (mut surveys, keys) = (Surveys::default(), Keys::default());
        (7..=9).for_each(|read| surveys.join(read, "a/#".into()));
        surveys.leave(9);
        let requests = surveys.begin(&keys, || 2);
        assert_eq!(surveys.tick(), []);
        assert_eq!(surveys.answered(1, ShardId(0), &[false, true]), []);
        assert_eq!(surveys.answered(2, ShardId(1), &[true, true]), [], "of another survey");
        assert_eq!(surveys.tick(), []);
        assert_eq!(surveys.tick(), requests[1..]);
        let found = surveys.answered(1, ShardId(1), &[false, false]);
        assert_eq!(found, [(7, BTreeSet::new()), (8, BTreeSet::from([ShardId(0)]))]);
        assert_eq!(surveys.begin(&keys, || 2), []);
    }

    #[test]
    fn k13_one_survey_of_bounded_size_is_in_flight() {
        for (bytes, fitting) in [(1, SURVEY_FILTERS_MAX), (SURVEY_BYTES_MAX / 2, 2)] {
            let (mut surveys, keys) = (Surveys::default(), Keys::default());
            (0..=fitting as u64).for_each(|read| surveys.join(read, "a".repeat(bytes).into()));
            for (number, size) in [(1, fitting), (2, 1)] {
                assert_eq!([(); 2].map(|()| surveys.begin(&keys, || 1).len()), [1, 0]);
                assert_eq!(surveys.answered(number, ShardId(0), &vec![false; size]).len(), size);
            }
        }
    }
}
