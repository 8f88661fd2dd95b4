//! The admin API as the first release had it.

use std::process::Command;

use mqtt_test_support::broker::{Broker, free_address, program};
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::http::Request;
use mqtt_test_support::wire::{self, Connect, V5};
use serde_json::{Value, json};

use crate::compatibility::{check_config, connected, start, until_logged};

/// Status and body of the answer to a request with this `Host` header.
fn ask_as(broker: &Broker, host: &str, request: &str) -> (u16, Value) {
    let response = Request::new(request).host(host).send(broker.admin).unwrap();
    (response.status, response.json())
}

fn ask(broker: &Broker, request: &str) -> (u16, Value) {
    ask_as(broker, "localhost", request)
}

#[test]
#[ignore = "e2e/test processes"]
fn all_subscriptions_of_a_connected_client_come_in_one_answer() {
    let (broker, address) = start(&[], "");
    let request = "GET /api/v1/clients/hall%2F1/subscriptions";
    let mut client = connected(address, &Connect::kept(V5, "hall/1"));
    assert_eq!(ask(&broker, request), (200, json!({ "subscriptions": [] })));

    // More than a page of the other lists.
    let filters: Vec<String> = (0..1100).map(|number| format!("a/{number:04}")).collect();
    let asked: Vec<(&str, u8)> = filters.iter().map(|filter| (filter.as_str(), 1)).collect();
    client.send(&wire::subscribe(V5, 1, &[], &asked));
    assert_eq!(client.suback(1), [1; 1100]);
    let all: Vec<Value> = filters.iter().map(|filter| json!({ "filter": filter, "qos": 1 })).collect();
    assert_eq!(ask(&broker, request), (200, json!({ "subscriptions": all })));

    client.disconnect();
    broker.until("a client that is away is not found", || ask(&broker, request).0 == 404);
}

#[test]
#[ignore = "e2e/test processes"]
fn the_scope_node_limits_a_request_to_the_clients_of_the_node_that_is_asked() {
    let cluster = Cluster::start(2, "");
    let [own, other] = &cluster.brokers[..] else { unreachable!() };
    let mut client = connected(cluster.addresses[0], &Connect::clean(V5, "one"));
    assert_eq!(client.subscribe("a/#", 0), 0);
    let count = |broker, query: &str| {
        let (_, page) = ask(broker, &format!("GET /api/v1/clients{query}"));
        page["clients"].as_array().unwrap().len()
    };
    other.until("every node lists the client", || count(other, "") == 1 && count(other, "?scope=cluster") == 1);
    assert_eq!([own, other].map(|broker| count(broker, "?scope=node&limit=5")), [1, 0]);

    let subscriptions = "GET /api/v1/clients/one/subscriptions";
    let found = (200, json!({ "subscriptions": [{ "filter": "a/#", "qos": 0 }] }));
    other.until("every node finds its subscriptions", || ask(other, subscriptions) == found);
    assert_eq!([own, other].map(|broker| ask(broker, &format!("{subscriptions}?scope=node")).0), [200, 404]);

    let (status, body) = ask(own, "GET /api/v1/clients?scope=local");
    assert!(status == 400 && body.to_string().contains("scope=node"), "{status} {body}");
    assert_eq!([other, own].map(|broker| ask(broker, "DELETE /api/v1/clients/one?scope=node").0), [404, 204]);
    client.ended(0x98);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_setting_opens_the_api_without_a_token_under_any_host_name() {
    let by_name = |broker: &Broker| ask_as(broker, "mqtt.example.com:8080", "GET /api/v1/cluster");
    let (status, body) = by_name(&start(&[], "").0);
    assert!(status == 403 && body.to_string().contains("admin.allow_anonymous"), "{status} {body}");

    let config = format!("node: {{ workers: 1 }}\nlisteners: [{{ url: \"mqtt://{}\" }}]", free_address());
    let open = Broker::start_with(tempfile::tempdir().unwrap(), &config, &["--admin-allow-anonymous"]);
    assert_eq!(by_name(&open).0, 200);
    until_logged(&open, &["WARN", "admin.allow_anonymous: true"]);

    let (is_valid, printed) = check_config("admin: { listen: '127.0.0.1:1', allow_anonymous: true }");
    assert!(is_valid && printed.contains("admin.allow_anonymous: true: whoever"), "{printed}");
    let (is_valid, printed) = check_config("admin: { listen: '127.0.0.1:1', allow_anonymous: true, token_file: t }");
    assert!(!is_valid && printed.contains("contradicts admin.token_file"), "{printed}");
}

fn ctl_status(broker: &Broker) -> Command {
    let mut command = Command::new(program());
    command.args(["ctl", "status", "--admin", &broker.admin.to_string()]);
    command
}

#[test]
#[ignore = "e2e/test processes"]
fn limits_of_queues_that_a_file_has_at_their_old_defaults_stay_and_the_status_names_them() {
    let (broker, _) = start(&[], "queues: { messages_max: 100000, bytes_max: 1000 }");
    let status = || String::from_utf8(ctl_status(&broker).output().unwrap().stdout).unwrap();
    broker.until("it names them", || status().contains("limited by: messages_max 100000, bytes_max 1000\n"));
    assert!(broker.ask_with("PUT /api/v1/queues", "{}").starts_with("HTTP/1.1 200 "));
    broker.until("it names none", || status().contains("limited by: the disk\n\n"));
}

#[test]
#[ignore = "e2e/test processes"]
fn ctl_ends_quietly_when_nobody_reads_its_output() {
    let (broker, _) = start(&[], "");
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let done = ctl_status(&broker).stdout(writer).output().unwrap();
    assert!(done.status.success() && done.stderr.is_empty(), "{done:?}");
}
