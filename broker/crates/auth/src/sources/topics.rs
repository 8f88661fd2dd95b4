//! Takes a topic or a filter through the access control list, the rights of the login and the sources, in this order.
//!
//! An outage ends the way, since the source might have denied what a later one allows.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use mqtt_model::message::QoS;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::gate::{Caller, Class};
use super::{Entry, Subject, Unavailable, Values, executor};
use crate::acl::{ClientRules, no_rule_of};
use crate::decision::{Draft, Naming};
use crate::limits::{TOPIC_CHECK_RETRY_PAUSE, TOPIC_CHECK_RETRY_TIME, TOPIC_CHECKS_PER_CLIENT_MAX};
use crate::rules::{Rule, names_group};
use crate::{
    Action, Decider, Decision, Grant, Granted, Login, Policy, Proof, Rules, Ruling, TopicRequest, refuse_reserved,
    wall_time,
};

/// What `auth.no_match: allow` means. Dead letters have the messages of all topics, so only a rule opens them.
static UNMATCHED: LazyLock<Rules> = LazyLock::new(|| Rules::allowing_all_but("$dead"));

const NO_SOURCE: &str = "no source has a rule for it";

/// The question for one source.
#[derive(Clone, Copy)]
pub struct Check<'a> {
    pub(super) caller: Caller<'a>,
    /// A shared subscription has its whole text.
    pub(super) request: TopicRequest<'a>,
}

/// What the sources have decided about some requests.
#[derive(Debug, Default)]
pub struct Answers(BTreeMap<(Action, Arc<str>, QoS), Decision>);

/// The answers, or the source that has not answered.
pub type Decisions = Result<Answers, Arc<str>>;

