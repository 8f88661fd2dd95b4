//! Sends the retained messages of the queue's topics again, after the other broker has lost the bridge's session. A topic that has one
//! there keeps it.

use std::collections::HashSet;
use std::rc::Rc;

use anyhow::{Result, anyhow, ensure};
use mqtt_client::{Event, Message, Options, QoS, ReasonCode, Subscription};
use mqtt_model::protocol::Properties;
use mqtt_pages::Entry;
use tokio::time::{Instant, sleep, timeout_at};

use super::survey::{Survey, hash_of};
use super::{Debts, Mqtt, expiry};
use crate::batch::map_entry;
use crate::bridge::Bridge;
use crate::config::Config;
use crate::delivery::Outcome;
use crate::limits::{BACKOFF, MESSAGE_OVERHEAD_BYTES, MQTT_BATCHES_MAX, RETAINED_BYTES_MAX, RETAINED_SILENCE};
use crate::link::{Outgoing, Role};
use crate::reader::subscription;
use crate::trial::rights;

/// A retained message does not name its publisher. With this one, one that has come from the other broker goes back only if its marks are
/// removed.
const PUBLISHER: &str = "bridge-retained-in";

/// Never ends.
pub(super) async fn resend_when_owed(mqtt: &Mqtt, bridge: &Bridge) {
    let losses = |debts: &Option<Debts>| debts.map_or(0, |debts| debts.outbound);
    let mut debts = bridge.debts.subscribe();
    while let Ok(owed) = debts.wait_for(|debts| losses(debts) > 0).await.map(|debts| losses(&debts)) {
        match resend(mqtt, bridge).await {
            Ok(()) => Debts::change(bridge, |debts| debts.outbound -= owed),
            Err(error) => {
                bridge.health.note(&format!("the retained messages are not sent again yet: {error:#}"));
                sleep(BACKOFF.max).await;
            }
        }
    }
}

async fn resend(mqtt: &Mqtt, Bridge { config, health, .. }: &Bridge) -> Result<()> {
    let mut peek = subscription::Subscription::peek(config, 0).await?;
    let filters = Vec::from_iter(peek.filters.drain(..).map(|filter| Subscription::new(filter, QoS::AtLeastOnce)));
    peek.disconnect().await;
    if filters.is_empty() {
        health
            .note("the other broker may lack retained messages, and only a broker of 0.8 or later can send them again");
    }
    let (mut seen, mut is_complete) = (HashSet::new(), filters.is_empty());
    while !is_complete {
        // No newer message of the queue may pass one that is read here.
        let _turn = mqtt.batches.acquire_many(MQTT_BATCHES_MAX as u32).await;
        let there = filters.iter().map(|one| mqtt.settings.outbound.route.filter(&one.filter)).collect();
        let survey = Survey::of_other_broker(&mqtt.settings, there, RETAINED_SILENCE).run(drop);
        let (mut messages, occupied);
        ((messages, is_complete), occupied) = tokio::try_join!(read(mqtt, config, &filters, &mut seen), survey)?;
        messages.retain(|one| one.as_ref().is_some_and(|one| !occupied.contains(&hash_of(&one.message.topic))));
        while !messages.is_empty() {
            let outcomes = mqtt.publish(messages.clone()).await.map_err(|error| anyhow!(error))?;
            for outcome in outcomes.iter().flatten() {
                if let Outcome::Refused(refusal) = outcome {
                    health.note(&format!("a retained message is not sent again: {}", refusal.words));
                }
            }
            messages = messages
                .into_iter()
                .zip(outcomes)
                .filter(|(_, outcome)| outcome.is_none())
                .map(|(one, _)| one)
                .collect();
        }
    }
    Ok(())
}

/// What the retained messages become whose topics are not among the `seen` hashes, and whether these are all.
async fn read(
    mqtt: &Mqtt,
    config: &Config,
    filters: &[Subscription],
    seen: &mut HashSet<u64>,
) -> Result<(Vec<Option<Rc<Outgoing>>>, bool)> {
    let options = Options { client_id: rights::client_id(config), reports_unreadable: true, ..Options::default() };
    let mut connection = config.broker.connect::<_, ()>(options, |stream| stream).await?;
    connection.subscribe(filters)?;
    let (mut messages, mut bytes, mut is_subscribed) = (Vec::new(), 0, false);
    let mut deadline = Instant::now() + config.broker.patience();
    while bytes < RETAINED_BYTES_MAX && (Instant::now() < deadline || connection.is_within_retained_message()) {
        let Ok(event) = timeout_at(deadline.max(Instant::now() + BACKOFF.first), connection.next()).await else {
            continue;
        };
        match event? {
            Event::Subscribed { .. } => (is_subscribed, deadline) = (true, Instant::now() + RETAINED_SILENCE),
            Event::Message(message, receipt) => {
                connection.acknowledge(receipt, ReasonCode::SUCCESS);
                if message.retain {
                    deadline = Instant::now() + RETAINED_SILENCE;
                    if seen.insert(hash_of(&message.topic)) {
                        bytes += message.size() + MESSAGE_OVERHEAD_BYTES;
                        messages.push(outgoing(mqtt, config, &message));
                    }
                }
            }
            Event::Unreadable(_, receipt) => connection.acknowledge(receipt, ReasonCode::SUCCESS),
            _ => {}
        }
    }
    ensure!(is_subscribed, "the broker has sent no SUBACK");
    connection.disconnect().await?;
    Ok((messages, bytes < RETAINED_BYTES_MAX))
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
