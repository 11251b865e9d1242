//! A port's extra DHCP options: from dnsmasq's names and notation, which Neutron's users write, to bytes.
//!
//! The cloud encodes them, so a host never parses a user's text, and text is sent as it is.

use crate::plan::ExtraOption;
use core::net::{Ipv4Addr, Ipv6Addr};
use ipnet::Ipv4Net;

/// The code of DHCPv4's option for the default router.
pub const ROUTER: u16 = 3;
/// That for the routes of RFC 3442.
pub const CLASSLESS_ROUTES: u16 = 121;
/// dnsmasq's code for `siaddr`, which is a field of the header. An IPv6 address goes into `sname`, as text.
pub const NEXT_SERVER: u16 = 255;

#[derive(Clone, Copy)]
enum Format {
    Text,
    Addresses,
    /// An unsigned integer of so many bytes.
    Number(usize),
    Domains,
    Routes,
    /// RFC 5908: each address is an option of its own.
    NtpServers,
    NextServer,
    /// Addresses, bytes in hexadecimal with colons, or else text.
    Guessed,
}

use Format::{Addresses, Domains, Guessed, NextServer, NtpServers, Number, Routes, Text};

const V4: &[(&str, u16, Format)] = &[
    ("netmask", 1, Addresses),
    ("router", ROUTER, Addresses),
    ("dns-server", 6, Addresses),
    ("log-server", 7, Addresses),
    ("lpr-server", 9, Addresses),
    ("hostname", 12, Text),
    ("domain-name", 15, Text),
    ("swap-server", 16, Addresses),
    ("root-path", 17, Text),
    ("ip-forward-enable", 19, Number(1)),
    ("default-ttl", 23, Number(1)),
    ("mtu", 26, Number(2)),
    ("broadcast", 28, Addresses),
    ("static-route", 33, Addresses),
    ("nis-domain", 40, Text),
    ("nis-server", 41, Addresses),
    ("ntp-server", 42, Addresses),
    ("netbios-ns", 44, Addresses),
    ("netbios-nodetype", 46, Number(1)),
    ("lease-time", 51, Number(4)),
    ("T1", 58, Number(4)),
    ("T2", 59, Number(4)),
    ("tftp-server", 66, Text),
    ("bootfile-name", 67, Text),
    ("smtp-server", 69, Addresses),
    ("posix-timezone", 100, Text),
    ("tzdb-timezone", 101, Text),
    ("domain-search", 119, Domains),
    ("classless-static-route", CLASSLESS_ROUTES, Routes),
    ("tftp-server-address", 150, Addresses),
    ("path-prefix", 210, Text),
    ("ms-classless-static-route", 249, Routes),
    ("wpad", 252, Text),
    ("server-ip-address", NEXT_SERVER, NextServer),
];
const V6: &[(&str, u16, Format)] = &[
    ("dns-server", 23, Addresses),
    ("domain-search", 24, Domains),
    ("nis-server", 27, Addresses),
    ("sntp-server", 31, Addresses),
    ("information-refresh-time", 32, Number(4)),
    ("posix-timezone", 41, Text),
    ("tzdb-timezone", 42, Text),
    ("ntp-server", 56, NtpServers),
    ("bootfile-url", 59, Text),
];

/// The codes that the protocol itself needs.
fn is_reserved(code: u16, is_v6: bool) -> bool {
    if is_v6 {
        matches!(code, 0..=14 | 18..=20 | 25 | 26)
    } else {
        matches!(code, 0 | 50 | 52..=57 | 61 | 82 | 256..)
    }
}

fn lookup(name: &str, is_v6: bool) -> Option<(u16, Format)> {
    let name = name.strip_prefix(if is_v6 { "option6:" } else { "option:" }).unwrap_or(name);
    let table = if is_v6 { V6 } else { V4 };
    let number = name.parse::<u16>().ok();
    let known =
        table.iter().find(|(known, code, _)| known.eq_ignore_ascii_case(name) || number == Some(*code));
    let numbered = number.filter(|code| !is_reserved(*code, is_v6)).map(|code| (code, Guessed));
    known.map(|(_, code, format)| (*code, *format)).or(numbered)
}

fn items(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(str::trim)
}

fn each(value: &str, encode: impl Fn(&str) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    Some(items(value).map(encode).collect::<Option<Vec<_>>>()?.concat())
}

fn address(text: &str, is_v6: bool) -> Option<Vec<u8>> {
    match is_v6 {
        true => Some(text.trim_matches(['[', ']']).parse::<Ipv6Addr>().ok()?.octets().into()),
        false => Some(text.parse::<Ipv4Addr>().ok()?.octets().into()),
    }
}

fn domain(name: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for label in name.strip_suffix('.').unwrap_or(name).split('.') {
        let is_plain = label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_');
        bytes.push(u8::try_from(label.len()).ok().filter(|length| is_plain && (1..64).contains(length))?);
        bytes.extend(label.bytes());
    }

    bytes.push(0);
    Some(bytes)
}

