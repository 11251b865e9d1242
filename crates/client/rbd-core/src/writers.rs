//! The writers of an image that lacks the feature `exclusive-lock`.
//!
//! Any number of clients may write such an image. Each registers before its first change, as a holder of a
//! shared advisory lock on the header, and stays registered until it closes the image. Ceph's clients do not.
//!
//! Invariants:
//! - A writer that misses an announcement is fenced. Its write could otherwise arrive after a snapshot, a
//!   shrink or a migration that it knows nothing of.
//! - A shrink or a rollback has no other client's change beside it. Its client adds a *claim* to the lock and
//!   then looks for writers; a new writer registers and then looks for claims. So one sees the other.

use crate::directory::ignore;
use crate::header::WRITERS;
use crate::state::{Image, Registration};
use crate::sync::Boxed;
use messages::OsdFlags;
use rados_core::lock::Lock;
use rados_core::{Host, Op, Pool};
use std::time::Duration;
use types::Errno;
use types::lock::{LockInfo, LockerId, kind};
use types::rbd::feature;

/// The cookie of a claim begins so.
const CLAIM: &str = "claim ";
/// Between two looks at another client's claim.
const RETRY: Duration = Duration::from_millis(500);

fn entry(cookie: String) -> Lock {
    Lock { name: WRITERS.into(), cookie, ..Lock::default() }
}

impl<R: Host> Image<R> {
    fn writer_cookie(&self) -> String {
        format!("{:016x}", self.0.writer.id.get_or_init(|| self.rados().random()))
    }

    fn claim_cookie(&self) -> String {
        format!("{CLAIM}{}", self.writer_cookie())
    }

    /// True if this handle has an entry among the writers, as far as it knows.
    pub(crate) fn is_registered(&self) -> bool {
        self.0.writer.registration.get() != Registration::None
    }

    /// True if [`Image::register`] must precede the next change.
    pub(crate) fn must_register(&self) -> bool {
        self.0.writer.registration.get() != Registration::Active
            && !self.0.header.borrow().has(feature::EXCLUSIVE_LOCK)
    }

    /// While this handle is registered, `op` fails with EBUSY if its entry was removed.
    pub(crate) fn if_registered(&self, op: Op) -> Op {
        if !self.is_registered() {
            return op;
        }
        op.assert_locked(&entry(self.writer_cookie()), kind::SHARED)
    }

    /// True if the header shows a writer of another client.
    pub(crate) fn has_other_writers(&self) -> bool {
        self.header().writers.lockers.keys().any(|writer| !self.is_own(writer))
    }

    async fn add_entry(&self, cookie: String) -> Result<(), Errno> {
        let op = Op::write().assert_exists().lock(&entry(cookie), kind::SHARED);
        ignore(Errno::EEXIST, self.note_fence(self.pool().operate(self.header_name(), op).await.map(drop)))
    }

    async fn remove_entry(&self, cookie: &str) {
        // An entry that stays is removed by the next client that fences this one.
        let pool = Pool { flags: self.pool().flags | OsdFlags::FULL_TRY, ..self.pool().clone() };
        let _ = pool.unlock(self.header_name(), WRITERS, cookie).await;
    }

    /// Registers this handle, and waits for the end of another client's shrink or rollback.
    #[inline(never)]
    pub(crate) fn register(&self) -> Boxed<'_, Result<(), Errno>> {
        Box::pin(async move {
            let _one = self.0.owner.acquiring.enter_alone().await;
            let registration = &self.0.writer.registration;

            while self.must_register() {
                if self.0.closed.get() {
                    return Err(Errno::ESHUTDOWN);
                }
                self.catch_up().await?;
                if !self.is_registered() {
                    self.add_entry(self.writer_cookie()).await?;
                    registration.set(Registration::Waiting);
                }

                self.reload().await?;
                let header = self.header();
                let is_claim = |id: &&LockerId| id.cookie.starts_with(CLAIM.as_bytes()) && !self.is_own(id);
                match header.writers.lockers.keys().find(is_claim) {
                    Some(claim) => self.await_claim(claim, &header.writers).await?,
                    None if self.is_registered() => registration.set(Registration::Active),
                    None => {}
                }
            }
            Ok(())
        })
    }

    /// Waits a moment for a client that lives, and fences one that does not.
    async fn await_claim(&self, claim: &LockerId, writers: &LockInfo) -> Result<(), Errno> {
        let watchers = self.pool().watchers(self.header_name()).await?;
        if watchers.iter().any(|watcher| watcher.name == claim.entity) {
            self.rados().sleep(RETRY).await;
            return Ok(());
        }
        self.fence_writers(writers, |writer| writer.entity == claim.entity).await
    }

    /// Fences the other clients among `writers` that `is_lost` picks, unless they have left since.
    pub(crate) async fn fence_writers(
        &self,
        writers: &LockInfo,
        is_lost: impl Fn(&LockerId) -> bool,
    ) -> Result<(), Errno> {
        for (id, info) in writers.lockers.iter().filter(|(id, _)| !self.is_own(id) && is_lost(id)) {
            if self.pool().lock_info(self.header_name(), WRITERS).await?.lockers.contains_key(id) {
                self.fence_holder(id, info).await?;
                ignore(Errno::ENOENT, self.pool().break_lock(self.header_name(), WRITERS, id).await)?;
            }
        }
        Ok(())
    }

    /// Makes this handle the only one that changes the image, until [`Image::admit_writers`] or its close.
    /// EBUSY while another client writes it. The caller is alone in the image's gate.
    #[inline(never)]
    pub(crate) fn exclude_writers(&self) -> Boxed<'_, Result<(), Errno>> {
        Box::pin(async move {
            if self.header().has(feature::EXCLUSIVE_LOCK) {
                return Ok(());
            }

            self.0.writer.has_claim.set(true);
            self.add_entry(self.claim_cookie()).await?;
            self.reload().await?;

            // That fences the dead ones, and drains this client's other handles.
            if self.header().writers.lockers.len() > 2 {
                self.announce_to_all().await?;
                self.reload().await?;
            }

            if self.has_other_writers() || self.lacks_lock() { Err(Errno::EBUSY) } else { Ok(()) }
        })
    }

    pub(crate) async fn admit_writers(&self) {
        if self.0.writer.has_claim.replace(false) {
            self.remove_entry(&self.claim_cookie()).await;
        }
    }

    /// Does `work` between [`Image::exclude_writers`] and [`Image::admit_writers`].
    pub(crate) async fn as_sole_writer<T, E: From<Errno>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let done = match self.exclude_writers().await {
            Ok(()) => work.await,
            Err(e) => Err(e.into()),
        };
        self.admit_writers().await;
        done
    }

    /// Removes this handle's entries, when all its requests have ended.
    pub(crate) async fn unregister(&self) {
        self.admit_writers().await;
        if self.0.writer.registration.replace(Registration::None) != Registration::None {
            self.remove_entry(&self.writer_cookie()).await;
        }
    }
}
