//! Rot: bits flip in objects' data and in index pages on the devices.
//!
//! Limits, so that data must survive: one copy of each object never rots, or k shards, and one copy of each
//! index page. An object that is written while its good copy is away would have none left. So where OSDs
//! fail, only objects rot that are written once.

use crate::clock::SEC;
use crate::model::{Act, WriteReq};
use crate::nemesis::Kind;
use crate::world::World;
use bytes::Bytes;
use levels::StorageLevel;
use messages::OsdFlags;
use objstore::{CollId, ObjectStore, UNIT_BYTES};
use pg::state;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use store_core::{ReadDevice, resolve};
use types::{HObject, ObjectLocator, PgId, PoolId, SnapId, SpgId};

/// Objects that are written once.
const COLD_OBJECTS: u64 = 6;
/// How long the stores may take to check their indexes.
const HEALING: u64 = 60 * SEC;

/// An index page with a flipped bit.
struct BadPage {
    osd: usize,
    /// The object that it led to.
    object: (CollId, HObject),
    offset: u64,
    bytes: Bytes,
}

/// The damage of a run.
pub struct Rot {
    rng: Rng,
    /// By object: the OSDs where it has ever rotted.
    copies: BTreeMap<String, BTreeSet<i32>>,
    pages: Vec<BadPage>,
}

impl Rot {
    /// None yet.
    pub fn new(seed: u64) -> Rot {
        Rot { rng: Rng::stream(seed, 31), copies: BTreeMap::new(), pages: Vec::new() }
    }

    /// True once a bit has flipped.
    pub fn has_struck(&self) -> bool {
        !self.copies.is_empty() || !self.pages.is_empty()
    }

    pub(crate) fn has_struck_osd(&self, osd: usize) -> bool {
        self.copies.values().any(|osds| osds.contains(&(osd as i32)))
    }

    pub(crate) fn note_copy(&mut self, name: &str, osd: usize) {
        self.copies.entry(name.to_owned()).or_default().insert(osd as i32);
    }

    /// True for a log line about a copy that has rotted.
    pub fn explains(&self, line: &str) -> bool {
        let names = |name: &str, osd| {
            let names_osd = [' ', '('].iter().any(|end| line.contains(&format!(" shard {osd}{end}")));
            line.contains(&format!(":::{name}:")) && names_osd
        };
        (line.ends_with("had a read error") || line.ends_with(" : repaired"))
            && self.copies.iter().any(|(name, osds)| osds.iter().any(|osd| names(name, osd)))
    }
}

impl World {
    fn rots(&self) -> bool {
        // A disk without space cannot be repaired.
        self.nemesis.kinds.contains(&Kind::Rot) && !self.work.large
    }

    fn cold_object(&self, n: u64) -> (PoolId, String) {
        (self.work.pools[n as usize % self.work.pools.len()], format!("cold{n}"))
    }

    pub(crate) fn write_cold_objects(&mut self) {
        for n in (0..COLD_OBJECTS).filter(|_| self.rots()).collect::<Vec<_>>() {
            let (pool, name) = self.cold_object(n);
            let request_id = self.work.next_request_id();
            let mut data = vec![0; self.rot.rng.range(5_000, 70_000) as usize];
            self.rot.rng.fill(&mut data);
            if self.work.compresses {
                data.as_chunks_mut::<512>().0.iter_mut().for_each(|sector| sector[200..].fill(0));
            }
            let write = WriteReq { acts: vec![Act::WriteFull(data.into())], snap_seq: 0, snaps: Vec::new() };
            self.submit_change(0, pool, name, request_id, write);
        }
    }

