//! What an authenticated client may publish and subscribe to, and what follows from a new policy. `mqtt_auth` makes the decisions.

use std::sync::Arc;

use mqtt_auth::sources::{Action, Decider, Decision, TopicRequest};
use mqtt_auth::{Client, Grant, PARTLY_READABLE, Policy, is_reserved, read_rules};
use mqtt_model::identity::ClientId;
use mqtt_model::message::Subscription;
use mqtt_model::protocol::{Explained, ReasonCode, parse_filter};
use mqtt_pages::{BRIDGE_ID_PREFIX, Partition};
use mqtt_shard::bus::ToCluster;

use super::observe::events::Who;
use super::topic_checks::TopicChecks;
use super::{Core, Ending};
use crate::client_log::Happened;
use crate::connection::{Connection, ConnectionKey, Extras, Pause, State};
use crate::session::Reader;

impl Core {
    /// Whether the client of a session may publish to a topic. Costs one comparison without an access control list, and
    /// otherwise one comparison with the last topic.
    pub(crate) fn may_publish(&mut self, key: ConnectionKey, topic: &str) -> bool {
        if self.policy.acl.is_none() && !is_reserved(topic) {
            return true;
        }
        let Some(connection) = self.connections.get(key) else { return false };
        if let Some(checks) = &connection.extras.topic_checks {
            return checks.may_publish;
        }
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

    /// The part of a subscription that the client of a session may read.
    pub(crate) fn grant(&mut self, key: ConnectionKey, subscription: &str) -> Grant {
        let Some(acl) = &self.policy.acl else { return Grant::All };
        let client = self.connections.get(key).and_then(|connection| connection.client());
        client.map_or(Grant::Nothing, |client| acl.grant(client, subscription))
    }

    /// Whether the client of a session may have a subscription. If it may read only a part of it, each of its messages is checked from
    /// now on; no subscription may be routed without this call. `None` if a source would have to be asked, as after a reload.
    pub(crate) fn authorize_subscription(&mut self, key: ConnectionKey, request: TopicRequest<'_>) -> Option<bool> {
        let grant = self.grant_with_sources(key, request)?;
        if grant == Grant::Part
            && let Some(connection) = self.connections.get(key)
        {
            let was_checked = std::mem::replace(&mut connection.extras.read_rules, self.policy.acl.clone()).is_some();
            if !was_checked {
                self.store_read_rules(key);
            }
        }
        Some(grant != Grant::Nothing)
    }

    fn grant_with_sources(&mut self, key: ConnectionKey, request: TopicRequest<'_>) -> Option<Grant> {
        let connection = self.connections.get(key)?;
        let has_stored_rules = connection.extras.read_rules.is_some();
        if let (Some(TopicChecks { rights, .. }), Some(acl)) = (connection.topic_checks(), &self.policy.acl) {
            let decision = rights.decide(&self.policy, request)?;
            if !decision.allows {
                // A filter that is allowed does not allow the narrower ones that a source denies.
                return Some(acl.grant(rights.subject().client(), request.topic));
            }
            if rights.add_subscription(request, decision) && has_stored_rules {
                self.store_read_rules(key);
            }
        }
        Some(self.grant(key, request.topic))
    }

    /// The decision about a topic or filter of the current packet, unless it is that of the access control list.
    pub(crate) fn source_decision(&self, key: ConnectionKey, request: TopicRequest<'_>) -> Option<Decision> {
        let rights = &self.connections.at(key.slot)?.extras.topic_checks.as_ref()?.rights;
        let is_publish = request.action == Action::Publish;
        let decision = if is_publish { rights.last_publish(request) } else { rights.decide(&self.policy, request) };
        decision.filter(|decision| decision.by != Decider::Acl)
    }

    /// Logs a denied topic or filter, with the source and the rule that deny it.
    #[cold]
    pub(crate) fn log_denial(&mut self, key: ConnectionKey, request: TopicRequest<'_>, why: Explained) {
        let happened =
            if request.action == Action::Publish { Happened::PublishDenied } else { Happened::SubscribeDenied };
        match self.source_decision(key, request).filter(|decision| !decision.allows) {
            Some(decision) => self.log_denied_as(key, happened, (why.reason, &decision), request.topic),
            None => self.log_denied(key, happened, why, request.topic),
        }
    }

    pub(crate) fn disconnect_for_denial(&mut self, key: ConnectionKey) {
        let words = "the client may not use this topic, and auth.disconnect_on_denial is set";
        self.disconnect(key.slot, ReasonCode::NOT_AUTHORIZED.with_reason(words));
    }

    /// Tells the shard of a persistent session which messages to keep out of its queue. The shard forgets that at the next CONNECT.
    pub(crate) fn store_read_rules(&mut self, key: ConnectionKey) {
        let Some(connection) = self.connections.get(key).filter(|_| self.policy.acl.is_some()) else { return };
        let Some(session) = connection.session().filter(|session| session.params.persistent) else { return };
        let (client_id, epoch) = (session.params.client_id.clone(), session.params.epoch);
        let rules =
            connection.extras.read_rules.as_ref().and_then(|acl| read_rules(acl, connection.client_with(&client_id)));
        self.tell(ToCluster::SetReadRules { connection: self.id_of(key), client_id, epoch, rules });
    }

    /// The cluster has been upgraded to a version whose shards take read rules.
    pub(crate) fn store_all_read_rules(&mut self) {
        let checked = self.connections.slab.iter().filter(|(_, connection)| connection.extras.read_rules.is_some());
        let keys =
            checked.map(|(slot, connection)| ConnectionKey { slot: slot as u32, generation: connection.generation });
        for key in keys.collect::<Vec<_>>() {
            self.store_read_rules(key);
        }
    }

    /// Counts and logs a refused subscription.
    pub(crate) fn deny_subscription(&mut self, key: ConnectionKey, request: TopicRequest<'_>) {
        let subscription = request.topic;
        self.connections.counters.subscriptions_denied += 1;
        let filter = parse_filter(subscription).map_or(subscription, |parsed| parsed.filter);
        let client = self.connections.get(key).and_then(|connection| connection.client());
        let is_partly_readable =
            self.policy.acl.as_ref().zip(client).is_some_and(|(acl, client)| acl.may_receive_part(client, filter));
        let words = match client.and_then(|client| self.policy.confinement_of(client.user)) {
            Some(confinement) if !confinement.has_subscription(subscription) => OUTSIDE_SUBSCRIPTION,
            _ if is_partly_readable => PARTLY_READABLE,
            _ => "",
        };
        self.log_denial(key, request, ReasonCode::NOT_AUTHORIZED.with_reason(words));
        if self.policy.sources.access.disconnects_on_denial {
            self.disconnect_for_denial(key);
        }
    }

    /// Removes subscriptions of a stored session that its client may no longer have.
    pub(crate) fn withdraw(&mut self, key: ConnectionKey, client_id: ClientId, epoch: u64, denied: Vec<Subscription>) {
        let Some(first) = denied.first() else { return };
        self.connections.counters.subscriptions_denied += denied.len() as u64;
        let why = ReasonCode::NOT_AUTHORIZED.with_reason("the session has lost a subscription");
        let who = Who { client_id: &client_id, ..Who::default() };
        let decision = self.source_decision(key, TopicRequest::subscribe(&first.filter, first.options.qos));
        let words = decision.map_or_else(|| why.to_string(), |decision| format!("{why}: {decision}"));
        self.log_as(key.slot, Happened::SubscribeDenied, who, (why.reason, &words), &first.filter);
        let connection = self.id_of(key);
        // The answer to this token is ignored.
        let token = self.ids.token();
        let filters = denied.into_iter().map(|subscription| subscription.filter).collect();
        self.tell(ToCluster::Unsubscribe { connection, token, client_id, epoch, filters });
    }

    /// Applies a new policy: closes connections of clients that may no longer connect, or no longer have their
    /// subscriptions.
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
        let policy = self.policy.clone();
        let (mut closed, mut narrowed, mut unsettled) = (Vec::new(), Vec::new(), Vec::new());
        for (slot, connection) in &mut self.connections.slab {
            let mut will_topic = None;
            if let Some(extras) = connection.extras.if_any() {
                extras.verdict = None;
                if let (Some(limited), Some(user)) = (&mut extras.limited, &connection.user) {
                    limited.limits = policy.acl.as_ref().and_then(|acl| acl.limits_of(user)).unwrap_or_default();
                }
                will_topic = extras.will_topic.clone();
            }
            if before.sources.access.checks_topics != policy.sources.access.checks_topics
                && !switch_topic_checks(&policy, connection)
            {
                unsettled.push(slot as u32);
                continue;
            }
            // The rules that a shard has stored lack the filters that sources may allow now.
            let was_checked = connection.extras.read_rules.is_some();
            let denied = !keeps_subscriptions(&policy, connection);
            let is_checked = connection.extras.read_rules.is_some();
            if (is_checked && !was_checked) || (was_checked && connection.extras.topic_checks.is_some()) {
                narrowed.push(ConnectionKey { slot: slot as u32, generation: connection.generation });
            }
            let Some(client) = connection.client() else { continue };
            let lost = lost_access(&policy, connection, client.client_id);
            // The node that publishes the will may not have loaded the new rules yet.
            let may_publish_will = will_topic.is_none_or(|topic| match policy.sources.access.checks_topics {
                true => policy.may_keep(client, &topic),
                false => policy.may_publish(client, &topic),
            });
            let (words, ending) = match (lost, denied) {
                (None, false) => continue,
                (Some(lost), _) if policy.allow_revoked_publishers => (lost.words, Ending::WithWill),
                (Some(lost), _) => (lost.words_without_will, Ending::WithoutWill),
                _ if may_publish_will || policy.allow_revoked_publishers => (LOST_SUBSCRIPTION, Ending::WithWill),
                _ => (LOST_SUBSCRIPTION_AND_WILL, Ending::WithoutWill),
            };
            closed.push((slot as u32, words, ending));
        }
        for slot in unsettled {
            self.disconnect(slot, ReasonCode::SERVER_BUSY.with_reason("auth.sources has changed; connect again"));
        }
        narrowed.into_iter().for_each(|key| self.store_read_rules(key));
        for (slot, words, ending) in closed {
            let why = ReasonCode::NOT_AUTHORIZED.with_reason(words);
            self.close(slot, Some(why), ending);
        }
    }
}

