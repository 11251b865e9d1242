//! Domains and projects. A domain is a project without a parent; `/v3/domains` shows it in its own form.

use crate::lists::{link, page, page_of_table};
use cloud_api::identity::{
    self as api, Attribute, DomainRequest, DomainResponse, Domains, ProjectRequest, ProjectResponse,
    Projects, TAGS_MAX,
};
use cloud_api::{Created, IdOf, NoContent, Render, Success};
use cloud_route::Deferred;
use cloud_state::identity::{DEPTH_MAX, Extra, GroupsBy, Project, ProjectsBy, Tables, UsersBy, micros};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::query::TagFilter;
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

/// A project that is not a domain, or is one.
pub fn find<'s>(all: &'s Tables, id: &str) -> Result<&'s Project, Fault> {
    all.projects.get(id).ok_or_else(|| Fault::not_found(format!("Could not find project: {id}.")))
}

pub fn find_domain<'s>(all: &'s Tables, id: &str) -> Result<&'s Project, Fault> {
    let found = all.projects.get(id).filter(|p| p.is_domain());
    found.ok_or_else(|| Fault::not_found(format!("Could not find domain: {id}.")))
}

pub fn view(ctx: &Ctx<'_>, p: &Project) -> api::Project {
    api::Project {
        extra: p.extra.clone(),
        id: p.id.as_str().into(),
        name: p.name.clone(),
        domain_id: p.domain.as_ref().map(IdOf::from),
        description: p.description.clone(),
        enabled: p.enabled,
        parent_id: p.parent.as_ref().map(IdOf::from),
        is_domain: p.is_domain(),
        tags: p.tags.clone(),
        options: p.options.clone(),
        parents: None,
        subtree: None,
        stored_extra: None,
        links: Some(link(ctx, &format!("/v3/projects/{}", p.id))),
    }
}

pub fn domain_view(ctx: &Ctx<'_>, p: &Project) -> api::Domain {
    api::Domain {
        extra: p.extra.clone(),
        id: p.id.as_str().into(),
        name: p.name.clone(),
        description: p.description.clone(),
        enabled: p.enabled,
        tags: p.tags.clone(),
        options: p.options.clone(),
        links: link(ctx, &format!("/v3/domains/{}", p.id)),
    }
}

pub fn named_domain(all: &Tables, id: &str) -> api::NamedDomain {
    api::NamedDomain { id: id.into(), name: all.projects.get(id).map(|domain| domain.name.clone()) }
}

/// `{"immutable": true}` is the one option of projects, domains and roles.
pub fn options(given: &Attribute<Extra>, old: &Extra) -> Result<Extra, Fault> {
    let Some(o) = given.get()?.map(Fields) else { return Ok(old.clone()) };
    let mut all = old.clone();
    match o.0.get("immutable") {
        Some(Value::Null) => drop(all.remove("immutable")),
        Some(_) => drop(all.insert("immutable".into(), o.flag("immutable")?.into())),
        None => {}
    }

    Ok(all)
}

/// What a request does to a resource that may be immutable.
pub enum Operation<'a> {
    Update { options: &'a Attribute<Extra>, field_count: usize },
    Delete,
}

/// A resource with that option can only be changed by taking the option away.
pub fn check_mutable(what: &str, id: &str, options: &Extra, operation: Operation<'_>) -> Result<(), Fault> {
    let is_immutable = |o: &Extra| o.get("immutable") == Some(&Value::Bool(true));
    let (operation, frees) = match operation {
        Operation::Update { options: Attribute::Value(new), field_count: 1 } => {
            ("update", !is_immutable(new))
        }
        Operation::Update { .. } => ("update", false),
        Operation::Delete => ("delete", false),
    };

    if is_immutable(options) && !frees {
        let message = format!(
            "Cannot {operation} immutable {what} resource: {id}. Set resource option \"immutable\" to false first."
        );
        return Err(Fault::forbidden(message));
    }

    Ok(())
}

fn tag_list(list: &[Value]) -> Result<Vec<String>, Fault> {
    let mut tags: Vec<String> = Vec::new();
    for t in list {
        let t = t.as_str().filter(|t| is_tag(t));
        let t = t.ok_or_else(|| {
            Fault::bad_request(
                "Invalid input for field 'tags': a tag is text of 1 to 255 characters without ',' and '/'",
            )
        })?;
        if !tags.iter().any(|o| o == t) {
            tags.push(t.to_owned());
        }
    }

    Ok(tags)
}

fn is_tag(t: &str) -> bool {
    (1..=255).contains(&t.chars().count()) && !t.contains([',', '/'])
}

