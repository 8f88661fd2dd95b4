//! What an authenticated client may publish and subscribe to. `mqtt_auth` makes the decisions. [`restrictions`] tells the shard of a
//! persistent session about them, and [`review`] applies changed rules to connected clients.

pub(crate) mod restrictions;
pub(crate) mod review;

use std::sync::Arc;

use mqtt_auth::{Action, Client, Decider, Decision, Grant, PARTLY_READABLE, Policy, TopicRequest, is_reserved};
use mqtt_model::identity::ClientId;
use mqtt_model::protocol::{Explained, Publish, ReasonCode};
use mqtt_pages::{BRIDGE_ID_PREFIX, Partition};
use mqtt_shard::bus::ToCluster;

use super::Core;
use super::observe::events::Who;
use crate::client_log::Happened;
use crate::connection::{Connection, ConnectionKey};

impl Core {
    /// Whether a client whose topics go through no source may send a PUBLISH. Costs two comparisons without an access control list, and
    /// otherwise one more with the last topic.
    #[inline(always)]
    pub(crate) fn may_publish(&mut self, key: ConnectionKey, publish: &Publish<'_>) -> bool {
        match publish.topic.as_bytes() {
            [] => self.may_publish_by_alias(key, publish),
            [first, ..] if *first != b'$' && self.policy.acl.is_none() => true,
            _ => self.may_publish_to(key, publish.topic),
        }
    }

    /// An unknown alias ends the connection.
    fn may_publish_by_alias(&mut self, key: ConnectionKey, publish: &Publish<'_>) -> bool {
        let topic = self.connections.session(key).and_then(|session| session.aliased_topic(publish));
        topic.is_some_and(|topic| self.may_publish_to(key, &topic))
    }

    fn may_publish_to(&mut self, key: ConnectionKey, topic: &str) -> bool {
        if self.policy.acl.is_none() && !is_reserved(topic) {
            return true;
        }
        let Some(connection) = self.connections.get(key) else { return false };
        if let Some(verdict) = &connection.extras.verdict
            && verdict.0 == topic
        {
            return verdict.1;
        }
        let Some(client) = connection.client() else { return false };
        let allowed = self.policy.may_publish(client, topic)
            || (connection.listener_state.is_of_administrators() && !is_reserved(topic));
        connection.extras.verdict = Some((topic.to_owned(), allowed));
        allowed
    }

    /// The decision about a topic or filter of the current packet; `None` if a source would have to be asked, as after a reload.
    pub(crate) fn decide(&self, key: ConnectionKey, request: TopicRequest<'_>) -> Option<Decision> {
        let connection = self.connections.at(key.slot)?;
        match connection.extras.rights() {
            Some(rights) => rights.decide(&self.policy, request),
            None => Some(self.policy.decide_by_acl(connection.client()?, request)),
        }
    }

    /// The decision of the sources about the last such PUBLISH of a client.
    pub(crate) fn last_publish(&self, key: ConnectionKey, request: TopicRequest<'_>) -> Option<Decision> {
        self.connections.at(key.slot)?.extras.rights()?.last_publish(request)
    }

    /// Keeps the decision about a subscription that a client has. Unless it allows all of the subscription, each message is checked from
    /// now on; no subscription may be routed without this call.
    pub(crate) fn keep_decision(&mut self, key: ConnectionKey, filter: &Arc<str>, decision: Decision) {
        if self.restrict(key, filter, &decision) && !decision.allows() {
            self.log_lost_subscription(key, "the subscription is suspended", filter, &decision);
        }
        let Some(connection) = self.connections.get(key) else { return };
        if decision.grant != Grant::All {
            connection.extras.read_rules.clone_from(&self.policy.acl);
        }
        if let Some(checks) = connection.topic_checks() {
            checks.rights.keep(&self.policy, filter, decision);
        }
    }

    /// Logs a denied topic or filter, with the source and the rule that deny it.
    #[cold]
    pub(crate) fn log_denial(
        &mut self,
        key: ConnectionKey,
        request: TopicRequest<'_>,
        denial: Option<&Decision>,
        why: Explained,
    ) {
        let happened = match request.action {
            Action::Publish => Happened::PublishDenied,
            _ => Happened::SubscribeDenied,
        };
        let says_more = |by: &Decider| match by {
            Decider::Source(..) | Decider::NoMatch(_) => true,
            Decider::Acl(_) => why.words.is_empty(),
            Decider::Broker(_) => false,
        };
        match denial.filter(|denial| !denial.allows() && says_more(&denial.by)) {
            Some(denial) => self.log_denied_as(key, happened, (why.reason, denial), request.topic),
            None => self.log_denied(key, happened, why, request.topic),
        }
    }

    pub(crate) fn disconnect_for_denial(&mut self, key: ConnectionKey) {
        let words = "the client may not use this topic, and auth.disconnect_on_denial is set";
        self.disconnect(key.slot, ReasonCode::NOT_AUTHORIZED.with_reason(words));
    }

