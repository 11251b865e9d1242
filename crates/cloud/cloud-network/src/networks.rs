//! Networks.

use crate::eye::Eye;
use crate::ids::uuid;
use crate::input::{self, fault, invalid, switch};
use crate::lists::{self, Kind};
use crate::{qos, quotas, sharing};
use cloud_state::network::{
    Access, Meta, Network, NetworksBy, ObjectType, PortsBy, QosBy, RbacBy, Subnet, SubnetsBy, Tables, Wire,
};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::{Map, Value, json};

pub const KIND: Kind = Kind {
    one: "network",
    many: "networks",
    attributes: &[
        "id",
        "name",
        "tenant_id",
        "project_id",
        "admin_state_up",
        "mtu",
        "status",
        "subnets",
        "shared",
        "availability_zone_hints",
        "availability_zones",
        "ipv4_address_scope",
        "ipv6_address_scope",
        "router:external",
        "description",
        "port_security_enabled",
        "qos_policy_id",
        "is_default",
        "tags",
        "created_at",
        "updated_at",
        "revision_number",
        "provider:network_type",
        "provider:physical_network",
        "provider:segmentation_id",
    ],
};
const ADMINS: &[&str] = &[
    "shared",
    "router:external",
    "is_default",
    "provider:network_type",
    "provider:physical_network",
    "provider:segmentation_id",
];

/// Numbers that VXLAN has.
const VXLAN_MAX: u32 = (1 << 24) - 1;

pub fn find<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Network, Fault> {
    let found = all.networks.get(id).filter(|n| eye.network(all, n));
    found.ok_or_else(|| fault(404, "NetworkNotFound", format!("Network {id} could not be found.")))
}
fn subnets<'s>(all: &'s Tables, n: &Network) -> impl Iterator<Item = &'s Subnet> {
    all.subnets.by(SubnetsBy::Network(&n.id))
}
/// The scope that a network's subnets are of.
fn scope(all: &Tables, n: &Network, v6: bool) -> Option<String> {
    let pool = subnets(all, n).filter(|s| s.is_v6() == v6).find_map(|s| s.pool.as_ref());
    pool.and_then(|p| all.pools.get(p)?.scope.clone())
}

fn json(all: &Tables, eye: &Eye, n: &Network) -> Value {
    let ids: Vec<&str> = subnets(all, n).map(|s| s.id.as_str()).collect();
    let mut out = json!({
        "id": n.id, "name": n.name, "admin_state_up": n.up, "mtu": n.mtu, "status": "ACTIVE", "subnets": ids,
        "shared": eye.shares(all, n), "availability_zone_hints": [], "availability_zones": [],
        "ipv4_address_scope": scope(all, n, false), "ipv6_address_scope": scope(all, n, true),
        "router:external": n.external, "port_security_enabled": n.port_security,
        "qos_policy_id": n.qos_policy,
    });
    if n.external {
        out["is_default"] = n.is_default.into();
    }
    if eye.is_admin {
        let (kind, physical, segment) = match &n.wire {
            Wire::Vxlan(n) => ("vxlan", None, Some(*n)),
            Wire::Flat(name) => ("flat", Some(name.as_str()), None),
            Wire::Local => ("local", None, None),
        };
        out["provider:network_type"] = kind.into();
        out["provider:physical_network"] = json!(physical);
        out["provider:segmentation_id"] = json!(segment);
    }
    n.meta.show(&n.project, out)
}

/// `GET /v2.0/networks`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    let granted = sharing::granted(all, eye.project()).filter_map(|id| all.networks.get(id));
    let owners = granted.map(|n| n.project.as_str()).chain([eye.project()]);
    let rows = eye.select(&all.networks, owners.map(NetworksBy::Project).chain([NetworksBy::Public]));
    lists::list_rows(ctx, &KIND, &[], &rows, |n| eye.network(all, n).then(|| json(all, &eye, n)))
}
/// `GET /v2.0/networks/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    lists::show(ctx, &KIND, json(all, &eye, find(all, &eye, ctx.param("id"))?))
}

/// A number for VXLAN that no network has.
fn free_vxlan(ctx: &Ctx<'_>, all: &Tables) -> Result<u32, Fault> {
    for _ in 0..100 {
        let r = ctx.random();
        let n = u32::from_be_bytes([0, r[0], r[1], r[2]]).max(1);
        if all.networks.by(NetworksBy::Vxlan(n)).next().is_none() {
            return Ok(n);
        }
    }
    Err(fault(
        503,
        "NoNetworkAvailable",
        "Unable to create the network. No tenant network is available for allocation.",
    ))
}

