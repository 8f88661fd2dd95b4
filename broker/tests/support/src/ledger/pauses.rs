//! Clients with persistent sessions and wills that must outlast a pause of their brokers.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use mqtt_model::message::QoS;
use mqtt_model::protocol::{ReasonCode, Version};
use tokio::time::{Instant, sleep, timeout};

use super::client::{ANSWER_TIMEOUT, Dial, Event, Identity, Receiver, Sender, connect_with_will};

/// The longest pause that costs no connection by default.
pub const PAUSE: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_millis(20);

/// A client with a will on `devices/CLIENT_ID`.
pub struct Device {
    identity: Identity,
    sender: Sender,
    receiver: Receiver,
}

/// On each broker: one client that is idle, one that subscribes, two that publish, and an ephemeral one that gets all of that and the wills.
pub struct Fleet {
    name: String,
    idle: Vec<Device>,
    subscribers: Vec<Device>,
    publishers: Vec<(Device, QoS)>,
    watchers: Vec<Device>,
}

impl Device {
    /// Connects, repeatedly while it is refused.
    pub async fn connect(dial: &Dial, client_id: &str, persistent: bool) -> Result<Device> {
        let identity = Identity { client_id: client_id.into(), version: Version::V5, persistent };
        let (topic, deadline) = (format!("devices/{client_id}"), Instant::now() + ANSWER_TIMEOUT);
        loop {
            match connect_with_will(dial, &identity, Some((&topic, "offline"))).await {
                Ok((sender, receiver, _)) => return Ok(Device { identity, sender, receiver }),
                Err(error) if Instant::now() > deadline => return Err(error),
                Err(_) => sleep(RETRY).await,
            }
        }
    }

    /// Subscribes at QoS 1, and waits for the SUBACK.
    pub async fn subscribe(&mut self, filters: &[&str]) -> Result<()> {
        self.sender.subscribe(1, QoS::AtLeastOnce, filters).await?;
        self.expect(Event::grants).await
    }

    /// Publishes its client id, and does not wait.
    pub async fn publish(&mut self, qos: QoS, topic: &str) -> Result<()> {
        self.sender.publish(qos, false, 2, topic, self.identity.client_id.as_bytes()).await
    }

    /// The next packet accepts a PUBLISH.
    pub async fn expect_receipt(&mut self) -> Result<()> {
        self.expect(
            |event| matches!(event, Event::PubAck { reason, .. } | Event::PubRec { reason, .. } if !reason.is_error()),
        )
        .await
    }

    /// The next packet says that another connection has the client id.
    pub async fn expect_takeover(&mut self) -> Result<()> {
        self.expect(|event| *event == Event::Disconnect { reason: ReasonCode::SESSION_TAKEN_OVER }).await
    }

    /// The next packets are messages on this topic from so many clients.
    pub async fn expect_messages(&mut self, wanted: &str, count: usize) -> Result<()> {
        let mut publishers = BTreeSet::new();
        while publishers.len() < count {
            match self.next().await? {
                Event::Publish { topic, packet_id, payload, .. } if topic == wanted => {
                    ensure!(publishers.insert(payload), "{} got a message twice", self.identity.client_id);
                    self.sender.acknowledge(packet_id).await?;
                }
                event => bail!("{} got {event:?}", self.identity.client_id),
            }
        }
        Ok(())
    }

    async fn expect(&mut self, is_right: impl Fn(&Event) -> bool) -> Result<()> {
        let event = self.next().await?;
        ensure!(is_right(&event), "{} got {event:?}", self.identity.client_id);
        Ok(())
    }

    async fn next(&mut self) -> Result<Event> {
        let client_id = &self.identity.client_id;
        let event = timeout(ANSWER_TIMEOUT, self.receiver.next()).await;
        event
            .with_context(|| format!("{client_id} got nothing"))?
            .with_context(|| format!("{client_id} was disconnected"))
    }
}

impl Fleet {
    /// Connects clients whose ids and topics begin with `name`.
    pub async fn connect(dials: &[Dial], name: &str) -> Result<Fleet> {
        let (idle, subscribers, publishers, watchers) = Default::default();
        let mut fleet = Fleet { name: name.into(), idle, subscribers, publishers, watchers };
        for (at, dial) in dials.iter().enumerate() {
            let connect =
                async |role: &str, persistent| Device::connect(dial, &format!("{name}/{role}-{at}"), persistent).await;
            fleet.idle.push(connect("idle", true).await?);
            fleet.subscribers.push(connect("subscriber", true).await?);
            fleet.publishers.push((connect("qos1", true).await?, QoS::AtLeastOnce));
            fleet.publishers.push((connect("qos2", true).await?, QoS::ExactlyOnce));
            let mut watcher = connect("watcher", false).await?;
            watcher.subscribe(&[name, &format!("devices/{name}/#")]).await?;
            fleet.watchers.push(watcher);
        }
        Ok(fleet)
    }

    /// Sends requests that need every broker.
    pub async fn ask(&mut self) -> Result<()> {
        for Device { identity, sender, .. } in &mut self.subscribers {
            sender.subscribe(1, QoS::AtLeastOnce, &[&identity.client_id]).await?;
        }
        for (publisher, qos) in &mut self.publishers {
            publisher.publish(*qos, &self.name).await?;
        }
        Ok(())
    }

    /// Every request is granted, every message arrives, all clients are still connected, and no will was published.
    pub async fn check(mut self) -> Result<()> {
        for subscriber in &mut self.subscribers {
            subscriber.expect(Event::grants).await?;
        }
        for (publisher, _) in &mut self.publishers {
            publisher.expect_receipt().await?;
        }
        for watcher in &mut self.watchers {
            watcher.expect_messages(&self.name, self.publishers.len()).await?;
        }
        for device in self.idle.iter_mut().chain(&mut self.watchers) {
            device.subscribe(&["afterwards"]).await?;
        }
        Ok(())
    }
}
