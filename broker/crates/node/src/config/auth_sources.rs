//! Validates `auth.sources`, and puts the sources of all keys into one list.

use std::time::Duration;

use mqtt_auth::limits::SOURCES_MAX;
use mqtt_auth::sources::{AccessSettings, Kind, Options, SourceSettings, http, postgres};
use mqtt_auth::{IssuerSettings, Rules};
use mqtt_settings::sources::file::{AuthSource, MovedUsers, OnDeny, WithoutAnswer};

use super::login::{
    self, CACHE_SECONDS_DEFAULT, CACHE_SECONDS_MAX, KNOWN_SECONDS_DEFAULT, KNOWN_SECONDS_MAX, TIMEOUT_MS_MIN,
};
use super::{Config, ConfigError, file, within};

const NAME_BYTES_MAX: usize = 40;
const MOVED_USERS_MAX: usize = 16;
const TIMEOUT_MS_DEFAULT: u64 = 5_000;
const TIMEOUT_MS_MAX: u64 = 30_000;
const REQUESTS_DEFAULT: u64 = 128;
const DATABASE_CONNECTIONS_DEFAULT: u64 = 8;
const REQUESTS_MAX: u64 = 1_024;
const SUSPENSION_SECONDS_DEFAULT: u64 = 86_400;
const SUSPENSION_SECONDS_MAX: u64 = 31_536_000;

const ONE_KIND: &str = "give the source just one of http, postgres, jwt, password_file and rules";

/// `auth.sources`, and the keys that apply to all sources.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthSources {
    pub(super) listed: Vec<SourceSettings>,
    pub(super) access: AccessSettings,
    pub(crate) stored_users: bool,
    pub(crate) moved_users: Vec<MovedUsers>,
}

impl AuthSources {
    pub(super) fn new(auth: &file::Auth, has_passwords: bool) -> Result<AuthSources, ConfigError> {
        let written = auth.sources.clone().unwrap_or_default();
        if written.len() > SOURCES_MAX {
            let remedy = format!("list at most {SOURCES_MAX} sources");
            return Err(ConfigError::value("auth.sources", written.len(), &remedy));
        }
        let mut listed: Vec<SourceSettings> = Vec::new();
        for (index, one) in written.into_iter().enumerate() {
            let key = |name: &str| format!("auth.sources[{index}].{name}");
            let refuse = |remedy: &str| Err(ConfigError::value(&key("name"), format!("{:?}", one.name), remedy));
            let is_plain = one.name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
            if !is_plain || !(1..=NAME_BYTES_MAX).contains(&one.name.len()) {
                return refuse(&format!("use 1 to {NAME_BYTES_MAX} lower-case letters, digits and hyphens"));
            }
            if listed.iter().any(|other| *other.name == one.name) {
                return refuse("another source has this name; choose another");
            }
            if one.password_file.is_some() && (!has_passwords || listed.iter().any(is_password_file)) {
                return refuse("password_file stands for auth.password_file; set that, and list it once");
            }
            let options = options(&key, &one, auth)?;
            listed.push(SourceSettings { name: one.name.as_str().into(), options, kind: kind(&key, one)? });
        }
        let suspension = within("auth.suspension_seconds", auth.suspension_seconds, 0..=SUSPENSION_SECONDS_MAX)?;
        let access = AccessSettings {
            checks_topics: !listed.is_empty() || auth.no_match.is_some(),
            has_only_roles: false,
            trusts_client_ids: false,
            allows_unmatched: is_second("auth.no_match", auth.no_match.clone(), ["deny", "allow"])?,
            disconnects_on_denial: auth.disconnect_on_denial == Some(true),
            acknowledges_denial: auth.disconnect_on_denial == Some(false),
            drops_denied_will: is_second("auth.denied_will", auth.denied_will.clone(), ["refuse", "drop"])?,
            uses_unverified_user_names: auth.unverified_user_names == Some(true),
            suspension: Duration::from_secs(suspension.unwrap_or(SUSPENSION_SECONDS_DEFAULT)),
        };
        let moved_users = auth.moved_users.clone().unwrap_or_default();
        if moved_users.len() > MOVED_USERS_MAX {
            let remedy = format!("list at most {MOVED_USERS_MAX}; remove those whose clients have all connected");
            return Err(ConfigError::value("auth.moved_users", moved_users.len(), &remedy));
        }
        Ok(AuthSources { listed, access, stored_users: auth.stored_users == Some(true), moved_users })
    }

    /// Whether one of them decides about logins.
    pub(crate) fn has_users(&self) -> bool {
        self.stored_users || self.listed.iter().any(|source| source.kind.has_users())
    }
}

