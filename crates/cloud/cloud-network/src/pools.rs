//! Subnet pools and address scopes.

use crate::addresses::{self, overlap};
use crate::eye::Eye;
use crate::ids::uuid;
use crate::input::{self, bad, fault, invalid, switch};
use crate::lists::{self, Kind};
use crate::{quotas, sharing};
use cloud_state::network::{Meta, ObjectType, Pool, PoolsBy, Scope, Subnet, SubnetsBy, Tables};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Fields};
use ipnet::IpNet;
use serde_json::{Map, Value, json};

pub const KIND: Kind = Kind {
    one: "subnetpool",
    many: "subnetpools",
    attributes: &[
        "id",
        "name",
        "tenant_id",
        "project_id",
        "prefixes",
        "ip_version",
        "default_prefixlen",
        "min_prefixlen",
        "max_prefixlen",
        "shared",
        "is_default",
        "default_quota",
        "address_scope_id",
        "description",
        "tags",
        "created_at",
        "updated_at",
        "revision_number",
    ],
};
const SCOPE: Kind = Kind {
    one: "address_scope",
    many: "address_scopes",
    attributes: &["id", "name", "tenant_id", "project_id", "ip_version", "shared"],
};
const PREFIXES_MAX: usize = 100;

pub fn find<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Pool, Fault> {
    let found = all.pools.get(id).filter(|p| eye.pool(all, p));
    found.ok_or_else(|| fault(404, "SubnetPoolNotFound", format!("Subnet pool {id} could not be found.")))
}

/// (Stock writes the lengths as text, but behind a `PUT` as numbers.)
fn json(p: &Pool, as_text: bool) -> Value {
    let length = |l: u8| if as_text { l.to_string().into() } else { Value::from(l) };
    let prefixes: Vec<String> = p.prefixes.iter().map(ToString::to_string).collect();
    let out = json!({
        "id": p.id, "name": p.name, "default_prefixlen": length(p.default_length),
        "min_prefixlen": length(p.min_length), "max_prefixlen": length(p.max_length),
        "is_default": p.is_default, "shared": p.shared, "prefixes": prefixes,
        "ip_version": if p.is_v6() { 6 } else { 4 }, "default_quota": p.quota, "address_scope_id": p.scope,
    });
    p.meta.show(&p.project, out)
}

/// `GET /v2.0/subnetpools`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    let items = all.pools.iter().filter(|p| eye.pool(all, p)).map(|p| json(p, true)).collect();
    lists::list(ctx, &KIND, items)
}
/// `GET /v2.0/subnetpools/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    lists::show(ctx, &KIND, json(find(&state.network, &Eye::of(ctx), ctx.param("id"))?, true))
}

/// Neighbouring and overlapping prefixes become one, as stock keeps them.
fn compact(prefixes: Vec<IpNet>) -> Vec<IpNet> {
    IpNet::aggregate(&prefixes)
}

