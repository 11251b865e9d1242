//! Runs in which an OSD limps until it is healed, on the hosts of [`crate::outages`].
//!
//! First comes a slowness for which nobody may be blamed, and then a limp. That OSD must be found, and no
//! other. It goes out exactly if its copies can be spared and have another place, and then it acts in no PG
//! until a second one fails. In the end it has the operator's weight and affinity again.

use crate::clock::{MS, SEC};
use crate::cruel::Presence;
use crate::event::Ev;
use crate::limp_timers::Timers;
use crate::world::World;
use rng::Rng;
use std::ops::Range;
use types::osdmap::OsdMap;
use types::{OsdId, PgId};

/// The time that peering, reports and the monitor's ticks may add to a timer.
const SLACK: u64 = 60 * SEC;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Limp {
    Writes,
    Reads,
    /// The process runs for 50 ms of each second.
    Stutter,
}

/// What is slow, and must not be blamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decoy {
    HardDisk,
    WholeHost,
    WholeCluster,
    Moment,
}

/// What else happens during a limp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Twist {
    None,
    Noout,
    MonitorRestarts,
    SecondFailure,
    OperatorMarksIn,
}

fn id(osd: usize) -> OsdId {
    OsdId(osd as i32)
}

fn acts_somewhere(map: &OsdMap, osd: usize) -> bool {
    let mut pgs =
        map.pools.iter().flat_map(|(id, pool)| (0..pool.pg_num).map(|seed| PgId { pool: *id, seed }));
    pgs.any(|pg| map.pg_to_up_acting_osds(pg).is_some_and(|placed| placed.acting.contains(&id(osd))))
}

