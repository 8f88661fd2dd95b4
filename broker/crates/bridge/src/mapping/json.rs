//! JSON, one level at a time. What lies deeper stays text, so a payload needs little more memory than it has bytes.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;

use super::repair;
use super::value::{Value, quoted};
use crate::limits::JSON_VALUES_MAX;

/// The name and the JSON of each member of an object. The elements of an array have empty names.
pub(crate) type Members<'a> = Vec<(Cow<'a, str>, &'a str)>;

/// The members of an object or an array.
pub(crate) fn members(json: &str) -> Result<Members<'_>, String> {
    let mut reader = serde_json::Deserializer::from_str(json);
    let members = reader.deserialize_any(Level).and_then(|members| reader.end().map(|()| members));
    members.map_err(|error| error.to_string())
}

/// The text without the white space around it, if it is JSON.
pub(crate) fn checked(text: &str) -> Result<&str, String> {
    serde_json::from_str(text).map(RawValue::get).map_err(|error| error.to_string())
}

/// Whether a bare payload reads as a number without being a plain decimal, as `12E3` and `007` do. It stays a text.
pub(super) fn may_be_code(text: &str) -> bool {
    let is_number = text.parse::<f64>().is_ok() && text.contains(|letter: char| letter.is_ascii_digit());
    is_number && (text.contains(['e', 'E']) || checked(text).is_err())
}

/// A whole payload without the white space around it, if it is JSON as it is.
pub(crate) fn as_sent(text: &str) -> Option<&str> {
    checked(text).ok().filter(|json| !may_be_code(json))
}

/// A text as JSON in which failed readings are null, if it is that. It is borrowed unless it was repaired.
pub(crate) fn of_document(text: &str) -> Option<Cow<'_, str>> {
    let is_json = |json: &String| !has_stray_byte(json) && checked(json).is_ok();
    as_sent(text).map(Cow::from).or_else(|| repair::repaired(text.as_bytes()).filter(is_json).map(Cow::from))
}

/// Whether a part of a payload had a byte that is not UTF-8, or a control character in a string.
pub(crate) fn has_stray_byte(json: &str) -> bool {
    repair::has_mark(json)
}

/// Fails for JSON that cannot be passed on as it was sent.
pub(super) fn usable(json: &str) -> Result<&str, String> {
    match repair::first_marked(json) {
        None => Ok(json),
        Some(marked) => Err(format!(
            "the value {} has a byte that is not text in UTF-8; correct the device, or use only its other values",
            quoted(&marked)
        )),
    }
}

/// The value of JSON that was checked.
pub(crate) fn value(json: &str) -> Result<Value<'_>, String> {
    Ok(match json.as_bytes() {
        b"null" => Value::Null,
        b"true" => Value::Bool(true),
        b"false" => Value::Bool(false),
        [b'{' | b'[', ..] => Value::Json(json.into()),
        [b'"', ..] => Value::Text(text(json).map_err(|error| usable(json).err().unwrap_or_else(|| error.to_string()))?),
        _ => Value::Number(json.into()),
    })
}

/// A text as JSON.
pub(crate) fn string(text: &str) -> String {
    serde_json::to_string(text).expect("every text can be written")
}

/// An object with these names and this JSON.
pub(crate) fn object(members: impl IntoIterator<Item = (impl AsRef<str>, impl fmt::Display)>) -> String {
    let members = members.into_iter().map(|(name, json)| format!("{}:{json}", string(name.as_ref())));
    format!("{{{}}}", members.collect::<Vec<_>>().join(","))
}

fn text(string: &str) -> serde_json::Result<Cow<'_, str>> {
    serde_json::from_str(string).map(|Text(text)| text)
}

/// The name of one member must not keep the others from being read, so its stray bytes are taken for Latin-1.
fn name(string: &str) -> Cow<'_, str> {
    let plain = &string[1..string.len() - 1];
    match plain.contains('\\') {
        true => text(string).ok().or_else(|| repair::first_marked(string).map(Cow::from)).unwrap_or(plain.into()),
        false => plain.into(),
    }
}

/// Borrowed, unless it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

struct Level;

impl<'de> Visitor<'de> for Level {
    type Value = Members<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Members<'de>, A::Error> {
        collect(|| Ok(map.next_entry()?.map(|(key, json): (&RawValue, _)| (name(key.get()), json))))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Members<'de>, A::Error> {
        collect(|| Ok(elements.next_element()?.map(|json| ("".into(), json))))
    }
}

fn collect<'a, E: de::Error>(
    mut next: impl FnMut() -> Result<Option<(Cow<'a, str>, &'a RawValue)>, E>,
) -> Result<Members<'a>, E> {
    let mut members = Vec::with_capacity(16);
    while let Some((name, json)) = next()? {
        if members.len() == JSON_VALUES_MAX {
            return Err(E::custom(format!("an object or array exceeds the limit of {JSON_VALUES_MAX} members")));
        }
        members.push((name, json.get()));
    }
    Ok(members)
}
