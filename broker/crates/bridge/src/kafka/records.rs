//! Messages as records. Pure.

use std::borrow::Cow;
use std::io::Write as _;
use std::ops::Range;

use mqtt_model::protocol::{Properties, PropertyId, PropertyValue};

use super::limits::TOPIC_NAME_BYTES_MAX;
use crate::mapping::{Expression, Message, Value, json, time};

/// The header that every record has.
const ID_HEADER: &str = "mqtt-id";
/// The headers of the properties that are no user properties.
pub(super) const PROPERTY_HEADERS: [(PropertyId, &str); 3] = [
    (PropertyId::ContentType, "content-type"),
    (PropertyId::ResponseTopic, "mqtt-response-topic"),
    (PropertyId::CorrelationData, "mqtt-correlation-data"),
];
/// The user property in which an inbound bridge names the origin of a message, as `CLUSTER/TOPIC`.
pub(super) const SOURCE_PROPERTY: &str = "kafka-source";

/// What each part of a record gets. `None` is the default.
pub(crate) struct Mapping {
    pub topic: Topic,
    pub key: Option<Expression>,
    pub value: Option<Expression>,
    pub headers: Option<Vec<(String, Expression)>>,
    /// `None` for at least once.
    pub positions_topic: Option<String>,
}

pub(crate) enum Topic {
    Named(String),
    Computed(Expression),
}

/// The records of a batch, in one buffer.
#[derive(Default)]
pub(super) struct Records {
    bytes: Vec<u8>,
    texts: String,
    headers: Vec<(Range<usize>, Range<usize>)>,
    spans: Vec<Spans>,
}

struct Spans {
    topic: Range<usize>,
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    headers: Range<usize>,
}

pub(super) struct Record<'a> {
    pub topic: &'a str,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    records: &'a Records,
    headers: Range<usize>,
}

pub(crate) fn check_topic_name(name: &str) -> Result<(), String> {
    let has_letters = name.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"._-".contains(&letter));
    // Kafka's own topics begin with two underscores.
    let is_reserved = ["", ".", ".."].contains(&name) || name.starts_with("__");
    match has_letters && name.len() <= TOPIC_NAME_BYTES_MAX && !is_reserved {
        true => Ok(()),
        false => Err(format!(
            "{} is not a name for a Kafka topic, which has up to {TOPIC_NAME_BYTES_MAX} letters, digits, `.`, `_` and `-`",
            Value::Text(name.into())
        )),
    }
}

impl Topic {
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Topic::Named(name) => Some(name),
            Topic::Computed(_) => None,
        }
    }
}

impl Mapping {
    fn topic_of<'a, 'm: 'a>(&'a self, message: &Message<'m>) -> Result<Cow<'a, str>, String> {
        let name = match &self.topic {
            Topic::Named(name) => return Ok(name.into()),
            Topic::Computed(expression) => match expression.evaluate(message)? {
                Value::Text(name) | Value::Number(name) => name,
                Value::Document(name) => name.into(),
                other => return Err(format!("{other} is not text")),
            },
        };
        check_topic_name(&name)?;
        match Some(name.as_ref()) == self.positions_topic.as_deref() {
            true => Err(format!("{name} is the topic of the positions")),
            false => Ok(name),
        }
    }
}

