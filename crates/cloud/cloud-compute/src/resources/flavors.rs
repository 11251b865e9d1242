//! Flavors: the sizes that servers can have, their specs, and who may take them.

use crate::input::{self, invalid};
use crate::{common, query};
use cloud_api::compute::flavors::{self as api, CreateFlavor, FlavorResponse, UpdateFlavor};
use cloud_api::{Accepted, Success};
use cloud_state::compute::{Flavor, FlavorsBy};
use cloud_state::list::{Candidates, page};
use cloud_state::{Ctx, Halt, Reply, State, Timestamp};
use http_core::{Answer, Cut, Fault, Fields};
use serde_json::{Value, json};
use std::collections::BTreeMap;

fn is_visible(ctx: &Ctx<'_>, flavor: &Flavor) -> bool {
    let caller = ctx.caller();
    flavor.is_public
        || caller.is_admin()
        || caller.project().is_some_and(|p| flavor.projects.iter().any(|o| o == p))
}

fn summary(ctx: &Ctx<'_>, f: &Flavor) -> api::FlavorSummary {
    let links = common::links(ctx, "flavors", &f.id);
    api::FlavorSummary {
        id: f.id.as_str().into(),
        name: f.name.clone(),
        links,
        description: f.description.clone(),
    }
}

fn view(ctx: &Ctx<'_>, f: &Flavor) -> api::Flavor {
    api::Flavor {
        summary: summary(ctx, f),
        vcpus: f.vcpus,
        ram_mib: f.ram_mib,
        disk_gib: f.disk_gib,
        ephemeral_gib: f.ephemeral_gib,
        swap_mib: f.swap_mib,
        rxtx_factor: f.rxtx_factor,
        is_public: f.is_public,
        is_disabled: false,
        extra_specs: f.specs.clone(),
    }
}

fn response(ctx: &Ctx<'_>, f: &Flavor) -> Success<FlavorResponse> {
    Success::new(FlavorResponse { flavor: view(ctx, f) })
}

fn missing(id: &str) -> Fault {
    Fault::not_found(format!("Flavor {id} could not be found."))
}

/// A flavor that the caller may take.
pub fn find<'s>(ctx: &Ctx<'_>, state: &'s State, id: &str) -> Result<&'s Flavor, Fault> {
    state.compute.flavors.get(id).filter(|f| is_visible(ctx, f)).ok_or_else(|| missing(id))
}

fn named(ctx: &Ctx<'_>, state: &State) -> Result<Flavor, Fault> {
    find(ctx, state, ctx.param("flavor_id")).cloned()
}

fn select_page<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<Cut<&'s Flavor>, Fault> {
    query::only_keys(
        ctx,
        75,
        &["is_public", "minRam", "minDisk", "limit", "marker", "offset", "sort_key", "sort_dir"],
    )?;

    let least = |name: &str| ctx.request.query(name).map_or(Ok(0), |t| http_core::query::unsigned(name, &t));
    let ram = least("minRam")?;
    let disk = least("minDisk")?;
    let is_public = ctx.public_filter()?;
    let fits = |f: &Flavor| {
        let is_wanted = match is_public {
            None => true,
            Some(true) => f.is_public || f.projects.iter().any(|p| ctx.caller().project() == Some(p)),
            Some(false) => !f.is_public,
        };
        is_wanted && f.ram_mib >= ram && f.disk_gib >= disk
    };

    let mut request = ctx.request.clone();
    for (key, default) in [("sort_key", "flavorid"), ("sort_dir", "asc")] {
        if request.query(key).is_none_or(|value| value.is_empty()) {
            request.query.push_str(&format!("&{key}={default}"));
        }
    }

    let marker = request.query("marker").and_then(|id| find(ctx, state, &id).ok());
    let all = Candidates::Unordered(state.compute.flavors.iter().collect());
    let cut = page(&request, &all, fits, marker, query::PAGE_MAX)?;
    cut.ok_or_else(|| query::unknown_marker(ctx))
}

