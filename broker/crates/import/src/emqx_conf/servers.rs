//! The HTTP servers and PostgreSQL databases that EMQX asks, about logins or about topics.

use anyhow::{Result, bail, ensure};
use mqtt_runtime::pem::chains::with_issuers;
use serde_json::{Value, json};

use super::Emqx;
use super::placeholders::sent_as_text;
use super::tree::{MILLISECONDS, Node};
use crate::back_ends::{self, ALWAYS_VERIFIED, TIMEOUT_MS_MAX, TIMEOUT_MS_MIN, capitalized};
use crate::translation::{self, is_among};

const TUNING: &str = "pool_size pool_type connect_timeout enable_pipelining max_retries retry_interval max_inactive auto_reconnect \
    disable_prepared_statements query_timeout resource_opts";
/// The value of any other header may be a credential.
const PUBLIC_HEADERS: &str = "accept cache-control content-type user-agent x-request-source";
const OWN_HEADERS: &str = "connection content-length keep-alive transfer-encoding";
/// Parts of the names of fields whose fixed values go into a Secret.
const SECRET_FIELDS: [&str; 5] = ["secret", "token", "key", "pass", "auth"];

/// The source for a server that gets this request, with these placeholders and this default timeout.
pub(super) fn http(
    one: &mut Node,
    name: &str,
    (request, known, timeout): (&str, &[&str], &str),
    emqx: &mut Emqx<'_>,
) -> Result<Value> {
    one.discard(TUNING);
    for name in sent_as_text(&one.plain().to_string(), known) {
        emqx.translation
            .note(one, &format!("sends ${{{name}}} as that very text, as EMQX does, which has no such value here"));
    }
    let address = one.required("url")?;
    let url = emqx.placeholders.convert_request(address.text()?, known)?;
    let is_plain = back_ends::check_url(&url, &address, &mut emqx.translation)?;
    let mut http = json!({ "format": "Emqx", "allowPlainHttp": is_plain.then_some(true), "headers": { "accept": "application/json" } });
    let mut tls = one.section("ssl");
    if !is_plain {
        let issuers = tls.get("cacertfile").filter(|file| !file.is_empty()).map(|file| emqx.pem(file)).transpose()?;
        http["ca"] = authority(&mut tls, &address, name, emqx)?;
        if let Some((certificate, key)) = tls.take_filled("certfile").zip(tls.take_filled("keyfile")) {
            let chain = with_issuers(&emqx.pem(&certificate)?, &issuers.unwrap_or_default());
            http["cert"] = emqx.translation.manifest.add_credential(name, "client.crt", &chain);
            http["key"] = pem(&key, name, "client.key", emqx)?;
        }
    }
    let method = one.choice("method", "post get put")?;
    for (number, (header, value)) in (1..).zip(pairs(one, "headers")?.fields()) {
        let (header, value) = (header.to_ascii_lowercase(), emqx.placeholders.convert_request(value.text()?, known)?);
        ensure!(
            http::HeaderName::try_from(&header).is_ok() && !value.contains(['\r', '\n']),
            "one of its headers is not valid"
        );
        ensure!(header != "host", "a request has the host of its url, and no other");
        if is_among(&header, OWN_HEADERS) || header == "content-type" && method == "get" {
            continue;
        } else if is_among(&header, PUBLIC_HEADERS) || value.contains("${") || value.is_empty() {
            http["headers"][header] = json!(value);
        } else {
            http["secretHeaders"][header] =
                emqx.translation.manifest.add_credential(name, &format!("header-{number}"), &value);
        }
    }
    let encoding = match http["headers"]["content-type"].as_str().and_then(|value| value.split(';').next()) {
        _ if method == "get" => "Query",
        None | Some("application/json") => "Json",
        Some("application/x-www-form-urlencoded") => "Form",
        Some(_) => bail!("its content-type is neither JSON nor a form"),
    };
    let mut asked = json!({ "url": url, "method": capitalized(method), "encoding": encoding, "fields": {} });
    for (number, (field, value)) in (1..).zip(pairs(one, "body")?.fields()) {
        ensure!(!field.contains("${"), "the name of a field cannot have a placeholder");
        let is_secret = SECRET_FIELDS.iter().any(|part| field.to_ascii_lowercase().contains(part));
        match value.to_json(&|text| emqx.placeholders.convert_request(text, known))? {
            Value::String(text) if is_secret && !text.is_empty() && !text.contains("${") => {
                asked["secretFields"][field] =
                    emqx.translation.manifest.add_credential(name, &format!("field-{number}"), &text);
            }
            value => asked["fields"][field] = value,
        }
    }
    http[request] = asked;
    let timeout = one.text_or("request_timeout", timeout).amount(MILLISECONDS)?;
    Ok(json!({ "http": http, "timeoutMs": timeout.clamp(TIMEOUT_MS_MIN, TIMEOUT_MS_MAX) }))
}

