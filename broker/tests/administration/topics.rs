//! Which topics exist and what their values are, which are the busiest, and the deletion of retained messages by filter.

use std::net::SocketAddr;

use mqtt_test_support::broker::{Broker, free_address};
use mqtt_test_support::client::Client;
use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::numbered::connected;
use mqtt_test_support::wire::{self, Connect, Version};
use serde_json::{Value, json};

use super::ctl;

const QOS_1: u8 = 2;
const RETAINED: u8 = QOS_1 | 1;

/// A broker with two workers, whose rules forbid `secret/#`.
fn start() -> (Broker, SocketAddr) {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    std::fs::write(folder.path().join("acl"), "topic deny secret/#\ntopic #\ntopic $app/#\n").unwrap();
    let config = format!(
        "node: {{ workers: 2 }}\nreplication: {{ shards: 4 }}\nauth: {{ acl_file: FOLDER/acl }}\n\
         listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]\nprobe_interval_seconds: 1"
    );
    (Broker::start(folder, &config), address)
}

fn connect(address: SocketAddr, client_id: &str) -> Client {
    connected(address, &Connect::clean(Version::V5, client_id)).0
}

#[track_caller]
fn get(broker: &Broker, path: &str) -> Value {
    let (status, body) = broker.call(&format!("GET /api/v1/{path}"), "");
    assert_eq!(status, 200, "{path}: {body}");
    body
}

/// All levels that follow a prefix, each as `NAME[/][!][=VALUE]`: it has children, is retained, has a value.
fn levels(broker: &Broker, prefix: &str, limit: usize) -> Vec<String> {
    let (mut found, mut after) = (Vec::new(), String::new());
    loop {
        let page = get(broker, &format!("topics?prefix={prefix}&after={after}&limit={limit}"));
        for level in page["topics"].as_array().unwrap() {
            let mark = |key: &str, mark| if level[key] == true { mark } else { "" };
            let value = level["message"]["payload"].as_str().map(|text| format!("={text}")).unwrap_or_default();
            let name = level["name"].as_str().unwrap();
            found.push(format!("{name}{}{}{value}", mark("has_children", "/"), mark("retained", "!")));
        }
        let Some(next) = page["next"].as_str() else { return found };
        next.clone_into(&mut after);
    }
}

fn at_qos_0(topic: &str, properties: &[u8], payload: impl AsRef<[u8]>) -> Vec<u8> {
    wire::publish(Version::V5, 0x30, topic, 0, properties, payload)
}

