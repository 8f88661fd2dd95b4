//! The way of messages from the queues of a shard to the nodes of connected clients. `deliveries` decides what to send.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use mqtt_model::identity::{ClientId, NodeId};
use mqtt_shard::{Attached, Command, Outcome};

use super::Leader;
use super::deliveries::DeliveryAction;
use super::large_sessions::LargeAnswer;
use crate::control::status::Overflowed;
use crate::host::frames::ShardFrame;
use crate::limits::{OVERFLOW_LOG_MS, OVERFLOW_LOG_SESSIONS_MAX};

/// The losses to full queues that were reported.
pub(super) struct OverflowLog {
    /// The shard's count of lost messages, as far as this leader or an earlier one has counted them.
    counted: u64,
    /// Sessions whose full queue was logged, and when.
    logged_ms: BTreeMap<ClientId, u64>,
}

/// Sessions that have something to receive while the link to their clients' node is crowded. They are served in turn.
#[derive(Default)]
pub(super) struct Postponed {
    client_ids: BTreeSet<ClientId>,
    last_served: ClientId,
}

impl Postponed {
    fn take_next(&mut self) -> Option<ClientId> {
        let mut following = self.client_ids.range::<str, _>((Bound::Excluded(&*self.last_served), Bound::Unbounded));
        self.last_served = following.next().or(self.client_ids.first())?.clone();
        self.client_ids.take(&self.last_served)
    }
}

impl OverflowLog {
    pub(super) fn after(counted: u64) -> OverflowLog {
        OverflowLog { counted, logged_ms: BTreeMap::new() }
    }
}

impl Leader {
    /// Sends a session as many messages as its window allows.
    pub(crate) fn deliver(&mut self, client_id: &ClientId) {
        if self.shared.borrow().large_answers.precedes(self.shard, client_id) {
            return;
        }
        self.watch_queue(client_id);
        if let Some(node) = self.deliveries.node_of(client_id).filter(|node| self.io.deps.mesh.is_crowded(*node)) {
            self.postponed.entry(node).or_default().client_ids.insert(client_id.clone());
            return;
        }
        let now_ms = self.io.deps.clock.cluster_ms();
        for action in self.group.with(|state| self.deliveries.next(state, client_id, now_ms)) {
            match action {
                DeliveryAction::Stop(number) => self.stopped(client_id, number),
                action => self.act(action),
            }
        }
    }

    pub(super) fn act(&self, action: DeliveryAction) {
        match action {
            DeliveryAction::Attach(holder, client_id, epoch) => {
                let (shard, term, connection) = (self.shard, self.term, holder.connection);
                self.io.send_to(holder.origin, ShardFrame::Attach { shard, term, connection, client_id, epoch });
            }
            DeliveryAction::Deliver(holder, epoch, deliveries) => {
                for frame in ShardFrame::deliver(holder.connection, epoch, deliveries) {
                    self.io.send_to(holder.origin, frame);
                }
            }
            DeliveryAction::Stop(_) => debug_assert!(false, "only a delivery stops"),
            DeliveryAction::ReadAhead(pieces) => self.io.deps.log.read_ahead(pieces),
            DeliveryAction::Expired(client_id, epoch, acks) => {
                self.submit(Command::Acknowledge { client_id, epoch, acks })
            }
        }
    }

    /// Spares sessions that have just begun the entry of a SUBSCRIBE that repeats what they have. An earlier connection may have ended
    /// before its SUBACK, so a stored subscription alone does not tell that all nodes know it (K6).
    pub(super) fn tell_routes_known(&self, sessions: &[Attached]) {
        if !sessions.is_empty() && self.io.deps.announcer.is_settled(self.shard, self.term) {
            for &Attached { holder, epoch, .. } in sessions {
                self.io.send_to(holder.origin, ShardFrame::RoutesKnown { connection: holder.connection, epoch });
            }
        }
    }

