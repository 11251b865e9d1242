//! The catalogue: regions, services and their endpoints, and the versions of identity itself.
//!
//! The endpoints of our own services begin with `$(cloud)s`. Each client reads there the host by which it
//! came, so the catalogue is right behind any name, address or proxy, and at every member.

use crate::lists::{collection, link, page};
use cloud_api::identity::{
    self as api, CatalogEndpoint, CatalogEntry, EndpointRequest, EndpointResponse, Endpoints, ServiceRequest,
    ServiceResponse, Services,
};
use cloud_api::{Created, NoContent, Success};
use cloud_state::identity::{
    Caller, CatalogService, Endpoint, EndpointsBy, Region, RegisteredLimitsBy, Scope, Tables,
};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Stands for scheme and host in the endpoints of our own services.
pub const CLOUD: &str = "$(cloud)s";
const INTERFACES: [&str; 3] = ["public", "internal", "admin"];

fn version_json(ctx: &Ctx<'_>) -> Value {
    json!({
        "id": "v3.14", "status": "stable", "updated": "2020-04-07T00:00:00Z",
        "links": [{"rel": "self", "href": format!("{}/v3/", ctx.root)}],
        "media-types": [{
            "base": "application/json", "type": "application/vnd.openstack.identity-v3+json",
        }],
    })
}

/// `GET /`.
pub fn versions(ctx: &Ctx<'_>, _: &State) -> Reply {
    let body = json!({"versions": {"values": [version_json(ctx)]}});
    Ok(Answer::json(300, &body).with("location", format!("{}/v3/", ctx.root)))
}

/// `GET /v3`.
pub fn version(ctx: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::json(200, &json!({"version": version_json(ctx)})))
}

/// The address for this caller; `None` when it needs a project and the token has none.
fn address(ctx: &Ctx<'_>, caller: &Caller, url: &str) -> Option<String> {
    let url = url.replace(CLOUD, &ctx.request.host);
    let mut out = String::new();
    let mut rest = url.as_str();
    while let Some(at) = rest.find(['$', '%']).filter(|at| rest[at + 1..].starts_with('(')) {
        let (name, behind) = rest[at + 2..].split_once(")s")?;
        out.push_str(&rest[..at]);
        out.push_str(match name {
            "project_id" | "tenant_id" => caller.project()?,
            "user_id" => &caller.token.user,
            _ => return None,
        });
        rest = behind;
    }

    out.push_str(rest);
    Some(out)
}

/// The services that there are for a caller.
pub fn offered(ctx: &Ctx<'_>, all: &Tables, caller: &Caller) -> Vec<CatalogEntry> {
    if caller.token.scope == Scope::None {
        return Vec::new();
    }

    let endpoint = |e: &Endpoint| {
        Some(CatalogEndpoint {
            id: e.id.as_str().into(),
            interface: e.interface.clone(),
            region_id: e.region.clone(),
            url: address(ctx, caller, &e.url)?,
            region: e.region.clone(),
        })
    };
    let entry = |s: &CatalogService| {
        let endpoints = all.endpoints.by(EndpointsBy::Service(&s.id)).filter(|e| e.enabled);
        CatalogEntry {
            endpoints: endpoints.filter_map(endpoint).collect(),
            id: s.id.as_str().into(),
            service_type: s.kind.clone(),
            name: s.extra.get("name").cloned().unwrap_or("".into()),
        }
    };
    all.services.iter().filter(|s| s.enabled).map(entry).collect()
}

fn missing(what: &str, id: &str) -> Fault {
    Fault::not_found(format!("Could not find {what}: {id}."))
}

fn shown_region(ctx: &Ctx<'_>, status: u16, r: &Region) -> Answer {
    ctx.member(status, "region", &format!("/v3/regions/{}", r.id), r.json())
}

fn find_region<'s>(all: &'s Tables, id: &str) -> Result<&'s Region, Fault> {
    all.regions.get(id).ok_or_else(|| missing("region", id))
}

const REGION: &[&str] = &["id", "description", "parent_region_id"];

/// `GET /v3/regions`.
pub fn regions(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = state.identity.regions.iter();
    let all = all.map(|r| ctx.linked(&format!("/v3/regions/{}", r.id), r.json())).collect();
    collection(ctx, "regions", &["parent_region_id"], all)
}

/// `GET /v3/regions/{region_id}`.
pub fn region(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(shown_region(ctx, 200, find_region(&state.identity, ctx.param("region_id"))?))
}

/// `POST /v3/regions`, `PUT /v3/regions/{region_id}`.
pub fn create_region(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "region")?;
    let f = Fields(&body);
    let id = match (ctx.param("region_id"), f.text("id", 0..=255)?) {
        ("", None | Some("")) => ctx.new_id(),
        ("", Some(id)) => id.to_owned(),
        (id, _) => id.to_owned(),
    };

    let parent = f.text("parent_region_id", 0..=255)?.map(str::to_owned);
    if let Some(p) = &parent {
        find_region(&state.identity, p)?;
    }

    if state.identity.regions.get(&id).is_some() {
        let message = format!("Conflict occurred attempting to store region - Duplicate ID, {id}..");
        return Err(Fault::conflict(message).into());
    }

    let description = f.text("description", 0..=65_535)?.unwrap_or_default().to_owned();
    let region = Region { id, description, parent, extra: f.unknown_fields(REGION) };
    let answer = shown_region(ctx, 201, &region);
    state.identity.regions.put(region);
    Ok(answer)
}

