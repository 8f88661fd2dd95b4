//! Values on their way into the interpreter, and out of it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use cel::common::types::{CelBool, CelBytes, CelList, CelMap, CelMapKey, CelNull, CelString, CelTimestamp};
use cel::common::value::Val;
use cel::objects::{Opaque, OptionalValue};

use super::exact::{self, Written};
use super::json;
use super::value::Value;
use crate::limits::{JSON_DEPTH_MAX, JSON_VALUES_MAX};

/// The JSON of a string that is no text. A list or a map may hold it, but no function takes it.
#[derive(Debug, PartialEq, Eq)]
struct Unreadable(String);

impl Opaque for Unreadable {
    fn runtime_type_name(&self) -> &str {
        "a value with a byte that is not text in UTF-8"
    }
}

pub(super) fn boxed(value: cel::Value) -> Result<Box<dyn Val>, String> {
    value.try_into().map_err(|error: cel::ExecutionError| error.to_string())
}

pub(super) fn to_cel(value: Value<'_>) -> Result<Box<dyn Val>, String> {
    convert(value, 0, &mut 0)
}

fn count_value(depth: usize, count: &mut usize) -> Result<(), String> {
    *count += 1;
    if depth > JSON_DEPTH_MAX || *count > JSON_VALUES_MAX {
        return Err(format!("the JSON exceeds the limit of {JSON_VALUES_MAX} values or {JSON_DEPTH_MAX} levels"));
    }
    Ok(())
}

fn convert(value: Value<'_>, depth: usize, count: &mut usize) -> Result<Box<dyn Val>, String> {
    count_value(depth, count)?;
    Ok(match value {
        Value::Null => Box::new(CelNull),
        Value::Bool(truth) => Box::new(CelBool::from(truth)),
        Value::Number(text) => boxed(exact::number(&text))?,
        Value::Text(text) => Box::new(CelString::from(text.into_owned())),
        Value::Document(text) => Box::new(CelString::from(text.to_owned())),
        Value::Bytes(bytes) => Box::new(CelBytes::from(bytes.into_owned())),
        Value::Time(at) => Box::new(CelTimestamp::from(at)),
        Value::Times(times) => Box::new(CelList::from(times.into_iter().map(to_cel).collect::<Result<Vec<_>, _>>()?)),
        Value::Json(text) => {
            let members = json::members(&text)?.into_iter();
            let mut inner = |member: &str| match json::value(member) {
                Ok(value) => convert(value, depth + 1, count),
                Err(_) => {
                    count_value(depth + 1, count)?;
                    boxed(cel::Value::Opaque(Arc::new(Unreadable(member.to_owned()))))
                }
            };
            if text.starts_with('[') {
                Box::new(CelList::from(members.map(|(_, member)| inner(member)).collect::<Result<Vec<_>, _>>()?))
            } else {
                let entries = members.map(|(name, member)| Ok((CelMapKey::from(name.into_owned()), inner(member)?)));
                Box::new(CelMap::from(entries.collect::<Result<HashMap<_, _>, String>>()?))
            }
        }
    })
}

pub(super) fn from_cel(value: cel::Value) -> Result<Value<'static>, String> {
    let as_json = |value: &cel::Value| match unreadable(value) {
        Some(json) => Ok(json.to_owned()),
        None => Ok(from_cel(value.clone())?.to_bounded_json()?.into_owned()),
    };
    if let Some(Err(error)) = unreadable(&value).map(json::value) {
        return Err(error);
    }
    Ok(match value {
        cel::Value::Null => Value::Null,
        cel::Value::Bool(truth) => Value::Bool(truth),
        cel::Value::Int(number) => Value::number(number),
        cel::Value::UInt(number) => Value::number(number),
        // A whole one has no fraction.
        cel::Value::Float(number) => Value::number(number),
        cel::Value::Opaque(ref opaque) if let Some(Written(text)) = opaque.downcast_ref::<Written>() => {
            Value::number(text)
        }
        cel::Value::String(text) => Value::Text(Arc::unwrap_or_clone(text).into()),
        cel::Value::Bytes(bytes) => Value::Bytes(Arc::unwrap_or_clone(bytes).into()),
        cel::Value::Timestamp(at) => Value::Time(at),
        cel::Value::Duration(length) => Value::number(length.as_seconds_f64()),
        cel::Value::List(elements) if are_times(&elements) => {
            Value::Times(elements.iter().cloned().map(from_cel).collect::<Result<_, _>>()?)
        }
        cel::Value::List(elements) => Value::Json(
            format!("[{}]", elements.iter().map(as_json).collect::<Result<Vec<_>, String>>()?.join(",")).into(),
        ),
        cel::Value::Map(map) => {
            let members = map.map.iter().map(|(name, value)| Ok((name.to_string(), as_json(value)?)));
            Value::Json(json::object(members.collect::<Result<BTreeMap<_, _>, String>>()?).into())
        }
        other => match <&OptionalValue>::try_from(&other).map_err(|_| "the result is not a value")?.value() {
            Some(value) => from_cel(value.clone())?,
            None => Value::Null,
        },
    })
}

fn unreadable(value: &cel::Value) -> Option<&str> {
    let cel::Value::Opaque(opaque) = value else { return None };
    opaque.downcast_ref::<Unreadable>().map(|Unreadable(json)| json.as_str())
}

fn are_times(elements: &[cel::Value]) -> bool {
    let mut present = elements.iter().filter(|element| !matches!(element, cel::Value::Null)).peekable();
    present.peek().is_some() && present.all(|element| matches!(element, cel::Value::Timestamp(_)))
}
