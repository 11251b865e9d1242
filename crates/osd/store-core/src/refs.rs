//! References to units that clones share, counted by extent.
//!
//! A unit has one owner, and as many more as its region's [`Extents`] say. From format level 2 on, regions
//! are values of the index, and memory holds only those that changed since the last durable checkpoint.
//! Before, the mount counts them, and memory holds all.

use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Units of a region (2 MiB). At worst its extents fill one page.
pub const REGION_UNITS: u64 = 512;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Extent {
    start: u16,
    end: u16,
    /// Owners beyond the first; never zero.
    sharers: u32,
}

/// The shared extents of a region, ascending. Neighbours with one count are joined.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Extents(Vec<Extent>);

impl Extents {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Owners of a unit beyond the first.
    pub fn sharers(&self, unit: u64) -> u32 {
        let i = (unit % REGION_UNITS) as u16;
        self.0.get(self.0.partition_point(|e| e.end <= i)).filter(|e| e.start <= i).map_or(0, |e| e.sharers)
    }

    pub fn set(&mut self, unit: u64, sharers: u32) {
        let i = (unit % REGION_UNITS) as u16;
        // The extents that hold or touch the unit are replaced.
        let near = self.0.partition_point(|e| e.end < i)..self.0.partition_point(|e| e.start <= i + 1);
        let old = &self.0[near.clone()];
        let before = old.first().map(|e| Extent { end: e.end.min(i), ..*e });
        let behind = old.last().map(|e| Extent { start: e.start.max(i + 1), ..*e });

        let mut new: Vec<Extent> = Vec::with_capacity(3);
        for e in [before, Some(Extent { start: i, end: i + 1, sharers }), behind].into_iter().flatten() {
            match new.last_mut() {
                _ if e.start >= e.end || e.sharers == 0 => {}
                Some(last) if last.end == e.start && last.sharers == e.sharers => last.end = e.end,
                _ => new.push(e),
            }
        }

        self.0.splice(near, new);
    }
}

impl Encode for Extents {
    fn encode(&self, e: &mut Encoder) {
        for extent in &self.0 {
            e.u16(extent.start);
            e.u16(extent.end);
            e.u32(extent.sharers);
        }
    }
}

impl Decode for Extents {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let mut all: Vec<Extent> = Vec::new();
        while !d.is_empty() {
            let e = Extent { start: d.u16()?, end: d.u16()?, sharers: d.u32()? };
            let in_order = all.last().is_none_or(|last| last.end <= e.start) && e.start < e.end;
            if !in_order || u64::from(e.end) > REGION_UNITS || e.sharers == 0 {
                return Err(DencError::Invalid { what: "shared extent", value: e.start.into() });
            }
            all.push(e);
        }

        Ok(Extents(all))
    }
}

/// The regions in memory.
#[derive(Debug, Default)]
pub struct Refs {
    /// With the generation of the last change.
    pub regions: BTreeMap<u64, (Rc<Extents>, u64)>,
    /// The index has the other regions.
    pub in_tree: bool,
    /// The region that was read from the index last, unless it has changed since.
    pub last: Option<(u64, Rc<Extents>)>,
}

impl Refs {
    /// Of a checkpoint that has them all in its index.
    pub fn stored() -> Refs {
        Refs { in_tree: true, ..Refs::default() }
    }

    /// A walk of the index found one more owner of a unit.
    pub fn found(&mut self, unit: u64) {
        let extents = Rc::make_mut(&mut self.regions.entry(unit / REGION_UNITS).or_default().0);
        extents.set(unit, extents.sharers(unit) + 1);
    }

    /// The checkpoint of `generation` has put its regions into the index.
    pub fn install(&mut self, generation: u64) {
        self.regions.retain(|_, (_, changed)| *changed > generation);
        (self.in_tree, self.last) = (true, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extents_agree_with_a_count_for_each_unit_and_stay_joined() {
        let mut rng = rng::Rng::new(2);
        let mut extents = Extents::default();
        let mut model = [0; 512];
        for _ in 0..3000 {
            let unit = (500 + rng.below(24)) % 512;
            model[unit as usize] = rng.below(3) as u32;
            extents.set(unit, model[unit as usize]);
            assert!((500..524).all(|u| extents.sharers(u) == model[u as usize % 512]));
            assert_eq!(extents.0.len(), model.chunk_by(|a, b| a == b).filter(|run| run[0] > 0).count());
        }

        assert_eq!(denc::from_bytes_exact(&denc::to_bytes(&extents, denc::Features::ALL)), Ok(extents));
    }
}
