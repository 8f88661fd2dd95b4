//! The functions and operators that expressions have.
//!
//! CEL refuses `21.5 * 9`, whose operands differ in type. JSON has one type of numbers, and devices put some in quotes. So if either
//! operand is a number, the operators here take the other as one too.
//!
//! A failed reading is null. It must not cost the other values of its message, so a calculation with null gives null, and null is neither
//! less nor greater than anything.

use std::cmp::Ordering;
use std::sync::{Arc, LazyLock};

use cel::common::ast::operators as op;
use cel::common::types::{
    CelBool, CelDouble, CelInt, CelNull, CelString, CelTimestamp, CelUInt, DOUBLE_TYPE, DYN_TYPE, INT_TYPE, NULL_TYPE,
    UINT_TYPE,
};
use cel::common::value::{CowVal, Val};
use cel::{DeclarationError, Env, ExecutionError, RuntimeOptions, extensions};
use chrono::{DateTime, Utc};

use super::time::{self, strptime};
use super::value::{is_failed_reading, number_in};
use super::{conversion, exact};
use crate::limits::ITERATIONS_MAX;

pub(super) static ENVIRONMENT: LazyLock<Arc<Env>> =
    LazyLock::new(|| Arc::new(environment().expect("no function is declared twice")));

/// The functions that an error suggests for a misspelt one.
pub(super) const SUGGESTED: [&str; 12] = [
    "parseTime",
    "unixSeconds",
    "unixMillis",
    "timestamp",
    "double",
    "int",
    "string",
    "size",
    "contains",
    "startsWith",
    "endsWith",
    "matches",
];

/// Gives null for a text that is a failed reading, and any other value as it is.
const READING: &str = "@reading";
/// As [`READING`], but gives the number in a text. A list gives its numbers, or null if one has failed.
const NUMBER: &str = "@number";
/// Gives a value whose numbers a function can take.
pub(super) const PLAIN: &str = "@plain";
/// Gives a number as the text that the payload has for it, if a double would change that, and any other value as it is.
const SPELLING: &str = "@spelling";
/// The functions that only pass on, spell or count their arguments.
pub(super) const CARRIERS: [&str; 8] = ["size", "dyn", "or", "orValue", "value", "hasValue", "optional.of", "string"];
/// Gives a timestamp without its offset, and any other value as it is.
pub(super) const IN_UTC: &str = "@inUtc";

/// The functions of CEL that make a truth value, a number or a time of a text.
const CONVERSIONS: [&str; 5] = ["bool", "double", "int", "uint", "timestamp"];
/// The other functions of CEL with one argument that give null for null.
const CALCULATIONS: [&str; 9] = [
    "string",
    "math.abs",
    "math.ceil",
    "math.floor",
    "math.round",
    "math.sign",
    "math.sqrt",
    "math.trunc",
    "math.bitNot",
];
/// Those with two. The first are `math.greatest` and `math.least`.
const BINARY_CALCULATIONS: [&str; 7] =
    ["math.@max", "math.@min", "math.bitAnd", "math.bitOr", "math.bitXor", "math.bitShiftLeft", "math.bitShiftRight"];
const ARITHMETIC: [&str; 5] = [op::ADD, op::SUBSTRACT, op::MULTIPLY, op::DIVIDE, op::MODULO];
const COMPARISONS: [&str; 6] = [op::EQUALS, op::NOT_EQUALS, op::LESS, op::LESS_EQUALS, op::GREATER, op::GREATER_EQUALS];

type Outcome<'b, 'v> = Result<CowVal<'b, 'v>, ExecutionError>;

/// The function that stands for an operator.
pub(super) fn replacement(operator: &str) -> Option<String> {
    let is_replaced = ARITHMETIC.contains(&operator) || COMPARISONS.contains(&operator) || operator == op::NEGATE;
    is_replaced.then(|| format!("@{operator}"))
}

/// The function through which the arguments of another have to pass.
pub(super) fn reader_of(function: &str) -> Option<&'static str> {
    match function {
        "string" => Some(SPELLING),
        _ if function.starts_with("math.") => Some(NUMBER),
        _ => CONVERSIONS.contains(&function).then_some(READING),
    }
}