/// `GET /flavors`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::FlavorSummaries>, Halt> {
    let page = select_page(ctx, state)?;
    let flavors = page.items.iter().map(|f| summary(ctx, f)).collect();
    Ok(Success::new(api::FlavorSummaries { flavors, flavors_links: query::next_link(ctx, &page, |f| &f.id) }))
}

/// `GET /flavors/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Flavors>, Halt> {
    let page = select_page(ctx, state)?;
    let flavors = page.items.iter().map(|f| view(ctx, f)).collect();
    Ok(Success::new(api::Flavors { flavors, flavors_links: query::next_link(ctx, &page, |f| &f.id) }))
}

/// `GET /flavors/{flavor_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<FlavorResponse>, Halt> {
    Ok(response(ctx, &named(ctx, state)?))
}

/// `POST /flavors`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    CreateFlavor { flavor: new }: CreateFlavor,
) -> Result<Success<FlavorResponse>, Halt> {
    let id = match new.id.filter(|id| id != "auto") {
        Some(id) if !input::is_key(&id, "") || id.trim() != id => {
            return Err(Fault::bad_request("Invalid input for field/attribute id.").into());
        }
        Some(id) => id,
        None => ctx.new_uuid(),
    };

    let flavor = Flavor {
        id,
        name: new.name.trim().to_owned(),
        description: new.description,
        vcpus: u32::try_from(new.vcpus).unwrap_or(u32::MAX),
        ram_mib: new.ram_mib,
        disk_gib: new.disk_gib,
        ephemeral_gib: new.ephemeral_gib,
        swap_mib: new.swap_mib,
        rxtx_factor: new.rxtx_factor.unwrap_or(1.0),
        is_public: new.is_public.unwrap_or(true),
        specs: BTreeMap::new(),
        projects: Vec::new(),
        created: Timestamp::from(ctx.now),
    };

    let all = &mut state.compute.flavors;
    if all.get(&flavor.id).is_some() {
        return Err(Fault::conflict(format!("Flavor with ID {} already exists.", flavor.id)).into());
    }
    if all.by(FlavorsBy::Name(&flavor.name)).next().is_some() {
        return Err(Fault::conflict(format!("Flavor with name {} already exists.", flavor.name)).into());
    }

    let response = response(ctx, &flavor);
    all.put(flavor);
    Ok(response)
}

/// `PUT /flavors/{flavor_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State, body: UpdateFlavor) -> Result<Success<FlavorResponse>, Halt> {
    let flavor = Flavor { description: body.flavor.description, ..named(ctx, state)? };
    let response = response(ctx, &flavor);
    state.compute.flavors.put(flavor);
    Ok(response)
}

/// `DELETE /flavors/{flavor_id}`. Servers keep their size.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = ctx.param("flavor_id");
    if !state.compute.flavors.remove(id) {
        return Err(missing(id).into());
    }
    Ok(Accepted::EMPTY)
}

