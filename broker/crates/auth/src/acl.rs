//! Access control lists in Mosquitto's format, with an additional heading `client CLIENT_ID`.
//!
//! ```text
//! topic read news/#            # before any heading: for anonymous clients
//! user ann
//! topic readwrite home/#
//! topic deny home/safe/#
//! client gate-7
//! topic write gates/7
//! pattern readwrite devices/%u/%c/#     # for all clients, under any heading
//! user bob
//! limit messages_per_second 100         # or bytes_per_second, connections; on each node
//! ```
//!
//! The rules of a client are those of its user, those of its client id, those of its login, and all patterns. Topics without a
//! rule are denied, and a `deny` rule takes precedence over all others, with the one exception that [`AclMode`] describes. No rule
//! reaches beyond the [`Confinement`] of a user.

mod allowed;
mod confinement;
mod devices;
mod file;
mod ordered;
mod read_rules;
mod rule;

use std::collections::BTreeMap;

use mqtt_model::protocol::parse_filter;
use mqtt_runtime::rate::UserLimits;
use serde::Deserialize;

use self::allowed::AllowedFilters;
pub(crate) use self::allowed::Exception;
pub use self::confinement::Confinement;
use self::confinement::Confinements;
pub use self::devices::DeviceRules;
pub(crate) use self::ordered::{Effect, OrderedRules};
pub use self::read_rules::read_rules;
use self::rule::Rule;
pub(crate) use self::rule::{Access, covers, overlaps};
use super::lines::Warning;

/// An error in an access control list.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("line {line}: {what}")]
pub struct AclError {
    /// Line number, from 1.
    pub line: usize,
    /// Describes the error and the remedy.
    pub what: String,
}

/// The client whose permission is checked.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// User name; `None` for an anonymous client.
    pub user: Option<&'a str>,
    /// The client id.
    pub client_id: &'a str,
    /// The rules that the client has brought with it.
    pub granted: Option<&'a Granted>,
}

/// The rules in a signed token, or in the answer of a login server. They are valid beside those of the access control list, as
/// `pattern` lines are.
#[derive(Debug, PartialEq, Eq)]
pub struct Granted {
    rules: Vec<Rule>,
    ordered: OrderedRules,
    pub(crate) allowed: AllowedFilters,
    /// The client has only what rules allow, also under an [open list](open_acl).
    is_restricted: bool,
}

impl Granted {
    /// Parses rules such as `readwrite home/#`; `None` if one is invalid.
    pub fn parse(rules: &[&str]) -> Option<Granted> {
        let rules = rules.iter().map(|rule| Rule::parse(rule.trim(), true).ok());
        Some(Granted { rules: rules.collect::<Option<_>>()?, ..Granted::copy_of(None) })
    }

    pub(crate) fn ordered(ordered: OrderedRules) -> Granted {
        Granted { ordered, ..Granted::copy_of(None) }
    }

    pub(crate) fn restricted() -> Granted {
        Granted { is_restricted: true, ..Granted::copy_of(None) }
    }

    /// The rules of a login, to which one connection adds its filters.
    pub(crate) fn copy_of(login: Option<&Granted>) -> Granted {
        let (rules, ordered) = login.map(|login| (login.rules.clone(), login.ordered.clone())).unwrap_or_default();
        let is_restricted = login.is_some_and(|login| login.is_restricted);
        Granted { rules, ordered, allowed: AllowedFilters::default(), is_restricted }
    }

    /// Their memory, roughly.
    pub(crate) fn bytes(&self) -> usize {
        self.rules.iter().chain(self.ordered.all()).map(|rule| size_of::<Rule>() + rule.filter.len()).sum()
    }
}

/// How the rules are interpreted, wherever they come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AclMode {
    /// A subscription is granted if the client may read some of its topics, and each message is checked. A user's own rules decide
    /// before `pattern deny`.
    #[default]
    Mosquitto,
    /// A subscription is granted if the client may read all of its topics. Every `deny` takes precedence.
    Strict,
}

/// The part of a subscription that a client is granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grant {
    /// The subscription is refused.
    Nothing,
    /// Each message has to pass [`Acl::may_receive`].
    Part,
    /// The client may read every topic that the filter matches.
    All,
}

