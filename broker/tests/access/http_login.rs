//! An HTTP server that decides about logins, and that sometimes does not answer.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use mqtt_test_support::broker::passwd;
use mqtt_test_support::cluster::Plan;
use mqtt_test_support::http::{read_request, respond};
use mqtt_test_support::timing::bound;
use serde_json::{Value, json};

use crate::access::broker::{Broker, free_address};
use crate::access::client::Client;
use crate::access::token::encode;
use crate::access::wire::*;

/// Accepts `ann` with the password `right`.
#[derive(Default)]
struct Server {
    asked: AtomicU32,
    /// Takes requests and does not answer.
    hangs: AtomicBool,
    last: Mutex<Value>,
    /// The status and the body of all answers, if it does not decide by itself.
    fixed: Mutex<Option<(u16, String)>>,
}

impl Server {
    fn start(address: SocketAddr) -> Arc<Server> {
        let (server, listener) = (Arc::new(Server::default()), TcpListener::bind(address).unwrap());
        let shared = server.clone();
        std::thread::spawn(move || {
            let mut held = Vec::new();
            for stream in listener.incoming().flatten() {
                let Some((_, body)) = read_request(&stream) else { continue };
                shared.asked.fetch_add(1, Ordering::Relaxed);
                if shared.hangs.load(Ordering::Relaxed) {
                    held.push(stream);
                    continue;
                }
                let asked: Value = serde_json::from_slice(&body).unwrap();
                let answer = match asked["user"] == "ann" && asked["password"] == "right" {
                    true => json!({"allow": true, "rules": ["readwrite home/%c/#"]}),
                    false => json!({"allow": false}),
                };
                *shared.last.lock().unwrap() = asked;
                let (status, answer) = shared.fixed.lock().unwrap().clone().unwrap_or((200, answer.to_string()));
                respond(stream, &format!("{status} X"), answer);
            }
        });
        server
    }

    fn answers(&self, status: u16, body: &str) {
        *self.fixed.lock().unwrap() = Some((status, body.to_owned()));
    }

    fn asked(&self) -> u32 {
        self.asked.load(Ordering::Relaxed)
    }
}

fn login(address: SocketAddr, client_id: &str, user: &str, password: &str) -> Client {
    let (user, password) = (Some(user.as_bytes().to_vec()), Some(password.as_bytes().to_vec()));
    let mut client = Client::dial(address, V5);
    client.send(&Connect { user, password, ..Connect::clean(V5, client_id) }.bytes());
    client
}

