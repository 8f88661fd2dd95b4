//! K15: what a message queue stores, and how the members of its groups get it.

use std::collections::BTreeMap;

use mqtt_test_support::cluster::Cluster;
use serde_json::json;

use super::scene::*;
use super::*;

#[test]
#[ignore = "e2e/test processes"]
fn a_queue_without_members_stores_each_message_once_and_each_group_gets_all_after_a_kill() {
    const TOPIC: &str = "jobs/x/a";
    const ALL: [&str; 5] = ["QoS 0", "QoS 1", "QoS 2", "QoS 2 of a session", "will"];
    let scene = Scene::start();
    scene.publish(TOPIC, "before the queue");
    let (filters, groups) = (["jobs/#", "jobs/+/a", "+/x/a"], json!([{"name": "new"}, {"name": "old"}]));
    declare(&scene.broker, "jobs", json!({"filters": filters, "groups": groups}));
    declare(&scene.broker, "sure", json!({"filters": filters, "store_qos0": false}));
    let mut watcher = scene.connect(&Connect::clean(V5, "watcher"));
    assert_eq!(watcher.subscribe("$share/undeclared/jobs/#", 1), 1);

    let mut client = scene.connect(&Connect::clean(V5, "client"));
    client.publishes(0, TOPIC, &[], ALL[0]);
    until_figure(&scene.broker, "jobs", "/messages", 1);
    client.publishes(2, TOPIC, &[], ALL[1]);
    client.publishes(2, "other", &[], "matches no filter");
    client.publishes(4, TOPIC, &user("name", "value"), ALL[2]);
    let mut connect = Connect::kept(V3, "session").will(TOPIC, ALL[4]);
    connect.will.as_mut().unwrap().qos = 1;
    scene.connect(&connect).publishes(4, TOPIC, &[], ALL[3]);
    gets_only(&mut watcher, &ALL);
    until_figure(&scene.broker, "jobs", "/messages", 5);
    until_figure(&scene.broker, "sure", "/messages", 4);

    let scene = scene.restart();
    until_figure(&scene.broker, "jobs", "/backlog", 5);
    assert_eq!(peek(&scene.broker, "sure", "", "payload"), ALL[1..]);
    let mut new = scene.member("new", "new");
    let got = ALL.map(|payload| new.gets(payload));
    assert!(got.iter().all(|message| message.topic == TOPIC) && got[1..].iter().all(|message| message.qos() == 1));
    assert_eq!(got[2].property(USER), Some([text("name"), text("value")].concat()));
    new.nothing();
    until_figure(&scene.broker, "jobs", "/groups/0/backlog", 0);
    assert_eq!(succeeds(&scene.broker, "GET", "jobs/backlog?group=old", ""), json!({"backlog": 5}));
    gets_only(&mut member(scene.address, &Connect::clean(V3, "old"), "old"), &ALL);
    until_figure(&scene.broker, "jobs", "/messages", 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_persistent_member_keeps_its_own_queue_and_holds_no_job_while_it_is_away() {
    for version in [V3, V5] {
        let scene = Scene::start();
        declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]}));
        let connect = Connect::kept(version, "kept");
        let mut kept = member(scene.address, &connect, "workers");
        assert_eq!(kept.subscribe("own", 1), 1);
        for number in ["1", "2", "3"] {
            assert_eq!([scene.publish("own", number), scene.publish("jobs/a", number)], [0, 0]);
        }
        let unacknowledged: BTreeMap<u16, String> =
            (0..6).map(|_| kept.message()).map(|got| (got.id, got.topic)).collect();
        assert_eq!(unacknowledged.len(), 6, "packet ids differ: {unacknowledged:?}");
        until_figure(&scene.broker, "jobs", "/groups/0/in_flight", 3);
        kept.disconnect();

        scene.store(&["4"]);
        let mut other = scene.member("workers", "other");
        gets_only(&mut other, &["1", "2", "3", "4"]);
        until_figure(&scene.broker, "jobs", "/backlog", 0);
        other.disconnect();
        until_figure(&scene.broker, "jobs", "/members", 0);

        let (mut kept, present) = connected(scene.address, &connect);
        assert!(present && ["1", "2", "3"].iter().all(|payload| kept.gets(payload).topic == "own"));
        scene.store(&["5"]);
        gets_only(&mut kept, &["5"]);
        until_figure(&scene.broker, "jobs", "/groups/0/acknowledged", 5);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_topic_is_at_one_member_at_a_time_unless_the_group_wants_no_order() {
    let scene = Scene::start();
    let groups = json!([{"name": "ordered", "prefetch": 2}, {"name": "any", "prefetch": 2, "order": "none"}]);
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "partitions": 1, "groups": groups}));
    scene.store(&["1", "2", "3", "4"]);
    let _busy = ["ordered", "any"].map(|group| {
        let mut busy = scene.member(group, &format!("busy in {group}"));
        assert_eq!([(); 2].map(|()| text_of(&busy.message())), ["1", "2"]);
        busy.nothing();
        busy
    });
    assert_eq!(scene.publish("jobs/b", "another topic"), 0);
    gets_only(&mut scene.member("ordered", "second"), &["another topic"]);
    gets_only(&mut scene.member("any", "third"), &["3", "4", "another topic"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_stuck_member_is_disconnected_after_the_timeout_and_another_gets_its_messages_in_order() {
    let scene = Scene::start();
    let groups = json!([{"name": "workers", "ack_timeout_seconds": 1}]);
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": groups}));
    scene.store(&["1", "2", "3"]);
    let mut stuck = scene.member("workers", "stuck");
    assert_eq!(text_of(&stuck.message()), "1");
    gets_only(&mut scene.member("workers", "sound"), &["1", "2", "3"]);
    let last = std::iter::from_fn(|| stuck.receive()).last().unwrap();
    assert!(last.first == 0xe0 && last.body[0] >= 0x80, "{last:?}");
    until_figure(&scene.broker, "jobs", "/groups/0/failed", 1);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_message_that_is_rejected_or_fails_too_often_is_a_dead_letter_and_is_redriven_to_its_group_alone() {
    let scene = Scene::start();
    let broker = &scene.broker;
    declare(broker, "dead", json!({"dead_letters": true, "groups": [{"name": "inspectors"}]}));
    let workers =
        json!({"name": "workers", "ack_timeout_seconds": 1, "deliveries_max": 2, "dead_letter_queue": "dead"});
    declare(broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "audit"}, workers]}));
    scene.store(&["rejected", "poison", "good"]);
    let mut audit = scene.member("audit", "audit");
    gets_only(&mut audit, &["rejected", "poison", "good"]);

    let mut worker = scene.member("workers", "worker");
    let rejected = worker.message();
    worker.send(&answer_with(PUBACK, rejected.id, 0x80));
    for _ in 0..2 {
        assert_eq!(text_of(&worker.message()), "poison");
        worker.time_to_end();
        worker = scene.member("workers", "worker");
    }
    gets_only(&mut worker, &["good"]);
    until_figure(broker, "jobs", "/groups/1/dead_lettered", 2);
    until_figure(broker, "jobs", "/backlog", 0);
    until_figure(broker, "dead", "/backlog", 2);

    let mut inspector = scene.connect(&Connect::clean(V5, "inspector"));
    assert_eq!(inspector.subscribe("$share/inspectors/$dead/#", 1), 1);
    let letter = inspector.message();
    assert_eq!((letter.topic.as_str(), text_of(&letter).as_str()), ("$dead/jobs/workers/jobs/a", "rejected"));
    drop(inspector);
    until_figure(broker, "dead", "/members", 0);

    assert_eq!(call(broker, "DELETE", "dead?discard=true", "").0, 409, "a group still uses it");
    assert_eq!(succeeds(broker, "POST", "dead/redrive", "")["redriven"], 2);
    assert_eq!(["rejected", "poison"].map(|payload| worker.gets(payload).topic), ["jobs/a"; 2]);
    until_figure(broker, "dead", "/messages", 0);
    until_figure(broker, "jobs", "/backlog", 0);
    audit.nothing();
}

