//! [`Table`]: the records of one kind, with their indexes, as a value that is cheap to copy.
//!
//! A change works on a copy of the whole state (`tables!`). The copy costs nothing, because both share
//! their nodes; a change that is refused half way is dropped with its copy; a reader never sees one that is
//! not committed. The changes of a copy go into the log by [`Table::stage`], record by record, and come back
//! at every member by [`Table::commit`].

use crate::feed::Generations;
use crate::index::{Entries, IndexKey, Positions, Totals};
use crate::owned::Owned;
use crate::records::{self, Records, Schema};
use crate::vault::Vault;
use levels::CloudLevel;
use replica::{Batch, Stored};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::any::Any;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;

/// A record. Its form in the store is JSON, from the second version on behind `v2 `, `v3 ` and so on.
///
/// An older program drops fields that it does not know, and panics at an unknown variant of an enum. So each
/// change of the form is a [`Migration`].
pub trait Row: Serialize + DeserializeOwned + 'static {
    /// Where the records lie in the store: `identity/user/`.
    const PREFIX: &'static str;
    /// The format level that brings this table. No record may be put before it is in use.
    const SINCE: CloudLevel = CloudLevel::V1;
    /// The steps from version 1 to that of the type, in order.
    const MIGRATIONS: &'static [Migration] = &[];

    /// Its name in the table.
    fn key(&self) -> String;

    /// Names its index keys.
    fn index(&self, _: &mut Entries<Self>) {}
    /// Adds it to the topics that it matters to.
    fn topics(&self, _: &mut Generations) {}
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

/// How far a pass over all tables has come.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Walk {
    /// The prefixes of the tables behind it.
    pub(crate) done: BTreeSet<String>,
    /// The prefix of the table that it is in, and its last key there.
    pub(crate) last: Option<(String, String)>,
}

/// Records in some order.
pub type Rows<'a, R> = Box<dyn Iterator<Item = &'a R> + 'a>;

/// The records of one kind, by their keys and by their indexes.
pub struct Table<R> {
    records: Records,
    /// Always [`downcast`]. As a field it spares all code that only reads the bound `R: 'static`.
    typed: fn(&dyn Any) -> &R,
}

fn downcast<R: 'static>(record: &dyn Any) -> &R {
    record.downcast_ref().expect("a table holds one type")
}

impl<R> Clone for Table<R> {
    fn clone(&self) -> Self {
        Table { records: self.records.clone(), typed: self.typed }
    }
}

impl<R: 'static> Default for Table<R> {
    fn default() -> Self {
        Table { records: Records::default(), typed: downcast }
    }
}

impl<R: fmt::Debug> fmt::Debug for Table<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let records = self.records.keys.iter().filter_map(|key| self.records.peek(key));
        f.debug_list().entries(records.map(self.typed)).finish()
    }
}

impl<R> Table<R> {
    fn rows<'a>(&self, records: records::Iter<'a>) -> Rows<'a, R> {
        Box::new(records.map(self.typed))
    }

    /// How many records were read from this table and its copies. Tests of cost count these, not time.
    pub fn visits(&self) -> u64 {
        self.records.visits.get()
    }

    pub fn get(&self, key: &str) -> Option<&R> {
        self.records.get(key).map(self.typed)
    }

    /// All records, by their keys.
    pub fn iter(&self) -> impl Iterator<Item = &R> {
        self.starting("")
    }

    /// The records whose keys begin so.
    pub fn starting<'a>(&'a self, prefix: &str) -> impl Iterator<Item = &'a R> + use<'a, R> {
        self.records.starting(prefix).map(self.typed)
    }

    /// The records under an index key, by their ranks and then by their keys.
    pub fn by(&self, key: impl IndexKey<R>) -> Rows<'_, R> {
        self.rows(self.records.at(self.records.index.positions(&key)))
    }

    /// The count and the sums of the records under an index key. It reads none of them.
    pub fn totals(&self, key: impl IndexKey<R>) -> Totals {
        self.records.index.totals(&key)
    }

    /// The records under any of these index keys.
    pub fn select<K: IndexKey<R>>(&self, keys: impl IntoIterator<Item = K>) -> Selection<'_, R> {
        let sets = keys.into_iter().filter_map(|key| self.records.index.positions(&key));
        Selection { table: self, sets: Some(sets.collect()) }
    }

    /// All records, each with rank 0.
    pub fn select_all(&self) -> Selection<'_, R> {
        Selection { table: self, sets: None }
    }

    pub fn len(&self) -> usize {
        self.records.keys.size()
    }

    /// True without records.
    pub fn is_empty(&self) -> bool {
        self.records.keys.is_empty()
    }
}

