//! A whole staging image replaces an RBD image. The cloud does this for its disks, and `loligo backup` for
//! other images. [`backup_core::swap`] decides the steps.

use crate::disks::{SNAPSHOT_PREFIX, each_chunk};
use crate::holders::{self, Action};
use backup_core::swap::{self, Name, Observed, Step};
use backup_core::{CHUNK_BYTES, chunks};
use rados::{Errno, Local, Pool, Rados};
use rbd::header::input;
use rbd::{Header, LocalImage, Open, Snap, directory, names};
use std::fmt;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use types::rbd::{TrashImage, feature, protection, snap_ns};

/// For so many days the trash refuses to remove a replaced image.
pub const FORMER_KEPT_DAYS: u64 = 7;
const FORMER_KEPT: Duration = Duration::from_secs(FORMER_KEPT_DAYS * 86_400);
/// The wait for others to close an image. It outlasts the watch of a dead client.
const CLOSE_WAIT: Duration = Duration::from_secs(40);

/// Why an image was not replaced.
#[derive(Debug)]
pub enum Error {
    /// The image is as it was.
    Refused(String),
    /// It may have been broken off anywhere. A repetition goes on from there.
    Failed(Errno),
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Error {
        Error::Failed(errno)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Refused(why) => f.write_str(why),
            Error::Failed(errno) => write!(f, "{errno}"),
        }
    }
}

impl std::error::Error for Error {}

pub(crate) fn unless_missing<T>(result: Result<T, Errno>) -> Result<Option<T>, Errno> {
    match result {
        Err(Errno::ENOENT) => Ok(None),
        other => other.map(Some),
    }
}

/// The snapshots that users have made. Those of backups only make the next backup quicker.
fn users_snapshots(header: &Header) -> impl Iterator<Item = &Snap> {
    let is_users = |snap: &&Snap| {
        snap.info.namespace.kind == snap_ns::USER && !snap.info.name.starts_with(SNAPSHOT_PREFIX)
    };
    header.snaps.values().filter(is_users)
}

/// The image that a restore replaces.
pub struct Former {
    /// Its RBD id, which finds it in the trash.
    pub id: String,
    /// Mirroring or a group knows it by that id. So it stays, and the staging image is copied into it.
    pub is_overwritten: bool,
    pub(crate) header: Header,
    name: String,
}

impl Former {
    /// `None` if there is no such image.
    pub async fn find(pool: &Pool<Local>, name: &str) -> Result<Option<Former>, Errno> {
        let Some(id) = unless_missing(directory::id_of(pool, name).await)? else { return Ok(None) };
        let Some(header) = unless_missing(Header::load(pool, &id, true).await)? else { return Ok(None) };

        let is_overwritten = holders::is_mirrored(&header) || header.group.is_some();
        Ok(Some(Former { id, is_overwritten, header, name: name.to_owned() }))
    }

    /// The snapshots that the staging image must have, too.
    pub fn snapshots(&self) -> impl Iterator<Item = &Snap> {
        users_snapshots(&self.header).filter(|_| !self.is_overwritten)
    }

    /// Refuses an image that others hold against this action, or that cannot be written.
    pub async fn check_free(&self, pool: &Pool<Local>, action: Action) -> Result<(), Error> {
        self.free_within(pool, action, Duration::ZERO).await
    }

    /// As [`Former::check_free`], but a backup that takes its snapshot just now does not fail a restore.
    pub async fn await_free(&self, pool: &Pool<Local>, action: Action) -> Result<(), Error> {
        self.free_within(pool, action, CLOSE_WAIT).await
    }

    async fn free_within(&self, pool: &Pool<Local>, action: Action, limit: Duration) -> Result<(), Error> {
        let refuse = |why: &str| Err(Error::Refused(format!("{} {why}", self.name)));

        let began = Instant::now();
        while let Some(obstacle) = holders::obstacle_by_id(pool, &self.id, action).await? {
            if obstacle.is_final || began.elapsed() >= limit {
                return refuse(obstacle.holder.reason());
            }
            sleep(Duration::from_millis(250)).await;
        }

        if self.header.has(feature::JOURNALING) {
            return refuse("has a journal, which loligo does not write: disable the feature journaling");
        }
        Ok(())
    }

    /// True if a copy of this staging image into the image has begun.
    pub fn is_being_overwritten_by(&self, staging_id: &str) -> bool {
        self.header.user_snap(&undo_snapshot(staging_id)).is_ok()
    }