#[test]
fn topics_keep_their_order_when_the_node_of_a_member_dies_and_the_backlog_is_unknown_without_a_majority() {
    const TOPICS: usize = 6;
    const EACH: usize = 20;
    const ACKNOWLEDGED: usize = 10;
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    let groups = json!([{"name": "idle"}, {"name": "workers", "prefetch": 8}]);
    declare(&cluster.brokers[1], "jobs", json!({"filters": ["jobs/#"], "groups": groups}));
    let (mut publisher, _) = connected(cluster.addresses[0], &Connect::clean(V5, "publisher"));
    for number in 0..EACH {
        let ids: Vec<u16> =
            (0..TOPICS).map(|at| publisher.publish(1, &format!("jobs/{at}"), &number.to_string())).collect();
        assert!(ids.into_iter().all(|id| publisher.answered(PUBACK, id) == 0));
    }

    let mut doomed = member(cluster.addresses[2], &Connect::clean(V3, "doomed"), "workers");
    let mut got = take(&mut doomed, ACKNOWLEDGED);
    until_figure(&cluster.brokers[0], "jobs", "/groups/1/acknowledged", ACKNOWLEDGED);
    doomed.message();
    let third = cluster.brokers.remove(2).kill();
    until_figure(&cluster.brokers[0], "jobs", "/members", 0);
    let mut heir = member(cluster.addresses[0], &Connect::clean(V5, "heir"), "workers");
    got.extend(take(&mut heir, TOPICS * EACH - ACKNOWLEDGED));
    heir.nothing();
    for topic in (0..TOPICS).map(|at| format!("jobs/{at}")) {
        let numbers: Vec<String> = got.iter().filter(|message| message.topic == topic).map(text_of).collect();
        assert_eq!(numbers, (0..EACH).map(|number| number.to_string()).collect::<Vec<_>>(), "{topic}");
    }

    drop(cluster.brokers.remove(1).kill());
    let (status, answer) = call(&cluster.brokers[0], "GET", "jobs/backlog", "");
    assert_eq!((status, answer.get("backlog")), (503, None), "{answer}");
    let _third = cluster.spawn(2, third);
    cluster.brokers[0].until("the backlog is known again", || {
        let (status, answer) = call(&cluster.brokers[0], "GET", "jobs/backlog", "");
        assert!(status == 503 || answer == json!({"backlog": TOPICS * EACH}), "{status} {answer}");
        status == 200
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn members_and_the_api_see_one_id_and_time_before_and_after_a_redrive() {
    let scene = Scene::start();
    let broker = &scene.broker;
    declare(broker, "dead", json!({"dead_letters": true}));
    let workers = json!({"name": "workers", "metadata": true, "dead_letter_queue": "dead"});
    declare(broker, "jobs", json!({"filters": ["jobs/#"], "groups": [workers]}));
    let shown = succeeds(broker, "GET", "jobs", "")["declaration"].take();
    assert_eq!(shown["groups"][0]["adaptive_prefetch"], true);
    assert_eq!(succeeds(broker, "PUT", "jobs", &shown.to_string())["declaration"], shown);
    scene.connect(&Connect::clean(V5, "client")).publishes(2, "jobs/a", &user("queue-message-id", "forged"), "job");
    let identity = |path: &str| {
        let message = succeeds(broker, "GET", path, "")["messages"][0].take();
        (message["id"].as_str().unwrap().to_owned(), message["stored_at_ms"].as_u64().unwrap())
    };
    let first = identity("jobs/messages");
    let mut worker = scene.member("workers", "worker");
    for _ in 0..2 {
        let job = worker.message();
        assert_eq!(job.property(USER), Some([text("queue-message-id"), text(&first.0)].concat()));
        assert_eq!(identity("jobs/messages"), first);
        worker.send(&answer_with(PUBACK, job.id, 0x80));
        until_figure(broker, "dead", "/messages", 1);
        assert_eq!(identity(&format!("dead/messages?since={}", first.0)), first);
        assert_eq!(succeeds(broker, "POST", "dead/redrive", "")["redriven"], 1);
    }
}
