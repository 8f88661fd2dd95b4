//! EMQX's listeners, with the four that it opens unasked. One that would admit more than it did is left out.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_runtime::pem;
use serde_json::{Value, json};

use super::placeholders::{OF_IDENTITY, is_set};
use super::tree::{self, COUNT, MILLISECONDS, Node};
use super::{Emqx, leftovers, proxies};
use crate::exposure;

/// EMQX's name of each kind of listener, ours, and its port.
const KINDS: [(&str, &str, &str); 4] =
    [("tcp", "mqtt", "1883"), ("ssl", "mqtts", "8883"), ("ws", "ws", "8083"), ("wss", "wss", "8084")];
// What the definition of `MqttBroker` accepts.
const LISTENERS_MAX: usize = 16;
const CONNECTIONS_MAX: u64 = 10_000_000;
const CONNECTIONS_PER_SECOND_MAX: u64 = 1_000_000;

const TLS_TUNING: &str = "ciphers client_renegotiation depth dhfile gc_after_handshake handshake_timeout hibernate_after honor_cipher_order \
    log_level ocsp reuse_sessions secure_renegotiate session_tickets user_lookup_fun cacerts partial_chain";

/// The listeners of the `MqttBroker`, and the one chain of authenticators that they have.
#[derive(Default)]
pub(super) struct Served {
    pub listeners: Vec<Value>,
    pub authenticators: Vec<Node>,
    /// The zones that the listeners use.
    pub zones: BTreeSet<String>,
    /// The section of each listener.
    places: Vec<Node>,
}

/// A listener that the broker can serve, unless it conflicts with another.
struct Candidate {
    rest: Node,
    listener: Value,
    chain: Vec<Node>,
    zone: String,
    /// EMQX opens it by default.
    is_unasked: bool,
}

pub(super) fn translate(root: &mut Node, emqx: &mut Emqx<'_>) -> Result<Served> {
    let global = root.take_filled("authentication").map(Node::into_items).unwrap_or_default();
    let mut candidates = Vec::new();
    for (own, kind, port) in KINDS {
        ensure!(
            root.get("listeners").is_none_or(Node::is_object),
            "write each listener as listeners.TYPE.NAME {{ … }}"
        );
        let mut section = root.section(&format!("listeners.{own}"));
        ensure!(
            section.is_object()
                && section.fields().all(|(_, one)| one.is_object() || one.is_disabled() || one.is_empty()),
            "{}:{}: write each listener as {}.NAME {{ bind = … }}",
            section.file.display(),
            section.line,
            section.key
        );
        let default = section.section("default");
        for mut rest in
            [default].into_iter().chain(section.fields().map(|(_, one)| one.clone())).filter(|one| !one.is_disabled())
        {
            let is_unasked = rest.is_empty();
            let zone = rest.get("zone").and_then(|zone| zone.text().ok()).unwrap_or("default").to_owned();
            match listener(&mut rest, (kind, port), &global, root, emqx) {
                Ok((listener, chain)) => candidates.push(Candidate { rest, listener, chain, zone, is_unasked }),
                Err(_) if is_unasked && has_tls(kind) && emqx.find("etc/certs/key.pem").is_none() => {
                    emqx.translation
                        .note(&rest, "is not opened: it is not configured, and has only EMQX's example certificate");
                }
                Err(why) => emqx.translation.leave_out(&rest, &format!("{why:#}")),
            }
        }
    }
    root.discard("mqtt.peer_cert_as_username");
    candidates.sort_by_key(|candidate| candidate.is_unasked);
    let mut served = Served::default();
    for candidate in candidates {
        serve(candidate, &mut served, emqx);
    }
    exposure::confine(&mut served.listeners, &served.places, false, &mut emqx.translation);
    Ok(served)
}

