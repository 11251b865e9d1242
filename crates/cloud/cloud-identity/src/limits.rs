//! Unified limits. Those of this cloud's image and compute services are enforced by them
//! ([`Tables::limit`]); those of other services in the catalog are kept for these to read.

use crate::lists::{link, page};
use crate::policy as rule;
use cloud_api::identity::limits::{
    CreateLimits, CreateRegisteredLimits, CreatedLimits, CreatedRegisteredLimits, LimitResponse, LimitView,
    Limits, Model, ModelResponse, NewLimit, RegisteredLimitResponse, RegisteredLimitView, RegisteredLimits,
    UpdateLimit, UpdateRegisteredLimit,
};
use cloud_api::{Created, NoContent, Success};
use cloud_state::identity::{
    LIMITED_RESOURCES, Limit, LimitsBy, RegisteredLimit, RegisteredLimitsBy, Tables,
};
use cloud_state::rights::Target;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use levels::CloudLevel;

const FILTERS: &[&str] = &["service_id", "region_id", "resource_name", "project_id", "domain_id"];

fn invalid(field: &str, id: &str) -> Fault {
    Fault::bad_request(format!("Invalid input for field '{field}': {id} was not found."))
}

/// The resources that a service enforces, if it is one of this cloud's.
fn enforced(all: &Tables, service: &str) -> Option<&'static [&'static str]> {
    let service = all.services.get(service)?;
    LIMITED_RESOURCES.iter().find(|(name, _)| *name == service.kind).map(|(_, resources)| *resources)
}

fn registered_for<'s>(
    all: &'s Tables,
    service: &str,
    region: &Option<String>,
    resource: &str,
) -> Option<&'s RegisteredLimit> {
    let mut candidates = all.registered_limits.by(RegisteredLimitsBy::Resource(resource));
    candidates.find(|limit| limit.service == service && limit.region == *region)
}

/// Removes registered limits, with the projects' own.
pub fn remove_registered(all: &mut Tables, key: RegisteredLimitsBy<'_>) {
    for id in all.registered_limits.by(key).map(|limit| limit.id.clone()).collect::<Vec<_>>() {
        all.limits.remove_by(LimitsBy::Registered(&id));
        all.registered_limits.remove(&id);
    }
}

fn find_registered<'s>(all: &'s Tables, id: &str) -> Result<&'s RegisteredLimit, Fault> {
    all.registered_limits
        .get(id)
        .ok_or_else(|| Fault::not_found(format!("Could not find registered limit for {id}.")))
}

fn check_unused(all: &Tables, id: &str) -> Result<(), Fault> {
    if all.limits.totals(LimitsBy::Registered(id)).count > 0 {
        let message =
            format!("Unable to update or delete registered limit {id}: there are project limits for it.");
        return Err(Fault::forbidden(message));
    }
    Ok(())
}

fn registered_view(ctx: &Ctx<'_>, limit: &RegisteredLimit) -> RegisteredLimitView {
    RegisteredLimitView {
        id: limit.id.clone(),
        service_id: limit.service.clone(),
        region_id: limit.region.clone(),
        resource_name: limit.resource.clone(),
        default_limit: limit.default,
        description: limit.description.clone(),
        links: link(ctx, &format!("/v3/registered_limits/{}", limit.id)),
    }
}

fn store_registered(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    limit: RegisteredLimit,
) -> Result<RegisteredLimitView, Fault> {
    let RegisteredLimit { service, region, resource, .. } = &limit;
    all.services.get(service).ok_or_else(|| invalid("service_id", service))?;
    if let Some(region) = region {
        all.regions.get(region).ok_or_else(|| invalid("region_id", region))?;
    }

    if let Some(known) = enforced(all, service).filter(|known| !known.contains(&resource.as_str())) {
        let message =
            format!("This service enforces no limit for {resource}, only for {known:?}. Use its quotas.");
        return Err(Fault::bad_request(message));
    }

    if registered_for(all, service, region, resource).is_some_and(|other| other.id != limit.id) {
        return Err(Fault::conflict(
            "Conflict occurred attempting to store registered_limit - Duplicate entry.",
        ));
    }

    let view = registered_view(ctx, &limit);
    all.registered_limits.put(limit);
    Ok(view)
}

