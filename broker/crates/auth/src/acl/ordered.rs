//! Rules of which the first that applies decides, as a login server for EMQX sends them. Such lists often end by denying everything, and
//! deny reading and writing apart, so they cannot be rewritten as rules among which `deny` wins.

use super::Client;
use super::rule::{Access, Rule};

/// A list of such rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct OrderedRules(Vec<OrderedRule>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct OrderedRule {
    rule: Rule,
    effect: Effect,
    /// What is allowed or denied.
    action: Access,
}

/// What a rule does where it applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Allow,
    Deny,
    /// Refuses a subscription with just this filter, and no message.
    DenyFilter,
}

impl OrderedRules {
    /// Appends a rule; `None` if its filter is invalid. A pattern has `%u` or `%c`.
    pub(crate) fn push(&mut self, effect: Effect, action: Access, filter: &str, is_pattern: bool) -> Option<()> {
        let word = if effect == Effect::Allow { "readwrite" } else { "deny" };
        let rule = Rule::parse(&format!("{word} {filter}"), is_pattern).ok().filter(|rule| *rule.filter == *filter)?;
        self.0.push(OrderedRule { rule, effect, action });
        Some(())
    }

    /// The first rule that allows all of `asked`, or that denies and `applies`.
    pub(super) fn first(
        &self,
        client: Client<'_>,
        wanted: Access,
        asked: &str,
        applies: impl Fn(&Rule) -> bool,
    ) -> Option<&Rule> {
        let decides = |one: &&OrderedRule| match one.effect {
            Effect::Allow => one.rule.covers(client, asked),
            Effect::Deny => applies(&one.rule),
            Effect::DenyFilter => false,
        };
        self.about(wanted).find(decides).map(|one| &one.rule)
    }

    /// The rule that refuses a subscription with just this filter, unless an earlier one allows it.
    pub(super) fn refusing(&self, client: Client<'_>, filter: &str) -> Option<&Rule> {
        let allows = |one: &OrderedRule| one.effect == Effect::Allow && one.rule.covers(client, filter);
        let mut earlier = self.about(Access::Read).take_while(|one| !allows(one));
        earlier.find(|one| one.effect == Effect::DenyFilter && *one.rule.filter == *filter).map(|one| &one.rule)
    }

    /// The rules that allow reading.
    pub(super) fn readable(&self) -> impl Iterator<Item = &Rule> {
        self.about(Access::Read).filter(|one| one.effect == Effect::Allow).map(|one| &one.rule)
    }

    /// The rules that decide whether a message may be read, in order.
    pub(super) fn about_reading(&self) -> impl Iterator<Item = &Rule> {
        self.about(Access::Read).filter(|one| one.effect != Effect::DenyFilter).map(|one| &one.rule)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Rule> {
        self.0.iter().map(|one| &one.rule)
    }

    fn about(&self, wanted: Access) -> impl Iterator<Item = &OrderedRule> {
        self.0.iter().filter(move |one| one.action.allows(wanted))
    }
}
