//! Taking over a cluster from stock's monitors: a new store that goes on with their last OSDMap.
//!
//! The map must be the last that there will ever be of those monitors, so no OSD may be up in it: who is up
//! could have seen a later one, and would take the next one of ours for another history of the same epochs.
//! What goes on from the old cluster: its fsid, OSDs, CRUSH map, pools and snapshots (the map), its users and
//! daemons (the keyring). What does not: configuration, config-key, logs, file systems' map.
//!
//! Global ids begin at a number made of the time, above all that the old monitors gave: an id that is given
//! twice would make an OSD take a new client's write for an old one's, sent again.

use crate::osd::STORED;
use bytes::Bytes;
use replica::{encoded, num_key};
use std::collections::BTreeMap;
use thiserror::Error;
use types::osdmap::{OsdMap, release};
use types::{Fsid, OsdId, Utime};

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
    /// Its OSDs accept no monitors that are more than two releases older.
    #[error("the cluster requires {} (Ceph {}), and loligo's monitors take over from Ceph 18 at most: copy its pools to a new cluster", release::name(*.0), .0)]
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
    if map.fsid != fsid {
        return Err(AdoptError::OtherCluster { osdmap: map.fsid, monmap: fsid });
    }
    if map.require_osd_release > release::REEF {
        return Err(AdoptError::Release(map.require_osd_release));
    }

    let primaries = map.pg_upmap_primaries.keys().next().map(|pg| {
        let count = map.pg_upmap_primaries.len();
        format!("{count} pg_upmap_primaries; remove each, as with `ceph osd rm-pg-upmap-primary {pg}`")
    });
    if let Some(what) = map.unsupported().or(primaries) {
        return Err(AdoptError::Unsupported(what));
    }

    let epoch = map.epoch.0;
    if let Some(osd) = map.osds().find(|o| map.is_up(*o)) {
        return Err(AdoptError::OsdUp { osd, epoch });
    }

    // OSDs of ours may be of any release, so the cluster goes on at the first format level.
    keys.retain(|k, _| !k.starts_with("osdmap/") && k != replica::level::KEY);
    map.crc = None;
    keys.insert(num_key("osdmap/full/", epoch.into()), map.to_bytes(STORED));
    keys.insert("auth/max_global_id".to_owned(), encoded(&(u64::from(now.sec) * IDS_PER_SECOND)));
    Ok(())
}
