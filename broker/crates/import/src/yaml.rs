//! Writes YAML that Kubernetes and the broker read alike.
//!
//! `serde_yaml` writes YAML 1.2, and Kubernetes reads 1.1, in which `no`, `on` and `1_000` are no strings. The library has no option
//! for quotes, but it must quote a text with a NUL. So every text that is not a simple word gets one at its end, whose escape is removed.

use serde_json::Value;

use super::translation::is_among;

/// The value as YAML, without `---`.
pub(crate) fn write(value: &Value) -> String {
    let yaml = serde_yaml::to_string(&with_marks(value)).expect("YAML can hold every value of JSON");
    // A quote within a text is escaped, so this is found only at the end of one.
    yaml.replace("\\0\"", "\"")
}

fn with_marks(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields.iter().map(|(key, value)| (marked(key), with_marks(value))).collect(),
        Value::Array(items) => items.iter().map(with_marks).collect(),
        Value::String(text) => marked(text).into(),
        other => other.clone(),
    }
}

fn marked(text: &str) -> String {
    let is_word = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-/".contains(&byte))
        && !is_among(&text.to_ascii_lowercase(), "y n yes no on off true false null");
    if is_word { text.to_owned() } else { format!("{text}\0") }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_text_that_yaml_1_1_would_read_as_something_else_is_quoted() {
        for text in ["no", "On", "y", "NULL", "~", "", "0123", "1_000", "0b1", "12:30", "2001-01-01", "<<", "="] {
            assert_eq!(write(&json!({ text: [text, "word"] })), format!("\"{text}\":\n- \"{text}\"\n- word\n"));
        }
    }

    #[test]
    fn a_text_that_looks_like_the_mark_is_kept() {
        let texts = json!(["\0", "a\0\"", "\\0", "\\0\"", "\\", "a\nb\n", " a ".repeat(100), { "k ".repeat(100): 1 }]);
        assert_eq!(serde_yaml::from_str::<Value>(&write(&texts)).unwrap(), texts);
    }
}
