//! The rules of logins without a password of the broker. Deliberately absent: what the brokers check when they read their configuration.

use std::collections::BTreeSet;

use mqtt_settings::sources::{Algorithm, resource::Jwt};

use crate::resources::Auth;

pub(super) fn check(auth: &Auth, report: &mut impl FnMut(&str, String)) {
    if let Some(provisioning) = &auth.provisioning {
        if !auth.stores_users() {
            report("spec.auth.provisioning", "manages stored users: set auth.storedUsers".to_owned());
        }
        let mut names = BTreeSet::new();
        for one in provisioning.provisioners.iter().filter(|one| !names.insert(&one.name)) {
            report("spec.auth.provisioning.provisioners", format!("has the name {:?} twice: rename one", one.name));
        }
    }
    let mut issuers = BTreeSet::new();
    for (index, one) in auth.jwt.iter().enumerate() {
        let field = format!("spec.auth.jwt[{index}]");
        check_issuer(&field, one, report);
        if !issuers.insert(&one.issuer) {
            report(&field, format!("has the issuer {:?} of another: name all audiences in one place", one.issuer));
        }
    }
    if let Some(server) = &auth.http {
        check_url("spec.auth.http.url", &server.url, server.allow_plain_http == Some(true), report);
    }
}

pub(super) fn check_issuer(field: &str, jwt: &Jwt, report: &mut impl FnMut(&str, String)) {
    let keys = [jwt.jwks_url.is_some(), jwt.jwks_secret.is_some(), jwt.public_key.is_some(), jwt.secret.is_some()];
    if keys.into_iter().filter(|is_set| *is_set).count() != 1 {
        report(
            field,
            "must say where the keys are: set exactly one of jwksUrl, jwksSecret, publicKey and secret".to_owned(),
        );
    }
    if jwt.issuer.is_empty() != (jwt.any_issuer == Some(true)) {
        report(field, "must say whose tokens count: set either issuer or anyIssuer".to_owned());
    }
    if jwt.audience.is_empty() != (jwt.any_audience == Some(true)) {
        report(field, "must say whom tokens are for: set either audience or anyAudience".to_owned());
    }
    let is_hmac = |one: &Algorithm| matches!(one, Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512);
    if let Some(unfit) = jwt.algorithms.iter().flatten().find(|one| is_hmac(one) != jwt.secret.is_some()) {
        let message = format!(
            "has {unfit:?}, which does not fit the key: use secret for HS256, HS384 and HS512, and only for those"
        );
        report(&format!("{field}.algorithms"), message);
    }
    if let Some(url) = &jwt.jwks_url {
        check_url(&format!("{field}.jwksUrl"), url, jwt.allow_plain_http == Some(true), report);
    }
}

/// The message leaves the address out, since its query may have a key.
pub(super) fn check_url(field: &str, url: &str, may_be_plain: bool, report: &mut impl FnMut(&str, String)) {
    if !(url.starts_with("https://") || may_be_plain && url.starts_with("http://")) {
        report(field, "must begin with https://, or with http:// if allowPlainHttp is set".to_owned());
    }
}
