//! Answers to DHCP, out of the plan: each guest gets what its port has, for ever the same. Nothing is
//! remembered, so there is no lease to lose.

use crate::dhcp_options::{self, CLASSLESS_ROUTES, NEXT_SERVER, ROUTER};
use crate::kernel_objects::SERVICES;
use crate::plan::{ExtraOption, Network, Port, Subnet};
use crate::{mac, names};
use core::net::{IpAddr, Ipv4Addr};
use dhcproto::v4::{DhcpOption, Flags, Message, MessageType, Opcode, OptionCode, UnknownOption};
use dhcproto::{Decodable, Decoder, Encodable, Encoder};
use ipnet::{IpNet, Ipv4Net};

/// Seconds after which a guest asks again; whatever has changed reaches it then.
const LEASE: u32 = 86_400;
/// Old clients drop anything shorter.
const BYTES_MIN: usize = 300;

/// An answer, and where it goes: to port 68 there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// To all, when the guest has no address yet that it would listen to.
    pub to: Ipv4Addr,
    pub bytes: Vec<u8>,
}

/// The first address that a port has in a served subnet.
fn lease<'a>(network: &'a Network, port: &Port) -> Option<(Ipv4Addr, Ipv4Net, &'a Subnet)> {
    port.ips.iter().find_map(|ip| {
        let IpAddr::V4(ip) = ip else { return None };
        network.subnets.iter().filter(|s| s.dhcp).find_map(|s| match s.cidr {
            IpNet::V4(net) if net.contains(ip) => Some((*ip, net, s)),
            _ => None,
        })
    })
}

fn v4(addresses: &[IpAddr]) -> Vec<Ipv4Addr> {
    addresses.iter().filter_map(|a| if let IpAddr::V4(a) = a { Some(*a) } else { None }).collect()
}

/// All that a guest is told besides its address.
fn options(network: &Network, port: &Port, ip: Ipv4Addr, net: Ipv4Net, s: &Subnet) -> Vec<DhcpOption> {
    let gateway = match extra_options(port).find(|option| option.code == ROUTER) {
        Some(option) => first_address(option).into_iter().collect(),
        None => v4(s.gateway.as_slice()),
    };

    let dns = if v4(&s.dns).is_empty() { vec![SERVICES] } else { v4(&s.dns) };
    let mut options = vec![
        DhcpOption::SubnetMask(net.netmask()),
        DhcpOption::BroadcastAddr(net.broadcast()),
        DhcpOption::DomainNameServer(dns),
        DhcpOption::DomainName(network.domain().to_owned()),
        DhcpOption::Hostname(format!("host-{}", ip.to_string().replace('.', "-"))),
        DhcpOption::InterfaceMtu(u16::try_from(network.mtu).unwrap_or(u16::MAX)),
    ];

    if !gateway.is_empty() {
        options.push(DhcpOption::Router(gateway.clone()));
    }
    options.push(DhcpOption::ClasslessStaticRoute(routes(net, gateway.first().copied(), s)));
    options
}

fn extra_options(port: &Port) -> impl Iterator<Item = &ExtraOption> {
    port.dhcp_options.iter().filter(|option| !option.is_v6)
}

fn first_address(option: &ExtraOption) -> Option<Ipv4Addr> {
    option.data.first_chunk::<4>().map(|octets| Ipv4Addr::from(*octets))
}

/// Replaces our options by the port's own.
fn add_extra_options(reply: &mut Message, port: &Port) {
    for option in extra_options(port) {
        let Ok(code) = u8::try_from(option.code).map(OptionCode::from) else { continue };
        if option.code == NEXT_SERVER {
            match <[u8; 16]>::try_from(&option.data[..]) {
                Ok(octets) => reply.set_sname_str(core::net::Ipv6Addr::from(octets).to_string()),
                Err(_) => reply.set_siaddr(first_address(option).unwrap_or(Ipv4Addr::UNSPECIFIED)),
            };
            continue;
        }

        reply.opts_mut().remove(code);
        if option.data.is_empty() {
            continue;
        }

        let mut data = option.data.clone();
        if option.code == CLASSLESS_ROUTES {
            data.splice(..0, dhcp_options::route(SERVICES.into(), Ipv4Addr::UNSPECIFIED));
        }
        reply.opts_mut().insert(DhcpOption::Unknown(UnknownOption::new(code, data)));
    }
}