    /// Some objects rot. Then a client reads them, the operator scrubs them, or nobody cares.
    pub(crate) fn rot_some(&mut self) {
        if !self.rots() {
            return;
        }

        let is_mild = |kind: &Kind| matches!(kind, Kind::Rot | Kind::SlowDisk);
        let is_calm = !self.opts.cruel && self.nemesis.kinds.iter().all(is_mild);
        for _ in 0..self.rot.rng.range(1, 4) {
            let n = self.rot.rng.below(COLD_OBJECTS);
            let (pool, name) = if is_calm && n > 0 { self.work.object() } else { self.cold_object(n) };
            let Some(pgid) = self.rot_object(pool, &name) else { continue };
            match self.rot.rng.below(5) {
                0 => self.submit_read(0, pool, name, None, (0, 0), OsdFlags(0)),
                1 => self.submit_read(0, pool, name, None, (0, 0), OsdFlags::BALANCE_READS),
                2 => self.command(format!(r#"{{"prefix":"pg deep-scrub","pgid":"{pgid}"}}"#)),
                3 => self.command(format!(r#"{{"prefix":"pg repair","pgid":"{pgid}"}}"#)),
                _ => {}
            }
        }
    }

    /// Damages one or two copies of an object whose PG is clean.
    fn rot_object(&mut self, pool: PoolId, name: &str) -> Option<PgId> {
        let map = self.mon.core()?.osdmap();
        let raw = map.object_to_raw_pg(&ObjectLocator::pool(pool), name.as_bytes())?;
        let pgid = self.any_copy(map.pool(pool)?.raw_pg_to_pg(raw));
        let placed = map.pg_to_up_acting_osds(pgid.pg)?;
        let primary = self.osds[placed.acting_primary?.0 as usize].run.as_ref()?;

        // Only scrubs find all rot, and they need level 2.
        if primary.store.level() < StorageLevel::V2 {
            return None;
        }

        let pg = primary.core.pgs().find(|pg| pg.pgid().pg == pgid.pg && pg.is_primary())?;
        if pg.epoch() != map.epoch || pg.state_bits() & state::CLEAN == 0 || self.oracle.writes_open(name) > 0
        {
            return None;
        }

        let name_bytes = Bytes::copy_from_slice(name.as_bytes());
        let oid = HObject { name: name_bytes, pool, hash: raw.seed, snap: SnapId::HEAD, ..HObject::MIN };
        let members: Vec<pg::Member> = pg::members(pgid, &placed.acting).collect();

        // The map may not know yet that a member's disk is gone.
        if members.iter().any(|member| !self.osds[member.osd.0 as usize].presence.has_disk()) {
            return None;
        }

        for _ in 0..self.rot.rng.range(1, 2) {
            let pg::Member { osd, shard } = *self.rot.rng.pick(&members);
            let rotten = self.rot.copies.get(name);
            let is_spared =
                |other: &pg::Member| other.osd != osd && rotten.is_none_or(|r| !r.contains(&other.osd.0));

            // A rotten copy may have left the acting set, and come back.
            let is_affordable = if self.redundancy.profile.is_some() || self.opts.cruel {
                let others = rotten.into_iter().flatten().filter(|other| **other != osd.0);
                others.count() < self.redundancy.spare()
            } else {
                members.iter().any(is_spared)
            };
            let in_data = is_affordable && self.rot.rng.chance(750);
            self.flip(osd.0 as usize, (CollId::Pg(SpgId { shard, ..pgid }), oid.clone()), name, in_data);
        }

        Some(pgid.pg)
    }

    fn flip(&mut self, osd: usize, object: (CollId, HObject), name: &str, in_data: bool) {
        let node = &self.osds[osd];
        let Some(Ok(location)) = node.run.as_ref().map(|run| run.store.store.locate(object.0, &object.1))
        else {
            return;
        };

        let unit = match location.index[..] {
            _ if in_data && !location.data.is_empty() => *self.rot.rng.pick(&location.data),
            [first, second] if !in_data => [first, second][osd % 2],
            _ => return,
        };

        // Near its start, where every page and object has bytes that count.
        let (dev, off) = resolve(unit);
        node.dev.flip_bit(dev, off + self.rot.rng.below(64));

        let what = if in_data { "data units rotted" } else { "index pages rotted" };
        *self.stats.faults.entry(what).or_default() += 1;
        self.trace.line(self.now, || format!("FAULT {what}: {name} on osd.{osd}, at {unit}"));

        if in_data {
            self.rot.note_copy(name, osd);
        } else {
            let bytes = self.unit_bytes(osd, unit);
            // A second flip of the same bit has healed it.
            let earlier = self.rot.pages.iter().any(|page| (page.osd, page.offset) == (osd, unit));
            self.rot.pages.retain(|page| (page.osd, page.offset) != (osd, unit));
            self.rot.pages.extend((!earlier).then_some(BadPage { osd, object, offset: unit, bytes }));
        }
    }

    fn unit_bytes(&self, osd: usize, offset: u64) -> Bytes {
        let (dev, off) = resolve(offset);
        self.osds[osd].dev.read_at(dev, off, UNIT_BYTES as usize).expect("the device works")
    }

    /// After a deep scrub of everything, no index has a page with a flipped bit.
    pub(crate) fn check_pages_healed(&mut self) {
        let unhealed = |w: &World| {
            let is_bad = |page: &&BadPage| {
                let store = w.osds[page.osd].run.as_ref().map(|run| &run.store.store);
                let location = store.filter(|store| store.collections().contains(&page.object.0));
                let location = location.and_then(|store| store.locate(page.object.0, &page.object.1).ok());
                location.is_some_and(|location| location.index.contains(&page.offset))
                    && w.unit_bytes(page.osd, page.offset) == page.bytes
            };
            w.rot.pages.iter().find(is_bad).map(|page| (page.osd, page.offset))
        };

        if !self.run_until(self.now + HEALING, |w| unhealed(w).is_none())
            && let Some((osd, offset)) = unhealed(self)
        {
            self.fail(format!("osd.{osd} has not repaired its index page at {offset}"));
        }
    }
}
