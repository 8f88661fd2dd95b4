//! A message as the API shows it.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mqtt_admin_api::message::MessageProperties;
use mqtt_model::message::Message;
use mqtt_runtime::clock::Clock;
use serde::Serialize;

/// The schema `Message`.
#[derive(Debug, Serialize)]
pub(super) struct ShownMessage {
    pub topic: Arc<str>,
    pub qos: u8,
    pub retain: bool,
    pub publisher: Arc<str>,
    /// When it arrived or was stored, in milliseconds since the Unix epoch.
    pub at_ms: Option<u64>,
    pub expires_at_ms: Option<u64>,
    #[serde(flatten)]
    pub payload: ShownPayload,
    pub truncated: bool,
    pub properties: MessageProperties,
}

impl ShownMessage {
    /// Shows at most `bytes_max` of the payload.
    pub(super) fn of(message: &Message, at_ms: Option<u64>, bytes_max: usize, clock: &Clock) -> ShownMessage {
        ShownMessage {
            topic: message.topic.clone(),
            qos: message.qos as u8,
            retain: message.retain,
            publisher: message.publisher.clone(),
            at_ms,
            expires_at_ms: message.expires_at_ms.map(|at_ms| clock.wall_at_ms(at_ms)),
            payload: ShownPayload::of(&message.payload, bytes_max),
            truncated: message.payload.len() > bytes_max,
            properties: MessageProperties::of(&message.properties),
        }
    }
}

/// A payload as text if it is text, and otherwise in base64.
#[derive(Debug, Serialize)]
pub(super) struct ShownPayload {
    pub payload_bytes: usize,
    pub payload: Option<String>,
    pub payload_base64: Option<String>,
}

impl ShownPayload {
    pub(super) fn of(payload: &[u8], bytes_max: usize) -> ShownPayload {
        let shown = &payload[..payload.len().min(bytes_max)];
        let text = match str::from_utf8(shown) {
            // The cut went through a character.
            Err(error) if error.error_len().is_none() && shown.len() < payload.len() => {
                str::from_utf8(&shown[..error.valid_up_to()]).ok()
            }
            text => text.ok(),
        };
        // JSON needs six bytes for most control characters.
        let text = text.filter(|text| text.bytes().all(|byte| byte >= b' ' || b"\t\n\r".contains(&byte)));
        ShownPayload {
            payload_bytes: payload.len(),
            payload: text.map(str::to_owned),
            payload_base64: text.is_none().then(|| BASE64_STANDARD.encode(shown)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_that_is_cut_within_a_character_stays_text() {
        let shown = ShownPayload::of("aü".as_bytes(), 2);
        assert_eq!((shown.payload_bytes, shown.payload.as_deref()), (3, Some("a")));
        assert_eq!(ShownPayload::of(b"a\xc3", 2).payload_base64.as_deref(), Some("YcM="));
    }
}
