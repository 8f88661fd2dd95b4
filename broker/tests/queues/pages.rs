//! Readers of pages, against broker processes.

use std::fs;

use mqtt_pages::{Page, Resume};
use mqtt_test_support::broker::passwd;
use mqtt_test_support::cluster::Cluster;
use serde_json::{Value, json};

use super::reader::*;
use super::scene::{Scene, declare, peek, succeeds, until_figure};
use super::*;

fn jobs() -> Value {
    json!({"filters": ["jobs/#"], "partitions": 1, "groups": [{"name": "sql"}]})
}

fn kept_jobs() -> Value {
    json!({"filters": ["jobs/#"], "partitions": 1, "keep": {"seconds": 600}, "groups": [{"name": "sql"}]})
}

fn with_jobs(declaration: Value) -> Scene {
    let scene = Scene::start();
    declare(&scene.broker, "jobs", declaration);
    scene
}

#[test]
fn a_reader_gets_old_and_new_messages_within_its_receive_maximum_and_nothing_forged() {
    let scene = with_jobs(jobs());
    scene.store(&["1", "2"]);
    let connect = Connect::clean(V5, "bridge").with(&two(RECEIVE_MAXIMUM, 1));
    let (mut client, code, suback) = subscribed(scene.address, &connect, TOPIC, Some(Resume::Empty));
    assert_eq!((code, suback.property(2, USER)), (1, Some(user("partitions", "1")[1..].to_vec())));
    let page = client.message();
    assert_eq!((page.topic.as_str(), page.qos(), payloads(&page)), (TOPIC, 1, vec!["1".into(), "2".into()]));
    let ids =
        Page::decode(&page.payload).unwrap().entries.iter().map(|entry| entry.id().to_string()).collect::<Vec<_>>();
    assert_eq!(ids, peek(&scene.broker, "jobs", "", "id"));
    scene.store(&["3"]);
    scene.publish(TOPIC, "forged");
    client.nothing();
    assert_eq!(client.subscribe("$share/other/$pages/#", 1), 0x80);
    client.send(&answer(PUBACK, page.id));
    commits(&mut client, &["3"]);
    until_figure(&scene.broker, "jobs", "/groups/0/acknowledged", 3);

    // The largest packet that the broker takes.
    let large = "x".repeat((4 << 20) - 16);
    scene.store(&[&large]);
    assert!(payloads(&client.message()) == [large]);
    let (mut small, ..) =
        subscribed(scene.address, &Connect::clean(V5, "small").with(&four(PACKET_MAXIMUM, 9_000)), TOPIC, None);
    small.ended(0x95);
    client.send(&answer(PUBACK, 3));
    client.ended(0x8e);
    until_figure(&scene.broker, "jobs", "/backlog", 1);
}

#[test]
fn a_rejected_message_is_a_dead_letter_and_a_wrong_puback_commits_nothing() {
    let scene = Scene::start();
    let inspectors = json!({"name": "inspectors", "metadata": true});
    declare(
        &scene.broker,
        "dead",
        json!({"dead_letters": true, "partitions": 1, "groups": [inspectors, {"name": "sql"}]}),
    );
    let groups = json!([{"name": "sql", "dead_letter_queue": "dead"}]);
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "partitions": 1, "groups": groups}));
    scene.store(&["good"]);
    scene.connect(&Connect::clean(V5, "forger")).publishes(0x02, "jobs/a", &user("queue-reason", "forged"), "bad");
    for (rejected, code) in [(Some("one why"), 0x82), (Some("2 why"), 0x82), (None, 0x80)] {
        let mut client = reader(scene.address, "bridge", None);
        let page = client.message();
        client.send(&rejected.map_or(answer_with(PUBACK, page.id, 0x80), |value| rejecting(&page, value)));
        client.ended(code);
    }
    let mut client = reader(scene.address, "bridge", None);
    let page = client.message();
    assert_eq!(payloads(&page), ["good", "bad"]);
    client.send(&rejecting(&page, "1 no number"));
    until_figure(&scene.broker, "dead", "/backlog", 1);
    until_figure(&scene.broker, "jobs", "/groups/0/acknowledged", 1);

    let mut inspector = scene.connect(&Connect::clean(V5, "inspector"));
    assert_eq!(inspector.subscribe("$share/inspectors/$dead/#", 1), 1);
    let mut reasons = inspector.gets("bad").all(USER);
    reasons.retain(|pair| pair.starts_with(&text("queue-reason")));
    assert_eq!(reasons, [[text("queue-reason"), text("no number")].concat()]);
    let (mut of_dead, ..) = subscribed(scene.address, &Connect::clean(V5, "dead"), "$pages/dead/sql/0", None);
    let dead = of_dead.message();
    let (letter, rejected) =
        (Page::decode(&dead.payload).unwrap().entries[0], Page::decode(&page.payload).unwrap().entries[1]);
    assert_eq!((letter.topic, letter.origin), ("$dead/jobs/sql/jobs/a", Some(rejected.place)));
}

