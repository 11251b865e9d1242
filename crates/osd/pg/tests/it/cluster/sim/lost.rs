//! Lost objects and lost PGs. Each scenario runs under many orders of messages, commits and maps.

use super::*;
use objstore::Transaction;
use pg::lost::{LostError, LostMode};
use pg::offline::{ExportError, ExportReader, Import, Record, StoredPg, export, is_partial_import};

const SEEDS: u64 = 12;
const ENOENT: i32 = -2;

impl Sim {
    /// Two copies, of which one serves, on OSDs 0 and 1 of four.
    fn pair(seed: u64, log_max: usize, planted: Option<Planted>) -> Sim {
        let mut sim =
            Sim::new(seed, Opts { size: 2, min_size: 1, corrupt: true, log_max, planted, ..Opts::default() });
        sim.create_anew(0);
        sim.run_until("clean", Sim::quiet);
        sim
    }

    fn unfound_names(&self) -> Vec<String> {
        let mut names: Vec<String> =
            self.primary().unfound().map(|(oid, _)| String::from_utf8_lossy(&oid.name).into()).collect();
        names.sort();
        names
    }

    fn mark(&mut self, mode: LostMode) -> Result<usize, LostError> {
        self.event(self.leader(), PgEvent::MarkUnfoundLost(mode));
        self.run_until("marked", |sim| sim.primary().marked_lost().is_some());
        self.primary().marked_lost().unwrap()
    }

    /// osd.0 writes alone. osd.1 learns of that from its log, and osd.0 dies before it has sent the objects.
    fn lose_writes(&mut self, writes: impl Fn(&mut Sim)) {
        self.place_on(&[0, 1]);
        self.kill(1);
        self.come_to_rest();

        writes(self);
        self.pending.flags.insert("norecover");
        self.restart(1);
        self.come_to_rest();
        self.kill(0);
        self.pending.flags.remove("norecover");
        self.come_to_rest();
    }
}

/// `changed` has an older version and a lost clone, `made` has none, and `cloned` has an older clone, too.
fn lost_writes(seed: u64, planted: Option<Planted>, mode: LostMode) {
    let mut sim = Sim::pair(seed, 500, planted);
    sim.write_many(3);
    sim.put("cloned", "first");
    let early = sim.snapshot();
    sim.put("cloned", "second");
    sim.put("changed", "old");
    let late = sim.snapshot();
    sim.lose_writes(|sim| ["changed", "made", "cloned"].iter().for_each(|name| sim.put(name, "lost")));
    // The new member may lead: then the older versions are at a replica.
    sim.place_on(if seed.is_multiple_of(2) { &[1, 2, 0] } else { &[2, 1, 0] });
    sim.come_to_rest();
    assert_eq!(sim.unfound_names(), ["changed", "changed", "cloned", "cloned", "made"]);
    assert_eq!(sim.mark(mode), Err(LostError::NotProbed(5)), "osd.0 may come back");
    sim.declare_lost(0);

    sim.request(Sim::object("made"), OsdOp::read(0, 0), op_flags::READ);
    sim.come_to_rest();
    assert!(sim.replies.is_empty(), "an unfound object is not absent");
    if seed.is_multiple_of(3) {
        // The primary crashes at some step of it.
        let leader = sim.leader();
        sim.event(leader, PgEvent::MarkUnfoundLost(mode));
        (0..sim.rng.below(60)).for_each(|_| sim.turn());
        sim.crash(leader);
        sim.restart(leader);
        sim.replies.clear();
        sim.come_to_rest();
        sim.mark(mode).unwrap();
    } else {
        assert_eq!(sim.mark(mode), Ok(5));
        assert_eq!(sim.reply(), Err(ENOENT));
    }
    sim.run_until("clean", |sim| sim.is_clean());
    let check = |sim: &mut Sim| {
        let older = |text: &str| if mode == LostMode::Revert { Ok(text.to_owned()) } else { Err(ENOENT) };
        assert_eq!(sim.read("made"), Err(ENOENT));
        assert_eq!((sim.read("changed"), sim.read_at("changed", late)), (older("old"), older("old")));
        assert_eq!((sim.read("cloned"), sim.read_at("cloned", late)), (older("second"), older("second")));
        assert_eq!(sim.read_at("cloned", early), Ok("first".to_owned()));
        sim.check_many(3);
    };
    check(&mut sim);
    assert_eq!(sim.mark(mode), Ok(0));
    // The lost OSD returns after all, and leads.
    sim.place_on(if seed % 4 < 2 { &[0, 1, 2] } else { &[1, 2, 0] });
    sim.reunite();
    check(&mut sim);

    // What is left of the family is trimmed like any other.
    sim.pending.removed.extend([early, late]);
    sim.reunite();
    assert!(contents(&sim.nodes[1].store).keys().all(HObject::is_head));
}

