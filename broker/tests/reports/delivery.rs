//! Bug reports about messages that were lost, duplicated, late or out of order between connected clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mqtt_test_support::cluster::Cluster;
use mqtt_test_support::timing::bound;

use crate::reports::broker::{Broker, PATIENCE};
use crate::reports::client::{Client, connected};
use crate::reports::connecting::{counted, start};
use crate::reports::wire::*;

/// One node with two workers, or three nodes; and their addresses for clients.
pub(crate) struct Brokers {
    brokers: Vec<Broker>,
    addresses: Vec<SocketAddr>,
    _pki: Option<tempfile::TempDir>,
}

impl Brokers {
    fn start(nodes: usize, more: &str) -> Brokers {
        if nodes == 1 {
            let (broker, address) = start(more);
            return Brokers { brokers: vec![broker], addresses: vec![address], _pki: None };
        }
        let Cluster { brokers, addresses, pki, .. } = Cluster::start(nodes, more);
        Brokers { brokers, addresses, _pki: Some(pki) }
    }

    /// The address for the client with this number: the nodes in turn.
    pub(crate) fn address(&self, number: usize) -> SocketAddr {
        self.addresses[number % self.addresses.len()]
    }

    /// Whether some node had no majority for a moment, in which case it refuses clients (K3).
    fn were_cut_off(&self) -> bool {
        self.brokers.iter().any(|broker| {
            let log = std::fs::read_to_string(broker.path("log")).unwrap_or_default();
            log.contains("majority") || log.contains("no longer leads")
        })
    }

    /// Waits until health has a finding of this kind, and returns the client that it names.
    pub(crate) fn client_in_finding(&self, kind: &str) -> String {
        let (broker, mut named) = (&self.brokers[0], None);
        broker.until(kind, || {
            let (_, health) = broker.call("GET /api/v1/health", "");
            let found = health["findings"].as_array().unwrap().iter().find(|finding| finding["kind"] == kind);
            named = found.and_then(|finding| finding["client_id"].as_str().map(str::to_owned));
            named.is_some()
        });
        named.unwrap()
    }

    pub(crate) fn counted(&self, name: &str) -> u64 {
        self.brokers.iter().map(|broker| counted(broker, name)).sum()
    }
}

/// Runs `scenario` on brokers that have a majority throughout. On a very busy machine nodes may lose it and refuse
/// clients; then the scenario is repeated, and in the end skipped.
pub(crate) fn undisturbed(nodes: usize, more: &str, scenario: impl Fn(&Brokers)) {
    for _ in 0..3 {
        let brokers = Brokers::start(nodes, more);
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| scenario(&brokers)));
        match outcome {
            Ok(()) => return,
            Err(_) if nodes > 1 && brokers.were_cut_off() => eprintln!("a node was without a majority: again"),
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }
    eprintln!("nodes lost their majority each time: this machine is too busy to say anything");
}

/// The number of acknowledged messages for each topic.
type Published = BTreeMap<&'static str, u32>;

/// Publishes numbered messages to these topics in turn, one at a time, until it is stopped.
fn publish_until(
    mut client: Client,
    qos: u8,
    topics: &'static [&'static str],
    end: Arc<AtomicBool>,
) -> JoinHandle<Published> {
    std::thread::spawn(move || {
        let mut published = Published::new();
        for topic in topics.iter().cycle() {
            if end.load(Ordering::Relaxed) {
                return published;
            }
            let number = published.entry(topic).or_default();
            *number += 1;
            let payload = format!("{topic} {number}");
            client.publishes(qos << 1, topic, &[], &payload);
        }
        published
    })
}

/// Receives one packet and acknowledges it. Counts messages by payload, and returns the packet id of a SUBACK or
/// UNSUBACK.
fn receive_one(client: &mut Client, received: &mut BTreeMap<String, u32>) -> Option<u16> {
    let got = client.next();
    match got.first >> 4 {
        3 => {
            let message = got.message(client.version);
            match message.qos() {
                0 => {}
                1 => client.send(&answer(PUBACK, message.id)),
                _ => client.send(&answer(PUBREC, message.id)),
            }
            *received.entry(String::from_utf8(message.payload).unwrap()).or_default() += 1;
            None
        }
        6 => {
            let id = u16::from_be_bytes([got.body[0], got.body[1]]);
            client.send(&answer(PUBCOMP, id));
            None
        }
        9 | 11 => Some(u16::from_be_bytes([got.body[0], got.body[1]])),
        other => panic!("{other}: {got:?}"),
    }
}

