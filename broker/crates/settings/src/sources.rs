//! The sources of logins and rights: `auth.sources`, `auth.jwt` and `auth.http`.
//!
//! The first paragraph of each key describes the field of an `MqttBroker`. The second is its text in the configuration reference, which
//! lists the keys in the order of their declaration.

mod http;
mod jwt;
mod login_server;
mod postgres;
mod rules;

use mqtt_settings_macro::forms;
use serde_json::Value;

pub use self::http::Field;
pub use self::jwt::Algorithm;
use crate::render::unless_empty;
use crate::schema::{is_empty, rules};

#[forms(broker)]
mod declaration {
    #[only(file)]
    pub use super::{http::file::*, jwt::file::*, login_server::file::*, postgres::file::*, rules::file::*};
    #[only(resource)]
    pub use super::{
        http::resource::*, jwt::resource::*, login_server::resource::*, postgres::resource::*, rules::resource::*,
    };

    /// A source of logins, of rights to topics, or of both.
    #[derive(Clone, Debug)]
    #[schemars(extend("x-kubernetes-validations" = source_rules()))]
    pub struct AuthSource {
        /// The name of the source in health, logs and `ctl why`.
        ///
        /// Names the source in logs, in health and in `ctl`: up to 40 lower-case letters, digits and hyphens.
        /// Default: required.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 40), regex(pattern = "^[a-z0-9-]+$"))]
        pub name: String,

        /// Whether a denial is final (`Stop`), or a later source may still allow (`Continue`). Defaults to `Stop`.
        ///
        /// What follows its denial: `stop`, or `continue` with the next source, which may still allow.
        /// Default: `stop`.
        /// Reload: yes.
        pub on_deny: Option<OnDeny>,

        /// How long an answer may take, in milliseconds. Defaults to 5000.
        ///
        /// How long an answer may take.
        /// Default: `5000`.
        /// Range: 100 to 30000.
        /// Reload: yes.
        #[schemars(range(min = 100, max = 30000))]
        pub timeout_ms: Option<u64>,

        /// The most requests of each broker at once. Defaults to 128, and to 8 connections for `postgres`.
        ///
        /// Requests in flight on each node, or connections to a database. Further requests wait. Logins get at most three quarters, and so do
        /// checks of topics.
        /// Default: 128; for `postgres`, 8.
        /// Range: 1 to 1024.
        /// Reload: yes.
        #[schemars(range(min = 1, max = 1024))]
        pub requests_max: Option<u64>,

        /// For how long the answer to a login is cached. Defaults to 0.
        ///
        /// How long an accepted login is valid for the same request. 0: ask each time.
        /// Default: `0`.
        /// Range: 0 to 3600.
        /// Reload: yes.
        #[schemars(range(min = 0, max = 3600))]
        pub login_cache_seconds: Option<u64>,

        /// For how long a connection caches the answer for a topic. Defaults to 60.
        ///
        /// How long an answer about topics is valid. A new connection always asks again. 0: ask for each packet.
        /// Default: `60`.
        /// Range: 0 to 3600.
        /// Reload: yes.
        #[schemars(range(min = 0, max = 3600))]
        pub topic_cache_seconds: Option<u64>,

        /// While the source does not answer, `Refuse` tells clients to try again later, and `AllowKnown` accepts those that it has accepted
        /// before. Defaults to `Refuse`.
        ///
        /// What happens during an outage: `refuse` has clients try again later; `allow_known` applies the last answer to the same request
        /// on the same node.
        /// Default: `refuse`.
        /// Reload: yes.
        pub without_answer: Option<WithoutAnswer>,

        /// For how long after the source has last accepted a client `AllowKnown` admits it. Defaults to 86400.
        ///
        /// The greatest age of an answer that `allow_known` applies.
        /// Default: `86400`.
        /// Range: 1 to 31536000.
        /// Reload: yes.
        #[schemars(range(min = 1, max = 31_536_000))]
        pub known_seconds: Option<u64>,

        /// An HTTP server.
        ///
        /// An HTTP server that decides about logins, topics or both.
        pub http: Option<HttpSettings>,

        /// A PostgreSQL database.
        ///
        /// A PostgreSQL database with users, rules or both.
        pub postgres: Option<PostgresSettings>,

        /// Signed tokens, with the fields of `auth.jwt`.
        ///
        /// An issuer of signed tokens, with the keys of `auth.jwt[]`.
        /// Default: none.
        /// Reload: yes.
        pub jwt: Option<Jwt>,

        /// With `{}`, the passwords of `MqttUser`s or of `auth.passwords` are checked at this place instead of before all sources.
        ///
        /// The place of `auth.password_file` in the order; without it, the file comes first.
        pub password_file: Option<PasswordFileSource>,

        /// Rules for topics. The first that applies decides.
        ///
        /// Rules about topics, of which the first that applies decides.
        #[schemars(length(max = 10000))]
        pub rules: Option<Vec<RuleSettings>>,
    }

    /// The place of the password file among the sources.
    #[derive(Clone, Debug)]
    pub struct PasswordFileSource {
        /// Users of the password file, or of certificates, who may use every topic.
        ///
        /// Users of the file, or of certificates, who may use every topic.
        /// Default: none.
        /// Reload: yes.
        #[serde(default, skip_serializing_if = "is_empty")]
        #[schemars(with = "Vec<String>", length(max = 1000))]
        #[rendered(self.superusers.as_ref().and_then(unless_empty))]
        pub superusers: Option<Vec<String>>,
    }

    /// Users who log in at another source now, and keep their sessions.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct MovedUsers {
        /// The source at which they have opened their sessions, as the brokers' log names it.
        ///
        /// The source at which they have opened their sessions. It need not exist any more.
        /// Default: required.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 512))]
        pub from: String,

        /// The source at which they log in now.
        ///
        /// The source at which they log in now.
        /// Default: required.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 512))]
        pub to: String,

        /// A user whom many clients have shared. Each of its sessions goes to the first user of `to` who has its client id. Unset: each
        /// user keeps its name.
        ///
        /// A user whom many clients have shared. Each of its sessions goes to the first user of `to` who has its client id.
        /// Default: none; each user keeps its name.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 256))]
        pub user: Option<String>,
    }

    /// What follows a denial.
    pub enum OnDeny {
        Stop,
        Continue,
    }
}

fn source_rules() -> Value {
    rules([(
        "(has(self.http) ? 1 : 0) + (has(self.postgres) ? 1 : 0) + (has(self.jwt) ? 1 : 0) + (has(self.passwordFile) ? 1 : 0) + (has(self.rules) ? 1 : 0) == 1",
        "auth.sources: each needs exactly one of http, postgres, jwt, passwordFile and rules",
    )])
}

impl resource::AuthSource {
    /// Whether it can accept a client that no password file knows.
    pub fn decides_logins(&self) -> bool {
        self.jwt.is_some()
            || self.http.as_ref().is_some_and(|http| http.login.is_some())
            || self.postgres.as_ref().is_some_and(|postgres| postgres.login_query.is_some())
    }
}
