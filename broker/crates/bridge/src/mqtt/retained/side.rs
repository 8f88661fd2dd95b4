//! One of the two brokers, as the bridge asks it about retained messages: on connections of their own, beside those for messages.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use mqtt_client::{Connection, Error, Event, Message, Options, QoS, ReasonCode, Subscription, Version};
use mqtt_pages::BRIDGE_ID_PREFIX;
use tokio::time::{Instant, timeout};

use crate::broker::Broker;
use crate::config::Config;
use crate::limits::{BACKOFF, RETAINED_SILENCE, RETAINED_TOPICS_MAX};
use crate::mqtt::Settings;
use crate::trial::rights;

pub(super) struct Side<'a> {
    broker: &'a Broker,
    version: Version,
    /// The client ids of the marker, and of a listing.
    marker_id: String,
    listing_id: String,
    /// The bridge's own broker reads one filter after the other, so the retained status marks the end of a listing.
    status_topic: Option<String>,
}

#[derive(Default)]
pub(super) struct Listing {
    /// The hashes of the topics that have a retained message, or have got any message during the listing.
    pub topics: HashSet<u64>,
    /// The user may not read a filter, whose topics are therefore unknown. This names the right to grant.
    pub denial: Option<String>,
}

impl<'a> Side<'a> {
    pub(super) fn own(config @ Config { broker, name, .. }: &'a Config) -> Side<'a> {
        let (marker_id, listing_id) = (format!("{BRIDGE_ID_PREFIX}{name}-retained"), rights::client_id(config));
        let status_topic = Some(format!("{STATUS_TOPIC_PREFIX}{name}"));
        Side { broker, version: Version::V5, marker_id, listing_id, status_topic }
    }

    pub(super) fn other(Settings { broker, version, client_id, .. }: &'a Settings) -> Side<'a> {
        let (marker_id, listing_id) = (format!("{client_id}-retained"), format!("{client_id}-list"));
        Side { broker, version: *version, marker_id, listing_id, status_topic: None }
    }

    /// Makes the marker. Session Present tells whether the broker has had it.
    pub(super) async fn mark(&self) -> Result<Connection> {
        self.connect(&self.marker_id, u32::MAX).await
    }

    pub(super) async fn unmark(&self, marker: Connection) -> Result<()> {
        marker.disconnect().await?;
        Ok(self.connect(&self.marker_id, 0).await?.disconnect().await?)
    }

    /// Shows the retained messages to `visit` while that returns true. One that is published meanwhile comes without the RETAIN flag.
    /// A listing that ends early for any other reason is an error.
    pub(super) async fn list(&self, filters: &[String], mut visit: impl FnMut(Message) -> bool) -> Result<Listing> {
        let (begun_at, url) = (Instant::now(), &self.broker.url);
        // At QoS 1 without a Receive Maximum, Mosquitto drops what exceeds its queue.
        let qos = if self.version < Version::V5 { QoS::AtMostOnce } else { QoS::AtLeastOnce };
        let has_status = filters.iter().any(|filter| filter.starts_with(STATUS_TOPIC_PREFIX));
        let mut last_topic = self.status_topic.as_ref().filter(|_| !has_status);
        let mut connection = self.connect(&self.listing_id, 0).await?;
        for filter in filters.iter().chain(last_topic) {
            connection.subscribe(&[Subscription::new(filter, qos)])?;
        }
        let mut unanswered = filters.len() + usize::from(last_topic.is_some());
        let (mut listing, mut heard_at, mut silence) = (Listing::default(), Instant::now(), Duration::ZERO);
        loop {
            let patience = if unanswered > 0 || last_topic.is_some() { self.broker.patience() } else { silence };
            if heard_at.elapsed() >= patience && !connection.is_within_retained_message() {
                break;
            }
            let Ok(event) = timeout(BACKOFF.first, connection.next()).await else { continue };
            let (topic, is_stored, message, receipt) = match event? {
                Event::Message(it, receipt) => (hash_of(&it.topic), it.retain, Some(it), receipt),
                Event::Unreadable(it, receipt) => (hash_of(&it.topic), it.retain, None, receipt),
                Event::Subscribed { granted, .. } => {
                    (unanswered, heard_at) = (unanswered.saturating_sub(1), Instant::now());
                    match granted {
                        Ok(_) => silence = RETAINED_SILENCE + 2 * begun_at.elapsed(),
                        Err(refused) if Some(&refused.filter) == last_topic => last_topic = None,
                        Err(refused) if self.version == Version::V5 && !refused.reason.is_permanent() => bail!(refused),
                        Err(refused) => {
                            listing.denial =
                                Some(format!("allow the bridge's user at {url} to read {}", refused.filter));
                        }
                    }
                    continue;
                }
                _ => continue,
            };
            connection.acknowledge(receipt, ReasonCode::SUCCESS);
            let last = last_topic.filter(|last| message.as_ref().is_some_and(|it| it.topic == **last));
            if let Some(last) = last.filter(|_| !is_stored) {
                // It has only now been published.
                connection.subscribe(&[Subscription::new(last, qos)])?;
                continue;
            }
            if last.is_some() || message.is_some_and(|message| !visit(message)) {
                unanswered = 0;
                break;
            }
            if listing.topics.insert(topic) && is_stored {
                heard_at = Instant::now();
            }
            let has_room = listing.topics.len() <= RETAINED_TOPICS_MAX;
            ensure!(has_room, "{url} has more than {RETAINED_TOPICS_MAX} retained messages; bridge fewer topics");
        }
        ensure!(unanswered == 0, Error::Late("SUBACK", self.broker.patience()));
        // The listing is whole without it.
        let _ = connection.disconnect().await;
        Ok(listing)
    }

    async fn connect(&self, client_id: &str, session_expiry_seconds: u32) -> Result<Connection> {
        let (version, client_id) = (self.version, client_id.to_owned());
        let options =
            Options { version, client_id, session_expiry_seconds, reports_unreadable: true, ..Options::default() };
        self.broker.connect(options).await
    }
}

pub(super) fn hash_of(value: &(impl Hash + ?Sized)) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}