impl Records {
    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len() + self.texts.len()
    }

    pub(super) fn get(&self, index: usize) -> Record<'_> {
        let Spans { topic, key, value, headers } = &self.spans[index];
        let [key, value] = [key, value].map(|span| span.clone().map(|span| &self.bytes[span]));
        Record { topic: &self.texts[topic.clone()], key, value, records: self, headers: headers.clone() }
    }

    /// Adds the records of a message, or none of them. False: it has none.
    pub(super) fn push(&mut self, mapping: &Mapping, cluster: &str, message: &Message<'_>) -> Result<bool, String> {
        let (count, bytes, texts, headers) = (self.len(), self.bytes.len(), self.texts.len(), self.headers.len());
        let pushed = message.for_each_element(|message| {
            self.push_one(mapping, cluster, message).map(|()| self.bytes() - bytes - texts)
        });
        if pushed.is_err() {
            self.spans.truncate(count);
            self.bytes.truncate(bytes);
            self.texts.truncate(texts);
            self.headers.truncate(headers);
        }
        pushed.map(|()| self.len() > count)
    }

    /// Adds nothing if the message has come from the same topic of `cluster`, and would circle for ever.
    fn push_one(&mut self, mapping: &Mapping, cluster: &str, message: &Message<'_>) -> Result<(), String> {
        let topic = mapping.topic_of(message).map_err(|error| format!("topicFrom: {error}"))?;
        if has_come_from(message, cluster, &topic) {
            return Ok(());
        }
        let (entry, first_header) = (message.entry, self.headers.len());
        let key = self.part(mapping.key.as_ref(), entry.topic.as_bytes(), message);
        let key = key.map_err(|error| format!("key: {error}"))?;
        let value =
            self.part(mapping.value.as_ref(), message.whole_element()?.map_or(entry.payload, str::as_bytes), message);
        let value = value.map_err(|error| format!("value: {error}"))?;
        match &mapping.headers {
            None => self.push_properties(Properties::built(entry.properties)),
            Some(headers) => {
                for (name, expression) in headers {
                    let value = expression.evaluate(message).map_err(|error| format!("header {name}: {error}"))?;
                    bytes_of(&value).inspect(|value| self.push_header(name, value));
                }
            }
        }
        // Consumers take the last header of a name, so a user property cannot pass for the id.
        let (name, start) = (self.push_text(ID_HEADER), self.bytes.len());
        _ = write!(self.bytes, "{}", entry.id());
        if message.element().is_some() {
            _ = write!(self.bytes, "/{}", message.element_index());
        }
        self.headers.push((name, start..self.bytes.len()));
        let topic = self.push_text(&topic);
        self.spans.push(Spans { topic, key, value, headers: first_header..self.headers.len() });
        Ok(())
    }

    fn part(
        &mut self,
        expression: Option<&Expression>,
        default: &[u8],
        message: &Message<'_>,
    ) -> Result<Option<Range<usize>>, String> {
        Ok(match expression {
            None => Some(self.push_bytes(default)),
            Some(expression) => bytes_of(&expression.evaluate(message)?).map(|bytes| self.push_bytes(&bytes)),
        })
    }

    fn push_properties(&mut self, properties: Properties<'_>) {
        for (id, value) in properties.iter() {
            match (value, PROPERTY_HEADERS.iter().find(|(known, _)| *known == id)) {
                (PropertyValue::Pair(name, value), _) => self.push_header(name, value.as_bytes()),
                (PropertyValue::Text(value), Some((_, name))) => self.push_header(name, value.as_bytes()),
                (PropertyValue::Binary(value), Some((_, name))) => self.push_header(name, value),
                _ => {}
            }
        }
    }

    fn push_header(&mut self, name: &str, value: &[u8]) {
        let header = (self.push_text(name), self.push_bytes(value));
        self.headers.push(header);
    }

    fn push_bytes(&mut self, bytes: &[u8]) -> Range<usize> {
        self.bytes.extend_from_slice(bytes);
        self.bytes.len() - bytes.len()..self.bytes.len()
    }

    fn push_text(&mut self, text: &str) -> Range<usize> {
        self.texts.push_str(text);
        self.texts.len() - text.len()..self.texts.len()
    }
}

impl<'a> Record<'a> {
    pub(super) fn headers(&self) -> impl ExactSizeIterator<Item = (&'a str, &'a [u8])> + use<'a> {
        let Records { bytes, texts, headers, .. } = self.records;
        headers[self.headers.clone()].iter().map(|(name, value)| (&texts[name.clone()], &bytes[value.clone()]))
    }

    pub(super) fn bytes(&self) -> usize {
        let of_headers: usize = self.headers().map(|(name, value)| name.len() + value.len()).sum();
        self.key.map_or(0, <[u8]>::len) + self.value.map_or(0, <[u8]>::len) + of_headers
    }

    /// As JSON, without the id. Bytes that are no text are in Base64.
    pub(super) fn preview(&self) -> String {
        let show = |bytes: &[u8]| match str::from_utf8(bytes) {
            Ok(text) => json::string(text),
            Err(_) => json::object([("base64", Value::Bytes(bytes.into()).to_json())]),
        };
        let [key, value] = [self.key, self.value].map(|bytes| bytes.map_or("null".to_owned(), show));
        let headers = self.headers().take(self.headers.len() - 1).map(|(name, value)| (name, show(value)));
        let topic = json::string(self.topic);
        json::object([("topic", topic), ("key", key), ("value", value), ("headers", json::object(headers))])
    }
}

fn has_come_from(message: &Message<'_>, cluster: &str, topic: &str) -> bool {
    let is_source = |source: &str| source.rsplit_once('/') == Some((cluster, topic));
    let client_id = message.entry.client_id;
    client_id.starts_with("bridge-")
        && client_id.ends_with("-in")
        && Properties::built(message.entry.properties).user_values(SOURCE_PROPERTY).any(is_source)
}

/// Texts and bytes as they are, a time in RFC 3339, and all else as JSON.
fn bytes_of<'a>(value: &'a Value<'_>) -> Option<Cow<'a, [u8]>> {
    Some(match value {
        Value::Null => return None,
        Value::Bool(truth) => truth.to_string().into_bytes().into(),
        Value::Number(text) | Value::Text(text) | Value::Json(text) => text.as_bytes().into(),
        Value::Document(text) => text.as_bytes().into(),
        Value::Bytes(bytes) => bytes.as_ref().into(),
        Value::Time(at) => time::to_text(*at).into_bytes().into(),
        Value::Times(_) => value.to_json().into_owned().into_bytes().into(),
    })
}

#[cfg(test)]
mod tests;
