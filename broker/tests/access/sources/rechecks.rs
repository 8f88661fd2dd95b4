//! Servers are asked again about connected clients.

use std::time::{Duration, Instant};

use super::*;

fn start(server: &Server, cache_seconds: u32) -> Stage {
    Stage::start(&format!("sources: [{}]", backend(server.address, &format!("topic_cache_seconds: {cache_seconds}"))))
}

#[test]
#[ignore = "e2e/test processes"]
fn a_subscription_lasts_as_long_as_the_server_allows_it_and_outlasts_an_outage() {
    let server = Server::start();
    let stage = start(&server, 1);
    let (mut root, mut clean) = (stage.client("root"), stage.client("bob"));
    let mut kept = stage.connect(Connect::kept(V5, "ann"), "ann");
    assert_eq!([clean.subscribe("news", 0), kept.subscribe("news", 1)], [0, 1]);
    let asked = || ["ann subscribe", "bob subscribe"].map(|text| server.asked(text));
    stage.broker.until("both are asked about again", || asked().iter().all(|count| *count > 1));

    server.answer("/topics", Some((503, "")));
    let before = asked();
    // More than the repetitions of one recheck.
    stage.broker.until("a recheck has failed", || asked().iter().zip(before).all(|(now, before)| *now > before + 5));
    assert!(may_publish(&mut root, "news"));
    clean.gets("news");
    let id = kept.gets("news").id;
    kept.send(&answer(PUBACK, id));

    server.answer("/topics", DENY);
    clean.ended(0x87);
    stage.broker.until("it is suspended", || stage.broker.ask("GET /api/v1/suspensions").contains("\"ann\""));
    assert!(may_publish(&mut root, "news"));
    kept.nothing();
    server.answer("/topics", ALLOW);
    kept.gets("news");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_reload_that_changes_a_server_has_it_asked_about_the_subscriptions() {
    let server = Server::start();
    let stage = start(&server, 3_600);
    let mut bob = stage.client("bob");
    assert_eq!(bob.subscribe("news", 0), 0);

    server.answer("/topics", DENY);
    let path = stage.broker.path("broker.yaml");
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace("/topics", "/topics/new")).unwrap();
    stage.broker.ask("POST /api/v1/reload");
    bob.ended(0x87);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_cleared_cache_has_the_clients_of_that_user_proven_again() {
    let server = Server::start();
    let stage = start(&server, 600);
    let mut watcher = stage.watcher();
    let [mut gone, mut narrowed, mut valid, mut other] = ["gone", "narrowed", "valid", "other"].map(|user| {
        let mut client = stage.connect(Connect::clean(V5, user).will("will", user), user);
        assert_eq!(client.subscribe("news", 0), 0);
        client
    });
    server.answer("/login/gone/", IGNORE);
    server.answer("/login/other/", DENY);
    server.answer("narrowed subscribe", DENY);
    for user in ["gone", "narrowed", "valid"] {
        stage.ctl_says(&format!("auth clear-cache {user}"), "Cleared");
    }
    gone.ended(0x87);
    narrowed.ended(0x87);
    watcher.gets("narrowed");
    stage.broker.until("the same password is sent again", || server.asked("/login/valid/right") == 2);
    [&mut valid, &mut other, &mut watcher].into_iter().for_each(Client::nothing);

    server.answer("valid publish will", DENY);
    stage.ctl_says("auth clear-cache valid", "Cleared");
    valid.ended(0x87);
    watcher.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_cleared_cache_disconnects_nobody_until_the_server_answers_and_asks_in_turns() {
    let server = Server::start();
    let stage = Stage::start_with_sections(
        tempfile::tempdir().unwrap(),
        &format!("sources: [{}]", backend(server.address, "")),
        "",
        "node: { workers: 1 }",
    );
    let mut fleet = Vec::from_iter((0..200).map(|number| stage.client(&format!("pump-{number}"))));
    server.answer("", Some((503, "")));
    let began = Instant::now();
    stage.ctl_says("auth clear-cache --all", "Cleared");
    stage.broker.until("the last is asked about", || server.asked("/login/pump-199/") > 1);
    assert!(began.elapsed() > Duration::from_secs(1), "{:?}", began.elapsed());
    server.answer("", ALLOW);
    server.answer("/login/pump-199/", DENY);
    fleet.pop().unwrap().ended(0x87);
    for client in &mut fleet {
        client.send(PINGREQ);
        client.expect(PINGRESP);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_login_that_has_passed_an_outage_is_checked_when_that_ends() {
    let (first, second) = (Server::start(), Server::start());
    let later = backend(second.address, "").replace("backend", "later");
    let stage = Stage::start(&format!("sources: [{}, {later}]", backend(first.address, "")));
    first.answer("", Some((503, "")));
    let [mut blocked, mut welcome] = ["blocked", "welcome"].map(|user| stage.client(user));
    first.answer("", IGNORE);
    first.answer("/blocked/", DENY);
    assert_eq!(stage.login("next", "right"), 0);
    blocked.ended(0x87);
    stage.broker.until("the other is accepted again", || second.asked("/welcome/") == 2);
    welcome.nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn a_server_admits_a_bridge_for_as_long_as_it_allows_its_status_and_its_filters() {
    const PAGES: &str = "$pages/jobs/sql/0";
    for lost in ["sql publish $bridges/jobs.sql", "sql subscribe jobs/#"] {
        let server = Server::start();
        let stage = start(&server, 1);
        let queue = r#"{"filters": ["jobs/#"], "partitions": 1, "groups": [{"name": "sql"}]}"#;
        assert!(stage.broker.call("PUT /api/v1/message-queues/jobs", queue).0 < 300);
        server.answer("subscribe $pages", DENY);
        let mut bridge = stage.client("sql");
        assert_eq!(bridge.subscribe(PAGES, 1), 1);
        assert!(may_publish(&mut stage.client("root"), "jobs/a"));
        assert_eq!(bridge.message().topic, PAGES);
        server.answer(lost, DENY);
        bridge.ended(0x87);
        assert_eq!(stage.client("sql").subscribe(PAGES, 1), 0x87);
    }
}
