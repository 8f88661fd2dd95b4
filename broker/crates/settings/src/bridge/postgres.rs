//! `to.postgres`. `docs/src/bridges.md` explains its keys.

use std::path::PathBuf;

use mqtt_settings_macro::forms;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Pairs, schema::expressions};
use crate::schema::{is_empty, rules};
use crate::secrets::SecretKey;

#[forms(bridge)]
mod declaration {
    /// A table of PostgreSQL.
    #[schemars(extend("x-kubernetes-validations" = target_rules()))]
    #[serde(expecting = "keys such as `url` and `table`")]
    pub struct PostgresTarget {
        /// `postgres://USER@HOST:PORT/DATABASE?sslmode=…`, without a password.
        #[schemars(length(min = 1, max = 2048))]
        pub url: Option<String>,

        /// Secret with the whole URL, such as `CLUSTER-app` of CloudNativePG. `key` defaults to `uri`.
        #[file(url_file: Option<PathBuf>)]
        pub url_secret: Option<SecretKey>,

        /// Secret with the password, which replaces that of the URL. `key` defaults to `password`.
        #[file(password_file: Option<PathBuf>)]
        pub password_secret: Option<SecretKey>,

        /// Secret with the certificate authority of the database (PEM). `key` defaults to `ca.crt`.
        #[file(ca_file: Option<PathBuf>)]
        pub ca_secret: Option<SecretKey>,

        /// `TABLE` or `SCHEMA.TABLE`, as in SQL. Without `columns`, the bridge creates it if it is missing. Defaults to the name of the
        /// `MqttQueue`.
        #[schemars(length(min = 1, max = 256))]
        pub table: Option<String>,

        /// A CEL expression for each column, by the column's name. The other columns get their defaults. Unset: the columns of the table that
        /// the bridge creates, which takes any message.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(schema_with = "expressions")]
        pub columns: Option<Pairs>,

        /// What becomes of a row that violates a unique constraint: `reject` makes its message a dead letter, `ignore` leaves the row out, and
        /// `update` replaces the row that the table has. Defaults to `reject`.
        #[schemars(with = "OnConflict", extend("nullable" = true))]
        pub on_conflict: Option<OnConflict>,

        /// With `update`: the columns of the constraint. Defaults to the primary key, or the only unique constraint, among `columns`.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(with = "Vec<String>", length(max = 32), inner(length(min = 1, max = 256)))]
        pub conflict_key: Option<Vec<String>>,

        /// With `update`: a row replaces only one whose value in this column is not greater. Unset: the row that is written last stays.
        #[schemars(length(min = 1, max = 256))]
        pub latest_by: Option<String>,

        /// Removed, since an update always keeps a column that a message omits. Delete it when the brokers run release 0.8.
        #[only(resource)]
        pub keep_omitted: Option<bool>,
    }
}

/// What becomes of a row that violates a unique constraint.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum OnConflict {
    /// Its message becomes a dead letter.
    Reject,
    /// It is left out.
    Ignore,
    /// It replaces the row that the table has.
    Update,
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
    ])
}
