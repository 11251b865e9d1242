//! Collections, and how they are split and merged without moving a key.
//!
//! An object's key begins with a [`KeySpace`], not with its collection. A collection names the key space of
//! each range of hashes. At first that is one space of its own. A split hands a range of the parent's spaces
//! to the child, and a merge hands one back.
//!
//! Invariant: no two collections name the same key space for the same hash.

use crate::keys::KeySpace;
use crate::usage::{BlobUsage, Usage};
use bytes::Bytes;
use denc::{Decoder, DencError, Encoder, Features};
use objstore::CollId;
use std::ops::Range;

/// The number of hashes.
pub const HASHES: u64 = 1 << 32;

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
    pub fn adopt(&mut self, range: &Range<u64>, from: &Coll) {
        let clip = |coll: &Coll, to: Range<u64>| -> Vec<(u32, KeySpace)> {
            let inside = coll.ranges().filter(|(r, _)| r.start.max(to.start) < r.end.min(to.end));
            inside.map(|(r, space)| (r.start.max(to.start) as u32, space)).collect()
        };
        self.ranges =
            [clip(self, 0..range.start), clip(from, range.clone()), clip(self, range.end..HASHES)].concat();
        self.ranges.dedup_by_key(|r| r.1);
    }

    /// The value of its key. One that was never split or merged, and has no blobs, has the form of format
    /// level 1.
    pub fn to_value(&self, id: CollId) -> Bytes {
        let mut e = Encoder::new(Features::ALL);
        e.put(&self.usage);

        let has_blobs = self.usage.blobs != BlobUsage::default();
        if has_blobs || self.ranges != [(0, KeySpace::Named(id))] {
            e.put(&self.ranges);
        }
        if has_blobs {
            e.put(&self.usage.blobs);
        }
        e.finish()
    }

    /// Reads that. Also answers false when it has no usage, as in the first release.
    pub fn parse(id: CollId, value: &Bytes) -> Result<(Coll, bool), DencError> {
        let mut coll = Coll::new(KeySpace::Named(id));
        let mut d = Decoder::new(value);
        if !d.is_empty() {
            coll.usage = d.get()?;
        }

        if !d.is_empty() {
            coll.ranges = d.get()?;
        }

        if !d.is_empty() {
            coll.usage.blobs = d.get()?;
        }

        d.expect_end("collection")?;
        if coll.ranges.first().is_none_or(|r| r.0 != 0) || !coll.ranges.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(DencError::Invalid { what: "collection's ranges", value: coll.ranges.len() as u64 });
        }

        Ok((coll, !value.is_empty()))
    }
}
