//! Keeps the retained messages that a subscription brings from replacing those that were published at this broker.
//!
//! With 3.1.1, only those have the RETAIN flag. With 5.0 they look like any other retained message, so they are recognized by the payload
//! that the other broker had just before. If that also waits in the session, it arrives twice, and only one is left out.

use std::collections::{HashMap, HashSet};

use anyhow::Result;
use mqtt_admin_api::bridges::STATUS_TOPIC_PREFIX;
use mqtt_client::{Message, Options, Version};
use tokio::time::sleep;

use super::survey::{Survey, hash_of};
use super::{Direction, Mqtt, expiry};
use crate::bridge::Bridge;
use crate::limits::{
    BACKOFF, EARLIER_STATUS_TIMEOUT, MESSAGE_OVERHEAD_BYTES, RETAINED_BYTES_MAX, SURVEY_ATTEMPTS, SURVEY_SILENCE,
};
use crate::link::Outgoing;
use crate::trial::rights;

/// By the hash of a topic here, the hash of the payload that is left out. `None`: any.
#[derive(Default)]
pub(super) struct Conflicts(HashMap<u64, Option<u64>>);

/// The conflicts, and the messages that this broker has once sent and now lacks. No subscription of the session brings those back.
pub(super) type Findings = (Conflicts, Vec<Outgoing>);

impl Conflicts {
    /// It gives up in the end, since all messages wait meanwhile.
    pub(super) async fn find(mqtt: &Mqtt, bridge: &Bridge, has_session: bool) -> Findings {
        for attempt in 1..=SURVEY_ATTEMPTS {
            match compare(mqtt, bridge, has_session).await {
                Ok(findings) => return findings,
                Err(_) if attempt < SURVEY_ATTEMPTS => sleep(BACKOFF.pause(attempt)).await,
                Err(error) => bridge.health.note(&format!("retained messages may replace newer ones here: {error:#}")),
            }
        }
        Findings::default()
    }

    /// Whether an inbound message is left out.
    pub(super) fn exclude(&mut self, local: &Message) -> bool {
        if !local.retain || self.0.is_empty() {
            return false;
        }
        let topic = hash_of(&local.topic);
        self.0.get(&topic) == Some(&None) || self.0.remove(&topic) == Some(Some(hash_of(&local.payload)))
    }
}

async fn compare(mqtt: &Mqtt, Bridge { config, health, .. }: &Bridge, has_session: bool) -> Result<Findings> {
    let Some((filters, Direction { route, .. })) = mqtt.settings.inbound.as_ref().filter(|(_, it)| it.route.retain)
    else {
        return Ok(Findings::default());
    };
    let filters = Vec::from_iter(filters.unshared().into_iter().map(|subscription| subscription.filter));
    let options = Options { client_id: rights::client_id(config), ..Options::default() };
    let here = Survey {
        broker: &config.broker,
        options,
        filters: filters.iter().map(|filter| route.filter(filter)).collect(),
        silence: EARLIER_STATUS_TIMEOUT,
        last_topic: Some(format!("{STATUS_TOPIC_PREFIX}{}", config.name)),
    };
    // A copy of the other broker's message may be brought up to date.
    let mut kept = HashSet::new();
    here.run(|it| kept.extend((!mqtt.marks.has_come_in(it.properties())).then(|| hash_of(&it.topic)))).await?;
    if mqtt.settings.version < Version::V5 || kept.is_empty() && !has_session {
        return Ok((Conflicts(kept.into_iter().map(|topic| (topic, None)).collect()), Vec::new()));
    }
    let (mut conflicts, mut own, mut bytes) = (Conflicts::default(), Vec::new(), 0);
    let visit = |message: Message| {
        let is_own = matches!(mqtt.inbound(&message), Ok(None));
        let properties = mqtt.marks.removed(message.properties(), &message.payload).into();
        let expires_at = expiry::of_received(&message);
        let Ok(Some(local)) = mqtt.inbound(&Message { properties, ..message }) else { return };
        match (kept.contains(&hash_of(&local.topic)), is_own) {
            (true, false) => _ = conflicts.0.insert(hash_of(&local.topic), Some(hash_of(&local.payload))),
            (false, true) => {
                bytes += local.size() + MESSAGE_OVERHEAD_BYTES;
                own.extend((bytes <= RETAINED_BYTES_MAX).then(|| Outgoing { expires_at, ..local.into() }));
            }
            _ => {}
        }
    };
    Survey::of_other_broker(&mqtt.settings, filters, SURVEY_SILENCE).run(visit).await?;
    if bytes > RETAINED_BYTES_MAX {
        health.note(&format!("only {RETAINED_BYTES_MAX} bytes of this broker's own retained messages come back"));
    }
    Ok((conflicts, own))
}
