//! Subnets.

use crate::addresses::{self, bounds, overlap};
use crate::eye::Eye;
use crate::ids::uuid;
use crate::input::{self, address, bad, fault, invalid, switch};
use crate::lists::{self, Kind};
use crate::{networks, pools, quotas, sharing};
use cloud_state::network::{Fixed, Meta, Mode, NetworksBy, PortsBy, Range, Subnet, SubnetsBy, Tables, Way};
use cloud_state::{Ctx, Reply, State};
use core::net::IpAddr;
use http_core::{Answer, Fault, Fields};
use ipnet::IpNet;
use serde_json::{Map, Value, json};

pub const KIND: Kind = Kind {
    one: "subnet",
    many: "subnets",
    attributes: &[
        "id",
        "name",
        "tenant_id",
        "project_id",
        "network_id",
        "ip_version",
        "subnetpool_id",
        "enable_dhcp",
        "ipv6_ra_mode",
        "ipv6_address_mode",
        "gateway_ip",
        "cidr",
        "allocation_pools",
        "host_routes",
        "dns_nameservers",
        "description",
        "service_types",
        "tags",
        "created_at",
        "updated_at",
        "revision_number",
        "prefixlen",
        "use_default_subnetpool",
    ],
};
/// Ranges, name servers and routes of one subnet.
const LIST_MAX: usize = 50;

pub fn find<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Subnet, Fault> {
    let found = all.subnets.get(id).filter(|s| eye.subnet(all, s));
    found.ok_or_else(|| fault(404, "SubnetNotFound", format!("Subnet {id} could not be found.")))
}

pub fn ways_json(ways: &[Way]) -> Value {
    ways.iter().map(|w| json!({"destination": w.destination.to_string(), "nexthop": w.nexthop})).collect()
}
fn json(s: &Subnet) -> Value {
    let ranges: Vec<Value> = s.ranges.iter().map(|r| json!({"start": r.start, "end": r.end})).collect();
    let out = json!({
        "id": s.id, "name": s.name, "network_id": s.network, "ip_version": if s.is_v6() { 6 } else { 4 },
        "subnetpool_id": s.pool, "enable_dhcp": s.dhcp, "ipv6_ra_mode": s.ra_mode.map(Mode::name),
        "ipv6_address_mode": s.address_mode.map(Mode::name), "gateway_ip": s.gateway,
        "cidr": s.cidr.to_string(), "allocation_pools": ranges, "host_routes": ways_json(&s.ways),
        "dns_nameservers": s.dns, "service_types": s.service_types,
    });
    s.meta.show(&s.project, out)
}

/// `GET /v2.0/subnets`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    let networks = eye.own_networks(all).chain(all.networks.by(NetworksBy::Public));
    let networks = networks.chain(sharing::granted(all, eye.project()).filter_map(|id| all.networks.get(id)));
    let keys = networks.map(|n| SubnetsBy::Network(&n.id)).chain([SubnetsBy::Project(eye.project())]);
    lists::list_rows(ctx, &KIND, &["shared"], &eye.select(&all.subnets, keys), |s| {
        let mut item = eye.subnet(all, s).then(|| json(s))?;
        item["shared"] = all.networks.get(&s.network).is_some_and(|n| eye.shares(all, n)).into();
        Some(item)
    })
}
/// `GET /v2.0/subnets/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    lists::show(ctx, &KIND, json(find(&state.network, &Eye::of(ctx), ctx.param("id"))?))
}

/// Routes as clients write them.
pub fn ways(f: Fields<'_>, name: &str) -> Result<Option<Vec<Way>>, Fault> {
    let Some(list) = f.list(name, LIST_MAX)? else { return Ok(None) };
    let mut ways = Vec::new();
    for item in list {
        let way = Way {
            destination: input::net(name, &item["destination"])?,
            nexthop: address(name, &item["nexthop"])?,
        };
        if way.destination.addr().is_ipv4() != way.nexthop.is_ipv4() {
            return Err(bad(format!("Invalid input for {name}. Reason: {item} is of two IP versions.")));
        }
        if !ways.contains(&way) {
            ways.push(way);
        }
    }
    Ok(Some(ways))
}

