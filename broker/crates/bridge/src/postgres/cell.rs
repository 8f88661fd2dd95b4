//! A value as the input of a column's type. The server converts the text; this only mends what devices send, and refuses early what the
//! server would refuse or would have to guess.

use std::borrow::Cow;

use chrono::{DateTime, FixedOffset};

use crate::mapping::{Value, is_failed_reading, json, number_in, text_of, time, whole_number};

/// The types that take more than their own text.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Kind {
    Integer,
    Number,
    Bool,
    Time,
    Date,
    /// `time` and `timetz`.
    TimeOfDay,
    Json,
    Bytes,
    Array(Box<Kind>),
    /// Every other type.
    Text,
}

impl Kind {
    pub(super) fn of(type_name: &str) -> Kind {
        match type_name {
            "smallint" | "integer" | "bigint" => Kind::Integer,
            "real" | "double precision" | "numeric" => Kind::Number,
            "boolean" => Kind::Bool,
            "timestamp with time zone" | "timestamp without time zone" => Kind::Time,
            "date" => Kind::Date,
            "time without time zone" | "time with time zone" => Kind::TimeOfDay,
            "json" | "jsonb" => Kind::Json,
            "bytea" => Kind::Bytes,
            other => other.strip_suffix("[]").map_or(Kind::Text, |element| Kind::Array(Kind::of(element).into())),
        }
    }

    /// The bytes for a column of [`Kind::Bytes`], and the text for all others. `None` is NULL.
    pub(super) fn input<'v>(&self, value: &'v Value<'_>) -> Result<Option<Cow<'v, [u8]>>, String> {
        let text = match (self, value) {
            _ if self.is_null(value) => return Ok(None),
            (Kind::Bytes, Value::Bytes(bytes)) => return Ok(Some(bytes.as_ref().into())),
            (_, Value::Bytes(bytes)) => {
                let text = text_of(bytes).ok_or("the bytes are not text in UTF-8; use a column of type bytea")?;
                return Ok(self.input(&Value::Document(&text))?.map(|input| input.into_owned().into()));
            }
            _ => self.text(value)?,
        };
        if *self != Kind::Bytes && text.contains('\0') {
            return Err("the text has a NUL character, which PostgreSQL only stores in bytea".to_owned());
        }
        Ok(Some(match text {
            Cow::Borrowed(text) => text.as_bytes().into(),
            Cow::Owned(text) => text.into_bytes().into(),
        }))
    }

    /// A text such as `nan` is a failed reading where the column takes no texts.
    fn is_null(&self, value: &Value<'_>) -> bool {
        let takes_texts = matches!(self, Kind::Text | Kind::Json | Kind::Bytes);
        match value {
            Value::Text(text) => !takes_texts && is_failed_reading(text),
            Value::Document(text) => !takes_texts && is_failed_reading(text),
            other => *other == Value::Null,
        }
    }

    fn text<'v>(&self, value: &'v Value<'_>) -> Result<Cow<'v, str>, String> {
        let written = match value {
            Value::Text(text) | Value::Number(text) => Some(text.as_ref()),
            Value::Document(text) => Some(*text),
            _ => None,
        };
        let unfit = |what: &str| format!("{value} is not a {what}");
        let no_time = || unfit("time in seconds, milliseconds or RFC 3339; use parseTime for another format");
        Ok(match (self, value) {
            (Kind::Integer | Kind::Number, Value::Bool(truth)) => if *truth { "1" } else { "0" }.into(),
            (Kind::Number, _) => written.and_then(number_in).ok_or_else(|| unfit("number"))?.0.into(),
            (Kind::Integer, _) => match written.and_then(number_in) {
                Some((text, _)) if text.parse::<i64>().is_ok() => text.into(),
                Some((text, _)) if let Some(digits) = whole_number(text) => digits.into(),
                _ => return Err(unfit("whole number")),
            },
            (Kind::Bool, Value::Document(text)) => text.trim().trim_matches('"').into(),
            (Kind::Json, Value::Document(text)) if let Some(json) = json::of_document(text) => json,
            (Kind::Json, _) => value.to_bounded_json()?,
            (Kind::Date, Value::Time(at)) => at.date_naive().to_string().into(),
            (Kind::TimeOfDay, Value::Time(at)) => time_of_day(*at).into(),
            // PostgreSQL takes `12:30` and `123000` itself, but no `T` between a date and a time.
            (Kind::TimeOfDay, _)
                if let Some(at) = written.filter(|text| text.contains('T')).and_then(time::as_written) =>
            {
                time_of_day(at).into()
            }
            (_, Value::Time(at)) => time::to_text(*at).into(),
            (Kind::Time, _) => time::to_text(written.and_then(time::as_written).ok_or_else(no_time)?).into(),
            (Kind::Date, _) => written.and_then(time::as_written).ok_or_else(no_time)?.date_naive().to_string().into(),
            (Kind::Array(element), Value::Json(text)) if text.starts_with('[') => {
                element.array(json::members(text)?.into_iter().map(|(_, member)| json::value(member)))?.into()
            }
            (Kind::Array(element), Value::Times(times)) => element.array(times.iter().cloned().map(Ok))?.into(),
            _ => written.map_or_else(|| value.to_json(), Cow::from),
        })
    }

