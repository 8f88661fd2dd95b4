//! Numbered messages that are published as fast as the brokers take them, while their reader is away.
//!
//! Deliberately absent: reconnecting (`ledger`). No broker fails while these clients run.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::timeout;

use crate::mqtt::{Connection, Packet};
use crate::service::Endpoint;

/// Messages without an acknowledgement.
const WINDOW: usize = 256;
/// The messages take turns on so many topics.
const TOPICS: usize = 1000;
/// Bytes of a payload: its number, with zeros in front.
const PAYLOAD_BYTES: usize = 200;
/// How long a broker may be silent.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Publishes the messages from 0 up to `count` at QoS 1 below `prefix`, and waits until all are acknowledged.
pub async fn publish(endpoint: &Endpoint, prefix: &str, count: usize) -> Result<()> {
    let (mut connection, _) = open(endpoint, &format!("{prefix}-publisher"), true).await?;
    let mut sent = 0;
    for acknowledged in 0..count {
        while sent < count.min(acknowledged + WINDOW) {
            let (topic, payload) = (format!("{prefix}/{}", sent % TOPICS), format!("{sent:0PAYLOAD_BYTES$}"));
            connection.publish(packet_id(sent), false, &topic, payload.as_bytes()).await?;
            sent += 1;
        }
        let packet =
            receive(&mut connection).await.with_context(|| format!("{acknowledged} of {count} acknowledged"))?;
        ensure!(packet == Packet::Acknowledged(packet_id(acknowledged)), "message {acknowledged} got {packet:?}");
    }
    connection.close().await
}

/// A client with a persistent session, which is not connected.
pub struct AbsentReader<'a> {
    endpoint: &'a Endpoint,
    client_id: String,
}

impl<'a> AbsentReader<'a> {
    /// Subscribes to everything below `prefix`, and disconnects.
    pub async fn leave(endpoint: &'a Endpoint, prefix: &str) -> Result<Self> {
        let client_id = format!("{prefix}-reader");
        let (mut connection, _) = open(endpoint, &client_id, false).await?;
        timeout(SILENCE_MAX, connection.subscribe(&format!("{prefix}/#"))).await.context("waiting for SUBACK")??;
        connection.close().await?;
        Ok(Self { endpoint, client_id })
    }

    /// Comes back, reads until it has each message from 0 up to `count`, and deletes its session.
    pub async fn catch_up(self, count: usize) -> Result<()> {
        let (mut connection, session_present) = open(self.endpoint, &self.client_id, false).await?;
        ensure!(session_present, "the session of {} is gone", self.client_id);
        let mut missing: BTreeSet<usize> = (0..count).collect();
        while let Some(first) = missing.first() {
            let waiting = || format!("{} of {count} messages are missing, from number {first} on", missing.len());
            if let Packet::Message { id, payload } = receive(&mut connection).await.with_context(waiting)? {
                missing.remove(&std::str::from_utf8(&payload)?.parse().context("reading the number of a message")?);
                connection.acknowledge(id.context("a message came at QoS 0")?).await?;
            }
        }
        connection.close().await?;
        open(self.endpoint, &self.client_id, true).await?.0.close().await
    }
}

async fn open(endpoint: &Endpoint, client_id: &str, clean_session: bool) -> Result<(Connection, bool)> {
    let opening = Connection::open(endpoint.user(), endpoint.connect().await?, client_id, clean_session);
    timeout(SILENCE_MAX, opening).await.context("waiting for CONNACK")?
}

async fn receive(connection: &mut Connection) -> Result<Packet> {
    timeout(SILENCE_MAX, connection.receive()).await.context("the broker is silent")?
}

fn packet_id(number: usize) -> u16 {
    (number % usize::from(u16::MAX)) as u16 + 1
}
