//! The proxies that the environment names, and the hosts that are reached without them.
//!
//! Platforms inject these variables into every container, often with an incomplete `NO_PROXY`. So hosts that are evidently inside the
//! machine, the cluster or a private network never go through a proxy.

use std::net::IpAddr;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Uri;
use hyper::header::HeaderValue;
use percent_encoding::percent_decode_str;

/// The proxies of this process.
pub(super) static PROXIES: LazyLock<Proxies> = LazyLock::new(|| Proxies::of(|name| std::env::var(name).ok()));

pub(super) struct Proxies {
    /// For `http://` addresses.
    pub http: Option<Proxy>,
    /// For `https://` addresses.
    pub https: Option<Proxy>,
    /// The entries of `NO_PROXY`, in lower case.
    exceptions: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Proxy {
    /// The variable that names it.
    pub variable: &'static str,
    /// Without credentials, so that it may be logged.
    pub address: Uri,
    /// The header `Proxy-Authorization`.
    pub authorization: Option<HeaderValue>,
}

impl Proxies {
    fn of(variable: impl Fn(&str) -> Option<String>) -> Proxies {
        let proxy = |names: [&'static str; 2]| {
            let is_set = |(_, value): &(&str, String)| !value.trim().is_empty();
            let (name, value) = names.into_iter().filter_map(|name| Some((name, variable(name)?))).find(is_set)?;
            let proxy = Proxy::parse(name, value.trim());
            if proxy.is_none() {
                // Without the value, which may have a password.
                tracing::warn!("{name} is ignored: write http://[USER:PASSWORD@]HOST:PORT, or the same with https://");
            }
            proxy
        };
        let listed = ["NO_PROXY", "no_proxy"].map(|name| variable(name).unwrap_or_default()).join(" ");
        Proxies {
            http: proxy(["HTTP_PROXY", "http_proxy"]),
            https: proxy(["HTTPS_PROXY", "https_proxy"]),
            exceptions: listed.replace(',', " ").split_whitespace().map(str::to_ascii_lowercase).collect(),
        }
    }

    /// Whether this address is reached without a proxy.
    pub(super) fn is_bypassed(&self, uri: &Uri) -> bool {
        let (host, port) = host_and_port(uri);
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let is_internal = match host.parse() {
            Ok(address) => is_private(address),
            Err(_) => {
                !host.contains('.')
                    || host.contains(".svc.cluster.")
                    || [".svc", ".local", ".localhost"].iter().any(|suffix| host.ends_with(suffix))
            }
        };
        is_internal || self.exceptions.iter().any(|entry| excepts(entry, &host, port))
    }
}

impl Proxy {
    fn parse(variable: &'static str, text: &str) -> Option<Proxy> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        let scheme = ["http", "https"].into_iter().find(|known| known.eq_ignore_ascii_case(scheme))?;
        let (credentials, host) = rest.rsplit_once('@').unwrap_or(("", rest));
        let address: Uri = format!("{scheme}://{host}").parse().ok()?;
        let mut authorization = None;
        if !credentials.is_empty() {
            let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
            let pair: Vec<u8> = percent_decode_str(user).chain(*b":").chain(percent_decode_str(password)).collect();
            let value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).ok()?;
            authorization.insert(value).set_sensitive(true);
        }
        Some(Proxy { variable, address, authorization })
    }
}

/// The host, without the brackets of IPv6, and the port.
pub(super) fn host_and_port(uri: &Uri) -> (&str, u16) {
    let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 });
    (uri.host().unwrap_or_default().trim_matches(['[', ']']), port)
}

/// Whether an address is not one of the internet.
pub(super) fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        // Some clusters take the addresses of their pods from 100.64.0.0/10 (RFC 6598).
        IpAddr::V4(address) if matches!(address.octets(), [100, 64..=127, ..]) => true,
        IpAddr::V4(address) => address.is_loopback() || address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local(),
    }
}

