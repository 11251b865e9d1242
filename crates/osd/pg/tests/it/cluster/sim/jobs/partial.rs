//! A copy that was away gets only the ranges that it has missed, whenever that is safe.

use super::requests::{set_omap, set_xattr, write};
use super::{COLL, Opts, Sim};
use bytes::Bytes;
use messages::{OpCode, OsdOp};
use objstore::{CommitToken, ObjectStore, StoreStatfs, TxnOp};
use osd_ops::ObjectInfo;
use osd_ops::info::OI_ATTR;
use pg::msg::Push;
use pg::{PgConfig, PgMsg, Planted, state};
use rng::Rng;
use types::{EVersion, SnapId};

const UNIT: u64 = 4096;
const OBJECT_UNITS: u64 = 32;
const PIECE_UNITS: u64 = 4;
/// OSD 0 leads when it returns, and pulls. OSD 2 is pushed to.
const RETURNING: [usize; 2] = [0, 2];

fn truncate(size: u64) -> OsdOp {
    OsdOp::extent_op(OpCode::TRUNCATE, size, 0, Bytes::new())
}

fn zero(offset: u64, len: u64) -> OsdOp {
    OsdOp::extent_op(OpCode::ZERO, offset, len, Bytes::new())
}

fn remove_xattr(name: &str) -> OsdOp {
    OsdOp::xattr_op(OpCode::RMXATTR, name.as_bytes(), &[], (0, 0))
}

fn rollback(snap: u64) -> OsdOp {
    let mut op = OsdOp::new(OpCode::ROLLBACK);
    op.set_snap(SnapId(snap));
    op
}

fn noise(rng: &mut Rng, len: u64) -> Vec<u8> {
    let mut data = vec![0; len as usize];
    rng.fill(&mut data);
    data
}

impl Sim {
    /// Three copies of the object `x`, which has data, an xattr and an omap.
    fn with_object(opts: Opts) -> Sim {
        let mut sim = Sim::empty(Opts { osds: 3, ..opts });
        sim.jobs.set_pacing(|pacing| pacing.max_chunk = PIECE_UNITS * UNIT);

        let data = noise(&mut sim.rng, OBJECT_UNITS * UNIT);
        assert_eq!(sim.run_ops("x", 0, vec![write(0, data), set_xattr("a", 5), set_omap("k", 5)]), 0);
        sim
    }

    fn stop(&mut self, n: usize) {
        self.until("an idle PG", Sim::quiet);
        self.kill(n);

        // A PG without objects is not degraded.
        self.until("an undersized PG", |sim| state::name(sim.bits()).starts_with("active+undersized"));
    }

    fn overwrite(&mut self, units: impl IntoIterator<Item = u64>) {
        for unit in units {
            let data = noise(&mut self.rng, UNIT);
            self.change("x", 0, write(unit * UNIT, data));
        }
    }

    /// Waits until all copies agree, also in their holes.
    fn converge(&mut self) {
        self.until("clean", |sim| sim.pending.osds.iter().all(|osd| osd.up) && sim.quiet());
        self.compare();

        let extents = |n: usize| self.nodes[n].store.extents(COLL, &Sim::object("x"), 0, u64::MAX);
        assert_eq!(extents(0), extents(1));
        assert_eq!(extents(0), extents(2));
    }

    /// Starts the OSD, and returns the units of data that its recovery sends.
    fn recover(&mut self, n: usize) -> u64 {
        self.restart(n);
        self.converge();
        self.pieces().flat_map(|piece| &piece.data).map(|(_, data)| data.len() as u64).sum::<u64>() / UNIT
    }

    fn pieces(&self) -> impl Iterator<Item = &Push> {
        self.sent().filter_map(|msg| if let PgMsg::Push(piece) = msg { Some(piece) } else { None })
    }

    fn data_at(&self, n: usize) -> Bytes {
        self.nodes[n].store.snapshot().read(COLL, &Sim::object("x"), 0, u64::MAX).unwrap()
    }
}

