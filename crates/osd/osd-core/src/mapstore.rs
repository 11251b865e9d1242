//! [`MapStore`]: the OSDMaps of this OSD, in its store and decoded in memory.
//!
//! Every epoch is kept as a full map, which is fast to load. The incremental that led to it is kept, too, if
//! one came, because it is small to share. Old epochs are dropped when the monitors say that they have
//! trimmed them.

use crate::superblock::{LoadError, Superblock, full_map_oid, inc_map_oid};
use bytes::Bytes;
use denc::{DencError, Features};
use messages::MOsdMap;
use objstore::{CollId, ObjectStore, StoreError, Transaction, TxnOp};
use std::collections::BTreeMap;
use std::sync::Arc;
use thiserror::Error;
use types::osdmap::{OsdMap, OsdMapIncremental, reads_every_encoding};
use types::{Epoch, Fsid, PoolId};

/// Why a map message was refused.
#[derive(Debug, Error)]
pub enum MapError {
    /// Bytes that are no map.
    #[error("epoch {epoch}: malformed map")]
    Malformed {
        epoch: Epoch,
        #[source]
        source: DencError,
    },
    /// The map that an incremental follows is not there.
    #[error("epoch {0}: the map before it is not in the store")]
    NoPrevious(Epoch),
    /// Another cluster's map.
    #[error("map of cluster {0}")]
    WrongCluster(Fsid),
    /// A map says that it is of another epoch than the one that it is stored under.
    #[error("epoch {epoch}: the map says {actual}")]
    WrongEpoch {
        /// The epoch that it is stored under.
        epoch: Epoch,
        /// The epoch that the map itself states.
        actual: Epoch,
    },
}

/// The outcome of taking in a message.
#[derive(Debug, Default)]
pub struct TakenMaps {
    /// New maps, ascending.
    pub maps: Vec<Arc<OsdMap>>,
    /// First epoch that is missing before what the message brought, to be asked for.
    pub missing_from: Option<Epoch>,
    /// The epoch whose incremental does not lead to the map that it promises. Nothing from there on is taken.
    pub mismatch: Option<Epoch>,
    /// A pool of ours that the next full map has never known. Nothing from that map on is taken.
    pub unknown_pool: Option<PoolId>,
}

#[derive(Debug, Default)]
pub struct MapStore {
    cache: BTreeMap<Epoch, Arc<OsdMap>>,
    cache_max: usize,
    /// What clients are sent most, so that they do not wait for the device: the incrementals of the newest
    /// epochs, where there are any, and the newest full map.
    recent_incs: BTreeMap<Epoch, Option<Bytes>>,
    newest_full: Option<(Epoch, Bytes)>,
    /// Planted bugs, for the simulation.
    pub(crate) skips_kept_maps: bool,
    pub(crate) ignores_crc: bool,
}

/// Epochs kept although the monitors have trimmed them would serve nobody; epochs dropped in one transaction.
const TRIM_AT_ONCE: u32 = 100;

impl MapStore {
    /// Keeps up to `cache_max` decoded maps.
    pub fn new(cache_max: usize) -> MapStore {
        MapStore { cache_max: cache_max.max(2), ..MapStore::default() }
    }

    fn remember(&mut self, map: &Arc<OsdMap>) {
        self.cache.insert(map.epoch, map.clone());
        while self.cache.len() > self.cache_max {
            self.cache.pop_first();
        }
    }

    /// The map of `epoch`; `None` when it is not kept.
    pub fn get(&mut self, store: &dyn ObjectStore, epoch: Epoch) -> Result<Option<Arc<OsdMap>>, LoadError> {
        if let Some(m) = self.cache.get(&epoch) {
            return Ok(Some(m.clone()));
        }
        let Some(bytes) = self.full_bytes(store, epoch)? else { return Ok(None) };
        let map = denc::from_bytes::<OsdMap>(&bytes)
            .map_err(|source| LoadError::Damaged { what: format!("osdmap {epoch}"), source })?;
        let map = Arc::new(map);
        self.remember(&map);
        Ok(Some(map))
    }

