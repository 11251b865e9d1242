//! Images: making, showing, listing and deleting them.

use crate::limits::{self, Resource};
use crate::visibility::{find, is_owner, membership, view};
use crate::{filters, imports, of_servers, patch, policy as rule};
use cloud_api::image::versions::{ImageVersion, ImageVersions};
use cloud_api::image::{self as api, Images};
use cloud_api::object::Object;
use cloud_api::{Created, Link, NoContent, Relation, Response, Success};
use cloud_state::image::{Image, ImagesBy, MemberStatus, PREFIX, Status, Visibility, Writer};
use cloud_state::rights::Rule;
use cloud_state::volume::status as volume_status;
use cloud_state::{Ctx, Halt, Reply, State, Timestamp, ToChange, Work, WorkResult, list};
use http_core::{Answer, Cut, Fault, Fields, Paging};
use serde_json::Map;
use std::collections::BTreeSet;

/// Images of one page.
const PAGE: usize = 25;
const PAGE_MAX: usize = 1000;

/// The newest comes first.
const VERSIONS: [&str; 10] =
    ["v2.15", "v2.9", "v2.7", "v2.6", "v2.5", "v2.4", "v2.3", "v2.2", "v2.1", "v2.0"];

fn all_versions(ctx: &Ctx<'_>) -> ImageVersions {
    let version = |id: &str| ImageVersion {
        id: id.to_owned(),
        status: if id == VERSIONS[0] { "CURRENT" } else { "SUPPORTED" }.to_owned(),
        links: vec![Link { rel: Relation::Itself, href: format!("{}/v2/", ctx.root) }],
    };
    ImageVersions { versions: VERSIONS.map(version).into() }
}

/// `GET /`, and every path that leads nowhere.
pub fn versions(ctx: &Ctx<'_>, _: &State) -> Result<Response<300, ImageVersions>, Halt> {
    Ok(Response::new(all_versions(ctx)))
}

/// `GET /versions`.
pub fn listed_versions(ctx: &Ctx<'_>, _: &State) -> Result<Success<ImageVersions>, Halt> {
    Ok(Success::new(all_versions(ctx)))
}

/// `GET /v2`.
pub fn root(ctx: &Ctx<'_>, _: &State) -> Reply {
    if ctx.request.path.ends_with('/') {
        return Err(Fault::not_found("The resource could not be found.").into());
    }
    Ok(Answer::text(302, "text/plain; charset=utf8", "").with("location", format!("{}/v2/", ctx.root)))
}

/// `GET /v2/images/{image_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Image>, Halt> {
    Ok(Success::new(view(ctx, state, find(ctx, state, ctx.param("image_id"))?)))
}

/// `POST /v2/images`. Each key is set as a patch would set it, in the order of the body.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Object) -> Result<Created<api::Image>, Halt> {
    let Some(project) = ctx.caller().project() else {
        return Err(Fault::forbidden("You are not permitted to create images without a project.").into());
    };

    let id = match Fields(&body).text("id", 36..=36)? {
        None => ctx.new_uuid(),
        // The id may be that of a deleted image, or of another Glance's file in the same pool.
        Some(_) if !ctx.caller().is_admin() => {
            return Err(Fault::forbidden("Only an administrator may choose the id of an image.").into());
        }
        Some(id) if is_uuid(id) => id.to_owned(),
        Some(id) => return Err(Fault::bad_request(format!("'{id}' is no id of an image")).into()),
    };

    if state.image.images.get(&id).is_some() {
        return Err(Fault::conflict(format!("Image ID {id} already exists!")).into());
    }
    if Fields(&body).get("id").is_some() {
        check_no_file(ctx, state, &id)?;
    }

    let now = Timestamp::from(ctx.now);
    let mut image = Image {
        id,
        owner: project.to_owned(),
        name: None,
        status: Status::Queued,
        visibility: Visibility::Shared,
        disk_format: None,
        container_format: None,
        protected: false,
        hidden: false,
        min_disk: 0,
        min_ram: 0,
        tags: BTreeSet::new(),
        properties: Map::new(),
        content: None,
        writer: None,
        import: None,
        why: None,
        since: now,
        created: now,
        updated: now,
    };

    for (key, value) in body.iter().filter(|(k, _)| *k != "id") {
        patch::set(ctx, &mut image, key, value)?;
    }

    limits::check(state, &image.owner, &[Resource::Count])?;
    let methods: Vec<_> = imports::methods(ctx).into_iter().map(|method| method.as_str()).collect();
    let answer = Created::new(view(ctx, state, &image))
        .at(format!("{}/v2/images/{}", ctx.root, image.id))
        .with("openstack-image-import-methods", methods.join(","));
    state.image.images.put(image);
    Ok(answer)
}