/// `PATCH /v3/regions/{region_id}`.
pub fn update_region(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "region")?;
    let f = Fields(&body);
    let mut region = find_region(&state.identity, ctx.param("region_id"))?.clone();
    if f.0.contains_key("description") {
        region.description = f.text("description", 0..=65_535)?.unwrap_or_default().to_owned();
    }

    if let Some(p) = f.text("parent_region_id", 0..=255)? {
        let mut above = Some(find_region(&state.identity, p)?);
        while let Some(r) = above {
            if r.id == region.id {
                return Err(Fault::bad_request("A region cannot be below itself.").into());
            }
            above = r.parent.as_ref().and_then(|p| state.identity.regions.get(p));
        }
        region.parent = Some(p.to_owned());
    }

    region.extra.extend(f.unknown_fields(REGION));
    let answer = shown_region(ctx, 200, &region);
    state.identity.regions.put(region);
    Ok(answer)
}

/// The ids of a region and of all below it.
fn region_tree(all: &Tables, top: &str) -> BTreeSet<String> {
    let mut tree = BTreeSet::new();
    let mut open = vec![top];
    while let Some(id) = open.pop() {
        // An import may have brought a circle.
        if tree.insert(id.to_owned()) {
            let below = all.regions.iter().filter(|region| region.parent.as_deref() == Some(id));
            open.extend(below.map(|region| region.id.as_str()));
        }
    }
    tree
}

/// `DELETE /v3/regions/{region_id}`: with the regions below it.
pub fn delete_region(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("region_id");
    let all = &mut state.identity;
    find_region(all, id)?;

    let tree = region_tree(all, id);
    if all.endpoints.iter().any(|e| e.region.as_ref().is_some_and(|region| tree.contains(region))) {
        let message = format!(
            "Unable to delete region {id} because it or its child regions have associated endpoints."
        );
        return Err(Fault::forbidden(message).into());
    }

    for region in &tree {
        crate::limits::remove_registered(all, RegisteredLimitsBy::Region(region));
        all.regions.remove(region);
    }
    Ok(NoContent::EMPTY)
}

fn service_view(ctx: &Ctx<'_>, s: &CatalogService) -> api::Service {
    api::Service {
        extra: s.extra.clone(),
        id: s.id.as_str().into(),
        service_type: s.kind.clone(),
        enabled: s.enabled,
        links: link(ctx, &format!("/v3/services/{}", s.id)),
    }
}

fn find_service<'s>(all: &'s Tables, id: &str) -> Result<&'s CatalogService, Fault> {
    all.services.get(id).ok_or_else(|| missing("service", id))
}

/// Name and description, checked; they are kept with the other fields.
fn check_names(request: &ServiceRequest) -> Result<(), Fault> {
    let extra = Fields(&request.extra);
    extra.text("name", 0..=255)?;
    extra.text("description", 0..=65_535)?;
    Ok(())
}

/// `GET /v3/services`.
pub fn services(ctx: &Ctx<'_>, state: &State) -> Result<Success<Services>, Halt> {
    let all = state.identity.services.iter().map(|service| service_view(ctx, service));
    let (services, links) = page(ctx, &["type", "name"], all)?;
    Ok(Success::new(Services { services, links }))
}

/// `GET /v3/services/{service_id}`.
pub fn service(ctx: &Ctx<'_>, state: &State) -> Result<Success<ServiceResponse>, Halt> {
    let service = find_service(&state.identity, ctx.param("service_id"))?;
    Ok(Success::new(ServiceResponse { service: service_view(ctx, service) }))
}

/// `POST /v3/services`.
pub fn create_service(
    ctx: &Ctx<'_>,
    state: &mut State,
    request: ServiceRequest,
) -> Result<Created<ServiceResponse>, Halt> {
    check_names(&request)?;

    let service = CatalogService {
        id: ctx.new_id(),
        kind: request.service_type.required("type")?.to_owned(),
        enabled: request.enabled.flag()?.unwrap_or(true),
        extra: request.extra,
    };

    let answer = Created::new(ServiceResponse { service: service_view(ctx, &service) });
    state.identity.services.put(service);
    Ok(answer)
}

/// `PATCH /v3/services/{service_id}`.
pub fn update_service(
    ctx: &Ctx<'_>,
    state: &mut State,
    request: ServiceRequest,
) -> Result<Success<ServiceResponse>, Halt> {
    check_names(&request)?;

    let mut service = find_service(&state.identity, ctx.param("service_id"))?.clone();
    if let Some(kind) = request.service_type.text()? {
        service.kind = kind.to_owned();
    }

    service.enabled = request.enabled.flag()?.unwrap_or(service.enabled);
    service.extra.extend(request.extra);
    let answer = Success::new(ServiceResponse { service: service_view(ctx, &service) });
    state.identity.services.put(service);
    Ok(answer)
}