    /// The bytes of a full map.
    pub fn full_bytes(&self, store: &dyn ObjectStore, epoch: Epoch) -> Result<Option<Bytes>, LoadError> {
        match &self.newest_full {
            Some((newest, bytes)) if *newest == epoch => Ok(Some(bytes.clone())),
            _ => read_whole(store, &full_map_oid(epoch)),
        }
    }

    /// The bytes of an incremental.
    pub fn inc_bytes(&self, store: &dyn ObjectStore, epoch: Epoch) -> Result<Option<Bytes>, LoadError> {
        self.recent_incs.get(&epoch).cloned().map_or_else(|| read_whole(store, &inc_map_oid(epoch)), Ok)
    }

    /// Takes in a message: maps that follow `sb.newest_map` go into `txn`, and `sb` moves. A gap is jumped
    /// only where the monitors have trimmed what is missing. On an error nothing behind the bad map is taken.
    pub fn take(
        &mut self,
        store: &dyn ObjectStore,
        sb: &mut Superblock,
        msg: &MOsdMap,
        txn: &mut Transaction,
    ) -> Result<TakenMaps, MapError> {
        if !sb.cluster_fsid.is_zero() && msg.fsid != sb.cluster_fsid {
            return Err(MapError::WrongCluster(msg.fsid));
        }

        let mut taken = TakenMaps::default();
        let first = msg.maps.keys().chain(msg.incremental_maps.keys()).min().copied();
        let last = msg.maps.keys().chain(msg.incremental_maps.keys()).max().copied();
        let (Some(first), Some(last)) = (first, last) else { return Ok(taken) };
        if last <= sb.newest_map {
            return Ok(taken);
        }

        let mut next = sb.newest_map.next();
        if first > next {
            // Only the maps before the cluster's oldest are known to hide no interval that a PG needs. A peer
            // may send a later one, such as its newest. A new store has no PG.
            let is_first_kept = |at: Epoch| at <= msg.oldest || (self.skips_kept_maps && msg.oldest > next);
            match msg.maps.keys().next().copied() {
                Some(at) if sb.newest_map == Epoch(0) || is_first_kept(at) => next = at,
                _ => {
                    taken.missing_from = Some(next);
                    return Ok(taken);
                }
            }
        }

        let mut previous = self.get(store, sb.newest_map).ok().flatten();
        while next <= last {
            let map = match (msg.maps.get(&next), msg.incremental_maps.get(&next)) {
                (Some(full), _) => Some(decode_full(next, full)?),
                // The first incremental of a cluster carries its full map.
                (None, Some(inc)) if next == Epoch(1) => {
                    self.apply(next, &OsdMap { fsid: msg.fsid, ..OsdMap::default() }, inc)?
                }
                (None, Some(inc)) => match &previous {
                    Some(p) => self.apply(next, p, inc)?,
                    None => return Err(MapError::NoPrevious(next)),
                },
                (None, None) => break,
            };
            let Some(map) = map.map(Arc::new) else {
                taken.mismatch = Some(next);
                break;
            };

            // No checksum ties a full map to the one before it.
            if let Some(previous) = &previous
                && msg.maps.contains_key(&next)
            {
                taken.unknown_pool = pool_unknown_to(&map, previous);
                if taken.unknown_pool.is_some() {
                    break;
                }
            }

            // Copies, or they would keep the message's whole buffer.
            let own = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
            let full = msg.maps.get(&next).map_or_else(|| map.stored_bytes(), own);
            let inc = msg.incremental_maps.get(&next).map(own);
            store_map(txn, next, &full, inc.as_ref());
            self.newest_full = Some((next, full));
            self.recent_incs.insert(next, inc);

            if self.recent_incs.len() > self.cache_max {
                self.recent_incs.pop_first();
            }

            self.remember(&map);
            if sb.oldest_map == Epoch(0) {
                sb.oldest_map = next;
            }

            sb.newest_map = next;
            previous = Some(map.clone());
            taken.maps.push(map);
            next = next.next();
        }

        Ok(taken)
    }

