//! One walk over a parsed expression: it refuses unknown names, which CEL would only find at the first message, makes a variable of each
//! path, and replaces the operators on numbers by those of [`functions`].

use cel::IdedExpr;
use cel::common::ast::{CallExpr, ComprehensionExpr, EntryExpr, Expr, LiteralValue};

use super::functions::{self, ENVIRONMENT};
use super::message::VARIABLES;
use super::path::Path;
use super::time;
use crate::config::suggestion;

/// No name that a user can write begins like this.
const PATH_PREFIX: &str = "@path";

/// Returns the paths that the expression now has as variables.
pub(super) fn prepare(expression: &mut IdedExpr) -> Result<Vec<Path>, String> {
    let mut walk = Walk::default();
    walk.visit(expression)?;
    Ok(walk.paths)
}

/// The index of the path for which a variable stands.
pub(super) fn path_index(variable: &str) -> Option<usize> {
    variable.strip_prefix(PATH_PREFIX)?.parse().ok()
}

#[derive(Default)]
struct Walk {
    paths: Vec<Path>,
    /// The variables of the loops around the present place.
    bound: Vec<String>,
}

impl Walk {
    fn visit(&mut self, IdedExpr { expr, .. }: &mut IdedExpr) -> Result<(), String> {
        if let Some(path) = Path::of(expr, &self.bound) {
            *expr = Expr::Ident(format!("{PATH_PREFIX}{}", self.paths.len()));
            self.paths.push(path);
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
            Expr::Literal(_) | Expr::Unspecified => Ok(()),
        }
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
        let name = &call.func_name;
        let has_namespace = matches!(call.target.as_deref(), Some(IdedExpr { expr: Expr::Ident(namespace), .. })
            if ENVIRONMENT.function(&format!("{namespace}.{name}")).is_some());
        let is_operator = !name.starts_with(char::is_alphabetic) || name.contains('@');
        if !has_namespace && !is_operator && ENVIRONMENT.function(name).is_none() {
            return Err(format!("there is no function `{name}`{}", suggestion(name, functions::SUGGESTED)));
        }
        if name == "parseTime" {
            let literal = |index: usize| match &call.args.get(index)?.expr {
                Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
                _ => None,
            };
            time::check(literal(1), literal(2)).map_err(|error| format!("parseTime: {error}"))?;
        }
        // The interpreter builds the result of a loop in place only with its own `+`.
        let accumulates =
            matches!(call.args.first(), Some(IdedExpr { expr: Expr::Ident(first), .. }) if first.starts_with('@'));
        if let Some(lenient) = functions::replacement(name).filter(|_| !accumulates) {
            call.func_name = lenient;
        }
        let target = call.target.as_deref_mut().filter(|_| !has_namespace);
        target.into_iter().chain(&mut call.args).try_for_each(|operand| self.visit(operand))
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
