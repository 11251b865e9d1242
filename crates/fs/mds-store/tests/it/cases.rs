//! Single behaviours: bounds, files' objects, old versions, damage, and what is refused.

use crate::lab::{CLIENT, DATA, HEAD, Lab, METADATA, lookup};
use bytes::Bytes;
use denc::{Decoder, Encoder, Features};
use fs_types::event::{Event, FragmentOp, Lid, Segment};
use fs_types::stored::{JournalHeader, read_entry, write_entry};
use fs_types::{ClientRange, FileType, Frag, Ino, Layout};
use mds_store::{DamageKind, Failure, Limits, Output, ScrubOptions, Store};
use rados_core::{Ask, Object, Op};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::{PoolId, SnapId};

const MIB: u64 = 1 << 20;
/// The first object of a journal's entries, and its position.
const JOURNAL: (&str, u64) = ("200.00000001", 4 * MIB);

fn lab() -> Lab {
    Lab::new(1, Limits::default())
}

fn execute(lab: &mut Lab, pool: PoolId, name: String, op: Op) {
    assert_eq!(lab.rados.execute(Ask::new(Object::new(pool, name), op.flags, op.ops)).result, 0);
}

pub fn write_object(lab: &mut Lab, ino: Ino, index: u64, len: u64) {
    execute(lab, DATA, ino.object(index), Op::write().write_full(vec![1; len as usize].into()));
}

pub fn object_len(lab: &Lab, ino: Ino, index: u64) -> Option<u64> {
    lab.rados.object(DATA, &ino.object(index)).map(|object| object.data.len() as u64)
}

/// The events of a short journal, each with its offset in the object.
fn events(lab: &Lab) -> Vec<(usize, Event)> {
    let bytes = Bytes::from(lab.rados.object(METADATA, JOURNAL.0).unwrap().data.clone());
    let mut d = Decoder::new(&bytes);
    let next = || {
        let at = d.position();
        read_entry(&mut d, JOURNAL.1 + at as u64)
            .unwrap()
            .map(|entry| (at, denc::from_bytes(&entry).unwrap()))
    };
    std::iter::from_fn(next).collect()
}

pub fn journal_bytes(lab: &mut Lab) -> &mut Vec<u8> {
    &mut lab.rados.object_mut(METADATA, JOURNAL.0).unwrap().data
}

pub fn append(lab: &mut Lab, event: &Event) {
    let mut e = Encoder::new(Features::ALL);
    write_entry(&mut e, JOURNAL.1 + journal_bytes(lab).len() as u64, event);
    journal_bytes(lab).extend(e.as_slice());
}

fn fill(lab: &mut Lab, dir: Ino, count: usize) -> Vec<Ino> {
    (0..count).map(|i| lab.create(dir, &format!("file{i}"), FileType::File)).collect()
}

#[test]
fn a_scan_of_the_strays_reaches_all_although_it_is_asked_for_again_and_again() {
    // More than one step of a scan takes.
    let mut lab = lab();
    let mut unseen = BTreeSet::new();
    for name in (0..5500).map(|n| n.to_string()) {
        unseen.insert(lab.create(Ino::ROOT, &name, FileType::File));
        lab.unlink(Ino::ROOT, &name);
    }
    lab.sync();
    lab.notices.clear();

    for _ in 0..30 {
        lab.store.scan_strays();
        lab.advance();
    }
    for notice in &lab.notices {
        if let Output::Stray(ino) = notice {
            unseen.remove(ino);
        }
    }
    assert_eq!(unseen.len(), 0);
}

#[test]
fn a_batch_of_creates_is_one_write_and_no_read() {
    let mut lab = lab();
    let before = (lab.rados.reads, lab.rados.writes);
    fill(&mut lab, Ino::ROOT, 100);
    lab.sync();
    assert_eq!((lab.rados.reads, lab.rados.writes), (before.0, before.1 + 1));
}

#[test]
fn the_cache_keeps_its_limit_and_creates_in_a_large_directory_rarely_read() {
    let limits = Limits { cache_bytes: 130_000, ..Limits::default() };
    let mut lab = Lab::new(1, limits);
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    for i in 0..990 {
        lab.create(dir, &format!("file{i}"), FileType::File);
        lab.settle();
        assert!(lab.store.cache_bytes() < limits.cache_bytes * 3 / 2, "{:?}", lab.store.stats());
    }

    assert!(lab.rados.reads < 5, "{} reads", lab.rados.reads);
    assert!(lab.lookup(dir, "file0", HEAD).is_some());
    assert!(lab.store.stats().inodes < 330, "one name was to be loaded");
    assert_eq!(lab.list(dir, HEAD).len(), 990);
    lab.idle(50);
    assert!(lab.store.cache_bytes() <= limits.cache_bytes / 8 * 9, "{:?}", lab.store.stats());
}