    /// The map to which an incremental leads. `None` if it does not fit `previous`, or if the result lacks
    /// the checksum that it promises.
    pub(crate) fn apply(
        &self,
        epoch: Epoch,
        previous: &OsdMap,
        bytes: &Bytes,
    ) -> Result<Option<OsdMap>, MapError> {
        let inc = denc::from_bytes::<OsdMapIncremental>(bytes)
            .map_err(|source| MapError::Malformed { epoch, source })?;
        if inc.epoch != epoch {
            return Err(MapError::WrongEpoch { epoch, actual: inc.epoch });
        }

        let Ok(map) = previous.with_incremental(&inc) else { return Ok(None) };
        let is_unchecked = inc.full_crc == 0 || self.ignores_crc;
        if is_unchecked || map.crc_for(inc.features()) == inc.full_crc { Ok(Some(map)) } else { Ok(None) }
    }

    /// Drops maps below `keep_from` from the store, some at a time.
    pub fn trim(&mut self, sb: &mut Superblock, keep_from: Epoch, txn: &mut Transaction) {
        let keep_from = keep_from.min(sb.newest_map);
        let mut n = 0;
        while sb.oldest_map < keep_from && n < TRIM_AT_ONCE && sb.oldest_map > Epoch(0) {
            for oid in [full_map_oid(sb.oldest_map), inc_map_oid(sb.oldest_map)] {
                txn.push(TxnOp::Remove { coll: CollId::Meta, oid });
            }
            self.cache.remove(&sb.oldest_map);
            self.recent_incs.remove(&sb.oldest_map);
            sb.oldest_map = sb.oldest_map.next();
            n += 1;
        }
    }
}

/// A pool of `earlier` that was never created in the history of `later`. Ids are not used twice.
fn pool_unknown_to(later: &OsdMap, earlier: &OsdMap) -> Option<PoolId> {
    for (id, pool) in earlier.pools.iter() {
        let is_known = match later.pool(*id) {
            // The encodings of old releases lack the time.
            Some(same) if same.create_time.is_zero() || pool.create_time.is_zero() => true,
            Some(same) => same.create_time == pool.create_time,
            None => id.0 <= i64::from(later.pool_max),
        };
        if !is_known {
            return Some(*id);
        }
    }
    None
}

/// Encodes the stored maps of a message anew, if the peer is too old for them.
pub(crate) fn encode_for_peer(msg: &mut MOsdMap, peer: Features) -> Result<(), DencError> {
    if reads_every_encoding(peer) {
        return Ok(());
    }

    for bytes in msg.maps.values_mut() {
        *bytes = denc::from_bytes::<OsdMap>(bytes)?.bytes_for(peer);
    }
    for bytes in msg.incremental_maps.values_mut() {
        *bytes = denc::from_bytes::<OsdMapIncremental>(bytes)?.into_bytes_for(peer)?;
    }
    Ok(())
}

fn read_whole(store: &dyn ObjectStore, oid: &types::HObject) -> Result<Option<Bytes>, LoadError> {
    match store.read(CollId::Meta, oid, 0, u64::MAX) {
        Ok(b) => Ok(Some(b)),
        Err(StoreError::NoObject(_) | StoreError::NoColl(_)) => Ok(None),
        Err(e) => Err(e.into()),
    }
}

fn decode_full(epoch: Epoch, bytes: &Bytes) -> Result<OsdMap, MapError> {
    let map = denc::from_bytes::<OsdMap>(bytes).map_err(|source| MapError::Malformed { epoch, source })?;
    if map.epoch != epoch {
        return Err(MapError::WrongEpoch { epoch, actual: map.epoch });
    }
    Ok(map)
}

pub(crate) fn store_map(txn: &mut Transaction, epoch: Epoch, full: &Bytes, inc: Option<&Bytes>) {
    let mut put = |oid: types::HObject, data: Bytes| {
        txn.push(TxnOp::Truncate { coll: CollId::Meta, oid: oid.clone(), size: 0 });
        txn.push(TxnOp::Write { coll: CollId::Meta, oid, off: 0, data });
    };
    put(full_map_oid(epoch), full.clone());
    if let Some(inc) = inc {
        put(inc_map_oid(epoch), inc.clone());
    }
}
