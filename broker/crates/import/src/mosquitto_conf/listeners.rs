//! Mosquitto's listeners, with their certificates. A listener that would admit more than it did is restricted or left out.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_runtime::pem;
use serde_json::{Value, json};

use super::guards::Guards;
use super::settings::{Conf, Section, Setting};
use super::{Translation, certificates, dynamic_security, leftovers};
use crate::exposure;

// What the definition of `MqttBroker` accepts.
const LISTENERS_MAX: usize = 16;
const CONNECTIONS_MAX: i64 = 10_000_000;
const ORIGINS_MAX: usize = 64;

const DEFAULT_PORT: u16 = 1883;

/// The listeners of the `MqttBroker`, and who is admitted by them.
#[derive(Default)]
pub(super) struct Served {
    pub listeners: Vec<Value>,
    pub guards: Guards,
    pub has_anonymous: bool,
    /// A listener without any guard admits anonymous clients, who may use every topic.
    pub has_unguarded_listener: bool,
    pub has_certified_users: bool,
    pub has_plugin: bool,
}

/// A listener that the broker can serve, unless it conflicts with another.
struct Candidate {
    /// Its line `listener` or `port`; Mosquitto's default listener may have none.
    head: Option<Setting>,
    port: u16,
    is_web_socket: bool,
    is_anonymous: bool,
    guards: Guards,
    host: Option<String>,
    rest: Section,
}

pub(super) fn translate(
    conf: &mut Conf,
    file: &Path,
    has_plugin: bool,
    translation: &mut Translation<'_>,
) -> Result<Served> {
    let sections = std::mem::take(&mut conf.listeners);
    let default_listener = Setting { file: file.to_owned(), line: 0, key: "listener".to_owned(), value: String::new() };
    let shared = conf.global.take_all(&format!("allow_anonymous {}", Guards::KEYS.join(" ")));
    let (mut candidates, is_alone) = (Vec::new(), sections.len() == 1);
    for mut section in sections {
        let head = section.take("listener port");
        if head.is_none() && !is_alone && !section.has("bind_address") {
            section.0.iter().for_each(|setting| name_without_listener(setting, translation));
            continue;
        }
        candidates.extend(Candidate::new(head, section, &shared, translation)?);
    }
    // A broker has one set of guards, so it gets the strictest.
    let guards =
        candidates.iter().map(|one| &one.guards).min_by_key(|guards| guards.laxity()).cloned().unwrap_or_default();
    // The rights of anonymous clients are the same at all listeners.
    let restricts_anonymous = candidates.iter().any(|one| one.is_anonymous && one.guards.has_rules());
    let (mut served, mut places) = (Served { guards, has_plugin, ..Served::default() }, Vec::new());
    for candidate in candidates {
        let is_unguarded = candidate.is_anonymous && candidate.guards.is_empty() && !restricts_anonymous;
        if let Some(why) = candidate.conflict(&served, is_unguarded) {
            drop_listener(candidate.head.as_ref(), &candidate.own_settings(&shared), why, translation);
            continue;
        }
        let place = candidate.head.clone().unwrap_or_else(|| default_listener.clone());
        if is_unguarded && !has_plugin && !served.guards.is_empty() {
            let what = "gives anonymous clients every topic, as before; but a client that sends a user name must log in here too, and \
                        gets the rights of that user";
            translation.note(&place, what);
            served.has_unguarded_listener = true;
        }
        candidate.serve(&mut served, translation)?;
        places.push(place);
    }
    exposure::confine(&mut served.listeners, &places, !conf.connections.is_empty(), translation);
    Ok(served)
}

/// Mosquitto opens a further listener for such a setting, unless it has the default value.
fn name_without_listener(setting: &Setting, translation: &mut Translation<'_>) {
    match (setting.key.as_str(), setting.first_word()) {
        ("max_connections", "-1") | ("protocol", "mqtt") | ("max_qos", "2") | ("allow_anonymous", _) => {
            translation.note(setting, "is ignored, as in Mosquitto: no `listener` stands before it in its file");
        }
        _ => translation.leave_out(setting, "no `listener` stands before it in its file"),
    }
}