fn wire(ctx: &Ctx<'_>, all: &Tables, f: Fields<'_>) -> Result<Wire, Fault> {
    let physical = f.text("provider:physical_network", 1..=64)?;
    let segment = input::number(f, "provider:segmentation_id")?;
    match (f.text("provider:network_type", 1..=32)?, physical, segment) {
        (None, None, None) | (Some("vxlan"), None, None) => Ok(Wire::Vxlan(free_vxlan(ctx, all)?)),
        (Some("vxlan"), None, Some(n)) => {
            let n = u32::try_from(n).ok().filter(|n| (1..=VXLAN_MAX).contains(n));
            let n = n.ok_or_else(|| invalid("segmentation_id out of range (1 through 16777215)"))?;
            if all.networks.by(NetworksBy::Vxlan(n)).next().is_some() {
                let says = format!("Unable to create the network. The tunnel ID {n} is in use.");
                return Err(fault(409, "TunnelIdInUse", says));
            }
            Ok(Wire::Vxlan(n))
        }
        (Some("flat"), Some(name), None) => {
            let wire = Wire::Flat(name.to_owned());
            if all.networks.iter().any(|n| n.wire == wire) {
                let says = format!("Unable to create the flat network. Physical network {name} is in use.");
                return Err(fault(409, "FlatNetworkInUse", says));
            }
            Ok(wire)
        }
        (Some("flat"), None, _) => Err(invalid("physical_network required for flat provider network")),
        (Some("local"), None, None) => Ok(Wire::Local),
        (Some(kind @ ("vxlan" | "flat" | "local")), ..) => {
            Err(invalid(format!("these provider attributes do not go with a {kind} network")))
        }
        (Some(kind), ..) => Err(invalid(format!("network_type value '{kind}' not supported"))),
        (None, ..) => Err(invalid("network_type required")),
    }
}

/// Refuses to make a network internal that routers or floating addresses use.
pub fn check_no_gateways(all: &Tables, n: &Network) -> Result<(), Fault> {
    let mut ports = all.ports.by(PortsBy::Network(&n.id));
    if !ports.any(|p| matches!(&*p.owner, "network:router_gateway" | "network:floatingip")) {
        return Ok(());
    }
    let says = format!(
        "External network {} cannot be updated to be made non-external, since it has existing gateway ports.",
        n.id
    );
    Err(fault(409, "ExternalNetworkInUse", says))
}

/// Fields that can also change later.
fn set(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye, n: &mut Network, f: Fields<'_>) -> Result<(), Fault> {
    if let Some(name) = input::name(f)? {
        name.clone_into(&mut n.name);
    }
    if let Some(d) = input::description(f)? {
        d.clone_into(&mut n.meta.description);
    }
    n.up = switch(f, "admin_state_up")?.unwrap_or(n.up);
    n.port_security = switch(f, "port_security_enabled")?.unwrap_or(n.port_security);
    // A network keeps its MTU when the options are lowered, and clients may send it again.
    if let Some(mtu) = input::number(f, "mtu")?.filter(|m| *m != 0 && *m != i64::from(n.mtu)) {
        let most = ctx.here.options.mtu.max(&n.wire);
        n.mtu = u32::try_from(mtu)
            .ok()
            .filter(|m| (68..=most).contains(m))
            .ok_or_else(|| invalid(format!("Requested MTU is too big, maximum is {most}, minimum 68")))?;
    }
    qos::assign(all, eye, f, &mut n.qos_policy)?;
    if let Some(shared) = switch(f, "shared")?.filter(|shared| *shared != n.shared) {
        if !shared && sharing::unshare(all, ObjectType::Network, &n.id).is_err() {
            let says = format!(
                "Unable to reconfigure sharing settings for network {}. Multiple tenants are using it.",
                n.id
            );
            return Err(fault(409, "InvalidSharedSetting", says));
        }
        n.shared = shared;
    }
    if let Some(external) = switch(f, "router:external")?.filter(|external| *external != n.external) {
        if !external {
            check_no_gateways(all, n)?;
        }
        all.rbac.remove_by(RbacBy::Object(&n.id, Access::External));
        (n.external, n.is_restricted) = (external, false);
    }
    if let Some(is_default) = switch(f, "is_default")? {
        let other = all.networks.iter().find(|o| o.is_default && o.id != n.id);
        if let Some(other) = other.filter(|_| is_default) {
            let says = format!("A default external network already exists: {}.", other.id);
            return Err(fault(409, "DefaultExternalNetworkExists", says));
        }
        n.is_default = is_default;
    }
    Ok(())
}

