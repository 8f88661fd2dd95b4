//! Clients that come for one errand, and expect to be served at once however full the store is. No fault happens meanwhile.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use mqtt_model::message::QoS;
use tokio::time::{Instant, sleep, timeout};

use super::judge::Judge;
use super::messages::{number_of, payload};
use super::queues::{MORTAL, NOTICES, Queue};
use crate::client::{self, Dial, Event, Receiver, Sender};
use crate::{SETTLE_TIMEOUT, identity};

/// After so long without a packet, a reader has everything.
pub(super) const SILENCE: Duration = Duration::from_secs(2);
/// An answer that takes longer has waited.
const AT_ONCE: Duration = Duration::from_secs(5);

/// The beginning of the client ids that have presence.
pub(super) const VISITOR: &str = "visitor-";
/// Long ids make large states, and so need fewer connections.
pub(super) const VISITOR_ID_BYTES: usize = 1_000;
/// The client id and the topic of a reader that keeps up, and the topic of a retained message that is replaced.
const BYSTANDER: &str = "bystander";

/// A publisher that panics unless each message is acknowledged at once.
pub(super) struct Courier(Sender, Receiver);

impl Courier {
    pub(super) async fn connect(dial: &Dial, client_id: &str) -> Courier {
        let (sender, receiver) = connect(dial, client_id, false).await;
        Courier(sender, receiver)
    }

    pub(super) async fn publish(&mut self, topic: &str, payload: &[u8]) {
        self.0.publish(QoS::AtLeastOnce, false, 1, topic, payload).await.expect("published");
        self.until_acknowledged(topic, payload).await;
    }

    pub(super) async fn retain(&mut self, topic: &str, payload: &[u8]) {
        self.0.publish_retained(1, topic, payload).await.expect("published");
        self.until_acknowledged(topic, payload).await;
    }

    async fn until_acknowledged(&mut self, topic: &str, payload: &[u8]) {
        match timeout(AT_ONCE, self.1.next()).await {
            Ok(Ok(Event::PubAck { reason, .. })) if !reason.is_error() => {}
            other => panic!("instead of the PUBACK for {} bytes to {topic}: {other:?}", payload.len()),
        }
    }
}

/// Panics unless a connected reader with a persistent session gets a message, and a retained one can be replaced.
pub(super) async fn check_bystander(dial: &Dial, payload_bytes: usize) {
    let ((mut sender, mut receiver), mut courier) =
        (connect(dial, BYSTANDER, true).await, Courier::connect(dial, "courier").await);
    sender.subscribe(1, QoS::AtLeastOnce, &[BYSTANDER]).await.expect("subscribed");
    while !receiver.next().await.expect("a SUBACK").grants() {}
    courier.publish(BYSTANDER, &payload(0, payload_bytes)).await;
    match timeout(AT_ONCE, receiver.next()).await {
        Ok(Ok(Event::Publish { packet_id, .. })) => sender.acknowledge(packet_id).await.expect("acknowledged"),
        other => panic!("a reader that keeps up got {other:?}"),
    }
    sender.disconnect().await.expect("disconnected");
    courier.retain(&format!("{BYSTANDER}/state"), b"on").await;
}

/// Sets the retained message with this number, or deletes it.
pub(super) async fn post_notice(dial: &Dial, judge: &RefCell<Judge>, number: usize, payload: &[u8]) {
    Courier::connect(dial, "courier").await.retain(&format!("{NOTICES}/{number}"), payload).await;
    judge.borrow_mut().owed_notices += 1;
}

/// [`MORTAL`] connects, and its connection breaks. Its will and both presence events are owed then.
pub(super) async fn die(dial: &Dial, judge: &RefCell<Judge>) {
    let shape = judge.borrow().shape;
    let will = judge.borrow_mut().new_will();
    let (topic, payload) = (will.topic(), String::from_utf8(will.payload(shape)).expect("digits"));
    let connection = client::connect_with_will(dial, &identity(MORTAL, false), Some((&topic, &payload))).await;
    drop(connection.expect("a client with a small will connects"));
    let mut judge = judge.borrow_mut();
    judge.sent(will);
    judge.acknowledged(will);
    judge.owed_notices += 2;
}

