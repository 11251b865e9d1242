//! Namespaces of metadata definitions.

use super::{
    associations, check_unprotected, duplicate, find, is_visible, now, objects, properties, store, tags,
};
use cloud_api::image::metadefs::{
    NamespaceRequest, NamespaceResponse, Namespaces, NamespacesQuery, PrefixQuery, Visibility,
};
use cloud_api::{Created, NoContent, Success};
use cloud_route::Query;
use cloud_state::image::{AllNamespaces, Namespace, PREFIX, Times};
use cloud_state::{Ctx, Halt, State, list};
use http_core::{Cut, Fault};
use levels::CloudLevel;
use std::collections::BTreeMap;

const PATH: &str = "/v2/metadefs/namespaces";
const PAGE_MAX: usize = 1000;

fn visibility(namespace: &Namespace) -> Visibility {
    if namespace.is_public { Visibility::Public } else { Visibility::Private }
}

fn summary(namespace: &Namespace) -> NamespaceResponse {
    NamespaceResponse {
        namespace: namespace.name.clone(),
        display_name: namespace.display_name.clone(),
        description: namespace.description.clone(),
        visibility: visibility(namespace),
        protected: namespace.protected,
        owner: namespace.owner.clone(),
        resource_type_associations: Some(associations::views(namespace)).filter(|all| !all.is_empty()),
        properties: None,
        objects: None,
        tags: None,
        created_at: namespace.times.created.utime(),
        updated_at: namespace.times.updated.utime(),
        path: format!("{PATH}/{}", namespace.name),
        schema: "/v2/schemas/metadefs/namespace".into(),
    }
}

fn details(namespace: &Namespace, prefix: &str) -> NamespaceResponse {
    NamespaceResponse {
        properties: Some(properties::prefixed(&namespace.properties, prefix)).filter(|all| !all.is_empty()),
        objects: Some(objects::views(namespace, prefix)).filter(|all| !all.is_empty()),
        tags: Some(tags::names(&namespace.tags)).filter(|all| !all.is_empty()),
        ..summary(namespace)
    }
}

/// `GET /v2/metadefs/namespaces`.
pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<NamespacesQuery>,
) -> Result<Success<Namespaces>, Halt> {
    let all = &state.image.namespaces;
    let request = ctx.request;
    let types = query.resource_types.as_deref().filter(|types| !types.is_empty());
    let matches = |namespace: &Namespace| {
        is_visible(ctx, namespace)
            && query.visibility.is_none_or(|wanted| wanted == visibility(namespace))
            && types
                .is_none_or(|types| types.split(',').any(|name| namespace.associations.contains_key(name)))
    };

    let marker =
        request.query("marker").and_then(|name| all.get(&name)).filter(|found| is_visible(ctx, found));
    let candidates = list::Candidates::Ranked(all.select([AllNamespaces]));
    let Cut { items, more } = list::page(request, &candidates, matches, marker, PAGE_MAX)?
        .ok_or_else(|| Fault::not_found("The marker's namespace was not found."))?;
    let next = items.last().filter(|_| more).map(|last| request.next_page(&last.name));
    Ok(Success::new(Namespaces {
        namespaces: items.into_iter().map(summary).collect(),
        first: PATH.into(),
        next: next.map(|path| path.strip_prefix(PREFIX).unwrap_or(&path).to_owned()),
        schema: "/v2/schemas/metadefs/namespaces".into(),
    }))
}

/// `GET /v2/metadefs/namespaces/{namespace}`.
pub fn show(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<PrefixQuery>,
) -> Result<Success<NamespaceResponse>, Halt> {
    let namespace = find(ctx, state)?;
    Ok(Success::new(details(namespace, associations::prefix(namespace, &query))))
}

/// An empty namespace, under a name that is free.
fn described(ctx: &Ctx<'_>, state: &State, body: &NamespaceRequest, owner: &str) -> Result<Namespace, Fault> {
    if state.image.namespaces.get(&body.namespace).is_some() {
        return Err(duplicate("namespace", &body.namespace));
    }

    Ok(Namespace {
        name: body.namespace.clone(),
        display_name: body.display_name.clone(),
        description: body.description.clone(),
        is_public: body.visibility == Some(Visibility::Public),
        protected: body.protected,
        owner: body.owner.as_deref().unwrap_or(owner).to_owned(),
        associations: BTreeMap::new(),
        properties: BTreeMap::new(),
        objects: BTreeMap::new(),
        tags: BTreeMap::new(),
        times: now(ctx),
    })
}

/// `POST /v2/metadefs/namespaces`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: NamespaceRequest,
) -> Result<Created<NamespaceResponse>, Halt> {
    state.check_level(CloudLevel::V2, "metadata definitions")?;
    let mut namespace = described(ctx, state, &body, ctx.caller().project().unwrap_or("admin"))?;
    namespace.properties = body.properties;
    for association in body.resource_type_associations {
        associations::add(ctx, &mut namespace, association)?;
    }

    for object in body.objects {
        objects::add(&mut namespace, object, now(ctx))?;
    }

    for tag in body.tags {
        tags::add(&mut namespace, tag.name, now(ctx))?;
    }

    let response = details(&namespace, "");
    store(state, namespace)?;
    Ok(Created::new(response))
}

/// `PUT /v2/metadefs/namespaces/{namespace}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: NamespaceRequest,
) -> Result<Success<NamespaceResponse>, Halt> {
    let Namespace { name, owner, associations, properties, objects, tags, times, .. } =
        find(ctx, state)?.clone();
    state.image.namespaces.remove(&name);

    let times = Times { updated: ctx.now.into(), ..times };
    let namespace =
        Namespace { associations, properties, objects, tags, times, ..described(ctx, state, &body, &owner)? };
    let response = summary(&namespace);
    store(state, namespace)?;
    Ok(Success::new(response))
}

/// `DELETE /v2/metadefs/namespaces/{namespace}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    check_unprotected(find(ctx, state)?)?;
    state.image.namespaces.remove(ctx.param("namespace"));
    Ok(NoContent::EMPTY)
}
