//! The rules by which a client reads, as ordered lists for the shard of its session.

use mqtt_model::read_rules::{ReadRuleSource, ReadRules, RuleList};

use super::rule::{Access, Rule};
use super::{Acl, AclMode, Client};

impl ReadRuleSource for Acl {
    fn read_rules(&self, user: Option<&str>, client_id: &str) -> Option<RuleList> {
        let client = Client { user, client_id, granted: None };
        let (of_user, patterns) = (self.rules_of_user(client), &self.patterns[..]);
        let of_id = self.clients.get(client_id).map_or(&[][..], Vec::as_slice);
        let (before_patterns, after_patterns) =
            if self.mode == AclMode::Mosquitto { (of_user, &[][..]) } else { (&[][..], of_user) };
        let denied = denying(of_user).chain(denying(of_id)).chain(allowing(before_patterns)).chain(denying(patterns));
        list(client, denied.chain([after_patterns, of_id, patterns].into_iter().flat_map(allowing)))
    }
}

/// The rules of a client within its confinement; `None` if they are too large, or grow with each filter that a source allows.
pub fn read_rules(acl: &Acl, client: Client<'_>) -> Option<ReadRules> {
    if client.granted.is_some_and(|granted| !granted.allowed.is_empty()) {
        return None;
    }
    let of_login = client.granted.into_iter().flat_map(|granted| {
        denying(&granted.rules).chain(allowing(&granted.rules)).chain(granted.ordered.about_reading())
    });
    Some(ReadRules { of_acl: acl.read_rules(client.user, client.client_id)?, of_login: list(client, of_login)? })
}

fn list<'r>(client: Client<'_>, rules: impl Iterator<Item = &'r Rule>) -> Option<RuleList> {
    RuleList::of(rules.filter_map(|rule| Some((rule.access != Access::Deny, rule.filter_for(client)?))))
}

fn denying(rules: &[Rule]) -> impl Iterator<Item = &Rule> {
    rules.iter().filter(|rule| rule.access == Access::Deny)
}

fn allowing(rules: &[Rule]) -> impl Iterator<Item = &Rule> {
    rules.iter().filter(|rule| rule.access.allows(Access::Read))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::{Effect, Granted, OrderedRules};
    use super::*;

    const FILTER: &str = "([ab+]|%u|\\$s)(/([ab+]|%c)){0,1}(/#)?|#";

    fn granted() -> impl Strategy<Value = Option<Granted>> {
        let of_token = prop::collection::vec(("read|write|deny", FILTER), 0..4).prop_map(|rules| {
            let rules = Vec::from_iter(rules.iter().map(|(access, filter)| format!("{access} {filter}")));
            Granted::parse(&Vec::from_iter(rules.iter().map(String::as_str)))
        });
        let effect = prop::sample::select(vec![Effect::Allow, Effect::Deny, Effect::DenyFilter]);
        let action = prop::sample::select(vec![Access::Read, Access::Write, Access::ReadWrite]);
        let of_server = prop::collection::vec((effect, action, FILTER), 0..4).prop_map(|rules| {
            let mut ordered = OrderedRules::default();
            rules.iter().for_each(|(effect, action, filter)| ordered.push(*effect, *action, filter, true).unwrap());
            Some(Granted::ordered(ordered))
        });
        prop_oneof![of_token, of_server]
    }

    proptest! {
        #[test]
        fn the_lists_allow_what_the_client_may_receive(
            text in "((user a\n|client b\n)?(topic|pattern) (read|write|deny) (([ab+]|\\$s)(/([ab+]|%c)){0,1}(/#)?|#)\n){1,6}",
            granted in granted(),
            is_strict: bool,
            user in prop::option::of("a|a#"),
        ) {
            let acl = Acl::parse(&text).unwrap().with_mode(if is_strict { AclMode::Strict } else { AclMode::Mosquitto });
            let client = Client { user: user.as_deref(), client_id: "b", granted: granted.as_ref() };
            let rules = read_rules(&acl, client).unwrap();
            for first in ["a", "b", "c", "$s"] {
                for topic in ["", "/a", "/b", "/c", "/a/b"].map(|rest| format!("{first}{rest}")) {
                    prop_assert_eq!(rules.allow(&topic), acl.may_receive(client, &topic), "{}", topic);
                }
            }
        }
    }
}
