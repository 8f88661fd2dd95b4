//! JSON, one level at a time. What lies deeper stays text, so a payload needs little more memory than it has bytes.

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;

use super::value::Value;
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

/// The value of JSON that was checked.
pub(crate) fn value(json: &str) -> Result<Value<'_>, String> {
    Ok(match json.as_bytes() {
        b"null" => Value::Null,
        b"true" => Value::Bool(true),
        b"false" => Value::Bool(false),
        [b'{' | b'[', ..] => Value::Json(json.into()),
        [b'"', ..] => Value::Text(serde_json::from_str::<Text<'_>>(json).map_err(|error| error.to_string())?.0),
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
        collect(|| Ok(map.next_entry()?.map(|(Text(name), json)| (name, json))))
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
