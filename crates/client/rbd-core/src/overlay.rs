//! [`Overlay`]: bytes at offsets, where newer ones hide older ones.

use bytes::Bytes;
use std::collections::BTreeMap;

/// Bytes and their offset in the range that was read. There are zeros between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// Offset in the range.
    pub at: u64,
    /// The data of this piece.
    pub bytes: Bytes,
}

/// Bytes at offsets, where newer ones hide older ones. No two entries overlap, and none is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overlay(BTreeMap<u64, Bytes>);

impl Overlay {
    /// Puts bytes over all that was there.
    pub fn put(&mut self, at: u64, bytes: Bytes) {
        if bytes.is_empty() {
            return;
        }

        let end = at + bytes.len() as u64;
        while let Some((from, old)) = self.last_before(end).filter(|(from, old)| from + old.len() as u64 > at)
        {
            self.0.remove(&from);
            if from + old.len() as u64 > end {
                self.0.insert(end, old.slice((end - from) as usize..));
            }
            if from < at {
                self.0.insert(from, old.slice(..(at - from) as usize));
            }
        }

        self.0.insert(at, bytes);
    }

    fn last_before(&self, end: u64) -> Option<(u64, Bytes)> {
        self.0.range(..end).next_back().map(|(from, bytes)| (*from, bytes.clone()))
    }

    /// The parts that lie in a range, in order.
    pub fn within(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, Bytes)> + '_ {
        // (The entry before may reach into it.)
        let first = self.0.range(..=from).next_back().map_or(from, |(at, _)| *at);
        self.0.range(first..to).filter_map(move |(at, bytes)| {
            let a = from.max(*at);
            let b = to.min(at + bytes.len() as u64);
            (a < b).then(|| (a, bytes.slice((a - at) as usize..(b - at) as usize)))
        })
    }

    /// All entries in order. Small ones that lie behind each other are one.
    pub fn joined(&self, small: usize) -> Vec<(u64, Bytes)> {
        let mut runs: Vec<(u64, Vec<&Bytes>, usize)> = Vec::with_capacity(self.0.len());
        for (at, bytes) in &self.0 {
            match runs.last_mut() {
                Some((from, parts, length)) if *from + *length as u64 == *at && bytes.len() <= small => {
                    parts.push(bytes);
                    *length += bytes.len();
                }
                _ => runs.push((*at, vec![bytes], bytes.len())),
            }
        }

        let join = |(at, parts, length): (u64, Vec<&Bytes>, usize)| {
            if let [one] = parts[..] {
                return (at, one.clone());
            }
            let mut all = Vec::with_capacity(length);
            parts.into_iter().for_each(|p| all.extend_from_slice(p));
            (at, all.into())
        };
        runs.into_iter().map(join).collect()
    }

    /// True without any bytes.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Bytes of all entries.
    pub fn length(&self) -> u64 {
        self.0.values().map(|b| b.len() as u64).sum()
    }

    /// The entries as pieces.
    pub fn pieces(self) -> Vec<Piece> {
        self.0.into_iter().map(|(at, bytes)| Piece { at, bytes }).collect()
    }

    /// Pieces of a range with these bytes over them.
    pub fn over(self, below: Vec<Piece>) -> Vec<Piece> {
        if self.is_empty() {
            return below;
        }
        let mut all = Overlay(below.into_iter().map(|p| (p.at, p.bytes)).collect());
        self.0.into_iter().for_each(|(at, bytes)| all.put(at, bytes));
        all.pieces()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn it_is_as_if_each_byte_had_been_written(
            writes in prop::collection::vec((0u64..60, 0usize..20), 0..30),
            from in 0u64..80,
            length in 0u64..40,
        ) {
            let mut overlay = Overlay::default();
            let mut model = vec![None; 80];
            for (i, (at, n)) in writes.into_iter().enumerate() {
                overlay.put(at, vec![i as u8; n].into());
                model[at as usize..at as usize + n].fill(Some(i as u8));
            }
            let spread = |parts: Vec<(u64, Bytes)>| {
                let mut there = vec![None; 80];
                for (at, bytes) in parts {
                    for (i, b) in bytes.iter().enumerate() {
                        assert_eq!(there[at as usize + i].replace(*b), None, "twice");
                    }
                }
                there
            };
            let to = (from + length).min(80);
            let mut part = vec![None; 80];
            if from < to {
                part[from as usize..to as usize].clone_from_slice(&model[from as usize..to as usize]);
            }
            prop_assert_eq!(spread(overlay.within(from, to.max(from)).collect()), part);
            prop_assert_eq!(overlay.length(), model.iter().flatten().count() as u64);
            prop_assert_eq!(spread(overlay.joined(4)), model);
        }
    }

    #[test]
    fn it_lies_over_what_was_read() {
        let piece = |at, text: &'static str| Piece { at, bytes: text.into() };
        let mut overlay = Overlay::default();
        overlay.put(2, "XX".into());
        assert_eq!(
            overlay.clone().over(vec![piece(0, "abc"), piece(6, "d")]),
            [piece(0, "ab"), piece(2, "XX"), piece(6, "d")]
        );
        assert_eq!(Overlay::default().over(vec![piece(1, "a")]), [piece(1, "a")]);
    }
}
