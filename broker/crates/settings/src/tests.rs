//! What the two forms of a declaration accept. The operator's tests hold the schemas and what is rendered.

use serde_json::json;

use crate::bridge::{file, resource};

fn refusal(text: &str) -> String {
    serde_yaml::from_str::<file::MqttTarget>(text).err().expect(text).to_string()
}

#[test]
fn a_file_names_the_line_of_a_mistake_among_flattened_keys() {
    for (line, words) in [
        ("addPrefx: a", "unknown field `addPrefx`, expected one of `url`, `user`, `password`, `passwordFile`,"),
        ("passwordSecret: { name: a }", "unknown field `passwordSecret`"),
        ("rate: fast", "rate: invalid type"),
    ] {
        let said = refusal(&format!("url: mqtt://a\nretain: true\n{line}"));
        assert!(said.contains(words) && said.contains("at line 3"), "{said}");
    }
    assert!(refusal("url: mqtt://a\nrate: 1\nrate: 2").contains("duplicate field `rate`"));
    assert!(refusal("rate: 1").contains("missing field `url`"));
}

#[test]
fn a_file_keeps_the_text_of_a_number_among_flattened_keys() {
    let text = "{ url: 'mqtt://a', version: 5.0, password: 007 }";
    let broker = serde_yaml::from_str::<file::MqttTarget>(text).unwrap().broker;
    assert_eq!((broker.version.as_deref(), broker.password.as_deref()), (Some("5.0"), Some("007")));
}

/// The definition in the cluster may be newer than the operator.
#[test]
fn a_resource_ignores_unknown_fields_and_leaves_out_empty_ones() {
    let written = json!({"url": "postgres://db", "later": 1, "passwordFile": "/a", "columns": {}, "conflictKey": []});
    let read: resource::PostgresTarget = serde_json::from_value(written).unwrap();
    assert_eq!(json!(read), json!({"url": "postgres://db"}));
}