    /// Counts and logs a refused subscription.
    pub(crate) fn deny_subscription(&mut self, key: ConnectionKey, request: TopicRequest<'_>, denial: &Decision) {
        self.connections.counters.subscriptions_denied += 1;
        let user = self.connections.get(key).and_then(|connection| connection.user.as_deref());
        let words = match self.policy.confinement_of(user) {
            Some(confinement) if !confinement.has_subscription(request.topic) => OUTSIDE_SUBSCRIPTION,
            _ if denial.has_readable_part() => PARTLY_READABLE,
            _ => "",
        };
        self.log_denial(key, request, Some(denial), ReasonCode::NOT_AUTHORIZED.with_reason(words));
        if self.policy.sources.access.disconnects_on_denial {
            self.disconnect_for_denial(key);
        }
    }

    /// Removes subscriptions of a stored session that its client may no longer have.
    pub(crate) fn withdraw(
        &mut self,
        key: ConnectionKey,
        client_id: ClientId,
        epoch: u64,
        denied: Vec<(Arc<str>, Decision)>,
    ) {
        let Some((first, denial)) = denied.first() else { return };
        self.log_lost_subscription(key, "the session has lost a subscription", first, denial);
        self.connections.counters.subscriptions_denied += denied.len() as u64 - 1;
        let connection = self.id_of(key);
        // The answer to this token is ignored.
        let token = self.ids.token();
        let filters = denied.into_iter().map(|(filter, _)| filter).collect();
        self.tell(ToCluster::Unsubscribe { connection, token, client_id, epoch, filters });
    }

    fn log_lost_subscription(&mut self, key: ConnectionKey, what: &'static str, filter: &str, denial: &Decision) {
        self.connections.counters.subscriptions_denied += 1;
        let Some(session) = self.connections.session_at(key.slot) else { return };
        let why = ReasonCode::NOT_AUTHORIZED.with_reason(what);
        let who = Who { client_id: &session.params.client_id, ..Who::default() };
        self.log_as(key.slot, Happened::SubscribeDenied, who, (why.reason, &format_args!("{why}: {denial}")), filter);
    }
}

/// Why a client that was authenticated may no longer be connected.
#[derive(Clone, Copy)]
pub(crate) struct LostAccess {
    pub(crate) words: &'static str,
    words_without_will: &'static str,
}

/// Whether the user of a client has been removed, or confined to other client ids, or its certificate revoked, since it was authenticated.
pub(crate) fn lost_access(policy: &Policy, connection: &Connection, client_id: &str) -> Option<LostAccess> {
    let is_accepted = match (&connection.extras.login, &connection.user) {
        (Some(kept), _) => policy.accepts(&kept.login),
        (None, Some(user)) if connection.certified => policy.covers_certificate(user),
        (None, _) => policy.knows(&connection.principal()),
    };
    if !is_accepted {
        return Some(LOST_USER);
    }
    if policy.confinement_of(connection.user.as_deref()).is_some_and(|one| !one.has_client_id(client_id)) {
        return Some(OUTSIDE_CLIENT_ID);
    }
    connection.listener_state.has_revoked(&connection.stream).then_some(REVOKED_CERTIFICATE)
}

/// Whether the confinement of a user, if it has one, includes the queue in the filter of a reader of pages.
pub(crate) fn may_read_pages(policy: &Policy, user: Option<&str>, filter: &str) -> bool {
    let confinement = policy.confinement_of(user);
    confinement.is_none_or(|one| Partition::parse(filter).is_some_and(|partition| one.has_queue(partition.queue)))
}

/// Whether a client may take the messages of a group, beyond peeking at them. That needs the right to publish the status of a bridge,
/// which its client id names or which has the default name, or else a rule for the pages themselves.
pub(crate) fn may_commit_pages(policy: &Policy, client: Client<'_>, filter: &str) -> bool {
    let (Some(acl), Some(Partition { queue, group, .. })) = (&policy.acl, Partition::parse(filter)) else {
        return true;
    };
    let named = client.client_id.strip_prefix(BRIDGE_ID_PREFIX).and_then(|rest| rest.rsplit_once('-'));
    let mut names = named.map(|(name, _)| name.to_owned()).into_iter().chain([format!("{queue}.{group}")]);
    names.any(|name| !name.contains(['/', '+', '#']) && acl.may_publish(client, &format!("$bridges/{name}")))
        || acl.may_receive(client, filter)
}

const LOST_USER: LostAccess = LostAccess {
    words: "the user is not known any more",
    words_without_will: "the user is not known any more; a will is withheld unless allow_revoked_publishers is set",
};
pub(crate) const REVOKED_CERTIFICATE: LostAccess = LostAccess {
    words: "the client's certificate is revoked",
    words_without_will: "the client's certificate is revoked; a will is withheld unless allow_revoked_publishers is set",
};
pub(crate) const OUTSIDE_CLIENT_ID: LostAccess = LostAccess {
    words: "the client id begins with no prefix of the user's confinement",
    words_without_will: "the client id begins with no prefix of the user's confinement; a will is withheld unless allow_revoked_publishers is set",
};
const OUTSIDE_SUBSCRIPTION: &str = "the filter or its group begins with no prefix of the user's confinement";
pub(crate) const LOST_SUBSCRIPTION: &str = "the client may not have one of its subscriptions any more";
