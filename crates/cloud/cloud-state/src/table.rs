//! [`Table`]: the records of one kind, with an index, as a value that is cheap to copy.
//!
//! A change works on a copy of the whole state (`tables!`). The copy costs nothing, because both share
//! their nodes; a change that is refused half way is dropped with its copy; a reader never sees one that is
//! not committed. The changes of a copy go into the log by [`Table::stage`], record by record, and come back
//! at every member by [`Table::commit`].

use crate::vault::Vault;
use levels::CloudLevel;
use replica::{Batch, Stored};
use rpds::{RedBlackTreeMap, RedBlackTreeSet};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::rc::Rc;

/// A record. Its form in the store is JSON, from the second version on behind `v2 `, `v3 ` and so on.
///
/// An older program drops fields that it does not know, and panics at an unknown variant of an enum. So each
/// change of the form is a [`Migration`].
pub trait Row: Serialize + DeserializeOwned {
    /// Where the records lie in the store: `identity/user/`.
    const PREFIX: &'static str;
    /// The format level that brings this table. No record may be put before it is in use.
    const SINCE: CloudLevel = CloudLevel::V1;
    /// The steps from version 1 to that of the type, in order.
    const MIGRATIONS: &'static [Migration] = &[];
    /// Its name in the table.
    fn key(&self) -> String;
    /// Words by which [`Table::by`] finds it.
    fn words(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The step from one version of a [`Row`] to the next.
#[derive(Clone, Copy, Debug)]
pub struct Migration {
    /// The format level from which the later version is written.
    pub level: CloudLevel,
    /// Turns a stored record of the earlier version into the later one.
    pub up: fn(&mut Value),
    /// The reverse, for writing while `level` is not in use. Handlers must refuse until then what the earlier
    /// version cannot hold.
    pub down: fn(&mut Value),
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
    /// Moves what was changed into a batch, in the form that `level` has.
    ///
    /// # Panics
    /// For a record that `level` cannot hold: its handler did not check the level.
    pub fn stage(&mut self, vault: &Vault, level: CloudLevel, batch: &mut Batch) {
        for key in self.changed.iter() {
            let place = format!("{}{key}", R::PREFIX);
            match self.rows.get(key) {
                Some(row) => {
                    let sealed = vault.seal(&place, &encode(&**row, level));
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

fn encode<R: Row>(row: &R, level: CloudLevel) -> Vec<u8> {
    assert!(R::SINCE <= level, "{} is written at format level {level}", R::PREFIX);
    let (done, ahead) = R::MIGRATIONS.split_at(R::MIGRATIONS.partition_point(|m| m.level <= level));
    let mut text = if done.is_empty() { Vec::new() } else { format!("v{} ", done.len() + 1).into_bytes() };
    if ahead.is_empty() {
        serde_json::to_writer(&mut text, row).expect("a record is JSON");
        return text;
    }
    let whole = serde_json::to_value(row).expect("a record is JSON");
    let mut value = whole.clone();
    ahead.iter().rev().for_each(|m| (m.down)(&mut value));
    text.extend(value.to_string().bytes());
    ahead.iter().for_each(|m| (m.up)(&mut value));
    assert!(value == whole, "a record of {} does not fit format level {level}", R::PREFIX);
    text
}

fn decode<R: Row>(text: &[u8]) -> Result<R, String> {
    let text = str::from_utf8(text).map_err(|e| e.to_string())?;
    let (version, json) = text.strip_prefix('v').and_then(|t| t.split_once(' ')).unwrap_or(("1", text));
    let steps = version.parse::<usize>().ok().and_then(|v| R::MIGRATIONS.get(v.checked_sub(1)?..));
    let row = match steps.ok_or_else(|| format!("this program does not read its version {version}"))? {
        [] => serde_json::from_str(json),
        steps => serde_json::from_str(json).and_then(|mut value| {
            steps.iter().for_each(|m| (m.up)(&mut value));
            serde_json::from_value(value)
        }),
    };
    row.map_err(|e| e.to_string())
}

fn read<R: Row>(vault: &Vault, place: &str, sealed: &[u8]) -> R {
    let text = vault.open(place, sealed).unwrap_or_else(|| panic!("the cloud's key does not open {place}"));
    decode(&text).unwrap_or_else(|e| panic!("{place} is no such record: {e}"))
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
            pub fn stage(
                &mut self,
                vault: &$crate::vault::Vault,
                level: ::levels::CloudLevel,
                batch: &mut ::replica::Batch,
            ) {
                $(self.$field.stage(vault, level, batch);)*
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
        next.stage(&vault, CloudLevel::V1, &mut batch);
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
        next.stage(&vault, CloudLevel::V1, &mut batch);
        committed.commit(&vault, &batch);
        assert_eq!((batch.changes.len(), ids(committed.by("red")).len(), committed.len()), (1, 0, 1));
    }

    /// [`Thing`] in its second version.
    #[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
    struct Striped {
        id: String,
        colors: Vec<String>,
    }
    impl Row for Striped {
        const PREFIX: &'static str = Thing::PREFIX;
        const MIGRATIONS: &'static [Migration] = &[Migration {
            level: CloudLevel::V2,
            up: |v| *v = serde_json::json!({"id": v["id"], "colors": [v["color"]]}),
            down: |v| *v = serde_json::json!({"id": v["id"], "color": v["colors"][0]}),
        }];
        fn key(&self) -> String {
            self.id.clone()
        }
    }
    fn striped(colors: &[&str]) -> Striped {
        Striped { id: "1".into(), colors: colors.iter().map(|c| (*c).into()).collect() }
    }

    #[test]
    fn a_row_is_written_in_the_version_of_the_level_in_use_and_read_in_any() {
        let released = br#"{"id":"1","color":"red"}"#;
        assert_eq!(encode(&thing("1", "red"), CloudLevel::V2), released);
        assert_eq!(decode(released), Ok(striped(&["red"])));
        assert_eq!(decode(&encode(&striped(&["red"]), CloudLevel::V1)), Ok(thing("1", "red")));
        let later = encode(&striped(&["red", "blue"]), CloudLevel::V2);
        assert_eq!(later, br#"v2 {"id":"1","colors":["red","blue"]}"#);
        assert_eq!(decode(&later), Ok(striped(&["red", "blue"])));
        assert!(decode::<Thing>(&later).unwrap_err().contains("version 2"));
    }

    #[test]
    #[should_panic = "does not fit format level 1"]
    fn what_the_level_in_use_cannot_hold_is_never_dropped_silently() {
        encode(&striped(&["red", "blue"]), CloudLevel::V1);
    }
}
