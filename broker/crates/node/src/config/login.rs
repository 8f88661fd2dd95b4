//! Validates how clients may log in without a password of the broker.

use std::ops::RangeInclusive;
use std::time::Duration;

use mqtt_auth::sources::check_web_address;
use mqtt_auth::{Algorithm, AlgorithmFamily, IssuerSettings, KeySource, LoginServerSettings, Waivers};
use mqtt_settings::sources::file::{self, LoginFormat, TokenFrom, TokenUserFrom, WithoutAnswer};
use mqtt_settings::template::Scope;

use super::error::{ConfigError, within};

const REFRESH_SECONDS_DEFAULT: u64 = 300;
const REFRESH_SECONDS: RangeInclusive<u64> = 10..=86_400;
const CLOCK_SKEW_SECONDS_DEFAULT: u64 = 30;
const CLOCK_SKEW_SECONDS_MAX: u64 = 600;
const TIMEOUT_MS_DEFAULT: u64 = 2_000;
pub(super) const TIMEOUT_MS_MIN: u64 = 100;
const TIMEOUT_MS_MAX: u64 = 10_000;
pub(super) const CACHE_SECONDS_DEFAULT: u64 = 60;
pub(super) const CACHE_SECONDS_MAX: u64 = 3_600;
pub(super) const KNOWN_SECONDS_DEFAULT: u64 = 86_400;
pub(super) const KNOWN_SECONDS_MAX: u64 = 365 * 86_400;

pub(super) fn issuers(all: Vec<file::Jwt>) -> Result<Vec<IssuerSettings>, ConfigError> {
    let mut issuers: Vec<IssuerSettings> = Vec::new();
    for (index, one) in all.into_iter().enumerate() {
        let key = |name: &str| format!("auth.jwt[{index}].{name}");
        let one = issuer(&key, one)?;
        if issuers.iter().any(|other| other.issuer == one.issuer) {
            let remedy = "this issuer is there already; name all of its audiences in one place";
            return Err(ConfigError::value(&key("issuer"), format!("{:?}", one.issuer), remedy));
        }
        issuers.push(one);
    }
    Ok(issuers)
}

pub(super) fn issuer(key: &dyn Fn(&str) -> String, file: file::Jwt) -> Result<IssuerSettings, ConfigError> {
    let waivers = Waivers {
        issuer: file.any_issuer == Some(true),
        audience: file.any_audience == Some(true),
        expiry: file.require_expiry == Some(false),
        disconnect: file.disconnect_at_expiry == Some(false),
    };
    if file.issuer.is_some() == waivers.issuer {
        let remedy = "either name what tokens have in their claim iss, or set any_issuer";
        return Err(ConfigError::value(&key("issuer"), format!("{:?}", file.issuer.unwrap_or_default()), remedy));
    }
    if file.audience.is_empty() != waivers.audience {
        let remedy = "either name what tokens for this broker have in their claim aud, or set any_audience; then tokens for others would do";
        return Err(ConfigError::value(&key("audience"), format!("{:?}", file.audience), remedy));
    }
    for (name, value) in file.claims.iter().flatten() {
        value.check(Scope::Login).map_err(|error| ConfigError::value(&key("claims"), name, &error.to_string()))?;
    }
    let clock_skew = within(&key("clock_skew_seconds"), file.clock_skew_seconds, 0..=CLOCK_SKEW_SECONDS_MAX)?;
    Ok(IssuerSettings {
        keys: keys(key, &file)?,
        algorithms: algorithms(&key("algorithms"), file.algorithms, file.secret_file.is_some())?,
        issuer: file.issuer.unwrap_or_default(),
        audience: file.audience,
        audience_claim: file.audience_claim,
        user_claim: file.user_claim.unwrap_or_else(|| "sub".to_owned()),
        user_prefix: file.user_prefix.unwrap_or_default(),
        rules_claim: file.rules_claim,
        known_users: file.known_users.unwrap_or(false),
        clock_skew: Duration::from_secs(clock_skew.unwrap_or(CLOCK_SKEW_SECONDS_DEFAULT)),
        waivers,
        is_token_in_username: file.token_from == Some(TokenFrom::Username),
        is_user_of_connect: file.user_from == Some(TokenUserFrom::Connect),
        claims: file.claims.unwrap_or_default(),
        publish_claim: file.publish_claim,
        subscribe_claim: file.subscribe_claim,
        acl_claim: file.acl_claim,
    })
}