fn retain(broker: &Broker, topics: impl Iterator<Item = String>) {
    let messages: Vec<Value> = topics.map(|topic| json!({ "topic": topic, "payload": "eA==" })).collect();
    for some in messages.chunks(1000) {
        assert_eq!(broker.call("POST /api/v1/retained", &json!({ "retained": some }).to_string()).0, 204);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_tree_joins_retained_messages_with_the_latest_ones_that_passed_the_rules() {
    let (broker, address) = start();
    broker.until("the probe has published", || get(&broker, "retained?filter=$SYS/%23")["retained"][0].is_object());
    let (mut one, mut other) = (connect(address, "one"), connect(address, "other"));
    for (topic, payload) in
        [("a", "kept"), ("a/b", "old"), ("a0", "kept"), ("$app/x", "kept"), ("gone/x", "x"), ("gone/x", "")]
    {
        one.publishes(RETAINED, topic, &[], payload);
    }
    one.publishes(0, "a!", &[], "first");
    other.publishes(0, "a!", &[], "second");
    other.publishes(QOS_1, "a/b", &[], "new");
    // One read, whose last packet is refused, and an alias that moves within it.
    let alias = wire::two(wire::ALIAS, 1);
    let packets = [("/", "1"), ("", "2"), ("a//c", "3"), ("", "4"), ("secret/x", "5")];
    one.send(&packets.map(|(topic, payload)| at_qos_0(topic, &alias, payload)).concat());
    one.nothing();
    connected(address, &Connect::kept(Version::V5, "kept")).0.publishes(4, "once", &[], "exactly");
    drop(connected(address, &Connect::clean(Version::V5, "dying").will("will", "gone")));
    connect(address, "brief").send(&[at_qos_0("brief", &[], "bye"), wire::DISCONNECT.to_vec()].concat());
    broker.until("the will and the last words are there", || levels(&broker, "", 1000).len() >= 8);

    for limit in [1, 3, 1000] {
        let root = ["/", "$app/", "a/!=kept", "a!=second", "a0!=kept", "brief=bye", "once=exactly", "will=gone"];
        assert_eq!(levels(&broker, "", limit), root);
        assert_eq!(levels(&broker, "a/", limit), ["/", "b!=new"]);
    }
    assert_eq!([levels(&broker, "/", 9), levels(&broker, "a//", 9)], [["=2"], ["c=4"]]);
    assert_eq!(levels(&broker, "gone/", 9), [""; 0]);
    assert_eq!(get(&broker, "topics")["complete"], true);
    let both = get(&broker, "topic?topic=a/b");
    assert_eq!((&both["latest"]["publisher"], &both["retained"]["payload"]), (&json!("other"), &json!("old")));
    assert!(get(&broker, "topic?topic=a")["retained"]["at_ms"].is_u64());
    assert!(get(&broker, "topic?topic=secret/x")["latest"].is_null());
    for wrong in
        ["topics?prefix=a", "topics?prefix=%2B/", "topics?limit=0", "topic", "topic?topic=%23", "topics/busiest?sort=x"]
    {
        assert_eq!(broker.call(&format!("GET /api/v1/{wrong}"), "").0, 400, "{wrong}");
    }

    let tree = ctl(&broker, &["topics", "a"]).unwrap();
    let lines: Vec<_> = tree.lines().map(|line| (line.get(..8).unwrap(), line.rsplit(' ').next().unwrap())).collect();
    assert_eq!(lines, [("TOPIC   ", "VALUE"), ("(empty)/", "-"), ("  c     ", "4"), ("b       ", "new")], "{tree}");
    assert_eq!(ctl(&broker, &["topics", "a/#", "--depth", "1"]).unwrap().lines().count(), 3);
    let some: Value = serde_json::from_str(&ctl(&broker, &["-o", "json", "topics", "--limit", "9"]).unwrap()).unwrap();
    assert_eq!((some["topics"].as_array().unwrap().len(), &some["more"]), (9, &json!(true)));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_value_is_shown_with_its_properties_and_written_exactly() {
    let (broker, address) = start();
    let mut client = connect(address, "sensor");
    let properties = [
        wire::string(wire::CONTENT_TYPE, "text/csv"),
        wire::user("unit", "bar"),
        wire::four(wire::MESSAGE_EXPIRY, 9000),
    ];
    client.publishes(0, "text", &properties.concat(), "1;2\n3;4");
    client.send(&at_qos_0("binary", &[], [0, 0xff, b'\n']));
    let large = "x".repeat(40_000);
    client.publishes(QOS_1, "large", &[], &large);
    client.publishes(RETAINED, "kept", &[], &large);

    let shown = ctl(&broker, &["topic", "text"]).unwrap();
    assert!(
        ["sensor", "text/csv", "unit: bar", "in 2 h", "\n\n1;2\n3;4\n"].iter().all(|part| shown.contains(part)),
        "{shown}"
    );
    let mut raw = broker.ctl(["topic", "binary", "--raw"]);
    assert_eq!(raw.output().unwrap().stdout, [0, 0xff, b'\n']);
    assert_eq!(ctl(&broker, &["topic", "kept", "--raw"]).unwrap(), large);
    assert!(ctl(&broker, &["topic", "large", "--raw"]).unwrap_err().contains("40000 bytes"));
    assert!(ctl(&broker, &["topic", "nothing"]).unwrap_err().contains("no message of nothing"));
    let cut = &get(&broker, "topics?after=kept")["topics"][0]["message"];
    assert_eq!(
        (&cut["payload"], &cut["payload_bytes"], &cut["truncated"]),
        (&json!(large[..256]), &json!(40_000), &json!(true))
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn the_first_request_knows_every_topic_of_a_plant_and_the_busiest() {
    let (broker, address) = start();
    let mut client = connect(address, "gateway");
    for round in 0..3 {
        client.send(
            &(0..2000)
                .flat_map(|n| at_qos_0(&format!("plant/{n:04}"), &[], format!("{n}.{round}")))
                .collect::<Vec<_>>(),
        );
    }
    client.send(&[at_qos_0("flood", &[], "x").repeat(500), at_qos_0("heavy", &[], [b'x'; 2000]).repeat(50)].concat());
    client.nothing();
    let [by_messages, by_bytes] =
        ["messages", "bytes"].map(|sort| get(&broker, &format!("topics/busiest?sort={sort}_per_second&limit=2")));
    let names = |list: &Value| json!([list["topics"][0]["topic"], list["topics"][1]["topic"], list["topics"][2]]);
    assert_eq!(
        [names(&by_messages), names(&by_bytes)],
        [json!(["flood", "heavy", null]), json!(["heavy", "flood", null])]
    );
    let expected: Vec<String> = (0..2000).map(|n| format!("{n:04}={n}.2")).collect();
    assert_eq!(levels(&broker, "plant/", 1000), expected);
}

#[test]
#[ignore = "e2e/test processes"]
fn topics_with_a_single_message_are_forgotten_after_the_configured_time() {
    let (folder, address) = (tempfile::tempdir().unwrap(), free_address());
    let config = format!(
        "node: {{ workers: 1 }}\nlimits: {{ single_use_topic_seconds: 1 }}\n\
         listeners: [{{ url: \"mqtt://{address}\", allow_anonymous: true }}]"
    );
    let broker = Broker::start(folder, &config);
    let mut client = connect(address, "service");
    client.send(&at_qos_0("sensor", &[], "21").repeat(2));
    client.send(&(0..1_500).flat_map(|number| at_qos_0(&format!("reply/{number}"), &[], "1")).collect::<Vec<_>>());
    client.nothing();
    let count = || get(&broker, "topics/counts")["total"]["topics"].clone();
    assert_eq!(count(), 1_501);
    broker.until("the oldest replies are forgotten", || count() == 1_000);
    assert_eq!(levels(&broker, "", 10), ["reply/", "sensor=21"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn retained_messages_are_counted_first_and_deleted_by_filter_without_telling_subscribers() {
    let (broker, address) = start();
    broker.until("the probe has published", || get(&broker, "retained?filter=$SYS/%23")["retained"][0].is_object());
    retain(&broker, (0..2500).map(|n| format!("line/{n}/state")).chain(["line/1/name".into(), "$app/x".into()]));
    let mut subscriber = connect(address, "subscriber");
    // Without retained messages.
    subscriber.subscribe("#", 0x21);
    let count = |filter: &str| get(&broker, &format!("retained-count?filter={filter}"))["count"].as_u64().unwrap();
    assert_eq!(["%23", "line/%2B/state", "line/1/%23", "$SYS/%23"].map(count), [2501, 2500, 2, 0]);

    assert!(ctl(&broker, &["retained", "--delete", "--yes"]).unwrap_err().contains("FILTER"));
    assert_eq!(broker.call("DELETE /api/v1/retained", "").0, 400);
    let asked = ctl(&broker, &["retained", "line/+/state", "--delete"]).unwrap_err();
    assert!(asked.contains("delete 2500 retained messages") && count("%23") == 2501, "{asked}");
    assert_eq!(
        ctl(&broker, &["retained", "line/+/state", "--delete", "--yes"]).unwrap(),
        "deleted 2500 retained messages\n"
    );
    assert!(ctl(&broker, &["retained"]).unwrap().contains("line/1/name"));
    assert_eq!(ctl(&broker, &["retained", "#", "--delete", "--yes"]).unwrap(), "deleted 1 retained message\n");
    assert_eq!(
        broker.call("DELETE /api/v1/retained?filter=$SYS/%23", ""),
        (200, json!({ "deleted": 0, "more": false }))
    );
    assert_eq!(levels(&broker, "", 9), ["$app/"]);
    subscriber.nothing();
    broker
        .until("it is audited", || std::fs::read_to_string(broker.path("log")).unwrap().contains("deleted 1 retained"));
}

#[test]
#[ignore = "e2e/test processes"]
fn any_node_answers_for_all_also_with_one_down_and_none_guesses_without_a_majority() {
    let mut cluster = Cluster::start(3, "");
    cluster.until_replicated();
    retain(&cluster.brokers[0], (0..20).map(|n| format!("kept/{n:02}")));
    for (node, address) in cluster.addresses.iter().enumerate() {
        connect(*address, "client").publishes(0, &format!("live/{node}"), &[], "x");
    }
    let kept: Vec<String> = (0..20).map(|n| format!("{n:02}!=x")).collect();
    for broker in &cluster.brokers {
        broker.until("it has all topics", || {
            levels(broker, "kept/", 7) == kept && levels(broker, "live/", 2) == ["0=x", "1=x", "2=x"]
        });
    }

    cluster.brokers.pop().unwrap().kill();
    let broker = &cluster.brokers[0];
    broker.until("all shards have leaders", || {
        let (_, count) = broker.call("GET /api/v1/retained-count", "");
        assert!(count["count"] == 20 || count["error"].is_string(), "{count}");
        let (_, root) = broker.call("GET /api/v1/topics", "");
        count["count"] == 20 && root["missing"] == json!(["node-2"]) && root["complete"] == false
    });
    assert_eq!(ctl(broker, &["retained", "kept/#", "--delete", "--yes"]).unwrap(), "deleted 20 retained messages\n");

    cluster.brokers.pop().unwrap().kill();
    let broker = &cluster.brokers[0];
    broker.until("it has lost the majority", || broker.call("GET /api/v1/topics", "").0 == 503);
    for request in
        ["GET topics/busiest", "GET topic?topic=a", "GET retained", "GET retained-count", "DELETE retained?filter=a"]
    {
        let (status, body) = broker.call(&request.replace(' ', " /api/v1/"), "");
        assert!(status == 503 && body["error"].as_str().unwrap().contains("ctl status"), "{request}: {body}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn searches_and_counts_have_each_topic_once_and_a_deleted_message_is_nowhere() {
    let (broker, address) = start();
    retain(&broker, (0..2_500).map(|number| format!("fleet/{number:04}/state")));
    let mut clients = ["one", "other"].map(|client_id| connect(address, client_id));
    // More than a node tells in one answer.
    let long = "x".repeat(1_000);
    for client in &mut clients {
        client.send(
            &(0..600).flat_map(|number| at_qos_0(&format!("live/{number}/{long}"), &[], "1")).collect::<Vec<_>>(),
        );
        client.publishes(QOS_1, "fleet/0007/state", &[], "also live");
        client.publishes(QOS_1, "fleet/0007/Heat", &[], "21");
    }
    for topic in ["fleet", "$app/heat", "gone/heat"] {
        clients[0].publishes(RETAINED, topic, &[], "private");
    }
    ctl(&broker, &["retained", "gone/#", "--delete", "-y"]).unwrap();
    assert_eq!(get(&broker, "topic?topic=gone/heat")["latest"], Value::Null);

    let counts = |query: &str| {
        let all = get(&broker, &format!("topics/counts?{query}"));
        assert_eq!(all["complete"], true);
        let branch = |one: &Value| json!([one["name"], one["below"]["topics"], one["below"]["retained"]]);
        json!([all["total"]["topics"], all["branches"].as_array().unwrap().iter().map(branch).collect::<Value>()])
    };
    assert_eq!(counts(""), json!([3_103, [["$app", 1, 1], ["fleet", 2_501, 2_500], ["live", 600, 0]]]));
    assert_eq!(counts("prefix=fleet/&after=0006&limit=2"), json!([2_501, [["0007", 2, 1], ["0008", 1, 1]]]));

    let heat = json!([{ "topic": "$app/heat", "retained": true }, { "topic": "fleet/0007/Heat", "retained": false }]);
    assert_eq!(get(&broker, "topics/search?text=HEAT")["topics"], heat);
    let page = get(&broker, "topics/search?text=fleet/%2B/state&after=fleet/0006/state&limit=1");
    assert_eq!(page["topics"], json!([{ "topic": "fleet/0007/state", "retained": true }]));
    assert_eq!((&page["count"], &page["next"]), (&json!(2_500), &json!("fleet/0007/state")));
    for wrong in ["topics/search?limit=0", "topics/counts?prefix=a"] {
        assert_eq!(broker.call(&format!("GET /api/v1/{wrong}"), "").0, 400, "{wrong}");
    }
}
