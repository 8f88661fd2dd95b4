//! Confinements: the most that some users may do, whatever their rules, patterns, tokens or a login server allow. They grant nothing.
//!
//! ```text
//! confinement shop
//! prefix user shop.                 # whom it confines
//! prefix client shop. till-         # their client ids
//! prefix group shop.                # the groups of their shared subscriptions
//! prefix queue shop.                # the message queues that they read in pages
//! prefix topic shop/ $dead/shop.    # what they publish and receive
//! ```
//!
//! Users are found by the beginning of their names, so a certificate that outlives the rules of its user stays confined.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use mqtt_model::protocol::parse_filter;

/// The confinements of an access control list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Confinements {
    all: Vec<Confinement>,
    /// The index in `all` for each prefix of user names. No prefix begins with another.
    by_user_prefix: BTreeMap<Box<str>, usize>,
}

/// The prefixes to which some users are confined. Where there is none, they may use nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confinement {
    name: Box<str>,
    client_ids: Vec<Box<str>>,
    groups: Vec<Box<str>>,
    queues: Vec<Box<str>>,
    topics: Vec<Box<str>>,
}

impl Confinements {
    /// The confinement of a user, if it has one.
    #[inline]
    pub(super) fn of(&self, user: &str) -> Option<&Confinement> {
        let (prefix, index) = self.by_user_prefix.range::<str, _>((Unbounded, Included(user))).next_back()?;
        self.all.get(*index).filter(|_| user.starts_with(&**prefix))
    }

    /// Begins a confinement, to which the following prefixes belong.
    pub(super) fn begin(&mut self, name: &str) {
        self.all.push(Confinement { name: name.into(), ..Confinement::default() });
    }

    /// Adds the prefixes of a line, which has their kind first. An error says what to write instead.
    pub(super) fn add(&mut self, line: &str) -> Result<(), &'static str> {
        const FORM: &str = "write `prefix user|client|group|queue|topic PREFIX...`";
        let (kind, prefixes) = line.split_once(char::is_whitespace).ok_or(FORM)?;
        if prefixes.contains(['+', '#']) {
            return Err("a prefix is plain text: remove the wildcard, or move the comment to a line of its own");
        }
        let (mut prefixes, last) = (prefixes.split_whitespace(), self.all.last_mut().ok_or(FORM)?);
        let list = match kind {
            "user" => return prefixes.try_for_each(|prefix| self.add_users(prefix)),
            "client" => &mut last.client_ids,
            "group" => &mut last.groups,
            "queue" => &mut last.queues,
            "topic" => &mut last.topics,
            _ => return Err(FORM),
        };
        list.extend(prefixes.map(Box::from));
        Ok(())
    }

    fn add_users(&mut self, prefix: &str) -> Result<(), &'static str> {
        let next = self.by_user_prefix.range::<str, _>((Included(prefix), Unbounded)).next();
        if self.of(prefix).is_some() || next.is_some_and(|(next, _)| next.starts_with(prefix)) {
            return Err("a user name could begin with this prefix and with an earlier one: remove or lengthen one");
        }
        self.by_user_prefix.insert(prefix.into(), self.all.len() - 1);
        Ok(())
    }
}

impl Confinement {
    /// The name in its heading.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether its users may have this client id.
    pub fn has_client_id(&self, client_id: &str) -> bool {
        begins_with_one(client_id, &self.client_ids)
    }

    /// What the ids begin with that the broker assigns to its users.
    pub fn assigned_prefix(&self) -> &str {
        self.client_ids.first().map_or("", |prefix| prefix)
    }

    /// Whether its users may read this message queue in pages.
    pub fn has_queue(&self, queue: &str) -> bool {
        begins_with_one(queue, &self.queues)
    }

    /// Whether a topic is inside, or every topic that a filter matches. `a/` includes the topic `a`, as the filter `a/#` does.
    pub fn has_topics(&self, asked: &str) -> bool {
        self.topics.iter().any(|prefix| asked.starts_with(&**prefix) || prefix.strip_suffix('/') == Some(asked))
    }

    /// Whether its users may have a subscription. The whole filter must be inside, since routes and the queue of a session take all
    /// that matches, whoever may read it. So must a group, since its members take messages from each other.
    pub fn has_subscription(&self, subscription: &str) -> bool {
        parse_filter(subscription).is_some_and(|parsed| {
            self.has_topics(parsed.filter) && parsed.share.is_none_or(|group| begins_with_one(group, &self.groups))
        })
    }
}

