use hyper::StatusCode;
use serde_json::json;

use super::gate::Failure;
use super::http::{Format, HttpSettings, answer};
use super::postgres::Layout;
use super::postgres::query::Query;
use super::*;
use crate::Ruling;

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
        (Emqx, 400, "", "next"),
        (Emqx, 404, "", "outage"),
        (Emqx, 404, "404 page not found", "outage"),
        (Emqx, 403, "<html>", "outage"),
        (Emqx, 404, r#"{"result":"deny"}"#, "deny"),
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
        let settings = HttpSettings { format, ..serde_json::from_value(json!({"format": "status"})).unwrap() };
        let meaning = match answer::of_topic(&settings, StatusCode::from_u16(status).unwrap(), Ok(body.into()), false) {
            Ok(Ruling { allows: None, rule: Some(_), .. }) => "next or deny",
            Ok(decided) => decided.allows.map_or("next", |allows| if allows { "allow" } else { "deny" }),
            Err(Failure::Invalid(_)) => "invalid",
            Err(Failure::Outage(_)) => "outage",
        };
        assert_eq!(meaning, expected, "{format:?} {status} {body}");
    }
}

#[test]
fn error_pages_are_the_servers_answer_in_every_format_if_the_settings_say_so() {
    use Format::*;
    for format in [Emqx, Status, GoAuthJson, GoAuthText, Native] {
        for body in ["<!doctype html><title>404 Not Found</title>", "Not Found", "404 page not found\n"] {
            let allows = |error_pages_deny| {
                let defaults = serde_json::from_value(json!({"format": "status"})).unwrap();
                let settings = HttpSettings { format, error_pages_deny, ..defaults };
                answer::of_topic(&settings, StatusCode::NOT_FOUND, Ok(body.into()), false).ok().map(|one| one.allows)
            };
            // EMQX asks the next source.
            let expected = (format != Emqx).then_some(false);
            assert_eq!([allows(false), allows(true)], [None, Some(expected)], "{format:?} {body}");
        }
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
