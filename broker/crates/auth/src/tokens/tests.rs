use mqtt_test_support::token::{TokenKey, encode, key_set};
use serde_json::json;

use super::*;
use crate::limits::{TOKEN_RULES_MAX, TOKEN_USER_BYTES_MAX, TOKEN_WAITING_BYTES_MAX};
use crate::sources::Subject;
use crate::{Acl, Client};

const NOW: u64 = 1_800_000_000;

fn settings() -> IssuerSettings {
    IssuerSettings {
        issuer: "https://login".to_owned(),
        audience: vec!["mqtt".to_owned()],
        audience_claim: None,
        keys: KeySource::File("keys".into()),
        algorithms: vec![Algorithm::RS256, Algorithm::ES256],
        user_claim: "sub".to_owned(),
        user_prefix: String::new(),
        rules_claim: Some("mqtt".to_owned()),
        known_users: false,
        clock_skew: Duration::from_secs(30),
        ..IssuerSettings::default()
    }
}

fn issuer(settings: IssuerSettings, keys: &str) -> Arc<Issuer> {
    let issuer = Issuer::new(settings);
    issuer.set_keys(Arc::new(KeySet::parse(keys.as_bytes()).unwrap()));
    Arc::new(issuer)
}

fn login([issuer]: &[Arc<Issuer>; 1], token: &[u8], now: u64) -> Option<Result<Login, Refusal>> {
    super::login(issuer, token, Values::of(&Subject::new(Some("ann"), "door", None)), now)
}

fn claims() -> Value {
    json!({"iss": "https://login", "aud": "mqtt", "sub": "ann", "exp": NOW + 100})
}

/// The claims with one changed, or removed by null.
fn with(name: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[name] = value;
    claims.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    claims
}

#[test]
fn a_valid_token_names_its_user_and_brings_its_rules() {
    let key = TokenKey::new("one");
    let issuers = [issuer(IssuerSettings { user_prefix: "acme:".to_owned(), ..settings() }, &key_set(&[&key]))];
    let login = |claims: &Value| login(&issuers, key.sign(claims).as_bytes(), NOW).unwrap();
    let ann = login(&with("mqtt", json!(["readwrite %u/#", "deny acme:ann/safe"]))).unwrap();
    assert_eq!((&*ann.user, ann.valid_for), ("acme:ann", Duration::from_secs(130)));
    let (acl, granted) = (Acl::default(), ann.granted.as_deref());
    let client = Client { user: Some(&ann.user), client_id: "c", granted };
    assert!(acl.may_publish(client, "acme:ann/door") && !acl.may_publish(client, "acme:ann/safe"));
    assert!(
        !acl.may_publish(client, "bob/door") && !acl.may_publish(Client { granted: None, ..client }, "acme:ann/door")
    );
    assert!(login(&with("aud", json!(["other", "mqtt"]))).is_ok());
    assert!(login(&with("exp", json!(NOW as f64 - 10.5))).is_ok(), "within the clock skew");
}

