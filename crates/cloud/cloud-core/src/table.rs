//! [`Table`]: the records of one kind, with an index, as a value that is cheap to copy.
//!
//! A change works on a copy of the whole state (`tables!`). The copy costs nothing, because both share
//! their nodes; a change that is refused half way is dropped with its copy; a reader never sees one that is
//! not committed. The changes of a copy go into the log by [`Table::stage`], record by record, and come back
//! at every member by [`Table::commit`].

use crate::vault::Vault;
use replica::{Batch, Stored};
use rpds::{RedBlackTreeMap, RedBlackTreeSet};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::rc::Rc;

/// A record. Its form in the store is JSON: a member of the next release reads it, if new fields have a
/// default (`#[serde(default)]`).
pub trait Row: Serialize + DeserializeOwned {
    /// Where the records lie in the store: `identity/user/`.
    const PREFIX: &'static str;
    /// Its name in the table.
    fn key(&self) -> String;
    /// Words by which [`Table::by`] finds it.
    fn words(&self) -> Vec<String> {
        Vec::new()
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Table<R> {
    rows: RedBlackTreeMap<String, Rc<R>>,
    /// Word and key.
    index: RedBlackTreeSet<(String, String)>,
    /// Keys that no batch holds yet.
    changed: RedBlackTreeSet<String>,
}

impl<R> Clone for Table<R> {
    fn clone(&self) -> Self {
        Table { rows: self.rows.clone(), index: self.index.clone(), changed: self.changed.clone() }
    }
}
impl<R> Default for Table<R> {
    fn default() -> Self {
        Table { rows: RedBlackTreeMap::new(), index: RedBlackTreeSet::new(), changed: RedBlackTreeSet::new() }
    }
}

impl<R: Row> Table<R> {
    /// A record.
    pub fn get(&self, key: &str) -> Option<&R> {
        self.rows.get(key).map(|r| &**r)
    }
    /// All records, by their keys.
    pub fn iter(&self) -> impl Iterator<Item = &R> {
        self.rows.values().map(|r| &**r)
    }
    /// The records whose keys begin so.
    pub fn starting<'a>(&'a self, prefix: &str) -> impl Iterator<Item = &'a R> + use<'a, R> {
        let (from, prefix) = (prefix.to_owned().., prefix.to_owned());
        self.rows.range::<String, _>(from).take_while(move |(k, _)| k.starts_with(&prefix)).map(|(_, r)| &**r)
    }
    /// The records that have this word.
    pub fn by<'a>(&'a self, word: &str) -> impl Iterator<Item = &'a R> + use<'a, R> {
        let (from, word) = ((word.to_owned(), String::new()).., word.to_owned());
        let found = self.index.range(from).take_while(move |(w, _)| *w == word);
        found.filter_map(|(_, key)| self.get(key))
    }
    /// How many.
    pub fn len(&self) -> usize {
        self.rows.size()
    }
    /// True without records.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn take_out(&mut self, key: &str) -> bool {
        let Some(old) = self.rows.get(key).cloned() else { return false };
        for word in old.words() {
            self.index.remove_mut(&(word, key.to_owned()));
        }
        self.rows.remove_mut(key)
    }
    fn put_in(&mut self, row: R) -> String {
        let key = row.key();
        self.take_out(&key);
        for word in row.words() {
            self.index.insert_mut((word, key.clone()));
        }
        self.rows.insert_mut(key.clone(), Rc::new(row));
        key
    }

    /// Stores a record, in the place of one with its key.
    pub fn put(&mut self, row: R) {
        let key = self.put_in(row);
        self.changed.insert_mut(key);
    }
    /// Removes a record; false when there is none.
    pub fn remove(&mut self, key: &str) -> bool {
        let was = self.take_out(key);
        if was {
            self.changed.insert_mut(key.to_owned());
        }
        was
    }
    /// Removes those for which this is true.
    pub fn remove_all(&mut self, is: impl Fn(&R) -> bool) {
        let keys: Vec<String> = self.iter().filter(|r| is(r)).map(Row::key).collect();
        for key in keys {
            self.remove(&key);
        }
    }

    /// True when no batch holds what was changed.
    pub fn is_changed(&self) -> bool {
        !self.changed.is_empty()
    }
    /// Moves what was changed into a batch.
    pub fn stage(&mut self, vault: &Vault, batch: &mut Batch) {
        for key in self.changed.iter() {
            let place = format!("{}{key}", R::PREFIX);
            match self.rows.get(key) {
                Some(row) => {
                    let json = serde_json::to_vec(&**row).expect("a record is JSON");
                    let sealed = vault.seal(&place, &json);
                    batch.put(place, sealed);
                }
                None => batch.delete(place),
            }
        }
        self.changed = RedBlackTreeSet::new();
    }
    /// Takes over what a committed batch says.
    ///
    /// # Panics
    /// For a record that does not open: this member has another key than the one that wrote it, or a part of
    /// the state is broken. To go on without the record would lose it for good.
    pub fn commit(&mut self, vault: &Vault, batch: &Batch) {
        for (place, value) in batch.changes.range(R::PREFIX.to_owned()..) {
            let Some(key) = place.strip_prefix(R::PREFIX) else { break };
            match value {
                Some(sealed) => {
                    self.put_in(read(vault, place, sealed));
                }
                None => {
                    self.take_out(key);
                }
            }
        }
    }
    /// Takes the table out of all keys of the store. Panics as [`Table::commit`] does.
    pub fn take(vault: &Vault, keys: &mut Stored) -> Table<R> {
        let mut table = Table::default();
        for (key, sealed) in replica::take(keys, R::PREFIX) {
            table.put_in(read(vault, &format!("{}{key}", R::PREFIX), &sealed));
        }
        table
    }
}

