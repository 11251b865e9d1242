//! [`SnapMapper`]: the index from snapshots to clones (stock's class of that name, in a layout of our own).
//!
//! From format level 2 on, an entry is an empty object in the PG's collection. It has its clone's name and
//! hash, so it follows the clone through splits and merges at no cost. Only its pool differs: each snapshot
//! has a negative pool of its own, and one more pool lists each clone's snapshots. All of them sort before
//! the objects of clients.
//!
//! At level 1 the index is the omap of one object per PG. `S<snap, 16 hex digits>_<clone>` leads to the
//! clone, and `O<clone>` to its snapshots. [`SnapMapper::convert`] empties it.

use crate::context::store_errno;
use bytes::Bytes;
use denc::Features;
use levels::StorageLevel;
use objstore::{CollId, ObjectStore, OmapEntry, StoreError, TxnOp};
use types::{Errno, HObject, PoolId, SnapId};

/// The pool of the entries that list a clone's snapshots, in [`SNAPS_ATTR`].
const CLONES_POOL: PoolId = PoolId(i64::MIN + 1);
const SNAPS_ATTR: &[u8] = b"snaps";
/// No monitor hands out a greater id. Those that clients make up share a pool.
const SNAP_MAX: u64 = 1 << 62;

fn snap_pool(snap: SnapId) -> PoolId {
    PoolId(CLONES_POOL.0 + 1 + snap.0.min(SNAP_MAX) as i64)
}

fn in_pool(oid: &HObject, pool: PoolId) -> HObject {
    HObject { pool, ..oid.clone() }
}

fn uses_omap(store: &dyn ObjectStore) -> bool {
    store.level() < StorageLevel::V2
}

fn encoded(oid: &HObject) -> Bytes {
    denc::to_bytes(oid, Features::ALL)
}

fn clone_key(oid: &HObject) -> Bytes {
    [b"O", &encoded(oid)[..]].concat().into()
}

fn snap_prefix(snap: SnapId) -> Vec<u8> {
    format!("S{:016x}_", snap.0).into_bytes()
}

fn snap_key(snap: SnapId, oid: &HObject) -> Bytes {
    [&snap_prefix(snap)[..], &encoded(oid)[..]].concat().into()
}

/// `None` for an absent object.
fn optional<T>(read: Result<T, StoreError>) -> Result<Option<T>, Errno> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(StoreError::NoObject(_)) => Ok(None),
        Err(e) => Err(store_errno(&e)),
    }
}

/// The index from snapshots to the clones that hold them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapMapper {
    coll: CollId,
}

impl SnapMapper {
    /// The index of a PG's collection.
    pub fn new(coll: CollId) -> Self {
        SnapMapper { coll }
    }

    /// The object that holds the index at format level 1.
    pub fn object() -> HObject {
        HObject {
            name: Bytes::from_static(b"snapmapper"),
            snap: SnapId::HEAD,
            pool: PoolId(-1),
            ..HObject::MIN
        }
    }

    /// Adds the ops that enter a new clone.
    pub fn add(&self, store: &dyn ObjectStore, clone: &HObject, snaps: &[SnapId], ops: &mut Vec<TxnOp>) {
        if uses_omap(store) {
            return ops.push(self.omap_add(clone, snaps));
        }

        let coll = self.coll;
        let name = Bytes::from_static(SNAPS_ATTR);
        let value = denc::to_bytes(snaps, Features::ALL);
        ops.push(TxnOp::SetAttr { coll, oid: in_pool(clone, CLONES_POOL), name, value });
        ops.extend(snaps.iter().map(|s| TxnOp::Touch { coll, oid: in_pool(clone, snap_pool(*s)) }));
    }

    fn remove(&self, store: &dyn ObjectStore, clone: &HObject, snaps: &[SnapId], ops: &mut Vec<TxnOp>) {
        let coll = self.coll;
        if uses_omap(store) {
            let keys = snaps.iter().map(|s| snap_key(*s, clone)).chain([clone_key(clone)]).collect();
            return ops.push(TxnOp::OmapRm { coll, oid: Self::object(), keys });
        }

        // What the omap says of the clone is left to the conversion: each copy converts at its own pace.
        let pools = snaps.iter().map(|s| snap_pool(*s)).chain([CLONES_POOL]);
        ops.extend(pools.map(|pool| TxnOp::Remove { coll, oid: in_pool(clone, pool) }));
    }

