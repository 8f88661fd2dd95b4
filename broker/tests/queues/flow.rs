//! Where a message has gone: `ctl follow`, `ctl why`, `queue peek` and the trace.

use mqtt_admin_api::flow::{FlowQuery, get_flow};
use mqtt_admin_api::subscriptions::{TraceQuery, read_trace};
use serde_json::json;

use super::scene::{Scene, declare, peek, until_figure};
use super::*;

fn with_jobs() -> Scene {
    let scene = Scene::start();
    declare(&scene.broker, "dead", json!({ "dead_letters": true }));
    let groups = json!([{ "name": "fast", "dead_letter_queue": "dead", "prefetch": 1 }, { "name": "slow" }]);
    declare(&scene.broker, "jobs", json!({ "filters": ["jobs/#"], "partitions": 2, "groups": groups }));
    scene
}

/// The payload and the states of each message of `jobs/a`, the oldest first.
fn states(scene: &Scene) -> Vec<String> {
    let flow = scene.broker.answer(get_flow(&FlowQuery { topic: "jobs/a".into(), ..FlowQuery::default() })).unwrap();
    let messages = flow.queues[0].messages.iter().rev().map(|one| {
        let states = one.states.iter().map(|state| state.state.name());
        Vec::from_iter(one.message.payload.payload.as_deref().into_iter().chain(states)).join(" ")
    });
    messages.collect()
}

