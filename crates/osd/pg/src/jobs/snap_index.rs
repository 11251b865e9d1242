//! Every copy converts its index of clones to the layout of format level 2, in small transactions. The
//! entries that are left are all the progress there is to store. Trimming waits for the end.

use crate::api::{PgCtx, PgEffect};
use crate::budget::Job;
use crate::persist::MetaDelta;
use crate::pg::Pg;
use levels::StorageLevel;
use objstore::{Fetch, StoreError, Transaction, UNIT_BYTES};
use osd_ops::snap::SnapMapper;

/// Keys of the old index in one transaction.
const KEYS_PER_STEP: usize = 128;
/// Transactions for one event, so that clients do not wait.
const STEPS_PER_EVENT: usize = 8;

impl Pg {
    /// Converts a part of what is left. True when the index can name all clones of a snapshot.
    pub(crate) fn snap_index_ready(&mut self, ctx: &mut PgCtx<'_>) -> bool {
        if self.snap_index.done || ctx.level() < StorageLevel::V2 {
            return true;
        }

        for _ in 0..STEPS_PER_EVENT {
            let store = &*ctx.store;
            let coll = self.coll;
            let fetch = self.snap_index.fetch.get_or_insert_with(|| Fetch::new(coll));
            if fetch.is_pending() {
                break;
            }

            let step = objstore::attempt(store, fetch, || {
                let txn = SnapMapper::new(coll).convert(store, KEYS_PER_STEP).map(Transaction::from);
                txn.inspect(|txn| store.prepare(txn))
            });
            let Some(step) = step else { break };

            // What has arrived is kept until the transaction is applied.
            let _arrived = self.snap_index.fetch.take();
            let Ok(txn) = step else { break };
            if txn.is_empty() {
                self.snap_index.done = true;
                break;
            }
            if !ctx.take_budget(Job::SnapTrim, KEYS_PER_STEP as u64 * UNIT_BYTES) {
                break;
            }

            match self.try_queue(ctx, txn, MetaDelta::default(), Vec::new()) {
                Ok(()) => continue,
                Err(StoreError::Full) => {}
                Err(e) => ctx.out.push(PgEffect::StoreFailed(format!("pg {}: {e}", self.pgid))),
            }

            break;
        }

        self.snap_index.done
    }

    /// Converts all that is left at once: the old index cannot be split or merged.
    pub(crate) fn finish_snap_index(&mut self, ctx: &mut PgCtx<'_>) -> Result<(), StoreError> {
        loop {
            let ops = SnapMapper::new(self.coll)
                .convert(&*ctx.store, KEYS_PER_STEP)
                .map_err(|e| StoreError::Device(format!("the index of clones cannot be read: {e:?}")))?;
            if ops.is_empty() {
                return Ok(());
            }
            self.try_queue(ctx, ops.into(), MetaDelta::default(), Vec::new())?;
        }
    }
}
