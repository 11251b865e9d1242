//! The operator changes `pg_num` up and down while the faults happen. At the end, every copy must hold only
//! objects of its PG, and its index of clones must say what the objects say.

use crate::clock::{MS, SEC};
use crate::cruel::Presence;
use crate::event::Ev;
use crate::net::Node;
use crate::options::{Inject, Options};
use crate::osd::OsdRun;
use crate::redundancy::Redundancy;
use crate::world::World;
use objstore::{CollId, ObjectStore};
use osd_core::superblock::full_map_oid;
use osd_ops::snap::SnapMapper;
use rng::Rng;
use std::collections::BTreeMap;
use types::osdmap::OsdMap;
use types::{HObject, PgId, PoolId, SpgId};

/// The monitor keeps at least so many maps.
const EPOCHS_KEPT: usize = 500;

/// The operator's plans for `pg_num`.
pub struct Resizer {
    rng: Rng,
    pub(crate) enabled: bool,
    /// The run ends with [`World::long_absence`].
    absence: bool,
    /// The maps of that absence are trimmed before it ends.
    gap: bool,
    /// `pg_num` and `pg_num_pending`, as last seen in the monitor's map.
    pg_nums: BTreeMap<PoolId, (u32, u32)>,
}

impl Resizer {
    /// Resizes in a third of the runs with all kinds of faults, or when asked to.
    pub fn new(seed: u64, opts: &Options) -> Resizer {
        let mut rng = Rng::stream(seed, 50);
        let needed = matches!(
            opts.inject,
            Some(
                Inject::SplitForgetsRequests
                    | Inject::SplitForgetsMissing
                    | Inject::MergeForgetsRequests
                    | Inject::MergeTrustsOldCopy
            )
        );

        let drawn = rng.chance(333) && !opts.healthy && !opts.outages && opts.only.is_none();
        // A disk of a few MiB has no space for the many maps of a resize.
        let enabled = ((drawn || needed) && !crate::tight::is_tight_run(seed, opts)) || opts.resize;
        let gap = (enabled && rng.chance(20)) || opts.long_absence;
        let absence = gap || (enabled && Rng::stream(seed, 51).chance(200));
        Resizer { enabled, absence, gap, rng, pg_nums: BTreeMap::new() }
    }
}

impl World {
    /// Plans the next change.
    pub(crate) fn plan_resize(&mut self) {
        if self.resizer.enabled || self.upgrade.enabled {
            let wait = self.resizer.rng.range(SEC, 12 * SEC);
            self.after(wait, Ev::Resize);
        }
    }

    pub(crate) fn on_resize(&mut self) {
        if !self.work.running {
            return;
        }
        if self.work.paused {
            return self.plan_resize();
        }
        if self.nemesis.running && !self.nemesis.paused && self.resizer.rng.chance(250) {
            // A client hears no answers, so it will send writes again that were done before the change.
            let client = Node::Client(self.resizer.rng.below(self.clients.len() as u64) as usize);
            self.block_for_a_while((0..self.osds.len()).map(|i| (Node::Osd(i), client)).collect());
            return self.after(SEC / 2, Ev::Resize);
        }

        self.plan_resize();
        if !self.maybe_finalize() || !self.resizer.enabled {
            return;
        }
        let Some(map) = self.mon.core().map(|c| c.osdmap()) else { return };

        let rng = &mut self.resizer.rng;
        let id = *rng.pick(&self.work.pools);
        let (Some(pool), Some(name)) = (map.pool(id), map.pool_name(id)) else { return };
        let now = u64::from(pool.pg_num);
        let name = name.to_owned();
        let grows = now == 1 || (now < 8 && rng.chance(400));
        let wanted =
            if grows { rng.range(now + 1, now + 6) } else { rng.range(now.saturating_sub(4).max(1), now) };

        // The manager splits only PGs that are well. The operator need not wait for that, where there is
        // space.
        let forced = grows && rng.chance(600) && !self.work.large;
        self.set_pool(&name, "pg_num", wanted);
        if forced {
            self.set_pool(&name, "pg_num_actual", wanted);
        }
    }