#[test]
#[ignore = "e2e/test processes"]
fn each_message_has_its_state_in_each_group_also_after_a_redrive() {
    let scene = with_jobs();
    let mut archive = scene.connect(&Connect::kept(V5, "archive"));
    assert_eq!(archive.subscribe("jobs/+", 1), 1);
    archive.disconnect();
    let mut worker = scene.member("fast", "worker");
    scene.store(&["1", "2", "3", "4"]);
    worker.gets("1");
    let [high, low] = worker.message().id.to_be_bytes();
    worker.send(&[PUBACK, 3, high, low, 0x99]);
    assert_eq!(worker.message().payload, b"3");
    until_figure(&scene.broker, "dead", "/backlog", 1);
    assert_eq!(states(&scene), ["1 done waiting", "2 dead_letter waiting", "3 in_flight waiting", "4 waiting waiting"]);

    let said = scene.ctl("follow jobs/a");
    let archive = said.lines().find(|line| line.starts_with("archive"));
    assert!(said.starts_with("jobs/a reaches 1 subscriber and 1 queue.") && archive.unwrap().ends_with(" 4"), "{said}");
    assert!(
        said.contains("publisher  fast: dead letter, slow: waiting") && said.contains("in fast: a member has"),
        "{said}"
    );
    assert!(scene.ctl("follow jobs/a --publisher nobody").contains("looked at 4 messages, which are all"));
    assert!(scene.ctl("why publisher").contains("jobs/fast") && !scene.ctl("why archive").contains("jobs/fast"));

    // The queue no longer has the first two, and the dead letter is still found.
    scene.ctl("queue purge jobs --group slow");
    scene.broker.until("they have left", || peek(&scene.broker, "jobs", "", "payload") == ["3", "4"]);
    assert_eq!(states(&scene), ["2 dead_letter done", "3 in_flight done", "4 waiting done"]);
    scene.ctl("queue redrive dead");
    scene.broker.until("it is back", || states(&scene) == ["2 waiting done", "3 in_flight done", "4 waiting done"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_search_goes_back_through_segments_and_says_how_far_it_has_looked() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", json!({ "filters": ["jobs/#"], "partitions": 1 }));
    let mut other = scene.connect(&Connect::clean(V5, "other"));
    let mut flood = |count| {
        for _ in 0..count {
            let id = other.publish(1, "jobs/b", &"x".repeat(500_000));
            assert_eq!(other.answered(PUBACK, id), 0);
        }
    };
    scene.store(&["old"]);
    flood(70);
    scene.store(&["new"]);
    flood(8);
    assert_eq!(states(&scene), ["new"]);
    assert!(scene.ctl("follow jobs/a").contains("ago; older ones are kept too"));
    assert!(scene.ctl("follow jobs/b --limit 2").contains("older ones are kept too"));
    for selection in ["--topic +/a", "--publisher publisher"] {
        let said = scene.ctl(&format!("queue peek jobs {selection}"));
        assert!(said.lines().count() == 4 && said.contains("old") && said.contains("searched 80 messages"), "{said}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_trace_names_the_queue_and_the_id() {
    let scene = with_jobs();
    let (mut query, mut lines) =
        (TraceQuery { client_id: Some("publisher".into()), ..TraceQuery::default() }, Vec::new());
    let mut poll = |lines: &mut Vec<String>| {
        let trace = scene.broker.answer(read_trace(&query)).unwrap();
        query.after = Some(trace.next);
        lines.extend(trace.events.into_iter().map(|event| event.what));
    };
    let stored = |lines: &[String]| Vec::from_iter(lines.iter().filter(|line| line.starts_with("stored")).cloned());
    poll(&mut lines);
    for count in 1..=2 {
        scene.store(&["1"]);
        scene.broker.until("its id", || {
            poll(&mut lines);
            stored(&lines).len() >= count
        });
    }
    let ids = peek(&scene.broker, "jobs", "", "id").into_iter();
    assert_eq!(stored(&lines), Vec::from_iter(ids.map(|id| format!("stored in queue jobs with the id {id}"))));
    assert!(lines.iter().any(|line| line.contains("of queue jobs in shard")), "{lines:?}");
}

#[test]
#[ignore = "e2e/test processes"]
fn messages_and_dead_letters_are_found_after_the_declaration_has_changed() {
    let scene = with_jobs();
    declare(&scene.broker, "unrelated", json!({ "filters": ["else/#"] }));
    declare(&scene.broker, "unrelated", json!({ "filters": ["elsewhere/#"] }));
    let mut worker = scene.member("fast", "worker");
    scene.store(&["1", "2"]);
    let [high, low] = worker.message().id.to_be_bytes();
    worker.send(&[PUBACK, 3, high, low, 0x99]);
    assert_eq!(worker.message().payload, b"2");
    until_figure(&scene.broker, "dead", "/backlog", 1);
    assert!(scene.ctl("follow jobs/a").starts_with("jobs/a reaches 0 subscribers and 1 queue.\n"));

    let groups = json!([{ "name": "fast", "prefetch": 1 }, { "name": "slow" }]);
    declare(&scene.broker, "jobs", json!({ "filters": ["tasks/#"], "partitions": 2, "groups": groups }));
    assert_eq!(states(&scene), ["1 dead_letter waiting", "2 in_flight waiting"]);
    let said = scene.ctl("follow jobs/a");
    assert!(said.contains(" and 0 queues.") && said.contains("Its filters no longer match"), "{said}");
    assert!(!said.contains("unrelated") && !scene.ctl("follow jobs/b").contains("Queue jobs"), "{said}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_former_topic_is_found_behind_more_than_a_search_reads() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", json!({ "filters": ["jobs/#"], "partitions": 1 }));
    scene.store(&["old"]);
    declare(&scene.broker, "jobs", json!({ "filters": ["jobs/b"], "partitions": 1 }));
    let mut other = scene.connect(&Connect::clean(V5, "other"));
    for _ in 0..40 {
        let id = other.publish(1, "jobs/b", &"x".repeat(500_000));
        assert_eq!(other.answered(PUBACK, id), 0);
    }
    assert_eq!(states(&scene), ["old"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn the_members_of_a_queue_hide_no_subscriber_and_the_filters_of_one_are_bounded() {
    let scene = with_jobs();
    let mut members = Vec::from_iter((0..21).map(|number| scene.member("slow", &format!("member-{number}"))));
    assert_eq!(members[9].subscribe("jobs/+", 1), 1);
    let mut watcher = scene.connect(&Connect::clean(V5, "watcher"));
    for number in 0..17 {
        assert_eq!(watcher.subscribe(&format!("$share/own-{number}/jobs/a"), 0), 0);
    }
    let flow = scene.broker.answer(get_flow(&FlowQuery { topic: "jobs/a".into(), ..FlowQuery::default() })).unwrap();
    let shown = flow.subscribers.iter().map(|one| (&*one.subscription.client_id, one.subscription.filters.len()));
    assert_eq!((Vec::from_iter(shown), flow.more_subscribers), (vec![("member-9", 1), ("watcher", 16)], false));
}
