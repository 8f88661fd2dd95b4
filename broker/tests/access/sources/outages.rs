//! An outage is neither a yes nor a no.

use super::*;

#[test]
#[ignore = "e2e/test processes"]
fn without_an_answer_nothing_is_allowed_acknowledged_or_withdrawn() {
    let server = Server::start();
    let stage = Stage::start(&format!("no_match: allow, sources: [{}]", backend(server.address, "timeout_ms: 2000")));
    let (mut watcher, mut cached) = (stage.watcher(), stage.client("cached"));
    let mut away = stage.connect(Connect::kept(V5, "away"), "away");
    assert_eq!(away.subscribe("known", 1), 1);
    away.disconnect();
    assert!(may_publish(&mut cached, "known"));
    watcher.gets("known");

    server.answer("/topics", Some((403, "")));
    assert!(!may_publish(&mut cached, "refused"), "a wrong key of the broker opens nothing");
    server.answer("/topics", Some((503, "")));
    server.answer("hangs", None);
    server.answer("babbles", Some((200, "<html>")));
    let publishers =
        [(V3, 1, "fails"), (V3, 2, "hangs"), (V5, 1, "babbles"), (V5, 0, "fails")].map(|(version, qos, topic)| {
            let mut client = stage.connect(Connect::clean(version, ""), "ann");
            client.publish(qos, topic, "-");
            client
        });
    let mut subscriber = stage.client("bob");
    subscriber.send(&subscribe(V5, 9, &[], &[("a", 0)]));
    let connects = [Connect::kept(V5, "away"), Connect::clean(V3, "will").will("a", "-")]
        .map(|one| stage.dial(one, "away", "right"));
    publishers.into_iter().chain([subscriber]).for_each(|mut client| client.ended(0x89));
    connects.into_iter().for_each(|mut client| client.refused(0x88, 3));
    stage.until_health_names("backend", true);
    stage.ctl_says("why bob", "(source backend)");
    assert!(may_publish(&mut cached, "known"));
    watcher.gets("known");

    let id = cached.publish(1, "new", "late");
    stage.broker.until("the check has failed once", || server.asked("publish new") > 0);
    server.answer("", ALLOW);
    assert_eq!(cached.answered(PUBACK, id), 0, "a short outage disconnects nobody");
    watcher.gets("late");
    stage.connect(Connect::kept(V5, "away"), "away").gets("known");
    stage.until_health_names("backend", false);
}

#[test]
#[ignore = "e2e/test processes"]
fn the_users_of_later_sources_get_in_unless_the_failing_one_has_denied_them() {
    let (first, second) = (Server::start(), Server::start());
    let later = backend(second.address, "").replace("backend", "later");
    let stage = Stage::start(&format!("sources: [{}, {later}]", backend(first.address, "timeout_ms: 5000")));
    first.answer("/blocked/", DENY);
    second.answer("/ann/", DENY);
    let logins = || ["ann", "blocked", "root"].map(|user| stage.login(user, "right"));
    assert_eq!(logins(), [0, 0x86, 0]);
    first.answer("", Some((502, "")));
    assert_eq!(logins(), [0x88, 0x88, 0]);
    first.answer("", None);
    // Two timeouts tell a server that hangs from one that is slow.
    for mut early in ["cat", "dan"].map(|user| stage.dial(Connect::clean(V5, ""), user, "right")) {
        early.accepted();
    }
    assert_eq!(stage.login("bob", "right"), 0);
    let (_, all) = stage.broker.call("GET /api/v1/auth/sources", "");
    assert_eq!(all["sources"][1]["in_flight"], 1, "that login has not waited for the timeout: {all}");
}

#[test]
#[ignore = "e2e/test processes"]
fn health_names_a_source_that_is_away_although_no_client_asks() {
    let address = free_address();
    let stage = Stage::start(&format!("sources: [{}]", backend(address, "")));
    stage.until_health_names("backend", true);
    stage.ctl_says("auth sources", "Connection refused");
    assert!(stage.broker.ask("GET /metrics").contains("mqtt_broker_auth_source_up{source=\"backend\"} 0"));
    let server = Server::start_at(address);
    stage.until_health_names("backend", false);
    assert_eq!(server.asked(""), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn one_failed_request_lets_no_later_source_overrule_a_server_that_is_up() {
    let (first, second) = (Server::start(), Server::start());
    let later = backend(second.address, "").replace("backend", "later");
    let stage = Stage::start(&format!("sources: [{}, {later}]", backend(first.address, "timeout_ms: 30000")));
    first.answer("/odd/", Some((500, "")));
    stage.login("odd", "right");
    first.answer("/blocked/", None);
    let (mut blocked, began) = (stage.dial(Connect::clean(V5, ""), "blocked", "right"), std::time::Instant::now());
    stage.broker.until("the server has been slow", || first.asked("/blocked/") > 0 && began.elapsed().as_secs() > 0);
    first.answer("/blocked/", DENY);
    blocked.refused(0x86, 4);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_repeated_login_finds_a_server_that_fails_although_no_client_asks() {
    for failure in [(503, ""), (200, "<html>")] {
        let server = Server::start();
        let stage = Stage::start(&format!("sources: [{}]", backend(server.address, "")));
        let _device = stage.client("device");
        server.answer("", Some(failure));
        let probe = || stage.broker.call("POST /api/v1/auth/probe", "").1;
        stage.broker.until("the repeated login fails", || probe()["unavailable"][0] == "backend");
        stage.until_health_names("backend", true);

        // The password was valid only once.
        server.answer("", DENY);
        stage.until_health_names("backend", false);
        assert!(probe()["unavailable"].as_array().unwrap().is_empty());
    }
}
