//! A message as expressions see it: its variables, and its payload as text and as JSON.

use std::borrow::Cow;
use std::cell::{Cell, OnceCell};

use chrono::DateTime;
use mqtt_model::protocol::{Properties, PropertyId, PropertyValue};
use mqtt_pages::Entry;

use super::Expression;
use super::json::{self, Members};
use super::value::{Value, quoted};
use crate::limits::{ELEMENTS_GROWTH_MAX, ELEMENTS_MAX, OUTPUT_BYTES_MAX};

pub(crate) struct Message<'a> {
    pub entry: &'a Entry<'a>,
    text: Option<&'a str>,
    /// The first level of the payload, which most expressions of a message share.
    members: OnceCell<Result<Members<'a>, String>>,
    each: Option<&'a Expression>,
    /// The index and the JSON of the element that is being mapped.
    element: Cell<Option<(usize, &'a str)>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Variable {
    Topic,
    Levels,
    Payload,
    Text,
    Json,
    Properties,
    ContentType,
    ResponseTopic,
    CorrelationData,
    Id,
    Time,
    ClientId,
    User,
    Qos,
    Retain,
    Item,
    Index,
}

pub(super) const VARIABLES: [(&str, Variable); 17] = [
    ("topic", Variable::Topic),
    ("levels", Variable::Levels),
    ("payload", Variable::Payload),
    ("text", Variable::Text),
    ("json", Variable::Json),
    ("properties", Variable::Properties),
    ("contentType", Variable::ContentType),
    ("responseTopic", Variable::ResponseTopic),
    ("correlationData", Variable::CorrelationData),
    ("id", Variable::Id),
    ("time", Variable::Time),
    ("clientId", Variable::ClientId),
    ("user", Variable::User),
    ("qos", Variable::Qos),
    ("retain", Variable::Retain),
    ("item", Variable::Item),
    ("index", Variable::Index),
];

/// A payload in UTF-8, or in UTF-16 with a byte order mark, without that mark and without NULs and line breaks at its end.
pub(crate) fn text_of(payload: &[u8]) -> Option<Cow<'_, str>> {
    fn trimmed(text: &str) -> &str {
        text.trim_start_matches('\u{feff}').trim_end_matches(['\0', '\r', '\n'])
    }
    let unit = match payload {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return str::from_utf8(payload).ok().map(|text| trimmed(text).into()),
    };
    let (pairs, []) = payload.as_chunks() else { return None };
    let text: String = char::decode_utf16(pairs.iter().map(|pair| unit(*pair))).collect::<Result<_, _>>().ok()?;
    Some(trimmed(&text).to_owned().into())
}

