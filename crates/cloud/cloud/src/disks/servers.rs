//! Disks that go with servers: images of Nova's pool, with the names that Nova gives them.

use super::holders::{self, Action};
use super::overwrite::rebuild;
use super::retention::KEPT;
use super::volumes::{NewImage, change, snap_name};
use super::{
    At, Fail, Stop, build, discard_after, ensure_snap, forced, former, mkfs, open, remove, remove_snap,
    remove_snap_of, with,
};
use cloud_core::Timestamp;
use cloud_core::compute::{BEFORE_RESIZE, DiskJob, NewDisk};
use host_state::metadata::{ConfigDrive, RandomSeed};
use rados::Local;
use rados_core::{Host, Pool};
use rbd_core::{Image, directory};
use runtime::System;

/// Begins the name of the snapshot that has a disk's newest content while its resize is reverted.
const BEFORE_REVERT: &str = "loligo-server.before-revert-";

/// Does what a server waits for. New disks may be made of `images`.
pub async fn execute([vms, images]: [Pool<Local>; 2], job: DiskJob, stop: Stop) -> Result<(), Fail> {
    match job {
        DiskJob::Make(disks) => {
            for disk in &disks {
                make(&vms, &images, disk, &stop).await?;
            }
            Ok(())
        }
        DiskJob::Config { name, content, .. } => {
            config(&vms, &name, &content.expect("a job for a config drive has its content")).await
        }
        DiskJob::Grow { name, bytes } => {
            with(open(&vms, &name).await?, async |disk: &Image<Local>| grow(disk, bytes).await).await
        }
        DiskJob::GoBack { name, not_before } => {
            holders::check(&vms, &name, Action::RevertResize).await?;
            let go_back = async |disk: &Image<Local>| go_back(disk, &name, not_before).await;

            // The disk shrinks, and its newer content may be what has filled the pool's quota.
            change(&forced(&vms), &name, go_back).await
        }
        DiskJob::Retire { name } => {
            holders::check_deletion(&vms, &name, Action::DeleteDisk).await?;
            discard_after(&vms, &name, KEPT).await?;
            remove(&vms, &name).await
        }
        // A rebuild that has failed may have left no disk.
        DiskJob::Forget { name } => remove_snap_of(&vms, &name, BEFORE_RESIZE).await,
        DiskJob::Fence(_) | DiskJob::AwaitClosed { .. } | DiskJob::Verify { .. } | DiskJob::Snapshot(_) => {
            unreachable!("its images are in several pools, so `job_runner` opens them")
        }
        DiskJob::Remove(names) => {
            for name in &names {
                holders::delete(&vms, name, Action::DeleteDisk).await?;
            }
            Ok(())
        }
    }
}

async fn make(vms: &Pool<Local>, images: &Pool<Local>, disk: &NewDisk, stop: &Stop) -> Result<(), Fail> {
    let fill = async |new: &str| {
        let image = NewImage { pool: vms, name: new, bytes: disk.bytes, order: 0 };
        if let Some(source) = &disk.copy_of {
            return image.of_disk(&source.disk, &snap_name(&source.snapshot), stop).await;
        }

        let Some(id) = &disk.from else {
            image.empty().await?;
            let Some((file_system, label)) = disk.format.clone() else { return Ok(()) };
            let format = async |image: &Image<Local>| mkfs::format(image, file_system, label, stop).await;
            return with(open(vms, new).await?, format).await;
        };
        image.of_image(images, id, disk.packing.as_deref(), stop).await
    };
    if disk.anew { rebuild(vms, &disk.name, fill).await } else { build(vms, &disk.name, fill).await }
}

/// The files in it may have changed since it was made, so it is always made anew.
async fn config<R: Host>(vms: &Pool<R>, name: &str, content: &ConfigDrive) -> Result<(), Fail> {
    let mut seed: RandomSeed = [0; _];
    System::random(&mut seed);
    let bytes = host_state::drive::image(&content.files(&seed));
    remove(vms, name).await?;

    build(vms, name, async |new: &str| {
        directory::create(vms, new, bytes.len() as u64, &super::defaults(vms).await?).await.at(new)?;
        let write = async |disk: &Image<R>| disk.write(0, bytes.into()).await.at(new);
        with(open(vms, new).await?, write).await
    })
    .await
}

async fn grow<R: Host>(disk: &Image<R>, bytes: u64) -> Result<(), Fail> {
    // A disk that keeps its size gets no snapshot, so a revert leaves it as it is.
    if disk.size() >= bytes {
        return Ok(());
    }

    ensure_snap(disk, BEFORE_RESIZE).await?;
    disk.resize(bytes, false, |_, _| ()).await.at("the server's disk grows")
}

async fn go_back<R: Host>(disk: &Image<R>, name: &str, not_before: Timestamp) -> Result<(), Fail> {
    // Without a snapshot the disk has not grown, or was rolled back by an earlier attempt.
    if let Ok(snapshot) = disk.header().user_snap(BEFORE_RESIZE).map(|snap| snap.info.clone()) {
        if Timestamp::from(snapshot.timestamp) < not_before {
            tracing::warn!(
                "{name} is not rolled back: its snapshot {BEFORE_RESIZE} is older than the resize"
            );
        } else {
            let newest = format!("{BEFORE_REVERT}{}", snapshot.id.0);
            ensure_snap(disk, &newest).await?;
            former::keep(disk.pool(), name, &newest).await?;
            disk.snap_rollback(BEFORE_RESIZE, |_, _| ()).await.at("the server's disk goes back")?;
        }
        remove_snap(disk, BEFORE_RESIZE).await?;
    }

    for snap in disk.snaps().await.at(name)? {
        if snap.info.name.starts_with(BEFORE_REVERT) {
            remove_snap(disk, &snap.info.name).await?;
        }
    }
    Ok(())
}
