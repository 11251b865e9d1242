//! The catalogue: regions, services and their endpoints, and the versions of identity itself.
//!
//! The endpoints of our own services begin with `$(cloud)s`. Each client reads there the host by which it
//! came, so the catalogue is right behind any name, address or proxy, and at every member.

use crate::lists::collection;
use cloud_state::identity::{
    Caller, CatalogService, Endpoint, EndpointsBy, Region, RegisteredLimitsBy, Scope, Tables,
};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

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
pub fn offered(ctx: &Ctx<'_>, all: &Tables, caller: &Caller) -> Value {
    if caller.token.scope == Scope::None {
        return json!([]);
    }

    let services = all.services.iter().filter(|s| s.enabled);
    let services = services.map(|s| {
        let endpoints = all.endpoints.by(EndpointsBy::Service(&s.id)).filter(|e| e.enabled);
        let endpoints = endpoints.filter_map(|e| {
            Some(json!({
                "id": e.id, "interface": e.interface, "region_id": e.region,
                "url": address(ctx, caller, &e.url)?, "region": e.region,
            }))
        });
        let endpoints: Vec<Value> = endpoints.collect();
        json!({"endpoints": endpoints, "id": s.id, "type": s.kind, "name": s.extra.get("name").cloned().unwrap_or("".into())})
    });
    services.collect()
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

/// `DELETE /v3/regions/{region_id}`.
pub fn delete_region(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = ctx.param("region_id");
    let all = &mut state.identity;
    find_region(all, id)?;

    let below: Vec<String> =
        all.regions.iter().filter(|r| r.parent.as_deref() == Some(id)).map(|r| r.id.clone()).collect();
    if !below.is_empty() || all.endpoints.iter().any(|e| e.region.as_deref() == Some(id)) {
        let message = format!(
            "Unable to delete region {id} because it or its child regions have associated endpoints."
        );
        return Err(Fault::forbidden(message).into());
    }

    crate::limits::remove_registered(all, RegisteredLimitsBy::Region(id));
    all.regions.remove(id);
    Ok(Answer::empty(204))
}

fn shown_service(ctx: &Ctx<'_>, status: u16, s: &CatalogService) -> Answer {
    ctx.member(status, "service", &format!("/v3/services/{}", s.id), s.json())
}

fn find_service<'s>(all: &'s Tables, id: &str) -> Result<&'s CatalogService, Fault> {
    all.services.get(id).ok_or_else(|| missing("service", id))
}

/// Name and description, checked; they are kept with the other fields.
fn check_names(f: Fields<'_>) -> Result<(), Fault> {
    f.text("name", 0..=255)?;
    f.text("description", 0..=65_535)?;
    Ok(())
}

/// `GET /v3/services`.
pub fn services(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = state.identity.services.iter();
    let all = all.map(|s| ctx.linked(&format!("/v3/services/{}", s.id), s.json())).collect();
    collection(ctx, "services", &["type", "name"], all)
}

/// `GET /v3/services/{service_id}`.
pub fn service(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(shown_service(ctx, 200, find_service(&state.identity, ctx.param("service_id"))?))
}

/// `POST /v3/services`.
pub fn create_service(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "service")?;
    let f = Fields(&body);
    check_names(f)?;

    let service = CatalogService {
        id: ctx.new_id(),
        kind: f.need_text("type", 1..=255)?.to_owned(),
        enabled: f.flag("enabled")?.unwrap_or(true),
        extra: f.unknown_fields(&["id", "type", "enabled"]),
    };

    let answer = shown_service(ctx, 201, &service);
    state.identity.services.put(service);
    Ok(answer)
}

/// `PATCH /v3/services/{service_id}`.
pub fn update_service(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "service")?;
    let f = Fields(&body);
    check_names(f)?;

    let mut service = find_service(&state.identity, ctx.param("service_id"))?.clone();
    if let Some(kind) = f.text("type", 1..=255)? {
        service.kind = kind.to_owned();
    }

    service.enabled = f.flag("enabled")?.unwrap_or(service.enabled);
    service.extra.extend(f.unknown_fields(&["id", "type", "enabled"]));
    let answer = shown_service(ctx, 200, &service);
    state.identity.services.put(service);
    Ok(answer)
}

/// `DELETE /v3/services/{service_id}`: with its endpoints.
pub fn delete_service(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = ctx.param("service_id");
    find_service(&state.identity, id)?;
    state.identity.endpoints.remove_all(|e| e.service == id);
    crate::limits::remove_registered(&mut state.identity, RegisteredLimitsBy::Service(id));
    state.identity.services.remove(id);
    Ok(Answer::empty(204))
}

