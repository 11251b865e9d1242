//! The holders of disks, snapshots, backups and images, as far as the records show them.
//!
//! They are found by their own records, never by a status, since an administrator can reset that.

use crate::State;
use crate::compute::{Server, ServersBy};
use crate::image::ImagesBy;
use crate::volume::{
    AttachmentStatus, AttachmentsBy, BackupsBy, CopyStatus, DiskRestoresBy, Origin, ServerSnapshotsBy,
    SnapshotsBy, SwapsBy, Tables, Task, VolumesBy,
};
use image_holders::Verdict;
pub use image_holders::{Action, Holder};

/// The holder because of which a request for this action is refused.
///
/// `id` names what the action destroys; a server's own disk goes by its image's name. The action itself stops
/// or leads the guests of `servers`, so these do not count.
pub fn refusal(state: &State, action: Action, id: &str, servers: &[String]) -> Option<Holder> {
    action.first_with(Verdict::Refuse, &find(state, action, id, servers))
}

/// True while the job of an accepted action must not run.
pub fn must_wait(state: &State, action: Action, id: &str) -> bool {
    action.first_with(Verdict::Wait, &find(state, action, id, &[])).is_some()
}

fn find(state: &State, action: Action, id: &str, servers: &[String]) -> Vec<Holder> {
    let all = &state.volume;
    match action {
        Action::DeleteVolume
        | Action::UnmanageVolume
        | Action::RevertVolume
        | Action::ReimageVolume
        | Action::RestoreVolume
        | Action::MoveVolume
        | Action::SwapVolume
        | Action::RestoreInPlace
        | Action::RollBack
        | Action::DeleteDisk
        | Action::RebuildDisk
        | Action::RevertResize => [users(state, id, servers), readers(state, id), writers(all, id)].concat(),
        Action::DeleteSnapshot | Action::UnmanageSnapshot => of_snapshot(all, id),
        Action::DeleteBackup => present([(Holder::Copy, has_reading_volume(all, id))]),
        Action::DeleteImage => {
            present([(Holder::Copy, has_reading_volume(all, id) || state.compute.wants_image(id))])
        }
        Action::TrashStray => Vec::new(),
    }
}

fn present<const N: usize>(facts: [(Holder, bool); N]) -> Vec<Holder> {
    facts.into_iter().filter_map(|(holder, is_present)| is_present.then_some(holder)).collect()
}

/// True while a volume is being filled from this image, snapshot or backup.
pub fn has_reading_volume(all: &Tables, source: &str) -> bool {
    all.volumes.totals(VolumesBy::Source(source)).count > 0
}

/// True while the steward's restore or its server's rollback holds a volume, and will replace its content.
pub fn is_restoring(all: &Tables, volume: &str) -> bool {
    all.restores.totals(DiskRestoresBy::HeldVolume(volume)).count > 0
        || all.server_snapshots.totals(ServerSnapshotsBy::HeldDisk(volume)).count > 0
}

/// True while a volume's own task replaces its content.
pub fn is_being_overwritten(all: &Tables, volume: &str) -> bool {
    let task = all.volumes.get(volume).and_then(|volume| volume.task.as_ref());
    matches!(task, Some(Task::Revert(_) | Task::Restore(_) | Task::Reimage(_)))
}

/// Those who have a volume as their disk.
fn users(state: &State, volume: &str, exempt: &[String]) -> Vec<Holder> {
    let all = &state.volume;
    let servers: Vec<&Server> = state.compute.servers.by(ServersBy::Volume(volume)).collect();
    let export = all.exports.get(volume);

    // A reset may have removed a guest's attachment. A deleted server ends its own when its guest is gone.
    let mut found = present([
        (Holder::Guest, servers.iter().any(|server| !exempt.contains(&server.id) && !server.is_going())),
        (Holder::Export, export.is_some_and(|export| !export.logins().is_empty())),
        (Holder::ExportChange, export.is_some_and(|export| !export.is_applied)),
    ]);

    for attachment in all.attachments.by(AttachmentsBy::Volume(volume)) {
        // Users may name any server in attachments of their own.
        let server = servers.iter().find(|server| attachment.server.as_ref() == Some(&server.id));
        match server.filter(|_| attachment.is_kept) {
            Some(server) if exempt.contains(&server.id) => {}
            Some(_) => found.push(Holder::Guest),
            None if attachment.status == AttachmentStatus::Reserved => found.push(Holder::Reservation),
            None => found.push(Holder::Attachment),
        }
    }
    found
}

/// The copies that are being made of a disk or of its snapshots.
fn readers(state: &State, disk: &str) -> Vec<Holder> {
    let all = &state.volume;

    // An image that waits for its server's earlier steps is meant to have their result.
    let mut uploads = state.image.images.by(ImagesBy::Source(disk));
    let mut found = present([(Holder::Upload, uploads.any(|image| !state.compute.delays_image(&image.id)))]);

    for copy in all.volumes.by(VolumesBy::Source(disk)) {
        match copy.task {
            Some(Task::Create(Origin::Volume(_))) => found.push(Holder::Copy),
            Some(Task::Create(Origin::Snapshot { .. })) => found.push(Holder::SnapshotReader),
            // Anybody can give an image the id of a volume.
            _ => {}
        }
    }
    for backup in all.backups.by(BackupsBy::Source(disk)) {
        found.push(if backup.snapshot.is_some() { Holder::SnapshotReader } else { Holder::Backup });
    }
    for snapshot in all.snapshots.by(SnapshotsBy::Volume(disk)).filter(|snapshot| snapshot.is_busy) {
        let is_new = snapshot.status == CopyStatus::Creating;
        found.push(if is_new { Holder::NewSnapshot } else { Holder::SnapshotRemoval });
    }
    found
}

/// The work that will replace a disk's content, or its image.
fn writers(all: &Tables, disk: &str) -> Vec<Holder> {
    let is_moving = all.moves.get(disk).is_some() || all.swaps.totals(SwapsBy::NewVolume(disk)).count > 0;
    present([
        (Holder::Restore, is_restoring(all, disk)),
        (Holder::Move, is_moving),
        (Holder::Overwrite, is_being_overwritten(all, disk)),
    ])
}

/// A snapshot is also held by work on its volume, which goes back to it or copies it to a new image.
fn of_snapshot(all: &Tables, id: &str) -> Vec<Holder> {
    let Some(snapshot) = all.snapshots.get(id) else { return Vec::new() };
    let mut found = writers(all, &snapshot.volume);

    // A volume that is swapped for another keeps its image.
    if all.swaps.get(&snapshot.volume).is_some() {
        found.retain(|holder| *holder != Holder::Move);
    }
    if has_reading_volume(all, id) || all.backups.totals(BackupsBy::Source(id)).count > 0 {
        found.push(Holder::SnapshotReader);
    }
    found
}
