//! Whether a number in quotes is a float or a text in line protocol. Pure.
//!
//! A field has one type, so its first value decides for all, unless the server says that it has the other type. InfluxDB keeps the types
//! for each span of time apart, so no answer is final. A record therefore has such a number as a text, and gets the type when it is sent.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use tracing::info;

use super::answer::{PartialWrite, RefusedLine};
use crate::limits::FIELD_TYPES_MAX;

/// The fields by their measurements and names.
#[derive(Default)]
pub(crate) struct FieldTypes(RefCell<HashMap<(String, String), Rc<Field>>>);

/// The names are those that the server has.
pub(super) struct Field {
    measurement: String,
    name: String,
    is_float: Cell<bool>,
}

/// A number that a body has in quotes.
pub(super) struct Quoted {
    place: Range<usize>,
    number: f64,
    field: Rc<Field>,
}

/// The types that the server has named in its answers to one request. It is believed once for each field, so the repeats end.
#[derive(Default)]
pub(super) struct Corrections(Vec<(Rc<Field>, bool)>);

/// The server's word that a field has another type.
struct Conflict {
    /// `None` if it names none.
    measurement: Option<String>,
    name: String,
    is_float: bool,
}

impl FieldTypes {
    /// A new field takes the type of its first value, for which `is_float` stands.
    pub(super) fn field(&self, measurement: &str, name: &str, is_float: bool) -> Rc<Field> {
        let (mut fields, key) = (self.0.borrow_mut(), (measurement.to_owned(), name.to_owned()));
        if fields.len() >= FIELD_TYPES_MAX && !fields.contains_key(&key) {
            // The next reading makes a float again, whereas a text may cost a request.
            fields.retain(|_, field| !field.is_float.get());
            if fields.len() > FIELD_TYPES_MAX / 2 {
                fields.clear();
            }
        }
        let new = |(measurement, name): &(String, String)| {
            Rc::new(Field { measurement: measurement.clone(), name: name.clone(), is_float: is_float.into() })
        };
        fields.entry(key).or_insert_with_key(new).clone()
    }

    pub(super) fn is_text(&self, measurement: &str, name: &str) -> bool {
        self.0.borrow().get(&(measurement.to_owned(), name.to_owned())).is_some_and(|field| !field.is_float.get())
    }
}

impl Quoted {
    pub(super) fn new(place: Range<usize>, number: f64, field: Rc<Field>) -> Quoted {
        Quoted { place, number, field }
    }

    pub(super) fn shifted(self, bytes: usize) -> Quoted {
        Quoted { place: self.place.start + bytes..self.place.end + bytes, ..self }
    }
}

/// The body in which the numbers of float fields have no quotes.
pub(super) fn typed(body: &Bytes, quoted: &[Quoted]) -> Bytes {
    let (mut typed, mut copied_to) = (Vec::new(), 0);
    for Quoted { place, number, .. } in quoted.iter().filter(|quoted| quoted.field.is_float.get()) {
        typed.extend_from_slice(&body[copied_to..place.start]);
        typed.extend_from_slice(float(*number).as_bytes());
        copied_to = place.end;
    }
    if copied_to == 0 {
        return body.clone();
    }
    typed.extend_from_slice(&body[copied_to..]);
    typed.into()
}

/// This form has an exponent instead of hundreds of digits.
pub(super) fn float(number: f64) -> String {
    format!("{number:?}").trim_end_matches(".0").to_owned()
}

impl Corrections {
    /// Reads the refusal of the body `sent`, which has these numbers. Returns whether it names the type of a further one of their fields.
    pub(super) fn learn<'a>(
        &mut self,
        refusal: &[u8],
        sent: &[u8],
        quoted: impl Iterator<Item = &'a Quoted> + Clone,
    ) -> bool {
        let known = self.0.len();
        for Conflict { measurement, name, is_float } in conflicts(refusal, sent) {
            let fields = quoted.clone().map(|quoted| &quoted.field).filter(|field| field.name == name);
            for field in fields.filter(|field| measurement.as_ref().is_none_or(|named| *named == field.measurement)) {
                if self.0.iter().rev().all(|(corrected, _)| !Rc::ptr_eq(corrected, field)) {
                    self.0.push((field.clone(), is_float));
                }
            }
        }
        // Another partition may have been told the opposite in the meantime.
        for (field, is_float) in &self.0 {
            if field.is_float.replace(*is_float) != *is_float {
                let (Field { measurement, name, .. }, kind) = (&**field, if *is_float { "float" } else { "text" });
                info!(
                    "the server has the field {name:?} of {measurement:?} as a {kind}, so the bridge writes it as one"
                );
            }
        }
        self.0.len() > known
    }
}

/// Backslashes in an answer are escapes, since no name that the bridge writes has one.
fn conflicts(refusal: &[u8], sent: &[u8]) -> Vec<Conflict> {
    let measurements = Vec::from_iter(sent.split(|byte| *byte == b'\n').map(measurement_of));
    // InfluxDB 3 names the line instead of its measurement.
    if let Ok(PartialWrite { data }) = serde_json::from_slice(refusal) {
        let of_line = |RefusedLine { line_number, error_message }| {
            let measurement = measurements.get(line_number.checked_sub(1)?).cloned();
            Some(Conflict { measurement, ..of_version_3(&error_message.replace('\\', ""))? })
        };
        return data.into_iter().filter_map(of_line).collect();
    }
    // Go escapes `<`, `>` and `&` in JSON.
    let words = serde_json::from_slice::<serde_json::Value>(refusal).map(|json| json.to_string());
    let words = words.unwrap_or_else(|_| String::from_utf8_lossy(refusal).into_owned()).replace('\\', "");
    let of_versions_1_and_2 = |words: &str| {
        let (name, rest) = words.split_once("\" on measurement \"")?;
        let (measurement, rest) = rest.split_once("\" is type ")?;
        // A relay may have renamed the measurement.
        let measurement = measurements.iter().find(|sent| *sent == measurement).cloned();
        Some(Conflict { measurement, ..Conflict::new(name, rest.split_once("already exists as type ")?.1)? })
    };
    words.split("input field \"").skip(1).filter_map(of_versions_1_and_2).chain(of_version_3(&words)).collect()
}

fn of_version_3(words: &str) -> Option<Conflict> {
    let (name, rest) = words.split_once("for column '")?.1.split_once("', expected iox::column_type::field::")?;
    Conflict::new(name, rest)
}

/// The measurement of a line as the server has it.
pub(super) fn measurement_of(line: &[u8]) -> String {
    let last = line.windows(2).position(|pair| matches!(pair, [before, b',' | b' '] if *before != b'\\'));
    String::from_utf8_lossy(last.map_or(line, |last| &line[..=last])).replace('\\', "")
}

impl Conflict {
    /// `None` for a type that a number in quotes cannot take.
    fn new(name: &str, from_type: &str) -> Option<Conflict> {
        let is_float = from_type.starts_with("float");
        (is_float || from_type.starts_with("string")).then(|| Conflict {
            measurement: None,
            name: name.to_owned(),
            is_float,
        })
    }
}