/// Some records of a table, ordered by rank and key. Reading can begin at any of them.
#[derive(Debug)]
pub struct Selection<'a, R> {
    table: &'a Table<R>,
    /// `None` for the whole table.
    sets: Option<Vec<&'a Positions>>,
}

impl<'a, R> Selection<'a, R> {
    /// The table that it is of.
    pub fn table(&self) -> &'a Table<R> {
        self.table
    }

    /// True if it has a record of this rank and key.
    pub fn contains(&self, rank: u64, key: &str) -> bool {
        match &self.sets {
            None => self.table.records.keys.contains(key),
            Some(sets) => sets.iter().any(|set| set.contains(&(rank, key.into()))),
        }
    }

    /// The records behind a rank and key, or all. The cost is that of the records that are taken.
    pub fn seek(&self, after: Option<(u64, &str)>, ascending: bool) -> Rows<'a, R> {
        self.table.rows(self.table.records.seek(self.sets.as_deref(), after, ascending))
    }
}

impl<R: Row> Table<R> {
    const SCHEMA: Schema = Schema {
        prefix: R::PREFIX,
        index: |record| Entries::of(downcast(record), R::index),
        decode: |text| Ok(Rc::new(decode::<R>(text)?)),
    };

    /// Stores a record, in the place of one with its key.
    pub fn put(&mut self, row: R) {
        self.records.put(&Self::SCHEMA, &row.key(), Rc::new(row));
    }

    /// Removes a record, whoever asks; false when there is none.
    pub(crate) fn remove_key(&mut self, key: &str) -> bool {
        self.records.remove(&Self::SCHEMA, key)
    }

    fn remove_keys(&mut self, keys: Vec<String>) {
        for key in keys {
            self.remove_key(&key);
        }
    }

    /// Marks the next records of a walk as pending, unchanged, and takes their number from `budget`.
    pub fn restage(&mut self, walk: &mut Walk, budget: &mut usize) {
        self.records.restage(R::PREFIX, walk, budget);
    }

    /// True when no batch holds what was changed.
    pub fn is_changed(&self) -> bool {
        !self.records.changed.is_empty()
    }

    /// The keys of the records that were put or removed since the last batch.
    pub fn changed_keys(&self) -> impl Iterator<Item = &str> {
        self.records.changed.iter().map(|key| &**key)
    }

    /// Moves what was changed into a batch, in the form that `level` has.
    ///
    /// # Panics
    /// For a record that `level` cannot hold: its handler did not check the level.
    pub fn stage(&mut self, vault: &Vault, level: CloudLevel, batch: &mut Batch) {
        self.records.stage(R::PREFIX, &|record| encode::<R>(downcast(record), level), vault, batch);
    }

    /// Takes over what a committed batch says.
    ///
    /// # Panics
    /// For a record that does not open: this member has another key than the one that wrote it, or a part of
    /// the state is broken. To go on without the record would lose it for good.
    pub fn commit(&mut self, vault: &Vault, batch: &Batch) {
        self.records.commit(&Self::SCHEMA, vault, batch);
    }

    /// Adds the records that a batch names to their topics; without a batch all.
    pub fn topics(&self, batch: Option<&Batch>, generations: &mut Generations) {
        for record in self.records.named_by(R::PREFIX, batch) {
            downcast::<R>(record).topics(generations);
        }
    }

    /// Takes the table out of all keys of the store. Panics as [`Table::commit`] does.
    pub fn take(vault: &Vault, keys: &mut Stored) -> Table<R> {
        let mut table = Table::default();
        table.records.load(&Self::SCHEMA, vault, keys);
        table
    }
}

/// The removal of records that belong to nobody. The rule of a route is all that guards them.
impl<R: Row + Clone> Table<R> {
    /// Removes a record; false when there is none.
    pub fn remove(&mut self, key: &str) -> bool {
        self.remove_key(key)
    }

    /// Removes the records under an index key.
    pub fn remove_by(&mut self, key: impl IndexKey<R>) {
        self.remove_keys(self.by(key).map(Row::key).collect());
    }

    /// Removes those for which this is true. It reads the whole table.
    pub fn remove_all(&mut self, is: impl Fn(&R) -> bool) {
        self.remove_keys(self.iter().filter(|r| is(r)).map(Row::key).collect());
    }
}

impl<R: Row + Owned> Table<R> {
    /// Removes a record that its holder may change.
    pub fn delete(&mut self, row: R) {
        self.remove_key(&row.key());
    }