/// A reload has added the first source of rights, or removed the last. False if the client is in the middle of a check or of its CONNECT.
fn switch_topic_checks(policy: &Policy, connection: &mut Connection) -> bool {
    if connection.listener_state.is_of_administrators() {
        return true;
    }
    let Some(params) = connection.session().map(|session| &session.params) else {
        return !matches!(connection.state, State::Authenticating(_) | State::Opening(_));
    };
    let subject = connection.subject(connection.user.as_deref(), &params.client_id, params.version);
    connection.extras.topic_checks = policy.sources.access.checks_topics.then(|| TopicChecks::new(Arc::new(subject)));
    identify(policy, connection);
    !connection.pauses.has(Pause::Source)
}

/// Tells the sources of rights who a client has proven to be.
pub(crate) fn identify(policy: &Policy, connection: &mut Connection) {
    if let Some(Extras { topic_checks: Some(checks), token, .. }) = connection.extras.if_any() {
        checks.rights.identify(policy, connection.user.clone(), token.as_ref().map(|token| token.login.clone()));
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
    let token = connection.extras.token.as_ref();
    if !policy.knows(&connection.principal()) || token.is_some_and(|token| !policy.accepts(&token.login)) {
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

/// Applies changed rules to the subscriptions of a client. False if they no longer allow one of them, or a message that waits; then the
/// connection must be closed.
pub(crate) fn keeps_subscriptions(policy: &Policy, connection: &mut Connection) -> bool {
    if let Some(Extras { topic_checks: Some(checks), .. }) = connection.extras.if_any() {
        let session = if let State::Open(session) = &connection.state { Some(session) } else { None };
        let subscriptions = session.iter().flat_map(|session| session.subscriptions.iter());
        checks.rights.review(policy, subscriptions.map(|one| (&*one.filter, one.options.qos)));
    }
    let mut read_rules = None;
    if let (Some(acl), State::Open(session)) = (&policy.acl, &connection.state) {
        let client = connection.client_with(&session.params.client_id);
        for subscription in session.subscriptions.iter() {
            match acl.grant(client, &subscription.filter) {
                Grant::Nothing => return false,
                Grant::Part => read_rules = Some(acl),
                Grant::All => {}
            }
        }
        let may_go_on = |reader: &Reader| {
            may_read_pages(policy, client.user, &reader.topic)
                && (reader.peeks || may_commit_pages(policy, client, &reader.topic))
        };
        if !session.extras.reader.as_deref().is_none_or(may_go_on) {
            return false;
        }
        let source = session.extras.reader.as_ref().and_then(|reader| reader.source.as_ref());
        if source.is_some_and(|source| source.filters.iter().any(|filter| !acl.may_receive(client, filter))) {
            return false;
        }
        if session.held_messages().any(|message| !acl.may_receive(client, &message.topic)) {
            return false;
        }
    }
    if read_rules.is_some() || connection.extras.read_rules.is_some() {
        connection.extras.read_rules = read_rules.cloned();
    }
    true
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
const LOST_SUBSCRIPTION_AND_WILL: &str = "the client may not have one of its subscriptions any more; its will is withheld unless allow_revoked_publishers is set";
