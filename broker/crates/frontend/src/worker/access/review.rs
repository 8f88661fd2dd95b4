//! Applies changed rules to the connections: those of a new policy at once, and those of stored users and roles in passes (K20). A login
//! is reviewed when its verdict reaches the worker, and from then on in each pass, whether or not it has its session yet.

use std::collections::VecDeque;
use std::sync::Arc;

use mqtt_auth::sources::Answers;
use mqtt_auth::{Decision, Grant, Login, Policy, Review, TopicRequest};
use mqtt_model::message::Subscription;
use mqtt_model::protocol::{Explained, ReasonCode};

use super::{LOST_SUBSCRIPTION, LOST_WILL, lost_access};
use crate::connection::{Connection, ConnectionKey, State};
use crate::limits::{BAN_CHECKS_MAX, BAN_DISCONNECTS_MAX};
use crate::worker::availability::Outage;
use crate::worker::{Core, Ending};

const LOST_SUBSCRIPTION_AND_WILL: &str = "the client may not have one of its subscriptions any more; its will is withheld unless allow_revoked_publishers is set";

/// The passes over the connections that the cluster thread waits for.
#[derive(Default)]
pub(crate) struct UserReviews {
    /// The receipts of the current pass, and then those that share the next.
    receipts: VecDeque<Arc<()>>,
    in_pass: usize,
    /// The slots below this one are left.
    next: usize,
}

impl Core {
    /// Applies a new policy to all connections.
    pub(crate) fn follow_policy(&mut self) {
        if !self.auth.has_changed() {
            return;
        }
        let before = std::mem::replace(&mut self.policy, self.auth.policy());
        if before.presence != self.policy.presence {
            self.begin_tracking();
        }
        self.connections.limits = self.policy.limits.clone();
        self.connections.copy_per_identifier = self.policy.copy_per_subscription_identifier;
        let keys = self
            .connections
            .slab
            .iter()
            .map(|(slot, one)| ConnectionKey { slot: slot as u32, generation: one.generation });
        let [old_sources, new_sources] =
            [&before, &self.policy].map(|of| of.sources.entries.iter().map(|entry| &entry.settings));
        let has_new_sources = old_sources.ne(new_sources);
        for key in keys.collect::<Vec<_>>() {
            self.apply_policy(key, &before);
            if has_new_sources {
                self.recheck_for_new_sources(key);
            }
        }
    }

    fn apply_policy(&mut self, key: ConnectionKey, before: &Policy) {
        let (now, now_ms) = (self.now(), self.connections.promises.clock().steady_ms());
        let Some(connection) = self.connections.get(key) else { return };
        if let Some((limited, user)) =
            connection.extras.if_any().and_then(|all| all.limited.as_mut()).zip(connection.access.user())
        {
            limited.limits = self.policy.limits_of(user).unwrap_or_default();
        }
        let has_session = connection.session().is_some();
        let is_ending = connection.access.follow_password(before, &self.policy, now_ms);
        if has_session && let Some(lost) = lost_access(&self.policy, connection, connection.client_id()) {
            return self.end_access(key, lost);
        }
        if is_ending && has_session {
            self.connections.check_at(key, now + 1);
        }
        if self.review_rights(key) {
            return;
        }
        // The node that publishes the will may not have loaded the new rules yet.
        let keeps_will =
            |connection: &Connection| connection.access.may_keep_will(&self.policy, connection.client_id());
        let (words, ending) = match self.connections.at(key.slot).is_none_or(keeps_will) {
            true => (LOST_SUBSCRIPTION, Ending::WithWill),
            false => (LOST_SUBSCRIPTION_AND_WILL, Ending::WithoutWill),
        };
        self.dismiss(key, ReasonCode::NOT_AUTHORIZED.with_reason(words), ending);
    }

    /// Applies changed rules to the subscriptions of a client. False if the connection must be closed: it has lost a subscription that
    /// cannot be suspended, a server would have to be asked, or a message that waits for it is denied.
    pub(crate) fn review_rights(&mut self, key: ConnectionKey) -> bool {
        self.recheck_for_new_rules(key);
        let Some(connection) = self.connections.get(key) else { return true };
        follow_rules(&self.policy, connection);
        let Some(session) = connection.session() else { return true };
        let mut decisions = Vec::new();
        for Subscription { filter, options } in session.subscriptions.iter() {
            let request = TopicRequest::subscribe(filter, options.qos);
            let decision = connection.access.decide_again(&self.policy, &session.params.client_id, request);
            let was_restricted = connection.extras.restrictions.as_ref().is_some_and(|all| all.has(filter));
            match decision {
                Some(decision)
                    if decision.grant == Grant::All && !was_restricted && connection.access.rights().is_none() => {}
                Some(decision) => decisions.push((filter.clone(), decision)),
                None => return false,
            }
        }
        self.review_reader(key, &Answers::default()) && self.apply_decisions(key, decisions)
    }

