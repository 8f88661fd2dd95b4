//! The addresses on which the broker listens.

use std::net::{SocketAddr, ToSocketAddrs as _};

use mqtt_frontend::listener::settings::{
    ALL_ORIGINS, CertificateFiles, ClientCertificates, LOCAL_ORIGINS, Listen, ListenTls, Network, TlsVersion, UserFrom,
};
use mqtt_runtime::rate::SendRate;

use super::error::ConfigError;
use super::{file, proxies};

const URL_REMEDY: &str = "write mqtt://HOST:PORT, mqtts://HOST:PORT, ws://HOST:PORT/PATH or wss://HOST:PORT/PATH";
const CERTIFICATE_REMEDY: &str =
    "give a certificate: tls: {certificates: [{cert_file: F, key_file: F}]} (or --tls-cert and --tls-key)";

/// What the rest of the configuration says about all listeners.
#[derive(Clone, Copy)]
pub(super) struct Shared<'c> {
    pub has_users: bool,
    /// For the listeners without a list of their own.
    pub trusted_proxies: &'c [Network],
}

/// The listener of a `--listen` flag. `anonymous` is the flag `--allow-anonymous`.
pub(super) fn from_flag(
    url: &str,
    tls: Option<CertificateFiles>,
    anonymous: bool,
    shared: Shared<'_>,
) -> Result<Listen, ConfigError> {
    let is_encrypted = url.starts_with("mqtts:") || url.starts_with("wss:");
    let tls = tls.filter(|_| is_encrypted);
    let tls = tls.map(|files| file::ListenerTls { certificates: vec![files], ..file::ListenerTls::default() });
    let allow_anonymous = anonymous.then_some(true);
    let asked = file::Listener { url: url.to_owned(), allow_anonymous, tls, ..file::Listener::default() };
    settings("--listen", "--listen", asked, shared)
}

/// The listener at `place` in the configuration file.
pub(super) fn from_file(place: &str, asked: file::Listener, shared: Shared<'_>) -> Result<Listen, ConfigError> {
    settings(place, &format!("{place}.url"), asked, shared)
}

fn settings(place: &str, key: &str, asked: file::Listener, shared: Shared<'_>) -> Result<Listen, ConfigError> {
    let url = asked.url.as_str();
    let refuse = |remedy: &str| Err(ConfigError::value(key, url, remedy));
    let Some((scheme, rest)) = url.split_once("://") else { return refuse(URL_REMEDY) };
    let (is_encrypted, is_web) = match scheme {
        "mqtt" => (false, false),
        "mqtts" => (true, false),
        "ws" => (false, true),
        "wss" => (true, true),
        _ => return refuse(URL_REMEDY),
    };
    let (address, path) = match rest.find('/').filter(|_| is_web) {
        Some(slash) => rest.split_at(slash),
        None => (rest, ""),
    };
    if path.contains(['?', '#']) || path.contains(char::is_whitespace) {
        return refuse("the path must not contain '?', '#' or white space");
    }
    let addresses = socket_addresses(key, address).map_err(|error| error.about(url))?;
    let tls = match (is_encrypted, asked.tls) {
        (true, Some(tls)) => Some(tls_settings(&format!("{place}.tls"), tls)?),
        (false, None) => None,
        (true, None) => return refuse(CERTIFICATE_REMEDY),
        (false, Some(_)) => return refuse("tls is given, but the URL is not mqtts:// or wss://"),
    };
    let is_local = addresses.iter().all(|address| address.ip().is_loopback());
    let anonymous = asked.allow_anonymous.unwrap_or(is_local && !shared.has_users);
    let certified = tls.as_ref().is_some_and(|tls| tls.user_from != UserFrom::Nothing);
    if !anonymous && !shared.has_users && !certified {
        return refuse(
            "there are no users, so no client could connect: set MQTT_BROKER_USER and MQTT_BROKER_PASSWORD, or give --password-file, \
             or client certificates with tls.user_from, or listen on loopback; to accept every client that reaches this address, set \
             --allow-anonymous (or MQTT_BROKER_ALLOW_ANONYMOUS=true, or allow_anonymous: true of the listener)",
        );
    }
    let rate = asked.connections_per_second.map(|rate| match u32::try_from(rate) {
        Ok(rate @ 1..=1_000_000) => Ok(rate),
        _ => {
            let key = format!("{place}.connections_per_second");
            Err(ConfigError::value(&key, rate, "choose from 1 to 1000000, or leave it out for no limit"))
        }
    });
    let limit = |name: &str, limit: Option<u64>| match limit {
        Some(0) => {
            let key = format!("{place}.{name}");
            Err(ConfigError::value(&key, 0, "choose at least 1, or leave it out for no limit"))
        }
        limit => Ok(limit),
    };
    let send_rate = SendRate {
        messages_per_second: limit("messages_per_second", asked.messages_per_second)?,
        bytes_per_second: limit("bytes_per_second", asked.bytes_per_second)?,
    };
    let proxy_protocol = asked.proxy_protocol.unwrap_or_default();
    let key = format!("{place}.proxy_protocol_from");
    if asked.proxy_protocol_from.is_some() && !proxy_protocol {
        return Err(ConfigError::value(&key, "set", "it needs proxy_protocol: true"));
    }
    let parse =
        |listed: Vec<String>| listed.iter().map(|text| proxies::network(&key, text)).collect::<Result<Vec<_>, _>>();
    let networks = asked.proxy_protocol_from.map(parse);
    if let Some(origins) = &asked.origins {
        let key = format!("{place}.origins");
        if !is_web {
            return Err(ConfigError::value(&key, "set", "only ws:// and wss:// listeners have origins"));
        }
        let is_origin = |text: &&String| {
            let host = text.split_once("://").map(|(_, host)| host);
            host.map_or(![LOCAL_ORIGINS, ALL_ORIGINS].contains(&text.as_str()), |host| {
                host.is_empty() || host.contains(['/', '*'])
            })
        };
        if let Some(bad) = origins.iter().find(is_origin) {
            let remedy =
                "write it as browsers do: https://HOST, or https://HOST:PORT; or write localhost, or '*' for all";
            return Err(ConfigError::value(&key, format!("{bad:?}"), remedy));
        }
    }
    Ok(Listen {
        url: asked.url.clone(),
        addresses,
        anonymous,
        proxy_protocol,
        proxy_protocol_from: networks.transpose()?,
        trusted_proxies: match &asked.trusted_proxies {
            Some(listed) => proxies::of_listener(place, is_web, listed)?,
            None => shared.trusted_proxies.to_vec(),
        },
        // Without a login, any page that a browser of this machine opens could connect.
        origins: asked.origins.or_else(|| (is_web && is_local && anonymous).then(|| vec![LOCAL_ORIGINS.to_owned()])),
        connections_max: limit("connections_max", asked.connections_max)?,
        connections_per_second: rate.transpose()?,
        rate: send_rate,
        tls,
        web_path: is_web.then(|| path.to_owned()),
    })
}

