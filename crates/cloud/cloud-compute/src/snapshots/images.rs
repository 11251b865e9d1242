//! Images of a server: `createImage`, `createBackup` with its rotation, and the image of a shelved server.
//!
//! A root disk of its own is copied. A server that starts from a volume gets a snapshot of each volume, and
//! an empty image that lists them. `image_volumes` makes volumes of that list again.

use super::{frozen_image_steps, guest_state};
use crate::actions::action_steps::{begin, check, root};
use crate::guests::guest;
use crate::{common, hardware, other_services};
use cloud_api::Accepted;
use cloud_api::compute::actions::{CreateBackup, CreateImage, CreateImageResponse};
use cloud_image::{Writer, of_servers};
use cloud_state::compute::{GuestRecord, ImageProperties, Plug, Server, Source, Step, TaskState, VmState};
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, State};
use levels::CloudLevel;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const STATES: &[VmState] = &[VmState::Active, VmState::Stopped, VmState::Paused, VmState::Suspended];

type Response = Result<Accepted<Option<CreateImageResponse>>, Halt>;

/// Takes a snapshot of each volume. Gives their ids, and the properties that list them.
fn snapshot_volumes(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: &Server,
    name: &str,
) -> Result<(Vec<String>, ImageProperties), Halt> {
    state.check_level(CloudLevel::V2, "an image of a server that starts from a volume")?;
    let mut snapshots = Vec::new();
    let mut mappings = Vec::new();
    let mut boot_indexes = 0..;
    for (n, d) in s.disks.iter().enumerate().filter(|(_, d)| !matches!(d.plug, Plug::Leaving(_))) {
        let Source::Volume { volume, dies, .. } = &d.source else { continue };
        let snapshot =
            other_services::snapshot_volume(ctx, state, volume, format!("snapshot for {name:.240}"))?;
        let drive = hardware::drive(s, d);
        mappings.push(json!({
            "source_type": "snapshot", "destination_type": "volume", "snapshot_id": snapshot.id,
            "volume_id": null, "image_id": null, "volume_size": snapshot.size, "volume_type": null,
            "boot_index": if n == 0 || drive.bootable { boot_indexes.next() } else { None },
            "delete_on_termination": dies, "device_name": format!("/dev/{}", d.target),
            "device_type": if drive.cdrom { "cdrom" } else { "disk" }, "disk_bus": drive.bus,
            "guest_format": null, "no_device": null, "tag": d.tag,
        }));
        snapshots.push(snapshot.id);
    }

    let mut image = other_services::volume_properties(state, s.volumes().next().unwrap_or_default());
    image.properties.extend([
        (of_servers::MAPPING.to_owned(), Value::from(mappings).to_string()),
        (of_servers::MAPPING_IS_V2.to_owned(), "True".to_owned()),
        ("root_device_name".to_owned(), format!("/dev/{}", s.disks[0].target)),
    ]);
    Ok((snapshots, image))
}

/// Begins an image of a server, and gives its id.
fn begin_image(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: &Server,
    name: &str,
    image_type: &str,
    mut metadata: BTreeMap<String, String>,
) -> Result<String, Halt> {
    let (writer, mut image) = match root(s) {
        Some(disk) => {
            let image = guest::image(state, s).unwrap_or_default();
            let min_disk_gib = image.min_disk_gib.max(s.size.disk_gib);
            (Writer::Disk { disk }, ImageProperties { min_disk_gib, ..image })
        }
        None => {
            metadata.remove(of_servers::MAPPING);
            let (snapshots, image) = snapshot_volumes(ctx, state, s, name)?;
            (Writer::Snapshots { snapshots }, image)
        }
    };

    let own = [
        ("instance_uuid", s.id.as_str()),
        ("user_id", ctx.caller().token.user.as_str()),
        ("base_image_ref", s.image.as_deref().unwrap_or_default()),
    ];

    // As in Nova, the request may name another type.
    image.properties.insert("image_type".to_owned(), image_type.to_owned());
    image.properties.extend(own.map(|(key, value)| (key.to_owned(), value.to_owned())));
    image.properties.extend(metadata);

    let id = other_services::new_image(ctx, state, writer, name, image)?;
    guest_state::save_for_image(state, s, &id);
    Ok(id)
}

fn respond(ctx: &Ctx<'_>, image: String) -> Response {
    if ctx.is_from(45) {
        return Ok(Accepted::new(Some(CreateImageResponse { image_id: image })));
    }
    Ok(Accepted::new(None).at(common::bookmark(ctx, "images", &image).href))
}

/// `createImage`.
pub fn create_image(ctx: &Ctx<'_>, state: &mut State, s: Server, args: CreateImage) -> Response {
    check(&s, "createImage", STATES)?;
    frozen_image_steps::check(state, &s)?;
    let image = begin_image(ctx, state, &s, &args.name, "snapshot", args.metadata)?;
    let task_state = if root(&s).is_some() { TaskState::ImageUploading } else { TaskState::ImageSnapshot };
    let then = Some(s.vm_state);
    let steps =
        frozen_image_steps::steps(state, &s, &image).into_iter().map(|step| (task_state, step)).collect();
    begin(ctx, state, s, "createImage", steps, then);
    respond(ctx, image)
}

/// `createBackup`. Older backups go only when the new one is complete.
pub fn create_backup(ctx: &Ctx<'_>, state: &mut State, s: Server, args: CreateBackup) -> Response {
    let CreateBackup { name, backup_type, rotation, mut metadata } = args;
    check(&s, "createBackup", STATES)?;
    state.check_level(CloudLevel::V2, "a backup of a server")?;
    frozen_image_steps::check(state, &s)?;

    // The rotation finds its images by these.
    metadata.retain(|key, _| key != "image_type" && key != "instance_uuid");
    metadata.insert("backup_type".to_owned(), backup_type.clone());

    let image = begin_image(ctx, state, &s, &name, "backup", metadata)?;
    let project = ctx.caller().project().unwrap_or_default().to_owned();
    let mut steps = frozen_image_steps::steps(state, &s, &image);
    steps.push(Step::Rotate { project, backup_type, keep: rotation });

    let steps = steps.into_iter().map(|step| (TaskState::ImageBackup, step)).collect();
    let then = Some(s.vm_state);
    begin(ctx, state, s, "createBackup", steps, then);
    respond(ctx, image)
}

/// The step that makes the image of a server that is being shelved, if it gets one.
pub fn shelved_image(ctx: &Ctx<'_>, state: &mut State, s: &Server) -> Result<Option<Step>, Halt> {
    if root(s).is_none() || state.level() < GuestRecord::SINCE || ctx.caller().project().is_none() {
        return Ok(None);
    }

    other_services::delete_shelved_image(state, ctx.now.into(), s);
    let image = begin_image(ctx, state, s, &format!("{:.247}-shelved", s.name), "snapshot", BTreeMap::new())?;
    let record = GuestRecord { shelved_image: Some(image.clone()), ..state.compute.guest_record(&s.id) };
    state.compute.guests.put(record);
    Ok(Some(Step::Image(image)))
}
