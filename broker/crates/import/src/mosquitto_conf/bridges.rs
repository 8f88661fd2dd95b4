//! A `connection` of Mosquitto as `MqttBridge`s, with the Secrets for the other broker.

use std::net::{IpAddr, Ipv6Addr};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};

use super::access::Access;
use super::routes::{self, Route, Topic};
use super::settings::{Section, Setting};
use super::{Translation, certificates, leftovers};
use crate::effects::name_defaults;
use crate::folder::{BRIDGE_GROUP, bridge_file};
use crate::translation::for_shell;

const DEFAULT_PORT: u16 = 1883;
/// The folder with the authorities of the system, which change, so they are not copied.
const SYSTEM_AUTHORITIES: &str = "/etc/ssl/certs";
const NO_PLAIN_LISTENER: &str = "a bridge is a program of its own, and needs a listener of MQTT without TLS to reach the broker; \
                                 add one on loopback, such as `listener 1883 127.0.0.1`, and import again";

/// Adds the bridges of a connection, and returns their number.
pub(super) fn translate(
    (head, mut section): (Setting, Section),
    access: &mut Access,
    translation: &mut Translation<'_>,
) -> Result<usize> {
    let is_cut_off = translation.writes_folder() && !access.has_plain_listener;
    let (routes, version) = match why_left_out(&section).or(is_cut_off.then_some(NO_PLAIN_LISTENER)) {
        Some(why) => {
            translation.leave_out(&head, why);
            (Vec::new(), "")
        }
        None => route(&head, &mut section, translation),
    };
    if routes.is_empty() {
        section.0.iter().for_each(|setting| translation.leave_out(setting, "its connection is"));
        return Ok(0);
    }
    let names: Vec<String> = routes.iter().map(|_| translation.manifest.name_bridge(&head.value)).collect();
    if names.len() > 1 {
        let what =
            format!("becomes the bridges {}, each with a connection and a client id of its own", names.join(", "));
        translation.note(&head, &what);
    }
    let mut remote = remote_broker(&names[0], &mut section, translation)?;
    remote["version"] = json!(version);
    let client_id = client_id(&head, &mut section, translation);
    let retain = section.take_if("bridge_outgoing_retain", false)?.map(|_| false);
    for (number, (name, Route { outbound, inbound })) in (1..).zip(names.iter().zip(&routes)) {
        let suffix = if number == 1 { String::new() } else { format!("-{number}") };
        remote["clientId"] = json!(client_id.as_ref().map(|id| format!("{id}{suffix}")));
        let locals = |topics: &[Topic]| topics.iter().map(|topic| topic.local.clone()).collect::<Vec<_>>();
        let login = access.admit(&head, name, (&locals(outbound), &locals(inbound)), translation)?;
        let mut spec = json!({ "brokerRef": { "name": translation.manifest.broker() }, "broker": login });
        let subscribing = |mut mqtt: Value| {
            let first = inbound.first()?;
            mqtt["filters"] = inbound.iter().map(|topic| topic.remote.as_str()).collect();
            Some(with_prefixes(mqtt, &first.remote_prefix, &first.local_prefix))
        };
        match outbound.first() {
            None => spec["from"]["mqtt"] = json!(subscribing(remote.clone())),
            Some(first) => {
                let mut mqtt = with_prefixes(remote.clone(), &first.local_prefix, &first.remote_prefix);
                (mqtt["retain"], mqtt["inbound"]) = (json!(retain), json!(subscribing(Value::Null)));
                (spec["from"]["filters"], spec["to"]["mqtt"]) = (json!(locals(outbound)), mqtt);
            }
        }
        translation.manifest.bridges.push((name.clone(), spec));
        if translation.writes_folder() {
            translation.note(&head, &how_to_start(name, outbound, translation));
        }
    }
    name_defaults(leftovers::BRIDGE_DEFAULTS, (&head.file, head.line), |key| section.has(key), translation);
    leftovers::name(section, translation);
    Ok(routes.len())
}

/// The id by which the other broker knows Mosquitto. `None` if the operator derives one, since a resource is for another machine.
fn client_id(head: &Setting, section: &mut Section, translation: &mut Translation<'_>) -> Option<String> {
    if let Some(written) = section.take("remote_clientid clientid") {
        return Some(written.value);
    }
    let id = translation.writes_folder().then(|| format!("{}.{}", translation.host_name(), head.first_word()));
    let what = match &id {
        Some(id) => format!(
            "has Mosquitto's client id {id} at the other broker; change clientId if Mosquitto had another host name"
        ),
        None => "gets a new client id at the other broker; set clientId to keep Mosquitto's HOSTNAME.NAME".to_owned(),
    };
    translation.note(head, &what);
    id
}

/// Without the operator, the user declares the queue of a bridge, and runs its program.
fn how_to_start(bridge: &str, outbound: &[Topic], translation: &Translation<'_>) -> String {
    let filters: String = outbound.iter().map(|topic| format!(" --filter {}", for_shell(&topic.local))).collect();
    let first = match outbound {
        [] => "while the broker runs, run".to_owned(),
        _ => {
            translation.with_ctl(&format!("queue declare {bridge}{filters} --group {BRIDGE_GROUP}")) + " once, and then"
        }
    };
    format!("is a program of its own: {first} `mqtt-bridge --config {}`", translation.written(&bridge_file(bridge)))
}

