//! [`answer`]: the names of a network's own ports (RFC 1035). All other questions go to the host's name
//! server.

use crate::plan::Network;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The domain that stock gives.
pub const DEFAULT_DOMAIN: &str = "openstacklocal";

const HEADER: usize = 12;
const A: u16 = 1;
const PTR: u16 = 12;
const AAAA: u16 = 28;
const INTERNET: [u8; 2] = [0, 1];
/// A name may move to another port at any time.
const TTL_SECONDS: u32 = 10;
/// What every client takes by UDP. Records beyond it are left out.
const BYTES_MAX: usize = 512;

/// True for a host name of one label, in lower case (RFC 1123).
pub fn is_label(text: &str) -> bool {
    let is_plain = text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    is_plain && (1..=63).contains(&text.len()) && !text.starts_with('-') && !text.ends_with('-')
}

/// The name that Neutron gives an address of a port without a name: `host-10-0-0-5`.
pub fn address_label(address: IpAddr) -> String {
    format!("host-{address}").replace(['.', ':'], "-")
}

/// The address of an [`address_label`], if it lies in one of the network's subnets.
fn labelled_address(network: &Network, label: &str) -> Option<IpAddr> {
    let digits = label.strip_prefix("host-")?;
    let address: IpAddr =
        [".", ":"].iter().find_map(|separator| digits.replace('-', separator).parse().ok())?;
    network.subnets.iter().any(|subnet| subnet.cidr.contains(&address)).then_some(address)
}

/// The name of a message's only question in lower case, its type, and where it ends.
fn question(message: &[u8]) -> Option<(String, u16, usize)> {
    let is_query = message.get(2)? & 0xf8 == 0 && message.get(4..6)? == [0, 1];
    let mut labels = Vec::new();
    let mut at = HEADER;
    while let length @ 1.. = usize::from(*message.get(at)?) {
        let label = str::from_utf8(message.get(at + 1..=at + length)?).ok()?.to_ascii_lowercase();
        labels.push(Some(label).filter(|label| is_label(label))?);
        at += 1 + length;
    }

    let [a, b, class @ ..] = *message.get(at + 1..)?.first_chunk::<4>()?;
    (is_query && class == INTERNET).then(|| (labels.join("."), u16::from_be_bytes([a, b]), at + 5))
}

/// The address that a name below `arpa` stands for.
fn reversed(name: &str) -> Option<IpAddr> {
    let turned = |labels: &str, between: &str| labels.rsplit('.').collect::<Vec<_>>().join(between);
    if let Some(labels) = name.strip_suffix(".in-addr.arpa") {
        return turned(labels, ".").parse::<Ipv4Addr>().ok().map(IpAddr::V4);
    }
    let labels = name.strip_suffix(".ip6.arpa").filter(|labels| labels.len() == 63)?;
    u128::from_str_radix(&turned(labels, ""), 16).ok().map(|bits| Ipv6Addr::from(bits).into())
}

/// The data of the records, if the name is one of the network's.
fn records(network: &Network, name: &str, kind: u16) -> Option<Vec<Vec<u8>>> {
    let domain = network.domain();
    if let Some(address) = reversed(name) {
        let (host, _) = network.names.iter().find(|(_, addresses)| addresses.contains(&address))?;
        let labels = [host.as_str()].into_iter().chain(domain.split('.')).chain([""]);
        let data = labels.flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes())).collect();
        return Some(if kind == PTR { vec![data] } else { Vec::new() });
    }
    let label = name.strip_suffix(domain)?.strip_suffix('.')?;

    // It comes first, so that no port can take the name of another's address.
    let labelled = labelled_address(network, label).map(|address| vec![address]);
    let addresses = labelled.as_ref().or_else(|| network.names.get(label))?;
    let data = |address: &IpAddr| match (address, kind) {
        (IpAddr::V4(address), A) => Some(address.octets().to_vec()),
        (IpAddr::V6(address), AAAA) => Some(address.octets().to_vec()),
        _ => None,
    };
    Some(addresses.iter().filter_map(data).collect())
}