#[test]
fn only_the_changed_units_travel() {
    for (n, miss_every) in [(0, 0), (2, 0), (0, 1), (2, 2)] {
        let mut sim = Sim::with_object(Opts { miss_every, ..Opts::default() });
        sim.stop(n);
        sim.overwrite([3, 20, 3, 31]);
        sim.change("x", 0, write(9 * UNIT + 100, vec![1; 10]));
        sim.change("x", 0, zero(12 * UNIT, 2 * UNIT));
        sim.change("x", 0, remove_xattr("a"));
        sim.change("x", 0, set_xattr("b", 5));

        assert_eq!(sim.recover(n), 4);
        assert_eq!(sim.pieces().count(), 1);
    }
}

#[test]
fn the_primary_counts_the_bytes_that_have_travelled() {
    for n in RETURNING {
        let mut sim = Sim::with_object(Opts::default());
        sim.stop(n);
        sim.overwrite(0..2 * PIECE_UNITS);
        sim.recover(n);

        let sent: u64 = sim.pieces().map(Push::cost_bytes).sum();
        assert!(sent >= 2 * PIECE_UNITS * UNIT);
        assert_eq!(sim.nodes[0].pg.as_ref().unwrap().info().counters.num_bytes_recovered, sent as i64);
    }
}

#[test]
fn truncated_bytes_do_not_return_when_the_object_grows_again() {
    for n in RETURNING {
        let mut sim = Sim::with_object(Opts::default());
        sim.stop(n);
        sim.change("x", 0, truncate(10 * UNIT));
        sim.overwrite([OBJECT_UNITS + 1]);

        assert_eq!(sim.recover(n), 1);
    }
}

#[test]
fn beyond_their_bound_the_nearest_ranges_are_joined() {
    for n in RETURNING {
        let bounds = |config: &mut PgConfig| config.dirty_ranges_max = 2;
        let mut sim = Sim::with_object(Opts { bounds, ..Opts::default() });
        sim.stop(n);
        sim.overwrite([0, 20, 22, 25]);

        assert_eq!(sim.recover(n), 1 + 6);
    }
}

#[test]
fn a_change_without_a_range_makes_the_object_travel_whole() {
    let recreate = |sim: &mut Sim| {
        sim.change("x", 0, OsdOp::new(OpCode::DELETE));
        sim.overwrite(0..OBJECT_UNITS);
    };
    let below_level_5 = |sim: &mut Sim| {
        sim.nodes.iter_mut().for_each(|node| node.store.old_format = true);
        sim.overwrite([7]);
        sim.nodes.iter_mut().for_each(|node| node.store.old_format = false);
    };
    let change_omap = |sim: &mut Sim| sim.change("x", 0, set_omap("l", 5));
    let changes: [fn(&mut Sim); 3] = [recreate, below_level_5, change_omap];

    for (change, n) in changes.into_iter().flat_map(|change| RETURNING.map(|n| (change, n))) {
        let mut sim = Sim::with_object(Opts::default());
        sim.stop(n);
        sim.overwrite([1]);
        change(&mut sim);
        sim.overwrite([2]);

        assert_eq!(sim.recover(n), OBJECT_UNITS);
    }
}

#[test]
fn a_copy_that_is_not_at_the_base_version_gets_the_whole_object() {
    for n in RETURNING {
        let mut sim = Sim::with_object(Opts::default());
        sim.stop(n);
        sim.overwrite([1]);

        // The log of this copy says that it has the last write before its absence, but its disk has lost it.
        let oid = Sim::object("x");
        let store = &mut sim.nodes[n].store;
        let info: ObjectInfo =
            denc::from_bytes(&store.getattr(COLL, &oid, OI_ATTR).unwrap().unwrap()).unwrap();
        let value = ObjectInfo { version: EVersion::new(1, 0), ..info }.to_attr();
        let stale = vec![
            TxnOp::SetAttr { coll: COLL, oid: oid.clone(), name: Bytes::from_static(OI_ATTR), value },
            TxnOp::Write { coll: COLL, oid, off: 5 * UNIT, data: "stale".into() },
        ];
        store.queue(stale.into(), CommitToken(0)).unwrap();
        sim.commit_silently(n);

        assert_eq!(sim.recover(n), 1 + OBJECT_UNITS);
    }
}