/// The rules of an access control list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acl {
    mode: AclMode,
    is_open: bool,
    patterns: Vec<Rule>,
    anonymous: Vec<Rule>,
    devices: DeviceRules,
    users: BTreeMap<Box<str>, Vec<Rule>>,
    clients: BTreeMap<Box<str>, Vec<Rule>>,
    limits: BTreeMap<Box<str>, UserLimits>,
    confinements: Confinements,
    warnings: Vec<Warning>,
}

/// The list of a broker whose only rules are roles: clients other than stored users may use every topic, as without a list.
pub fn open_acl() -> Acl {
    Acl { is_open: true, ..Acl::default() }
}

/// Whether a list is that of [`open_acl`].
pub fn is_open_acl(acl: &Acl) -> bool {
    acl.is_open
}

impl Acl {
    /// The same rules in another mode.
    pub fn with_mode(self, mode: AclMode) -> Acl {
        Acl { mode, ..self }
    }

    /// The same list with these rules for the users that it does not name.
    #[doc(hidden)]
    pub fn with_devices(self, devices: DeviceRules) -> Acl {
        Acl { devices, ..self }
    }

    /// Lines of the file that probably do not do what their author expects.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }

    /// Whether a client may publish to a topic.
    pub fn may_publish(&self, client: Client<'_>, topic: &str) -> bool {
        self.allows(client, Access::Write, topic, |deny| deny.covers(client, topic))
    }

    /// Whether a client may get a message that was published to a topic, or every message that matches a filter.
    pub fn may_receive(&self, client: Client<'_>, topic: &str) -> bool {
        self.allows(client, Access::Read, topic, |deny| deny.overlaps(client, topic))
    }

    /// Whether a client may have a subscription.
    pub fn may_subscribe(&self, client: Client<'_>, subscription: &str) -> bool {
        self.grant(client, subscription) != Grant::Nothing
    }

    /// The grant for a subscription, which may be a shared one.
    pub fn grant(&self, client: Client<'_>, subscription: &str) -> Grant {
        if self.confinement_of(client.user).is_some_and(|confinement| !confinement.has_subscription(subscription)) {
            return Grant::Nothing;
        }
        let parsed = parse_filter(subscription);
        let filter = parsed.map_or(subscription, |parsed| parsed.filter);
        if client.granted.is_some_and(|granted| granted.ordered.refusing(client, filter).is_some()) {
            return Grant::Nothing;
        }
        if self.may_receive(client, filter) {
            return Grant::All;
        }
        // The node that chooses a member does not know its user, so the group would lose the messages that this one may not read.
        let is_shared = parsed.is_some_and(|parsed| parsed.share.is_some());
        if self.mode == AclMode::Mosquitto && !is_shared && self.may_receive_part(client, filter) {
            return Grant::Part;
        }
        Grant::Nothing
    }

    /// Whether a client may read some of the topics that a filter matches.
    pub fn may_receive_part(&self, client: Client<'_>, filter: &str) -> bool {
        let readable = self.rules_of(client).filter(|rule| rule.access.allows(Access::Read));
        let readable = readable.chain(client.granted.into_iter().flat_map(|granted| granted.ordered.readable()));
        let mut parts = readable.filter_map(|rule| rule.intersection(client, filter));
        client.granted.is_some_and(|granted| granted.allowed.contains(filter))
            || parts.any(|part| self.allows(client, Access::Read, &part, |deny| deny.covers(client, &part)))
    }

    /// Whether one rule allows all of `asked`, and no `deny` rule that takes precedence `applies`.
    fn allows(&self, client: Client<'_>, wanted: Access, asked: &str, applies: impl Fn(&Rule) -> bool) -> bool {
        if self.is_open && !client.granted.is_some_and(|granted| granted.is_restricted) {
            // Dynamic security manages the stored users there, and its responses name them.
            return asked.split('/').next() != Some("$CONTROL");
        }
        if self.is_outside(client, asked) {
            return false;
        }
        let allows = |rule: &Rule| rule.access.allows(wanted) && rule.covers(client, asked);
        let denies = |rule: &Rule| rule.access == Access::Deny && applies(rule);
        let of_user = self.rules_of_user(client);
        let first_ordered = client.granted.and_then(|granted| granted.ordered.first(client, wanted, asked, &applies));
        let of_connection = self.rules_of_connection(client).chain(first_ordered);
        if of_user.iter().chain(of_connection.clone()).any(denies) {
            return false;
        }
        match of_user.iter().any(allows) {
            true if self.mode == AclMode::Mosquitto => true,
            by_user => {
                let by_source =
                    || wanted == Access::Read && client.granted.is_some_and(|granted| granted.allowed.cover(asked));
                (by_user || of_connection.chain(&self.patterns).any(allows) || by_source())
                    && !self.patterns.iter().any(denies)
            }
        }
    }

