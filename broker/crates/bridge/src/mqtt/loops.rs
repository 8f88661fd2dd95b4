//! The user properties by which a message does not go round in circles. Pure.
//!
//! A responder may copy the properties of a request into its answer, and all sites of a fleet may have the same URLs. Neither may cost a
//! message, so a mark counts only together with the publisher or with the payload.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use mqtt_model::protocol::{Properties, PropertiesBuilder, PropertyValue};

/// An inbound bridge names the broker from which it has a message. No outbound bridge sends it back there, whatever the version of MQTT.
const ORIGIN: &str = "mqtt-bridge-from";
/// An outbound bridge adds a hash of itself and the payload, and does not carry a message that comes back with it. It needs 5.0.
const PASSAGE: &str = "mqtt-bridge-via";

pub(super) struct Marks {
    /// The encoded property [`ORIGIN`].
    origin: Vec<u8>,
    remote_url: String,
    /// It has hashed what tells this bridge from others.
    identity: DefaultHasher,
}

impl Marks {
    pub(super) fn new(local_url: &str, remote_url: &str, client_id: &str) -> Marks {
        let mut identity = DefaultHasher::new();
        (local_url, remote_url, client_id).hash(&mut identity);
        let origin = PropertiesBuilder::new().user(ORIGIN, remote_url).into_raw();
        Marks { origin, remote_url: remote_url.to_owned(), identity }
    }

    /// The properties with which a message of the queue goes out. `None`: it has been at the other broker.
    pub(super) fn outbound(&self, publisher: &str, properties: Properties<'_>, payload: &[u8]) -> Option<Vec<u8>> {
        let is_inbound = publisher.starts_with("bridge-") && publisher.ends_with("-in");
        if is_inbound && self.has_come_in(properties) {
            return None;
        }
        let passage = self.passage(payload);
        if properties.user_values(PASSAGE).any(|value| value == passage) {
            return None;
        }
        // Mosquitto and its clients close the connection for a control character.
        let mut marked = match properties.have_control_character() {
            true => properties.without_control_characters(),
            false => properties.raw().to_vec(),
        };
        marked.extend_from_slice(PropertiesBuilder::new().user(PASSAGE, &passage).raw());
        Some(marked)
    }

    /// The properties with which a message of the other broker comes in. `None`: this bridge has sent it.
    pub(super) fn inbound(&self, properties: Properties<'_>, payload: &[u8]) -> Option<Vec<u8>> {
        let mut passages = properties.user_values(PASSAGE).peekable();
        if passages.peek().is_some() {
            let own = self.passage(payload);
            if passages.any(|value| value == own) {
                return None;
            }
        }
        let mut marked = Vec::with_capacity(properties.raw().len() + self.origin.len());
        properties.forwarded_into(&mut marked);
        marked.extend_from_slice(&self.origin);
        Some(marked)
    }

    /// Whether a bridge has brought a message from the other broker.
    pub(super) fn has_come_in(&self, properties: Properties<'_>) -> bool {
        properties.user_values(ORIGIN).last() == Some(&self.remote_url)
    }

    /// The properties without the marks of this bridge, for a retained message that goes back to a broker that has lost it.
    pub(super) fn removed(&self, properties: Properties<'_>, payload: &[u8]) -> Vec<u8> {
        let passage = self.passage(payload);
        let rest = properties.iter().fold(PropertiesBuilder::new(), |all, property| match property {
            (_, PropertyValue::Pair(ORIGIN, value)) if value == self.remote_url => all,
            (_, PropertyValue::Pair(PASSAGE, value)) if value == passage => all,
            (id, value) => all.value(id, value),
        });
        rest.into_raw()
    }

    fn passage(&self, payload: &[u8]) -> String {
        let mut hasher = self.identity.clone();
        hasher.write(payload);
        format!("{:016x}", hasher.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_comes_back_stops_and_no_other_does() {
        let site = |client_id| Marks::new("mqtt://127.0.0.1:1883", "mqtts://hub:8883", client_id);
        let (north, south) = (site("north"), site("south"));
        let sent = north.outbound("oven", Properties::default(), b"21").unwrap();
        let sent = Properties::built(&sent);
        assert_eq!((north.inbound(sent, b"21"), north.outbound("ring", sent, b"21")), (None, None));
        assert!(north.inbound(sent, b"an answer with the properties of the request").is_some());

        let arrived = south.inbound(sent, b"21").expect("another site has the same URLs");
        let arrived = Properties::built(&arrived);
        assert_eq!(site("south-up").outbound("bridge-down-in", arrived, b"21"), None);
        assert!(south.outbound("responder", arrived, b"an answer").is_some());
        let onward = Marks::new("mqtt://127.0.0.1:1883", "mqtts://archive:8883", "south");
        assert!(onward.outbound("bridge-down-in", arrived, b"21").is_some());
    }
}
