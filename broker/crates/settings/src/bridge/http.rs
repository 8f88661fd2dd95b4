//! `to.http`. `docs/src/bridges-http.md` explains its keys.

use std::collections::BTreeMap;
use std::path::PathBuf;

use mqtt_settings_macro::forms;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Pairs;
use super::schema::{WITHOUT_TLS_SECRETS, expression, expressions};
use crate::schema::{is_empty, rules};
use crate::secrets::{SecretKey, TlsSecrets};

#[forms(bridge)]
mod declaration {
    /// An HTTP server.
    #[schemars(extend("x-kubernetes-validations" = target_rules()))]
    #[serde(expecting = "keys such as `url` and `format`")]
    pub struct HttpTarget {
        /// `http://…` or `https://…`, without credentials.
        #[schemars(length(min = 1, max = 2048))]
        pub url: Option<String>,

        /// Secret with the whole URL, for one that has a token in it. `key` defaults to `url`.
        #[file(url_file: Option<PathBuf>)]
        pub url_secret: Option<SecretKey>,

        /// A request for each message, or one for a batch: with a line of JSON for each message, or in the line protocol of InfluxDB. Defaults
        /// to `single`.
        #[schemars(with = "Format")]
        #[file(default)]
        pub format: Option<Format>,

        /// Defaults to `POST`.
        #[schemars(with = "Method")]
        #[file(default)]
        pub method: Option<Method>,

        /// The user name, for Basic authentication.
        #[schemars(length(min = 1, max = 1024))]
        pub user: Option<String>,

        /// Secret with the password of `user`. `key` defaults to `password`.
        #[file(password: Option<String>, password_file: Option<PathBuf>)]
        pub password_secret: Option<SecretKey>,

        /// A fixed text for each header, by the header's name.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(schema_with = "headers")]
        pub headers: Option<Pairs>,

        /// A Secret's `name` and `key` for each header, such as `Authorization`. It has the whole value, such as `Bearer TOKEN`. `key`
        /// defaults to `token`.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[schemars(extend("maxProperties" = 16))]
        #[file(header_files: Option<Pairs>)]
        pub header_secrets: BTreeMap<String, SecretKey>,

        /// Allow a password or a token with `http://` to other hosts than loopback, which sends it unencrypted. Defaults to false.
        #[file(default)]
        pub allow_plain_http: Option<bool>,

        /// For `https://`.
        #[serde(flatten)]
        #[file(ca_file: Option<PathBuf>, cert_file: Option<PathBuf>, key_file: Option<PathBuf>)]
        pub tls: TlsSecrets,

        /// How long a request may take. Defaults to 30.
        #[schemars(range(min = 1, max = 3600))]
        pub timeout_seconds: Option<u64>,

        /// The statuses beside 200 to 299 with which the server says that it has stored a request, such as 303.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(with = "Vec<i32>", length(max = 16), inner(range(min = 300, max = 599)))]
        pub success_statuses: Option<Vec<u64>>,

        /// The most messages in a request of `jsonLines` or `lineProtocol`. Defaults to 1000.
        #[schemars(range(min = 1, max = 8000))]
        pub batch_size: Option<usize>,

        /// For `single`: a CEL expression whose value is appended to the path of the URL.
        #[schemars(schema_with = "expression")]
        pub path: Option<String>,

        /// For `single`: a CEL expression for each parameter of the query, by its name.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(schema_with = "expressions")]
        pub query: Option<Pairs>,

        /// For `single`: a CEL expression for each further header, by its name.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(schema_with = "expressions")]
        pub message_headers: Option<Pairs>,

        /// For `single` and `jsonLines`: a CEL expression for the body or the line.
        #[schemars(schema_with = "expression")]
        pub body: Option<String>,

        /// For `lineProtocol`: a CEL expression for the measurement. A fixed name needs quotes of its own: `"'readings'"`. Defaults to the name
        /// of the `MqttQueue`.
        #[schemars(schema_with = "expression")]
        pub measurement: Option<String>,

