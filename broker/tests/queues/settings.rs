//! Classes and the limits of a shard come from the configuration file, change through the admin API, and survive a kill.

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
         auth: {{ password_file: FOLDER/passwords, client_id: any }}\n\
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