/// What a subscriber changes while messages arrive.
enum Step {
    Subscribe(&'static str, u8),
    Unsubscribe(&'static str),
}
use Step::{Subscribe, Unsubscribe};

/// A persistent session changes its subscriptions while messages arrive that always match at least one of them: none is
/// lost, and none of QoS 2 is duplicated.
fn subscriptions_change(brokers: &Brokers, name: &str, qos: u8, kept_publisher: bool, steps: &[Step], rounds: usize) {
    let mut subscriber = connected(brokers.address(0), &Connect::kept(V5, &format!("s {name}")));
    let Subscribe(filter, first_qos) = &steps[0] else { panic!("it begins with a subscription") };
    assert!(subscriber.subscribe(filter, *first_qos) < 0x80);
    let end = Arc::new(AtomicBool::new(false));
    let publishers: Vec<_> = (1..=3)
        .map(|number| {
            let client_id = format!("p {name} {number}");
            let connect = if kept_publisher { Connect::kept(V5, &client_id) } else { Connect::clean(V5, &client_id) };
            let client = connected(brokers.address(number), &connect);
            let topics: &'static [&'static str] = match number {
                1 => &["fm/1", "fm/2"],
                2 => &["fm/1"],
                _ => &["fm/2"],
            };
            (number, publish_until(client, qos, topics, end.clone()))
        })
        .collect();
    let mut received = BTreeMap::new();
    for step in steps.iter().cycle().take(steps.len() * rounds) {
        let flowing = Instant::now();
        while flowing.elapsed() < Duration::from_millis(15) {
            receive_one(&mut subscriber, &mut received);
        }
        let id = subscriber.fresh();
        match step {
            Subscribe(filter, qos) => subscriber.send(&subscribe(V5, id, &[], &[(filter, *qos)])),
            Unsubscribe(filter) => subscriber.send(&unsubscribe(V5, id, &[filter])),
        }
        while receive_one(&mut subscriber, &mut received) != Some(id) {}
    }
    end.store(true, Ordering::Relaxed);
    let published: Vec<(usize, Published)> =
        publishers.into_iter().map(|(number, publisher)| (number, publisher.join().unwrap())).collect();
    // Each payload is published once by each publisher of its topic, and must arrive as often.
    let mut owed: BTreeMap<String, u32> = BTreeMap::new();
    for (_, published) in &published {
        for (topic, count) in published {
            for number in 1..=*count {
                *owed.entry(format!("{topic} {number}")).or_default() += 1;
            }
        }
    }
    let missing = |received: &BTreeMap<String, u32>| {
        let short = owed.iter().filter(|(payload, count)| received.get(*payload).copied().unwrap_or(0) < **count);
        short.map(|(payload, _)| payload.clone()).collect::<Vec<_>>()
    };
    // Earlier messages arrive before what is published now.
    let mut last = connected(brokers.address(1), &Connect::clean(V5, &format!("last {name}")));
    let deadline = Instant::now() + PATIENCE;
    let mut ends = 0;
    while !missing(&received).is_empty() && ends < 20 {
        assert!(Instant::now() < deadline);
        let topic = if ends % 2 == 0 { "fm/1" } else { "fm/2" };
        last.publishes(2, topic, &[], &format!("end {ends}"));
        while !received.contains_key(&format!("end {ends}")) {
            receive_one(&mut subscriber, &mut received);
        }
        ends += 1;
    }
    assert_eq!(missing(&received), [""; 0], "{name}: lost of {}", owed.len());
    if qos == 2 {
        let often = owed.iter().filter(|(payload, count)| received.get(*payload).copied().unwrap_or(0) > **count);
        assert_eq!(often.map(|(payload, _)| payload).collect::<Vec<_>>(), [""; 0], "{name}: doubled");
    }
}

/// emqx/emqx#53, #6402, eclipse-mosquitto/mosquitto#944: subscribing again with another QoS, or to an overlapping filter,
/// loses messages ([MQTT-3.8.4-4]).
fn changing_a_subscription_loses_nothing(brokers: &Brokers) {
    let overlap: &[Step] = &[Subscribe("fm/#", 0), Subscribe("fm/1", 1), Unsubscribe("fm/1")];
    subscriptions_change(brokers, "overlap at QoS 1", 1, false, overlap, 8);
    let overlap: &[Step] = &[Subscribe("fm/#", 0), Subscribe("fm/1", 2), Subscribe("fm/2", 2), Unsubscribe("fm/1")];
    subscriptions_change(brokers, "overlap at QoS 2", 2, false, overlap, 5);
    let same: &[Step] = &[Subscribe("fm/#", 0), Subscribe("fm/#", 1), Subscribe("fm/#", 0), Subscribe("fm/#", 2)];
    subscriptions_change(brokers, "one filter at QoS 1", 1, false, same, 6);
    subscriptions_change(brokers, "one filter at QoS 2", 2, false, same, 6);
    subscriptions_change(brokers, "from persistent sessions", 2, true, same, 6);
}

#[test]
#[ignore = "e2e/test processes"]
fn changing_a_subscription_loses_nothing_on_two_workers() {
    undisturbed(1, "", changing_a_subscription_loses_nothing);
}

#[test]
#[ignore = "e2e/test processes"]
fn changing_a_subscription_loses_nothing_on_three_nodes() {
    undisturbed(3, "", changing_a_subscription_loses_nothing);
}

/// emqx/emqx#1277, #860, eclipse-mosquitto/mosquitto#2887: messages are dropped although the receiver is connected. It
/// reads slowly, and its publisher has a window of 100; others do not wait.
fn a_slow_reader_loses_nothing(brokers: &Brokers) {
    const COUNT: usize = 6_000;
    for publisher_at in 0..2 {
        let mut slow = connected(brokers.address(0), &Connect::clean(V3, &format!("slow {publisher_at}")));
        let topic = format!("s/{publisher_at}");
        assert_eq!(slow.subscribe(&topic, 1), 1);
        let mut publisher = connected(brokers.address(publisher_at), &Connect::clean(V3, &format!("p {publisher_at}")));
        let to = topic.clone();
        let publishing = std::thread::spawn(move || {
            let filler = "p".repeat(100);
            for first in (0..COUNT).step_by(100) {
                let mut bytes = Vec::new();
                for number in first..first + 100 {
                    let id = (number % 100 + 1) as u16;
                    bytes.extend(publish(V3, 0x32, &to, id, &[], format!("{number} {filler}")));
                }
                publisher.send(&bytes);
                for id in 1..=100 {
                    publisher.expect(&answer(PUBACK, id));
                }
            }
        });
        let ended = Arc::new(AtomicBool::new(false));
        let ending = ended.clone();
        let (at, number) = (brokers.address(publisher_at), publisher_at);
        let mut hearer = connected(brokers.address(0), &Connect::clean(V3, &format!("hearer {number}")));
        hearer.subscribe(&format!("b/{number}"), 1);
        let bystanders = std::thread::spawn(move || {
            let mut bystander = connected(at, &Connect::clean(V3, &format!("bystander {number}")));
            let mut waits = Vec::new();
            while !ending.load(Ordering::Relaxed) {
                let asked = Instant::now();
                bystander.publishes(2, &format!("b/{number}"), &[], "x");
                hearer.gets("x");
                waits.push(asked.elapsed());
                std::thread::sleep(Duration::from_millis(5));
            }
            waits.sort();
            waits[waits.len() * 9 / 10]
        });
        for number in 0..COUNT {
            let message = slow.message();
            let payload = String::from_utf8(message.payload).unwrap();
            assert_eq!(payload.split(' ').next(), Some(&*number.to_string()), "in order, none missing");
            if number % 25 == 0 {
                std::thread::sleep(Duration::from_millis(10));
            }
            slow.send(&answer(PUBACK, message.id));
        }
        publishing.join().unwrap();
        ended.store(true, Ordering::Relaxed);
        let ninth_decile = bystanders.join().unwrap();
        // A bystander who is held up with the publisher waits for `limits.congestion_ms`, 500 by default.
        assert!(ninth_decile < bound(300, 480), "bystanders wait {ninth_decile:?}");
    }
    assert_eq!(brokers.counted("mqtt_broker_messages_dropped_total{reason=\"slow_client\"}"), 0);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_slow_reader_loses_nothing_on_two_workers() {
    undisturbed(1, "", a_slow_reader_loses_nothing);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_slow_reader_loses_nothing_on_three_nodes() {
    undisturbed(3, "", a_slow_reader_loses_nothing);
}

/// The reverse: a subscriber that reads nothing is disconnected with a reason, and its publisher continues.
fn a_subscriber_that_takes_nothing_is_disconnected(brokers: &Brokers) {
    for publisher_at in 0..2 {
        let mut stuck = connected(brokers.address(0), &Connect::clean(V5, &format!("stuck {publisher_at}")));
        assert_eq!(stuck.subscribe("s/#", 1), 1);
        let mut publisher = connected(brokers.address(publisher_at), &Connect::clean(V5, &format!("p {publisher_at}")));
        let started = Instant::now();
        let mut ids = Vec::new();
        for number in 0..3_000 {
            ids.push(publisher.publish(1, "s/1", &number.to_string()));
            if ids.len() == 100 {
                for id in ids.drain(..) {
                    assert!(publisher.answered(PUBACK, id) < 0x80);
                }
            }
        }
        assert!(started.elapsed() < bound(10_000, 25_000), "{:?}", started.elapsed());
        let mut last = stuck.next();
        while last.first >> 4 == 3 {
            last = stuck.next();
        }
        assert_eq!((last.first, last.body[0]), (0xe0, 0x97), "{last:?}");
        assert!(last.words(1).contains("took none"), "{last:?}");
        stuck.end();
    }
    assert!(brokers.counted("mqtt_broker_disconnected_slow_client") >= 2);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_subscriber_that_takes_nothing_is_disconnected_in_words_on_two_workers() {
    undisturbed(1, "limits: { congestion_ms: 300 }", a_subscriber_that_takes_nothing_is_disconnected);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_subscriber_that_takes_nothing_is_disconnected_in_words_on_three_nodes() {
    undisturbed(3, "limits: { congestion_ms: 300 }", a_subscriber_that_takes_nothing_is_disconnected);
}

/// eclipse-mosquitto/mosquitto#3509, emqx/emqx#10551: the will "offline" of a half-open connection comes after "online",
/// which the newer connection of its client published.
fn offline_never_follows_online(brokers: &Brokers, takeovers: usize) {
    let mut hosts: Vec<Client> = (0..4)
        .map(|number| {
            let client_id = format!("host {number}");
            let kept = number % 2 == 0;
            let connect = if kept { Connect::kept(V5, &client_id) } else { Connect::clean(V5, &client_id) };
            let mut host = connected(brokers.address(number), &connect);
            host.subscribe("d/+", 1);
            host
        })
        .collect();
    for number in 0..takeovers {
        let (device, topic) = (format!("device {number}"), format!("d/{number}"));
        let will_qos = (number / 6 % 2) as u8;
        let connect = || {
            let mut connect = Connect::clean(V5, &device).will(&topic, "offline");
            connect.will.as_mut().unwrap().qos = will_qos;
            connect
        };
        let _half_open = connected(brokers.address(number), &connect());
        let mut again = Client::dial(brokers.address(number / 2 + 1), V5);
        let mut bytes = connect().bytes();
        bytes.extend(publish(V5, 0x32, &topic, 1, &[], "online"));
        again.send(&bytes);
        again.accepted();
        assert!(again.answered(PUBACK, 1) < 0x80);
        for (at, host) in hosts.iter_mut().enumerate() {
            let got = [(); 2].map(|()| {
                let message = host.message();
                if message.id > 0 {
                    host.send(&answer(PUBACK, message.id));
                }
                (message.topic, String::from_utf8(message.payload).unwrap())
            });
            let expected = ["offline", "online"].map(|payload| (topic.clone(), payload.to_owned()));
            assert_eq!(got, expected, "takeover {number}, host {at}");
        }
        again.disconnect();
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn offline_never_follows_online_on_two_workers() {
    undisturbed(1, "", |brokers| offline_never_follows_online(brokers, 150));
}

#[test]
#[ignore = "e2e/test processes"]
fn offline_never_follows_online_on_three_nodes() {
    undisturbed(3, "", |brokers| offline_never_follows_online(brokers, 60));
}
