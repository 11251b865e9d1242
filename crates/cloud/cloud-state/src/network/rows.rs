//! The records of the network service. Their JSON is beside the handlers of each kind.

use super::attributes::{FloatingName, PortAttributes};
use super::default_rules::DefaultRules;
use super::external_dns::Publication;
use super::forwarding::PortForwarding;
use super::meta::Meta;
use super::qos::QosPolicy;
use super::rbac::{RbacBy, RbacPolicy};
use super::retired::RetiredPort;
use super::topology::Topology;
use super::vlans::{SegmentRange, Trunk, TrunkRole};
use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::owned::{self, owned};
use crate::table::{Migration, Row};
use core::net::IpAddr;
use ipnet::IpNet;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

crate::table::tables! {
    /// The tables of the network service.
    Tables {
        networks: Network,
        subnets: Subnet,
        /// Pools that subnets are cut from.
        pools: Pool,
        scopes: Scope,
        /// Ports: everything that has an address in a network.
        ports: Port,
        /// Rare attributes of ports, by the ports.
        port_attributes: PortAttributes,
        /// Security groups.
        groups: Group,
        /// Their rules.
        rules: GroupRule,
        /// The rules that new groups get.
        default_rules: DefaultRules,
        trunks: Trunk,
        /// VLAN ids for projects' networks.
        segment_ranges: SegmentRange,
        routers: Router,
        /// Those that are leaving their hosts.
        withdrawn_routers: super::withdrawn::WithdrawnRouter,
        /// Addresses that routers have given up, and their hosts may still have.
        former_addresses: super::former_address::FormerAddress,
        /// Routers and load balancers that no host may take.
        withheld: Withheld,
        /// Former ports of load balancers that a host may still have.
        retired_ports: RetiredPort,
        /// Floating addresses.
        floating: Floating,
        /// DNS names of floating addresses, by the addresses' ids.
        floating_names: FloatingName,
        /// The names that Designate may have, likewise.
        publications: Publication,
        /// Limits of projects that have their own.
        quotas: Quota,
        /// Hosts that carry networks.
        hosts: Host,
        /// Ports and routers that their hosts could not set up.
        faults: HostFault,
        /// Resources that are shared with other projects.
        rbac: RbacPolicy,
        /// QoS policies, with their rules.
        qos: QosPolicy,
        /// Forwarded ports of floating addresses.
        forwardings: PortForwarding,
        /// Networks that were made for projects, by the projects.
        topologies: Topology,
    }
}

impl Tables {
    /// A project is deleted, so nothing is shared with it any more. Its resources stay, as with stock, and
    /// other projects may use them by its policies. A network that was external for it alone stays external
    /// for nobody: its routers may still have their gateways there.
    pub fn drop_project(&mut self, project: &str) {
        self.rbac.remove_by_for_cloud(RbacBy::Target(project));
        self.topologies.remove(project);
    }
}

/// How a network's frames get from host to host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Wire {
    /// In VXLAN, by this number.
    Vxlan(u32),
    /// On a physical network, which each host knows as a bridge.
    Flat(String),
    /// On a physical network, with this tag. From format level 3 on.
    Vlan(String, u16),
    /// Not at all.
    Local,
}

impl Wire {
    /// The physical network that a host needs for it.
    pub fn physical(&self) -> Option<&String> {
        match self {
            Wire::Flat(name) | Wire::Vlan(name, _) => Some(name),
            Wire::Vxlan(_) | Wire::Local => None,
        }
    }
}

/// Level 3 adds fields to networks and ports that are left out while they are empty.
const OPTIONAL_FIELDS: &[Migration] = &[Migration {
    level: CloudLevel::V3,
    up: |_| {},
    down: |row| {
        let is_later = |name: &str| ["dns_domain", "dns_name", "trunk"].contains(&name);
        row.as_object_mut().into_iter().for_each(|fields| fields.retain(|name, _| !is_later(name)));
    },
}];

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Network {
        pub id: String,
        pub project: String,
        pub name: String,
        pub up: bool,
        pub shared: bool,
        /// Routers may have their gateway here, and floating addresses come from it.
        pub external: bool,
        pub is_default: bool,
        /// Whether new ports are filtered.
        pub port_security: bool,
        pub mtu: u32,
        pub wire: Wire,
        /// It is external only for the projects that RBAC policies name. From format level 2 on.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        pub is_restricted: bool,
        /// For its ports that have none. From format level 2 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub qos_policy: Option<String>,
        /// Of its ports' names, with the last dot. From format level 3 on.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub dns_domain: String,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Network {
    pub fn is_external_for_all(&self) -> bool {
        self.external && !self.is_restricted
    }
}