fn mode(f: Fields<'_>, name: &str) -> Result<Option<Mode>, Fault> {
    let Some(text) = f.text(name, 0..=32)? else { return Ok(None) };
    let found = Mode::ALL.iter().find(|(n, _)| *n == text).map(|(_, m)| *m);
    found.map(Some).ok_or_else(|| {
        let names = Mode::ALL.map(|(n, _)| n);
        bad(format!("Invalid input for {name}. Reason: '{text}' is not in {names:?}."))
    })
}

fn ranges(s: &Subnet, f: Fields<'_>) -> Result<Option<Vec<Range>>, Fault> {
    let Some(list) = f.list("allocation_pools", LIST_MAX)? else { return Ok(None) };
    let (first, last) = addresses::usable(&s.cidr);
    let mut ranges: Vec<Range> = Vec::new();
    for item in list {
        let (start, end) =
            (address("allocation_pools", &item["start"])?, address("allocation_pools", &item["end"])?);
        let shown = format!("{start}-{end}");
        let is_range = start.is_ipv4() == end.is_ipv4() && start <= end && start.is_ipv6() == s.is_v6();
        if !is_range {
            return Err(fault(
                400,
                "InvalidAllocationPool",
                format!("The allocation pool {shown} is not valid."),
            ));
        }
        if addresses::number(start) < first || addresses::number(end) > last {
            let says = format!("The allocation pool {shown} spans beyond the subnet cidr {}.", s.cidr);
            return Err(fault(400, "OutOfBoundsAllocationPool", says));
        }
        if let Some(other) =
            ranges.iter().find(|r| r.has(start) || r.has(end) || start < r.start && r.end < end)
        {
            let says = format!(
                "Found overlapping allocation pools: {}-{} {shown} for subnet {}.",
                other.start, other.end, s.cidr
            );
            return Err(fault(409, "OverlappingAllocationPools", says));
        }
        ranges.push(Range { start, end });
    }
    ranges.sort_by_key(|r| r.start);
    Ok(Some(ranges))
}

fn check_gateway(s: &Subnet) -> Result<(), Fault> {
    let Some(gateway) = s.gateway else { return Ok(()) };
    if gateway.is_ipv6() != s.is_v6() {
        return Err(invalid(format!("gateway_ip '{gateway}' does not match the ip_version of the subnet")));
    }
    let (first, last) = bounds(&s.cidr);
    let n = addresses::number(gateway);
    if !s.is_v6() && s.cidr.prefix_len() < 31 && (n == first || n == last) {
        return Err(invalid("Gateway is not valid on subnet"));
    }
    if let Some(r) = s.ranges.iter().find(|r| r.has(gateway)) {
        let says = format!("Gateway ip {gateway} conflicts with allocation pool {}-{}.", r.start, r.end);
        return Err(fault(409, "GatewayConflictWithAllocationPools", says));
    }
    Ok(())
}

/// Name servers in the client's order, which is the order in which guests try them.
fn name_servers(list: &[Value], is_v6: bool) -> Result<Vec<IpAddr>, Fault> {
    let mut servers = Vec::new();
    for item in list {
        let server = address("dns_nameservers", item)?;
        if servers.contains(&server) {
            return Err(bad(format!(
                "Invalid input for dns_nameservers. Reason: Duplicate nameserver '{server}'."
            )));
        }
        if server.is_ipv6() != is_v6 {
            let version = if is_v6 { 6 } else { 4 };
            return Err(invalid(format!(
                "dns_nameserver '{server}' does not match the ip_version '{version}'"
            )));
        }
        servers.push(server);
    }
    Ok(servers)
}

/// Fields that can also change later.
fn set(s: &mut Subnet, f: Fields<'_>) -> Result<(), Fault> {
    if let Some(name) = input::name(f)? {
        name.clone_into(&mut s.name);
    }
    if let Some(d) = input::description(f)? {
        d.clone_into(&mut s.meta.description);
    }
    s.dhcp = switch(f, "enable_dhcp")?.unwrap_or(s.dhcp);
    if let Some(list) = f.list("dns_nameservers", LIST_MAX)? {
        s.dns = name_servers(list, s.is_v6())?;
    }
    if let Some(ways) = ways(f, "host_routes")? {
        s.ways = ways;
    }
    if let Some(types) = input::texts(f, "service_types", LIST_MAX)? {
        s.service_types = types;
    }
    Ok(())
}