fn drop_listener(head: Option<&Setting>, settings: &[Setting], why: &str, translation: &mut Translation<'_>) {
    head.into_iter().for_each(|head| translation.leave_out(head, why));
    let why = if head.is_some() { "its listener is" } else { why };
    settings.iter().for_each(|setting| translation.leave_out(setting, why));
}

impl Candidate {
    fn new(
        head: Option<Setting>,
        mut rest: Section,
        shared: &[Setting],
        translation: &mut Translation<'_>,
    ) -> Result<Option<Candidate>> {
        let port = head
            .as_ref()
            .map(|head| head.first_word().parse().ok().with_context(|| head.invalid("write a port, up to 65535")));
        let port = port.transpose()?.unwrap_or(DEFAULT_PORT);
        let has = |key: &str| rest.has(key);
        let why = match rest.value("protocol") {
            _ if port == 0 => Some("there are no Unix sockets"),
            Some(protocol) if protocol != "mqtt" && protocol != "websockets" => Some("its protocol is not MQTT"),
            _ if has("mount_point") => {
                Some("there is no mount_point, and without it the clients would reach other topics")
            }
            _ if has("bind_interface") && translation.writes_folder() => {
                Some("there is no bind_interface; write the address behind the port")
            }
            _ if has("psk_hint") => Some("there is no TLS with pre-shared keys; use certificates"),
            _ if has("certfile") != has("keyfile") || has("tls_engine") => Some("TLS needs a certfile and a keyfile"),
            _ if matches!(rest.value("require_certificate"), Some("true" | "1")) && !has("certfile") => {
                Some("require_certificate needs a certfile")
            }
            _ => None,
        };
        if let Some(why) = why {
            drop_listener(head.as_ref(), &rest.0, why, translation);
            return Ok(None);
        }
        let is_web_socket = rest.take("protocol").is_some_and(|protocol| protocol.first_word() == "websockets");
        let mut access =
            |key: &str| rest.take(key).or_else(|| shared.iter().rfind(|setting| setting.key == key).cloned());
        let (guards, anonymous) = (Guards::new(&mut access), access("allow_anonymous"));
        if rest.0.iter().any(|one| one.key == "use_username_as_clientid" && one.is_true().unwrap_or(true)) {
            let acl = guards.acl_file.as_ref().map(|file| translation.read(file)).transpose()?.unwrap_or_default();
            if guards.has_plugin() || mqtt_auth::entries(&acl).any(|(_, rule)| rule.contains("%c")) {
                let why = "clients choose their own ids here; base rights on the user name, and remove use_username_as_clientid";
                drop_listener(head.as_ref(), &rest.0, why, translation);
                return Ok(None);
            }
        }
        let anonymous = rest.take("listener_allow_anonymous").or(anonymous);
        let bound = rest.take("bind_address");
        // Without a listener, Mosquitto 2 serves only its own machine, and asks for no login.
        let is_local_only = head.is_none() && bound.is_none();
        let is_anonymous = match (&anonymous, &guards.dynamic_security) {
            (None, _) => is_local_only && guards.is_empty(),
            (Some(setting), _) if !setting.is_true()? => false,
            (Some(setting), Some(file)) => {
                dynamic_security::refuse_anonymous(setting, file, translation);
                false
            }
            (Some(setting), None) if guards.go_auth.is_some() => {
                translation.note(setting, "has no effect: go-auth allows nothing without a user name");
                false
            }
            (Some(_), None) => true,
        };
        let after_port = head.as_ref().and_then(|head| head.value.split_whitespace().nth(1));
        let host = bound.as_ref().map(Setting::first_word).or(after_port).filter(|host| !host.starts_with('#'));
        let host = host.or(is_local_only.then_some("localhost")).map(str::to_owned);
        Ok(Some(Candidate { head, port, is_web_socket, is_anonymous, guards, host, rest }))
    }

