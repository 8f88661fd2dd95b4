//! Expressions in CEL that make [`Value`]s of a [`Message`]. They have no clock, so a message that is read again gives the same.
//!
//! Most expressions are a plain [`Path`], such as `json.temp`, and are evaluated without the interpreter. The others are a [`Program`].

mod conversion;
mod exact;
mod functions;
mod invariants;
pub(crate) mod json;
mod message;
mod path;
mod payload;
mod program;
mod repair;
mod shared;
mod syntax;
pub(crate) mod time;
mod value;

use anyhow::{Result, anyhow, ensure};
use mqtt_pages::Entry;

pub(crate) use self::exact::whole_number;
use self::functions::ENVIRONMENT;
pub(crate) use self::message::Message;
use self::path::Path;
pub(crate) use self::payload::{Payload, text_of};
use self::program::Program;
pub(crate) use self::value::{Value, is_failed_reading, keep_nan, number_in};
use crate::limits::EXPRESSION_BYTES_MAX;

/// A compiled expression.
pub(crate) struct Expression {
    pub source: String,
    form: Form,
}

enum Form {
    Path(Path),
    Program(Program),
}

/// The keys `where` and `each`: which messages a target gets, and in which parts.
#[derive(Default)]
pub(crate) struct Selection {
    pub condition: Option<Expression>,
    pub each: Option<Expression>,
}

impl Expression {
    /// Refuses unknown variables and functions.
    pub(crate) fn compile(source: &str) -> Result<Expression> {
        ensure!(!source.trim().is_empty(), "the expression is empty: write one, such as json.temp");
        ensure!(source.len() <= EXPRESSION_BYTES_MAX, "the expression has more than {EXPRESSION_BYTES_MAX} bytes");
        let tree = ENVIRONMENT.parser().parse(source).map_err(|errors| match errors.errors.first() {
            Some(error) => anyhow!("{source}: this is not CEL at column {}: {}", error.pos.1, error.msg),
            None => anyhow!("{source}: this is not CEL"),
        })?;
        let form = match Path::of(&tree.expr, &[]) {
            Some(path) => Form::Path(path),
            None => Form::Program(Program::compile(tree, source).map_err(|error| anyhow!("{source}: {error}"))?),
        };
        Ok(Expression { source: source.to_owned(), form })
    }

    /// The error is the reason of a dead letter. A plain path that leads nowhere gives null.
    pub(crate) fn evaluate<'a>(&self, message: &Message<'a>) -> Result<Value<'a>, String> {
        let evaluate = || match self.evaluate_marked(message)? {
            Value::Json(json) => json::usable(&json).map(drop).map(|()| Value::Json(json)),
            value => Ok(value),
        };
        match message.shared().filter(|_| !self.needs_element()) {
            Some(shared) => shared.results.get_or_insert(&self.source, evaluate),
            None => evaluate(),
        }
    }

    /// Whether it is nothing but this variable.
    pub(crate) fn is(&self, variable: &str) -> bool {
        self.source.trim() == variable
    }

    /// Whether it is nothing but a variable.
    pub(crate) fn is_variable(&self) -> bool {
        matches!(&self.form, Form::Path(path) if path.variable().is_some())
    }

    /// Whether it has a path into the payload.
    pub(crate) fn reads_payload(&self) -> bool {
        match &self.form {
            Form::Path(path) => path.is_of_payload(),
            Form::Program(program) => program.reads_payload(),
        }
    }

    /// Whether one of its paths finds something in the payload, be it null.
    pub(crate) fn finds_value(&self, message: &Message<'_>) -> bool {
        match &self.form {
            Form::Path(path) => path.is_of_payload() && path.follow(message) != Ok(None),
            Form::Program(program) => program.finds_value(message),
        }
    }

    /// Whether it has a null of its own, with which the user may leave something out.
    pub(crate) fn has_null(&self) -> bool {
        matches!(&self.form, Form::Program(program) if program.has_null)
    }

    /// Whether a null that it gives stands for a failed reading of the payload, rather than for something that is missing.
    pub(crate) fn finds_failed_reading(&self, message: &Message<'_>) -> bool {
        let find = || {
            Ok(Value::Bool(match &self.form {
                Form::Path(path) => path.is_of_payload() && path.follow(message) == Ok(Some(Value::Null)),
                Form::Program(program) => program.finds_failed_reading(message),
            }))
        };
        let found = match message.shared().filter(|_| !self.needs_element()) {
            Some(shared) => shared.results.get_or_insert(&format!("@failed {}", self.source), find),
            None => find(),
        };
        found == Ok(Value::Bool(true))
    }

    /// Whether it converts a value that this message does not have.
    pub(crate) fn converts_missing_value(&self, message: &Message<'_>) -> bool {
        let Form::Program(program) = &self.form else { return false };
        program.converted_path().is_some_and(|(path, _)| path.follow(message) == Ok(None))
    }

    /// The argument of an expression that is one function around a path, as `int(json.count)` is.
    pub(crate) fn only_argument<'a>(&self, message: &Message<'a>) -> Option<Value<'a>> {
        let Form::Program(program) = &self.form else { return None };
        program.converted_path().filter(|(_, functions)| *functions == 1)?.0.follow(message).ok()?
    }

    /// The function whose result is that of the whole expression, as `int` is of `int(json.count)`.
    pub(crate) fn outermost_function(&self) -> Option<&str> {
        let Form::Program(program) = &self.form else { return None };
        program.outermost_function()
    }

    /// Whether it has a variable that only `each` gives.
    pub(crate) fn needs_element(&self) -> bool {
        match &self.form {
            Form::Path(path) => path.is_of_element(),
            Form::Program(program) => program.needs_element(),
        }
    }

    /// Fails for a condition that is a constant, and no truth value.
    pub(crate) fn check_as_condition(&self) -> Result<(), String> {
        let (entry, payload) = (Entry::default(), Payload::new(&[]));
        match &self.form {
            Form::Program(program) if program.is_constant() => {
                self.holds(&Message::new(&entry, &payload, None)).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Evaluates a condition. Null, which a missing field gives, is false.
    pub(crate) fn holds(&self, message: &Message<'_>) -> Result<bool, String> {
        match self.evaluate(message)? {
            Value::Bool(holds) => Ok(holds),
            Value::Null => Ok(false),
            other => Err(format!("{other} is neither true nor false")),
        }
    }

    /// A list or an object that it gives may have values with stray bytes.
    fn evaluate_marked<'a>(&self, message: &Message<'a>) -> Result<Value<'a>, String> {
        match &self.form {
            Form::Path(path) => Ok(path.follow(message)?.unwrap_or(Value::Null)),
            Form::Program(program) => program.evaluate(message),
        }
    }
}

#[cfg(test)]
mod tests;
