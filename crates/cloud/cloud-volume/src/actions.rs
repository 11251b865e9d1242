//! `POST /v3/{project_id}/volumes/{volume_id}/action`: the body's one key says what to do.

use crate::attachments::{check_free, check_kept, complete, connection, end, is_service, named_server};
use crate::common::{checked, flag, invalid, lost, number, refusal, whole};
use crate::quotas::{check, check_size};
use crate::{
    encryption, exports, find, manage, move_status, policy as rule, reimage, reset, retype, volumes, writers,
};
use cloud_image as image;
use cloud_route::Act;
use cloud_state::holders::Action;
use cloud_state::rights::Rule;
use cloud_state::volume::status::settle;
use cloud_state::volume::{
    Attachment, AttachmentStatus, AttachmentsBy, CopyStatus, SnapshotsBy, Status, Task, Volume,
};
use cloud_state::{Ctx, Owned, Reply, State, ToChange};
use http_core::{Answer, Fault, Fields};
use serde_json::{Map, Value, json};

/// The actions that a volume takes while it moves to another pool.
const WHILE_MOVING: [&str; 6] = [
    "os-set_bootable",
    "os-set_image_metadata",
    "os-unset_image_metadata",
    "os-show_image_metadata",
    "os-reset_status",
    "os-force_delete",
];

fn rule_of(action: &str) -> Option<Rule> {
    Some(match action {
        "os-extend" => rule::VOLUME_EXTEND,
        "os-reserve" => rule::VOLUME_ACTIONS_RESERVE,
        "os-unreserve" => rule::VOLUME_ACTIONS_UNRESERVE,
        "os-begin_detaching" => rule::VOLUME_ACTIONS_BEGIN_DETACHING,
        "os-roll_detaching" => rule::VOLUME_ACTIONS_ROLL_DETACHING,
        "os-attach" => rule::VOLUME_ACTIONS_ATTACH,
        "os-detach" => rule::VOLUME_ACTIONS_DETACH,
        "os-initialize_connection" => rule::VOLUME_ACTIONS_INITIALIZE_CONNECTION,
        "os-terminate_connection" => rule::VOLUME_ACTIONS_TERMINATE_CONNECTION,
        "os-set_bootable" => rule::VOLUME_UPDATE,
        "os-update_readonly_flag" => rule::VOLUME_UPDATE_READONLY_FLAG,
        "os-set_image_metadata" => rule::VOLUME_IMAGE_METADATA_SET,
        "os-unset_image_metadata" => rule::VOLUME_IMAGE_METADATA_REMOVE,
        "os-show_image_metadata" => rule::VOLUME_IMAGE_METADATA_SHOW,
        "os-retype" => rule::VOLUME_RETYPE,
        "os-volume_upload_image" => rule::VOLUME_ACTIONS_UPLOAD_IMAGE,
        "revert" => rule::VOLUME_REVERT_TO_SNAPSHOT,
        "os-reimage" => rule::VOLUME_REIMAGE,
        "os-force_detach" => rule::VOLUME_ADMIN_ACTIONS_FORCE_DETACH,
        "os-force_delete" => rule::VOLUME_ADMIN_ACTIONS_FORCE_DELETE,
        "os-reset_status" => rule::VOLUME_ADMIN_ACTIONS_RESET_STATUS,
        "os-migrate_volume" | "os-migrate_volume_completion" => rule::VOLUME_ADMIN_ACTIONS_MIGRATE_VOLUME,
        "os-unmanage" => rule::VOLUME_UNMANAGE,
        _ => return None,
    })
}

fn no_such_action(name: &str) -> Fault {
    Fault::bad_request(format!("There is no such action: {name:.50}"))
}