    /// Why it cannot stand beside the listeners that are served.
    fn conflict(&self, served: &Served, is_unguarded: bool) -> Option<&'static str> {
        let is_certified = |one: &Setting| one.key == "use_identity_as_username" && one.is_true().unwrap_or(false);
        let needs_password = !self.is_anonymous && !self.rest.0.iter().any(is_certified);
        if let Some(why) = self.guards.difference(&served.guards, needs_password).filter(|_| !is_unguarded) {
            Some(why)
        } else if served.listeners.iter().any(|listener| listener["port"] == self.port) {
            Some("an earlier listener has the same port")
        } else {
            (served.listeners.len() == LISTENERS_MAX).then_some("an MqttBroker has at most 16 listeners")
        }
    }

    /// The settings that are left out with it.
    fn own_settings(&self, shared: &[Setting]) -> Vec<Setting> {
        let is_own = |file: &&Setting| !shared.iter().any(|one| (&one.file, one.line) == (&file.file, file.line));
        let files = self.guards.password_file.iter().chain(&self.guards.acl_file);
        files.filter(is_own).chain(&self.rest.0).cloned().collect()
    }

    fn serve(self, served: &mut Served, translation: &mut Translation<'_>) -> Result<()> {
        let Candidate { port, is_web_socket, is_anonymous, host, mut rest, .. } = self;
        let pair = rest.take("certfile").zip(rest.take("keyfile"));
        let kind = format!("{}{}", if is_web_socket { "ws" } else { "mqtt" }, if pair.is_some() { "s" } else { "" });
        let (name, is_anonymous) = (format!("{kind}-{port}"), is_anonymous && !served.has_plugin);
        let mut listener =
            json!({ "name": name, "type": kind, "host": host, "port": port, "allowAnonymous": is_anonymous });
        if let Some(pair) = pair {
            let secret = format!("{}-{name}", translation.manifest.broker());
            listener["tls"] = tls(&secret, &pair, &mut rest, translation)?;
        }
        if let Some(setting) = rest.take("max_connections") {
            listener["connectionsMax"] = json!(Some(setting.number()?.min(CONNECTIONS_MAX)).filter(|count| *count > 0));
        }
        let origins = if is_web_socket { rest.take_all("websockets_origin") } else { Vec::new() };
        for origin in origins.iter().skip(ORIGINS_MAX) {
            translation.leave_out(origin, "a listener has at most 64 origins");
        }
        if !origins.is_empty() {
            listener["origins"] = origins.iter().take(ORIGINS_MAX).map(Setting::first_word).collect();
        }
        served.has_anonymous |= is_anonymous;
        served.has_certified_users |= listener["tls"]["userFrom"].is_string();
        served.listeners.push(listener);
        leftovers::name(rest, translation);
        Ok(())
    }
}

/// The field `tls` of a listener, whose Secrets have names that begin with `stem`.
fn tls(stem: &str, pair: &(Setting, Setting), rest: &mut Section, translation: &mut Translation<'_>) -> Result<Value> {
    let authorities = certificates::authorities("", rest, translation)?;
    let name = format!("{stem}-tls");
    certificates::add_own(&name, pair, &authorities, translation)?;
    if !authorities.is_empty() {
        translation.manifest.add_secret(&name, &[("ca.crt", &authorities)]);
    }
    let mut tls = json!({ "secretName": name });
    if let Some(version) = rest.take("tls_version") {
        match version.first_word() {
            "tlsv1.3" => tls["minVersion"] = json!("TLSv1.3"),
            "tlsv1.2" => {}
            _ => translation.leave_out(&version, "clients need TLS 1.2 or later"),
        }
    }
    if let Some(demand) = rest.take_if("require_certificate", true)? {
        let mut authority = pem::chains::with_whole_chains(&authorities);
        ensure!(
            !authority.is_empty(),
            demand.invalid("give it a root in PEM, in a cafile or in a capath after `openssl rehash`")
        );
        authority.extend(rest.take("crlfile").map(|revoked| translation.read(&revoked)).transpose()?);
        let name = format!("{stem}-clients");
        translation.manifest.add_secret(&name, &[("ca.crt", &authority)]);
        tls["clientCA"] = json!({ "secretName": name });
        tls["userFrom"] = json!(rest.take_if("use_identity_as_username", true)?.map(|_| "CommonName"));
    }
    Ok(tls)
}