/// `DELETE /v3/services/{service_id}`: with its endpoints.
pub fn delete_service(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("service_id");
    find_service(&state.identity, id)?;
    state.identity.endpoints.remove_all(|e| e.service == id);
    crate::limits::remove_registered(&mut state.identity, RegisteredLimitsBy::Service(id));
    state.identity.services.remove(id);
    Ok(NoContent::EMPTY)
}

fn endpoint_view(ctx: &Ctx<'_>, e: &Endpoint) -> api::Endpoint {
    api::Endpoint {
        extra: e.extra.clone(),
        id: e.id.as_str().into(),
        interface: e.interface.clone(),
        region_id: e.region.clone(),
        service_id: e.service.as_str().into(),
        url: e.url.replace(CLOUD, &ctx.request.host),
        enabled: e.enabled,
        region: e.region.clone(),
        links: link(ctx, &format!("/v3/endpoints/{}", e.id)),
    }
}

fn find_endpoint<'s>(all: &'s Tables, id: &str) -> Result<&'s Endpoint, Fault> {
    all.endpoints.get(id).ok_or_else(|| missing("endpoint", id))
}

/// The fields of a request on top of those that an endpoint has. A region that is not there is made when it
/// is named by `region`, as older clients do.
fn set_endpoint(state: &mut State, e: &mut Endpoint, request: EndpointRequest) -> Result<(), Fault> {
    if let Some(i) = request.interface.text()? {
        if !INTERFACES.contains(&i) {
            let message = format!("Invalid input for field 'interface': '{i}' is not one of {INTERFACES:?}");
            return Err(Fault::bad_request(message));
        }
        i.clone_into(&mut e.interface);
    }

    if let Some(s) = request.service_id.text()? {
        find_service(&state.identity, s)
            .map_err(|_| Fault::bad_request(format!("Could not find service: {s}.")))?;
        s.clone_into(&mut e.service);
    }

    if let Some(r) = request.region_id.text()? {
        find_region(&state.identity, r)
            .map_err(|_| Fault::bad_request(format!("Could not find region: {r}.")))?;
        e.region = Some(r.to_owned());
    } else if let Some(r) = request.region.text()? {
        if state.identity.regions.get(r).is_none() {
            let extra = serde_json::Map::new();
            state.identity.regions.put(Region {
                id: r.to_owned(),
                description: String::new(),
                parent: None,
                extra,
            });
        }

        e.region = Some(r.to_owned());
    }

    if let Some(u) = request.url.text()? {
        u.clone_into(&mut e.url);
    }

    e.enabled = request.enabled.flag()?.unwrap_or(e.enabled);
    e.extra.extend(request.extra);
    Ok(())
}

/// `GET /v3/endpoints`.
pub fn endpoints(ctx: &Ctx<'_>, state: &State) -> Result<Success<Endpoints>, Halt> {
    let all = state.identity.endpoints.iter().map(|endpoint| endpoint_view(ctx, endpoint));
    let (endpoints, links) = page(ctx, &["interface", "service_id", "region_id"], all)?;
    Ok(Success::new(Endpoints { endpoints, links }))
}

/// `GET /v3/endpoints/{endpoint_id}`.
pub fn endpoint(ctx: &Ctx<'_>, state: &State) -> Result<Success<EndpointResponse>, Halt> {
    let endpoint = find_endpoint(&state.identity, ctx.param("endpoint_id"))?;
    Ok(Success::new(EndpointResponse { endpoint: endpoint_view(ctx, endpoint) }))
}

/// `POST /v3/endpoints`.
pub fn create_endpoint(
    ctx: &Ctx<'_>,
    state: &mut State,
    request: EndpointRequest,
) -> Result<Created<EndpointResponse>, Halt> {
    request.interface.required("interface")?;
    request.service_id.required("service_id")?;
    request.url.required("url")?;

    let mut e = Endpoint {
        id: ctx.new_id(),
        service: String::new(),
        interface: String::new(),
        region: None,
        url: String::new(),
        enabled: true,
        extra: serde_json::Map::new(),
    };
    set_endpoint(state, &mut e, request)?;

    let answer = Created::new(EndpointResponse { endpoint: endpoint_view(ctx, &e) });
    state.identity.endpoints.put(e);
    Ok(answer)
}

/// `PATCH /v3/endpoints/{endpoint_id}`.
pub fn update_endpoint(
    ctx: &Ctx<'_>,
    state: &mut State,
    request: EndpointRequest,
) -> Result<Success<EndpointResponse>, Halt> {
    let mut e = find_endpoint(&state.identity, ctx.param("endpoint_id"))?.clone();
    set_endpoint(state, &mut e, request)?;
    let answer = Success::new(EndpointResponse { endpoint: endpoint_view(ctx, &e) });
    state.identity.endpoints.put(e);
    Ok(answer)
}

/// `DELETE /v3/endpoints/{endpoint_id}`.
pub fn delete_endpoint(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("endpoint_id");
    find_endpoint(&state.identity, id)?;
    state.identity.endpoints.remove(id);
    Ok(NoContent::EMPTY)
}
