//! Sends the retained messages of the queue's topics again, if the other broker lacks the marker. A topic that has one there keeps it.

use std::collections::HashSet;
use std::rc::Rc;

use anyhow::{Result, anyhow, bail};
use mqtt_client::Message;
use mqtt_model::protocol::Properties;
use mqtt_pages::Entry;
use tokio::time::sleep;

use super::known;
use super::side::{Side, hash_of};
use crate::batch::map_entry;
use crate::bridge::Bridge;
use crate::config::Config;
use crate::delivery::Outcome;
use crate::limits::{
    MESSAGE_OVERHEAD_BYTES, MQTT_BATCHES_MAX, RETAINED_ATTEMPTS, RETAINED_BACKOFF, RETAINED_BYTES_MAX,
};
use crate::link::{Outgoing, Role};
use crate::mqtt::{Mqtt, expiry};
use crate::reader::subscription::Subscription;

/// A retained message does not name its publisher. With this one, one that has come from the other broker goes back only if its marks are
/// removed.
const PUBLISHER: &str = "bridge-retained-in";

/// Looks for the marker after the first connection, and after each that finds no session. Never ends.
pub(super) async fn resend_when_lacking(mqtt: &Mqtt, bridge: &Bridge) {
    let (brokers, mut losses) = (&mqtt.brokers, mqtt.brokers.is_session_lost.subscribe());
    let sends = mqtt.settings.outbound.route.retain;
    known(&brokers.is_own_new).await;
    let mut lacks = false;
    while losses.changed().await.is_ok() {
        for failures in 0..u32::MAX {
            let is_lost = *losses.borrow_and_update() == Some(true) && brokers.have_met.get();
            let attempt = async {
                let other = Side::other(&mqtt.settings);
                let mut marker = other.mark().await?;
                lacks |= brokers.have_met.get() && !marker.accepted().session_present;
                brokers.is_other_new.send_replace(Some(lacks && is_lost));
                if lacks && sends {
                    other.unmark(marker).await?;
                    resend(mqtt, bridge, is_lost).await?;
                    marker = other.mark().await?;
                }
                _ = marker.disconnect().await;
                anyhow::Ok(())
            };
            let Err(error) = attempt.await else { break };
            if sends && (lacks || is_lost) {
                bridge.health.note(&format!("the retained messages are not sent again yet: {error:#}"));
            } else if failures >= RETAINED_ATTEMPTS {
                // Nothing seems lost, and the broker may admit only one client id.
                break;
            }
            sleep(RETAINED_BACKOFF.pause(failures)).await;
        }
        // The marker may be at yet another broker than the messages.
        lacks &= losses.has_changed().unwrap_or_default();
        brokers.have_met.set(true);
    }
}

/// `is_new`: the other broker has lost both sessions, so it is taken for empty where the user may only write.
async fn resend(mqtt: &Mqtt, Bridge { config, health, .. }: &Bridge, is_new: bool) -> Result<()> {
    let mut peek = Subscription::peek(config, 0).await?;
    let here = std::mem::take(&mut peek.filters);
    peek.disconnect().await;
    let there = Vec::from_iter(here.iter().map(|filter| mqtt.settings.outbound.route.filter(filter)));
    let (mut seen, mut bytes) = (HashSet::new(), RETAINED_BYTES_MAX);
    while bytes >= RETAINED_BYTES_MAX {
        // No newer message of the queue may pass one that is read here.
        let _turn = mqtt.batches.acquire_many(MQTT_BATCHES_MAX as u32).await;
        let mut messages = Vec::new();
        bytes = 0;
        let take = |message: Message| {
            if message.retain && seen.insert(hash_of(&message.topic)) {
                bytes += message.size() + MESSAGE_OVERHEAD_BYTES;
                messages.extend(outgoing(mqtt, config, &message));
            }
            bytes < RETAINED_BYTES_MAX
        };
        if let Some(remedy) = Side::own(config).list(&here, take).await?.denial {
            bail!(remedy);
        }
        if messages.is_empty() {
            continue;
        }
        let listing = Side::other(&mqtt.settings).list(&there, |_| true).await?;
        match listing.denial {
            Some(remedy) if is_new => health.note(&format!("the other broker is new, and taken for empty; {remedy}")),
            Some(remedy) => bail!(remedy),
            None => {}
        }
        messages.retain(|one| !listing.topics.contains(&hash_of(&one.message.topic)));
        while !messages.is_empty() {
            let outcomes = mqtt.publish(messages.iter().cloned().map(Some).collect()).await;
            let mut outcomes = outcomes.map_err(|error| anyhow!(error))?.into_iter();
            messages.retain(|_| {
                let outcome = outcomes.next().flatten();
                if let Some(Outcome::Refused(refusal)) = &outcome {
                    health.note(&format!("a retained message is not sent again: {}", refusal.words));
                }
                outcome.is_none()
            });
        }
    }
    Ok(())
}

/// `None` if the bridge would have left out or rejected the message in its queue.
fn outgoing(mqtt: &Mqtt, config: &Config, message: &Message) -> Option<Rc<Outgoing>> {
    let mut properties = Vec::new();
    message.properties().forwarded_into(&mut properties);
    if is_two_way(mqtt, &message.topic) {
        properties = mqtt.marks.removed(Properties::built(&properties), &message.payload);
    }
    let entry = Entry {
        topic: &message.topic,
        client_id: PUBLISHER,
        qos: message.qos as u8,
        retain: true,
        properties: &properties,
        payload: &message.payload,
        ..Entry::default()
    };
    let mapped = map_entry(&entry, &config.selection, |_| mqtt.outbound(&entry)).ok()???;
    Some(Rc::new(Outgoing { expires_at: expiry::of_received(message), role: Role::OfQueue, ..mapped.into() }))
}

/// Whether the bridge connects a topic with the same one of the other broker in both directions.
fn is_two_way(mqtt: &Mqtt, topic: &str) -> bool {
    let (Some((filters, back)), Ok(there)) = (&mqtt.settings.inbound, mqtt.settings.outbound.route.topic(topic)) else {
        return false;
    };
    filters.matches(&there) && back.route.topic(&there).is_ok_and(|here| here == topic)
}