#[test]
fn lost_writes_are_reverted_or_deleted_with_their_clones() {
    for seed in 0..SEEDS {
        lost_writes(seed, None, LostMode::Revert);
        lost_writes(seed, None, LostMode::Delete);
    }
}

#[test]
fn a_primary_without_space_for_the_older_version_gives_nothing_up() {
    for seed in 0..SEEDS {
        let mut sim = Sim::pair(seed, 500, None);
        sim.put("changed", "old");
        sim.lose_writes(|sim| sim.put("changed", "lost"));
        sim.place_on(&[2, 1, 0]);
        sim.declare_lost(0);
        sim.come_to_rest();

        sim.nodes[2].store.space = Some(objstore::StoreStatfs { total: 1 << 40, ..Default::default() });
        assert_eq!(sim.mark(LostMode::Revert), Err(LostError::NoSpace));
        assert_eq!(sim.unfound_names(), ["changed"]);

        sim.nodes[2].store.space = None;
        sim.now += 60_000;
        assert_eq!(sim.mark(LostMode::Revert), Ok(1));
        assert_eq!(sim.read("changed"), Ok("old".to_owned()));
    }
}

#[test]
fn an_osd_that_returns_brings_the_unfound_objects_back() {
    for seed in 0..SEEDS {
        let mut sim = Sim::pair(seed, 500, None);
        sim.lose_writes(|sim| sim.put("late", "found"));
        assert_eq!(sim.unfound_names(), ["late"]);
        sim.place_on(&[1, 2, 0]);
        sim.reunite();
        assert_eq!(sim.read("late"), Ok("found".to_owned()));
    }
}

#[test]
fn a_damaged_last_copy_costs_one_object_and_the_others_get_their_copies() {
    for seed in 0..SEEDS {
        // A short log makes it a backfill.
        let mut sim = Sim::pair(seed, if seed.is_multiple_of(2) { 8 } else { 500 }, None);
        sim.put("victim", "old");
        let snap = sim.snapshot();
        sim.put("victim", "new");
        sim.write_many(30);
        let clone_rots = seed % 4 < 2;
        sim.nodes[0].store.bad.insert(Sim::object("victim").at(if clone_rots { snap } else { SnapId::HEAD }));
        sim.kill(1);
        sim.come_to_rest();
        assert_eq!(sim.unfound_names(), ["victim"]);
        let copied = contents(&sim.nodes[2].store);
        assert_eq!(copied.keys().filter(|oid| oid.name != "victim").count(), 30, "{}", sim.dump());

        assert_eq!(sim.primary().placement().acting.len(), 2);

        sim.declare_lost(1);
        assert_eq!(sim.mark(if seed.is_multiple_of(3) { LostMode::Revert } else { LostMode::Delete }), Ok(1));
        sim.reunite();
        let left = (sim.read("victim"), sim.read_at("victim", snap));
        assert_eq!(
            left,
            if clone_rots { (Ok("new".into()), Err(ENOENT)) } else { (Err(ENOENT), Ok("old".into())) }
        );
        sim.check_many(30);
    }
}

