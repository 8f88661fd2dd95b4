//! Whether a value in quotes is a number or a text in line protocol. A field has one type, so its first value decides for all, unless the
//! server says that it has the other type. Pure.

use std::cell::RefCell;
use std::collections::HashMap;

use crate::limits::FIELD_TYPES_MAX;

/// The words before the name of a field, and those before its type, in the errors of InfluxDB 1 and 2, and of InfluxDB 3.
const CONFLICTS: [(&str, &str); 2] =
    [("input field ", "already exists as type "), ("for column ", "expected iox::column_type::field::")];

#[derive(Default)]
pub(crate) struct FieldTypes(RefCell<HashMap<String, Known>>);

#[derive(Clone, Copy)]
struct Known {
    is_number: bool,
    /// The server has said so.
    is_final: bool,
}

impl FieldTypes {
    /// Whether a field takes numbers. If it is new, that is the `guess` from its first value.
    pub(super) fn is_number(&self, field: &str, guess: bool) -> bool {
        let mut types = self.0.borrow_mut();
        if let Some(known) = types.get(field) {
            return known.is_number;
        }
        if types.len() < FIELD_TYPES_MAX {
            types.insert(field.to_owned(), Known { is_number: guess, is_final: false });
        }
        guess
    }

    /// Reads an error of the server. Returns the field whose type it has corrected, if any.
    pub(super) fn learn(&self, error: &str) -> Option<String> {
        CONFLICTS.into_iter().find_map(|(before_name, before_type)| {
            error.split(before_name).skip(1).find_map(|rest| {
                let field = rest.trim_start_matches(['\\', '"', '\'']).split(['\\', '"', '\'']).next()?;
                let (_, name_of_type) = rest.split_once(before_type)?;
                let is_number = name_of_type.starts_with("float");
                let mut types = self.0.borrow_mut();
                let known = types
                    .get_mut(field)
                    .filter(|known| !known.is_final && (is_number || name_of_type.starts_with("string")))?;
                (std::mem::replace(known, Known { is_number, is_final: true }).is_number != is_number)
                    .then(|| field.to_owned())
            })
        })
    }
}
