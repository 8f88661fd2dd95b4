//! Publishers and readers. Only a planned restart happens while one is connected.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use mqtt_model::message::QoS;
use mqtt_model::protocol::{ReasonCode, Version};
use rand::rngs::StdRng;
use rand::{RngCore as _, SeedableRng as _};
use tokio::time::{Instant, sleep, timeout};

use super::Shape;
use super::judge::Message;
use super::queues::{FLEET, Queue, STRAY_ORDER};
use crate::client::{self, Dial, Event, Identity, Receiver, Sender};
use crate::{SETTLE_TIMEOUT, identity};

/// The life of a message that expires.
pub(super) const EXPIRY: Duration = Duration::from_secs(15);
/// After so long without a packet, a reader has everything.
const SILENCE: Duration = Duration::from_secs(2);
/// Well within the Keep Alive of the clients.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// The beginning of the client ids that have presence.
pub(super) const VISITOR: &str = "visitor-";
/// Long ids make large states, and so need fewer connections.
pub(super) const VISITOR_ID_BYTES: usize = 1_000;
/// The client id and the topic of a reader that keeps up, and the topic of a retained message that is replaced.
const BYSTANDER: &str = "bystander";
const LIVE_READER: &str = "live reader";

/// Payloads are cut from this, so that segments do not compress.
static NOISE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut noise = vec![0; 2 << 20];
    StdRng::seed_from_u64(0).fill_bytes(&mut noise);
    noise
});

pub(super) struct Publisher(Sender, Receiver);

impl Publisher {
    pub(super) async fn connect(dial: &Dial) -> Publisher {
        let (sender, receiver) = connect(dial, "publisher", false).await;
        Publisher(sender, receiver)
    }

    /// Sends all at once, and tells of each whether it was accepted. The list ends where the node says that its store is full.
    pub(super) async fn publish(&mut self, messages: &[Message], shape: Shape) -> Vec<bool> {
        for (packet_id, message) in (1..).zip(messages) {
            let topic = message.to.map_or(FLEET.to_owned(), |queue| queue.topic(message.number));
            let payload = payload(message.number, message.to.map_or(shape.payload_bytes, |to| to.payload_bytes(shape)));
            let send = async {
                match message.expires {
                    true => self.0.publish_expiring(packet_id, &topic, &payload, EXPIRY.as_secs() as u32).await,
                    false if message.to == Some(Queue::Retained) => {
                        self.0.publish_retained(packet_id, &topic, &payload).await
                    }
                    false => self.0.publish(QoS::AtLeastOnce, false, packet_id, &topic, &payload).await,
                }
            };
            if timeout(SETTLE_TIMEOUT, send).await.expect("the broker reads").is_err() {
                break;
            }
        }
        let mut accepted = Vec::new();
        for packet_id in (1..).take(messages.len()) {
            let Some(is_accepted) = self.is_accepted(packet_id).await else { break };
            accepted.push(is_accepted);
        }
        accepted
    }

    pub(super) async fn publish_stray_order(&mut self) {
        self.0.publish(QoS::AtLeastOnce, false, 1, STRAY_ORDER, b"stray").await.expect("published");
        assert_eq!(self.is_accepted(1).await, Some(true));
    }

    /// Panics unless the retained message of a topic is replaced, or deleted.
    pub(super) async fn retain(&mut self, topic: &str, payload: &[u8]) {
        self.0.publish_retained(1, topic, payload).await.expect("published");
        assert_eq!(
            self.is_accepted(1).await,
            Some(true),
            "{} bytes for the retained message of {topic}",
            payload.len()
        );
    }

    async fn is_accepted(&mut self, expected: u16) -> Option<bool> {
        match timeout(SETTLE_TIMEOUT, self.1.next()).await {
            Ok(Ok(Event::PubAck { packet_id, reason })) if packet_id == expected => Some(!reason.is_error()),
            Ok(Ok(Event::Disconnect { reason })) if reason == ReasonCode::SERVER_BUSY => None,
            other => panic!("instead of PUBACK {expected}: {other:?}"),
        }
    }
}