fn created_anew(seed: u64, planted: Option<Planted>) {
    let mut sim = Sim::pair(seed, if seed.is_multiple_of(2) { 8 } else { 500 }, planted);
    sim.put("old", "gone");
    sim.write_many(20);
    let former = contents(&sim.nodes[0].store);
    sim.kill(0);
    sim.kill(1);
    sim.come_to_rest();
    sim.create_anew(2);
    sim.run_until("clean", |sim| sim.is_clean());

    let written = [0, 2, 20][seed as usize % 3];
    sim.write_many(written);
    sim.place_on(if seed % 4 < 2 { &[0, 1, 2, 3] } else { &[2, 0, 1, 3] });
    sim.reunite();
    assert_eq!(sim.read("old"), Err(ENOENT));
    sim.check_many(written);
    assert_eq!(contents(&sim.nodes[0].store).len(), written);

    // osd.0 has been backfilled. So has osd.1, or it has been removed as a stray.
    for n in [0, 1] {
        assert_eq!(kept_contents(&sim.nodes[n].store), former);
    }
}

/// The objects that an export of the store's one kept copy brings.
fn kept_contents(store: &CrashStore) -> BTreeMap<HObject, Contents> {
    let [name] = kept::copies(store)[..] else { panic!("not one kept copy") };
    let pg = StoredPg::load(store, name).unwrap();
    let header = pg.header(store, Default::default(), OsdId(0), 1);
    let mut file = Vec::new();
    export(store, &pg, &header, false, &mut file, &mut |_| {}).unwrap();

    let mut twin = CrashStore::default();
    import(&mut twin, &file);
    contents(&twin)
}

#[test]
fn an_old_copy_that_returns_is_kept_and_does_not_harm_a_pg_that_was_created_anew() {
    (0..SEEDS).for_each(|seed| created_anew(seed, None));
}

#[test]
fn planted_bugs_about_losses_are_seen() {
    let is_found = |scenario: &dyn Fn(u64)| {
        (0..SEEDS)
            .any(|seed| std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| scenario(seed))).is_err())
    };
    for bug in [Planted::LostWithoutProbing, Planted::MemberIgnoresLost] {
        assert!(is_found(&|seed| lost_writes(seed, Some(bug), LostMode::Delete)), "{bug:?}");
    }
    assert!(is_found(&|seed| created_anew(seed, Some(Planted::KeepOldIncarnation))));
}

// ---- export and import ------------------------------------------------------------------------------------

fn exported(store: &CrashStore, skip_damaged: bool) -> Result<Vec<u8>, ExportError> {
    let pg = StoredPg::load(store, PGID).unwrap();
    let header = pg.header(store, Default::default(), OsdId(0), 1);
    let mut file = Vec::new();
    export(store, &pg, &header, skip_damaged, &mut file, &mut |_| {}).map(|()| file)
}

/// Imports with a transaction for each record. Before the last, the store holds no PG that counts.
fn import(store: &mut CrashStore, file: &[u8]) {
    let mut reader = ExportReader::new(file).unwrap();
    let (mut import, mut txn) = Import::begin(reader.header().clone());
    let mut ended = false;
    loop {
        store.queue(txn, objstore::CommitToken(0)).unwrap();
        store.commit_one();
        assert_eq!((is_partial_import(store, PGID), stored_epoch(store, PGID).is_ok()), (!ended, ended));
        if ended {
            return;
        }

        let record = reader.read().unwrap();
        ended = record == Record::End;
        txn = Transaction::new();
        import.add(store, record, &mut txn);
    }
}

#[test]
fn a_pg_of_dead_osds_serves_again_from_its_export() {
    for seed in 0..4 {
        let mut sim = Sim::pair(seed, 8, None);
        sim.put("cloned", "old");
        let snap = sim.snapshot();
        sim.put("cloned", "new");
        sim.put("victim", "rots");
        sim.write_many(20);
        sim.come_to_rest();
        // The primary's own OSD, or one that is none of the PG's.
        let target = 2 + seed as usize % 2;
        sim.place_on(if seed < 2 { &[0, 1, 2, 3] } else { &[0, 1, 2] });
        [0, 1, target].into_iter().for_each(|n| sim.kill(n));
        sim.come_to_rest();

        let whole = exported(&sim.nodes[0].store, false).unwrap();
        let mut twin = CrashStore::default();
        import(&mut twin, &whole);
        assert_eq!(contents(&twin), contents(&sim.nodes[0].store));
        assert_eq!(StoredPg::load(&twin, PGID).unwrap(), StoredPg::load(&sim.nodes[0].store, PGID).unwrap());

        sim.nodes[0].store.bad.insert(Sim::object("victim"));
        assert!(matches!(exported(&sim.nodes[0].store, false), Err(ExportError::Damaged { .. })));
        let file = exported(&sim.nodes[0].store, true).unwrap();
        import(&mut sim.nodes[target].store, &file);
        sim.restart(target);
        sim.come_to_rest();
        assert_eq!(sim.primary().state(), PgState::Down, "the dead may have newer writes");
        sim.declare_lost(0);
        sim.declare_lost(1);
        sim.check_many(20);
        assert_eq!(sim.read_at("cloned", snap), Ok("old".to_owned()));
        assert_eq!(sim.unfound_names(), ["victim"]);
        assert_eq!(sim.mark(LostMode::Delete), Ok(1));
        sim.pending.removed.insert(snap);
        sim.place_on(&[2, 3]);
        sim.come_to_rest();
        assert!(sim.is_clean() && contents(&sim.nodes[target].store).keys().all(HObject::is_head));
    }
}