#[test]
fn a_refusal_names_the_thing_and_a_group_has_members_or_a_reader() {
    let scene = with_jobs(jobs());
    let (address, clean) = (scene.address, Connect::clean(V5, "bridge"));
    let member = scene.member("sql", "member");
    until_figure(&scene.broker, "jobs", "/groups/0/members", 1);
    for (connect, topic, code, words) in [
        (&clean, "$pages/none/sql/0", 0x8f, "no message queue \"none\""),
        (&clean, "$pages/jobs/none/0", 0x8f, "no group \"none\""),
        (&clean, "$pages/jobs/sql/1", 0x8f, "no partition 1"),
        (&clean, "$pages/#", 0x8f, "$pages/QUEUE/GROUP/INDEX"),
        (&clean, TOPIC, 0x80, "has members"),
        (&Connect::kept(V5, "kept"), TOPIC, 0x80, "Session Expiry Interval"),
    ] {
        let refused = refusal(address, connect, topic, None);
        assert!(refused.0 == code && refused.1.contains(words), "{topic}: {refused:?}");
    }
    member.disconnect();
    until_figure(&scene.broker, "jobs", "/groups/0/members", 0);
    assert_eq!(scene.connect(&Connect::clean(V3, "old")).subscribe(TOPIC, 1), 0x80);
    assert_eq!(scene.connect(&clean).subscribe(TOPIC, 0), 0x80);

    reader(address, "bridge-jobs.sql-0", None).disconnect();
    let refused = refusal(address, &clean, "$share/sql/jobs/#", None);
    assert!(refused.0 == 0x80 && refused.1.contains("read in pages"), "{refused:?}");
    assert_eq!(scene.connect(&clean).subscribe("$share/sql/other/#", 1), 1);
    declare(&scene.broker, "jobs", json!({"filters": ["jobs/#"], "partitions": 1}));
    declare(&scene.broker, "jobs", jobs());
    scene.member("sql", "member");
}

#[test]
fn a_reader_that_peeks_commits_nothing_and_disturbs_neither_members_nor_the_reader() {
    let scene = with_jobs(jobs());
    scene.store(&["1"]);
    let mut peeking = peeking(scene.address);
    commits(&mut peeking, &["1"]);
    let mut member = scene.member("sql", "member");
    assert_eq!(member.message().payload, b"1");
    scene.store(&["2"]);
    commits(&mut peeking, &["2"]);
    assert_eq!(member.message().payload, b"2");
    member.disconnect();
    until_figure(&scene.broker, "jobs", "/groups/0/members", 0);

    let mut client = reader(scene.address, "bridge", None);
    let page = client.message();
    assert_eq!(payloads(&page), ["1", "2"]);
    scene.store(&["3"]);
    commits(&mut peeking, &["3"]);
    until_figure(&scene.broker, "jobs", "/backlog", 3);
    client.send(&answer(PUBACK, page.id));
    commits(&mut client, &["3"]);
    until_figure(&scene.broker, "jobs", "/groups/0/acknowledged", 3);
}