fn serve(Candidate { rest, listener, chain, zone, is_unasked }: Candidate, served: &mut Served, emqx: &mut Emqx<'_>) {
    let is_same = chain.iter().map(Node::plain).eq(served.authenticators.iter().map(Node::plain));
    let translation = &mut emqx.translation;
    if served.listeners.iter().any(|one| one["port"] == listener["port"]) {
        return match is_unasked {
            true => translation.note(&rest, "is not opened: another listener has its port"),
            false => translation.leave_out(&rest, "an earlier listener has the same port"),
        };
    } else if !(is_same || chain.is_empty() || served.authenticators.is_empty()) {
        let why = "its authenticators differ from another listener's, and a broker has one list; merge them";
        return translation.leave_out(&rest, why);
    } else if served.listeners.len() == LISTENERS_MAX {
        return translation.leave_out(&rest, "an MqttBroker has at most 16 listeners");
    }
    let port = &listener["port"];
    if listener["allowAnonymous"] == true {
        translation.note(&rest, &format!("has no authenticator, so port {port} admits clients without a login"));
    } else if is_unasked {
        translation.note(&rest, &format!("is not configured, but EMQX opens port {port}, and so does the broker"));
    }
    leftovers::name(&rest, emqx);
    served.listeners.push(listener);
    served.places.push(rest);
    served.zones.insert(zone);
    if served.authenticators.is_empty() {
        served.authenticators = chain;
    }
}

/// The listener, and the authenticators that it asks.
fn listener(
    rest: &mut Node,
    (kind, port): (&str, &str),
    global: &[Node],
    root: &Node,
    emqx: &mut Emqx<'_>,
) -> Result<(Value, Vec<Node>)> {
    check_restrictions(rest, root)?;
    let checks = rest.choice("enable_authn", "true false quick_deny_anonymous")?;
    let own = rest.take_filled("authentication").map(Node::into_items).filter(|own| !own.iter().all(Node::is_disabled));
    let mut chain = own.unwrap_or_else(|| global.to_vec());
    chain.retain(|one| checks != "false" && !one.is_disabled());
    ensure!(
        checks != "quick_deny_anonymous" || !chain.is_empty(),
        "it demands a user name that nothing checks; add an authenticator"
    );
    let is_open = chain.is_empty() && !emqx.admits_nobody && (checks == "false" || !emqx.is_hardened());

    let (host, port) =
        address(rest.text_or("bind", port).text()?).context("write its `bind` as PORT or \"ADDRESS:PORT\"")?;
    let host = host.map(|host| host.to_string()).or(emqx.is_hardened().then(|| "127.0.0.1".to_owned()));
    let name = format!("{kind}-{port}");
    let mut listener = json!({ "name": name, "type": kind, "host": host, "port": port, "allowAnonymous": is_open });
    if has_tls(kind) {
        listener["tls"] = tls(rest.section("ssl_options"), &name, emqx)?;
    }
    let has_proxy = rest.flag("proxy_protocol", false)?;
    if is_set(root, "peer_cert_as_username") && (has_proxy || listener["tls"]["clientCA"].is_object()) {
        ensure!(
            root.has("mqtt.peer_cert_as_username", "cn") && !has_proxy,
            "only the common name of a certificate that the broker sees names a user"
        );
        ensure!(
            is_open,
            "users of certificates are not asked for a login here; set enable_authn = false if the certificate is enough"
        );
        listener["tls"]["userFrom"] = json!("CommonName");
    }
    if has_proxy {
        listener["proxyProtocol"] = json!({ "from": ["::/0"] });
        let what = "believes every PROXY header, as EMQX does; narrow that to the addresses of your load balancers";
        emqx.translation.note(rest, what);
    }
    if kind.starts_with("ws") {
        web_socket(rest, &mut listener, emqx)?;
        // With the PROXY protocol, EMQX reads no header.
        if !has_proxy {
            listener["trustedProxies"] = proxies::of_listener(rest, emqx)?;
        }
    }
    let connections = rest.text_or("max_connections", "infinity").amount(COUNT)?;
    listener["connectionsMax"] = json!((connections <= CONNECTIONS_MAX).then_some(connections.max(1)));
    let rate = per_second(rest.text_or("max_conn_rate", "infinity").text()?)
        .context("write its `max_conn_rate` like \"1000/s\"")?;
    listener["connectionsPerSecond"] = json!((rate <= CONNECTIONS_PER_SECOND_MAX).then_some(rate.max(1)));
    Ok((listener, chain))
}

