//! Tables that go back to an older version give out no number twice, and lose no snapshot and no session.

use crate::cases::{append, journal_bytes};
use crate::lab::{CLIENT, Lab, METADATA};
use fs_types::event::{Event, ResetJournal};
use fs_types::stored::{InoTable, JournalHeader, SessionMapHeader, SessionRecord, SnapTable};
use fs_types::{ClientId, ClientInst, FileType, Ino};
use mds_store::testing::StoredObject;
use mds_store::{Limits, Output};
use std::collections::BTreeSet;

const TABLES: [&str; 3] = [InoTable::OBJECT, SessionMapHeader::OBJECT, SnapTable::OBJECT];

fn lab() -> Lab {
    let mut lab = Lab::new(1, Limits { preallocated_inos: 8, ..Limits::default() });
    lab.create(Ino::ROOT, "first", FileType::File);
    lab
}

fn stored(lab: &mut Lab, name: &str) -> StoredObject {
    lab.trim();
    lab.rados.object(METADATA, name).unwrap().clone()
}

fn put_back(lab: &mut Lab, name: &str, old: StoredObject) {
    *lab.rados.object_mut(METADATA, name).unwrap() = old;
}

fn create_files(lab: &mut Lab, dir: Ino, prefix: &str) -> BTreeSet<Ino> {
    (0..20).map(|n| lab.create(dir, &format!("{prefix}{n}"), FileType::File)).collect()
}

fn repairs(lab: &Lab) -> Vec<&str> {
    let texts = lab.notices.iter().filter_map(|notice| match notice {
        Output::Repaired(text) => Some(text.as_str()),
        _ => None,
    });
    texts.collect()
}

/// Empties the journal as `cephfs-journal-tool journal reset` does.
fn reset_journal(lab: &mut Lab) {
    let end = journal_bytes(lab).len() as u64;
    append(lab, &Event::ResetJournal(ResetJournal::default()));

    let object = lab.rados.object_mut(METADATA, "200.00000000").unwrap();
    let mut header: JournalHeader = denc::from_bytes(&object.data.clone().into()).unwrap();
    header.expire_pos = header.layout.period() + end;
    header.write_pos = header.expire_pos;
    object.data = denc::to_bytes(&header, denc::Features::ALL).into();
}

#[test]
fn no_new_file_gets_the_number_of_one_that_is_not_cached() {
    for name in [InoTable::OBJECT, SessionMapHeader::OBJECT] {
        let mut lab = lab();
        let old_dir = lab.create(Ino::ROOT, "old", FileType::Dir);
        let new_dir = lab.create(Ino::ROOT, "new", FileType::Dir);
        let table = stored(&mut lab, name);
        let old = create_files(&mut lab, old_dir, "");
        lab.trim();

        put_back(&mut lab, name, table);
        lab.restart();
        let new = create_files(&mut lab, new_dir, "");
        assert!(new.is_disjoint(&old), "{name}: {new:?} and {old:?}");
        assert_eq!(repairs(&lab), [format!("{name} was out of date, and is restored from the journal")]);

        lab.settle();
        lab.restart();
        assert_eq!(repairs(&lab), [""; 0]);
    }
}

#[test]
fn snapshots_stay_and_no_id_is_used_again() {
    for changes_afterwards in [false, true] {
        let mut lab = lab();
        let table = stored(&mut lab, SnapTable::OBJECT);
        let mut ids = vec![lab.snapshot()];
        lab.trim();
        if changes_afterwards {
            ids.push(lab.snapshot());
            lab.sync();
        }

        put_back(&mut lab, SnapTable::OBJECT, table);
        lab.restart();
        ids.push(lab.snapshot());
        assert_eq!(lab.store.snap_table().snaps.keys().copied().collect::<Vec<_>>(), ids);
    }
}

#[test]
fn sessions_are_neither_lost_nor_revived() {
    let mut lab = lab();
    let table = stored(&mut lab, SessionMapHeader::OBJECT);
    let other = ClientId(CLIENT.0 + 1);
    let inst = ClientInst { name: other.name(), ..ClientInst::default() };
    lab.store.open_session(SessionRecord { inst, ..SessionRecord::default() });
    lab.store.close_session(CLIENT);
    lab.trim();

    put_back(&mut lab, SessionMapHeader::OBJECT, table);
    lab.restart();
    assert_eq!(lab.store.sessions().map(|(client, _)| client).collect::<Vec<_>>(), [other]);
}

#[test]
fn sound_tables_are_not_reported() {
    let mut lab = lab();
    for round in 0..4 {
        create_files(&mut lab, Ino::ROOT, &format!("{round}."));
        lab.snapshot();
        if round % 2 == 0 {
            lab.trim();
        }

        lab.sync();
        lab.restart();
        assert_eq!(lab.scrub(true), []);
        assert_eq!(repairs(&lab), [""; 0]);
    }
}

#[test]
fn without_a_copy_in_the_journal_the_directories_repair_the_table() {
    let mut lab = lab();
    let tables = TABLES.map(|name| (name, stored(&mut lab, name)));
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);

    // Beyond the numbers that a reset of the journal skips.
    lab.store.set_limits(Limits { preallocated_inos: 30_000_000, ..Limits::default() });
    lab.create(dir, "takes the numbers", FileType::File);
    lab.store.close_session(CLIENT);
    let old = create_files(&mut lab, dir, "");
    lab.trim();

    for (name, table) in tables {
        put_back(&mut lab, name, table);
    }
    reset_journal(&mut lab);
    lab.restart();
    lab.settle();
    assert!(repairs(&lab).iter().any(|text| text.contains("wrongly marked free")), "{:?}", lab.notices);

    lab.restart();
    assert!(create_files(&mut lab, Ino::ROOT, "new").first() > old.last());
}

#[test]
fn the_fuzz_target_has_a_sample_of_each_record() {
    let samples = mds_store::fuzz::samples();
    for kind in ["tables", "overtaking", "lost creates"] {
        let text = format!("loligo {kind} v1");
        assert!(samples.iter().any(|sample| sample.starts_with(text.as_bytes())), "{kind}");
    }

    for sample in samples {
        for at in 0..sample.len() {
            let mut changed = sample.clone();
            changed[at] ^= 0xff;
            mds_store::fuzz::fuzz_padding(&changed);
        }
    }
}
