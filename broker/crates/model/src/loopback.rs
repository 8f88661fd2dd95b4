//! Which hosts are this machine, where a password may travel in readable form.

use std::net::IpAddr;

/// Whether a host, as written in an address, is on loopback. No name is resolved.
pub fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_addresses_and_localhost_count() {
        for host in ["localhost", "LocalHost", "127.0.0.1", "127.8.0.2", "::1", "[::1]", "[::ffff:127.0.0.1]"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["", "db", "localhost.example", "127.0.0.1.example", "10.0.0.1", "[fd00::1]"] {
            assert!(!is_loopback(host), "{host}");
        }
    }
}
