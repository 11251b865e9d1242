//! [`Plan`]: what one host shall have. It travels as JSON from the cloud to the host's agent.

use core::net::{IpAddr, SocketAddrV4};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// See the module's documentation. All lists are sorted by ids, so that equal states give equal plans.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Where this host gets VXLAN from others. Without it there are no tunnels.
    pub address: Option<IpAddr>,
    /// Tunnels carry broadcast, multicast and unknown unicast to the network's other hosts, so an address can
    /// move between guests. Without it they answer ARP themselves, and pass none. All hosts must agree.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub flooding: bool,
    /// The tunnel addresses of all hosts of the cloud.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<IpAddr>,
    /// The networks that anything on this host is in.
    pub networks: Vec<Network>,
    /// The interfaces of its servers.
    pub ports: Vec<Port>,
    /// The ids of those whose cards have several queues. QEMU can open a tap only in the mode that it has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub multi_queue: Vec<String>,
    /// The security groups of these, and those that their rules name.
    pub groups: Vec<Group>,
    /// The routers that are here.
    pub routers: Vec<Router>,
    /// The load balancers that are here. From format level 3 on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub balancers: Vec<crate::balancer::Balancer>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Network {
    pub id: String,
    /// The longest packet.
    pub mtu: u32,
    /// How its frames leave the host.
    pub wire: Wire,
    pub subnets: Vec<Subnet>,
    /// Its ports on other hosts.
    pub remote: Vec<Remote>,
    /// Its DNS domain without the last dot, if it has its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    /// The addresses of the host names in that domain.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: BTreeMap<String, Vec<IpAddr>>,
}

impl Network {
    /// The domain of its guests.
    pub fn domain(&self) -> &str {
        self.domain.as_deref().unwrap_or(crate::dns::DEFAULT_DOMAIN)
    }
}

/// How frames of a network leave the host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Wire {
    /// In VXLAN, by this number.
    Vxlan(u32),
    /// By a bridge that is there already.
    Bridge(String),
    /// By a device that is there already, with this tag.
    Vlan(String, u16),
    /// Not at all.
    Local,
}

/// A subnet, as far as guests are told of it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Subnet {
    /// Its addresses.
    pub cidr: IpNet,
    /// The default gateway.
    pub gateway: Option<IpAddr>,
    /// The host answers DHCP.
    pub dhcp: bool,
    /// The host announces the subnet's router, whose MAC address this is.
    pub announce: Option<Announce>,
    /// Name servers. Without any it is the host's own.
    pub dns: Vec<IpAddr>,
    /// Routes that do not lead over the gateway.
    #[serde(rename = "ways")]
    pub host_routes: Vec<Route>,
}

/// The contents of a router's announcement.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Announce {
    /// The router's MAC address; its own link-local address follows from it.
    pub mac: String,
    /// Guests make their addresses themselves.
    pub auto: bool,
    /// All else comes by DHCPv6.
    pub other: bool,
    /// Addresses come by DHCPv6.
    pub managed: bool,
}

/// A destination and the next hop.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Route {
    pub to: IpNet,
    pub via: IpAddr,
}

/// A port on another host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Remote {
    pub mac: String,
    pub ips: Vec<IpAddr>,
    /// Where its host gets VXLAN.
    pub host: IpAddr,
}

/// An interface of a server.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Port {
    pub id: String,
    pub network: String,
    pub mac: String,
    /// False: nothing gets through.
    pub up: bool,
    pub ips: Vec<IpAddr>,
    /// More that it may send as: MAC address and addresses.
    pub pairs: Vec<(String, IpNet)>,
    /// False: it is not filtered at all.
    pub security: bool,
    pub groups: Vec<String>,
    /// They replace the options of the same codes in its guest's answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dhcp_options: Vec<ExtraOption>,
    /// For what its guest sends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress_limit: Option<Limit>,
    /// For what its guest receives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress_limit: Option<Limit>,
    /// Its connections are not tracked, so replies need rules of their own.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_stateless: bool,
    /// Frames with VLAN tags are dropped both ways, even without `security`.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_untagged: bool,
    /// It has no card of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subport: Option<Subport>,
}

/// The frames with one tag on another port's card.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Subport {
    /// The id of that port.
    pub parent: String,
    /// The tag.
    pub vlan: u16,
}

