//! [`Usage`]: the space that objects take. It is kept with every change and written with every checkpoint.
//!
//! A split leaves all usage with the parent, so a collection's numbers may be negative. Their sum over a pool
//! is exact.

use crate::device::UNIT_BYTES;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use objstore::{CollId, CompressedUsage, PoolUsage};
use std::collections::BTreeMap;
use types::PoolId;

/// Sums over objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Units that are not holes, of each object.
    pub units: i64,
    /// Units of the device that another owner has, too, and that were counted there.
    pub shared: i64,
    /// Bytes of last units that lie behind the ends of their objects.
    pub slack: i64,
    /// It is encoded apart, at the end of a collection's value.
    pub blobs: BlobUsage,
}

/// Sums over the blobs of each extent chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BlobUsage {
    /// The part of [`Usage::units`] that lies in blobs.
    pub original: i64,
    /// Units of the device that the blobs take.
    pub units: i64,
    /// Their part of [`Usage::shared`].
    pub shared: i64,
    /// Compressed bytes.
    pub bytes: i64,
}

impl BlobUsage {
    /// Units that compression saves, if nothing were shared.
    pub fn saved_units(&self) -> i64 {
        self.original.saturating_sub(self.units)
    }

    fn add(&mut self, other: BlobUsage) {
        self.original = self.original.saturating_add(other.original);
        self.units = self.units.saturating_add(other.units);
        self.shared = self.shared.saturating_add(other.shared);
        self.bytes = self.bytes.saturating_add(other.bytes);
    }
}

impl Encode for BlobUsage {
    fn encode(&self, e: &mut Encoder) {
        [self.original, self.units, self.shared, self.bytes].iter().for_each(|n| e.put(n));
    }
}

impl Decode for BlobUsage {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        Ok(BlobUsage { original: d.get()?, units: d.get()?, shared: d.get()?, bytes: d.get()? })
    }
}

impl Usage {
    pub fn add(&mut self, other: Usage) {
        self.units = self.units.saturating_add(other.units);
        self.shared = self.shared.saturating_add(other.shared);
        self.slack = self.slack.saturating_add(other.slack);
        self.blobs.add(other.blobs);
    }

    /// In bytes.
    pub fn bytes(&self) -> PoolUsage {
        let in_bytes = |units: i64| (units.max(0) as u64).saturating_mul(UNIT_BYTES);
        let device_units = self.units.saturating_sub(self.blobs.saved_units());
        PoolUsage {
            allocated: in_bytes(device_units).saturating_sub(in_bytes(self.shared)),
            stored: in_bytes(self.units).saturating_sub(self.slack.max(0) as u64),
            compressed: CompressedUsage {
                original: in_bytes(self.blobs.original),
                compressed: self.blobs.bytes.max(0) as u64,
                allocated: in_bytes(self.blobs.units).saturating_sub(in_bytes(self.blobs.shared)),
            },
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
        Ok(Usage { units: d.get()?, shared: d.get()?, slack: d.get()?, blobs: BlobUsage::default() })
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
