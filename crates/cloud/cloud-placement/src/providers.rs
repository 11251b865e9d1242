//! Hosts as resource providers, servers as consumers.

use crate::filters::{self, aggregates};
use crate::resources::{CLASSES, TRAITS, amounts, inventory_json};
use cloud_compute as compute;
use cloud_state::compute::{Host, HostsBy, Server, ServersBy, Used};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// An answer that no cache may keep, as all are from 1.15 on.
pub fn fresh(ctx: &Ctx<'_>, body: &Value) -> Answer {
    let answer = Answer::json(200, body);
    if ctx.is_from(15) { answer.with("cache-control", "no-cache") } else { answer }
}

fn json(ctx: &Ctx<'_>, h: &Host) -> Value {
    let path = format!("/resource_providers/{}", h.uuid);
    let mut rels = vec!["self", "inventories", "usages"];
    for (from, rel) in [(1, "aggregates"), (6, "traits"), (11, "allocations")] {
        rels.extend(ctx.is_from(from).then_some(rel));
    }

    let link = |rel: &str| match rel {
        "self" => json!({"rel": rel, "href": path}),
        _ => json!({"rel": rel, "href": format!("{path}/{rel}")}),
    };
    let links: Value = rels.into_iter().map(link).collect();
    let mut one = json!({"uuid": h.uuid, "name": h.name, "generation": h.generation, "links": links});
    if ctx.is_from(14) {
        one["parent_provider_uuid"] = Value::Null;
        one["root_provider_uuid"] = h.uuid.as_str().into();
    }

    one
}

/// Hosts whose agents have reported.
pub fn hosts(state: &State) -> impl Iterator<Item = &Host> {
    state.compute.hosts.iter().filter(|h| h.facts.is_some())
}

/// `GET /resource_providers`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let known =
        [(0, "name"), (0, "uuid"), (3, "member_of"), (4, "resources"), (14, "in_tree"), (18, "required")];
    let mut found: Vec<&Host> = hosts(state).collect();
    filters::only_keys(ctx, &known, |key| key)?;
    for (key, text) in ctx.request.queries() {
        filters::retain(state, &mut found, &key, &text)?;
    }

    let all: Value = found.into_iter().map(|h| json(ctx, h)).collect();
    Ok(fresh(ctx, &json!({"resource_providers": all})))
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Host, Fault> {
    let id = ctx.param("uuid");
    let found = state.compute.hosts.by(HostsBy::Uuid(id)).next().filter(|h| h.facts.is_some());
    found.ok_or_else(|| Fault::not_found(format!("No resource provider with uuid {id} found")))
}

/// `GET /resource_providers/{uuid}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(fresh(ctx, &json(ctx, find(ctx, state)?)))
}

/// `GET /resource_providers/{uuid}/inventories`.
pub fn inventories(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    let all: Map<String, Value> =
        CLASSES.iter().filter_map(|c| Some(((*c).to_owned(), inventory_json(h, c)?))).collect();
    Ok(fresh(ctx, &json!({"resource_provider_generation": h.generation, "inventories": all})))
}

/// `GET /resource_providers/{uuid}/inventories/{class}`.
pub fn inventory(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    let class = ctx.param("class");
    let message = || Fault::not_found(format!("No inventory of class {class} for {}", h.uuid));
    let mut one = inventory_json(h, class).ok_or_else(message)?;
    one["resource_provider_generation"] = h.generation.into();
    Ok(fresh(ctx, &one))
}

/// `GET /resource_providers/{uuid}/usages`.
pub fn usages(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    let used = amounts(&compute::used(&state.compute, &h.name), true);
    Ok(fresh(ctx, &json!({"resource_provider_generation": h.generation, "usages": used})))
}

/// `GET /resource_providers/{uuid}/aggregates`.
pub fn member_of(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    let mut body = json!({"aggregates": aggregates(state, h)});
    if ctx.is_from(19) {
        body["resource_provider_generation"] = h.generation.into();
    }
    Ok(fresh(ctx, &body))
}

/// Traits of a host.
pub fn traits_of(h: &Host) -> BTreeSet<&str> {
    TRAITS.iter().copied().chain(h.facts.iter().flat_map(|f| &f.traits).map(String::as_str)).collect()
}

/// `GET /resource_providers/{uuid}/traits`.
pub fn traits(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    Ok(fresh(ctx, &json!({"traits": traits_of(h), "resource_provider_generation": h.generation})))
}

/// `GET /resource_providers/{uuid}/allocations`.
pub fn allocations(ctx: &Ctx<'_>, state: &State) -> Reply {
    let h = find(ctx, state)?;
    let of = |s: &Server| {
        let mut one = json!({"resources": amounts(&s.used(), false)});
        if ctx.is_from(28) {
            one["consumer_generation"] = 1.into();
        }
        (s.id.clone(), one)
    };
    let all: Map<String, Value> = state.compute.servers.by(ServersBy::Host(&h.name)).map(of).collect();
    Ok(fresh(ctx, &json!({"allocations": all, "resource_provider_generation": h.generation})))
}

/// `GET /allocations/{consumer}`. A server that is not there takes nothing.
pub fn consumer(ctx: &Ctx<'_>, state: &State) -> Reply {
    let server = state.compute.servers.get(ctx.param("consumer")).filter(|s| s.ended.is_none());
    let Some(s) = server.filter(|s| s.hosts().next().is_some()) else {
        return Ok(fresh(ctx, &json!({"allocations": {}})));
    };

    let of = |name: &String| {
        let h = state.compute.hosts.get(name)?;
        let taken = amounts(&s.used(), false);
        Some((h.uuid.clone(), json!({"resources": taken, "generation": h.generation})))
    };

    let all: Map<String, Value> = s.hosts().filter_map(of).collect();
    let mut body = json!({"allocations": all});
    if ctx.is_from(12) {
        (body["project_id"], body["user_id"]) = (s.project.as_str().into(), s.user.as_str().into());
    }

    if ctx.is_from(28) {
        body["consumer_generation"] = 1.into();
    }

    Ok(fresh(ctx, &body))
}

/// `GET /usages?project_id=X`.
pub fn total(ctx: &Ctx<'_>, state: &State) -> Reply {
    filters::only_keys(ctx, &[(0, "project_id"), (0, "user_id")], |key| key)?;
    let Some(project) = ctx.request.query("project_id") else {
        return Err(Fault::bad_request("'project_id' is a required property").into());
    };

    let user = ctx.request.query("user_id");
    let servers = state.compute.servers.by(ServersBy::Project(&project));
    let servers =
        servers.filter(|s| user.as_ref().is_none_or(|u| *u == s.user) && s.hosts().next().is_some());
    let sum = servers.map(Server::used).fold(Used::default(), |a, b| Used {
        vcpus: a.vcpus + b.vcpus,
        ram_mib: a.ram_mib + b.ram_mib,
        disk_gib: a.disk_gib + b.disk_gib,
        servers: a.servers + 1,
    });
    Ok(fresh(ctx, &json!({"usages": amounts(&sum, false)})))
}
