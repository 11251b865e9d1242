//! Work that the OSDs refuse is repeated until they do it, also by a successor, and holds up nothing else.

use crate::cases::{object_len, write_object};
use crate::lab::{CLIENT, DATA, HEAD, Lab, METADATA};
use bytes::Bytes;
use fs_types::stored::{Backtrace, JournalHeader};
use fs_types::{ClientRange, FileType, Ino};
use mds_store::{DamageKind, Limits, Output};
use types::Errno;

const MIB: u64 = 1 << 20;
/// Ticks in which everything is retried at least twice.
const RETRIES: usize = 120;

/// A stored file of two objects, in a pool that refuses from now on.
fn refused_file() -> (Lab, Ino) {
    let mut lab = Lab::new(1, Limits::default());
    let file = lab.create(Ino::ROOT, "file", FileType::File);
    lab.edit(file, |inode| inode.size = 5 * MIB);
    write_object(&mut lab, file, 0, 1000);
    write_object(&mut lab, file, 1, 1000);
    lab.trim();
    lab.rados.refusing.insert(DATA, Errno::EPERM);
    (lab, file)
}

fn damage(lab: &Lab) -> Vec<(DamageKind, Ino, Option<Errno>)> {
    lab.store.damage().map(|damage| (damage.kind, damage.ino, damage.errno)).collect()
}

/// Empties the journal while the pool still refuses, and then lets the same store or its successor retry.
fn recover(lab: &mut Lab, restarts: bool) {
    lab.trim();
    lab.sync();
    assert_eq!(lab.store.stats().segments, 1);

    if restarts {
        lab.restart();
    }
    lab.rados.refusing.clear();
    lab.idle(RETRIES);
}

#[test]
fn a_truncation_ends_only_when_the_objects_are_cut() {
    for restarts in [false, true] {
        let (mut lab, file) = refused_file();
        let mut txn = lab.begin();
        txn.truncate(file, 5 * MIB, 10);
        txn.commit();
        lab.idle(RETRIES);
        assert!(lab.store.node(file).unwrap().is_truncating());
        assert_eq!(damage(&lab), [(DamageKind::Data, file, Some(Errno::EPERM))]);

        recover(&mut lab, restarts);
        assert_eq!((object_len(&lab, file, 0), object_len(&lab, file, 1)), (Some(10), Some(0)));
        assert!(lab.read(|store| store.load_inode(file)));
        assert!(!lab.store.node(file).unwrap().is_truncating());
        assert_eq!(damage(&lab), []);
    }
}

#[test]
fn a_probe_reports_no_size_that_it_has_not_seen() {
    let (mut lab, file) = refused_file();
    let range = ClientRange { last: 8 * MIB, ..ClientRange::default() };
    lab.edit(file, |inode| inode.client_ranges.set(CLIENT, range));

    let sizes = |lab: &Lab| -> Vec<u64> {
        let size = |notice: &Output| {
            if let Output::Probed { versions, .. } = notice { Some(versions[&HEAD].size) } else { None }
        };
        lab.notices.iter().filter_map(size).collect()
    };

    lab.store.probe(file);
    lab.idle(RETRIES);
    assert!(sizes(&lab).is_empty());
    recover(&mut lab, false);
    assert_eq!(sizes(&lab), [4 * MIB + 1000]);
}

#[test]
fn a_purge_leaves_no_object_and_does_not_hold_the_queue_up() {
    let expired = |lab: &Lab| {
        let header = Bytes::from(lab.rados.object(METADATA, "500.00000000").unwrap().data.clone());
        denc::from_bytes::<JournalHeader>(&header).unwrap().expire_pos
    };

    for restarts in [false, true] {
        let (mut lab, file) = refused_file();
        let before = expired(&lab);
        lab.unlink(Ino::ROOT, "file");
        lab.store.purge(file);
        lab.idle(RETRIES);
        assert_eq!(lab.store.stats().strays, 0);
        assert!(lab.store.stats().purge_backlog > 0 && expired(&lab) > before);

        recover(&mut lab, restarts);
        assert_eq!((lab.rados.names(DATA).len(), lab.store.stats().purge_backlog), (0, 0));
        assert_eq!(damage(&lab), []);
    }
}

#[test]
fn a_backtrace_is_stored_in_the_end() {
    for restarts in [false, true] {
        let (mut lab, _) = refused_file();
        let file = lab.create(Ino::ROOT, "new", FileType::File);
        lab.trim();
        lab.idle(RETRIES);
        assert_eq!(damage(&lab), [(DamageKind::Backtrace, file, Some(Errno::EPERM))]);

        recover(&mut lab, restarts);
        if restarts {
            lab.trim();
        }
        let object = lab.rados.object(DATA, &file.object(0)).unwrap();
        assert!(object.xattrs.contains_key(Backtrace::XATTR.as_bytes()));
        assert_eq!(damage(&lab), []);
    }
}

#[test]
fn a_backtrace_without_an_answer_does_not_hold_the_journal_up() {
    for restarts in [false, true] {
        let mut lab = Lab::new(1, Limits::default());
        lab.rados.stalled.insert(DATA);
        let file = lab.create(Ino::ROOT, "file", FileType::File);
        lab.store.trim_journal();
        lab.idle(RETRIES);
        assert!(!lab.store.is_trimming());
        lab.trim();

        if restarts {
            lab.restart();
        }
        lab.rados.stalled.clear();
        lab.settle();
        lab.trim();
        lab.restart();
        assert!(lab.read(|store| store.load_inode(file)));
        assert_eq!(lab.scrub(false), []);
    }
}
