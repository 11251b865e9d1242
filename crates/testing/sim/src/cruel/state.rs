//! What a cruel run has drawn, and what it remembers.

use super::Bounds;
use crate::model::Template;
use levels::StorageLevel;
use objstore::CommitToken;
use pg::Pg;
use rng::Rng;
use std::collections::BTreeSet;
use std::rc::Rc;
use types::osdmap::OsdMap;
use types::{Epoch, PgId, PoolId, SpgId};

/// One step of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Crash,
    Stop,
    Hang,
    Falter,
    Return,
    ReturnFull,
    Blackout,
    RackFails,
    DiskDies,
    DiskForgets,
    DiskGoesBack,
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
    GiveUpUnreachable,
    Reweight,
    Size,
    MinSize,
    Rule,
    Flag,
    Repeer,
    StopIfOk,
    DestroyIfSafe,
    ForeignDisk,
    SwappedDisk,
    RunTwice,
    MonitorGoesBack,
}

/// Each step with its name in the summary, and with its weight in the runs that have it.
const STEPS: [(Step, &str, u64); 35] = [
    (Step::Crash, "osd crashed for long", 8),
    (Step::Stop, "osd stopped for long", 6),
    (Step::Hang, "osd hung", 5),
    (Step::Falter, "osd hung briefly", 3),
    (Step::Return, "osd returned", 14),
    (Step::ReturnFull, "osd returned to a full disk", 3),
    (Step::Blackout, "blackout", 4),
    (Step::RackFails, "all acting osds failed", 6),
    (Step::DiskDies, "disk died", 4),
    (Step::DiskForgets, "disk forgot writes", 2),
    (Step::DiskGoesBack, "disk went back", 4),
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
    (Step::GiveUpUnreachable, "osd given up while cut off", 2),
    (Step::Reweight, "reweight", 3),
    (Step::Size, "size changed", 2),
    (Step::MinSize, "min_size changed", 2),
    (Step::Rule, "rule changed", 2),
    (Step::Flag, "flag of recovery changed", 3),
    (Step::Repeer, "pg repeer", 1),
    (Step::StopIfOk, "stopped by advice", 3),
    (Step::DestroyIfSafe, "destroyed by advice", 2),
    (Step::ForeignDisk, "disk of another cluster", 1),
    (Step::SwappedDisk, "disk of another osd", 1),
    (Step::RunTwice, "osd ran twice", 2),
    (Step::MonitorGoesBack, "monitor's store went back", 2),
];

/// The hashes of a PG whose last current copy was destroyed.
pub(super) struct Forfeit {
    pub(super) pg: PgId,
    pub(super) map: OsdMap,
}

/// The second process of an OSD. Its node lies behind all others, and exists only during its step.
pub(crate) struct OsdClone {
    pub node: usize,
    pub original: usize,
    /// The node's last incarnation.
    pub inc: u32,
}

/// The state of a cruel run.
pub struct Cruelty {
    pub(super) rng: Rng,
    pub(crate) bounds: Bounds,
    /// The steps that this run draws from, each as often as its weight.
    pub(super) steps: Vec<(Step, &'static str)>,
    /// Disks may die although they have the last current copy.
    pub(super) has_disasters: bool,
    /// So often in 1000 the operator takes an OSD out that fails or is to stop.
    pub(super) out_permille: u64,
    /// With so many OSDs absent, mostly one returns before the next leaves. So PGs get clean in between.
    pub(super) absent_max: usize,
    /// The OSD that has been absent longest mostly returns when no current copy runs: the worst time.
    pub(super) has_sleeper: bool,
    pub(super) forfeits: Vec<Forfeit>,
    /// Every map so far, whatever the monitor has trimmed.
    pub(super) maps: Vec<OsdMap>,
    /// The monitor has trimmed the maps before this one.
    pub(super) oldest_kept: Epoch,
    /// The copies that each OSD had when its last process ended.
    pub(super) stored_copies: Vec<Vec<CopyFacts>>,
    /// The OSDs that are away or hang, the longest absent first.
    pub(super) absent: Vec<usize>,
    /// The objects beside those of the workload.
    pub(super) extra_objects: BTreeSet<(PoolId, String)>,
    /// The blocks of the image that were overwritten.
    pub(super) image_writes: usize,
    /// The objects of which no copy has rotted yet.
    pub(super) sound_objects: Vec<(PoolId, String)>,
    pub(crate) clone: OsdClone,
    /// The monitor runs on an old copy of its store, so it and the OSDs may refuse to go on.
    pub(crate) has_old_monitor: bool,
    /// What clients copy from.
    pub(super) template: Option<Rc<Template>>,
}

/// What counts of one copy.
#[derive(Clone, Debug)]
pub(super) struct CopyFacts {
    pub pgid: SpgId,
    /// The pool's number of PGs, as the copy knows it.
    pub pg_num: u32,
    /// Its last activation.
    pub activated: Epoch,
    /// It durably has each object that its log names.
    pub is_whole: bool,
}

impl CopyFacts {
    pub fn of(pg: &Pg) -> CopyFacts {
        let is_durable = !pg.has_pending(CommitToken(u64::MAX));
        let has_all_changes = !pg.info().is_incomplete() && !pg.info().is_outdated;
        CopyFacts {
            pgid: pg.pgid(),
            pg_num: pg.pg_num().unwrap_or(0),
            activated: pg.info().last_epoch_started,
            is_whole: is_durable && has_all_changes && pg.missing().is_empty(),
        }
    }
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
            oldest_kept: Epoch(0),
            stored_copies: vec![Vec::new(); osds],
            absent: Vec::new(),
            extra_objects: BTreeSet::new(),
            image_writes: 0,
            sound_objects: Vec::new(),
            clone: OsdClone { node: osds, original: 0, inc: 0 },
            has_old_monitor: false,
            template: None,
            rng,
        }
    }

    pub(crate) fn has_image(&self) -> bool {
        self.draws(Step::Snapshot)
    }

    pub(super) fn draws(&self, step: Step) -> bool {
        self.steps.iter().any(|(drawn, _)| *drawn == step)
    }
}