#[test]
fn a_partial_copy_serves_when_it_is_marked_complete() {
    let mut sim = Sim::pair(1, 8, None);
    sim.write_many(30);
    sim.kill(1);
    let has_some = |sim: &Sim| {
        let stored = StoredPg::load(&sim.nodes[2].store, PGID);
        stored.is_ok_and(|pg| !pg.info.last_backfill.is_min()) && sim.nodes[2].store.queue.is_empty()
    };
    sim.run_until("partly filled", has_some);
    sim.kill(0);
    sim.come_to_rest();
    sim.declare_lost(0);
    sim.declare_lost(1);
    assert_eq!(sim.primary().state(), PgState::Incomplete);

    sim.kill(2);
    let epoch = sim.nodes[2].epoch;
    let store = &mut sim.nodes[2].store;
    let txn = StoredPg::load(store, PGID).unwrap().mark_complete(store, epoch);
    store.queue(txn, objstore::CommitToken(0)).unwrap();
    store.commit_one();
    let saved = contents(store);
    sim.restart(2);
    sim.come_to_rest();
    assert!(sim.is_clean() && !saved.is_empty(), "{}", sim.dump());
    assert_eq!(contents(&sim.nodes[3].store), saved);
}

#[test]
fn heads_and_clones_of_a_partial_copy_agree_once_it_is_marked_complete() {
    let mut sim = Sim::pair(1, 8, None);
    ["no clone", "no head"].into_iter().for_each(|name| sim.put(name, "old"));
    let snap = sim.snapshot();
    ["no clone", "no head"].into_iter().for_each(|name| sim.put(name, "new"));
    sim.write_many(20);
    sim.come_to_rest();
    [0, 1].into_iter().for_each(|n| sim.kill(n));
    sim.come_to_rest();
    sim.declare_lost(1);

    let epoch = sim.nodes[2].epoch;
    let store = &mut sim.nodes[0].store;
    let mut txn = StoredPg::load(store, PGID).unwrap().mark_incomplete();
    for oid in [Sim::object("no clone").at(snap), Sim::object("no head")] {
        pg::offline::remove_object(store, PGID, &oid, &mut txn);
    }
    store.queue(txn, objstore::CommitToken(0)).unwrap();
    store.commit_one();

    let txn = StoredPg::load(store, PGID).unwrap().mark_complete(store, epoch);
    store.queue(txn, objstore::CommitToken(0)).unwrap();
    store.commit_one();
    sim.restart(0);
    sim.come_to_rest();

    assert!(sim.is_clean(), "{}", sim.dump());
    assert_eq!(sim.read_at("no clone", snap), Err(ENOENT));
    assert_eq!(sim.read_at("no head", snap), Ok("old".to_owned()));
}

