//! [`History`]: every increment of the OSDMap since an epoch, and full maps at some of them.
//!
//! A full map is kept at each [`FULL_EVERY`]th epoch. Every member derives it from the increments, so it is
//! in no proposal; any map in between is rebuilt. History begins with a full map. A store that was rebuilt
//! from the OSDs has gaps ([`History::jump`]): epochs that nobody will ever see. Behind each is a full map.

use super::state::crc_of;
use bytes::Bytes;
use denc::Features;
use replica::{Batch, Stored, Table, num_key};
use std::collections::BTreeMap;
use types::Epoch;
use types::osdmap::{OsdMap, OsdMapIncremental, encoding_for, reads_every_encoding};

/// A full map is kept at every so many epochs.
pub(crate) const FULL_EVERY: u32 = 16;
/// Behind it the first epoch after a gap; the value is the last one before it.
pub(crate) const GAP: &str = "osdmap/gap/";
/// Behind these an epoch: its increment, and its full map.
const INC: &str = "osdmap/inc/";
const FULL: &str = "osdmap/full/";

/// The key of an epoch's increment.
pub(super) fn inc_key(epoch: u32) -> String {
    num_key(INC, epoch.into())
}

/// The key of an epoch's full map.
pub(super) fn full_key(epoch: u32) -> String {
    num_key(FULL, epoch.into())
}

pub struct History {
    /// First epoch that it goes back to.
    pub first: u32,
    full: BTreeMap<u32, Bytes>,
    inc: BTreeMap<u32, Bytes>,
    /// The last epoch before each gap, by the first one behind it.
    gaps: Table<Epoch>,
}

fn by_epoch(stored: &mut Stored, prefix: &str) -> BTreeMap<u32, Bytes> {
    replica::take(stored, prefix).filter_map(|(k, b)| Some((k.parse().ok()?, b))).collect()
}

impl History {
    /// From the store.
    pub(super) fn load(stored: &mut Stored) -> History {
        let full = by_epoch(stored, FULL);
        let inc = by_epoch(stored, INC);
        // (The first full map, not the first increment: history is rebuilt from it.)
        let first = full.keys().next().copied().unwrap_or(0);
        History { first, full, inc, gaps: Table::take(GAP, stored) }
    }

    /// Takes over what a committed batch says; the newest increment in it.
    pub(super) fn commit(&mut self, batch: &Batch) -> Option<(u32, Bytes)> {
        self.gaps.commit(batch);
        let mut newest = None;
        for (prefix, all) in [(INC, &mut self.inc), (FULL, &mut self.full)] {
            for (k, v) in batch.changes.range(prefix.to_owned()..) {
                let Some(name) = k.strip_prefix(prefix) else { break };
                let Ok(epoch) = name.parse() else { continue };
                match v {
                    Some(b) => drop(all.insert(epoch, b.clone())),
                    None => drop(all.remove(&epoch)),
                }

                // Trimmed history begins at the last increment that went: its full map stays.
                match v {
                    None if prefix == INC => self.first = self.first.max(epoch),
                    Some(b) if prefix == INC => newest = Some((epoch, b.clone())),
                    _ => {}
                }
            }
        }

        newest
    }

    /// The map `full` of an epoch follows from its increment. Gives what belongs into the store with that.
    pub(super) fn reached(&mut self, epoch: u32, full: &Bytes) -> Batch {
        let mut derived = Batch::default();
        if self.first == 0 {
            self.first = epoch;
        }

        if epoch.is_multiple_of(FULL_EVERY) || epoch == self.first {
            self.full.insert(epoch, full.clone());
            derived.put(full_key(epoch), full.clone());
        }

        derived
    }

