//! A message as a point in the line protocol of InfluxDB. Pure.
//!
//! A point replaces the fields of one with the same series and time. So the nanoseconds of the default time tell apart the messages of
//! one millisecond, and a tag tells apart the elements of one message. Both depend only on the message, so a repeat hits the same points.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt::Write as _;

use super::fields::{Fields, Numeral};
use super::format::{Mapped, Record, as_text};
use crate::mapping::{Expression, Message, Value, time};

/// Why a message is rejected if it has no line.
const NO_LINE: &str = "fields: none has a value";
/// The warning about elements that the user's own `time` does not tell apart.
const EQUAL_POINTS: &str = "elements of one message have the same tags and time, so only to.http.elementTag keeps them from \
                            replacing each other; add what tells them apart to to.http.tags";

/// The most partitions of a queue.
const PARTITIONS: u64 = 16;
/// From this number on, a time counts nanoseconds. It is a day of 1973.
const NANOS_MIN: i64 = 100_000_000_000_000_000;
const NANOS_PER_MILLI: u64 = 1_000_000;
/// Without a tag for elements, the distance between the default times of two of them. They can then meet those of another message.
const ELEMENT_NANOS: u64 = 1_009 * PARTITIONS;

/// The expressions of the format `lineProtocol`.
pub(crate) struct Points {
    pub measurement: Expression,
    /// In the order of their names, which servers prefer.
    pub tags: Vec<(String, Expression)>,
    /// Without any, the payload gives the fields.
    pub fields: Vec<(String, Expression)>,
    pub time: Option<Expression>,
    /// The key `typeSuffixes`.
    pub has_suffixes: bool,
    /// The tag of an element with the series and the time of an earlier one of its message.
    pub element_tag: Option<String>,
}

impl Points {
    pub(super) fn record(&self, message: &Message<'_>) -> Result<Option<Record>, String> {
        // An element without a value keeps its place here, so that no later one moves into its series.
        let (mut points, mut has_equal_points) = (HashSet::new(), false);
        let (mut numerals, mut floats) = (Vec::<(String, Numeral)>::new(), Vec::new());
        let may_omit = self.fields.iter().all(|(_, field)| field.has_null());
        let record = Record::of_lines(message, NO_LINE, may_omit, |element| {
            let measurement = self.measurement(element).map_err(|error| format!("measurement: {error}"))?;
            let (mut series, fields, nanos) =
                (self.series(&measurement, element)?, self.fields(&measurement, element)?, self.nanos(element));
            let is_first =
                !message.has_elements() || nanos.as_ref().is_ok_and(|nanos| points.insert((series.clone(), *nanos)));
            if fields.names.is_empty() {
                let has_failed = self.fields.iter().any(|(_, field)| field.finds_failed_reading(element));
                return Ok(if fields.has_failed || has_failed { Mapped::Failed } else { Mapped::Missing });
            }
            let nanos = nanos.map_err(|error| format!("time: {error}"))?;
            has_equal_points |= !is_first;
            if let Some(tag) = self.element_tag.as_ref().filter(|_| !is_first) {
                _ = write!(series, ",{}={}", escaped(tag, ",= "), element.element_index());
            }
            floats.extend(fields.floats);
            numerals.extend(fields.numerals.into_iter().map(|numeral| (measurement.to_string(), numeral)));
            Ok(Mapped::Line(format!("{series} {} {nanos}", fields.text)))
        })?;
        let warning = (has_equal_points && self.time.is_some()).then_some(EQUAL_POINTS);
        Ok(record.map(|record| Record { warning, numerals, floats, ..record }))
    }

    fn measurement<'a>(&self, message: &Message<'a>) -> Result<Cow<'a, str>, String> {
        Ok(text_of(&self.measurement, message)?.ok_or("the value is missing or empty")?)
    }

    /// The measurement and the tags.
    fn series(&self, measurement: &str, message: &Message<'_>) -> Result<String, String> {
        let mut series = escaped(measurement, ", ");
        if series.starts_with('#') {
            // A server would skip the line as a comment.
            series.replace_range(..1, "%23");
        }
        for (name, expression) in &self.tags {
            if let Some(value) = text_of(expression, message).map_err(|error| format!("tag {name}: {error}"))? {
                series.extend([",", &escaped(name, ",= "), "=", &escaped(&value, ",= ")]);
            }
        }
        Ok(series)
    }

    fn fields<'a>(&'a self, measurement: &'a str, message: &Message<'_>) -> Result<Fields<'a>, String> {
        let mut fields = Fields::new(self, measurement, message);
        if self.fields.is_empty() {
            fields.add_payload(message).map_err(|error| format!("fields: {error}"))?;
        }
        for (name, expression) in &self.fields {
            fields.add_mapped(name, expression, message).map_err(|error| format!("field {name}: {error}"))?;
        }
        Ok(fields)
    }

    fn nanos(&self, message: &Message<'_>) -> Result<i64, String> {
        // The variable `time` has only milliseconds, which the messages of a burst share.
        let Some(expression) = self.time.as_ref().filter(|time| !time.is("time")) else {
            let id = message.entry.id();
            let within = id.offset % (NANOS_PER_MILLI / PARTITIONS) * PARTITIONS + u64::from(id.partition) % PARTITIONS;
            let distance = if self.element_tag.is_some() { 0 } else { ELEMENT_NANOS };
            let within = (within + message.element_index() as u64 * distance) % NANOS_PER_MILLI;
            return Ok((message.entry.stored_at_ms * NANOS_PER_MILLI + within) as i64);
        };
        let value = expression.evaluate(message)?;
        // A float would round them to microseconds.
        let nanos = as_text(value.clone()).and_then(|text| text.trim().parse().ok());
        if let Some(nanos) = nanos.filter(|nanos| *nanos >= NANOS_MIN) {
            return Ok(nanos);
        }
        let at = match &value {
            Value::Time(at) => Some(at.to_utc()),
            other => as_text(other.clone()).and_then(|text| time::of_text(&text)),
        };
        at.and_then(|at| at.timestamp_nanos_opt())
            .ok_or_else(|| format!("{value} is not a time between the years 1678 and 2261"))
    }
}

fn text_of<'a>(expression: &Expression, message: &Message<'a>) -> Result<Option<Cow<'a, str>>, String> {
    expression.evaluate(message).map(|value| as_text(value).filter(|text| !text.is_empty()))
}

/// A name or a tag's value. No escape of a backslash or a line break is understood by all servers, so those are percent-encoded.
pub(super) fn escaped(text: &str, special: &str) -> String {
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