fn keys(key: &dyn Fn(&str) -> String, file: &file::Jwt) -> Result<KeySource, ConfigError> {
    let refresh = within(&key("jwks_refresh_seconds"), file.jwks_refresh_seconds, REFRESH_SECONDS)?;
    let refresh = Duration::from_secs(refresh.unwrap_or(REFRESH_SECONDS_DEFAULT));
    match (file.jwks_file.clone(), file.jwks_url.clone(), file.public_key_file.clone(), file.secret_file.clone()) {
        (Some(path), None, None, None) => Ok(KeySource::File(path)),
        (None, Some(url), None, None) => {
            let url = web_address(&key("jwks_url"), url, file.allow_plain_http)?;
            Ok(KeySource::Url { url, ca_file: file.jwks_ca_file.clone(), refresh })
        }
        (None, None, Some(path), None) => Ok(KeySource::Pem(path)),
        (None, None, None, Some(path)) => Ok(KeySource::Secret { path, is_base64: file.secret_base64 == Some(true) }),
        (Some(_), Some(url), ..) => Err(ConfigError::value(&key("jwks_url"), url, "give either jwks_file or jwks_url")),
        _ => {
            let remedy =
                "say where its keys are: set jwks_file or jwks_url, or else one of public_key_file and secret_file";
            Err(ConfigError::value(&key("issuer"), format!("{:?}", file.issuer.as_deref().unwrap_or_default()), remedy))
        }
    }
}

fn algorithms(key: &str, names: Option<Vec<String>>, has_secret: bool) -> Result<Vec<Algorithm>, ConfigError> {
    let Some(names) = names else {
        return Ok(if has_secret { vec![Algorithm::HS256] } else { vec![Algorithm::RS256, Algorithm::ES256] });
    };
    let families: &[AlgorithmFamily] = match has_secret {
        true => &[AlgorithmFamily::Hmac],
        false => &[AlgorithmFamily::Rsa, AlgorithmFamily::Ec, AlgorithmFamily::Ed],
    };
    let known = |name: &String| {
        name.parse::<Algorithm>().ok().filter(|algorithm| families.contains(&algorithm.family())).ok_or_else(|| {
            let known = families.iter().flat_map(AlgorithmFamily::algorithms).map(|algorithm| format!("{algorithm:?}"));
            let known = Vec::from_iter(known).join(", ");
            let remedy = format!("choose from {known}; secret_file is for the HS ones alone");
            ConfigError::value(key, format!("{name:?}"), &remedy)
        })
    };
    names.iter().map(known).collect()
}

pub(super) fn server(
    file: file::LoginServer,
    ignored_rule_fields: Vec<String>,
) -> Result<LoginServerSettings, ConfigError> {
    let timeout_ms = within("auth.http.timeout_ms", file.timeout_ms, TIMEOUT_MS_MIN..=TIMEOUT_MS_MAX)?;
    let cache_seconds = within("auth.http.cache_seconds", file.cache_seconds, 0..=CACHE_SECONDS_MAX)?;
    let known_seconds = within("auth.http.known_seconds", file.known_seconds, 1..=KNOWN_SECONDS_MAX)?;
    Ok(LoginServerSettings {
        patience: Duration::from_millis(timeout_ms.unwrap_or(TIMEOUT_MS_DEFAULT)),
        remembered: Duration::from_secs(cache_seconds.unwrap_or(CACHE_SECONDS_DEFAULT)),
        known_age_max: Duration::from_secs(known_seconds.unwrap_or(KNOWN_SECONDS_DEFAULT)),
        allows_known: file.without_answer == Some(WithoutAnswer::AllowKnown),
        is_for_emqx: file.format == Some(LoginFormat::Emqx),
        ignored_rule_fields,
        url: web_address("auth.http.url", file.url, file.allow_plain_http)?,
        ca_file: file.ca_file,
        token_file: file.token_file,
    })
}

fn web_address(key: &str, url: String, allow_plain_http: Option<bool>) -> Result<String, ConfigError> {
    check_web_address(&url, allow_plain_http == Some(true)).map_err(|remedy| ConfigError::value(key, &url, remedy))?;
    Ok(url)
}