pub fn action(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let v = find::volume(ctx, state, ctx.param("volume_id"))?;
    let all = whole(ctx)?;
    let Some((name, value)) = all.iter().next().filter(|_| all.len() == 1) else {
        return Err(Fault::bad_request("The body must name one action").into());
    };

    let v = v.to_change(ctx, rule_of(name).ok_or_else(|| no_such_action(name))?)?;
    let none = Map::new();
    let f = Fields(value.as_object().unwrap_or(&none));

    // (These would change or hide an attachment that the compute service has.)
    let touches_bonds = match name.as_str() {
        "os-unreserve" | "os-begin_detaching" | "os-roll_detaching" | "os-terminate_connection" => true,
        "os-attach" => v.status == Status::Attaching && !v.multiattach,
        _ => false,
    };

    if touches_bonds {
        state
            .volume
            .attachments
            .by(AttachmentsBy::Volume(&v.id))
            .try_for_each(|a| check_kept(ctx, state, a))?;
    }

    if !WHILE_MOVING.contains(&name.as_str()) {
        move_status::check_idle(state, &v.id)?;
    }

    match name.as_str() {
        "os-extend" => extend(ctx, state, v, f),
        "os-reserve" => {
            if v.status != Status::Available && !(v.multiattach && v.status == Status::InUse) {
                let message = format!(
                    "Invalid volume: Volume status must be available to reserve, but the status is {}.",
                    v.status.word()
                );
                return Err(Fault::bad_request(message).into());
            }
            writers::check_settled(&v)?;
            status(ctx, state, v, Status::Attaching)
        }
        "os-unreserve" => {
            let is_reserved = v.status == Status::Attaching;
            done(ctx, state, Volume { status: if is_reserved { Status::Available } else { v.status }, ..v })
        }
        "os-begin_detaching" => {
            change_bonds(ctx, state, &v, AttachmentStatus::Attached, AttachmentStatus::Detaching)
        }
        "os-roll_detaching" => {
            change_bonds(ctx, state, &v, AttachmentStatus::Detaching, AttachmentStatus::Attached)
        }
        "os-attach" => attach(ctx, state, v, f),
        "os-detach" => detach(ctx, state, v, f),
        "os-force_detach" => {
            terminate_connection(state, &v, f)?;
            detach(ctx, state, v, f)
        }
        "os-initialize_connection" => initialize_connection(ctx, state, &v, f),
        "os-terminate_connection" => terminate_connection(state, &v, f),
        "os-set_bootable" => {
            let bootable = flag(f, "bootable")?.ok_or_else(|| invalid("'bootable' is missing"))?;
            done(ctx, state, Volume { bootable, ..v }).map(|_| Answer::empty(200))
        }
        "os-update_readonly_flag" => {
            let read_only = flag(f, "readonly")?.ok_or_else(|| invalid("'readonly' is missing"))?;
            need_status(&v, &[Status::Available], "update readonly flag")?;
            let mut v = v;
            v.own_metadata.insert("readonly".into(), if read_only { "True" } else { "False" }.into());
            done(ctx, state, v)
        }
        "os-set_image_metadata" | "os-unset_image_metadata" | "os-show_image_metadata" => {
            image_metadata(ctx, state, v, name, f)
        }
        "os-reset_status" => reset::reset_status(ctx, state, v, f),
        "os-force_delete" => {
            volumes::begin_delete(ctx.now.into(), state, v, false, true)?;
            Ok(Answer::empty(202))
        }
        "os-retype" => retype::retype(ctx, state, v, f),
        "os-volume_upload_image" => upload(ctx, state, v, f),
        "revert" if ctx.is_from(40) => revert(ctx, state, v, f),
        "os-migrate_volume" => retype::migrate(ctx, state, v, f),
        "os-unmanage" => manage::unmanage_volume(state, v),
        "os-reimage" if ctx.is_from(68) => {
            Act(reimage::action).run(ctx, state, v, (name, value.clone()), refusal)
        }
        "os-migrate_volume_completion" => Err(Fault::absent("this action of volumes").into()),
        _ => Err(no_such_action(name).into()),
    }
}

fn done(ctx: &Ctx<'_>, state: &mut State, v: Volume) -> Reply {
    state.volume.save(Volume { updated: Some(ctx.now.into()), ..v });
    Ok(Answer::empty(202))
}

fn status(ctx: &Ctx<'_>, state: &mut State, v: Volume, status: Status) -> Reply {
    done(ctx, state, Volume { status, ..v })
}

fn need_status(v: &Volume, allowed: &[Status], what: &str) -> Result<(), Fault> {
    if allowed.contains(&v.status) {
        return Ok(());
    }

    let allowed: Vec<&str> = allowed.iter().map(|s| s.word()).collect();
    Err(Fault::bad_request(format!(
        "Invalid volume: Volume {} status must be {} to {what}, but current status is {}.",
        v.id,
        allowed.join(" or "),
        v.status.word()
    )))
}

