//! Subnets.

use crate::addresses::{self, bounds, overlap};
use crate::input::{self, bad, cleared, fault, invalid};
use crate::lists::{self, Listing, Shown};
use crate::standard::{Creation, create_all, rename, standard};
use crate::visibility::Visibility;
use crate::{networks, policy as rule, pools, ports, quotas, sharing};
use cloud_api::network::{Create, Resource, Route, RouteSetting, Update, subnets as api};
use cloud_api::{NoContent, Success};
use cloud_route::Deferred;
use cloud_state::network::{
    Fixed, Meta, Mode, NetworksBy, PortsBy, Range, StaticRoute, Subnet, SubnetsBy, Tables,
};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use core::net::IpAddr;
use http_core::Fault;
use ipnet::IpNet;

const MODES: [(api::Ipv6Mode, Mode); 3] = [
    (api::Ipv6Mode::Slaac, Mode::Slaac),
    (api::Ipv6Mode::Stateless, Mode::Stateless),
    (api::Ipv6Mode::Stateful, Mode::Stateful),
];

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Subnet, Fault> {
    let found = all.subnets.get(id).filter(|s| visibility.subnet(all, s));
    found.ok_or_else(|| fault(404, "SubnetNotFound", format!("Subnet {id} could not be found.")))
}

pub fn routes(routes: &[StaticRoute]) -> Vec<Route> {
    routes.iter().map(|w| Route { destination: w.destination.to_string(), nexthop: w.nexthop }).collect()
}

fn shown_mode(mode: Option<Mode>) -> Option<api::Ipv6Mode> {
    MODES.into_iter().find(|(_, stored)| Some(*stored) == mode).map(|(shown, _)| shown)
}

fn stored_mode(mode: Option<api::Ipv6Mode>) -> Option<Mode> {
    MODES.into_iter().find(|(shown, _)| Some(*shown) == mode).map(|(_, stored)| stored)
}

fn shown(s: &Subnet) -> api::Subnet {
    api::Subnet {
        id: s.id.as_str().into(),
        name: s.name.clone(),
        network_id: s.network.as_str().into(),
        ip_version: if s.is_v6() { 6 } else { 4 },
        subnetpool_id: s.pool.clone(),
        enable_dhcp: s.dhcp,
        ipv6_ra_mode: shown_mode(s.ra_mode),
        ipv6_address_mode: shown_mode(s.address_mode),
        gateway_ip: s.gateway,
        cidr: s.cidr.to_string(),
        allocation_pools: s
            .ranges
            .iter()
            .map(|r| api::AllocationPool { start: r.start, end: r.end })
            .collect(),
        host_routes: routes(&s.host_routes),
        dns_nameservers: s.dns.clone(),
        service_types: s.service_types.clone(),
        standard: standard(&s.meta, &s.project),
    }
}

/// `GET /v2.0/subnets`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Subnet> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let networks = visibility.own_networks(all).chain(all.networks.by(NetworksBy::Public));
    let networks =
        networks.chain(sharing::granted(all, visibility.project()).filter_map(|id| all.networks.get(id)));
    let keys = networks.map(|n| SubnetsBy::Network(&n.id)).chain([SubnetsBy::Project(visibility.project())]);

    lists::of_rows(
        ctx,
        &["shared", "prefixlen", "use_default_subnetpool"],
        &visibility.select(&all.subnets, keys),
        |s| {
            let mut item = visibility.subnet(all, s).then(|| shown(s).json())?;
            item["shared"] = all.networks.get(&s.network).is_some_and(|n| visibility.shares(all, n)).into();
            Some(item)
        },
    )
}

/// `GET /v2.0/subnets/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Subnet> {
    lists::show(ctx, shown(find(&state.network, &Visibility::of(ctx), ctx.param("id"))?).json())
}

/// Routes as clients write them.
pub fn parse_routes(name: &str, list: Vec<RouteSetting>) -> Result<Vec<StaticRoute>, Fault> {
    let mut routes = Vec::new();
    for RouteSetting { destination, nexthop } in list {
        let route = StaticRoute { destination: input::net(name, &destination)?, nexthop };
        if route.destination.addr().is_ipv4() != nexthop.is_ipv4() {
            return Err(input::reason(name, format!("{destination} via {nexthop} is of two IP versions")));
        }
        if !routes.contains(&route) {
            routes.push(route);
        }
    }

    Ok(routes)
}

fn ranges(s: &Subnet, list: Vec<api::AllocationPoolSetting>) -> Result<Vec<Range>, Fault> {
    let (first, last) = addresses::usable(&s.cidr);
    let mut ranges: Vec<Range> = Vec::new();
    for api::AllocationPoolSetting { start, end } in list {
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
            let message = format!("The allocation pool {shown} spans beyond the subnet cidr {}.", s.cidr);
            return Err(fault(400, "OutOfBoundsAllocationPool", message));
        }

        if let Some(other) =
            ranges.iter().find(|r| r.has(start) || r.has(end) || start < r.start && r.end < end)
        {
            let message = format!(
                "Found overlapping allocation pools: {}-{} {shown} for subnet {}.",
                other.start, other.end, s.cidr
            );
            return Err(fault(409, "OverlappingAllocationPools", message));
        }

        ranges.push(Range { start, end });
    }

    ranges.sort_by_key(|r| r.start);
    Ok(ranges)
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
        let message = format!("Gateway ip {gateway} conflicts with allocation pool {}-{}.", r.start, r.end);
        return Err(fault(409, "GatewayConflictWithAllocationPools", message));
    }

    Ok(())
}

