//! What the section `to.http` means.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, HOST, HeaderName, TRANSFER_ENCODING};
use mqtt_settings::bridge::Pairs;
use mqtt_settings::bridge::file::HttpTarget;
use mqtt_settings::bridge::http::{Format, Method};

use super::{Credential, compile_all, tls_files};
use crate::http::{self, Login, Points, Settings, Single};
use crate::limits::{BATCH_MESSAGES_MAX, HTTP_BATCH_SIZE, HTTP_TIMEOUT_SECONDS};
use crate::mapping::{Expression, json};

/// Relative paths begin at `folder`.
pub(super) fn settings(mut section: HttpTarget, queue: &str, folder: &Path) -> Result<Settings> {
    refuse_keys_of_other_formats(&section)?;
    let (seconds_default, seconds_max) = HTTP_TIMEOUT_SECONDS;
    let seconds = section.timeout_seconds.unwrap_or(seconds_default);
    ensure!((1..=seconds_max).contains(&seconds), "to.http.timeoutSeconds: {seconds}: write 1 to {seconds_max}");
    let batch_size = section.batch_size.unwrap_or(if section.format == Format::Single { 1 } else { HTTP_BATCH_SIZE });
    ensure!(
        (1..=BATCH_MESSAGES_MAX).contains(&batch_size),
        "to.http.batchSize: {batch_size}: write 1 to {BATCH_MESSAGES_MAX}"
    );
    let method = match section.method {
        Method::Post => hyper::Method::POST,
        Method::Put => hyper::Method::PUT,
        Method::Patch => hyper::Method::PATCH,
    };
    let success_statuses = section.success_statuses.take().unwrap_or_default();
    ensure!(
        success_statuses.iter().all(|status| (300..600).contains(status)),
        "to.http.successStatuses: {success_statuses:?}: write statuses from 300 to 599"
    );
    let (format, login) = (take_format(&mut section, queue)?, login(section, folder)?);
    refuse_repeated_headers(&login, &format)?;
    // A file may appear or be corrected later.
    if matches!(login.url, Credential::Written(_)) {
        login.url(&format)?;
    }
    Ok(Settings { login, method, format, timeout: Duration::from_secs(seconds), batch_size, success_statuses })
}

fn refuse_keys_of_other_formats(section: &HttpTarget) -> Result<()> {
    let single = (section.format == Format::Single, "single");
    let points = (section.format == Format::LineProtocol, "lineProtocol");
    for (key, is_set, (fits, formats)) in [
        ("batchSize", section.batch_size.is_some(), (!single.0, "jsonLines or lineProtocol")),
        ("path", section.path.is_some(), single),
        ("query", section.query.is_some(), single),
        ("messageHeaders", section.message_headers.is_some(), single),
        ("body", section.body.is_some(), (!points.0, "single or jsonLines")),
        ("measurement", section.measurement.is_some(), points),
        ("tags", section.tags.is_some(), points),
        ("fields", section.fields.is_some(), points),
        ("time", section.time.is_some(), points),
        ("elementTag", section.element_tag.is_some(), points),
        ("typeSuffixes", section.type_suffixes.is_some(), points),
    ] {
        ensure!(!is_set || fits, "to.http.{key} needs the format {formats}: set to.http.format, or remove the key");
    }
    Ok(())
}

fn take_format(section: &mut HttpTarget, queue: &str) -> Result<http::Format> {
    let body = expression("body", section.body.as_deref())?;
    Ok(match section.format {
        Format::JsonLines => http::Format::JsonLines { body },
        Format::Single => {
            let literal = section.path.as_deref().and_then(|path| path.trim().strip_prefix(['"', '\'']));
            ensure!(
                !literal.and_then(|rest| rest.split(['"', '\'']).next()).is_some_and(|text| text.contains('/')),
                "to.http.path: a text is one segment, in which a slash is encoded; write a list, such as [\"devices\", levels[1]]"
            );
            let headers =
                header_names("messageHeaders", expressions("messageHeaders", section.message_headers.take())?)?;
            let (path, query) =
                (expression("path", section.path.as_deref())?, expressions("query", section.query.take())?);
            http::Format::Single(Single { path, query, headers, body })
        }
        Format::LineProtocol => http::Format::LineProtocol(take_points(section, queue)?),
    })
}

