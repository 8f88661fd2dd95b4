//! [`Command::SetReadRules`] is written as a [`Command::Subscribe`]: with a filter for each list of rules, or one empty filter for none.

use mqtt_model::message::{Subscription, SubscriptionOptions};
use mqtt_model::read_rules::{ReadRules, RuleList};

use super::WireForm;
use crate::command::{Command, Outcome};
use crate::session::subscriptions::QUOTA_EXCEEDED;

/// Precedes each of those filters. No filter of a client contains it ([MQTT-4.7.3-2]).
const MARK: char = '\0';

impl WireForm for Command {
    #[inline]
    fn wire_form(&self) -> Option<Command> {
        let Command::SetReadRules { client_id, epoch, rules } = self else { return None };
        let subscriptions = encode_read_rules(rules.as_ref());
        Some(Command::Subscribe { client_id: client_id.clone(), epoch: *epoch, subscriptions })
    }

    #[inline]
    fn meaning(&self) -> Option<Command> {
        match self {
            Command::Subscribe { client_id, epoch, subscriptions } if has_read_rules(subscriptions) => {
                let rules = decode_read_rules(subscriptions);
                Some(Command::SetReadRules { client_id: client_id.clone(), epoch: *epoch, rules })
            }
            _ => None,
        }
    }
}

/// The subscriptions that are written for these rules, or for their removal.
#[cold]
pub fn encode_read_rules(rules: Option<&ReadRules>) -> Vec<Subscription> {
    let lists = rules.map_or(vec![""], |rules| vec![rules.of_acl.as_text(), rules.of_login.as_text()]);
    let marked =
        |list| Subscription { filter: format!("{MARK}{list}").into(), options: SubscriptionOptions::default() };
    lists.into_iter().map(marked).collect()
}

/// Whether subscriptions are the result of [`encode_read_rules`].
pub fn has_read_rules(subscriptions: &[Subscription]) -> bool {
    subscriptions.first().is_some_and(|first| first.filter.starts_with(MARK))
}

/// The reverse of [`encode_read_rules`].
#[cold]
pub fn decode_read_rules(subscriptions: &[Subscription]) -> Option<ReadRules> {
    let list = |index: usize| subscriptions.get(index)?.filter.strip_prefix(MARK).map(RuleList::from_text);
    Some(ReadRules { of_acl: list(0)?, of_login: list(1)? })
}

/// The answer that is sent for a repeated [`Command::SetReadRules`]: a code for each filter. Its origin ignores the codes.
pub(crate) fn repeated_read_rules_outcome(rules: Option<&ReadRules>) -> Outcome {
    Outcome::Codes(vec![QUOTA_EXCEEDED; encode_read_rules(rules).len()])
}