#[test]
fn a_copy_without_space_for_a_temporary_clone_gets_the_whole_object() {
    for n in RETURNING {
        let mut sim = Sim::with_object(Opts::default());
        sim.stop(n);
        sim.overwrite(0..=PIECE_UNITS);

        let available = OBJECT_UNITS * UNIT;
        let space = StoreStatfs { total: 2 * available, available, spare: available, ..Default::default() };
        sim.nodes[n].store.space = Some(space);
        assert_eq!(sim.recover(n), PIECE_UNITS + OBJECT_UNITS);
    }
}

#[test]
fn a_crash_between_pieces_leaves_the_old_version_whole() {
    for (n, crashed) in [(0, 0), (0, 1), (2, 2), (2, 0)] {
        let mut sim = Sim::with_object(Opts::default());
        sim.stop(n);
        let old = sim.data_at(n);
        sim.overwrite((0..OBJECT_UNITS).step_by(2));

        sim.restart(n);
        while sim.pieces().count() < 3 {
            sim.turn();
        }
        sim.crash(crashed);
        assert_eq!(sim.data_at(n), old);

        sim.recover(crashed);
        assert!(sim.pieces().all(|piece| piece.partial.is_some()));
    }
}

fn random_op(rng: &mut Rng, snap: u64) -> OsdOp {
    let offset = rng.below(OBJECT_UNITS * UNIT);
    let len = 1 + rng.below(3 * UNIT);
    let name = ["a", "b"][rng.index(2)];

    match rng.below(30) {
        0 => OsdOp::new(OpCode::DELETE),
        1 if snap > 0 => rollback(snap),
        2 => set_omap(name, len as usize % 100),
        3 => OsdOp::write_full(noise(rng, offset).into()),
        4..=5 => set_xattr(name, len as usize % 100),
        6..=7 => remove_xattr(name),
        8..=11 => truncate(offset),
        12..=15 => zero(offset, len),
        16..=17 => OsdOp::extent_op(OpCode::APPEND, 0, len, noise(rng, len).into()),
        _ => write(offset, noise(rng, len)),
    }
}

/// One OSD after another misses some requests, and any may crash during its recovery.
fn random_absences(seed: u64, planted: Option<Planted>) -> Sim {
    let bounds = |config: &mut PgConfig| config.dirty_ranges_max = 3;
    let mut sim = Sim::with_object(Opts { bounds, planted, miss_every: seed % 3, ..Opts::default() });
    sim.rng = Rng::new(seed);
    sim.jobs.set_pacing(|pacing| pacing.max_chunk = 2 * UNIT);

    let mut snap = 0;
    for round in 0..10 {
        let n = round % 3;
        sim.stop(n);
        for _ in 0..sim.rng.range(1, 6) {
            snap += u64::from(sim.rng.chance(100));
            let ops = (0..sim.rng.range(1, 2)).map(|_| random_op(&mut sim.rng, snap)).collect();
            sim.run_ops("x", snap, ops);
        }

        sim.restart(n);
        let sent = sim.pieces().count();
        if sim.rng.chance(400) {
            sim.until("a piece", |sim| sim.pieces().count() > sent || sim.quiet());
            (0..sim.rng.below(10)).for_each(|_| sim.step());

            let crashed = sim.rng.index(3);
            sim.crash(crashed);
            sim.restart(crashed);
        }
        sim.converge();
    }

    sim
}

#[test]
fn copies_agree_after_any_requests_that_they_have_missed() {
    for seed in testkit::seeds(0..6) {
        let sim = random_absences(seed, None);
        assert!(sim.pieces().any(|piece| piece.partial.is_some() && piece.last), "seed {seed}");
    }
}

#[test]
fn forgotten_ranges_are_found() {
    for bug in [Planted::RangesForgetTruncation, Planted::RangesOfNewestEntry] {
        let fails = |seed| std::panic::catch_unwind(|| drop(random_absences(seed, Some(bug)))).is_err();
        assert!((0..6).any(fails), "{bug:?}");
    }
}
