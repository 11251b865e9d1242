//! [`Records`]: the part of a [`Table`](crate::table::Table) that needs no record's type.
//!
//! The cloud has about a hundred tables. What stands here is compiled once for all of them.

use crate::index::{EntryMap, Index, Position, Positions};
use crate::lookup::Lookup;
use crate::table::Walk;
use crate::vault::Vault;
use replica::{Batch, Stored};
use rpds::RedBlackTreeSet;
use std::any::Any;
use std::cell::Cell;
use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;

/// A record of any type.
pub(crate) type Record = Rc<dyn Any>;
pub(crate) type Iter<'a> = Box<dyn Iterator<Item = &'a dyn Any> + 'a>;

/// What only the records' type knows.
pub(crate) struct Schema {
    /// Where the records lie in the store.
    pub prefix: &'static str,
    pub index: fn(&dyn Any) -> EntryMap,
    pub decode: fn(&[u8]) -> Result<Record, String>,
}

/// Records by their keys and by their indexes. A copy shares all nodes.
#[derive(Clone, Default)]
pub(crate) struct Records {
    rows: Lookup<Rc<str>, Record>,
    /// The keys of `rows`, in order.
    pub keys: RedBlackTreeSet<Rc<str>>,
    pub index: Index,
    /// Keys that no batch holds yet.
    pub changed: RedBlackTreeSet<Rc<str>>,
    /// Shared by all copies.
    pub visits: Rc<Cell<u64>>,
}

fn directed<'a, T>(
    items: impl DoubleEndedIterator<Item = T> + 'a,
    ascending: bool,
) -> Box<dyn Iterator<Item = T> + 'a> {
    if ascending { Box::new(items) } else { Box::new(items.rev()) }
}

impl Records {
    /// A record, without counting the visit.
    pub fn peek(&self, key: &str) -> Option<&dyn Any> {
        self.rows.get(key).map(|record| &**record)
    }

    pub fn get(&self, key: &str) -> Option<&dyn Any> {
        self.peek(key).inspect(|_| self.visits.set(self.visits.get() + 1))
    }

