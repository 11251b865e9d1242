//! The cruel runs: faults that last, an operator who acts meanwhile, and small bounds. Each step is drawn at
//! random, and none is written for a known bug.
//!
//! - *Safety:* the oracle judges every answer. A disk is destroyed or declared lost only while other disks
//!   have all its data ([`copies`]), or when the cluster advises it. Only a run with a disaster goes further.
//!   It gives up the objects of the PGs that it hits, and its operator applies the [`remedies`].
//! - *Liveness:* now and then the passing faults end, while the lasting ones stay. Each PG with enough
//!   current copies must then serve ([`liveness`]).

mod absences;
mod bounds;
mod copies;
mod damage;
mod identities;
mod liveness;
mod load;
mod maps;
mod old_disks;
mod operator;
mod presence;
mod remedies;
mod space;
mod state;

pub(crate) use bounds::Bounds;
pub use presence::Presence;
pub use state::Cruelty;

use crate::clock::{MS, SEC};
use crate::world::World;
use state::Step;
use types::PgId;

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
            self.maybe_strike_monitors();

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

        if self.cruelty.has_disasters && !self.resizer.enabled {
            self.lose_last_writes();
        }

        self.check_liveness();
        self.restore_cluster();

        // This step needs a cluster that is well, and seldom finds one before.
        if self.cruelty.draws(Step::DiskForgets) && self.disk_forgets(osd) {
            self.count("disk forgot writes");
        }
    }

    /// The last step of a run: a pool is deleted, and no OSD may keep a copy of its PGs.
    pub(crate) fn delete_pool(&mut self) {
        let pool = self.work.pools[0];
        self.command(
            r#"{"prefix":"osd pool rm","pool":"p0","pool2":"p0","yes_i_really_really_mean_it":true}"#
                .to_owned(),
        );

        let is_gone = |w: &mut World| {
            let running = w.osds.iter().flat_map(|osd| &osd.run);
            running.flat_map(|run| pg::stored_pgs(&run.store)).all(|pgid| pgid.pg.pool != pool)
        };
        if !self.run_until(self.now + 600 * SEC, is_gone) {
            self.fail("an OSD keeps a copy of a deleted pool".to_owned());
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
            Step::ReturnFull => self.return_to_full_disk(),
            Step::Blackout => self.blackout(),
            Step::RackFails => self.rack_fails(),
            Step::DiskDies => self.disk_dies(osd),
            Step::DiskForgets => self.disk_forgets(osd),
            Step::DiskGoesBack => self.disk_goes_back(osd),
            Step::AllCopiesRot => self.rot_all_acting_copies(),
            Step::ForeignDisk => self.start_on_foreign_disk(osd),
            Step::SwappedDisk => self.start_on_swapped_disk(osd),
            Step::RunTwice => self.run_twice(osd),
            Step::MonitorGoesBack => self.monitor_goes_back(),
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
            Step::GiveUpUnreachable => self.give_up_unreachable(osd),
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

    fn wait(&mut self, time: u64) {
        self.run_until(self.now + time, |_| false);
    }

    fn count(&mut self, what: &'static str) {
        *self.stats.faults.entry(what).or_default() += 1;
    }
}
