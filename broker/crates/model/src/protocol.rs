//! The packets of MQTT 3.1, 3.1.1 and 5.0: decoding and encoding.
//!
//! Decoding copies nothing: a [`Packet`] borrows from the buffer. `session` decides what a packet means and whether its
//! sender may send it now. Both directions use the same types, so a decoded packet can be encoded to the same bytes.

mod decode;
mod encode;
mod explain;
mod packet;
mod properties;
mod publish;
mod reader;
mod reason;
mod text;

#[cfg(test)]
mod tests;

pub use decode::{Frame, Glimpse, decode, frame, glimpse};
pub use explain::{Explained, ReasonString, encode_explained, encode_with_text};
pub use packet::{
    Acknowledgement, Auth, ConnAck, Connect, Disconnect, Packet, PacketType, Publish, SubAck, Subscribe,
    SubscribeFilters, Unsubscribe, UnsubscribeFilters, Version, WillView,
};
pub use properties::{Properties, PropertiesBuilder, PropertyId, PropertyValue};
pub use publish::{PublishLayout, PublishParts, encode_publish};
pub use reason::{ProtocolError, ReasonCode, connack_code_v3};
pub use text::{Filter, has_control_character, is_control_character, parse_filter, valid_topic_name};
