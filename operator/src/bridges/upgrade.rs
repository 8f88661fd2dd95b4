//! A bridge has one pod, which ends before its successor starts. So one whose image is too old keeps that while the brokers' would not
//! start with its configuration, and its status names the field to write.

use k8s_openapi::api::{apps::v1::Deployment, core::v1::Secret};
use mqtt_settings::bridge::exposure::{is_remote, request_exposes_credential};
use serde_json::Value;
use url::Url;

use super::{
    brokers_pod::own_image,
    children::{Children, unreadable},
    config::Config,
};
use crate::{broker::observe::Observed, kubernetes::verdict::Verdict};

const PLAIN_HTTP: &str = "to.http sends a password or a token in readable form: write https://, or on a network that you trust, \
    to.http.allowPlainHttp: true";
const PLAIN_KAFKA: &str =
    "sasl sends its password in readable form: beside it, write tls: true, or on a network that you trust, tls: false";
const TEXT_FIELDS: &str = "to.http.textFields has been removed: delete it, and to keep the names of these fields, list all in \
    to.http.fields, as in `serial: string(json.serial)`";
const KEEP_OMITTED: &str =
    "to.postgres.keepOmitted has been removed: delete it, since an update always keeps an omitted column";

/// Replaces `image`, which is that of the brokers, if the bridge keeps its own. Returns what to say of such a bridge.
pub(super) async fn reconcile(
    (image, config): (&mut String, &Config),
    present: Option<&Deployment>,
    observed: &Observed,
    children: &Children<'_>,
) -> Result<Option<Verdict>, Verdict> {
    let history = observed.record().unwrap_or_default().history;
    let Some(own) = present.and_then(own_image).filter(|own| *own != image && history.is_too_old(own)) else {
        return Ok(None);
    };
    let Some(step) = step(&config.content, &http_url(config, children).await?) else { return Ok(None) };
    let message = format!("the bridge runs, but keeps the image {own}, since {image} would not start: {step}");
    image.clone_from(own);
    Ok(Some(Verdict::no("UpgradeHeld", message)))
}

/// The URL of `to.http`; empty for other bridges.
async fn http_url(config: &Config, children: &Children<'_>) -> Result<String, Verdict> {
    let http = &config.content["to"]["http"];
    let path = http["urlFile"].as_str().unwrap_or_default();
    let Some(file) = config.secret_files.iter().find(|one| path.rsplit('/').next() == Some(&one.file)) else {
        return Ok(http["url"].as_str().unwrap_or_default().to_owned());
    };
    let secret = children.api::<Secret>().get(&file.secret).await;
    let mut data =
        secret.map_err(|error| unreadable(&format!("Secret {}", file.secret), &error))?.data.unwrap_or_default();
    Ok(String::from_utf8_lossy(&data.remove(&file.key).unwrap_or_default().0).into_owned())
}

/// What the program of this release demands of a configuration.
fn step(config: &Value, url: &str) -> Option<&'static str> {
    let (to, http) = (&config["to"], &config["to"]["http"]);
    let has = |section: &Value, keys: &[&str]| keys.iter().any(|key| !section[key].is_null());
    let headers = http["headers"].as_object().into_iter().flat_map(|headers| headers.keys()).map(String::as_str);
    let has_login = has(http, &["user", "passwordFile", "headerFiles"]);
    let is_exposed = Url::parse(url).is_ok_and(|url| request_exposes_credential(&url, headers, has_login));
    let is_plain = |kafka: &Value| {
        let has_remote = kafka["brokers"].as_array().into_iter().flatten().filter_map(Value::as_str).any(is_remote);
        has_remote && kafka["sasl"]["mechanism"] == "PLAIN" && !has(kafka, &["tls", "caFile", "certFile"])
    };
    let steps = [
        (is_exposed && http["allowPlainHttp"] != true, PLAIN_HTTP),
        (is_plain(&to["kafka"]) || is_plain(&config["from"]["kafka"]), PLAIN_KAFKA),
        (has(http, &["textFields"]), TEXT_FIELDS),
        (has(&to["postgres"], &["keepOmitted"]), KEEP_OMITTED),
    ];
    steps.into_iter().find_map(|(is_needed, step)| is_needed.then_some(step))
}
