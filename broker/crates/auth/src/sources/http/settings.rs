//! Checks the section `auth.sources[].http`.

use anyhow::{Context as _, Result, anyhow, ensure};
use hyper::Uri;
use hyper::header::{HeaderName, HeaderValue};

use super::{HttpSettings, RequestSettings};
use crate::sources::{Scope, check_web_address};

/// Checks what the types do not.
///
/// # Errors
/// Names the key and the remedy.
pub fn validate(server: &HttpSettings) -> Result<()> {
    ensure!(server.requests().next().is_some(), "there is no request; set login, topics or both");
    ensure!(server.cert_file.is_some() == server.key_file.is_some(), "give both cert_file and key_file, or neither");
    for name in server.headers.keys().chain(server.header_files.keys()) {
        ensure!(HeaderName::try_from(name).is_ok(), "headers: {name:?}: use letters, digits and hyphens in a name");
    }
    for (name, value) in &server.headers {
        ensure!(HeaderValue::try_from(&*value.example("x")).is_ok(), "headers.{name}: remove the control character");
    }
    server
        .requests()
        .try_for_each(|(key, request, scope)| validate_request(request, scope, server.allow_plain_http).context(key))
}

fn validate_request(request: &RequestSettings, scope: Scope, allows_plain_http: bool) -> Result<()> {
    let url = request.url.example("$");
    check_web_address(&url, allows_plain_http).map_err(|remedy| anyhow!("url: {}: {remedy}", request.origin()))?;
    let is_valid = url.parse::<Uri>().is_ok() && !url.contains('#');
    ensure!(is_valid, "url: {}: percent-encode spaces, # and other special characters", request.origin());
    request.url.check(scope).context("url")?;
    request.fields.iter().try_for_each(|(name, field)| field.check(scope).with_context(|| format!("fields.{name}")))
}