fn read<R: Row>(vault: &Vault, place: &str, sealed: &[u8]) -> R {
    let json = vault.open(place, sealed).unwrap_or_else(|| panic!("the cloud's key does not open {place}"));
    serde_json::from_slice(&json).unwrap_or_else(|e| panic!("{place} is no such record: {e}"))
}

/// Declares a service's tables as one value, `name: Row` for each.
macro_rules! tables {
    ($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $row:ty,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default)]
        pub struct $name { $($(#[$field_doc])* pub $field: $crate::table::Table<$row>,)* }
        impl $name {
            /// Out of all keys of the store.
            pub fn take(vault: &$crate::vault::Vault, keys: &mut ::replica::Stored) -> Self {
                $name { $($field: $crate::table::Table::take(vault, keys),)* }
            }
            /// True when no batch holds what was changed.
            pub fn is_changed(&self) -> bool {
                false $(|| self.$field.is_changed())*
            }
            /// Moves what was changed into a batch.
            pub fn stage(&mut self, vault: &$crate::vault::Vault, batch: &mut ::replica::Batch) {
                $(self.$field.stage(vault, batch);)*
            }
            /// Takes over what a committed batch says.
            pub fn commit(&mut self, vault: &$crate::vault::Vault, batch: &::replica::Batch) {
                $(self.$field.commit(vault, batch);)*
            }
        }
    };
}

pub(crate) use tables;

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
    struct Thing {
        id: String,
        color: String,
    }
    impl Row for Thing {
        const PREFIX: &'static str = "test/thing/";
        fn key(&self) -> String {
            self.id.clone()
        }
        fn words(&self) -> Vec<String> {
            vec![self.color.clone()]
        }
    }
    fn thing(id: &str, color: &str) -> Thing {
        Thing { id: id.into(), color: color.into() }
    }
    fn ids<'a>(rows: impl Iterator<Item = &'a Thing>) -> Vec<&'a str> {
        rows.map(|t| t.id.as_str()).collect()
    }

    #[test]
    fn a_copy_changes_alone_and_its_batch_makes_the_others_equal() {
        let vault = Vault::new(&[3; 32]);
        let mut committed = Table::<Thing>::default();
        let mut next = committed.clone();
        next.put(thing("1", "red"));
        next.put(thing("2", "red"));
        next.put(thing("1", "blue"));
        assert!(committed.is_empty() && next.is_changed());
        assert_eq!(
            (ids(next.by("red")), ids(next.by("blue")), ids(next.starting("2"))),
            (vec!["2"], vec!["1"], vec!["2"])
        );
        let mut batch = Batch::default();
        next.stage(&vault, &mut batch);
        assert!(
            !next.is_changed()
                && !batch.changes["test/thing/1"].as_ref().unwrap().windows(4).any(|w| w == b"blue")
        );
        committed.commit(&vault, &batch);
        assert_eq!((ids(committed.iter()), ids(committed.by("blue"))), (vec!["1", "2"], vec!["1"]));
        let mut stored: Stored = batch.changes.into_iter().filter_map(|(k, v)| Some((k, v?))).collect();
        assert_eq!(ids(Table::take(&vault, &mut stored).by("red")), ["2"]);
        let mut batch = Batch::default();
        next.remove_all(|t| t.color == "red");
        assert!(!next.remove("9"));
        next.stage(&vault, &mut batch);
        committed.commit(&vault, &batch);
        assert_eq!((batch.changes.len(), ids(committed.by("red")).len(), committed.len()), (1, 0, 1));
    }
}