/// The routes of RFC 3442. A client that gets them ignores the router option, so they hold the gateway, too.
fn routes(net: Ipv4Net, gateway: Option<Ipv4Addr>, s: &Subnet) -> Vec<(Ipv4Net, Ipv4Addr)> {
    const ON_LINK: Ipv4Addr = Ipv4Addr::UNSPECIFIED;

    // Never by the gateway: a router may come and go while a lease lasts.
    let services = Ipv4Net::from(SERVICES);
    let mut routes = vec![(services, ON_LINK)];
    routes.extend(gateway.filter(|g| !net.contains(g)).map(|g| (Ipv4Net::from(g), ON_LINK)));

    routes.extend(s.host_routes.iter().filter_map(|w| match (w.to, w.via) {
        (IpNet::V4(to), IpAddr::V4(via)) if to != services => Some((to.trunc(), via)),
        _ => None,
    }));
    routes.extend(gateway.map(|g| (Ipv4Net::default(), g)));
    routes
}

/// A packet with only those options that are read here. `dhcproto` panics at wrong lengths of some others.
fn sifted(packet: &[u8]) -> Option<Vec<u8>> {
    /// Bytes before the options.
    const HEAD: usize = 240;

    let (head, mut rest) = packet.split_at_checked(HEAD)?;
    let mut kept = head.to_vec();
    while let [code, len, ..] = *rest {
        let code = OptionCode::from(code);
        let size = match code {
            OptionCode::End => break,
            OptionCode::Pad => 1,
            _ => 2 + usize::from(len),
        };

        let (option, behind) = rest.split_at_checked(size)?;
        if matches!(
            code,
            OptionCode::MessageType | OptionCode::RequestedIpAddress | OptionCode::ServerIdentifier
        ) {
            kept.extend(option);
        }

        rest = behind;
    }

    kept.push(OptionCode::End.into());
    Some(kept)
}

/// Answers a guest of this network, if there is anything to say. `ports` are those on this host.
pub fn answer(network: &Network, ports: &[Port], packet: &[u8]) -> Option<Reply> {
    let request = Message::decode(&mut Decoder::new(&sifted(packet)?)).ok()?;
    if request.opcode() != Opcode::BootRequest || request.hlen() != 6 {
        return None;
    }

    let chaddr: [u8; 6] = request.chaddr().try_into().ok()?;
    let port = ports.iter().find(|p| p.network == network.id && mac::bytes(&p.mac) == Some(chaddr))?;
    let (ip, net, subnet) = lease(network, port)?;
    let other = match request.opts().get(OptionCode::ServerIdentifier) {
        Some(DhcpOption::ServerIdentifier(server)) => *server != SERVICES,
        _ => false,
    };

    let requested = match request.opts().get(OptionCode::RequestedIpAddress) {
        Some(DhcpOption::RequestedIpAddress(a)) => *a,
        _ => request.ciaddr(),
    };
    let kind = match request.opts().msg_type()? {
        MessageType::Discover => MessageType::Offer,
        MessageType::Request if other => return None,
        MessageType::Request if requested == ip => MessageType::Ack,
        // (It has the address of another network, or an old one.)
        MessageType::Request => MessageType::Nak,
        MessageType::Inform => MessageType::Ack,
        _ => return None,
    };

    let is_inform = request.opts().msg_type() == Some(MessageType::Inform);
    let is_nak = kind == MessageType::Nak;
    let yours = if is_inform || is_nak { Ipv4Addr::UNSPECIFIED } else { ip };
    let none = Ipv4Addr::UNSPECIFIED;
    let ciaddr = if is_nak { none } else { request.ciaddr() };
    let mut reply = Message::new_with_id(request.xid(), ciaddr, yours, none, none, &chaddr);
    reply.set_opcode(Opcode::BootReply);

    if request.flags().broadcast() {
        reply.set_flags(Flags::default().set_broadcast());
    }

    let opts = reply.opts_mut();
    opts.insert(DhcpOption::MessageType(kind));
    opts.insert(DhcpOption::ServerIdentifier(SERVICES));

    if !is_nak {
        options(network, port, ip, net, subnet).into_iter().for_each(|o| drop(opts.insert(o)));
        if !is_inform {
            opts.insert(DhcpOption::AddressLeaseTime(LEASE));
        }
        add_extra_options(&mut reply, port);
    }

    let mut bytes = Vec::new();
    reply.encode(&mut Encoder::new(&mut bytes)).ok()?;
    bytes.resize(bytes.len().max(BYTES_MIN), 0);

    let to = match request.ciaddr() {
        _ if is_nak => Ipv4Addr::BROADCAST,
        a if a == ip => a,
        _ if request.flags().broadcast() => Ipv4Addr::BROADCAST,
        _ => ip,
    };
    Some(Reply { to, bytes })
}

