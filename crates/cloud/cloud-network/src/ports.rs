//! Ports. [`allocate`] gives them their addresses; routers, floating addresses and servers have ports, too.

use crate::addresses::{self, is_taken};
use crate::input::{self, cleared, fault, forbidden, invalid};
use crate::lists::{self, Listing, Shown};
use crate::standard::{Creation, create_all, rename, standard};
use crate::visibility::{Visibility, only};
use crate::{
    dependents, dhcp_options, dns, groups, networks, policy as rule, port_attributes, qos, quotas, subports,
};
use cloud_api::network::ports::{self as api, Status};
use cloud_api::network::trunks::TrunkDetails;
use cloud_api::network::{Create, Resource, Update};
use cloud_api::{Json, NoContent, Success};
use cloud_route::Deferred;
use cloud_state::network::{
    Fixed, FloatingBy, ForwardingsBy, INTERFACE, Meta, Pair, Port, PortsBy, Subnet, SubnetsBy, Tables,
};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use core::net::IpAddr;
use http_core::Fault;
use levels::CloudLevel;
use serde_json::Map;

/// The `device_owner` of a DHCP server's port, which keeps no subnet and no network from being deleted.
pub const DHCP: &str = "network:dhcp";

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Port, Fault> {
    let found = all.ports.get(id).filter(|p| visibility.port(all, p));
    found.ok_or_else(|| fault(404, "PortNotFound", format!("Port {id} could not be found.")))
}

/// Connected, as far as its host has said.
pub fn is_active(all: &Tables, p: &Port) -> bool {
    let is_placed = || all.routers.get(&p.device).is_some_and(|r| r.up && !r.host.is_empty());
    let has_router = || is_placed() && crate::faults::reason(all, &p.host, &p.device).is_none();
    let has_balancer = p.owner == cloud_state::balancer::PORT_OWNER && !p.host.is_empty();
    p.up && (p.wired || has_balancer || p.is_own() && has_router())
}

pub fn status(all: &Tables, p: &Port) -> Status {
    if is_active(all, p) { Status::Active } else { Status::Down }
}

pub fn fixed_ips(p: &Port) -> Vec<api::FixedIp> {
    p.ips
        .iter()
        .map(|f| api::FixedIp { subnet_id: f.subnet.as_str().into(), ip_address: f.address })
        .collect()
}

pub fn json(all: &Tables, visibility: &Visibility, p: &Port) -> Json {
    let reason = crate::faults::reason(all, &p.host, &p.id).map(str::to_owned);
    let (vif_type, details) = visibility.is_admin.then(|| vif(all, p)).unzip();
    let binding = vif_type.map(|vif_type| {
        let mut profile = p.profile.clone();
        profile.extend(p.migrating_to.as_deref().map(|target| ("migrating_to".to_owned(), target.into())));
        api::PortBinding { profile, host_id: p.host.clone(), vif_type, resource_request: () }
    });

    // Stock's clients print only the attributes that they know.
    let vif_details = match &reason {
        Some(_) => Some(api::VifDetails { status_reason: reason.clone(), ..details.unwrap_or_default() }),
        None => details,
    };

    let attributes = port_attributes::of(all, &p.id);
    let trunk = p.trunk.as_ref().filter(|role| role.vlan.is_none() && visibility.owns(&p.project));
    api::Port {
        id: p.id.as_str().into(),
        name: p.name.clone(),
        network_id: p.network.as_str().into(),
        mac_address: p.mac.clone(),
        admin_state_up: p.up,
        status: if reason.is_some() { Status::Error } else { status(all, p) },
        status_reason: reason,
        device_id: p.device.clone(),
        device_owner: p.owner.clone(),
        fixed_ips: fixed_ips(p),
        allowed_address_pairs: port_attributes::shown_pairs(p, &attributes),
        extra_dhcp_opts: p.dhcp_options.iter().map(dhcp_options::shown).collect(),
        security_groups: p.groups.iter().map(Into::into).collect(),
        vnic_type: p.vnic.clone(),
        port_security_enabled: p.security,
        qos_policy_id: p.qos_policy.clone(),
        qos_network_policy_id: all.networks.get(&p.network).and_then(|n| n.qos_policy.clone()),
        dns_name: p.dns_name.clone(),
        dns_assignment: dns::assignments(all, p),
        propagate_uplink_status: attributes.propagate_uplink_status,
        trunk_details: trunk.map(|role| TrunkDetails {
            trunk_id: role.trunk.clone(),
            sub_ports: subports::shown(all, &p.id, true),
        }),
        binding,
        vif_details,
        standard: standard(&p.meta, &p.project),
    }
    .json()
}

