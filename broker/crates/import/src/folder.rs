//! Writes a manifest as the configuration file of one broker, with a file for each bridge and for each text of its Secrets. All
//! paths in them are absolute.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::generated;
use mqtt_runtime::limits::CONFIG_BYTES_MAX;
use mqtt_runtime::yaml_limits;
use serde_json::{Map, Value, json};

use super::manifest::{Manifest, NEW_FILE, VERBATIM, pruned};
use super::translation::{self, is_among};
use super::yaml;

pub(crate) const CONFIGURATION: &str = "broker.yaml";
/// The group in which a bridge reads its queue, which has the name of the bridge.
pub(crate) const BRIDGE_GROUP: &str = "bridge";

/// Where the broker serves its admin API, if a note has a command that needs it.
const ADMIN_ADDRESS: &str = "127.0.0.1:2883";

/// Fields whose values are names that the resource writes in CamelCase.
const CHOICES: &str = "action algorithm clientCertificates clientId deniedWill encoding format function method noMatch onDeny overflow \
    permission saltEncoding saltPosition strategy tokenFrom userFrom";

/// The files that the configuration names so far.
struct Folder<'a> {
    path: PathBuf,
    manifest: &'a Manifest<'a>,
    files: BTreeMap<PathBuf, &'a str>,
}

pub(crate) fn write(manifest: &Manifest<'_>, comments: &str, out: &Path) -> Result<()> {
    fs::create_dir_all(out)?;
    let token = generated::password()?;
    let mut folder = Folder { path: out.canonicalize()?, manifest, files: BTreeMap::new() };
    ensure!(folder.path.to_str().is_some(), "give a folder whose path is UTF-8");
    let file = folder.path.join(CONFIGURATION);
    ensure!(
        !file.exists() || translation::read(&file)?.starts_with(NEW_FILE),
        "it has a {CONFIGURATION} that no import has written; move that away, or give another folder"
    );
    let mut configuration = folder.configuration();
    if manifest.spec["auth"]["storedUsers"] == true || manifest.bridges.iter().any(|(_, spec)| spec["to"].is_object()) {
        // The original gave the other users of its machine no such access, so the API gets a token.
        let path = folder.path.join("admin-token");
        configuration["admin"] = json!({ "listen": ADMIN_ADDRESS, "token_file": path });
        folder.files.insert(path, &token);
    }
    let text = format!("{NEW_FILE}{comments}{}", yaml::write(&configuration));
    ensure!(
        text.len() as u64 <= CONFIG_BYTES_MAX && yaml_limits::check(&text).is_ok(),
        "{CONFIGURATION} would be larger than a broker reads; use fewer rules, with placeholders"
    );
    let mut configurations = vec![(file, text)];
    for (name, spec) in &manifest.bridges {
        let text = format!("{NEW_FILE}{}", yaml::write(&folder.bridge(name, spec.clone())));
        configurations.push((folder.path.join(bridge_file(name)), text));
    }
    let configurations = configurations.iter().map(|(path, text)| (path.clone(), text.as_str()));
    for (path, text) in folder.files.into_iter().chain(configurations) {
        write_private(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}

/// The name of the configuration file of a bridge.
pub(crate) fn bridge_file(bridge: &str) -> String {
    format!("bridge-{bridge}.yaml")
}

/// Makes the file anew, since an existing one may be a link or readable by others.
fn write_private(path: &Path, text: &str) -> std::io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(text.as_bytes()),
    }
}

