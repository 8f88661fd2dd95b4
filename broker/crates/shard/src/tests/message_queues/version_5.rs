//! What the tests of message queues at cluster version 5 share.

use mqtt_model::cluster_version::ClusterVersion;

use super::*;
use crate::backup::{Record, RestoreBatch};
use crate::legacy::Capabilities;

pub(super) const STORED: Outcome = Outcome::Stored(1);
pub(super) const REFUSED: Outcome = Outcome::Refused(Refusal::Quota);

pub(super) fn expiring(mut message: Message, at_ms: u64) -> Message {
    message.fields_mut().expires_at_ms = Some(at_ms);
    message
}

/// The queue `jobs` with this group, and its dead-letter queue `failed`.
pub(super) fn with_dead_letters(first: GroupDeclaration) -> [Declaration; 2] {
    let groups = vec![GroupDeclaration { name: "d".into(), ..first.clone() }];
    let failed = Declaration { dead_letters: true, partitions: 1, groups, ..Declaration::named("failed") };
    [failed, jobs(&[GroupDeclaration { dead_letter_queue: Some("failed".into()), ..first }])]
}

impl Queues {
    pub(super) fn upgraded(mut self) -> Queues {
        self.replicas.say(NODE_A, Command::SetVersion(ClusterVersion::V5));
        self
    }

    pub(super) fn send(&mut self, messages: impl IntoIterator<Item = Message>) -> Vec<Outcome> {
        let address = PartitionAddress { partition: self.partition("jobs"), group: None }.text();
        let publish = |message: Message| Command::Publish(message.with_recipient(address.clone()).into());
        let commands: Vec<_> = messages.into_iter().map(publish).collect();
        commands.chunks(200).flat_map(|some| self.replicas.say_all(NODE_B, some.to_vec())).collect()
    }

    /// Lets time pass, and returns the number of ticks until nothing is due.
    pub(super) fn wait(&mut self, ms: u64) -> usize {
        self.replicas.now_ms += ms;
        for ticks in 0..1_000 {
            if self.replicas.leader.next_due_ms().is_none_or(|at_ms| at_ms > self.replicas.now_ms) {
                return ticks;
            }
            self.replicas.say(NODE_A, Command::Tick);
        }
        panic!("a tick is due forever");
    }

    /// As [`Queues::work`], with the ticks that are due.
    pub(super) fn drain(&mut self) -> Vec<usize> {
        let mut all = self.work();
        while self.wait(0) > 0 {
            all.extend(self.work());
        }
        numbers(&all)
    }

    pub(super) fn browse(&self, group: Option<&str>) -> Vec<usize> {
        self.read(Start::Offset(0), group).iter().map(|read| number_of(&read.message.payload)).collect()
    }

    pub(super) fn sealed_live_bytes(&self) -> usize {
        self.replicas.leader.message_queues.totals().segments().live_bytes()
    }

    /// Another cluster, at this time, with a backup of this one.
    pub(super) fn restored(&self, now_ms: u64) -> Queues {
        self.restored_as(now_ms, 100)
    }

    /// The same, with new histories that are greater by `step`.
    pub(super) fn restored_as(&self, now_ms: u64, step: u64) -> Queues {
        let mut records = Vec::new();
        for piece in self.replicas.leader.export(&self.catalog) {
            let parts = piece.needs().map(|read| read.in_memory().unwrap()).unwrap_or_default();
            records.extend(piece.finish(&parts).unwrap());
        }
        records.push(Record::Complete);
        let mut other = Queues::of(&[]).upgraded();
        if self.replicas.leader.step.version.has_rejection_marks() {
            other.replicas.upgrade();
        }
        other.replicas.now_ms = now_ms;
        for queue in self.catalog.queues.values() {
            other.catalog.declare(queue.declaration.clone(), queue.history + step, 0).unwrap();
            other.declare(queue.declaration.clone());
        }
        for (first, records) in (0..).step_by(500).zip(records.chunks(500)) {
            let batch = RestoreBatch { first, records: records.to_vec(), ..RestoreBatch::default() };
            other.replicas.say(NODE_A, Command::Restore(batch));
            other.wait(0);
        }
        other
    }
}
