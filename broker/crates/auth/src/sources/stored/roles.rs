//! The rules of a user's roles, as one list of which the first that applies decides.

use std::borrow::Cow;

use mqtt_model::users::{Role, Rule, RuleAction};

use crate::acl::{Exception, covers, overlaps};
use crate::sources::{Action, Ruling, TopicRequest};

/// The values of `%u` and `%c`.
type Names<'a> = (&'a str, &'a str);

pub(super) fn decide<'r>(
    roles: impl Iterator<Item = (&'r str, &'r Role)>,
    names: Names<'_>,
    request: TopicRequest<'_>,
) -> Ruling {
    let (asked, publishes) = (request.topic, request.action == Action::Publish);
    let (mut ruling, mut exceptions, mut received) = (None, Vec::new(), Vec::new());
    for (role, number, rule) in
        roles.flat_map(|(name, role)| (1..).zip(&role.rules).map(move |(n, rule)| (name, n, rule)))
    {
        let is_relevant = match rule.action {
            RuleAction::All => ruling.is_none(),
            RuleAction::Publish => publishes && ruling.is_none(),
            RuleAction::Subscribe | RuleAction::SubscribeLiteral => !publishes && ruling.is_none(),
            RuleAction::Receive => !publishes,
            RuleAction::Unsubscribe | RuleAction::UnsubscribeLiteral => false,
        };
        let Some(filter) = is_relevant.then(|| filter_of(rule, names)).flatten() else { continue };
        let label = || format!("role {role}, rule {number}");
        let exception = || {
            overlaps(&filter, asked).then(|| Exception {
                allows: rule.allows,
                filter: (*filter).into(),
                source: None,
                rule: label().into(),
            })
        };
        match rule.action {
            RuleAction::Receive => received.extend(exception()),
            RuleAction::SubscribeLiteral if filter != asked => {}
            _ if covers(&filter, asked) => ruling = Some(Ruling::by_rule(rule.allows, label())),
            _ => exceptions.extend(exception()),
        }
    }
    // A message has to pass both lists, so no rule of the first may let it skip the second.
    if received.iter().any(|rule| !rule.allows) {
        exceptions.retain(|rule| !rule.allows);
        exceptions.append(&mut received);
    }
    Ruling { exceptions, ..ruling.unwrap_or(Ruling::NO_MATCH) }
}

/// `None` if a name would make a rule that allows wider than one ordinary level.
fn filter_of<'r>(rule: &'r Rule, (user, client_id): Names<'_>) -> Option<Cow<'r, str>> {
    let mut parts = rule.topic.split('%');
    let mut filter = Cow::Borrowed(parts.next()?);
    for part in parts {
        let (value, rest) = match part.split_at_checked(1) {
            Some(("u", rest)) => (user, rest),
            Some(("c", rest)) => (client_id, rest),
            _ => ("%", part),
        };
        if rule.allows && (value.is_empty() || value.contains(['+', '#', '/']) || value.starts_with('$')) {
            return None;
        }
        filter.to_mut().extend([value, rest]);
    }
    Some(filter)
}

#[cfg(test)]
mod tests {
    use mqtt_model::message::QoS;
    use mqtt_model::users::RuleAction::{All, Publish, Receive, Subscribe, SubscribeLiteral};

    use super::*;

    fn ruling(rules: &[(bool, RuleAction, &str)], client_id: &str, request: TopicRequest<'_>) -> Ruling {
        let rules =
            rules.iter().map(|&(allows, action, topic)| Rule { allows, action, topic: topic.into(), priority: 0 });
        decide([("r", &Role { rules: rules.collect(), ..Role::default() })].into_iter(), ("ann", client_id), request)
    }

    #[test]
    fn the_first_rule_for_the_action_decides() {
        let rules = [
            (false, Publish, "of/%u/key"),
            (true, All, "of/%u/#"),
            (true, SubscribeLiteral, "news/+"),
            (true, All, "%c/100%"),
            (true, Receive, "#"),
        ];
        for (client_id, topic, publishes, subscribes) in [
            ("c", "of/ann/key", Some(false), Some(true)),
            ("c", "of/ann/x", Some(true), Some(true)),
            ("c", "of/bob/x", None, None),
            ("c", "news/+", None, Some(true)),
            ("c", "news/a", None, None),
            ("c", "c/100%", Some(true), Some(true)),
            ("+", "c/100%", None, None),
            ("a/b", "a/b/100%", None, None),
            ("$SYS", "$SYS/100%", None, None),
            ("%u", "ann/100%", None, None),
        ] {
            let requests =
                [TopicRequest::publish(topic, QoS::AtMostOnce, false), TopicRequest::subscribe(topic, QoS::AtMostOnce)];
            let rulings = requests.map(|request| ruling(&rules, client_id, request).allows);
            assert_eq!(rulings, [publishes, subscribes], "{client_id} {topic}");
        }
    }

    #[test]
    fn a_rule_about_receiving_narrows_a_subscription_wherever_it_stands() {
        let rules =
            [(true, Subscribe, "a/b"), (false, Subscribe, "a/c"), (true, Subscribe, "#"), (false, Receive, "+/b")];
        let Ruling { allows, exceptions, .. } = ruling(&rules, "c", TopicRequest::subscribe("a/#", QoS::AtMostOnce));
        assert_eq!(allows, Some(true));
        assert_eq!(
            exceptions,
            [("a/c", "role r, rule 2"), ("+/b", "role r, rule 4")].map(|(filter, rule)| Exception {
                allows: false,
                filter: filter.into(),
                source: None,
                rule: rule.into()
            })
        );
    }
}
