//! [`Undo`]: the snapshot that keeps an image's former state while `import-diff` writes over it.
//!
//! A command touches only the snapshot that it took itself. The image may have been in use since a killed
//! command left one, so only the user knows whether to roll back to that, or to remove it.

use super::fail::errno_text;
use rados::Rados;
use rbd::LocalImage;
use runtime::say::aside;
use types::Errno;

/// The time follows it.
const PREFIX: &str = "loligo-import-diff.";

pub struct Undo {
    image: LocalImage,
    snapshot: String,
    /// Another client may have had the image open when the snapshot was taken.
    was_shared: bool,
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

        let was_shared = may_be_shared(image).await;
        let now = image.pool().rados.now();
        let snapshot = format!("{PREFIX}{}.{:09}", now.sec, now.nsec);
        match image.snap_create(&snapshot).await {
            Ok(()) => Ok(Some(Undo { image: image.clone(), snapshot, was_shared })),
            Err(e @ (Errno::EDQUOT | Errno::EPERM | Errno::EACCES | Errno::EINVAL)) => {
                aside(&format!("rbd: warning: no snapshot keeps the former state: {}", errno_text(e)));
                Ok(None)
            }
            Err(e) => Err(e),
        }
    }

    /// Gives the former state up.
    pub async fn discard(self) -> Result<(), Errno> {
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
        if self.was_shared || may_be_shared(&self.image).await {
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