/// `GET /flavors/{flavor_id}/os-extra_specs`.
pub fn specs(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ExtraSpecs>, Halt> {
    Ok(Success::new(api::ExtraSpecs { extra_specs: named(ctx, state)?.specs }))
}

fn checked(specs: &Value) -> Result<BTreeMap<String, String>, Fault> {
    let Value::Object(map) = specs else {
        return Err(invalid("extra_specs", specs, "It is not of type 'object'"));
    };

    let text = |(k, v): (&String, &Value)| {
        // (Nova takes numbers, too, and keeps them as text.)
        let text = match v {
            Value::String(s) => s.clone(),
            Value::Number(n) => n.to_string(),
            _ => return Err(invalid(k, v, "It is not of type 'string'")),
        };

        if !input::is_key(k, "") || text.chars().count() > 255 {
            return Err(invalid(
                "extra_specs",
                v,
                "A key or value is too long, or has other signs than [a-zA-Z0-9-_:. ]",
            ));
        }

        Ok((k.clone(), text))
    };
    map.iter().map(text).collect()
}

/// `POST /flavors/{flavor_id}/os-extra_specs`.
pub fn add_specs(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut flavor = named(ctx, state)?;
    let whole = Fields::whole(ctx.request)?;
    let specs = checked(whole.get("extra_specs").unwrap_or(&Value::Null))?;
    let answer = Answer::json(200, &json!({"extra_specs": specs}));
    flavor.specs.extend(specs);
    state.compute.flavors.put(flavor);
    Ok(answer)
}

fn no_spec(ctx: &Ctx<'_>) -> Fault {
    let id = ctx.param("flavor_id");
    let key = ctx.param("key");
    Fault::not_found(format!("Flavor {id} has no extra specs with key {key}."))
}

/// `GET /flavors/{flavor_id}/os-extra_specs/{key}`.
pub fn spec(ctx: &Ctx<'_>, state: &State) -> Reply {
    let flavor = named(ctx, state)?;
    let value = flavor.specs.get_key_value(ctx.param("key")).ok_or_else(|| no_spec(ctx))?;
    Ok(Answer::json(200, &json!(BTreeMap::from([value]))))
}

/// `PUT /flavors/{flavor_id}/os-extra_specs/{key}`.
pub fn set_spec(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut flavor = named(ctx, state)?;
    let specs = checked(&Value::Object(Fields::whole(ctx.request)?))?;
    if specs.len() != 1 || !specs.contains_key(ctx.param("key")) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }

    let answer = Answer::json(200, &json!(specs));
    flavor.specs.extend(specs);
    state.compute.flavors.put(flavor);
    Ok(answer)
}

/// `DELETE /flavors/{flavor_id}/os-extra_specs/{key}`.
pub fn drop_spec(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut flavor = named(ctx, state)?;
    if flavor.specs.remove(ctx.param("key")).is_none() {
        return Err(no_spec(ctx).into());
    }
    state.compute.flavors.put(flavor);
    Ok(Answer::empty(200))
}

fn access_json(f: &Flavor) -> Value {
    let one = |p: &String| json!({"flavor_id": f.id, "tenant_id": p});
    json!({"flavor_access": f.projects.iter().map(one).collect::<Value>()})
}

/// `GET /flavors/{flavor_id}/os-flavor-access`.
pub fn access(ctx: &Ctx<'_>, state: &State) -> Reply {
    let flavor = named(ctx, state)?;
    if flavor.is_public {
        return Err(Fault::not_found("Access list not available for public flavors.").into());
    }
    Ok(Answer::json(200, &access_json(&flavor)))
}

/// `POST /flavors/{flavor_id}/action`: `addTenantAccess`, `removeTenantAccess`.
pub fn act(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut flavor = named(ctx, state)?;
    let whole = Fields::whole(ctx.request)?;
    let Some((action, _)) = whole.iter().next().filter(|_| whole.len() == 1) else {
        return Err(Fault::bad_request("There is no such action").into());
    };

    let project = Fields(&whole).need_object(action)?.need_text("tenant", 1..=255)?.to_owned();
    match action.as_str() {
        "addTenantAccess" if flavor.is_public => {
            return Err(Fault::conflict("Can not add access to a public flavor.").into());
        }
        "addTenantAccess" if flavor.projects.contains(&project) => {
            let message = format!(
                "Flavor access already exists for flavor {} and project {project} combination.",
                flavor.id
            );
            return Err(Fault::conflict(message).into());
        }
        "addTenantAccess" if state.identity.projects.get(&project).is_none() => {
            return Err(Fault::bad_request(format!("Project ID {project} is not a valid project.")).into());
        }
        "addTenantAccess" => flavor.projects.push(project),
        "removeTenantAccess" if !flavor.projects.contains(&project) => {
            let message = format!("Flavor access not found for {} / {project} combination.", flavor.id);
            return Err(Fault::not_found(message).into());
        }
        "removeTenantAccess" => flavor.projects.retain(|p| *p != project),
        other => return Err(Fault::bad_request(format!("There is no such action: {other}")).into()),
    }

    let answer = Answer::json(200, &access_json(&flavor));
    state.compute.flavors.put(flavor);
    Ok(answer)
}