#[test]
fn a_plain_file_takes_less_than_700_bytes() {
    let mut lab = lab();
    let before = lab.store.cache_bytes();
    fill(&mut lab, Ino::ROOT, 200);
    lab.trim();
    let each = (lab.store.cache_bytes() - before) / 200;
    assert!(each < 700, "{each} bytes");
}

#[test]
fn a_journal_that_cannot_be_trimmed_is_congested_until_it_can() {
    let mut lab = Lab::new(1, Limits { events_per_segment: 2, max_segments: 2, ..Limits::default() });
    let files = fill(&mut lab, Ino::ROOT, 10);
    assert!(lab.store.is_congested());
    lab.settle();
    assert!(lab.notices.iter().any(|notice| matches!(notice, Output::Uncongested)));
    assert!(lab.store.stats().segments <= 2 && lab.rados.object(DATA, &files[0].object(0)).is_some());
}

#[test]
fn entries_cross_objects_and_expired_objects_go() {
    let mut lab = lab();
    let file = lab.create(Ino::ROOT, "file", FileType::File);
    for round in 0..150u8 {
        let mut txn = lab.begin();
        txn.xattrs_mut(file).set(b"user.a", &[round; 60_000]);
        txn.commit();
    }

    // What a dead writer left ahead of the end is never taken for entries.
    execute(&mut lab, METADATA, "200.00000003".into(), Op::write().write_full(vec![7; 3 << 20].into()));
    lab.sync();
    lab.restart();
    assert_eq!(lab.store.node(file).unwrap().xattrs().get(b"user.a"), Some(&[149; 60_000][..]));

    lab.trim();
    let objects = lab.rados.names(METADATA).into_iter().filter(|name| name.starts_with("200."));
    assert_eq!(objects.collect::<Vec<_>>(), ["200.00000000", "200.00000003"]);
}

fn catch_up(lab: &mut Lab, follower: &mut Store) {
    for _ in 0..100 {
        lab.idle(1);
        lab.follow(follower);
    }
}

#[test]
fn a_follower_that_has_dropped_an_old_name_invents_no_version_for_its_snapshot() {
    let mut lab = lab();
    let mut follower = Store::follow(lab.config.clone());
    let file = lab.create(Ino::ROOT, "file", FileType::File);
    lab.edit(file, |inode| inode.size = 1);

    let snap = lab.snapshot();
    lab.edit(file, |inode| inode.size = 2);
    catch_up(&mut lab, &mut follower);
    lab.trim();

    // This change is not trimmed, so the follower keeps the file. A second link makes it hold its own past.
    lab.edit(file, |inode| inode.nlink = 2);
    follower.set_limits(Limits { cache_bytes: 1, ..lab.config.limits });
    catch_up(&mut lab, &mut follower);
    follower.set_limits(lab.config.limits);
    follower.take_over();
    lab.replace(follower).unwrap();

    lab.read(|store| store.load_version_after(file, SnapId(snap.0 - 1)));
    assert_eq!(lab.store.version(file, snap).unwrap().inode.size, 1);
}

#[test]
fn a_name_that_only_the_follower_still_has_does_not_make_a_new_fragment_damaged() {
    let mut lab = Lab::new(1, Limits { split_size: 4, ..Limits::default() });
    let mut follower = Store::follow(lab.config.clone());
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    lab.create(dir, "old", FileType::File);

    let snap = lab.snapshot();
    lab.unlink(dir, "old");
    catch_up(&mut lab, &mut follower);
    lab.remove_snapshot(snap);
    catch_up(&mut lab, &mut follower);
    lab.trim();
    catch_up(&mut lab, &mut follower);
    lab.restart();
    assert_eq!(lab.list(dir, HEAD), []);

    fill(&mut lab, dir, 5);
    catch_up(&mut lab, &mut follower);
    follower.set_limits(Limits { cache_bytes: 1, ..lab.config.limits });
    catch_up(&mut lab, &mut follower);
    follower.take_over();
    lab.replace(follower).unwrap();
    assert_eq!(lab.list(dir, HEAD).len(), 5);
}

