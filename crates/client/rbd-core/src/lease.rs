//! A client uses an image only while it knows that the others still count on it.
//!
//! Once a client's watch has expired, others take snapshots without telling it, break its lock, and migrate
//! or remove the image. A client that was frozen or cut off learns of that only by its next ping. So it sends
//! a change, and believes a read, only for a while after a request that found the watch alive and the lock
//! ours.
//!
//! Invariant: a client that was fenced never changes the image again, also after its entry in the blocklist
//! has ended. Its successor has written since.

use crate::directory;
use crate::state::{Image, Registration};
use messages::ops::{Watch, watch_op};
use messages::{OpCode, OsdFlags, OsdOp};
use rados_core::{Host, Note, Op};
use std::time::Duration;
use types::rbd::feature;
use types::{Errno, Utime};

/// The lease of a new watch, whose timeout only the OSD knows (`osd_client_watch_timeout`).
pub(crate) const FIRST_TERM: Duration = Duration::from_secs(2);
/// Shorter than the time for which others repeat a notify.
const TERM_MAX: Duration = Duration::from_secs(20);
/// Until a watch that is being taken up again is checked again.
const RETRY: Duration = Duration::from_millis(200);

impl<R: Host> Image<R> {
    /// True when a change may be sent at once. A handle without a watch needs no lease.
    pub(crate) fn has_lease(&self) -> bool {
        let lease = &self.0.lease;
        let Some(start) = lease.start.get() else { return true };

        // A clock that has gone back says nothing about the time that has passed.
        !lease.is_fenced.get() && (start..start + lease.term.get()).contains(&self.rados().now())
    }

    /// Waits until a change may be sent. ESHUTDOWN for a client that was fenced, and EBUSY if its lock was
    /// broken without a fence.
    pub(crate) async fn renew_lease(&self) -> Result<(), Errno> {
        if self.has_lease() {
            return Ok(());
        }
        Box::pin(self.renew_expired_lease()).await
    }

    /// The same right before a change. The renewal may show that the image has changed sides meanwhile.
    pub(crate) async fn lease_for_change(&self) -> Result<(), Errno> {
        self.renew_lease().await?;
        if self.is_open_side(false) { Ok(()) } else { Err(Errno::EROFS) }
    }

