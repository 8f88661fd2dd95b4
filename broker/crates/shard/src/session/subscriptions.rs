//! Subscriptions of persistent sessions, and the end of sessions. One command may have thousands of filters, and one session
//! hundreds of thousands of messages: such work is done in steps, between which other tasks run.

use std::collections::btree_map;
use std::sync::Arc;
use std::vec;

use mqtt_model::identity::ClientId;
use mqtt_model::message::{QoS, Subscription, SubscriptionOptions};
use mqtt_model::shared_subscription::shared_filter;

use crate::command::Outcome;
use crate::legacy::Capabilities;
use crate::limits;
use crate::outbox::Requester;
use crate::session::Session;
use crate::session::connections::held;
use crate::session::session_shares::filter_amount;
use crate::session::shared_subscriptions::set_member;
use crate::state_machine::Shard;
use crate::steps::Rest;

/// Reason codes of SUBACK and UNSUBACK (sections 3.9.3 and 3.11.3).
pub(crate) const SUCCESS: u8 = 0x00;
const NO_SUBSCRIPTION_EXISTED: u8 = 0x11;
pub(crate) const QUOTA_EXCEEDED: u8 = 0x97;

/// A SUBSCRIBE or UNSUBSCRIBE, and the reason codes of the filters that are done.
pub(crate) struct Request {
    pub requester: Requester,
    pub client_id: ClientId,
    pub epoch: u64,
    pub codes: Vec<u8>,
}

/// The remains of a deleted session.
pub(crate) struct LeftBehind {
    pub session: Session,
    pub filters: btree_map::IntoKeys<Arc<str>, SubscriptionOptions>,
}

/// The cost of ending a persistent session, in units of [`limits::APPLY_WORK_MAX`], without its filters and messages.
pub(crate) const SESSION_WORK: usize = 8;

/// The cost of a topic filter, in units of [`limits::APPLY_WORK_MAX`].
pub(crate) fn filter_work(filter: &str) -> usize {
    1 + filter.len() / 64
}

impl Shard {
    /// Adds subscriptions to a session. `None`: some are left for the next step.
    pub(crate) fn subscribe(
        &mut self,
        mut request: Request,
        mut subscriptions: vec::IntoIter<Subscription>,
    ) -> Option<Outcome> {
        let Some(session) = held(&mut self.sessions, &request.client_id, request.epoch) else {
            return Some(Outcome::Stale);
        };
        // Subscriptions share the text with their session.
        let client_id = &session.client_id.clone();
        while self.step.work < limits::APPLY_WORK_MAX {
            let Some(subscription) = subscriptions.next() else {
                self.revise_restrictions(client_id);
                return Some(Outcome::Codes(request.codes));
            };
            self.step.work += filter_work(&subscription.filter);
            let known = session.durable.subscriptions.get(&subscription.filter).is_some();
            if !known {
                let (owner, more) = (session.owner.as_ref(), filter_amount(&subscription.filter));
                let is_full = session.durable.subscriptions.len() >= limits::SESSION_SUBSCRIPTIONS_MAX;
                let stays = session.expiry_seconds > 0;
                if is_full
                    || (stays
                        && self.session_shares.admit(owner, more, self.queues.policy().per_shard.sessions()).is_err())
                {
                    request.codes.push(QUOTA_EXCEEDED);
                    continue;
                }
                self.session_shares.subtract(session);
                session.durable.filters_bytes += more.bytes as u32;
                self.session_shares.add(session);
            }
            request.codes.push(subscription.options.qos as u8);
            let shared = shared_filter(&subscription.filter).is_some();
            let queued = subscription.options.qos > QoS::AtMostOnce;
            if queued && !shared && subscription.options.wants_retained(known) {
                // Until a live message meets the reads of this connection, none of them can be older than the queue.
                if self.step.version.has_fresh_retained_reads() && !self.queues.postponements().has(client_id) {
                    session.durable.retained_backlog.forget_newer();
                }
                session.durable.retained_backlog.begin(subscription.filter.clone());
            } else if !queued
                && self.step.version.has_retained_backlog_end()
                && let Some(retained_backlog) = session.retained_backlog_if_any()
            {
                // A worker does not report the end of a read at QoS 0.
                retained_backlog.end(&subscription.filter);
                self.queues.check_postponement(session);
            }
            let Subscription { mut filter, options } = subscription;
            if shared {
                self.sharing.insert(client_id.clone());
                set_member(client_id, &filter, queued, &mut self.step.effects);
            } else {
                filter = self.matching.subscribe(filter, client_id, options, &mut self.step.effects);
            }
            session.durable.subscriptions.insert(filter, options);
            if !known {
                self.queues.edit(session, &mut self.step).begin_return();
            }
        }
        self.step.defer(Rest::Subscribe(request, subscriptions));
        None
    }

    /// Removes subscriptions from a session. `None`: some are left for the next step.
    pub(crate) fn unsubscribe(
        &mut self,
        mut request: Request,
        mut filters: vec::IntoIter<Arc<str>>,
    ) -> Option<Outcome> {
        let client_id = &request.client_id;
        if held(&mut self.sessions, client_id, request.epoch).is_none() {
            return Some(Outcome::Stale);
        }
        while self.step.work < limits::APPLY_WORK_MAX {
            let Some(filter) = filters.next() else {
                self.revise_restrictions(client_id);
                return Some(Outcome::Codes(request.codes));
            };
            let existed = self.remove_subscription(client_id, &filter);
            request.codes.push(if existed { SUCCESS } else { NO_SUBSCRIPTION_EXISTED });
        }
        self.step.defer(Rest::Unsubscribe(request, filters));
        None
    }

    /// Removes one subscription of a session. False if there was none.
    pub(crate) fn remove_subscription(&mut self, client_id: &ClientId, filter: &str) -> bool {
        let Some(session) = self.sessions.get_mut(client_id) else { return false };
        self.step.work += filter_work(filter);
        if let Some(retained_backlog) = session.retained_backlog_if_any() {
            retained_backlog.end(filter);
            self.queues.check_postponement(session);
        }
        let existed = session.durable.subscriptions.remove(filter).is_some();
        if existed {
            self.session_shares.subtract(session);
            session.durable.filters_bytes -= filter_amount(filter).bytes as u32;
            self.session_shares.add(session);
            // The worker judges the messages that no subscription matches.
            self.queues.edit(session, &mut self.step).begin_return();
        }
        self.restrictions.unsubscribe(client_id, filter);
        match shared_filter(filter) {
            Some(_) => set_member(client_id, filter, false, &mut self.step.effects),
            None => self.matching.unsubscribe(filter, client_id, &mut self.step.effects),
        }
        existed
    }

    /// Removes what a deleted session has left behind.
    pub(crate) fn forget(&mut self, mut left: LeftBehind) {
        while !self.step.is_over() {
            if let Some(filter) = left.filters.next() {
                self.step.work += filter_work(&filter);
                if shared_filter(&filter).is_none() {
                    self.matching.unsubscribe(&filter, &left.session.client_id, &mut self.step.effects);
                }
            } else if !self.queues.edit(&mut left.session, &mut self.step).end_next(&mut self.unassigned) {
                return;
            }
        }
        self.step.defer(Rest::Forget(left));
    }
}
