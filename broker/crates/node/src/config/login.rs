//! Validates how clients may log in without a password of the broker.

use std::time::Duration;

use mqtt_auth::{Algorithm, IssuerSettings, KeySource, LoginServerSettings};

use super::{ConfigError, file};

const REFRESH_SECONDS_DEFAULT: u64 = 300;
const REFRESH_SECONDS_MIN: u64 = 10;
const REFRESH_SECONDS_MAX: u64 = 86_400;
const CLOCK_SKEW_SECONDS_DEFAULT: u64 = 30;
const CLOCK_SKEW_SECONDS_MAX: u64 = 600;
const TIMEOUT_MS_DEFAULT: u64 = 2_000;
const TIMEOUT_MS_MIN: u64 = 100;
const TIMEOUT_MS_MAX: u64 = 10_000;
const CACHE_SECONDS_DEFAULT: u64 = 60;
const CACHE_SECONDS_MAX: u64 = 3_600;
const KNOWN_SECONDS_DEFAULT: u64 = 86_400;
const KNOWN_SECONDS_MAX: u64 = 365 * 86_400;

pub(super) fn issuers(all: Vec<file::Jwt>) -> Result<Vec<IssuerSettings>, ConfigError> {
    let mut issuers: Vec<IssuerSettings> = Vec::new();
    for (index, one) in all.into_iter().enumerate() {
        let key = |name: &str| format!("auth.jwt[{index}].{name}");
        if issuers.iter().any(|other| other.issuer == one.issuer) {
            let remedy = "this issuer is there already; name all of its audiences in one place";
            return Err(ConfigError::value(&key("issuer"), format!("{:?}", one.issuer), remedy));
        }
        issuers.push(issuer(&key, one)?);
    }
    Ok(issuers)
}

fn issuer(key: &dyn Fn(&str) -> String, file: file::Jwt) -> Result<IssuerSettings, ConfigError> {
    let within = |name: &str, value: Option<u64>, default: u64, min: u64, max: u64| match value {
        None => Ok(Duration::from_secs(default)),
        Some(value) if (min..=max).contains(&value) => Ok(Duration::from_secs(value)),
        Some(value) => Err(ConfigError::value(&key(name), value, &format!("choose from {min} to {max}"))),
    };
    let refresh = within(
        "jwks_refresh_seconds",
        file.jwks_refresh_seconds,
        REFRESH_SECONDS_DEFAULT,
        REFRESH_SECONDS_MIN,
        REFRESH_SECONDS_MAX,
    )?;
    if file.audience.is_empty() {
        let remedy = "name what tokens for this broker have in their claim aud; without it, tokens for others would do";
        return Err(ConfigError::value(&key("audience"), "[]", remedy));
    }
    let keys = match (file.jwks_file, file.jwks_url) {
        (Some(path), None) => KeySource::File(path),
        (None, Some(url)) => {
            KeySource::Url { url: web_address(&key("jwks_url"), url)?, ca_file: file.jwks_ca_file, refresh }
        }
        (None, None) => {
            let remedy = "say where its public keys are: set jwks_file or jwks_url";
            return Err(ConfigError::value(&key("issuer"), format!("{:?}", file.issuer), remedy));
        }
        (Some(_), Some(url)) => {
            return Err(ConfigError::value(&key("jwks_url"), url, "give either jwks_file or jwks_url"));
        }
    };
    let algorithms = match file.algorithms {
        None => vec![Algorithm::Rs256, Algorithm::Es256],
        Some(names) => {
            let known = |name: &String| {
                Algorithm::named(name).ok_or_else(|| {
                    let known = Algorithm::ALL.map(|(name, _)| name).join(", ");
                    ConfigError::value(&key("algorithms"), format!("{name:?}"), &format!("choose from {known}"))
                })
            };
            names.iter().map(known).collect::<Result<_, _>>()?
        }
    };
    Ok(IssuerSettings {
        issuer: file.issuer,
        audience: file.audience,
        audience_claim: file.audience_claim,
        keys,
        algorithms,
        user_claim: file.user_claim.unwrap_or_else(|| "sub".to_owned()),
        user_prefix: file.user_prefix.unwrap_or_default(),
        rules_claim: file.rules_claim,
        known_users: file.known_users.unwrap_or(false),
        clock_skew: within(
            "clock_skew_seconds",
            file.clock_skew_seconds,
            CLOCK_SKEW_SECONDS_DEFAULT,
            0,
            CLOCK_SKEW_SECONDS_MAX,
        )?,
    })
}

