//! The objects of a namespace: properties that belong together.

use super::{delete_in, edit, find, insert, missing, now, properties, take};
use cloud_api::image::metadefs::{ObjectRequest, ObjectResponse, Objects};
use cloud_api::{Created, NoContent, Success};
use cloud_state::image::{Namespace, PropertyGroup, Times};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

const WHAT: &str = "object";

fn view(namespace: &Namespace, name: &str, object: &PropertyGroup, prefix: &str) -> ObjectResponse {
    ObjectResponse {
        name: name.to_owned(),
        description: object.description.clone(),
        required: object.required.iter().map(|name| format!("{prefix}{name}")).collect(),
        properties: properties::prefixed(&object.properties, prefix),
        created_at: object.times.created.utime(),
        updated_at: object.times.updated.utime(),
        path: format!("/v2/metadefs/namespaces/{}/objects/{name}", namespace.name),
        schema: "/v2/schemas/metadefs/object".into(),
    }
}

pub fn views(namespace: &Namespace, prefix: &str) -> Vec<ObjectResponse> {
    namespace.objects.iter().map(|(name, object)| view(namespace, name, object, prefix)).collect()
}

pub fn add(namespace: &mut Namespace, body: ObjectRequest, times: Times) -> Result<ObjectResponse, Fault> {
    let ObjectRequest { name, description, required, properties } = body;
    let object = PropertyGroup { description, required, properties, times };
    let response = view(namespace, &name, &object, "");
    insert(&mut namespace.objects, WHAT, &name, object).map(|()| response)
}

/// `GET .../{namespace}/objects`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Objects>, Halt> {
    let objects = views(find(ctx, state)?, "");
    Ok(Success::new(Objects { objects, schema: "/v2/schemas/metadefs/objects".into() }))
}

/// `GET .../{namespace}/objects/{name}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<ObjectResponse>, Halt> {
    let namespace = find(ctx, state)?;
    let name = ctx.param("name");
    let object = namespace.objects.get(name).ok_or_else(|| missing(WHAT, name))?;
    Ok(Success::new(view(namespace, name, object, "")))
}

/// `POST .../{namespace}/objects`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: ObjectRequest,
) -> Result<Created<ObjectResponse>, Halt> {
    edit(ctx, state, |namespace| add(namespace, body, now(ctx))).map(Created::new)
}

/// `PUT .../{namespace}/objects/{name}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: ObjectRequest,
) -> Result<Success<ObjectResponse>, Halt> {
    let replace = |namespace: &mut Namespace| {
        let old = take(ctx, &mut namespace.objects, WHAT)?;
        add(namespace, body, Times { updated: ctx.now.into(), ..old.times })
    };
    edit(ctx, state, replace).map(Success::new)
}

/// `DELETE .../{namespace}/objects/{name}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| take(ctx, &mut namespace.objects, WHAT))
}

/// `DELETE .../{namespace}/objects`.
pub fn delete_all(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| Ok(std::mem::take(&mut namespace.objects)))
}