fn vif(all: &Tables, p: &Port) -> (String, api::VifDetails) {
    if all.hosts.get(&p.host).is_none() {
        let kind = if p.host.is_empty() { "unbound" } else { "binding_failed" };
        return (kind.to_owned(), api::VifDetails::default());
    }

    let details =
        api::VifDetails { connectivity: Some("l2".to_owned()), port_filter: Some(true), status_reason: None };
    ("bridge".to_owned(), details)
}

/// `GET /v2.0/ports`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Port> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);

    // Asked most often: the ports of some servers, or of some networks.
    let [devices, networks] = ["device_id", "network_id"].map(|key| ctx.request.query_all(key));
    let rows = if !devices.is_empty() && devices.iter().all(|id| !id.is_empty()) {
        all.ports.select(devices.iter().map(|id| PortsBy::Device(id)))
    } else if !networks.is_empty() {
        all.ports.select(networks.iter().map(|id| PortsBy::Network(id)))
    } else {
        let in_own = visibility.own_networks(all).map(|n| PortsBy::Network(&n.id));
        visibility.select(&all.ports, in_own.chain([PortsBy::Project(visibility.project())]))
    };
    lists::of_rows(ctx, &[], &rows, |p| visibility.port(all, p).then(|| json(all, &visibility, p)))
}

/// `GET /v2.0/ports/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Port> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    lists::show(ctx, json(all, &visibility, find(all, &visibility, ctx.param("id"))?))
}

/// `GET /v2.0/ports/{id}/bindings/{host}`.
pub fn binding(ctx: &Ctx<'_>, state: &State) -> Shown<api::Binding> {
    let all = &state.network;
    let host = ctx.param("host");
    let p = find(all, &Visibility::of(ctx), ctx.param("id"))?;
    if p.hosts().all(|bound| bound != host) {
        let message = format!("Binding for port {} for host {host} could not be found.", p.id);
        return Err(fault(404, "PortBindingNotFound", message).into());
    }

    let (vif_type, vif_details) = vif(all, p);
    let binding = api::Binding {
        host: host.to_owned(),
        vif_type,
        vnic_type: p.vnic.clone(),
        status: if p.host == host { "ACTIVE" } else { "INACTIVE" }.to_owned(),
        profile: p.profile.clone(),
        vif_details,
    };
    Ok(Success::new(binding.json()))
}

/// An address that a port shall have: in this subnet, this one, or both.
#[derive(Clone, Debug, Default)]
pub struct IpRequest {
    pub subnet: Option<String>,
    pub address: Option<IpAddr>,
}

pub fn parse_ip_requests(list: Option<Vec<api::FixedIpSetting>>) -> Result<Option<Vec<IpRequest>>, Fault> {
    let one = |new: api::FixedIpSetting| match (new.subnet_id, new.ip_address) {
        (None, None) => Err(invalid("IP allocation requires subnet_id or ip_address")),
        (subnet, address) => Ok(IpRequest { subnet, address }),
    };
    list.map(|list| list.into_iter().map(one).collect()).transpose()
}

/// The port that addresses are for.
#[derive(Clone, Copy, Debug)]
pub struct IpOwner<'a> {
    pub network: &'a str,
    pub owner: &'a str,
    pub mac: &'a str,
    /// Addresses that it has.
    pub has: &'a [Fixed],
}

fn random_u64(ctx: &Ctx<'_>) -> u64 {
    ctx.random()[..8].iter().fold(0, |n, b| n << 8 | u64::from(*b))
}

