//! Takes a topic or a filter through the access control list, the rights of the login and the sources, in this order.
//!
//! An outage ends the way, since the source might have denied what a later one allows.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use mqtt_model::message::QoS;
use mqtt_model::protocol::parse_filter;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::gate::{Caller, Class};
use super::{Entry, Subject, Unavailable, Values, executor};
use crate::acl::{Exception, covers};
use crate::limits::{TOPIC_CHECK_RETRY_PAUSE, TOPIC_CHECK_RETRY_TIME, TOPIC_CHECKS_PER_CLIENT_MAX};
use crate::{Grant, Policy, is_bridge_state, is_reserved};

/// What a client wants.
#[derive(Clone, Copy, Debug)]
pub struct TopicRequest<'a> {
    /// The action.
    pub action: Action,
    /// The topic or the filter.
    pub topic: &'a str,
    /// The QoS of the message, or of the subscription.
    pub qos: QoS,
    /// The RETAIN flag of the message.
    pub retain: bool,
}

/// What a client wants to do with a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// To publish a message, or to leave a will.
    Publish,
    /// To subscribe.
    Subscribe,
    /// To receive the messages of a subscription, which mosquitto-go-auth tells apart.
    Read,
}

/// The question for one source.
#[derive(Clone, Copy)]
pub struct Check<'a> {
    pub(super) caller: Caller<'a>,
    pub(super) request: TopicRequest<'a>,
}

/// What one source says of a topic.
#[derive(Clone, Debug)]
pub struct Ruling {
    /// `None`: the next source decides.
    pub(super) allows: Option<bool>,
    /// The rule that applies. Without `allows`, it denies what no later source allows.
    pub(super) rule: Option<Arc<str>>,
    /// Its earlier rules about a part of the filter.
    pub(super) exceptions: Vec<Exception>,
    pub(super) valid_for: Duration,
}

/// The result of all sources.
#[derive(Clone, Debug)]
pub struct Decision {
    /// Whether the client may.
    pub allows: bool,
    /// Who says so.
    pub by: Decider,
    pub(super) exceptions: Vec<Exception>,
    pub(super) valid_for: Duration,
    /// A server had a say.
    pub(super) is_remote: bool,
}

/// Who has decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decider {
    /// The access control list, with the rules of devices, of `rules_claim` and of `auth.http`.
    Acl,
    /// A source, with its rule if it has rules.
    Source(Arc<str>, Option<Arc<str>>),
    /// Nobody, so `auth.no_match` applies.
    NoMatch,
}

/// The decisions about the topics of one packet, each with its QoS; or the source that has not answered.
pub type Decisions = Result<BTreeMap<(Arc<str>, QoS), Decision>, Arc<str>>;

