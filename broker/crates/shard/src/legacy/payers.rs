//! The sessions that lose messages before the longest queues do in cluster versions 7 and 8: forgotten ones, and in version 7 those that
//! owe to the reserve of readers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use mqtt_model::identity::ClientId;
use mqtt_model::message::QoS;
use serde::{Deserialize, Serialize};

use super::relief::{Goal, Shrink};
use crate::legacy::Capabilities;
use crate::queue_policy::Overflow;
use crate::session::{Session, SessionPlace};
use crate::space::holders::Scope;
use crate::space::orders::Reclaim;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// Why sessions have to give space back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Payers {
    /// They are forgotten, and give up all their messages. The time of each is when its client has left.
    Forgotten,
    /// Their clients are away or have stopped reading, and they still have what they have borrowed. The time of each is when it last repaid.
    /// Only leaders of release 0.6 order them to give that up.
    Borrowers,
}

/// An order with which payers lose their oldest messages, in the order of their times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Collect {
    /// Only the sessions of a quota, or else all.
    pub scope: Scope,
    /// Who pays.
    pub payers: Payers,
    /// Those with a later time pay nothing.
    pub until_ms: u64,
    /// Nor does any, once the sessions of the scope have so many live bytes together.
    pub live_bytes: u64,
}

/// The remaining work of such an order.
pub(crate) struct Collection {
    payers: Payers,
    until_ms: u64,
    goal: Goal,
    /// Where the search for payers resumes.
    place: Option<SessionPlace>,
    /// Each with its time and its debt.
    oldest_first: BinaryHeap<Reverse<(u64, ClientId, u64)>>,
    /// The shard's count of dropped messages at the beginning.
    dropped_before: u64,
}

impl Shard {
    /// The time of a session and the bytes that it can give back, if it is one of these payers.
    fn debt_of(&self, payers: Payers, session: &Session) -> Option<(u64, u64)> {
        let queue = &session.durable.queue;
        let (since_ms, bytes) = match payers {
            Payers::Forgotten => (self.forgotten_since_ms(session)?, queue.bytes() as u64),
            Payers::Borrowers if self.queues.policy().limits(session.class).overflow != Overflow::DropOldest => {
                return None;
            }
            Payers::Borrowers => self.overdue_loan(session)?,
        };
        // No order ends a QoS 2 exchange.
        let sent_to = if session.holder.is_some() { session.send_bound() } else { session.durable.sent_to };
        let sent = queue.numbered(queue.first()).take_while(|(number, _)| *number <= sent_to);
        let exchange_bytes: usize = sent.filter(|(_, of)| of.qos == QoS::ExactlyOnce).map(|(_, of)| of.size()).sum();
        Some((since_ms, bytes.min((queue.bytes() - exchange_bytes) as u64))).filter(|(_, bytes)| *bytes > 0)
    }

    pub(crate) fn begin_collection(&mut self, Collect { scope, payers, until_ms, live_bytes }: Collect) {
        let goal = match scope {
            _ if self.restore.is_open => return,
            _ if payers == Payers::Borrowers && !self.step.version.has_collected_loans() => return,
            Scope::Store => Goal::LiveBytes(live_bytes),
            Scope::Quota(name) if let Some(number) = self.quotas().number_of(&name) => {
                Goal::QuotaBytes(number, live_bytes)
            }
            Scope::Quota(_) => return,
        };
        let (place, dropped_before) = (Some(SessionPlace::default()), self.queues.totals().ends.full());
        let collection = Collection { payers, until_ms, goal, place, oldest_first: BinaryHeap::new(), dropped_before };
        self.step.defer(Rest::Reclaim(Reclaim::Collect(collection)));
    }

    /// Searches some sessions, or has the next one pay. The order of the search differs between replicas; the ranking does not.
    pub(crate) fn collect(&mut self, mut collection: Collection) {
        let Collection { payers, until_ms, goal, place, .. } = collection;
        let quota = if let Goal::QuotaBytes(number, _) = goal { Some(number) } else { None };
        let mut shrink = None;
        if let Some(place) = place {
            let (some, next) = self.sessions.some(place);
            let is_in_scope =
                |of: &&Session| quota.is_none() || self.queues.totals().quotas.number_of(&of.client_id) == quota;
            for session in some.filter(|session| session.durable.queue.bytes() > 0).filter(is_in_scope) {
                let debt = self.debt_of(payers, session).filter(|(since_ms, _)| *since_ms <= until_ms);
                let ranked = debt.map(|(since_ms, bytes)| Reverse((since_ms, session.client_id.clone(), bytes)));
                collection.oldest_first.extend(ranked);
            }
            collection.place = next;
            self.step.work += SessionPlace::WORK;
        } else if let Some(Reverse((_, client_id, bytes))) =
            collection.oldest_first.pop().filter(|_| !self.has_reached(goal))
        {
            let queue_bytes = self.sessions.get(&client_id).map_or(0, |session| session.durable.queue.bytes());
            self.step.work += 1;
            // A loan is taken back whole, so that the session never pays for it twice.
            let goal = if payers == Payers::Borrowers { Goal::LiveBytes(0) } else { goal };
            self.space.reserves.cancel(&client_id);
            shrink = Some(Rest::Shrink(Shrink::new(client_id, queue_bytes.saturating_sub(bytes as usize), goal)));
        } else {
            let dropped = self.queues.totals().ends.full() - collection.dropped_before;
            return quota.into_iter().for_each(|number| self.space.quotas.count(number, Overflow::DropOldest, dropped));
        }
        self.step.defer(Rest::Reclaim(Reclaim::Collect(collection)));
        self.step.rest.extend(shrink);
    }
}
