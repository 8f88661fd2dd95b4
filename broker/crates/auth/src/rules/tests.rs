use std::sync::Arc;

use mqtt_model::message::QoS;
use mqtt_model::users::{self, Role, RuleAction};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{Rules, TopicRequest};
use crate::sources::{AccessSettings, Entry, Kind, Options, SourceSettings, Sources, Subject};
use crate::{Acl, Decision, Grant, Granted, Login, Policy, Rights};

fn policy(acl: &str, lists: &[(bool, Value)], allows_unmatched: bool) -> Policy {
    let entry = |(stops_at_denial, rules): &(bool, Value)| {
        let options = Options { stops_at_denial: *stops_at_denial, ..Options::default() };
        let kind = Kind::Rules(serde_json::from_value(rules.clone()).unwrap());
        Entry::open(SourceSettings { name: "list".into(), options, kind }).unwrap()
    };
    let access = AccessSettings { checks_topics: true, allows_unmatched, ..AccessSettings::default() };
    let sources = Sources { entries: lists.iter().map(entry).collect(), access };
    Policy { acl: Some(Arc::new(Acl::parse(acl).unwrap())), sources, ..Policy::default() }
}

fn rights(policy: &Policy, client_id: &str) -> Rights {
    let mut rights = Rights::new(Subject::new(Some("unproven"), client_id, Some([192, 0, 2, 7].into())).into());
    rights.identify(policy, Some("ann".into()), None);
    rights
}

fn may_publish(policy: &Policy, client_id: &str, topic: &str) -> bool {
    rights(policy, client_id).may_publish(policy, TopicRequest::publish(topic, QoS::AtLeastOnce, false), 0).unwrap()
}

#[test]
fn a_rule_applies_only_under_all_its_conditions() {
    for (key, holds, fails) in [
        ("username", json!("ann"), json!("unproven")),
        ("clientid", json!("door"), json!("ann")),
        ("username_re", json!("^a"), json!("^n")),
        ("clientid_re", json!("o+r$"), json!("\\d")),
        ("ipaddr", json!(["::1", "192.0.2.0/29"]), json!(["192.0.2.0/30"])),
        ("client_attrs", json!({}), json!({"site": ""})),
        ("qos", json!([1]), json!([0, 2])),
        ("retain", json!(false), json!(true)),
        ("action", json!("publish"), json!("subscribe")),
        ("topics", json!(["x", "${username}/${clientid}"]), json!(["eq ann/+", "eq ${username}/door"])),
    ] {
        let with = |value| {
            may_publish(&policy("", &[(true, json!([{"permission": "allow", key: value}]))], false), "door", "ann/door")
        };
        assert_eq!([with(holds), with(fails)], [true, false], "{key}");
    }
}

#[test]
fn a_wildcard_denies_topics_with_a_dollar_and_allows_none() {
    for (permission, filter) in [("deny", "#"), ("deny", "+/a"), ("allow", "#")] {
        let policy =
            policy("", &[(true, json!([{"permission": permission, "topics": [filter]}]))], permission == "deny");
        assert!(!may_publish(&policy, "door", "$x/a"), "{permission} {filter}");
    }
}

#[test]
fn the_file_decides_first_then_the_sources_and_at_last_no_match() {
    let list = |permission, topics| json!([{"permission": permission, "topics": topics}]);
    let allowed = |stops, allows_unmatched| {
        let lists =
            [(stops, list("deny", ["own", "both", "first"])), (true, list("allow", ["closed", "both", "second"]))];
        let policy = policy("pattern own\npattern deny closed", &lists, allows_unmatched);
        let topics = ["own", "closed", "both", "first", "second", "$other", "$SYS/a", "$dead/a"];
        Vec::from_iter(topics.into_iter().filter(|topic| may_publish(&policy, "door", topic))).join(" ")
    };
    assert_eq!([allowed(true, false), allowed(false, true)], ["own second", "own both second $other"]);
}

