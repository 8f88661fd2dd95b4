//! An expression that needs the interpreter. It gets the values of its paths as variables, so a payload is never converted as a whole for
//! one of its fields.

use std::rc::Rc;

use cel::common::ast::{CallExpr, Expr};
use cel::common::value::{CowVal, Val};
use cel::context::VariableResolver;
use cel::objects::OptionalValue;
use cel::{Context, ExecutionError, IdedExpr};

use super::functions::{ENVIRONMENT, is_absent};
use super::message::Message;
use super::path::Path;
use super::value::Value;
use super::{conversion, invariants, syntax};

pub(super) struct Program {
    /// It has a variable for each operand, which [`syntax::operand_index`] recognizes.
    tree: IdedExpr,
    /// The paths come first, since the invariants use them.
    operands: Vec<Operand>,
    /// It only looks into its first path, as `json.times[index]` does, so what is missing is null.
    is_lookup: bool,
    /// It has a null of its own, which its result may be.
    pub has_null: bool,
}

struct Operand {
    source: Source,
    /// The name under which all elements share its value. `None` if each has its own.
    shared_as: Option<String>,
}

enum Source {
    Path(Path),
    Invariant(IdedExpr),
}

/// The value of an operand. An error only counts if the evaluation gets there.
pub(super) type OperandValue = Rc<Result<Box<dyn Val>, String>>;

/// The values of the operands, as the interpreter takes them.
struct Variables<'a>(Vec<&'a Result<Box<dyn Val>, String>>);

impl Program {
    /// `source` is the text of the tree.
    pub(super) fn compile(mut tree: IdedExpr, source: &str) -> Result<Program, String> {
        let (paths, has_null) = syntax::prepare(&mut tree)?;
        let is_lookup = syntax::make_lookup_optional(&mut tree);
        let invariants = invariants::extract(&mut tree, &paths).into_iter().enumerate().map(|(index, part)| Operand {
            shared_as: Some(format!("{index} of {source}")),
            source: Source::Invariant(part),
        });
        let paths = paths.into_iter().map(|path| Operand {
            shared_as: (!path.is_of_element()).then(|| format!("{path:?}")),
            source: Source::Path(path),
        });
        Ok(Program { tree, operands: paths.chain(invariants).collect(), is_lookup, has_null })
    }

    pub(super) fn evaluate(&self, message: &Message<'_>) -> Result<Value<'static>, String> {
        let result = interpret(&self.tree, &self.operand_values(message));
        match (result, self.operands.first().map(|operand| &operand.source)) {
            (Err(error), Some(Source::Path(list))) if self.is_lookup && error == missing(list) => Ok(Value::Null),
            (result, _) => conversion::from_cel(result?),
        }
    }

    /// Whether a path into the payload leads to a failed reading, or the result is a null that can only have come from the payload.
    pub(super) fn finds_failed_reading(&self, message: &Message<'_>) -> bool {
        let values = self.operand_values(message);
        let mut of_payload = (self.operands.iter().zip(&values))
            .filter(|(operand, _)| matches!(&operand.source, Source::Path(path) if path.is_of_payload()))
            .filter_map(|(_, value)| Result::as_ref(value).ok())
            .peekable();
        let is_null = |result: cel::Value| {
            let value = <&OptionalValue>::try_from(&result).map_or(Some(&result), OptionalValue::value);
            matches!(value, Some(cel::Value::Null))
        };
        of_payload.peek().is_some()
            && (of_payload.any(|value| is_absent(value.as_ref()))
                || !self.has_null && interpret(&self.tree, &values).is_ok_and(is_null))
    }

    pub(super) fn is_constant(&self) -> bool {
        self.operands.is_empty()
    }

    pub(super) fn reads_payload(&self) -> bool {
        self.operands.iter().any(|operand| matches!(&operand.source, Source::Path(path) if path.is_of_payload()))
    }

    /// Whether a path into the payload leads somewhere.
    pub(super) fn finds_value(&self, message: &Message<'_>) -> bool {
        self.operands.iter().zip(self.operand_values(message)).any(|(operand, value)| {
            value.is_ok() && matches!(&operand.source, Source::Path(path) if path.is_of_payload() && !path.is_test)
        })
    }

    /// The path that it only passes through functions, as `double(json.temp)` does, and how many of those the user has written.
    pub(super) fn converted_path(&self) -> Option<(&Path, usize)> {
        let (mut inner, mut functions) = (&self.tree.expr, 0);
        while let Expr::Call(CallExpr { target: None, args, func_name }) = inner
            && let [argument] = &args[..]
        {
            (inner, functions) = (&argument.expr, functions + usize::from(!func_name.starts_with('@')));
        }
        match (inner, &self.operands[..]) {
            (Expr::Ident(_), [Operand { source: Source::Path(path), .. }, ..]) => Some((path, functions)),
            _ => None,
        }
    }

    fn operand_values(&self, message: &Message<'_>) -> Vec<OperandValue> {
        let mut values = Vec::with_capacity(self.operands.len());
        for Operand { source, shared_as } in &self.operands {
            let evaluate = || Rc::new(source.evaluate(message, &values));
            let value = match shared_as.as_ref().zip(message.shared()) {
                Some((name, shared)) => shared.operands.get_or_insert(name, evaluate),
                None => evaluate(),
            };
            values.push(value);
        }
        values
    }

    pub(super) fn outermost_function(&self) -> Option<&str> {
        let Expr::Call(call) = &self.tree.expr else { return None };
        Some(&call.func_name)
    }

    pub(super) fn needs_element(&self) -> bool {
        self.operands.iter().any(|operand| operand.shared_as.is_none())
    }
}

impl Source {
    fn evaluate(&self, message: &Message<'_>, earlier: &[OperandValue]) -> Result<Box<dyn Val>, String> {
        match self {
            Source::Path(path) => conversion::to_cel(path.follow(message)?.ok_or_else(|| missing(path))?),
            Source::Invariant(part) => conversion::boxed(interpret(part, earlier)?),
        }
    }
}

fn missing(path: &Path) -> String {
    format!("{path} is missing")
}

fn interpret(tree: &IdedExpr, operands: &[OperandValue]) -> Result<cel::Value, String> {
    let variables = Variables(operands.iter().map(Rc::as_ref).collect());
    let mut context = Context::with_env(ENVIRONMENT.clone());
    context.set_variable_resolver(&variables);
    context.resolve(tree).map_err(|error| variables.explain(&error))
}

impl Variables<'_> {
    fn get(&self, variable: &str) -> Option<&Result<Box<dyn Val>, String>> {
        self.0.get(syntax::operand_index(variable)?).copied()
    }

    fn explain(&self, error: &ExecutionError) -> String {
        let reason = match error {
            ExecutionError::UndeclaredReference(name) => self.get(name).and_then(|value| value.as_ref().err().cloned()),
            ExecutionError::IndexOutOfBounds(index) => conversion::from_cel(index.clone())
                .ok()
                .map(|index| format!("the list has no element {index}; compare the index with its size() first")),
            _ => None,
        };
        reason.unwrap_or_else(|| error.to_string())
    }
}

impl VariableResolver for Variables<'_> {
    fn resolve<'b>(&'b self, variable: &str) -> Option<CowVal<'b, 'b>> {
        Some(CowVal::Borrowed(self.get(variable)?.as_ref().ok()?.as_ref()))
    }
}