fn take_points(section: &mut HttpTarget, queue: &str) -> Result<Points> {
    let mut tags = match section.tags.take() {
        None => vec![("topic".to_owned(), Expression::compile("topic")?)],
        written => expressions("tags", written)?,
    };
    tags.sort_by(|(one, _), (other, _)| one.cmp(other));
    let fields = expressions("fields", section.fields.take())?;
    let is_taken = |wanted: &str| tags.iter().chain(&fields).any(|(name, _)| name == wanted);
    let mut element_tag = section.element_tag.take().unwrap_or_else(|| "element".to_owned());
    ensure!(
        !is_taken("time") && element_tag != "time",
        "to.http: no tag or field may have the name `time`; to.http.time sets a point's time"
    );
    while is_taken(&element_tag) {
        element_tag.push('_');
    }
    let measurement = section.measurement.take().unwrap_or_else(|| json::string(queue));
    let measurement = Expression::compile(&measurement)
        .context("to.http.measurement, in which a fixed name needs quotes of its own, as in '\"climate\"'")?;
    let time = expression("time", section.time.as_deref())?;
    let (has_suffixes, element_tag) =
        (section.type_suffixes.unwrap_or(true), Some(element_tag).filter(|tag| !tag.is_empty()));
    Ok(Points { measurement, tags, fields, time, has_suffixes, element_tag })
}

pub(super) fn login(section: HttpTarget, folder: &Path) -> Result<Login> {
    let tls = tls_files("to.http", [section.ca_file, section.cert_file, section.key_file], folder)?;
    let url = Credential::either("to.http.url", section.url, section.url_file, folder)?;
    let header_files = header_names("headerFiles", section.header_files.unwrap_or_default().0)?;
    Ok(Login {
        url: url.context("to.http: add `url` or `urlFile`")?,
        user: section.user,
        password: Credential::either("to.http.password", section.password, section.password_file, folder)?,
        headers: header_names("headers", section.headers.unwrap_or_default().0)?,
        header_files: header_files.into_iter().map(|(name, path)| (name, folder.join(path))).collect(),
        tls,
        allows_plain_http: section.allow_plain_http,
    })
}

fn refuse_repeated_headers(login: &Login, format: &http::Format) -> Result<()> {
    let mut names: Vec<&HeaderName> = login.headers.iter().map(|(name, _)| name).collect();
    names.extend(login.header_files.iter().map(|(name, _)| name));
    if let http::Format::Single(single) = format {
        names.extend(single.headers.iter().map(|(name, _)| name));
    }
    for (index, name) in names.iter().enumerate() {
        ensure!(!names[..index].contains(name), "to.http: the header {name} is there twice: remove one");
        let has_basic = login.user.is_some() || login.password.is_some();
        ensure!(*name != AUTHORIZATION || !has_basic, "to.http: a user and the header {name} are both set: remove one");
    }
    Ok(())
}

fn header_names<T>(key: &str, pairs: Vec<(String, T)>) -> Result<Vec<(HeaderName, T)>> {
    let name = |(name, value): (String, T)| {
        // The name is not quoted: without a space after the colon, the value is part of it.
        let name = HeaderName::try_from(name)
            .map_err(|_| anyhow!("to.http.{key}: write `NAME: VALUE`, with letters, digits and hyphens in the name"))?;
        let is_own =
            [CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING].contains(&name) || (name == HOST && key != "headers");
        ensure!(!is_own, "to.http.{key}.{name}: the bridge sets this header; remove it");
        Ok((name, value))
    };
    pairs.into_iter().map(name).collect()
}

fn expression(key: &str, source: Option<&str>) -> Result<Option<Expression>> {
    source.map(Expression::compile).transpose().with_context(|| format!("to.http.{key}"))
}

fn expressions(key: &str, written: Option<Pairs>) -> Result<Vec<(String, Expression)>> {
    let compiled = compile_all(&format!("to.http.{key}"), written.unwrap_or_default())?;
    ensure!(compiled.iter().all(|(name, _)| !name.is_empty()), "to.http.{key}: a name is empty");
    Ok(compiled)
}
