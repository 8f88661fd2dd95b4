//! The header `X-Forwarded-For`, by which an HTTP proxy names the address of a WebSocket client.
//!
//! Each proxy appends the address from which it got the request, so whatever stands left of the first untrusted address is the client's own
//! claim. Deliberately absent: `Forwarded`. A proxy passes on the header that it does not write, so only one of the two can be believed.

use std::net::{IpAddr, SocketAddr};

use httparse::Header;

use super::settings::Network;

/// An entry that a trusted proxy has written is no address.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NoAddress;

pub(super) fn is_trusted(proxies: &[Network], address: IpAddr) -> bool {
    proxies.iter().any(|network| network.contains(address))
}

/// The client of a request that came from a trusted proxy: the last address that is not of such a proxy, or else the first. Its port is 0
/// unless the header has one.
pub(super) fn client(headers: &[Header<'_>], proxies: &[Network]) -> Result<Option<SocketAddr>, NoAddress> {
    let lines = headers.iter().rev().filter(|header| header.name.eq_ignore_ascii_case("x-forwarded-for"));
    // As bytes: the client's part of a line need not be text.
    let entries = lines.flat_map(|header| header.value.rsplit(|byte| *byte == b',')).map(<[u8]>::trim_ascii);
    let mut client = None;
    for entry in entries.filter(|entry| !entry.is_empty()) {
        let address = std::str::from_utf8(entry).ok().and_then(parse).ok_or(NoAddress)?;
        client = Some(address);
        if !is_trusted(proxies, address.ip()) {
            break;
        }
    }
    Ok(client)
}

fn parse(entry: &str) -> Option<SocketAddr> {
    let bare = entry.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(entry);
    bare.parse().map(|ip| SocketAddr::new(ip, 0)).or_else(|_| entry.parse()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client_of(lines: &[&[u8]]) -> Result<String, NoAddress> {
        let headers: Vec<_> = lines.iter().map(|value| Header { name: "X-forwarded-FOR", value }).collect();
        let found = client(&headers, &[Network::parse("10.0.0.0/8").unwrap()])?;
        Ok(found.map(|address| address.to_string()).unwrap_or_default())
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_of_a_trusted_proxy() {
        let cases: [(&[&[u8]], &str); 9] = [
            (&[], ""),
            (&[b"192.0.2.7"], "192.0.2.7:0"),
            (&[b"198.51.100.1, 192.0.2.7 ,,10.0.0.2, ::ffff:10.0.0.3"], "192.0.2.7:0"),
            (&[b"198.51.100.1", b"192.0.2.7", b"10.0.0.2"], "192.0.2.7:0"),
            (&[b"198.51.100.1", b"\xff nonsense, 192.0.2.7:4242"], "192.0.2.7:4242"),
            (&[b"10.0.0.1, 10.0.0.2"], "10.0.0.1:0"),
            (&[b"2001:db8::7"], "[2001:db8::7]:0"),
            (&[b"[2001:db8::7]"], "[2001:db8::7]:0"),
            (&[b"[2001:db8::7]:4242"], "[2001:db8::7]:4242"),
        ];
        for (lines, expected) in cases {
            assert_eq!(client_of(lines), Ok(expected.to_owned()), "{lines:?}");
        }
    }

    #[test]
    fn what_a_trusted_proxy_has_written_must_be_an_address() {
        for line in ["unknown", "192.0.2.7, unknown, 10.0.0.2", "192.0.2.7, 192.0.2"] {
            assert_eq!(client_of(&[line.as_bytes()]), Err(NoAddress), "{line}");
        }
    }
}
