//! Tells administrators which sources and rules have decided for connected clients.

use mqtt_model::identity::ClientId;
use mqtt_model::protocol::parse_filter;
use mqtt_model::shared_subscription::Member;
use mqtt_model::trie::levels::matches;
use tokio::sync::oneshot;

use crate::connection::Connection;
use crate::worker::Core;

/// Asks a worker for decisions. It is no [`super::admin_requests::AdminRequest`], which is exported and cannot grow.
#[derive(Debug)]
pub struct DecisionsRequest {
    /// Those for this client; `None`: those for the subscribers of the topic.
    pub client_id: Option<String>,
    /// Only those about this topic.
    pub topic: Option<String>,
    /// Greatest number of decisions.
    pub count: usize,
    /// Receives the decisions.
    pub answer: oneshot::Sender<Vec<ClientDecision>>,
}

/// One decision, with the fields of the admin API.
#[derive(Clone, Debug, serde::Serialize)]
pub struct ClientDecision {
    /// The client id.
    pub client_id: ClientId,
    action: &'static str,
    topic: String,
    allowed: bool,
    why: String,
}

impl Core {
    pub(crate) fn answer_decisions(&mut self, DecisionsRequest { client_id, topic, count, answer }: DecisionsRequest) {
        let mut slots: Vec<u32> = match (&client_id, &topic) {
            (Some(wanted), _) => {
                let found = self.connections.sessions().find(|(_, _, session)| *session.params.client_id == **wanted);
                found.map(|(slot, ..)| slot).into_iter().collect()
            }
            (None, Some(topic)) => {
                let plain = Vec::from_iter(self.router.find(topic).local().flatten().map(|one| one.slot).take(count));
                let is_its =
                    |text: &str| Member::parse(text).is_some_and(|member| has_topic(member.subscription, topic));
                self.router
                    .members()
                    .filter(|(text, _)| is_its(text))
                    .map(|(_, one)| one.slot)
                    .take(count)
                    .chain(plain)
                    .collect()
            }
            (None, None) => Vec::new(),
        };
        slots.sort_unstable();
        slots.dedup();
        let decisions = slots.into_iter().filter_map(|slot| decisions(self.connections.at(slot)?, topic.as_deref()));
        let _ = answer.send(decisions.flatten().take(count).collect());
    }
}

fn decisions<'c>(
    connection: &'c Connection,
    wanted: Option<&'c str>,
) -> Option<impl Iterator<Item = ClientDecision> + 'c> {
    let (session, rights) = (connection.session()?, &connection.extras.topic_checks.as_ref()?.rights);
    let decision = |action, topic: &str, allowed, why| ClientDecision {
        client_id: session.params.client_id.clone(),
        action,
        topic: topic.to_owned(),
        allowed,
        why,
    };
    let by = match rights.subject().login.as_ref().and_then(|login| login.source.as_ref()) {
        Some(source) => &format!("the source {source}"),
        None if connection.certified => "its certificate",
        None if connection.user.is_some() => "the password file",
        None => "a listener for anonymous clients",
    };
    let login = wanted.is_none().then(|| decision("login", "", true, format!("allowed by {by}")));
    let filters = session.subscriptions.iter().map(|subscription| &*subscription.filter);
    let subscriptions =
        filters.filter(move |filter| wanted.is_none_or(|topic| has_topic(filter, topic))).map(move |filter| {
            let allowed = wanted.is_none_or(|topic| connection.may_read(topic));
            let by_source = rights
                .of_subscription(filter)
                .map(|all| wanted.map_or_else(|| all.clone(), |topic| all.for_topic(topic)));
            let by_acl = || format!("{} by the access control list", if allowed { "allowed" } else { "denied" });
            decision(
                "subscribe",
                filter,
                allowed,
                by_source.filter(|one| one.allows == allowed).map_or_else(by_acl, |one| one.to_string()),
            )
        });
    let publishes = rights.publishes().filter(move |(topic, _)| wanted.is_none_or(|wanted| wanted == *topic));
    let publishes = publishes.map(move |(topic, last)| decision("publish", topic, last.allows, last.to_string()));
    Some(login.into_iter().chain(subscriptions).chain(publishes))
}

fn has_topic(subscription: &str, topic: &str) -> bool {
    parse_filter(subscription).is_some_and(|parsed| matches(parsed.filter.as_bytes(), topic.as_bytes()))
}
