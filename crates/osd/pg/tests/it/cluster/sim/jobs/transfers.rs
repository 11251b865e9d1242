//! What recovery and backfill send, and how much space it takes at its receiver.

use super::requests::{set_omap, set_xattr, write};
use super::{COLL, OBJECTS, Opts, Sim};
use messages::{AllocHint, OpCode, OsdOp};
use objstore::{CommitToken, ObjectStore, StoreStatfs, TxnOp};
use osd_ops::ObjectInfo;
use pg::{ErasurePool, PgConfig, PgMsg, op_flags};
use types::{Errno, SnapId};

const UNIT: usize = 4096;
const OBJECT_UNITS: usize = 32;
const SNAPS: u64 = 6;
/// The log is too short for a new copy, or reaches back to the PG's creation.
const BACKFILL: usize = 2;
const RECOVERY: usize = 500;

impl Sim {
    /// An object whose snapshots differ by one unit each. Pieces have four units.
    fn with_snapshots(opts: Opts) -> Sim {
        let mut sim = Sim::empty(Opts { osds: 3, ..opts });
        sim.jobs.set_pacing(|pacing| pacing.max_chunk = 4 * UNIT as u64);

        let mut data = vec![0; OBJECT_UNITS * UNIT];
        sim.rng.fill(&mut data);
        sim.change("x", 0, write(0, data));
        (1..=SNAPS).for_each(|snap| sim.change_unit(snap));

        // Logs are trimmed by the batch.
        (0..60).for_each(|_| sim.change("filler", 0, OsdOp::new(OpCode::CREATE)));
        sim
    }

    fn change_unit(&mut self, snap: u64) {
        let unit = 3 * snap;
        self.change("x", snap, write(unit * UNIT as u64, vec![snap as u8; UNIT]));
    }

    fn written_units(&self, n: usize) -> usize {
        self.nodes[n].store.written_bytes as usize / UNIT
    }
}

#[test]
fn a_piece_has_no_more_metadata_than_its_size_unless_that_is_one_item() {
    // OSD 0 pulls, and OSD 2 is pushed to.
    for replaced in [0, 2] {
        let mut sim = Sim::empty(Opts::default());
        sim.change("x", 0, set_xattr("large", 3000));
        sim.change("x", 0, set_omap("", 3000));
        for n in 0..100 {
            sim.change("x", 0, set_omap(&format!("k{n}"), if n % 10 == 0 { 10_000 } else { 100 }));
        }

        sim.replace_disk(replaced);
        sim.finish();

        for msg in sim.sent() {
            let PgMsg::Push(push) = msg else { continue };
            let items = push.attrs.iter().chain(&push.omap);
            let bytes: usize = items.clone().map(|(key, value)| key.len() + value.len()).sum();
            assert!(bytes <= UNIT || items.count() == 1, "a piece has {bytes} bytes");
        }
    }
}

#[test]
fn a_write_is_refused_if_no_message_could_carry_it_or_its_object() {
    const HALF_A_FRONT: usize = 32 << 10;
    let bounds = |config: &mut PgConfig| {
        config.front_bytes_max = 2 * HALF_A_FRONT;
        config.data_bytes_max = 1 << 20;
    };
    let mut sim = Sim::empty(Opts { bounds, ..Opts::default() });

    let two_writes = vec![write(0, vec![1; 1 << 20]), write(0, vec![1])];
    assert_eq!(sim.run_ops("x", 0, two_writes), Errno::EMSGSIZE.negated());

    let both = vec![set_omap("a", HALF_A_FRONT), set_omap("b", HALF_A_FRONT)];
    assert_eq!(sim.run_ops("x", 0, both), Errno::EMSGSIZE.negated());

    sim.change("x", 0, set_xattr("a", HALF_A_FRONT));
    assert_eq!(sim.run_ops("x", 0, vec![set_xattr("b", HALF_A_FRONT)]), Errno::EFBIG.negated());
    sim.change("x", 0, set_xattr("a", HALF_A_FRONT + 1));
}

#[test]
#[should_panic(expected = "the message Activate is too large for osd.2")]
fn a_log_that_no_message_can_carry_is_reported() {
    let bounds = |config: &mut PgConfig| {
        config.front_bytes_max = 4000;
        config.data_bytes_max = 4000;
    };
    let mut sim = Sim::empty(Opts { bounds, ..Opts::default() });
    (0..100).for_each(|_| sim.change("x", 0, write(0, vec![1])));

    sim.replace_disk(2);
    sim.finish();
}

