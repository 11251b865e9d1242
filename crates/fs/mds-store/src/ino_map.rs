//! [`NodeMap`]: the cached inodes by number. A request asks for the same few many times, so the last ones
//! that were found need no search.

use crate::node::Node;
use fs_types::Ino;
use std::cell::Cell;
use std::collections::BTreeMap;

const HINTS: usize = 64;

#[derive(Default)]
pub(crate) struct NodeMap {
    index: BTreeMap<Ino, u32>,
    slots: Vec<Option<(Ino, Box<Node>)>>,
    free: Vec<u32>,
    hints: Hints,
}

/// By the low bits of a number: the slot in which such an inode was last found. Another may be there now.
struct Hints([Cell<u32>; HINTS]);

impl Default for Hints {
    fn default() -> Hints {
        Hints([const { Cell::new(0) }; HINTS])
    }
}

impl NodeMap {
    /// For each inode, with a B-tree whose nodes are half full.
    pub const ENTRY_BYTES: u64 =
        (2 * (size_of::<Ino>() + size_of::<u32>()) + size_of::<(Ino, Box<Node>)>()) as u64;

    fn slot(&self, ino: &Ino) -> Option<usize> {
        let hint = &self.hints.0[ino.0 as usize % HINTS];
        if !matches!(self.slots.get(hint.get() as usize), Some(Some((there, _))) if there == ino) {
            hint.set(*self.index.get(ino)?);
        }
        Some(hint.get() as usize)
    }

    pub fn len(&self) -> usize {
        self.index.len()
    }

    pub fn get(&self, ino: &Ino) -> Option<&Node> {
        self.slots[self.slot(ino)?].as_ref().map(|(_, node)| &**node)
    }

    pub fn get_mut(&mut self, ino: &Ino) -> Option<&mut Box<Node>> {
        let slot = self.slot(ino)?;
        self.slots[slot].as_mut().map(|(_, node)| node)
    }

    /// The first inode from this number on, or else the first of all.
    pub fn next_round(&self, from: Ino) -> Option<(&Ino, &Node)> {
        let (ino, _) = self.index.range(from..).next().or_else(|| self.index.first_key_value())?;
        Some((ino, self.get(ino)?))
    }

    pub fn insert(&mut self, ino: Ino, node: Box<Node>) {
        let slot = *self.index.entry(ino).or_insert_with(|| {
            self.free.pop().unwrap_or_else(|| {
                self.slots.push(None);
                self.slots.len() as u32 - 1
            })
        });
        self.slots[slot as usize] = Some((ino, node));
    }

    pub fn remove(&mut self, ino: &Ino) -> Option<Box<Node>> {
        let slot = self.index.remove(ino)?;
        self.free.push(slot);
        self.slots[slot as usize].take().map(|(_, node)| node)
    }
}