impl<'a> Message<'a> {
    /// `text` is what [`text_of`] makes of the entry's payload.
    pub(crate) fn new(entry: &'a Entry<'a>, text: Option<&'a str>, each: Option<&'a Expression>) -> Message<'a> {
        Message { entry, text, members: OnceCell::new(), each, element: Cell::new(None) }
    }

    /// Calls `write` for each element of the list of `each`, and without that key once. It returns the bytes that it has made of the
    /// message so far, which are bounded.
    pub(crate) fn for_each_element(
        &self,
        mut write: impl FnMut(&Message<'_>) -> Result<usize, String>,
    ) -> Result<(), String> {
        let within = |bytes: usize, bytes_max: usize| match bytes <= bytes_max {
            true => Ok(()),
            false => Err(format!("the message would grow beyond the limit of {bytes_max} bytes")),
        };
        let Some(each) = self.each else { return within(write(self)?, OUTPUT_BYTES_MAX) };
        let list = match each.evaluate(self).map_err(|error| format!("each: {error}"))? {
            Value::Json(list) if list.starts_with('[') => list,
            other => return Err(format!("each: {other} is not a list")),
        };
        let elements = json::members(&list).map_err(|error| format!("each: {error}"))?;
        if elements.len() > ELEMENTS_MAX {
            return Err(format!("each: the list has {} elements, and the limit is {ELEMENTS_MAX}", elements.len()));
        }
        let (message, (factor, more)) = (Message::new(self.entry, self.text, None), ELEMENTS_GROWTH_MAX);
        let bytes_max = OUTPUT_BYTES_MAX.min(factor * (self.entry.topic.len() + self.entry.payload.len()) + more);
        elements.iter().enumerate().try_for_each(|(index, (_, json))| {
            message.element.set(Some((index, json)));
            within(write(&message).map_err(|error| format!("{error}, in element {index}"))?, bytes_max)
        })
    }

    /// What `show` makes of each element, with spaces between them.
    pub(crate) fn preview_elements(
        &self,
        show: impl Fn(&Message<'_>) -> Result<String, String>,
    ) -> Result<String, String> {
        let mut shown = Vec::new();
        self.for_each_element(|message| show(message).map(|one| shown.push(one)).map(|()| 0))?;
        Ok(if shown.is_empty() { "nothing, since the list is empty".to_owned() } else { shown.join(" ") })
    }

    pub(crate) fn has_elements(&self) -> bool {
        self.each.is_some()
    }

    /// The JSON of the element that is being mapped.
    pub(crate) fn element(&self) -> Option<&'a str> {
        self.element.get().map(|(_, json)| json)
    }

    pub(crate) fn element_index(&self) -> usize {
        self.element.get().map_or(0, |(index, _)| index)
    }

    pub(crate) fn text(&self) -> Result<&'a str, String> {
        self.text.ok_or_else(|| "the payload is not text in UTF-8".to_owned())
    }

    /// The members of the payload, and whether it is an object. A single value has none.
    pub(super) fn members(&self) -> Result<(&Members<'a>, bool), String> {
        let text = self.text()?.trim_start();
        let members = self.members.get_or_init(|| match text.starts_with(['{', '[']) {
            true => json::members(text).map_err(|error| no_json(text, &error)),
            false => self.json().map(|_| Vec::new()),
        });
        Ok((members.as_ref().map_err(String::clone)?, text.starts_with('{')))
    }

    pub(super) fn variable(&self, variable: Variable) -> Result<Value<'a>, String> {
        let Entry { topic, payload, client_id, user, qos, retain, stored_at_ms, .. } = *self.entry;
        let properties = Properties::built(self.entry.properties);
        let text = |text: Option<&'a str>| text.map_or(Value::Null, |text| Value::Text(text.into()));
        let bytes = |bytes: Option<&'a [u8]>| bytes.map_or(Value::Null, |bytes| Value::Bytes(bytes.into()));
        Ok(match variable {
            Variable::Topic => text(Some(topic)),
            Variable::Levels => {
                Value::Json(format!("[{}]", topic.split('/').map(json::string).collect::<Vec<_>>().join(",")).into())
            }
            Variable::Payload => bytes(Some(payload)),
            Variable::Text => Value::Document(self.text()?),
            Variable::Json => self.json()?,
            Variable::Properties => {
                let pairs = properties.iter().filter_map(|(_, value)| match value {
                    PropertyValue::Pair(name, value) => Some((name, json::string(value))),
                    _ => None,
                });
                Value::Json(json::object(pairs).into())
            }
            Variable::ContentType => text(properties.text(PropertyId::ContentType)),
            Variable::ResponseTopic => text(properties.text(PropertyId::ResponseTopic)),
            Variable::CorrelationData => bytes(properties.binary(PropertyId::CorrelationData)),
            Variable::Id => Value::Text(self.entry.id().to_string().into()),
            Variable::Time => DateTime::from_timestamp_millis(stored_at_ms as i64).map_or(Value::Null, Value::Time),
            Variable::ClientId => text(Some(client_id)),
            Variable::User => text(user),
            Variable::Qos => Value::number(qos),
            Variable::Retain => Value::Bool(retain),
            Variable::Item => json::value(self.element().ok_or("`item` needs the key `each`")?)?,
            Variable::Index => Value::number(self.element_index()),
        })
    }

    /// Whether the payload is JSON, however large.
    pub(super) fn is_json(&self) -> bool {
        self.text.is_some_and(|text| json::checked(text).is_ok())
    }

    fn json(&self) -> Result<Value<'a>, String> {
        let text = self.text()?;
        match (json::checked(text), text.trim().parse::<f64>()) {
            (Ok(json), _) => json::value(json),
            // Devices also write `+21.5`, `021` and `.5`.
            (Err(_), Ok(number)) if number.is_finite() => Ok(Value::number(number)),
            (Err(error), _) => Err(no_json(text, &error)),
        }
    }
}

fn no_json(text: &str, error: &str) -> String {
    format!("the payload is not JSON: {error} of {}", quoted(text))
}