fn extend(ctx: &Ctx<'_>, state: &mut State, v: Volume, f: Fields<'_>) -> Reply {
    let message = || Fault::bad_request("Invalid input for field/attribute new_size. It is no number.");
    let size = number(f, "new_size")?.ok_or_else(message)?;

    // (A server notices its disk's growth from 3.42 on.)
    let allowed: &[Status] =
        if ctx.is_from(42) { &[Status::Available, Status::InUse] } else { &[Status::Available] };
    need_status(&v, allowed, "extend")?;
    writers::check_settled(&v)?;

    if size <= v.size {
        let message = format!(
            "New size for extend must be greater than current size. (current: {}, extended: {size}).",
            v.size
        );
        return Err(invalid(message).into());
    }

    check_size(state, &v.project, size)?;
    check(state, &v.project, &v.volume_type_id, &[("gigabytes", size - v.size)])?;
    let status = Status::Extending;
    let since = ctx.now.into();
    done(ctx, state, Volume { status, task: Some(Task::Extend(size)), since, why: None, ..v })
}

/// All bonds of the volume in one state get into another one.
fn change_bonds(
    ctx: &Ctx<'_>,
    state: &mut State,
    v: &Volume,
    from: AttachmentStatus,
    to: AttachmentStatus,
) -> Reply {
    let all = &mut state.volume;
    let bonds: Vec<Attachment> = all
        .attachments
        .by(AttachmentsBy::Volume(&v.id))
        .filter(|a| a.status == from)
        .map(Owned::for_cloud)
        .collect();
    if bonds.is_empty() && from == AttachmentStatus::Attached {
        let message = format!(
            "Invalid volume: Unable to detach volume. Volume status must be 'in-use', but it is {}.",
            v.status.word()
        );
        return Err(Fault::bad_request(message).into());
    }

    // (A volume that several servers have stays in use while one of them gives it up.)
    if v.multiattach && bonds.len() > 1 {
        return Ok(Answer::empty(202));
    }

    bonds.into_iter().for_each(|a| all.attachments.put(Attachment { status: to, ..a }));
    settle(all, ctx.now.into(), &v.id);
    Ok(Answer::empty(202))
}

fn bond(ctx: &Ctx<'_>, v: &Volume, id: String) -> Attachment {
    Attachment {
        id,
        volume: v.id.clone(),
        project: v.project.clone(),
        server: None,
        host: None,
        device: None,
        status: AttachmentStatus::Attaching,
        mode: None,
        attached: None,
        is_kept: false,
        created: ctx.now.into(),
    }
}

fn initialize_connection(ctx: &Ctx<'_>, state: &mut State, v: &Volume, f: Fields<'_>) -> Reply {
    encryption::check_connectable(v)?;
    writers::check_not_overwritten(state, v)?;

    let mut grant = String::new();
    if exports::is_chosen(&state.volume, v) {
        let mut attachments = state.volume.attachments.by(AttachmentsBy::Volume(&v.id));
        attachments.try_for_each(|a| check_kept(ctx, state, a))?;
        drop(attachments);
        grant = exports::connect_bare(ctx, &mut state.volume, v, f.need_object("connector")?)?;
        exports::wait(&state.volume, &v.id)?;
    }

    let unstored = bond(ctx, v, String::new());
    let a = state.volume.attachments.by(AttachmentsBy::Volume(&v.id)).next().unwrap_or(&unstored);
    let mut data = connection(ctx, state, v, a, &grant)?;
    let kind = data.as_object_mut().and_then(|d| d.shift_remove("driver_volume_type"));
    Ok(Answer::json(200, &json!({"connection_info": {"driver_volume_type": kind, "data": data}})))
}

/// Without a connector it ends the connections of all.
fn terminate_connection(state: &mut State, v: &Volume, f: Fields<'_>) -> Reply {
    if state.volume.exports.get(&v.id).is_some() {
        match f.object("connector")?.filter(|connector| !connector.0.is_empty()) {
            Some(connector) => exports::revoke(&mut state.volume, &v.id, &exports::connector_key(connector)?),
            None => exports::revoke_connectors(&mut state.volume, &v.id),
        }
        exports::wait(&state.volume, &v.id)?;
    }

    Ok(Answer::empty(202))
}

