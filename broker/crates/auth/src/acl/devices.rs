//! The rules of `auth.devices`, which stand in for the heading that a device lacks in the access control list. Unlike `pattern` lines,
//! they neither widen nor narrow the rights of a user who has a heading.

use std::sync::Arc;

use crate::rules::Rules;

/// The rules of devices, and the names that devices have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceRules {
    user_prefixes: Vec<String>,
    rules: Rules,
}

impl DeviceRules {
    /// Parses rules such as `readwrite devices/%u/#`. Without prefixes, any name may be that of a device.
    ///
    /// # Errors
    /// The first invalid rule, with the reason.
    pub fn parse(user_prefixes: Vec<String>, rules: &[String]) -> Result<DeviceRules, (String, String)> {
        let rules = Rules::of_mosquitto(rules.iter().map(String::as_str));
        Ok(DeviceRules { user_prefixes, rules: rules.map_err(|(rule, error)| (rule.to_owned(), error.to_string()))? })
    }

    /// The first rule that gives a device topics for its client id.
    pub fn allowing_by_client_id(&self) -> Option<Arc<str>> {
        self.rules.allowing_by_client_id()
    }

    /// The rules of a user without a heading, if its name may be that of a device.
    pub(super) fn of(&self, user: &str) -> Option<&Rules> {
        let prefixes = &self.user_prefixes;
        (prefixes.is_empty() || prefixes.iter().any(|prefix| user.starts_with(prefix))).then_some(&self.rules)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{Acl, Client};

    fn acl(prefixes: &[&str]) -> Acl {
        let rules = ["readwrite of/%u/#", "write by/%c", "read news/#", "deny of/%u/key", "deny news/staff"];
        let prefixes = prefixes.iter().map(ToString::to_string).collect();
        let devices = DeviceRules::parse(prefixes, &rules.map(str::to_owned)).unwrap();
        Acl::parse("user staff\ntopic news/#\nuser idle\n").unwrap().with_devices(devices)
    }

    fn client<'a>(user: &'a str, client_id: &'a str) -> Client<'a> {
        Client { user: (!user.is_empty()).then_some(user), client_id, granted: None }
    }

    #[test]
    fn the_rules_are_for_users_without_a_heading() {
        let acl = acl(&[]);
        for (user, client_id, topic, is_allowed) in [
            ("pump", "c", "of/pump/flow", true),
            ("pump", "c", "by/c", true),
            ("pump", "c", "of/pump/key", false),
            ("pump", "c", "of/valve/flow", false),
            ("pump", "c", "news/today", false),
            ("staff", "c", "news/staff", true),
            ("staff", "c", "of/staff/flow", false),
            ("idle", "c", "by/c", false),
            ("", "c", "by/c", false),
            ("pump/x", "c", "of/pump/x/flow", false),
            ("pump", "c/d", "by/c/d", false),
        ] {
            assert_eq!(acl.may_publish(client(user, client_id), topic), is_allowed, "{user} {topic}");
        }
        for wildcard in ["+", "#"] {
            assert!(!acl.may_subscribe(client(wildcard, "c"), "of/#"), "{wildcard}");
            assert!(acl.may_subscribe(client(wildcard, "c"), "news/today"), "{wildcard}");
        }
        assert!(!acl.knows("pump"));
    }

    #[test]
    fn with_prefixes_other_names_get_no_rules() {
        let acl = acl(&["pump-", "valve-"]);
        let verdicts = ["pump-1", "valve-1", "pump", "a-pump-1"].map(|user| acl.may_publish(client(user, "c"), "by/c"));
        assert_eq!(verdicts, [true, true, false, false]);
    }
}