fn endpoint_json(ctx: &Ctx<'_>, e: &Endpoint) -> Value {
    let mut all = Value::Object(e.extra.clone());
    for (k, v) in [
        ("id", json!(e.id)),
        ("interface", json!(e.interface)),
        ("region_id", json!(e.region)),
        ("service_id", json!(e.service)),
        ("url", json!(e.url.replace(CLOUD, &ctx.request.host))),
        ("enabled", json!(e.enabled)),
        ("region", json!(e.region)),
    ] {
        all[k] = v;
    }

    all
}

fn shown_endpoint(ctx: &Ctx<'_>, status: u16, e: &Endpoint) -> Answer {
    ctx.member(status, "endpoint", &format!("/v3/endpoints/{}", e.id), endpoint_json(ctx, e))
}

fn find_endpoint<'s>(all: &'s Tables, id: &str) -> Result<&'s Endpoint, Fault> {
    all.endpoints.get(id).ok_or_else(|| missing("endpoint", id))
}

const ENDPOINT: &[&str] = &["id", "interface", "region_id", "region", "service_id", "url", "enabled"];

/// The fields of a request on top of those that an endpoint has. A region that is not there is made when it
/// is named by `region`, as older clients do.
fn set_endpoint(state: &mut State, e: &mut Endpoint, f: Fields<'_>) -> Result<(), Fault> {
    if let Some(i) = f.text("interface", 1..=8)? {
        if !INTERFACES.contains(&i) {
            let message = format!("Invalid input for field 'interface': '{i}' is not one of {INTERFACES:?}");
            return Err(Fault::bad_request(message));
        }
        i.clone_into(&mut e.interface);
    }

    if let Some(s) = f.text("service_id", 1..=64)? {
        find_service(&state.identity, s)
            .map_err(|_| Fault::bad_request(format!("Could not find service: {s}.")))?;
        s.clone_into(&mut e.service);
    }

    if let Some(r) = f.text("region_id", 0..=255)? {
        find_region(&state.identity, r)
            .map_err(|_| Fault::bad_request(format!("Could not find region: {r}.")))?;
        e.region = Some(r.to_owned());
    } else if let Some(r) = f.text("region", 0..=255)? {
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

    if let Some(u) = f.text("url", 1..=225)? {
        u.clone_into(&mut e.url);
    }

    e.enabled = f.flag("enabled")?.unwrap_or(e.enabled);
    e.extra.extend(f.unknown_fields(ENDPOINT));
    Ok(())
}

/// `GET /v3/endpoints`.
pub fn endpoints(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = state.identity.endpoints.iter();
    let all = all.map(|e| ctx.linked(&format!("/v3/endpoints/{}", e.id), endpoint_json(ctx, e))).collect();
    collection(ctx, "endpoints", &["interface", "service_id", "region_id"], all)
}

/// `GET /v3/endpoints/{endpoint_id}`.
pub fn endpoint(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(shown_endpoint(ctx, 200, find_endpoint(&state.identity, ctx.param("endpoint_id"))?))
}

/// `POST /v3/endpoints`.
pub fn create_endpoint(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "endpoint")?;
    let f = Fields(&body);
    for needed in ["interface", "service_id", "url"] {
        f.need_text(needed, 1..=255)?;
    }

    let mut e = Endpoint {
        id: ctx.new_id(),
        service: String::new(),
        interface: String::new(),
        region: None,
        url: String::new(),
        enabled: true,
        extra: serde_json::Map::new(),
    };
    set_endpoint(state, &mut e, f)?;

    let answer = shown_endpoint(ctx, 201, &e);
    state.identity.endpoints.put(e);
    Ok(answer)
}

/// `PATCH /v3/endpoints/{endpoint_id}`.
pub fn update_endpoint(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "endpoint")?;
    let mut e = find_endpoint(&state.identity, ctx.param("endpoint_id"))?.clone();
    set_endpoint(state, &mut e, Fields(&body))?;
    let answer = shown_endpoint(ctx, 200, &e);
    state.identity.endpoints.put(e);
    Ok(answer)
}

/// `DELETE /v3/endpoints/{endpoint_id}`.
pub fn delete_endpoint(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = ctx.param("endpoint_id");
    find_endpoint(&state.identity, id)?;
    state.identity.endpoints.remove(id);
    Ok(Answer::empty(204))
}
