//! One walk over a parsed expression: it refuses unknown names, which CEL would only find at the first message, makes a variable of each
//! path, and replaces some operators and functions by those of [`functions`].

use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, LiteralValue, operators};
use cel::{Context, IdedExpr};

use super::functions::{self, ENVIRONMENT};
use super::message::VARIABLES;
use super::path::Path;
use super::time::strptime;
use crate::config::suggestion;

/// No name that a user can write begins like this.
const OPERAND_PREFIX: &str = "@operand";

/// Returns the paths that the expression now has as its first operands, and whether it has the literal `null`.
pub(super) fn prepare(expression: &mut IdedExpr) -> Result<(Vec<Path>, bool), String> {
    let mut walk = Walk::default();
    walk.visit(expression)?;
    Ok((walk.paths, walk.has_null))
}

/// If a prepared expression is a path with computed indexes, it then gives nothing instead of an error where that leads nowhere.
pub(super) fn make_lookup_optional(expression: &mut IdedExpr) -> bool {
    match &mut expression.expr {
        Expr::Ident(name) => operand_index(name).is_some(),
        Expr::Select(select) => !select.test && make_lookup_optional(&mut select.operand),
        Expr::Call(call) if call.func_name == operators::INDEX => {
            let is_lookup = call.args.first_mut().is_some_and(make_lookup_optional);
            if is_lookup {
                call.func_name = operators::OPT_INDEX.to_owned();
            }
            is_lookup
        }
        _ => false,
    }
}

/// The variable that stands for an operand.
pub(super) fn operand(index: usize) -> Expr {
    Expr::Ident(format!("{OPERAND_PREFIX}{index}"))
}

/// The index of the operand for which a variable stands.
pub(super) fn operand_index(variable: &str) -> Option<usize> {
    variable.strip_prefix(OPERAND_PREFIX)?.parse().ok()
}

/// The name of a function in a namespace, such as `math.round`. The target of such a call is no value.
pub(super) fn qualified_name(call: &CallExpr) -> Option<String> {
    let Expr::Ident(namespace) = &call.target.as_ref()?.expr else { return None };
    Some(format!("{namespace}.{}", call.func_name)).filter(|name| ENVIRONMENT.function(name).is_some())
}

#[derive(Default)]
struct Walk {
    paths: Vec<Path>,
    /// The variables of the loops around the present place.
    bound: Vec<String>,
    has_parsed_time: bool,
    has_null: bool,
}

impl Walk {
    fn visit(&mut self, IdedExpr { expr, .. }: &mut IdedExpr) -> Result<(), String> {
        if let Some(path) = Path::of(expr, &self.bound) {
            *expr = self.operand_of(path);
            return Ok(());
        }
        match expr {
            Expr::Ident(name) => self.check_variable(name),
            Expr::Select(select) => {
                match Path::of(&select.operand.expr, &self.bound).and_then(|path| path.variable()) {
                    Some(name) => {
                        Err(format!("`{name}` has no fields; those of the payload are in `json.{}`", select.field))
                    }
                    None => self.visit(&mut select.operand),
                }
            }
            Expr::Call(call) => self.visit_call(call),
            Expr::Comprehension(comprehension) => self.visit_loop(comprehension),
            Expr::List(list) => list.elements.iter_mut().try_for_each(|element| self.visit(element)),
            Expr::Map(map) => map.entries.iter_mut().try_for_each(|entry| match &mut entry.expr {
                EntryExpr::MapEntry(entry) => self.visit(&mut entry.key).and_then(|()| self.visit(&mut entry.value)),
                EntryExpr::StructField(field) => self.visit(&mut field.value),
            }),
            Expr::Struct(message) => Err(format!("there is no type `{}`", message.type_name)),
            Expr::Literal(LiteralValue::Null) => {
                self.has_null = true;
                Ok(())
            }
            Expr::Literal(_) | Expr::Unspecified => Ok(()),
        }
    }

    fn operand_of(&mut self, path: Path) -> Expr {
        self.paths.push(path);
        operand(self.paths.len() - 1)
    }

    fn check_variable(&self, name: &String) -> Result<(), String> {
        if name.starts_with('@') || self.bound.contains(name) || ENVIRONMENT.types().find_type(name).is_some() {
            return Ok(());
        }
        let known = VARIABLES.map(|(known, _)| known);
        let remedy = match suggestion(name, known) {
            none if none.is_empty() => {
                format!("; write json.{name} for a field, '{name}' for a text, or one of {}", known.join(", "))
            }
            question => question,
        };
        Err(format!("there is no variable `{name}`{remedy}"))
    }

