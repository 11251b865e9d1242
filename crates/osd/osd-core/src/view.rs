//! [`MapView`]: an OSDMap in the form in which PGs ask it (`pg::ClusterMap`).

use pg::{ClusterMap, ErasurePool, Fullness, Placement, PoolView, Ratios, ScrubPolicy};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;
use types::interval_set::IntervalSet;
use types::osdmap::{OsdMap, flag, state};
use types::pool::{PgPool, PoolOpt, flag as pool_flag, opt};
use types::{EntityAddr, Epoch, OsdId, PgId, PoolId, ShardId, SnapId, SpgId};

/// A shared map.
#[derive(Clone, Debug)]
pub struct MapView(pub Arc<OsdMap>);

impl MapView {
    /// As the trait object that PGs hold.
    pub fn shared(map: &Arc<OsdMap>) -> Arc<dyn ClusterMap> {
        Arc::new(MapView(map.clone()))
    }

    /// The monitors make no pool with a code that we lack, and never change that of a pool.
    fn erasure(&self, pool: &PgPool) -> Option<ErasurePool> {
        let profile =
            ec::Profile::parse(self.0.erasure_code_profiles.get(&pool.erasure_code_profile)?).ok()?;
        let chunk_bytes = u64::from(pool.stripe_width) / profile.k as u64;
        let overwrites = pool.has_flag(pool_flag::EC_OVERWRITES);
        (chunk_bytes > 0).then_some(ErasurePool { profile, chunk_bytes, overwrites })
    }

    /// The copy of a PG that leads.
    pub fn primary_shard(&self, pg: PgId) -> SpgId {
        if !self.0.pool(pg.pool).is_some_and(|pool| pool.is_erasure()) {
            return SpgId::replicated(pg);
        }
        let first = SpgId { pg, shard: ShardId(0) };
        self.placement(pg).primary(first).map_or(first, |primary| SpgId { pg, shard: primary.shard })
    }
}

impl ClusterMap for MapView {
    fn epoch(&self) -> Epoch {
        self.0.epoch
    }

    fn pool(&self, pool: PoolId) -> Option<PoolView> {
        let p = self.0.pool(pool)?;
        // A pool snapshot exists until it is removed; ids descend, as a snap context wants them.
        let pool_snaps =
            if p.is_pool_snaps_mode() { p.snaps.keys().rev().copied().collect() } else { Vec::new() };
        Some(PoolView {
            size: p.size.into(),
            min_size: p.min_size.into(),
            pg_num: p.pg_num,
            pending_merge: p.pending_merge(),
            full: p.has_flag(pool_flag::FULL) || p.has_flag(pool_flag::FULL_QUOTA),
            full_quota: p.has_flag(pool_flag::FULL_QUOTA),
            flags: p.flags,
            snap_seq: p.snap_seq,
            pool_snaps,
            is_cephfs: p.application_metadata.contains_key("cephfs"),
            erasure: p.is_erasure().then(|| self.erasure(p)).flatten(),
            last_force_op_resend: p.last_force_op_resend,
            recovery_priority: match p.opts.0.get(&opt::RECOVERY_PRIORITY) {
                Some(PoolOpt::Int(priority)) => *priority,
                _ => 0,
            },
        })
    }

    fn placement(&self, pg: PgId) -> Placement {
        let Some(ua) = self.0.pg_to_up_acting_osds(pg) else { return Placement::default() };
        let keeps_holes = self.0.pool(pg.pool).is_some_and(|pool| pool.is_erasure());
        let real = |osds: &[OsdId]| {
            let hole = keeps_holes.then_some(OsdId::NONE);
            osds.iter()
                .filter_map(|osd| (*osd != OsdId::NONE && osd.0 >= 0).then_some(*osd).or(hole))
                .collect()
        };

        Placement {
            up: real(&ua.up),
            up_primary: ua.up_primary,
            acting: real(&ua.acting),
            acting_primary: ua.acting_primary,
        }
    }

    fn exists(&self, osd: OsdId) -> bool {
        self.0.exists(osd)
    }

