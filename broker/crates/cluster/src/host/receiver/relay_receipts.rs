//! Confirms the messages from the outboxes of shards, many at a time, once the workers have delivered them. A worker lets the messages
//! of queues pass those that it has yet to deliver, so an earlier answer would let "online" pass a will (K7).

use std::collections::BTreeMap;

use mqtt_model::identity::{NodeId, ShardId};
use mqtt_shard::bus::ToWorker;

use crate::host::frames::ShardFrame;
use crate::host::io::Io;

/// The leader of each shard, and the last number that came from it.
type Receipts = BTreeMap<ShardId, (NodeId, u64)>;

#[derive(Default)]
pub(super) struct RelayReceipts {
    next: Receipts,
    round: Option<Round>,
}

/// Receipts that wait for an echo of each worker.
struct Round {
    token: u64,
    workers: u16,
    receipts: Receipts,
}

impl RelayReceipts {
    pub(super) fn add(&mut self, io: &Io, leader: NodeId, shard: ShardId, number: u64) {
        self.next.insert(shard, (leader, number));
        io.end_of_turn.ask();
    }

    pub(super) fn echoed(&mut self, io: &Io, token: u64) {
        if let Some(round) = self.round.as_mut().filter(|round| round.token == token) {
            round.workers -= 1;
            io.end_of_turn.ask();
        }
    }

    pub(super) fn end_turn(&mut self, io: &Io) {
        if let Some(round) = self.round.take_if(|round| round.workers == 0) {
            for (shard, (leader, number)) in round.receipts {
                io.send(leader, ShardFrame::Relayed { shard, to: io.me().incarnation, number });
            }
        }
        if self.round.is_none() && !self.next.is_empty() {
            let (token, workers) = (io.keys.next(), io.deps.workers.count());
            (0..workers).for_each(|worker| io.deps.workers.send(worker, ToWorker::Echo { token }));
            self.round = Some(Round { token, workers, receipts: std::mem::take(&mut self.next) });
        }
    }
}
