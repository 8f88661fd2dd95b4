//! Publishing from a script: `POST /api/v1/publish` and `ctl publish`.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_test_support::broker::{self, Broker, free_address};
use mqtt_test_support::client::{Client, connected};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::http::Request;
use mqtt_test_support::token::{TokenKey, at, key_set};
use mqtt_test_support::wire::{self, Connect, V5};
use serde_json::{Value, json};

use crate::administration::ctl;

const PUBLISH: &str = "POST /api/v1/publish";
const RULES: &str = "user ann\ntopic readwrite home/#\ntopic read office/#\nlimit connections 2\n\
                     user slow\ntopic write home/#\nlimit bytes_per_second 1\n";

/// The status and the whole answer of a request with this Authorization header, unless it is empty.
fn call(admin: SocketAddr, request: &str, authorization: &str, body: &Value) -> (u16, String) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = Request::new(request).header("authorization", authorization).body(body).send(admin).unwrap();
    (response.status, response.text)
}

fn basic(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
}

/// Leaves a persistent session with this subscription.
fn subscribe_and_leave(address: SocketAddr, client_id: &str, filter: &str) {
    let mut client = connected(address, &Connect::kept(V5, client_id));
    assert_eq!(client.subscribe(filter, 2), 2);
    client.disconnect();
}

/// A broker with `more` configuration, whose users have the password `right:`, and whose issuer signs with `key`.
fn broker_with_users(key: &TokenKey, more: &str) -> (Broker, SocketAddr) {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    let path = |name: &str| folder.path().join(name);
    for (name, text) in [("acl", RULES), ("keys", &key_set(&[key])), ("writes", "w"), ("reads", "r")] {
        std::fs::write(path(name), text).unwrap();
    }
    for user in ["ann", "slow"] {
        broker::passwd(&path("users"), user, "right:", &[]);
    }
    let config = format!(
        "node: {{ workers: 2 }}\nreplication: {{ shards: 2 }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]\n\
         auth:\n  password_file: FOLDER/users\n  acl_file: FOLDER/acl\n  \
         jwt: [{{ issuer: \"https://login\", audience: [mqtt], jwks_file: FOLDER/keys }}]\n{more}"
    );
    (Broker::start(folder, &config), address)
}