/// An upload would replace an RBD image that has this id as its name, and a deletion would remove it.
fn check_no_file(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<(), Halt> {
    let pool = state.storage().images.pool.clone();
    match ctx.work(Work::Inventory { pool, only: Some(id.to_owned()) })? {
        WorkResult::Inventory(Ok(found)) if found.is_empty() => Ok(()),
        WorkResult::Inventory(Ok(_)) => {
            Err(Fault::conflict(format!("RBD image {id} already exists.")).into())
        }
        _ => Err(Fault::busy("The pool of images cannot be read.").into()),
    }
}

fn is_uuid(id: &str) -> bool {
    let dashes = [8, 13, 18, 23];
    id.len() == 36
        && id
            .bytes()
            .enumerate()
            .all(|(i, b)| if dashes.contains(&i) { b == b'-' } else { b.is_ascii_hexdigit() })
}

/// `DELETE /v2/images/{image_id}`. Volumes and servers that were made of it keep what they have.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("image_id");
    let lost = |_| Fault::not_found(format!("Failed to find image {id} to delete"));
    let mut image = find(ctx, state, id).map_err(lost)?.to_change(ctx, rule::DELETE_IMAGE)?;
    if image.protected {
        return Err(Fault::forbidden(format!("Image {id} is protected and cannot be deleted.")).into());
    }

    if let Some(Writer::Copy { volume }) = &image.writer {
        volume_status::copied(&mut state.volume, ctx.now.into(), volume, None);
    }

    // The deletion cleans up after a copy at its source.
    image.writer.take_if(|writer| !matches!(writer, Writer::Copy { .. } | Writer::Disk { .. }));

    (image.status, image.since) = (Status::Deleted, ctx.now.into());
    state.image.images.put(image);
    of_servers::delete_snapshots(state, ctx.now.into(), id);
    Ok(NoContent::EMPTY)
}

fn change_status(ctx: &Ctx<'_>, state: &mut State, rule: Rule, to: Status) -> Result<NoContent, Halt> {
    let mut image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule)?;
    if !image.has_file() {
        let message =
            format!("Not allowed to change an image that is {} to {}.", image.status.word(), to.word());
        return Err(Fault::forbidden(message).into());
    }

    (image.status, image.updated) = (to, ctx.now.into());
    state.image.images.put(image);
    Ok(NoContent::EMPTY)
}

/// `POST /v2/images/{image_id}/actions/deactivate`.
pub fn deactivate(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    change_status(ctx, state, rule::DEACTIVATE, Status::Deactivated)
}

/// `POST /v2/images/{image_id}/actions/reactivate`.
pub fn reactivate(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    change_status(ctx, state, rule::REACTIVATE, Status::Active)
}

/// `GET /v2/images`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Images>, Halt> {
    let r = ctx.request;
    let visibility = match r.query("visibility").filter(|v| v != "all") {
        None => None,
        Some(v) => {
            let wrong = || Fault::bad_request(format!("Invalid visibility value: {v}"));
            Some(Visibility::parse(&v).ok_or_else(wrong)?)
        }
    };

    let consent = match r.query("member_status").as_deref() {
        None => Some(MemberStatus::Accepted),
        Some("all") => None,
        Some(s) => {
            let wrong = || Fault::bad_request(format!("Invalid status: {s}"));
            Some(MemberStatus::parse(s).ok_or_else(wrong)?)
        }
    };

    let hidden = r.switch("os_hidden")?;
    let matches = filters::parse(r)?;

    // Others' community images are listed only on demand.
    let wants_community = r.query("visibility").is_some();
    let is_listed = |i: &Image| {
        let shares = || membership(ctx, state, i).is_some_and(|m| consent.is_none_or(|c| m.status == c));
        let sees = is_owner(ctx, i)
            || match i.visibility {
                Visibility::Public => true,
                Visibility::Community => wants_community,
                Visibility::Shared => ctx.caller().is_admin() || shares(),
                Visibility::Private => ctx.caller().is_admin(),
            };

        i.status != Status::Deleted
            && i.hidden == hidden
            && sees
            && visibility.is_none_or(|v| i.visibility == v)
    };

    let all = list::Candidates::Ranked(state.image.images.select([ImagesBy::All]));
    let marker = r.query("marker").and_then(|id| find(ctx, state, &id).ok());
    let max = if r.query("limit").is_some_and(|l| !l.is_empty()) { PAGE_MAX } else { PAGE };
    let Some(Cut { items, .. }) = list::page(r, &all, |i| is_listed(i) && matches(i), marker, max)? else {
        let marker = r.query("marker").unwrap_or_default();
        return Err(Fault::bad_request(format!("No image found with ID {marker}")).into());
    };

    // (Links begin at the service's root, which clients put before them.)
    let from_root = |path: &str| path.strip_prefix(PREFIX).unwrap_or(path).to_owned();
    // As in Glance, each full page has a next one, also the last.
    let is_full = items.len() == Paging::of(r, max)?.limit;
    let next = items.last().filter(|_| is_full).map(|last| from_root(&r.next_page(&last.id)));
    let query = r.query.split('&').filter(|pair| !pair.starts_with("marker=")).collect::<Vec<_>>().join("&");
    let query = if query.is_empty() { query } else { format!("?{query}") };

    Ok(Success::new(Images {
        images: items.into_iter().map(|image| view(ctx, state, image)).collect(),
        next,
        first: format!("{}{query}", from_root(&r.path)),
        schema: "/v2/schemas/images".to_owned(),
    }))
}
