//! What members of older and newer releases answer.

use mqtt_admin_api::clients;
use mqtt_admin_api::subscriptions::{Subscription, User};
use mqtt_frontend::client_log::{self, Happened, LastDisconnect};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

/// A server whose only other member answers each question with the items under the question's name.
async fn beside(answers: Value) -> std::net::SocketAddr {
    let (channels, cluster) = api::channels();
    let mut channels = channels.for_test(named());
    tokio::spawn(async move {
        while let Some(request) = channels.next_request().await {
            match request {
                ClusterRequest::AskMembers { question, answer } => {
                    let question: Value = serde_json::from_slice(&question).unwrap();
                    let name =
                        question.as_str().unwrap_or_else(|| question.as_object().unwrap().keys().next().unwrap());
                    let part =
                        answers.get(name).map(|items| json!({ "items": items, "cut": false }).to_string().into());
                    let _ = answer.send(vec![MemberAnswer { name: "other".to_owned(), answer: part }]);
                }
                ClusterRequest::SessionQueues(request) => sessions::answer(request, Default::default()),
                _ => {}
            }
        }
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(
        Some(AdminListeners { all: listener, probes: None, tls: None }),
        state(cluster, Vec::new(), None),
    ));
    address
}

async fn get(address: std::net::SocketAddr, path: &str) -> Value {
    let (code, body) = ask(address, &format!("GET /api/v1/{path}"), "").await;
    assert_eq!(code, 200, "{body}");
    serde_json::from_str(&body).unwrap()
}

#[tokio::test]
async fn what_a_member_of_release_0_2_does_not_count_is_null() {
    let address = beside(json!({
        "clients": [{
            "client_id": "pump", "user": null, "address": "192.0.2.7:4000", "listener": "mqtt://0.0.0.0:1883", "protocol": 4,
            "persistent": true, "session_expiry_seconds": 60, "subscriptions": 1, "waiting": 0,
        }],
        "session": [{
            "client_id": "pump", "connected": true, "session_expiry_seconds": 60, "subscriptions": 1, "queued_messages": 2,
            "queued_bytes": 3, "oldest_message_at_ms": 5, "dropped_messages": 0, "waits_for": "delivery", "queue_class": null,
        }],
        "refusals": [{
            "at_ms": 7, "event": "refused", "client_id": "pump", "user": "", "address": "192.0.2.7", "listener": "mqtt://0.0.0.0:1883",
            "version": "3.1.1", "reason_code": 134, "why": "wrong password", "topic": "", "times": 2,
        }],
    }))
    .await;
    let known = get(address, "client?client_id=pump").await;
    let (client, session, refusal) = (&known["client"], &known["session"], &known["refusals"][0]);
    assert_eq!((&client["node"], client.get("messages_received")), (&"other".into(), Some(&Value::Null)), "{known}");
    assert_eq!((&session["node"], &session["queued_messages"]), (&"other".into(), &2.into()), "{known}");
    assert_eq!((&refusal["nodes"], &refusal["times"]), (&json!(["other"]), &2.into()), "{known}");
}

#[tokio::test]
async fn an_unknown_key_of_a_member_is_ignored_and_an_unreadable_answer_is_missing() {
    let address = beside(json!({
        "users": [{ "user": "ann", "connections": 2, "zone": "a" }],
        "clients": [{ "client_id": ["pump"] }],
    }))
    .await;
    let users = json!({ "users": [{ "user": "ann", "connections": 2 }], "next": null, "missing": [] });
    assert_eq!(get(address, "users").await, users);
    assert_eq!(get(address, "clients").await, json!({ "clients": [], "next": null, "missing": ["other"] }));
}

/// Members send these types as they are, and the node that asks reads them as those of the API, which would drop a new field.
#[test]
fn the_api_has_every_field_that_a_worker_reports() {
    fn is_whole<T: DeserializeOwned + Serialize>(sent: impl Serialize) {
        let sent = json!(sent);
        let shown = json!(T::deserialize(&sent).unwrap());
        sent.as_object().unwrap().iter().for_each(|(key, value)| assert_eq!(shown.get(key), Some(value), "{key}"));
    }
    is_whole::<clients::ConnectedClient>(MeteredClient { client: connected_client("a"), traffic: Default::default() });
    is_whole::<User>(UserConnections { user: "ann".into(), connections: 2 });
    is_whole::<Subscription>(Subscribed { client_id: "a".into(), filter: None, qos: 2, connected: true });
    let (at_ms, event, reason_code, why, address) = (7, Happened::TakenOver, 0x8e, "why".to_owned(), None);
    is_whole::<clients::LastDisconnect>(LastDisconnect {
        at_ms,
        event,
        reason_code,
        why: why.clone(),
        address: None,
        user: None,
    });
    let (client_id, user, listener, topic) = Default::default();
    is_whole::<clients::ClientRefusal>(client_log::Refusal {
        at_ms,
        event,
        client_id,
        user,
        address,
        listener,
        version: Some("5.0"),
        reason_code,
        why,
        topic,
        times: 2,
        number: 1,
    });
}
