//! `os-reset_status` of a volume: an administrator overrides its status.
//!
//! It ends the volume's task, whose job may still be writing. So nobody gets, copies or changes the
//! volume before that job has ended ([`Volume::is_settling`]). Nor does anybody get it while a server of this
//! cloud has it.

use crate::writers::check_unused;
use crate::{attachments, half_written, move_status, moves, work};
use cloud_api::Accepted;
use cloud_api::volume::actions::ResetVolume;
use cloud_state::volume::{AttachmentsBy, Status, Task, TransfersBy, Volume};
use cloud_state::{Ctx, Halt, Owned, State, Timestamp};
use http_core::Fault;
use levels::CloudLevel;

pub(crate) fn end_task(state: &mut State, v: &mut Volume, now: Timestamp) {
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

pub(crate) fn reset_status(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut v: Volume,
    body: ResetVolume,
) -> Result<Accepted, Halt> {
    move_status::check_not_restoring(state, &v.id)?;
    let new_status = body.status?;
    let attach_status = body.attach_status?;
    let migration_status = body.migration_status?;
    if new_status.is_none() && attach_status.is_none() && migration_status.is_none() {
        return Err(Fault::bad_request("Must specify 'status', 'attach_status' or 'migration_status'").into());
    }

    let now = Timestamp::from(ctx.now);
    if let Some(value) = &new_status {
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

    let is_detached = attach_status.as_deref() == Some("detached");
    if is_detached {
        move_status::check_idle(state, &v.id)?;
        check_unused(state, &v.id)?;
    }

    let id = v.id.clone();
    let is_cancel = new_status.is_some() || migration_status.is_some();
    state.volume.save(Volume { updated: Some(now), ..v });

    if is_detached {
        let all: Vec<_> =
            state.volume.attachments.by(AttachmentsBy::Volume(&id)).map(Owned::for_cloud).collect();
        for a in all {
            attachments::end(&mut state.volume, now, a);
        }
    }

    let moving = move_status::of_volume(&state.volume, &id).filter(|_| is_cancel).map(|m| m.volume.clone());
    if let Some(moving) = moving {
        moves::cancel(state, now, &moving);
    } else if let Some(value) = migration_status {
        moves::reset_result(state, &id, &value.to_lowercase())?;
    }

    Ok(Accepted::EMPTY)
}