/// Where a subnet's addresses come from: what the client names, or a free part of a pool.
fn cidr(all: &Tables, eye: &Eye, project: &str, f: Fields<'_>) -> Result<(IpNet, Option<String>), Fault> {
    let wanted = f.get("cidr").map(|v| input::net("cidr", v)).transpose()?;
    let version = input::number(f, "ip_version")?;
    if !matches!(version, None | Some(4 | 6)) {
        return Err(bad("Invalid input for ip_version. Reason: it is not in [4, 6]."));
    }
    let by_default = switch(f, "use_default_subnetpool")?.unwrap_or(false);
    let pool =
        match f.text("subnetpool_id", 1..=64)? {
            Some(id) => Some(pools::find(all, eye, id)?),
            None if by_default => {
                let is_v6 = version == Some(6);
                let found = all.pools.iter().find(|p| p.is_default && p.is_v6() == is_v6 && eye.pool(all, p));
                Some(found.ok_or_else(|| {
                    bad(format!("No default subnetpool found for IPv{}", version.unwrap_or(4)))
                })?)
            }
            None => None,
        };
    let cidr = match (pool, wanted) {
        (None, None) => return Err(bad("a subnetpool must be specified in the absence of a cidr")),
        (None, Some(cidr)) => cidr,
        (Some(pool), wanted) => pools::cut(all, pool, project, wanted, input::number(f, "prefixlen")?)?,
    };
    if version.is_some_and(|v| (v == 6) != cidr.addr().is_ipv6()) {
        return Err(invalid(format!(
            "cidr '{cidr}' does not match the ip_version '{}'",
            version.unwrap_or(0)
        )));
    }
    Ok((cidr, pool.map(|p| p.id.clone())))
}

pub fn create_one(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    eye: &Eye,
    body: &Map<String, Value>,
) -> Result<Value, Fault> {
    let f = Fields(body);
    let project = input::project(ctx, f)?;
    let network = networks::find(all, eye, f.need_text("network_id", 1..=64)?)?;
    if !eye.owns(&network.project) {
        return Err(fault(403, "PolicyNotAuthorized", "rule:create_subnet is disallowed by policy"));
    }
    let network = network.id.clone();
    quotas::check(all, &project, "subnet", 1)?;
    let (cidr, pool) = cidr(all, eye, &project, f)?;
    let beside = || all.subnets.by(SubnetsBy::Network(&network));
    if beside().any(|s| overlap(&s.cidr, &cidr)) {
        return Err(invalid(format!(
            "Requested subnet with cidr: {cidr} for network: {network} overlaps with another subnet"
        )));
    }
    if beside().any(|s| s.is_v6() == cidr.addr().is_ipv6() && s.pool != pool) {
        let says = "Subnets hosted on the same network must be allocated from the same subnet pool.";
        return Err(fault(400, "NetworkSubnetPoolAffinityError", says));
    }
    let mut s = Subnet {
        id: uuid(&ctx.random()),
        project,
        network,
        name: String::new(),
        gateway: None,
        dhcp: true,
        ra_mode: mode(f, "ipv6_ra_mode")?,
        address_mode: mode(f, "ipv6_address_mode")?,
        ranges: Vec::new(),
        dns: Vec::new(),
        ways: Vec::new(),
        pool,
        service_types: Vec::new(),
        meta: Meta::new(ctx.now, ""),
        cidr,
    };
    set(&mut s, f)?;
    check_modes(&s)?;
    s.ranges = ranges(&s, f)?.unwrap_or_default();
    s.gateway = match body.get("gateway_ip") {
        Some(Value::Null) => None,
        Some(v) => Some(address("gateway_ip", v)?),
        // (Not one that is given out.)
        None => Some(addresses::first_gateway(&cidr)).filter(|g| s.ranges.iter().all(|r| !r.has(*g))),
    };
    if s.ranges.is_empty() {
        s.ranges = addresses::whole_range(&cidr, s.gateway);
    }
    check_gateway(&s)?;
    let value = json(&s);
    all.subnets.put(s.clone());
    if s.is_auto() {
        add_auto(ctx, all, &s);
    }
    if let Some(mut n) = all.networks.get(&s.network).cloned() {
        n.meta.touch(ctx.now);
        all.networks.put(n);
    }
    Ok(value)
}
fn check_modes(s: &Subnet) -> Result<(), Fault> {
    let modes = [s.ra_mode, s.address_mode];
    let is_any = modes.iter().any(Option::is_some);
    if is_any && !s.is_v6() {
        return Err(invalid("ipv6_ra_mode and ipv6_address_mode are for IPv6 subnets only"));
    }
    if is_any && !s.dhcp {
        return Err(invalid(
            "ipv6_ra_mode or ipv6_address_mode cannot be set when enable_dhcp is set to False",
        ));
    }
    if let [Some(ra), Some(address)] = modes
        && ra != address
    {
        return Err(invalid(format!(
            "ipv6_ra_mode set to '{}' with ipv6_address_mode set to '{}' is not valid. If both attributes are set, they must be the same value",
            ra.name(),
            address.name()
        )));
    }
    if s.is_auto() && s.cidr.prefix_len() != 64 {
        return Err(invalid(format!(
            "Invalid CIDR {} for IPv6 address mode. OpenStack uses the EUI-64 address format, which requires the prefix to be /64",
            s.cidr
        )));
    }
    Ok(())
}
/// Guests that are there already make themselves an address of the new subnet.
fn add_auto(ctx: &Ctx<'_>, all: &mut Tables, s: &Subnet) {
    let ports: Vec<_> = all.ports.by(PortsBy::Network(&s.network)).filter(|p| !p.is_own()).cloned().collect();
    for mut p in ports {
        p.ips.push(Fixed { subnet: s.id.clone(), address: addresses::of_mac(&s.cidr, &p.mac) });
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }
}