#[test]
fn a_hostile_token_is_refused_and_the_reason_is_known() {
    let (key, other) = (TokenKey::new("one"), TokenKey::new("one"));
    let issuers = [issuer(settings(), &key_set(&[&key]))];
    let why = |token: &str| login(&issuers, token.as_bytes(), NOW).unwrap().unwrap_err().why;
    for (name, value, word) in [
        ("iss", json!("https://evil"), "issuer"),
        ("iss", json!(null), "issuer"),
        ("aud", json!("other"), "audience"),
        ("aud", json!(["mqtt2"]), "audience"),
        ("aud", json!(null), "audience"),
        ("exp", json!(NOW - 30), "expired"),
        ("exp", json!(-1), "expired"),
        ("exp", json!("never"), "exp"),
        ("exp", json!(null), "exp"),
        ("nbf", json!(NOW + 31), "not valid yet"),
        ("nbf", json!("x"), "not valid yet"),
        ("sub", json!(""), "user name"),
        ("sub", json!(["ann"]), "user name"),
        ("sub", json!("a\nb"), "user name"),
        ("sub", json!("a".repeat(TOKEN_USER_BYTES_MAX + 1)), "too long"),
        ("mqtt", json!("everything #"), "rules"),
        ("mqtt", json!("[\"read a\""), "rules"),
        ("mqtt", json!({"read": "#"}), "rules"),
        ("mqtt", json!(["everything #"]), "rules"),
        ("mqtt", json!(vec!["read a"; TOKEN_RULES_MAX + 1]), "rules"),
    ] {
        let why = why(&key.sign(&with(name, value.clone())));
        assert!(why.contains(word), "{name} {value}: {why}");
    }

    let good = key.sign(&claims());
    let (signed, signature) = good.rsplit_once('.').unwrap();
    let (header, _) = signed.split_once('.').unwrap();
    let header_of = |value: Value| encode(value.to_string());
    let root = encode(with("sub", json!("root")).to_string());
    // HMAC with the public key, which everybody knows, as the secret.
    let secret = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, key_set(&[&key]).as_bytes());
    let by_secret = format!("{}.{root}", header_of(json!({"alg": "HS256", "kid": "one"})));
    let tag = encode(aws_lc_rs::hmac::sign(&secret, by_secret.as_bytes()));
    for (token, word) in [
        (other.sign(&claims()), "signature"),
        (format!("{header}.{root}.{signature}"), "signature"),
        (format!("{signed}."), "signature"),
        (format!("{}.{root}.", header_of(json!({"alg": "none"}))), "algorithm"),
        (format!("{}.{root}.", header_of(json!({"alg": "None", "kid": "one"}))), "algorithm"),
        (format!("{by_secret}.{tag}"), "algorithm"),
        (key.sign_as(&json!({"alg": "ES384", "kid": "one"}), &claims()), "algorithm"),
        (key.sign_as(&json!({"alg": "RS256", "kid": "one"}), &claims()), "signature"),
        (key.sign_as(&json!({"alg": "ES256", "kid": "two"}), &claims()), "key"),
        (key.sign_as(&json!({"alg": "ES256", "crit": ["exp"]}), &claims()), "critical"),
    ] {
        let why = why(&token);
        assert!(why.contains(word), "{token}: {why}");
    }
    for password in ["", "secret", "a.b.c", "..", &format!("{good}.x.y"), "eyJhbGciOiJub25lIn0.W10."] {
        assert!(login(&issuers, password.as_bytes(), NOW).is_none(), "{password:?} is not a token");
    }
}

#[test]
fn claims_are_found_where_providers_put_them() {
    let key = TokenKey::new("one");
    let login = |settings: IssuerSettings, claims: &Value| {
        login(&[issuer(settings, &key_set(&[&key]))], key.sign(claims).as_bytes(), NOW).unwrap()
    };
    let rules = json!(["readwrite a/#", "deny a/safe"]);
    for (path, name, value, allowed) in [
        ("resource_access.mqtt.roles", "resource_access", json!({"mqtt": {"roles": rules}}), [true, false]),
        ("access.my.app.roles", "access", json!({"my": {}, "my.app": {"roles": rules}}), [true, false]),
        ("https://example.com/mqtt", "https://example.com/mqtt", rules.clone(), [true, false]),
        ("https://example.com/app.mqtt", "https://example.com/app", json!({"mqtt": rules}), [true, false]),
        ("custom:mqtt", "custom:mqtt", json!("readwrite a/#"), [true, true]),
        ("custom:mqtt", "custom:mqtt", json!("readwrite a/#\r\ndeny a/safe\n"), [true, false]),
        ("custom:mqtt", "custom:mqtt", json!(rules.to_string()), [true, false]),
        ("custom:mqtt", "custom:mqtt", json!(""), [false, false]),
        ("access.mqtt.roles", "access", json!({"other": {"roles": rules}}), [false, false]),
    ] {
        let settings = IssuerSettings { rules_claim: Some(path.to_owned()), ..settings() };
        let granted = login(settings, &with(name, value.clone())).unwrap().granted;
        let client = Client { user: Some("ann"), client_id: "c", granted: granted.as_deref() };
        assert_eq!(["a/b", "a/safe"].map(|topic| Acl::default().may_publish(client, topic)), allowed, "{value}");
    }

    let of_pod = with("kubernetes.io", json!({"pod": {"name": "lamp"}}));
    let by_pod = IssuerSettings { user_claim: "kubernetes.io.pod.name".to_owned(), ..settings() };
    assert_eq!(&*login(by_pod, &of_pod).unwrap().user, "lamp");

    for (path, more, is_accepted) in [
        (None, json!({"token_use": "access", "client_id": "mqtt"}), true),
        (None, json!({"token_use": "access", "client_id": "other"}), false),
        (None, json!({"token_use": "access", "client_id": "mqtt", "aud": "other"}), false),
        (None, json!({"client_id": "mqtt"}), false),
        (Some("client_id"), json!({"client_id": "mqtt", "aud": "other"}), true),
        (Some("app.ids"), json!({"app": {"ids": ["other", "mqtt"]}}), true),
        (Some("azp"), json!({"aud": "mqtt", "token_use": "access", "client_id": "mqtt"}), false),
    ] {
        let mut claims = with("aud", json!(null));
        claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let settings = IssuerSettings { audience_claim: path.map(str::to_owned), ..settings() };
        assert_eq!(login(settings, &claims).is_ok(), is_accepted, "{path:?} {more}");
    }
}

