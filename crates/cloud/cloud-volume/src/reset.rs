//! `os-reset_status` of a volume: an administrator overrides its status.
//!
//! It ends the volume's task, whose job may still be writing. So nobody gets, copies or changes the
//! volume before that job has ended ([`Volume::is_settling`]). Nor does anybody get it while a server of this
//! cloud has it.

use crate::writers::check_unused;
use crate::{half_written, move_status, moves, work};
use cloud_state::volume::{AttachmentsBy, Status, Task, TransfersBy, Volume};
use cloud_state::{Ctx, Owned, Reply, State, Timestamp};
use http_core::{Answer, Fault, Fields};
use levels::CloudLevel;

fn end_task(state: &mut State, v: &mut Volume, now: Timestamp) {
    let task = v.task.clone();
    let writes = matches!(
        task,
        Some(Task::Create(_) | Task::Revert(_) | Task::Restore(_) | Task::Reimage(_) | Task::Delete)
    );
    // Settling also rolls back half a copy.
    if writes || v.is_settling() || half_written::is_half_copied(v) {
        half_written::begin_settling(v, now);
    } else {
        v.task = None;
    }

    state.volume.save(v.duplicate());
    match task {
        Some(Task::Restore(backup)) => work::release_backup(&mut state.volume, &backup),
        Some(Task::Revert(snapshot)) => half_written::keep_snapshot(&mut state.volume, now, &snapshot),
        _ => {}
    }
}

pub(crate) fn reset_status(ctx: &Ctx<'_>, state: &mut State, mut v: Volume, f: Fields<'_>) -> Reply {
    move_status::check_not_restoring(state, &v.id)?;
    let fields = ["status", "attach_status", "migration_status"];
    if fields.iter().all(|name| f.get(name).is_none()) {
        return Err(Fault::bad_request("Must specify 'status', 'attach_status' or 'migration_status'").into());
    }

    let now = Timestamp::from(ctx.now);
    if let Some(value) = f.text("status", 1..=255)? {
        let status = Status::parse(&value.to_lowercase());
        // An offer ends when its volume leaves this status, and no reset brings it back.
        if status == Some(Status::AwaitingTransfer) && v.status != Status::AwaitingTransfer {
            state.volume.transfers.remove_by_for_cloud(TransfersBy::Volume(&v.id));
        }

        v.status =
            status.ok_or_else(|| Fault::bad_request(format!("Must specify a valid status, not {value}")))?;
        if matches!(v.status, Status::ErrorManaging | Status::Downloading) {
            state.check_level(CloudLevel::V2, "this status")?;
        }

        if v.placement.backend.is_none() && v.status != Status::Error {
            return Err(
                Fault::bad_request("Invalid volume: It has no backend, and can only be deleted.").into()
            );
        }

        if v.status == Status::Available {
            check_unused(state, &v.id)?;
        }
        end_task(state, &mut v, now);
    }

    if f.text("attach_status", 1..=255)? == Some("detached") {
        move_status::check_idle(state, &v.id)?;
        check_unused(state, &v.id)?;
        state.volume.attachments.remove_by_for_cloud(AttachmentsBy::Volume(&v.id));
    }

    let id = v.id.clone();
    let is_cancel = f.get("status").or(f.get("migration_status")).is_some();
    state.volume.save(Volume { updated: Some(now), ..v });

    let moving = move_status::of_volume(&state.volume, &id).filter(|_| is_cancel).map(|m| m.volume.clone());
    if let Some(moving) = moving {
        moves::cancel(state, now, &moving);
    } else if let Some(value) = f.text("migration_status", 1..=255)? {
        moves::reset_result(state, &id, &value.to_lowercase())?;
    }

    Ok(Answer::empty(202))
}