    /// The records whose keys begin with `prefix`, by their keys.
    pub fn starting(&self, prefix: &str) -> Iter<'_> {
        let prefix = Rc::<str>::from(prefix);
        let keys = self.keys.range::<Rc<str>, _>(prefix.clone()..);
        Box::new(keys.take_while(move |key| key.starts_with(&*prefix)).filter_map(|key| self.get(key)))
    }

    /// The records at the positions of one index key.
    pub fn at<'a>(&'a self, positions: Option<&'a Positions>) -> Iter<'a> {
        Box::new(positions.into_iter().flatten().filter_map(|(_, key)| self.get(key)))
    }

    /// The records of some index keys, or all, behind a rank and key.
    pub fn seek<'a>(
        &'a self,
        sets: Option<&[&'a Positions]>,
        after: Option<(u64, &str)>,
        ascending: bool,
    ) -> Iter<'a> {
        let start = after.map_or(Unbounded, |(rank, key)| Excluded((rank, Rc::<str>::from(key))));
        let (low, high) = if ascending { (start, Unbounded) } else { (Unbounded, start) };

        let Some(sets) = sets else {
            let keys = self.keys.range::<Rc<str>, _>((low.map(|p| p.1), high.map(|p| p.1)));
            return Box::new(directed(keys, ascending).filter_map(|key| self.get(key)));
        };

        // A merge of sorted runs. A record under several of the keys comes once.
        let run = |set: &'a Positions| directed(set.range((low.clone(), high.clone())), ascending).peekable();
        let mut runs: Vec<_> = sets.iter().copied().map(run).collect();
        Box::new(std::iter::from_fn(move || {
            let heads = runs.iter_mut().filter_map(|run| run.peek().copied());
            let next: &Position = if ascending { heads.min() } else { heads.max() }?;
            for run in &mut runs {
                run.next_if(|head| *head == next);
            }
            self.get(&next.1)
        }))
    }

    /// Gives a key its record, or takes it away. Returns the key as the table shares it.
    fn set(&mut self, schema: &Schema, key: &str, record: Option<Record>) -> Rc<str> {
        let key = self.keys.get(key).map_or_else(|| key.into(), Rc::clone);
        let old_entries = self.peek(&key).map(schema.index);
        let new_entries = record.as_deref().map(schema.index);
        let is_new = old_entries.is_none();
        self.index.update(&key, old_entries.unwrap_or_default(), new_entries.unwrap_or_default());

        match record {
            Some(record) => {
                if is_new {
                    self.keys.insert_mut(key.clone());
                }
                self.rows.insert(key.clone(), record);
            }
            None => {
                self.keys.remove_mut(&key);
                self.rows.remove(&key);
            }
        }
        key
    }

    pub fn put(&mut self, schema: &Schema, key: &str, record: Record) {
        let key = self.set(schema, key, Some(record));
        self.changed.insert_mut(key);
    }

    pub fn remove(&mut self, schema: &Schema, key: &str) -> bool {
        let exists = self.peek(key).is_some();
        if exists {
            let key = self.set(schema, key, None);
            self.changed.insert_mut(key);
        }
        exists
    }

    pub fn restage(&mut self, prefix: &str, walk: &mut Walk, budget: &mut usize) {
        if *budget == 0 || walk.done.contains(prefix) {
            return;
        }

        let last = walk.last.take().filter(|(table, _)| table == prefix);
        let start = last.map_or(Unbounded, |(_, key)| Excluded(Rc::<str>::from(key)));
        for key in self.keys.range::<Rc<str>, _>((start, Unbounded)) {
            self.changed.insert_mut(key.clone());
            *budget -= 1;
            if *budget == 0 {
                walk.last = Some((prefix.to_owned(), key.to_string()));
                return;
            }
        }

        walk.done.insert(prefix.to_owned());
    }

    pub fn stage(
        &mut self,
        prefix: &str,
        encode: &dyn Fn(&dyn Any) -> Vec<u8>,
        vault: &Vault,
        batch: &mut Batch,
    ) {
        for key in self.changed.iter() {
            let stored_key = format!("{prefix}{key}");
            match self.peek(key) {
                Some(record) => {
                    let sealed = vault.seal(&stored_key, &encode(record));
                    batch.put(stored_key, sealed);
                }
                None => batch.delete(stored_key),
            }
        }

        self.changed = RedBlackTreeSet::new();
    }

    pub fn commit(&mut self, schema: &Schema, vault: &Vault, batch: &Batch) {
        for (stored_key, value) in batch.changes.range(schema.prefix.to_owned()..) {
            let Some(key) = stored_key.strip_prefix(schema.prefix) else { break };
            let record = value.as_ref().map(|sealed| open(schema, vault, stored_key, sealed));
            self.set(schema, key, record);
        }
    }

    /// The records that a batch names, or all.
    pub fn named_by<'a>(&'a self, prefix: &'static str, batch: Option<&'a Batch>) -> Iter<'a> {
        let Some(batch) = batch else { return self.starting("") };
        let stored_keys = batch.changes.range(prefix.to_owned()..).map(|(stored_key, _)| stored_key);
        let keys = stored_keys.map_while(move |stored_key| stored_key.strip_prefix(prefix));
        Box::new(keys.filter_map(|key| self.get(key)))
    }

    pub fn load(&mut self, schema: &Schema, vault: &Vault, stored: &mut Stored) {
        for (key, sealed) in replica::take(stored, schema.prefix) {
            let record = open(schema, vault, &format!("{}{key}", schema.prefix), &sealed);
            self.set(schema, &key, Some(record));
        }
    }
}

fn open(schema: &Schema, vault: &Vault, stored_key: &str, sealed: &[u8]) -> Record {
    let text = vault.open(stored_key, sealed);
    let text = text.unwrap_or_else(|| panic!("the cloud's key does not open {stored_key}"));
    (schema.decode)(&text).unwrap_or_else(|e| panic!("{stored_key} is no such record: {e}"))
}
