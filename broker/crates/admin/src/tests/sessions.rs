//! The answers about sessions' queues, compared with their schemas.

use mqtt_cluster::node::api::{LedSessions, LedSuspensions, Peek, SessionRequest, SuspensionRequest};
use mqtt_shard::{AbsentSessions, ListedSession, Outcome, PeekedMessage, QueuedId, Removal, SuspendedSubscription};
use serde_json::{Value, json};

use super::*;

const ID: &str = "h7-00000000000000ab";

/// A node that leads all shards but the fourth. The session `a` has two messages.
pub(super) fn answer(request: SessionRequest) {
    let listed = |client_id: &str| ListedSession { stored: stored_session(client_id), expires_at_ms: Some(9_000) };
    let id = QueuedId::parse(ID).unwrap();
    match request {
        SessionRequest::List(wanted, answer) => {
            let after = ["a", "b", "c"].into_iter().filter(|client_id| **client_id > *wanted.after.1);
            let sessions = after.take(wanted.count).map(|client_id| (0, listed(client_id))).collect();
            let shards = (0..16).filter(|shard| *shard != 3).map(ShardId).collect();
            answer.send(LedSessions { shards, sessions }).unwrap();
        }
        SessionRequest::Describe(client_id, answer) => answer.send((&*client_id == "a").then(|| listed("a"))).unwrap(),
        SessionRequest::Peek(client_id, _, _, answer) => {
            let message = Message::new(MessageFields { payload: vec![b'x'; 5_000].into(), ..Default::default() });
            let messages = vec![PeekedMessage { id, message, stored_at_ms: 1_000, in_flight: true }];
            let peek = match &*client_id {
                "a" => Peek::Page { messages, has_more: true, queued_messages: 2 },
                "without-leader" => Peek::Unknown,
                _ => Peek::NoSession,
            };
            answer.send(peek).unwrap();
        }
        SessionRequest::FindAbsent(wanted, answer) => {
            let mut found = AbsentSessions::default();
            (found.count, found.batch) = (1, vec![("a".into(), 1)]);
            let first = u16::from(wanted.client_id == "without-leader");
            answer.send(((first..16).map(ShardId).collect(), found)).unwrap();
        }
        SessionRequest::Suspensions(request) => answer_about_suspensions(request),
        SessionRequest::Rights(_, _, answer) => answer.send(None).unwrap(),
        SessionRequest::DeleteAbsent(sessions, answer) => answer.send(sessions.len()).unwrap(),
        SessionRequest::Remove(_, Removal::All, answer) => answer.send(Outcome::Done).unwrap(),
        SessionRequest::Remove(_, Removal::First(wanted), answer) => {
            answer.send(Outcome::Dropped(wanted.is_none_or(|wanted| wanted == id).into())).unwrap();
        }
    }
}

/// The session `a` has two suspended subscriptions. The fourth shard is not searched for the user `without-leader`.
fn answer_about_suspensions(request: SuspensionRequest) {
    let suspended = |filter: &str| SuspendedSubscription {
        client_id: "a".into(),
        user: Some("ann".into()),
        filter: filter.into(),
        why: "no rule allows it".into(),
        is_partial: false,
        is_connected: true,
        since_ms: 1_000,
        ends_at_ms: 9_000,
        queued_messages: 2,
        withheld_messages: 2,
        has_stopped: false,
    };
    match request {
        SuspensionRequest::List(wanted, answer) => {
            let is_searched = |shard: &u16| *shard != 3 || wanted.user.as_deref() != Some("without-leader");
            let shards = (0..16).filter(is_searched).map(ShardId).collect();
            answer.send(LedSuspensions { shards, suspensions: vec![suspended("x"), suspended("y")] }).unwrap();
        }
        SuspensionRequest::OfSessions(_, answer) => answer.send(Vec::new()).unwrap(),
        SuspensionRequest::Summarize(_, answer) => _ = answer.send(Default::default()),
        SuspensionRequest::End(client_ids, answer) => answer.send((client_ids.len(), 2)).unwrap(),
    }
}

