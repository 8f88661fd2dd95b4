//! A message as the API shows it.

use mqtt_admin_api::message::{Message as ShownMessage, MessageProperties, Payload};
use mqtt_model::message::Message;
use mqtt_runtime::clock::Clock;

/// Shows at most `bytes_max` of the payload. `at_ms` is when the message arrived or was stored, in milliseconds since the Unix epoch.
pub(super) fn show(message: &Message, at_ms: Option<u64>, bytes_max: usize, clock: &Clock) -> ShownMessage {
    ShownMessage {
        topic: message.topic.to_string(),
        qos: message.qos as u8,
        retain: message.retain,
        publisher: message.publisher.to_string(),
        at_ms,
        expires_at_ms: message.expires_at_ms.map(|at_ms| clock.wall_at_ms(at_ms)),
        payload: Payload::of(&message.payload, bytes_max),
        truncated: message.payload.len() > bytes_max,
        properties: MessageProperties::of(&message.properties),
    }
}
