//! What only shows over time: message queues that grow or lose messages, client ids that are taken over again and again, and how long
//! a fault has lasted.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mqtt_shard::message_queue::PartitionStatus;

use super::limits::{
    FIGHT_TAKEOVERS, GROWTH_AT_ONCE_MESSAGES, GROWTH_MESSAGES, NAMED_MAX, QUEUE_FULL_SHOWN_MS, SAMPLE_MS,
};
use super::outlook::FillRate;
use super::session_memory::SessionMemory;
use crate::message_queues::description;

const SAMPLES_PER_MINUTE: usize = (60_000 / SAMPLE_MS) as usize;

/// How often each client id was taken over while its refusals were remembered.
pub(super) type Takeovers = BTreeMap<Arc<str>, u64>;

#[derive(Default)]
pub(super) struct Trends {
    /// The partitions that this node leads, by queue and index.
    partitions: BTreeMap<(Arc<str>, u64), Partition>,
    /// Of the last minute, oldest first.
    takeovers: VecDeque<Takeovers>,
    /// Since when shards have been without a leader, on the steady clock.
    pub leaderless_since_ms: Option<u64>,
    /// When the probe last lost a message, on the same clock.
    pub probe_lost_at_ms: Option<u64>,
    pub fill_rate: FillRate,
    pub session_memory: SessionMemory,
}

#[derive(Default)]
struct Partition {
    /// Of the last minute, oldest first.
    backlogs: Vec<u64>,
    /// Messages that it has refused or dropped.
    lost: u64,
    lost_at_ms: Option<u64>,
    /// Its backlog at the last sample, if it was full.
    backlog_if_full: Option<u64>,
}

impl Trends {
    pub(super) fn sample(&mut self, steady_ms: u64, led: &[PartitionStatus], takeovers: Takeovers) {
        let mut before = std::mem::take(&mut self.partitions);
        for status in led {
            let (key, lost) = ((status.queue.clone(), status.partition.index.into()), status.refused + status.dropped);
            // What a partition has lost before its first sample counts if it is still full.
            let is_full = description::is_full(status);
            let unseen = || Partition { lost: if is_full { 0 } else { lost }, ..Partition::default() };
            let mut partition = before.remove(&key).unwrap_or_else(unseen);
            // A partition that refuses publishers still grows by wills and presence events.
            let uses_reserve = is_full && partition.backlog_if_full.is_some_and(|backlog| backlog < status.backlog);
            partition.backlog_if_full = is_full.then_some(status.backlog);
            if std::mem::replace(&mut partition.lost, lost) < lost || uses_reserve {
                partition.lost_at_ms = Some(steady_ms);
            }
            // Without groups, nobody is meant to take the messages.
            partition.backlogs.push(if status.groups.is_empty() { 0 } else { status.backlog });
            partition.backlogs.drain(..partition.backlogs.len().saturating_sub(SAMPLES_PER_MINUTE + 1));
            self.partitions.insert(key, partition);
        }
        self.takeovers.push_back(takeovers);
        self.takeovers.drain(..self.takeovers.len().saturating_sub(SAMPLES_PER_MINUTE));
    }

    pub(super) fn growing_queues(&self) -> Vec<String> {
        self.queues(|partition| growth(&partition.backlogs).is_some())
    }

    pub(super) fn full_queues(&self, steady_ms: u64) -> Vec<String> {
        self.queues(|partition| partition.lost_at_ms.is_some_and(|at_ms| steady_ms < at_ms + QUEUE_FULL_SHOWN_MS))
    }

    /// The client ids that were taken over too often within the last minute.
    pub(super) fn fights(&self, now: &Takeovers) -> Vec<String> {
        let is_fought = |(client_id, times): &(&Arc<str>, &u64)| {
            let before = self.takeovers.iter().find_map(|sample| sample.get(*client_id));
            before.is_some_and(|before| **times >= before + FIGHT_TAKEOVERS)
        };
        now.iter().filter(is_fought).take(NAMED_MAX).map(|(client_id, _)| client_id.to_string()).collect()
    }