    /// The literal of an array of this kind.
    fn array<'v>(&self, elements: impl Iterator<Item = Result<Value<'v>, String>>) -> Result<String, String> {
        let literal = |element: Result<Value<'v>, String>| match element? {
            value if self.is_null(&value) => Ok("NULL".to_owned()),
            value => Ok(format!("\"{}\"", self.text(&value)?.replace('\\', "\\\\").replace('"', "\\\""))),
        };
        let elements = elements.map(literal).collect::<Result<Vec<_>, String>>()?;
        Ok(format!("{{{}}}", elements.join(",")))
    }
}

/// With its offset, which the type `time` ignores.
fn time_of_day(at: DateTime<FixedOffset>) -> String {
    format!("{}{}", at.time(), at.offset())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(type_name: &str, value: &Value<'_>) -> Result<String, String> {
        let input = Kind::of(type_name).input(value)?;
        Ok(input.map_or("NULL".to_owned(), |bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    #[test]
    fn json_becomes_the_input_of_its_column() {
        const NOON: &str = "2026-01-02T12:00:00Z";
        for (type_name, json, expected) in [
            ("double precision", r#"" 21.5""#, "21.5"),
            ("numeric", "0.12345678901234567890123", "0.12345678901234567890123"),
            ("bigint", "9007199254740993", "9007199254740993"),
            ("integer", "21.0", "21"),
            ("integer", "1e3", "1000"),
            ("integer", "-1200e-2", "-12"),
            ("integer", "-0.0", "0"),
            ("bigint", "9007199254740993.0", "9007199254740993"),
            ("bigint", "1.234567890123456789e18", "1234567890123456789"),
            ("smallint", "true", "1"),
            ("integer", "null", "NULL"),
            ("timestamp with time zone", "1767355200", NOON),
            ("timestamp with time zone", "1767355200.25", "2026-01-02T12:00:00.250Z"),
            ("timestamp with time zone", r#""1767355200000""#, NOON),
            ("timestamp with time zone", "1767355200000000", NOON),
            ("timestamp with time zone", "1767355200000000000", NOON),
            ("timestamp without time zone", r#""2026-01-02T13:00:00+01:00""#, NOON),
            ("timestamp with time zone", r#""2026-01-02T13:00:00+0100""#, NOON),
            ("timestamp with time zone", r#""2026-01-02 12:00:00""#, NOON),
            ("timestamp with time zone", "20260102120000", NOON),
            ("timestamp with time zone", r#""202601021200""#, NOON),
            ("date", r#""2026-01-02""#, "2026-01-02"),
            ("date", r#""20260701""#, "2026-07-01"),
            ("date", r#""2026-07-01T00:30:00+02:00""#, "2026-07-01"),
            ("time without time zone", r#""2026-07-01T00:30:00+02:00""#, "00:30:00+02:00"),
            ("time without time zone", r#""123000""#, "123000"),
            ("real", r#""NaN""#, "NULL"),
            ("integer", r#""-inf""#, "NULL"),
            ("real[]", r#"[1,"nan"]"#, r#"{"1",NULL}"#),
            ("text", r#""nan""#, "nan"),
            ("text", r#"{"a": 1}"#, r#"{"a": 1}"#),
            ("text", r#""a\"b""#, "a\"b"),
            ("jsonb", r#""21""#, r#""21""#),
            ("text[]", r#"["a\"},b",null,1]"#, r#"{"a\"},b",NULL,"1"}"#),
        ] {
            assert_eq!(input(type_name, &json::value(json).unwrap()).as_deref(), Ok(expected), "{json} as {type_name}");
        }
    }

    #[test]
    fn a_whole_payload_is_read_for_its_column() {
        for (type_name, payload, expected) in [
            ("real", &b"\xef\xbb\xbf\"21.5\"\r\n\0"[..], "21.5"),
            ("jsonb", b"{\"a\":1}\0", "{\"a\":1}"),
            ("jsonb", b"ON", "\"ON\""),
            ("real", b"-nan\r\n", "NULL"),
            ("integer", b"Infinity", "NULL"),
            ("text", b"nan", "nan"),
            ("jsonb", b"nan", "null"),
            ("jsonb", br#"{"a": NaN, "b": "NaN"}"#, r#"{"a": null, "b": "NaN"}"#),
            ("jsonb", b"[NaN", r#""[NaN""#),
            ("bytea", b"a\0", "a\0"),
        ] {
            assert_eq!(input(type_name, &Value::Bytes(payload.into())).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn what_would_be_guessed_or_cut_is_refused() {
        for (type_name, json, expected) in [
            ("integer", "21.5", "21.5 is not a whole number"),
            ("bigint", "4503599627370497.5", "is not a whole number"),
            ("real", r#""21,5""#, r#""21,5" is not a number"#),
            ("real", r#""""#, r#""" is not a number"#),
            ("date", r#""01/02/2026""#, "is not a time"),
            ("date", r#""01-02-26""#, "is not a time"),
            ("date", r#""now""#, "is not a time"),
            ("date", "20261301123000", "is not a time"),
            ("date", "1e300", "is not a time"),
            ("text", r#""a\u0000b""#, "NUL"),
        ] {
            let error = input(type_name, &json::value(json).unwrap()).unwrap_err();
            assert!(error.contains(expected), "{json} as {type_name}: {error}");
        }
    }
}
