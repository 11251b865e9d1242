//! MAC addresses, and the addresses that follow from them.

use core::net::Ipv6Addr;
use ipnet::Ipv6Net;

/// Bytes of a MAC address written with colons.
pub fn bytes(text: &str) -> Option<[u8; 6]> {
    let mut bytes = [0; 6];
    let mut parts = text.split(':');
    for b in &mut bytes {
        let part = parts.next().filter(|p| p.len() == 2 && p.bytes().all(|b| b.is_ascii_hexdigit()))?;
        *b = u8::from_str_radix(part, 16).ok()?;
    }

    parts.next().is_none().then_some(bytes)
}

/// The address that a guest with this MAC makes itself in a network (EUI-64).
pub fn address_in(prefix: &Ipv6Net, mac: [u8; 6]) -> Ipv6Addr {
    let [a, b, c, d, e, f] = mac;
    let low = u64::from_be_bytes([a ^ 2, b, c, 0xff, 0xfe, d, e, f]);
    let high = u128::from(prefix.network()) >> 64 << 64;
    Ipv6Addr::from(high | u128::from(low))
}

/// The address that it has for its neighbours alone.
pub fn link_local(mac: [u8; 6]) -> Ipv6Addr {
    let prefix = Ipv6Net::new(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0), 64);
    prefix.map_or(Ipv6Addr::UNSPECIFIED, |p| address_in(&p, mac))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_follows_from_a_mac() {
        let mac = bytes("fa:16:3e:2b:bb:80").unwrap();
        assert_eq!(link_local(mac).to_string(), "fe80::f816:3eff:fe2b:bb80");

        for no in [
            "",
            "fa:16:3e:2b:bb",
            "fa:16:3e:2b:bb:80:1",
            "fa:16:3e:2b:bb:8",
            "fa:16:3e:2b:bb:zz",
            "+a:16:3e:2b:bb:80",
        ] {
            assert_eq!(bytes(no), None, "{no}");
        }
    }
}