#[tokio::test]
async fn suspensions_end_only_for_a_named_session_or_user_whose_shards_have_all_answered() {
    let address = start(healthy(), None).await;
    let (_, page) = ask(address, "GET /api/v1/suspensions?limit=1&user=without-leader", "").await;
    let page: Value = serde_json::from_str(&page).unwrap();
    assert_eq!((&page["next"], &page["missing"]), (&json!("a\0x"), &json!(["shard 3"])));
    for (query, expected) in [("", 400), ("?usr=ann", 400), ("?user=without-leader", 503), ("?user=ann", 200)] {
        let (code, body) = ask(address, &format!("DELETE /api/v1/suspensions{query}"), "").await;
        assert!(
            code == expected && (code != 200 || body.contains("\"sessions\":1,\"messages\":2")),
            "{query}: {code} {body}"
        );
    }
}

#[tokio::test]
async fn the_answers_about_the_queues_of_sessions_are_as_described() {
    let address = start(healthy(), None).await;
    let call = async |request: &str| {
        let (code, body) = ask(address, &request.replacen(" /", " /api/v1/", 1), "").await;
        (code, serde_json::from_str::<Value>(&body).unwrap_or_default())
    };
    let (_, page) = call("GET /sessions?sort=queued_bytes&limit=1").await;
    assert_eq!((&page["sessions"][0]["expires_at_ms"], &page["missing"]), (&json!(9_000), &json!(["shard 3"])));
    let (_, page) = call("GET /session/messages?client_id=a&after=").await;
    assert_eq!((&page["messages"][0]["truncated"], &page["next"]), (&json!(true), &json!(ID)));
    let (_, page) = call(&format!("GET /session/messages?client_id=a&id={ID}")).await;
    assert_eq!((&page["messages"][0]["truncated"], &page["next"]), (&json!(false), &Value::Null));
    assert_eq!(
        call(&format!("POST /session/drop?client_id=a&id={ID}")).await,
        (200, json!({ "dropped": 1, "may_have_arrived": true }))
    );
    assert_eq!(call("POST /session/purge?client_id=a").await, (200, json!({ "purged": null })));
    for (request, code) in [
        ("GET /sessions?sort=size", 400),
        ("GET /sessions?sort=queued_bytes&after=a", 404),
        ("GET /session/messages", 400),
        ("GET /session/messages?client_id=a&limit=1001", 400),
        ("GET /session/messages?client_id=a&after=7", 400),
        ("GET /session/messages?client_id=a&id=h7-00000000000000ac", 404),
        ("GET /session/messages?client_id=z", 404),
        ("POST /session/drop?client_id=a&id=", 400),
        ("POST /session/drop?client_id=a&id=b9999999999999999999-00000000000000ab", 409),
        ("POST /session/purge?client_id=without-leader", 503),
        ("POST /session/purge", 400),
        ("DELETE /session", 400),
        ("DELETE /session?client_id=z", 404),
        ("DELETE /session?client_id=a", 204),
    ] {
        assert_eq!(call(request).await.0, code, "{request}");
    }
}

#[tokio::test]
async fn absent_sessions_are_deleted_only_by_a_clear_request_that_all_shards_answer() {
    let address = start(healthy(), None).await;
    for method in ["GET", "DELETE"] {
        for (query, code) in [
            ("absent_seconds=0&client_id=a*&as_of=7", 200),
            ("client_id=a*", 400),
            ("absent_seconds=1&clientid=a*", 400),
            ("absent_seconds=1&client_id=", 400),
            (&format!("absent_seconds=1&client_id={}", "a".repeat(257)), 400),
            ("absent_seconds=1&client_id=without-leader", 503),
        ] {
            let (answered, body) = ask(address, &format!("{method} /api/v1/absent-sessions?{query}"), "").await;
            assert_eq!(answered, code, "{method} {query}: {body}");
        }
    }
}

#[tokio::test]
async fn stored_sessions_are_listed_page_by_page_and_ended() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /api/v1/sessions?limit=2", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &page["next"]), (200, &"b".into()), "{body}");
    assert_eq!(page["sessions"][0]["client_id"], "a");
    assert_eq!(page["sessions"][1]["queued_messages"], 2);
    assert_eq!(page["missing"], serde_json::json!(["shard 3"]));
    let (_, body) = ask(address, "GET /api/v1/sessions?after=b", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((page["sessions"].as_array().unwrap().len(), page["next"].is_null()), (1, true), "{body}");
    assert_eq!(ask(address, "GET /api/v1/sessions?limit=0", "").await.0, 400);
    assert_eq!(ask(address, "DELETE /api/v1/sessions/a", "").await.0, 204);
    assert_eq!(ask(address, "DELETE /api/v1/sessions/z", "").await.0, 404);
}
