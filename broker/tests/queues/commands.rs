//! Commands as a back end and its support use them: the declaration, ids, cancelling, and the search for receipts.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use mqtt_test_support::http::Request;
use serde_json::{Value, json};

use super::scene::{Scene, call, declare, succeeds, take, text_of, until_figure};
use super::*;

const DECLARE: &str =
    "queue declare receipts --receipts-of cmd/# --latest-only cmd/+/limit --group billing --keep-seconds 3600";

/// Leaves a persistent session of MQTT 3.1.1 that subscribes to its own commands, and to those for all.
fn enrol(scene: &Scene, client_id: &str) {
    let mut device = scene.connect(&Connect::kept(V3, client_id));
    for filter in [format!("cmd/{client_id}/#").as_str(), "cmd/all/#"] {
        assert_eq!(device.subscribe(filter, 1), 1);
    }
    device.disconnect();
}

#[track_caller]
fn send(broker: &Broker, topic: &str, id: &str) {
    let (status, answer) =
        broker.call("POST /api/v1/publish", &json!({ "topic": topic, "payload": id, "command_id": id }).to_string());
    assert_eq!(status, 200, "{answer}");
}

/// The receipts that a query finds, page by page.
#[track_caller]
fn receipts(broker: &Broker, query: &str) -> Vec<Value> {
    let (mut all, mut after) = (Vec::new(), String::new());
    loop {
        let (status, page) = broker.call(&format!("GET /api/v1/receipts?{query}&after={after}"), "");
        assert!(status == 200 && page["searched"]["complete"] == page["next"].is_null(), "{page}");
        all.extend_from_slice(page["receipts"].as_array().unwrap());
        let Some(next) = page["next"].as_str() else { return all };
        assert_ne!(next, after, "the search does not advance");
        after = next.to_owned();
    }
}

