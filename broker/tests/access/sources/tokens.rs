//! Tokens in the forms that back ends for other brokers issue.

use aws_lc_rs::hmac;
use serde_json::{Value, json};

use super::*;
use crate::access::token::{at, encode};

fn signed(secret: &str, name: &str, claims: &Value) -> String {
    let text = format!("{}.{}", encode(json!({"alg": name}).to_string()), encode(claims.to_string()));
    let function = if name == "HS512" { hmac::HMAC_SHA512 } else { hmac::HMAC_SHA256 };
    format!("{text}.{}", encode(hmac::sign(&hmac::Key::new(function, secret.as_bytes()), text.as_bytes())))
}

const WAIVED: &str = "any_issuer: true, any_audience: true";

#[test]
#[ignore = "e2e/test processes"]
fn a_token_as_user_name_reaches_the_check_of_topics_and_no_log() {
    let server = Server::start();
    let jwt = format!(
        "{WAIVED}, secret_file: FOLDER/secret, token_from: username, publish_claim: publ, subscribe_claim: subs"
    );
    let stage =
        Stage::start(&format!("sources: [{{ name: tokens, jwt: {{ {jwt} }} }}, {}]", backend(server.address, "")));
    server.answer("", DENY);
    let claims = json!({"sub": "ann", "exp": at(600), "publ": ["up/${username}"], "subs": ["down/#"]});
    let token = signed(SECRET, "HS256", &claims);
    stage.broker.ask("GET /api/v1/trace?client_id=door");
    let mut ann = stage.connect(Connect::clean(V5, "door"), &token);
    assert_eq!(
        ["up/ann", "down/a"].map(|topic| (may_publish(&mut ann, topic), ann.subscribe(topic, 0))),
        [(true, 0x87), (false, 0)]
    );
    assert_eq!(server.asked(&format!("{token} publish down/a")), 1);
    for (secret, name) in [("another", "HS256"), (SECRET, "HS512"), (SECRET, "none"), (SECRET, "RS256")] {
        assert_eq!(stage.login(&signed(secret, name, &claims), ""), 0x86, "{name}");
    }
    let basic =
        base64::Engine::encode(&base64::engine::general_purpose::STANDARD, signed("another", "HS256", &claims) + ":");
    let request = mqtt_test_support::http::Request::new("POST /api/v1/publish")
        .header("authorization", &format!("Basic {basic}"));
    assert_eq!(request.body(r#"{"topic": "a"}"#).send(stage.broker.admin).unwrap().status, 401);
    let listings = ["clients", "refusals", "users", "trace?client_id=door"]
        .map(|path| stage.broker.ask(&format!("GET /api/v1/{path}")));
    let shown = listings.concat() + &std::fs::read_to_string(stage.broker.path("log")).unwrap();
    assert!(shown.contains("(a token)") && shown.contains("\"ann\"") && !shown.contains("eyJ"), "{shown}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_token_for_emqx_is_bound_to_the_user_name_and_brings_its_lists() {
    let jwt = "secret_file: FOLDER/secret, user_from: connect, claims: { name: '${username}' }, require_expiry: false, acl_claim: acl";
    let stage = Stage::start(&format!("no_match: allow, sources: [{{ name: tokens, jwt: {{ {WAIVED}, {jwt} }} }}]"));
    let token = signed(SECRET, "HS256", &json!({"name": "ann", "acl": {"pub": ["a"], "sub": ["b"], "all": ["c"]}}));
    let expired = signed(SECRET, "HS256", &json!({"name": "ann", "exp": at(-600)}));
    assert_eq!([stage.login("bob", &token), stage.login("ann", &expired)], [0x86; 2]);
    let mut ann = stage.dial(Connect::clean(V5, "door"), "ann", &token);
    ann.accepted();
    assert_eq!(["a", "b", "c", "d"].map(|topic| may_publish(&mut ann, topic)), [true, false, true, false]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_public_key_in_pem_verifies_signatures_and_is_no_secret() {
    use rcgen::SigningKey as _;

    for (name, algorithm) in [("RS256", &rcgen::PKCS_RSA_SHA256), ("EdDSA", &rcgen::PKCS_ED25519)] {
        let (folder, key) = (tempfile::tempdir().unwrap(), rcgen::KeyPair::generate_for(algorithm).unwrap());
        std::fs::write(folder.path().join("key"), key.public_key_pem()).unwrap();
        let stage = Stage::start_in(
            folder,
            &format!("jwt: [{{ {WAIVED}, public_key_file: FOLDER/key, algorithms: [{name}] }}]"),
            "",
        );
        let [forged, mislabelled] =
            ["HS256", name].map(|name| signed(&key.public_key_pem(), name, &json!({"sub": "ann", "exp": at(600)})));
        let (text, _) = mislabelled.rsplit_once('.').unwrap();
        let valid = format!("{text}.{}", encode(key.sign(text.as_bytes()).unwrap()));
        assert_eq!([valid, forged, mislabelled].map(|token| stage.login("", &token)), [0, 0x86, 0x86], "{name}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_name_that_no_claim_proves_is_no_user_of_the_access_control_list() {
    let stage = Stage::start(&format!("jwt: [{{ {WAIVED}, secret_file: FOLDER/secret, user_from: connect }}]"));
    let token = signed(SECRET, "HS256", &json!({"exp": at(600)}));
    assert_eq!(["ann", "root"].map(|user| stage.login(user, &token)), [0, 0x86]);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_opaque_token_for_a_server_is_hidden_and_required() {
    let server = Server::start();
    let login = format!("login: {{ url: 'http://{}/', encoding: form }}", server.address);
    let stage = Stage::start(&format!(
        "sources: [{{ name: go, http: {{ format: status, headers: {{ Authorization: 'Bearer ${{username}}' }}, {login} }} }}]"
    ));
    server.answer("opaque-2", Some((401, "")));
    let _connected = stage.connect(Connect::clean(V5, "door"), "opaque-1");
    assert_eq!(
        ([stage.login("opaque-2", "x"), stage.login("", "x")], server.asked("content-length: 0")),
        ([0x86; 2], 2)
    );
    let shown = stage.broker.ask("GET /api/v1/clients") + &std::fs::read_to_string(stage.broker.path("log")).unwrap();
    assert!(shown.contains("client:door") && !shown.contains("opaque"), "{shown}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_that_outlives_its_token_loses_its_rules() {
    let jwt = "secret_file: FOLDER/secret, disconnect_at_expiry: false, clock_skew_seconds: 0, publish_claim: publ";
    let stage = Stage::start(&format!("jwt: [{{ {WAIVED}, {jwt} }}]"));
    let token = signed(SECRET, "HS256", &json!({"sub": "ann", "exp": at(6).to_string(), "publ": ["a"]}));
    let mut ann = stage.dial(Connect::clean(V5, "door"), "", &token);
    ann.accepted();
    assert!(may_publish(&mut ann, "a"));
    stage.broker.until("the rules have expired", || !may_publish(&mut ann, "a"));
}

#[test]
#[ignore = "e2e/test processes"]
fn follow_knows_the_rules_of_an_absent_clients_token_but_not_what_a_server_would_say() {
    let server = Server::start();
    let jwt = format!("{WAIVED}, secret_file: FOLDER/secret, rules_claim: rules");
    let stage = Stage::start(&format!("jwt: [{{ {jwt} }}]"));
    let token = signed(SECRET, "HS256", &json!({"sub": "ann", "exp": at(600), "rules": ["read plant/open/#"]}));
    let mut ann = stage.dial(Connect::kept(V5, "tablet"), "ann", &token);
    ann.accepted();
    assert_eq!(ann.subscribe("plant/#", 1), 1);
    stage.ctl_says("follow plant/oven", "reaches 0 subscribers and 0 queues. It is denied to 1 subscriber.");
    leave(&stage, ann);
    stage.ctl_says("follow plant/oven", "tablet: denied by the rules of its last login");
    stage.ctl_says("follow plant/open/door", "reaches 1 subscriber and");
    stage.ctl_says("why tablet", "Its subscription plant/# is denied in part");

    let stage = Stage::start(&format!("sources: [{}]", backend(server.address, "")));
    let mut bob = stage.connect(Connect::kept(V5, "tablet"), "bob");
    assert_eq!(bob.subscribe("plant/#", 1), 1);
    stage.ctl_says("follow plant/oven", "reaches 1 subscriber and");
    leave(&stage, bob);
    stage.ctl_says("follow plant/oven", "at least 0 subscribers and 0 queues. The rights of 1 subscriber are unknown.");
    stage.ctl_says("why tablet", "What it may read is unknown");
    assert_eq!(server.asked("bob subscribe"), 1);
}

/// Disconnects the client `tablet`, and waits until its shard knows.
fn leave(stage: &Stage, client: Client) {
    drop(client);
    let is_away = || stage.broker.call("GET /api/v1/client?client_id=tablet", "").1["session"]["connected"] == false;
    stage.broker.until("it is away", is_away);
}
