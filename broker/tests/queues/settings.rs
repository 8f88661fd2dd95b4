//! The limits of queues come from the configuration file, change with it and through the admin API, and survive a kill.

use mqtt_test_support::cluster::Cluster;
use serde_json::{Value, json};

use super::*;

/// The password is `secret`.
const PASSWORDS: &str = "ann:$7$1$c2FsdHNhbHQxMjM0$7AkVRaihVcYpSwSHWkt3XSovS2CUgZS9VXxb3VUK0M+e3Merz0O76Wp5mLEJ7/CaPUiptFMG+lsDjADH94nRdQ==\n";

/// A broker with the user `ann`, whose client ids are open to every user.
fn start_with_class(folder: tempfile::TempDir) -> (Broker, SocketAddr) {
    let address = free_address();
    std::fs::write(folder.path().join("passwords"), PASSWORDS).unwrap();
    let config = format!(
        "replication: {{ shards: 1 }}\ndata_dir: FOLDER/data\n\
         listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]\n\
         auth: {{ password_file: FOLDER/passwords, no_match: allow, client_id: any }}\n\
         queues: {{ messages_max: 2, classes: [{{ name: billing, user: \"a*\", overflow: refuse }}] }}"
    );
    (Broker::start(folder, &config), address)
}

fn wait_for_class(broker: &Broker, name: &str) {
    let wanted = format!(r#""queue_class":"{name}""#);
    broker.until("a session has the class", || broker.ask("GET /api/v1/sessions").contains(&wanted));
}

/// Publishes at QoS 1 to each topic, and counts the refusals.
fn refusals(address: SocketAddr, retain: bool, topics: impl IntoIterator<Item = impl AsRef<str>>) -> usize {
    let (mut client, _) = connected(address, &Connect::clean(V5, "publisher"));
    let refused = topics.into_iter().filter(|topic| {
        let id = client.publish_with(2 | u8::from(retain), topic.as_ref(), &[], "x");
        client.answered(PUBACK, id) == 0x97
    });
    refused.count()
}

#[test]
#[ignore = "e2e/test processes"]
fn classes_and_limits_of_shards_change_at_run_time_and_survive_a_kill() {
    let (broker, address) = start_with_class(tempfile::tempdir().unwrap());
    let ann = Connect { user: Some("ann".into()), password: Some("secret".into()), ..Connect::kept(V5, "invoices") };
    for (connect, topic) in [(ann, "invoices"), (Connect::kept(V5, "meter-1"), "readings")] {
        let (mut client, _) = connected(address, &connect);
        assert_eq!(client.subscribe(topic, 1), 1);
        client.disconnect();
    }
    wait_for_class(&broker, "billing");
    assert_eq!(["invoices", "readings"].map(|topic| refusals(address, false, [topic; 4])), [2, 0]);
    broker.until("the log names the class, once for both refusals", || {
        let log = std::fs::read_to_string(broker.path("log")).unwrap();
        log.lines().filter(|line| line.contains("is full") && line.contains("billing")).count() == 1
    });

    let policy = r#"{"classes": [{"name": "meters", "client_id": "meter-*", "overflow": "refuse", "messages_max": 1}],
        "per_shard": {"retained_messages_max": 100}}"#;
    let answer = broker.ask_with("PUT /api/v1/queues", policy);
    assert!(answer.contains(" 200 "), "{answer}");
    wait_for_class(&broker, "meters");

    let (broker, address) = start_with_class(broker.kill());
    wait_for_class(&broker, "meters");
    assert_eq!(["invoices", "readings"].map(|topic| refusals(address, false, [topic; 3])), [0, 3]);
    let topics = (0..60).map(|number| format!("retained/{number}"));
    assert_eq!(refusals(address, true, topics), 10, "one user gets half of the limit");
}

fn alone(address: SocketAddr, queues: &str) -> String {
    format!(
        "replication: {{ shards: 1 }}\ndata_dir: FOLDER/data\nlisteners: [{{ url: 'mqtt://{address}' }}]\nqueues: {{ {queues} }}"
    )
}

/// Replaces the keys of `queues` in a broker's file.
fn edit(broker: &Broker, queues: &str) {
    let text = std::fs::read_to_string(broker.path("broker.yaml")).unwrap();
    let others: Vec<&str> = text.lines().filter(|line| !line.starts_with("queues:")).collect();
    std::fs::write(broker.path("next"), format!("{}\nqueues: {{ {queues} }}\n", others.join("\n"))).unwrap();
    std::fs::rename(broker.path("next"), broker.path("broker.yaml")).unwrap();
}

#[track_caller]
fn reload(broker: &Broker, queues: &str) -> Value {
    edit(broker, queues);
    let (status, report) = broker.call("POST /api/v1/reload", "");
    assert_eq!(status, 200, "{report}");
    report
}

fn in_force(broker: &Broker) -> Value {
    let (_, queues) = broker.call("GET /api/v1/queues", "");
    json!([queues["overflow"], queues["messages_max"]])
}

