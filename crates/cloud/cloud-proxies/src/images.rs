//! `/images`, and their metadata: the properties of the image service.

use crate::upstream::{self, Call, page_size};
use cloud_api::compute::proxies::{self as api, ImageStatus, ImagesQuery};
use cloud_api::compute::servers::{MetadataItemResponse, MetadataResponse, SetMetadata, SetMetadataItem};
use cloud_api::{Link, NoContent, Relation, Success};
use cloud_route::Query;
use cloud_state::{Ctx, Halt, State};
use http_core::{Fault, Method};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

type Metadata = BTreeMap<String, String>;

/// The keys of an image that are no properties. Metadata must not reach them.
const ATTRIBUTES: &str = "id name status created_at updated_at min_disk min_ram size virtual_size checksum \
    disk_format container_format visibility protected owner tags self file schema direct_url locations stores \
    os_hidden os_hash_algo os_hash_value";

fn is_property(key: &str) -> bool {
    !key.starts_with("os_glance") && !ATTRIBUTES.split(' ').any(|attribute| attribute == key)
}

#[derive(Deserialize)]
struct Image {
    id: String,
    name: Option<String>,
    status: String,
    created_at: String,
    updated_at: String,
    min_disk: u64,
    min_ram: u64,
    size: Option<u64>,
    #[serde(flatten)]
    rest: BTreeMap<String, Value>,
}

impl Image {
    fn metadata(&self) -> Metadata {
        let properties = self.rest.iter().filter(|(key, _)| is_property(key));
        properties.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
    }
}

fn links(ctx: &Ctx<'_>, collection: &str, id: &str) -> Vec<Link> {
    let link = |rel, version| Link { rel, href: format!("{}{version}/{collection}/{id}", ctx.root) };
    vec![link(Relation::Itself, "/v2.1"), link(Relation::Bookmark, "")]
}

fn summary(ctx: &Ctx<'_>, image: &Image) -> api::ImageSummary {
    let links = links(ctx, "images", &image.id);
    api::ImageSummary { id: image.id.clone(), name: image.name.clone(), links }
}

fn view(ctx: &Ctx<'_>, image: Image) -> api::Image {
    let (status, progress) = match image.status.as_str() {
        "active" => (ImageStatus::Active, 100),
        "saving" => (ImageStatus::Saving, 50),
        "queued" => (ImageStatus::Saving, 25),
        _ => (ImageStatus::Unknown, 0),
    };

    let metadata = image.metadata();
    let server = |id: &String| api::ImageServer { id: id.clone(), links: links(ctx, "servers", id) };
    api::Image {
        summary: summary(ctx, &image),
        status,
        progress,
        created: image.created_at,
        updated: image.updated_at,
        min_disk: image.min_disk,
        min_ram: image.min_ram,
        // Nova shows 0 for an image that has no bytes yet.
        size: image.size.or(Some(0)),
        server: metadata.get("instance_uuid").map(server),
        metadata,
    }
}

/// A call about the image that the path names.
fn call(ctx: &Ctx<'_>, method: Method) -> Result<Call, Fault> {
    Ok(Call::new(&cloud_image::SERVICE, method, &format!("/v2/images/{}", upstream::id(ctx, "Image")?)))
}

fn find(ctx: &Ctx<'_>, state: &State) -> Result<Image, Halt> {
    Ok(call(ctx, Method::Get)?.read(ctx, state)?.whole()?)
}

/// A page, and the link to the next one.
fn select(ctx: &Ctx<'_>, state: &State, query: ImagesQuery) -> Result<(Vec<Image>, Option<Vec<Link>>), Halt> {
    let status = query.status.map(|status| match status.to_lowercase() {
        status if status == "saving" => "in:queued,saving".to_owned(),
        status => format!("eq:{status}"),
    });
    let page = Call::new(&cloud_image::SERVICE, Method::Get, "/v2/images")
        .query("name", query.name.map(|name| format!("eq:{name}")))
        .query("status", status)
        .query("instance_uuid", query.server.as_deref().and_then(|server| server.rsplit('/').next()))
        .query("image_type", query.image_type)
        .query("updated_at", query.changes_since.map(|time| format!("gte:{time}")))
        .query("min_ram", query.min_ram)
        .query("min_disk", query.min_disk)
        .query("marker", query.marker)
        .query("limit", Some(page_size(query.limit)))
        .read(ctx, state)?;

    let images: Vec<Image> = page.field("images")?;
    let next: Option<String> = page.field("next")?;
    let link = |last: &Image| vec![Link { rel: Relation::Next, href: ctx.next_url(&last.id) }];
    let links = next.and(images.last()).map(link);
    Ok((images, links))
}