fn check_name(all: &Tables, p: &Project) -> Result<(), Fault> {
    let name = ProjectsBy::Name(p.domain.as_deref(), &p.name);
    let Some(other) = all.projects.by(name).find(|o| o.id != p.id) else { return Ok(()) };
    let message = if p.is_domain() {
        format!("it is not permitted to have two projects acting as domains with the same name: {}.", p.name)
    } else {
        format!(
            "it is not permitted to have two projects with either the same name or same id in the same domain: name is {}, project id {}.",
            p.name, other.id
        )
    };
    Err(Fault::conflict(format!("Conflict occurred attempting to store project - {message}")))
}

fn make(ctx: &Ctx<'_>, all: &mut Tables, request: ProjectRequest, is_domain: bool) -> Result<Project, Halt> {
    let name = request.name.required("name")?.to_owned();
    let parent = request.parent_id.text()?;
    let domain = request.domain_id.text()?;
    let (domain, parent) = if is_domain {
        if parent.is_some() || domain.is_some() {
            return Err(Fault::bad_request("A domain has no parent and is in no domain.").into());
        }
        (None, None)
    } else {
        let own = ctx.only_domain().unwrap_or("default");
        let parent = find(all, parent.or(domain).unwrap_or(own));
        let parent = parent.map_err(|missing| Fault::bad_request(missing.message))?;
        if domain.is_some_and(|d| d != parent.domain_id()) {
            return Err(Fault::bad_request("Parent project and project are in different domains.").into());
        }

        if all.above(parent).len() + 1 > DEPTH_MAX {
            return Err(
                Fault::forbidden(format!("Max hierarchy depth reached for {} branch.", parent.id)).into()
            );
        }

        (Some(parent.domain_id().to_owned()), Some(parent.id.clone()))
    };

    let project = Project {
        id: ctx.new_id(),
        name,
        domain,
        parent,
        enabled: request.enabled.flag()?.unwrap_or(true),
        description: request.description.text()?.unwrap_or_default().to_owned(),
        tags: tag_list(request.tags.get()?.map_or(&[], Vec::as_slice))?,
        options: options(&request.options, &Extra::new())?,
        extra: request.extra,
        tokens_from: 0,
    };

    check_name(all, &project)?;
    all.projects.put(project.clone());
    Ok(project)
}

fn set(ctx: &Ctx<'_>, all: &mut Tables, id: &str, request: ProjectRequest) -> Result<Project, Halt> {
    let mut p = find(all, id)?.clone();
    let update = Operation::Update { options: &request.options, field_count: request.field_count() };
    check_mutable(if p.is_domain() { "domain" } else { "project" }, id, &p.options, update)?;

    let fixed = [
        ("domain_id", request.domain_id.text(), &p.domain),
        ("parent_id", request.parent_id.text(), &p.parent),
    ];
    for (field, given, now) in fixed {
        if given?.is_some_and(|v| Some(v) != now.as_deref()) {
            return Err(Fault::forbidden(format!("Update of `{field}` is not allowed.")).into());
        }
    }

    if request.is_domain.flag()?.is_some_and(|is_domain| is_domain != p.is_domain()) {
        return Err(Fault::bad_request("Update of `is_domain` is not allowed.").into());
    }

    if let Some(name) = request.name.text()? {
        name.clone_into(&mut p.name);
    }

    if request.description.is_given() {
        p.description = request.description.text()?.unwrap_or_default().to_owned();
    }

    if let Some(enabled) = request.enabled.flag()? {
        if p.enabled && !enabled {
            // (Its tokens stay void when it is enabled again.)
            p.tokens_from = micros(ctx.now);
        }
        p.enabled = enabled;
    }

    if let Some(tags) = request.tags.get()? {
        p.tags = tag_list(tags)?;
    }

    p.options = options(&request.options, &p.options)?;
    p.extra.extend(request.extra);
    check_name(all, &p)?;
    all.projects.put(p.clone());
    Ok(p)
}

/// `GET /v3/domains`.
pub fn list_domains(ctx: &Ctx<'_>, state: &State) -> Result<Success<Domains>, Halt> {
    let all = state.identity.projects.iter().filter(|p| p.is_domain());
    let (domains, links) = page(ctx, &["name", "enabled"], all.map(|p| domain_view(ctx, p)))?;
    Ok(Success::new(Domains { domains, links }))
}

/// `POST /v3/domains`.
pub fn create_domain(
    ctx: &Ctx<'_>,
    state: &mut State,
    DomainRequest(request): DomainRequest,
) -> Result<Created<DomainResponse>, Halt> {
    let p = make(ctx, &mut state.identity, request, true)?;
    Ok(Created::new(DomainResponse { domain: domain_view(ctx, &p) }))
}

/// `GET /v3/domains/{domain_id}`.
pub fn show_domain(ctx: &Ctx<'_>, state: &State) -> Result<Success<DomainResponse>, Halt> {
    let p = find_domain(&state.identity, ctx.param("domain_id"))?;
    Ok(Success::new(DomainResponse { domain: domain_view(ctx, p) }))
}