    /// The filter of the rule that denies a topic or a subscription, if one does.
    pub fn denied_by<'a>(&'a self, client: Client<'a>, asked: &str, subscribes: bool) -> Option<&'a str> {
        let applies = |rule: &Rule| match subscribes {
            true => rule.overlaps(client, asked),
            false => rule.covers(client, asked),
        };
        let of_login = client.granted.and_then(|Granted { ordered, .. }| match subscribes {
            true => ordered.refusing(client, asked).or_else(|| ordered.first(client, Access::Read, asked, applies)),
            false => ordered.first(client, Access::Write, asked, applies),
        });
        let mut rules = self.rules_of(client).chain(of_login);
        rules.find(|rule| rule.access == Access::Deny && applies(rule)).map(|rule| &*rule.filter)
    }

    /// The limits of a user, if it has any.
    pub fn limits_of(&self, user: &str) -> Option<UserLimits> {
        self.limits.get(user).copied()
    }

    /// The confinement of a user, if it has one.
    #[doc(hidden)]
    pub fn confinement_of(&self, user: Option<&str>) -> Option<&Confinement> {
        self.confinements.of(user?)
    }

    /// Whether there is a heading for this user.
    pub fn knows(&self, user: &str) -> bool {
        self.users.contains_key(user)
    }

    /// Whether a `deny` rule covers a topic for this client, or its confinement excludes it.
    pub fn denies(&self, client: Client<'_>, topic: &str) -> bool {
        self.is_outside(client, topic)
            || self.rules_of(client).any(|rule| rule.access == Access::Deny && rule.covers(client, topic))
    }

    fn is_outside(&self, client: Client<'_>, asked: &str) -> bool {
        self.confinement_of(client.user).is_some_and(|confinement| !confinement.has_topics(asked))
    }

    fn rules_of<'a>(&'a self, client: Client<'a>) -> impl Iterator<Item = &'a Rule> {
        self.rules_of_user(client).iter().chain(self.rules_of_connection(client)).chain(&self.patterns)
    }

    fn rules_of_user(&self, client: Client<'_>) -> &[Rule] {
        match client.user {
            None => &self.anonymous,
            Some(user) => self.users.get(user).map_or_else(|| self.devices.of(user), Vec::as_slice),
        }
    }