/// One route of RFC 3442.
pub fn route(to: Ipv4Net, via: Ipv4Addr) -> Vec<u8> {
    let significant = usize::from(to.prefix_len().div_ceil(8));
    [&[to.prefix_len()], &to.network().octets()[..significant], &via.octets()].concat()
}

fn data(format: Format, value: &str, is_v6: bool) -> Option<Vec<u8>> {
    match format {
        Text => Some(value.into()),
        Addresses => each(value, |text| address(text, is_v6)),
        NtpServers => each(value, |text| Some([vec![0, 1, 0, 16], address(text, true)?].concat())),
        Domains => each(value, domain),
        Number(size) => {
            let bytes = value.parse::<u32>().ok()?.to_be_bytes();
            let (high, low) = bytes.split_at(bytes.len() - size);
            high.iter().all(|byte| *byte == 0).then(|| low.into())
        }
        Routes => {
            let words: Vec<&str> = items(value).collect();
            let pair = |pair: &[&str]| Some(route(pair[0].parse().ok()?, pair.get(1)?.parse().ok()?));
            Some(words.chunks(2).map(pair).collect::<Option<Vec<_>>>()?.concat())
        }
        // Tempest wants an IPv6 address to be accepted here.
        NextServer => address(value, false).or_else(|| address(value, true)),
        Guessed => {
            let byte = |text: &str| u8::from_str_radix(text, 16).ok().filter(|_| text.len() == 2);
            let hex = || value.split(':').map(byte).collect::<Option<Vec<u8>>>().filter(|all| all.len() > 1);
            data(Addresses, value, is_v6).or_else(hex).or_else(|| data(Text, value, is_v6))
        }
    }
}

/// An option by its name or number. An empty value takes it out of the answers.
///
/// # Errors
/// The reason, in words for the port's owner.
pub fn encode(name: &str, value: &str, is_v6: bool) -> Result<ExtraOption, String> {
    let version = if is_v6 { 6 } else { 4 };
    let (code, format) = lookup(name, is_v6)
        .ok_or_else(|| format!("'{name}' is no option of DHCPv{version} that can be set"))?;
    if value.contains(char::is_control) {
        return Err(format!("the value of '{name}' has a control character"));
    }

    let expected = match format {
        Number(size) => format!("a number of {} bits", size * 8),
        Domains => "domain names, with commas between them".to_owned(),
        Routes => "pairs of a network and a gateway, with commas between them".to_owned(),
        _ => format!("IPv{version} addresses, with commas between them"),
    };

    let data = if value.is_empty() { Some(Vec::new()) } else { data(format, value, is_v6) };
    Ok(ExtraOption { is_v6, code, data: data.ok_or_else(|| format!("'{name}' takes {expected}"))? })
}

/// For the fuzzer: a name, a space, and a value.
pub fn fuzz(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (name, value) = text.split_once(' ').unwrap_or((&text, ""));
    for option in [false, true].into_iter().filter_map(|is_v6| encode(name, value, is_v6).ok()) {
        assert!(!is_reserved(option.code, option.is_v6));
    }
}

/// Samples for [`fuzz`].
pub fn samples() -> Vec<Vec<u8>> {
    let lines =
        ["mtu 1400", "121 10.0.0.0/9,10.1.0.1", "domain-search a.b,c", "ntp-server [fd00::1]", "43 01:02"];
    lines.map(Vec::from).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_formats_of_their_options() {
        for (name, value, code, data) in [
            ("bootfile-name", "a,b $(c) \"d\"", 67, &b"a,b $(c) \"d\""[..]),
            ("66", "10.0.0.1", 66, b"10.0.0.1"),
            ("option:ntp-server", "10.0.0.1, 10.0.0.2", 42, &[10, 0, 0, 1, 10, 0, 0, 2]),
            ("mtu", "1400", 26, &[5, 120]),
            ("domain-search", "a.bc.,d", 119, b"\x01a\x02bc\0\x01d\0"),
            (
                "121",
                "10.128.0.0/9,10.0.0.1,0.0.0.0/0,10.0.0.2",
                121,
                &[9, 10, 128, 10, 0, 0, 1, 0, 10, 0, 0, 2],
            ),
            ("43", "01:ff", 43, &[1, 255]),
            ("224", "free text", 224, b"free text"),
            ("router", "", 3, &[]),
        ] {
            assert_eq!(encode(name, value, false), Ok(ExtraOption { is_v6: false, code, data: data.into() }));
        }

        assert_eq!(encode("ntp-server", "[::1]", true).unwrap().data[..4], [0, 1, 0, 16]);
    }

    #[test]
    fn what_no_guest_could_get_is_refused() {
        for (name, value) in [
            ("53", "1"),
            ("256", "x"),
            ("tag:ipxe,67", "x"),
            ("bootfile-name", "a\ntag:x,3,10.0.0.9"),
            ("mtu", "65536"),
            ("router", "fd00::1"),
            ("121", "10.0.0.0/8"),
            ("domain-search", "a..b"),
        ] {
            assert!(encode(name, value, false).is_err(), "{name} {value}");
        }

        assert!(encode("3", "x", true).is_err());
    }
}
