//! An HTTP server as a source, asked in its own shape.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Result;
use mqtt_settings_macro::forms;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde_json::Value;

use crate::schema::rules;
use crate::secrets::SourceSecret;
use crate::template::{Placeholder, Scope, Template};

#[forms(broker)]
mod declaration {
    // Only brokers parse placeholders.
    #[only(resource)]
    type Template = String;
    #[only(resource)]
    type Field = Value;

    /// An HTTP server.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[schemars(extend("x-kubernetes-validations" = server_rules()))]
    pub struct HttpSettings {
        /// How answers are read: as EMQX does, by their status (2xx allows), as mosquitto-go-auth reads JSON or text, or in this broker's own
        /// format.
        ///
        /// How the server answers: `emqx`, `status`, `go_auth_json`, `go_auth_text` or `native`.
        /// Default: required.
        /// Reload: yes.
        pub format: Format,

        /// Allow `http://` to other hosts than loopback, which sends passwords unencrypted. Defaults to false.
        ///
        /// Accept `http://` to other machines. Whoever is on the way can then read passwords and forge answers.
        /// Default: `false`.
        /// Reload: yes.
        #[file(default)]
        pub allow_plain_http: Option<bool>,

        /// Secret with the certificate authority of the server (PEM). Unset: those that the system trusts.
        ///
        /// Certificate authority of the server (PEM).
        /// Default: those that the system trusts.
        /// Reload: yes.
        #[file(ca_file: Option<PathBuf>)]
        pub ca: Option<SourceSecret>,

        /// Secret with a client certificate (PEM).
        ///
        /// Certificate that the broker presents to the server (PEM).
        /// Default: none.
        /// Reload: yes.
        #[file(cert_file: Option<PathBuf>)]
        pub cert: Option<SourceSecret>,

        /// Secret with the private key of `cert` (PEM).
        ///
        /// Private key of that certificate (PEM).
        /// Default: none.
        /// Reload: yes.
        #[file(key_file: Option<PathBuf>)]
        pub key: Option<SourceSecret>,

        /// Headers of all requests. Their values may have placeholders, such as `${clientid}`.
        ///
        /// Headers of all requests by name, with placeholders.
        /// Default: none.
        /// Reload: yes.
        #[file(default)]
        pub headers: Option<BTreeMap<String, Template>>,

        /// Headers whose whole value is in a Secret.
        ///
        /// Further headers by name, each with the file that has its value.
        /// Default: none.
        /// Reload: yes.
        #[file(#[serde(default)] header_files: BTreeMap<String, PathBuf>)]
        pub secret_headers: Option<BTreeMap<String, SourceSecret>>,

        /// The request for a login.
        ///
        /// The request for a login.
        pub login: Option<RequestSettings>,

        /// The request that comes before `topics`. If it allows, the client may use every topic.
        ///
        /// The request that asks whether a client may use every topic, with the keys of `login`.
        /// Default: none.
        /// Reload: yes.
        pub superuser: Option<RequestSettings>,

        /// The request for a topic or filter.
        ///
        /// The request that checks a topic or a filter, with the keys of `login`.
        /// Default: none.
        /// Reload: yes.
        pub topics: Option<RequestSettings>,

        /// Ask twice for a SUBSCRIBE, with `${acc}` 4 and 1, as a server for mosquitto-go-auth needs. Defaults to false.
        ///
        /// Ask twice about a subscription: about all of it with `${acc}` 4, and about an example of its topics with 1. A server for
        /// mosquitto-go-auth may rely on a check of each delivery.
        /// Default: `false`.
        /// Reload: yes.
        #[file(default)]
        pub check_read: Option<bool>,

        /// Take an error page in answer to a check of a topic as the server's answer, instead of as an outage: a 404 with a page, and with the
        /// format `Emqx` any 404 or HTML page. Defaults to false.
        ///
        /// Take an error page as the server's answer to the check of a topic, and not as an outage: a 404 with a page, and with the format
        /// `emqx` any 404 or HTML page. A gateway's mistake then denies topics.
        /// Default: `false`.
        /// Reload: yes.
        #[file(default)]
        pub error_pages_deny: Option<bool>,
    }

    /// A request to the server.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct RequestSettings {
        /// The address. Its path and query may have placeholders.
        ///
        /// The address, with placeholders in its path and query.
        /// Default: required.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 2048))]
        pub url: Template,

        /// The HTTP method. Defaults to `Post`.
        ///
        /// The method: `post`, `get` or `put`.
        /// Default: `post`.
        /// Reload: yes.
        #[file(default)]
        pub method: Option<Method>,

        /// How the fields are sent. Defaults to `Json`, and to `Query` with `Get`.
        ///
        /// How the fields are sent: `json`, `form` or `query`.
        /// Default: `query` with `get`, and otherwise `json`.
        /// Reload: yes.
        pub encoding: Option<Encoding>,

        /// What is sent: any JSON values, whose texts may have placeholders, such as `${username}`. Unset: nothing.
        ///
        /// The fields by name: texts with placeholders, or other values of JSON.
        /// Default: none.
        /// Reload: yes.
        #[schemars(schema_with = "any_object")]
        #[file(default)]
        pub fields: Option<BTreeMap<String, Field>>,

