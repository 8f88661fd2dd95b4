//! A message as expressions see it: its variables, and its payload as text and as JSON.

use std::cell::{Cell, OnceCell};

use chrono::DateTime;
use mqtt_model::protocol::{Properties, PropertyId, PropertyValue};
use mqtt_pages::Entry;

use super::Expression;
use super::json::{self, Members};
use super::payload::Payload;
use super::shared::Shared;
use super::value::Value;
use crate::limits::{ELEMENTS_GROWTH_MAX, ELEMENTS_MAX, OUTPUT_BYTES_MAX};

pub(crate) struct Message<'a> {
    pub entry: &'a Entry<'a>,
    payload: &'a Payload<'a>,
    /// The first level of the payload, which most expressions of a message share, and whether it is an object.
    members: OnceCell<Result<(Members<'a>, bool), String>>,
    each: Option<&'a Expression>,
    /// The index and the JSON of the element that is being mapped.
    element: Cell<Option<(usize, &'a str)>>,
    /// `None` outside of the elements.
    shared: Option<Shared<'a>>,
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

impl<'a> Message<'a> {
    /// `payload` is that of the entry.
    pub(crate) fn new(entry: &'a Entry<'a>, payload: &'a Payload<'a>, each: Option<&'a Expression>) -> Message<'a> {
        Message { entry, payload, members: OnceCell::new(), each, element: Cell::new(None), shared: None }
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
        let list = match each.evaluate_marked(self).map_err(|error| format!("each: {error}"))? {
            Value::Json(list) if list.starts_with('[') => list,
            times @ Value::Times(_) => times.to_json().into_owned().into(),
            other => return Err(format!("each: {other} is not a list")),
        };
        let elements = json::members(&list).map_err(|error| format!("each: {error}"))?;
        if elements.len() > ELEMENTS_MAX {
            return Err(format!("each: the list has {} elements, and the limit is {ELEMENTS_MAX}", elements.len()));
        }
        let message = Message { shared: Some(Shared::default()), ..Message::new(self.entry, self.payload, None) };
        let (factor, more) = ELEMENTS_GROWTH_MAX;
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
        let (mut shown, mut bytes) = (Vec::new(), 0);
        self.for_each_element(|message| {
            shown.push(show(message).inspect(|one| bytes += one.len())?);
            // What is shown is longer than what is written, so only the limit of all messages applies.
            Ok(if bytes > OUTPUT_BYTES_MAX { bytes } else { 0 })
        })?;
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

    /// The JSON of the element, for a target that gets all of it.
    pub(crate) fn whole_element(&self) -> Result<Option<&'a str>, String> {
        self.element().map(json::usable).transpose()
    }

    pub(super) fn shared(&self) -> Option<&Shared<'a>> {
        self.shared.as_ref()
    }

    pub(crate) fn text(&self) -> Result<&'a str, String> {
        self.payload.text()
    }

    /// The payload, if it is JSON of any size. Failed readings are null, and values may have [stray bytes](json::has_stray_byte).
    pub(crate) fn json(&self) -> Result<&'a str, String> {
        self.payload.json()
    }

    /// The members of the payload, and whether it is an object. A single value has none.
    pub(super) fn members(&self) -> Result<(&Members<'a>, bool), String> {
        let members = self.members.get_or_init(|| match self.text() {
            Ok(text) if !text.trim_start().starts_with(['{', '[']) => self.json_value().map(|_| (Vec::new(), false)),
            _ => self.payload.read_json(|json| {
                let json = json.trim_start();
                Ok((json::members(json)?, json.starts_with('{')))
            }),
        });
        members.as_ref().map(|(members, is_object)| (members, *is_object)).map_err(String::clone)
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
            Variable::Json => self.json_value()?,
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
            Variable::Time => {
                DateTime::from_timestamp_millis(stored_at_ms as i64).map_or(Value::Null, |at| Value::Time(at.into()))
            }
            Variable::ClientId => text(Some(client_id)),
            Variable::User => text(user),
            Variable::Qos => Value::number(qos),
            Variable::Retain => Value::Bool(retain),
            Variable::Item => json::value(self.element().ok_or("`item` needs the key `each`")?)?,
            Variable::Index => Value::number(self.element_index()),
        })
    }

    /// The variable `json`.
    pub(crate) fn json_value(&self) -> Result<Value<'a>, String> {
        match self.text().map(str::trim) {
            Ok(text) if json::may_be_code(text) => Ok(Value::Text(text.into())),
            _ => self.json().and_then(json::value),
        }
    }
}
