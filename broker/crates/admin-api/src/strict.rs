//! Reads the body of a request without the tolerance that its type has for answers.

use std::fmt;
use std::marker::PhantomData;

use schemars::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Error, Value};

use crate::openapi;

/// Reads JSON, and refuses the keys and the values of enumerations that the schema of `T` does not have.
///
/// # Errors
/// Those, and if the JSON is no `T`.
pub fn strict<T: DeserializeOwned + JsonSchema>(json: &[u8]) -> Result<T, Error> {
    check(&openapi::inline_schema::<T>(), &serde_json::from_slice(json)?)?;
    serde_json::from_slice(json)
}

fn check(schema: &Value, value: &Value) -> Result<(), Error> {
    // The choices are those of an `Option`, and only its content has keys or values.
    schema["anyOf"].as_array().into_iter().flatten().try_for_each(|choice| check(choice, value))?;
    match (value, &schema["enum"], &schema["properties"]) {
        (Value::String(text), Value::Array(known), _) if !known.contains(value) => {
            Err(unknown("variant", text, known.iter().filter_map(Value::as_str)))
        }
        (Value::Object(fields), _, Value::Object(known)) => fields.iter().try_for_each(|(key, field)| {
            check(known.get(key).ok_or_else(|| unknown("field", key, known.keys().map(String::as_str)))?, field)
        }),
        (Value::Array(items), ..) => items.iter().try_for_each(|item| check(&schema["items"], item)),
        _ => Ok(()),
    }
}

/// In the words of serde.
fn unknown<'a>(what: &str, name: &str, known: impl Iterator<Item = &'a str>) -> Error {
    let known: Vec<String> = known.map(|name| format!("`{name}`")).collect();
    Error::custom(format!("unknown {what} `{name}`, expected one of {}", known.join(", ")))
}

/// A `T` that is read only from a JSON object: serde would also read a struct from a list of its values.
#[derive(Debug)]
pub struct Object<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Object<T>, D::Error> {
        struct Fields<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
            type Value = T;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(fields))
            }
        }

        deserializer.deserialize_map(Fields(PhantomData)).map(Object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bans::{BanKind, BanPage};

    #[test]
    fn the_server_refuses_what_a_client_ignores() {
        for (ban, error) in [
            (r#"{"kind": "user", "colour": 1}"#, "unknown field `colour`, expected one of `created_at_ms`, "),
            (r#"{"kind": "zone"}"#, "unknown variant `zone`, expected one of `client_id`, `user`, `address`"),
        ] {
            let json = format!(r#"{{"bans": [{ban}]}}"#);
            serde_json::from_str::<BanPage>(&json).unwrap();
            let refused = strict::<BanPage>(json.as_bytes()).unwrap_err().to_string();
            assert!(refused.starts_with(error), "{refused}");
        }
        assert_eq!(strict::<Option<BanKind>>(b"\"user\"").unwrap(), Some(BanKind::User));
        strict::<Option<BanKind>>(b"\"zone\"").unwrap_err();
    }
}