    /// The snaps that a clone is entered with; `None` when it is not.
    pub fn snaps_of(&self, store: &dyn ObjectStore, clone: &HObject) -> Result<Option<Vec<SnapId>>, Errno> {
        let mut value = if uses_omap(store) { None } else { self.entry(store, clone)? };
        if value.is_none() {
            value = optional(store.omap_get(self.coll, &Self::object(), &clone_key(clone)))?.flatten();
        }
        value.map(|v| denc::from_bytes(&v).map_err(|_| Errno::EIO)).transpose()
    }

    fn entry(&self, store: &dyn ObjectStore, clone: &HObject) -> Result<Option<Bytes>, Errno> {
        Ok(optional(store.getattr(self.coll, &in_pool(clone, CLONES_POOL), SNAPS_ATTR))?.flatten())
    }

    /// Adds the ops that make the entry of `clone` be `snaps` (empty: none), whatever it was: for recovery
    /// and replicas.
    pub fn set(
        &self,
        store: &dyn ObjectStore,
        clone: &HObject,
        snaps: &[SnapId],
        ops: &mut Vec<TxnOp>,
    ) -> Result<(), Errno> {
        if let Some(old) = self.snaps_of(store, clone)? {
            // The conversion may drop an entry of the omap before its clone has arrived.
            if old == snaps && (uses_omap(store) || self.entry(store, clone)?.is_some()) {
                return Ok(());
            }
            self.remove(store, clone, &old, ops);
        }

        if !snaps.is_empty() {
            self.add(store, clone, snaps, ops);
        }

        Ok(())
    }

    /// Up to `max` clones that hold `snap`. At level 2, only those that [`SnapMapper::convert`] has reached.
    pub fn next_objects_to_trim(
        &self,
        store: &dyn ObjectStore,
        snap: SnapId,
        max: usize,
    ) -> Result<Vec<HObject>, Errno> {
        if uses_omap(store) {
            let prefix = snap_prefix(snap);
            let pairs = self.omap_page(store, Some(&prefix), max)?.unwrap_or_default();
            let ours = pairs.iter().take_while(|(k, _)| k.starts_with(&prefix));
            return ours.map(|(_, v)| denc::from_bytes(v).map_err(|_| Errno::EIO)).collect();
        }
        let CollId::Pg(pgid) = self.coll else { return Ok(Vec::new()) };
        let pool = snap_pool(snap);
        let entries =
            store.list(self.coll, &in_pool(&HObject::MIN, pool), max).map_err(|e| store_errno(&e))?;
        Ok(entries.iter().take_while(|e| e.pool == pool).map(|e| in_pool(e, pgid.pg.pool)).collect())
    }

    /// At level 2: the ops that move up to `max` clones out of the omap. The last step removes its object,
    /// and from then on there are none.
    pub fn convert(&self, store: &dyn ObjectStore, max: usize) -> Result<Vec<TxnOp>, Errno> {
        let coll = self.coll;
        let oid = Self::object();
        let Some(pairs) = self.omap_page(store, None, max)? else { return Ok(Vec::new()) };
        if pairs.is_empty() {
            return Ok(vec![TxnOp::Remove { coll, oid }]);
        }

        let mut ops = Vec::new();
        let mut keys = Vec::new();
        for (key, value) in pairs {
            if key.starts_with(b"O")
                && let Ok(clone) = denc::from_bytes::<HObject>(&key.slice(1..))
                && let Ok(snaps) = denc::from_bytes::<Vec<SnapId>>(&value)
                // Since the level rose, the clone may have been trimmed or entered anew.
                && self.entry(store, &clone)?.is_none()
                && optional(store.stat(coll, &clone))?.is_some()
            {
                self.add(store, &clone, &snaps, &mut ops);
            }

            keys.push(key);
        }

        ops.push(TxnOp::OmapRm { coll, oid, keys });
        Ok(ops)
    }

