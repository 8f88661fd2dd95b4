//! The rules by which a client reads, as ordered lists for the shard of its session.

use mqtt_model::protocol::parse_filter;
use mqtt_model::read_rules::{ReadRuleSource, ReadRules, RuleList};
use mqtt_model::shared_subscription::shared_filter;

use super::rule::{Access, Rule};
use super::{Acl, AclMode, Client, Grant, Granted};
use crate::Policy;
use crate::sources::{Entry, Kind};

impl ReadRuleSource for Policy {
    fn read_rules(&self, user: Option<&str>, client_id: &str) -> Option<RuleList> {
        self.acl.as_ref()?.read_rules(user, client_id)
    }

    fn infer_read_rules(&self, user: Option<&str>, client_id: &str, subscriptions: &[&str]) -> Option<ReadRules> {
        // Release 0.1 has not stored the user of a session.
        let acl = self.acl.as_ref().filter(|acl| !acl.is_open && (user.is_some() || !self.has_users()))?;
        let mut presumed = None;
        if self.may_bring_rights(user) {
            let filters = subscriptions.iter().filter_map(|subscription| Some(parse_filter(subscription)?.filter));
            // Each subscription is compared with each of these rules, so a list that no shard would take ends it now.
            RuleList::of(filters.clone().map(|filter| (true, filter)))?;
            presumed = Some(Granted { rules: filters.map(Rule::reading).collect(), ..Granted::copy_of(None) });
        }
        let client = Client { user, client_id, granted: presumed.as_ref() };
        // A user may be missing from the list only because this node has yet to load a newer one.
        let (mut is_known, mut is_restricted) = (user.is_some_and(|user| acl.knows(user)), false);
        for subscription in subscriptions {
            let grant = acl.grant(client, subscription);
            // Its messages go to the other members when the client returns.
            if grant != Grant::All && shared_filter(subscription).is_some() {
                return None;
            }
            is_known |= grant != Grant::Nothing;
            is_restricted |= grant != Grant::All;
        }
        (is_known && is_restricted).then(|| read_rules(acl, client)).flatten()
    }
}

impl Policy {
    /// Whether a client may have rights beyond those of the access control list.
    fn may_bring_rights(&self, user: Option<&str>) -> bool {
        let grants_rights = |entry: &Entry| match &entry.settings.kind {
            Kind::PasswordFile(_) => false,
            Kind::StoredUsers => user.is_some_and(|user| !self.has_file_user(user)),
            Kind::Jwt(issuer) => issuer.rules_claim.is_some(),
            Kind::LoginServer(_) | Kind::Http(_) | Kind::Postgres(_) | Kind::Rules(_) => true,
        };
        self.sources.access.checks_all_clients() || self.sources.entries.iter().any(|entry| grants_rights(entry))
    }
}

impl Acl {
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

    #[test]
    fn inferred_rules_keep_out_only_what_no_login_could_read() {
        const ACL: &str = "user ann\ntopic read plant/open/#\ntopic deny plant/open/safe\nuser bob\ntopic read plant/#";
        const TOPICS: [&str; 3] = ["plant/open/door", "plant/oven", "plant/open/safe"];
        for (has_sources, user, subscriptions, readable) in [
            (false, "ann", &["plant/#"][..], Some([true, false, false])),
            (false, "ann", &["plant/oven"], Some([true, false, false])),
            (true, "ann", &["plant/#"], Some([true, true, false])),
            (false, "ann", &["plant/open/door"], None),
            (false, "ann", &["plant/#", "$share/g/plant/oven"], None),
            (false, "bob", &["plant/#"], None),
            (false, "unknown", &["plant/#"], None),
            (true, "unknown", &["plant/#"], None),
        ] {
            let mut policy = Policy { acl: Some(Acl::parse(ACL).unwrap().into()), ..Policy::default() };
            policy.sources.access.checks_topics = has_sources;
            let rules = policy.infer_read_rules(Some(user), "c", subscriptions);
            let allowed = rules.map(|rules| TOPICS.map(|topic| rules.allow(topic)));
            assert_eq!(allowed, readable, "{user}, {subscriptions:?}, sources: {has_sources}");
        }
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
