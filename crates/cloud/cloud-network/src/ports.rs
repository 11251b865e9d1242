//! Ports. [`allocate`] gives them their addresses; routers, floating addresses and servers have ports, too.

use crate::addresses::{self, is_taken};
use crate::eye::Eye;
use crate::ids::uuid;
use crate::input::{self, address, fault, invalid, switch};
use crate::lists::{self, Kind};
use crate::{dhcp_options, groups, networks, qos, quotas};
use cloud_state::network::{
    Fixed, FloatingBy, ForwardingsBy, Meta, Pair, Port, PortsBy, Subnet, SubnetsBy, Tables,
};
use cloud_state::{Ctx, Reply, State};
use core::net::IpAddr;
use http_core::{Answer, Fault, Fields};
use ipnet::IpNet;
use levels::CloudLevel;
use serde_json::{Map, Value, json};

pub const KIND: Kind = Kind {
    one: "port",
    many: "ports",
    attributes: &[
        "id",
        "name",
        "network_id",
        "tenant_id",
        "project_id",
        "mac_address",
        "admin_state_up",
        "status",
        "device_id",
        "device_owner",
        "fixed_ips",
        "allowed_address_pairs",
        "extra_dhcp_opts",
        "security_groups",
        "description",
        "binding:vnic_type",
        "binding:profile",
        "binding:host_id",
        "binding:vif_type",
        "binding:vif_details",
        "port_security_enabled",
        "qos_policy_id",
        "qos_network_policy_id",
        "resource_request",
        "tags",
        "created_at",
        "updated_at",
        "revision_number",
    ],
};
/// Addresses, pairs and groups of one port.
pub const LIST_MAX: usize = 64;

pub fn find<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Port, Fault> {
    let found = all.ports.get(id).filter(|p| eye.port(all, p));
    found.ok_or_else(|| fault(404, "PortNotFound", format!("Port {id} could not be found.")))
}

/// Connected, as far as its host has said.
pub fn is_active(all: &Tables, p: &Port) -> bool {
    let is_placed = || all.routers.get(&p.device).is_some_and(|r| r.up && !r.host.is_empty());
    let has_router = || is_placed() && crate::faults::reason(all, &p.host, &p.device).is_none();
    p.up && (p.wired || p.is_own() && has_router())
}
pub fn json(all: &Tables, eye: &Eye, p: &Port) -> Value {
    let ips: Vec<Value> =
        p.ips.iter().map(|f| json!({"subnet_id": f.subnet, "ip_address": f.address})).collect();
    let pairs: Vec<Value> =
        p.pairs.iter().map(|a| json!({"mac_address": a.mac, "ip_address": shown(&a.net)})).collect();
    let mut out = json!({
        "id": p.id, "name": p.name, "network_id": p.network, "mac_address": p.mac, "admin_state_up": p.up,
        "status": if is_active(all, p) { "ACTIVE" } else { "DOWN" }, "device_id": p.device,
        "device_owner": p.owner, "fixed_ips": ips, "allowed_address_pairs": pairs,
        "extra_dhcp_opts": dhcp_options::json(&p.dhcp_options),
        "security_groups": p.groups, "binding:vnic_type": p.vnic, "port_security_enabled": p.security,
        "qos_policy_id": p.qos_policy,
        "qos_network_policy_id": all.networks.get(&p.network).and_then(|n| n.qos_policy.as_ref()),
    });
    if eye.is_admin {
        let (kind, details) = vif(all, p);
        out["binding:profile"] = p.profile.clone().into();
        if let Some(target) = &p.migrating_to {
            out["binding:profile"]["migrating_to"] = target.as_str().into();
        }
        out["binding:host_id"] = p.host.as_str().into();
        out["binding:vif_type"] = kind.into();
        out["binding:vif_details"] = details;
        out["resource_request"] = Value::Null;
    }
    crate::faults::show(all, &p.host, &p.id, &mut out);
    // Stock's clients print only the attributes that they know.
    if let Some(reason) = out.get("status_reason").cloned() {
        out["binding:vif_details"]["status_reason"] = reason;
    }
    p.meta.show(&p.project, out)
}
/// A single address is written without its length.
fn shown(net: &IpNet) -> String {
    if net.prefix_len() == net.max_prefix_len() { net.addr().to_string() } else { net.to_string() }
}
fn vif(all: &Tables, p: &Port) -> (&'static str, Value) {
    match &*p.host {
        "" => ("unbound", json!({})),
        host if all.hosts.get(host).is_some() => {
            ("bridge", json!({"connectivity": "l2", "port_filter": true}))
        }
        _ => ("binding_failed", json!({})),
    }
}

