//! Transfers of an image's file. A file has many GiB, so its bytes go past this machine, from the socket into
//! RBD or back. Here it is decided who may send or read one, before the first byte; the program gets a
//! [`Flow`] with the answer, and has to complete it.
//!
//! An upload begins with a ticket, new for each. Whoever has it may say how the upload ended
//! ([`Flow::ended`]): the user's token may have ended meanwhile. The program keeps the image open in RBD
//! until that is committed, so everybody can see whether the upload still goes on
//! ([`crate::ImageJob::Watch`]).

use crate::limits::{self, Resource};
use crate::policy as rule;
use crate::visibility::find;
use cloud_api::{Minor, NoContent};
use cloud_route::{Input, Refusal};
use cloud_state::image::{Content, Flow, Image, ImagesBy, PREFIX, Status, Writer};
use cloud_state::service::{self, Signature};
use cloud_state::{Ctx, Halt, Owned, Reply, State, ToChange};
use http_core::{Answer, Fault, Fields, Method, Request, requested_range};
use levels::CloudLevel;

/// True when the body of a request is a file: it must not be read before the request was answered.
pub fn takes_bytes(request: &Request) -> bool {
    let path = match request.path.strip_prefix(PREFIX) {
        Some(path) => path,
        None if request.port_of == "image" => &request.path,
        None => return false,
    };
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    request.method == Method::Put && matches!(parts[..], ["v2", "images", _, "file" | "stage"])
}

/// Refuses a file for an image that is not ready for one, or whose project is at a limit.
pub fn admit(state: &State, image: &Image, status: Status) -> Result<(), Fault> {
    if image.status != Status::Queued {
        let from = image.status.word();
        let to = status.word();
        return Err(Fault::conflict(format!("Image status transition from {from} to {to} is not allowed")));
    }
    if image.disk_format.is_none() || image.container_format.is_none() {
        let message = "Properties disk_format, container_format must be set prior to saving data.";
        return Err(Fault::bad_request(message));
    }

    let space = if status == Status::Uploading { Resource::Staged } else { Resource::Size };
    limits::check(state, &image.owner, &[Resource::Uploading, space])
}

fn begin(ctx: &Ctx<'_>, state: &mut State, status: Status) -> Result<NoContent, Halt> {
    let mut image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::UPLOAD_IMAGE)?;
    let kind = ctx.request.header("content-type").unwrap_or_default();
    if kind != "application/octet-stream" {
        return Err(Fault::new(
            415,
            format!("The request media type {kind} is not supported by this server."),
        )
        .into());
    }

    if ctx.request.header("content-range").is_some() {
        return Err(Fault::bad_request("A file is uploaded whole: Content-Range is not supported.").into());
    }

    admit(state, &image, status)?;
    let ticket = ctx.new_id() + &ctx.new_id();
    ctx.flow.set(Some(Flow::Store {
        image: image.id.clone(),
        format: image.file_format().to_owned(),
        stores_mismatch: !ctx.local.options.images.require_image_format_match
            && state.level() >= CloudLevel::V2,
        ticket: ticket.clone(),
        project: ctx.caller().project().unwrap_or_default().to_owned(),
    }));

    image.writer = Some(Writer::Client { ticket });
    image.status = status;
    image.content = None;
    image.why = None;
    image.since = ctx.now.into();
    image.updated = ctx.now.into();
    state.image.images.put(image);
    Ok(NoContent::EMPTY)
}

/// A body that is a file. It only describes the route, since the bytes never reach a handler.
pub struct File;

impl Input for File {
    fn read(_: &Ctx<'_>, _: Refusal) -> Result<File, Fault> {
        Ok(File)
    }

    fn describe(_: Minor, signature: &mut Signature) {
        signature.request = Some(service::Content::bytes());
    }
}

/// `PUT /v2/images/{image_id}/file`.
pub fn upload(ctx: &Ctx<'_>, state: &mut State, _: File) -> Result<NoContent, Halt> {
    begin(ctx, state, Status::Saving)
}

/// `PUT /v2/images/{image_id}/stage`: a file that waits for its import.
pub fn stage(ctx: &Ctx<'_>, state: &mut State, _: File) -> Result<NoContent, Halt> {
    begin(ctx, state, Status::Uploading)
}

/// `PUT /v2/uploads`: the end of an upload. Only the program itself asks this.
pub fn uploaded(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::whole(ctx.request)?;
    let f = Fields(&body);
    let ticket = ImagesBy::Ticket(f.need_text("ticket", 1..=100)?);
    let Some(mut image) = state.image.images.by(ticket).next().map(Owned::for_cloud) else {
        return Err(Fault::new(410, "The image was deleted, or its upload was given up.").into());
    };
    image.writer = None;

    match body.get("content").cloned().map(serde_json::from_value::<Content>) {
        Some(Ok(content)) => {
            if content.refusal.is_some() {
                state.check_level(CloudLevel::V2, "files that are not what they claim")?;
            }
            image.content = Some(content);
            if image.status == Status::Saving {
                image.status = Status::Active;
            }
        }
        Some(Err(_)) => return Err(Fault::bad_request("'content' is no content of a file").into()),
        None => {
            image.status = Status::Queued;
            image.why = f.text("failed", 0..=10_000)?.map(str::to_owned);
        }
    }

    image.updated = ctx.now.into();
    state.image.images.put(image);
    Ok(Answer::empty(204))
}

/// `GET /v2/images/{image_id}/file`.
pub fn download(ctx: &Ctx<'_>, state: &State) -> Reply {
    let image = find(ctx, state, ctx.param("image_id"))?;
    if image.status == Status::Deactivated && !ctx.caller().is_admin() {
        let message = "The requested image has been deactivated. Image data download is forbidden.";
        return Err(Fault::forbidden(message).into());
    }

    let Some(content) = image.content.as_ref().filter(|_| image.has_file()) else {
        return Ok(Answer::empty(204));
    };
    let size = content.size;
    let md5 = Some(&content.checksum).filter(|sum| !sum.is_empty());

    // An image's file never changes, so without a checksum its id identifies the bytes.
    let etag = format!("\"{}\"", md5.unwrap_or(&image.id));
    let range = requested_range(ctx.request, size, &etag)?;
    let answer = match &range {
        None => Answer::empty(200),
        Some(r) => {
            Answer::empty(206).with("content-range", format!("bytes {}-{}/{size}", r.start, r.end - 1))
        }
    };

    let mut answer = answer
        .with("content-type", "application/octet-stream")
        .with("accept-ranges", "bytes")
        .with("etag", etag);

    // As in Glance, the checksum is that of the whole file, also for a range.
    if let Some(md5) = md5 {
        answer = answer.with("content-md5", md5.clone());
    }

    let project = ctx.caller().project().unwrap_or_default().to_owned();
    ctx.flow.set(Some(Flow::Send { image: image.id.clone(), range: range.unwrap_or(0..size), project }));
    Ok(answer)
}

/// `GET /v2/info/stores`.
pub fn stores(_: &Ctx<'_>, _: &State) -> Reply {
    Err(Fault::not_found("Multi backend is not supported at this site.").into())
}