fn tls_settings(place: &str, asked: file::ListenerTls) -> Result<ListenTls, ConfigError> {
    let refuse =
        |key: &str, value: &str, remedy: &str| Err(ConfigError::value(&format!("{place}.{key}"), value, remedy));
    if asked.certificates.is_empty() {
        return refuse("certificates", "[]", "give at least one: {cert_file: F, key_file: F}");
    }
    let min_version = match asked.min_version.as_deref() {
        None | Some("1.2") => TlsVersion::V1_2,
        Some("1.3") => TlsVersion::V1_3,
        Some(other) => return refuse("min_version", other, "choose \"1.2\" or \"1.3\""),
    };
    let client_certificates = match asked.client_certificates.as_deref() {
        None | Some("required") => ClientCertificates::Required,
        Some("optional") => ClientCertificates::Optional,
        Some(other) => return refuse("client_certificates", other, "choose required or optional"),
    };
    let user_from = match asked.user_from.as_deref() {
        None | Some("none") => UserFrom::Nothing,
        Some("cn") => UserFrom::CommonName,
        Some("san") => UserFrom::AlternativeName,
        Some(other) => return refuse("user_from", other, "choose cn, san or none"),
    };
    let dependent = [
        ("user_from", user_from != UserFrom::Nothing),
        ("client_certificates", asked.client_certificates.is_some()),
        ("crl_file", asked.crl_file.is_some()),
    ];
    if let Some((key, _)) = dependent.into_iter().find(|(_, is_set)| *is_set && asked.client_ca_file.is_none()) {
        let remedy = "needs client_ca_file, without which clients are not asked for certificates: give it";
        return refuse(key, "set", remedy);
    }
    Ok(ListenTls {
        certificates: asked.certificates,
        min_version,
        client_ca_file: asked.client_ca_file,
        crl_file: asked.crl_file,
        client_certificates,
        user_from,
    })
}

/// Resolves the addresses of a local host with a port. At least one.
pub(super) fn socket_addresses(key: &str, text: &str) -> Result<Vec<SocketAddr>, ConfigError> {
    host_and_port(key, text)?;
    let mut addresses: Vec<SocketAddr> = Vec::new();
    for address in text.to_socket_addrs().into_iter().flatten() {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    match addresses.is_empty() {
        true => Err(ConfigError::value(key, text, "cannot resolve the host: write an IP address")),
        false => Ok(addresses),
    }
}

/// The first of these addresses.
pub(super) fn socket_address(key: &str, text: &str) -> Result<SocketAddr, ConfigError> {
    socket_addresses(key, text).map(|addresses| addresses[0])
}

/// Checks that `text` is `HOST:PORT`, without resolving the host.
pub(super) fn host_and_port(key: &str, text: &str) -> Result<(), ConfigError> {
    let is_host = |host: &str| !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || "/@".contains(c));
    let port = text.rsplit_once(':').filter(|(host, _)| is_host(host)).map(|(_, port)| port.parse::<u16>());
    match port {
        Some(Ok(_)) => Ok(()),
        Some(Err(_)) => Err(ConfigError::value(key, text, "the port must be a number from 0 to 65535")),
        None => Err(ConfigError::value(key, text, "write HOST:PORT")),
    }
}

/// Checks that other nodes can use this address, unlike `0.0.0.0`.
pub(super) fn reachable(key: &str, text: &str) -> Result<(), ConfigError> {
    host_and_port(key, text)?;
    let address = text.parse::<SocketAddr>();
    if address.is_ok_and(|address| address.ip().is_unspecified()) || text.ends_with(":0") {
        let remedy = "the other nodes cannot reach this address: write the HOST:PORT at which they reach this node";
        return Err(ConfigError::value(key, text, remedy));
    }
    Ok(())
}
