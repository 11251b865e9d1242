//! Networks.

use crate::input::{self, fault, invalid};
use crate::lists::{self, Listing, Shown};
use crate::standard::{Creation, create_all, rename, standard};
use crate::visibility::Visibility;
use crate::{dependents, dns, groups, policy as rule, qos, quotas, segments, sharing};
use cloud_api::network::about::Agent;
use cloud_api::network::{Create, Resource, Update, networks as api};
use cloud_api::{Json, Success};
use cloud_route::Deferred;
use cloud_state::network::{
    Access, Meta, Network, NetworksBy, ObjectType, PortsBy, QosBy, RbacBy, Subnet, SubnetsBy, Tables,
};
use cloud_state::{Ctx, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Network, Fault> {
    let found = all.networks.get(id).filter(|n| visibility.network(all, n));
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

fn shown(all: &Tables, visibility: &Visibility, n: &Network) -> api::Network {
    api::Network {
        id: n.id.as_str().into(),
        name: n.name.clone(),
        admin_state_up: n.up,
        mtu: n.mtu,
        status: "ACTIVE".to_owned(),
        subnets: subnets(all, n).map(|s| s.id.as_str().into()).collect(),
        shared: visibility.shares(all, n),
        availability_zone_hints: Vec::new(),
        availability_zones: Vec::new(),
        ipv4_address_scope: scope(all, n, false),
        ipv6_address_scope: scope(all, n, true),
        external: n.external,
        port_security_enabled: n.port_security,
        qos_policy_id: n.qos_policy.clone(),
        dns_domain: n.dns_domain.clone(),
        is_default: n.external.then_some(n.is_default),
        provider: visibility.is_admin.then(|| segments::shown(&n.wire)),
        standard: standard(&n.meta, &n.project),
    }
}

/// `GET /v2.0/networks`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Network> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let granted = sharing::granted(all, visibility.project()).filter_map(|id| all.networks.get(id));
    let owners = granted.map(|n| n.project.as_str()).chain([visibility.project()]);
    let rows = visibility.select(&all.networks, owners.map(NetworksBy::Project).chain([NetworksBy::Public]));
    lists::of_rows(ctx, &[], &rows, |n| visibility.network(all, n).then(|| shown(all, &visibility, n).json()))
}

/// `GET /v2.0/networks/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Network> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    lists::show(ctx, shown(all, &visibility, find(all, &visibility, ctx.param("id"))?).json())
}

/// Refuses to make a network internal that routers or floating addresses use.
pub fn check_no_gateways(all: &Tables, n: &Network) -> Result<(), Fault> {
    let mut ports = all.ports.by(PortsBy::Network(&n.id));
    if !ports.any(|p| matches!(&*p.owner, "network:router_gateway" | "network:floatingip")) {
        return Ok(());
    }

    let message = format!(
        "External network {} cannot be updated to be made non-external, since it has existing gateway ports.",
        n.id
    );
    Err(fault(409, "ExternalNetworkInUse", message))
}

fn check_rights(visibility: &Visibility, rule: &str, new: &api::NetworkSettings) -> Result<(), Fault> {
    let flags = [("shared", new.shared), ("router:external", new.external), ("is_default", new.is_default)];
    visibility.only_admin(rule, &flags.map(|(name, flag)| (name, flag == Some(true))))
}

/// Only an administrator turns off what only an administrator turns on. Others may repeat a false.
fn check_none_taken_away(
    visibility: &Visibility,
    n: &Network,
    new: &api::NetworkSettings,
) -> Result<(), Fault> {
    let taken_away = [
        ("shared", n.shared && new.shared == Some(false)),
        ("router:external", n.external && new.external == Some(false)),
        ("is_default", n.is_default && new.is_default == Some(false)),
    ];
    visibility.only_admin("update_network", &taken_away)
}

/// Fields that can also change later.
fn set(
    ctx: &Ctx<'_>,
    state: &mut State,
    visibility: &Visibility,
    n: &mut Network,
    new: api::NetworkSettings,
) -> Result<(), Fault> {
    input::no_zones(&new.availability_zone_hints)?;
    if let Some(domain) = new.dns_domain.filter(|domain| *domain != n.dns_domain) {
        state.check_level(CloudLevel::V3, "DNS domains of networks")?;
        n.dns_domain = dns::parse_domain(&domain)?;
    }

    let all = &mut state.network;
    rename(new.naming, &mut n.name, &mut n.meta);
    n.up = new.admin_state_up.unwrap_or(n.up);
    n.port_security = new.port_security_enabled.unwrap_or(n.port_security);

    // A network keeps its MTU when the options are lowered, and clients may send it again.
    if let Some(mtu) = new.mtu.filter(|m| *m != 0 && *m != i64::from(n.mtu)) {
        let most = ctx.local.options.mtu.max(&n.wire);
        let mtu = u32::try_from(mtu)
            .ok()
            .filter(|m| (68..=most).contains(m))
            .ok_or_else(|| invalid(format!("Requested MTU is too big, maximum is {most}, minimum 68")))?;
        dependents::check_mtu(all, n, mtu)?;
        n.mtu = mtu;
    }

    qos::assign(all, visibility, new.qos_policy_id, &mut n.qos_policy)?;
    if let Some(shared) = new.shared.filter(|shared| *shared != n.shared) {
        if !shared && sharing::unshare(all, ObjectType::Network, &n.id).is_err() {
            let message = format!(
                "Unable to reconfigure sharing settings for network {}. Multiple tenants are using it.",
                n.id
            );
            return Err(fault(409, "InvalidSharedSetting", message));
        }
        n.shared = shared;
    }

    if let Some(external) = new.external.filter(|external| *external != n.external) {
        if !external {
            check_no_gateways(all, n)?;
        }
        all.rbac.remove_by_for_cloud(RbacBy::Object(&n.id, Access::External));
        (n.external, n.is_restricted) = (external, false);
    }

    if let Some(is_default) = new.is_default {
        let other = all.networks.iter().find(|o| o.is_default && o.id != n.id);
        if let Some(other) = other.filter(|_| is_default) {
            let message = format!("A default external network already exists: {}.", other.id);
            return Err(fault(409, "DefaultExternalNetworkExists", message));
        }
        n.is_default = is_default;
    }

    Ok(())
}

