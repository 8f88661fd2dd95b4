//! What is counted. Each part prepares its input, handles [`MESSAGES`] messages, and checks that the work was done.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use mqtt_cluster::links::frames::Frame;
use mqtt_cluster::links::link::{Lane, LinkUser, Outbound, carry};
use mqtt_cluster::links::net::memory::MemoryNet;
use mqtt_model::identity::{ConnectionId, GroupId, Incarnation, NodeId, NodeIncarnation};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_model::protocol::{Packet, Properties, Publish, Version, decode};
use mqtt_model::trie::Trie;
use mqtt_replication::StateMachine as _;
use mqtt_shard::{Ack, Command, Effect, Entry, Numbered, Open, Outcome, Shard};
use mqtt_storage::{Limits, Log, MemoryDisk, Options};
use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;

use crate::{MESSAGES, counted};

const PAYLOAD: &[u8] = &[b'x'; 64];
/// Commands of one entry, and entries of one append.
const BATCH: usize = 16;
const SESSIONS: usize = 1024;

/// A PUBLISH is encoded and decoded.
#[test]
fn codec() {
    let topic = topic(0);
    let packet = Packet::Publish(Publish {
        dup: false,
        qos: QoS::AtLeastOnce,
        retain: false,
        topic: &topic,
        packet_id: 1,
        properties: Properties::default(),
        payload: PAYLOAD,
    });
    let mut bytes = Vec::new();
    counted(&mut || {
        for _ in 0..MESSAGES {
            bytes.clear();
            packet.encode(Version::V5, &mut bytes);
            assert!(matches!(decode(&bytes, Version::V5, usize::MAX), Ok(Some(_))));
        }
    });
}

/// A topic finds a filter without wildcards and one with.
#[test]
fn trie() {
    let topics: Vec<String> = (0..MESSAGES).map(topic).collect();
    let mut trie = Trie::new();
    for (number, topic) in topics.iter().enumerate() {
        trie.insert(topic, ());
        trie.insert(&format!("site-{number}/+/device-{number}/#"), ());
    }
    let mut found = 0;
    counted(&mut || {
        for topic in &topics {
            trie.for_each_match(topic, |_, ()| found += 1);
        }
    });
    assert_eq!(found, 2 * MESSAGES);
}

/// A message is queued for a persistent session, and acknowledged.
#[test]
fn shard_apply() {
    let (mut shard, mut seq) = (Shard::default(), 0);
    let client_id = |number: usize| format!("client-{}", number % SESSIONS);
    let open = |number| {
        Command::Open(Open {
            client_id: client_id(number).into(),
            connection: ConnectionId { worker: 0, slot: number as u32, generation: 1 },
            clean_start: false,
            session_expiry_seconds: 60,
            receive_maximum: 10,
            will: None,
            owner: None,
            user: None,
        })
    };
    let opened = apply(&mut shard, &entries(&mut seq, (0..SESSIONS).map(open)));
    let epoch = |number: usize| match &opened[number % SESSIONS] {
        Outcome::Opened { epoch, .. } => *epoch,
        other => panic!("{other:?}"),
    };
    let subscribe = |number| {
        let options = SubscriptionOptions { qos: QoS::AtLeastOnce, ..SubscriptionOptions::default() };
        let subscriptions = vec![Subscription { filter: topic(number).into(), options }];
        Command::Subscribe { client_id: client_id(number).into(), epoch: epoch(number), subscriptions }
    };
    apply(&mut shard, &entries(&mut seq, (0..SESSIONS).map(subscribe)));
    let pass = |number: usize| {
        let acks = vec![Ack::Done((number / SESSIONS) as u64 + 1)];
        let acknowledge = Command::Acknowledge { client_id: client_id(number).into(), epoch: epoch(number), acks };
        [Command::Publish(message(number % SESSIONS).into()), acknowledge]
    };
    let (entries, mut outcomes) = (entries(&mut seq, (0..MESSAGES).flat_map(pass)), Vec::new());
    counted(&mut || outcomes = apply(&mut shard, &entries));
    assert_eq!(outcomes.iter().filter(|outcome| **outcome == Outcome::Stored(1)).count(), MESSAGES);
    assert_eq!(shard.totals().queued_items, 0);
}

