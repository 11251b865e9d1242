//! Snap trimming: its cost for a backlog, and what it does with damage.

use super::requests::write;
use super::{COLL, Opts, Sim};
use objstore::{CommitToken, ObjectStore, Transaction, TxnOp};
use osd_ops::snap::SnapMapper;
use pg::PgMsg;
use types::{HObject, SnapId};

impl Sim {
    fn purged(&self, n: usize) -> usize {
        self.nodes[n].pg.as_ref().unwrap().info().purged_snaps.len()
    }

    /// Changes the primary's store behind the back of its PG.
    fn tamper(&mut self, ops: Vec<TxnOp>) {
        self.until("an idle PG", Sim::quiet);
        self.nodes[0].store.queue(Transaction::from(ops), CommitToken(0)).unwrap();
        self.commit_silently(0);
    }

    fn with_clone(opts: Opts) -> (Sim, HObject) {
        let mut sim = Sim::empty(opts);
        sim.change("x", 0, write(0, vec![1; 8]));
        sim.change("x", 1, write(0, vec![2; 8]));
        (sim, Sim::object("x").at(SnapId(1)))
    }
}

#[test]
fn a_backlog_is_stored_and_shared_in_batches() {
    const BACKLOG: usize = 600;
    let mut sim = Sim::empty(Opts::default());
    sim.pending.removed.extend((1..=BACKLOG as u64).map(|n| SnapId(2 * n)));

    sim.until("the purge", |sim| {
        assert!(sim.nodes[0].store.queue.len() <= 1, "a batch waits for the commit of the one before");
        sim.purged(1) == BACKLOG
    });

    let shares = sim.sent().filter(|msg| matches!(msg, PgMsg::Share(_))).count();
    assert!(shares <= 10, "{shares} shares");
    sim.finish();
}

#[test]
fn index_entries_without_clones_hide_no_clone() {
    let (mut sim, clone) = Sim::with_clone(Opts::default());
    let mut ops = Vec::new();
    for n in 0..40 {
        let absent = HObject { name: format!("absent{n}").into(), hash: 0, ..clone.clone() };
        SnapMapper::new(COLL).add(&sim.nodes[0].store, &absent, &[SnapId(1)], &mut ops);
    }
    sim.tamper(ops);

    sim.pending.removed.insert(SnapId(1));
    sim.until("the purge", |sim| sim.purged(0) == 1);
    assert!(sim.nodes[0].store.stat(COLL, &clone).is_err());
}

#[test]
fn a_snapshot_whose_clone_cannot_be_trimmed_is_not_purged_and_holds_up_no_other() {
    let (mut sim, clone) = Sim::with_clone(Opts { corrupt: true, ..Opts::default() });
    let name = bytes::Bytes::from_static(osd_ops::info::SS_ATTR);
    let snap_set = sim.nodes[0].store.getattr(COLL, &clone.head(), &name).unwrap().unwrap();
    let set = |value| vec![TxnOp::SetAttr { coll: COLL, oid: clone.head(), name: name.clone(), value }];
    sim.tamper(set("garbage".into()));

    sim.pending.removed.extend([SnapId(1), SnapId(2)]);
    sim.until("a purge", |sim| sim.purged(0) > 0);
    assert_eq!(sim.purged(0), 1);
    assert_eq!(pg::state::name(sim.bits()), "active+clean+snaptrim_error");

    sim.tamper(set(snap_set));
    sim.now += 600_000;
    sim.until("the next try", |sim| sim.purged(0) == 2);
    assert!(sim.nodes[0].store.stat(COLL, &clone).is_err());
    sim.until_state("active+clean");
}

#[test]
fn a_snapshot_is_not_purged_while_only_the_replicas_have_its_clone() {
    let (mut sim, clone) = Sim::with_clone(Opts { corrupt: true, ..Opts::default() });
    sim.tamper(vec![TxnOp::Remove { coll: COLL, oid: clone }]);

    sim.pending.removed.extend([SnapId(1), SnapId(2)]);
    sim.until("a purge", |sim| sim.purged(0) > 0);
    assert_eq!(sim.purged(0), 1);
    assert_eq!(pg::state::name(sim.bits()), "active+clean+snaptrim_error");
}

#[test]
fn recovery_does_not_spread_a_gap_in_the_index_of_clones() {
    let (mut sim, clone) = Sim::with_clone(Opts::default());
    let mapper = SnapMapper::new(COLL);
    let mut ops = Vec::new();
    mapper.set(&sim.nodes[0].store, &clone, &[], &mut ops).unwrap();
    sim.tamper(ops);

    sim.replace_disk(2);
    sim.finish();
    assert_eq!(mapper.snaps_of(&sim.nodes[2].store, &clone), Ok(Some(vec![SnapId(1)])));
}
