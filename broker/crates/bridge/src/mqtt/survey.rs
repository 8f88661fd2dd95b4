//! Which retained messages a broker has. It is asked on a connection of its own, before any is sent to it again.

use std::collections::HashSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_client::{Error, Event, Message, Options, QoS, ReasonCode, Subscription};
use tokio::time::{Instant, timeout_at};

use super::Settings;
use crate::broker::Broker;
use crate::limits::{BACKOFF, BROKER_TIMEOUT_MAX, RETAINED_SILENCE, SURVEYED_TOPICS_MAX};

pub(super) struct Survey<'a> {
    pub broker: &'a Broker,
    pub options: Options,
    pub filters: Vec<String>,
    /// The broker has sent all when no new topic has come for so long, and for twice the time that it took to subscribe.
    pub silence: Duration,
    /// A topic with a retained message. A broker of this kind reads one filter after the other, so that marks the end.
    pub last_topic: Option<String>,
}

impl<'a> Survey<'a> {
    pub(super) fn of_other_broker(settings: &'a Settings, filters: Vec<String>, silence: Duration) -> Survey<'a> {
        let client_id = format!("{}-retained", settings.client_id);
        let options = Options { version: settings.version, client_id, ..Options::default() };
        Survey { broker: &settings.broker, options, filters, silence, last_topic: None }
    }

    /// Shows each retained message to `visit`, and returns the hashes of their topics. What the user may not read is not among them.
    pub(super) async fn run(self, mut visit: impl FnMut(Message)) -> Result<HashSet<u64>> {
        let Survey { broker, options, filters, mut silence, last_topic } = self;
        let (options, begun_at) = (Options { reports_unreadable: true, ..options }, Instant::now());
        let mut topics = HashSet::new();
        let mut connection = match broker.connect::<_, ()>(options, |stream| stream).await {
            Err(error) if error.downcast_ref().is_some_and(Error::is_permanent) => {
                tracing::warn!("retained messages may replace newer ones: {}", broker.blame(error));
                return Ok(topics);
            }
            connection => connection?,
        };
        let mut unanswered = filters.len();
        for filter in filters {
            let mut subscription = Subscription::new(filter, QoS::AtLeastOnce);
            subscription.options.retain_as_published = true;
            connection.subscribe(&[subscription])?;
        }
        let last = last_topic.map(|topic| [Subscription::new(topic, QoS::AtMostOnce)]);
        let last_id = last.as_ref().map(|last| connection.subscribe(last)).transpose()?;
        unanswered += usize::from(last.is_some());
        let (mut deadline, end) = (Instant::now(), Instant::now() + BROKER_TIMEOUT_MAX);
        while (unanswered > 0 || Instant::now() < deadline || connection.is_within_retained_message())
            && Instant::now() < end
            && topics.len() < SURVEYED_TOPICS_MAX
        {
            let Ok(event) = timeout_at(deadline.max(Instant::now() + BACKOFF.first), connection.next()).await else {
                continue;
            };
            let (message, receipt) = match event {
                Ok(Event::Message(message, receipt)) => (message, receipt),
                Ok(Event::Unreadable(it, receipt)) => {
                    (Message { retain: it.retain, topic: it.topic, ..Message::default() }, receipt)
                }
                Ok(Event::Subscribed { packet_id, granted, .. }) => {
                    if Some(packet_id) == last_id && granted.is_ok() {
                        silence = silence.max(RETAINED_SILENCE);
                    }
                    unanswered = unanswered.saturating_sub(1);
                    if unanswered == 0 {
                        silence += 2 * begun_at.elapsed();
                        deadline = Instant::now() + silence;
                    }
                    continue;
                }
                Ok(_) => continue,
                Err(Error::Disconnected(reason)) if reason.code == ReasonCode::NOT_AUTHORIZED => return Ok(topics),
                Err(error) => return Err(error.into()),
            };
            connection.acknowledge(receipt, ReasonCode::SUCCESS);
            if let Some(last) = last.as_ref().filter(|[last]| last.filter == message.topic) {
                if message.retain {
                    unanswered = 0;
                    break;
                }
                // It has only now been published.
                connection.subscribe(last)?;
            } else if message.retain {
                if topics.insert(hash_of(&message.topic)) {
                    deadline = Instant::now() + silence;
                }
                visit(message);
            }
        }
        ensure!(unanswered == 0, "broker {}: it has sent no SUBACK", broker.url);
        // The answer is whole without it.
        let _ = connection.disconnect().await;
        Ok(topics)
    }
}

pub(super) fn hash_of(value: &(impl Hash + ?Sized)) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}
