//! `POST` and `PATCH /api/v1/retained`: store retained messages without publishing them. They have no publisher, so no rule withholds
//! them.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::join_all;
use mqtt_admin_api::retained::{AddedRetained, NewRetained, RetainedBatch};
use mqtt_cluster::node::api::ClusterRequest;
use mqtt_model::message::{Message, MessageFields, QoS};
use mqtt_model::protocol::{Packet, Properties, Publish, Version, decode, valid_topic_name};

use crate::limits::{ADMIN_PAGE_MAX, LARGEST_PACKET_BYTES};
use crate::members::ask_cluster;
use crate::{Answer, Shared, SharedState, large_bodies, refuse, unavailable};

pub(crate) async fn replace(State(shared): SharedState, body: Bytes) -> Result<StatusCode, Response> {
    store(&shared, body, true).await.map(|_| StatusCode::NO_CONTENT)
}

pub(crate) async fn add(State(shared): SharedState, body: Bytes) -> Answer<AddedRetained> {
    store(&shared, body, false).await.map(|kept| Json(AddedRetained { kept }))
}

/// Returns how many topics have kept their messages.
async fn store(shared: &Shared, body: Bytes, replaces: bool) -> Result<usize, Response> {
    let Some(now_ms) = shared.node.clock.known_cluster_ms().filter(|_| shared.node.cluster.status.borrow().serving)
    else {
        return Err(unavailable("this node is not ready; `GET /readyz` says why"));
    };
    let messages = messages(&body, now_ms).map_err(|what| refuse(StatusCode::UNPROCESSABLE_ENTITY, &what))?;
    drop(body);
    let retain = |message: &Message| {
        let message = message.clone();
        ask_cluster(shared, move |answer| ClusterRequest::Retain { message, replaces, answer })
    };
    let answers = join_all(messages.iter().map(retain)).await;
    let Some(first) = answers.iter().position(Result::is_err) else {
        return Ok(answers.iter().filter(|answer| matches!(answer, Ok(false))).count());
    };
    let what = format!(
        "{} of {} messages are not stored, among them that of {:?}: a shard has no leader, or no room; see `mqtt-broker ctl status`, \
         queues.per_shard.retained_messages_max and retained_bytes_max",
        answers.iter().filter(|answer| answer.is_err()).count(),
        messages.len(),
        messages[first].topic
    );
    Err(unavailable(&what))
}

/// The messages of a body, if all are valid.
fn messages(body: &[u8], now_ms: u64) -> Result<Vec<Message>, String> {
    let RetainedBatch { retained } = large_bodies::json(body).map_err(|error| {
        format!(r#"the body is not a list of messages: {error}; send {{"retained": [{{"topic": "a", "payload": "BASE64", "qos": 1}}]}}"#)
    })?;
    if retained.len() > ADMIN_PAGE_MAX {
        return Err(format!("the body has {} messages; send at most {ADMIN_PAGE_MAX} at a time", retained.len()));
    }
    let checked = |(index, given)| message(given, now_ms).map_err(|what| format!("retained[{index}]: {what}"));
    retained.into_iter().enumerate().map(checked).collect()
}

fn message(given: NewRetained, now_ms: u64) -> Result<Message, String> {
    let topic = given.topic.as_str();
    if !valid_topic_name(topic) || topic.len() > usize::from(u16::MAX) || topic.split('/').next() == Some("$SYS") {
        return Err("the topic is invalid; write a topic name without wildcards, outside of $SYS".to_owned());
    }
    let qos = QoS::from_bits(given.qos).ok_or_else(|| format!("qos is {}; write 0, 1 or 2", given.qos))?;
    let bytes =
        |name: &str, text: &str| STANDARD.decode(text).map_err(|error| format!("{name} is not base64: {error}"));
    let (payload, raw) = (bytes("payload", &given.payload)?, bytes("properties", &given.properties)?);
    if payload.is_empty() {
        return Err("the payload is empty; DELETE /api/v1/retained/TOPIC deletes a message".to_owned());
    }
    let size = topic.len() + raw.len() + payload.len();
    if size > LARGEST_PACKET_BYTES {
        return Err(format!("the message has {size} bytes, more than the limit of {LARGEST_PACKET_BYTES}"));
    }
    // Subscribers get these bytes, so they pass the checks of a client's PUBLISH.
    let (mut packet, properties) = (Vec::new(), Properties::built(&raw));
    Packet::Publish(Publish { dup: false, qos, retain: true, topic, packet_id: 1, properties, payload: &[] })
        .encode(Version::V5, &mut packet);
    decode(&packet, Version::V5, usize::MAX).map_err(|error| format!("the topic or a property is invalid: {error}"))?;
    let mut forwarded = Vec::new();
    properties.forwarded_into(&mut forwarded);
    if forwarded != raw {
        return Err(
            "properties has a topic alias, a subscription identifier or an expiry; write expiry_seconds".to_owned()
        );
    }
    Ok(Message::new(MessageFields {
        topic: topic.into(),
        payload: payload.into(),
        qos,
        retain: true,
        properties: raw.into(),
        expires_at_ms: given.expiry_seconds.map(|seconds| now_ms + u64::from(seconds) * 1000),
        ..MessageFields::default()
    }))
}
