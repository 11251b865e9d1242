//! [`Chunks`]: the extent chunks of an object that are in memory.
//!
//! An object has few, and mostly all up to some index. In a sorted list, a write then finds its chunk by one
//! access to memory, where a tree needs several that each miss the processor's cache.

use crate::node::Slot;
use std::ops::RangeInclusive;

/// Slots with the indices of their chunks, which ascend strictly.
#[derive(Debug, Clone, Default)]
pub struct Chunks(Vec<(u32, Slot)>);

impl Chunks {
    /// As a binary search.
    fn position(&self, idx: u32) -> Result<usize, usize> {
        match self.0.get(idx as usize) {
            Some((found, _)) if *found == idx => Ok(idx as usize),
            _ => self.0.binary_search_by_key(&idx, |(idx, _)| *idx),
        }
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn contains(&self, idx: u32) -> bool {
        self.position(idx).is_ok()
    }

    pub fn get(&self, idx: u32) -> Option<&Slot> {
        self.position(idx).ok().map(|at| &self.0[at].1)
    }

    pub fn get_mut(&mut self, idx: u32) -> Option<&mut Slot> {
        self.position(idx).ok().map(|at| &mut self.0[at].1)
    }

    pub fn insert(&mut self, idx: u32, slot: Slot) {
        match self.position(idx) {
            Ok(at) => self.0[at].1 = slot,
            Err(at) => self.0.insert(at, (idx, slot)),
        }
    }

    pub fn range(&self, indices: RangeInclusive<u32>) -> &[(u32, Slot)] {
        let start = self.0.partition_point(|(idx, _)| idx < indices.start());
        let rest = &self.0[start..];
        &rest[..rest.partition_point(|(idx, _)| idx <= indices.end())]
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (u32, &mut Slot)> {
        self.0.iter_mut().map(|(idx, slot)| (*idx, slot))
    }

    pub fn values(&self) -> impl Iterator<Item = &Slot> {
        self.0.iter().map(|(_, slot)| slot)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut Slot> {
        self.0.iter_mut().map(|(_, slot)| slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn it_answers_as_a_map_when_dense_and_when_sparse() {
        let mut rng = rng::Rng::new(1);
        for indices in [8, 200] {
            let mut chunks = Chunks::default();
            let mut model = BTreeMap::new();

            for generation in 0..100 {
                let idx = rng.below(indices) as u32;
                chunks.insert(idx, Slot { chunk: None, generation, was_plain: false });
                model.insert(idx, generation);
                assert_eq!(chunks.len(), model.len());

                let first = rng.below(indices) as u32;
                assert_eq!(chunks.get(first).map(|slot| slot.generation), model.get(&first).copied());

                let range = first..=first + rng.below(20) as u32;
                let found = chunks.range(range.clone()).iter().map(|(idx, slot)| (idx, &slot.generation));
                assert!(found.eq(model.range(range)));
            }
        }
    }
}
