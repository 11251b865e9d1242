//! The monitor map: who belongs, and where they listen. Whether someone *votes* is the quorum's business; the
//! map follows it: a monitor is added to the map before it may join, and leaves the map after it has left the
//! quorum.

use denc::Decoder;
use levels::{Level, StorageLevel};
use replica::{Batch, PendingChanges, Stored, Table, encoded};
use std::collections::{BTreeMap, BTreeSet};
use types::monmap::{MonInfo, MonMap};
use types::{AddrVec, Release, Utime};

type Texts = BTreeMap<String, String>;

pub(super) const KEY: &str = "monmap/current";
/// An injected map that no leader has committed yet ([`super::injection`]).
pub(super) const INJECTED_KEY: &str = "monmap/injected";
/// The identities of the members that injections have removed.
pub(super) const RETIRED_KEY: &str = "monmap/retired";

/// The committed state.
pub struct State {
    pub map: MonMap,
    /// What monitors say about themselves, by name.
    pub metadata: Table<Texts>,
    /// The storage's format level in use.
    pub level: StorageLevel,
    /// While there is one, `map` shows its monitors.
    injected: Option<MonMap>,
    /// The identities of the members that injections have removed.
    pub retired: BTreeSet<u64>,
}

impl State {
    /// From the store. An error says why there is no map.
    pub fn load(stored: &mut Stored) -> Result<State, String> {
        let bytes = stored.get(KEY).ok_or("the store has no monmap: it was not made by --mkfs")?;
        let map = Decoder::new(bytes).get();
        let map = map.map_err(|e| format!("the monmap in the store does not decode: {e}"))?;
        let level = StorageLevel::from_number(replica::level::of_state(stored)).map_err(|e| e.to_string())?;

        let injected = stored.get(INJECTED_KEY).map(|b| Decoder::new(b).get::<MonMap>()).transpose();
        let injected = injected.map_err(|e| format!("the injected monmap does not decode: {e}"))?;
        let retired = stored.get(RETIRED_KEY).and_then(|b| Decoder::new(b).get().ok()).unwrap_or_default();
        let mut state =
            State { map, metadata: Table::take("mon/metadata/", stored), level, injected, retired };
        state.show_injected();
        Ok(state)
    }

    /// A map that was committed after the injection goes before it: the leader was not given the injected
    /// one.
    fn show_injected(&mut self) {
        let committed_at = self.map.last_changed;
        self.injected.take_if(|injected| injected.last_changed < committed_at);
        if let Some(injected) = &self.injected {
            self.map.mons.clone_from(&injected.mons);
            self.map.ranks.clone_from(&injected.ranks);
        }
    }

    /// Takes over a committed batch; true when the map changed.
    ///
    /// # Panics
    /// When it sets a format level that this program does not read. The store has refused that entry, too.
    pub fn commit(&mut self, batch: &Batch) -> bool {
        self.metadata.commit(batch);
        if let Some(number) = replica::level::of_batch(batch) {
            self.level = StorageLevel::from_number(number).unwrap_or_else(|e| panic!("{e}"));
        }

        if let Some(Some(b)) = batch.changes.get(RETIRED_KEY) {
            self.retired = Decoder::new(b).get().unwrap_or_default();
        }

        if batch.changes.contains_key(INJECTED_KEY) {
            self.injected = None;
        }

        let Some(Some(b)) = batch.changes.get(KEY) else { return false };
        let Ok(map) = Decoder::new(b).get() else { return false };
        self.map = map;
        self.show_injected();
        true
    }

    /// The next state: this one with the pending changes of `work`.
    pub fn pending_monmap<'a>(&'a self, work: &'a mut Work) -> Pending<'a> {
        let metadata = replica::PendingTable::new(&self.metadata, &mut work.metadata);
        Pending {
            is: self,
            next: &mut work.next,
            level: &mut work.level,
            expelled: &mut work.expelled,
            metadata,
        }
    }
}

/// The leader's: changes that no commit holds yet.
#[derive(Default)]
pub struct Work {
    next: Option<MonMap>,
    level: Option<StorageLevel>,
    metadata: PendingChanges<Texts>,
    /// A monitor that is to leave the quorum, and then the map.
    pub(crate) expelled: Option<String>,
}

impl Work {
    /// True when something is pending.
    pub fn is_dirty(&self) -> bool {
        self.next.is_some() || self.level.is_some() || !self.metadata.is_empty()
    }
}

/// The state as it will be after the next commit, to read and to change.
pub struct Pending<'a> {
    is: &'a State,
    next: &'a mut Option<MonMap>,
    level: &'a mut Option<StorageLevel>,
    expelled: &'a mut Option<String>,
    /// See [`State::metadata`].
    pub metadata: replica::PendingTable<'a, Texts>,
}

