//! What a rule demands of the client and of its request, beside the topic.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use ipnet::IpNet;
use regex::{Regex, RegexBuilder};

use super::{Action, Requester, TopicRequest};
use crate::limits::RULE_REGEX_BYTES_MAX;
use crate::sources::rules::RuleSettings;

/// The conditions of one rule. All of them must hold.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Conditions(Vec<Condition>);

#[derive(Debug, PartialEq, Eq)]
enum Condition {
    Username(String),
    ClientId(String),
    UsernameMatches(Expression),
    ClientIdMatches(Expression),
    Address(Vec<IpNet>),
    Attributes(BTreeMap<String, String>),
    Qos(Vec<u8>),
    Retain(bool),
}

/// A regular expression that can be compared.
#[derive(Debug)]
struct Expression(Regex);

impl Conditions {
    /// `None` if the rule has no condition.
    pub(super) fn of(rule: &RuleSettings) -> Result<Option<Conditions>> {
        let levels = rule.qos.as_deref().unwrap_or_default();
        ensure!(levels.iter().all(|level| *level <= 2), "qos: {levels:?}: choose from 0, 1 and 2");
        let expression = |text: &Option<String>| {
            let build =
                |text: &String| RegexBuilder::new(text).size_limit(RULE_REGEX_BYTES_MAX).build().map(Expression);
            text.as_ref().map(build).transpose()
        };
        let networks = rule.ipaddr.as_ref().map(|all| all.iter().map(|text| network(text)).collect::<Result<_>>());
        let conditions = [
            rule.username.clone().map(Condition::Username),
            rule.clientid.clone().map(Condition::ClientId),
            expression(&rule.username_re).context("username_re")?.map(Condition::UsernameMatches),
            expression(&rule.clientid_re).context("clientid_re")?.map(Condition::ClientIdMatches),
            networks.transpose()?.map(Condition::Address),
            rule.client_attrs.clone().map(Condition::Attributes),
            rule.qos.clone().filter(|levels| !(0..=2).all(|level| levels.contains(&level))).map(Condition::Qos),
            rule.retain.map(Condition::Retain),
        ];
        let conditions = Vec::from_iter(conditions.into_iter().flatten());
        Ok((!conditions.is_empty()).then_some(Conditions(conditions)))
    }

    pub(super) fn has_client_id(&self) -> bool {
        self.0.iter().any(|condition| matches!(condition, Condition::ClientId(_) | Condition::ClientIdMatches(_)))
    }

    /// Whether they hold; `None` if that depends on something that is not known.
    pub(super) fn hold(&self, requester: Requester<'_>, request: TopicRequest<'_>) -> Option<bool> {
        let mut all = Some(true);
        for condition in &self.0 {
            match condition.holds(requester, request) {
                Some(true) => {}
                Some(false) => return Some(false),
                None => all = None,
            }
        }
        all
    }
}

impl Condition {
    fn holds(&self, requester: Requester<'_>, request: TopicRequest<'_>) -> Option<bool> {
        Some(match self {
            Condition::Username(wanted) => requester.username() == Some(wanted),
            Condition::ClientId(wanted) => requester.client_id == wanted,
            Condition::UsernameMatches(regex) => requester.username().is_some_and(|name| regex.0.is_match(name)),
            Condition::ClientIdMatches(regex) => regex.0.is_match(requester.client_id),
            Condition::Address(networks) => {
                requester.subject?.ip().is_some_and(|ip| networks.iter().any(|network| network.contains(&ip)))
            }
            Condition::Attributes(all) => {
                let subject = requester.subject?;
                all.iter().all(|(name, wanted)| subject.attribute(name) == Some(wanted))
            }
            // A message does not tell the QoS of the subscription that brings it.
            Condition::Qos(_) if request.action == Action::Read => return None,
            Condition::Qos(levels) => requester.subject.map(|_| levels.contains(&(request.qos as u8)))?,
            Condition::Retain(_) if request.action != Action::Publish => true,
            Condition::Retain(flag) => requester.subject.map(|_| *flag == request.retain)?,
        })
    }
}

impl PartialEq for Expression {
    fn eq(&self, other: &Expression) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for Expression {}

fn network(text: &str) -> Result<IpNet> {
    let parsed = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    parsed.with_context(|| format!("ipaddr: {text:?}: write an address, or a network such as 192.0.2.0/24"))
}