fn environment() -> Result<Env, DeclarationError> {
    let mut env = Env::stdlib();
    env.set_options(RuntimeOptions::default().with_max_iterations(ITERATIONS_MAX));
    for extension in [extensions::strings, extensions::math, extensions::encoders] {
        env.add_extension(extension)?;
    }
    for (name, per_second) in [("unixSeconds", 1), ("unixMillis", 1_000)] {
        env.add_overload_with(name, name, vec![DYN_TYPE], move |arguments| {
            timestamp(name, &arguments, |number| time::of_unix(number, per_second))
        })?;
    }
    env.add_overload_with("timestamp", "double_to_timestamp", vec![DOUBLE_TYPE], |arguments| {
        timestamp("timestamp", &arguments, time::of_number)
    })?;
    for count in [3, 4] {
        let (id, types) = (format!("parseTime_{count}"), Vec::from_iter((0..count).map(|_| DYN_TYPE)));
        env.add_overload_with("parseTime", &id, types, |arguments| parse_time(&arguments))?;
    }
    for operator in ARITHMETIC.into_iter().chain(COMPARISONS) {
        let name = format!("@{operator}");
        env.add_overload_with(&name, &name, vec![DYN_TYPE, DYN_TYPE], move |operands| apply(operator, &operands))?;
    }
    add_unary(&mut env, &format!("@{}", op::NEGATE), negate)?;
    add_unary(&mut env, READING, |value| Ok(if is_absent(value.as_ref()) { CowVal::owned(CelNull) } else { value }))?;
    add_unary(&mut env, NUMBER, number)?;
    add_unary(&mut env, PLAIN, |value| Ok(plain(value)))?;
    add_unary(&mut env, SPELLING, |value| {
        Ok(exact::spelling(value.as_ref()).map_or(value, |text| CowVal::owned(CelString::from(text))))
    })?;
    add_unary(&mut env, IN_UTC, |value| {
        let at = value.as_ref().downcast_ref::<CelTimestamp>().map(|at| at.inner().to_utc());
        Ok(at.map_or(value, |at| CowVal::owned(CelTimestamp::from(at.fixed_offset()))))
    })?;
    add_null_overloads(&mut env)?;
    Ok(env)
}

fn add_unary(
    env: &mut Env,
    name: &str,
    function: for<'b, 'v> fn(CowVal<'b, 'v>) -> Outcome<'b, 'v>,
) -> Result<(), DeclarationError> {
    env.add_overload_with(name, name, vec![DYN_TYPE], move |mut arguments| function(arguments.remove(0)))
}

fn add_null_overloads(env: &mut Env) -> Result<(), DeclarationError> {
    for name in CONVERSIONS.into_iter().chain(CALCULATIONS).chain(["math.@max", "math.@min"]) {
        env.add_overload_with(name, &format!("{name}_null"), vec![NULL_TYPE], |_| Ok(CowVal::owned(CelNull)))?;
    }
    for (name, holds) in [("math.isNaN", true), ("math.isInf", false), ("math.isFinite", false)] {
        env.add_overload_with(name, &format!("{name}_null"), vec![NULL_TYPE], move |_| {
            Ok(CowVal::owned(CelBool::from(holds)))
        })?;
    }
    for name in BINARY_CALCULATIONS {
        let null_first = vec![NULL_TYPE, DYN_TYPE];
        let null_last = [DOUBLE_TYPE, INT_TYPE, UINT_TYPE].map(|number| vec![number, NULL_TYPE]);
        for (index, types) in null_last.into_iter().chain([null_first]).enumerate() {
            env.add_overload_with(name, &format!("{name}_null_{index}"), types, |_| Ok(CowVal::owned(CelNull)))?;
        }
    }
    Ok(())
}

fn timestamp<'b, 'v>(
    function: &str,
    arguments: &[CowVal<'b, 'v>],
    convert: impl Fn(f64) -> Option<DateTime<Utc>>,
) -> Outcome<'b, 'v> {
    if arguments.iter().any(|argument| is_absent(argument.as_ref())) {
        return Ok(CowVal::owned(CelNull));
    }
    let at = arguments.first().and_then(|argument| as_number(argument.as_ref())).and_then(convert);
    let at = at.ok_or_else(|| {
        ExecutionError::function_error(function, "this is not a number of a time up to the year 9999")
    })?;
    Ok(CowVal::owned(CelTimestamp::from(at.fixed_offset())))
}