        /// Fields whose whole value is in a Secret.
        ///
        /// Further fields by name, each with the file that has its value.
        /// Default: none.
        /// Reload: yes.
        #[file(#[serde(default)] field_files: BTreeMap<String, PathBuf>)]
        pub secret_fields: Option<BTreeMap<String, SourceSecret>>,
    }

    /// How a server answers.
    pub enum Format {
        /// With the status 204, or a `result`.
        Emqx,
        /// By the status alone.
        Status,
        /// With `{"Ok": true}`.
        GoAuthJson,
        /// With the text `ok`.
        GoAuthText,
        /// With `{"allow": true}`.
        Native,
    }

    /// The method of a request.
    #[derive(Default)]
    pub enum Method {
        #[default]
        #[serde(alias = "POST")]
        Post,
        #[serde(alias = "GET")]
        Get,
        #[serde(alias = "PUT")]
        Put,
    }

    /// Where the fields of a request go: into an object or a form in the body, or into the query of the address.
    pub enum Encoding {
        Json,
        Form,
        Query,
    }
}

/// A value of JSON whose texts have placeholders.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub enum Field {
    /// A text.
    Text(Template),
    /// An array.
    List(Vec<Field>),
    /// An object.
    Object(BTreeMap<String, Field>),
    /// A number, a boolean or null.
    Constant(Value),
}

fn server_rules() -> Value {
    rules([
        ("has(self.login) || has(self.topics)", "auth.sources: http needs a request, set login or topics"),
        ("has(self.cert) == has(self.key)", "auth.sources: a client certificate needs both cert and key"),
    ])
}

fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

impl resource::HttpSettings {
    /// The requests that are set, each with the name of its field.
    pub fn requests(&self) -> impl Iterator<Item = (&'static str, &resource::RequestSettings)> {
        let all = [("login", &self.login), ("superuser", &self.superuser), ("topics", &self.topics)];
        all.into_iter().filter_map(|(field, request)| Some((field, request.as_ref()?)))
    }
}

impl file::HttpSettings {
    /// The requests that are set, each with its key and the values that it may send.
    pub fn requests(&self) -> impl Iterator<Item = (&'static str, &file::RequestSettings, Scope)> {
        [
            ("login", &self.login, Scope::Login),
            ("superuser", &self.superuser, Scope::Client),
            ("topics", &self.topics, Scope::Topic),
        ]
        .into_iter()
        .filter_map(|(key, request, scope)| Some((key, request.as_ref()?, scope)))
    }

    /// Whether a request tells the server this value.
    pub fn sends(&self, request: &file::RequestSettings, wanted: &Placeholder) -> bool {
        let mut templates =
            request.fields.values().flat_map(Field::templates).chain(self.headers.values()).chain([&request.url]);
        templates.any(|template| template.placeholders().any(|placeholder| placeholder == wanted))
    }

    /// Whether the user name is the client's whole credential, in the header `Authorization`.
    pub fn has_token_in_username(&self) -> bool {
        self.headers.iter().any(|(name, value)| name.eq_ignore_ascii_case("authorization") && value.has_username())
            && self.login.as_ref().is_some_and(|login| !self.sends(login, &Placeholder::Password))
    }

    /// The files with values of headers and fields.
    pub fn secret_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.header_files.values().chain(self.requests().flat_map(|(_, request, _)| request.field_files.values()))
    }

    /// All files that it names.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.secret_files().chain(&self.ca_file).chain(&self.cert_file).chain(&self.key_file)
    }
}

impl file::RequestSettings {
    /// The encoding that is set, or the default of the method.
    pub fn encoding(&self) -> file::Encoding {
        use file::{Encoding, Method};
        self.encoding.unwrap_or(if self.method == Method::Get { Encoding::Query } else { Encoding::Json })
    }

    /// Scheme, host and port. The rest of the address may have secrets.
    pub fn origin(&self) -> String {
        let url = self.url.example("${…}");
        let (scheme, rest) = url.split_once("://").unwrap_or(("", &url));
        let authority = rest.split(['/', '?']).next().unwrap_or_default();
        format!("{scheme}://{}", authority.rsplit('@').next().unwrap_or_default())
    }
}

impl Field {
    /// Checks that all placeholders have values in a scope.
    ///
    /// # Errors
    /// Names the first that has none.
    pub fn check(&self, scope: Scope) -> Result<()> {
        self.templates().into_iter().try_for_each(|template| template.check(scope))
    }

    fn templates(&self) -> Vec<&Template> {
        match self {
            Field::Text(template) => vec![template],
            Field::List(fields) => fields.iter().flat_map(Field::templates).collect(),
            Field::Object(fields) => fields.values().flat_map(Field::templates).collect(),
            Field::Constant(_) => Vec::new(),
        }
    }
}

impl TryFrom<Value> for Field {
    type Error = anyhow::Error;

    fn try_from(value: Value) -> Result<Field> {
        Ok(match value {
            Value::String(text) => Field::Text(Template::parse(&text)?),
            Value::Array(all) => Field::List(all.into_iter().map(Field::try_from).collect::<Result<_>>()?),
            Value::Object(all) => Field::Object(
                all.into_iter().map(|(name, value)| Ok((name, value.try_into()?))).collect::<Result<_>>()?,
            ),
            constant => Field::Constant(constant),
        })
    }
}
