//! The tags of a namespace.

use super::{delete_in, edit, find, insert, missing, now, take};
use cloud_api::image::metadefs::{TagName, TagRequest, TagResponse, Tags, TagsRequest};
use cloud_api::{Created, NoContent, Parse, Success};
use cloud_state::image::{Namespace, Times};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use http_core::query::parse_bool;
use serde_json::json;
use std::collections::BTreeMap;

const WHAT: &str = "tag";

fn view(name: String, times: Times) -> TagResponse {
    TagResponse { name, created_at: times.created.utime(), updated_at: times.updated.utime() }
}

pub fn names(tags: &BTreeMap<String, Times>) -> Vec<TagName> {
    tags.keys().map(|name| TagName { name: name.clone() }).collect()
}

pub fn add(namespace: &mut Namespace, name: String, times: Times) -> Result<TagResponse, Fault> {
    insert(&mut namespace.tags, WHAT, &name, times).map(|()| view(name, times))
}

/// `GET .../{namespace}/tags`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Tags>, Halt> {
    Ok(Success::new(Tags { tags: names(&find(ctx, state)?.tags) }))
}

/// `GET .../{namespace}/tags/{name}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<TagResponse>, Halt> {
    let name = ctx.param("name");
    let times = find(ctx, state)?.tags.get(name).ok_or_else(|| missing(WHAT, name))?;
    Ok(Success::new(view(name.to_owned(), *times)))
}

/// `POST .../{namespace}/tags/{name}`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Result<Created<TagResponse>, Halt> {
    let tag = TagRequest::parse(&json!({"name": ctx.param("name")}), 0)
        .map_err(|e| Fault::bad_request(e.reason))?;
    edit(ctx, state, |namespace| add(namespace, tag.name, now(ctx))).map(Created::new)
}

/// `POST .../{namespace}/tags`: in the place of all others, unless `X-Openstack-Append` is true.
pub fn create_all(ctx: &Ctx<'_>, state: &mut State, body: TagsRequest) -> Result<Created<Tags>, Halt> {
    let tags = edit(ctx, state, |namespace| {
        if ctx.request.header("x-openstack-append").and_then(parse_bool) != Some(true) {
            namespace.tags.clear();
        }
        let added = body.tags.into_iter().map(|tag| add(namespace, tag.name, now(ctx)));
        added.map(|tag| Ok(TagName { name: tag?.name })).collect()
    })?;
    Ok(Created::new(Tags { tags }))
}

/// `PUT .../{namespace}/tags/{name}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State, body: TagRequest) -> Result<Success<TagResponse>, Halt> {
    let rename = |namespace: &mut Namespace| {
        let old = take(ctx, &mut namespace.tags, WHAT)?;
        add(namespace, body.name, Times { updated: ctx.now.into(), ..old })
    };
    edit(ctx, state, rename).map(Success::new)
}

/// `DELETE .../{namespace}/tags/{name}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| take(ctx, &mut namespace.tags, WHAT))
}

/// `DELETE .../{namespace}/tags`.
pub fn delete_all(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| Ok(std::mem::take(&mut namespace.tags)))
}
