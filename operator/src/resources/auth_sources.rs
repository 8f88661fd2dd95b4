//! `auth.sources`: the back ends that decide about logins and topics, in their order.

mod http;
mod postgres;
mod rules;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::{http::*, postgres::*, rules::*};
use super::{Jwt, SourceSecret, WithoutAnswer};

/// A source of logins, of rights to topics, or of both.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[x_kube(
    validation = Rule::new("(has(self.http) ? 1 : 0) + (has(self.postgres) ? 1 : 0) + (has(self.jwt) ? 1 : 0) + (has(self.passwordFile) ? 1 : 0) + (has(self.rules) ? 1 : 0) == 1")
        .message("auth.sources: each needs exactly one of http, postgres, jwt, passwordFile and rules")
)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuthSource {
    /// The name of the source in health, logs and `ctl why`.
    #[schemars(length(min = 1, max = 40), regex(pattern = "^[a-z0-9-]+$"))]
    pub name: String,

    /// Whether a denial is final (`Stop`), or a later source may still allow (`Continue`). Defaults to `Stop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_deny: Option<OnDeny>,

    /// How long an answer may take, in milliseconds. Defaults to 5000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 100, max = 30000))]
    pub timeout_ms: Option<i32>,

    /// The most requests of each broker at once. Defaults to 128, and to 8 connections for `postgres`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1024))]
    pub requests_max: Option<i32>,

    /// For how long the answer to a login is cached. Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 3600))]
    pub login_cache_seconds: Option<i32>,

    /// For how long a connection caches the answer for a topic. Defaults to 60.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 3600))]
    pub topic_cache_seconds: Option<i32>,

    /// While the source does not answer, `Refuse` tells clients to try again later, and `AllowKnown` accepts those that it has accepted
    /// before. Defaults to `Refuse`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_answer: Option<WithoutAnswer>,

    /// For how long after the source has last accepted a client `AllowKnown` admits it. Defaults to 86400.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 31_536_000))]
    pub known_seconds: Option<i32>,

    /// An HTTP server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpSource>,

    /// A PostgreSQL database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<PostgresSource>,

    /// Signed tokens, with the fields of `auth.jwt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwt: Option<Jwt>,

    /// With `{}`, the passwords of `MqttUser`s or of `auth.passwords` are checked at this place instead of before all sources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PasswordFileSource>,

    /// Rules for topics. The first that applies decides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 10000))]
    pub rules: Option<Vec<TopicRule>>,
}

/// The place of the password file among the sources.
#[derive(Serialize, Deserialize, KubeSchema, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PasswordFileSource {
    /// Users of the password file, or of certificates, who may use every topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub superusers: Vec<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnDeny {
    Stop,
    Continue,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeniedWill {
    Refuse,
    Drop,
}

impl AuthSource {
    /// Whether it can accept a client that no password file knows.
    pub(crate) fn decides_logins(&self) -> bool {
        self.jwt.is_some()
            || self.http.as_ref().is_some_and(|http| http.login.is_some())
            || self.postgres.as_ref().is_some_and(|postgres| postgres.login_query.is_some())
    }

    /// The Secrets that it reads, each with its key.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = (&str, &str)> {
        let http = self.http.iter().flat_map(HttpSource::secrets);
        let postgres = self.postgres.iter().flat_map(|one| [&one.url_from, &one.password, &one.ca]).flatten();
        http.chain(postgres).map(SourceSecret::name_and_key).chain(self.jwt.iter().flat_map(Jwt::secrets))
    }
}