/// The addresses of a port. If none is requested, it gets one of each IP version that the network has;
/// addresses that guests make themselves it has in any case.
pub fn allocate(
    ctx: &Ctx<'_>,
    all: &Tables,
    to: IpOwner<'_>,
    ip_requests: Option<&[IpRequest]>,
) -> Result<Vec<Fixed>, Fault> {
    let fits = |s: &&Subnet| s.service_types.is_empty() || s.service_types.iter().any(|t| t == to.owner);
    let mut subnets: Vec<&Subnet> = all.subnets.by(SubnetsBy::Network(to.network)).filter(fits).collect();
    // A network fills its oldest subnet first. Among those of one second, the random ids must not decide.
    subnets.sort_by_key(|s| (s.meta.created, s.cidr));

    let is_router = to.owner.starts_with("network:router");
    let mut ips: Vec<Fixed> = Vec::new();
    let full = || {
        fault(
            409,
            "IpAddressGenerationFailure",
            format!("No more IP addresses available on network {}.", to.network),
        )
    };

    match ip_requests {
        Some(ip_requests) => {
            for ip_request in ip_requests {
                let fixed = granted(ctx, all, to, &subnets, ip_request, is_router, &ips)?;
                if !ips.contains(&fixed) {
                    ips.push(fixed);
                }
            }
        }
        None => {
            for is_v6 in [false, true] {
                let mut these = subnets.clone();
                these.retain(|s| s.is_v6() == is_v6 && !s.is_auto());
                if !these.is_empty() {
                    let (subnet, address) =
                        addresses::free_among(all, &these, random_u64(ctx)).ok_or_else(full)?;
                    ips.push(Fixed { subnet: subnet.id.clone(), address });
                }
            }
        }
    }

    if !is_router {
        for s in subnets.iter().filter(|s| s.is_auto()) {
            let fixed = Fixed { subnet: s.id.clone(), address: addresses::of_mac(&s.cidr, to.mac) };
            if !ips.contains(&fixed) {
                ips.push(fixed);
            }
        }
    }

    Ok(ips)
}

fn granted(
    ctx: &Ctx<'_>,
    all: &Tables,
    to: IpOwner<'_>,
    subnets: &[&Subnet],
    ip_request: &IpRequest,
    is_router: bool,
    given: &[Fixed],
) -> Result<Fixed, Fault> {
    let subnet = match (&ip_request.subnet, ip_request.address) {
        (Some(id), _) => subnets.iter().find(|s| s.id == *id).ok_or_else(|| {
            invalid(format!(
                "Failed to create port on network {}, because fixed_ips included invalid subnet {id}",
                to.network
            ))
        })?,
        (None, Some(a)) => subnets.iter().find(|s| s.cidr.contains(&a)).ok_or_else(|| {
            let message =
                format!("IP address {a} is not a valid IP for any of the subnets on the specified network.");
            fault(400, "InvalidIpForNetwork", message)
        })?,
        (None, None) => return Err(invalid("IP allocation requires subnet_id or ip_address")),
    };

    let fixed = |address| Fixed { subnet: subnet.id.clone(), address };
    let Some(a) = ip_request.address else {
        if subnet.is_auto() && !is_router {
            return Ok(fixed(addresses::of_mac(&subnet.cidr, to.mac)));
        }

        let old = to.has.iter().find(|f| f.subnet == subnet.id && !given.contains(f));
        let free = || {
            addresses::free(all, subnet, random_u64(ctx)).filter(|a| given.iter().all(|g| g.address != *a))
        };
        return old.map(|f| f.address).or_else(free).map(fixed).ok_or_else(|| {
            fault(
                409,
                "IpAddressGenerationFailure",
                format!("No more IP addresses available on network {}.", to.network),
            )
        });
    };

    let (first, last) = addresses::bounds(&subnet.cidr);
    let n = addresses::number(a);
    let is_special = !subnet.is_v6() && subnet.cidr.prefix_len() < 31 && (n == first || n == last);
    if !subnet.cidr.contains(&a) || is_special {
        return Err(fault(
            400,
            "InvalidIpForSubnet",
            format!("IP address {a} is not a valid IP for the specified subnet."),
        ));
    }

    if subnet.is_auto() && !is_router && a != addresses::of_mac(&subnet.cidr, to.mac) {
        return Err(invalid(format!(
            "IPv6 address {a} can not be directly assigned to a port on subnet {} since the subnet is configured for automatic addresses",
            subnet.id
        )));
    }

    let is_own = to.has.iter().any(|f| f.address == a);
    if !is_own && is_taken(all, to.network, a) {
        let message = format!("IP address {a} already allocated in subnet {}", subnet.id);
        return Err(fault(409, "IpAddressAlreadyAllocated", message));
    }

    Ok(fixed(a))
}

