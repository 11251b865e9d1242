//! A PG in the store of a stopped OSD: reading it, exporting and importing it, and changing it by hand.
//!
//! An export holds what a PG means, not how a store keeps it. An import writes it at the target's level.

mod export;
mod families;
mod format;
mod import;
mod objects;

pub use export::{ExportError, ExportEvent, export};
pub use format::{ExportReader, ExportWriter, FormatError, Header, ObjectStart, Record};
pub use import::{Import, is_partial_import};
pub use objects::Objects;

use crate::info::{PastInterval, PgInfo};
use crate::log::PgLog;
use crate::lost::family::attr;
use crate::map::Placement;
use crate::merge::is_backfilled;
use crate::missing::{Missing, MissingItem};
use crate::persist::{self, Loaded, MetaDelta, PgError, StoredInfo};
use levels::{Level, StorageLevel};
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use osd_ops::ObjectInfo;
use osd_ops::info::OI_ATTR;
use osd_ops::snap::SnapMapper;
use serde_json::Value;
use types::{EVersion, Epoch, Fsid, HObject, OsdId, ShardId, SnapId, SpgId};

/// The metadata of a stored PG.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredPg {
    /// The name of its collection. That is the PG's, unless the copy is [kept](crate::kept).
    pub stored_as: SpgId,
    /// The map epoch that it had taken in.
    pub epoch: Epoch,
    pub info: PgInfo,
    /// Its placement in that epoch.
    pub placement: Placement,
    pub past: Vec<PastInterval>,
    pub log: PgLog,
    /// The objects that it lacks.
    pub missing: Missing,
}

impl StoredPg {
    /// Reads it.
    pub fn load(store: &dyn ObjectStore, pgid: SpgId) -> Result<StoredPg, PgError> {
        let stored = persist::load_info(store, pgid)?;
        let rest = persist::load_rest(store, pgid, stored.info.log_tail)?;
        if rest.log.head() != stored.info.last_update {
            return Err(PgError::BadMeta(pgid));
        }

        let placement = stored.placement();
        let StoredInfo { epoch, info, .. } = stored;
        let Loaded { past, log, missing } = rest;
        Ok(StoredPg { stored_as: pgid, epoch, info, placement, past, log, missing })
    }

    /// The info, with the keys of `ceph pg query`.
    pub fn info_json(&self) -> Value {
        crate::report::info_json(&self.info)
    }

    /// The header of its export. `pg_num` is the pool's in [`StoredPg::epoch`].
    pub fn header(&self, store: &dyn ObjectStore, cluster: Fsid, osd: OsdId, pg_num: u32) -> Header {
        let Placement { up, up_primary, acting, acting_primary } = self.placement.clone();
        let level = store.level().number();
        let epoch = self.epoch;
        let info = self.info.clone();
        let past = self.past.clone();
        Header { cluster, osd, level, epoch, pg_num, info, past, up, acting, up_primary, acting_primary }
    }

    /// The change that declares this copy whole, and newer than all that served before `epoch`.
    pub fn mark_complete(mut self, store: &dyn ObjectStore, epoch: Epoch) -> Transaction {
        let mut txn = Transaction::new();

        // The log does not say which objects this copy lacks. Other copies would keep them, and later changes
        // would give other bytes there. So the PG begins anew, which makes backfill compare every object.
        // A shard cannot begin anew, since it serves only together with the others.
        if self.info.is_incomplete() && self.info.pgid.shard == ShardId::NO_SHARD {
            self.info.history.epoch_created = epoch;
            families::reconcile(store, self.stored_as, &self.missing, &mut txn);
        }

        self.info.counters.invalid |= store.level() >= StorageLevel::V2;
        self.info.last_backfill = HObject::MAX;
        self.info.is_outdated = false;
        self.info.last_epoch_started = epoch;
        self.info.history.last_epoch_started = epoch;
        self.past.clear();

        self.save(MetaDelta::default(), &mut txn);
        txn
    }

    /// The change after which no primary takes this copy for data, until it has been backfilled.
    pub fn mark_incomplete(mut self) -> Transaction {
        self.info.last_backfill = HObject::MIN;
        let mut meta = MetaDelta::default();
        let mut txn = Transaction::new();
        meta.missing_diff(&self.missing, &Missing::default());
        self.save(meta, &mut txn);
        txn
    }

    /// Adds to `txn` that this copy lacks a stored object, so that the PG recovers it.
    pub fn mark_missing(&self, store: &dyn ObjectStore, oid: &HObject, txn: &mut Transaction) {
        // Backfill will bring it.
        if !is_backfilled(oid, &self.info.last_backfill) {
            return;
        }

        let mut meta = MetaDelta::default();
        meta.missing_set(oid, &self.missing_item(store, oid));
        meta.into_txn(self.stored_as, txn);
    }

    /// The record of a stored object once its bytes are given up.
    fn missing_item(&self, store: &dyn ObjectStore, oid: &HObject) -> MissingItem {
        let stored = attr::<ObjectInfo>(store, CollId::Pg(self.stored_as), oid, OI_ATTR);
        let newest = stored.map(|info| info.version).max(self.log.newest_of(oid));
        let need = self.missing.get(oid).map(|item| item.need).or(newest);

        // No copy has the oldest version, so an object whose version is not known stays unfound.
        MissingItem { need: need.unwrap_or(EVersion::new(0, 1)), have: EVersion::ZERO }
    }

    fn save(&self, mut meta: MetaDelta, txn: &mut Transaction) {
        meta.past(&self.past);
        meta.info(self.epoch, &self.info, &self.placement);
        meta.into_txn(self.stored_as, txn);
    }
}

/// Adds the removal of one object to `txn`. The PG's log does not hear of it.
pub fn remove_object(store: &dyn ObjectStore, pgid: SpgId, oid: &HObject, txn: &mut Transaction) {
    let coll = CollId::Pg(pgid);
    map_clone(store, coll, oid, &[], txn);
    txn.push(TxnOp::Remove { coll, oid: oid.clone() });
}

fn map_clone(store: &dyn ObjectStore, coll: CollId, oid: &HObject, snaps: &[SnapId], txn: &mut Transaction) {
    if !oid.is_head() {
        // An entry that cannot be read only delays trimming: the head's snap set stays the truth.
        let _ = SnapMapper::new(coll).set(store, oid, snaps, &mut txn.ops);
    }
}