    /// The rules of the client id and of the login. Mosquitto has neither, and neither overrides `pattern deny`.
    fn rules_of_connection<'a>(&'a self, client: Client<'a>) -> impl Iterator<Item = &'a Rule> + Clone {
        let granted = client.granted.map(|granted| &granted.rules);
        self.clients.get(client.client_id).into_iter().chain(granted).flatten()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_name_with_a_slash_or_a_wildcard_escapes_no_deny_pattern() {
        let acl = Acl::parse("pattern readwrite dev/#\npattern deny dev/%c/config\npattern deny dev/of-%u/#").unwrap();
        for name in ["a", "a/b", "/", "+", "a/#", "%u"] {
            let client = Client { user: Some(name), client_id: name, granted: None };
            for denied in [format!("dev/{name}/config"), format!("dev/of-{name}/x")] {
                assert!(!acl.may_publish(client, &denied) && !acl.may_subscribe(client, &denied), "{denied}");
            }
            assert!(acl.may_publish(client, "dev/other/state"), "{name}");
        }
    }

    const FILE: &str = "
# a comment
topic read news/#

user ann
topic home/#
topic deny home/safe/#
topic read $SYS/#
client gate-7
topic write gates/7
pattern write devices/%u/%c/#
pattern read to-%c
";

    fn client<'a>(user: &'a str, client_id: &'a str) -> Client<'a> {
        Client { user: (!user.is_empty()).then_some(user), client_id, granted: None }
    }

    #[test]
    fn each_may_what_its_rules_say_and_nothing_else() {
        let acl = Acl::parse(FILE).unwrap();
        let ann = client("ann", "x");
        for (who, topic, allowed) in [
            (ann, "home", true),
            (ann, "home/door", true),
            (ann, "home/safe", false),
            (ann, "home/safe/lock", false),
            (ann, "news/today", false),
            (ann, "devices/ann/x", true),
            (ann, "devices/ann/y", false),
            (ann, "to-x", false),
            (client("bob", "gate-7"), "gates/7", true),
            (client("bob", "gate-8"), "gates/7", false),
            (client("", "x"), "devices//x", false),
            (client("a/b", "x"), "devices/a/b/x", false),
            (client("+", "x"), "devices/+/x", false),
        ] {
            assert_eq!(acl.may_publish(who, topic), allowed, "{who:?} {topic}");
        }
        let strict = acl.clone().with_mode(AclMode::Strict);
        for (who, filter, grant) in [
            (ann, "home/+", Grant::Part),
            (ann, "home/door/#", Grant::All),
            (ann, "home/#", Grant::Part),
            (ann, "home/+/door", Grant::Part),
            (ann, "home/safe/+", Grant::Nothing),
            (ann, "+/safe", Grant::Nothing),
            (ann, "#", Grant::Part),
            (ann, "$share/g/home/door/#", Grant::All),
            (ann, "$share/g/home/#", Grant::Nothing),
            (ann, "$SYS/broker/uptime", Grant::All),
            (ann, "to-x", Grant::All),
            (ann, "to-+", Grant::Nothing),
            (client("", "x"), "news/#", Grant::All),
            (client("", "x"), "news/+/x", Grant::All),
            (client("", "x"), "+/x", Grant::Part),
            (client("", "x"), "$SYS/#", Grant::Nothing),
            (client("bob", "gate-7"), "gates/7", Grant::Nothing),
            (client("bob", "gate-7"), "gates/#", Grant::Nothing),
        ] {
            assert_eq!(acl.grant(who, filter), grant, "{who:?} {filter}");
            assert_eq!(strict.may_subscribe(who, filter), grant == Grant::All, "{who:?} {filter}");
        }
    }

    #[test]
    fn only_the_rules_of_a_user_decide_before_a_deny_pattern() {
        let acl = Acl::parse("user admin\ntopic #\nclient gate\ntopic #\npattern of/%u\npattern deny #").unwrap();
        assert_eq!(acl.warnings().iter().map(|warning| warning.line).collect::<Vec<_>>(), [6]);
        let (everything, but_a) = (Granted::parse(&["#"]), Granted::parse(&["deny a"]));
        let admin = client("admin", "x");
        assert!(acl.may_publish(admin, "a") && acl.grant(admin, "#") == Grant::All);
        let bob = client("bob", "x");
        for (who, topic) in [
            (bob, "of/bob"),
            (client("bob", "gate"), "a"),
            (Client { granted: everything.as_ref(), ..bob }, "a"),
            (Client { granted: but_a.as_ref(), ..admin }, "a"),
        ] {
            assert!(!acl.may_publish(who, topic) && !acl.may_subscribe(who, topic), "{who:?}");
        }
        assert!(!acl.may_subscribe(bob, "#"));
        let strict = acl.with_mode(AclMode::Strict);
        assert!(!strict.may_publish(admin, "a") && !strict.may_receive(admin, "a"));
    }

    #[test]
    fn a_line_that_is_not_what_it_seems_gets_a_warning() {
        for (line, words) in [
            ("topic read $share/g/a", "without $share/GROUP/"),
            ("pattern $share/#", "without $share/GROUP/"),
            ("user ann\u{a0}lee", "U+00A0"),
            ("topic deny a\u{200b}", "U+200B"),
            ("user ann # the owner", "comment"),
        ] {
            let acl = Acl::parse(&format!("# first\rtopic a\r{line}\r")).unwrap();
            let [warning] = acl.warnings() else { panic!("{line}: {:?}", acl.warnings()) };
            assert!(warning.line == 3 && warning.what.contains(words), "{warning}");
            assert!(acl.may_subscribe(client("", "x"), "$share/g/a"), "{line}");
        }
        assert_eq!(Acl::parse(FILE).unwrap().warnings(), []);
    }

    #[test]
    fn wildcards_do_not_reach_reserved_topics() {
        let acl = Acl::parse("topic #\ntopic +/x").unwrap();
        let anyone = client("", "x");
        assert!(acl.may_publish(anyone, "a/x") && acl.may_subscribe(anyone, "#"));
        assert!(!acl.may_publish(anyone, "$SYS/x") && !acl.may_subscribe(anyone, "$SYS/#"));
    }

    #[test]
    fn limits_belong_to_users() {
        let acl = Acl::parse("user ann\nlimit bytes_per_second 1000\nlimit connections 2\nuser bob\ntopic a").unwrap();
        let limits = acl.limits_of("ann").unwrap();
        assert_eq!((limits.rate.bytes_per_second, limits.rate.messages_per_second), (Some(1000), None));
        assert_eq!((limits.connections, acl.limits_of("bob")), (Some(2), None));
    }

    #[test]
    fn an_empty_file_denies_everything() {
        let acl = Acl::parse("# nothing\n").unwrap();
        assert!(!acl.may_publish(client("ann", "x"), "a") && !acl.may_subscribe(client("ann", "x"), "a"));
    }

    #[test]
    fn what_makes_no_sense_is_named_with_its_line_and_not_shown() {
        for (text, line, word) in [
            ("topic a\nuser\n", 2, "user"),
            ("s3cret a", 1, "begin a line with"),
            ("topic read s3cret/#/b", 1, "no topic filter"),
            ("topic", 1, "filter"),
            ("topic read s3cret-#", 1, "alone"),
            ("topic read s3cret/# # all of it", 1, "comment"),
            ("topic s3cret # one", 1, "comment"),
            ("topic dney s3cret/#", 1, "no access"),
            ("limit connections 1", 1, "heading"),
            ("user ann\nlimit s3cret 1", 2, "connections"),
            ("user ann\nlimit connections 0", 2, "from 1 on"),
        ] {
            let error = Acl::parse(text).unwrap_err();
            assert!(error.line == line && error.what.contains(word), "{error}");
            assert!(!error.to_string().contains("s3cret"), "it may be another file, with secrets in it: {error}");
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_it_panic(text in "((topic|user|client|pattern|x)? ?(read|write|deny)? ?[a-c/+#%$u]{0,8}\n?){0,12}", asked in "[a-c/+#$]{0,8}") {
            if let Ok(acl) = Acl::parse(&text) {
                let _ = acl.may_publish(client("a", "b"), &asked);
                let _ = acl.may_subscribe(client("", "c"), &asked);
            }
        }

        /// No readable topic is lost to a refusal, and no denied one is covered by a subscription whose messages are not checked.
        #[test]
        fn a_grant_agrees_with_the_topics_that_may_be_read(
            text in "((topic|pattern) (read|write|deny) (([ab+]|\\$s)(/[ab+]){0,2}(/#)?|#)\n){1,5}",
            filter in "([ab+]|\\$s)(/[ab+]){0,2}(/#)?|#",
        ) {
            let (acl, anyone) = (Acl::parse(&text).unwrap(), client("", "x"));
            let wanted = Rule::parse(&filter, false).unwrap();
            let mut topics = ["a", "b", "c", "$s"].map(String::from).to_vec();
            for parent in 0..4 + 12 + 36 {
                topics.extend(["a", "b", "c"].map(|level| format!("{}/{level}", topics[parent])));
            }
            topics.retain(|topic| wanted.covers(anyone, topic));
            let readable = topics.iter().filter(|topic| acl.may_receive(anyone, topic)).count();
            match acl.grant(anyone, &filter) {
                Grant::Nothing => prop_assert_eq!(readable, 0),
                Grant::Part => {}
                Grant::All => prop_assert_eq!(readable, topics.len()),
            }
        }
    }
}