    /// Suspends and resumes subscriptions of a connected client. False if the connection must be closed.
    pub(super) fn apply_decisions(&mut self, key: ConnectionKey, decisions: Vec<(Arc<str>, Decision)>) -> bool {
        let Some(session) = self.connections.session_at(key.slot) else { return true };
        let is_lost =
            |(filter, decision): &(Arc<str>, Decision)| !decision.allows() && session.subscriptions.contains(filter);
        if !self.suspends(key) && decisions.iter().any(is_lost) {
            return false;
        }
        for (filter, decision) in decisions {
            let Some(connection) = self.connections.get(key) else { return true };
            let Some(session) = connection.session() else { return true };
            let Some(&options) = session.subscriptions.get(&filter) else {
                connection.access.keep(&self.policy, &filter, decision);
                continue;
            };
            let (client_id, was_suspended) = (session.params.client_id.clone(), connection.is_suspended(&filter));
            self.keep_decision(key, &filter, decision);
            match (was_suspended, self.connections.get(key).is_some_and(|one| one.is_suspended(&filter))) {
                (false, true) => {
                    self.unroute(key.slot, &client_id, &filter);
                    self.leave_group(key.slot, &filter);
                }
                (true, false) => {
                    self.route(key.slot, &client_id, true, &Subscription { filter: filter.clone(), options });
                    self.join_group(key.slot, &filter);
                }
                _ => {}
            }
        }
        self.review_memberships(key.slot);
        if !self.is_restoring(key) {
            self.report_rights_in_turn(key);
        }
        self.connections.at(key.slot).is_none_or(|connection| may_read_what_waits(&self.policy, connection))
    }

    pub(crate) fn begin_user_review(&mut self, receipt: Arc<()>) {
        self.user_reviews.receipts.push_back(receipt);
        self.connections.turn.ask();
    }

    /// Reviews further connections. True if some are left.
    #[inline]
    pub(crate) fn continue_user_reviews(&mut self) -> bool {
        !self.user_reviews.receipts.is_empty() && {
            self.review_some_users();
            true
        }
    }

    #[cold]
    fn review_some_users(&mut self) {
        let reviews = &mut self.user_reviews;
        // A pass ends a turn after its last connection, whose DISCONNECT is written by then.
        if reviews.next == 0 {
            reviews.receipts.drain(..reviews.in_pass);
            reviews.in_pass = reviews.receipts.len();
            reviews.next = if reviews.in_pass > 0 { self.connections.slab.capacity() } else { 0 };
        }
        let mut work = 0;
        for slot in (0..reviews.next).rev().take(BAN_CHECKS_MAX) {
            self.user_reviews.next = slot;
            work += self.review_user(slot as u32).unwrap_or(0);
            if work >= BAN_DISCONNECTS_MAX {
                return;
            }
        }
    }

    /// Returns the work, if anything has changed.
    fn review_user(&mut self, slot: u32) -> Option<usize> {
        let connection = self.connections.at(slot)?;
        let key = ConnectionKey { slot, generation: connection.generation };
        let work = 1 + connection.session().map_or(0, |session| session.subscriptions.len());
        let review = connection.access.login().review();
        match review {
            Review::Same => return None,
            Review::Changed(login) => self.change_login(key, *login),
            Review::Revoked(words) => self.revoke(key, ReasonCode::NOT_AUTHORIZED.with_reason(words)),
            Review::Invalid => self.close(slot, Some(Outage::CutOff.explained()), Ending::WithWill),
        }
        Some(work)
    }

    /// Gives a client another login of its user, with other rules or another end.
    pub(super) fn change_login(&mut self, key: ConnectionKey, login: Login) {
        let had_will = self.may_publish_will(key);
        self.renew_login(key, login);
        let keeps = self.review_rights(key);
        if had_will && !self.may_publish_will(key) && !self.policy.allow_revoked_publishers {
            self.close(key.slot, Some(ReasonCode::NOT_AUTHORIZED.with_reason(LOST_WILL)), Ending::WithoutWill);
        } else if !keeps {
            self.disconnect(key.slot, ReasonCode::NOT_AUTHORIZED.with_reason(LOST_SUBSCRIPTION));
        }
    }

    /// Whether the client has a will that is allowed without a question to a server.
    fn may_publish_will(&self, key: ConnectionKey) -> bool {
        let will = self.connections.at(key.slot).and_then(|connection| connection.access.will());
        will.and_then(|will| self.decide(key, will)).is_some_and(|decision| decision.allows())
    }

    fn revoke(&mut self, key: ConnectionKey, why: Explained) {
        if self.connections.at(key.slot).is_some_and(|connection| matches!(connection.state, State::Authenticating(_)))
        {
            return self.refuse_unproven(key, why);
        }
        let ending = if self.policy.allow_revoked_publishers { Ending::WithWill } else { Ending::WithoutWill };
        self.close(key.slot, Some(why), ending);
        // A client that is behind would go on reading its buffer.
        if self.connections.get(key).is_some_and(|connection| connection.blocked) {
            self.lost(key.slot);
        }
    }
}

/// Drops what a connection has concluded from the earlier rules.
fn follow_rules(policy: &Policy, connection: &mut Connection) {
    let params = match &connection.state {
        State::Open(session) => Some(&session.params),
        State::Opening(opening) => Some(&opening.params),
        _ => None,
    };
    if let Some((client_id, version)) = params.map(|params| (params.client_id.clone(), params.version)) {
        connection.identify(policy, &client_id, version);
    }
    let session = if let State::Open(session) = &connection.state { Some(session) } else { None };
    connection.access.follow_rules(policy, |filter| session.is_some_and(|one| one.subscriptions.contains(filter)));
}

/// Whether a client may still read the messages that wait for it on this worker.
fn may_read_what_waits(policy: &Policy, connection: &Connection) -> bool {
    let session = connection.session().filter(|_| policy.has_rules());
    session.is_none_or(|one| one.held_messages().all(|message| connection.may_receive(policy, &message.topic, true)))
}