/// `GET /v2.0/ports`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    // Asked most often: the ports of some servers, or of some networks.
    let [devices, networks] = ["device_id", "network_id"].map(|key| ctx.request.query_all(key));
    let rows = if !devices.is_empty() && devices.iter().all(|id| !id.is_empty()) {
        all.ports.select(devices.iter().map(|id| PortsBy::Device(id)))
    } else if !networks.is_empty() {
        all.ports.select(networks.iter().map(|id| PortsBy::Network(id)))
    } else {
        let in_own = eye.own_networks(all).map(|n| PortsBy::Network(&n.id));
        eye.select(&all.ports, in_own.chain([PortsBy::Project(eye.project())]))
    };
    lists::list_rows(ctx, &KIND, &[], &rows, |p| eye.port(all, p).then(|| json(all, &eye, p)))
}
/// `GET /v2.0/ports/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    lists::show(ctx, &KIND, json(all, &eye, find(all, &eye, ctx.param("id"))?))
}
/// `GET /v2.0/ports/{id}/bindings/{host}`.
pub fn binding(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, host) = (&state.network, ctx.param("host"));
    let p = find(all, &Eye::of(ctx), ctx.param("id"))?;
    if p.hosts().all(|bound| bound != host) {
        let says = format!("Binding for port {} for host {host} could not be found.", p.id);
        return Err(fault(404, "PortBindingNotFound", says).into());
    }
    let (kind, details) = vif(all, p);
    let status = if p.host == host { "ACTIVE" } else { "INACTIVE" };
    let binding = json!({
        "host": host, "vif_type": kind, "vnic_type": p.vnic, "status": status, "profile": p.profile,
        "vif_details": details,
    });
    Ok(Answer::json(200, &json!({"binding": binding})))
}

/// An address that a port shall have: in this subnet, this one, or both.
#[derive(Clone, Debug, Default)]
pub struct Wish {
    pub subnet: Option<String>,
    pub address: Option<IpAddr>,
}

pub fn wishes(f: Fields<'_>, name: &str) -> Result<Option<Vec<Wish>>, Fault> {
    let Some(list) = f.list(name, LIST_MAX)? else { return Ok(None) };
    let one = |v: &Value| {
        let address = v.get("ip_address").filter(|a| !a.is_null()).map(|a| address(name, a)).transpose()?;
        let subnet = v.get("subnet_id").and_then(Value::as_str).map(str::to_owned);
        if address.is_none() && subnet.is_none() {
            return Err(invalid("IP allocation requires subnet_id or ip_address"));
        }
        Ok(Wish { subnet, address })
    };
    list.iter().map(one).collect::<Result<Vec<Wish>, Fault>>().map(Some)
}

/// The port that addresses are for.
#[derive(Clone, Copy, Debug)]
pub struct Taker<'a> {
    pub network: &'a str,
    pub owner: &'a str,
    pub mac: &'a str,
    /// Addresses that it has.
    pub has: &'a [Fixed],
}

fn dice(ctx: &Ctx<'_>) -> u64 {
    ctx.random()[..8].iter().fold(0, |n, b| n << 8 | u64::from(*b))
}