/// The source for a database that gets this query, with these placeholders.
pub(super) fn postgres(
    one: &mut Node,
    name: &str,
    (field, known): (&str, &[&str]),
    emqx: &mut Emqx<'_>,
) -> Result<Value> {
    one.discard(TUNING);
    let server = one.required("server")?;
    back_ends::check_server(server.text()?, &server, &mut emqx.translation)?;
    let (mut postgres, mut tls) = (json!({ "format": "Emqx" }), one.section("ssl"));
    let mode = match (tls.flag("enable", false)?, tls.has("verify", "verify_peer")) {
        (false, _) => "disable",
        (true, false) => "require",
        (true, true) if tls.has("server_name_indication", "disable") => "verify-ca",
        (true, true) => "verify-full",
    };
    ensure!(
        mode == "disable" || tls.take_filled("certfile").is_none(),
        "a source presents no certificate to a database"
    );
    if mode.starts_with("verify") {
        postgres["ca"] = authority(&mut tls, &server, name, emqx)?;
    }
    let (user, database) = (one.required("username")?, one.required("database")?);
    postgres["url"] = json!(back_ends::postgres_url(filled_in(&user)?, server.text()?, filled_in(&database)?, mode));
    if let Some(password) = one.take_filled("password") {
        postgres["password"] = secret(&password, name, "password", emqx)?;
    }
    let mut query = emqx.placeholders.convert(one.required("query")?.text()?.trim(), known)?;
    // EMQX drops double quotes around a placeholder, which would make it the name of a column.
    for placeholder in known.iter().flat_map(|names| names.split(' ')).map(|name| format!("${{{name}}}")) {
        query = query.replace(&format!("\"{placeholder}\""), &placeholder);
    }
    postgres[field] = json!(query);
    Ok(json!({ "postgres": postgres }))
}

/// The reference to the authority of a server, or null for those of the system.
pub(super) fn authority(tls: &mut Node, server: &Node, name: &str, emqx: &mut Emqx<'_>) -> Result<Value> {
    if !tls.has("verify", "verify_peer") {
        emqx.translation.note(server, ALWAYS_VERIFIED);
    }
    tls.take_filled("cacertfile").map_or(Ok(Value::Null), |file| pem(&file, name, "ca.crt", emqx))
}

pub(super) fn pem(setting: &Node, name: &str, key: &str, emqx: &mut Emqx<'_>) -> Result<Value> {
    let text = emqx.pem(setting)?;
    Ok(emqx.translation.manifest.add_credential(name, key, &text))
}

/// The reference to a secret that a setting has, or names with `file://`.
pub(super) fn secret(setting: &Node, name: &str, key: &str, emqx: &mut Emqx<'_>) -> Result<Value> {
    let text = match setting.text()?.strip_prefix("file://") {
        Some(path) => translation::read(&emqx.locate(setting, path)?)?.trim_end().to_owned(),
        None => filled_in(setting)?.to_owned(),
    };
    Ok(emqx.translation.manifest.add_credential(name, key, &text))
}

/// The gap of a template, or the mask of `emqx ctl conf show`, must not become a key with which anybody can sign.
fn filled_in(setting: &Node) -> Result<&str> {
    let text = setting.text()?;
    let is_variable =
        text.strip_prefix('$').is_some_and(|name| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'));
    let is_gap = [("${", "}"), ("{{", "}}"), ("__", "__")]
        .iter()
        .any(|(start, end)| text.starts_with(start) && text.ends_with(end));
    ensure!(
        !is_variable && !is_gap && text != "******",
        "`{}` only stands for its value; fill that in first",
        setting.key
    );
    Ok(text)
}

fn pairs(one: &mut Node, key: &str) -> Result<Node> {
    let section = one.section(key);
    ensure!(section.is_object() || section.is_empty(), "`{}` must be an object", section.key);
    Ok(section)
}