/// Panics unless a connected reader with a persistent session gets a message, and a retained one can be replaced.
pub(super) async fn check_bystander(dial: &Dial, payload_bytes: usize) {
    let ((mut sender, mut receiver), mut publisher) =
        (connect(dial, BYSTANDER, true).await, Publisher::connect(dial).await);
    sender.subscribe(1, QoS::AtLeastOnce, &[BYSTANDER]).await.expect("subscribed");
    while !receiver.next().await.expect("a SUBACK").grants() {}
    publisher.0.publish(QoS::AtLeastOnce, false, 1, BYSTANDER, &payload(0, payload_bytes)).await.expect("published");
    assert_eq!(publisher.is_accepted(1).await, Some(true), "a message for a reader that keeps up");
    match timeout(SETTLE_TIMEOUT, receiver.next()).await {
        Ok(Ok(Event::Publish { packet_id, .. })) => sender.acknowledge(packet_id).await.expect("acknowledged"),
        other => panic!("a reader that keeps up got {other:?}"),
    }
    sender.disconnect().await.expect("disconnected");
    publisher.retain(&format!("{BYSTANDER}/state"), b"on").await;
}

/// A device of MQTT 3.1.1 and a connected reader of what it publishes to all devices.
pub(super) struct Telemetry {
    device: Publisher,
    reader: (Sender, Receiver),
}

impl Telemetry {
    pub(super) async fn connect(of_device: &Dial, of_reader: &Dial, is_persistent: bool) -> Telemetry {
        let mut reader = connect(of_reader, LIVE_READER, is_persistent).await;
        reader.0.subscribe(1, QoS::AtLeastOnce, &[FLEET]).await.expect("subscribed");
        assert!(reader.1.next().await.is_ok_and(|answer| answer.grants()));
        let identity = Identity { version: Version::V3_1_1, ..identity("live device", false) };
        let (sender, receiver) = connect_as(of_device, &identity).await;
        Telemetry { device: Publisher(sender, receiver), reader }
    }

    /// Panics unless each message is acknowledged at the first attempt, and reaches the reader once and in order.
    pub(super) async fn publish(&mut self, messages: &[Message], shape: Shape) {
        let (sender, receiver) = &mut self.reader;
        let read = async {
            for Message { number, .. } in messages {
                match timeout(SETTLE_TIMEOUT, receiver.next()).await {
                    Ok(Ok(Event::Publish { packet_id, payload, .. })) if payload.starts_with(&number.to_be_bytes()) => {
                        sender.acknowledge(packet_id).await.expect("acknowledged");
                    }
                    _ => panic!("the live reader did not get message {number} next"),
                }
            }
        };
        let (accepted, ()) = tokio::join!(self.device.publish(messages, shape), read);
        assert_eq!(accepted, vec![true; messages.len()], "the messages of a live device");
    }

    pub(super) async fn end(self, dial: &Dial) {
        self.reader.0.disconnect().await.expect("disconnected");
        prune(dial, LIVE_READER).await;
    }
}

/// A new persistent session gets one message, and its client vanishes. A retained message is deleted then.
pub(super) async fn vanish(dial: &Dial, publisher: &mut Publisher, app: &str, payload_bytes: usize, is_retained: bool) {
    let (mut sender, mut receiver) = connect(dial, app, true).await;
    if is_retained {
        publisher.retain(app, &payload(0, payload_bytes)).await;
    }
    sender.subscribe(1, QoS::AtLeastOnce, &[app]).await.expect("subscribed");
    assert!(receiver.next().await.is_ok_and(|answer| answer.grants()));
    if !is_retained {
        publisher.0.publish(QoS::AtLeastOnce, false, 1, app, &payload(0, payload_bytes)).await.expect("published");
        assert_eq!(publisher.is_accepted(1).await, Some(true), "the first message for the connected {app}");
    }
    assert!(
        matches!(timeout(SETTLE_TIMEOUT, receiver.next()).await, Ok(Ok(Event::Publish { .. }))),
        "{app} got nothing"
    );
    if is_retained {
        publisher.retain(app, b"").await;
    }
}

/// Panics unless the session of a client that has vanished still has its message.
pub(super) async fn reappear(dial: &Dial, app: &str) {
    let (_sender, mut receiver) = connect(dial, app, true).await;
    let first = timeout(SETTLE_TIMEOUT, receiver.next()).await;
    assert!(matches!(first, Ok(Ok(Event::Publish { .. }))), "{app} has lost its message");
}

/// A connected client with a persistent session.
pub(super) struct Subscriber(Sender, Receiver);

impl Subscriber {
    /// It subscribes to the messages of a queue.
    pub(super) async fn connect(dial: &Dial, client_id: &str, queue: Queue) -> Subscriber {
        let (mut sender, mut receiver) = connect(dial, client_id, true).await;
        subscribe(&mut sender, queue).await;
        assert!(receiver.next().await.is_ok_and(|answer| answer.grants()));
        Subscriber(sender, receiver)
    }

