//! The proxies that the environment names, and the hosts that are reached without them.
//!
//! Platforms inject these variables into every container, often with an incomplete `NO_PROXY`. So hosts that are evidently inside the
//! machine, the cluster or a private network never go through a proxy.

use std::net::IpAddr;
use std::sync::LazyLock;

use anyhow::{Result, ensure};
use hyper::Uri;
use hyper::http::uri::Authority;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

/// The proxies of this process.
pub(super) static PROXIES: LazyLock<Proxies> = LazyLock::new(|| Proxies::of(|name| std::env::var(name).ok()));

pub(super) struct Proxies {
    /// For `http://` addresses.
    http: Option<Variable>,
    /// For `https://` addresses.
    https: Option<Variable>,
}

struct Variable {
    name: &'static str,
    /// Whether its value is the address of an HTTP proxy.
    is_usable: bool,
    /// Without a usable value, it only tells which hosts need a proxy.
    matcher: Matcher,
}

pub(super) struct Proxy {
    variable: &'static str,
    pub intercept: Intercept,
}

impl Proxies {
    /// `Matcher::from_env` would also obey `ALL_PROXY`, and connect directly where it cannot read a value.
    pub(super) fn of(read: impl Fn(&str) -> Option<String>) -> Proxies {
        let listed = ["NO_PROXY", "no_proxy"].map(|name| read(name).unwrap_or_default()).join(",");
        // Other programs take spaces, `*.DOMAIN` and ports in the list that they share with this one.
        let listed = listed.replace(char::is_whitespace, ",").replace("*.", ".");
        let listed = Vec::from_iter(listed.split(',').map(without_port)).join(",");
        let variable = |name: &'static str| {
            let value = read(name).filter(|value| !value.trim().is_empty())?;
            let is_usable = is_usable(value.trim());
            let address = if is_usable { value.trim() } else { "http://unusable.invalid" };
            Some(Variable { name, is_usable, matcher: Matcher::builder().all(address).no(&listed).build_lossy() })
        };
        Proxies {
            http: ["HTTP_PROXY", "http_proxy"].into_iter().find_map(variable),
            https: ["HTTPS_PROXY", "https_proxy"].into_iter().find_map(variable),
        }
    }

    /// The proxy for this address; `None` if it is reached directly. Fails if the proxy that it needs cannot be used.
    pub(super) fn find(&self, uri: &Uri) -> Result<Option<Proxy>> {
        let variable = if uri.scheme_str() == Some("https") { &self.https } else { &self.http };
        let Some(variable) = variable.as_ref().filter(|_| !is_internal(uri)) else { return Ok(None) };
        let Some(intercept) = variable.matcher.intercept(uri) else { return Ok(None) };
        ensure!(variable.is_usable, unusable(variable.name));
        Ok(Some(Proxy { variable: variable.name, intercept }))
    }

    /// What is wrong with each variable that cannot be used.
    pub(super) fn warnings(&self) -> Vec<String> {
        let variables = self.http.iter().chain(&self.https);
        variables.filter(|variable| !variable.is_usable).map(|variable| unusable(variable.name)).collect()
    }
}

impl Proxy {
    /// The context of an error on the way through it.
    pub(super) fn failure(&self) -> String {
        let host = self.intercept.uri().host().unwrap_or_default();
        format!("through the proxy {host} of {} (NO_PROXY lists hosts that need none)", self.variable)
    }
}

fn is_usable(value: &str) -> bool {
    let any_server = Uri::from_static("http://server.example");
    let matcher = Matcher::builder().all(value).build_strict().ok();
    let Some(intercept) = matcher.and_then(|matcher| matcher.intercept(&any_server)) else { return false };
    let (scheme, host) = (intercept.uri().scheme_str(), intercept.uri().authority());
    // The library takes a part of a password with a bare `@` or `/` for the host.
    let after_password = value.rsplit('@').next().unwrap_or_default();
    matches!(scheme, Some("http" | "https")) && host.is_some_and(|host| after_password.contains(host.as_str()))
}

/// Without the value, which may have a password.
fn unusable(variable: &str) -> String {
    format!(
        "{variable} is not the address of an HTTP proxy, so requests to outside hosts fail unless NO_PROXY lists them; write \
         http://[USER:PASSWORD@]HOST:PORT or the same with https://, with percent-encoding in USER and PASSWORD"
    )
}

/// The library would ignore an entry with a port, and send the requests for that host to the proxy.
fn without_port(entry: &str) -> String {
    match entry.parse::<Authority>() {
        Ok(authority) if authority.port().is_some() => authority.host().trim_matches(['[', ']']).to_owned(),
        _ => entry.to_owned(),
    }
}

