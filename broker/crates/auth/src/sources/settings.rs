//! The validated settings that all sources have. Those of one kind stand beside its implementation.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_runtime::settings_file;

use super::http::HttpSettings;
use super::login_server::LoginServerSettings;
use super::postgres::PostgresSettings;
use super::rules::RuleSettings;
use crate::IssuerSettings;
use crate::limits::LOGIN_QUESTIONS_MAX;

/// One source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceSettings {
    /// Names it in logs, in health and in the admin API.
    pub name: Arc<str>,
    /// How it is asked.
    pub options: Options,
    /// What it is.
    pub kind: Kind,
}

/// The kinds of sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The users of `auth.password_file`, of whom these are superusers.
    PasswordFile(Vec<String>),
    /// The users in the shards.
    StoredUsers,
    /// An issuer of signed tokens.
    Jwt(Box<IssuerSettings>),
    /// `auth.http`.
    LoginServer(LoginServerSettings),
    /// An HTTP server with requests of any shape.
    Http(Box<HttpSettings>),
    /// Queries of PostgreSQL.
    Postgres(Box<PostgresSettings>),
    /// Rules in the configuration.
    Rules(Vec<RuleSettings>),
}

/// How a source is asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// No later source is asked after its denial.
    pub stops_at_denial: bool,
    /// How long an answer may take.
    pub timeout: Duration,
    /// Requests in flight.
    pub requests_max: usize,
    /// How long an accepted login is cached.
    pub login_cache: Duration,
    /// How long an answer about topics is cached.
    pub topic_cache: Duration,
    /// During an outage, answers up to this age still apply.
    pub stale_age_max: Duration,
    /// Fields of the rules in its answers that are no conditions.
    pub ignored_rule_fields: Vec<String>,
}

/// The settings of `auth` that apply to all sources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessSettings {
    /// The topics that the access control list leaves open go through the sources. Otherwise they are denied.
    pub checks_topics: bool,
    /// That is so only for the roles of stored users.
    pub has_only_roles: bool,
    /// `auth.client_id` is written, so roles and tokens may allow by an id that nothing ties to the login.
    pub trusts_client_ids: bool,
    /// A topic that nothing decides is allowed.
    pub allows_unmatched: bool,
    /// A denied PUBLISH or SUBSCRIBE ends the connection.
    pub disconnects_on_denial: bool,
    /// Before MQTT 5.0, a denied PUBLISH is acknowledged although it is dropped.
    pub acknowledges_denial: bool,
    /// A client whose will is denied is admitted without it.
    pub drops_denied_will: bool,
    /// Rules and sources get a user name that nobody has checked.
    pub uses_unverified_user_names: bool,
    /// For how long a stored subscription goes on collecting what it has lost.
    pub suspension: Duration,
}

impl AccessSettings {
    /// The same beside stored users.
    #[must_use]
    pub fn with_roles(self) -> AccessSettings {
        AccessSettings { checks_topics: true, has_only_roles: !self.checks_topics, ..self }
    }

    /// Whether sources decide about the topics of all clients.
    pub fn checks_all_clients(self) -> bool {
        self.checks_topics && !self.has_only_roles
    }
}

impl SourceSettings {
    /// An element of `auth.jwt`.
    pub fn of_issuer(issuer: IssuerSettings) -> SourceSettings {
        let name = format!("auth.jwt[{}]", issuer.issuer).into();
        SourceSettings { name, options: Options::default(), kind: Kind::Jwt(Box::new(issuer)) }
    }

    /// The password file, if `auth.sources` does not place it.
    pub fn of_password_file(stops_at_denial: bool) -> SourceSettings {
        let options = Options { stops_at_denial, ..Options::default() };
        SourceSettings { name: "auth.password_file".into(), options, kind: Kind::PasswordFile(Vec::new()) }
    }

    /// `auth.stored_users`.
    pub fn of_stored_users() -> SourceSettings {
        let options = Options { stops_at_denial: true, ..Options::default() };
        SourceSettings { name: super::stored::NAME.into(), options, kind: Kind::StoredUsers }
    }

    /// `auth.http`.
    pub fn of_login_server(server: LoginServerSettings) -> SourceSettings {
        let options = Options {
            timeout: server.patience,
            requests_max: LOGIN_QUESTIONS_MAX,
            login_cache: server.remembered,
            stale_age_max: if server.allows_known { server.known_age_max } else { Duration::ZERO },
            stops_at_denial: true,
            ..Options::default()
        };
        SourceSettings { name: "auth.http".into(), options, kind: Kind::LoginServer(server) }
    }
}

impl Kind {
    /// Its key in the configuration.
    pub fn name(&self) -> &'static str {
        match self {
            Kind::PasswordFile(_) => "password_file",
            Kind::StoredUsers => "stored_users",
            Kind::Jwt(_) => "jwt",
            Kind::LoginServer(_) | Kind::Http(_) => "http",
            Kind::Postgres(_) => "postgres",
            Kind::Rules(_) => "rules",
        }
    }

    /// Whether it decides about logins.
    pub fn has_users(&self) -> bool {
        match self {
            Kind::PasswordFile(_) | Kind::StoredUsers | Kind::Jwt(_) | Kind::LoginServer(_) => true,
            Kind::Http(server) => server.login.is_some(),
            Kind::Postgres(database) => database.login_query.is_some(),
            Kind::Rules(_) => false,
        }
    }

    /// The files whose change needs a reload.
    pub fn files(&self) -> Vec<&PathBuf> {
        match self {
            Kind::PasswordFile(_) | Kind::StoredUsers | Kind::Rules(_) => Vec::new(),
            Kind::Jwt(issuer) => issuer.keys.file().into_iter().collect(),
            Kind::LoginServer(server) => server.ca_file.iter().collect(),
            Kind::Http(server) => server.files().collect(),
            Kind::Postgres(database) => database.url_file.iter().chain(&database.password_file).collect(),
        }
    }
}

/// Checks the address of a server that decides who may log in: whoever could change its answers on the way could be anybody.
///
/// # Errors
/// The remedy.
pub fn check_web_address(url: &str, allows_plain_http: bool) -> Result<(), &'static str> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let host = rest.split(['/', '?']).next().unwrap_or_default();
    let name = host.rsplit_once(':').filter(|_| !host.ends_with(']')).map_or(host, |(name, _)| name);
    let may_be_plain = allows_plain_http || mqtt_model::loopback::is_loopback(name);
    match !host.is_empty() && !host.contains(['@', ' ', '$']) && (scheme == "https" || scheme == "http" && may_be_plain)
    {
        true => Ok(()),
        false if allows_plain_http => Err("write http://HOST[:PORT]/PATH or https://HOST[:PORT]/PATH"),
        false => {
            Err("write https://HOST[:PORT]/PATH; http:// is for this machine alone, unless allow_plain_http is set")
        }
    }
}

/// The text of a file with one secret, without final line breaks.
///
/// # Errors
/// If the file cannot be read or is empty; the error names it.
pub fn read_secret(path: &Path) -> Result<String> {
    let text = settings_file::read_to_string(path, VALUE_FILE_BYTES_MAX).with_context(|| path.display().to_string())?;
    let secret = text.trim_end_matches(['\r', '\n']);
    ensure!(!secret.is_empty(), "{}: is empty; write the secret into it", path.display());
    Ok(secret.to_owned())
}
