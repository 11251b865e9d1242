//! The MDS service's state: the committed FSMap with its history ([`State`]), and the leader's next one
//! ([`Work`], [`Pending`]).
//!
//! Changes are made to a copy of the map that is one epoch ahead. It is proposed when it says something new.
//! History is a full map of each of the last [`EPOCHS_MAX`] epochs; a store without any has the empty map of
//! epoch 1.

use crate::event::SessionId;
use bytes::Bytes;
use messages::MdsHealth;
use replica::{Batch, PendingChanges, Stored, Table, encoded, num_key};
use std::collections::BTreeMap;
use types::fsmap::{FSCID_NONE, FsMap};
use types::mdsmap::MdsMap;
use types::{Epoch, Utime};

type Texts = BTreeMap<String, String>;

/// `mon_max_mdsmap_epochs`.
const EPOCHS_MAX: u32 = 500;
const PREFIX: &str = "fsmap/full/";

/// The committed state.
pub struct State {
    /// The newest map.
    pub map: FsMap,
    /// First epoch that history goes back to.
    pub first: u32,
    history: BTreeMap<u32, Bytes>,
    /// What daemons said about themselves when they booted, by global id.
    pub metadata: Table<Texts>,
    /// What daemons complain about, by global id.
    pub health: Table<MdsHealth>,
}

/// First epoch that can be told. Epoch 1 is the empty map, which no key holds.
fn first_of(history: &BTreeMap<u32, Bytes>) -> Option<u32> {
    history.keys().next().map(|e| if *e == 2 { 1 } else { *e })
}

impl State {
    /// From the store.
    pub fn load(stored: &mut Stored) -> State {
        let history: BTreeMap<u32, Bytes> =
            replica::take(stored, PREFIX).filter_map(|(k, b)| Some((k.parse().ok()?, b))).collect();
        let newest = history.last_key_value().and_then(|(_, b)| denc::from_bytes(b).ok());
        let map = newest.unwrap_or_else(|| FsMap::empty(Epoch(1)));
        State {
            first: first_of(&history).unwrap_or(map.epoch.0),
            map,
            history,
            metadata: Table::take("mds/metadata/", stored),
            health: Table::take("mds/health/", stored),
        }
    }

    /// Takes over a committed batch; true when there is a new epoch.
    pub fn commit(&mut self, batch: &Batch) -> bool {
        self.metadata.commit(batch);
        self.health.commit(batch);
        let mut newest = None;
        for (k, v) in batch.changes.range(PREFIX.to_owned()..) {
            let Some(name) = k.strip_prefix(PREFIX) else { break };
            let Ok(epoch) = name.parse() else { continue };
            match v {
                Some(b) => {
                    newest = denc::from_bytes::<FsMap>(b).ok();
                    self.history.insert(epoch, b.clone());
                }
                None => drop(self.history.remove(&epoch)),
            }
        }

        self.first = first_of(&self.history).unwrap_or(self.first);
        let Some(map) = newest.filter(|m| m.epoch > self.map.epoch) else { return false };
        self.map = map;
        true
    }

    /// The map of an epoch.
    pub fn at(&self, epoch: u32) -> Option<FsMap> {
        if epoch == self.map.epoch.0 {
            return Some(self.map.clone());
        }

        match self.history.get(&epoch) {
            Some(b) => denc::from_bytes(b).ok(),
            None => (epoch == 1 && self.first == 1).then(|| FsMap::empty(Epoch(1))),
        }
    }

    /// A map for a daemon that serves no file system: it has the daemon itself, if that waits.
    pub(super) fn null_map(&self, gid: Option<u64>) -> MdsMap {
        let mut m = MdsMap {
            compat: self.map.default_compat.clone(),
            flags: types::mdsmap::flag::DEFAULTS,
            ..MdsMap::default()
        };

        let standby = gid.and_then(|g| self.map.standby_daemons.get(&g));
        match standby {
            Some(i) => {
                m.epoch = self.map.standby_epochs.get(&i.global_id).copied().unwrap_or(self.map.epoch);
                m.mds_info.insert(i.global_id, i.clone());
            }
            None => m.epoch = self.map.epoch,
        }

        m
    }

    /// The next state: this one with the pending changes of `work`.
    pub fn pending_fsmap<'a>(&'a self, work: &'a mut Work) -> Pending<'a> {
        Pending {
            is: self,
            next: &mut work.next,
            metadata: replica::PendingTable::new(&self.metadata, &mut work.metadata),
            health: replica::PendingTable::new(&self.health, &mut work.health),
            beacons: &mut work.beacons,
            last_tick: &mut work.last_tick,
        }
    }
}

/// The last sign of life of a daemon.
#[derive(Clone, Copy, Debug)]
pub struct LastBeacon {
    /// When it came.
    pub at: Utime,
    /// The session that brought it.
    pub session: Option<SessionId>,
    /// When that session ended.
    pub closed: Option<Utime>,
}

impl LastBeacon {
    /// No beacon came, but the daemon's grace starts now.
    pub(super) fn assumed(at: Utime) -> LastBeacon {
        LastBeacon { at, session: None, closed: None }
    }
}