fn is_internal(uri: &Uri) -> bool {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    match host.parse() {
        Ok(address) => is_private(address),
        Err(_) => {
            !host.contains('.')
                || host.contains(".svc.cluster.")
                || [".svc", ".local", ".localhost"].iter().any(|suffix| host.ends_with(suffix))
        }
    }
}

/// Whether an address is not one of the internet.
fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        // Some clusters take the addresses of their pods from 100.64.0.0/10 (RFC 6598).
        IpAddr::V4(address) if matches!(address.octets(), [100, 64..=127, ..]) => true,
        IpAddr::V4(address) => address.is_loopback() || address.is_private() || address.is_link_local(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    fn proxies(variables: &[(&str, &str)]) -> Proxies {
        Proxies::of(|name| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn a_proxy_is_read_as_people_write_it() {
        let [plain, secure] = ["http://a.example", "https://a.example"].map(Uri::from_static);
        for (value, address, credentials) in [
            ("http://proxy:3128", "http://proxy:3128/", None),
            ("proxy:3128", "http://proxy:3128/", None),
            (" HTTPS://proxy/ ", "https://proxy/", None),
            ("http://corp%5Cann:p%40ss@proxy:3128/", "http://proxy:3128/", Some("corp\\ann:p@ss")),
            ("ann:p%40s%2Fs%3A@proxy:3128", "http://proxy:3128/", Some("ann:p@s/s:")),
            ("http://token@[::1]:3128", "http://[::1]:3128/", Some("token:")),
        ] {
            let proxies = proxies(&[("HTTPS_PROXY", ""), ("https_proxy", value), ("ALL_PROXY", value)]);
            let https = proxies.find(&secure).unwrap().unwrap().intercept;
            assert!(proxies.find(&plain).unwrap().is_none(), "{value}");
            assert_eq!(https.uri().to_string(), address, "{value}");
            let expected = credentials.map(|pair| format!("Basic {}", STANDARD.encode(pair)));
            assert_eq!(https.basic_auth().map(|value| value.to_str().unwrap().to_owned()), expected, "{value}");
        }
    }

    #[test]
    fn a_proxy_that_cannot_be_used_fails_only_the_requests_that_need_it() {
        for value in [
            "socks5://proxy:1080",
            "http://",
            "two words",
            "http://ann:hid@den@proxy",
            "ann:hid/den@proxy",
            "http://ann:hid/den@proxy:3128",
        ] {
            let proxies = proxies(&[("HTTP_PROXY", value), ("NO_PROXY", "b.example")]);
            let find = |uri| proxies.find(&Uri::from_static(uri)).map(|proxy| proxy.is_some());
            let error = find("http://a.example").expect_err(value).to_string();
            assert!(error.starts_with("HTTP_PROXY is not") && !error.contains("den"), "{error}");
            assert_eq!(proxies.warnings(), [error]);
            assert!(!find("https://a.example").unwrap() && !find("http://10.1.2.3").unwrap(), "{value}");
            assert!(!find("http://b.example").unwrap(), "{value}");
            let for_none = self::proxies(&[("HTTP_PROXY", value), ("NO_PROXY", "*")]);
            assert!(for_none.find(&Uri::from_static("http://a.example")).unwrap().is_none(), "{value}");
        }
    }

    #[test]
    fn internal_and_listed_hosts_bypass_the_proxy() {
        let proxies = proxies(&[
            ("HTTPS_PROXY", "proxy:3128"),
            ("NO_PROXY", "A.example, .b.example,*.c.example,d.example:8443,,"),
            ("no_proxy", "192.0.2.0/25 198.51.100.7 2001:db8:1::/48 2001:db8::7 [2001:db8::8]:443"),
        ]);
        let is_bypassed =
            |host: &str| proxies.find(&format!("https://{host}/keys").parse().unwrap()).unwrap().is_none();
        let internal = "localhost 127.0.0.1 [::1] collector login.auth.svc login.auth.svc.cluster.local. 10.1.2.3 \
                        100.64.0.1 [fd00::1]";
        let listed = "a.example x.A.example b.example x.b.example x.c.example 192.0.2.127 198.51.100.7 \
                      [2001:db8:1::9] [2001:db8::7] [2001:db8::8] d.example:8443 d.example";
        internal.split(' ').chain(listed.split(' ')).for_each(|host| assert!(is_bypassed(host), "{host}"));
        let others = "xa.example a.example.org login.svc.example 192.0.2.128 198.51.100.70 [2001:db8::9]";
        others.split(' ').for_each(|host| assert!(!is_bypassed(host), "{host}"));
        let for_none = self::proxies(&[("http_proxy", "proxy:3128"), ("no_proxy", "*")]);
        assert!(for_none.find(&Uri::from_static("http://a.example")).unwrap().is_none());
    }
}