/// Name servers in the client's order, which is the order in which guests try them.
fn name_servers(list: Vec<IpAddr>, is_v6: bool) -> Result<Vec<IpAddr>, Fault> {
    let mut servers = Vec::new();
    for server in list {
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

/// Refuses to turn DHCP on where no guest could use the address that it gets.
fn check_dhcp(cidr: &IpNet) -> Result<(), Fault> {
    let first = cidr.network();
    let reason = if cidr.prefix_len() + 2 > cidr.max_prefix_len() {
        "Subnet has a prefix length that is incompatible with DHCP service enabled"
    } else if first.is_multicast() {
        "Multicast IP subnet is not supported if enable_dhcp is True"
    } else if first.is_loopback() {
        "Loopback IP subnet is not supported if enable_dhcp is True"
    } else if first.is_ipv4() && first.is_unspecified() {
        "First IP '0.0.0.0' of network is not supported if enable_dhcp is True"
    } else {
        return Ok(());
    };
    Err(invalid(reason))
}

/// Fields that can also change later, but for the gateway.
fn set(s: &mut Subnet, new: api::SubnetSettings) -> Result<(), Fault> {
    rename(new.naming, &mut s.name, &mut s.meta);
    s.dhcp = new.enable_dhcp.unwrap_or(s.dhcp);
    if let Some(list) = cleared(new.dns_nameservers) {
        s.dns = name_servers(list, s.is_v6())?;
    }

    if let Some(list) = cleared(new.host_routes) {
        s.host_routes = parse_routes("host_routes", list)?;
        if let Some(route) = s.host_routes.iter().find(|route| route.nexthop.is_ipv6() != s.is_v6()) {
            return Err(invalid(format!("the route to {} does not match the ip_version", route.destination)));
        }
    }

    if let Some(types) = cleared(new.service_types) {
        s.service_types = input::distinct("service_types", types)?;
    }

    check_modes(s)?;
    if let Some(list) = new.allocation_pools {
        s.ranges = ranges(s, list)?;
    }

    Ok(())
}

/// Where a subnet's addresses come from: what the client names, or a free part of a pool.
fn cidr(
    all: &Tables,
    visibility: &Visibility,
    project: &str,
    new: &api::NewSubnet,
) -> Result<(IpNet, Option<String>), Fault> {
    let requested = new.cidr.as_deref().map(|text| input::net("cidr", text)).transpose()?;
    let version = new.ip_version;
    if !matches!(version, None | Some(4 | 6)) {
        return Err(bad("Invalid input for ip_version. Reason: it is not in [4, 6]."));
    }
    if requested.zip(new.prefixlen).is_some_and(|(cidr, length)| i64::from(cidr.prefix_len()) != length) {
        return Err(bad("cidr and prefixlen must not be supplied together"));
    }

    let by_default = new.use_default_subnetpool.unwrap_or(false);
    if by_default && new.subnetpool_id.is_some() {
        return Err(bad("subnetpool_id and use_default_subnetpool cannot both be specified"));
    }

    let pool =
        match &new.subnetpool_id {
            Some(id) => Some(pools::find(all, visibility, id)?),
            None if by_default => {
                let is_v6 = version == Some(6);
                let found =
                    all.pools.iter().find(|p| p.is_default && p.is_v6() == is_v6 && visibility.pool(all, p));
                Some(found.ok_or_else(|| {
                    bad(format!("No default subnetpool found for IPv{}", version.unwrap_or(4)))
                })?)
            }
            None => None,
        };

    let cidr = match (pool, requested) {
        (None, None) => return Err(bad("a subnetpool must be specified in the absence of a cidr")),
        (None, Some(cidr)) => cidr,
        (Some(pool), requested) => pools::cut(all, pool, project, requested, new.prefixlen)?,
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
    visibility: &Visibility,
    new: api::NewSubnet,
) -> Result<api::Subnet, Fault> {
    let project = input::project(ctx, &new.owner)?;
    let network = networks::find(all, visibility, &new.network_id)?;
    rule::CREATE_SUBNET.check_on(ctx, &network.target())?;

    let network = network.id.clone();
    quotas::check(all, &project, "subnet", 1)?;

    let (cidr, pool) = cidr(all, visibility, &project, &new)?;
    let beside = || all.subnets.by(SubnetsBy::Network(&network));
    if beside().any(|s| overlap(&s.cidr, &cidr)) {
        return Err(invalid(format!(
            "Requested subnet with cidr: {cidr} for network: {network} overlaps with another subnet"
        )));
    }

    let is_foreign = |s: &Subnet| !pools::may_share_network(all, s.pool.as_deref(), pool.as_deref());
    if beside().any(|s| s.is_v6() == cidr.addr().is_ipv6() && is_foreign(s)) {
        let message = "The subnets of a network must come from one subnet pool, or from one address scope.";
        return Err(fault(400, "NetworkSubnetPoolAffinityError", message));
    }

    let mut s = Subnet {
        id: ctx.new_uuid(),
        project,
        network,
        name: String::new(),
        gateway: None,
        dhcp: true,
        ra_mode: stored_mode(new.ipv6_ra_mode),
        address_mode: stored_mode(new.ipv6_address_mode),
        ranges: Vec::new(),
        dns: Vec::new(),
        host_routes: Vec::new(),
        pool,
        service_types: Vec::new(),
        meta: Meta::new(ctx.now, ""),
        cidr,
    };

    let gateway = new.settings.gateway_ip;
    set(&mut s, new.settings)?;
    if s.dhcp {
        check_dhcp(&cidr)?;
    }

    // The default is none that is given out.
    let first = || Some(addresses::first_gateway(&cidr)).filter(|g| s.ranges.iter().all(|r| !r.has(*g)));
    s.gateway = gateway.unwrap_or_else(first);
    if s.ranges.is_empty() {
        s.ranges = addresses::whole_range(&cidr, s.gateway);
    }

    check_gateway(&s)?;
    let value = shown(&s);
    all.subnets.put(s.duplicate());
    if s.is_auto() {
        add_auto(ctx, all, &s);
    }

    if let Some(mut n) = all.networks.get(&s.network).map(Owned::for_cloud) {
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

    if let [Some(ra), Some(address)] = modes.map(shown_mode)
        && ra != address
    {
        return Err(invalid(format!(
            "ipv6_ra_mode set to '{}' with ipv6_address_mode set to '{}' is not valid. If both attributes are set, they must be the same value",
            ra.as_str(),
            address.as_str()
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
    let ports = all.ports.by(PortsBy::Network(&s.network)).filter(|p| !p.is_own() || p.owner == ports::DHCP);
    let ports: Vec<_> = ports.map(Owned::for_cloud).collect();
    for mut p in ports {
        p.ips.push(Fixed { subnet: s.id.clone(), address: addresses::of_mac(&s.cidr, &p.mac) });
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }
}

/// `POST /v2.0/subnets`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewSubnet>) -> Creation<api::Subnet> {
    create_all(body, |new| create_one(ctx, &mut state.network, &Visibility::of(ctx), new).map(Resource::json))
}

/// `PUT /v2.0/subnets/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::SubnetSettings>>,
) -> Shown<api::Subnet> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let mut s = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_SUBNET)?;
    let Update(new) = body.0?;
    if new.enable_dhcp == Some(true) && !s.dhcp {
        check_dhcp(&s.cidr)?;
    }

    let gateway = new.gateway_ip;
    set(&mut s, new)?;
    if let Some(gateway) = gateway {
        let old = s.gateway.filter(|_| s.gateway != gateway);
        if let Some(port) = old.and_then(|old| router_port(all, &s, old)) {
            let message = format!(
                "Current gateway ip {} already in use by port {port}. Unable to update.",
                old.map_or(String::new(), |o: IpAddr| o.to_string())
            );
            return Err(fault(409, "GatewayIpInUse", message).into());
        }
        s.gateway = gateway;
    }

    check_gateway(&s)?;
    s.meta.touch(ctx.now);
    let value = shown(&s).json();
    all.subnets.put(s);
    Ok(Success::new(value))
}

fn router_port(all: &Tables, s: &Subnet, address: IpAddr) -> Option<String> {
    let mut ports = all.ports.by(PortsBy::Ip(&s.network, address));
    ports.find(|p| p.owner == "network:router_interface").map(|p| p.id.clone())
}

/// `DELETE /v2.0/subnets/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let s = find(all, &Visibility::of(ctx), ctx.param("id"))?.to_change(ctx, rule::DELETE_SUBNET)?;
    let ports: Vec<_> = all.ports.by(PortsBy::Subnet(&s.id)).map(Owned::for_cloud).collect();

    // (Addresses that guests make themselves hold nobody up.)
    if ports.iter().any(|p| p.owner != ports::DHCP && (p.is_own() || !s.is_auto())) {
        let message = format!(
            "Unable to complete operation on subnet {}: One or more ports have an IP allocation from this subnet.",
            s.id
        );
        return Err(fault(409, "SubnetInUse", message).into());
    }

    for mut p in ports {
        let id = p.id.clone();
        p.ips.retain(|f| f.subnet != s.id);
        p.meta.touch(ctx.now);
        all.ports.put(p);
        ports::drop_lost_targets(all, &id);
    }

    if let Some(mut n) = all.networks.get(&s.network).map(Owned::for_cloud) {
        n.meta.touch(ctx.now);
        all.networks.put(n);
    }

    all.subnets.delete(s);
    Ok(NoContent::EMPTY)
}
