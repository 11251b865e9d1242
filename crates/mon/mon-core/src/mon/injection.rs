//! `--extract-monmap` and `--inject-monmap`, as far as the monitors' state goes.
//!
//! The state changes only through the log. So an injected map waits under a key of its own, and overrides the
//! names and addresses of the committed one. The next leader commits it, which removes that key everywhere.

use super::state::{INJECTED_KEY, KEY, RETIRED_KEY, State};
use replica::{Batch, Proposal, Stored, encoded};
use std::collections::BTreeSet;
use thiserror::Error;
use types::monmap::MonMap;
use types::{Fsid, Utime};

/// Why a map cannot be injected.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum InjectError {
    /// It is another cluster's.
    #[error("the map is of the cluster {given}, but the store is of {own}")]
    Fsid {
        /// The map's.
        given: Fsid,
        /// The store's.
        own: Fsid,
    },
    /// The store's monitor is not in it.
    #[error("mon.{0} is not in the map")]
    Missing(String),
    /// Nobody could reach this monitor.
    #[error("the map has no address for mon.{0}")]
    NoAddress(String),
}

/// The part of a stopped monitor's store that is about the monitor map.
pub struct StoredMonMap(State);

impl StoredMonMap {
    /// From the store's keys, and the proposals in its log that it has not applied yet.
    pub fn load(mut keys: Stored, unapplied: &[Proposal]) -> Result<StoredMonMap, String> {
        let mut state = State::load(&mut keys)?;
        for proposal in unapplied {
            state.commit(&proposal.batch);
        }
        Ok(StoredMonMap(state))
    }

    /// The map that the monitor would go by.
    pub fn map(&self) -> &MonMap {
        &self.0.map
    }

    /// Checks that the monitor `own` can take `map`.
    pub fn check(&self, own: &str, map: &MonMap) -> Result<(), InjectError> {
        if map.fsid != self.0.map.fsid {
            return Err(InjectError::Fsid { given: map.fsid, own: self.0.map.fsid });
        }
        if !map.mons.contains_key(own) {
            return Err(InjectError::Missing(own.to_owned()));
        }

        let unreachable = map.mons.iter().find(|(_, m)| m.public_addrs.0.iter().all(|a| a.sock.is_none()));
        unreachable.map_or(Ok(()), |(name, _)| Err(InjectError::NoAddress(name.clone())))
    }

    /// The keys that inject `map`, which has passed [`StoredMonMap::check`]. `retired` are the identities
    /// that leave the quorum by force.
    pub fn inject(&self, mut map: MonMap, retired: &[u64], now: Utime) -> Batch {
        if map.ranks.iter().collect::<BTreeSet<_>>() != map.mons.keys().collect::<BTreeSet<_>>() {
            map.calc_ranks();
        }

        map.last_changed = now.max(self.0.map.last_changed);
        let mut batch = Batch::default();
        batch.put(INJECTED_KEY, encoded(&map));

        let all: BTreeSet<u64> = self.0.retired.iter().chain(retired).copied().collect();
        if !all.is_empty() {
            batch.put(RETIRED_KEY, encoded(&all));
        }

        batch
    }

    /// The same for a store that has never been in a quorum. It has no log, and its state is nobody else's.
    pub fn replace(&self, map: MonMap) -> Batch {
        let mut batch = Batch::default();
        batch.put(KEY, encoded(&MonMap { mons: map.mons, ranks: map.ranks, ..self.0.map.clone() }));
        batch
    }
}
