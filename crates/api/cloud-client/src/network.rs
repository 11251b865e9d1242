//! Calls of the network and load-balancing services.

use crate::call::{escape, without_nulls};
use crate::resource::path_of;
use crate::{Api, Call};
use cloud_api::balancer::{Balancer, Member, Pool, Stats};
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::groups::{Group, Rule};
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::network::qos::Direction;
use cloud_api::network::routers::Router;
use cloud_api::network::segment_ranges::SegmentRange;
use cloud_api::network::subnets::Subnet;
use cloud_api::object::Object;
use cloud_api::{IdOf, Json};
use http_core::Method;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

/// A network to create on a physical one.
pub struct LanSpec<'a> {
    pub name: &'a str,
    pub physical_network: &'a str,
    /// Without one, its packets have no tag.
    pub vlan: Option<i64>,
    /// All projects may use it.
    pub is_shared: bool,
    /// Its ports have security groups, and pass only the addresses that the cloud has given them.
    pub has_port_security: bool,
}

/// A subnet to create. Ranges and addresses that a user has typed stay text, so the cloud judges them.
#[derive(Default)]
pub struct SubnetSpec<'a> {
    pub name: &'a str,
    pub network: IdOf<Network>,
    /// The guests of an IPv6 range get their addresses by SLAAC.
    pub cidr: &'a str,
    /// Without one, it is the range's first address.
    pub gateway: Option<IpAddr>,
    /// The addresses to give out. Without them, all but the gateway's.
    pub allocation_pool: Option<RangeInclusive<IpAddr>>,
    pub dns_nameservers: Vec<String>,
    pub disable_dhcp: bool,
}

impl SubnetSpec<'_> {
    fn fields(&self) -> Json {
        let is_v6 = self.cidr.contains(':');
        let ipv6_mode = is_v6.then_some("slaac");
        let pools =
            self.allocation_pool.as_ref().map(|pool| json!([{"start": pool.start(), "end": pool.end()}]));

        without_nulls(json!({
            "name": self.name, "network_id": self.network.as_str(), "cidr": self.cidr,
            "ip_version": if is_v6 { 6 } else { 4 },
            "ipv6_address_mode": ipv6_mode, "ipv6_ra_mode": ipv6_mode,
            "gateway_ip": self.gateway, "allocation_pools": pools, "dns_nameservers": self.dns_nameservers,
            "enable_dhcp": !self.disable_dhcp,
        }))
    }
}

/// A rule to add to a security group. What it leaves out, it allows.
pub struct RuleSpec<'a> {
    pub group: &'a IdOf<Group>,
    pub description: Option<&'a str>,
    pub direction: Direction,
    /// A name or a number.
    pub protocol: Option<&'a str>,
    /// The first and the last port, as a user has typed them.
    pub ports: Option<(&'a str, &'a str)>,
    pub remote: Option<Remote<'a>>,
}

/// The other side of a rule. Only a prefix of IPv6 makes it a rule for IPv6.
#[derive(Clone, Copy)]
pub enum Remote<'a> {
    Prefix(&'a str),
    Group(&'a IdOf<Group>),
}

impl RuleSpec<'_> {
    fn fields(&self) -> Json {
        let is_v6 = matches!(self.remote, Some(Remote::Prefix(prefix)) if prefix.contains(':'));
        let (first_port, last_port) = self.ports.unzip();
        let mut fields = json!({
            "security_group_id": self.group.as_str(), "description": self.description,
            "direction": self.direction.as_str(), "ethertype": if is_v6 { "IPv6" } else { "IPv4" },
            "protocol": self.protocol, "port_range_min": first_port, "port_range_max": last_port,
        });

        match self.remote {
            Some(Remote::Prefix(prefix)) => fields["remote_ip_prefix"] = prefix.into(),
            Some(Remote::Group(id)) => fields["remote_group_id"] = id.as_str().into(),
            None => {}
        }
        without_nulls(fields)
    }
}

/// What names a router's interface.
#[derive(Clone, Copy)]
pub enum RouterInterface<'a> {
    /// The subnet whose gateway it is.
    Subnet(&'a IdOf<Subnet>),
    Port(&'a IdOf<Port>),
}

impl RouterInterface<'_> {
    fn body(self) -> Json {
        match self {
            RouterInterface::Subnet(id) => json!({"subnet_id": id.as_str()}),
            RouterInterface::Port(id) => json!({"port_id": id.as_str()}),
        }
    }
}