fn begins_with_one(name: &str, prefixes: &[Box<str>]) -> bool {
    prefixes.iter().any(|prefix| name.starts_with(&**prefix))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use mqtt_model::message::QoS;
    use proptest::prelude::*;

    use crate::{Acl, Action, Client, Grant, Granted, Policy, TopicRequest};

    const FILE: &str = "
confinement a
prefix user a. a-
prefix client a. till-
prefix group a.
prefix queue a.
prefix topic a/ sites/a/ $SYS/presence/a.
confinement b
prefix user b.
user a.greedy
topic #
topic $SYS/#
user a.modest
topic read a/news
user admin
topic #
client a.gate
topic gates/#
pattern devices/%u/#
pattern write a/devices/%u
";

    fn client(user: &str) -> Client<'_> {
        Client { user: Some(user), client_id: "a.gate", granted: None }
    }

    #[test]
    fn users_are_found_by_the_beginning_of_their_names() {
        let acl = Acl::parse(FILE).unwrap();
        for (user, name) in
            [("a.", "a"), ("a.x", "a"), ("a-x", "a"), ("b.x", "b"), ("a", ""), ("admin", ""), ("c.x", ""), ("", "")]
        {
            assert_eq!(acl.confinement_of(Some(user)).map_or("", |found| found.name()), name, "{user}");
        }
        assert_eq!(acl.confinement_of(None), None);
    }

    #[test]
    fn no_rule_pattern_or_token_reaches_outside() {
        let (acl, everything) = (Acl::parse(FILE).unwrap(), Granted::parse(&["#"]));
        let with_token = Client { granted: everything.as_ref(), ..client("a.token") };
        for who in [client("a.greedy"), with_token] {
            for topic in ["a", "a/x", "sites/a/x"] {
                assert!(acl.may_publish(who, topic) && acl.may_receive(who, topic), "{who:?} {topic}");
            }
            for topic in ["b/x", "ab", "sites", "sites/b", "gates/1", "devices/a.greedy/x", "$SYS/presence/b.x"] {
                assert!(!acl.may_publish(who, topic) && !acl.may_receive(who, topic), "{who:?} {topic}");
            }
        }
        assert!(acl.may_publish(client("admin"), "b/x") && acl.may_publish(client("other"), "gates/1"));
        assert!(!acl.may_publish(client("b.x"), "devices/b.x/y"), "without prefixes, nothing is inside");
    }

    #[test]
    fn a_confinement_grants_nothing() {
        let (acl, modest) = (Acl::parse(FILE).unwrap(), client("a.modest"));
        assert!(!acl.may_publish(modest, "a/x") && acl.may_publish(modest, "a/devices/a.modest"));
        assert_eq!(acl.grant(modest, "a/#"), Grant::Part);
    }

    #[test]
    fn a_subscription_lies_inside_with_its_whole_filter_and_its_group() {
        let acl = Acl::parse(FILE).unwrap();
        for filter in ["a/#", "a/+/t", "sites/a/+", "$share/a.workers/a/#", "$SYS/presence/a.gate"] {
            assert_eq!(acl.grant(client("a.greedy"), filter), Grant::All, "{filter}");
        }
        for filter in ["#", "+/t", "sites/#", "$SYS/presence/+", "$share/audit/a/#", "$share/a.workers/#"] {
            assert_eq!(acl.grant(client("a.greedy"), filter), Grant::Nothing, "{filter}");
        }
        assert_eq!(acl.grant(client("admin"), "$share/a.workers/#"), Grant::All);
    }

    #[test]
    fn what_a_token_has_left_outside_is_withheld_and_the_denial_is_explained() {
        let acl = Acl::parse(FILE).unwrap();
        assert!(acl.denies(client("a.token"), "b/x") && !acl.denies(client("a.token"), "a/x"));
        let policy = Policy { acl: Some(Arc::new(acl)), ..Policy::default() };
        assert!(!policy.may_keep(client("a.greedy"), "b/x") && policy.may_keep(client("a.greedy"), "a/x"));
        for (asked, action) in
            [("b/x", Action::Publish), ("#", Action::Subscribe), ("$share/audit/a/#", Action::Subscribe)]
        {
            let request = TopicRequest::subscribe(asked, QoS::AtMostOnce).to(action);
            let why = policy.decide_by_acl(client("a.greedy"), request).denial().to_string();
            assert_eq!(why, "denied: outside of the confinement a", "{asked}");
        }
    }

    #[test]
    fn a_line_that_would_confine_less_than_it_seems_is_an_error() {
        for (text, line, word) in [
            ("confinement", 1, "name"),
            ("prefix user a", 1, "heading"),
            ("confinement a\nuser ann\nprefix topic a/", 3, "heading"),
            ("confinement a\ntopic a/#", 2, "grants nothing"),
            ("confinement a\nprefix topic", 2, "PREFIX"),
            ("confinement a\nprefix users a", 2, "PREFIX"),
            ("confinement a\nprefix topic a/#", 2, "wildcard"),
            ("confinement a\nprefix user a. # the shop", 2, "comment"),
            ("confinement a\nprefix user a-\nconfinement b\nprefix user a-b-", 4, "earlier"),
            ("confinement a\nprefix user a-b-\nconfinement b\nprefix user a-", 4, "earlier"),
        ] {
            let error = Acl::parse(text).unwrap_err();
            assert!(error.line == line && error.what.contains(word), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn no_granted_filter_matches_a_topic_outside(
            prefix in "[ab]{1,2}(/[ab]{0,2})?/?",
            filter in "((a|b|ab|[+]|)/){0,2}(a|b|ab|[+]|#)",
        ) {
            let acl = Acl::parse(&format!("confinement c\nprefix user u\nprefix topic {prefix}\npattern #")).unwrap();
            if acl.may_subscribe(client("u"), &filter) {
                let longer = |topics: &Vec<String>| Some(topics.iter().flat_map(|one| ["a", "b", "/"].map(|end| format!("{one}{end}"))).collect());
                let topics = std::iter::successors(Some(vec![String::new()]), longer).skip(1).take(6).flatten();
                for topic in topics.filter(|topic| mqtt_model::filters::covers(&filter, topic)) {
                    prop_assert!(format!("{topic}/") == prefix || topic.starts_with(&prefix), "{topic}");
                }
            }
        }
    }
}