/// `PATCH /v3/domains/{domain_id}`.
pub fn update_domain(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(request): Deferred<DomainRequest>,
) -> Result<Success<DomainResponse>, Halt> {
    let id = ctx.param("domain_id");
    find_domain(&state.identity, id)?;

    let DomainRequest(request) = request?;
    let p = set(ctx, &mut state.identity, id, request)?;
    Ok(Success::new(DomainResponse { domain: domain_view(ctx, &p) }))
}

/// `DELETE /v3/domains/{domain_id}`: with all users, groups, projects and roles in it.
pub fn delete_domain(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("domain_id");
    let all = &mut state.identity;
    let domain = find_domain(all, id)?;
    check_mutable("domain", id, &domain.options, Operation::Delete)?;
    if domain.enabled {
        return Err(
            Fault::forbidden("Cannot delete a domain that is enabled, please disable it first.").into()
        );
    }

    let users: Vec<String> = all.users.by(UsersBy::Domain(id)).map(|u| u.id.clone()).collect();
    let groups: Vec<String> = all.groups.by(GroupsBy::Domain(id)).map(|g| g.id.clone()).collect();
    let projects: Vec<String> = all.projects.by(ProjectsBy::Domain(id)).map(|p| p.id.clone()).collect();
    let roles: Vec<String> =
        all.roles.iter().filter(|r| r.domain.as_deref() == Some(id)).map(|r| r.id.clone()).collect();
    users.iter().for_each(|u| all.drop_user(u));
    groups.iter().for_each(|g| all.drop_group(g));
    roles.iter().for_each(|r| all.drop_role(r));
    projects.iter().for_each(|p| all.drop_project(p));
    all.drop_project(id);
    projects.iter().for_each(|p| state.network.drop_project(p));
    Ok(NoContent::EMPTY)
}

/// `GET /v3/projects`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Projects>, Halt> {
    let only = ctx.only_domain();
    let domains = ctx.request.flag("is_domain") == Some(true);
    let tags = TagFilter::of(ctx.request);
    let fits = |p: &Project| {
        p.is_domain() == domains
            && only.is_none_or(|d| d == p.domain_id())
            && tags.matches(|wanted| p.tags.iter().any(|t| t == wanted))
    };

    let render = |p: &Project| fits(p).then(|| api::Project::render(view(ctx, p), 0));
    let filters = ["name", "domain_id", "enabled", "parent_id"];
    let (projects, links) = page_of_table(ctx, &filters, &state.identity.projects, render)?;
    Ok(Success::new(Projects { projects, links }))
}

/// `POST /v3/projects`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    request: ProjectRequest,
) -> Result<Created<ProjectResponse>, Halt> {
    let is_domain = request.is_domain.flag()?.unwrap_or(false);
    let p = make(ctx, &mut state.identity, request, is_domain)?;
    Ok(Created::new(ProjectResponse { project: view(ctx, &p) }))
}

/// `GET /v3/projects/{project_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<ProjectResponse>, Halt> {
    let all = &state.identity;
    let p = find(all, ctx.param("project_id"))?;
    let has_flag = |key: &str| ctx.request.flag(key) == Some(true);

    for what in ["parents", "subtree"] {
        if has_flag(&format!("{what}_as_list")) && has_flag(&format!("{what}_as_ids")) {
            let message =
                format!("Cannot use {what}_as_list and {what}_as_ids query params at the same time.");
            return Err(Fault::bad_request(message).into());
        }
    }

    let list_item = |relative: &Project| {
        let project = api::Project { links: None, ..view(ctx, relative) };
        ProjectResponse::render(ProjectResponse { project }, 0)
    };
    let mut project = view(ctx, p);

    if has_flag("parents_as_list") {
        project.parents = Some(all.above(p).into_iter().filter(|p| !p.is_domain()).map(list_item).collect());
    } else if has_flag("parents_as_ids") {
        let ids = all.above(p).iter().rev().fold(Value::Null, |above, p| json!({p.id.as_str(): above}));
        project.parents = Some(ids);
    }

    if has_flag("subtree_as_list") {
        project.subtree = Some(below(all, &p.id, 0).into_iter().map(list_item).collect());
    } else if has_flag("subtree_as_ids") {
        project.subtree = Some(ids_below(all, &p.id, 0));
    }

    Ok(Success::new(ProjectResponse { project }))
}

fn below<'s>(all: &'s Tables, id: &str, depth: usize) -> Vec<&'s Project> {
    let mut out = Vec::new();
    for p in all.projects.by(ProjectsBy::Parent(id)).filter(|_| depth <= DEPTH_MAX) {
        out.push(p);
        out.extend(below(all, &p.id, depth + 1));
    }
    out
}

