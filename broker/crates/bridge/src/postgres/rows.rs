//! Messages as rows. They travel as one array for each column, in parameters, so no topic or payload is ever part of a statement.

use std::error::Error;
use std::ops::Range;

use bytes::{BufMut as _, BytesMut};
use mqtt_pages::Entry;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

use super::cell::Kind;
use super::conflict::Insertion;
use super::connection::Parameter;
use super::names::TableName;
use super::table::{Column, Table};
use crate::limits::OUTPUT_BYTES_MAX;
use crate::mapping::{Expression, Message, Payload, Value, json};
use crate::target::Failure;

/// The table that the bridge creates, without the payload: the name, the type and the expression of each column.
const ENVELOPE: [(&str, &str, &str); 9] = [
    ("id", "text NOT NULL", "id"),
    ("time", "timestamptz NOT NULL", "time"),
    ("topic", "text NOT NULL", "topic"),
    ("client_id", "text NOT NULL", "clientId"),
    ("user_name", "text", "user"),
    ("qos", "smallint NOT NULL", "qos"),
    ("retain", "boolean NOT NULL", "retain"),
    ("content_type", "text", "contentType"),
    ("properties", "jsonb NOT NULL", "properties"),
];

/// What each column gets.
pub(super) struct Mapping(Vec<(String, Source)>);

enum Source {
    Expression(Expression),
    /// The payload as text, if PostgreSQL can store that.
    Text,
    /// The payload, unless that text has all of its bytes.
    Bytes,
}

/// The rows of a batch.
pub(super) struct Rows<'a> {
    mapping: &'a Mapping,
    columns: &'a [Column],
    cells: Vec<Cells>,
    /// The row at which each message begins, and where the last ends.
    bounds: Vec<usize>,
    /// For each row, the indexes of the columns that keep their stored values.
    omitted: Vec<Vec<usize>>,
}

/// The cells of one column, as the elements of an array in the binary format.
#[derive(Clone)]
struct Cells {
    bytes: Vec<u8>,
    /// Where each begins, and where the last ends.
    bounds: Vec<usize>,
}

/// Some of those cells as a parameter.
#[derive(Debug)]
pub(super) struct Array<'a> {
    pub elements: &'a [u8],
    count: usize,
    is_binary: bool,
}

impl Mapping {
    pub(super) fn of(columns: Vec<(String, Expression)>) -> Mapping {
        Mapping(columns.into_iter().map(|(name, expression)| (name, Source::Expression(expression))).collect())
    }

    /// The columns of the table that the bridge creates.
    pub(super) fn whole_message() -> Mapping {
        let compile =
            |(name, _, source): (&str, _, _)| (name.to_owned(), Expression::compile(source).expect("a variable"));
        let mut mapping = Mapping::of(ENVELOPE.map(compile).into());
        mapping.0.extend([("payload".to_owned(), Source::Text), ("payload_bytes".to_owned(), Source::Bytes)]);
        mapping
    }

