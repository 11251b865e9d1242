//! Whether a stopped OSD can take in an exported PG.
//!
//! The PG is stored as of the export's epoch, and the OSD takes it through the later maps at its start,
//! splits included. So the OSD must have a map as new as the export's, and every map that split the PG.

use crate::core::{OsdCore, TokenOwner};
use crate::event::LogLevel;
use crate::mapstore::MapStore;
use crate::superblock::{LoadError, Superblock};
use levels::Level;
use objstore::{CollId, ObjectStore, TxnOp};
use pg::offline::{Header, is_partial_import};
use thiserror::Error;
use types::pool::{stable_mask, stable_mod};
use types::{Epoch, Fsid, PgId, PoolId, SpgId};

/// Why an OSD cannot take in an export.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum ImportError {
    /// It is of another cluster.
    #[error("it is of cluster {0}, and this OSD is of another")]
    OtherCluster(Fsid),
    /// The OSD has not heard of the export's level.
    #[error("it is of format level {0}, and this OSD's store is not yet: let the OSD join the cluster first")]
    NewerLevel(u16),
    /// The OSD has not heard of the export's epoch.
    #[error("it is of epoch {0}, and this OSD's maps end at {1}: let the OSD join the cluster first")]
    NewerEpoch(Epoch, Epoch),
    /// The pool is gone.
    #[error("pool {0} does not exist in epoch {1}")]
    NoPool(PoolId, Epoch),
    /// The OSD has the PG, or any shard of it.
    #[error("pgid {0} already exists on this OSD: take another OSD, or export-remove it first")]
    Exists(SpgId),
    /// The OSD has a PG that shares objects with it.
    #[error("this OSD holds pg {0}, which shares objects with it by a split: export-remove that first")]
    Overlaps(PgId),
    /// The PG was merged since.
    #[error("the pg took part in a merge in epoch {0}, so the export is outdated")]
    Merged(Epoch),
    /// The PG was split or merged in maps that the OSD lacks.
    #[error("pg_num changed between the export's epoch {0} and this OSD's oldest map {1}")]
    ChangedInGap(Epoch, Epoch),
    /// A map is not there.
    #[error("osdmap {0} is not in the store")]
    NoMap(Epoch),
    /// The store cannot be read.
    #[error(transparent)]
    Load(#[from] LoadError),
}

/// The number of a pool's PGs in a stored map.
pub fn pg_num_at(store: &dyn ObjectStore, epoch: Epoch, pool: PoolId) -> Result<u32, ImportError> {
    let map = MapStore::new(0).get(store, epoch)?.ok_or(ImportError::NoMap(epoch))?;
    map.pool(pool).map(|p| p.pg_num).ok_or(ImportError::NoPool(pool, epoch))
}

/// How many low bits of a hash decide that it belongs to `seed`; 0 when there is no such PG.
fn hash_bits(seed: u32, pg_num: u32) -> u32 {
    if seed >= pg_num {
        return 0;
    }

    let mask = stable_mask(pg_num);
    let top = mask ^ (mask >> 1);
    let has_sibling = seed | top < pg_num;
    mask.count_ones() - u32::from(!has_sibling)
}

fn overlap((a, a_num): (u32, u32), (b, b_num): (u32, u32)) -> bool {
    stable_mod(a, b_num, stable_mask(b_num)) == b || stable_mod(b, a_num, stable_mask(a_num)) == a
}

/// Refuses an export that the OSD of `sb` and `store` cannot take in.
pub fn check_import(store: &dyn ObjectStore, sb: &Superblock, header: &Header) -> Result<(), ImportError> {
    let pg = header.info.pgid.pg;
    if header.cluster != sb.cluster_fsid {
        return Err(ImportError::OtherCluster(header.cluster));
    }
    if header.epoch > sb.newest_map {
        return Err(ImportError::NewerEpoch(header.epoch, sb.newest_map));
    }
    if header.level > store.level().number() {
        return Err(ImportError::NewerLevel(header.level));
    }

    let mut bits = hash_bits(pg.seed, header.pg_num);
    let mut previous = header.epoch;
    for epoch in (header.epoch.max(sb.oldest_map).0..=sb.newest_map.0).map(Epoch) {
        let now = match pg_num_at(store, epoch, pg.pool) {
            Err(ImportError::NoMap(_)) => continue,
            pg_num => hash_bits(pg.seed, pg_num?),
        };
        if now != bits && (epoch > previous.next() || previous < sb.oldest_map) {
            return Err(ImportError::ChangedInGap(previous, epoch));
        }
        if now < bits {
            return Err(ImportError::Merged(epoch));
        }

        (bits, previous) = (now, epoch);
    }

    let held = pg::stored_pgs(store).into_iter().filter(|held| held.pg.pool == pg.pool);
    for held in held.filter(|held| !is_partial_import(store, *held)) {
        if held.pg == pg {
            return Err(ImportError::Exists(held));
        }
        let epoch =
            pg::stored_epoch(store, held).map_err(|e| LoadError::Pg { pgid: held, why: e.to_string() })?;
        let pg_num = pg_num_at(store, epoch.max(sb.oldest_map), pg.pool)?;
        if overlap((pg.seed, header.pg_num), (held.pg.seed, pg_num)) {
            return Err(ImportError::Overlaps(held.pg));
        }
    }
    Ok(())
}

impl OsdCore {
    /// Removes what imports have left that did not end.
    pub(crate) fn remove_partial_imports(&mut self, store: &mut dyn ObjectStore) {
        for pgid in pg::stored_pgs(store) {
            if is_partial_import(store, pgid) {
                self.log(LogLevel::Warn, format!("pg {pgid}: its import did not end, and is removed"));
                self.queue(
                    store,
                    vec![TxnOp::RemoveColl { coll: CollId::Pg(pgid) }].into(),
                    TokenOwner::Nobody,
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_and_overlaps_agree_with_the_mapping_of_hashes() {
        let hashes =
            |seed, pg_num| (0..64).filter(move |h| stable_mod(*h, pg_num, stable_mask(pg_num)) == seed);
        let pgs = || (1..=20).flat_map(|pg_num| (0..pg_num).map(move |seed| (seed, pg_num)));
        for a in pgs() {
            assert_eq!(hashes(a.0, a.1).count(), 64 >> hash_bits(a.0, a.1), "{a:?}");
            for b in pgs() {
                let shared = hashes(a.0, a.1).any(|h| hashes(b.0, b.1).any(|other| other == h));
                assert_eq!(overlap(a, b), shared, "{a:?} {b:?}");
            }
        }
    }
}
