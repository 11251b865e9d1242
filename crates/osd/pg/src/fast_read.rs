//! The PG's part of the fast path: a plain read of a quiet object at a primary that serves.
//!
//! Where [`crate::primary`] would wait, refuse or repair, this path declines, and the op takes that one. It
//! only borrows the PG, so declining leaves no trace.
//!
//! The read takes effect here, even if its bytes arrive later: the lease holds now, and every member has
//! the object's state durably. So a slow device is no more to it than a slow network.

use crate::api::ClientOp;
use crate::lease::Leases;
use crate::pg::Pg;
use crate::wait_state::Request;
use objstore::{ExtentRead, Fetch, ObjectStore, attempt};
use std::time::Duration;
use types::HObject;

pub struct FastRead {
    pub user_version: u64,
    pub data: ExtentRead,
}

impl Pg {
    /// Reads for an op that the OSD has admitted. `None` sends the op down the general path.
    pub fn fast_read(
        &self,
        op: &ClientOp,
        store: &dyn ObjectStore,
        leases: &Leases,
        mono: Duration,
    ) -> Option<FastRead> {
        let read = self.engine.plain_read(op)?;
        let is_served = self.takes_ops() && !self.will_be_resent(op) && self.holds_lease(leases, mono);
        if !is_served || self.backend.striping().is_some() {
            return None;
        }

        let head = if op.oid.is_head() { &op.oid } else { &op.oid.head() };
        if !self.is_quiet(head) {
            return None;
        }

        // If a page of the index is missing, the general path finds its read under way.
        attempt(store, &mut Fetch::new(self.coll), || {
            let object = osd_ops::head_context(store, self.coll, head, true).ok()?;

            // The general path loads an object's watches, and removes the expired ones.
            if !object.info.watchers.is_empty() {
                return None;
            }

            let data = store.read_extent(self.coll, head, read.range_in(&object)?)?;
            Some(FastRead { user_version: object.info.user_version, data })
        })?
    }

    /// True if our copy of the object is current and durable everywhere, and no op has to run before a read.
    fn is_quiet(&self, head: &HObject) -> bool {
        let is_whole = !self.missing.contains_family(head) && !self.has_gap(head);
        let is_durable = !self.primary.last_change.contains_key(head);

        let queue = self.primary.waiting.0.get(head);
        let has_turn = queue.is_none_or(|queue| queue.iter().all(Request::lets_reads_pass));
        is_whole && is_durable && (has_turn || planted!(self.cfg, FastReadPassesQueue))
    }

    /// A fast read was answered with so many bytes.
    pub fn count_fast_read(&mut self, bytes: u64) {
        self.info.counters.num_rd += 1;
        self.info.counters.num_rd_kb += bytes.div_ceil(1024) as i64;
    }
}
