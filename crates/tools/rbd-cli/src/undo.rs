//! [`Undo`]: the snapshot that keeps an image's former state while `import-diff` writes over it.
//!
//! A command touches only the snapshot that it took itself. The image may have been in use since a killed
//! command left one, so only the user knows whether to roll back to that, or to remove it.
//!
//! While the image is a mix of two states, its metadata names the snapshot with the former one. Commands that
//! would pass the mix on [refuse](check_whole) it.

use super::fail::{Done, Fail, Tried, errno_text};
use rados::Rados;
use rbd::LocalImage;
use runtime::say::aside;
use types::rbd::feature;
use types::{Errno, SnapId};

/// The time follows it.
const PREFIX: &str = "loligo-import-diff.";
/// The key of that metadata.
const MARK: &str = "loligo.import_diff";

pub struct Undo {
    image: LocalImage,
    snapshot: String,
    /// This client has kept the exclusive lock since before the snapshot, so no other has written.
    is_sole_writer: bool,
    /// An earlier command had left the image mixed, and the mark names its snapshot.
    was_mixed: bool,
}

impl Undo {
    /// Takes the snapshot. `None`, after a warning, if the image's limit or the user's rights allow none.
    pub async fn begin(image: &LocalImage) -> Result<Option<Undo>, Errno> {
        for left in image.header().snaps.values().filter(|snap| snap.info.name.starts_with(PREFIX)) {
            aside(&format!(
                "rbd: snapshot '{}' has the state before an interrupted import-diff",
                left.info.name
            ));
        }

        // A guest that has the image open must not lose its right to write.
        let is_sole_writer = image.header().has(feature::EXCLUSIVE_LOCK)
            && !may_be_shared(image).await
            && image.acquire_for_good().await.is_ok();

        let was_mixed = former_state(image).await?.is_some();
        let now = image.pool().rados.now();
        let snapshot = format!("{PREFIX}{}.{:09}", now.sec, now.nsec);
        match image.snap_create(&snapshot).await {
            Ok(()) => {
                if !was_mixed {
                    image.metadata_set(MARK, snapshot.as_bytes()).await?;
                }
                Ok(Some(Undo { image: image.clone(), snapshot, is_sole_writer, was_mixed }))
            }
            Err(e @ (Errno::EDQUOT | Errno::EPERM | Errno::EACCES | Errno::EINVAL)) => {
                aside(&format!("rbd: warning: no snapshot keeps the former state: {}", errno_text(e)));
                Ok(None)
            }
            Err(e) => Err(e),
        }
    }

    /// Gives the former state up, once the whole diff is applied.
    pub async fn commit(self) -> Result<(), Errno> {
        clear_mark(&self.image).await?;
        self.remove_snapshot().await
    }

    /// Removes the snapshot of an image that is as it was.
    pub async fn discard(self) -> Result<(), Errno> {
        if !self.was_mixed {
            clear_mark(&self.image).await?;
        }
        self.remove_snapshot().await
    }

    async fn remove_snapshot(self) -> Result<(), Errno> {
        let id = self.image.header().user_snap(&self.snapshot)?.info.id;
        self.image.snap_remove(id).await
    }

    /// Leaves the snapshot to the user.
    pub fn keep(self) {
        aside(&format!(
            "rbd: the image is partly changed; snapshot '{}' has its former state",
            self.snapshot
        ));
    }

    /// Brings the former state back. The snapshot stays if that fails, or could undo other clients' writes.
    pub async fn roll_back(self) -> Result<(), Errno> {
        if !self.is_sole_writer || may_be_shared(&self.image).await {
            aside("rbd: not rolling back, since another client may have written to the image");
            self.keep();
            return Err(Errno::EBUSY);
        }

        if let Err(e) = self.image.snap_rollback(&self.snapshot, |_, _| ()).await {
            aside(&format!("rbd: cannot roll back to snapshot '{}': {}", self.snapshot, errno_text(e)));
            return Err(e);
        }
        aside("rbd: the image was rolled back to its former state");
        self.discard().await
    }
}

/// False only if it is certain that no other client has the image open.
async fn may_be_shared(image: &LocalImage) -> bool {
    image.is_open_elsewhere().await != Ok(false)
}

/// The snapshot with the former state of an image that an `import-diff` has changed in part.
async fn former_state(image: &LocalImage) -> Result<Option<String>, Errno> {
    let header = image.header();
    if !header.snaps.values().any(|snap| snap.info.name.starts_with(PREFIX)) {
        return Ok(None);
    }

    let name = match image.metadata_get(MARK).await {
        Err(Errno::ENOENT) => return Ok(None),
        name => String::from_utf8_lossy(&name?).into_owned(),
    };
    Ok(header.user_snap(&name).ok().map(|snap| snap.info.name.clone()))
}

/// Notes that the image has a whole state again.
pub async fn clear_mark(image: &LocalImage) -> Result<(), Errno> {
    match image.metadata_remove(MARK).await {
        Err(Errno::ENOENT) => Ok(()),
        removed => removed,
    }
}

/// Fails if the state that this handle reads is a mix of two. `failed` is the command's last line.
pub async fn check_whole(image: &LocalImage, failed: &str) -> Done {
    if image.snap() != SnapId::HEAD {
        return Ok(());
    }
    let Some(snapshot) = former_state(image).await.tried(failed)? else { return Ok(()) };

    let text = format!(
        "rbd: an import-diff has changed only a part of image {}. Repeat it, or roll back to snapshot \
         '{snapshot}'. To use the image as it is, remove that snapshot.",
        image.name()
    );
    Err(Fail::new(Errno::EBUSY, text).and(failed))
}
