//! A message as a point in the line protocol of InfluxDB. Pure.
//!
//! A field keeps the type of its first value, so every number is a float unless the expression says otherwise. A point replaces one of
//! the same series and time, so the nanoseconds of the default time tell apart the messages of one millisecond.

use std::collections::HashSet;
use std::fmt::Write as _;

use chrono::{DateTime, Utc};

use super::field_types::FieldTypes;
use super::format::as_text;
use super::json_lines::is_binary;
use crate::limits::{FIELD_NAME_BYTES_MAX, JSON_DEPTH_MAX, POINT_FIELDS_MAX};
use crate::mapping::{Expression, Message, Value, json, number_in, time};

/// The most partitions of a queue.
const PARTITIONS: u64 = 16;
const NANOS_PER_MILLI: u64 = 1_000_000;
/// The distance between the default times of two elements: that of a prime number of messages.
const ELEMENT_NANOS: u64 = 1_009 * PARTITIONS;
/// A float has all digits of a whole number with so many.
const EXACT_DIGITS_MAX: usize = 15;

/// The expressions of the format `lineProtocol`.
pub(crate) struct Points {
    pub measurement: Expression,
    /// In the order of their names, which servers prefer.
    pub tags: Vec<(String, Expression)>,
    /// Without any, the payload gives the fields.
    pub fields: Vec<(String, Expression)>,
    pub time: Option<Expression>,
    pub types: FieldTypes,
}

/// The fields of a line that is being written.
struct Fields<'a> {
    types: &'a FieldTypes,
    /// The user has named the fields, so they are more likely readings than identifiers.
    are_mapped: bool,
    text: String,
    /// Those of the tags and of the time count as taken.
    names: HashSet<String>,
    count: usize,
}

impl Points {
    /// Without the line break.
    pub(super) fn line(&self, message: &Message<'_>) -> Result<String, String> {
        let text_of = |expression: &Expression| {
            expression.evaluate(message).map(|value| as_text(value).filter(|text| !text.is_empty()))
        };
        let measurement = text_of(&self.measurement).and_then(|name| Ok(name.ok_or("the value is missing or empty")?));
        let mut line = escaped(&measurement.map_err(|error| format!("measurement: {error}"))?, ", ");
        if line.starts_with('#') {
            // A server would skip the line as a comment.
            line.replace_range(..1, "%23");
        }
        for (name, expression) in &self.tags {
            if let Some(value) = text_of(expression).map_err(|error| format!("tag {name}: {error}"))? {
                line.extend([",", &escaped(name, ",= "), "=", &escaped(&value, ",= ")]);
            }
        }
        let nanos = self.nanos(message).map_err(|error| format!("time: {error}"))?;
        Ok(format!("{line} {} {nanos}", self.fields(message)?))
    }

    fn fields(&self, message: &Message<'_>) -> Result<String, String> {
        let names = self.tags.iter().map(|(name, _)| name.as_str()).chain(["time"]).map(str::to_owned).collect();
        let mut fields =
            Fields { types: &self.types, are_mapped: !self.fields.is_empty(), text: String::new(), names, count: 0 };
        if self.fields.is_empty() {
            fields.add_payload(message).map_err(|error| format!("fields: {error}"))?;
        }
        for (name, expression) in &self.fields {
            let added = expression.evaluate(message).and_then(|value| match (expression.outermost_function(), value) {
                (Some("int"), Value::Number(digits)) => fields.push(name, &format!("{digits}i")),
                (Some("uint"), Value::Number(digits)) => fields.push(name, &format!("{digits}u")),
                (Some("string"), Value::Text(text)) => fields.push(name, &string(&text)),
                (_, value) => fields.add(name, value, 0),
            });
            added.map_err(|error| format!("field {name}: {error}"))?;
        }
        if fields.count == 0 { Err("fields: none has a value".to_owned()) } else { Ok(fields.text) }
    }

    fn nanos(&self, message: &Message<'_>) -> Result<i64, String> {
        let Some(expression) = &self.time else {
            let id = message.entry.id();
            let within = id.offset % (NANOS_PER_MILLI / PARTITIONS) * PARTITIONS + u64::from(id.partition) % PARTITIONS;
            let within = (within + message.element_index() as u64 * ELEMENT_NANOS) % NANOS_PER_MILLI;
            return Ok((message.entry.stored_at_ms * NANOS_PER_MILLI + within) as i64);
        };
        let value = expression.evaluate(message)?;
        let at: Option<DateTime<Utc>> = match &value {
            Value::Time(at) => Some(*at),
            other => as_text(other.clone()).and_then(|text| time::of_text(&text)),
        };
        at.and_then(|at| at.timestamp_nanos_opt())
            .ok_or_else(|| format!("{value} is not a time between the years 1678 and 2261"))
    }
}

