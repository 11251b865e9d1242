//! Snapshots beyond single operations. [`trim_object`] removes clones that no snapshot needs any more
//! (`PrimaryLogPG::trim_object`); [`SnapMapper`] finds them.

use crate::api::{LogEntry, LogKind, ObjectContext, StatsDelta};
use crate::context::load_object_context;
use crate::info::{OI_ATTR, SS_ATTR, oi_flag};
pub use crate::snap_mapper::SnapMapper;
use bytes::Bytes;
use objstore::{CollId, ObjectStore, StoreError, Transaction, TxnOp};
use types::{EVersion, Errno, HObject, ReqId, SnapId, Utime};

/// Changes of a trim step.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TrimOutcome {
    /// Changes.
    pub txn: Transaction,
    /// Log entries: the clone's delete or modify, then the head's modify or delete.
    pub log: Vec<LogEntry>,
    /// Change of statistics.
    pub stats: StatsDelta,
    /// New head state for the cache; `exists` is false when the head (a whiteout) went with its last clone.
    pub head: Option<ObjectContext>,
    /// The clone is gone (else it stays with fewer snaps).
    pub clone_removed: bool,
}

/// True if the clone is absent, and its head does not list it either.
pub fn is_only_in_index(store: &dyn ObjectStore, coll: CollId, clone: &HObject) -> Result<bool, Errno> {
    if !matches!(store.stat(coll, clone), Err(StoreError::NoObject(_))) {
        return Ok(false);
    }

    let head = load_object_context(store, coll, &clone.head())?;
    Ok(!head.snapset.clones.contains(&clone.snap))
}

/// Takes every snap that `removed` knows off the clone `oid`; removes the clone when nothing is left.
/// `at_version` is the first log version to use (two are used).
///
/// Errors: `ENOENT` when head or clone is absent, or the snap set does not know the clone. `EIO` when the
/// metadata cannot be read.
pub fn trim_object(
    store: &dyn ObjectStore,
    coll: CollId,
    oid: &HObject,
    removed: &dyn Fn(SnapId) -> bool,
    at_version: EVersion,
    now: Utime,
) -> Result<TrimOutcome, Errno> {
    let mut head = load_object_context(store, coll, &oid.head())?;
    let clone = load_object_context(store, coll, oid)?;
    if !head.exists || !clone.exists {
        return Err(Errno::ENOENT);
    }
    let id = oid.snap;
    let ss = &mut head.snapset;
    let old_snaps = ss.clone_snaps.get(&id).filter(|s| !s.is_empty()).ok_or(Errno::ENOENT)?.clone();
    let at = ss.clones.iter().position(|c| *c == id).ok_or(Errno::ENOENT)?;
    let left: Vec<SnapId> = old_snaps.iter().copied().filter(|s| !removed(*s)).collect();

    let mut out = TrimOutcome::default();
    let mut version = at_version;
    let entry = |kind, oid: &HObject, version, prior_version, snaps| LogEntry {
        kind,
        oid: oid.clone(),
        version,
        prior_version,
        user_version: 0,
        reqid: ReqId::default(),
        mtime: now,
        snaps,
    };
    let mapper = SnapMapper::new(coll);
    let ops = &mut out.txn.ops;
    // The index's present entry goes, whether or not it agrees with the snap set.
    mapper.set(store, oid, &left, ops)?;
    if left.is_empty() {
        out.stats.num_bytes -= ss.clone_bytes(id) as i64;
        if at > 0 {
            // The next older clone now shares with whatever this one shared with.
            let older = ss.clones[at - 1];
            out.stats.num_bytes -= ss.clone_bytes(older) as i64;
            let own = ss.clone_overlap.get(&id).cloned().unwrap_or_default();
            if let Some(overlap) = ss.clone_overlap.get_mut(&older) {
                *overlap = overlap.intersection(&own);
            }
            out.stats.num_bytes += ss.clone_bytes(older) as i64;
        }

        let had = |flag| i64::from(clone.info.has(flag));
        out.stats.num_objects -= 1;
        out.stats.num_object_clones -= 1;
        out.stats.num_objects_dirty -= had(oi_flag::DIRTY);
        out.stats.num_objects_omap -= had(oi_flag::OMAP);

        ss.clones.remove(at);
        ss.clone_overlap.remove(&id);
        ss.clone_size.remove(&id);
        ss.clone_snaps.remove(&id);
        out.clone_removed = true;
        ops.push(TxnOp::Remove { coll, oid: oid.clone() });
        out.log.push(entry(LogKind::Delete, oid, version, clone.info.version, Vec::new()));
    } else {
        ss.clone_snaps.insert(id, left.clone());
        let mut info = clone.info.clone();
        info.prior_version = info.version;
        info.version = version;
        ops.push(TxnOp::SetAttr {
            coll,
            oid: oid.clone(),
            name: Bytes::from_static(OI_ATTR),
            value: info.to_attr(),
        });
        out.log.push(entry(LogKind::Modify, oid, version, clone.info.version, left));
    }
    version.version += 1;

    let prior = head.info.version;
    if head.snapset.clones.is_empty() && head.info.is_whiteout() {
        // Nothing is left that the whiteout would have to hold.
        let had = |flag| i64::from(head.info.has(flag));
        out.stats.num_objects -= 1;
        out.stats.num_whiteouts -= 1;
        out.stats.num_objects_dirty -= had(oi_flag::DIRTY);
        out.stats.num_objects_omap -= had(oi_flag::OMAP);
        ops.push(TxnOp::Remove { coll, oid: head.oid.clone() });
        out.log.push(entry(LogKind::Delete, &head.oid, version, prior, Vec::new()));
        out.head = Some(ObjectContext::absent(head.oid));
    } else {
        head.info.prior_version = prior;
        head.info.version = version;
        for (name, value) in [(OI_ATTR, head.info.to_attr()), (SS_ATTR, head.snapset.to_attr())] {
            let name = Bytes::from_static(name);
            ops.push(TxnOp::SetAttr { coll, oid: head.oid.clone(), name, value });
        }
        out.log.push(entry(LogKind::Modify, &head.oid, version, prior, Vec::new()));
        out.head = Some(head);
    }
    Ok(out)
}
