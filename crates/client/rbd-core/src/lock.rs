//! The exclusive lock: one client writes an image, and hands the lock over when another asks.
//!
//! The lock lies on the header. Its cookie names the watch of its owner. So others see whether the owner
//! lives, and ask it by a notify. An owner that is gone is blocklisted before its lock is broken: it
//! cannot write any more, wherever it is.

use crate::header::LOCK;
use crate::notify::{ClientId, NOTIFY, News, read_response, tell_all};
use crate::state::Image;
use crate::sync::{Boxed, within};
use rados_core::lock::Lock;
use rados_core::{Host, Note, Op, Rados, fence};
use std::time::Duration;
use types::lock::{LockerId, LockerInfo, kind};
use types::rbd::feature;
use types::{EntityAddr, Errno, Utime};

/// The tag of locks that clients hand over by themselves.
const TAG: &str = "internal";
const COOKIE: &str = "auto ";
/// Until an owner that has agreed is asked again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Until an owner that lives but does not answer is asked again.
const RETRY: Duration = Duration::from_secs(1);

fn lock(cookie: &str, tag: &str) -> Lock {
    Lock { name: LOCK.into(), cookie: cookie.into(), tag: tag.into(), ..Lock::default() }
}

/// How the monitors want an address.
pub fn blocklist_name(addr: &EntityAddr) -> String {
    fence::entry_name(addr)
}

/// Blocklists a client, by its [`blocklist_name`]. With 0 seconds the cluster sets the time.
pub async fn shut_out(rados: &impl Rados, addr: &str, seconds: u64) -> Result<(), Errno> {
    fence::blocklist(rados, addr, (seconds > 0).then(|| Duration::from_secs(seconds))).await
}

impl<R: Host> Image<R> {
    /// True while this client has the lock.
    pub fn is_owner(&self) -> bool {
        self.0.owner.is_held()
    }

    pub(crate) fn client_id(&self) -> ClientId {
        let handle = self.0.watch.borrow().as_ref().map_or(0, |w| w.id.0);
        ClientId { gid: self.rados().global_id(), handle }
    }

    /// Tells everyone who has the image open, without waiting for them.
    pub(crate) fn tell(&self, notification: News) {
        let image = self.clone();
        self.rados().spawn(async move {
            tell_all(&image.0.pool, image.header_name(), notification).await;
        });
    }

    /// As [`Image::is_owner`], by what the OSD says: the lock may have been taken away. ESHUTDOWN when
    /// this client is blocklisted.
    pub async fn check_owner(&self) -> Result<bool, Errno> {
        let op = Op::read().assert_locked(&lock(&self.0.owner.cookie(), TAG), kind::EXCLUSIVE);
        match self.0.pool.operate(self.header_name(), op).await {
            Ok(_) => Ok(true),
            Err(Errno::EBUSY | Errno::ENOENT) => Ok(false),
            Err(e) => Err(e),
        }
    }

    /// A change of the header that fails when we do not own the image any more.
    pub(crate) fn guarded(&self) -> Op {
        self.0.is_unannounced.set(true);
        self.if_owner(Op::write())
    }

    /// While we have the lock, `op` fails with EBUSY if the OSD knows better.
    pub(crate) fn if_owner(&self, op: Op) -> Op {
        if !self.0.owner.is_held() {
            return op;
        }
        op.assert_locked(&lock(&self.0.owner.cookie(), TAG), kind::EXCLUSIVE)
    }

    /// The client that has the lock, and hands it over by itself. ENOENT without one, EBUSY when somebody has
    /// locked the image by hand.
    pub async fn owner(&self) -> Result<(LockerId, LockerInfo), Errno> {
        let info = self.lockers().await?;
        let is_ours = info.kind == kind::EXCLUSIVE && info.tag == TAG;
        let (id, facts) = info.lockers.into_iter().next().ok_or(Errno::ENOENT)?;
        if is_ours && id.cookie.starts_with(COOKIE.as_bytes()) { Ok((id, facts)) } else { Err(Errno::EBUSY) }
    }

    // ---- getting it ---------------------------------------------------------------------------------------

    /// Gets the lock, however long its owner needs. EBUSY when it is locked by hand, EROFS when its owner
    /// keeps it.
    pub async fn acquire(&self) -> Result<(), Errno> {
        self.acquire_by(true).await
    }

    /// The same without asking another owner: EROFS while there is one.
    pub(crate) async fn acquire_if_free(&self) -> Result<(), Errno> {
        self.acquire_by(false).await.map_err(|e| if e == Errno::EBUSY { Errno::EROFS } else { e })
    }

