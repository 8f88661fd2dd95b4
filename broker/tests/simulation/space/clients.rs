//! Publishers and readers. No fault is inflicted while one is connected.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use mqtt_broker::message::QoS;
use mqtt_broker::protocol::ReasonCode;
use rand::rngs::StdRng;
use rand::{RngCore as _, SeedableRng as _};
use tokio::time::{Instant, sleep, timeout};

use super::judge::Message;
use super::queues::{FLEET, Queue, STRAY_ORDER};
use crate::client::{self, Dial, Event, Receiver, Sender};
use crate::{SETTLE_TIMEOUT, identity};

/// The life of a message that expires.
pub(super) const EXPIRY: Duration = Duration::from_secs(15);
/// After so long without a packet, a reader has everything.
const SILENCE: Duration = Duration::from_secs(2);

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
    pub(super) async fn publish(&mut self, messages: &[Message], payload_bytes: usize) -> Vec<bool> {
        for (packet_id, message) in (1..).zip(messages) {
            let topic = message.to.map_or(FLEET.to_owned(), |queue| queue.topic(message.number));
            let payload = payload(message.number, payload_bytes);
            let send = async {
                match message.expires {
                    true => self.0.publish_expiring(packet_id, &topic, &payload, EXPIRY.as_secs() as u32).await,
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

    async fn is_accepted(&mut self, expected: u16) -> Option<bool> {
        match timeout(SETTLE_TIMEOUT, self.1.next()).await {
            Ok(Ok(Event::PubAck { packet_id, reason })) if packet_id == expected => Some(!reason.is_error()),
            Ok(Ok(Event::Disconnect { reason })) if reason == ReasonCode::SERVER_BUSY => None,
            other => panic!("instead of PUBACK {expected}: {other:?}"),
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
    numbers
}

async fn subscribe(sender: &mut Sender, queue: Queue) {
    let filters = queue.filters();
    let filters: Vec<&str> = filters.iter().map(String::as_str).collect();
    sender.subscribe(1, QoS::AtLeastOnce, &filters).await.expect("subscribed");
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

fn payload(number: u64, bytes: usize) -> Vec<u8> {
    let start = number as usize * bytes % (NOISE.len() - bytes);
    [&number.to_be_bytes(), &NOISE[start + size_of::<u64>()..start + bytes]].concat()
}
