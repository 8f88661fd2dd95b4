//! Sizes in bytes, which are written as a number or as a quantity such as `1Gi`.

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, de::Error as _};

use super::UNLIMITED;
use crate::kubernetes::quantity;

#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Number(i64),
    Quantity(String),
}

/// Reads all that the schemas allow: one resource that can't be read would stop the watch on all.
pub(crate) fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    let bytes = |written| match written {
        Written::Number(bytes) => Ok(bytes),
        Written::Quantity(text) => quantity::milli(&text)
            .and_then(|milli| i64::try_from((milli / 1000).min(UNLIMITED.into())).ok())
            .ok_or_else(|| D::Error::custom(format!("{text:?} is not a size: write one such as 1Gi"))),
    };
    Option::<Written>::deserialize(deserializer)?.map(bytes).transpose()
}

pub(super) fn positive(_: &mut SchemaGenerator) -> Schema {
    schema(1, "")
}

pub(super) fn or_zero(_: &mut SchemaGenerator) -> Schema {
    schema(0, "0|")
}

/// The bounds hold for numbers, and the pattern for quantities.
fn schema(minimum: i64, zero: &str) -> Schema {
    let (whole, unit) = ("[1-9][0-9]{0,15}", "([kMGTP]|[KMGTP]i)");
    let pattern = format!("^({zero}{whole}|({zero}{whole}([.][0-9]{{1,3}})?|0[.]0?[1-9][0-9]{{0,2}}){unit})$");
    json_schema!({
        "x-kubernetes-int-or-string": true, "nullable": true, "minimum": minimum, "maximum": UNLIMITED, "pattern": pattern,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_size_is_a_number_or_a_quantity() {
        for (written, bytes) in [
            (json!(null), None),
            (json!(5_000_000_000_i64), Some(5_000_000_000)),
            (json!("1Gi"), Some(1 << 30)),
            (json!("0.5k"), Some(500)),
            (json!("4096"), Some(4096)),
            (json!("9999999999999999.999Pi"), Some(UNLIMITED)),
        ] {
            assert_eq!(read(&written).unwrap(), bytes, "{written}");
        }
        assert!(read(json!("1GB")).is_err());
    }
}