impl Fields<'_> {
    /// A single value gets a name that goes with its type, since the devices of one measurement send all kinds.
    fn add_payload(&mut self, message: &Message<'_>) -> Result<(), String> {
        if let Some(item) = message.element() {
            return self.add(if item.starts_with('{') { "" } else { "value" }, json::value(item)?, 0);
        }
        let Some(text) = message.text().ok().filter(|text| !is_binary(text)) else {
            return self.push("base64", &Value::Bytes(message.entry.payload.into()).to_json());
        };
        if let Some((digits, _)) = number_in(text) {
            return self.add("value", Value::Number(digits.into()), 0);
        }
        match json::checked(text).and_then(json::value) {
            Ok(Value::Json(json)) if json.starts_with('{') => self.add("", Value::Json(json), 0),
            Ok(value @ (Value::Json(_) | Value::Null)) => self.add("value", value, 0),
            Ok(value @ Value::Bool(_)) => self.add("flag", value, 0),
            Ok(Value::Text(text)) => self.push("text", &string(&text)),
            _ => self.push("text", &string(text)),
        }
    }

    /// Line protocol has no null, no NaN and no infinity, so those are left out.
    fn add(&mut self, name: &str, value: Value<'_>, depth: usize) -> Result<(), String> {
        if depth > JSON_DEPTH_MAX || name.len() > FIELD_NAME_BYTES_MAX {
            return Err(format!(
                "the JSON exceeds the limit of {JSON_DEPTH_MAX} levels or {FIELD_NAME_BYTES_MAX} bytes in a name"
            ));
        }
        let number = match &value {
            Value::Null => return Ok(()),
            Value::Bool(truth) => return self.push(name, &truth.to_string()),
            Value::Json(json) => return self.add_members(name, json, depth),
            Value::Number(digits) if loses_digits(digits) && !self.types.is_number(name, false) => None,
            Value::Number(digits) => digits.parse().ok(),
            Value::Text(text) => self.quoted_number(name, text),
            Value::Document(text) => self.quoted_number(name, text),
            Value::Bytes(_) | Value::Time(_) => None,
        };
        match number {
            Some(number) if !number.is_finite() => Ok(()),
            // This form has an exponent instead of hundreds of digits.
            Some(number) => self.push(name, format!("{number:?}").trim_end_matches(".0")),
            None => self.push(name, &string(&as_text(value).unwrap_or_default())),
        }
    }

    /// The number in a text, if its field takes numbers. A serial number such as `007` stays a text.
    fn quoted_number(&self, name: &str, text: &str) -> Option<f64> {
        let text = text.trim();
        let number = text.parse::<f64>().ok();
        if number.is_some_and(f64::is_nan) {
            return number;
        }
        let number = number.filter(|number| number.is_finite() && json::checked(text).is_ok());
        let is_reading = |number: f64| {
            if self.are_mapped { !loses_digits(text) } else { text.contains('.') && format!("{number:?}") == text }
        };
        let is_number = self.types.is_number(name, number.map_or(self.are_mapped, is_reading));
        number.filter(|_| is_number)
    }

    fn add_members(&mut self, name: &str, json: &str, depth: usize) -> Result<(), String> {
        let separator = if name.is_empty() { "" } else { "_" };
        for (index, (key, member)) in json::members(json)?.into_iter().enumerate() {
            let key = if json.starts_with('[') { index.to_string().into() } else { key };
            self.add(&format!("{name}{separator}{key}"), json::value(member)?, depth + 1)?;
        }
        Ok(())
    }

    fn push(&mut self, name: &str, value: &str) -> Result<(), String> {
        let mut name = name.to_owned();
        while name.is_empty() || self.names.contains(&name) {
            name.push('_');
        }
        if self.count == POINT_FIELDS_MAX || name.len() > FIELD_NAME_BYTES_MAX {
            return Err(format!(
                "the point exceeds the limit of {POINT_FIELDS_MAX} fields or {FIELD_NAME_BYTES_MAX} bytes in a name"
            ));
        }
        self.text.extend([if self.count == 0 { "" } else { "," }, &escaped(&name, ",= "), "=", value]);
        self.names.insert(name);
        self.count += 1;
        Ok(())
    }
}

/// Whether it is a whole number of which a float may not have all digits.
fn loses_digits(number: &str) -> bool {
    number.len() > EXACT_DIGITS_MAX
        && !number.contains(['.', 'e', 'E'])
        && !number.parse().is_ok_and(|whole: i64| whole.unsigned_abs() < 1 << 53)
}

/// A name or a tag's value. No escape of a backslash or a line break is understood by all servers, so those are percent-encoded.
fn escaped(text: &str, special: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            // A string takes everything.
            '\\' | '\0'..='\x1f' | '\x7f' => _ = write!(escaped, "%{:02X}", u32::from(letter)),
            _ if special.contains(letter) => escaped.extend(['\\', letter]),
            _ => escaped.push(letter),
        }
    }
    escaped
}

/// A field's value. Some servers end a point at any line break.
fn string(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r"))
}
