//! Two replicas of a shard at cluster version 4. One has all segments in memory; the other stores them, has to be supplied with every
//! run, and often starts again from its snapshot. They must stay equal.

use std::collections::BTreeMap;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::queue_segment::SegmentId;

use super::*;

/// Entries between two restarts.
const RESTART_AFTER: u64 = 37;

#[derive(Default)]
pub(super) struct Replicas {
    pub leader: Shard,
    follower: Shard,
    files: BTreeMap<SegmentId, Bytes>,
    pub now_ms: u64,
    entries: u64,
    /// Runs that the follower was supplied with.
    pub reads: usize,
    pub effects: Vec<Effect>,
}

impl Replicas {
    pub(super) fn new() -> Replicas {
        let mut replicas = Replicas::default();
        replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V4));
        replicas.say(NODE_A, Command::SetQueues(QueuePolicy::unlimited()));
        replicas
    }

    /// Brings both from cluster version 5 to the newest.
    pub(super) fn upgrade(&mut self) {
        self.upgrade_to(ClusterVersion::NEWEST);
    }

    pub(super) fn upgrade_to(&mut self, version: ClusterVersion) {
        [&mut self.leader, &mut self.follower].into_iter().for_each(|shard| upgrade_to(shard, version));
    }

    /// Applies an unnumbered command, from cluster version 6 on.
    pub(super) fn add(&mut self, command: Command) {
        let entry = Entry { now_ms: self.now_ms, commands: Vec::new() };
        let entry = wire::encode_entry(&self.leader, &entry, self.leader.step.version, vec![command]);
        for shard in [&mut self.leader, &mut self.follower] {
            shard.apply(1, &entry, &mut Vec::new()).unwrap();
            while shard.is_applying() {
                shard.go_on(&mut Vec::new());
            }
        }
    }

    pub(super) fn say(&mut self, origin: NodeIncarnation, command: Command) -> Outcome {
        self.say_all(origin, vec![command]).pop().expect("answered")
    }

    /// Applies commands in one entry, and returns their answers.
    pub(super) fn say_all(&mut self, origin: NodeIncarnation, commands: Vec<Command>) -> Vec<Outcome> {
        let Expected::Next(first) = self.leader.expected(origin) else { panic!("{origin:?} is expected no more") };
        let commands = (first..).zip(commands).map(|(seq, command)| Numbered { origin, seq, command }).collect();
        let entry = Entry { now_ms: self.now_ms, commands };
        self.follower.apply(1, &postcard::to_stdvec(&entry).unwrap(), &mut Vec::new()).unwrap();
        self.follow();
        self.effects.clear();
        self.leader.apply_entry(entry, &mut self.effects);
        assert!(!self.leader.is_applying());
        self.entries += 1;
        if self.entries.is_multiple_of(RESTART_AFTER) {
            self.restart();
        }
        let answer =
            |effect: &Effect| if let Effect::Reply { outcome, .. } = effect { Some(outcome.clone()) } else { None };
        self.effects.iter().filter_map(answer).collect()
    }

    fn follow(&mut self) {
        loop {
            for segment in self.follower.take_sealed() {
                self.files.insert(segment.id(), segment.content().unwrap());
                segment.mark_stored();
            }
            if let Some(read) = self.follower.awaited_read() {
                let file = &self.files[&read.segment.id()];
                let parts =
                    read.ranges.iter().map(|range| file.slice(range.start as usize..range.end as usize)).collect();
                self.follower.supply(parts).unwrap();
                self.reads += 1;
            }
            if !self.follower.is_applying() {
                return;
            }
            self.follower.go_on(&mut Vec::new());
        }
    }

    /// Compares the replicas, and has the follower continue from its snapshot; returns the snapshot's size.
    pub(super) fn restart(&mut self) -> usize {
        let snapshot = self.follower.snapshot().to_bytes();
        assert!(snapshot == self.leader.snapshot().to_bytes(), "the replicas differ after {} entries", self.entries);
        self.follower = Shard::default();
        self.follower.restore(&snapshot).unwrap();
        assert_eq!(self.follower.queues.totals(), self.leader.queues.totals());
        assert_eq!(self.follower.message_queues.totals(), self.leader.message_queues.totals());
        assert_eq!(self.follower.wanted, self.leader.wanted);
        let named: BTreeSet<SegmentId> = self.follower.segments().iter().map(|segment| segment.id()).collect();
        self.files.retain(|id, _| named.contains(id));
        assert_eq!(self.files.len(), named.len());
        snapshot.len()
    }
}

/// A message of about 4 KB whose payload begins with a number.
pub(super) fn numbered(topic: &str, number: usize) -> Message {
    message(topic, &(format!("{number:<20}") + &" ".repeat(3_980)))
}

pub(super) fn number_of(payload: &[u8]) -> usize {
    std::str::from_utf8(&payload[..payload.len().min(20)]).unwrap().trim_end().parse().unwrap()
}
