//! The address of a client.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// The address of a client, in 18 bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ClientAddress {
    /// The IP address; IPv4 is stored as a mapped IPv6 address (RFC 4291, section 2.5.5.2).
    ip: Ipv6Addr,
    /// As bytes, so that the address needs no padding in a connection.
    port: [u8; 2],
}

impl ClientAddress {
    /// The IP address; mapped IPv4 addresses are returned as IPv4.
    pub fn ip(self) -> IpAddr {
        self.ip.to_canonical()
    }
}

pub(crate) fn socket_address(address: ClientAddress) -> SocketAddr {
    SocketAddr::new(address.ip(), u16::from_ne_bytes(address.port))
}

impl From<SocketAddr> for ClientAddress {
    fn from(address: SocketAddr) -> ClientAddress {
        let ip = match address.ip() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        ClientAddress { ip, port: address.port().to_ne_bytes() }
    }
}

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        socket_address(*self).fmt(f)
    }
}

impl fmt::Debug for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientAddress").field("ip", &self.ip).field("port", &u16::from_ne_bytes(self.port)).finish()
    }
}
