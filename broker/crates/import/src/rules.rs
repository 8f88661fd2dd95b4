//! What becomes of each line of an access control list. Where an `MqttUser` cannot say the same, it allows less, never more.

use std::collections::BTreeMap;

use mqtt_auth::{Acl, AclError, Client, entries};
use mqtt_model::protocol::is_control_character;

use super::notes::Notes;

// What the definition of `MqttUser` accepts.
const RULES_MAX: usize = 64;
const FILTER_BYTES_MAX: usize = 1024;

/// Where Mosquitto's bridges report whether they are connected. They do not connect if they may not.
const BRIDGE_STATE: &str = "$SYS/broker/connection/%c/state";
/// The broker lets a client publish only to the one of these topics that has its own id, whatever a rule allows.
const ANY_BRIDGE_STATE: &str = "$SYS/broker/connection/+/state";

/// The rules that `MqttUser`s can have.
#[derive(Default)]
pub(crate) struct Rules<'t> {
    users: BTreeMap<&'t str, Vec<Rule<'t>>>,
    patterns: Vec<Rule<'t>>,
    /// The right to publish to [`BRIDGE_STATE`], which all users have.
    bridge_state: Option<Rule<'t>>,
}

/// `allow` and `deny` of one `MqttUser`.
#[derive(Default)]
pub(crate) struct Rights {
    /// Each filter with its `access`.
    pub allow: Vec<(String, &'static str)>,
    pub deny: Vec<String>,
}

struct Rule<'t> {
    line: usize,
    /// As an `MqttUser` calls it; `None` denies.
    access: Option<&'static str>,
    filter: &'t str,
}