/// The same rules in one of the formats. Each is `(allows, filter)`, and is about all actions.
#[derive(Clone, Copy, Debug)]
enum Format {
    Mosquitto,
    Emqx,
    Role,
}

const FORMATS: [Format; 3] = [Format::Mosquitto, Format::Emqx, Format::Role];

impl Format {
    fn client(self, rules: &[(bool, &str)], client_id: &str) -> (Policy, Rights) {
        let policy = match self {
            Format::Mosquitto => {
                let line = |(allows, filter): &(bool, &str)| {
                    format!("pattern {} {filter}\n", if *allows { "readwrite" } else { "deny" })
                };
                policy(&rules.iter().map(line).collect::<String>(), &[], false)
            }
            Format::Emqx => {
                let rule = |(allows, filter): &(bool, &str)| json!({"permission": if *allows { "allow" } else { "deny" }, "topics": [filter.replace("%c", "${clientid}")]});
                policy("", &[(true, rules.iter().map(rule).collect())], false)
            }
            Format::Role => {
                return with_role(
                    &Vec::from_iter(rules.iter().map(|&(allows, filter)| (allows, RuleAction::All, filter))),
                    client_id,
                );
            }
        };
        let rights = rights(&policy, client_id);
        (policy, rights)
    }
}

fn with_role(rules: &[(bool, RuleAction, &str)], client_id: &str) -> (Policy, Rights) {
    let rule = |&(allows, action, topic): &(bool, RuleAction, &str)| users::Rule {
        allows,
        action,
        topic: topic.into(),
        priority: 0,
    };
    let rules = Rules::of_role("r", &Role { rules: rules.iter().map(rule).collect(), ..Role::default() });
    let (policy, granted) = (policy("", &[], false), Granted::after_acl(rules).shared());
    let mut rights = rights(&policy, client_id);
    rights.identify(
        &policy,
        Some("ann".into()),
        Some(Login { granted, source: Some("stored".into()), ..Login::of_user("ann".into()) }.into()),
    );
    (policy, rights)
}

fn subscribe((policy, rights): &(Policy, Rights), subscription: &str) -> Decision {
    rights.decide(policy, TopicRequest::subscribe(subscription, QoS::AtMostOnce)).unwrap()
}

fn publishes((policy, rights): &(Policy, Rights), topic: &str) -> bool {
    rights.decide(policy, TopicRequest::publish(topic, QoS::AtMostOnce, false)).unwrap().allows()
}

#[test]
fn a_name_widens_no_rule() {
    for format in FORMATS {
        for (client_id, topic) in
            [("#", "a/b"), ("+", "a/b"), ("a/b", "a/b"), ("$SYS", "$SYS/a"), ("${username}", "ann/a"), ("%u", "ann/a")]
        {
            let client = format.client(&[(true, "%c/#")], client_id);
            assert!(!publishes(&client, topic) && !subscribe(&client, topic).allows(), "{format:?} {client_id}");
        }
        assert!(publishes(&format.client(&[(true, "%c/#")], "a"), "a/b"), "{format:?}");
        assert!(publishes(&format.client(&[(true, "of/%c")], "$a"), "of/$a"), "{format:?}");
    }
}

#[test]
fn a_rule_can_name_a_shared_subscription() {
    let granted = |format: Format, rules: &[(bool, &str)]| {
        let client = format.client(rules, "door");
        let asked = [
            "orders/#",
            "$share/billing/orders/#",
            "$share/billing/orders/eu",
            "$share/billing/#",
            "$share/audit/orders/#",
        ];
        asked
            .map(|subscription| if subscribe(&client, subscription).grant == Grant::All { 'x' } else { '-' })
            .iter()
            .collect::<String>()
    };
    for format in FORMATS {
        assert_eq!(granted(format, &[(true, "orders/#")]), "xxx-x", "{format:?}");
        assert_eq!(granted(format, &[(true, "$share/billing/orders/#")]), "-xx--", "{format:?}");
        assert_eq!(granted(format, &[(true, "#"), (false, "$share/billing/orders/#")]), "x---x", "{format:?}");
        assert_eq!(granted(format, &[(true, "#"), (false, "$share/+/orders/us")]), "x-x--", "{format:?}");
        assert_eq!(granted(format, &[(true, "#"), (false, "$share/#")]), "x----", "{format:?}");
    }
}

