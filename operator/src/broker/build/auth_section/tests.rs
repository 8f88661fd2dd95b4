//! Sources in the configuration file, in the pods, and beside the operator's own access control list.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    broker::build::{config_map::SECRETS_DIR, config_text, tests::assert_snapshot},
    fixtures::{Draft, valid},
};

const SPEC: &str = include_str!("sources.yaml");

#[test]
fn every_field_of_a_source_arrives() {
    assert_snapshot("sources.yaml", &serde_yaml::to_string(&Draft::of(SPEC).build().config_map).unwrap());
}

#[test]
fn the_settings_for_the_behaviour_of_0_6_arrive() {
    let source = "{name: a, http: {format: Emqx, topics: {url: 'https://a/'}, errorPagesDeny: true}}";
    let built = Draft::of(&format!("auth: {{suspensionSeconds: 0, sources: [{source}]}}")).build();
    let config = config_text(&built.config_map).unwrap();
    assert!(config.contains("suspension_seconds: 0") && config.contains("error_pages_deny: true"), "{config}");
}

#[test]
fn each_file_is_mounted_and_looked_for() {
    let built = Draft::of(SPEC).build();
    let words = config_text(&built.config_map).unwrap().split_whitespace();
    let mut files: BTreeSet<&str> = words.filter(|word| word.starts_with(SECRETS_DIR)).collect();
    assert_eq!(files.len(), 10);
    for (secret, keys) in valid(SPEC).spec.named_secrets() {
        assert!(json!(built.stateful_set).to_string().contains(&format!("{SECRETS_DIR}/{secret}\"")), "{secret}");
        assert!(keys.iter().all(|key| files.remove(format!("{SECRETS_DIR}/{secret}/{key}").as_str())), "{secret}");
    }
    assert_eq!(files, BTreeSet::new());
}

#[test]
fn only_another_secret_restarts_brokers() {
    let hash = |spec: &str| Draft::of(spec).plan.restart_hash;
    assert_eq!(hash("auth: {noMatch: Allow, sources: [{name: a, rules: []}]}"), hash("{}"));
    assert_eq!(hash(&SPEC.replace("key: value", "key: other").replace("//backend", "//other")), hash(SPEC));
    assert_ne!(hash(&SPEC.replace("secretName: hmac", "secretName: other")), hash(SPEC));
}

#[test]
fn the_operators_rules_leave_anonymous_clients_to_the_sources() {
    for (auth, is_open) in [("{}", true), ("{sources: [{name: a, rules: []}]}", false), ("{noMatch: Deny}", false)] {
        let spec = format!("{{listeners: [{{name: a, type: mqtt, allowAnonymous: true}}], auth: {auth}}}");
        let files = Draft::of(&spec).build().users.remove(0).data.unwrap();
        let acls = std::str::from_utf8(&files["acls"].0).unwrap();
        assert_eq!(acls.starts_with("user mqtt\n"), !is_open, "{acls}");
        assert!(!acls.contains("deny") && !acls.contains("pattern"), "{acls}");
    }
}

#[test]
fn tokens_and_a_login_server_reach_the_brokers_beside_the_users_with_passwords() {
    let spec = "{auth: {
        aclMode: Strict, ignoredRuleFields: [created_at],
        jwt: [{issuer: 'https://a/', audience: [mqtt], jwksSecret: {name: keys}, algorithms: [EdDSA], rulesClaim: mqtt,
               audienceClaim: azp},
              {issuer: b, audience: [mqtt], jwksUrl: 'https://b/keys', caSecret: {name: b, key: root}, refreshSeconds: 60}],
        http: {url: 'https://accounts/', tokenSecret: {name: accounts}, cacheSeconds: 0, withoutAnswer: AllowKnown,
               knownSeconds: 600}}}";
    let built = Draft::of(spec).build();
    let config: Value = serde_yaml::from_str(config_text(&built.config_map).unwrap()).unwrap();
    let expected = json!({
        "password_file": "/etc/mqtt-broker/users/passwords", "acl_file": "/etc/mqtt-broker/users/acls",
        "acl_mode": "strict", "ignored_rule_fields": ["created_at"],
        "jwt": [
            {"issuer": "https://a/", "audience": ["mqtt"], "jwks_file": "/etc/mqtt-broker/secrets/keys/jwks.json",
             "algorithms": ["EdDSA"], "rules_claim": "mqtt", "audience_claim": "azp"},
            {"issuer": "b", "audience": ["mqtt"], "jwks_url": "https://b/keys", "jwks_refresh_seconds": 60,
             "jwks_ca_file": "/etc/mqtt-broker/secrets/b/root"},
        ],
        "http": {"url": "https://accounts/", "token_file": "/etc/mqtt-broker/secrets/accounts/token",
                 "cache_seconds": 0, "without_answer": "allow_known", "known_seconds": 600},
    });
    assert_eq!(config["auth"], expected);
    let set = serde_yaml::to_string(&built.stateful_set).unwrap();
    for secret in ["keys", "b", "accounts"] {
        assert!(set.contains(&format!("mountPath: /etc/mqtt-broker/secrets/{secret}\n")), "{secret}: {set}");
    }
}
