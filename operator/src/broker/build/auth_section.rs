//! The section `auth` of the brokers' configuration file.

use mqtt_settings::render::{Render, variant};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::{
    BuildInput,
    config_map::{ACLS_DIR, PASSWORDS_DIR, SECRETS_DIR, USERS_DIR},
    devices,
    user_files::{ACLS_KEY, PASSWORDS_KEY},
};
use crate::{resources::SecretKey, users::KEYS_KEY};

pub(super) fn build(input: &BuildInput<'_>) -> Option<Value> {
    let given = &input.broker.spec.auth;
    let makes_users = given.makes_users();
    let made = |key: &str| makes_users.then(|| format!("{USERS_DIR}/{key}"));
    let passwords = given.passwords.as_ref().map(|passwords| format!("{PASSWORDS_DIR}/{}", passwords.key));
    let acls = given.acls.as_ref().map(|acls| format!("{ACLS_DIR}/{}", acls.key));
    let issuers: Vec<Value> = cluster_issuer(input).into_iter().chain(given.jwt.iter().filter_map(render)).collect();
    let auth = set([
        ("password_file", passwords.or_else(|| made(PASSWORDS_KEY)).map(Value::from)),
        ("acl_file", acls.or_else(|| made(ACLS_KEY)).map(Value::from)),
        ("acl_mode", variant(&given.acl_mode)),
        ("devices", given.devices.as_ref().map(devices::section)),
        ("stored_users", given.stores_users().then_some(Value::Bool(true))),
        ("jwt", (!issuers.is_empty()).then_some(issuers).map(Value::from)),
        ("http", render(&given.http)),
        ("ignored_rule_fields", given.ignored_rule_fields.as_ref().map(|fields| json!(fields))),
        ("sources", render(&given.sources).filter(|_| !given.sources.is_empty())),
        ("no_match", variant(&given.no_match)),
        ("disconnect_on_denial", value(&given.disconnect_on_denial)),
        ("suspension_seconds", value(&given.suspension_seconds)),
        ("denied_will", variant(&given.denied_will)),
        ("unverified_user_names", value(&given.unverified_user_names)),
        ("moved_users", render(&given.moved_users).filter(|_| !given.moved_users.is_empty())),
        ("client_id", variant(&given.client_id)),
    ]);
    (!auth.is_empty()).then_some(Value::Object(auth))
}

/// The issuer of the tokens of ServiceAccounts.
fn cluster_issuer(input: &BuildInput<'_>) -> Option<Value> {
    let auth = &input.broker.spec.auth;
    let accounts = auth.service_accounts.as_ref().filter(|_| auth.makes_users())?;
    let known = input.observed.token_issuer.as_ref().ok()?;
    let names = &input.broker.names;
    let address = || format!("{}.{}.svc", names.client_service(), names.namespace);
    Some(json!({
        "issuer": known.issuer,
        "audience": [accounts.audience.clone().unwrap_or_else(address)],
        "jwks_file": format!("{USERS_DIR}/{KEYS_KEY}"),
        "known_users": true,
    }))
}

/// Settings as the brokers' file has them, with the path of each Secret's mounted key.
pub(super) fn render(settings: &impl Render) -> Option<Value> {
    settings.render(&mut |name, key| format!("{SECRETS_DIR}/{name}/{key}"))
}

/// Where brokers find a key of a Secret.
pub(super) fn path(secret: Option<&SecretKey>, default: &str) -> Option<Value> {
    render(&secret?.or(default))
}

/// A field as it is, if it is set.
pub(super) fn value(field: &impl Serialize) -> Option<Value> {
    Some(json!(field)).filter(|value| !value.is_null())
}

/// The settings that have a value.
pub(super) fn set<const N: usize>(settings: [(&str, Option<Value>); N]) -> Map<String, Value> {
    settings.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

#[cfg(test)]
mod tests;