impl Folder<'_> {
    fn configuration(&mut self) -> Value {
        let mut spec = self.manifest.spec.clone();
        let (listeners, further) = (spec["listeners"].take(), spec["config"].take());
        let listeners: Vec<Value> =
            listeners.as_array().into_iter().flatten().map(|one| self.listener(one.clone())).collect();
        spec["auth"]["allowAnonymous"] = Value::Null;
        let mut configuration = self.renamed(&pruned(&spec));
        // The broker does not start with a listener that needs users, and no place for them.
        if listeners.iter().any(|one| one["allow_anonymous"] == false) && spec["auth"]["passwords"].is_null() {
            let path = self.path.join("imported-passwords");
            configuration["auth"]["password_file"] = json!(path);
            self.files.insert(path, NEW_FILE);
        }
        for (key, value) in further.as_object().into_iter().flatten() {
            configuration[key] = value.clone();
        }
        (configuration["listeners"], configuration["data_dir"]) = (json!(listeners), json!(self.path.join("data")));
        configuration
    }

    fn listener(&mut self, mut listener: Value) -> Value {
        let [_, kind, host, port, path, tls, proxy] =
            ["name", "type", "host", "port", "path", "tls", "proxyProtocol"].map(|key| listener[key].take());
        let host = host_in_url(host.as_str().unwrap_or("0.0.0.0"));
        let mut listener = self.renamed(&listener);
        let [kind, path] = [&kind, &path].map(|text| text.as_str().unwrap_or_default());
        listener["url"] = json!(format!("{kind}://{host}:{port}{path}"));
        if proxy.is_object() {
            (listener["proxy_protocol"], listener["proxy_protocol_from"]) = (json!(true), proxy["from"].clone());
        }
        if tls.is_object() {
            listener["tls"] = json!({
                "certificates": [{ "cert_file": self.file(&tls, "tls.crt"), "key_file": self.file(&tls, "tls.key") }],
                "client_ca_file": self.file(&tls["clientCA"], "ca.crt"),
                "client_certificates": tls["clientCertificates"].as_str().map(snake_case),
                "min_version": tls["minVersion"].as_str().map(|version| version.trim_start_matches("TLSv")),
                "user_from": tls["userFrom"].as_str().map(|_| "cn"),
            });
        }
        pruned(&listener)
    }

    /// The configuration of `mqtt-bridge`, which has the fields of the resource, with files in place of Secrets.
    fn bridge(&mut self, name: &str, mut spec: Value) -> Value {
        let mut listeners = self.manifest.spec["listeners"].as_array().into_iter().flatten();
        let listener = listeners.find(|one| one["type"] == "mqtt").unwrap_or(&Value::Null);
        let host = listener["host"].as_str().filter(|host| !is_among(host, "0.0.0.0 ::")).unwrap_or("localhost");
        let url = format!("mqtt://{}:{}", host_in_url(host), listener["port"].as_u64().unwrap_or(1883));
        (spec["name"], spec["brokerRef"], spec["broker"]["url"]) = (json!(name), Value::Null, json!(url));
        if spec["to"].is_object() {
            spec["from"] = json!({ "queue": name, "group": BRIDGE_GROUP });
        }
        for side in ["/broker", "/from/mqtt", "/to/mqtt"] {
            let Some(side) = spec.pointer_mut(side) else { continue };
            let [password, authority, certificate] =
                ["passwordSecret", "caSecret", "certificateSecret"].map(|key| side[key].take());
            side["passwordFile"] = json!(self.file(&password, "password"));
            side["caFile"] = json!(self.file(&authority, "ca.crt"));
            side["certFile"] = json!(self.file(&certificate, "tls.crt"));
            side["keyFile"] = json!(self.file(&certificate, "tls.key"));
        }
        pruned(&spec)
    }

    /// A part of the resource with the names of the configuration file.
    fn renamed(&mut self, value: &Value) -> Value {
        match value {
            Value::Array(items) => items.iter().map(|item| self.renamed(item)).collect(),
            Value::Object(fields) => fields.iter().map(|(key, value)| self.field(key, value)).collect(),
            other => other.clone(),
        }
    }

    fn field(&mut self, key: &str, value: &Value) -> (String, Value) {
        let mut files = || {
            let named = value.as_object().into_iter().flatten();
            Value::Object(named.map(|(name, one)| (name.clone(), json!(self.file(one, "")))).collect::<Map<_, _>>())
        };
        match (key, value) {
            ("secretHeaders", _) => ("header_files".to_owned(), files()),
            ("secretFields", _) => ("field_files".to_owned(), files()),
            ("passwords", _) => ("password_file".to_owned(), json!(self.file(value, key))),
            ("acls", _) => ("acl_file".to_owned(), json!(self.file(value, key))),
            ("caSecret", _) => ("jwks_ca_file".to_owned(), json!(self.file(value, "ca.crt"))),
            ("refreshSeconds", _) => ("jwks_refresh_seconds".to_owned(), value.clone()),
            _ if VERBATIM.contains(&key) => (snake_case(key), value.clone()),
            _ if value["secretName"].is_string() => (snake_case(key) + "_file", json!(self.file(value, ""))),
            (_, Value::String(choice)) if is_among(key, CHOICES) => (snake_case(key), json!(snake_case(choice))),
            _ => (snake_case(key), self.renamed(value)),
        }
    }

    /// The path of the file for a reference to a Secret.
    fn file(&mut self, reference: &Value, default_key: &str) -> Option<PathBuf> {
        let secret = reference["secretName"].as_str().or(reference["name"].as_str())?;
        let key = reference["key"].as_str().unwrap_or(default_key);
        let text = self.manifest.secrets.get(secret)?.get(key)?;
        let is_of_bridge = secret.contains("-bridge-");
        let stem = if is_of_bridge { secret } else { secret.strip_prefix(self.manifest.broker())? };
        let stem = stem.trim_end_matches(key.split('.').next()?).trim_matches('-');
        let path = self.path.join(format!("{stem}-{key}"));
        self.files.insert(path.clone(), text);
        Some(path)
    }
}

fn host_in_url(host: &str) -> String {
    match host {
        "localhost" => "127.0.0.1".to_owned(),
        host if host.contains(':') => format!("[{host}]"),
        host => host.to_owned(),
    }
}

fn snake_case(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        words.extend((letter.is_ascii_uppercase() && !words.is_empty()).then_some('_'));
        words.push(letter.to_ascii_lowercase());
    }
    words
}
