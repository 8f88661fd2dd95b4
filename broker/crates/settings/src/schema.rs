//! Parts of the schemas of resources.

use serde_json::{Value, json};

/// The rule for a list of topic filters, and its message.
pub const FILTERS_RULE: (&str, &str) = (
    "self.all(one, one.matches('^(([^/+#]*|[+])/)*([^/+#]*|[+#])$'))",
    "filters: one is not a topic filter, + stands for one whole level and # for the last ones",
);

/// The value of `x-kubernetes-validations`, from rules and their messages. The rules of a flattened type would be overwritten, so the
/// outer type lists all.
pub(crate) fn rules<'a>(rules: impl IntoIterator<Item = (&'a str, &'a str)>) -> Value {
    rules.into_iter().map(|(rule, message)| json!({ "rule": rule, "message": message })).collect()
}

/// Whether a list or a map is unset or empty. A resource treats both alike, and a file may tell them apart.
pub(crate) fn is_empty<T: Default + PartialEq>(value: &Option<T>) -> bool {
    value.as_ref().is_none_or(|value| *value == T::default())
}
