//! What the sides of a bridge share: the Secrets for TLS, and parts of their schemas. Every text and list has a bound, because the API
//! server estimates the cost of a rule from them.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::resources::SecretKey;

/// The Secrets for TLS with a server.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TlsSecrets {
    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// Secret with the bridge's certificate and private key (PEM), for mutual TLS. An authority in this Secret is not trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_secret: Option<CertificateSecret>,
}

/// A Secret with a certificate and its private key.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub(crate) struct CertificateSecret {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Where it has the certificate. Defaults to `tls.crt`; Strimzi uses `user.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub certificate: Option<String>,
    /// Where it has the private key. Defaults to `tls.key`; Strimzi uses `user.key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub key: Option<String>,
}

/// Holds if neither of the [`TlsSecrets`] is set.
pub(super) const WITHOUT_TLS_SECRETS: &str = "!has(self.caSecret) && !has(self.certificateSecret)";

/// The value of `x-kubernetes-validations`, from rules and their messages. The rules of a flattened type would be overwritten, so the
/// outer type lists all.
pub(super) fn rules<'a>(rules: impl IntoIterator<Item = (&'a str, &'a str)>) -> Value {
    rules.into_iter().map(|(rule, message)| json!({ "rule": rule, "message": message })).collect()
}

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
