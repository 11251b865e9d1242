//! The damaged OSDMaps of a stopped OSD: finding them, and the changes that repair or replace them.

use crate::mapstore::{MapStore, store_map};
use crate::superblock::{LoadError, Superblock, inc_map_oid};
use bytes::Bytes;
use denc::DencError;
use objstore::{CollId, ObjectStore, Transaction, TxnOp};
use thiserror::Error;
use types::osdmap::OsdMap;
use types::{Epoch, Fsid};

/// Why a map cannot replace a stored one.
#[derive(Debug, Error)]
pub enum ReplaceError {
    #[error("it is not an OSDMap")]
    Malformed(#[from] DencError),
    #[error("it is a map of cluster {0}, and this OSD belongs to another")]
    OtherCluster(Fsid),
    #[error("it has epoch {epoch}, and this OSD keeps the epochs {oldest} to {newest}")]
    NotKept { epoch: Epoch, oldest: Epoch, newest: Epoch },
    #[error("this OSD has a sound and different map of epoch {0}: --force replaces it")]
    Differs(Epoch),
}

/// The epochs whose full maps cannot be read. Only the newest must exist, since an OSD skips trimmed maps.
pub fn damaged_maps(store: &dyn ObjectStore, sb: &Superblock) -> Vec<Epoch> {
    let mut maps = MapStore::new(0);
    let is_damaged = |epoch: &Epoch| match maps.get(store, *epoch) {
        Ok(Some(_)) => false,
        Ok(None) => *epoch == sb.newest_map,
        Err(_) => true,
    };
    (sb.oldest_map.0.max(1)..=sb.newest_map.0).map(Epoch).filter(is_damaged).collect()
}

/// The change that computes a full map anew. `None` without the map before it and a sound incremental.
pub fn recompute(store: &dyn ObjectStore, epoch: Epoch) -> Option<Transaction> {
    let mut maps = MapStore::new(0);
    let previous = maps.get(store, Epoch(epoch.0.checked_sub(1)?)).ok()??;
    let inc = maps.inc_bytes(store, epoch).ok()??;
    let map = maps.apply(epoch, &previous, &inc).ok()??;

    let mut txn = Transaction::new();
    store_map(&mut txn, epoch, &map.stored_bytes(), None);
    Some(txn)
}

/// The change that drops the maps up to `epoch`. `None` if the OSD needs that one to start.
pub fn drop_through(
    store: &dyn ObjectStore,
    sb: &mut Superblock,
    epoch: Epoch,
) -> Result<Option<Transaction>, LoadError> {
    let mut oldest_needed = sb.newest_map;
    for pgid in pg::stored_pgs(store) {
        if !pg::offline::is_partial_import(store, pgid) {
            let stored =
                pg::stored_epoch(store, pgid).map_err(|e| LoadError::Pg { pgid, why: e.to_string() })?;
            oldest_needed = oldest_needed.min(stored);
        }
    }
    if epoch >= oldest_needed {
        return Ok(None);
    }

    let mut maps = MapStore::new(0);
    let mut txn = Transaction::new();
    while (Epoch(1)..=epoch).contains(&sb.oldest_map) {
        maps.trim(sb, epoch.next(), &mut txn);
    }
    sb.save(&mut txn);
    Ok(Some(txn))
}

/// The epoch of the full map in `bytes`, and the change that stores it in place of the OSD's own.
pub fn replace(
    store: &dyn ObjectStore,
    sb: &Superblock,
    bytes: &Bytes,
    force: bool,
) -> Result<(Epoch, Transaction), ReplaceError> {
    let map: OsdMap = denc::from_bytes(bytes)?;
    let epoch = map.epoch;
    if map.fsid != sb.cluster_fsid {
        return Err(ReplaceError::OtherCluster(map.fsid));
    }
    if !(sb.oldest_map..=sb.newest_map).contains(&epoch) {
        return Err(ReplaceError::NotKept { epoch, oldest: sb.oldest_map, newest: sb.newest_map });
    }

    let full = map.stored_bytes();
    let mut txn = Transaction::new();
    if let Ok(Some(own)) = MapStore::new(0).get(store, epoch)
        && own.stored_bytes() != full
    {
        if !force {
            return Err(ReplaceError::Differs(epoch));
        }
        // It leads to the map that is replaced.
        txn.push(TxnOp::Remove { coll: CollId::Meta, oid: inc_map_oid(epoch) });
    }

    store_map(&mut txn, epoch, &full, None);
    Ok((epoch, txn))
}
