//! A lost right is visible: suspended subscriptions and denied publishes in health, `ctl` and the metrics.

use std::net::SocketAddr;

use mqtt_test_support::broker::{Broker, free_address, passwd};
use mqtt_test_support::client::Client;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::http::Request;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{Connect, V3, V5};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::ctl;

/// The users and their rules, outside of any broker's folder.
struct Files(TempDir);

impl Files {
    fn new() -> Files {
        let files = Files(tempfile::tempdir().unwrap());
        for user in ["sensors", "backend", "fleet"] {
            passwd(&files.0.path().join("passwords"), user, user, &[]);
        }
        files.allow_reading("plant/#", &[]);
        files
    }

    fn config(&self, more_of_auth: &str) -> String {
        let folder = self.0.path().display();
        format!("auth: {{ password_file: {folder}/passwords, acl_file: {folder}/acl, {more_of_auth} }}\n")
    }

    fn allow_reading(&self, filter: &str, brokers: &[Broker]) {
        let readers = ["backend", "fleet"].map(|user| format!("user {user}\ntopic read {filter}\ntopic write own\n"));
        std::fs::write(self.0.path().join("acl"), readers.concat() + "user sensors\ntopic write plant/#\n").unwrap();
        brokers.iter().for_each(|broker| assert_eq!(broker.call("POST /api/v1/reload", "").0, 200));
    }

    fn start_one(&self, more_of_auth: &str) -> (Broker, SocketAddr) {
        let address = free_address();
        let config = format!("data_dir: FOLDER/data\nlisteners: [{{ url: 'mqtt://{address}' }}]\n");
        (Broker::start(tempfile::tempdir().unwrap(), &(config + &self.config(more_of_auth))), address)
    }
}

fn log_in(address: SocketAddr, user: &str, connect: Connect) -> Client {
    connected(address, &Connect { user: Some(user.into()), password: Some(user.into()), ..connect }).0
}

fn subscribed(address: SocketAddr, user: &str, client_id: &str) -> Client {
    let mut client = log_in(address, user, Connect::kept(V5, client_id));
    assert_eq!([client.subscribe("plant/a", 1), client.subscribe("plant/b", 1)], [1, 1]);
    client
}

/// Waits until health has one finding of this kind for each of these beginnings, and no other.
#[track_caller]
fn until_found(broker: &Broker, kind: &str, beginnings: &[&str]) -> Vec<String> {
    let mut said = Vec::new();
    broker.until(&format!("health says {beginnings:?}"), || {
        let (_, health) = broker.call("GET /api/v1/health", "");
        let findings = health["findings"].as_array().into_iter().flatten().filter(|finding| finding["kind"] == kind);
        said = findings.map(|finding| finding["what"].as_str().unwrap().to_owned()).collect();
        said.sort();
        said.len() == beginnings.len() && said.iter().zip(beginnings).all(|(said, start)| said.starts_with(start))
    });
    said
}

/// The client id and the filter of each suspended subscription, read in pages that end within sessions.
fn listed(broker: &Broker) -> Vec<String> {
    let (mut all, mut after) = (Vec::new(), Some(String::new()));
    while let Some(place) = after {
        let (_, page) =
            broker.call(&format!("GET /api/v1/suspensions?limit=3&after={}", place.replace('\0', "%00")), "");
        assert_eq!(page["missing"], json!([]), "{page}");
        let name = |one: &Value| format!("{} {}", one["client_id"], one["filter"]).replace('"', "");
        all.extend(page["suspensions"].as_array().unwrap().iter().map(name));
        after = page["next"].as_str().map(str::to_owned);
    }
    all
}

#[test]
#[ignore = "e2e/test processes"]
fn any_node_reports_suspended_subscriptions_and_ends_those_of_a_session_or_a_user() {
    let (files, kind) = (Files::new(), "subscriptions_suspended");
    let classes = "queues: { classes: [{ name: backend, user: backend, overflow: refuse }] }";
    let cluster = Cluster::start(3, &(files.config("") + classes));
    cluster.until_replicated();
    let (brokers, addresses) = (&cluster.brokers, &cluster.addresses);
    let mut reader = subscribed(addresses[0], "backend", "reader");
    let mut fleet =
        Vec::from_iter((0..6).map(|number| subscribed(addresses[number % 3], "fleet", &format!("d{number}"))));

    files.allow_reading("plants/#", brokers);
    let said =
        until_found(&brokers[1], kind, &["12 subscriptions of the user fleet", "2 subscriptions of the user backend"]);
    assert!(said.iter().all(|said| said.contains("stops collecting in 23 hours")), "{said:?}");
    log_in(addresses[2], "sensors", Connect::clean(V5, "sensor")).publishes(2, "plant/a", &[], "withheld");
    let sessions = ["d0", "d1", "d2", "d3", "d4", "d5", "reader"];
    let expected = sessions.map(|client_id| ["a", "b"].map(|topic| format!("{client_id} plant/{topic}")));
    assert_eq!(listed(&brokers[2]), expected.concat());
    for command in [&["status"][..], &["sessions"], &["why", "d3"], &["suspensions", "--client-id", "d3"]] {
        let printed = ctl(&brokers[0], command).unwrap();
        assert!(["fleet", "plant/", "in 23 h"].iter().all(|part| printed.contains(part)), "{printed}");
    }
    for (path, expected) in [
        ("GET /metrics", "mqtt_broker_suspension_seconds_left{users=\"the user fleet\""),
        ("GET /api/v1/node", "Subscriptions of the user backend are suspended"),
    ] {
        assert!(brokers.iter().any(|broker| broker.ask_with(path, "").contains(expected)), "{path}");
    }
    let open =
        String::from_iter(brokers.iter().map(|broker| Request::new("GET /metrics").send(broker.admin).unwrap().body));
    assert!(open.contains("mqtt_broker_suspension_seconds_left{users=\"some users\""), "{open}");
    assert!(!["fleet", "backend", "plant/"].iter().any(|name| open.contains(name)), "{open}");

    let end = |of: &str| ctl(&brokers[1], &["suspensions", "end", of, "--yes"]).unwrap();
    assert!(ctl(&brokers[1], &["suspensions", "end", "--yes"]).unwrap_err().contains("--user"));
    let question = || ctl(&brokers[1], &["suspensions", "end", "--user=fleet"]).unwrap_err();
    brokers[1].until("all are set aside", || question().contains("and remove 6 messages"));
    assert!(question().contains("absent clients are judged by their last known rights"));
    assert!(end("--client-id=d3").contains("of 1 session, and removed 1 message;"));
    assert!(end("--user=fleet").contains("of 5 sessions, and removed 5 messages;"));
    assert_eq!(listed(&brokers[0]), expected[6]);

    files.allow_reading("plant/#", brokers);
    reader.gets("withheld");
    until_found(&brokers[1], kind, &[]);
    let (_, ended) = brokers[0].call("GET /api/v1/client?client_id=d3", "");
    assert_eq!(ended["session"]["subscriptions"], 0, "{ended}");
    assert_eq!(ended["session"]["queued_messages"], 0, "{ended}");
    fleet[3].nothing();
}

