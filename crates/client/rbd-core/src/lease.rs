//! A client changes an image only while it knows that the others still count on it.
//!
//! Once a client's watch has expired, others take snapshots without telling it, and break its lock. A client
//! that was frozen or cut off learns of that only by its next ping. So a change is sent only within [`LEASE`]
//! of a request that found the watch alive, and the lock ours.
//!
//! Invariant: a client that was fenced never changes the image again, also after its entry in the blocklist
//! has ended. Its successor has written since.

use crate::state::Image;
use messages::ops::{Watch, watch_op};
use messages::{OpCode, OsdOp};
use rados_core::{Host, Note, Op};
use std::time::Duration;
use types::{Errno, Utime};

/// Well below the 30 s for which an OSD keeps a silent watch (`osd_client_watch_timeout`).
const LEASE: Duration = Duration::from_secs(20);
/// Until a watch that is being taken up again is checked again.
const RETRY: Duration = Duration::from_millis(200);

impl<R: Host> Image<R> {
    /// True when a change may be sent at once.
    pub(crate) fn has_lease(&self) -> bool {
        // A clock that has gone back says nothing about the time that has passed.
        let start = self.0.lease_start.get();
        !self.0.is_fenced.get() && (start..start + LEASE).contains(&self.rados().now())
    }

    /// Waits until a change may be sent. ESHUTDOWN for a client that was fenced, and EBUSY if its lock was
    /// broken without a fence.
    pub(crate) async fn renew_lease(&self) -> Result<(), Errno> {
        // A handle for reading has no watch.
        if self.has_lease() || self.0.read_only {
            return Ok(());
        }
        Box::pin(self.renew_expired_lease()).await
    }

    async fn renew_expired_lease(&self) -> Result<(), Errno> {
        let began = self.rados().now();
        let _one = self.0.renewing.enter_alone().await;
        while !self.has_lease() {
            self.check_not_fenced()?;
            let start = self.rados().now();
            let cookie = self.0.owner.cookie();

            match self.note_fence(self.0.pool.operate(self.header_name(), self.lease_op()).await) {
                Ok(_) => {
                    // A new watch has missed changes. Requests that are inside the gate need them, too.
                    self.refresh().await?;
                    self.0.lease_start.set(start);
                }
                Err(Errno::EBUSY) if cookie == self.0.owner.cookie() => {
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

    /// ETIMEDOUT is also how an OSD says that a watch is not connected, so only the time shows a timeout.
    fn is_overdue(&self, began: Utime) -> bool {
        let timeout: f64 = self.rados().option("rados_osd_op_timeout").parse().unwrap_or(0.0);
        timeout > 0.0 && self.rados().now().since(began).as_secs_f64() >= timeout
    }

    /// Checks the lock if we have it, and pings the watch.
    fn lease_op(&self) -> Op {
        let mut ping = OsdOp::new(OpCode::WATCH);
        ping.set_watch(Watch { cookie: self.client_id().handle, op: watch_op::PING, ..Watch::default() });
        self.if_owner(Op::read()).with(ping)
    }

    pub(crate) fn check_not_fenced(&self) -> Result<(), Errno> {
        if self.0.is_fenced.get() { Err(Errno::ESHUTDOWN) } else { Ok(()) }
    }

    /// Remembers if a request has failed because this client is blocklisted.
    pub(crate) fn note_fence<T>(&self, result: Result<T, Errno>) -> Result<T, Errno> {
        if matches!(result, Err(Errno::ESHUTDOWN)) {
            self.fence();
        }
        result
    }

    /// Somebody has taken the lock by force. Unless the options say otherwise, that came with a fence, which
    /// may have ended unseen.
    pub(crate) fn lock_was_broken(&self) {
        if self.0.owner.is_held() && self.settings().blocklist_on_break {
            self.fence();
        }
        self.lost();
    }

    fn fence(&self) {
        if !planted!(FenceIsForgotten) && !self.0.is_fenced.replace(true) {
            let text =
                || format!("image {}: this client is fenced, and must open it anew to write", self.title());
            self.rados().note(Note::Error, text);
        }
    }
}
