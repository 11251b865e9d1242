//! An image of a server whose guest has an agent. The guest is frozen only while its disks get snapshots.
//!
//! The task is `Freeze`, `Take`, `Thaw`, and the image's own step. The volume service takes the snapshots of
//! volumes, once the guest is frozen. A root disk gets the RBD snapshot `snapshot-IMAGE`, which each attempt
//! of the copy reads, and which a last stage, `Remove`, takes away.

use crate::servers::history;
use crate::{hardware, other_services};
use cloud_image::{Writer, of_servers};
use cloud_state::compute::{DiskJob, FrozenImage, Server, Step, Task};
use cloud_state::volume::SnapshotStage::{Remove, Thaw};
use cloud_state::volume::{CopyStatus, Snapshot, SnapshotJob};
use cloud_state::{Owned, State, Timestamp};

/// The work in RBD that a stage waits for.
pub fn job(state: &State, step: &FrozenImage) -> Option<DiskJob> {
    let disk = step.disk.as_ref().filter(|_| step.is_disk_work())?;
    let images = vec![(state.storage().disks.pool.locate(disk), step.image.clone())];
    Some(DiskJob::Snapshot(SnapshotJob { stage: step.stage, id: step.image.clone(), images }))
}

/// The snapshots of volumes that an unfinished image consists of.
pub(super) fn volume_snapshots(state: &State, image: &str) -> Vec<String> {
    match state.image.images.get(image).and_then(|image| image.writer.as_ref()) {
        Some(Writer::Snapshots { snapshots }) => snapshots.clone(),
        _ => Vec::new(),
    }
}

/// Deletes an image, with its snapshots, unless it is complete.
fn discard(state: &mut State, now: Timestamp, server: &Server, image: &str) {
    if other_services::is_saved(state, image) != Ok(false) {
        return;
    }

    for id in volume_snapshots(state, image) {
        // One that is not taken yet fails with its image. Else it could not be deleted.
        let untaken = state.volume.snapshots.get(&id).filter(|it| it.status == CopyStatus::Creating);
        if let Some(snapshot) = untaken.map(Owned::for_cloud) {
            state.volume.save(Snapshot { status: CopyStatus::Error, is_busy: false, ..snapshot });
        }
        cloud_volume::delete_snapshot_of(state, now, &server.project, &id);
    }
    of_servers::delete(state, now, image);
}

/// Ends the action with a failure. After the present step, the task only thaws the guest and cleans up.
pub fn give_up(state: &mut State, now: Timestamp, server: &mut Server, image: &str, why: String) {
    discard(state, now, server, image);
    let Some(task) = &mut server.task else { return };

    // Without its action, the task's end does not record a success.
    history::end(state, &std::mem::take(&mut task.action), now, Some(why));
    let later = task.steps.split_off(1);
    task.steps.extend(later.into_iter().filter(|(_, step)| matches!(step, Step::FrozenImage(_))));
}

/// The image that a server's present step copies from a snapshot, which must go even if the copy fails.
pub fn being_copied(server: &Server) -> Option<String> {
    match &server.task.as_ref()?.steps[..] {
        [(_, Step::Image(image)), (_, Step::FrozenImage(_)), ..] => Some(image.clone()),
        _ => None,
    }
}

/// A server is deleted. If its guest must be frozen for an image, and only a thaw that will not come could
/// have confirmed that, the image goes.
pub fn discard_unless_frozen(state: &mut State, now: Timestamp, server: &Server) {
    let must_be_frozen = hardware::check_snapshot(server).is_err();
    if must_be_frozen && let Some(task) = &server.task {
        interrupt(state, now, server, task);
    }
}

/// A reset of the state ends this task. Gives the step that must still be done. The host thaws the guest.
pub fn interrupt(state: &mut State, now: Timestamp, server: &Server, task: &Task) -> Option<Step> {
    let mut clean_up = None;
    for (_, step) in &task.steps {
        match step {
            Step::FrozenImage(FrozenImage { stage: Thaw, image, .. }) => discard(state, now, server, image),
            Step::FrozenImage(FrozenImage { stage: Remove, .. }) => clean_up = Some(step.clone()),
            _ => {}
        }
    }
    clean_up
}
