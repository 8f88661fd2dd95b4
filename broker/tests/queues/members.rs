//! What the members of a group get after a seek, after a declaration, and without a `prefetch`.

use serde_json::json;

use super::scene::*;
use super::*;

/// Publishes the numbers, each to one of so many topics.
fn publish_numbers(scene: &Scene, numbers: std::ops::Range<usize>, topics: usize) {
    let mut publisher = scene.connect(&Connect::clean(V5, "publisher"));
    for some in Vec::from_iter(numbers).chunks(WINDOW) {
        let publish = |number: &usize| publisher.publish(1, &format!("jobs/{}", number % topics), &number.to_string());
        let ids: Vec<u16> = some.iter().map(publish).collect();
        assert!(ids.into_iter().all(|id| publisher.answered(PUBACK, id) == 0));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_seek_to_an_id_repeats_its_message_and_skips_others_only_if_told_to() {
    let scene = Scene::start();
    declare(
        &scene.broker,
        "jobs",
        json!({"filters": ["jobs/#"], "keep": {"seconds": 3600}, "groups": [{"name": "workers"}]}),
    );
    publish_numbers(&scene, 0..40, 20);
    // Stored times have milliseconds.
    std::thread::sleep(std::time::Duration::from_millis(20));
    scene.store(&["last"]);
    let mut worker = scene.connect(&Connect::clean(V5, "worker"));
    assert_eq!(worker.subscribe("$share/workers/jobs/a", 1), 1);
    gets_only(&mut worker, &["last"]);
    worker.disconnect();
    until_figure(&scene.broker, "jobs", "/members", 0);
    until_figure(&scene.broker, "jobs", "/backlog", 40);
    let id = peek(&scene.broker, "jobs", "since=earliest", "id").pop().unwrap();
    for (body, backlog) in [
        (json!({"to": id}), 41),
        (json!({"to": id}), 41),
        (json!({"to": "0s", "discard": false}), 41),
        (json!({"to": id, "discard": true}), 1),
    ] {
        assert_eq!(
            succeeds(&scene.broker, "POST", "jobs/groups/workers/seek", &body.to_string())["backlog"],
            backlog,
            "{body}"
        );
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn k5_a_queue_that_takes_over_from_a_shared_subscription_delivers_after_its_messages() {
    for (connect, is_away) in [
        (Connect::kept(V5, "worker"), true),
        (Connect::kept(V5, "worker"), false),
        (Connect::clean(V5, "worker"), false),
    ] {
        let (scene, connect) = (Scene::start(), connect.with(&two(RECEIVE_MAXIMUM, 8)));
        let mut worker = Some(member(scene.address, &connect, "workers"));
        worker.take_if(|_| is_away).into_iter().for_each(Client::disconnect);
        publish_numbers(&scene, 0..100, 1);
        declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]}));
        publish_numbers(&scene, 100..120, 1);
        let mut worker = worker.unwrap_or_else(|| scene.connect(&connect));
        until_figure(&scene.broker, "jobs", "/groups/0/in_flight", 4);
        let got: Vec<usize> = take(&mut worker, 120).iter().map(|message| text_of(message).parse().unwrap()).collect();
        assert_eq!(got, Vec::from_iter(0..120));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_member_that_waits_for_batches_needs_no_prefetch() {
    let scene = Scene::start();
    let groups = json!([{"name": "workers", "ack_timeout_seconds": 6}]);
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": groups}));
    publish_numbers(&scene, 0..400, 50);
    let mut worker = scene.member("workers", "worker");
    for _ in 0..20 {
        [(); 20].map(|()| worker.message().id).into_iter().for_each(|id| worker.send(&answer(PUBACK, id)));
    }
    until_figure(&scene.broker, "jobs", "/groups/0/acknowledged", 400);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_member_with_a_keep_alive_begins_with_one_message() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]}));
    scene.store(&["1", "2", "3"]);
    let mut worker = member(scene.address, &Connect { keep_alive: 60, ..Connect::clean(V3, "worker") }, "workers");
    let first = worker.message();
    worker.nothing();
    worker.send(&answer(PUBACK, first.id));
    assert_eq!([(); 2].map(|()| text_of(&worker.message())), ["2", "3"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn quiet_topics_pass_a_member_that_is_stuck_with_a_hot_one() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]}));
    publish_numbers(&scene, 0..4_000, 1);
    let mut stuck = scene.member("workers", "stuck");
    assert_eq!([(); 4].map(|()| text_of(&stuck.message())), ["0", "1", "2", "3"]);
    let mut idle = scene.member("workers", "idle");
    publish_numbers(&scene, 1..101, 101);
    let mut got: Vec<usize> = take(&mut idle, 100).iter().map(|message| text_of(message).parse().unwrap()).collect();
    got.sort_unstable();
    assert_eq!(got, Vec::from_iter(1..101));
}
