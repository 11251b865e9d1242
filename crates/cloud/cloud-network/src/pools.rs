//! Subnet pools and address scopes.

use crate::addresses::{self, overlap};
use crate::input::{self, bad, fault, invalid};
use crate::lists::{self, Listing, Shown};
use crate::standard::{Creation, create_all, rename, standard};
use crate::visibility::Visibility;
use crate::{policy as rule, quotas, sharing};
use cloud_api::network::pools::{self as api, Length};
use cloud_api::network::{Create, Resource, Update};
use cloud_api::{Json, NoContent, Success};
use cloud_route::Deferred;
use cloud_state::network::{Meta, ObjectType, Pool, PoolsBy, Scope, Subnet, SubnetsBy, Tables};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;
use ipnet::IpNet;

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Pool, Fault> {
    let found = all.pools.get(id).filter(|p| visibility.pool(all, p));
    found.ok_or_else(|| fault(404, "SubnetPoolNotFound", format!("Subnet pool {id} could not be found.")))
}

fn json(all: &Tables, visibility: &Visibility, p: &Pool, length: fn(u8) -> Length) -> Json {
    api::SubnetPool {
        id: p.id.clone(),
        name: p.name.clone(),
        default_prefixlen: length(p.default_length),
        min_prefixlen: length(p.min_length),
        max_prefixlen: length(p.max_length),
        is_default: p.is_default,
        shared: p.shared || visibility.is_granted(all, &p.id),
        prefixes: p.prefixes.iter().map(ToString::to_string).collect(),
        ip_version: if p.is_v6() { 6 } else { 4 },
        default_quota: p.quota,
        address_scope_id: p.scope.clone(),
        standard: standard(&p.meta, &p.project),
    }
    .json()
}

/// `GET /v2.0/subnetpools`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::SubnetPool> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let items =
        all.pools.iter().filter(|p| visibility.pool(all, p)).map(|p| json(all, &visibility, p, Length::Text));
    lists::of_items(ctx, &[], items)
}

/// `GET /v2.0/subnetpools/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::SubnetPool> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    lists::show(ctx, json(all, &visibility, find(all, &visibility, ctx.param("id"))?, Length::Text))
}

/// True if one network may have subnets of both pools, in the same IP version. `None` stands for no pool.
pub fn may_share_network(all: &Tables, one: Option<&str>, other: Option<&str>) -> bool {
    let scope = |pool: Option<&str>| all.pools.get(pool?)?.scope.as_ref();
    one == other || scope(one).is_some() && scope(one) == scope(other)
}

/// Refuses a new scope that would split the subnets of a network between two.
fn check_networks_keep_one_scope(all: &Tables, pool: &Pool) -> Result<(), Fault> {
    for subnet in all.subnets.by(SubnetsBy::Pool(&pool.id)) {
        let beside = all.subnets.by(SubnetsBy::Network(&subnet.network));
        let pools = beside.filter_map(|other| all.pools.get(other.pool.as_ref()?));
        let mut others = pools.filter(|other| other.id != pool.id && other.is_v6() == pool.is_v6());
        if others.any(|other| other.scope != pool.scope) {
            let message =
                format!("The subnets of network {} must stay in one address scope.", subnet.network);
            return Err(fault(400, "NetworkAddressScopeAffinityError", message));
        }
    }

    Ok(())
}

/// Neighbouring and overlapping prefixes become one, as stock keeps them.
fn compact(prefixes: Vec<IpNet>) -> Vec<IpNet> {
    IpNet::aggregate(&prefixes)
}