fn set(all: &Tables, eye: &Eye, p: &mut Pool, f: Fields<'_>) -> Result<(), Fault> {
    if let Some(name) = input::name(f)? {
        name.clone_into(&mut p.name);
    }
    if let Some(d) = input::description(f)? {
        d.clone_into(&mut p.meta.description);
    }
    if let Some(list) = f.list("prefixes", PREFIXES_MAX)? {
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
            let says = format!("Illegal update to prefixes: cannot remove {gone}.");
            return Err(fault(400, "IllegalSubnetPoolPrefixUpdate", says));
        }
        if p.prefixes.is_empty() {
            let most = if is_v6 { 128 } else { 32 };
            (p.min_length, p.max_length) = (if is_v6 { 64 } else { 8 }, most);
            p.default_length = p.min_length;
        }
        p.prefixes = new;
    }
    let most = if p.is_v6() { 128 } else { 32 };
    let length = |name: &str, old: u8| match input::number(f, name)? {
        None => Ok(old),
        Some(n) => u8::try_from(n).ok().filter(|n| *n <= most).ok_or_else(|| {
            bad(format!("Invalid input for {name}. Reason: '{n}' is not a length of a prefix."))
        }),
    };
    (p.min_length, p.max_length) =
        (length("min_prefixlen", p.min_length)?, length("max_prefixlen", p.max_length)?);
    p.default_length = length("default_prefixlen", p.default_length.max(p.min_length))?;
    if p.min_length > p.default_length || p.default_length > p.max_length {
        let says = format!(
            "Illegal prefix bounds: min_prefixlen={}, default_prefixlen={}, max_prefixlen={}.",
            p.min_length, p.default_length, p.max_length
        );
        return Err(fault(400, "IllegalSubnetPoolPrefixBounds", says));
    }
    if let Some(quota) = input::number(f, "default_quota")? {
        let quota = u64::try_from(quota)
            .map_err(|_| bad("Invalid input for default_quota. Reason: it is negative."))?;
        p.quota = Some(quota);
    }
    p.shared = switch(f, "shared")?.unwrap_or(p.shared);
    if let Some(is_default) = switch(f, "is_default")? {
        if is_default && all.pools.iter().any(|o| o.is_default && o.id != p.id && o.is_v6() == p.is_v6()) {
            return Err(invalid(
                "A default subnetpool for this IP family has already been set. Only one default may exist per IP family",
            ));
        }
        p.is_default = is_default;
    }
    match f.0.get("address_scope_id") {
        None => {}
        Some(Value::Null) => p.scope = None,
        Some(_) => {
            let scope = find_scope(all, eye, f.need_text("address_scope_id", 1..=64)?)?;
            if (scope.version == 6) != p.is_v6() {
                let says = format!(
                    "Illegal subnetpool association: subnetpool {} cannot associate with address scope {} because subnetpool ip_version is not {}.",
                    p.id, scope.id, scope.version
                );
                return Err(fault(400, "IllegalSubnetPoolIpVersionAssociationToAddressScope", says));
            }
            p.scope = Some(scope.id.clone());
        }
    }
    let others = p.scope.iter().flat_map(|s| all.pools.by(PoolsBy::Scope(s))).filter(|o| o.id != p.id);
    let overlaps = |o: &Pool| o.prefixes.iter().any(|a| p.prefixes.iter().any(|b| overlap(a, b)));
    if let Some(other) = others.into_iter().find(|o| overlaps(o)) {
        let says = format!(
            "Unable to complete operation: subnetpool {} overlaps with {} of the same address scope.",
            p.id, other.id
        );
        return Err(fault(409, "AddressScopePrefixConflict", says));
    }
    Ok(())
}

/// `POST /v2.0/subnetpools`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &KIND)?;
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut one = |body: &Map<String, Value>| {
        let f = Fields(body);
        eye.only_admin("create_subnetpool", f, &["shared", "is_default"])?;
        let project = input::project(ctx, f)?;
        quotas::check(all, &project, "subnetpool", 1)?;
        input::required("prefixes", f.get("prefixes"))?;
        let mut p = Pool {
            id: uuid(&ctx.random()),
            project,
            name: String::new(),
            prefixes: Vec::new(),
            default_length: 0,
            min_length: 0,
            max_length: 0,
            shared: false,
            is_default: false,
            quota: None,
            scope: None,
            meta: Meta::new(ctx.now, ""),
        };
        set(all, &eye, &mut p, f)?;
        let value = json(&p, true);
        all.pools.put(p);
        Ok(value)
    };
    let made = bodies.iter().map(&mut one).collect::<Result<_, Fault>>()?;
    lists::made(&KIND, is_many, made)
}
/// `PUT /v2.0/subnetpools/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut p = find(all, &eye, ctx.param("id"))?.clone();
    let body = input::change(ctx, &KIND, &["ip_version", "shared"])?;
    eye.only_admin("update_subnetpool", Fields(&body), &["is_default"])?;
    set(all, &eye, &mut p, Fields(&body))?;
    p.meta.touch(ctx.now);
    let value = json(&p, false);
    all.pools.put(p);
    Ok(lists::told(200, &KIND, value))
}
/// `DELETE /v2.0/subnetpools/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.network;
    let id = find(all, &Eye::of(ctx), ctx.param("id"))?.id.clone();
    if all.subnets.by(SubnetsBy::Pool(&id)).next().is_some() {
        let says = format!("Unable to delete subnet pool: Subnet pool has existing allocations: {id}.");
        return Err(fault(409, "SubnetPoolDeleteError", says).into());
    }
    all.pools.remove(&id);
    sharing::forget(all, &id);
    Ok(Answer::empty(204))
}

/// A subnet's share of its project's part of the pool.
fn weight(net: &IpNet) -> u64 {
    let free = match net {
        IpNet::V4(n) => 32 - n.prefix_len(),
        IpNet::V6(n) => 64_u8.saturating_sub(n.prefix_len()),
    };
    1_u64.checked_shl(free.into()).unwrap_or(u64::MAX)
}

