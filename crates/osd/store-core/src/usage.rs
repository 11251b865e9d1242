//! [`Usage`]: the space that the objects of a collection take. It is kept with every change and written with
//! every checkpoint.
//!
//! Invariant: after a mount and before the replay it equals the count of [`State::count_usage`] over the
//! index.

use crate::device::UNIT_BYTES;
use crate::keys;
use crate::node::{CHUNK_UNITS, Chunk, Place, Rec};
use crate::state::{State, split_unit};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use objstore::{CollId, CollUsage, StoreError};
use std::collections::BTreeSet;
use types::HObject;

/// Sums over the objects of one collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Units that are not holes, of each object.
    pub units: u64,
    /// How many of these are a unit that another object has, too, and was counted there.
    pub shared: u64,
    /// Bytes of last units that lie behind the ends of their objects.
    pub slack: u64,
}
impl Usage {
    /// In bytes.
    pub fn bytes(&self) -> CollUsage {
        CollUsage {
            allocated: (self.units - self.shared) * UNIT_BYTES,
            stored: self.units * UNIT_BYTES - self.slack,
        }
    }
    /// The value of the collection's key.
    pub fn to_value(self) -> Bytes {
        denc::to_bytes(&self, Features::ALL)
    }
    /// Reads that; `None` of a store that was written before there was one.
    pub fn parse(value: &Bytes) -> Result<Option<Usage>, DencError> {
        if value.is_empty() { Ok(None) } else { denc::from_bytes_exact(value).map(Some) }
    }
}
impl Encode for Usage {
    fn encode(&self, e: &mut Encoder) {
        e.u64(self.units);
        e.u64(self.shared);
        e.u64(self.slack);
    }
}
impl Decode for Usage {
    const MIN_SIZE: usize = 24;
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let u = Usage { units: d.u64()?, shared: d.u64()?, slack: d.u64()? };
        if u.shared > u.units || u.slack > u.units.saturating_mul(UNIT_BYTES) {
            return Err(DencError::Invalid { what: "collection's usage", value: u.units });
        }
        Ok(u)
    }
}

impl State {
    /// The sums of a collection.
    pub fn usage_mut(&mut self, coll: CollId) -> &mut Usage {
        self.usage.entry(coll).or_default()
    }
    /// Bytes of the object's last unit behind its end.
    pub fn slack(&mut self, nid: u64) -> Result<u64, StoreError> {
        let size = self.node(nid).rec.size;
        let last = size % UNIT_BYTES;
        if last == 0 {
            return Ok(0);
        }
        let (idx, i) = split_unit(size / UNIT_BYTES);
        let there = self.chunk(nid, idx)?.is_some_and(|c| c.is_allocated(i));
        Ok(if there { UNIT_BYTES - last } else { 0 })
    }
    /// Does what may change the object's size or its last unit.
    pub fn resizing(
        &mut self,
        nid: u64,
        change: impl FnOnce(&mut State) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let before = self.slack(nid)?;
        change(self)?;
        let after = self.slack(nid)?;
        if after != before {
            let coll = self.node(nid).coll;
            let u = self.usage_mut(coll);
            u.slack = u.slack + after - before;
        }
        Ok(())
    }

    /// Counts in the index, which must be all that there is: at a mount, before the replay.
    pub fn count_usage(&mut self, coll: CollId) -> Result<Usage, StoreError> {
        const AT_ONCE: usize = 256;
        let (mut u, mut seen) = (Usage::default(), BTreeSet::new());
        let (mut from, end) = State::object_range(coll, &HObject::MIN);
        loop {
            let some = self.index_scan(&from, &end, AT_ONCE)?;
            for (_, value) in &some {
                let rec: Rec = self.decode(value)?;
                self.count_object(&rec, &mut u, &mut seen)?;
            }
            match some.into_iter().next_back() {
                Some((key, _)) => from = keys::successor(key),
                None => return Ok(u),
            }
        }
    }
    fn count_object(&mut self, rec: &Rec, u: &mut Usage, seen: &mut BTreeSet<u64>) -> Result<(), StoreError> {
        let (from, end) = keys::nid_range(keys::CHUNK, rec.nid);
        let last = split_unit(rec.size / UNIT_BYTES);
        for (key, value) in self.index_scan(&from, &end, usize::MAX)? {
            let chunk: Chunk = self.decode(&value)?;
            u.units += chunk.allocated();
            for i in 0..CHUNK_UNITS {
                if let Place::Disk(at, _) = chunk.place(i)
                    && self.space.is_shared(at)
                {
                    u.shared += u64::from(!seen.insert(at));
                }
            }
            if key == keys::chunk(rec.nid, last.0) && chunk.is_allocated(last.1) {
                u.slack += (UNIT_BYTES - rec.size % UNIT_BYTES) % UNIT_BYTES;
            }
        }
        Ok(())
    }
}