/// The leader's: changes that no commit holds yet, and when it heard of the daemons.
pub struct Work {
    next: Option<FsMap>,
    metadata: PendingChanges<Texts>,
    health: PendingChanges<MdsHealth>,
    beacons: BTreeMap<u64, LastBeacon>,
    last_tick: Utime,
}

impl Work {
    /// Nothing pending. Every daemon has its whole grace from now on.
    pub fn new(is: &State, now: Utime) -> Work {
        Work {
            next: None,
            metadata: PendingChanges::default(),
            health: PendingChanges::default(),
            beacons: is.map.mds_roles.keys().map(|gid| (*gid, LastBeacon::assumed(now))).collect(),
            last_tick: now,
        }
    }

    /// The committed map is another one: those who are new in it are waited for, those who are gone are not.
    pub fn follow(&mut self, is: &State, now: Utime) {
        self.beacons.retain(|gid, _| is.map.mds_roles.contains_key(gid));
        for gid in is.map.mds_roles.keys() {
            self.beacons.entry(*gid).or_insert(LastBeacon::assumed(now));
        }
    }

    /// True when something is pending.
    pub fn is_dirty(&self, is: &State) -> bool {
        let tables = self.metadata.is_empty() && self.health.is_empty();
        !tables || self.next.as_ref().is_some_and(|n| !is_same(&is.map, n))
    }
}

/// True when nothing but the epoch differs.
fn is_same(map: &FsMap, next: &FsMap) -> bool {
    let FsMap { epoch: _, ref filesystems, .. } = *next;
    filesystems == &map.filesystems
        && next.standby_daemons == map.standby_daemons
        && next.mds_roles == map.mds_roles
        && next.legacy_client_fscid == map.legacy_client_fscid
        && next.next_filesystem_id == map.next_filesystem_id
        && next.default_compat == map.default_compat
        && next.enable_multiple == map.enable_multiple
        && next.ever_enabled_multiple == map.ever_enabled_multiple
        && next.standby_epochs == map.standby_epochs
}

/// The state as it will be after the next commit, to read and to change.
pub struct Pending<'a> {
    /// The committed state.
    pub is: &'a State,
    next: &'a mut Option<FsMap>,
    /// See [`State::metadata`].
    pub metadata: replica::PendingTable<'a, Texts>,
    /// See [`State::health`].
    pub health: replica::PendingTable<'a, MdsHealth>,
    /// The last beacon of each daemon.
    pub beacons: &'a mut BTreeMap<u64, LastBeacon>,
    pub(super) last_tick: &'a mut Utime,
}

impl Pending<'_> {
    /// The map as it will be after the next commit, to change.
    pub fn next(&mut self) -> &mut FsMap {
        let map = &self.is.map;
        self.next.get_or_insert_with(|| FsMap { epoch: map.epoch.next(), ..map.clone() })
    }

    /// The same to look at.
    pub fn peek(&self) -> &FsMap {
        self.next.as_ref().unwrap_or(&self.is.map)
    }

    /// The epoch that a daemon must have seen before what it wants counts: that of its part of the map.
    pub(super) fn effective_epoch(&self, gid: u64) -> Epoch {
        let m = self.peek();
        match m.mds_roles.get(&gid) {
            None => Epoch(0),
            Some(&FSCID_NONE) => m.standby_epochs.get(&gid).copied().unwrap_or_default(),
            Some(id) => {
                let changes = m.filesystems.get(id) != self.is.map.filesystems.get(id);
                if changes { m.epoch } else { m.filesystems.get(id).map_or(Epoch(0), |f| f.mds_map.epoch) }
            }
        }
    }

    /// A session of the peer with this global id has ended.
    pub fn session_closed(&mut self, gid: u64, session: SessionId, now: Utime) {
        if let Some(last) = self.beacons.get_mut(&gid).filter(|last| last.session == Some(session)) {
            last.closed = Some(now);
        }
    }

    /// Moves what is pending into `batch`.
    pub fn encode_fsmap(&mut self, batch: &mut Batch, now: Utime) {
        if let Some(mut next) = self.next.take().filter(|n| !is_same(&self.is.map, n)) {
            for (id, f) in &mut next.filesystems {
                let changed = self.is.map.filesystems.get(id) != Some(f);
                if changed {
                    f.mds_map.epoch = next.epoch;
                    f.mds_map.modified = now;
                }
            }

            if let Some(what) = next.contradiction() {
                // Only a bug here can make a map that contradicts itself; daemons would die of it.
                panic!("fsmap {}: {what}", next.epoch);
            }

            let gone: Vec<u64> =
                self.is.map.mds_roles.keys().copied().filter(|g| !next.mds_roles.contains_key(g)).collect();
            for gid in gone {
                self.metadata.remove(&gid.to_string());
                self.health.remove(&gid.to_string());
            }

            batch.put(num_key(PREFIX, next.epoch.0.into()), encoded(&next));
            let keep = next.epoch.0.saturating_sub(EPOCHS_MAX);
            for e in self.is.first..keep {
                batch.delete(num_key(PREFIX, e.into()));
            }
        }

        self.metadata.encode_pending(batch);
        self.health.encode_pending(batch);
    }
}
