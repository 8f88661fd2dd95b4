//! What a shard knows of the rights of a session, for administrators.

use std::collections::BTreeSet;
use std::sync::Arc;

use mqtt_model::message::QoS;
use mqtt_model::protocol::parse_filter;
use mqtt_model::read_rules::ReadRules;
use mqtt_model::trie::levels::matches;

use crate::limits::ADMIN_MATCHING_FILTERS_MAX;
use crate::state_machine::Shard;

/// Some subscriptions of one client.
#[derive(Clone, Debug)]
pub enum SubscriptionChoice {
    /// The first of those that match this topic.
    Matching(Arc<str>),
    /// Those with these filters.
    Named(BTreeSet<Arc<str>>),
}

/// Some subscriptions of a session, and what decides about their messages.
#[derive(Clone, Debug, Default)]
pub struct SessionRights {
    /// The user of the session.
    pub user: Option<Arc<str>>,
    /// The rules that keep messages out of its queue.
    pub read_rules: Option<Arc<ReadRules>>,
    /// The filters, each with its maximum QoS.
    pub subscriptions: Vec<(Arc<str>, QoS)>,
}

impl SubscriptionChoice {
    /// The chosen ones among all subscriptions of the client.
    pub fn among<'s>(&self, all: impl Iterator<Item = (&'s Arc<str>, QoS)>) -> Vec<(Arc<str>, QoS)> {
        let owned = |(filter, qos): (&Arc<str>, QoS)| (filter.clone(), qos);
        match self {
            SubscriptionChoice::Matching(topic) => {
                all.filter(|(filter, _)| has_topic(filter, topic)).take(ADMIN_MATCHING_FILTERS_MAX).map(owned).collect()
            }
            SubscriptionChoice::Named(filters) => {
                all.filter(|(filter, _)| filters.contains(*filter)).map(owned).collect()
            }
        }
    }
}

/// `None` if the shard has no such session.
pub fn session_rights(shard: &Shard, client_id: &str, choice: &SubscriptionChoice) -> Option<SessionRights> {
    let session = shard.sessions.get(client_id)?;
    Some(SessionRights {
        user: session.user().cloned(),
        read_rules: shard.read_rules.by_client.get(client_id).cloned(),
        subscriptions: choice.among(session.durable.subscriptions.iter().map(|(filter, one)| (filter, one.qos))),
    })
}

/// Whether a subscription, which may be a shared one, matches a topic.
pub fn has_topic(subscription: &str, topic: &str) -> bool {
    parse_filter(subscription).is_some_and(|parsed| matches(parsed.filter.as_bytes(), topic.as_bytes()))
}
