//! Scrubs in the simulation: their options, and the check of what they report. A scrub may find rot that the
//! run has caused, and nothing else.

use crate::clock::SEC;
use crate::world::World;
use pg::{ScrubConfig, state};
use rng::Rng;

/// How long the last repair of all PGs may take, beside the drawn `osd_scrub_sleep`.
const REPAIRING: u64 = 120 * SEC;

/// The OSDs' options. In a third of the runs, PGs are scrubbed every few seconds.
pub fn config(seed: u64) -> ScrubConfig {
    let mut rng = Rng::stream(seed, 30);
    ScrubConfig {
        min_interval: *rng.pick(&[6.0, 86_400.0, 86_400.0]),
        deep_randomize_ratio: 0.5,
        during_recovery: rng.chance(500),
        max_scrubs: rng.range(1, 2),
        chunk_min: 1,
        chunk_max: *rng.pick(&[1, 3, 25]),
        max_preemptions: *rng.pick(&[0, 1, 5]),
        stride: *rng.pick(&[16 << 10, 512 << 10]),
        keys: *rng.pick(&[2, 1024]),
        sleep: *rng.pick(&[0.0, 0.05]),
        ..ScrubConfig::default()
    }
}

impl World {
    /// Judges a line of an OSD's log.
    pub(crate) fn check_scrub_line(&mut self, osd: usize, line: &str) {
        self.stats.scrubs += u64::from(line.ends_with("scrub ok"));
        self.stats.repairs += u64::from(line.ends_with(" : repaired"));
        let is_finding =
            line.contains(" soid ") || line.contains("stat mismatch") || line.contains("lacks its shard");
        if is_finding && !self.rot.explains(line) && !self.has_forfeits() {
            self.fail(format!("osd.{osd} reports damage that nobody has done: {line}"));
        }
    }

    /// The operator has all PGs repaired. None may be inconsistent afterwards.
    pub(crate) fn repair_all(&mut self) {
        let began = self.utime();
        let leaders = |w: &World| -> Vec<(types::SpgId, bool, u64)> {
            let pgs = w.osds.iter().flat_map(|osd| &osd.run).flat_map(|run| run.core.pgs());
            let facts = |pg: &pg::Pg| (pg.pgid(), pg.scrub_record().deep_stamp > began, pg.state_bits());
            pgs.filter(|pg| pg.is_primary()).map(facts).collect()
        };

        let is_done = |w: &mut World| {
            leaders(w).iter().all(|(_, scrubbed, bits)| *scrubbed && bits & state::INCONSISTENT == 0)
        };

        // At each OSD, a PG may have to wait for a whole scrub of a burst's objects.
        let config = config(self.seed);
        let chunks = self.burst_objects() as u64 / config.chunk_max * self.osds.len() as u64;
        let deadline = self.now + REPAIRING + chunks * (config.sleep * SEC as f64) as u64;

        // A monitor that has just restarted may not reach an OSD, so the operator repeats the command.
        while self.now < deadline && self.violation.is_none() {
            self.command(r#"{"prefix":"osd repair","who":"all"}"#.to_owned());
            if self.run_until(self.now + 20 * SEC, is_done) {
                return;
            }
        }

        let states: Vec<_> =
            leaders(self).iter().map(|(pg, done, s)| (*pg, *done, state::name(*s))).collect();
        self.fail(format!("not all PGs are scrubbed and consistent after a repair: {states:?}"));
    }
}
