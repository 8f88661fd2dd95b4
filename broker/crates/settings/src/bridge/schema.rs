//! Parts of the schemas that the sides of a bridge share. Every text and list has a bound, because the API server estimates the cost of a
//! rule from them.

use schemars::{Schema, SchemaGenerator, json_schema};

use crate::schema::rules;

/// Holds if neither of the Secrets for TLS is set.
pub(super) const WITHOUT_TLS_SECRETS: &str = "!has(self.caSecret) && !has(self.certificateSecret)";

/// A CEL expression of the bridge.
pub(super) fn expression(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "minLength": 1, "maxLength": 4096 })
}

/// Such expressions by name.
pub(super) fn expressions(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "maxProperties": 200, "additionalProperties": expression(generator) })
}

/// The beginning of a topic.
pub(super) fn prefix(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string", "minLength": 1, "maxLength": 256,
        "x-kubernetes-validations": rules([("!self.matches('[+#]')", "a prefix must have no wildcard: remove + and #")]),
    })
}