fn ids_below(all: &Tables, id: &str, depth: usize) -> Value {
    let below = all.projects.by(ProjectsBy::Parent(id)).filter(|_| depth <= DEPTH_MAX);
    let ids: serde_json::Map<String, Value> =
        below.map(|p| (p.id.clone(), ids_below(all, &p.id, depth + 1))).collect();
    if ids.is_empty() { Value::Null } else { Value::Object(ids) }
}

/// `PATCH /v3/projects/{project_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(request): Deferred<ProjectRequest>,
) -> Result<Success<ProjectResponse>, Halt> {
    let id = ctx.param("project_id");
    find(&state.identity, id)?;

    let p = set(ctx, &mut state.identity, id, request?)?;
    let project = api::Project { stored_extra: Some(p.extra.clone().into()), ..view(ctx, &p) };
    Ok(Success::new(ProjectResponse { project }))
}

/// `DELETE /v3/projects/{project_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("project_id");
    let all = &mut state.identity;
    let p = find(all, id)?;
    check_mutable("project", id, &p.options, Operation::Delete)?;

    if p.is_domain() {
        if p.enabled {
            let message = format!(
                "Cannot delete project that is acting as a domain and is enabled: {id}. Disable it first."
            );
            return Err(Fault::forbidden(message).into());
        }
        if all.users.by(UsersBy::Domain(id)).next().is_some() {
            return Err(Fault::forbidden("The domain has users: delete it as a domain.").into());
        }
    }

    if all.projects.by(ProjectsBy::Parent(id)).next().is_some() {
        let message = format!(
            "Cannot delete the project {id} since it is not a leaf in the hierarchy. Use the cascade option if you want to delete a whole subtree."
        );
        return Err(Fault::forbidden(message).into());
    }

    all.drop_project(id);
    state.network.drop_project(id);
    Ok(NoContent::EMPTY)
}

fn tags_json(ctx: &Ctx<'_>, p: &Project) -> Answer {
    Answer::json(200, &json!({"links": {"self": format!("{}/v3", ctx.root)}, "tags": p.tags}))
}

fn with_tags(
    ctx: &Ctx<'_>,
    state: &mut State,
    change: impl FnOnce(&mut Vec<String>) -> Result<(), Fault>,
) -> Result<Project, Fault> {
    let mut p = find(&state.identity, ctx.param("project_id"))?.clone();
    change(&mut p.tags)?;
    if p.tags.len() > TAGS_MAX {
        return Err(Fault::bad_request(format!("A project has {TAGS_MAX} tags at most.")));
    }

    state.identity.projects.put(p.clone());
    Ok(p)
}

fn no_tag(tag: &str) -> Fault {
    Fault::not_found(format!("Could not find project tag: {tag}."))
}

/// `GET /v3/projects/{project_id}/tags`.
pub fn tags(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(tags_json(ctx, find(&state.identity, ctx.param("project_id"))?))
}

/// `PUT /v3/projects/{project_id}/tags`.
pub fn set_tags(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::whole(ctx.request)?;
    let given = Fields(&body).list("tags", TAGS_MAX)?;
    let new = tag_list(given.ok_or_else(|| Fault::bad_request("'tags' is a required property"))?)?;

    let p = with_tags(ctx, state, |tags| {
        *tags = new;
        Ok(())
    })?;
    Ok(tags_json(ctx, &p))
}

/// `DELETE /v3/projects/{project_id}/tags`.
pub fn drop_tags(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    with_tags(ctx, state, |tags| {
        tags.clear();
        Ok(())
    })?;
    Ok(Answer::empty(204))
}

/// `GET /v3/projects/{project_id}/tags/{tag}`.
pub fn tag(ctx: &Ctx<'_>, state: &State) -> Reply {
    let p = find(&state.identity, ctx.param("project_id"))?;
    let tag = ctx.param("tag");
    if p.tags.iter().any(|t| t == tag) { Ok(Answer::empty(204)) } else { Err(no_tag(tag).into()) }
}

/// `PUT /v3/projects/{project_id}/tags/{tag}`.
pub fn add_tag(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let tag = ctx.param("tag");
    if !is_tag(tag) {
        return Err(Fault::bad_request("A tag is text of 1 to 255 characters without ',' and '/'.").into());
    }

    with_tags(ctx, state, |tags| {
        if !tags.iter().any(|t| t == tag) {
            tags.push(tag.to_owned());
        }
        Ok(())
    })?;
    Ok(Answer::empty(201))
}

/// `DELETE /v3/projects/{project_id}/tags/{tag}`.
pub fn drop_tag(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let tag = ctx.param("tag");
    with_tags(ctx, state, |tags| {
        let at = tags.iter().position(|t| t == tag).ok_or_else(|| no_tag(tag))?;
        tags.remove(at);
        Ok(())
    })?;
    Ok(Answer::empty(204))
}
