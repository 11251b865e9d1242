//! [`Usage`]: the space that objects take. It is kept with every change and written with every checkpoint.
//!
//! A split leaves all usage with the parent, so a collection's numbers may be negative. Their sum over a pool
//! is exact.

use crate::coll::pool_of;
use crate::device::UNIT_BYTES;
use crate::state::{State, split_unit};
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use objstore::{CollId, PoolUsage, StoreError};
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

impl State {
    /// Counts a change of an object.
    pub fn count(&mut self, nid: u64, change: Usage) {
        if change != Usage::default() {
            let coll = self.node(nid).coll;
            self.coll_mut(coll).usage.add(change);
            self.data_units = self.data_units.saturating_add_signed(change.units);
        }
    }
    /// Bytes of the object's last unit behind its end.
    pub fn slack(&mut self, nid: u64) -> Result<i64, StoreError> {
        let size = self.node(nid).rec.size;
        let last = size % UNIT_BYTES;
        if last == 0 {
            return Ok(0);
        }
        let (idx, i) = split_unit(size / UNIT_BYTES);
        let there = self.chunk(nid, idx)?.is_some_and(|c| c.is_allocated(i));
        Ok(if there { (UNIT_BYTES - last) as i64 } else { 0 })
    }
    /// Does what may change the object's size or its last unit.
    pub fn resizing(
        &mut self,
        nid: u64,
        change: impl FnOnce(&mut State) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let before = self.slack(nid)?;
        change(self)?;
        let slack = self.slack(nid)? - before;
        self.count(nid, Usage { slack, ..Usage::default() });
        Ok(())
    }
}