    /// Removes a record in the sense of [`Owned::for_cloud`]; false when there is none.
    pub fn remove_for_cloud(&mut self, key: &str) -> bool {
        self.remove_key(key)
    }

    /// The same for the records under an index key.
    pub fn remove_by_for_cloud(&mut self, key: impl IndexKey<R>) {
        self.remove_keys(self.by(key).map(Row::key).collect());
    }
}

fn encode<R: Row>(row: &R, level: CloudLevel) -> Vec<u8> {
    assert!(R::SINCE <= level, "{} is written at format level {level}", R::PREFIX);
    let json = serde_json::to_vec(row).expect("a record is JSON");
    downgrade(R::PREFIX, json, R::MIGRATIONS, level)
}

/// Turns a record's JSON into the stored form of the version that `level` has.
fn downgrade(prefix: &str, json: Vec<u8>, migrations: &[Migration], level: CloudLevel) -> Vec<u8> {
    let (done, ahead) = migrations.split_at(migrations.partition_point(|m| m.level <= level));
    let mut text = if done.is_empty() { Vec::new() } else { format!("v{} ", done.len() + 1).into_bytes() };
    if ahead.is_empty() {
        text.extend(json);
        return text;
    }

    let whole: Value = serde_json::from_slice(&json).expect("a record is JSON");
    let mut value = whole.clone();
    ahead.iter().rev().for_each(|m| (m.down)(&mut value));
    text.extend(value.to_string().bytes());

    ahead.iter().for_each(|m| (m.up)(&mut value));
    assert!(value == whole, "a record of {prefix} does not fit format level {level}");
    text
}

fn decode<R: Row>(text: &[u8]) -> Result<R, String> {
    serde_json::from_str(&upgrade(text, R::MIGRATIONS)?).map_err(|e| e.to_string())
}

