//! The action `os-volume_upload_image`: a volume's content becomes an image.

use crate::common::invalid;
use crate::{encryption, policy as rule, writers};
use cloud_api::Accepted;
use cloud_api::volume::actions::{TypeRow, Upload, UploadImage, UploadResponse};
use cloud_image::{Copied, Visibility, Writer};
use cloud_state::volume::{Metadata, Status, Volume, VolumeType};
use cloud_state::{Ctx, Halt, State, Timestamp};
use http_core::Fault;

/// These keys of a volume's image metadata describe the image that it began with, and not the new one.
const OF_FILE: &[&str] =
    &["image_id", "image_name", "checksum", "container_format", "disk_format", "min_disk", "min_ram", "size"];

fn type_row(ctx: &Ctx<'_>, t: &VolumeType) -> TypeRow {
    let shows_specs = rule::TYPES_EXTRA_SPECS_READ_SENSITIVE.allows(ctx);
    TypeRow {
        id: t.id.as_str().into(),
        name: t.name.clone(),
        description: t.description.clone(),
        is_public: t.is_public,
        extra_specs: if shows_specs { t.specs.clone() } else { Metadata::new() },
        qos_specs_id: t.qos.clone(),
        created_at: t.created.micros(),
        updated_at: (),
        deleted_at: (),
        deleted: false,
    }
}

pub fn action(
    ctx: &Ctx<'_>,
    state: &mut State,
    v: Volume,
    body: UploadImage,
) -> Result<Accepted<UploadResponse>, Halt> {
    encryption::need_plain(&v, "become an image, which would hold its data in the clear")?;
    let force = body.force?.unwrap_or(false);
    let is_free = v.status == Status::Available || force && v.status == Status::InUse;
    if !is_free {
        let message = format!(
            "Invalid volume: Volume {} status must be available or in-use with force to upload, but it is {}.",
            v.id,
            v.status.word()
        );
        return Err(Fault::bad_request(message).into());
    }
    writers::check_settled(&v)?;

    let is_raw = body.disk_format?.is_none_or(|format| format == "raw");
    if !is_raw || body.container_format?.is_some_and(|format| format != "bare") {
        return Err(Fault::absent("images of volumes in other formats than raw in bare").into());
    }

    let visibility = match body.visibility?.filter(|_| ctx.is_from(1)) {
        None if ctx.is_from(1) => Visibility::Private,
        // Cinder names none, so the image gets Glance's default.
        None => Visibility::Shared,
        Some(name) => {
            Visibility::parse(&name).ok_or_else(|| invalid(format!("no such visibility: {name}")))?
        }
    };
    let name = body.image_name?;
    let protected = body.protected?.unwrap_or(false);
    let kept = v.image_metadata.iter().filter(|(key, _)| !OF_FILE.contains(&key.as_str()));

    let copied = Copied {
        of: Writer::Copy { volume: v.id.clone() },
        name: name.clone(),
        visibility,
        protected,
        min_disk: v.size,
        min_ram: v.image_metadata.get("min_ram").and_then(|mib| mib.parse().ok()).unwrap_or(0),
        properties: kept.map(|(key, value)| (key.clone(), value.as_str().into())).collect(),
    };
    let image = cloud_image::begin_copy(ctx, state, copied)?;

    let now = Timestamp::from(ctx.now);
    let upload = Upload {
        id: v.id.as_str().into(),
        updated_at: now.micros(),
        status: Status::Uploading.word().to_owned(),
        display_description: v.description.clone(),
        size_gib: v.size,
        volume_type: state.volume.types.get(&v.volume_type_id).map(|t| type_row(ctx, t)),
        image_id: image.id,
        container_format: "bare".to_owned(),
        disk_format: "raw".to_owned(),
        image_name: name,
        protected,
        visibility: visibility.word().to_owned(),
    };

    state.volume.save(Volume { status: Status::Uploading, updated: Some(now), ..v });
    Ok(Accepted::new(UploadResponse { upload }))
}