impl Api {
    /// Makes a private network.
    pub fn create_network(&self, name: &str) -> Call<'_, IdOf<Network>> {
        self.create(json!({"name": name}))
    }

    /// Makes an external network that is a physical one, without a VLAN.
    pub fn create_external_network(&self, name: &str, physical_network: &str) -> Call<'_, IdOf<Network>> {
        self.create(json!({
            "name": name, "router:external": true,
            "provider:network_type": "flat", "provider:physical_network": physical_network,
        }))
    }

    /// Makes a network that is a physical one, or a VLAN of it.
    pub fn create_lan(&self, lan: &LanSpec<'_>) -> Call<'_, IdOf<Network>> {
        self.create(without_nulls(json!({
            "name": lan.name, "shared": lan.is_shared, "port_security_enabled": lan.has_port_security,
            "provider:network_type": if lan.vlan.is_some() { "vlan" } else { "flat" },
            "provider:physical_network": lan.physical_network, "provider:segmentation_id": lan.vlan,
        })))
    }

    /// The names of the physical networks that any host is plugged into.
    pub fn physical_networks(&self) -> Call<'_, BTreeSet<String>> {
        self.prepare(Method::Get, "/network/v2.0/agents").within("agents").decoded_by(|agents, _| {
            let bridges =
                agents.as_array().into_iter().flatten().map(|it| &it["configurations"]["bridge_mappings"]);
            Ok(bridges.filter_map(Json::as_object).flat_map(|bridges| bridges.keys().cloned()).collect())
        })
    }

    /// Offers VLAN ids of a physical network to the networks of all projects.
    pub fn create_vlan_range(
        &self,
        name: &str,
        physical_network: &str,
        ids: RangeInclusive<u16>,
    ) -> Call<'_, IdOf<SegmentRange>> {
        self.create(json!({
            "name": name, "shared": true, "network_type": "vlan", "physical_network": physical_network,
            "minimum": ids.start(), "maximum": ids.end(),
        }))
    }

    /// Adds a subnet to a network.
    pub fn create_subnet(&self, subnet: &SubnetSpec<'_>) -> Call<'_, IdOf<Subnet>> {
        self.create(subnet.fields())
    }

    /// Makes a port with some fields of one that a backup has saved. They are passed on as they are.
    pub fn recreate_port(&self, saved_fields: Object) -> Call<'_, IdOf<Port>> {
        self.create(saved_fields.into())
    }

    /// Fails with 404 unless the session may use this QoS policy.
    pub fn find_qos_policy(&self, id: &str) -> Call<'_, ()> {
        self.prepare(Method::Get, &format!("/network/v2.0/qos/policies/{}", escape(id))).returning_nothing()
    }

    /// Gives a port one such field.
    pub fn set_port_field(&self, port: &IdOf<Port>, field: &str, value: &Json) -> Call<'_, ()> {
        match field {
            "tags" => self
                .prepare(Method::Put, &path_of(port, "/tags"))
                .body(json!({field: value}))
                .returning_nothing(),
            _ => self.update(port, json!({field: value})),
        }
    }

    /// Lets a floating address lead to a port. Without `address`, the port must have only one.
    pub fn bind_floating_ip(
        &self,
        id: &IdOf<FloatingIp>,
        port: &IdOf<Port>,
        address: Option<&str>,
    ) -> Call<'_, ()> {
        self.update(id, without_nulls(json!({"port_id": port.as_str(), "fixed_ip_address": address})))
    }

    /// Forwards a port of a floating address, with the fields of a forwarding that a backup has saved.
    pub fn recreate_port_forwarding(&self, id: &IdOf<FloatingIp>, saved_fields: Json) -> Call<'_, ()> {
        let call = self.prepare(Method::Post, &path_of(id, "/port_forwardings"));
        call.body(json!({"port_forwarding": saved_fields})).returning_nothing()
    }

    /// Replaces a port's security groups.
    pub fn set_security_groups(&self, port: &IdOf<Port>, groups: &[IdOf<Group>]) -> Call<'_, ()> {
        let groups: Vec<&str> = groups.iter().map(IdOf::as_str).collect();
        self.update(port, json!({"security_groups": groups}))
    }

    /// Makes a security group with the default rules.
    pub fn create_security_group(&self, name: &str, description: &str) -> Call<'_, IdOf<Group>> {
        self.create(json!({"name": name, "description": description}))
    }

    /// Lets more traffic pass a security group.
    pub fn create_rule(&self, rule: &RuleSpec<'_>) -> Call<'_, IdOf<Rule>> {
        self.create(rule.fields())
    }

    /// Takes a floating address of an external network. With a port, it leads there at once.
    pub fn create_floating_ip(
        &self,
        network: &IdOf<Network>,
        port: Option<&IdOf<Port>>,
    ) -> Call<'_, IdOf<FloatingIp>> {
        let port = port.map(IdOf::as_str);
        self.create(without_nulls(json!({"floating_network_id": network.as_str(), "port_id": port})))
    }

    /// Lets a floating address lead to a port, or nowhere.
    pub fn associate_floating_ip(&self, id: &IdOf<FloatingIp>, port: Option<&IdOf<Port>>) -> Call<'_, ()> {
        self.update(id, json!({"port_id": port.map(IdOf::as_str)}))
    }

    /// Makes a router. `gateway` is an external network.
    pub fn create_router(&self, name: &str, gateway: Option<&IdOf<Network>>) -> Call<'_, IdOf<Router>> {
        let gateway = gateway.map(|network| json!({"network_id": network.as_str()}));
        self.create(without_nulls(json!({"name": name, "external_gateway_info": gateway})))
    }

    /// Connects a router.
    pub fn add_router_interface(&self, id: &IdOf<Router>, interface: RouterInterface<'_>) -> Call<'_, ()> {
        let call = self.prepare(Method::Put, &path_of(id, "/add_router_interface"));
        call.body(interface.body()).returning_nothing()
    }

    /// Disconnects it.
    pub fn remove_router_interface(&self, id: &IdOf<Router>, interface: RouterInterface<'_>) -> Call<'_, ()> {
        let call = self.prepare(Method::Put, &path_of(id, "/remove_router_interface"));
        call.body(interface.body()).returning_nothing()
    }

    /// A load balancer's counters.
    pub fn balancer_stats(&self, id: &IdOf<Balancer>) -> Call<'_, Stats> {
        self.prepare(Method::Get, &path_of(id, "/stats")).within("stats").returning::<Stats>()
    }

    /// The members of a load balancer's pool.
    pub fn pool_members(&self, id: &IdOf<Pool>) -> Call<'_, Vec<Member>> {
        self.prepare(Method::Get, &path_of(id, "/members")).within("members").returning::<Vec<Member>>()
    }
}
