//! The one type of rule that every format is parsed into, and the one function that evaluates a list of them.
//!
//! The first rule that applies decides. A format with another precedence is put into that order when it is parsed. Deliberately absent:
//! the order of the lists (`sources::topics`).

mod conditions;
mod emqx;
mod mosquitto;
mod roles;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::sync::Arc;

use mqtt_model::filters::{covers, intersection, overlaps};
use mqtt_model::message::QoS;

use self::conditions::Conditions;
pub(crate) use self::emqx::EmqxRules;
pub(crate) use self::mosquitto::RuleError;
use crate::sources::{Placeholder, Subject, Template, Values};

/// Rules in the order in which they are asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules(Vec<Rule>);

/// Allows or denies some actions on some topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    pub(crate) allows: bool,
    /// The bits of the [`Action`]s that it is about.
    actions: u8,
    topics: Topics,
    matching: Matching,
    conditions: Option<Arc<Conditions>>,
    /// Names it for administrators. A rule in Mosquitto's format has none, and is named by its text.
    label: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Topics {
    /// Every topic, also those that begin with `$`.
    All,
    Filter(Box<str>),
    /// A filter with placeholders, and its text.
    Pattern(Box<(Template, Box<str>)>),
}

/// How the filter of a rule is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Matching {
    /// As in MQTT, where a wildcard at the beginning matches no topic that begins with `$`.
    AsInMqtt,
    /// A wildcard at the beginning matches those topics too.
    AlsoDollarTopics,
    /// Only a subscription with the same text matches.
    SameText,
}

/// What a client wants to do with a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// To publish a message, or to leave a will.
    Publish,
    /// To subscribe.
    Subscribe,
    /// To read a topic, or all topics of a filter, whichever subscription brings them.
    Read,
    /// To get the messages of a subscription that is allowed. Only roles have rules about that.
    Receive,
    /// To join the group of a shared subscription. Only rules that name `$share` are about that.
    Join,
}

/// What a client wants.
#[derive(Clone, Copy, Debug)]
pub struct TopicRequest<'a> {
    /// The action.
    pub action: Action,
    /// The topic, the filter or the shared subscription.
    pub topic: &'a str,
    /// The QoS of the message, or of the subscription.
    pub qos: QoS,
    /// The RETAIN flag of the message.
    pub retain: bool,
}

/// The client whose names fill the placeholders.
#[derive(Clone, Copy)]
pub(crate) struct Requester<'a> {
    /// `None` if it is anonymous, or has not proven its name.
    pub user: Option<&'a str>,
    pub client_id: &'a str,
    /// All that is known of its connection; `None` if only the names are known.
    pub subject: Option<&'a Subject>,
}

/// How much of a request a rule is about.
enum Extent {
    Nothing,
    /// The topics of this filter.
    Part(String),
    Whole,
}

const PUBLISH: u8 = 1;
const SUBSCRIBE: u8 = 2;
const RECEIVE: u8 = 4;
const JOIN: u8 = 8;
/// The rule admits members to the group of a message queue.
const ADMIT: u8 = 16;

const SHARE: &str = "$share/";

/// Returns the first rule that applies to all of a request. `on_part` gets each earlier rule that applies to a part of a requested filter,
/// with the filter of that part.
#[inline]
pub(crate) fn evaluate<'r>(
    rules: impl IntoIterator<Item = &'r Rule>,
    requester: Requester<'_>,
    request: TopicRequest<'_>,
    mut on_part: impl FnMut(&'r Rule, String),
) -> Option<&'r Rule> {
    let action = request.action.bit();
    rules.into_iter().filter(|rule| rule.actions & action != 0).find(|rule| match rule.extent(requester, request) {
        Extent::Nothing => false,
        Extent::Part(filter) => {
            on_part(rule, filter);
            false
        }
        Extent::Whole => true,
    })
}

