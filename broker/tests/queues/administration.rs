//! What an administrator does with message queues, by the admin API and by `ctl`.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use mqtt_test_support::process::KilledOnDrop;
use serde_json::{Value, json};

use super::scene::*;
use super::*;

fn jobs_with(more: Value) -> Value {
    let mut declaration = json!({"filters": ["jobs/#"], "partitions": 1, "groups": [{"name": "workers"}]});
    declaration.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    declaration
}

#[test]
#[ignore = "e2e/test processes"]
fn a_full_queue_refuses_whatever_other_queues_do_until_it_has_room() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", jobs_with(json!({"messages_max": 2})));
    declare(&scene.broker, "roomy", json!({"filters": ["jobs/#"]}));
    let mut session = scene.connect(&Connect::kept(V5, "session"));
    assert_eq!(session.subscribe("jobs/#", 1), 1);
    session.disconnect();
    scene.store(&["1", "2"]);
    assert_eq!(scene.publish("jobs/a", "refused"), 0x97);
    let mut exactly_once = scene.connect(&Connect::kept(V5, "exactly once"));
    let id = exactly_once.publish(2, "jobs/a", "refused");
    assert_eq!(exactly_once.answered(PUBREC, id), 0x97);
    let mut old = scene.connect(&Connect::clean(V3, "old"));
    until_figure(&scene.broker, "jobs", "/refused", 2);
    let id = old.publish(1, "jobs/a", "waited");
    scene.broker.until("the publisher of 3.1.1 waits", || {
        scene.broker.call("GET /api/v1/node", "").1["waiting"]["publishers"] == 1
    });

    let mut worker = scene.member("workers", "worker");
    gets_only(&mut worker, &["1", "2", "waited"]);
    assert_eq!(old.answered(PUBACK, id), 0);
    until_figure(&scene.broker, "jobs", "/messages", 0);
    scene.store(&["3"]);
    gets_only(&mut worker, &["3"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_full_queue_drops_if_it_is_declared_so() {
    let scene = Scene::start();
    for overflow in ["drop_oldest", "drop_newest"] {
        declare(&scene.broker, overflow, jobs_with(json!({"messages_max": 2, "overflow": overflow})));
    }
    scene.store(&["1", "2", "3"]);
    for (name, kept) in [("drop_oldest", ["2", "3"]), ("drop_newest", ["1", "2"])] {
        assert_eq!(peek(&scene.broker, name, "", "payload"), kept);
        until_figure(&scene.broker, name, "/dropped", 1);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_purge_empties_one_group_or_the_whole_queue() {
    let scene = Scene::start();
    let groups = json!([{"name": "a"}, {"name": "b"}]);
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "groups": groups}));
    scene.store(&["1", "2"]);
    assert_eq!(succeeds(&scene.broker, "POST", "jobs/purge?group=a", ""), json!({"purged": 2}));
    scene.store(&["3"]);
    assert_eq!(peek(&scene.broker, "jobs", "group=b", "payload"), ["1", "2", "3"]);
    gets_only(&mut scene.member("a", "a"), &["3"]);
    assert_eq!(succeeds(&scene.broker, "POST", "jobs/purge", ""), json!({"purged": 3}));
    scene.store(&["4"]);
    gets_only(&mut scene.member("b", "b"), &["4"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_group_is_set_back_to_an_id_or_a_time_within_what_the_queue_keeps() {
    const ALL: [&str; 4] = ["1", "2", "3", "4"];
    let scene = Scene::start();
    declare(&scene.broker, "jobs", jobs_with(json!({"partitions": 4, "keep": {"seconds": 3600}})));
    scene.store(&ALL);
    let ids = peek(&scene.broker, "jobs", "since=1h", "id");
    assert_eq!(peek(&scene.broker, "jobs", &format!("since={}", ids[1]), "payload"), ALL[1..]);
    let mut worker = scene.member("workers", "worker");
    let seek = |to: &str| succeeds(&scene.broker, "POST", "jobs/groups/workers/seek", &json!({"to": to}).to_string());
    gets_only(&mut worker, &ALL);
    for (to, again) in [(ids[2].as_str(), &ALL[2..]), ("1h", &ALL), ("earliest", &ALL)] {
        until_figure(&scene.broker, "jobs", "/backlog", 0);
        seek(to);
        gets_only(&mut worker, again);
    }
    worker.disconnect();
    until_figure(&scene.broker, "jobs", "/members", 0);
    assert_eq!([seek("earliest")["backlog"].clone(), seek("0s")["backlog"].clone()], [4, 4]);
    let skip = |body| scene.broker.call("POST /api/v1/message-queues/jobs/groups/workers/seek", body);
    assert_eq!(skip(r#"{"to": "latest"}"#).0, 400);
    assert_eq!(skip(r#"{"to": "latest", "discard": true}"#).1["backlog"], 0);
    assert_eq!(peek(&scene.broker, "jobs", "since=earliest", "id"), ids);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_wrong_declaration_names_its_field_and_changes_nothing() {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", jobs_with(json!({})));
    scene.store(&["1"]);
    let declared = || succeeds(&scene.broker, "GET", "jobs", "")["declaration"].clone();
    let before = declared();
    for (change, status, field) in [
        (json!({"filters": []}), 400, "filters"),
        (json!({"filters": ["jobs/#", "a/#/b"]}), 400, "filters[1]"),
        (json!({"filters": ["$share/g/jobs"]}), 400, "filters[0]"),
        (json!({"filter": "jobs/#"}), 400, "filter"),
        (json!({"partitions": 17}), 400, "partitions"),
        (json!({"overflow": "explode"}), 400, "overflow"),
        (json!({"keep": {"seconds": -1}}), 400, "keep.seconds"),
        (json!({"groups": [{"name": "workers"}, {"name": "a/b"}]}), 400, "groups[1].name"),
        (json!({"groups": [{"name": "workers", "prefetch": 1025}]}), 400, "groups[0].prefetch"),
        (json!({"groups": [{"name": "workers", "dead_letter_queue": "none"}]}), 400, "groups[0].dead_letter_queue"),
        (json!({"partitions": 2}), 409, "partitions"),
        (json!({"owner": "somebody"}), 409, "owner"),
        (json!({"groups": []}), 409, "workers"),
    ] {
        let (got, answer) = call(&scene.broker, "PUT", "jobs", &jobs_with(change.clone()).to_string());
        assert!(got == status && answer.to_string().contains(field), "{change}: {got} {answer}");
    }
    assert_eq!(declared(), before);
    gets_only(&mut scene.member("workers", "worker"), &["1"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_queue_with_messages_is_deleted_only_on_purpose_and_its_ids_never_return() {
    let (scene, mut ids) = (Scene::start(), BTreeSet::new());
    for life in ["first", "second"] {
        declare(&scene.broker, "jobs", jobs_with(json!({})));
        scene.store(&[life]);
        assert_eq!(call(&scene.broker, "DELETE", "jobs", "").0, 409);
        assert_eq!(peek(&scene.broker, "jobs", "", "payload"), [life]);
        ids.extend(peek(&scene.broker, "jobs", "", "id"));
        succeeds(&scene.broker, "DELETE", "jobs?discard=true", "");
        assert_eq!(["GET", "DELETE"].map(|method| call(&scene.broker, method, "jobs", "").0), [404; 2]);
    }
    assert_eq!(ids.len(), 2);

    // Without the queue, the name of its group is that of a plain shared subscription.
    let mut worker = scene.member("workers", "worker");
    scene
        .broker
        .until("the member gets a message", || scene.publish("jobs/a", "plain") < 0x80 && !worker.all().is_empty());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_declaration_without_keep_ends_a_history_only_on_request() {
    let scene = Scene::start();
    let plain = json!({"filters": ["jobs/#"], "groups": [{"name": "workers"}]});
    let mut keeping = plain.clone();
    keeping["keep"] = json!({"seconds": 3600});
    declare(&scene.broker, "jobs", keeping);
    assert_eq!(scene.publish("jobs/a", "done"), 0);
    succeeds(&scene.broker, "POST", "jobs/purge?group=workers", "");
    let (status, answer) = call(&scene.broker, "PUT", "jobs", &plain.to_string());
    assert!(status == 409 && answer.to_string().contains("keep: it is left out, and 1 messages"), "{answer}");
    assert_eq!(peek(&scene.broker, "jobs", "", "payload"), ["done"]);
    succeeds(&scene.broker, "PUT", "jobs?discard=true", &plain.to_string());
    scene.broker.until("the history is gone", || peek(&scene.broker, "jobs", "", "payload").is_empty());
}

fn ctl(broker: &Broker, words: &str) -> Command {
    broker.ctl(words.split(' '))
}

/// What a command has printed, or why it has failed.
fn run(broker: &Broker, words: &str) -> Result<String, String> {
    let done = ctl(broker, words).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if done.status.success() { Ok(text(done.stdout)) } else { Err(text(done.stderr)) }
}

#[test]
#[ignore = "e2e/test processes"]
fn ctl_declares_shows_purges_and_deletes_a_queue() {
    let scene = Scene::start();
    let run = |words| run(&scene.broker, words);
    assert!(run("queue declare jobs --filter a/#/b").unwrap_err().contains("filters[0]"));
    run("queue declare jobs --filter jobs/# --group workers").unwrap();
    scene.store(&["first job", "second job"]);
    assert!(run("queue list").unwrap().lines().any(|line| line.starts_with("jobs") && line.contains(" 2 ")));
    assert!(run("queue show jobs").unwrap().contains("workers"));
    assert!(run("queue peek jobs").unwrap().contains("second job"));
    assert!(run("queue delete jobs").unwrap_err().contains("--discard"));
    run("queue purge jobs").unwrap();
    run("queue delete jobs").unwrap();
    assert_eq!(call(&scene.broker, "GET", "jobs", "").0, 404);
}

#[test]
#[ignore = "e2e/test processes"]
fn ctl_sub_gives_the_history_and_then_live_messages_without_gap_or_repetition() {
    const HISTORY: usize = 150;
    const ALL: usize = 300;
    const TOPICS: usize = 5;
    let scene = Scene::start();
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "keep": {"seconds": 3600}}));
    let mut publisher = scene.connect(&Connect::clean(V5, "publisher"));
    let mut publish = |numbers: std::ops::Range<usize>| {
        numbers
            .for_each(|number| publisher.publishes(2, &format!("jobs/{}", number % TOPICS), &[], &number.to_string()));
    };
    publish(0..HISTORY);
    let mut sub =
        KilledOnDrop(ctl(&scene.broker, "sub --queue jobs --since 1h").stdout(Stdio::piped()).spawn().unwrap());
    let (lines, (printed, read)) = (BufReader::new(sub.0.stdout.take().unwrap()).lines(), std::sync::mpsc::channel());
    std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| printed.send(line)));
    let mut next: Vec<usize> = (0..TOPICS).collect();
    let mut expect = |count: usize| {
        for _ in 0..count {
            let line = read.recv_timeout(PATIENCE).unwrap();
            let number: usize = line.rsplit(' ').next().unwrap().parse().unwrap();
            assert_eq!(number, next[number % TOPICS], "{line}");
            next[number % TOPICS] += TOPICS;
        }
    };
    publish(HISTORY..ALL - 1);
    expect(ALL - 1);
    publish(ALL - 1..ALL);
    expect(1);
}
