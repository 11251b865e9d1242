//! Indexes of a [`Table`](crate::table::Table): typed keys, each with its records in order and their sums.
//!
//! An index is derived from the records in memory, and changes with them. Nothing of it is stored, so a
//! release may add one, and a sum cannot disagree with its records.

use crate::lookup::Lookup;
use rpds::RedBlackTreeSet;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::rc::Rc;

/// The index keys of the records `R`: one enum, with a variant for each index.
pub trait IndexKey<R>: Hash {}

/// The bytes that `Hash` gives are prefix-free, so different keys have different bytes. They let a key borrow
/// its fields.
fn encoded(key: &impl Hash) -> Vec<u8> {
    struct Bytes(Vec<u8>);

    impl Hasher for Bytes {
        fn write(&mut self, bytes: &[u8]) {
            self.0.extend_from_slice(bytes);
        }

        fn finish(&self) -> u64 {
            unreachable!("only the bytes are used")
        }
    }

    let mut bytes = Bytes(Vec::with_capacity(96));
    key.hash(&mut bytes);
    bytes.0
}

/// Quantities that an index sums up. Their meaning is the record's.
pub type Amounts = [u64; 3];

/// The count and the sums of the records under one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// How many records.
    pub count: usize,
    /// The sums of their amounts.
    pub amounts: Amounts,
}

/// One record under one key.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Entry {
    rank: u64,
    amounts: Amounts,
}

impl Entry {
    /// Orders the record before those of a higher rank. A rank is mostly a time.
    pub fn rank(&mut self, rank: u64) -> &mut Entry {
        self.rank = rank;
        self
    }

    /// Adds to the sums of the key.
    pub fn sum(&mut self, amounts: Amounts) -> &mut Entry {
        self.amounts = amounts;
        self
    }
}

/// Entries by their encoded keys.
pub(crate) type EntryMap = BTreeMap<Vec<u8>, Entry>;

/// The index entries of one record.
#[derive(Debug)]
pub struct Entries<R>(EntryMap, PhantomData<R>);

impl<R> Entries<R> {
    pub(crate) fn of(row: &R, index: fn(&R, &mut Entries<R>)) -> EntryMap {
        let mut entries = Entries(BTreeMap::new(), PhantomData);
        index(row, &mut entries);
        entries.0
    }

    /// Puts the record under a key.
    pub fn add(&mut self, key: impl IndexKey<R>) -> &mut Entry {
        self.0.entry(encoded(&key)).or_default()
    }

    /// Puts it under each of these.
    pub fn extend<K: IndexKey<R>>(&mut self, keys: impl IntoIterator<Item = K>) {
        for key in keys {
            self.add(key);
        }
    }
}

/// A record's rank, and its key in the table.
pub(crate) type Position = (u64, Rc<str>);
pub(crate) type Positions = RedBlackTreeSet<Position>;

#[derive(Clone, Debug, Default)]
struct Bucket {
    positions: Positions,
    amounts: Amounts,
}

/// All indexes of one table.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index(Lookup<Rc<[u8]>, Bucket>);

impl Index {
    pub(crate) fn positions(&self, key: &impl Hash) -> Option<&Positions> {
        self.0.get(&encoded(key)[..]).map(|bucket| &bucket.positions)
    }

    pub(crate) fn totals(&self, key: &impl Hash) -> Totals {
        let bucket = self.0.get(&encoded(key)[..]);
        bucket.map_or_else(Totals::default, |b| Totals { count: b.positions.size(), amounts: b.amounts })
    }

    /// A record changes. Entries that stay the same cost nothing.
    pub(crate) fn update(&mut self, row: &Rc<str>, old: EntryMap, new: EntryMap) {
        for (key, entry) in old.iter().filter(|(key, entry)| new.get(*key) != Some(entry)) {
            self.edit(key, entry.amounts.map(u64::wrapping_neg), |all| {
                all.remove_mut(&(entry.rank, row.clone()));
            });
        }

        for (key, entry) in new.iter().filter(|(key, entry)| old.get(*key) != Some(entry)) {
            self.edit(key, entry.amounts, |all| all.insert_mut((entry.rank, row.clone())));
        }
    }

    fn edit(&mut self, key: &[u8], more: Amounts, edit: impl FnOnce(&mut Positions)) {
        let mut bucket = self.0.get(key).cloned().unwrap_or_default();
        edit(&mut bucket.positions);
        bucket.amounts = std::array::from_fn(|n| bucket.amounts[n].wrapping_add(more[n]));

        if bucket.positions.is_empty() {
            self.0.remove(key);
        } else {
            self.0.insert(key.into(), bucket);
        }
    }
}
