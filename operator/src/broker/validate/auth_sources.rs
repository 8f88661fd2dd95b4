//! The rules of `auth.sources`. Deliberately absent: placeholders, filters and regular expressions, which the brokers check.

use std::{collections::BTreeSet, net::IpAddr};

use http::Uri;
use mqtt_settings::sources::resource::{AuthSource, HttpSettings, PostgresSettings};
use serde_json::json;

use super::login::{check_issuer, check_url};
use crate::resources::Auth;

/// Bytes of all sources as JSON. During a roll, the ConfigMap's 1 MiB holds a configuration file for each pod template.
const BYTES_MAX: usize = 128 << 10;

pub(super) fn check(auth: &Auth, report: &mut impl FnMut(&str, String)) {
    let bytes = json!(auth.sources).to_string().len();
    if bytes > BYTES_MAX {
        let message = format!(
            "has {bytes} bytes as JSON, at most {BYTES_MAX} are allowed: move rules to auth.acls or a database"
        );
        return report("spec.auth.sources", message);
    }
    let mut names = BTreeSet::new();
    for (index, AuthSource { name, http, postgres, jwt, password_file, rules, .. }) in auth.sources.iter().enumerate() {
        let field = format!("spec.auth.sources[{index}]");
        if !names.insert(name) {
            report(&field, format!("has the name {name:?} of another: give each a name of its own"));
        }
        let kinds = [http.is_some(), postgres.is_some(), jwt.is_some(), password_file.is_some(), rules.is_some()];
        if kinds.into_iter().filter(|is_set| *is_set).count() != 1 {
            report(&field, "needs exactly one of http, postgres, jwt, passwordFile and rules".to_owned());
        }
        if password_file.is_some() && auth.passwords.is_none() && !auth.makes_users() {
            report(
                &field,
                "places a password file, but there is none: set auth.passwords, or remove auth.allowAnonymous"
                    .to_owned(),
            );
        }
        if let Some(http) = http {
            check_http(&format!("{field}.http"), http, report);
        }
        if let Some(postgres) = postgres {
            check_postgres(&format!("{field}.postgres"), postgres, report);
        }
        if let Some(jwt) = jwt {
            check_issuer(&format!("{field}.jwt"), jwt, report);
        }
    }
}

fn check_http(field: &str, http: &HttpSettings, report: &mut impl FnMut(&str, String)) {
    if http.login.is_none() && http.topics.is_none() {
        report(field, "needs a request: set login or topics".to_owned());
    }
    if http.cert.is_some() != http.key.is_some() {
        report(field, "has half of a client certificate: set both cert and key".to_owned());
    }
    for (name, request) in http.requests() {
        let may_be_plain = http.allow_plain_http == Some(true) || is_loopback(&request.url);
        check_url(&format!("{field}.{name}.url"), &request.url, may_be_plain, report);
    }
}

fn check_postgres(field: &str, postgres: &PostgresSettings, report: &mut impl FnMut(&str, String)) {
    if postgres.url.is_some() == postgres.url_from.is_some() {
        report(field, "must say where the database is: set either url or urlFrom".to_owned());
    }
    if postgres.url.as_deref().is_some_and(has_password) {
        let message = "has a password, which would be in the ConfigMap: put it into a Secret, and name that in password or urlFrom";
        report(&format!("{field}.url"), message.to_owned());
    }
    if postgres.login_query.is_none() && postgres.superuser_query.is_none() && postgres.topics_query.is_none() {
        report(field, "needs a query: set loginQuery or topicsQuery".to_owned());
    }
}

/// Only the authority is parsed, since the rest may have placeholders.
fn is_loopback(url: &str) -> bool {
    let authority = url.split(['/', '?']).nth(2).and_then(|authority| authority.parse::<Uri>().ok());
    authority.as_ref().and_then(Uri::host).is_some_and(|host| {
        host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback())
    })
}

fn has_password(url: &str) -> bool {
    let user = url.split_once("://").and_then(|(_, rest)| rest.split_once('@'));
    user.is_some_and(|(user, _)| user.contains(':')) || url.contains("password=")
}

#[cfg(test)]
mod tests {
    use super::BYTES_MAX;
    use crate::{broker::validate::validate, fixtures::broker};

    #[test]
    fn what_the_schema_cannot_refuse_is_named_with_its_field() {
        let http = |url: &str| format!("http: {{format: Status, topics: {{url: '{url}'}}}}");
        let postgres = |url: &str| format!("postgres: {{format: Emqx, loginQuery: q, url: '{url}'}}");
        let jwt =
            |keys: &str| format!("jwt: {{anyIssuer: true, anyAudience: true, {keys}: {{secretName: a, key: b}}}}");
        for (source, words) in [
            (http("http://localhost:80/${topic}"), ""),
            (http("http://[::1]?a=${topic}"), ""),
            (http("http://localhost.example/hunter2"), "sources[0].http.topics.url: must begin with https://"),
            (postgres("postgres://a@db:5432/b"), ""),
            (postgres("postgres://a:hunter2@db/b"), "sources[0].postgres.url: has a password"),
            (postgres("postgres://db/b?password=hunter2"), "has a password"),
            ("postgres: {format: Emqx, url: 'postgres://db'}".to_owned(), "needs a query"),
            (jwt("algorithms: [HS512], secret"), ""),
            (jwt("algorithms: [HS256, RS256], secret"), "sources[0].jwt.algorithms: has RS256"),
            (jwt("algorithms: [HS256], publicKey"), "has HS256"),
            ("passwordFile: {}".to_owned(), "there is none"),
            (format!("rules: [{{permission: Deny, username: {}}}]", "x".repeat(BYTES_MAX)), "at most 131072"),
        ] {
            let spec = format!("auth: {{allowAnonymous: true, sources: [{{name: a, {source}}}]}}");
            let said = validate(&broker(&spec)).err().map(|invalid| invalid.to_string()).unwrap_or_default();
            assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{source:.200}: {said}");
            assert!(!said.contains("hunter2"), "{said}");
        }
    }
}
