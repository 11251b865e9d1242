//! The RBD snapshots of all disks of a server, and the rollback to them ([`SnapshotStage`]).
//!
//! A rollback works in place, so it copies nothing and keeps newer snapshots. Until it has ended on all
//! disks, the snapshot [`UNDO_SNAPSHOT`] has the former content of each. Then that goes to the trash.

use super::holders::Action;
use super::overwrite::check_free;
use super::volumes::{change, snap_name};
use super::{At, Fail, Stop, former, has_snap, open, remove_snap, remove_snap_of, with};
use cloud_core::compute::UNDO_SNAPSHOT;
use cloud_core::volume::{SnapshotJob, SnapshotStage};
use rados::Local;
use rados_core::Pool;
use rbd_core::{Image, group};

struct Disk {
    pool: Pool<Local>,
    image: String,
    /// The name of its RBD snapshot.
    snapshot: String,
}

/// `pools` are those of the job's images, in their order.
pub async fn execute(pools: Vec<Pool<Local>>, job: SnapshotJob, stop: Stop) -> Result<(), Fail> {
    let images = pools.into_iter().zip(job.images);
    let disks = images.map(|(pool, (at, id))| Disk { pool, image: at.image, snapshot: snap_name(&id) });
    let disks: Vec<Disk> = disks.collect();
    let new = format!("loligo-server.new-{}", job.id);

    if job.stage == SnapshotStage::Take {
        return take(&disks, &new).await;
    }

    // A cloud that is restored from a backup has other images than those which its records' rollback began.
    if job.stage == SnapshotStage::Undo && !has_any_undo_snapshot(&disks).await? {
        return Ok(());
    }

    for disk in &disks {
        // The volumes of a rollback that is given up have jobs of their own.
        stop.check().at(&disk.image)?;

        match job.stage {
            SnapshotStage::Remove => remove(disk, &[&new, &disk.snapshot]).await?,
            SnapshotStage::Prepare => prepare(disk).await?,
            SnapshotStage::Apply => roll_back(disk, &disk.snapshot).await?,
            SnapshotStage::Undo => roll_back(disk, UNDO_SNAPSHOT).await?,
            SnapshotStage::CleanUp => clean_up(disk).await?,
            SnapshotStage::Freeze | SnapshotStage::Take | SnapshotStage::Thaw => {
                unreachable!("it is no work on one disk")
            }
        }
    }
    Ok(())
}

/// All snapshots are taken under the name `new`, and then each gets its own.
async fn take(disks: &[Disk], new: &str) -> Result<(), Fail> {
    let mut images = Vec::new();
    let open_and_take = async {
        for disk in disks {
            images.push(open(&disk.pool, &disk.image).await?);
        }
        take_together(disks, &images, new).await
    };
    let mut result = open_and_take.await;

    // Each image is closed whatever has failed, and the first error is reported.
    for image in images {
        let removed = remove_snap(&image, new).await;
        let closed = image.close().await.at("closing an image");
        result = result.and(removed).and(closed);
    }
    result
}

async fn take_together(disks: &[Disk], images: &[Image<Local>], new: &str) -> Result<(), Fail> {
    // What an earlier attempt has left is of another instant.
    for (disk, image) in disks.iter().zip(images) {
        remove_snap(image, new).await?;
        remove_snap(image, &disk.snapshot).await?;
    }

    // This holds the locks of all images, so the guest writes to none between the first and the last.
    group::snap_together(images, new).await.at("taking the snapshots")?;

    for (disk, image) in disks.iter().zip(images) {
        image.refresh().await.at(&disk.image)?;
        let id = image.header().user_snap(new).at(&disk.image)?.info.id;
        image.snap_rename(id, &disk.snapshot).await.at(&disk.image)?;
        image.snap_protect(&disk.snapshot).await.at(&disk.image)?;
    }
    Ok(())
}

async fn remove(disk: &Disk, snapshots: &[&str]) -> Result<(), Fail> {
    for snapshot in snapshots {
        remove_snap_of(&disk.pool, &disk.image, snapshot).await?;
    }
    Ok(())
}

async fn clean_up(disk: &Disk) -> Result<(), Fail> {
    if has_snap(&disk.pool, &disk.image, UNDO_SNAPSHOT).await? {
        former::keep(&disk.pool, &disk.image, UNDO_SNAPSHOT).await?;
    }
    remove(disk, &[UNDO_SNAPSHOT]).await
}

fn size_at(image: &Image<Local>, snapshot: &str) -> Result<u64, Fail> {
    let size = image.header().user_snap(snapshot).map(|snap| snap.info.image_size);
    size.map_err(|_| Fail::never(format!("image {} has no snapshot {snapshot}", image.name())))
}

async fn has_any_undo_snapshot(disks: &[Disk]) -> Result<bool, Fail> {
    let has_it = async |image: &Image<Local>| Ok(image.header().user_snap(UNDO_SNAPSHOT).is_ok());
    for disk in disks {
        if with(open(&disk.pool, &disk.image).await?, has_it).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn prepare(disk: &Disk) -> Result<(), Fail> {
    let Disk { pool, image: name, snapshot } = disk;
    check_free(pool, name, Action::RollBack).await?;

    let keep_content = async |image: &Image<Local>| {
        size_at(image, snapshot)?;
        remove_snap(image, UNDO_SNAPSHOT).await?;
        image.snap_create(UNDO_SNAPSHOT).await.at(name)
    };
    change(pool, name, keep_content).await
}

async fn roll_back(disk: &Disk, snapshot: &str) -> Result<(), Fail> {
    let name = &disk.image;
    let roll_back = async |image: &Image<Local>| {
        // A disk that has grown since the snapshot keeps its size, which its volume or flavor states.
        let size = size_at(image, UNDO_SNAPSHOT)?.max(size_at(image, snapshot)?);
        image.snap_rollback(snapshot, |_, _| ()).await.at(name)?;
        if image.size() < size { image.resize(size, false, |_, _| ()).await.at(name) } else { Ok(()) }
    };
    change(&disk.pool, name, roll_back).await
}