/// `POST /v3/registered_limits`.
pub fn register(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: CreateRegisteredLimits,
) -> Result<Created<CreatedRegisteredLimits>, Halt> {
    state.check_level(CloudLevel::V2, "limits")?;
    let limits = body.registered_limits.into_iter().map(|new| RegisteredLimit {
        id: ctx.new_id(),
        service: new.service_id,
        region: new.region_id,
        resource: new.resource_name,
        default: new.default_limit,
        description: new.description,
    });
    let stored = limits.map(|limit| store_registered(ctx, &mut state.identity, limit));
    Ok(Created::new(CreatedRegisteredLimits { registered_limits: stored.collect::<Result<_, _>>()? }))
}

/// `GET /v3/registered_limits`.
pub fn list_registered(ctx: &Ctx<'_>, state: &State) -> Result<Success<RegisteredLimits>, Halt> {
    let views = state.identity.registered_limits.iter().map(|limit| registered_view(ctx, limit));
    let (registered_limits, links) = page(ctx, &FILTERS[..3], views)?;
    Ok(Success::new(RegisteredLimits { registered_limits, links }))
}

/// `GET /v3/registered_limits/{limit_id}`.
pub fn show_registered(ctx: &Ctx<'_>, state: &State) -> Result<Success<RegisteredLimitResponse>, Halt> {
    let registered_limit = registered_view(ctx, find_registered(&state.identity, ctx.param("limit_id"))?);
    Ok(Success::new(RegisteredLimitResponse { registered_limit }))
}

/// `PATCH /v3/registered_limits/{limit_id}`.
pub fn update_registered(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: UpdateRegisteredLimit,
) -> Result<Success<RegisteredLimitResponse>, Halt> {
    let all = &mut state.identity;
    let new = body.registered_limit;
    let old = find_registered(all, ctx.param("limit_id"))?.clone();
    let limit = RegisteredLimit {
        id: old.id,
        service: new.service_id.unwrap_or_else(|| old.service.clone()),
        region: new.region_id.unwrap_or_else(|| old.region.clone()),
        resource: new.resource_name.unwrap_or_else(|| old.resource.clone()),
        default: new.default_limit.unwrap_or(old.default),
        description: new.description.unwrap_or(old.description),
    };

    if (&limit.service, &limit.region, &limit.resource) != (&old.service, &old.region, &old.resource) {
        check_unused(all, &limit.id)?;
    }

    Ok(Success::new(RegisteredLimitResponse { registered_limit: store_registered(ctx, all, limit)? }))
}

/// `DELETE /v3/registered_limits/{limit_id}`.
pub fn delete_registered(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.identity;
    let id = ctx.param("limit_id");
    find_registered(all, id)?;
    check_unused(all, id)?;
    all.registered_limits.remove(id);
    Ok(NoContent::EMPTY)
}

fn find<'s>(ctx: &Ctx<'_>, all: &'s Tables) -> Result<&'s Limit, Fault> {
    let id = ctx.param("limit_id");
    all.limits.get(id).ok_or_else(|| Fault::not_found(format!("Could not find limit for {id}.")))
}

/// The project or domain whose limit the path names.
pub fn holder(ctx: &Ctx<'_>, state: &State) -> Target {
    let all = &state.identity;
    let holder = find(ctx, all).ok().and_then(|limit| all.projects.get(&limit.holder));
    let domains = holder.map(|holder| holder.domain_id().to_owned()).into_iter().collect();
    Target { project: holder.map(|holder| holder.id.clone()), domains, ..Target::default() }
}

fn view(ctx: &Ctx<'_>, all: &Tables, limit: &Limit) -> Result<LimitView, Fault> {
    let registered = find_registered(all, &limit.registered)?;
    let is_domain = all.projects.get(&limit.holder).is_some_and(|holder| holder.is_domain());
    Ok(LimitView {
        id: limit.id.clone(),
        project_id: (!is_domain).then(|| limit.holder.clone()),
        domain_id: is_domain.then(|| limit.holder.clone()),
        service_id: registered.service.clone(),
        region_id: registered.region.clone(),
        resource_name: registered.resource.clone(),
        resource_limit: limit.value,
        description: limit.description.clone(),
        links: link(ctx, &format!("/v3/limits/{}", limit.id)),
    })
}

