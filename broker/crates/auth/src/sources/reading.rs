//! Tells administrators whether a client may read a topic, or the topics of a filter.
//!
//! Deliberately absent: requests to servers. Their answers may depend on what only a connection has, such as its address.

use std::sync::Arc;

use mqtt_model::message::QoS;
use mqtt_model::read_rules::ReadRules;

use super::{Decider, Rights, Subject, TopicRequest, stored};
use crate::{Client, Grant, Login, Policy};

/// What the rules say, with the reason in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reading {
    /// The client may read it.
    Allowed,
    /// It may read some topics of the filter, but not all.
    Partial(String),
    /// It may not read it.
    Denied(String),
    /// That is decided only when the client connects.
    Unknown(&'static str),
}

/// The client of a persistent session that is away.
pub struct AbsentClient<'a> {
    policy: &'a Policy,
    client: Client<'a>,
    /// The rules by which its shard keeps messages out of its queue.
    read_rules: Option<&'a ReadRules>,
    /// The login that it would get as a stored user, or why it would get none.
    stored: Result<Option<Login>, &'static str>,
}

impl Reading {
    /// Whether a connected client may read a topic that one of its filters matches, or else all topics of that filter.
    pub fn of_client(
        policy: &Policy,
        client: Client<'_>,
        rights: Option<&Rights>,
        filter: &str,
        topic: Option<&str>,
    ) -> Reading {
        let Some(acl) = &policy.acl else { return Reading::Allowed };
        let Some(topic) = topic else {
            return match acl.grant(client, filter) {
                Grant::All => Reading::Allowed,
                Grant::Part => Reading::Partial(match acl.denied_by(client, filter, true) {
                    Some(rule) => format!("denied in part by the rule `deny {rule}`"),
                    None => "denied in part: the rules allow only some of its topics".to_owned(),
                }),
                Grant::Nothing => Reading::Denied(policy.why_denied(client, filter, true)),
            };
        };
        if acl.may_receive(client, topic) {
            return Reading::Allowed;
        }
        let by_source = rights.and_then(|rights| rights.of_subscription(filter)).map(|all| all.for_topic(topic));
        let by_source = by_source.filter(|decision| !decision.allows).map(|decision| decision.to_string());
        Reading::Denied(by_source.unwrap_or_else(|| policy.why_denied(client, topic, true)))
    }
}

impl<'a> AbsentClient<'a> {
    /// Reads its user, if that may be a stored one.
    pub async fn look_up(
        policy: &'a Policy,
        client_id: &'a str,
        user: Option<&'a str>,
        read_rules: Option<&'a ReadRules>,
    ) -> AbsentClient<'a> {
        let stored = match policy.stored_users().zip(user).filter(|(_, user)| !policy.has_file_user(user)) {
            Some((users, user)) => users.login_of(user, client_id).await,
            None => Ok(None),
        };
        AbsentClient { policy, client: Client { user, client_id, granted: None }, read_rules, stored }
    }

    /// The same as [`Reading::of_client`], for one of its subscriptions.
    pub fn reading(&self, filter: &str, qos: QoS, topic: Option<&str>) -> Reading {
        let (policy, client, request) = (self.policy, self.client, TopicRequest::subscribe(filter, qos));
        let Some(acl) = &policy.acl else { return Reading::Allowed };
        if let Some(reading) = self.by_roles(request, topic) {
            return reading;
        }
        // An import and the sessions of early releases have no user.
        if client.user.is_none() && policy.has_users() && acl.grant(client, filter) == Grant::Nothing {
            return Reading::Unknown("its session names no user, so its rights are known only while it is connected");
        }
        let (by_acl, has_own_rules) = (Reading::of_client(policy, client, None, filter, topic), self.may_bring_rules());
        // As a topic, a filter stands for those of its topics that no rule names.
        let asked = topic.unwrap_or(request.without_share());
        // Rules that a shard has inferred presume that the login allows each subscription.
        let may_be_inferred =
            |rules: &ReadRules| rules.of_login.rules().any(|rule| rule == (true, request.without_share()));
        let by_rules = self
            .read_rules
            .and_then(|rules| Some(rules.allow(asked)).filter(|allows| !(*allows && may_be_inferred(rules))));
        match (&by_acl, by_rules, topic) {
            _ if !has_own_rules && !policy.sources.access.checks_all_clients() => by_acl,
            (Reading::Allowed, ..) if !has_own_rules => by_acl,
            (Reading::Denied(_), ..) if acl.denies(client, asked) => by_acl,
            (_, Some(true), Some(_)) => Reading::Allowed,
            (_, Some(false), Some(_)) => Reading::Denied("denied by the rules of its last login".to_owned()),
            (_, Some(false), None) => Reading::Partial("denied in part by the rules of its last login".to_owned()),
            _ => {
                Reading::Unknown(
                    self.stored.as_ref().err().copied().unwrap_or(
                        "its rights come from a token or a source, and are known only while it is connected",
                    ),
                )
            }
        }
    }

    /// `None` unless it is a stored user, and no other source has a say.
    fn by_roles(&self, request: TopicRequest<'_>, topic: Option<&str>) -> Option<Reading> {
        let login = self.stored.as_ref().ok()?.clone()?;
        let mut rights = Rights::new(Arc::new(Subject::new(self.client.user, self.client.client_id, None)));
        rights.identify(self.policy, Some(login.user.clone()), Some(login));
        let decision = rights.decide(self.policy, request).filter(|decision| match &decision.by {
            Decider::Acl => true,
            Decider::Source(name, _) => **name == *stored::NAME,
            Decider::NoMatch => !self.policy.sources.access.checks_all_clients(),
        })?;
        if decision.allows {
            rights.add_subscription(request, decision);
        }
        let client = Client { granted: Some(rights.granted()), ..self.client };
        Some(Reading::of_client(self.policy, client, Some(&rights), request.topic, topic))
    }

    /// Whether its login may come with rules, which can also deny what the access control list allows.
    fn may_bring_rules(&self) -> bool {
        let Policy { passwords, sources, .. } = self.policy;
        let is_in_file = |user| passwords.as_ref().is_some_and(|passwords| passwords.contains(user));
        let gives_rules =
            sources.login_server().is_some() || sources.issuers().any(|issuer| issuer.settings.rules_claim.is_some());
        !matches!(self.stored, Ok(None))
            || self.read_rules.is_some_and(|rules| !rules.of_login.as_text().is_empty())
            || (gives_rules && self.client.user.is_some_and(|user| !is_in_file(user)))
    }
}
