//! `GET /api/v1/openapi.json`: the description of this API.
//!
//! `openapi.yaml` and the files of `openapi/` are written by hand. The tests of the API compare it with the routes and with every answer that they get.

use std::sync::LazyLock;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

const PARTS: [&str; 11] = [
    include_str!("openapi/bans.yaml"),
    include_str!("openapi/clients.yaml"),
    include_str!("openapi/cluster.yaml"),
    include_str!("openapi/message_queues.yaml"),
    include_str!("openapi/monitoring.yaml"),
    include_str!("openapi/publish.yaml"),
    include_str!("openapi/rebalance.yaml"),
    include_str!("openapi/sessions.yaml"),
    include_str!("openapi/settings.yaml"),
    include_str!("openapi/subscriptions.yaml"),
    include_str!("openapi/topics.yaml"),
];

static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    // The tests fail if a file does not parse.
    let parse = |text| serde_yaml::from_str::<Value>(text).unwrap_or_default();
    let mut document = parse(include_str!("openapi.yaml"));
    PARTS.into_iter().for_each(|part| merge(&mut document, parse(part)));
    document["info"]["version"] = env!("CARGO_PKG_VERSION").into();
    complete(&mut document);
    document
});

pub(super) async fn document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], DOCUMENT.to_string()).into_response()
}

fn merge(whole: &mut Value, part: Value) {
    match (whole, part) {
        (Value::Object(whole), Value::Object(part)) => {
            part.into_iter().for_each(|(key, value)| merge(whole.entry(key).or_insert(Value::Null), value));
        }
        (whole @ Value::Null, part) => *whole = part,
        _ => {}
    }
}

/// All properties of an object are required, unless it says otherwise.
fn complete(part: &mut Value) {
    match part {
        Value::Object(fields) => {
            if let Some(Value::Object(properties)) = fields.get("properties")
                && !fields.contains_key("required")
                && fields.get("type") == Some(&json!("object"))
            {
                let all: Vec<String> = properties.keys().cloned().collect();
                fields.insert("required".to_owned(), all.into());
            }
            fields.values_mut().for_each(complete);
        }
        Value::Array(items) => items.iter_mut().for_each(complete),
        _ => {}
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Follows a reference within the document.
    fn resolved(part: &Value) -> &Value {
        match part["$ref"].as_str() {
            Some(place) => {
                resolved(DOCUMENT.pointer(place.trim_start_matches('#')).unwrap_or_else(|| panic!("{place}")))
            }
            None => part,
        }
    }

    /// Every operation: path, method, and its description.
    pub(crate) fn operations() -> Vec<(String, String, Value)> {
        let paths = DOCUMENT["paths"].as_object().unwrap();
        let methods = ["get", "put", "post", "delete"];
        let of_path = |(path, all): (&String, &Value)| {
            let operations = methods.iter().filter(|method| !all[**method].is_null());
            operations.map(|method| (path.clone(), method.to_uppercase(), all[*method].clone())).collect::<Vec<_>>()
        };
        paths.iter().flat_map(of_path).collect()
    }

    #[test]
    fn each_operation_has_an_id_of_its_own_and_a_summary() {
        let mut ids = std::collections::BTreeSet::new();
        for (path, method, operation) in operations() {
            let id = operation["operationId"].as_str().unwrap_or_default();
            let is_camel_case =
                id.starts_with(char::is_lowercase) && id.chars().all(|letter| letter.is_ascii_alphanumeric());
            assert!(is_camel_case && ids.insert(id.to_owned()), "{method} {path}: operationId {id:?}");
            assert!(operation["summary"].as_str().is_some_and(|summary| !summary.contains('\n')), "{method} {path}");
        }
    }

    /// Panics if the document does not describe this answer.
    #[track_caller]
    pub(crate) fn check(method: &str, path: &str, code: u16, body: &str) {
        let path = path.split('?').next().unwrap();
        let is_this = |described: &str| {
            let (described, given) = (described.split('/'), path.split('/'));
            described.clone().count() == given.clone().count()
                && described.zip(given).all(|(described, given)| described.starts_with('{') || described == given)
        };
        let mut operations: Vec<_> = operations().into_iter().filter(|(at, ..)| is_this(at)).collect();
        // A path without parameters comes first.
        operations.sort_by_key(|(at, ..)| at.contains('{'));
        let known = !operations.is_empty();
        let operation = operations.into_iter().find(|(_, with, _)| with == method);
        let Some((_, _, operation)) = operation else {
            assert!(matches!(code, 401 | 403 | 404 | 405), "{method} {path} ({code}) is not described: {known}");
            return;
        };
        let answers = &operation["responses"];
        let answer = if answers[code.to_string()].is_null() { &answers["default"] } else { &answers[code.to_string()] };
        assert!(code >= 400 || answer["$ref"].is_null(), "{method} {path}: {code} is not described");
        let content = &resolved(answer)["content"];
        if content.is_null() {
            return assert_eq!(body, "", "{method} {path}: {code}");
        }
        if !content["application/json"].is_null() {
            let body = serde_json::from_str(body).unwrap_or_else(|error| panic!("{method} {path}: {error}: {body}"));
            matches(&content["application/json"]["schema"], &body, &format!("{method} {path}: {code}"));
        }
    }

    /// Panics if a value is not what a schema says. Knows what the document uses.
    #[track_caller]
    fn matches(schema: &Value, value: &Value, at: &str) {
        let schema = resolved(schema);
        if let Some(choices) = schema["anyOf"].as_array() {
            let choice = choices.iter().find(|choice| (choice["type"] == "null") == value.is_null());
            return matches(choice.unwrap_or_else(|| panic!("{at}: {value}")), value, at);
        }
        if let Some(choices) = schema["enum"].as_array() {
            return assert!(choices.contains(value), "{at}: {value} is none of {choices:?}");
        }
        let own = match value {
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(number) if number.is_f64() => "number",
            Value::Number(_) => "integer",
            Value::String(_) => "string",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        let kinds = &schema["type"];
        assert!(
            kinds == own || kinds.as_array().is_some_and(|kinds| kinds.contains(&own.into())),
            "{at}: {value} is no {kinds}"
        );
        for item in value.as_array().into_iter().flatten() {
            matches(&schema["items"], item, at);
        }
        let Some(fields) = value.as_object() else { return };
        for required in schema["required"].as_array().into_iter().flatten() {
            assert!(fields.contains_key(required.as_str().unwrap()), "{at}: no {required} in {value}");
        }
        for (name, field) in fields {
            let (described, others) = (&schema["properties"][name], &schema["additionalProperties"]);
            match described.is_null() {
                false => matches(described, field, &format!("{at}: {name}")),
                true if others == &json!(true) => {}
                true if others.is_object() => matches(others, field, &format!("{at}: {name}")),
                true => panic!("{at}: {name} is not described"),
            }
        }
    }
}
