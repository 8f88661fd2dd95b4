//! The identity of a message, which stays when it moves, and the user properties in which members get it.

use std::sync::Arc;

use mqtt_model::message::{MessageFields, MessageView};
use mqtt_model::protocol::{Properties, PropertiesBuilder, PropertyValue};

use super::address::MessageId;

/// The names of id, time, publisher, attempt, and the reason of a dead letter.
const NAMES: [&str; 5] = ["queue-message-id", "queue-stored-at-ms", "queue-publisher", "queue-attempt", "queue-reason"];

/// Separates the address of a partition from the reason for which a reader has rejected the message. An origin follows the reason, which
/// has no null character.
const REASON_SEPARATOR: &str = "\0w";

/// Separates the address of a partition from an origin. No name of a queue or group has a null character.
const SEPARATOR: &str = "\0o";

/// The id and the time that a message got in its first queue. From cluster version 5 on, one that has moved has them at the end of its
/// recipient, which no client can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The id in that queue.
    pub id: MessageId,
    /// When that queue stored it.
    pub stored_at_ms: u64,
}

impl Origin {
    /// The origin in a recipient, if it has one.
    pub fn parse(recipient: &str) -> Option<Origin> {
        let (id, stored_at_ms) = recipient.split_once(SEPARATOR)?.1.split_once('/')?;
        Some(Origin { id: MessageId::parse(id)?, stored_at_ms: stored_at_ms.parse().ok()? })
    }

    /// An address, followed by the origin if there is one.
    pub(crate) fn append(origin: Option<Origin>, address: Arc<str>) -> Arc<str> {
        match origin {
            Some(Origin { id, stored_at_ms }) => format!("{address}{SEPARATOR}{id}/{stored_at_ms}").into(),
            None => address,
        }
    }

    /// The origin of a message that is stored with this id and time.
    pub(super) fn of(message: &MessageFields, id: MessageId, stored_at_ms: u64) -> Origin {
        Origin::of_recipient(message.recipient.as_deref(), id, stored_at_ms)
    }

    /// The same for a message with this recipient.
    pub(super) fn of_recipient(recipient: Option<&str>, id: MessageId, stored_at_ms: u64) -> Origin {
        recipient.and_then(Origin::parse).unwrap_or(Origin { id, stored_at_ms })
    }
}

/// An address, followed by the reason if there is one.
pub(crate) fn append_reason(reason: Option<&str>, address: Arc<str>) -> Arc<str> {
    reason.map_or(address.clone(), |reason| format!("{address}{REASON_SEPARATOR}{reason}").into())
}

/// The reason in a recipient, if it has one.
pub(crate) fn reason_in(recipient: &str) -> Option<&str> {
    recipient.split_once(REASON_SEPARATOR)?.1.split('\0').next()
}

/// The properties of a message with these user properties, and without those of the same names that its publisher has sent.
pub(super) fn properties_with_metadata(message: &MessageView<'_>, origin: Origin, attempt: u16) -> Vec<u8> {
    let mut properties = PropertiesBuilder::new();
    for (id, value) in Properties::built(message.properties).iter() {
        properties = match value {
            PropertyValue::Pair(name, _) if NAMES.contains(&name) => properties,
            value => properties.value(id, value),
        };
    }
    let values: [&str; 4] =
        [&origin.id.to_string(), &origin.stored_at_ms.to_string(), message.publisher, &attempt.to_string()];
    let values = values.into_iter().chain(message.recipient.and_then(reason_in));
    let properties =
        NAMES.into_iter().zip(values).fold(properties, |properties, (name, value)| properties.user(name, value));
    properties.into_raw()
}
