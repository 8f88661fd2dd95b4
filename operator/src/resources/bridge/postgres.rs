//! `to.postgres` of an `MqttBridge`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::schema::{expressions, rules};
use crate::resources::SecretKey;

/// A table of PostgreSQL.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq)]
#[schemars(extend("x-kubernetes-validations" = target_rules()))]
#[serde(rename_all = "camelCase")]
pub(crate) struct PostgresTarget {
    /// `postgres://USER@HOST:PORT/DATABASE?sslmode=…`, without a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048))]
    pub url: Option<String>,

    /// Secret with the whole URL, such as `CLUSTER-app` of CloudNativePG. `key` defaults to `uri`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_secret: Option<SecretKey>,

    /// Secret with the password, which replaces that of the URL. `key` defaults to `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKey>,

    /// Secret with the certificate authority of the database (PEM). `key` defaults to `ca.crt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKey>,

    /// `TABLE` or `SCHEMA.TABLE`, as in SQL. Without `columns`, the bridge creates it if it is missing. Defaults to the name of the
    /// `MqttQueue`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub table: Option<String>,

    /// A CEL expression for each column, by the column's name. The other columns get their defaults. Unset: the columns of the table that
    /// the bridge creates, which takes any message.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "expressions")]
    pub columns: BTreeMap<String, String>,

    /// What becomes of a row that violates a unique constraint: `reject` makes its message a dead letter, `ignore` leaves the row out, and
    /// `update` replaces the row that the table has. Defaults to `reject`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("enum" = ["reject", "ignore", "update"]))]
    pub on_conflict: Option<String>,

    /// With `update`: the columns of the constraint. Defaults to the primary key, or the only unique constraint, among `columns`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(min = 1, max = 256)))]
    pub conflict_key: Vec<String>,

    /// With `update`: a row replaces only one whose value in this column is not greater. Unset: the row that is written last stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub latest_by: Option<String>,

    /// With `update`: a column keeps its stored value if a message omits its field. A `null` in the payload still clears it. Defaults to `false`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_omitted: Option<bool>,
}

fn target_rules() -> Value {
    rules([
        ("has(self.url) != has(self.urlSecret)", "to.postgres needs either url or urlSecret: set one of them"),
        ("!has(self.url) || self.url.matches('^postgres(ql)?://')", "to.postgres.url must begin with postgres://"),
        (
            "!has(self.url) || !self.url.matches('://[^/@]*:.*@|[?&]password=')",
            "to.postgres.url must have no password: use passwordSecret or urlSecret",
        ),
        (
            "!has(self.url) || !self.url.matches('[?&]ssl(cert=|key=|rootcert=[^&]*[./%])')",
            "to.postgres.url must name no file, since the pod has none of yours: use caSecret",
        ),
        (
            "!has(self.conflictKey) && !has(self.latestBy) || has(self.onConflict) && self.onConflict == 'update'",
            "to.postgres.conflictKey and latestBy need onConflict: update",
        ),
        (
            "!has(self.keepOmitted) || !self.keepOmitted || has(self.onConflict) && self.onConflict == 'update'",
            "to.postgres.keepOmitted needs onConflict: update",
        ),
    ])
}