/// Turns a stored record of any version into the JSON of the newest. Going through text keeps each row to one
/// deserializer.
fn upgrade<'a>(text: &'a [u8], migrations: &[Migration]) -> Result<Cow<'a, str>, String> {
    let text = str::from_utf8(text).map_err(|e| e.to_string())?;
    let (version, json) = text.strip_prefix('v').and_then(|t| t.split_once(' ')).unwrap_or(("1", text));
    let steps = version.parse::<usize>().ok().and_then(|v| migrations.get(v.checked_sub(1)?..));
    let steps = steps.ok_or_else(|| format!("this program does not read its version {version}"))?;
    if steps.is_empty() {
        return Ok(Cow::Borrowed(json));
    }

    let mut value: Value = serde_json::from_str(json).map_err(|e| e.to_string())?;
    steps.iter().for_each(|m| (m.up)(&mut value));
    Ok(Cow::Owned(value.to_string()))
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
            /// Adds the records that a batch names to their topics; without a batch all.
            pub fn topics(&self, batch: Option<&::replica::Batch>, all: &mut $crate::feed::Generations) {
                $(self.$field.topics(batch, all);)*
            }
            /// Marks the next records of a walk as pending, unchanged.
            pub fn restage(&mut self, walk: &mut $crate::table::Walk, budget: &mut usize) {
                $(self.$field.restage(walk, budget);)*
            }
            /// How many records were read.
            pub fn visits(&self) -> u64 {
                0 $(+ self.$field.visits())*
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

    #[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
    struct Widget {
        id: String,
        color: String,
    }

    impl Row for Widget {
        const PREFIX: &'static str = "test/thing/";

        fn key(&self) -> String {
            self.id.clone()
        }

        fn index(&self, entries: &mut Entries<Widget>) {
            entries.add(Color(&self.color));
        }
    }

    #[derive(Hash)]
    struct Color<'a>(&'a str);
    impl IndexKey<Widget> for Color<'_> {}

    fn widget(id: &str, color: &str) -> Widget {
        Widget { id: id.into(), color: color.into() }
    }

    fn ids<'a>(rows: impl Iterator<Item = &'a Widget>) -> Vec<&'a str> {
        rows.map(|t| t.id.as_str()).collect()
    }

    #[test]
    fn a_copy_changes_alone_and_its_batch_makes_the_others_equal() {
        let vault = Vault::new(&[3; 32]);
        let mut committed = Table::<Widget>::default();
        let mut next = committed.clone();
        next.put(widget("1", "red"));

        next.put(widget("2", "red"));
        next.put(widget("1", "blue"));
        assert!(committed.is_empty() && next.is_changed());
        assert_eq!(
            (ids(next.by(Color("red"))), ids(next.by(Color("blue"))), ids(next.starting("2"))),
            (vec!["2"], vec!["1"], vec!["2"])
        );

        let mut batch = Batch::default();
        next.stage(&vault, CloudLevel::V1, &mut batch);
        assert!(
            !next.is_changed()
                && !batch.changes["test/thing/1"].as_ref().unwrap().windows(4).any(|w| w == b"blue")
        );

        committed.commit(&vault, &batch);
        assert_eq!((ids(committed.iter()), ids(committed.by(Color("blue")))), (vec!["1", "2"], vec!["1"]));

        let mut stored: Stored = batch.changes.into_iter().filter_map(|(k, v)| Some((k, v?))).collect();
        assert_eq!(ids(Table::take(&vault, &mut stored).by(Color("red"))), ["2"]);

        let mut batch = Batch::default();
        next.remove_all(|t| t.color == "red");
        assert!(!next.remove("9"));

        next.stage(&vault, CloudLevel::V1, &mut batch);
        committed.commit(&vault, &batch);
        assert_eq!((batch.changes.len(), ids(committed.by(Color("red"))).len(), committed.len()), (1, 0, 1));
    }

    #[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
    struct Parcel {
        id: String,
        shelves: [u64; 2],
        weight: u64,
    }

    #[derive(Hash)]
    struct Shelf(u64);
    impl IndexKey<Parcel> for Shelf {}

    impl Row for Parcel {
        const PREFIX: &'static str = "test/parcel/";

        fn key(&self) -> String {
            self.id.clone()
        }

        fn index(&self, entries: &mut Entries<Parcel>) {
            for shelf in self.shelves {
                entries.add(Shelf(shelf)).rank(self.weight).sum([self.weight, 1, 0]);
            }
        }
    }

    #[test]
    fn indexes_sums_and_seeks_agree_with_a_scan_after_any_changes() {
        let mut rng = rng::Rng::new(7);
        let mut table = Table::<Parcel>::default();
        for _ in 0..1000 {
            let [id, a, b, weight, action] = [30, 4, 4, 6, 4].map(|bound| rng.next_u64() % bound);
            let id = id.to_string();
            if action == 0 {
                table.remove(&id);
            } else {
                table.put(Parcel { id: id.clone(), shelves: [a, b], weight });
            }

            let scan = |shelves: &[u64]| {
                let mut all: Vec<_> =
                    table.iter().filter(|p| p.shelves.iter().any(|s| shelves.contains(s))).collect();
                all.sort_by_key(|p| (p.weight, &p.id));
                all
            };

            let on_a = scan(&[a]);
            let amounts = [on_a.iter().map(|p| p.weight).sum(), on_a.len() as u64, 0];
            assert_eq!(table.totals(Shelf(a)), Totals { count: on_a.len(), amounts });
            assert!(table.by(Shelf(a)).eq(on_a));

            let selection = table.select([Shelf(a), Shelf(b)]);
            let both = scan(&[a, b]);
            let at = (weight, id.as_str());
            assert!(
                selection.seek(Some(at), true).eq(both.iter().copied().filter(|p| (p.weight, &*p.id) > at))
            );

            assert!(
                selection
                    .seek(Some(at), false)
                    .eq(both.into_iter().rev().filter(|p| (p.weight, &*p.id) < at))
            );
            assert!(table.select_all().seek(Some((0, &id)), true).eq(table.iter().filter(|p| p.id > id)));
        }
    }

    /// [`Widget`] in its second version.
    #[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
    struct Striped {
        id: String,
        colors: Vec<String>,
    }

    impl Row for Striped {
        const PREFIX: &'static str = Widget::PREFIX;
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
        assert_eq!(encode(&widget("1", "red"), CloudLevel::V2), released);
        assert_eq!(decode(released), Ok(striped(&["red"])));
        assert_eq!(decode(&encode(&striped(&["red"]), CloudLevel::V1)), Ok(widget("1", "red")));

        let later = encode(&striped(&["red", "blue"]), CloudLevel::V2);
        assert_eq!(later, br#"v2 {"id":"1","colors":["red","blue"]}"#);
        assert_eq!(decode(&later), Ok(striped(&["red", "blue"])));
        assert!(decode::<Widget>(&later).unwrap_err().contains("version 2"));
    }

    #[test]
    #[should_panic = "does not fit format level 1"]
    fn what_the_level_in_use_cannot_hold_is_never_dropped_silently() {
        encode(&striped(&["red", "blue"]), CloudLevel::V1);
    }
}
