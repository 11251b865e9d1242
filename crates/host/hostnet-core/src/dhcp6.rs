//! Answers to DHCPv6, as [`crate::dhcp`] has them for IPv4. A guest is known by its link-local address, which
//! the filters tie to its port.

use crate::kernel_objects::SERVICES_MAC;
use crate::mac;
use crate::plan::{Network, Port};
use core::net::{IpAddr, Ipv6Addr};
use dhcproto::v6::{
    DhcpOption, DhcpOptions, IAAddr, IANA, Message, MessageType, OptionCode, Status, StatusCode,
    UnknownOption,
};
use dhcproto::{Decodable, Decoder, Encodable, Encoder};

/// Seconds after which a guest asks again.
const LEASE: u32 = 86_400;

/// The server's name: an id made of the services' MAC address (type 3, Ethernet).
fn server() -> Vec<u8> {
    let mut id = vec![0, 3, 0, 1];
    id.extend(mac::bytes(SERVICES_MAC).unwrap_or_default());
    id
}

/// The addresses of a port that come by DHCPv6.
fn leases(network: &Network, port: &Port) -> Vec<Ipv6Addr> {
    let served = |a: &Ipv6Addr| {
        let subnet = network.subnets.iter().find(|s| s.cidr.contains(&IpAddr::V6(*a)));
        subnet.is_some_and(|s| s.dhcp && !s.announce.as_ref().is_some_and(|a| a.auto))
    };
    port.ips
        .iter()
        .filter_map(|a| if let IpAddr::V6(a) = a { Some(*a) } else { None })
        .filter(served)
        .collect()
}

/// The codes and values of options that follow each other.
fn options(mut rest: &[u8]) -> Option<Vec<(OptionCode, &[u8])>> {
    let mut all = Vec::new();
    while let Some((&[a, b, high, low], behind)) = rest.split_first_chunk() {
        let (value, behind) = behind.split_at_checked(u16::from_be_bytes([high, low]).into())?;
        all.push((OptionCode::from(u16::from_be_bytes([a, b])), value));
        rest = behind;
    }

    Some(all)
}

/// The answer to a Confirm: whether the addresses in a packet are all among the leases. A disk that was
/// copied from another server remembers that one's.
fn confirmation(packet: &[u8], leases: &[Ipv6Addr]) -> Option<Status> {
    let mut addresses = Vec::new();
    for (_, association) in
        options(packet.get(4..)?)?.into_iter().filter(|(code, _)| *code == OptionCode::IANA)
    {
        for (_, value) in
            options(association.get(12..)?)?.into_iter().filter(|(code, _)| *code == OptionCode::IAAddr)
        {
            addresses.push(Ipv6Addr::from(*value.first_chunk::<16>()?));
        }
    }

    let is_own = addresses.iter().all(|address| leases.contains(address));
    (!addresses.is_empty()).then_some(if is_own { Status::Success } else { Status::NotOnLink })
}

/// A packet with only those options that are read here. `dhcproto` panics at wrong lengths of some others,
/// and follows options in options without a limit.
fn sifted(packet: &[u8]) -> Option<Vec<u8>> {
    let (head, rest) = packet.split_at_checked(4)?;
    let mut kept = head.to_vec();
    for (code, value) in options(rest)? {
        let value = match code {
            OptionCode::ClientId | OptionCode::ServerId => value,
            OptionCode::RapidCommit => &[],
            // (Its id and two times, without the options in it.)
            OptionCode::IANA => value.get(..12)?,
            _ => continue,
        };

        kept.extend(u16::from(code).to_be_bytes());
        kept.extend([0, u8::try_from(value.len()).ok()?]);
        kept.extend(value);
    }

    Some(kept)
}

/// Answers a guest of this network, if there is anything to say. It goes back to where the question came
/// from.
pub fn answer(network: &Network, ports: &[Port], from: Ipv6Addr, packet: &[u8]) -> Option<Vec<u8>> {
    let request = Message::decode(&mut Decoder::new(&sifted(packet)?)).ok()?;
    let is_from = |p: &&Port| mac::bytes(&p.mac).is_some_and(|m| mac::link_local(m) == from);
    let port = ports.iter().filter(|p| p.network == network.id).find(is_from)?;
    if !network.subnets.iter().any(|s| s.dhcp && s.cidr.addr().is_ipv6()) {
        return None;
    }

    if let Some(DhcpOption::ServerId(id)) = request.opts().get(OptionCode::ServerId)
        && *id != server()
    {
        return None;
    }

    let rapid = request.opts().get(OptionCode::RapidCommit).is_some();
    let kind = match request.msg_type() {
        MessageType::Solicit if !rapid => MessageType::Advertise,
        MessageType::Solicit
        | MessageType::Request
        | MessageType::Confirm
        | MessageType::Renew
        | MessageType::Rebind
        | MessageType::InformationRequest
        | MessageType::Release
        | MessageType::Decline => MessageType::Reply,
        _ => return None,
    };

    let mut reply = Message::new_with_id(kind, request.xid());
    let opts = reply.opts_mut();
    if let Some(id @ DhcpOption::ClientId(_)) = request.opts().get(OptionCode::ClientId) {
        opts.insert(id.clone());
    }

    opts.insert(DhcpOption::ServerId(server()));
    if rapid && request.msg_type() == MessageType::Solicit {
        opts.insert(DhcpOption::RapidCommit);
    }

    if request.msg_type() == MessageType::Confirm {
        let status = confirmation(packet, &leases(network, port))?;
        opts.insert(DhcpOption::StatusCode(StatusCode { status, msg: String::new() }));
    } else if let Some(DhcpOption::IANA(requested)) = request.opts().get(OptionCode::IANA) {
        let mut inner = DhcpOptions::new();
        let leases = leases(network, port);
        for addr in &leases {
            let opts = DhcpOptions::new();
            inner.insert(DhcpOption::IAAddr(IAAddr {
                addr: *addr,
                preferred_life: LEASE,
                valid_life: LEASE,
                opts,
            }));
        }

        if leases.is_empty() {
            let msg = "this port has no address that comes by DHCPv6".to_owned();
            inner.insert(DhcpOption::StatusCode(StatusCode { status: Status::NoAddrsAvail, msg }));
        }

        opts.insert(DhcpOption::IANA(IANA {
            id: requested.id,
            t1: LEASE / 2,
            t2: LEASE / 5 * 4,
            opts: inner,
        }));
    }

    let dns = network.subnets.iter().flat_map(|s| &s.dns);
    let dns: Vec<Ipv6Addr> =
        dns.filter_map(|a| if let IpAddr::V6(a) = a { Some(*a) } else { None }).collect();
    let extra = || port.dhcp_options.iter().filter(|option| option.is_v6);
    if !dns.is_empty()
        && !extra().any(|option| OptionCode::from(option.code) == OptionCode::DomainNameServers)
    {
        opts.insert(DhcpOption::DomainNameServers(dns));
    }

    for option in extra().filter(|option| !option.data.is_empty()) {
        opts.insert(DhcpOption::Unknown(UnknownOption::new(option.code.into(), option.data.clone())));
    }

    let mut bytes = Vec::new();
    reply.encode(&mut Encoder::new(&mut bytes)).ok()?;
    Some(bytes)
}