#[test]
fn the_right_to_a_shared_subscription_feeds_no_plain_one() {
    for format in [Format::Emqx, Format::Role] {
        let client = format.client(&[(true, "$share/w/job/#"), (false, "job/#"), (true, "#")], "door");
        let decisions = ["$share/w/job/#", "#"].map(|filter| (filter, subscribe(&client, filter)));
        let (policy, mut rights) = client;
        decisions.into_iter().for_each(|(filter, decision)| rights.keep(&policy, &filter.into(), decision));
        let receives = |as_member| rights.may_receive(policy.acl.as_ref().unwrap(), "job/1", as_member);
        assert_eq!([true, false].map(receives), [true, false], "{format:?}");
    }
}

#[test]
fn each_action_of_a_role_has_its_own_rules() {
    use RuleAction::{All, Publish, Receive, SubscribeLiteral};
    let rules = [
        (false, Publish, "of/%u/key"),
        (true, All, "of/%u/#"),
        (true, SubscribeLiteral, "news/+"),
        (true, All, "%c/100%"),
        (true, Receive, "#"),
    ];
    let client = with_role(&rules, "c");
    for (topic, expected) in [
        ("of/ann/key", [false, true]),
        ("of/ann/x", [true, true]),
        ("of/bob/x", [false, false]),
        ("news/+", [false, true]),
        ("news/a", [false, false]),
        ("c/100%", [true, true]),
    ] {
        assert_eq!([publishes(&client, topic), subscribe(&client, topic).allows()], expected, "{topic}");
    }
}

#[test]
fn a_rule_about_receiving_narrows_a_subscription_wherever_it_stands() {
    use RuleAction::{Receive, Subscribe};
    let rules = [(true, Subscribe, "a/b"), (false, Subscribe, "a/c"), (true, Subscribe, "#"), (false, Receive, "+/b")];
    let decision = subscribe(&with_role(&rules, "c"), "a/#");
    assert_eq!(["a/b", "a/c", "a/d"].map(|topic| decision.for_topic(topic).allows()), [false, false, true]);
}

/// The model: whether a filter matches a topic.
fn matches(filter: &str, topic: &str) -> bool {
    let mut levels = topic.split('/');
    for wanted in filter.split('/') {
        match (wanted, levels.next()) {
            ("#", _) => return true,
            (_, Some(level)) if wanted == "+" || wanted == level => {}
            _ => return false,
        }
    }
    levels.next().is_none()
}

/// The model: in Mosquitto's format any `deny` wins, and in the others the first rule that matches.
fn is_allowed(format: Format, rules: &[(bool, &str)], topic: &str) -> bool {
    let mut matching = rules.iter().filter(|(_, filter)| matches(filter, topic)).map(|(allows, _)| *allows).peekable();
    match format {
        Format::Mosquitto => matching.peek().is_some() && matching.all(|allows| allows),
        Format::Emqx | Format::Role => matching.next().unwrap_or(false),
    }
}

const FILTER: &str = "[ab+](/[ab+])?(/#)?|#";
const TOPICS: [&str; 8] = ["a", "b", "c", "a/a", "a/b", "b/a", "c/b", "a/b/c"];