#[test]
fn logins_wait_for_a_request_that_began_after_them_and_leave_room_for_other_addresses() {
    let [old, new] = ["old", "new"].map(TokenKey::new);
    let keys = KeySource::Url { url: String::new(), ca_file: None, refresh: Duration::MAX };
    let issuers = [issuer(IssuerSettings { keys, ..settings() }, &key_set(&[&old]))];
    let missing = |token: String| login(&issuers, token.as_bytes(), NOW).unwrap().unwrap_err().missing_key;
    assert!(missing(TokenKey::new("old").sign(&claims())).is_none(), "forged");
    assert!(missing(new.sign(&with("exp", json!(1)))).is_none(), "expired");
    assert!(missing(new.sign_as(&json!({"alg": "ES256"}), &claims())).is_some(), "without a key id");

    let (resumed, results) = std::sync::mpsc::channel();
    let wait_with = |key: MissingKey, name: &'static str, host: u8, bytes: usize| {
        let resumed = resumed.clone();
        let resume = move |is_up_to_date| resumed.send((name, is_up_to_date)).unwrap();
        key.wait(Some([192, 0, 2, host].into()), bytes, Box::new(resume));
    };
    let unknown = || missing(TokenKey::new("unknown").sign(&claims())).unwrap();
    let wait = |name, host, bytes| wait_with(unknown(), name, host, bytes);
    let end_fetch = |key: Option<&TokenKey>| {
        issuers[0].end_fetch(key.map(|key| KeySet::parse(key_set(&[key]).as_bytes()).unwrap()))();
        results.try_iter().collect::<Vec<_>>()
    };
    wait("before", 1, 0);
    issuers[0].begin_fetch();
    wait("meanwhile", 1, 0);
    assert_eq!(end_fetch(Some(&old)), [("before", true)]);
    issuers[0].begin_fetch();
    wait("last", 1, 0);
    let overtaken = unknown();
    assert_eq!(end_fetch(Some(&new)), [("meanwhile", true), ("last", true)]);
    wait_with(overtaken, "overtaken", 1, 0);
    assert_eq!(results.try_recv(), Ok(("overtaken", true)));

    wait("gives its share back", 1, TOKEN_WAITING_BYTES_MAX / 2);
    issuers[0].begin_fetch();
    assert_eq!(end_fetch(Some(&new)), [("gives its share back", true)]);
    wait("half", 1, TOKEN_WAITING_BYTES_MAX / 2);
    wait("more", 1, 0);
    wait("other", 2, 0);
    assert_eq!(end_fetch(None), [("more", false), ("half", false), ("other", false)]);
    wait("after the failure", 1, 0);
    assert_eq!(results.try_recv(), Ok(("after the failure", false)));
}

