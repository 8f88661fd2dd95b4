//! Numbered messages that are published as fast as the brokers take them, while their reader is away.
//!
//! Deliberately absent: reconnecting (`mqtt-drill`). No broker fails while these clients run.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use mqtt_client::{Connection, Event, Message, QoS};
use tokio::time::timeout;

use crate::mqtt;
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
    let mut connection = open(endpoint, &format!("{prefix}-publisher"), true).await?;
    let mut sent = 0;
    for acknowledged in 0..count {
        while sent < count.min(acknowledged + WINDOW) {
            let (topic, payload) = (format!("{prefix}/{}", sent % TOPICS), format!("{sent:0PAYLOAD_BYTES$}"));
            connection.publish(Message::new(topic, payload, QoS::AtLeastOnce), sent)?;
            sent += 1;
        }
        let event = in_time(mqtt::next(&mut connection)).await;
        let event = event.with_context(|| format!("{acknowledged} of {count} acknowledged"))?;
        let is_next = matches!(event, Event::Published(number, Ok(_)) if number == acknowledged);
        ensure!(is_next, "message {acknowledged} got {event:?}");
    }
    Ok(connection.disconnect().await?)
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
        let mut connection = open(endpoint, &client_id, false).await?;
        timeout(SILENCE_MAX, mqtt::subscribe(&mut connection, &format!("{prefix}/#")))
            .await
            .context("waiting for SUBACK")??;
        connection.disconnect().await?;
        Ok(Self { endpoint, client_id })
    }

    /// Comes back, reads until it has each message from 0 up to `count`, and deletes its session.
    pub async fn catch_up(self, count: usize) -> Result<()> {
        let mut connection = open(self.endpoint, &self.client_id, false).await?;
        ensure!(connection.accepted().session_present, "the session of {} is gone", self.client_id);
        let mut missing: BTreeSet<usize> = (0..count).collect();
        while let Some(first) = missing.first() {
            let waiting = || format!("{} of {count} messages are missing, from number {first} on", missing.len());
            let message = in_time(mqtt::receive(&mut connection)).await.with_context(waiting)?;
            ensure!(message.qos == QoS::AtLeastOnce, "a message came at QoS {}", message.qos as u8);
            missing.remove(&str::from_utf8(&message.payload)?.parse().context("reading the number of a message")?);
        }
        connection.disconnect().await?;
        Ok(open::<()>(self.endpoint, &self.client_id, true).await?.disconnect().await?)
    }
}

async fn open<T>(endpoint: &Endpoint, client_id: &str, clean_session: bool) -> Result<Connection<T>> {
    let (options, credentials) = (mqtt::options(client_id, clean_session), mqtt::credentials(endpoint.user()));
    Ok(Connection::open(endpoint.connect().await?, &options, &credentials).await?)
}

async fn in_time<T>(step: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(SILENCE_MAX, step).await.context("the broker is silent")?
}
