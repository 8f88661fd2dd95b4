//! The back ends of go-auth that ask a server: `http`, `jwt` in its remote mode, and `postgres`.

use anyhow::{Result, ensure};
use serde_json::{Map, Value, json};

use super::{Checks, Options, Setting, Translation};
use crate::back_ends::{self, ALWAYS_VERIFIED, READS_ARE_CHECKED_ONCE, TIMEOUT_MS_MAX, literal};
use crate::translation::is_among;

/// `jwt` differs from `http` only in sending the user name as a bearer token.
pub(super) fn http(
    name: &str,
    options: &mut Options,
    checks: Checks,
    translation: &mut Translation<'_>,
) -> Result<Value> {
    let (is_token, key) = (name == "jwt", |option: &str| format!("{name}_{option}"));
    ensure!(checks.logins || checks.topics, "it is registered for neither users nor topics");
    if is_token {
        ensure!(
            options.value("jwt_mode").as_deref() == Some("remote") || options.take_true("jwt_remote").is_some(),
            "only jwt_mode remote comes along: a source of tokens does not look their users up"
        );
        ensure!(options.take_true("jwt_parse_token").is_none(), "a request cannot have the claims of jwt_parse_token");
    }
    let (host, port) = (options.required(&key("host"))?, options.required(&key("port"))?);
    let [has_tls, verifies] = ["with_tls", "verify_peer"].map(|option| options.take_true(&key(option)).is_some());
    if has_tls && !verifies {
        translation.note(&host, ALWAYS_VERIFIED);
    }
    let is_form = options.value(&key("params_mode")).as_deref() == Some("form");
    let method = match options.value(if is_token { "jwt_http_method" } else { "http_method" }).as_deref() {
        Some("GET") => "Get",
        Some("PUT") if is_token || !is_form => "Put",
        _ => "Post",
    };
    ensure!(!(is_form && method == "Get"), "go-auth sends no form with GET either");
    let format = match options.value(&key("response_mode")).as_deref() {
        Some("json") => "GoAuthJson",
        Some("text") => "GoAuthText",
        _ => "Status",
    };
    let agent = options.value(&key("user_agent")).unwrap_or_else(|| "mosquitto".to_owned());
    let mut http = json!({ "format": format, "allowPlainHttp": (!has_tls).then_some(true), "headers": { "user-agent": literal(&agent) } });
    if is_token {
        http["headers"]["authorization"] = json!("Bearer ${username}");
    }
    let of_topics = if is_token { "clientid topic acc" } else { "username clientid topic acc" };
    for (request, option, is_registered, fields) in [
        ("login", "getuser_uri", checks.logins, if is_token { "" } else { "username password clientid" }),
        ("superuser", "superuser_uri", checks.superusers, if is_token { "" } else { "username" }),
        ("topics", "aclcheck_uri", checks.topics, of_topics),
    ] {
        let Some(path) = options.value(&key(option)).filter(|_| is_registered) else {
            ensure!(!is_registered || request == "superuser", "it has no auth_opt_{}", key(option));
            continue;
        };
        let url = format!("http{}://{}:{}{}", if has_tls { "s" } else { "" }, host.value, port.value, literal(&path));
        back_ends::check_url(&url, &host, translation)?;
        let fields: Map<String, Value> =
            fields.split_whitespace().map(|field| (field.to_owned(), json!(format!("${{{field}}}")))).collect();
        http[request] = json!({ "url": url, "method": method, "encoding": if is_form { "Form" } else { "Json" }, "fields": fields });
    }
    if checks.topics {
        http["checkRead"] = json!(true);
        translation.note(&host, READS_ARE_CHECKED_ONCE);
    }
    let written = options.value(if is_token { "jwt_http_timeout" } else { "http_timeout" });
    let timeout = written.and_then(|text| text.parse::<u64>().ok()).map(|seconds| match seconds {
        0 => TIMEOUT_MS_MAX,
        seconds => seconds.saturating_mul(1000).min(TIMEOUT_MS_MAX),
    });
    Ok(json!({ "http": http, "timeoutMs": timeout }))
}

pub(super) fn postgres(
    list: &Setting,
    options: &mut Options,
    checks: Checks,
    translation: &mut Translation<'_>,
) -> Result<Value> {
    ensure!(options.get("pg_sslcert").is_none(), "a source presents no certificate to a database");
    let host = options.take("pg_host");
    let port = options.value("pg_port").unwrap_or_else(|| "5432".to_owned());
    let server = format!("{}:{port}", host.as_ref().map_or("localhost", |host| &host.value));
    back_ends::check_server(&server, host.as_ref().unwrap_or(list), translation)?;
    let mode = options.value("pg_sslmode");
    if mode.is_none() {
        let what = "has postgres without pg_sslmode, which means verify-full; set disable if the database has no TLS";
        translation.note(list, what);
    }
    let mode = mode.as_deref().filter(|mode| is_among(mode, "disable require verify-ca")).unwrap_or("verify-full");
    let (user, database) = (options.required("pg_user")?.value, options.required("pg_dbname")?.value);
    let authority =
        options.take("pg_sslrootcert").filter(|_| mode != "disable").map(|file| translation.read(&file)).transpose()?;
    let topics_query = options.take("pg_aclquery").filter(|_| checks.topics);
    topics_query.iter().for_each(|query| translation.note(query, READS_ARE_CHECKED_ONCE));
    let postgres = json!({
        "url": back_ends::postgres_url(&user, &server, &database, mode),
        "password": options.value("pg_password").map(|text| translation.manifest.add_credential("postgres", "password", &text)),
        "ca": authority.map(|text| translation.manifest.add_credential("postgres", "ca.crt", &text)),
        "format": "GoAuth",
        "loginQuery": checks.logins.then_some(options.required("pg_userquery")?.value),
        "superuserQuery": options.value("pg_superquery").filter(|_| checks.superusers),
        "topicsQuery": topics_query.map(|query| query.value),
        "passwordHash": { "saltEncoding": options.hasher("pg").has_text_salt.then_some("Utf8") },
    });
    ensure!(checks.logins || postgres["topicsQuery"].is_string(), "it is asked about neither users nor topics");
    Ok(json!({ "postgres": postgres }))
}
