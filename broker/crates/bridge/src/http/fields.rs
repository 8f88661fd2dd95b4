//! The fields of a point in line protocol. Pure.
//!
//! InfluxDB gives a field the type of its first value in each shard, and then refuses all other types. So the name of a field decides its
//! type here: a number goes into `temp`, a text into `temp_text`, and a truth value into `temp_bool`. That needs no memory of earlier
//! values, and so it also holds after a restart.

use std::borrow::Cow;
use std::collections::HashSet;

use super::format::as_text;
use super::influxdb::Floats;
use super::json_lines::is_binary;
use super::line_protocol::{Points, escaped};
use crate::limits::{FIELD_NAME_BYTES_MAX, JSON_DEPTH_MAX, POINT_FIELDS_MAX};
use crate::mapping::{Expression, Message, Value, json, whole_number};

const TEXT_SUFFIX: &str = "_text";
const BOOL_SUFFIX: &str = "_bool";
/// The fields of payloads that are neither a number, a list nor an object.
const BARE_NAMES: [&str; 3] = ["text", "flag", "base64"];
/// A float has all digits of a whole number with so many.
const EXACT_DIGITS_MAX: usize = 15;

/// A text that reads as a number, and whose type is not declared.
pub(super) struct Numeral {
    /// The field that a number would have got.
    pub field: String,
    /// The expression that gives it.
    pub source: String,
}