fn set(
    all: &Tables,
    visibility: &Visibility,
    p: &mut Pool,
    settings: api::SubnetPoolSettings,
) -> Result<(), Fault> {
    rename(settings.naming, &mut p.name, &mut p.meta);
    if let Some(list) = settings.prefixes {
        let new = list.iter().map(|v| input::net("prefixes", v)).collect::<Result<Vec<_>, _>>()?;
        let is_v6 = new.first().is_some_and(|n| n.addr().is_ipv6());
        if new.is_empty() || new.iter().any(|n| n.addr().is_ipv6() != is_v6) {
            return Err(fault(
                400,
                "PrefixVersionMismatch",
                "Cannot mix IPv4 and IPv6 prefixes in a subnet pool.",
            ));
        }

        let new = compact(new);
        if let Some(gone) = p.prefixes.iter().find(|old| !new.iter().any(|n| n.contains(*old))) {
            let message = format!("Illegal update to prefixes: cannot remove {gone}.");
            return Err(fault(400, "IllegalSubnetPoolPrefixUpdate", message));
        }

        if p.prefixes.is_empty() {
            let most = if is_v6 { 128 } else { 32 };
            (p.min_length, p.max_length) = (if is_v6 { 64 } else { 8 }, most);
            p.default_length = p.min_length;
        }

        p.prefixes = new;
    }

    let most = if p.is_v6() { 128 } else { 32 };
    let length = |name: &str, new: Option<i64>, old: u8| match new {
        None => Ok(old),
        Some(n) => u8::try_from(n).ok().filter(|n| *n <= most).ok_or_else(|| {
            bad(format!("Invalid input for {name}. Reason: '{n}' is not a length of a prefix."))
        }),
    };

    (p.min_length, p.max_length) = (
        length("min_prefixlen", settings.min_prefixlen, p.min_length)?,
        length("max_prefixlen", settings.max_prefixlen, p.max_length)?,
    );
    p.default_length =
        length("default_prefixlen", settings.default_prefixlen, p.default_length.max(p.min_length))?;

    if p.min_length > p.default_length || p.default_length > p.max_length {
        let message = format!(
            "Illegal prefix bounds: min_prefixlen={}, default_prefixlen={}, max_prefixlen={}.",
            p.min_length, p.default_length, p.max_length
        );
        return Err(fault(400, "IllegalSubnetPoolPrefixBounds", message));
    }

    if let Some(quota) = settings.default_quota {
        let quota = u64::try_from(quota)
            .map_err(|_| bad("Invalid input for default_quota. Reason: it is negative."))?;
        p.quota = Some(quota);
    }

    if let Some(is_default) = settings.is_default {
        if is_default && all.pools.iter().any(|o| o.is_default && o.id != p.id && o.is_v6() == p.is_v6()) {
            return Err(invalid(
                "A default subnetpool for this IP family has already been set. Only one default may exist per IP family",
            ));
        }
        p.is_default = is_default;
    }

    match settings.address_scope_id {
        None => {}
        Some(None) => p.scope = None,
        Some(Some(id)) => {
            let scope = find_scope(all, visibility, &id)?;
            if (scope.version == 6) != p.is_v6() {
                let message = format!(
                    "Illegal subnetpool association: subnetpool {} cannot associate with address scope {} because subnetpool ip_version is not {}.",
                    p.id, scope.id, scope.version
                );
                return Err(fault(400, "IllegalSubnetPoolIpVersionAssociationToAddressScope", message));
            }
            p.scope = Some(scope.id.clone());
        }
    }

    let others = p.scope.iter().flat_map(|s| all.pools.by(PoolsBy::Scope(s))).filter(|o| o.id != p.id);
    let overlaps = |o: &Pool| o.prefixes.iter().any(|a| p.prefixes.iter().any(|b| overlap(a, b)));
    if let Some(other) = others.into_iter().find(|o| overlaps(o)) {
        let message = format!(
            "Unable to complete operation: subnetpool {} overlaps with {} of the same address scope.",
            p.id, other.id
        );
        return Err(fault(409, "AddressScopePrefixConflict", message));
    }

    Ok(())
}