fn has_tls(kind: &str) -> bool {
    kind == "mqtts" || kind == "wss"
}

fn check_restrictions(rest: &mut Node, root: &Node) -> Result<()> {
    rest.flag("enable", true)?;
    rest.flag("enabled", true)?;
    ensure!(
        rest.take_filled("mountpoint").is_none(),
        "there is no mountpoint, and without it the clients would reach other topics"
    );
    let rules = rest.section("access_rules").into_items();
    let host = rest.get("bind").and_then(|bind| address(bind.text().ok()?)?.0);
    let allows_all =
        |rule: &str| rule == "allow all" || rule == "allow 0.0.0.0/0" && host.is_none_or(|host| host.is_ipv4());
    ensure!(
        rules.iter().all(|rule| rule.text().is_ok_and(|text| allows_all(text.trim()))),
        "there are no access_rules; remove them, and use listeners[].from or a firewall"
    );
    let zone = root.get(&format!("zones.{}", rest.text_or("zone", "default").text()?));
    let setting = |section: &Node, key: &str| section.get(&format!("mqtt.{key}")).map(Node::plain);
    let differs = |zone: &Node, key: &str| {
        (is_set(zone, key) || is_set(root, key))
            && setting(zone, key).is_some_and(|own| Some(own) != setting(root, key))
    };
    if let Some(key) = OF_IDENTITY.iter().find(|key| zone.is_some_and(|zone| differs(zone, key))) {
        bail!("its zone has a mqtt.{key} of its own, and there are no zones");
    }
    // EMQX has none of these here, but whoever wrote one has meant to restrict clients.
    let keys = ["authorization", "verify", "fail_if_no_peer_cert", "ssl"];
    let misplaced = keys.iter().chain(&OF_IDENTITY).find_map(|key| rest.get(key));
    misplaced.map_or(Ok(()), |one| bail!("`{}` has no equivalent, and may restrict clients", one.key))
}