/// The response to a message that asks for a port's name or address.
pub fn answer(network: &Network, message: &[u8]) -> Option<Vec<u8>> {
    let (name, kind, end) = question(message)?;
    let records = records(network, &name, kind)?;
    let mut out = message[..end].to_vec();

    // A response with authority, which repeats the request for recursion and offers it.
    out[2..HEADER].copy_from_slice(&[0x84 | message[2] & 1, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);
    for data in records {
        let question = [0xc0, HEADER as u8];
        let length = (data.len() as u16).to_be_bytes();
        let record =
            [&question[..], &kind.to_be_bytes(), &INTERNET, &TTL_SECONDS.to_be_bytes(), &length, &data]
                .concat();
        if out.len() + record.len() <= BYTES_MAX {
            out.extend(record);
            out[7] += 1;
        }
    }

    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn query(name: &str, kind: u16) -> Vec<u8> {
        let labels = name.split('.').chain([""]).flat_map(|l| [l.len() as u8].into_iter().chain(l.bytes()));
        [7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]
            .into_iter()
            .chain(labels)
            .chain(kind.to_be_bytes())
            .chain(INTERNET)
            .collect()
    }

    #[test]
    fn only_the_names_and_addresses_of_ports_are_answered() {
        let many: Vec<String> = (0..99).map(|n| format!("10.1.0.{n}")).collect();
        let names = json!({"db": ["10.0.0.5", "fd00::5"], "many": many});
        let network = json!({"id": "a", "mtu": 1, "wire": "Local", "subnets": [], "remote": [], "domain": "x.org", "names": names});
        let network: Network = serde_json::from_value(network).unwrap();
        let resolve = |name: &str, kind| answer(&network, &query(name, kind));
        assert!(resolve("DB.x.org", A).is_some_and(|a| a[7] == 1 && a.ends_with(&[0, 4, 10, 0, 0, 5])));
        assert!(resolve("db.x.org", AAAA).is_some_and(|a| a[7] == 1 && a.ends_with(&[0, 0, 5])));
        assert!(resolve("db.x.org", 15).is_some_and(|a| a[7] == 0 && a[3] == 0x80), "the name exists");

        for name in ["5.0.0.10.in-addr.arpa", &format!("5.{}d.f.ip6.arpa", "0.".repeat(29))] {
            assert!(resolve(name, PTR).is_some_and(|a| a.ends_with(b"\x02db\x01x\x03org\0")), "{name}");
        }
        assert!(resolve("many.x.org", A).is_some_and(|a| a[7] == 30 && a.len() <= BYTES_MAX));

        for name in ["db", "dbx.org", "a.db.x.org", "web.x.org", "db.openstacklocal", "6.0.0.10.in-addr.arpa"]
        {
            assert_eq!(resolve(name, A), None, "{name}");
        }

        let whole = query("db.x.org", A);
        assert!((0..whole.len()).all(|length| answer(&network, &whole[..length]).is_none()));
    }

    #[test]
    fn each_address_of_a_subnet_has_a_name() {
        let subnet = |cidr: &str| json!({"cidr": cidr, "dhcp": true, "dns": [], "ways": []});
        let subnets = [subnet("10.0.0.0/24"), subnet("fd00::/64")];
        let network = json!({"id": "a", "mtu": 1, "wire": "Local", "subnets": subnets, "remote": []});
        let network: Network = serde_json::from_value(network).unwrap();
        let resolve = |address: &str, kind| {
            let name = format!("{}.{DEFAULT_DOMAIN}", address_label(address.parse().unwrap()));
            answer(&network, &query(&name, kind))
        };

        assert!(resolve("10.0.0.5", A).unwrap().ends_with(&[0, 4, 10, 0, 0, 5]));
        assert!(resolve("fd00::5", AAAA).unwrap().ends_with(&[0, 0, 5]));
        assert_eq!(resolve("10.0.1.5", A), None);
    }
}