pub fn create_one(
    ctx: &Ctx<'_>,
    state: &mut State,
    visibility: &Visibility,
    new: api::NewNetwork,
) -> Result<api::Network, Fault> {
    check_rights(visibility, "create_network", &new.settings)?;
    let segment = segments::requested(visibility, "create_network", &new.provider)?;
    let all = &state.network;
    let project = input::project(ctx, &new.owner)?;
    quotas::check(all, &project, "network", 1)?;

    let wire = segments::allocate(ctx, state, &project, &segment)?;
    let mut n = Network {
        id: ctx.new_uuid(),
        name: String::new(),
        up: true,
        shared: false,
        external: false,
        is_default: false,
        port_security: true,
        mtu: ctx.local.options.mtu.max(&wire),
        wire,
        is_restricted: false,
        qos_policy: all.qos.by(QosBy::Default(&project)).next().map(|policy| policy.id.clone()),
        dns_domain: String::new(),
        meta: Meta::new(ctx.now, ""),
        project,
    };
    set(ctx, state, visibility, &mut n, new.settings)?;

    let rendered = api::Network { is_default: Some(n.is_default), ..shown(&state.network, visibility, &n) };
    // From now on administrators see that group, too.
    groups::ensure_default(&mut state.network, &n.project, ctx.now);
    state.network.networks.put(n);
    Ok(rendered)
}

/// `POST /v2.0/networks`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewNetwork>) -> Creation<api::Network> {
    create_all(body, |new| create_one(ctx, state, &Visibility::of(ctx), new).map(Resource::json))
}

/// `PUT /v2.0/networks/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::NetworkUpdate>>,
) -> Shown<api::Network> {
    let visibility = Visibility::of(ctx);
    let mut n = find(&state.network, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_NETWORK)?;
    let Update(new) = body.0?;
    check_rights(&visibility, "update_network", &new.settings)?;
    check_none_taken_away(&visibility, &n, &new.settings)?;
    let segment = segments::requested(&visibility, "update_network", &new.provider)?;

    n.wire = segments::updated(ctx, state, &n, segment)?;
    set(ctx, state, &visibility, &mut n, new.settings)?;
    n.meta.touch(ctx.now);
    let rendered = shown(&state.network, &visibility, &n).json();
    state.network.networks.put(n);
    Ok(Success::new(rendered))
}

/// `GET /v2.0/networks/{id}/dhcp-agents`: there are none, each host answers its own guests.
pub fn dhcp_agents(ctx: &Ctx<'_>, state: &State) -> Listing<Agent> {
    find(&state.network, &Visibility::of(ctx), ctx.param("id"))?;
    lists::lenient(ctx, [])
}

fn ip_use(all: &Tables, n: &Network, version: Option<&str>) -> Json {
    let one = |s: &Subnet| {
        let ports = all.ports.by(PortsBy::Subnet(&s.id)).flat_map(|p| &p.ips);
        let used = ports.filter(|f| f.subnet == s.id);
        api::SubnetAvailability {
            subnet_id: s.id.clone(),
            ip_version: if s.is_v6() { 6 } else { 4 },
            cidr: s.cidr.to_string(),
            subnet_name: s.name.clone(),
            used_ips: used.count() as u64,
            total_ips: s.ranges.iter().map(|r| count(r.count())).fold(0, u64::saturating_add),
        }
    };

    let subnets: Vec<_> =
        subnets(all, n).filter(|s| version.is_none_or(|v| (v == "6") == s.is_v6())).map(one).collect();
    api::IpAvailability {
        network_id: n.id.clone(),
        network_name: n.name.clone(),
        tenant_id: n.project.clone(),
        project_id: n.project.clone(),
        used_ips: subnets.iter().map(|s| s.used_ips).sum(),
        total_ips: subnets.iter().map(|s| s.total_ips).fold(0, u64::saturating_add),
        subnet_ip_availability: subnets,
    }
    .json()
}

/// (JSON's numbers end earlier than IPv6.)
fn count(n: u128) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

/// `GET /v2.0/network-ip-availabilities`.
pub fn ip_uses(ctx: &Ctx<'_>, state: &State) -> Listing<api::IpAvailability> {
    let all = &state.network;

    // With both versions, or none, all subnets count.
    let versions = ctx.request.query_all("ip_version");
    let version = versions.first().filter(|first| versions.iter().all(|v| v == *first));
    let visible = rule::GET_NETWORK_IP_AVAILABILITY.allows(ctx).then(|| all.networks.iter());
    let items = visible.into_iter().flatten().map(|n| {
        let mut item = ip_use(all, n, version.map(String::as_str));
        item["ip_version"] = subnets(all, n).map(|s| if s.is_v6() { 6 } else { 4 }).collect();
        item
    });
    lists::of_items(ctx, &["ip_version"], items)
}

/// `GET /v2.0/network-ip-availabilities/{id}`.
pub fn ip_use_of(ctx: &Ctx<'_>, state: &State) -> Shown<api::IpAvailability> {
    let all = &state.network;
    lists::show(ctx, ip_use(all, find(all, &Visibility::of(ctx), ctx.param("id"))?, None))
}