/// Waits until a query finds exactly these ids and outcomes, the oldest first.
#[track_caller]
fn until_found(broker: &Broker, query: &str, expected: &[&str]) {
    let (deadline, text) = (Instant::now() + PATIENCE, |value: &Value| value.as_str().unwrap().to_owned());
    loop {
        let found = receipts(broker, query).into_iter().rev();
        let found = Vec::from_iter(found.map(|one| text(&one["id"]) + " " + &text(&one["outcome"])));
        if found == expected {
            return;
        }
        assert!(Instant::now() < deadline, "{query}: {found:?} instead of {expected:?}");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[track_caller]
fn ctl_fails(broker: &Broker, line: &str, words: &str) {
    let ran = broker.ctl(line.split(' ')).output().unwrap();
    let said = String::from_utf8(ran.stderr).unwrap();
    assert!(!ran.status.success() && said.contains(words), "{line}: {said}");
}

#[track_caller]
fn is_refused((status, answer): (u16, Value), words: &str) {
    assert!(status == 400 && answer["error"].as_str().unwrap().contains(words), "{words}: {status} {answer}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_declaration_is_shown_and_a_wrong_one_names_its_key() {
    let scene = Scene::start();
    ctl_fails(&scene.broker, "receipts", "no message queue collects receipts");
    let shown = scene.ctl(DECLARE);
    assert!(shown.contains("stores: receipts\nreceipts of: cmd/#\nlatest only: cmd/+/limit\n"), "{shown}");
    let declared = succeeds(&scene.broker, "GET", "receipts", "")["declaration"].take();
    assert_eq!(declared["receipts"], json!({ "of": ["cmd/#"], "latest_only": ["cmd/+/limit"] }));
    assert_eq!(succeeds(&scene.broker, "PUT", "receipts", &declared.to_string())["declaration"], declared);
    let of_resource = json!({ "receipts": { "of": ["cmd/#"], "latestOnly": ["cmd/+/limit"] } }).to_string();
    assert_eq!(succeeds(&scene.broker, "PUT", "other", &of_resource)["declaration"]["receipts"], declared["receipts"]);

    for (declaration, words) in [
        (json!({ "receipts": {} }), "`of`"),
        (json!({ "filters": ["$SYS/receipts/#"] }), "--receipts-of"),
        (json!({ "receipts": { "of": [] } }), "receipts.of"),
        (json!({ "receipts": { "of": ["a", "a/#/b"] } }), "receipts.of[1]"),
        (json!({ "receipts": { "of": ["$SYS/#"] } }), "receipts.of[0]"),
        (json!({ "receipts": { "of": ["a/#"], "latest_only": ["b"] } }), "receipts.latest_only[0]"),
        (json!({ "receipts": { "of": ["a/#"], "latest": ["a"] } }), "receipts.latest: unknown field"),
        (json!({ "receipts": { "of": ["a"] }, "dead_letters": true }), "dead_letters"),
        (json!({ "receipts": { "of": ["a"] }, "messages_max": 100 }), "drop_oldest"),
    ] {
        is_refused(call(&scene.broker, "PUT", "wrong", &declaration.to_string()), words);
    }
    ctl_fails(&scene.broker, "queue delete receipts", "would never get their outcome");
    scene.ctl("queue delete receipts --yes --discard");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_declaration_without_receipts_gives_up_outcomes_only_with_discard() {
    let scene = Scene::start();
    scene.ctl(DECLARE);
    enrol(&scene, "cp-7");
    send(&scene.broker, "cmd/cp-7/unlock", "1");
    let without = "queue declare receipts --filter cmd/# --group billing --keep-seconds 3600";
    ctl_fails(&scene.broker, without, "receipts: it is left out");
    scene.ctl("cancel cmd/cp-7/unlock 1");
    until_found(&scene.broker, "id=1", &["1 queued", "1 cancelled"]);
    assert!(!scene.ctl(&format!("{without} --discard")).contains("receipts of:"));
}

#[test]
#[ignore = "e2e/test processes"]
fn support_finds_each_outcome_also_after_a_restore() {
    let scene = Scene::start();
    scene.ctl(DECLARE);
    enrol(&scene, "cp-7");
    send(&scene.broker, "cmd/cp-7/firmware", "1");
    scene.ctl("publish cmd/cp-7/unlock open --command-id 2");
    send(&scene.broker, "cmd/cp-7/limit", "3");
    send(&scene.broker, "cmd/cp-7/limit", "4");
    send(&scene.broker, "cmd/cp-9/unlock", "5");
    until_found(&scene.broker, "id=3", &["3 queued", "3 replaced"]);
    assert!(scene.ctl("cancel cmd/cp-7/unlock 2").starts_with("the cancel of command 2 is accepted"));
    until_found(&scene.broker, "id=2", &["2 queued", "2 cancelled"]);
    let printed: Value = serde_json::from_str(&scene.ctl("-o json receipts --id 2 --client cp-7")).unwrap();
    let cancelled = json!({
        "id": "2", "topic": "cmd/cp-7/unlock", "client": "cp-7", "outcome": "cancelled", "reason": null, "may_have_arrived": false,
        "time": printed["receipts"][0]["time"], "queue": "receipts",
    });
    assert_eq!(printed["receipts"][0], cancelled);
    ctl_fails(&scene.broker, "cancel cmd/cp-8/unlock 6", "no command 6 waits on cmd/cp-8/unlock");
    until_found(&scene.broker, "client_id=cp-8", &["6 not_found"]);
    until_found(&scene.broker, "client_id=cp-9", &["5 no_session"]);
    let table = scene.ctl("receipts --topic cmd/+/limit --limit 1");
    assert!(table.contains("cmd/cp-7/limit") && table.contains("--limit shows more"), "{table}");

    let file = scene.broker.path("backup");
    scene.ctl(&format!("backup {}", file.display()));
    let restored = Scene::configured(&format!("restore_from: {}", file.display()));
    until_figure(&restored.broker, "receipts", "/declaration/receipts/latest_only", json!(["cmd/+/limit"]));
    let mut device = restored.connect(&Connect::kept(V3, "cp-7"));
    device.gets("1");
    device.gets("4");
    until_found(&restored.broker, "client_id=cp-7&topic=cmd/%2B/firmware", &["1 queued", "1 delivered"]);
    until_found(&restored.broker, "id=4", &["4 queued", "4 delivered"]);
    until_found(&restored.broker, "id=2", &["2 queued", "2 cancelled"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn pages_have_each_receipt_once_and_nothing_that_only_looks_like_one() {
    let scene = Scene::start();
    scene.ctl(DECLARE);
    let second = json!({ "filters": ["notes"], "receipts": { "of": ["cmd/all/#"] }, "partitions": 2, "keep": { "seconds": 3600 } });
    declare(&scene.broker, "second", second);
    (0..20).for_each(|number| enrol(&scene, &format!("cp-{number}")));
    assert_eq!(scene.publish("notes", r#"{"id":"1","topic":"cmd/all/x","client":"cp-1","outcome":"delivered"}"#), 0);
    // The receipts of a broadcast share their milliseconds.
    (1..=3).for_each(|id| send(&scene.broker, "cmd/all/reboot", &id.to_string()));
    until_figure(&scene.broker, "receipts", "/messages", 60);
    until_figure(&scene.broker, "second", "/messages", 61);
    let all = receipts(&scene.broker, "limit=1000");
    assert_eq!((all.len(), BTreeSet::from_iter(all.iter().map(Value::to_string)).len()), (120, 120));
    for limit in [1, 7, 119] {
        assert_eq!(receipts(&scene.broker, &format!("limit={limit}")), all, "{limit}");
    }
    let of_client = Vec::from_iter(all.iter().filter(|one| one["client"] == "cp-1").cloned());
    assert_eq!((receipts(&scene.broker, "client_id=cp-1&limit=2"), 6), (of_client.clone(), of_client.len()));

    let count = |query: &str| receipts(&scene.broker, &format!("limit=50&{query}")).len();
    assert_eq!(["since=1h", "until=1h", "since=2h&until=1h", "since=2100-01-01T00:00:00Z"].map(count), [120, 0, 0, 0]);
    let middle = all[60]["time"].as_str().unwrap();
    assert_eq!(count(&format!("since={middle}")) + count(&format!("until={middle}")), 120);
    for (query, words) in [
        ("since=1h&until=2h", "since: it is later than until"),
        ("since=yesterday", "since: \"yesterday\": write a duration"),
        ("after=1.2", "after"),
        ("topic=a/%23/b", "topic filter"),
        ("limit=0", "limit"),
        ("client=cp-1", "client_id"),
    ] {
        is_refused(scene.broker.call(&format!("GET /api/v1/receipts?{query}"), ""), words);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_user_cancels_what_it_may_publish_and_reads_receipts_only_by_a_rule_for_them() {
    let folder = tempfile::tempdir().unwrap();
    let (users, acl) = (folder.path().join("users"), folder.path().join("acl"));
    let rules = "user app\ntopic readwrite cmd/cp-7/#\ntopic read $share/billing/$SYS/receipts/#\n\
                 user other\ntopic read #\ntopic write cmd/cp-8/#\n";
    std::fs::write(&acl, rules).unwrap();
    ["app", "other"].iter().for_each(|user| broker::passwd(&users, user, "secret", &[]));
    let auth = format!("auth: {{ password_file: {}, acl_file: {} }}", users.display(), acl.display());
    let scene = Scene::configured(&format!("{auth}\nadmin: {{ allow_anonymous: true }}"));
    scene.ctl(DECLARE);
    let login = |user: &str, connect| {
        scene.connect(&Connect { user: Some(user.into()), password: Some("secret".into()), ..connect })
    };
    let ask = |user: &str, line: &str, body: Value| {
        let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:secret")));
        let request = Request::new(line).header("authorization", &basic).body(body.to_string());
        let response = request.send(scene.broker.admin).unwrap();
        (response.status, response.json())
    };
    let mut device = login("app", Connect::kept(V3, "cp-7"));
    assert_eq!(device.subscribe("cmd/cp-7/#", 1), 1);
    device.disconnect();

    let (publish, cancel) = ("POST /api/v1/publish", "POST /api/v1/cancel");
    let command = || json!({ "topic": "cmd/cp-7/unlock", "command_id": "42" });
    assert_eq!(ask("app", publish, command()), (200, json!({ "reason_code": 0 })));
    assert_eq!((ask("other", cancel, command()).0, ask("nobody", cancel, command()).0), (403, 401));
    assert_eq!(ask("app", cancel, command()), (200, json!({ "reason_code": 0 })));
    until_found(&scene.broker, "id=42", &["42 queued", "42 cancelled"]);
    assert_eq!(ask("app", cancel, command()), (200, json!({ "reason_code": 16 })));
    let twice = json!({ "topic": "a", "command_id": "1", "properties": { "user_properties": [{ "name": "command-id", "value": "2" }] } });
    for (line, body, words) in [
        (cancel, json!({ "topic": "cmd/#", "command_id": "42" }), "wildcards"),
        (cancel, json!({ "topic": "", "command_id": "42" }), "not a topic name"),
        (cancel, json!({ "topic": "cmd/cp-7/unlock" }), "command_id"),
        (cancel, json!({ "topic": "cmd/cp-7/unlock", "command_id": "" }), "0 bytes"),
        (publish, json!({ "topic": "cmd/cp-7/unlock", "command_id": "x".repeat(1025) }), "1025 bytes"),
        (publish, twice, "one of them"),
    ] {
        is_refused(ask("app", line, body), words);
    }

    let filter = "$share/billing/$SYS/receipts/#";
    assert_eq!(login("other", Connect::clean(V5, "spy")).subscribe(filter, 1), 0x87);
    let mut member = login("app", Connect::clean(V5, "member"));
    assert_eq!(member.subscribe(filter, 1), 1);
    let outcome =
        |message| serde_json::from_str::<Value>(&text_of(message)).unwrap()["outcome"].as_str().unwrap().to_owned();
    let taken = take(&mut member, 3);
    assert_eq!(
        BTreeSet::from_iter(taken.iter().map(outcome)),
        BTreeSet::from(["queued", "cancelled", "not_found"].map(String::from))
    );
}

/// The manual's recipe for the retries of a sender.
#[test]
#[ignore = "e2e/test processes"]
fn a_sender_that_withholds_pubrel_may_repeat_a_command_after_a_crash() {
    let mut scene = Scene::start();
    scene.ctl(DECLARE);
    enrol(&scene, "cp-7");
    let (sender, packet_id) = (Connect::kept(V5, "back end"), 7);
    for _ in 0..2 {
        let mut back_end = scene.connect(&sender);
        back_end.send(&publish(V5, 0x34, "cmd/cp-7/unlock", packet_id, &user("command-id", "42"), "open"));
        assert_eq!(back_end.answered(PUBREC, packet_id), 0);
        scene = scene.restart();
    }
    let mut back_end = scene.connect(&sender);
    back_end.send(&answer(PUBREL, packet_id));
    assert_eq!(back_end.answered(PUBCOMP, packet_id), 0);
    let mut device = scene.connect(&Connect::kept(V3, "cp-7"));
    device.gets("open");
    device.nothing();
    until_found(&scene.broker, "id=42", &["42 queued", "42 delivered"]);
}
