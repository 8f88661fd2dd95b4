//! The parameters of a CONNECT, and the checks that it must pass.

use bytes::Bytes;
use mqtt_auth::is_bridge_state;
use mqtt_auth::limits::ClientLimits;
use mqtt_model::identity::{ClientId, Principal};
use mqtt_model::message::{Message, MessageFields};
use mqtt_model::protocol::{Connect, Explained, PropertyId, ReasonCode, ReasonString, Version};
use mqtt_shard::Will;
use mqtt_shard::limits::CLIENT_ID_BYTES_MAX;

use super::ConnectParams;

/// The parameters of a CONNECT that waits for its shard.
#[derive(Clone, Debug)]
pub(crate) struct Opening {
    /// The parameters of the session, except for the epoch and `persistent`, which depend on the shard's answer.
    pub params: ConnectParams,
    /// Keep Alive in seconds; 0 for none.
    pub keep_alive_seconds: u16,
    /// The broker has lowered the Keep Alive and must tell the client ([MQTT-3.1.2-21]).
    pub keep_alive_lowered: bool,
    /// The client has asked for problem information itself, instead of leaving it at the default.
    pub asks_about_problems: bool,
}

/// Refuses a CONNECT that asks for something the broker does not offer.
///
/// # Errors
/// The reason code and Reason String for CONNACK.
pub(crate) fn check(connect: &Connect<'_>) -> Result<(), Explained> {
    // [MQTT-3.1.3-8] of 3.1.1: a client without a client id must ask for a clean session.
    let nameless = connect.client_id.is_empty() && connect.version < Version::V5 && !connect.clean_start;
    if nameless || connect.client_id.len() > CLIENT_ID_BYTES_MAX {
        let words = ReasonString::with("a client id has at most {} bytes", CLIENT_ID_BYTES_MAX as u64);
        return Err(ReasonCode::CLIENT_IDENTIFIER_NOT_VALID.with_reason(words));
    }
    Ok(())
}

/// The client's Maximum Packet Size, in bytes.
pub(crate) fn packet_bytes_max(connect: &Connect<'_>) -> u32 {
    connect.properties.int(PropertyId::MaximumPacketSize).unwrap_or(u32::MAX)
}

/// The parameters of an acceptable CONNECT, within `limits`.
pub(crate) fn opening(connect: &Connect<'_>, client_id: ClientId, limits: &ClientLimits) -> Opening {
    let properties = &connect.properties;
    let session_expiry_seconds = match (connect.version, connect.clean_start) {
        (Version::V5, _) => properties.int(PropertyId::SessionExpiryInterval).unwrap_or(0),
        (_, true) => 0,
        (_, false) => u32::MAX,
    };
    // Clients before 5.0 cannot be told, so they keep their Keep Alive.
    let (asked, bound) = (connect.keep_alive_seconds, limits.keep_alive_seconds_max);
    let keep_alive_lowered = connect.version == Version::V5 && bound > 0 && (asked == 0 || asked > bound);
    let receive_maximum = properties.int(PropertyId::ReceiveMaximum);
    let receive_maximum = receive_maximum.map_or(u16::MAX, |maximum| maximum as u16);
    // Without Clean Start, a client repeats its unacknowledged messages even if the broker keeps no session.
    let may_repeat = session_expiry_seconds > 0 || !connect.clean_start;
    let params = ConnectParams {
        client_id,
        is_assigned: connect.client_id.is_empty(),
        clean_start: connect.clean_start,
        epoch: 0,
        persistent: false,
        has_will_delay: connect.will.is_some_and(|will| will.properties.int(PropertyId::WillDelayInterval) > Some(0)),
        awaits_wills: false,
        has_known_routes: false,
        version: connect.version,
        bridge: connect.bridge,
        is_edge: connect.bridge || connect.will.is_some_and(|will| is_bridge_state(connect.client_id, will.topic)),
        receive_maximum: receive_maximum.min(limits.in_flight_max),
        packet_bytes_max: packet_bytes_max(connect),
        wants_reason_strings: properties.int(PropertyId::RequestProblemInformation) != Some(0),
        session_expiry_seconds,
        aliases_in_max: if may_repeat { limits.persistent_topic_aliases_max } else { limits.topic_aliases_max },
        aliases_out_max: properties
            .int(PropertyId::TopicAliasMaximum)
            .map_or(0, |maximum| limits.topic_aliases_max.min(maximum as u16)),
    };
    let keep_alive_seconds = if keep_alive_lowered { bound } else { asked };
    let asks_about_problems = properties.int(PropertyId::RequestProblemInformation) == Some(1);
    Opening { params, keep_alive_seconds, keep_alive_lowered, asks_about_problems }
}

/// The will, for the shard to store.
pub(crate) fn will(connect: &Connect<'_>, client_id: &ClientId, author: Principal) -> Option<Will> {
    let will = connect.will?;
    let mut properties = Vec::new();
    will.properties.forwarded_into(&mut properties);
    Some(Will {
        message: Message::new(MessageFields {
            topic: will.topic.into(),
            payload: Bytes::copy_from_slice(will.payload),
            qos: will.qos,
            retain: will.retain,
            properties: properties.into(),
            // The expiry counts from the publication, so the shard sets it then.
            expires_at_ms: None,
            publisher: client_id.clone(),
            author: author.user.clone().filter(|_| will.retain),
            recipient: None,
            serial: 0,
        }),
        delay_seconds: will.properties.int(PropertyId::WillDelayInterval).unwrap_or(0),
        expiry_seconds: will.properties.int(PropertyId::MessageExpiryInterval),
        author,
    })
}
