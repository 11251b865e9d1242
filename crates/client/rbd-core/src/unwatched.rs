//! A handle without a watch hears of no change, and nobody waits for it before removing what it reads.
//!
//! The OSDs answer ENOENT both for a hole and for an object of a removed snapshot or image. So after a read
//! that has missed an object, such a handle asks whether all that it reads is still there. A removal shows in
//! the header or in the trash before the first object goes.

use crate::directory;
use crate::state::Image;
use rados_core::{Host, Op};
use types::{Errno, SnapId};

impl<R: Host> Image<R> {
    /// False for a handle that was opened read-only, or by a user who may not watch.
    pub(crate) fn has_watch(&self) -> bool {
        self.0.lease.start.get().is_some()
    }

    fn with_ancestors(&self) -> impl Iterator<Item = Image<R>> {
        std::iter::successors(Some(self.clone()), Image::parent)
    }

    /// Changes when the image or one of its ancestors gets another parent, or loses it.
    pub(crate) fn generations(&self) -> Vec<u64> {
        self.with_ancestors().map(|image| image.0.generation.get()).collect()
    }

    /// ENOENT if the snapshot or image that is read has been removed. Whoever finds objects by other means
    /// than a read or a diff asks this after the last request.
    pub async fn check_remains(&self) -> Result<(), Errno> {
        if self.0.read_only {
            Box::pin(self.revalidate()).await?;
        }
        self.check_readable(self.snap())
    }

    /// Brings the headers of the image and of its ancestors up to date.
    async fn revalidate(&self) -> Result<(), Errno> {
        // The header outlives the data, and the entry in the trash outlives the header.
        if self.snap() == SnapId::HEAD {
            match directory::is_being_removed(self.pool(), self.id()).await {
                Ok(true) => return Err(Errno::ENOENT),
                Ok(false) | Err(Errno::EPERM) => {}
                Err(e) => return Err(e),
            }
        }

        // An ancestor without a parent stays as it is for as long as its clone names it.
        let mut next = Some(self.clone());
        while let Some(image) = next {
            image.reload_if_changed().await?;
            next = image.parent().filter(|parent| parent.parent().is_some());
        }
        Ok(())
    }

    async fn reload_if_changed(&self) -> Result<(), Errno> {
        let version = self.pool().operate(self.header_name(), Op::read().stat()).await?.user_version;
        if self.0.confirmed_version.get() != Some(version) {
            self.reload().await?;
            self.0.confirmed_version.set(Some(version));
        }
        Ok(())
    }
}
