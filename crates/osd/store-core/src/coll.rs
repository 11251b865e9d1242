//! Collections, and how they are split and merged without moving a key.
//!
//! An object's key begins with a [`KeySpace`], not with its collection. A collection names the key space of
//! each range of hashes. At first that is one space of its own. A split hands a range of the parent's spaces to
//! the child, and a merge hands one back.
//!
//! Invariant: no two collections name the same key space for the same hash.

use crate::state::State;
use crate::usage::Usage;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use objstore::CollId;
use std::ops::Range;

/// The number of hashes.
pub const HASHES: u64 = 1 << 32;

/// A set of object keys with one prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeySpace {
    /// After the collection that was created with it. Format level 1 has no others.
    Named(CollId),
    /// By a number that is never given twice.
    Numbered(u64),
}

/// A collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coll {
    pub usage: Usage,
    /// The first bit-reversed hash of each range, ascending from zero, with its key space.
    ranges: Vec<(u32, KeySpace)>,
}

impl Coll {
    pub fn new(space: KeySpace) -> Coll {
        Coll { usage: Usage::default(), ranges: vec![(0, space)] }
    }
    /// The key space of the objects with this hash.
    pub fn space_of(&self, hash: u32) -> KeySpace {
        self.ranges[self.ranges.partition_point(|r| r.0 <= hash.reverse_bits()) - 1].1
    }
    /// Its ranges of bit-reversed hashes, ascending.
    pub fn ranges(&self) -> impl Iterator<Item = (Range<u64>, KeySpace)> {
        let ends = self.ranges[1..].iter().map(|r| r.0.into()).chain([HASHES]);
        self.ranges.iter().zip(ends).map(|(r, end)| (r.0.into()..end, r.1))
    }
    /// Takes the key spaces of `from` for a range.
    fn adopt(&mut self, range: &Range<u64>, from: &Coll) {
        let clip = |coll: &Coll, to: Range<u64>| -> Vec<(u32, KeySpace)> {
            let inside = coll.ranges().filter(|(r, _)| r.start.max(to.start) < r.end.min(to.end));
            inside.map(|(r, space)| (r.start.max(to.start) as u32, space)).collect()
        };
        self.ranges =
            [clip(self, 0..range.start), clip(from, range.clone()), clip(self, range.end..HASHES)].concat();
        self.ranges.dedup_by_key(|r| r.1);
    }

    /// The value of its key. One that was never split or merged has the form of format level 1.
    pub fn to_value(&self, id: CollId) -> Bytes {
        let mut e = Encoder::new(Features::ALL);
        e.put(&self.usage);
        if self.ranges != [(0, KeySpace::Named(id))] {
            e.put(&self.ranges);
        }
        e.finish()
    }
    /// Reads that. Also answers false when it has no usage, as in the first release.
    pub fn parse(id: CollId, value: &Bytes) -> Result<(Coll, bool), DencError> {
        let (mut coll, mut d) = (Coll::new(KeySpace::Named(id)), Decoder::new(value));
        if !d.is_empty() {
            coll.usage = d.get()?;
        }
        if !d.is_empty() {
            coll.ranges = d.get()?;
        }
        d.expect_end("collection")?;
        if coll.ranges.first().is_none_or(|r| r.0 != 0) || !coll.ranges.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(DencError::Invalid { what: "collection's ranges", value: coll.ranges.len() as u64 });
        }
        Ok((coll, !value.is_empty()))
    }
}

impl Encode for KeySpace {
    fn encode(&self, e: &mut Encoder) {
        match self {
            KeySpace::Named(coll) => e.put(coll),
            KeySpace::Numbered(number) => {
                e.u8(2);
                e.u64(*number);
            }
        }
    }
}
impl Decode for KeySpace {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        if d.peek_rest().first() != Some(&2) {
            return d.get().map(KeySpace::Named);
        }
        d.skip(1)?;
        d.u64().map(KeySpace::Numbered)
    }
}

/// The bit-reversed hashes that have a PG's seed in their low `bits`.
fn hash_range(coll: CollId, bits: u8) -> Range<u64> {
    let CollId::Pg(spg) = coll else { panic!("only PGs are split and merged") };
    let width = HASHES >> bits.min(32);
    let start = u64::from(spg.pg.seed.reverse_bits()) / width * width;
    start..start + width
}

/// The pool of a PG's collection.
pub fn pool_of(coll: CollId) -> Option<types::PoolId> {
    match coll {
        CollId::Pg(spg) => Some(spg.pg.pool),
        CollId::Meta => None,
    }
}

impl State {
    /// A collection that is about to change.
    ///
    /// # Panics
    /// When it is absent.
    pub fn coll_mut(&mut self, id: CollId) -> &mut Coll {
        self.colls.get_mut(&id).unwrap_or_else(|| panic!("transaction on absent collection {id:?}"))
    }
    fn empty_coll(&mut self) -> Coll {
        self.next_nid += 1;
        Coll::new(KeySpace::Numbered(self.next_nid - 1))
    }
    fn insert_coll(&mut self, id: CollId, coll: Coll) {
        assert!(self.colls.insert(id, coll).is_none(), "collection {id:?} exists");
    }
    pub fn create_coll(&mut self, id: CollId) {
        let own = KeySpace::Named(id);
        let in_use = self.colls.values().any(|c| c.ranges.iter().any(|r| r.1 == own));
        let coll = if in_use { self.empty_coll() } else { Coll::new(own) };
        self.insert_coll(id, coll);
    }
    /// Forgets a collection that has no objects. What splits have left of its usage stays with its pool.
    pub fn drop_coll(&mut self, id: CollId) {
        let usage = self.colls.remove(&id).expect("its objects were just removed").usage;
        if let Some((_, heir)) = self.colls.iter_mut().find(|(other, _)| pool_of(**other) == pool_of(id)) {
            heir.usage.add(usage);
        }
    }
    pub fn split_coll(&mut self, parent: CollId, child: CollId, bits: u8) {
        assert!(self.level >= levels::StorageLevel::V2 && pool_of(parent) == pool_of(child));
        let range = hash_range(child, bits);
        let (mut new, empty) = (self.empty_coll(), self.empty_coll());
        new.adopt(&range, self.coll_mut(parent));
        self.coll_mut(parent).adopt(&range, &empty);
        self.insert_coll(child, new);
        self.last = [None, None];
    }
    pub fn merge_coll(&mut self, source: CollId, target: CollId, bits: u8) {
        assert!(self.level >= levels::StorageLevel::V2 && pool_of(source) == pool_of(target));
        let from = self.coll_mut(source).clone();
        self.colls.remove(&source);
        let to = self.coll_mut(target);
        to.adopt(&hash_range(source, bits), &from);
        to.usage.add(from.usage);
        self.last = [None, None];
    }
}