    fn queues(&self, is_named: impl Fn(&Partition) -> bool) -> Vec<String> {
        let named = self.partitions.iter().filter(|(_, partition)| is_named(partition));
        let mut names: Vec<String> = named.map(|((queue, _), _)| queue.to_string()).collect();
        names.dedup();
        names.truncate(NAMED_MAX);
        names
    }
}

/// By how many messages a backlog has grown, oldest value first; `None` if by few, or if it has also fallen.
pub(super) fn growth(backlogs: &[u64]) -> Option<u64> {
    let grown = backlogs.last()?.checked_sub(*backlogs.first()?)?;
    let rises = backlogs.windows(2).filter(|pair| pair[0] < pair[1]).count();
    let enough = if rises > 1 { GROWTH_MESSAGES } else { GROWTH_AT_ONCE_MESSAGES };
    (backlogs.is_sorted() && grown >= enough).then_some(grown)
}

/// The same for the last minute of a history of samples, or else for all of it, minute by minute.
pub(super) fn recent_growth(backlogs: &[u64]) -> Option<u64> {
    let mut minutes: Vec<u64> = backlogs.iter().rev().step_by(SAMPLES_PER_MINUTE).copied().collect();
    minutes.reverse();
    let still_rises = matches!(minutes[..], [.., before, now] if before < now);
    let last_minute = &backlogs[backlogs.len().saturating_sub(SAMPLES_PER_MINUTE + 1)..];
    growth(last_minute).or(growth(&minutes).filter(|_| still_rises))
}

#[cfg(test)]
mod tests {
    use mqtt_shard::message_queue::{PartitionId, QueueId};

    use super::*;

    #[test]
    fn a_backlog_grows_if_it_gains_much_and_never_falls() {
        assert_eq!(recent_growth(&[0, 60, 120]), Some(120));
        assert_eq!(recent_growth(&[0, 0, 5_000]), Some(5_000));
        assert_eq!(recent_growth(&(0..60).map(|sample| sample * 5).collect::<Vec<_>>()), Some(270), "slowly");
        let settled = [&[0][..], &[5_000; 12]].concat();
        for calm in [&[][..], &[9_000], &[0, 10, 20], &[0, 0, 500], &[0, 3_000, 2_000], &settled] {
            assert_eq!(recent_growth(calm), None, "{calm:?}");
        }
    }

    #[test]
    fn a_full_queue_is_named_if_it_has_refused_before_the_first_sample_or_uses_its_reserve() {
        let status = |(room_bytes, refused, backlog)| PartitionStatus {
            partition: PartitionId { queue: QueueId(1), index: 0 },
            queue: "q".into(),
            revision: 0,
            is_routed: true,
            first: 0,
            end: backlog,
            bytes: 0,
            backlog,
            oldest_at_ms: None,
            room_bytes,
            seconds_until_full: None,
            refused,
            dropped: 0,
            groups: Vec::new(),
            gaps: 0,
            expired: 0,
        };
        for (samples, is_named) in [
            ([(0, 1, 5), (0, 1, 5)], true),
            ([(0, 0, 5), (0, 0, 6)], true),
            ([(9, 1, 4), (9, 1, 4)], false),
            ([(9, 0, 4), (0, 0, 5)], false),
        ] {
            let mut trends = Trends::default();
            samples.into_iter().for_each(|sample| trends.sample(0, &[status(sample)], Takeovers::default()));
            assert_eq!(!trends.full_queues(0).is_empty(), is_named, "{samples:?}");
        }
    }

    #[test]
    fn only_takeovers_of_the_last_minute_are_a_fight() {
        let taken = |times| Takeovers::from([("twin".into(), times)]);
        let mut trends = Trends::default();
        trends.sample(0, &[], taken(50));
        assert!(trends.fights(&taken(51)).is_empty());
        assert_eq!(trends.fights(&taken(54)), ["twin"]);
        (0..SAMPLES_PER_MINUTE).for_each(|_| trends.sample(0, &[], taken(54)));
        assert!(trends.fights(&taken(54)).is_empty());
    }
}