/// A port that is not stored yet.
pub fn new(ctx: &Ctx<'_>, all: &Tables, project: &str, network: &str, owner: &str, device: &str) -> Port {
    let mut r = ctx.random();
    let mac = |r: [u8; 32]| format!("fa:16:3e:{:02x}:{:02x}:{:02x}", r[0], r[1], r[2]);
    let mut new = mac(r);
    while all.ports.by(PortsBy::Mac(network, &new)).next().is_some() {
        r = ctx.random();
        new = mac(r);
    }

    Port {
        id: ctx.new_uuid(),
        project: project.to_owned(),
        network: network.to_owned(),
        name: String::new(),
        mac: new,
        up: true,
        device: device.to_owned(),
        owner: owner.to_owned(),
        ips: Vec::new(),
        pairs: Vec::new(),
        security: false,
        groups: Vec::new(),
        host: String::new(),
        migrating_to: None,
        wired: false,
        of_server: false,
        vnic: "normal".to_owned(),
        profile: Map::new(),
        qos_policy: None,
        dhcp_options: Vec::new(),
        trunk: None,
        dns_name: String::new(),
        meta: Meta::new(ctx.now, ""),
    }
}

fn pairs(list: Vec<api::AddressPairSetting>, own: &str) -> Result<Vec<Pair>, Fault> {
    let mut pairs = Vec::new();
    for item in list {
        let mac = match &item.mac_address {
            Some(text) => input::mac("allowed_address_pairs", text)?,
            None => own.to_owned(),
        };
        let pair = Pair { mac, net: input::net("allowed_address_pairs", &item.ip_address)? };
        if pairs.contains(&pair) {
            let message = format!(
                "Request contains duplicate address pair: mac_address {} ip_address {}.",
                pair.mac,
                port_attributes::canonical(&pair.net)
            );
            return Err(fault(400, "DuplicateAddressPairInRequest", message));
        }

        pairs.push(pair);
    }

    Ok(pairs)
}

/// The fields that not every owner of a port may set.
fn check_rights(
    all: &Tables,
    visibility: &Visibility,
    p: &Port,
    new: &api::PortSettings,
) -> Result<(), Fault> {
    let owns_network = all.networks.get(&p.network).is_some_and(|n| visibility.owns(&n.project));
    let binds = new.host_id.as_ref().is_some_and(|host| host.is_some() || !p.host.is_empty());
    visibility.only_admin(
        "update_port",
        &[("binding:host_id", binds), ("binding:profile", matches!(new.profile, Some(Some(_))))],
    )?;

    let of_network = [
        ("mac_address", new.mac_address.is_some()),
        (
            "allowed_address_pairs",
            matches!(new.allowed_address_pairs, Some(Some(_)))
                || new.allowed_address_pairs.is_some() && !p.pairs.is_empty(),
        ),
        ("port_security_enabled", new.port_security_enabled.is_some()),
        ("device_owner", new.device_owner.as_ref().is_some_and(|owner| owner.starts_with("network:"))),
    ];
    only(owns_network, "update_port", &of_network)
}

