//! The cruel runs: faults that last, an operator who acts meanwhile, and small bounds. Each step is drawn at
//! random, and none is written for a known bug.
//!
//! - *Safety:* the oracle judges every answer. A disk is destroyed or declared lost only while other disks
//!   have all its data ([`copies`]), or when the cluster advises it. Only a run with a disaster goes further.
//!   It gives up the objects of the PGs that it hits, and its operator applies the [`remedies`].
//! - *Liveness:* now and then the passing faults end, while the lasting ones stay. Each PG with enough current
//!   copies must then serve ([`liveness`]).

mod absences;
mod bounds;
mod copies;
mod damage;
mod liveness;
mod load;
mod operator;
mod remedies;
mod space;

pub use absences::Presence;
pub(crate) use bounds::Bounds;

use crate::clock::{MS, SEC};
use crate::world::World;
use copies::CopyFacts;
use levels::StorageLevel;
use rng::Rng;
use std::collections::BTreeSet;
use types::osdmap::OsdMap;
use types::{PgId, PoolId};

/// One step of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Crash,
    Stop,
    Hang,
    Falter,
    Return,
    Blackout,
    RackFails,
    DiskDies,
    DiskForgets,
    AllCopiesRot,
    ManyEpochs,
    Burst,
    Snapshot,
    GrowOmap,
    Out,
    In,
    MarkDown,
    DeclareLost,
    ReplaceDisk,
    Purge,
    Reweight,
    Size,
    MinSize,
    Rule,
    Flag,
    Repeer,
    StopIfOk,
    DestroyIfSafe,
}

/// Each step with its name in the summary, and with its weight in the runs that have it.
const STEPS: [(Step, &str, u64); 28] = [
    (Step::Crash, "osd crashed for long", 8),
    (Step::Stop, "osd stopped for long", 6),
    (Step::Hang, "osd hung", 5),
    (Step::Falter, "osd hung briefly", 3),
    (Step::Return, "osd returned", 14),
    (Step::Blackout, "blackout", 4),
    (Step::RackFails, "all acting osds failed", 6),
    (Step::DiskDies, "disk died", 4),
    (Step::DiskForgets, "disk forgot writes", 2),
    (Step::AllCopiesRot, "all acting copies rotted", 4),
    (Step::ManyEpochs, "many epochs", 8),
    (Step::Burst, "burst of requests", 3),
    (Step::Snapshot, "snapshot of an image", 8),
    (Step::GrowOmap, "large omap values", 2),
    (Step::Out, "osd out for long", 8),
    (Step::In, "osd in", 6),
    (Step::MarkDown, "osd marked down", 2),
    (Step::DeclareLost, "osd lost", 4),
    (Step::ReplaceDisk, "disk replaced", 5),
    (Step::Purge, "osd purged", 3),
    (Step::Reweight, "reweight", 3),
    (Step::Size, "size changed", 2),
    (Step::MinSize, "min_size changed", 2),
    (Step::Rule, "rule changed", 2),
    (Step::Flag, "flag of recovery changed", 3),
    (Step::Repeer, "pg repeer", 1),
    (Step::StopIfOk, "stopped by advice", 3),
    (Step::DestroyIfSafe, "destroyed by advice", 2),
];

/// The hashes of a PG whose last current copy was destroyed.
struct Forfeit {
    pg: PgId,
    map: OsdMap,
}