impl World {
    pub(crate) fn suffer_limp(&mut self) {
        let mut rng = Rng::stream(self.seed, 80);
        let timers = Timers::of(self.seed);
        self.osds.iter().for_each(|osd| osd.dev.set_hit_rate(0));

        let osd = rng.below(self.osds.len() as u64) as usize;
        let decoy = *rng.pick(&[Decoy::HardDisk, Decoy::WholeHost, Decoy::WholeCluster, Decoy::Moment]);
        self.suffer_decoy(decoy, osd, *rng.pick(&[Limp::Writes, Limp::Stutter]), &timers);

        self.command(format!(r#"{{"prefix":"osd reweight","id":{osd},"weight":0.9375}}"#));
        self.command(format!(r#"{{"prefix":"osd primary-affinity","id":{osd},"weight":0.875}}"#));
        self.rest();

        let limp = *rng.pick(&[Limp::Writes, Limp::Writes, Limp::Stutter, Limp::Stutter, Limp::Reads]);
        let twists =
            [Twist::None, Twist::Noout, Twist::MonitorRestarts, Twist::SecondFailure, Twist::OperatorMarksIn];
        self.limp_and_recover(osd, limp, *rng.pick(&twists), &timers);
    }

    /// The OSDs that the monitor has found to limp, now or earlier.
    pub(crate) fn blamed_osds(&self) -> Vec<usize> {
        (0..self.osds.len()).filter(|osd| self.mon.disk.contains_key(&format!("osd/limping/{osd}"))).collect()
    }

    fn suffer_decoy(&mut self, decoy: Decoy, osd: usize, limp: Limp, timers: &Timers) {
        let host = self.osds_of_host(self.host_of(osd));
        let (osds, limp, lasts) = match decoy {
            Decoy::HardDisk => (osd..osd + 1, Limp::Writes, 2 * timers.grace),
            Decoy::WholeHost if host.len() > 1 => (host, limp, 2 * timers.grace),
            Decoy::WholeHost | Decoy::WholeCluster => (0..self.osds.len(), Limp::Writes, 2 * timers.grace),
            Decoy::Moment => (osd..osd + 1, limp, timers.grace / 5),
        };

        let class = |verb: &str| {
            format!(r#"{{"prefix":"osd crush {verb}-device-class","class":"hdd","ids":["{osd}"]}}"#)
        };
        if decoy == Decoy::HardDisk {
            self.command(class("set"));
        }

        self.trace.line(self.now, || format!("FAULT {decoy:?}: {limp:?} of the OSDs {osds:?}"));
        self.limp_until(osds, limp, lasts, |_| false);
        self.rest();
        if !self.blamed_osds().is_empty() {
            self.fail(format!("{decoy:?}: the OSDs {:?} are blamed", self.blamed_osds()));
        }

        if decoy == Decoy::HardDisk {
            self.command(format!(r#"{{"prefix":"osd crush rm-device-class","ids":["{osd}"]}}"#));
        }
    }

    fn limp_and_recover(&mut self, osd: usize, limp: Limp, twist: Twist, timers: &Timers) {
        let before = self.monitors_map().clone();
        let may_go = self.can_do_without_one() && twist != Twist::Noout;
        if twist == Twist::Noout {
            self.command(r#"{"prefix":"osd set","key":"noout"}"#.to_owned());
        }

        self.trace.line(self.now, || format!("FAULT limp: {limp:?} of osd.{osd}, with {twist:?}"));
        let is_dealt_with = |w: &mut World| {
            let map = w.monitors_map();
            map.primary_affinity(id(osd)) == 0 && (map.is_out(id(osd)) || !may_go)
        };
        if !self.limp_until(osd..osd + 1, limp, 4 * timers.grace + SLACK, is_dealt_with) {
            return self.fail(format!("{limp:?}: osd.{osd} is not dealt with\n{}", self.describe()));
        }
        *self.stats.faults.entry(if may_go { "limp, taken out" } else { "limp, left in" }).or_default() += 1;

        self.go_on_limping(osd, limp, twist, may_go, timers);

        self.trace.line(self.now, || "HEAL the limp".to_owned());

        let values = |map: &OsdMap| (map.weight_of(id(osd)), map.primary_affinity(id(osd)));
        let is_back = |w: &mut World| values(w.monitors_map()) == values(&before);
        if !self.run_until(self.now + timers.probation + SLACK, is_back) {
            self.fail(format!(
                "osd.{osd} has {:?} in place of {:?}",
                values(self.monitors_map()),
                values(&before)
            ));
        }
        if self.blamed_osds() != [osd] {
            self.fail(format!("osd.{osd} has limped, and the OSDs {:?} are blamed", self.blamed_osds()));
        }
    }

    /// The limp outlasts the probation, and nothing flaps.
    fn go_on_limping(&mut self, osd: usize, limp: Limp, twist: Twist, is_out: bool, timers: &Timers) {
        match twist {
            Twist::None | Twist::Noout => {}
            Twist::MonitorRestarts => {
                self.crash_mon();
                self.after(SEC, Ev::MonStart);
            }
            Twist::SecondFailure => return self.lose_second_osd(osd, limp),
            Twist::OperatorMarksIn => self.command(format!(r#"{{"prefix":"osd in","ids":["{osd}"]}}"#)),
        }

        let is_pardoned = twist == Twist::OperatorMarksIn;
        let is_amiss = |w: &mut World| {
            let map = w.monitors_map();
            let is_demoted = map.primary_affinity(id(osd)) == 0;
            let must_be_out = is_out && !is_pardoned;
            is_demoted == is_pardoned
                || map.is_out(id(osd)) != must_be_out
                || (must_be_out && acts_somewhere(map, osd))
        };

        if self.limp_until(osd..osd + 1, limp, timers.probation + timers.grace, is_amiss) {
            self.fail(format!(
                "{twist:?}: osd.{osd} still limps, and is not left as it was\n{}",
                self.describe()
            ));
        }
    }

    /// An OSD of another host dies. The one that limps must come back to serve in its place.
    fn lose_second_osd(&mut self, osd: usize, limp: Limp) {
        let other = (osd + self.outages.osds_per_host) % self.osds.len();
        self.crash_osd(other, false);

        let is_up_instead =
            |w: &mut World| w.monitors_map().is_up(id(osd)) && !w.monitors_map().is_up(id(other));
        if !self.limp_until(osd..osd + 1, limp, 8 * SEC, is_up_instead) {
            self.fail(format!("osd.{other} has failed, and osd.{osd} stays down\n{}", self.describe()));
        }

        self.limp_until(osd..osd + 1, limp, 10 * SEC, |_| false);
        self.start_osd(other);
    }

    /// True if each PG keeps `min_size` and a spare copy without one OSD, and has another place for its copy.
    fn can_do_without_one(&self) -> bool {
        let needed = self.redundancy.profile.map_or(1, |profile| profile.k);
        let left = self.redundancy.size - 1;
        let has_place = self.outages.spare_hosts > 0 || self.outages.osds_per_host > 1;
        left > needed && left >= self.redundancy.min_size && has_place
    }

    /// Lets OSDs limp for at most `lasts`. True if that ends earlier, since `holds` is true.
    fn limp_until(
        &mut self,
        osds: Range<usize>,
        limp: Limp,
        lasts: u64,
        mut holds: impl FnMut(&mut World) -> bool,
    ) -> bool {
        for osd in &mut self.osds[osds.clone()] {
            osd.sync_delay = if limp == Limp::Writes { 200 * MS } else { 0 };
            osd.read_delay = if limp == Limp::Reads { 400 * MS } else { 0 };
        }

        let end = self.now + lasts;
        let mut has_held = false;
        while self.now < end && !has_held && self.violation.is_none() {
            if limp == Limp::Stutter {
                self.osds[osds.clone()].iter_mut().for_each(|osd| osd.presence = Presence::Hung);
            }
            self.run_until(self.now + 950 * MS, |_| false);

            osds.clone().for_each(|osd| self.end_absence(osd));
            self.run_until(self.now + 50 * MS, |_| false);
            has_held = self.mon.core().is_some() && holds(self);
        }

        for osd in &mut self.osds[osds] {
            osd.sync_delay = 0;
            osd.read_delay = 0;
        }
        has_held
    }

    /// Waits until the cluster is well.
    fn rest(&mut self) {
        self.work.paused = true;
        self.settle();
        self.work.paused = false;
    }
}