pub fn create_one(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    eye: &Eye,
    body: &Map<String, Value>,
) -> Result<Value, Fault> {
    let f = Fields(body);
    eye.only_admin("create_network", f, ADMINS)?;
    let project = input::project(ctx, f)?;
    quotas::check(all, &project, "network", 1)?;
    let wire = wire(ctx, all, f)?;
    let mut n = Network {
        id: uuid(&ctx.random()),
        name: String::new(),
        up: true,
        shared: false,
        external: false,
        is_default: false,
        port_security: true,
        mtu: ctx.here.options.mtu.max(&wire),
        wire,
        is_restricted: false,
        qos_policy: all.qos.by(QosBy::Default(&project)).next().map(|policy| policy.id.clone()),
        meta: Meta::new(ctx.now, ""),
        project,
    };
    set(ctx, all, eye, &mut n, f)?;
    let mut value = json(all, eye, &n);
    value["is_default"] = n.is_default.into();
    all.networks.put(n);
    Ok(value)
}
/// `POST /v2.0/networks`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &KIND)?;
    let eye = Eye::of(ctx);
    let made = bodies.iter().map(|b| create_one(ctx, &mut state.network, &eye, b));
    lists::made(&KIND, is_many, made.collect::<Result<_, Fault>>()?)
}

/// `PUT /v2.0/networks/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut n = find(all, &eye, ctx.param("id"))?.clone();
    let fixed = ["provider:network_type", "provider:physical_network", "provider:segmentation_id"];
    let body = input::change(ctx, &KIND, &fixed)?;
    eye.only_admin("update_network", Fields(&body), ADMINS)?;
    set(ctx, all, &eye, &mut n, Fields(&body))?;
    n.meta.touch(ctx.now);
    let value = json(all, &eye, &n);
    all.networks.put(n);
    Ok(lists::told(200, &KIND, value))
}

/// `GET /v2.0/networks/{id}/dhcp-agents`: there are none, each host answers its own guests.
pub fn dhcp_agents(ctx: &Ctx<'_>, state: &State) -> Reply {
    find(&state.network, &Eye::of(ctx), ctx.param("id"))?;
    Ok(Answer::json(200, &json!({"agents": []})))
}

const USE: Kind = Kind {
    one: "network_ip_availability",
    many: "network_ip_availabilities",
    attributes: &["network_id", "network_name", "tenant_id", "project_id", "ip_version"],
};
fn ip_use(all: &Tables, n: &Network, version: Option<&str>) -> Value {
    let (mut used_all, mut total_all) = (0, 0_u128);
    let subnets = subnets(all, n).filter(|s| version.is_none_or(|v| (v == "6") == s.is_v6()));
    let subnets: Vec<Value> = subnets
        .map(|s| {
            let total = s.ranges.iter().fold(0_u128, |n, r| n.saturating_add(r.count()));
            let ports = all.ports.by(PortsBy::Subnet(&s.id)).flat_map(|p| &p.ips);
            let used =
                ports.filter(|f| f.subnet == s.id && s.ranges.iter().any(|r| r.has(f.address))).count();
            (used_all, total_all) = (used_all + used, total_all.saturating_add(total));
            json!({
                "subnet_id": s.id, "ip_version": if s.is_v6() { 6 } else { 4 }, "cidr": s.cidr.to_string(),
                "subnet_name": s.name, "used_ips": used, "total_ips": count(total),
            })
        })
        .collect();
    json!({
        "network_id": n.id, "network_name": n.name, "tenant_id": n.project, "project_id": n.project,
        "subnet_ip_availability": subnets, "used_ips": used_all, "total_ips": count(total_all),
    })
}
/// (JSON's numbers end earlier than IPv6.)
fn count(n: u128) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}
/// `GET /v2.0/network-ip-availabilities`.
pub fn ip_uses(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = &state.network;
    // With both versions, or none, all subnets count.
    let versions = ctx.request.query_all("ip_version");
    let version = versions.first().filter(|first| versions.iter().all(|v| v == *first));
    let visible = crate::policy::allows(ctx, "get_network_ip_availability").then(|| all.networks.iter());
    let items = visible.into_iter().flatten().map(|n| {
        let mut item = ip_use(all, n, version.map(String::as_str));
        item["ip_version"] = subnets(all, n).map(|s| if s.is_v6() { 6 } else { 4 }).collect();
        item
    });
    lists::list_with_hidden(ctx, &USE, &["ip_version"], items.collect())
}
/// `GET /v2.0/network-ip-availabilities/{id}`.
pub fn ip_use_of(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = &state.network;
    lists::show(ctx, &USE, ip_use(all, find(all, &Eye::of(ctx), ctx.param("id"))?, None))
}
