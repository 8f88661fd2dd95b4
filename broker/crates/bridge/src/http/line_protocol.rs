//! A message as a point in the line protocol of InfluxDB. Pure.
//!
//! A field keeps the type of its first value, so every number is a float unless the expression says otherwise. A point replaces one of
//! the same series and time, so the nanoseconds of the default time tell apart the messages of one millisecond.

use std::collections::HashSet;
use std::fmt::Write as _;

use super::field_types::{FieldTypes, Quoted, float, measurement_of};
use super::format::{Line, Mapped, as_text};
use super::json_lines::is_binary;
use crate::limits::{FIELD_NAME_BYTES_MAX, JSON_DEPTH_MAX, POINT_FIELDS_MAX};
use crate::mapping::{Expression, Message, Value, is_failed_reading, json, number_in, time};

/// Why a message is rejected if it has no line.
pub(super) const NO_LINE: &str = "fields: none has a value";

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
    /// As the server has it.
    measurement: &'a str,
    /// The user has named the fields.
    are_mapped: bool,
    /// A further field has the whole payload, so a value with a stray byte can be left out.
    has_base64: bool,
    /// A failed reading was left out.
    has_failed: bool,
    line: Line,
    /// Those of the tags and of the time count as taken.
    names: HashSet<String>,
    count: usize,
}

impl Points {
    pub(super) fn line(&self, message: &Message<'_>) -> Result<Mapped, String> {
        let text_of = |expression: &Expression| {
            expression.evaluate(message).map(|value| as_text(value).filter(|text| !text.is_empty()))
        };
        let measurement = text_of(&self.measurement).and_then(|name| Ok(name.ok_or("the value is missing or empty")?));
        let mut line = escaped(&measurement.map_err(|error| format!("measurement: {error}"))?, ", ");
        if line.starts_with('#') {
            // A server would skip the line as a comment.
            line.replace_range(..1, "%23");
        }
        let measurement = measurement_of(line.as_bytes());
        for (name, expression) in &self.tags {
            if let Some(value) = text_of(expression).map_err(|error| format!("tag {name}: {error}"))? {
                line.extend([",", &escaped(name, ",= "), "=", &escaped(&value, ",= ")]);
            }
        }
        let fields = match self.fields(&measurement, message)? {
            Mapped::Line(fields) => fields,
            nothing => return Ok(nothing),
        };
        let mut line = Line { text: line + " ", ..Line::default() };
        line.append(fields);
        _ = write!(line.text, " {}", self.nanos(message).map_err(|error| format!("time: {error}"))?);
        Ok(Mapped::Line(line))
    }

    fn fields(&self, measurement: &str, message: &Message<'_>) -> Result<Mapped, String> {
        let names = self.tags.iter().map(|(name, _)| name.as_str()).chain(["time"]).map(str::to_owned).collect();
        let are_mapped = !self.fields.is_empty();
        let mut fields = Fields {
            types: &self.types,
            measurement,
            are_mapped,
            has_base64: false,
            has_failed: false,
            line: Line::default(),
            names,
            count: 0,
        };
        if self.fields.is_empty() {
            fields.add_payload(message).map_err(|error| format!("fields: {error}"))?;
        }
        for (name, expression) in &self.fields {
            let added = expression.evaluate(message).and_then(|value| match (expression.outermost_function(), value) {
                (Some("int"), Value::Number(digits)) => fields.push(name, &format!("{digits}i")),
                (Some("uint"), Value::Number(digits)) => fields.push(name, &format!("{digits}u")),
                (Some("string"), Value::Text(text)) => fields.push(name, &string(&text)),
                (_, Value::Null) => Ok(()),
                (_, value) => fields.add(name, value, 0),
            });
            added.map_err(|error| format!("field {name}: {error}"))?;
        }
        if fields.count > 0 {
            return Ok(Mapped::Line(fields.line));
        }
        let has_failed = fields.has_failed || self.fields.iter().any(|(_, field)| field.finds_failed_reading(message));
        Ok(if has_failed { Mapped::Failed } else { Mapped::Missing })
    }

    fn nanos(&self, message: &Message<'_>) -> Result<i64, String> {
        let Some(expression) = &self.time else {
            let id = message.entry.id();
            let within = id.offset % (NANOS_PER_MILLI / PARTITIONS) * PARTITIONS + u64::from(id.partition) % PARTITIONS;
            let within = (within + message.element_index() as u64 * ELEMENT_NANOS) % NANOS_PER_MILLI;
            return Ok((message.entry.stored_at_ms * NANOS_PER_MILLI + within) as i64);
        };
        let value = expression.evaluate(message)?;
        let at = match &value {
            Value::Time(at) => Some(at.to_utc()),
            other => as_text(other.clone()).and_then(|text| time::of_text(&text)),
        };
        at.and_then(|at| at.timestamp_nanos_opt())
            .ok_or_else(|| format!("{value} is not a time between the years 1678 and 2261"))
    }
}

