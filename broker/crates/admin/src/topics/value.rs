//! `GET /api/v1/topic`: the value of one topic. Decides, also for the tree, which of a topic's messages is the latest.

use axum::Json;
use axum::extract::{Query, State};
use axum::response::Response;
use mqtt_admin_api::message::Message;
use mqtt_admin_api::topics::{OfTopic, TopicValue};
use mqtt_frontend::worker::{AdminRequest, SeenTopic, TopicsRequest};
use mqtt_model::protocol::valid_topic_name;
use mqtt_runtime::clock::Clock;
use serde::{Deserialize, Serialize};

use super::{MemberQuestion, ask_nodes, rounded};
use crate::limits::SEEN_PAYLOAD_BYTES_MAX;
use crate::members::ask_workers;
use crate::message::show;
use crate::{Answer, Parameters, Shared, SharedState, bad_request, retained};

/// What was last published to a topic on one node, or on several.
#[derive(Serialize, Deserialize)]
pub(super) struct Published {
    message: Message,
    pub messages_per_second: f64,
}

impl Published {
    /// Shows at most `bytes_max` of the payload.
    pub(super) fn of(seen: &SeenTopic, bytes_max: usize, clock: &Clock) -> Published {
        let mut message = show(&seen.message, Some(seen.at_ms), bytes_max, clock);
        message.truncated |= seen.payload_bytes > seen.message.payload.len();
        message.payload.payload_bytes = seen.payload_bytes;
        message.expires_at_ms = seen.expiry_seconds.map(|seconds| seen.at_ms + u64::from(seconds) * 1000);
        Published { message, messages_per_second: seen.rate.messages_per_second }
    }

    /// Adds what another node knows.
    pub(super) fn join(mut self, other: Published) -> Published {
        self.messages_per_second += other.messages_per_second;
        if other.message.at_ms > self.message.at_ms {
            self.message = other.message;
        }
        self
    }

    /// The message, unless it had the RETAIN flag. Then the shard knows better: it may have been deleted or replaced since.
    pub(super) fn unretained(&self) -> Option<&Message> {
        Some(&self.message).filter(|message| !message.retain)
    }

    /// Gives a retained message, which is stored without its time, that of this message if they look the same.
    pub(super) fn date(&self, retained: &mut Message) {
        let own = &self.message;
        // Payloads that are cut may be cut at different places.
        let has_payload = retained.payload == own.payload
            || (own.truncated && retained.payload.payload_bytes == own.payload.payload_bytes);
        if has_payload && retained.retain == own.retain && retained.publisher == own.publisher {
            retained.at_ms = own.at_ms;
        }
    }
}

/// Adds what another worker knows.
pub(super) fn join_workers(one: SeenTopic, other: SeenTopic) -> SeenTopic {
    let (mut later, earlier) = if other.at > one.at { (other, one) } else { (one, other) };
    later.rate.add(earlier.rate);
    later
}

pub(super) async fn of_node(shared: &Shared, topic: &str) -> Result<Option<Published>, Response> {
    let seen = ask_workers(shared, |answer| AdminRequest::Topics(TopicsRequest::One(topic.to_owned(), answer))).await?;
    let seen = seen.into_iter().flatten().reduce(join_workers);
    Ok(seen.map(|seen| Published::of(&seen, usize::MAX, &shared.node.clock)))
}

pub(super) async fn describe(State(shared): SharedState, wanted: Parameters<OfTopic>) -> Answer<TopicValue> {
    let Some(topic) = wanted.ok().map(|Query(wanted)| wanted.topic).filter(|topic| valid_topic_name(topic)) else {
        let what = "write ?topic=TOPIC, with a percent-encoded topic name without wildcards";
        return Err(bad_request(what));
    };
    let stored = retained::read(&shared, topic.clone(), None, 1);
    let published = ask_nodes::<Option<Published>>(&shared, MemberQuestion::Topic(topic.clone()));
    let ((published, missing), mut page) = tokio::try_join!(published, stored)?;
    let stored = page.messages.pop();
    let published = published.into_iter().flatten().reduce(Published::join);
    let retained = |bytes_max| {
        let mut shown = show(stored.as_ref()?, None, bytes_max, &shared.node.clock);
        published.iter().for_each(|published| published.date(&mut shown));
        Some(shown)
    };
    let latest = published.as_ref().and_then(Published::unretained).cloned();
    let latest = latest.or_else(|| retained(SEEN_PAYLOAD_BYTES_MAX));
    let messages_per_second = rounded(published.as_ref().map_or(0.0, |published| published.messages_per_second));
    Ok(Json(TopicValue { topic, latest, retained: retained(usize::MAX), messages_per_second, missing }))
}