    /// Refuses a staging image that lacks one of the image's snapshots.
    pub async fn check_snapshots(&self, pool: &Pool<Local>, staging_id: &str) -> Result<(), Error> {
        let staging = Header::load(pool, staging_id, true).await?;
        match self.snapshots().find(|snap| staging.user_snap(&snap.info.name).is_err()) {
            Some(new) => {
                Err(Error::Refused(format!("{} got the snapshot {} meanwhile", self.name, new.info.name)))
            }
            None => Ok(()),
        }
    }
}

/// The snapshot that keeps the former content of an image which is overwritten by this staging image.
pub fn undo_snapshot(staging_id: &str) -> String {
    format!("before-restore-{staging_id}")
}

async fn look_up(pool: &Pool<Local>, name: &str) -> Result<Name, Errno> {
    let opens = unless_missing(directory::id_of(pool, name).await)?;
    let entry = pool.call(names::DIRECTORY, "rbd", "dir_get_id", &input(|e| e.put(name))).await;
    let listed = match unless_missing(entry)? {
        Some(id) => Some(denc::from_bytes(&id).map_err(|_| Errno::EIO)?),
        None => None,
    };
    Ok(Name { opens, listed })
}

async fn observe(pool: &Pool<Local>, name: &str, staging: &str) -> Result<Observed, Errno> {
    let target = look_up(pool, name).await?;
    let is_trashed = match &target.listed {
        Some(id) => unless_missing(directory::trash_entry(pool, id).await)?.is_some(),
        None => false,
    };
    Ok(Observed { target, staging: look_up(pool, staging).await?, is_trashed })
}

async fn change_directory(pool: &Pool<Local>, method: &str, arguments: &[&str]) -> Result<(), Errno> {
    let arguments = input(|e| arguments.iter().for_each(|argument| e.put(*argument)));
    pool.call_write(names::DIRECTORY, "rbd", method, &arguments).await
}

async fn enter_trash(pool: &Pool<Local>, id: &str, label: &str, kept: Duration) -> Result<(), Errno> {
    let now = pool.rados.now();
    let entry = TrashImage {
        source: 0,
        name: label.to_owned(),
        deletion_time: now,
        deferment_end_time: now + kept,
        state: 0,
    };

    let arguments = input(|e| {
        e.put(id);
        e.put(&entry);
    });
    pool.call_write(names::TRASH, "rbd", "trash_add", &arguments).await
}

fn staging_is_gone(staging: &str) -> Error {
    Error::Refused(format!("somebody has removed {staging}"))
}

/// The swap alone, without the checks of [`replace`]. It can be repeated. The trash refuses to remove the
/// former image for the time `kept`.
pub async fn swap_names(
    pool: &Pool<Local>,
    name: &str,
    staging: &str,
    staging_id: &str,
    label: &str,
    kept: Duration,
) -> Result<(), Error> {
    loop {
        match swap::next_step(&observe(pool, name, staging).await?, staging_id) {
            Step::HideStaging => pool.remove(names::id(staging)).await?,
            Step::Redirect => pool.write_full(names::id(name), input(|e| e.put(staging_id))).await?,
            Step::Trash(former) => enter_trash(pool, &former, label, kept).await?,
            Step::Unlist(former) => change_directory(pool, "dir_remove_image", &[name, &former]).await?,
            Step::Rename => change_directory(pool, "dir_rename_image", &[staging, name, staging_id]).await?,
            Step::Done => return Ok(()),
            Step::StagingIsGone => return Err(staging_is_gone(staging)),
        }
    }
}

async fn copy(staging: &LocalImage, image: &LocalImage) -> Result<(), Errno> {
    // A guest that starts meanwhile must not write between us.
    if image.header().has(feature::EXCLUSIVE_LOCK) {
        image.acquire_for_good().await?;
    }
    match image.snap_create(&undo_snapshot(staging.id())).await {
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(e) => return Err(e),
    }

    let size = staging.size();
    if image.size() < size {
        image.resize(size, false, |_, _| ()).await?;
    }
    let copy_chunk = async |n: usize| {
        let offset = n as u64 * CHUNK_BYTES;
        let bytes = staging.read(offset, chunks::length(size, n)).await?;
        if rbd::stream::is_zero(&bytes) {
            return image.write_zeroes(offset, bytes.len() as u64).await;
        }
        image.write(offset, bytes).await
    };
    each_chunk(size.div_ceil(CHUNK_BYTES) as usize, copy_chunk).await
}