/// `POST /v2.0/subnets`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &KIND)?;
    let eye = Eye::of(ctx);
    let made = bodies.iter().map(|b| create_one(ctx, &mut state.network, &eye, b));
    lists::made(&KIND, is_many, made.collect::<Result<_, Fault>>()?)
}

/// `PUT /v2.0/subnets/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut s = find(all, &eye, ctx.param("id"))?.clone();
    let fixed = [
        "network_id",
        "ip_version",
        "cidr",
        "subnetpool_id",
        "prefixlen",
        "use_default_subnetpool",
        "ipv6_ra_mode",
        "ipv6_address_mode",
    ];
    let body = input::change(ctx, &KIND, &fixed)?;
    let f = Fields(&body);
    set(&mut s, f)?;
    check_modes(&s)?;
    if let Some(ranges) = ranges(&s, f)? {
        s.ranges = ranges;
    }
    if let Some(gateway) = body.get("gateway_ip") {
        let gateway = if gateway.is_null() { None } else { Some(address("gateway_ip", gateway)?) };
        let old = s.gateway.filter(|_| s.gateway != gateway);
        if let Some(port) = old.and_then(|old| router_port(all, &s, old)) {
            let says = format!(
                "Current gateway ip {} already in use by port {port}. Unable to update.",
                old.map_or(String::new(), |o: IpAddr| o.to_string())
            );
            return Err(fault(409, "GatewayIpInUse", says).into());
        }
        s.gateway = gateway;
    }
    check_gateway(&s)?;
    s.meta.touch(ctx.now);
    let value = json(&s);
    all.subnets.put(s);
    Ok(lists::told(200, &KIND, value))
}
fn router_port(all: &Tables, s: &Subnet, address: IpAddr) -> Option<String> {
    let mut ports = all.ports.by(PortsBy::Ip(&s.network, address));
    ports.find(|p| p.owner == "network:router_interface").map(|p| p.id.clone())
}

/// `DELETE /v2.0/subnets/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.network;
    let s = find(all, &Eye::of(ctx), ctx.param("id"))?.clone();
    let ports: Vec<_> = all.ports.by(PortsBy::Subnet(&s.id)).cloned().collect();
    // (Addresses that guests make themselves hold nobody up.)
    if ports.iter().any(|p| p.is_own() || !s.is_auto()) {
        let says = format!(
            "Unable to complete operation on subnet {}: One or more ports have an IP allocation from this subnet.",
            s.id
        );
        return Err(fault(409, "SubnetInUse", says).into());
    }
    for mut p in ports {
        p.ips.retain(|f| f.subnet != s.id);
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }
    all.subnets.remove(&s.id);
    if let Some(mut n) = all.networks.get(&s.network).cloned() {
        n.meta.touch(ctx.now);
        all.networks.put(n);
    }
    Ok(Answer::empty(204))
}
