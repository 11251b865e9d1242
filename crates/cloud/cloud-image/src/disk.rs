//! For other services: disks made of images, and images of disks.

use crate::limits::{self, Resource};
use crate::policy as rule;
use crate::visibility::find;
use cloud_state::image::{Image, Status, Visibility, Writer};
use cloud_state::{Ctx, Owned, State};
use http_core::Fault;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// An image as the beginning of a disk.
#[derive(Clone, Debug)]
pub struct DiskSource {
    /// Bytes of the disk in it.
    pub bytes: u64,
    /// GiB that a disk made of it must have.
    pub min_disk: u64,
    /// Facts that a volume keeps of it.
    pub metadata: BTreeMap<String, String>,
}

/// The format of an image's file, unless the file is the disk itself, byte for byte. The record says it: a
/// guest can write any header into a disk that becomes an image.
pub fn packing(state: &State, id: &str) -> Option<String> {
    let image = state.image.images.get(id)?;
    // `disk` refuses such an image. Should a record name one all the same, no reader knows this format.
    let format = if image.refusal().is_some() { "mismatched" } else { image.file_format() };
    (!matches!(format, "raw" | "iso")).then(|| format.to_owned())
}

/// An image that a disk can be made of.
pub fn disk(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<DiskSource, Fault> {
    let refused = |_| Fault::bad_request("Invalid image identifier or unable to access requested image.");
    let image = find(ctx, state, id).map_err(refused)?;
    let Some(content) = image.content.as_ref().filter(|_| image.status == Status::Active) else {
        return Err(Fault::bad_request(format!("Invalid input received: Image {id} is not active.")));
    };

    if content.size == 0
        && let Some(snapshot) = image.snapshots().first()
    {
        let message =
            format!("Image {id} holds no disk. It stands for volume snapshots, first of all {snapshot}.");
        return Err(Fault::bad_request(message));
    }

    if let Some(why) = image.refusal() {
        return Err(Fault::bad_request(format!("No disk can be made of image {id}: {why}")));
    }

    let format = image.disk_format.as_deref().unwrap_or_default();
    if image.is_archive() {
        let message =
            format!("Image {id} is an archive. Upload the disk in it, with the container format bare.");
        return Err(Fault::bad_request(message));
    }

    let text = |t: &Option<String>| t.clone().unwrap_or_default();
    let mut metadata: BTreeMap<String, String> =
        image.properties.iter().filter_map(|(k, v)| Some((k.clone(), v.as_str()?.to_owned()))).collect();
    metadata.extend([
        ("image_id".to_owned(), image.id.clone()),
        ("image_name".to_owned(), text(&image.name)),
        ("checksum".to_owned(), content.checksum.clone()),
        ("container_format".to_owned(), text(&image.container_format)),
        ("disk_format".to_owned(), format.to_owned()),
        ("min_disk".to_owned(), image.min_disk.to_string()),
        ("min_ram".to_owned(), image.min_ram.to_string()),
        ("size".to_owned(), content.size.to_string()),
    ]);

    Ok(DiskSource { bytes: content.virtual_size, min_disk: image.min_disk, metadata })
}

/// An image that becomes a copy of a volume, or of a server's disk.
pub struct Copied {
    /// Its source.
    pub of: Writer,
    pub name: String,
    /// Who may see it.
    pub visibility: Visibility,
    /// It cannot be deleted.
    pub protected: bool,
    /// GiB.
    pub min_disk: u64,
    /// MiB.
    pub min_ram: u64,
    /// Its free-form properties.
    pub properties: Map<String, Value>,
}

/// Whether a copy is complete; or why it never will be.
pub fn is_copied(state: &State, id: &str) -> Result<bool, String> {
    match state.image.images.get(id) {
        Some(image) if image.status == Status::Saving => Ok(false),
        Some(image) if !matches!(image.status, Status::Queued | Status::Deleted) => Ok(true),
        image => Err(image.and_then(|i| i.why.clone()).unwrap_or_else(|| format!("Image {id} is gone."))),
    }
}

/// Makes the record; the copy is made by its job. The volume's status is its service's business.
pub fn begin_copy(ctx: &Ctx<'_>, state: &mut State, from: Copied) -> Result<Image, Fault> {
    let owner = ctx.caller().project().map(str::to_owned);
    let owner =
        owner.ok_or_else(|| Fault::forbidden("An image belongs to a project; the token has none."))?;
    if from.visibility == Visibility::Public {
        rule::PUBLICIZE_IMAGE.check(ctx)?;
    }

    limits::check(state, &owner, &[Resource::Count, Resource::Uploading, Resource::Size])?;
    let now = ctx.now.into();
    let mut image = Image {
        id: ctx.new_uuid(),
        owner,
        name: Some(from.name),
        status: Status::Saving,
        visibility: from.visibility,
        disk_format: Some("raw".into()),
        container_format: Some("bare".into()),
        protected: from.protected,
        hidden: false,
        min_disk: from.min_disk,
        min_ram: from.min_ram,
        tags: BTreeSet::new(),
        properties: from.properties,
        content: None,
        writer: Some(from.of),
        import: None,
        why: None,
        since: now,
        created: now,
        updated: now,
    };

    state.image.images.put(image.duplicate());
    Ok(image)
}