fn add(ctx: &Ctx<'_>, all: &mut Tables, new: NewLimit) -> Result<LimitView, Fault> {
    let holder = match (&new.project_id, &new.domain_id) {
        (Some(id), None) => all.projects.get(id).ok_or_else(|| invalid("project_id", id))?,
        (None, Some(id)) => {
            all.projects.get(id).filter(|p| p.is_domain()).ok_or_else(|| invalid("domain_id", id))?
        }
        _ => return Err(Fault::bad_request("A limit has either a 'project_id' or a 'domain_id'.")),
    };

    all.services.get(&new.service_id).ok_or_else(|| invalid("service_id", &new.service_id))?;
    if let Some(region) = &new.region_id {
        all.regions.get(region).ok_or_else(|| invalid("region_id", region))?;
    }

    if holder.is_domain() && enforced(all, &new.service_id).is_some() {
        return Err(Fault::bad_request(
            "This service enforces the limits of projects, not those of domains.",
        ));
    }

    let registered =
        registered_for(all, &new.service_id, &new.region_id, &new.resource_name).ok_or_else(|| {
            Fault::forbidden("Unable to create a limit that has no corresponding registered limit.")
        })?;
    if all.limits.totals(LimitsBy::Both(&registered.id, &holder.id)).count > 0 {
        return Err(Fault::conflict("Conflict occurred attempting to store limit - Duplicate entry."));
    }

    let limit = Limit {
        id: ctx.new_id(),
        registered: registered.id.clone(),
        holder: holder.id.clone(),
        value: new.resource_limit,
        description: new.description,
    };

    let view = view(ctx, all, &limit);
    all.limits.put(limit);
    view
}

/// `POST /v3/limits`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: CreateLimits) -> Result<Created<CreatedLimits>, Halt> {
    let added = body.limits.into_iter().map(|new| add(ctx, &mut state.identity, new));
    Ok(Created::new(CreatedLimits { limits: added.collect::<Result<_, _>>()? }))
}

/// `GET /v3/limits`: those of the token's project or domain. Administrators and services get all.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Limits>, Halt> {
    let all = &state.identity;
    let caller = ctx.caller();
    let sees_all = rule::LIST_ALL_LIMITS.allows(ctx);
    let candidates = match ctx.request.query("project_id") {
        _ if !sees_all => all.limits.select(caller.project().or(ctx.only_domain()).map(LimitsBy::Holder)),
        Some(project) => all.limits.select([LimitsBy::Holder(&project)]),
        None => all.limits.select_all(),
    };

    let (limits, links) =
        page(ctx, FILTERS, candidates.seek(None, true).flat_map(|limit| view(ctx, all, limit)))?;
    Ok(Success::new(Limits { limits, links }))
}

/// `GET /v3/limits/{limit_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<LimitResponse>, Halt> {
    Ok(Success::new(LimitResponse { limit: view(ctx, &state.identity, find(ctx, &state.identity)?)? }))
}

/// `PATCH /v3/limits/{limit_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State, body: UpdateLimit) -> Result<Success<LimitResponse>, Halt> {
    let old = find(ctx, &state.identity)?.clone();
    let new = body.limit;
    let value = new.resource_limit.unwrap_or(old.value);
    let description = new.description.unwrap_or(old.description);
    state.identity.limits.put(Limit { value, description, ..old });
    show(ctx, state)
}

/// `DELETE /v3/limits/{limit_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    find(ctx, &state.identity)?;
    state.identity.limits.remove(ctx.param("limit_id"));
    Ok(NoContent::EMPTY)
}

/// `GET /v3/limits/model`.
pub fn model(_: &Ctx<'_>, _: &State) -> Result<Success<ModelResponse>, Halt> {
    let description = "Each project has its own limits, whatever its place in a tree of projects.".into();
    Ok(Success::new(ModelResponse { model: Model { name: "flat".into(), description } }))
}