#[test]
fn a_journal_that_is_torn_anywhere_in_a_split_loses_no_name() {
    let mut lab = Lab::new(1, Limits { split_size: 20, ..Limits::default() });
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    fill(&mut lab, dir, 21);
    lab.sync();
    let is_step = |event: &Event, op| matches!(event, Event::Fragment(step) if step.op == op);
    let [prepare, commit] = [FragmentOp::Prepare, FragmentOp::Commit]
        .map(|op| events(&lab).into_iter().find(|(_, event)| is_step(event, op)).unwrap().0);
    assert_eq!(lab.store.node(dir).unwrap().frag_tree().leaves().count(), 8);
    assert!(lab.rados.object(METADATA, &dir.object(0)).unwrap().omap.is_empty());

    for end in [prepare + 100, commit, commit + 10] {
        let mut torn = Lab::new(1, lab.config.limits);
        torn.create(Ino::ROOT, "dir", FileType::Dir);
        fill(&mut torn, dir, 21);
        while journal_bytes(&mut torn).len() < end {
            torn.advance();
        }

        journal_bytes(&mut torn).truncate(end);
        torn.config.limits.split_size = 1000;
        for _ in 0..2 {
            torn.restart();
            torn.sync();
        }

        torn.trim();
        torn.restart();
        assert_eq!(torn.list(dir, HEAD).len(), 21);
        assert!(torn.store.node(dir).unwrap().frag_tree().is_leaf(Frag::ROOT));
        assert_eq!(torn.scrub(false), []);
    }
}

#[test]
fn a_truncation_waits_for_the_journal_and_goes_on_after_a_crash() {
    let mut lab = lab();
    let file = lab.create(Ino::ROOT, "file", FileType::File);
    (0..3).for_each(|index| write_object(&mut lab, file, index, 4 * MIB));
    lab.edit(file, |inode| inode.size = 12 * MIB);
    let mut txn = lab.begin();
    txn.truncate(file, 0, 5 * MIB);
    let seq = txn.commit();
    while lab.store.durable() < seq {
        assert_eq!(object_len(&lab, file, 2), Some(4 * MIB));
        lab.advance();
    }
    lab.restart();
    assert!(lab.store.node(file).unwrap().is_truncating());
    lab.settle();
    assert!(lab.notices.iter().any(|notice| matches!(notice, Output::Truncated(ino) if *ino == file)));
    assert_eq!([0, 1, 2].map(|index| object_len(&lab, file, index)), [4 * MIB, MIB, 0].map(Some));

    lab.unlink(Ino::ROOT, "file");
    lab.store.purge(file);
    lab.idle(2);
    assert_eq!(lab.rados.names(DATA), [""; 0]);
}

#[test]
fn a_file_with_a_writer_outlives_trimming_and_is_probed_within_its_range() {
    let mut lab = lab();
    let file = lab.create(Ino::ROOT, "file", FileType::File);
    lab.edit(file, |inode| {
        inode.client_ranges.set(CLIENT, ClientRange { last: 16 * MIB, ..Default::default() })
    });

    write_object(&mut lab, file, 2, 100);
    lab.trim();
    lab.restart();
    assert_eq!(lab.store.files_with_writers().collect::<Vec<_>>(), [file]);

    lab.store.probe(file);
    lab.settle();
    assert!(lab.notices.iter().any(
        |notice| matches!(notice, Output::Probed { versions, .. } if versions[&HEAD].size == 8 * MIB + 100)
    ));
}

#[test]
fn a_file_in_another_pool_is_found_by_its_number_after_its_directory_moved() {
    let mut lab = lab();
    let a = lab.create(Ino::ROOT, "a", FileType::Dir);
    let b = lab.create(Ino::ROOT, "b", FileType::Dir);
    let file = lab.create(a, "file", FileType::File);
    lab.edit(file, |inode| inode.layout = Arc::new(Layout::in_pool(PoolId(9))));
    lab.trim();

    let mut txn = lab.begin();
    txn.rename((Ino::ROOT, b"a"), (b, b"moved"), Bytes::new());
    txn.commit();
    lab.trim();
    lab.restart();
    assert!(lab.read(|store| store.load_inode(file)));
    assert_eq!(lab.store.path(file), b"/b/moved/file");
    assert!(!lab.read(|store| store.load_inode(Ino(file.0 + 1))));
}

