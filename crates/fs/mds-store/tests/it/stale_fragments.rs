//! A directory's object that goes back to an older version is refused until a repair accepts it.

use crate::lab::{HEAD, Lab, METADATA, lookup};
use fs_types::{FileType, Ino};
use mds_store::{DamageKind, Limits};

/// The directory's object loses a change that the journal no longer has.
fn revert_after(lab: &mut Lab, dir: Ino, change: fn(&mut Lab, Ino, Ino)) {
    let file = lab.create(dir, "file", FileType::File);
    lab.trim();
    let old = lab.rados.object(METADATA, &dir.object(0)).unwrap().clone();

    change(lab, dir, file);
    lab.trim();
    *lab.rados.object_mut(METADATA, &dir.object(0)).unwrap() = old;
}

#[test]
fn lost_names_revived_names_and_older_sizes_are_not_served() {
    let changes: [fn(&mut Lab, Ino, Ino); 3] = [
        |lab, dir, _| _ = lab.create(dir, "later", FileType::File),
        |lab, dir, _| lab.unlink(dir, "file"),
        |lab, _, file| lab.edit(file, |inode| inode.size = 100),
    ];

    for change in changes {
        for is_root in [true, false] {
            let mut lab = Lab::new(1, Limits::default());
            let dir = if is_root { Ino::ROOT } else { lab.create(Ino::ROOT, "dir", FileType::Dir) };
            revert_after(&mut lab, dir, change);
            lab.restart();

            assert_eq!(lab.try_read(|store| lookup(store, dir, "file", HEAD)), None);
            let damage: Vec<_> = lab.store.damage().map(|damage| (damage.kind, damage.ino)).collect();
            assert_eq!(damage, [(DamageKind::Fragment, dir)]);
        }
    }
}

#[test]
fn a_running_store_notices_it_in_a_directory_that_has_changed_since() {
    let mut lab = Lab::new(1, Limits::default());
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    revert_after(&mut lab, dir, |lab, dir, _| {
        for number in 0..100 {
            lab.create(dir, &number.to_string(), FileType::File);
        }
    });

    let file = lab.lookup(dir, "file", HEAD).unwrap().ino;
    lab.store.pin(file);
    lab.store.set_limits(Limits { cache_bytes: 1, ..Limits::default() });
    lab.idle(100);
    lab.store.set_limits(Limits::default());
    lab.edit(file, |inode| inode.uid = 1);
    assert_eq!(lab.try_read(|store| store.load_fragment(dir, 0)), None);
}

#[test]
fn a_scrub_with_repair_accepts_what_is_left() {
    let mut lab = Lab::new(1, Limits::default());
    let dir = lab.create(Ino::ROOT, "dir", FileType::Dir);
    revert_after(&mut lab, dir, |lab, dir, _| _ = lab.create(dir, "later", FileType::File));
    lab.restart();
    assert_eq!(lab.scrub(false).len(), 1);
    assert_eq!(lab.scrub(true), []);

    lab.trim();
    lab.restart();
    assert_eq!(lab.list(dir, HEAD).len(), 1);
    assert_eq!(lab.scrub(false), []);
}