    fn visit_call(&mut self, call: &mut CallExpr) -> Result<(), String> {
        let (name, qualified) = (&call.func_name, qualified_name(call));
        let has_namespace = qualified.is_some();
        let is_operator = !name.starts_with(char::is_alphabetic) || name.contains('@');
        if !has_namespace && !is_operator && ENVIRONMENT.function(name).is_none() {
            return Err(format!("there is no function `{name}`{}", suggestion(name, functions::SUGGESTED)));
        }
        if name == "parseTime" {
            return self.visit_parse_time(call);
        }
        if name == "matches" {
            call.args.last().map_or(Ok(()), check_pattern)?;
        }
        let reader = functions::reader_of(qualified.as_deref().unwrap_or(name));
        let takes_values = name == operators::IN
            || name.starts_with(char::is_alphabetic)
                && !functions::CARRIERS.contains(&qualified.as_deref().unwrap_or(name));
        let is_index = name == operators::INDEX || name == operators::OPT_INDEX;
        // The interpreter builds the result of a loop in place only with its own `+`.
        let accumulates =
            matches!(call.args.first(), Some(IdedExpr { expr: Expr::Ident(first), .. }) if first.starts_with('@'));
        if let Some(lenient) = functions::replacement(name).filter(|_| !accumulates) {
            call.func_name = lenient;
        }
        let target = call.target.as_deref_mut().filter(|_| !has_namespace);
        target.into_iter().chain(&mut call.args).try_for_each(|operand| self.visit(operand))?;
        if takes_values {
            let target = call.target.as_deref_mut().filter(|_| !has_namespace);
            target.into_iter().chain(&mut call.args).for_each(make_plain);
        } else if is_index {
            call.args.iter_mut().skip(1).for_each(make_plain);
        }
        if let Some(reader) = reader {
            call.args.iter_mut().for_each(|argument| pass_through(reader, argument));
        }
        // The getters of CEL are in UTC, but the interpreter's would use the offset that a parsed time keeps for its day.
        if self.has_parsed_time && call.func_name.starts_with("get") {
            call.target.iter_mut().for_each(|target| pass_through(functions::IN_UTC, target));
        }
        Ok(())
    }

    /// The function gets the message's time as its first argument.
    fn visit_parse_time(&mut self, call: &mut CallExpr) -> Result<(), String> {
        if call.target.is_some() || !(2..=3).contains(&call.args.len()) {
            return Err("write parseTime(TEXT, FORMAT) or parseTime(TEXT, FORMAT, ZONE)".to_owned());
        }
        let literal = |index: usize| match &call.args.get(index)?.expr {
            Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
            _ => None,
        };
        strptime::check(literal(1), literal(2)).map_err(|error| format!("parseTime: {error}"))?;
        call.args.iter_mut().try_for_each(|argument| self.visit(argument))?;
        call.args.iter_mut().for_each(make_plain);
        let time = Path::of(&Expr::Ident("time".to_owned()), &[]).expect("a variable");
        call.args.insert(0, IdedExpr { id: 0, expr: self.operand_of(time) });
        self.has_parsed_time = true;
        Ok(())
    }

    fn visit_loop(&mut self, each: &mut ComprehensionExpr) -> Result<(), String> {
        self.visit(&mut each.iter_range)?;
        self.visit(&mut each.accu_init)?;
        let outer = self.bound.len();
        self.bound.extend([&each.accu_var, &each.iter_var].into_iter().chain(&each.iter_var2).cloned());
        for part in [&mut each.loop_cond, &mut each.loop_step, &mut each.result] {
            self.visit(part)?;
        }
        self.bound.truncate(outer);
        Ok(())
    }
}

/// Fails for a constant pattern of `matches` that is no regular expression.
fn check_pattern(pattern: &IdedExpr) -> Result<(), String> {
    let Expr::Literal(LiteralValue::String(text)) = &pattern.expr else { return Ok(()) };
    let (target, args) = (Some(Box::new(pattern.clone())), vec![pattern.clone()]);
    let trial = IdedExpr { id: 0, expr: Expr::Call(CallExpr { func_name: "matches".to_owned(), target, args }) };
    Context::with_env(ENVIRONMENT.clone()).resolve(&trial).map(drop).map_err(|error| {
        // The lines before the last draw the pattern.
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("matches: {:?} is not a regular expression: {reason}", text.inner())
    })
}

fn make_plain(argument: &mut IdedExpr) {
    if !matches!(argument.expr, Expr::Literal(_)) {
        pass_through(functions::PLAIN, argument);
    }
}

/// Makes an expression the argument of a function.
fn pass_through(function: &str, expression: &mut IdedExpr) {
    let args = vec![std::mem::take(expression)];
    expression.expr = Expr::Call(CallExpr { func_name: function.to_owned(), target: None, args });
}
