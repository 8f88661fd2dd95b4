//! What the sources have decided for one connection, so that its worker asks nobody for most messages.
//!
//! An allowed filter becomes a read rule of the connection, and lasts as long as the subscription. Deliveries therefore never wait.

mod publishes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use mqtt_model::message::QoS;
use tokio::sync::oneshot;

use self::publishes::Publishes;
use super::topics::Remote;
use super::{Decider, Decision, Decisions, Subject, TopicRequest};
use crate::limits::ENDED_SUBSCRIPTIONS_KEPT;
use crate::{Granted, Login, Policy};

/// The rights of one connection.
#[derive(Debug)]
pub struct Rights {
    subject: Arc<Subject>,
    /// The rules of the login, and the filters that sources have allowed.
    granted: Granted,
    /// The decisions behind those filters, by subscription.
    subscriptions: foldhash::HashMap<Arc<str>, Box<Decision>>,
    publishes: Publishes,
    /// The answers for the packet that has waited.
    answered: BTreeMap<(Arc<str>, QoS), Decision>,
    /// The answers that are awaited may be older than a change.
    is_outdated: bool,
    /// See [`crate::AuthHandle::cache_clears`].
    cache_clears: u64,
}

impl Rights {
    /// The rights of a client that has yet to log in.
    pub fn new(subject: Arc<Subject>) -> Rights {
        let (subscriptions, publishes, answered) = Default::default();
        let granted = Granted::copy_of(None);
        Rights { subject, granted, subscriptions, publishes, answered, is_outdated: false, cache_clears: 0 }
    }

    /// The client.
    pub fn subject(&self) -> &Arc<Subject> {
        &self.subject
    }

    /// The rules by which the client reads, beside those of the access control list.
    #[inline]
    pub fn granted(&self) -> &Granted {
        &self.granted
    }

    /// The client has proven who it is. Sources get the user name of its CONNECT only if that was part of the proof.
    pub fn identify(&mut self, policy: &Policy, user: Option<Arc<str>>, login: Option<Login>) {
        let subject = Arc::make_mut(&mut self.subject);
        let is_unverified_wanted = user.is_none() && policy.sources.access.uses_unverified_user_names;
        if !login.as_ref().map_or(is_unverified_wanted, |login| login.has_verified_username) {
            subject.username.clone_from(&user);
        }
        (subject.user, subject.login) = (user, login);
        self.rebuild_read_rules();
    }

    /// The broker has put a prefix before the client id that it has assigned.
    pub fn set_client_id(&mut self, client_id: &str) {
        Arc::make_mut(&mut self.subject).client_id = client_id.into();
    }

    /// Forgets the decisions about messages if a cache was cleared since they were made.
    #[inline]
    pub fn follow_clears(&mut self, cache_clears: u64) {
        if std::mem::replace(&mut self.cache_clears, cache_clears) != cache_clears {
            self.forget_publishes();
        }
    }

    /// Whether the client may publish a message; `None` if a server has to be asked. `now_ms` is the time of any steady clock.
    #[inline]
    pub fn may_publish(&mut self, policy: &Policy, request: TopicRequest<'_>, now_ms: u64) -> Option<bool> {
        self.publishes.allows(request, now_ms).or_else(|| self.decide_publish(policy, request, now_ms))
    }

    /// The last decision about such a message.
    pub fn last_publish(&self, request: TopicRequest<'_>) -> Option<Decision> {
        self.publishes.decision(request)
    }

    /// The topics of recent messages, with the last decision about each.
    pub fn publishes(&self) -> impl Iterator<Item = (&str, Decision)> {
        self.publishes.all()
    }

    /// The decision about a topic or filter of the current packet; `None` if a server has to be asked.
    pub fn decide(&self, policy: &Policy, request: TopicRequest<'_>) -> Option<Decision> {
        let answered = self.answered.get(&(request.topic.into(), request.qos));
        match answered {
            Some(decision) if !self.is_outdated => Some(decision.clone()),
            Some(before) => policy
                .decide_at_once(&self.subject, request, Remote::AsBefore(before))
                .map(|decision| Decision { valid_for: Duration::ZERO, ..decision }),
            None => policy.decide_at_once(&self.subject, request, Remote::Skip),
        }
    }

