//! The RBD snapshots of the cloud's disks that others have made, or that were unmanaged.
//!
//! The cloud never removes one. A deleted disk stays in the trash for as long as it has any.

use super::volumes::{IMAGE_SNAP, snap_name};
use super::{At, Fail, forced, header_of};
use backup::replace::undo_snapshot;
use cloud_core::compute::BEFORE_RESIZE;
use cloud_core::volume::{is_internal_snapshot, is_reusable_name};
use rados_core::{Host, Pool};
use rbd_core::{Image, directory, metadata, names};
use types::Errno;
use types::rbd::{SnapInfo, snap_ns};

/// Begins the key of the image metadata that marks a snapshot as foreign, although it has a name of the
/// cloud's.
const MARK_PREFIX: &str = "loligo.foreign_snapshot.";

fn is_uuid(text: &str) -> bool {
    text.len() == 36 && !is_reusable_name(text)
}

/// True for the name that a snapshot of a volume or of a server has.
fn is_named_after_record(snapshot: &str) -> bool {
    snapshot.strip_prefix("snapshot-").is_some_and(is_uuid)
}

/// True if the cloud gives this name to snapshots of the image `image`.
fn has_own_name(image: &str, snapshot: &str) -> bool {
    let is_image_file = is_uuid(image.strip_suffix(".new").unwrap_or(image));
    is_named_after_record(snapshot)
        || is_internal_snapshot(snapshot)
        || snapshot == BEFORE_RESIZE
        || snapshot.starts_with(&undo_snapshot(""))
        || snapshot == IMAGE_SNAP && is_image_file
}

/// True if a snapshot of the deleted image `name` must stay.
pub async fn is_foreign<R: Host>(image: &Image<R>, name: &str, snapshot: &SnapInfo) -> Result<bool, Errno> {
    // A staging image has only copies of its disk's snapshots.
    if backup_core::swap::target_of(name).is_some() {
        return Ok(false);
    }
    if snapshot.namespace.kind != snap_ns::USER {
        return Ok(snapshot.namespace.kind == snap_ns::GROUP);
    }
    if !has_own_name(name, &snapshot.name) {
        return Ok(true);
    }

    let mark = format!("{MARK_PREFIX}{}", snapshot.name);
    match metadata::get(image.pool(), &names::header(image.id()), &mark).await {
        Ok(_) => Ok(true),
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e),
    }
}

/// Marks the snapshots of a volume that look like the cloud's, but have none of these ids. Call it before the
/// volume's deletion, which takes the records away. An image that a move has left has no such ids.
pub async fn mark_unmanaged<R: Host>(
    pool: &Pool<R>,
    name: &str,
    recorded: Option<&[String]>,
) -> Result<(), Fail> {
    let Some(recorded) = recorded else { return Ok(()) };
    let header = match header_of(pool, name).await {
        // The sweep cannot read a damaged header either.
        Err(Errno::ENOENT | Errno::EIO) => return Ok(()),
        header => header.at(name)?,
    };

    for snap in header.snaps.values() {
        let snapshot = &snap.info.name;
        if is_named_after_record(snapshot) && recorded.iter().all(|id| snap_name(id) != *snapshot) {
            let object = names::header(&directory::id_of(pool, name).await.at(name)?);
            let mark = format!("{MARK_PREFIX}{snapshot}");
            metadata::set(&forced(pool), &object, &mark, b"unmanaged").await.at(name)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::has_own_name;

    const ID: &str = "0b7e4f0c-52f1-4a0e-9c57-7d1f3a6b2e90";

    #[test]
    fn only_the_clouds_names_are_its_own() {
        let volume = format!("volume-{ID}");
        for own in [&format!("snapshot-{ID}"), "nova-resize", "loligo-backup.daily", "before-restore-1a2b"] {
            assert!(has_own_name(&volume, own), "{own}");
        }
        for foreign in ["snap", "snapshot-monday", &format!("snapshot-{ID}-copy"), "__base__"] {
            assert!(!has_own_name(&volume, foreign), "{foreign}");
        }

        assert!(has_own_name(ID, "snap"));
        assert!(!has_own_name(&format!("{ID}_disk"), "snap"));
    }
}
