//! A message as a record, and records as the content of a request. Pure.

use std::borrow::Cow;

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use hyper::Method;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use mqtt_pages::{Entry, Id};

use super::fields::Numeral;
use super::json_lines;
use super::line_protocol::Points;
use super::single::Single;
use crate::limits::{ELEMENTS_GROWTH_MAX, HTTP_GROWTH_MAX};
use crate::mapping::{Expression, Message, Value, time};

pub(super) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
pub(super) const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

/// The key `format`, with the expressions that belong to it.
pub(crate) enum Format {
    Single(Single),
    JsonLines { body: Option<Expression> },
    LineProtocol(Points),
}

/// What a message adds to a request. Only one that is sent alone has more than a body.
#[derive(Default)]
pub(super) struct Record {
    pub id: Id,
    /// The lines of its body; 1 if it is sent alone.
    pub lines: usize,
    /// Encoded, and with a slash at its beginning unless it is empty.
    pub path: String,
    /// Encoded.
    pub query: String,
    pub headers: HeaderMap,
    pub body: Bytes,
    /// What the user should correct, although the message is written.
    pub warning: Option<&'static str>,
    /// Its texts that read as numbers, each with its measurement.
    pub numerals: Vec<(String, Numeral)>,
    /// The keys of the fields that get its numbers, unless their type is declared.
    pub floats: Vec<u64>,
}

/// What a message or an element gives.
pub(super) enum Mapped {
    /// A line without its line break.
    Line(String),
    /// It has only failed readings, so there is nothing to write.
    Failed,
    /// The mapping finds nothing, which may be its own fault.
    Missing,
}

/// What a request has from its messages.
pub(super) struct Content<'a> {
    pub path: &'a str,
    pub query: &'a str,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Record {
    /// An element with only failed readings is left out, so that it does not cost the others. So is an empty one, and any other that
    /// gives no line if the mapping `may_omit` it with a null of its own. Otherwise, and if all are missing, the reason is `no_line`.
    pub(super) fn of_lines(
        message: &Message<'_>,
        no_line: &str,
        may_omit: bool,
        mut line: impl FnMut(&Message<'_>) -> Result<Mapped, String>,
    ) -> Result<Option<Record>, String> {
        let (mut all, mut lines, mut has_failed, mut has_missing) = (String::new(), 0, false, false);
        message.for_each_element(|message| {
            match line(message)? {
                Mapped::Line(line) => {
                    all.extend([&line, "\n"]);
                    lines += 1;
                }
                Mapped::Failed => has_failed = true,
                Mapped::Missing if !may_omit && message.element().is_some_and(has_content) => {
                    return Err(no_line.to_owned());
                }
                Mapped::Missing => has_missing = true,
            }
            Ok(all.len())
        })?;
        if lines == 0 {
            return if has_missing && !has_failed { Err(no_line.to_owned()) } else { Ok(None) };
        }
        Ok(Some(Record { body: all.into(), lines, ..Record::default() }))
    }
}

impl Format {
    /// `None` for an empty list, or if there are only failed readings. The error is the reason of a dead letter.
    pub(super) fn record(&self, message: &Message<'_>) -> Result<Option<Record>, String> {
        let record = match self {
            Format::Single(single) => single.record(message)?,
            Format::JsonLines { body } => {
                let (body, may_omit) = (body.as_ref(), body.as_ref().is_none_or(Expression::has_null));
                Record::of_lines(message, json_lines::NO_LINE, may_omit, |message| json_lines::line(body, message))?
            }
            Format::LineProtocol(points) => points.record(message)?,
        };
        let Some(record) = record else { return Ok(None) };
        let Entry { topic, client_id, properties, payload, .. } = message.entry;
        let (factor, more) = if message.has_elements() { ELEMENTS_GROWTH_MAX } else { HTTP_GROWTH_MAX };
        let bytes_max = factor * (topic.len() + client_id.len() + properties.len() + payload.len()) + more;
        let in_headers: usize = record.headers.values().map(HeaderValue::len).sum();
        if record.path.len() + record.query.len() + in_headers + record.body.len() > bytes_max {
            return Err(format!("the message would grow to more than {factor} times its size"));
        }
        Ok(Some(Record { id: message.entry.id(), ..record }))
    }

    /// `records` is not empty.
    pub(super) fn request<'a>(&self, records: &[&'a Record]) -> Content<'a> {
        let Record { path, query, headers, body, .. } = records[0];
        let content_type = match self {
            Format::Single(_) => return Content { path, query, headers: headers.clone(), body: body.clone() },
            Format::JsonLines { .. } => "application/x-ndjson",
            Format::LineProtocol(_) => PLAIN_TEXT,
        };
        let headers = [(CONTENT_TYPE, HeaderValue::from_static(content_type)), (IDEMPOTENCY_KEY, key_of(records))];
        let body = match records {
            [_] => body.clone(),
            _ => Vec::from_iter(records.iter().map(|record| &record.body[..])).concat().into(),
        };
        Content { path, query, headers: HeaderMap::from_iter(headers), body }
    }

    /// The record as one line, without what the configuration adds to it, which may be secret.
    pub(super) fn preview(&self, method: &Method, message: &Message<'_>) -> Result<String, String> {
        let Some(record) = self.record(message)? else {
            return Ok("nothing, since it has no readings".to_owned());
        };
        let Record { path, query, headers, body, .. } = record;
        let body = str::from_utf8(&body).map_or_else(|_| format!("({} bytes)", body.len()), str::to_owned);
        if !matches!(self, Format::Single(_)) {
            return Ok(body.trim_end().to_owned());
        }
        let headers =
            headers.iter().map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())));
        let mark = if query.is_empty() { "" } else { "?" };
        Ok(format!("{method} URL{path}{mark}{query} [{}] {body}", headers.collect::<Vec<_>>().join(", ")))
    }
}

/// A value where only a text can be. Bytes are in Base64, and a time is in RFC 3339.
pub(super) fn as_text(value: Value<'_>) -> Option<Cow<'_, str>> {
    match value {
        Value::Null => None,
        Value::Bool(truth) => Some(truth.to_string().into()),
        Value::Number(text) | Value::Text(text) | Value::Json(text) => Some(text),
        Value::Document(text) => Some(text.into()),
        Value::Bytes(bytes) => Some(STANDARD.encode(bytes).into()),
        Value::Time(at) => Some(time::to_text(at).into()),
        times @ Value::Times(_) => Some(times.to_json().into_owned().into()),
    }
}

fn has_content(element: &str) -> bool {
    !matches!(element.trim_matches(['{', '}', '[', ']']).trim(), "" | "null")
}

/// The ids are part of it, since a server must not take other messages with equal lines for a repeat.
fn key_of(records: &[&Record]) -> HeaderValue {
    let mut hash = Context::new(&SHA256);
    for Record { id, body, .. } in records {
        let head = [id.history, id.partition.into(), id.offset, body.len() as u64];
        hash.update(head.map(u64::to_be_bytes).as_flattened());
        hash.update(body);
    }
    HeaderValue::try_from(URL_SAFE_NO_PAD.encode(hash.finish())).expect("Base64 fits into a header")
}
