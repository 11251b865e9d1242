//! [`Table`]: one service's keyed records as committed. [`PendingTable`]: the same with the leader's pending
//! changes.
//!
//! Keys are relative to the table's prefix.

use crate::kv::{Batch, Stored};
use bytes::Bytes;
use denc::{Decode, Decoder, Encode, Encoder, Features};
use std::collections::BTreeMap;

/// Records of type `V` by name.
#[derive(Clone, Debug)]
pub struct Table<V> {
    prefix: &'static str,
    committed: BTreeMap<String, V>,
}

impl<V: Encode + Decode + Clone + PartialEq> Table<V> {
    /// Takes the table out of all keys of the store. Records that do not decode are dropped: they can only
    /// come from another version.
    pub fn take(prefix: &'static str, keys: &mut Stored) -> Table<V> {
        let records = crate::kv::take(keys, prefix);
        let committed = records.filter_map(|(k, b)| Some((k, Decoder::new(&b).get::<V>().ok()?))).collect();
        Table { prefix, committed }
    }

    /// A committed record.
    pub fn get(&self, key: &str) -> Option<&V> {
        self.committed.get(key)
    }

    /// All committed records.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&String, &V)> {
        self.committed.iter()
    }

    /// All committed records.
    pub fn records(&self) -> &BTreeMap<String, V> {
        &self.committed
    }

    /// Number of committed records.
    pub fn len(&self) -> usize {
        self.committed.len()
    }

    /// True without committed records.
    pub fn is_empty(&self) -> bool {
        self.committed.is_empty()
    }

    /// Takes over what a committed batch says about this table; true when anything did.
    pub fn commit(&mut self, batch: &Batch) -> bool {
        let mut any = false;
        for (k, v) in batch.changes.range(self.prefix.to_owned()..) {
            let Some(name) = k.strip_prefix(self.prefix) else { break };
            any = true;
            match v.as_ref().and_then(|b| Decoder::new(b).get::<V>().ok()) {
                Some(v) => self.committed.insert(name.to_owned(), v),
                None => self.committed.remove(name),
            };
        }

        any
    }
}

/// Changes to a table's records that no commit holds yet, by name; `None` removes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingChanges<V>(BTreeMap<String, Option<V>>);

impl<V> Default for PendingChanges<V> {
    fn default() -> Self {
        PendingChanges(BTreeMap::new())
    }
}

impl<V> PendingChanges<V> {
    /// True when nothing is pending.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A table as it will be after the next commit. The code that prepares a proposal reads and changes it;
/// nobody else sees it.
#[derive(Debug)]
pub struct PendingTable<'a, V> {
    table: &'a Table<V>,
    pending: &'a mut PendingChanges<V>,
}

impl<'a, V: Encode + Decode + Clone + PartialEq> PendingTable<'a, V> {
    /// The committed records with the pending changes on top of them.
    pub fn new(table: &'a Table<V>, pending: &'a mut PendingChanges<V>) -> PendingTable<'a, V> {
        PendingTable { table, pending }
    }

    /// One record.
    pub fn get(&self, name: &str) -> Option<&V> {
        match self.pending.0.get(name) {
            Some(v) => v.as_ref(),
            None => self.table.committed.get(name),
        }
    }

    /// Names that begin with `prefix`: first the committed ones, then the new ones.
    pub fn names<'b>(&'b self, prefix: &'b str) -> impl Iterator<Item = &'b str> + 'b {
        let old = self.table.committed.range(prefix.to_owned()..).map(|(k, _)| k.as_str());
        let old = old.take_while(move |k| k.starts_with(prefix));
        let old = old.filter(move |k| !self.pending.0.contains_key(*k));
        let new = self.pending.0.range(prefix.to_owned()..);
        let new = new.take_while(move |(k, _)| k.starts_with(prefix)).filter(|(_, v)| v.is_some());
        old.chain(new.map(|(k, _)| k.as_str()))
    }

    /// A copy of all records.
    pub fn all(&self) -> BTreeMap<String, V> {
        let names: Vec<&str> = self.names("").collect();
        names.into_iter().filter_map(|n| Some((n.to_owned(), self.get(n)?.clone()))).collect()
    }

    /// Sets a record, as a pending change; nothing happens when it is that already.
    pub fn set(&mut self, name: impl Into<String>, v: V) {
        let name = name.into();
        if self.get(&name) != Some(&v) {
            self.pending.0.insert(name, Some(v));
        }
    }

    /// Removes a record, as a pending change.
    pub fn remove(&mut self, name: &str) {
        if self.get(name).is_some() {
            self.pending.0.insert(name.to_owned(), None);
        }
    }

    /// True when something is pending.
    pub fn is_dirty(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Moves what is pending into `batch`.
    pub fn encode_pending(&mut self, batch: &mut Batch) {
        for (k, v) in std::mem::take(&mut self.pending.0) {
            let key = format!("{}{k}", self.table.prefix);
            match v {
                Some(v) => batch.put(key, encoded(&v)),
                None => batch.delete(key),
            }
        }
    }
}

/// The bytes of a record on disk: always the newest encoding.
pub fn encoded<V: Encode + ?Sized>(v: &V) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    e.put(v);
    e.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_changes_show_only_after_commit() {
        let mut t: Table<String> = Table::take("t/", &mut Stored::new());
        let mut pending = PendingChanges::default();
        let mut commit = |t: &mut Table<String>, change: fn(&mut PendingTable<'_, String>)| {
            let mut b = Batch::default();
            let mut pending_table = PendingTable::new(t, &mut pending);
            change(&mut pending_table);
            assert!(pending_table.is_dirty());
            pending_table.encode_pending(&mut b);
            assert!(!pending_table.is_dirty() && t.commit(&b));
            b
        };

        let b = commit(&mut t, |next| {
            next.set("a", "1".to_owned());
            assert_eq!((next.table.get("a"), next.get("a").map(String::as_str)), (None, Some("1")));
        });
        assert_eq!(t.get("a").map(String::as_str), Some("1"));

        let mut stored = b.changes.into_iter().filter_map(|(k, v)| Some((k, v?))).collect();
        assert_eq!(Table::<String>::take("t/", &mut stored).records(), t.records());

        commit(&mut t, |next| {
            next.remove("a");
            assert!(next.get("a").is_none() && next.table.get("a").is_some());
            next.set("b1", "2".to_owned());
            assert_eq!((next.names("").collect::<Vec<_>>(), next.names("a").count()), (vec!["b1"], 0));
        });
        assert_eq!(t.iter().map(|(k, _)| k.as_str()).collect::<Vec<_>>(), ["b1"]);
    }
}
