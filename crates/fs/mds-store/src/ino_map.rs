//! [`InoMap`]: values by inode number.
//!
//! Numbers are given out in runs, so neighbours share an entry of the index, which then fits the processor's
//! cache. A request asks for the same few inodes many times, so the last ones that were found need no search.

use fs_types::Ino;
use std::cell::Cell;
use std::collections::BTreeMap;

const HINTS: usize = 64;
const GROUP: u64 = 64;
const VACANT: u32 = u32::MAX;

/// The slots of `GROUP` numbers in a row.
type Group = [u32; GROUP as usize];

/// Where a value is, until it is removed. Whoever keeps this can spare the search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Slot(u32);

/// An ordered map from inode numbers.
#[derive(Debug)]
pub struct InoMap<T> {
    /// By `number / GROUP`. No group is empty.
    index: BTreeMap<u64, Box<Group>>,
    slots: Vec<Option<(Ino, T)>>,
    free: Vec<u32>,
    /// By the low bits of a number: the last such inode that was found, and its slot; or `VACANT`.
    hints: [Cell<(Ino, u32)>; HINTS],
}

impl<T> Default for InoMap<T> {
    fn default() -> Self {
        let hints = [const { Cell::new((Ino(0), VACANT)) }; HINTS];
        InoMap { index: BTreeMap::new(), slots: Vec::new(), free: Vec::new(), hints }
    }
}

fn place(ino: Ino) -> (u64, usize) {
    (ino.0 / GROUP, (ino.0 % GROUP) as usize)
}

impl<T> InoMap<T> {
    fn hint(&self, ino: Ino) -> &Cell<(Ino, u32)> {
        &self.hints[ino.0 as usize % HINTS]
    }

    fn hinted(&self, ino: Ino) -> Option<u32> {
        let (there, slot) = self.hint(ino).get();
        (there == ino && slot != VACANT).then_some(slot)
    }

    #[inline]
    fn slot(&self, ino: Ino) -> Option<usize> {
        self.hinted(ino).or_else(|| self.search(ino)).map(|slot| slot as usize)
    }

    fn search(&self, ino: Ino) -> Option<u32> {
        let (group, at) = place(ino);
        let slot = Some(self.index.get(&group)?[at]).filter(|slot| *slot != VACANT)?;
        self.hint(ino).set((ino, slot));
        Some(slot)
    }

    pub(crate) fn slot_of(&self, ino: Ino) -> Slot {
        Slot(self.slot(ino).map_or(VACANT, |slot| slot as u32))
    }

    /// Has the index entries of these inodes fetched into the processor's cache, side by side.
    pub fn prefetch(&self, inos: impl Iterator<Item = Ino>) {
        const BATCH: usize = 32;
        // All searches first: between the reads, they would leave room for only one in flight.
        let mut entries =
            inos.map(place).filter_map(|(group, at)| Some(&self.index.get(&group)?[at])).peekable();
        while entries.peek().is_some() {
            let batch: [Option<&u32>; BATCH] = std::array::from_fn(|_| entries.next());
            std::hint::black_box(batch.into_iter().flatten().fold(0, |all, slot| all ^ slot));
        }
    }

    /// Spares the next search for an inode, if it is still in this slot.
    pub(crate) fn suggest(&self, ino: Ino, Slot(slot): Slot) {
        if matches!(self.slots.get(slot as usize), Some(Some((there, _))) if *there == ino) {
            self.hint(ino).set((ino, slot));
        }
    }

    /// The number of values.
    pub fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// The memory of its entries, with a B-tree whose nodes are half full.
    pub fn bytes(&self) -> u64 {
        let group = size_of::<Group>() + 2 * size_of::<(u64, Box<Group>)>();
        (self.index.len() * group + self.count() * size_of::<Option<(Ino, T)>>()) as u64
    }

    /// An inode's value.
    pub fn get(&self, ino: Ino) -> Option<&T> {
        self.slots[self.slot(ino)?].as_ref().map(|(_, value)| value)
    }

    /// The same, to be changed.
    pub fn get_mut(&mut self, ino: Ino) -> Option<&mut T> {
        let slot = self.slot(ino)?;
        self.slots[slot].as_mut().map(|(_, value)| value)
    }

    /// The numbers from this one on, in order.
    pub fn keys_from(&self, from: Ino) -> impl Iterator<Item = Ino> {
        let keys = self.index.range(place(from).0..).flat_map(|(group, slots)| {
            (0..GROUP).filter(|at| slots[*at as usize] != VACANT).map(move |at| Ino(group * GROUP + at))
        });
        keys.filter(move |ino| *ino >= from)
    }

    fn reserve(&mut self, ino: Ino) -> u32 {
        let slot = self.hinted(ino).unwrap_or_else(|| {
            let (group, at) = place(ino);
            let slot = &mut self.index.entry(group).or_insert_with(|| Box::new([VACANT; GROUP as usize]))[at];
            if *slot == VACANT {
                *slot = self.free.pop().unwrap_or_else(|| {
                    self.slots.push(None);
                    self.slots.len() as u32 - 1
                });
            }
            *slot
        });
        self.hint(ino).set((ino, slot));
        slot
    }

    /// Sets an inode's value.
    pub(crate) fn insert(&mut self, ino: Ino, value: T) -> Slot {
        let slot = self.reserve(ino);
        self.slots[slot as usize] = Some((ino, value));
        Slot(slot)
    }

    /// An inode's value, which is made if it has none.
    pub fn get_or_default(&mut self, ino: Ino) -> &mut T
    where
        T: Default,
    {
        let slot = self.reserve(ino);
        &mut self.slots[slot as usize].get_or_insert_with(|| (ino, T::default())).1
    }

    /// Takes an inode's value out.
    pub fn remove(&mut self, ino: Ino) -> Option<T> {
        let (group, at) = place(ino);
        let slots = self.index.get_mut(&group).filter(|slots| slots[at] != VACANT)?;
        let slot = std::mem::replace(&mut slots[at], VACANT);
        // Its neighbours first: the rest of the group is rarely in the processor's cache.
        if slots[at..].iter().chain(&slots[..at]).all(|slot| *slot == VACANT) {
            self.index.remove(&group);
        }
        self.hint(ino).set((ino, VACANT));
        self.free.push(slot);
        self.slots[slot as usize].take().map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_behaves_as_an_ordered_map() {
        let (mut map, mut model) = (InoMap::default(), BTreeMap::new());
        let (mut rng, mut last_slot) = (dice::Dice::new(1), Slot::default());
        for step in 0..20_000 {
            let near = rng.below(200);
            let ino = Ino(*rng.pick(&[near, u64::MAX - near, near << 32]));
            match rng.below(4) {
                0 => {
                    last_slot = map.insert(ino, step);
                    model.insert(ino, step);
                }
                1 => assert_eq!(map.get_or_default(ino), model.entry(ino).or_default()),
                _ => assert_eq!(map.remove(ino), model.remove(&ino)),
            }
            map.suggest(ino, last_slot);
            assert_eq!((map.get(ino), map.count()), (model.get(&ino), model.len()));
            assert!(map.keys_from(ino).take(20).eq(model.range(ino..).take(20).map(|(ino, _)| *ino)));
        }
        model.keys().for_each(|ino| _ = map.remove(*ino));
        assert_eq!(map.bytes(), 0);
    }
}
