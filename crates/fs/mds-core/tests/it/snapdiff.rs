//! The differences between two snapshots of a directory.

use crate::lab::*;
use crate::paths::{at, listing, text, with_path2};
use fs_types::client::*;
use fs_types::{Caps, Ino};
use types::{Errno, SnapId};

fn mksnap(lab: &mut Lab, path: &str) -> SnapId {
    target(&lab.run(Op::Mksnap, path).unwrap()).snap
}

fn snapdiff(other: SnapId, max_entries: u32) -> Op {
    Op::ReaddirSnapdiff(SnapdiffArgs { listing: ReaddirArgs { max_entries, ..Default::default() }, other })
}

/// All pages, sorted.
fn differences(lab: &mut Lab, path: &str, other: SnapId, max_entries: u32) -> Vec<(String, SnapId)> {
    let mut found: Vec<(String, SnapId)> = Vec::new();
    loop {
        let after = found.last().map_or("", |(name, _)| name);
        let request = with_path2(at(lab, snapdiff(other, max_entries), path), Ino::NONE, after);
        let reply = lab.try_as(X, &request).unwrap();
        assert_eq!(target(&reply).snap, other);

        let page = listing(&reply);
        found.extend(page.entries.iter().map(|entry| (text(&entry.name), entry.inode.snap)));
        if page.flags.contains(ListingFlags::FRAG_END) {
            found.sort();
            return found;
        }
        assert!(!page.entries.is_empty(), "a client would ask the same again");
    }
}

#[test]
fn a_name_comes_with_the_snapshot_that_has_it() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d", "d/sub", "d/gone"]);
    for name in ["same", "changed", "removed", "replaced", "linked"] {
        lab.file(&format!("d/{name}"), 1);
    }
    lab.two(Op::Link, "d/linked", "d/link").unwrap();

    let old = mksnap(&mut lab, "d/.snap/old");
    lab.chmod("d/changed", 0o600);
    lab.chmod("d/link", 0o600);
    lab.run(Op::Rmdir, "d/gone").unwrap();
    lab.run(Op::Unlink, "d/removed").unwrap();
    lab.run(Op::Unlink, "d/replaced").unwrap();
    lab.file("d/replaced", 1);
    lab.file("d/added", 1);
    let new = mksnap(&mut lab, "d/.snap/new");
    lab.chmod("d/same", 0o600);

    let expected = [
        ("added", new),
        ("changed", new),
        ("gone", old),
        ("link", new),
        ("linked", new),
        ("removed", old),
        ("replaced", old),
        ("replaced", new),
        ("sub", new),
    ];
    let expected = expected.map(|(name, snap)| (name.to_owned(), snap));
    for max_entries in [0, 1] {
        assert_eq!(differences(&mut lab, "d/.snap/old", new, max_entries), expected);
        assert_eq!(differences(&mut lab, "d/.snap/new", old, max_entries), expected);
        lab.restart();
    }

    for (other, errno) in [(old, Errno::EINVAL), (SnapId::HEAD, Errno::EINVAL), (SnapId(99), Errno::ENOENT)] {
        assert_eq!(lab.run(snapdiff(other, 0), "d/.snap/old").err(), Some(errno));
    }
}

#[test]
fn it_waits_for_what_a_writer_has_not_flushed() {
    let mut lab = Lab::new();
    let file = lab.create(Y, "f");
    let other = lab.create(Y, "g");
    let old = mksnap(&mut lab, ".snap/old");
    let new = mksnap(&mut lab, ".snap/new");

    let request = at(&mut lab, snapdiff(new, 0), ".snap/old");
    let tid = lab.submit(X, &request);
    assert!(lab.reply(X, tid).is_none());

    // If the first got its caps back before the second has answered, the two could take turns for ever.
    let report = lab.report(Y, other);
    lab.send(Y, &report, 0);
    assert!(!lab.cap(Y, other).caps.intersects(Caps::ANY_WR));

    let flush = MClientCaps { snap_follows: old, ..lab.flush(Y, file, 5) };
    lab.send(Y, &flush, 1);
    let page = listing(&lab.reply(X, tid).unwrap());
    assert_eq!(page.entries.iter().map(|entry| entry.inode.size).collect::<Vec<_>>(), [5]);
}

#[test]
fn unchanged_hard_links_and_open_files_are_left_out() {
    let mut lab = Lab::new();
    lab.mkdirs(&["d"]);
    let dir = lab.ino("d");
    lab.file("f", 1);
    for number in 0..100 {
        lab.call(Y, &create(dir, &format!("open {number}")));
        lab.two(Op::Link, "f", &format!("d/{number}")).unwrap();
    }

    mksnap(&mut lab, "d/.snap/old");
    lab.file("d/added", 1);
    let new = mksnap(&mut lab, "d/.snap/new");

    assert_eq!(differences(&mut lab, "d/.snap/old", new, 0), [("added".to_owned(), new)]);
}