fn why_left_out(section: &Section) -> Option<&'static str> {
    let has = |key: &str| section.has(key);
    if !has("address") && !has("addresses") {
        Some("it has no address")
    } else if has("bridge_psk") {
        Some("there is no TLS with pre-shared keys; use certificates")
    } else if has("bridge_certfile") != has("bridge_keyfile") {
        Some("it needs both bridge_certfile and bridge_keyfile, or neither")
    } else {
        (section.value("start_type") == Some("manual")).then_some("Mosquitto does not start it either")
    }
}

/// The routes of a connection, and the version of MQTT that they need.
fn route(head: &Setting, section: &mut Section, translation: &mut Translation<'_>) -> (Vec<Route>, &'static str) {
    let mut topics = Vec::new();
    for setting in section.take_all("topic") {
        match Topic::parse(&setting.value) {
            Ok(topic) => topics.push((setting, topic)),
            Err(why) => translation.leave_out(&setting, why),
        }
    }
    let echoing = topics.iter().find(|(_, one)| topics.iter().any(|(_, other)| one.echoes(other)));
    let version = section.take("bridge_protocol_version");
    let is_version_5 = match (version.as_ref().map(|version| (version, version.first_word())), echoing) {
        (Some((_, "mqttv50")), _) => true,
        (_, Some((setting, _))) => {
            let what = "overlaps the other direction, so the bridge uses MQTT 5.0, which the other broker must have";
            translation.note(setting, what);
            true
        }
        (Some((version, word)), None) if word != "mqttv311" => {
            translation.note(version, "becomes MQTT 3.1.1, the oldest that a bridge has");
            false
        }
        _ => false,
    };
    let mut routes = Vec::new();
    for (setting, topic) in &topics {
        let Some(is_repeated) = routes::add(&mut routes, topic, is_version_5) else {
            let why = "it overlaps the other direction of a line that needs another MqttBridge, so messages would come back; \
                       give both lines the same prefixes";
            translation.leave_out(setting, why);
            continue;
        };
        if is_repeated {
            translation.note(setting, "overlaps a line in another MqttBridge, and both carry such messages");
        }
        if topic.is_exactly_once {
            translation.note(setting, "travels at QoS 1, so a message may arrive twice");
        }
    }
    if routes.is_empty() {
        translation.leave_out(head, "it has no topic that comes along");
    }
    (routes, if is_version_5 { "5.0" } else { "3.1.1" })
}

/// Address, login and TLS of the other broker. The names of the Secrets begin with `name`.
fn remote_broker(name: &str, section: &mut Section, translation: &mut Translation<'_>) -> Result<Value> {
    let (mut remote, secret) = (json!({}), format!("{name}-bridge-remote"));
    if let Some(user) = section.take("remote_username username") {
        remote["user"] = json!(user.value);
        if let Some(password) = section.take("remote_password password") {
            remote["passwordSecret"] = json!({ "name": secret });
            translation.manifest.add_secret(&secret, &[("password", &password.value)]);
        }
    }
    let mut has_tls = section.take_if("bridge_tls_use_os_certs", true)?.is_some() || section.has("bridge_capath");
    let is_of_system =
        section.value("bridge_capath").is_some_and(|path| path.trim_end_matches('/') == SYSTEM_AUTHORITIES);
    if is_of_system && !section.has("bridge_cafile") {
        section.take("bridge_capath");
    }
    has_tls |= section.has("bridge_cafile");
    let authorities = certificates::authorities("bridge_", section, translation)?;
    if !authorities.is_empty() {
        remote["caSecret"] = json!({ "name": secret });
        translation.manifest.add_secret(&secret, &[("ca.crt", &authorities)]);
    }
    if let Some(pair) = section.take("bridge_certfile").zip(section.take("bridge_keyfile")) {
        let secret = format!("{secret}-tls");
        certificates::add_own(&secret, &pair, &authorities, translation)?;
        remote["certificateSecret"] = json!({ "name": secret });
        has_tls = true;
    }
    let address = section.take("address addresses").context("the connection has no address")?;
    let (host, port) =
        host_and_port(address.first_word()).with_context(|| address.invalid("write HOST or HOST:PORT"))?;
    if address.value.split_whitespace().nth(1).is_some_and(|word| !word.starts_with('#')) {
        translation.leave_out(&address, "all but its first address, since a bridge has one");
    }
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    if is_local && !translation.writes_folder() {
        translation.note(&address, "is on loopback, which is now the bridge's own pod: change the url");
    }
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    remote["url"] = json!(format!("{}://{host}:{port}", if has_tls { "mqtts" } else { "mqtt" }));
    Ok(remote)
}

/// Mosquitto takes an IPv6 address without brackets, and then needs the port.
fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) => (host.trim_matches(['[', ']']), port.parse().ok().filter(|port| *port > 0)?),
        None => (address, DEFAULT_PORT),
    };
    let is_name = !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    (is_name || host.parse::<Ipv6Addr>().is_ok()).then_some((host, port))
}

fn with_prefixes(mut mqtt: Value, stripped: &str, added: &str) -> Value {
    for (field, prefix) in [("stripPrefix", stripped), ("addPrefix", added)] {
        mqtt[field] = json!(Some(prefix).filter(|prefix| !prefix.is_empty()));
    }
    mqtt
}