    /// Takes what arrives for as long as it is polled, and panics if the connection ends.
    pub(super) async fn receive(&mut self, acknowledges: bool) {
        loop {
            let Ok(event) = timeout(PING_INTERVAL, self.1.next()).await else {
                self.0.ping().await.expect("pinged");
                continue;
            };
            match event {
                Ok(Event::Publish { packet_id, .. }) if acknowledges => {
                    self.0.acknowledge(packet_id).await.expect("acknowledged");
                }
                Ok(Event::Publish { .. }) => self.0.ping().await.expect("pinged"),
                other => panic!("a subscriber got {other:?}"),
            }
        }
    }
}

/// Ends a session by a clean start.
pub(super) async fn prune(dial: &Dial, client_id: &str) {
    connect(dial, client_id, false).await.0.disconnect().await.expect("disconnected");
}

/// A client with presence comes and goes.
pub(super) async fn pass_by(dial: &Dial, number: u64) {
    let (sender, _receiver) = connect(dial, &format!("{VISITOR}{number:0VISITOR_ID_BYTES$}"), false).await;
    sender.disconnect().await.expect("disconnected");
}

/// Rejects every job of [`Queue::Rejected`] for as long as it is polled.
pub(super) async fn reject_all(dial: &Dial) {
    let (mut sender, mut receiver) = connect(dial, "broken worker", false).await;
    sender.subscribe(1, QoS::AtLeastOnce, &[&Queue::Rejected.filters()[0]]).await.expect("subscribed");
    loop {
        match receiver.next().await {
            Ok(Event::Publish { packet_id, .. }) => sender.reject(packet_id).await.expect("rejected"),
            other => assert!(other.as_ref().is_ok_and(Event::grants), "the worker got {other:?}"),
        }
    }
}

/// Makes a session, and leaves.
pub(super) async fn make_session(dial: &Dial, queue: Queue) {
    let (mut sender, mut receiver) = connect(dial, &queue.name(), true).await;
    subscribe(&mut sender, queue).await;
    assert!(receiver.next().await.is_ok_and(|answer| answer.grants()));
    sender.disconnect().await.expect("disconnected");
}

/// Stays connected for a while, and acknowledges nothing.
pub(super) async fn visit(dial: &Dial, queue: Queue) {
    let _connection = connect(dial, &queue.name(), true).await;
    sleep(SILENCE).await;
}

/// Connects, waits for `delay`, and empties the queue. Returns the numbers of its messages.
pub(super) async fn read(dial: &Dial, queue: Queue, delay: Duration, payload_bytes: usize) -> BTreeSet<u64> {
    let (mut sender, mut receiver) = connect(dial, &queue.name(), queue.is_session()).await;
    if !queue.is_session() {
        subscribe(&mut sender, queue).await;
    }
    sleep(delay).await;
    let mut numbers = BTreeSet::new();
    while let Ok(event) = timeout(SILENCE, receiver.next()).await {
        match event {
            Ok(Event::Publish { packet_id, payload: received, .. }) => {
                let number = u64::from_be_bytes(*received.first_chunk().expect("a number"));
                assert!(received == payload(number, payload_bytes), "message {number} of {queue:?} has changed");
                assert!(numbers.insert(number), "{queue:?} got message {number} twice");
                sender.acknowledge(packet_id).await.expect("acknowledged");
            }
            other => assert!(other.as_ref().is_ok_and(Event::grants), "{queue:?} got {other:?}"),
        }
    }
    sender.disconnect().await.expect("disconnected");
    if queue == Queue::Retained {
        let mut publisher = Publisher::connect(dial).await;
        for number in &numbers {
            publisher.retain(&queue.topic(*number), b"").await;
        }
    }
    numbers
}

async fn subscribe(sender: &mut Sender, queue: Queue) {
    let filters = queue.filters();
    let filters: Vec<&str> = filters.iter().map(String::as_str).collect();
    sender.subscribe(1, QoS::AtLeastOnce, &filters).await.expect("subscribed");
}

async fn connect(dial: &Dial, client_id: &str, persistent: bool) -> (Sender, Receiver) {
    connect_as(dial, &identity(client_id, persistent)).await
}

/// Tries again while the client's shard has no leader.
async fn connect_as(dial: &Dial, identity @ Identity { client_id, .. }: &Identity) -> (Sender, Receiver) {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    loop {
        match client::connect(dial, identity).await {
            Ok((sender, receiver, _)) => return (sender, receiver),
            Err(error) => assert!(Instant::now() < deadline, "{client_id} cannot connect: {error:#}"),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

fn payload(number: u64, bytes: usize) -> Vec<u8> {
    let start = number as usize * bytes % (NOISE.len() - bytes);
    [&number.to_be_bytes(), &NOISE[start + size_of::<u64>()..start + bytes]].concat()
}