fn tls(mut options: Node, name: &str, emqx: &mut Emqx<'_>) -> Result<Value> {
    ensure!(options.take_filled("password").is_none(), "its key has a password; remove that with `openssl pkey`");
    let [certificate, key, authority] = [("certfile", "cert"), ("keyfile", "key"), ("cacertfile", "cacert")]
        .map(|(key, file)| options.text_or(key, &format!("${{EMQX_ETC_DIR}}/certs/{file}.pem")));
    let mut texts = (emqx.pem(&certificate)?, emqx.pem(&key)?);
    // EMQX completes its chain from the authorities, of which it ships an example.
    let is_example = authority.text()?.ends_with("}/certs/cacert.pem") && emqx.find(authority.text()?).is_none();
    if !is_example && !authority.is_empty() {
        texts.0 = pem::chains::with_issuers(&texts.0, &emqx.pem(&authority)?);
    }
    if let Some((certificate, key)) = emqx.find(certificate.text()?).zip(emqx.find(key.text()?)) {
        pem::certified_key(&certificate, &key)?;
    }
    let stem = format!("{}-{name}", emqx.translation.manifest.broker());
    let (own, of_clients) = (format!("{stem}-tls"), format!("{stem}-clients"));
    ensure!(!emqx.translation.manifest.secrets.contains_key(&own), "an earlier listener has the same port");
    let mut tls = json!({ "secretName": own });
    let is_required = options.flag("fail_if_no_peer_cert", false)?;
    let checks_revocation = options.flag("enable_crl_check", false)?;
    if options.choice("verify", "verify_none verify_peer")? == "verify_peer" {
        ensure!(
            !checks_revocation,
            "the broker fetches no revocation lists; remove enable_crl_check, and give it the lists as files"
        );
        ensure!(
            !options.has("partial_chain", "true cacert_from_cacertfile two_cacerts_from_cacertfile"),
            "there is no partial_chain"
        );
        ensure!(
            !options.has("depth", "0"),
            "there is no depth, so it would accept the clients of intermediate authorities"
        );
        let authority = emqx.pem(&authority)?;
        emqx.translation.manifest.add_secret(&of_clients, &[("ca.crt", &authority)]);
        tls["clientCA"] = json!({ "secretName": of_clients });
        tls["clientCertificates"] = json!(if is_required { "Required" } else { "Optional" });
    }
    if let Some(versions) = options.take_filled("versions") {
        let listed = versions.plain().to_string();
        tls["minVersion"] = json!((listed.contains("tlsv1.3") && !listed.contains("tlsv1.2")).then_some("TLSv1.3"));
        if listed.replace("tlsv1.3", "").replace("tlsv1.2", "").contains("tlsv1") {
            emqx.translation.leave_out(&versions, "those before TLS 1.2");
        }
    }
    let ciphers = options.section("ciphers").plain().to_string();
    let mut ciphers = ciphers.split(',');
    ensure!(!ciphers.all(|cipher| cipher.contains("PSK")), "there is no TLS with pre-shared keys; use certificates");
    options.discard(TLS_TUNING);
    options.finish()?;
    emqx.translation.manifest.add_secret(&own, &[("tls.crt", &texts.0), ("tls.key", &texts.1)]);
    Ok(tls)
}

fn web_socket(rest: &mut Node, listener: &mut Value, emqx: &mut Emqx<'_>) -> Result<()> {
    let path = rest.text_or("websocket.mqtt_path", "/mqtt");
    ensure!(path.text()?.starts_with('/'), "begin its mqtt_path with a slash");
    if !path.is("/mqtt /") && !emqx.translation.writes_folder() {
        emqx.translation.leave_out(&path, "the paths of an MqttBroker are /mqtt and /");
    }
    // `[...]` stands for any further levels.
    listener["path"] = json!(Some(path.text()?).filter(|path| !path.contains('[')));
    let origins =
        rest.text_or("websocket.check_origins", "http://localhost:18083, http://127.0.0.1:18083").into_items();
    let may_lack_origin = rest.flag("websocket.allow_origin_absence", true)?;
    if rest.flag("websocket.check_origin_enable", false)? {
        let origins = origins.iter().map(Node::text).collect::<Result<Vec<_>>>()?.join(",");
        ensure!(
            may_lack_origin && !origins.is_empty(),
            "a listener needs an origin to allow, and admits clients that send none"
        );
        listener["origins"] = origins.split(',').map(str::trim).collect();
    }
    Ok(())
}

fn address(bind: &str) -> Option<(Option<IpAddr>, u16)> {
    let (host, port) = bind.trim().rsplit_once(':').unwrap_or(("", bind.trim()));
    let host = match host.trim_matches(['[', ']']) {
        "" => None,
        "localhost" => Some([127, 0, 0, 1].into()),
        host => Some(host.parse().ok()?),
    };
    Some((host, port.parse().ok().filter(|port| *port > 0)?))
}

/// A rate such as `100/s` or `500/10s`.
fn per_second(rate: &str) -> Option<u64> {
    let (count, period) = rate.split_once('/').unwrap_or((rate, "s"));
    let period = tree::amount(period, MILLISECONDS).or_else(|| tree::amount(&format!("1{period}"), MILLISECONDS))?;
    tree::amount(count, COUNT)?.saturating_mul(1000).checked_div(period)
}
