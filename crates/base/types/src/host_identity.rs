//! [`HostIdentity`]: names all guests of one compute host, so that one blocklist entry can fence them.
//!
//! A guest logs in as `client.USER.host-1234abcd`, with the key of `client.USER`. Our monitors put the
//! identity into the global id that they give it. Each request and each stored watch has that id, so an OSD
//! needs no further field to refuse them. From storage level 5 on.

use crate::{AddrType, EntityAddr, EntityName, EntityType};
use core::fmt;
use core::net::{IpAddr, Ipv6Addr, SocketAddr};

/// Stands between the user and the identity in the name of a login.
const SEPARATOR: &str = ".host-";
const BITS: u32 = 30;
const MASK: u32 = (1 << BITS) - 1;
/// Marks a global id that has an identity. No counter of global ids comes near it.
const MARK: u64 = 1 << 62;
/// RFC 6666's prefix `100::/64`, in which no client can have its address.
const DISCARD_PREFIX: u128 = 0x100 << 112;

/// A number of 30 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostIdentity(u32);

impl HostIdentity {
    /// Takes the low bits of a number.
    pub fn new(number: u32) -> HostIdentity {
        HostIdentity(number & MASK)
    }

    /// The name under which the host's guests log in as a user.
    pub fn login(self, user: &str) -> String {
        format!("{user}{SEPARATOR}{self}")
    }

    /// Splits a [`HostIdentity::login`].
    pub fn of_login(login: &str) -> Option<(&str, HostIdentity)> {
        let (user, digits) = login.rsplit_once(SEPARATOR)?;
        let identity = HostIdentity::new(u32::from_str_radix(digits, 16).ok()?);
        (identity.to_string() == digits).then_some((user, identity))
    }

    /// The global id of a guest, from one that the monitors have given to nobody else. Two guests of a host
    /// could share one only with four billion logins between them.
    pub fn global_id(self, unused: u64) -> u64 {
        MARK | u64::from(self.0) << 32 | unused & u64::from(u32::MAX)
    }

    /// The identity in a client's [`HostIdentity::global_id`].
    pub fn of_client(name: EntityName) -> Option<HostIdentity> {
        let global_id = name.num as u64;
        let is_marked = name.kind == EntityType::CLIENT && global_id >> 62 == 1;
        is_marked.then(|| HostIdentity::new((global_id >> 32) as u32))
    }

    /// Stands for the host's guests on the blocklist: `100::1234:abcd`.
    pub fn address(self) -> IpAddr {
        Ipv6Addr::from(DISCARD_PREFIX | u128::from(self.0)).into()
    }
}

impl fmt::Display for HostIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// True if a blocklist has a client's address, or the identity of its host.
pub fn is_fenced(name: EntityName, addr: &EntityAddr, is_blocklisted: impl Fn(&EntityAddr) -> bool) -> bool {
    let entry = |host: HostIdentity| EntityAddr::new(AddrType::Any, SocketAddr::new(host.address(), 0), 0);
    is_blocklisted(addr) || HostIdentity::of_client(name).is_some_and(|host| is_blocklisted(&entry(host)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_forms_of_an_identity_are_fixed() {
        let host = HostIdentity::new(0xc234_abcd);
        assert_eq!(host.login("cinder"), "cinder.host-0234abcd");
        assert_eq!(host.global_id(0x7_0000_1001), 0x4234_abcd_0000_1001);
        assert_eq!(host.address().to_string(), "100::234:abcd");
    }

    #[test]
    fn only_the_exact_form_is_a_login_of_a_host() {
        let host = HostIdentity::new(0x234_abcd);
        assert_eq!(HostIdentity::of_login("a.b.host-0234abcd"), Some(("a.b", host)));

        for other in
            ["a", "a.host-", "a.host-234abcd", "a.host-0234ABCD", "a.host-+234abcd", "a.host-c234abcd"]
        {
            assert_eq!(HostIdentity::of_login(other), None, "{other}");
        }
    }

    #[test]
    fn only_a_marked_client_has_an_identity() {
        let host = HostIdentity::new(MASK);
        let guest = EntityName::client(host.global_id(u64::MAX));
        assert_eq!(HostIdentity::of_client(guest), Some(host));

        let daemon = EntityName::new(EntityType::MDS, guest.num);
        let unknown = EntityName::new(EntityType::CLIENT, -1);
        for other in [daemon, unknown, EntityName::client(1 << 40)] {
            assert_eq!(HostIdentity::of_client(other), None, "{other}");
        }
    }
}
