//! [`Placements`]: the client's OSDMap, and for each object the PG and the OSDs that it leads to.

use crate::event::Object;
use denc::DencError;
use messages::{MOsdMap, OsdFlags};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use types::osdmap::{OsdMap, OsdMapIncremental, UpActing};
use types::{Epoch, PgId, PgPool, PoolId, ShardId, SpgId};

/// Where an object is placed in one map.
#[derive(Clone, Debug)]
pub(crate) struct Placement {
    pub pg: PgId,
    /// The object's whole hash.
    pub hash: u32,
    /// The low bits of the hash that select the PG. They change when it is split or merged into.
    hash_bits: u32,
    /// The pool prepares a merge of this PG.
    is_merging: bool,
    /// The pool's `size` and `min_size`.
    sizes: (u8, u8),
    /// The pool has `allow_ec_optimizations`. Ceph's OSDs drop requests from before it was set.
    is_optimized: bool,
    /// The primary's position, in an erasure coded pool.
    pub shard: ShardId,
    pub osds: Rc<UpActing>,
}

impl Placement {
    /// The PG as its primary knows it.
    pub fn spg(&self) -> SpgId {
        SpgId { pg: self.pg, shard: self.shard }
    }

    /// True when a request that went to the primary (or to another copy) has to be sent again. Stock's
    /// clients do it for the same reasons.
    pub fn moved(&self, now: &Placement, was_primary: bool) -> bool {
        (self.spg(), self.hash_bits, self.osds.acting_primary)
            != (now.spg(), now.hash_bits, now.osds.acting_primary)
            || self.is_optimized != now.is_optimized
            || (!was_primary && self.osds.acting != now.osds.acting)
    }

    /// True when the PG peers again, and so forgets the connections of its watchers.
    pub fn is_new_interval(&self, now: &Placement) -> bool {
        self.moved(now, false)
            || (&self.osds, self.is_merging, self.sizes) != (&now.osds, now.is_merging, now.sizes)
    }
}

/// The bits of a hash that select the PG `seed`. A PG whose sibling does not exist yet has one less.
fn hash_bits(pool: &PgPool, seed: u32) -> u32 {
    let bits = pool.pg_num_mask().count_ones();
    let Some(top) = bits.checked_sub(1) else { return 0 };
    if seed | (1 << top) < pool.pg_num { bits } else { top }
}

/// A step that a message of maps made possible.
pub(crate) enum Step {
    /// The next epoch.
    Next,
    /// Epochs in between are unknown.
    Jump,
    /// The message has nothing that fits: the monitor has to fill the gap.
    Gap,
}

/// Maps objects to PGs and OSDs, by the client's OSDMap.
#[derive(Default)]
pub(crate) struct Placements {
    pub map: Arc<OsdMap>,
    /// Placement is the dearest part of a small request: PGs in use are placed once a map.
    placed: BTreeMap<PgId, Rc<UpActing>>,
}

impl Placements {
    /// Takes the next map out of a message that goes beyond ours.
    pub fn follow(&mut self, m: &MOsdMap) -> Result<Step, DencError> {
        let next = self.map.epoch.next();
        let inc = m.incremental_maps.get(&next).filter(|_| self.map.epoch > Epoch(0));
        let step = if let Some(b) = inc {
            let inc: OsdMapIncremental = denc::from_bytes(b)?;
            let map = self.map.with_incremental(&inc);
            let map =
                map.map_err(|_| DencError::Invalid { what: "incremental OSDMap", value: next.0.into() })?;
            self.map = Arc::new(map);
            Step::Next
        } else if let Some((_, b)) = m.maps.range(next..).next() {
            self.map = Arc::new(denc::from_bytes(b)?);
            Step::Jump
        } else {
            return Ok(Step::Gap);
        };

        if self.map.epoch < next {
            return Err(DencError::Invalid { what: "epoch of an OSDMap", value: self.map.epoch.0.into() });
        }

        self.placed.clear();
        Ok(step)
    }

    /// The pool that answers for another one: its cache tier, if it has one.
    pub fn pool(&self, pool: PoolId, flags: OsdFlags) -> PoolId {
        let Some(p) = self.map.pool(pool).filter(|_| !flags.has(OsdFlags::IGNORE_OVERLAY)) else {
            return pool;
        };
        let tier = if flags.has(OsdFlags::WRITE) { p.write_tier } else { p.read_tier };
        if tier >= 0 { PoolId(tier) } else { pool }
    }

    /// Where an object is; nowhere when its pool does not exist.
    pub fn of(&mut self, object: &Object, flags: OsdFlags) -> Option<Placement> {
        let mut locator = object.locator.clone();
        locator.pool = self.pool(locator.pool, flags);

        let raw = self.map.object_to_raw_pg(&locator, &object.name)?;
        let pg = self.map.raw_pg_to_pg(raw)?;
        let pool = self.map.pool(pg.pool)?;
        let is_merging =
            pool.pending_merge().is_some_and(|(source, target)| [source, target].contains(&pg.seed));
        let hash_bits = hash_bits(pool, pg.seed);
        let sizes = (pool.size, pool.min_size);

        let osds = match self.placed.get(&pg) {
            Some(osds) => osds.clone(),
            None => {
                let osds = Rc::new(self.map.pg_to_up_acting_osds(pg)?);
                self.placed.insert(pg, osds.clone());
                osds
            }
        };

        let leads = |shard: &usize| Some(osds.acting[*shard]) == osds.acting_primary;
        let at = || pool.primaries_first(osds.acting.len()).find(leads)?.try_into().ok();
        let shard = pool.is_erasure().then(at).flatten().map_or(ShardId::NO_SHARD, ShardId);
        let is_optimized = pool.has_flag(types::pool::flag::EC_OPTIMIZATIONS);
        Some(Placement { pg, hash: raw.seed, hash_bits, is_merging, sizes, is_optimized, shard, osds })
    }
}
