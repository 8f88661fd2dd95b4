//! The configuration of `mqtt-bridge` for a resource, and the keys of Secrets that it names as files. Pure.
//!
//! Both have the keys of `mqtt_settings::bridge`, so only each `xSecret` has to become an `xFile`. The operator chooses every path, and the
//! pod has no other files than these and its image.

use std::collections::{BTreeMap, BTreeSet};

use mqtt_settings::{
    bridge::{http::Format, resource::Handling},
    secrets::CertificateSecret,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    connection::{Connection, Login},
    names::BridgeNames,
};
use crate::resources::{CA_KEY, MqttBridgeSpec, SecretKey, Side, TOKEN_KEY, URL_KEY};

/// Where the configuration and the credentials are mounted.
pub(super) const FOLDER: &str = "/etc/mqtt-bridge";
pub(super) const BROKER_CA_FILE: &str = "broker-ca.crt";
const PASSWORD_KEY: &str = "password";

/// What a configuration is made of.
pub(super) struct Input<'a> {
    pub spec: &'a MqttBridgeSpec,
    pub side: Side<'a>,
    pub names: &'a BridgeNames,
    pub connection: &'a Connection,
    /// What the brokers call its queue, if it has one.
    pub queue: Option<&'a str>,
    /// The ConfigMap has the authority of the listener's certificate.
    pub has_broker_ca: bool,
    pub metrics_address: String,
}

/// A configuration.
pub(super) struct Config {
    /// The file, which has nothing secret.
    pub content: Value,
    /// The credentials. The program reads them again for each connection, so a change needs no restart.
    pub secret_files: Vec<SecretFile>,
}

/// A key of a Secret that is mounted as a file.
pub(super) struct SecretFile {
    pub secret: String,
    pub key: String,
    pub file: String,
}

/// The files that the sections so far have named.
#[derive(Default)]
struct Mounts(Vec<SecretFile>);

impl Config {
    pub(super) fn of(input: &Input<'_>) -> Self {
        let (Input { spec, side, names, queue, .. }, mut mounts) = (input, Mounts::default());
        // The other removed fields are passed on: a bridge that keeps its old image needs them, and any other names the step.
        let mut content = json!(Handling { on_equal_refusals: None, ..spec.handling.clone() });
        content["name"] = json!(names.in_broker);
        content["broker"] = broker(input, &mut mounts);
        content["metrics"] = json!({ "listen": input.metrics_address });
        let (kind, mut section) = other_side(input);
        mounts.replace_secrets(&mut section, kind);
        if side.is_inbound() {
            content["from"] = json!({ kind: section });
        } else {
            content["from"] = json!({ "queue": queue, "group": names.group });
            content["to"] = json!({ kind: section });
        }
        Self { content, secret_files: mounts.0 }
    }
}

/// The Secrets that a resource names.
pub(crate) fn named_secrets(spec: &MqttBridgeSpec) -> BTreeSet<String> {
    let (mut written, mut mounts) = (json!(spec), Mounts::default());
    mounts.replace_secrets(&mut json!(spec.broker), "");
    for side in ["from", "to"] {
        let sections = written[side].as_object_mut().into_iter().flat_map(|sections| sections.values_mut());
        sections.filter(|section| section.is_object()).for_each(|section| mounts.replace_secrets(section, ""));
    }
    mounts.0.into_iter().map(|file| file.secret).collect()
}

fn broker(Input { spec, names, connection, has_broker_ca, .. }: &Input<'_>, mounts: &mut Mounts) -> Value {
    let mut section = json!(spec.broker);
    section["url"] = json!(connection.url);
    if connection.login == Login::Made {
        section["user"] = json!(names.user());
        section["passwordSecret"] = json!({ "name": names.child() });
    }
    if *has_broker_ca {
        section["caFile"] = json!(format!("{FOLDER}/{BROKER_CA_FILE}"));
    }
    mounts.replace_secrets(&mut section, "broker");
    section
}

/// The key of the other side and its section, with the defaults that differ from the program's. Its names of tables, measurements and
/// topics would have the namespace in them, and its ids would be the same for bridges of different brokers.
fn other_side(Input { side, names, .. }: &Input<'_>) -> (&'static str, Value) {
    let quoted = format!("\"{}\"", names.queue);
    let (queue, quoted, id) = (Some(&names.queue), Some(&quoted), names.remote_id.as_ref());
    let (kind, mut section, key, default) = match side {
        Side::ToPostgres(to) => ("postgres", json!(to), "table", quoted),
        Side::ToMqtt(to) => ("mqtt", json!(to), "clientId", id),
        Side::ToHttp(to) => {
            ("http", json!(to), "measurement", quoted.filter(|_| to.format == Some(Format::LineProtocol)))
        }
        Side::ToKafka(to) => ("kafka", json!(to), "topic", queue.filter(|_| to.topic_from.is_none())),
        Side::FromMqtt(from) => ("mqtt", json!(from), "clientId", id),
        Side::FromKafka(from) => ("kafka", json!(from), "group", id),
    };
    if let Some(default) = default.filter(|_| section.get(key).is_none()) {
        section[key] = json!(default);
    }
    // The resource takes numbers where the program wants texts.
    if let Some(version) = section.get_mut("version").filter(|version| **version != "3.1.1") {
        *version = json!("5.0");
    }
    let options = section.get_mut("options").and_then(Value::as_object_mut).into_iter().flatten();
    options.filter(|(_, value)| value.is_number()).for_each(|(_, value)| *value = json!(value.to_string()));
    (kind, section)
}

impl Mounts {
    /// Gives a section files in place of its Secrets. Their names begin with `kind`.
    fn replace_secrets(&mut self, section: &mut Value, kind: &str) {
        let url_key = if kind == "postgres" { URL_KEY } else { "url" };
        for (setting, default_key, file) in
            [("url", url_key, "url"), ("password", PASSWORD_KEY, "password"), ("ca", CA_KEY, "ca.crt")]
        {
            if let Some(secret) = take::<SecretKey>(section, &format!("{setting}Secret")) {
                section[format!("{setting}File")] = self.add(secret.or(default_key), format!("{kind}-{file}"));
            }
        }
        if let Some(CertificateSecret { name, certificate, key }) = take(section, "certificateSecret") {
            for (setting, key, usual) in [("certFile", certificate, "tls.crt"), ("keyFile", key, "tls.key")] {
                section[setting] = self.add((&name, key.as_deref().unwrap_or(usual)), format!("{kind}-{usual}"));
            }
        }
        let headers: BTreeMap<String, SecretKey> = take(section, "headerSecrets").unwrap_or_default();
        // The name of a header is the author's text, and so no part of a path.
        for (index, (header, secret)) in headers.iter().enumerate() {
            section["headerFiles"][header] = self.add(secret.or(TOKEN_KEY), format!("{kind}-header-{index}"));
        }
        if let Some(sasl) = section.get_mut("sasl") {
            self.replace_secrets(sasl, kind);
        }
    }

    /// Returns the path of the file.
    fn add(&mut self, (secret, key): (&str, &str), file: String) -> Value {
        let path = json!(format!("{FOLDER}/{file}"));
        self.0.push(SecretFile { secret: secret.to_owned(), key: key.to_owned(), file });
        path
    }
}

fn take<T: DeserializeOwned>(section: &mut Value, key: &str) -> Option<T> {
    serde_json::from_value(section.as_object_mut()?.remove(key)?).ok()
}

#[cfg(test)]
mod tests;