    /// Asks the sources about the topics of one packet, which differ from `request` only in topic and QoS.
    pub fn ask(
        &mut self,
        policy: &Arc<Policy>,
        request: TopicRequest<'_>,
        topics: Vec<(Arc<str>, QoS)>,
    ) -> oneshot::Receiver<Decisions> {
        self.is_outdated = false;
        let request = TopicRequest { action: request.action, topic: "", qos: request.qos, retain: request.retain };
        policy.clone().ask_sources(self.subject.clone(), request, topics)
    }

    /// Keeps the answers until [`Rights::end_packet`].
    pub fn set_answers(&mut self, answered: BTreeMap<(Arc<str>, QoS), Decision>) {
        self.answered = answered;
    }

    /// Whether the sources have answered for the current packet.
    pub fn has_answers(&self) -> bool {
        !self.answered.is_empty()
    }

    /// Lets the client read the filter of a subscription that is allowed. True if it is the first that a source allows.
    pub fn add_subscription(&mut self, request: TopicRequest<'_>, decision: Decision) -> bool {
        if decision.by == Decider::Acl {
            return false;
        }
        let is_first = self.subscriptions.is_empty();
        self.granted.allowed.insert(request.without_share(), &decision.exceptions);
        self.subscriptions.insert(request.topic.into(), Box::new(decision));
        is_first
    }

    /// The decision that has allowed a subscription, unless the access control list has.
    pub fn of_subscription(&self, filter: &str) -> Option<&Decision> {
        self.subscriptions.get(filter).map(|decision| &**decision)
    }

    /// All filters of a packet are processed. Some read rules outlive their subscriptions, for the messages that are still queued.
    pub fn end_packet(&mut self, subscriptions: usize, is_subscribed: impl Fn(&str) -> bool) {
        self.answered.clear();
        if self.subscriptions.len() > 2 * subscriptions + ENDED_SUBSCRIPTIONS_KEPT {
            self.subscriptions.retain(|filter, _| is_subscribed(filter));
            self.rebuild_read_rules();
        }
    }

    /// Applies a new policy or a renewed token to the subscriptions. Servers are taken to answer as they did.
    pub fn review<'s>(&mut self, policy: &Policy, subscriptions: impl Iterator<Item = (&'s str, QoS)>) {
        self.forget_publishes();
        let mut before = std::mem::take(&mut self.subscriptions);
        self.rebuild_read_rules();
        let mut review = |filter: &str, qos, before: Option<Box<Decision>>| {
            let (request, remote) =
                (TopicRequest::subscribe(filter, qos), before.as_deref().map_or(Remote::Skip, Remote::AsBefore));
            if let Some(decision) =
                policy.decide_at_once(&self.subject, request, remote).filter(|decision| decision.allows)
            {
                self.add_subscription(request, decision);
            }
        };
        subscriptions.for_each(|(filter, qos)| review(filter, qos, before.remove(filter)));
        before.into_iter().for_each(|(ended, decision)| review(&ended, QoS::AtLeastOnce, Some(decision)));
    }

    #[inline(never)]
    fn decide_publish(&mut self, policy: &Policy, request: TopicRequest<'_>, now_ms: u64) -> Option<bool> {
        let decision = self.decide(policy, request);
        self.answered.clear();
        self.publishes.put(request, decision.as_ref()?, now_ms);
        decision.map(|decision| decision.allows)
    }

    #[cold]
    fn forget_publishes(&mut self) {
        self.publishes = Publishes::default();
        self.is_outdated = true;
    }

    fn rebuild_read_rules(&mut self) {
        self.granted = Granted::copy_of(self.subject.client().granted);
        for (filter, decision) in &self.subscriptions {
            let filter = TopicRequest::subscribe(filter, QoS::AtMostOnce).without_share();
            self.granted.allowed.insert(filter, &decision.exceptions);
        }
    }
}
