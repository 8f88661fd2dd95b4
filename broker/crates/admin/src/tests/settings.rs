//! Reloads, checks of a configuration, and the limits of queues.

use super::*;

#[tokio::test]
async fn a_reload_says_what_is_in_force_and_what_waits() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "POST /api/v1/reload", "").await;
    assert_eq!(code, 200);
    let json: serde_json::Value = serde_json::from_str(&body).unwrap();
    let none: [&str; 0] = [];
    let waits = ["data_dir"];
    let expected = serde_json::json!({"config_sha256": null, "users_sha256": null, "reloaded": ["limits"], "restart_needed": waits, "failed": none});
    assert_eq!(json, expected);

    let (code, body) = ask(address, "GET /api/v1/reload", "").await;
    let last: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &last["failed"][0]), (200, &serde_json::json!("acl")), "{body}");
}

#[tokio::test]
async fn a_configuration_is_checked_without_being_taken() {
    let address = start(healthy(), None).await;
    let check = async |text: &str| {
        let headers = format!("content-type: text/plain\r\ncontent-length: {}\r\n\r\n{text}", text.len());
        ask(address, "POST /api/v1/config/check", &headers).await
    };
    assert_eq!(check("good").await, (204, String::new()));
    let (code, body) = check("this").await;
    assert!(code == 422 && body.contains("this is bad"), "{code} {body}");
}

#[tokio::test]
async fn queues_are_set_for_the_cluster_and_what_is_wrong_is_named() {
    let address = start(healthy(), None).await;
    let set = async |body: &str| {
        let headers = format!("content-length: {}\r\n\r\n{body}", body.len());
        ask(address, "PUT /api/v1/queues", &headers).await
    };
    let (code, body) = ask(address, "GET /api/v1/queues", "").await;
    let by_default = r#"{"overflow":"drop_oldest","messages_max":100000,"bytes_max":67108864,"classes":[],"#;
    assert!(code == 200 && body.starts_with(by_default), "{code} {body}");
    let (code, body) = set(r#"{"overflow":"refuse","messages_max":7}"#).await;
    let changed = format!(r#"{{"overflow":"refuse","messages_max":7,"bytes_max":{},"#, mqtt_shard::limits::UNLIMITED);
    assert!(code == 200 && body.starts_with(&changed), "{code} {body}");
    for (wrong, named) in [
        (r#"{"overflow":"drop"}"#, "drop_oldest, drop_newest or refuse"),
        (r#"{"messages_max":0}"#, "queues.messages_max: 0: choose from 1"),
        (r#"{"classes":[{"name":"a"}]}"#, "set user, client_id or both"),
        (r#"{"per_shard":{"sessions_max":1}}"#, "queues.per_shard.sessions_max: 1: choose from 100"),
        (r#"{"bytes":1}"#, "bytes"),
    ] {
        let (code, body) = set(wrong).await;
        assert!(code == 422 && body.contains(named), "{code} {body}");
    }
}
