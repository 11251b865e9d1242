//! Tells a store what a map says about compression.

use crate::mapstore::MapStore;
use crate::superblock::{LoadError, Superblock};
use bytes::Bytes;
use objstore::{CompressionHint, CompressionPolicy, ObjectStore, PoolCompression};
use osd_ops::ObjectInfo;
use osd_ops::info::OI_ATTR;
use types::osdmap::OsdMap;

/// It names only the pools that have settings of their own.
pub fn policy(map: &OsdMap) -> CompressionPolicy {
    let pools = map.pools.iter().map(|(id, pool)| (*id, PoolCompression::of(&pool.opts)));
    let pools = pools.filter(|(_, settings)| *settings != PoolCompression::default()).collect();
    CompressionPolicy { pools, hint_attr: OI_ATTR, parse_hint }
}

/// For the store of a stopped OSD: it compresses as its newest map says.
pub fn follow_stored_map(store: &mut dyn ObjectStore, superblock: &Superblock) -> Result<(), LoadError> {
    if let Some(map) = MapStore::new(0).get(store, superblock.newest_map)? {
        store.set_compression(policy(&map));
    }
    Ok(())
}

fn parse_hint(object_info: &Bytes) -> Option<CompressionHint> {
    denc::from_bytes::<ObjectInfo>(object_info).ok()?.compression_hint()
}
