//! A message as one line of JSON. Pure.

use std::sync::LazyLock;

use crate::mapping::{Expression, Message, Value, json};

/// The members that every line has without `body`, beside the payload.
static ENVELOPE: LazyLock<[(&str, Expression); 9]> = LazyLock::new(|| {
    let variables = ["id", "time", "topic", "clientId", "user", "qos", "retain", "contentType", "properties"];
    variables.map(|name| (name, Expression::compile(name).expect("a variable")))
});

/// Without the line break.
pub(super) fn line(body: Option<&Expression>, message: &Message<'_>) -> Result<String, String> {
    let json = match body.map(|body| body.evaluate(message)).transpose().map_err(|error| format!("body: {error}"))? {
        None if let Some(item) = message.element() => item.to_owned(),
        None => whole_message(message)?,
        Some(Value::Null) => return Err("body: the value is missing or null".to_owned()),
        Some(Value::Document(text)) if let Ok(json) = json::checked(text) => json.to_owned(),
        Some(value) => value.to_bounded_json().map_err(|error| format!("body: {error}"))?.into_owned(),
    };
    // JSON has line breaks only as white space.
    Ok(if json.contains(['\n', '\r']) { json.replace(['\n', '\r'], " ") } else { json })
}

/// `payload` is for use, and `payloadBase64` is there if that does not have all of the bytes.
fn whole_message(message: &Message<'_>) -> Result<String, String> {
    let mut line = String::with_capacity(256 + message.entry.payload.len());
    for (name, variable) in &*ENVELOPE {
        line.extend([if line.is_empty() { "{\"" } else { ",\"" }, name, "\":", &variable.evaluate(message)?.to_json()]);
    }
    let text = message.text().ok().filter(|text| !is_binary(text));
    line.push_str(",\"payload\":");
    match text.map(|text| json::checked(text).map_err(|_| Value::Document(text))) {
        None => line.push_str("null"),
        Some(Ok(json)) => line.push_str(json),
        Some(Err(text)) => line.push_str(&text.to_bounded_json()?),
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
