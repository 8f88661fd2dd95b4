//! Values on their way into the interpreter, and out of it.

use std::collections::{BTreeMap, HashMap};

use cel::common::types::{
    CelBool, CelBytes, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString, CelTimestamp, CelUInt,
};
use cel::common::value::Val;
use cel::objects::OptionalValue;

use super::json;
use super::value::Value;
use crate::limits::{JSON_DEPTH_MAX, JSON_VALUES_MAX};

/// Up to this, a double has every integer.
const EXACT_MAX: u64 = 1 << 53;

pub(super) fn to_cel(value: Value<'_>) -> Result<Box<dyn Val>, String> {
    convert(value, 0, &mut 0)
}

fn convert(value: Value<'_>, depth: usize, count: &mut usize) -> Result<Box<dyn Val>, String> {
    *count += 1;
    if depth > JSON_DEPTH_MAX || *count > JSON_VALUES_MAX {
        return Err(format!("the JSON exceeds the limit of {JSON_VALUES_MAX} values or {JSON_DEPTH_MAX} levels"));
    }
    Ok(match value {
        Value::Null => Box::new(CelNull),
        Value::Bool(truth) => Box::new(CelBool::from(truth)),
        // 21 and 21.5 must have one type.
        Value::Number(text) => match (text.parse::<i64>(), text.parse::<u64>()) {
            (Ok(large), _) if large.unsigned_abs() > EXACT_MAX => Box::new(CelInt::from(large)),
            (Err(_), Ok(larger)) => Box::new(CelUInt::from(larger)),
            // As a text it keeps its digits, and operators still take it for a number.
            (Err(_), Err(_)) if text.len() > 18 && text.bytes().all(|digit| digit.is_ascii_digit()) => {
                Box::new(CelString::from(text.into_owned()))
            }
            _ => Box::new(CelDouble::from(text.parse::<f64>().map_err(|error| error.to_string())?)),
        },
        Value::Text(text) => Box::new(CelString::from(text.into_owned())),
        Value::Document(text) => Box::new(CelString::from(text.to_owned())),
        Value::Bytes(bytes) => Box::new(CelBytes::from(bytes.into_owned())),
        Value::Time(at) => Box::new(CelTimestamp::from(at.fixed_offset())),
        Value::Json(text) => {
            let members = json::members(&text)?.into_iter();
            let mut inner = |member| convert(json::value(member)?, depth + 1, count);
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
    let as_json = |value: &cel::Value| Ok(from_cel(value.clone())?.to_bounded_json()?.into_owned());
    Ok(match value {
        cel::Value::Null => Value::Null,
        cel::Value::Bool(truth) => Value::Bool(truth),
        cel::Value::Int(number) => Value::number(number),
        cel::Value::UInt(number) => Value::number(number),
        // A whole one has no fraction.
        cel::Value::Float(number) => Value::number(number),
        cel::Value::String(text) => Value::Text(std::sync::Arc::unwrap_or_clone(text).into()),
        cel::Value::Bytes(bytes) => Value::Bytes(std::sync::Arc::unwrap_or_clone(bytes).into()),
        cel::Value::Timestamp(at) => Value::Time(at.to_utc()),
        cel::Value::Duration(length) => Value::number(length.as_seconds_f64()),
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