/// The state of a cruel run.
pub struct Cruelty {
    rng: Rng,
    pub(crate) bounds: Bounds,
    /// The steps that this run draws from, each as often as its weight.
    steps: Vec<(Step, &'static str)>,
    /// Disks may die although they have the last current copy.
    has_disasters: bool,
    /// So often in 1000 the operator takes an OSD out that fails or is to stop.
    out_permille: u64,
    /// With so many OSDs absent, mostly one returns before the next leaves. So PGs become clean between faults.
    absent_max: usize,
    /// The OSD that has been absent longest mostly returns when no current copy runs, which is the worst time.
    has_sleeper: bool,
    forfeits: Vec<Forfeit>,
    /// Every map so far, whatever the monitor has trimmed.
    maps: Vec<OsdMap>,
    /// The copies that each OSD had when its last process ended.
    stored_copies: Vec<Vec<CopyFacts>>,
    /// The OSDs that are away or hang, the longest absent first.
    absent: Vec<usize>,
    /// The objects beside those of the workload.
    extra_objects: BTreeSet<(PoolId, String)>,
    /// The blocks of the image that were overwritten.
    image_writes: usize,
    /// The objects of which no copy has rotted yet.
    sound_objects: Vec<(PoolId, String)>,
}

impl Cruelty {
    pub(crate) fn new(seed: u64, osds: usize, level: StorageLevel) -> Cruelty {
        let mut rng = Rng::stream(seed, 80);

        // A run with few kinds of steps repeats them often enough to reach deep states.
        let share = *rng.pick(&[350, 500, 700]);
        let mut steps = Vec::new();
        for (step, name, weight) in STEPS {
            // Stale copies and old maps are the stuff of most histories, so those steps are in most runs.
            let is_common = matches!(step, Step::Crash | Step::Hang | Step::RackFails | Step::ManyEpochs);
            if step == Step::Return || rng.chance(if is_common { 750 } else { share }) {
                steps.extend((0..weight).map(|_| (step, name)));
            }
        }

        Cruelty {
            bounds: Bounds::new(seed, level),
            steps,
            has_disasters: rng.chance(120),
            out_permille: *rng.pick(&[0, 500, 900]),
            absent_max: *rng.pick(&[1, 2, 3, osds]),
            has_sleeper: rng.chance(600),
            forfeits: Vec::new(),
            maps: Vec::new(),
            stored_copies: vec![Vec::new(); osds],
            absent: Vec::new(),
            extra_objects: BTreeSet::new(),
            image_writes: 0,
            sound_objects: Vec::new(),
            rng,
        }
    }

    pub(crate) fn has_image(&self) -> bool {
        self.draws(Step::Snapshot)
    }

    fn draws(&self, step: Step) -> bool {
        self.steps.iter().any(|(drawn, _)| *drawn == step)
    }
}

impl World {
    /// The part of a cruel run between its setup and its last check.
    pub(crate) fn be_cruel(&mut self) {
        self.write_extra_objects();
        if self.cruelty.rng.chance(400) {
            self.change_min_size();
        }

        let mut osd = self.draw_osd();
        if self.cruelty.has_sleeper && self.cruelty.rng.chance(500) {
            self.hang_for_long(osd);
        }

        let mut is_at_once = false;
        for _ in 0..self.cruelty.rng.range(20, 50) {
            // Steps that come at once mostly hit the same OSD.
            if !is_at_once || self.cruelty.rng.chance(300) {
                osd = self.draw_osd();
            }
            self.take_any_step(osd);

            is_at_once = self.cruelty.rng.chance(350);
            let longest = if is_at_once { 30 * MS } else { 4 * SEC };
            let pause = self.cruelty.rng.below(longest);
            self.wait(pause);

            if self.cruelty.draws(Step::DeclareLost) && self.unblock_some_pg() {
                self.count("osd lost for a pg that is down");
            }

            let permille = if self.seems_stuck() { 600 } else { 80 };
            if !is_at_once && self.cruelty.rng.chance(permille) {
                self.check_liveness();
            }
            if self.violation.is_some() {
                return;
            }
        }

        self.check_liveness();
        self.restore_cluster();

        // This step needs a cluster that is well, and seldom finds one before.
        if self.cruelty.draws(Step::DiskForgets) && self.disk_forgets(osd) {
            self.count("disk forgot writes");
        }
    }

    fn take_any_step(&mut self, osd: usize) {
        let (step, name) = *self.cruelty.rng.pick(&self.cruelty.steps);
        self.trace.line(self.now, || format!("STEP {name}, osd.{osd}"));
        self.trace.mix(self.now, 8, step as u64, osd as u64);
        if self.take_step(step, osd) {
            self.count(name);
        }
    }

