//! What clients of RBD need of the monitors: ids of snapshots, and a blocklist whose entries end.

use crate::clock::{MS, SECOND};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::osdmap::OsdMap;
use types::{PoolId, SnapId};

/// Each site of a mirrored image is a pool.
pub(crate) const SITES: [PoolId; 2] = [PoolId(1), PoolId(2)];

pub(crate) struct Monitor {
    pub map: Arc<OsdMap>,
    pub last_snap: u64,
    pub removed_snaps: BTreeSet<SnapId>,
    /// The end of each address's last entry. Those that have ended stay.
    pub fence_ends: BTreeMap<String, u64>,
    /// When each of them would end if no operator lifted it.
    pub fence_expiries: BTreeMap<String, u64>,
    /// After this, the operator lifts the fence of a client whose lock was broken.
    pub fence_time: u64,
    pub trim_delay_max: u64,
}

impl Monitor {
    pub fn new(rng: &mut Rng) -> Monitor {
        let pools = Arc::new(SITES.map(|pool| (pool, Arc::default())).into());
        Monitor {
            map: Arc::new(OsdMap { pools, ..OsdMap::default() }),
            last_snap: 0,
            removed_snaps: BTreeSet::new(),
            fence_ends: BTreeMap::new(),
            fence_expiries: BTreeMap::new(),
            fence_time: *rng.pick(&[10, 30, 3600]) * SECOND,
            trim_delay_max: *rng.pick(&[MS, 100 * MS, 5 * SECOND]),
        }
    }
}