    /// In a settled cluster: an OSD is away while pools are resized, and in some runs until the monitor has
    /// trimmed these maps. Then it returns. False when this run has no such phase.
    pub(crate) fn long_absence(&mut self) -> bool {
        let has_spare_osd = self.osds.len() > self.redundancy.size;
        if !self.resizer.absence || !has_spare_osd || self.work.large || self.opts.cruel {
            return false;
        }

        let name = if self.resizer.gap { "osd returns across a gap" } else { "osd misses resizes" };
        *self.stats.faults.entry(name).or_default() += 1;

        let away = self.resizer.rng.below(self.osds.len() as u64) as usize;
        let missed = full_map_oid(self.newest_epoch().next());

        // The end of an earlier fault must not start it.
        self.osds[away].presence = Presence::Away;
        self.crash_osd(away, true);
        self.command(format!(r#"{{"prefix":"osd out","ids":["{away}"]}}"#));
        (self.work.running, self.resizer.enabled) = (true, true);
        (0..self.clients.len()).for_each(|c| self.after(SEC, Ev::ClientNext(c)));

        self.plan_resize();
        self.run_until(self.now + 30 * SEC, |_| false);
        self.work.running = false;
        self.run_until(self.now + 120 * SEC, |w| w.is_resized());
        if self.resizer.gap {
            self.trim_maps();
        }

        self.osds[away].presence = Presence::Present;
        self.start_osd(away);
        self.command(format!(r#"{{"prefix":"osd in","ids":["{away}"]}}"#));
        self.run_until(self.now + 10 * SEC, |_| false);

        let has_missed = |run: &OsdRun| run.store.stat(CollId::Meta, &missed).is_ok();
        if self.resizer.gap && self.osds[away].run.as_ref().is_some_and(has_missed) {
            self.fail(format!("osd.{away} has got the maps that the monitor should have trimmed"));
        }

        true
    }

    /// Makes the monitor drop all maps so far.
    fn trim_maps(&mut self) {
        // The monitor keeps the maps since each PG was last clean, and since each OSD's last beacon that it
        // knows.
        self.crash_mon();
        self.start_mon();

        for pool in 0..self.work.pools.len() {
            let Redundancy { profile, min_size, .. } = self.redundancy;
            for n in [if profile.is_some() { min_size + 1 } else { 1 }, min_size] {
                self.set_pool(&format!("p{pool}"), "min_size", n);
            }
        }

        self.run_until(self.now + 90 * SEC, |_| false);
        for verb in ["set", "unset"].iter().cycle().take(EPOCHS_KEPT + 20) {
            self.command(format!(r#"{{"prefix":"osd {verb}","key":"noin"}}"#));
        }

        self.run_until(self.now + 600 * SEC, |w| w.mon.commands.is_empty());
    }

    /// True when every pool has the PGs that the operator wants.
    pub(crate) fn is_resized(&self) -> bool {
        let Some(map) = self.mon.core().map(|c| c.osdmap()) else { return false };
        map.pools.values().all(|p| [p.pg_num, p.pg_num_pending, p.pgp_num] == [p.pg_num_target; 3])
    }

    /// After each commit of the monitor: counts splits and merges. They take milliseconds, so faults would
    /// seldom hit one by chance: some of their steps get a fault of their own.
    pub(crate) fn watch_resizes(&mut self) {
        let Some(map) = self.mon.core().map(|c| c.osdmap()) else { return };
        let mut stepped = false;
        for (id, pool) in map.pools.iter() {
            let now = (pool.pg_num, pool.pg_num_pending);
            let before = self.resizer.pg_nums.insert(*id, now).unwrap_or(now);
            stepped |= before != now;
            if before.0 != now.0 {
                let name = if before.0 < now.0 { "pgs split" } else { "pgs merged" };
                *self.stats.faults.entry(name).or_default() += u64::from(before.0.abs_diff(now.0));
            }
        }

        let rng = &mut self.resizer.rng;
        if !stepped || !self.nemesis.running || self.nemesis.paused || !rng.chance(200) {
            return;
        }

        *self.stats.faults.entry("fault in a split or merge").or_default() += 1;
        let osd = rng.below(self.osds.len() as u64) as usize;
        let wait = rng.below(20 * MS);
        match rng.below(4) {
            0 => self.after(wait, Ev::Ambush((0..self.osds.len()).collect())),
            1 => self.after(wait, Ev::Ambush(vec![osd])),
            2 => self.osds[osd].crash_in_steps = Some(rng.below(12) as u32),
            _ => self.cut_osd(osd),
        }
    }

    /// Checks the collections of all acting members.
    pub(crate) fn check_collections(&mut self) {
        let mut running = self.osds.iter().enumerate().filter_map(|(i, o)| Some((i, o.run.as_ref()?)));
        let fault = running.find_map(|(i, r)| {
            let me = |p: &pg::Pg| pg::Member { osd: r.core.whoami(), shard: p.pgid().shard };
            let mut acting =
                r.core.pgs().filter(|p| pg::members(p.pgid(), &p.placement().acting).any(|m| m == me(p)));
            acting.find_map(|p| {
                let why = check_collection(&r.store, p.pgid(), r.core.map(), self.upgrade.enabled).err()?;
                Some(format!("pg {} on osd.{i}: {why}", p.pgid()))
            })
        });

        if let Some(fault) = fault {
            self.fail(fault);
        }
    }
}

fn check_collection(
    store: &dyn ObjectStore,
    pgid: SpgId,
    map: &OsdMap,
    upgraded: bool,
) -> Result<(), String> {
    let coll = CollId::Pg(pgid);
    let pool = pgid.pg.pool;
    let mut all = store.list(coll, &HObject::MIN, 100_000).map_err(|e| e.to_string())?;
    all.retain(|oid| !upgraded || *oid != SnapMapper::object());
    if let Some(oid) = all.iter().find(|o| map.raw_pg_to_pg(PgId { pool, seed: o.hash }) != Some(pgid.pg)) {
        return Err(format!("{oid} belongs to another pg"));
    }

    let mapper = SnapMapper::new(coll);
    let mut entries = 0;
    for clone in all.iter().filter(|o| o.pool == pool && !o.is_head()) {
        let head = osd_ops::load_object_context(store, coll, &clone.head()).map_err(|e| format!("{e:?}"))?;
        let snaps = head.snapset.clone_snaps.get(&clone.snap).cloned();
        let indexed = mapper.snaps_of(store, clone).map_err(|e| format!("{e:?}"))?;
        if snaps.is_none() || indexed != snaps {
            return Err(format!("{clone} holds the snapshots {snaps:?}, its index says {indexed:?}"));
        }
        entries += 1 + snaps.map_or(0, |s| s.len());
    }

    match all.iter().filter(|o| o.pool.0 < i64::from(i32::MIN)).count() {
        // A primary that has not heard of the level removes entries only in the old form.
        found if found == entries || upgraded => Ok(()),
        found => Err(format!("the index of clones has {found} entries, not {entries}")),
    }
}
