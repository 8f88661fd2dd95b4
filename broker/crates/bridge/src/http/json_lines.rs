//! A message as one line of JSON. Pure.

use std::sync::LazyLock;

use super::format::Mapped;
use crate::mapping::{Expression, Message, Value, json};

/// The members that every line has without `body`, beside the payload.
static ENVELOPE: LazyLock<[(&str, Expression); 9]> = LazyLock::new(|| {
    let variables = ["id", "time", "topic", "clientId", "user", "qos", "retain", "contentType", "properties"];
    variables.map(|name| (name, Expression::compile(name).expect("a variable")))
});

/// Why a message is rejected if it has no line.
pub(super) const NO_LINE: &str = "body: the value is missing or null";

pub(super) fn line(body: Option<&Expression>, message: &Message<'_>) -> Result<Mapped, String> {
    let json = match body.map(|body| body.evaluate(message)).transpose().map_err(|error| format!("body: {error}"))? {
        None if let Some(item) = message.whole_element()? => item.to_owned(),
        None => whole_message(message)?,
        Some(Value::Null) if body.is_some_and(|body| body.finds_failed_reading(message)) => return Ok(Mapped::Failed),
        Some(Value::Null) => return Ok(Mapped::Missing),
        Some(Value::Document(text)) if let Some(json) = json::of_document(text) => json.into_owned(),
        Some(value) => value.to_bounded_json().map_err(|error| format!("body: {error}"))?.into_owned(),
    };
    // JSON has line breaks only as white space.
    let text = if json.contains(['\n', '\r']) { json.replace(['\n', '\r'], " ") } else { json };
    Ok(Mapped::Line(text))
}

/// `payload` is for use, and `payloadBase64` is there if that does not have all of the bytes.
fn whole_message(message: &Message<'_>) -> Result<String, String> {
    let mut line = String::with_capacity(256 + message.entry.payload.len());
    for (name, variable) in &*ENVELOPE {
        line.extend([if line.is_empty() { "{\"" } else { ",\"" }, name, "\":", &variable.evaluate(message)?.to_json()]);
    }
    let text = message.text().ok().filter(|text| !is_binary(text));
    line.push_str(",\"payload\":");
    match (text, text.and_then(json::as_sent)) {
        (None, _) => line.push_str("null"),
        (_, Some(json)) => line.push_str(json),
        (Some(text), None) => line.push_str(&Value::Document(text).to_bounded_json()?),
    }
    if text.is_none_or(|text| text.as_bytes() != message.entry.payload) {
        line.extend([",\"payloadBase64\":", &Value::Bytes(message.entry.payload.into()).to_json()]);
    }
    Ok(line + "}")
}

/// Small binary numbers are valid UTF-8.
pub(super) fn is_binary(text: &str) -> bool {
    text.bytes().any(|byte| byte < b' ' && !byte.is_ascii_whitespace())
}