#[test]
fn backfill_bounds_its_lists_by_their_bytes() {
    let bounds = |config: &mut PgConfig| config.backfill_scan_max = 256;
    let mut sim = Sim::empty(Opts { osds: 3, log_max: BACKFILL, bounds, ..Opts::default() });
    let names: Vec<String> = (0..40).map(|n| format!("{n:0100}")).collect();
    names.iter().for_each(|name| sim.change(name, 0, write(0, vec![1])));
    (1..10).for_each(|snap| sim.change(&names[0], snap, write(0, vec![1])));

    sim.until("an idle PG", Sim::quiet);
    sim.crash(2);
    sim.pending.osds[2].up = false;
    sim.until_state("active+undersized+degraded");
    names[1..].iter().for_each(|name| sim.change(name, 0, OsdOp::new(OpCode::DELETE)));
    sim.restart(2);
    sim.finish();

    let mut scans = 0;
    for msg in sim.sent() {
        match msg {
            PgMsg::ScanReply(reply) => {
                assert!(reply.objects.iter().filter(|(oid, _)| oid.is_head()).count() <= 2);
                scans += 1;
            }
            PgMsg::BackfillProgress(progress) => assert!(progress.remove.len() <= 2),
            _ => {}
        }
    }
    assert!(scans >= names.len() / 2);
}

#[test]
fn clones_share_their_data_on_a_new_disk() {
    for (log_max, replaced, miss_every) in
        [(BACKFILL, 2, 0), (BACKFILL, 0, 1), (RECOVERY, 2, 3), (RECOVERY, 0, 2)]
    {
        let mut sim = Sim::with_snapshots(Opts { log_max, miss_every, ..Opts::default() });
        sim.replace_disk(replaced);
        sim.finish();

        let is_backfilled = sim.sent().any(|msg| matches!(msg, PgMsg::Scan(_)));
        assert_eq!(is_backfilled, log_max == BACKFILL);
        assert_eq!(sim.written_units(replaced), OBJECT_UNITS + SNAPS as usize, "{log_max} {replaced}");
    }
}

#[test]
fn clones_share_their_data_on_a_new_shard() {
    let profile = ec::Profile { k: 2, m: 1, matrix: ec::Matrix::JerasureVandermonde };
    let erasure = Some(ErasurePool { profile, chunk_bytes: UNIT as u64, overwrites: true });
    for (log_max, replaced) in [(BACKFILL, 2), (RECOVERY, 1), (RECOVERY, 0)] {
        let mut sim = Sim::with_snapshots(Opts { log_max, erasure, ..Opts::default() });
        sim.until("an idle PG", Sim::quiet);
        sim.replace_disk(replaced);
        sim.finish();

        let written = sim.written_units(replaced);
        assert!(written <= OBJECT_UNITS / 2 + SNAPS as usize, "{log_max} {replaced}: {written}");
    }
}

#[test]
fn a_copy_that_was_away_shares_with_the_clones_that_it_has() {
    let mut sim = Sim::with_snapshots(Opts::default());
    sim.until("an idle PG", Sim::quiet);
    sim.crash(2);
    sim.pending.osds[2].up = false;
    sim.until_state("active+undersized+degraded");
    (SNAPS + 1..=SNAPS + 3).for_each(|snap| sim.change_unit(snap));

    sim.nodes[2].store.written_bytes = 0;
    sim.restart(2);
    sim.finish();

    assert_eq!(sim.written_units(2), 3);
}

#[test]
fn nothing_is_shared_with_a_neighbour_that_cannot_be_read() {
    let mut sim = Sim::with_snapshots(Opts::default());
    sim.replace_disk(2);

    let head = Sim::object("x");
    sim.until("the head", |sim| sim.nodes[2].store.stat(COLL, &head).is_ok());
    sim.nodes[2].store.bad.insert(head);
    sim.finish();
    assert_eq!(sim.written_units(2), 2 * OBJECT_UNITS + SNAPS as usize - 1);
}