#[test]
#[ignore = "e2e/test processes"]
fn a_server_decides_once_for_each_login_and_holds_nobody_up_when_it_is_dead() {
    let (address, web, folder) = (free_address(), free_address(), tempfile::tempdir().unwrap());
    let server = Server::start(web);
    passwd(&folder.path().join("users"), "bob", "secret", &[]);
    let config = format!(
        "auth:\n  password_file: FOLDER/users\n  http: {{ url: \"http://{web}/login\", timeout_ms: 10000, cache_seconds: 0, \
         without_answer: allow_known }}\nlimits: {{ connect_ms: 30000 }}\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let broker = Broker::start(folder, &config);

    let mut ann = login(address, "door", "ann", "right");
    ann.accepted();
    assert_eq!(server.last.lock().unwrap()["client_id"], "door");
    assert_eq!((ann.subscribe("home/door/none", 0), ann.subscribe("home/window/#", 0)), (0, 0x87));
    for number in 1..50 {
        ann.send(&publish(V5, 0x32, format!("home/door/{number}"), number, &[], "x"));
        assert!(ann.answered(PUBACK, number) < 0x80);
    }
    assert_eq!(server.asked(), 1, "no message asks the server");
    login(address, "other", "ann", "wrong").expect(&[0x20, 3, 0, 0x86, 0]);
    assert_eq!(server.asked(), 2);
    login(address, "file", "bob", "secret").accepted();
    assert_eq!(server.asked(), 2, "the password file comes first");

    server.hangs.store(true, Ordering::Relaxed);
    let mut unknown = login(address, "window", "ann", "right");
    let mut known = login(address, "door", "ann", "right");
    broker.until("the server is asked", || server.asked() == 4);
    // Others do not wait for it.
    let began = std::time::Instant::now();
    login(address, "file", "bob", "secret").accepted();
    assert!(began.elapsed() < bound(5_000, 9_000), "{:?}", began.elapsed());
    unknown.refused(0x88, 3);
    known.accepted();
}

const ALLOW: &str = r#"{"allow":true,"rules":["readwrite #"]}"#;

/// A server, and a broker with these further settings of `auth.http` and of its listener.
fn start(http: &str, listener: &str) -> (Arc<Server>, Broker, SocketAddr) {
    let (address, web) = (free_address(), free_address());
    let server = Server::start(web);
    let config = format!(
        "auth: {{ http: {{ url: \"http://{web}/\", timeout_ms: 10000, without_answer: allow_known, {http} }} }}\n\
         listeners: [{{ url: \"mqtt://{address}\", {listener} }}]"
    );
    (server, Broker::start(tempfile::tempdir().unwrap(), &config), address)
}

#[test]
#[ignore = "e2e/test processes"]
fn only_an_outage_admits_a_known_client_and_never_after_a_refusal() {
    let (server, _broker, address) = start("cache_seconds: 0", "");
    let large_page = "x".repeat(20_000);
    let answers = [
        (200, r#"{"allow":false,"rules":null}"#, 0x86),
        (403, r#"{"allow":false}"#, 0x86),
        (401, "", 0x86),
        (404, "", 0x86),
        (403, large_page.as_str(), 0x86),
        (200, large_page.as_str(), 0x88),
        (200, r#"{"result":"deny"}"#, 0x88),
        (302, "", 0x88),
    ];
    for (number, (status, body, reason)) in answers.into_iter().enumerate() {
        let attempt = |status, body| {
            server.answers(status, body);
            login(address, &format!("client-{number}"), &format!("user-{number}"), "right").next().body[1]
        };
        let reasons = [attempt(200, ALLOW), attempt(503, ""), attempt(status, body), attempt(503, "")];
        assert_eq!(reasons, [0, 0, reason, 0x88], "answer {number}, with status {status}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_is_known_for_a_limited_time() {
    let (server, broker, address) = start("cache_seconds: 0, known_seconds: 1", "");
    login(address, "door", "ann", "right").accepted();
    server.answers(503, "");
    broker.until("the login is too old", || login(address, "door", "ann", "right").next().body[1] == 0x88);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_answer_is_valid_for_one_address() {
    let (server, _broker, address) =
        start("cache_seconds: 600", "proxy_protocol: true, proxy_protocol_from: [127.0.0.1]");
    let attempt = |source: &str| {
        let mut client = Client::dial(address, V5);
        client.send(format!("PROXY TCP4 {source} 127.0.0.1 40000 1883\r\n").as_bytes());
        let (user, password) = (Some(b"ann".to_vec()), Some(b"right".to_vec()));
        client.send(&Connect { user, password, ..Connect::clean(V5, "door") }.bytes());
        client.next().body[1]
    };
    assert_eq!(attempt("192.0.2.1"), 0);
    server.answers(403, "");
    assert_eq!([attempt("192.0.2.2"), attempt("192.0.2.1")], [0x86, 0]);
    server.answers(503, "");
    assert_eq!(attempt("192.0.2.3"), 0x88);
}

#[test]
#[ignore = "e2e/test processes"]
fn zero_values_in_an_answer_leave_each_client_its_user_and_its_session() {
    let (server, _broker, address) = start("cache_seconds: 0", "");
    server.answers(200, r#"{"allow":true,"user":"","rules":null,"seconds":0}"#);
    let mut ann = login(address, "door", "ann", "right");
    ann.accepted();
    login(address, "door", "bob", "right").refused(0x87, 5);
    login(address, "nameless", "", "right").refused(0x86, 4);
    ann.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_server_for_emqx_gets_its_request_and_its_answers_are_obeyed() {
    let (server, _broker, address) = start("cache_seconds: 0, format: emqx", "");
    let attempt = |status, body: &str| {
        server.answers(status, body);
        login(address, "door", "ann", "right")
    };
    let acl = json!([
        { "permission": "allow", "action": "all", "topic": "home/${clientid}/#" },
        { "permission": "deny", "action": "all", "topic": "#" },
    ]);
    let mut ann = attempt(200, &json!({ "result": "allow", "is_superuser": false, "acl": acl }).to_string());
    ann.accepted();
    let expected = json!({ "username": "ann", "password": "right", "clientid": "door", "peerhost": "127.0.0.1" });
    assert_eq!(*server.last.lock().unwrap(), expected);
    assert_eq!((ann.subscribe("home/door/none", 0), ann.subscribe("home/window", 0)), (0, 0x87));
    for (id, topic, is_allowed) in [(1, "home/door/lock", true), (2, "home/window", false)] {
        ann.send(&publish(V5, 0x32, topic, id, &[], "x"));
        assert_eq!(ann.answered(PUBACK, id) < 0x80, is_allowed, "{topic}");
    }
    for (status, body, reason) in [(204, "", 0x87), (200, r#"{"result":"allow","is_superuser":true}"#, 0)] {
        let mut ann = attempt(status, body);
        ann.accepted();
        assert_eq!(ann.subscribe("#", 0), reason, "{status}");
    }
    let answers = [(503, ""), (200, r#"{"result":"deny"}"#), (503, ""), (200, r#"{"result":"ignore"}"#), (200, ALLOW)];
    assert_eq!(answers.map(|(status, body)| attempt(status, body).next().body[1]), [0, 0x86, 0x88, 0x86, 0x88]);

    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    let expiring = |at: u64| attempt(200, &json!({ "result": "allow", "expire_at": at }).to_string()).next().body[1];
    assert_eq!([expiring(now + 3600), expiring(now - 1)], [0, 0x86]);

    server.answers(204, "");
    let mut binary = Client::dial(address, V5);
    let (user, password) = (Some(b"ann".to_vec()), Some(vec![0xff]));
    binary.send(&Connect { user, password, ..Connect::clean(V5, "door") }.bytes());
    binary.refused(0x86, 4);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_unknown_field_of_a_rule_fails_the_login_until_it_is_listed_as_ignored() {
    let (server, broker, address) = start("cache_seconds: 0, format: emqx", "");
    let attempt = |field: &str| {
        let rule = json!({ "permission": "allow", "action": "all", "topic": "a", field: "1" });
        server.answers(200, &json!({ "result": "allow", "acl": [rule] }).to_string());
        login(address, "door", "ann", "right")
    };
    attempt("created_at").refused(0x88, 3);
    let log = || std::fs::read_to_string(broker.path("log")).unwrap();
    broker.until("the log names the setting", || log().contains("list it in auth.ignored_rule_fields"));

    let config = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
    let config = config.replace("auth: {", "auth: { ignored_rule_fields: [created_at, qos],");
    std::fs::write(broker.path("broker.yaml"), config).unwrap();
    assert_eq!(broker.call("POST /api/v1/reload", "").0, 200);
    // Connections go to the workers in turn.
    let workers = std::thread::available_parallelism().unwrap().get();
    broker.until("the workers have the setting", || (0..workers).all(|_| attempt("created_at").next().body[1] == 0));
    let mut ann = attempt("created_at");
    ann.accepted();
    assert_eq!((ann.subscribe("a", 0), ann.subscribe("b", 0)), (0, 0x87));
    attempt("ipaddr").refused(0x88, 3);
    let mut ann = attempt("qos");
    ann.accepted();
    assert_eq!((ann.subscribe("a", 0), ann.subscribe("a", 1)), (0x87, 1), "a known condition is never ignored");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_session_that_release_0_5_stored_under_a_token_belongs_to_the_user_of_that_token() {
    let token = |sub: &str, signature: &str| {
        format!("{}.{}.{signature}", encode(r#"{"alg":"HS256"}"#), encode(json!({"sub": sub}).to_string()))
    };
    let (web, plan, first) = (free_address(), Plan::new(1), token("ann", "first"));
    let (server, address) = (Server::start(web), plan.addresses[0]);
    let auth = format!("auth: {{ http: {{ url: 'http://{web}/', cache_seconds: 0 }} }}");
    let config = format!("{}data_dir: FOLDER/data\n{auth}", plan.config(0, 1));
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let dial = |client_id: &str, token: &str| {
        let (user, password) = (Some(token.into()), Some("any".into()));
        mqtt_test_support::client::dial(address, &Connect { user, password, ..Connect::kept(V5, client_id) })
    };
    let is_resumed = |client_id: &str, token: &str| {
        let mut client = dial(client_id, token);
        let is_present = client.accepted();
        client.disconnect();
        broker.until("it has left", || !broker.ask("GET /api/v1/sessions").contains(r#""connected":true"#));
        is_present
    };
    server.answers(200, &json!({"allow": true, "user": first}).to_string());
    assert!(!is_resumed("of-0.5", &first));
    server.answers(200, ALLOW);
    assert!(!is_resumed("of-0.6", &first));
    for client_id in ["of-0.5", "of-0.6"] {
        dial(client_id, &token("bob", "first")).refused(0x87, 5);
        assert!(is_resumed(client_id, &token("ann", "renewed")), "{client_id}");
    }
    let log = std::fs::read_to_string(broker.path("log")).unwrap();
    assert_eq!(
        log.matches(&first).count(),
        2,
        "only the first connection, which the server has named so, shows the token"
    );
    server.answers(200, &json!({"allow": true, "user": first}).to_string());
    dial("of-0.5", &first).refused(0x87, 5);
}