pub(super) fn server(
    file: file::LoginServer,
    ignored_rule_fields: Vec<String>,
) -> Result<LoginServerSettings, ConfigError> {
    let timeout_ms = file.timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT);
    if !(TIMEOUT_MS_MIN..=TIMEOUT_MS_MAX).contains(&timeout_ms) {
        let remedy = format!("choose from {TIMEOUT_MS_MIN} to {TIMEOUT_MS_MAX}");
        return Err(ConfigError::value("auth.http.timeout_ms", timeout_ms, &remedy));
    }
    let cache_seconds = file.cache_seconds.unwrap_or(CACHE_SECONDS_DEFAULT);
    if cache_seconds > CACHE_SECONDS_MAX {
        let remedy = format!("choose from 0 to {CACHE_SECONDS_MAX}");
        return Err(ConfigError::value("auth.http.cache_seconds", cache_seconds, &remedy));
    }
    let known_seconds = file.known_seconds.unwrap_or(KNOWN_SECONDS_DEFAULT);
    if !(1..=KNOWN_SECONDS_MAX).contains(&known_seconds) {
        let remedy = format!("choose from 1 to {KNOWN_SECONDS_MAX}");
        return Err(ConfigError::value("auth.http.known_seconds", known_seconds, &remedy));
    }
    let allows_known = match file.without_answer.as_deref() {
        None | Some("refuse") => false,
        Some("allow_known") => true,
        Some(other) => {
            return Err(ConfigError::value(
                "auth.http.without_answer",
                format!("{other:?}"),
                "choose refuse or allow_known",
            ));
        }
    };
    let is_for_emqx = match file.format.as_deref() {
        None | Some("native") => false,
        Some("emqx") => true,
        Some(other) => {
            return Err(ConfigError::value("auth.http.format", format!("{other:?}"), "choose native or emqx"));
        }
    };
    Ok(LoginServerSettings {
        is_for_emqx,
        ignored_rule_fields,
        url: web_address("auth.http.url", file.url)?,
        ca_file: file.ca_file,
        token_file: file.token_file,
        patience: Duration::from_millis(timeout_ms),
        remembered: Duration::from_secs(cache_seconds),
        allows_known,
        known_age_max: Duration::from_secs(known_seconds),
    })
}

/// Checks the address of a server that decides who may log in: whoever could change its answers on the way could be anybody.
pub(super) fn web_address(key: &str, url: String) -> Result<String, ConfigError> {
    let host = |rest: &str| {
        let host = rest.split(['/', '?']).next().unwrap_or_default().to_owned();
        (!host.is_empty() && !host.contains(['@', ' '])).then_some(host)
    };
    let is_safe = match url.split_once("://") {
        Some(("https", rest)) => host(rest).is_some(),
        Some(("http", rest)) => host(rest).is_some_and(|host| {
            let name = host.rsplit_once(':').filter(|_| !host.ends_with(']')).map_or(&*host, |(name, _)| name);
            ["127.0.0.1", "[::1]", "localhost"].contains(&name)
        }),
        _ => false,
    };
    match is_safe {
        true => Ok(url),
        false => {
            let remedy = "write https://HOST[:PORT]/PATH; http:// is for this machine alone";
            Err(ConfigError::value(key, url, remedy))
        }
    }
}