/// Whether an entry of `NO_PROXY` covers a host: `*`, a network, or an address or a domain with its subdomains, with or without a port.
fn excepts(entry: &str, host: &str, port: u16) -> bool {
    if let Some((network, length)) = entry.split_once('/') {
        let (differing, bits) = match (network.parse(), host.parse()) {
            (Ok(IpAddr::V4(network)), Ok(IpAddr::V4(host))) => (u128::from(network.to_bits() ^ host.to_bits()), 32),
            (Ok(IpAddr::V6(network)), Ok(IpAddr::V6(host))) => (network.to_bits() ^ host.to_bits(), 128),
            _ => return false,
        };
        let free_bits = length.parse().ok().and_then(|length| u32::checked_sub(bits, length));
        return free_bits.is_some_and(|free_bits| differing.checked_shr(free_bits).unwrap_or(0) == 0);
    }
    let name = match entry.rsplit_once(':') {
        Some((name, only)) if entry.parse::<IpAddr>().is_err() && only.parse() == Ok(port) => name,
        _ => entry,
    };
    let name = name.trim_start_matches('*').trim_matches(['.', '[', ']']);
    entry == "*" || host.strip_suffix(name).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxies(variables: &[(&str, &str)]) -> Proxies {
        Proxies::of(|name| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn a_proxy_is_read_as_people_write_it() {
        for (value, address, credentials) in [
            ("http://proxy:3128", "http://proxy:3128/", None),
            ("proxy:3128", "http://proxy:3128/", None),
            (" HTTPS://proxy/ ", "https://proxy/", None),
            ("http://corp%5Cann:p%40ss@proxy:3128/", "http://proxy:3128/", Some("corp\\ann:p@ss")),
            ("ann:p@s/s:@proxy:3128", "http://proxy:3128/", Some("ann:p@s/s:")),
            ("http://token@[::1]:3128", "http://[::1]:3128/", Some("token:")),
        ] {
            let Proxies { http, https, .. } = proxies(&[("HTTPS_PROXY", ""), ("https_proxy", value)]);
            let https = https.unwrap();
            assert!(http.is_none(), "{value}");
            assert_eq!(https.address.to_string(), address, "{value}");
            let expected = credentials.map(|pair| format!("Basic {}", STANDARD.encode(pair)));
            assert_eq!(https.authorization.map(|value| value.to_str().unwrap().to_owned()), expected, "{value}");
        }
        for value in ["socks5://proxy:1080", "http://", "two words"] {
            assert!(proxies(&[("HTTP_PROXY", value)]).http.is_none(), "{value}");
        }
    }

    #[test]
    fn internal_and_listed_hosts_bypass_the_proxy() {
        let proxies = proxies(&[
            ("NO_PROXY", "A.example, .b.example,*.c.example,d.example:8443,,"),
            ("no_proxy", "192.0.2.0/25 198.51.100.7 2001:db8:1::/48 2001:db8::7 [2001:db8::8]:443"),
        ]);
        let is_bypassed = |host: &str| proxies.is_bypassed(&format!("https://{host}/keys").parse().unwrap());
        let internal = "localhost 127.0.0.1 [::1] collector login.auth.svc login.auth.svc.cluster.local. 10.1.2.3 \
                        100.64.0.1 [fd00::1]";
        let listed = "a.example x.A.example b.example x.b.example x.c.example d.example:8443 192.0.2.127 198.51.100.7 \
                      [2001:db8:1::9] [2001:db8::7] [2001:db8::8]";
        internal.split(' ').chain(listed.split(' ')).for_each(|host| assert!(is_bypassed(host), "{host}"));
        let others = "xa.example a.example.org d.example login.svc.example 192.0.2.128 198.51.100.70 [2001:db8::8]:1";
        others.split(' ').for_each(|host| assert!(!is_bypassed(host), "{host}"));
        assert!(self::proxies(&[("no_proxy", "*")]).is_bypassed(&Uri::from_static("http://a.example")));
    }
}