/// For the fuzzer: whatever a guest sends, there is an answer that a client can read, or none.
pub fn fuzz(data: &[u8]) {
    let (network, ports) = sample_network();
    if let Some(reply) = answer(&network, &ports, data) {
        let read = Message::decode(&mut Decoder::new(&reply.bytes)).expect("our own answer can be read");
        assert_eq!(read.opcode(), Opcode::BootReply);
    }
}

/// Samples for [`fuzz`].
pub fn samples() -> Vec<Vec<u8>> {
    let none = Ipv4Addr::UNSPECIFIED;
    let one = |kind, ip: Option<Ipv4Addr>| {
        let mut m = Message::new_with_id(7, none, none, none, none, &[0xfa, 0x16, 0x3e, 0, 0, 1]);
        m.opts_mut().insert(DhcpOption::MessageType(kind));
        if let Some(ip) = ip {
            m.opts_mut().insert(DhcpOption::RequestedIpAddress(ip));
        }
        let mut bytes = Vec::new();
        m.encode(&mut Encoder::new(&mut bytes)).expect("a sample can be encoded");
        bytes
    };

    let own = Ipv4Addr::new(10, 0, 0, 5);
    let other = Ipv4Addr::new(10, 9, 0, 5);
    vec![
        one(MessageType::Discover, None),
        one(MessageType::Request, Some(own)),
        one(MessageType::Request, Some(other)),
        one(MessageType::Inform, None),
        one(MessageType::Release, None),
    ]
}

