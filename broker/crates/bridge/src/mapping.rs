//! Expressions in CEL that make [`Value`]s of a [`Message`]. They have no clock, so a message that is read again gives the same.
//!
//! Most expressions are a plain [`Path`], such as `json.temp`, and are evaluated without the interpreter. The others get the values of
//! their paths as variables, so a payload is never converted as a whole for one of its fields.

mod conversion;
mod functions;
pub(crate) mod json;
mod message;
mod path;
mod syntax;
pub(crate) mod time;
mod value;

use anyhow::{Result, anyhow, ensure};
use cel::common::ast::Expr;
use cel::common::value::{CowVal, Val};
use cel::context::VariableResolver;
use cel::{Context, ExecutionError, IdedExpr};

use self::functions::ENVIRONMENT;
pub(crate) use self::message::{Message, text_of};
use self::path::Path;
pub(crate) use self::value::{Value, number_in};
use crate::limits::EXPRESSION_BYTES_MAX;

/// A compiled expression.
pub(crate) struct Expression {
    /// In `program`, each is a variable that [`syntax::path_index`] recognizes.
    paths: Vec<Path>,
    /// `None` if the only path is the whole expression.
    program: Option<IdedExpr>,
}

/// The keys `where` and `each`: which messages a target gets, and in which parts.
#[derive(Default)]
pub(crate) struct Selection {
    pub condition: Option<Expression>,
    pub each: Option<Expression>,
}

/// The values of an expression's paths. An error only counts if the evaluation gets there.
struct Operands(Vec<Result<Box<dyn Val>, String>>);

impl Expression {
    /// Refuses unknown variables and functions.
    pub(crate) fn compile(source: &str) -> Result<Expression> {
        ensure!(!source.trim().is_empty(), "the expression is empty: write one, such as json.temp");
        ensure!(source.len() <= EXPRESSION_BYTES_MAX, "the expression has more than {EXPRESSION_BYTES_MAX} bytes");
        let mut program = ENVIRONMENT.parser().parse(source).map_err(|errors| match errors.errors.first() {
            Some(error) => anyhow!("{source}: this is not CEL at column {}: {}", error.pos.1, error.msg),
            None => anyhow!("{source}: this is not CEL"),
        })?;
        if let Some(path) = Path::of(&program.expr, &[]) {
            return Ok(Expression { paths: vec![path], program: None });
        }
        let paths = syntax::prepare(&mut program).map_err(|error| anyhow!("{source}: {error}"))?;
        Ok(Expression { paths, program: Some(program) })
    }

    /// The error is the reason of a dead letter. A plain path that leads nowhere gives null.
    pub(crate) fn evaluate<'a>(&self, message: &Message<'a>) -> Result<Value<'a>, String> {
        let Some(program) = &self.program else { return Ok(self.paths[0].follow(message)?.unwrap_or(Value::Null)) };
        let operand =
            |path: &Path| conversion::to_cel(path.follow(message)?.ok_or_else(|| format!("{path} is missing"))?);
        let operands = Operands(self.paths.iter().map(operand).collect());
        let mut context = Context::with_env(ENVIRONMENT.clone());
        context.set_variable_resolver(&operands);
        conversion::from_cel(context.resolve(program).map_err(|error| operands.explain(&error))?)
    }

    /// Whether it is a plain path to a field or an element that the message has, be it null.
    pub(crate) fn is_present_field(&self, message: &Message<'_>) -> bool {
        let is_present = |path: &Path| path.variable().is_none() && matches!(path.follow(message), Ok(Some(_)));
        self.program.is_none() && is_present(&self.paths[0])
    }

    /// The function whose result is that of the whole expression, as `int` is of `int(json.count)`.
    pub(crate) fn outermost_function(&self) -> Option<&str> {
        let Expr::Call(call) = &self.program.as_ref()?.expr else { return None };
        Some(&call.func_name)
    }

    /// Whether it has a variable that only `each` gives.
    pub(crate) fn needs_element(&self) -> bool {
        self.paths.iter().any(Path::is_of_element)
    }

    /// Evaluates a condition. Null, which a missing field gives, is false.
    pub(crate) fn holds(&self, message: &Message<'_>) -> Result<bool, String> {
        match self.evaluate(message)? {
            Value::Bool(holds) => Ok(holds),
            Value::Null => Ok(false),
            other => Err(format!("{other} is neither true nor false")),
        }
    }
}

impl Operands {
    fn get(&self, variable: &str) -> Option<&Result<Box<dyn Val>, String>> {
        self.0.get(syntax::path_index(variable)?)
    }

    fn explain(&self, error: &ExecutionError) -> String {
        let ExecutionError::UndeclaredReference(variable) = error else { return error.to_string() };
        self.get(variable).and_then(|operand| operand.as_ref().err().cloned()).unwrap_or_else(|| error.to_string())
    }
}

impl VariableResolver for Operands {
    fn resolve<'b>(&'b self, variable: &str) -> Option<CowVal<'b, 'b>> {
        Some(CowVal::Borrowed(self.get(variable)?.as_ref().ok()?.as_ref()))
    }
}

#[cfg(test)]
mod tests;
