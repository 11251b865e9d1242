//! Imports: a staged file begins to count, or the cloud downloads one ([`crate::ImageJob::Download`]).

use crate::data;
use crate::limits::{self, Resource};
use crate::policy as rule;
use crate::visibility::find;
use cloud_api::image::imports::{
    Catalog, CatalogImage, ImportImage, ImportInfo, ImportMethod, ImportMethods, Task, TaskInput, TaskMethod,
    TaskRequest, TaskStatus, Tasks,
};
use cloud_api::{Accepted, Success};
use cloud_state::identity::AssignmentTarget;
use cloud_state::image::{Checksum, Image, ImagesBy, Import, Status, Writer};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;

/// Downloads of one project that run or wait.
const DOWNLOADS_MAX: usize = 128;

/// The methods that are switched on.
pub fn methods(ctx: &Ctx<'_>) -> Vec<ImportMethod> {
    let download = ctx.local.options.images.allows_downloads().then_some(ImportMethod::Download);
    [ImportMethod::Staged].into_iter().chain(download).collect()
}

/// `GET /v2/info/import`.
pub fn info(ctx: &Ctx<'_>, _: &State) -> Result<Success<ImportInfo>, Halt> {
    let description = "Import methods available.".into();
    let value_type = "array".into();
    Ok(Success::new(ImportInfo { methods: ImportMethods { description, value_type, value: methods(ctx) } }))
}

/// `GET /v2/info/catalog`.
pub fn catalog(ctx: &Ctx<'_>, _: &State) -> Result<Success<Catalog>, Halt> {
    let options = &ctx.local.options.images;
    let images = options.catalog().into_iter().map(|image| CatalogImage {
        checksum: image.checksum.as_str().to_owned(),
        id: image.id,
        name: image.name,
        uri: image.uri,
    });
    Ok(Success::new(Catalog { allows_downloads: options.allows_downloads(), images: images.collect() }))
}

fn parse_checksum(ctx: &Ctx<'_>, state: &State, method: ImportMethod, text: &str) -> Result<Checksum, Fault> {
    if method != ImportMethod::Download {
        return Err(Fault::bad_request("Only the import method web-download takes a checksum."));
    }
    state.check_level(CloudLevel::V5, "a download's checksum")?;

    let refuse = |why: &str| Fault::bad_request(format!("The checksum is refused: {why}."));
    let checksum = Checksum::parse(text).map_err(refuse)?;
    ctx.local.options.images.check_list(&checksum).map_err(|why| refuse(&why))?;
    Ok(checksum)
}

fn begin_download(
    ctx: &Ctx<'_>,
    state: &State,
    image: &mut Image,
    uri: Option<String>,
) -> Result<String, Fault> {
    let options = &ctx.local.options.images;
    if !options.allows_downloads() {
        return Err(Fault::bad_request(
            "The import method web-download is off: the operator allows no source.",
        ));
    }

    let uri = uri.ok_or_else(|| Fault::bad_request("The import method web-download needs a 'uri'."))?;
    let url = options
        .source(None, &uri)
        .map_err(|why| Fault::bad_request(format!("URI for web-download does not pass filtering: {why}.")))?;
    state.check_level(CloudLevel::V2, "web-download")?;
    data::admit(state, image, Status::Importing)?;

    if state.image.images.totals(ImagesBy::Importing(&image.owner)).count >= DOWNLOADS_MAX {
        let message = format!("This project has {DOWNLOADS_MAX} downloads that run or wait.");
        return Err(Fault::new(429, message).with("retry-after", "5"));
    }

    image.writer = Some(Writer::Download { uri: url.to_string() });
    (image.status, image.why, image.since) = (Status::Importing, None, ctx.now.into());
    Ok(uri)
}

/// `POST /v2/images/{image_id}/import`.
pub fn import(ctx: &Ctx<'_>, state: &mut State, body: ImportImage) -> Result<Accepted, Halt> {
    let mut image = find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::UPLOAD_IMAGE)?;
    let now = ctx.now.into();
    if !body.stores.is_empty() {
        return Err(Fault::conflict("Multi backend is not supported at this site.").into());
    }

    let uri = match body.method.name {
        ImportMethod::Download => Some(begin_download(ctx, state, &mut image, body.method.uri)?),
        ImportMethod::Staged if image.status != Status::Uploading || image.writer.is_some() => {
            let message = "Only images with status 'uploading' and a staged file can be imported.";
            return Err(Fault::conflict(message).into());
        }
        // The file is in its place already.
        ImportMethod::Staged => {
            limits::check(state, &image.owner, &[Resource::Size])?;
            image.status = Status::Active;
            None
        }
    };

    let checksum = body.method.checksum.map(|text| parse_checksum(ctx, state, body.method.name, &text));
    let checksum = checksum.transpose()?;

    image.import = (state.level() >= CloudLevel::V2).then(|| Import {
        id: ctx.new_uuid(),
        ended: uri.is_none().then_some(now),
        uri,
        checksum,
        user: ctx.caller().token.user.clone(),
        request: ctx.request.id.clone(),
        failure: None,
        created: now,
    });

    image.updated = now;
    state.image.images.put(image);
    Ok(Accepted::EMPTY)
}

/// `GET /v2/images/{image_id}/tasks`: the last import.
pub fn tasks(ctx: &Ctx<'_>, state: &State) -> Result<Success<Tasks>, Halt> {
    let Image { id, owner, import, why, .. } =
        find(ctx, state, ctx.param("image_id"))?.to_change(ctx, rule::GET_TASKS)?;

    // An administrator or a former owner may have made it, with a source that is not this project's to know.
    let project = AssignmentTarget::Project(owner.clone());
    let is_own = |import: &Import| !state.identity.roles_at(&import.user, &project).is_empty();
    let import = import.filter(|import| ctx.caller().is_admin() || is_own(import));

    let task = import.map(|import| {
        let (status, message) = match (import.ended, import.failure) {
            (None, _) => (TaskStatus::Processing, why),
            (Some(_), None) => (TaskStatus::Success, None),
            (Some(_), failure) => (TaskStatus::Failure, failure),
        };

        let name = if import.uri.is_some() { ImportMethod::Download } else { ImportMethod::Staged };
        let checksum = import.checksum.map(|checksum| checksum.as_str().to_owned());
        let import_req = TaskRequest { method: TaskMethod { name, uri: import.uri, checksum } };
        Task {
            id: import.id,
            task_type: "api_image_import".into(),
            status,
            owner,
            image_id: id.clone(),
            user_id: import.user,
            request_id: import.request,
            input: TaskInput { image_id: id, import_req },
            result: (),
            message: message.unwrap_or_default(),
            expires_at: (),
            created_at: import.created.utime(),
            updated_at: import.ended.unwrap_or(import.created).utime(),
        }
    });
    Ok(Success::new(Tasks { tasks: task.into_iter().collect() }))
}