impl Row for Network {
    const PREFIX: &'static str = "network/network/";
    const MIGRATIONS: &'static [Migration] = OPTIONAL_FIELDS;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Network>) {
        entries.add(NetworksBy::Project(&self.project));
        entries.extend((self.shared || self.is_external_for_all()).then_some(NetworksBy::Public));
        entries.extend(self.qos_policy.as_deref().map(NetworksBy::Qos));

        match &self.wire {
            Wire::Vxlan(vni) => entries.extend([NetworksBy::Vxlan(*vni)]),
            Wire::Vlan(name, id) => entries.extend([NetworksBy::Vlan(name, *id), NetworksBy::Vlans(name)]),
            Wire::Flat(_) | Wire::Local => {}
        }
    }

    fn topics(&self, generations: &mut Generations) {
        let Network { id, wire, qos_policy, dns_domain, .. } = self;
        generations.add(Topic::Network(id), &(id, self.up, self.mtu, wire, qos_policy, dns_domain));
        if let Wire::Vlan(physical, _) = wire {
            generations.add(Topic::Vlans(physical), id);
        }
    }
}

/// The indexes of [`Network`].
#[derive(Hash)]
pub enum NetworksBy<'a> {
    Project(&'a str),
    Vxlan(u32),
    /// Physical network and tag.
    Vlan(&'a str, u16),
    /// All VLAN networks of a physical network.
    Vlans(&'a str),
    /// Those that all projects see: shared or external.
    Public,
    Qos(&'a str),
}

impl IndexKey<Network> for NetworksBy<'_> {}

/// Addresses from one to another, both included.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub start: IpAddr,
    pub end: IpAddr,
}

/// A static route, which does not lead over the gateway.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct StaticRoute {
    pub destination: IpNet,
    pub nexthop: IpAddr,
}

/// How guests of an IPv6 subnet come to their addresses.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// From announced prefixes and their own MAC.
    Slaac,
    /// The same, and the rest by DHCPv6.
    Stateless,
    /// All by DHCPv6.
    Stateful,
}

impl Mode {
    pub fn name(self) -> &'static str {
        match self {
            Mode::Slaac => "slaac",
            Mode::Stateless => "dhcpv6-stateless",
            Mode::Stateful => "dhcpv6-stateful",
        }
    }
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Subnet {
        pub id: String,
        pub project: String,
        pub network: String,
        pub name: String,
        pub cidr: IpNet,
        pub gateway: Option<IpAddr>,
        pub dhcp: bool,
        pub ra_mode: Option<Mode>,
        pub address_mode: Option<Mode>,
        /// Addresses are given out of these.
        pub ranges: Vec<Range>,
        pub dns: Vec<IpAddr>,
        #[serde(rename = "ways")]
        pub host_routes: Vec<StaticRoute>,
        /// The pool that it was cut from.
        pub pool: Option<String>,
        /// Only for ports of these owners, if there are any.
        pub service_types: Vec<String>,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Subnet {
    pub fn is_v6(&self) -> bool {
        self.cidr.addr().is_ipv6()
    }

    /// Guests make their addresses themselves.
    pub fn is_auto(&self) -> bool {
        let makes = |m: Option<Mode>| matches!(m, Some(Mode::Slaac | Mode::Stateless));
        makes(self.ra_mode) || makes(self.address_mode)
    }
}

impl Row for Subnet {
    const PREFIX: &'static str = "network/subnet/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Subnet>) {
        entries.add(SubnetsBy::Project(&self.project));
        entries.add(SubnetsBy::Network(&self.network));
        entries.extend(self.pool.as_deref().map(SubnetsBy::Pool));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Network(&self.network), self);
    }
}