/// What to do at a source that depends on a server.
#[derive(Clone, Copy)]
pub(super) enum Remote<'a> {
    /// Ask it, unless the client has gone.
    Ask(&'a dyn Fn() -> bool),
    /// Take it as unavailable.
    Skip,
    /// Take it to answer as it did for this decision.
    AsBefore(&'a Decision),
}

impl Policy {
    /// Has the sources decide about the topics of one packet, which differ from `request` only in topic and QoS.
    pub(super) fn ask_sources(
        self: Arc<Policy>,
        subject: Arc<Subject>,
        request: TopicRequest<'static>,
        topics: Vec<(Arc<str>, QoS)>,
    ) -> oneshot::Receiver<Decisions> {
        let (sender, receiver) = oneshot::channel();
        executor::spawn(async move || {
            let has_gone = || sender.is_closed();
            let decide = async |(topic, qos): (Arc<str>, QoS)| {
                let decision =
                    self.decide_with_retries(&subject, TopicRequest { topic: &topic, qos, ..request }, &has_gone).await;
                decision.map(|decision| ((topic, qos), decision))
            };
            let decisions = async {
                let (mut topics, mut decisions) = (topics.into_iter(), BTreeMap::new());
                // The answer about the first often serves them all.
                let first = stream::iter(topics.next()).then(&decide);
                let others = stream::iter(topics).map(&decide).buffer_unordered(TOPIC_CHECKS_PER_CLIENT_MAX);
                let mut decided = std::pin::pin!(first.chain(others));
                while let Some(decision) = decided.next().await {
                    decisions.extend([decision?]);
                    tokio::task::coop::consume_budget().await;
                }
                Ok(decisions)
            };
            let decisions = decisions.await;
            let _ = sender.send(decisions);
        });
        receiver
    }

    /// The decision, if it needs no request.
    pub(super) fn decide_at_once(
        &self,
        subject: &Subject,
        request: TopicRequest<'_>,
        remote: Remote<'_>,
    ) -> Option<Decision> {
        self.decide(subject, request, remote).now_or_never()?.ok()
    }

    /// A restart of the server, or one broken connection to it, disconnects nobody.
    async fn decide_with_retries(
        &self,
        subject: &Subject,
        request: TopicRequest<'_>,
        has_gone: &dyn Fn() -> bool,
    ) -> Result<Decision, Arc<str>> {
        let (deadline, mut pause) = (Instant::now() + TOPIC_CHECK_RETRY_TIME, TOPIC_CHECK_RETRY_PAUSE);
        loop {
            let is_first = pause == TOPIC_CHECK_RETRY_PAUSE;
            match self.decide(subject, request, Remote::Ask(has_gone)).await {
                Err(_) if !has_gone() && (is_first || Instant::now() + pause < deadline) => sleep(pause).await,
                result => return result,
            }
            pause *= 2;
        }
    }

    async fn decide(
        &self,
        subject: &Subject,
        request: TopicRequest<'_>,
        remote: Remote<'_>,
    ) -> Result<Decision, Arc<str>> {
        let mut decision = Decision {
            allows: false,
            by: Decider::NoMatch,
            exceptions: Vec::new(),
            valid_for: Duration::MAX,
            is_remote: false,
        };
        if let Some(allows) = self.decide_by_acl(subject, request) {
            return Ok(Decision { allows, by: Decider::Acl, ..decision });
        }
        let request = TopicRequest { topic: request.without_share(), ..request };
        if let Some(crate::Login { source: Some(name), stored: Some(stored), .. }) = &subject.login
            && decision.add(name, stored.decide(subject, request)).is_some()
        {
            return Ok(decision);
        }
        if let Some(crate::Login { source: Some(name), rights: Some(rights), .. }) = &subject.login {
            let ruling = match rights.expires_at.map_or(Duration::MAX, |at| at.saturating_sub(crate::wall_time())) {
                _ if rights.is_superuser => Ruling::superuser(),
                Duration::ZERO => Ruling::by_rule(false, "the token has expired"),
                valid_for => Ruling { valid_for, ..rights.rules.decide(subject, request) },
            };
            if decision.add(name, ruling).is_some() {
                return Ok(decision);
            }
        }
        if let (Some(user), None) = (&subject.user, &subject.login)
            && let Some(name) = self.sources.with_superuser(user)
        {
            decision.add(name, Ruling::superuser());
            return Ok(decision);
        }
        let mut unavailable = None;
        for entry in self.sources.entries.iter().filter(|entry| entry.role().topics) {
            let (name, stops) = (&entry.settings.name, entry.settings.options.stops_at_denial);
            decision.is_remote |= entry.role().is_remote;
            let ruling = entry.authorize(subject, request, remote).await;
            let ruling = ruling
                .map(|ruling| if stops || ruling.allows == Some(true) { ruling } else { ruling.without_exceptions() });
            match ruling.map(|ruling| decision.add(name, ruling)) {
                Ok(Some(true)) => return Ok(decision),
                Ok(None) => continue,
                Ok(Some(false)) => {}
                Err(Unavailable) => unavailable = Some(name.clone()),
            }
            if stops {
                break;
            }
        }
        decision.allows = decision.by == Decider::NoMatch && self.sources.access.allows_unmatched;
        unavailable.map_or(Ok(decision), Err)
    }

    /// `None` if the access control list neither allows nor denies all of it.
    fn decide_by_acl(&self, subject: &Subject, request: TopicRequest<'_>) -> Option<bool> {
        let (client, topic) = (subject.client(), request.topic);
        let Some(acl) = &self.acl else { return Some(false) };
        let (allows, denies) = if request.action == Action::Publish {
            let is_closed = is_reserved(topic) && !is_bridge_state(client.client_id, topic);
            (self.may_publish(client, topic), is_closed || acl.denied_by(client, topic, false).is_some())
        } else {
            let is_outside = acl.confinement_of(client.user).is_some_and(|one| !one.has_subscription(topic));
            (acl.grant(client, topic) == Grant::All, is_outside || parse_filter(topic).is_none())
        };
        (allows || denies || acl.denies(client, request.without_share())).then_some(allows)
    }
}

impl Entry {
    async fn authorize(
        &self,
        subject: &Subject,
        request: TopicRequest<'_>,
        remote: Remote<'_>,
    ) -> Result<Ruling, Unavailable> {
        let has_gone = match remote {
            Remote::Ask(has_gone) => has_gone,
            _ if !self.role().is_remote => &|| false,
            Remote::AsBefore(before) if before.is_remote => {
                let own = before.exceptions.iter().filter(|one| one.source.as_ref() == Some(&self.settings.name));
                let ruling = Ruling { exceptions: own.cloned().collect(), ..Ruling::NO_MATCH };
                return Ok(match &before.by {
                    Decider::Source(name, rule) if *name == self.settings.name => {
                        Ruling { allows: Some(before.allows), rule: rule.clone(), ..ruling }
                    }
                    _ => ruling,
                });
            }
            Remote::AsBefore(_) | Remote::Skip => return Err(Unavailable),
        };
        let caller = Caller { class: Class::Topic, subject, has_gone };
        self.source.authorize(Check { caller, request }, &self.gate).await
    }
}

impl<'a> TopicRequest<'a> {
    /// A PUBLISH, or a will.
    #[inline]
    pub fn publish(topic: &'a str, qos: QoS, retain: bool) -> TopicRequest<'a> {
        TopicRequest { action: Action::Publish, topic, qos, retain }
    }

    /// A subscription, which may be a shared one.
    pub fn subscribe(filter: &'a str, qos: QoS) -> TopicRequest<'a> {
        TopicRequest { action: Action::Subscribe, topic: filter, qos, retain: false }
    }

    pub(super) fn without_share(self) -> &'a str {
        let parsed = (self.action != Action::Publish).then(|| parse_filter(self.topic)).flatten();
        parsed.map_or(self.topic, |parsed| parsed.filter)
    }
}

impl<'a> Check<'a> {
    pub(super) fn values(self) -> Values<'a> {
        Values { request: Some(self.request), ..Values::of(self.caller.subject) }
    }

    /// Asks the questions of a server in their order: whether the client is a superuser, whether it may have the topic, and with
    /// `checks_read` whether it may also read a filter, because no delivery will ask.
    pub(super) async fn ask_in_order(
        self,
        checks_read: bool,
        superuser: impl AsyncFnOnce() -> Result<Ruling, Unavailable>,
        topic: impl AsyncFn(Check<'a>) -> Result<Ruling, Unavailable>,
    ) -> Result<Ruling, Unavailable> {
        let first = superuser().await;
        if let Ok(Ruling { allows: Some(true), valid_for, .. }) = first {
            return Ok(Ruling { valid_for, ..Ruling::superuser() });
        }
        let mut ruling = topic(self).await?;
        if checks_read && self.request.action == Action::Subscribe && ruling.allows == Some(true) {
            ruling = topic(Check { request: TopicRequest { action: Action::Read, ..self.request }, ..self }).await?;
        }
        if ruling.allows != Some(true) {
            ruling.valid_for = ruling.valid_for.min(first?.valid_for);
        }
        Ok(ruling)
    }
}

impl Ruling {
    /// The next source decides.
    pub const NO_MATCH: Ruling = Ruling { allows: None, rule: None, exceptions: Vec::new(), valid_for: Duration::MAX };

    pub(super) fn by_rule(allows: bool, rule: impl Into<Arc<str>>) -> Ruling {
        Ruling { allows: Some(allows), rule: Some(rule.into()), ..Ruling::NO_MATCH }
    }

    fn superuser() -> Ruling {
        Ruling::by_rule(true, "superuser")
    }

    fn without_exceptions(self) -> Ruling {
        Ruling { exceptions: Vec::new(), ..self }
    }
}

impl Decision {
    /// What the decision about a filter means for one of its topics.
    pub fn for_topic(&self, topic: &str) -> Decision {
        let Some(Exception { allows, source, rule, .. }) =
            self.exceptions.iter().find(|one| covers(&one.filter, topic))
        else {
            return self.clone();
        };
        Decision {
            allows: *allows,
            by: Decider::Source(source.clone().unwrap_or_default(), Some(rule.clone())),
            ..self.clone()
        }
    }

    /// Takes the ruling of the next source, and returns whether that allows.
    fn add(&mut self, source: &Arc<str>, ruling: Ruling) -> Option<bool> {
        self.valid_for = self.valid_for.min(ruling.valid_for);
        self.exceptions
            .extend(ruling.exceptions.into_iter().map(|one| Exception { source: Some(source.clone()), ..one }));
        if ruling.allows.is_some() || ruling.rule.is_some() {
            (self.allows, self.by) = (ruling.allows == Some(true), Decider::Source(source.clone(), ruling.rule));
        }
        ruling.allows
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.allows { "allowed by " } else { "denied by " })?;
        match &self.by {
            Decider::Acl => f.write_str("the access control list"),
            Decider::Source(name, None) => write!(f, "the source {name}"),
            Decider::Source(name, Some(rule)) => write!(f, "the source {name} ({rule})"),
            Decider::NoMatch => f.write_str("auth.no_match, since no source has a rule for it"),
        }
    }
}
