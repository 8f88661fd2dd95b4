//! The bridge between a broker and an HTTP server of the test's own.

mod server;

mod access;
mod failed_sensors;
mod proof;

use std::time::Duration;

use self::server::{Request, Server, plain};
use crate::commands::run;
use crate::scene::{Bridge, Scene, until};
use crate::slow_link::slow_link;

fn config(scene: &Scene<Server>, keys: &str) -> String {
    let keys = keys.replace("SERVER", &scene.database.address.to_string());
    format!(
        "broker: {{ url: \"mqtt://{}\" }}\nfrom: {{ queue: readings, group: sql }}\nto: {{ http: {{ {keys} }} }}\n",
        scene.address
    )
}

fn start(scene: &Scene<Server>, keys: &str) -> Bridge {
    Bridge::start(&config(scene, &format!("url: \"http://SERVER/in/?v=1\", {keys}")), "")
}

#[track_caller]
fn until_numbers(server: &Server, expected: impl IntoIterator<Item = u32>) {
    let expected: Vec<u32> = expected.into_iter().collect();
    assert_eq!(until(|| server.numbers(), |numbers| numbers.len() >= expected.len()), expected);
}

#[test]
#[ignore = "e2e/test databases"]
fn each_message_is_a_request_and_nothing_else_is() {
    let mut scene = Scene::with(Server::start(), "--partitions 1");
    let keys = "url: \"http://SERVER/in/?v=1\", method: PUT, path: levels, query: { n: json.n }, \
                messageHeaders: { X-Note: json.note }, headers: { X-Site: north }, user: ann, password: secret";
    let config = config(&scene, keys);
    scene.publish([("plant/ü?%", r#"{"n":0,"note":"a\r\nX: b"}"#), ("plant/..", "{}")]);
    scene.publish_numbers(1..200);
    let [(is_valid, checked), (has_run, shown)] = ["--check", "--dry-run"].map(|flag| run(flag, &config));
    assert!(is_valid && checked.contains("it takes connections"), "{checked}");
    assert!(has_run && shown.contains("plant/1 -> PUT URL/plant/1?n=1 [") && !shown.contains("secret"), "{shown}");
    assert_eq!((scene.database.requests().len(), scene.backlog().as_str()), (0, "201"));

    let bridge = Bridge::start(&config, "");
    until_numbers(&scene.database, 0..200);
    assert!(scene.dead_letters(1).contains("path: \"..\" would lead to another path"));
    let first = &scene.database.requests()[0];
    assert!(first.head.starts_with("PUT /in/plant/%C3%BC%3F%25?v=1&n=0 HTTP/1.1\r\n"), "{first:?}");
    let headers = ["x-note", "x-site", "authorization", "content-type"].map(|name| first.header(name));
    assert_eq!(headers, ["a%0D%0AX: b", "north", "Basic YW5uOnNlY3JldA==", "application/json"]);
    assert!(shown.starts_with(&format!("{} ", first.header("idempotency-key"))), "{shown}");
    assert!(scene.database.connections() < 10);

    // An idle bridge notices the server's end and its return, without a request.
    scene.database.kill();
    assert!(scene.until_state("waiting")["error"].as_str().unwrap().contains("refused"));
    scene.database.run();
    scene.until_state("running");
    assert_eq!(scene.database.requests().len(), 200);
    bridge.stop();
}

#[test]
#[ignore = "e2e/test databases"]
fn an_outage_is_waited_out_and_repeats_nothing_that_was_accepted() {
    let scene = Scene::with(Server::start(), "--partitions 1");
    let server = &scene.database;
    // Each failure comes twice in a row, since the bridge repeats a request once before it calls that an outage.
    let (mut failures, mut count) = ([503, 401, 502, 301, 429, 0].into_iter().flat_map(|status| [status; 2]), 0);
    server.answer(move |_| {
        count += 1;
        match (count % 50 < 2 && count > 1).then(|| failures.next()).flatten() {
            Some(429) => (429, "retry-after: 1\r\n", String::new()),
            Some(301) => (301, "location: /elsewhere\r\n", String::new()),
            status => plain(status.unwrap_or(204)),
        }
    });
    scene.publish_numbers(0..400);
    let bridge = start(&scene, "timeoutSeconds: 2");
    until_numbers(server, 0..400);
    bridge.until_metric("written_total 400");
    bridge.until_metric("rejected_total 0");
    ["503 Service Unavailable", "check the credentials", "redirects are not followed", "no answer within 2s"]
        .into_iter()
        .for_each(|words| bridge.until_logged(words));
    let requests = server.requests();
    assert_eq!(requests.len(), 412);
    for [failed, next] in requests.array_windows().filter(|[request, _]| request.status != 204) {
        assert_eq!(failed.head, next.head);
        assert!(failed.status != 429 || next.at >= failed.at + Duration::from_secs(1));
    }
    scene.until_drained();
}

#[test]
#[ignore = "e2e/test databases"]
fn a_redirect_is_no_delivery_unless_it_is_declared() {
    let scene = Scene::with(Server::start(), "--partitions 1");
    scene.database.answer(|_| (303, "location: /login\r\n", String::new()));
    scene.publish_numbers(0..5);
    let bridge = start(&scene, "");
    assert!(scene.until_state("waiting")["error"].as_str().unwrap().contains("successStatuses: [303]"));
    bridge.stop();
    assert_eq!(scene.backlog(), "5");
    start(&scene, "successStatuses: [303]").until_metric("written_total 5");
}

#[test]
#[ignore = "e2e/test databases"]
fn no_request_times_out_while_its_bytes_flow() {
    let scene = Scene::with(Server::start(), "--partitions 1");
    let url = format!("url: \"http://{}\", timeoutSeconds: 2", slow_link(scene.database.address, 200_000));
    scene.publish([("plant/camera", "x".repeat(1_000_000))]);
    let bridge = Bridge::start(&config(&scene, &url), "");
    bridge.until_metric("written_total 1");
    assert!(!bridge.log().contains("no answer"), "{}", bridge.log());
}

#[test]
#[ignore = "e2e/test databases"]
fn only_the_guilty_of_a_batch_are_rejected_and_none_while_everything_is_refused() {
    let scene = Scene::with(Server::start(), "--partitions 1");
    let server = &scene.database;
    server.answer(|_| (400, "", "no such bucket".to_owned()));
    scene.publish_numbers(0..20);
    let bridge = start(&scene, "format: jsonLines");
    let status = scene.until_state("waiting");
    assert!(status["error"].as_str().unwrap().contains("400 Bad Request: no such bucket (message "), "{status}");
    scene.publish_numbers(20..3000);
    let seen = server.requests().len();
    until(|| server.requests().len(), |count| *count > seen + 60);
    bridge.stop();
    assert_eq!(scene.backlog(), "3000");

    let has = |request: &Request, n: u32| request.body.contains(&format!("{{\"n\":{n}}}"));
    server.answer(move |request| match () {
        () if request.body.len() > 100_000 || has(request, 2999) => (413, "", "x".repeat(1 << 20)),
        () if has(request, 0) || has(request, 1234) => (422, "", "{\"error\":\n\"too warm\"}".to_owned()),
        () => plain(204),
    });
    let _bridge = start(&scene, "format: jsonLines");
    until_numbers(server, (1..2999).filter(|n| *n != 1234));
    let reasons = scene.dead_letters(3);
    assert_eq!(reasons.matches("the server answers 422 Unprocessable Entity: {\"error\": \"too warm\"}").count(), 2);
    assert!(reasons.contains("413 Payload Too Large: xxx"), "{reasons}");
    scene.until_drained();
}

#[test]
#[ignore = "e2e/test databases"]
fn an_answer_that_the_bridge_has_never_heard_of_rejects_its_message_once_others_are_accepted() {
    let scene = Scene::with(Server::start(), "--partitions 1");
    scene.database.answer(|request| if request.body == "{\"n\":0}" { (599, "", "odd".to_owned()) } else { plain(204) });
    scene.publish_numbers(0..1);
    let _bridge = start(&scene, "");
    assert!(scene.until_state("waiting")["error"].as_str().unwrap().contains("-0-0 on plant/0;"));
    scene.publish_numbers(1..20);
    assert!(scene.dead_letters(1).contains("599"));
    until_numbers(&scene.database, 1..20);
}

#[test]
#[ignore = "e2e/soak bridges"]
fn a_server_that_needs_half_a_minute_for_a_page_of_a_backlog_causes_no_failure() {
    let scene = Scene::with(Server::start(), "--partitions 1");
    let mut count = 0;
    scene.database.answer(move |_| {
        count += 1;
        std::thread::sleep(Duration::from_secs(if count <= 7 { 5 } else { 0 }));
        plain(204)
    });
    scene.publish((0..1000).map(|n| ("plant/a", format!("{{\"n\":{n},\"more\":\"{}\"}}", "x".repeat(4000)))));
    let bridge = start(&scene, "");
    until_numbers(&scene.database, 0..1000);
    scene.until_drained();
    assert_eq!(scene.database.requests().len(), 1000);
    bridge.until_metric("failures_total 0");
}