/// An entry is appended to the log, and written to a disk in memory.
#[test]
fn log_append() {
    let (runtime, tasks) = (runtime(), LocalSet::new());
    let options = Options { identity: 1, limits: Limits::default() };
    let (log, _) = tasks.block_on(&runtime, Log::open(Rc::new(MemoryDisk::default()), options)).unwrap();
    let group = log.group(GroupId(1));
    let append = async || {
        for _ in 0..MESSAGES / BATCH {
            let (tell, told) = tokio::sync::oneshot::channel();
            let entries = (group.next_index()..).take(BATCH).map(|index| (index, Bytes::from_static(PAYLOAD)));
            group.append(entries, |verdict| drop(tell.send(verdict)));
            told.await.unwrap().unwrap();
        }
    };
    counted(&mut || tasks.block_on(&runtime, append()));
    assert_eq!(group.next_index(), MESSAGES as u64);
}

/// A frame with a message is sent over a network in memory, and received.
#[test]
fn link_frame() {
    let (runtime, tasks) = (runtime(), LocalSet::new());
    let (_net, near, far) = tasks.block_on(&runtime, async {
        let net = MemoryNet::new(1);
        let mut listener = net.host("far").listen("far:1").await.unwrap();
        let (near, far) = tokio::join!(net.host("near").connect("far:1"), listener.accept());
        (net, near.unwrap(), far.unwrap().await.unwrap())
    });
    let (sender, arrivals) = (Rc::new(Outbound::default()), Arrivals::default());
    tasks.spawn_local(carry(near, sender.clone(), Arrivals::default()));
    let mut receiving = Box::pin(carry(far, arrivals.link.clone(), arrivals.clone()));
    let frame = Frame::Forward { number: 1, messages: vec![message(0)] };
    counted(&mut || {
        tasks.block_on(&runtime, async {
            (0..MESSAGES).for_each(|_| sender.send(&frame, Lane::Usual, None));
            receiving.as_mut().await;
        });
    });
    assert_eq!(arrivals.count.get(), MESSAGES);
}

/// Counts forwarded messages, and closes its link after the last.
#[derive(Clone, Default)]
struct Arrivals {
    count: Rc<Cell<usize>>,
    link: Rc<Outbound>,
}

impl LinkUser for Arrivals {
    fn frame(&self, frame: Frame) {
        self.count.set(self.count.get() + usize::from(matches!(frame, Frame::Forward { .. })));
        if self.count.get() == MESSAGES {
            self.link.close("all have arrived");
        }
    }

    fn has_room(&self) {}
}

fn topic(number: usize) -> String {
    format!("site-{number}/line-{number}/device-{number}/metric-{number}")
}

fn message(number: usize) -> Message {
    Message::new(MessageFields {
        topic: topic(number).into(),
        payload: PAYLOAD.into(),
        qos: QoS::AtLeastOnce,
        ..Default::default()
    })
}

/// The commands of one node, numbered after `seq`, as they are in the log: each entry with an index.
fn entries(seq: &mut u64, commands: impl Iterator<Item = Command>) -> Vec<(u64, Vec<u8>)> {
    let origin = NodeIncarnation { node: NodeId(1), incarnation: Incarnation(1) };
    let numbered: Vec<_> = (*seq + 1..).zip(commands).map(|(seq, command)| Numbered { origin, seq, command }).collect();
    *seq += numbered.len() as u64;
    let encode = |commands| postcard::to_stdvec(&Entry { now_ms: 1_000, commands }).unwrap();
    numbered.chunks(BATCH).map(|batch| (batch[0].seq, encode(batch.to_vec()))).collect()
}

/// Applies the entries, and returns the answers to their commands.
fn apply(shard: &mut Shard, entries: &[(u64, Vec<u8>)]) -> Vec<Outcome> {
    let (mut effects, mut outcomes) = (Vec::new(), Vec::with_capacity(entries.len() * BATCH));
    for (index, entry) in entries {
        shard.apply(*index, entry, &mut effects).unwrap();
        while shard.is_applying() {
            shard.go_on(&mut effects);
        }
        outcomes.extend(effects.drain(..).filter_map(|effect| match effect {
            Effect::Reply { outcome, .. } => Some(outcome),
            _ => None,
        }));
    }
    outcomes
}

/// Its clock is simulated, so that no timer fires because the machine is slow.
fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().unwrap()
}
