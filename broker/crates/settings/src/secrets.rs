//! References to keys of Secrets in the namespace of a resource.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Key of a certificate authority, unless the resource names another.
pub const CA_KEY: &str = "ca.crt";
/// The same of the public keys of an issuer.
pub const JWKS_KEY: &str = "jwks.json";
/// The same of a token.
pub const TOKEN_KEY: &str = "token";

/// A key of a Secret.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub struct SecretKey {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Key in the Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub key: Option<String>,
}

/// A key of a Secret. Brokers read a new value without a restart.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct SourceSecret {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,

    /// Key in the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// A Secret with a certificate and its private key.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
pub struct CertificateSecret {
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

/// The Secrets for TLS with a server.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct TlsSecrets {
    /// Secret with the certificate authority of the server (PEM). `key` defaults to `ca.crt`. Unset: those that the system trusts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// Secret with the bridge's certificate and private key (PEM), for mutual TLS. An authority in this Secret is not trusted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_secret: Option<CertificateSecret>,
}

impl SecretKey {
    /// The name of the Secret, and the key, which is `default` if none is named.
    pub fn or<'a>(&'a self, default: &'a str) -> (&'a str, &'a str) {
        (&self.name, self.key.as_deref().unwrap_or(default))
    }
}

impl SourceSecret {
    /// The name of the Secret, and the key.
    pub fn name_and_key(&self) -> (&str, &str) {
        (&self.secret_name, &self.key)
    }
}
