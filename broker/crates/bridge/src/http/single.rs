//! A message as a request of its own. Pure.
//!
//! Whatever comes from a message is percent-encoded, so that it can neither leave its place in the URL nor begin a header.

use std::sync::LazyLock;

use bytes::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use mqtt_model::protocol::{Properties, PropertyId};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};

use super::format::{IDEMPOTENCY_KEY, PLAIN_TEXT, Record, as_text};
use super::json_lines::is_binary;
use crate::limits::HTTP_SUFFIX_BYTES_MAX;
use crate::mapping::{Expression, Message, Value, json};

const IN_URL: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const IN_HEADER: &AsciiSet = &CONTROLS.add(b'%');
const JSON: &str = "application/json";
const BINARY: &str = "application/octet-stream";

/// The headers of every request.
static HEADERS: LazyLock<[(HeaderName, Expression); 4]> = LazyLock::new(|| {
    let named = HeaderName::from_static;
    [
        (IDEMPOTENCY_KEY, "id"),
        (named("mqtt-topic"), "topic"),
        (named("mqtt-client-id"), "clientId"),
        (named("mqtt-time"), "time"),
    ]
    .map(|(name, variable)| (name, Expression::compile(variable).expect("a variable")))
});

/// The expressions of the format `single`.
pub(crate) struct Single {
    pub path: Option<Expression>,
    pub query: Vec<(String, Expression)>,
    pub headers: Vec<(HeaderName, Expression)>,
    pub body: Option<Expression>,
}

impl Single {
    /// `None` if the body is a failed reading.
    pub(super) fn record(&self, message: &Message<'_>) -> Result<Option<Record>, String> {
        let path = self.path.as_ref().map(|path| segments(path.evaluate(message)?));
        let path = path.transpose().map_err(|error| format!("path: {error}"))?.unwrap_or_default();
        let query = self.query(message)?;
        if path.len() + query.len() > HTTP_SUFFIX_BYTES_MAX {
            return Err(format!("the path and the query exceed the limit of {HTTP_SUFFIX_BYTES_MAX} bytes"));
        }
        let content = match &self.body {
            Some(body) => mapped_body(body, message).map_err(|error| format!("body: {error}"))?,
            None => Some(payload(message)),
        };
        let Some((content_type, body)) = content else { return Ok(None) };
        let mut headers = HeaderMap::from_iter([(CONTENT_TYPE, content_type)]);
        for (name, expression) in HEADERS.iter().chain(&self.headers) {
            let value = expression.evaluate(message).map_err(|error| format!("header {name}: {error}"))?;
            match as_text(value) {
                Some(text) => headers.insert(name, header(&text)),
                None => headers.remove(name),
            };
        }
        Ok(Some(Record { lines: 1, path, query, headers, body, ..Record::default() }))
    }

    fn query(&self, message: &Message<'_>) -> Result<String, String> {
        let mut pairs = Vec::new();
        for (name, expression) in &self.query {
            let value = expression.evaluate(message).map_err(|error| format!("query {name}: {error}"))?;
            let pair =
                |text: &str| format!("{}={}", utf8_percent_encode(name, IN_URL), utf8_percent_encode(text, IN_URL));
            pairs.extend(as_text(value).as_deref().map(pair));
        }
        Ok(pairs.join("&"))
    }
}

/// A list gives a segment for each of its elements, and any other value gives one.
fn segments(value: Value<'_>) -> Result<String, String> {
    let segment = |value: Value<'_>| {
        let text = as_text(value.clone()).filter(|text| !text.is_empty()).ok_or("a segment is missing or empty")?;
        // Servers resolve these also when they are encoded.
        if text.split(['/', '\\']).any(|part| part == "." || part == "..") {
            return Err(format!("{value} would lead to another path"));
        }
        Ok(format!("/{}", utf8_percent_encode(&text, IN_URL)))
    };
    match value {
        Value::Json(list) if list.starts_with('[') => {
            json::members(&list)?.into_iter().map(|(_, element)| segment(json::value(element)?)).collect()
        }
        Value::Times(times) => times.into_iter().map(segment).collect(),
        other => segment(other),
    }
}

/// A server would drop spaces at the ends.
fn header(text: &str) -> HeaderValue {
    let set = if text.starts_with(' ') || text.ends_with(' ') { &const { IN_HEADER.add(b' ') } } else { IN_HEADER };
    HeaderValue::try_from(utf8_percent_encode(text, set).to_string()).expect("printable ASCII fits into a header")
}

/// The payload keeps its bytes, so it has the type of JSON only if they are that.
fn payload(message: &Message<'_>) -> (HeaderValue, Bytes) {
    let declared = Properties::built(message.entry.properties).text(PropertyId::ContentType);
    // Publishers also write words such as `json` there, which a server would refuse.
    let declared = declared.filter(|declared| declared.contains('/'));
    let found = || match str::from_utf8(message.entry.payload) {
        Ok(text) if json::as_sent(text).is_some() => JSON,
        Ok(text) if !is_binary(text) => PLAIN_TEXT,
        _ => BINARY,
    };
    (declared.map_or_else(|| HeaderValue::from_static(found()), header), Bytes::copy_from_slice(message.entry.payload))
}

fn mapped_body(body: &Expression, message: &Message<'_>) -> Result<Option<(HeaderValue, Bytes)>, String> {
    let (content_type, body) = match body.evaluate(message)? {
        Value::Null if body.finds_failed_reading(message) => return Ok(None),
        Value::Null => return Err("the value is missing or null".to_owned()),
        Value::Bytes(bytes) => (BINARY, bytes.into_owned()),
        Value::Text(text) => (PLAIN_TEXT, text.into_owned().into_bytes()),
        Value::Document(text) => (if json::as_sent(text).is_some() { JSON } else { PLAIN_TEXT }, text.into()),
        other => (JSON, other.to_json().into_owned().into_bytes()),
    };
    Ok(Some((HeaderValue::from_static(content_type), body.into())))
}
