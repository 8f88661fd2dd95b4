//! The rules of logins without a password of the broker. Deliberately absent: what the brokers check when they read their configuration.

use std::collections::BTreeSet;

use crate::resources::Auth;

pub(super) fn check(auth: &Auth, report: &mut impl FnMut(&str, String)) {
    let mut issuers = BTreeSet::new();
    for (index, one) in auth.jwt.iter().enumerate() {
        let field = format!("spec.auth.jwt[{index}]");
        if one.jwks_url.is_some() == one.jwks_secret.is_some() {
            report(&field, "must say where the public keys are: set either jwksUrl or jwksSecret".to_owned());
        }
        if !issuers.insert(&one.issuer) {
            report(&field, format!("has the issuer {:?} of another: name all audiences in one place", one.issuer));
        }
    }
    let urls =
        auth.jwt.iter().filter_map(|one| one.jwks_url.as_ref()).chain(auth.http.iter().map(|server| &server.url));
    for url in urls.filter(|url| !url.starts_with("https://")) {
        report("spec.auth", format!("has the address {url:?}, which must begin with https://"));
    }
}
