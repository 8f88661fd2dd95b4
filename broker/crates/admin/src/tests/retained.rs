//! `/api/v1/retained`.

use super::*;

#[tokio::test]
async fn retained_messages_are_listed_page_by_page_shown_and_ended() {
    let address = start(healthy(), None).await;
    let (code, body) = ask(address, "GET /api/v1/retained?limit=1", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((code, &page["next"]), (200, &"a/b".into()), "{body}");
    let first = serde_json::json!({ "topic": "a/b", "qos": 1, "payload_bytes": 3, "expires_at_ms": 7 });
    assert_eq!(page["retained"], serde_json::json!([first]));
    let (_, body) = ask(address, "GET /api/v1/retained?after=a%2Fb", "").await;
    let page: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!((&page["retained"][0]["topic"], page["next"].is_null()), (&"c".into(), true), "{body}");
    for wrong in ["limit=0", "limit=1001", "limit=x", "filter=a%2F%23%2Fb", "filter=%24share%2Fg%2Fa", "filter="] {
        assert_eq!(ask(address, &format!("GET /api/v1/retained?{wrong}"), "").await.0, 400, "{wrong}");
    }
    assert_eq!(ask(address, "GET /api/v1/retained/a%2Fb", "").await, (200, "<b>".to_owned()));
    for (method, topic, code) in
        [("DELETE", "a%2Fb", 204), ("DELETE", "z", 404), ("GET", "z", 404), ("GET", "%23", 400), ("DELETE", "%ff", 400)]
    {
        let what = format!("{method} /api/v1/retained/{topic}");
        assert_eq!(ask(address, &what, "").await.0, code, "{what}");
    }
    let address = start(healthy(), Some("token")).await;
    assert_eq!(ask(address, "DELETE /api/v1/retained/a%2Fb", "").await.0, 401);
}
