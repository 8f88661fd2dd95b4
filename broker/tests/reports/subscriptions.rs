//! Reports of messages that were lost or doubled while subscriptions changed: what people do is drawn at random.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::reports::changes::{Change, Changes, TOPICS, faults};
use crate::reports::client::{Client, Received, connected};
use crate::reports::delivery::{Brokers, undisturbed};
use crate::reports::wire::*;

/// How long messages flow.
const FLOWING: Duration = Duration::from_millis(1_500);
/// How long the last may take to arrive.
const ARRIVING: Duration = Duration::from_secs(30);

/// A persistent session, its connection of now, and how often each payload came.
struct Subscriber {
    client: Client,
    received: BTreeMap<String, u32>,
    /// Answers that are awaited.
    awaited: usize,
}

impl Subscriber {
    fn ask(&mut self, changes: &[Change]) {
        for change in changes {
            let id = self.client.fresh();
            self.client.send(&match change {
                Change::Subscribe { filter, qos } => subscribe(V5, id, &[], &[(filter, *qos)]),
                Change::Unsubscribe { filter } => unsubscribe(V5, id, &[filter]),
            });
        }
        self.awaited += changes.len();
    }

    fn take(&mut self, got: &Received) {
        match got.first >> 4 {
            3 => {
                let message = got.message(V5);
                match message.qos() {
                    0 => {}
                    1 => self.client.send(&answer(PUBACK, message.id)),
                    _ => self.client.send(&answer(PUBREC, message.id)),
                }
                *self.received.entry(String::from_utf8(message.payload).unwrap()).or_default() += 1;
            }
            6 => self.client.send(&answer(PUBCOMP, u16::from_be_bytes([got.body[0], got.body[1]]))),
            9 | 11 => {
                assert!(got.body.last().is_some_and(|code| *code < 0x80), "{got:?}");
                self.awaited -= 1;
            }
            13 => {}
            _ => panic!("{got:?}"),
        }
    }

    /// Takes everything that comes until every answer has come.
    fn until_answered(&mut self) {
        while self.awaited > 0 {
            let got = self.client.next();
            self.take(&got);
        }
    }

    /// Takes what is there.
    fn take_all(&mut self) {
        self.client.send(PINGREQ);
        loop {
            let got = self.client.next();
            self.take(&got);
            if got.bytes() == PINGRESP {
                return;
            }
        }
    }
}

/// Publishes numbered messages to the topics in turn until it is told to end; gives their payloads.
fn publish_until(mut client: Client, name: String, qos: u8, end: Arc<AtomicBool>) -> JoinHandle<Vec<String>> {
    std::thread::spawn(move || {
        let mut published = Vec::new();
        while !end.load(Ordering::Relaxed) {
            let payload = format!("{name} {}", published.len());
            client.publishes(qos << 1, TOPICS[published.len() % 2], &[], &payload);
            published.push(payload);
        }
        published
    })
}

/// Whatever subscriptions a persistent session adds, replaces and ends while messages flow that others of its subscriptions
/// match: each message comes once, and once more for a shared subscription.
fn random_changes_lose_nothing(brokers: &Brokers, seed: u64) {
    let (mut changes, first) = Changes::new(seed);
    let client = connected(brokers.address(0), &Connect::kept(V5, &format!("subscriber {seed}")));
    let mut subscriber = Subscriber { client, received: BTreeMap::new(), awaited: 0 };
    subscriber.ask(&first);
    subscriber.until_answered();
    let end = Arc::new(AtomicBool::new(false));
    let publishers: Vec<_> = [(1, Connect::clean as fn(_, &str) -> _), (2, Connect::clean), (2, Connect::kept)]
        .into_iter()
        .enumerate()
        .map(|(number, (qos, connect))| {
            let name = format!("publisher {seed}.{number}");
            publish_until(connected(brokers.address(number), &connect(V5, &name)), name, qos, end.clone())
        })
        .collect();
    let (start, mut asked) = (Instant::now(), Vec::new());
    while start.elapsed() < FLOWING {
        let next = changes.next();
        subscriber.ask(&next);
        asked.push(next);
        subscriber.until_answered();
        for _ in 0..5 {
            subscriber.take_all();
        }
    }
    end.store(true, Ordering::Relaxed);
    let published: Vec<String> = publishers.into_iter().flat_map(|publisher| publisher.join().unwrap()).collect();
    let deadline = Instant::now() + ARRIVING;
    while !faults(&published, &subscriber.received, 2..=u32::MAX).is_empty() && Instant::now() < deadline {
        subscriber.take_all();
        std::thread::sleep(Duration::from_millis(20));
    }
    let wrong = faults(&published, &subscriber.received, 2..=2);
    assert!(wrong.is_empty(), "seed {seed}: of {} messages {wrong:?}, after {asked:?}", published.len());
    assert!(published.len() > 30 && asked.len() > 3, "{} messages, {} changes", published.len(), asked.len());
}

/// emqx/emqx#53, #6402, eclipse-mosquitto/mosquitto#944, faststream-community/zMQTT#35: messages are lost or doubled where
/// subscriptions overlap, are replaced, or stand beside a shared one.
#[test]
#[ignore = "e2e/test processes"]
fn random_changes_of_subscriptions_lose_and_double_nothing_on_two_workers() {
    undisturbed(1, "", |brokers| (1..=2).for_each(|seed| random_changes_lose_nothing(brokers, seed)));
}

#[test]
#[ignore = "e2e/test processes"]
fn random_changes_of_subscriptions_lose_and_double_nothing_on_three_nodes() {
    undisturbed(3, "", |brokers| random_changes_lose_nothing(brokers, 3));
}