#[test]
#[ignore = "e2e/test processes"]
fn a_message_arrives_as_it_was_given_and_a_wrong_one_is_refused() {
    let address = free_address();
    let config = format!("listeners: [{{ url: \"mqtt://{address}\" }}]\nreplication: {{ shards: 2 }}");
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let publish = |body: Value| broker.call(PUBLISH, &body.to_string());
    assert_eq!(publish(json!({ "topic": "a/b" })), (200, json!({ "reason_code": 16 })));
    let publisher = broker.call("GET /api/v1/topic?topic=a/b", "").1["latest"]["publisher"].take();
    let (status, known) = broker.call(&format!("GET /api/v1/client?client_id={}", publisher.as_str().unwrap()), "");
    assert!(status == 200 && known["last_disconnect"].is_null(), "a request is not remembered as a client: {known}");
    let mut reader = connected(address, &Connect::clean(V5, "reader"));
    reader.subscribe("a/#", 2);
    for qos in 0..=2 {
        assert_eq!(publish(json!({ "topic": "a/b", "payload": "ü", "qos": qos })), (200, json!({ "reason_code": 0 })));
        let message = reader.message();
        assert_eq!((message.qos(), &*message.payload), (qos, "ü".as_bytes()));
    }
    assert_eq!(publish(json!({ "topic": "a/b", "payload_base64": BASE64_STANDARD.encode([255; 1_000_000]) })).0, 200);
    assert!(reader.message().payload == [255; 1_000_000]);

    let flags =
        "publish a/c -1.5 --retain --expiry-seconds 600 --content-type t --correlation-data c --user-property n=v=w";
    assert_eq!(ctl(&broker, &flags.split(' ').collect::<Vec<_>>()).unwrap(), "published to a/c\n");
    let message = reader.message();
    assert_eq!((message.qos(), &*message.payload), (1, &b"-1.5"[..]));
    for property in
        [wire::string(wire::CONTENT_TYPE, "t"), wire::string(wire::CORRELATION, "c"), wire::user("n", "v=w")]
    {
        assert!(message.properties.windows(property.len()).any(|part| part == property), "{message:?}");
    }
    assert!(message.property(wire::MESSAGE_EXPIRY).is_some());
    assert!(broker.ask("GET /api/v1/retained/a%2Fc").ends_with("-1.5"));

    for (body, status, words) in [
        (json!({ "topic": "a/#" }), 400, "wildcards"),
        (json!({ "topic": "" }), 400, "not a topic name"),
        (json!({ "topic": "a/\0" }), 400, "U+0000"),
        (json!({ "topic": "a/\r" }), 400, "control character"),
        (json!({ "topic": "a/\r", "qos": 0 }), 400, "control character"),
        (json!({ "topic": format!("a/{}", "b".repeat(65_534)) }), 400, "65536 bytes"),
        (json!({ "topic": "a/b", "qos": 3 }), 400, "qos is 3"),
        (json!({ "topic": "a/b", "retian": true }), 400, "retian"),
        (json!({ "topic": "a/b", "payload": "", "payload_base64": "" }), 400, "one of them"),
        (json!({ "topic": "a/b", "properties": { "content_type": "\n" } }), 400, "control character"),
        (json!(["a/b", null, null, null, null, null, null]), 400, "an object"),
        (json!({ "topic": "a/b", "payload": "x".repeat(4 << 20) }), 413, "limits.packet_bytes_max"),
        (json!({ "topic": "$SYS/broker/uptime" }), 403, "$SYS"),
        (json!({ "topic": "$SYS/broker/uptime", "qos": 0 }), 403, "$SYS"),
    ] {
        let (got, answer) = publish(body);
        assert!(got == status && answer["error"].as_str().unwrap().contains(words), "{words}: {got} {answer}");
    }
    reader.nothing();
    // Nobody ignores a password because this machine needs none.
    assert_eq!(call(broker.admin, PUBLISH, &basic("ann", "any"), &json!({ "topic": "a/b" })).0, 401);
    broker.until("only the reader is connected", || {
        broker.call("GET /api/v1/clients", "").1["clients"].as_array().is_some_and(|clients| clients.len() == 1)
    });
    assert_eq!(broker.call("GET /api/v1/sessions", "").1["sessions"], json!([]));
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    assert_eq!(log.matches("client connected").count(), 1, "{log}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_connection_takes_further_requests_until_one_is_no_acknowledged_publish() {
    let (broker, _) = broker_with_users(&TokenKey::new("one"), "");
    let request = |topic: &str| {
        let (body, login) = (json!({ "topic": topic }).to_string(), basic("ann", "right:"));
        let headers = format!("host: localhost\r\nauthorization: {login}\r\ncontent-length: {}", body.len());
        format!("{PUBLISH} HTTP/1.1\r\n{headers}\r\n\r\n{body}")
    };
    let mut stream = TcpStream::connect(broker.admin).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream.write_all(["home/a", "home/b", "office/c", "home/d"].map(request).concat().as_bytes()).unwrap();
    let mut answers = String::new();
    stream.read_to_string(&mut answers).unwrap();
    let statuses = Vec::from_iter(answers.split("HTTP/1.1 ").skip(1).map(|answer| &answer[..3]));
    assert_eq!(statuses, ["200", "200", "403"], "{answers}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_user_obeys_its_rules_and_an_administrator_needs_none() {
    let key = TokenKey::new("one");
    let (broker, address) = broker_with_users(&key, "");
    let publish = |authorization: &str, topic: &str, qos: u8| {
        call(broker.admin, PUBLISH, authorization, &json!({ "topic": topic, "payload": "s3cret", "qos": qos })).0
    };
    let bearer = |key: &TokenKey| {
        format!(
            "Bearer {}",
            key.sign(&json!({ "iss": "https://login", "aud": ["mqtt"], "sub": "ann", "exp": at(600) }))
        )
    };
    let ann = basic("ann", "right:");
    broker.until("the password is checked in time", || publish(&ann, "home/first", 1) == 200);
    for (authorization, topic, qos, status) in [
        (&*ann, "office/lamp", 1, 403),
        (&ann, "office/lamp", 0, 403),
        (&bearer(&key), "home/by-token", 2, 200),
        (&bearer(&key), "office/lamp", 1, 403),
        (&bearer(&TokenKey::new("one")), "home/door", 1, 401),
        (&basic("ann", "wrong"), "home/door", 1, 401),
        (&basic("", ""), "home/door", 1, 401),
        ("Basic ?", "home/door", 1, 401),
        ("Digest ann", "home/door", 1, 401),
        (&basic("slow", "right:"), "home/door", 1, 200),
        (&basic("slow", "right:"), "home/door", 1, 429),
    ] {
        assert_eq!(publish(authorization, topic, qos), status, "{authorization} {topic} {qos}");
    }
    let refusals = broker.ask("GET /api/v1/refusals?address=127.0.0.1");
    assert!(refusals.contains("Bad User Name or Password") && refusals.contains("office/lamp"), "{refusals}");
    let denied = broker.call("GET /api/v1/refusals?search=office/lamp", "").1["refusals"].take();
    assert!(denied[0]["times"] == 3 && denied[0]["client_id"] == "" && denied[1].is_null(), "{denied}");

    // No rule allows these, and yet they are not withheld. Each has a connection with another epoch.
    for payload in ["1", "2", "3", "4"] {
        ctl(&broker, &["publish", "office/lamp", payload, "--retain"]).unwrap();
    }
    let imported = r#"{"retained": [{"topic": "office/lamp", "payload": "NQ=="}]}"#;
    assert_eq!(broker.call("POST /api/v1/retained", imported).0, 204);
    ctl(&broker, &["publish", "office/lamp", "6", "--retain"]).unwrap();
    let (user, password) = (Some(b"ann".to_vec()), Some(b"right:".to_vec()));
    let mut reader = connected(address, &Connect { user, password, ..Connect::clean(V5, "reader") });
    reader.subscribe("office/#", 1);
    assert_eq!(reader.message().payload, b"6");

    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    for action in
        ["publish as user ann to home/first", "publish as user ann to home/by-token", "publish to office/lamp"]
    {
        assert!(log.contains(action), "{action}: {log}");
    }
    assert!(!log.contains("s3cret") && !log.contains("right:"), "{log}");
}

#[test]
#[ignore = "e2e/test processes"]
fn with_tokens_a_user_may_only_publish_and_a_reader_may_not() {
    let tokens = "admin: { token_file: FOLDER/writes, read_token_file: FOLDER/reads }";
    let (broker, _) = broker_with_users(&TokenKey::new("one"), tokens);
    let admin = broker.admin;
    let (message, ann) = (json!({ "topic": "home/door" }), basic("ann", "right:"));
    broker.until("the password is checked in time", || call(admin, PUBLISH, &ann, &message).0 == 200);
    for (authorization, status) in [("Bearer w", 200), ("Bearer r", 403), ("Bearer x", 401), ("", 401)] {
        assert_eq!(call(admin, PUBLISH, authorization, &message).0, status, "{authorization}");
    }
    for request in
        ["GET /api/v1/clients", "GET /api/v1/publish", "POST /api/v1/reload", "POST /api/v1/publish/../reload"]
    {
        assert_eq!(call(admin, request, &ann, &Value::Null).0, 401, "{request}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_answer_means_stored_on_a_majority() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let first = &cluster.brokers[0];
    let until_200 = |request: &str, body: Value| {
        first.until(request, || {
            let (status, answer) = first.call(request, &body.to_string());
            status == 200 && answer["ready"] != false
        });
    };
    until_200("PUT /api/v1/message-queues/jobs", json!({ "filters": ["jobs/#"], "groups": [{ "name": "g" }] }));
    let full = json!({ "filters": ["full"], "groups": [{ "name": "g" }], "partitions": 1, "messages_max": 1 });
    until_200("PUT /api/v1/message-queues/full", full);
    subscribe_and_leave(cluster.addresses[1], "away", "jobs/#");
    subscribe_and_leave(cluster.addresses[1], "member", "$share/s/jobs/+");
    let mut status = 0;
    first.until("the queue refuses", || {
        status = first.call(PUBLISH, r#"{"topic": "full"}"#).0;
        !matches!(status, 200 | 503)
    });
    assert_eq!(status, 429);

    until_200(PUBLISH, json!({ "topic": "jobs/1", "payload": "kept", "retain": true }));
    drop(cluster.brokers.remove(0));
    let last = cluster.brokers.remove(1);
    last.until("the retained message is there", || last.ask("GET /api/v1/retained/jobs%2F1").ends_with("kept"));
    last.until("the queue has it", || last.ask("GET /api/v1/message-queues/jobs/messages").contains("kept"));
    for client_id in ["away", "member"] {
        let mut client = None;
        last.until("it resumes", || {
            let attempt = client.insert(Client::dial(cluster.addresses[2], V5));
            attempt.send(&Connect::kept(V5, client_id).bytes());
            attempt.receive().is_some_and(|connack| connack.body[1] == 0)
        });
        assert_eq!(client.unwrap().message().payload, b"kept", "{client_id}");
    }

    cluster.brokers.clear();
    for qos in [1, 0] {
        let (status, answer) = last.call(PUBLISH, &json!({ "topic": "nobody", "qos": qos }).to_string());
        assert!(status == 503 && answer["error"].as_str().unwrap().contains("majority"), "{status} {answer}");
    }
    // No password is checked now, so anybody could fill the log.
    for _ in 0..100 {
        call(last.admin, PUBLISH, &basic("stranger", "any"), &json!({ "topic": "nobody" }));
    }
    let lines = std::fs::read_to_string(last.path("log")).unwrap().matches("publish as user stranger").count();
    assert!((1..80).contains(&lines), "{lines}");
}
