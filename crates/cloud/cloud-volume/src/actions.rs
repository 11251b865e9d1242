//! `POST /v3/{project_id}/volumes/{volume_id}/action`: the body's one key says what to do.

use crate::common::{invalid, lost, refusal, required, whole};
use crate::quotas::{check, check_size};
use crate::{
    connections, find, manage, move_status, policy as rule, reimage, reset, retype, upload, volumes, writers,
};
use cloud_api::volume::actions::{
    Extend, NoArguments, Revert, SetBootable, SetImageMetadata, SetReadOnly, UnsetImageMetadata,
};
use cloud_api::volume::metadata::MetadataResponse;
use cloud_api::{Accepted, Json, Minor, Success};
use cloud_route::Act;
use cloud_state::holders::Action;
use cloud_state::rights::Rule;
use cloud_state::service::Signature;
use cloud_state::volume::{CopyStatus, SnapshotsBy, Status, Task, Volume};
use cloud_state::{Ctx, Halt, Reply, State, ToChange};
use http_core::Fault;

struct VolumeAction {
    name: &'static str,
    rule: Rule,
    /// The first microversion that has it.
    since: Minor,
    run: fn(&Ctx<'_>, &mut State, Volume, Json) -> Reply,
    signature: fn(Minor) -> Signature,
}

macro_rules! action {
    ($name:literal, $rule:ident, $handler:path) => {
        action!($name, $rule, $handler, since 0)
    };
    ($name:literal, $rule:ident, $handler:path, since $since:literal) => {
        VolumeAction {
            name: $name,
            rule: rule::$rule,
            since: $since,
            run: |ctx, state, v, arguments| Act($handler).run(ctx, state, v, ($name, arguments), refusal),
            signature: |minor| Act($handler).signature($name, minor),
        }
    };
}

const ACTIONS: &[VolumeAction] = &[
    action!("os-extend", VOLUME_EXTEND, extend),
    action!("os-reserve", VOLUME_ACTIONS_RESERVE, connections::reserve),
    action!("os-unreserve", VOLUME_ACTIONS_UNRESERVE, connections::unreserve),
    action!("os-begin_detaching", VOLUME_ACTIONS_BEGIN_DETACHING, connections::begin_detaching),
    action!("os-roll_detaching", VOLUME_ACTIONS_ROLL_DETACHING, connections::roll_detaching),
    action!("os-attach", VOLUME_ACTIONS_ATTACH, connections::attach),
    action!("os-detach", VOLUME_ACTIONS_DETACH, connections::detach),
    action!("os-initialize_connection", VOLUME_ACTIONS_INITIALIZE_CONNECTION, connections::initialize),
    action!("os-terminate_connection", VOLUME_ACTIONS_TERMINATE_CONNECTION, connections::terminate),
    action!("os-set_bootable", VOLUME_UPDATE, set_bootable),
    action!("os-update_readonly_flag", VOLUME_UPDATE_READONLY_FLAG, set_read_only),
    action!("os-set_image_metadata", VOLUME_IMAGE_METADATA_SET, set_image_metadata),
    action!("os-unset_image_metadata", VOLUME_IMAGE_METADATA_REMOVE, unset_image_metadata),
    action!("os-show_image_metadata", VOLUME_IMAGE_METADATA_SHOW, show_image_metadata),
    action!("os-retype", VOLUME_RETYPE, retype::retype),
    action!("os-volume_upload_image", VOLUME_ACTIONS_UPLOAD_IMAGE, upload::action),
    action!("revert", VOLUME_REVERT_TO_SNAPSHOT, revert, since 40),
    action!("os-reimage", VOLUME_REIMAGE, reimage::action, since 68),
    action!("os-force_detach", VOLUME_ADMIN_ACTIONS_FORCE_DETACH, connections::force_detach),
    action!("os-force_delete", VOLUME_ADMIN_ACTIONS_FORCE_DELETE, force_delete),
    action!("os-reset_status", VOLUME_ADMIN_ACTIONS_RESET_STATUS, reset::reset_status),
    action!("os-migrate_volume", VOLUME_ADMIN_ACTIONS_MIGRATE_VOLUME, retype::migrate),
    action!("os-unmanage", VOLUME_UNMANAGE, manage::unmanage_volume),
];

/// The actions that a volume takes while it moves to another pool.
const WHILE_MOVING: [&str; 6] = [
    "os-set_bootable",
    "os-set_image_metadata",
    "os-unset_image_metadata",
    "os-show_image_metadata",
    "os-reset_status",
    "os-force_delete",
];

fn offered(minor: Minor) -> impl Iterator<Item = &'static VolumeAction> {
    ACTIONS.iter().filter(move |action| minor >= action.since)
}