/// `GET /images`.
pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<ImagesQuery>,
) -> Result<Success<api::ImageSummaries>, Halt> {
    let (images, images_links) = select(ctx, state, query)?;
    let images = images.iter().map(|image| summary(ctx, image)).collect();
    Ok(Success::new(api::ImageSummaries { images, images_links }))
}

/// `GET /images/detail`.
pub fn detail(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<ImagesQuery>,
) -> Result<Success<api::Images>, Halt> {
    let (images, images_links) = select(ctx, state, query)?;
    let images = images.into_iter().map(|image| view(ctx, image)).collect();
    Ok(Success::new(api::Images { images, images_links }))
}

/// `GET /images/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ImageResponse>, Halt> {
    Ok(Success::new(api::ImageResponse { image: view(ctx, find(ctx, state)?) }))
}

/// `DELETE /images/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    call(ctx, Method::Delete)?.change(ctx, state)?;
    Ok(NoContent::EMPTY)
}

/// Removes and sets properties. Gives all that the image has then.
fn patch(ctx: &Ctx<'_>, state: &mut State, remove: &Metadata, set: &Metadata) -> Result<Metadata, Halt> {
    if let Some(key) = set.keys().find(|key| !is_property(key)) {
        return Err(Fault::bad_request(format!("'{key}' is an attribute of images, not metadata.")).into());
    }

    let pointer = |key: &String| format!("/{}", key.replace('~', "~0").replace('/', "~1"));
    let removals = remove.keys().map(|key| json!({"op": "remove", "path": pointer(key)}));
    let additions = set.iter().map(|(key, value)| json!({"op": "add", "path": pointer(key), "value": value}));
    let operations = removals.chain(additions).collect();
    let call = call(ctx, Method::Patch)?.body("application/openstack-images-v2.1-json-patch", &operations);
    Ok(call.change(ctx, state)?.whole::<Image>()?.metadata())
}

fn find_item(ctx: &Ctx<'_>, state: &State) -> Result<Metadata, Halt> {
    let item = find(ctx, state)?.metadata().remove_entry(ctx.param("key"));
    Ok([item.ok_or_else(|| Fault::not_found("Metadata item was not found"))?].into())
}

/// `GET /images/{id}/metadata`.
pub fn metadata(ctx: &Ctx<'_>, state: &State) -> Result<Success<MetadataResponse>, Halt> {
    Ok(Success::new(MetadataResponse { metadata: find(ctx, state)?.metadata() }))
}

/// `POST /images/{id}/metadata`: on top of what is there.
pub fn add_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetMetadata,
) -> Result<Success<MetadataResponse>, Halt> {
    Ok(Success::new(MetadataResponse { metadata: patch(ctx, state, &Metadata::new(), &body.metadata)? }))
}

/// `PUT /images/{id}/metadata`: instead of it.
pub fn set_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: SetMetadata,
) -> Result<Success<MetadataResponse>, Halt> {
    let old = find(ctx, state)?.metadata();
    Ok(Success::new(MetadataResponse { metadata: patch(ctx, state, &old, &body.metadata)? }))
}

/// `GET /images/{id}/metadata/{key}`.
pub fn metadata_item(ctx: &Ctx<'_>, state: &State) -> Result<Success<MetadataItemResponse>, Halt> {
    Ok(Success::new(MetadataItemResponse { meta: find_item(ctx, state)? }))
}

/// `PUT /images/{id}/metadata/{key}`.
pub fn set_metadata_item(
    ctx: &Ctx<'_>,
    state: &mut State,
    SetMetadataItem { meta }: SetMetadataItem,
) -> Result<Success<MetadataItemResponse>, Halt> {
    if meta.len() != 1 || !meta.contains_key(ctx.param("key")) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }
    patch(ctx, state, &Metadata::new(), &meta)?;
    Ok(Success::new(MetadataItemResponse { meta }))
}

/// `DELETE /images/{id}/metadata/{key}`.
pub fn delete_metadata_item(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let item = find_item(ctx, state)?;
    patch(ctx, state, &item, &Metadata::new())?;
    Ok(NoContent::EMPTY)
}
