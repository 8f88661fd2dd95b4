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

mod confinement;
mod devices;
mod file;

use std::collections::BTreeMap;

use mqtt_model::message::QoS;
use mqtt_model::protocol::parse_filter;
use mqtt_runtime::rate::UserLimits;
use serde::Deserialize;

pub use self::confinement::Confinement;
use self::confinement::Confinements;
pub use self::devices::DeviceRules;
use super::lines::Warning;
use crate::Granted;
use crate::decision::{Decider, Decision, Draft, Ruling};
use crate::rules::{Action, Requester, Rule, Rules, TopicRequest, evaluate};
use crate::sources::Subject;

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
    pub(crate) mode: AclMode,
    /// The last rules of every client that is no stored user. Only an [open list](open_acl) has any.
    open: Rules,
    patterns: Rules,
    anonymous: Rules,
    devices: DeviceRules,
    users: BTreeMap<Box<str>, Rules>,
    clients: BTreeMap<Box<str>, Rules>,
    limits: BTreeMap<Box<str>, UserLimits>,
    confinements: Confinements,
    warnings: Vec<Warning>,
}

/// The rules of one client, in the order in which they are asked.
pub(crate) struct ClientRules<'a> {
    pub(crate) requester: Requester<'a>,
    confinement: Option<&'a Confinement>,
    /// The rules of its login. What they deny, no other rule allows.
    vetoes: &'a [Rule],
    lists: [&'a [Rule]; 9],
}

/// The list of a broker whose only rules are roles. Its only other client, the user of `MQTT_BROKER_USER`, may use every topic except
/// `$CONTROL`: dynamic security manages the stored users there, and its responses name them.
pub fn open_acl() -> Acl {
    Acl {
        open: Rules::allowing_all_but("$CONTROL").admitting().labelled("there are no rules but roles"),
        ..Acl::default()
    }
}

/// Whether a list is that of [`open_acl`].
pub fn is_open_acl(acl: &Acl) -> bool {
    !acl.open.as_slice().is_empty()
}

impl Acl {
    /// The same rules in another mode.
    pub fn with_mode(self, mode: AclMode) -> Acl {
        Acl { mode, ..self }
    }

    /// The same list with these rules for the users that it does not name.
    pub fn with_devices(self, devices: DeviceRules) -> Acl {
        Acl { devices, ..self }
    }

    /// The first pattern or heading that gives a client topics for its id.
    pub fn allowing_by_client_id(&self) -> Option<String> {
        let heading =
            || self.clients.iter().find(|(_, rules)| !rules.split().1.is_empty()).map(|(id, _)| format!("client {id}"));
        self.patterns.allowing_by_client_id().map(|rule| rule.to_string()).or_else(heading)
    }

    /// Lines of the file that probably do not do what their author expects.
    pub fn warnings(&self) -> &[Warning] {
        &self.warnings
    }

    /// Whether a client may publish to a topic.
    pub fn may_publish(&self, client: Client<'_>, topic: &str) -> bool {
        self.rules_of(client, None).allow(TopicRequest::publish(topic, QoS::AtMostOnce, false))
    }

    /// Whether a client may get a message that was published to a topic, or every message that matches a filter.
    pub fn may_receive(&self, client: Client<'_>, topic: &str) -> bool {
        self.rules_of(client, None).allow(TopicRequest::read(topic))
    }

    /// Whether a client may have a subscription.
    pub fn may_subscribe(&self, client: Client<'_>, subscription: &str) -> bool {
        self.grant(client, subscription) != Grant::Nothing
    }

    /// The grant for a subscription, which may be a shared one.
    pub fn grant(&self, client: Client<'_>, subscription: &str) -> Grant {
        self.decide(client, TopicRequest::subscribe(subscription, QoS::AtMostOnce)).grant
    }

    /// The limits of a user, if it has any.
    pub fn limits_of(&self, user: &str) -> Option<UserLimits> {
        self.limits.get(user).copied()
    }

    /// The confinement of a user, if it has one.
    pub fn confinement_of(&self, user: Option<&str>) -> Option<&Confinement> {
        self.confinements.of(user?)
    }

    /// Whether there is a heading for this user.
    pub fn knows(&self, user: &str) -> bool {
        self.users.contains_key(user)
    }

    /// Whether a `deny` rule covers a topic for this client, or its confinement excludes it.
    pub fn denies(&self, client: Client<'_>, topic: &str) -> bool {
        let (rules, request) = (self.rules_of(client, None), TopicRequest::publish(topic, QoS::AtMostOnce, false));
        let denials = rules.all().filter(|rule| !rule.allows);
        rules.is_outside(topic) || evaluate(denials, rules.requester, request, |_, _| {}).is_some()
    }

    /// The decision where there are no sources.
    pub(crate) fn decide(&self, client: Client<'_>, request: TopicRequest<'_>) -> Decision {
        let (rules, mut draft) = (self.rules_of(client, None), Draft::new(request));
        rules.add_to(&mut draft, request);
        draft.finish(self.mode, || no_rule_of(client.user))
    }