/// The arguments are the message's time, a text or a whole number, a format, and perhaps a zone.
fn parse_time<'b, 'v>(arguments: &[CowVal<'b, 'v>]) -> Outcome<'b, 'v> {
    let text = |argument: &CowVal<'b, 'v>| match argument.as_ref().downcast_ref::<CelString<'_>>() {
        Some(text) => Some(text.inner().to_owned()),
        None => as_number(argument.as_ref()).map(|number| number.to_string()),
    };
    if is_absent(arguments[1].as_ref()) {
        return Ok(CowVal::owned(CelNull));
    }
    let near = arguments[0].as_ref().downcast_ref::<CelTimestamp>().map(|at| *at.inner()).unwrap_or_default();
    let parsed = match arguments[1..].iter().map(text).collect::<Option<Vec<_>>>().as_deref() {
        Some([text, format, zone @ ..]) => strptime::parse(text, format, zone.first().map(String::as_str), near),
        _ => Err("it takes a text, a format and a zone".to_owned()),
    };
    let at = parsed.map_err(|error| ExecutionError::function_error("parseTime", error))?;
    Ok(CowVal::owned(CelTimestamp::from(at)))
}

fn plain<'b, 'v>(value: CowVal<'b, 'v>) -> CowVal<'b, 'v> {
    match exact::plain(value.as_ref()) {
        Some(plain) => CowVal::Owned(plain),
        None => value,
    }
}

fn number<'b, 'v>(value: CowVal<'b, 'v>) -> Outcome<'b, 'v> {
    fn read(value: cel::Value) -> cel::Value {
        match &value {
            cel::Value::String(text) if is_failed_reading(text) => cel::Value::Null,
            // One that stays a text has too many digits for any function.
            cel::Value::String(text) if let Some((digits, _)) = number_in(text) => exact::calculable(digits),
            cel::Value::List(elements) => {
                let numbers = Vec::from_iter(elements.iter().cloned().map(read));
                if numbers.contains(&cel::Value::Null) { cel::Value::Null } else { cel::Value::List(numbers.into()) }
            }
            _ => value,
        }
    }
    let Ok(plain) = cel::Value::try_from(value.as_ref()) else { return Ok(value) };
    let number = conversion::boxed(read(plain)).map_err(|error| ExecutionError::function_error("math", error))?;
    Ok(CowVal::Owned(number))
}

fn negate<'b, 'v>(value: CowVal<'b, 'v>) -> Outcome<'b, 'v> {
    let value = plain(value);
    let value = if value.as_ref().downcast_ref::<CelString<'_>>().is_some() { number(value)? } else { value };
    if is_absent(value.as_ref()) {
        return Ok(CowVal::owned(CelNull));
    }
    let unfit = || ExecutionError::function_error("-", format!("it takes no {}", value.get_type().name()));
    Ok(CowVal::Owned(value.as_negator().ok_or_else(unfit)?.negate()?))
}