/// For the fuzzer: whatever a guest sends, there is an answer that a client can read, or none.
pub fn fuzz(data: &[u8]) {
    let (network, ports, from) = sample();
    if let Some(bytes) = answer(&network, &ports, from, data) {
        Message::decode(&mut Decoder::new(&bytes)).expect("our own answer can be read");
    }
}

/// Samples for [`fuzz`].
pub fn samples() -> Vec<Vec<u8>> {
    let one = |kind| {
        let mut m = Message::new_with_id(kind, [1, 2, 3]);
        m.opts_mut().insert(DhcpOption::ClientId(vec![0, 3, 0, 1, 1]));
        m.opts_mut().insert(DhcpOption::IANA(IANA { id: 9, t1: 0, t2: 0, opts: DhcpOptions::new() }));
        let mut bytes = Vec::new();
        m.encode(&mut Encoder::new(&mut bytes)).expect("a sample can be encoded");
        bytes
    };

    let kinds = [MessageType::Solicit, MessageType::Request, MessageType::InformationRequest];
    kinds.map(one).into_iter().chain([confirm(Ipv6Addr::LOCALHOST)]).collect()
}

fn confirm(address: Ipv6Addr) -> Vec<u8> {
    [&[4, 1, 2, 3, 0, 3, 0, 40][..], &[0; 12], &[0, 5, 0, 24], &address.octets(), &[0; 8]].concat()
}

fn sample() -> (Network, Vec<Port>, Ipv6Addr) {
    let mac = "fa:16:3e:00:00:01";
    let json = serde_json::json!({
        "id": "n", "mtu": 1450, "wire": "Local", "remote": [],
        "subnets": [{
            "cidr": "fd00::/64", "gateway": "fd00::1", "dhcp": true, "announce": null, "dns": ["fd00::53"],
            "ways": [],
        }],
    });

    let port = serde_json::json!({
        "id": "p", "network": "n", "mac": mac, "up": true, "ips": ["fd00::5"], "pairs": [], "security": true,
        "groups": [],
    });
    let network = serde_json::from_value(json).expect("a sample is a network");
    let port = serde_json::from_value(port).expect("a sample is a port");
    (network, vec![port], mac::link_local(mac::bytes(mac).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_length_of_an_option_causes_a_panic() {
        for (code, len) in (0..=255).flat_map(|code| (0..6).map(move |len| (code, len))) {
            fuzz(&[&[1, 0, 0, 7, 0, code, 0, len][..], &vec![0; usize::from(len) + 8]].concat());
        }
    }

    #[test]
    fn only_the_ports_own_address_is_confirmed() {
        let (network, ports, from) = sample();
        for (address, status) in [("fd00::5", Status::Success), ("fd00::6", Status::NotOnLink)] {
            let bytes = answer(&network, &ports, from, &confirm(address.parse().unwrap())).unwrap();
            let reply = Message::decode(&mut Decoder::new(&bytes)).unwrap();
            let expected = DhcpOption::StatusCode(StatusCode { status, msg: String::new() });
            assert_eq!(reply.opts().get(OptionCode::StatusCode), Some(&expected));
        }
    }

    #[test]
    fn a_guest_gets_the_address_of_its_port_and_nobody_else_does() {
        let (network, ports, from) = sample();
        for (packet, kind) in
            samples().iter().zip([MessageType::Advertise, MessageType::Reply, MessageType::Reply])
        {
            let bytes = answer(&network, &ports, from, packet).unwrap();
            let m = Message::decode(&mut Decoder::new(&bytes)).unwrap();
            assert_eq!((m.msg_type(), m.xid()), (kind, [1, 2, 3]));
            let Some(DhcpOption::IANA(ia)) = m.opts().get(OptionCode::IANA) else { panic!("{m:?}") };
            let Some(DhcpOption::IAAddr(a)) = ia.opts.get(OptionCode::IAAddr) else { panic!("{m:?}") };
            assert_eq!((ia.id, a.addr.to_string()), (9, "fd00::5".to_owned()));
            assert_eq!(answer(&network, &ports, Ipv6Addr::LOCALHOST, packet), None);
        }

        samples().iter().for_each(|s| fuzz(s));
    }
}