/// Those of [`action`].
pub fn signatures(minor: Minor) -> Vec<Signature> {
    offered(minor).map(|action| (action.signature)(minor)).collect()
}

pub fn action(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let v = find::volume(ctx, state, ctx.param("volume_id"))?;
    let mut body = whole(ctx)?.into_iter();
    let (Some((name, arguments)), None) = (body.next(), body.next()) else {
        return Err(Fault::bad_request("The body must name one action").into());
    };

    if name == "os-migrate_volume_completion" {
        rule::VOLUME_ADMIN_ACTIONS_MIGRATE_VOLUME.check(ctx)?;
        return Err(Fault::absent("this action of volumes").into());
    }
    let Some(action) = offered(ctx.minor()).find(|action| action.name == name) else {
        return Err(Fault::bad_request(format!("There is no such action: {name:.50}")).into());
    };

    let v = v.to_change(ctx, action.rule)?;
    if !WHILE_MOVING.contains(&action.name) {
        move_status::check_idle(state, &v.id)?;
    }
    (action.run)(ctx, state, v, arguments)
}

/// Stores a volume that an action has changed.
pub fn save(ctx: &Ctx<'_>, state: &mut State, v: Volume) {
    state.volume.save(Volume { updated: Some(ctx.now.into()), ..v });
}

/// Gives a volume a task, and the status that it has meanwhile.
fn begin(ctx: &Ctx<'_>, state: &mut State, v: Volume, status: Status, task: Task) -> Accepted {
    save(ctx, state, Volume { status, task: Some(task), since: ctx.now.into(), why: None, ..v });
    Accepted::EMPTY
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

fn extend(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: Extend) -> Result<Accepted, Halt> {
    let message = || Fault::bad_request("Invalid input for field/attribute new_size. It is no number.");
    let size = body.new_size_gib?.ok_or_else(message)?;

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
    Ok(begin(ctx, state, v, Status::Extending, Task::Extend(size)))
}

fn revert(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: Revert) -> Result<Accepted, Halt> {
    let s = find::snapshot(ctx, state, &body.snapshot_id?)?;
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

    let task = Task::Revert(s.id.clone());
    Ok(begin(ctx, state, v, Status::Reverting, task))
}

fn force_delete(ctx: &Ctx<'_>, state: &mut State, v: Volume, _: NoArguments) -> Result<Accepted, Halt> {
    volumes::begin_delete(ctx.now.into(), state, v, false, true)?;
    Ok(Accepted::EMPTY)
}

fn set_bootable(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: SetBootable) -> Result<Success<()>, Halt> {
    let bootable = body.bootable?.ok_or_else(|| invalid("'bootable' is missing"))?;
    save(ctx, state, Volume { bootable, ..v });
    Ok(Success::EMPTY)
}

fn set_read_only(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut v: Volume,
    body: SetReadOnly,
) -> Result<Accepted, Halt> {
    let is_read_only = body.readonly?.ok_or_else(|| invalid("'readonly' is missing"))?;
    need_status(&v, &[Status::Available], "update readonly flag")?;

    v.own_metadata.insert("readonly".into(), if is_read_only { "True" } else { "False" }.into());
    save(ctx, state, v);
    Ok(Accepted::EMPTY)
}

fn show_image_metadata(
    _: &Ctx<'_>,
    _: &mut State,
    v: Volume,
    _: NoArguments,
) -> Result<Success<MetadataResponse>, Halt> {
    Ok(Success::new(MetadataResponse { metadata: v.image_metadata }))
}

fn set_image_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut v: Volume,
    body: SetImageMetadata,
) -> Result<Success<MetadataResponse>, Halt> {
    v.image_metadata.extend(required(body.metadata?, "metadata")?);
    let metadata = v.image_metadata.clone();
    save(ctx, state, v);
    Ok(Success::new(MetadataResponse { metadata }))
}

fn unset_image_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut v: Volume,
    body: UnsetImageMetadata,
) -> Result<Success<()>, Halt> {
    let key = body.key?;
    v.image_metadata.remove(&key).ok_or_else(|| lost("Metadata key", &key))?;
    save(ctx, state, v);
    Ok(Success::EMPTY)
}
