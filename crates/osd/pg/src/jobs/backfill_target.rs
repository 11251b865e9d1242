//! Backfill, as its target does it: it lists its objects, and stores how far it is complete.
//!
//! The handlers answer false when they wait for the device. They have changed nothing then.

use crate::api::{PgCtx, PgEffect};
use crate::map::Member;
use crate::message_size::listed_bytes;
use crate::msg::{BackfillProgress, PgMsg, RepOpAck, Scan, ScanReply};
use crate::persist::{MetaDelta, is_user_object};
use crate::pg::{OnCommit, Pg, PgState};
use objstore::{Fetch, ObjectStore, StoreError, Transaction, attempt};
use types::{EVersion, HObject};

/// Objects with their versions. One whose version cannot be read has none.
pub(crate) type Listing = Vec<(HObject, Option<EVersion>)>;

impl Pg {
    /// Where a listing of clients' objects begins. The PG's own objects in other pools sort before it.
    pub(crate) fn first_user_object(&self) -> HObject {
        HObject { pool: self.pgid.pg.pool, ..HObject::MIN }
    }

    /// Up to `max` families behind the head `after`, and up to which head the list is complete. It ends
    /// earlier when it has `listing_bytes_max`.
    pub(crate) fn list_versions(
        &self,
        store: &dyn ObjectStore,
        after: &HObject,
        max: usize,
    ) -> Result<(Listing, HObject), StoreError> {
        let page_len = max.min(124) + 4;
        let mut out = Listing::new();
        let mut from = after.clone().max(self.first_user_object());
        let mut heads = 0;
        let mut bytes = 0;
        loop {
            let mut page = store.list(self.coll, &from, page_len)?;
            let next = if page.len() == page_len { page.pop() } else { None };
            for oid in page.into_iter().filter(|o| is_user_object(self.pgid, o) && o.head() > *after) {
                let last = out.last().map(|(o, _)| o.head());
                if last != Some(oid.head()) {
                    if heads == max || (heads > 0 && bytes >= self.cfg.listing_bytes_max) {
                        return Ok((out, last.unwrap_or_else(|| after.clone())));
                    }
                    heads += 1;
                }

                bytes += listed_bytes(&oid);
                let version = self.engine.object_version(store, self.coll, &oid);
                out.push((oid, version));
            }

            match next {
                Some(next) => from = next,
                None => return Ok((out, HObject::MAX)),
            }
        }
    }

    pub(crate) fn on_scan(&mut self, ctx: &mut PgCtx<'_>, from: Member, s: &Scan, fetch: &mut Fetch) -> bool {
        if self.state != PgState::ReplicaActive {
            return true;
        }

        let store = &*ctx.store;
        match attempt(store, fetch, || self.list_versions(store, &s.after, s.max as usize)) {
            None => return false,
            Some(Ok((listing, end))) => {
                let objects = listing.into_iter().map(|(oid, v)| (oid, v.unwrap_or_default())).collect();
                self.pay_for_primary(ctx, from, 0);
                self.send(ctx, from, PgMsg::ScanReply(ScanReply { after: s.after.clone(), end, objects }));
            }
            Some(Err(e)) => ctx.out.push(PgEffect::StoreFailed(format!("pg {}: listing: {e}", self.pgid))),
        }

        true
    }

    pub(crate) fn on_backfill_progress(
        &mut self,
        ctx: &mut PgCtx<'_>,
        from: Member,
        p: &BackfillProgress,
        fetch: &mut Fetch,
    ) -> bool {
        if self.state != PgState::ReplicaActive {
            return true;
        }

        let removals = attempt(&*ctx.store, fetch, || {
            let mut txn = Transaction::new();
            p.remove.iter().for_each(|oid| self.remove_object(ctx, oid, &mut txn));
            self.prepare_change(&*ctx.store, &txn);
            txn
        });

        let Some(txn) = removals else { return false };
        if p.last_backfill > self.info.last_backfill {
            self.info.last_backfill = p.last_backfill.clone();
        }

        let mut meta = MetaDelta::default();
        for (oid, item) in p.missing.iter() {
            meta.missing_set(oid, item);
            self.missing.set(oid.clone(), item.clone());
        }

        self.info.counters = p.counters.clone();
        self.complete_to();
        let ack = RepOpAck { seq: p.seq, last_complete: self.info.last_complete };
        self.queue(ctx, txn, meta, vec![OnCommit::Ack(from, ack)]);
        true
    }
}