    #[inline(never)]
    pub(crate) fn acquire_by(&self, may_request: bool) -> Boxed<'_, Result<(), Errno>> {
        Box::pin(async move {
            let owner = &self.0.owner;
            let _one = owner.acquiring.enter_alone().await;
            if owner.held.get() {
                return Ok(());
            }

            // The owner may turn the feature off while we wait.
            let was_enabled = self.header().has(feature::EXCLUSIVE_LOCK);
            let is_disabled = || was_enabled && !self.header().has(feature::EXCLUSIVE_LOCK);

            loop {
                // Others would fence an owner without a watch.
                if self.0.closed.get() {
                    return Err(Errno::ESHUTDOWN);
                }
                self.catch_up().await?;
                if is_disabled() {
                    return Ok(());
                }

                let cookie = format!("{COOKIE}{}", self.client_id().handle);
                match self.0.pool.lock_exclusive(self.header_name(), &lock(&cookie, TAG)).await {
                    Ok(()) | Err(Errno::EEXIST) => {
                        *owner.cookie.borrow_mut() = cookie;
                        break;
                    }
                    Err(Errno::EBUSY) => self.request_lock(may_request).await?,
                    Err(e) => return Err(e),
                }
            }

            // Whoever had the lock may have changed anything.
            let prepared = async {
                self.reload().await?;

                // The client that enabled the lock may have died before these writers knew of it.
                if self.has_other_writers() {
                    self.announce_to_all().await?;
                    self.reload().await?;
                }
                self.open_map().await
            };
            let prepared = self.note_fence(prepared.await);
            if prepared.is_err() || is_disabled() {
                self.unlock().await;
                return prepared;
            }

            // If the watch was lost meanwhile, so may the lock be. The next lease tells.
            if owner.cookie() != format!("{COOKIE}{}", self.client_id().handle) {
                self.0.lease.start.update(|start| start.and(Some(Utime::default())));
            }
            owner.held.set(true);
            self.rados().note(Note::Event, || format!("image {}: the lock is ours", self.title()));
            self.tell(News::Acquired(self.client_id()));
            Ok(())
        })
    }

    /// Gets the lock, and keeps it: others that ask are refused. After a release, writes fail with EROFS.
    pub async fn acquire_for_good(&self) -> Result<(), Errno> {
        self.acquire().await?;
        self.0.owner.keep.set(true);
        self.0.owner.is_manual.set(true);
        Ok(())
    }

    /// Asks for the lock, and waits until another try makes sense. Without `may_request`, only a dead owner
    /// lets it go.
    async fn request_lock(&self, may_request: bool) -> Result<(), Errno> {
        let oid = self.header_name();
        let owner = &self.0.owner;
        let info = self.0.pool.lock_info(oid.clone(), LOCK).await?;
        let Some((id, facts)) = info.lockers.iter().next() else { return Ok(()) };
        let handle = std::str::from_utf8(&id.cookie).ok().and_then(|c| c.strip_prefix(COOKIE)?.parse().ok());
        let Some(handle) = handle.filter(|_| info.kind == kind::EXCLUSIVE && info.tag == TAG) else {
            return Err(Errno::EBUSY);
        };

        if !may_request {
            return match self.is_alive(facts, handle).await? {
                true => Err(Errno::EROFS),
                false => self.break_dead(id, facts).await,
            };
        }

        let before = owner.releases.get();
        let request = News::Requested(self.client_id(), false).write();
        let (_, replies) = self.0.pool.notify(oid, request, NOTIFY).await;
        match replies.replies.values().find_map(read_response) {
            Some(Ok(())) => {
                let released = self.0.changed.until(|| (owner.releases.get() != before).then_some(()));
                within(self.rados().sleep(RETRY_INTERVAL), released).await;
                Ok(())
            }
            Some(Err(Errno::EROFS)) => Err(Errno::EROFS),
            Some(Err(_)) => {
                self.rados().sleep(RETRY).await;
                Ok(())
            }
            None if self.is_alive(facts, handle).await? => {
                self.rados().sleep(RETRY).await;
                Ok(())
            }
            None => self.break_dead(id, facts).await,
        }
    }

    /// True while an owner watches the image.
    async fn is_alive(&self, facts: &LockerInfo, handle: u64) -> Result<bool, Errno> {
        let is_owner = |cookie: u64, a: &EntityAddr| {
            cookie == handle && (a.sock, a.nonce) == (facts.addr.sock, facts.addr.nonce)
        };
        let watchers = self.0.pool.watchers(self.header_name()).await?;
        Ok(watchers.iter().any(|w| is_owner(w.cookie, &w.addr)))
    }

    /// Breaks the lock of an owner without a watch. An owner that has closed the image meanwhile has no watch
    /// either, and must not be blocklisted.
    async fn break_dead(&self, id: &LockerId, facts: &LockerInfo) -> Result<(), Errno> {
        let info = self.0.pool.lock_info(self.header_name(), LOCK).await?;
        if !info.lockers.contains_key(id) {
            return Ok(());
        }

        // Another handle of this client has lost its watch, or was dropped. Its lease has ended.
        if self.is_own(id) { self.take_away(id).await } else { self.break_hold(id, facts).await }
    }

    pub(crate) fn is_own(&self, id: &LockerId) -> bool {
        id.entity.num as u64 == self.rados().global_id()
    }

    /// Blocklists a holder, and takes its lock away. EINVAL if that would fence this client.
    pub async fn break_hold(&self, id: &LockerId, facts: &LockerInfo) -> Result<(), Errno> {
        if self.settings().blocklist_on_break && self.is_own(id) {
            return Err(Errno::EINVAL);
        }
        self.fence_and_break(id, facts).await
    }

    pub(crate) async fn fence_and_break(&self, id: &LockerId, facts: &LockerInfo) -> Result<(), Errno> {
        self.fence_holder(id, facts).await?;

        // It may have died between a change and its notify.
        self.0.is_unannounced.set(true);
        self.take_away(id).await
    }

    /// Blocklists a client whose lock is about to be broken, unless the options say otherwise.
    pub(crate) async fn fence_holder(&self, id: &LockerId, facts: &LockerInfo) -> Result<(), Errno> {
        let addr = blocklist_name(&facts.addr);
        let settings = self.settings();
        self.rados().note(Note::Event, || {
            format!("image {}: the lock of {} at {addr} is broken", self.title(), id.entity)
        });

        if settings.blocklist_on_break {
            // A write that waits in a cut-off client must still find the fence, however late it comes.
            let term = match settings.blocklist_seconds {
                0 => fence::GUEST_TERM,
                seconds => Duration::from_secs(seconds),
            };
            fence::blocklist(self.rados(), &addr, Some(term)).await?;
        }
        Ok(())
    }

    async fn take_away(&self, id: &LockerId) -> Result<(), Errno> {
        match self.0.pool.break_lock(self.header_name(), LOCK, id).await {
            Ok(()) | Err(Errno::ENOENT) => Ok(()),
            Err(e) => Err(e),
        }
    }

    // ---- letting it go ------------------------------------------------------------------------------------

    /// Lets the lock go when all requests are done.
    pub async fn release(&self) {
        let _alone = self.0.io.enter_alone().await;
        self.drop_lock().await;
    }

    /// The same, when nothing else is done with the image.
    #[inline(never)]
    pub(crate) fn drop_lock(&self) -> Boxed<'_, ()> {
        Box::pin(async move {
            let owner = &self.0.owner;
            if !owner.held.get() {
                return;
            }
            let _one = owner.acquiring.enter_alone().await;

            // Librbd reads the header with its new lock only if it has heard of a change.
            if self.0.is_unannounced.get() || !self.0.announcing.is_empty() {
                self.tell_update().await;
            }

            owner.held.set(false);
            owner.keep.set(false);
            self.rados().note(Note::Event, || format!("image {}: the lock goes", self.title()));
            self.unlock().await;
        })
    }

    async fn unlock(&self) {
        self.close_map().await;
        let cookie = self.0.owner.cookie.take();

        // Without it, the others find out by themselves that we are gone.
        if self.0.pool.unlock(self.header_name(), LOCK, &cookie).await.is_ok() {
            self.tell(News::Released(self.client_id()));
        }
    }

    /// The lock's cookie follows our watch, or others would take us for dead.
    pub(crate) async fn renew_cookie(&self) {
        let owner = &self.0.owner;
        let _one = owner.acquiring.enter_alone().await;
        let new = format!("{COOKIE}{}", self.client_id().handle);
        if !owner.held.get() || owner.cookie() == new {
            return;
        }

        let input = crate::header::input(|e| {
            e.versioned(1, 1, |e| {
                e.put(LOCK);
                e.u8(kind::EXCLUSIVE);
                e.put(&*owner.cookie.borrow());
                e.put(TAG);
                e.put(&new);
            });
        });

        owner.is_renaming.set(true);
        let renamed = self.0.pool.call_write(self.header_name(), "lock", "set_cookie", &input).await;
        owner.is_renaming.set(false);

        match renamed {
            Ok(()) => *owner.cookie.borrow_mut() = new,
            Err(Errno::EBUSY) => self.lock_was_broken(),
            Err(_) => self.lost(),
        }
    }

    /// The lock is gone. The next write asks for it again, unless this client is fenced.
    pub(crate) fn lost(&self) {
        if self.0.owner.held.replace(false) {
            self.rados().note(Note::Error, || format!("image {}: the lock is lost", self.title()));
        }
        self.forget_map();
        self.0.generation.set(self.0.generation.get() + 1);
        self.0.stale.set(true);
    }
}