#[test]
fn a_number_allows_an_early_reply_once_it_is_durably_the_clients() {
    let mut lab = lab();
    let allocate = |lab: &mut Lab, wanted| {
        let mut txn = lab.begin();
        let allocation = txn.allocate(CLIENT, wanted);
        txn.commit();
        allocation
    };
    assert!(!allocate(&mut lab, None).may_reply_early && !allocate(&mut lab, None).may_reply_early);
    lab.sync();

    let first = allocate(&mut lab, None);
    let second = allocate(&mut lab, None);
    assert!(first.may_reply_early && second.may_reply_early);

    lab.restart();
    assert_eq!(allocate(&mut lab, Some(second.ino)).ino, second.ino);
    assert!(![first.ino, second.ino].contains(&allocate(&mut lab, Some(second.ino)).ino));
}

#[test]
fn a_replayed_request_gives_versions_beyond_those_that_were_lost() {
    let mut lab = lab();
    let file = lab.create(Ino::ROOT, "file", FileType::File);
    lab.sync();
    (0..100).for_each(|uid| lab.edit(file, |inode| inode.uid = uid));

    let seen = lab.store.node(file).unwrap().inode().version;
    lab.restart();
    let mut txn = lab.begin();
    txn.set_replayed();
    txn.inode_mut(file).uid = 99;
    txn.commit();
    assert!(lab.store.node(file).unwrap().inode().version > seen);
}

#[test]
fn a_late_flush_changes_only_the_snapshots_that_follow_it() {
    for links in [1, 2] {
        let mut lab = lab();
        let file = lab.create(Ino::ROOT, "file", FileType::File);
        lab.edit(file, |inode| (inode.size, inode.nlink) = (1, links));

        let snaps = [lab.snapshot(), lab.snapshot(), lab.snapshot()];
        lab.edit(file, |inode| inode.size = 4);
        for (follows, size) in [(snaps[0], 2), (snaps[1], 3)] {
            let mut txn = lab.begin();
            txn.edit_after(file, follows, false).unwrap().inode().size = size;
            txn.commit();
        }

        lab.trim();
        lab.restart();
        let sizes = [snaps[0], snaps[1], snaps[2], HEAD].map(|snap| {
            lab.lookup(Ino::ROOT, "file", snap);
            lab.store.version(file, snap).unwrap().inode.size
        });
        assert_eq!(sizes, [1, 2, 3, 4]);
    }
}

#[test]
fn a_removed_snapshot_leaves_the_pools_and_its_old_names_go() {
    let mut lab = lab();
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    fill(&mut lab, dir, 5);

    let snap = lab.snapshot();
    (0..5).for_each(|i| lab.unlink(dir, &format!("file{i}")));
    lab.trim();
    lab.restart();
    assert_eq!(lab.rados.object(METADATA, &dir.object(0)).unwrap().omap.len(), 5);

    lab.remove_snapshot(snap);
    lab.idle(60);
    assert_eq!(lab.rados.object(METADATA, &dir.object(0)).unwrap().omap.len(), 0);

    let Some(Output::RemoveSnaps(ids)) = lab.notices.pop() else { panic!("{:?}", lab.notices) };
    assert_eq!(ids, [(DATA, vec![snap, SnapId(snap.0 + 1)])].into());
    lab.store.snaps_removed(&ids);
    lab.sync();
    lab.restart();
    assert!(lab.store.snap_table().need_to_purge.is_empty());
}

#[test]
fn a_snapshot_whose_events_are_torn_exists_in_both_table_and_realm_or_in_neither() {
    for lost in 1..=4 {
        let mut lab = lab();
        lab.snapshot();
        lab.sync();

        let end = events(&lab).into_iter().nth_back(lost - 1).unwrap().0;
        journal_bytes(&mut lab).truncate(end);
        lab.restart();

        let table = lab.store.snap_table();
        let realm = lab.store.node(Ino::ROOT).unwrap().realm().unwrap();
        assert_eq!((table.snaps.len(), realm.snaps.len()), if lost <= 2 { (1, 1) } else { (0, 0) });
        assert!(table.pending_update.is_empty());
    }
}

