//! Signed tokens as passwords: keys in a file and on a server, hostile tokens, and what happens when a token expires.

use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use mqtt_test_support::broker::passwd;
use mqtt_test_support::http::{read_request, respond};
use serde_json::{Value, json};

use crate::access::broker::{Broker, free_address};
use crate::access::client::dial;
use crate::access::token::{TokenKey, at, key_set};
use crate::access::wire::*;

const METHOD: &str = "OAUTH2-JWT";

fn claims(user: &str, seconds: i64) -> Value {
    json!({"iss": "https://login", "aud": ["mqtt"], "sub": user, "exp": at(seconds)})
}

fn by_password(version: Version, client_id: &str, user: Option<&str>, password: &str) -> Connect {
    let (user, password) = (user.map(|user| user.as_bytes().to_vec()), Some(password.as_bytes().to_vec()));
    Connect { user, password, ..Connect::clean(version, client_id) }
}

/// Whether the last refusal of a client has these words.
fn was_refused_for(broker: &Broker, client_id: &str, words: &str) -> bool {
    broker.ask(&format!("GET /api/v1/refusals?client_id={client_id}")).contains(words)
}

#[test]
#[ignore = "e2e/test processes"]
fn a_token_is_a_password_and_hostile_ones_are_refused_alike() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    let (key, other) = (TokenKey::new("one"), TokenKey::new("one"));
    std::fs::write(folder.path().join("keys"), key_set(&[&key])).unwrap();
    std::fs::write(folder.path().join("acl"), "user ann\ntopic readwrite home/#\nuser bob\ntopic readwrite home/#\n")
        .unwrap();
    passwd(&folder.path().join("users"), "bob", "secret", &[]);
    let config = format!(
        "auth:\n  password_file: FOLDER/users\n  acl_file: FOLDER/acl\n  jwt: [{{ issuer: \"https://login\", audience: [mqtt], \
         jwks_file: FOLDER/keys, rules_claim: rules, clock_skew_seconds: 0 }}]\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let broker = Broker::start(folder, &config);

    let token = key.sign(&claims("ann", 600));
    dial(address, &by_password(V3, "old", Some("anything"), &token)).accepted();
    let mut ann = dial(address, &by_password(V5, "new", None, &token));
    ann.accepted();
    assert_eq!((ann.subscribe("home/door", 1), ann.subscribe("cellar", 1)), (1, 0x87));
    dial(address, &by_password(V5, "bob", Some("bob"), "secret")).accepted();

    // Rules of the token, for a user whom no file knows.
    let mut granted = claims("guest", 600);
    granted["rules"] = json!(["read news/#"]);
    let mut guest = dial(address, &by_password(V5, "guest", None, &key.sign(&granted)));
    guest.accepted();
    assert_eq!((guest.subscribe("news/today", 0), guest.subscribe("home/door", 0)), (0, 0x87));

    let mut for_others = claims("ann", 600);
    for_others["aud"] = json!("other");
    for (client_id, hostile, words) in [
        ("expired", key.sign(&claims("ann", -1)), "has expired"),
        ("audience", key.sign(&for_others), "another audience"),
        ("forged", other.sign(&claims("ann", 600)), "signature is wrong"),
        ("none", key.sign_as(&json!({"alg": "none"}), &claims("ann", 600)), "algorithm"),
        ("secret", key.sign_as(&json!({"alg": "HS256"}), &claims("ann", 600)), "algorithm"),
    ] {
        // Byte for byte what a wrong password gets.
        let mut client = dial(address, &by_password(V5, client_id, Some(client_id), &hostile));
        client.expect(&[0x20, 3, 0, 0x86, 0]);
        client.end();
        broker.until("the reason is known", || was_refused_for(&broker, client_id, words));
    }
    dial(address, &by_password(V3, "older", Some("older"), &other.sign(&claims("ann", 600)))).refused(0x86, 4);
    dial(address, &by_password(V5, "wrong", Some("ann"), "wrong")).expect(&[0x20, 3, 0, 0x86, 0]);

    // A new key, and the old one is gone.
    std::fs::write(broker.path("keys"), key_set(&[&other])).unwrap();
    assert!(broker.ask("POST /api/v1/reload").contains("keys of https://login"));
    dial(address, &by_password(V5, "late", None, &token)).refused(0x86, 4);
    ann.ended(0x87);
    let mut ann = dial(address, &by_password(V5, "early", None, &other.sign(&claims("ann", 600))));
    ann.accepted();
    // An issuer that is not accepted any more takes its clients along.
    let path = broker.path("broker.yaml");
    let config = std::fs::read_to_string(&path).unwrap().replace("\"https://login\"", "\"https://new\"");
    std::fs::write(&path, config).unwrap();
    broker.ask("POST /api/v1/reload");
    ann.ended(0x87);
}