    fn is_up(&self, osd: OsdId) -> bool {
        self.0.is_up(osd)
    }

    fn up_from(&self, osd: OsdId) -> Epoch {
        self.0.info(osd).map_or(Epoch(0), |i| i.up_from)
    }

    fn up_thru(&self, osd: OsdId) -> Epoch {
        self.0.info(osd).map_or(Epoch(0), |i| i.up_thru)
    }

    fn dead_epoch(&self, osd: OsdId) -> Epoch {
        self.0.xinfo(osd).map_or(Epoch(0), |x| x.dead_epoch)
    }

    fn lost_at(&self, osd: OsdId) -> Epoch {
        self.0.info(osd).map_or(Epoch(0), |i| i.lost_at)
    }

    fn cluster_full(&self) -> bool {
        self.0.has_flag(flag::FULL)
    }

    fn ratios(&self) -> Ratios {
        let m = &self.0;
        Ratios { near: m.nearfull_ratio, backfill: m.backfillfull_ratio, full: m.full_ratio }
    }

    fn fullness(&self, osd: OsdId) -> Fullness {
        let bits = self.0.state_of(osd);
        let level = |bit: u32, level| (bits & bit != 0).then_some(level);
        level(state::FULL, Fullness::Full)
            .or(level(state::BACKFILLFULL, Fullness::Backfill))
            .or(level(state::NEARFULL, Fullness::Near))
            .unwrap_or_default()
    }

    fn removed_snaps(&self, pool: PoolId) -> Cow<'_, IntervalSet> {
        self.0.removed_snaps_queue.get(&pool).map_or_else(Cow::default, Cow::Borrowed)
    }

    fn new_purged_snaps(&self, pool: PoolId) -> BTreeSet<SnapId> {
        snaps(self.0.new_purged_snaps.get(&pool))
    }

    fn is_blocklisted(&self, addr: &EntityAddr) -> bool {
        self.0.is_blocklisted(addr)
    }

    fn no_recover(&self) -> bool {
        self.0.has_flag(flag::NORECOVER)
    }

    fn no_backfill(&self) -> bool {
        self.0.has_flag(flag::NOBACKFILL)
    }

    fn no_rebalance(&self) -> bool {
        self.0.has_flag(flag::NOREBALANCE)
    }

    fn scrub_policy(&self, pool: PoolId) -> ScrubPolicy {
        let Some(p) = self.0.pool(pool) else { return ScrubPolicy::default() };
        let positive = |key| match p.opts.0.get(&key) {
            Some(PoolOpt::Double(value)) if *value > 0.0 => Some(*value),
            Some(PoolOpt::Int(value)) if *value > 0 => Some(*value as f64),
            _ => None,
        };

        ScrubPolicy {
            no_scrub: self.0.has_flag(flag::NOSCRUB) || p.has_flag(pool_flag::NOSCRUB),
            no_deep_scrub: self.0.has_flag(flag::NODEEP_SCRUB) || p.has_flag(pool_flag::NODEEP_SCRUB),
            min_interval: positive(opt::SCRUB_MIN_INTERVAL),
            max_interval: positive(opt::SCRUB_MAX_INTERVAL),
            deep_interval: positive(opt::DEEP_SCRUB_INTERVAL),
            priority: positive(opt::SCRUB_PRIORITY).map(|value| value as i64),
        }
    }

    fn no_snaptrim(&self) -> bool {
        self.0.has_flag(flag::NOSNAPTRIM)
    }

    fn paused_writes(&self) -> bool {
        self.0.has_flag(flag::PAUSEWR)
    }
}

fn snaps(set: Option<&IntervalSet>) -> BTreeSet<SnapId> {
    /// A PG forgets further ones when it next stores its purged snapshots.
    const AT_ONCE_MAX: usize = 10_000;

    set.into_iter()
        .flat_map(|s| s.iter())
        .flat_map(|(start, len)| start..start + len)
        .take(AT_ONCE_MAX)
        .map(SnapId)
        .collect()
}
