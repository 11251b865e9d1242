//! Until an import is committed, nothing that its source needs is removed, replaced, grown or moved.
//!
//! Dozens of routes lead to such work, and all begin it by changing a record. So the changed records are
//! judged, not the routes.

use cloud_api::import::Kind;
use cloud_state::State;
use cloud_state::compute::{DiskJob, Imported, Server, Source, Step, VmState};
use cloud_state::image::{self, Image};
use cloud_state::table::{Row, Table};
use cloud_state::volume::{Backup, CopyStatus, Snapshot, Volume};
use http_core::Fault;

/// The id of a changed record that `harms` blames. It gets the record before, and after if it is left.
fn blamed<R: Row>(
    [before, after]: [&Table<R>; 2],
    harms: impl Fn(&str, Option<&R>, Option<&R>) -> bool,
) -> Option<&str> {
    after.changed_keys().find(|id| harms(id, before.get(id), after.get(id)))
}

/// True for a task that changes more of a server's images than its guest would.
fn rewrites_disks(s: &Server) -> bool {
    let rewrites = |step: &Step| match step {
        Step::Disks(DiskJob::Make(disks)) => disks.iter().any(|new| !new.name.ends_with(".rescue")),
        Step::Disks(DiskJob::Remove(names)) => names.iter().any(|name| !name.ends_with(".rescue")),
        Step::Disks(DiskJob::Grow { .. } | DiskJob::GoBack { .. }) => true,
        Step::Reimage(_) | Step::Rotate { .. } => true,
        _ => false,
    };
    s.is_going() || s.task.iter().flat_map(|task| &task.steps).any(|(_, step)| rewrites(step))
}

/// Refuses a user's change that would prevent a rollback.
pub fn check_change(before: &State, after: &State) -> Result<(), Fault> {
    let imported = &after.compute.imported;
    if imported.is_empty() {
        return Ok(());
    }

    let note = |kind: Kind, id: &str| imported.get(&Imported::key_of(kind.as_str(), id));
    let has = |kind, id: &str| note(kind, id).is_some();
    let volume = |id: &str, old: Option<&Volume>, new: Option<&Volume>| {
        let harms = |old: &Volume| {
            new.is_none_or(|new| {
                new.task.is_some() && !new.is_settling()
                    || (&new.placement, new.multiattach) != (&old.placement, old.multiattach)
            })
        };
        has(Kind::Volume, id) && old.is_some_and(harms)
    };

    let snapshot = |id: &str, _: Option<&Snapshot>, new: Option<&Snapshot>| {
        has(Kind::Snapshot, id) && new.is_none_or(|new| new.is_busy && new.status == CopyStatus::Deleting)
    };

    // An incremental backup writes into the image of its parent.
    let backup = |id: &str, old: Option<&Backup>, new: Option<&Backup>| match has(Kind::Backup, id) {
        true => new.is_none_or(|new| new.is_busy && new.status == CopyStatus::Deleting),
        false => {
            old.is_none() && new.and_then(|new| new.parent.as_deref()).is_some_and(|id| has(Kind::Backup, id))
        }
    };

    let image = |id: &str, _: Option<&Image>, new: Option<&Image>| {
        has(Kind::Image, id) && new.is_none_or(|new| new.status == image::Status::Deleted)
    };

    let server = |id: &str, old: Option<&Server>, new: Option<&Server>| {
        let Some((old, new)) = old.zip(new).filter(|(old, new)| old != new) else { return false };
        let takes_volume = |source: &Source| matches!(source, Source::Volume { volume, dies: true, .. } if has(Kind::Volume, volume));
        match note(Kind::Server, id) {
            // The source's guest may still run.
            Some(note) if note.is_waiting => {
                let stays = new.task.as_ref().map_or(Some(new.vm_state), |task| task.then)
                    == Some(VmState::ShelvedOffloaded);
                !stays || rewrites_disks(new) || new.disks != old.disks || new.nics != old.nics
            }
            Some(_) => rewrites_disks(new),
            None => {
                let mut steps = new.task.iter().flat_map(|task| &task.steps);
                let reimages = steps.any(|(_, step)| matches!(step, Step::Reimage(_)));
                new.is_going() && old.disks.iter().any(|disk| takes_volume(&disk.source))
                    || reimages && new.volumes().next().is_some_and(|root| has(Kind::Volume, root))
            }
        }
    };

    let moves = blamed([&before.volume.moves, &after.volume.moves], |id, _, new| {
        new.is_some() && has(Kind::Volume, id)
    });

    // A swap ends by discarding its target's image.
    let swaps = after.volume.swaps.changed_keys().filter_map(|key| after.volume.swaps.get(key));
    let target = swaps.map(|swap| swap.new_volume.as_str()).find(|id| has(Kind::Volume, id));
    let found = [
        ("Volume", blamed([&before.volume.volumes, &after.volume.volumes], volume).or(moves).or(target)),
        ("Snapshot", blamed([&before.volume.snapshots, &after.volume.snapshots], snapshot)),
        ("Backup", blamed([&before.volume.backups, &after.volume.backups], backup)),
        ("Image", blamed([&before.image.images, &after.image.images], image)),
        ("Server", blamed([&before.compute.servers, &after.compute.servers], server)),
    ];

    let Some((what, id)) = found.into_iter().find_map(|(what, id)| Some((what, id?))) else { return Ok(()) };
    Err(Fault::conflict(format!(
        "{what} {id} has data that the cloud from which it was imported may still need. This must wait until an \
         operator has run `loligo import commit`."
    )))
}