    async fn renew_expired_lease(&self) -> Result<(), Errno> {
        let began = self.rados().now();
        let _one = self.0.lease.renewing.enter_alone().await;
        while !self.has_lease() {
            self.check_not_fenced()?;
            let cookie = self.0.owner.cookie();
            let start = self.rados().now();

            match self.note_fence(self.0.pool.operate(self.header_name(), self.lease_op()).await) {
                Ok(_) => self.begin_lease(start).await?,
                // A change of the cookie that is under way may have overtaken this request's resend.
                Err(Errno::EBUSY) if cookie == self.0.owner.cookie() && !self.0.owner.is_renaming.get() => {
                    self.lock_was_broken();
                    return self.check_not_fenced().and(Err(Errno::EBUSY));
                }
                Err(Errno::ETIMEDOUT) if self.is_overdue(began) => return Err(Errno::ETIMEDOUT),
                Err(Errno::EBUSY | Errno::ENOTCONN | Errno::ETIMEDOUT) if !self.0.closed.get() => {
                    self.rados().sleep(RETRY).await;
                }
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }

    /// A request that left at `start` has found the watch alive.
    async fn begin_lease(&self, start: Utime) -> Result<(), Errno> {
        let lease = &self.0.lease;
        if lease.term.get() == FIRST_TERM {
            let me = self.client_id();
            let watchers = self.0.pool.watchers(self.header_name()).await?;
            if let Some(own) = watchers.iter().find(|w| w.name.num as u64 == me.gid && w.cookie == me.handle)
            {
                lease.term.set(TERM_MAX.min(Duration::from_secs(own.timeout_secs.into()) * 2 / 3));
            }
        }

        // A client may die between a change and its notify. Requests inside the gate need the header, too.
        let has_missed = lease.has_missed.get();
        if !self.is_owner() && !planted!(ImpatientSnapshot) {
            self.0.stale.set(true);
        }
        self.refresh().await?;

        // The header does not show that an image is losing its data.
        if has_missed {
            match directory::is_being_removed(&self.0.pool, &self.0.id).await {
                Ok(true) => return self.note_fence(Err(Errno::ESHUTDOWN)),
                Ok(false) | Err(Errno::EPERM) => lease.has_missed.set(false),
                Err(e) => return Err(e),
            }
        }

        lease.start.set(Some(start));
        Ok(())
    }

    /// Changes the header or an object map, under the lease.
    pub(crate) async fn change_metadata(&self, oid: String, op: Op) -> Result<(), Errno> {
        self.lease_for_change().await?;
        self.note_fence(self.0.pool.operate(oid, op).await.map(drop))
    }

    /// Ceph's clients fence no writer without the lock. Its write may have waited in a socket until the image
    /// was migrated, and so counts only with a lease.
    pub(crate) fn confirm_write(
        &self,
        object: u64,
        result: Result<(), Errno>,
        then: impl FnOnce(Result<(), Errno>) + 'static,
    ) {
        if result.is_err() || self.is_confirmed(object) {
            return then(self.note_fence(result));
        }

        let image = self.clone();
        self.rados().spawn(async move { then(image.confirm_late_change(object).await) });
    }

    /// True when a change of this object, which has just landed, counts as it is.
    pub(crate) fn is_confirmed(&self, object: u64) -> bool {
        if self.is_owner() {
            return !self.is_absent(object);
        }
        self.has_lease() && self.is_current() && !self.lacks_lock()
    }

    /// The image may have got an object map while the change was under way. That map lacks a new object.
    pub(crate) async fn confirm_late_change(&self, object: u64) -> Result<(), Errno> {
        self.renew_lease().await?;
        self.refresh().await?;

        if self.lacks_lock() && self.header().has(feature::OBJECT_MAP) {
            self.own().await?;
        }
        self.will_exist(object..object + 1).await.map(drop)
    }

    /// ETIMEDOUT is also how an OSD says that a watch is not connected, so only the time shows a timeout.
    fn is_overdue(&self, began: Utime) -> bool {
        let timeout: f64 = self.rados().option("rados_osd_op_timeout").parse().unwrap_or(0.0);
        timeout > 0.0 && self.rados().now().since(began).as_secs_f64() >= timeout
    }

    /// Checks the lock or the registration if we have one, and pings the watch.
    fn lease_op(&self) -> Op {
        let mut ping = OsdOp::new(OpCode::WATCH);
        ping.set_watch(Watch { cookie: self.client_id().handle, op: watch_op::PING, ..Watch::default() });

        // Without the flag, Ceph's OSDs silently drop a ping that left before the pool became full.
        self.if_registered(self.if_owner(Op::read())).with(ping).with_flags(OsdFlags::FULL_TRY)
    }

    pub(crate) fn check_not_fenced(&self) -> Result<(), Errno> {
        if self.0.lease.is_fenced.get() { Err(Errno::ESHUTDOWN) } else { Ok(()) }
    }

    /// Remembers if a request has failed because this client is blocklisted.
    pub(crate) fn note_fence<T>(&self, result: Result<T, Errno>) -> Result<T, Errno> {
        if matches!(result, Err(Errno::ESHUTDOWN)) {
            self.fence();
        }
        result
    }

    /// Somebody has taken the lock or the registration away. Unless the options say otherwise, that came with
    /// a fence, which may have ended unseen.
    pub(crate) fn lock_was_broken(&self) {
        if (self.0.owner.is_held() || self.is_registered()) && self.settings().blocklist_on_break {
            self.fence();
        }
        self.0.writer.registration.set(Registration::None);
        self.lost();
    }

    fn fence(&self) {
        if !planted!(FenceIsForgotten) && !self.0.lease.is_fenced.replace(true) {
            let text = || format!("image {}: this client is fenced, and must open it anew", self.title());
            self.rados().note(Note::Error, text);
        }
    }
}
