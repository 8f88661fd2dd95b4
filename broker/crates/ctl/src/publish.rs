//! `mqtt-broker ctl publish`: publishes a message by the admin API.

use std::io::Read as _;

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_model::protocol::ReasonCode;
use serde_json::{Value, json};

use super::answer;
use super::table::printable;
use crate::admin_client::AdminClient;
use crate::flags::{CtlArguments, PublishArguments, PublishQuestion};
use mqtt_cluster::limits::LARGEST_PACKET_BYTES;

/// Returns what is to be printed.
pub(super) fn ask(asked: &CtlArguments, broker: &AdminClient, question: &PublishQuestion) -> Result<String> {
    let PublishQuestion::Publish(wanted) = question;
    let published = broker.ask("POST", "/api/v1/publish", &body(wanted)?)?;
    Ok(answer(asked, &published, |published| {
        let is_unwanted = published["reason_code"] == ReasonCode::NO_MATCHING_SUBSCRIBERS.0;
        let remark = if is_unwanted { "; nobody has subscribed to it" } else { "" };
        format!("published to {}{remark}\n", printable(&wanted.topic))
    }))
}

/// The given payload, or else standard input.
pub(super) fn payload(given: Option<&str>) -> Result<Vec<u8>> {
    if let Some(given) = given {
        return Ok(given.into());
    }
    let mut payload = Vec::new();
    std::io::stdin().lock().take(LARGEST_PACKET_BYTES as u64 + 1).read_to_end(&mut payload)?;
    ensure!(
        payload.len() <= LARGEST_PACKET_BYTES,
        "standard input goes on beyond the limit of {LARGEST_PACKET_BYTES} bytes; publish less"
    );
    Ok(payload)
}

fn body(wanted: &PublishArguments) -> Result<Value> {
    let pairs = wanted.user_property.iter().map(|(name, value)| json!({ "name": name, "value": value }));
    Ok(json!({
        "topic": wanted.topic,
        "payload_base64": BASE64_STANDARD.encode(payload(wanted.payload.as_deref())?),
        "qos": wanted.qos,
        "retain": wanted.retain,
        "expiry_seconds": wanted.expiry_seconds,
        "properties": {
            "content_type": wanted.content_type,
            "response_topic": wanted.response_topic,
            "correlation_data_base64": wanted.correlation_data.as_ref().map(|data| BASE64_STANDARD.encode(data)),
            "user_properties": pairs.collect::<Vec<_>>(),
        },
    }))
}