    pub(super) fn is_whole_message(&self) -> bool {
        matches!(self.0.last(), Some((_, Source::Bytes)))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// The statement that creates the table. The types of a user's columns are not for the bridge to guess.
    pub(super) fn creation(&self, name: &TableName) -> Result<String, Failure> {
        if !self.is_whole_message() {
            let remedy = "create it, or remove to.postgres.columns to get a table that takes any message";
            return Err(Failure::Unavailable(format!("the table {name} does not exist; {remedy}")));
        }
        let envelope = ENVELOPE.map(|(name, type_name, _)| format!("{name} {type_name}")).join(", ");
        let [table, _] = name.spellings();
        Ok(format!("CREATE TABLE IF NOT EXISTS {table} ({envelope}, payload text, payload_bytes bytea)"))
    }

    /// Fails if a column of numbers gets a variable that is a time, a list or an object in every message.
    pub(super) fn check_types(&self, columns: &[Column]) -> Result<(), Failure> {
        let (entry, payload) = (Entry::default(), Payload::new(&[]));
        let blank = Message::new(&entry, &payload, None);
        for ((name, source), column) in self.0.iter().zip(columns) {
            // The type of a function's result may depend on the message.
            if let (Source::Expression(expression), Kind::Integer | Kind::Number) = (source, &column.kind)
                && expression.outermost_function().is_none()
                && matches!(expression.evaluate(&blank), Ok(Value::Time(_) | Value::Json(_)))
            {
                return Err(Failure::Unavailable(format!(
                    "the column `{name}` has the type {}, and its expression never gives a number; change one of them",
                    column.type_name
                )));
            }
        }
        Ok(())
    }

    /// The rows as JSON, with the values that these columns would be given.
    pub(super) fn preview(&self, columns: Option<&[Column]>, message: &Message<'_>) -> Result<String, String> {
        message.preview_elements(|message| self.preview_row(columns, message))
    }

    fn preview_row(&self, columns: Option<&[Column]>, message: &Message<'_>) -> Result<String, String> {
        let mut has_value = false;
        let mut show = |index: usize, source: &Source| {
            let value = source.evaluate(message)?;
            has_value |= value != Value::Null && source.of_payload().is_some();
            let Some(column) = columns.and_then(|columns| columns.get(index)) else {
                return Ok(Some(value.to_json().into_owned()));
            };
            if source.omits(column, &value, message) {
                return Ok(None);
            }
            let Some(input) = input(column, &value)? else { return Ok(Some("null".to_owned())) };
            let text = String::from_utf8_lossy(&input);
            Ok(Some(match column.kind {
                Kind::Bytes => value.to_json().into_owned(),
                Kind::Integer | Kind::Number | Kind::Bool | Kind::Json if json::checked(&text).is_ok() => {
                    text.into_owned()
                }
                _ => json::string(&text),
            }))
        };
        let members = self.0.iter().enumerate().filter_map(|(index, (name, source))| {
            let shown = show(index, source).map_err(|error: String| format!("column {name}: {error}"));
            Some(shown.transpose()?.map(|shown| (name, shown)))
        });
        let row = json::object(members.collect::<Result<Vec<_>, _>>()?);
        self.check_finds_value(has_value, message).map(|()| row)
    }

    /// Fails for a row that would have nothing of the payload, although columns are to be filled from that. `has_value`: one of them is not
    /// null.
    fn check_finds_value(&self, has_value: bool, message: &Message<'_>) -> Result<(), String> {
        let mut of_payload = self.0.iter().filter_map(|(_, source)| source.of_payload()).peekable();
        match has_value || of_payload.peek().is_none() || of_payload.any(|expression| expression.finds_value(message)) {
            true => Ok(()),
            false => Err("columns: no path finds anything in the payload".to_owned()),
        }
    }
}

impl Source {
    fn evaluate<'a>(&self, message: &Message<'a>) -> Result<Value<'a>, String> {
        let text = || message.text().ok().filter(|text| !text.contains('\0'));
        Ok(match self {
            Source::Expression(expression) => expression.evaluate(message)?,
            Source::Text => text().map_or(Value::Null, Value::Document),
            Source::Bytes if text().is_some_and(|text| text.as_bytes() == message.entry.payload) => Value::Null,
            Source::Bytes => Value::Bytes(message.entry.payload.into()),
        })
    }

    fn of_payload(&self) -> Option<&Expression> {
        let Source::Expression(expression) = self else { return None };
        expression.reads_payload().then_some(expression)
    }

    /// Whether a column keeps its stored value instead of getting this one. A null that the payload or a variable has is a value.
    fn omits(&self, column: &Column, value: &Value<'_>, message: &Message<'_>) -> bool {
        column.may_be_omitted
            && matches!(value, Value::Null)
            && matches!(self, Source::Expression(expression) if !expression.is_variable() && !expression.finds_failed_reading(message))
    }
}

fn input<'v>(column: &Column, value: &'v Value<'_>) -> Result<Option<std::borrow::Cow<'v, [u8]>>, String> {
    match column.kind.input(value)? {
        None if column.needs_value => Err("the value is missing or null, and the column is NOT NULL".to_owned()),
        None if column.is_latest_by => Err("the value is missing or null, and latestBy needs it".to_owned()),
        input => Ok(input),
    }
}

