//! Records as messages. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt_client::{Message, QoS};
use mqtt_model::protocol::{PropertiesBuilder, PropertyId, has_control_character, valid_topic_name};

use super::records::{PROPERTY_HEADERS, SOURCE_PROPERTY};
use crate::mapping::Value;

/// Bytes of a topic name, and of each part of a property.
const TEXT_BYTES_MAX: usize = u16::MAX as usize;

/// What a message gets besides the record's value and headers.
pub(crate) struct Route {
    pub topic_from_key: bool,
    pub prefix: String,
    pub retain: bool,
}

#[derive(Default)]
pub(super) struct Fetched<'a> {
    pub cluster: &'a str,
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
    pub key: Option<&'a [u8]>,
    pub value: &'a [u8],
    pub headers: Vec<(&'a [u8], &'a [u8])>,
}

impl Route {
    /// The error is the reason of a dead letter.
    pub(super) fn message(&self, record: &Fetched<'_>) -> Result<Message, String> {
        let Fetched { cluster, topic, partition, offset, key, value, headers } = record;
        let mut properties = PropertiesBuilder::new();
        for (name, value) in headers {
            let own =
                PROPERTY_HEADERS.iter().map(|(id, known)| (*id, known.as_bytes())).find(|(_, known)| known == name);
            // Of two headers with one name, the second stays a user property.
            let own = own.map(|(id, _)| id).filter(|id| properties.properties().iter().all(|(has, _)| has != *id));
            properties = match (own, text(value)) {
                (Some(id @ PropertyId::CorrelationData), _) if value.len() <= TEXT_BYTES_MAX => {
                    properties.binary(id, value)
                }
                (Some(id @ PropertyId::ContentType), Some(value)) => properties.text(id, value),
                (Some(id @ PropertyId::ResponseTopic), Some(value)) if valid_topic_name(value) => {
                    properties.text(id, value)
                }
                _ => with_user_property(properties, text(name).ok_or("the name of a header is not text")?, value)?,
            };
        }
        if let Some(key) = key.filter(|_| !self.topic_from_key) {
            properties = with_user_property(properties, "kafka-key", key)?;
        }
        let properties = with_user_property(properties, SOURCE_PROPERTY, format!("{cluster}/{topic}").as_bytes())?;
        let properties = properties.user("kafka-offset", &format!("{partition}/{offset}"));
        let message = Message::new(self.topic(record)?, value.to_vec(), QoS::AtLeastOnce);
        Ok(Message { retain: self.retain, properties: properties.into_raw().into(), ..message })
    }

    fn topic(&self, record: &Fetched<'_>) -> Result<String, String> {
        let name = match self.topic_from_key {
            true => text(record.key.ok_or("the record has no key")?).ok_or("the key is not text for a topic name")?,
            false => record.topic,
        };
        let topic = format!("{}{name}", self.prefix);
        // No producer of records is to speak for the broker or for a bridge.
        match valid_topic_name(&topic) && !topic.starts_with('$') && topic.len() <= TEXT_BYTES_MAX {
            true => Ok(topic),
            false => Err(format!("{} is not a topic name for a client", Value::Text(topic.into()))),
        }
    }
}

impl Fetched<'_> {
    /// Where it is, for people.
    pub(super) fn place(&self) -> String {
        format!("{}/{}/{}", self.topic, self.partition, self.offset)
    }
}

/// A value that is no text goes in Base64, and its name says so.
fn with_user_property(properties: PropertiesBuilder, name: &str, value: &[u8]) -> Result<PropertiesBuilder, String> {
    if let Some(value) = text(value) {
        return Ok(properties.user(name, value));
    }
    let (marked, encoded) = (format!("{name}.base64"), STANDARD.encode(value));
    match marked.len().max(encoded.len()) <= TEXT_BYTES_MAX {
        true => Ok(properties.user(&marked, &encoded)),
        false => Err(format!("{} has {} bytes, too many for a property", Value::Text(name.into()), value.len())),
    }
}

/// The bytes, if every client takes them as a string.
fn text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes)
        .ok()
        .filter(|_| bytes.len() <= TEXT_BYTES_MAX && !bytes.contains(&0) && !has_control_character(bytes))
}

#[cfg(test)]
mod tests {
    use mqtt_model::protocol::{Properties, PropertyValue};

    use super::*;

    fn route(topic_from_key: bool, prefix: &str) -> Route {
        Route { topic_from_key, prefix: prefix.to_owned(), retain: false }
    }

    #[test]
    fn headers_and_the_key_become_properties_also_if_they_are_no_text() {
        let headers = [("content-type", &b"a/b"[..]), ("content-type", b"c/d"), ("trace", b"\x00\x01")];
        let headers = headers.map(|(name, value)| (name.as_bytes(), value)).into();
        let record =
            Fetched { cluster: "east", topic: "orders", offset: 7, key: Some(b"k"), headers, ..Fetched::default() };
        let message = route(false, "erp/").message(&record).unwrap();
        let properties = Properties::built(&message.properties).iter().map(|(_, value)| match value {
            PropertyValue::Pair(name, value) => format!("{name}={value}"),
            other => format!("{other:?}"),
        });
        assert_eq!(message.topic, "erp/orders");
        assert_eq!(
            properties.collect::<Vec<_>>().join(" "),
            "Text(\"a/b\") content-type=c/d trace.base64=AAE= kafka-key=k kafka-source=east/orders kafka-offset=0/7"
        );
    }

    #[test]
    fn what_mqtt_cannot_carry_has_a_reason() {
        let long = vec![b'a'; TEXT_BYTES_MAX + 1];
        for (key, header, expected) in [
            (None, None, "the record has no key"),
            (Some(&b"\xff"[..]), None, "the key is not text"),
            (Some(&long), None, "the key is not text"),
            (Some(b""), None, "\"\" is not a topic name"),
            (Some(b"a/#"), None, "\"a/#\" is not a topic name"),
            (Some(b"$bridges/a"), None, "\"$bridges/a\" is not a topic name"),
            (Some(b"a"), Some((&b"\xff"[..], &b""[..])), "the name of a header is not text"),
            (Some(b"a"), Some((b"big", &long)), "\"big\" has 65536 bytes"),
        ] {
            let record = Fetched { key, headers: header.into_iter().collect(), ..Fetched::default() };
            let reason = route(true, "").message(&record).unwrap_err();
            assert!(reason.starts_with(expected), "{reason}");
        }
    }
}