enum Heading<'t> {
    Anonymous,
    User(&'t str),
    /// Its rules go to nobody, for this reason.
    LeftOut(&'static str),
}

impl Rights {
    pub(crate) fn everything() -> Rights {
        Rights { allow: vec![("#".to_owned(), "All"), ("$SYS/#".to_owned(), "Subscribe")], deny: Vec::new() }
    }
}

impl<'t> Rules<'t> {
    pub(crate) fn parse(
        text: &'t str,
        is_user: impl Fn(&str) -> bool,
        notes: &mut Notes,
    ) -> Result<Rules<'t>, AclError> {
        // After this, each line is known to be a valid one, and may be quoted.
        let checked = Acl::parse(text)?;
        let (mut rules, mut heading) = (Rules::default(), Heading::Anonymous);
        for (line, entry) in entries(text) {
            let mut note = |what: &str| match what.starts_with("is left out") {
                true => notes.leave_out(line, format!("`{entry}` {what}")),
                false => notes.add(line, format!("`{entry}` {what}")),
            };
            let (word, rest) =
                entry.split_once(char::is_whitespace).map_or((entry, ""), |(word, rest)| (word, rest.trim()));
            let rule = Rule::parse(line, rest);
            match (word, &heading) {
                ("user", _) if is_user(rest) => heading = Heading::User(rest),
                ("user", _) => {
                    note(
                        "is left out: no such user is imported; if it has a certificate, write an MqttUser with `certificate: {}`",
                    );
                    heading = Heading::LeftOut("is left out with its user");
                }
                ("client", _) => heading = Heading::LeftOut("is left out: an MqttUser has no rules for client ids"),
                ("confinement" | "prefix", _) => note("is left out: use `auth.confinedNamespaces` of the MqttBroker"),
                ("limit", _) => note("is left out: write it into `limits` of the MqttUser"),
                _ if rule.filter.split('/').next() == Some("$share") => {
                    note(
                        "is left out: rules apply to the topics of messages, so allow the filter without $share/GROUP/",
                    );
                }
                _ if rule.filter.contains(is_control_character) => {
                    note("is left out: its filter has a control character")
                }
                ("pattern", _) if rule.filter == BRIDGE_STATE && matches!(rule.access, Some("Publish" | "All")) => {
                    if rule.access == Some("All") {
                        note(
                            "is left out for reading, since an MqttUser has no %c; bridges may still report their state",
                        );
                    }
                    rules.bridge_state = Some(Rule { line, access: Some("Publish"), filter: ANY_BRIDGE_STATE });
                }
                ("pattern", _) => {
                    note(match (rule.access, rule.filter.contains("%c")) {
                        (Some(_), true) => {
                            "is left out: an MqttUser has no %c; use %u, or make it a rule of auth.devices"
                        }
                        (Some(_), false) => {
                            "is written out for each user; later users and anonymous clients do not get it"
                        }
                        (None, true) => {
                            "is written out with + for %c, which denies more, and it wins over a user's narrower rules"
                        }
                        (None, false) => {
                            "is written out for each user, and wins over a user's narrower rules, unlike in Mosquitto"
                        }
                    });
                    if rule.access.is_none() || !rule.filter.contains("%c") {
                        rules.patterns.push(rule);
                    }
                }
                (_, Heading::Anonymous) => {
                    note(
                        "is left out: it is for anonymous clients; give them a user, or keep both files (auth.passwords, auth.acls)",
                    );
                }
                (_, Heading::LeftOut(why)) => note(why),
                (_, Heading::User(user)) => {
                    if rule.access.is_none() {
                        note("is kept; unlike in Mosquitto, a shared subscription that overlaps it is refused");
                    }
                    rules.users.entry(*user).or_default().push(rule);
                }
            }
        }
        // Among the patterns, the rule brings along the `pattern deny` that may take from it.
        if rules.patterns.iter().any(|pattern| pattern.access.is_none() && pattern.filter.starts_with("$SYS")) {
            rules.patterns.extend(rules.bridge_state.take());
        }
        for warning in checked.warnings() {
            notes.by_line.entry(warning.line).or_insert_with(|| vec![warning.what.clone()]);
        }
        Ok(rules)
    }

    pub(crate) fn rights_of(&self, user: &str, notes: &mut Notes) -> Rights {
        let own = self.users.get(user).map(Vec::as_slice).unwrap_or_default();
        let mut rules: Vec<(&Rule<'_>, String)> = own.iter().map(|rule| (rule, rule.filter.to_owned())).collect();
        rules.extend(self.patterns_of(user, own, notes));
        rules.extend(self.bridge_state.iter().map(|rule| (rule, rule.filter.to_owned())));
        let mut rights = Rights::default();
        for (rule, filter) in rules {
            match rule.access {
                None if rights.deny.contains(&filter) => {}
                None if rights.deny.len() == RULES_MAX => {
                    notes.leave_out(rule.line, format!("{user:?} gets no rights at all: an MqttUser has at most {RULES_MAX} filters in `deny`"));
                    return Rights::default();
                }
                None => rights.deny.push(filter),
                Some(access) if rights.allow.iter().any(|allowed| allowed.0 == filter && allowed.1 == access) => {}
                Some(_) if rights.allow.len() == RULES_MAX || filter.len() > FILTER_BYTES_MAX => notes.leave_out(
                    rule.line,
                    format!("is left out for {user:?}: `allow` has at most {RULES_MAX} filters of {FILTER_BYTES_MAX} bytes; use wildcards"),
                ),
                Some(access) => rights.allow.push((filter, access)),
            }
        }
        rights
    }

    /// The patterns that make a difference to a user, each with its filter for that user.
    fn patterns_of(&self, user: &str, own: &[Rule<'_>], notes: &mut Notes) -> Vec<(&Rule<'t>, String)> {
        // In Mosquitto, a user's own rules decide first, so `pattern deny` only takes from what other patterns allow.
        let Some(first) = self.patterns.iter().find(|pattern| pattern.access.is_some()) else { return Vec::new() };
        if user.contains(['+', '#', '/']) {
            notes.leave_out(first.line, format!("{user:?} gets no pattern: its name has /, + or #"));
            return Vec::new();
        }
        let full = own.iter().filter(|rule| rule.access == Some("All"));
        let full: String = full.map(|rule| format!("topic readwrite {}\n", rule.filter)).collect();
        let (full, anybody) =
            (Acl::parse(&full).unwrap_or_default(), Client { user: None, client_id: "", granted: None });
        let for_user = |level: &str| if level.contains("%c") { "+".to_owned() } else { level.replace("%u", user) };
        let filled = |filter: &str| filter.split('/').map(for_user).collect::<Vec<_>>().join("/");
        let patterns = self.patterns.iter().map(|pattern| (pattern, filled(pattern.filter)));
        patterns.filter(|(_, filter)| !full.may_receive(anybody, filter)).collect()
    }
}

impl<'t> Rule<'t> {
    /// Reads what follows `topic` or `pattern` in a valid line.
    fn parse(line: usize, text: &'t str) -> Rule<'t> {
        let (access, filter) = match text.split_once(char::is_whitespace) {
            Some(("read", filter)) => (Some("Subscribe"), filter),
            Some(("write", filter)) => (Some("Publish"), filter),
            Some(("readwrite", filter)) => (Some("All"), filter),
            Some((_, filter)) => (None, filter),
            None => (Some("All"), text),
        };
        Rule { line, access, filter: filter.trim() }
    }
}