/// `POST /v2.0/subnetpools`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Create<api::NewSubnetPool>,
) -> Creation<api::SubnetPool> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    create_all(body, |new| {
        let shared = new.shared == Some(true);
        visibility.only_admin(
            "create_subnetpool",
            &[("shared", shared), ("is_default", new.settings.is_default == Some(true))],
        )?;

        let project = input::project(ctx, &new.owner)?;
        quotas::check(all, &project, "subnetpool", 1)?;
        input::required("prefixes", new.settings.prefixes.as_ref())?;

        let mut p = Pool {
            id: ctx.new_uuid(),
            project,
            name: String::new(),
            prefixes: Vec::new(),
            default_length: 0,
            min_length: 0,
            max_length: 0,
            shared,
            is_default: false,
            quota: None,
            scope: None,
            meta: Meta::new(ctx.now, ""),
        };
        set(all, &visibility, &mut p, new.settings)?;

        let value = json(all, &visibility, &p, Length::Text);
        all.pools.put(p);
        Ok(value)
    })
}

/// `PUT /v2.0/subnetpools/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::SubnetPoolSettings>>,
) -> Shown<api::SubnetPool> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let mut p = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_SUBNETPOOL)?;
    let Update(new) = body.0?;
    let sets_default = new.is_default.is_some_and(|is_default| is_default || p.is_default);
    visibility.only_admin("update_subnetpool", &[("is_default", sets_default)])?;

    let old_scope = p.scope.clone();
    set(all, &visibility, &mut p, new)?;
    if p.scope != old_scope {
        check_networks_keep_one_scope(all, &p)?;
    }

    p.meta.touch(ctx.now);
    let value = json(all, &visibility, &p, Length::Number);
    all.pools.put(p);
    Ok(Success::new(value))
}

/// `DELETE /v2.0/subnetpools/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let id = ctx.param("id");
    let pool = find(all, &Visibility::of(ctx), id)?.to_change(ctx, rule::DELETE_SUBNETPOOL)?;
    if all.subnets.by(SubnetsBy::Pool(id)).next().is_some() {
        let message = format!("Unable to delete subnet pool: Subnet pool has existing allocations: {id}.");
        return Err(fault(400, "SubnetPoolDeleteError", message).into());
    }

    all.pools.delete(pool);
    sharing::forget(all, id);
    Ok(NoContent::EMPTY)
}

/// A subnet's share of its project's part of the pool.
fn weight(net: &IpNet) -> u64 {
    let free = match net {
        IpNet::V4(n) => 32 - n.prefix_len(),
        IpNet::V6(n) => 64_u8.saturating_sub(n.prefix_len()),
    };
    1_u64.checked_shl(free.into()).unwrap_or(u64::MAX)
}

/// A network out of a pool: the requested one, or a free one.
pub fn cut(
    all: &Tables,
    pool: &Pool,
    project: &str,
    requested: Option<IpNet>,
    length: Option<i64>,
) -> Result<IpNet, Fault> {
    let failed =
        |why: String| fault(400, "SubnetAllocationError", format!("Failed to allocate subnet: {why}."));
    let subnets = || all.subnets.by(SubnetsBy::Pool(&pool.id));
    let taken: Vec<IpNet> = subnets().map(|s| s.cidr).collect();
    let length = match (requested, length) {
        (Some(net), _) => net.prefix_len(),
        (None, None) => pool.default_length,
        (None, Some(n)) => u8::try_from(n).unwrap_or(u8::MAX),
    };

    if length < pool.min_length {
        let message = format!(
            "Unable to allocate subnet with prefix length {length}, minimum allowed prefix is {}.",
            pool.min_length
        );
        return Err(fault(400, "MinPrefixSubnetAllocationError", message));
    }

    if length > pool.max_length {
        let message = format!(
            "Unable to allocate subnet with prefix length {length}, maximum allowed prefix is {}.",
            pool.max_length
        );
        return Err(fault(400, "MaxPrefixSubnetAllocationError", message));
    }

    let net = match requested {
        Some(net)
            if !pool.prefixes.iter().any(|p| p.contains(&net)) || taken.iter().any(|t| overlap(t, &net)) =>
        {
            return Err(failed(format!(
                "Cannot allocate requested subnet from the available set of prefixes: {net}"
            )));
        }
        Some(net) => net,
        None => addresses::free_net(&pool.prefixes, length, &taken)
            .ok_or_else(|| failed(format!("Insufficient prefix space to allocate subnet size /{length}")))?,
    };

    let used = subnets()
        .filter(|s: &&Subnet| s.project == project)
        .fold(0, |n: u64, s| n.saturating_add(weight(&s.cidr)));
    if pool.quota.is_some_and(|q| used.saturating_add(weight(&net)) > q) {
        return Err(fault(409, "SubnetPoolQuotaExceeded", "Per-tenant subnet pool prefix quota exceeded."));
    }

    Ok(net)
}

