//! Short hashes of JSON values. They are stored in annotations and compared for years, so they depend only on the
//! content, not on the order of keys or the version of the operator.

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::Value;

/// Number of bytes that are kept of the digest.
const HASH_BYTES: usize = 8;

/// The hash of a value.
pub(crate) fn of(value: &Value) -> String {
    let mut canonical = String::new();
    write(value, &mut canonical);
    let digest = digest(&SHA256, canonical.as_bytes());
    digest.as_ref().iter().take(HASH_BYTES).map(|byte| format!("{byte:02x}")).collect()
}

/// Writes JSON with sorted keys and no spaces.
fn write(value: &Value, out: &mut String) {
    match value {
        Value::Object(map) => {
            let mut entries: Vec<(&String, &Value)> = map.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            out.push('{');
            for (key, value) in entries {
                out.push_str(&Value::String(key.clone()).to_string());
                out.push(':');
                write(value, out);
                out.push(',');
            }
            out.push('}');
        }
        Value::Array(values) => {
            out.push('[');
            for value in values {
                write(value, out);
                out.push(',');
            }
            out.push(']');
        }
        plain => out.push_str(&plain.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_content_counts() {
        let one: Value = serde_json::from_str(r#"{"a":1,"b":[{"x":"y","z":null}]}"#).unwrap();
        let same: Value = serde_json::from_str(r#"{"b":[{"z":null,"x":"y"}],"a":1}"#).unwrap();
        assert_eq!(of(&one), of(&same));
        assert_ne!(of(&one), of(&json!({"a": 1, "b": []})));
        // This value is stored in annotations: it must never change.
        assert_eq!(of(&json!({"a": 1})), "aa99a5ce3eb0dd83");
    }
}