impl Answers {
    /// The decision about a request.
    pub fn get(&self, request: TopicRequest<'_>) -> Option<&Decision> {
        if self.is_empty() { None } else { self.0.get(&(request.action, request.topic.into(), request.qos)) }
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether they allow all of each request.
    pub fn allow_all(&self) -> bool {
        self.0.values().all(|decision| decision.grant == Grant::All)
    }

    /// Each subscription with its decision.
    pub fn into_subscriptions(self) -> impl Iterator<Item = (Arc<str>, Decision)> {
        let subscriptions = self.0.into_iter().filter(|((action, ..), _)| *action == Action::Subscribe);
        subscriptions.map(|((_, filter, _), decision)| (filter, decision))
    }
}

/// What to do at a source that depends on a server.
#[derive(Clone, Copy)]
pub(crate) enum Remote<'a> {
    /// Ask it, unless the client has gone.
    Ask(&'a dyn Fn() -> bool),
    /// Take it as unavailable.
    Skip,
    /// Take it to answer as it did for this decision.
    AsBefore(&'a Decision),
}

impl Policy {
    /// Has the sources decide about some requests of one client.
    pub(crate) fn ask_sources(
        self: Arc<Policy>,
        subject: Arc<Subject>,
        requests: &[TopicRequest<'_>],
    ) -> oneshot::Receiver<Decisions> {
        let owned = |one: &TopicRequest<'_>| ((one.action, Arc::from(one.topic), one.qos), one.retain);
        let topics = Vec::from_iter(requests.iter().map(owned));
        let (sender, receiver) = oneshot::channel();
        executor::spawn(async move || {
            let has_gone = || sender.is_closed();
            let decide = async |((action, topic, qos), retain): ((Action, Arc<str>, QoS), bool)| {
                let request = TopicRequest { action, topic: &topic, qos, retain };
                let decision = self.decide_with_retries(&subject, request, &has_gone).await;
                decision.map(|decision| ((action, topic, qos), decision))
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
                Ok(Answers(decisions))
            };
            let decisions = decisions.await;
            let _ = sender.send(decisions);
        });
        receiver
    }

    /// The decision, if it needs no request.
    pub(crate) fn decide_at_once(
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
        let Some(acl) = &self.acl else { return Ok(self.decide_by_acl(subject.client(), request)) };
        let seen_by_acl = subject.seen_by(None);
        let (of_acl, mut draft) = (acl.rules_of(subject.client(), Some(&seen_by_acl)), Draft::new(request));
        let refusal = refuse_reserved(&subject.client_id, request);
        if let Some(refusal) = refusal.or_else(|| self.refuse_group(subject, &of_acl, request)) {
            return Ok(refusal);
        }
        if request.is_shared() && self.names_group_later(subject, request) {
            draft.naming = Naming::Rule;
        }
        let is_decided = of_acl.add_to(&mut draft, request)
            || self.add_login(&mut draft, subject, request)
            || self.add_sources(&mut draft, subject, request, remote).await?;
        if !is_decided && self.sources.access.allows_unmatched {
            let ruling = Ruling::of(UNMATCHED.as_slice(), subject.requester(), request);
            let why = if ruling.allows == Some(true) { NO_SOURCE } else { "it does not open dead letters" };
            draft.add(ruling, |_| Decider::NoMatch(why.into()));
        }
        Ok(draft.finish(acl.mode, || self.undecided(subject)))
    }

    /// The denial of a shared subscription's group. Such a rule holds also if an earlier list allows the topics.
    fn refuse_group(&self, subject: &Subject, of_acl: &ClientRules<'_>, request: TopicRequest<'_>) -> Option<Decision> {
        if !request.is_shared() || self.superuser_source(subject).is_some() {
            return None;
        }
        let join = request.to(Action::Join);
        let by_acl = (None, Ruling::of(of_acl.all(), of_acl.requester, join));
        let by_login = subject.login.as_deref().into_iter().filter_map(|Login { source, granted, .. }| {
            Some((source.as_ref(), Ruling::of(self.rules_of_login(granted.as_ref()?), subject.requester(), join)))
        });
        let by_sources = self.sources.entries.iter().filter_map(|entry| {
            let (name, rules) = (Some(&entry.settings.name), entry.source.rules()?);
            let ruling = Ruling::of(rules.as_slice(), subject.seen_by(name).requester(), join);
            (ruling.allows == Some(true) || entry.settings.options.stops_at_denial).then_some((name, ruling))
        });
        let mut rulings = [by_acl].into_iter().chain(by_login).chain(by_sources);
        let (source, Ruling { allows, rule, .. }) = rulings.find(|(_, ruling)| ruling.allows.is_some())?;
        let by = match source {
            Some(name) => Decider::Source(name.clone(), rule),
            None => Decider::Acl(rule.unwrap_or_default()),
        };
        (allows == Some(false)).then(|| Decision::of_whole(false, by))
    }

    /// Whether the login or a list of rules names the group of a shared subscription. That counts also if an earlier list allows the topics.
    fn names_group_later(&self, subject: &Subject, request: TopicRequest<'_>) -> bool {
        let granted = subject.login.as_ref().and_then(|login| login.granted.as_ref());
        let in_list = |entry: &Arc<Entry>| {
            let seen = subject.seen_by(Some(&entry.settings.name));
            entry.source.rules().is_some_and(|rules| names_group(rules.as_slice(), seen.requester(), request))
        };
        self.superuser_source(subject).is_some()
            || granted.is_some_and(|granted| names_group(self.rules_of_login(granted), subject.requester(), request))
            || self.sources.entries.iter().any(in_list)
    }

    /// A stored role cannot be refused at the start like a list. It allows nothing by an id that the client has chosen freely.
    fn rules_of_login<'g>(&self, granted: &'g Granted) -> impl Iterator<Item = &'g Rule> + Clone + use<'g> {
        let trusts_id = self.sources.access.trusts_client_ids || !granted.has_any_client_id;
        granted.later_rules().filter(move |rule| trusts_id || !rule.allows_by_client_id())
    }

    /// Adds what the rules of the login say. True if that decides.
    fn add_login(&self, draft: &mut Draft<'_>, subject: &Subject, request: TopicRequest<'_>) -> bool {
        if let Some(name) = self.superuser_source(subject) {
            return draft.add(Ruling::superuser(), of_source(name)).is_some();
        }
        let Some(Login { source: Some(name), granted: Some(granted), .. }) = subject.login.as_deref() else {
            return false;
        };
        let ask = |request| Ruling::of(self.rules_of_login(granted), subject.requester(), request);
        if request.action == Action::Subscribe {
            draft.add_vetoes(ask(request.to(Action::Receive)), of_source(name));
        }
        let ruling = match granted.expires_at.map_or(Duration::MAX, |at| at.saturating_sub(wall_time())) {
            Duration::ZERO => Ruling::by_rule(false, "the token has expired"),
            valid_for => Ruling { valid_for, ..ask(request) },
        };
        draft.add(ruling, of_source(name)).is_some()
    }

    /// Adds what the sources say, in their order. True if one of them allows or denies.
    async fn add_sources(
        &self,
        draft: &mut Draft<'_>,
        subject: &Subject,
        request: TopicRequest<'_>,
        remote: Remote<'_>,
    ) -> Result<bool, Arc<str>> {
        let mut unavailable = None;
        for entry in self.sources.entries.iter().filter(|entry| entry.role().topics) {
            let (name, stops) = (&entry.settings.name, entry.settings.options.stops_at_denial);
            draft.is_remote |= entry.role().is_remote;
            let ruling = entry.authorize(&subject.seen_by(Some(name)), request, remote).await;
            if entry.role().is_remote && ruling.as_ref().is_ok_and(|ruling| ruling.names_group) {
                draft.naming = Naming::Server;
            }
            // A later source may allow what this one denies in part.
            let keeps_parts = |ruling: &Ruling| stops || ruling.allows == Some(true);
            let ruling = ruling.map(|one| if keeps_parts(&one) { one } else { Ruling { parts: Vec::new(), ..one } });
            match ruling.map(|ruling| draft.add(ruling, of_source(name))) {
                Ok(Some(true)) => return Ok(true),
                Ok(None) => continue,
                Ok(Some(false)) => {}
                Err(Unavailable) => unavailable = Some(name.clone()),
            }
            if stops {
                break;
            }
        }
        unavailable.map_or(Ok(draft.has_verdict()), Err)
    }

    /// The source that makes a user of the password file a superuser.
    fn superuser_source(&self, subject: &Subject) -> Option<&Arc<str>> {
        let is_of_file = subject.login.as_ref().is_none_or(|login| matches!(login.proof, Proof::PasswordFile(_)));
        self.sources.with_superuser(subject.user.as_ref().filter(|_| is_of_file)?)
    }

    /// Who denies what nobody has a rule for.
    fn undecided(&self, subject: &Subject) -> Decider {
        let granted = subject.login.as_ref().and_then(|login| login.granted.as_ref());
        match subject.login.as_deref().and_then(Login::role_names) {
            Some(_)
                if granted
                    .is_some_and(|granted| self.rules_of_login(granted).count() < granted.later_rules().count()) =>
            {
                Decider::NoMatch(
                    "no role allows it; a rule with %c needs auth.client_id, or a user that is tied to its client id"
                        .into(),
                )
            }
            Some(roles) if roles.is_empty() => Decider::NoMatch("the user has no role".into()),
            Some(roles) => Decider::NoMatch(format!("no rule of the roles {} is about it", roles.join(", ")).into()),
            None if self.sources.access.checks_topics => Decider::NoMatch(NO_SOURCE.into()),
            None => no_rule_of(subject.user.as_deref()),
        }
    }
}

fn of_source(name: &Arc<str>) -> impl Fn(Option<Arc<str>>) -> Decider {
    |rule| Decider::Source(name.clone(), rule)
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
            Remote::AsBefore(before) if before.is_remote => return Ok(before.ruling_of(&self.settings.name)),
            Remote::AsBefore(_) | Remote::Skip => return Err(Unavailable),
        };
        let caller = Caller { class: Class::Topic, subject, has_gone };
        self.source.authorize(Check { caller, request }, &self.gate).await
    }
}