fn find_scope<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Scope, Fault> {
    let found = all.scopes.get(id).filter(|s| visibility.scope(all, s));
    found.ok_or_else(|| fault(404, "AddressScopeNotFound", format!("Address scope {id} could not be found.")))
}

fn scope_json(all: &Tables, visibility: &Visibility, s: &Scope) -> Json {
    api::AddressScope {
        id: s.id.clone(),
        project_id: s.project.clone(),
        name: s.name.clone(),
        shared: s.shared || visibility.is_granted(all, &s.id),
        ip_version: s.version,
        tenant_id: s.project.clone(),
    }
    .json()
}

/// `GET /v2.0/address-scopes`.
pub fn scopes(ctx: &Ctx<'_>, state: &State) -> Listing<api::AddressScope> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let visible = all.scopes.iter().filter(|s| visibility.scope(all, s));
    lists::of_items(ctx, &[], visible.map(|s| scope_json(all, &visibility, s)))
}

/// `GET /v2.0/address-scopes/{id}`.
pub fn scope(ctx: &Ctx<'_>, state: &State) -> Shown<api::AddressScope> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    lists::show(ctx, scope_json(all, &visibility, find_scope(all, &visibility, ctx.param("id"))?))
}

/// `POST /v2.0/address-scopes`.
pub fn create_scope(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Create<api::NewAddressScope>,
) -> Creation<api::AddressScope> {
    create_all(body, |new| {
        let shared = new.settings.shared == Some(true);
        Visibility::of(ctx).only_admin("create_address_scope", &[("shared", shared)])?;
        let version = match new.ip_version {
            n @ (4 | 6) => n as u8,
            _ => return Err(bad("Invalid input for ip_version. Reason: it is not in [4, 6].")),
        };

        let project = input::project(ctx, &new.owner)?;
        let name = new.settings.name.unwrap_or_default();
        let scope = Scope { id: ctx.new_uuid(), project, name, version, shared };
        let rendered = scope_json(&state.network, &Visibility::of(ctx), &scope);
        state.network.scopes.put(scope);
        Ok(rendered)
    })
}

/// `PUT /v2.0/address-scopes/{id}`.
pub fn update_scope(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::AddressScopeSettings>>,
) -> Shown<api::AddressScope> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let mut scope =
        find_scope(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_ADDRESS_SCOPE)?;
    let Update(new) = body.0?;
    let sets_shared = new.shared.is_some_and(|shared| shared || scope.shared);
    visibility.only_admin("update_address_scope", &[("shared", sets_shared)])?;
    scope.name = new.name.unwrap_or(scope.name);

    let shared = new.shared.unwrap_or(scope.shared);
    if scope.shared && !shared {
        sharing::unshare(all, ObjectType::AddressScope, &scope.id)?;
    }

    scope.shared = shared;
    let value = scope_json(all, &visibility, &scope);
    all.scopes.put(scope);
    Ok(Success::new(value))
}

/// `DELETE /v2.0/address-scopes/{id}`.
pub fn delete_scope(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let id = ctx.param("id");
    let scope = find_scope(all, &Visibility::of(ctx), id)?.to_change(ctx, rule::DELETE_ADDRESS_SCOPE)?;
    if all.pools.by(PoolsBy::Scope(id)).next().is_some() {
        let message = format!(
            "Unable to complete operation on address scope {id}. There are one or more subnet pools in use on the address scope."
        );
        return Err(fault(409, "AddressScopeInUse", message).into());
    }

    all.scopes.delete(scope);
    sharing::forget(all, id);
    Ok(NoContent::EMPTY)
}
