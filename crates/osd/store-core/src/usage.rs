//! [`Usage`]: the space that objects take. It is kept with every change and written with every checkpoint.
//!
//! A split leaves all usage with the parent, so a collection's numbers may be negative. Their sum over a pool
//! is exact.

use crate::device::UNIT_BYTES;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use objstore::{CollId, PoolUsage};
use std::collections::BTreeMap;
use types::PoolId;

/// Sums over objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Units that are not holes, of each object.
    pub units: i64,
    /// How many of these are a unit that another object has, too, and was counted there.
    pub shared: i64,
    /// Bytes of last units that lie behind the ends of their objects.
    pub slack: i64,
}

impl Usage {
    pub fn add(&mut self, other: Usage) {
        self.units = self.units.saturating_add(other.units);
        self.shared = self.shared.saturating_add(other.shared);
        self.slack = self.slack.saturating_add(other.slack);
    }

    /// In bytes.
    pub fn bytes(&self) -> PoolUsage {
        let [units, shared, slack] = [self.units, self.shared, self.slack].map(|n| n.max(0) as u64);
        PoolUsage {
            allocated: units.saturating_sub(shared).saturating_mul(UNIT_BYTES),
            stored: units.saturating_mul(UNIT_BYTES).saturating_sub(slack),
        }
    }
}

impl Encode for Usage {
    fn encode(&self, e: &mut Encoder) {
        [self.units, self.shared, self.slack].iter().for_each(|n| e.put(n));
    }
}

impl Decode for Usage {
    const MIN_SIZE: usize = 24;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(Usage { units: d.get()?, shared: d.get()?, slack: d.get()? })
    }
}

/// The sums of each pool. The OSD's own objects have none.
pub fn by_pool(usage: impl Iterator<Item = (CollId, Usage)>) -> BTreeMap<Option<PoolId>, Usage> {
    let mut pools: BTreeMap<_, Usage> = BTreeMap::new();
    usage.for_each(|(coll, usage)| pools.entry(pool_of(coll)).or_default().add(usage));
    pools
}

/// The pool of a PG's collection.
pub fn pool_of(coll: CollId) -> Option<PoolId> {
    match coll {
        CollId::Pg(spg) => Some(spg.pg.pool),
        CollId::Meta => None,
    }
}
