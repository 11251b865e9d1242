//! Addresses as numbers, and the arithmetic of a [`Range`].

use super::rows::Range;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// An address as a number.
pub fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(a) => u32::from(a).into(),
        IpAddr::V6(a) => a.into(),
    }
}

/// The address with this number, of the same kind as `like`.
pub fn address(like: IpAddr, number: u128) -> IpAddr {
    match like {
        IpAddr::V4(_) => Ipv4Addr::from(u32::try_from(number).unwrap_or(u32::MAX)).into(),
        IpAddr::V6(_) => Ipv6Addr::from(number).into(),
    }
}

impl Range {
    pub fn new(like: IpAddr, start: u128, end: u128) -> Range {
        Range { start: address(like, start), end: address(like, end) }
    }

    pub fn has(&self, a: IpAddr) -> bool {
        a.is_ipv4() == self.start.is_ipv4() && (number(self.start)..=number(self.end)).contains(&number(a))
    }

    /// How many there are.
    pub fn count(&self) -> u128 {
        (number(self.end) - number(self.start)).saturating_add(1)
    }
}
