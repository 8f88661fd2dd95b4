//! The client against scripted brokers on in-process streams, in paused time. The scripts use the tests' own codec.

mod connecting;
mod publishing;
mod receiving;
mod reconnecting;

use std::fmt::Debug;
use std::time::Duration;

use mqtt_test_support::wire::{packet, properties};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::timeout;

use crate::{Connection, Credentials, Error, Event, Message, Options, QoS, Receipt};

/// Bytes on their way in each direction.
const PIPE_BYTES: usize = 4096;
/// In paused time, this passes only when nothing else can happen.
const MOMENT: Duration = Duration::from_millis(10);

/// The broker's end of a stream.
struct Peer(DuplexStream);

impl Peer {
    async fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
    }

    /// Reads as many bytes as are expected.
    async fn expect(&mut self, expected: &[u8]) {
        let mut bytes = vec![0; expected.len()];
        self.0.read_exact(&mut bytes).await.unwrap();
        assert!(bytes == expected, "{:?}", &bytes[..bytes.len().min(100)]);
    }

    /// What the client has written and the script has not read.
    async fn written(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        while let Ok(Ok(1..)) = timeout(MOMENT, self.0.read_buf(&mut bytes)).await {}
        bytes
    }
}

fn connack(session_present: bool, raw_properties: &[u8]) -> Vec<u8> {
    let properties = properties(mqtt_test_support::wire::V5, raw_properties);
    packet(0x20, &[&[u8::from(session_present), 0][..], &properties].concat())
}

/// Connects to a broker that answers with these bytes.
async fn open(options: Options, answer: &[u8]) -> (Result<Connection<u32>, Error>, Peer) {
    let (near, far) = duplex(PIPE_BYTES);
    let mut peer = Peer(far);
    peer.send(answer).await;
    (Connection::open(near, &options, &Credentials::default()).await, peer)
}

/// A connection whose CONNACK had these properties, and whose CONNECT is read.
async fn connected(options: Options, raw_properties: &[u8]) -> (Connection<u32>, Peer) {
    let (connection, mut peer) = open(options, &connack(false, raw_properties)).await;
    peer.written().await;
    (connection.unwrap(), peer)
}

/// Lets the client work, and expects no event.
async fn quiet(next: impl Future<Output: Debug>) {
    timeout(MOMENT, next).await.unwrap_err();
}

fn message(payload: &'static str, qos: QoS) -> Message {
    Message::new("t", payload, qos)
}

#[track_caller]
fn receipt_of(event: Result<Event<u32>, Error>, payload: &str) -> Receipt {
    match event {
        Ok(Event::Message(message, receipt)) if message.payload == payload => receipt,
        other => panic!("instead of {payload:?} came {other:?}"),
    }
}