#[test]
fn a_further_partial_copy_becomes_like_the_one_that_is_marked_complete() {
    let mut sim = Sim::pair(1, 8, None);
    sim.write_many(30);
    let progress = |sim: &Sim, n: usize| {
        let stored = StoredPg::load(&sim.nodes[n].store, PGID).ok();
        stored
            .filter(|_| sim.nodes[n].store.queue.is_empty())
            .map_or(HObject::MIN, |pg| pg.info.last_backfill)
    };

    sim.kill(1);
    sim.run_until("osd.2 is partly filled", |sim| !progress(sim, 2).is_min());
    sim.kill(2);
    let saved = contents(&sim.nodes[2].store);
    sim.run_until("osd.3 is further", |sim| saved.keys().all(|oid| progress(sim, 3) > *oid));

    sim.kill(0);
    sim.come_to_rest();
    sim.declare_lost(0);
    sim.declare_lost(1);
    sim.come_to_rest();
    let further = contents(&sim.nodes[3].store);
    assert!(further.len() > saved.len());

    let epoch = sim.nodes[3].epoch;
    let store = &mut sim.nodes[2].store;
    let txn = StoredPg::load(store, PGID).unwrap().mark_complete(store, epoch);
    store.queue(txn, objstore::CommitToken(0)).unwrap();
    store.commit_one();

    sim.restart(2);
    sim.come_to_rest();
    assert!(sim.is_clean(), "{}", sim.dump());
    assert!(contents(&sim.nodes[3].store) == saved, "the copies differ");
    assert_eq!(kept_contents(&sim.nodes[3].store), further);
}

#[test]
fn an_object_that_vanishes_from_the_primary_is_recovered_while_the_log_has_it() {
    for seed in 0..4 {
        let mut sim = Sim::pair(seed, 500, None);
        ["read", "appended", "deleted"].into_iter().for_each(|name| sim.put(name, "text"));
        sim.request(Sim::object("deleted"), OsdOp::new(OpCode::DELETE), op_flags::WRITE);
        sim.reply().unwrap();
        sim.come_to_rest();

        let store = &mut sim.nodes[0].store;
        let mut txn = Transaction::new();
        for name in ["read", "appended"] {
            pg::offline::remove_object(store, PGID, &Sim::object(name), &mut txn);
        }
        store.queue(txn, objstore::CommitToken(0)).unwrap();
        store.commit_one();

        assert_eq!(sim.read("read"), Ok("text".into()));
        assert_eq!(sim.read("deleted"), Err(ENOENT));
        sim.request(Sim::object("appended"), OsdOp::write(4, "s".into()), op_flags::WRITE);
        sim.reply().unwrap();
        assert_eq!(sim.read("appended"), Ok("texts".into()));
        sim.reunite();
    }
}

#[test]
fn an_object_that_is_removed_from_a_stopped_osd_is_recovered() {
    for osd in [0, 1] {
        let mut sim = Sim::pair(1, 8, None);
        sim.place_on(&[0, 1]);
        sim.put("victim", "text");
        sim.write_many(60);
        sim.come_to_rest();
        sim.kill(osd);

        let store = &mut sim.nodes[osd].store;
        let victim = Sim::object("victim");
        let stored = StoredPg::load(store, PGID).unwrap();
        assert_eq!(stored.log.newest_of(&victim), None);
        let mut txn = Transaction::new();
        pg::offline::remove_object(store, PGID, &victim, &mut txn);
        stored.mark_missing(store, &victim, &mut txn);
        store.queue(txn, objstore::CommitToken(0)).unwrap();
        store.commit_one();

        sim.reunite();
        assert_eq!(sim.read("victim"), Ok("text".into()));
    }
}

#[test]
fn peering_asks_again_an_osd_whose_end_and_start_come_in_one_batch_of_maps() {
    let mut sim = Sim::pair(0, 500, None);
    sim.put("o", "text");

    // Nobody has noticed that osd.1 is gone, so the primary's question is lost.
    sim.crash(1);
    sim.place_on(&[0, 2]);
    sim.come_to_rest();
    assert_eq!(sim.primary().state(), PgState::GetInfo);

    sim.restart(1);
    while sim.nodes[1].incarnation == Epoch(0) {
        sim.publish_map();
        sim.next_map(1);
    }

    while sim.nodes[0].epoch < sim.newest() {
        sim.nodes[0].epoch = sim.nodes[0].epoch.next();
        sim.event(0, PgEvent::AdvMap(sim.map(sim.nodes[0].epoch)));
    }
    sim.event(0, PgEvent::ActMap);
    assert_eq!(sim.read("o"), Ok("text".into()));
}
