//! What members of other releases answer.

use mqtt_admin_api::clients;
use mqtt_admin_api::subscriptions::{Subscription, User};
use mqtt_cluster::node::retained::RetainedRequest;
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
                ClusterRequest::SessionQueues(request) => sessions::answer(request),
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

/// Questions as release 0.8 sends them, and whether this node has an item for them.
const QUESTIONS: [(&str, bool); 20] = [
    (r#""node""#, true),
    (r#"{"auth":"sources"}"#, false),
    (r#"{"ban_count":{"kind":"user","value":"ann"}}"#, true),
    (r#"{"clients":{"after":"","search":"","client_id":null,"limit":1}}"#, false),
    (r#"{"connections_of":["ann"]}"#, false),
    (r#"{"disconnect":"a"}"#, false),
    (r#"{"monitoring":"facts"}"#, true),
    (r#"{"monitoring":{"keep":[]}}"#, true),
    (r#"{"presence":{"state":null,"search":"","after":null,"limit":1}}"#, true),
    (r#"{"proofs":{"after":{"process":0,"number":0},"checksums":[],"follows":false}}"#, true),
    (r#"{"rebalance":"count"}"#, true),
    (r#"{"session":"a"}"#, true),
    (r#"{"sessions":{"absent":{"left_before_ms":1,"client_id":"*","counts_all":true}}}"#, true),
    (r#"{"shared_groups":{"after":"","limit":1}}"#, false),
    (r#"{"subscriptions":{"of":{"client":"a"},"after":"","count":1}}"#, false),
    (r#"{"topics":{"topic":"a"}}"#, true),
    (r#"{"trace":{"wanted":{"client_id":"a","filter":null},"after":{}}}"#, false),
    (r#"{"traffic":{"last_disconnect":"a"}}"#, false),
    (r#"{"traffic":{"refusals":{"wanted":{"search":"a"},"limit":1}}}"#, false),
    (r#"{"users":{"after":"","limit":1}}"#, false),
];

#[tokio::test]
async fn each_question_of_the_previous_release_is_answered_and_an_unknown_one_is_not() {
    let (channels, cluster) = api::channels();
    let mut channels = channels.for_test(named());
    let (found, mut inquiries) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Some(request) = channels.next_request().await {
            match request {
                ClusterRequest::AnswerMembers(to) => found.send(to).await.unwrap(),
                ClusterRequest::SessionQueues(request) => sessions::answer(request),
                ClusterRequest::SharedGroups { count, answer, .. } => drop(answer.send(SharedGroups::new("", count))),
                ClusterRequest::AbsentSubscribers { answer, .. } => drop(answer.send(Vec::new())),
                ClusterRequest::LedRetained(RetainedRequest::Presence { answer, .. }) => {
                    drop(answer.send(Default::default()))
                }
                _ => {}
            }
        }
    });
    tokio::spawn(serve(None, state(cluster, Vec::new(), None)));
    let inquiries = inquiries.recv().await.unwrap();
    let has_items = async |question: &'static str| {
        let (answer, wait) = oneshot::channel();
        inquiries.send(api::Inquiry { question: question.into(), answer }).await.unwrap();
        let part: Value = serde_json::from_slice(&wait.await.ok()?).unwrap();
        Some(!part["items"].as_array().unwrap().is_empty())
    };
    for unknown in [r#""weather""#, r#"{"traffic":"weather"}"#, "{"] {
        assert_eq!(has_items(unknown).await, None, "{unknown}");
    }
    for (question, expected) in QUESTIONS {
        assert_eq!(has_items(question).await, Some(expected), "{question}");
    }
}

#[test]
fn a_question_is_sent_under_its_name_and_one_without_content_as_only_that() {
    assert_eq!(members::encode(&figures::OwnFigures), r#""node""#);
    assert_eq!(members::encode(&monitoring::MemberQuestion::Facts), r#"{"monitoring":"facts"}"#);
    assert_eq!(members::encode(&crate::sessions::StoredSessionOf("a".to_owned())), r#"{"session":"a"}"#);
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