#[test]
fn damage_stays_with_its_name_or_fragment() {
    let mut lab = lab();
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    let lost = lab.create(Ino::ROOT, "lost", FileType::Dir);
    fill(&mut lab, dir, 3);
    lab.trim();
    let omap = &mut lab.rados.object_mut(METADATA, &dir.object(0)).unwrap().omap;
    let sound = omap.insert("file1_head".into(), "rubbish".into()).unwrap();
    execute(&mut lab, METADATA, lost.object(0), Op::write().omap_clear());
    lab.restart();
    assert_eq!(lab.list(dir, HEAD).len(), 2);
    assert_eq!(lab.try_read(|store| lookup(store, dir, "file1", HEAD)), None);
    assert_eq!(lab.try_read(|store| lookup(store, lost, "any", HEAD)), None);
    let damage: Vec<_> =
        lab.store.damage().map(|d| (d.id, d.kind, d.path.escape_ascii().to_string())).collect();
    assert_eq!(
        damage,
        [(1, DamageKind::Dentry, "/dir/file1".into()), (2, DamageKind::Fragment, "/lost".into())]
    );

    lab.rados.object_mut(METADATA, &dir.object(0)).unwrap().omap.insert("file1_head".into(), sound);
    assert!(lab.store.forget_damage(1));
    assert!(lab.lookup(dir, "file1", HEAD).is_some());
}

#[test]
fn what_stocks_journal_lacks_of_a_moved_inodes_past_is_restored() {
    for file_type in [FileType::Dir, FileType::File] {
        let mut lab = lab();
        let ino = lab.create(Ino::ROOT, "old", file_type);
        lab.edit(ino, |inode| inode.uid = 1);

        let snap = lab.snapshot();
        let mut txn = lab.begin();
        txn.rename((Ino::ROOT, b"old"), (Ino::ROOT, b"moved"), Bytes::new());
        txn.commit();
        lab.sync();

        let (at, Event::Update(mut rename)) = events(&lab).pop().unwrap() else { panic!("no update") };
        let moved = rename.blob.lumps[0].1.full.iter_mut().find(|bit| bit.last == HEAD).unwrap();
        moved.record.rare = Default::default();
        journal_bytes(&mut lab).truncate(at);
        append(&mut lab, &Event::Update(rename));
        lab.restart();
        lab.edit(ino, |inode| inode.uid = 2);
        assert_eq!(lab.store.version(ino, snap).unwrap().inode.uid, 1);
        assert!(lab.store.node(ino).unwrap().oldest_snap() <= snap);
    }
}

#[test]
fn a_directory_in_a_snapshot_has_no_negative_size() {
    let mut lab = lab();
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    let before = lab.store.newest_snap();
    let snap = lab.snapshot();
    lab.edit(dir, |inode| inode.uid = 1);

    let mut txn = lab.begin();
    txn.edit_after(dir, before, false).unwrap().inode().rstat.rbytes = -5;
    txn.commit();
    assert_eq!(lab.store.version(dir, snap).unwrap().inode.rstat.rbytes, 0);
}

#[test]
fn a_scrub_finds_and_repairs_sums_and_backtraces() {
    let mut lab = lab();
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    let files = fill(&mut lab, dir, 3);
    lab.trim();
    lab.rados.object_mut(METADATA, &dir.object(0)).unwrap().omap.remove(&b"file0_head"[..]);
    execute(&mut lab, DATA, files[1].object(0), Op::write().remove());
    lab.restart();

    let found: Vec<_> = lab.scrub(false).iter().map(|damage| (damage.kind, damage.ino)).collect();
    assert_eq!(found, [(DamageKind::Backtrace, files[1]), (DamageKind::Statistics, dir)]);
    assert_eq!(lab.scrub(true), []);

    lab.trim();
    lab.restart();
    assert_eq!(lab.scrub(false), []);
    assert_eq!(lab.store.node(Ino::ROOT).unwrap().inode().rstat.rfiles, 2);
}

#[test]
fn of_the_boundaries_of_ceph_19_only_a_lid_begins_a_segment() {
    let segments_after = |boundary: fn(u64) -> Event| {
        let mut lab = lab();
        let file = lab.create(Ino::ROOT, "file", FileType::File);
        lab.sync();
        let event_seq = lab.store.last_seq().0 + 10;
        append(&mut lab, &boundary(event_seq));

        lab.restart();
        assert!(lab.store.last_seq().0 > event_seq);
        assert_eq!(lab.list(Ino::ROOT, HEAD), [("file".to_owned(), file)]);
        lab.store.stats().segments
    };

    assert_eq!(segments_after(|event_seq| Event::Segment(Segment { event_seq })), 2);
    assert_eq!(segments_after(|event_seq| Event::Lid(Lid { event_seq })), 3);
}

