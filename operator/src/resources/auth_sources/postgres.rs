//! A PostgreSQL database as a source, asked with the user's own queries.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resources::SourceSecret;

/// A PostgreSQL database.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("has(self.url) != has(self.urlFrom)")
        .message("auth.sources: postgres needs either url or urlFrom")
)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PostgresSource {
    /// The address without a password, such as `postgres://mqtt@db:5432/accounts`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048))]
    pub url: Option<String>,

    /// Secret with the address, which may have a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_from: Option<SourceSecret>,

    /// Secret with the password of the database's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<SourceSecret>,

    /// Secret with the certificate authority of the database (PEM).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<SourceSecret>,

    /// The product that the queries were written for.
    pub format: QueryFormat,

    /// The query for a login. Placeholders such as `${username}` become bound parameters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub login_query: Option<String>,

    /// The query for one number or boolean that says whether the client may use every topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub superuser_query: Option<String>,

    /// The query for the rules of a client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1))]
    pub topics_query: Option<String>,

    /// How the passwords are hashed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_hash: Option<HashLayout>,
}

/// How the passwords in a database are hashed.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HashLayout {
    /// `Auto` is for hashes that name their algorithm, such as bcrypt. With `Database`, the query checks `${password}`, and a row accepts.
    /// Other hashes are in hex. Defaults to `Auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub algorithm: Option<HashAlgorithm>,

    /// Where the salt is joined to the password. Defaults to `Prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt_position: Option<SaltPosition>,

    /// The hash function of `Pbkdf2`. Defaults to `Sha256`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub function: Option<HashFunction>,

    /// The iterations of `Pbkdf2`. Defaults to 4096.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub iterations: Option<i32>,

    /// The encoding of the salt in PBKDF2 hashes of mosquitto-go-auth. Defaults to `Base64`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt_encoding: Option<SaltEncoding>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryFormat {
    Emqx,
    GoAuth,
    Vernemq,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HashAlgorithm {
    Auto,
    Plain,
    Md5,
    Sha1,
    Sha256,
    Sha512,
    Pbkdf2,
    Database,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SaltPosition {
    Prefix,
    Suffix,
    Disable,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HashFunction {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SaltEncoding {
    Base64,
    Utf8,
}
