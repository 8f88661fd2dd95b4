//! Applies changes of stored users and roles to the connections (K20). A login is reviewed when its verdict reaches the worker, and from
//! then on in each pass over the connections, whether or not it has its session yet.

use std::collections::VecDeque;
use std::sync::Arc;

use mqtt_auth::sources::TopicRequest;
use mqtt_auth::stored::{NAME, Review};
use mqtt_auth::{Login, Policy, Verdict};
use mqtt_model::message::QoS;
use mqtt_model::protocol::{Explained, ReasonCode};

use crate::connection::{Connection, ConnectionKey, State};
use crate::limits::{BAN_CHECKS_MAX, BAN_DISCONNECTS_MAX};
use crate::worker::access::{LOST_SUBSCRIPTION, identify, keeps_subscriptions};
use crate::worker::availability::Outage;
use crate::worker::{Core, Ending};

const LOST_WILL: &str = "the client may not publish to the topic of its will any more";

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
        match connection.extras.token.as_ref()?.login.stored.as_ref()?.review() {
            Review::Same => return None,
            Review::Changed(login) => self.change_rights(key, *login),
            Review::Revoked(words) => self.revoke(key, ReasonCode::NOT_AUTHORIZED.with_reason(words)),
            Review::Invalid => self.close(slot, Some(Outage::CutOff.explained()), Ending::WithWill),
        }
        Some(work)
    }

    fn change_rights(&mut self, key: ConnectionKey, login: Login) {
        self.keep_token(key, login);
        // Its password may have an end now.
        self.connections.check_at(key, self.now() + 1);
        let Some(connection) = self.connections.get(key) else { return };
        let had_will = may_publish_will(&self.policy, connection);
        identify(&self.policy, connection);
        let was_checked = connection.extras.read_rules.is_some();
        let keeps = keeps_subscriptions(&self.policy, connection);
        if had_will && !may_publish_will(&self.policy, connection) && !self.policy.allow_revoked_publishers {
            self.close(key.slot, Some(ReasonCode::NOT_AUTHORIZED.with_reason(LOST_WILL)), Ending::WithoutWill);
        } else if !keeps {
            self.disconnect(key.slot, ReasonCode::NOT_AUTHORIZED.with_reason(LOST_SUBSCRIPTION));
        } else if was_checked || connection.extras.read_rules.is_some() {
            self.store_read_rules(key);
        }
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

/// The verdict as it is now. The user may have changed on its way, when no pass could find it.
pub(super) fn reviewed(verdict: Verdict) -> Verdict {
    let Verdict::Login(login) = &verdict else { return verdict };
    match login.stored.as_ref().map(|stored| stored.review()) {
        None | Some(Review::Same) => verdict,
        Some(Review::Changed(login)) => Verdict::Login(login),
        Some(Review::Revoked(why)) => Verdict::Refused(vec![(NAME.into(), why)]),
        Some(Review::Invalid) => Verdict::Outage(NAME.into()),
    }
}

/// Whether the client has a will that is allowed without a question to a server.
fn may_publish_will(policy: &Policy, connection: &Connection) -> bool {
    let (Some(topic), Some(checks)) = (&connection.extras.will_topic, &connection.extras.topic_checks) else {
        return false;
    };
    let decision = checks.rights.decide(policy, TopicRequest::publish(topic, QoS::AtMostOnce, false));
    decision.is_some_and(|decision| decision.allows)
}
