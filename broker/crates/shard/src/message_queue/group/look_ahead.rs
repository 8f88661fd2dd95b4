//! What a group reads next. From cluster version 5 on, it looks past a full window if that holds nothing for one of its members: it
//! [parks](crate::message_queue::parked) the messages that no member matches, and the further ones of *hot* topics.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mqtt_model::filters::overlaps;
use mqtt_model::presence::{is_client_event, order_key};

use super::{Group, Job};
use crate::limits;
use crate::message_queue::parked::Deliveries;
use crate::queue::QueueTotals;

/// Topics are hot if they leave the others at most one part in so many of the waiting messages.
const QUIET_PARTS: usize = 4;

/// The hot topics, each with the offset of its newest message in the window.
pub(crate) type HotTopics = BTreeMap<Arc<str>, u64>;

impl Group {
    /// The offset from which to read in a partition with this end: that of a parked message which is wanted, or else the position.
    pub(crate) fn next_read(&mut self, end: u64) -> Option<u64> {
        self.parked.match_filters(self.seats.values().map(|seat| &seat.filter));
        let parked = self.parked.wanted(&self.waiting).next().map(|(offset, _)| offset);
        parked.or((self.state.next < end && !self.parked.is_full()).then_some(self.state.next))
    }

    /// The parked topics that are wanted and have a message below an offset.
    pub(crate) fn wanted_topics(&self, below: u64) -> BTreeSet<Arc<str>> {
        let wanted = self.parked.wanted(&self.waiting).take_while(|(offset, _)| *offset < below);
        wanted.map(|(_, topic)| topic.clone()).collect()
    }

    /// Called when the members have all that they can get and the window has no room. `Some`: it reads one more run all the same.
    pub(crate) fn look_ahead(
        &mut self,
        totals: &mut QueueTotals,
        plenty_bytes: usize,
        work: &mut usize,
    ) -> Option<HotTopics> {
        let has_idle_member = self.seats.values().any(|seat| seat.in_flight == 0 && seat.receive_maximum > 0);
        let is_oldest_unmatched = self.waiting_jobs().next().is_some_and(|(_, job)| !self.matches(&job.topic));
        if self.seats.is_empty() {
            return None;
        }
        if has_idle_member || is_oldest_unmatched {
            *work += self.waiting.len() / 4;
            self.park_unmatched(totals);
        }
        // A few slow messages must not stop the group while the shard is short of memory.
        let has_only_slow = self.waiting.is_empty() && self.window_bytes < limits::RUN_BYTES_MAX;
        if has_only_slow || self.may_read(totals, plenty_bytes) {
            return Some(HotTopics::new());
        }
        // A member may be idle because the partition has nothing for its filter, while the others take all that is read.
        let in_flight_bytes =
            || self.window_bytes - self.waiting_jobs().map(|(_, job)| job.queued.size()).sum::<usize>();
        let has_memory = || in_flight_bytes() < 2 * limits::GROUP_WINDOW_BYTES_MAX;
        (has_idle_member && has_memory()).then(|| self.hot_topics())?
    }

    fn waiting_jobs(&self) -> impl Iterator<Item = (u64, &Job)> {
        self.window.iter().filter(|(_, job)| job.lease.is_none())
    }

    pub(super) fn matches(&self, topic: &str) -> bool {
        self.seats.values().any(|seat| overlaps(&seat.filter, topic))
    }

    /// A topic without a member has no lease either, so all its messages leave the window.
    fn park_unmatched(&mut self, totals: &mut QueueTotals) {
        if self.parked.is_full() {
            return;
        }
        let is_unmatched = |topic: &str| self.topics.count(&order_key(topic)) == 0 && !self.matches(topic);
        let unmatched: Vec<u64> =
            self.waiting_jobs().filter(|(_, job)| is_unmatched(&job.topic)).map(|(offset, _)| offset).collect();
        for offset in unmatched {
            if let Some(Job { queued, topic, failures, attempts, .. }) = self.finish(offset, totals) {
                self.parked.add(&topic, offset, queued.size(), Deliveries { failures, attempts });
            }
        }
    }

    /// `None` if the window has more topics than members: then one passes to the idle member, and nothing is read twice.
    fn hot_topics(&self) -> Option<HotTopics> {
        let mut topics: BTreeMap<&Arc<str>, (usize, u64)> = BTreeMap::new();
        for (offset, job) in self.waiting_jobs() {
            let (bytes, last) = topics.entry(&job.topic).or_default();
            (*bytes, *last) = (*bytes + job.queued.size(), offset);
        }
        let (total, members) = (topics.values().map(|(bytes, _)| bytes).sum::<usize>(), self.members());
        let mut hot: Vec<_> =
            topics.into_iter().filter(|(_, (bytes, _))| bytes * QUIET_PARTS * members >= total).collect();
        // The client's events on its other topics would pass a parked one.
        hot.retain(|(topic, _)| !is_client_event(topic));
        hot.sort_by_key(|(_, (bytes, _))| Reverse(*bytes));
        hot.truncate(members);
        let quiet = total - hot.iter().map(|(_, (bytes, _))| bytes).sum::<usize>();
        (quiet * QUIET_PARTS <= total)
            .then(|| hot.into_iter().map(|(topic, (_, last))| (topic.clone(), last)).collect())
    }
}