/// The indexes of [`Subnet`].
#[derive(Hash)]
pub enum SubnetsBy<'a> {
    Project(&'a str),
    Network(&'a str),
    Pool(&'a str),
}

impl IndexKey<Subnet> for SubnetsBy<'_> {}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Pool {
        pub id: String,
        pub project: String,
        pub name: String,
        pub prefixes: Vec<IpNet>,
        pub default_length: u8,
        pub min_length: u8,
        pub max_length: u8,
        pub shared: bool,
        pub is_default: bool,
        /// Addresses that one project may have out of it (of IPv6: networks of length 64).
        pub quota: Option<u64>,
        pub scope: Option<String>,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Pool {
    pub fn is_v6(&self) -> bool {
        self.prefixes.first().is_some_and(|p| p.addr().is_ipv6())
    }
}

impl Row for Pool {
    const PREFIX: &'static str = "network/pool/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Pool>) {
        entries.add(PoolsBy::Project(&self.project));
        entries.extend(self.scope.as_deref().map(PoolsBy::Scope));
    }
}

/// The indexes of [`Pool`].
#[derive(Hash)]
pub enum PoolsBy<'a> {
    Project(&'a str),
    Scope(&'a str),
}

impl IndexKey<Pool> for PoolsBy<'_> {}

owned! {
    /// Addresses of one scope do not overlap.
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Scope {
        pub id: String,
        pub project: String,
        pub name: String,
        pub version: u8,
        pub shared: bool,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Row for Scope {
    const PREFIX: &'static str = "network/scope/";

    fn key(&self) -> String {
        self.id.clone()
    }
}

/// The owner of a router's port in one of its subnets.
pub const INTERFACE: &str = "network:router_interface";

/// An address of a port.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Fixed {
    pub subnet: String,
    pub address: IpAddr,
}

/// An extra DHCP option, as its owner wrote it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct DhcpOption {
    pub name: String,
    pub value: String,
    pub is_v6: bool,
}

/// More that a port may send as.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    pub mac: String,
    pub net: IpNet,
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Port {
        pub id: String,
        /// Empty for ports that the service has for itself.
        pub project: String,
        pub network: String,
        pub name: String,
        pub mac: String,
        pub up: bool,
        /// The server or router that it belongs to.
        pub device: String,
        /// `compute:nova`, `network:router_interface` ...
        pub owner: String,
        pub ips: Vec<Fixed>,
        pub pairs: Vec<Pair>,
        /// False: it is not filtered at all.
        pub security: bool,
        pub groups: Vec<String>,
        /// The host that it is on, or shall be.
        pub host: String,
        /// A second host that has it, while its server moves there live. From format level 2 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub migrating_to: Option<String>,
        /// Its host has said that it is connected.
        pub wired: bool,
        /// It was made for its server, and goes with it.
        pub of_server: bool,
        pub vnic: String,
        pub profile: Map<String, Value>,
        /// From format level 2 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub qos_policy: Option<String>,
        /// From format level 2 on.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub dhcp_options: Vec<DhcpOption>,
        /// From format level 3 on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub trunk: Option<TrunkRole>,
        /// In lower case. From format level 3 on.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub dns_name: String,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Port {
    /// The service has it for itself: routers, floating addresses.
    pub fn is_own(&self) -> bool {
        self.owner.starts_with("network:")
    }

    /// Its parent and its tag, if it is a subport.
    pub fn subport(&self) -> Option<(&String, u16)> {
        self.trunk.as_ref().and_then(|role| Some((&role.parent, role.vlan?)))
    }

    /// The first label of its `dns_name`, if it has one.
    pub fn hostname(&self) -> Option<&str> {
        self.dns_name.split('.').next().filter(|label| !label.is_empty())
    }

    /// The hosts that it is bound to.
    pub fn hosts(&self) -> impl Iterator<Item = &String> {
        let second = self.migrating_to.iter().filter(|host| **host != self.host);
        [&self.host].into_iter().filter(|host| !host.is_empty()).chain(second)
    }
}

impl Row for Port {
    const PREFIX: &'static str = "network/port/";
    const MIGRATIONS: &'static [Migration] = OPTIONAL_FIELDS;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Port>) {
        entries.add(PortsBy::Project(&self.project));
        entries.add(PortsBy::Network(&self.network));
        entries.add(PortsBy::Mac(&self.network, &self.mac));
        entries.extend(
            self.ips.iter().flat_map(|f| [PortsBy::Ip(&self.network, f.address), PortsBy::Subnet(&f.subnet)]),
        );

        entries.extend(self.groups.iter().map(|g| PortsBy::Group(g)));
        entries.extend((!self.device.is_empty()).then_some(PortsBy::Device(&self.device)));
        entries.extend(self.qos_policy.as_deref().map(PortsBy::Qos));
        entries.extend(self.hosts().map(|host| PortsBy::Host(host)));
        entries.extend(self.subport().map(|(parent, _)| PortsBy::Parent(parent)));
        if let Some(hostname) = self.hostname() {
            entries.extend([PortsBy::Named(&self.network), PortsBy::Hostname(&self.network, hostname)]);
        }
    }

    fn topics(&self, generations: &mut Generations) {
        // Not `wired`, the name or the revision: no host needs them.
        let Port { id, network, mac, ips, pairs, .. } = self;
        let whole =
            (id, network, mac, ips, pairs, self.up, &self.device, &self.owner, self.security, &self.groups);
        for host in self.hosts() {
            generations.add(Topic::Host(host), &(whole, &self.qos_policy, &self.dhcp_options, &self.trunk));
            generations.add(Topic::NetworkPorts(network), &(id, mac, ips, host));
        }

        if self.is_own() {
            generations.add(Topic::Router(&self.device), &whole);
        }

        if let Some(hostname) = self.hostname() {
            generations.add(Topic::Network(network), &(id, hostname, ips));
        }

        // Hosts announce it to guests.
        if self.owner == INTERFACE {
            generations.add(Topic::Network(network), &(id, mac, ips));
        }

        for group in &self.groups {
            generations.add(Topic::GroupMembers(group), &(id, ips, pairs));
        }
    }
}

/// The indexes of [`Port`].
#[derive(Hash)]
pub enum PortsBy<'a> {
    Project(&'a str),
    Network(&'a str),
    /// Network and MAC address.
    Mac(&'a str, &'a str),
    /// Network and IP address.
    Ip(&'a str, IpAddr),
    Subnet(&'a str),
    Group(&'a str),
    Device(&'a str),
    Host(&'a str),
    Qos(&'a str),
    /// The subports of this port.
    Parent(&'a str),
    /// Those of a network that have a `dns_name`.
    Named(&'a str),
    /// Network and [`Port::hostname`].
    Hostname(&'a str, &'a str),
}

impl IndexKey<Port> for PortsBy<'_> {}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Group {
        pub id: String,
        pub project: String,
        pub name: String,
        pub stateful: bool,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Row for Group {
    const PREFIX: &'static str = "network/group/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Group>) {
        entries.add(GroupsBy::Project(&self.project));
        entries.add(GroupsBy::Name(&self.project, &self.name));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Group(&self.id), &(&self.id, &self.name, self.stateful));
    }
}

/// The indexes of [`Group`].
#[derive(Hash)]
pub enum GroupsBy<'a> {
    Project(&'a str),
    /// Project and name.
    Name(&'a str, &'a str),
}

impl IndexKey<Group> for GroupsBy<'_> {}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct GroupRule {
        pub id: String,
        pub project: String,
        pub group: String,
        pub is_v6: bool,
        pub ingress: bool,
        /// As it was given: a name or a number.
        pub protocol: Option<String>,
        /// Of ICMP these are type and code.
        pub min: Option<u16>,
        pub max: Option<u16>,
        pub prefix: Option<IpNet>,
        /// Ports that are in this group.
        pub remote: Option<String>,
        /// None: nobody said.
        pub description: Option<String>,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Row for GroupRule {
    const PREFIX: &'static str = "network/rule/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<GroupRule>) {
        entries.add(RulesBy::Project(&self.project));
        entries.add(RulesBy::Group(&self.group));
        entries.extend(self.remote.as_deref().map(RulesBy::Remote));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Group(&self.group), self);
    }
}

/// The indexes of [`GroupRule`].
#[derive(Hash)]
pub enum RulesBy<'a> {
    Project(&'a str),
    Group(&'a str),
    Remote(&'a str),
}

impl IndexKey<GroupRule> for RulesBy<'_> {}

/// A router's external gateway.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Gateway {
    pub network: String,
    pub port: String,
    /// Guests without a floating address go out by the router's own.
    pub snat: bool,
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Router {
        pub id: String,
        pub project: String,
        pub name: String,
        pub up: bool,
        pub gateway: Option<Gateway>,
        #[serde(rename = "ways")]
        pub routes: Vec<StaticRoute>,
        /// Where it runs; empty while no host can take it.
        pub host: String,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Row for Router {
    const PREFIX: &'static str = "network/router/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Router>) {
        entries.add(RoutersBy::Project(&self.project));
        entries.extend((!self.host.is_empty()).then_some(RoutersBy::Host(&self.host)));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.host), self);
    }
}

/// The indexes of [`Router`].
#[derive(Hash)]
pub enum RoutersBy<'a> {
    Project(&'a str),
    Host(&'a str),
}

impl IndexKey<Router> for RoutersBy<'_> {}

/// An imported router or load balancer, at whose addresses another cloud still answers.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Withheld {
    pub id: String,
}

impl Row for Withheld {
    const PREFIX: &'static str = "network/withheld/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        self.id.clone()
    }
}

/// The port that a floating address leads to.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub port: String,
    pub fixed: IpAddr,
    pub router: String,
}

owned! {
    #[derive(Serialize, Deserialize, Debug)]
    pub struct Floating {
        pub id: String,
        pub project: String,
        pub network: String,
        pub address: IpAddr,
        /// The port that holds the address.
        pub holder: String,
        pub target: Option<Target>,
        pub meta: Meta,
    }

    fn target(&self) -> owned::Target {
        owned::Target::project(&self.project)
    }
}

impl Row for Floating {
    const PREFIX: &'static str = "network/floating/";

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<Floating>) {
        entries.add(FloatingBy::Project(&self.project));
        entries.extend(
            self.target.iter().flat_map(|t| [FloatingBy::Port(&t.port), FloatingBy::Router(&t.router)]),
        );
    }

    fn topics(&self, generations: &mut Generations) {
        for topic in self.target.iter().flat_map(|t| [Topic::Floating(&t.port), Topic::Router(&t.router)]) {
            generations.add(topic, &(self.address, &self.target));
        }
    }
}

/// The indexes of [`Floating`].
#[derive(Hash)]
pub enum FloatingBy<'a> {
    Project(&'a str),
    Port(&'a str),
    Router(&'a str),
}

impl IndexKey<Floating> for FloatingBy<'_> {}

#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Quota {
    pub project: String,
    /// -1 is no limit.
    pub limits: BTreeMap<String, i64>,
}

impl Row for Quota {
    const PREFIX: &'static str = "network/quota/";

    fn key(&self) -> String {
        self.project.clone()
    }
}

/// A host as far as networks go.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Host {
    pub name: String,
    /// Other hosts send it VXLAN here.
    pub address: IpAddr,
    /// Its bridges to physical networks, by the names of these.
    pub bridges: BTreeMap<String, String>,
    pub alive: bool,
    /// Seconds since 1970.
    pub since: u32,
}

impl Row for Host {
    const PREFIX: &'static str = "network/host/";

    fn key(&self) -> String {
        self.name.clone()
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Host(&self.name), &(&self.name, self.address, &self.bridges));
        generations.add(Topic::Peers, &(&self.name, self.address));
    }
}

/// A host's report about one port or router. It holds while that is on the host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HostFault {
    pub host: String,
    /// The port or router.
    pub id: String,
    pub reason: String,
}

impl Row for HostFault {
    const PREFIX: &'static str = "network/fault/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        format!("{}/{}", self.host, self.id)
    }
}