impl<'a> Check<'a> {
    /// The values for a request to a server, which gets a shared subscription without its group.
    pub(super) fn values(self) -> Values<'a> {
        let request = TopicRequest { topic: self.request.without_share(), ..self.request };
        Values { request: Some(request), ..Values::of(self.caller.subject) }
    }

    /// The values for a server that was written for mosquitto-go-auth, which gets all of a shared subscription.
    pub(super) fn values_with_group(self) -> Values<'a> {
        Values { request: Some(self.request), ..Values::of(self.caller.subject) }
    }

    /// The question whether the client may read these topics.
    pub(super) fn to_read<'t>(self, topic: &'t str) -> Check<'t>
    where
        'a: 't,
    {
        Check { request: TopicRequest { action: Action::Read, topic, ..self.request }, caller: self.caller }
    }

    pub(super) fn by_rules(self, rules: &Rules) -> Ruling {
        Ruling::of(rules.as_slice(), self.caller.subject.requester(), self.request)
    }
}

impl Ruling {
    pub(super) fn superuser() -> Ruling {
        Ruling { names_group: true, ..Ruling::by_rule(true, "superuser") }
    }

    /// Asks a server whether the client is a superuser, and otherwise about the topic.
    pub(super) async fn of_server(
        superuser: impl Future<Output = Result<Ruling, Unavailable>>,
        topic: impl Future<Output = Result<Ruling, Unavailable>>,
    ) -> Result<Ruling, Unavailable> {
        let first = superuser.await;
        if let Ok(Ruling { allows: Some(true), valid_for, .. }) = first {
            return Ok(Ruling { valid_for, ..Ruling::superuser() });
        }
        let mut ruling = topic.await?;
        if ruling.allows != Some(true) {
            ruling.valid_for = ruling.valid_for.min(first?.valid_for);
        }
        Ok(ruling)
    }
}
