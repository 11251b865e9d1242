//! Volumes whose overwriting in place has failed, or was broken off by a reset of their status.
//!
//! A revert works in place, and so does a restore or reimage of a volume that is mirrored or in an RBD group.
//! In each case an RBD snapshot has the former content. The volume then settles ([`Volume::is_settling`]): a
//! job returns it to that snapshot, and nobody gets the volume before that has succeeded.

use cloud_api::compute::snapshots::UNDO_SNAPSHOT;
use cloud_state::volume::{CopyStatus, GroupSnapshot, GroupStatus, Snapshot, Status, Tables, Task, Volume};
use cloud_state::{Owned, Timestamp};

const HALF_COPIED: &str = "The volume may be half written.";
/// Release 0.5 knows no undo snapshot, and ends a settling without one. It keeps a message that begins so.
const HALF_REVERTED: &str = "The volume may be partly reverted.";
const CAUSE: &str = " Cause: ";

/// The message of a job that has left half a copy in a volume.
pub fn copy_message(undo_snapshot: &str, cause: &str) -> String {
    format!("{HALF_COPIED} Its RBD snapshot {undo_snapshot} has the former content.{CAUSE}{cause}")
}

/// True if the volume's last job has left half a copy in it.
pub(crate) fn is_half_copied(v: &Volume) -> bool {
    v.why.as_deref().is_some_and(|why| why.starts_with(HALF_COPIED))
}

/// The RBD snapshot that has a volume's content from before a revert or rollback which has not ended.
pub(crate) fn undo_snapshot(v: &Volume) -> Option<String> {
    match v.task {
        // Each revert has its own name, so none returns to what an earlier one has left.
        Some(Task::Revert(_)) => Some(format!("{UNDO_SNAPSHOT}-{}", v.since.as_micros())),
        _ => v.undo_snapshot.clone(),
    }
}

/// The warning for a volume that settles after a revert or rollback. Release 0.5 may have written it.
fn revert_warning(v: &Volume) -> Option<String> {
    if !v.is_settling() {
        return None;
    }
    if let Some(undo) = &v.undo_snapshot {
        return Some(format!("{HALF_REVERTED} Its RBD snapshot {undo} has the former content."));
    }

    let why = v.why.as_deref().filter(|why| why.starts_with(HALF_REVERTED))?;
    why.split(CAUSE).next().map(str::to_owned)
}

/// The message of a volume's failure, behind the warning if there is one.
pub(crate) fn message(v: &Volume, cause: String) -> String {
    match revert_warning(v) {
        Some(warning) => format!("{warning}{CAUSE}{cause}"),
        None => cause,
    }
}

/// Replaces a volume's task by the one that settles it. The caller saves the volume.
pub(crate) fn begin_settling(v: &mut Volume, now: Timestamp) {
    v.undo_snapshot = undo_snapshot(v);
    v.task = Some(Task::Extend(v.size));
    v.since = now;

    v.why = match v.why.clone() {
        Some(why) if why.starts_with(HALF_REVERTED) => Some(why),
        Some(cause) => Some(message(v, cause)),
        None => revert_warning(v),
    };
}

/// The volume keeps its status, and the cause of an error. It is whole, unless release 0.5 has broken its
/// revert off: nothing has undone that, so the warning stays.
pub(crate) fn end_settling(v: &mut Volume) {
    let warning = revert_warning(v).filter(|_| v.undo_snapshot.is_none());
    let why = v.why.take().filter(|_| matches!(v.status, Status::Error | Status::ErrorRestoring));
    let cause = why.and_then(|why| why.rsplit(CAUSE).next().map(str::to_owned));

    v.why = warning.or(cause.filter(|cause| !cause.starts_with(HALF_REVERTED)));
    v.task = None;
    v.undo_snapshot = None;
}

/// Returns a volume to its content from before its server's rollback, which is given up.
pub fn undo_rollback(all: &mut Tables, now: Timestamp, volume: &str) {
    let Some(mut v) = all.volumes.get(volume).map(Owned::for_cloud) else { return };

    v.undo_snapshot = Some(UNDO_SNAPSHOT.to_owned());
    begin_settling(&mut v, now);
    all.save(v);
}

/// Calls off a deletion that has waited for a revert which did not succeed. Its owner has counted on
/// the volume having the snapshot's content.
pub(crate) fn keep_snapshot(all: &mut Tables, now: Timestamp, id: &str) {
    let is_waiting = |s: &&Snapshot| s.is_busy && s.status == CopyStatus::Deleting;
    let Some(snapshot) = all.snapshots.get(id).filter(is_waiting).map(Owned::for_cloud) else { return };

    // Its group snapshot would wait for ever. One in error can be deleted again.
    let whole = snapshot.group_snapshot.as_ref().and_then(|id| all.group_snapshots.get(id));
    if let Some(whole) = whole.filter(|whole| whole.status == GroupStatus::Deleting).map(Owned::for_cloud) {
        all.group_snapshots.put(GroupSnapshot { status: GroupStatus::Error, is_busy: false, ..whole });
    }

    let why = Some("The snapshot was not deleted, because a revert to it did not succeed.".to_owned());
    all.save(Snapshot { status: CopyStatus::Available, is_busy: false, why, updated: Some(now), ..snapshot });
}