fn sample_network() -> (Network, Vec<Port>) {
    let subnet = Subnet {
        cidr: Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 24).into(),
        gateway: Some(Ipv4Addr::new(10, 0, 0, 1).into()),
        dhcp: true,
        announce: None,
        dns: Vec::new(),
        host_routes: Vec::new(),
    };

    let network = Network {
        id: "n".to_owned(),
        mtu: 1450,
        wire: crate::plan::Wire::Local,
        subnets: vec![subnet],
        remote: Vec::new(),
        domain: None,
        names: Default::default(),
    };

    let port = Port {
        id: names::tap("p"),
        network: "n".to_owned(),
        mac: "fa:16:3e:00:00:01".to_owned(),
        up: true,
        ips: vec![Ipv4Addr::new(10, 0, 0, 5).into()],
        pairs: Vec::new(),
        security: true,
        groups: Vec::new(),
        dhcp_options: Vec::new(),
        egress_limit: None,
        ingress_limit: None,
        is_stateless: false,
        is_untagged: false,
        subport: None,
    };
    (network, vec![port])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Route;

    fn decoded_reply(network: &Network, ports: &[Port], packet: &[u8]) -> Option<(Ipv4Addr, Message)> {
        let reply = answer(network, ports, packet)?;
        Some((reply.to, Message::decode(&mut Decoder::new(&reply.bytes)).unwrap()))
    }

    #[test]
    fn no_length_of_an_option_causes_a_panic() {
        let (network, ports) = sample_network();
        let discover = samples().remove(0);
        for (code, len) in (0..=255).flat_map(|code| (0..6).map(move |len| (code, len))) {
            let packet = [&discover[..240], &[code, len], &vec![0; len.into()], &discover[240..]].concat();
            let reply = answer(&network, &ports, &packet);
            assert!(reply.is_some() || [0, 50, 53, 54, 255].contains(&code), "{code}, {len}");
        }
    }

    #[test]
    fn a_guest_gets_the_address_of_its_port() {
        let (network, ports) = sample_network();
        let [discover, request, wrong, inform, release] = samples().try_into().unwrap();
        let own = Ipv4Addr::new(10, 0, 0, 5);
        for (packet, kind) in [(&discover, MessageType::Offer), (&request, MessageType::Ack)] {
            let (to, m) = decoded_reply(&network, &ports, packet).unwrap();
            assert_eq!((to, m.yiaddr(), m.opts().msg_type(), m.xid()), (own, own, Some(kind), 7));
            assert_eq!(m.opts().get(OptionCode::InterfaceMtu), Some(&DhcpOption::InterfaceMtu(1450)));
        }

        let (to, m) = decoded_reply(&network, &ports, &wrong).unwrap();
        assert_eq!(
            (to, m.yiaddr(), m.opts().msg_type()),
            (Ipv4Addr::BROADCAST, Ipv4Addr::UNSPECIFIED, Some(MessageType::Nak))
        );

        let (_, m) = decoded_reply(&network, &ports, &inform).unwrap();
        assert_eq!((m.yiaddr(), m.opts().get(OptionCode::AddressLeaseTime)), (Ipv4Addr::UNSPECIFIED, None));
        assert_eq!(answer(&network, &ports, &release), None);

        // Nobody else gets one.
        let mut stranger = discover.clone();
        stranger[33] ^= 1;
        assert_eq!(answer(&network, &ports, &stranger), None);
    }

    #[test]
    fn routes_lead_to_the_services_directly_and_hold_the_gateway() {
        let (mut network, ports) = sample_network();
        let discover = &samples()[0];
        let routes = |n: &Network| match decoded_reply(n, &ports, discover)
            .unwrap()
            .1
            .opts()
            .get(OptionCode::ClasslessStaticRoute)
        {
            Some(DhcpOption::ClasslessStaticRoute(routes)) => {
                routes.iter().map(|(to, via)| format!("{to} {via}")).collect::<Vec<_>>()
            }
            _ => Vec::new(),
        };
        assert_eq!(routes(&network), ["169.254.169.254/32 0.0.0.0", "0.0.0.0/0 10.0.0.1"]);

        network.subnets[0].host_routes =
            vec![Route { to: "10.7.0.0/16".parse().unwrap(), via: "10.0.0.9".parse().unwrap() }];
        assert_eq!(
            routes(&network),
            ["169.254.169.254/32 0.0.0.0", "10.7.0.0/16 10.0.0.9", "0.0.0.0/0 10.0.0.1"]
        );

        network.subnets[0].host_routes[0].to = IpAddr::V4(SERVICES).into();
        network.subnets[0].gateway = Some("192.0.2.1".parse().unwrap());
        assert_eq!(
            routes(&network),
            ["169.254.169.254/32 0.0.0.0", "192.0.2.1/32 0.0.0.0", "0.0.0.0/0 192.0.2.1"]
        );

        network.subnets[0].gateway = None;
        assert_eq!(routes(&network), ["169.254.169.254/32 0.0.0.0"]);
        network.subnets[0].dhcp = false;
        assert_eq!(answer(&network, &ports, discover), None);
    }

    #[test]
    fn a_ports_options_replace_ours_and_its_router_is_the_default_route() {
        let (network, mut ports) = sample_network();
        let extra =
            [("mtu", "1300"), ("router", "10.0.0.9"), ("hostname", ""), ("server-ip-address", "10.0.0.7")];
        ports[0].dhcp_options =
            extra.map(|(name, value)| dhcp_options::encode(name, value, false).unwrap()).into();

        let (_, m) = decoded_reply(&network, &ports, &samples()[0]).unwrap();
        let router = Ipv4Addr::new(10, 0, 0, 9);
        let routes = vec![(SERVICES.into(), Ipv4Addr::UNSPECIFIED), (Ipv4Net::default(), router)];
        for option in [
            DhcpOption::InterfaceMtu(1300),
            DhcpOption::Router(vec![router]),
            DhcpOption::ClasslessStaticRoute(routes),
        ] {
            assert_eq!(m.opts().get((&option).into()), Some(&option));
        }

        assert_eq!((m.siaddr(), m.opts().get(OptionCode::Hostname)), (Ipv4Addr::new(10, 0, 0, 7), None));
        ports[0].dhcp_options =
            vec![dhcp_options::encode("server-ip-address", "2001:db8::7", false).unwrap()];
        let (_, m) = decoded_reply(&network, &ports, &samples()[0]).unwrap();
        assert_eq!(m.sname().and_then(|name| name.split(|b| *b == 0).next()), Some(&b"2001:db8::7"[..]));
    }

    #[test]
    fn name_servers_keep_their_order() {
        let (mut network, ports) = sample_network();
        let servers = [9, 1, 5].map(|n| Ipv4Addr::new(192, 0, 2, n));
        network.subnets[0].dns = servers.map(IpAddr::V4).into();
        let (_, m) = decoded_reply(&network, &ports, &samples()[0]).unwrap();
        let option = DhcpOption::DomainNameServer(servers.into());
        assert_eq!(m.opts().get(OptionCode::DomainNameServer), Some(&option));
    }

    #[test]
    fn the_samples_are_what_they_shall_be() {
        samples().iter().for_each(|s| fuzz(s));
    }
}
