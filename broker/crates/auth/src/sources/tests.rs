use hyper::StatusCode;
use mqtt_model::message::QoS;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::gate::Failure;
use super::http::{Format, answer};
use super::postgres::Layout;
use super::postgres::query::Query;
use super::*;
use crate::{Acl, Client, Policy};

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
fn a_name_widens_no_rule() {
    let policy = policy("", &[(true, json!([{"permission": "allow", "topics": ["${clientid}/#"]}]))], false);
    for (client_id, topic) in
        [("#", "a/b"), ("+", "a/b"), ("a/b", "a/b"), ("$bridges", "$bridges/a"), ("${username}", "ann/a")]
    {
        assert!(!may_publish(&policy, client_id, topic), "{client_id}");
    }
    assert!(may_publish(&policy, "a", "a/b"));
}

#[test]
fn the_file_decides_first_then_the_sources_and_at_last_no_match() {
    let list = |permission, topics| json!([{"permission": permission, "topics": topics}]);
    let allowed = |stops, allows_unmatched| {
        let lists =
            [(stops, list("deny", ["own", "both", "first"])), (true, list("allow", ["closed", "both", "second"]))];
        let policy = policy("pattern own\npattern deny closed", &lists, allows_unmatched);
        let topics = ["own", "closed", "both", "first", "second", "$other", "$SYS/a"];
        Vec::from_iter(topics.into_iter().filter(|topic| may_publish(&policy, "door", topic))).join(" ")
    };
    assert_eq!([allowed(true, false), allowed(false, true)], ["own second", "own both second $other"]);
}

#[test]
fn each_response_has_its_meaning() {
    use Format::*;
    for (format, status, body, expected) in [
        (Emqx, 204, "", "allow"),
        (Emqx, 200, "\u{feff}{\"result\": \"allow\"}\r\n", "allow"),
        (Emqx, 200, "result=allow&is_superuser=false", "allow"),
        (Emqx, 200, r#"{"result":"deny"}"#, "deny"),
        (Emqx, 403, r#"{"result":"deny"}"#, "deny"),
        (Emqx, 200, r#"{"result":"ignore"}"#, "next"),
        (Emqx, 403, r#"{"result":"allow"}"#, "next or deny"),
        (Emqx, 404, "", "next"),
        (Emqx, 404, "404 page not found", "invalid"),
        (Emqx, 201, r#"{"result":"allow"}"#, "invalid"),
        (Emqx, 200, "no such user: a&result=allow", "invalid"),
        (Emqx, 200, "{}", "invalid"),
        (Emqx, 500, r#"{"result":"deny"}"#, "outage"),
        (Status, 201, "anything", "allow"),
        (Status, 401, "", "deny"),
        (Status, 404, "<html>", "invalid"),
        (Status, 302, "", "invalid"),
        (Status, 429, "", "outage"),
        (GoAuthJson, 200, r#"{"Ok":true,"Error":""}"#, "allow"),
        (GoAuthJson, 200, r#"{"ok":false}"#, "deny"),
        (GoAuthJson, 200, r#"{"error":"no"}"#, "deny"),
        (GoAuthJson, 403, r#"{"ok":true}"#, "deny"),
        (GoAuthJson, 200, r#"{"ok":"true"}"#, "invalid"),
        (GoAuthText, 200, "ok", "allow"),
        (GoAuthText, 200, "not ok", "deny"),
        (GoAuthText, 200, "<html>", "invalid"),
        (Native, 200, r#"{"allow":true}"#, "allow"),
        (Native, 204, "", "invalid"),
    ] {
        let meaning = match answer::of_topic(format, StatusCode::from_u16(status).unwrap(), Ok(body.into()), false) {
            Ok(Ruling { allows: None, rule: Some(_), .. }) => "next or deny",
            Ok(decided) => decided.allows.map_or("next", |allows| if allows { "allow" } else { "deny" }),
            Err(Failure::Invalid(_)) => "invalid",
            Err(Failure::Outage(_)) => "outage",
        };
        assert_eq!(meaning, expected, "{format:?} {status} {body}");
    }
}

#[test]
fn the_placeholders_of_a_query_become_parameters() {
    let parse = |sql, layout| Query::parse("query", sql, layout, Scope::Login);
    let query = parse(
        "SELECT '$2;' FROM t -- ${x}\nWHERE a='${clientid}' AND b=$1 OR c=$1 OR d=${cert_common_name};\r\n",
        Layout::GoAuth,
    )
    .unwrap();
    assert!(
        query.statement.contains("(SELECT '$2;' FROM t   WHERE a=$1  AND b=$2  OR c=$2  OR d=$3 "),
        "{}",
        query.statement
    );
    let parameters = query.parameters(Values::of(&Subject::new(Some("'; --"), "door", None)));
    assert_eq!(parameters, [Some("door".to_owned()), Some("'; --".to_owned()), None]);
    for sql in [
        "SELECT 'a/${username}'",
        "SELECT ${topic}",
        "SELECT ${user}",
        "SELECT $1",
        "SELECT 1; SELECT 2",
        "SELECT '",
        " ;",
    ] {
        assert!(parse(sql, Layout::Emqx).is_err(), "{sql}");
    }
}

#[test]
fn a_token_never_becomes_a_user() {
    let key = mqtt_test_support::token::TokenKey::new("one");
    let (named, nameless) = (key.sign(&json!({"sub": "ann"})), key.sign(&json!({})));
    for (sent, user) in [(&*named, "token:ann"), (&format!("Bearer {named}"), "token:ann"), (&nameless, "client:door")]
    {
        assert_eq!((&*Subject::new(Some(sent), "door", None).claimed_user(), without_token(sent)), (user, "(a token)"));
    }
    assert_eq!(without_token("pump.site.example"), "pump.site.example");
}

proptest! {
    #[test]
    fn a_subscription_receives_just_the_topics_that_its_rules_allow(
        rules in prop::collection::vec(("allow|deny", "[ab+](/[ab+])?(/#)?|#"), 0..6),
        filter in "[ab+](/[ab+])?(/#)?|#",
        allows_unmatched: bool,
    ) {
        let lists = Vec::from_iter(rules.chunks(2).map(|rules| {
            (true, rules.iter().map(|(permission, filter)| json!({"permission": permission, "topics": [filter]})).collect())
        }));
        let (policy, request) = (policy("", &lists, allows_unmatched), TopicRequest::subscribe(&filter, QoS::AtMostOnce));
        let mut rights = rights(&policy, "door");
        let is_granted = rights.decide(&policy, request).filter(|one| one.allows).is_some_and(|one| rights.add_subscription(request, one));
        let client = Client { granted: Some(rights.granted()), ..rights.subject().client() };
        for topic in ["a", "b", "c", "a/a", "a/b", "b/a", "c/b", "a/b/c"] {
            let expected = is_granted && crate::acl::covers(&filter, topic) && may_publish(&policy, "door", topic);
            prop_assert_eq!(Acl::default().may_receive(client, topic), expected, "{}", topic);
        }
    }
}
