//! A variable followed by constant fields and indexes, such as `json.values[0]["air temp"]`, or `has()` of one.

use std::borrow::Cow;
use std::fmt;

use cel::common::ast::{Expr, LiteralValue, operators};

use super::json;
use super::message::{Message, VARIABLES, Variable};
use super::value::Value;

#[derive(Debug)]
pub(super) struct Path {
    root: (&'static str, Variable),
    steps: Vec<Step>,
    /// It only asks whether there is something.
    pub is_test: bool,
}

#[derive(Debug)]
enum Step {
    Field(String),
    Index(usize),
}

impl Path {
    /// The path that an expression is, if any. The variables of loops, which are `bound`, hide those of the message.
    pub(super) fn of(expression: &Expr, bound: &[String]) -> Option<Path> {
        let (parent, step, is_test) = match expression {
            Expr::Ident(name) if !bound.contains(name) => {
                let root = *VARIABLES.iter().find(|(known, _)| known == name)?;
                return Some(Path { root, steps: Vec::new(), is_test: false });
            }
            Expr::Select(select) => (&select.operand.expr, Step::Field(select.field.clone()), select.test),
            Expr::Call(call) if call.func_name == operators::INDEX => {
                let [parent, index] = &call.args[..] else { return None };
                let step = match &index.expr {
                    Expr::Literal(LiteralValue::String(name)) => Step::Field(name.inner().to_owned()),
                    Expr::Literal(LiteralValue::Int(index)) => Step::Index((*index.inner()).try_into().ok()?),
                    _ => return None,
                };
                (&parent.expr, step, false)
            }
            _ => return None,
        };
        let mut path = Path::of(parent, bound).filter(|path| !path.is_test && path.may_take(&step))?;
        path.steps.push(step);
        Some(Path { is_test, ..path })
    }

    /// The name of its variable, if it is that alone.
    pub(super) fn variable(&self) -> Option<&'static str> {
        self.steps.is_empty().then_some(self.root.0)
    }

    pub(super) fn is_of_element(&self) -> bool {
        matches!(self.root.1, Variable::Item | Variable::Index)
    }

    pub(super) fn is_of_payload(&self) -> bool {
        matches!(self.root.1, Variable::Payload | Variable::Text | Variable::Json | Variable::Item)
    }

    /// `None` if it leads nowhere.
    pub(super) fn follow<'a>(&self, message: &Message<'a>) -> Result<Option<Value<'a>>, String> {
        let found = match (self.root.1, &self.steps[..]) {
            (variable, []) => Some(message.variable(variable)?),
            (Variable::Levels, [Step::Index(index)]) => {
                message.entry.topic.split('/').nth(*index).map(|level| Value::Text(level.into()))
            }
            (Variable::Json, [first, rest @ ..]) => match message.members() {
                Ok((members, is_object)) => self.value_of(descend(first.take(members, is_object), rest)?)?,
                Err(_) if self.is_test && message.json().is_err() => None,
                Err(error) => return Err(error),
            },
            (Variable::Item, steps) if let Some(item) = message.element() => {
                self.value_of(descend(Some(item), steps)?)?
            }
            (variable, steps) => {
                let whole = message.variable(variable)?;
                match descend(Some(&whole.to_json()), steps)?.map(json::value).transpose()? {
                    Some(Value::Text(text)) => Some(Value::Text(text.into_owned().into())),
                    _ => None,
                }
            }
        };
        Ok(if self.is_test { Some(Value::Bool(found.is_some())) } else { found })
    }

    /// A test does not use the value.
    fn value_of<'a>(&self, json: Option<&'a str>) -> Result<Option<Value<'a>>, String> {
        json.map(|json| if self.is_test { Ok(Value::Null) } else { json::value(json) }).transpose()
    }

    fn may_take(&self, step: &Step) -> bool {
        matches!(
            (self.root.1, &self.steps[..], step),
            (Variable::Json | Variable::Item, ..)
                | (Variable::Levels, [], Step::Index(_))
                | (Variable::Properties, [], Step::Field(_))
        )
    }
}

impl Step {
    /// Of two members with one name, the last counts.
    fn take<'a>(&self, members: &[(Cow<'a, str>, &'a str)], is_object: bool) -> Option<&'a str> {
        let member = match self {
            Step::Field(field) if is_object => members.iter().rfind(|(name, _)| name == field),
            Step::Index(index) if !is_object => members.get(*index),
            Step::Field(_) | Step::Index(_) => None,
        };
        member.map(|(_, json)| *json)
    }
}

fn descend<'a>(mut found: Option<&'a str>, steps: &[Step]) -> Result<Option<&'a str>, String> {
    for step in steps {
        let Some(parent) = found.filter(|json| json.starts_with(['{', '['])) else { return Ok(None) };
        found = step.take(&json::members(parent)?, parent.starts_with('{'));
    }
    Ok(found)
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.root.0)?;
        self.steps.iter().try_for_each(|step| match step {
            Step::Field(field) => write!(f, ".{field}"),
            Step::Index(index) => write!(f, "[{index}]"),
        })
    }
}