/// A new persistent session gets one message, and its client vanishes. A retained message is deleted then.
pub(super) async fn vanish(dial: &Dial, courier: &mut Courier, app: &str, payload_bytes: usize, is_retained: bool) {
    let (mut sender, mut receiver) = connect(dial, app, true).await;
    if is_retained {
        courier.retain(app, &payload(0, payload_bytes)).await;
    }
    sender.subscribe(1, QoS::AtLeastOnce, &[app]).await.expect("subscribed");
    assert!(receiver.next().await.is_ok_and(|answer| answer.grants()));
    if !is_retained {
        courier.publish(app, &payload(0, payload_bytes)).await;
    }
    assert!(matches!(timeout(AT_ONCE, receiver.next()).await, Ok(Ok(Event::Publish { .. }))), "{app} got nothing");
    if is_retained {
        courier.retain(app, b"").await;
    }
}

/// Panics unless the session of a client that has vanished still has its message.
pub(super) async fn reappear(dial: &Dial, app: &str) {
    let (_sender, mut receiver) = connect(dial, app, true).await;
    let first = timeout(AT_ONCE, receiver.next()).await;
    assert!(matches!(first, Ok(Ok(Event::Publish { .. }))), "{app} has lost its message");
}

/// Ends a session by a clean start.
pub(super) async fn prune(dial: &Dial, client_id: &str) {
    connect(dial, client_id, false).await.0.disconnect().await.expect("disconnected");
}

/// A client with presence comes and goes.
pub(super) async fn pass_by(dial: &Dial, number: u64) {
    prune(dial, &format!("{VISITOR}{number:0VISITOR_ID_BYTES$}")).await;
}

/// Rejects every job of [`Queue::Rejected`] for as long as it is polled.
pub(super) async fn reject_all(dial: &Dial) {
    let (mut sender, mut receiver) = connect(dial, "broken worker", false).await;
    sender.subscribe(1, QoS::AtLeastOnce, &[&Queue::Rejected.filters()[0]]).await.expect("subscribed");
    loop {
        match timeout(client::PING_EVERY, receiver.next()).await {
            Ok(Ok(Event::Publish { packet_id, .. })) => sender.reject(packet_id).await.expect("rejected"),
            Ok(other) => assert!(other.as_ref().is_ok_and(Event::grants), "the worker got {other:?}"),
            Err(_) => sender.ping().await.expect("pinged"),
        }
    }
}

/// Makes a session that subscribes to the messages of a queue, and leaves.
pub(super) async fn make_session(dial: &Dial, client_id: &str, queue: Queue) {
    let (mut sender, mut receiver) = connect(dial, client_id, true).await;
    queue.subscribe(&mut sender, 1).await.expect("subscribed");
    while !receiver.next().await.expect("a SUBACK").grants() {}
    sender.disconnect().await.expect("disconnected");
}

/// Reads all messages of [`Queue::Retained`], and deletes those that are acknowledged. Panics if one is missing, or has come back.
pub(super) async fn collect_retained(dial: &Dial, judge: &RefCell<Judge>) {
    let due = Vec::from_iter(judge.borrow().undelivered(Queue::Retained));
    let (mut sender, mut receiver) = connect(dial, &Queue::Retained.name(), false).await;
    Queue::Retained.subscribe(&mut sender, 1).await.expect("subscribed");
    let mut payloads = BTreeMap::new();
    while let Ok(event) = timeout(SILENCE, receiver.next()).await {
        match event {
            Ok(Event::Publish { packet_id, payload, .. }) => {
                let number = number_of(&payload).expect("a number");
                assert!(!judge.borrow().has_arrived(Queue::Retained, number), "the deleted message {number} is back");
                payloads.insert(number, payload);
                sender.acknowledge(packet_id).await.expect("acknowledged");
            }
            other => assert!(other.as_ref().is_ok_and(Event::grants), "the collector got {other:?}"),
        }
    }
    sender.disconnect().await.expect("disconnected");
    let mut courier = Courier::connect(dial, "collector").await;
    for message in due {
        let payload = payloads.get(&message.number).unwrap_or_else(|| panic!("{message:?} is not retained"));
        judge.borrow_mut().arrived(Queue::Retained, message.qos, payload);
        courier.retain(&message.topic(), b"").await;
    }
}

/// Tries again while the client's shard has no leader.
async fn connect(dial: &Dial, client_id: &str, persistent: bool) -> (Sender, Receiver) {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    loop {
        match client::connect(dial, &identity(client_id, persistent)).await {
            Ok((sender, receiver, _)) => return (sender, receiver),
            Err(error) => assert!(Instant::now() < deadline, "{client_id} cannot connect: {error:#}"),
        }
        sleep(Duration::from_millis(100)).await;
    }
}
