//! Copies that are kept after their PG has begun anew, by `force-create-pg` or `mark-complete`.
//!
//! The PG has no use for such a copy, but it may be the last one of its objects. So before it is backfilled
//! or removed, all its objects move to a collection of their own, where `objectstore-tool` reads them. That
//! collection has the PG's name with a shard below -1. The OSD removes it after a week.

use crate::api::{PgCtx, PgEffect};
use crate::erasure::undo::UndoLog;
use crate::info::{PgInfo, record};
use crate::log::PgLog;
use crate::missing::Missing;
use crate::persist::{MetaDelta, PgError, is_kept, meta_object};
use crate::pg::Pg;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use levels::StorageLevel;
use objstore::{CollId, ObjectStore, StoreError, Transaction, TxnOp};
use std::time::Duration;
use types::{Epoch, HObject, ShardId, SpgId, Utime};

const KEPT_FOR: Duration = Duration::from_hours(7 * 24);
/// The xattr of the meta object that holds the [`KeptCopy`].
const RECORD_ATTR: &[u8] = b"kept";
/// Objects that one transaction removes.
const REMOVAL_STEP: usize = 128;

record! {
    /// The facts of a kept copy.
    KeptCopy, "kept copy" {
        /// When its removal begins.
        until: Utime,
        /// The pool's `pg_num` when it was set aside. The maps of that time may be trimmed.
        pg_num: u32,
    }
}

impl KeptCopy {
    /// `None` for a copy that is not kept, or whose removal has begun.
    pub fn load(store: &dyn ObjectStore, name: SpgId) -> Result<Option<KeptCopy>, PgError> {
        match store.getattr(CollId::Pg(name), &meta_object(name), RECORD_ATTR) {
            Ok(Some(bytes)) => Ok(Some(denc::from_bytes_exact(&bytes)?)),
            Ok(None) | Err(StoreError::NoObject(_)) => Ok(None),
            Err(e) => Err(e.into()),
        }
    }
}

/// The names of the kept copies in a store.
pub fn copies(store: &dyn ObjectStore) -> Vec<SpgId> {
    let mut names = Vec::new();
    for coll in store.collections() {
        if let CollId::Pg(name) = coll
            && is_kept(name)
        {
            names.push(name);
        }
    }
    names
}

/// The next transaction of a kept copy's removal. The meta object goes first, so that no rest of the copy can
/// be exported as the whole.
pub fn removal_step(store: &dyn ObjectStore, name: SpgId) -> Result<Transaction, StoreError> {
    let coll = CollId::Pg(name);
    let objects = store.list(coll, &HObject::MIN, REMOVAL_STEP)?;
    if objects.len() < REMOVAL_STEP {
        return Ok(vec![TxnOp::RemoveColl { coll }].into());
    }

    let mut txn = Transaction::new();
    txn.push(TxnOp::Remove { coll, oid: meta_object(name) });
    for oid in objects {
        txn.push(TxnOp::Remove { coll, oid });
    }
    Ok(txn)
}

impl Pg {
    /// Precedes the backfill or removal of this copy. If its data is from before the PG was `created`, that
    /// is set aside, and the copy goes on as an empty, incomplete one.
    pub(crate) fn keep_former_copy(&mut self, ctx: &mut PgCtx<'_>, created: Epoch) {
        if !self.info.predates(created) || ctx.level() < StorageLevel::V6 {
            return;
        }

        let taken = copies(&*ctx.store);
        let mut names = (i8::MIN..-1).rev().map(|shard| SpgId { shard: ShardId(shard), ..self.pgid });
        let Some(name) = names.find(|name| !taken.contains(name)) else { return };

        let kept = KeptCopy { until: ctx.now + KEPT_FOR, pg_num: self.pg_num().unwrap_or(1) };
        let meta = meta_object(self.pgid);
        let mut txn = Transaction::new();
        txn.push(TxnOp::SetAttr {
            coll: self.coll,
            oid: meta.clone(),
            name: Bytes::from_static(RECORD_ATTR),
            value: denc::to_bytes(&kept, Features::ALL),
        });
        // A split by no bit of the hash takes every object, and moves no data.
        txn.push(TxnOp::SplitColl { coll: self.coll, child: CollId::Pg(name), bits: 0 });
        txn.push(TxnOp::Touch { coll: self.coll, oid: meta });

        let history = self.info.history.clone();
        self.info = PgInfo { history, last_backfill: HObject::MIN, ..PgInfo::new(self.pgid) };
        self.log = PgLog::default();
        self.missing = Missing::default();
        self.undo = UndoLog::default();
        self.scrub.record = Default::default();
        self.past_dirty = true;
        self.queue(ctx, txn, MetaDelta::default(), Vec::new());

        let text = format!(
            "pg {} has begun anew, so osd.{} keeps its former copy as {name} until {}: objectstore-tool can \
             export it",
            self.pgid.pg, self.whoami.osd, kept.until
        );
        ctx.out.push(PgEffect::ClusterLog { error: false, text });
    }
}
