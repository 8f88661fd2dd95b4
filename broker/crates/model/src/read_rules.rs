//! What the client of a persistent session may read, in a form that its shard can store and evaluate.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::faults::{self, Bug};
use crate::protocol::parse_filter;
use crate::shared_subscription::shared_filter;
use crate::trie::levels::matches;

/// The most bytes of a [`RuleList`], and of all lists of one session.
pub const RULE_LIST_BYTES_MAX: usize = 256 << 10;

/// The most bytes of [`Restriction::why`].
pub const WHY_BYTES_MAX: usize = 200;

/// No topic filter contains it ([MQTT-4.7.3-2]).
const SEPARATOR: char = '\0';
const ALLOW: char = '+';
const DENY: char = '-';
/// The last rule of a list that is [cut](RuleList::cut_to). No other list needs it, since a topic without a rule is denied.
const CUT: &str = "\0-#";

/// Rules of which the first that matches a topic decides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleList(Box<str>);

/// What a client may read of a stored subscription that is not wholly allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restriction {
    /// The topics that it may read. Each filter lies within that of the subscription. The list is empty if the subscription is denied,
    /// which is the only restriction of a shared one.
    pub reads: RuleList,
    /// The source and the rule that restrict it, in at most [`WHY_BYTES_MAX`].
    pub why: Arc<str>,
}

/// The rules of a session in cluster versions 6 and 7. A topic is readable if one of the lists allows it and neither denies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadRules {
    /// The rules of the access control list.
    pub of_acl: RuleList,
    /// The rules of the client's token, or of the login server.
    pub of_login: RuleList,
}

impl RuleList {
    /// The list of these filters, each with whether it allows. `None` if it would exceed [`RULE_LIST_BYTES_MAX`].
    pub fn of<F: AsRef<str>>(rules: impl Iterator<Item = (bool, F)>) -> Option<RuleList> {
        let mut text = String::new();
        for (allows, filter) in rules {
            let filter = filter.as_ref();
            // A name with a wildcard can make a pattern invalid. Without that rule, the list only denies less.
            if !filter.contains(SEPARATOR) && (allows || parse_filter(filter).is_some()) {
                text.extend([SEPARATOR, if allows { ALLOW } else { DENY }]);
                text.push_str(filter);
            }
            if text.len() > RULE_LIST_BYTES_MAX {
                return None;
            }
        }
        Some(RuleList(text.into()))
    }

    /// The list of as many of these rules as fit. It allows nothing that all of them deny, but may deny what they allow.
    pub fn cut_to<'f>(bytes_max: usize, rules: impl Iterator<Item = (bool, &'f str)> + Clone) -> RuleList {
        let mut bytes = CUT.len();
        let overflow = rules.clone().position(|(_, filter)| {
            bytes += 2 + filter.len();
            bytes > bytes_max
        });
        RuleList::of(rules.take(overflow.unwrap_or(usize::MAX)).chain(overflow.map(|_| (false, "#"))))
            .unwrap_or_default()
    }

    /// Whether some of its rules are left out.
    pub fn is_cut(&self) -> bool {
        self.0.ends_with(CUT)
    }

    /// The list that allows all topics of one filter, however long that is.
    pub fn allowing(filter: &str) -> RuleList {
        RuleList(format!("{SEPARATOR}{ALLOW}{filter}").into())
    }

    /// The list whose [text](RuleList::as_text) this is.
    pub fn from_text(text: &str) -> RuleList {
        RuleList(text.into())
    }

    /// The text in which it is stored.
    pub fn as_text(&self) -> &str {
        &self.0
    }

    /// Its filters in order, each with whether it allows.
    pub fn rules(&self) -> impl Iterator<Item = (bool, &str)> {
        let rules = self.0.split(SEPARATOR).filter_map(|rule| rule.split_at_checked(1));
        rules.map(|(effect, filter)| (effect.starts_with(ALLOW), filter))
    }

    /// Whether it has no rules, and so allows nothing.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a rule matches the topic, and the first such rule allows it.
    pub fn allows(&self, topic: &str) -> bool {
        self.verdict(topic) == Some(true)
    }

    /// Whether the first rule that matches allows the topic; `None` if none matches.
    fn verdict(&self, topic: &str) -> Option<bool> {
        self.rules().find(|(_, filter)| matches(filter.as_bytes(), topic.as_bytes())).map(|(allows, _)| allows)
    }
}

impl ReadRules {
    /// Whether the client may read a topic.
    pub fn allow(&self, topic: &str) -> bool {
        let verdicts = [self.of_acl.verdict(topic), self.of_login.verdict(topic)];
        verdicts.contains(&Some(true)) && !verdicts.contains(&Some(false))
    }
}

/// Whether a client may read a queued message. The leader that sends it and the worker that delivers it both ask this, so they agree.
///
/// `reads_of` gives the list of a subscription that has a restriction. `member_of` is the shared subscription of a message for a member.
/// A message that matches none of the `subscriptions` counts as readable, and the worker checks it by itself.
pub fn may_read<'a>(
    subscriptions: impl Iterator<Item = &'a str>,
    reads_of: impl Fn(&str) -> Option<&'a RuleList>,
    topic: &str,
    member_of: Option<&str>,
) -> bool {
    if faults::has(Bug::SendWithheld) {
        return true;
    }
    if let Some(subscription) = member_of {
        return reads_of(subscription).is_none();
    }
    let is_match = |filter: &&str| shared_filter(filter).is_none() && matches(filter.as_bytes(), topic.as_bytes());
    let mut matching = subscriptions.filter(is_match).peekable();
    matching.peek().is_none() || matching.any(|filter| reads_of(filter).is_none_or(|reads| reads.allows(topic)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_bounded() {
        assert_eq!(RuleList::of(std::iter::repeat((true, "a"))), None);
    }

    #[test]
    fn a_list_that_is_cut_keeps_its_first_rules_and_denies_the_rest() {
        let rules = [(true, "a"), (false, "b"), (true, "+")];
        for (bytes_max, allowed) in [(0, ""), (6, "a"), (11, "a"), (12, "a c")] {
            let list = RuleList::cut_to(bytes_max, rules.into_iter());
            assert_eq!(
                Vec::from_iter(["a", "b", "c"].into_iter().filter(|topic| list.allows(topic))).join(" "),
                allowed
            );
            assert_eq!((list.is_cut(), RuleList::of(list.rules())), (bytes_max < 12, Some(list)));
        }
        assert!(RuleList::cut_to(RULE_LIST_BYTES_MAX, std::iter::repeat((true, "a"))).is_cut());
    }
}