/// A network out of a pool: the wanted one, or a free one.
pub fn cut(
    all: &Tables,
    pool: &Pool,
    project: &str,
    wanted: Option<IpNet>,
    length: Option<i64>,
) -> Result<IpNet, Fault> {
    let failed =
        |why: String| fault(400, "SubnetAllocationError", format!("Failed to allocate subnet: {why}."));
    let subnets = || all.subnets.by(SubnetsBy::Pool(&pool.id));
    let taken: Vec<IpNet> = subnets().map(|s| s.cidr).collect();
    let length = match (wanted, length) {
        (Some(net), _) => net.prefix_len(),
        (None, None) => pool.default_length,
        (None, Some(n)) => u8::try_from(n).unwrap_or(u8::MAX),
    };
    if length < pool.min_length {
        let says = format!(
            "Unable to allocate subnet with prefix length {length}, minimum allowed prefix is {}.",
            pool.min_length
        );
        return Err(fault(400, "MinPrefixSubnetAllocationError", says));
    }
    if length > pool.max_length {
        let says = format!(
            "Unable to allocate subnet with prefix length {length}, maximum allowed prefix is {}.",
            pool.max_length
        );
        return Err(fault(400, "MaxPrefixSubnetAllocationError", says));
    }
    let net = match wanted {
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

fn find_scope<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Scope, Fault> {
    let found = all.scopes.get(id).filter(|s| eye.scope(all, s));
    found.ok_or_else(|| fault(404, "AddressScopeNotFound", format!("Address scope {id} could not be found.")))
}
fn scope_json(s: &Scope) -> Value {
    json!({
        "id": s.id, "project_id": s.project, "name": s.name, "shared": s.shared, "ip_version": s.version,
        "tenant_id": s.project,
    })
}
/// `GET /v2.0/address-scopes`.
pub fn scopes(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, eye) = (&state.network, Eye::of(ctx));
    lists::list(ctx, &SCOPE, all.scopes.iter().filter(|s| eye.scope(all, s)).map(scope_json).collect())
}
/// `GET /v2.0/address-scopes/{id}`.
pub fn scope(ctx: &Ctx<'_>, state: &State) -> Reply {
    lists::show(ctx, &SCOPE, scope_json(find_scope(&state.network, &Eye::of(ctx), ctx.param("id"))?))
}
/// `POST /v2.0/address-scopes`.
pub fn create_scope(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &SCOPE)?;
    let eye = Eye::of(ctx);
    let mut made = Vec::new();
    for body in &bodies {
        let f = Fields(body);
        eye.only_admin("create_address_scope", f, &["shared"])?;
        let version = match input::number(f, "ip_version")? {
            Some(n @ (4 | 6)) => n as u8,
            _ => return Err(bad("Invalid input for ip_version. Reason: it is not in [4, 6].").into()),
        };
        let scope = Scope {
            id: uuid(&ctx.random()),
            project: input::project(ctx, f)?,
            name: input::name(f)?.unwrap_or_default().to_owned(),
            version,
            shared: switch(f, "shared")?.unwrap_or(false),
        };
        made.push(scope_json(&scope));
        state.network.scopes.put(scope);
    }
    lists::made(&SCOPE, is_many, made)
}
/// `PUT /v2.0/address-scopes/{id}`.
pub fn update_scope(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let mut scope = find_scope(all, &eye, ctx.param("id"))?.clone();
    let body = input::change(ctx, &SCOPE, &["ip_version"])?;
    let f = Fields(&body);
    eye.only_admin("update_address_scope", f, &["shared"])?;
    if let Some(name) = input::name(f)? {
        name.clone_into(&mut scope.name);
    }
    let shared = switch(f, "shared")?.unwrap_or(scope.shared);
    if scope.shared && !shared {
        sharing::unshare(all, ObjectType::AddressScope, &scope.id)?;
    }
    scope.shared = shared;
    let value = scope_json(&scope);
    all.scopes.put(scope);
    Ok(lists::told(200, &SCOPE, value))
}
/// `DELETE /v2.0/address-scopes/{id}`.
pub fn delete_scope(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.network;
    let id = find_scope(all, &Eye::of(ctx), ctx.param("id"))?.id.clone();
    if all.pools.by(PoolsBy::Scope(&id)).next().is_some() {
        let says = format!(
            "Unable to complete operation on address scope {id}. There are one or more subnet pools in use on the address scope."
        );
        return Err(fault(409, "AddressScopeInUse", says).into());
    }
    all.scopes.remove(&id);
    sharing::forget(all, &id);
    Ok(Answer::empty(204))
}
