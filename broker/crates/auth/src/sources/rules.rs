//! Rules about topics, of which the first that applies decides. They come from the configuration, where they are a source of their own,
//! or from an answer, a row or a token.

mod settings;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::LocalBoxFuture;
use ipnet::IpNet;
use mqtt_model::protocol::parse_filter;
use regex::{Regex, RegexBuilder};
use serde_json::Value;

pub(crate) use self::settings::{ANNOTATIONS, is_true};
pub use self::settings::{Permission, RuleAction, RuleSettings};
use super::template::Placeholder;
use super::{Action, Check, Gate, Role, Ruling, Scope, Source, Subject, Template, TopicRequest, Unavailable, Values};
use crate::acl::{Exception, covers, overlaps};
use crate::limits::{RULE_REGEX_BYTES_MAX, SOURCE_RULES_MAX};

/// A list of rules.
#[derive(Debug, Default)]
pub struct TopicRules(Vec<Rule>);

#[derive(Debug)]
struct Rule {
    allows: bool,
    action: RuleAction,
    /// `None`: every topic.
    topics: Option<Box<[Pattern]>>,
    /// A bit for each QoS to which it applies.
    qos_levels: u8,
    retain: Option<bool>,
    conditions: Box<[Condition]>,
    /// Names it for administrators.
    label: Arc<str>,
}

#[derive(Debug)]
enum Pattern {
    Filter(Template),
    /// A subscription with just this filter, which has wildcards.
    Exactly(Box<str>),
}

#[derive(Debug)]
enum Condition {
    Username(String),
    ClientId(String),
    UsernameMatches(Regex),
    ClientIdMatches(Regex),
    Address(Vec<IpNet>),
    Attributes(BTreeMap<String, String>),
}

impl TopicRules {
    /// The rules of the configuration.
    ///
    /// # Errors
    /// Names the first invalid rule.
    pub fn of_settings(all: &[RuleSettings]) -> Result<TopicRules> {
        let mut rules = TopicRules::default();
        all.iter().try_for_each(|rule| rules.push(rule))?;
        Ok(rules)
    }

    /// Appends the `acl` of an answer or a token for EMQX: a list of rules, or lists of filters which deny all else.
    pub(crate) fn extend_from_acl(&mut self, acl: &Value, ignored_fields: &[String]) -> Result<()> {
        match acl {
            Value::Null => Ok(()),
            Value::Object(_) => {
                for (key, action) in
                    [("pub", RuleAction::Publish), ("sub", RuleAction::Subscribe), ("all", RuleAction::All)]
                {
                    self.extend_from_filters(action, &acl[key])?;
                }
                self.push(&RuleSettings::new(Permission::Deny, RuleAction::All, None))
            }
            _ => {
                let mut rules = acl.as_array().context("it is no list of rules")?.iter();
                rules.try_for_each(|rule| self.push(&RuleSettings::of_json(rule, ignored_fields)?))
            }
        }
    }

    /// Appends a rule that allows a filter, or a list of them.
    pub(crate) fn extend_from_filters(&mut self, action: RuleAction, filters: &Value) -> Result<()> {
        let mut filters = settings::texts(filters)?.into_iter().flatten();
        filters.try_for_each(|filter| self.push(&RuleSettings::new(Permission::Allow, action, Some(vec![filter]))))
    }

    pub(crate) fn push(&mut self, rule: &RuleSettings) -> Result<()> {
        let number = self.0.len() + 1;
        ensure!(
            number <= SOURCE_RULES_MAX,
            "there are more than {SOURCE_RULES_MAX} rules; use wildcards or placeholders"
        );
        self.0.push(Rule::new(number, rule).with_context(|| format!("rule {number}"))?);
        Ok(())
    }

    /// Their memory, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|rule| 2 * (size_of::<Rule>() + rule.label.len())).sum()
    }

    /// The first rule that applies to all of a topic or filter.
    pub(super) fn decide(&self, subject: &Subject, request: TopicRequest<'_>) -> Ruling {
        let (mut exceptions, name) = (Vec::new(), subject.name_in_rules());
        for rule in self.0.iter().filter(|rule| rule.concerns(subject, name, request)) {
            let applies = |pattern: &Pattern| match pattern {
                Pattern::Exactly(filter) => **filter == *request.topic,
                Pattern::Filter(template) => rule.filter_for(template, subject, name).is_some_and(|filter| {
                    let filter = if rule.allows { filter } else { with_reserved_level(filter, request.topic) };
                    let is_covered = covers(&filter, request.topic);
                    if !is_covered && request.action != Action::Publish && overlaps(&filter, request.topic) {
                        exceptions.push(Exception {
                            allows: rule.allows,
                            filter: filter.into(),
                            source: None,
                            rule: rule.label.clone(),
                        });
                    }
                    is_covered
                }),
            };
            if rule.topics.as_ref().is_none_or(|topics| topics.iter().any(applies)) {
                return Ruling { exceptions, ..Ruling::by_rule(rule.allows, rule.label.clone()) };
            }
        }
        Ruling { exceptions, ..Ruling::NO_MATCH }
    }
}

impl Source for TopicRules {
    fn role(&self) -> Role {
        Role { logins: false, topics: true, is_remote: false }
    }

