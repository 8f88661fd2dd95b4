//! Numbers that a double would change.
//!
//! One that an expression only passes on keeps its spelling, and whole ones are compared and calculated with all their digits.

use std::cmp::Ordering;
use std::sync::Arc;

use cel::common::ast::operators as op;
use cel::common::types::{CelDouble, CelInt, CelList, CelMap, CelString, CelUInt};
use cel::common::value::Val;
use cel::objects::{Map, Opaque};

use super::value::number_in;

/// Below this, a double has every integer.
const LARGE: f64 = (1_u64 << 53) as f64;
/// A double has all digits of a number with so many characters.
const SHORT_BYTES_MAX: usize = 15;
const TYPE_NAME: &str = "number";
const TOO_LONG: &str = "a whole number would lose digits; it is exact only with other whole numbers, up to 38 digits";

/// A number as the payload has it, such as `1.10`. Functions get it through [`plain`].
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Written(pub String);

impl Opaque for Written {
    fn runtime_type_name(&self) -> &str {
        TYPE_NAME
    }
}

/// A number of JSON for the interpreter.
pub(super) fn number(text: &str) -> cel::Value {
    let is_short =
        text.len() <= SHORT_BYTES_MAX && !text.contains(['e', 'E']) && !(text.contains('.') && text.ends_with('0'));
    match calculable(text) {
        cel::Value::Float(number) if is_short || number.to_string() == text => cel::Value::Float(number),
        whole @ (cel::Value::Int(_) | cel::Value::UInt(_)) if !text.contains('.') => whole,
        _ => cel::Value::Opaque(Arc::new(Written(text.to_owned()))),
    }
}

/// A double, since 21 and 21.5 must have one type. A large whole number is an integer, or else a text, which keeps its digits.
pub(super) fn calculable(text: &str) -> cel::Value {
    let double = text.parse::<f64>().unwrap_or(f64::NAN);
    let Some(digits) = (double.abs() >= LARGE).then_some(text).and_then(digits_of) else {
        return cel::Value::Float(double);
    };
    let integer = digits.parse().map(cel::Value::Int).or_else(|_| digits.parse().map(cel::Value::UInt));
    integer.unwrap_or_else(|_| cel::Value::String(Arc::new(digits.to_owned())))
}

pub(super) fn is_written(value: &dyn Val) -> bool {
    value.get_type().name() == TYPE_NAME
}

/// The text of a [`Written`].
pub(super) fn spelling(value: &dyn Val) -> Option<String> {
    let Ok(cel::Value::Opaque(opaque)) = cel::Value::try_from(is_written(value).then_some(value)?) else { return None };
    opaque.downcast_ref::<Written>().map(|Written(text)| text.clone())
}

/// The value with each [`Written`] in it made [`calculable`]. `None` if it has none.
pub(super) fn plain(value: &dyn Val) -> Option<Box<dyn Val>> {
    fn has_written(value: &dyn Val) -> bool {
        let (list, map) = (value.downcast_ref::<CelList<'_>>(), value.downcast_ref::<CelMap<'_>>());
        is_written(value)
            || list.is_some_and(|list| list.inner().iter().any(|one| has_written(one.as_ref())))
            || map.is_some_and(|map| map.inner().iter().any(|(_, one)| has_written(one.as_ref())))
    }
    fn replaced(value: &cel::Value) -> cel::Value {
        match value {
            cel::Value::Opaque(opaque) if let Some(Written(text)) = opaque.downcast_ref::<Written>() => {
                calculable(text)
            }
            cel::Value::List(elements) => cel::Value::List(Arc::new(elements.iter().map(replaced).collect())),
            cel::Value::Map(Map { map }) => cel::Value::Map(Map {
                map: Arc::new(map.iter().map(|(name, member)| (name.clone(), replaced(member))).collect()),
            }),
            other => other.clone(),
        }
    }
    if !has_written(value) {
        return None;
    }
    replaced(&cel::Value::try_from(value).ok()?).try_into().ok()
}

