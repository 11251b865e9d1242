//! Keeping Ceph's `rbd`, which asks for no [holders](crate::holders), from destroying an image in use.
//!
//! librbd does not roll an image back while another client has the exclusive lock, and it asks that client to
//! do a resize for it.

use crate::state::Image;
use crate::sync::within;
use rados_core::Host;
use std::time::Duration;

/// Between two attempts to get the lock, if no release is heard of.
const RETRY: Duration = Duration::from_secs(1);

impl<R: Host> Image<R> {
    /// Takes the exclusive lock whenever it is free, and refuses to shrink the image for other clients. A
    /// client that asks for the lock still gets it. This ends when the image is closed.
    pub async fn defend(&self) {
        let owner = &self.0.owner;
        owner.refuses_shrink.set(true);

        while !self.0.closed.get() {
            let releases = owner.releases.get();
            if self.lacks_lock() && self.check_may_write().is_ok() {
                // A write reports whatever keeps the lock from this client.
                let _ = self.acquire_if_free().await;
            }

            let has_news = || (self.0.closed.get() || owner.releases.get() != releases).then_some(());
            within(self.rados().sleep(RETRY), self.0.changed.until(has_news)).await;
        }
    }
}