impl Pending<'_> {
    pub fn peek(&self) -> &MonMap {
        self.next.as_ref().unwrap_or(&self.is.map)
    }

    /// The format level.
    pub fn level(&self) -> StorageLevel {
        self.level.unwrap_or(self.is.level)
    }

    pub fn release(&self) -> Release {
        Release::at(self.level())
    }

    /// Notes what a monitor says about itself.
    pub fn set_metadata(&mut self, name: &str, metadata: Texts) {
        let shown = self.release().shown_metadata(metadata);
        self.metadata.set(name, shown);
    }

    /// Raises the format level, and with it the map's release. All daemons must read it.
    pub(super) fn raise_level(&mut self, level: StorageLevel, now: Utime) {
        *self.level = Some(level);

        let release = self.release();
        if self.peek().min_mon_release != release.number {
            self.change(now, |map| release.apply_to(map));
        }
    }

    fn change(&mut self, now: Utime, f: impl FnOnce(&mut MonMap)) {
        let mut m = self.peek().clone();
        if self.next.is_none() {
            m.epoch = m.epoch.next();
            m.removed_ranks.clear();
        }

        m.last_changed = now;
        f(&mut m);
        *self.next = Some(m);
    }

    /// Adds a monitor, or gives one new addresses. New ones come last in rank: ranks of the others do not
    /// move.
    pub fn set(&mut self, name: &str, addrs: AddrVec, now: Utime) {
        if self.peek().mons.get(name).is_some_and(|i| i.public_addrs == addrs) {
            return;
        }

        let name = name.to_owned();
        self.change(now, |m| {
            if !m.ranks.contains(&name) {
                m.ranks.push(name.clone());
            }
            let old = m.mons.remove(&name).unwrap_or_default();
            m.mons.insert(name.clone(), MonInfo { name, public_addrs: addrs, ..old });
        });
    }

    /// Removes a monitor.
    pub fn remove(&mut self, name: &str, now: Utime) {
        let Some(rank) = self.peek().rank_of(name) else { return };
        self.change(now, |m| {
            m.ranks.remove(rank);
            m.mons.remove(name);
            m.removed_ranks.insert(rank as u32);
        });
    }

    /// Prepares the injected map as the next epoch; false if there is none.
    pub fn adopt_injected(&mut self, now: Utime) -> bool {
        let is = self.is;
        if is.injected.is_none() {
            return false;
        }

        self.change(now, |_| {});
        for name in is.metadata.records().keys().filter(|name| !is.map.mons.contains_key(*name)) {
            self.metadata.remove(name);
        }

        true
    }

    /// Wants a monitor to leave the quorum. It goes out of the map when it has left.
    pub fn expel(&mut self, name: &str) {
        *self.expelled = Some(name.to_owned());
    }

    /// Moves what is pending into `batch`.
    pub fn encode_monmap(&mut self, batch: &mut Batch) {
        self.metadata.encode_pending(batch);
        if let Some(level) = self.level.take() {
            replica::level::put(batch, level);
        }

        if let Some(m) = self.next.take() {
            batch.put(KEY, encoded(&m));
            if self.is.injected.is_some() {
                batch.delete(INJECTED_KEY);
                batch.put(RETIRED_KEY, encoded(&self.is.retired));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Epoch, Fsid};

    #[test]
    fn a_new_monitor_comes_last_and_a_removed_one_leaves_its_rank() {
        let list = ["a", "b", "c"].map(|n| (n.to_owned(), AddrVec::default()));
        let map = MonMap::build(Fsid::default(), Utime::ZERO, list);
        let mut is = State {
            map,
            metadata: Table::take("mon/metadata/", &mut Stored::new()),
            level: StorageLevel::V1,
            injected: None,
            retired: BTreeSet::new(),
        };

        let mut work = Work::default();
        let addrs = AddrVec(vec![types::EntityAddr::default()]);
        is.pending_monmap(&mut work).set("0", addrs.clone(), Utime::from_secs(5));
        is.pending_monmap(&mut work).remove("b", Utime::from_secs(5));
        assert!(work.is_dirty());

        let mut batch = Batch::default();
        is.pending_monmap(&mut work).encode_monmap(&mut batch);
        assert_eq!(is.map.ranks, ["a", "b", "c"]);
        assert!(is.commit(&batch) && !work.is_dirty());
        assert_eq!(is.map.ranks, ["a", "c", "0"]);
        assert_eq!((is.map.epoch, is.map.removed_ranks.len()), (Epoch(2), 1));
        is.pending_monmap(&mut work).set("0", addrs, Utime::from_secs(6));
        assert!(!work.is_dirty(), "nothing changed");
    }
}