/// The addresses of a port. Without wishes it gets one of each IP version that the network has; addresses
/// that guests make themselves it has in any case.
pub fn allocate(
    ctx: &Ctx<'_>,
    all: &Tables,
    to: Taker<'_>,
    wishes: Option<&[Wish]>,
) -> Result<Vec<Fixed>, Fault> {
    let fits = |s: &&Subnet| s.service_types.is_empty() || s.service_types.iter().any(|t| t == to.owner);
    let subnets: Vec<&Subnet> = all.subnets.by(SubnetsBy::Network(to.network)).filter(fits).collect();
    let is_router = to.owner.starts_with("network:router");
    let mut ips: Vec<Fixed> = Vec::new();
    let full = || {
        fault(
            409,
            "IpAddressGenerationFailure",
            format!("No more IP addresses available on network {}.", to.network),
        )
    };
    match wishes {
        Some(wishes) => {
            for wish in wishes {
                let fixed = granted(ctx, all, to, &subnets, wish, is_router, &ips)?;
                if !ips.contains(&fixed) {
                    ips.push(fixed);
                }
            }
        }
        None => {
            for is_v6 in [false, true] {
                let mut these = subnets.iter().filter(|s| s.is_v6() == is_v6 && !s.is_auto()).peekable();
                if these.peek().is_some() {
                    let free = |s: &&&Subnet| addresses::free(all, s, dice(ctx)).map(|a| (s.id.clone(), a));
                    let (subnet, address) = these.find_map(|s| free(&s)).ok_or_else(full)?;
                    ips.push(Fixed { subnet, address });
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
    to: Taker<'_>,
    subnets: &[&Subnet],
    wish: &Wish,
    is_router: bool,
    given: &[Fixed],
) -> Result<Fixed, Fault> {
    let subnet = match (&wish.subnet, wish.address) {
        (Some(id), _) => subnets.iter().find(|s| s.id == *id).ok_or_else(|| {
            invalid(format!(
                "Failed to create port on network {}, because fixed_ips included invalid subnet {id}",
                to.network
            ))
        })?,
        (None, Some(a)) => subnets.iter().find(|s| s.cidr.contains(&a)).ok_or_else(|| {
            let says =
                format!("IP address {a} is not a valid IP for any of the subnets on the specified network.");
            fault(400, "InvalidIpForNetwork", says)
        })?,
        (None, None) => return Err(invalid("IP allocation requires subnet_id or ip_address")),
    };
    let fixed = |address| Fixed { subnet: subnet.id.clone(), address };
    let Some(a) = wish.address else {
        if subnet.is_auto() && !is_router {
            return Ok(fixed(addresses::of_mac(&subnet.cidr, to.mac)));
        }
        let old = to.has.iter().find(|f| f.subnet == subnet.id && !given.contains(f));
        let free =
            || addresses::free(all, subnet, dice(ctx)).filter(|a| given.iter().all(|g| g.address != *a));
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
        let says = format!("IP address {a} already allocated in subnet {}", subnet.id);
        return Err(fault(409, "IpAddressAlreadyAllocated", says));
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
        id: uuid(&ctx.random()),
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
        meta: Meta::new(ctx.now, ""),
    }
}

fn pairs(f: Fields<'_>, own: &str) -> Result<Option<Vec<Pair>>, Fault> {
    let Some(list) = f.list("allowed_address_pairs", LIST_MAX)? else { return Ok(None) };
    let mut pairs = Vec::new();
    for item in list {
        let mac = match item.get("mac_address").and_then(Value::as_str) {
            Some(text) => input::mac("allowed_address_pairs", text)?,
            None => own.to_owned(),
        };
        let pair = Pair { mac, net: input::net("allowed_address_pairs", &item["ip_address"])? };
        if pairs.contains(&pair) {
            let says = format!(
                "Request contains duplicate address pair: mac_address {} ip_address {}.",
                pair.mac,
                shown(&pair.net)
            );
            return Err(fault(400, "DuplicateAddressPairInRequest", says));
        }
        pairs.push(pair);
    }
    Ok(Some(pairs))
}

/// Fields that can also change later, but for addresses.
fn set(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye, p: &mut Port, f: Fields<'_>) -> Result<(), Fault> {
    let owns_network = all.networks.get(&p.network).is_some_and(|n| eye.owns(&n.project));
    eye.only_admin("update_port", f, &["binding:host_id", "binding:profile"])?;
    eye.only(owns_network, "update_port", f, &["mac_address", "allowed_address_pairs"])?;
    if f.get("port_security_enabled").is_some() && !owns_network {
        return Err(fault(
            403,
            "PolicyNotAuthorized",
            "rule:update_port:port_security_enabled is disallowed by policy",
        ));
    }
    dhcp_options::merge(&mut p.dhcp_options, f)?;
    qos::assign(all, eye, f, &mut p.qos_policy)?;
    for (name, to) in [("device_id", &mut p.device), ("device_owner", &mut p.owner), ("name", &mut p.name)] {
        if let Some(text) = f.text(name, 0..=255)? {
            if name == "device_owner" && text.starts_with("network:") && !owns_network {
                return Err(fault(
                    403,
                    "PolicyNotAuthorized",
                    "rule:update_port:device_owner is disallowed by policy",
                ));
            }
            text.clone_into(to);
        }
    }
    if let Some(d) = input::description(f)? {
        d.clone_into(&mut p.meta.description);
    }
    p.up = switch(f, "admin_state_up")?.unwrap_or(p.up);
    if let Some(text) = f.text("mac_address", 1..=17)? {
        let mac = input::mac("mac_address", text)?;
        if mac != p.mac && all.ports.by(PortsBy::Mac(&p.network, &mac)).next().is_some() {
            let says = format!(
                "Unable to complete operation for network {}. The mac address {mac} is in use.",
                p.network
            );
            return Err(fault(409, "MacAddressInUse", says));
        }
        p.mac = mac;
    }
    match f.text("binding:vnic_type", 1..=32)? {
        None | Some("normal") => {}
        Some(kind) => return Err(invalid(format!("no host of this cloud has ports of vnic_type '{kind}'"))),
    }
    // (Null means: nowhere.)
    if let Some(host) = f.0.get("binding:host_id") {
        let host = host.as_str().unwrap_or_default();
        if host != p.host && !eye.is_admin {
            let says = "rule:update_port:binding:host_id is disallowed by policy";
            return Err(fault(403, "PolicyNotAuthorized", says));
        }
        p.wired &= p.host == host;
        host.clone_into(&mut p.host);
    }
    if let Some(profile) = f.object("binding:profile")? {
        p.profile = profile.0.clone();
    } else if eye.is_admin && f.0.contains_key("binding:profile") {
        p.profile.clear();
    }
    p.security = switch(f, "port_security_enabled")?.unwrap_or(p.security);
    if let Some(ids) = input::texts(f, "security_groups", LIST_MAX)? {
        if !p.project.is_empty() {
            groups::ensure_default(all, &p.project, ctx.now);
        }
        for id in &ids {
            groups::find(all, eye, id)?;
        }
        p.groups = ids;
    }
    if let Some(pairs) = pairs(f, &p.mac)? {
        p.pairs = pairs;
    }
    if p.is_own() && p.qos_policy.is_some() {
        return Err(Fault::absent("QoS on the ports of routers").kind("HTTPNotImplemented"));
    }
    if !p.security && !p.groups.is_empty() {
        let says =
            "Port security must be enabled and port must have an IP address in order to use security groups.";
        return Err(fault(400, "PortSecurityAndIPRequiredForSecurityGroups", says));
    }
    if !p.security && !p.pairs.is_empty() {
        let says = "Port Security must be enabled in order to have allowed address pairs on a port.";
        return Err(fault(409, "AddressPairAndPortSecurityRequired", says));
    }
    Ok(())
}

/// Only the owner of a network chooses addresses in it. Others could take that of its gateway.
pub fn check_wishes<'w>(
    all: &Tables,
    eye: &Eye,
    p: &Port,
    wishes: impl Iterator<Item = &'w Wish>,
) -> Result<(), Fault> {
    let chooses = wishes.filter_map(|w| w.address).any(|a| p.ips.iter().all(|f| f.address != a));
    if chooses && !all.networks.get(&p.network).is_some_and(|n| eye.owns(&n.project)) {
        let says = "rule:create_port:fixed_ips:ip_address is disallowed by policy";
        return Err(fault(403, "PolicyNotAuthorized", says));
    }
    Ok(())
}

/// The checks that need more than the network's tables.
fn check_request(state: &State, eye: &Eye, f: Fields<'_>) -> Result<(), Fault> {
    if f.get("extra_dhcp_opts").and_then(Value::as_array).is_some_and(|options| !options.is_empty()) {
        state.check_level(CloudLevel::V2, "extra DHCP options")?;
    }
    // A port names no router or server of another project: it would become a part of it (CVE-2014-0056).
    let Some(id) = f.text("device_id", 0..=255)? else { return Ok(()) };
    let router = state.network.routers.get(id).map(|r| &r.project);
    let owner = router.or(state.compute.servers.get(id).map(|s| &s.project));
    if owner.is_some_and(|project| !eye.owns(project)) {
        return Err(fault(
            403,
            "DeviceIDNotOwnedByTenant",
            format!("Device {id} belongs to another project."),
        ));
    }
    Ok(())
}

fn create_one(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye, body: &Map<String, Value>) -> Result<Value, Fault> {
    let f = Fields(body);
    let project = input::project(ctx, f)?;
    let network = networks::find(all, eye, f.need_text("network_id", 1..=64)?)?.clone();
    if !eye.owns(&network.project) && !eye.shares(all, &network) {
        return Err(fault(403, "PolicyNotAuthorized", "rule:create_port is disallowed by policy"));
    }
    quotas::check(all, &project, "port", 1)?;
    let mut p = new(ctx, all, &project, &network.id, "", "");
    p.security = network.port_security;
    set(ctx, all, eye, &mut p, f)?;
    if p.security && f.get("security_groups").is_none() && !p.is_own() {
        p.groups = vec![groups::ensure_default(all, &project, ctx.now)];
    }
    let wishes = wishes(f, "fixed_ips")?;
    check_wishes(all, eye, &p, wishes.iter().flatten())?;
    let to = Taker { network: &network.id, owner: &p.owner, mac: &p.mac, has: &[] };
    p.ips = allocate(ctx, all, to, wishes.as_deref())?;
    let value = json(all, eye, &p);
    all.ports.put(p);
    Ok(value)
}
/// `POST /v2.0/ports`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &KIND)?;
    let eye = Eye::of(ctx);
    bodies.iter().try_for_each(|b| check_request(state, &eye, Fields(b)))?;
    let made = bodies.iter().map(|b| create_one(ctx, &mut state.network, &eye, b));
    lists::made(&KIND, is_many, made.collect::<Result<_, Fault>>()?)
}

/// `PUT /v2.0/ports/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let eye = Eye::of(ctx);
    let mut p = find(&state.network, &eye, ctx.param("id"))?.clone();
    let body = input::change(ctx, &KIND, &["network_id"])?;
    let f = Fields(&body);
    check_request(state, &eye, f)?;
    let (all, mac) = (&mut state.network, p.mac.clone());
    set(ctx, all, &eye, &mut p, f)?;
    let wishes = wishes(f, "fixed_ips")?;
    check_wishes(all, &eye, &p, wishes.iter().flatten())?;
    if wishes.is_some() || p.mac != mac {
        let keep = |f: &Fixed| Wish { subnet: Some(f.subnet.clone()), address: Some(f.address) };
        let is_auto = |f: &&Fixed| all.subnets.get(&f.subnet).is_none_or(Subnet::is_auto);
        let wishes = wishes.unwrap_or_else(|| p.ips.iter().filter(|f| !is_auto(f)).map(keep).collect());
        let to = Taker { network: &p.network, owner: &p.owner, mac: &p.mac, has: &p.ips };
        let ips = allocate(ctx, all, to, Some(&wishes))?;
        p.ips = ips;
    }
    p.meta.touch(ctx.now);
    let value = json(all, &eye, &p);
    all.ports.put(p);
    drop_lost_targets(all, ctx.param("id"));
    Ok(lists::told(200, &KIND, value))
}

/// Floating addresses whose port has gone, or has lost the address that they lead to, lead nowhere.
/// Such forwardings go.
fn drop_lost_targets(all: &mut Tables, port: &str) {
    let has = |a: IpAddr| all.ports.get(port).is_some_and(|p| p.ips.iter().any(|f| f.address == a));
    let lost =
        all.floating.by(FloatingBy::Port(port)).filter(|f| f.target.as_ref().is_some_and(|t| !has(t.fixed)));
    let lost: Vec<_> = lost.cloned().collect();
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
pub fn remove(all: &mut Tables, id: &str) {
    all.ports.remove(id);
    drop_lost_targets(all, id);
}

/// `DELETE /v2.0/ports/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.network;
    let p = find(all, &Eye::of(ctx), ctx.param("id"))?;
    let id = p.id.clone();
    let is_needed = match &*p.owner {
        "network:router_interface" | "network:router_gateway" => all.routers.get(&p.device).is_some(),
        "network:floatingip" => all.floating.get(&p.device).is_some(),
        _ => false,
    };
    if is_needed {
        let says =
            format!("Port {id} cannot be deleted directly via the port API: has device owner {}.", p.owner);
        return Err(fault(409, "ServicePortInUse", says).into());
    }
    remove(all, &id);
    Ok(Answer::empty(204))
}
