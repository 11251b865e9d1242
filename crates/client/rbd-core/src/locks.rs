//! Locks that people put on an image by hand (`rbd lock add`). They are the same lock as the exclusive one
//! that clients hand over by themselves, under other names: so neither can be had while the other is there.

use crate::header::LOCK;
use crate::state::Image;
use rados_core::Host;
use rados_core::lock::Lock;
use types::lock::{LockInfo, LockerId};
use types::{EntityName, Errno};

impl<R: Host> Image<R> {
    /// Everyone who has the lock.
    pub async fn lockers(&self) -> Result<LockInfo, Errno> {
        self.0.pool.lock_info(self.header_name(), LOCK).await
    }

    /// Locks the image. With a tag, all who name the same one can have the lock at a time. EBUSY when
    /// somebody else has it.
    pub async fn lock_by_hand(&self, cookie: &str, tag: Option<&str>) -> Result<(), Errno> {
        let lock = Lock { name: LOCK.into(), cookie: cookie.into(), ..Lock::default() };
        let locked = match tag {
            Some(tag) => self.0.pool.lock_shared(self.header_name(), &Lock { tag: tag.into(), ..lock }).await,
            None => self.0.pool.lock_exclusive(self.header_name(), &lock).await,
        };
        self.tell_if_done(locked).await
    }

    /// Lets go of the lock that was taken under that name. ENOENT when it was not.
    pub async fn unlock_by_hand(&self, cookie: &str) -> Result<(), Errno> {
        self.tell_if_done(self.0.pool.unlock(self.header_name(), LOCK, cookie).await).await
    }

    /// Takes the lock away from a holder, and blocklists it. ENOENT when it has none.
    pub async fn break_lock(&self, entity: EntityName, cookie: &str) -> Result<(), Errno> {
        let id = LockerId { entity, cookie: cookie.to_owned().into() };
        let info = self.lockers().await?;
        let facts = info.lockers.get(&id).ok_or(Errno::ENOENT)?;
        self.tell_if_done(self.fence_and_break(&id, facts).await).await
    }

    /// Librbd lists the lockers that it has read with the header.
    async fn tell_if_done(&self, change: Result<(), Errno>) -> Result<(), Errno> {
        change?;
        self.tell_update().await;
        Ok(())
    }
}