impl<'a> Rows<'a> {
    pub(super) fn new(mapping: &'a Mapping, columns: &'a [Column]) -> Rows<'a> {
        let cells = vec![Cells { bytes: Vec::new(), bounds: vec![0] }; columns.len()];
        Rows { mapping, columns, cells, bounds: vec![0], omitted: Vec::new() }
    }

    /// The number of messages.
    pub(super) fn len(&self) -> usize {
        self.bounds.len() - 1
    }

    /// Adds the rows of a message, or none of them.
    pub(super) fn push(&mut self, message: &Message<'_>) -> Result<(), String> {
        let (mut end, mut bytes) = (self.bounds[self.len()], 0);
        let pushed = message.for_each_element(|message| {
            let (mut omitted, columns) = (Vec::new(), self.mapping.0.iter().zip(self.columns).zip(&mut self.cells));
            let mut has_value = false;
            for (index, (((name, source), column), cells)) in columns.enumerate() {
                let pushed = source.evaluate(message).and_then(|value| {
                    has_value = has_value || value != Value::Null && source.of_payload().is_some();
                    let is_omitted = source.omits(column, &value, message);
                    omitted.extend(is_omitted.then_some(index));
                    let input = if is_omitted { None } else { input(column, &value)? };
                    bytes += input.as_ref().map_or(0, |input| input.len()) + size_of::<i32>();
                    // The message is refused then.
                    cells.push(input.as_deref().filter(|_| bytes <= OUTPUT_BYTES_MAX));
                    Ok(())
                });
                pushed.map_err(|error| format!("column {name}: {error}"))?;
            }
            self.mapping.check_finds_value(has_value, message)?;
            self.omitted.push(omitted);
            end += 1;
            Ok(bytes)
        });
        self.bounds.extend(pushed.is_ok().then_some(end));
        let count = self.bounds[self.len()];
        self.omitted.truncate(count);
        for cells in &mut self.cells {
            cells.bounds.truncate(count + 1);
            cells.bytes.truncate(cells.bounds[count]);
        }
        pushed
    }

    /// The rows of some of the messages.
    pub(super) fn of(&self, messages: Range<usize>) -> Range<usize> {
        self.bounds[messages.start]..self.bounds[messages.end]
    }

    /// Splits rows where they omit other columns than the row before. There is at least one run.
    pub(super) fn runs(&self, rows: Range<usize>) -> Vec<Range<usize>> {
        let changes = (rows.start + 1..rows.end).filter(|row| self.omitted[*row] != self.omitted[row - 1]);
        let mut start = rows.start;
        changes.chain([rows.end]).map(|end| std::mem::replace(&mut start, end)..end).collect()
    }

    /// The columns that the rows of a run omit.
    pub(super) fn omitted(&self, run: &Range<usize>) -> &[usize] {
        self.omitted[run.clone()].first().map(Vec::as_slice).unwrap_or_default()
    }

    /// The parameters of [`insertion`] for some of the rows.
    pub(super) fn arrays(&self, rows: Range<usize>) -> Vec<Array<'_>> {
        let arrays = self.cells.iter().zip(self.columns).map(|(cells, column)| Array {
            elements: &cells.bytes[cells.bounds[rows.start]..cells.bounds[rows.end]],
            count: rows.len(),
            is_binary: column.kind == Kind::Bytes,
        });
        arrays.collect()
    }
}

/// The statement that inserts rows in their order, if the clause `fence` holds. Its parameters follow so many others.
pub(super) fn insertion(table: &Table, omitted: &[usize], parameters_before: usize, fence: &str) -> String {
    let list = |part: &dyn Fn(usize, &Column) -> String| {
        table.columns.iter().enumerate().map(|(index, column)| part(index, column)).collect::<Vec<_>>().join(", ")
    };
    // In the select list, the arrays are read side by side and are not stored first.
    let messages = format!(
        "SELECT {} FROM (SELECT {}) AS messages",
        list(&|index, column| format!("c{index}::{} AS v{index}", column.type_name)),
        list(&|index, _| format!("unnest(${}) AS c{index}", parameters_before + index + 1)),
    );
    let (name, columns) = (table.beside(&table.name), &table.columns);
    table.on_conflict.statement(&Insertion { table: &name, columns, omitted, messages: &messages, fence })
}

pub(super) fn parameters<'a>(arrays: &'a [Array<'_>]) -> Vec<Parameter<'a>> {
    arrays.iter().map(|array| (array as _, array.array_type())).collect()
}

impl Cells {
    fn push(&mut self, input: Option<&[u8]>) {
        self.bytes.put_i32(input.map_or(-1, |input| input.len() as i32));
        self.bytes.extend_from_slice(input.unwrap_or_default());
        self.bounds.push(self.bytes.len());
    }
}

impl Array<'_> {
    pub(super) fn array_type(&self) -> Type {
        if self.is_binary { Type::BYTEA_ARRAY } else { Type::TEXT_ARRAY }
    }
}

impl ToSql for Array<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        let element_type = if self.is_binary { Type::BYTEA } else { Type::TEXT };
        // One dimension, which may have nulls; the type; the length; the first index.
        [1, 1, element_type.oid(), self.count as u32, 1].into_iter().for_each(|field| out.put_u32(field));
        out.extend_from_slice(self.elements);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}
