//! Fragments of a directory: each holds the names whose hashes begin with its bits (`include/frag.h`).

use crate::ids::Ino;
use crate::macros::{number, record};
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::cmp::Ordering;
use std::fmt;
use types::hash;

const HASH_BITS: u32 = 24;
const HASH_MASK: u32 = (1 << HASH_BITS) - 1;

/// The 24 bits that place a name in a fragment and order a listing. `kind` is the directory's `dir_hash`.
pub fn name_hash(kind: u8, name: &[u8]) -> u32 {
    // Directories from before the field existed have 0.
    let kind = if kind == 0 { hash::STR_HASH_LINUX } else { kind };
    hash::str_hash(kind, name).unwrap_or(u32::MAX) & HASH_MASK
}

number! {
    /// A prefix of 24-bit hashes (`frag_t`): its length in the top byte. Fragments sort by their first hash.
    Frag(u32)
}

impl Frag {
    /// The whole directory.
    pub const ROOT: Frag = Frag(0);

    /// The fragment with a prefix of `bits` that holds `hash`.
    pub fn new(hash: u32, bits: u32) -> Frag {
        let bits = bits.min(HASH_BITS);
        Frag(bits << HASH_BITS | hash & HASH_MASK & !(HASH_MASK >> bits))
    }

    /// Length of the prefix.
    pub fn bits(self) -> u32 {
        (self.0 >> HASH_BITS).min(HASH_BITS)
    }

    /// Its first hash.
    pub fn first(self) -> u32 {
        self.0 & HASH_MASK
    }

    /// Its last hash.
    pub fn last(self) -> u32 {
        self.first() | HASH_MASK >> self.bits()
    }

    /// True when it holds names with this hash.
    pub fn contains(self, hash: u32) -> bool {
        Frag::new(hash, self.bits()) == self
    }

    /// True when `other` is this fragment or a part of it.
    pub fn covers(self, other: Frag) -> bool {
        other.bits() >= self.bits() && self.contains(other.first())
    }

    /// True when no fragment comes before it.
    pub fn is_leftmost(self) -> bool {
        self.first() == 0
    }

    /// True when no fragment comes after it.
    pub fn is_rightmost(self) -> bool {
        self.last() == HASH_MASK
    }

    /// Its parts after a split by `by` more bits, in order.
    pub fn split(self, by: u32) -> impl DoubleEndedIterator<Item = Frag> {
        let bits = self.bits().saturating_add(by).min(HASH_BITS);
        (0..1 << (bits - self.bits()))
            .map(move |i: u32| Frag::new(self.first() | i << (HASH_BITS - bits), bits))
    }
}

impl Ord for Frag {
    fn cmp(&self, other: &Frag) -> Ordering {
        self.0.rotate_left(8).cmp(&other.0.rotate_left(8))
    }
}

impl PartialOrd for Frag {
    fn partial_cmp(&self, other: &Frag) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Frag {
    /// The prefix in binary, and a star: `01*`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (1..=self.bits()).try_for_each(|i| write!(f, "{}", self.0 >> (HASH_BITS - i) & 1))?;
        f.write_str("*")
    }
}

impl fmt::Debug for Frag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

record! {
    /// One fragment of one directory (`dirfrag_t`).
    #[derive(Copy, PartialOrd, Ord)]
    DirFrag {
        ino: Ino,
        frag: Frag,
    }
}

impl DirFrag {
    /// The name of the object that holds it.
    pub fn object(self) -> String {
        self.ino.object(self.frag.0.into())
    }
}

/// How a directory is split (`fragtree_t`). Its leaves are the fragments; the default has one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FragTree {
    /// The inner nodes in order, each with the bits by which it splits.
    splits: Vec<(Frag, u32)>,
}

impl FragTree {
    /// The tree of a directory that is not split.
    pub const WHOLE: FragTree = FragTree { splits: Vec::new() };

    /// The inner nodes in order, each with the bits by which it splits.
    pub fn splits(&self) -> &[(Frag, u32)] {
        &self.splits
    }

    fn split_of(&self, frag: Frag) -> Option<u32> {
        self.splits.binary_search_by_key(&frag, |s| s.0).ok().map(|at| self.splits[at].1)
    }

    /// The leaf that holds this hash.
    pub fn leaf(&self, hash: u32) -> Frag {
        let mut frag = Frag::ROOT;
        while let Some(by) = self.split_of(frag) {
            frag = Frag::new(hash, frag.bits() + by);
        }
        frag
    }

    /// True when `frag` is one of the directory's fragments.
    pub fn is_leaf(&self, frag: Frag) -> bool {
        self.leaf(frag.first()) == frag
    }

    /// All leaves in order.
    pub fn leaves(&self) -> impl Iterator<Item = Frag> + '_ {
        self.leaves_in(Frag::ROOT)
    }

    /// The leaves that share hashes with `frag`, in order.
    pub fn leaves_in(&self, frag: Frag) -> impl Iterator<Item = Frag> + '_ {
        std::iter::successors(Some(self.leaf(frag.first())), move |leaf| {
            (leaf.last() < frag.last()).then(|| self.leaf(leaf.last() + 1))
        })
    }

    /// Splits a leaf by `by` bits. Nothing happens if it is no leaf, or if the hash has too few bits.
    pub fn split(&mut self, leaf: Frag, by: u32) {
        if self.is_leaf(leaf) && Self::is_valid_split(leaf, by) {
            self.splits.insert(self.splits.partition_point(|s| s.0 < leaf), (leaf, by));
        }
    }

    /// Makes `frag` a leaf, and changes as little else as it can: a replay needs that for splits and merges.
    pub fn force_leaf(&mut self, frag: Frag) {
        let frag = Frag::new(frag.first(), frag.bits());
        let mut node = Frag::ROOT;
        while node != frag {
            let missing = frag.bits() - node.bits();
            match self.splits.binary_search_by_key(&node, |s| s.0) {
                Err(at) => self.splits.insert(at, (node, missing)),
                // The split jumps over the level of `frag`: make two of it.
                Ok(at) if self.splits[at].1 > missing => {
                    let rest = std::mem::replace(&mut self.splits[at].1, missing) - missing;
                    self.splits.extend(node.split(missing).map(|part| (part, rest)));
                    self.splits.sort_unstable();
                }
                Ok(at) => node = Frag::new(frag.first(), node.bits() + self.splits[at].1),
            }
        }

        self.splits.retain(|s| !frag.covers(s.0));
    }

    fn is_valid_split(frag: Frag, by: u32) -> bool {
        (1..=HASH_BITS - frag.bits()).contains(&by)
    }
}

impl Encode for FragTree {
    fn encode(&self, e: &mut Encoder) {
        e.put(&self.splits);
    }
}

impl Decode for FragTree {
    const MIN_SIZE: usize = 4;

    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let mut splits: Vec<(Frag, u32)> = d.get()?;
        splits.retain(|s| s.1 != 0);
        if let Some((_, by)) = splits.iter().find(|(frag, by)| !Self::is_valid_split(*frag, *by)) {
            return Err(DencError::Invalid { what: "fragtree_t split", value: (*by).into() });
        }

        splits.sort_unstable();
        splits.dedup_by_key(|s| s.0);
        Ok(FragTree { splits })
    }
}