fn attach(ctx: &Ctx<'_>, state: &mut State, mut v: Volume, f: Fields<'_>) -> Reply {
    if v.status != Status::Attaching {
        check_free(state, &v)?;
    }

    let text = |name: &str| Ok::<_, Fault>(f.text(name, 0..=255)?.map(str::to_owned));
    let mut a = bond(ctx, &v, ctx.new_uuid());
    a.server = named_server(ctx, state, f.text("instance_uuid", 0..=255)?)?;
    (a.host, a.device) = (text("host_name")?, text("mountpoint")?);
    if a.server.is_none() && a.host.is_none() {
        return Err(Fault::bad_request("Invalid request to attach volume to an invalid target").into());
    }

    a.mode = text("mode")?;
    if a.mode.as_deref().is_some_and(|m| !matches!(m, "rw" | "ro")) {
        return Err(Fault::bad_request("Invalid request to attach volume with an invalid mode.").into());
    }
    if v.is_read_only() && a.mode.get_or_insert_with(|| "ro".into()) != "ro" {
        return Err(Fault::bad_request(format!("Invalid attaching mode 'rw' for volume {}.", v.id)).into());
    }

    a.is_kept = is_service(ctx, state);
    complete(&mut a, ctx.now.into());
    v.own_metadata.entry("readonly".into()).or_insert_with(|| "False".into());
    v.own_metadata.insert("attached_mode".into(), a.mode.clone().unwrap_or_default());
    state.volume.attachments.put(a);

    let id = v.id.clone();
    done(ctx, state, v)?;
    settle(&mut state.volume, ctx.now.into(), &id);
    Ok(Answer::empty(202))
}

fn detach(ctx: &Ctx<'_>, state: &mut State, v: Volume, f: Fields<'_>) -> Reply {
    let wanted = f.text("attachment_id", 0..=255)?;
    let bonds: Vec<&Attachment> = state.volume.attachments.by(AttachmentsBy::Volume(&v.id)).collect();
    let a = match wanted {
        Some(id) => bonds.iter().find(|a| a.id == id).ok_or_else(|| lost("Volume attachment", id))?,
        None if bonds.len() > 1 => {
            let message = "Invalid volume: Detach volume failed: More than one attachment, but no attachment_id provided.";
            return Err(Fault::bad_request(message).into());
        }
        // (Nobody has it. A volume that is only reserved becomes free.)
        None if bonds.is_empty() => {
            settle(&mut state.volume, ctx.now.into(), &v.id);
            return Ok(Answer::empty(202));
        }
        None => &bonds[0],
    };
    let a = a.to_change(ctx, rule::VOLUME_ACTIONS_DETACH)?;
    let is_last = bonds.len() == 1;

    check_kept(ctx, state, &a)?;
    exports::revoke(&mut state.volume, &v.id, &a.id);
    if is_last {
        exports::revoke_connectors(&mut state.volume, &v.id);
    }
    exports::wait(&state.volume, &v.id)?;

    // As in Cinder, this ends an error. One of the cloud's own work has a reason, and stays.
    if v.status == Status::Error && v.why.is_none() {
        state.volume.save(Volume { status: Status::InUse, ..v });
    }
    end(&mut state.volume, ctx.now.into(), a);
    Ok(Answer::empty(202))
}

fn image_metadata(ctx: &Ctx<'_>, state: &mut State, mut v: Volume, name: &str, f: Fields<'_>) -> Reply {
    match name {
        "os-set_image_metadata" => v.image_metadata.extend(checked(f.need_object("metadata")?.0)?),
        "os-unset_image_metadata" => {
            let key = f.need_text("key", 1..=255)?;
            v.image_metadata.remove(key).ok_or_else(|| lost("Metadata key", key))?;
            done(ctx, state, v)?;
            return Ok(Answer::empty(200));
        }
        _ => return Ok(Answer::json(200, &json!({"metadata": v.image_metadata}))),
    }

    let answer = Answer::json(200, &json!({"metadata": v.image_metadata}));
    done(ctx, state, v)?;
    Ok(answer)
}