proptest! {
    #[test]
    fn every_format_agrees_with_the_model(rules in prop::collection::vec((any::<bool>(), FILTER), 0..6), filter in FILTER) {
        let rules = Vec::from_iter(rules.iter().map(|(allows, filter)| (*allows, filter.as_str())));
        for format in FORMATS {
            let client = format.client(&rules, "door");
            let (decision, shared) = (subscribe(&client, &filter), subscribe(&client, &format!("$share/g/{filter}")));
            prop_assert_eq!(shared.allows(), decision.grant == Grant::All, "{:?}", format);
            let (policy, mut rights) = client;
            if decision.allows() {
                rights.keep(&policy, &filter.as_str().into(), decision.clone());
            }
            let client = (policy, rights);
            for topic in TOPICS {
                let expected = is_allowed(format, &rules, topic);
                prop_assert_eq!(publishes(&client, topic), expected, "{:?} {}", format, topic);
                prop_assert_eq!(subscribe(&client, topic).allows(), expected, "{:?} {}", format, topic);
                if !matches(&filter, topic) {
                    continue;
                }
                if decision.allows() {
                    prop_assert_eq!(client.1.may_receive(client.0.acl.as_ref().unwrap(), topic, false), expected, "{:?} {}", format, topic);
                }
                // The shard holds what the worker would not deliver.
                let by_shard = decision.restriction(&filter, usize::MAX).is_none_or(|restriction| restriction.reads.allows(topic));
                prop_assert_eq!(by_shard, decision.allows() && expected, "{:?} {}", format, topic);
            }
        }
    }

    #[test]
    fn several_sources_decide_like_one_list(
        rules in prop::collection::vec(("allow|deny", FILTER), 0..6),
        filter in FILTER,
        allows_unmatched: bool,
    ) {
        let lists = Vec::from_iter(rules.chunks(2).map(|rules| {
            (true, rules.iter().map(|(permission, filter)| json!({"permission": permission, "topics": [filter]})).collect())
        }));
        let policy = policy("", &lists, allows_unmatched);
        let rights = rights(&policy, "door");
        let decision = subscribe(&(policy, rights), &filter);
        let rules = rules.iter().map(|(permission, filter)| (permission == "allow", filter.as_str()));
        let rules = Vec::from_iter(rules.chain([(allows_unmatched, "#")]));
        for topic in TOPICS.into_iter().filter(|topic| decision.allows() && matches(&filter, topic)) {
            prop_assert_eq!(decision.for_topic(topic).allows(), is_allowed(Format::Emqx, &rules, topic), "{}", topic);
        }
    }
}

#[test]
fn only_a_rule_that_names_the_group_admits_a_member() {
    let allow = |topic: &str| json!([{"permission": "allow", "topics": [topic]}]);
    for (acl, list, is_admitted) in [
        ("pattern jobs/#", json!([]), false),
        ("pattern #", json!([]), false),
        ("", json!([]), false),
        ("", json!([{"permission": "allow"}]), false),
        ("pattern jobs/#\npattern $share/other/#", json!([]), false),
        ("pattern jobs/#\npattern $share/g/jobs/a", json!([]), false),
        ("pattern $share/g/jobs/#\npattern deny $share/#", json!([]), false),
        ("pattern read $share/g/jobs/#", json!([]), true),
        ("pattern read $share/+/jobs/#", json!([]), true),
        ("pattern read $share/#", allow("jobs/#"), true),
        ("pattern jobs/#", allow("$share/g/#"), true),
    ] {
        let policy = policy(acl, &[(true, list.clone())], true);
        let decision =
            rights(&policy, "door").decide(&policy, TopicRequest::subscribe("$share/g/jobs/#", QoS::AtLeastOnce));
        assert_eq!(decision.unwrap().admits_member(), is_admitted, "{acl} {list}");
    }
    let client = crate::Client { user: None, client_id: "door", granted: None };
    let without_rules = crate::open_acl().decide(client, TopicRequest::subscribe("$share/g/#", QoS::AtLeastOnce));
    assert!(without_rules.admits_member());
}