async fn overwrite(pool: &Pool<Local>, former: &Former, staging_id: &str) -> Result<(), Errno> {
    let staging = LocalImage::open_id(pool, staging_id, &Open { read_only: true, ..Open::default() }).await?;
    let copied = async {
        let image = LocalImage::open_id(pool, &former.id, &Open::default()).await?;
        let copied = copy(&staging, &image).await;
        copied.and(image.close().await)
    };
    let copied = copied.await;
    copied.and(staging.close().await)
}

/// Makes `name` open the content of a whole staging image. The former image is called `label` in the trash.
/// It can be repeated. Afterwards the caller removes the staging image, if there still is one of that name.
pub async fn replace(
    pool: &Pool<Local>,
    name: &str,
    staging: &str,
    staging_id: &str,
    label: &str,
) -> Result<(), Error> {
    if !swap::is_live(&look_up(pool, name).await?, staging_id)
        && let Some(former) = Former::find(pool, name).await?
    {
        if look_up(pool, staging).await?.listed.as_deref() != Some(staging_id) {
            return Err(staging_is_gone(staging));
        }

        // A copy that has begun must end, whoever has opened the image since.
        let has_begun = former.is_being_overwritten_by(staging_id);
        if !has_begun {
            former.await_free(pool, Action::RestoreInPlace).await?;
        }
        if has_begun || former.is_overwritten {
            let copied = overwrite(pool, &former, staging_id).await;

            // Without its snapshot nothing has been written, and repeating would not help.
            if copied == Err(Errno::EDQUOT)
                && Header::load(pool, &former.id, true).await?.user_snap(&undo_snapshot(staging_id)).is_err()
            {
                return Err(Error::Refused(format!(
                    "{name} has reached its snapshot limit or its pool's quota"
                )));
            }
            return Ok(copied?);
        }
        former.check_snapshots(pool, staging_id).await?;
    }

    swap_names(pool, name, staging, staging_id, label, FORMER_KEPT).await
}

/// Removes the users' snapshots whose names begin so from the image with this id, which may be in the trash.
pub async fn remove_snapshots(pool: &Pool<Local>, id: &str, prefix: &str) -> Result<(), Errno> {
    let image = LocalImage::open_id(pool, id, &Open::default()).await?;
    let removed = async {
        image.finish_snap_removals().await?;
        for Snap { info, protection, .. } in image.snaps().await? {
            if info.namespace.kind != snap_ns::USER || !info.name.starts_with(prefix) {
                continue;
            }
            if protection != protection::UNPROTECTED {
                image.snap_unprotect(&info.name).await?;
            }
            image.snap_remove(info.id).await?;
        }

        Ok::<(), Errno>(())
    };
    let removed = removed.await;
    removed.and(image.close().await)
}

/// Removes a staging image, if there is one of this name. EBUSY if it is open, or is its disk already.
pub async fn discard(pool: &Pool<Local>, staging: &str) -> Result<(), Errno> {
    let Some(id) = look_up(pool, staging).await?.listed else { return Ok(()) };
    let target = look_up(pool, swap::target_of(staging).ok_or(Errno::EINVAL)?).await?;
    let watchers = unless_missing(pool.watchers(names::header(&id)).await)?.unwrap_or_default();
    if swap::is_live(&target, &id) || !watchers.is_empty() {
        return Err(Errno::EBUSY);
    }

    // It leaves the directory first, so that half a staging image is never swapped in.
    directory::trash_move_as(pool, staging, &id, staging, Duration::ZERO).await?;
    purge(pool, &id).await
}

/// Removes a staging image from the trash.
pub(crate) async fn purge(pool: &Pool<Local>, id: &str) -> Result<(), Errno> {
    unless_missing(remove_snapshots(pool, id, "").await)?;
    directory::trash_remove(pool, id, true, |_, _| ()).await
}

/// Ends a swap of this image that was broken off, and gives the names of its other staging images.
pub async fn resume(pool: &Pool<Local>, name: &str, label: &str) -> Result<Vec<String>, Error> {
    let mut others = Vec::new();
    for (staging, id) in directory::list(pool).await? {
        if swap::target_of(&staging) != Some(name) {
            continue;
        }
        if swap::is_live(&look_up(pool, name).await?, &id) {
            swap_names(pool, name, &staging, &id, label, FORMER_KEPT).await?;
        } else {
            others.push(staging);
        }
    }

    Ok(others)
}