fn upload(ctx: &Ctx<'_>, state: &mut State, v: Volume, f: Fields<'_>) -> Reply {
    encryption::need_plain(&v, "become an image, which would hold its data in the clear")?;
    let force = flag(f, "force")?.unwrap_or(false);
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

    let raw = f.text("disk_format", 1..=255)?.is_none_or(|d| d == "raw");
    if !raw || f.text("container_format", 1..=255)?.is_some_and(|c| c != "bare") {
        return Err(Fault::absent("images of volumes in other formats than raw in bare").into());
    }

    let visibility = match f.text("visibility", 1..=255)?.filter(|_| ctx.is_from(1)) {
        None => image::Visibility::Shared,
        Some(value) => {
            image::Visibility::parse(value).ok_or_else(|| invalid(format!("no such visibility: {value}")))?
        }
    };
    let mut properties: Map<String, Value> = Map::new();

    // (What the image was that the volume began with: its checksum and name are not the new one's.)
    const OF_FILE: &[&str] = &[
        "image_id",
        "image_name",
        "checksum",
        "container_format",
        "disk_format",
        "min_disk",
        "min_ram",
        "size",
    ];

    let kept = v.image_metadata.iter().filter(|(k, _)| !OF_FILE.contains(&k.as_str()));
    properties.extend(kept.map(|(k, value)| (k.clone(), json!(value))));

    let copied = image::Copied {
        of: image::Writer::Copy { volume: v.id.clone() },
        name: f.need_text("image_name", 1..=255)?.to_owned(),
        visibility,
        protected: flag(f, "protected")?.unwrap_or(false),
        min_disk: v.size,
        min_ram: v.image_metadata.get("min_ram").and_then(|mib| mib.parse().ok()).unwrap_or(0),
        properties,
    };

    let name = copied.name.clone();
    let protected = copied.protected;
    let image = image::begin_copy(ctx, state, copied)?;
    let now = ctx.now.into();
    let v = Volume { status: Status::Uploading, updated: Some(now), ..v };
    let shows_specs = rule::TYPES_EXTRA_SPECS_READ_SENSITIVE.allows(ctx);
    let volume_type = state.volume.types.get(&v.volume_type_id).map(|t| {
        json!({
            "id": t.id, "name": t.name, "description": t.description, "is_public": t.is_public,
            "extra_specs": if shows_specs { json!(t.specs) } else { json!({}) }, "qos_specs_id": t.qos,
            "created_at": t.created.micros(), "updated_at": null, "deleted_at": null, "deleted": false,
        })
    });

    let body = json!({"os-volume_upload_image": {
        "id": v.id, "updated_at": v.updated.map(|t| t.micros()), "status": v.status,
        "display_description": v.description, "size": v.size, "volume_type": volume_type, "image_id": image.id,
        "container_format": "bare", "disk_format": "raw", "image_name": name, "protected": protected,
        "visibility": visibility,
    }});

    state.volume.save(v);
    Ok(Answer::json(202, &body))
}

fn revert(ctx: &Ctx<'_>, state: &mut State, v: Volume, f: Fields<'_>) -> Reply {
    let s = find::snapshot(ctx, state, f.need_text("snapshot_id", 1..=255)?)?;
    let newest =
        state.volume.snapshots.by(SnapshotsBy::Volume(&v.id)).max_by_key(|s| s.created).map(|s| s.id.clone());

    if newest.as_ref() != Some(&s.id) {
        return Err(invalid(format!("Volume {} can only be reverted to its newest snapshot", v.id)).into());
    }
    if s.size != v.size {
        return Err(invalid("The volume was extended since that snapshot").into());
    }

    need_status(&v, &[Status::Available], "revert").map_err(|fault| Fault::conflict(fault.message))?;
    if s.status != CopyStatus::Available {
        return Err(Fault::conflict(format!("Invalid snapshot: {} is {}.", s.id, s.status.word())).into());
    }
    writers::check_settled(&v)?;
    writers::check_holders(state, Action::RevertVolume, &v.id, &[])?;

    let task = Some(Task::Revert(s.id.clone()));
    let status = Status::Reverting;
    let since = ctx.now.into();
    done(ctx, state, Volume { status, task, since, why: None, ..v })
}