/// Fields that can also change later, but for addresses.
fn set(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    visibility: &Visibility,
    p: &mut Port,
    new: api::PortSettings,
) -> Result<(), Fault> {
    check_rights(all, visibility, p, &new)?;
    dhcp_options::merge(&mut p.dhcp_options, new.extra_dhcp_opts)?;
    qos::assign(all, visibility, new.qos_policy_id, &mut p.qos_policy)?;
    rename(new.naming, &mut p.name, &mut p.meta);

    let binding = (p.device.clone(), p.owner.clone(), p.host.clone());
    p.device = new.device_id.unwrap_or_else(|| binding.0.clone());
    p.owner = new.device_owner.unwrap_or_else(|| binding.1.clone());
    p.host = new.host_id.map_or_else(|| binding.2.clone(), Option::unwrap_or_default);
    p.wired &= p.host == binding.2;

    let has_moved = (&p.device, &p.owner, &p.host) != (&binding.0, &binding.1, &binding.2);
    if has_moved && (p.subport().is_some() || p.is_own()) {
        check_no_trunk(p)?;
    }

    p.up = new.admin_state_up.unwrap_or(p.up);
    if let Some(name) = new.dns_name.filter(|name| *name != p.dns_name) {
        dns::set_name(all, p, &name)?;
    }

    if let Some(text) = &new.mac_address {
        let mac = input::mac("mac_address", text)?;
        if mac != p.mac && all.ports.by(PortsBy::Mac(&p.network, &mac)).next().is_some() {
            let message = format!(
                "Unable to complete operation for network {}. The mac address {mac} is in use.",
                p.network
            );
            return Err(fault(409, "MacAddressInUse", message));
        }
        p.mac = mac;
    }

    match new.vnic_type.as_deref() {
        None | Some("normal") => {}
        Some(kind) => return Err(invalid(format!("no host of this cloud has ports of vnic_type '{kind}'"))),
    }

    if let Some(profile) = new.profile.filter(|_| visibility.is_admin) {
        p.profile = profile.unwrap_or_default();
    }

    // A router turns its interface's port security off. In a shared network the port's project may not do
    // that, so it must not get the port back unfiltered.
    let leaves_router = binding.1 == INTERFACE && (p.device != binding.0 || p.owner != INTERFACE);
    p.security |= leaves_router && all.networks.get(&p.network).is_none_or(|n| n.port_security);

    let new_groups = cleared(new.security_groups);
    let gets_groups = new_groups.as_ref().is_some_and(|ids| !ids.is_empty());
    // The ports of balancers that release 0.4 has made lack port security.
    p.security |= gets_groups && p.owner == cloud_state::balancer::PORT_OWNER;
    p.security = new.port_security_enabled.unwrap_or(p.security);

    if let Some(list) = cleared(new.allowed_address_pairs) {
        p.pairs = pairs(list, &p.mac)?;
    }
    if !p.security {
        check_no_filters(p, new_groups.as_deref())?;
    }

    if let Some(ids) = new_groups {
        if !p.project.is_empty() {
            groups::ensure_default(all, &p.project, ctx.now);
        }

        for id in &ids {
            groups::find(all, visibility, id)?;
        }
        p.groups = input::distinct("security_groups", ids)?;
        groups::check_alike(all, &p.groups)?;
    }

    if p.is_own() && p.qos_policy.is_some() {
        return Err(input::absent("QoS on the ports of routers"));
    }

    Ok(())
}

/// A port without port security has neither address pairs nor groups.
fn check_no_filters(p: &Port, new_groups: Option<&[String]>) -> Result<(), Fault> {
    if !p.pairs.is_empty() {
        let message = "Port Security must be enabled in order to have allowed address pairs on a port.";
        return Err(fault(409, "AddressPairAndPortSecurityRequired", message));
    }

    if new_groups.is_some_and(|ids| !ids.is_empty()) {
        let message =
            "Port security must be enabled and port must have an IP address in order to use security groups.";
        return Err(fault(400, "PortSecurityAndIPRequiredForSecurityGroups", message));
    }
    if new_groups.is_none() && !p.groups.is_empty() {
        let message = "Port security cannot be disabled until the port's security groups are removed.";
        return Err(fault(409, "PortSecurityPortHasSecurityGroup", message));
    }

    Ok(())
}

/// Refuses to take a port away from its trunk.
pub fn check_no_trunk(p: &Port) -> Result<(), Fault> {
    let Some(role) = &p.trunk else { return Ok(()) };
    let (kind, what) = match role.vlan {
        Some(_) => ("PortInUseAsSubPort", "a subport"),
        None => ("PortInUseAsTrunkParent", "a parent port"),
    };
    Err(fault(409, kind, format!("Port {} is currently {what} for trunk {}.", p.id, role.trunk)))
}

/// Only the owner of a network chooses addresses in it. Others could take that of its gateway.
pub fn check_ip_requests<'w>(
    all: &Tables,
    visibility: &Visibility,
    p: &Port,
    ip_requests: impl Iterator<Item = &'w IpRequest>,
) -> Result<(), Fault> {
    let chooses = ip_requests.filter_map(|w| w.address).any(|a| p.ips.iter().all(|f| f.address != a));
    if chooses && !all.networks.get(&p.network).is_some_and(|n| visibility.owns(&n.project)) {
        let message = "rule:create_port:fixed_ips:ip_address is disallowed by policy";
        return Err(fault(403, "PolicyNotAuthorized", message));
    }
    Ok(())
}