/// Whether a rule allows a shared subscription by naming its group. Other rules may still deny it.
pub(crate) fn names_group<'r>(
    rules: impl IntoIterator<Item = &'r Rule>,
    requester: Requester<'_>,
    request: TopicRequest<'_>,
) -> bool {
    let admitting = rules.into_iter().filter(|rule| rule.allows && rule.actions & ADMIT != 0);
    request.is_shared() && evaluate(admitting, requester, request.to(Action::Join), |_, _| {}).is_some()
}

impl Rules {
    /// One rule that allows every action on every topic.
    pub(crate) fn of_superuser() -> Rules {
        Rules(vec![Rule::for_all_topics(true, PUBLISH | SUBSCRIBE | ADMIT).labelled("superuser".into())])
    }

    /// Rules that allow every topic except those below one level, such as `$dead`.
    pub(crate) fn allowing_all_but(level: &str) -> Rules {
        let denial = Rule::new(false, PUBLISH | SUBSCRIBE, Topics::Filter(format!("{level}/#").into()));
        Rules(vec![denial, Rule::for_all_topics(true, PUBLISH | SUBSCRIBE)])
    }

    /// The same rules, which also admit members to the groups of message queues.
    pub(crate) fn admitting(self) -> Rules {
        Rules(self.0.into_iter().map(|rule| Rule { actions: rule.actions | ADMIT, ..rule }).collect())
    }

    /// The first rule that gives a client topics for its id.
    pub fn allowing_by_client_id(&self) -> Option<Arc<str>> {
        self.0.iter().find(|rule| rule.allows_by_client_id()).map(Rule::label)
    }

    pub(crate) fn as_slice(&self) -> &[Rule] {
        &self.0
    }

    /// The rules up to the last `deny`. The later ones make no difference to what the list denies.
    pub(crate) fn up_to_last_denial(&self) -> &[Rule] {
        &self.0[..self.0.iter().rposition(|rule| !rule.allows).map_or(0, |last| last + 1)]
    }

    /// Their memory, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|rule| 2 * (size_of::<Rule>() + rule.filter().len())).sum()
    }
}

impl Rule {
    /// The filter as it is written.
    pub(crate) fn filter(&self) -> &str {
        match &self.topics {
            Topics::All => "",
            Topics::Filter(filter) => filter,
            Topics::Pattern(pattern) => &pattern.1,
        }
    }

    /// Names it for administrators.
    pub(crate) fn label(&self) -> Arc<str> {
        self.label.clone().unwrap_or_else(|| self.as_in_mosquitto().into())
    }

    /// Whether it is about one subscription, and not about the topics of a filter.
    pub(crate) fn needs_same_text(&self) -> bool {
        self.matching == Matching::SameText
    }

    pub(crate) fn allows_by_client_id(&self) -> bool {
        let is_in_topic = |pattern: &Template| pattern.placeholders().any(|one| *one == Placeholder::ClientId);
        self.allows
            && (matches!(&self.topics, Topics::Pattern(pattern) if is_in_topic(&pattern.0))
                || self.conditions.as_deref().is_some_and(Conditions::has_client_id))
    }

    /// Whether the names of a client and the topic of a message are all that it takes to apply the rule to that message.
    pub(crate) fn depends_only_on_names(&self) -> bool {
        let is_name = |placeholder: &Placeholder| {
            matches!(placeholder, Placeholder::User | Placeholder::Username | Placeholder::ClientId)
        };
        let has_only_names = match &self.topics {
            Topics::Pattern(pattern) => pattern.0.placeholders().all(is_name),
            Topics::All | Topics::Filter(_) => true,
        };
        has_only_names && self.conditions.is_none() && !(self.names_group() && self.actions & SUBSCRIBE != 0)
    }

