//! The due events of a shard's presence: a worker finds their receivers, and a command publishes them. One batch is in flight at a time,
//! so the commands of clients come in between.

use mqtt_model::encoding::encoded_bytes;
use mqtt_model::message::Message;
use mqtt_shard::bus::{Recipients, Targets, ToWorker};
use mqtt_shard::presence::{PresenceCommand, Routed};
use mqtt_shard::{Destination, Outcome};

use super::Leader;
use super::wills::fit_into_command;
use crate::host::fanout::fanout;
use crate::host::origin::{LeaderRequest, ReplyTo};
use crate::limits::LIST_BYTES_MAX;

/// Where the current batch is.
#[derive(Default)]
pub(super) enum Batch {
    #[default]
    None,
    /// A worker finds the receivers of these events, and answers with this token.
    Routing(u64, Vec<(u64, Message)>),
    /// Its command is in flight.
    Submitted,
    /// It has failed, and the next tick tries again.
    Failed,
}

impl Batch {
    pub(super) fn awaits(&self, token: u64) -> bool {
        matches!(self, Batch::Routing(awaited, _) if *awaited == token)
    }
}

impl Leader {
    /// Begins the next batch, if events are due and none is in flight.
    pub(super) fn publish_presence(&mut self) {
        let Batch::None = self.presence else { return };
        let events = self.read(|state| state.due_presence(|| self.io.deps.clock.cluster_ms()));
        if !events.is_empty() {
            let (token, messages) = (self.io.keys.next(), events.iter().map(|(_, message)| message.clone()).collect());
            self.io
                .deps
                .workers
                .send(self.shard.0 % self.io.deps.workers.count(), ToWorker::FindReceivers { token, messages });
            self.presence = Batch::Routing(token, events);
        }
    }

    pub(super) fn retry_presence(&mut self) {
        if let Batch::Failed = self.presence {
            self.presence = Batch::None;
        }
        self.publish_presence();
    }

    /// A worker has found the receivers of the batch, or none because it may not serve. What does not fit into the command stays due.
    pub(crate) fn presence_routed(&mut self, receivers: Vec<(Targets, Recipients)>) {
        let Batch::Routing(_, events) = std::mem::replace(&mut self.presence, Batch::Failed) else { return };
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for ((sequence, message), (targets, mut members)) in events.into_iter().zip(receivers) {
            let left_out = fit_into_command(&mut members);
            if left_out > 0 {
                tracing::warn!(
                    topic = &*message.topic,
                    left_out,
                    "a presence event matches too many shared subscriptions; those with the longest names do not get it"
                );
            }
            let mut fanout = fanout(&self.io, self.shard, &message, &targets, members);
            fanout.destinations.retain(|to| !matches!(to, Destination::RetainedShard(_)));
            let routed = Routed { sequence, message, fanout };
            bytes += encoded_bytes(&routed);
            batch.push(routed);
            if bytes >= LIST_BYTES_MAX {
                break;
            }
        }
        if !batch.is_empty() {
            let reply_to = ReplyTo::Leader(self.shard, LeaderRequest::Presence { term: self.term });
            self.origin.submit(self.shard, PresenceCommand::Publish(batch).into(), reply_to);
            self.presence = Batch::Submitted;
        }
    }

    pub(super) fn presence_answered(&mut self, outcome: &Outcome) {
        self.presence = if *outcome == Outcome::Done { Batch::None } else { Batch::Failed };
        self.publish_presence();
    }
}