/// A subnet that the caller does not see gets 404. [`allocate`] refuses those of other networks with 400.
fn check_subnets_exist(
    all: &Tables,
    visibility: &Visibility,
    p: &Port,
    ip_requests: Option<&[IpRequest]>,
) -> Result<(), Fault> {
    let own: Vec<&String> = all.subnets.by(SubnetsBy::Network(&p.network)).map(|s| &s.id).collect();
    for id in ip_requests.into_iter().flatten().filter_map(|request| request.subnet.as_ref()) {
        // Neutron looks no further in a network without subnets.
        if !own.is_empty() && !own.contains(&id) {
            crate::subnets::find(all, visibility, id)?;
        }
    }

    Ok(())
}

/// Neutron trusts the ports of its own services, so they begin without port security. One that comes with
/// filters needs it all the same.
fn is_trusted(new: &api::PortSettings) -> bool {
    let has_groups = new.security_groups.iter().flatten().any(|ids| !ids.is_empty());
    let has_pairs = new.allowed_address_pairs.iter().flatten().any(|pairs| !pairs.is_empty());
    new.device_owner.as_ref().is_some_and(|owner| owner.starts_with("network:")) && !has_groups && !has_pairs
}

/// The checks that need more than the network's tables.
fn check_request(state: &State, visibility: &Visibility, new: &api::PortSettings) -> Result<(), Fault> {
    if !new.extra_dhcp_opts.is_empty() {
        state.check_level(CloudLevel::V2, "extra DHCP options")?;
    }

    if new.dns_name.as_ref().is_some_and(|name| !name.is_empty()) {
        state.check_level(CloudLevel::V3, "DNS names of ports")?;
    }

    // A port names no router or server of another project: it would become a part of it (CVE-2014-0056).
    let Some(id) = &new.device_id else { return Ok(()) };
    let router = state.network.routers.get(id).map(|r| &r.project);
    let owner = router.or(state.compute.servers.get(id).map(|s| &s.project));
    if owner.is_some_and(|project| !visibility.owns(project)) {
        return Err(fault(
            403,
            "DeviceIDNotOwnedByTenant",
            format!("Device {id} belongs to another project."),
        ));
    }

    Ok(())
}

fn create_one(
    ctx: &Ctx<'_>,
    state: &mut State,
    visibility: &Visibility,
    body: api::NewPort,
) -> Result<Json, Fault> {
    let api::NewPort { mut settings, owner, network_id } = body;
    check_request(state, visibility, &settings)?;

    let all = &mut state.network;
    let project = input::project(ctx, &owner)?;
    let network = networks::find(all, visibility, &network_id)?;
    if !visibility.owns(&network.project) && !visibility.shares(all, network) {
        return Err(forbidden("create_port"));
    }

    quotas::check(all, &project, "port", 1)?;
    let mut p = new(ctx, all, &project, &network.id, "", "");
    p.security = network.port_security && !is_trusted(&settings);

    let ip_requests = parse_ip_requests(settings.fixed_ips.take())?;
    let has_groups = matches!(settings.security_groups, Some(Some(_)));
    port_attributes::apply(state, &p, &settings)?;

    let all = &mut state.network;
    set(ctx, all, visibility, &mut p, settings)?;
    if p.security && !has_groups && !p.is_own() {
        p.groups = vec![groups::ensure_default(all, &project, ctx.now)];
    }

    check_ip_requests(all, visibility, &p, ip_requests.iter().flatten())?;
    check_subnets_exist(all, visibility, &p, ip_requests.as_deref())?;
    let to = IpOwner { network: &network_id, owner: &p.owner, mac: &p.mac, has: &[] };
    p.ips = allocate(ctx, all, to, ip_requests.as_deref())?;

    let value = json(all, visibility, &p);
    dependents::store_port(all, p)?;
    Ok(value)
}