    /// A rule that names `$share` is asked about joining first. If it allows, it also grants the subscription.
    fn new(allows: bool, actions: u8, topics: Topics) -> Rule {
        let rule = Rule { allows, actions, topics, matching: Matching::AsInMqtt, conditions: None, label: None };
        match rule.names_group() && actions & SUBSCRIBE != 0 {
            true if allows => Rule { actions: actions | JOIN | ADMIT, ..rule },
            true => Rule { actions: actions & !SUBSCRIBE | JOIN, ..rule },
            false => rule,
        }
    }

    /// No rule about groups overrides an earlier one that allows every topic.
    fn for_all_topics(allows: bool, actions: u8) -> Rule {
        let joins = if allows && actions & SUBSCRIBE != 0 { JOIN } else { 0 };
        Rule::new(allows, actions | joins, Topics::All)
    }

    fn labelled(self, label: Arc<str>) -> Rule {
        Rule { label: Some(label), ..self }
    }

    /// Many lists allow `$share/#` and mean "shared subscriptions of the topics that the other rules allow". It must not open every topic.
    fn without_blanket_grant(self) -> Rule {
        let is_blanket = ["$share/#", "$share/+/#"].contains(&self.filter());
        Rule { actions: if is_blanket { self.actions & !SUBSCRIBE } else { self.actions }, ..self }
    }

    fn names_group(&self) -> bool {
        self.filter().starts_with(SHARE)
    }

    fn extent(&self, requester: Requester<'_>, request: TopicRequest<'_>) -> Extent {
        // A rule that may or may not apply denies, and does not allow.
        let holds = |conditions: &Arc<Conditions>| conditions.hold(requester, request).unwrap_or(!self.allows);
        if !self.conditions.as_ref().is_none_or(holds) {
            return Extent::Nothing;
        }
        let filter = match &self.topics {
            Topics::All => return Extent::Whole,
            Topics::Filter(filter) => Cow::Borrowed(&**filter),
            Topics::Pattern(pattern) => match self.fill_in(&pattern.0, requester) {
                Some(filter) => filter,
                None => return Extent::Nothing,
            },
        };
        let (group, asked) = request.group_and_filter();
        let applies = match self.matching {
            _ if request.action != Action::Publish && self.names_group() => {
                group.is_some_and(|group| self.is_about_subscription(&filter, group, asked))
            }
            Matching::SameText => request.action == Action::Subscribe && filter == asked,
            Matching::AsInMqtt => return extent_of(&filter, asked, request.action),
            Matching::AlsoDollarTopics => return extent_of(&with_first_level(&filter, asked), asked, request.action),
        };
        if applies { Extent::Whole } else { Extent::Nothing }
    }

    /// Compares `$share/GROUP/FILTER` with a shared subscription. A member gets any message of its group, so denying a part denies all.
    fn is_about_subscription(&self, filter: &str, group: &str, asked: &str) -> bool {
        let (own_group, own) = split_share(filter);
        let is_its_group = own_group == group || (matches!(own_group, "+" | "#") && !self.needs_same_text());
        is_its_group
            && match self.matching {
                Matching::SameText => own == asked,
                _ if self.allows => covers(own, asked),
                _ => overlaps(&with_first_level(own, asked), asked),
            }
    }

    /// The filter for one client; `None` if a value is missing, or would make an `allow` wider than one ordinary level. A `deny` takes any
    /// value, so that no name escapes it.
    fn fill_in<'t>(&self, template: &'t Template, requester: Requester<'_>) -> Option<Cow<'t, str>> {
        template.render_in_order(|placeholder, before| {
            let value = requester.value(placeholder)?;
            let begins_topic = before.is_empty() || (self.names_group() && is_before_shared_filter(before));
            let widens = match placeholder {
                Placeholder::Mountpoint => false,
                // The login has brought it, so the client cannot choose it.
                Placeholder::Attribute(_) => value.is_empty() || value.contains(['+', '#']),
                _ => value.is_empty() || value.contains(['+', '#', '/']) || (begins_topic && value.starts_with('$')),
            };
            (!(widens && self.allows)).then_some(value)
        })
    }
}