#[test]
fn keys_that_sign_nothing_are_left_out() {
    let key = TokenKey::new("one").public();
    let parse = |keys: Value| KeySet::parse(json!({"keys": keys}).to_string().as_bytes());
    let secret = json!({"kty": "oct", "k": "c2VjcmV0", "kid": "one"});
    let mut for_encryption = key.clone();
    for_encryption["use"] = json!("enc");
    assert_eq!(parse(json!([key, secret, for_encryption, 7])), parse(json!([key])));
    for no_set in ["<html>", "{}", r#"{"keys": null}"#, r#"{"error": "overloaded"}"#] {
        assert!(KeySet::parse(no_set.as_bytes()).is_err(), "{no_set}");
    }
}

#[test]
fn a_key_is_gone_once_a_well_formed_set_lacks_it() {
    let [old, other] = ["old", "other"].map(|id| TokenKey::new(id).public());
    let parse = |keys: Value| KeySet::parse(json!({"keys": keys}).to_string().as_bytes()).unwrap();
    let fingerprint = parse(json!([old])).keys[0].fingerprint;
    let (mut renamed, mut for_encryption) = (old.clone(), old.clone());
    (renamed["kid"], for_encryption["use"]) = (json!("renamed"), json!("enc"));
    let issuer = Issuer::new(settings());
    assert!(issuer.has_key(fingerprint), "nothing is known yet");
    for (keys, is_there) in [
        (json!([]), false),
        (json!([for_encryption]), false),
        (json!([TokenKey::new("old").public()]), false),
        (json!(vec![other.clone(); 100]), false),
        (json!([vec![other; 100], vec![renamed]].concat()), true),
    ] {
        issuer.end_fetch(Some(parse(json!([old]))))();
        issuer.end_fetch(None)();
        assert!(issuer.has_key(fingerprint), "a failed request withdraws nothing");
        issuer.end_fetch(Some(parse(keys.clone())))();
        assert_eq!(issuer.has_key(fingerprint), is_there, "{keys}");
    }
}

/// A token of another tool (OpenSSL), whose claims are for nobody here.
#[test]
fn rsa_signatures_are_verified() {
    let keys = json!({"keys": [{"kty": "RSA", "e": "AQAB", "n": "lVj8eB2DfHOWSzjG_a8h4kpjzTUk0OTMLnQtz9nAFdb3Rrh4ayxvfk3hBrXvKAy5BgZvDTbWTIpifz6Bd3SMM-7Ym44MXxBwJESNgXudm-tkNLFv3oCsgRNOb-AaZekadIa84SHn4_yEIbI2MiWJmPFc6hMrRiXEKg5iwYfbx07fGbOpHAgfoqi8d1r-hR545AmXDb5VHKZon3sQnyspCh6TiyzHE7Lwi928g8y19BtYrz_SttJjShBiqc7M7v0Vbd9R9oSixacCqdsA5inhsUVsGNYbY831mGXz-HDTPIwp4jDcf84DbG16ElG5Lf-LoTOQVlUOpADAwcY3JOaYRQ"}]});
    let issuers = [issuer(IssuerSettings { issuer: "joe".to_owned(), ..settings() }, &keys.to_string())];
    let signed = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLCJleHAiOjEzMDA4MTkzODB9";
    let signature = "ULy7BhSw-ytk6kvJkcVn8RwLyalEzNCrT9HUcOcvZsxnDfY6bmRiICiI2bN9ipTZPbsPkllwBh3BJg_PMipZy2csQvBhZjZdPu0JKCHJRlZ6tS7E6fDNdSs-0ZUHDYmT0ht7DBDSZZi9tE8keCx9kzWAKCD_DxcWikMnmBwYzTaD8XDz6iFNNO5DW1S7HxzaopPhWOhBbnNYIrgXUUhKxfVjCRacpE4QwbfUwT9-LZesYKu__2LedV4CWxyKh_5MnNRnV1m6duXIULBKRSywrkXruq4bRvh6b485ADtPU1guWk6RDYBNkfT_WBwttdq5kxqKpEsqDwWcST-dlGLbog";
    let why = |token: String| login(&issuers, token.as_bytes(), NOW).unwrap().unwrap_err().why;
    assert!(why(format!("{signed}.{signature}")).contains("audience"), "the signature is right");
    assert!(why(format!("{signed}.V{}", &signature[1..])).contains("signature"));
}
