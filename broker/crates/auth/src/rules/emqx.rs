//! Rules in the format of EMQX, which are in order already. `rules` sources, tokens, the answers of servers and database rows have them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use super::{Conditions, Matching, PUBLISH, Rule, Rules, SUBSCRIBE, Topics, is_filter};
use crate::limits::SOURCE_RULES_MAX;
use crate::sources::rules::{Permission, RuleAction, RuleSettings, rule_of_json, texts};
use crate::sources::{Scope, Template};

/// Collects rules, and numbers them as they are written. One with several topics becomes several of the list.
#[derive(Default)]
pub(crate) struct EmqxRules {
    rules: Vec<Rule>,
    written: usize,
}

impl Rules {
    /// The rules of a `rules` source.
    ///
    /// # Errors
    /// Names the first invalid rule.
    pub fn of_settings(all: &[RuleSettings]) -> Result<Rules> {
        let mut rules = EmqxRules::default();
        all.iter().try_for_each(|rule| rules.push(rule))?;
        Ok(rules.finish())
    }

    /// The same rules as `auth.http` reads them: a `deny` of `#` leaves the topics that begin with `$` alone, and an `allow` with `eq`
    /// also allows narrower subscriptions.
    pub(crate) fn for_login_server(mut self) -> Rules {
        for rule in &mut self.0 {
            match rule.matching {
                Matching::SameText if !rule.allows => {}
                Matching::SameText => (rule.matching, rule.actions) = (Matching::AsInMqtt, rule.actions & !PUBLISH),
                _ => rule.matching = Matching::AsInMqtt,
            }
        }
        self
    }
}

impl EmqxRules {
    /// Appends the `acl` of an answer or a token: a list of rules, or lists of filters which deny all else.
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
                rules.try_for_each(|rule| self.push(&rule_of_json(rule, ignored_fields)?))
            }
        }
    }

    /// Appends a rule that allows a filter, or a list of them.
    pub(crate) fn extend_from_filters(&mut self, action: RuleAction, filters: &Value) -> Result<()> {
        let mut filters = texts(filters)?.into_iter().flatten();
        filters.try_for_each(|filter| self.push(&RuleSettings::new(Permission::Allow, action, Some(vec![filter]))))
    }

    pub(crate) fn push(&mut self, rule: &RuleSettings) -> Result<()> {
        let number = self.written + 1;
        ensure!(
            number <= SOURCE_RULES_MAX,
            "there are more than {SOURCE_RULES_MAX} rules; use wildcards or placeholders"
        );
        self.rules.extend(parse(number, rule).with_context(|| format!("rule {number}"))?);
        self.written = number;
        Ok(())
    }

    pub(crate) fn finish(self) -> Rules {
        Rules(self.rules)
    }
}

fn parse(number: usize, rule: &RuleSettings) -> Result<Vec<Rule>> {
    let allows = rule.permission == Permission::Allow;
    let actions = match rule.action {
        RuleAction::Publish => PUBLISH,
        RuleAction::Subscribe => SUBSCRIBE,
        RuleAction::All => PUBLISH | SUBSCRIBE,
    };
    let rules = match &rule.topics {
        None => vec![Rule::for_all_topics(allows, actions)],
        Some(all) => all.iter().map(|text| for_topic(allows, actions, text)).collect::<Result<_>>()?,
    };
    let effect = format!("{:?} {:?}", rule.permission, rule.action).to_lowercase();
    let topics = rule.topics.as_ref().map_or(String::new(), |topics| format!(" {}", topics.join(", ")));
    let (label, conditions) = (Arc::<str>::from(format!("rule {number}: {effect}{topics}")), Conditions::of(rule)?);
    let conditions = conditions.map(Arc::new);
    Ok(rules.into_iter().map(|rule| Rule { conditions: conditions.clone(), ..rule.labelled(label.clone()) }).collect())
}

fn for_topic(allows: bool, actions: u8, text: &str) -> Result<Rule> {
    let template = match text.strip_prefix("eq ") {
        Some(filter) if filter.contains(['+', '#']) => {
            let rule = Rule::new(allows, actions, Topics::Filter(filter.into())).without_blanket_grant();
            return Ok(Rule { matching: Matching::SameText, ..rule });
        }
        Some(topic) => Template::literal(topic),
        None => Template::parse(text)?,
    };
    template.check(Scope::Client)?;
    ensure!(
        is_filter(&template.example("x")),
        "{text:?} is no topic filter: + stands alone in its level, and # alone in the last one"
    );
    // Whoever denies `#` means the topics that begin with `$` too.
    let matching = if allows { Matching::AsInMqtt } else { Matching::AlsoDollarTopics };
    Ok(Rule { matching, ..Rule::new(allows, actions, Topics::of(template, text)).without_blanket_grant() })
}