impl Topics {
    fn of(template: Template, text: &str) -> Topics {
        match template.placeholders().next() {
            None => Topics::Filter(template.example("").into()),
            Some(_) => Topics::Pattern(Box::new((template.clone(), text.into()))),
        }
    }
}

impl Action {
    fn bit(self) -> u8 {
        match self {
            Action::Publish => PUBLISH,
            Action::Subscribe | Action::Read => SUBSCRIBE,
            Action::Receive => RECEIVE,
            Action::Join => JOIN,
        }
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

    /// A message for the client, or all messages of a filter.
    #[inline]
    pub(crate) fn read(topic: &'a str) -> TopicRequest<'a> {
        TopicRequest { action: Action::Read, topic, qos: QoS::AtMostOnce, retain: false }
    }

    /// Another action on the same topics.
    pub(crate) fn to(self, action: Action) -> TopicRequest<'a> {
        TopicRequest { action, ..self }
    }

    pub(crate) fn is_shared(self) -> bool {
        self.group_and_filter().0.is_some()
    }

    /// The topic or filter without `$share/GROUP/`.
    pub(crate) fn without_share(self) -> &'a str {
        self.group_and_filter().1
    }

    #[inline]
    fn group_and_filter(self) -> (Option<&'a str>, &'a str) {
        if matches!(self.action, Action::Publish | Action::Read) || !self.topic.starts_with(SHARE) {
            return (None, self.topic);
        }
        let (group, filter) = split_share(self.topic);
        (Some(group), filter)
    }
}

impl<'a> Requester<'a> {
    fn value(self, placeholder: &Placeholder) -> Option<Cow<'a, str>> {
        match placeholder {
            Placeholder::User => self.user.map(Cow::Borrowed),
            Placeholder::Username => self.username().map(Cow::Borrowed),
            Placeholder::ClientId => Some(self.client_id.into()),
            _ => Values::of(self.subject?).get(placeholder),
        }
    }

    fn username(self) -> Option<&'a str> {
        self.subject.map_or(self.user, Subject::name_in_rules)
    }
}

#[inline]
fn extent_of(filter: &str, asked: &str, action: Action) -> Extent {
    if covers(filter, asked) {
        return Extent::Whole;
    }
    // Most requests are about one topic, which has no parts.
    let has_parts = action != Action::Publish && asked.bytes().any(|byte| byte == b'+' || byte == b'#');
    has_parts.then(|| intersection(filter, asked)).flatten().map_or(Extent::Nothing, Extent::Part)
}

/// The group and the filter of a text that begins with `$share/`. `$share/#` has every group and every filter.
fn split_share(text: &str) -> (&str, &str) {
    let rest = text.strip_prefix(SHARE).unwrap_or(text);
    match rest.split_once('/') {
        Some(parts) => parts,
        None if rest == "#" => ("#", "#"),
        None => (rest, ""),
    }
}

/// Whether a text is `$share/GROUP/`.
fn is_before_shared_filter(text: &str) -> bool {
    text.ends_with('/') && text.matches('/').count() == 2
}

/// Replaces a wildcard at the beginning of a filter with the first level of `asked`, if that begins with `$`.
fn with_first_level<'f>(filter: &'f str, asked: &str) -> Cow<'f, str> {
    let rest = if filter == "#" { Some("/#") } else { filter.strip_prefix('+') };
    match rest.zip(asked.split('/').next().filter(|level| level.starts_with('$'))) {
        Some((rest, level)) => format!("{level}{rest}").into(),
        None => filter.into(),
    }
}

/// Whether a text is a topic filter. It is tried below a first level, since `$share/#` is valid in a rule and not in a SUBSCRIBE.
fn is_filter(text: &str) -> bool {
    !text.is_empty() && mqtt_model::protocol::parse_filter(&format!("x/{text}")).is_some()
}