        /// For `lineProtocol`: a CEL expression for each tag, by its name. Defaults to the tag `topic`.
        #[schemars(schema_with = "expressions")]
        pub tags: Option<Pairs>,

        /// For `lineProtocol`: a CEL expression for each field, by its name.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(schema_with = "expressions")]
        pub fields: Option<Pairs>,

        /// For `lineProtocol`: a CEL expression for the time of the point.
        #[schemars(schema_with = "expression")]
        pub time: Option<String>,

        /// For `lineProtocol`: the tag that has the index of an element of `each` with the tags and the time of an earlier one. With an
        /// empty name, elements can replace each other. Defaults to `element`.
        #[schemars(length(max = 256))]
        pub element_tag: Option<String>,

        /// For `lineProtocol`: whether a text goes into the field `NAME_text` and a truth value into `NAME_bool`, unless the type of the field
        /// is declared. Defaults to true.
        pub type_suffixes: Option<bool>,

        /// Removed, since a text always stays a text. When the brokers run release 0.8, write `string(…)` in `fields` instead.
        #[only(resource)]
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(with = "Vec<String>", length(max = 1000), inner(length(min = 1, max = 256)))]
        pub text_fields: Option<Vec<String>>,
    }
}

/// What a request has in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Format {
    /// One message.
    #[default]
    Single,
    /// A line of JSON for each message of a batch.
    JsonLines,
    /// A batch in the line protocol of InfluxDB.
    LineProtocol,
}

/// The method of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// POST.
    #[default]
    Post,
    /// PUT.
    Put,
    /// PATCH.
    Patch,
}

fn target_rules() -> Value {
    let (single, lines) =
        ("(!has(self.format) || self.format == 'single')", "(has(self.format) && self.format == 'lineProtocol')");
    rules([
        ("has(self.url) != has(self.urlSecret)", "to.http needs either url or urlSecret: set one of them"),
        ("!has(self.url) || self.url.matches('^https?://')", "to.http.url must begin with http:// or https://"),
        (
            "!has(self.url) || !self.url.matches('^[a-z]+://[^/?]*@|[?&]password=')",
            "to.http.url must have no credentials: use user and passwordSecret, or urlSecret",
        ),
        (
            &format!("!has(self.url) || !self.url.startsWith('http:') || {WITHOUT_TLS_SECRETS}"),
            "caSecret and certificateSecret need TLS: write https:// in url",
        ),
        ("has(self.user) || !has(self.passwordSecret)", "passwordSecret needs user: set it"),
        (
            &format!("!{single} || !has(self.batchSize)"),
            "batchSize is for the formats jsonLines and lineProtocol: set format, or remove it",
        ),
        (
            &format!("{single} || !(has(self.path) || has(self.query) || has(self.messageHeaders))"),
            "path, query and messageHeaders are for the format single: remove them",
        ),
        (&format!("!{lines} || !has(self.body)"), "body is not for the format lineProtocol: use fields"),
        (
            &format!("{lines} || !(has(self.measurement) || has(self.tags) || has(self.fields) || has(self.time))"),
            "measurement, tags, fields and time are for the format lineProtocol: set format, or remove them",
        ),
        (
            &format!("{lines} || !(has(self.elementTag) || has(self.typeSuffixes))"),
            "elementTag and typeSuffixes are for the format lineProtocol: set format, or remove them",
        ),
        ("!has(self.elementTag) || self.elementTag != 'time'", "elementTag can't be time: choose another name"),
    ])
}

fn headers(_: &mut SchemaGenerator) -> Schema {
    let rule = (
        "self.all(name, !name.matches('^(?i)authorization$'))",
        "headers must have no credentials: put Authorization into headerSecrets",
    );
    json_schema!({
        "type": "object", "maxProperties": 32,
        "additionalProperties": { "type": "string", "maxLength": 4096 },
        "x-kubernetes-validations": rules([rule]),
    })
}