#[test]
fn what_cannot_be_held_is_refused_before_the_first_write() {
    fn edit_header(lab: &mut Lab, change: fn(&mut JournalHeader)) {
        let object = lab.rados.object_mut(METADATA, "200.00000000").unwrap();
        let mut header = denc::from_bytes(&object.data.clone().into()).unwrap();
        change(&mut header);
        object.data = denc::to_bytes(&header, Features::ALL).into();
    }

    type Case = (fn(&mut Lab), bool, &'static str);
    let cases: [Case; 6] = [
        (|lab| append(lab, &Event::Other { code: 3, body: Bytes::new() }), true, "several ranks"),
        (|lab| append(lab, &Event::Other { code: 99, body: Bytes::new() }), true, "unknown type 99"),
        (|lab| edit_header(lab, |header| header.layout.stripe_count = 2), true, "striped"),
        (|lab| edit_header(lab, |header| header.write_pos += MIB), false, "the journal ends at"),
        (|lab| journal_bytes(lab).extend([0; 30]), false, "sentinel"),
        (
            |lab| execute(lab, METADATA, "mds0_inotable".into(), Op::write().remove()),
            false,
            "mds0_inotable is missing",
        ),
    ];

    for (change, unsupported, text) in cases {
        let mut lab = lab();
        change(&mut lab);
        let writes = lab.rados.writes;
        let failure = lab.replace(Store::open(lab.config.clone())).unwrap_err();
        lab.idle(2);
        assert!(failure.to_string().contains(text), "{failure}");
        assert_eq!((matches!(failure, Failure::Unsupported(_)), lab.rados.writes), (unsupported, writes));
    }
}

#[test]
fn flipped_bits_in_any_object_cause_no_panic() {
    let mut lab = Lab::new(1, Limits { split_size: 4, ..Limits::default() });
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    fill(&mut lab, dir, 6);
    lab.snapshot();
    lab.trim();
    lab.unlink(dir, "file0");

    let sub = lab.create(dir, "sub", FileType::Dir);
    fill(&mut lab, sub, 6);
    lab.sync();

    let sound = lab.rados.clone();
    let names = lab.rados.names(METADATA);
    let mut opened = 0;
    let mut refused = 0;
    for _ in 0..150 {
        lab.rados = sound.clone();
        for name in [JOURNAL.0, JOURNAL.0, lab.rng.pick(&names).as_str()] {
            let object = lab.rados.object_mut(METADATA, name).unwrap();
            let mut flip = |bytes: &mut [u8]| {
                let at = lab.rng.index(bytes.len().max(1));
                bytes.get_mut(at).into_iter().for_each(|byte| *byte ^= 1 << lab.rng.below(8));
            };
            flip(&mut object.data);

            for value in object.omap.values_mut() {
                let mut bytes = value.to_vec();
                flip(&mut bytes);
                *value = bytes.into();
            }
        }

        if lab.replace(Store::open(lab.config.clone())).is_err() {
            refused += 1;
            continue;
        }

        opened += 1;
        lab.store.start_scrub(Ino::ROOT, ScrubOptions { recursive: true, repair: true });
        lab.store.trim_journal();

        // A flipped bit can make a million fragments, or stop the store.
        (0..1000).take_while(|_| lab.advance()).for_each(drop);
    }

    assert!(opened > 15 && refused > 15, "{opened} opened, {refused} refused");
}

#[test]
fn a_file_that_was_emptied_for_a_snapshot_leaves_no_object() {
    for namespace in ["", "share"] {
        let mut lab = lab();
        let ino = lab.create(Ino::ROOT, "f", FileType::File);
        lab.edit(ino, |inode| {
            inode.size = 1;
            Arc::make_mut(&mut inode.layout).namespace = namespace.into();
        });
        let mut object = Object::new(DATA, ino.object(0));
        object.locator.nspace = namespace.into();
        let write = Op::write().write_at(0, Bytes::from("x"));
        lab.rados.execute(Ask::new(object, write.flags, write.ops));
        lab.unlink(Ino::ROOT, "f");

        lab.store.purge_data(ino);
        lab.idle(50);
        assert_eq!(lab.store.node(ino).unwrap().inode().size, 0);

        lab.store.purge(ino);
        lab.idle(50);
        assert_eq!(lab.rados.names(DATA), [""; 0], "in the namespace {namespace:?}");
    }
}