    fn authorize<'a>(&'a self, check: Check<'a>, _: &'a Gate) -> LocalBoxFuture<'a, Result<Ruling, Unavailable>> {
        Box::pin(async move { Ok(self.decide(check.caller.subject, check.request)) })
    }
}

impl Rule {
    fn new(number: usize, rule: &RuleSettings) -> Result<Rule> {
        let levels = rule.qos.as_deref().unwrap_or(&[0, 1, 2]);
        ensure!(levels.iter().all(|level| *level <= 2), "qos: {levels:?}: choose from 0, 1 and 2");
        let regex = |text: &Option<String>| {
            text.as_ref().map(|text| RegexBuilder::new(text).size_limit(RULE_REGEX_BYTES_MAX).build()).transpose()
        };
        let networks = rule.ipaddr.as_ref().map(|all| all.iter().map(|text| network(text)).collect::<Result<_>>());
        let conditions = [
            rule.username.clone().map(Condition::Username),
            rule.clientid.clone().map(Condition::ClientId),
            regex(&rule.username_re).context("username_re")?.map(Condition::UsernameMatches),
            regex(&rule.clientid_re).context("clientid_re")?.map(Condition::ClientIdMatches),
            networks.transpose()?.map(Condition::Address),
            rule.client_attrs.clone().map(Condition::Attributes),
        ];
        let effect = format!("{:?} {:?}", rule.permission, rule.action).to_lowercase();
        let topics = rule.topics.as_ref().map_or(String::new(), |topics| format!(" {}", topics.join(", ")));
        Ok(Rule {
            allows: rule.permission == Permission::Allow,
            action: rule.action,
            topics: rule
                .topics
                .as_ref()
                .map(|all| all.iter().map(|text| Pattern::parse(text)).collect())
                .transpose()?,
            qos_levels: levels.iter().fold(0, |bits, level| bits | 1 << level),
            retain: rule.retain,
            conditions: conditions.into_iter().flatten().collect(),
            label: format!("rule {number}: {effect}{topics}").into(),
        })
    }

    fn concerns(&self, subject: &Subject, name: Option<&str>, request: TopicRequest<'_>) -> bool {
        let is_its_action = match request.action {
            Action::Publish => {
                self.action != RuleAction::Subscribe && self.retain.is_none_or(|flag| flag == request.retain)
            }
            Action::Subscribe | Action::Read => self.action != RuleAction::Publish,
        };
        let holds = |condition: &Condition| match condition {
            Condition::Username(wanted) => name == Some(wanted),
            Condition::ClientId(wanted) => *subject.client_id == **wanted,
            Condition::UsernameMatches(regex) => name.is_some_and(|name| regex.is_match(name)),
            Condition::ClientIdMatches(regex) => regex.is_match(&subject.client_id),
            Condition::Address(networks) => subject.ip().is_some_and(|ip| networks.iter().any(|one| one.contains(&ip))),
            Condition::Attributes(all) => all.iter().all(|(name, wanted)| subject.attribute(name) == Some(wanted)),
        };
        is_its_action && self.qos_levels & 1 << request.qos as u8 != 0 && self.conditions.iter().all(holds)
    }

    /// `None` if a value is missing. A name that the client chooses must not be allowed more than one ordinary level.
    fn filter_for<'t>(&self, template: &'t Template, subject: &Subject, name: Option<&str>) -> Option<Cow<'t, str>> {
        template.render_with(|placeholder| {
            let value = match placeholder {
                Placeholder::Username => name?.into(),
                _ => Values::of(subject).get(placeholder)?,
            };
            let widens = match placeholder {
                Placeholder::Mountpoint => false,
                Placeholder::Attribute(_) => value.is_empty() || value.contains(['+', '#']),
                _ => value.is_empty() || value.contains(['+', '#', '/']) || value.starts_with('$'),
            };
            (!(widens && self.allows)).then_some(value)
        })
    }
}

impl Pattern {
    fn parse(text: &str) -> Result<Pattern> {
        let template = match text.strip_prefix("eq ") {
            Some(filter) if filter.contains(['+', '#']) => return Ok(Pattern::Exactly(filter.into())),
            Some(topic) => Template::literal(topic),
            None => Template::parse(text)?,
        };
        template.check(Scope::Client)?;
        // With a first level, since `$share/#` is no subscription, but many lists have it.
        ensure!(
            !text.is_empty() && parse_filter(&format!("x/{}", template.example("x"))).is_some(),
            "{text:?} is no topic filter: + stands alone in its level, and # alone in the last one"
        );
        Ok(Pattern::Filter(template))
    }
}

/// Lets a wildcard at the beginning of a filter stand for the topic's first level, if that has a `$`. Whoever denies `#` means those too.
fn with_reserved_level<'f>(filter: Cow<'f, str>, topic: &str) -> Cow<'f, str> {
    let rest = if filter == "#" { Some("/#") } else { filter.strip_prefix('+') };
    match rest.zip(topic.split('/').next().filter(|level| level.starts_with('$'))) {
        Some((rest, level)) => format!("{level}{rest}").into(),
        None => filter,
    }
}

fn network(text: &str) -> Result<IpNet> {
    let parsed = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    parsed.with_context(|| format!("ipaddr: {text:?}: write an address, or a network such as 192.0.2.0/24"))
}