    fn omap_add(&self, clone: &HObject, snaps: &[SnapId]) -> TxnOp {
        let value = encoded(clone);
        let mut pairs: Vec<OmapEntry> = snaps.iter().map(|s| (snap_key(*s, clone), value.clone())).collect();
        pairs.push((clone_key(clone), denc::to_bytes(snaps, Features::ALL)));
        TxnOp::OmapSet { coll: self.coll, oid: Self::object(), pairs }
    }

    fn omap_page(
        &self,
        store: &dyn ObjectStore,
        after: Option<&[u8]>,
        max: usize,
    ) -> Result<Option<Vec<OmapEntry>>, Errno> {
        optional(store.omap_list(self.coll, &Self::object(), after, max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::MemStore;
    use types::{PgId, SpgId};

    fn coll(seed: u32) -> CollId {
        CollId::Pg(SpgId::replicated(PgId::new(1, seed)))
    }

    fn clone(hash: u32) -> HObject {
        HObject { name: format!("o{hash}").into(), hash, snap: SnapId(7), pool: PoolId(1), ..HObject::MIN }
    }

    fn holders(store: &MemStore, seed: u32, snap: u64) -> Vec<u32> {
        let clones = SnapMapper::new(coll(seed)).next_objects_to_trim(store, SnapId(snap), 99).unwrap();
        assert!(clones.iter().all(|c| *c == clone(c.hash)));
        clones.iter().map(|c| c.hash).collect()
    }

    fn set(store: &mut MemStore, hash: u32, snaps: &[SnapId]) {
        let mut ops = Vec::new();
        SnapMapper::new(coll(0)).set(store, &clone(hash), snaps, &mut ops).unwrap();
        store.apply(&ops.into());
    }

    #[test]
    fn entries_follow_their_clones_through_a_split_and_a_merge() {
        let mut store = MemStore::with_coll(coll(0));
        (0..4).for_each(|hash| set(&mut store, hash, &[SnapId(7), SnapId(5)]));
        set(&mut store, 3, &[SnapId(u64::MAX - 9), SnapId(7)]);
        store.apply(&vec![TxnOp::SplitColl { coll: coll(0), child: coll(1), bits: 1 }].into());
        assert_eq!([holders(&store, 0, 7), holders(&store, 1, 7)], [[0, 2], [1, 3]]);
        assert_eq!((holders(&store, 1, 5), holders(&store, 1, 6)), (vec![1], vec![]));

        store.apply(&vec![TxnOp::MergeColl { coll: coll(1), target: coll(0), bits: 1 }].into());
        assert_eq!(holders(&store, 0, 5), [0, 2, 1]);
        (0..4).for_each(|hash| set(&mut store, hash, &[]));
        assert!(store.list(coll(0), &HObject::MIN, 9).unwrap().is_empty());
    }

    #[test]
    fn the_conversion_respects_what_was_trimmed_at_any_of_its_steps() {
        let mapper = SnapMapper::new(coll(0));
        let both = [SnapId(7), SnapId(5)];
        for trim_at in 0..6 {
            let mut store = MemStore::with_coll(coll(0));
            for hash in 0..4 {
                let touch = TxnOp::Touch { coll: coll(0), oid: clone(hash) };
                store.apply(&vec![touch, mapper.omap_add(&clone(hash), &both)].into());
            }

            for step in 0.. {
                assert_eq!(mapper.snaps_of(&store, &clone(3)), Ok(Some(both.to_vec())));
                if step == trim_at {
                    set(&mut store, 1, &[SnapId(7)]);
                    set(&mut store, 2, &[]);
                    store.apply(&vec![TxnOp::Remove { coll: coll(0), oid: clone(2) }].into());
                }

                let ops = mapper.convert(&store, 1).unwrap();
                if ops.is_empty() {
                    break;
                }

                store.apply(&ops.into());
            }
            assert_eq!((holders(&store, 0, 7), holders(&store, 0, 5)), (vec![0, 1, 3], vec![0, 3]));
            assert!(store.stat(coll(0), &SnapMapper::object()).is_err());
        }
    }
}
