//! Ranges of IP addresses in CIDR notation.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// A range of IP addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Network {
    /// The common bits, followed by zeros. IPv4 is stored as mapped IPv6.
    bits: u128,
    /// Number of common bits, out of 128.
    length: u32,
}

impl Network {
    /// Parses an address or `ADDRESS/LENGTH`.
    pub fn parse(text: &str) -> Option<Network> {
        let (address, length) = match text.split_once('/') {
            None => (text, None),
            Some((address, length)) => (address, Some(length.parse::<u32>().ok()?)),
        };
        let (bits, own) = match address.parse::<IpAddr>().ok()? {
            IpAddr::V4(address) => (address.to_ipv6_mapped().to_bits(), 32),
            IpAddr::V6(address) => (address.to_bits(), 128),
        };
        let length = length.unwrap_or(own);
        (length <= own).then(|| Network::of(bits, length + 128 - own))
    }

    fn of(bits: u128, length: u32) -> Network {
        let mask = u128::MAX.checked_shl(128 - length).unwrap_or(0);
        Network { bits: bits & mask, length }
    }

    /// Whether the range has all addresses of IPv4, or all of both families.
    pub fn is_unrestricted(&self) -> bool {
        self.length <= 128 - 32 && self.contains(Ipv4Addr::UNSPECIFIED.into())
    }

    /// Whether the range contains an address.
    pub fn contains(&self, address: IpAddr) -> bool {
        Network::around(address, self.length) == *self
    }

    /// Whether it contains an address of its own family: `::/0` has no address of IPv4 here.
    pub fn has_in_family(&self, address: IpAddr) -> bool {
        self.contains(address) && self.first().is_ipv4() == address.to_canonical().is_ipv4()
    }

    /// The range of an address with so many common bits, out of 128.
    pub(super) fn around(address: IpAddr, length: u32) -> Network {
        let bits = match address {
            IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
            IpAddr::V6(address) => address.to_bits(),
        };
        Network::of(bits, length)
    }

    pub(super) fn length(self) -> u32 {
        self.length
    }

    fn first(self) -> IpAddr {
        Ipv6Addr::from_bits(self.bits).to_canonical()
    }
}

/// The one way to write it: the first address, and the length unless that is the only address.
impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.first(), self.length) {
            (address, 128) => write!(f, "{address}"),
            (IpAddr::V4(address), length) => write!(f, "{address}/{}", length - (128 - 32)),
            (address, length) => write!(f, "{address}/{length}"),
        }
    }
}