    /// A client's node has sent it everything up to `sent_to`.
    pub(crate) fn attached(&mut self, client_id: &ClientId, epoch: u64, sent_to: u64) {
        self.group.with(|state| self.deliveries.attached(state, client_id, epoch, sent_to));
    }

    /// Serves one of the sessions that wait for the link to a node. False if there is none, or no room.
    pub(crate) fn resume_delivery(&mut self, node: NodeId) -> bool {
        let waiting = self.postponed.get_mut(&node).filter(|_| !self.io.deps.mesh.is_crowded(node));
        waiting.and_then(Postponed::take_next).inspect(|client_id| self.deliver(client_id)).is_some()
    }

    /// Answers the CONNECT of a large session, or queues the answer behind the one in flight to its node.
    pub(crate) fn send_large_answer(&mut self, answer: LargeAnswer) {
        let admitted = self.shared.borrow_mut().large_answers.offer(answer);
        let Some(LargeAnswer { to, shard, client_id, seq, outcome }) = admitted else { return };
        let attached = self.read(|state| state.attached(&client_id)).filter(|attached| {
            attached.holder.origin == to && matches!(outcome, Outcome::Opened { epoch, .. } if epoch == attached.epoch)
        });
        let Some(attached) = attached else { return self.reply(to, vec![(seq, Outcome::Stale)]) };
        self.shared.borrow_mut().large_answers.sent(to, shard, client_id.clone());
        self.reply(to, vec![(seq, outcome)]);
        // The node answers this when it has processed the session.
        self.act(DeliveryAction::Attach(attached.holder, attached.client_id, attached.epoch));
        self.deliver(&client_id);
    }

    /// Counts what a session has lost because its queue is full, and logs that queue at most once a minute.
    pub(super) fn report_overflow(&mut self, client_id: &ClientId) {
        let (now_ms, at_ms) = (self.io.deps.clock.cluster_ms(), self.io.deps.clock.wall_ms());
        let (all, dropped_messages) = self.read(|state| state.dropped_messages(client_id));
        let (OverflowLog { counted, logged_ms }, mut shared) = (&mut self.overflows, self.shared.borrow_mut());
        let lost_messages = all.saturating_sub(std::mem::replace(counted, all));
        shared.overflows.messages += lost_messages;
        if lost_messages > 0 && dropped_messages > 0 {
            shared.overflows.last = Some(Overflowed { client_id: client_id.clone(), dropped_messages, at_ms });
        }
        if logged_ms.get(client_id).is_some_and(|at_ms| now_ms < at_ms + OVERFLOW_LOG_MS) {
            return;
        }
        if logged_ms.len() >= OVERFLOW_LOG_SESSIONS_MAX {
            logged_ms.clear();
        }
        logged_ms.insert(client_id.clone(), now_ms);
        let (class, queues) = self.read(|state| state.queue_limits(client_id));
        let quota = self.read(|state| state.quota_of_session(client_id).map(str::to_owned));
        let store_bytes_max = self.read(|state| state.space_limits().map(|limits| limits.store_bytes));
        tracing::warn!(
            shard = self.shard.0,
            %client_id,
            class = class.as_deref(),
            quota = quota.as_deref(),
            messages_max = queues.messages_max,
            bytes_max = queues.bytes_max,
            store_bytes_max,
            overflow = ?queues.overflow,
            "the queue of a session is full, and drops messages or holds up their publishers; let its client connect, end the session, or change queues; \
             if the queue is within its own limits, enlarge the store or the quota",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_is_postponed_again_and_again_does_not_starve_the_others() {
        let mut postponed =
            Postponed { client_ids: ["a", "b", "c"].map(ClientId::from).into(), ..Postponed::default() };
        let served = [(); 4].map(|()| {
            postponed.client_ids.insert("a".into());
            postponed.take_next().unwrap()
        });
        assert_eq!(served.join(" "), "a b c a");
        assert_eq!(postponed.take_next(), None);
    }
}
