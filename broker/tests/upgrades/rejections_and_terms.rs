//! From cluster version 6 on: the rejections that a group remembers, and groups that the terms of a reader have left unreserved.

use std::net::SocketAddr;

use mqtt_pages::{CHECK_PROPERTY, PEEK_PROPERTY, Page, Rejection, Resume, STRICT_PROPERTY};
use mqtt_test_support::broker::Broker;
use mqtt_test_support::client::Client;
use mqtt_test_support::wire::{Connect, PUBACK, V5, packet, properties, subscribe, user};
use serde_json::{Value, json};

use crate::upgrades::state::{QOS_1, RETAIN, connect};

const QUEUES: &str = "/api/v1/message-queues";
/// Each is opened on the terms that it is named after. A shard that ignored them would reserve it for a bridge.
const UNRESERVED: [&str; 3] = ["transient", "check", "strict"];
const BRIDGE: &str = "bridge-sql-0";
const GRANTED: u8 = 1;
const REFUSED: u8 = 0x83;

/// A queue with its dead-letter queue. Its topic is its name.
struct Queue<'b> {
    broker: &'b Broker,
    address: SocketAddr,
    name: String,
}

/// Stores all of it under a name.
pub(crate) fn store(broker: &Broker, address: SocketAddr, name: &str) {
    let queue = Queue::new(broker, address, name);
    queue.declare();
    queue.store_rejections();
    queue.open("console", "transient", &[], GRANTED);
    queue.open(BRIDGE, "check", &[(PEEK_PROPERTY, "true"), (CHECK_PROPERTY, "empty")], GRANTED);
    let foreign = Resume::After { sought_at_ms: 0, histories: vec![(7, 1)] };
    queue.open(BRIDGE, "strict", &[(STRICT_PROPERTY, &foreign.value())], REFUSED);
}

/// Takes what was stored under a name.
pub(crate) fn check(broker: &Broker, address: SocketAddr, name: &str) {
    let queue = Queue::new(broker, address, name);
    queue.check(&["written", "waiting"]);
    queue.until_dead_letters(&["by the reader", "by hand", "deferred"]);
}

/// A backup has no deferred rejection.
pub(crate) fn check_restored(broker: &Broker, address: SocketAddr, name: &str) {
    Queue::new(broker, address, name).check(&["written", "deferred", "waiting"]);
}

impl<'b> Queue<'b> {
    fn new(broker: &'b Broker, address: SocketAddr, name: &str) -> Queue<'b> {
        Queue { broker, address, name: format!("rejecting-{name}") }
    }

    fn declare(&self) {
        let dead = format!("{}-dead", self.name);
        let mut groups = vec![json!({"name": "sql", "dead_letter_queue": dead})];
        groups.extend(UNRESERVED.map(|name| json!({"name": name})));
        for (name, declaration) in [
            (&dead, json!({"dead_letters": true, "partitions": 1, "groups": [{"name": "alarm"}]})),
            (
                &self.name,
                json!({"filters": [self.name], "partitions": 1, "groups": groups, "keep": {"bytes": 1 << 20}}),
            ),
        ] {
            let (_, queue) = self.broker.call(&format!("PUT {QUEUES}/{name}"), &declaration.to_string());
            assert_eq!(queue["ready"], true, "{queue}");
        }
    }

    fn store_rejections(&self) {
        let mut meter = connect(self.address, &Connect::clean(V5, "meter"), false);
        for payload in ["written", "by the reader"] {
            meter.publishes(QOS_1, &self.name, &[], payload);
        }
        let mut reader = self.open(BRIDGE, "sql", &[(STRICT_PROPERTY, "empty")], GRANTED);
        let page = reader.message();
        let offsets = vec![Page::decode(&page.payload).unwrap().entries[1].place.offset];
        let rejection = user(Rejection::PROPERTY, &Rejection { offsets, reason: "unlucky".to_owned() }.value());
        reader.send(&packet(PUBACK, &[&page.id.to_be_bytes()[..], &[0], &properties(V5, &rejection)].concat()));
        self.until_dead_letters(&["by the reader"]);
        reader.disconnect();

        for payload in ["by hand", "deferred", "waiting"] {
            meter.publishes(QOS_1, &self.name, &[], payload);
        }
        self.reject("by hand");
        // While a bridge runs, a rejection waits until the group is opened again.
        let status = json!({"queue": self.name, "group": "sql", "state": "running"});
        meter.publishes(QOS_1 | RETAIN, &format!("$bridges/{}.sql", self.name), &[], &status.to_string());
        self.reject("deferred");
        self.until_dead_letters(&["by the reader", "by hand"]);
    }

    /// `replayed` is what the group gives a target that has lost everything.
    fn check(&self, replayed: &[&str]) {
        self.until_dead_letters(&["by the reader", "by hand"]);
        let join = |group: &str| {
            let mut member = connect(self.address, &Connect::clean(V5, group), false);
            (member.subscribe(&format!("$share/{group}/{}", self.name), 1), member)
        };
        assert_ne!(join("sql").0, GRANTED, "the group of the bridge is reserved");
        for group in UNRESERVED {
            let (code, mut member) = join(group);
            assert_eq!(code, GRANTED, "the group {group} takes members");
            member.gets("written");
        }
        let (mut reader, mut payloads) =
            (self.open(BRIDGE, "sql", &[(Resume::PROPERTY, "empty")], GRANTED), Vec::new());
        while payloads.last().is_none_or(|last| last != "waiting") {
            let page = reader.message();
            let entries = Page::decode(&page.payload).unwrap().entries;
            payloads.extend(entries.iter().map(|entry| String::from_utf8_lossy(entry.payload).into_owned()));
        }
        assert_eq!(payloads, replayed);
    }

    /// A reader whose SUBSCRIBE has these user properties, and is answered with this reason code.
    #[track_caller]
    fn open(&self, client_id: &str, group: &str, terms: &[(&str, &str)], code: u8) -> Client {
        let mut reader = connect(self.address, &Connect::clean(V5, client_id), false);
        let terms = Vec::from_iter(terms.iter().flat_map(|(name, value)| user(name, value)));
        reader.send(&subscribe(V5, 1, &terms, &[(&format!("$pages/{}/{group}/0", self.name), 1)]));
        let suback = reader.next();
        assert_eq!(suback.body.last(), Some(&code), "{}", suback.body.escape_ascii());
        reader
    }

    fn reject(&self, payload: &str) {
        let message = self.messages(&self.name).into_iter().find(|message| message["payload"] == payload).unwrap();
        let request = format!("POST {QUEUES}/{}/groups/sql/reject", self.name);
        let (status, answer) = self.broker.call(&request, &json!({"id": message["id"]}).to_string());
        assert_eq!(status, 200, "{answer}");
    }

    fn until_dead_letters(&self, payloads: &[&str]) {
        self.broker.until(&format!("the dead letters of {} are {payloads:?}", self.name), || {
            self.messages(&format!("{}-dead", self.name)).iter().map(|message| &message["payload"]).eq(payloads)
        });
    }

    fn messages(&self, queue: &str) -> Vec<Value> {
        let (_, page) = self.broker.call(&format!("GET {QUEUES}/{queue}/messages"), "");
        page["messages"].as_array().cloned().unwrap_or_default()
    }
}