#[test]
#[ignore = "e2e/test processes"]
fn an_expired_token_ends_the_connection_unless_a_new_one_comes() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    let key = TokenKey::new("one");
    std::fs::write(folder.path().join("keys"), key_set(&[&key])).unwrap();
    let config = format!(
        "auth: {{ no_match: allow, jwt: [{{ issuer: \"https://login\", audience: [mqtt], jwks_file: FOLDER/keys, clock_skew_seconds: 0 }}] }}\n\
         listeners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let _broker = Broker::start(folder, &config);
    let by_method = |client_id: &str, token: &str| {
        Connect::clean(V5, client_id).with(&string(AUTH_METHOD, METHOD)).with(&string(AUTH_DATA, token))
    };
    let renew = |token: &str| {
        let raw = [string(AUTH_METHOD, METHOD), string(AUTH_DATA, token)].concat();
        packet(0xf0, &[&[0x19][..], &properties(V5, &raw)].concat())
    };
    let short = |user: &str| key.sign(&claims(user, 8));

    let mut plain = dial(address, &by_password(V5, "plain", None, &short("ann")));
    let mut renewed = dial(address, &by_method("renewed", &short("ann")));
    let mut impostor = dial(address, &by_method("impostor", &short("ann")));
    for client in [&mut plain, &mut renewed, &mut impostor] {
        client.accepted();
    }
    renewed.send(&renew(&key.sign(&claims("ann", 600))));
    let answer = renewed.next();
    assert_eq!((answer.first, answer.body.first()), (0xf0, Some(&0)), "{answer:?}");
    impostor.send(&renew(&key.sign(&claims("bob", 600))));
    impostor.ended(0x87);

    plain.ended(0xa0);
    renewed.nothing();
}

/// Serves a key set that can be exchanged.
fn key_server(address: SocketAddr) -> Arc<Mutex<String>> {
    let served = Arc::new(Mutex::new(String::new()));
    let listener = TcpListener::bind(address).unwrap();
    let keys = served.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            read_request(&stream);
            let keys = keys.lock().unwrap().clone();
            respond(stream, if keys.is_empty() { "500 Down" } else { "200 OK" }, keys);
        }
    });
    served
}

#[test]
#[ignore = "e2e/test processes"]
fn keys_are_fetched_again_when_a_token_has_a_new_one_and_a_dead_server_takes_none_away() {
    let (address, web) = (free_address(), free_address());
    let (old, new) = (TokenKey::new("old"), TokenKey::new("new"));
    let served = key_server(web);
    *served.lock().unwrap() = key_set(&[&old]);
    let config = format!(
        "auth: {{ no_match: allow, jwt: [{{ issuer: \"https://login\", audience: [mqtt], jwks_url: \"http://{web}/keys\" }}] }}\n\
         listeners: [{{ url: \"mqtt://{address}\" }}]"
    );
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let gets_in = |key: &TokenKey| {
        let mut client = dial(address, &by_password(V5, "c", None, &key.sign(&claims("ann", 600))));
        client.next().body[1] == 0
    };
    broker.until("the key was fetched", || gets_in(&old));
    *served.lock().unwrap() = key_set(&[&new]);
    broker.until("the new key was fetched", || gets_in(&new));
    assert!(!gets_in(&old));
    served.lock().unwrap().clear();
    broker.until("the server was asked in vain", || {
        gets_in(&old);
        std::fs::read_to_string(broker.path("log")).unwrap().contains("cannot fetch the keys")
    });
    assert!(gets_in(&new));
}