impl Config {
    /// The sources of all keys, in the order in which they are asked.
    pub(crate) fn all_sources(&self) -> Vec<SourceSettings> {
        let listed = &self.auth_sources.listed;
        let mut all = Vec::from_iter(self.jwt.iter().cloned().map(SourceSettings::of_issuer));
        if self.has_passwords() && !listed.iter().any(is_password_file) {
            // `auth.http` also decides about the wrong passwords of the file's users.
            all.push(SourceSettings::of_password_file(self.login_server.is_none()));
        }
        all.extend(self.auth_sources.stored_users.then(SourceSettings::of_stored_users));
        all.extend(self.login_server.clone().map(SourceSettings::of_login_server));
        all.extend_from_slice(listed);
        all
    }

    pub(crate) fn access(&self) -> AccessSettings {
        let access = self.auth_sources.access;
        // `no_match: allow` without any rule leaves nothing to check.
        let is_open = access.allows_unmatched && !self.has_rules() && !self.auth_sources.stored_users;
        let access = AccessSettings {
            checks_topics: access.checks_topics && !is_open || self.jwt.iter().any(IssuerSettings::has_ordered_rules),
            trusts_client_ids: self.is_client_id_written,
            ..access
        };
        if self.auth_sources.stored_users { access.with_roles() } else { access }
    }

    /// Whether clients can prove who they are in their CONNECT.
    pub(crate) fn has_users(&self) -> bool {
        self.has_passwords() || !self.jwt.is_empty() || self.login_server.is_some() || self.auth_sources.has_users()
    }
}

fn is_password_file(source: &SourceSettings) -> bool {
    matches!(source.kind, Kind::PasswordFile(_))
}

fn options(key: &dyn Fn(&str) -> String, file: &AuthSource, auth: &file::Auth) -> Result<Options, ConfigError> {
    let known_seconds = within(&key("known_seconds"), file.known_seconds, 1..=KNOWN_SECONDS_MAX)?;
    let timeout_ms = within(&key("timeout_ms"), file.timeout_ms, TIMEOUT_MS_MIN..=TIMEOUT_MS_MAX)?;
    let requests_max = within(&key("requests_max"), file.requests_max, 1..=REQUESTS_MAX)?;
    let login_seconds = within(&key("login_cache_seconds"), file.login_cache_seconds, 0..=CACHE_SECONDS_MAX)?;
    let topic_seconds = within(&key("topic_cache_seconds"), file.topic_cache_seconds, 0..=CACHE_SECONDS_MAX)?;
    let requests_default = if file.postgres.is_some() { DATABASE_CONNECTIONS_DEFAULT } else { REQUESTS_DEFAULT };
    let known = Duration::from_secs(known_seconds.unwrap_or(KNOWN_SECONDS_DEFAULT));
    Ok(Options {
        stops_at_denial: file.on_deny != Some(OnDeny::Continue),
        timeout: Duration::from_millis(timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT)),
        requests_max: requests_max.unwrap_or(requests_default) as usize,
        login_cache: Duration::from_secs(login_seconds.unwrap_or(0)),
        topic_cache: Duration::from_secs(topic_seconds.unwrap_or(CACHE_SECONDS_DEFAULT)),
        stale_age_max: if file.without_answer == Some(WithoutAnswer::AllowKnown) { known } else { Duration::ZERO },
        ignored_rule_fields: auth.ignored_rule_fields.clone().unwrap_or_default(),
    })
}

fn kind(key: &dyn Fn(&str) -> String, file: AuthSource) -> Result<Kind, ConfigError> {
    let jwt = file.jwt.map(|jwt| login::issuer(&|name| key(&format!("jwt.{name}")), jwt)).transpose()?;
    let kinds = [
        file.http.map(|server| (http::validate(&server), Kind::Http(server.into()))),
        file.postgres.map(|database| (postgres::validate(&database), Kind::Postgres(database.into()))),
        file.rules.map(|rules| (Rules::of_settings(&rules).map(drop), Kind::Rules(rules))),
        file.password_file.map(|file| (Ok(()), Kind::PasswordFile(file.superusers.unwrap_or_default()))),
        jwt.map(|issuer| (Ok(()), Kind::Jwt(issuer.into()))),
    ];
    let (mut kinds, name) = (kinds.into_iter().flatten(), format!("{:?}", file.name));
    match (kinds.next(), kinds.next()) {
        (Some((Ok(()), kind)), None) => Ok(kind),
        (Some((Err(error), kind)), None) => Err(ConfigError::value(&key(kind.name()), name, &format!("{error:#}"))),
        _ => Err(ConfigError::value(&key("name"), name, ONE_KIND)),
    }
}

/// Whether a key has the second of two words. The first is its default.
fn is_second(key: &str, value: Option<String>, [first, second]: [&str; 2]) -> Result<bool, ConfigError> {
    match value.as_deref().unwrap_or(first) {
        word if word == first || word == second => Ok(word == second),
        other => Err(ConfigError::value(key, format!("{other:?}"), &format!("choose {first} or {second}"))),
    }
}
