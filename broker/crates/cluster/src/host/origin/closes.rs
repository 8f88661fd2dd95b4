//! The reports of broken connections. A whole fleet may break off at once, and in a shard's stream its reports would stand before the
//! messages of all other clients. So only some are in flight, and the others wait here.
//!
//! The client's next CONNECT may pass such a report: a takeover ends the connection in the same way.

use std::collections::{BTreeMap, VecDeque};

use mqtt_model::identity::{NodeId, NodeIncarnation, ShardId};
use mqtt_shard::{CloseCause, Command};

use super::{Origin, ReplyTo};
use crate::host::frames::ShardFrame;

/// The reports to one shard.
#[derive(Default)]
pub(super) struct Closes {
    /// Every new connection takes one along, so there are no more than the node has had connections at a time.
    waiting: VecDeque<Command>,
    in_flight: usize,
    stored: usize,
    /// The oldest unanswered [`ShardFrame::AskCloses`] of each node.
    questions: BTreeMap<NodeId, Question>,
}

struct Question {
    from: NodeIncarnation,
    number: u64,
    /// The answer is due when so many reports are stored.
    mark: usize,
}

impl Origin {
    /// Reports the end of a connection to the shard of its session.
    pub(crate) fn close(&mut self, command: Command) {
        let Some(close) = command.as_close() else { return };
        let Some(shard) = self.io.shard_of_client(&close.client_id) else { return };
        if close.cause != CloseCause::WithWill || close.session_expiry_seconds.is_some() {
            return self.push(shard, command, ReplyTo::Nobody);
        }
        self.closes.entry(shard).or_default().waiting.push_back(command);
        self.advance_closes(shard);
    }

    pub(crate) fn asked_closes(&mut self, from: NodeIncarnation, shard: ShardId, number: u64) {
        let closes = self.closes.entry(shard).or_default();
        let mark = closes.stored + closes.in_flight + closes.waiting.len();
        closes.questions.entry(from.node).or_insert(Question { from, number, mark });
        self.advance_closes(shard);
    }

    pub(super) fn close_stored(&mut self, shard: ShardId) {
        let closes = self.closes.entry(shard).or_default();
        closes.in_flight -= 1;
        closes.stored += 1;
        self.advance_closes(shard);
    }

    /// Submits the report that has waited longest, however many are in flight.
    pub(super) fn submit_close(&mut self, shard: ShardId) {
        let Some(closes) = self.closes.get_mut(&shard) else { return };
        let Some(close) = closes.waiting.pop_front() else { return closes.waiting.shrink_to_fit() };
        closes.in_flight += 1;
        self.push(shard, close, ReplyTo::Close);
    }

    /// Answers the questions that are due, and submits a report if there is room.
    fn advance_closes(&mut self, shard: ShardId) {
        let Closes { in_flight, stored, questions, .. } = self.closes.entry(shard).or_default();
        for question in questions.values().filter(|question| question.mark <= *stored) {
            self.io.send_to(question.from, ShardFrame::ClosesStored { shard, number: question.number });
        }
        questions.retain(|_, question| question.mark > *stored);
        if *in_flight < self.io.endings_max() {
            self.submit_close(shard);
        }
    }
}