#[test]
fn a_role_admits_a_reader_until_it_loses_a_right() {
    let address = free_address();
    let config = format!("auth: {{ stored_users: true }}\nlisteners: [{{ url: 'mqtt://{address}' }}]");
    let broker = Broker::start(tempfile::tempdir().unwrap(), &config);
    let ctl = |words: &[&str]| {
        let output = broker.ctl(words.iter().copied()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    };
    let set_role = |rules: &[&str]| ctl(&[&["role", "set", "bridge"], rules].concat());
    let rules = ["allow all jobs/#", "allow publish $bridges/jobs.sql"];
    set_role(&rules);
    let password = ctl(&["user", "create", "sql", "--role", "bridge"]);
    let login = Connect { user: Some("sql".into()), password: Some(password.into()), ..Connect::clean(V5, "") };
    declare(&broker, "jobs", jobs());
    for (rest, words) in [(&rules[..1], "only a bridge"), (&rules[1..], "jobs/#")] {
        set_role(&rules);
        let (mut client, code, _) = subscribed(address, &login, TOPIC, None);
        assert_eq!(code, 1);
        connected(address, &login).0.publishes(0x02, "jobs/a", &[], "1");
        commits(&mut client, &["1"]);
        until_figure(&broker, "jobs", "/backlog", 0);
        set_role(rest);
        client.ended(0x87);
        let refused = refusal(address, &login, TOPIC, None);
        assert!(refused.0 == 0x87 && refused.1.contains(words), "{refused:?}");
    }
}

#[test]
fn a_reader_gets_user_names_and_never_a_message_that_it_may_not_read() {
    let (address, folder) = (free_address(), tempfile::tempdir().unwrap());
    ["ann", "sql"].iter().for_each(|name| passwd(&folder.path().join("users"), name, "secret", &[]));
    let rules =
        |readable: &str| format!("user ann\ntopic #\nuser sql\ntopic read {readable}\ntopic write $bridges/jobs.sql\n");
    fs::write(folder.path().join("acl"), rules("jobs/a")).unwrap();
    let auth = "auth: { password_file: FOLDER/users, acl_file: FOLDER/acl }";
    let broker =
        Broker::start(folder, &format!("{auth}\ndata_dir: FOLDER/data\nlisteners: [{{ url: \"mqtt://{address}\" }}]"));
    let login =
        |name: &str| Connect { user: Some(name.into()), password: Some("secret".into()), ..Connect::clean(V5, name) };
    let allow = |readable: &str| {
        fs::write(broker.path("acl"), rules(readable)).unwrap();
        assert_eq!(broker.call("POST /api/v1/reload", "").0, 200);
    };
    declare(&broker, "jobs", jobs());
    let refused = refusal(address, &login("sql"), TOPIC, None);
    assert!(refused.0 == 0x87 && refused.1.contains("jobs/#"), "{refused:?}");

    let refused = refusal(address, &login("ann"), TOPIC, None);
    assert!(refused.0 == 0x87 && refused.1.contains("only a bridge"), "{refused:?}");

    allow("jobs/#");
    let (mut client, ..) = subscribed(address, &login("sql"), TOPIC, None);
    let (mut ann, _) = connected(
        address,
        &Connect { clean: false, ..login("ann") }.with(&four(SESSION_EXPIRY, 60)).will("jobs/a", "will"),
    );
    let mut has_user = |payload: &str| {
        let page = commits(&mut client, &[payload]);
        let entry = Page::decode(&page.payload).unwrap().entries[0];
        assert_eq!((entry.user, entry.client_id), (Some("ann"), "ann"), "{payload}");
    };
    for flags in [0x00, 0x02, 0x04] {
        ann.publishes(flags, "jobs/a", &[], "live");
        has_user("live");
    }
    drop(ann);
    has_user("will");
    until_figure(&broker, "jobs", "/backlog", 0);
    allow("jobs/a");
    client.ended(0x87);

    // The queue still has a message of its earlier filter.
    connected(address, &login("ann")).0.publishes(0x02, "jobs/secret", &[], "secret");
    declare(&broker, "jobs", json!({"filters": ["jobs/a"], "partitions": 1, "groups": [{"name": "sql"}]}));
    let (mut client, code, _) = subscribed(address, &login("sql"), TOPIC, None);
    assert_eq!(code, 1);
    client.ended(0x87);
    until_figure(&broker, "jobs", "/backlog", 1);
}

#[test]
fn a_gap_is_named_until_a_seek_accepts_it_and_a_seek_ends_the_connection() {
    let scene = with_jobs(jobs());
    scene.store(&["1", "2"]);
    let mut client = reader(scene.address, "bridge", Some(Resume::Empty));
    commits(&mut client, &["1", "2"]);
    until_figure(&scene.broker, "jobs", "/backlog", 0);
    let (code, words) = refusal(scene.address, &Connect::clean(V5, "restored"), TOPIC, Some(Resume::Empty));
    let names = ["offsets 0 to 1 of partition 0", "ctl queue seek", "keep"];
    assert!(code == 0x83 && names.iter().all(|name| words.contains(name)), "{code} {words}");
    client.nothing();
    succeeds(&scene.broker, "POST", "jobs/groups/sql/seek", r#"{"to": "earliest"}"#);
    client.ended(0x98);
    scene.store(&["3"]);
    let page = commits(&mut reader(scene.address, "restored", Some(Resume::Empty)), &["3"]);
    assert!(Page::decode(&page.payload).unwrap().sought_at_ms > 0);
}

#[test]
fn k16_a_restored_group_replays_for_a_target_that_is_behind() {
    let scene = with_jobs(kept_jobs());
    succeeds(&scene.broker, "POST", "jobs/groups/sql/seek", r#"{"to": "earliest"}"#);
    let mut client = reader(scene.address, "bridge", Some(Resume::Empty));
    let [first, second] = ["1", "2"].map(|payload| {
        scene.store(&[payload]);
        commits(&mut client, &[payload])
    });
    until_figure(&scene.broker, "jobs", "/backlog", 0);
    let file = scene.broker.path("backup");
    assert!(scene.broker.ctl(["backup"]).arg(&file).output().unwrap().status.success());

    let restored = Cluster::start(1, &format!("restore_from: {}", file.display()));
    let address = restored.addresses[0];
    assert_eq!(refusal(address, &Connect::clean(V5, "member"), "$share/sql/#", None).0, 0x80);
    let again = commits(&mut reader(address, "bridge", after(&first)), &["2"]);
    assert_eq!(after(&again), after(&second), "the restore is no seek");
    assert_eq!(Page::decode(&again.payload).unwrap().entries, Page::decode(&second.payload).unwrap().entries);
}

#[test]
#[ignore = "e2e/test processes"]
fn k15_a_reader_gets_every_message_and_rejects_each_once_while_every_node_is_killed_in_turn() {
    const ROUND: usize = 40;
    let mut cluster = Cluster::start(3, "");
    declare(&cluster.brokers[0], "dead", json!({"dead_letters": true}));
    let groups = json!([{"name": "sql", "dead_letter_queue": "dead"}]);
    declare(&cluster.brokers[0], "jobs", json!({"filters": ["jobs/#"], "partitions": 1, "groups": groups}));
    let (mut target, mut resume) = (Vec::new(), Some(Resume::Empty));
    // Each node in turn, so that one of them leads the partition.
    for node in 0..3 {
        cluster.until_replicated();
        let (address, end) = (cluster.addresses[(node + 1) % 3], (node + 1) * ROUND);
        let connect = Connect::clean(V5, "bridge").with(&two(RECEIVE_MAXIMUM, 2));
        let (mut client, ..) = subscribed(address, &connect, TOPIC, resume.clone());
        let (mut publisher, _) = connected(address, &Connect::clean(V5, "publisher"));
        (end - ROUND..end).for_each(|number| publisher.publishes(0x02, "jobs/a", &[], &number.to_string()));
        let folder = cluster.brokers.remove(node).kill();
        while target.len() < end {
            let Some(page) = client.receive().filter(|packet| packet.first >> 4 == 3) else {
                (client, ..) = subscribed(address, &connect, TOPIC, resume.clone());
                continue;
            };
            let page = page.message(V5);
            let numbers: Vec<usize> = payloads(&page).iter().map(|payload| payload.parse().unwrap()).collect();
            let had = target.len();
            target.extend(numbers.iter().copied().filter(|number| *number >= had));
            resume = if target.len() > had { after(&page) } else { resume };
            let tens = Vec::from_iter(numbers.iter().filter(|number| *number % 10 == 0).map(usize::to_string));
            client.try_send(&match tens.is_empty() {
                true => answer(PUBACK, page.id),
                false => rejecting(&page, &format!("{} a ten", tens.join(","))),
            });
        }
        until_figure(&cluster.brokers[0], "jobs", "/backlog", 0);
        cluster.brokers.insert(node, Broker::start(folder, &cluster.configs[node]));
    }
    assert_eq!(target, Vec::from_iter(0..3 * ROUND));
    until_figure(&cluster.brokers[0], "jobs", "/groups/0/acknowledged", 3 * ROUND / 10 * 9);
    until_figure(&cluster.brokers[0], "dead", "/backlog", 3 * ROUND / 10);
}