#[test]
#[ignore = "e2e/test processes"]
fn the_jobs_of_a_member_whose_suspension_ends_wait_for_a_member_that_is_away() {
    let files = Files::new();
    let (broker, address) = files.start_one("");
    let join = |user: &str| {
        let mut member = log_in(address, user, Connect::kept(V5, user));
        assert_eq!(member.subscribe("$share/g/plant/a", 1), 1);
        member.disconnect();
    };
    join("fleet");
    log_in(address, "sensors", Connect::clean(V5, "sensor")).publishes(2, "plant/a", &[], "job");
    std::fs::write(files.0.path().join("acl"), "user backend\ntopic read plant/#\nuser fleet\ntopic own\n").unwrap();
    assert_eq!(broker.call("POST /api/v1/reload", "").0, 200);
    let _suspended = log_in(address, "fleet", Connect::kept(V5, "fleet"));
    broker.until("it is suspended", || listed(&broker).len() == 1);
    join("backend");
    ctl(&broker, &["suspensions", "end", "--client-id=fleet", "--yes"]).unwrap();
    log_in(address, "backend", Connect::kept(V5, "backend")).gets("job");
}

#[test]
#[ignore = "e2e/test processes"]
fn why_names_the_rule_that_has_denied_a_publish_or_a_subscription() {
    let files = Files::new();
    std::fs::write(files.0.path().join("acl"), "user sensors\ntopic plant/#\ntopic deny plant/safe\n").unwrap();
    let (broker, address) = files.start_one("");
    let [mut writer, mut reader] = ["writer", "reader"].map(|id| log_in(address, "sensors", Connect::clean(V5, id)));
    writer.publishes(0, "plant/safe", &[], "open");
    assert_eq!(reader.subscribe("plant/safe", 1), 0x87);
    for client_id in ["writer", "reader"] {
        let said = || ctl(&broker, &["why", client_id]).unwrap();
        broker.until("it names the rule", || said().contains("denied by the rule `deny plant/safe`"));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_absent_session_is_no_finding_once_its_grace_period_is_over() {
    let (files, kind) = (Files::new(), "subscriptions_suspended");
    let (broker, address) = files.start_one("suspension_seconds: 10");
    let device = subscribed(address, "fleet", "device");
    files.allow_reading("plants/#", std::slice::from_ref(&broker));
    until_found(&broker, kind, &["2 subscriptions of the user fleet"]);
    device.disconnect();
    until_found(&broker, kind, &[]);
    assert!(ctl(&broker, &["suspensions"]).unwrap().contains("at the next CONNECT"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_user_whose_publishes_are_mostly_denied_is_found_but_not_one_with_a_single_wrong_client() {
    let (files, kind) = (Files::new(), "publishes_denied");
    let (broker, address) = files.start_one("disconnect_on_denial: false");
    let publish = |user: &str, client_id: &str, topic: &str, count: usize| {
        let mut client = log_in(address, user, Connect::clean(V3, client_id));
        (0..count).for_each(|_| client.publishes(2, topic, &[], "x"));
        client
    };
    // The allowed publishes are those of a connection that stays, and of one that has left.
    let mut staying = publish("backend", "staying", "own", 100);
    let _wrong = [publish("fleet", "a", "elsewhere", 9), publish("backend", "b", "elsewhere", 9)];
    publish("sensors", "c", "elsewhere", 9).disconnect();
    broker.until("all three are named", || until_found(&broker, kind, &[""])[0].ends_with("backend, fleet, sensors."));
    (0..10).for_each(|_| staying.publishes(2, "own", &[], "x"));
    publish("sensors", "leaving", "plant/a", 10).disconnect();
    broker.until("one is left", || until_found(&broker, kind, &[""])[0].ends_with("of the user fleet."));
}