/// The fields of a line that is being written.
pub(super) struct Fields<'a> {
    points: &'a Points,
    measurement: &'a str,
    /// It is a tag in some lines of the message, and InfluxDB 3 takes no field of that name.
    element_tag: Option<&'a str>,
    /// A further field has the whole payload, so a value with a stray byte can be left out.
    has_base64: bool,
    /// A failed reading was left out.
    pub has_failed: bool,
    pub text: String,
    pub names: HashSet<String>,
    pub numerals: Vec<Numeral>,
    /// The keys of the fields with numbers whose type is not declared.
    pub floats: Vec<u64>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(points: &'a Points, measurement: &'a str, message: &Message<'_>) -> Fields<'a> {
        let (element_tag, (text, names, numerals, floats)) =
            (message.element().and(points.element_tag.as_deref()), Default::default());
        Fields { points, measurement, element_tag, has_base64: false, has_failed: false, text, names, numerals, floats }
    }

    /// Adds an entry of the key `fields`. A conversion around its expression declares its type.
    pub(super) fn add_mapped(&mut self, name: &str, field: &Expression, message: &Message<'_>) -> Result<(), String> {
        let value = match field.evaluate(message) {
            // Declaring the type of a field does not make it mandatory.
            Err(_) if self.points.has_suffixes && field.converts_missing_value(message) => Value::Null,
            value => value?,
        };
        match (field.outermost_function(), value) {
            (_, Value::Null) => Ok(()),
            (Some(kind @ ("double" | "int" | "uint")), Value::Number(result))
                if let Some(sent) = field.only_argument(message).and_then(as_text)
                    && is_rounded(kind, sent.trim(), &result) =>
            {
                Err(format!(
                    "{kind}(…) would change {}; declare another type, or calculate the value",
                    Value::Number(sent)
                ))
            }
            (Some("double"), Value::Number(digits)) => self.add_float(name, &digits),
            (Some("int"), Value::Number(digits)) => self.push(name, &format!("{digits}i")),
            (Some("uint"), Value::Number(digits)) => self.push(name, &format!("{digits}u")),
            (Some("bool"), Value::Bool(truth)) => self.push(name, &truth.to_string()),
            (Some("string"), Value::Text(text)) => self.push(name, &string(&text)),
            (_, value) => self.within(|| field.source.clone(), |fields| fields.add(name, value, 0)),
        }
    }

    /// Adds the element of `each`, or else the whole payload.
    pub(super) fn add_payload(&mut self, message: &Message<'_>) -> Result<(), String> {
        let Some(item) = message.element() else {
            return self.within(|| "json".to_owned(), |fields| fields.add_whole(message));
        };
        let name = if item.starts_with('{') { "" } else { "value" };
        self.within(|| "item".to_owned(), |fields| fields.add(name, json::value(item)?, 0))
    }

    fn add_whole(&mut self, message: &Message<'_>) -> Result<(), String> {
        let base64 = || Value::Bytes(message.entry.payload.into()).to_json().into_owned();
        match (message.json_value(), message.text().ok().filter(|text| !is_binary(text))) {
            (Ok(Value::Json(json)), text) => {
                self.has_base64 = text.is_none() || json::has_stray_byte(&json);
                self.add_members(if json.starts_with('{') { "" } else { "value" }, &json, 0)?;
                if self.has_base64 { self.push("base64", &base64()) } else { Ok(()) }
            }
            (_, None) => self.push("base64", &base64()),
            (Ok(value @ (Value::Null | Value::Number(_))), _) => self.add("value", value, 0),
            (Ok(Value::Bool(truth)), _) => self.push("flag", &truth.to_string()),
            (Ok(Value::Text(text)), _) => {
                if text.trim().parse().is_ok_and(f64::is_finite) && !loses_digits(text.trim()) {
                    self.numerals.push(Numeral { field: "value".to_owned(), source: String::new() });
                }
                self.push("text", &string(&text))
            }
            (_, Some(text)) => self.push("text", &string(text)),
        }
    }

    /// Puts a step before the sources of the numerals that `add` finds.
    fn within(
        &mut self,
        step: impl Fn() -> String,
        add: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let before = self.numerals.len();
        add(self)?;
        self.numerals[before..].iter_mut().for_each(|numeral| numeral.source.insert_str(0, &step()));
        Ok(())
    }

    /// Adds a value whose type is not declared. Line protocol has no null, no NaN and no infinity, so those are left out.
    fn add(&mut self, name: &str, value: Value<'_>, depth: usize) -> Result<(), String> {
        if depth > JSON_DEPTH_MAX || name.len() > FIELD_NAME_BYTES_MAX {
            return Err(format!(
                "the JSON exceeds the limit of {JSON_DEPTH_MAX} levels or {FIELD_NAME_BYTES_MAX} bytes in a name"
            ));
        }
        let has_suffixes = self.points.has_suffixes;
        let with = |suffix: &str| [name, if has_suffixes { suffix } else { "" }].concat();
        // A number must stay out of the fields of the other types.
        let is_reserved = BARE_NAMES.contains(&name) || name.ends_with(TEXT_SUFFIX) || name.ends_with(BOOL_SUFFIX);
        let of_number = || with(if is_reserved { "_" } else { "" });
        match value {
            Value::Null => {
                self.has_failed = true;
                Ok(())
            }
            Value::Json(json) => self.add_members(name, &json, depth),
            Value::Times(_) => self.add_members(name, &value.to_json(), depth),
            Value::Bool(truth) => self.push(&with(BOOL_SUFFIX), &truth.to_string()),
            Value::Number(digits) if !loses_digits(&digits) => {
                let name = of_number();
                self.floats.push(Floats::key(self.measurement, &name));
                self.add_float(&name, &digits)
            }
            Value::Bytes(_) => self.push(&with(TEXT_SUFFIX), &value.to_json()),
            _ => {
                let text = as_text(value).unwrap_or_default();
                if is_numeral(text.trim()) {
                    self.numerals.push(Numeral { field: of_number(), source: String::new() });
                }
                self.push(&with(TEXT_SUFFIX), &string(&text))
            }
        }
    }

    fn add_float(&mut self, name: &str, digits: &str) -> Result<(), String> {
        match digits.parse::<f64>() {
            // This form has an exponent instead of hundreds of digits.
            Ok(number) if number.is_finite() => self.push(name, format!("{number:?}").trim_end_matches(".0")),
            _ if digits.ends_with(|last: char| last.is_ascii_digit()) => {
                Err(format!("{name} is too large for a float"))
            }
            _ => self.add(name, Value::Null, 0),
        }
    }

    fn add_members(&mut self, name: &str, json: &str, depth: usize) -> Result<(), String> {
        let separator = if name.is_empty() { "" } else { "_" };
        for (index, (key, member)) in json::members(json)?.into_iter().enumerate() {
            let key: Cow<'_, str> = if json.starts_with('[') { index.to_string().into() } else { key };
            let value = json::value(member);
            if value.is_err() && self.has_base64 {
                continue;
            }
            let step = || match key.chars().all(|letter| letter.is_ascii_alphabetic() || letter == '_') {
                _ if json.starts_with('[') => format!("[{key}]"),
                true => format!(".{key}"),
                false => format!("[{}]", json::string(&key)),
            };
            self.within(step, |fields| fields.add(&format!("{name}{separator}{key}"), value?, depth + 1))?;
        }
        Ok(())
    }

    fn push(&mut self, name: &str, value: &str) -> Result<(), String> {
        let mut name = name.to_owned();
        while ["", "time"].contains(&&*name)
            || self.names.contains(&name)
            || self.element_tag == Some(name.as_str())
            || self.points.tags.iter().any(|(tag, _)| *tag == name)
        {
            name.push('_');
        }
        if self.names.len() == POINT_FIELDS_MAX || name.len() > FIELD_NAME_BYTES_MAX {
            return Err(format!(
                "the point exceeds the limit of {POINT_FIELDS_MAX} fields or {FIELD_NAME_BYTES_MAX} bytes in a name"
            ));
        }
        self.text.extend([if self.names.is_empty() { "" } else { "," }, &escaped(&name, ",= "), "=", value]);
        self.names.insert(name);
        Ok(())
    }
}

/// Whether release 0.7 wrote this text as a number. It spared a whole one that a float would spoil, such as `007` or `+4930123`.
fn is_numeral(text: &str) -> bool {
    let is_spoilt = text.len() > 2 && text.starts_with(['0', '+']) && !text.contains('.') || loses_digits(text);
    !is_spoilt && text.parse().is_ok_and(f64::is_finite)
}

/// Whether declaring a type has rounded the number that was sent. A fraction is never exact as a float, so that does not count.
fn is_rounded(kind: &str, sent: &str, result: &str) -> bool {
    let Ok(number) = sent.parse::<f64>() else { return false };
    match kind {
        "double" => loses_digits(sent) && format!("{:.0}", number.abs()) != sent.trim_start_matches(['+', '-', '0']),
        _ => whole_number(sent).is_none_or(|whole| whole != result),
    }
}

/// Whether it is a whole number of which a float may not have all digits.
fn loses_digits(number: &str) -> bool {
    number.len() > EXACT_DIGITS_MAX
        && !number.contains(['.', 'e', 'E'])
        && !number.parse().is_ok_and(|whole: i64| whole.unsigned_abs() < 1 << 53)
}

/// A field's value. Some servers end a point at any line break.
fn string(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r"))
}