impl Fields<'_> {
    /// A single value gets a name that goes with its type, since the devices of one measurement send all kinds.
    fn add_payload(&mut self, message: &Message<'_>) -> Result<(), String> {
        let base64 = || Value::Bytes(message.entry.payload.into()).to_json().into_owned();
        if let Some(item) = message.element() {
            return self.add(if item.starts_with('{') { "" } else { "value" }, json::value(item)?, 0);
        }
        let text = message.text().ok().filter(|text| !is_binary(text));
        if text.is_some_and(is_failed_reading) {
            return self.add("value", Value::Null, 0);
        }
        if let Some((digits, _)) = text.and_then(number_in) {
            return self.add("value", Value::Number(digits.into()), 0);
        }
        let value = message.json().and_then(json::value);
        if let Ok(Value::Json(json)) = &value {
            self.has_base64 = text.is_none() || json::has_stray_byte(json);
            self.add_members(if json.starts_with('{') { "" } else { "value" }, json, 0)?;
            return if self.has_base64 { self.push("base64", &base64()) } else { Ok(()) };
        }
        let Some(text) = text else { return self.push("base64", &base64()) };
        match value {
            Ok(Value::Null) => self.add("value", Value::Null, 0),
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
        match value {
            Value::Null => {
                self.has_failed = true;
                Ok(())
            }
            Value::Bool(truth) => self.push(name, &truth.to_string()),
            Value::Json(json) => self.add_members(name, &json, depth),
            Value::Times(_) => self.add_members(name, &value.to_json(), depth),
            Value::Number(digits) if loses_digits(&digits) => self.add_text(name, &digits),
            Value::Number(digits) => match digits.parse::<f64>() {
                Ok(number) if number.is_finite() => self.push(name, &float(number)),
                _ => self.add(name, Value::Null, depth),
            },
            Value::Text(text) => self.add_text(name, &text),
            Value::Document(text) => self.add_text(name, text),
            Value::Bytes(_) | Value::Time(_) => self.push(name, &string(&as_text(value).unwrap_or_default())),
        }
    }

    /// A text that is a number takes the type of its field when it is sent.
    fn add_text(&mut self, name: &str, text: &str) -> Result<(), String> {
        let (name, digits) = (self.free_name(name), text.trim());
        let (types, measurement, on_server) = (self.types, self.measurement, escaped(&name, ""));
        if is_failed_reading(digits) {
            // `INF` is also a level of a log.
            let is_word = !digits.to_ascii_lowercase().contains("nan") && types.is_text(measurement, &on_server);
            return if is_word { self.push(&name, &string(text)) } else { self.add("", Value::Null, 0) };
        }
        let value = string(text);
        self.push(&name, &value)?;
        match digits.parse::<f64>().ok().filter(|number| number.is_finite()) {
            Some(number) => {
                let field = types.field(measurement, &on_server, is_reading(digits, self.are_mapped));
                let end = self.line.text.len();
                self.line.quoted.push(Quoted::new(end - value.len()..end, number, field));
            }
            // In a field that the user has named, a word such as `unavailable` says nothing about the type.
            None if self.are_mapped => {}
            None => _ = types.field(measurement, &on_server, false),
        }
        Ok(())
    }

    fn add_members(&mut self, name: &str, json: &str, depth: usize) -> Result<(), String> {
        let separator = if name.is_empty() { "" } else { "_" };
        for (index, (key, member)) in json::members(json)?.into_iter().enumerate() {
            let key = if json.starts_with('[') { index.to_string().into() } else { key };
            let value = json::value(member);
            if value.is_err() && self.has_base64 {
                continue;
            }
            self.add(&format!("{name}{separator}{key}"), value?, depth + 1)?;
        }
        Ok(())
    }

    fn free_name(&self, name: &str) -> String {
        let mut name = name.to_owned();
        while name.is_empty() || self.names.contains(&name) {
            name.push('_');
        }
        name
    }

    fn push(&mut self, name: &str, value: &str) -> Result<(), String> {
        let name = self.free_name(name);
        if self.count == POINT_FIELDS_MAX || name.len() > FIELD_NAME_BYTES_MAX {
            return Err(format!(
                "the point exceeds the limit of {POINT_FIELDS_MAX} fields or {FIELD_NAME_BYTES_MAX} bytes in a name"
            ));
        }
        self.line.text.extend([if self.count == 0 { "" } else { "," }, &escaped(&name, ",= "), "=", value]);
        self.names.insert(name);
        self.count += 1;
        Ok(())
    }
}

/// Whether the first number in quotes makes its field a float. An identifier such as `007`, `+4930123` or `12e34` does not.
fn is_reading(number: &str, is_mapped: bool) -> bool {
    let unsigned = number.trim_start_matches('-');
    let may_be_hexadecimal = unsigned.contains(['e', 'E']) && !unsigned.contains(['+', '-']);
    // Firmware prints `05` with `%02d`.
    let is_padded = unsigned.len() == 2;
    let is_json = json::checked(number).is_ok() && !loses_digits(number);
    number.contains('.') || is_padded || is_json && (is_mapped || !may_be_hexadecimal)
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