fn apply<'b, 'v>(operator: &str, operands: &[CowVal<'b, 'v>]) -> Outcome<'b, 'v> {
    let [left, right] = operands else { return Err(ExecutionError::invalid_argument_count(2, operands.len())) };
    let (left, right) = (left.as_ref(), right.as_ref());
    let has_written = exact::is_written(left) || exact::is_written(right);
    // Lists that are joined keep their numbers as they are.
    let is_joined = operator == op::ADD && !has_written;
    let plain_left = if is_joined { None } else { exact::plain(left) };
    let plain_right = if is_joined { None } else { exact::plain(right) };
    let (left, right) = (plain_left.as_deref().unwrap_or(left), plain_right.as_deref().unwrap_or(right));
    let inexact = |error: &str| ExecutionError::function_error(operator.trim_matches('_'), error);
    let types = [left, right].map(|operand| operand.get_type().name());
    let unfit = || {
        ExecutionError::function_error(operator.trim_matches('_'), format!("it takes no {} and {}", types[0], types[1]))
    };
    // Two integers keep all their digits. Two texts are joined, and are equal only letter by letter.
    let are_texts =
        left.downcast_ref::<CelString<'_>>().is_some() && ![op::ADD, op::EQUALS, op::NOT_EQUALS].contains(&operator);
    let are_numbers = types[0] != types[1] || types[0] == DOUBLE_TYPE.name() || are_texts || has_written;
    let is_null = |operand: &dyn Val| operand.downcast_ref::<CelNull>().is_some();
    let is_failed = |operand: &dyn Val, other: &dyn Val| {
        is_null(operand) || are_numbers && is_absent(operand) && (is_absent(other) || as_number(other).is_some())
    };
    if ![op::EQUALS, op::NOT_EQUALS].contains(&operator) && (is_failed(left, right) || is_failed(right, left)) {
        let is_comparison = COMPARISONS.contains(&operator);
        return Ok(if is_comparison { CowVal::owned(CelBool::from(false)) } else { CowVal::owned(CelNull) });
    }
    let numbers = as_number(left).zip(as_number(right)).filter(|_| are_numbers);
    if COMPARISONS.contains(&operator) {
        let order = match numbers {
            Some(doubles) => exact::compare([left, right], doubles).map_err(inexact)?,
            None if [op::EQUALS, op::NOT_EQUALS].contains(&operator) => left.equals(right).then_some(Ordering::Equal),
            None => Some(left.as_comparer().and_then(|left| left.compare(right).ok()).ok_or_else(unfit)?),
        };
        return Ok(CowVal::owned(CelBool::from(satisfies(operator, order))));
    }
    let result = match (operator, numbers) {
        (_, Some(doubles)) => {
            let rounded = calculate(operator, doubles.0, doubles.1);
            return Ok(match exact::calculate(operator, [left, right], doubles, rounded).map_err(inexact)? {
                Some(whole) => CowVal::Owned(conversion::boxed(whole).map_err(|error| inexact(&error))?),
                None => CowVal::owned(CelDouble::from(rounded)),
            });
        }
        (op::ADD, None) => left.as_adder().map(|left| left.add(right)),
        (op::SUBSTRACT, None) => left.as_subtractor().map(|left| left.sub(right)),
        (op::MULTIPLY, None) => left.as_multiplier().map(|left| left.mul(right)),
        (op::DIVIDE, None) => left.as_divider().map(|left| left.div(right)),
        (_, None) => left.as_modder().map(|left| left.modulo(right)),
    };
    Ok(CowVal::Owned(result.ok_or_else(unfit)??.into_owned()))
}

fn satisfies(comparison: &str, order: Option<Ordering>) -> bool {
    match comparison {
        op::EQUALS => order.is_some_and(Ordering::is_eq),
        op::NOT_EQUALS => order.is_none_or(Ordering::is_ne),
        op::LESS => order.is_some_and(Ordering::is_lt),
        op::LESS_EQUALS => order.is_some_and(Ordering::is_le),
        op::GREATER => order.is_some_and(Ordering::is_gt),
        _ => order.is_some_and(Ordering::is_ge),
    }
}

fn calculate(operator: &str, left: f64, right: f64) -> f64 {
    match operator {
        op::ADD => left + right,
        op::SUBSTRACT => left - right,
        op::MULTIPLY => left * right,
        op::DIVIDE => left / right,
        _ => left % right,
    }
}

/// Whether it is null, or a text that is a failed reading.
pub(super) fn is_absent(value: &dyn Val) -> bool {
    value.downcast_ref::<CelNull>().is_some()
        || value.downcast_ref::<CelString<'_>>().is_some_and(|text| is_failed_reading(text.inner()))
}

fn as_number(value: &dyn Val) -> Option<f64> {
    (value.downcast_ref::<CelDouble>().map(|number| *number.inner()))
        .or_else(|| value.downcast_ref::<CelInt>().map(|number| *number.inner() as f64))
        .or_else(|| value.downcast_ref::<CelUInt>().map(|number| *number.inner() as f64))
        .or_else(|| Some(number_in(value.downcast_ref::<CelString<'_>>()?.inner())?.1))
}
