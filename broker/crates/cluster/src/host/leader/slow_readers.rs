//! Makes publishers wait for a connected client whose persistent session's queue is more than half full.
//!
//! The shard stores and answers as always, since its streams must not stand still for one client. But while it has such slow
//! readers, its leader says so to all nodes. These then ask about each message for the shard, and delay its acknowledgement until
//! the answer. The leader answers when the slow readers among the message's receivers have taken as much from their queues as the
//! message adds. So publishers continue at the reader's pace, and do not wait until a long queue is empty. A publisher that adds
//! little is answered at once, and those that wait make room for its messages too.
//!
//! A shard with many pending broadcasts paces their publishers by the same questions, which it answers when few are left.
//!
//! Nothing of this is stored. When a leader or a link is lost, or a reader takes nothing for `limits.stall_ms`, publishers
//! resume, and the queue meets its limits like that of an absent client.

use std::collections::BTreeMap;

use mqtt_model::encoding::pieces;
use mqtt_model::identity::{ClientId, NodeIncarnation};

use super::Leader;
use super::pacing::Asker;
use crate::host::frames::ShardFrame;
use crate::host::origin::slow_shards::Question;
use crate::host::ticks_of;
use crate::limits::{BROADCASTS_UNPACED_MAX, LIST_BYTES_MAX};

impl Leader {
    /// The queue of a connected client has changed.
    pub(super) fn watch_queue(&mut self, client_id: &ClientId) {
        let queue = self.read(|state| state.long_queue(client_id));
        if queue.is_none() && self.pacer.is_none() {
            return;
        }
        if self.pacer.get_or_insert_default().watch(client_id, queue) {
            self.io.broadcast(&ShardFrame::HasSlowReaders { shard: self.shard });
        }
        self.io.end_of_turn.ask();
    }

    /// An entry was applied. Returns whether the shard has pending broadcasts.
    pub(crate) fn watch_broadcasts(&mut self) -> bool {
        let pending = self.read(mqtt_shard::pending_broadcasts);
        let is_behind = pending >= BROADCASTS_UNPACED_MAX;
        if is_behind || self.pacer.is_some() {
            if self.pacer.get_or_insert_default().watch_broadcasts(is_behind) {
                self.io.broadcast(&ShardFrame::HasSlowReaders { shard: self.shard });
            }
            self.io.end_of_turn.ask();
        }
        pending > 0
    }

    /// Handles a node's question about a message. False if there are no slow readers.
    pub(crate) fn charge_readers(&mut self, from: NodeIncarnation, question: Question) -> bool {
        let Question { number, topic, mut members, publisher, bytes, .. } = question;
        let Some(pacer) = &mut self.pacer else { return false };
        if let Some(topic) = topic {
            if pacer.paces_broadcasts() && self.group.with(|state| mqtt_shard::is_broadcast(state, &topic)) {
                pacer.hold_broadcast((from, number));
                return true;
            }
            members.extend(self.group.with(|state| state.subscribers_among(pacer.readers(), &topic, &publisher)));
        }
        pacer.charge((from, number), &publisher, &members, bytes as usize);
        self.io.end_of_turn.ask();
        true
    }

    /// Finds readers that have gone or stopped, and repeats that the shard still has slow ones.
    pub(super) fn tick_pacer(&mut self) {
        let Some(pacer) = &mut self.pacer else { return };
        let stall_ticks = ticks_of(self.io.deps.directory.congestion());
        if self.group.with(|state| pacer.tick(stall_ticks, |client_id| state.long_queue(client_id))) {
            self.io.broadcast(&ShardFrame::HasSlowReaders { shard: self.shard });
        }
        if let Some(client_id) = pacer.take_slowest() {
            tracing::warn!(
                shard = self.shard.0,
                %client_id,
                "publishers wait for a client whose queue is more than half full; let it read faster, or change queues",
            );
        }
        if pacer.readers().is_empty() && !pacer.paces_broadcasts() {
            self.end_pacing();
        }
    }

    /// Answers all questions, whether readers have made room or not.
    pub(super) fn end_pacing(&mut self) {
        if let Some(pacer) = self.pacer.take() {
            self.answer_askers(pacer.into_askers());
        }
    }

    pub(super) fn answer_askers(&self, askers: Vec<Asker>) {
        let mut by_node: BTreeMap<NodeIncarnation, Vec<u64>> = BTreeMap::new();
        for (node, number) in askers {
            by_node.entry(node).or_default().push(number);
        }
        for (node, numbers) in by_node {
            for numbers in pieces(numbers, LIST_BYTES_MAX) {
                self.io.send_to(node, ShardFrame::ReadersTook { shard: self.shard, numbers });
            }
        }
    }
}
