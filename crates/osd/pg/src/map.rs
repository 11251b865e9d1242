//! [`ClusterMap`]: the questions that a PG asks an OSDMap, as a trait. So tests can drive a PG with a map of
//! their own.
//!
//! The questions are those that Ceph's `PeeringState` and `PrimaryLogPG` ask `OSDMap`. Nothing here decides.

use crate::fullness::{Fullness, Ratios};
use std::borrow::Cow;
use std::collections::BTreeSet;
use types::interval_set::IntervalSet;
use types::{EntityAddr, Epoch, OsdId, PgId, PoolId, ShardId, SnapId, SpgId};

/// One copy of a PG: its OSD, and in an erasure coded pool its position. An OSD may have several.
pub type Member = types::pgstat::PgShard;

/// The copies that an up or acting set of `pgid` names.
pub fn members(pgid: SpgId, osds: &[OsdId]) -> impl Iterator<Item = Member> + Clone + '_ {
    let shard = move |at: usize| if pgid.shard == ShardId::NO_SHARD { pgid.shard } else { ShardId(at as i8) };
    let filled = osds.iter().enumerate().filter(|(_, osd)| **osd != OsdId::NONE);
    filled.map(move |(at, osd)| Member { osd: *osd, shard: shard(at) })
}

/// Where a PG belongs under one map (`pg_to_up_acting_osds`). In an erasure coded pool, a position without an
/// OSD has [`OsdId::NONE`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Placement {
    /// The OSDs that CRUSH (and upmap) choose, in order.
    pub up: Vec<OsdId>,
    /// First of `up`, after primary affinity.
    pub up_primary: Option<OsdId>,
    /// The OSDs that serve: `up` unless a pg_temp says otherwise.
    pub acting: Vec<OsdId>,
    /// The OSD that leads.
    pub acting_primary: Option<OsdId>,
}

impl Placement {
    /// The copy of `pgid` that leads: the first one on the acting primary.
    pub fn primary(&self, pgid: SpgId) -> Option<Member> {
        let osd = self.acting_primary?;
        match pgid.shard {
            ShardId::NO_SHARD => Some(Member::replica(osd)),
            _ => members(pgid, &self.acting).find(|member| member.osd == osd),
        }
    }

    /// True when the up or the acting set names this copy of `pgid`.
    pub fn names(&self, pgid: SpgId, member: Member) -> bool {
        members(pgid, &self.up).chain(members(pgid, &self.acting)).any(|named| named == member)
    }
}

/// The part of `pg_pool_t` that a PG needs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PoolView {
    /// Copies wanted.
    pub size: u32,
    /// Copies needed to serve.
    pub min_size: u32,
    /// Current number of PGs.
    pub pg_num: u32,
    /// The seeds of the source and the target of a merge that is announced.
    pub pending_merge: Option<(u32, u32)>,
    /// The pool is over its quota or marked full: writes get ENOSPC or wait.
    pub full: bool,
    /// The pool's quota is what made it full (`FLAG_FULL_QUOTA`): EDQUOT instead of ENOSPC.
    pub full_quota: bool,
    /// Raw `pg_pool_t::flags`.
    pub flags: u64,
    /// Newest snapshot id handed out.
    pub snap_seq: SnapId,
    /// Pool snapshots, descending (empty with self-managed snaps): the snap context of its writes.
    pub pool_snaps: Vec<SnapId>,
    /// The pool has the application `cephfs`.
    pub is_cephfs: bool,
    /// `None` in a replicated pool.
    pub erasure: Option<crate::ErasurePool>,
    /// `last_force_op_resend` (newest form): ops from older maps are resent by clients.
    pub last_force_op_resend: Epoch,
    /// The option `recovery_priority`, from -10 to 10.
    pub recovery_priority: i64,
}

impl PoolView {
    /// True when `pg` is the source or the target of the pending merge.
    pub fn announces_merge_of(&self, pg: PgId) -> bool {
        self.pending_merge.is_some_and(|(source, target)| pg.seed == source || pg.seed == target)
    }
}

/// True if clients hold their writes to the pool back.
pub(crate) fn is_full(map: &dyn ClusterMap, pool: Option<&PoolView>) -> bool {
    map.cluster_full() || pool.is_some_and(|pool| pool.full)
}

/// One OSDMap, as a PG sees it.
pub trait ClusterMap {
    fn epoch(&self) -> Epoch;

    /// The pool, while it exists.
    fn pool(&self, pool: PoolId) -> Option<PoolView>;

    /// Up and acting sets of a PG; empty when the pool is gone.
    fn placement(&self, pg: PgId) -> Placement;

    /// The OSD exists (was not destroyed or removed).
    fn exists(&self, osd: OsdId) -> bool;

    /// The OSD is up.
    fn is_up(&self, osd: OsdId) -> bool;

    /// Epoch at which it came up last.
    fn up_from(&self, osd: OsdId) -> Epoch;

    /// Last epoch in which it is known to have been alive by its own report.
    fn up_thru(&self, osd: OsdId) -> Epoch;

    /// Newest epoch in which it was known to be dead, and not only silent (`osd_xinfo_t::dead_epoch`).
    fn dead_epoch(&self, _osd: OsdId) -> Epoch {
        Epoch(0)
    }

    /// Epoch in which an operator declared its data lost (0: never).
    fn lost_at(&self, osd: OsdId) -> Epoch;

    /// The cluster-wide FULL flag.
    fn cluster_full(&self) -> bool;

    /// The ratios by which OSDs are called full.
    fn ratios(&self) -> Ratios {
        Ratios::default()
    }

    /// How full an OSD has said that it is.
    fn fullness(&self, _osd: OsdId) -> Fullness {
        Fullness::Free
    }

    /// Snapshots of a pool to be trimmed (`removed_snaps_queue`).
    fn removed_snaps(&self, pool: PoolId) -> Cow<'_, IntervalSet>;

    /// Snapshots that this very map newly declares purged (`new_purged_snaps`): they may be forgotten.
    fn new_purged_snaps(&self, _pool: PoolId) -> BTreeSet<SnapId> {
        BTreeSet::new()
    }

    /// This client may not do anything any more.
    fn is_blocklisted(&self, _addr: &EntityAddr) -> bool {
        false
    }

    /// `norecover` flag.
    fn no_recover(&self) -> bool {
        false
    }

    /// `nobackfill` flag.
    fn no_backfill(&self) -> bool {
        false
    }

    /// `norebalance` flag.
    fn no_rebalance(&self) -> bool {
        false
    }

    /// Flags and options for the scrubs of a pool.
    fn scrub_policy(&self, _pool: PoolId) -> crate::ScrubPolicy {
        crate::ScrubPolicy::default()
    }

    /// `nosnaptrim` flag.
    fn no_snaptrim(&self) -> bool {
        false
    }

    /// `pause`d reads or writes are held by clients; here only for completeness.
    fn paused_writes(&self) -> bool {
        false
    }
}

/// The position of a copy in an erasure coded pool.
pub(crate) fn position(member: Member) -> usize {
    usize::try_from(member.shard.0).expect("a copy of an erasure coded PG has a position")
}