    /// Prepares the removal of maps before `floor`, about `step` of them at most. `epochs_min` is how many
    /// the monitors are meant to keep.
    pub(super) fn trim(&self, batch: &mut Batch, floor: u32, step: u32, epochs_min: u32) {
        if floor <= self.first {
            return;
        }

        let fulls = self.full.range(self.first + 1..=floor).map(|(epoch, _)| *epoch);
        let mut target = fulls.take((step / FULL_EVERY).max(1) as usize).last().unwrap_or(self.first);

        // A history that is shorter than the distance of two full maps brings its own first one.
        if epochs_min < FULL_EVERY
            && (1..FULL_EVERY).contains(&(floor - target))
            && let Some(full) = self.rebuilt_bytes(floor)
        {
            batch.put(full_key(floor), full);
            target = floor;
        }

        if target == self.first {
            return;
        }

        for (behind, _) in self.gaps.iter().filter(|(k, _)| k.parse().is_ok_and(|e: u32| e <= target)) {
            batch.delete(format!("{GAP}{behind}"));
        }

        for (epoch, _) in self.full.range(..target) {
            batch.delete(full_key(*epoch));
        }

        for (epoch, _) in self.inc.range(..target) {
            batch.delete(inc_key(*epoch));
        }

        // This key tells each member where history begins, also behind a gap, where it never existed.
        batch.delete(inc_key(target));
    }

    /// The full map of an epoch, if it can be rebuilt with the very bytes that it was published with.
    fn rebuilt_bytes(&self, epoch: u32) -> Option<Bytes> {
        let inc = self.increment(epoch)?;
        let bytes = self.map(epoch)?.to_bytes(inc.features());
        (crc_of(&bytes) == inc.full_crc).then_some(bytes)
    }

    /// Where history goes on for someone who has maps up to the one before `epoch`, when `epoch` is in a gap
    /// or just behind one: the map there must be given whole.
    pub fn jump(&self, epoch: u32) -> Option<u32> {
        let mut ends = self.gaps.iter().filter_map(|(k, last)| Some((k.parse::<u32>().ok()?, last.0)));
        ends.find(|(behind, last)| *last < epoch && epoch <= *behind).map(|(behind, _)| behind)
    }

    /// The increment of an epoch.
    pub fn increment(&self, epoch: u32) -> Option<OsdMapIncremental> {
        denc::from_bytes(self.inc.get(&epoch)?).ok()
    }

    /// The newest map, from the last full one on; `None` without any.
    pub(super) fn newest(&self) -> Option<OsdMap> {
        let last = self.inc.keys().chain(self.full.keys()).max()?;
        self.map(*last)
    }

    /// The full map of an epoch.
    pub(super) fn map(&self, epoch: u32) -> Option<OsdMap> {
        let (from, bytes) = self.full.range(..=epoch).next_back()?;
        let mut map: OsdMap = denc::from_bytes(bytes).ok()?;
        for e in from + 1..=epoch {
            map.crc = None;
            map.apply_incremental(&self.increment(e)?).ok()?;
        }

        Some(map)
    }

    fn kept(&self, epoch: u32, peer: Features) -> Option<Bytes> {
        self.full.get(&epoch).filter(|_| reads_every_encoding(peer)).cloned()
    }
}

impl super::State {
    /// The full map of an epoch, rebuilt when it is not kept.
    pub fn full_at(&self, epoch: u32) -> Option<OsdMap> {
        if epoch == self.map.epoch.0 {
            return Some(self.map.clone());
        }
        let there = epoch >= self.history.first && epoch < self.map.epoch.0;
        there.then(|| self.history.map(epoch)).flatten()
    }

    /// The bytes of a full map for a peer.
    pub fn full_bytes(&self, epoch: u32, peer: Features) -> Option<Bytes> {
        let newest = self.map.encoding_features();
        if epoch == self.map.epoch.0 && encoding_for(newest, peer) == newest {
            return Some(self.newest.clone());
        }
        let kept = self.history.kept(epoch, peer);
        kept.or_else(|| Some(self.full_at(epoch)?.bytes_for(peer)))
    }

    /// The bytes of an increment for a peer.
    pub fn inc_bytes(&self, epoch: u32, peer: Features) -> Option<Bytes> {
        let stored = self.history.inc.get(&epoch)?;
        if reads_every_encoding(peer) {
            return Some(stored.clone());
        }

        let mut inc = self.history.increment(epoch)?;
        let features = encoding_for(inc.features(), peer);
        if features == inc.features() {
            return Some(stored.clone());
        }

        // The peer may be an older OSD of Ceph, which checks the crc.
        if let Some(m) = self.full_at(epoch) {
            inc.full_crc = m.crc_for(features);
        }

        inc.into_bytes_for(peer).ok()
    }
}
