//! Tells administrators whether a client may read a topic, or the topics of a filter.
//!
//! Deliberately absent: requests to servers. Their answers may depend on what only a connection has, such as its address.

use std::sync::Arc;

use mqtt_model::message::QoS;
use mqtt_model::read_rules::{ReadRules, Restriction};

use super::Rights;
use crate::sources::Subject;
use crate::{Access, Client, Decider, Decision, Grant, Login, Policy, TopicRequest, stored};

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
    /// The rules that its shard has from before cluster version 8.
    read_rules: Option<&'a ReadRules>,
    /// The login that it would get as a stored user, or why it would get none.
    stored: Result<Option<Login>, &'static str>,
}

impl Reading {
    /// Whether a connected client may read a topic that one of its filters matches, or else all topics of that filter.
    pub fn of_client(policy: &Policy, access: &Access, client_id: &str, filter: &str, topic: Option<&str>) -> Reading {
        let is_plain = !TopicRequest::subscribe(filter, QoS::AtMostOnce).is_shared();
        if topic.is_some_and(|topic| is_plain && access.may_receive(policy, client_id, topic, false)) {
            return Reading::Allowed;
        }
        Reading::of(&access.decision_in_force(policy, client_id, filter), topic)
    }

    fn of(decision: &Decision, topic: Option<&str>) -> Reading {
        let decision = topic.map_or_else(|| decision.clone(), |topic| decision.for_topic(topic));
        match (decision.grant, decision.denial()) {
            (Grant::All, _) => Reading::Allowed,
            (Grant::Nothing, denial) => Reading::Denied(denial.to_string()),
            (Grant::Part, Decision { by: Decider::Broker(_) | Decider::NoMatch(_), .. }) => {
                Reading::Partial("denied in part: the rules allow only some of its topics".to_owned())
            }
            (Grant::Part, denial) => Reading::Partial(denial.to_string().replacen("denied", "denied in part", 1)),
        }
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

    /// The same as [`Reading::of_client`], for one of its subscriptions and the restriction that its shard has of that.
    pub fn reading(&self, filter: &str, qos: QoS, restriction: Option<&Restriction>, topic: Option<&str>) -> Reading {
        let (policy, client, request) = (self.policy, self.client, TopicRequest::subscribe(filter, qos));
        let Some(acl) = &policy.acl else { return Reading::Allowed };
        if let Some(reading) = self.by_roles(request, topic) {
            return reading;
        }
        // An import and the sessions of early releases have no user.
        if client.user.is_none() && policy.has_users() && acl.grant(client, filter) == Grant::Nothing {
            return Reading::Unknown("its session names no user, so its rights are known only while it is connected");
        }
        let by_name = Access::new(client.user.map(Arc::from));
        let by_acl = Reading::of_client(policy, &by_name, client.client_id, filter, topic);
        let has_own_rules = self.may_bring_rules();
        // As a topic, a filter stands for those of its topics that no rule names.
        let asked = topic.unwrap_or(request.without_share());
        let by_rules =
            restriction.map(|one| one.reads.allows(asked)).or(self.read_rules.map(|rules| rules.allow(asked)));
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

    /// Whether the shard of its user or of a role has not answered, so that nothing is known of its rights.
    pub fn is_unread(&self) -> bool {
        matches!(self.stored, Err(stored::UNREAD))
    }

    /// The rights that it would get at its return; `None` unless it is a stored user that may connect.
    pub fn rights(&self) -> Option<Rights> {
        let login = self.stored.as_ref().ok()?.clone()?;
        let mut rights = Rights::new(Arc::new(Subject::new(self.client.user, self.client.client_id, None)));
        rights.identify(self.policy, Some(login.user.clone()), Some(Arc::new(login)));
        Some(rights)
    }

    /// `None` unless it is a stored user, and no other source has a say.
    fn by_roles(&self, request: TopicRequest<'_>, topic: Option<&str>) -> Option<Reading> {
        let decision = self.rights()?.decide(self.policy, request).filter(|decision| match &decision.by {
            Decider::Acl(_) | Decider::Broker(_) => true,
            Decider::Source(name, _) => **name == *stored::NAME,
            Decider::NoMatch(_) => !self.policy.sources.access.checks_all_clients(),
        })?;
        Some(Reading::of(&decision, topic))
    }

    /// Whether its login may come with rules, which can also deny what the access control list allows.
    fn may_bring_rules(&self) -> bool {
        let gives_rules = self.policy.sources.gives_rules_beside_acl();
        !matches!(self.stored, Ok(None))
            || self.read_rules.is_some_and(|rules| !rules.of_login.as_text().is_empty())
            || (gives_rules && self.client.user.is_some_and(|user| !self.policy.has_password(user)))
    }
}
