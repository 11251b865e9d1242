//! Taking over a cluster from stock's monitors: a new store that goes on with their last OSDMap.
//!
//! The map must be the last that there will ever be of those monitors, so no OSD may be up in it: who is up
//! could have seen a later one, and would take the next one of ours for another history of the same epochs.
//! What goes on from the old cluster: its fsid, OSDs, CRUSH map, pools and snapshots (the map), its users and
//! daemons (the keyring). What does not: configuration, config-key, logs, file systems' map.
//! [`crate::convert()`] brings those too, from a monitor's store.
//!
//! Global ids begin at a number made of the time, above all that the old monitors gave: an id that is given
//! twice would make an OSD take a new client's write for an old one's, sent again.

use bytes::Bytes;
use levels::{Level, StorageLevel};
use replica::{encoded, num_key};
use std::collections::BTreeMap;
use thiserror::Error;
use types::monmap::MonMap;
use types::osdmap::{OsdMap, release};
use types::pool::{autoscale, flag};
use types::{Fsid, OsdId, Release, Utime};

/// More of them than a cluster gives in a second.
const IDS_PER_SECOND: u64 = 1 << 16;

/// Why a map cannot be gone on with.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AdoptError {
    /// It could go on without us.
    #[error("osd.{} is up in the OSDMap of epoch {epoch}: stop all OSDs, then take the map, then stop the old monitors", .osd.0)]
    OsdUp {
        /// Who.
        osd: OsdId,
        /// In which map.
        epoch: u32,
    },
    /// Its maps have a later encoding.
    #[error("the cluster requires {} (Ceph {}), and loligo's monitors take over from Ceph 20 at most: copy its pools to a new cluster", release::name(*.0), .0)]
    Release(u8),
    /// Our monitors and OSDs would place its objects elsewhere.
    #[error("the OSDMap has what loligo's daemons lack: {0}")]
    Unsupported(String),
    /// Maps of different clusters.
    #[error("the OSDMap is of cluster {osdmap}, the monitor map of cluster {monmap}")]
    OtherCluster {
        osdmap: Fsid,
        /// Of the monitor map.
        monmap: Fsid,
    },
}

/// Makes the keys of a new store go on with `map`.
pub fn adopt(
    keys: &mut BTreeMap<String, Bytes>,
    mut map: OsdMap,
    fsid: Fsid,
    now: Utime,
) -> Result<(), AdoptError> {
    check(&map, fsid)?;
    let epoch = map.epoch.0;
    if let Some(osd) = map.osds().find(|o| map.is_up(*o)) {
        return Err(AdoptError::OsdUp { osd, epoch });
    }

    let level = begin_for(keys, &map);
    crate::auth::ciphers::begin_with_aes(keys);
    map.crc = None;
    keys.insert(num_key("osdmap/full/", epoch.into()), map.to_bytes(Release::at(level).map_features(&map)));
    keys.insert("auth/max_global_id".to_owned(), encoded(&(u64::from(now.sec) * IDS_PER_SECOND)));
    Ok(())
}

/// Refuses a map that our monitors cannot go on with.
pub(crate) fn check(map: &OsdMap, fsid: Fsid) -> Result<(), AdoptError> {
    if map.fsid != fsid {
        return Err(AdoptError::OtherCluster { osdmap: map.fsid, monmap: fsid });
    }
    if map.require_osd_release > Release::NEWEST.number {
        return Err(AdoptError::Release(map.require_osd_release));
    }

    if let Some(what) = map.unsupported().or_else(|| unsupported_pool(map)) {
        return Err(AdoptError::Unsupported(what));
    }

    Ok(())
}

/// Readies a new store for `map`, and returns its format level. The store then has no OSDMap.
pub(crate) fn begin_for(keys: &mut BTreeMap<String, Bytes>, map: &OsdMap) -> StorageLevel {
    let level = level_needed(map);
    begin_at(keys, level);
    if level > StorageLevel::V1 {
        // As when level 1 is left: a takeover is not to resize pools.
        for (id, _) in map.pools.iter().filter(|(_, pool)| pool.pg_autoscale_mode == autoscale::ON) {
            let key = format!("config-key/{}", mgr_core::autoscaler::unconfirmed_key(*id));
            keys.insert(key, encoded(&Bytes::new()));
        }
    }

    keys.retain(|k, _| !k.starts_with("osdmap/"));
    level
}

/// The first pool whose OSDs need something of their monitors that ours lack.
fn unsupported_pool(map: &OsdMap) -> Option<String> {
    map.pools.iter().find_map(|(id, pool)| {
        let flags = pool.flags & (flag::CRIMSON | flag::EC_OPTIMIZATIONS);
        let name = map.pool_name(*id).unwrap_or_default();
        (flags != 0)
            .then(|| format!("pool '{name}' has {}; move its data to another pool", flag::names(flags)))
    })
}

/// The lowest format level whose monitors can go on with a map. The lowest, because OSDs of ours that run
/// under it may be of any release.
pub(crate) fn level_needed(map: &OsdMap) -> StorageLevel {
    let is_later = map.require_osd_release > release::REEF || !map.pg_upmap_primaries.is_empty();
    if is_later { StorageLevel::V4 } else { StorageLevel::V1 }
}

/// Sets the format level of a new store, and the release in its monitor map.
pub(crate) fn begin_at(keys: &mut BTreeMap<String, Bytes>, level: StorageLevel) {
    keys.remove(replica::level::KEY);
    if level > StorageLevel::V1 {
        keys.insert(replica::level::KEY.to_owned(), encoded(&level.number()));
    }

    if let Some(bytes) = keys.get_mut("monmap/current")
        && let Ok(mut monmap) = denc::from_bytes::<MonMap>(bytes)
    {
        Release::at(level).apply_to(&mut monmap);
        *bytes = encoded(&monmap);
    }
}