/// Waits until a broker that has started finds a key of its file overridden.
fn until_overridden(broker: &Broker, key: &str) {
    let words = format!("queues.{key}: the cluster has another value");
    broker.until(&words, || std::fs::read_to_string(broker.path("log")).unwrap().contains(&words));
}

fn leave_session(address: SocketAddr) {
    let (mut client, _) = connected(address, &Connect::kept(V5, "away"));
    assert_eq!(client.subscribe("news", 1), 1);
    client.disconnect();
}

#[test]
#[ignore = "e2e/test processes"]
fn an_edit_takes_effect_at_a_reload_and_a_deleted_key_returns_to_its_default() {
    for version in [9, 10] {
        let address = free_address();
        let broker = Broker::start_at_version(tempfile::tempdir().unwrap(), &alone(address, ""), version);
        leave_session(address);
        let report = reload(&broker, "overflow: refuse, messages_max: 10");
        assert_eq!(refusals(address, false, ["news"; 100]), 90, "version {version}: {report}");

        reload(&broker, "messages_max: 10, per_shard: { sessions_max: 100 }, classes: [{ name: all, client_id: '*' }]");
        assert_eq!(in_force(&broker), json!(["drop_oldest", 10]));
        assert_eq!(broker.call("GET /api/v1/queues", "").1["per_shard"]["sessions_max"], 100);
        wait_for_class(&broker, "all");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_edit_takes_effect_at_a_restart() {
    for version in [9, 10] {
        let address = free_address();
        let config = alone(address, "messages_max: 10");
        let broker = Broker::start_at_version(tempfile::tempdir().unwrap(), &config, version);
        leave_session(address);
        let broker = Broker::start(broker.kill(), &alone(address, "messages_max: 10, overflow: refuse"));
        broker.until("the edit is in force", || in_force(&broker) == json!(["refuse", 10]));
        assert_eq!(refusals(address, false, ["news"; 100]), 90, "version {version}");

        // Only a record tells a lower limit in the file from a higher one that the admin API has set since.
        let broker = Broker::start(broker.kill(), &alone(address, "messages_max: 5, overflow: refuse"));
        broker.until("the edit is in force", || in_force(&broker) == json!(["refuse", 5]));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_edit_of_a_message_queue_takes_effect() {
    let address = free_address();
    let broker = Broker::start(tempfile::tempdir().unwrap(), &alone(address, ""));
    for (overflow, messages_max, refused) in [("drop_oldest", 2, 0), ("refuse", 2, 4), ("refuse", 3, 3)] {
        let declaration = json!({
            "filters": ["jobs"], "partitions": 1, "groups": [{"name": "workers"}], "overflow": overflow, "messages_max": messages_max,
        });
        assert_eq!(broker.call("PUT /api/v1/message-queues/jobs", &declaration.to_string()).1["ready"], true);
        assert_eq!(refusals(address, false, ["jobs"; 4]), refused, "{declaration}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_unedited_file_overwrites_neither_another_file_nor_the_admin_api() {
    let mut cluster = Cluster::start(3, "queues: { overflow: refuse, messages_max: 10 }");
    cluster.until_replicated();
    reload(&cluster.brokers[0], "overflow: drop_newest, messages_max: 5");
    cluster.restart(1);
    until_overridden(&cluster.brokers[1], "overflow");
    assert_eq!(in_force(&cluster.brokers[1]), json!(["drop_newest", 5]));

    assert_eq!(cluster.brokers[1].call("PUT /api/v1/queues", r#"{"messages_max": 7}"#).0, 200);
    cluster.restart(2);
    until_overridden(&cluster.brokers[2], "messages_max");
    assert_eq!(in_force(&cluster.brokers[2]), json!(["drop_oldest", 7]));

    let report = reload(&cluster.brokers[2], "overflow: refuse, messages_max: 20");
    assert!(report["ignored"][0].as_str().unwrap().starts_with("queues.overflow: "), "{report}");
    for broker in &cluster.brokers {
        broker.until("only the edited key has changed", || in_force(broker) == json!(["drop_oldest", 20]));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_edit_fails_its_reload_without_a_majority_and_takes_effect_with_one() {
    let mut cluster = Cluster::start(3, "queues: { messages_max: 10 }");
    cluster.until_replicated();
    let folders: Vec<_> = cluster.brokers.drain(1..).map(Broker::kill).collect();
    let broker = &cluster.brokers[0];
    reload(broker, "messages_max: 10, consumer_stall_seconds: 5");
    edit(broker, "messages_max: 10, overflow: refuse");
    for _ in 0..2 {
        let (status, report) = broker.call("POST /api/v1/reload", "");
        assert!(status == 422 && report["failed"][0].as_str().unwrap().starts_with("queues: "), "{status} {report}");
    }
    assert_eq!(in_force(broker), json!(["drop_oldest", 10]));

    let _others: Vec<_> = (1..).zip(folders).map(|(node, folder)| cluster.spawn(node, folder)).collect();
    broker.until("the edit is in force", || in_force(broker) == json!(["refuse", 10]));
    broker.until("the failure is over", || broker.call("GET /api/v1/reload", "").1["failed"] == json!([]));
}