/// `POST /v2.0/ports`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewPort>) -> Creation<api::Port> {
    create_all(body, |new| create_one(ctx, state, &Visibility::of(ctx), new))
}

/// `PUT /v2.0/ports/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::PortSettings>>,
) -> Shown<api::Port> {
    let visibility = Visibility::of(ctx);
    let mut p = find(&state.network, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_PORT)?;
    let Update(mut settings) = body.0?;
    check_request(state, &visibility, &settings)?;
    port_attributes::apply(state, &p, &settings)?;

    let all = &mut state.network;
    let mac = p.mac.clone();
    let ip_requests = parse_ip_requests(settings.fixed_ips.take())?;
    set(ctx, all, &visibility, &mut p, settings)?;
    check_ip_requests(all, &visibility, &p, ip_requests.iter().flatten())?;
    check_subnets_exist(all, &visibility, &p, ip_requests.as_deref())?;

    if ip_requests.is_some() || p.mac != mac {
        let keep = |f: &Fixed| IpRequest { subnet: Some(f.subnet.clone()), address: Some(f.address) };
        let is_auto = |f: &&Fixed| all.subnets.get(&f.subnet).is_none_or(Subnet::is_auto);
        let ip_requests =
            ip_requests.unwrap_or_else(|| p.ips.iter().filter(|f| !is_auto(f)).map(keep).collect());
        let to = IpOwner { network: &p.network, owner: &p.owner, mac: &p.mac, has: &p.ips };
        let ips = allocate(ctx, all, to, Some(&ip_requests))?;
        p.ips = ips;
    }

    p.meta.touch(ctx.now);
    crate::balancer_ports::check_change(state, &p.id, Some(&p))?;
    let all = &mut state.network;
    let value = json(all, &visibility, &p);
    dependents::store_port(all, p)?;
    drop_lost_targets(all, ctx.param("id"));
    Ok(Success::new(value))
}

/// Floating addresses whose port has gone, or has lost the address that they lead to, lead nowhere.
/// Such forwardings go.
pub(crate) fn drop_lost_targets(all: &mut Tables, port: &str) {
    let has = |a: IpAddr| all.ports.get(port).is_some_and(|p| p.ips.iter().any(|f| f.address == a));
    let lost =
        all.floating.by(FloatingBy::Port(port)).filter(|f| f.target.as_ref().is_some_and(|t| !has(t.fixed)));
    let lost: Vec<_> = lost.map(Owned::for_cloud).collect();
    let forwardings =
        all.forwardings.by(ForwardingsBy::Port(port)).filter(|f| !has((*f.internal.ip()).into()));
    for id in forwardings.map(|f| f.id.clone()).collect::<Vec<_>>() {
        all.forwardings.remove(&id);
    }

    for mut f in lost {
        f.target = None;
        all.floating.put(f);
    }
}

/// Removes a port, with all that leads to it.
pub fn remove(all: &mut Tables, port: Port) {
    let id = port.id.clone();
    subports::dissolve(all, &id);
    all.ports.delete(port);
    all.port_attributes.remove(&id);
    drop_lost_targets(all, &id);
}

/// The same for a port that goes with something else.
pub fn remove_for_cloud(all: &mut Tables, id: &str) {
    if let Some(port) = all.ports.get(id).map(Owned::for_cloud) {
        remove(all, port);
    }
}

/// `DELETE /v2.0/ports/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let p = find(all, &Visibility::of(ctx), ctx.param("id"))?;
    let p = match all.networks.get(&p.network) {
        Some(network) => p.to_change_in(network, ctx, rule::DELETE_PORT)?,
        None => p.to_change(ctx, rule::DELETE_PORT)?,
    };
    check_no_trunk(&p)?;

    let id = p.id.clone();
    let is_needed = match &*p.owner {
        "network:router_interface" | "network:router_gateway" => all.routers.get(&p.device).is_some(),
        "network:floatingip" => all.floating.get(&p.device).is_some(),
        _ => false,
    };

    if is_needed {
        let message =
            format!("Port {id} cannot be deleted directly via the port API: has device owner {}.", p.owner);
        return Err(fault(409, "ServicePortInUse", message).into());
    }

    crate::balancer_ports::check_change(state, &id, None)?;
    remove(&mut state.network, p);
    Ok(NoContent::EMPTY)
}
