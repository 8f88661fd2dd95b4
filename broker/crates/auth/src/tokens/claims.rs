//! The meaning of a token's claims, in the shapes that providers give them. Deliberately absent: the signature.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value};

use super::{Issuer, IssuerSettings, KeyFingerprint};
use crate::limits::{TOKEN_RULES_MAX, TOKEN_USER_BYTES_MAX};
use crate::login::is_superuser;
use crate::rules::EmqxRules;
use crate::sources::rules::RuleAction;
use crate::sources::{Placeholder, Values};
use crate::{Granted, Login, Proof};

pub(super) type Claims = Map<String, Value>;

/// The login that these claims grant at this time, in seconds since 1970, if the issuer has signed them with this key.
pub(super) fn login(
    issuer: &Arc<Issuer>,
    key: KeyFingerprint,
    claims: &Claims,
    client: Values<'_>,
    now: u64,
) -> Result<Login, &'static str> {
    let settings = &issuer.settings;
    let is_for_us = |name: &Value| name.as_str().is_some_and(|name| settings.audience.iter().any(|own| own == name));
    match audience(settings, claims) {
        _ if settings.waivers.audience => {}
        Some(Value::Array(names)) if names.iter().any(is_for_us) => {}
        Some(name) if is_for_us(name) => {}
        Some(_) => return Err("the token is for another audience than auth.jwt[].audience"),
        None => return Err("the token names no audience in the claim of auth.jwt[].audience_claim"),
    }
    // The standard allows fractions, and some issuers write a text.
    let seconds = |name: &str| {
        claims.get(name).and_then(|time| time.as_f64().map(|time| time as u64).or_else(|| time.as_str()?.parse().ok()))
    };
    let skew = settings.clock_skew.as_secs();
    let never = (settings.waivers.expiry && !claims.contains_key("exp")).then_some(u64::MAX);
    let ends =
        seconds("exp").or(never).ok_or("the token never expires, which is not accepted: it needs the claim exp")?;
    let left = ends.saturating_add(skew).saturating_sub(now);
    if left == 0 {
        return Err("the token has expired");
    }
    if claims.contains_key("nbf") && seconds("nbf").is_none_or(|begins| begins > now.saturating_add(skew)) {
        return Err("the token is not valid yet");
    }

    for (path, wanted) in &settings.claims {
        // A client without a user name does not match a claim that is empty.
        let wanted = wanted.render_with(|placeholder| client.get(placeholder));
        if !find(claims, path).zip(wanted).is_some_and(|(claim, wanted)| has_value(path, claim, &wanted)) {
            return Err("a claim of the token is missing, or differs from its value in `claims`");
        }
    }
    let user = if settings.is_user_of_connect { client.subject.claimed_user() } else { user(settings, claims)?.into() };
    let rules = settings.rules_claim.as_ref().and_then(|path| find(claims, path)).filter(|rules| !rules.is_null());
    let invalid = "the token's rules are neither one such as \"read a/#\" nor a list of such, or they are too many";
    let beside_acl = rules.map(|rules| granted(rules).ok_or(invalid)).transpose()?.unwrap_or_default().beside_acl;
    let later = rights(settings, claims, ends.saturating_add(skew))
        .ok_or("the token's claim of publish_claim, subscribe_claim or acl_claim is invalid")?;
    let binds_id = settings.claims.values().any(|value| value.placeholders().any(|one| *one == Placeholder::ClientId));
    let mut granted = Granted { beside_acl, has_any_client_id: !binds_id, ..later };
    // A token without rules needs no memory for them.
    granted.has_any_client_id = granted.allows_by_any_id();
    Ok(Login {
        is_name_proven: !settings.admits_any_name() || client.subject.username().is_empty(),
        keeps_username: settings.user_prefix.is_empty() && settings.is_user_of_connect || settings.is_token_in_username,
        granted: granted.shared(),
        valid_for: if settings.waivers.disconnect { Duration::MAX } else { Duration::from_secs(left) },
        proof: Proof::Token(issuer.clone(), key),
        ..Login::of_user(format!("{}{user}", settings.user_prefix).into())
    })
}

fn user<'c>(settings: &IssuerSettings, claims: &'c Claims) -> Result<&'c str, &'static str> {
    let user = find(claims, &settings.user_claim).and_then(Value::as_str);
    let user = user.filter(|name| !name.is_empty() && !name.contains(char::is_control));
    let user = user.ok_or("the token has no user name in the claim of auth.jwt[].user_claim")?;
    if user.len() > TOKEN_USER_BYTES_MAX {
        return Err("the token's user name is too long");
    }
    Ok(user)
}

fn has_value(name: &str, claim: &Value, wanted: &str) -> bool {
    match claim {
        Value::String(text) => text == wanted,
        Value::Array(all) => name == "aud" && all.iter().any(|one| one == wanted),
        Value::Number(_) | Value::Bool(_) => wanted == claim.to_string().as_str(),
        Value::Null | Value::Object(_) => false,
    }
}

fn rights(settings: &IssuerSettings, claims: &Claims, ends: u64) -> Option<Granted> {
    let claim = |path: &Option<String>| path.as_ref().and_then(|path| find(claims, path)).unwrap_or(&Value::Null);
    let mut rules = EmqxRules::default();
    rules.extend_from_acl(claim(&settings.acl_claim), &[]).ok()?;
    rules.extend_from_filters(RuleAction::Publish, claim(&settings.publish_claim)).ok()?;
    rules.extend_from_filters(RuleAction::Subscribe, claim(&settings.subscribe_claim)).ok()?;
    let (rules, has_acl_claim) = (rules.finish(), settings.acl_claim.is_some());
    // A superuser has no rules that could expire.
    let expires = settings.waivers.disconnect && rules.bytes() > 0 && !(has_acl_claim && is_superuser(claims));
    let granted = if has_acl_claim { Granted::of_emqx(claims, rules) } else { Granted::after_acl(rules) };
    Some(Granted { expires_at: expires.then(|| Duration::from_secs(ends)), ..granted })
}

fn audience<'c>(settings: &IssuerSettings, claims: &'c Claims) -> Option<&'c Value> {
    // Amazon Cognito marks its access tokens so, and has in `client_id` what its ID tokens have in `aud`.
    let is_access_token = claims.get("token_use").is_some_and(|usage| usage == "access");
    match &settings.audience_claim {
        Some(path) => find(claims, path),
        None => claims.get("aud").or_else(|| claims.get("client_id").filter(|_| is_access_token)),
    }
}

/// The claim with this name, or else at this path of names with dots between them. The names may have dots themselves
/// (`kubernetes.io.namespace`); the longest one is tried first.
fn find<'c>(claims: &'c Claims, path: &str) -> Option<&'c Value> {
    claims.get(path).or_else(|| {
        path.rmatch_indices('.').find_map(|(at, _)| find(claims.get(&path[..at])?.as_object()?, &path[at + 1..]))
    })
}

/// Parses a list of rules, or a string, which is all that some providers have: it holds a rule in each line, or a list in JSON.
fn granted(claim: &Value) -> Option<Granted> {
    let listed: Vec<String>;
    let rules: Vec<&str> = match claim {
        Value::Array(rules) => rules.iter().map(Value::as_str).collect::<Option<_>>()?,
        Value::String(text) if text.trim_start().starts_with('[') => {
            listed = serde_json::from_str(text).ok()?;
            listed.iter().map(String::as_str).collect()
        }
        Value::String(text) => text.lines().filter(|line| !line.trim().is_empty()).collect(),
        _ => return None,
    };
    (rules.len() <= TOKEN_RULES_MAX).then(|| Granted::parse(&rules))?
}