    /// False if the step is not possible now.
    fn take_step(&mut self, step: Step, osd: usize) -> bool {
        let is_crowded = self.cruelty.absent.len() >= self.cruelty.absent_max;
        match step {
            Step::Crash | Step::Stop | Step::Hang if is_crowded && self.cruelty.rng.chance(700) => false,
            Step::Return if !is_crowded && self.cruelty.rng.chance(400) => false,
            Step::Crash => self.crash_for_long(osd),
            Step::Stop => self.stop_for_long(osd),
            Step::Hang => self.hang_for_long(osd),
            Step::Falter => self.falter(osd),
            Step::Return => self.return_some_osd(),
            Step::Blackout => self.blackout(),
            Step::RackFails => self.rack_fails(),
            Step::DiskDies => self.disk_dies(osd),
            Step::DiskForgets => self.disk_forgets(osd),
            Step::AllCopiesRot => self.rot_all_acting_copies(),
            Step::ManyEpochs => self.make_many_epochs(),
            Step::Burst => self.burst(),
            Step::Snapshot => self.snapshot_image(),
            Step::GrowOmap => self.grow_omap(),
            Step::Out => self.mark_out(osd),
            Step::In => self.mark_in(),
            Step::MarkDown => self.order_for_osd("osd down", osd),
            Step::DeclareLost => self.declare_lost(osd),
            Step::ReplaceDisk => self.dead_osd(osd).is_some_and(|osd| self.replace_disk(osd)),
            Step::Purge => self.dead_osd(osd).is_some_and(|osd| self.purge(osd)),
            Step::Reweight => self.reweight(osd),
            Step::Size => self.change_size(),
            Step::MinSize => self.change_min_size(),
            Step::Rule => self.change_rule(),
            Step::Flag => self.toggle_flag(),
            Step::Repeer => self.repeer(osd),
            Step::StopIfOk => self.order_for_osd("osd ok-to-stop", osd) && self.stop_for_long(osd),
            Step::DestroyIfSafe => self.destroy_if_safe(osd),
        }
    }

    /// Mostly an OSD that acts for some PG, or one that has just left.
    fn draw_osd(&mut self) -> usize {
        let any = self.cruelty.rng.below(self.osds.len() as u64) as usize;
        if let Some(absent) = self.cruelty.absent.last().filter(|_| self.cruelty.rng.chance(250)) {
            return *absent;
        }

        let pg = self.draw_pg();
        let acting = self.acting_members(self.osdmap(), pg);
        if acting.is_empty() || self.cruelty.rng.chance(300) {
            return any;
        }
        self.cruelty.rng.pick(&acting).osd.0 as usize
    }

    fn draw_pg(&mut self) -> PgId {
        let pgs = self.pgs();
        *self.cruelty.rng.pick(&pgs)
    }

    fn pgs(&self) -> Vec<PgId> {
        let pools = self.osdmap().pools.iter();
        pools.flat_map(|(id, pool)| (0..pool.pg_num).map(|seed| PgId { pool: *id, seed })).collect()
    }

    /// The newest map, also while the monitor is down.
    fn osdmap(&self) -> &OsdMap {
        self.cruelty.maps.last().expect("the monitor has committed a map")
    }

    /// To be called when the monitor may have a new map.
    pub(crate) fn note_osdmap(&mut self) {
        let Some(map) = self.mon.core.as_ref().map(|core| core.osdmap()) else { return };
        if self.opts.cruel && self.cruelty.maps.last().is_none_or(|last| last.epoch < map.epoch) {
            self.cruelty.maps.push(map.clone());
        }
    }

    fn wait(&mut self, time: u64) {
        self.run_until(self.now + time, |_| false);
    }

    fn count(&mut self, what: &'static str) {
        *self.stats.faults.entry(what).or_default() += 1;
    }
}