#[test]
fn a_clone_keeps_the_hint_of_its_head() {
    let mut sim = Sim::empty(Opts::default());
    sim.change("x", 0, hint(AllocHint::COMPRESSIBLE));
    sim.change("x", 1, write(0, vec![1; 8]));

    let clone = Sim::object("x").at(SnapId(1));
    let attr = sim.nodes[1].store.getattr(COLL, &clone, osd_ops::info::OI_ATTR).unwrap().unwrap();
    let info: ObjectInfo = denc::from_bytes(&attr).unwrap();
    assert_eq!(info.alloc_hint_flags, AllocHint::COMPRESSIBLE);
}

#[test]
fn a_clone_without_a_hint_is_recovered_with_that_of_its_head() {
    for (log_max, replaced) in [(BACKFILL, 2), (RECOVERY, 2), (RECOVERY, 0)] {
        let mut sim = Sim::with_snapshots(Opts { log_max, ..Opts::default() });
        sim.change("x", SNAPS, hint(AllocHint::COMPRESSIBLE));
        sim.replace_disk(replaced);
        sim.finish();
        assert_eq!(sim.nodes[replaced].store.hinted_bytes, SNAPS * UNIT as u64);
    }
}

fn hint(flags: u32) -> OsdOp {
    let mut op = OsdOp::new(OpCode::SET_ALLOC_HINT);
    op.set_alloc_hint(AllocHint { object_size: 0, write_size: 0, flags });
    op
}

/// Between `backfillfull_ratio` and `full_ratio`.
fn backfillfull() -> Option<StoreStatfs> {
    Some(StoreStatfs { total: 100 << 30, available: 8 << 30, spare: 8 << 30, ..StoreStatfs::default() })
}

#[test]
fn the_log_fills_a_new_disk_no_further_than_backfill_would() {
    for replaced in [0, 2] {
        let mut sim = Sim::filled(RECOVERY);
        sim.replace_disk(replaced);
        sim.nodes[replaced].store.space = backfillfull();
        sim.idle();
        sim.idle();
        assert_eq!(sim.objects_at(replaced), 0);
        sim.until_state("active+recovery_toofull+degraded");

        // A client need not wait for space that is there.
        sim.change("x3", 0, write(0, vec![0; 8]));
        assert_eq!(sim.objects_at(replaced), 1);

        sim.nodes[replaced].store.space = None;
        sim.finish();
    }
}

#[test]
fn a_copy_that_was_away_recovers_beyond_backfillfull() {
    let mut sim = Sim::filled(RECOVERY);
    sim.nodes[2].store.space = backfillfull();
    sim.degrade();
    sim.finish();
    assert_eq!(sim.jobs.starts(2).len(), OBJECTS);
}

#[test]
fn a_copy_that_has_undone_its_last_write_recovers_beyond_backfillfull() {
    let mut sim = Sim::new(1, Opts { size: 2, min_size: 1, ..Opts::default() });
    sim.place_on(&[0, 1]);
    sim.create_anew(0);
    sim.run_until("clean", Sim::quiet);
    sim.put("o", "old");

    // Only the primary gets this write.
    sim.crash(1);
    sim.request(Sim::object("o"), OsdOp::write_full("new".into()), op_flags::WRITE);
    sim.come_to_rest();
    sim.kill(0);
    sim.restart(1);
    sim.come_to_rest();
    sim.declare_lost(0);
    sim.replies.clear();
    assert_eq!(sim.read("o"), Ok("old".to_owned()));

    sim.nodes[0].store.space = backfillfull();
    sim.reunite();
}

#[test]
fn a_full_target_loses_its_old_objects_but_none_whose_version_the_primary_cannot_read() {
    let mut sim = Sim::filled(BACKFILL);
    sim.nodes[2].store.space = backfillfull();
    sim.pending.flags.insert("nobackfill");
    sim.degrade();
    sim.idle();
    assert_eq!(sim.objects_at(2), OBJECTS);

    let name = bytes::Bytes::from_static(osd_ops::info::OI_ATTR);
    let oid = Sim::object("x3");
    let damage = vec![TxnOp::SetAttr { coll: COLL, oid, name, value: "garbage".into() }];
    sim.nodes[0].store.queue(damage.into(), CommitToken(0)).unwrap();
    sim.commit_silently(0);
    sim.pending.flags.remove("nobackfill");
    sim.publish_map();

    sim.until("a sweep", |sim| sim.objects_at(2) <= 1);
    sim.idle();
    assert_eq!(sim.objects_at(2), 1);
}
