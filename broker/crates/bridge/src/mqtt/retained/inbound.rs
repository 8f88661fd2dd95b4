//! Keeps the retained messages that a subscription brings from replacing those that were published at the bridge's own broker.

use std::collections::{HashMap, HashSet};

use anyhow::{Context as _, Result, bail};
use mqtt_client::{Message, Version};
use tokio::time::timeout;

use super::known;
use super::side::{Side, hash_of};
use crate::bridge::Bridge;
use crate::health::Health;
use crate::limits::{BROKER_TIMEOUT, MESSAGE_OVERHEAD_BYTES, RETAINED_ATTEMPTS, RETAINED_BYTES_MAX};
use crate::link::Outgoing;
use crate::mqtt::{Direction, Mqtt, expiry};

/// How the bridge gets the retained messages of the other broker.
pub(in crate::mqtt) struct Fetch {
    /// Those that the subscriptions bring and that are left out. `None`: they are not to bring any.
    pub outdated: Option<Outdated>,
    /// Those that this broker has once sent and now lacks. No subscription with No Local brings them back.
    pub returned: Vec<Outgoing>,
}

/// Retained messages of the other broker that may be older than this broker's, by the hashes of their topics here.
pub(in crate::mqtt) enum Outdated {
    /// With 3.1.1, only what a subscription brings has the RETAIN flag.
    All,
    Topics(HashSet<u64>),
    /// With 5.0 it looks like a new message, so it is recognized by the hash of its payload. If it also waits in the session, it arrives
    /// twice, and is left out once.
    Payloads(HashMap<u64, u64>),
}

impl Outdated {
    pub(in crate::mqtt) fn excludes(&mut self, local: &Message) -> bool {
        match self {
            _ if !local.retain => false,
            Outdated::All => true,
            Outdated::Topics(topics) => !topics.is_empty() && topics.contains(&hash_of(&local.topic)),
            Outdated::Payloads(payloads) => {
                !payloads.is_empty() && payloads.remove(&hash_of(&local.topic)) == Some(hash_of(&local.payload))
            }
        }
    }
}

/// Finds out what the two brokers have, after so many `failures`. After an error, the subscriptions must bring nothing.
pub(in crate::mqtt) async fn compare(mqtt: &Mqtt, bridge: &Bridge, has_session: bool, failures: u32) -> Result<Fetch> {
    let all_but = |topics| Fetch { outdated: Some(Outdated::Topics(topics)), returned: Vec::new() };
    let Mqtt { settings, brokers, .. } = mqtt;
    let (filters, Direction { route, .. }) = settings.inbound.as_ref().context("the bridge has no inbound filters")?;
    let is_own_new = timeout(BROKER_TIMEOUT, known(&brokers.is_own_new)).await.ok();
    let is_own_new = is_own_new.context("the bridge has no persistent session at its own broker yet")?;
    // What a new broker has was published after this one's had gone to the old.
    let may_be_new = !is_own_new && !has_session;
    if !route.retain || may_be_new && timeout(BROKER_TIMEOUT, known(&brokers.is_other_new)).await == Ok(true) {
        return Ok(all_but(HashSet::new()));
    }
    let there = Vec::from_iter(filters.unshared().into_iter().map(|subscription| subscription.filter));
    let here = Vec::from_iter(there.iter().map(|filter| route.filter(filter)));
    let published_here = list_published(mqtt, bridge, &here, is_own_new).await?;
    let may_return = has_session && settings.outbound.route.retain && failures < RETAINED_ATTEMPTS;
    if settings.version < Version::V5 || published_here.is_empty() && !may_return {
        return Ok(all_but(published_here));
    }
    let mut fetch = compare_payloads(mqtt, &bridge.health, &there, &published_here).await?;
    // That has taken seconds, in which the devices of a new broker publish their states.
    let kept = list_published(mqtt, bridge, &here, is_own_new).await?;
    fetch.returned.retain(|returned| !kept.contains(&hash_of(&returned.message.topic)));
    if let Some(Outdated::Payloads(payloads)) = &mut fetch.outdated {
        payloads.retain(|topic, _| kept.contains(topic));
    }
    Ok(fetch)
}

/// The topics with a retained message at the bridge's own broker. A copy of the other broker's is not among them, and may be replaced.
async fn list_published(mqtt: &Mqtt, bridge: &Bridge, filters: &[String], is_new: bool) -> Result<HashSet<u64>> {
    let mut copies = HashSet::new();
    let note_copy = |message: Message| {
        let topic = hash_of(&message.topic);
        _ = if mqtt.marks.has_come_in(message.properties()) { copies.insert(topic) } else { copies.remove(&topic) };
        true
    };
    let listing = Side::own(&bridge.config).list(filters, note_copy).await?;
    match listing.denial {
        Some(remedy) if is_new => bridge.health.note(&format!("this broker is new, and taken for empty; {remedy}")),
        Some(remedy) => bail!(remedy),
        None => {}
    }
    Ok(&listing.topics - &copies)
}

/// Takes all messages of the other broker for outdated, and returns this broker's own unless their topics are `kept`.
async fn compare_payloads(mqtt: &Mqtt, health: &Health, filters: &[String], kept: &HashSet<u64>) -> Result<Fetch> {
    let (mut payloads, mut returned, mut bytes) = (HashMap::new(), Vec::new(), 0);
    let visit = |message: Message| {
        let (is_own, expires_at) = (matches!(mqtt.inbound(&message), Ok(None)), expiry::of_received(&message));
        let properties = mqtt.marks.removed(message.properties(), &message.payload).into();
        let local = mqtt.inbound(&Message { properties, ..message }).ok().flatten();
        let Some(local) = local.filter(|local| local.retain) else { return true };
        match (kept.contains(&hash_of(&local.topic)), is_own) {
            (_, false) => _ = payloads.insert(hash_of(&local.topic), hash_of(&local.payload)),
            (false, true) => {
                bytes += local.size() + MESSAGE_OVERHEAD_BYTES;
                returned.extend((bytes <= RETAINED_BYTES_MAX).then(|| Outgoing { expires_at, ..local.into() }));
            }
            _ => {}
        }
        true
    };
    let listing = Side::other(&mqtt.settings).list(filters, visit).await?;
    if let Some(remedy) = listing.denial {
        bail!(remedy);
    }
    if bytes > RETAINED_BYTES_MAX {
        health.note(&format!("only {RETAINED_BYTES_MAX} bytes of this broker's own retained messages come back"));
    }
    // Mosquitto grants a subscription that its rules deny, and those may depend on the client id.
    let is_blind = listing.topics.is_empty() && !kept.is_empty();
    if is_blind {
        let id = &mqtt.settings.client_id;
        health.note(&format!("the other broker shows no retained message; if it has any, let {id}-list read them"));
    }
    Ok(Fetch { outdated: (!is_blind).then_some(Outdated::Payloads(payloads)), returned })
}