    /// Puts the rules of a client into the order that Mosquitto's precedence means.
    #[inline]
    pub(crate) fn rules_of<'a>(&'a self, client: Client<'a>, subject: Option<&'a Subject>) -> ClientRules<'a> {
        const NONE: (&[Rule], &[Rule]) = (&[], &[]);
        let Client { user, client_id, granted } = client;
        let hides_name = granted.is_some_and(|granted| granted.hides_name);
        let (user_denies, user_allows) = match user {
            _ if hides_name => NONE,
            None => self.anonymous.split(),
            Some(user) => self.users.get(user).or_else(|| self.devices.of(user)).map_or(NONE, Rules::split),
        };
        let (id_denies, id_allows) = self.clients.get(client_id).map_or(NONE, Rules::split);
        let (pattern_denies, pattern_allows) = self.patterns.split();
        let (before_patterns, after_patterns) =
            if self.mode == AclMode::Mosquitto { (user_allows, NONE.1) } else { (NONE.1, user_allows) };
        let of_login = granted.map_or(NONE.1, |granted| granted.beside_acl.as_slice());
        let open = if granted.is_some_and(|granted| granted.is_restricted) { NONE.1 } else { self.open.as_slice() };
        ClientRules {
            requester: Requester { user: user.filter(|_| !hides_name), client_id, subject },
            confinement: self.confinement_of(user),
            vetoes: granted.map_or(NONE.1, |granted| granted.beside_acl.up_to_last_denial()),
            lists: [
                user_denies,
                id_denies,
                before_patterns,
                pattern_denies,
                after_patterns,
                id_allows,
                of_login,
                pattern_allows,
                open,
            ],
        }
    }
}

impl<'a> ClientRules<'a> {
    pub(crate) fn all(&self) -> impl Iterator<Item = &'a Rule> + Clone {
        self.lists.iter().copied().flatten()
    }

    /// Whether they allow all of a topic or filter.
    #[inline]
    pub(crate) fn allow(&self, request: TopicRequest<'_>) -> bool {
        !self.is_outside(request.topic) && self.deciding(request).is_some_and(|rule| rule.allows)
    }

    /// Adds what they say to a decision. True if that decides it.
    pub(crate) fn add_to(&self, draft: &mut Draft<'_>, request: TopicRequest<'_>) -> bool {
        let by = |rule: Option<_>| Decider::Acl(rule.unwrap_or_default());
        if let Some(why) = self.refusal(request) {
            return draft.add(Ruling::by_rule(false, why), |why| Decider::Broker(why.unwrap_or_default())).is_some();
        }
        let vetoes = Ruling::of(self.vetoes, self.requester, request);
        let refuses_text = || self.first(self.vetoes, request).is_some_and(Rule::needs_same_text);
        if vetoes.allows == Some(false) && (vetoes.parts.iter().all(|(allows, ..)| !allows) || refuses_text()) {
            return draft.add(Ruling { parts: Vec::new(), ..vetoes }, by).is_some();
        }
        draft.add_vetoes(vetoes, by);
        draft.add(Ruling::of(self.all(), self.requester, request), by).is_some()
    }

    /// The rule that denies any part of a request, or else the one that allows all of it.
    #[inline]
    fn deciding(&self, request: TopicRequest<'_>) -> Option<&'a Rule> {
        let decide = |lists: &[&'a [Rule]]| {
            let mut denial = None;
            let on_part = |rule: &'a Rule, _| denial = denial.or((!rule.allows).then_some(rule));
            let whole = evaluate(lists.iter().copied().flatten(), self.requester, request, on_part);
            denial.or(whole)
        };
        let veto = if self.vetoes.is_empty() { None } else { decide(&[self.vetoes]).filter(|rule| !rule.allows) };
        veto.or_else(|| decide(&self.lists))
    }

    fn first(&self, rules: &'a [Rule], request: TopicRequest<'_>) -> Option<&'a Rule> {
        evaluate(rules, self.requester, request, |_, _| {})
    }

    /// Why no rule can allow a request.
    fn refusal(&self, request: TopicRequest<'_>) -> Option<String> {
        let is_inside = match request.action {
            Action::Subscribe if parse_filter(request.topic).is_none() => {
                return Some("it is no topic filter".to_owned());
            }
            Action::Subscribe => Confinement::has_subscription,
            _ => Confinement::has_topics,
        };
        let confinement = self.confinement.filter(|confinement| !is_inside(confinement, request.topic))?;
        Some(format!("outside of the confinement {}", confinement.name()))
    }

    fn is_outside(&self, asked: &str) -> bool {
        self.confinement.is_some_and(|confinement| !confinement.has_topics(asked))
    }
}

/// Denies what no rule of the list allows.
pub(crate) fn no_rule_of(user: Option<&str>) -> Decider {
    Decider::Broker(format!("no rule of {} allows it", user.unwrap_or("anonymous clients")).into())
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
            ("topic read $share/g", "$share/GROUP/FILTER"),
            ("pattern $share/#/a", "$share/GROUP/FILTER"),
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
            let mut topics = ["a", "b", "c", "$s"].map(String::from).to_vec();
            for parent in 0..4 + 12 + 36 {
                topics.extend(["a", "b", "c"].map(|level| format!("{}/{level}", topics[parent])));
            }
            topics.retain(|topic| mqtt_model::filters::covers(&filter, topic));
            let readable = topics.iter().filter(|topic| acl.may_receive(anyone, topic)).count();
            match acl.grant(anyone, &filter) {
                Grant::Nothing => prop_assert_eq!(readable, 0),
                Grant::Part => {}
                Grant::All => prop_assert_eq!(readable, topics.len()),
            }
        }
    }
}