/// A DHCP option that a port's owner has set.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ExtraOption {
    /// Of DHCPv6, or of DHCPv4.
    pub is_v6: bool,
    pub code: u16,
    /// Its bytes in a packet. Without any it is not sent at all.
    pub data: Vec<u8>,
}

/// A limit of bandwidth.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// In 1,000 bits a second; never 0.
    pub kbps: u32,
    /// What may pass at once beyond one second's worth, in 1,000 bits.
    pub burst_kbits: u32,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Group {
    pub id: String,
    pub rules: Vec<Rule>,
    /// The addresses of all that is in it, if a rule names it.
    pub members: Vec<IpAddr>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// To the guest, or from it.
    pub ingress: bool,
    /// IPv6, or IPv4.
    pub is_v6: bool,
    /// Number of the protocol.
    pub protocol: Option<u8>,
    /// Ports from here; of ICMP the type.
    pub min: Option<u16>,
    /// Ports up to here; of ICMP the code.
    pub max: Option<u16>,
    /// The other side's addresses.
    pub prefix: Option<IpNet>,
    /// The other side's group.
    pub remote: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Router {
    pub id: String,
    /// In subnets of its project.
    #[serde(rename = "legs")]
    pub interfaces: Vec<RouterInterface>,
    /// Its external gateway.
    #[serde(rename = "exit")]
    pub gateway: Option<Gateway>,
    /// Extra routes.
    #[serde(rename = "ways")]
    pub routes: Vec<Route>,
    /// Floating addresses, each with the address that it leads to.
    pub floating: Vec<(IpAddr, IpAddr)>,
    /// Single ports of floating addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forwardings: Vec<Forwarding>,
}

/// A port of a floating address that leads to a guest's.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forwarding {
    /// The number of the protocol.
    pub protocol: u8,
    /// The floating address and its port.
    pub external: SocketAddrV4,
    /// The guest's address and port.
    pub internal: SocketAddrV4,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RouterInterface {
    pub port: String,
    /// The network that it is in.
    pub network: String,
    pub mac: String,
    /// Its addresses, each with the length of the subnet's prefix.
    pub ips: Vec<IpNet>,
}

/// The interface in an external network.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Gateway {
    #[serde(rename = "leg")]
    pub interface: RouterInterface,
    /// Where everything else goes.
    pub via: Vec<IpAddr>,
    /// Guests without a floating address go out by the router's own.
    pub snat: bool,
}

impl Plan {
    /// Something in it that does not look like what it should be, if there is any. It must get into no
    /// command.
    pub fn invalid_name(&self) -> Option<String> {
        let is_id = |id: &&str| {
            (1..=64).contains(&id.len()) && id.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-')
        };
        let is_mac = |m: &&str| crate::mac::bytes(m).is_some();
        let interfaces = || {
            self.routers
                .iter()
                .flat_map(|r| r.interfaces.iter().chain(r.gateway.as_ref().map(|e| &e.interface)))
        };

        let ids = self.networks.iter().map(|n| n.id.as_str());
        let ids = ids.chain(self.ports.iter().flat_map(|p| [p.id.as_str(), &p.network]));
        let ids = ids.chain(self.ports.iter().flat_map(|p| &p.groups).map(String::as_str));
        let ids = ids.chain(self.ports.iter().flat_map(|p| &p.subport).map(|s| s.parent.as_str()));
        let ids = ids.chain(self.groups.iter().map(|g| g.id.as_str()));
        let ids = ids.chain(self.routers.iter().map(|r| r.id.as_str()));
        let mut ids = ids.chain(interfaces().flat_map(|l| [l.port.as_str(), &l.network]));

        let macs = self.ports.iter().flat_map(|p| [&p.mac].into_iter().chain(p.pairs.iter().map(|(m, _)| m)));
        let macs = macs.chain(self.networks.iter().flat_map(|n| &n.remote).map(|r| &r.mac));
        let mut macs = macs.chain(interfaces().map(|l| &l.mac)).map(String::as_str);

        let bridges = self.networks.iter().filter_map(|n| match &n.wire {
            Wire::Bridge(name) | Wire::Vlan(name, _) => Some(name.as_str()),
            _ => None,
        });
        let mut bridges = bridges.filter(|b| !crate::names::is_device(b));
        let invalid = ids.find(|id| !is_id(id)).or_else(|| macs.find(|m| !is_mac(m)));
        invalid.or_else(|| bridges.next()).map(str::to_owned)
    }
}