/// The order of two numbers, each with its double.
pub(super) fn compare(operands: [&dyn Val; 2], (left, right): (f64, f64)) -> Result<Option<Ordering>, &'static str> {
    // Rounding may make numbers equal, but does not swap them.
    if left != right || left.abs() < LARGE || !operands.into_iter().any(is_integer) {
        return Ok(left.partial_cmp(&right));
    }
    whole(operands[0]).zip(whole(operands[1])).map(|(left, right)| Some(left.cmp(&right))).ok_or(TOO_LONG)
}

/// The result for two numbers whose doubles give `rounded`. `None` if that is as good: a fraction is never exact.
pub(super) fn calculate(
    operator: &str,
    operands: [&dyn Val; 2],
    (left, right): (f64, f64),
    rounded: f64,
) -> Result<Option<cel::Value>, &'static str> {
    let is_large = |operand, double: f64| double.abs() >= LARGE && is_integer(operand);
    let has_large = is_large(operands[0], left) || is_large(operands[1], right);
    let becomes_large = rounded.abs() >= LARGE && left.abs() < LARGE && right.abs() < LARGE;
    if !has_large && !becomes_large {
        return Ok(None);
    }
    let result = match (operator, whole(operands[0]).zip(whole(operands[1]))) {
        (op::DIVIDE, Some((left, right))) if left.checked_rem(right) == Some(0) => Some(left / right),
        (op::DIVIDE, _) => return Ok(None),
        (_, None) if !has_large => return Ok(None),
        (op::MULTIPLY, None) if left.fract() != 0.0 || right.fract() != 0.0 => return Ok(None),
        (_, None) => None,
        (op::ADD, Some((left, right))) => left.checked_add(right),
        (op::SUBSTRACT, Some((left, right))) => left.checked_sub(right),
        (op::MULTIPLY, Some((left, right))) => left.checked_mul(right),
        (_, Some((_, 0))) => return Ok(None),
        (_, Some((left, right))) => left.checked_rem(right),
    };
    result.map(|result| Some(number(&result.to_string()))).ok_or(TOO_LONG)
}

/// Whether it is an integer, or a text with the digits of one.
fn is_integer(value: &dyn Val) -> bool {
    value.downcast_ref::<CelInt>().is_some()
        || value.downcast_ref::<CelUInt>().is_some()
        || value
            .downcast_ref::<CelString<'_>>()
            .is_some_and(|text| number_in(text.inner()).and_then(|(text, _)| digits_of(text)).is_some())
}

fn whole(value: &dyn Val) -> Option<i128> {
    let of_double = |double: f64| (double.fract() == 0.0 && double.abs() < 1e38).then_some(double as i128);
    if let Some(text) = value.downcast_ref::<CelString<'_>>() {
        let (text, double) = number_in(text.inner())?;
        return digits_of(text)
            .map_or(of_double(double).filter(|_| double.abs() < LARGE), |digits| digits.parse().ok());
    }
    (value.downcast_ref::<CelInt>().map(|number| i128::from(*number.inner())))
        .or_else(|| value.downcast_ref::<CelUInt>().map(|number| i128::from(*number.inner())))
        .or_else(|| of_double(*value.downcast_ref::<CelDouble>()?.inner()))
}

/// The sign and the digits of a whole number that has no exponent.
fn digits_of(text: &str) -> Option<&str> {
    let (signed, fraction) = text.split_once('.').unwrap_or((text, ""));
    let are_digits = signed.trim_start_matches(['+', '-']).bytes().all(|digit| digit.is_ascii_digit());
    (are_digits && fraction.bytes().all(|digit| digit == b'0')).then_some(signed)
}

/// The digits of a decimal number whose fraction is zero, such as `21.0` or `1.5e3`. A float would lose some.
pub(crate) fn whole_number(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let exponent = exponent.parse::<i32>().ok()?.checked_sub(fraction.len().try_into().ok()?)?;
    let scale = 10_i128.checked_pow(exponent.unsigned_abs())?;
    let number = if exponent < 0 { (digits % scale == 0).then(|| digits / scale) } else { digits.checked_mul(scale) };
    number.map(|number| number.to_string())
}
